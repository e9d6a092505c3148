//! A payload of numbered rows, a protocol whose responses a test scripts, and an endpoint made of both.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::runtime::Handle;

use crate::{
    BufferConfig, BuiltRequest, Codec, Config, Counters, Delivery, DiskConfig, DrainResult, Endpoint,
    MalformedRecord, OpenedDelivery, OrderRequirement, Outcome, Payload, Protocol, QueueConfig, RecordHeader,
    Records, Response, Status, StreamId, WhenFull,
};

/// Each multiple of this ID begins another stream within a source.
pub const IDS_PER_STREAM: u32 = 10_000_000;

/// See [`Payload::MIXED_SOURCE`].
pub const MIXED_SOURCE: u8 = u8::MAX;

/// Rows of one tenant. It serves as payload and as request.
#[derive(Clone, Debug)]
pub struct Items {
    pub tenant: String,
    pub source: u8,
    pub ids: Vec<u32>,
    /// The number of series, over which the IDs rotate. With zero, the order does not matter.
    pub series: u8,
}

impl Items {
    pub fn new(tenant: &str, ids: Range<u32>) -> Self {
        Self { tenant: tenant.to_owned(), source: 0, ids: ids.collect(), series: 0 }
    }

    /// Returns scrape `number` of a target with this many series.
    pub fn scrape(number: u32, series: u8) -> Self {
        let rows = u32::from(series);
        Self { series, ..Self::new("", number * rows..(number + 1) * rows) }
    }
}

impl Payload for Items {
    const ROW_NAME: &'static str = "items";
    const MIXED_SOURCE: Option<u64> = Some(MIXED_SOURCE as u64);
    type Counts = usize;
    type Codec = ItemCodec;

    fn source(&self) -> u64 {
        self.source.into()
    }

    fn partition(&self) -> &str {
        &self.tenant
    }

    fn tenant(&self) -> Option<&str> {
        Some(self.partition()).filter(|tenant| !tenant.is_empty())
    }

    fn order(&self) -> OrderRequirement {
        match self.series {
            0 => OrderRequirement::Preferred,
            series if self.rows() <= series.into() => OrderRequirement::ByPayload,
            _ => OrderRequirement::ByRow,
        }
    }

    fn rows(&self) -> usize {
        self.ids.len()
    }

    fn time(&self) -> i64 {
        self.ids[0].into()
    }

    fn bytes(&self) -> usize {
        64 + 4 * self.ids.len()
    }

    fn counts(&self) -> usize {
        self.rows()
    }
}

/// Writes the record number, the number of series, the source, the tenant with its length, and the IDs.
#[derive(Default)]
pub struct ItemCodec;

impl Codec for ItemCodec {
    type Payload = Items;

    fn write(&mut self, record: u64, items: &Items, out: &mut Records) {
        out.put(|out| {
            out.extend(record.to_le_bytes());
            out.extend([items.series, items.source, items.tenant.len() as u8]);
            out.extend(items.tenant.bytes().chain(items.ids.iter().flat_map(|id| id.to_le_bytes())));
        });
    }

    fn read(&mut self, content: &[u8]) -> Result<Option<RecordHeader>, MalformedRecord> {
        let (record, items) = (u64::from_le_bytes(content[..8].try_into().unwrap()), self.decode(content)?);
        Ok(Some(RecordHeader {
            record,
            source: items.source(),
            time: items.time(),
            rows: items.rows() as u32,
        }))
    }

    fn decode(&self, content: &[u8]) -> Result<Items, MalformedRecord> {
        let (tenant, ids) = content[11..].split_at(content[10].into());
        Ok(Items {
            tenant: String::from_utf8_lossy(tenant).into_owned(),
            ids: ids.as_chunks().0.iter().copied().map(u32::from_le_bytes).collect(),
            series: content[8],
            source: content[9],
        })
    }
}

/// Returns an empty response with `status`. Zero stands for a connection error.
pub fn respond(status: u16) -> Response {
    Response::parse(status, "")
}

type Script = Box<dyn FnMut(&Items) -> Response + Send>;

struct MockProtocol {
    max_rows: usize,
    script: Mutex<Script>,
    latency: Mutex<Duration>,
    recorded: Mutex<RequestLog>,
}

#[derive(Default)]
struct RequestLog {
    requests: usize,
    stored: Vec<u32>,
    dropped: Vec<u32>,
}

impl Protocol for MockProtocol {
    type Payload = Items;
    type Request = Items;
    type Shard = ();

    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (Items, usize)>,
        _: usize,
        (): &mut (),
    ) -> BuiltRequest<Items> {
        let mut request = Items::new("", 0..0);
        while request.ids.len() < self.max_rows
            && let Some((items, from)) = payloads.next()
        {
            assert!(
                request.ids.is_empty() || request.tenant == items.tenant,
                "a request must not mix tenants"
            );
            request.ids.extend(items.ids[from..].iter().take(self.max_rows - request.ids.len()));
            request.tenant = items.tenant;
        }
        let rows = request.ids.len();
        BuiltRequest { request, rows, kept_rows: rows, is_empty: false, bytes: 4 * rows }
    }

    fn slice(&self, items: &Items, rows: Range<usize>) -> Items {
        Items { tenant: items.tenant.clone(), ids: items.ids[rows].to_vec(), ..*items }
    }

    fn remainder(&self, items: &Items, is_resolved: &dyn Fn(usize) -> bool) -> Option<Items> {
        let unresolved = (0..items.rows()).filter(|row| !is_resolved(*row));
        let ids: Vec<u32> = unresolved.map(|row| items.ids[row]).collect();

        (ids.len() < items.rows()).then(|| Items { ids, ..items.clone() })
    }

    async fn send(&self, request: &Items, _: u32) -> Response {
        let latency = *self.latency.lock();
        if !latency.is_zero() {
            tokio::time::sleep(latency).await;
        }

        let response = self.script.lock()(request);
        let mut recorded = self.recorded.lock();
        recorded.requests += 1;
        if let Outcome::Interrupted(rows) = response.outcome {
            recorded.stored.extend(&request.ids[..rows]);
        } else if response.status == 200 {
            recorded.stored.extend(&request.ids);
        }
        response
    }

    async fn send_empty(&self, items: &Items) -> Response {
        self.recorded.lock().requests += 1;
        self.script.lock()(&Items::new(&items.tenant, 0..0))
    }

    fn streams(&self, items: &Items) -> Vec<(StreamId, usize)> {
        let stream_of = |id: u32| StreamId(items.source() + u64::from(id / IDS_PER_STREAM));
        let runs = items.ids.chunk_by(|left, right| stream_of(*left) == stream_of(*right));

        runs.map(|run| (stream_of(run[0]), run.len())).collect()
    }

    fn count_retry(&self, _: &Items) {}

    fn count_drop(&self, request: &Items, _: &Response) {
        self.recorded.lock().dropped.extend(&request.ids);
    }
}

/// A running endpoint with a disk queue.
pub struct Harness {
    delivery: Delivery<Items>,
    mock: Arc<MockProtocol>,
    config: Config,
    directory: TempDir,
}

impl Harness {
    pub fn start(
        change: impl FnOnce(&mut Config),
        script: impl FnMut(&Items) -> Response + Send + 'static,
    ) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let disk = DiskConfig {
            directory: directory.path().to_owned(),
            max_bytes: None,
            fsync: crate::SyncPolicy::Never,
        };
        let mut config = Config {
            name: "test".into(),
            url: "http://receiver".into(),
            queue: QueueConfig {
                max_shards: 2,
                batch_send_deadline: Duration::from_millis(10),
                ..<_>::default()
            },
            buffer: BufferConfig { disk: Some(disk), ..BufferConfig::default() },
            when_full: WhenFull::DropOldest,
        };
        change(&mut config);
        Self::open(config, directory, Box::new(script))
    }

    fn open(config: Config, directory: TempDir, script: Script) -> Self {
        let max_rows = config.queue.max_samples_per_send;
        let mock = Arc::new(MockProtocol {
            max_rows,
            script: Mutex::new(script),
            latency: Mutex::default(),
            recorded: Mutex::default(),
        });
        let opened = OpenedDelivery::new(&config, |_| Counters::unregistered()).unwrap();
        Self { delivery: opened.start(mock.clone(), &Handle::current()), mock, config, directory }
    }

    /// Stops the endpoint at once, and returns its directory.
    pub async fn stop(self) -> TempDir {
        self.delivery.shutdown(Duration::ZERO).await;
        self.directory
    }

    /// Stops the endpoint at once, and starts another on its directory.
    pub async fn restart(
        self,
        script: impl FnMut(&Items) -> Response + Send + 'static,
    ) -> (DrainResult, Self) {
        let drained = self.delivery.shutdown(Duration::ZERO).await;
        (drained, Self::open(self.config, self.directory, Box::new(script)))
    }

    pub fn set_script(&self, script: impl FnMut(&Items) -> Response + Send + 'static) {
        *self.mock.script.lock() = Box::new(script);
    }

    pub fn set_latency(&self, latency: Duration) {
        *self.mock.latency.lock() = latency;
    }

    pub fn send(&self, items: Items) {
        assert!(self.endpoint().enqueue(items));
    }

    pub fn endpoint(&self) -> &Endpoint<Items> {
        self.delivery.endpoint()
    }

    pub fn counters(&self) -> &Counters<usize> {
        &self.endpoint().counters
    }

    pub fn status(&self) -> Status {
        self.endpoint().status()
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub fn requests(&self) -> usize {
        self.mock.recorded.lock().requests
    }

    /// Returns the stored rows in order of arrival.
    pub fn stored(&self) -> Vec<u32> {
        self.mock.recorded.lock().stored.clone()
    }

    pub fn stored_sorted(&self) -> Vec<u32> {
        let mut stored = self.stored();
        stored.sort_unstable();
        stored
    }

    pub fn dropped(&self) -> Vec<u32> {
        self.mock.recorded.lock().dropped.clone()
    }
}

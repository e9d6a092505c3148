//! The delivery policy on slow links, and with receivers that reject everything, in simulated time.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};

use crate::{
    BufferConfig, BuiltRequest, Codec, Config, Counters, Delivery, MalformedRecord, OpenedDelivery,
    OrderRequirement, Payload, Protocol, QueueConfig, RecordHeader, Records, Response, WhenFull,
};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const ROW_BYTES: usize = 1000;
const MAX_REQUEST_ROWS: usize = 4000;
/// From this ID on, the receiver depends on the order of the rows.
const POINTS: u32 = 500_000;
const LATENCY: Duration = Duration::from_millis(300);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Numbered rows of one tenant. The type serves as payload and as request.
#[derive(Clone, Default)]
struct Rows {
    tenant: &'static str,
    ids: Vec<u32>,
}

impl Payload for Rows {
    const ROW_NAME: &'static str = "rows";
    type Counts = usize;
    type Codec = NoCodec;

    fn source(&self) -> u64 {
        0
    }

    fn partition(&self) -> &str {
        self.tenant
    }

    fn tenant(&self) -> Option<&str> {
        Some(self.tenant).filter(|tenant| !tenant.is_empty())
    }

    fn order(&self) -> OrderRequirement {
        if self.ids[0] >= POINTS { OrderRequirement::ByRow } else { OrderRequirement::Preferred }
    }

    fn rows(&self) -> usize {
        self.ids.len()
    }

    fn time(&self) -> i64 {
        self.ids[0].into()
    }

    fn bytes(&self) -> usize {
        size_of_val(self.ids.as_slice())
    }

    fn counts(&self) -> usize {
        self.rows()
    }
}

/// The queues of these tests have no disk.
#[derive(Default)]
struct NoCodec;

impl Codec for NoCodec {
    type Payload = Rows;

    fn write(&mut self, _: u64, _: &Rows, _: &mut Records) {}

    fn read(&mut self, _: &[u8]) -> Result<Option<RecordHeader>, MalformedRecord> {
        Err(MalformedRecord)
    }

    fn decode(&self, _: &[u8]) -> Result<Rows, MalformedRecord> {
        Err(MalformedRecord)
    }
}

/// Returns the text with which the receiver rejects a request, if it does.
type Validator = fn(&Rows) -> Option<String>;

struct ReceiverState {
    bytes_per_second: f64,
    validator: Validator,
    requests: usize,
    stored: Vec<u32>,
    dropped: Vec<u32>,
}

struct Receiver(Mutex<ReceiverState>);

impl Protocol for Receiver {
    type Payload = Rows;
    type Request = Rows;
    type Shard = ();

    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (Rows, usize)>,
        max_bytes: usize,
        (): &mut (),
    ) -> BuiltRequest<Rows> {
        let max_rows = (max_bytes / ROW_BYTES).clamp(1, MAX_REQUEST_ROWS);
        let mut request = Rows::default();
        while request.ids.len() < max_rows
            && let Some((payload, first_row)) = payloads.next()
        {
            request.tenant = payload.tenant;
            request.ids.extend(payload.ids[first_row..].iter().take(max_rows - request.ids.len()));
        }

        let rows = request.ids.len();
        BuiltRequest { request, rows, kept_rows: rows, is_empty: false, bytes: rows * ROW_BYTES }
    }

    fn slice(&self, payload: &Rows, rows: Range<usize>) -> Rows {
        Rows { tenant: payload.tenant, ids: payload.ids[rows].to_vec() }
    }

    async fn send(&self, request: &Rows, _: u32) -> Response {
        self.0.lock().requests += 1;
        let seconds = (request.ids.len() * ROW_BYTES) as f64 / self.0.lock().bytes_per_second;
        if timeout(REQUEST_TIMEOUT, sleep(LATENCY + Duration::from_secs_f64(seconds))).await.is_err() {
            return Response::transport_error("no response".to_owned());
        }

        let mut state = self.0.lock();
        if let Some(text) = (state.validator)(request) {
            return Response::parse(400, &text);
        }
        state.stored.extend(&request.ids);
        Response::parse(200, "")
    }

    async fn send_empty(&self, payload: &Rows) -> Response {
        self.send(&self.slice(payload, 0..0), 0).await
    }

    fn count_retry(&self, _: &Rows) {}

    fn count_drop(&self, request: &Rows, _: &Response) {
        self.0.lock().dropped.extend(&request.ids);
    }
}

struct Pipeline {
    delivery: Delivery<Rows>,
    receiver: Arc<Receiver>,
}

impl Pipeline {
    /// Starts a queue with the backoff of the OTLP exporters, behind a link of 1 MB/s.
    fn start(validator: Validator) -> Self {
        let queue = QueueConfig {
            max_shards: 1,
            max_samples_per_send: MAX_REQUEST_ROWS,
            batch_send_deadline: Duration::from_millis(10),
            min_backoff: 5 * SECOND,
            max_backoff: 30 * SECOND,
            ..QueueConfig::default()
        };
        let config = Config {
            name: "test".into(),
            url: "http://receiver".into(),
            queue,
            buffer: BufferConfig { disk: None, ..BufferConfig::default() },
            when_full: WhenFull::Reject,
        };
        let receiver = Arc::new(Receiver(Mutex::new(ReceiverState {
            bytes_per_second: 1e6,
            validator,
            requests: 0,
            stored: Vec::new(),
            dropped: Vec::new(),
        })));

        let opened = OpenedDelivery::new(&config, |_| Counters::unregistered()).unwrap();
        Self { delivery: opened.start(receiver.clone(), &Handle::current()), receiver }
    }

    /// Queues rows in payloads of 50 kB.
    fn send(&self, tenant: &'static str, ids: Range<u32>) {
        for chunk in all(ids).chunks(50) {
            assert!(self.delivery.endpoint().enqueue(Rows { tenant, ids: chunk.to_vec() }));
        }
    }

    fn state(&self) -> parking_lot::MutexGuard<'_, ReceiverState> {
        self.receiver.0.lock()
    }

    fn stored_sorted(&self) -> Vec<u32> {
        let mut stored = self.state().stored.clone();
        stored.sort_unstable();
        stored
    }
}

fn all(ids: Range<u32>) -> Vec<u32> {
    ids.collect()
}

fn accept_all(_: &Rows) -> Option<String> {
    None
}

fn reject_all(_: &Rows) -> Option<String> {
    Some("unknown project".to_owned())
}

fn invalid_below(request: &Rows, first_valid: u32) -> Option<String> {
    request.ids.iter().any(|id| *id < first_valid).then(|| "invalid".to_owned())
}

#[tokio::test(start_paused = true)]
async fn backlog_crosses_a_slow_link_in_order() {
    for (bytes_per_second, rows) in [(1e6, 20_000), (1e5, 2000)] {
        let pipeline = Pipeline::start(accept_all);
        pipeline.state().bytes_per_second = bytes_per_second;
        pipeline.send("", 0..rows);

        // The link alone needs 20 s.
        sleep(40 * SECOND).await;
        assert!(pipeline.state().stored == all(0..rows), "at {bytes_per_second} bytes/s");
    }
}

#[tokio::test(start_paused = true)]
async fn requests_grow_again_after_an_outage_in_which_they_hang() {
    let pipeline = Pipeline::start(accept_all);
    pipeline.state().bytes_per_second = 1.0;
    pipeline.send("", 0..100_000);
    sleep(2 * MINUTE).await;

    pipeline.state().bytes_per_second = 1e8;
    pipeline.state().requests = 0;
    sleep(MINUTE).await;

    assert!(pipeline.stored_sorted() == all(0..100_000));
    let requests = pipeline.state().requests;
    assert!(requests < 40, "{requests} requests instead of 25 full ones");
}

#[tokio::test(start_paused = true)]
async fn data_is_kept_while_every_row_is_rejected_alike() {
    for (tenant, rows) in [("", 2), ("", 1000), ("a", 1000)] {
        let pipeline = Pipeline::start(reject_all);
        pipeline.send(tenant, 0..rows);
        sleep(10 * MINUTE).await;

        let failure = pipeline.delivery.endpoint().status().retrying;
        assert!(failure.is_some_and(|failure| failure.message.contains("unknown project")));

        pipeline.state().validator = accept_all;
        sleep(MINUTE).await;
        assert_eq!(pipeline.state().stored, all(0..rows));
    }
}

#[tokio::test(start_paused = true)]
async fn receiver_that_rejects_everything_for_a_while_gets_all_points_in_order() {
    // The steps are shorter than a request, so the fault ends during each kind of request.
    for fault in (1..300).map(|step| step * LATENCY * 2 / 3) {
        let pipeline = Pipeline::start(accept_all);
        pipeline.send("", POINTS..POINTS + 10);
        sleep(SECOND).await;

        pipeline.state().validator = reject_all;
        pipeline.send("", POINTS + 10..POINTS + 200);
        sleep(fault).await;

        pipeline.state().validator = accept_all;
        sleep(MINUTE).await;
        assert_eq!(pipeline.state().stored, all(POINTS..POINTS + 200), "after {fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn rows_that_arrive_singly_are_kept() {
    let pipeline = Pipeline::start(reject_all);
    for id in 0..10 {
        pipeline.send("", id..id + 1);
        sleep(10 * SECOND).await;
    }

    pipeline.state().validator = accept_all;
    sleep(MINUTE).await;
    assert_eq!(pipeline.stored_sorted(), all(0..10));
}

#[tokio::test(start_paused = true)]
async fn single_rows_of_alternating_tenants_are_kept() {
    let pipeline = Pipeline::start(reject_all);
    for (id, tenant) in (0..10).zip(["a", "b"].into_iter().cycle()) {
        pipeline.send(tenant, id..id + 1);
        sleep(10 * SECOND).await;
    }

    pipeline.state().validator = accept_all;
    sleep(MINUTE).await;
    assert_eq!(pipeline.stored_sorted(), all(0..10));
}

#[tokio::test(start_paused = true)]
async fn tenant_whose_rows_are_all_rejected_is_kept_while_others_are_accepted() {
    let pipeline = Pipeline::start(|request| (request.tenant == "a").then(|| "unknown tenant".to_owned()));
    pipeline.send("b", 100..101);
    pipeline.send("a", 0..3);

    for id in 101..1000 {
        pipeline.send("b", id..id + 1);
        sleep(SECOND * 6).await;
    }
    assert_eq!(pipeline.state().stored, all(100..1000));

    pipeline.state().validator = accept_all;
    sleep(5 * MINUTE).await;
    assert_eq!(pipeline.stored_sorted(), [all(0..3), all(100..1000)].concat());
}

#[tokio::test(start_paused = true)]
async fn unreadable_tenant_keeps_even_a_single_row() {
    let pipeline = Pipeline::start(|_| Some(r#"cannot parse accountID from "team-a""#.to_owned()));
    pipeline.send("", 0..1);
    sleep(MINUTE).await;

    pipeline.state().validator = accept_all;
    sleep(MINUTE).await;
    assert_eq!(pipeline.state().stored, [0]);
}

#[tokio::test(start_paused = true)]
async fn invalid_rows_at_the_head_of_a_new_queue_are_dropped() {
    for (rows, valid) in [(2, 1), (50, 49), (50, 45), (70, 20)] {
        // Valid rows have IDs from 1000.
        let pipeline = Pipeline::start(|request| invalid_below(request, 1000));
        let first = 1000 + valid - rows;
        pipeline.send("", first..first + rows);
        sleep(10 * MINUTE).await;
        assert_eq!(pipeline.stored_sorted(), all(1000..1000 + valid));

        assert_eq!(pipeline.state().dropped, all(first..1000));
    }
}

#[tokio::test(start_paused = true)]
async fn rejections_about_time_drop_the_data_without_a_success() {
    let pipeline = Pipeline::start(|_| Some("out of bounds".to_owned()));
    pipeline.send("", 0..21);
    sleep(5 * MINUTE).await;

    assert_eq!(pipeline.state().dropped, all(0..21));
}

#[tokio::test(start_paused = true)]
async fn wrong_setting_causes_no_drops_or_isolation_in_hours() {
    let pipeline = Pipeline::start(reject_all);
    pipeline.send("", 0..200);
    sleep(180 * MINUTE).await;
    assert_eq!(pipeline.delivery.endpoint().counters.isolated.get(), 0);

    pipeline.state().validator = accept_all;
    sleep(MINUTE).await;
    assert_eq!(pipeline.stored_sorted(), all(0..200));
}

#[tokio::test(start_paused = true)]
async fn ids_and_times_do_not_make_rejections_differ() {
    let validators: [Validator; 3] = [
        |request| Some(format!(r#"{{"error":"unknown project","trace":"{:04x}-4a"}}"#, request.ids.len())),
        |request| Some(format!("unknown project, request_id={}", "x".repeat(request.ids.len() + 1))),
        |request| Some(format!(r#"{{"timestamp":"12:00:{}","error":"unknown project"}}"#, request.ids.len())),
    ];
    for validator in validators {
        let pipeline = Pipeline::start(validator);
        pipeline.send("", 0..20);
        sleep(5 * MINUTE).await;

        pipeline.state().validator = accept_all;
        sleep(MINUTE).await;
        assert_eq!(pipeline.stored_sorted(), all(0..20));
    }
}

//! Restarts of an endpoint that has delivered only a part of a payload.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::mock::{Harness, Items, respond};
use super::{MINUTE, SECOND};
use crate::partition_key::PartitionKey;
use crate::{
    BufferConfig, BuiltRequest, Config, Counters, Delivery, DiskConfig, OpenedDelivery, Payload as _,
    Protocol, QueueConfig, Response, WhenFull,
};

/// Accepts the requests that have only these IDs, and fails the others.
fn accepting(ids: Range<u32>) -> impl FnMut(&Items) -> Response + Send {
    move |request| respond(if request.ids.iter().all(|id| ids.contains(id)) { 200 } else { 503 })
}

/// Accepts the first `count` requests, and fails the others.
fn accepting_requests(mut count: usize) -> impl FnMut(&Items) -> Response + Send {
    move |_| {
        let status = if count > 0 { 200 } else { 503 };
        count = count.saturating_sub(1);
        respond(status)
    }
}

#[tokio::test(start_paused = true)]
async fn restarts_send_each_row_once_and_before_the_backlog() {
    // The rows of a tenant move to a partition at the first failure.
    for tenant in ["", "a"] {
        let mut harness =
            Harness::start(|config| config.queue.max_samples_per_send = 10, accepting_requests(1));
        (0..3).for_each(|payload| harness.send(Items::new(tenant, payload * 100..(payload + 1) * 100)));

        let mut stored = Vec::new();
        for requests in [2, 0, 9, usize::MAX] {
            sleep(SECOND).await;
            stored.extend(harness.stored());
            (_, harness) = harness.restart(accepting_requests(requests)).await;
        }

        sleep(MINUTE).await;
        stored.extend(harness.stored());
        assert_eq!(stored, Vec::from_iter(0..300), "tenant {tenant:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn stopped_queue_counts_only_the_remainder() {
    let harness = Harness::start(|config| config.queue.max_samples_per_send = 10, accepting_requests(3));
    harness.send(Items::new("", 0..100));
    sleep(SECOND).await;

    let directory = harness.stop().await;
    assert_eq!(crate::inspect::<Items>(directory.path(), &mut |_, _| {}).items, 70);
    assert_eq!(crate::rows_on_disk::<Items>(directory.path()).unwrap(), 70);
}

#[tokio::test(start_paused = true)]
async fn stop_during_a_move_leaves_the_rows_in_one_queue() {
    let responded = Arc::new(Notify::new());

    let notify = responded.clone();
    let script = move |request: &Items| {
        notify.notify_one();
        respond(if request.tenant.is_empty() { 503 } else { 401 })
    };
    let harness = Harness::start(|config| config.queue.min_shards = 2, script);

    // While another shard retries, a stop does not wait for responses.
    harness.send(Items::new("", 0..1));
    sleep(SECOND).await;
    let moving = Items { source: 1, ..Items::new("a", 1..2) };
    harness.send(moving.clone());

    // The shard continues from a response until it waits for the write of the partition.
    while !harness.endpoint().has_partition(PartitionKey::for_payload(&moving)) {
        responded.notified().await;
    }

    let (_, harness) = harness.restart(accepting(0..2)).await;
    sleep(MINUTE).await;
    assert_eq!(harness.stored_sorted(), [0, 1]);
}

/// Like the Kafka exporter, it fails requests of which the receiver has stored some rows, and remembers those
/// rows in memory.
struct RememberingProtocol {
    /// Whether the receiver stores a row.
    is_accepted: fn(u32) -> bool,
    /// By ID.
    is_remembered: Mutex<Vec<bool>>,
    stored: Mutex<Vec<u32>>,
}

impl RememberingProtocol {
    /// Starts an endpoint for `rows` IDs in `directory`.
    fn start(directory: &Path, rows: u32, is_accepted: fn(u32) -> bool) -> (Delivery<Items>, Arc<Self>) {
        let disk =
            DiskConfig { directory: directory.to_owned(), max_bytes: None, fsync: crate::SyncPolicy::Never };
        let config = Config {
            name: "test".into(),
            url: "http://receiver".into(),
            queue: QueueConfig { max_shards: 1, min_backoff: MINUTE, max_backoff: MINUTE, ..<_>::default() },
            buffer: BufferConfig { disk: Some(disk), ..BufferConfig::default() },
            when_full: WhenFull::DropOldest,
        };

        let is_remembered = Mutex::new(vec![false; rows as usize]);
        let protocol = Arc::new(Self { is_accepted, is_remembered, stored: Mutex::default() });

        let opened = OpenedDelivery::new(&config, |_| Counters::unregistered()).unwrap();
        (opened.start(protocol.clone(), &Handle::current()), protocol)
    }
}

impl Protocol for RememberingProtocol {
    type Payload = Items;
    type Request = Vec<u32>;
    type Shard = ();

    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (Items, usize)>,
        _: usize,
        (): &mut (),
    ) -> BuiltRequest<Vec<u32>> {
        let request: Vec<u32> = payloads.flat_map(|(items, from)| items.ids.into_iter().skip(from)).collect();
        let rows = request.len();

        BuiltRequest { request, rows, kept_rows: rows, is_empty: false, bytes: 4 * rows }
    }

    fn slice(&self, items: &Items, rows: Range<usize>) -> Items {
        Items { tenant: items.tenant.clone(), ids: items.ids[rows].to_vec(), ..*items }
    }

    fn remainder(&self, items: &Items, is_resolved: &dyn Fn(usize) -> bool) -> Option<Items> {
        let mut is_remembered = self.is_remembered.lock();

        let unresolved = (0..items.rows()).filter(|row| !is_resolved(*row)).map(|row| items.ids[row]);
        let ids: Vec<u32> =
            unresolved.filter(|id| !std::mem::take(&mut is_remembered[*id as usize])).collect();

        (ids.len() < items.rows()).then(|| Items { ids, ..items.clone() })
    }

    async fn send(&self, request: &Vec<u32>, _: u32) -> Response {
        let mut is_remembered = self.is_remembered.lock();
        let mut stored = self.stored.lock();

        for &id in request.iter().filter(|id| (self.is_accepted)(**id)) {
            if !std::mem::replace(&mut is_remembered[id as usize], true) {
                stored.push(id);
            }
        }
        respond(if request.iter().copied().all(self.is_accepted) { 200 } else { 503 })
    }

    async fn send_empty(&self, _: &Items) -> Response {
        respond(200)
    }

    fn count_retry(&self, _: &Vec<u32>) {}

    fn count_drop(&self, _: &Vec<u32>, _: &Response) {}
}

#[tokio::test(start_paused = true)]
async fn stored_rows_of_a_failed_request_are_not_repeated_from_the_backlog_of_a_partition() {
    // A failing partition keeps at most 1 MiB in memory, and the request has 3 MB.
    const PAYLOAD_ROWS: u32 = 50_000;
    const ROWS: u32 = 15 * PAYLOAD_ROWS;
    let directory = tempfile::tempdir().unwrap();

    // The first payload is stored completely, and the others in part.
    let is_accepted = |id: u32| id < PAYLOAD_ROWS || id.is_multiple_of(10);
    let (delivery, first) = RememberingProtocol::start(directory.path(), ROWS, is_accepted);
    for start in (0..ROWS).step_by(PAYLOAD_ROWS as usize) {
        assert!(delivery.endpoint().enqueue(Items::new("a", start..start + PAYLOAD_ROWS)));
    }
    sleep(10 * SECOND).await;
    assert!(delivery.endpoint().status().disk_samples > 0);
    tokio::spawn(delivery.shutdown(Duration::ZERO)).await.unwrap();

    let (_delivery, second) = RememberingProtocol::start(directory.path(), ROWS, |_| true);
    sleep(MINUTE).await;

    let mut stored = [first, second].map(|protocol| protocol.stored.lock().clone()).concat();
    assert_eq!(stored.len(), ROWS as usize);

    stored.sort_unstable();
    assert!(stored.into_iter().eq(0..ROWS));
}

//! Tests the disk queue with slow, unavailable and recovering receivers, restarts, corruption and a full
//! disk.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::receiver::{MockReceiver, MockResponse, NOW, Target, metric, start, with_disk};
use model::Batch;
use model::flow::{Capacity, Downstream as _};
use prometheus::Registry;
use remote_write::{Config, Delivery, DrainResult, Metrics};
use tokio::runtime::Handle;
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const SPILLED: &str = "collector_remote_write_spilled_samples_total";
const REPLAYED: &str = "collector_remote_write_replayed_samples_total";
const PENDING: &str = "prometheus_remote_storage_samples_pending";

/// Limits memory to about eight outgoing batches of 1,000 samples, plus seven times that for disk failures.
fn limit_memory(config: &mut Config) {
    (config.queue.capacity, config.queue.max_shards) = (1000, 1);
    config.buffer.memory_bytes = 8 * 8 * 8400;
}

fn segments(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory.join("endpoint")).unwrap().map(|entry| entry.unwrap().path());
    let mut segments: Vec<PathBuf> =
        paths.filter(|path| path.extension().is_some_and(|suffix| suffix == "v1")).collect();
    segments.sort();
    segments
}

pub fn unavailable_receiver() -> MockReceiver {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::Status(503));
    receiver
}

/// Asserts that `receiver` got these scrapes of every series, in order.
fn assert_scrapes(receiver: &MockReceiver, series: usize, scrapes: impl IntoIterator<Item = i64>) {
    let expected: Vec<i64> = scrapes.into_iter().map(|scrape| NOW + scrape).collect();
    let by_series = receiver.by_series();
    assert_eq!(by_series.len(), series);
    by_series.iter().for_each(|(series, timestamps)| assert_eq!(timestamps, &expected, "{series}"));
}

async fn consume(delivery: &Delivery, batch: Batch) {
    delivery.consumer().consume(batch);
}

#[tokio::test(start_paused = true)]
async fn nothing_is_written_while_receiver_keeps_up() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = MockReceiver::default();
    let target = Target::new(1, 2000);
    let (delivery, registry) = start(with_disk(directory.path(), |_| {}), &receiver);
    for scrape in 0..20 {
        consume(&delivery, target.batch(scrape)).await;
        delivery.flush();
        sleep(Duration::from_millis(400)).await;
    }
    assert_scrapes(&receiver, 2000, 0..20);
    assert_eq!(metric(&registry, SPILLED, ""), 0.0);
    assert_eq!(delivery.shutdown(SECOND).await, DrainResult::default());
    assert!(segments(directory.path()).is_empty());
}

#[tokio::test(start_paused = true)]
async fn unacknowledged_data_is_written_after_half_a_second() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = unavailable_receiver();
    let target = Target::new(1, 2000);
    let (delivery, registry) = start(with_disk(directory.path(), |_| {}), &receiver);
    consume(&delivery, target.batch(0)).await;
    sleep(Duration::from_millis(450)).await;
    assert_eq!(metric(&registry, SPILLED, ""), 0.0);
    sleep(Duration::from_millis(150)).await;
    assert_eq!(metric(&registry, SPILLED, ""), 2000.0);
    assert!(metric(&registry, "collector_remote_write_disk_bytes", "") > 0.0);
    receiver.set_default_response(MockResponse::Status(200));
    receiver.wait_for_samples(2000).await;
    assert_eq!(metric(&registry, REPLAYED, ""), 0.0, "the batch was still in memory");
    assert_eq!(delivery.shutdown(SECOND).await, DrainResult::default());
    let (restarted, _) = start(with_disk(directory.path(), |_| {}), &receiver);
    assert_eq!(restarted.shutdown(SECOND).await, DrainResult::default());
    assert_scrapes(&receiver, 2000, [0]);
}

#[tokio::test(start_paused = true)]
async fn backlog_survives_restart_and_precedes_new_data() {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::new(1, 700);
    let other = Target::new(2, 300);
    let (delivery, _) =
        start(with_disk(directory.path(), |config| config.queue.min_shards = 3), &unavailable_receiver());
    for scrape in 0..10 {
        consume(&delivery, target.batch(scrape)).await;
        consume(&delivery, other.batch(scrape)).await;
        sleep(SECOND / 10).await;
    }
    assert_eq!(delivery.shutdown(2 * SECOND).await, DrainResult { lost: 0, on_disk: 10_000 });

    let receiver = MockReceiver::default();
    let (delivery, registry) =
        start(with_disk(directory.path(), |config| config.queue.min_shards = 2), &receiver);
    for scrape in 10..13 {
        consume(&delivery, target.batch(scrape)).await;
        consume(&delivery, other.batch(scrape)).await;
    }
    receiver.wait_for_samples(13_000).await;
    assert_scrapes(&receiver, 1000, 0..13);
    assert!(metric(&registry, REPLAYED, "") >= 10_000.0);
    assert_eq!(delivery.shutdown(SECOND).await, DrainResult::default());
    assert!(segments(directory.path()).len() <= 1);
}

#[tokio::test(start_paused = true)]
async fn crash_loses_at_most_the_last_half_second() {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::new(1, 100);
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &unavailable_receiver());
    for scrape in 0..20 {
        consume(&delivery, target.batch(scrape)).await;
        sleep(Duration::from_millis(240)).await;
    }
    drop(delivery);
    tokio::task::yield_now().await; // lets the spool task exit
    let receiver = MockReceiver::default();
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &receiver);
    assert_eq!(delivery.shutdown(10 * SECOND).await.lost, 0);
    assert_scrapes(&receiver, 100, 0..18);
}

#[tokio::test(start_paused = true)]
async fn acknowledged_data_is_not_resent_after_restart() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = unavailable_receiver();
    let target = Target::new(1, 1000);
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &receiver);
    for scrape in 0..6 {
        consume(&delivery, target.batch(scrape)).await;
    }
    sleep(SECOND).await;
    receiver.extend_script([MockResponse::Status(200), MockResponse::Status(200)]);
    receiver.wait_for_samples(3000).await;
    let drained = delivery.shutdown(SECOND).await;
    assert!((1000..6000).contains(&drained.on_disk), "{drained:?}");
    receiver.set_default_response(MockResponse::Status(200));
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &receiver);
    assert_eq!(delivery.shutdown(10 * SECOND).await, DrainResult::default());
    let mut timestamps: Vec<Vec<i64>> = receiver.by_series().into_values().collect();
    timestamps.iter_mut().for_each(Vec::dedup); // partly sent batches repeat in full
    assert!(timestamps.iter().all(|all| all == &(0..6).map(|scrape| NOW + scrape).collect::<Vec<_>>()));
    let samples = receiver.samples().len();
    assert!((6000..=7000).contains(&samples), "{samples}");
}

#[tokio::test(start_paused = true)]
async fn successor_does_not_resend_request_in_flight_at_shutdown() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = MockReceiver::default();
    let target = Target::new(1, 1000);
    receiver.set_default_response(MockResponse::Slow(SECOND));
    let endpoint = || {
        with_disk(directory.path(), |config| {
            (config.queue.max_samples_per_send, config.queue.max_shards) = (1000, 1)
        })
    };
    let (delivery, _) = start(endpoint(), &receiver);
    for scrape in 0..3 {
        consume(&delivery, target.batch(scrape)).await;
    }
    sleep(SECOND / 2).await;
    assert_eq!(delivery.shutdown(Duration::ZERO).await, DrainResult { lost: 0, on_disk: 2000 });
    let (successor, _) = start(endpoint(), &receiver);
    assert_eq!(successor.shutdown(60 * SECOND).await, DrainResult::default());
    assert_scrapes(&receiver, 1000, 0..3);
}

#[tokio::test(start_paused = true)]
async fn long_outage_spills_to_disk_and_loses_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = unavailable_receiver();
    let target = Target::new(1, 1000);
    let (delivery, registry) = start(with_disk(directory.path(), limit_memory), &receiver);
    for scrape in 0..40 {
        consume(&delivery, target.batch(scrape)).await;
        sleep(SECOND).await;
        assert!(metric(&registry, PENDING, "") <= 9000.0);
    }
    assert!(metric(&registry, "collector_remote_write_disk_samples", "") >= 30_000.0);
    receiver.set_default_response(MockResponse::Status(200));
    for scrape in 40..45 {
        consume(&delivery, target.batch(scrape)).await;
        sleep(SECOND).await;
    }
    delivery.flush();
    receiver.wait_for_samples(45_000).await;
    assert_scrapes(&receiver, 1000, 0..45);
    sleep(2 * SECOND).await;
    assert_eq!(metric(&registry, "collector_remote_write_disk_samples", ""), 0.0);
    assert_eq!(metric(&registry, "prometheus_remote_storage_samples_dropped_total", ""), 0.0);
    let spilled = metric(&registry, SPILLED, "");
    consume(&delivery, target.batch(45)).await;
    delivery.flush();
    receiver.wait_for_samples(46_000).await;
    assert_eq!(metric(&registry, SPILLED, ""), spilled, "nothing is written after the backlog has drained");
    assert_eq!(delivery.shutdown(SECOND).await, DrainResult::default());
}

pub fn small_disk(directory: &Path) -> Config {
    with_disk(directory, |config| {
        limit_memory(config);
        if let Some(disk) = &mut config.buffer.disk {
            disk.max_bytes = Some(1 << 20);
        }
    })
}

/// Returns an incompressible scrape, at eight bytes per sample.
pub fn incompressible_batch(target: &Target, scrape: i64) -> Batch {
    let mut batch = target.batch(scrape);
    let bits = |i: u64| (i + 1).wrapping_mul(scrape as u64 + 7).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 2;
    batch.values = (0..1000).map(|i| f64::from_bits(bits(i))).collect();
    batch
}

#[tokio::test(start_paused = true)]
async fn samples_that_do_not_fit_on_disk_at_shutdown_are_counted() {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::new(1, 1000);
    let (delivery, _) = start(small_disk(directory.path()), &unavailable_receiver());
    for scrape in 0..300 {
        consume(&delivery, incompressible_batch(&target, scrape)).await;
        sleep(SECOND / 20).await;
    }
    let drained = delivery.shutdown(SECOND).await;
    assert!(drained.lost > 0, "the oldest samples were in memory and evicted from disk");
    let receiver = MockReceiver::default();
    let (restarted, _) = start(small_disk(directory.path()), &receiver);
    assert_eq!(receiver.wait_for_samples(drained.on_disk as usize).await.len() as u64, drained.on_disk);
    assert_eq!(restarted.shutdown(SECOND).await, DrainResult::default());
}

#[tokio::test(start_paused = true)]
async fn size_limit_drops_and_counts_oldest_samples() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = unavailable_receiver();
    let target = Target::new(1, 1000);
    let (delivery, registry) = start(small_disk(directory.path()), &receiver);
    for scrape in 0..300 {
        let batch = incompressible_batch(&target, scrape);
        consume(&delivery, batch).await;
        sleep(SECOND / 20).await;
        assert!(metric(&registry, "collector_remote_write_disk_bytes", "") <= f64::from(1 << 20));
    }
    let dropped = metric(&registry, "prometheus_remote_storage_samples_dropped_total", "reason=disk_full");
    assert!(dropped >= 100_000.0, "{dropped}");
    assert_eq!(
        delivery.consumer().capacity(()),
        Capacity::Available,
        "the size limit causes no backpressure"
    );
    let message = delivery.status().dropping.unwrap().message;
    assert_eq!(
        *message,
        format!(
            "samples are being dropped, the disk queue is full (max_bytes is {}): {dropped} so far",
            1 << 20
        )
    );
    receiver.set_default_response(MockResponse::Status(200));
    receiver.wait_for_samples(300_000 - dropped as usize).await;
    sleep(10 * SECOND).await;
    assert!(delivery.status().dropping.is_none());
    let timestamps = receiver.by_series().into_values().next().unwrap();
    assert_eq!(timestamps.len() * 1000 + dropped as usize, 300_000, "every sample arrived or was counted");
    assert!(timestamps.is_sorted());
    assert_eq!(timestamps.last(), Some(&(NOW + 299)));
    assert_eq!(delivery.shutdown(SECOND).await, DrainResult::default());
}

#[tokio::test(start_paused = true)]
async fn disk_failure_is_reported_and_buffered_in_memory() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = unavailable_receiver();
    let target = Target::new(1, 1000);
    let (delivery, registry) = start(with_disk(directory.path(), limit_memory), &receiver);
    let blocking_dir = directory.path().join("endpoint").join(format!("{:020}-{:020}.v1", 0, 0));
    fs::create_dir(&blocking_dir).unwrap(); // blocks the first segment's path
    for scrape in 0..20 {
        consume(&delivery, target.batch(scrape)).await;
        sleep(SECOND).await;
    }
    assert!(metric(&registry, "collector_remote_write_disk_errors_total", "") >= 10.0);
    assert!(delivery.status().disk.is_some());
    assert_eq!(metric(&registry, PENDING, ""), 20_000.0, "all samples stay in memory");

    fs::remove_dir(&blocking_dir).unwrap();
    sleep(3 * SECOND).await;
    assert!(delivery.status().disk.is_none());
    assert!(metric(&registry, PENDING, "") <= 9000.0);
    receiver.set_default_response(MockResponse::Status(200));
    receiver.wait_for_samples(20_000).await;
    assert_scrapes(&receiver, 1000, 0..20);
}

#[tokio::test(start_paused = true)]
async fn drops_are_reported_until_capacity_is_available() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = unavailable_receiver();
    let target = Target::new(1, 1000);
    let (delivery, registry) = start(with_disk(directory.path(), limit_memory), &receiver);
    let blocking_dir = directory.path().join("endpoint").join(format!("{:020}-{:020}.v1", 0, 0));
    fs::create_dir(&blocking_dir).unwrap();
    for scrape in 0..100 {
        delivery.consumer().consume(target.batch(scrape));
        sleep(SECOND).await;
    }
    assert_eq!(delivery.consumer().capacity(()), Capacity::Full, "sources that can wait get backpressure");
    let rejected = metric(&registry, "collector_remote_write_refused_samples_total", "");
    let message = delivery.status().dropping.unwrap().message;
    assert!(
        rejected > 0.0 && message.starts_with("samples are being dropped, the disk queue is unusable"),
        "{message}"
    );
    assert!(
        message.ends_with(&format!(": {rejected} so far")),
        "expected {rejected} dropped samples in: {message}"
    );
    fs::remove_dir(&blocking_dir).unwrap();
    sleep(3 * SECOND).await;
    assert!(delivery.status().dropping.is_none() && delivery.status().disk.is_none());
}

#[tokio::test(start_paused = true)]
async fn disk_error_clears_when_no_writes_are_pending() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = unavailable_receiver();
    let target = Target::new(1, 1000);
    let (delivery, _) = start(with_disk(directory.path(), limit_memory), &receiver);
    fs::create_dir(directory.path().join("endpoint").join(format!("{:020}-{:020}.v1", 0, 0))).unwrap();
    consume(&delivery, target.batch(0)).await;
    sleep(3 * SECOND).await;
    assert!(delivery.status().disk.is_some());
    receiver.set_default_response(MockResponse::Status(200));
    receiver.wait_for_samples(1000).await;
    sleep(3 * SECOND).await;
    assert!(delivery.status().disk.is_none());
}

#[tokio::test(start_paused = true)]
async fn queue_directory_can_be_inspected_without_endpoint() {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::new(1, 100);
    let dir = directory.path().join("endpoint");
    assert_eq!(
        (delivery::rows_on_disk::<remote_write::QueuedBatch>(&dir).unwrap(), delivery::is_in_use(&dir)),
        (0, false)
    );
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &unavailable_receiver());
    (0..7).for_each(|scrape| delivery.consumer().consume(target.batch(scrape)));
    sleep(SECOND).await;
    assert!(delivery::is_in_use(&dir));
    assert_eq!(delivery.shutdown(SECOND).await.on_disk, 700);
    assert_eq!(
        (delivery::rows_on_disk::<remote_write::QueuedBatch>(&dir).unwrap(), delivery::is_in_use(&dir)),
        (700, false)
    );
}

#[tokio::test(start_paused = true)]
async fn data_is_delivered_from_memory_while_disk_fails() {
    let directory = tempfile::tempdir().unwrap();
    let receiver = unavailable_receiver();
    let target = Target::new(1, 1000);
    let (delivery, _) = start(with_disk(directory.path(), limit_memory), &receiver);
    fs::create_dir(directory.path().join("endpoint").join(format!("{:020}-{:020}.v1", 0, 0))).unwrap();
    for scrape in 0..20 {
        consume(&delivery, target.batch(scrape)).await;
        sleep(SECOND / 10).await;
    }
    receiver.set_default_response(MockResponse::Status(200));
    assert_eq!(delivery.shutdown(60 * SECOND).await, DrainResult::default());
    assert_scrapes(&receiver, 1000, 0..20);
}

#[tokio::test(start_paused = true)]
async fn corruption_loses_and_counts_only_the_damaged_record() {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::new(1, 100);
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &unavailable_receiver());
    for scrape in 0..10 {
        consume(&delivery, target.batch(scrape)).await;
    }
    assert_eq!(delivery.shutdown(SECOND).await.on_disk, 1000);
    let path = segments(directory.path()).pop().unwrap();
    let mut bytes = fs::read(&path).unwrap();
    let middle = bytes.len() * 3 / 4;
    bytes[middle] ^= 0x20;
    fs::write(path, bytes).unwrap();

    let receiver = MockReceiver::default();
    let (delivery, registry) = start(with_disk(directory.path(), |_| {}), &receiver);
    receiver.wait_for_samples(900).await;
    sleep(5 * SECOND).await;
    assert_eq!(metric(&registry, "collector_remote_write_corrupt_records_total", ""), 1.0);
    assert_eq!(receiver.samples().len(), 900);
    assert_eq!(delivery.shutdown(SECOND).await, DrainResult::default());
    assert!(
        segments(directory.path()).is_empty()
            || fs::metadata(&segments(directory.path())[0]).unwrap().len() < 10_000
    );
}

#[tokio::test(start_paused = true)]
async fn row_timestamps_and_staleness_markers_survive_disk() {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::new(1, 3);
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &unavailable_receiver());
    let mut batch = target.batch(0);
    batch.values = vec![1.5, model::stale::STALE_NAN, f64::INFINITY].into();
    batch.timestamps = Some(vec![NOW - 7, NOW - 8, -9].into());
    consume(&delivery, batch).await;
    assert_eq!(delivery.shutdown(SECOND).await.on_disk, 3);
    let receiver = MockReceiver::default();
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &receiver);
    assert_eq!(delivery.shutdown(10 * SECOND).await, DrainResult::default());
    let samples: Vec<(i64, u64)> =
        receiver.samples().iter().map(|(_, timestamp, value)| (*timestamp, value.to_bits())).collect();
    assert_eq!(
        samples,
        [
            (NOW - 7, 1.5_f64.to_bits()),
            (NOW - 8, model::stale::STALE_NAN_BITS),
            (-9, f64::INFINITY.to_bits())
        ]
    );
}

#[tokio::test]
async fn unusable_directory_error_includes_remedy() {
    let directory = tempfile::tempdir().unwrap();
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &MockReceiver::default());
    let metrics = Metrics::register(&Registry::new()).unwrap();
    let restarted = |config| {
        Delivery::start(config, MockReceiver::default(), &metrics, &Handle::current()).err().unwrap()
    };
    let error = restarted(with_disk(directory.path(), |_| {}));
    assert!(error.to_string().contains("for the disk queue"), "{error}");
    assert!(
        error.to_string().contains(
            "the directory is locked by another process or endpoint; the directory must be writable"
        ),
        "{error}"
    );

    fs::write(directory.path().join("file"), b"").unwrap();
    let error = restarted(with_disk(&directory.path().join("file"), |_| {}));
    assert!(error.to_string().contains("file/endpoint for the disk queue"), "{error}");
    drop(delivery);
}

#[tokio::test(start_paused = true)]
async fn live_samples_precede_the_backlog_if_the_receiver_accepts_any_order() {
    const BACKLOG: i64 = 200;
    const LIVE: i64 = 20;

    let directory = tempfile::tempdir().unwrap();
    let receiver = MockReceiver::default();
    let live_first = |config: &mut Config| {
        config.queue.order = remote_write::SendOrder::LiveFirst;
        config.queue.max_samples_per_send = 100;
        config.queue.max_shards = 1;
    };
    let (delivery, _) = start(with_disk(directory.path(), live_first), &receiver);
    let target = Target::new(1, 100);

    receiver.set_default_response(MockResponse::Status(503));
    for scrape in 0..BACKLOG + LIVE {
        // Each request is slower than the delay of a disk write, so live batches get records too.
        if scrape == BACKLOG {
            receiver.set_default_response(MockResponse::Slow(Duration::from_millis(600)));
        }
        delivery.consumer().consume(target.batch(scrape));
        sleep(SECOND).await;
    }

    let stored = receiver.by_series().into_values().next().unwrap();
    assert!(stored.iter().any(|at| *at >= NOW + BACKLOG + LIVE / 2), "{stored:?}");
    assert!(stored.len() < BACKLOG as usize / 2, "the backlog is still being sent");

    assert_eq!(delivery.shutdown(3600 * SECOND).await, DrainResult::default());
    for mut stored in receiver.by_series().into_values() {
        stored.sort_unstable();
        assert_eq!(stored, Vec::from_iter(NOW..NOW + BACKLOG + LIVE));
    }
}

//! The stored formats that are new or changed in version 1.1.0, as commit ade0e90f wrote them.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use loadtest::clock::now_ms;
use model::stale::is_stale;
use testkit::kafka_mock::MockBroker;

use super::archive;
use super::expected::{assert_listed_items_arrive, assert_listed_series_arrive};
use super::restored::RestoredCollector;

/// The flags of the node that wrote the archives of a cluster. Its peers `b` and `c` never return.
const NODE_FLAGS: [&str; 3] = ["--cluster.enabled", "--cluster.node-name=a", "--cluster.backlog-wait=2s"];

/// The archive holds the sizes of two files that `ignore_older_than` hides, and the first start of a source
/// with `tail_from_end`. `new.log` was created after that start and has no position, so it is read in full.
#[tokio::test(flavor = "multi_thread")]
async fn ignored_sizes_and_first_start_select_the_unread_lines() {
    const ARCHIVE: &str = "ade0e90f-files";

    let directory = archive::extract(ARCHIVE).await;
    if fs::metadata(directory.path()).unwrap().created().is_err() {
        return testkit::outcome::missing_prerequisite(
            "the file system does not record creation times; set TMPDIR to a directory on ext4",
        );
    }

    // Only a recent write makes the file a target, so the archive cannot contain these lines.
    let mut revived = File::options().append(true).open(directory.path().join("idle/revived.log")).unwrap();
    revived.write_all(b"revived line 10\nrevived line 11\n").unwrap();

    // If the stored first start were ignored, the creation time of this file would replace it. That must then
    // be later than the one of `new.log`, or the lines would arrive anyway.
    recreate_later(&directory.path().join("data/loki.source.file.all/positions.v1")).await;

    let collector = RestoredCollector::start_in(directory, ARCHIVE, &[]).await;

    assert_listed_items_arrive(collector).await;
}

/// The archive holds the position of a process that crashed after 8 of the 24 lines of a time range. The
/// response is not sorted, so the position is valid only with the release's order and hash of the lines.
#[tokio::test(flavor = "multi_thread")]
async fn cloudflare_source_resumes_within_a_time_range() {
    let collector = RestoredCollector::start("ade0e90f-cloudflare", &[]).await;

    assert_listed_items_arrive(collector).await;
}

/// The archive holds a marker of a group that first started when its topic did not exist yet. Without the
/// marker, `initial_offset = "latest"` would skip the messages.
#[tokio::test(flavor = "multi_thread")]
async fn kafka_receiver_reads_the_messages_since_its_first_start() {
    const ARCHIVE: &str = "ade0e90f-kafka";
    const TOPIC: &str = "app-logs";

    let broker = MockBroker::start();
    broker.create_topic(TOPIC, 1);
    for number in 0..5 {
        broker.append(TOPIC, format!("message {number}").as_bytes());
    }

    let directory = archive::extract(ARCHIVE).await;
    archive::fill_placeholder(directory.path(), "BROKER", &broker.address().to_string());
    let collector = RestoredCollector::start_in(directory, ARCHIVE, &[]).await;

    assert_listed_items_arrive(collector).await;
}

/// The archive holds a backlog with records of each signal, of which those of `recovered.json` are marked as
/// written. Its `resumed_path` keeps the existing files from being truncated.
#[tokio::test(flavor = "multi_thread")]
async fn file_exporter_keeps_its_files_and_writes_its_backlog() {
    let collector = RestoredCollector::start("ade0e90f-exporter", &[]).await;

    assert_listed_items_arrive(collector).await;
}

/// The archive holds the admitted series of a `series_limit`, and those of a `prometheus.limit` for an
/// assigned target, a local target and pushes. The target lists other series first, which would otherwise
/// take the budgets.
#[tokio::test(flavor = "multi_thread")]
async fn limits_keep_the_series_that_they_admitted_before_a_crash() {
    let collector = RestoredCollector::start("ade0e90f-limits", &NODE_FLAGS).await;

    assert_listed_series_arrive(collector).await;
}

/// The archive holds the `aggregate.state` of a clean stop, with totals and unwritten windows. It also holds
/// the `aggregate.gauges` of two components after a crash. One of them is no longer configured, and neither
/// is the component that it forwarded to.
#[tokio::test(flavor = "multi_thread")]
async fn aggregation_writes_stored_windows_and_ends_crashed_gauges() {
    let collector = RestoredCollector::start("ade0e90f-aggregates", &[]).await;

    assert_listed_items_arrive(collector).await;
}

/// The archive holds the `aggregate.running` of a crash. The results have the time of the test run, so there
/// is no `.received` file.
#[tokio::test(flavor = "multi_thread")]
async fn aggregation_omits_the_window_that_a_crash_interrupted() {
    const ARCHIVE: &str = "ade0e90f-window";
    const WINDOW_MS: i64 = 2000;

    let directory = archive::extract(ARCHIVE).await;

    // An early start gives the interrupted window samples to omit. The assertion holds for any start.
    let until_next_window = WINDOW_MS - now_ms() % WINDOW_MS;
    tokio::time::sleep(Duration::from_millis(until_next_window.unsigned_abs() + 10)).await;

    let restarted_at = now_ms();
    let mut collector = RestoredCollector::start_in(directory, ARCHIVE, &[]).await;
    collector.receive_until(|data| !data.samples.is_empty()).await;
    let received = collector.stop().await;

    let results = received.samples.iter().filter(|sample| !is_stale(sample.value));
    let first = results.min_by_key(|sample| sample.timestamp).expect("no window was written");
    let window_start = first.timestamp - WINDOW_MS;
    assert!(window_start >= restarted_at, "{first} covers the restart at {restarted_at}");
}

/// The archive holds the `aggregate.voters` of a cluster of three. A node without them would be a majority.
#[tokio::test(flavor = "multi_thread")]
async fn aggregation_waits_for_the_stored_voters() {
    let collector = RestoredCollector::start("ade0e90f-voters", &NODE_FLAGS).await;

    collector.wait_for_response("components/prometheus.aggregate.sums", "start or reconnect b, c.").await;

    collector.stop().await;
}

/// The archive holds a queue whose transfer to `b` got no response, and the `unconfirmed` file of that frame.
#[tokio::test(flavor = "multi_thread")]
async fn unconfirmed_transfer_is_delivered_when_its_recipient_is_gone() {
    let collector = RestoredCollector::start("ade0e90f-transfer", &NODE_FLAGS).await;

    assert_listed_items_arrive(collector).await;
}

/// Replaces a file with a copy that has a later creation time than all existing files.
async fn recreate_later(path: &Path) {
    /// The kernel takes file times from a clock that advances at least every 10 ms.
    const CLOCK_TICK: Duration = Duration::from_millis(10);

    let content = fs::read(path).unwrap();
    fs::remove_file(path).unwrap();

    tokio::time::sleep(2 * CLOCK_TICK).await;
    fs::write(path, content).unwrap();
}

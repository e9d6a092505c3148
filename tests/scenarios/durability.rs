//! Scraped samples are delivered despite failures of the receiver, the collector or its disk. The tests run
//! real processes and compare what the targets served with what the receiver got.

use std::path::PathBuf;
use std::time::Duration;

use crate::support::deadlines::{expect_on_time, with_deadlines};
use crate::support::pipeline::{INTERVAL, TARGETS, TestPipeline};
use crate::support::{TIMEOUT, sleep_secs, wait_until};
use loadtest::clock::now_ms;
use loadtest::local_cluster::metric_sum;
use loadtest::receiver::{FaultDuration, InjectedFailure};
use loadtest::verifier::Report;

const UNAVAILABLE: InjectedFailure = InjectedFailure { status: 503, retry_after: None };
/// The slots that the loss of one second may cost: for each target, those within the second and the one in
/// progress.
const SLOTS_PER_SECOND: u64 = TARGETS as u64 * (1000 / INTERVAL.as_millis() as u64 + 1);

/// Asserts that all scraped samples arrived, in order.
fn assert_complete(report: &Report) {
    assert_complete_with_exits(0, report);
}

/// Like `assert_complete`, but allows for `exits` exits of the collector, each of which may abort a scrape
/// that a target has already served.
fn assert_complete_with_exits(exits: u64, report: &Report) {
    assert_in_order(report);
    assert!(report.lost <= exits * TARGETS as u64 && report.partial == 0, "{report:#?}");
    // A slow machine misses an occasional slot, whereas a collector that stops scraping misses most.
    assert!(report.filled > 20, "{report:#?}");
}

fn assert_in_order(report: &Report) {
    assert_eq!((report.totals.disorders, report.totals.conflicts), (0, 0), "{report:#?}");
}

/// Starts a pipeline and keeps its receiver down for `seconds`.
async fn start_with_outage(seconds: u64) -> TestPipeline {
    let pipeline = TestPipeline::start("").await;
    pipeline.wait_for_samples().await;
    pipeline.receiver.faults().fail(UNAVAILABLE, FaultDuration::UntilHealed);
    sleep_secs(seconds).await;
    pipeline
}

#[tokio::test(flavor = "multi_thread")]
async fn receiver_outage_loses_nothing_and_backlog_precedes_live_data() {
    with_deadlines(async || {
        let mut pipeline = start_with_outage(6).await;
        pipeline.receiver.faults().heal();
        let recovered_at = now_ms();
        wait_until("the backlog and newer samples are delivered", TIMEOUT, || async {
            pipeline.newest_ms() > recovered_at
        })
        .await;
        sleep_secs(2).await;
        let report = pipeline.finish().await;
        assert_complete(&report);
        expect_on_time(report.gaps <= report.expected / 4, format_args!("scraping stopped\n{report:#?}"));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn graceful_restart_during_outage_loses_nothing() {
    let mut pipeline = start_with_outage(3).await;
    pipeline.stop().await;
    assert!(pipeline.disk_bytes() > 0, "unsent samples are on disk");
    pipeline.restart().await;
    sleep_secs(2).await;
    pipeline.receiver.faults().heal();
    pipeline.wait_for_samples().await;
    assert_complete_with_exits(1, &pipeline.finish().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn kill_during_outage_loses_at_most_one_second() {
    let mut pipeline = start_with_outage(4).await;
    pipeline.kill().await;
    pipeline.restart().await;
    sleep_secs(1).await;
    pipeline.receiver.faults().heal();
    pipeline.wait_for_samples().await;
    let report = pipeline.finish().await;
    assert_in_order(&report);
    assert!(report.lost <= SLOTS_PER_SECOND, "{report:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn kill_with_healthy_receiver_loses_at_most_one_second() {
    let mut pipeline = TestPipeline::start("").await;
    for _ in 0..3 {
        pipeline.wait_for_samples().await;
        pipeline.kill().await;
        pipeline.restart().await;
    }
    pipeline.wait_for_samples().await;
    let report = pipeline.finish().await;
    assert_in_order(&report);
    assert!(report.lost <= 3 * SLOTS_PER_SECOND, "{report:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_record_is_skipped_and_counted() {
    let mut pipeline = start_with_outage(5).await;
    pipeline.kill().await;
    corrupt_largest_segment(&pipeline.segments());
    pipeline.restart().await;
    pipeline.receiver.faults().heal();
    pipeline.wait_for_samples().await;
    let metrics = pipeline.metrics().await;
    let skipped = metric_sum(&metrics, "collector_remote_write_corrupt_records_total").unwrap_or_default();
    assert!(skipped >= 1.0, "{metrics}");
    let report = pipeline.finish().await;
    assert_in_order(&report);
    // One scrape of one target, plus the allowance for the kill.
    assert!((1..=1 + SLOTS_PER_SECOND).contains(&report.lost), "{report:#?}");
    assert!(report.filled > report.lost, "{report:#?}");
}

/// Corrupts a byte in the middle of the largest segment.
fn corrupt_largest_segment(segments: &[PathBuf]) {
    let largest =
        segments.iter().max_by_key(|path| path.metadata().unwrap().len()).expect("an outage fills a segment");
    let mut bytes = std::fs::read(largest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x55;
    std::fs::write(largest, bytes).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_limit_drops_and_counts_oldest_samples() {
    // Enough series to fill the smallest cap in seconds, but too few to saturate a core in a debug build.
    let mut pipeline =
        TestPipeline::with_series(2_000, "disk_queue {\n\t\t\tmax_bytes = 1048576\n\t\t}").await;
    pipeline.wait_for_samples().await;
    pipeline.receiver.faults().fail(UNAVAILABLE, FaultDuration::UntilHealed);
    wait_until("the disk limit is reached", TIMEOUT, || async { pipeline.dropped("disk_full").await > 0.0 })
        .await;
    assert!(pipeline.disk_bytes() <= 1_048_576 + 4096, "{}", pipeline.disk_bytes());
    pipeline.kill().await;
    pipeline.restart().await;
    let recovered_at = now_ms();
    pipeline.receiver.faults().heal();
    wait_until("the newest samples are delivered", TIMEOUT, || async { pipeline.newest_ms() > recovered_at })
        .await;
    let report = pipeline.finish().await;
    assert_eq!((report.totals.disorders, report.totals.conflicts), (0, 0), "{report:#?}");
    assert!(report.lost > 0, "the oldest samples were dropped: {report:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disk_falls_back_to_memory_and_recovers() {
    if !crate::support::has_mount_namespaces().await {
        return;
    }

    with_deadlines(async || {
        let mut pipeline = TestPipeline::on_small_disk("4m").await;
        pipeline.wait_for_samples().await;
        let filler_file = pipeline.fill_disk();
        pipeline.receiver.faults().fail(UNAVAILABLE, FaultDuration::UntilHealed);
        wait_until("the component reports a full disk", TIMEOUT, || async {
            pipeline.get("/api/v1/problems").await.1.contains("No space left")
                || pipeline.log().contains("No space left")
        })
        .await;
        sleep_secs(3).await;
        pipeline.receiver.faults().heal();
        pipeline.wait_for_samples().await;
        pipeline.free_disk(&filler_file);
        pipeline.receiver.faults().fail(UNAVAILABLE, FaultDuration::UntilHealed);
        wait_until("the disk is written to again", TIMEOUT, || async {
            metric_sum(&pipeline.metrics().await, "collector_remote_write_disk_bytes").unwrap_or_default()
                > 0.0
        })
        .await;
        pipeline.receiver.faults().heal();
        pipeline.wait_for_samples().await;
        let report = pipeline.finish().await;
        assert_complete(&report);
        expect_on_time(report.gaps <= report.expected / 4, format_args!("scraping stopped\n{report:#?}"));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wall_clock_step_neither_loses_nor_reorders_samples() {
    let clock = tempfile::NamedTempFile::new().unwrap();
    let step = |offset: &str| std::fs::write(clock.path(), offset).unwrap();
    step("+0");
    let mut pipeline = TestPipeline::with_clock_offset(clock.path()).await;
    pipeline.wait_for_samples().await;
    for offset in ["+30", "-20", "+0"] {
        step(offset);
        sleep_secs(3).await;
    }
    wait_until("the clock step is detected", TIMEOUT, || async { pipeline.log().contains("clock stepped") })
        .await;
    pipeline.wait_for_samples().await;
    assert_complete_with_exits(1, &pipeline.finish().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_is_respected_and_a_rejected_request_is_split() {
    let mut pipeline = TestPipeline::start("").await;
    pipeline.wait_for_samples().await;
    pipeline.receiver.faults().fail(
        InjectedFailure { status: 429, retry_after: Some(Duration::from_secs(3)) },
        FaultDuration::Requests(1),
    );
    sleep_secs(6).await;
    let responses = pipeline.receiver.responses();
    let throttled =
        responses.iter().position(|response| response.status == 429).expect("one request was throttled");
    let next = responses.get(throttled + 1).expect("the request was retried");
    assert!(next.at_ms - responses[throttled].at_ms >= 2900, "{responses:?}");
    pipeline
        .receiver
        .faults()
        .fail(InjectedFailure { status: 400, retry_after: None }, FaultDuration::Requests(1));
    sleep_secs(4).await;
    assert_eq!(pipeline.receiver.responses().iter().filter(|response| response.status == 400).count(), 1);
    // The request is split in search of the invalid sample, and both halves are accepted.
    let failed = metric_sum(&pipeline.metrics().await, "prometheus_remote_storage_samples_failed_total");
    assert_eq!(failed, Some(0.0));
    assert_complete(&pipeline.finish().await);
}

/// A segment of Alloy's write-ahead log, which has the format of Prometheus. The first record defines the
/// series `unsent`, and the second has a sample of it. Each begins with a type, a length and a checksum.
const ALLOY_WAL_SEGMENT: &[u8] = b"\
    \x01\x00\x1a\x26\x87\xe3\x54\
    \x01\0\0\0\0\0\0\0\x01\x01\x08__name__\x06unsent\
    \x01\x00\x1b\x7d\x16\x69\x15\
    \x02\0\0\0\0\0\0\0\x01\0\0\x01\xa0\xc4\x50\x6c\0\0\0\x3f\xf0\0\0\0\0\0\0";

#[tokio::test(flavor = "multi_thread")]
async fn write_ahead_log_of_alloy_is_neither_sent_nor_changed() {
    let mut pipeline = TestPipeline::start("").await;
    pipeline.wait_for_samples().await;
    pipeline.stop().await;

    // Alloy leaves only its log in the component's directory.
    let wal_dir = pipeline.writer_dir().join("wal");
    let segment = wal_dir.join("00000000");
    std::fs::remove_dir_all(pipeline.writer_dir()).unwrap();
    std::fs::create_dir_all(&wal_dir).unwrap();
    std::fs::write(&segment, ALLOY_WAL_SEGMENT).unwrap();

    // A backlog is sent before new samples, so it would have arrived when they do.
    pipeline.restart().await;
    pipeline.wait_for_samples().await;
    let report = pipeline.finish().await;

    // The series in the log has no `instance` label, so the verifier would count its sample as foreign.
    assert_eq!(report.totals.foreign, 0, "{report:#?}");
    assert_eq!(std::fs::read_dir(&wal_dir).unwrap().count(), 1);
    assert_eq!(std::fs::read(&segment).unwrap(), ALLOY_WAL_SEGMENT);
}

/// A negative control, which shows that the tests above would detect a loss.
#[tokio::test(flavor = "multi_thread")]
async fn deleted_queue_is_detected_as_loss() {
    let mut pipeline = start_with_outage(4).await;
    pipeline.kill().await;
    std::fs::remove_dir_all(pipeline.queue_dir()).unwrap();
    pipeline.restart().await;
    pipeline.receiver.faults().heal();
    pipeline.wait_for_samples().await;
    let report = pipeline.finish().await;
    assert!(report.lost > SLOTS_PER_SECOND, "{report:#?}");
}

//! Scraped samples are delivered despite failures of the receiver, the collector or its disk. The tests run
//! real processes and compare what the targets served with what the receiver got.

use std::path::PathBuf;
use std::time::Duration;

use harness::deadlines::{expect_on_time, with_deadlines};
use harness::pipeline::{
    SLOTS_PER_SECOND, TestPipeline, UNAVAILABLE, assert_complete, assert_complete_with_exits,
    assert_in_order, start_with_outage,
};
use harness::{TIMEOUT, has_mount_namespaces, metrics, sleep_secs, wait_until};
use loadtest::clock::now_ms;
use loadtest::local_cluster::metric_sum;
use loadtest::receiver::{FaultDuration, InjectedFailure};

#[tokio::test(flavor = "multi_thread")]
async fn receiver_outage_loses_nothing_and_backlog_precedes_live_data() {
    with_deadlines(async || {
        let pipeline = start_with_outage(6).await;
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
async fn kill_during_outage_loses_at_most_one_second() {
    let pipeline = start_with_outage(4).await;
    pipeline.collector.crash_and_restart().await;
    sleep_secs(1).await;
    pipeline.receiver.faults().heal();
    pipeline.wait_for_samples().await;
    let report = pipeline.finish().await;
    assert_in_order(&report);
    assert!(report.lost <= SLOTS_PER_SECOND, "{report:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_record_is_skipped_and_counted() {
    let pipeline = start_with_outage(5).await;
    pipeline.collector.kill().await;
    corrupt_largest_segment(&pipeline.segments());
    pipeline.collector.restart().await;
    pipeline.receiver.faults().heal();
    pipeline.wait_for_samples().await;
    let metrics = metrics(&pipeline.collector).await;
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
    let pipeline = TestPipeline::with_series(2_000, "disk_queue {\n\t\t\tmax_bytes = 1048576\n\t\t}").await;
    pipeline.wait_for_samples().await;
    pipeline.receiver.faults().fail(UNAVAILABLE, FaultDuration::UntilHealed);
    wait_until("the disk limit is reached", TIMEOUT, || async { pipeline.dropped("disk_full").await > 0.0 })
        .await;
    assert!(pipeline.disk_bytes() <= 1_048_576 + 4096, "{}", pipeline.disk_bytes());
    pipeline.collector.crash_and_restart().await;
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
    if !has_mount_namespaces().await {
        return;
    }

    with_deadlines(async || {
        let pipeline = TestPipeline::on_small_disk("4m").await;
        pipeline.wait_for_samples().await;
        let filler_file = pipeline.fill_disk();
        pipeline.receiver.faults().fail(UNAVAILABLE, FaultDuration::UntilHealed);
        wait_until("the component reports a full disk", TIMEOUT, || async {
            pipeline.collector.get("/api/v1/problems").await.1.contains("No space left")
                || pipeline.collector.log().contains("No space left")
        })
        .await;
        sleep_secs(3).await;
        pipeline.receiver.faults().heal();
        pipeline.wait_for_samples().await;
        std::fs::remove_file(filler_file).unwrap();
        pipeline.receiver.faults().fail(UNAVAILABLE, FaultDuration::UntilHealed);
        wait_until("the disk is written to again", TIMEOUT, || async {
            metric_sum(&metrics(&pipeline.collector).await, "collector_remote_write_disk_bytes")
                .unwrap_or_default()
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
    let pipeline = TestPipeline::with_clock_offset(clock.path()).await;
    pipeline.wait_for_samples().await;
    for offset in ["+30", "-20", "+0"] {
        step(offset);
        sleep_secs(3).await;
    }
    wait_until("the clock step is detected", TIMEOUT, || async {
        pipeline.collector.log().contains("clock stepped")
    })
    .await;
    pipeline.wait_for_samples().await;
    assert_complete_with_exits(1, &pipeline.finish().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_is_respected_and_a_rejected_request_is_split() {
    let pipeline = TestPipeline::start("").await;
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
    let failed =
        metric_sum(&metrics(&pipeline.collector).await, "prometheus_remote_storage_samples_failed_total");
    assert_eq!(failed, Some(0.0));
    assert_complete(&pipeline.finish().await);
}

/// A negative control, which shows that the tests above would detect a loss.
#[tokio::test(flavor = "multi_thread")]
async fn deleted_queue_is_detected_as_loss() {
    let pipeline = start_with_outage(4).await;
    pipeline.collector.kill().await;
    std::fs::remove_dir_all(pipeline.queue_dir()).unwrap();
    pipeline.collector.restart().await;
    pipeline.receiver.faults().heal();
    pipeline.wait_for_samples().await;
    let report = pipeline.finish().await;
    assert!(report.lost > SLOTS_PER_SECOND, "{report:#?}");
}

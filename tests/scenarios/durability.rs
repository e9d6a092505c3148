//! Scraped samples are delivered despite failures of the receiver, the collector or its disk. The tests run
//! real processes and compare what the targets served with what the receiver got.

use std::path::PathBuf;
use std::time::Duration;

use crate::support::calm::calmly;
use crate::support::pipe::{INTERVAL, Pipe, TARGETS};
use crate::support::{PATIENCE, pause, until};
use loadtest::clock::now_ms;
use loadtest::judge::Report;
use loadtest::local_cluster::metric_sum;
use loadtest::receiver::{Failure, Lasts};

const DOWN: Failure = Failure { status: 503, retry_after: None };
/// The slots that the loss of one second may cost: for each target, those within the second and the one in
/// progress.
const A_SECOND: u64 = TARGETS as u64 * (1000 / INTERVAL.as_millis() as u64 + 1);

/// Asserts that all scraped samples arrived, in order.
fn whole(report: &Report) {
    whole_but_for(0, report);
}

/// Like `whole`, but allows for `ends` exits of the collector, each of which may abort a scrape that a target
/// has already served.
fn whole_but_for(ends: u64, report: &Report) {
    in_order(report);
    assert!(report.lost <= ends * TARGETS as u64 && report.partial == 0, "{report:#?}");
    // A slow machine misses an occasional slot, whereas a collector that stops scraping misses most.
    assert!(report.filled > 20, "{report:#?}");
}

fn in_order(report: &Report) {
    assert_eq!((report.totals.disorders, report.totals.conflicts), (0, 0), "{report:#?}");
}

/// Starts a pipeline and keeps its receiver down for `seconds`.
async fn in_an_outage(seconds: u64) -> Pipe {
    let pipe = Pipe::start("").await;
    pipe.flows().await;
    pipe.receiver.faults().fail(DOWN, Lasts::UntilHealed);
    pause(seconds).await;
    pipe
}

#[tokio::test(flavor = "multi_thread")]
async fn receiver_outage_loses_nothing_and_backlog_precedes_live_data() {
    calmly(async || {
        let mut pipe = in_an_outage(6).await;
        pipe.receiver.faults().heal();
        let healed = now_ms();
        until("the backlog and newer samples are delivered", PATIENCE, || async {
            pipe.newest_ms() > healed
        })
        .await;
        pause(2).await;
        let report = pipe.end().await;
        whole(&report);
        assert!(report.gaps <= report.expected / 4, "scraping continued: {report:#?}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn graceful_restart_during_outage_loses_nothing() {
    calmly(async || {
        let mut pipe = in_an_outage(3).await;
        pipe.stop().await;
        assert!(pipe.disk_bytes() > 0, "unsent samples are on disk");
        pipe.restart().await;
        pause(2).await;
        pipe.receiver.faults().heal();
        pipe.flows().await;
        whole_but_for(1, &pipe.end().await);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kill_during_outage_loses_at_most_one_second() {
    calmly(async || {
        let mut pipe = in_an_outage(4).await;
        pipe.kill().await;
        pipe.restart().await;
        pause(1).await;
        pipe.receiver.faults().heal();
        pipe.flows().await;
        let report = pipe.end().await;
        in_order(&report);
        assert!(report.lost <= A_SECOND, "{report:#?}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kill_with_healthy_receiver_loses_at_most_one_second() {
    calmly(async || {
        let mut pipe = Pipe::start("").await;
        for _ in 0..3 {
            pipe.flows().await;
            pipe.kill().await;
            pipe.restart().await;
        }
        pipe.flows().await;
        let report = pipe.end().await;
        in_order(&report);
        assert!(report.lost <= 3 * A_SECOND, "{report:#?}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_record_is_skipped_and_counted() {
    calmly(async || {
        let mut pipe = in_an_outage(5).await;
        pipe.kill().await;
        damage(&pipe.segments());
        pipe.restart().await;
        pipe.receiver.faults().heal();
        pipe.flows().await;
        let metrics = pipe.metrics().await;
        let skipped =
            metric_sum(&metrics, "collector_remote_write_corrupt_records_total").unwrap_or_default();
        assert!(skipped >= 1.0, "{metrics}");
        let report = pipe.end().await;
        in_order(&report);
        // One scrape of one target, plus the allowance for the kill.
        assert!((1..=1 + A_SECOND).contains(&report.lost), "{report:#?}");
        assert!(report.filled > report.lost, "{report:#?}");
    })
    .await;
}

/// Corrupts a byte in the middle of the largest segment.
fn damage(segments: &[PathBuf]) {
    let largest =
        segments.iter().max_by_key(|path| path.metadata().unwrap().len()).expect("an outage fills a segment");
    let mut bytes = std::fs::read(largest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x55;
    std::fs::write(largest, bytes).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn disk_limit_drops_and_counts_oldest_samples() {
    calmly(async || {
        // Enough series to fill the smallest cap in seconds, but too few to saturate a core in a debug build.
        let mut pipe = Pipe::with_series(2_000, "disk_queue {\n\t\t\tmax_bytes = 1048576\n\t\t}").await;
        pipe.flows().await;
        pipe.receiver.faults().fail(DOWN, Lasts::UntilHealed);
        until("the disk limit is reached", PATIENCE, || async { pipe.dropped("disk_full").await > 0.0 })
            .await;
        assert!(pipe.disk_bytes() <= 1_048_576 + 4096, "{}", pipe.disk_bytes());
        pipe.kill().await;
        pipe.restart().await;
        let healed = now_ms();
        pipe.receiver.faults().heal();
        until("the newest samples are delivered", PATIENCE, || async { pipe.newest_ms() > healed }).await;
        let report = pipe.end().await;
        assert_eq!((report.totals.disorders, report.totals.conflicts), (0, 0), "{report:#?}");
        assert!(report.lost > 0, "the oldest samples were dropped: {report:#?}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disk_falls_back_to_memory_and_recovers() {
    calmly(async || {
        let mut pipe = Pipe::on_small_disk("4m").await;
        pipe.flows().await;
        let ballast = pipe.fill_disk();
        pipe.receiver.faults().fail(DOWN, Lasts::UntilHealed);
        until("the component reports a full disk", PATIENCE, || async {
            pipe.get("/-/healthy").await.1.contains("No space left") || pipe.log().contains("No space left")
        })
        .await;
        pause(3).await;
        pipe.receiver.faults().heal();
        pipe.flows().await;
        pipe.free_disk(&ballast);
        pipe.receiver.faults().fail(DOWN, Lasts::UntilHealed);
        until("the disk is written to again", PATIENCE, || async {
            metric_sum(&pipe.metrics().await, "collector_remote_write_disk_bytes").unwrap_or_default() > 0.0
        })
        .await;
        pipe.receiver.faults().heal();
        pipe.flows().await;
        let report = pipe.end().await;
        whole(&report);
        assert!(report.gaps <= report.expected / 4, "scraping continued: {report:#?}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wall_clock_step_neither_loses_nor_reorders_samples() {
    calmly(async || {
        let clock = tempfile::NamedTempFile::new().unwrap();
        let step = |offset: &str| std::fs::write(clock.path(), offset).unwrap();
        step("+0");
        let mut pipe = Pipe::under_clock(clock.path()).await;
        pipe.flows().await;
        for offset in ["+30", "-20", "+0"] {
            step(offset);
            pause(3).await;
        }
        until("the clock step is detected", PATIENCE, || async { pipe.log().contains("clock stepped") })
            .await;
        pipe.flows().await;
        whole_but_for(1, &pipe.end().await);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_is_respected_and_a_rejected_request_is_split() {
    calmly(async || {
        let mut pipe = Pipe::start("").await;
        pipe.flows().await;
        pipe.receiver
            .faults()
            .fail(Failure { status: 429, retry_after: Some(Duration::from_secs(3)) }, Lasts::Requests(1));
        pause(6).await;
        let answers = pipe.receiver.answers();
        let asked =
            answers.iter().position(|answer| answer.status == 429).expect("one request was throttled");
        let next = answers.get(asked + 1).expect("the request was retried");
        assert!(next.at_ms - answers[asked].at_ms >= 2900, "{answers:?}");
        pipe.receiver.faults().fail(Failure { status: 400, retry_after: None }, Lasts::Requests(1));
        pause(4).await;
        assert_eq!(pipe.receiver.answers().iter().filter(|answer| answer.status == 400).count(), 1);
        // The request is split in search of the invalid sample, and both halves are accepted.
        let failed = metric_sum(&pipe.metrics().await, "prometheus_remote_storage_samples_failed_total");
        assert_eq!(failed, Some(0.0));
        whole(&pipe.end().await);
    })
    .await;
}

/// A negative control, which shows that the tests above would detect a loss.
#[tokio::test(flavor = "multi_thread")]
async fn deleted_queue_is_detected_as_loss() {
    calmly(async || {
        let mut pipe = in_an_outage(4).await;
        pipe.kill().await;
        std::fs::remove_dir_all(pipe.queue_folder()).unwrap();
        pipe.restart().await;
        pipe.receiver.faults().heal();
        pipe.flows().await;
        let report = pipe.end().await;
        assert!(report.lost > A_SECOND, "{report:#?}");
    })
    .await;
}

//! Scraped samples are delivered despite a restart or a crash. `tests/system` has the other failures.

use harness::pipeline::{
    SLOTS_PER_SECOND, TestPipeline, assert_complete_with_exits, assert_in_order, start_with_outage,
};
use harness::sleep_secs;

#[tokio::test(flavor = "multi_thread")]
async fn graceful_restart_during_outage_loses_nothing() {
    let pipeline = start_with_outage(3).await;
    pipeline.stop().await;
    assert!(pipeline.disk_bytes() > 0, "unsent samples are on disk");
    pipeline.collector.restart().await;
    sleep_secs(2).await;
    pipeline.receiver.faults().heal();
    pipeline.wait_for_samples().await;
    assert_complete_with_exits(1, &pipeline.finish().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn kill_with_healthy_receiver_loses_at_most_one_second() {
    let pipeline = TestPipeline::start("").await;
    for _ in 0..3 {
        pipeline.wait_for_samples().await;
        pipeline.collector.crash_and_restart().await;
    }
    pipeline.wait_for_samples().await;
    let report = pipeline.finish().await;
    assert_in_order(&report);
    assert!(report.lost <= 3 * SLOTS_PER_SECOND, "{report:#?}");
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
    let pipeline = TestPipeline::start("").await;
    pipeline.wait_for_samples().await;
    pipeline.stop().await;

    // Alloy leaves only its log in the component's directory.
    let wal_dir = pipeline.writer_dir().join("wal");
    let segment = wal_dir.join("00000000");
    std::fs::remove_dir_all(pipeline.writer_dir()).unwrap();
    std::fs::create_dir_all(&wal_dir).unwrap();
    std::fs::write(&segment, ALLOY_WAL_SEGMENT).unwrap();

    // A backlog is sent before new samples, so it would have arrived when they do.
    pipeline.collector.restart().await;
    pipeline.wait_for_samples().await;
    let report = pipeline.finish().await;

    // The series in the log has no `instance` label, so the verifier would count its sample as foreign.
    assert_eq!(report.totals.foreign, 0, "{report:#?}");
    assert_eq!(std::fs::read_dir(&wal_dir).unwrap().count(), 1);
    assert_eq!(std::fs::read(&segment).unwrap(), ALLOY_WAL_SEGMENT);
}

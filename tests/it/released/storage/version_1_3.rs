//! The stored data that is new in version 1.3.0.

use super::dead_letters;
use super::expected::assert_listed_items_arrive;
use super::restored::RestoredCollector;

/// The archive holds 15 samples and 10 log lines that failed with an unexplained 500.
#[tokio::test(flavor = "multi_thread")]
async fn unexplained_dead_letters_arrive_without_a_replay() {
    const ARCHIVE: &str = "dc99141f-retried-letters";

    let directory = dead_letters::extract(ARCHIVE).await;

    assert_listed_items_arrive(RestoredCollector::start_in(directory, ARCHIVE, &[]).await).await;
}

/// The node followed four of eight pods, and copied the positions of the others from its peer. Each log has
/// two new lines.
#[tokio::test(flavor = "multi_thread")]
async fn pod_logs_resume_at_the_positions_of_a_peer() {
    assert_listed_items_arrive(RestoredCollector::start("dc99141f-peer-positions", &[]).await).await;
}

//! The stored data that is new in version 2.0.0.

use harness::free_port;

use super::expected::assert_listed_items_arrive;
use super::restored::RestoredCollector;
use super::{archive, dead_letters};

/// The process was killed during an outage, right after it had acknowledged 40 samples, log lines and spans.
/// The samples are in protected batches, and their queue has a `labeling.alloy`.
#[tokio::test(flavor = "multi_thread")]
async fn pushes_that_were_acknowledged_before_a_crash_are_delivered() {
    const ARCHIVE: &str = "65211491-pushes";

    let directory = archive::extract(ARCHIVE).await;
    for placeholder in ["PORT1", "PORT2", "PORT3"] {
        archive::fill_placeholder(directory.path(), placeholder, &free_port().to_string());
    }

    assert_listed_items_arrive(RestoredCollector::start_in(directory, ARCHIVE, &[]).await).await;
}

/// The archive holds 5 samples and 10 log lines that failed with an unexplained 500. Their notes have `recovery`.
#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_with_automatic_recovery_arrive_without_a_replay() {
    const ARCHIVE: &str = "65211491-retried-letters";

    let directory = dead_letters::extract(ARCHIVE).await;

    assert_listed_items_arrive(RestoredCollector::start_in(directory, ARCHIVE, &[]).await).await;
}

/// The process stopped nine seconds after its start, so its `aggregate.state` has the target's first scrape.
#[tokio::test(flavor = "multi_thread")]
async fn aggregation_writes_the_windows_of_a_new_target() {
    assert_listed_items_arrive(RestoredCollector::start("65211491-aggregates", &[]).await).await;
}

//! The stored data that is new in version 2.0.0.

use harness::free_port;

use super::archive;
use super::expected::assert_listed_items_arrive;
use super::restored::RestoredCollector;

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

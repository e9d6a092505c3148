//! The stored formats that are new or changed in the release dccd0074.

use super::expected::{assert_listed_items_arrive, assert_listed_series_arrive};
use super::restored::RestoredCollector;

/// The archive holds samples and log lines that a receiver rejected, in `partitions/isolated` and behind it.
#[tokio::test(flavor = "multi_thread")]
async fn isolation_queues_are_delivered() {
    let collector = RestoredCollector::start("dccd0074-isolated", &[]).await;

    assert_listed_items_arrive(collector).await;
}

/// The archive holds a push of 20 lines, and the `remainders` with the 10 that were not delivered.
#[tokio::test(flavor = "multi_thread")]
async fn delivered_part_of_a_push_is_not_repeated() {
    let collector = RestoredCollector::start("dccd0074-remainders", &[]).await;

    assert_listed_items_arrive(collector).await;
}

/// The archive holds records of kind 9, which node `b` adopted from node `a`. The write relabeling of each
/// node sets the label `rules` to its name.
#[tokio::test(flavor = "multi_thread")]
async fn adopted_backlog_keeps_the_rules_of_its_first_node() {
    let collector = RestoredCollector::start("dccd0074-adopted", &[]).await;

    assert_listed_items_arrive(collector).await;
}

/// The archive holds admitted series with the entries that identify their targets. The target lists other
/// series first, which would otherwise take the budgets.
#[tokio::test(flavor = "multi_thread")]
async fn limits_keep_the_series_that_they_admitted_before_a_crash() {
    let flags = ["--cluster.enabled", "--cluster.node-name=a"];
    let collector = RestoredCollector::start("dccd0074-limits", &flags).await;

    assert_listed_series_arrive(collector).await;
}

/// The archive holds the bookmarks of two files that `ignore_older_than` hides. Both grow, and only the
/// bookmarks' hashes show that one of them has lost its old content.
#[tokio::test(flavor = "multi_thread")]
async fn bookmarks_distinguish_an_appended_file_from_a_rewritten_one() {
    const ARCHIVE: &str = "dccd0074-bookmarks";

    let directory = super::archive::extract(ARCHIVE).await;
    let idle = directory.path().join("idle");
    std::fs::write(idle.join("appended.log"), "old appended\nappended line\n").unwrap();
    std::fs::write(idle.join("rewritten.log"), "first rewritten line\nsecond rewritten line\n").unwrap();

    let collector = RestoredCollector::start_in(directory, ARCHIVE, &[]).await;

    assert_listed_items_arrive(collector).await;
}

/// The archive holds the `aggregate.state` of a clean stop, with a target that exposes timestamps.
#[tokio::test(flavor = "multi_thread")]
async fn aggregation_writes_its_stored_windows() {
    let collector = RestoredCollector::start("dccd0074-aggregates", &[]).await;

    assert_listed_items_arrive(collector).await;
}

/// The archive holds the `aggregate.voters` of a cluster of three, which lists the seed `b` twice.
#[tokio::test(flavor = "multi_thread")]
async fn stored_seed_counts_as_one_voter() {
    let flags = ["--cluster.enabled", "--cluster.node-name=a"];
    let collector = RestoredCollector::start("dccd0074-voters", &flags).await;

    collector.wait_for_response("components/prometheus.aggregate.sums", "start or reconnect b, c.").await;

    collector.stop().await;
}

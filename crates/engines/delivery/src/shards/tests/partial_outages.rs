//! A receiver fails for some senders only, and later recovers.

use tokio::time::{Instant, sleep};
use wall_clock::VirtualOrigin;

use super::comparisons::{SENDERS, assert_stored_in_order, failing_for_senders, ids, push};
use super::mock::{Harness, IDS_PER_STREAM, Items, respond};
use super::{HOUR, MINUTE, interrupting_after};
use crate::{Outcome, Response};

const PUSHES: u32 = 60;

fn failure(status: u16, text: &str) -> Response {
    Response::parse(status, text)
}

/// Returns an endpoint whose receiver has responded with a 500 to the senders 0 and 1 for a minute.
async fn after_partial_outage(text: &str) -> Harness {
    VirtualOrigin { instant: Instant::now(), time: wall_clock::now() }.install();
    let one_shard = |config: &mut crate::Config| config.queue.max_shards = 1;

    let harness = Harness::start(one_shard, failing_for_senders(0..2, failure(500, text)));
    push(&harness, 0..PUSHES).await;
    harness
}

fn dead_letters(harness: &Harness) -> usize {
    harness.endpoint().dead_letters().items() as usize
}

fn stored_of(harness: &Harness, sender: u32) -> Vec<u32> {
    harness.stored_sorted().into_iter().filter(|id| id / IDS_PER_STREAM == sender).collect()
}

#[tokio::test(start_paused = true)]
async fn missing_replicas_are_an_outage_that_keeps_all_data_in_order() {
    let harness = after_partial_outage("at least 2 live replicas required, could only find 1").await;
    harness.set_script(|_| respond(200));
    sleep(MINUTE).await;

    assert!(harness.dropped().is_empty());
    assert_stored_in_order(&harness, 0..SENDERS, PUSHES);
}

#[tokio::test(start_paused = true)]
async fn data_of_an_unexplained_failure_arrives_by_itself_after_a_restart() {
    // The reason of a letter is cut, but not its remark.
    let harness = after_partial_outage(&"oops ".repeat(200)).await;
    assert_stored_in_order(&harness, 2..SENDERS, PUSHES);
    assert_eq!(dead_letters(&harness), 2 * ids(0, 0..PUSHES).len());

    let (_, harness) = harness.restart(|_| respond(200)).await;
    sleep(MINUTE).await;

    assert_stored_in_order(&harness, 0..2, PUSHES);
    assert_eq!(dead_letters(&harness), 0);
}

#[tokio::test(start_paused = true)]
async fn sender_that_always_fails_is_retried_for_an_hour_and_holds_up_no_other() {
    let harness = after_partial_outage("oops").await;
    harness.set_script(failing_for_senders(0..1, failure(500, "oops")));
    let before = harness.requests();

    sleep(HOUR + 10 * MINUTE).await;
    assert_eq!(stored_of(&harness, 1), Vec::from_iter(ids(1, 0..PUSHES)));
    assert!((10..=35).contains(&(harness.requests() - before)), "{}", harness.requests() - before);

    let after_retries = harness.requests();
    sleep(20 * MINUTE).await;
    assert_eq!((harness.requests(), dead_letters(&harness)), (after_retries, ids(0, 0..PUSHES).len()));

    // No round leaves a file behind, but the current one may be writing its copy.
    assert!(std::fs::read_dir(harness.directory().join("dead-letters")).unwrap().count() <= 2);
}

#[tokio::test(start_paused = true)]
async fn premature_replay_and_full_outage_do_not_end_the_retries() {
    let harness = after_partial_outage("oops").await;
    harness.endpoint().dead_letters().start_replay();
    sleep(MINUTE).await;

    harness.set_script(|_| respond(503));
    sleep(10 * MINUTE).await;
    harness.set_script(|_| respond(200));
    sleep(6 * MINUTE).await;

    assert_eq!(harness.stored().len(), SENDERS as usize * ids(0, 0..PUSHES).len());
    assert_eq!(dead_letters(&harness), 0);
}

#[tokio::test(start_paused = true)]
async fn overtaken_samples_are_sent_once_and_stay_for_a_replay() {
    let harness = after_partial_outage("oops").await;
    let overtaken = failure(400, "out of order sample");
    assert_eq!(overtaken.outcome, Outcome::Rejected);
    harness.set_script(move |_: &Items| overtaken.clone());

    sleep(3 * MINUTE).await;
    let requests = harness.requests();
    sleep(10 * MINUTE).await;

    let summary = harness.endpoint().dead_letters().summary();
    assert_eq!((harness.requests(), summary.items() as usize), (requests, 2 * ids(0, 0..PUSHES).len()));
    assert_eq!(summary.groups()[0].reason, "status 400: out of order sample");
}

#[tokio::test(start_paused = true)]
async fn retries_continue_after_the_rows_of_an_interrupted_request() {
    let harness = after_partial_outage("oops").await;
    harness.set_script(interrupting_after(70));
    sleep(10 * MINUTE).await;

    assert_stored_in_order(&harness, 0..SENDERS, PUSHES);
    assert_eq!(dead_letters(&harness), 0);
}

#[tokio::test(start_paused = true)]
async fn retries_shrink_to_the_size_limit_of_the_receiver() {
    let harness = after_partial_outage("oops").await;
    harness.set_script(|request| respond(if request.ids.len() > 200 { 413 } else { 200 }));
    sleep(10 * MINUTE).await;

    assert_stored_in_order(&harness, 0..SENDERS, PUSHES);
    assert_eq!(dead_letters(&harness), 0);
}

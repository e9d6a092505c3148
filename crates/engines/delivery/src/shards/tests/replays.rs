//! Rejected rows reach the dead-letter queue, and a replay delivers them.

use super::*;
use crate::{RejectedRows, ReplayReport};

async fn replay(harness: &Harness) -> ReplayReport {
    let dead_letters = harness.endpoint().dead_letters();
    dead_letters.start_replay();
    sleep(MINUTE).await;

    let report = dead_letters.replay().unwrap();
    assert!(!report.running);
    report
}

fn items(harness: &Harness) -> u64 {
    harness.endpoint().dead_letters().items()
}

/// Returns an endpoint whose receiver has rejected the rows 0 to 999, of `tenants` in turn.
async fn with_dead_letters(tenants: &[&str]) -> Harness {
    let harness = Harness::start(
        |config| config.queue.max_samples_per_send = 100,
        |request| respond(if request.ids.is_empty() { 200 } else { 400 }),
    );
    for (payload, tenant) in (0..20).zip(tenants.iter().cycle()) {
        harness.send(Items::new(tenant, payload * 50..(payload + 1) * 50));
    }

    sleep(MINUTE).await;
    assert_eq!(items(&harness), 1000);
    harness
}

#[tokio::test(start_paused = true)]
async fn dead_letters_survive_a_restart_and_are_sent_once_on_request() {
    let (_, harness) = with_dead_letters(&[""]).await.restart(|_| respond(200)).await;
    sleep(10 * MINUTE).await;
    assert_eq!((harness.requests(), items(&harness)), (0, 1000));

    assert_eq!(replay(&harness).await, ReplayReport { delivered: 1000, ..ReplayReport::default() });
    assert_eq!(replay(&harness).await, ReplayReport::default());
    assert_eq!(harness.stored(), Vec::from_iter(0..1000));
    assert_eq!((harness.requests(), items(&harness)), (10, 0));
}

#[tokio::test(start_paused = true)]
async fn only_the_row_that_is_still_invalid_stays_with_its_new_reason() {
    let harness = with_dead_letters(&[""]).await;
    harness.set_script(failing_on(777, 422));

    let report = replay(&harness).await;
    assert_eq!((report.delivered, report.rejected.items()), (999, 1));
    assert_eq!(report.rejected.groups()[0].reason, "status 422");
    assert_eq!(report.rejected, harness.endpoint().dead_letters().summary());

    harness.set_script(|_| respond(200));
    replay(&harness).await;
    assert_eq!(harness.stored_sorted(), Vec::from_iter(0..1000));
}

#[tokio::test(start_paused = true)]
async fn premature_replay_loses_nothing_and_stays_within_the_budget() {
    for outcome in
        [Outcome::Rejected, Outcome::Partial(RejectedRows::Unknown), Outcome::Failed, Outcome::TooLarge]
    {
        let harness = with_dead_letters(&[""]).await;
        harness.set_script(move |_| Response::new(outcome, 400, "out of order sample".to_owned()));

        let before = harness.requests();
        assert_eq!(replay(&harness).await.rejected.items(), 1000, "{outcome:?}");
        assert!(harness.requests() - before <= 10 + 34, "{outcome:?}");

        harness.set_script(|_| respond(200));
        replay(&harness).await;
        assert_eq!(harness.stored(), Vec::from_iter(0..1000), "{outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn outage_stops_a_replay_and_the_next_one_continues() {
    let harness = with_dead_letters(&[""]).await;
    harness.set_script(failing_on(500, 503));

    let report = replay(&harness).await;
    assert_eq!((report.delivered, items(&harness)), (500, 500));
    assert_eq!(report.error.as_deref(), Some("sending failed: status 503"));

    let (_, harness) = harness.restart(|_| respond(200)).await;
    replay(&harness).await;
    assert_eq!(harness.stored(), Vec::from_iter(500..1000));
}

#[tokio::test(start_paused = true)]
async fn denied_tenant_does_not_block_the_replay_of_others() {
    let harness = with_dead_letters(&["expired", "valid"]).await;
    harness.set_script(failing_for("expired", 401));

    let report = replay(&harness).await;
    assert_eq!((report.delivered, report.rejected.items()), (500, 500));
    assert_eq!(report.rejected.groups()[0].tenant.as_deref(), Some("expired"));
}

#[tokio::test(start_paused = true)]
async fn interrupted_request_of_a_replay_delivers_and_counts_each_row_once() {
    let harness = with_dead_letters(&[""]).await;
    harness.set_script(interrupting_after(70));

    assert_eq!(replay(&harness).await, ReplayReport { delivered: 1000, ..ReplayReport::default() });
    assert_eq!((harness.stored(), items(&harness)), (Vec::from_iter(0..1000), 0));
}

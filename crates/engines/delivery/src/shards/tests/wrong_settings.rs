//! Receivers that accept requests without data, and reject every row.

use tokio::time::sleep;

use super::mock::{Harness, Items, respond};
use super::{HOUR, MINUTE, SECOND, failing_on};
use crate::{Outcome, RejectedRows, Response};

fn reject_rows(request: &Items) -> Response {
    respond(if request.ids.is_empty() { 200 } else { 400 })
}

/// Queues the rows from 0 in payloads of 100.
fn send_payloads(harness: &Harness, tenant: &str, payloads: u32) {
    (0..payloads).for_each(|payload| harness.send(Items::new(tenant, payload * 100..(payload + 1) * 100)));
}

#[tokio::test(start_paused = true)]
async fn rows_are_kept_beyond_an_hour_and_arrive_without_new_data() {
    for tenant in ["", "a"] {
        let harness = Harness::start(|config| config.queue.min_backoff = 30 * SECOND, reject_rows);
        send_payloads(&harness, tenant, 5);

        // That is longer than isolated rows are kept otherwise.
        sleep(HOUR + 10 * MINUTE).await;

        let message = harness.status().retrying.unwrap().message;
        assert!(message.starts_with("rejected data is kept") && message.ends_with("status 400"), "{message}");

        harness.set_script(|_| respond(200));
        sleep(MINUTE).await;
        assert_eq!(harness.stored_sorted(), Vec::from_iter(0..500));
        assert!(harness.dropped().is_empty() && harness.status().retrying.is_none());
    }
}

#[tokio::test(start_paused = true)]
async fn rows_are_kept_directly_after_a_success_and_across_a_restart() {
    let harness = Harness::start(|_| {}, |_| respond(200));
    harness.send(Items::new("", 1000..1001));
    sleep(SECOND).await;

    harness.set_script(reject_rows);
    send_payloads(&harness, "", 3);
    sleep(10 * SECOND).await;
    assert!(harness.dropped().is_empty());

    let (_, harness) = harness.restart(reject_rows).await;
    sleep(10 * SECOND).await;
    harness.set_script(|_| respond(200));
    sleep(MINUTE).await;

    let mut stored = harness.stored_sorted();
    stored.dedup();
    assert_eq!(stored, Vec::from_iter(0..300));
}

#[tokio::test(start_paused = true)]
async fn only_the_first_rows_that_arrive_singly_are_dropped() {
    for (has_succeeded, dropped) in [(false, 1), (true, 10)] {
        let harness = Harness::start(|_| {}, |_| respond(200));
        if has_succeeded {
            harness.send(Items::new("", 1000..1001));
            sleep(SECOND).await;
        }

        harness.set_script(reject_rows);
        for id in 0..30 {
            harness.send(Items::new("", id..id + 1));
            sleep(SECOND).await;
        }
        harness.set_script(|_| respond(200));
        sleep(MINUTE).await;

        assert_eq!(harness.dropped(), Vec::from_iter(0..dropped));
        assert!(harness.stored_sorted().starts_with(&Vec::from_iter(dropped..30)));
    }
}

#[tokio::test(start_paused = true)]
async fn kept_rows_are_dropped_after_a_success_but_not_after_a_partial_write() {
    let partial = Response::new(Outcome::Partial(RejectedRows::AtLeast(1)), 400, "too far behind".to_owned());
    for (response, dropped) in [(respond(200), 100), (partial, 0)] {
        let script = move |request: &Items| {
            if request.ids == [1000] { response.clone() } else { reject_rows(request) }
        };
        let harness = Harness::start(|_| {}, script);
        send_payloads(&harness, "", 1);
        sleep(10 * SECOND).await;
        assert!(harness.dropped().is_empty());

        harness.send(Items::new("", 1000..1001));
        sleep(MINUTE).await;

        assert_eq!(harness.dropped().len(), dropped);
        assert_eq!(harness.status().retrying.is_none(), dropped > 0);
    }
}

#[tokio::test(start_paused = true)]
async fn valid_rows_at_the_end_of_a_rejected_payload_arrive_without_other_data() {
    let script = |request: &Items| respond(if request.ids.iter().any(|id| *id < 500) { 400 } else { 200 });
    let harness = Harness::start(|config| config.queue.min_backoff = SECOND, script);
    harness.send(Items::new("", 0..510));
    sleep(HOUR).await;

    assert_eq!(harness.stored_sorted(), Vec::from_iter(500..510));
    assert_eq!(harness.dropped().len(), 500);
}

#[tokio::test(start_paused = true)]
async fn brief_outage_after_an_invalid_row_keeps_the_order() {
    for failures in 1..6 {
        let harness = Harness::start(|_| {}, failing_on(0, 400));
        harness.send(Items::new("", 0..20));
        sleep(SECOND).await;
        assert_eq!((harness.counters().isolated.get(), harness.dropped()), (1, vec![0]));

        let mut requests = 0;
        harness.set_script(move |_| {
            requests += 1;
            respond(if requests <= failures { 503 } else { 200 })
        });
        harness.send(Items { series: 1, ..Items::new("", 20..24) });
        sleep(MINUTE).await;

        assert_eq!(harness.stored(), Vec::from_iter(1..24), "after {failures} failures");
    }
}

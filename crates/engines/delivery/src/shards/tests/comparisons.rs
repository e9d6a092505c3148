//! Unexplained failures, which either an outage or the data of some senders causes.

use std::ops::Range;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep;

use super::mock::{Harness, IDS_PER_STREAM, Items, respond};
use super::{HOUR, MINUTE, SECOND, failing_on};
use crate::{Config, ErrorKind, Response};

pub const SENDERS: u32 = 5;
const ROWS_PER_PUSH: u32 = 20;

/// A disk queue has periodic work, which slows down hours of simulated time.
fn in_memory(config: &mut Config) {
    config.buffer.disk = None;
}

/// The shards and the backoff of an OTLP exporter for metrics.
fn gateway(config: &mut Config) {
    in_memory(config);
    config.queue.max_shards = 1;
    config.queue.min_backoff = 5 * SECOND;
    config.queue.max_backoff = 30 * SECOND;
}

/// Returns the IDs of some pushes of a sender.
pub fn ids(sender: u32, pushes: Range<u32>) -> Range<u32> {
    let first = sender * IDS_PER_STREAM;
    first + pushes.start * ROWS_PER_PUSH..first + pushes.end * ROWS_PER_PUSH
}

/// Sends one payload per second with a push of each sender, as a batch processor does.
pub async fn push(harness: &Harness, pushes: Range<u32>) {
    for number in pushes {
        let ids = (0..SENDERS).flat_map(|sender| ids(sender, number..number + 1)).collect();
        harness.send(Items { ids, series: 1, ..Items::new("", 0..0) });
        sleep(SECOND).await;
    }
}

pub fn failing_for_senders(senders: Range<u32>, failure: Response) -> impl FnMut(&Items) -> Response + Send {
    move |request| {
        let is_affected = request.ids.iter().any(|id| senders.contains(&(id / IDS_PER_STREAM)));
        if is_affected { failure.clone() } else { respond(200) }
    }
}

#[track_caller]
pub fn assert_stored_in_order(harness: &Harness, senders: Range<u32>, pushes: u32) {
    for sender in senders {
        let mut stored = harness.stored();
        stored.retain(|id| id / IDS_PER_STREAM == sender);

        assert!(stored == Vec::from_iter(ids(sender, 0..pushes)), "sender {sender}: {} rows", stored.len());
    }
}

#[tokio::test(start_paused = true)]
async fn other_senders_wait_only_until_the_cause_is_confirmed() {
    let reset = Response::transport_error(ErrorKind::ConnectionClosed.error("connection reset"));

    for failure in [respond(500), respond(403), reset] {
        let harness = Harness::start(gateway, failing_for_senders(0..1, failure));

        push(&harness, 0..9).await;
        assert!(harness.dropped().is_empty());

        push(&harness, 9..20).await;
        for number in (20..400).step_by(20) {
            assert_stored_in_order(&harness, 1..SENDERS, number);
            assert!(!harness.status().is_failing());
            push(&harness, number..number + 20).await;
        }

        // Each payload may cost a request, its retry, and the budget of a second.
        assert!(harness.requests() <= 64 + 400 * 4, "{}", harness.requests());
        assert_eq!(harness.dropped(), Vec::from_iter(ids(0, 0..400)));
    }
}

#[tokio::test(start_paused = true)]
async fn several_invalid_senders_do_not_prevent_a_confirmation() {
    let harness = Harness::start(gateway, failing_for_senders(0..3, respond(500)));

    push(&harness, 0..120).await;

    assert_stored_in_order(&harness, 3..SENDERS, 120);
}

#[tokio::test(start_paused = true)]
async fn other_senders_do_not_wait_for_the_confirmation_of_each_invalid_one() {
    const MAX_DELAY_SECONDS: u32 = 15;
    let harness = Harness::start(gateway, failing_for_senders(0..3, respond(500)));
    harness.set_latency(SECOND / 20);

    push(&harness, 0..MAX_DELAY_SECONDS).await;
    for number in MAX_DELAY_SECONDS..120 {
        let due = ids(SENDERS - 1, number - MAX_DELAY_SECONDS..number).start;
        assert!(harness.stored().contains(&due), "after {number} s");

        push(&harness, number..number + 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn successes_of_another_shard_confirm_the_cause_and_only_its_row_is_given_up() {
    let harness = Harness::start(|config| config.queue.min_shards = 2, failing_on(7, 500));

    for number in 0..60 {
        harness.send(Items { source: (number % 2) as u8, ..Items::scrape(number, 100) });
        sleep(SECOND).await;
    }

    assert_eq!((harness.stored().len(), harness.dropped()), (5999, vec![7]));
}

#[tokio::test(start_paused = true)]
async fn success_of_another_shard_ends_a_long_backoff() {
    let two_shards = |config: &mut Config| {
        gateway(config);
        (config.queue.min_shards, config.queue.max_shards) = (2, 2);
        config.queue.batch_send_deadline = SECOND / 5;
    };
    let harness = Harness::start(two_shards, failing_on(7, 500));

    for number in 0..20 {
        harness.send(Items { source: (number % 2) as u8, ..Items::scrape(number, 100) });
        sleep(SECOND).await;
    }
    for number in 20..30 {
        harness.send(Items { source: 1, ..Items::scrape(number, 100) });
        sleep(2 * SECOND).await;
    }

    assert_eq!((harness.stored().len(), harness.dropped()), (2999, vec![7]));
}

#[tokio::test(start_paused = true)]
async fn payload_that_fills_the_front_is_compared_with_data_from_the_disk() {
    let large_requests = |config: &mut Config| {
        config.queue.max_shards = 1;
        config.queue.max_samples_per_send = 50_000;
        config.queue.min_backoff = 5 * SECOND;
    };
    let harness = Harness::start(large_requests, failing_on(0, 500));
    harness.send(Items::new("", 0..600_000));
    sleep(SECOND).await;

    for number in 0..60 {
        harness.send(Items::new("", ids(1, number..number + 1)));
        sleep(SECOND).await;
    }

    assert_stored_in_order(&harness, 1..2, 60);
    assert_eq!(harness.dropped(), [0]);
}

#[tokio::test(start_paused = true)]
async fn failure_without_other_data_is_an_outage() {
    let harness = Harness::start(in_memory, failing_on(0, 500));

    (0..20).for_each(|number| harness.send(Items::scrape(number, 10)));
    sleep(HOUR).await;

    assert!(harness.stored().is_empty() && harness.dropped().is_empty());
}

#[tokio::test(start_paused = true)]
async fn outage_that_ends_at_any_request_loses_and_reorders_nothing() {
    for failures in 1..40 {
        let mut requests = 0..;
        let script = move |_: &Items| respond(if requests.next() < Some(failures) { 500 } else { 200 });
        let harness = Harness::start(in_memory, script);

        push(&harness, 0..10).await;
        sleep(5 * MINUTE).await;

        assert_stored_in_order(&harness, 0..SENDERS, 10);
    }
}

#[tokio::test(start_paused = true)]
async fn bad_backends_behind_a_round_robin_balancer_confirm_nothing() {
    for (bad, backends, outage) in [(1, 2, 8), (1, 2, 9), (1, 2, 10), (1, 3, 9), (2, 3, 9), (2, 4, 9)] {
        // A brief outage starts the comparison, after which the balancer alternates too.
        let mut requests = 0;
        let script = move |_: &Items| {
            requests += 1;
            respond(if requests < outage || (requests - outage) % backends < bad { 500 } else { 200 })
        };
        let harness = Harness::start(gateway, script);

        push(&harness, 0..100).await;
        sleep(HOUR).await;

        assert_stored_in_order(&harness, 0..SENDERS, 100);
    }
}

#[tokio::test(start_paused = true)]
async fn random_failures_confirm_nothing() {
    for (seed, failure_rate) in (0..).zip([0.04, 0.3, 0.5, 0.7, 0.9]) {
        let mut random = StdRng::seed_from_u64(seed);
        let script = move |_: &Items| respond(if random.random_bool(failure_rate) { 500 } else { 200 });
        let harness = Harness::start(in_memory, script);

        push(&harness, 0..100).await;
        sleep(3 * HOUR).await;

        assert_stored_in_order(&harness, 0..SENDERS, 100);
    }
}

//! Receivers that reject a whole request because of the time of some samples, as Prometheus does.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::sleep;

use super::mock::{Harness, Items, respond};
use super::{HOUR, MINUTE, SECOND};
use crate::{Activity, Outcome, QueueConfig, Response};

const LATENCY: Duration = Duration::from_millis(300);
/// The size of a backlog whose search is paced.
const OUTDATED_ROWS: u32 = 50_000;

/// Rejects each request that has an invalid row with `message`.
fn rejecting(message: &'static str, is_invalid: fn(&u32) -> bool) -> impl FnMut(&Items) -> Response + Send {
    move |request| {
        if request.ids.iter().any(is_invalid) {
            Response::new(Outcome::Rejected, 400, message.to_owned())
        } else {
            respond(200)
        }
    }
}

#[tokio::test(start_paused = true)]
async fn valid_rows_arrive_although_time_errors_exceed_the_search_budget() {
    let is_invalid = |id: &u32| id.is_multiple_of(3);
    let cases =
        [("out of order sample", Duration::ZERO), ("out of bounds", Duration::ZERO), ("too old", LATENCY)];
    for (message, latency) in cases {
        let harness = Harness::start(|_| {}, rejecting(message, is_invalid));
        harness.set_latency(latency);
        harness.send(Items::new("", 0..600));
        sleep(10 * MINUTE).await;

        assert_eq!(harness.stored_sorted(), Vec::from_iter((0..600).filter(|id| !is_invalid(id))));
        assert_eq!(harness.dropped().len(), 200);
        assert!(harness.status().retrying.is_none());
    }
}

#[tokio::test(start_paused = true)]
async fn one_invalid_row_is_found_in_order_on_a_slow_link() {
    let harness = Harness::start(|_| {}, rejecting("out of order sample", |id| *id == 0));
    harness.set_latency(SECOND);
    (0..20).for_each(|scrape| harness.send(Items::scrape(scrape, 100)));
    sleep(MINUTE).await;

    assert_eq!(harness.stored(), Vec::from_iter(1..2000));
}

/// After a crash, a node resends samples that the receiver has already stored.
#[tokio::test(start_paused = true)]
async fn resent_scrapes_delay_the_valid_ones_only_briefly() {
    const TARGETS: u32 = 12;
    const SERIES: u8 = 25;
    const STORED_ROUNDS: u32 = 6;
    const FIRST_VALID: u32 = STORED_ROUNDS * TARGETS * SERIES as u32;

    let script = rejecting("out of order sample", |id| *id < FIRST_VALID);
    let harness =
        Harness::start(|config| config.queue.max_shards = QueueConfig::default().max_shards, script);
    harness.set_latency(LATENCY);

    let scrapes = (0..(STORED_ROUNDS + 4) * TARGETS)
        .map(|scrape| Items { source: (scrape % TARGETS) as u8, ..Items::scrape(scrape, SERIES) });
    harness.endpoint().adopt(scrapes.collect()).unwrap();
    sleep(12 * SECOND).await;

    let valid = FIRST_VALID..FIRST_VALID + 4 * TARGETS * u32::from(SERIES);
    assert_eq!(harness.stored_sorted(), Vec::from_iter(valid));

    let mut newest = HashMap::new();
    for id in harness.stored() {
        let series = id % (TARGETS * u32::from(SERIES));
        assert!(newest.insert(series, id) < Some(id), "{id} is out of order");
    }

    // The search ends behind the fresh data.
    sleep(HOUR).await;
    assert_eq!(harness.dropped().len(), FIRST_VALID as usize);
}

#[tokio::test(start_paused = true)]
async fn outdated_scrapes_delay_fresh_ones_for_one_request() {
    // The first row belongs to a series that has ended, so it is still valid.
    let script = rejecting("out of order sample", |id| (1..2000).contains(id));
    let harness = Harness::start(|config| config.queue.max_shards = 1, script);
    harness.set_latency(LATENCY);
    harness.set_outdated(0..2000);

    harness.endpoint().adopt((0..=200).map(|scrape| Items::scrape(scrape, 10)).collect()).unwrap();
    sleep(3 * LATENCY).await;
    assert_eq!(harness.stored(), Vec::from_iter(2000..2010));

    sleep(HOUR).await;
    assert!(harness.stored().contains(&0));
    assert_eq!(harness.dropped().len(), 1999);
}

#[tokio::test(start_paused = true)]
async fn outdated_scrapes_stay_in_order_if_the_receiver_accepts_them() {
    let harness = Harness::start(|config| config.queue.max_shards = 1, |_| respond(200));
    harness.set_outdated(0..2000);

    harness.endpoint().adopt((0..=200).map(|scrape| Items::scrape(scrape, 10)).collect()).unwrap();
    sleep(MINUTE).await;

    assert_eq!(harness.stored(), Vec::from_iter(0..2010));
    assert_eq!(harness.counters().isolated.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn peers_get_a_timeout_for_a_node_whose_requests_are_all_rejected() {
    let script = rejecting("out of order sample", |id| *id < 10_000);
    let harness = Harness::start(|config| config.queue.max_shards = 1, script);
    harness.set_latency(LATENCY);
    (0..=100).for_each(|scrape| harness.send(Items::scrape(scrape, 100)));

    sleep(10 * SECOND).await;
    assert_eq!(harness.endpoint().report(&[0]).activity, Activity::Stuck);

    // The search in the isolation queue continues, and does not count.
    sleep(2 * MINUTE).await;
    assert_eq!(harness.stored(), Vec::from_iter(10_000..10_100));
    assert!(harness.dropped().len() < 10_000);
    assert_eq!(harness.endpoint().report(&[0]).activity, Activity::Idle);
}

/// A crashed node returns after another node has delivered newer samples of most of its series.
#[tokio::test(start_paused = true)]
async fn valid_rows_of_a_large_rejected_backlog_arrive() {
    const BACKLOG_ROWS: u32 = 30_000;
    const SERIES: u8 = 250;

    let is_invalid = |id: &u32| id % u32::from(SERIES) != 200;
    let harness = Harness::start(|_| {}, rejecting("too old sample", is_invalid));
    harness.set_latency(Duration::from_millis(10));

    let scrapes = (0..BACKLOG_ROWS / u32::from(SERIES)).map(|scrape| Items::scrape(scrape, SERIES));
    harness.endpoint().adopt(scrapes.collect()).unwrap();
    sleep(20 * MINUTE).await;

    assert_eq!(harness.stored_sorted(), Vec::from_iter((0..BACKLOG_ROWS).filter(|id| !is_invalid(id))));
    assert_eq!(harness.stored().len() + harness.dropped().len(), BACKLOG_ROWS as usize);
}

/// The protocol of these tests does not guide the search, like that of OTLP.
#[tokio::test(start_paused = true)]
async fn search_in_a_large_outdated_backlog_is_paced_and_loses_no_valid_row() {
    const TWO_HOURS_MS: u32 = 7_200_000;
    const VALID_ROW: u32 = OUTDATED_ROWS / 2;

    let script = rejecting("out of order sample", |id| *id < OUTDATED_ROWS && *id != VALID_ROW);
    let harness = Harness::start(|_| {}, script);
    harness.set_latency(Duration::from_millis(1));

    let pushes = (0..OUTDATED_ROWS / 250).map(|push| Items { series: 1, ..Items::scrape(push, 250) });
    harness.endpoint().adopt(pushes.collect()).unwrap();
    sleep(MINUTE).await;

    let earlier_requests = harness.requests();
    sleep(MINUTE).await;
    let requests = harness.requests() - earlier_requests;
    assert!((1..=6010).contains(&requests), "{requests} requests in a minute");

    harness.send(Items::new("", TWO_HOURS_MS..TWO_HOURS_MS + 1));
    sleep(SECOND).await;
    assert_eq!(harness.stored(), [TWO_HOURS_MS]);
    assert_eq!(harness.status().error().message, "");

    sleep(20 * MINUTE).await;
    assert_eq!(harness.stored(), [TWO_HOURS_MS, VALID_ROW]);
}

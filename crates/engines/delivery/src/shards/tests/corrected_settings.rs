//! Receivers that reject every row until a setting is corrected, for good or only in part.

use std::collections::HashMap;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep;

use super::mock::{Harness, Items, respond};
use super::wrong_settings::reject_rows;
use super::{HOUR, MINUTE, SECOND, flood, small_disk};
use crate::{Config, Response};

const SERIES: u32 = 20;

/// Returns push `number`, which has two samples of each series.
fn push(number: u32) -> Items {
    Items { series: SERIES as u8, ..Items::new("", number * 2 * SERIES..(number + 1) * 2 * SERIES) }
}

/// The backoff of the OTLP exporters, which outlasts the interval of most senders.
fn long_backoff(config: &mut Config) {
    config.queue.min_backoff = 5 * SECOND;
    config.queue.max_backoff = 30 * SECOND;
}

/// Accepts this many requests with rows, and then rejects every row.
fn accepting(mut requests: u32) -> impl FnMut(&Items) -> Response + Send {
    move |request| {
        if requests == 0 || request.ids.is_empty() {
            return reject_rows(request);
        }

        requests -= 1;
        respond(200)
    }
}

#[tokio::test(start_paused = true)]
async fn kept_rows_outlast_a_setting_that_is_wrong_again() {
    for accepted_requests in [1, 2, 5, 20] {
        let harness = Harness::start(small_disk, reject_rows);
        assert!(!flood(&harness).await);
        sleep(10 * MINUTE).await;

        harness.set_latency(SECOND);
        harness.set_script(accepting(accepted_requests));
        sleep(HOUR).await;

        assert!(!harness.stored().is_empty());
        assert_eq!(harness.dropped().len(), 0, "after {accepted_requests} requests");
    }
}

#[tokio::test(start_paused = true)]
async fn success_of_new_rows_during_a_backoff_does_not_condemn_kept_ones() {
    let harness = Harness::start(long_backoff, reject_rows);
    harness.send(Items::new("", 0..500));
    sleep(10 * MINUTE).await;

    harness.set_script(|_| respond(200));
    harness.send(Items::new("", 500..501));
    sleep(SECOND).await;

    harness.set_script(reject_rows);
    sleep(10 * MINUTE).await;
    assert_eq!(harness.dropped().len(), 0);
}

/// A rollout has corrected the setting on one of three servers behind a load balancer.
#[tokio::test(start_paused = true)]
async fn servers_with_different_settings_cost_no_rows() {
    const KEPT: u32 = 5000;

    for seed in 0..10 {
        let harness = Harness::start(|_| {}, reject_rows);
        harness.set_latency(SECOND / 100);
        (0..KEPT / 100).for_each(|number| harness.send(Items::new("", number * 100..(number + 1) * 100)));
        sleep(5 * MINUTE).await;

        let mut random = StdRng::seed_from_u64(seed);
        harness.set_script(move |request| match random.random_ratio(1, 3) {
            true => respond(200),
            false => reject_rows(request),
        });
        for id in KEPT..KEPT + 300 {
            harness.send(Items::new("", id..id + 1));
            sleep(SECOND).await;
        }

        harness.set_script(|_| respond(200));
        sleep(10 * MINUTE).await;

        assert_eq!(harness.dropped().len(), 0, "seed {seed}");
        assert_eq!(harness.stored_sorted(), Vec::from_iter(0..KEPT + 300));
    }
}

#[tokio::test(start_paused = true)]
async fn valid_pushes_do_not_wait_for_invalid_ones_of_their_series() {
    let first_valid = push(40).ids[0];
    let script = move |request: &Items| {
        respond(if request.ids.iter().any(|id| *id < first_valid) { 400 } else { 200 })
    };

    let harness = Harness::start(long_backoff, script);
    harness.set_latency(SECOND / 200);
    for number in 0..43 {
        harness.send(push(number));
        sleep(SECOND).await;
    }
    assert_eq!(harness.stored(), Vec::from_iter(first_valid..push(43).ids[0]));

    sleep(5 * MINUTE).await;
    assert_eq!(harness.dropped().len(), first_valid as usize);
}

#[tokio::test(start_paused = true)]
async fn valid_series_behind_more_invalid_ones_than_a_search_covers_arrive() {
    const ROWS: u32 = 250;
    let script =
        |request: &Items| respond(if request.ids.iter().any(|id| id % ROWS < 200) { 400 } else { 200 });

    let harness = Harness::start(|_| {}, script);
    harness.set_latency(SECOND / 200);
    for number in 0..5 {
        harness.send(Items::scrape(number, ROWS as u8));
        sleep(15 * SECOND).await;
    }
    sleep(10 * MINUTE).await;

    let mut samples_by_series = HashMap::<u32, usize>::new();
    harness.stored().iter().for_each(|id| *samples_by_series.entry(id % ROWS).or_default() += 1);
    assert_eq!(Vec::from_iter(samples_by_series.into_values()), [5; 50]);
}

#[tokio::test(start_paused = true)]
async fn successes_do_not_end_the_backoff_of_rows_that_they_cannot_prove_invalid() {
    let harness = Harness::start(long_backoff, reject_rows);
    (0..2).for_each(|id| harness.send(Items::new("", id..id + 1)));
    sleep(10 * MINUTE).await;

    // A request without data is now rejected like those rows.
    harness.set_script(|request| respond(if request.ids.iter().any(|id| *id >= 2) { 200 } else { 400 }));
    sleep(MINUTE).await;

    let earlier_requests = harness.requests();
    for id in 2..302 {
        harness.send(Items::new("", id..id + 1));
        sleep(SECOND / 10).await;
    }

    let requests = harness.requests() - earlier_requests;
    assert!(requests < 310, "{requests} requests");
}

/// Such a stream uses up the search budget of its lane, so only the isolation queue can find a valid row.
#[tokio::test(start_paused = true)]
async fn mostly_invalid_stream_is_not_taken_for_a_wrong_setting() {
    let is_valid = |id: &u32| id % 10 == 7;
    let script = move |request: &Items| respond(if request.ids.iter().all(is_valid) { 200 } else { 400 });

    let harness = Harness::start(long_backoff, script);
    harness.set_latency(SECOND / 1000);
    for number in 0..100 {
        harness.send(Items::new("", number * 10..(number + 1) * 10));
        sleep(SECOND / 5).await;
    }

    sleep(10 * SECOND).await;
    assert_eq!(harness.stored_sorted(), Vec::from_iter((0..1000).filter(is_valid)));
}

//! The delivery policy against a scripted receiver, in simulated time.

mod comparisons;
mod mock;
mod partial_outages;
mod rejections;
mod remainders;
mod replays;

use std::time::Duration;

use model::flow::{Capacity, QueueControl as _};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep;

use crate::partition_key::directories;
use crate::partitions::MAX_TENANTS;
use crate::{DrainResult, Outcome, Response, RetryLimit, WhenFull};
use mock::{Harness, Items, MIXED_SOURCE, respond};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

/// Fails every request that contains `item`.
fn failing_on(item: u32, status: u16) -> impl FnMut(&Items) -> Response + Send {
    move |request| respond(if request.ids.contains(&item) { status } else { 200 })
}

/// Returns whether the rows of scrapes with `series` rows each have arrived in order for every series.
fn is_ordered_by_series(stored: &[u32], series: u32) -> bool {
    (0..series).all(|row| stored.iter().filter(|id| *id % series == row).is_sorted())
}

/// Fails every request of `tenant`.
fn failing_for(tenant: &'static str, status: u16) -> impl FnMut(&Items) -> Response + Send {
    move |request| respond(if request.tenant == tenant { status } else { 200 })
}

/// Breaks the connection once this many `rows` of a request have arrived.
fn interrupting_after(rows: usize) -> impl FnMut(&Items) -> Response + Send {
    let reset = Response::new(Outcome::Interrupted(rows), 0, "connection reset".to_owned());

    move |request| if request.ids.len() > rows { reset.clone() } else { respond(200) }
}

#[tokio::test(start_paused = true)]
async fn rejected_request_is_split_until_only_invalid_row_is_dropped() {
    let harness = Harness::start(|_| {}, failing_on(1234, 400));
    (0..20).for_each(|payload| harness.send(Items::new("", payload * 100..(payload + 1) * 100)));
    sleep(SECOND).await;
    assert_eq!(harness.stored(), (0..2000).filter(|id| *id != 1234).collect::<Vec<_>>());
    assert_eq!(harness.dropped(), [1234]);
    assert!(harness.requests() < 30, "{}", harness.requests());
}

#[tokio::test(start_paused = true)]
async fn request_above_an_unrecognized_size_limit_shrinks() {
    for status in [429, 500] {
        let script = move |request: &Items| respond(if request.ids.len() > 30_000 { status } else { 200 });
        let harness = Harness::start(|config| config.queue.max_samples_per_send = 100_000, script);

        harness.send(Items::new("", 0..100_000));
        sleep(MINUTE).await;

        assert!(harness.stored().into_iter().eq(0..100_000), "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn flaky_receiver_gets_every_scrape_in_order() {
    for (seed, failure_rate) in (0..).zip([0.3, 0.5, 0.7, 0.9]) {
        let mut random = StdRng::seed_from_u64(seed);
        let harness = Harness::start(
            |config| config.queue.max_samples_per_send = 50,
            move |_| respond(if random.random_bool(failure_rate) { 500 } else { 200 }),
        );
        for scrape in 0..100 {
            harness.send(Items::scrape(scrape, 50));
        }
        sleep(2 * HOUR).await;
        assert_eq!(harness.stored_sorted(), (0..5000).collect::<Vec<_>>(), "{failure_rate}");
        assert!(is_ordered_by_series(&harness.stored(), 50), "{failure_rate}");
    }
}

#[tokio::test(start_paused = true)]
async fn outage_causes_no_drops_isolation_or_reordering() {
    for status in [0, 401, 429, 500, 503] {
        let harness = Harness::start(|_| {}, move |_| respond(status));
        (0..10).for_each(|payload| harness.send(Items::new("", payload * 10..(payload + 1) * 10)));
        sleep(HOUR).await;
        harness.set_script(|_| respond(200));
        sleep(MINUTE).await;
        assert_eq!(harness.stored(), (0..100).collect::<Vec<_>>(), "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn retry_after_applies_to_new_partitions() {
    for tenant in ["", "a"] {
        let harness = Harness::start(
            |_| {},
            |_| {
                let mut throttled = respond(429);
                throttled.retry_after = Some(MINUTE);
                throttled
            },
        );
        harness.send(Items::new(tenant, 0..10));
        sleep(HOUR).await;
        assert!((50..=61).contains(&harness.requests()), "{}", harness.requests());
    }
}

#[tokio::test(start_paused = true)]
async fn retry_limit_counts_attempts_across_queues() {
    let harness =
        Harness::start(|config| config.queue.retry_limit = RetryLimit::from_retries(2), |_| respond(503));
    harness.send(Items::new("a", 0..1));
    sleep(MINUTE).await;
    assert_eq!((harness.requests(), harness.dropped()), (3, vec![0]));
}

#[tokio::test(start_paused = true)]
async fn failing_tenant_keeps_order_across_restart_without_blocking() {
    // The empty name stands for data without a tenant.
    for failing in ["a", ""] {
        let harness =
            Harness::start(|config| config.queue.min_backoff = 5 * SECOND, failing_for(failing, 401));
        for id in 0..20 {
            harness.send(Items::new(if id % 2 == 0 { failing } else { "b" }, id..id + 1));
        }
        sleep(SECOND).await;
        assert_eq!(harness.stored(), (0..20).filter(|id| id % 2 == 1).collect::<Vec<_>>());
        assert_eq!(directories(harness.directory()).unwrap().len(), 1);
        assert_eq!(crate::rows_on_disk::<Items>(harness.directory()).unwrap(), 10);
        let (drained, harness) = harness.restart(|_| respond(200)).await;
        assert_eq!(drained, DrainResult { lost: 0, on_disk: 10 });
        harness.send(Items::new(failing, 20..21));
        sleep(MINUTE).await;
        assert_eq!(harness.stored(), (0..=20).step_by(2).collect::<Vec<_>>());
        assert!(directories(harness.directory()).unwrap().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn tenants_beyond_partition_limit_do_not_block_others() {
    let harness = Harness::start(|_| {}, |request| respond(if request.tenant == "good" { 200 } else { 401 }));
    let tenants = MAX_TENANTS as u32 + 5;
    (0..tenants).for_each(|id| harness.send(Items::new(&id.to_string(), id..id + 1)));
    harness.send(Items::new("good", tenants..tenants + 1));
    sleep(2 * SECOND).await;
    assert_eq!(harness.stored(), [tenants]);
    harness.set_script(|_| respond(200));
    sleep(MINUTE).await;
    assert_eq!(harness.stored_sorted(), (0..=tenants).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn tenant_data_is_dropped_after_a_day_of_401_but_not_429() {
    for (status, dropped) in [(401, vec![0]), (429, vec![])] {
        let harness = Harness::start(|config| config.queue.max_backoff = MINUTE, failing_for("a", status));
        harness.send(Items::new("a", 0..1));
        for hour in 1..=25 {
            assert!(hour > 24 || harness.dropped().is_empty());
            sleep(HOUR).await;
            harness.send(Items::new("b", hour..hour + 1));
        }
        sleep(2 * MINUTE).await;
        assert_eq!(harness.dropped(), dropped, "{status}");
    }
}

/// Sends 5 MB for tenant `a` as long as the queue has capacity. Returns whether all of it was sent.
async fn flood(harness: &Harness) -> bool {
    for payload in 1..=500 {
        if harness.endpoint().capacity() != Capacity::Available {
            return false;
        }
        harness.send(Items::new("a", payload * 2500..(payload + 1) * 2500));
        sleep(Duration::from_millis(100)).await;
    }
    true
}

fn small_disk(config: &mut crate::Config) {
    config.buffer.disk.as_mut().unwrap().max_bytes = Some(2 << 20);
    config.when_full = WhenFull::Reject;
}

#[tokio::test(start_paused = true)]
async fn full_partition_applies_backpressure_during_outage() {
    let harness = Harness::start(small_disk, |_| respond(503));
    assert!(!flood(&harness).await);
    assert_eq!(harness.counters().disk_full.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn denial_before_outage_does_not_disable_backpressure() {
    let harness = Harness::start(small_disk, |_| respond(401));
    harness.send(Items::new("a", 0..1));
    sleep(SECOND).await;
    harness.set_script(|_| respond(503));
    assert!(!flood(&harness).await);
    assert_eq!(harness.counters().disk_full.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn outage_does_not_count_toward_denial_retention() {
    let harness = Harness::start(|config| config.queue.max_backoff = MINUTE, |_| respond(503));
    harness.send(Items::new("a", 0..1));
    sleep(25 * HOUR).await;
    harness.set_script(failing_for("a", 401));
    harness.send(Items::new("b", 1..2));
    sleep(4 * MINUTE).await;
    assert_eq!((harness.stored(), harness.dropped()), (vec![1], vec![]));
}

#[tokio::test(start_paused = true)]
async fn full_partition_drops_own_data_while_others_are_served() {
    let harness = Harness::start(small_disk, failing_for("a", 429));
    harness.send(Items::new("a", 0..1));
    harness.send(Items::new("b", 1..2));
    sleep(SECOND).await;
    assert!(flood(&harness).await);
    harness.send(Items::new("b", 2..3));
    sleep(SECOND).await;
    assert_eq!(harness.stored(), [1, 2]);
    assert!(harness.counters().disk_full.get() > 0, "{:?}", harness.status());
    assert!(harness.status().dropping.is_some(), "{:?}", harness.status());
}

#[tokio::test(start_paused = true)]
async fn unbuildable_request_is_not_attributed_to_receiver() {
    let harness =
        Harness::start(|_| {}, |_| Response::new(Outcome::Unsendable, 500, "invalid tenant".to_owned()));
    harness.send(Items::new("a\nb", 0..10));
    sleep(SECOND).await;
    assert_eq!((harness.requests(), harness.dropped().len()), (1, 10));
    assert_eq!(&*harness.status().rejected.unwrap().message, r#"tenant "a\nb": invalid tenant"#);
}

#[tokio::test(start_paused = true)]
async fn unlimited_max_shards_is_supported() {
    let harness = Harness::start(|config| config.queue.max_shards = usize::MAX, |_| respond(200));
    harness.send(Items::new("", 0..1));
    sleep(SECOND).await;
    assert_eq!(harness.stored(), [0]);
}

#[tokio::test(start_paused = true)]
async fn shard_panic_is_reported_in_status() {
    let harness = Harness::start(|_| {}, |_| panic!("the protocol has a bug"));
    harness.send(Items::new("", 0..1));
    sleep(SECOND).await;
    assert!(harness.status().crashed.is_some());
    assert_eq!(harness.restart(|_| respond(200)).await.0, DrainResult { lost: 0, on_disk: 1 });
}

#[tokio::test(start_paused = true)]
async fn valid_rows_do_not_wait_behind_a_flood_of_invalid_ones() {
    let script = |request: &Items| respond(if request.ids.iter().any(|id| *id >= 1000) { 400 } else { 200 });
    let harness = Harness::start(|config| config.queue.min_backoff = 5 * SECOND, script);
    for push in 0..160 {
        let ids = if push % 20 == 10 { push..push + 1 } else { 1000 + push * 50..1050 + push * 50 };
        harness.send(Items { series: 1, ..Items::new("a", ids) });
        sleep(SECOND / 2).await;
    }

    assert_eq!(harness.stored(), (10..160).step_by(20).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn interrupted_request_continues_after_the_rows_that_arrived() {
    let harness = Harness::start(|_| {}, interrupting_after(70));

    (0..6).for_each(|payload| harness.send(Items::new("", payload * 50..(payload + 1) * 50)));
    sleep(MINUTE).await;

    assert_eq!(harness.stored(), Vec::from_iter(0..300));
}

#[tokio::test(start_paused = true)]
async fn stated_limit_on_rows_is_exceeded_once() {
    const TEXT: &str = "A maximum of 200 points can be written in a single request.";
    let too_large = Response::parse(400, TEXT);
    let script =
        move |request: &Items| if request.ids.len() > 200 { too_large.clone() } else { respond(200) };
    let harness = Harness::start(|_| {}, script);

    (0..20).for_each(|payload| harness.send(Items::new("", payload * 330..(payload + 1) * 330)));
    sleep(SECOND).await;

    assert_eq!(harness.stored(), Vec::from_iter(0..6600));
    assert_eq!(harness.requests(), 1 + 6600 / 200);
}

#[tokio::test(start_paused = true)]
async fn lanes_are_added_only_after_the_backlog_of_a_mixed_source() {
    let small_requests = |config: &mut crate::Config| {
        config.queue.max_shards = 8;
        config.queue.max_samples_per_send = 10;
    };
    let harness = Harness::start(small_requests, |_| respond(200));
    harness.set_latency(SECOND);

    for number in 0..1000 {
        let source = if number < 60 { MIXED_SOURCE } else { (number % 16) as u8 };
        harness.send(Items { source, ..Items::scrape(number, 10) });
    }
    sleep(2 * MINUTE).await;

    assert_eq!(harness.stored()[..600], Vec::from_iter(0..600));
    assert!(harness.status().shards > 1);
}

#[tokio::test(start_paused = true)]
async fn sources_use_all_initial_shards_once_the_mixed_source_is_delivered() {
    let fixed_shards = |config: &mut crate::Config| {
        config.queue.min_shards = 8;
        config.queue.max_shards = 8;
        config.queue.max_samples_per_send = 10;
    };
    let harness = Harness::start(fixed_shards, |_| respond(200));
    harness.set_latency(SECOND);

    for number in 0..300 {
        let source = if number < 20 { MIXED_SOURCE } else { (number % 16) as u8 };
        harness.send(Items { source, ..Items::scrape(number, 10) });
    }
    // One shard would need five minutes.
    sleep(2 * MINUTE).await;

    assert_eq!(harness.stored()[..200], Vec::from_iter(0..200));
    assert_eq!(harness.stored_sorted(), Vec::from_iter(0..3000));
}

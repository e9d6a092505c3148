//! The delivery policy against a scripted receiver, in simulated time.

mod mock;

use std::time::Duration;

use model::flow::{QueueControl as _, Room};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep;

use crate::partitions::{MAX_TENANTS, directories};
use crate::{Drained, Order, Outcome, Response, RetryLimit, WhenFull};
use mock::{Items, Rig, respond};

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

#[tokio::test(start_paused = true)]
async fn rejected_request_is_split_until_only_invalid_row_is_dropped() {
    let rig = Rig::start(|_| {}, failing_on(1234, 400));
    (0..20).for_each(|payload| rig.send(Items::new("", payload * 100..(payload + 1) * 100)));
    sleep(SECOND).await;
    assert_eq!(rig.stored(), (0..2000).filter(|id| *id != 1234).collect::<Vec<_>>());
    assert_eq!(rig.dropped(), [1234]);
    assert!(rig.requests() < 30, "{}", rig.requests());
}

#[tokio::test(start_paused = true)]
async fn invalid_row_search_is_bounded_and_spares_other_payloads() {
    let rig = Rig::start(|_| {}, |request| respond(if request.ids[0] < 1000 { 400 } else { 200 }));
    [0..1000, 1000..1010].into_iter().for_each(|ids| rig.send(Items::new("", ids)));
    sleep(SECOND).await;
    assert_eq!(rig.stored(), (1000..1010).collect::<Vec<_>>());
    assert!(rig.requests() < 150, "{}", rig.requests());
}

#[tokio::test(start_paused = true)]
async fn unrecognized_size_limit_is_found_by_probing() {
    let rig = Rig::start(|_| {}, |request| respond(if request.ids.len() > 300 { 429 } else { 200 }));
    rig.send(Items::new("", 0..1000));
    sleep(10 * MINUTE).await;
    assert_eq!(rig.sorted(), (0..1000).collect::<Vec<_>>());
    assert_eq!(rig.counters().isolated.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn failing_row_is_isolated_and_delivered_after_recovery() {
    for status in [0, 403, 429, 500, 503] {
        let rig = Rig::start(|_| {}, failing_on(0, status));
        rig.send(Items::new("", 0..500));
        sleep(10 * MINUTE).await;
        assert_eq!(rig.sorted(), (1..500).collect::<Vec<_>>(), "{status}");
        assert_eq!(rig.counters().isolated.get(), 1, "{status}");
        assert!(rig.status().retrying.unwrap().message.starts_with("isolated data"), "{status}");
        rig.receive_with(|_| respond(200));
        sleep(MINUTE).await;
        assert_eq!((rig.stored().last(), rig.dropped()), (Some(&0), vec![]), "{status}");
        assert!(rig.status().retrying.is_none() && directories(rig.directory()).unwrap().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn series_failing_in_every_scrape_causes_no_lag_or_reordering() {
    // In the last row, no probe is left in the same scrape.
    for row in [0, 7, 99] {
        let is_invalid = move |id: &u32| id % 100 == row;
        let rig = Rig::start(
            |_| {},
            move |request| respond(if request.ids.iter().any(is_invalid) { 500 } else { 200 }),
        );
        for scrape in 0..60 {
            rig.send(Items { order: Order::ByPayload, ..Items::new("", scrape * 100..(scrape + 1) * 100) });
            sleep(SECOND).await;
        }
        assert_eq!(rig.sorted(), (0..6000).filter(|id| !is_invalid(id)).collect::<Vec<_>>(), "{row}");
        assert!(is_ordered_by_series(&rig.stored(), 100), "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn mostly_invalid_target_still_delivers_valid_series() {
    let is_invalid = |id: &u32| id % 10 >= 2;
    let script = move |request: &Items| respond(if request.ids.iter().any(is_invalid) { 500 } else { 200 });
    let rig = Rig::start(|_| {}, script);
    for scrape in 0..20 {
        rig.send(Items { order: Order::ByPayload, ..Items::new("", scrape * 10..(scrape + 1) * 10) });
        sleep(MINUTE).await;
    }
    sleep(HOUR / 2).await;
    assert_eq!(rig.sorted(), (0..200).filter(|id| !is_invalid(id)).collect::<Vec<_>>());
    assert!(is_ordered_by_series(&rig.stored(), 10));
}

#[tokio::test(start_paused = true)]
async fn isolated_rows_expire_only_while_other_data_is_accepted() {
    let rig = Rig::start(|_| {}, failing_on(0, 500));
    rig.send(Items::new("", 0..10));
    sleep(MINUTE).await;
    rig.receive_with(|_| respond(500));
    sleep(2 * HOUR).await;
    assert!(rig.dropped().is_empty(), "the receiver may be down");
    rig.receive_with(failing_on(0, 500));
    rig.send(Items::new("", 10..11));
    sleep(MINUTE).await;
    assert_eq!(rig.dropped(), [0]);
}

#[tokio::test(start_paused = true)]
async fn flaky_receiver_gets_every_scrape_in_order() {
    for (seed, failure_rate) in (0..).zip([0.3, 0.5, 0.7, 0.9]) {
        let mut random = StdRng::seed_from_u64(seed);
        let rig = Rig::start(
            |config| config.queue.max_samples_per_send = 50,
            move |_| respond(if random.random_bool(failure_rate) { 500 } else { 200 }),
        );
        for scrape in 0..100 {
            rig.send(Items { order: Order::ByPayload, ..Items::new("", scrape * 50..(scrape + 1) * 50) });
        }
        sleep(2 * HOUR).await;
        assert_eq!(rig.sorted(), (0..5000).collect::<Vec<_>>(), "{failure_rate}");
        assert!(is_ordered_by_series(&rig.stored(), 50), "{failure_rate}");
    }
}

#[tokio::test(start_paused = true)]
async fn outage_causes_no_drops_isolation_or_reordering() {
    for status in [0, 401, 429, 500, 503] {
        let rig = Rig::start(|_| {}, move |_| respond(status));
        (0..10).for_each(|payload| rig.send(Items::new("", payload * 10..(payload + 1) * 10)));
        sleep(HOUR).await;
        rig.receive_with(|_| respond(200));
        sleep(MINUTE).await;
        assert_eq!(rig.stored(), (0..100).collect::<Vec<_>>(), "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn retry_after_applies_to_probes_and_new_partitions() {
    for tenant in ["", "a"] {
        let rig = Rig::start(|_| {}, |_| Response { retry_after: Some(MINUTE), ..respond(429) });
        rig.send(Items::new(tenant, 0..10));
        sleep(HOUR).await;
        assert!((50..=61).contains(&rig.requests()), "{}", rig.requests());
    }
}

#[tokio::test(start_paused = true)]
async fn retry_limit_counts_attempts_across_queues() {
    let rig = Rig::start(|config| config.queue.retry_limit = RetryLimit::of_retries(2), |_| respond(503));
    rig.send(Items::new("a", 0..1));
    sleep(MINUTE).await;
    assert_eq!((rig.requests(), rig.dropped()), (3, vec![0]));
}

#[tokio::test(start_paused = true)]
async fn failing_tenant_keeps_order_across_restart_without_blocking() {
    // The empty name stands for data without a tenant.
    for failing in ["a", ""] {
        let rig = Rig::start(|config| config.queue.min_backoff = 5 * SECOND, failing_for(failing, 401));
        for id in 0..20 {
            rig.send(Items::new(if id % 2 == 0 { failing } else { "b" }, id..id + 1));
        }
        sleep(SECOND).await;
        assert_eq!(rig.stored(), (0..20).filter(|id| id % 2 == 1).collect::<Vec<_>>());
        assert_eq!(directories(rig.directory()).unwrap().len(), 1);
        assert_eq!(crate::rows_on_disk::<Items>(rig.directory()).unwrap(), 10);
        let (drained, rig) = rig.restart(|_| respond(200)).await;
        assert_eq!(drained, Drained { lost: 0, on_disk: 10 });
        rig.send(Items::new(failing, 20..21));
        sleep(MINUTE).await;
        assert_eq!(rig.stored(), (0..=20).step_by(2).collect::<Vec<_>>());
        assert!(directories(rig.directory()).unwrap().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn tenants_beyond_partition_limit_do_not_block_others() {
    let rig = Rig::start(|_| {}, |request| respond(if request.tenant == "good" { 200 } else { 401 }));
    let tenants = MAX_TENANTS as u32 + 5;
    (0..tenants).for_each(|id| rig.send(Items::new(&id.to_string(), id..id + 1)));
    rig.send(Items::new("good", tenants..tenants + 1));
    sleep(2 * SECOND).await;
    assert_eq!(rig.stored(), [tenants]);
    rig.receive_with(|_| respond(200));
    sleep(MINUTE).await;
    assert_eq!(rig.sorted(), (0..=tenants).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn tenant_data_is_dropped_after_a_day_of_401_but_not_429() {
    for (status, dropped) in [(401, vec![0]), (429, vec![])] {
        let rig = Rig::start(|config| config.queue.max_backoff = MINUTE, failing_for("a", status));
        rig.send(Items::new("a", 0..1));
        for hour in 1..=25 {
            assert!(hour > 24 || rig.dropped().is_empty());
            sleep(HOUR).await;
            rig.send(Items::new("b", hour..hour + 1));
        }
        sleep(2 * MINUTE).await;
        assert_eq!(rig.dropped(), dropped, "{status}");
    }
}

/// Sends 5 MB for tenant `a` as long as the queue has capacity. Returns whether all of it was sent.
async fn flood(rig: &Rig) -> bool {
    for payload in 1..=500 {
        if rig.endpoint().room() != Room::Free {
            return false;
        }
        rig.send(Items::new("a", payload * 2500..(payload + 1) * 2500));
        sleep(Duration::from_millis(100)).await;
    }
    true
}

fn small_disk(config: &mut crate::Config) {
    config.buffer.disk.as_mut().unwrap().max_bytes = Some(2 << 20);
    config.when_full = WhenFull::Refuse;
}

#[tokio::test(start_paused = true)]
async fn full_partition_applies_backpressure_during_outage() {
    let rig = Rig::start(small_disk, |_| respond(503));
    assert!(!flood(&rig).await);
    assert_eq!(rig.counters().disk_full.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn denial_before_outage_does_not_disable_backpressure() {
    let rig = Rig::start(small_disk, |_| respond(401));
    rig.send(Items::new("a", 0..1));
    sleep(SECOND).await;
    rig.receive_with(|_| respond(503));
    assert!(!flood(&rig).await);
    assert_eq!(rig.counters().disk_full.get(), 0);
}

#[tokio::test(start_paused = true)]
async fn outage_does_not_count_toward_denial_retention() {
    let rig = Rig::start(|config| config.queue.max_backoff = MINUTE, |_| respond(503));
    rig.send(Items::new("a", 0..1));
    sleep(25 * HOUR).await;
    rig.receive_with(failing_for("a", 401));
    rig.send(Items::new("b", 1..2));
    sleep(4 * MINUTE).await;
    assert_eq!((rig.stored(), rig.dropped()), (vec![1], vec![]));
}

#[tokio::test(start_paused = true)]
async fn full_partition_drops_own_data_while_others_are_served() {
    let rig = Rig::start(small_disk, failing_for("a", 429));
    rig.send(Items::new("a", 0..1));
    rig.send(Items::new("b", 1..2));
    sleep(SECOND).await;
    assert!(flood(&rig).await);
    rig.send(Items::new("b", 2..3));
    sleep(SECOND).await;
    assert_eq!(rig.stored(), [1, 2]);
    assert!(rig.counters().disk_full.get() > 0, "{:?}", rig.status());
    assert!(rig.status().dropping.is_some(), "{:?}", rig.status());
}

#[tokio::test(start_paused = true)]
async fn unbuildable_request_is_not_attributed_to_receiver() {
    let rig = Rig::start(|_| {}, |_| Response::new(Outcome::Unsendable, 500, "invalid tenant".to_owned()));
    rig.send(Items::new("a\nb", 0..10));
    sleep(SECOND).await;
    assert_eq!((rig.requests(), rig.dropped().len()), (1, 10));
    assert_eq!(&*rig.status().rejected.unwrap().message, r#"tenant "a\nb": invalid tenant"#);
}

#[tokio::test(start_paused = true)]
async fn unlimited_max_shards_is_supported() {
    let rig = Rig::start(|config| config.queue.max_shards = usize::MAX, |_| respond(200));
    rig.send(Items::new("", 0..1));
    sleep(SECOND).await;
    assert_eq!(rig.stored(), [0]);
}

#[tokio::test(start_paused = true)]
async fn shard_panic_is_reported_in_status() {
    let rig = Rig::start(|_| {}, |_| panic!("the protocol has a bug"));
    rig.send(Items::new("", 0..1));
    sleep(SECOND).await;
    assert!(rig.status().crashed.is_some());
    assert_eq!(rig.restart(|_| respond(200)).await.0, Drained { lost: 0, on_disk: 1 });
}

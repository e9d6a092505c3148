//! Receivers that accept requests without data, and reject every row.

use std::time::Duration;

use model::flow::{Capacity, QueueControl as _};
use tokio::time::{Instant, sleep, timeout};

use super::mock::{Harness, Items, respond};
use super::{HOUR, MINUTE, SECOND, failing_on, flood, is_ordered_by_series, small_disk};
use crate::partition_key::DIRECTORY;
use crate::spool::tests::faults::{ERRORS, Fault, FaultyDisk};
use crate::{Outcome, RejectedRows, Response};

pub(super) fn reject_rows(request: &Items) -> Response {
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
async fn rows_that_arrive_singly_are_kept() {
    for has_succeeded in [false, true] {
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

        assert!(harness.dropped().is_empty());
        assert!(harness.stored_sorted().starts_with(&Vec::from_iter(0..30)));
    }
}

#[tokio::test(start_paused = true)]
async fn last_row_of_a_request_is_dropped_at_once_if_the_others_are_accepted() {
    let harness = Harness::start(|_| {}, failing_on(99, 400));
    send_payloads(&harness, "", 1);
    sleep(SECOND).await;

    assert_eq!(harness.dropped(), [99]);
    assert_eq!(harness.counters().isolated.get(), 0);

    // That success shows nothing about later rows.
    harness.set_script(reject_rows);
    harness.send(Items::new("", 100..102));
    sleep(MINUTE).await;
    assert_eq!(harness.dropped(), [99]);
}

#[tokio::test(start_paused = true)]
async fn lone_invalid_row_waits_for_a_success_and_is_no_error_of_the_endpoint() {
    let mut harness = Harness::start(small_disk, failing_on(0, 400));
    harness.send(Items::new("", 0..1));

    for _ in 0..2 {
        sleep(10 * MINUTE).await;

        let status = harness.status();
        assert_eq!(status.error().message, "");
        assert!(status.isolated.unwrap().message.starts_with("rejected data is kept"));
        assert!(harness.dropped().is_empty() && !harness.endpoint().is_behind());
        assert_eq!(harness.endpoint().capacity(), Capacity::Available);

        (_, harness) = harness.restart(failing_on(0, 400)).await;
    }

    harness.send(Items::new("", 1..2));
    sleep(MINUTE).await;
    assert_eq!((harness.stored(), harness.dropped()), (vec![1], vec![0]));
}

/// Waits like a source until the endpoint has capacity. Returns false after an hour.
async fn wait_for_capacity(harness: &Harness) -> bool {
    let available = async {
        while harness.endpoint().capacity() != Capacity::Available {
            sleep(SECOND).await;
        }
    };
    timeout(HOUR, available).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn full_isolation_queue_applies_backpressure_and_loses_nothing() {
    // A slow receiver leaves most rows in the main queue.
    for latency in [Duration::ZERO, SECOND] {
        let mut harness = Harness::start(small_disk, reject_rows);
        let mut rows = 0;

        for _ in 0..2 {
            harness.set_latency(latency);
            let started = Instant::now();

            while started.elapsed() < HOUR && wait_for_capacity(&harness).await {
                harness.send(Items::new("", rows..rows + 1250));
                rows += 1250;
                sleep(SECOND / 10).await;

                // Each row takes 4 bytes of the 2 MiB.
                assert!(rows < 600_000, "the source was not stopped");
            }
            assert_eq!((harness.counters().disk_full.get(), harness.dropped().len()), (0, 0));

            (_, harness) = harness.restart(reject_rows).await;
        }

        harness.set_script(|_| respond(200));
        sleep(10 * MINUTE).await;

        let mut stored = harness.stored_sorted();
        stored.dedup();
        assert!(stored.iter().copied().eq(0..rows), "{} of {rows} rows, latency {latency:?}", stored.len());
        assert_eq!(harness.endpoint().capacity(), Capacity::Available);
    }
}

#[tokio::test(start_paused = true)]
async fn valid_rows_arrive_after_invalid_ones_have_filled_the_isolation_queue() {
    let script = |request: &Items| respond(if request.ids.iter().any(|id| *id >= 2500) { 400 } else { 200 });
    let harness = Harness::start(small_disk, script);

    assert!(!flood(&harness).await);
    sleep(10 * MINUTE).await;
    assert!(harness.status().isolated_samples > 0);

    assert!(wait_for_capacity(&harness).await);
    harness.send(Items::new("", 0..1));
    sleep(MINUTE).await;

    assert_eq!(harness.stored(), [0]);
    assert_eq!(harness.endpoint().capacity(), Capacity::Available);
}

#[tokio::test(start_paused = true)]
async fn full_isolation_queue_does_not_block_sources_while_other_data_is_accepted() {
    let script = |request: &Items| respond(if request.ids.iter().any(|id| *id >= 2500) { 400 } else { 200 });
    let harness = Harness::start(small_disk, script);
    harness.set_latency(SECOND / 5);

    for round in 1..=30 {
        harness.send(Items::new("", round * 25_000..(round + 1) * 25_000));
        harness.send(Items::new("", round..round + 1));
        sleep(30 * SECOND).await;
        assert_eq!(harness.endpoint().capacity(), Capacity::Available);
    }

    // Each row takes 4 bytes of the 2 MiB.
    assert!(harness.counters().isolated.get() - harness.dropped().len() as u64 > 700_000);
    assert_eq!(harness.stored_sorted(), Vec::from_iter(1..=30));
}

#[tokio::test(start_paused = true)]
async fn rows_that_cannot_be_isolated_wait_in_their_lane() {
    let harness = Harness::start(|_| {}, reject_rows);
    std::fs::write(harness.directory().join(DIRECTORY), "not a directory").unwrap();

    send_payloads(&harness, "", 3);
    sleep(HOUR).await;
    assert!(harness.dropped().is_empty() && harness.status().retrying.is_some());

    // Probes show that the first row is invalid.
    harness.set_script(failing_on(0, 400));
    sleep(MINUTE).await;

    assert_eq!(harness.stored_sorted(), Vec::from_iter(1..300));
    assert_eq!((harness.counters().isolated.get(), harness.dropped()), (0, vec![0]));
}

#[tokio::test(start_paused = true)]
async fn row_that_is_written_during_its_request_keeps_its_record_until_its_isolation_is_written() {
    let harness = Harness::start(|_| {}, reject_rows);
    let partitions = tempfile::Builder::new().prefix(DIRECTORY).rand_bytes(0).tempdir_in(harness.directory());
    let disk = FaultyDisk::with_root(partitions.unwrap(), 0);

    harness.send(Items::new("", 0..1));
    sleep(MINUTE).await;

    disk.set(Fault::Always(ERRORS[0]));
    harness.set_latency(5 * SECOND);
    harness.send(Items::new("", 1..2));
    sleep(MINUTE).await;
    assert_eq!(harness.counters().isolated.get(), 1, "the row has left the main queue");

    disk.set(Fault::None);
    sleep(MINUTE).await;
    assert_eq!(harness.counters().isolated.get(), 2);
}

#[tokio::test(start_paused = true)]
async fn rows_are_kept_beside_a_row_that_was_isolated_earlier() {
    let harness = Harness::start(|_| {}, failing_on(1000, 500));
    harness.send(Items::new("", 1000..1010));
    sleep(MINUTE).await;
    assert_eq!(harness.counters().isolated.get(), 1);

    harness.set_script(|request| if request.ids == [1000] { respond(500) } else { reject_rows(request) });
    harness.send(Items::new("", 0..1));
    sleep(MINUTE).await;
    assert!(harness.dropped().is_empty());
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

    // They may have arrived in one run, which a setting that was briefly correct would also explain.
    harness.send(Items::new("", 510..511));
    sleep(MINUTE).await;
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

#[tokio::test(start_paused = true)]
async fn scrapes_keep_their_order_once_a_wrong_setting_is_evident() {
    const SERIES: u8 = 20;
    let rows = u32::from(SERIES);
    let harness = Harness::start(|_| {}, reject_rows);

    for scrape in 0..40 {
        if scrape == 30 {
            harness.set_script(|_| respond(200));
        }

        harness.send(Items::scrape(scrape, SERIES));
        sleep(15 * SECOND).await;
    }
    assert_eq!(harness.stored_sorted(), Vec::from_iter(0..40 * rows));

    // The first scrape could have been invalid.
    let later_scrapes = Vec::from_iter(harness.stored().into_iter().filter(|id| *id >= rows));
    assert!(is_ordered_by_series(&later_scrapes, rows));
}

#[tokio::test(start_paused = true)]
async fn valid_scrape_arrives_behind_invalid_ones_that_resemble_a_wrong_setting() {
    let script = |request: &Items| respond(if request.ids.iter().any(|id| *id < 200) { 400 } else { 200 });
    let harness = Harness::start(|config| config.queue.max_shards = 1, script);

    for scrape in 0..10 {
        harness.send(Items::scrape(scrape, 20));
        sleep(15 * SECOND).await;
    }

    harness.send(Items { source: 1, ..Items::scrape(10, 20) });
    sleep(MINUTE).await;
    assert_eq!(harness.stored_sorted(), Vec::from_iter(200..220));
}

#[tokio::test(start_paused = true)]
async fn one_success_suffices_for_a_full_isolation_queue_to_recover() {
    let script = |request: &Items| respond(if request.ids.iter().any(|id| *id >= 2500) { 400 } else { 200 });
    let harness = Harness::start(small_disk, script);
    assert!(!flood(&harness).await);
    sleep(10 * MINUTE).await;

    // Dropping the rows takes days at this latency.
    harness.set_latency(SECOND / 5);
    assert!(wait_for_capacity(&harness).await);
    harness.send(Items::new("", 0..1));
    sleep(10 * MINUTE).await;

    let dropped = harness.dropped().len();
    sleep(10 * MINUTE).await;
    assert!(harness.dropped().len() > dropped, "the queue has stopped at {dropped} rows");

    // The invalid sender no longer competes with the valid one for a single admission.
    harness.send(Items::new("", 5000..5001));
    sleep(SECOND).await;
    assert_eq!(harness.endpoint().capacity(), Capacity::Available);
}

#[tokio::test(start_paused = true)]
async fn wrong_setting_stays_evident_after_a_restart() {
    const SERIES: u8 = 20;
    let rows = u32::from(SERIES);
    let harness = Harness::start(|_| {}, reject_rows);

    for scrape in 0..10 {
        harness.send(Items::scrape(scrape, SERIES));
        sleep(15 * SECOND).await;
    }
    let isolated = harness.status().isolated_samples;

    let (_, harness) = harness.restart(reject_rows).await;
    sleep(MINUTE).await;
    assert_eq!(harness.counters().isolated.get(), 0, "{isolated} rows were isolated before the restart");

    harness.set_script(|_| respond(200));
    sleep(MINUTE).await;
    assert_eq!(harness.stored_sorted(), Vec::from_iter(0..10 * rows));
}

#[tokio::test(start_paused = true)]
async fn rows_from_before_a_restart_show_a_wrong_setting() {
    let harness = Harness::start(|_| {}, reject_rows);
    send_payloads(&harness, "", 3);
    sleep(10 * MINUTE).await;

    let (_, harness) = harness.restart(reject_rows).await;
    sleep(5 * SECOND).await;
    assert!(harness.status().retrying.is_some());
}

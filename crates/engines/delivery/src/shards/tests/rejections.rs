//! Rejected requests: the budget, the empty request, the counters and the health.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use self_metrics::{Fate, LossCause};
use tokio::time::sleep;

use super::mock::{Harness, IDS_PER_STREAM, Items, respond};
use super::{HOUR, MINUTE, SECOND, failing_for, failing_on};
use crate::partition_key::directories;
use crate::{Outcome, RejectedRows, Response, RetryLimit};

/// Gives every request with rows this response, and accepts the empty request.
fn rejecting_rows(response: Response) -> impl FnMut(&Items) -> Response + Send {
    move |request| if request.ids.is_empty() { respond(200) } else { response.clone() }
}

fn partial_write(rejected: RejectedRows) -> Response {
    Response::new(Outcome::Partial(rejected), 400, "status 400".to_owned())
}

/// Sends a scrape of 100 series per minute.
async fn scrape_for(harness: &Harness, minutes: u32) {
    for number in 0..minutes {
        harness.send(Items::scrape(number, 100));
        sleep(MINUTE).await;
    }
}

#[tokio::test(start_paused = true)]
async fn receiver_that_rejects_everything_for_a_day_gets_a_bounded_rate() {
    const MINUTES: usize = 24 * 60;
    let harness = Harness::start(|config| config.buffer.disk = None, rejecting_rows(respond(400)));

    scrape_for(&harness, MINUTES as u32).await;

    // Each scrape costs its own request, an empty one, and the upper half of the bucket.
    assert!(harness.requests() <= MINUTES * (2 + 34), "{}", harness.requests());
    assert_eq!(harness.dropped().len(), MINUTES * 100);
}

#[tokio::test(start_paused = true)]
async fn shards_and_tenants_share_one_budget() {
    let too_old = Response::parse(400, "too old sample");
    let harness = Harness::start(|config| config.queue.min_shards = 8, rejecting_rows(too_old));

    for source in 0..40 {
        (0..20).for_each(|_| harness.send(Items { source, ..Items::new(&source.to_string(), 0..100) }));
    }
    sleep(SECOND).await;

    assert_eq!(harness.dropped().len(), 80_000);
    assert!(harness.requests() <= 40 + 64 + 2, "{}", harness.requests());
}

#[tokio::test(start_paused = true)]
async fn invalid_streams_leave_the_budget_that_saves_the_others_of_their_payload() {
    let is_invalid = |id: &u32| (id / IDS_PER_STREAM).is_multiple_of(3);
    let script = move |request: &Items| respond(if request.ids.iter().any(is_invalid) { 400 } else { 200 });
    let harness = Harness::start(|_| {}, script);

    let mut ids: Vec<u32> = (0..10).flat_map(|stream| (stream * IDS_PER_STREAM..).take(190)).collect();
    harness.send(Items { ids: ids.clone(), ..Items::new("", 0..0) });
    sleep(SECOND).await;

    ids.retain(|id| !is_invalid(id));
    assert_eq!(harness.stored(), ids);
}

#[tokio::test(start_paused = true)]
async fn halving_ends_on_a_slow_link_and_still_finds_a_single_row() {
    let harness = Harness::start(|_| {}, rejecting_rows(respond(400)));
    harness.set_latency(SECOND);

    harness.send(Items::new("", 0..2000));
    sleep(MINUTE).await;
    assert_eq!(harness.dropped().len(), 2000);

    harness.set_script(failing_on(1234, 400));
    harness.send(Items::new("", 0..2000));
    sleep(MINUTE).await;
    assert_eq!(harness.stored().len(), 1999);
}

#[tokio::test(start_paused = true)]
async fn only_rows_that_a_correction_can_make_valid_are_set_aside() {
    for (status, text, set_aside) in [
        (400, "invalid label", 5),
        (413, "", 5),
        (500, "invalid temporality", 5),
        (400, "out of order sample", 0),
        (500, "too old sample", 0),
    ] {
        let response = Response::parse(status, text);
        let harness = Harness::start(|_| {}, rejecting_rows(response));

        harness.send(Items::new("", 0..5));
        sleep(SECOND).await;

        assert_eq!((harness.dropped().len(), harness.counters().isolated.get()), (5, set_aside), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn rejected_timestamps_are_a_separate_cause_of_loss() {
    let two_rows = |text| {
        let mut response = Response::parse(409, text);
        response.outcome = Outcome::Partial(RejectedRows::Exactly(2));
        response
    };

    for (response, expected) in [
        (Response::parse(400, "out of order sample"), [5, 0]),
        (Response::parse(500, "too old sample"), [5, 0]),
        (two_rows("add 2 samples: out of order sample"), [2, 0]),
        (two_rows("add 2 samples: label value too long"), [0, 2]),
    ] {
        let message = response.message.clone();
        let harness = Harness::start(|_| {}, rejecting_rows(response));

        harness.send(Items::new("", 0..5));
        sleep(SECOND).await;

        let lost = |cause| harness.status().totals.get(Fate::Lost(cause));
        assert_eq!([LossCause::OutOfOrder, LossCause::Rejected].map(lost), expected, "{message}");
    }
}

#[tokio::test(start_paused = true)]
async fn data_is_kept_while_an_empty_request_every_ten_seconds_is_rejected_alike() {
    for response in [respond(400), respond(413), partial_write(RejectedRows::Unknown)] {
        let empty_requests = Arc::new(AtomicUsize::new(0));
        let counted = empty_requests.clone();
        let script = move |request: &Items| {
            counted.fetch_add(request.ids.is_empty().into(), Relaxed);
            response.clone()
        };
        let harness = Harness::start(|config| config.queue.min_shards = 4, script);

        (0..20).for_each(|source| harness.send(Items { source, ..Items::scrape(source.into(), 10) }));
        sleep(5 * MINUTE).await;
        assert!(harness.status().is_failing());
        assert!(empty_requests.load(Relaxed) <= 31, "{empty_requests:?}");

        harness.set_script(|_| respond(200));
        sleep(MINUTE).await;
        assert_eq!(harness.stored_sorted(), Vec::from_iter(0..200));
        assert!(harness.dropped().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn partial_write_without_a_number_counts_the_whole_request() {
    let harness = Harness::start(|_| {}, rejecting_rows(partial_write(RejectedRows::Unknown)));

    scrape_for(&harness, 1).await;

    assert_eq!((harness.dropped().len(), harness.counters().unconfirmed.get()), (100, 99));
}

#[tokio::test(start_paused = true)]
async fn endpoint_fails_only_after_everything_is_rejected_for_five_minutes() {
    for (response, fails) in [
        (respond(400), true),
        (partial_write(RejectedRows::Exactly(100)), true),
        (partial_write(RejectedRows::Exactly(1)), false),
        (partial_write(RejectedRows::Unknown), false),
    ] {
        let harness = Harness::start(|_| {}, rejecting_rows(response.clone()));

        scrape_for(&harness, 4).await;
        assert!(harness.status().rejected.is_some() && !harness.status().is_failing(), "{response:?}");

        scrape_for(&harness, 3).await;
        assert_eq!(harness.status().is_failing(), fails, "{response:?}");

        harness.set_script(failing_on(99, 400));
        scrape_for(&harness, 1).await;
        assert!(!harness.status().is_failing(), "{response:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn endpoint_that_drops_valid_data_at_its_retry_limit_fails() {
    let harness =
        Harness::start(|config| config.queue.retry_limit = RetryLimit::from_retries(1), |_| respond(503));

    scrape_for(&harness, 1).await;

    assert!(harness.status().retrying.is_none() && harness.status().is_failing());
}

#[tokio::test(start_paused = true)]
async fn stored_isolation_queue_drains_to_each_tenant_and_is_removed() {
    // A queue whose first request never ends keeps all tenants in one log.
    let earlier = Harness::start(|_| {}, |_| respond(200));
    earlier.set_latency(HOUR);
    (0..6).for_each(|id| earlier.send(Items::new(["a", "b"][id as usize % 2], id..id + 1)));
    let log = earlier.stop().await;

    let install = |config: &mut crate::Config| {
        let partitions = config.buffer.disk.as_ref().unwrap().directory.join("partitions");
        std::fs::create_dir(&partitions).unwrap();
        std::fs::rename(log.path(), partitions.join("isolated")).unwrap();
    };
    let harness = Harness::start(install, failing_for("a", 401));
    sleep(MINUTE).await;
    assert_eq!(harness.stored(), [1, 3, 5]);

    harness.set_script(|_| respond(200));
    sleep(MINUTE).await;
    assert_eq!(harness.stored(), [1, 3, 5, 0, 2, 4]);
    assert!(directories(harness.directory()).unwrap().is_empty());
}

/// Returns whether a row of [`scrape_ten_targets`] belongs to the last target.
fn is_of_last_target(id: u32) -> bool {
    id % 200 >= 180
}

fn scrape_ten_targets(harness: &Harness, number: u32) {
    for source in 0..10 {
        harness.send(Items { source, ..Items::scrape(number * 10 + u32::from(source), 20) });
    }
}

fn rejecting_last_series(request: &Items) -> Response {
    respond(if request.ids.iter().any(|id| id % 200 == 199) { 400 } else { 200 })
}

#[tokio::test(start_paused = true)]
async fn invalid_series_in_a_backlog_costs_other_targets_nothing() {
    let harness = Harness::start(|_| {}, rejecting_last_series);

    (0..200).for_each(|number| scrape_ten_targets(&harness, number));
    sleep(SECOND).await;

    assert_eq!(harness.stored().into_iter().filter(|id| !is_of_last_target(*id)).count(), 200 * 180);
    assert!(harness.requests() <= 2 * 20 + 64, "{}", harness.requests());
}

#[tokio::test(start_paused = true)]
async fn invalid_series_does_not_keep_other_targets_behind_on_a_slow_link() {
    let harness = Harness::start(|config| config.queue.max_shards = 1, rejecting_last_series);
    harness.set_latency(SECOND);

    for number in 0..20 {
        scrape_ten_targets(&harness, number);
        sleep(5 * SECOND).await;
    }

    assert_eq!(harness.stored().into_iter().filter(|id| !is_of_last_target(*id)).count(), 20 * 180);
}

#[tokio::test(start_paused = true)]
async fn separate_requests_for_rejected_targets_stay_within_the_budget() {
    let harness = Harness::start(|config| config.queue.max_shards = 1, rejecting_last_series);
    for number in 0..2 {
        scrape_ten_targets(&harness, number);
        sleep(SECOND).await;
    }

    // No request earns a token from now on, and each round would fit into one.
    harness.set_script(rejecting_rows(partial_write(RejectedRows::Exactly(1))));
    let before = harness.requests();
    for number in 2..502 {
        scrape_ten_targets(&harness, number);
        sleep(SECOND / 50).await;
    }

    assert!(harness.requests() - before <= 500 + 64 + 2 * 10, "{}", harness.requests() - before);
}

#[tokio::test(start_paused = true)]
async fn correction_loses_no_request_that_other_shards_have_in_flight() {
    let wrong_setting = || partial_write(RejectedRows::Unknown);
    let harness = Harness::start(|config| config.queue.min_shards = 4, move |_| wrong_setting());
    harness.set_latency(20 * SECOND);

    (0..20).for_each(|source| harness.send(Items { source, ..Items::scrape(source.into(), 10) }));
    sleep(30 * SECOND).await;

    // The second attempts have already been rejected, and their responses arrive after the correction.
    harness.set_script(rejecting_rows(wrong_setting()));
    sleep(20 * SECOND).await;
    harness.set_script(|_| respond(200));
    sleep(5 * MINUTE).await;

    assert_eq!(harness.stored_sorted(), Vec::from_iter(0..200));
}

#[tokio::test(start_paused = true)]
async fn unknown_error_stays_within_the_budget_and_is_reported_with_its_text() {
    const SECONDS: u32 = 300;

    for status in [400, 500] {
        // One of five senders is invalid, so every request fails at first.
        let failure = Response::parse(status, "no");
        let script = super::comparisons::failing_for_senders(0..1, failure);
        let harness = Harness::start(|config| config.queue.max_shards = 1, script);

        super::comparisons::push(&harness, 0..SECONDS).await;

        // Beside the budget, each push has a request and a retry, and empty requests take one per 10 s.
        let max_requests = 64 + SECONDS * (2 + 2) + SECONDS / 10;
        assert!(harness.requests() <= max_requests as usize, "{status}: {}", harness.requests());

        let rejection = harness.status().heavy_rejection.unwrap();
        assert!(rejection.share > 0.15, "{rejection:?}");
        assert!(rejection.cause.starts_with(&format!("status {status}: no")), "{rejection:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn partial_writes_without_a_number_are_no_large_share() {
    let partial = Response::new(Outcome::Partial(RejectedRows::Unknown), 409, "conflict".to_owned());
    let harness = Harness::start(|_| {}, move |_| partial.clone());

    super::comparisons::push(&harness, 0..60).await;

    assert!(harness.status().rejected.is_some() && harness.status().heavy_rejection.is_none());
}

#[tokio::test(start_paused = true)]
async fn limit_of_the_tenant_without_a_number_is_a_large_share() {
    let errors = [
        (400, "user=a: per-user series limit of 150000 exceeded (local limit: 150000)"),
        (429, "Maximum active stream limit exceeded when trying to create stream {app=\"a\"}"),
    ];

    for (status, text) in errors {
        let partial = Response::parse(status, text);
        assert_eq!(partial.outcome, Outcome::Partial(RejectedRows::Unknown));
        let harness = Harness::start(|_| {}, rejecting_rows(partial));

        super::comparisons::push(&harness, 0..60).await;

        let rejection = harness.status().heavy_rejection.unwrap();
        assert!(rejection.is_upper_bound && rejection.share == 1.0, "{rejection:?}");
        assert_eq!(rejection.error.message, format!("status {status}: {text}"));
    }
}

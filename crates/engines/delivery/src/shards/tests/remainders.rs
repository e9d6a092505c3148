//! Restarts of an endpoint that has delivered only a part of a payload.

use std::ops::Range;

use tokio::time::sleep;

use super::mock::{Harness, Items, respond};
use super::{MINUTE, SECOND};
use crate::Response;

/// Accepts the requests that have only these IDs, and fails the others.
fn accepting(ids: Range<u32>) -> impl FnMut(&Items) -> Response + Send {
    move |request| respond(if request.ids.iter().all(|id| ids.contains(id)) { 200 } else { 503 })
}

/// Accepts the first `count` requests, and fails the others.
fn accepting_requests(mut count: usize) -> impl FnMut(&Items) -> Response + Send {
    move |_| {
        let status = if count > 0 { 200 } else { 503 };
        count = count.saturating_sub(1);
        respond(status)
    }
}

#[tokio::test(start_paused = true)]
async fn restarts_send_each_row_once_and_before_the_backlog() {
    // The rows of a tenant move to a partition at the first failure.
    for tenant in ["", "a"] {
        let mut harness =
            Harness::start(|config| config.queue.max_samples_per_send = 10, accepting_requests(1));
        (0..3).for_each(|payload| harness.send(Items::new(tenant, payload * 100..(payload + 1) * 100)));

        let mut stored = Vec::new();
        for requests in [2, 0, 9, usize::MAX] {
            sleep(SECOND).await;
            stored.extend(harness.stored());
            (_, harness) = harness.restart(accepting_requests(requests)).await;
        }

        sleep(MINUTE).await;
        stored.extend(harness.stored());
        assert_eq!(stored, Vec::from_iter(0..300), "tenant {tenant:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn accepted_probe_is_not_repeated_after_a_restart() {
    let mut has_accepted = false;
    let accepting_one_probe = move |request: &Items| {
        let is_accepted = request.ids.len() == 1 && !has_accepted;
        has_accepted |= is_accepted;
        respond(if is_accepted { 200 } else { 503 })
    };

    let harness = Harness::start(|_| {}, accepting_one_probe);
    harness.send(Items::new("", 0..100));
    sleep(MINUTE).await;
    let [probe] = harness.stored()[..] else { panic!("{:?}", harness.stored()) };

    let (_, harness) = harness.restart(accepting(0..100)).await;
    sleep(MINUTE).await;
    assert_eq!(harness.stored(), Vec::from_iter((0..100).filter(|id| *id != probe)));
}

#[tokio::test(start_paused = true)]
async fn inspection_counts_only_the_remainder() {
    let harness = Harness::start(|config| config.queue.max_samples_per_send = 10, accepting_requests(3));
    harness.send(Items::new("", 0..100));
    sleep(SECOND).await;

    let directory = harness.stop().await;
    assert_eq!(crate::inspect::<Items>(directory.path(), &mut |_, _| {}).items, 70);
}

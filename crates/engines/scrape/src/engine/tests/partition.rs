//! Scrapes that get no response while this node may be cut off.

use super::ownership::{assigned_harness, slot};
use super::*;

/// Returns a job whose first scrape succeeded and whose next two timed out with `network`. Later scrapes
/// succeed again.
async fn failed_twice(network: NetworkState) -> Harness {
    let mut scrapes = 0;
    let harness = assigned_harness(move |_| {
        scrapes += 1;
        if matches!(scrapes, 2 | 3) { MockResponse::Hang } else { respond("a 1\n") }
    });
    *harness.slots.network.lock() = network;
    harness.engine.own(key("t"), slot(0), None);
    harness.advance_to(30.0).await;
    assert_eq!(harness.take_samples(), ["a @2.5 1", "up @2.5 1"]);
    assert_eq!(harness.status().health, Health::Down);
    harness
}

const FAILURES: [&str; 3] = ["a @12.5 stale", "up @12.5 0", "up @22.5 0"];
const RECOVERY: [&str; 2] = ["a @32.5 1", "up @32.5 1"];

#[tokio::test(start_paused = true)]
async fn failures_during_partition_are_discarded() {
    // The target may respond again before or after the node has rejoined its peers.
    for network in [NetworkState::Restored, NetworkState::Isolated] {
        let harness = failed_twice(NetworkState::Isolated).await;
        *harness.slots.network.lock() = network;
        harness.advance_to(33.0).await;
        assert_eq!(harness.take_samples(), RECOVERY);
        assert_eq!(harness.deps.metrics.failures_discarded.get(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn failures_are_sent_once_network_is_confirmed() {
    let harness = failed_twice(NetworkState::Isolated).await;
    *harness.slots.network.lock() = NetworkState::Working;
    harness.advance_to(31.0).await;
    assert_eq!(harness.take_samples(), FAILURES);
}

#[tokio::test(start_paused = true)]
async fn unconfirmed_failures_flush_on_recovery_handover_and_shutdown() {
    let recovering = failed_twice(NetworkState::Unconfirmed).await;
    recovering.advance_to(33.0).await;
    assert_eq!(recovering.take_samples(), [&FAILURES[..], &RECOVERY[..]].concat());

    let releasing = failed_twice(NetworkState::Unconfirmed).await;
    releasing.engine.release(key("t"), 1 << 20).await;
    assert_eq!(releasing.take_samples(), FAILURES);

    let stopping = failed_twice(NetworkState::Unconfirmed).await;
    stopping.engine.stop(StopReason::Continued).await;
    assert_eq!(stopping.take_samples(), FAILURES);
}

#[tokio::test(start_paused = true)]
async fn failures_of_disowned_key_are_discarded() {
    let harness = failed_twice(NetworkState::Unconfirmed).await;
    harness.engine.disown(key("t"));
    harness.advance_to(31.0).await;
    *harness.slots.network.lock() = NetworkState::Working;
    harness.advance_to(40.0).await;
    assert_eq!(harness.take_samples(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn timeout_during_a_stall_of_this_node_does_not_end_the_series() {
    let mut responses = [respond("a 1\n"), MockResponse::Hang, respond("a 2\n")].into_iter();
    let harness = Harness::new(config(), move |_| responses.next().unwrap_or(MockResponse::Hang));
    harness.engine.set_targets(vec![target("t")]);
    let stall_at = async |seconds| {
        harness.advance_to(seconds).await;
        tokio::time::advance(Duration::from_secs(7)).await;
    };

    stall_at(13.0).await;
    harness.advance_to(30.0).await;
    assert_eq!(harness.take_samples(), ["a @2.5 1", "up @2.5 1", "a @22.5 2", "up @22.5 1"]);

    // Stalls do not hide a target that is really down.
    for seconds in [33.0, 43.0, 53.0] {
        stall_at(seconds).await;
    }
    harness.advance_to(61.0).await;
    assert_eq!(harness.take_samples(), ["a @52.5 stale", "up @52.5 0"]);
}

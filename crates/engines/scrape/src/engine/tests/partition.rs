//! Scrapes that get no response while this node may be cut off.

use super::ownership::{assigned, slot};
use super::*;

/// Returns a job whose first scrape succeeded and whose next two timed out with `network`. Later scrapes
/// succeed again.
async fn failed_twice(network: Network) -> Bench {
    let mut scrapes = 0;
    let bench = assigned(move |_| {
        scrapes += 1;
        if matches!(scrapes, 2 | 3) { Act::Hang } else { answer("a 1\n") }
    });
    *bench.slots.network.lock() = network;
    bench.engine.own(key("t"), slot(0), None);
    bench.until(30.0).await;
    assert_eq!(bench.take(), ["a @2.5 1", "up @2.5 1"]);
    assert_eq!(bench.status().health, Health::Down);
    bench
}

const FAILURES: [&str; 3] = ["a @12.5 stale", "up @12.5 0", "up @22.5 0"];
const RECOVERY: [&str; 2] = ["a @32.5 1", "up @32.5 1"];

#[tokio::test(start_paused = true)]
async fn failures_during_a_partition_are_not_sent_after_it() {
    // The target may respond again before or after the node has rejoined its peers.
    for network in [Network::Restored, Network::Isolated] {
        let bench = failed_twice(Network::Isolated).await;
        *bench.slots.network.lock() = network;
        bench.until(33.0).await;
        assert_eq!(bench.take(), RECOVERY);
        assert_eq!(bench.parts.metrics.failures_discarded.get(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn failures_are_sent_once_the_network_is_confirmed() {
    let bench = failed_twice(Network::Isolated).await;
    *bench.slots.network.lock() = Network::Working;
    bench.until(31.0).await;
    assert_eq!(bench.take(), FAILURES);
}

#[tokio::test(start_paused = true)]
async fn unconfirmed_failures_precede_newer_samples_a_handover_and_the_shutdown() {
    let recovers = failed_twice(Network::Unconfirmed).await;
    recovers.until(33.0).await;
    assert_eq!(recovers.take(), [&FAILURES[..], &RECOVERY[..]].concat());

    let moves = failed_twice(Network::Unconfirmed).await;
    moves.engine.release(key("t"), 1 << 20).await;
    assert_eq!(moves.take(), FAILURES);

    let stops = failed_twice(Network::Unconfirmed).await;
    stops.engine.stop(Ending::Continued).await;
    assert_eq!(stops.take(), FAILURES);
}

#[tokio::test(start_paused = true)]
async fn failures_of_a_key_that_another_node_holds_are_not_sent() {
    let bench = failed_twice(Network::Unconfirmed).await;
    bench.engine.disown(key("t"));
    bench.until(31.0).await;
    *bench.slots.network.lock() = Network::Working;
    bench.until(40.0).await;
    assert_eq!(bench.take(), Vec::<String>::new());
}

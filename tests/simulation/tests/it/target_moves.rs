//! Targets that move while the receiver is down: every sample arrives, once, and in order.

use std::time::Duration;

use rig::chaos::Event;

use crate::case::{Case, INTERVALS, Outcome, outage};

/// Runs the events within an outage of 140 s.
fn run_during_outage(nodes: usize, interval: Duration, events: &[(u64, Event)]) -> Outcome {
    let outcome = Case::new(nodes, interval, &[&[(0, outage(140))], events].concat()).run();

    outcome.assert_lossless();
    assert_eq!(outcome.expired_holds, 0.0, "{}", outcome.describe());
    outcome
}

#[test]
fn node_joining_during_outage_waits_for_previous_owners() {
    let outcome = run_during_outage(2, INTERVALS[1], &[(70, Event::Join { node: 3 })]);

    assert!(outcome.scrapers(70..140).contains("node-3"), "{}", outcome.describe());
}

/// The second node that leaves has the backlog of the first, and its own.
#[test]
fn scaling_out_and_in_during_outage_loses_nothing() {
    let events =
        [(30, Event::Join { node: 3 }), (70, Event::Leave { node: 3 }), (100, Event::Leave { node: 2 })];

    let outcome = run_during_outage(2, INTERVALS[0], &events);

    assert!(outcome.transferred_samples > 0.0, "{}", outcome.describe());
}

#[test]
fn rolling_restart_without_storage_during_outage_loses_nothing() {
    let outcome = run_during_outage(3, INTERVALS[1], &[(70, Event::RollingRestart { keep_storage: false })]);

    assert!(outcome.transferred_samples > 0.0, "{}", outcome.describe());
}

//! What an hour of ordinary events may cost.

use std::time::Duration;

use rig::chaos::{Change, Event};
use rig::history::Allowance;

use crate::case::{Case, INTERVALS, outage};

/// What a crash may cost.
const CRASH: [Allowance; 5] = [
    Allowance::StorageLost,
    Allowance::Takeover,
    Allowance::Unsynced,
    Allowance::LastSeconds,
    Allowance::Resent,
];

#[test]
fn hour_of_five_nodes_at_the_default_interval() {
    run_for_an_hour(INTERVALS[1]);
}

#[test]
fn hour_of_five_nodes_at_15_seconds() {
    run_for_an_hour(INTERVALS[0]);
}

fn run_for_an_hour(interval: Duration) {
    let mut events = vec![
        (200, Event::RollingRestart { keep_storage: true }),
        (500, Event::KillAndRestart { node: 2, down_ms: 10_000, keep_storage: true }),
        (800, Event::Join { node: 6 }),
        (1_200, outage(900)),
        (1_500, Event::RollingRestart { keep_storage: false }),
        (1_800, Event::KillAndRestart { node: 4, down_ms: 10_000, keep_storage: true }),
        (2_400, Event::Leave { node: 6 }),
        (2_700, Event::RollingReload { change: Change::Params, apart_ms: 10_000 }),
        (3_000, Event::Kill { node: 1 }),
        (3_060, Event::Join { node: 7 }),
    ];
    events.extend((100..=3_600).step_by(100).map(|seconds| (seconds, Event::ReplaceTargets { count: 2 })));

    Case::new(5, interval, &events).run().assert_loses_only(&CRASH);
}

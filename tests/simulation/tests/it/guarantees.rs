//! What the ordinary events of a cluster may cost.

use rig::chaos::{Change, Event};
use rig::history::Allowance;

use crate::case::{Case, INTERVALS, outage};
use crate::testbed::{Crash, Options};

#[test]
fn scaling_out_and_in_loses_nothing() {
    let joins = (4..=9).map(|node| (5, Event::Join { node }));
    let leaves = (4..=9).map(|node| (60 - node as u64, Event::Leave { node }));

    let outcome = Case::new(3, INTERVALS[0], &Vec::from_iter(joins.chain(leaves))).run();

    outcome.assert_lossless();
    assert!(outcome.scrapers(20..50).len() > 4, "{}", outcome.describe());
}

#[test]
fn rolling_restart_loses_no_sample_and_no_aggregate() {
    let events = [1, 2, 3].map(|node| (25 * node as u64, Event::Restart { node, keep_storage: false }));
    let options = Options { aggregation: true, ..Options::default() };

    Case::new(3, INTERVALS[0], &events).with(options).run().assert_lossless();
}

#[test]
fn membership_can_change_while_receiver_is_slow_or_failing() {
    let events = [
        (5, Event::SlowLink { for_ms: 60_000 }),
        (20, Event::Join { node: 4 }),
        (45, Event::Leave { node: 1 }),
        (80, outage(60)),
        (105, Event::Join { node: 5 }),
    ];

    Case::new(3, INTERVALS[0], &events).run().assert_lossless();
}

#[test]
fn kill_loses_only_detection_slots_and_duplicates_none() {
    let events = [(5, Event::Kill { node: 3 }), (40, Event::Join { node: 5 }), (70, Event::Kill { node: 1 })];

    for crash in [Crash::Process, Crash::Machine] {
        let outcome = Case::new(4, INTERVALS[0], &events).with(Options { crash, ..Options::default() }).run();

        outcome.assert_loses_only(&[Allowance::Takeover, Allowance::Unsynced, Allowance::StorageLost]);
    }
}

#[test]
fn pod_churn_and_config_rollout_do_not_affect_other_targets() {
    let events = [
        (5, Event::ReplaceTargets { count: 5 }),
        (70, Event::RollingReload { change: Change::SampleLimit, apart_ms: 10_000 }),
        (75, Event::ReplaceTargets { count: 8 }),
    ];

    for interval in INTERVALS {
        Case::new(3, interval, &events).run().assert_lossless();
    }
}

#[test]
fn short_partition_costs_nothing_and_long_partition_converges() {
    let cut_off = |for_ms| Case::new(4, INTERVALS[0], &[(5, Event::Partition { node: 4, for_ms })]).run();

    cut_off(3_000).assert_lossless();
    cut_off(60_000).assert_loses_only(&[Allowance::Partition]);
}

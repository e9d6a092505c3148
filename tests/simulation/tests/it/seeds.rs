//! The schedules of `cargo xtask chaos`, stretched to real scrape intervals and with pod churn.

use rig::chaos::{Event, Impairment, Schedule, Seeds, Step};

use crate::case::{Case, INTERVALS};
use crate::testbed::{Crash, Denial, Options, SlowLink};

/// In seed 449, a target appears while its proposed owner lags.
const DEFAULT_SEEDS: &str = "1-5,449";
/// The events of an unstretched schedule start within this time.
const LENGTH_MS: u64 = 20_000;
/// Below the default scrape timeout of 10 s.
const SLOW_TARGET_MS: u64 = 8_000;

#[test]
fn seeded_schedules_keep_the_guarantees() {
    let seeds = std::env::var("SIMULATION_SEEDS").unwrap_or_else(|_| DEFAULT_SEEDS.to_owned());
    let Seeds(seeds) = seeds.parse().unwrap_or_else(|error| panic!("SIMULATION_SEEDS: {error}"));

    check(seeds);
}

/// A crash leaves two nodes for two replicas, and discovery fails on one of them.
#[test]
fn replica_is_scraped_while_only_one_node_has_its_target() {
    check([217]);
}

/// A crashed node returns late, and its backlog is valid only for the targets that were deleted meanwhile.
#[test]
fn partly_outdated_backlog_delays_no_fresh_sample() {
    check([366, 407]);
}

/// A crashed node returns late, and only the staleness markers in its backlog are valid.
#[test]
fn markers_of_an_outdated_backlog_delay_no_fresh_sample() {
    check([225]);
}

/// A component is renamed during a partition, so the sides claim a new target under different names.
#[test]
fn target_whose_claims_merge_gets_no_staleness_markers() {
    check([579]);
}

/// In this schedule, five nodes crash within 21 s while the links are slow.
#[test]
fn crashes_over_congested_links_are_taken_over_in_time() {
    let case = case(27);
    let options = Options { slow_link: SlowLink::Congested, ..case.options };

    let outcome = case.with(options).run();

    assert!(outcome.report.passed, "{}", outcome.describe());
}

pub fn check(seeds: impl IntoIterator<Item = u64>) {
    let mut failed = Vec::new();
    for seed in seeds {
        let outcome = case(seed).run();

        if outcome.report.passed {
            println!("{}", outcome.report);
        } else {
            println!("{}", outcome.describe());
            failed.push(seed.to_string());
        }
    }

    assert!(failed.is_empty(), "repeat with SIMULATION_SEEDS={}", failed.join(","));
}

/// The moduli have no common divisor, so that consecutive seeds go through all combinations.
fn case(seed: u64) -> Case {
    let options = Options {
        aggregation: seed % 11 == 5,
        crash: if seed % 5 < 2 { Crash::Machine } else { Crash::Process },
        denial: if seed % 7 < 3 { Denial::Refused } else { Denial::Status(401) },
        ..Options::default()
    };
    let interval = INTERVALS[usize::from(seed.is_multiple_of(4))];

    let mut schedule = Schedule::new(seed, None);
    if matches!(schedule.impairment, Impairment::Stalls | Impairment::LargeBacklog) {
        // Suspension and memory pressure need processes.
        schedule = Schedule::new(seed, Some(Impairment::None));
    }
    schedule.interval_ms = interval.as_secs() * 1_000;
    schedule.latency_ms = SLOW_TARGET_MS;

    // The verifier of aggregates needs a constant set of targets.
    if !options.aggregation {
        let event = Event::ReplaceTargets { count: 2 };
        schedule.steps.extend((1..=3).map(|round| Step { at_ms: round * LENGTH_MS / 4, event }));
    }

    let factor = match schedule.impairment {
        // Its times follow from the backlog wait, whose default is twice that of the process tests.
        Impairment::LateReturn => 2,
        _ if interval == INTERVALS[0] => 3,
        _ => 6,
    };
    schedule.steps.iter_mut().for_each(|step| stretch(step, factor));
    schedule.steps.sort_by_key(|step| step.at_ms);

    Case { schedule, options }
}

fn stretch(step: &mut Step, factor: u64) {
    step.at_ms *= factor;

    match &mut step.event {
        Event::KillAndRestart { down_ms: length_ms, .. }
        | Event::RollingReload { apart_ms: length_ms, .. }
        | Event::Outage { for_ms: length_ms, .. }
        | Event::SlowTargets { for_ms: length_ms }
        | Event::SlowDiscovery { for_ms: length_ms, .. }
        | Event::Partition { for_ms: length_ms, .. }
        | Event::StaleDiscovery { for_ms: length_ms, .. }
        | Event::ExpiredToken { for_ms: length_ms, .. }
        | Event::SlowLink { for_ms: length_ms } => *length_ms *= factor,
        _ => {}
    }
}

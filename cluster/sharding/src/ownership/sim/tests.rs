//! Runs many seeds and verifies that injected faults are detected.

use super::super::mutant::Mutant;
use super::cluster::Cluster;
use super::script::{CLASSES, Class, MAJORITY_SEEDS, Script};
use super::verify::Summary;
use crate::quorum;

/// The default number of seeds.
pub(super) const SEEDS: u64 = 600;
/// The default number of seeds for the `majority` policy.
const MAJORITY_RUNS: u64 = 200;
/// The default number of seeds with lagging nodes.
pub(super) const LAGGING_RUNS: u64 = 120;

fn run(seed: u64, mutant: Option<Mutant>, verbose: bool) -> Result<Summary, String> {
    run_with(seed, |script| Cluster::new(script, mutant, verbose))
}

pub(super) fn run_with(seed: u64, cluster: impl FnOnce(Script) -> Cluster) -> Result<Summary, String> {
    let mut cluster = cluster(Script::from_seed(seed));
    let class = cluster.script.class;
    if cluster.log.verbose {
        println!("{:#?}", cluster.script);
    }
    cluster.run();
    cluster
        .verify()
        .map_err(|violation| format!("seed {seed} ({class:?}): {violation}; replay with SIM_SEED={seed}"))
}

fn env_number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect(variable))
}

/// Runs seeds on as many threads as there are cores; the outcome does not depend on their number.
pub(super) fn run_all(seeds: std::ops::Range<u64>) -> (Vec<Summary>, Vec<String>) {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let outcomes: Vec<(u64, Result<Summary, String>)> = std::thread::scope(|scope| {
        let worker = |first| {
            let seeds = seeds.clone().skip(first).step_by(threads);
            move || seeds.map(|seed| (seed, run(seed, None, false))).collect::<Vec<_>>()
        };
        let handles: Vec<_> = (0..threads).map(|first| scope.spawn(worker(first))).collect();
        handles.into_iter().flat_map(|handle| handle.join().unwrap()).collect()
    });
    let mut totals = vec![Summary::default(); CLASSES.len()];
    let mut failures = Vec::new();
    for (seed, outcome) in outcomes {
        match outcome {
            Ok(summary) => totals[(seed % CLASSES.len() as u64) as usize].add(&summary),
            Err(failure) => failures.push(failure),
        }
    }
    (totals, failures)
}

#[test]
fn every_key_is_scraped_once_per_slot_under_all_faults() {
    if let Some(seed) = env_number("SIM_SEED") {
        println!("{:?}", run(seed, None, true).unwrap());
        return;
    }
    let first = env_number("SIM_FIRST").unwrap_or(0);
    let seeds = env_number("SIM_SEEDS").unwrap_or(SEEDS);
    let (totals, failures) = run_all(first..first + seeds);
    for (class, total) in CLASSES.iter().zip(&totals) {
        println!("{class:?}: {total:?}");
    }
    assert!(
        failures.is_empty(),
        "{} of {seeds} seeds failed:\n{}",
        failures.len(),
        failures[..failures.len().min(20)].join("\n")
    );
}

#[test]
fn lagging_nodes_cause_no_missed_or_duplicate_scrape() {
    let replayed = env_number("SIM_SEED");
    let all_seeds = 0..env_number("SIM_SEEDS").unwrap_or(LAGGING_RUNS);
    let seeds = replayed.map_or(all_seeds, |seed| seed..seed + 1);
    let lagging_cluster =
        |script: Script| Cluster::new(script.with_lagging_nodes(), None, replayed.is_some());

    let failures: Vec<String> = seeds.filter_map(|seed| run_with(seed, lagging_cluster).err()).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn majority_policy_never_gives_a_key_two_owners() {
    let seeds = env_number("SIM_MAJORITY_SEEDS").unwrap_or(MAJORITY_RUNS);
    let (totals, failures) = run_all(MAJORITY_SEEDS..MAJORITY_SEEDS + seeds);
    let mut all = Summary::default();
    totals.iter().for_each(|total| all.add(total));
    println!("Majority: {all:?}");
    assert!(
        failures.is_empty(),
        "{} of {seeds} seeds failed:\n{}",
        failures.len(),
        failures[..failures.len().min(20)].join("\n")
    );
}

/// The number of runs within which an injected fault must be detected.
const MUTANT_RUNS: u64 = 1_500;

/// Each injected fault, with a class of runs that must detect it.
const MUTANTS: [(Mutant, Class); 12] = [
    (Mutant::NoResponseAwaited, Class::Planned),
    (Mutant::NoFence, Class::Stall),
    (Mutant::NoGrantResend, Class::Lossy),
    (Mutant::WrongTieBreak, Class::Sets),
    (Mutant::PhaseByHost, Class::Planned),
    (Mutant::NoTrail, Class::Planned),
    (Mutant::CurrentSlotOnClaim, Class::Crash),
    (Mutant::NoQuery, Class::Sets),
    (Mutant::NoRetention, Class::Sets),
    (Mutant::ReplicasColocated, Class::Planned),
    (Mutant::DuplicateKept, Class::Partition),
    (Mutant::AnyIncarnation, Class::Crash),
];

#[test]
fn simulation_detects_every_mutant() {
    let mut missed = Vec::new();
    for (mutant, class) in MUTANTS {
        let mut seeds = (0..).filter(|seed| Script::class_of(*seed) == class).take(MUTANT_RUNS as usize);
        match seeds.find_map(|seed| run(seed, Some(mutant), false).err()) {
            Some(violation) => println!("{mutant:?}: {violation}"),
            None => missed.push(mutant),
        }
    }
    assert!(missed.is_empty(), "mutants not detected within {MUTANT_RUNS} runs: {missed:?}");
}

/// Injected faults for the `majority` policy.
const QUORUM_MUTANTS: [quorum::Mutant; 4] = [
    quorum::Mutant::NoLease,
    quorum::Mutant::UnilateralLoss,
    quorum::Mutant::CrashShrinks,
    quorum::Mutant::UnilateralChange,
];

#[test]
fn simulation_detects_every_quorum_mutant() {
    let is_duplicate =
        |violation: &String| violation.contains("is held by node-") || violation.contains("scraped twice");
    let mut missed = Vec::new();
    for mutant in QUORUM_MUTANTS {
        let with_mutant = |script| {
            let mut cluster = Cluster::new(script, None, false);
            cluster.quorum_mutant = Some(mutant);
            cluster
        };
        match (MAJORITY_SEEDS..MAJORITY_SEEDS + MUTANT_RUNS)
            .find_map(|seed| run_with(seed, with_mutant).err().filter(is_duplicate))
        {
            Some(violation) => println!("{mutant:?}: {violation}"),
            None => missed.push(mutant),
        }
    }
    assert!(missed.is_empty(), "mutants not detected within {MUTANT_RUNS} runs: {missed:?}");
}

#[test]
fn run_is_deterministic_for_a_seed() {
    for seed in 0..12 {
        let trace = |_| {
            let mut cluster = Cluster::new(Script::from_seed(seed), None, false);
            cluster.run();
            (cluster.verify().unwrap(), cluster.log.digest())
        };
        assert_eq!(trace(0), trace(1), "seed {seed}");
    }
}

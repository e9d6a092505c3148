//! Runs many seeds and verifies that the injected fault (shares by mean) is detected.

use super::cluster::Cluster;
use super::script::{CLASSES, Class};

/// The default number of seeds.
pub(super) const SEEDS: u64 = 12;

fn run(seed: u64, shares_by_mean: bool) -> Result<(), String> {
    let mut cluster = Cluster::new(seed, shares_by_mean);
    let class = cluster.script.class;
    cluster.run().map_err(|error| format!("seed {seed} ({class:?}): {error}; replay with SIM_SEED={seed}"))
}

fn env_number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().expect(variable))
}

pub(super) fn failures(seeds: std::ops::Range<u64>) -> Vec<String> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let worker = |first| {
            let seeds = seeds.clone().skip(first).step_by(threads);
            move || seeds.filter_map(|seed| run(seed, false).err()).collect::<Vec<_>>()
        };
        let handles: Vec<_> = (0..threads).map(|first| scope.spawn(worker(first))).collect();
        handles.into_iter().flat_map(|handle| handle.join().unwrap()).collect()
    })
}

#[test]
fn light_load_is_balanced_around_giants() {
    let seeds =
        env_number("SIM_SEED").map_or(0..env_number("SIM_SEEDS").unwrap_or(SEEDS), |seed| seed..seed + 1);
    let failures = failures(seeds);
    assert!(failures.is_empty(), "{} runs failed:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn simulation_detects_mean_based_shares() {
    for class in [Class::OneGiant, Class::SeveralGiants, Class::Thousands] {
        let classes = (0..30).zip(CLASSES.iter().cycle());
        let mut seeds = classes.filter(|(_, of_seed)| **of_seed == class).map(|(seed, _)| seed);

        assert!(seeds.any(|seed| run(seed, true).is_err()), "not detected in {class:?}");
    }
}

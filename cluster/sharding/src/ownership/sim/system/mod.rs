//! Runs further seeds.

use super::cluster::Cluster;
use super::script::Script;
use super::tests::{LAGGING_RUNS, SEEDS, run_all, run_with};

/// The full tier runs this many times the default seeds.
const FULL_FACTOR: u64 = 5;

#[test]
fn every_key_is_scraped_once_with_further_seeds() {
    let (_, mut failures) = run_all(SEEDS..SEEDS * FULL_FACTOR);

    let lagging_cluster = |script: Script| Cluster::new(script.with_lagging_nodes(), None, false);
    let lagging_seeds = LAGGING_RUNS..LAGGING_RUNS * FULL_FACTOR;
    failures.extend(lagging_seeds.filter_map(|seed| run_with(seed, lagging_cluster).err()));

    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

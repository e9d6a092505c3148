//! Runs further seeds, and large tables.

use super::cluster::Cluster;
use super::tests::{SEEDS, failures};

/// The number of seeds in the full tier.
const FULL_SEEDS: u64 = 48;

#[test]
fn light_load_is_balanced_with_further_seeds() {
    assert_eq!(failures(SEEDS..FULL_SEEDS), [""; 0]);
}

/// `cargo test --release -p sharding large_tables -- --nocapture` prints the times of an optimized build.
#[test]
fn large_tables_settle_and_have_a_forecast() {
    for (nodes, keys) in [(5, 1_000), (5, 10_000), (5, 100_000), (50, 100_000), (150, 1_000_000)] {
        let [first, next, forecast] = Cluster::benchmark(nodes, keys);
        println!(
            "{nodes} nodes, {keys} keys: {first:?} for the first table, {next:?} for a table without \
             moves, {forecast:?} for a forecast"
        );
    }
}

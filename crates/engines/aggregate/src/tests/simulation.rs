//! A seeded simulation of a cluster with joins, leaves, moves and crashes, on a network that loses a fifth of
//! the requests and responses. Ownership is given. Set `AGGREGATE_SEEDS` to run more seeds.

use std::collections::BTreeMap;

use model::source_state::SourceId;
use model::stale::is_stale;
use model::{Batch, Slot};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::{SCRAPE_INTERVAL, SETTINGS, START, new_aggregator, rule, samples, scrape, write_due};
use crate::{Aggregator, KeySharing, PARTITIONS, PeerProcess, window_end};

const STEP: i64 = 125;
const WINDOW: i64 = 2000;
/// How long the targets are scraped.
const DURATION: i64 = 12_000;
const TARGETS: usize = 8;
const SERIES: [&str; 4] = ["m g=0", "m g=1", "m g=2", "m g=3"];
const LOSS: f64 = 0.2;

/// The true values of one group in one window.
#[derive(Clone, Copy, Default)]
struct Expected {
    increase: f64,
    sum: f64,
}

/// What a schedule has in addition to planned changes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Hazard {
    None,
    Crashes,
    Twins,
}

struct Simulation {
    rng: StdRng,
    now: i64,
    nodes: BTreeMap<u64, Aggregator>,
    next_node: u64,
    /// Whether two targets expose the same series.
    has_twins: bool,
    target_owners: [u64; TARGETS],
    partition_owners: [u64; PARTITIONS],
    counters: [[f64; SERIES.len()]; TARGETS],
    /// By group and by window end relative to the start.
    expected: BTreeMap<(usize, i64), Expected>,
    /// The written samples of each series, without staleness markers.
    written: BTreeMap<String, Vec<(i64, f64)>>,
}

impl Simulation {
    fn run(seed: u64, hazard: Hazard) -> Self {
        let has_crashes = hazard == Hazard::Crashes;
        let mut simulation = Self {
            rng: StdRng::seed_from_u64(seed),
            now: START,
            nodes: BTreeMap::new(),
            next_node: 0,
            has_twins: hazard == Hazard::Twins,
            target_owners: [0; TARGETS],
            partition_owners: [0; PARTITIONS],
            counters: [[1000.0; SERIES.len()]; TARGETS],
            expected: BTreeMap::new(),
            written: BTreeMap::new(),
        };
        simulation.join();
        simulation.node(0).acquire_all(START);
        while simulation.now <= START + DURATION + SETTINGS.delay {
            if simulation.now < START + DURATION {
                simulation.scrape_due_targets();
                if simulation.rng.random_bool(0.15) {
                    simulation.change_members(has_crashes);
                }
            }
            for id in simulation.node_ids() {
                simulation.write(id);
                simulation.exchange(id);
            }
            simulation.now += STEP;
        }
        simulation
    }

    fn node(&mut self, id: u64) -> &mut Aggregator {
        self.nodes.get_mut(&id).unwrap()
    }

    fn node_ids(&self) -> Vec<u64> {
        self.nodes.keys().copied().collect()
    }

    fn random_node(&mut self) -> u64 {
        let ids = self.node_ids();
        ids[self.rng.random_range(0..ids.len())]
    }

    fn join(&mut self) -> u64 {
        let id = self.next_node;
        self.next_node += 1;
        self.nodes.insert(id, new_aggregator(&[rule(&["increase", "sum", "total"])], id, self.now));
        id
    }

    fn change_members(&mut self, has_crashes: bool) {
        let from = self.random_node();
        if self.nodes.len() == 1 || (self.nodes.len() < 4 && self.rng.random_bool(0.5)) {
            let to = self.join();
            return self.move_keys(from, to, 0.5, true);
        }
        let to = self.random_node();
        if from == to {
            return;
        }
        let is_planned = !has_crashes || self.rng.random_bool(0.5);
        self.move_keys(from, to, 1.0, is_planned);
        if is_planned {
            let now = self.now;
            self.node(from).flush(now);
            for _ in 0..100 {
                if !self.node(from).is_delivered() {
                    self.exchange(from);
                }
            }
            assert!(self.node(from).is_delivered());
        }
        self.nodes.remove(&from);

        let now = self.now;
        for id in self.node_ids() {
            let others = self.node_ids().into_iter().filter(|other| *other != id);
            let peers = others.map(|other| PeerProcess {
                name: other.to_string(),
                incarnation: other,
                is_working: true,
            });
            let peers: Vec<PeerProcess> = peers.collect();
            self.node(id).set_peers(&peers, now);
        }
    }

    /// Moves a share of a node's targets and partitions.
    fn move_keys(&mut self, from: u64, to: u64, share: f64, has_state: bool) {
        let now = self.now;
        for (target, owner) in self.target_owners.into_iter().enumerate() {
            if owner == from && self.rng.random_bool(share) {
                let source = SourceId { key: target as u64, replica: 0 };
                let state = self
                    .node(from)
                    .export_source(source, KeySharing::Exclusive, usize::MAX)
                    .filter(|_| has_state);
                self.node(to).import_source(source, state.as_deref());
                self.target_owners[target] = to;
            }
        }
        for (index, owner) in self.partition_owners.into_iter().enumerate() {
            if owner == from && self.rng.random_bool(share) {
                let state = self.node(from).release(index, usize::MAX).filter(|_| has_state);
                self.node(to).acquire(index, state.as_deref(), now);
                self.partition_owners[index] = to;
            }
        }
    }

    fn scrape_due_targets(&mut self) {
        let (now, elapsed) = (self.now, self.now - START);
        // One target is due in each step.
        let target = (elapsed % SCRAPE_INTERVAL / STEP) as usize;
        let window = window_end(elapsed, WINDOW);
        let mut body = Vec::new();
        for (group, series) in SERIES.into_iter().enumerate() {
            let increase = f64::from(self.rng.random_range(1..10_u8));
            let counter = &mut self.counters[target][group];
            *counter += increase;
            body.push((series, *counter));
            let expected = self.expected.entry((group, window)).or_default();
            // The first scrape only sets the baselines.
            if elapsed >= SCRAPE_INTERVAL {
                expected.increase += increase;
            }
            if elapsed + SCRAPE_INTERVAL >= window {
                expected.sum += *counter;
            }
        }
        let owner = self.target_owners[target];
        let mut batch = scrape(target as u64, now, &body);
        batch.slot.as_mut().unwrap().is_assigned = true;
        self.node(owner).consume(&batch, now);

        // A twin exposes the same series from the node of the next target.
        if self.has_twins && target == 0 {
            let slot = batch.slot.map(|slot| Slot { target: TARGETS as u64, ..slot });
            let owner = self.target_owners[1];
            self.node(owner).consume(&Batch { source: 1, slot, ..batch }, now);
        }
    }

    fn write(&mut self, id: u64) {
        let now = self.now;
        for (series, timestamp, value) in samples(&write_due(self.node(id), now)) {
            let written = self.written.entry(series).or_default();
            assert!(written.last().is_none_or(|last| last.0 < timestamp), "samples must be in order");
            if !is_stale(value) {
                written.push((timestamp, value));
            }
        }
    }

    fn exchange(&mut self, id: u64) {
        let now = self.now;
        for peer in self.node_ids().into_iter().filter(|peer| *peer != id) {
            let name = peer.to_string();
            let Some(request) = self.node(id).request(&name) else { continue };
            let response =
                if self.rng.random_bool(LOSS) { None } else { self.node(peer).respond(&request, now) };
            let is_lost = self.rng.random_bool(LOSS);
            self.node(id).handle_response(&name, response.as_deref().filter(|_| !is_lost));
        }
    }

    /// Calls `check` with the written and the true value of each output, group and window. Counter outputs
    /// are compared as the increase since the start.
    fn compare(&self, mut check: impl FnMut(f64, f64, String)) {
        for group in 0..SERIES.len() {
            let written = |output: &str| {
                self.written
                    .get(&format!("m:2s_without_instance_{output} g={group}"))
                    .cloned()
                    .unwrap_or_default()
            };
            let (increases, sums, totals) = (written("increase"), written("sum"), written("total"));
            let mut true_total = 0.0;
            for window in (WINDOW..=DURATION).step_by(WINDOW as usize) {
                let expected = self.expected[&(group, window)];
                true_total += expected.increase;
                let place = format!("group {group}, window {window}");
                let sum = sums.iter().find(|sample| sample.0 == window).map_or(0.0, |sample| sample.1);
                check(sum, expected.sum, format!("sum of {place}"));
                let increase = increases.iter().filter(|sample| sample.0 <= window).map(|sample| sample.1);
                check(increase.sum(), true_total, format!("increase of {place}"));
                check(counter_increase(&totals, window), true_total, format!("total of {place}"));
            }
        }
    }
}

/// Returns the increase of a counter up to a time. As in PromQL, a lower value is a reset.
fn counter_increase(samples: &[(i64, f64)], until: i64) -> f64 {
    let pairs = samples.windows(2).filter(|pair| pair[1].0 <= until);
    pairs.map(|pair| if pair[1].1 < pair[0].1 { pair[1].1 } else { pair[1].1 - pair[0].1 }).sum()
}

fn seeds() -> u64 {
    std::env::var("AGGREGATE_SEEDS").map_or(5, |seeds| seeds.parse().unwrap())
}

#[test]
fn planned_changes_keep_results_exact() {
    for seed in 0..seeds() {
        Simulation::run(seed, Hazard::None).compare(|written, expected, place| {
            assert_eq!(written, expected, "seed {seed}, {place}");
        });
    }
}

#[test]
fn crashes_never_make_results_too_high() {
    let mut has_loss = false;
    for seed in 0..seeds() {
        Simulation::run(seed, Hazard::Crashes).compare(|written, expected, place| {
            assert!(written <= expected, "seed {seed}, {place}: {written} > {expected}");
            has_loss |= written < expected;
        });
    }
    assert!(has_loss, "the schedules must contain crashes");
}

#[test]
fn duplicate_series_never_make_results_too_high() {
    for seed in 0..seeds() {
        Simulation::run(seed, Hazard::Twins).compare(|written, expected, place| {
            assert!(written <= expected, "seed {seed}, {place}: {written} > {expected}");

            let is_partial_sum = place.starts_with("sum") && written != 0.0 && written != expected;
            assert!(!is_partial_sum, "seed {seed}, {place}: {written} < {expected}");
        });
    }
}

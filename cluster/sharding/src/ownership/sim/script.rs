//! The script of a run, generated from the seed before the run begins.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::node::REPLICA_DOMAIN;

/// The fault class of a run. It determines what the verification tolerates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    /// Joins, leaves, rolling restarts.
    Planned,
    /// Like `Planned`, and nodes discover different keys at different times.
    Sets,
    /// Like `Planned`, and one message in a hundred is silently lost.
    Lossy,
    /// Nodes crash, and some restart.
    Crash,
    /// A node stalls for several seconds and resumes.
    Stall,
    /// The cluster is partitioned in two and healed.
    Partition,
    /// Partitions and further faults under the `majority` policy. No key may ever have two owners.
    Majority,
}

/// The classes that small seeds cycle through.
pub(super) const CLASSES: [Class; 6] =
    [Class::Planned, Class::Sets, Class::Lossy, Class::Crash, Class::Stall, Class::Partition];
/// Seeds from here on are of the class [`Class::Majority`].
pub(super) const MAJORITY_SEEDS: u64 = 1_000_000_000;

/// An operation on the cluster.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Op {
    /// Start a node (again). It gets a new incarnation.
    Start(usize),
    /// Make a node leave gracefully.
    Leave(usize),
    /// Make a node leave and restart the given number of ms after it has exited.
    Restart(usize, u64),
    /// Kill a node.
    Crash(usize),
    /// Stall a node for the given number of ms.
    Stall(usize, u64),
    /// Partition the nodes whose bits are set from the others.
    Cut(u32),
    /// Cut the link from one node to another in that direction only.
    Sever(usize, usize),
    /// Heal all partitions.
    Heal,
    /// Break the stream from one node to another for the given number of ms, losing in-flight messages.
    Break(usize, usize, u64),
    /// Add a key to a node's discovered set, or remove it.
    Discover(usize, usize, bool),
    /// Write a placement table that moves some keys, generated from this seed.
    WriteTable(u64),
    /// Let a node learn that the nodes whose bits are set lag.
    LearnLagging(usize, u32),
}

impl Op {
    /// How long the operation itself lasts.
    fn duration_ms(&self) -> u64 {
        match self {
            Self::Stall(_, duration_ms) | Self::Restart(_, duration_ms) => *duration_ms,
            _ => 0,
        }
    }
}

/// A key of the run.
#[derive(Debug, Clone, Copy)]
pub(super) struct KeyPlan {
    pub(super) domain: usize,
    pub(super) key: u64,
    pub(super) interval_ms: u64,
    /// A bit mask of the nodes that do not discover the key initially.
    pub(super) hidden: u32,
}

/// A whole run.
#[derive(Debug, Clone)]
pub(super) struct Script {
    pub(super) seed: u64,
    pub(super) class: Class,
    /// The total number of nodes in the run.
    pub(super) nodes: usize,
    /// Offset of each node's clock in ms.
    pub(super) skews: Vec<i64>,
    pub(super) keys: Vec<KeyPlan>,
    /// Every key of the first domain is scraped by two nodes.
    pub(super) replicas: bool,
    /// (ms since the start, operation), sorted by time.
    pub(super) ops: Vec<(u64, Op)>,
    pub(super) end_ms: u64,
}

/// The initial nodes have started by this time.
const WARM_UP_MS: u64 = 18_000;
/// The time that the cluster has to converge after the last operation.
const CONVERGENCE_MS: u64 = 22_000;
/// The longest time until a node learns which nodes lag.
const LAG_PROPAGATION_MS: u64 = 500;

/// Returns true for half of the planned runs.
fn has_replicas(seed: u64) -> bool {
    Script::class_of(seed) == Class::Planned && seed % 12 == 6
}

impl Script {
    /// Returns whether no other membership change happens near `at_ms`.
    pub(super) fn is_quiet_around(&self, at_ms: u64) -> bool {
        let changes_membership =
            |op: &Op| matches!(op, Op::Start(_) | Op::Leave(_) | Op::Restart(..) | Op::Crash(_));
        let near = self.ops.iter().filter(|(at, op)| changes_membership(op) && at.abs_diff(at_ms) < 15_000);
        near.count() <= 1
    }

    /// The class of a seed's run.
    pub(super) fn class_of(seed: u64) -> Class {
        if seed >= MAJORITY_SEEDS {
            return Class::Majority;
        }
        CLASSES[usize::try_from(seed % CLASSES.len() as u64).unwrap()]
    }

    /// The script of a seed.
    pub(super) fn from_seed(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let class = Self::class_of(seed);
        // Two replicas need two nodes while a third restarts.
        let initial_nodes = rng.random_range(2..=5).max(if has_replicas(seed) { 3 } else { 2 });
        let nodes = initial_nodes + 3;
        let mut script = Self {
            seed,
            class,
            nodes,
            skews: (0..nodes).map(|_| rng.random_range(-500..=500)).collect(),
            keys: Vec::new(),
            replicas: has_replicas(seed),
            ops: (0..initial_nodes)
                .map(|node| (if node == 0 { 0 } else { rng.random_range(0..2_000) }, Op::Start(node)))
                .collect(),
            end_ms: 0,
        };
        script.generate_keys(&mut rng);
        match class {
            Class::Planned if script.replicas => script.generate_spaced_changes(&mut rng, initial_nodes),
            Class::Planned | Class::Lossy | Class::Sets => {
                script.generate_changes(&mut rng, initial_nodes, 3..=8)
            }
            Class::Crash => script.generate_crashes(&mut rng, initial_nodes),
            Class::Stall => script.generate_stalls(&mut rng, initial_nodes),
            Class::Partition => script.generate_partition(&mut rng, initial_nodes),
            Class::Majority => script.generate_majority(&mut rng, initial_nodes),
        }
        if class == Class::Sets {
            script.generate_discoveries(&mut rng);
        }
        script.generate_stream_breaks(&mut rng);
        script.generate_tables();
        script.ops.sort_by_key(|(at, _)| *at);
        script.end_ms =
            script.ops.iter().map(|(at, op)| at + op.duration_ms()).max().unwrap() + CONVERGENCE_MS;
        script
    }

    fn generate_keys(&mut self, rng: &mut StdRng) {
        let domains = rng.random_range(1..=2);
        for _ in 0..rng.random_range(8..=30) {
            let hidden = match self.class {
                // One of the first two nodes, which usually stay, discovers every key.
                Class::Sets if rng.random_bool(0.5) => rng.random::<u32>() & !(1 << rng.random_range(0..2)),
                _ => 0,
            };
            self.keys.push(KeyPlan {
                domain: rng.random_range(0..domains),
                key: rng.random(),
                interval_ms: [3_000, 5_000, 10_000, 15_000][rng.random_range(0..4)],
                hidden,
            });
        }
        if self.replicas {
            let replicas = self
                .keys
                .iter()
                .filter(|plan| plan.domain == 0)
                .map(|plan| KeyPlan { domain: REPLICA_DOMAIN, ..*plan });
            self.keys.extend(replicas.collect::<Vec<_>>());
        }
    }

    /// Generates joins, leaves and restarts that always leave two nodes for two replicas: each departure
    /// completes before the next begins.
    fn generate_spaced_changes(&mut self, rng: &mut StdRng, initial_nodes: usize) {
        let mut at = WARM_UP_MS;
        let mut next = initial_nodes;
        let mut staying = initial_nodes;
        for _ in 0..rng.random_range(3..=7) {
            let node = rng.random_range(0..staying);
            let op = match rng.random_range(0..3) {
                0 if next < self.nodes => Op::Start(next),
                1 if staying > 3 => Op::Leave(staying - 1),
                _ => Op::Restart(node, rng.random_range(0..3_000)),
            };
            next += usize::from(matches!(op, Op::Start(_)));
            staying -= usize::from(matches!(op, Op::Leave(_)));
            at += if matches!(op, Op::Start(_)) {
                rng.random_range(0..3_000)
            } else {
                rng.random_range(12_000..18_000)
            };
            self.ops.push((at, op));
        }
    }

    /// Generates joins, leaves and restarts that often overlap.
    fn generate_changes(
        &mut self,
        rng: &mut StdRng,
        initial_nodes: usize,
        count: std::ops::RangeInclusive<u32>,
    ) {
        let mut at = WARM_UP_MS;
        let mut next = initial_nodes;
        let mut free: Vec<usize> = (0..initial_nodes).collect();
        for _ in 0..rng.random_range(count) {
            at += if rng.random_bool(0.3) { rng.random_range(0..300) } else { rng.random_range(500..12_000) };
            match rng.random_range(0..3) {
                0 if next < self.nodes => {
                    self.ops.push((at, Op::Start(next)));
                    next += 1;
                }
                1 if free.len() > 2 && self.class != Class::Sets => {
                    let node = free.swap_remove(rng.random_range(0..free.len()));
                    self.ops.push((at, Op::Leave(node)));
                }
                // In `Sets` runs the first two nodes stay, so that every key remains discovered.
                _ if free.len() > 1 && self.class != Class::Sets => {
                    let node = free.swap_remove(rng.random_range(0..free.len()));
                    self.ops.push((at, Op::Restart(node, rng.random_range(0..5_000))));
                }
                _ if free.len() > 2 => {
                    let node = free.swap_remove(rng.random_range(2..free.len()));
                    self.ops.push((at, Op::Leave(node)));
                }
                _ => {}
            }
        }
    }

    fn generate_crashes(&mut self, rng: &mut StdRng, initial_nodes: usize) {
        self.generate_changes(rng, initial_nodes, 0..=2);
        let at = rng.random_range(WARM_UP_MS..40_000);
        let node = rng.random_range(0..initial_nodes);
        self.ops.push((at, Op::Crash(node)));
        if rng.random_bool(0.5) {
            self.ops.push((at + rng.random_range(200..15_000), Op::Start(node)));
        }
        if initial_nodes > 3 && rng.random_bool(0.3) {
            let other = (node + 1) % initial_nodes;
            self.ops.push((at + rng.random_range(0..3_000), Op::Crash(other)));
        }
    }

    fn generate_stalls(&mut self, rng: &mut StdRng, initial_nodes: usize) {
        self.generate_changes(rng, initial_nodes, 0..=2);
        for _ in 0..rng.random_range(1..=2) {
            let duration_ms =
                [2_000, 4_000, 8_000, 20_000][rng.random_range(0..4)] + rng.random_range(0..1_000);
            self.ops.push((
                rng.random_range(WARM_UP_MS..45_000),
                Op::Stall(rng.random_range(0..initial_nodes), duration_ms),
            ));
        }
    }

    fn generate_partition(&mut self, rng: &mut StdRng, initial_nodes: usize) {
        let sides = rng.random_range(1..(1 << initial_nodes) - 1);
        let at = rng.random_range(WARM_UP_MS..30_000);
        self.ops.push((at, Op::Cut(sides)));
        let heal = at + rng.random_range(1_000..30_000);
        self.ops.push((heal, Op::Heal));
        if rng.random_bool(0.4) {
            self.ops.push((rng.random_range(at..heal + 5_000), Op::Start(initial_nodes)));
        }
    }

    /// Returns the number of initial nodes.
    pub(super) fn initial_nodes(&self) -> usize {
        self.nodes - 3
    }

    /// Returns the time at which all partitions have healed.
    pub(super) fn heal_ms(&self) -> u64 {
        self.ops.iter().filter(|(_, op)| *op == Op::Heal).map(|(at, _)| *at).max().unwrap_or(0)
    }

    /// Returns the time of the first operation after startup.
    pub(super) fn first_op_ms(&self) -> u64 {
        self.ops.iter().map(|(at, _)| *at).find(|at| *at > 2_000).unwrap_or(0)
    }

    pub(super) fn last_op_ms(&self) -> u64 {
        self.ops.iter().map(|(at, op)| at + op.duration_ms()).max().unwrap_or(0)
    }

    /// Returns the sides of the partition if one partition and its heal are the only disruption.
    pub(super) fn sole_partition(&self) -> Option<u32> {
        let mut cuts =
            self.ops.iter().filter_map(|(_, op)| if let Op::Cut(sides) = op { Some(*sides) } else { None });
        let is_other_disruption =
            |(at, op): &(u64, Op)| !matches!(op, Op::Cut(_) | Op::Heal | Op::Break(..)) && *at > 2_000;
        let sides = cuts.next().filter(|_| !self.ops.iter().any(is_other_disruption))?;
        cuts.next().is_none().then_some(sides)
    }

    /// Generates changing partitions, one-way link failures and concurrent membership changes.
    fn generate_majority(&mut self, rng: &mut StdRng, initial_nodes: usize) {
        let at = rng.random_range(WARM_UP_MS..30_000);
        let heal = at + rng.random_range(1_000..30_000);
        self.ops.push((at, Op::Cut(rng.random_range(1..(1 << initial_nodes) - 1))));
        self.ops.push((heal, Op::Heal));
        if rng.random_bool(0.3) {
            return;
        }
        if rng.random_bool(0.2) {
            // Add nodes to one side that are not voters yet when the partition begins.
            let since = rng.random_range(at - 4_000..at + 1_000);
            self.ops.extend((initial_nodes..self.nodes).map(|node| (since, Op::Start(node))));
        }
        for _ in 0..rng.random_range(1..=5) {
            let op_time_ms = rng.random_range(at - 8_000..heal + 5_000);
            let node = rng.random_range(0..initial_nodes);
            let op = match rng.random_range(0..8) {
                0 | 1 => Op::Start(rng.random_range(initial_nodes..self.nodes)),
                2 => Op::Crash(node),
                3 => Op::Start(node),
                4 => Op::Leave(node),
                5 => Op::Restart(node, rng.random_range(0..3_000)),
                6 if op_time_ms < heal => Op::Cut(rng.random_range(1..(1 << self.nodes) - 1)),
                _ if op_time_ms < heal => Op::Sever(node, rng.random_range(0..self.nodes)),
                _ => continue,
            };
            self.ops.push((op_time_ms, op));
        }
    }

    /// Generates keys that are discovered late, or that one node loses while others keep them.
    fn generate_discoveries(&mut self, rng: &mut StdRng) {
        for _ in 0..rng.random_range(3..15) {
            let node = rng.random_range(0..self.nodes);
            let key = rng.random_range(0..self.keys.len());
            let at = rng.random_range(WARM_UP_MS..50_000);
            self.ops.push((at, Op::Discover(node, key, rng.random_bool(0.6))));
        }
    }

    /// Generates placement tables in half of all runs, except `Majority` runs, which do not model their
    /// propagation time. A separate generator keeps the rest of a run identical with and without tables.
    fn generate_tables(&mut self) {
        if self.seed % 4 >= 2 || self.class == Class::Majority {
            return;
        }
        let mut rng = StdRng::seed_from_u64(self.seed ^ 0x7ab1e);
        for _ in 0..rng.random_range(1..=4) {
            self.ops.push((rng.random_range(2_000..45_000), Op::WriteTable(rng.random())));
        }
    }

    /// Lets changing sets of nodes lag until the last operation. Each change reaches the nodes with a delay.
    pub(super) fn with_lagging_nodes(mut self) -> Self {
        let mut rng = StdRng::seed_from_u64(self.seed ^ 0x1a6);
        let last_ms = self.end_ms - CONVERGENCE_MS;

        let mut changes = Vec::new();
        let mut at = 0;
        while at < last_ms {
            changes.push((at, rng.random()));
            at += rng.random_range(2_000..12_000);
        }
        changes.push((last_ms + LAG_PROPAGATION_MS, 0));

        for (at, lagging) in changes {
            for node in 0..self.nodes {
                let delay = rng.random_range(0..LAG_PROPAGATION_MS);
                self.ops.push((at + delay, Op::LearnLagging(node, lagging)));
            }
        }
        self
    }

    fn generate_stream_breaks(&mut self, rng: &mut StdRng) {
        for _ in 0..rng.random_range(0..12) {
            let (from, to) = (rng.random_range(0..self.nodes), rng.random_range(0..self.nodes));
            let at = rng.random_range(0..50_000);
            self.ops.push((at, Op::Break(from, to, rng.random_range(20..500))));
        }
    }
}

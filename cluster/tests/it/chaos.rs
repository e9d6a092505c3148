//! Seeded fault sequences with complete nodes on the in-memory network.
//! Streams break while they open, and nodes restart at each other's addresses. The simulation in `sharding`
//! covers the ownership rules; these tests cover the streams below them. `SIM_SEEDS=500` runs more seeds.

use std::time::Duration;

use cluster::{Clock, PartitionPolicy, memory::Network};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::{task::JoinHandle, time::sleep};

use crate::harness::{MemoryNode, MockComponent, clock, each_held_once, memory_addr as addr, participants};

const NODES: usize = 6;

/// Two more than nodes, so that an address is taken by another name now and then.
const ADDRESSES: u8 = 8;

const KEYS: u64 = 48;
const EVENTS: usize = 80;

/// The interval between ownership checks.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The faults in addition to broken streams and planned restarts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Faults {
    None,
    CrashesAndCuts,
}

struct Process {
    node: MemoryNode,
    component: MockComponent,
    leaving: Option<JoinHandle<()>>,
}

struct ChaosRun {
    seed: u64,
    rng: StdRng,
    network: Network,
    clock: Clock,
    policy: PartitionPolicy,
    faults: Faults,
    processes: Vec<Process>,
}

impl ChaosRun {
    async fn run(seed: u64, policy: PartitionPolicy, faults: Faults) {
        let (rng, network) = (StdRng::seed_from_u64(seed), Network::new());
        let mut run = Self { seed, rng, network, clock: clock(), policy, faults, processes: Vec::new() };
        for index in 0..NODES {
            let process = run.start(index);
            run.processes.push(process);
        }
        run.assert_converges().await;
        for _ in 0..EVENTS {
            run.inject_fault();
            let max_polls = [1, 5, 25, 150][run.rng.random_range(0..4)];
            let polls = run.rng.random_range(0..=max_polls);
            run.advance(polls).await;
        }
        run.heal();
        run.assert_converges().await;
        run.processes.iter().for_each(|process| process.node.crash());
    }

    /// Starts a node. With even seeds, gossip is disabled.
    fn start(&mut self, index: usize) -> Process {
        let has_gossip = self.seed % 2 == 1;
        let all: Vec<_> = (1..=ADDRESSES).map(addr).collect();
        let free =
            all.iter().filter(|address| self.processes.iter().all(|process| process.node.addr != **address));
        let free: Vec<_> = free.copied().collect();
        let address = free[self.rng.random_range(0..free.len())];
        let name = format!("n{index}");
        let node = MemoryNode::start_with(&self.network, &self.clock, &name, address, &all, |config| {
            config.partition_policy = self.policy;
            config.max_gossip_nodes = if has_gossip { NODES } else { 0 };
        });
        let component = MockComponent::claim(&node.cluster, "scrape", &keys(), 1_000);
        Process { node, component, leaving: None }
    }

    fn restart(&mut self, index: usize) {
        self.processes.remove(index).node.crash();
        let process = self.start(index);
        self.processes.insert(index, process);
    }

    fn inject_fault(&mut self) {
        let index = self.rng.random_range(0..NODES);
        let one = self.processes[index].node.addr;
        let other = self.processes[(index + self.rng.random_range(1..NODES)) % NODES].node.addr;
        // If no node stayed, the next ones would correctly start their own cluster.
        let may_stop_node = self.processes.iter().all(|process| process.leaving.is_none())
            && self.processes.iter().all(|process| participants(&process.node.cluster).len() > NODES / 2);
        match self.rng.random_range(0..if self.faults == Faults::None { 6 } else { 12 }) {
            0 => self.network.delay(Duration::from_millis(self.rng.random_range(0..30))),
            1 => (1..=ADDRESSES).for_each(|last| self.network.reset(one, addr(last))),
            2 if may_stop_node => {
                let cluster = self.processes[index].node.cluster.clone();
                self.processes[index].leaving = Some(tokio::spawn(async move {
                    cluster.leave(Duration::from_secs(10)).await;
                }));
            }
            6 if may_stop_node => self.restart(index),
            7 | 8 => self.network.cut(one, other),
            9 => self.network.stall(one),
            10 | 11 => self.heal(),
            _ => self.network.reset(one, other),
        }
    }

    fn heal(&self) {
        for one in (1..=ADDRESSES).map(addr) {
            self.network.resume(one);
            (1..=ADDRESSES).for_each(|last| self.network.heal(one, addr(last)));
        }
    }

    /// Advances time and restarts nodes that have left.
    async fn advance(&mut self, polls: u32) {
        for _ in 0..polls {
            sleep(POLL_INTERVAL).await;
            let has_left = |process: &Process| process.leaving.as_ref().is_some_and(JoinHandle::is_finished);
            if let Some(index) = self.processes.iter().position(has_left) {
                self.restart(index);
            }
            if self.policy == PartitionPolicy::Majority || self.faults == Faults::None {
                let mut held: Vec<_> = self.processes.iter().flat_map(|one| one.component.keys()).collect();
                held.sort_unstable();
                assert!(held.is_sorted_by(|a, b| a < b), "a key has two owners; {}", self.describe());
            }
        }
    }

    /// Asserts that the cluster converges within half a minute and stays converged for longer than any stream
    /// timeout.
    async fn assert_converges(&mut self) {
        let mut converged_seconds = 0;
        for _ in 0..42 {
            self.advance(50).await;
            converged_seconds = if self.is_converged() { converged_seconds + 1 } else { 0 };
            if converged_seconds == 12 {
                return;
            }
        }
        panic!("the cluster did not converge; {}", self.describe());
    }

    /// Returns whether every node sees all nodes with no surplus connections, and each key has one owner.
    fn is_converged(&self) -> bool {
        let is_connected = |process: &Process| {
            process.leaving.is_none()
                && participants(&process.node.cluster).len() == NODES
                && process.connections() == (NODES - 1) as f64
        };
        let components: Vec<_> = self.processes.iter().map(|process| &process.component).collect();
        self.processes.iter().all(is_connected) && each_held_once(&components, &keys())
    }

    fn describe(&self) -> String {
        let lines: Vec<_> = self.processes.iter().map(Process::describe).collect();
        format!("seed {}:\n{}", self.seed, lines.join("\n"))
    }
}

impl Process {
    fn connections(&self) -> f64 {
        self.node.metric("collector_cluster_connections").unwrap()
    }

    fn describe(&self) -> String {
        format!(
            "{}: {} connections, sees {:?}, holds {:?}, problem {:?}",
            self.node.addr,
            self.connections(),
            participants(&self.node.cluster),
            self.component.keys(),
            self.node.cluster.problem()
        )
    }
}

fn keys() -> Vec<u64> {
    (0..KEYS).collect()
}

/// Runs the seeds, or only `SIM_SEED`. Nodes use their own randomness, so reproducing a failure may take
/// several runs.
async fn run_seeds(policy: PartitionPolicy, faults: Faults) {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let seeds = number("SIM_SEED").map_or(0..number("SIM_SEEDS").unwrap_or(4), |seed| seed..seed + 1);
    for seed in seeds {
        ChaosRun::run(seed, policy, faults).await;
    }
}

#[tokio::test(start_paused = true)]
async fn broken_streams_and_planned_restarts_never_cause_two_owners() {
    run_seeds(PartitionPolicy::Both, Faults::None).await;
}

#[tokio::test(start_paused = true)]
async fn cluster_converges_after_crashes_and_partitions() {
    run_seeds(PartitionPolicy::Both, Faults::CrashesAndCuts).await;
}

#[tokio::test(start_paused = true)]
async fn majority_policy_never_causes_two_owners() {
    run_seeds(PartitionPolicy::Majority, Faults::CrashesAndCuts).await;
}

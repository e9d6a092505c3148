//! A cluster that runs the pipelines of `rig::comparison`. Each node has its own runtime, so it can be paused.

pub(super) mod machine;
mod outside;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::memory::Network;
use cluster::{Clock, Cluster};
use loadtest::clock::millis;
use prometheus::Registry;
use rig::chaos::NodeNumber;
use rig::comparison::{Input, Pipeline, Store};
use tokio::runtime::Handle;

use super::peers::Pods;
use super::process::Process;
use super::storage::Volumes;
use super::{READY_TIMEOUT, START_DELAY};
use crate::virtual_time::Log;
use machine::{Machine, STEP};
pub use outside::BackendFault;
use outside::{Outside, Upstream};

/// The time before the input in which the first nodes become ready.
const STARTUP: Duration = Duration::from_secs(20);

struct Node {
    process: Process<Outside>,
    machine: Machine,
}

pub struct Lockstep {
    /// The time since the Unix epoch.
    now: Duration,
    pipelines: Vec<&'static Pipeline>,
    nodes: BTreeMap<NodeNumber, Node>,
    paused: Option<NodeNumber>,
    /// Runs the pods that push.
    senders: Machine,
    outside: Arc<Outside>,
    network: Network,
    pods: Arc<Pods>,
    volumes: Volumes,
    logs: BTreeMap<String, Log>,
}

impl Lockstep {
    /// Starts the nodes and the input, and runs until the traffic begins.
    pub fn start(nodes: &[usize], pipelines: &[&'static Pipeline], input: Input) -> Self {
        let now = Duration::from_millis(input.start_ms as u64) - STARTUP;
        let outside =
            Outside { input, upstreams: <_>::default(), fault: <_>::default(), stores: <_>::default() };
        let log = Log::default();

        let mut cluster = Self {
            now,
            pipelines: pipelines.to_vec(),
            nodes: BTreeMap::new(),
            paused: None,
            senders: Machine::start(now, &log),
            outside: Arc::new(outside),
            network: Network::new(),
            pods: Arc::default(),
            volumes: Volumes::new(),
            logs: [("senders".to_owned(), log)].into(),
        };
        cluster.add(nodes);

        for pipeline in pipelines {
            for feed in pipeline.feeds() {
                for pushes in input.pushes(feed) {
                    cluster.senders.spawn(cluster.outside.clone().run_pod(pipeline.name, feed, pushes));
                }
            }
        }
        cluster.run_until(|cluster| millis(cluster.now) >= input.traffic_ms().start);
        cluster
    }

    /// Starts nodes with empty storage. They get requests once all of them are ready.
    pub fn add(&mut self, numbers: &[usize]) {
        let numbers = Vec::from_iter(numbers.iter().copied().map(NodeNumber));
        numbers.iter().for_each(|number| _ = self.pods.get_or_create(*number));
        self.wait(START_DELAY);

        numbers.iter().for_each(|number| self.launch(*number));
        self.run_until(|cluster| numbers.iter().all(|number| cluster.nodes[number].is_ready()));

        for number in numbers {
            let upstream = Upstream { sockets: self.volumes.path(number), is_paused: false };
            self.outside.upstreams.lock().insert(number, upstream);
        }
    }

    fn launch(&mut self, number: NodeNumber) {
        let machine = Machine::start(self.now, self.logs.entry(number.to_string()).or_default());
        let storage = self.volumes.path(number);
        let configure =
            |pipeline: &&Pipeline| pipeline.configuration(&outside::endpoints(&storage, pipeline.name));
        let text = self.pipelines.iter().map(configure).collect();

        let config = cluster::Config {
            cluster_name: format!("seed-{}", self.outside.input.seed),
            discovery: Some(self.pods.clone()),
            ..cluster::Config::new(number.to_string(), self.pods.get_or_create(number))
        };
        let process = machine.block_on(async {
            let (registry, handle) = (Registry::new(), Handle::current());
            let cluster =
                Cluster::start_in_memory(config, &self.network, Clock::system(), &registry, &handle);

            Process::start(cluster.unwrap(), self.outside.clone(), storage, text).await.unwrap()
        });
        self.nodes.insert(number, Node { process, machine });
    }

    /// Stops nodes as SIGTERM does. They get requests until they exit, and their storage is deleted.
    pub fn remove(&mut self, numbers: &[usize]) {
        let numbers = Vec::from_iter(numbers.iter().copied().map(NodeNumber));
        let shutdowns = Vec::from_iter(numbers.iter().map(|number| {
            let Node { process, machine } = &self.nodes[number];
            let process = process.clone();
            machine.spawn(async move { process.shut_down().await })
        }));
        self.run_until(|_| shutdowns.iter().all(|shutdown| shutdown.is_finished()));

        for (number, shutdown) in numbers.into_iter().zip(shutdowns) {
            let Node { process, machine } = self.nodes.remove(&number).unwrap();
            machine.block_on(async move {
                shutdown.await.unwrap().unwrap();
                drop(process);
            });

            self.network.crash(self.pods.get_or_create(number));
            self.outside.upstreams.lock().remove(&number);
            self.pods.delete(number);
            self.volumes.discard(number);
        }
    }

    /// Suspends a node as SIGSTOP does, while the others run.
    pub fn pause(&mut self, number: usize, length: Duration) {
        let set_paused = |cluster: &mut Self, is_paused: bool| {
            cluster.paused = is_paused.then_some(NodeNumber(number));
            cluster.outside.upstreams.lock().get_mut(&NodeNumber(number)).unwrap().is_paused = is_paused;
        };

        set_paused(self, true);
        self.wait(length);
        set_paused(self, false);
    }

    pub fn set_fault(&self, fault: Option<BackendFault>) {
        *self.outside.fault.lock() = fault;
    }

    pub fn wait(&mut self, length: Duration) {
        let end = self.now + length;
        self.run_until(|cluster| cluster.now >= end);
    }

    /// Runs until everything is due at the backends. Returns their content and the merged logs.
    pub fn finish(mut self) -> (BTreeMap<String, Store>, String) {
        self.run_until(|cluster| millis(cluster.now) >= cluster.outside.input.end_ms());

        (std::mem::take(&mut self.outside.stores.lock()), self.log())
    }

    fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        let deadline = self.now + READY_TIMEOUT;

        while !is_done(self) {
            assert!(self.now < deadline, "{}\nthe cluster is stuck", self.log());
            self.now += STEP;

            self.senders.step(self.now);
            let running = self.nodes.iter().filter(|(number, _)| Some(**number) != self.paused);
            running.for_each(|(_, node)| node.machine.step(self.now));
        }
    }

    fn log(&self) -> String {
        let mut lines = Vec::new();
        for (name, log) in &self.logs {
            lines.extend(log.text().lines().map(|line| line.replacen(' ', &format!(" {name} "), 1)));
        }

        lines.sort();
        lines.join("\n")
    }
}

impl Node {
    fn is_ready(&self) -> bool {
        self.machine.block_on(async { self.process.cluster.is_admitting() })
    }
}

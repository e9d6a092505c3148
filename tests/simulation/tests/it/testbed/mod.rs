//! A cluster in one runtime, on which the driver of `loadtest` performs its schedules.

mod config;
pub mod counters;
mod discovery;
#[cfg(unix)]
pub mod lockstep;
#[cfg(unix)]
pub mod pausable;
mod peers;
mod process;
pub mod pushes;
mod receiver;
mod storage;
pub mod stored;
mod surroundings;
mod targets;
pub mod traces;
pub mod traffic;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use cluster::memory::Network;
use cluster::{Clock, Cluster};
use futures_util::future::try_join_all;
use loadtest::clock::millis;
use loadtest::loss_model::SILENT_DETECTION_MS;
use loadtest::receiver::Endpoint;
use loadtest::targets::Scrape;
use parking_lot::Mutex;
use prometheus::Registry;
use rig::aggregation::AggregateCheck;
use rig::chaos::{Backend, Change, Fault, NodeNumber, Schedule, StepError, Testbed};
use rig::history::{DiscoveryUpdate, Settings};
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};

use peers::Pods;
use process::Process;
pub use receiver::Denial;
use storage::Volumes;
use surroundings::{Surroundings, Uplink};

/// The delay between two nodes, in each direction.
const LINK_DELAY: Duration = Duration::from_millis(1);
const SLOW_LINK_DELAY: Duration = Duration::from_millis(60);
/// The time until a process runs. Its start time identifies it, so this cannot be zero.
const START_DELAY: Duration = Duration::from_secs(1);
const READINESS_INTERVAL: Duration = Duration::from_millis(250);
/// Longer than any fault that keeps a node from becoming ready.
const READY_TIMEOUT: Duration = Duration::from_secs(600);
/// `probe_seq`, `up` and the four `scrape_*` series.
const PERMANENT_SERIES: usize = 6;

/// What a schedule leaves open.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    pub targets: usize,
    /// Whether the nodes also run `prometheus.aggregate`.
    pub aggregation: bool,
    /// Whether the nodes run the pipeline of [`traffic`] instead, which the driver cannot verify.
    pub traffic: bool,
    /// Whether the nodes run the pipeline of [`traces`] instead.
    pub traces: bool,
    /// Whether the nodes run the configuration of [`stored::StoredSeries`] instead, and write there.
    pub stored: bool,
    /// Whether the nodes run the pipeline of [`pushes`] instead, and write to its database.
    pub pushes: bool,
    pub crash: Crash,
    pub denial: Denial,
    pub slow_link: SlowLink,
}

/// What a slow link between nodes does to their frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlowLink {
    /// They take [`SLOW_LINK_DELAY`], at about 1 MB/s.
    Distant,
    /// They take that time one after another, so the link carries 16 frames per second.
    Congested,
}

/// What fails when a node is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// Its address refuses connections until it restarts there.
    Process,
    /// Its address falls silent, and it restarts at another one.
    Machine,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            targets: 12,
            aggregation: false,
            traffic: false,
            traces: false,
            stored: false,
            pushes: false,
            crash: Crash::Process,
            denial: Denial::Status(401),
            slow_link: SlowLink::Distant,
        }
    }
}

impl Options {
    /// Returns what the verifier must know. The remaining settings are the product's defaults.
    pub fn settings(self) -> Settings {
        Settings {
            targets: self.targets,
            samples_per_scrape: PERMANENT_SERIES,
            has_changing_series: true,
            discovery_ms: millis(discovery::REFRESH_INTERVAL),
            detection_ms: if self.crash == Crash::Machine { SILENT_DETECTION_MS } else { 0 },
            ..Settings::default()
        }
    }
}

pub struct SimulatedCluster {
    schedule: Schedule,
    surroundings: Arc<Surroundings>,
    backend: Arc<Backend>,
    pub totals: Arc<traffic::Totals>,
    pub stored: Arc<stored::StoredSeries>,
    aggregates: Option<AggregateCheck>,
    network: Network,
    pods: Arc<Pods>,
    processes: Mutex<BTreeMap<NodeNumber, Process>>,
    volumes: Volumes,
    /// What reloads and rollouts have changed so far.
    changes: Mutex<Vec<Change>>,
}

impl SimulatedCluster {
    pub fn new(schedule: &Schedule, options: Options) -> Self {
        let interval = Duration::from_millis(schedule.interval_ms);
        let totals = Arc::new(traffic::Totals::default());
        let stored = Arc::new(stored::StoredSeries::default());
        let backend = Arc::new(Backend::default());
        let aggregates = options
            .aggregation
            .then(|| AggregateCheck::in_memory(interval, receiver::AGGREGATES_URL.to_owned()));

        let surroundings = Arc::new(Surroundings {
            options,
            listed: Mutex::new(0..options.targets),
            discovery_updates: Mutex::default(),
            scrapes: Mutex::default(),
            receiver: if options.traffic {
                Endpoint::new(totals.clone())
            } else if options.stored {
                Endpoint::new(stored.clone())
            } else {
                Endpoint::new(backend.clone())
            },
            aggregate_receiver: aggregates.as_ref().map(|check| Endpoint::new(check.handler())),
            traces: traces::Traces::default(),
            pushes: pushes::Pushes::default(),
            faults: Mutex::default(),
        });

        let network = Network::new();
        network.delay(LINK_DELAY);

        Self {
            schedule: schedule.clone(),
            surroundings,
            backend,
            totals,
            stored,
            aggregates,
            network,
            pods: Arc::default(),
            processes: Mutex::default(),
            volumes: Volumes::new(),
            changes: Mutex::default(),
        }
    }

    /// Returns the process of a running node.
    pub fn process(&self, node: NodeNumber) -> Process {
        self.processes.lock()[&node].clone()
    }

    pub fn traces(&self) -> &traces::Traces {
        &self.surroundings.traces
    }

    pub fn pushes(&self) -> &pushes::Pushes {
        &self.surroundings.pushes
    }

    /// Holds back all traffic of a node, as a pause of its process does. Its timers keep running.
    pub async fn freeze(&self, node: NodeNumber, length: Duration) {
        let address = self.pods.get_or_create(node);
        *self.pushes().frozen.lock() = Some(node);
        self.network.stall(address);

        sleep(length).await;
        self.network.resume(address);
        *self.pushes().frozen.lock() = None;
    }

    /// Returns the sum of a counter over the running nodes.
    pub fn counter(&self, name: &str) -> f64 {
        self.processes.lock().values().map(|process| process.counter(name)).sum()
    }

    /// Starts a node without waiting until it is ready.
    pub async fn launch(&self, node: NodeNumber) -> Result<(), StepError> {
        let address = self.pods.get_or_create(node);
        sleep(START_DELAY).await;

        let config = cluster::Config {
            // The name determines the phases of the scrapes.
            cluster_name: format!("seed-{}", self.schedule.seed),
            discovery: Some(self.pods.clone()),
            ..cluster::Config::new(node.to_string(), address)
        };
        let cluster = Cluster::start_in_memory(
            config,
            &self.network,
            Clock::system(),
            &Registry::new(),
            &Handle::current(),
        )?;

        let uplink = Uplink::new(node, self.surroundings.clone());
        let process = Process::start(cluster, uplink, self.volumes.path(node), self.config()).await?;
        self.processes.lock().insert(node, process);
        Ok(())
    }

    pub async fn wait_until_ready(&self, node: NodeNumber) -> Result<(), StepError> {
        let ready = async {
            while !self.is_ready(node).await {
                sleep(READINESS_INTERVAL).await;
            }
        };

        let finished = timeout(READY_TIMEOUT, ready).await;
        finished.map_err(|_| format!("{node} is not ready: {:?}", self.process(node).problem()).into())
    }

    /// Begins a fault that lasts until the end of the test, unless [`Testbed::inject`] ends it.
    pub fn begin(&self, fault: Fault) {
        match fault {
            Fault::Stalls(_) => panic!("a simulated node cannot be suspended; use a process test"),
            Fault::SlowLinks => match self.surroundings.options.slow_link {
                SlowLink::Distant => self.network.delay(SLOW_LINK_DELAY),
                SlowLink::Congested => self.network.congest(SLOW_LINK_DELAY),
            },
            Fault::Partition(node) => self.change_links(node, Network::cut),
            _ => {}
        }
        self.surroundings.faults.lock().push(fault);
    }

    fn end(&self, fault: Fault) {
        match fault {
            Fault::SlowLinks => self.network.delay(LINK_DELAY),
            Fault::Partition(node) => self.change_links(node, Network::heal),
            _ => {}
        }
        self.surroundings.faults.lock().retain(|active| *active != fault);
    }

    fn change_links(&self, node: NodeNumber, change: fn(&Network, SocketAddr, SocketAddr)) {
        let own = self.pods.get_or_create(node);

        for other in Pods::possible_addresses().filter(|other| *other != own) {
            change(&self.network, own, other);
        }
    }

    fn config(&self) -> String {
        if self.surroundings.options.pushes {
            return self.pushes().config.lock().clone();
        }
        if self.surroundings.options.traces {
            return self.traces().config.lock().clone();
        }
        if self.surroundings.options.stored {
            return self.stored.config.lock().clone();
        }
        if self.surroundings.options.traffic {
            return traffic::config(self.schedule.interval_ms);
        }
        config::render(&self.schedule, self.aggregates.as_ref(), &self.changes.lock())
    }

    /// Ends a process. Tasks run their destructors when they end, which a killed process does not. They
    /// therefore lose their connections and their files first.
    async fn terminate(&self, node: NodeNumber, crash: Crash) -> Result<(), StepError> {
        let process = self.processes.lock().remove(&node).ok_or("the node is not running")?;
        let address = self.pods.get_or_create(node);

        process.uplink.sever();
        self.network.stall(address);
        self.volumes.snapshot(node).await?;
        process.abort();

        match crash {
            Crash::Process => self.network.crash(address),
            Crash::Machine => self.pods.delete(node),
        }
        Ok(())
    }
}

impl Testbed for SimulatedCluster {
    fn now_ms(&self) -> i64 {
        crate::virtual_time::now_ms()
    }

    fn backend(&self) -> &Backend {
        &self.backend
    }

    fn aggregates(&self) -> Option<&AggregateCheck> {
        self.aggregates.as_ref()
    }

    fn scrapes(&self, target: usize) -> Vec<Scrape> {
        self.surroundings.scrapes.lock().get(&target).cloned().unwrap_or_default()
    }

    fn discovery_updates(&self) -> Vec<DiscoveryUpdate> {
        self.surroundings.discovery_updates.lock().clone()
    }

    fn list_targets(&self, targets: Range<usize>) {
        *self.surroundings.listed.lock() = targets;
    }

    async fn start_cluster(&self, count: usize) -> Result<(), StepError> {
        try_join_all((1..=count).map(|node| self.start(NodeNumber(node)))).await.map(drop)
    }

    async fn start(&self, node: NodeNumber) -> Result<(), StepError> {
        self.launch(node).await?;
        self.wait_until_ready(node).await
    }

    async fn stop(&self, node: NodeNumber) -> Result<(), StepError> {
        self.process(node).shut_down().await?;
        self.terminate(node, Crash::Process).await?;
        self.pods.delete(node);
        Ok(())
    }

    async fn kill(&self, node: NodeNumber) -> Result<(), StepError> {
        self.terminate(node, self.surroundings.options.crash).await
    }

    fn delete_storage(&self, node: NodeNumber) -> Result<(), StepError> {
        self.volumes.discard(node);
        Ok(())
    }

    fn change_config(&self, change: Change) {
        self.changes.lock().push(change);
    }

    async fn reload(&self, node: NodeNumber) -> Result<(), StepError> {
        self.process(node).load(self.config()).await
    }

    async fn is_ready(&self, node: NodeNumber) -> bool {
        self.processes.lock().get(&node).is_some_and(|process| process.cluster.is_admitting())
    }

    async fn owned_targets(&self, node: NodeNumber) -> Option<Vec<usize>> {
        self.processes.lock().get(&node).map(Process::owned_targets)
    }

    async fn inject(&self, fault: Fault, length: Duration) -> Result<(), StepError> {
        self.begin(fault);
        sleep(length).await;
        self.end(fault);
        Ok(())
    }
}

//! One run of a collector: what `collector run` starts, without the listener and the self-monitoring.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use component::{Registration, Replicas, Services, Stability};
use lifecycle::{JoinGate, Shutdown};
use parking_lot::Mutex;
use rig::chaos::StepError;
use runtime::{Controller, Source};
use scrape::TargetRegistry;
use sink::BacklogWait;
use tokio::runtime::Handle;

use super::discovery::Discovery;
use super::surroundings::Uplink;
use super::{counters, pushes, targets, traces};

static FAMILIES: &[&[Registration]] =
    &[prometheus_components::COMPONENTS, otelcol_components::COMPONENTS, MOCKS];
static MOCKS: &[Registration] = &[
    Registration::of::<Discovery>(Replicas::Local),
    Registration::of::<counters::Source>(Replicas::Local),
    Registration::of::<pushes::Receiver>(Replicas::Local),
    Registration::of::<traces::Exporter>(Replicas::Local),
    Registration::of::<traces::Receiver>(Replicas::Local),
];

/// The defaults of the flags.
const SHUTDOWN: Shutdown =
    Shutdown { grace_period: Duration::from_secs(30), component_deadline: Duration::from_secs(600) };

pub struct Process<U = Uplink> {
    pub cluster: Cluster,
    pub uplink: Arc<U>,
    controller: Controller,
    targets: TargetRegistry,
    waiting_reason: Arc<Mutex<Option<String>>>,
}

impl<U> Clone for Process<U> {
    fn clone(&self) -> Self {
        Self {
            cluster: self.cluster.clone(),
            uplink: self.uplink.clone(),
            controller: self.controller.clone(),
            targets: self.targets.clone(),
            waiting_reason: self.waiting_reason.clone(),
        }
    }
}

impl<U: scrape::fetch::Transport + sink::Transport + 'static> Process<U> {
    /// Starts the components, and lets the node join in the background.
    pub async fn start(
        cluster: Cluster,
        uplink: Arc<U>,
        storage: PathBuf,
        config: String,
    ) -> Result<Self, StepError> {
        let targets = TargetRegistry::default();
        let services = Services::default()
            .with(targets.clone())
            .with(uplink.clone())
            .with::<Arc<dyn scrape::fetch::Transport>>(uplink.clone())
            .with::<Arc<dyn sink::Transport>>(uplink.clone());

        let controller = Controller::start(runtime::Options {
            families: FAMILIES,
            stability: Stability::GenerallyAvailable,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            storage,
            services: lifecycle::with_cluster(services, cluster.clone(), BacklogWait::default()),
            data: Handle::current(),
            cluster_name: cluster.name().to_owned(),
            removal_deadline: SHUTDOWN.component_deadline,
            on_logging: Arc::new(drop),
        })?;

        let process = Self { cluster, uplink, controller, targets, waiting_reason: Arc::default() };
        process.load(config).await?;
        process.admission().start();
        Ok(process)
    }

    fn admission(&self) -> JoinGate {
        let waiting_reason = self.waiting_reason.clone();

        JoinGate {
            controller: self.controller.clone(),
            cluster: self.cluster.clone(),
            on_waiting: Arc::new(move |reason| *waiting_reason.lock() = reason),
            data: Handle::current(),
            timeout: Duration::ZERO,
        }
    }

    pub async fn load(&self, config: String) -> Result<(), StepError> {
        self.controller.load(Source::text("config.alloy", config)).await?;
        self.cluster.set_config_hash(self.controller.config_hash().unwrap_or_default());
        Ok(())
    }

    /// Shuts down as after SIGTERM, and fails if SIGKILL would have followed.
    pub async fn shut_down(&self) -> Result<(), StepError> {
        let shutdown = SHUTDOWN.run(&self.controller, Some(&self.cluster), || (), async {});

        let finished = tokio::time::timeout(SHUTDOWN.grace_period, shutdown).await;
        finished.map_err(|_| "a node did not stop within its grace period".into())
    }

    /// Ends the tasks of a process that no longer has an effect on anything else.
    pub fn abort(self) {
        self.cluster.shutdown();
        tokio::spawn(async move { self.controller.shutdown(Duration::ZERO).await });
    }

    /// Returns why the node is not ready, if it reports a reason.
    pub fn problem(&self) -> Option<String> {
        self.waiting_reason.lock().clone().or_else(|| Some(self.cluster.problem()?.message.clone()))
    }

    pub fn owned_targets(&self) -> Vec<usize> {
        let local = self.targets.local_targets().into_iter().flat_map(|pool| pool.targets);
        let owned = local.filter(|target| target.status().owned);

        owned.map(|target| targets::number(target.labels.get("instance").unwrap())).collect()
    }

    /// Returns the sum of a counter over all components.
    pub fn counter(&self, name: &str) -> f64 {
        let families = self.controller.gather();
        let family = families.iter().find(|family| family.name() == name).expect(name);

        family.get_metric().iter().map(|metric| metric.get_counter().get_value()).sum()
    }
}

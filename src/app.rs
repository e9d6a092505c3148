//! The lifecycle of a running collector.
//!
//! Nothing starts until the configuration passes static validation. Startup order: the listener, the cluster
//! (as a viewer), the components, and finally admission to the cluster. Shutdown reverses it: hand over
//! targets, flush, leave the cluster, close the listener.

mod admission;
pub mod clustering;
mod delivered;
mod discovery;
mod expiry;
mod files;
mod narrate;
mod trust;

use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use component::Services;
use component::exporter::SelfMetrics;
use runtime::{Controller, Source};
use scrape::TargetBoard;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::watch;

use crate::cli::{RunFlags, colour, tell};
use crate::registry;
use crate::release::{COMMIT, DATE, VERSION};
use crate::shutdown::{Signals, Wish};
use admin::{Api, Door, Flows, Listener, Metrics, Phase, Places, Rates, Reloads};
use self_telemetry::logging::Logging;
use self_telemetry::scale::{LoadMetric, Node};
use self_telemetry::spans::Spans;

use admission::Admission;

/// How long a leaving node waits for its keys to be handed over.
const HANDOVER_DEADLINE: Duration = Duration::from_secs(10);
/// How long components may flush at exit, unless `--feature.component-shutdown-deadline` is lower. Together
/// with the handover, it stays below the 25 s budget for leaving and Kubernetes' 30 s grace period.
const FLUSH_DEADLINE: Duration = Duration::from_secs(13);

/// The options of a run.
pub struct Options {
    /// The command line.
    pub flags: RunFlags,
    /// The configuration file or directory.
    pub config: PathBuf,
    /// Whether to print the progress of joining to stderr.
    pub narrate: bool,
}

/// Runs the collector until it receives an exit signal.
///
/// # Errors
/// Startup failed. Configuration diagnostics are printed instead of returned.
pub fn run(options: Options) -> Result<ExitCode> {
    let source = Source::read(&options.config)?;
    let findings = runtime::validate(&source, registry::families(), options.flags.stability_level, VERSION);
    if findings.diagnostics.has_errors() {
        return Ok(refused(&findings.render(colour())));
    }
    let spans = Spans::new()?;
    let logging = Logging::install(spans.clone());
    files::raise_limit();
    let socket = admin::bind(&options.flags.listen_addr)?;
    let (control, data) = runtimes()?;
    let outcome = control.block_on(
        App { options, logging: logging.clone(), spans, data: data.handle().clone() }.run(source, socket),
    );
    // Flush buffered logs, in case the run ended before the `logging` block was applied.
    logging.release();
    data.shutdown_timeout(Duration::from_secs(1));
    control.shutdown_timeout(Duration::from_secs(1));
    outcome
}

/// Prints all configuration errors, and returns the failure exit code.
fn refused(findings: &str) -> ExitCode {
    tell(findings);
    tell("Error: could not perform the initial load successfully");
    ExitCode::FAILURE
}

/// Builds the control and data runtimes. The control runtime has its own thread, so that data load never
/// makes the node appear dead.
fn runtimes() -> Result<(Runtime, Runtime)> {
    let control = Builder::new_multi_thread()
        .worker_threads(1)
        .max_blocking_threads(4)
        .thread_name("control")
        .enable_all()
        .build()?;
    let data = Builder::new_multi_thread().thread_name("data").enable_all().build()?;
    Ok((control, data))
}

struct App {
    options: Options,
    logging: Logging,
    spans: Spans,
    data: Handle,
}

impl App {
    async fn run(self, source: Source, socket: std::net::TcpListener) -> Result<ExitCode> {
        tokio::spawn(self.logging.clone().release_in_time());
        let mut signals = Signals::listen()?;
        let address = socket.local_addr()?;
        let metrics = Arc::new(Metrics::new(VERSION, COMMIT, DATE)?);
        tokio::spawn(cluster::ClockMonitor::register(cluster::Clock::system(), metrics.registry())?.run());
        let clustering = clustering::start(&self.options, address, metrics.registry())?;
        let cluster = clustering.as_ref().map(|clustering| clustering.cluster.clone());
        let targets = TargetBoard::default();
        let gate = admin::gate::Gate::with_prefix(&self.options.flags.ui_path_prefix);
        let door = Door { gate, ..Door::default() };
        let controller = self.controller(address, cluster.clone(), &metrics, &targets, &door)?;
        let flags = &self.options.flags;
        let node = Node::new(targets.clone(), cluster.is_some(), flags.scale_series, flags.scale_samples);
        metrics.registry().register(Box::new(LoadMetric::new(node.clone())?))?;
        let phase = Phase::default();
        let reloads = Reloads::new(controller.clone(), &self.options.config);
        let api = Api {
            controller: controller.clone(),
            registrations: registry::all().into(),
            name: clustering::node_name(&self.options.flags.cluster).into(),
            reloads: reloads.clone(),
            logging: self.logging.clone(),
            cluster: cluster.clone(),
            targets,
            rates: Rates::default(),
            flows: Flows::default(),
            node,
            metrics,
            phase: phase.clone(),
            is_private: address.ip().is_loopback(),
            patience: admin::PATIENCE,
            has_support: !flags.disable_support_bundle,
            data: self.data.clone(),
        };
        self.data.spawn(api.rates.clone().run(controller.clone()));
        self.data.spawn(api.flows.clone().run(controller.clone()));
        self.spans.register(api.metrics.registry())?;
        self.data.spawn(self.spans.clone().run(controller.clone()));
        self.logging.register(api.metrics.registry())?;
        self.data.spawn(self.logging.clone().forward());
        if let Some(cluster) = &cluster {
            admin::answer_peers(&api, cluster);
        }
        let (stop, stopped) = watch::channel(false);
        let places = Places::new(net::server::admin_connection_limit(), api.metrics.registry())?;
        let gate = door.gate.clone();
        let listener = Listener::new(
            admin::routes(api.clone(), &self.options.flags.ui_path_prefix, self.options.flags.enable_pprof),
            clustering,
            places,
            door,
        );
        let serving = tokio::spawn(listener.serve(socket, stopped));
        tracing::info!(address = %address, version = VERSION, "listening");

        let code = match self.load(&controller, &source).await {
            Err(code) => code,
            Ok(()) => {
                gate.settle(&controller);
                self.data.spawn(gate.follow(controller.clone()));
                self.admit(&api);
                phase.ready();
                let telling = self.data.spawn(delivered::tell(controller.clone(), api.targets.clone()));
                let code = self.until_exit(&controller, &source, &reloads, &mut signals).await;
                telling.abort();
                code
            }
        };
        phase.leaving();
        tokio::select! {
            () = self.end(&controller, cluster.as_ref()) => {}
            // Unsent data is on disk, except for the last half second.
            () = signals.second_exit() => tracing::warn!("received a second exit signal; stopping immediately"),
        }
        stop.send_replace(true);
        serving.await.context("the listener stopped unexpectedly")??;
        Ok(code)
    }

    /// Loads the initial configuration. Any error prevents startup.
    async fn load(&self, controller: &Controller, source: &Source) -> Result<(), ExitCode> {
        match controller.load(source.clone()).await {
            Ok(report) => {
                if !report.warnings.diagnostics.is_empty() {
                    tell(report.warnings.render(colour()));
                }
                Ok(())
            }
            Err(error) => {
                self.logging.release();
                Err(refused(&error.render(colour())))
            }
        }
    }

    fn admit(&self, api: &Api) {
        let Api { controller, cluster: Some(cluster), targets, phase, .. } = api else { return };
        if self.options.narrate {
            tokio::spawn(narrate::tell(cluster.clone(), targets.clone()));
        }
        cluster.set_config_hash(controller.config_hash().unwrap_or_default());
        Admission {
            controller: controller.clone(),
            cluster: cluster.clone(),
            phase: phase.clone(),
            data: self.data.clone(),
            timeout: self.options.flags.cluster.discovery_timeout,
        }
        .start();
        let cluster = cluster.clone();
        let mut loads = controller.loads();
        tokio::spawn(async move {
            while loads.changed().await.is_ok() {
                let hash = loads.borrow_and_update().running_hash.clone();
                cluster.set_config_hash(hash.unwrap_or_default());
            }
        });
    }

    async fn until_exit(
        &self,
        controller: &Controller,
        source: &Source,
        reloads: &Reloads,
        signals: &mut Signals,
    ) -> ExitCode {
        let watching = runtime::watch(controller, source);
        loop {
            match signals.next().await {
                Wish::Exit => break,
                Wish::Reload => {
                    let reloads = reloads.clone();
                    self.data.spawn(async move { reloads.reload("SIGHUP").await });
                }
            }
        }
        watching.abort();
        ExitCode::SUCCESS
    }

    /// Hands targets over while the components still run, then flushes the components. The node leaves the
    /// cluster last: it transfers unsent data to peers, which hold back newer samples until it has left.
    async fn end(&self, controller: &Controller, cluster: Option<&cluster::Cluster>) {
        if let Some(cluster) = cluster {
            tracing::info!("leaving the cluster");
            let report = cluster.drain(HANDOVER_DEADLINE).await;
            if !report.drained {
                tracing::warn!(
                    targets = report.keys_left,
                    "some targets were not handed over before the deadline"
                );
            }
        }
        self.spans.hand_on();
        self.logging.hand_on();
        let deadline = FLUSH_DEADLINE.min(self.options.flags.component_shutdown_deadline);
        let unfinished = controller.shutdown(deadline).await;
        if !unfinished.is_empty() {
            tracing::warn!(components = unfinished.join(", "), "components did not stop before the deadline");
        }
        if let Some(cluster) = cluster {
            cluster.farewell().await;
        }
        tracing::info!("stopped");
    }

    fn controller(
        &self,
        address: std::net::SocketAddr,
        cluster: Option<cluster::Cluster>,
        metrics: &Arc<Metrics>,
        targets: &TargetBoard,
        door: &Door,
    ) -> Result<Controller> {
        let flags = &self.options.flags;
        let own = metrics.clone();
        let late = Arc::new(std::sync::OnceLock::<Controller>::new());
        let for_self = late.clone();
        let exposition = Arc::new(move || match for_self.get() {
            Some(controller) => admin::exposition_of(controller, &own),
            None => Bytes::new(),
        });
        let (for_components, data) = (late.clone(), self.data.clone());
        let answers = net::OwnAnswers::new(move |request| {
            admin::answered_by_component(for_components.get()?, &data, request)
        });
        let mut services = Services::default()
            .with(SelfMetrics { exposition, memory_addr: flags.memory_addr.as_str().into() })
            .with(targets.clone())
            .with(net::InternalAddress {
                name: flags.memory_addr.clone(),
                dial: loopback_of(address),
                own: door.own.clone(),
                answers,
            })
            .with(door.gate.clone())
            .with(scrape::ScrapeLimits { max_body_size: flags.scrape_max_body_size });
        if let Some(cluster) = cluster {
            let wait = prometheus_components::remote_write::BacklogWait(flags.cluster.backlog_wait);
            let claims = prometheus_components::scrape::ClaimDirectory::start(cluster.clone());
            services = services.with(cluster).with(wait).with(claims);
        }
        // Whichever component stored data first would create the directory with the default mode. An error
        // is left to the components that need the directory.
        drop(std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&flags.storage_path));
        let logging = self.logging.clone();
        let controller = Controller::start(runtime::Options {
            families: registry::families(),
            services,
            storage: flags.storage_path.clone(),
            stability: flags.stability_level,
            version: VERSION.to_owned(),
            cluster_name: flags.cluster.name.clone(),
            removal_deadline: flags.component_shutdown_deadline,
            data: self.data.clone(),
            on_logging: Arc::new(move |config| logging.apply(&config)),
        })?;
        let _ = late.set(controller.clone()); // only set here
        Ok(controller)
    }
}

/// Returns the address at which the process can reach its own listener.
fn loopback_of(address: std::net::SocketAddr) -> std::net::SocketAddr {
    // A wildcard listener also accepts IPv4, and containers often lack `::1`.
    let ip = if address.ip().is_unspecified() { std::net::Ipv4Addr::LOCALHOST.into() } else { address.ip() };
    (ip, address.port()).into()
}

//! The lifecycle of a running collector.
//!
//! Nothing starts until the configuration passes static validation. Startup order: the listener, the cluster
//! (as a viewer), the components, and finally admission to the cluster. Shutdown reverses it: hand over
//! targets, flush, leave the cluster, close the listener.

pub mod clustering;
mod credentials;
pub(crate) mod discovery;
mod expiry;
mod first_delivery;
mod heap;
mod join_progress;
mod unused_positions;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use component::Services;
use component::exporter::SelfMetrics;
use lifecycle::{JoinGate, Shutdown, aggregates};
use platform::fs::DirBuilderExt as _;
use runtime::{Controller, LoadError, Source};
use scrape::TargetRegistry;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::watch;

use crate::cli::{RunFlags, print_stderr, use_color};
use crate::registry;
use crate::release::{COMMIT, DATE, VERSION};
use crate::shutdown::{SignalAction, Signals};
use admin::{AccessControl, AllowedHosts, Api, ConnectionLimiter, Listener, Metrics, Phase, Rates, Reloader};
pub(crate) use credentials::read_cluster_key;
use node_state::NodeState;
use node_state::flows::Flows;
use node_state::peer_query::PEER_QUERY_TIMEOUT;
use self_telemetry::budget::Monitor;
use self_telemetry::logging::Logging;
use self_telemetry::scale::{LoadMetric, Node};
use self_telemetry::spans::Spans;

const LOAD_FAILURE: &str = "could not perform the initial load successfully";

/// The options of a run.
pub struct Options {
    /// The command line.
    pub flags: RunFlags,
    /// The configuration file or directory.
    pub config: PathBuf,
    /// Whether to print the progress of joining to stderr.
    pub print_join_progress: bool,
    /// The flags as the UI lists them.
    pub effective_flags: Vec<admin::Flag>,
}

/// Runs the collector until it receives an exit signal.
///
/// # Errors
/// Startup failed. Configuration diagnostics are not returned: they are printed until logging starts, and are
/// logged from then on.
pub fn run(options: Options) -> Result<ExitCode> {
    let source = options.flags.conversion.read_source(&options.config)?;
    let validation = runtime::validate(&source, registry::families(), options.flags.stability_level, VERSION);
    if validation.diagnostics.has_errors() {
        let diagnostics = config_lint::review(validation.diagnostics, &validation.sources);
        print_stderr(diagnostics.render(&validation.sources, use_color()));
        print_stderr(format_args!("Error: {LOAD_FAILURE}"));
        return Ok(ExitCode::FAILURE);
    }

    let spans = Spans::new()?;
    let logging = Logging::install(spans.clone());
    // Most systems have a soft limit of 1,024, which includes sockets. The Go runtime also raises it.
    if let Err(error) = platform::process::raise_open_files_limit() {
        tracing::warn!(%error, "failed to raise the open file limit");
    }
    let socket = admin::bind(&options.flags.listen_addr)?;
    start_profiler(options.flags.enable_pprof);
    if let Some(bytes) = options.flags.heap_sample_interval {
        profiler::set_heap_sample_interval(bytes);
    }
    let (control, data) = build_runtimes()?;
    let outcome = control.block_on(
        App { options, logging: logging.clone(), spans, data: data.handle().clone() }.run(source, socket),
    );
    // Flush buffered logs, in case the run ended before the `logging` block was applied.
    logging.release();
    data.shutdown_timeout(Duration::from_secs(1));
    control.shutdown_timeout(Duration::from_secs(1));
    outcome
}

/// Starts measuring CPU time by component. Heap stack traces are recorded only if profiles are served.
fn start_profiler(serves_profiles: bool) {
    if serves_profiles {
        profiler::enable_heap_stacks();
    }
    // Other platforms have no CPU sampling, which is not worth a warning at every start.
    if cfg!(target_os = "linux")
        && let Err(error) = profiler::start_cpu_sampling()
    {
        tracing::warn!(%error, "failed to start CPU sampling; CPU profiles and CPU time by component are unavailable");
    }
}

/// How many tasks a busy data thread polls before it checks timers and sockets. A poll may compress or parse
/// megabytes, so with tokio's default of 61, scrapes start late under overload.
const DATA_EVENT_INTERVAL: u32 = 7;

/// Builds the control and data runtimes. The control runtime has its own thread, so that data load never
/// makes the node appear dead.
fn build_runtimes() -> Result<(Runtime, Runtime)> {
    let control = Builder::new_multi_thread()
        .worker_threads(1)
        .max_blocking_threads(4)
        .thread_name("control")
        .on_thread_start(profiler::register_thread)
        .enable_all()
        .build()?;
    let data = Builder::new_multi_thread()
        .thread_name("data")
        .event_interval(DATA_EVENT_INTERVAL)
        .on_thread_start(profiler::register_thread)
        .enable_all()
        .build()?;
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
        tokio::spawn(self.logging.clone().release_after_timeout());
        let mut signals = Signals::listen()?;
        let address = socket.local_addr()?;
        let metrics = Arc::new(Metrics::new(VERSION, COMMIT, DATE)?);
        let monitor = Monitor::register(self.options.flags.memory_limit, metrics.registry())?;
        tokio::spawn(cluster::ClockMonitor::register(cluster::Clock::system(), metrics.registry())?.run());
        let clustering = clustering::start(&self.options, address, metrics.registry())?;
        let cluster = clustering.as_ref().map(|clustering| clustering.cluster.clone());
        let targets = TargetRegistry::default();
        let access_control = access_control(&self.options.flags, address);
        let writers = prometheus_components::remote_write::sent::WriterRegistry::default();
        let dead_letters = delivery::DeadLetterRegistry::default();
        dead_letters.register_metrics(metrics.registry())?;
        let inspection = prometheus_components::inspection::Inspection::default();
        let registries = Services::default()
            .with(inspection.clone())
            .with(targets.clone())
            .with(writers.clone())
            .with(dead_letters.clone())
            .with(alloy_positions::Inventory::read(&self.options.flags.storage_path));
        let alloy_positions = registries.get();
        let controller = self.controller(address, cluster.clone(), &metrics, registries, &access_control)?;
        let flags = &self.options.flags;
        let node = Node::new(targets.clone(), cluster.is_some(), flags.scale_series, flags.scale_samples);
        metrics.registry().register(Box::new(LoadMetric::new(node.clone())?))?;
        let phase = Phase::default();
        let reloader = Reloader::new(controller.clone(), &self.options.config);
        let name: Arc<str> = clustering::node_name(&self.options.flags.cluster).into();
        let state = NodeState {
            name: name.clone(),
            controller: controller.clone(),
            cluster: cluster.clone(),
            peer_timeout: PEER_QUERY_TIMEOUT,
            targets,
            writers,
            inspection,
            flows: Flows::new(name),
            data_runtime: self.data.clone(),
        };
        let api = Api {
            state,
            registrations: registry::families().iter().copied().flatten().collect(),
            reloader: reloader.clone(),
            logging: self.logging.clone(),
            rates: Rates::default(),
            dead_ends: admin::DeadEnds::default(),
            duplicates: diagnosis::duplicates::DuplicateScrapes::default(),
            history: admin::History::default(),
            dead_letters,
            flags: self.options.effective_flags.as_slice().into(),
            cardinality: admin::Cardinality::default(),
            node,
            metrics,
            phase: phase.clone(),
            support_bundle_enabled: !flags.disable_support_bundle,
        };
        admin::restore_records(&api, &flags.storage_path);
        self.data.spawn(api.rates.clone().run(controller.clone()));
        self.data.spawn(api.flows.clone().run(controller.clone()));
        self.data.spawn(api.dead_ends.clone().run(controller.clone(), api.targets.clone()));
        self.spans.register(api.metrics.registry())?;
        self.data.spawn(self.spans.clone().run(controller.clone()));
        self.logging.register(api.metrics.registry())?;
        self.data.spawn(self.logging.clone().forward());
        if let Some(cluster) = &cluster {
            admin::register_peer_handlers(&api, cluster);
            self.data.spawn(api.duplicates.clone().run(api.state.clone()));
        }
        let (stop, stopped) = watch::channel(false);
        let limiter = ConnectionLimiter::new(net::server::admin_connection_limit(), api.metrics.registry())?;
        let gate = access_control.gate.clone();
        let pprof =
            if self.options.flags.enable_pprof { admin::Pprof::Enabled } else { admin::Pprof::Disabled };
        let listener = Listener::new(
            admin::routes(api.clone(), &self.options.flags.ui_path_prefix, pprof),
            clustering,
            limiter,
            access_control,
            controller.clone(),
        );
        let server = tokio::spawn(listener.serve(socket, stopped));
        tracing::info!(address = %address, version = VERSION, "listening");
        monitor
            .start(heap::ProcessHeap { data: self.data.clone() })
            .context("failed to start the memory monitor")?;

        let started = std::time::SystemTime::now();
        let code = match self.load(&controller, &source).await {
            Err(code) => code,
            Ok(()) => {
                self_telemetry::budget::check_limit();
                gate.sync_with_config(&controller);
                self.data.spawn(gate.watch_config(controller.clone()));
                self.data.spawn_blocking({
                    let controller = controller.clone();
                    let storage = flags.storage_path.clone();
                    move || aggregates::end_orphans(&controller, &storage, started)
                });
                self.admit(&api);
                self.data.spawn(admin::History::record(api.clone()));
                phase.set_ready();
                let delivery_logger = self
                    .data
                    .spawn(first_delivery::log_first_delivery(controller.clone(), api.targets.clone()));
                let (exit, exited) = tokio::sync::oneshot::channel::<()>();
                let exited = async { drop(exited.await) };
                let report = alloy_positions
                    .map(|positions| self.data.spawn(unused_positions::report(positions, exited)));
                let code = self.run_until_exit(&controller, &source, &reloader, &mut signals).await;
                drop(exit);
                if let Some(report) = report {
                    drop(report.await);
                }
                delivery_logger.abort();
                code
            }
        };
        phase.set_leaving();
        tokio::select! {
            () = self.shut_down(&api) => {}
            // Unsent data is on disk, except for the last half second.
            () = signals.second_exit() => tracing::warn!("received a second exit signal; stopping immediately"),
        }
        stop.send_replace(true);
        server.await.context("the listener stopped unexpectedly")??;
        Ok(code)
    }

    /// Loads the initial configuration. Any error prevents startup.
    async fn load(&self, controller: &Controller, source: &Source) -> Result<(), ExitCode> {
        let error = match controller.load(source.clone()).await {
            Ok(report) => {
                report.warnings.diagnostics.iter().for_each(runtime::log_diagnostic);
                return Ok(());
            }
            Err(error) => error,
        };

        self.logging.release();
        if let LoadError::Rejected(findings) | LoadError::Degraded(findings) = &error {
            findings.diagnostics.iter().for_each(runtime::log_diagnostic);
            tracing::error!("{LOAD_FAILURE}");
        } else {
            tracing::error!(%error, "{LOAD_FAILURE}");
        }
        Err(ExitCode::FAILURE)
    }

    fn admit(&self, api: &Api) {
        let Api { state: NodeState { controller, cluster: Some(cluster), targets, .. }, phase, .. } = api
        else {
            return;
        };
        if self.options.print_join_progress {
            tokio::spawn(join_progress::print_progress(cluster.clone(), targets.clone()));
        }
        let publish_hashes = |cluster: &cluster::Cluster, status: &runtime::LoadStatus| {
            cluster.set_config_hash(status.running_hash.clone().unwrap_or_default());
            cluster.set_full_config_hash(status.full_hash.clone().unwrap_or_default());
        };
        let mut loads = controller.loads();
        publish_hashes(cluster, &loads.borrow_and_update());

        let phase = phase.clone();
        JoinGate {
            controller: controller.clone(),
            cluster: cluster.clone(),
            on_waiting: Arc::new(move |reason| phase.set_waiting(reason)),
            data: self.data.clone(),
            timeout: self.options.flags.cluster.discovery_timeout,
        }
        .start();
        let cluster = cluster.clone();
        tokio::spawn(async move {
            while loads.changed().await.is_ok() {
                publish_hashes(&cluster, &loads.borrow_and_update());
            }
        });
    }

    async fn run_until_exit(
        &self,
        controller: &Controller,
        source: &Source,
        reloader: &Reloader,
        signals: &mut Signals,
    ) -> ExitCode {
        let watcher = runtime::watch(controller, source);
        loop {
            match signals.next().await {
                SignalAction::Exit => break,
                SignalAction::Reload => {
                    let reloader = reloader.clone();
                    self.data.spawn(async move { reloader.reload(Signals::RELOAD_TRIGGER).await });
                }
            }
        }
        watcher.abort();
        ExitCode::SUCCESS
    }

    async fn shut_down(&self, api: &Api) {
        let flags = &self.options.flags;
        let shutdown = Shutdown {
            grace_period: flags.grace_period,
            component_deadline: flags.component_shutdown_deadline,
        };

        let flush_telemetry = || {
            self.spans.flush();
            self.logging.flush_forwarded();
            api.flows.end_step_now(&api.controller);
        };
        let hand_over_records = admin::hand_over_records(api, &flags.storage_path);
        shutdown.run(&api.controller, api.cluster.as_ref(), flush_telemetry, hand_over_records).await;
    }

    fn controller(
        &self,
        address: std::net::SocketAddr,
        cluster: Option<cluster::Cluster>,
        metrics: &Arc<Metrics>,
        registries: Services,
        access_control: &AccessControl,
    ) -> Result<Controller> {
        let flags = &self.options.flags;
        let self_metrics = metrics.clone();
        let controller_cell = Arc::new(std::sync::OnceLock::<Controller>::new());
        let metrics_controller = controller_cell.clone();
        let exposition = Arc::new(move || match metrics_controller.get() {
            Some(controller) => admin::encode_metrics(controller, &self_metrics),
            None => Bytes::new(),
        });
        let (handler_controller, data) = (controller_cell.clone(), self.data.clone());
        let local_handler = net::InternalHandler::new(move |request| {
            admin::call_component(handler_controller.get()?, &data, request)
        });
        let mut services = registries
            .with(SelfMetrics { exposition, memory_addr: flags.memory_addr.as_str().into() })
            .with(net::InternalAddress {
                name: flags.memory_addr.clone(),
                dial: loopback_address(address),
                connections: access_control.internal_connections.clone(),
                handler: local_handler,
            })
            .with(access_control.gate.clone())
            .with(component::discovery::DiscoveryGroups::default())
            .with(prometheus_components::operator::DiscoveryComponents(discovery_components::COMPONENTS))
            .with(prometheus_components::operator::FileAccessNamespaces(flags.file_access_namespaces.clone()))
            .with(prometheus_components::scrape::NodeName(clustering::node_name(&flags.cluster)))
            .with(scrape::ScrapeLimits { max_body_size: flags.scrape_max_body_size });
        if let Some(cluster) = cluster {
            let backlog_wait = lifecycle::BacklogWait(flags.cluster.backlog_wait);
            services = lifecycle::with_cluster(services, cluster, backlog_wait);
        }
        // Whichever component stored data first would create the directory with the default mode. An error
        // is left to the components that need the directory.
        drop(std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&flags.storage_path));
        if flags.storage_limit > 0
            && let Err(error) = delivery::limit_volume(&flags.storage_path, flags.storage_limit)
        {
            tracing::warn!(%error, "failed to apply --storage.limit, because --storage.path is not accessible");
        }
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
        })?
        .with_review(config_lint::review);
        let _ = controller_cell.set(controller.clone()); // only set here
        Ok(controller)
    }
}

/// Configures the access to the listener at `address`.
fn access_control(flags: &RunFlags, address: std::net::SocketAddr) -> AccessControl {
    let names = flags.allowed_hosts.iter().chain([&flags.listen_addr]).map(String::as_str);

    AccessControl {
        gate: admin::gate::Gate::with_prefix(&flags.ui_path_prefix),
        mode: flags.access,
        hosts: if address.ip().is_loopback() { AllowedHosts::only(names) } else { AllowedHosts::default() },
        ..AccessControl::default()
    }
}

/// Returns the address at which the process can reach its own listener.
pub(crate) fn loopback_address(address: std::net::SocketAddr) -> std::net::SocketAddr {
    // A wildcard listener also accepts IPv4, and containers often lack `::1`.
    let ip = if address.ip().is_unspecified() { std::net::Ipv4Addr::LOCALHOST.into() } else { address.ip() };
    (ip, address.port()).into()
}

//! The handle to a running graph. A single task, the [`crate::engine`], makes all changes to the graph. Reads
//! do not go through that task.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use component::{ComponentHttp, Health, Services, Tap, Wiring};
use component::{EndpointReport, SourceReport};
use parking_lot::RwLock;
use prometheus::proto::MetricFamily;
use self_metrics::{ItemTotals, NodeTotals};
use serde_json::Value as Json;
use syntax::{Diagnostics, Sources, Stability, StdlibOptions};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot, watch};

use crate::catalog::{Catalog, Families};
use crate::discoveries::{self, PendingDiscovery};
use crate::engine::{Command, Engine, LoadTrigger};
use crate::error::{LoadError, LoadReport};
use crate::evaluate::{Evaluator, ExportChanges, Logging};
use crate::graph::Graph;
use crate::info::{ComponentDetail, ComponentInfo};
use crate::metrics::Metrics;
use crate::plan::PlanRules;
use crate::readiness::{self, MissingBlock};
use crate::setting::{self, LoggingConfig, TracingConfig};
use crate::source::Source;
use crate::status::{LoadStatus, TargetCounts};

/// The capacity of the command queue. Further callers wait.
const COMMAND_QUEUE_CAPACITY: usize = 16;

/// The options of a controller.
pub struct Options {
    /// The components that configurations may use.
    pub families: Families,
    /// The minimum stability level that configurations may use.
    pub stability: Stability,
    /// The program's version, for `constants.version`.
    pub version: String,
    /// The parent of the components' data directories (`--storage.path`).
    pub storage: PathBuf,
    /// The shared services for components.
    pub services: Services,
    /// The runtime for components and the controller's own task.
    pub data: Handle,
    /// The cluster's name, for `alloy_config_hash`.
    pub cluster_name: String,
    /// How long components that a reload removes may take to finish.
    pub removal_deadline: Duration,
    /// Called with the logging settings after their first evaluation and on each change. Must return quickly.
    pub on_logging: Arc<dyn Fn(LoggingConfig) + Send + Sync>,
}

/// Extends the diagnostics of a load by advice about its source texts.
pub type Review = fn(Diagnostics, &Sources) -> Diagnostics;

/// The handle to a running graph. Clones share the graph, and dropping the last one stops all components.
#[derive(Clone)]
pub struct Controller {
    shared: Arc<Shared>,
    commands: mpsc::Sender<Command>,
}

/// A handle that does not keep the controller running.
pub(crate) struct WeakController {
    shared: Arc<Shared>,
    commands: mpsc::WeakSender<Command>,
}

impl WeakController {
    /// Returns a strong handle, unless the controller was shut down or all strong handles were dropped.
    pub fn upgrade(&self) -> Option<Controller> {
        let commands = self.commands.upgrade().filter(|commands| !commands.is_closed())?;
        Some(Controller { shared: self.shared.clone(), commands })
    }
}

/// The state shared by the engine and its handles.
pub(crate) struct Shared {
    pub graph: RwLock<Arc<Graph>>,
    pub status: watch::Sender<LoadStatus>,
    pub metrics: Arc<Metrics>,
    pub ledger: NodeTotals,
    pub data: Handle,
    pub review: OnceLock<Review>,
    pub target_counter: OnceLock<Box<dyn Fn() -> TargetCounts + Send + Sync>>,
    /// The warnings that the review has added for the running configuration.
    pub lints: RwLock<Vec<crate::Notice>>,
}

impl Controller {
    /// Starts a controller without a configuration.
    ///
    /// # Errors
    /// Fails if the controller's metrics cannot be registered, which does not happen in practice.
    pub fn start(options: Options) -> Result<Self, prometheus::Error> {
        let mut stdlib =
            syntax::stdlib::root(&StdlibOptions { stability: options.stability, version: options.version });
        if let Some(preview) = options.services.get::<crate::Preview>() {
            preview.apply(&mut stdlib);
        }
        let metrics = Arc::new(Metrics::new(options.cluster_name)?);
        let graph = Arc::new(Graph::default());
        let shared = Arc::new(Shared {
            graph: RwLock::new(graph),
            status: watch::Sender::new(LoadStatus::default()),
            metrics: metrics.clone(),
            data: options.data.clone(),
            ledger: NodeTotals::default(),
            review: OnceLock::new(),
            target_counter: OnceLock::new(),
            lints: RwLock::default(),
        });
        let wiring = Wiring::default();
        let evaluator = Evaluator {
            storage: options.storage,
            stability: options.stability,
            services: options.services.with(wiring.clone()).with(shared.ledger.clone()),
            wiring,
            metrics,
            changes: Arc::new(ExportChanges::default()),
            restarts: Arc::default(),
            logging: Logging::new(options.on_logging),
            serial: AtomicU64::new(0),
        };
        let rules =
            PlanRules { catalog: Catalog::new(options.families), stability: options.stability, stdlib };
        let engine = Engine::new(shared.clone(), evaluator, rules, options.removal_deadline);
        let (commands, command_receiver) = mpsc::channel(COMMAND_QUEUE_CAPACITY);
        options.data.spawn(engine.run(command_receiver));
        Ok(Self { shared, commands })
    }

    /// Applies `review` to the findings of every later load and reload. Only the first call has an effect.
    #[must_use]
    pub fn with_review(self, review: Review) -> Self {
        self.shared.review.get_or_init(|| review);
        self
    }

    /// Sets the function that provides [`Change::targets_before`](crate::Change::targets_before). Only the first
    /// call has an effect.
    pub fn count_targets_with(&self, counter: impl Fn(&Self) -> TargetCounts + Send + Sync + 'static) {
        let weak = Arc::downgrade(&self.shared);
        let commands = self.commands.downgrade();
        let count = move || Some(counter(&Self { shared: weak.upgrade()?, commands: commands.upgrade()? }));
        self.shared.target_counter.get_or_init(|| Box::new(move || count().unwrap_or_default()));
    }

    /// Replaces the running configuration and remembers its source for [`Controller::reload`]. Returns once
    /// new components have started and changes are applied. Removed components may still be shutting down.
    ///
    /// # Errors
    /// Returns the errors in the configuration. The previous one then keeps running, except after
    /// [`LoadError::Degraded`].
    pub async fn load(&self, source: Source) -> Result<LoadReport, LoadError> {
        self.command(|reply| Command::Load(source, LoadTrigger::User, reply)).await?
    }

    /// Loads a configuration whose file changed, possibly by accident.
    ///
    /// # Errors
    /// The errors of [`Controller::load`], and [`LoadError::Emptied`].
    pub(crate) async fn load_changed(&self, source: Source) -> Result<LoadReport, LoadError> {
        self.command(|reply| Command::Load(source, LoadTrigger::Watch, reply)).await?
    }

    /// Rereads the configuration from its last source and loads it.
    ///
    /// # Errors
    /// The errors of [`Controller::load`], or a read error.
    pub async fn reload(&self) -> Result<LoadReport, LoadError> {
        self.command(Command::Reload).await?
    }

    /// Stops all components, from sources to sinks, and then the controller. Components that do not finish
    /// within `deadline` are aborted, and their IDs are returned. Later calls immediately return an empty
    /// list.
    pub async fn shutdown(&self, deadline: Duration) -> Vec<String> {
        self.command(|reply| Command::Shutdown(deadline, reply)).await.unwrap_or_default()
    }

    async fn command<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> Command) -> Result<T, LoadError> {
        let (reply, response) = oneshot::channel();
        self.commands.send(command(reply)).await.map_err(|_| LoadError::Stopped)?;
        response.await.map_err(|_| LoadError::Stopped)
    }

    /// Whether all exports so far have reached the components that refer to them, and those have applied
    /// them.
    pub async fn is_converged(&self) -> bool {
        self.command(Command::IsConverged).await.unwrap_or(true)
    }

    /// Marks a component as degraded because a pipeline's data ends there, or with `None` removes the mark.
    /// `reason` is appended to the component's own health message. A failure takes precedence.
    pub fn set_dead_end(&self, id: &str, reason: Option<&str>) {
        if let Some(node) = self.graph().get(id) {
            node.live.set_dead_end(reason);
        }
    }

    /// Waits until the controller was shut down.
    pub async fn stopped(&self) {
        self.commands.closed().await;
    }

    /// Subscribes to the status of the last load.
    #[must_use]
    pub fn loads(&self) -> watch::Receiver<LoadStatus> {
        self.shared.status.subscribe()
    }

    /// Returns the hexadecimal SHA-256 of the running configuration and its modules, if one is running.
    #[must_use]
    pub fn config_hash(&self) -> Option<String> {
        self.shared.status.borrow().full_hash.clone()
    }

    /// Returns a handle that does not keep the controller running.
    pub(crate) fn downgrade(&self) -> WeakController {
        WeakController { shared: self.shared.clone(), commands: self.commands.downgrade() }
    }

    /// Returns the runtime for the controller's tasks.
    pub(crate) fn data(&self) -> &Handle {
        &self.shared.data
    }

    fn graph(&self) -> Arc<Graph> {
        self.shared.graph.read().clone()
    }
}

/// Methods for inspecting components.
impl Controller {
    /// All components in evaluation order, custom ones and those in modules included.
    #[must_use]
    pub fn components(&self) -> Vec<ComponentInfo> {
        let graph = self.graph();
        graph.listed().map(|node| ComponentInfo::from_node(&graph, node)).collect()
    }

    /// Returns the global IDs of all components, without custom ones.
    #[must_use]
    pub fn component_ids(&self) -> Vec<Arc<str>> {
        self.graph().components().map(|node| node.id.clone()).collect()
    }

    /// Returns the components, configuration blocks and loops of the files with their values, in evaluation
    /// order.
    #[must_use]
    pub fn evaluated_blocks(&self) -> Vec<crate::EvaluatedBlock> {
        crate::info::evaluated::blocks(&self.graph())
    }

    /// Returns the arguments, blocks and components of the running configuration that have no effect.
    #[must_use]
    pub fn notices(&self) -> Vec<crate::Notice> {
        self.graph().notices().to_vec()
    }

    /// Returns the warnings of the [`Review`] about the running configuration.
    #[must_use]
    pub fn lints(&self) -> Vec<crate::Notice> {
        self.shared.lints.read().clone()
    }

    /// Returns the file and line of a block in a component. Each element of `path` is the name of a nested
    /// block, and its index among the blocks with that name.
    #[must_use]
    pub fn block_location(&self, id: &str, path: &[(&str, usize)]) -> Option<String> {
        let graph = self.graph();
        let node = graph.get(id)?;

        let mut block = &*node.block;
        for &(name, index) in path {
            block = block.body.blocks().filter(|nested| nested.full_name() == name).nth(index)?;
        }
        Some(crate::info::location(node, block))
    }

    /// A component by its global ID, with arguments, exports and debug info. Waits up to a second for a busy
    /// component.
    pub async fn component(&self, id: &str) -> Option<ComponentDetail> {
        let graph = self.graph();
        let node = graph.get(id).filter(|node| node.kind.is_listed())?;

        let mut detail = ComponentDetail::from_node(&graph, node).await;
        for lint in self.lints().into_iter().filter(|lint| lint.id == node.id) {
            detail.notices.push(lint.diagnostic);
        }
        Some(detail)
    }

    /// Returns a component's last good arguments by global ID, for callers that can downcast them.
    #[must_use]
    pub fn arguments(&self, id: &str) -> Option<Arc<dyn component::ErasedArguments>> {
        let graph = self.graph();
        let node = graph.get(id).filter(|node| node.kind.is_listed())?;
        node.live.arguments()
    }

    /// Returns whether the source of a component's block, including its comments, contains `text`.
    #[must_use]
    pub fn block_contains(&self, id: &str, text: &str) -> bool {
        let graph = self.graph();
        let source = graph.get(id).and_then(|node| {
            let file = graph.sources.get(node.block.file())?;
            file.get(node.block.span().range())
        });

        source.is_some_and(|source| source.contains(text))
    }

    /// Returns a component's exports by global ID.
    #[must_use]
    pub fn exports(&self, id: &str) -> Option<syntax::Value> {
        let graph = self.graph();
        let node = graph.get(id).filter(|node| node.kind.is_listed())?;
        node.live.exports()
    }

    /// Returns a component's live debugging tap by global ID, or `None` if it is not running.
    #[must_use]
    pub fn tap(&self, id: &str) -> Option<Tap> {
        let graph = self.graph();
        let node = graph.get(id).filter(|node| node.kind.is_listed())?;
        Some(node.live.control()?.tap().clone())
    }

    /// Returns whether the `livedebugging` block enables live debugging, or `None` if there is no such block.
    #[must_use]
    pub fn live_debugging(&self) -> Option<bool> {
        self.graph().nodes().iter().find_map(|node| setting::live_debugging(&*node.live.arguments()?))
    }

    /// Returns the settings of the `tracing` block, or `None` if there is no such block.
    #[must_use]
    pub fn tracing(&self) -> Option<TracingConfig> {
        self.graph().nodes().iter().find_map(|node| setting::tracing(&*node.live.arguments()?))
    }

    /// Returns each component's global ID and the number of items it has forwarded since it was built, by
    /// kind.
    #[must_use]
    pub fn sent(&self) -> Vec<(String, Vec<(&'static str, u64)>)> {
        let graph = self.graph();
        let sent = graph
            .components()
            .filter_map(|node| Some((node.id.to_string(), node.live.control()?.tap().sent())));
        sent.collect()
    }

    /// Returns the health of a component.
    #[must_use]
    pub fn health(&self, id: &str) -> Option<Health> {
        let graph = self.graph();
        Some(crate::info::health_of(&graph, graph.get(id)?))
    }

    /// Returns the accounts of all components, including those that have just been removed.
    #[must_use]
    pub fn ledger(&self) -> &NodeTotals {
        &self.shared.ledger
    }

    /// Returns the account of a component, or `None` if it is not running.
    #[must_use]
    pub fn account(&self, id: &str) -> Option<ItemTotals> {
        Some(self.graph().get(id)?.live.control()?.account().clone())
    }

    /// Returns the endpoints of all writers, each with the ID of its component.
    #[must_use]
    pub fn endpoints(&self) -> Vec<(String, EndpointReport)> {
        let mut endpoints = Vec::new();
        for node in self.graph().components() {
            let reports = node.live.control().map(|control| control.endpoints()).unwrap_or_default();
            endpoints.extend(reports.into_iter().map(|report| (node.id.to_string(), report)));
        }
        endpoints
    }

    /// Returns the logs that a component reads, or `None` if it is not running or is busy for a second.
    pub async fn log_sources(&self, id: &str) -> Option<Vec<SourceReport>> {
        let control = self.graph().get(id)?.live.control()?;
        control.sources().await
    }

    /// Returns a component in the JSON format of Alloy's API.
    pub async fn component_json(&self, id: &str) -> Option<Json> {
        Some(self.component(id).await?.to_json())
    }

    /// Returns the global IDs of the unhealthy components for which `/-/healthy` fails.
    #[must_use]
    pub fn unhealthy(&self) -> Vec<String> {
        let graph = self.graph();
        let unhealthy = graph.listed().filter(|node| node.live.health().fails_probe());
        unhealthy.map(|node| node.id.to_string()).collect()
    }

    /// Returns the ID and health of a component that delays readiness: either others are waiting for its
    /// first exports, or it failed to build after waiting itself.
    #[must_use]
    pub fn readiness_blocker(&self) -> Option<(String, Health)> {
        readiness::blocker(&self.graph())
    }

    /// Returns the blocks that lack usable content from a server: `remotecfg` without a configuration, a
    /// component of remote content that clustering needs and that could not be built, and a `foreach` with
    /// an invalid collection. Unlike a [`Controller::readiness_blocker`], they matter for readiness only if
    /// other nodes run them.
    #[must_use]
    pub fn missing_blocks(&self) -> Vec<MissingBlock> {
        readiness::missing_blocks(&self.graph())
    }

    /// Returns whether the block with this global ID has started, or `None` if there is no such block.
    #[must_use]
    pub fn is_running(&self, id: &str) -> Option<bool> {
        self.graph().get(id).map(|node| readiness::is_running(node))
    }

    /// The discovery components without a current result that clustered components depend on.
    #[must_use]
    pub fn pending_discoveries(&self) -> Vec<PendingDiscovery> {
        discoveries::pending(&self.graph())
    }

    /// The clustered components among `sources` and those that depend on them.
    #[must_use]
    pub fn clustered_dependents(&self, sources: &[&str]) -> BTreeSet<String> {
        discoveries::clustered_dependents(&self.graph(), sources)
    }

    /// Routes a `path` under `/api/v0/component/` to the component with the longest matching ID. Returns its
    /// handler and the remaining path, with a leading slash.
    #[must_use]
    pub fn http_handler(&self, path: &str) -> Option<(Arc<dyn ComponentHttp>, String)> {
        let graph = self.graph();
        let path = path.trim_start_matches('/');
        let subpath = |id: &str| match path.strip_prefix(id)? {
            "" => Some("/".to_owned()),
            rest if rest.starts_with('/') => Some(rest.to_owned()),
            _ => None,
        };
        let matching = graph.components().filter_map(|node| Some((node.id.len(), node, subpath(&node.id)?)));
        let (_, node, rest) = matching.max_by_key(|(length, _, _)| *length)?;
        Some((node.live.control()?.http()?, rest))
    }

    /// Gathers the metrics of the controller and all components, with one family per name, sorted by name.
    #[must_use]
    pub fn gather(&self) -> Vec<MetricFamily> {
        self.shared.metrics.gather(&self.graph(), self.config_hash().as_deref())
    }

    /// Returns the source of the running configuration and its imports, with each byte of a secret replaced
    /// by `x`.
    #[must_use]
    pub fn sources(&self) -> Sources {
        let graph = self.graph();
        let secrets = crate::info::source_secrets(&graph);
        let secrets = |name: &str| secrets.get(name).map_or(&[][..], Vec::as_slice);
        let redact =
            |name: &str, text: &str| syntax::with_fixed_masks(text, &syntax::redacted(text, secrets(name)));

        graph.sources.iter().map(|(name, text)| (name, redact(name, text))).collect()
    }
}

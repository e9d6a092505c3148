//! Evaluates a single node: builds its scope from its dependencies, decodes its arguments, and builds the
//! component from its first valid arguments. This blocks the thread. [`crate::engine`] schedules evaluations.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use attribution::CostOwner;
use component::{ClassifiedError, ErasedArguments, Host, Registration, Services, Wiring, panic_message};
use parking_lot::Mutex;
use syntax::{Diagnostic, Diagnostics, Stability, Value, Warnings};
use tokio::sync::Notify;
use tracing::field::Empty;

use crate::failure::{FailedStep, Failure};
use crate::footprint;
use crate::graph::{Graph, MissingExports, Node};
use crate::live::InstanceState;
use crate::metrics::Metrics;
use crate::plan::{Kind, ModuleValue, are_same_values, is_same_value, wrap_argument};
use crate::restart::Restarts;
use crate::secret_flow;
use crate::setting::{LoggingConfig, Setting};
use crate::source_map::SourceMap;

/// The components whose exports changed and whose dependants have not been queued yet. Changes of one
/// component coalesce, so the size is bounded by the number of nodes.
#[derive(Default)]
pub(crate) struct ExportChanges {
    ids: Mutex<BTreeSet<Arc<str>>>,
    arrived: Notify,
}

impl ExportChanges {
    fn add(&self, id: Arc<str>) {
        self.ids.lock().insert(id);
        self.arrived.notify_one();
    }

    /// Waits until a change is recorded. Cancel-safe.
    pub async fn arrived(&self) {
        self.arrived.notified().await;
    }

    pub fn take(&self) -> BTreeSet<Arc<str>> {
        std::mem::take(&mut self.ids.lock())
    }
}

/// The callback that applies logging settings in the application.
type OnLogging = Arc<dyn Fn(LoggingConfig) + Send + Sync>;

/// The state that evaluations need in addition to the graph.
pub(crate) struct Evaluator {
    /// The parent of the components' data directories.
    pub storage: PathBuf,
    /// The minimum stability level that arguments may use.
    pub stability: Stability,
    pub services: Services,
    pub metrics: Arc<Metrics>,
    pub changes: Arc<ExportChanges>,
    pub restarts: Arc<Restarts>,
    /// Also among the `services`.
    pub wiring: Wiring,
    pub logging: Logging,
    /// The serial number of the next component instance.
    pub serial: AtomicU64,
}

/// Applies changed logging settings. This happens during evaluation, and the `logging` block is evaluated
/// first, so components built afterwards use the new settings.
pub(crate) struct Logging {
    on_change: OnLogging,
    last: Mutex<Option<LoggingConfig>>,
}

impl Logging {
    pub fn new(on_change: OnLogging) -> Self {
        Self { on_change, last: Mutex::new(None) }
    }

    /// Applies the arguments of a setting, if it is the `logging` block.
    fn set_from(&self, arguments: &dyn ErasedArguments) {
        if let Some(config) = arguments.as_any_ref().downcast_ref() {
            self.set(config);
        }
    }

    /// Applies the settings if they have changed.
    pub fn set(&self, config: &LoggingConfig) {
        let mut last = self.last.lock();
        if last.as_ref() != Some(config) {
            (self.on_change)(config.clone());
            *last = Some(config.clone());
        }
    }
}

/// The trigger of an evaluation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EvaluationTrigger {
    /// The configuration was loaded: components that exited or failed are rebuilt, and rejected arguments are
    /// retried.
    Load,
    /// A dependency has new exports, or the node's restart is due.
    Exports,
}

/// The result of an evaluation.
pub(crate) enum EvaluationOutcome {
    /// No further action is needed.
    Done,
    /// The component must be updated with these arguments.
    Changed(Arc<dyn ErasedArguments>),
    /// A component was built and must be started.
    Built,
    /// A module argument or export has a new value.
    ValueChanged,
    /// The set of blocks in the configuration has changed.
    NeedsReplan,
    /// The evaluation failed. The arguments, exports and component are unchanged.
    Failed(EvaluationFailure),
    /// A dependency has no exports yet.
    Awaiting,
}

/// Why an evaluation failed.
pub(crate) struct EvaluationFailure {
    pub step: FailedStep,
    /// The message for health and logs.
    pub reason: String,
    /// The diagnostics for the caller of the load. Empty if the cause was reported for another node.
    pub findings: Diagnostics,
}

impl EvaluationFailure {
    /// Attributes the failure to its node.
    pub fn of(self, node: Arc<Node>) -> Failure {
        Failure { node, step: self.step, reason: self.reason, findings: self.findings }
    }

    /// Masks the registered secrets, which components can quote in their errors.
    fn redacted(self) -> Self {
        let reason = syntax::mask_known_secrets(&self.reason).into_owned();
        Self { step: self.step, reason, findings: self.findings.redacted(&syntax::Sources::new()) }
    }

    /// Cites the user's own lines if the configuration was converted.
    fn relocated(self, map: &SourceMap) -> Self {
        let generated = self.findings.to_string();
        let findings = map.relocate_all(self.findings);

        Self { step: self.step, reason: self.reason.replacen(&generated, &findings.to_string(), 1), findings }
    }
}

impl From<Diagnostics> for EvaluationFailure {
    fn from(findings: Diagnostics) -> Self {
        Self { step: FailedStep::Arguments, reason: findings.to_string(), findings }
    }
}

/// Why an instance could not be built.
#[derive(Debug)]
enum BuildFailure {
    Error(component::BuildError),
    Panic(String),
}

impl From<component::BuildError> for BuildFailure {
    fn from(error: component::BuildError) -> Self {
        Self::Error(error)
    }
}

impl From<BuildFailure> for ClassifiedError {
    fn from(failure: BuildFailure) -> Self {
        match failure {
            BuildFailure::Error(error) => Self::from(error).context("building component"),
            BuildFailure::Panic(message) => format!("panicked: {message}").into(),
        }
    }
}

/// The outcome of evaluating a whole graph.
#[derive(Default)]
pub(crate) struct GraphEvaluation {
    pub warnings: Diagnostics,
    pub failures: Vec<Failure>,
    /// The pending updates: each node with its new arguments.
    pub updates: Vec<(Arc<Node>, Arc<dyn ErasedArguments>)>,
    /// Whether new scraping components were not built, because of a failure.
    pub is_incomplete: bool,
    /// The nodes whose definitions or items differ from those that the graph was built with.
    pub needs_replan: Vec<Arc<str>>,
}

impl Evaluator {
    /// Evaluates all nodes in order, continuing after errors. New scraping components come last, because they
    /// take over their targets when they are built. They are skipped if a failure `may_reject` the load.
    pub fn evaluate_all(&self, graph: &Graph, may_reject: impl Fn(&Failure) -> bool) -> GraphEvaluation {
        let _span = tracing::info_span!(target: "trace", "GraphEvaluate").entered();
        // A block whose arguments are unchanged does not apply them again.
        match graph.nodes().iter().find(|node| matches!(node.kind, Kind::Setting(Setting::Logging))) {
            Some(node) => node.live.arguments().iter().for_each(|last| self.logging.set_from(&**last)),
            None => self.logging.set(&LoggingConfig::default()),
        }

        let warnings = Warnings::new();
        let mut evaluation = GraphEvaluation::default();
        let is_new_scraper =
            |node: &Node| node.can_share() && node.dependents.is_empty() && node.live.control().is_none();
        let mut nodes = Vec::from_iter(graph.nodes().iter().map(|node| (is_new_scraper(node), node)));
        nodes.sort_by_key(|(is_last, _)| *is_last);

        for (is_last, node) in nodes {
            if is_last && evaluation.failures.iter().any(&may_reject) {
                evaluation.is_incomplete = true;
                break;
            }
            match self.evaluate(graph, node, EvaluationTrigger::Load, &warnings) {
                EvaluationOutcome::Done | EvaluationOutcome::ValueChanged | EvaluationOutcome::Awaiting => {}
                EvaluationOutcome::Built
                    if node.provides_module_source() && node.live.exports().is_some() =>
                {
                    evaluation.needs_replan.push(node.id.clone());
                }
                EvaluationOutcome::Built => {}
                EvaluationOutcome::NeedsReplan => evaluation.needs_replan.push(node.id.clone()),
                EvaluationOutcome::Changed(arguments) => evaluation.updates.push((node.clone(), arguments)),
                EvaluationOutcome::Failed(failure) => evaluation.failures.push(failure.of(node.clone())),
            }
        }
        evaluation.warnings.extend(warnings.take());
        evaluation
    }

    /// Evaluates one node and records its health, then restarts its component if that is due. Panics in
    /// component code count as errors.
    pub fn evaluate(
        &self,
        graph: &Graph,
        node: &Node,
        trigger: EvaluationTrigger,
        warnings: &Warnings,
    ) -> EvaluationOutcome {
        let span = tracing::info_span!(target: "trace", "EvaluateNode", node_id = &*node.id, error = Empty);
        let _entered = span.enter();
        let started_at = Instant::now();
        let is_component = matches!(node.kind, Kind::Component(_));
        let account = if is_component { CostOwner::named(&node.id) } else { CostOwner::UNATTRIBUTED };
        let evaluate = || account.scope(|| self.try_evaluate(graph, node, trigger, warnings));
        let outcome = catch_unwind(AssertUnwindSafe(evaluate));
        self.metrics.evaluated(&node.id, started_at.elapsed());
        let outcome = outcome.unwrap_or_else(|payload| {
            Err(failure_at_block(node, format!("panicked: {}", panic_message(&*payload)).into()))
        });
        let evaluated = outcome.unwrap_or_else(|failure| {
            let failure = failure.relocated(&node.module.source_map).redacted();
            span.record("error", &*failure.reason);
            node.live.evaluation_failed(failure.findings.error_kind().error(&failure.reason));
            EvaluationOutcome::Failed(failure)
        });
        let is_restarted = node.live.is_restart_due() && self.restart(graph, node);
        match evaluated {
            EvaluationOutcome::Failed(_) => evaluated,
            _ if is_restarted => EvaluationOutcome::Built,
            _ => evaluated,
        }
    }

    /// Replaces a failed instance, with the newest arguments or else the last ones that it accepted. Returns
    /// whether that succeeded; if not, another attempt is scheduled.
    fn restart(&self, graph: &Graph, node: &Node) -> bool {
        let (Kind::Component(registration), Some(newest), Some(failed)) =
            (node.kind, node.live.arguments(), node.live.control())
        else {
            return false; // It was never built: the evaluation itself was the retry.
        };
        let instantiate = |arguments: &Arc<dyn ErasedArguments>| {
            self.instantiate(graph, node, registration, arguments).map_err(ClassifiedError::from)
        };

        let mut built = instantiate(&newest);
        let rejection = built.as_ref().err().cloned();
        if rejection.is_some()
            && let Some(accepted) = failed.accepted_arguments().filter(|accepted| !accepted.equals(&*newest))
        {
            built = instantiate(&accepted);
        }
        match built {
            Ok((serial, instance)) => {
                node.live.restarted(serial, instance, rejection);
                tracing::info!(component_id = &*node.id, "component restarted");
                true
            }
            Err(failure) => {
                node.live.build_failed(&node.id, &failure, &self.restarts);
                false
            }
        }
    }

    fn try_evaluate(
        &self,
        graph: &Graph,
        node: &Node,
        trigger: EvaluationTrigger,
        warnings: &Warnings,
    ) -> Result<EvaluationOutcome, EvaluationFailure> {
        let inputs_before = node.live.replace_inputs(None);
        let exports = graph.exports_for(node);
        match &exports {
            Ok(exports) => secret_flow::mask(graph, node, exports),
            Err(_) => secret_flow::mask(graph, node, &graph.available_exports_for(node)),
        }

        let exports = match exports {
            Ok(exports) => exports,
            Err(MissingExports::NotBuilt(missing)) => return Err(missing_dependency_failure(node, &missing)),
            Err(MissingExports::Pending(dependency_id)) => {
                node.live.waiting_for(dependency_id);
                return Ok(EvaluationOutcome::Awaiting);
            }
        };
        let inputs: Vec<Value> = exports.iter().map(|(_, value)| value.clone()).collect();
        let is_unchanged = trigger == EvaluationTrigger::Load
            && node.is_unchanged
            && inputs_before.is_some_and(|before| are_same_values(&inputs, &before));
        let last = node.live.last();
        let cached = if is_unchanged { &last.arguments } else { &node.decoded };
        let arguments = cached.clone().map_or_else(|| self.decode(node, &exports, warnings), Ok)?;
        if let Some(import) = &node.pending_import {
            node.live.evaluated(Some(arguments));
            node.live.waiting_for(import.clone());
            return Ok(EvaluationOutcome::Awaiting);
        }
        let has_new_footprint =
            node.live.footprint().replace(footprint::derive(graph, node, &exports, &*arguments));
        if has_new_footprint && trigger == EvaluationTrigger::Exports {
            // A load evaluates the dependants anyway.
            self.changes.add(node.id.clone());
        }
        let is_same = last.arguments.is_some_and(|last| are_same_arguments(&*last, &*arguments))
            && !(has_new_footprint && node.can_share());
        let build = match (node.kind, last.instance_state) {
            (Kind::Component(registration), InstanceState::None) => Some(registration),
            (Kind::Component(registration), InstanceState::Exited)
                if !is_same || trigger == EvaluationTrigger::Load =>
            {
                Some(registration)
            }
            // Changing exports must not bypass the backoff.
            (Kind::Component(registration), InstanceState::Failed) if trigger == EvaluationTrigger::Load => {
                Some(registration)
            }
            _ => None,
        };
        let is_retried = last.is_rejected && trigger == EvaluationTrigger::Load;
        let evaluated = match build {
            Some(registration) => self.build(graph, node, registration, arguments)?,
            None if is_same && !is_retried => {
                node.live.evaluated(None);
                EvaluationOutcome::Done
            }
            None => {
                node.live.evaluated(Some(arguments.clone()));
                self.apply(node, arguments)
            }
        };
        node.live.replace_inputs(Some(inputs));
        if let Some(reason) = &node.rejection {
            node.live.evaluation_failed(ClassifiedError::from(&**reason));
        }
        Ok(evaluated)
    }

    fn decode(
        &self,
        node: &Node,
        exports: &[(&str, Value)],
        warnings: &Warnings,
    ) -> Result<Arc<dyn ErasedArguments>, Diagnostics> {
        let scope = node.scope.scope_with(exports.iter().cloned()).with_warnings(warnings);
        let mut arguments = node.kind.decode(&node.block, &scope, self.stability);
        if let Some(preview) = self.services.get::<crate::Preview>() {
            arguments = arguments.map_err(|findings| preview.tolerate(findings));
        }

        arguments.inspect_err(|findings| {
            // Only an environment variable is missing. Placeholder exports let the dependants run.
            if !findings.has_errors() {
                node.live.set_placeholder_exports(node.kind);
            }
        })
    }

    fn apply(&self, node: &Node, arguments: Arc<dyn ErasedArguments>) -> EvaluationOutcome {
        if matches!(node.kind, Kind::Foreach) {
            let directory = self.storage.join(&*node.id);
            crate::foreach::migrate_directories(&*arguments, node.secrets.is_some(), &directory);
        }
        match node.kind {
            Kind::Component(_) => EvaluationOutcome::Changed(arguments),
            Kind::Setting(_) => {
                self.logging.set_from(&*arguments);
                EvaluationOutcome::Done
            }
            Kind::Argument | Kind::Export => {
                let value = arguments
                    .as_any_ref()
                    .downcast_ref::<ModuleValue>()
                    .map(|module_value| module_value.value.clone());
                let value = value.unwrap_or_default();
                let is_argument = matches!(node.kind, Kind::Argument);
                node.live.publish_value(if is_argument { wrap_argument(value) } else { value });
                EvaluationOutcome::ValueChanged
            }
            Kind::Import(_) | Kind::Foreach if !node.is_static => EvaluationOutcome::NeedsReplan,
            Kind::Custom | Kind::Import(_) | Kind::Foreach => EvaluationOutcome::Done,
        }
    }

    fn build(
        &self,
        graph: &Graph,
        node: &Node,
        registration: &Registration,
        arguments: Arc<dyn ErasedArguments>,
    ) -> Result<EvaluationOutcome, EvaluationFailure> {
        let (serial, built) = self.instantiate(graph, node, registration, &arguments).map_err(|failure| {
            // A component that was built before and has failed has its restart scheduled already.
            let is_retried = matches!(failure, BuildFailure::Panic(_)) || node.live.is_restart_due();
            let reason = ClassifiedError::from(failure);
            if is_retried && node.live.control().is_none() {
                node.live.build_failed(&node.id, &reason, &self.restarts);
            }
            failure_at_block(node, reason)
        })?;
        node.live.built(serial, arguments, built);
        Ok(EvaluationOutcome::Built)
    }

    /// Builds an instance, which inherits the receivers of the node's previous one. Returns its serial number
    /// too.
    fn instantiate(
        &self,
        graph: &Graph,
        node: &Node,
        registration: &Registration,
        arguments: &Arc<dyn ErasedArguments>,
    ) -> Result<(u64, component::Instance), BuildFailure> {
        let serial = self.serial.fetch_add(1, Ordering::Relaxed);
        let host = self.host(graph, node, serial);
        let build = || match node.live.control() {
            Some(predecessor) => registration.rebuild(arguments, host, &predecessor),
            None => registration.build(arguments, host),
        };
        let built = catch_unwind(AssertUnwindSafe(build))
            .map_err(|payload| BuildFailure::Panic(panic_message(&*payload).to_owned()))?;
        Ok((serial, built?))
    }

    fn host(&self, graph: &Graph, node: &Node, serial: u64) -> Host {
        let live = Arc::downgrade(&node.live);
        let id = node.id.clone();
        let changes = self.changes.clone();
        let on_export = move |exports| {
            if live.upgrade().is_some_and(|live| live.export(serial, exports)) {
                changes.add(id.clone());
            }
        };
        let services = self.services.clone().with(node.live.footprint().clone());

        Host {
            id: node.id.clone(),
            module_path: node.module.label(),
            local_id: node.local_id().to_owned(),
            data_path: self.storage.join(&*node.id),
            configured_paths: graph.data_dirs(&self.storage),
            services,
            on_export: Arc::new(on_export),
        }
    }
}

/// Whether arguments are unchanged. Values passed through modules are compared strictly, because they may be
/// used in arithmetic, and `7 / 2` differs from `7.0 / 2`.
fn are_same_arguments(old: &dyn ErasedArguments, new: &dyn ErasedArguments) -> bool {
    match [old, new].map(|arguments| arguments.as_any_ref().downcast_ref::<ModuleValue>()) {
        [Some(old), Some(new)] => is_same_value(&new.value, &old.value),
        _ => old.equals(new),
    }
}

/// Reports an error without its own position at the block's header.
fn failure_at_block(node: &Node, reason: ClassifiedError) -> EvaluationFailure {
    let cause = reason.context("Failed to build component");
    let findings =
        Diagnostics::from(Diagnostic::caused_by(node.block.file(), node.block.header_span(), cause));
    EvaluationFailure { step: FailedStep::Build, ..findings.into() }
}

/// Builds the failure for a node whose dependency was never built. That error is reported for the dependency,
/// but this node's own structural errors can be reported now.
fn missing_dependency_failure(node: &Node, missing: &str) -> EvaluationFailure {
    let findings = syntax::check(node.kind.schema(), &node.block.body);
    EvaluationFailure {
        step: FailedStep::Dependency,
        reason: format!("references {missing}, which could not be built"),
        findings,
    }
}

//! The base for discovery components. An implementation provides arguments and a `refresh` method.
//!
//! This module schedules refreshes, keeps the previous targets after a failure, handles events during a
//! refresh, and provides health, metrics and debug info.

mod refreshes;
mod schedule;
mod sharing;

use std::future::{Future, pending};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use error_kind::{ClassifiedError, ErrorKind};
use model::{Labels, LabelsList};
use prometheus::Registry;
use syntax::{Block, Stability};
use tokio::time::{Instant, sleep_until};

use refreshes::RefreshMetrics;
pub use refreshes::{DurationSummary, counter};
use schedule::Schedule;
pub use sharing::DiscoveryGroups;
use sharing::{Group, Refresh, SharedRefresh, Turn};

use crate::component::{BuildError, Component, RunError};
use crate::context::{Context, Setup, WorkOutcome};
use crate::permission::Permission;
use crate::target::Target;
use crate::targets::Targets;

/// The delay between a detected change and the refresh, which lets the writer finish. Alloy's `local.file`
/// does the same.
const DEBOUNCE: Duration = Duration::from_millis(30);

/// The memory that a discovered target needs in the components that relabel it.
const DOWNSTREAM_TARGET_BYTES: usize = 512;

/// A source of targets.
pub trait Discovery: Sized + Send + 'static {
    /// The component's name.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// Whether components with equal arguments share their refreshes. This suits a discovery that polls a
    /// remote service, and whose result depends only on its arguments. It must not use [`Self::changed`].
    const SHARES_REFRESHES: bool = false;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// Metrics in addition to the common discovery metrics. They are created once and survive argument
    /// updates.
    type Metrics: Send + Sync + 'static;

    /// Registers the metrics.
    ///
    /// # Errors
    /// Fails if the registry rejects a metric.
    fn metrics(registry: &Registry) -> Result<Self::Metrics, prometheus::Error>;

    /// Passes the component's data directory, which may not exist yet, to a discovery that stores state. It
    /// is called once, before the first refresh. Only `metrics` survives argument updates.
    fn set_data_path(_metrics: &mut Self::Metrics, _data_path: &Path) {}

    /// See [`Component::permissions`].
    fn permissions(_arguments: Option<&Self::Arguments>) -> Vec<Permission> {
        Vec::new()
    }

    /// Creates the discovery without sending any requests.
    ///
    /// # Errors
    /// Fails if the arguments are unusable. The message names the argument.
    fn new(arguments: Self::Arguments) -> Result<Self, ClassifiedError>;

    /// Returns the refresh interval.
    fn interval(&self) -> Duration;

    /// Returns the minimum time between refreshes that changes trigger, which limits the cost of frequent
    /// changes.
    fn min_gap(&self) -> Duration {
        Duration::from_millis(250)
    }

    /// Describes the source for messages, such as a URL, files or names. Must not contain secrets.
    fn source(&self) -> String;

    /// Fetches the targets. The future is dropped if new arguments arrive or the component stops.
    fn refresh(&mut self, metrics: &Self::Metrics) -> impl Future<Output = RefreshResult> + Send;

    /// Waits for a change that warrants an early refresh. Must be cancel-safe.
    fn changed(&mut self) -> impl Future<Output = ()> + Send {
        pending()
    }
}

/// The targets that a refresh has found.
#[derive(Debug)]
pub enum DiscoveredTargets {
    /// The component compares these with the previous ones.
    Listed(Vec<Target>),
    /// The source already shares the unchanged chunks with its previous list, and has checked the memory
    /// budget.
    Incremental(LabelsList),
}

impl DiscoveredTargets {
    /// Returns a list that shares its unchanged chunks with `previous`.
    fn into_list(self, previous: &LabelsList) -> LabelsList {
        match self {
            Self::Listed(targets) => {
                let labels: Vec<Labels> = targets.into_iter().map(|target| target.0).collect();
                previous.updated(&labels)
            }
            Self::Incremental(list) => list,
        }
    }

    /// Copies the targets.
    #[must_use]
    pub fn to_vec(&self) -> Vec<Target> {
        match self {
            Self::Listed(targets) => targets.clone(),
            Self::Incremental(list) => list.iter().map(Target).collect(),
        }
    }
}

/// The result of a refresh.
#[derive(Debug, Default)]
pub struct RefreshResult {
    /// All targets, or `None` to keep the previous ones.
    pub targets: Option<DiscoveredTargets>,
    /// Errors, each with its location and cause. The component is unhealthy while there are any.
    pub failures: Vec<ClassifiedError>,
    /// A warning that is appended to the health message.
    pub warning: String,
}

impl RefreshResult {
    /// Creates the result of a failed refresh, which keeps the previous targets.
    pub fn failed(cause: impl Into<ClassifiedError>) -> Self {
        Self { failures: vec![cause.into()], ..Self::default() }
    }
}

/// The exports of every discovery component.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Exports {
    /// The discovered targets.
    pub targets: Targets,
}

/// Adapts a `Discovery` to the `Component` trait.
pub struct DiscoveryComponent<D: Discovery> {
    discovery: D,
    metrics: D::Metrics,
    refreshes: RefreshMetrics,
    schedule: Schedule,
    /// The components that share the refreshes of this one.
    group: Option<Arc<Group>>,
    /// The last warning, kept so that it is logged only once.
    warning: String,
    /// Whether the exported targets come from the last refresh.
    is_current: bool,
    /// The exported targets, with which the next list shares its unchanged chunks.
    exported: LabelsList,
    /// The kind of the error in `DebugInfo::arguments_error`.
    arguments_error_kind: ErrorKind,
}

/// The status of the discovery.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct DebugInfo {
    /// Number of exported targets.
    targets: usize,
    /// Duration of the last refresh.
    last_refresh_duration: Duration,
    /// Error of the last refresh, or empty if it succeeded.
    last_error: String,
    /// Reason why the newest arguments were rejected, or empty if they are in effect.
    arguments_error: String,
    /// Source of the exported targets, if it differs from the currently configured source.
    former_source: String,
}

impl<D: Discovery> Component for DiscoveryComponent<D> {
    const NAME: &'static str = D::NAME;
    const STABILITY: Stability = D::STABILITY;
    type Arguments = D::Arguments;
    type Exports = Exports;

    fn permissions(arguments: Option<&D::Arguments>) -> Vec<Permission> {
        D::permissions(arguments)
    }

    fn build(arguments: D::Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let group = Self::join_group(&arguments, setup);
        let discovery = D::new(arguments)?;
        let mut metrics = D::metrics(setup.registry()).map_err(BuildError::new)?;
        D::set_data_path(&mut metrics, setup.data_path());

        let mechanism = D::NAME.trim_start_matches("discovery.");
        let refreshes = RefreshMetrics::new(setup.registry(), mechanism).map_err(BuildError::new)?;
        Ok((
            Self {
                discovery,
                metrics,
                refreshes,
                schedule: Schedule::default(),
                group,
                warning: String::new(),
                is_current: false,
                exported: LabelsList::default(),
                arguments_error_kind: ErrorKind::Other,
            },
            Exports::default(),
        ))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut info = DebugInfo::default();
        loop {
            let refresh = match context.run_until_event(&info, self.refresh()).await {
                WorkOutcome::Done(refresh) => refresh,
                WorkOutcome::Update(arguments) => {
                    self.update(arguments, &mut info, &context);
                    continue;
                }
                WorkOutcome::Stop => return Ok(()),
            };

            let Refresh { started, next, .. } = refresh;
            self.publish(refresh, &mut info, &mut context);

            match context.run_until_event(&info, wait_for_refresh(&mut self.discovery, started, next)).await {
                WorkOutcome::Done(()) => {}
                WorkOutcome::Update(arguments) => self.update(arguments, &mut info, &context),
                WorkOutcome::Stop => return Ok(()),
            }
        }
    }
}

impl<D: Discovery> DiscoveryComponent<D> {
    fn join_group(arguments: &D::Arguments, setup: &Setup) -> Option<Arc<Group>> {
        let groups = setup.services().get::<DiscoveryGroups>().filter(|_| D::SHARES_REFRESHES)?;

        Some(groups.join(D::NAME, arguments))
    }

    /// Performs a refresh, unless another component of the group has a current result.
    async fn refresh(&mut self) -> Refresh {
        let Some(group) = self.group.clone() else { return self.perform_refresh().await };

        // A new job does not wait for the refresh in progress, which can be a long poll.
        if self.schedule.is_first_refresh()
            && let Some(shared) = group.latest()
        {
            return self.adopt(shared);
        }

        match group.turn().await {
            Turn::Adopt(shared) => self.adopt(shared),
            Turn::Perform(permit) => {
                let refresh = self.perform_refresh().await;
                permit.share(&refresh);
                refresh
            }
        }
    }

    async fn perform_refresh(&mut self) -> Refresh {
        let started = Instant::now();
        let RefreshResult { targets, mut failures, warning } = self.discovery.refresh(&self.metrics).await;
        let finished = Instant::now();

        self.schedule.record(&failures);
        let next = self.schedule.next_refresh(started, self.discovery.interval());

        let targets = targets.filter(|targets| match targets {
            DiscoveredTargets::Listed(listed) => is_admitted(&self.exported, listed.len(), &mut failures),
            DiscoveredTargets::Incremental(_) => true,
        });
        let targets = targets.map(|targets| targets.into_list(&self.exported));
        Refresh { targets, failures, warning, started, finished, next }
    }

    /// Takes over the refresh of another component.
    fn adopt(&mut self, SharedRefresh { mut refresh, known_targets }: SharedRefresh) -> Refresh {
        self.schedule.record(&refresh.failures);

        // A job that is added during an outage of the service starts with the targets of the other jobs.
        let targets = refresh.targets.take().or(known_targets.filter(|_| !self.schedule.has_succeeded()));
        // The list is shared, but each job relabels and scrapes its targets.
        refresh.targets =
            targets.filter(|list| is_admitted(&self.exported, list.len(), &mut refresh.failures));
        refresh
    }

    fn publish(&mut self, refresh: Refresh, info: &mut DebugInfo, context: &mut Context<Self>) {
        let Refresh { targets, failures, warning, started, finished, .. } = refresh;
        info.last_refresh_duration = finished - started;

        // If new arguments produce errors and no targets, keep the targets from the previous source.
        let targets = targets.filter(|discovered| {
            info.former_source.is_empty() || failures.is_empty() || !discovered.is_empty()
        });
        let ClassifiedError { kind: error_kind, message: error } = ClassifiedError::join(&failures);
        self.refreshes.observe(info.last_refresh_duration, !failures.is_empty());
        self.is_current = targets.is_some();
        if let Some(targets) = targets {
            info.targets = targets.len();
            info.former_source.clear();
            self.exported = targets;
            context.export(Exports { targets: Targets(self.exported.clone()) });
        }
        if error != info.last_error {
            let component = context.setup().id();
            if error.is_empty() {
                tracing::info!(component_id = component, "target discovery recovered");
            } else {
                let status = describe_stale_targets(info, self.is_current);
                tracing::warn!(component_id = component, error, targets = %status, "target discovery failed");
            }
        }
        info.last_error = error;

        // Rejected arguments take precedence over a failed refresh.
        let error_kind = if info.arguments_error.is_empty() { error_kind } else { self.arguments_error_kind };
        report_health(info, error_kind, &warning, self.is_current, context);
        if !warning.is_empty() && warning != self.warning {
            tracing::warn!(component_id = context.setup().id(), warning = %warning, "target discovery is degraded");
        }
        self.warning = warning;
    }

    /// Applies new arguments. The previous targets stay until a refresh with the new arguments replaces them.
    fn update(&mut self, arguments: D::Arguments, info: &mut DebugInfo, context: &Context<Self>) {
        let group = Self::join_group(&arguments, context.setup());

        match D::new(arguments) {
            Ok(discovery) => {
                self.group = group;
                self.schedule = Schedule::default();

                let previous_source = std::mem::replace(&mut self.discovery, discovery).source();
                if info.targets > 0
                    && info.former_source.is_empty()
                    && previous_source != self.discovery.source()
                {
                    info.former_source = previous_source;
                }
                info.arguments_error.clear();
            }
            Err(error) => {
                tracing::error!(
                    component_id = context.setup().id(),
                    error = error.message,
                    "invalid arguments; keeping the last valid ones"
                );
                context.health().update_failed(error.clone().context("keeping the last valid arguments"));
                self.arguments_error_kind = error.kind;
                info.arguments_error = error.message;
            }
        }
    }
}

fn report_health<D: Discovery>(
    info: &DebugInfo,
    error_kind: ErrorKind,
    warning: &str,
    is_current: bool,
    context: &Context<DiscoveryComponent<D>>,
) {
    if !info.arguments_error.is_empty() {
        let error = error_kind.error(&info.arguments_error);
        context.health().broken(error.context("keeping the last valid arguments"));
    } else if !info.last_error.is_empty() {
        let error = error_kind.error(&info.last_error);
        context.health().unhealthy(error.context(describe_stale_targets(info, is_current)));
    } else {
        let summary = format!("{} targets", info.targets);
        if warning.is_empty() {
            context.health().healthy(summary);
        } else {
            context.health().degraded(format!("{summary}, {warning}"));
        }
    }
}

/// Describes the exported targets after a complete or partial failure.
fn describe_stale_targets(info: &DebugInfo, is_current: bool) -> String {
    if is_current {
        return format!("{} targets, some stale or missing", info.targets);
    }
    let source_suffix = if info.former_source.is_empty() {
        String::new()
    } else {
        format!(", discovered from {}", info.former_source)
    };
    format!("keeping {} previous targets{source_suffix}", info.targets)
}

/// Waits until `next`, or until a change triggers an early refresh. The last refresh began at `started`.
async fn wait_for_refresh<D: Discovery>(discovery: &mut D, started: Instant, next: Instant) {
    let earliest = started + discovery.min_gap();
    tokio::select! {
        () = sleep_until(next) => {}
        () = discovery.changed() => sleep_until((Instant::now() + DEBOUNCE).max(earliest).min(next)).await,
    }
}

/// Returns whether the memory budget allows `count` targets, and adds the error to `failures` if not.
fn is_admitted(previous: &LabelsList, count: usize, failures: &mut Vec<ClassifiedError>) -> bool {
    admit_targets(previous.len(), count).map_err(|error| failures.push(error.into())).is_ok()
}

/// Checks that a list may grow from `previous` to `count` targets.
///
/// # Errors
/// Fails if the memory budget cannot hold the additional targets.
pub fn admit_targets(previous: usize, count: usize) -> Result<(), String> {
    let admitted =
        memory::budget().admit_growth(previous * DOWNSTREAM_TARGET_BYTES, count * DOWNSTREAM_TARGET_BYTES);
    admitted.map_err(|error| format!("found at least {count} targets: {error}"))
}

/// Validates `refresh_interval`.
///
/// # Errors
/// Fails if the interval is zero.
pub fn check_interval(interval: Duration) -> Result<(), String> {
    if interval.is_zero() { Err("refresh_interval must be greater than 0".to_owned()) } else { Ok(()) }
}

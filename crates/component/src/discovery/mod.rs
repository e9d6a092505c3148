//! The shape of a discovery: arguments plus one `refresh`. This file does the rest: when to refresh, that the
//! last targets stay when it fails, that events are attended to in the meantime, health, metrics, debug info.

mod refreshes;

use std::future::{Future, pending};
use std::time::Duration;

use prometheus::Registry;
use syntax::{Block, Stability};
use tokio::time::{Instant, sleep_until};

use refreshes::RefreshMetrics;
pub use refreshes::{Durations, counter};

use crate::component::{BuildError, Component, RunError};
use crate::context::{Attended, Context, Setup};
use crate::permission::Permission;
use crate::target::Target;

/// After a change was seen: how long to wait for the writer to finish, as Alloy's `local.file` does.
const SETTLE: Duration = Duration::from_millis(30);

/// Something that can be asked for targets.
pub trait Discovery: Sized + Send + 'static {
    /// The component's name.
    const NAME: &'static str;
    /// How far it may be relied upon.
    const STABILITY: Stability = Stability::GenerallyAvailable;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;
    /// Metrics besides those of every discovery. Made once per component, as arguments come and go.
    type Metrics: Send + Sync + 'static;

    /// Registers the metrics.
    ///
    /// # Errors
    /// The registry refuses one of them.
    fn metrics(registry: &Registry) -> Result<Self::Metrics, prometheus::Error>;

    /// As [`Component::permissions`].
    fn permissions(_arguments: Option<&Self::Arguments>) -> Vec<Permission> {
        Vec::new()
    }

    /// Prepares for `refresh`; asks nobody yet.
    ///
    /// # Errors
    /// The arguments can't work; the message names the argument.
    fn new(arguments: Self::Arguments) -> Result<Self, String>;

    /// How much time lies between two refreshes.
    fn interval(&self) -> Duration;

    /// How far refreshes that changes ask for are apart at least, so that what always changes costs little.
    fn min_gap(&self) -> Duration {
        Duration::from_millis(250)
    }

    /// What is asked for targets, for messages: a URL, files, names. Without secrets.
    fn source(&self) -> String;

    /// Finds the targets. Dropped in the middle if new arguments come or the component is stopped.
    fn refresh(&mut self, metrics: &Self::Metrics) -> impl Future<Output = Refreshed> + Send;

    /// Waits for something that makes a refresh worthwhile before its time. Cancel-safe.
    fn changed(&mut self) -> impl Future<Output = ()> + Send {
        pending()
    }
}

/// What a refresh brought.
#[derive(Debug, Default)]
pub struct Refreshed {
    /// All targets; `None` if those of before stay.
    pub targets: Option<Vec<Target>>,
    /// What went wrong, each with its place and cause; the discovery is unhealthy while there is any.
    pub failures: Vec<String>,
    /// What else is worth knowing, shown with the health.
    pub remark: String,
}

impl Refreshed {
    /// The refresh failed as a whole: targets stay as they are.
    pub fn failed(cause: impl ToString) -> Self {
        Self { failures: vec![cause.to_string()], ..Self::default() }
    }
}

/// What every discovery exports.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Exports {
    /// The targets that were found.
    pub targets: Vec<Target>,
}

/// A discovery as a component.
pub struct Discoverer<D: Discovery> {
    discovery: D,
    metrics: D::Metrics,
    refreshes: RefreshMetrics,
    /// What was last remarked, so that it is logged once.
    remark: String,
    /// The last refresh found what is exported.
    is_current: bool,
}

/// How the discovery is doing.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct DebugInfo {
    /// How many targets are exported.
    targets: usize,
    /// How long the last refresh took.
    last_refresh_duration: Duration,
    /// Why the last refresh failed; empty if it did not.
    last_error: String,
    /// Why the newest arguments could not be used; empty if they are in use.
    arguments_error: String,
    /// Where the targets come from, if that is no longer where new ones are looked for.
    former_source: String,
}

impl<D: Discovery> Component for Discoverer<D> {
    const NAME: &'static str = D::NAME;
    const STABILITY: Stability = D::STABILITY;
    type Arguments = D::Arguments;
    type Exports = Exports;

    fn permissions(arguments: Option<&D::Arguments>) -> Vec<Permission> {
        D::permissions(arguments)
    }

    fn build(arguments: D::Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let discovery = D::new(arguments).map_err(BuildError::new)?;
        let metrics = D::metrics(setup.registry()).map_err(BuildError::new)?;
        let mechanism = D::NAME.trim_start_matches("discovery.");
        let refreshes = RefreshMetrics::new(setup.registry(), mechanism).map_err(BuildError::new)?;
        Ok((
            Self { discovery, metrics, refreshes, remark: String::new(), is_current: false },
            Exports::default(),
        ))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut info = DebugInfo::default();
        loop {
            let started = Instant::now();
            match context.attend(&info, self.discovery.refresh(&self.metrics)).await {
                Attended::Done(refreshed) => {
                    info.last_refresh_duration = started.elapsed();
                    self.publish(refreshed, &mut info, &mut context);
                }
                Attended::Update(arguments) => {
                    self.update(arguments, &mut info, &context);
                    continue;
                }
                Attended::Stop => return Ok(()),
            }
            match context.attend(&info, due(&mut self.discovery, started)).await {
                Attended::Done(()) => {}
                Attended::Update(arguments) => self.update(arguments, &mut info, &context),
                Attended::Stop => return Ok(()),
            }
        }
    }
}

impl<D: Discovery> Discoverer<D> {
    fn publish(&mut self, refreshed: Refreshed, info: &mut DebugInfo, context: &mut Context<Self>) {
        let Refreshed { mut targets, failures, remark } = refreshed;
        // New arguments that found nothing but trouble don't take away what the old ones found.
        targets =
            targets.filter(|found| info.former_source.is_empty() || failures.is_empty() || !found.is_empty());
        let error = failures.join("; ");
        self.refreshes.observe(info.last_refresh_duration, !failures.is_empty());
        self.is_current = targets.is_some();
        if let Some(targets) = targets {
            info.targets = targets.len();
            info.former_source.clear();
            context.export(Exports { targets });
        }
        if error != info.last_error {
            let component = context.setup().id();
            if error.is_empty() {
                tracing::info!(component_id = component, "finding targets works again");
            } else {
                let stay = stay(info, self.is_current);
                tracing::warn!(component_id = component, error, "finding targets failed: {stay}");
            }
        }
        info.last_error = error;
        report(info, &remark, self.is_current, context);
        if !remark.is_empty() && remark != self.remark {
            tracing::warn!(component_id = context.setup().id(), "{remark}");
        }
        self.remark = remark;
    }

    /// Takes up new arguments. The targets of the old ones stay until the new ones have found some.
    fn update(&mut self, arguments: D::Arguments, info: &mut DebugInfo, context: &Context<Self>) {
        match D::new(arguments) {
            Ok(discovery) => {
                let former = std::mem::replace(&mut self.discovery, discovery).source();
                if info.targets > 0 && info.former_source.is_empty() && former != self.discovery.source() {
                    info.former_source = former;
                }
                info.arguments_error.clear();
            }
            Err(error) => {
                tracing::error!(
                    component_id = context.setup().id(),
                    error,
                    "the new arguments can't be used, the last good ones stay"
                );
                context.health().update_failed(format!("the last good arguments stay: {error}"));
                info.arguments_error = error;
            }
        }
    }
}

fn report<D: Discovery>(info: &DebugInfo, remark: &str, is_current: bool, context: &Context<Discoverer<D>>) {
    if !info.arguments_error.is_empty() {
        context.health().unhealthy(format!("the last good arguments stay: {}", info.arguments_error));
    } else if !info.last_error.is_empty() {
        context.health().unhealthy(format!("{}: {}", stay(info, is_current), info.last_error));
    } else {
        let remarked = |message| match remark.is_empty() {
            true => context.health().healthy(message),
            false => context.health().flawed(message),
        };
        remarked(format!("{} targets{}{remark}", info.targets, if remark.is_empty() { "" } else { ", " }));
    }
}

/// What is exported while nothing new can be found, or not everything.
fn stay(info: &DebugInfo, is_current: bool) -> String {
    if is_current {
        return format!("{} targets, some from before or missing", info.targets);
    }
    let from = if info.former_source.is_empty() {
        String::new()
    } else {
        format!(", found by {}", info.former_source)
    };
    format!("{} targets stay from before{from}", info.targets)
}

/// Waits until the next refresh is due, by the clock or because something changed.
async fn due<D: Discovery>(discovery: &mut D, started: Instant) {
    let by_clock = started + discovery.interval();
    let earliest = started + discovery.min_gap();
    tokio::select! {
        () = sleep_until(by_clock) => {}
        () = discovery.changed() => sleep_until((Instant::now() + SETTLE).max(earliest).min(by_clock)).await,
    }
}

/// Refuses intervals at which nothing would ever rest.
///
/// # Errors
/// It is one.
pub fn check_interval(interval: Duration) -> Result<(), String> {
    if interval.is_zero() { Err("refresh_interval must be greater than 0".to_owned()) } else { Ok(()) }
}

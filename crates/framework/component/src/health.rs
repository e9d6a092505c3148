//! The health that a component reports. The runtime merges it with the build, evaluation and exit states, and
//! the worst state wins.

use std::sync::Arc;
use std::time::SystemTime;

use error_kind::{ClassifiedError, ErrorKind};
use parking_lot::Mutex;

/// A health state, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HealthState {
    /// The component works. A component whose scrapes all fail or whose writes are rejected is not healthy.
    Healthy,
    /// The component has not reported its health yet.
    Unknown,
    /// The component is running but not doing its work.
    Unhealthy,
    /// The component is no longer running.
    Exited,
}

impl HealthState {
    /// Returns the name used in the HTTP API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Unknown => "unknown",
            Self::Unhealthy => "unhealthy",
            Self::Exited => "exited",
        }
    }
}

/// The cause of a health state, for code that handles some causes differently. Such code must not parse the
/// message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum HealthCause {
    /// Only the message describes the cause.
    #[default]
    Other,
    /// Every target that this node scrapes for the component is down.
    AllTargetsDown,
    /// Some targets are not scraped for lack of memory.
    OmittedTargets {
        /// The memory that they need.
        bytes: usize,
    },
    /// Delivery to these endpoints is failing.
    Endpoints(Vec<EndpointFailure>),
    /// A module repeats the health of a component that it contains.
    NestedComponent,
}

/// Whether an unhealthy component counts as such in `/-/healthy` and in Alloy's gauge, ordered by severity.
///
/// Deployments restart a container when that route fails, so as in Alloy, it fails only if a component or its
/// configuration is broken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProbeEffect {
    /// The route ignores the component. The cause is outside the process, so a restart would not fix it.
    Passes,
    /// The route fails.
    #[default]
    Fails,
}

/// What is wrong with an endpoint, ordered by severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EndpointCondition {
    /// The receiver rejects some data, and the rest arrives.
    Rejecting,
    /// The send rate limit causes a backlog.
    RateLimited,
    /// The endpoint cannot deliver or keep its data.
    Failing,
    /// The receiver keeps rejecting a large share of the data. Unlike in an outage, that data is not kept.
    RejectingLargeShare,
}

/// The delivery error of one endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointFailure {
    /// The endpoint's name.
    pub name: String,
    /// The error, without credentials.
    pub error: String,
    /// What the error means for the endpoint's data.
    pub condition: EndpointCondition,
}

impl EndpointFailure {
    /// Creates a failure, and removes credentials from the URLs in `error`.
    #[must_use]
    pub fn new(name: &str, error: &str) -> Self {
        Self {
            name: name.to_owned(),
            error: syntax::redact_urls(error).into_owned(),
            condition: EndpointCondition::Failing,
        }
    }
}

/// A health state with its reason and timestamps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Health {
    /// The state.
    pub state: HealthState,
    /// A human-readable reason.
    pub message: String,
    /// The machine-readable reason.
    pub cause: HealthCause,
    /// The kind of the error in the message, which selects the advice.
    pub error_kind: ErrorKind,
    /// Applies only if the state is [`HealthState::Unhealthy`].
    pub probe: ProbeEffect,
    /// Whether the component is healthy but degraded, as described by the message.
    pub is_degraded: bool,
    /// The time of the last change to the state or the message.
    pub updated: SystemTime,
    /// The time of the last change to the state, ignoring changes to the message.
    pub since: SystemTime,
}

impl Health {
    /// Creates a health value with the current time.
    pub fn now(state: HealthState, message: impl Into<String>) -> Self {
        let now = SystemTime::now();
        let message = syntax::redact_urls(&message.into()).into_owned();
        Self {
            state,
            message,
            cause: HealthCause::Other,
            error_kind: ErrorKind::Other,
            probe: ProbeEffect::Fails,
            is_degraded: false,
            updated: now,
            since: now,
        }
    }

    /// Creates a health value that reports `error`, with the current time.
    pub fn from_error(state: HealthState, error: impl Into<ClassifiedError>) -> Self {
        let ClassifiedError { kind, message } = error.into();

        Self { error_kind: kind, ..Self::now(state, message) }
    }

    /// Returns the message with its kind, for a caller that reports it again.
    #[must_use]
    pub fn error(&self) -> ClassifiedError {
        self.error_kind.error(&self.message)
    }

    /// Updates the state and message. Repeating the same report changes nothing.
    pub fn set(&mut self, state: HealthState, message: String) {
        self.apply(Self::now(state, message));
    }

    /// Like [`Health::set`], for the unhealthy state with `error` as its cause.
    pub fn set_unhealthy(&mut self, error: ClassifiedError) {
        self.apply(Self::from_error(HealthState::Unhealthy, error));
    }

    fn apply(&mut self, report: Self) {
        let is_same_state = (self.state, self.is_degraded) == (report.state, report.is_degraded);
        if !is_same_state {
            *self = report;
        } else if self.message != report.message {
            *self = Self { since: self.since, ..report };
        }
    }

    /// Returns whether `/-/healthy` fails because of this health.
    #[must_use]
    pub fn fails_probe(&self) -> bool {
        self.state == HealthState::Unhealthy && self.probe == ProbeEffect::Fails
    }

    /// Returns the state that Alloy would report.
    #[must_use]
    pub fn alloy_state(&self) -> HealthState {
        if self.state == HealthState::Unhealthy && !self.fails_probe() {
            HealthState::Healthy
        } else {
            self.state
        }
    }

    /// Returns the worse of two values, or the newer one if they are equally bad.
    #[must_use]
    pub fn worst(self, other: Self) -> Self {
        let rank = |health: &Self| (health.state, health.probe, health.is_degraded, health.updated);
        let keep_self = rank(&self) >= rank(&other);
        if keep_self { self } else { other }
    }
}

/// A shared cell that a component writes its health to and the runtime reads.
#[derive(Clone, Debug)]
pub struct HealthCell {
    reported: Arc<Mutex<Health>>,
    /// Why the newest arguments are not in effect. Separate, so that routine reports do not hide it.
    update_failure: Arc<Mutex<Option<Health>>>,
}

impl Default for HealthCell {
    fn default() -> Self {
        let created = Health::now(HealthState::Unknown, "component created");
        Self { reported: Arc::new(Mutex::new(created)), update_failure: Arc::default() }
    }
}

impl HealthCell {
    /// Reports that the component is healthy. The timestamp is kept if nothing changed.
    pub fn healthy(&self, message: impl Into<String>) {
        self.reported.lock().set(HealthState::Healthy, message.into());
    }

    /// Reports that the component is degraded as `problem` describes. This is displayed as a problem but does
    /// not affect probes.
    pub fn degraded(&self, problem: impl Into<ClassifiedError>) {
        self.degraded_because(HealthCause::Other, problem);
    }

    /// Like [`HealthCell::degraded`], with a cause that other code distinguishes.
    pub fn degraded_because(&self, cause: HealthCause, problem: impl Into<ClassifiedError>) {
        let report = Health { is_degraded: true, cause, ..Health::from_error(HealthState::Healthy, problem) };
        self.reported.lock().apply(report);
    }

    /// Reports that the component is not doing its work, with `error` as the cause. `/-/healthy` ignores
    /// that, because a target, a source or a backend may merely be down.
    pub fn unhealthy(&self, error: impl Into<ClassifiedError>) {
        self.unhealthy_because(HealthCause::Other, error);
    }

    /// Like [`HealthCell::unhealthy`], with a cause that the API and the UI distinguish.
    pub fn unhealthy_because(&self, cause: HealthCause, error: impl Into<ClassifiedError>) {
        let has_rejected_update = self.update_failure.lock().is_some();
        self.set_unhealthy(
            cause,
            if has_rejected_update { ProbeEffect::Fails } else { ProbeEffect::Passes },
            error,
        );
    }

    /// Like [`HealthCell::unhealthy`], for a fault of the component itself, of its arguments, or of a value
    /// that it provides to the configuration. `/-/healthy` fails.
    pub fn broken(&self, error: impl Into<ClassifiedError>) {
        self.set_unhealthy(HealthCause::Other, ProbeEffect::Fails, error);
    }

    fn set_unhealthy(&self, cause: HealthCause, probe: ProbeEffect, error: impl Into<ClassifiedError>) {
        let ClassifiedError { kind, message } = error.into();

        let mut reported = self.reported.lock();
        reported.set(HealthState::Unhealthy, message);
        reported.cause = cause;
        reported.probe = probe;
        reported.error_kind = kind;
    }

    /// Rejects new arguments in favor of the previous ones: [`HealthCell::update_failed`] with a log line.
    pub fn reject_update(&self, error: impl Into<ClassifiedError>) {
        let error = error.into();
        let rejection = error.clone().context("keeping the last valid arguments");

        if self.get().message != syntax::redact_urls(&rejection.message) {
            tracing::warn!(%error, "invalid arguments; keeping the last valid ones");
        }
        self.update_failed(rejection);
    }

    /// Reports that the arguments of the current [`Event::Update`](crate::Event::Update) are not in effect.
    /// The reload that brought them fails, and the component is unhealthy until its next update.
    pub fn update_failed(&self, error: impl Into<ClassifiedError>) {
        let error = error.into();
        let failure = Health::from_error(HealthState::Unhealthy, error.clone());

        *self.update_failure.lock() = Some(failure);
        self.unhealthy(error);
    }

    /// Withdraws [`HealthCell::update_failed`], for a component that retries by itself and has succeeded.
    pub fn clear_update_failure(&self) {
        *self.update_failure.lock() = None;
    }

    /// Why the newest arguments are not in effect, if they are not.
    #[must_use]
    pub fn update_failure(&self) -> Option<Health> {
        self.update_failure.lock().clone()
    }

    /// Returns the current health.
    #[must_use]
    pub fn get(&self) -> Health {
        self.reported.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn worst_state_wins_and_newest_breaks_ties() {
        let old = Health { updated: SystemTime::UNIX_EPOCH, ..Health::now(HealthState::Unhealthy, "old") };
        let new = Health {
            updated: SystemTime::UNIX_EPOCH + Duration::from_secs(1),
            ..Health::now(HealthState::Unhealthy, "new")
        };
        let healthy = Health::now(HealthState::Healthy, "fine");
        assert_eq!(old.clone().worst(new.clone()).message, "new");
        assert_eq!(new.clone().worst(old).message, "new");
        assert_eq!(healthy.worst(new).message, "new");
    }

    #[test]
    fn fault_that_the_probe_ignores_hides_no_other_fault() {
        let older = Health::now(HealthState::Unhealthy, "evaluation failed");
        let cell = HealthCell::default();

        cell.unhealthy("unreachable");
        assert_eq!(cell.get().state, HealthState::Unhealthy);
        assert!(!cell.get().fails_probe());
        assert!(cell.get().worst(older).fails_probe());

        cell.broken("invalid");
        assert!(cell.get().fails_probe());
    }

    #[test]
    fn rejected_update_is_unhealthy_with_its_cause() {
        let cell = HealthCell::default();
        cell.reject_update("no certificate");
        assert_eq!(cell.get().state, HealthState::Unhealthy);
        assert_eq!(cell.get().message, "keeping the last valid arguments: no certificate");
    }

    #[test]
    fn repeating_a_report_keeps_its_time() {
        let cell = HealthCell::default();
        cell.healthy("ok");
        let first = cell.get();
        cell.healthy("ok");
        assert_eq!(cell.get(), first);
        cell.degraded("ok");
        assert!(cell.get().is_degraded && cell.get().state == HealthState::Healthy);
        cell.unhealthy("1 is down");
        let unhealthy = cell.get();
        assert!(unhealthy.state == HealthState::Unhealthy && unhealthy.since >= first.since);
        cell.unhealthy("2 are down");
        assert_eq!((cell.get().message.as_str(), cell.get().since), ("2 are down", unhealthy.since));
    }

    #[test]
    fn error_kind_lasts_as_long_as_its_message() {
        let cell = HealthCell::default();

        cell.unhealthy(ErrorKind::Dns.error("no such host"));
        assert_eq!(cell.get().error_kind, ErrorKind::Dns);

        cell.healthy("ok");
        assert_eq!(cell.get().error_kind, ErrorKind::Other);

        cell.degraded(ErrorKind::Timeout.error("no response"));
        assert_eq!(cell.get().error(), ErrorKind::Timeout.error("no response"));

        cell.reject_update(crate::BuildError::from(ErrorKind::DiskFull.error("no space")));
        assert_eq!(cell.update_failure().unwrap().error_kind, ErrorKind::DiskFull);
    }

    #[test]
    fn urls_in_messages_are_redacted() {
        let cell = HealthCell::default();
        cell.unhealthy("http://host/?token=hunter2: timeout");
        let first = cell.get();
        assert_eq!(first.message, "http://host/?token=xxxxx: timeout");
        cell.unhealthy("http://host/?token=hunter2: timeout");
        assert_eq!(cell.get(), first);
    }
}

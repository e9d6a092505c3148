//! The problems of single monitors, which their owners can solve: their detection, metric and summary.

use std::collections::{BTreeMap, BTreeSet};

use ::scrape::{FailureKind, Target, TargetRegistry};
use component::{BuildError, Setup};
use model::source_state::SourceId;
use prometheus::GaugeVec;

use crate::inspection::{ExceededBudget, Inspection};

/// The maximum number of namespaces in a summary. It keeps the message below 4 KiB.
const MAX_LISTED_NAMESPACES: usize = 50;

/// The kind of a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    /// The monitor could not be fully applied.
    InvalidConfiguration,
    /// A limit or a budget drops samples of a target on this node.
    LimitExceeded,
    /// The monitor selects nothing.
    NoTargets,
}

impl Reason {
    /// Returns the name in Events and metrics. The first is that of the Operator.
    pub fn name(self) -> &'static str {
        match self {
            Self::InvalidConfiguration => "InvalidConfiguration",
            Self::LimitExceeded => "LimitExceeded",
            Self::NoTargets => "NoTargets",
        }
    }
}

/// Identifies a problem.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ProblemKey {
    pub namespace: String,
    pub name: String,
    pub reason: Reason,
}

impl ProblemKey {
    fn labels(&self) -> [&str; 3] {
        [&self.namespace, &self.name, self.reason.name()]
    }
}

/// The current problems, with their causes and remedies.
pub(super) type Problems = BTreeMap<ProblemKey, String>;

/// The remedy for a monitor without targets.
pub(super) const NO_TARGETS: &str =
    "the monitor selects no targets; check its selector, namespaces, port names and relabelings";

/// Describes a limit that drops samples of the job `job` of the component on this node, if there is one.
pub(super) fn exceeded_limit(setup: &Setup, job: &str) -> Option<String> {
    let (local, _) = setup.services().get::<TargetRegistry>()?.inspect(&format!("{}/{job}", setup.id()))?;
    let inspection = setup.services().get::<Inspection>();

    local.targets.iter().find_map(|target| {
        let cause = limit_of(target, inspection.as_deref())?;
        Some(format!("{job}: target {}: {cause}", target.labels.get("pod").unwrap_or(target.address())))
    })
}

fn limit_of(target: &Target, inspection: Option<&Inspection>) -> Option<String> {
    let status = Some(target.status()).filter(|status| status.owned)?;
    if status.failure_kind == Some(FailureKind::LimitExceeded) {
        return Some(status.last_error.into());
    }
    if status.dropped.is_some_and(|dropped| dropped.limited > 0) {
        return Some(status.warning.into());
    }

    let ExceededBudget { value, max_series } =
        inspection?.exceeded_budget(SourceId { key: target.source(), replica: 0 })?;
    Some(format!(
        "new series are dropped, because {value:?} has used up its budget of {max_series} series; reduce the series, or request a larger budget"
    ))
}

/// Returns the number of monitors with a kind of problem, and a list of their namespaces with one example.
pub(super) fn summarize(problems: &Problems, reason: Reason) -> Option<(usize, String)> {
    let matching = problems.iter().filter(|(key, _)| key.reason == reason);
    let (ProblemKey { namespace, name, .. }, cause) = matching.clone().next()?;

    let namespaces = list_namespaces(matching.clone().map(|(key, _)| key.namespace.as_str()));
    let cause = if reason == Reason::NoTargets { String::new() } else { format!(": {cause}") };
    Some((matching.count(), format!("{namespaces}, for example {namespace}/{name}{cause}")))
}

/// Returns a phrase such as `in the namespaces a, b`.
pub(super) fn list_namespaces<'a>(namespaces: impl Iterator<Item = &'a str>) -> String {
    let namespaces = Vec::from_iter(BTreeSet::from_iter(namespaces));

    match namespaces.split_at(namespaces.len().min(MAX_LISTED_NAMESPACES)) {
        ([only], _) => format!("in the namespace {only}"),
        (listed, []) => format!("in the namespaces {}", listed.join(", ")),
        (listed, omitted) => format!("in the namespaces {} and {} more", listed.join(", "), omitted.len()),
    }
}

/// Has one series for each current problem, and thus at most two for a monitor.
pub(super) struct ProblemGauge {
    gauge: GaugeVec,
    published: Vec<ProblemKey>,
}

impl ProblemGauge {
    pub fn new(setup: &Setup) -> Result<Self, BuildError> {
        let help = "1 while a monitor is invalid, has no targets, or exceeds a limit on this node.";
        let labels = ["monitor_namespace", "monitor", "reason"];
        let gauge = setup.metrics().gauges("collector_operator_monitor_problem", help, &labels);

        let gauge = gauge.map_err(BuildError::new)?;
        gauge.reset();
        Ok(Self { gauge, published: Vec::new() })
    }

    pub fn publish(&mut self, problems: &Problems) {
        for solved in self.published.iter().filter(|key| !problems.contains_key(key)) {
            // Removing fails only if the series does not exist.
            let _ = self.gauge.remove_label_values(&solved.labels());
        }

        self.published = problems.keys().cloned().collect();
        self.published.iter().for_each(|key| self.gauge.with_label_values(&key.labels()).set(1.0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_of_namespaces_is_complete_up_to_its_bound() {
        assert_eq!(list_namespaces(["b", "a", "b"].into_iter()), "in the namespaces a, b");

        let many = Vec::from_iter((10..70).map(|number| number.to_string()));
        assert!(list_namespaces(many.iter().map(String::as_str)).ends_with("58, 59 and 10 more"));
    }
}

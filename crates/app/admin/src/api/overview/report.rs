//! The response of `/api/v1/cluster/overview`. Its texts may contain control characters from users' data.

use serde::{Deserialize, Serialize};

/// Whether data is flowing through the cluster, and what impairs it.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Overview {
    /// The overall result.
    pub state: OverallState,
    /// The result in one sentence, such as `Data is flowing; 1 problem`.
    pub headline: String,
    /// Why the responding node is not ready, if it is not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_ready: Option<String>,
    /// The number of nodes, including unreachable ones.
    pub nodes: usize,
    /// The length of a step of [`SignalFlow::history`].
    pub step_seconds: u64,
    /// Empty until the first step has ended.
    pub signals: Vec<SignalFlow>,
    /// Failures and other causes of missing data, the most severe first.
    pub problems: Vec<Finding>,
    /// All other degradations.
    pub warnings: Vec<Finding>,
    /// The members whose data this overview lacks.
    pub unreachable_nodes: Vec<UnreachableNode>,
    /// The nodes that recently disappeared without leaving. Other nodes scrape their targets.
    pub lost_nodes: Vec<String>,
}

/// The overall result, ordered from best to worst.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum OverallState {
    /// All nodes responded, and there is nothing to report.
    Healthy,
    /// There are only warnings or lost nodes.
    Warning,
    /// No problem is known, but some nodes did not respond.
    #[default]
    Incomplete,
    /// There is a problem, or the responding node is not ready.
    Failing,
}

/// The flow of one kind of item through all nodes.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SignalFlow {
    /// `metrics`, `logs`, `traces` or `profiles`. Metrics and logs have a second row for OpenTelemetry.
    pub signal: String,
    /// The counted items, such as `samples` or `data points`.
    pub items: String,
    /// Emitted by sources or converted from another kind, averaged over the last two steps.
    pub input_per_second: f64,
    /// Accepted by receivers, averaged over the last two steps.
    pub output_per_second: f64,
    /// Removed or merged by the user's rules during the history, and sent on no other branch.
    pub dropped: u64,
    /// Removed for any other cause during the history.
    pub lost: u64,
    /// The part of `lost` that receivers may have stored.
    pub unconfirmed: u64,
    /// Queued now.
    pub pending: u64,
    /// Rejected, and waiting for a replay now.
    pub dead_letters: u64,
    /// For how long nothing has arrived after a steady input, or 0.
    pub silent_seconds: u64,
    /// How long the oldest pending item has waited. It is 0 for less than a step.
    pub age_seconds: u64,
    /// The output of each step of the last half hour, the newest last.
    pub history: Vec<u64>,
}

/// The severity of a problem.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Something has failed.
    Unhealthy,
    /// Something works only partly.
    Degraded,
}

/// One cause, with all components and nodes that it affects.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// The worst severity among the components.
    pub state: Severity,
    /// What the finding is about.
    pub kind: FindingKind,
    /// A summary that names the target, the receiver's host or the component.
    pub title: String,
    /// The affected components. Empty for the configuration or the cluster.
    pub components: Vec<String>,
    /// The affected nodes.
    pub nodes: Vec<String>,
    /// The error message of one of the components.
    pub error: String,
    /// The effect on data, or empty.
    pub impact: String,
    /// A remedy, if the error is recognized.
    pub advice: Option<String>,
    /// When it began, in milliseconds since the epoch, if that is known.
    pub since_ms: Option<u64>,
    /// For failing targets: the ID of their cause in each job, by which the UI selects them.
    #[serde(skip)]
    pub cause_ids: Vec<String>,
}

/// What a finding is about.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum FindingKind {
    /// Targets are down.
    Targets,
    /// A receiver is unavailable, rejects data or is rate limited.
    Delivery,
    /// Items were lost in the last half hour.
    Loss,
    /// Rejected items wait for a replay.
    DeadLetters,
    /// A pipeline sends nothing.
    DeadEnd,
    /// The nodes run different configurations.
    DifferentConfigurations,
    /// Anything else, including the kinds that later versions add.
    #[serde(other)]
    Other,
}

/// A member that did not respond.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default)]
pub struct UnreachableNode {
    /// The node's name.
    pub name: String,
    /// A sentence with the name and the error.
    pub message: String,
}

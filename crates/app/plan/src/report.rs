//! The result of `collector plan`, which is also its JSON output.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// What a new configuration changes.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// The components that are added, removed or changed.
    pub components: Vec<ComponentChange>,
    /// The jobs and log sources whose targets or series change, by ID.
    pub jobs: BTreeMap<String, JobChange>,
    /// The destinations that gain or lose senders.
    pub destinations: Vec<DestinationChange>,
    /// What cannot be predicted.
    pub unknown: BTreeSet<Unknown>,
}

/// The summary of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Outcome {
    /// The configurations are equivalent.
    Unchanged,
    /// Something changes.
    Changed,
    /// A job that remains in the configuration loses all its targets.
    JobLosesAllTargets,
}

impl Plan {
    /// Summarizes the plan.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        if self.jobs.values().any(|job| job.loses_all_targets) {
            Outcome::JobLosesAllTargets
        } else if self.components.is_empty()
            && self.jobs.is_empty()
            && self.destinations.is_empty()
            && self.unknown.is_empty()
        {
            Outcome::Unchanged
        } else {
            Outcome::Changed
        }
    }

    /// Records what cannot be predicted about a component or a node.
    pub fn add_unknown(&mut self, subject: &str, reason: impl Into<String>) {
        self.unknown.insert(Unknown { subject: subject.to_owned(), reason: reason.into() });
    }
}

/// Something that cannot be predicted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Unknown {
    /// The ID of a component, or the name of a node.
    pub subject: String,
    /// What is unknown, and why.
    pub reason: String,
}

/// What happens to a component.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    /// Only the new configuration has it.
    Add,
    /// Only the running configuration has it.
    Remove,
    /// Its arguments differ.
    Change,
}

/// A component that differs between the configurations.
#[derive(Clone, Debug, Serialize)]
pub struct ComponentChange {
    /// The global ID.
    pub id: String,
    /// What happens to it.
    pub action: Action,
    /// The file and line. For a removed component, they refer to the running configuration.
    pub location: String,
    /// The names of the changed arguments and blocks.
    pub arguments: Vec<String>,
}

/// What a job does with its targets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum JobKind {
    /// It scrapes metrics.
    #[default]
    Metrics,
    /// It reads logs, or finds log files.
    Logs,
    /// Anything else, such as probing or profiling.
    Other,
}

/// The changes of a component that has targets.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JobChange {
    /// What it does with its targets.
    pub kind: JobKind,
    /// The file and line.
    pub location: String,
    /// The current number of targets.
    pub targets_before: usize,
    /// The number of targets after a reload.
    pub targets_after: usize,
    /// Whether the job remains, and none of its targets does.
    pub loses_all_targets: bool,
    /// The targets that only the new configuration has.
    pub added: Changes,
    /// The targets that only the running configuration has.
    pub removed: Changes,
    /// The targets whose labels or URL change.
    pub relabeled: Changes,
    /// The series that begin or end, by destination and tenant.
    pub series: Vec<SeriesChange>,
}

/// A number of changed targets or series.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Changes {
    /// The number of all.
    pub count: usize,
    /// Some of them.
    pub examples: Vec<Example>,
}

/// A target or a series.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Example {
    /// The URL, path or container of a target, or the name of a metric.
    pub name: String,
    /// The other labels.
    pub labels: BTreeMap<String, String>,
    /// A relabeled target as it is now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<Box<Self>>,
    /// The part of the configuration that is responsible.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
}

/// A part of the configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Cause {
    /// The file and line.
    pub location: String,
    /// A summary of the rule or of the change.
    pub text: String,
}

/// The series of a job that begin or end for one tenant of one destination.
#[derive(Clone, Debug, Serialize)]
pub struct SeriesChange {
    /// Where they are sent.
    #[serde(flatten)]
    pub destination: Destination,
    /// The series that only the new configuration sends.
    pub begin: Changes,
    /// The series that only the running configuration sends.
    pub end: Changes,
}

/// Where data is sent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
pub struct Destination {
    /// The address with its secrets masked, or the ID of a component behind which data is not followed.
    #[serde(rename = "destination")]
    pub address: String,
    /// The tenant, if one is set.
    pub tenant: Option<Tenant>,
}

/// The tenant of a destination.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Tenant {
    /// A tenant whose name is no secret.
    Name(String),
    /// The label that selects the tenant of each series.
    Label(String),
    /// A hash of the `X-Scope-OrgID` header. Headers are secrets, so the hash is too short to reveal one.
    Header(u16),
}

/// A destination that gains or loses senders.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DestinationChange {
    /// The destination.
    #[serde(flatten)]
    pub destination: Destination,
    /// The IDs of the sources whose data can reach it only after a reload.
    pub added_senders: Vec<String>,
    /// The IDs of the sources whose data can reach it only now.
    pub removed_senders: Vec<String>,
}

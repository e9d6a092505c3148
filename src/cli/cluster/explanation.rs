//! The response of `/api/v1/cluster/explain`, as far as `collector cluster explain` reads it.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::target_list::Health;

/// The targets that match a query.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Explanation {
    /// The first matches.
    pub(super) targets: Vec<ExplainedTarget>,
    /// The number of all matches.
    pub(super) found: usize,
    /// A description of each matching target that is dropped.
    pub(super) dropped: Vec<String>,
}

/// A target's health, origin, schedule and ownership.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct ExplainedTarget {
    pub(super) scrape_url: String,
    pub(super) scrape_pool: String,
    pub(super) key: String,
    pub(super) labels: BTreeMap<String, String>,

    // The status of the last scrape is `None` if the owner's version does not report it.
    pub(super) health: Option<Health>,
    pub(super) last_error: Option<String>,
    pub(super) last_scrape: Option<String>,
    /// In seconds.
    pub(super) last_scrape_duration: Option<f64>,
    pub(super) samples: Option<u64>,

    pub(super) zone: Option<String>,
    pub(super) owner_zone: Option<String>,
    #[serde(rename = "slots")]
    pub(super) schedule: Schedule,
    /// The nodes that may own it, in order of preference.
    pub(super) candidates: Vec<Candidate>,
    /// Empty if its component is not clustered.
    pub(super) views: Vec<View>,
    /// The components that it passed through.
    #[serde(rename = "way")]
    pub(super) path: Vec<Hop>,
}

/// When a target is scraped.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Schedule {
    pub(super) interval_ms: u64,
    /// The offset of each scrape within the interval.
    pub(super) phase_ms: u64,
}

/// A node that may own a target.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Candidate {
    pub(super) node: String,
    #[serde(rename = "because")]
    pub(super) basis: Basis,
    pub(super) knows_target: Option<bool>,
}

/// The rule that proposes a node.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Basis {
    Ring,
    Table,
    Backup,
    /// Any other rule, by name.
    #[serde(untagged)]
    Other(String),
}

/// A node's view of a target's key.
#[derive(Deserialize)]
pub(super) struct View {
    pub(super) node: String,
    #[serde(rename = "stands")]
    pub(super) phase: Phase,
    /// The node that should own the key.
    pub(super) proposes: Option<String>,
    /// When the node acquired the key.
    pub(super) since: Option<String>,
    /// How the node acquired the key.
    #[serde(default)]
    pub(super) reason: String,
}

/// The state of a key on a node.
#[derive(Deserialize, PartialEq)]
pub(super) enum Phase {
    #[serde(rename = "held")]
    Held,
    #[serde(rename = "left to others")]
    Idle,
    /// A transition, with its description.
    #[serde(untagged)]
    Other(String),
}

/// A component that a target passed through.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Hop {
    pub(super) component: String,
    /// The rules that changed the target.
    pub(super) steps: Vec<Step>,
}

/// The effect of one relabeling rule.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Step {
    /// Its 1-based index in the component.
    pub(super) rule: usize,
    pub(super) action: String,
    pub(super) changes: Vec<LabelChange>,
}

/// A label that a rule changed.
#[derive(Deserialize)]
pub(super) struct LabelChange {
    pub(super) label: String,
    /// `None` if the rule removed the label.
    pub(super) after: Option<String>,
}

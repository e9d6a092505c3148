//! The items received, sent, queued and lost in the last half hour, by kind, and the growth of disk queues.
//! It is recorded continuously, so that the start of a problem is visible afterwards.

mod losses;
mod pipeline;
mod recording;

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cluster::PeerCall;
use self_metrics::items;
use serde::{Deserialize, Serialize};

use crate::NodeState;
use crate::peer_query::{self, MissingNode, NodeQuery};

pub use losses::{LossKey, LossRecord};
pub use recording::FlowRecords;
pub use recording::Flows;

/// The length of a step in seconds. Steps are aligned on all nodes, so that they can be summed.
pub const STEP_SECONDS: u64 = 30;
const MAX_STEPS: u64 = 60;
/// How long the latest step is hidden, so that it includes nodes whose clock is slightly behind.
const CLOCK_SKEW_GRACE: Duration = Duration::from_secs(2);
/// The kinds of items that flow through pipelines.
const ITEM_KINDS: [&str; 6] = [
    items::SAMPLES,
    items::DATA_POINTS,
    items::LOG_ENTRIES,
    items::LOG_RECORDS,
    items::SPANS,
    items::PROFILES,
];
/// A kind that has arrived in this many consecutive steps is expected to continue.
const STEADY_STEPS: usize = 3;
/// The kinds of items of OpenTelemetry components.
pub const OTLP_ITEM_KINDS: [&str; 3] = ["spans", "data points", "log records"];

/// The counts of one kind of item in one step.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Flow {
    /// Emitted by source components, or converted from another kind.
    pub came: u64,
    /// Accepted by backends, or converted to another kind.
    pub sent: u64,
    /// Removed or merged by the user's rules. A negative number corrects an earlier step.
    pub left_out: i64,
    /// Lost for any cause.
    pub lost: u64,
    /// The part of `lost` that receivers may have stored.
    pub unconfirmed: u64,
    /// Queued at the end of the step.
    pub waiting: u64,
    /// Waiting for a replay at the end of the step.
    pub dead_letters: u64,
    /// How long the oldest of those has waited.
    pub age_seconds: u64,
}

impl Flow {
    fn add(&mut self, other: Self) {
        self.came += other.came;
        self.sent += other.sent;
        self.left_out += other.left_out;
        self.lost += other.lost;
        self.unconfirmed += other.unconfirmed;
        self.waiting += other.waiting;
        self.dead_letters += other.dead_letters;
        self.age_seconds = self.age_seconds.max(other.age_seconds);
    }
}

/// Flows by kind of item, and by step number since the epoch.
pub type Steps = BTreeMap<String, BTreeMap<u64, Flow>>;

/// Returns a node's flows.
#[derive(Clone)]
pub(crate) struct NodeFlows;

impl PeerCall for NodeFlows {
    const KIND: &str = "flows";
    type Request = ();
    type Response = cluster::Json<Steps>;
}

impl NodeQuery for NodeFlows {
    async fn respond(&self, this_node: &NodeState, (): &()) -> Result<Steps, String> {
        Ok(this_node.flows.steps(&this_node.controller))
    }
}

/// Returns the summed flows of all nodes, and warnings for those that did not respond.
pub async fn cluster_wide(this_node: &NodeState) -> (Steps, Vec<MissingNode>) {
    let mut merged_flows = Steps::new();
    let (responses, warnings) = peer_query::ask_all(this_node, &NodeFlows, &(), "its throughput").await;
    responses.into_iter().for_each(|(_, steps)| merge(&mut merged_flows, steps));
    let last = last_visible_step();
    merged_flows.values_mut().for_each(|steps| steps.retain(|step_number, _| *step_number <= last));
    merged_flows.retain(|_, steps| !steps.is_empty());
    (merged_flows, warnings)
}

fn last_visible_step() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    now.saturating_sub(CLOCK_SKEW_GRACE).as_secs() / STEP_SECONDS
}

fn merge(merged_flows: &mut Steps, other: Steps) {
    for (kind, steps) in other {
        let merged_steps = merged_flows.entry(kind).or_default();
        steps
            .into_iter()
            .for_each(|(step_number, flow)| merged_steps.entry(step_number).or_default().add(flow));
    }
}

/// The summary of one kind of item for the UI.
#[derive(Debug, PartialEq)]
pub struct FlowSummary {
    /// The rate per second over the last two steps, which cover most scrape intervals.
    pub received: f64,
    /// The same for sent items.
    pub sent: f64,
    /// Sent in each step.
    pub history: Vec<u64>,
    /// Queued at the end of the last step.
    pub pending: u64,
    /// How long the oldest of those had waited.
    pub age_seconds: u64,
    /// Waiting for a replay at the end of the last step.
    pub dead_letters: u64,
    /// For how long nothing has arrived after a steady input, or 0.
    pub silent_seconds: u64,
    /// The total over all steps.
    pub dropped: u64,
    /// The lost items of all steps.
    pub lost: u64,
    /// The part of `lost` that receivers may have stored.
    pub unconfirmed: u64,
}

impl FlowSummary {
    /// Returns `None` if there are no steps.
    pub fn from_steps(steps: &BTreeMap<u64, Flow>) -> Option<Self> {
        let last = steps.values().next_back()?;
        let latest: Vec<&Flow> = steps.values().rev().take(2).collect();
        let per_second = |count: fn(&Flow) -> u64| {
            let sum: u64 = latest.iter().map(|flow| count(flow)).sum();
            sum as f64 / (latest.len() as u64 * STEP_SECONDS) as f64
        };
        // One empty step is normal with a scrape interval of a minute.
        let is_empty = |flow: &&Flow| flow.came == 0;
        let empty = steps.values().rev().take_while(is_empty).count();
        let before = steps.values().rev().skip(empty).take_while(|flow| !is_empty(flow));
        let has_stopped = empty > 1 && before.count() >= STEADY_STEPS;

        Some(Self {
            dead_letters: last.dead_letters,
            silent_seconds: if has_stopped { empty as u64 * STEP_SECONDS } else { 0 },
            received: per_second(|flow| flow.came),
            sent: per_second(|flow| flow.sent),
            history: steps.values().map(|flow| flow.sent).collect(),
            pending: last.waiting,
            age_seconds: last.age_seconds,
            dropped: steps.values().map(|flow| flow.left_out).sum::<i64>().max(0) as u64,
            lost: steps.values().map(|flow| flow.lost).sum(),
            unconfirmed: steps.values().map(|flow| flow.unconfirmed).sum(),
        })
    }
}

//! The report of a scenario: expected and received data and guarantee checks per step and in total, and the
//! cost of each node. It serializes to JSON (see docs/reference/load-test-formats.md#load-test-report), and
//! `table` renders it as text.

mod counts;
mod evaluate;
mod growth;
mod side_by_side;
mod table;

use std::collections::BTreeMap;

use serde::Serialize;

use crate::engine::{CheckResult, Event};
use crate::logs::LogReport;
use crate::receiver::ReceiverTotals;
use crate::scenario::Limit;
use crate::verifier::{TargetScore, WriterTotals};
pub use counts::PeriodCounts;
pub(crate) use evaluate::RunData;
pub(crate) use growth::Footprints;
pub use growth::{Growth, ResourceFootprint};
pub use side_by_side::side_by_side;
pub use table::{CostColumns, columns, mm_ss, table};
pub(crate) use table::{short_rate, table_with};

/// The report of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Report {
    /// Name of the scenario.
    pub scenario: String,
    /// Whether all guarantees held for the part of the scenario that ran.
    pub passed: bool,
    /// Whether the run was interrupted.
    pub interrupted: bool,
    /// The error of a failed step that aborted the run.
    pub error: Option<String>,
    /// The duration in seconds, measured from the first samples.
    pub seconds: f64,
    /// Scrape interval in milliseconds.
    pub interval_ms: i64,
    /// Targets at the end.
    pub targets: usize,
    /// Series seen by the receiver, including those that have ended.
    pub series: u64,
    /// Samples of series beyond the verifier's limit, which were counted but not verified.
    pub unjudged_samples: u64,
    /// The totals over all steps.
    pub total: PeriodCounts,
    /// The time before the first step, then each step with the time until the next.
    pub steps: Vec<StepReport>,
    /// The nodes, in join order.
    pub nodes: Vec<NodeCost>,
    /// The longest time that a node or the load test waited for a CPU within one second, in milliseconds,
    /// summed over its threads. More than a third of an interval can violate guarantees by itself.
    pub stood_still_ms: u64,
    /// The totals of a receiver since it started.
    pub receiver: ReceiverTotals,
    /// Up to 10 targets with the most gaps, duplicates and partial scrapes. Targets with none are omitted.
    pub worst: Vec<TargetScore>,
    /// The event log, in time order.
    pub events: Vec<Event>,
    /// How the tested configuration differs from the user's.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub config_notes: Vec<String>,
    /// What each writer of the user's configuration has delivered. That of `{{WRITE_URL}}` has no name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub writers: BTreeMap<String, WriterTotals>,
    /// The log delivery results, if the scenario writes logs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logs: Option<LogReport>,
    /// The result of each [`crate::engine::Check`], by its name.
    #[serde(flatten)]
    pub checks: BTreeMap<&'static str, CheckResult>,
    /// The resource growth of each node that ran both at `steady_after` and at the end.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub growth: Vec<Growth>,
    /// The report of the same scenario on Alloy nodes, if it was run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alloy: Option<Box<Report>>,
}

/// One step.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct StepReport {
    /// `start`, or the action: `join`, `leave`, `kill` and so on.
    pub step: String,
    /// The action with its details: `receiver down`, `targets +20`.
    pub what: String,
    /// The start time, in milliseconds since the first samples.
    pub at_ms: i64,
    /// The affected nodes.
    pub nodes: Vec<String>,
    /// The duration in milliseconds, or `null` if the step did not finish. A `join` finishes when all nodes
    /// are ready, and a `leave` when all have exited.
    pub took_ms: Option<u64>,
    /// Milliseconds from the start of a kill or pause until any node next scraped one of the affected
    /// targets.
    pub first_scrape_ms: Option<i64>,
    /// Milliseconds until all affected targets had been scraped again.
    pub all_scraped_ms: Option<i64>,
    /// The counts from this step until the next.
    pub figures: PeriodCounts,
    /// The guarantees and their results.
    pub promises: Vec<GuaranteeCheck>,
}

/// The check of one guarantee.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct GuaranteeCheck {
    /// The limited quantity: `gaps`, `duplicates`, `refused`, `markers` or `moved`. If the step allows gaps,
    /// `gaps` is split into `gaps of a target that is hit` and `gaps of all other targets`.
    pub of: &'static str,
    /// The start time, in milliseconds since the first samples.
    pub from_ms: i64,
    /// The end time, in milliseconds since the first samples.
    pub to_ms: i64,
    /// The limit: a number or `any`.
    pub limit: Limit,
    /// The observed count.
    pub found: u64,
    /// Whether the guarantee held.
    pub kept: bool,
}

/// The work and cost of a node from the start of the scenario until it was last seen running.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct NodeCost {
    /// Its name.
    pub name: String,
    /// The final state.
    pub state: String,
    /// The number of targets owned at the end, or `null` if the node did not respond.
    pub targets: Option<usize>,
    /// How long it was watched, in seconds.
    pub seconds: f64,
    /// Samples that it sent.
    pub samples: u64,
    /// Samples sent per second.
    pub samples_per_second: Option<f64>,
    /// CPU time, user and system, in seconds.
    pub cpu_seconds: f64,
    /// CPU time per sample that it sent, in microseconds.
    pub cpu_us_per_sample: Option<f64>,
    /// Samples that it scraped, including those that the pipeline dropped.
    pub scraped_samples: u64,
    /// CPU time per sample that it scraped, in microseconds.
    pub cpu_us_per_scraped_sample: Option<f64>,
    /// Resident memory when it was last seen.
    pub rss_bytes: u64,
    /// The peak resident memory in bytes.
    pub peak_rss_bytes: u64,
}

impl StepReport {
    /// Returns whether all guarantees of the step held.
    #[must_use]
    pub fn all_held(&self) -> bool {
        self.promises.iter().all(|check| check.kept)
    }
}

impl Report {
    /// Returns whether each of the optional checks that ran has passed.
    pub(crate) fn optional_checks(&self) -> Vec<bool> {
        let logs = self.logs.iter().map(|logs| logs.passed);
        logs.chain(self.checks.values().map(|check| check.passed)).collect()
    }

    /// The report as JSON.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        serde_json::to_value(self).unwrap_or_default()
    }
}

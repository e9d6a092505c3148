//! The result of a diagnosis, in the format of the API and of the peer response.

use std::fmt;

use node_state::flows::LossKey;
use serde::{Deserialize, Serialize};

pub use crate::evidence::Evidence;
use crate::evidence::{Fact, outcome};

/// What happens to the data, from the best to the worst.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Outcome {
    /// The data passes the step, or all steps.
    Sent,
    /// The metric is sent under another name.
    Renamed,
    /// Some series, targets or endpoints are missing.
    Partial,
    /// The data is expected to arrive without any action.
    Pending,
    /// The collector cannot determine whether the data arrives.
    #[default]
    Unconfirmed,
    /// The data does not arrive.
    NotSent,
    /// Nothing matches the query.
    NotFound,
    /// The name exists in several namespaces.
    Ambiguous,
}

impl Outcome {
    /// Returns the word for a single step with this outcome.
    #[must_use]
    pub const fn of_step(self) -> &'static str {
        match self {
            Self::Sent | Self::Renamed => "passes",
            Self::Pending => "waits",
            Self::Unconfirmed | Self::NotFound | Self::Ambiguous => "unknown",
            Self::Partial | Self::NotSent => "ends",
        }
    }

    /// Returns the heading of a result with this outcome.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Sent => "Sent",
            Self::Renamed => "Sent under another name",
            Self::Partial => "Partly sent",
            Self::Pending => "Not sent yet",
            Self::Unconfirmed => "Unconfirmed",
            Self::NotSent => "Not sent",
            Self::NotFound => "Not found",
            Self::Ambiguous => "Ambiguous",
        }
    }
}

/// A part of the path from discovery to the receiver.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Stage {
    /// A discovery component or a watch.
    #[default]
    Discovery,
    /// The selectors of a monitor.
    Monitor,
    /// Target relabeling and validation.
    TargetRules,
    /// The node that scrapes the target.
    Owner,
    /// The last scrape.
    Scrape,
    /// The content of the target's response.
    Response,
    /// Metric relabeling.
    MetricRules,
    /// A limit on series.
    Limit,
    /// `prometheus.aggregate`.
    Aggregation,
    /// The connections between components.
    Forwarding,
    /// The rules and settings of an endpoint.
    WriteRules,
    /// The queue of an endpoint.
    Queue,
    /// The destination.
    Receiver,
    /// The file, container or receiver from which logs or spans come.
    Source,
    /// A component that logs or spans pass through.
    Processing,
}

impl Stage {
    /// Returns the name for display.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Discovery => "Discovery",
            Self::Monitor => "Monitor",
            Self::TargetRules => "Target rules",
            Self::Owner => "Owner",
            Self::Scrape => "Scrape",
            Self::Response => "Response",
            Self::MetricRules => "Metric rules",
            Self::Limit => "Limit",
            Self::Aggregation => "Aggregation",
            Self::Forwarding => "Forwarding",
            Self::WriteRules => "Write rules",
            Self::Queue => "Queue",
            Self::Receiver => "Backend",
            Self::Source => "Source",
            Self::Processing => "Processing",
        }
    }
}

/// What happens at one stage. It is displayed as one line.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(default)]
pub struct Step {
    /// Where it happens.
    pub stage: Stage,
    /// What is known about the effect on the data.
    #[serde(rename = "outcome")]
    pub evidence: Evidence,
    /// The description, without secrets.
    pub text: String,
    /// The file and line of the responsible block, or empty.
    pub location: String,
    /// What the user can do, or empty.
    pub remedy: String,
    /// Whether it states only that nothing was found, without a rule or a component that is responsible.
    #[serde(skip)]
    pub is_general: bool,
}

impl Step {
    pub(crate) fn new(stage: Stage, outcome: Outcome, text: impl AsRef<str>) -> Self {
        let text = syntax::redact_urls(text.as_ref()).into_owned();
        Self { stage, evidence: outcome.into(), text, ..Self::default() }
    }

    pub(crate) fn passed(stage: Stage, text: impl AsRef<str>) -> Self {
        Self::new(stage, Outcome::Sent, text)
    }

    pub(crate) fn failed(stage: Stage, text: impl AsRef<str>) -> Self {
        Self::new(stage, Outcome::NotSent, text)
    }

    /// Reports a loss of a component, which may or may not concern the subject.
    pub(crate) fn of_loss(stage: Stage, loss: &LossKey) -> Self {
        let text =
            format!("{} has just lost {} because {}", loss.component, loss.items, loss.cause.description());
        Self::new(stage, Outcome::Unconfirmed, text).with_remedy(loss.cause.remedy())
    }

    pub(crate) fn at(self, location: &str) -> Self {
        // The name of an imported module can be a URL with credentials.
        Self { location: syntax::redact_urls(location).into_owned(), ..self }
    }

    pub(crate) fn with_remedy(self, remedy: impl Into<String>) -> Self {
        Self { remedy: remedy.into(), ..self }
    }

    /// Returns the step with one more fact.
    pub(crate) fn given(mut self, fact: Fact) -> Self {
        self.add_fact(fact);
        self
    }

    pub(crate) fn add_fact(&mut self, fact: Fact) {
        self.evidence = self.evidence.with(fact);
    }

    /// Returns the effect on the data.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        outcome(&self.evidence)
    }

    /// Appends a sentence to the remedy.
    pub(crate) fn add_remedy(&mut self, sentence: &str) {
        self.remedy = format!("{} {sentence}", self.remedy).trim_start().to_owned();
    }

    /// Returns the text and the location.
    #[must_use]
    pub fn description(&self) -> String {
        if self.location.is_empty() {
            self.text.clone()
        } else {
            format!("{} ({})", self.text, self.location)
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(format!("{}: {}. {}", self.outcome().title(), self.description(), self.remedy).trim_end())
    }
}

/// The series of one metric that end at the same step.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct MetricFate {
    /// The metric name.
    pub name: String,
    /// The number of series.
    pub series: usize,
    /// Where they end.
    pub result: Step,
}

/// Why the metrics, logs or spans of a target arrive or are missing.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Diagnosis {
    /// The step that determines the outcome.
    pub result: Step,
    /// The steps of the target that the result is about.
    pub steps: Vec<Step>,
    /// One series with the labels that the receiver gets, or empty.
    pub example: String,
    /// The metrics of that target, starting with those that are not sent.
    pub metrics: Vec<MetricFate>,
    /// The results for other matching targets, and less likely causes.
    pub others: Vec<Step>,
    /// Names to try instead.
    pub suggestions: Vec<String>,
}

impl Diagnosis {
    /// Creates a diagnosis whose result follows these steps.
    pub(crate) fn ending_at(mut steps: Vec<Step>, result: Step) -> Self {
        steps.push(result.clone());
        Self { result, steps, ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn step_is_encoded_with_its_outcome_alone() {
        let step = Step::failed(Stage::Scrape, "fails").given(Fact::RestIsSent);
        let encoded =
            json!({ "stage": "scrape", "outcome": "partial", "text": "fails", "location": "", "remedy": "" });

        assert_eq!(json!(step), encoded);
        assert_eq!(serde_json::from_value::<Step>(encoded).unwrap(), step);
    }
}

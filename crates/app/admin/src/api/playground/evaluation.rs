//! Applies untrusted rules to labels, within limits of time and memory.

use std::collections::BTreeMap;
use std::time::Instant;

use model::relabel::{Action, Config, Rule};
use model::{Labels, LabelsBuilder};
use node_state::origin::{self, LabelChange};
use node_state::target_labels::example_id;
use serde::{Serialize, Serializer};

use super::input::{InputKind, Inputs};

/// The size limit of the text that one rule matches. A match cannot be interrupted, and takes time in
/// proportion to the text.
const MAX_SOURCE_BYTES: usize = 32 << 10;
/// The limit of the bytes that all rules may write for one input. Each rule can multiply a value's length.
const MAX_WRITTEN_BYTES: usize = 2 << 20;
/// The number of listed inputs whose outcome differs.
const MAX_DIFFERENCES: usize = 10;

/// What a set of rules does with one input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "outcome", rename_all = "lowercase")]
pub(crate) enum Outcome {
    Kept {
        #[serde(serialize_with = "as_map")]
        labels: Labels,
    },
    /// `rule` is 1-based.
    Dropped { rule: usize },
    /// The evaluation exceeded a limit at this rule.
    Skipped { rule: usize },
}

/// The effect of each rule on one input.
#[derive(Debug, Serialize)]
pub(crate) struct Trace {
    #[serde(serialize_with = "as_map")]
    pub input: Labels,
    /// One step for each rule that was applied.
    pub steps: Vec<TraceStep>,
    #[serde(flatten)]
    pub outcome: Outcome,
}

/// The effect of one rule on one input.
#[derive(Debug, Serialize)]
pub(crate) struct TraceStep {
    /// The joined values of the source labels, if the rule has any.
    pub source: Option<String>,
    pub changes: Vec<LabelChange>,
}

/// The effect of the edited rules on all inputs, compared with the running rules.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Comparison {
    pub kept: usize,
    pub dropped: usize,
    /// The inputs that were not evaluated because of a limit.
    pub skipped: usize,
    pub newly_kept: usize,
    pub newly_dropped: usize,
    /// The inputs that both versions keep, with different labels.
    pub changed: usize,
    /// The totals of each edited rule.
    pub rules: Vec<RuleTotals>,
    /// The first inputs whose outcome differs.
    pub differences: Vec<Difference>,
}

/// The effect of one rule on all inputs.
#[derive(Debug, Serialize)]
pub(crate) struct RuleTotals {
    pub description: String,
    pub dropped: usize,
}

/// An input that the edit treats differently.
#[derive(Debug, Serialize)]
pub(crate) struct Difference {
    /// Selects this input as the example.
    pub example: String,
    #[serde(serialize_with = "as_map")]
    pub input: Labels,
    pub running: Outcome,
    pub edited: Outcome,
}

fn as_map<S: Serializer>(labels: &Labels, serializer: S) -> Result<S::Ok, S::Error> {
    labels.iter().collect::<BTreeMap<_, _>>().serialize(serializer)
}

/// Applies rules as a component of one kind does, until a deadline.
pub(super) struct Evaluator {
    pub kind: InputKind,
    pub deadline: Instant,
}

impl Evaluator {
    /// Returns the outcome for one input.
    pub fn apply(&self, rules: &[Rule], input: &Labels) -> Outcome {
        self.apply_observed(rules, input, |_, _| {})
    }

    /// Returns the outcome for one input, with the effect of each rule.
    pub fn trace(&self, rules: &[Rule], input: Labels) -> Trace {
        let mut steps = Vec::new();
        let mut before = input.clone();

        let outcome = self.apply_observed(rules, &input, |config, labels| {
            let values = config.source_labels.iter().map(|name| before.get(name).unwrap_or_default());
            let values: Vec<&str> = values.collect();
            let source = (!values.is_empty()).then(|| values.join(&config.separator));

            let after = labels.clone().build();
            steps.push(TraceStep { source, changes: origin::changes(&before, &after) });
            before = after;
        });

        Trace { input, steps, outcome }
    }

    /// Applies both versions of the rules to all inputs.
    pub fn compare(&self, running: &[Rule], edited: &[Rule], inputs: &Inputs) -> Comparison {
        let descriptions = edited.iter().map(|rule| drop_report::describe_rule(rule.config()));
        let mut comparison = Comparison {
            rules: descriptions.map(|description| RuleTotals { description, dropped: 0 }).collect(),
            ..Comparison::default()
        };

        for (index, input) in inputs.iter().enumerate() {
            if Instant::now() >= self.deadline {
                comparison.skipped += inputs.len() - index;
                break;
            }
            let Some(input) = input else { continue };

            let before = self.apply(running, &input);
            let after = if running == edited { before.clone() } else { self.apply(edited, &input) };
            comparison.add(input, before, after);
        }

        comparison
    }

    /// Calls `observe` with the labels after each rule.
    fn apply_observed(
        &self,
        rules: &[Rule],
        input: &Labels,
        mut observe: impl FnMut(&Config, &LabelsBuilder),
    ) -> Outcome {
        let mut labels = input.to_builder();
        let mut capacity = MAX_WRITTEN_BYTES;

        for (rule, number) in rules.iter().zip(1..) {
            let remaining =
                max_written_bytes(rule.config(), &labels).and_then(|bytes| capacity.checked_sub(bytes));
            match remaining {
                Some(remaining) if Instant::now() < self.deadline => capacity = remaining,
                _ => return Outcome::Skipped { rule: number },
            }

            let is_kept = rule.apply(&mut labels);
            observe(rule.config(), &labels);
            if !is_kept {
                return Outcome::Dropped { rule: number };
            }
        }

        // Only a target can exist without labels.
        if labels.is_empty() && !rules.is_empty() && self.kind != InputKind::Targets {
            return Outcome::Dropped { rule: rules.len() };
        }
        Outcome::Kept { labels: labels.build() }
    }
}

/// Returns an upper bound of the bytes that a rule writes, or `None` if it would match too much text.
fn max_written_bytes(config: &Config, labels: &LabelsBuilder) -> Option<usize> {
    let source_bytes: usize = match config.action {
        Action::LabelMap | Action::LabelDrop | Action::LabelKeep => {
            labels.iter().map(|(name, _)| name.len()).sum()
        }
        _ => {
            let values = config.source_labels.iter().map(|name| labels.get(name).unwrap_or_default());
            values.map(|value| value.len() + config.separator.len()).sum()
        }
    };
    if source_bytes > MAX_SOURCE_BYTES {
        return None;
    }

    // Each `$` can stand for the whole source.
    let references = config.replacement.matches('$').count() + config.target_label.matches('$').count();
    let expanded_bytes = source_bytes * references;

    Some(match config.action {
        Action::Replace => expanded_bytes + config.replacement.len() + config.target_label.len(),
        Action::LabelMap => {
            expanded_bytes
                + labels.iter().map(|(_, value)| value.len() + config.replacement.len()).sum::<usize>()
        }
        Action::Lowercase | Action::Uppercase | Action::HashMod => source_bytes + config.target_label.len(),
        Action::Keep
        | Action::Drop
        | Action::KeepEqual
        | Action::DropEqual
        | Action::LabelDrop
        | Action::LabelKeep => 0,
    })
}

impl Comparison {
    fn add(&mut self, input: Labels, running: Outcome, edited: Outcome) {
        match (&running, &edited) {
            (Outcome::Skipped { .. }, _) | (_, Outcome::Skipped { .. }) => self.skipped += 1,
            (_, Outcome::Kept { .. }) => self.kept += 1,
            (_, Outcome::Dropped { rule }) => {
                self.dropped += 1;
                self.rules[rule - 1].dropped += 1;
            }
        }

        match (&running, &edited) {
            (Outcome::Dropped { .. }, Outcome::Kept { .. }) => self.newly_kept += 1,
            (Outcome::Kept { .. }, Outcome::Dropped { .. }) => self.newly_dropped += 1,
            (Outcome::Kept { .. }, Outcome::Kept { .. }) if running != edited => self.changed += 1,
            _ => return,
        }

        if self.differences.len() < MAX_DIFFERENCES {
            self.differences.push(Difference { example: example_id(&input), input, running, edited });
        }
    }
}

//! `loki.enrich`: copies labels from discovered targets to matching lines, once per stream of a batch.

use std::collections::BTreeMap;

use component::{BuildError, Enrichment, Fanout, Setup, Target, Transform};
use model::Labels;
use model::flow::Consume as _;
use model::logs::{Lines, Logs};
use prometheus::IntCounter;
use syntax::Block;

use crate::LogsReceiver;

/// Adds labels of discovered targets to log lines.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Targets to copy labels from, usually exported by a discovery component.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Name of the target label whose value is compared with `logs_match_label`.
    #[syntax(required)]
    pub target_match_label: String,
    /// Name of the log label to match. Defaults to `target_match_label`.
    pub logs_match_label: String,
    /// Names of the target labels to copy. If empty, all labels are copied.
    pub labels_to_copy: Vec<String>,
    /// Labels to set on lines that match no target. They overwrite labels of the same name. Alloy does not
    /// have this argument.
    pub unmatched_labels: BTreeMap<String, String>,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        crate::labels::check_argument("unmatched_labels", &self.unmatched_labels)
    }
}

/// Exports of `loki.enrich`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the lines to enrich.
    #[syntax(required)]
    pub receiver: LogsReceiver,
}

/// The lookup table for one set of arguments.
pub struct Enrich {
    targets: Enrichment,
    unmatched_labels: Labels,
    unmatched_lines: IntCounter,
}

impl Transform for Enrich {
    const NAME: &'static str = "loki.enrich";
    const ACTIVITY: &'static str = "enriching";
    type Signal = Logs;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let Arguments { targets, target_match_label, logs_match_label, labels_to_copy, .. } = arguments;
        let help = "Total number of lines that matched no target and got unmatched_labels.";

        Ok(Self {
            targets: Enrichment::new(targets, target_match_label, logs_match_label, labels_to_copy),
            unmatched_labels: arguments
                .unmatched_labels
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_str()))
                .collect(),
            unmatched_lines: setup
                .metrics()
                .counter("collector_enrich_unmatched_total", help)
                .map_err(BuildError::new)?,
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(&self, receiver: LogsReceiver) -> Exports {
        Exports { receiver }
    }

    fn apply(&self, lines: Lines<'_>, next: &Fanout<Logs>) {
        let targets = Vec::from_iter(lines.streams.iter().map(|labels| self.targets.target_of(labels)));
        if !self.unmatched_labels.is_empty() && targets.contains(&None) {
            let unmatched = lines.entries.iter().filter(|entry| targets[entry.stream as usize].is_none());
            self.unmatched_lines.inc_by(unmatched.count() as u64);
        }

        let enrich =
            |(labels, target): (&Labels, Option<&Labels>)| match target.unwrap_or(&self.unmatched_labels) {
                added if added.is_empty() => labels.clone(),
                added => labels.iter().chain(added.iter()).collect(),
            };
        let streams: Vec<Labels> = lines.streams.iter().zip(targets).map(enrich).collect();
        next.consume(Lines { streams: &streams, ..lines });
    }
}

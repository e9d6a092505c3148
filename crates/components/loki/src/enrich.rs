//! `loki.enrich`: copies labels from discovered targets to matching lines, once per stream of a batch.

use component::{BuildError, Enrichment, Fanout, Setup, Target, Transform};
use model::Labels;
use model::flow::Consume as _;
use model::logs::{Lines, Logs};
use syntax::{Block, Stability};

use crate::LogsReceiver;

/// Adds labels of discovered targets to log lines.
#[derive(Block, Clone, Debug, PartialEq)]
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
}

/// Exports of `loki.enrich`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the lines to enrich.
    #[syntax(required)]
    pub receiver: LogsReceiver,
}

/// The lookup table for one set of arguments.
pub struct Enrich(Enrichment);

impl Transform for Enrich {
    const NAME: &'static str = "loki.enrich";
    const STABILITY: Stability = Stability::Experimental;
    const ACTIVITY: &'static str = "enriching";
    type Signal = Logs;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let Arguments { targets, target_match_label, logs_match_label, labels_to_copy, .. } = arguments;
        Ok(Self(Enrichment::new(targets, target_match_label, logs_match_label, labels_to_copy)))
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(&self, receiver: LogsReceiver) -> Exports {
        Exports { receiver }
    }

    fn apply(&self, lines: Lines<'_>, next: &Fanout<Logs>) {
        let streams: Vec<Labels> = lines.streams.iter().map(|labels| self.0.enrich(labels)).collect();
        next.consume(Lines { streams: &streams, ..lines });
    }
}

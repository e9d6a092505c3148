//! `loki.relabel`: rewrites the labels of log lines, or drops the lines. Rules run once per stream of a
//! batch, not per line.

use std::sync::Arc;

use component::{BuildError, Fanout, Footprint, Parts, RelabelRules, RuleBlock, Setup, Staged, Transform};
use component::{DropRecorder, DroppingStage};
use drop_report::{DropReporter, RuleFinder};
use model::Labels;
use model::flow::Consume as _;
use model::logs::{Entry, Lines, Logs};
use model::relabel::{NameScheme, Rules};
use prometheus::IntCounter;
use syntax::Block;

use crate::LogsReceiver;

/// Rewrites the labels of log lines by Prometheus' relabeling rules.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Has no effect. Rules run once per stream and batch, without a cache.
    #[syntax(default = 10_000_i64, ignored)]
    pub max_cache_size: i64,
    /// A relabeling rule. Rules are applied in order.
    #[syntax(block)]
    pub rule: Vec<RuleBlock>,
}

/// Exports of `loki.relabel`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the lines to relabel.
    #[syntax(required)]
    pub receiver: LogsReceiver,
    /// The configured rules, for the `relabel_rules` argument of a source.
    #[syntax(required)]
    pub rules: RelabelRules,
}

/// The compiled rules for one set of arguments.
pub struct Relabel {
    rules: Arc<Rules>,
    processed: IntCounter,
    written: IntCounter,
    filtered: DropRecorder<Logs>,
    drops: DropReporter,
    finder: RuleFinder,
}

impl Transform for Relabel {
    const NAME: &'static str = "loki.relabel";
    const ACTIVITY: &'static str = "relabeling";
    type Signal = Logs;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let counter = |name, help| setup.metrics().counter(name, help).map_err(BuildError::new);
        let rules = Arc::new(RuleBlock::compile(&arguments.rule).map_err(BuildError::new)?);

        Ok(Self {
            filtered: DropRecorder::new(setup),
            drops: DropReporter::new(setup.health()),
            finder: RuleFinder::new(rules.clone(), NameScheme::default()),
            rules,
            processed: counter("loki_relabel_entries_processed", "Total number of log entries processed")?,
            written: counter("loki_relabel_entries_written", "Total number of log entries forwarded")?,
        })
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        RuleBlock::declare_footprint(&arguments.rule, footprint);
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(&self, receiver: LogsReceiver) -> Exports {
        Exports { receiver, rules: RelabelRules::new(self.rules.clone()) }
    }

    fn apply(&self, lines: Lines<'_>, next: &Fanout<Logs>) {
        self.processed.inc_by(lines.entries.len() as u64);
        let streams: Vec<Labels> = lines.streams.iter().map(|labels| self.relabel(labels)).collect();
        // A stream without labels is dropped.
        let is_retained =
            |entry: &&Entry<'_>| streams.get(entry.stream as usize).is_some_and(|labels| !labels.is_empty());
        if lines.entries.iter().all(|entry| is_retained(&entry)) {
            self.written.inc_by(lines.entries.len() as u64);
            return next.consume(Lines { streams: &streams, ..lines });
        }
        let entries: Vec<Entry<'_>> = lines.entries.iter().filter(is_retained).copied().collect();
        self.written.inc_by(entries.len() as u64);
        self.filtered.count((), lines.entries.len() - entries.len());
        if !entries.is_empty() {
            next.consume(Lines { streams: &streams, entries: &entries, ..lines });
        } else if self.drops.should_sample()
            && let Some(rule) = self.finder.last_dropping_rule(lines.streams.iter().cloned())
        {
            self.drops.report(&rule);
        }
    }

    fn parts(&self) -> Parts<'_, Logs> {
        Parts { stages: Some(self), ..Parts::default() }
    }
}

impl Staged<Logs> for Relabel {
    fn trace(&self, lines: Lines<'_>, next: &Fanout<Logs>) -> Option<DroppingStage> {
        let streams = lines.entries.iter().filter_map(|entry| lines.streams.get(entry.stream as usize));
        let rule = self.finder.last_dropping_rule(streams.cloned());

        self.apply(lines, next);
        rule.map(DroppingStage::from)
    }
}

impl Relabel {
    /// Applies the rules. Returns an empty set if they drop the stream.
    fn relabel(&self, labels: &Labels) -> Labels {
        let mut labels = labels.to_builder();
        if self.rules.apply(&mut labels) { labels.build() } else { Labels::empty() }
    }
}

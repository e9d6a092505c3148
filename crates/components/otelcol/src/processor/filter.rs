//! `otelcol.processor.filter`: drops telemetry that matches OTTL conditions.

use std::collections::BTreeMap;

use component::{BuildError, DropRecorder, Fanout, Setup, Transform};
use drop_report::DropReporter;
use model::Truncated;
use model::flow::Consume as _;
use otlp::{Entry, Kind, Otlp, Telemetry};
use ottl::{Condition, Context, Scratch};
use prometheus::IntCounter;
use syntax::Block;

use super::statements::{ErrorMode, PROPAGATED_ERROR, StatementFailures, failure_units, reject};
use crate::dropped::copy_without_receipts;
use crate::output::DebugMetrics;
use crate::own_metrics::Identified;
use crate::{Consumer, Exports, Output};

/// The number of characters of a condition that the health message and live debugging quote.
const MAX_QUOTED_CHARS: usize = 200;

/// Drops spans, span events, metrics, data points and log records that match OTTL conditions.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// How errors in evaluating a condition are handled: `ignore` logs the error and continues, `silent`
    /// continues without logging, and `propagate` fails the request or drops the item's resource group.
    #[syntax(default = ErrorMode::Ignore)]
    pub error_mode: ErrorMode,
    /// Conditions for dropping spans and span events.
    #[syntax(block)]
    pub traces: Traces,
    /// Conditions for dropping metrics and data points.
    #[syntax(block)]
    pub metrics: Metrics,
    /// Conditions for dropping log records.
    #[syntax(block)]
    pub logs: Logs,
    /// Conditions for dropping trace data in any context. Repeat the block for more contexts.
    #[syntax(block)]
    pub trace_conditions: Vec<ContextConditions>,
    /// Conditions for dropping metric data in any context. Repeat the block for more contexts.
    #[syntax(block)]
    pub metric_conditions: Vec<ContextConditions>,
    /// Conditions for dropping log data in any context. Repeat the block for more contexts.
    #[syntax(block)]
    pub log_conditions: Vec<ContextConditions>,
    /// The components that receive the telemetry that is not dropped.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect. The component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Conditions for dropping spans and span events.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Traces {
    /// OTTL conditions. A span is dropped if any of them is true.
    pub span: Vec<String>,
    /// OTTL conditions. A span event is dropped if any of them is true.
    pub spanevent: Vec<String>,
}

/// Conditions for dropping metrics and data points.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Metrics {
    /// OTTL conditions. A metric is dropped if any of them is true.
    pub metric: Vec<String>,
    /// OTTL conditions. A data point is dropped if any of them is true.
    pub datapoint: Vec<String>,
}

/// Conditions for dropping log records.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Logs {
    /// OTTL conditions. A log record is dropped if any of them is true.
    pub log_record: Vec<String>,
}

/// Conditions for one context.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ContextConditions {
    /// OTTL context, which determines what is dropped: `resource`, `scope`, `span`, `spanevent`, `metric`,
    /// `datapoint` or `log`. If empty, it is inferred for each condition from its path prefixes.
    pub context: String,
    /// OTTL conditions. An item is dropped if any of them is true.
    #[syntax(required)]
    pub conditions: Vec<String>,
}

/// Compiled conditions that are evaluated in one pass.
struct ConditionGroup {
    context: Context,
    conditions: Vec<(String, Condition)>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        self.groups().map(drop)
    }

    /// Compiles the conditions, indexed by signal.
    fn groups(&self) -> Result<[Vec<ConditionGroup>; 3], String> {
        let compile_list = |name: &str, context: Context, conditions: &[String]| {
            let conditions =
                super::conditions(conditions, context).map_err(|error| format!("{name}: {error}"))?;
            Ok::<_, String>(
                Some(ConditionGroup { context, conditions }).filter(|group| !group.conditions.is_empty()),
            )
        };
        let compile_blocks = |name: &str, kind: Kind, blocks: &[ContextConditions]| {
            let mut groups = Vec::new();
            for (at, block) in blocks.iter().enumerate() {
                let compiled = ConditionGroup::from_block(block, kind);
                groups.extend(compiled.map_err(|error| format!("{name} {}: {error}", at + 1))?);
            }
            Ok::<Vec<ConditionGroup>, String>(groups)
        };
        let traces = [
            compile_list("traces > span", Context::Span, &self.traces.span)?,
            compile_list("traces > spanevent", Context::SpanEvent, &self.traces.spanevent)?,
        ];
        let metrics = [
            compile_list("metrics > metric", Context::Metric, &self.metrics.metric)?,
            compile_list("metrics > datapoint", Context::DataPoint, &self.metrics.datapoint)?,
        ];
        let logs = [compile_list("logs > log_record", Context::Log, &self.logs.log_record)?];
        let joined = |from_lists: Vec<Option<ConditionGroup>>, from_blocks: Vec<ConditionGroup>| {
            from_lists.into_iter().flatten().chain(from_blocks).collect()
        };
        Ok([
            joined(traces.into(), compile_blocks("trace_conditions", Kind::Traces, &self.trace_conditions)?),
            joined(
                metrics.into(),
                compile_blocks("metric_conditions", Kind::Metrics, &self.metric_conditions)?,
            ),
            joined(logs.into(), compile_blocks("log_conditions", Kind::Logs, &self.log_conditions)?),
        ])
    }
}

impl ConditionGroup {
    /// Compiles a block into one group per context, the outermost context first.
    fn from_block(block: &ContextConditions, kind: Kind) -> Result<Vec<Self>, String> {
        if !block.context.is_empty() {
            let context = super::context(&block.context, kind)?;
            return Ok(vec![Self { context, conditions: super::conditions(&block.conditions, context)? }]);
        }
        let mut by_context: BTreeMap<Context, Vec<(String, Condition)>> = BTreeMap::new();
        for (at, text) in block.conditions.iter().enumerate() {
            // A condition without paths takes the context of the whole block.
            let context = ottl::infer([], [text.as_str()], kind)
                .or_else(|_| ottl::infer([], block.conditions.iter().map(String::as_str), kind))
                .map_err(|error| error.to_string())?;
            let condition =
                Condition::parse(text, context).map_err(|error| format!("condition {}: {error}", at + 1))?;
            by_context.entry(context).or_default().push((text.clone(), condition));
        }
        Ok(by_context.into_iter().map(|(context, conditions)| Self { context, conditions }).collect())
    }
}

/// The `otelcol.processor.filter` component.
pub struct Filter {
    groups: [Vec<ConditionGroup>; 3],
    mode: ErrorMode,
    failures: StatementFailures,
    /// Counters of dropped items, indexed by signal.
    filtered: Vec<IntCounter>,
    drops: DropReporter,
    dropped: DropRecorder<Otlp>,
}

/// The result of evaluating a group's conditions for one item.
enum Evaluation {
    /// The condition with this index is the first that matches.
    Matched(usize),
    Unmatched,
    /// A condition failed, and `error_mode` rejects the item's unit.
    Failed,
}

impl Filter {
    fn evaluate(&self, group: &ConditionGroup, entry: &Entry<'_>, scratch: &Scratch) -> Evaluation {
        for (index, condition) in group.conditions.chunks(1).enumerate() {
            match super::any_matches(condition, entry, scratch, self.mode, &self.failures) {
                Some(true) => return Evaluation::Matched(index),
                Some(false) => {}
                None => return Evaluation::Failed,
            }
        }
        Evaluation::Unmatched
    }

    /// Removes the matching items of a failure unit. Returns it as the error if it must be dropped.
    fn filter<'s>(
        &'s self,
        mut unit: Telemetry,
        last_condition: &mut Option<&'s str>,
    ) -> Result<Telemetry, Telemetry> {
        let mut scratch = Scratch::default();
        let mut is_ok = true;

        for group in &self.groups[unit.kind() as usize] {
            // A span that loses events is not a dropped item.
            let is_observed = group.context != Context::SpanEvent && self.dropped.is_observed();
            let input = is_observed.then(|| copy_without_receipts(&unit));
            let mut matches = Vec::new();

            let mut last_index = None;
            let mut keep = |entry: &Entry<'_>, scratch: &Scratch| {
                let matched = match self.evaluate(group, entry, scratch) {
                    Evaluation::Matched(index) => Some(index),
                    Evaluation::Unmatched => None,
                    Evaluation::Failed => {
                        is_ok = false;
                        None
                    }
                };

                last_index = last_index.max(matched);
                if is_observed {
                    matches.push(matched);
                }
                matched.is_none()
            };

            let before = unit.items();
            unit = unit.rewrite(group.context.level(), &mut |entry| {
                if group.context != Context::SpanEvent {
                    return keep(entry, &scratch);
                }
                entry.retain_events(|entry, number| {
                    scratch.next_event(number);
                    keep(entry, &scratch)
                });
                true
            });
            *last_condition = last_index.map(|index| &*group.conditions[index].0).or(*last_condition);

            self.dropped.count(unit.kind(), before.saturating_sub(unit.items()));
            if let Some(input) = input {
                self.publish_dropped(&input, group, &matches);
            }
        }

        if is_ok { Ok(unit) } else { Err(unit) }
    }

    /// Publishes what each condition has dropped. `matches` has the result for each entry of `input`.
    ///
    /// The items are extracted in a second pass, because the entry of a resource or scope does not have them.
    fn publish_dropped(&self, input: &Telemetry, group: &ConditionGroup, matches: &[Option<usize>]) {
        for (index, (condition, _)) in group.conditions.iter().enumerate() {
            if !matches.contains(&Some(index)) || !self.dropped.is_observed() {
                continue;
            }

            let mut matches = matches.iter();
            let dropped =
                input.clone().rewrite(group.context.level(), &mut |_| matches.next() == Some(&Some(index)));
            self.dropped.publish(&dropped, describe(condition));
        }
    }
}

fn describe(condition: &str) -> String {
    format!("the condition {:.MAX_QUOTED_CHARS$?}", Truncated(condition))
}

impl Transform for Filter {
    const NAME: &'static str = "otelcol.processor.filter";
    const ACTIVITY: &'static str = "filtering";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let counter = |(name, item_name): &(&str, &str)| {
            let help = format!("Number of {item_name} dropped by the filter processor");
            Identified::new("filter", Self::NAME, setup)
                .counter(&format!("otelcol_processor_filter_{name}_filtered_total"), &help)
        };
        // The names match the OpenTelemetry Collector's (`processor/filterprocessor/metadata.yaml`).
        let names = [("spans", "spans"), ("datapoints", "metric data points"), ("logs", "logs")];
        Ok(Self {
            groups: arguments.groups().map_err(BuildError::new)?,
            mode: arguments.error_mode,
            failures: StatementFailures::new(setup)?,
            filtered: names.iter().map(counter).collect::<Result<_, _>>().map_err(BuildError::new)?,
            drops: DropReporter::new(setup.health()),
            dropped: DropRecorder::new(setup),
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        let kind = telemetry.kind();
        let mut output = Telemetry::empty(kind);
        // If nothing is left, the data ended at the last condition that matched.
        let mut last_condition = None;

        for unit in failure_units(telemetry, self.mode) {
            let before = unit.items();
            match self.filter(unit, &mut last_condition) {
                Ok(kept) => {
                    self.filtered[kind as usize].inc_by((before - kept.items()) as u64);
                    output.append(kept);
                }
                Err(failed) => {
                    self.dropped.record_loss(&failed, self_metrics::LossCause::Processing, PROPAGATED_ERROR);
                    reject(failed);
                }
            }
        }

        if !output.is_empty() {
            next.consume(output);
        } else if let Some(condition) = last_condition
            && self.drops.should_sample()
        {
            self.drops.report(&describe(condition));
        }
    }
}

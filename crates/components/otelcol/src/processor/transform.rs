//! `otelcol.processor.transform`: modifies telemetry with OTTL statements. The `ottl` crate implements the
//! language.

use component::{BuildError, DropRecorder, Fanout, Footprint, Setup, Transform};
use model::Receipt;
use model::flow::Consume as _;
use otlp::{Entry, Kind, Otlp, Part, Telemetry};
use ottl::{Condition, Context, Scratch, Statement};
use syntax::Block;

use super::statements::{ErrorMode, PROPAGATED_ERROR, StatementFailures, failure_units, reject};
use crate::output::DebugMetrics;
use crate::{Consumer, Exports, Output};

/// The maximum size of a later generation of new metrics, as a multiple of the first. Several statements that
/// match their own output would otherwise grow exponentially.
const MAX_ADDED_GROWTH: usize = 32;

/// Modifies traces, metrics and logs with statements in the OpenTelemetry Transformation Language (OTTL).
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// How errors in a statement are handled: `ignore` logs the error and continues, `silent` continues
    /// without logging, and `propagate` fails the request or drops the record's resource group.
    #[syntax(default = ErrorMode::Ignore)]
    pub error_mode: ErrorMode,
    /// Statements whose context is inferred from their path prefixes, as in `span.attributes`. They run after
    /// the blocks that have an explicit context.
    #[syntax(block)]
    pub statements: Statements,
    /// A group of statements for traces. Repeat the block for more groups; they run in order.
    #[syntax(block)]
    pub trace_statements: Vec<ContextStatements>,
    /// A group of statements for metrics. Repeat the block for more groups; they run in order.
    #[syntax(block)]
    pub metric_statements: Vec<ContextStatements>,
    /// A group of statements for logs. Repeat the block for more groups; they run in order.
    #[syntax(block)]
    pub log_statements: Vec<ContextStatements>,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect. The component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Statements whose context is inferred from their path prefixes, as in `span.attributes`. They run after the
/// blocks that have an explicit context.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Statements {
    /// OTTL statements for traces.
    pub trace: Vec<String>,
    /// OTTL statements for metrics.
    pub metric: Vec<String>,
    /// OTTL statements for logs.
    pub log: Vec<String>,
}

/// Statements for one context.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ContextStatements {
    /// OTTL context that the statements operate on: `resource`, `scope`, `span`, `spanevent`, `metric`,
    /// `datapoint` or `log`.
    #[syntax(required)]
    pub context: String,
    /// OTTL conditions. The statements run for an item if any condition is true, or if the list is empty.
    pub conditions: Vec<String>,
    /// OTTL statements, executed in order.
    #[syntax(required)]
    pub statements: Vec<String>,
    /// Overrides the component's `error_mode` for this group.
    pub error_mode: Option<ErrorMode>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        self.groups().map(drop)
    }

    /// Compiles the statement groups, indexed by signal.
    fn groups(&self) -> Result<[Vec<StatementGroup>; 3], String> {
        let compile_kind = |kind: Kind, blocks: &[ContextStatements], inferred: &[String]| {
            let name = |at: usize| match kind {
                Kind::Traces => format!("trace_statements {}", at + 1),
                Kind::Metrics => format!("metric_statements {}", at + 1),
                Kind::Logs => format!("log_statements {}", at + 1),
            };
            let mut groups = Vec::new();
            for (at, block) in blocks.iter().enumerate() {
                let group = StatementGroup::new(block, kind, self.error_mode)
                    .map_err(|error| format!("{}: {error}", name(at)))?;
                groups.push(group);
            }
            if !inferred.is_empty() {
                let context = ottl::infer(inferred.iter().map(String::as_str), [], kind);
                let context = context.map_err(|error| format!("statements: {error}"))?;
                let group = StatementGroup::compile(context, &[], inferred, self.error_mode);
                groups.push(group.map_err(|error| format!("statements: {error}"))?);
            }
            Ok::<_, String>(groups)
        };
        Ok([
            compile_kind(Kind::Traces, &self.trace_statements, &self.statements.trace)?,
            compile_kind(Kind::Metrics, &self.metric_statements, &self.statements.metric)?,
            compile_kind(Kind::Logs, &self.log_statements, &self.statements.log)?,
        ])
    }
}

/// Compiled statements that run in one pass.
struct StatementGroup {
    context: Context,
    conditions: Vec<(String, Condition)>,
    statements: Vec<(String, Statement)>,
    mode: ErrorMode,
}

impl StatementGroup {
    fn new(block: &ContextStatements, kind: Kind, mode: ErrorMode) -> Result<Self, String> {
        let context = super::context(&block.context, kind)?;
        Self::compile(context, &block.conditions, &block.statements, block.error_mode.unwrap_or(mode))
    }

    fn compile(
        context: Context,
        conditions: &[String],
        statements: &[String],
        mode: ErrorMode,
    ) -> Result<Self, String> {
        let conditions = super::conditions(conditions, context)?;
        let mut compiled = Vec::new();
        for (at, text) in statements.iter().enumerate() {
            let statement = Statement::parse(text, context);
            compiled
                .push((text.clone(), statement.map_err(|error| format!("statement {}: {error}", at + 1))?));
        }
        Ok(Self { context, conditions, statements: compiled, mode })
    }

    /// Runs the statements on every record. Returns the edited telemetry and the metrics that the statements
    /// created. Clears `is_ok` if the telemetry must be dropped.
    fn apply(
        &self,
        telemetry: Telemetry,
        failures: &StatementFailures,
        is_ok: &mut bool,
    ) -> (Telemetry, Option<Telemetry>) {
        let mut scratch = Scratch::default();
        let edited = telemetry.rewrite(self.context.level(), &mut |entry| {
            if self.context == Context::SpanEvent {
                entry.retain_events(|entry, number| {
                    scratch.next_event(number);
                    *is_ok = *is_ok && self.run(entry, &mut scratch, failures);
                    true
                });
            } else {
                scratch.next();
                *is_ok = *is_ok && self.run(entry, &mut scratch, failures);
            }
            true
        });
        (edited, scratch.take_added())
    }

    /// Runs the statements on the metrics that they created, and on those that this creates in turn.
    ///
    /// A statement that matches its own output, such as `copy_metric` without a condition, would never
    /// finish. In that case, `added` is returned unchanged.
    fn apply_to_added(&self, added: Telemetry, failures: &StatementFailures, is_ok: &mut bool) -> Telemetry {
        let mut result = Telemetry::empty(Kind::Metrics);
        let mut pending = Telemetry::empty(Kind::Metrics);
        for part in added.parts() {
            pending.push(part.content());
        }
        // Without a cycle, there is at most one generation of new metrics per statement.
        for _ in 0..self.statements.len() {
            let (edited, created) = self.apply(pending, failures, is_ok);
            for mut part in edited.into_parts() {
                // Validation recounts the points, because aggregation changes their number.
                let recounted = Telemetry::validate(Kind::Metrics, part.bytes.clone());
                part.items = recounted.map_or(part.items, |recounted| recounted.items());
                result.push(part);
            }
            let Some(created) = created else { return result };
            if created.len() > added.len().saturating_mul(MAX_ADDED_GROWTH) {
                break;
            }
            pending = created;
        }
        added
    }

    /// Runs the statements on one record. Returns `false` if the telemetry must be dropped.
    fn run(&self, entry: &mut Entry<'_>, scratch: &mut Scratch, failures: &StatementFailures) -> bool {
        match super::any_matches(&self.conditions, entry, scratch, self.mode, failures) {
            Some(true) => {}
            Some(false) if self.conditions.is_empty() => {}
            other => return other.is_some(),
        }
        for (text, statement) in &self.statements {
            if let Err(error) = statement.run(entry, scratch)
                && failures.record(self.mode, text, &error)
            {
                return false;
            }
        }
        true
    }
}

/// The `otelcol.processor.transform` component.
pub struct TransformProcessor {
    groups: [Vec<StatementGroup>; 3],
    dropped: DropRecorder<Otlp>,
    failures: StatementFailures,
}

impl Transform for TransformProcessor {
    const NAME: &'static str = "otelcol.processor.transform";
    const ACTIVITY: &'static str = "transforming";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            groups: arguments.groups().map_err(BuildError::new)?,
            dropped: DropRecorder::new(setup),
            failures: StatementFailures::new(setup)?,
        })
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        let blocks = [&arguments.trace_statements, &arguments.metric_statements, &arguments.log_statements];
        let unconditional = blocks.into_iter().flatten().filter(|block| block.conditions.is_empty());
        let Statements { trace, metric, log } = &arguments.statements;

        for text in unconditional.map(|block| &block.statements).chain([trace, metric, log]).flatten() {
            if let Some((key, value)) = Statement::constant_assignment(text) {
                footprint.add(&key, value);
            }
        }
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        let groups = &self.groups[telemetry.kind() as usize];
        let propagates = groups.iter().any(|group| group.mode == ErrorMode::Propagate);
        let strictest_mode = if propagates { ErrorMode::Propagate } else { ErrorMode::Ignore };

        let mut output = Telemetry::empty(telemetry.kind());
        for unit in failure_units(telemetry, strictest_mode) {
            match self.transform(groups, unit) {
                Ok(edited) => output.append(edited),
                Err(failed) => {
                    self.dropped.record_loss(&failed, self_metrics::LossCause::Processing, PROPAGATED_ERROR);
                    reject(failed);
                }
            }
        }

        if !output.parts().is_empty() {
            next.consume(output);
        }
    }
}

impl TransformProcessor {
    /// Runs all statements on a failure unit. Returns it as the error if it must be dropped.
    fn transform(&self, groups: &[StatementGroup], mut unit: Telemetry) -> Result<Telemetry, Telemetry> {
        let mut is_ok = true;
        for group in groups {
            let (edited, added) = group.apply(unit, &self.failures, &mut is_ok);
            unit = edited;
            if let Some(added) = added {
                let added = group.apply_to_added(added, &self.failures, &mut is_ok);
                let added = added.map(|part| Part { receipt: receipt_of_sources(&part, &unit), ..part });
                unit.append(added);
            }
            if !is_ok {
                return Err(unit);
            }
        }
        Ok(unit)
    }
}

/// Returns the receipt for metrics that statements created from the parts of `input` with the same origin.
fn receipt_of_sources(added: &Part, input: &Telemetry) -> Receipt {
    let sources = input.parts().iter().filter(|part| part.origin == added.origin);
    Receipt::combine(sources.map(|part| part.receipt.clone()))
}

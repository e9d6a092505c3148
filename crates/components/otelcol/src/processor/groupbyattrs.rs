//! `otelcol.processor.groupbyattrs`: moves attributes from spans, log records and data points to their
//! resources, and merges equal resources.

use component::{BuildError, Fanout, Setup, Transform};
use model::Receipt;
use model::flow::Consume as _;
use otlp::{ExportBuilder, Kind, Level, Otlp, Part, Telemetry};
use syntax::Block;

use crate::output::DebugMetrics;
use crate::{Consumer, Exports, Output};

/// Regroups spans, log records and data points by moving the selected attributes to the resource. Items with
/// equal resources are merged under one resource.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Keys of the attributes to move to the resource. If empty, the component only merges equal resources
    /// and scopes.
    pub keys: Vec<String>,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// The `otelcol.processor.groupbyattrs` component.
pub struct GroupByAttrs {
    keys: Vec<String>,
}

impl GroupByAttrs {
    /// Regroups parts that have the same origin into one part.
    fn group(&self, kind: Kind, parts: Vec<Part>) -> Part {
        let mut builder = ExportBuilder::new(kind);
        let mut copy = Telemetry::empty(kind);
        parts.iter().for_each(|part| copy.push(part.content()));
        let _unchanged = copy.rewrite(Level::Item, &mut |entry| {
            let mut regrouped = entry.clone();
            for key in &self.keys {
                if let Some(value) = regrouped.attributes().get(key) {
                    regrouped.resource.attributes_mut().set(key, &value);
                    regrouped.attributes_mut().remove(key);
                }
            }
            builder.add(&regrouped);
            true
        });
        Part {
            bytes: builder.finish(),
            items: parts.iter().map(|part| part.items).sum(),
            origin: parts.first().and_then(|part| part.origin.clone()),
            receipt: Receipt::combine(parts.into_iter().map(|part| part.receipt)),
        }
    }
}

impl Transform for GroupByAttrs {
    const NAME: &'static str = "otelcol.processor.groupbyattrs";
    const ACTIVITY: &'static str = "grouping";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self { keys: arguments.keys.clone() })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        let kind = telemetry.kind();
        let mut grouped = Telemetry::empty(kind);
        let mut parts = telemetry.into_parts();
        while let Some(origin) = parts.first().map(|first| first.origin.clone()) {
            let same_origin = parts.extract_if(.., |part| part.origin == origin).collect();
            grouped.push(self.group(kind, same_origin));
        }
        next.consume(grouped);
    }
}

//! Blocks and exports that almost all `otelcol` components share.

use otlp::Kind;
use syntax::Block;

use crate::Consumer;

/// The components that receive this component's output.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Output {
    /// The `input` exports of the components that receive metrics.
    pub metrics: Vec<Consumer>,
    /// The `input` exports of the components that receive logs.
    pub logs: Vec<Consumer>,
    /// The `input` exports of the components that receive traces.
    pub traces: Vec<Consumer>,
}

impl Output {
    /// Returns whether this signal has at least one consumer.
    pub(crate) fn accepts(&self, kind: Kind) -> bool {
        let consumers = match kind {
            Kind::Traces => &self.traces,
            Kind::Metrics => &self.metrics,
            Kind::Logs => &self.logs,
        };
        !consumers.is_empty()
    }

    /// Returns all consumers, each restricted to the signal that it is listed for.
    pub(crate) fn receivers(&self) -> Vec<Consumer> {
        let by_kind =
            [(Kind::Metrics, &self.metrics), (Kind::Logs, &self.logs), (Kind::Traces, &self.traces)];
        by_kind
            .into_iter()
            .flat_map(|(kind, consumers)| consumers.iter().map(move |consumer| consumer.only(kind)))
            .collect()
    }
}

/// The exports of components that accept telemetry.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// The input of this component, for use in the `output` block of other components.
    #[syntax(required)]
    pub input: Consumer,
}

/// Settings for a component's own metrics. They are accepted for compatibility and have no effect, because
/// these metrics have no high-cardinality labels.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct DebugMetrics {
    /// Has no effect.
    #[syntax(default = true)]
    pub disable_high_cardinality_metrics: bool,
    /// Has no effect.
    #[syntax(default = "detailed")]
    pub level: String,
}

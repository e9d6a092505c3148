//! The `otelcol_receiver_*` counters, named as in the OpenTelemetry Collector.

use otlp::Kind;
use prometheus::{Error, IntCounterVec};

use crate::own_metrics::Identified;

/// The result of receiving an item.
#[derive(Clone, Copy)]
pub(super) enum Outcome {
    Accepted,
    Rejected,
    Failed,
}

/// Registers the counter for one signal and outcome. Its only variable label is `transport`.
pub(super) fn register(
    metrics: &Identified<'_>,
    kind: Kind,
    outcome: Outcome,
) -> Result<IntCounterVec, Error> {
    let (outcome, description) = match outcome {
        Outcome::Accepted => ("accepted", "successfully pushed into the pipeline."),
        Outcome::Rejected => ("refused", "that could not be pushed into the pipeline."),
        Outcome::Failed => ("failed", "that failed because of an internal error."),
    };
    let items = kind.items();
    let name = format!("otelcol_receiver_{outcome}_{items}_total");
    let help = format!("Number of {} {description}", items.replace('_', " "));
    metrics.counters(&name, &help, &["transport"])
}

//! The `otelcol_receiver_*` counters, named as in the OpenTelemetry Collector.

use otlp::Kind;
use prometheus::{Error, IntCounter, IntCounterVec};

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
    let (name, help) = name_and_help(kind, outcome);
    metrics.counters(&name, &help, &["transport"])
}

/// Like [`register`], for a receiver with one transport. An empty `transport` omits the label.
pub(super) fn register_single(
    metrics: &Identified<'_>,
    kind: Kind,
    outcome: Outcome,
    transport: &str,
) -> Result<IntCounter, Error> {
    if transport.is_empty() {
        let (name, help) = name_and_help(kind, outcome);
        metrics.counter(&name, &help)
    } else {
        Ok(register(metrics, kind, outcome)?.with_label_values(&[transport]))
    }
}

fn name_and_help(kind: Kind, outcome: Outcome) -> (String, String) {
    let (outcome, description) = match outcome {
        Outcome::Accepted => ("accepted", "successfully pushed into the pipeline."),
        Outcome::Rejected => ("refused", "that could not be pushed into the pipeline."),
        Outcome::Failed => ("failed", "that failed because of an internal error."),
    };
    let items = kind.items();
    let name = format!("otelcol_receiver_{outcome}_{items}_total");
    let help = format!("Number of {} {description}", items.replace('_', " "));
    (name, help)
}

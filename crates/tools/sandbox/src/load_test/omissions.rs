//! Describes the costs that a sizing misses because a block does not run as written.

use syntax::ast::Block;

use super::policy::{TargetSource, Treatment};

/// Completes a warning about targets that the built-in fleet cannot simulate.
pub(super) const ASSUMED_TARGETS: &str =
    "are unknown, so one node_exporter per node replaces them; record your fleet to include them";

/// The components that read or receive data other than scraped samples, by prefix.
const SOURCES: [&str; 8] = [
    "faro.receiver",
    "loki.source.",
    "otelcol.receiver.",
    "prometheus.receive_http",
    "pyroscope.ebpf",
    "pyroscope.java",
    "pyroscope.receive_http",
    "pyroscope.scrape",
];
/// The components that export targets and cost little themselves.
const CHEAP_TARGET_SOURCES: [&str; 2] = ["local.file_match", "prometheus.exporter.self"];

/// Returns the warning for a block, unless its treatment leaves the result right.
pub(super) fn omission(block: &Block, treatment: Treatment, source: TargetSource) -> Option<String> {
    let id = block.id();
    let name = block.full_name();

    Some(match treatment {
        Treatment::Monitors => format!(
            "the metricRelabelings of the monitors of {id} are not recorded, so the series at the backend and \
             the volume include what they drop"
        ),
        Treatment::Discovery if name.starts_with("discovery.") => match source {
            TargetSource::Kubernetes => format!("the targets of {id} {ASSUMED_TARGETS}"),
            TargetSource::Recorded | TargetSource::Synthetic => return None,
        },
        Treatment::Discovery if !CHEAP_TARGET_SOURCES.contains(&name.as_str()) => {
            format!("the cost of running {id} is not included")
        }
        Treatment::DiscardSamples | Treatment::DiscardOtlp => {
            format!("the traffic and the queue of {id} are not included")
        }
        Treatment::ForwardOtlp => format!("the cost and the effect of {id} are not included"),
        Treatment::LeaveOut if name == "remotecfg" => {
            "the pipelines of remotecfg are not included".to_owned()
        }
        Treatment::LeaveOut if SOURCES.iter().any(|prefix| name.starts_with(prefix)) => {
            format!("the data of {id} is not included")
        }
        _ => return None,
    })
}

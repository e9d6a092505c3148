//! Decides what a load test does with each kind of block. A block runs only if this file lists it, so a new
//! component is left out until it is known to contact nothing.

use component::Registration;

/// The blocks that only process their input.
const SELF_CONTAINED: [&str; 20] = [
    "argument",
    "export",
    "import.string",
    "otelcol.exporter.prometheus",
    "otelcol.processor.attributes",
    "otelcol.processor.batch",
    "otelcol.processor.cumulativetodelta",
    "otelcol.processor.deltatocumulative",
    "otelcol.processor.filter",
    "otelcol.processor.groupbyattrs",
    "otelcol.processor.limit",
    "otelcol.processor.memory_limiter",
    "otelcol.processor.metric_start_time",
    "otelcol.processor.redaction",
    "otelcol.processor.transform",
    "otelcol.receiver.prometheus",
    "prometheus.echo",
    "prometheus.enrich",
    "prometheus.limit",
    "prometheus.relabel",
];

/// What replaces the real targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TargetSource {
    /// Uniform targets, whose samples are verified.
    Synthetic,
    /// The built-in Kubernetes cluster.
    Kubernetes,
    /// A recorded fleet.
    Recorded,
}

/// What happens to a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Treatment {
    /// It runs as written.
    Keep,
    /// It learns the name of its instance, which distinguishes the writers in it.
    Declare,
    /// It passes that name to its definition.
    Instance,
    /// It exposes the metrics of its components, from which the report counts the scraped samples.
    Foreach,
    /// It keeps its level and format.
    Logging,
    /// It reads a placeholder if its file is absent.
    File,
    /// It runs without the rules that the replaced targets cannot pass.
    TargetRules,
    /// It scrapes only the targets of the test.
    Scrape,
    /// It becomes such a scrape.
    Monitors,
    /// It watches the simulated API server.
    KubernetesDiscovery,
    /// Likewise. The monitors there scrape only the simulated targets.
    KubernetesMonitors,
    /// It runs across the cluster.
    Aggregate,
    /// It sends to the verifier.
    Writer,
    /// It becomes a discovery of the synthetic targets.
    Discovery,
    /// It becomes a component that discards samples.
    DiscardSamples,
    /// It becomes an exporter whose data the load test discards.
    DiscardOtlp,
    /// It becomes a processor that changes nothing.
    ForwardOtlp,
    /// It is removed, and placeholders replace its exports.
    LeaveOut,
}

impl Treatment {
    /// Returns the treatment of a block that is not an instance of a custom component.
    pub(super) fn of(name: &str, registration: Option<&Registration>) -> Self {
        let exports =
            |field| registration.is_some_and(|registration| (registration.exports)().field(field).is_some());

        match name {
            _ if SELF_CONTAINED.contains(&name) => Self::Keep,
            "declare" => Self::Declare,
            "foreach" => Self::Foreach,
            "logging" => Self::Logging,
            "local.file" => Self::File,
            "discovery.relabel" => Self::TargetRules,
            "prometheus.scrape" => Self::Scrape,
            "prometheus.aggregate" => Self::Aggregate,
            "prometheus.remote_write" => Self::Writer,

            // The component itself does not run in any of the remaining cases.
            _ if name.starts_with("prometheus.operator.") => Self::Monitors,
            _ if name.starts_with("prometheus.exporter.") || exports("targets") => Self::Discovery,
            _ if name.starts_with("prometheus.") && (exports("receiver") || registration.is_none()) => {
                Self::DiscardSamples
            }
            _ if name.starts_with("otelcol.processor.") => Self::ForwardOtlp,
            _ if name.starts_with("otelcol.exporter.") || exports("input") => Self::DiscardOtlp,
            _ => Self::LeaveOut,
        }
    }

    /// Lets the components run for which the source has an API server.
    pub(super) fn with_source(self, name: &str, source: TargetSource) -> Self {
        match name {
            _ if source != TargetSource::Kubernetes => self,
            "discovery.kubernetes" => Self::KubernetesDiscovery,
            "prometheus.operator.podmonitors"
            | "prometheus.operator.probes"
            | "prometheus.operator.scrapeconfigs"
            | "prometheus.operator.servicemonitors" => Self::KubernetesMonitors,
            _ => self,
        }
    }

    /// Returns the component that runs instead, and the export that it provides.
    pub(super) fn substitute(self) -> Option<(&'static str, &'static str)> {
        match self {
            Self::Monitors => Some(("prometheus.scrape", "")),
            Self::Discovery => Some(("discovery.http", "targets")),
            Self::DiscardSamples => Some(("prometheus.relabel", "receiver")),
            Self::DiscardOtlp => Some(("otelcol.exporter.otlphttp", "input")),
            Self::ForwardOtlp => Some(("otelcol.processor.batch", "input")),
            _ => None,
        }
    }
}

/// Returns the label of a block that is added for the block with this ID.
pub(super) fn derived_label(id: &str) -> String {
    format!("loadtest_{}", id.replace('.', "_"))
}

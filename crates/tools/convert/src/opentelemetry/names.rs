//! Maps the component IDs of the OpenTelemetry Collector to components, or to alternatives.

use crate::Report;
use crate::catalog::Catalog;

/// The kind of a component in a pipeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Kind {
    Receiver,
    Processor,
    Exporter,
    Connector,
}

/// Extensions that are components here.
const EXTENSIONS: [(&str, &str); 9] = [
    ("basicauth", "otelcol.auth.basic"),
    ("bearertokenauth", "otelcol.auth.bearer"),
    ("file_storage", "otelcol.storage.file"),
    ("googleclientauth", "otelcol.auth.google"),
    ("headers_setter", "otelcol.auth.headers"),
    ("health_check", "otelcol.extension.health_check"),
    ("jaegerremotesampling", "otelcol.extension.jaeger_remote_sampling"),
    ("oauth2client", "otelcol.auth.oauth2"),
    ("sigv4auth", "otelcol.auth.sigv4"),
];

/// Common components without a counterpart: the section, the types, and the alternative. The scrapes are not
/// converted automatically, because other metric names would break dashboards and alerts.
const ALTERNATIVES: &[(&str, &[&str], &str)] = &[
    (
        "receivers",
        &["hostmetrics"],
        "scrape prometheus.exporter.unix instead, whose metrics are named node_*",
    ),
    (
        "receivers",
        &["kubeletstats", "kubelet_stats"],
        "scrape /metrics/cadvisor and /metrics/resource of each kubelet instead, with discovery.kubernetes \
         (role = \"node\") and prometheus.scrape; the metrics are named container_*, pod_* and node_*",
    ),
    (
        "receivers",
        &["k8s_cluster"],
        "scrape kube-state-metrics with prometheus.scrape instead, whose metrics are named kube_*",
    ),
    ("receivers", &["docker_stats"], "scrape cAdvisor with prometheus.scrape instead"),
    (
        "receivers",
        &["apache", "elasticsearch", "memcached", "mongodb", "mysql", "postgresql", "redis", "statsd"],
        "scrape the prometheus.exporter.* component of that service instead, whose metrics have other names",
    ),
    ("receivers", &["httpcheck", "http_check"], "scrape prometheus.exporter.blackbox instead"),
    ("receivers", &["journald"], "use loki.source.journal and otelcol.receiver.loki"),
    ("receivers", &["k8s_events"], "use loki.source.kubernetes_events and otelcol.receiver.loki"),
    ("receivers", &["prometheusremotewrite"], "use prometheus.receive_http and otelcol.receiver.prometheus"),
    ("processors", &["metricstransform"], "express its operations as statements of the transform processor"),
    ("processors", &["spanmetrics"], "use the spanmetrics connector"),
    ("exporters", &["jaeger"], "use the otlp exporter: Jaeger accepts OTLP on port 4317"),
    ("exporters", &["zipkin"], "use the otlphttp exporter, and enable OTLP in the backend"),
    ("extensions", &["alloyengine"], "remove it, and load its Alloy configuration together with the result"),
];

impl Kind {
    /// Returns the section of the source that defines the components.
    pub(super) const fn section(self) -> &'static str {
        match self {
            Self::Receiver => "receivers",
            Self::Processor => "processors",
            Self::Exporter => "exporters",
            Self::Connector => "connectors",
        }
    }

    /// Returns the component that accepts or emits the data of an ID, if there is one.
    pub(super) fn component(self, catalog: Catalog, id: &str) -> Option<String> {
        let name = match (self, canonical_type(id)) {
            (Self::Exporter, "prometheusremotewrite") => "otelcol.exporter.prometheus".to_owned(),
            // The source exporter accumulates deltas.
            (Self::Exporter, "prometheus") => "otelcol.processor.deltatocumulative".to_owned(),
            (_, name) => format!("otelcol.{}.{name}", self.section().trim_end_matches('s')),
        };

        catalog.schema(&name).map(|_| name)
    }
}

/// Returns the component of an extension, if there is one.
pub(super) fn extension_component(id: &str) -> Option<&'static str> {
    EXTENSIONS.iter().find(|(name, _)| *name == component_type(id)).map(|(_, component)| *component)
}

/// Reports a component that has no counterpart, with an alternative.
pub(super) fn reject_component(section: &str, id: &str, line: usize, report: &mut Report) {
    let is_listed = |types: &[&str]| types.contains(&canonical_type(id));
    let advice = match ALTERNATIVES.iter().find(|entry| entry.0 == section && is_listed(entry.1)) {
        Some(&(_, _, alternative)) => alternative,
        None if section == "exporters" => "use the otlp or otlphttp exporter if the backend accepts OTLP",
        None => {
            "the collector has no such component, so keep it in an OpenTelemetry Collector that sends OTLP here"
        }
    };

    report.reject(&format!("{section} {id}"), line, advice);
}

/// Returns the part of an ID before the slash.
pub(super) fn component_type(id: &str) -> &str {
    id.split_once('/').map_or(id, |(name, _)| name)
}

/// Returns the part of an ID after the slash, which may be empty.
pub(super) fn instance_name(id: &str) -> &str {
    id.split_once('/').map_or("", |(_, name)| name)
}

/// Returns the type of an ID, with an alias replaced by the type that names the component.
pub(super) fn canonical_type(id: &str) -> &str {
    match component_type(id) {
        "otlp_http" => "otlphttp",
        "otlp_grpc" => "otlp",
        "logging" => "debug",
        "resource" => "transform",
        "service_graph" => "servicegraph",
        "k8s_attributes" => "k8sattributes",
        "span_metrics" => "spanmetrics",
        "load_balancing" => "loadbalancing",
        "prometheus_remote_write" => "prometheusremotewrite",
        "cumulative_to_delta" => "cumulativetodelta",
        "delta_to_cumulative" => "deltatocumulative",
        "host_metrics" => "hostmetrics",
        "file_log" => "filelog",
        "fluent_forward" => "fluentforward",
        "tcp_log" => "tcplog",
        "filestats" => "file_stats",
        "metricstarttime" => "metric_start_time",
        "signal_to_metrics" => "signaltometrics",
        "resource_detection" => "resourcedetection",
        other => other,
    }
}

//! The Alloy 1.21 components that are not implemented, each with an alternative. The list distinguishes them
//! from typos in error messages.

/// Component names and their alternatives, sorted by name.
pub const UNIMPLEMENTED_COMPONENTS: &[(&str, &str)] = &[
    ("database_observability.sql_server", "run sql_exporter and scrape it with prometheus.scrape"),
    ("otelcol.encoding.jsonlog", "use a built-in encoding, and ParseJSON in otelcol.processor.transform"),
    ("otelcol.encoding.text", "use a built-in encoding or marshaler of the receiver or exporter"),
    ("otelcol.exporter.datadog", "send OTLP to the Datadog Agent with otelcol.exporter.otlp"),
    (
        "otelcol.exporter.faro",
        "send traces with otelcol.exporter.otlphttp, and logs with otelcol.exporter.loki",
    ),
    (
        "otelcol.exporter.googlecloud",
        "send OTLP to the OpenTelemetry Collector, which can write to Google Cloud",
    ),
    (
        "otelcol.exporter.googlecloudpubsub",
        "send OTLP to the OpenTelemetry Collector, which can write to Pub/Sub",
    ),
    (
        "otelcol.exporter.splunkhec",
        "send OTLP to the Splunk OpenTelemetry Collector with otelcol.exporter.otlp",
    ),
    (
        "otelcol.receiver.awscloudwatch",
        "subscribe a Firehose stream to the log groups and receive it with loki.source.awsfirehose",
    ),
    (
        "otelcol.receiver.awsecscontainermetrics",
        "run ecs_exporter as a sidecar and scrape it with prometheus.scrape",
    ),
    (
        "otelcol.receiver.awss3",
        "read the bucket with the OpenTelemetry Collector and send OTLP to otelcol.receiver.otlp",
    ),
    (
        "otelcol.receiver.cloudflare",
        "pull the logs with loki.source.cloudflare and convert them with otelcol.receiver.loki",
    ),
    ("otelcol.receiver.datadog", "configure clients to send OTLP to otelcol.receiver.otlp"),
    ("otelcol.receiver.faro", "use faro.receiver, which accepts the same payloads"),
    (
        "otelcol.receiver.googlecloudpubsub",
        "read the subscription with the OpenTelemetry Collector and send OTLP to otelcol.receiver.otlp",
    ),
    (
        "otelcol.receiver.solace",
        "read the queue with the OpenTelemetry Collector and send OTLP to otelcol.receiver.otlp",
    ),
    ("otelcol.receiver.splunkhec", "configure clients to send OTLP to otelcol.receiver.otlp"),
    ("otelcol.receiver.vcenter", "run vmware_exporter and scrape it with prometheus.scrape"),
    ("prometheus.write.queue", "use prometheus.remote_write, which also queues unsent samples on disk"),
];

/// Returns the alternative to an Alloy component that is not implemented.
pub(crate) fn alternative(name: &str) -> Option<&'static str> {
    UNIMPLEMENTED_COMPONENTS
        .binary_search_by_key(&name, |(missing, _)| missing)
        .ok()
        .map(|index| UNIMPLEMENTED_COMPONENTS[index].1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_is_sorted_and_searchable() {
        assert!(UNIMPLEMENTED_COMPONENTS.is_sorted());
        assert!(alternative("otelcol.receiver.solace").is_some() && alternative("loki.writ").is_none());
    }
}

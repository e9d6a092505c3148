//! The Alloy 1.18 components that are not implemented, each with an alternative. The list distinguishes them
//! from typos in error messages.

/// Component names and their alternatives, sorted by name.
pub const MISSING: &[(&str, &str)] = &[
    ("beyla.ebpf", "run Beyla by itself and send its telemetry to otelcol.receiver.otlp"),
    (
        "database_observability.mysql",
        "prometheus.exporter.mysql has the metrics, loki.source.file the server's log",
    ),
    (
        "database_observability.postgres",
        "prometheus.exporter.postgres has the metrics, loki.source.file the server's log",
    ),
    ("database_observability.sql_server", "run sql_exporter and scrape it with prometheus.scrape"),
    ("loki.source.awsfirehose", "run lambda-promtail on the stream; it pushes to loki.source.api"),
    (
        "loki.source.azure_event_hubs",
        "read the hub with Kafka's protocol in another program that pushes to loki.source.api",
    ),
    (
        "loki.source.cloudflare",
        "let Logpush deliver to an HTTP endpoint, which loki.source.api is at /loki/api/v1/raw",
    ),
    (
        "loki.source.gcplog",
        "let a log sink's subscription be read by a program that pushes to loki.source.api",
    ),
    ("loki.source.heroku", "let the drain send syslog to loki.source.syslog"),
    ("loki.source.kafka", "let a consumer such as Vector push to loki.source.api"),
    ("otelcol.auth.google", "send OTLP to OpenTelemetry's collector, which authenticates at Google Cloud"),
    (
        "otelcol.connector.signaltometrics",
        "otelcol.connector.count and otelcol.connector.spanmetrics make metrics of telemetry",
    ),
    ("otelcol.exporter.awss3", "send OTLP to OpenTelemetry's collector, which writes to S3"),
    ("otelcol.exporter.datadog", "send OTLP to Datadog's agent with otelcol.exporter.otlp"),
    (
        "otelcol.exporter.faro",
        "send traces with otelcol.exporter.otlphttp, and logs with otelcol.exporter.loki",
    ),
    ("otelcol.exporter.file", "otelcol.exporter.debug writes to the log"),
    ("otelcol.exporter.googlecloud", "send OTLP to OpenTelemetry's collector, which writes to Google Cloud"),
    ("otelcol.exporter.googlecloudpubsub", "send OTLP to OpenTelemetry's collector, which writes to Pub/Sub"),
    ("otelcol.exporter.kafka", "send OTLP to OpenTelemetry's collector, which writes to Kafka"),
    ("otelcol.exporter.splunkhec", "send OTLP to Splunk's collector with otelcol.exporter.otlp"),
    ("otelcol.exporter.syslog", "send OTLP to OpenTelemetry's collector, which writes syslog"),
    ("otelcol.extension.jaeger_remote_sampling", "let clients ask Jaeger's own collector"),
    ("otelcol.processor.discovery", "otelcol.processor.k8sattributes knows pods by their addresses"),
    (
        "otelcol.processor.metric_start_time",
        "send through OpenTelemetry's collector, if a receiver needs start times",
    ),
    ("otelcol.processor.redaction", "otelcol.processor.transform removes and masks attributes"),
    ("otelcol.receiver.awscloudwatch", "run lambda-promtail on the log groups; it pushes to loki.source.api"),
    (
        "otelcol.receiver.awsecscontainermetrics",
        "run ecs_exporter beside the task and scrape it with prometheus.scrape",
    ),
    (
        "otelcol.receiver.awss3",
        "let OpenTelemetry's collector read the bucket and send OTLP to otelcol.receiver.otlp",
    ),
    (
        "otelcol.receiver.cloudflare",
        "let Logpush deliver to an HTTP endpoint, which loki.source.api is at /loki/api/v1/raw",
    ),
    ("otelcol.receiver.datadog", "let clients send OTLP to otelcol.receiver.otlp"),
    ("otelcol.receiver.faro", "faro.receiver takes the same"),
    (
        "otelcol.receiver.file_stats",
        "local.file_match finds files, prometheus.exporter.unix has the size of file systems",
    ),
    (
        "otelcol.receiver.filelog",
        "loki.source.file reads files, otelcol.receiver.loki makes log records of lines",
    ),
    (
        "otelcol.receiver.fluentforward",
        "let Fluent Bit send with its output opentelemetry to otelcol.receiver.otlp",
    ),
    (
        "otelcol.receiver.googlecloudpubsub",
        "let OpenTelemetry's collector read the subscription and send OTLP to otelcol.receiver.otlp",
    ),
    ("otelcol.receiver.influxdb", "let Telegraf send with its output opentelemetry to otelcol.receiver.otlp"),
    (
        "otelcol.receiver.kafka",
        "let OpenTelemetry's collector read the topic and send OTLP to otelcol.receiver.otlp",
    ),
    ("otelcol.receiver.nginx", "run nginx-prometheus-exporter and scrape it with prometheus.scrape"),
    (
        "otelcol.receiver.solace",
        "let OpenTelemetry's collector read the queue and send OTLP to otelcol.receiver.otlp",
    ),
    ("otelcol.receiver.splunkhec", "let clients send OTLP to otelcol.receiver.otlp"),
    (
        "otelcol.receiver.syslog",
        "loki.source.syslog takes syslog, otelcol.receiver.loki makes log records of lines",
    ),
    ("otelcol.receiver.tcplog", "loki.source.syslog takes lines over TCP with syslog_format = \"raw\""),
    ("otelcol.receiver.vcenter", "run vmware_exporter and scrape it with prometheus.scrape"),
];

/// Returns the alternative to an Alloy component that is not implemented.
pub(crate) fn instead(name: &str) -> Option<&'static str> {
    MISSING.binary_search_by_key(&name, |(missing, _)| missing).ok().map(|at| MISSING[at].1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_is_sorted_and_found_in() {
        assert!(MISSING.is_sorted());
        assert!(instead("loki.source.kafka").is_some() && instead("loki.writ").is_none());
    }
}

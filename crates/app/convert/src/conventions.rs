//! Output conventions of Alloy's converters that the schemas do not capture. They are taken from
//! <https://github.com/grafana/alloy/tree/main/internal/converter> and the structs that it fills.

/// The order of statements, by component, by block, or by both; `*` is whatever is not named.
const ORDERS: &[(&str, &str)] = &[
    ("discovery.azure", "environment port subscription_id oauth managed_identity sdk_auth workload_identity"),
    ("discovery.azure oauth", "client_id tenant_id client_secret"),
    ("discovery.consul", CONSUL),
    (
        "discovery.consulagent",
        "server token datacenter tag_separator scheme username password refresh_interval",
    ),
    ("discovery.digitalocean", "refresh_interval port"),
    ("discovery.dockerswarm", "host role port filter refresh_interval"),
    ("discovery.ec2", AWS),
    ("discovery.http", "* refresh_interval url"),
    ("discovery.ionos", "datacenter_id * refresh_interval port"),
    ("discovery.kubernetes", "api_server role kubeconfig_file * namespaces selectors attach_metadata"),
    ("discovery.kuma", "server refresh_interval fetch_timeout"),
    ("discovery.lightsail", AWS),
    ("discovery.linode", "refresh_interval port tag_separator region"),
    ("discovery.marathon", "servers refresh_interval auth_token auth_token_file"),
    ("discovery.openstack", "* role region refresh_interval port all_tenants tls_config availability"),
    ("discovery.ovhcloud", "* refresh_interval service"),
    ("loki.source.api", "http grpc graceful_shutdown_timeout forward_to"),
    ("loki.source.api grpc tls", SERVER_TLS),
    ("loki.source.api http tls", SERVER_TLS),
    ("loki.source.windowsevent", "* forward_to labels legacy_bookmark_path"),
    ("otelcol.connector.servicegraph", SERVICE_GRAPH),
    ("otelcol.connector.spanmetrics", SPAN_METRICS),
    ("otelcol.exporter.otlp", "timeout sending_queue retry_on_failure debug_metrics client"),
    ("otelcol.storage.file", "directory timeout compaction fsync create_directory"),
    ("prometheus.exporter.cloudwatch discovery", CLOUDWATCH_JOB),
    ("prometheus.exporter.cloudwatch static", CLOUDWATCH_JOB),
    ("prometheus.exporter.snowflake", "account_name username password * role warehouse"),
    ("client", "* auth cookies"),
    ("include", MATCH),
    ("exclude", MATCH),
];
const AWS: &str = "endpoint region access_key secret_key profile role_arn refresh_interval port filter";
const CONSUL: &str = "server token datacenter namespace partition tag_separator scheme username password \
                      allow_stale services tags node_meta refresh_interval";
const SERVER_TLS: &str = "cert_pem key_pem cert_file key_file client_auth_type client_ca_file client_ca";
const SERVICE_GRAPH: &str = "latency_histogram_buckets dimensions store cache_loop store_expiration_loop \
                             virtual_node_peer_attributes virtual_node_extra_label metrics_flush_interval * output";
const SPAN_METRICS: &str = "dimension calls_dimension exclude_dimensions dimensions_cache_size * \
                            aggregation_temporality histogram metrics_flush_interval metrics_expiration \
                            namespace exemplars events output";
const CLOUDWATCH_JOB: &str =
    "regions role custom_tags search_tags type namespace dimensions * metric nil_to_zero";
const MATCH: &str = "* log_severity_texts log_severity metric_names attribute resource library span_kinds";

/// The arguments to write if the source omits them: the source program's defaults, or the zero values that
/// Alloy's converter emits. Each entry has the component, the block (`+` creates it if missing) and the
/// arguments.
const IMPLICIT_ARGUMENTS: &[(&str, &str, Arguments)] = &[
    ("", "authorization", &[("type", "\"Bearer\"")]),
    ("discovery.http", "", &[("follow_redirects", "true"), ("enable_http2", "true")]),
    ("discovery.kuma", "", &[("refresh_interval", "\"15s\"")]),
    ("faro.receiver", "", &[("extra_log_labels", "{}"), ("log_format", "\"\"")]),
    ("faro.receiver", "+server", &[("max_allowed_payload_size", "\"4MiB786KiB832B\"")]),
    ("faro.receiver", "+sourcemaps", &[("download", "false")]),
    (
        "loki.source.api",
        "",
        &[("graceful_shutdown_timeout", ZERO_DURATION), ("max_send_message_size", "\"0B\""), NO_LABELS],
    ),
    ("loki.source.api", "+http", &[]),
    ("loki.source.api", "+grpc", &[("server_max_concurrent_streams", KEEP_IF_SET)]),
    ("loki.process", "stage.timestamp", &[("action_on_failure", KEEP_IF_SET)]),
    ("loki.source.journal", "", &[NO_LABELS]),
    ("loki.source.syslog", "listener", &[NO_LABELS, ("max_message_length", "0")]),
    ("loki.source.syslog", "listener", &[("udp_queue_size", "0"), ("udp_host_cache_size", "0")]),
    ("loki.source.windowsevent", "", &[("xpath_query", "\"\""), ("poll_interval", ZERO_DURATION), NO_LABELS]),
    ("otelcol.exporter.debug", "", &[("verbosity", "\"Basic\"")]),
    ("otelcol.exporter.otlphttp", "client", &[("http2_ping_timeout", ZERO_DURATION)]),
    ("otelcol.processor.batch", "", &[("send_batch_size", "8192"), ("send_batch_max_size", "0")]),
    ("otelcol.processor.k8sattributes", "", &[("auth_type", "\"serviceAccount\"")]),
    ("otelcol.processor.k8sattributes", "+extract", &[("metadata", POD_METADATA)]),
    ("", "log_severity", &[("match_undefined", "false")]),
    ("otelcol.receiver.jaeger", "grpc", &[("endpoint", "\"localhost:14250\"")]),
    ("otelcol.receiver.jaeger", "thrift_http", &[("endpoint", "\"localhost:14268\"")]),
    ("otelcol.receiver.jaeger", "thrift_http", NO_TIMEOUTS),
    ("otelcol.receiver.jaeger", "thrift_binary", &[("endpoint", "\"localhost:6832\""), PACKET]),
    ("otelcol.receiver.jaeger", "thrift_compact", &[("endpoint", "\"localhost:6831\""), PACKET]),
    ("otelcol.receiver.otlp", "grpc", &[("endpoint", "\"localhost:4317\"")]),
    ("otelcol.receiver.otlp", "http", &[("endpoint", "\"localhost:4318\"")]),
    ("otelcol.receiver.otlp", "http", NO_TIMEOUTS),
    ("otelcol.receiver.zipkin", "", &[("endpoint", "\"localhost:9411\"")]),
    ("otelcol.receiver.zipkin", "", NO_TIMEOUTS),
    ("otelcol.storage.file", "", &[("create_directory", "false")]),
    ("otelcol.storage.file", "+compaction", COMPACTION),
    ("prometheus.exporter.cloudwatch", "", &[("fips_disabled", "false")]),
    ("prometheus.exporter.cloudwatch", "discovery", &[("custom_tags", "{}"), ("search_tags", "{}")]),
    ("prometheus.exporter.cloudwatch", "static", &[("custom_tags", "{}")]),
    ("prometheus.exporter.cloudwatch", "+decoupled_scraping", &[]),
    ("prometheus.exporter.mongodb", "", &[("direct_connect", "true"), ("discovering_mode", "true")]),
];
/// Names and expressions.
pub type Arguments = &'static [(&'static str, &'static str)];
/// A marker expression: write the source's value even if it equals the default.
pub const KEEP_IF_SET: &str = "";
const ZERO_DURATION: &str = "\"0s\"";
const NO_LABELS: (&str, &str) = ("labels", "{}");
const NO_TIMEOUTS: Arguments = &[
    ("idle_timeout", ZERO_DURATION),
    ("write_timeout", ZERO_DURATION),
    ("read_header_timeout", ZERO_DURATION),
];
const PACKET: (&str, &str) = ("max_packet_size", "\"63KiB488B\"");
const POD_METADATA: &str = "[\"container.image.name\", \"container.image.tag\", \"k8s.deployment.name\", \
                            \"k8s.namespace.name\", \"k8s.node.name\", \"k8s.pod.name\", \"k8s.pod.start_time\", \
                            \"k8s.pod.uid\"]";
const COMPACTION: Arguments = &[
    ("rebound_needed_threshold_mib", "100"),
    ("rebound_trigger_threshold_mib", "10"),
    ("max_transaction_size", "65536"),
    ("check_interval", "\"5s\""),
];

/// Returns a statement's sort position in its body. `path` has the names of the component and its blocks.
pub fn rank(path: &str, statement: &str) -> usize {
    let block = path.rsplit(' ').next().unwrap_or(path);
    let order = ORDERS
        .iter()
        .find(|(candidate, _)| *candidate == path || *candidate == block)
        .map_or("", |(_, order)| order);
    let position_of = |name: &str| order.split_whitespace().position(|candidate| candidate == name);
    position_of(statement).or_else(|| position_of("*")).unwrap_or(usize::MAX)
}

/// Returns the arguments to add to a component's blocks if the source omits them.
pub fn implicit_arguments(component: &str) -> impl Iterator<Item = (&'static str, Arguments)> {
    let matching = IMPLICIT_ARGUMENTS.iter().filter(move |(name, ..)| name.is_empty() || *name == component);
    matching.map(|(_, block, arguments)| (*block, *arguments))
}

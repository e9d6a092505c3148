//! The settings of Prometheus and the OpenTelemetry Collector that no argument corresponds to.

use Treatment::{Omit, Reject};

/// What a conversion does with a setting that has no argument.
#[derive(Clone, Copy)]
pub(crate) enum Treatment {
    /// It does not affect the data, and is omitted with this reason.
    Omit(&'static str),
    /// It is an error with this reason or alternative.
    Reject(&'static str),
}

/// A text that the setting's location must contain, the keys, and their treatment. The first match applies.
type Entry = (&'static str, &'static [&'static str], Treatment);

const PROMETHEUS: &[Entry] = &[
    (
        "",
        &["alerting"],
        Omit("the collector does not send alerts; configure Alertmanager in the backend's ruler"),
    ),
    ("", &["otlp"], Omit("to receive OTLP, add otelcol.receiver.otlp and otelcol.exporter.prometheus")),
    ("", &["runtime"], Omit("it only tunes the Go runtime")),
    ("", &["tracing"], Omit("to export the collector's own traces, add a tracing block")),
    ("global", &["evaluation_interval", "rule_query_offset"], Omit("the collector does not evaluate rules")),
    (
        "",
        &[
            "remote_read",
            "query_log_file",
            "query_max_series",
            "query_max_samples_read",
            "query_max_duration",
        ],
        Omit("the collector does not run queries"),
    ),
    (
        "",
        &["keep_dropped_targets"],
        Omit("the collector has its own limit on the dropped targets that it lists"),
    ),
    (
        "remote_write",
        &["failed_request_logging"],
        Omit("the collector logs failed requests without their data"),
    ),
    (
        "remote_write",
        &["convert_nhcb_to_classic"],
        Reject("disable convert_classic_histograms_to_nhcb in the jobs"),
    ),
    ("", &["scrape_config_files"], Reject("copy the jobs of those files into scrape_configs")),
    ("global", &["external_labels"], Reject("add the labels with relabel_configs, or in the exporter")),
    (
        "azuread",
        &["certificate_password"],
        Reject("PKCS #12 is not supported, so convert the file with `openssl pkcs12 -nodes`"),
    ),
    (
        "",
        &[
            "username_ref",
            "password_ref",
            "credentials_ref",
            "client_secret_ref",
            "client_certificate_key_ref",
            "ca_ref",
            "cert_ref",
            "key_ref",
        ],
        Reject("there is no secret manager, so use the corresponding *_file setting"),
    ),
    (
        "tls",
        &["max_version", "cipher_suites", "curve_preferences", "include_insecure_cipher_suites"],
        Reject("this client or server negotiates them, so remove it and restrict them at the peer"),
    ),
];

/// The extensions of vmagent, whose files are read as those of Prometheus.
const VMAGENT: &[Entry] = &[
    ("relabel_configs", &["if"], Reject("write vmagent's selector as source_labels and regex")),
    (
        "global",
        &["relabel_configs", "metric_relabel_configs"],
        Reject("copy vmagent's global rules into each job"),
    ),
    ("scrape_configs", &["max_scrape_size"], Reject("use body_size_limit")),
    ("scrape_configs", &["disable_compression"], Reject("use enable_compression")),
    ("scrape_configs", &["no_stale_markers"], Reject("staleness markers are always sent, so remove it")),
    (
        "scrape_configs",
        &["scrape_align_interval", "scrape_offset"],
        Reject("scrapes are spread over the interval, so remove it"),
    ),
    ("scrape_configs oauth2", &["headers"], Reject("send the values in endpoint_params")),
    ("_configs", &["headers"], Reject("use http_headers")),
    (
        "_configs",
        &[
            "proxy_authorization",
            "proxy_basic_auth",
            "proxy_bearer_token",
            "proxy_bearer_token_file",
            "proxy_headers",
            "proxy_oauth2",
        ],
        Reject("put the credentials into proxy_url or proxy_connect_header"),
    ),
    ("_configs", &["proxy_tls_config"], Reject("use tls_config, which also applies to the proxy")),
];

/// The settings of clients, servers and queues, which many components of the OpenTelemetry Collector share.
const OTELCOL_SHARED: &[Entry] = &[
    (
        "",
        &[
            "read_buffer_size",
            "write_buffer_size",
            "max_idle_conns",
            "max_idle_conns_per_host",
            "max_conns_per_host",
            "idle_conn_timeout",
            "disable_keep_alives",
            "keep_alives_enabled",
            "http2_read_idle_timeout",
            "http2_ping_timeout",
            "force_attempt_http2",
            "dialer",
            "dial_timeout",
            "read_header_timeout",
            "connection_idle_timeout",
            "max_connections",
        ],
        Omit("it only tunes connections"),
    ),
    ("", &["compression_params"], Omit("the collector uses the default compression level")),
    ("loki", &["compression"], Omit("requests are compressed with Snappy")),
    (
        "tls",
        &["reload_interval", "client_ca_file_reload"],
        Omit("the collector rereads the files when they change"),
    ),
    ("tls", &["tpm"], Reject("keys in a TPM are not supported, so use key_file")),
    ("tls", &["include_system_ca_certs_pool"], Reject("append the system's certificates to ca_file")),
    ("tls", &["ca_file", "ca_pem"], Reject("a server verifies clients with client_ca_file")),
    ("", &["middlewares"], Reject("middleware extensions are not supported, so put a proxy in between")),
    ("", &["cookies"], Reject("this client stores no cookies, so set a Cookie header")),
    ("", &["response_headers"], Reject("add the headers in a reverse proxy")),
    ("", &["transport"], Reject("the server listens on TCP, so remove it")),
    ("", &["user_agent"], Reject("identify the sender with another entry of headers")),
    ("auth", &["request_params"], Reject("send the credentials in a header")),
    (
        "",
        &["profiles", "profiles_endpoint", "profile_conditions", "profile_statements"],
        Omit("profiles are not supported"),
    ),
    (
        "regexp",
        &["cacheenabled", "cachemaxnumentries", "regexp"],
        Omit("it only tunes the cache of regular expressions"),
    ),
];

const OTELCOL_COMPONENTS: &[Entry] = &[
    (
        "awss3",
        &["access_key", "secret_key"],
        Reject("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead"),
    ),
    ("awss3", &["retry_on_failure"], Omit("the collector has its own queues and retries")),
    (
        "awss3",
        &["encoding", "encoding_file_extension"],
        Reject("encoding extensions are not supported, so use marshaler"),
    ),
    ("basicauth", &["secret_provider"], Reject("read the secret from a file or an environment variable")),
    ("bearertokenauth", &["tokens"], Reject("only one token is supported, so use token")),
    ("bearertokenauth", &["retry_on_failure", "wait_for_token_file"], Omit("the file must exist at startup")),
    ("exporters debug", &["sending_queue"], Omit("the exporter writes to the log without a queue")),
    (
        "exporters file",
        &["create_directory", "directory_permissions"],
        Reject("create the directory beforehand"),
    ),
    ("file_storage", &["max_size", "recreate"], Omit("each queue has its own size limit and recovery")),
    (
        "processors filter",
        &["spans", "include", "exclude", "resource"],
        Reject("write OTTL conditions under trace_conditions, metric_conditions or log_conditions"),
    ),
    ("headers_setter", &["additional_auth"], Reject("add the credentials as another entry of headers")),
    (
        "health_check",
        &["unhealthy", "check_collector_pipeline"],
        Omit("the endpoint reports only that the collector is running"),
    ),
    (
        "health_check",
        &["use_v2", "http", "grpc", "component_health"],
        Reject("use endpoint and path, or probe /-/healthy on the collector's HTTP server"),
    ),
    (
        "health_check",
        &["auth", "cors"],
        Reject("probe /-/ready on the collector's HTTP server, which has authentication"),
    ),
    (
        "health_check",
        &[
            "max_request_body_size",
            "include_metadata",
            "compression_algorithms",
            "read_timeout",
            "write_timeout",
            "idle_timeout",
        ],
        Omit("it does not affect probes"),
    ),
    ("jaeger", &["remote_sampling"], Reject("use the jaegerremotesampling extension")),
    ("kafka", &["oauthbearer_token_source"], Reject("use another SASL mechanism")),
    (
        "kafka",
        &[
            "rack_id",
            "use_leader_epoch",
            "max_inflight_requests_per_broker",
            "max_decompress_batch_bytes",
            "partition_processing",
            "telemetry",
        ],
        Omit("it only tunes the Kafka client"),
    ),
    ("kafka", &["on_permanent_error"], Reject("use on_error, which covers all errors")),
    ("kafka", &["record_headers", "signal_header"], Reject("add headers with include_metadata_keys")),
    ("kafka", &["extension"], Reject("use one of the built-in partitioners")),
    (
        "memory_limiter",
        &[
            "min_gc_interval_when_soft_limited",
            "min_gc_interval_when_hard_limited",
            "max_gc_interval_when_soft_limited",
            "max_gc_interval_when_hard_limited",
        ],
        Omit("it only tunes the Go runtime"),
    ),
    ("nginx", &["timeout"], Omit("the receiver has its own timeout")),
    (
        "nginx",
        &["tls", "headers"],
        Reject("serve the status page on a local port without TLS or authentication"),
    ),
    ("nginx", &["metrics"], Reject("drop metrics with the filter processor")),
    (
        "exporters prometheus",
        &["max_batch_size_bytes", "max_batch_request_parallelism"],
        Omit("see queue_config of prometheus.remote_write"),
    ),
    (
        "exporters prometheus",
        &["resource_constant_labels", "included", "excluded", "exclude_service_attributes"],
        Reject("copy those resource attributes to the data points with the transform processor"),
    ),
    (
        "exporters prometheus",
        &["include_metadata_keys"],
        Reject("set fixed headers, with one exporter per tenant"),
    ),
    (
        "exporters prometheus",
        &["keep_classic_histograms"],
        Reject("add a second exporter for the classic histograms"),
    ),
    ("exporters prometheus", &["compression"], Reject("remote write requires snappy")),
    (
        "exporters prometheus",
        &["cors", "max_request_body_size", "include_metadata", "compression_algorithms"],
        Omit("it does not affect scrapes"),
    ),
    (
        "receivers prometheus",
        &["trim_metric_suffixes"],
        Reject("rename the metrics with the transform processor"),
    ),
    (
        "receivers prometheus",
        &["target_allocator"],
        Reject("write the jobs into config; the nodes of a cluster share their targets"),
    ),
    (
        "receivers prometheus",
        &["api_server"],
        Omit("the collector serves /api/v1/targets on its own HTTP server"),
    ),
    (
        "receivers prometheus",
        &["scrape_on_shutdown", "discovery_reload_on_startup", "initial_scrape_offset"],
        Reject("targets are scraped on a fixed schedule, so remove it and shorten scrape_interval"),
    ),
    ("redaction", &["masking_string"], Reject("replace the values with the transform processor")),
    ("detection", &["attributes"], Reject("use resource_attributes of each detector")),
    ("routing", &["match_once"], Reject("remove it, and give the routes `action: copy`")),
    ("graph", &["metrics_exporter"], Omit("a connector sends its metrics to a pipeline")),
    (
        "sigv4auth",
        &["web_identity_token_file"],
        Reject("set AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN instead"),
    ),
    ("sigv4auth", &["external_id"], Reject("set external_id in an AWS profile")),
    ("connectors span", &["add_resource_attributes"], Reject("list the attributes under dimensions")),
    (
        "connectors span",
        &["enable_metrics_sampling_method"],
        Reject("counts are not adjusted, so place it before the sampler"),
    ),
    ("tail_sampling", &["num_shards"], Omit("it only tunes concurrency")),
    (
        "tail_sampling",
        &["tail_storage"],
        Reject("traces are held in memory, so remove it and size num_traces"),
    ),
    (
        "tail_sampling",
        &["sampling_strategy"],
        Reject("policies are evaluated after decision_wait, so remove it"),
    ),
    (
        "transform",
        &["flatten", "flatten_data"],
        Reject("regroup the records with the groupbyattrs processor"),
    ),
];

/// The settings of the `filelog`, `syslog` and `tcplog` receivers.
const LOG_RECEIVERS: &[Entry] = &[
    ("log", &["id", "type"], Omit("it only names the input operator")),
    ("log", &["initial_buffer_size", "skip_unmodified_files"], Omit("it only tunes how files are read")),
    ("log", &["storage"], Omit("this receiver has no state to store")),
    (
        "log",
        &[
            "attributes",
            "resource",
            "operators",
            "preserve_leading_whitespaces",
            "preserve_trailing_whitespaces",
        ],
        Reject("edit the records with the transform processor"),
    ),
    (
        "log",
        &["max_log_size_behavior", "polls_to_archive", "on_truncate"],
        Reject("only the default behavior is supported, so remove it"),
    ),
    ("log", &["include_file_record_offset"], Reject("use include_file_record_number")),
    ("log", &["resolve_names"], Reject("only the peer's address is available, so remove it")),
    ("log", &["auth"], Reject("require client certificates in tls")),
];

/// Returns the treatment of a setting, given as its location and its key separated by spaces.
pub(crate) fn treatment(setting: &str) -> Option<Treatment> {
    if setting == "storage" {
        return Some(Omit("the collector has no local time series database"));
    }

    let key = setting.rsplit(' ').next()?;
    let mut entries =
        [PROMETHEUS, VMAGENT, OTELCOL_SHARED, OTELCOL_COMPONENTS, LOG_RECEIVERS].into_iter().flatten();

    entries
        .find(|(scope, keys, _)| setting.contains(scope) && keys.contains(&key))
        .map(|(_, _, treatment)| *treatment)
}

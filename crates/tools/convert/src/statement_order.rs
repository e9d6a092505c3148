//! The order in which Alloy's converters write statements, where it differs from the schemas. It follows the
//! structs that <https://github.com/grafana/alloy/tree/main/internal/converter> fills.

use Entry::{Name, Others};
use Scope::{AnyBlock, Path};

/// The bodies to which an order applies.
enum Scope {
    /// The name of a component, followed by the names of the nested blocks that lead to the body.
    Path(&'static [&'static str]),
    /// Each block of this name, in any component and at any depth.
    AnyBlock(&'static str),
}

impl Scope {
    fn contains(&self, path: &[&str]) -> bool {
        match self {
            Path(names) => *names == path,
            AnyBlock(name) => path.last() == Some(name),
        }
    }
}

/// One position in an order.
enum Entry {
    /// The statements of this name.
    Name(&'static str),
    /// All statements that the order does not name. Without this entry, they come last.
    Others,
}

/// The order of the statements in one body.
type Order = &'static [Entry];

/// The first order whose scope contains a body applies to it.
const ORDERS: &[(Scope, Order)] = &[
    (
        Path(&["discovery.azure"]),
        &[
            Name("environment"),
            Name("port"),
            Name("subscription_id"),
            Name("oauth"),
            Name("managed_identity"),
            Name("sdk_auth"),
            Name("workload_identity"),
        ],
    ),
    (Path(&["discovery.azure", "oauth"]), &[Name("client_id"), Name("tenant_id"), Name("client_secret")]),
    (Path(&["discovery.consul"]), CONSUL),
    (
        Path(&["discovery.consulagent"]),
        &[
            Name("server"),
            Name("token"),
            Name("datacenter"),
            Name("tag_separator"),
            Name("scheme"),
            Name("username"),
            Name("password"),
            Name("refresh_interval"),
        ],
    ),
    (Path(&["discovery.digitalocean"]), &[Name("refresh_interval"), Name("port")]),
    (
        Path(&["discovery.dockerswarm"]),
        &[Name("host"), Name("role"), Name("port"), Name("filter"), Name("refresh_interval")],
    ),
    (Path(&["discovery.ec2"]), AWS),
    (Path(&["discovery.http"]), &[Others, Name("refresh_interval"), Name("url")]),
    (Path(&["discovery.ionos"]), &[Name("datacenter_id"), Others, Name("refresh_interval"), Name("port")]),
    (
        Path(&["discovery.kubernetes"]),
        &[
            Name("api_server"),
            Name("role"),
            Name("kubeconfig_file"),
            Others,
            Name("namespaces"),
            Name("selectors"),
            Name("attach_metadata"),
        ],
    ),
    (Path(&["discovery.kuma"]), &[Name("server"), Name("refresh_interval"), Name("fetch_timeout")]),
    (Path(&["discovery.lightsail"]), AWS),
    (
        Path(&["discovery.linode"]),
        &[Name("refresh_interval"), Name("port"), Name("tag_separator"), Name("region")],
    ),
    (
        Path(&["discovery.marathon"]),
        &[Name("servers"), Name("refresh_interval"), Name("auth_token"), Name("auth_token_file")],
    ),
    (
        Path(&["discovery.openstack"]),
        &[
            Others,
            Name("role"),
            Name("region"),
            Name("refresh_interval"),
            Name("port"),
            Name("all_tenants"),
            Name("tls_config"),
            Name("availability"),
        ],
    ),
    (Path(&["discovery.ovhcloud"]), &[Others, Name("refresh_interval"), Name("service")]),
    (
        Path(&["loki.source.api"]),
        &[Name("http"), Name("grpc"), Name("graceful_shutdown_timeout"), Name("forward_to")],
    ),
    (Path(&["loki.source.api", "grpc", "tls"]), SERVER_TLS),
    (Path(&["loki.source.api", "http", "tls"]), SERVER_TLS),
    (
        Path(&["loki.source.windowsevent"]),
        &[Others, Name("forward_to"), Name("labels"), Name("legacy_bookmark_path")],
    ),
    (Path(&["otelcol.connector.servicegraph"]), SERVICE_GRAPH),
    (Path(&["otelcol.connector.spanmetrics"]), SPAN_METRICS),
    (
        Path(&["otelcol.exporter.otlp"]),
        &[
            Name("timeout"),
            Name("sending_queue"),
            Name("retry_on_failure"),
            Name("debug_metrics"),
            Name("client"),
        ],
    ),
    (
        Path(&["otelcol.storage.file"]),
        &[Name("directory"), Name("timeout"), Name("compaction"), Name("fsync"), Name("create_directory")],
    ),
    (Path(&["prometheus.exporter.cloudwatch", "discovery"]), CLOUDWATCH_JOB),
    (Path(&["prometheus.exporter.cloudwatch", "static"]), CLOUDWATCH_JOB),
    (
        Path(&["prometheus.exporter.snowflake"]),
        &[Name("account_name"), Name("username"), Name("password"), Others, Name("role"), Name("warehouse")],
    ),
    (AnyBlock("client"), &[Others, Name("auth"), Name("cookies")]),
    (AnyBlock("include"), MATCH),
    (AnyBlock("exclude"), MATCH),
];

const AWS: Order = &[
    Name("endpoint"),
    Name("region"),
    Name("access_key"),
    Name("secret_key"),
    Name("profile"),
    Name("role_arn"),
    Name("refresh_interval"),
    Name("port"),
    Name("filter"),
];

const CONSUL: Order = &[
    Name("server"),
    Name("token"),
    Name("datacenter"),
    Name("namespace"),
    Name("partition"),
    Name("tag_separator"),
    Name("scheme"),
    Name("username"),
    Name("password"),
    Name("allow_stale"),
    Name("services"),
    Name("tags"),
    Name("node_meta"),
    Name("refresh_interval"),
];

const SERVER_TLS: Order = &[
    Name("cert_pem"),
    Name("key_pem"),
    Name("cert_file"),
    Name("key_file"),
    Name("client_auth_type"),
    Name("client_ca_file"),
    Name("client_ca"),
];

const SERVICE_GRAPH: Order = &[
    Name("latency_histogram_buckets"),
    Name("dimensions"),
    Name("store"),
    Name("cache_loop"),
    Name("store_expiration_loop"),
    Name("virtual_node_peer_attributes"),
    Name("virtual_node_extra_label"),
    Name("metrics_flush_interval"),
    Others,
    Name("output"),
];

const SPAN_METRICS: Order = &[
    Name("dimension"),
    Name("calls_dimension"),
    Name("exclude_dimensions"),
    Name("dimensions_cache_size"),
    Others,
    Name("aggregation_temporality"),
    Name("histogram"),
    Name("metrics_flush_interval"),
    Name("metrics_expiration"),
    Name("namespace"),
    Name("exemplars"),
    Name("events"),
    Name("output"),
];

const CLOUDWATCH_JOB: Order = &[
    Name("regions"),
    Name("role"),
    Name("custom_tags"),
    Name("search_tags"),
    Name("type"),
    Name("namespace"),
    Name("dimensions"),
    Others,
    Name("metric"),
    Name("nil_to_zero"),
];

const MATCH: Order = &[
    Others,
    Name("log_severity_texts"),
    Name("log_severity"),
    Name("metric_names"),
    Name("attribute"),
    Name("resource"),
    Name("library"),
    Name("span_kinds"),
];

/// Returns a statement's sort position in its body. `path` has the names of the component and its blocks.
pub fn rank(path: &[&str], statement: &str) -> usize {
    let Some((_, order)) = ORDERS.iter().find(|(scope, _)| scope.contains(path)) else {
        // Equal ranks leave the order to the schema.
        return 0;
    };

    let named = order.iter().position(|entry| matches!(entry, Name(name) if *name == statement));
    let others = order.iter().position(|entry| matches!(entry, Others));

    named.or(others).unwrap_or(order.len())
}

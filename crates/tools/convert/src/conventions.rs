//! Output conventions of Alloy's converters that the schemas do not capture. They are taken from
//! <https://github.com/grafana/alloy/tree/main/internal/converter> and the structs that it fills.

use Argument::{KeepIfSet, Set};
use Components::{All, Only};
use Location::{Body, Existing, Required};

/// The components to which implicit arguments apply.
enum Components {
    All,
    Only(&'static str),
}

/// Where in a component implicit arguments belong.
#[derive(Clone, Copy)]
pub enum Location {
    /// The component's own body.
    Body,
    /// Each block of this name, at any depth.
    Existing(&'static str),
    /// Like `Existing`, but the block is added to the component's body if it is missing there.
    Required(&'static str),
}

/// An argument that is written even if its value is the default.
#[derive(Clone, Copy)]
pub enum Argument {
    /// A name, and the expression to write if the source omits the argument.
    Set(&'static str, &'static str),
    /// The name of an argument that is written only if the source sets it.
    KeepIfSet(&'static str),
}

impl Argument {
    /// Returns the argument's name.
    pub fn name(self) -> &'static str {
        match self {
            Set(name, _) | KeepIfSet(name) => name,
        }
    }
}

/// The implicit arguments of one body.
pub type Arguments = &'static [Argument];

/// The arguments to write if the source omits them: the source program's defaults, or the zero values that
/// Alloy's converter emits.
const IMPLICIT_ARGUMENTS: &[(Components, Location, Arguments)] = &[
    (All, Existing("authorization"), &[Set("type", "\"Bearer\"")]),
    (Only("discovery.http"), Body, &[Set("follow_redirects", "true"), Set("enable_http2", "true")]),
    (Only("discovery.kuma"), Body, &[Set("refresh_interval", "\"15s\"")]),
    (Only("faro.receiver"), Body, &[Set("extra_log_labels", "{}"), Set("log_format", "\"\"")]),
    (Only("faro.receiver"), Required("server"), &[Set("max_allowed_payload_size", "\"4MiB786KiB832B\"")]),
    (Only("faro.receiver"), Required("sourcemaps"), &[Set("download", "false")]),
    (
        Only("loki.source.api"),
        Body,
        &[Set("graceful_shutdown_timeout", ZERO_DURATION), Set("max_send_message_size", "\"0B\""), NO_LABELS],
    ),
    (Only("loki.source.api"), Required("http"), &[]),
    (Only("loki.source.api"), Required("grpc"), &[KeepIfSet("server_max_concurrent_streams")]),
    (Only("loki.process"), Existing("stage.timestamp"), &[KeepIfSet("action_on_failure")]),
    (Only("loki.source.journal"), Body, &[NO_LABELS]),
    (Only("loki.source.syslog"), Existing("listener"), &[NO_LABELS, Set("max_message_length", "0")]),
    (
        Only("loki.source.syslog"),
        Existing("listener"),
        &[Set("udp_queue_size", "0"), Set("udp_host_cache_size", "0")],
    ),
    (
        Only("loki.source.windowsevent"),
        Body,
        &[Set("xpath_query", "\"\""), Set("poll_interval", ZERO_DURATION), NO_LABELS],
    ),
    (Only("otelcol.exporter.debug"), Body, &[Set("verbosity", "\"Basic\"")]),
    (Only("otelcol.exporter.otlphttp"), Existing("client"), &[Set("http2_ping_timeout", ZERO_DURATION)]),
    (
        Only("otelcol.processor.batch"),
        Body,
        &[Set("send_batch_size", "8192"), Set("send_batch_max_size", "0")],
    ),
    (Only("otelcol.processor.k8sattributes"), Body, &[Set("auth_type", "\"serviceAccount\"")]),
    (Only("otelcol.processor.k8sattributes"), Required("extract"), &[Set("metadata", POD_METADATA)]),
    (All, Existing("log_severity"), &[Set("match_undefined", "false")]),
    (Only("otelcol.receiver.jaeger"), Existing("grpc"), &[Set("endpoint", "\"localhost:14250\"")]),
    (Only("otelcol.receiver.jaeger"), Existing("thrift_http"), &[Set("endpoint", "\"localhost:14268\"")]),
    (Only("otelcol.receiver.jaeger"), Existing("thrift_http"), NO_TIMEOUTS),
    (
        Only("otelcol.receiver.jaeger"),
        Existing("thrift_binary"),
        &[Set("endpoint", "\"localhost:6832\""), PACKET],
    ),
    (
        Only("otelcol.receiver.jaeger"),
        Existing("thrift_compact"),
        &[Set("endpoint", "\"localhost:6831\""), PACKET],
    ),
    (Only("otelcol.receiver.otlp"), Existing("grpc"), &[Set("endpoint", "\"localhost:4317\"")]),
    (Only("otelcol.receiver.otlp"), Existing("http"), &[Set("endpoint", "\"localhost:4318\"")]),
    (Only("otelcol.receiver.otlp"), Existing("http"), NO_TIMEOUTS),
    (Only("otelcol.receiver.zipkin"), Body, &[Set("endpoint", "\"localhost:9411\"")]),
    (Only("otelcol.receiver.zipkin"), Body, NO_TIMEOUTS),
    (Only("otelcol.storage.file"), Body, &[Set("create_directory", "false")]),
    (Only("otelcol.storage.file"), Required("compaction"), COMPACTION),
    (Only("prometheus.exporter.cloudwatch"), Body, &[Set("fips_disabled", "false")]),
    (
        Only("prometheus.exporter.cloudwatch"),
        Existing("discovery"),
        &[Set("custom_tags", "{}"), Set("search_tags", "{}")],
    ),
    (Only("prometheus.exporter.cloudwatch"), Existing("static"), &[Set("custom_tags", "{}")]),
    (Only("prometheus.exporter.cloudwatch"), Required("decoupled_scraping"), &[]),
    (
        Only("prometheus.exporter.mongodb"),
        Body,
        &[Set("direct_connect", "true"), Set("discovering_mode", "true")],
    ),
];

const ZERO_DURATION: &str = "\"0s\"";
const NO_LABELS: Argument = Set("labels", "{}");
const NO_TIMEOUTS: Arguments = &[
    Set("idle_timeout", ZERO_DURATION),
    Set("write_timeout", ZERO_DURATION),
    Set("read_header_timeout", ZERO_DURATION),
];
const PACKET: Argument = Set("max_packet_size", "\"63KiB488B\"");
const POD_METADATA: &str = "[\"container.image.name\", \"container.image.tag\", \"k8s.deployment.name\", \
                            \"k8s.namespace.name\", \"k8s.node.name\", \"k8s.pod.name\", \"k8s.pod.start_time\", \
                            \"k8s.pod.uid\"]";
const COMPACTION: Arguments = &[
    Set("rebound_needed_threshold_mib", "100"),
    Set("rebound_trigger_threshold_mib", "10"),
    Set("max_transaction_size", "65536"),
    Set("check_interval", "\"5s\""),
];

/// Returns the arguments to add to a component's blocks if the source omits them.
pub fn implicit_arguments(component: &str) -> impl Iterator<Item = (Location, Arguments)> {
    let matching = IMPLICIT_ARGUMENTS.iter().filter(move |(components, ..)| match components {
        All => true,
        Only(name) => *name == component,
    });
    matching.map(|(_, location, arguments)| (*location, *arguments))
}

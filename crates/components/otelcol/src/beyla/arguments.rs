//! The arguments of `beyla.ebpf`. They are decoded only so that configurations load.

use std::collections::BTreeMap;
use std::time::Duration;

use syntax::Block;

use super::probes::{Ebpf, Network, Stats};

/// Not implemented: the component loads but instruments nothing and exports no targets. Run Beyla as a
/// separate process and send its telemetry to `otelcol.receiver.otlp`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Has no effect.
    pub open_port: String,
    /// Has no effect.
    pub executable_name: String,
    /// Has no effect.
    pub debug: bool,
    /// Has no effect.
    pub trace_printer: String,
    /// Has no effect.
    pub enforce_sys_caps: bool,
    /// Has no effect.
    #[syntax(block)]
    pub routes: Option<Routes>,
    /// Has no effect.
    #[syntax(block)]
    pub attributes: Option<Attributes>,
    /// Has no effect.
    #[syntax(block)]
    pub discovery: Option<Discovery>,
    /// Has no effect.
    #[syntax(block)]
    pub metrics: Option<Metrics>,
    /// Has no effect.
    #[syntax(block)]
    pub traces: Option<Traces>,
    /// Has no effect.
    #[syntax(block)]
    pub ebpf: Option<Ebpf>,
    /// Has no effect.
    #[syntax(block)]
    pub filters: Option<Filters>,
    /// Has no effect.
    #[syntax(block)]
    pub output: Option<crate::Output>,
    /// Has no effect.
    #[syntax(block)]
    pub injector: Option<Injector>,
    /// Has no effect.
    #[syntax(block)]
    pub stats: Option<Stats>,
    /// Has no effect.
    pub log_level: String,
    /// Has no effect.
    #[syntax(block)]
    pub internal_metrics: Option<InternalMetrics>,
    /// Has no effect.
    #[syntax(block)]
    pub javaagent: Option<JavaAgent>,
    /// Has no effect.
    #[syntax(block)]
    pub nodejs: Option<NodeJs>,
    /// Has no effect.
    #[syntax(block)]
    pub jvm_runtime_metrics: Option<JvmRuntimeMetrics>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Routes {
    /// Has no effect.
    pub unmatched: String,
    /// Has no effect.
    pub patterns: Vec<String>,
    /// Has no effect.
    pub ignored_patterns: Vec<String>,
    /// Has no effect.
    pub ignore_mode: String,
    /// Has no effect.
    pub wildcard_char: String,
    /// Has no effect.
    pub max_path_segment_cardinality: i64,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Attributes {
    /// Has no effect.
    #[syntax(block)]
    pub kubernetes: Option<KubernetesDecorator>,
    /// Has no effect.
    #[syntax(block)]
    pub instance_id: Option<InstanceIdConfig>,
    /// Has no effect.
    #[syntax(block)]
    pub select: Vec<Selection>,
    /// Has no effect.
    pub rename_unresolved_hosts: Option<String>,
    /// Has no effect.
    pub rename_unresolved_hosts_outgoing: Option<String>,
    /// Has no effect.
    pub rename_unresolved_hosts_incoming: Option<String>,
    /// Has no effect.
    pub metric_span_names_limit: i64,
    /// Has no effect.
    #[syntax(block)]
    pub host_id: Option<HostIdConfig>,
    /// Has no effect.
    #[syntax(block)]
    pub metadata_retry: Option<MetadataRetry>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct HostIdConfig {
    /// Has no effect.
    #[syntax(name = "override")]
    pub replacement: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct MetadataRetry {
    /// Has no effect.
    pub timeout: Duration,
    /// Has no effect.
    pub start_interval: Duration,
    /// Has no effect.
    pub max_interval: Duration,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct KubernetesDecorator {
    /// Has no effect.
    pub enable: String,
    /// Has no effect.
    pub cluster_name: String,
    /// Has no effect.
    pub informers_sync_timeout: Duration,
    /// Has no effect.
    pub informers_resync_period: Duration,
    /// Has no effect.
    pub disable_informers: Vec<String>,
    /// Has no effect.
    pub meta_restrict_local_node: bool,
    /// Has no effect.
    pub meta_cache_address: String,
    /// Has no effect.
    pub kubeconfig_path: String,
    /// Has no effect.
    pub reconnect_initial_interval: Duration,
    /// Has no effect.
    pub drop_external: bool,
    /// Has no effect.
    pub service_name_template: String,
    /// Has no effect.
    pub resource_labels: BTreeMap<String, Vec<String>>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct InstanceIdConfig {
    /// Has no effect.
    pub dns: bool,
    /// Has no effect.
    pub override_hostname: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Selection {
    /// Has no effect.
    pub attr: String,
    /// Has no effect.
    pub include: Vec<String>,
    /// Has no effect.
    pub exclude: Vec<String>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct SamplerConfig {
    /// Has no effect.
    pub name: String,
    /// Has no effect.
    pub arg: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Service {
    /// Has no effect.
    pub name: String,
    /// Has no effect.
    pub namespace: String,
    /// Has no effect.
    pub open_ports: String,
    /// Has no effect.
    pub exe_path: String,
    /// Has no effect.
    pub cmd_args: String,
    /// Has no effect.
    pub languages: String,
    /// Has no effect.
    pub target_pids: Vec<u32>,
    /// Has no effect.
    #[syntax(block)]
    pub kubernetes: Option<KubernetesService>,
    /// Has no effect.
    pub containers_only: bool,
    /// Has no effect.
    pub exports: Vec<String>,
    /// Has no effect.
    #[syntax(block)]
    pub sampler: Option<SamplerConfig>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct KubernetesService {
    /// Has no effect.
    pub namespace: String,
    /// Has no effect.
    pub pod_name: String,
    /// Has no effect.
    pub deployment_name: String,
    /// Has no effect.
    pub replicaset_name: String,
    /// Has no effect.
    pub statefulset_name: String,
    /// Has no effect.
    pub daemonset_name: String,
    /// Has no effect.
    pub owner_name: String,
    /// Has no effect.
    pub pod_labels: BTreeMap<String, String>,
    /// Has no effect.
    pub pod_annotations: BTreeMap<String, String>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Discovery {
    /// Has no effect.
    #[syntax(block)]
    pub services: Vec<Service>,
    /// Has no effect.
    #[syntax(block)]
    pub exclude_services: Vec<Service>,
    /// Has no effect.
    #[syntax(block)]
    pub default_exclude_services: Vec<Service>,
    /// Has no effect.
    #[syntax(block)]
    pub survey: Vec<Service>,
    /// Has no effect.
    #[syntax(block)]
    pub instrument: Vec<Service>,
    /// Has no effect.
    #[syntax(block)]
    pub exclude_instrument: Vec<Service>,
    /// Has no effect.
    #[syntax(block)]
    pub default_exclude_instrument: Vec<Service>,
    /// Has no effect.
    pub skip_go_specific_tracers: bool,
    /// Has no effect.
    pub exclude_otel_instrumented_services: bool,
    /// Has no effect.
    pub poll_interval: Duration,
    /// Has no effect.
    pub min_process_age: Duration,
    /// Has no effect.
    pub default_otlp_grpc_port: i64,
    /// Has no effect.
    pub exclude_otel_instrumented_services_span_metrics: bool,
    /// Has no effect.
    pub bpf_pid_filter_off: bool,
    /// Has no effect.
    pub disabled_route_harvesters: Vec<String>,
    /// Has no effect.
    pub excluded_linux_system_paths: Vec<String>,
    /// Has no effect.
    pub route_harvester_timeout: Duration,
    /// Has no effect.
    #[syntax(block)]
    pub route_harvester_advanced: Option<RouteHarvesting>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Metrics {
    /// Has no effect.
    pub features: Vec<String>,
    /// Has no effect.
    pub instrumentations: Vec<String>,
    /// Has no effect.
    pub allow_service_graph_self_references: bool,
    /// Has no effect.
    #[syntax(block)]
    pub network: Option<Network>,
    /// Has no effect.
    pub extra_resource_labels: Vec<String>,
    /// Has no effect.
    pub extra_span_resource_labels: Vec<String>,
    /// Has no effect.
    pub native_histograms: bool,
    /// Has no effect.
    pub exemplar_filter: String,
    /// Has no effect.
    pub ttl: Duration,
    /// Has no effect.
    pub span_service_cache_size: i64,
    /// Has no effect.
    #[syntax(block)]
    pub native_histogram: Option<NativeHistogram>,
    /// Has no effect.
    #[syntax(block)]
    pub buckets: Option<Buckets>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct NativeHistogram {
    /// Has no effect.
    pub bucket_factor: f64,
    /// Has no effect.
    pub max_bucket_number: u32,
    /// Has no effect.
    pub min_reset_duration: Duration,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Buckets {
    /// Has no effect.
    pub duration_histogram: Vec<f64>,
    /// Has no effect.
    pub request_size_histogram: Vec<f64>,
    /// Has no effect.
    pub response_size_histogram: Vec<f64>,
    /// Has no effect.
    pub gen_ai_token_usage_histogram: Vec<f64>,
    /// Has no effect.
    pub gen_ai_client_duration_histogram: Vec<f64>,
    /// Has no effect.
    pub stat_tcp_rtt_histogram: Vec<f64>,
    /// Has no effect.
    pub gen_ai_client_operation_duration_histogram: Vec<f64>,
    /// Has no effect.
    pub gen_ai_client_token_usage_histogram: Vec<f64>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Traces {
    /// Has no effect.
    pub instrumentations: Vec<String>,
    /// Has no effect.
    #[syntax(block)]
    pub sampler: Option<SamplerConfig>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Filters {
    /// Has no effect.
    #[syntax(block)]
    pub application: Vec<AttributeFamily>,
    /// Has no effect.
    #[syntax(block)]
    pub network: Vec<AttributeFamily>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Injector {
    /// Has no effect.
    #[syntax(block)]
    pub instrument: Vec<Service>,
    /// Has no effect.
    #[syntax(block)]
    pub exclude_instrument: Vec<Service>,
    /// Has no effect.
    #[syntax(block)]
    pub webhook: Option<InjectorWebhook>,
    /// Has no effect.
    pub image_version: String,
    /// Has no effect.
    #[syntax(block)]
    pub sampler: Option<SamplerConfig>,
    /// Has no effect.
    pub propagators: Vec<String>,
    /// Has no effect.
    #[syntax(block)]
    pub otel_exported_signals: Option<InjectorSdkExport>,
    /// Has no effect.
    #[syntax(block)]
    pub resources: Option<InjectorSdkResource>,
    /// Has no effect.
    pub enabled_sdks: Vec<String>,
    /// Has no effect.
    pub exporter_otlp_endpoint: String,
    /// Has no effect.
    pub exporter_otlp_protocol: String,
    /// Has no effect.
    pub trace_propagators: Vec<String>,
    /// Has no effect.
    pub disable_auto_restart: bool,
    /// Has no effect.
    #[syntax(block)]
    pub trace_sampler: Option<SamplerConfig>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct InjectorWebhook {
    /// Has no effect.
    pub external_deployment_name: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct InjectorSdkExport {
    /// Has no effect.
    pub traces: Option<bool>,
    /// Has no effect.
    pub metrics: Option<bool>,
    /// Has no effect.
    pub logs: Option<bool>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct InjectorSdkResource {
    /// Has no effect.
    pub attributes: BTreeMap<String, String>,
    /// Has no effect.
    pub add_k8s_uid_attributes: Option<bool>,
    /// Has no effect.
    pub add_k8s_ip_attribute: Option<bool>,
    /// Has no effect.
    pub use_k8s_labels_for_resource_attributes: Option<bool>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AttributeFamily {
    /// Has no effect.
    pub attr: String,
    /// Has no effect.
    #[syntax(name = "match")]
    pub matches: String,
    /// Has no effect.
    pub not_match: String,
    /// Has no effect.
    pub greater_than: Option<i64>,
    /// Has no effect.
    pub greater_equals: Option<i64>,
    /// Has no effect.
    pub equals: Option<i64>,
    /// Has no effect.
    pub not_equals: Option<i64>,
    /// Has no effect.
    pub less_equals: Option<i64>,
    /// Has no effect.
    pub less_than: Option<i64>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct RouteHarvesting {
    /// Has no effect.
    pub java_harvest_delay: Duration,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct InternalMetrics {
    /// Has no effect.
    pub bpf_metric_scrape_interval: Duration,
    /// Has no effect.
    pub exporter: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct JavaAgent {
    /// Has no effect.
    pub enabled: Option<bool>,
    /// Has no effect.
    pub attach_timeout: Duration,
    /// Has no effect.
    pub debug: bool,
    /// Has no effect.
    pub debug_instrumentation: bool,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct NodeJs {
    /// Has no effect.
    pub enabled: Option<bool>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct JvmRuntimeMetrics {
    /// Has no effect.
    pub enabled: bool,
    /// Has no effect.
    pub sampling_interval: Duration,
}

//! The blocks of `beyla.ebpf` that configure its kernel probes.

use std::time::Duration;

use syntax::Block;

use super::arguments::Service;

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Network {
    /// Has no effect.
    pub enable: bool,
    /// Has no effect.
    pub source: String,
    /// Has no effect.
    pub agent_ip: String,
    /// Has no effect.
    pub agent_ip_iface: String,
    /// Has no effect.
    pub agent_ip_type: String,
    /// Has no effect.
    pub interfaces: Vec<String>,
    /// Has no effect.
    pub exclude_interfaces: Vec<String>,
    /// Has no effect.
    pub protocols: Vec<String>,
    /// Has no effect.
    pub exclude_protocols: Vec<String>,
    /// Has no effect.
    pub cache_max_flows: i64,
    /// Has no effect.
    pub cache_active_timeout: Duration,
    /// Has no effect.
    pub direction: String,
    /// Has no effect.
    pub sampling: i64,
    /// Has no effect.
    pub cidrs: Vec<String>,
    /// Has no effect.
    pub deduper: String,
    /// Has no effect.
    pub deduper_fc_ttl: Duration,
    /// Has no effect.
    pub guess_ports: String,
    /// Has no effect.
    pub listen_interfaces: String,
    /// Has no effect.
    pub listen_poll_period: Duration,
    /// Has no effect.
    pub print_flows: bool,
    /// Has no effect.
    #[syntax(block)]
    pub geo_ip: Option<GeoIp>,
    /// Has no effect.
    #[syntax(block)]
    pub reverse_dns: Option<ReverseDns>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Ebpf {
    /// Has no effect.
    pub wakeup_len: i64,
    /// Has no effect.
    pub track_request_headers: bool,
    /// Has no effect.
    pub http_request_timeout: Duration,
    /// Has no effect.
    pub context_propagation: String,
    /// Has no effect.
    pub high_request_volume: bool,
    /// Has no effect.
    pub heuristic_sql_detect: bool,
    /// Has no effect.
    pub bpf_debug: bool,
    /// Has no effect.
    pub protocol_debug_print: bool,
    /// Has no effect.
    #[syntax(block)]
    pub payload_extraction: Option<PayloadExtraction>,
    /// Has no effect.
    #[syntax(block)]
    pub maps_config: Option<EbpfMapsConfig>,
    /// Has no effect.
    pub instrument_cuda: String,
    /// Has no effect.
    pub traffic_control_backend: String,
    /// Has no effect.
    pub max_transaction_time: Duration,
    /// Has no effect.
    pub dns_request_timeout: Duration,
    /// Has no effect.
    #[syntax(block)]
    pub buffer_sizes: Option<BufferSizes>,
    /// Has no effect.
    pub batch_length: i64,
    /// Has no effect.
    pub batch_timeout: Duration,
    /// Has no effect.
    pub bpf_fs_path: String,
    /// Has no effect.
    pub disable_black_box_cp: bool,
    /// Has no effect.
    pub force_bpf_map_reader: String,
    /// Has no effect.
    pub override_bpfloop_enabled: bool,
    /// Has no effect.
    pub stats_wakeup_data_bytes: i64,
    /// Has no effect.
    pub couchbase_db_cache_size: i64,
    /// Has no effect.
    pub kafka_topic_uuid_cache_size: i64,
    /// Has no effect.
    pub mongo_requests_cache_size: i64,
    /// Has no effect.
    pub mssql_prepared_statements_cache_size: i64,
    /// Has no effect.
    pub mysql_prepared_statements_cache_size: i64,
    /// Has no effect.
    pub postgres_prepared_statements_cache_size: i64,
    /// Has no effect.
    #[syntax(block)]
    pub redis_db_cache: Option<RedisDbCache>,
    /// Has no effect.
    #[syntax(block)]
    pub log_enricher: Option<LogEnricher>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct EbpfMapsConfig {
    /// Has no effect.
    pub global_scale_factor: i64,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct BufferSizes {
    /// Has no effect.
    pub http: u32,
    /// Has no effect.
    pub mysql: u32,
    /// Has no effect.
    pub kafka: u32,
    /// Has no effect.
    pub postgres: u32,
    /// Has no effect.
    pub mssql: u32,
    /// Has no effect.
    pub tcp: u32,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct PayloadExtraction {
    /// Has no effect.
    #[syntax(block)]
    pub http: Option<HttpPayloadExtraction>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct HttpPayloadExtraction {
    /// Has no effect.
    #[syntax(block)]
    pub graphql: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub elasticsearch: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub aws: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub jsonrpc: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub sqlpp: Option<Sqlpp>,
    /// Has no effect.
    #[syntax(block)]
    pub genai: Option<GenAi>,
    /// Has no effect.
    #[syntax(block)]
    pub enrichment: Option<Enrichment>,
    /// Has no effect.
    #[syntax(block)]
    pub openai: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub anthropic: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub gemini: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub qwen: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub bedrock: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub mcp: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub embedding: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub rerank: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub retrieval: Option<ProtocolToggle>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ProtocolToggle {
    /// Has no effect.
    pub enabled: bool,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Sqlpp {
    /// Has no effect.
    pub enabled: bool,
    /// Has no effect.
    pub endpoint_patterns: Vec<String>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct GenAi {
    /// Has no effect.
    #[syntax(block)]
    pub openai: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub anthropic: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub gemini: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub qwen: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub bedrock: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub mcp: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub embedding: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub rerank: Option<ProtocolToggle>,
    /// Has no effect.
    #[syntax(block)]
    pub retrieval: Option<ProtocolToggle>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Enrichment {
    /// Has no effect.
    pub enabled: bool,
    /// Has no effect.
    #[syntax(block)]
    pub policy: Option<EnrichmentPolicy>,
    /// Has no effect.
    #[syntax(block)]
    pub rule: Vec<EnrichmentRule>,
    /// Has no effect.
    #[syntax(block)]
    pub rules: Vec<EnrichmentRule>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct EnrichmentPolicy {
    /// Has no effect.
    #[syntax(block)]
    pub default_action: Option<EnrichmentDefaultAction>,
    /// Has no effect.
    pub obfuscation_string: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct EnrichmentDefaultAction {
    /// Has no effect.
    pub headers: String,
    /// Has no effect.
    pub body: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct EnrichmentRule {
    /// Has no effect.
    pub action: String,
    /// Has no effect.
    #[syntax(name = "type")]
    pub kind: String,
    /// Has no effect.
    pub scope: String,
    /// Has no effect.
    #[syntax(block, name = "match")]
    pub matches: Option<EnrichmentMatch>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct EnrichmentMatch {
    /// Has no effect.
    pub patterns: Vec<String>,
    /// Has no effect.
    pub case_sensitive: bool,
    /// Has no effect.
    pub obfuscation_json_paths: Vec<String>,
    /// Has no effect.
    pub url_path_patterns: Vec<String>,
    /// Has no effect.
    pub methods: Vec<String>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Stats {
    /// Has no effect.
    pub agent_ip: String,
    /// Has no effect.
    pub agent_ip_iface: String,
    /// Has no effect.
    pub agent_ip_type: String,
    /// Has no effect.
    pub cidrs: Vec<String>,
    /// Has no effect.
    pub print_stats: bool,
    /// Has no effect.
    #[syntax(block)]
    pub geo_ip: Option<GeoIp>,
    /// Has no effect.
    #[syntax(block)]
    pub reverse_dns: Option<ReverseDns>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct GeoIp {
    /// Has no effect.
    pub ipinfo_path: String,
    /// Has no effect.
    pub maxmind_country_path: String,
    /// Has no effect.
    pub maxmind_asn_path: String,
    /// Has no effect.
    pub cache_len: i64,
    /// Has no effect.
    pub cache_ttl: Duration,
    /// Has no effect.
    pub cache_expiry: Duration,
    /// Has no effect.
    #[syntax(block)]
    pub ipinfo: Option<IpInfo>,
    /// Has no effect.
    #[syntax(block)]
    pub maxmind: Option<MaxMind>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ReverseDns {
    /// Has no effect.
    #[syntax(name = "type")]
    pub kind: String,
    /// Has no effect.
    pub cache_len: i64,
    /// Has no effect.
    pub cache_ttl: Duration,
    /// Has no effect.
    pub cache_expiry: Duration,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct IpInfo {
    /// Has no effect.
    pub path: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct MaxMind {
    /// Has no effect.
    pub asn_path: String,
    /// Has no effect.
    pub country_path: String,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct RedisDbCache {
    /// Has no effect.
    pub enabled: bool,
    /// Has no effect.
    pub max_size: i64,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct LogEnricher {
    /// Has no effect.
    pub async_writer_channel_len: i64,
    /// Has no effect.
    pub async_writer_workers: i64,
    /// Has no effect.
    pub cache_size: i64,
    /// Has no effect.
    pub cache_ttl: Duration,
    /// Has no effect.
    #[syntax(block)]
    pub services: Vec<LogEnricherServices>,
}

/// Has no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct LogEnricherServices {
    /// Has no effect.
    #[syntax(block)]
    pub service: Vec<Service>,
}

//! The Prometheus Operator resources (`monitoring.coreos.com`, operator version 0.93). Missing, null and
//! empty fields are all treated as unset. A new field must also be listed in [`super::unread`].

use std::collections::BTreeMap;

use kubernetes::object::{Meta, Object, Resource, nullable};
pub use kubernetes::operator::{LabelSelector, Relabeling};
use serde::Deserialize;
use serde_json::Value;

/// Defines kinds of monitors. The spec stays untyped and is parsed in parts, so that an invalid part does not
/// affect the others.
macro_rules! monitors {
    ($($(#[$doc:meta])* $name:ident = $version:literal $plural:literal;)+) => {$(
        $(#[$doc])*
        #[derive(Debug, Default, PartialEq, Deserialize)]
        #[serde(default)]
        pub struct $name {
            #[serde(deserialize_with = "nullable")]
            metadata: Meta,
            pub(super) spec: Value,
        }

        impl Object for $name {
            const RESOURCE: Resource = Resource {
                group: "monitoring.coreos.com", version: $version, plural: $plural, only_metadata: false,
            };

            fn meta(&self) -> &Meta {
                &self.metadata
            }
        }
    )+};
}

monitors! {
    /// Selects the endpoints of services.
    ServiceMonitor = "v1" "servicemonitors";
    /// Selects ports of pods.
    PodMonitor = "v1" "podmonitors";
    /// Defines targets for a prober.
    Probe = "v1" "probes";
    /// Lists targets directly.
    ScrapeConfig = "v1alpha1" "scrapeconfigs";
}

/// The scrape settings of a monitor's endpoint, a Probe or a ScrapeConfig. ScrapeConfigs use different names
/// for some fields.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ScrapeSettings {
    #[serde(deserialize_with = "nullable")]
    pub port: String,
    pub port_number: Option<u32>,
    pub target_port: Option<Value>,
    #[serde(alias = "metricsPath", deserialize_with = "nullable")]
    pub path: String,
    #[serde(deserialize_with = "nullable")]
    pub scheme: String,
    #[serde(deserialize_with = "nullable")]
    pub params: BTreeMap<String, Vec<String>>,
    #[serde(alias = "scrapeInterval", deserialize_with = "nullable")]
    pub interval: String,
    #[serde(deserialize_with = "nullable")]
    pub scrape_timeout: String,
    #[serde(deserialize_with = "nullable")]
    pub honor_labels: bool,
    pub honor_timestamps: Option<bool>,
    pub track_timestamps_staleness: Option<bool>,
    pub filter_running: Option<bool>,
    pub enable_compression: Option<bool>,
    #[serde(deserialize_with = "nullable")]
    pub relabelings: Vec<Relabeling>,
    #[serde(deserialize_with = "nullable")]
    pub metric_relabelings: Vec<Relabeling>,
    #[serde(flatten)]
    pub http: Http,
}

/// HTTP client settings.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Http {
    #[serde(deserialize_with = "nullable")]
    pub tls_config: Tls,
    #[serde(deserialize_with = "nullable")]
    pub bearer_token_file: String,
    #[serde(deserialize_with = "nullable")]
    pub bearer_token_secret: KeySelector,
    pub authorization: Option<Authorization>,
    pub basic_auth: Option<BasicAuth>,
    pub oauth2: Option<OAuth2>,
    #[serde(flatten)]
    pub proxy: Proxy,
    pub follow_redirects: Option<bool>,
    #[serde(alias = "enableHTTP2")]
    pub enable_http2: Option<bool>,
}

/// The proxy of an HTTP client.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Proxy {
    #[serde(deserialize_with = "nullable")]
    pub proxy_url: String,
    #[serde(deserialize_with = "nullable")]
    pub no_proxy: String,
    #[serde(deserialize_with = "nullable")]
    pub proxy_from_environment: bool,
    #[serde(deserialize_with = "nullable")]
    pub proxy_connect_header: BTreeMap<String, Vec<KeySelector>>,
}

/// A key of a Secret or ConfigMap in the monitor's namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct KeySelector {
    #[serde(deserialize_with = "nullable")]
    pub name: String,
    #[serde(deserialize_with = "nullable")]
    pub key: String,
}

/// A key of either a Secret or a ConfigMap.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SecretOrConfigMap {
    #[serde(deserialize_with = "nullable")]
    pub secret: KeySelector,
    #[serde(deserialize_with = "nullable")]
    pub config_map: KeySelector,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Tls {
    #[serde(deserialize_with = "nullable")]
    pub ca: SecretOrConfigMap,
    #[serde(deserialize_with = "nullable")]
    pub cert: SecretOrConfigMap,
    #[serde(deserialize_with = "nullable")]
    pub key_secret: KeySelector,
    #[serde(deserialize_with = "nullable")]
    pub ca_file: String,
    #[serde(deserialize_with = "nullable")]
    pub cert_file: String,
    #[serde(deserialize_with = "nullable")]
    pub key_file: String,
    #[serde(deserialize_with = "nullable")]
    pub server_name: String,
    #[serde(deserialize_with = "nullable")]
    pub insecure_skip_verify: bool,
    #[serde(deserialize_with = "nullable")]
    pub min_version: String,
    #[serde(deserialize_with = "nullable")]
    pub max_version: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Authorization {
    #[serde(rename = "type", deserialize_with = "nullable")]
    pub scheme: String,
    #[serde(deserialize_with = "nullable")]
    pub credentials: KeySelector,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct BasicAuth {
    #[serde(deserialize_with = "nullable")]
    pub username: KeySelector,
    #[serde(deserialize_with = "nullable")]
    pub password: KeySelector,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct OAuth2 {
    #[serde(deserialize_with = "nullable")]
    pub client_id: SecretOrConfigMap,
    #[serde(deserialize_with = "nullable")]
    pub client_secret: KeySelector,
    #[serde(deserialize_with = "nullable")]
    pub token_url: String,
    #[serde(deserialize_with = "nullable")]
    pub scopes: Vec<String>,
    #[serde(deserialize_with = "nullable")]
    pub endpoint_params: BTreeMap<String, String>,
    #[serde(deserialize_with = "nullable")]
    pub tls_config: Tls,
    #[serde(flatten)]
    pub proxy: Proxy,
}

/// The settings that apply to all endpoints of a monitor.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CommonSpec {
    #[serde(deserialize_with = "nullable")]
    pub selector: LabelSelector,
    #[serde(deserialize_with = "nullable")]
    pub namespace_selector: NamespaceSelector,
    #[serde(deserialize_with = "nullable")]
    pub job_label: String,
    #[serde(deserialize_with = "nullable")]
    pub target_labels: Vec<String>,
    #[serde(deserialize_with = "nullable")]
    pub pod_target_labels: Vec<String>,
    pub attach_metadata: Option<AttachMetadata>,
    #[serde(deserialize_with = "nullable")]
    pub scrape_class: String,
    #[serde(deserialize_with = "nullable")]
    pub sample_limit: u64,
    #[serde(deserialize_with = "nullable")]
    pub target_limit: u64,
    #[serde(deserialize_with = "nullable")]
    pub label_limit: u64,
    #[serde(deserialize_with = "nullable")]
    pub label_name_length_limit: u64,
    #[serde(deserialize_with = "nullable")]
    pub label_value_length_limit: u64,
    #[serde(deserialize_with = "nullable")]
    pub body_size_limit: String,
    #[serde(deserialize_with = "nullable")]
    pub scrape_protocols: Vec<String>,
    #[serde(deserialize_with = "nullable")]
    pub fallback_scrape_protocol: String,
    pub scrape_classic_histograms: Option<bool>,
    pub scrape_native_histograms: Option<bool>,
    #[serde(rename = "convertClassicHistogramsToNHCB")]
    pub convert_classic_histograms_to_nhcb: Option<bool>,
    pub native_histogram_bucket_limit: Option<u64>,
    /// A Kubernetes quantity: a number, or a text such as `1.1` or `1100m`.
    pub native_histogram_min_bucket_factor: Option<Value>,
    #[serde(deserialize_with = "nullable")]
    pub name_validation_scheme: String,
    #[serde(deserialize_with = "nullable")]
    pub name_escaping_scheme: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct AttachMetadata {
    #[serde(deserialize_with = "nullable")]
    pub node: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct NamespaceSelector {
    #[serde(deserialize_with = "nullable")]
    pub any: bool,
    #[serde(deserialize_with = "nullable")]
    pub match_names: Vec<String>,
}

/// The targets and the prober of a Probe.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ProbeSpec {
    #[serde(deserialize_with = "nullable")]
    pub job_name: String,
    #[serde(deserialize_with = "nullable")]
    pub module: String,
    #[serde(deserialize_with = "nullable")]
    pub params: Vec<Param>,
    #[serde(deserialize_with = "nullable")]
    pub prober: Prober,
    #[serde(deserialize_with = "nullable")]
    pub targets: ProbeTargets,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Param {
    #[serde(deserialize_with = "nullable")]
    pub name: String,
    #[serde(deserialize_with = "nullable")]
    pub values: Vec<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Prober {
    #[serde(deserialize_with = "nullable")]
    pub url: String,
    #[serde(deserialize_with = "nullable")]
    pub scheme: String,
    #[serde(deserialize_with = "nullable")]
    pub path: String,
    #[serde(flatten)]
    pub proxy: Proxy,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ProbeTargets {
    pub static_config: Option<StaticConfig>,
    pub ingress: Option<ProbeIngress>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ProbeIngress {
    #[serde(deserialize_with = "nullable")]
    pub selector: LabelSelector,
    #[serde(deserialize_with = "nullable")]
    pub namespace_selector: NamespaceSelector,
    #[serde(deserialize_with = "nullable")]
    pub relabeling_configs: Vec<Relabeling>,
}

/// The static targets of a Probe or ScrapeConfig.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct StaticConfig {
    #[serde(rename = "static", alias = "targets", deserialize_with = "nullable")]
    pub targets: Vec<String>,
    #[serde(deserialize_with = "nullable")]
    pub labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "nullable")]
    pub relabeling_configs: Vec<Relabeling>,
}

//! Probe modules in the YAML format of `blackbox_exporter`
//! (<https://github.com/prometheus/blackbox_exporter/blob/v0.24.0/CONFIGURATION.md>).

use std::collections::BTreeMap;
use std::time::Duration;

use model::re2;
use net::TlsConfig;
use regex::Regex;
use serde::{Deserialize, Deserializer, de};
use syntax::Secret;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub modules: BTreeMap<String, Module>,
}

impl Config {
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}');
        let config: Option<Self> = syntax::from_yaml_config(text, &["headers"])
            .map_err(|error| format!("invalid blackbox_exporter config: {error}"))?;
        let config = config.unwrap_or_default();
        for (name, module) in &config.modules {
            module
                .check()
                .map_err(|error| format!("invalid blackbox_exporter config: module {name}: {error}"))?;
        }
        Ok(config)
    }
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
pub enum Prober {
    Http,
    Tcp,
    Icmp,
    Dns,
    Grpc,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Module {
    pub prober: Prober,
    #[serde(default, deserialize_with = "duration")]
    pub timeout: Duration,
    #[serde(default, deserialize_with = "null_as_default")]
    pub http: Http,
    #[serde(default, deserialize_with = "null_as_default")]
    pub tcp: Tcp,
    #[serde(default, deserialize_with = "null_as_default")]
    pub icmp: Icmp,
    #[serde(default, deserialize_with = "null_as_default")]
    pub dns: Dns,
    #[serde(default, deserialize_with = "null_as_default")]
    pub grpc: Grpc,
}

impl Module {
    fn check(&self) -> Result<(), String> {
        let http = &self.http;
        if !http.body.is_empty() && !http.body_file.is_empty() {
            return Err("body and body_file are mutually exclusive".to_owned());
        }
        if self.prober == Prober::Dns && self.dns.query_name.is_empty() {
            return Err("query name must be set for DNS module".to_owned());
        }
        if self.dns.dns_over_tls && self.dns.transport_protocol != "tcp" {
            return Err("dns_over_tls requires transport_protocol: tcp".to_owned());
        }
        Ok(())
    }

    /// Returns an error message if the module uses an unsupported setting. Other modules remain usable.
    pub fn unsupported_reason(&self) -> Option<&'static str> {
        let http = &self.http;
        let source = match self.prober {
            Prober::Http if http.proxy_url.is_some() || http.proxy_from_environment => {
                return Some("proxies are not supported yet");
            }
            Prober::Http if http.oauth2.is_some() => return Some("oauth2 is not supported yet"),
            Prober::Tcp => &self.tcp.source_ip_address,
            Prober::Icmp => &self.icmp.source_ip_address,
            Prober::Dns => &self.dns.source_ip_address,
            Prober::Http | Prober::Grpc => return None,
        };
        if source.is_empty() { None } else { Some("source_ip_address is not supported yet") }
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Http {
    pub valid_status_codes: Vec<u16>,
    pub valid_http_versions: Vec<String>,
    pub preferred_ip_protocol: String,
    pub ip_protocol_fallback: bool,
    pub skip_resolve_phase_with_proxy: bool,
    pub no_follow_redirects: Option<bool>,
    pub fail_if_ssl: bool,
    pub fail_if_not_ssl: bool,
    pub method: String,
    pub headers: BTreeMap<String, String>,
    pub fail_if_body_matches_regexp: Vec<Pattern>,
    pub fail_if_body_not_matches_regexp: Vec<Pattern>,
    pub fail_if_header_matches: Vec<HeaderMatch>,
    pub fail_if_header_not_matches: Vec<HeaderMatch>,
    pub body: String,
    pub body_file: String,
    pub compression: String,
    #[serde(deserialize_with = "size")]
    pub body_size_limit: u64,
    pub basic_auth: Option<BasicAuth>,
    pub authorization: Option<Authorization>,
    pub bearer_token: SecretString,
    pub bearer_token_file: String,
    pub tls_config: Tls,
    pub follow_redirects: bool,
    pub enable_http2: bool,
    pub oauth2: Option<de::IgnoredAny>,
    pub proxy_url: Option<String>,
    pub no_proxy: Option<String>,
    pub proxy_from_environment: bool,
    pub proxy_connect_header: Option<de::IgnoredAny>,
}

impl Default for Http {
    fn default() -> Self {
        Self {
            ip_protocol_fallback: true,
            follow_redirects: true,
            enable_http2: true,
            valid_status_codes: Vec::new(),
            valid_http_versions: Vec::new(),
            preferred_ip_protocol: String::new(),
            skip_resolve_phase_with_proxy: false,
            no_follow_redirects: None,
            fail_if_ssl: false,
            fail_if_not_ssl: false,
            method: String::new(),
            headers: BTreeMap::new(),
            fail_if_body_matches_regexp: Vec::new(),
            fail_if_body_not_matches_regexp: Vec::new(),
            fail_if_header_matches: Vec::new(),
            fail_if_header_not_matches: Vec::new(),
            body: String::new(),
            body_file: String::new(),
            compression: String::new(),
            body_size_limit: 0,
            basic_auth: None,
            authorization: None,
            bearer_token: SecretString::default(),
            bearer_token_file: String::new(),
            tls_config: Tls::default(),
            oauth2: None,
            proxy_url: None,
            no_proxy: None,
            proxy_from_environment: false,
            proxy_connect_header: None,
        }
    }
}

/// A string that is never printed.
#[derive(Clone, Debug, Default)]
pub struct SecretString(pub Secret);

impl<'de> Deserialize<'de> for SecretString {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|text| Self(Secret::from(&*text)))
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BasicAuth {
    pub username: String,
    pub password: SecretString,
    pub password_file: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Authorization {
    #[serde(rename = "type")]
    pub kind: String,
    pub credentials: SecretString,
    pub credentials_file: String,
}

impl Default for Authorization {
    fn default() -> Self {
        Self {
            kind: "Bearer".to_owned(),
            credentials: SecretString::default(),
            credentials_file: String::new(),
        }
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HeaderMatch {
    pub header: String,
    pub regexp: Pattern,
    #[serde(default)]
    pub allow_missing: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Tcp {
    pub preferred_ip_protocol: String,
    pub ip_protocol_fallback: bool,
    pub source_ip_address: String,
    pub query_response: Vec<QueryResponse>,
    pub tls: bool,
    pub tls_config: Tls,
}

impl Default for Tcp {
    fn default() -> Self {
        Self {
            ip_protocol_fallback: true,
            preferred_ip_protocol: String::new(),
            source_ip_address: String::new(),
            query_response: Vec::new(),
            tls: false,
            tls_config: Tls::default(),
        }
    }
}

/// One step of a TCP dialogue: a line to expect, a line to send, and optionally a TLS upgrade.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct QueryResponse {
    pub expect: Option<Pattern>,
    pub send: String,
    pub starttls: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Icmp {
    pub preferred_ip_protocol: String,
    pub ip_protocol_fallback: bool,
    pub source_ip_address: String,
    pub payload_size: usize,
    /// Has no effect.
    pub dont_fragment: bool,
    pub ttl: u8,
}

impl Default for Icmp {
    fn default() -> Self {
        Self {
            ip_protocol_fallback: true,
            ttl: 64,
            preferred_ip_protocol: String::new(),
            source_ip_address: String::new(),
            payload_size: 0,
            dont_fragment: false,
        }
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Dns {
    pub preferred_ip_protocol: String,
    pub ip_protocol_fallback: bool,
    pub dns_over_tls: bool,
    pub tls_config: Tls,
    pub source_ip_address: String,
    pub transport_protocol: String,
    pub query_class: String,
    pub query_name: String,
    pub query_type: String,
    pub recursion_desired: bool,
    pub valid_rcodes: Vec<String>,
    pub validate_answer_rrs: RecordRules,
    pub validate_authority_rrs: RecordRules,
    pub validate_additional_rrs: RecordRules,
}

impl Default for Dns {
    fn default() -> Self {
        Self {
            ip_protocol_fallback: true,
            recursion_desired: true,
            transport_protocol: "udp".to_owned(),
            query_class: "IN".to_owned(),
            query_type: "ANY".to_owned(),
            preferred_ip_protocol: String::new(),
            dns_over_tls: false,
            tls_config: Tls::default(),
            source_ip_address: String::new(),
            query_name: String::new(),
            valid_rcodes: Vec::new(),
            validate_answer_rrs: RecordRules::default(),
            validate_authority_rrs: RecordRules::default(),
            validate_additional_rrs: RecordRules::default(),
        }
    }
}

/// Validation rules for the records in one section of a DNS response.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RecordRules {
    pub fail_if_matches_regexp: Vec<Pattern>,
    pub fail_if_all_match_regexp: Vec<Pattern>,
    pub fail_if_not_matches_regexp: Vec<Pattern>,
    pub fail_if_none_matches_regexp: Vec<Pattern>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Grpc {
    pub service: String,
    pub tls: bool,
    pub tls_config: Tls,
    pub ip_protocol_fallback: bool,
    pub preferred_ip_protocol: String,
}

impl Default for Grpc {
    fn default() -> Self {
        Self {
            ip_protocol_fallback: true,
            service: String::new(),
            tls: false,
            tls_config: Tls::default(),
            preferred_ip_protocol: String::new(),
        }
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Tls {
    pub ca: String,
    pub cert: String,
    pub key: SecretString,
    pub ca_file: String,
    pub cert_file: String,
    pub key_file: String,
    pub server_name: String,
    pub insecure_skip_verify: bool,
    pub min_version: String,
    pub max_version: String,
}

impl Tls {
    pub fn config(&self) -> TlsConfig {
        TlsConfig {
            ca_pem: self.ca.clone(),
            cert_pem: self.cert.clone(),
            key_pem: self.key.0.clone(),
            ca_file: self.ca_file.clone(),
            cert_file: self.cert_file.clone(),
            key_file: self.key_file.clone(),
            server_name: self.server_name.clone(),
            insecure_skip_verify: self.insecure_skip_verify,
            min_version: self.min_version.parse().ok(),
        }
    }
}

/// A regular expression in Go syntax, and the names of its groups.
#[derive(Clone, Debug)]
pub struct Pattern(pub Regex, pub Vec<Option<Box<str>>>);

impl<'de> Deserialize<'de> for Pattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let translated = re2::translate(&text).map_err(de::Error::custom)?;
        Ok(Self(translated.compile().map_err(de::Error::custom)?, translated.group_names))
    }
}

/// Deserializes a section that is present but empty as its default.
fn null_as_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Option::<T>::deserialize(deserializer).map(Option::unwrap_or_default)
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let text = String::deserialize(deserializer)?;
    syntax::parse_duration(&text).map_err(de::Error::custom)
}

/// Parses a size such as `10MB`, where M is 1024 × 1024, as in Go's `units.Base2Bytes`.
fn size<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let text = String::deserialize(deserializer)?;
    let digits = text.find(|character: char| !character.is_ascii_digit()).unwrap_or(text.len());
    let factor = match text[digits..].trim_end_matches(['B', 'i']) {
        "" => 1,
        "K" => 1 << 10,
        "M" => 1 << 20,
        "G" => 1 << 30,
        _ => return Err(de::Error::custom(format!("invalid size {text:?}; expected a value such as 10MB"))),
    };
    text[..digits].parse::<u64>().map(|count| count * factor).map_err(de::Error::custom)
}

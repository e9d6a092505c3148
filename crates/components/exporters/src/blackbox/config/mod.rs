//! Probe modules in the YAML format of `blackbox_exporter`
//! (<https://github.com/prometheus/blackbox_exporter/blob/v0.24.0/CONFIGURATION.md>).

mod client;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use client::{Authorization, BasicAuth, ConnectHeaders, HeaderValues, OAuth2, SecretString, Tls};
use component::ClassifiedError;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use model::re2;
use regex::Regex;
use serde::{Deserialize, Deserializer, de};

/// The largest ICMP payload that fits in an IPv6 packet.
const MAX_ICMP_PAYLOAD: usize = 65_527;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    pub modules: BTreeMap<String, Module>,
}

impl Config {
    pub fn parse(text: &str) -> Result<Self, ClassifiedError> {
        let config: Option<Self> = syntax::from_yaml_config(text, &["headers"])
            .map_err(|error| format!("invalid blackbox_exporter config: {error}"))?;
        let config = config.unwrap_or_default();
        for (name, module) in &config.modules {
            module.check().map_err(|error| {
                error.context(format_args!("invalid blackbox_exporter config: module {name}"))
            })?;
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
    #[serde(default)]
    pub http: Http,
    #[serde(default)]
    pub tcp: Tcp,
    #[serde(default)]
    pub icmp: Icmp,
    #[serde(default)]
    pub dns: Dns,
    #[serde(default)]
    pub grpc: Grpc,
}

impl Module {
    fn check(&self) -> Result<(), ClassifiedError> {
        let http = &self.http;
        if !http.body.is_empty() && !http.body_file.is_empty() {
            return Err("body and body_file are mutually exclusive".into());
        }
        match self.prober {
            Prober::Http => http.check(),
            Prober::Tcp => Ok(self.tcp.tls_config.check()?),
            Prober::Icmp if self.icmp.payload_size > MAX_ICMP_PAYLOAD => {
                Err(format!("payload_size must not exceed {MAX_ICMP_PAYLOAD}").into())
            }
            Prober::Icmp => Ok(()),
            Prober::Dns => Ok(super::dns::check(&self.dns)?),
            Prober::Grpc => Ok(self.grpc.tls_config.check()?),
        }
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
    pub http_headers: BTreeMap<String, HeaderValues>,
    pub oauth2: Option<OAuth2>,
    pub proxy_url: SecretString,
    pub no_proxy: String,
    pub proxy_from_environment: bool,
    pub proxy_connect_header: ConnectHeaders,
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
            http_headers: BTreeMap::new(),
            proxy_url: SecretString::default(),
            no_proxy: String::new(),
            proxy_from_environment: false,
            proxy_connect_header: BTreeMap::new(),
        }
    }
}

impl Http {
    fn check(&self) -> Result<(), ClassifiedError> {
        self.request_method()?;
        let headers = self.request_headers()?;
        self.tls_config.check()?;
        // Files are read by each probe, because they may not exist yet.
        net::probe::validate(&self.client_config()?)?;
        let compression = &self.compression;
        if !matches!(&*compression.to_ascii_lowercase(), "" | "identity" | "gzip" | "deflate" | "br") {
            return Err(format!(
                "unsupported compression {compression:?}; use br, deflate, gzip or identity"
            )
            .into());
        }
        let accepted = headers.get(http::header::ACCEPT_ENCODING).and_then(|value| value.to_str().ok());
        if !compression.is_empty() && accepted.is_some_and(|accepted| !accepts(accepted, compression)) {
            return Err(
                format!("the Accept-Encoding header must include the compression {compression:?}").into()
            );
        }
        let mut rules = self.fail_if_header_matches.iter().chain(&self.fail_if_header_not_matches);
        if rules.any(|rule| rule.header.is_empty()) {
            return Err("header name must be set for HTTP header matchers".into());
        }
        Ok(())
    }

    pub fn request_method(&self) -> Result<Method, String> {
        match &*self.method {
            "" => Ok(Method::GET),
            method => method.parse().map_err(|_| format!("invalid HTTP method {method:?}")),
        }
    }

    /// Parses `headers`. Errors never contain values.
    pub fn request_headers(&self) -> Result<HeaderMap, String> {
        let mut headers = HeaderMap::new();
        for (name, value) in &self.headers {
            let name: HeaderName = name.parse().map_err(|_| format!("invalid header name {name:?}"))?;
            let value = HeaderValue::from_bytes(value.trim().as_bytes())
                .map_err(|_| format!("the value of header {name} contains invalid characters"))?;
            headers.insert(name, value);
        }
        Ok(headers)
    }

    /// Returns the configured `Host` header.
    pub fn host_header(&self) -> Option<&str> {
        let (_, value) = self.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("host"))?;
        (!value.is_empty()).then_some(value.as_str())
    }
}

/// Whether an `Accept-Encoding` value allows `encoding`.
fn accepts(header: &str, encoding: &str) -> bool {
    header.is_empty()
        || header.split(',').any(|entry| {
            let (name, quality) = entry.rsplit_once(';').unwrap_or((entry, "1"));
            let quality: f64 = quality.trim().trim_start_matches("q=").parse().unwrap_or_default();
            (name.trim() == encoding || name.trim() == "*") && quality > 0.0
        })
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
    #[serde(deserialize_with = "source_address")]
    pub source_ip_address: Option<IpAddr>,
    pub query_response: Vec<QueryResponse>,
    pub tls: bool,
    pub tls_config: Tls,
}

impl Default for Tcp {
    fn default() -> Self {
        Self {
            ip_protocol_fallback: true,
            preferred_ip_protocol: String::new(),
            source_ip_address: None,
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
#[cfg_attr(not(target_os = "linux"), allow(dead_code))] // The prober requires Linux.
pub struct Icmp {
    pub preferred_ip_protocol: String,
    pub ip_protocol_fallback: bool,
    #[serde(deserialize_with = "source_address")]
    pub source_ip_address: Option<IpAddr>,
    pub payload_size: usize,
    /// Applies to IPv4 only.
    pub dont_fragment: bool,
    pub ttl: u8,
}

impl Default for Icmp {
    fn default() -> Self {
        Self {
            ip_protocol_fallback: true,
            ttl: 64,
            preferred_ip_protocol: String::new(),
            source_ip_address: None,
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
    #[serde(deserialize_with = "source_address")]
    pub source_ip_address: Option<IpAddr>,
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
            source_ip_address: None,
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
fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let text = String::deserialize(deserializer)?;
    syntax::parse_duration(&text).map_err(de::Error::custom)
}

fn source_address<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<IpAddr>, D::Error> {
    let text = String::deserialize(deserializer)?;
    if text.is_empty() {
        return Ok(None);
    }
    match text.parse::<IpAddr>() {
        Ok(address) => Ok(Some(address.to_canonical())),
        Err(_) => Err(de::Error::custom(format!("source_ip_address {text:?} is not an IP address"))),
    }
}

fn size<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let text = String::deserialize(deserializer)?;
    parse_size(&text)
        .ok_or_else(|| de::Error::custom(format!("invalid size {text:?}; expected a value such as 10MB")))
}

/// Parses a size such as `1.5MB` or `1MiB512KiB`, where K is 1024, as in Go's `units.Base2Bytes`. A negative
/// size means no limit, like 0.
fn parse_size(text: &str) -> Option<u64> {
    let is_numeric = |character: char| character.is_ascii_digit() || character == '.';
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    let mut total = 0.0;
    loop {
        let (number, tail) =
            rest.split_at(rest.find(|character| !is_numeric(character)).unwrap_or(rest.len()));
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        let prefix = unit.trim_end_matches(['B', 'i']);
        let exponent = ["", "K", "M", "G", "T", "P", "E"].into_iter().position(|known| known == prefix)?;
        total += number.parse::<f64>().ok()? * (1_u64 << (10 * exponent)) as f64;
        if tail.is_empty() {
            return Some(if text.starts_with('-') { 0 } else { total as u64 });
        }
        rest = tail;
    }
}

//! `otelcol.exporter.otlphttp`: sends telemetry over HTTP.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use component::ClassifiedError;
use net::{HttpUrl, Liveness, OptionalUrl, ProxyConfig};
use otlp::Kind;
use sink::ProbeStart;
use sink::TenantRouting;
use syntax::{Block, ByteSize, Secret};

use super::ordering::Clustering;
use super::protocol::WireFormat;
use super::tenants;
use super::{OtlpExporter, Retry, SendingQueue, Target};
use crate::auth::Handler;
use crate::client::{ClientTls, Compression};
use crate::output::DebugMetrics;

/// Sends traces, metrics and logs to a server using OTLP over HTTP.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Full URL for traces. Defaults to the client's `endpoint` followed by `/v1/traces`.
    pub traces_endpoint: OptionalUrl,
    /// Full URL for metrics. Defaults to the client's `endpoint` followed by `/v1/metrics`.
    pub metrics_endpoint: OptionalUrl,
    /// Full URL for logs. Defaults to the client's `endpoint` followed by `/v1/logs`.
    pub logs_endpoint: OptionalUrl,
    /// Encoding of request bodies: `proto` or `json`.
    #[syntax(default = RequestEncoding::Proto)]
    pub encoding: RequestEncoding,
    /// The server's URL and the HTTP client settings.
    #[syntax(block, required)]
    pub client: Client,
    /// Settings of the queue that buffers telemetry until it is sent. Each signal has its own queue.
    #[syntax(block)]
    pub sending_queue: SendingQueue,
    /// Retry settings for failed requests.
    #[syntax(block)]
    pub retry_on_failure: Retry,
    /// Sends each resource to the tenant that one of its attributes names. Not available in Alloy.
    #[syntax(block)]
    pub tenant: Option<TenantRouting>,
    /// Overrides which nodes of a cluster keep metrics in order together.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

syntax::text_enum! {
    /// The encoding of request bodies.
    pub enum RequestEncoding {
        /// Binary protobuf.
        Proto = "proto",
        /// JSON.
        Json = "json",
    }
}

/// A base URL, or the reason why the text is not one. The argument is required, so configurations with an
/// endpoint per signal often set it to a placeholder.
#[derive(Clone, Debug, PartialEq)]
pub struct BaseUrl(Result<OptionalUrl, String>);

impl FromStr for BaseUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(Self(text.parse()))
    }
}

impl fmt::Display for BaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Ok(url) => fmt::Display::fmt(url, f),
            // The text may contain a password.
            Err(_) => f.write_str("(not a URL)"),
        }
    }
}

syntax::impl_text_value!(BaseUrl);

/// The server's URL and the HTTP client settings.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Client {
    /// Base URL of the server, such as `https://otlp.example.com:4318`. The signal's path is appended to it.
    /// It need not be a URL if a signal has its own endpoint; signals without a URL are then not exported.
    #[syntax(required)]
    pub endpoint: BaseUrl,
    /// URL of an HTTP proxy. If unset, the environment variables `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`
    /// apply.
    pub proxy_url: net::ProxyUrl,
    /// Request compression: `gzip`, `zlib`, `deflate`, `snappy`, `zstd` or `none`. `zstd` is the fastest
    /// algorithm.
    #[syntax(default = Compression::Gzip)]
    pub compression: Compression,
    /// Sets the compression level. Without this block, the level is 1.
    #[syntax(block)]
    pub compression_params: Option<CompressionParams>,
    /// Timeout of each export request. 0 means no timeout.
    #[syntax(default = Duration::from_secs(30))]
    pub timeout: Duration,
    /// Headers added to every request. The values are treated as secrets because they may contain
    /// credentials.
    pub headers: BTreeMap<String, Secret>,
    /// The `handler` export of an `otelcol.auth` component that authenticates the requests.
    pub auth: Option<Handler>,
    /// Has no effect: buffers are sized automatically.
    #[syntax(ignored)]
    pub read_buffer_size: ByteSize,
    /// Has no effect: buffers are sized automatically.
    #[syntax(default = ByteSize(512 << 10), ignored)]
    pub write_buffer_size: ByteSize,
    /// Has no effect: `num_consumers` limits the number of idle connections.
    #[syntax(default = 100_u64, ignored)]
    pub max_idle_conns: u64,
    /// Has no effect: `num_consumers` limits the number of idle connections.
    #[syntax(ignored)]
    pub max_idle_conns_per_host: u64,
    /// Has no effect: `num_consumers` limits the number of connections.
    #[syntax(ignored)]
    pub max_conns_per_host: u64,
    /// Has no effect: idle connections are closed after 5 minutes.
    #[syntax(default = Duration::from_secs(90), ignored)]
    pub idle_conn_timeout: Duration,
    /// Has no effect: connections are always reused.
    #[syntax(ignored)]
    pub disable_keep_alives: bool,
    /// Period of inactivity after which an HTTP/2 connection is pinged. 0 means 60 seconds.
    pub http2_read_idle_timeout: Duration,
    /// How long to wait for the response to a ping before closing the connection. 0 means 15 seconds.
    #[syntax(default = Duration::from_secs(15))]
    pub http2_ping_timeout: Duration,
    /// Offer HTTP/2 on TLS connections. If `false`, only HTTP/1.1 is used.
    #[syntax(default = true)]
    pub force_attempt_http2: bool,
    /// TLS settings for connections to the server.
    #[syntax(block)]
    pub tls: ClientTls,
    /// Cookie settings.
    #[syntax(block)]
    pub cookies: Cookies,
}

/// Sets the compression level. Without this block, the level is 1.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct CompressionParams {
    /// Compression level, from 1 (fastest) to 9 for `gzip`, `zlib` and `deflate`, or to 22 for `zstd`. -1
    /// selects the algorithm's standard level. Ignored for other algorithms.
    #[syntax(required)]
    pub level: i32,
}

impl Client {
    /// Returns the compression level, or `None` if it is unset or the algorithm has no levels.
    ///
    /// # Errors
    ///
    /// Fails if the level is out of range for the algorithm.
    fn level(&self) -> Result<Option<i32>, String> {
        let Some(CompressionParams { level }) = &self.compression_params else { return Ok(None) };
        match (self.compression, level) {
            (Compression::Gzip | Compression::Zlib | Compression::Deflate, -1) => Ok(Some(6)),
            // Levels 0 (no compression) and -2 (Huffman only) would not be faster than level 1.
            (Compression::Gzip | Compression::Zlib | Compression::Deflate, -2..=9) => {
                Ok(Some((*level).max(1)))
            }
            (Compression::Zstd, -1) => Ok(Some(3)),
            (Compression::Zstd, 0..=22) => Ok(Some((*level).max(1))),
            (Compression::Gzip | Compression::Zlib | Compression::Deflate | Compression::Zstd, level) => {
                Err(format!("compression_params: invalid level {level} for {}", self.compression.as_str()))
            }
            _ => Ok(None),
        }
    }
}

/// Cookie settings.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Cookies {
    /// Store the cookies that the server sets and send them with later requests. Each signal keeps up to 50
    /// cookies of 4 KiB in memory.
    pub enabled: bool,
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        if self.url(Kind::Traces).or(self.url(Kind::Metrics)).or(self.url(Kind::Logs)).is_none() {
            return Err(match &self.client.endpoint.0 {
                Ok(_) => "at least one endpoint must be specified".into(),
                Err(error) => format!("client: endpoint {error}").into(),
            });
        }
        self.client.level()?;
        let Client { tls, auth, headers, .. } = &self.client;
        tls.validate_client(auth.as_ref(), headers)?;
        Ok(tenants::check(self.tenant.as_ref(), &tls.http_client(auth.as_ref(), headers)?.1)?)
    }

    /// Returns the signal's own endpoint, if it has one.
    fn signal_url(&self, kind: Kind) -> Option<&HttpUrl> {
        match kind {
            Kind::Traces => self.traces_endpoint.0.as_ref(),
            Kind::Metrics => self.metrics_endpoint.0.as_ref(),
            Kind::Logs => self.logs_endpoint.0.as_ref(),
        }
    }

    /// Next to the endpoint of a signal, the required base URL may be a placeholder. Its failed probes would
    /// make a working exporter unhealthy.
    fn probe_start(&self, kind: Kind) -> ProbeStart {
        let has_signal_urls = Kind::ALL.into_iter().any(|kind| self.signal_url(kind).is_some());

        if has_signal_urls && self.signal_url(kind).is_none() {
            ProbeStart::AfterDelivery
        } else {
            ProbeStart::WithEndpoint
        }
    }

    fn url(&self, kind: Kind) -> Option<HttpUrl> {
        let base = || {
            let base = self.client.endpoint.0.as_ref().ok()?.0.as_ref()?;
            format!("{}/v1/{}", base.as_written().trim_end_matches('/'), kind.name()).parse().ok()
        };
        self.signal_url(kind).cloned().or_else(base)
    }
}

/// The `otelcol.exporter.otlphttp` component.
pub struct Http;

impl OtlpExporter for Http {
    const NAME: &'static str = "otelcol.exporter.otlphttp";
    const ORDERS_METRICS: bool = true;
    type Arguments = Arguments;

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn targets(arguments: &Arguments) -> Vec<Target> {
        let targets = Kind::ALL.into_iter().filter_map(|kind| target(arguments, kind));
        targets.map(|target| target.with_tenant(arguments.tenant.as_ref())).collect()
    }
}

fn target(arguments: &Arguments, kind: Kind) -> Option<Target> {
    let client = &arguments.client;
    if let (Err(error), None) = (&client.endpoint.0, arguments.url(kind)) {
        let signal = kind.name();
        tracing::warn!("otelcol.exporter.otlphttp does not export {signal}: the client's endpoint {error}");
    }
    let (mut http, auth) = client.tls.http_client(client.auth.as_ref(), &client.headers).ok()?;
    // This follows the OpenTelemetry Collector ("Proxy Support" in its `exporter/README.md`).
    let proxy_from_environment = client.proxy_url == net::ProxyUrl::default();
    http.proxy = ProxyConfig { proxy_url: client.proxy_url.clone(), proxy_from_environment, ..http.proxy };
    http.enable_http2 = Some(client.force_attempt_http2);
    let or_seconds = |configured: Duration, seconds: u64| {
        if configured.is_zero() { Duration::from_secs(seconds) } else { configured }
    };
    http.further.pings = Some(Liveness {
        idle: or_seconds(client.http2_read_idle_timeout, 60),
        timeout: or_seconds(client.http2_ping_timeout, 15),
    });
    Some(Target {
        kind,
        name: kind.name().to_owned(),
        address: String::new(),
        url: arguments.url(kind)?,
        wire_format: if arguments.encoding == RequestEncoding::Json {
            WireFormat::Json
        } else {
            WireFormat::Protobuf
        },
        compression: client.compression,
        level: client.level().ok()?,
        timeout: client.timeout,
        http,
        auth,
        stores_cookies: client.cookies.enabled,
        queue: arguments.sending_queue.clone(),
        retry: arguments.retry_on_failure.clone(),
        transport: super::TransportConfig::Direct,
        probe_start: arguments.probe_start(kind),
        tenant: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signal_url_overrides_base_endpoint() {
        let urls = |source: &str| {
            let arguments: Result<Arguments, _> = syntax::decode_str(source, &syntax::Scope::new());
            arguments.map(|arguments| {
                Kind::ALL.map(|kind| {
                    arguments.url(kind).map(|url| url.as_written().to_owned()).unwrap_or_default()
                })
            })
        };
        let expected = ["http://a/x/v1/traces", "http://b/", "http://a/x/v1/logs"].map(str::to_owned);
        let source = "client { endpoint = \"http://a/x/\" }\nmetrics_endpoint = \"http://b/\"";
        assert_eq!(urls(source).unwrap(), expected);
        assert!(urls("client { endpoint = \"\" }").is_err());
        assert!(urls("client { endpoint = \"unused\" }").is_err());
        let source = "client { endpoint = \"unused\" }\nmetrics_endpoint = \"http://b/\"";
        assert_eq!(urls(source).unwrap(), ["", "http://b/", ""]);
        assert_eq!(
            urls("client { endpoint = \"\" }\nlogs_endpoint = \"http://b/\"").unwrap()[2],
            "http://b/"
        );
    }

    #[test]
    fn base_url_next_to_a_signal_url_is_probed_only_after_a_delivery() {
        let probe_starts = |extra: &str| {
            let source = format!("client {{ endpoint = \"http://a\" }}\n{extra}");
            let arguments: Arguments = syntax::decode_str(&source, &syntax::Scope::new()).unwrap();
            [Kind::Traces, Kind::Logs].map(|kind| target(&arguments, kind).unwrap().probe_start)
        };

        assert_eq!(probe_starts(""), [ProbeStart::WithEndpoint; 2]);
        assert_eq!(
            probe_starts("logs_endpoint = \"http://b/\""),
            [ProbeStart::AfterDelivery, ProbeStart::WithEndpoint]
        );
    }

    #[test]
    fn environment_proxy_is_used_unless_proxy_url_is_set() {
        for (extra, expected) in [("", true), ("proxy_url = \"http://p:3128\"", false)] {
            let source = format!("client {{\nendpoint = \"https://a\"\n{extra}\n}}");
            let arguments: Arguments = syntax::decode_str(&source, &syntax::Scope::new()).unwrap();
            let proxy = target(&arguments, Kind::Logs).unwrap().http.proxy;
            assert_eq!(proxy.proxy_from_environment, expected, "{extra}");
        }
    }

    #[test]
    fn cookie_and_http2_settings_reach_the_target() {
        let source = "client {\nendpoint = \"https://a\"\nforce_attempt_http2 = false\n\
                      http2_read_idle_timeout = \"5s\"\ncookies { enabled = true }\n}";
        let arguments: Arguments = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
        let target = target(&arguments, Kind::Logs).unwrap();
        assert!(target.stores_cookies);
        assert_eq!(target.http.enable_http2, Some(false));
        assert_eq!(target.http.further.pings.unwrap().idle, Duration::from_secs(5));
    }
}

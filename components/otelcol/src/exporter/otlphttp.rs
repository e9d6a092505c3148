//! `otelcol.exporter.otlphttp`: sends telemetry over HTTP.

use std::collections::BTreeMap;
use std::time::Duration;

use net::{HttpUrl, OptionalUrl, ProxyConfig};
use otlp::Kind;
use syntax::{Block, ByteSize, Secret};

use super::protocol::Form;
use super::{Exporting, Retry, SendingQueue, Target};
use crate::auth::Handler;
use crate::client::{ClientTls, Compression};
use crate::output::DebugMetrics;

/// Sends telemetry over HTTP.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Where traces go; by default, `/v1/traces` is added to the client's endpoint.
    pub traces_endpoint: OptionalUrl,
    /// The same for metrics and `/v1/metrics`.
    pub metrics_endpoint: OptionalUrl,
    /// The same for logs and `/v1/logs`.
    pub logs_endpoint: OptionalUrl,
    /// How requests are written: `proto` or `json`.
    #[syntax(default = Writing::Proto)]
    pub encoding: Writing,
    /// The receiver.
    #[syntax(block, required)]
    pub client: Client,
    /// What waits to be sent.
    #[syntax(block)]
    pub sending_queue: SendingQueue,
    /// When requests are sent again.
    #[syntax(block)]
    pub retry_on_failure: Retry,
    /// Has no effect.
    #[syntax(block)]
    pub debug_metrics: DebugMetrics,
}

syntax::text_enum! {
    /// How requests are written.
    pub enum Writing {
        /// As protobuf.
        Proto = "proto",
        /// As JSON.
        Json = "json",
    }
}

/// The receiver.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Client {
    /// The beginning of the URLs that telemetry is sent to: `https://otlp.example.com:4318`.
    #[syntax(required)]
    pub endpoint: OptionalUrl,
    /// A proxy on the way; without one, `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` count.
    pub proxy_url: net::ProxyUrl,
    /// How requests are packed: `gzip`, `zlib`, `deflate`, `snappy`, `zstd` or `none`. `zstd` takes the least
    /// time.
    #[syntax(default = Compression::Gzip)]
    pub compression: Compression,
    /// How hard they are packed.
    #[syntax(block)]
    pub compression_params: Option<CompressionParams>,
    /// How long a request may take.
    #[syntax(default = Duration::from_secs(30))]
    pub timeout: Duration,
    /// Headers of every request. Their values are not shown, as some are keys.
    pub headers: BTreeMap<String, Secret>,
    /// How to authenticate: the `handler` of an `otelcol.auth` component.
    pub auth: Option<Handler>,
    /// Has no effect.
    pub read_buffer_size: ByteSize,
    /// Has no effect.
    #[syntax(default = ByteSize(512 << 10))]
    pub write_buffer_size: ByteSize,
    /// Has no effect.
    #[syntax(default = 100_u64)]
    pub max_idle_conns: u64,
    /// Has no effect.
    pub max_idle_conns_per_host: u64,
    /// Has no effect: `num_consumers` bounds them.
    pub max_conns_per_host: u64,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(90))]
    pub idle_conn_timeout: Duration,
    /// Has no effect.
    pub disable_keep_alives: bool,
    /// Has no effect.
    pub http2_read_idle_timeout: Duration,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(15))]
    pub http2_ping_timeout: Duration,
    /// Has no effect: HTTP/2 is offered to servers with TLS.
    #[syntax(default = true)]
    pub force_attempt_http2: bool,
    /// TLS.
    #[syntax(block)]
    pub tls: ClientTls,
    /// Has no effect.
    #[syntax(block)]
    pub cookies: Cookies,
}

/// How hard requests are packed.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct CompressionParams {
    /// From 1, the quickest, to 9 for gzip and 22 for zstd; -1 for what is usual. By default 1.
    #[syntax(required)]
    pub level: i32,
}

impl Client {
    /// What level there is for the compression.
    ///
    /// # Errors
    /// There is no such level, or the compression has none.
    fn level(&self) -> Result<Option<i32>, String> {
        let Some(CompressionParams { level }) = &self.compression_params else { return Ok(None) };
        match (self.compression, level) {
            (Compression::Gzip | Compression::Zlib | Compression::Deflate, -1) => Ok(Some(6)),
            // Those without compression, or with a part of it, would not be quicker.
            (Compression::Gzip | Compression::Zlib | Compression::Deflate, -2..=9) => {
                Ok(Some((*level).max(1)))
            }
            (Compression::Zstd, -1) => Ok(Some(3)),
            (Compression::Zstd, 0..=22) => Ok(Some((*level).max(1))),
            (Compression::Gzip | Compression::Zlib | Compression::Deflate | Compression::Zstd, level) => {
                Err(format!("compression_params: there is no level {level} of {}", self.compression.as_str()))
            }
            _ => Ok(None),
        }
    }
}

/// Cookies.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Cookies {
    /// Has no effect.
    pub enabled: bool,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.url(Kind::Traces).or(self.url(Kind::Metrics)).or(self.url(Kind::Logs)).is_none() {
            return Err("at least one endpoint must be specified".to_owned());
        }
        self.client.level()?;
        self.client.tls.http_client(self.client.auth.as_ref(), &self.client.headers)?.0.check_tls()
    }

    fn url(&self, kind: Kind) -> Option<HttpUrl> {
        let own = match kind {
            Kind::Traces => &self.traces_endpoint,
            Kind::Metrics => &self.metrics_endpoint,
            Kind::Logs => &self.logs_endpoint,
        };
        let base = || {
            let base = self.client.endpoint.0.as_ref()?;
            format!("{}/v1/{}", base.as_written().trim_end_matches('/'), kind.name()).parse().ok()
        };
        own.0.clone().or_else(base)
    }
}

/// See the module.
pub struct Http;

impl Exporting for Http {
    const NAME: &'static str = "otelcol.exporter.otlphttp";
    type Arguments = Arguments;

    fn targets(arguments: &Arguments) -> Vec<Target> {
        Kind::ALL.into_iter().filter_map(|kind| target(arguments, kind)).collect()
    }
}

fn target(arguments: &Arguments, kind: Kind) -> Option<Target> {
    let client = &arguments.client;
    let (mut http, auth) = client.tls.http_client(client.auth.as_ref(), &client.headers).ok()?;
    // As in OpenTelemetry's collector ("Proxy Support" in its `exporter/README.md`).
    let proxy_from_environment = client.proxy_url == net::ProxyUrl::default();
    http.proxy = ProxyConfig { proxy_url: client.proxy_url.clone(), proxy_from_environment, ..http.proxy };
    Some(Target {
        kind,
        name: kind.name().to_owned(),
        address: String::new(),
        url: arguments.url(kind)?,
        form: if arguments.encoding == Writing::Json { Form::Json } else { Form::Protobuf },
        compression: client.compression,
        level: client.level().ok()?,
        timeout: client.timeout,
        http,
        auth,
        queue: arguments.sending_queue.clone(),
        retry: arguments.retry_on_failure.clone(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_has_its_own_address_or_a_path_of_the_common_one() {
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
        assert_eq!(
            urls("client { endpoint = \"\" }\nlogs_endpoint = \"http://b/\"").unwrap()[2],
            "http://b/"
        );
    }

    #[test]
    fn the_proxy_of_the_environment_counts_unless_one_is_set() {
        for (more, expected) in [("", true), ("proxy_url = \"http://p:3128\"", false)] {
            let source = format!("client {{\nendpoint = \"https://a\"\n{more}\n}}");
            let arguments: Arguments = syntax::decode_str(&source, &syntax::Scope::new()).unwrap();
            let proxy = target(&arguments, Kind::Logs).unwrap().http.proxy;
            assert_eq!(proxy.proxy_from_environment, expected, "{more}");
        }
    }
}

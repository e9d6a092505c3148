//! `otelcol.exporter.otlp`: sends telemetry over gRPC.

use std::collections::BTreeMap;
use std::time::Duration;

use http::uri::Authority;
use net::HttpUrl;
use otlp::Kind;
use syntax::{Block, ByteSize, Secret};

use super::protocol::Form;
use super::{Exporting, Retry, SendingQueue, Target};
use crate::auth::Handler;
use crate::client::{ClientTls, Compression};
use crate::output::DebugMetrics;

/// Sends telemetry over gRPC.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// How long a request may take.
    #[syntax(default = Duration::from_secs(5))]
    pub timeout: Duration,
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

/// The receiver.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Client {
    /// Host and port; `http://` before them is for servers without TLS, `https://` for those with it.
    #[syntax(required)]
    pub endpoint: String,
    /// How requests are packed: `gzip`, `snappy`, `zstd` or `none`. `zstd` takes the least
    /// time.
    #[syntax(default = Compression::Gzip)]
    pub compression: Compression,
    /// Headers of every request. Their values are not shown, as some are keys.
    pub headers: BTreeMap<String, Secret>,
    /// How to authenticate: the `handler` of an `otelcol.auth` component.
    pub auth: Option<Handler>,
    /// Has no effect: requests wait in the queue for a server that is not ready.
    pub wait_for_ready: bool,
    /// Has no effect.
    #[syntax(default = "round_robin")]
    pub balancer_name: String,
    /// What requests call the receiver, for proxies that go by it; by default, host and port of its address.
    /// The certificate has to bear this name, unless `tls` has a `server_name`.
    pub authority: String,
    /// Has no effect.
    pub read_buffer_size: ByteSize,
    /// Has no effect.
    #[syntax(default = ByteSize(512 << 10))]
    pub write_buffer_size: ByteSize,
    /// TLS.
    #[syntax(block)]
    pub tls: ClientTls,
    /// Has no effect.
    #[syntax(block)]
    pub keepalive: Keepalive,
}

/// How connections are looked after.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Keepalive {
    /// Has no effect.
    pub ping_wait: Duration,
    /// Has no effect.
    pub ping_response_timeout: Duration,
    /// Has no effect.
    pub ping_without_stream: bool,
}

impl Client {
    /// The server, without a path. Without a port it is 443, as gRPC has it (`defaultPort` in grpc-go's
    /// `internal/resolver/dns`).
    pub(crate) fn server(&self) -> Result<HttpUrl, String> {
        let endpoint = self.endpoint.trim();
        let own_scheme = ["http://", "https://"].into_iter().find(|scheme| endpoint.starts_with(scheme));
        let place = match own_scheme {
            Some(scheme) => endpoint[scheme.len()..].split('/').next(),
            // A name with another scheme is one of gRPC's: `dns:///host:4317`.
            None => endpoint.rsplit('/').next(),
        };
        let place = place.unwrap_or_default();
        let behind_host = place.rsplit_once(']').map_or(place, |(_, rest)| rest);
        let port = behind_host.rsplit_once(':').map(|(_, port)| port);
        if place.is_empty() || port.is_some_and(|port| port.parse::<u16>().is_err()) {
            return Err(format!("endpoint {:?} must be HOST:PORT, as \"tempo:4317\"", self.endpoint));
        }
        let scheme = own_scheme.unwrap_or(if self.tls.insecure { "http://" } else { "https://" });
        let port = if port.is_none() { ":443" } else { "" };
        format!("{scheme}{place}{port}").parse().map_err(|error| format!("endpoint: {error}"))
    }
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        self.client.validate()
    }
}

impl Client {
    pub(super) fn validate(&self) -> Result<(), String> {
        self.server()?;
        check_authority(&self.authority)?;
        self.compression.check_grpc()?;
        self.tls.http_client(self.auth.as_ref(), &self.headers)?.0.check_tls()
    }
}

pub(super) fn check_authority(authority: &str) -> Result<(), String> {
    let is_right = authority.is_empty() || authority.parse::<Authority>().is_ok();
    if is_right { Ok(()) } else { Err(format!("authority {authority:?} must be HOST or HOST:PORT")) }
}

/// See the module.
pub struct Grpc;

impl Exporting for Grpc {
    const NAME: &'static str = "otelcol.exporter.otlp";
    type Arguments = Arguments;

    fn targets(arguments: &Arguments) -> Vec<Target> {
        let Arguments { client, timeout, sending_queue, retry_on_failure, .. } = arguments;
        let of = |kind| target(client, kind, *timeout, sending_queue.clone(), retry_on_failure.clone());
        Kind::ALL.into_iter().filter_map(of).collect()
    }
}

/// `validate` has seen that there is one.
pub(super) fn target(
    client: &Client,
    kind: Kind,
    timeout: Duration,
    queue: SendingQueue,
    retry: Retry,
) -> Option<Target> {
    let url = format!("{}/{}/Export", client.server().ok()?.as_written(), crate::rpc::service(kind));
    let (mut http, mut auth) = client.tls.http_client(client.auth.as_ref(), &client.headers).ok()?;
    if let Ok(authority) = client.authority.parse::<Authority>() {
        auth.headers.insert("host".to_owned(), authority.as_str().into());
        if http.tls_config.server_name.is_empty() {
            http.tls_config.server_name = authority.host().trim_matches(['[', ']']).to_owned();
        }
    }
    // As grpc-go does. Calls need a tunnel, which proxies are asked for only with TLS.
    http.proxy.proxy_from_environment = url.starts_with("https://");
    Some(Target {
        kind,
        name: kind.name().to_owned(),
        address: String::new(),
        url: url.parse().ok()?,
        form: Form::Grpc,
        compression: client.compression,
        level: None,
        timeout,
        http,
        auth,
        queue,
        retry,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_written_in_many_ways() {
        for (endpoint, insecure, expected) in [
            ("tempo:4317", false, Some("https://tempo:4317")),
            ("tempo:4317", true, Some("http://tempo:4317")),
            ("http://tempo:4317/", false, Some("http://tempo:4317")),
            ("https://tempo:443", true, Some("https://tempo:443")),
            ("dns:///tempo:4317", true, Some("http://tempo:4317")),
            ("[::1]:4317", true, Some("http://[::1]:4317")),
            ("http://tempo.tempo.svc", false, Some("http://tempo.tempo.svc:443")),
            ("http://tempo:3200/api/v1/metrics", false, Some("http://tempo:3200")),
            ("tempo", true, Some("http://tempo:443")),
            ("tempo:grpc", true, None),
            ("", true, None),
        ] {
            let source = format!("endpoint = {endpoint:?}\ntls {{ insecure = {insecure} }}");
            let client: Client = syntax::decode_str(&source, &syntax::Scope::new()).unwrap();
            let server = client.server().ok();
            assert_eq!(server.as_ref().map(HttpUrl::as_written), expected, "{endpoint}");
        }
    }
}

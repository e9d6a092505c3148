//! `otelcol.exporter.otlp`: sends telemetry over gRPC.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use component::ClassifiedError;
use http::uri::Authority;
use net::{HttpUrl, Liveness};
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

/// Sends traces, metrics and logs to a server using OTLP over gRPC.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Timeout of each export request. 0 means no timeout.
    #[syntax(default = Duration::from_secs(5))]
    pub timeout: Duration,
    /// The server's address and the gRPC client settings.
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

/// The server's address and the gRPC client settings.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(warnings = "Client::warnings")]
pub struct Client {
    /// Server address as `HOST:PORT`. The port defaults to 443. The prefix `http://` disables TLS and
    /// `https://` enables it; without a prefix, TLS is used unless `tls` sets `insecure`. A Unix socket is
    /// written as `unix:///PATH` or `unix-abstract:NAME`.
    #[syntax(required)]
    pub endpoint: String,
    /// Request compression: `gzip`, `snappy`, `zstd` or `none`. `zstd` is the fastest algorithm.
    #[syntax(default = Compression::Gzip)]
    pub compression: Compression,
    /// Headers added to every request. The values are treated as secrets because they may contain
    /// credentials.
    pub headers: BTreeMap<String, Secret>,
    /// The `handler` export of an `otelcol.auth` component that authenticates the requests.
    pub auth: Option<Handler>,
    /// Has no effect: requests stay in the queue until the server is ready.
    #[syntax(ignored)]
    pub wait_for_ready: bool,
    /// Load balancing over the addresses of the server's hostname. `pick_first` uses the first reachable
    /// address, and `round_robin` sends requests to each address in turn. An unknown name means `pick_first`
    /// and causes a warning.
    #[syntax(default = "round_robin")]
    pub balancer_name: String,
    /// Overrides the `:authority` header, for proxies that route by it. Defaults to the host and port of the
    /// endpoint. The server's certificate must match this name unless `tls` sets `server_name`.
    pub authority: String,
    /// Has no effect: buffers are sized automatically.
    #[syntax(ignored)]
    pub read_buffer_size: ByteSize,
    /// Has no effect: buffers are sized automatically.
    #[syntax(default = ByteSize(512 << 10), ignored)]
    pub write_buffer_size: ByteSize,
    /// TLS settings for connections to the server.
    #[syntax(block)]
    pub tls: ClientTls,
    /// Configures pings that detect dead connections. Without this block, a connection is pinged after 60
    /// seconds of inactivity.
    #[syntax(block)]
    pub keepalive: Option<Keepalive>,
}

/// Configures pings that detect dead connections.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Keepalive {
    /// Period of inactivity after which the client pings the server. Values below 10 seconds mean 10 seconds.
    pub ping_wait: Duration,
    /// How long to wait for the response to a ping before closing the connection. 0 means 20 seconds.
    pub ping_response_timeout: Duration,
    /// Send pings even if no request is in progress.
    pub ping_without_stream: bool,
}

impl Keepalive {
    /// Returns the ping timing, with the minimum interval and the default timeout of grpc-go.
    fn pings(&self) -> Liveness {
        let timeout = self.ping_response_timeout;
        Liveness {
            idle: self.ping_wait.max(Duration::from_secs(10)),
            timeout: if timeout.is_zero() { Duration::from_secs(20) } else { timeout },
        }
    }
}

impl Client {
    /// Returns the Unix socket that the endpoint names, if any
    /// (<https://github.com/grpc/grpc/blob/master/doc/naming.md>).
    fn socket(&self) -> Result<Option<PathBuf>, String> {
        let (is_abstract, name) = match self.endpoint.trim().split_once(':') {
            Some(("unix", name)) => (false, name),
            Some(("unix-abstract", name)) => (true, name),
            _ => return Ok(None),
        };
        let path = name.strip_prefix("//").unwrap_or(name);
        let has_host = name.starts_with("//") && !path.starts_with('/');
        if path.is_empty() || has_host {
            return Err(format!(
                "endpoint {:?} must be unix:///ABSOLUTE_PATH, unix:PATH or unix-abstract:NAME",
                self.endpoint
            ));
        }
        Ok(Some(PathBuf::from(if is_abstract { format!("\0{path}") } else { path.to_owned() })))
    }

    /// Returns the server URL without a path. The port defaults to 443, as in gRPC (`defaultPort` in
    /// grpc-go's `internal/resolver/dns`).
    pub(crate) fn server(&self) -> Result<HttpUrl, String> {
        if self.socket()?.is_some() {
            // gRPC uses this authority for all Unix sockets.
            let url = if self.tls.insecure { "http://localhost" } else { "https://localhost" };
            return url.parse().map_err(|error| format!("endpoint: {error}"));
        }
        let endpoint = self.endpoint.trim();
        let explicit_scheme = ["http://", "https://"].into_iter().find(|scheme| endpoint.starts_with(scheme));
        let host_port = match explicit_scheme {
            Some(scheme) => endpoint[scheme.len()..].split('/').next(),
            // Any other scheme is a gRPC resolver name, as in `dns:///host:4317`.
            None => endpoint.rsplit('/').next(),
        };
        let host_port = host_port.unwrap_or_default();
        let after_host = host_port.rsplit_once(']').map_or(host_port, |(_, rest)| rest);
        let port = after_host.rsplit_once(':').map(|(_, port)| port);
        if host_port.is_empty() || port.is_some_and(|port| port.parse::<u16>().is_err()) {
            return Err(format!("endpoint {:?} must be HOST:PORT, such as \"tempo:4317\"", self.endpoint));
        }
        let scheme = explicit_scheme.unwrap_or(if self.tls.insecure { "http://" } else { "https://" });
        let port = if port.is_none() { ":443" } else { "" };
        format!("{scheme}{host_port}{port}").parse().map_err(|error| format!("endpoint: {error}"))
    }
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        self.client.validate()?;
        Ok(tenants::check(self.tenant.as_ref(), &self.client.http_client()?.1)?)
    }
}

impl Client {
    pub(crate) fn validate(&self) -> Result<(), ClassifiedError> {
        self.server()?;
        check_authority(&self.authority)?;
        self.compression.check_grpc()?;
        self.tls.validate_client(self.auth.as_ref(), &self.headers)
    }

    /// Builds the HTTP client configuration and the authentication for gRPC calls.
    pub(crate) fn http_client(&self) -> Result<(net::HttpClientConfig, crate::auth::Client), String> {
        let (mut http, mut auth) = self.tls.http_client(self.auth.as_ref(), &self.headers)?;
        if let Ok(authority) = self.authority.parse::<Authority>() {
            auth.headers.insert("host".to_owned(), authority.as_str().into());
            if http.tls_config.server_name.is_empty() {
                http.tls_config.server_name = authority.host().trim_matches(['[', ']']).to_owned();
            }
        }
        // This follows grpc-go. gRPC needs a tunnel, and the client requests one from a proxy only for TLS.
        http.proxy.proxy_from_environment = self.server()?.as_written().starts_with("https://");
        http.further.socket = self.socket()?;
        http.further.balances_requests = is_round_robin(&self.balancer_name);
        if let Some(keepalive) = &self.keepalive {
            http.further.pings = Some(keepalive.pings());
            http.further.skips_idle_pings = !keepalive.ping_without_stream;
        }
        Ok((http, auth))
    }

    fn warnings(&self) -> Vec<(&'static str, String)> {
        balancer_warnings(&self.balancer_name)
    }
}

/// Returns whether the balancer uses all addresses. grpc-go ignores the case of the name, and falls back to
/// `pick_first` if the name is unknown.
fn is_round_robin(balancer: &str) -> bool {
    matches!(balancer.to_ascii_lowercase().as_str(), "" | "round_robin" | "weighted_round_robin")
}

pub(super) fn balancer_warnings(balancer: &str) -> Vec<(&'static str, String)> {
    if is_round_robin(balancer) || balancer.eq_ignore_ascii_case("pick_first") {
        return Vec::new();
    }
    let message = format!(
        "unknown balancer {balancer:?}, so all requests go to one address; use round_robin or pick_first"
    );
    vec![("balancer_name", message)]
}

pub(super) fn check_authority(authority: &str) -> Result<(), String> {
    let is_valid = authority.is_empty() || authority.parse::<Authority>().is_ok();
    if is_valid { Ok(()) } else { Err(format!("authority {authority:?} must be HOST or HOST:PORT")) }
}

/// The `otelcol.exporter.otlp` component.
pub struct Grpc;

impl OtlpExporter for Grpc {
    const NAME: &'static str = "otelcol.exporter.otlp";
    const ORDERS_METRICS: bool = true;
    type Arguments = Arguments;

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn targets(arguments: &Arguments) -> Vec<Target> {
        let Arguments { client, timeout, sending_queue, retry_on_failure, .. } = arguments;
        let target_for =
            |kind| target(client, kind, *timeout, sending_queue.clone(), retry_on_failure.clone());
        Kind::ALL
            .into_iter()
            .filter_map(target_for)
            .map(|target| target.with_tenant(arguments.tenant.as_ref()))
            .collect()
    }
}

/// Builds the target for one signal. Returns `None` only for arguments that `validate` rejects.
pub(super) fn target(
    client: &Client,
    kind: Kind,
    timeout: Duration,
    queue: SendingQueue,
    retry: Retry,
) -> Option<Target> {
    let url = format!("{}/{}/Export", client.server().ok()?.as_written(), crate::rpc::service(kind));
    let (http, auth) = client.http_client().ok()?;
    Some(Target {
        kind,
        name: kind.name().to_owned(),
        address: String::new(),
        url: url.parse().ok()?,
        wire_format: WireFormat::Grpc,
        compression: client.compression,
        level: None,
        timeout,
        http,
        auth,
        stores_cookies: false,
        queue,
        retry,
        transport: super::TransportConfig::Direct,
        probe_start: ProbeStart::WithEndpoint,
        tenant: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_forms_resolve_to_server_url() {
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

    fn client_options(source: &str) -> Option<net::ExtraClientOptions> {
        let source = format!("client {{\n{source}\n}}");
        let arguments: Arguments = syntax::decode_str(&source, &syntax::Scope::new()).ok()?;
        Some(Grpc::targets(&arguments).remove(0).http.further)
    }

    #[test]
    fn unix_endpoints_select_a_socket() {
        for (endpoint, expected) in [
            ("unix:///run/otlp.sock", Some("/run/otlp.sock")),
            ("unix:otlp.sock", Some("otlp.sock")),
            ("unix-abstract:otlp", Some("\0otlp")),
            ("unix://run/otlp.sock", None),
            ("unix:", None),
        ] {
            let socket = client_options(&format!("endpoint = {endpoint:?}")).map(|options| options.socket);
            assert_eq!(socket, expected.map(|path| Some(PathBuf::from(path))), "{endpoint}");
        }
    }

    #[test]
    fn unknown_balancer_warns_and_uses_one_address() {
        let options = client_options("endpoint = \"a:1\"\nbalancer_name = \"roundrobin\"").unwrap();
        assert!(!options.balances_requests);
        assert_eq!(balancer_warnings("roundrobin").len(), 1);
        assert!(balancer_warnings("pick_first").is_empty() && balancer_warnings("").is_empty());
    }

    #[test]
    fn keepalive_and_balancer_configure_the_client() {
        let options = client_options("endpoint = \"a:1\"").unwrap();
        assert!(options.balances_requests && options.pings.is_none());
        let source = "endpoint = \"a:1\"\nbalancer_name = \"pick_first\"\nkeepalive { ping_wait = \"1s\" }";
        let options = client_options(source).unwrap();
        assert!(!options.balances_requests && options.skips_idle_pings);
        let expected = Liveness { idle: Duration::from_secs(10), timeout: Duration::from_secs(20) };
        assert_eq!(options.pings, Some(expected));
    }
}

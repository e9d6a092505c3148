//! Server settings that all receivers share, and their conversion to the HTTP server's configuration.

use std::time::Duration;

use component::ClassifiedError;
use net::server::{ClientAuth, HttpServerConfig, ServerTlsConfig};
use syntax::{Block, ByteSize, Secret};

use crate::auth::Handler;
use crate::client::{Tpm, tls_policy};

/// The default idle timeout of a gRPC connection. It equals the default keepalive time of gRPC servers
/// (`keepalive.ServerParameters` in grpc-go).
const DEFAULT_GRPC_IDLE_TIMEOUT: Duration = Duration::from_secs(2 * 3600);
const DEFAULT_MAX_GRPC_MESSAGE: ByteSize = ByteSize(4 << 20);
const DEFAULT_MAX_HTTP_BODY: ByteSize = ByteSize(20 << 20);

/// The names of the algorithms that HTTP receivers can decompress.
pub(crate) const COMPRESSION_ALGORITHMS: [&str; 7] = ["", "gzip", "zstd", "zlib", "snappy", "deflate", "lz4"];

/// The settings of a gRPC server, except for the address, whose default depends on the receiver.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "GrpcServer::validate")]
pub struct GrpcServer {
    /// Network transport: `tcp`, `tcp4`, `tcp6` or `unix`. `tcp4` and `tcp6` select the IP version if the
    /// endpoint's host is empty or `localhost`. With `unix`, `endpoint` is the path of the socket, or `@NAME`
    /// for an abstract socket.
    #[syntax(default = "tcp")]
    pub transport: String,
    /// Maximum size of a request after decompression. 0 means the default.
    #[syntax(default = DEFAULT_MAX_GRPC_MESSAGE)]
    pub max_recv_msg_size: ByteSize,
    /// Maximum number of concurrent requests per connection. 0 means 100.
    pub max_concurrent_streams: u32,
    /// Has no effect: buffers are sized automatically.
    #[syntax(default = ByteSize(512 << 10), ignored)]
    pub read_buffer_size: ByteSize,
    /// Has no effect: buffers are sized automatically.
    #[syntax(ignored)]
    pub write_buffer_size: ByteSize,
    /// Make the request headers available to downstream components, for example for `from_context` in
    /// `otelcol.auth.headers` and `metadata_keys` in `otelcol.processor.batch`.
    pub include_metadata: bool,
    /// The `handler` export of an `otelcol.auth` component that authenticates incoming requests.
    pub auth: Option<Handler>,
    /// Enables TLS on the server, and optionally requires client certificates.
    #[syntax(block)]
    pub tls: Option<ServerTls>,
    /// gRPC keepalive settings.
    #[syntax(block)]
    pub keepalive: Keepalive,
}

/// The settings of an HTTP server, except for the address.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct HttpServer {
    /// Enables TLS on the server, and optionally requires client certificates.
    #[syntax(block)]
    pub tls: Option<ServerTls>,
    /// Cross-origin resource sharing (CORS) settings for browser clients.
    #[syntax(block)]
    pub cors: Cors,
    /// The `handler` export of an `otelcol.auth` component that authenticates incoming requests.
    pub auth: Option<Handler>,
    /// Maximum size of a request after decompression. 0 means the default.
    #[syntax(default = DEFAULT_MAX_HTTP_BODY)]
    pub max_request_body_size: ByteSize,
    /// Make the request headers available to downstream components, for example for `from_context` in
    /// `otelcol.auth.headers` and `metadata_keys` in `otelcol.processor.batch`.
    pub include_metadata: bool,
    /// The accepted values of `Content-Encoding`, where `""` means no compression. Other requests are
    /// rejected with status 400. An empty list accepts all algorithms.
    #[syntax(default = COMPRESSION_ALGORITHMS.map(str::to_owned).to_vec())]
    pub compression_algorithms: Vec<String>,
    /// Has no effect: connections are always kept alive.
    #[syntax(default = true, ignored)]
    pub keep_alives_enabled: bool,
    /// How long a connection may be idle before it is closed.
    #[syntax(default = Duration::from_secs(60))]
    pub idle_timeout: Duration,
    /// Timeout for reading a request. 0 means 30 seconds.
    pub read_timeout: Duration,
    /// Timeout for writing a response.
    #[syntax(default = Duration::from_secs(30))]
    pub write_timeout: Duration,
    /// Has no effect: `read_timeout` also covers the headers.
    #[syntax(default = Duration::from_secs(60), ignored)]
    pub read_header_timeout: Duration,
}

/// Cross-origin resource sharing (CORS) settings for browser clients.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Cors {
    /// Origins that may send requests, such as `https://example.com`. An origin may contain one `*`, which
    /// matches any text.
    pub allowed_origins: Vec<String>,
    /// Request headers to allow in addition to `Accept`, `Content-Type`, `Content-Encoding` and
    /// `X-Requested-With`. `*` allows all headers.
    pub allowed_headers: Vec<String>,
    /// Response headers that browsers may expose to scripts.
    pub exposed_headers: Vec<String>,
    /// Number of seconds for which browsers may cache a preflight response. 0 omits the header.
    pub max_age: u64,
}

/// gRPC keepalive settings.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Keepalive {
    /// Connection lifetime and keepalive ping settings.
    #[syntax(block)]
    pub server_parameters: ServerParameters,
    /// Has no effect: the rate of client pings is not limited.
    #[syntax(block, ignored)]
    pub enforcement_policy: EnforcementPolicy,
}

/// Connection lifetime and keepalive ping settings.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct ServerParameters {
    /// How long a connection may be idle before it is closed. 0 means 2 hours.
    pub max_connection_idle: Duration,
    /// Age at which a connection is closed, so that clients rebalance over new servers. 0 means no limit.
    pub max_connection_age: Duration,
    /// Has no effect: requests in flight are allowed to finish.
    #[syntax(ignored)]
    pub max_connection_age_grace: Duration,
    /// Period of inactivity after which the server pings the client. 0 disables pings.
    pub time: Duration,
    /// How long to wait for the response to a ping before closing the connection. 0 means 20 seconds.
    pub timeout: Duration,
}

/// Has no effect: the rate of client pings is not limited.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct EnforcementPolicy {
    /// Has no effect.
    pub min_time: Duration,
    /// Has no effect.
    pub permit_without_stream: bool,
}

/// Enables TLS on the server, and optionally requires client certificates.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct ServerTls {
    /// Has no effect: use `client_ca_file` to verify clients.
    #[syntax(unsupported)]
    pub ca_pem: String,
    /// Has no effect: use `client_ca_file` to verify clients.
    #[syntax(unsupported)]
    pub ca_file: String,
    /// PEM-encoded server certificate.
    pub cert_pem: String,
    /// Path of the server certificate. The file is reloaded when it changes.
    pub cert_file: String,
    /// PEM-encoded private key of the server certificate.
    pub key_pem: Secret,
    /// Path of the private key. The file is reloaded when it changes.
    pub key_file: String,
    /// Path of the CA certificate that verifies clients. If set, clients must present a certificate signed by
    /// this CA.
    pub client_ca_file: String,
    /// Minimum TLS version: `1.2` (the default) or `1.3`.
    pub min_version: String,
    /// Maximum TLS version: `1.2` or `1.3` (the default).
    pub max_version: String,
    /// Has no effect: files are reloaded when they change.
    #[syntax(ignored)]
    pub reload_interval: Duration,
    /// Allowed TLS 1.2 cipher suites, such as `TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256`. Only ECDHE suites with
    /// AES-GCM or ChaCha20-Poly1305 are supported. If the list has none of them, TLS 1.3 is required. If it
    /// is empty, all supported suites are allowed.
    pub cipher_suites: Vec<String>,
    /// Has no effect: insecure cipher suites are not available. The peer must support ECDHE with AES-GCM or
    /// ChaCha20-Poly1305.
    #[syntax(unsupported)]
    pub include_insecure_cipher_suites: bool,
    /// Allowed key exchange curves: `X25519`, `P256` and `P384`. `P521` and `X25519MLKEM768` are accepted but
    /// never negotiated. If empty, all supported curves are allowed.
    pub curve_preferences: Vec<String>,
    /// Has no effect: client certificates are verified only against `client_ca_file`.
    #[syntax(unsupported)]
    pub include_system_ca_certs_pool: bool,
    /// Settings for private keys in a Trusted Platform Module (TPM). Not supported; use `key_file`.
    #[syntax(block)]
    pub tpm: Tpm,
}

/// Returns a size limit in bytes, where 0 selects the default.
fn size_or_default(size: ByteSize, default: ByteSize) -> usize {
    let bytes = if size.0 == 0 { default.0 } else { size.0 };
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

impl GrpcServer {
    /// Returns the maximum size of a request after decompression.
    pub(crate) fn max_request_bytes(&self) -> usize {
        size_or_default(self.max_recv_msg_size, DEFAULT_MAX_GRPC_MESSAGE)
    }

    fn validate(&self) -> Result<(), String> {
        if matches!(self.transport.as_str(), "tcp" | "tcp4" | "tcp6" | "unix") {
            Ok(())
        } else {
            Err(format!("transport {:?} is not supported; use tcp, tcp4, tcp6 or unix", self.transport))
        }
    }

    /// Builds the configuration of a server that listens on `endpoint`.
    ///
    /// # Errors
    ///
    /// Fails if `endpoint` is not `HOST:PORT`, or if `auth` cannot be used by receivers.
    pub fn config(&self, endpoint: &str) -> Result<HttpServerConfig, ClassifiedError> {
        self.auth.as_ref().map_or(Ok(()), |auth| auth.server().map(drop))?;
        let tls = self.tls.as_ref();
        let mut config = match (self.transport.as_str(), endpoint) {
            ("unix", "") => return Err("endpoint must be the path of a socket".into()),
            ("unix", path) => {
                HttpServerConfig { listen_address: format!("unix:{path}"), ..listener_config(":0", tls)? }
            }
            _ => listener_config(endpoint, tls)?,
        };
        let address = match (self.transport.as_str(), config.listen_address.as_str()) {
            ("tcp4", "") => Some("0.0.0.0"),
            ("tcp4", "localhost") => Some("127.0.0.1"),
            ("tcp6", "") => Some("::"),
            ("tcp6", "localhost") => Some("::1"),
            _ => None,
        };
        if let Some(address) = address {
            config.listen_address = address.to_owned();
        }
        let keepalive = &self.keepalive.server_parameters;
        let or_default =
            |configured: Duration, default| if configured.is_zero() { default } else { configured };
        config.server_idle_timeout = or_default(keepalive.max_connection_idle, DEFAULT_GRPC_IDLE_TIMEOUT);
        config.max_connection_age = keepalive.max_connection_age;
        config.http2.read_idle_timeout = keepalive.time;
        config.http2.ping_timeout = or_default(keepalive.timeout, Duration::from_secs(20));
        config.http2.max_concurrent_streams = self.max_concurrent_streams;
        Ok(config)
    }
}

impl HttpServer {
    /// Returns the maximum size of a request after decompression.
    pub(crate) fn max_request_bytes(&self) -> usize {
        size_or_default(self.max_request_body_size, DEFAULT_MAX_HTTP_BODY)
    }

    /// Builds the configuration of a server that listens on `endpoint`.
    ///
    /// # Errors
    ///
    /// Fails if `endpoint` is not `HOST:PORT`, or if `auth` cannot be used by receivers.
    pub fn config(&self, endpoint: &str) -> Result<HttpServerConfig, ClassifiedError> {
        self.auth.as_ref().map_or(Ok(()), |auth| auth.server().map(drop))?;
        let mut config = listener_config(endpoint, self.tls.as_ref())?;
        let mut set = |select_field: fn(&mut HttpServerConfig) -> &mut Duration, configured: Duration| {
            if !configured.is_zero() {
                *select_field(&mut config) = configured;
            }
        };
        set(|config| &mut config.server_read_timeout, self.read_timeout);
        set(|config| &mut config.server_write_timeout, self.write_timeout);
        set(|config| &mut config.server_idle_timeout, self.idle_timeout);
        Ok(config)
    }
}

/// Builds the configuration of a server that listens on `endpoint`, with default limits.
pub(crate) fn listener_config(endpoint: &str, tls: Option<&ServerTls>) -> Result<HttpServerConfig, String> {
    let invalid_endpoint = || format!("endpoint {endpoint:?} must be HOST:PORT, such as \"0.0.0.0:4317\"");
    let (host, port) = endpoint.rsplit_once(':').ok_or_else(invalid_endpoint)?;
    let mut config = HttpServerConfig::defaults().ok_or_else(invalid_endpoint)?;
    config.listen_address = host.trim_start_matches('[').trim_end_matches(']').to_owned();
    config.listen_port = port.parse().map_err(|_| invalid_endpoint())?;
    config.tls = tls.map(tls_config).transpose()?;
    Ok(config)
}

pub(crate) fn tls_config(tls: &ServerTls) -> Result<ServerTlsConfig, String> {
    Ok(ServerTlsConfig {
        cert_pem: tls.cert_pem.clone(),
        cert_file: tls.cert_file.clone(),
        key_pem: tls.key_pem.clone(),
        key_file: tls.key_file.clone(),
        client_ca_file: tls.client_ca_file.clone(),
        client_auth_type: (!tls.client_ca_file.is_empty()).then_some(ClientAuth::RequireAndVerify),
        min_version: if tls.min_version == "1.3" { "VersionTLS13".to_owned() } else { String::new() },
        policy: tls_policy(&tls.min_version, &tls.max_version, &tls.cipher_suites, &tls.curve_preferences)?,
        ..ServerTlsConfig::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transport_selects_the_ip_version() {
        for (transport, endpoint, expected) in [
            ("tcp4", ":4317", "0.0.0.0"),
            ("tcp4", "127.0.0.2:4317", "127.0.0.2"),
            ("tcp6", "localhost:4317", "::1"),
        ] {
            let source = format!("transport = {transport:?}");
            let server: GrpcServer = syntax::decode_str(&source, &syntax::Scope::new()).unwrap();
            assert_eq!(server.config(endpoint).unwrap().listen_address, expected, "{transport}");
        }
    }

    #[test]
    fn tls_restrictions_reach_clients_and_servers() {
        let source = "max_version = \"1.2\"\ncurve_preferences = [\"P384\"]\n\
                      cipher_suites = [\"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256\"]";
        let expected = net::TlsPolicy {
            max_version: Some(net::TlsVersion::Tls12),
            cipher_suites: vec!["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256".to_owned()],
            curves: vec!["P384".to_owned()],
        };
        let server: ServerTls = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
        assert_eq!(tls_config(&server).unwrap().policy, expected);
        let client: crate::client::ClientTls = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
        let (http, _) = client.http_client(None, &std::collections::BTreeMap::new()).unwrap();
        assert_eq!(http.further.tls_policy, expected);
    }
}

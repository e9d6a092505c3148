//! The arguments shared by all HTTP servers, named as in Alloy.

use std::time::Duration;

use error_kind::{ClassifiedError, Mistake};
use syntax::{Block, Secret};

use super::protocols::{GrpcServerConfig, Http2ServerConfig};
use super::suites::versions;
use crate::tls::policy::TlsPolicy;

/// The server settings of a component that receives pushed data.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ServerConfig {
    /// Configures the HTTP server that receives requests.
    #[syntax(block)]
    pub http: HttpServerConfig,
    /// Has no effect: this component does not serve gRPC.
    #[syntax(block, ignored)]
    pub grpc: Option<GrpcServerConfig>,
    /// How long requests in progress may take to finish when the server stops.
    #[syntax(default = Duration::from_secs(30))]
    pub graceful_shutdown_timeout: Duration,
}

/// The listen address, limits and timeouts of the HTTP server.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "HttpServerConfig::validate")]
pub struct HttpServerConfig {
    /// Address on which the server listens. If empty, it listens on all addresses of the machine.
    /// `unix:PATH` selects a Unix socket, which does not use `listen_port`.
    pub listen_address: String,
    /// Port on which the server listens. If 0, the system assigns a free port.
    #[syntax(default = 8080_u16)]
    pub listen_port: u16,
    /// Maximum number of concurrent HTTP connections. An additional connection waits for up to a second,
    /// and then receives a 503 response. If 0, idle connections are closed above 16384. The limit on open
    /// files applies in either case.
    pub conn_limit: usize,
    /// Timeout for receiving a request, applied separately to its head and its body. Must be greater than 0.
    #[syntax(default = Duration::from_secs(30))]
    pub server_read_timeout: Duration,
    /// How long writing a response may stall before the connection is closed. Must be greater than 0.
    #[syntax(default = Duration::from_secs(30))]
    pub server_write_timeout: Duration,
    /// How long a connection may stay open without a request. Must be greater than 0.
    #[syntax(default = Duration::from_secs(120))]
    pub server_idle_timeout: Duration,
    /// Age after which a connection is closed as soon as it has no request in progress. This lets clients
    /// rebalance across servers added behind a load balancer. If 0, there is no limit. Alloy does not have
    /// this argument.
    pub max_connection_age: Duration,
    /// Configures TLS for the HTTP server.
    #[syntax(block)]
    pub tls: Option<ServerTlsConfig>,
    /// Configures HTTP/2, which is always enabled, with and without TLS.
    #[syntax(block)]
    pub http2: Http2ServerConfig,
}

impl HttpServerConfig {
    /// Returns the `host:port` to bind. The host defaults to all addresses. A Unix socket is `unix:PATH`.
    #[must_use]
    pub fn address(&self) -> String {
        match self.listen_address.as_str() {
            "" => format!("[::]:{}", self.listen_port),
            socket if self.unix_path().is_some() => socket.to_owned(),
            host if host.contains(':') && !host.starts_with('[') => format!("[{host}]:{}", self.listen_port),
            host => format!("{host}:{}", self.listen_port),
        }
    }

    /// Returns the path of the Unix socket, if the server listens on one.
    pub(super) fn unix_path(&self) -> Option<&str> {
        self.listen_address.strip_prefix("unix:")
    }

    fn validate(&self) -> Result<(), String> {
        for (name, timeout) in [
            ("server_read_timeout", self.server_read_timeout),
            ("server_write_timeout", self.server_write_timeout),
            ("server_idle_timeout", self.server_idle_timeout),
        ] {
            if timeout.is_zero() {
                return Err(format!(
                    "{name} must be greater than 0; otherwise stalled clients would hold their \
                     connections indefinitely"
                ));
            }
        }
        Ok(())
    }
}

syntax::text_enum! {
    /// The policy for client certificates.
    pub enum ClientAuth {
        /// No certificate is requested.
        None = "NoClientCert",
        /// A certificate is requested, but is optional and not verified.
        Request = "RequestClientCert",
        /// A certificate is required but not verified.
        RequireAny = "RequireAnyClientCert",
        /// The legacy name of `RequireAnyClientCert`.
        Require = "RequireClientCert",
        /// A certificate is optional, and is verified against the client CA if present.
        VerifyIfGiven = "VerifyClientCertIfGiven",
        /// A certificate is required and verified against the client CA.
        RequireAndVerify = "RequireAndVerifyClientCert",
        /// An alias of `NoClientCert`.
        Empty = "",
    }
}

/// TLS server settings: the server certificate and client authentication.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "ServerTlsConfig::check")]
pub struct ServerTlsConfig {
    /// PEM-encoded server certificate. Exactly one of `cert_pem` and `cert_file` must be set.
    pub cert_pem: String,
    /// Path to the server TLS certificate on disk. It is read again when it changes.
    pub cert_file: String,
    /// PEM-encoded private key of the server. Exactly one of `key_pem` and `key_file` must be set.
    pub key_pem: Secret,
    /// Path to the server TLS key on disk. It is read again when it changes.
    pub key_file: String,
    /// Client authentication to use: `NoClientCert` (the default), `RequestClientCert`,
    /// `RequireAnyClientCert`, `VerifyClientCertIfGiven` or `RequireAndVerifyClientCert`.
    pub client_auth_type: Option<ClientAuth>,
    /// PEM-encoded CA certificates that client certificates are verified against.
    pub client_ca_pem: String,
    /// Alias of `client_ca_pem`. Alloy accepts this name, although its documentation uses `client_ca_pem`.
    pub client_ca: String,
    /// Path of the CA certificates that client certificates are verified against. The file is reread when it
    /// changes.
    pub client_ca_file: String,
    /// Comma-separated TLS 1.2 cipher suites, by their Go names, such as
    /// `TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256`. If empty, all supported suites are enabled. Unsupported
    /// suites are ignored, but at least one must remain unless `min_version` is `VersionTLS13`.
    pub cipher_suites: String,
    /// Minimum TLS version to use: `VersionTLS10`, `VersionTLS11`, `VersionTLS12` (the default) or
    /// `VersionTLS13`.
    pub min_version: String,
    /// Restrictions that only some servers expose as arguments.
    #[syntax(squash)]
    pub policy: TlsPolicy,
}

impl ServerTlsConfig {
    /// Returns the client CA's PEM data from either of its arguments.
    pub(super) fn client_ca_text(&self) -> &str {
        if self.client_ca_pem.is_empty() { &self.client_ca } else { &self.client_ca_pem }
    }

    /// Validates the combination of arguments without reading files.
    ///
    /// # Errors
    /// The message names the conflicting or missing arguments.
    pub fn check(&self) -> Result<(), ClassifiedError> {
        let (has_ca, has_ca_file) = (!self.client_ca_text().is_empty(), !self.client_ca_file.is_empty());
        for (both_set, names) in [
            (!self.cert_pem.is_empty() && !self.cert_file.is_empty(), "cert_pem and cert_file"),
            (!self.key_pem.is_empty() && !self.key_file.is_empty(), "key_pem and key_file"),
            (!self.client_ca_pem.is_empty() && !self.client_ca.is_empty(), "client_ca_pem and client_ca"),
            (has_ca && has_ca_file, "client_ca_pem and client_ca_file"),
        ] {
            if both_set {
                return Err(
                    Mistake::ExclusiveSettings.error(format!("at most one of {names} must be configured"))
                );
            }
        }
        if self.cert_pem.is_empty() && self.cert_file.is_empty() {
            return Err("one of cert_pem or cert_file must be configured".into());
        }
        if self.key_pem.is_empty() && self.key_file.is_empty() {
            return Err("one of key_pem or key_file must be configured".into());
        }
        self.policy.apply(crate::tls::provider(), versions(&self.min_version)?)?;
        match self.client_auth_type.unwrap_or(ClientAuth::None) {
            ClientAuth::None | ClientAuth::Empty if has_ca || has_ca_file => {
                Err("a client CA is configured, but client_auth_type does not request certificates; set \
                     it to \"RequireAndVerifyClientCert\""
                    .into())
            }
            ClientAuth::VerifyIfGiven | ClientAuth::RequireAndVerify if !has_ca && !has_ca_file => {
                Err("client_auth_type needs a client CA to verify certificates; set client_ca_pem or \
                     client_ca_file"
                    .into())
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use syntax::Scope;

    fn decode(source: &str) -> Result<ServerConfig, String> {
        syntax::decode_str(source, &Scope::new()).map_err(|error| error.to_string())
    }

    #[test]
    fn defaults_match_alloy() {
        let config = decode("").unwrap();
        assert_eq!(config.http.address(), "[::]:8080");
        assert_eq!(config.http.conn_limit, 0);
        assert_eq!(config.http.server_read_timeout, Duration::from_secs(30));
        assert_eq!(config.http.server_write_timeout, Duration::from_secs(30));
        assert_eq!(config.http.server_idle_timeout, Duration::from_secs(120));
        assert_eq!(config.graceful_shutdown_timeout, Duration::from_secs(30));
        assert!(config.http.tls.is_none());
    }

    #[test]
    fn formats_listen_address() {
        let address = |host: &str| {
            decode(&format!("http {{\nlisten_address = {host:?}\nlisten_port = 9\n}}"))
                .unwrap()
                .http
                .address()
        };
        assert_eq!(address("10.0.0.1"), "10.0.0.1:9");
        assert_eq!(address("::1"), "[::1]:9");
        assert_eq!(address("[::1]"), "[::1]:9");
        assert_eq!(address("localhost"), "localhost:9");
    }

    #[test]
    fn rejects_invalid_tls_arguments_with_remedy() {
        let cert_and_key = "cert_file = \"c\"\nkey_file = \"k\"\n";
        for (tls, expected) in [
            ("key_file = \"k\"".to_owned(), "cert_pem or cert_file"),
            ("cert_file = \"c\"".to_owned(), "key_pem or key_file"),
            (format!("{cert_and_key}cert_pem = \"x\""), "cert_pem and cert_file"),
            (format!("{cert_and_key}key_pem = \"x\""), "key_pem and key_file"),
            (
                format!("{cert_and_key}client_ca_pem = \"x\"\nclient_ca_file = \"y\""),
                "client_ca_pem and client_ca_file",
            ),
            (format!("{cert_and_key}client_ca = \"x\""), "RequireAndVerifyClientCert"),
            (format!("{cert_and_key}client_auth_type = \"RequireAndVerifyClientCert\""), "needs a client CA"),
            (format!("{cert_and_key}client_auth_type = \"Whatever\""), "Whatever"),
        ] {
            let error = decode(&format!("http {{\ntls {{\n{tls}\n}}\n}}")).unwrap_err();
            assert!(error.contains(expected), "{tls}: {error}");
        }
        assert!(
            decode(&format!(
                "http {{\ntls {{\n{cert_and_key}client_auth_type = \"RequireAnyClientCert\"\n}}\n}}"
            ))
            .is_ok()
        );
    }

    #[test]
    fn accepts_alloy_http2_grpc_and_tls_arguments() {
        let config = decode(
            "http {\nhttp2 {\nenabled = true\nmax_concurrent_streams = 7\n}\ntls {\ncert_file = \"c\"\nkey_file = \"k\"\n\
             cipher_suites = \"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256\"\nmin_version = \"VersionTLS12\"\n}\n}\n\
             grpc {\nlisten_port = 0\nmax_connection_age = \"1h\"\n}",
        )
        .unwrap();
        assert_eq!(
            (config.http.http2.max_concurrent_streams, config.http.http2.ping_timeout),
            (7, Duration::from_secs(15))
        );
        assert_eq!(config.grpc.unwrap().server_max_recv_msg_size, 4 << 20);
        let error = decode("http {\ntls {\ncert_file = \"c\"\nkey_file = \"k\"\nmin_version = \"1.2\"\n}\n}")
            .unwrap_err();
        assert!(error.contains("VersionTLS12"), "{error}");
    }

    #[test]
    fn rejects_zero_timeout() {
        assert!(
            decode("http {\nserver_read_timeout = \"0s\"\n}").unwrap_err().contains("server_read_timeout")
        );
    }
}

//! Connections for protocols other than HTTP, with or without TLS.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use rustls_pki_types::CertificateDer;
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::client::connect::{ConnectorState, dial_from, without_zone};
use crate::client::resolve::Resolver;
use crate::client::stream::{Io, OpenConnections};
use crate::config::{HttpClientConfig, TlsConfig};
use crate::error::{ConfigError, Error, Step, StepError};
use crate::tls::policy::suite_name;
use crate::tls::{Alpn, TlsSource};
use crate::unix::UnixStream;

/// A bidirectional byte stream.
pub type BoxedStream = Box<dyn Io>;

/// Opens TCP, Unix socket and TLS connections.
pub struct Dialer(pub(super) ConnectorState);

/// The negotiated parameters of a TLS connection.
#[derive(Clone, Debug)]
pub struct TlsInfo {
    /// The protocol version in Go's notation, such as `TLS 1.3`.
    pub version: &'static str,
    /// The cipher suite, such as `TLS_AES_128_GCM_SHA256`.
    pub cipher: String,
    /// The server's certificate chain, starting with the leaf.
    pub chain: Vec<CertificateDer<'static>>,
    /// The protocol negotiated with ALPN, if any.
    pub protocol: Option<Vec<u8>>,
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Dialer")
    }
}

impl Dialer {
    /// Creates a dialer without connecting.
    ///
    /// # Errors
    /// Fails if the TLS arguments are unusable.
    pub fn new(tls: &TlsConfig) -> Result<Self, ConfigError> {
        Ok(Self(ConnectorState {
            tls: TlsSource::new(tls, Alpn::Http1)?,
            proxy: None,
            socket: None,
            is_http2: false,
            timeout: Duration::MAX,
            liveness: None,
            internal: None,
            round_robin_dns: false,
            resolver: Resolver::shared(),
            open_connections: OpenConnections::new(0),
        }))
    }

    /// Creates a dialer with all TLS settings of an HTTP client, including its handshake restrictions.
    ///
    /// # Errors
    /// Fails if the TLS arguments are unusable.
    pub fn with_tls_of(config: &HttpClientConfig) -> Result<Self, ConfigError> {
        let state = Self::new(&config.tls_config)?.0;
        let tls = state.tls.with_system_roots(config.further.include_system_roots);
        Ok(Self(ConnectorState { tls: tls.with_policy(&config.further.tls_policy), ..state }))
    }

    /// Disables host name verification. The certificate must still be signed by a trusted CA.
    #[must_use]
    pub fn without_name_check(self) -> Self {
        Self(ConnectorState { tls: self.0.tls.without_name_check(), ..self.0 })
    }

    /// Returns every valid chain from the server's certificate to a trusted root, including both. There are
    /// none if verification is disabled.
    #[must_use]
    pub fn verified_chains(&self, tls_info: &TlsInfo) -> Vec<Vec<CertificateDer<'static>>> {
        self.0.tls.verified_chains(&tls_info.chain)
    }

    /// Connects to `address`, from the local address `source` if it is set.
    ///
    /// # Errors
    /// Fails if `source` cannot be bound, or the connection fails or times out.
    pub async fn connect_from(
        &self,
        source: Option<IpAddr>,
        address: SocketAddr,
        deadline: Instant,
    ) -> Result<BoxedStream, Error> {
        let Some(source) = source else {
            return self.connect(&address.ip().to_string(), address.port(), deadline).await;
        };
        let result = tokio::time::timeout_at(deadline, dial_from(source, address)).await;
        match result.unwrap_or_else(|_| Err(StepError::new(Step::Connect, "connection timed out"))) {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(error.with_address(address)),
        }
    }

    /// Connects to a host name or IP address.
    ///
    /// # Errors
    /// The error names the host, the port and the step that failed.
    pub fn connect<'a>(
        &'a self,
        host: &'a str,
        port: u16,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<BoxedStream, Error>> {
        Box::pin(async move { Ok(Box::new(self.connect_tcp(host, port, deadline).await?) as BoxedStream) })
    }

    /// Like [`Dialer::connect`], for a caller that needs the socket.
    ///
    /// # Errors
    /// The error names the host, the port and the step that failed.
    pub fn connect_tcp<'a>(
        &'a self,
        host: &'a str,
        port: u16,
        deadline: Instant,
    ) -> BoxFuture<'a, Result<TcpStream, Error>> {
        Box::pin(async move {
            let result = tokio::time::timeout_at(deadline, self.0.dial(host, port, deadline)).await;
            let timed_out = || Err(StepError::new(Step::Connect, "connection timed out"));
            result
                .unwrap_or_else(|_| timed_out())
                .map_err(|error| error.with_address(format!("{host}:{port}")))
        })
    }

    /// Connects to a Unix socket.
    ///
    /// # Errors
    /// Fails if nothing listens on the socket or access is denied.
    pub async fn connect_unix(path: &Path) -> Result<BoxedStream, Error> {
        match UnixStream::connect(path).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(StepError::classified(Step::Connect, error).with_address(path.display())),
        }
    }

    /// Upgrades a connection to TLS. `alpn_protocols` lists the ALPN protocols.
    ///
    /// # Errors
    /// Fails if the handshake fails or times out.
    pub fn start_tls<'a>(
        &'a self,
        io: BoxedStream,
        host: &'a str,
        alpn_protocols: &'a [&'a [u8]],
        deadline: Instant,
    ) -> BoxFuture<'a, Result<(BoxedStream, TlsInfo), Error>> {
        Box::pin(async move {
            let handshake = async {
                let mut config = rustls::ClientConfig::clone(&*self.0.tls_config()?);
                config.alpn_protocols = alpn_protocols.iter().map(|protocol| protocol.to_vec()).collect();
                self.0.handshake(io, without_zone(host), Arc::new(config)).await
            };
            let timed_out = || Err(StepError::new(Step::Tls, "handshake timed out"));
            let stream = tokio::time::timeout_at(deadline, handshake).await.unwrap_or_else(|_| timed_out());
            let stream = stream.map_err(|error| error.with_address(host))?;
            let session = &stream.get_ref().1;
            let tls_info = TlsInfo {
                version: match session.protocol_version() {
                    Some(rustls::ProtocolVersion::TLSv1_3) => "TLS 1.3",
                    _ => "TLS 1.2",
                },
                cipher: session
                    .negotiated_cipher_suite()
                    .map(|suite| suite_name(&suite).replace("TLS13_", "TLS_"))
                    .unwrap_or_default(),
                chain: session.peer_certificates().unwrap_or_default().to_vec(),
                protocol: session.alpn_protocol().map(<[u8]>::to_vec),
            };
            Ok((Box::new(stream) as BoxedStream, tls_info))
        })
    }
}

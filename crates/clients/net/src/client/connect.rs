//! Opens connections in separate steps (DNS, TCP, proxy and TLS), so that errors can name the step that
//! failed.

use std::borrow::Cow;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use error_kind::{ClassifiedError, ErrorKind};
use http::Uri;
use rand::seq::IndexedRandom;
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::client::abort::AbortSwitch;
use crate::client::dial::dial;
use crate::client::internal::InternalAddress;
use crate::client::liveness::Liveness;
use crate::client::proxy::{Kind, Proxy, Route, socks5, tunnel};
use crate::client::resolve::Resolver;
use crate::client::stream::{Io, OpenConnections, Stream};
use crate::error::{Step, StepError};
use crate::tls::{TlsSource, describe_handshake_error};
use crate::unix::UnixStream;

/// How long a preferred address may take to accept a connection before the other addresses are tried.
const PREFERRED_ADDRESS_TIMEOUT: Duration = Duration::from_secs(1);

/// Opens connections. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Connector(pub(crate) Arc<ConnectorState>);

/// The settings and shared state of a connector.
pub(crate) struct ConnectorState {
    pub(crate) tls: TlsSource,
    pub(crate) proxy: Option<Proxy>,
    /// The Unix socket for all connections, if one is set.
    pub(crate) socket: Option<PathBuf>,
    /// Whether HTTP/2 is used without TLS.
    pub(crate) is_http2: bool,
    /// The combined timeout for the DNS lookup, connecting and handshakes.
    pub(crate) timeout: Duration,
    /// The settings of TCP keepalive, if it is enabled.
    pub(crate) liveness: Option<Liveness>,
    pub(crate) internal: Option<InternalAddress>,
    /// Whether each connection uses a randomly chosen address of the host.
    pub(crate) round_robin_dns: bool,
    pub(crate) resolver: Arc<Resolver>,
    pub(crate) open_connections: OpenConnections,
}

impl Connector {
    /// Opens a connection for requests to `uri`. The `preferred` address of its host is tried first.
    ///
    /// # Errors
    /// Returns the step that failed, or a timeout.
    pub(crate) async fn connect(&self, uri: &Uri, preferred: Option<IpAddr>) -> Result<Stream, StepError> {
        let (timeout, deadline) = (self.0.timeout, Instant::now() + self.0.timeout);
        tokio::time::timeout_at(deadline, self.0.open_stream(uri, preferred, deadline)).await.unwrap_or_else(
            |_| Err(StepError::new(Step::Connect, format!("no connection within {timeout:?}"))),
        )
    }
}

impl ConnectorState {
    /// The proxy for a request to `uri`.
    pub(crate) fn route(&self, uri: &Uri) -> Result<Option<Arc<Route>>, StepError> {
        match &self.proxy {
            Some(proxy) if self.socket.is_none() => proxy.route(uri),
            _ => Ok(None),
        }
    }

    /// Returns the host of `uri` if connections go directly to its addresses.
    pub(crate) fn direct_host(&self, uri: &Uri) -> Option<String> {
        let (host, port) = host_and_port(uri).ok()?;
        let is_internal = self.internal.as_ref().is_some_and(|internal| internal.matches(&host, port));
        let is_blocked = LOOPBACK_ONLY.load(Ordering::Relaxed) && !is_loopback_host(&host);
        let is_direct = self.socket.is_none() && matches!(self.route(uri), Ok(None));
        (is_direct && !is_internal && !is_blocked).then(|| host.into_owned())
    }

    async fn dial_preferring(
        &self,
        preferred: Option<IpAddr>,
        host: &str,
        port: u16,
        deadline: Instant,
    ) -> Result<TcpStream, StepError> {
        if let Some(address) = preferred {
            let deadline = deadline.min(Instant::now() + PREFERRED_ADDRESS_TIMEOUT);
            if let Ok(socket) = self.dial(&address.to_string(), port, deadline).await {
                return Ok(socket);
            }
        }
        self.dial(host, port, deadline).await
    }

    async fn open_stream(
        &self,
        uri: &Uri,
        preferred: Option<IpAddr>,
        deadline: Instant,
    ) -> Result<Stream, StepError> {
        let is_tls = uri.scheme_str() == Some("https");
        let (host, port) = host_and_port(uri)?;
        let host = &*host;
        let route = self.route(uri)?;

        let abort_switch = AbortSwitch::default();
        let io: Box<dyn Io> = match (&self.socket, &route) {
            (Some(path), _) => Box::new(UnixStream::connect(path).await.map_err(|error| {
                StepError::classified(Step::Connect, ClassifiedError::from(error).context(path.display()))
            })?),
            (None, None) => {
                Box::new(abort_switch.attach(self.dial_preferring(preferred, host, port, deadline).await?))
            }
            (None, Some(route)) => {
                self.connect_via_proxy(route, is_tls, host, port, deadline, &abort_switch).await?
            }
        };

        if !is_tls {
            let is_proxied = route.is_some_and(|route| route.kind != Kind::Socks5);
            let stream = Stream::new(io, self.open_connections.clone())
                .with_proxy(is_proxied)
                .with_http2(self.is_http2);
            return Ok(stream.with_abort_switch(abort_switch));
        }

        let io = self.handshake(io, host, self.tls_config()?).await?;
        let is_http2 = io.get_ref().1.alpn_protocol() == Some(b"h2");
        let stream = Stream::new(Box::new(io), self.open_connections.clone()).with_http2(is_http2);
        Ok(stream.with_abort_switch(abort_switch))
    }

    /// Connects to the proxy and, if needed, opens a tunnel to the host.
    pub(crate) async fn connect_via_proxy(
        &self,
        route: &Route,
        is_tls: bool,
        host: &str,
        port: u16,
        deadline: Instant,
        abort_switch: &AbortSwitch,
    ) -> Result<Box<dyn Io>, StepError> {
        let proxy_error = |error: StepError| {
            let cause = format!("proxy {}:{}: {}", route.host, route.port, error.cause);
            StepError { cause, ..error }
        };
        let io = self.dial(&route.host, route.port, deadline).await.map_err(proxy_error)?;
        let io = abort_switch.attach(io);
        let mut io: Box<dyn Io> = match route.kind {
            Kind::Http | Kind::Socks5 => Box::new(io),
            Kind::Https => {
                // Requests to the proxy always use HTTP/1.1.
                let mut config = ClientConfig::clone(&*self.tls_config()?);
                config.alpn_protocols = vec![b"http/1.1".to_vec()];
                Box::new(self.handshake(io, &route.host, Arc::new(config)).await.map_err(proxy_error)?)
            }
        };
        match &self.proxy {
            _ if route.kind == Kind::Socks5 => socks5::connect(&mut io, route.login.as_ref(), host, port)
                .await
                .map_err(|cause| StepError::new(Step::Proxy, cause))?,
            Some(proxy) if is_tls => tunnel::connect(&mut io, route, proxy.connect_headers(), host, port)
                .await
                .map_err(|cause| StepError::classified(Step::Proxy, cause))?,
            _ => {}
        }
        Ok(io)
    }

    pub(crate) fn tls_config(&self) -> Result<Arc<ClientConfig>, StepError> {
        self.tls.current().map(|material| material.config).map_err(StepError::from_tls_config)
    }

    /// Performs the TLS handshake with `host` or the configured server name. As in Go, a configured name also
    /// applies to a proxy's certificate.
    pub(crate) async fn handshake<I: Io>(
        &self,
        io: I,
        host: &str,
        config: Arc<ClientConfig>,
    ) -> Result<TlsStream<I>, StepError> {
        let name = match self.tls.server_name() {
            Some(name) => name.clone(),
            None => ServerName::try_from(without_zone(host).to_owned())
                .map_err(|error| StepError::new(Step::Tls, format!("{host:?}: {error}")))?,
        };
        TlsConnector::from(config).connect(name, io).await.map_err(|error| {
            StepError::new(Step::Tls, describe_handshake_error(&error)).with_kind(crate::classify(&error))
        })
    }

    pub(crate) async fn dial(
        &self,
        host: &str,
        port: u16,
        deadline: Instant,
    ) -> Result<TcpStream, StepError> {
        let socket = self.resolve_and_dial(host, port, deadline).await?;
        if let Some(liveness) = self.liveness
            && let Err(error) = liveness.apply(&socket)
        {
            // Some sandboxes lack these socket options. The connection works without them.
            tracing::debug!(%error, "failed to enable TCP keepalive");
        }
        Ok(socket)
    }

    async fn resolve_and_dial(
        &self,
        host: &str,
        port: u16,
        deadline: Instant,
    ) -> Result<TcpStream, StepError> {
        if let Some(internal) = self.internal.as_ref().filter(|internal| internal.matches(host, port)) {
            return dial(&[internal.dial], deadline)
                .await
                .inspect(|stream| internal.connections.register(stream));
        }
        if LOOPBACK_ONLY.load(Ordering::Relaxed) && !is_loopback_host(host) {
            return Err(StepError::new(Step::Connect, format!("{host} is not a loopback address")));
        }
        let dns_error = |error: &dyn Display| {
            StepError::new(Step::Dns, format!("{host}: {error}")).with_kind(ErrorKind::Dns)
        };
        if host.contains('%') {
            // This is an IPv6 address with a zone, which only the system resolver can map to an interface
            // index.
            let addresses: Vec<_> =
                crate::lookup_host(host, port).await.map_err(|error| dns_error(&error))?.collect();
            return dial(&addresses, deadline).await;
        }
        let resolved = self.resolver.resolve(host).await.map_err(|error| dns_error(&error))?;
        let mut addresses: Vec<SocketAddr> =
            resolved.iter().map(|address| SocketAddr::new(*address, port)).collect();
        if self.round_robin_dns {
            addresses = addresses.choose(&mut rand::rng()).copied().into_iter().collect();
        }
        dial(&addresses, deadline).await.inspect_err(|_| self.resolver.evict(host))
    }
}

/// Connects from a local address.
pub(crate) async fn dial_from(source: IpAddr, address: SocketAddr) -> Result<TcpStream, StepError> {
    if LOOPBACK_ONLY.load(Ordering::Relaxed) && !address.ip().is_loopback() {
        return Err(StepError::new(Step::Connect, format!("{} is not a loopback address", address.ip())));
    }
    let failed = |error: std::io::Error| {
        let cause = ClassifiedError::from(error).context(format_args!("from {source}"));
        StepError::classified(Step::Connect, cause)
    };
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }.map_err(failed)?;
    socket.bind(SocketAddr::new(source, 0)).map_err(failed)?;
    let stream = socket.connect(address).await.map_err(failed)?;
    stream.set_nodelay(true).map_err(failed)?;
    Ok(stream)
}

/// Whether connections are restricted to loopback.
static LOOPBACK_ONLY: AtomicBool = AtomicBool::new(false);

/// Makes all further connections to other machines fail. For tests that run configurations with the addresses
/// of real services.
pub fn restrict_to_loopback() {
    LOOPBACK_ONLY.store(true, Ordering::Relaxed);
}

/// Returns whether [`restrict_to_loopback`] allows connections to `host`, for libraries that open their own
/// sockets.
#[must_use]
pub fn is_host_allowed(host: &str) -> bool {
    !LOOPBACK_ONLY.load(Ordering::Relaxed) || is_loopback_host(host)
}

pub(super) fn is_loopback_host(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Returns the host and port of a URL. An IPv6 address loses its brackets, and its zone is in the system's
/// notation (`fe80::1%eth0`).
pub(crate) fn host_and_port(uri: &Uri) -> Result<(Cow<'_, str>, u16), StepError> {
    let host = match uri.host() {
        // As in Go, an address such as `:9100` means the local machine.
        Some("") if uri.port().is_some() => "127.0.0.1",
        Some("") | None => return Err(StepError::new(Step::Request, "the URL has no host")),
        Some(host) => host,
    };
    let port = uri.port_u16().unwrap_or(if uri.scheme_str() == Some("https") { 443 } else { 80 });
    let host = host.trim_start_matches('[').trim_end_matches(']');
    // RFC 6874 encodes `%` as `%25` in URLs, but users also write it unencoded.
    let host = if host.contains("%25") { host.replacen("%25", "%", 1).into() } else { host.into() };
    Ok((host, port))
}

pub(crate) fn without_zone(host: &str) -> &str {
    host.split_once('%').map_or(host, |(address, _)| address)
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;
    use std::sync::atomic::AtomicUsize;

    use tokio::net::TcpSocket;

    use super::*;
    use crate::config::TlsConfig;

    /// Sets up a host with two addresses and listens on those selected by `listening`. Returns the connector
    /// state, the port and the sockets.
    async fn host(listening: [bool; 2], round_robin_dns: bool) -> (ConnectorState, u16, Vec<Box<dyn Send>>) {
        let ips: [IpAddr; 2] = [[127, 0, 0, 1].into(), [127, 0, 0, 2].into()];
        let mut port = 0;
        let mut sockets: Vec<Box<dyn Send>> = Vec::new();
        for (ip, is_listening) in ips.into_iter().zip(listening) {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind((ip, port).into()).unwrap();
            port = socket.local_addr().unwrap().port();

            // A socket that is only bound refuses connections, and keeps other tests from getting the port.
            sockets.push(if is_listening { Box::new(socket.listen(128).unwrap()) } else { Box::new(socket) });
        }

        let state = ConnectorState {
            tls: TlsSource::new(&TlsConfig::default(), crate::tls::Alpn::Http1).unwrap(),
            proxy: None,
            socket: None,
            is_http2: false,
            timeout: Duration::from_secs(30),
            liveness: None,
            internal: None,
            round_robin_dns,
            resolver: Arc::new(Resolver::new(move |_| Box::pin(async move { Ok(ips.to_vec()) }))),
            open_connections: OpenConnections::new(0),
        };
        (state, port, sockets)
    }

    /// Connects repeatedly and returns which addresses accepted a connection.
    async fn connected_addresses(state: &ConnectorState, port: u16) -> [bool; 2] {
        let mut connected_addresses = [false; 2];
        for _ in 0..40 {
            let io = state.dial("h.example", port, Instant::now() + state.timeout).await.unwrap();
            connected_addresses[usize::from(io.peer_addr().unwrap().ip() != IpAddr::from([127, 0, 0, 1]))] =
                true;
        }
        connected_addresses
    }

    #[tokio::test]
    async fn connects_to_first_reachable_address() {
        let (state, port, _listeners) = host([true, true], false).await;
        assert_eq!(connected_addresses(&state, port).await, [true, false]);
        let (state, port, _listeners) = host([false, true], false).await;
        assert_eq!(connected_addresses(&state, port).await, [false, true]);
    }

    #[tokio::test]
    async fn liveness_enables_tcp_keepalive() {
        use rustix::net::sockopt::{socket_keepalive, tcp_keepcnt, tcp_keepidle, tcp_keepintvl};

        let (state, port, _listeners) = host([true, false], false).await;
        let deadline = Instant::now() + state.timeout;
        assert!(!socket_keepalive(state.dial("h.example", port, deadline).await.unwrap()).unwrap());
        let liveness = Liveness { idle: Duration::from_secs(20), timeout: Duration::from_secs(9) };
        let state = ConnectorState { liveness: Some(liveness), ..state };
        let socket = state.dial("h.example", port, deadline).await.unwrap();
        assert!(socket_keepalive(&socket).unwrap());
        assert_eq!(tcp_keepidle(&socket).unwrap(), liveness.idle);
        assert_eq!(tcp_keepintvl(&socket).unwrap() * tcp_keepcnt(&socket).unwrap(), liveness.timeout);
    }

    #[tokio::test]
    async fn round_robin_uses_every_address() {
        let (state, port, _listeners) = host([true, true], true).await;
        assert_eq!(connected_addresses(&state, port).await, [true, true]);
    }

    #[tokio::test]
    async fn requests_rotate_over_addresses_and_skip_unreachable_ones() {
        for (listening, expected) in
            [([true, true], ["127.0.0.2", "127.0.0.1"]), ([true, false], ["127.0.0.1"; 2])]
        {
            let (state, port, _listeners) = host(listening, false).await;
            let uri: Uri = format!("http://h.example:{port}/").parse().unwrap();
            let round_robin = crate::client::round_robin::RoundRobin::default();
            for expected in expected {
                let preferred = round_robin.next_address(&state, &uri).await;
                let deadline = Instant::now() + state.timeout;
                let socket = state.dial_preferring(preferred, "h.example", port, deadline).await.unwrap();
                assert_eq!(socket.peer_addr().unwrap().ip().to_string(), expected);
            }
        }
    }

    #[tokio::test]
    async fn unreachable_host_is_resolved_again() {
        let (state, port, _listeners) = host([false, false], false).await;
        let lookups = Arc::new(AtomicUsize::new(0));
        let count = lookups.clone();
        let resolver = Resolver::new(move |_| {
            count.fetch_add(1, Ordering::SeqCst);
            Box::pin(async { Ok(vec![[127, 0, 0, 1].into()]) })
        });
        let state = ConnectorState { resolver: Arc::new(resolver), ..state };
        for _ in 0..2 {
            assert_eq!(
                state.dial("h.example", port, Instant::now() + state.timeout).await.unwrap_err().step,
                Step::Connect
            );
        }
        assert_eq!(lookups.load(Ordering::SeqCst), 2);
    }
}

//! Test nodes over HTTP/2 on loopback and on the in-memory network, and a mock component.

pub mod certificates;

use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use certificates::Certificates;
use cluster::{
    Channel, ClaimEvent, Claims, Clock, Cluster, Config, JoinEvent, Key, Lease, Peer, PeerCall, State, Step,
    StopCause, memory::Network, ownership::KeySpec, resolve::Dns, slots::SlotNumber,
};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto,
};
use parking_lot::Mutex;
use prometheus::{Registry, TextEncoder};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, DuplexStream},
    net::TcpListener,
    runtime::Handle,
    task::{AbortHandle, JoinSet},
    time::Instant,
};
use tokio_rustls::TlsAcceptor;

/// A call of opaque bodies. Its scope selects the handler.
pub struct TestCall(pub &'static str);

impl PeerCall for TestCall {
    const KIND: &str = "test";
    type Request = Bytes;
    type Response = Bytes;

    fn scope(&self) -> Option<String> {
        Some(self.0.to_owned())
    }
}

/// A node behind a listener on loopback.
pub struct Node {
    pub cluster: Cluster,
    pub addr: SocketAddr,
    pub registry: Registry,
    listener: AbortHandle,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The host that certificates of these tests are signed for.
pub const CERTIFIED_HOST: Ipv4Addr = Ipv4Addr::LOCALHOST;

/// Binds an address without serving it yet. Each node gets its own IP, because concurrent tests share a
/// cluster name and the port of a killed node may be reused. Tests also run in separate processes.
pub async fn bind() -> (TcpListener, SocketAddr) {
    static HOSTS: AtomicU16 = AtomicU16::new(1);
    let [high, low] = HOSTS.fetch_add(1, Ordering::Relaxed).to_be_bytes();
    let [process_high, process_low] = (std::process::id() as u16).to_be_bytes();

    bind_at(Ipv4Addr::new(127, process_low.max(1), process_high.wrapping_add(high), low)).await
}

/// Like `bind`, on the given host.
pub async fn bind_at(host: Ipv4Addr) -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind((host, 0)).await.unwrap();
    let addr = listener.local_addr().unwrap();
    (listener, addr)
}

impl Node {
    pub async fn start(name: &str, peers: &[SocketAddr]) -> Self {
        Self::start_with(name, peers, |_| {}).await
    }

    pub async fn start_with(name: &str, peers: &[SocketAddr], change: impl FnOnce(&mut Config)) -> Self {
        Self::start_on(bind().await.0, name, peers, change)
    }

    pub fn start_on(
        listener: TcpListener,
        name: &str,
        peers: &[SocketAddr],
        change: impl FnOnce(&mut Config),
    ) -> Self {
        let addr = listener.local_addr().unwrap();
        let registry = Registry::new();
        let mut config = config(name, addr, peers);
        change(&mut config);
        let cluster = Cluster::start(config, &registry, &Handle::current()).unwrap();
        cluster.participate();
        let listener = tokio::spawn(serve(listener, cluster.clone(), None)).abort_handle();
        Self { cluster, addr, registry, listener }
    }

    /// Starts a node that uses TLS with the certificates in `certificates`.
    pub async fn start_tls(
        name: &str,
        peers: &[SocketAddr],
        certificates: &Arc<Certificates>,
        change: impl FnOnce(&mut Config),
    ) -> Self {
        Self::start_tls_on(bind_at(CERTIFIED_HOST).await.0, name, peers, certificates, change)
    }

    pub fn start_tls_on(
        listener: TcpListener,
        name: &str,
        peers: &[SocketAddr],
        certificates: &Arc<Certificates>,
        change: impl FnOnce(&mut Config),
    ) -> Self {
        let addr = listener.local_addr().unwrap();
        let registry = Registry::new();
        let mut config = config(name, addr, peers);
        config.tls = Some(certificates.clone());
        change(&mut config);
        let cluster = Cluster::start(config, &registry, &Handle::current()).unwrap();
        cluster.participate();
        let listener =
            tokio::spawn(serve(listener, cluster.clone(), Some(certificates.clone()))).abort_handle();
        Self { cluster, addr, registry, listener }
    }

    /// Starts a node with a mock DNS.
    pub fn start_with_dns(listener: TcpListener, config: Config, dns: Arc<dyn Dns>) -> Self {
        let addr = config.advertise_addr;
        let registry = Registry::new();
        let cluster = Cluster::start_with_dns(config, dns, &registry, &Handle::current()).unwrap();
        cluster.participate();
        let listener = tokio::spawn(serve(listener, cluster.clone(), None)).abort_handle();
        Self { cluster, addr, registry, listener }
    }

    /// Simulates a crash of the process, including its listener and streams.
    pub fn kill(&self) {
        self.listener.abort();
        self.cluster.shutdown();
    }

    pub fn metric(&self, line_start: &str) -> Option<f64> {
        metric(&self.registry, line_start)
    }
}

async fn serve(listener: TcpListener, cluster: Cluster, certificates: Option<Arc<Certificates>>) {
    // Connections end with this task.
    let mut connections = JoinSet::new();
    loop {
        let Ok((socket, remote)) = listener.accept().await else { return };
        // Match the collector's listener.
        drop(socket.set_nodelay(true));
        let cluster = cluster.clone();
        let certificates = certificates.clone();
        connections.spawn(async move {
            let Some(certificates) = certificates else {
                return serve_connection(socket, remote, Channel::Plain, cluster).await;
            };
            // Like the collector's listener, accept both TLS and plain text.
            let mut first = [0];
            if socket.peek(&mut first).await.is_ok() && first != [0x16] {
                return serve_connection(socket, remote, Channel::Plain, cluster).await;
            }
            match TlsAcceptor::from(certificates.server()).accept(socket).into_fallible().await {
                Ok(stream) => {
                    let has_client_cert = stream.get_ref().1.peer_certificates().is_some();
                    serve_connection(
                        stream,
                        remote,
                        if has_client_cert { Channel::Verified } else { Channel::Encrypted },
                        cluster,
                    )
                    .await;
                }
                Err((error, mut socket)) => {
                    cluster.reject_tls(remote, &error.to_string());
                    drop(socket.shutdown().await);
                    drop(
                        tokio::time::timeout(
                            Duration::from_secs(1),
                            tokio::io::copy(&mut socket, &mut tokio::io::sink()),
                        )
                        .await,
                    );
                }
            }
        });
    }
}

async fn serve_connection<S>(stream: S, remote: SocketAddr, channel: Channel, cluster: Cluster)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let service = hyper::service::service_fn(move |mut request: http::Request<hyper::body::Incoming>| {
        request.extensions_mut().insert(remote);
        request.extensions_mut().insert(channel);
        let response = cluster.serve(request);
        async move { Ok::<_, std::convert::Infallible>(response) }
    });
    let builder = auto::Builder::new(TokioExecutor::new());
    drop(builder.serve_connection(TokioIo::new(stream), service).await);
}

/// A configuration for tests: gossip at 200 ms.
pub fn config(name: &str, addr: SocketAddr, peers: &[SocketAddr]) -> Config {
    let peers: Vec<_> = peers.iter().map(ToString::to_string).collect();
    let mut config = Config::new(name, addr).joining(peers.iter().map(String::as_str)).unwrap();
    config.cluster_name = "test".into();
    config.gossip_interval = Duration::from_millis(200);
    config
}

pub fn key(text: &str) -> Option<Key> {
    Some(Key::new(text.as_bytes()).unwrap())
}

/// A node on the in-memory network.
pub struct MemoryNode {
    pub cluster: Cluster,
    pub addr: SocketAddr,
    pub registry: Registry,
    network: Network,
}

pub const fn memory_addr(last: u8) -> SocketAddr {
    SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::new(10, 0, 0, last)), 12345)
}

/// A clock that all nodes of a test may share.
pub fn clock() -> Clock {
    Clock::virtual_from(Duration::from_secs(1_700_000_000))
}

impl MemoryNode {
    pub fn start(
        network: &Network,
        clock: &Clock,
        name: &str,
        addr: SocketAddr,
        peers: &[SocketAddr],
    ) -> Self {
        Self::start_with(network, clock, name, addr, peers, |_| {})
    }

    pub fn start_with(
        network: &Network,
        clock: &Clock,
        name: &str,
        addr: SocketAddr,
        peers: &[SocketAddr],
        change: impl FnOnce(&mut Config),
    ) -> Self {
        let node = Self::start_idle(network, clock, name, addr, peers, change);
        node.cluster.participate();
        node
    }

    /// A node whose configuration is not loaded yet.
    pub fn start_idle(
        network: &Network,
        clock: &Clock,
        name: &str,
        addr: SocketAddr,
        peers: &[SocketAddr],
        change: impl FnOnce(&mut Config),
    ) -> Self {
        let mut config = config(name, addr, peers);
        config.gossip_interval = Duration::from_millis(500);
        change(&mut config);
        let registry = Registry::new();
        let cluster =
            Cluster::start_in_memory(config, network, clock.clone(), &registry, &Handle::current()).unwrap();
        Self { cluster, addr, registry, network: network.clone() }
    }

    /// Opens an HTTP connection without a socket, so that a client can use it under paused time.
    pub fn open_connection(&self) -> DuplexStream {
        let (client, server) = tokio::io::duplex(64 << 10);
        tokio::spawn(serve_connection(server, memory_addr(200), Channel::Plain, self.cluster.clone()));
        client
    }

    /// Simulates a crash of the process.
    pub fn crash(&self) {
        self.network.crash(self.addr);
        self.cluster.shutdown();
    }

    pub fn metric(&self, line_start: &str) -> Option<f64> {
        metric(&self.registry, line_start)
    }
}

/// Returns the number of peers that a node has rejected for a reason.
pub fn rejection_count(registry: &Registry, reason: &str) -> f64 {
    let line = format!("collector_cluster_rejected_peers_total{{cluster_name=\"test\",reason=\"{reason}\"}}");
    metric(registry, &line).unwrap()
}

/// Returns the value of the first exposed line that starts with `line_start`.
pub fn metric(registry: &Registry, line_start: &str) -> Option<f64> {
    let text = TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
    let line = text.lines().find(|line| line.starts_with(line_start))?;
    line.rsplit(' ').next()?.parse().ok()
}

/// Waits until `condition` holds. Panics with `description` if that takes longer than `max_wait`.
pub async fn wait_until(
    max_wait: Duration,
    description: &str,
    mut condition: impl FnMut() -> bool,
) -> Duration {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < max_wait, "timed out after {max_wait:?} waiting until {description}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    start.elapsed()
}

/// Returns the peer, the cause and the remedy of the first failure that a node reports at the step `wanted`.
pub async fn wait_for_failure(node: &Cluster, wanted: Step) -> (String, String, String) {
    let mut events = node.join_events();
    tokio::time::timeout(Duration::from_secs(40), async {
        loop {
            if let JoinEvent::Failed { peer, step, cause, remedy } = events.recv().await.unwrap()
                && step == wanted
            {
                return (peer, cause, remedy);
            }
        }
    })
    .await
    .unwrap_or_else(|_| panic!("no failure at step {wanted:?}"))
}

/// Names of the participants that a node sees.
pub fn participants(cluster: &Cluster) -> Vec<String> {
    names(cluster, |peer| peer.state == State::Participant)
}

pub fn names(cluster: &Cluster, filter: impl Fn(&Peer) -> bool) -> Vec<String> {
    cluster.peers().iter().filter(|peer| filter(peer)).map(|peer| peer.name.clone()).collect()
}

/// A mock component that holds the keys assigned to it and records its events.
#[derive(Clone, Default)]
pub struct MockComponent {
    pub state: Arc<Mutex<ComponentState>>,
}

#[derive(Default)]
pub struct ComponentState {
    pub leases: BTreeMap<u64, (Lease, SlotNumber)>,
    pub states: BTreeMap<u64, Bytes>,
    pub stops: Vec<(u64, StopCause)>,
    pub ended: bool,
}

impl MockComponent {
    /// Claims `keys` in `domain`. The component's task ends with the claims.
    pub fn claim(cluster: &Cluster, domain: &str, keys: &[u64], interval_ms: u64) -> Self {
        Self::run(cluster.claims(domain), keys, interval_ms).0
    }

    pub fn run(mut claims: Claims, keys: &[u64], interval_ms: u64) -> (Self, AbortHandle) {
        claims.set_keys(keys.iter().map(|key| KeySpec { key: *key, interval_ms }).collect());
        let component = Self::default();
        let state = component.state.clone();
        let task = tokio::spawn(async move {
            while let Some(event) = claims.next_event().await {
                state.lock().apply(event);
            }
            state.lock().ended = true;
        });
        (component, task.abort_handle())
    }

    /// Like `run`, for an existing component.
    pub fn run_as(component: Self, mut claims: Claims, keys: &[u64], interval_ms: u64) -> Self {
        claims.set_keys(keys.iter().map(|key| KeySpec { key: *key, interval_ms }).collect());
        let state = component.state.clone();
        tokio::spawn(async move {
            while let Some(event) = claims.next_event().await {
                state.lock().apply(event);
            }
            state.lock().ended = true;
        });
        component
    }

    pub fn keys(&self) -> Vec<u64> {
        let state = self.state.lock();
        state.leases.iter().filter(|(_, (lease, _))| lease.is_held()).map(|(key, _)| *key).collect()
    }
}

impl ComponentState {
    fn apply(&mut self, event: ClaimEvent) {
        match event {
            ClaimEvent::Start(start) => {
                if let Some(state) = start.state {
                    self.states.insert(start.key, state);
                }
                self.leases.insert(start.key, (start.lease, start.first_slot));
            }
            ClaimEvent::Stop(stop) => {
                self.leases.remove(&stop.key);
                self.stops.push((stop.key, stop.reason));
                if let Some(handover) = stop.handover {
                    handover.with_state(Bytes::from(format!("state of {}", stop.key)));
                }
            }
        }
    }
}

/// Whether each of `keys` is held by exactly one of the components.
pub fn each_held_once(components: &[&MockComponent], keys: &[u64]) -> bool {
    let held: Vec<_> = components.iter().map(|component| component.keys()).collect();
    keys.iter().all(|key| held.iter().filter(|held| held.contains(key)).count() == 1)
}

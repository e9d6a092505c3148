//! [`Cluster`] is what the product holds of a node: it takes peers' streams from the listener, gives
//! components their [`Claims`] and answers who is there.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use bytes::Bytes;
use http::{Request, Response};
use hyper::body::Incoming;
use parking_lot::Mutex;
use prometheus::Registry;
use tokio::{
    runtime::Handle,
    sync::{broadcast, oneshot},
    task::AbortHandle,
    time::{Instant, timeout},
};

use super::{
    connectivity::Connectivity,
    discovery_status::{DiscoveryStatus, DiscoveryStatuses, IncompleteDiscovery},
    input::{Input, JoinInput, LeaveInput},
    io::{self, ForecastError},
    join_event::JoinEvent,
    keys::{MoveLog, NextOwner, next_owner},
    leave,
    lost::LostNode,
    peer::{LeaveReport, Peer},
    start::{Environment, Running, start},
    status::StatusReader,
};
use crate::{
    auth::Key,
    claims::Claims,
    clock::Clock,
    config::{Config, ConfigError},
    metrics::Metrics,
    ownership::{Candidacy, Name, Owner},
    placement::Forecast,
    resolve::{Dns, SystemDns},
    transport::{
        Reason,
        http2::{self, Http2, StreamBody},
        inbound::Inbound,
        memory::Network,
        rpc::RequestError,
    },
};

/// Why a node could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// See [`ConfigError`].
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The registry has metrics of another cluster.
    #[error("the cluster's metrics can't be registered: {0}")]
    Metrics(#[from] prometheus::Error),
}

/// A running node. Clones share it; it stops without a goodbye when the last one is dropped, see
/// [`Self::leave`].
#[derive(Clone)]
pub struct Cluster {
    shared: Arc<Shared>,
}

struct Shared {
    config: Arc<Config>,
    handle: Handle,
    node: Running,
    inbound: Inbound,
    next_claim: AtomicU64,
    discoveries: DiscoveryStatuses,
    next_owners: ArcSwap<HashMap<u64, NextOwner>>,
    tasks: Mutex<Vec<AbortHandle>>,
}

impl Drop for Shared {
    fn drop(&mut self) {
        for task in self.tasks.get_mut() {
            task.abort();
        }
    }
}

impl Cluster {
    /// Starts a node on `handle`'s runtime (the one with a thread of its own, so that load never looks like
    /// death). The listener at the advertised address should hand requests to [`Self::serve`] before or soon
    /// after, since peers dial back. Metrics go into `registry`.
    ///
    /// # Errors
    /// See [`StartError`].
    pub fn start(config: Config, registry: &Registry, handle: &Handle) -> Result<Self, StartError> {
        let _runtime = handle.enter();
        Self::start_with_dns(config, Arc::new(SystemDns::new()), registry, handle)
    }

    /// The same with name servers of one's own.
    ///
    /// # Errors
    /// See [`StartError`].
    pub fn start_with_dns(
        config: Config,
        dns: Arc<dyn Dns>,
        registry: &Registry,
        handle: &Handle,
    ) -> Result<Self, StartError> {
        let _runtime = handle.enter();
        let connector = Arc::new(Http2 { tls: config.tls.clone() });
        Self::start_in(config, Environment { connector, dns, clock: Clock::system() }, registry, handle)
    }

    /// Starts a node on an in-memory network, with a wall clock that goes with tokio's time. It listens at
    /// its advertised address until it stops.
    ///
    /// # Errors
    /// See [`StartError`].
    pub fn start_in_memory(
        config: Config,
        network: &Network,
        clock: Clock,
        registry: &Registry,
        handle: &Handle,
    ) -> Result<Self, StartError> {
        let _runtime = handle.enter();
        let addr = config.advertise_addr;
        let connector = network.connector(addr);
        let dns = Arc::new(SystemDns::new());
        let cluster = Self::start_in(config, Environment { connector, dns, clock }, registry, handle)?;
        let mut streams = network.listen(addr);
        let inbound = cluster.shared.inbound.clone();
        let listener = handle.spawn(async move {
            while let Some(pipe) = streams.recv().await {
                if inbound.has_room() {
                    tokio::spawn(inbound.clone().serve(pipe, None));
                }
            }
        });
        cluster.shared.tasks.lock().push(listener.abort_handle());
        Ok(cluster)
    }

    fn start_in(
        config: Config,
        environment: Environment,
        registry: &Registry,
        handle: &Handle,
    ) -> Result<Self, StartError> {
        config.check()?;
        let config = Arc::new(config);
        let node =
            start(config.clone(), Arc::new(Metrics::new(&config.cluster_name, registry)?), environment);
        let shared = Shared {
            inbound: Inbound::new(node.transport.clone(), config.tls.is_some()),
            tasks: Mutex::new(vec![node.task.clone()]),
            config,
            handle: handle.clone(),
            node,
            next_claim: AtomicU64::new(1),
            discoveries: DiscoveryStatuses::default(),
            next_owners: ArcSwap::default(),
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Answers a request whose path it [`crate::takes`]: with a stream, or with a status that says why not
    /// (505 for HTTP/1). Put the sender's `SocketAddr` into the request's extensions to have it in logs,
    /// and its [`crate::Channel`], without which it counts as plain text.
    #[must_use]
    pub fn serve(&self, request: Request<Incoming>) -> Response<StreamBody> {
        let _runtime = self.shared.handle.enter();
        http2::serve(&self.shared.inbound, request)
    }

    /// Counts, and logs once per address, a connection that could not become a peer's: its TLS failed as
    /// `cause` says, or it spoke TLS though [`Config::tls`] is not set.
    pub fn refuse_tls(&self, from: std::net::SocketAddr, cause: &str) {
        self.shared.inbound.refuse(Some(from), Reason::Tls, cause);
    }

    /// Shakes hands with another key from now on. Open streams stay, so that a cluster can change its key
    /// without a break: see [`Key`]. Does nothing in a cluster without a key, since that would tear it apart.
    pub fn renew_key(&self, key: Key) {
        if self.shared.config.key.is_some() {
            self.shared.node.transport.local.key.store(Some(Arc::new(key)));
        }
    }

    /// Returns what is known about this node's network between `start` and `end`.
    #[must_use]
    pub fn connectivity(&self, start: Instant, end: Instant) -> Connectivity {
        self.shared.node.connectivity.during(start, end)
    }

    /// How joining goes. The first caller gets all events since the start, later ones those that follow.
    #[must_use]
    pub fn join_events(&self) -> broadcast::Receiver<JoinEvent> {
        self.shared.node.status.join_events()
    }

    /// The node may own keys from now on: its configuration is loaded. Until then it is a viewer and looks
    /// for nobody, though it answers those who find it. Components may claim before.
    pub fn participate(&self) {
        self.command(Input::Join(JoinInput::Participate));
    }

    /// While this is set, a viewer stays a viewer as long as another node does the cluster's work. It has no
    /// effect on a participant, so it must be set before [`Self::participate`].
    pub fn set_discovering(&self, is_discovering: bool) {
        self.command(Input::Join(JoinInput::Discovering(is_discovering)));
    }

    /// The components that report an incomplete discovery through a [`DiscoveryStatus`].
    #[must_use]
    pub fn incomplete_discoveries(&self) -> Vec<IncompleteDiscovery> {
        self.shared.discoveries.incomplete()
    }

    /// Registers a component that discovers its own keys. Its discovery counts as incomplete until it calls
    /// [`DiscoveryStatus::complete`] or drops the status.
    #[must_use]
    pub fn discovery_status(&self, component: &str) -> DiscoveryStatus {
        self.shared.discoveries.register(component)
    }

    /// Tells peers the hash of the configuration, so that they see whether all run the same.
    pub fn set_config_hash(&self, hash: impl Into<String>) {
        self.command(Input::ConfigHash(hash.into()));
    }

    /// A component's claims in `domain`, a name that is the same on all nodes (its component id). A domain
    /// has one claimant: a second one sends the first away. Dropping the claims releases what was held.
    #[must_use]
    pub fn claims(&self, domain: &str) -> Claims {
        let number = self.shared.next_claim.fetch_add(1, Ordering::Relaxed);
        let commands = self.shared.node.commands.for_components();
        let cluster = Arc::from(self.shared.config.cluster_name.as_str());
        Claims::of_cluster(Arc::from(domain), number, commands, self.shared.node.clock.clone(), cluster)
    }

    /// Live nodes, this node included, by name.
    #[must_use]
    pub fn peers(&self) -> Arc<Vec<Peer>> {
        self.shared.node.status.peers()
    }

    /// Nodes that were lost without a goodbye within the last hour, as this node has seen it. None of them
    /// has come back or left since.
    #[must_use]
    pub fn lost_nodes(&self) -> Vec<LostNode> {
        self.shared.node.status.lost_nodes()
    }

    /// What has come to this node and left it lately; does not keep the node running.
    #[must_use]
    pub fn move_log(&self) -> MoveLog {
        self.shared.node.moves.clone()
    }

    /// A look at where keys stand, which does not keep the node running.
    #[must_use]
    pub fn status(&self) -> StatusReader {
        StatusReader::new(self.shared.node.commands.clone())
    }

    /// See [`StatusReader::owners`].
    pub async fn owners(&self) -> Vec<Owner> {
        self.status().owners().await
    }

    /// See [`StatusReader::holds_any`].
    pub async fn holds_any(&self, domain: &str) -> bool {
        self.status().holds_any(domain).await
    }

    /// See [`StatusReader::candidates`].
    pub async fn candidates(&self, domain: &str, key: u64) -> Vec<Candidacy> {
        self.status().candidates(domain, key).await
    }

    /// Where keys would be if nodes of these names came and went, by the steps that the cluster would really
    /// take: `add` may name nodes that don't exist yet.
    ///
    /// # Errors
    /// See [`ForecastError`].
    pub async fn forecast(&self, add: &[String], remove: &[String]) -> Result<Forecast, ForecastError> {
        let names = |list: &[String]| list.iter().map(|name| Name::from(name.as_str())).collect();
        io::predict(&self.shared.node.requests, &self.shared.node.commands, names(add), names(remove)).await
    }

    /// What keeps this node from its cluster at present: the last failure of joining, or that the cluster is
    /// too small. `None` while nothing does.
    #[must_use]
    pub fn trouble(&self) -> Option<Arc<String>> {
        self.shared.node.status.trouble()
    }

    /// Whether a majority of the cluster hears this node, under the policy `majority`;
    /// without one it scrapes nothing. Always so while the cluster follows `both`.
    #[must_use]
    pub fn has_majority(&self) -> bool {
        self.shared.node.status.has_quorum()
    }

    /// The cluster's name; part of every key's phase.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.shared.config.cluster_name
    }

    /// The clock that slots follow.
    #[must_use]
    pub fn clock(&self) -> &Clock {
        &self.shared.node.clock
    }

    /// Asks the node `peer` (or this node itself, by its name) and waits for its answer, at most
    /// [`crate::REQUEST_TIMEOUT`].
    ///
    /// # Errors
    /// See [`RequestError`].
    pub async fn request(&self, peer: &str, kind: &str, body: Bytes) -> Result<Bytes, RequestError> {
        self.shared.node.requests.request(peer, kind, body).await
    }

    /// Answers other nodes' questions of `kind` with `handler`, which runs on the node's runtime: heavy work
    /// belongs elsewhere. An error's text reaches the asker.
    pub fn on_request<H, F>(&self, kind: &str, handler: H)
    where
        H: Fn(Bytes) -> F + Send + Sync + 'static,
        F: Future<Output = Result<Bytes, String>> + Send + 'static,
    {
        self.shared.node.transport.handlers.set(kind, handler);
    }

    /// Hands over everything that is held, as long as `patience` lasts. Components keep taking events
    /// meanwhile; a handover needs their answer. The node then stays, as one that takes nothing, until
    /// [`Self::farewell`]: it can ask and be asked.
    pub async fn drain(&self, patience: Duration) -> LeaveReport {
        let (done, report) = oneshot::channel();
        self.command(Input::Leave(LeaveInput::Drain { deadline: Instant::now() + patience, done }));
        // The deadline is looked at with every tick of the node.
        let bound = patience + Duration::from_secs(1);
        let report = timeout(bound, report).await.ok().and_then(Result::ok);
        self.shared.next_owners.store(Arc::new(next_owner::of(self.owners().await)));
        report.unwrap_or(LeaveReport { drained: false, keys_left: 0 })
    }

    /// Who has what this node handed over, by key: as it was at the end of [`Self::drain`], since the
    /// components' claims may be gone when this is asked for. Empty before.
    #[must_use]
    pub fn next_owners(&self) -> Arc<HashMap<u64, NextOwner>> {
        self.shared.next_owners.load_full()
    }

    /// Says goodbye to all nodes and stops; after a [`Self::drain`] that is under way.
    pub async fn farewell(&self) {
        let (gone, is_gone) = oneshot::channel();
        self.command(Input::Leave(LeaveInput::Farewell { gone }));
        // Saying goodbye is bounded as well; beyond that the node does not answer.
        if timeout(leave::FAREWELL + Duration::from_secs(2), is_gone).await.is_err() {
            tracing::warn!("the cluster node did not say goodbye in time");
        }
        self.shutdown();
    }

    /// [`Self::drain`] and [`Self::farewell`], for whoever has nothing to do in between.
    pub async fn leave(&self, patience: Duration) -> LeaveReport {
        let report = self.drain(patience).await;
        self.farewell().await;
        report
    }

    /// Stops at once, without a goodbye: peers take it for a crash. No lease begins a slot any more.
    pub fn shutdown(&self) {
        for task in self.shared.tasks.lock().drain(..) {
            task.abort();
        }
    }

    fn command(&self, command: Input) {
        if !self.shared.node.commands.send(command) {
            tracing::debug!("the cluster node has stopped and takes no commands");
        }
    }
}

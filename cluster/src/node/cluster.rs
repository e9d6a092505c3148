//! [`Cluster`], the public handle of a node. It accepts peer streams from the listener, provides [`Claims`]
//! to components and exposes the membership.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    path::PathBuf,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use http::{Request, Response};
use hyper::body::Incoming;
use net::ClassifiedError;
use parking_lot::Mutex;
use prometheus::Registry;
use tokio::{
    runtime::Handle,
    sync::{broadcast, oneshot},
    task::AbortHandle,
    time::{Instant, timeout},
};

use super::{
    calls::PeerCalls,
    connectivity::Connectivity,
    discovery_status::{DiscoveryStatus, DiscoveryStatuses, IncompleteDiscovery},
    input::{Input, JoinInput, LeaveInput},
    io::{self, ForecastError},
    join_event::JoinEvent,
    keys::{MoveLog, NextOwner},
    leave,
    lost::LostNode,
    majority::{LAST_WRITE_AFTER, LostNodePolicy, MajorityWatch},
    peer::{LeaveReport, Peer},
    start::{Environment, RunningNode, start},
    status::StatusReader,
};
use crate::transport::Connector;
use crate::{
    auth::Key,
    claims::{ClaimId, Claims},
    clock::Clock,
    config::{Config, ConfigError},
    membership::{QueueId, State},
    metrics::Metrics,
    ownership::{CandidateInfo, Name, Owner, StaleDomains},
    placement::Forecast,
    resolve::{Dns, SystemDns},
    transport::{
        RejectReason,
        http2::{self, Http2, StreamBody},
        inbound::Inbound,
        memory::Network,
    },
};

/// Why a node could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// See [`ConfigError`].
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The registry has metrics of another cluster.
    #[error("failed to register the cluster metrics: {0}")]
    Metrics(#[from] prometheus::Error),
}

/// A running node. Clones share it. When the last clone is dropped, the node stops without leaving
/// gracefully; see [`Self::leave`].
#[derive(Clone)]
pub struct Cluster {
    shared: Arc<Shared>,
}

struct Shared {
    config: Arc<Config>,
    handle: Handle,
    node: RunningNode,
    inbound: Inbound,
    connector: Arc<dyn Connector>,
    next_claim: AtomicU64,
    discoveries: DiscoveryStatuses,
    next_owners: ArcSwap<HashMap<u64, NextOwner>>,
    backlogs: Mutex<BTreeSet<QueueId>>,
    /// The queues that fail only on this node, with the problem to report.
    impaired_queues: Mutex<BTreeMap<QueueId, String>>,
    exit_deadline: OnceLock<Instant>,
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
    /// Starts a node on `handle`'s runtime, which should have a dedicated thread so that load is never
    /// mistaken for a failure. Peers dial back, so the listener at the advertised address should forward
    /// requests to [`Self::serve`] before or soon after this call. Metrics are registered in `registry`.
    ///
    /// # Errors
    /// See [`StartError`].
    pub fn start(config: Config, registry: &Registry, handle: &Handle) -> Result<Self, StartError> {
        let _runtime = handle.enter();
        Self::start_with_dns(config, Arc::new(SystemDns::new()), registry, handle)
    }

    /// Like `start`, with a custom DNS resolver.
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

    /// Starts a node on an in-memory network, with a wall clock that follows tokio's time. It listens at its
    /// advertised address until it stops.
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
                if inbound.has_capacity() {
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
        config.validate()?;

        let config = Arc::new(config);
        let metrics = Arc::new(Metrics::new(&config.cluster_name, registry)?);
        let connector = environment.connector.clone();
        let node = start(config.clone(), metrics, environment);

        let shared = Shared {
            inbound: Inbound::new(node.transport.clone()),
            tasks: Mutex::new(vec![node.task.clone()]),
            config,
            handle: handle.clone(),
            node,
            connector,
            next_claim: AtomicU64::new(1),
            discoveries: DiscoveryStatuses::default(),
            next_owners: ArcSwap::default(),
            backlogs: Mutex::default(),
            impaired_queues: Mutex::default(),
            exit_deadline: OnceLock::new(),
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Serves a request whose path matches [`crate::is_cluster_path`]. The response is a stream or an error
    /// status (505 for HTTP/1). The request's extensions should contain the sender's `SocketAddr`, for logs,
    /// and its [`crate::Channel`], which defaults to plain text.
    #[must_use]
    pub fn serve(&self, request: Request<Incoming>) -> Response<StreamBody> {
        let _runtime = self.shared.handle.enter();
        http2::serve(&self.shared.inbound, request)
    }

    /// Counts a rejected peer connection and logs it once per address. Either its TLS handshake failed with
    /// `cause`, or it used TLS although [`Config::tls`] is not set.
    pub fn reject_tls(&self, from: std::net::SocketAddr, cause: &str) {
        self.shared.inbound.reject(Some(from), RejectReason::Tls, cause);
    }

    /// Returns the current key, if the cluster has one.
    #[must_use]
    pub fn key(&self) -> Option<Arc<Key>> {
        self.shared.node.transport.local.key.load_full()
    }

    /// Whether peers must have the key or a certificate.
    #[must_use]
    pub fn authenticates_peers(&self) -> bool {
        self.shared.config.key.is_some() || self.shared.config.tls.is_some()
    }

    /// Replaces the key for future handshakes. Open streams are kept, so that a cluster can rotate its key
    /// without downtime; see [`Key`]. Has no effect in a cluster without a key, which the change would split.
    pub fn renew_key(&self, key: Key) {
        if self.shared.config.key.is_some() {
            let ids = key.ids();
            self.shared.node.transport.local.key.store(Some(Arc::new(key)));
            self.command(Input::KeyIds(ids));
        }
    }

    /// Returns what is known about this node's network between `start` and `end`.
    #[must_use]
    pub fn connectivity(&self, start: Instant, end: Instant) -> Connectivity {
        self.shared.node.connectivity.during(start, end)
    }

    /// Follows whether this node may do work that must never be done twice, under any partition policy.
    ///
    /// `voter_file` keeps the voters across a restart. They are recalled only before [`Self::participate`].
    #[must_use]
    pub fn watch_majority(&self, policy: LostNodePolicy, voter_file: PathBuf) -> MajorityWatch {
        MajorityWatch::new(self.shared.node.majority.clone(), policy, voter_file, self.node_name())
    }

    /// Returns how much longer a lost node may assume that it has the majority, if it was only cut off. A
    /// refused connection moves its keys at once, possibly before it has noticed anything.
    #[must_use]
    pub fn time_until_lost_nodes_stop(&self) -> Duration {
        let shortest_silence = self.lost_nodes().iter().map(|node| node.silent_for).min();
        shortest_silence.map_or(Duration::ZERO, |silence| LAST_WRITE_AFTER.saturating_sub(silence))
    }

    /// Subscribes to join events. The first caller receives all events since the start; later callers receive
    /// only new ones.
    #[must_use]
    pub fn join_events(&self) -> broadcast::Receiver<JoinEvent> {
        self.shared.node.status.join_events()
    }

    /// Allows the node to own keys. Call this once the configuration is loaded. Until then the node is a
    /// viewer and dials no join address, but responds to peers that find it. Components may create claims
    /// earlier.
    pub fn participate(&self) {
        self.command(Input::Join(JoinInput::Participate));
    }

    /// While this is set, a viewer stays a viewer as long as another node does the cluster's work. It has no
    /// effect on a participant, so it must be set before [`Self::participate`].
    pub fn set_discovering(&self, is_discovering: bool) {
        self.command(Input::Join(JoinInput::Discovering(is_discovering)));
    }

    /// Makes the node claim only its own share of the keys of these components. It leaves a key that the
    /// proposed owner no longer discovers to other nodes, because the key was probably deleted.
    pub fn set_stale(&self, components: BTreeSet<String>) {
        self.command(Input::Join(JoinInput::Stale(StaleDomains(components))));
    }

    /// Publishes that a queue of this node is behind; see [`crate::Backlogs`].
    pub fn publish_backlog(&self, queue: QueueId) {
        // The lock is held while the command is sent, so that the latest list arrives last.
        let mut backlogs = self.shared.backlogs.lock();
        if backlogs.insert(queue) {
            self.command(Input::Backlogs(backlogs.iter().copied().collect()));
        }
    }

    /// Publishes that a queue of this node is no longer behind.
    pub fn clear_backlog(&self, queue: QueueId) {
        // The lock is held for the same reason as in `publish_backlog`.
        let mut backlogs = self.shared.backlogs.lock();
        if backlogs.remove(&queue) {
            self.command(Input::Backlogs(backlogs.iter().copied().collect()));
        }
    }

    /// Sets or clears the `problem` of a queue that fails although it works on other nodes. With any such
    /// queue, the node is a viewer, provided that half of the nodes work.
    pub fn set_impairment(&self, queue: QueueId, problem: Option<String>) {
        // The lock is held while the command is sent, so that the latest state arrives last.
        let mut queues = self.shared.impaired_queues.lock();
        match problem {
            Some(problem) => queues.insert(queue, problem),
            None => queues.remove(&queue),
        };
        self.command(Input::Join(JoinInput::CannotDeliver(queues.values().next().cloned())));
    }

    /// Sets the time by which components must have transferred their data. Only the first call counts.
    pub fn set_exit_deadline(&self, deadline: Instant) {
        self.shared.exit_deadline.get_or_init(|| deadline);
    }

    /// Returns the time from [`Self::set_exit_deadline`].
    #[must_use]
    pub fn exit_deadline(&self) -> Option<Instant> {
        self.shared.exit_deadline.get().copied()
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

    /// Publishes the configuration hash, so that nodes can detect differing configurations.
    pub fn set_config_hash(&self, hash: impl Into<String>) {
        self.command(Input::ConfigHash(hash.into()));
    }

    /// Publishes the hash of the configuration and its modules, which only diagnostics compare.
    pub fn set_full_config_hash(&self, hash: impl Into<String>) {
        self.command(Input::FullConfigHash(hash.into()));
    }

    /// Creates a component's claims in `domain`, a name that is the same on all nodes (the component ID). A
    /// domain has one claimant, so a second call evicts the first. Dropping the claims releases their keys.
    #[must_use]
    pub fn claims(&self, domain: &str) -> Claims {
        let claim_id = ClaimId(self.shared.next_claim.fetch_add(1, Ordering::Relaxed));
        let commands = self.shared.node.commands.for_components();
        let cluster = Arc::from(self.shared.config.cluster_name.as_str());
        Claims::clustered(Arc::from(domain), claim_id, commands, self.shared.node.clock.clone(), cluster)
    }

    /// Live nodes, this node included, by name.
    #[must_use]
    pub fn peers(&self) -> Arc<Vec<Peer>> {
        self.shared.node.status.peers()
    }

    /// Waits until [`Self::peers`] returns a newer list than `known`.
    pub async fn peers_changed(&self, known: &Arc<Vec<Peer>>) {
        self.shared.node.status.peers_changed(known).await;
    }

    /// Waits until [`Self::peers`] lists another node, in any state. Unlike [`Self::peers_changed`], which
    /// returns at least once per second, it does not wake the task while this node is alone.
    pub async fn wait_for_peer(&self) {
        self.shared.node.status.wait_for_peer().await;
    }

    /// Returns the nodes that this node saw being lost within the last hour and that have not returned or
    /// left since. A node that returns stays in this list until it is among the [`Self::peers`].
    #[must_use]
    pub fn lost_nodes(&self) -> Vec<LostNode> {
        self.shared.node.status.lost_nodes()
    }

    /// Returns whether the process of a lost node still exists, so that it may resume. Its host then accepts
    /// connections for it, unlike a host that has failed.
    pub async fn is_paused(&self, node: &LostNode) -> bool {
        /// A takeover waits for the result, so this covers little more than one round trip between regions.
        const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);

        node.may_be_paused()
            && timeout(CONNECT_TIMEOUT, self.shared.connector.is_listening(node.addr)).await.unwrap_or(false)
    }

    /// Returns when this node last gained a member that had been running for a while, as after a partition.
    /// That member may have held any key meanwhile.
    #[must_use]
    pub fn merged_at(&self) -> Option<std::time::SystemTime> {
        self.shared.node.status.merged_at()
    }

    /// Returns the log of recent key moves. It does not keep the node running.
    #[must_use]
    pub fn move_log(&self) -> MoveLog {
        self.shared.node.moves.clone()
    }

    /// Returns a reader for the status of keys. It does not keep the node running.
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
    pub async fn candidates(&self, domain: &str, key: u64) -> Vec<CandidateInfo> {
        self.status().candidates(domain, key).await
    }

    /// Predicts key placement after adding and removing the named nodes, using the steps that the cluster
    /// would take. `add` may name nodes that do not exist yet.
    ///
    /// # Errors
    /// See [`ForecastError`].
    pub async fn forecast(&self, add: &[String], remove: &[String]) -> Result<Forecast, ForecastError> {
        io::predict(self.calls(), &self.shared.node.commands, to_names(add), to_names(remove)).await
    }

    /// Returns what currently keeps this node from working in its cluster, if anything: the last join
    /// failure, or a cluster below its minimum size.
    #[must_use]
    pub fn problem(&self) -> Option<Arc<ClassifiedError>> {
        self.shared.node.status.problem()
    }

    /// Returns whether this node has a quorum. Under the `majority` policy it scrapes nothing without one.
    /// Always true under `both`.
    #[must_use]
    pub fn has_majority(&self) -> bool {
        self.shared.node.status.has_quorum()
    }

    /// Returns whether this node is a ready participant with a quorum.
    #[must_use]
    pub fn is_admitting(&self) -> bool {
        self.has_majority()
            && self.peers().iter().any(|peer| peer.is_self && peer.ready && peer.state == State::Participant)
    }

    /// Whether all nodes run on this host, which is certain if they reach this node over loopback.
    #[must_use]
    pub fn is_on_one_host(&self) -> bool {
        self.shared.config.advertise_addr.ip().is_loopback()
    }

    /// Whether the traffic to peers is encrypted, which needs a key or TLS.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.authenticates_peers()
    }

    /// The cluster's name; part of every key's phase.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.shared.config.cluster_name
    }

    /// This node's name.
    #[must_use]
    pub fn node_name(&self) -> &str {
        &self.shared.config.node_name
    }

    /// The clock that slots follow.
    #[must_use]
    pub fn clock(&self) -> &Clock {
        &self.shared.node.clock
    }

    /// Returns the handle that sends requests to nodes and serves theirs.
    #[must_use]
    pub fn calls(&self) -> &PeerCalls {
        &self.shared.node.calls
    }

    /// Hands over all held keys, waiting at most `max_wait`. Components must keep processing events, because
    /// a handover needs their response. The node then accepts no keys but can send and serve requests until
    /// [`Self::announce_leave`].
    pub async fn drain(&self, max_wait: Duration) -> LeaveReport {
        let (done, report) = oneshot::channel();
        self.command(Input::Leave(LeaveInput::Drain { deadline: Instant::now() + max_wait, done }));
        // The node only checks the deadline on each tick.
        let bound = max_wait + Duration::from_secs(1);
        let report = timeout(bound, report).await.ok().and_then(Result::ok);
        self.shared.next_owners.store(Arc::new(self.status().next_owners().await));
        report.unwrap_or(LeaveReport { drained: false, keys_left: 0 })
    }

    /// Returns the next owner of each key that this node handed over or never held. This is a snapshot from
    /// the end of [`Self::drain`], because the claims may be gone by now. Empty before the drain.
    #[must_use]
    pub fn next_owners(&self) -> Arc<HashMap<u64, NextOwner>> {
        self.shared.next_owners.load_full()
    }

    /// Announces the departure to all peers and stops the node, after any [`Self::drain`] in progress.
    pub async fn announce_leave(&self) {
        let (done_tx, done_rx) = oneshot::channel();
        self.command(Input::Leave(LeaveInput::AnnounceLeave { done: done_tx }));
        // The node bounds the announcement, so this timeout only expires if the node is unresponsive.
        if timeout(leave::ANNOUNCE_TIMEOUT + Duration::from_secs(2), done_rx).await.is_err() {
            tracing::warn!("timed out announcing this node's departure to its peers");
        }
        self.shutdown();
    }

    /// Calls [`Self::drain`] and then [`Self::announce_leave`].
    pub async fn leave(&self, max_wait: Duration) -> LeaveReport {
        let report = self.drain(max_wait).await;
        self.announce_leave().await;
        report
    }

    /// Stops the node immediately without notifying peers, which treat it as a crash. No lease permits
    /// further slots.
    pub fn shutdown(&self) {
        for task in self.shared.tasks.lock().drain(..) {
            task.abort();
        }
    }

    fn command(&self, command: Input) {
        if !self.shared.node.commands.send(command) {
            tracing::debug!("ignoring a command because the cluster node has stopped");
        }
    }
}

fn to_names(list: &[String]) -> Vec<Name> {
    list.iter().map(|name| Name::from(name.as_str())).collect()
}

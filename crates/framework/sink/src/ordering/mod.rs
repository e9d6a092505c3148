//! Keeps the samples of each source in order across the cluster. `delivery` owns the rule; this module carries its
//! reports between the corresponding endpoints of a component on each node.

mod absent;
mod fetch;
mod flags;
mod handover;
mod messages;
mod push_group;
mod registration;
mod rounds;
#[cfg(test)]
mod tests;
mod witness;

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime};

use cluster::{Backlogs, CallRejection, Cluster, Peer, PeerError, QueueId, State};
use delivery::{BacklogReport, Endpoint, MAX_ROUND_SOURCES, Payload, Response as ProbeResponse};
use futures_util::FutureExt as _;
use model::flow::QueueControl as _;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout};
use tracing::Instrument as _;

use transfer::Adapter;

use crate::EndpointKey;
use crate::transfer::Impairment;
use absent::AbsentNodes;
use component::Setup;
use flags::{BacklogFlags, FlaggingAdapter, Origin};
use messages::{Address, OrderingCall, Reply, Request, Requester, Response};
pub use push_group::PushGroup;
pub use registration::OrderingRegistration;
use rounds::OrderingTask;
use witness::Witness;

/// A stopped endpoint reports its backlog for this long: until its replacement has started, or its node has
/// transferred the backlog and left.
const STOPPED_REPORT_RETENTION: Duration = Duration::from_secs(30);
/// How often an endpoint checks whether it is behind.
const BACKLOG_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The additional time between checks while the node has no peer.
const LONE_BACKLOG_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How long newer samples wait for the older ones of an unavailable node: `--cluster.backlog-wait`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BacklogWait(pub Duration);

impl BacklogWait {
    /// Returns the setting of the process.
    #[must_use]
    pub fn of(setup: &Setup) -> Self {
        setup.services().get::<Self>().map_or_else(Self::default, |wait| *wait)
    }
}

impl Default for BacklogWait {
    fn default() -> Self {
        Self(Duration::from_secs(30))
    }
}

/// The identity of an endpoint in messages to other nodes.
#[derive(Clone, Copy)]
pub struct Destination {
    /// Finds the endpoint that continues this one's series, even after a rollout has changed it.
    pub key: EndpointKey,
    /// Is the same only for the same name, URL, user and tenant.
    pub hash: u64,
}

/// Removes the sources that only this node has from a list.
type RemoveUnshared = Arc<dyn Fn(&mut Vec<u64>) + Send + Sync>;

/// The ordering of one component's endpoints.
pub struct QueueOrdering<P: Payload> {
    cluster: Cluster,
    component: String,
    wait: Duration,
    endpoints: Arc<Endpoints<P>>,
    flags: Arc<BacklogFlags>,
    remove_unshared: RemoveUnshared,
}

/// Sends the requests of one endpoint to the same component on the other nodes.
#[derive(Clone)]
struct PeerClient<P: Payload> {
    cluster: Cluster,
    call: OrderingCall,
    endpoint: String,
    key: EndpointKey,
    queue_id: QueueId,
    /// When the endpoint started, which it also does after a transfer of its backlog.
    started: SystemTime,
    endpoints: Arc<Endpoints<P>>,
}

impl<P: Payload> PeerClient<P> {
    fn address(&self) -> Address {
        // The endpoints of a leaving node stop at different times, which must not change how they correspond.
        let is_leaving = self.own_state() == State::Terminating;
        let filter = if is_leaving { BacklogReporter::is_reporting } else { BacklogReporter::is_running };
        let all_keys =
            self.endpoints.select(filter).into_iter().map(|(_, reporter)| reporter.destination.key);

        let keys = [self.key].into_iter().chain(all_keys).map(EndpointKey::to_hashes).collect();
        Address { endpoint: self.endpoint.clone(), keys }
    }

    /// Returns whether a node that published `backlogs` may be behind with this endpoint.
    fn may_be_behind(&self, backlogs: &Backlogs) -> bool {
        let running = self.endpoints.select(BacklogReporter::is_running);
        let local: Vec<QueueId> =
            running.iter().map(|(name, _)| QueueId::new(&self.call.component, name)).collect();
        backlogs.may_include(self.queue_id, &local)
    }

    fn request(
        &self,
        node: &str,
        request: &Request,
    ) -> impl Future<Output = Result<Reply, PeerError>> + use<P> {
        self.cluster.calls().ask(&self.call, node, request)
    }

    /// Waits for a reply of `node` until that node is lost.
    async fn while_member(
        &self,
        node: &str,
        reply: impl Future<Output = Result<Reply, PeerError>>,
    ) -> Result<Reply, PeerError> {
        let departure = async {
            sleep(rounds::MAX_INTERVAL).await;
            while self.cluster.peers().iter().any(|peer| peer.name == node) {
                sleep(rounds::MIN_INTERVAL).await;
            }
        };

        tokio::select! {
            reply = reply => reply,
            () = departure => Err(PeerError::UnknownPeer(node.to_owned())),
        }
    }

    fn own_state(&self) -> State {
        self.cluster.peers().iter().find(|peer| peer.is_self).map_or(State::Viewer, |peer| peer.state)
    }
}

/// The endpoints of a component. The request handler owns them, so they outlive it as the process exits.
struct Endpoints<P: Payload> {
    by_name: Mutex<HashMap<String, Arc<BacklogReporter<P>>>>,
    push_group: PushGroup,
}

/// The backlog state that one endpoint reports to peers.
struct BacklogReporter<P: Payload> {
    destination: Destination,
    backlog: Mutex<BacklogSource<P>>,
    absent: Mutex<AbsentNodes>,
    witness: Arc<Mutex<Witness>>,
    /// The sources that were held when the endpoint stopped for its replacement.
    held_sources: Mutex<Vec<u64>>,
    /// When the stopped queue, which still lists its samples, had transferred the last of them.
    emptied_at: OnceLock<Instant>,
    /// Is notified of the peers that wait, so that a node with a bad connection transfers its backlog.
    impairment: OnceLock<Weak<Impairment>>,
    flags: Weak<BacklogFlags>,
    remove_unshared: RemoveUnshared,
}

#[derive(Clone)]
enum BacklogSource<P: Payload> {
    Live(Arc<Endpoint<P>>, PeerClient<P>),
    Stopped { report: Arc<BacklogReport>, at: Instant },
}

impl<P: Payload> QueueOrdering<P> {
    /// Starts responding to peers for the component `id`. `remove_unshared` removes the sources from a list
    /// whose namesakes on other nodes have other series.
    pub fn new(
        cluster: Cluster,
        id: &str,
        wait: BacklogWait,
        push_group: PushGroup,
        remove_unshared: impl Fn(&mut Vec<u64>) + Send + Sync + 'static,
    ) -> Self {
        let endpoints = Arc::new(Endpoints { by_name: Mutex::default(), push_group });
        let handler_endpoints = endpoints.clone();

        // A report scans the queue, which is too much work for the thread that sends heartbeats.
        let call = OrderingCall { component: id.to_owned() };
        cluster.calls().serve_on(&call, &Handle::current(), move |request| {
            std::future::ready(handler_endpoints.respond(request))
        });

        let flags = Arc::new(BacklogFlags::new(cluster.clone()));
        drop(attribution::spawn(publish_backlogs(
            cluster.clone(),
            endpoints.clone(),
            Arc::downgrade(&flags),
        )));
        let remove_unshared = Arc::new(remove_unshared);
        Self { cluster, component: id.to_owned(), wait: wait.0, endpoints, flags, remove_unshared }
    }

    /// Wraps the adapter with which the endpoint `name` exchanges backlogs with other nodes.
    pub fn backlog_adapter(&self, name: &str, inner: Arc<dyn Adapter<P>>) -> Arc<dyn Adapter<P>> {
        let queue = QueueId::new(&self.component, name);
        Arc::new(FlaggingAdapter { inner, flags: self.flags.clone(), queue })
    }

    /// Orders the samples of a coordinated `queue` until the registration is dropped. `probe` sends a request
    /// without data.
    pub fn register<F: Future<Output = ProbeResponse> + Send + 'static>(
        &self,
        queue: Arc<Endpoint<P>>,
        destination: Destination,
        directory: &Path,
        probe: impl Fn() -> F + Send + Sync + 'static,
    ) -> OrderingRegistration<P> {
        let name = &*queue.name;
        let mut endpoints = self.endpoints.by_name.lock();
        endpoints.retain(|_, reporter| reporter.is_reporting());

        // The disk queue lacks the targets that were acquired and have not been scraped yet. A new URL
        // changes the name, so any stopped endpoint may be the predecessor. A needless hold costs one round.
        for source in endpoints.values().flat_map(|stopped| stopped.held_sources.lock().clone()) {
            queue.pause(source);
            queue.resume(source);
        }

        let absent = match endpoints.get(name) {
            Some(replaced) => std::mem::take(&mut *replaced.absent.lock()),
            None => AbsentNodes::load(directory, Instant::now()),
        };

        let peers = PeerClient {
            cluster: self.cluster.clone(),
            call: OrderingCall { component: self.component.clone() },
            endpoint: name.to_owned(),
            key: destination.key,
            queue_id: QueueId::new(&self.component, name),
            started: wall_clock::now(),
            endpoints: self.endpoints.clone(),
        };
        let reporter = Arc::new(BacklogReporter {
            destination,
            backlog: Mutex::new(BacklogSource::Live(queue.clone(), peers.clone())),
            absent: Mutex::new(absent),
            witness: endpoints.get(name).map(|replaced| replaced.witness.clone()).unwrap_or_default(),
            held_sources: Mutex::default(),
            emptied_at: OnceLock::new(),
            impairment: OnceLock::new(),
            flags: Arc::downgrade(&self.flags),
            remove_unshared: self.remove_unshared.clone(),
        });
        endpoints.insert(name.to_owned(), reporter.clone());

        // The previous process may have adopted what is on disk.
        reporter.flag_backlog(&self.flags, Origin::AnyNode);

        let probe = Box::new(move || probe().boxed());
        let rounds = OrderingTask::new(peers.clone(), queue, probe, reporter.clone(), directory, self.wait);
        let fetching = fetch::fetch_backlogs(peers.clone(), reporter.witness.clone());
        let task = async move { tokio::join!(rounds.run(), fetching) };
        let task = attribution::spawn(task.in_current_span()).abort_handle();
        OrderingRegistration { peers, reporter, task }
    }
}

/// Keeps the flags up to date until the component stops.
async fn publish_backlogs<P: Payload>(
    cluster: Cluster,
    endpoints: Arc<Endpoints<P>>,
    flags: Weak<BacklogFlags>,
) {
    while let Some(flags) = flags.upgrade() {
        for (_, reporter) in endpoints.select(BacklogReporter::is_running) {
            reporter.flag_backlog(&flags, Origin::ThisNode);
        }
        flags.lower_expired();

        drop(flags);
        sleep(BACKLOG_CHECK_INTERVAL).await;

        // Only peers read the flags. The timeout ends this task after the component has stopped.
        let _ = timeout(LONE_BACKLOG_CHECK_INTERVAL, cluster.wait_for_peer()).await;
    }
}

/// Returns whether a list of sources is short enough to be sent and kept.
fn is_within_limit(sources: &impl AsRef<[u64]>) -> bool {
    sources.as_ref().len() <= MAX_ROUND_SOURCES
}

impl<P: Payload> Endpoints<P> {
    fn select(&self, filter: fn(&BacklogReporter<P>) -> bool) -> Vec<(String, Arc<BacklogReporter<P>>)> {
        let endpoints = self.by_name.lock();
        let selected = endpoints.iter().filter(|(_, reporter)| filter(reporter));
        selected.map(|(name, reporter)| (name.clone(), reporter.clone())).collect()
    }

    /// Returns the endpoint that corresponds to one on another node. A running one takes precedence over the
    /// stopped one that it has replaced.
    fn find(&self, address: &Address) -> Result<Arc<BacklogReporter<P>>, CallRejection> {
        let running = self.find_among(address, BacklogReporter::is_running);
        let reporter = running.or_else(|| self.find_among(address, BacklogReporter::is_reporting));
        reporter.ok_or_else(|| "the node has no such endpoint".into())
    }

    fn find_among(
        &self,
        address: &Address,
        filter: fn(&BacklogReporter<P>) -> bool,
    ) -> Option<Arc<BacklogReporter<P>>> {
        let candidates = self.select(filter).into_iter();
        let peer_keys: Vec<EndpointKey> =
            address.keys.iter().copied().map(EndpointKey::from_hashes).collect();
        let (peer_key, peer_keys) = peer_keys.split_first()?;

        let keys: Vec<EndpointKey> =
            candidates.clone().map(|(_, reporter)| reporter.destination.key).collect();
        let key = peer_key.counterpart(peer_keys, &keys)?;
        candidates.map(|(_, reporter)| reporter).find(|reporter| reporter.destination.key == key)
    }

    fn respond(&self, request: Request) -> Result<Reply, CallRejection> {
        match request {
            Request::Oldest { sources, .. } | Request::Waiting { sources, .. }
                if sources.len() > MAX_ROUND_SOURCES =>
            {
                Err("the request has too many sources".into())
            }
            Request::Oldest { address, mut sources, list_backlog, known_absent, requester } => {
                let reporter = self.find(&address)?;

                // All groups use the same sources for their pushed samples.
                if requester.is_some_and(|requester| requester.push_group != self.push_group.get()) {
                    sources.retain(|source| !P::is_pushed(*source));
                }

                let mut response = reporter.report(sources, requester);
                response.push_group = self.push_group.get();
                if list_backlog {
                    response.backlog_sources =
                        reporter.backlog_sources().map(|sources| reporter.concerning_peers(sources));
                }
                if let Some(known) = known_absent {
                    response.absent_backlogs = reporter.witness.lock().share(&known, Instant::now());
                }
                Ok(Reply::Oldest(response))
            }
            Request::Waiting { address, mut sources } => {
                let waiting = self.find(&address)?.waiting_sources().ok_or("the holds are unknown")?;
                sources.retain(|source| waiting.contains(source));
                Ok(Reply::Waiting(sources))
            }
            Request::KeepsBacklog { address, node, sources } => {
                let reporter = self.find(&address)?;
                if let Some(sources) = sources {
                    reporter.witness.lock().record_absent(node.clone(), sources, Instant::now());
                }
                reporter.absent.lock().expect_return(node, Instant::now());
                Ok(Reply::KeepsBacklog)
            }
        }
    }
}

impl<P: Payload> BacklogReporter<P> {
    fn is_running(&self) -> bool {
        matches!(*self.backlog.lock(), BacklogSource::Live(..))
    }

    fn is_reporting(&self) -> bool {
        match &*self.backlog.lock() {
            BacklogSource::Live(..) => true,
            BacklogSource::Stopped { at, .. } => at.elapsed() <= STOPPED_REPORT_RETENTION,
        }
    }

    /// Raises the flag of the endpoint if it is behind.
    fn flag_backlog(&self, flags: &BacklogFlags, origin: Origin) {
        let BacklogSource::Live(queue, peers) = self.backlog.lock().clone() else { return };
        if queue.is_behind() {
            flags.raise(peers.queue_id, origin);
        }
    }

    /// Returns the members and the absent nodes. A node that is lost or returns meanwhile is in one of them.
    fn update_membership(&self, peers: &PeerClient<P>) -> (Arc<Vec<Peer>>, Vec<(String, Duration)>) {
        // The lock comes first, so that concurrent updates apply in the order in which they read the cluster.
        let mut witness = self.witness.lock();

        let mut lost = peers.cluster.lost_nodes();
        let members = peers.cluster.peers();
        let before: BTreeSet<String> = lost.iter().map(|node| node.name.clone()).collect();
        lost.extend(peers.cluster.lost_nodes().into_iter().filter(|node| !before.contains(&node.name)));

        let now = Instant::now();
        witness.update(&members, &lost, |backlogs| peers.may_be_behind(backlogs), now);

        // A node that was not behind takes only the samples of its last seconds with it.
        lost.retain(|node| peers.may_be_behind(&node.backlogs));
        let behind: Vec<&Peer> = members.iter().filter(|peer| peers.may_be_behind(&peer.backlogs)).collect();

        let mut absent = self.absent.lock();
        absent.note_restarts(&members, &behind, now);
        absent.update(&members, lost, now);
        (members, absent.list(now))
    }

    fn report(&self, mut sources: Vec<u64>, requester: Option<Requester>) -> Response {
        let backlog = self.backlog.lock().clone();
        let report = match backlog {
            BacklogSource::Live(queue, peers) => {
                // A node that has joined since a loss learns of it only from this response.
                if !peers.cluster.lost_nodes().is_empty() {
                    self.update_membership(&peers);
                }
                queue.report(&self.concerning_peers(sources))
            }
            BacklogSource::Stopped { report, .. } => {
                sources.sort_unstable();
                let mut report = BacklogReport::clone(&report);
                report.oldest.retain(|(source, _)| sources.binary_search(source).is_ok());
                report.tenants.retain(|bound| sources.binary_search(&bound.source).is_ok());
                report
            }
        };

        let impairment = self.impairment.get().and_then(Weak::upgrade);
        if let Some(impairment) = impairment.filter(|_| !report.oldest.is_empty()) {
            impairment.record_awaited();
        }

        // A tenant that fails at this destination may work at another one.
        let has_same_tenants =
            requester.is_some_and(|requester| requester.destination == self.destination.hash);
        let report = if has_same_tenants { report } else { report.without_tenants() };

        let absent = self.absent.lock();
        let mut response = Response::new(report, absent.list(Instant::now()), self.destination.hash);
        response.emptied_ms_ago = self.emptied_at.get().map(|at| at.elapsed().as_millis() as u64);
        response.absent_since = absent.complete_since;
        response
    }

    /// Removes the targets that this node scrapes without clustering, unless it may have samples of other
    /// nodes. A peer with the same URL, such as `localhost`, has the same key but other series.
    fn concerning_peers(&self, mut sources: Vec<u64>) -> Vec<u64> {
        let BacklogSource::Live(_, peers) = self.backlog.lock().clone() else { return sources };

        if self.flags.upgrade().is_some_and(|flags| flags.origin(peers.queue_id) == Origin::ThisNode) {
            (self.remove_unshared)(&mut sources);
        }
        sources
    }

    /// Returns all sources that wait for other nodes, if they are known.
    fn waiting_sources(&self) -> Option<BTreeSet<u64>> {
        let BacklogSource::Live(queue, _) = self.backlog.lock().clone() else { return None };
        let sources = queue.begin_round().sources;

        // A full round may omit sources, and a queue may end its holds when it closes.
        (sources.len() < MAX_ROUND_SOURCES && queue.is_open()).then(|| BTreeSet::from_iter(sources))
    }

    fn backlog_sources(&self) -> Option<Vec<u64>> {
        let BacklogSource::Live(queue, _) = self.backlog.lock().clone() else { return None };
        queue.backlog_sources().filter(is_within_limit)
    }
}

//! Keeps each target's samples in order across the cluster. `delivery` owns the rule; this module carries its
//! reports between the endpoints that have the same component and name on each node.

mod absent;
mod messages;
mod rounds;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::Cluster;
use futures_util::future::join_all;
use model::flow::QueueControl as _;
use parking_lot::Mutex;
use remote_write::{BacklogReport, Delivery, DrainResult, EndpointQueue, MAX_ROUND_SOURCES, ShipResult};
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};
use tracing::Instrument as _;

use absent::AbsentNodes;
use messages::{Request, Response};
use rounds::OrderingTask;

/// A stopped endpoint reports its backlog for this long: until its replacement has started, or its node has
/// transferred the backlog and left.
const STOPPED_REPORT_RETENTION: Duration = Duration::from_secs(30);
/// How long a leaving node waits for its peers to acknowledge that it keeps a backlog.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(1);
/// A backlog transfer that takes longer may be cut short by the shutdown deadline.
const SLOW_TRANSFER_THRESHOLD: Duration = Duration::from_secs(9);

/// How long newer samples wait for the older ones of an unavailable node: `--cluster.backlog-wait`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BacklogWait(pub Duration);

impl Default for BacklogWait {
    fn default() -> Self {
        Self(Duration::from_secs(30))
    }
}

/// The ordering of one component's endpoints.
pub(super) struct SampleOrdering {
    peers: PeerClient,
    wait: Duration,
    endpoints: Arc<Endpoints>,
}

/// Sends requests to the same component on the other nodes.
#[derive(Clone)]
struct PeerClient {
    cluster: Cluster,
    kind: String,
}

/// The endpoints by name. The request handler owns them, so they outlive the component as the process exits.
#[derive(Default)]
struct Endpoints(Mutex<HashMap<String, Arc<BacklogReporter>>>);

/// The backlog state that one endpoint reports to peers.
struct BacklogReporter {
    backlog: Mutex<BacklogSource>,
    absent: Mutex<AbsentNodes>,
    /// The sources that were held when the endpoint stopped for its replacement.
    held_sources: Mutex<Vec<u64>>,
}

#[derive(Clone)]
enum BacklogSource {
    Live(Arc<EndpointQueue>),
    Stopped { report: Arc<BacklogReport>, at: Instant },
}

impl SampleOrdering {
    /// Starts responding to peers for the component `id`.
    pub(super) fn new(cluster: Cluster, id: &str, wait: BacklogWait) -> Self {
        let kind = format!("remote_write.ordering {id}");
        let endpoints = Arc::new(Endpoints::default());
        let (handler_endpoints, runtime) = (endpoints.clone(), Handle::current());
        cluster.on_request(&kind, move |body: Bytes| {
            // A report scans the queue, which is too much work for the thread that sends heartbeats.
            let endpoints = handler_endpoints.clone();
            let response = runtime.spawn(async move { endpoints.respond(&body) });
            async move { response.await.map_err(|_| "the node is shutting down".to_owned())? }
        });
        Self { peers: PeerClient { cluster, kind }, wait: wait.0, endpoints }
    }

    /// Orders the samples of the endpoint `name` until the registration is dropped.
    pub(super) fn register(&self, name: &str, delivery: &Delivery, directory: &Path) -> OrderingRegistration {
        let queue = delivery.queue();
        let mut endpoints = self.endpoints.0.lock();
        endpoints.retain(|_, reporter| !reporter.has_expired());
        let absent = match endpoints.get(name) {
            Some(replaced) => {
                // The disk queue lacks the targets that were acquired and have not been scraped yet.
                for source in std::mem::take(&mut *replaced.held_sources.lock()) {
                    queue.pause(source);
                    queue.resume(source);
                }
                std::mem::take(&mut *replaced.absent.lock())
            }
            None => AbsentNodes::load(directory, Instant::now()),
        };
        let reporter = Arc::new(BacklogReporter {
            backlog: Mutex::new(BacklogSource::Live(queue.clone())),
            absent: Mutex::new(absent),
            held_sources: Mutex::default(),
        });
        endpoints.insert(name.to_owned(), reporter.clone());
        let rounds =
            OrderingTask::new(self.peers.clone(), name, queue, reporter.clone(), directory, self.wait);
        let task = attribution::spawn(rounds.run().in_current_span()).abort_handle();
        OrderingRegistration { peers: self.peers.clone(), endpoint: name.to_owned(), reporter, task }
    }
}

impl Endpoints {
    fn respond(&self, body: &[u8]) -> Result<Bytes, String> {
        let request: Request = messages::decode(body)?;
        let (Request::Oldest { endpoint, .. } | Request::KeepsBacklog { endpoint, .. }) = &request;
        let reporter = self.0.lock().get(endpoint).filter(|reporter| !reporter.has_expired()).cloned();
        let reporter = reporter.ok_or("the node has no such endpoint")?;
        match request {
            Request::Oldest { sources, .. } if sources.len() > MAX_ROUND_SOURCES => {
                Err("the request has too many sources".to_owned())
            }
            Request::Oldest { sources, .. } => Ok(messages::encode(&reporter.report(sources))),
            Request::KeepsBacklog { node, .. } => {
                reporter.absent.lock().expect_return(node, Instant::now());
                Ok(Bytes::new())
            }
        }
    }
}

impl BacklogReporter {
    fn has_expired(&self) -> bool {
        matches!(&*self.backlog.lock(), BacklogSource::Stopped { at, .. } if at.elapsed() > STOPPED_REPORT_RETENTION)
    }

    fn report(&self, mut sources: Vec<u64>) -> Response {
        let backlog = self.backlog.lock().clone();
        let report = match backlog {
            BacklogSource::Live(queue) => queue.report(&sources),
            BacklogSource::Stopped { report, .. } => {
                sources.sort_unstable();
                let oldest = report.oldest.iter().filter(|(source, _)| sources.binary_search(source).is_ok());
                BacklogReport { activity: report.activity, oldest: oldest.copied().collect() }
            }
        };
        Response::new(report, self.absent.lock().list(Instant::now()))
    }
}

/// An endpoint's registration for sample ordering. Dropping it stops the ordering task.
pub(super) struct OrderingRegistration {
    peers: PeerClient,
    endpoint: String,
    reporter: Arc<BacklogReporter>,
    task: AbortHandle,
}

impl OrderingRegistration {
    /// Stops the endpoint without sending its held samples, and leaves its holds to its replacement.
    pub(super) async fn stop_for_replacement(&self, delivery: Delivery) -> DrainResult {
        *self.reporter.held_sources.lock() = delivery.queue().begin_round().sources;
        delivery.shutdown_for_handover(Duration::ZERO).await.drained()
    }

    /// Runs the backlog transfer of a node that leaves, and announces a remainder that is certain or likely.
    pub(super) async fn announce_remainder(&self, transfer: impl Future<Output = ShipResult>) {
        let mut transfer = std::pin::pin!(transfer);
        match timeout(SLOW_TRANSFER_THRESHOLD, &mut transfer).await {
            Ok(ShipResult { remaining: 0, .. }) => {}
            Ok(_) => self.announce_backlog().await,
            Err(_) => _ = tokio::join!(transfer, self.announce_backlog()),
        }
    }

    /// Notifies the peers that this node leaves with samples on its disk, so that they wait for its return.
    async fn announce_backlog(&self) {
        let PeerClient { cluster, kind } = &self.peers;
        let members = cluster.peers();
        let Some(node) = members.iter().find(|peer| peer.is_self).map(|peer| peer.name.clone()) else {
            return;
        };
        let body = messages::encode(&Request::KeepsBacklog { endpoint: self.endpoint.clone(), node });
        let others = members.iter().filter(|peer| !peer.is_self);
        let requests = join_all(others.map(|peer| cluster.request(&peer.name, kind, body.clone())));
        if timeout(ANNOUNCE_TIMEOUT, requests).await.is_err() {
            tracing::debug!("timed out notifying peers of the remaining backlog");
        }
    }
}

impl Drop for OrderingRegistration {
    fn drop(&mut self) {
        self.task.abort();
        let mut backlog = self.reporter.backlog.lock();
        if let BacklogSource::Live(queue) = &*backlog {
            *backlog = BacklogSource::Stopped { report: Arc::new(queue.report_all()), at: Instant::now() };
        }
    }
}

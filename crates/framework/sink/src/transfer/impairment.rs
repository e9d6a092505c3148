//! Handles a running endpoint that fails although it works on other nodes.
//!
//! The node gives up its targets. Their new samples would then overtake its backlog, so the writer also stops
//! the endpoint, transfers the backlog as a leaving node does, and starts the endpoint again. A node that
//! the cluster cannot spare keeps its targets, and delivers by repeating the transfer.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, Peer, QueueId, State};
use delivery::{Activity, Payload};
use futures_util::future::join_all;
use parking_lot::Mutex;
use rand::seq::SliceRandom as _;
use tokio::time::sleep;
use transfer::NodeName;

use super::admission::{COMPARED_PEERS, ProbeReply};
use super::{Reachability, Registered, Transfers};
use crate::endpoint_key::EndpointKey;

/// How often an endpoint is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The number of consecutive checks that an endpoint must fail. A remote-write relay starts sooner.
const FAILED_CHECKS: u32 = 3;

/// Whether an endpoint fails only on this node. The state outlasts a restart of the endpoint, for as long as
/// the writer holds it.
pub struct Impairment {
    cluster: Cluster,
    queue: QueueId,
    cause: Mutex<Option<String>>,
    /// The nodes that receive the backlog.
    recipients: Mutex<Vec<NodeName>>,
    is_transfer_due: AtomicBool,
}

impl Impairment {
    pub(super) fn new(cluster: Cluster, queue: QueueId) -> Self {
        Self {
            cluster,
            queue,
            cause: Mutex::default(),
            recipients: Mutex::default(),
            is_transfer_due: false.into(),
        }
    }

    /// Returns why the endpoint fails, if it is impaired.
    pub(crate) fn cause(&self) -> Option<String> {
        self.cause.lock().clone()
    }

    pub(crate) fn is_transfer_due(&self) -> bool {
        self.is_transfer_due.load(Relaxed)
    }

    /// Returns the recipients of the transfer that is due.
    pub(super) fn begin_transfer(&self) -> Vec<NodeName> {
        self.is_transfer_due.store(false, Relaxed);
        self.recipients.lock().clone()
    }

    fn begin(&self, component: &str, endpoint: &str, cause: &str) {
        let cause = syntax::redact_urls(cause);
        let problem = format!(
            "{component} cannot deliver (endpoint {endpoint}: {cause}), but the other nodes can and take its \
             targets; check this node's URL, credentials and network"
        );

        if self.cause.lock().replace(cause.into_owned()).is_none() {
            self.cluster.set_impairment(self.queue, Some(problem));
        }
    }

    fn end(&self) {
        self.is_transfer_due.store(false, Relaxed);
        if self.cause.lock().take().is_some() {
            self.cluster.set_impairment(self.queue, None);
        }
    }
}

impl Drop for Impairment {
    fn drop(&mut self) {
        self.end();
    }
}

impl<P: Payload> Registered<P> {
    async fn probe_failure(&self) -> Option<String> {
        match self.reachability().await {
            Reachability::Denied(cause) | Reachability::Unreachable(cause) => Some(cause),
            Reachability::Reached => None,
        }
    }
}

impl<P: Payload> Transfers<P> {
    /// Keeps `impairment` up to date until the endpoint stops.
    pub(super) async fn watch(self: Arc<Self>, endpoint: Arc<Registered<P>>, impairment: Arc<Impairment>) {
        let mut failed_checks = 0;
        loop {
            sleep(CHECK_INTERVAL).await;
            let Some(queue) = endpoint.queue.upgrade() else { return };

            // Samples that wait for other nodes cause no requests, but belong to the backlog too.
            let is_impaired = impairment.cause().is_some();
            let is_failing = match queue.activity() {
                Activity::Failing => true,
                Activity::Delivering => false,
                Activity::Idle | Activity::Stuck => is_impaired && queue.is_behind(),
            };
            let recipients =
                if is_failing { self.working_peers(endpoint.key, &impairment).await } else { Vec::new() };
            if !is_impaired && recipients.is_empty() {
                failed_checks = 0;
                continue;
            }

            // This node probes last, because the receiver may just have recovered for all nodes.
            let Some(cause) = endpoint.probe_failure().await else {
                failed_checks = 0;
                impairment.end();
                continue;
            };

            if !recipients.is_empty() {
                impairment.recipients.lock().clone_from(&recipients);
            }

            failed_checks += 1;
            if failed_checks >= FAILED_CHECKS {
                impairment.begin(&self.kinds.component, &endpoint.name, &cause);

                // The first transfer waits for the targets to move, so that it includes their last scrapes.
                if is_impaired && !recipients.is_empty() {
                    impairment.is_transfer_due.store(true, Relaxed);
                }
            }
        }
    }

    /// Returns some of the peers on which the endpoint with the same name and tenant works.
    async fn working_peers(&self, key: EndpointKey, impairment: &Impairment) -> Vec<NodeName> {
        let members = self.cluster.peers();
        let mut peers: Vec<&Peer> =
            members.iter().filter(|peer| !peer.is_self && peer.state == State::Participant).collect();
        peers.shuffle(&mut rand::rng());

        // Data that is not ordered across nodes stays in order if it goes to the same nodes each time.
        let previous = impairment.recipients.lock().clone();
        peers.sort_by_key(|peer| !previous.contains(&peer.name.as_str().into()));

        let checks = peers.into_iter().take(COMPARED_PEERS).map(|peer| async move {
            let keys = self.cluster.request(&peer.name, &self.kinds.endpoints(), Bytes::new()).await.ok()?;
            let works = EndpointKey::decode_list(&keys).contains(&key)
                && self.request_probe(key, peer).await.ok()? == ProbeReply::Works;
            works.then(|| peer.name.as_str().into())
        });
        let working: Vec<NodeName> = join_all(checks).await.into_iter().flatten().collect();
        let still_work = !previous.is_empty() && previous.iter().all(|node| working.contains(node));
        if still_work { previous } else { working }
    }
}

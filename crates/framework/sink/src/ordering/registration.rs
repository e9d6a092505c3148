//! The part of an endpoint in the ordering, and the ways in which it ends.

use std::sync::Arc;
use std::time::Duration;

use delivery::{Delivery, DrainResult, Payload};
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};

use super::messages::Request;
use super::{BacklogReporter, BacklogSource, PeerClient};
use crate::transfer::{Impairment, Transfer};

/// How long a leaving node waits for its peers to acknowledge that it keeps a backlog.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(1);

/// An endpoint's registration for sample ordering. Dropping it stops the ordering task.
pub struct OrderingRegistration<P: Payload> {
    pub(super) peers: PeerClient<P>,
    pub(super) reporter: Arc<BacklogReporter<P>>,
    pub(super) task: AbortHandle,
}

impl<P: Payload> OrderingRegistration<P> {
    /// Notifies `impairment` whenever a peer holds a target of which this endpoint has samples.
    pub fn report_waits_to(&self, impairment: &Arc<Impairment>) {
        self.reporter.impairment.get_or_init(|| Arc::downgrade(impairment));
    }

    /// Notes that the stopped endpoint has nothing left. The node stays a member until its other queues are
    /// empty too, and the peers need not wait for that.
    pub(super) fn record_emptied(&self) {
        self.reporter.emptied_at.get_or_init(Instant::now);
    }

    /// Stops an endpoint. Only a replacement does so without time to send, and it inherits the held samples.
    pub async fn shut_down(ordering: Option<Self>, delivery: Delivery<P>, deadline: Duration) -> DrainResult {
        let Some(ordering) = ordering.as_ref().filter(|_| deadline.is_zero()) else {
            return delivery.shutdown(deadline).await;
        };

        *ordering.reporter.held_sources.lock() = delivery.endpoint().begin_round().sources;
        delivery.shutdown_for_handover(Duration::ZERO).await.drained
    }

    /// Runs [`Transfer::evacuate`], and makes the restarted endpoint wait for the transferred samples.
    pub async fn evacuate(
        ordering: Option<Self>,
        transfer: Option<Transfer<P>>,
        delivery: Delivery<P>,
    ) -> DrainResult {
        if let Some(ordering) = &ordering {
            let mut sources = delivery.endpoint().backlog_sources().unwrap_or_default();
            sources.extend(delivery.endpoint().begin_round().sources);
            sources.sort_unstable();
            sources.dedup();
            *ordering.reporter.held_sources.lock() = sources;
        }
        Transfer::evacuate(transfer, delivery).await
    }

    /// Runs [`Transfer::exit`], and lets the peers know whether samples remain.
    pub async fn exit(
        ordering: Option<Self>,
        transfer: Option<Transfer<P>>,
        delivery: Delivery<P>,
    ) -> DrainResult {
        let remaining = Transfer::exit(transfer, delivery).await;

        match ordering {
            Some(ordering) if remaining.on_disk > 0 => ordering.announce_backlog().await,
            Some(ordering) => ordering.record_emptied(),
            None => {}
        }
        remaining
    }

    /// Notifies the peers that this node leaves with samples on its disk, so that they wait for its return.
    pub(super) async fn announce_backlog(&self) {
        let members = self.peers.cluster.peers();
        let Some(node) = members.iter().find(|peer| peer.is_self).map(|peer| peer.name.clone()) else {
            return;
        };
        let sources = self.reporter.backlog_sources();
        let request = Request::KeepsBacklog { address: self.peers.address(), node, sources };

        let requests = self.peers.cluster.calls().ask_others(&self.peers.call, &request);
        if timeout(ANNOUNCE_TIMEOUT, requests).await.is_err() {
            tracing::debug!("timed out notifying peers of the remaining backlog");
        }
    }
}

impl<P: Payload> Drop for OrderingRegistration<P> {
    fn drop(&mut self) {
        self.task.abort();

        let mut backlog = self.reporter.backlog.lock();
        if let BacklogSource::Live(queue, _) = &*backlog {
            let report = queue.report(&queue.backlog_sources().unwrap_or_default());
            *backlog = BacklogSource::Stopped { report: Arc::new(report), at: Instant::now() };
        }
    }
}

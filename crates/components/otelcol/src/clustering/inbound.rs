//! Processes the requests of peers.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use cluster::{CallRejection, Cluster};
use model::Receipt;
use model::flow::Downstream as _;
use otlp::Telemetry;
use push_source::{AckPolicy, Acknowledgment};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::Routed;
use super::driver::Driver;
use super::forwarder::Instance;
use super::header::Header;
use super::message::{self, Forward, MessageError, MovedState as _, Record, Response};

/// The number of messages that may wait for the driver. Each peer sends one at a time.
const MAX_INCOMING: usize = 256;

/// How long a response waits for the write of its records. It is below the timeout of their senders.
const STORE_TIMEOUT: Duration = Duration::from_secs(3);

/// Passes the result of a message's records to the task that responds.
type Stored = oneshot::Sender<Acknowledgment>;

/// A message of a peer that waits for its response. Dropping it rejects the peer as not clustered.
pub(super) struct Incoming {
    body: Bytes,
    reply: oneshot::Sender<Response>,
    stored: Stored,
}

/// Registers a handler that only passes messages on, because it runs on the thread that sends heartbeats.
pub(super) fn listen(cluster: &Cluster, call: &Forward) -> mpsc::Receiver<Incoming> {
    let (sender, incoming) = mpsc::channel(MAX_INCOMING);

    cluster.calls().serve(call, move |body: Bytes| {
        let sender = sender.clone();

        async move {
            if Header::has_other_version(&body) {
                return Err(CallRejection::unsupported());
            }

            let (reply, response) = oneshot::channel();
            let (stored, is_stored) = oneshot::channel();
            if let Err(mpsc::error::TrySendError::Full(_)) = sender.try_send(Incoming { body, reply, stored })
            {
                return Ok(Response::Full);
            }

            let response = response.await.map_err(|_| CallRejection::not_clustered())?;
            let Ok(mut stored) = is_stored.await else { return Ok(response) };

            Ok(if stored.wait(STORE_TIMEOUT).await.is_ok() { response } else { Response::Unstored })
        }
    });
    incoming
}

impl<T: Routed> Driver<T> {
    pub(super) fn respond(&mut self, Incoming { body, reply, stored }: Incoming) {
        // After a timeout, the peer sends the data again.
        if reply.is_closed() {
            return;
        }
        self.refresh();

        let mut block = &body[..];
        let response = match Header::read(&mut block) {
            Ok(header) => self.handle(&header, block, stored),
            Err(error) => Some(self.reject(error)),
        };

        if let Some(response) = response {
            let _ = reply.send(response);
        }
    }

    /// Returns `None` if this node does not share the component with the sender.
    fn handle(&mut self, header: &Header<'_>, block: &[u8], stored: Stored) -> Option<Response> {
        if !self.mode.terms?.admits(header.terms) {
            self.links.get_mut(header.sender)?.record_absent();
            self.update_ring();
            return None;
        }
        self.observe(header);

        let link = self.links.get(header.sender);
        let has_records = header.id.number > 0;
        let is_new = has_records && !link.is_some_and(|link| header.id.is_covered_by(link.last_accepted));
        let is_repeated = has_records && !is_new;

        // Only an owner forwards records again. That ends, because each step leads to a node that the key prefers.
        if !self.is_owner && !is_repeated {
            return self.is_unsettled(header.sender).then_some(Response::Leaving);
        }

        if is_new || header.is_probe {
            match self.read(block) {
                Ok(records) => self.accept(records, stored)?,
                Err(response) => return Some(response),
            }
        }
        if let Some(link) = self.links.get_mut(header.sender).filter(|_| is_new) {
            link.last_accepted = header.id;
        }

        let is_settled = header.ring == self.ring_hash && !self.is_unsettled(header.sender);
        Some(if is_settled { Response::Accepted } else { Response::Unsettled })
    }

    /// Draws the conclusions from what a peer reports about itself.
    fn observe(&mut self, header: &Header<'_>) {
        let arrived_ms = self.run_ms(Instant::now());
        let Some(link) = self.links.get_mut(header.sender) else { return };
        link.terms = Some(header.terms);
        let is_late = link.record_arrival(header.queued_ms, arrived_ms) || header.is_late;
        let has_new_ring = std::mem::replace(&mut link.last_ring, header.ring) != header.ring;

        if !header.is_leaving {
            link.reconsider();
        } else if link.is_in_ring() {
            link.record_leaving();
            self.update_ring();
            self.refresh();
        }

        self.compare_groups();

        let is_waiting = self.shared.hold.lock().is_waiting();
        if (has_new_ring && header.ring != self.ring_hash) || (T::IS_ORDERED && is_late && !is_waiting) {
            self.wait_for_peers();
        }
    }

    fn is_unsettled(&self, peer: &str) -> bool {
        self.shared.outbox.lock().is_unsettled(peer, self.shared.routes.load().nodes())
    }

    /// Decodes records if the component has capacity for them.
    fn read(&self, block: &[u8]) -> Result<Vec<Record<T::Moved>>, Response> {
        if self.shared.with_instance(Instance::has_capacity) != Some(true) {
            return Err(Response::Full);
        }
        message::decompress(T::ROUTE_BY.kind(), block).map_err(|error| self.reject(error))
    }

    fn reject(&self, error: MessageError) -> Response {
        let MessageError::Malformed(error) = error else { return Response::Full };

        let component_id = &*self.shared.component_id;
        tracing::debug!(component_id, error, "received a malformed message from a peer");
        Response::Malformed
    }

    /// Processes records. Returns `None` if the component has stopped.
    fn accept(&self, mut records: Vec<Record<T::Moved>>, stored: Stored) -> Option<()> {
        let shared = &*self.shared;
        shared.metrics.received.inc_by(records.iter().map(Record::input_items).sum::<usize>() as u64);

        shared.with_instance(|instance| {
            // The end of a hold depends on the link that a delayed response would block.
            if T::PASSES_INPUT_ON && !shared.hold.lock().is_waiting() {
                let has_full_queue = !instance.next.all_have_capacity(T::OUTPUT);
                let (receipt, result) =
                    Acknowledgment::new(AckPolicy { has_full_queue, reports_rejections: false });
                attach(receipt, &mut records);
                drop(stored.send(result));
            }

            if self.has_foreign_records(&records) {
                if T::IS_ORDERED {
                    records = shared.dispatch(records);
                    shared.outbox.lock().mark_late();
                } else {
                    shared.has_foreign_state.store(true, Relaxed);
                }
            }
            shared.process(records, &instance.transform, &instance.next);
        })
    }

    fn has_foreign_records(&self, records: &[Record<T::Moved>]) -> bool {
        let routes = self.shared.routes.load();

        records.iter().any(|record| match record {
            Record::State(state) => routes.foreign_owner(state.key()).is_some(),
            Record::Input(part) => routes
                .has_foreign_items(T::ROUTE_BY, &Telemetry::from_part(T::ROUTE_BY.kind(), part.content())),
        })
    }
}

fn attach<S>(receipt: Receipt, records: &mut [Record<S>]) {
    for record in records {
        if let Record::Input(part) = record {
            part.receipt = receipt.clone();
        }
    }
    receipt.acknowledge();
}

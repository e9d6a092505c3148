//! Admits or rejects the streams that peers open to this node, and serves them.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use tokio::{
    sync::{Semaphore, oneshot},
    time::timeout,
};

use super::{
    Pipe, RejectReason,
    event::PeerEvent,
    handshake::{self, PeerHello, RejectedStream, Session},
    outbox::Outbox,
    pool::StreamSignals,
    stream::{Side, Stream, Transport},
    wire::{Intent, Mode, Nodes, Reject},
};

/// The maximum number of concurrent handshakes. This limits the half-open streams of unauthenticated clients.
const MAX_HANDSHAKES: usize = 256;

/// How long a one-off stream is kept open for the response to arrive.
const LINGER: Duration = Duration::from_secs(2);

/// Accepts streams. Clones share all state.
#[derive(Clone)]
pub(crate) struct Inbound {
    transport: Arc<Transport>,
    handshakes: Arc<Semaphore>,
}

impl Inbound {
    pub(crate) fn new(transport: Arc<Transport>) -> Self {
        Self { transport, handshakes: Arc::new(Semaphore::new(MAX_HANDSHAKES)) }
    }

    /// Returns whether streams require TLS with a verified certificate.
    pub(crate) fn needs_tls(&self) -> bool {
        self.transport.local.has_tls
    }

    /// Counts and logs a peer that was rejected before it could open a stream.
    pub(crate) fn reject(&self, remote: Option<SocketAddr>, reason: RejectReason, detail: impl Into<String>) {
        let rejected = RejectedStream { reason, detail: detail.into(), claimed: None };
        self.transport.rejections.record_rejection(&self.transport.local, remote, &rejected);
    }

    /// Returns whether the node still accepts streams and has capacity for another handshake.
    pub(crate) fn has_capacity(&self) -> bool {
        !*self.transport.closing.borrow() && self.handshakes.available_permits() > 0
    }

    /// Performs the handshake, then serves the stream in a separate, smaller task. `remote` is the peer's
    /// address, if known.
    pub(crate) async fn serve(self, pipe: Pipe, remote: Option<SocketAddr>) {
        let Ok(permit) = self.handshakes.try_acquire() else { return };
        let admitted = handshake::accept(pipe, &self.transport.local, |hello| self.admit(hello)).await;
        drop(permit);

        let session = match admitted {
            Ok(session) => session,
            Err(rejected) => {
                return self.transport.rejections.record_rejection(&self.transport.local, remote, &rejected);
            }
        };

        match (session.intent, session.mode) {
            (Intent::Link, Mode::Duplex) => drop(tokio::spawn(self.serve_link(session))),
            // The opener closes the stream once it has read the response.
            _ => drop(timeout(LINGER, session.writer.closed()).await),
        }
    }

    async fn admit(&self, hello: PeerHello) -> Result<Nodes, Reject> {
        let (decision_tx, decision_rx) = oneshot::channel();
        self.transport.send_event(PeerEvent::Hello { hello, decision_tx }).await;
        decision_rx.await.map_err(|_| RejectReason::Unavailable.reject("the peer is shutting down"))?
    }

    /// Serves a persistent stream. The node also sends on it, and keeps one per peer.
    async fn serve_link(self, session: Session) {
        let transport = &*self.transport;
        let id = transport.pool.next_accepted();
        let outbox = Outbox::new(transport.local.metrics.clone());
        let StreamSignals { routed, closed } = transport.pool.insert(id, outbox.clone());

        let addr = session.peer.identity.addr;
        let stream = Stream::new(transport, id, session.peer.identity.clone(), outbox);

        let delivered = transport.send_event(PeerEvent::Accepted { peer: session.peer, stream: id }).await;
        if !delivered || routed.await.is_err() {
            return transport.pool.close(id);
        }

        let error = tokio::select! {
            error = stream.run(session.reader, session.writer, Side::Accepter) => error,
            _ = closed => return,
        };
        transport.send_event(PeerEvent::Closed { addr, stream: id, error }).await;
    }
}

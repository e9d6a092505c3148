//! The streams that this node opens. The node receives each outcome as an event and decides whether and when
//! to retry.

use std::{net::SocketAddr, sync::Arc};

use tokio::{sync::oneshot, time::timeout};

use super::{
    ConnectError, Connector, DialError,
    event::PeerEvent,
    handshake::{self, Session},
    outbox::Outbox,
    pool::{StreamId, StreamSignals},
    stream::{Side, Stream, Transport},
    timeouts::CONNECT_TIMEOUT,
    wire::{Intent, Mode},
};

/// Opens streams.
#[derive(Clone)]
pub(crate) struct Outbound {
    pub(crate) transport: Arc<Transport>,
    pub(crate) connector: Arc<dyn Connector>,
}

impl Outbound {
    /// Connects and performs the handshake.
    pub(crate) async fn connect(&self, addr: SocketAddr, intent: Intent) -> Result<Session, DialError> {
        let pipe = timeout(CONNECT_TIMEOUT, self.connector.connect(addr))
            .await
            .map_err(|_| ConnectError::TimedOut)??;
        handshake::open(pipe, &self.transport.local, addr, intent).await
    }

    /// Starts opening a persistent stream, which the pool can close at any time.
    pub(crate) fn dial(&self, addr: SocketAddr, stream: StreamId) {
        let outbox = Outbox::new(self.transport.local.metrics.clone());
        let StreamSignals { routed, closed } = self.transport.pool.insert(stream, outbox.clone());
        let this = self.clone();
        tokio::spawn(async move {
            let ended = tokio::select! {
                ended = this.serve(addr, stream, outbox, routed) => ended,
                _ = closed => Ok(()),
            };
            if let Err(error) = ended {
                this.transport.send_event(PeerEvent::Closed { addr, stream, error }).await;
            }
        });
    }

    /// Opens and serves a stream. Returns `Ok` if the node does not need it.
    async fn serve(
        &self,
        addr: SocketAddr,
        id: StreamId,
        outbox: Outbox,
        routed: oneshot::Receiver<()>,
    ) -> Result<(), DialError> {
        // Boxed, so that the handshake's state is freed before the stream ends.
        let Session { reader, writer, peer, nodes, mode, .. } =
            Box::pin(self.connect(addr, Intent::Link)).await?;
        let stream = Stream::new(&self.transport, id, peer.identity.clone(), outbox);
        let delivered =
            self.transport.send_event(PeerEvent::Dialed { addr, stream: id, peer, nodes, mode }).await;
        if !delivered || mode == Mode::CallBack || routed.await.is_err() {
            return Ok(());
        }
        Err(stream.run(reader, writer, Side::Opener).await)
    }
}

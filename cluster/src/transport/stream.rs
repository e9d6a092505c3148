//! An established stream, opened by either side. It is read, written and kept alive until it breaks. Gossip
//! goes directly to the gossip loop, and most other messages go to the node as events. A stream that stalls,
//! floods or sends invalid data affects only its own peer.

use std::{convert::Infallible, sync::Arc, time::Duration};

use bytes::Bytes;
use prost::Message;
use tokio::{
    sync::{Notify, Semaphore, mpsc, watch},
    time::{sleep, timeout},
};

use super::{
    DialError, LocalNode, RejectReason,
    event::{Event, PeerEvent},
    frame::{Frame, FrameError, FrameKind, FrameReader, FrameWriter},
    gossip_message::GossipMessage,
    handshake::RejectedStream,
    outbox::{EndReason, Outbox},
    pool::{Pool, StreamId},
    quorum_report::{self, QuorumReport},
    rejection_log::RejectionLog,
    rpc::Handlers,
    timeouts::{IDLE_TIMEOUT, heartbeat_interval},
    wire::{self, Request, Response},
};
use crate::{membership::Identity, ownership::Envelope};

/// The maximum number of concurrent requests from one peer.
const MAX_REQUESTS_PER_PEER: usize = 16;

/// The timeout for flushing the queue of a stream that is closed gracefully.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the peer may then take to close its side.
const LINGER: Duration = Duration::from_secs(1);

/// The state shared by all streams of a node.
pub(crate) struct Transport {
    pub(crate) local: LocalNode,
    pub(crate) pool: Arc<Pool>,
    pub(crate) handlers: Handlers,
    /// Bounded, so that a node that falls behind applies backpressure to its peers' streams.
    pub(super) events: mpsc::Sender<Event>,
    gossip: mpsc::Sender<GossipMessage>,
    pub(super) rejections: RejectionLog,
    /// Set once the node leaves. Streams then flush their queues and close.
    pub(super) closing: watch::Receiver<bool>,
}

impl Transport {
    pub(crate) fn new(
        local: LocalNode,
        events: mpsc::Sender<Event>,
        gossip: mpsc::Sender<GossipMessage>,
        closing: watch::Receiver<bool>,
    ) -> Self {
        Self {
            local,
            pool: Arc::default(),
            handlers: Handlers::default(),
            events,
            gossip,
            rejections: RejectionLog::default(),
            closing,
        }
    }

    /// Sends an event to the node. Returns whether the node is still running.
    pub(super) async fn send_event(&self, event: PeerEvent) -> bool {
        self.events.send(Event::Peer(event)).await.is_ok()
    }
}

/// Which end of a stream this node is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Opener,
    Accepter,
}

/// One end of a stream.
pub(super) struct Stream<'a> {
    transport: &'a Transport,
    id: StreamId,
    peer: Identity,
    outbox: Outbox,
    requests: Arc<Semaphore>,
    pinged: Notify,
}

impl Drop for Stream<'_> {
    fn drop(&mut self) {
        self.outbox.end(EndReason::Closed);
    }
}

impl<'a> Stream<'a> {
    pub(super) fn new(transport: &'a Transport, id: StreamId, peer: Identity, outbox: Outbox) -> Self {
        let requests = Arc::new(Semaphore::new(MAX_REQUESTS_PER_PEER));
        Self { transport, id, peer, outbox, requests, pinged: Notify::new() }
    }

    /// Serves the stream until it ends, and returns the reason.
    pub(super) async fn run(&self, mut reader: FrameReader, writer: FrameWriter, side: Side) -> DialError {
        let Transport { local, rejections, .. } = self.transport;
        let _open = local.metrics.open_connection();

        let error = tokio::select! {
            error = self.read(&mut reader) => error,
            error = self.write(writer) => error,
            never = self.ping(side) => match never {},
            () = self.finish() => FrameError::Closed.into(),
        };

        if matches!(&error, DialError::Stream(error) if error.is_violation()) {
            local.metrics.receive_failures(FrameKind::Ownership).inc();
            let claimed = Some((self.peer.name.to_string(), self.peer.addr));
            let rejection =
                RejectedStream { reason: RejectReason::Protocol, detail: error.to_string(), claimed };
            rejections.record_rejection(local, None, &rejection);
        }
        error
    }

    async fn write(&self, mut writer: FrameWriter) -> DialError {
        match self.outbox.write_to(&mut writer).await {
            // Final messages from either side may be in flight, so reading continues until the stream ends.
            Ok(EndReason::Finish) | Err(FrameError::Closed) => {
                drop(writer);
                sleep(LINGER).await;
                FrameError::Closed.into()
            }
            Ok(EndReason::Overflow) => DialError::Overflow,
            Ok(EndReason::Closed) => FrameError::Closed.into(),
            Err(error) => error.into(),
        }
    }

    /// Sends pings. A ping and its response are a heartbeat for both ends but measure clock skew only for the
    /// sender, so the ends of a stream alternate.
    async fn ping(&self, side: Side) -> Infallible {
        let local = &self.transport.local;
        loop {
            self.outbox.push(FrameKind::Ping, local.skews.ping());
            if side == Side::Accepter {
                self.pinged.notified().await;
            }
            let intervals = if side == Side::Opener { 2 } else { 1 };
            sleep(intervals * heartbeat_interval(local.members().count)).await;
        }
    }

    /// Flushes the queue, with a timeout, when the node leaves. Completes immediately if the node is gone.
    async fn finish(&self) {
        let is_leaving = self.transport.closing.clone().wait_for(|closing| *closing).await.is_ok();
        if is_leaving {
            self.outbox.end(EndReason::Finish);
            sleep(FINISH_TIMEOUT + LINGER).await;
        }
    }

    async fn read(&self, reader: &mut FrameReader) -> DialError {
        let local = &self.transport.local;
        loop {
            let frame = match timeout(IDLE_TIMEOUT, reader.next()).await {
                Ok(Ok(Some(frame))) => frame,
                Ok(Ok(None)) => return FrameError::Closed.into(),
                Ok(Err(error)) => return error.into(),
                Err(_) => return DialError::IdleTimeout,
            };

            local.heartbeats.record(&self.peer);
            local.metrics.received(frame.kind).inc();
            local.metrics.received_bytes(frame.kind).inc_by(frame.payload.len() as u64);

            let event = match self.handle_frame(frame) {
                Ok(None) => continue,
                Ok(Some(event)) => event,
                Err(error) => return error.into(),
            };
            // Boxed: events are large and rare, and a node has a thousand of these futures.
            if Box::pin(self.transport.events.send(event)).await.is_err() {
                return FrameError::Closed.into();
            }
        }
    }

    /// Handles a frame, or converts it to an event for the node.
    fn handle_frame(&self, Frame { kind, payload }: Frame) -> Result<Option<Event>, FrameError> {
        let Transport { local, pool, .. } = self.transport;
        let malformed = FrameError::Malformed(kind);
        match kind {
            FrameKind::Gossip => self.gossip(payload),
            FrameKind::Ping => {
                self.outbox.push(FrameKind::Pong, local.skews.pong(&payload));
                self.pinged.notify_one();
            }
            FrameKind::Pong => local.skews.record_pong(&self.peer, payload),
            FrameKind::Request => self.respond(Request::decode(payload).map_err(|_| malformed)?),
            FrameKind::Response => {
                pool.deliver_response(self.id, Response::decode(payload).map_err(|_| malformed)?)
            }
            _ => return self.event(kind, payload),
        }
        Ok(None)
    }

    fn event(&self, kind: FrameKind, payload: Bytes) -> Result<Option<Event>, FrameError> {
        let from = self.peer.clone();
        let malformed = FrameError::Malformed(kind);

        Ok(match kind {
            FrameKind::Ownership => self.decode_ownership(None, &payload),
            FrameKind::StampedOwnership => {
                let (number, message) = quorum_report::split_stamp(payload).ok_or(malformed)?;
                self.decode_ownership(Some(number), &message)
            }
            FrameKind::QuorumReport => {
                let report = QuorumReport::read(&payload).ok_or(malformed)?;
                Some(Event::QuorumReport { from, report })
            }
            FrameKind::Nodes => {
                let nodes = wire::decode_node_list(payload).ok_or(malformed)?;
                Some(Event::Peer(PeerEvent::Nodes { from, nodes }))
            }
            FrameKind::Probe => {
                let probe = wire::decode_node_list(payload).ok_or(malformed)?;
                Some(Event::Peer(PeerEvent::Probe { from, probe }))
            }
            kind => return Err(FrameError::UnknownKind(kind as u8)),
        })
    }

    fn gossip(&self, payload: Bytes) {
        let Transport { local, rejections, gossip, .. } = self.transport;
        let message = match GossipMessage::parse(self.peer.addr, payload) {
            Ok(message) => message,
            Err(error) => return rejections.record_dropped(local, &self.peer, FrameKind::Gossip, &error),
        };
        match gossip.try_send(message) {
            Ok(()) => local.metrics.rx_queue_length.inc(),
            Err(_) => {
                local.metrics.gossip_dropped.inc();
                local.metrics.receive_failures(FrameKind::Gossip).inc();
            }
        }
    }

    /// Decodes an ownership message. An unreadable one may come from a later release, so the stream stays
    /// open.
    fn decode_ownership(&self, stamp: Option<u64>, message: &[u8]) -> Option<Event> {
        let Transport { local, rejections, .. } = self.transport;
        let envelope = Envelope::decode(message)
            .inspect_err(|error| rejections.record_dropped(local, &self.peer, FrameKind::Ownership, error));
        Some(Event::Ownership { from: self.peer.clone(), stamp, envelope: envelope.ok()? })
    }

    /// Handles a request in a separate task, so that a slow handler does not delay the stream.
    fn respond(&self, request: Request) {
        let id = request.id;
        let outbox = self.outbox.clone();
        let handlers = self.transport.handlers.clone();
        let (rejections, peer) = (self.transport.rejections.clone(), self.peer.clone());

        let Ok(permit) = self.requests.clone().try_acquire_owned() else {
            let error = format!("more than {MAX_REQUESTS_PER_PEER} concurrent requests");
            let response = Response::new(id, Err(error.into()));
            outbox.push(FrameKind::Response, response.encode_to_vec().into());
            return;
        };

        tokio::spawn(async move {
            let result = handlers.handle(&request.kind, request.body).await;
            if result.as_ref().is_err_and(|rejection| rejection.needs_upgrade(&request.kind)) {
                rejections.record_unsupported_request(&peer, &request.kind);
            }

            outbox.push(FrameKind::Response, Response::new(id, result).encode_to_vec().into());
            drop(permit);
        });
    }
}

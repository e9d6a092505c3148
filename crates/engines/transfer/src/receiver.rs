//! Adds the frames of leaving nodes to a queue, each at most once.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use delivery::{Codec, Endpoint, EnqueueError, MalformedRecord, Payload};
use model::Receipt;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::destination::{Destination, Router};
use crate::frame::{self, FrameId, Reply};
use crate::{Adapter, Unchanged};

/// How many streams a receiver remembers. A leaving node has one at a time.
const MAX_STREAMS: usize = 1024;
/// The maximum memory for the codecs of all streams, which holds the labels of about two million series.
const MAX_STATE_BYTES: usize = 256 << 20;
/// The codecs also take at most the memory limit of the process divided by this.
const BUDGET_DIVISOR: usize = 8;
/// The codec of a stream is freed after this time without a frame.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a frame must not be retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReceiveError {
    /// The frame cannot be decoded.
    #[error("malformed frame; the leaving node may run a newer version")]
    Malformed,
    /// The endpoint has stopped.
    #[error("the endpoint has stopped")]
    Stopped,
}

/// The progress of one sender.
struct Stream<C> {
    next: FrameId,
    /// The state that later frames refer to, until it is freed.
    codec: Option<C>,
    active_at: Instant,
    /// Whether a query has reported the next frame as missing. That frame may still be on its way.
    has_ended: bool,
}

impl<C> Stream<C> {
    const fn new(stream: u64, now: Instant) -> Self {
        Self { next: FrameId { stream, number: 0 }, codec: None, active_at: now, has_ended: false }
    }
}

/// Accepts the frames for one endpoint.
pub struct Receiver<P: Payload> {
    destination: Destination<P>,
    adapter: Arc<dyn Adapter<P>>,
    /// Least recently used first. The lock is held while a frame is decoded, which bounds the memory for
    /// that.
    streams: Mutex<VecDeque<Stream<P::Codec>>>,
}

impl<P: Payload> Receiver<P> {
    /// Creates a receiver that does not keep `queue` alive.
    #[must_use]
    pub fn new(queue: &Arc<Endpoint<P>>, adapter: Arc<dyn Adapter<P>>) -> Arc<Self> {
        let destination = Destination::Queue(Arc::downgrade(queue));
        Arc::new(Self { destination, adapter, streams: Mutex::default() })
    }

    /// Creates a receiver that passes the payloads to `router`.
    #[must_use]
    pub fn routing(router: Arc<dyn Router<P>>) -> Arc<Self> {
        let destination = Destination::Router(router);
        Arc::new(Self { destination, adapter: Arc::new(Unchanged), streams: Mutex::default() })
    }

    /// Accepts a frame unless it is a duplicate, or replies to a query. Returns when the payloads of the
    /// frame would survive a crash.
    ///
    /// # Errors
    /// See [`ReceiveError`].
    pub async fn receive(self: Arc<Self>, frame: Bytes) -> Result<Reply, ReceiveError> {
        self.receive_with(frame, Receipt::default()).await
    }

    /// Like [`Receiver::receive`], for a router that forwards the payloads with a `receipt`.
    ///
    /// # Errors
    /// See [`ReceiveError`].
    pub async fn receive_with(
        self: Arc<Self>,
        frame: Bytes,
        receipt: Receipt,
    ) -> Result<Reply, ReceiveError> {
        let receiver = Arc::downgrade(&self);
        let queue = self.destination.queue();
        let now = Instant::now();
        let result = attribution::spawn_blocking(move || {
            let reply = self.accept(&frame, &receipt, now);
            receipt.acknowledge();
            reply
        })
        .await;

        drop(attribution::spawn(async move {
            sleep(IDLE_TIMEOUT).await;
            receiver.upgrade().inspect(|receiver| receiver.free_idle_codecs());
        }));

        let reply = result.unwrap_or(Err(ReceiveError::Stopped))?;
        if let Some(queue) = queue.filter(|_| reply == Reply::Accepted) {
            queue.persist_adopted().await;
        }
        Ok(reply)
    }

    fn accept(&self, frame: &[u8], receipt: &Receipt, now: Instant) -> Result<Reply, ReceiveError> {
        let (id, records) = frame::split(frame).map_err(|error| self.reject(error))?;

        let mut streams = self.streams.lock();
        let index = streams.iter().position(|stream| stream.next.stream == id.stream);
        let known = index.and_then(|index| streams.remove(index));
        let mut stream = known.unwrap_or(Stream::new(id.stream, now));
        stream.active_at = now;

        let reply = self.add_to_queue(&mut stream, id, records, receipt);

        streams.push_back(stream);
        enforce_limits(&mut streams);
        reply
    }

    fn add_to_queue(
        &self,
        stream: &mut Stream<P::Codec>,
        id: FrameId,
        records: &[u8],
        receipt: &Receipt,
    ) -> Result<Reply, ReceiveError> {
        if id.number < stream.next.number {
            return Ok(Reply::Accepted);
        }

        stream.has_ended |= records == frame::QUERY;
        if stream.has_ended {
            return Ok(Reply::Restart);
        }

        let lacks_earlier_records = id.number > stream.next.number || id.number > 0 && stream.codec.is_none();
        if lacks_earlier_records {
            return Ok(Reply::Restart);
        }

        // Under backpressure, the frame would displace data that the queue has already accepted.
        if let Err(error) = self.destination.check_capacity() {
            return reply_to(error);
        }

        let mut codec = stream.codec.take().unwrap_or_else(P::Codec::for_peer);
        let mut payloads = frame::decode(records, &mut codec).map_err(|error| self.reject(error))?;
        stream.codec = Some(codec);
        self.adapter.admit(&mut payloads).map_err(|error| self.reject(error))?;

        if let Err(error) = self.destination.adopt(payloads, receipt) {
            return reply_to(error);
        }

        stream.next.number = id.number.saturating_add(1);
        Ok(Reply::Accepted)
    }

    fn reject(&self, _: MalformedRecord) -> ReceiveError {
        self.adapter.count_malformed();
        ReceiveError::Malformed
    }

    fn free_idle_codecs(&self) {
        // A frame that holds the lock calls this method again later.
        let Some(mut streams) = self.streams.try_lock() else { return };
        for stream in streams.iter_mut().filter(|stream| stream.active_at.elapsed() >= IDLE_TIMEOUT) {
            stream.codec = None;
        }
    }
}

/// Returns the reply to a frame that could not be queued.
const fn reply_to(error: EnqueueError) -> Result<Reply, ReceiveError> {
    match error {
        EnqueueError::Full => Ok(Reply::NoCapacity),
        EnqueueError::Closed => Err(ReceiveError::Stopped),
    }
}

/// Forgets the least recently used streams and codecs. Their senders begin new streams.
fn enforce_limits<C: Codec>(streams: &mut VecDeque<Stream<C>>) {
    if streams.len() > MAX_STREAMS {
        streams.pop_front();
    }

    let limit = memory::budget().share(BUDGET_DIVISOR).min(MAX_STATE_BYTES);
    let mut bytes = 0;
    for stream in streams.iter_mut().rev() {
        bytes += stream.codec.as_ref().map_or(0, C::state_bytes);
        if bytes > limit {
            stream.codec = None;
        }
    }
}

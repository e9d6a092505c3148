//! Sends payloads to one node, as a stream of frames.

use std::time::Duration;

use bytes::Bytes;
use delivery::{Codec as _, Payload};
use tokio::time::{Instant, sleep, timeout_at};

use crate::frame::{self, Format, FrameId, Reply};
use crate::{NodeName, Peers, SendError};

/// The range of sizes at which a frame is full. The size follows the speed of the link, so that a frame
/// arrives within the timeout of a request.
const MIN_FRAME_BYTES: usize = 64 << 10;
const MAX_FRAME_BYTES: usize = 2 << 20;
const FIRST_FRAME_BYTES: usize = 256 << 10;
/// Frames grow while they take less than this, and shrink otherwise.
const TARGET_ROUND_TRIP: Duration = Duration::from_secs(2);
/// A frame is also full when its payloads take this much memory, so that it fits into the receiver's queue.
const MAX_PAYLOAD_BYTES: usize = 4 << 20;
/// A frame above this size cannot be sent. Only a single payload, of over 500,000 series, produces one.
const FRAME_LIMIT: usize = 24 << 20;
/// The delay before a frame is sent again.
const RETRY_DELAY: Duration = Duration::from_millis(25);
/// After this time without capacity, the data goes to another node.
const CAPACITY_TIMEOUT: Duration = Duration::from_secs(3);
/// The same for a node that does not respond. It may have accepted the frame, so the wait outlasts the
/// detection of its failure.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(12);

/// What became of the first payloads of a list.
pub(crate) enum Progress {
    /// The node accepted this many.
    Accepted(usize),
    /// This many are too large for a frame.
    TooLarge(usize),
}

/// The stream to one node. It must be dropped after an error, because the node may have used the frame's ID.
pub(crate) struct Link<P: Payload, T: Peers> {
    node: NodeName,
    route: T::Route,
    format: Format,
    next: FrameId,
    codec: P::Codec,
    frame_bytes: usize,
}

impl<P: Payload, T: Peers> Link<P, T> {
    pub async fn connect(peers: &T, node: NodeName, until: Instant) -> Result<Self, SendError> {
        let (route, format) = before(until, peers.connect(&node)).await?;
        Ok(Self {
            node,
            route,
            format,
            next: FrameId::first(),
            codec: P::Codec::for_peer(),
            frame_bytes: FIRST_FRAME_BYTES,
        })
    }

    /// Sends the first of `payloads` in one frame.
    pub async fn send_frame(
        &mut self,
        peers: &T,
        payloads: &[P],
        until: Instant,
    ) -> Result<Progress, SendError> {
        loop {
            let (frame, count) = self.encode(payloads);
            if frame.len() > FRAME_LIMIT {
                self.restart();
                return Ok(Progress::TooLarge(count));
            }

            if self.deliver(peers, frame, until).await? == Reply::Accepted {
                self.next.number += 1;
                return Ok(Progress::Accepted(count));
            }

            if self.next.number == 0 {
                return Err(SendError::Permanent("the node rejects new streams".to_owned()));
            }
            self.restart();
        }
    }

    fn restart(&mut self) {
        self.next = FrameId::first();
        self.codec = P::Codec::for_peer();
    }

    /// Returns the next frame, and the number of payloads in it.
    fn encode(&mut self, payloads: &[P]) -> (Bytes, usize) {
        if self.format != Format::Stream {
            self.codec = P::Codec::for_peer();
        }

        let mut frame = self.format.begin_frame(self.next);
        let mut payload_bytes = 0;
        let mut count = 0;
        for payload in payloads {
            payload_bytes += payload.bytes();
            if count > 0 && (frame.len() >= self.frame_bytes || payload_bytes > MAX_PAYLOAD_BYTES) {
                break;
            }

            frame::put_payload(&mut frame, &mut self.codec, payload);
            count += 1;
        }

        (frame.into(), count)
    }

    /// Sends a frame until the node accepts it or requests a new stream.
    async fn deliver(&mut self, peers: &T, frame: Bytes, until: Instant) -> Result<Reply, SendError> {
        let started = Instant::now();
        loop {
            let sent_at = Instant::now();
            let result = before(until, peers.send(&self.node, &self.route, frame.clone())).await;

            let (cause, timeout) = match result {
                Ok(Reply::NoCapacity) => ("its queue is full".to_owned(), CAPACITY_TIMEOUT),
                Err(SendError::Temporary(cause)) => (cause, RESPONSE_TIMEOUT),
                Err(error @ SendError::Permanent(_)) => return Err(error),
                Ok(reply) => {
                    self.adapt_frame_size(sent_at.elapsed());
                    return Ok(reply);
                }
            };

            if Instant::now() + RETRY_DELAY >= until.min(started + timeout) {
                return Err(SendError::Temporary(cause));
            }
            sleep(RETRY_DELAY).await;
        }
    }

    fn adapt_frame_size(&mut self, round_trip: Duration) {
        let bytes = if round_trip < TARGET_ROUND_TRIP { self.frame_bytes * 2 } else { self.frame_bytes / 2 };
        self.frame_bytes = bytes.clamp(MIN_FRAME_BYTES, MAX_FRAME_BYTES);
    }
}

async fn before<T>(
    until: Instant,
    request: impl Future<Output = Result<T, SendError>>,
) -> Result<T, SendError> {
    let too_late = |_| SendError::Temporary("no response before the end of the grace period".to_owned());
    timeout_at(until, request).await.map_err(too_late)?
}

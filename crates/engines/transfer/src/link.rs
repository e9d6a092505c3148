//! Sends payloads to one node, as a stream of frames.

use std::time::Duration;

use bytes::Bytes;
use delivery::{Codec as _, Payload};
use tokio::time::{Instant, sleep};

use crate::deadline::Deadline;
use crate::frame::{self, FrameId, Reply};
use crate::{NodeName, Peers, SendError, SettingsHash};

/// The range of sizes at which a frame is full. The size follows the speed of the link, so that a frame
/// arrives within the timeout of a request.
const MIN_FRAME_BYTES: usize = 64 << 10;
const MAX_FRAME_BYTES: usize = 2 << 20;
const FIRST_FRAME_BYTES: usize = 256 << 10;
/// Frames grow while they take less than this, and shrink otherwise.
const TARGET_ROUND_TRIP: Duration = Duration::from_secs(2);
/// They also shrink while they take more than the remaining time divided by this, so that a slow link can be
/// used until shortly before the deadline.
const TIME_LEFT_DIVISOR: u32 = 8;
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
    /// Nothing was sent, because the response might arrive after the deadline.
    OutOfTime,
    /// The node may have accepted this many as the frame `id`. The link must be dropped.
    Unconfirmed { id: FrameId, count: usize, error: SendError },
}

/// Why a frame is not known to be accepted.
enum Failure {
    /// The node has responded to every attempt.
    Rejected(SendError),
    /// An attempt got no response.
    NoResponse(SendError),
}

/// The stream to one node. It must be dropped after an error, because the node may have used the frame's ID.
pub(crate) struct Link<P: Payload, T: Peers> {
    node: NodeName,
    route: T::Route,
    /// The settings of the node's endpoint, if it reports any.
    pub settings: Option<SettingsHash>,
    next: FrameId,
    codec: P::Codec,
    frame_bytes: usize,
    /// The duration of the latest request that got a response.
    round_trip: Duration,
}

impl<P: Payload, T: Peers> Link<P, T> {
    pub async fn connect(peers: &T, node: NodeName, deadline: Deadline) -> Result<Self, SendError> {
        let started = Instant::now();
        let route = deadline.wait_for(peers.connect(&node)).await?;
        let round_trip = started.elapsed();

        let settings = deadline.wait_for(peers.settings(&node, &route)).await?;

        Ok(Self {
            node,
            route,
            settings,
            next: FrameId::first(),
            codec: P::Codec::for_peer(),
            frame_bytes: FIRST_FRAME_BYTES,
            round_trip,
        })
    }

    /// Sends the first of `payloads` in one frame.
    pub async fn send_frame(
        &mut self,
        peers: &T,
        payloads: &[P],
        deadline: Deadline,
    ) -> Result<Progress, SendError> {
        while self.has_time_for_frame(deadline) {
            let (frame, count) = self.encode(payloads);
            if frame.len() > FRAME_LIMIT {
                self.restart();
                return Ok(Progress::TooLarge(count));
            }

            match self.deliver(peers, frame, deadline).await {
                Ok(Reply::Accepted) => {
                    self.next.number += 1;
                    return Ok(Progress::Accepted(count));
                }
                Ok(_) => {}
                Err(Failure::NoResponse(error)) => {
                    return Ok(Progress::Unconfirmed { id: self.next, count, error });
                }
                Err(Failure::Rejected(error)) => return Err(error),
            }

            if self.next.number == 0 {
                return Err(SendError::Permanent("the node rejects new streams".to_owned()));
            }
            self.restart();
        }

        Ok(Progress::OutOfTime)
    }

    fn has_time_for_frame(&self, deadline: Deadline) -> bool {
        // Frames shrink after a slower response, and a single stall must not forfeit the remaining time.
        let expected_round_trip = self.round_trip.min(TARGET_ROUND_TRIP);

        // The next frame may be twice as large as the previous one.
        2 * expected_round_trip < deadline.time_left()
    }

    fn restart(&mut self) {
        self.next = FrameId::first();
        self.codec = P::Codec::for_peer();
    }

    /// Returns the next frame, and the number of payloads in it.
    fn encode(&mut self, payloads: &[P]) -> (Bytes, usize) {
        let mut frame = self.next.begin_frame();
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
    async fn deliver(&mut self, peers: &T, frame: Bytes, deadline: Deadline) -> Result<Reply, Failure> {
        let started = Instant::now();
        let mut failure: fn(SendError) -> Failure = Failure::Rejected;

        loop {
            let sent_at = Instant::now();
            let result = deadline.wait_for(peers.send(&self.node, &self.route, frame.clone())).await;

            let (cause, may_retry) = match result {
                Ok(Reply::NoCapacity) => {
                    self.round_trip = sent_at.elapsed();
                    let may_retry = started.elapsed() < CAPACITY_TIMEOUT && self.has_time_for_frame(deadline);
                    ("its queue is full".to_owned(), may_retry)
                }
                // The node may have the frame already, so a retry can only prevent a duplicate.
                Err(SendError::Temporary(cause)) => {
                    failure = Failure::NoResponse;
                    let has_time = deadline.awaits_response_after(RETRY_DELAY);
                    (cause, has_time && started.elapsed() < RESPONSE_TIMEOUT)
                }
                Err(error @ SendError::Permanent(_)) => return Err(failure(error)),
                Ok(reply) => {
                    self.round_trip = sent_at.elapsed();
                    self.adapt_frame_size(deadline);
                    return Ok(reply);
                }
            };

            if !may_retry {
                return Err(failure(SendError::Temporary(cause)));
            }
            sleep(RETRY_DELAY).await;
        }
    }

    fn adapt_frame_size(&mut self, deadline: Deadline) {
        let target = TARGET_ROUND_TRIP.min(deadline.time_left() / TIME_LEFT_DIVISOR);
        let bytes = if self.round_trip < target { self.frame_bytes * 2 } else { self.frame_bytes / 2 };

        self.frame_bytes = bytes.clamp(MIN_FRAME_BYTES, MAX_FRAME_BYTES);
    }
}

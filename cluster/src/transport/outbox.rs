//! The bounded send queue of one stream.
//!
//! Control messages are sent first, then short ownership messages, then gossip, then fragments of bulk
//! messages. A large handover thus never delays a heartbeat, and a transfer never delays a takeover.
//!
//! Excess gossip is dropped, since later rounds repeat it. An ownership message is never dropped silently: if
//! the queue is full, the stream is closed and both sides resynchronise.

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::frame::{FrameError, FrameKind, FrameWriter, MAX_PAYLOAD};
use crate::metrics::Metrics;

/// The maximum number of queued gossip messages. At three peers per 500 ms round, the oldest is seconds old.
const MAX_GOSSIP: usize = 16;

/// The maximum number of messages in a lane. It allows one record per node of the largest cluster; more means
/// that the peer is not reading.
const MAX_MESSAGES: usize = crate::membership::table::MAX_NODES;

/// The maximum number of bytes in a lane. The control lane needs this too, because the response to a short
/// probe can be a whole member list.
const MAX_BYTES: usize = 128 * 1024 * 1024;

/// The size up to which an ownership message has priority. It covers a claim of 2,000 keys. Longer messages
/// mostly carry the state of targets, and would keep gossip and requests waiting during a large handover.
const MAX_URGENT_BYTES: usize = 16 * 1024;

/// The result of queueing a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PushResult {
    /// The message was queued.
    Queued,
    /// The message was queued, and an older gossip message was dropped.
    DroppedOldest,
    /// The queue is full, so the stream is being closed.
    Overflow,
    /// The stream has already ended.
    Closed,
}

/// A stream's queue; clones share it.
#[derive(Clone)]
pub(crate) struct Outbox {
    shared: Arc<Shared>,
}

struct Shared {
    queues: Mutex<Queues>,
    wake: Notify,
    metrics: Arc<Metrics>,
}

#[derive(Default)]
struct Queues {
    /// Node records, probes and pings.
    control: Lane,
    gossip: VecDeque<Bytes>,
    /// One lane each for ownership messages, requests and responses. They take turns, so that a long message
    /// in one does not block the others.
    bulk: [Lane; BULK_LANES],
    /// The bulk lane to serve next.
    next_lane: usize,
    end: Option<EndReason>,
}

#[derive(Default)]
struct Lane {
    messages: VecDeque<(FrameKind, Bytes)>,
    bytes: usize,
}

const BULK_LANES: usize = 3;
const OWNERSHIP_LANE: usize = 0;

fn lane(kind: FrameKind) -> usize {
    match kind {
        FrameKind::Request => 1,
        FrameKind::Response => 2,
        _ => OWNERSHIP_LANE,
    }
}

impl Lane {
    /// Removes the first message, of which the caller sends one fragment and requeues the rest.
    fn pop_fragment(&mut self) -> Option<NextWrite> {
        let (kind, payload) = self.messages.pop_front()?;
        self.bytes -= payload.len().min(MAX_PAYLOAD).min(self.bytes);

        Some(NextWrite::Fragment(kind, payload))
    }

    fn starts_with_short_message(&self) -> bool {
        self.messages.front().is_some_and(|(_, payload)| payload.len() <= MAX_URGENT_BYTES)
    }
}

/// The reason that sending ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndReason {
    /// The queue overflowed.
    Overflow,
    /// The stream ends after the queue is flushed.
    Finish,
    /// The stream ends at once.
    Closed,
}

enum NextWrite {
    Whole(FrameKind, Bytes),
    Fragment(FrameKind, Bytes),
    End(EndReason),
    Wait,
}

impl Outbox {
    pub(crate) fn new(metrics: Arc<Metrics>) -> Self {
        Self { shared: Arc::new(Shared { queues: Mutex::default(), wake: Notify::new(), metrics }) }
    }

    /// Queues a message.
    pub(crate) fn push(&self, kind: FrameKind, payload: Bytes) -> PushResult {
        let result = self.shared.queues.lock().push(kind, payload);
        match result {
            PushResult::Queued => self.shared.metrics.tx_queue_length.inc(),
            PushResult::DroppedOldest | PushResult::Overflow | PushResult::Closed => {
                self.shared.metrics.send_failures(kind).inc()
            }
        }
        self.shared.wake.notify_one();
        result
    }

    /// Ends the stream, immediately or after flushing the queue.
    pub(crate) fn end(&self, end: EndReason) {
        let mut queues = self.shared.queues.lock();
        if queues.end.is_none() || end == EndReason::Closed {
            queues.end = Some(end);
        }
        self.shared.wake.notify_one();
    }

    /// Writes queued messages until the stream ends, waiting while the queue is empty.
    pub(crate) async fn write_to(&self, writer: &mut FrameWriter) -> Result<EndReason, FrameError> {
        loop {
            let next = self.shared.queues.lock().pop();
            match next {
                NextWrite::Whole(kind, payload) => {
                    self.shared.metrics.tx_queue_length.dec();
                    self.count(kind, payload.len());
                    writer.send(kind, payload).await?;
                }
                NextWrite::Fragment(kind, mut payload) => {
                    self.shared.metrics.tx_queue_length.dec();
                    let before = payload.len();
                    let has_more = writer.send_fragment(kind, &mut payload).await?;
                    self.count_bytes(kind, before - payload.len());
                    self.requeue(kind, payload, has_more);
                }
                NextWrite::End(end) => return Ok(end),
                NextWrite::Wait => self.shared.wake.notified().await,
            }
        }
    }

    fn requeue(&self, kind: FrameKind, rest: Bytes, has_more: bool) {
        if has_more {
            self.shared.metrics.tx_queue_length.inc();
            self.shared.queues.lock().bulk[lane(kind)].messages.push_front((kind, rest));
        } else {
            self.count(kind, 0);
        }
    }

    fn count(&self, kind: FrameKind, bytes: usize) {
        self.shared.metrics.sent(kind).inc();
        self.count_bytes(kind, bytes);
    }

    fn count_bytes(&self, kind: FrameKind, bytes: usize) {
        self.shared.metrics.sent_bytes(kind).inc_by(bytes as u64);
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        let queues = self.queues.get_mut();
        let messages =
            queues.bulk.iter().chain([&queues.control]).map(|lane| lane.messages.len()).sum::<usize>();
        self.metrics.send_failures(FrameKind::Gossip).inc_by(queues.gossip.len() as u64);
        self.metrics.send_failures(FrameKind::Ownership).inc_by(messages as u64);
        self.metrics.tx_queue_length.sub((messages + queues.gossip.len()) as i64);
    }
}

impl Queues {
    fn push(&mut self, kind: FrameKind, payload: Bytes) -> PushResult {
        if self.end.is_some() {
            return PushResult::Closed;
        }

        let lane = match kind {
            FrameKind::Gossip => return self.push_gossip(payload),
            FrameKind::Ownership | FrameKind::StampedOwnership | FrameKind::Request | FrameKind::Response => {
                &mut self.bulk[lane(kind)]
            }
            _ => &mut self.control,
        };
        if lane.messages.len() >= MAX_MESSAGES || lane.bytes + payload.len() > MAX_BYTES {
            self.end = Some(EndReason::Overflow);
            return PushResult::Overflow;
        }

        lane.bytes += payload.len();
        lane.messages.push_back((kind, payload));
        PushResult::Queued
    }

    fn push_gossip(&mut self, payload: Bytes) -> PushResult {
        self.gossip.push_back(payload);
        if self.gossip.len() > MAX_GOSSIP {
            self.gossip.pop_front();
            return PushResult::DroppedOldest;
        }
        PushResult::Queued
    }

    fn pop(&mut self) -> NextWrite {
        if let Some(end @ (EndReason::Overflow | EndReason::Closed)) = self.end {
            return NextWrite::End(end);
        }

        if let Some((kind, payload)) = self.control.messages.pop_front() {
            self.control.bytes -= payload.len();
            return NextWrite::Whole(kind, payload);
        }
        let ownership = &mut self.bulk[OWNERSHIP_LANE];
        if ownership.starts_with_short_message()
            && let Some(write) = ownership.pop_fragment()
        {
            return write;
        }

        if let Some(payload) = self.gossip.pop_front() {
            return NextWrite::Whole(FrameKind::Gossip, payload);
        }

        for lane in (0..BULK_LANES).map(|offset| (self.next_lane + offset) % BULK_LANES) {
            if let Some(write) = self.bulk[lane].pop_fragment() {
                self.next_lane = lane + 1;
                return write;
            }
        }

        self.end.map_or(NextWrite::Wait, NextWrite::End)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::sync::mpsc;

    use super::*;
    use crate::transport::frame::FrameReader;

    fn outbox() -> Outbox {
        Outbox::new(Metrics::unregistered())
    }

    async fn sent(outbox: &Outbox) -> Vec<FrameKind> {
        let (sender, mut receiver) = mpsc::channel(4096);
        let mut writer = FrameWriter::new(sender);
        outbox.end(EndReason::Finish);
        outbox.write_to(&mut writer).await.unwrap();
        drop(writer);
        let mut chunks = Vec::new();
        while let Some(chunk) = receiver.recv().await {
            chunks.push(Ok(chunk));
        }
        let mut reader = FrameReader::new(Box::pin(futures_util::stream::iter(chunks)), MAX_PAYLOAD);
        let mut kinds = Vec::new();
        while let Some(frame) = reader.next().await.unwrap() {
            kinds.push(frame.kind);
        }
        kinds
    }

    #[tokio::test]
    async fn control_precedes_claims_then_gossip_then_bulk() {
        let outbox = outbox();
        let order = [FrameKind::Nodes, FrameKind::Ownership, FrameKind::Gossip, FrameKind::Request];
        for kind in order.into_iter().rev() {
            assert_eq!(outbox.push(kind, Bytes::from_static(b"x")), PushResult::Queued);
        }
        assert_eq!(sent(&outbox).await, order);
        assert_eq!(outbox.shared.metrics.tx_queue_length.get(), 0);
    }

    #[tokio::test]
    async fn long_response_does_not_delay_handover() {
        let outbox = outbox();
        outbox.push(FrameKind::Response, vec![0; 3 * MAX_PAYLOAD].into());
        outbox.push(FrameKind::Ownership, Bytes::new());
        outbox.push(FrameKind::Ownership, Bytes::new());
        assert_eq!(sent(&outbox).await, [FrameKind::Ownership, FrameKind::Ownership, FrameKind::Response]);
    }

    #[tokio::test]
    async fn large_handover_takes_turns_with_other_messages() {
        let outbox = outbox();
        outbox.push(FrameKind::Ownership, vec![0; 3 * MAX_PAYLOAD].into());
        outbox.push(FrameKind::Ownership, Bytes::new());
        for kind in [FrameKind::Gossip, FrameKind::Request, FrameKind::Response] {
            outbox.push(kind, Bytes::new());
        }

        let others = [FrameKind::Gossip, FrameKind::Request, FrameKind::Response];
        assert_eq!(sent(&outbox).await, [&others[..], &[FrameKind::Ownership; 2]].concat());
    }

    #[tokio::test]
    async fn excess_gossip_drops_and_counts_oldest_message() {
        let outbox = outbox();
        for _ in 0..MAX_GOSSIP {
            assert_eq!(outbox.push(FrameKind::Gossip, Bytes::new()), PushResult::Queued);
        }
        assert_eq!(outbox.push(FrameKind::Gossip, Bytes::new()), PushResult::DroppedOldest);
        assert_eq!(outbox.shared.metrics.send_failures(FrameKind::Gossip).get(), 1);
        assert_eq!(sent(&outbox).await.len(), MAX_GOSSIP);
    }

    #[tokio::test]
    async fn ownership_overflow_closes_stream() {
        let outbox = outbox();
        let big = Bytes::from(vec![0; MAX_BYTES / 2]);
        assert_eq!(outbox.push(FrameKind::Ownership, big.clone()), PushResult::Queued);
        assert_eq!(outbox.push(FrameKind::Ownership, big), PushResult::Queued);
        assert_eq!(outbox.push(FrameKind::Ownership, Bytes::from_static(b"one more")), PushResult::Overflow);
        assert_eq!(outbox.push(FrameKind::Ping, Bytes::new()), PushResult::Closed);
        let (sender, _receiver) = mpsc::channel(1);
        assert_eq!(outbox.write_to(&mut FrameWriter::new(sender)).await, Ok(EndReason::Overflow));
        let metrics = outbox.shared.metrics.clone();
        assert_eq!(metrics.send_failures(FrameKind::Ownership).get(), 2, "two messages were not queued");
        drop(outbox);
        assert_eq!(
            (metrics.send_failures(FrameKind::Ownership).get(), metrics.tx_queue_length.get()),
            (4, 0),
            "two were lost with their stream"
        );
    }

    #[tokio::test]
    async fn control_lane_is_limited_by_bytes() {
        let outbox = outbox();
        let list = Bytes::from(vec![0; 1 << 20]);
        let queued =
            (0..1_000).take_while(|_| outbox.push(FrameKind::Nodes, list.clone()) == PushResult::Queued);
        assert_eq!(queued.count(), 128);
    }

    #[tokio::test(start_paused = true)]
    async fn empty_queue_waits_for_message() {
        let outbox = outbox();
        let (sender, mut receiver) = mpsc::channel(4);
        let task = tokio::spawn({
            let outbox = outbox.clone();
            async move { outbox.write_to(&mut FrameWriter::new(sender)).await }
        });
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert!(receiver.try_recv().is_err());
        outbox.push(FrameKind::Ping, Bytes::new());
        assert!(receiver.recv().await.is_some());
        outbox.end(EndReason::Closed);
        assert_eq!(task.await.unwrap(), Ok(EndReason::Closed));
    }
}

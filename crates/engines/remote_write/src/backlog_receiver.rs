//! Receives the backlog of the same endpoint on a departing node.

use std::collections::VecDeque;
use std::sync::Arc;

use attribution::spawn_blocking;
use bytes::Bytes;
use delivery::EnqueueError;
use tokio::sync::Mutex;

use crate::batch::validate_batch;
use crate::endpoint::EndpointInput;
use crate::frame::{self, FrameHeader, MalformedRecord};

/// The number of shipments to remember, which limits how many nodes can leave concurrently.
const MAX_SHIPMENTS: usize = 1024;

/// Accepts frames for an endpoint, one at a time. Clones share their state.
#[derive(Clone)]
pub struct BacklogReceiver(Arc<ReceiverState>);

struct ReceiverState {
    input: Arc<EndpointInput>,
    shipments: Mutex<Shipments>,
}

/// The result of receiving a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReceiveOutcome {
    /// The endpoint has accepted the frame, now or in an earlier attempt.
    Accepted,
    /// The queue has no capacity. The sender should retry.
    QueueFull,
}

/// The reason why a frame is permanently rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReceiveError {
    /// The frame cannot be decoded.
    #[error("malformed backlog frame; the departing node may run a newer version")]
    Malformed,
    /// This receiver has not accepted the preceding frames.
    #[error("earlier frames are missing because this node has restarted")]
    OutOfSequence,
    /// The endpoint has stopped.
    #[error("the endpoint is closed because this node is also leaving")]
    Closed,
}

impl BacklogReceiver {
    pub(crate) fn new(input: Arc<EndpointInput>) -> Self {
        Self(Arc::new(ReceiverState { input, shipments: Mutex::default() }))
    }

    /// Accepts a frame and ignores duplicates. Its batches are sent before held batches of the same sources.
    ///
    /// # Errors
    /// Returns [`ReceiveError`] if the frame must not be retried.
    pub async fn receive(&self, frame: Bytes) -> Result<ReceiveOutcome, ReceiveError> {
        let ReceiverState { input, shipments } = &*self.0;
        let mut shipments = shipments.lock().await;
        let malformed = |_: MalformedRecord| {
            input.metrics.backlog_malformed.inc();
            ReceiveError::Malformed
        };
        let header = frame::header(&frame).map_err(malformed)?;
        if shipments.is_duplicate(header)? {
            return Ok(ReceiveOutcome::Accepted);
        }
        // Decompression is slow, so it runs on a blocking thread. That fails only at process exit.
        let mut batches = spawn_blocking(move || frame::read(&frame))
            .await
            .map_err(|_| ReceiveError::Closed)?
            .map_err(malformed)?;
        if batches.iter().any(|queued| validate_batch(&queued.0).is_err()) {
            return Err(malformed(MalformedRecord));
        }
        batches.iter_mut().for_each(|queued| input.record_arrival(queued));
        match input.endpoint.adopt(batches) {
            Ok(()) => {
                shipments.record(header);
                Ok(ReceiveOutcome::Accepted)
            }
            Err(EnqueueError::Closed) => Err(ReceiveError::Closed),
            Err(_) => Ok(ReceiveOutcome::QueueFull),
        }
    }
}

/// The next expected frame number of each shipment.
#[derive(Default)]
struct Shipments(VecDeque<(u64, u32)>);

impl Shipments {
    /// Returns whether this frame was already accepted.
    fn is_duplicate(&self, header: FrameHeader) -> Result<bool, ReceiveError> {
        let next =
            self.0.iter().find(|(shipment, _)| *shipment == header.shipment).map_or(0, |(_, next)| *next);
        if header.number > next { Err(ReceiveError::OutOfSequence) } else { Ok(header.number < next) }
    }

    fn record(&mut self, header: FrameHeader) {
        let next = header.number.saturating_add(1);
        if let Some(entry) = self.0.iter_mut().find(|(shipment, _)| *shipment == header.shipment) {
            entry.1 = next;
            return;
        }
        if self.0.len() >= MAX_SHIPMENTS {
            self.0.pop_front();
        }
        self.0.push_back((header.shipment, next));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_accepted_once_and_in_sequence() {
        let mut shipments = Shipments::default();
        let header = |shipment, number| FrameHeader { shipment, number };
        assert_eq!(shipments.is_duplicate(header(7, 0)), Ok(false));
        shipments.record(header(7, 0));
        assert_eq!(shipments.is_duplicate(header(7, 0)), Ok(true));
        assert_eq!(shipments.is_duplicate(header(7, 1)), Ok(false));
        assert_eq!(shipments.is_duplicate(header(7, 2)), Err(ReceiveError::OutOfSequence));
        assert_eq!(shipments.is_duplicate(header(8, 1)), Err(ReceiveError::OutOfSequence));
    }

    #[test]
    fn tracked_shipments_are_bounded() {
        let mut shipments = Shipments::default();
        (0..2 * MAX_SHIPMENTS as u64)
            .for_each(|shipment| shipments.record(FrameHeader { shipment, number: 0 }));
        assert_eq!(shipments.0.len(), MAX_SHIPMENTS);
    }
}

//! Receives the backlog of the same endpoint on a departing node.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use delivery::Refused;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

use crate::batch::{Queued, check};
use crate::endpoint::Entrance;
use crate::frame::{self, Head, Malformed};

/// The number of shipments to remember, which limits how many nodes can leave concurrently.
const MAX_SHIPMENTS: usize = 1024;

/// Accepts frames for an endpoint, one at a time. Clones share their state.
#[derive(Clone)]
pub struct BacklogReceiver(Arc<Intake>);

struct Intake {
    entrance: Arc<Entrance>,
    shipments: Mutex<Shipments>,
}

/// The result of receiving a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Taken {
    /// The endpoint has accepted the frame, now or in an earlier attempt.
    All,
    /// The queue has no capacity. The sender should retry.
    Later,
}

/// The reason why a frame is permanently rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TakeError {
    /// The frame cannot be decoded.
    #[error("malformed backlog frame; the departing node may run a newer version")]
    Malformed,
    /// This receiver has not accepted the preceding frames.
    #[error("earlier frames are missing because this node has restarted")]
    OutOfTurn,
    /// The endpoint has stopped.
    #[error("the endpoint is closed because this node is also leaving")]
    Closed,
}

impl BacklogReceiver {
    pub(crate) fn new(entrance: Arc<Entrance>) -> Self {
        Self(Arc::new(Intake { entrance, shipments: Mutex::default() }))
    }

    /// Accepts a frame and ignores duplicates. Its batches are sent before held batches of the same sources.
    ///
    /// # Errors
    /// Returns [`TakeError`] if the frame must not be retried.
    pub async fn take(&self, frame: Bytes) -> Result<Taken, TakeError> {
        let Intake { entrance, shipments } = &*self.0;
        let mut shipments = shipments.lock().await;
        let malformed = |_: Malformed| {
            entrance.metrics.backlog_malformed.inc();
            TakeError::Malformed
        };
        let head = frame::head(&frame).map_err(malformed)?;
        if shipments.is_known(head)? {
            return Ok(Taken::All);
        }
        // Decompression is slow, so it runs on a blocking thread. That fails only at process exit.
        let batches = spawn_blocking(move || frame::read(&frame))
            .await
            .map_err(|_| TakeError::Closed)?
            .map_err(malformed)?;
        if batches.iter().any(|batch| check(batch).is_err()) {
            return Err(malformed(Malformed));
        }
        batches.iter().for_each(|batch| entrance.note_families(batch));
        match entrance.endpoint.adopt(batches.into_iter().map(Queued).collect()) {
            Ok(()) => {
                shipments.note(head);
                Ok(Taken::All)
            }
            Err(Refused::Closed) => Err(TakeError::Closed),
            Err(_) => Ok(Taken::Later),
        }
    }
}

/// The next expected frame number of each shipment.
#[derive(Default)]
struct Shipments(VecDeque<(u64, u32)>);

impl Shipments {
    /// Returns whether this frame was already accepted.
    fn is_known(&self, head: Head) -> Result<bool, TakeError> {
        let next =
            self.0.iter().find(|(shipment, _)| *shipment == head.shipment).map_or(0, |(_, next)| *next);
        if head.number > next { Err(TakeError::OutOfTurn) } else { Ok(head.number < next) }
    }

    fn note(&mut self, head: Head) {
        let next = head.number.saturating_add(1);
        if let Some(known) = self.0.iter_mut().find(|(shipment, _)| *shipment == head.shipment) {
            known.1 = next;
            return;
        }
        if self.0.len() >= MAX_SHIPMENTS {
            self.0.pop_front();
        }
        self.0.push_back((head.shipment, next));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_accepted_once_and_in_sequence() {
        let mut shipments = Shipments::default();
        let head = |shipment, number| Head { shipment, number };
        assert_eq!(shipments.is_known(head(7, 0)), Ok(false));
        shipments.note(head(7, 0));
        assert_eq!(shipments.is_known(head(7, 0)), Ok(true));
        assert_eq!(shipments.is_known(head(7, 1)), Ok(false));
        assert_eq!(shipments.is_known(head(7, 2)), Err(TakeError::OutOfTurn));
        assert_eq!(shipments.is_known(head(8, 1)), Err(TakeError::OutOfTurn));
    }

    #[test]
    fn tracked_shipments_are_bounded() {
        let mut shipments = Shipments::default();
        (0..2 * MAX_SHIPMENTS as u64).for_each(|shipment| shipments.note(Head { shipment, number: 0 }));
        assert_eq!(shipments.0.len(), MAX_SHIPMENTS);
    }
}

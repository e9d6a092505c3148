//! The rows that were written to a connection, and are still in the queue.
//!
//! A row stays queued while its batch is in doubt, so that it survives a reset or a stop. Later requests
//! cover it again, and must not write it again.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use stream_sender::{BatchState, Receipt, SentBatch};

use super::request::Row;
use crate::exporter::payload::RowId;

/// The source of a batch's state.
pub(super) enum Delivery {
    /// Its connection determines the state.
    Tracked(SentBatch),
    /// It has arrived, although its connection was reset.
    Ended(Receipt),
}

impl Delivery {
    fn state(&self) -> BatchState {
        match self {
            Self::Tracked(batch) => batch.state(),
            Self::Ended(receipt) => BatchState::Arrived(*receipt),
        }
    }
}

/// The rows at the start of a request that have arrived.
#[derive(Default)]
pub(super) struct ArrivedRows {
    pub rows: usize,
    /// How many of them the server has not confirmed.
    pub unconfirmed: usize,
}

/// The rows of a request whose connections have failed.
#[derive(Default)]
pub(super) struct BrokenRows {
    pub rows: usize,
    /// A failure that no request has reported yet.
    pub error: Option<io::Error>,
}

/// The batch of each sent row. The queue's memory limit bounds their number.
#[derive(Default)]
pub(super) struct SentRows(Mutex<HashMap<RowId, Arc<Delivery>>>);

impl SentRows {
    /// Returns the state of a row's batch, or `None` if the row has not been sent.
    pub fn state(&self, id: RowId) -> Option<BatchState> {
        self.0.lock().get(&id).map(|delivery| delivery.state())
    }

    /// Returns how many of the first rows have arrived.
    pub fn count_arrived(&self, rows: &[Row]) -> usize {
        rows.iter().take_while(|row| matches!(self.state(row.id), Some(BatchState::Arrived(_)))).count()
    }

    /// Records the rows of a batch.
    pub fn insert(&self, rows: &[&Row], delivery: Delivery) {
        let delivery = Arc::new(delivery);

        self.0.lock().extend(rows.iter().map(|row| (row.id, delivery.clone())));
    }

    /// Forgets rows that leave the queue without having arrived.
    pub fn remove(&self, rows: &[Row]) {
        let mut deliveries = self.0.lock();

        for row in rows {
            deliveries.remove(&row.id);
        }
    }

    /// Forgets the first rows that have arrived. The caller must remove them from the queue.
    pub fn take_arrived(&self, rows: &[Row]) -> ArrivedRows {
        let mut deliveries = self.0.lock();
        let mut arrived = ArrivedRows::default();

        for row in rows {
            let state = deliveries.get(&row.id).map(|delivery| delivery.state());
            let Some(BatchState::Arrived(receipt)) = state else { break };

            deliveries.remove(&row.id);
            arrived.rows += 1;
            arrived.unconfirmed += usize::from(receipt == Receipt::Unconfirmed);
        }
        arrived
    }

    /// Forgets the rows whose connections have failed, so that they are sent again.
    pub fn take_broken(&self, rows: &[Row]) -> BrokenRows {
        let mut deliveries = self.0.lock();
        let mut broken = BrokenRows::default();

        // A row without a message was in doubt when its request was built. The next request handles it.
        for row in rows.iter().filter(|row| row.message.is_some()) {
            let Some(Delivery::Tracked(batch)) = deliveries.get(&row.id).map(Arc::as_ref) else { continue };
            if batch.state() != BatchState::Broken {
                continue;
            }

            broken.rows += 1;
            broken.error = broken.error.or_else(|| Some(batch.take_failure()?.error));
            deliveries.remove(&row.id);
        }
        broken
    }
}

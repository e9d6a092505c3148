//! A mock receiver that stores OpenTelemetry data.

use std::sync::Arc;

use model::flow::{Capacity, Consume, QueueControl, Visitor};
use otlp::{Kind, Otlp, Telemetry};
use parking_lot::Mutex;

use crate::MockQueue;

/// Stores telemetry in order. Clones share their state.
#[derive(Clone, Default)]
pub struct CollectedTelemetry {
    telemetry: Arc<Mutex<Vec<Telemetry>>>,
    queue: MockQueue,
}

impl CollectedTelemetry {
    /// Creates a receiver that delegates capacity checks and control calls to `queue`.
    #[must_use]
    pub fn with(queue: MockQueue) -> Self {
        Self { telemetry: Arc::default(), queue }
    }

    /// Returns the queue that records control calls.
    #[must_use]
    pub fn queue(&self) -> &MockQueue {
        &self.queue
    }

    /// Removes and returns the stored telemetry.
    #[must_use]
    pub fn take(&self) -> Vec<Telemetry> {
        std::mem::take(&mut self.telemetry.lock())
    }

    /// Returns the number of stored spans, data points and log records.
    #[must_use]
    pub fn items(&self) -> usize {
        self.telemetry.lock().iter().map(Telemetry::items).sum()
    }
}

impl Consume<Otlp> for CollectedTelemetry {
    fn consume(&self, telemetry: Telemetry) {
        if QueueControl::capacity(&self.queue) == Capacity::Available {
            self.telemetry.lock().push(telemetry.with_origin_and_receipt(None, &model::Receipt::default()));
        }
    }

    fn walk(&self, _: Kind, visitor: &mut dyn Visitor) {
        visitor.queue(&self.queue);
    }
}

//! The telemetry that waits in memory to be written.
//!
//! A receipt that fails makes its source send the data again, to all of its outputs. The buffer therefore
//! holds each receipt until the data is written, is in the backlog on disk, or is dropped and counted.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use model::DropCause;
use model::flow::{Capacity, Consume, QueueControl, Signal as _, Visitor};
use otlp::{Kind, Otlp, Telemetry};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::metrics::Metrics;
use super::pass::{Destination, WriteReport};

/// The amount of unwritten data at which sources get backpressure, unless the memory limit is small.
const BACKPRESSURE_BYTES: usize = 16 << 20;
/// Data beyond this multiple of that amount is dropped. Only a source that cannot wait, or that has another
/// output with capacity, reaches it.
const DROP_FACTOR: usize = 4;
/// The memory that a waiting batch takes in addition to its data.
const OVERHEAD: usize = 256;

/// The state that the input shares with the task that writes.
pub(super) struct Buffer {
    /// Oldest first.
    pending: Mutex<Vec<Telemetry>>,
    /// The size of the pending data, including what is being written.
    bytes: AtomicUsize,
    backpressure_bytes: usize,
    pub has_data: Notify,
    metrics: Metrics,
}

/// The input of the exporter.
pub(super) struct Input(pub Arc<Buffer>);

impl Consume<Otlp> for Input {
    fn consume(&self, telemetry: Telemetry) {
        let buffer = &self.0;
        if buffer.bytes.load(Ordering::Relaxed) >= buffer.backpressure_bytes * DROP_FACTOR {
            buffer.metrics.dropped.add(telemetry.kind(), telemetry.items());
            return reject(telemetry, "the buffer of otelcol.exporter.file is full");
        }

        buffer.bytes.fetch_add(memory_of(&telemetry), Ordering::Relaxed);
        buffer.pending.lock().push(telemetry);
        buffer.has_data.notify_one();
    }

    fn walk(&self, _: Kind, visitor: &mut dyn Visitor) {
        visitor.queue(&*self.0);
    }
}

impl QueueControl for Buffer {
    fn capacity(&self) -> Capacity {
        let is_full = self.bytes.load(Ordering::Relaxed) >= self.backpressure_bytes;
        if is_full { Capacity::Full } else { Capacity::Available }
    }
}

impl Buffer {
    /// Creates an empty buffer.
    pub fn new(metrics: Metrics) -> Self {
        Self {
            pending: Mutex::default(),
            bytes: AtomicUsize::new(0),
            backpressure_bytes: BACKPRESSURE_BYTES.min(memory::budget().share(32)),
            has_data: Notify::new(),
            metrics,
        }
    }

    /// Passes the pending data to the destination, and keeps what it cannot accept. Blocks.
    pub fn write_to(&self, destination: &mut Destination) -> WriteReport {
        let pending = std::mem::take(&mut *self.pending.lock());
        let taken_bytes = pending.iter().map(memory_of).sum();

        let (remaining, report) = destination.write(pending, &self.metrics);

        self.bytes.fetch_add(remaining.iter().map(memory_of).sum(), Ordering::Relaxed);
        self.bytes.fetch_sub(taken_bytes, Ordering::Relaxed);
        self.pending.lock().splice(..0, remaining);
        report
    }

    /// Removes the data that could not be written, and counts it as failed.
    pub fn take_unwritten(&self) -> Vec<Telemetry> {
        let unwritten = std::mem::take(&mut *self.pending.lock());
        unwritten.iter().for_each(|telemetry| self.metrics.failed.add(telemetry.kind(), telemetry.items()));
        unwritten
    }
}

/// Drops telemetry without making its source rewind. A client that waits for the result gets 503.
pub(super) fn reject(telemetry: Telemetry, cause: &str) {
    let rejection = DropCause::overflow(cause);
    telemetry.parts().iter().for_each(|part| part.receipt.reject(&rejection));
    Otlp::acknowledge(telemetry);
}

fn memory_of(telemetry: &Telemetry) -> usize {
    telemetry.len() + OVERHEAD
}

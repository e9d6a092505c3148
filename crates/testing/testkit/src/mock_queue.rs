//! A mock queue at the end of a pipeline, which stores all samples and has a configurable capacity.

use std::sync::Arc;

use model::flow::{Capacity, Consume, QueueControl, Samples, Signal as _, Visitor};
use model::{Batch, LayoutBuilder};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;

/// Stores batches in order and records control calls. Clones share their state.
#[derive(Clone, Default)]
pub struct MockQueue(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    next_batch: Notify,
}

#[derive(Default)]
struct State {
    batches: Vec<Batch>,
    capacity: Option<Capacity>,
    calls: Vec<String>,
}

impl MockQueue {
    /// Sets the reported capacity. Without capacity, incoming data is dropped as by a real queue.
    pub fn set_capacity(&self, capacity: Capacity) {
        self.0.state.lock().capacity = Some(capacity);
    }

    /// Removes and returns the stored batches, in order.
    pub fn take(&self) -> Vec<Batch> {
        std::mem::take(&mut self.0.state.lock().batches)
    }

    /// Returns the stored batches without removing them.
    #[must_use]
    pub fn batches(&self) -> Vec<Batch> {
        self.0.state.lock().batches.clone()
    }

    /// Returns a future for the next batch. Check the stored batches between this call and awaiting it.
    pub fn next_batch(&self) -> Notified<'_> {
        self.0.next_batch.notified()
    }

    /// Returns the number of flush calls.
    #[must_use]
    pub fn flushes(&self) -> usize {
        self.calls().iter().filter(|call| *call == "flush").count()
    }

    /// Returns the number of stored batches.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.state.lock().batches.len()
    }

    /// Whether no batch is stored.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of stored samples.
    #[must_use]
    pub fn samples(&self) -> usize {
        self.0.state.lock().batches.iter().map(Batch::len).sum()
    }

    /// The last value of a metric.
    #[must_use]
    pub fn value(&self, metric: &str) -> Option<f64> {
        let state = self.0.state.lock();
        let newest = state.batches.iter().rev();
        newest
            .flat_map(|batch| batch.iter().filter(|(series, ..)| series.metric_name() == metric).last())
            .map(|(_, _, value)| value)
            .next()
    }

    /// Returns all batches and control calls in order, such as `batch 1000`, `pause 7`, `resume 7` and
    /// `flush`.
    #[must_use]
    pub fn calls(&self) -> Vec<String> {
        self.0.state.lock().calls.clone()
    }
}

impl Consume<Samples> for MockQueue {
    fn consume(&self, mut batch: Batch) {
        Samples::take_receipt(&mut batch).acknowledge();
        let mut state = self.0.state.lock();
        if state.capacity.is_none_or(|capacity| capacity == Capacity::Available) {
            state.calls.push(format!("batch {}", batch.timestamp));
            state.batches.push(batch);
            self.0.next_batch.notify_one();
        }
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.queue(self);
    }
}

impl QueueControl for MockQueue {
    fn capacity(&self) -> Capacity {
        self.0.state.lock().capacity.unwrap_or(Capacity::Available)
    }

    fn flush(&self) {
        self.0.state.lock().calls.push("flush".to_owned());
    }

    fn pause(&self, source: u64) {
        self.0.state.lock().calls.push(format!("pause {source}"));
    }

    fn resume(&self, source: u64) {
        self.0.state.lock().calls.push(format!("resume {source}"));
    }
}

/// A batch of one series.
#[must_use]
pub fn batch() -> Batch {
    samples(1, 1000, &[1.0])
}

/// A batch of the series `m0`, `m1`, …
#[must_use]
pub fn samples(source: u64, timestamp: i64, values: &[f64]) -> Batch {
    let mut layout = LayoutBuilder::default();
    for number in 0..values.len() {
        layout.push([("__name__", &*format!("m{number}"))].into_iter()).unwrap();
    }
    Batch::new(source, Arc::new(layout.finish()), timestamp, values)
}

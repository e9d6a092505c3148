//! Buffers data while an endpoint is being replaced, as after a password rotation, when the old queue is
//! closed and the new one is not open yet.

use std::sync::Arc;
use std::time::Duration;

use model::flow::{Capacity, Consume, Downstream as _, Owned, QueueControl, Visitor};
use model::{DropCause, Receipt};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::outputs::Unqueued;

/// An endpoint that has not started in this time counts as full, so that senders stop waiting for it. The
/// longest regular wait is for the transfer of an impaired endpoint's backlog.
const START_TIMEOUT: Duration = Duration::from_secs(12);

/// A buffer that replaces an endpoint until it has started.
pub(crate) struct ReplacementBuffer<S: Owned> {
    state: Mutex<State<S>>,
    /// The maximum number of buffered rows.
    max_rows: usize,
    /// Counts the data that is dropped because the buffer is full.
    dropped: Unqueued,
    created_at: Instant,
}

enum State<S: Owned> {
    Buffering { buffered: Vec<Buffered<S>>, rows: usize },
    Forwarding(Arc<dyn Consume<S>>),
}

enum Buffered<S: Owned> {
    Data(S::OwnedData),
    Pause(u64),
    Resume(u64),
}

impl<S: Owned> Buffered<S> {
    fn data(self) -> Option<S::OwnedData> {
        if let Self::Data(data) = self { Some(data) } else { None }
    }

    fn replay(self, successor: &Arc<dyn Consume<S>>) {
        match self {
            Self::Data(data) => successor.consume(data),
            Self::Pause(source) => for_each_queue(successor, |queue| queue.pause(source)),
            Self::Resume(source) => for_each_queue(successor, |queue| queue.resume(source)),
        }
    }
}

impl<S: Owned> ReplacementBuffer<S> {
    pub(crate) fn new(max_rows: usize, dropped: Unqueued) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(State::Buffering { buffered: Vec::new(), rows: 0 }),
            max_rows,
            dropped,
            created_at: Instant::now(),
        })
    }

    /// Replays everything to the endpoint in order. Data that arrives later is forwarded to it as well.
    pub(crate) fn forward_to(&self, successor: Arc<dyn Consume<S>>) {
        let mut state = self.state.lock();
        if let State::Buffering { buffered, .. } =
            std::mem::replace(&mut *state, State::Forwarding(successor.clone()))
        {
            buffered.into_iter().for_each(|entry| entry.replay(&successor));
        }
    }

    /// Drops the data of an endpoint that was removed before it started, so that no source sends it again.
    pub(crate) fn abandon(&self) {
        self.drop_data(|data| S::acknowledge(data));
    }

    fn is_overdue(&self) -> bool {
        self.created_at.elapsed() >= START_TIMEOUT
    }

    fn drop_data(&self, dispose: fn(S::OwnedData)) {
        let State::Buffering { buffered, rows } = &mut *self.state.lock() else { return };
        let lost = std::mem::take(rows);
        if lost > 0 {
            tracing::warn!(
                lost,
                unit = S::ITEMS.name(),
                "dropped buffered data of an endpoint that never started"
            );
        }

        for data in buffered.drain(..).filter_map(Buffered::data) {
            self.dropped.record::<S>(&data);
            dispose(data);
        }
    }

    /// Buffers a pause or resume request. The endpoint may have started since the caller looked up its queue.
    fn push_control(&self, entry: Buffered<S>) {
        match &mut *self.state.lock() {
            State::Buffering { buffered, .. } => buffered.push(entry),
            State::Forwarding(successor) => entry.replay(successor),
        }
    }
}

/// Calls `action` on every queue of the successor.
fn for_each_queue<S: Owned>(successor: &Arc<dyn Consume<S>>, mut action: impl FnMut(&dyn QueueControl)) {
    S::KINDS.iter().for_each(|kind| successor.for_each_queue(*kind, &mut action));
}

/// Data remains only if the component stops before the endpoint has started. Sources that keep their data
/// send it again after a restart.
impl<S: Owned> Drop for ReplacementBuffer<S> {
    fn drop(&mut self) {
        self.drop_data(|data| S::discard_as_lost(data));
    }
}

impl<S: Owned> Consume<S> for ReplacementBuffer<S> {
    fn consume(&self, data: S::OwnedData) {
        let count = S::count(&data);
        let is_futile = S::receipts(&data).any(Receipt::is_awaited) && self.is_overdue();
        match &mut *self.state.lock() {
            // As with a full queue, the source must not send the data to its other receivers again.
            State::Buffering { rows, .. } if is_futile || *rows + count > self.max_rows => {
                self.dropped.record::<S>(&data);
                let rejection = DropCause::overflow("the endpoint has not started");
                S::receipts(&data).for_each(|receipt| receipt.reject(&rejection));
                S::acknowledge(data);
            }
            State::Buffering { buffered, rows } => {
                *rows += count;
                buffered.push(Buffered::Data(data));
            }
            State::Forwarding(successor) => successor.consume(data),
        }
    }

    fn walk(&self, kind: S::Kind, visitor: &mut dyn Visitor) {
        let successor = match &*self.state.lock() {
            State::Buffering { .. } => None,
            State::Forwarding(successor) => Some(successor.clone()),
        };
        match successor {
            Some(successor) => successor.walk(kind, visitor),
            None => visitor.queue(self),
        }
    }
}

/// Represents the endpoint's queue until the endpoint starts.
impl<S: Owned> QueueControl for ReplacementBuffer<S> {
    fn capacity(&self) -> Capacity {
        match &*self.state.lock() {
            State::Buffering { rows, .. } if *rows > self.max_rows / 2 || self.is_overdue() => Capacity::Full,
            _ => Capacity::Available,
        }
    }

    fn pause(&self, source: u64) {
        self.push_control(Buffered::Pause(source));
    }

    fn resume(&self, source: u64) {
        self.push_control(Buffered::Resume(source));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::Batch;
    use model::flow::Samples;
    use testkit::{MockQueue, samples};

    #[test]
    fn successor_receives_buffered_and_later_data_in_order() {
        let dropped = Unqueued::new(&self_metrics::Metrics::detached()).unwrap();
        let buffer = ReplacementBuffer::<Samples>::new(2, dropped.clone());
        let successor = MockQueue::default();
        buffer.for_each_queue((), |queue| queue.pause(7));
        buffer.consume(samples(1, 1, &[0.0]));
        buffer.consume(samples(1, 1, &[0.0; 2]));
        assert_eq!(dropped.get(), 1, "the second batch exceeds the limit");
        buffer.for_each_queue((), |queue| queue.resume(7));
        buffer.forward_to(Arc::new(successor.clone()));
        buffer.consume(samples(1, 2, &[0.0]));
        buffer.pause(8);
        assert_eq!(successor.calls(), ["pause 7", "batch 1", "resume 7", "batch 2", "pause 8"]);
        drop(buffer);
        assert_eq!(dropped.get(), 1, "no data remained in the buffer");
    }

    #[test]
    fn source_repeats_buffered_data_only_after_the_component_has_stopped() {
        let results = Arc::new(Mutex::new(Vec::new()));
        let tracked = || {
            let results = results.clone();
            let receipt = Receipt::new(move |is_acknowledged| results.lock().push(is_acknowledged));
            Batch { receipt, ..samples(1, 1, &[0.0]) }
        };
        let dropped = Unqueued::new(&self_metrics::Metrics::detached()).unwrap();
        let buffer = ReplacementBuffer::<Samples>::new(1, dropped.clone());

        buffer.consume(tracked());
        buffer.consume(tracked());
        assert_eq!(*results.lock(), [true], "the second item exceeds the limit");

        buffer.abandon();
        assert_eq!(*results.lock(), [true, true]);

        buffer.consume(tracked());
        drop(buffer);
        assert_eq!(*results.lock(), [true, true, false]);
        assert_eq!(dropped.get(), 3);
    }

    #[test]
    fn data_for_endpoint_that_never_started_is_counted_as_dropped() {
        let dropped = Unqueued::new(&self_metrics::Metrics::detached()).unwrap();
        let buffer = ReplacementBuffer::<Samples>::new(10, dropped.clone());
        buffer.for_each_queue((), |queue| queue.pause(1));
        buffer.consume(samples(1, 1, &[0.0]));
        buffer.consume(samples(1, 2, &[0.0]));
        drop(buffer);
        assert_eq!(dropped.get(), 2);
    }
}

//! Buffers data while an endpoint is being replaced, as after a password rotation, when the old queue is
//! closed and the new one is not open yet.

use std::sync::Arc;

use model::flow::{Consume, Downstream as _, Owned, QueueControl, Room};
use parking_lot::Mutex;
use prometheus::IntCounter;

/// A buffer that replaces an endpoint until it has started.
pub(crate) struct Gap<S: Owned> {
    state: Mutex<State<S>>,
    /// The maximum number of buffered rows.
    max_rows: usize,
    /// Counts the data that is dropped because the buffer is full.
    dropped: IntCounter,
}

enum State<S: Owned> {
    Waiting { kept: Vec<Kept<S>>, rows: usize },
    Over(Arc<dyn Consume<S>>),
}

enum Kept<S: Owned> {
    Data(S::Kept),
    Pause(u64),
    Resume(u64),
}

impl<S: Owned> Kept<S> {
    fn data(self) -> Option<S::Kept> {
        if let Self::Data(data) = self { Some(data) } else { None }
    }
}

impl<S: Owned> Gap<S> {
    pub(crate) fn new(max_rows: usize, dropped: IntCounter) -> Arc<Self> {
        Arc::new(Self { state: Mutex::new(State::Waiting { kept: Vec::new(), rows: 0 }), max_rows, dropped })
    }

    /// Replays everything to the endpoint in order. Data that arrives later is forwarded to it as well.
    pub(crate) fn end(&self, successor: Arc<dyn Consume<S>>) {
        let mut state = self.state.lock();
        if let State::Waiting { kept, .. } = std::mem::replace(&mut *state, State::Over(successor.clone())) {
            for one in kept {
                match one {
                    Kept::Data(data) => successor.consume(data),
                    Kept::Pause(source) => each(&successor, |queue| queue.pause(source)),
                    Kept::Resume(source) => each(&successor, |queue| queue.resume(source)),
                }
            }
        }
    }

    /// Buffers a pause or resume request.
    fn note(&self, what: Kept<S>) {
        if let State::Waiting { kept, .. } = &mut *self.state.lock() {
            kept.push(what);
        }
    }
}

/// Calls `act` on every queue of the successor.
fn each<S: Owned>(successor: &Arc<dyn Consume<S>>, mut act: impl FnMut(&dyn QueueControl)) {
    S::KINDS.iter().for_each(|kind| successor.each(*kind, &mut act));
}

/// Data remains only if the endpoint was removed before it ever started.
impl<S: Owned> Drop for Gap<S> {
    fn drop(&mut self) {
        let State::Waiting { kept, rows } = self.state.get_mut() else { return };
        if *rows > 0 {
            tracing::warn!(
                lost = *rows,
                unit = S::ITEMS,
                "dropped buffered data of an endpoint that never started"
            );
        }
        for data in kept.drain(..).filter_map(Kept::data) {
            self.dropped.inc();
            S::lose(data);
        }
    }
}

impl<S: Owned> Consume<S> for Gap<S> {
    fn consume(&self, data: S::Kept) {
        let count = S::count(&data);
        match &mut *self.state.lock() {
            State::Waiting { rows, .. } if *rows + count > self.max_rows => {
                self.dropped.inc();
                S::lose(data);
            }
            State::Waiting { kept, rows } => {
                *rows += count;
                kept.push(Kept::Data(data));
            }
            State::Over(successor) => successor.consume(data),
        }
    }

    fn queues(&self, kind: S::Kind, visit: &mut dyn FnMut(&dyn QueueControl)) {
        let successor = match &*self.state.lock() {
            State::Waiting { .. } => None,
            State::Over(successor) => Some(successor.clone()),
        };
        match successor {
            Some(successor) => successor.queues(kind, visit),
            None => visit(self),
        }
    }
}

/// Represents the endpoint's queue until the endpoint starts.
impl<S: Owned> QueueControl for Gap<S> {
    fn room(&self) -> Room {
        match &*self.state.lock() {
            State::Waiting { rows, .. } if *rows > self.max_rows / 2 => Room::Full,
            _ => Room::Free,
        }
    }

    /// The successor may require senders to wait. If it does not, it settles their receipts when it starts.
    fn is_durable(&self) -> bool {
        true
    }

    fn flush(&self) {}

    fn pause(&self, source: u64) {
        self.note(Kept::Pause(source));
    }

    fn resume(&self, source: u64) {
        self.note(Kept::Resume(source));
    }

    fn is_acknowledged(&self, _: u64) -> bool {
        false // the old queue may still have this source's data on disk
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::flow::Samples;
    use testkit::{Collected, samples};

    #[test]
    fn successor_receives_buffered_and_later_data_in_order() {
        let dropped = IntCounter::new("dropped", "Dropped.").unwrap();
        let gap = Gap::<Samples>::new(2, dropped.clone());
        let successor = Collected::default();
        gap.each((), |queue| queue.pause(7));
        gap.consume(samples(1, 1, &[0.0]));
        gap.consume(samples(1, 1, &[0.0; 2]));
        assert_eq!(dropped.get(), 1, "the second batch exceeds the limit");
        gap.each((), |queue| queue.resume(7));
        assert!(!QueueControl::is_acknowledged(&*gap, 1));
        gap.end(Arc::new(successor.clone()));
        gap.consume(samples(1, 2, &[0.0]));
        assert_eq!(successor.asked(), ["pause 7", "batch 1", "resume 7", "batch 2"]);
        drop(gap);
        assert_eq!(dropped.get(), 1, "no data remained in the buffer");
    }

    #[test]
    fn senders_wait_while_endpoint_is_replaced() {
        let gap = Gap::<Samples>::new(10, IntCounter::new("dropped", "Dropped.").unwrap());
        assert!(model::flow::Downstream::is_durable(&*gap, ()));
        gap.end(Arc::new(Collected::default()));
        assert!(!model::flow::Downstream::is_durable(&*gap, ()));
    }

    #[test]
    fn data_for_endpoint_that_never_started_is_counted_as_dropped() {
        let dropped = IntCounter::new("dropped", "Dropped.").unwrap();
        let gap = Gap::<Samples>::new(10, dropped.clone());
        gap.each((), |queue| queue.pause(1));
        gap.consume(samples(1, 1, &[0.0]));
        gap.consume(samples(1, 2, &[0.0]));
        drop(gap);
        assert_eq!(dropped.get(), 2);
    }
}

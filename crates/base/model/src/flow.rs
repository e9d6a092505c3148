//! The data flow between components, for all signals: a synchronous call downstream, and a capacity query
//! that reaches the queues at the end of the pipeline.
//!
//! Transforms run in the caller's task. A source that can wait checks for capacity first. Forwarded data
//! cannot be rejected, so a retry never delivers it twice to one of several receivers.

use crate::{Batch, Content, ItemRef};

/// A type of data that components forward.
pub trait Signal: Sized + 'static {
    /// The name of the signal's receiver type in messages, such as `MetricsReceiver`.
    const RECEIVER: &'static str;
    /// The name of the signal's items in messages, such as `samples`.
    const ITEMS: &'static str;
    /// The item name for each kind of the signal. The web UI counts the kinds separately.
    const ITEMS_BY_WAY: &'static [&'static str] = &[Self::ITEMS];
    /// The names of the fan-out metrics: latency, forwarded items, and items for receivers that have stopped.
    /// They match Alloy's names where Alloy has the metric.
    const FANOUT: [&'static str; 3];
    /// The unit of data that is forwarded. Clones share the content.
    type Data<'a>: Clone;
    /// Selects one of the signal's pipelines, or `()` if it has only one.
    type Kind: Copy + PartialEq + Send + Sync;

    /// Returns the kind of the data.
    fn kind(data: &Self::Data<'_>) -> Self::Kind;

    /// Returns the index of a kind in [`Signal::ITEMS_BY_WAY`].
    fn way(_kind: Self::Kind) -> usize {
        0
    }

    /// Returns the number of samples, lines or other items.
    fn count(data: &Self::Data<'_>) -> usize;

    /// Iterates over the items for live debugging. Signals that are internal to a component yield nothing.
    fn items<'a, 'b: 'a>(_data: &'a Self::Data<'b>) -> impl Iterator<Item = ItemRef<'a>> {
        std::iter::empty()
    }

    /// Splits the data into the items before an index, the item itself and the items after it. Returns `None`
    /// if splitting would be costly.
    fn around<'a: 'a>(_data: &Self::Data<'a>, _at: usize) -> Option<[Self::Data<'a>; 3]> {
        None
    }

    /// Discards data that has no consumer, and acknowledges its receipts.
    fn settle(data: Self::Data<'_>) {
        drop(data);
    }

    /// Discards data that cannot be accepted now, and fails its receipts.
    fn lose(data: Self::Data<'_>) {
        drop(data);
    }
}

/// A signal whose data borrows nothing from the sender and so can be stored.
pub trait Owned: for<'a> Signal<Data<'a> = <Self as Owned>::Kept> {
    /// All kinds of the signal.
    const KINDS: &'static [Self::Kind];
    /// The owned data type.
    type Kept: Clone + Send + 'static;
}

/// A consumer of a signal.
pub trait Consume<S: Signal>: Send + Sync {
    /// Processes the data in the caller's task. Never blocks and never rejects data.
    fn consume(&self, data: S::Data<'_>);

    /// Visits every queue that data of this kind reaches. There is no default, so that no implementation can
    /// omit it.
    fn queues(&self, kind: S::Kind, visit: &mut dyn FnMut(&dyn QueueControl));
}

/// The control interface of a queue. Only types that buffer data implement it.
pub trait QueueControl {
    /// Returns whether the queue has capacity.
    fn room(&self) -> Room;

    /// Returns whether the queue acknowledges a receipt only once the data is delivered or on disk.
    fn is_durable(&self) -> bool;

    /// Sends the buffered data without waiting for more.
    fn flush(&self);

    /// Holds back further data from `source`, because another node still has earlier data of that source to
    /// send, and receivers reject out-of-order data. Calling it again while paused makes the data received so
    /// far the data that must be acknowledged.
    fn pause(&self, source: u64);

    /// Sends the data of `source` that was held back.
    fn resume(&self, source: u64);

    /// Returns whether the receiver has accepted or rejected all data from `source` before the last
    /// [`QueueControl::pause`]. Always true after the queue has stopped.
    fn is_acknowledged(&self, source: u64) -> bool;

    /// Whether this is a [`Passage`], whose [`Room::Full`] does not describe a queue.
    fn is_passage(&self) -> bool {
        false
    }

    /// Reports that a source rejected a request with this many items for lack of capacity.
    fn count_rejected(&self, _items: usize) {}
}

/// A placeholder for an unavailable queue, which always reports the same capacity.
#[derive(Clone, Copy, Debug)]
pub struct NoQueue(pub Room);

impl QueueControl for NoQueue {
    fn room(&self) -> Room {
        self.0
    }

    fn is_durable(&self) -> bool {
        false
    }

    fn flush(&self) {}

    fn pause(&self, _: u64) {}

    fn resume(&self, _: u64) {}

    fn is_acknowledged(&self, _: u64) -> bool {
        true
    }
}

/// A transient buffer in front of queues, such as a batch that is being filled. It adds no capacity:
/// backpressure is determined by the downstream queues.
pub struct Passage<'a> {
    /// Whether the buffer blocks all sources.
    pub is_blocked: bool,
    /// Forwards the buffered data.
    pub flush: &'a dyn Fn(),
}

impl Passage<'_> {
    /// Implements [`Consume::queues`] for the buffer and the consumer `behind` it.
    pub fn queues<S: Signal>(
        &self,
        behind: &(impl Consume<S> + ?Sized),
        kind: S::Kind,
        visit: &mut dyn FnMut(&dyn QueueControl),
    ) {
        // Visit the buffer before the queues, because flushing it fills them. Without queues, skip it unless
        // it is blocked, because it would count as the only queue.
        let mut unseen = Some(self);
        behind.queues(kind, &mut |queue| {
            unseen.take().inspect(|passage| visit(*passage));
            visit(queue);
        });
        unseen.filter(|passage| passage.is_blocked).inspect(|passage| visit(*passage));
    }
}

impl QueueControl for Passage<'_> {
    fn room(&self) -> Room {
        if self.is_blocked { Room::Blocked } else { Room::Full }
    }

    fn is_durable(&self) -> bool {
        false
    }

    fn flush(&self) {
        (self.flush)();
    }

    fn is_passage(&self) -> bool {
        true
    }

    fn pause(&self, _: u64) {}

    fn resume(&self, _: u64) {}

    fn is_acknowledged(&self, _: u64) -> bool {
        true
    }
}

/// The capacity state of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Room {
    /// The queue accepts more data.
    #[error("capacity is available")]
    Free,
    /// The queue would drop and count further data. This does not block other queues.
    #[error("a downstream queue is full")]
    Full,
    /// The queue blocks all sources.
    #[error("a downstream queue is closed or is applying backpressure")]
    Blocked,
}

impl Room {
    /// Combines the states of parallel queues: blocked if any is blocked, and full only if all are full.
    pub fn of_all(rooms: impl IntoIterator<Item = Self>) -> Self {
        rooms.into_iter().reduce(Self::beside).unwrap_or(Self::Free)
    }

    fn beside(self, other: Self) -> Self {
        match (self, other) {
            (Self::Blocked, _) | (_, Self::Blocked) => Self::Blocked,
            (Self::Full, Self::Full) => Self::Full,
            _ => Self::Free,
        }
    }
}

/// Queries over all queues downstream of a consumer. The blanket implementation ensures that all consumers
/// aggregate them in the same way.
pub trait Downstream<S: Signal>: Consume<S> {
    /// [`Room::Blocked`] if any queue is blocked, [`Room::Full`] only if all are full, else [`Room::Free`].
    fn room(&self, kind: S::Kind) -> Room {
        let mut all: Option<Room> = None;
        self.queues(kind, &mut |queue| {
            let room = queue.room();
            all = Some(all.map_or(room, |all| all.beside(room)));
        });
        all.unwrap_or(Room::Free)
    }

    /// Whether any queue is durable.
    fn is_durable(&self, kind: S::Kind) -> bool {
        let mut durable = false;
        self.queues(kind, &mut |queue| durable |= queue.is_durable());
        durable
    }

    /// Returns whether [`QueueControl::is_acknowledged`] is true for all queues.
    fn is_acknowledged(&self, kind: S::Kind, source: u64) -> bool {
        let mut all = true;
        self.queues(kind, &mut |queue| all = all && queue.is_acknowledged(source));
        all
    }

    /// Calls `act` for every queue, for example to flush, pause or resume it.
    fn each(&self, kind: S::Kind, mut act: impl FnMut(&dyn QueueControl)) {
        self.queues(kind, &mut |queue| act(queue));
    }
}

impl<S: Signal, C: Consume<S> + ?Sized> Downstream<S> for C {}

/// The metrics signal.
pub struct Samples;

impl Signal for Samples {
    const RECEIVER: &'static str = "MetricsReceiver";
    const ITEMS: &'static str = "samples";
    const FANOUT: [&'static str; 3] = [
        "prometheus_fanout_latency",
        "prometheus_forwarded_samples_total",
        "collector_refused_samples_total",
    ];
    type Data<'a> = Batch;
    type Kind = ();

    fn kind(_: &Batch) {}

    fn count(batch: &Batch) -> usize {
        batch.len()
    }

    fn items<'a, 'b: 'a>(batch: &'a Batch) -> impl Iterator<Item = ItemRef<'a>> {
        let histogram = |row| batch.details.as_deref()?.histogram(row);
        let samples = if batch.is_exemplars_only() { 0 } else { batch.len() };
        batch.iter().take(samples).enumerate().map(move |(row, (series, time, value))| {
            let content = match histogram(row as u32) {
                Some(histogram) => Content::Histogram { count: histogram.counts.total(), sum: histogram.sum },
                None => Content::Value(value),
            };
            ItemRef::new(time, series.iter(), &[], content)
        })
    }
}

impl Owned for Samples {
    const KINDS: &'static [()] = &[()];
    type Kept = Batch;
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Queue(Room, bool);

    impl QueueControl for Queue {
        fn room(&self) -> Room {
            self.0
        }

        fn is_durable(&self) -> bool {
            self.1
        }

        fn flush(&self) {}

        fn pause(&self, _: u64) {}

        fn resume(&self, _: u64) {}

        fn is_acknowledged(&self, _: u64) -> bool {
            self.1
        }
    }

    struct Way(Vec<Queue>);

    impl Consume<Samples> for Way {
        fn consume(&self, _: Batch) {}

        fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
            self.0.iter().for_each(|queue| visit(queue));
        }
    }

    #[test]
    fn capacity_is_full_if_all_are_full_and_blocked_if_any_is() {
        let room = |rooms: &[Room]| Way(rooms.iter().map(|room| Queue(*room, false)).collect()).room(());
        assert_eq!(room(&[]), Room::Free);
        assert_eq!(room(&[Room::Full, Room::Free]), Room::Free);
        assert_eq!(room(&[Room::Full, Room::Full]), Room::Full);
        assert_eq!(room(&[Room::Free, Room::Blocked, Room::Full]), Room::Blocked);
    }

    #[test]
    fn transient_buffer_reports_downstream_capacity() {
        struct Through(bool, Way);
        impl Consume<Samples> for Through {
            fn consume(&self, _: Batch) {}

            fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
                Passage { is_blocked: self.0, flush: &|| {} }.queues(&self.1, (), visit);
            }
        }
        let way = |rooms: &[Room]| Way(rooms.iter().map(|room| Queue(*room, false)).collect());
        for rooms in [&[][..], &[Room::Free], &[Room::Full], &[Room::Full, Room::Free], &[Room::Blocked]] {
            assert_eq!(Through(false, way(rooms)).room(()), way(rooms).room(()), "{rooms:?}");
            assert_eq!(Through(true, way(rooms)).room(()), Room::Blocked);
        }
    }

    #[test]
    fn durability_needs_one_queue_and_acknowledgment_needs_all() {
        let way = Way(vec![Queue(Room::Free, true), Queue(Room::Free, false)]);
        assert!(way.is_durable(()) && !way.is_acknowledged((), 1));
        assert!(!Way(vec![]).is_durable(()) && Way(vec![]).is_acknowledged((), 1));
    }
}

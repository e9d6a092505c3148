//! How components hand data on, whatever kind of data it is: a synchronous call downstream, and a question
//! that goes to the queues at the end of the way.
//!
//! Transforms run in the caller's task. A source that can wait asks for room first; what was handed on can't
//! be refused, so of several receivers none gets anything twice.

use crate::{Batch, Content, ItemRef};

/// A kind of data that components hand on.
pub trait Signal: Sized + 'static {
    /// The name of its receivers in messages: `MetricsReceiver`.
    const RECEIVER: &'static str;
    /// What it consists of, in messages: `samples`.
    const ITEMS: &'static str;
    /// The same for each of its ways, where they differ: pages count them apart.
    const ITEMS_BY_WAY: &'static [&'static str] = &[Self::ITEMS];
    /// The metrics of its fan-outs: latency, items that went on, items for receivers that had ended. Alloy's
    /// names where it has them.
    const FANOUT: [&'static str; 3];
    /// What is handed on at a time. A clone shares the content.
    type Data<'a>: Clone;
    /// Which of several ways the data goes; `()` where there is one.
    type Kind: Copy + PartialEq + Send + Sync;

    /// Which way this goes.
    fn kind(data: &Self::Data<'_>) -> Self::Kind;

    /// The place of a way in [`Signal::ITEMS_BY_WAY`].
    fn way(_kind: Self::Kind) -> usize {
        0
    }

    /// How many samples, lines or items these are.
    fn count(data: &Self::Data<'_>) -> usize;

    /// The items one by one, for live debugging; none of what only passes inside of a component.
    fn items<'a, 'b: 'a>(_data: &'a Self::Data<'b>) -> impl Iterator<Item = ItemRef<'a>> {
        std::iter::empty()
    }

    /// What comes before an item, the item alone, and what comes after it; `None` if taking them apart has a
    /// price.
    fn around<'a: 'a>(_data: &Self::Data<'a>, _at: usize) -> Option<[Self::Data<'a>; 3]> {
        None
    }

    /// Nobody wants it: settles the receipts in it.
    fn settle(data: Self::Data<'_>) {
        drop(data);
    }

    /// Nobody can take it now: the receipts in it say that it is lost.
    fn lose(data: Self::Data<'_>) {
        drop(data);
    }
}

/// A signal whose data can be kept: it borrows nothing from whoever hands it on.
pub trait Owned: for<'a> Signal<Data<'a> = <Self as Owned>::Kept> {
    /// All kinds of it.
    const KINDS: &'static [Self::Kind];
    /// The data.
    type Kept: Clone + Send + 'static;
}

/// Takes data of a signal.
pub trait Consume<S: Signal>: Send + Sync {
    /// Takes the data in the caller's task. Never blocks, never refuses.
    fn consume(&self, data: S::Data<'_>);

    /// Shows every queue in which data of this kind ends up. Without a default, so that nobody forgets it.
    fn queues(&self, kind: S::Kind, visit: &mut dyn FnMut(&dyn QueueControl));
}

/// What can be asked of a queue. Implemented where data waits and nowhere else.
pub trait QueueControl {
    /// Whether it takes more.
    fn room(&self) -> Room;

    /// Whether it settles a receipt only when the data is delivered or on disk.
    fn is_durable(&self) -> bool;

    /// Sends what is there without waiting for more.
    fn flush(&self);

    /// Keeps back what comes from `source` from now on: another node still has to send earlier data of it,
    /// and receivers refuse what comes out of order. Given again meanwhile, it says that what has come so far
    /// is now waited for in turn.
    fn pause(&self, source: u64);

    /// Sends what was kept back of `source`.
    fn resume(&self, source: u64);

    /// Whether the receiver has judged everything that came from `source` before the last
    /// [`QueueControl::pause`]. Always true after the queue has ended.
    fn is_acknowledged(&self, source: u64) -> bool;

    /// Whether this is a [`Passage`], whose [`Room::Full`] does not describe a queue.
    fn is_passage(&self) -> bool {
        false
    }

    /// Reports that a source rejected a request with this many items for lack of capacity.
    fn count_rejected(&self, _items: usize) {}
}

/// Stands for a queue that can't be had, and says for ever what it says of its room.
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

/// A place where data stays for a moment before it goes on to queues, such as a batch that fills. Room in it
/// is no room for the data; that is only in the queues behind it.
pub struct Passage<'a> {
    /// Whether all sources have to wait for it.
    pub is_blocked: bool,
    /// Hands on what it has.
    pub flush: &'a dyn Fn(),
}

impl Passage<'_> {
    /// Does [`Consume::queues`] for it, and for what is `behind` it.
    pub fn queues<S: Signal>(
        &self,
        behind: &(impl Consume<S> + ?Sized),
        kind: S::Kind,
        visit: &mut dyn FnMut(&dyn QueueControl),
    ) {
        // Before the queues, which a flush fills; not without any, as it would count as the only one.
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

/// Whether a queue takes more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Room {
    /// Yes.
    #[error("there is room")]
    Free,
    /// It would drop what comes, and count it. Others on the way are not held up by that.
    #[error("a queue on the way is full")]
    Full,
    /// All sources have to wait for it.
    #[error("a queue on the way is closed or must not drop anything")]
    Blocked,
}

impl Room {
    /// Of ways side by side: blocked if any is, full only if all are.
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

/// What sources ask of everything behind a consumer. Implemented for every consumer at once, so that none can
/// answer differently.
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

    /// Whether all queues say so, see [`QueueControl::is_acknowledged`].
    fn is_acknowledged(&self, kind: S::Kind, source: u64) -> bool {
        let mut all = true;
        self.queues(kind, &mut |queue| all = all && queue.is_acknowledged(source));
        all
    }

    /// Tells every queue to flush, pause or resume.
    fn each(&self, kind: S::Kind, mut act: impl FnMut(&dyn QueueControl)) {
        self.queues(kind, &mut |queue| act(queue));
    }
}

impl<S: Signal, C: Consume<S> + ?Sized> Downstream<S> for C {}

/// Metrics.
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
    fn a_full_queue_stops_nobody_else_and_a_blocked_one_stops_all() {
        let room = |rooms: &[Room]| Way(rooms.iter().map(|room| Queue(*room, false)).collect()).room(());
        assert_eq!(room(&[]), Room::Free);
        assert_eq!(room(&[Room::Full, Room::Free]), Room::Free);
        assert_eq!(room(&[Room::Full, Room::Full]), Room::Full);
        assert_eq!(room(&[Room::Free, Room::Blocked, Room::Full]), Room::Blocked);
    }

    #[test]
    fn a_passage_has_the_room_of_what_is_behind_it() {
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
    fn one_durable_queue_is_enough_and_all_must_have_acknowledged() {
        let way = Way(vec![Queue(Room::Free, true), Queue(Room::Free, false)]);
        assert!(way.is_durable(()) && !way.is_acknowledged((), 1));
        assert!(!Way(vec![]).is_durable(()) && Way(vec![]).is_acknowledged((), 1));
    }
}

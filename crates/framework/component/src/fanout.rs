//! Sends data to the receivers in `forward_to`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use model::Item;
use model::flow::{Consume, Downstream as _, Owned, QueueControl, Room, Samples, Signal};
use parking_lot::Mutex;
use prometheus::{Histogram, IntCounter, IntCounterVec};
use self_metrics::Error;

use crate::backlog::Backlog;
use crate::context::Setup;
use crate::receiver::{Receiver, detect_rejection};
use crate::tap::Tap;

/// Sends data to several receivers. A receiver that is full drops the data and counts the loss.
pub struct Fanout<S: Signal = Samples> {
    receivers: Vec<Receiver<S>>,
    latency: Histogram,
    forwarded: IntCounter,
    /// The forwarded count for each kind of data, for the web UI. Empty if there are no receivers.
    by_way: Arc<[Arc<AtomicU64>]>,
    refused: IntCounterVec,
    watch: Watch,
    /// See [`Fanout::consume_paced`]. A transform keeps it across reloads.
    pub(crate) backlog: Arc<Backlog<S>>,
}

/// How forwarded data is exposed to live debugging.
#[derive(Clone)]
enum Watch {
    /// The data is published to the tap while it has viewers.
    Tap(Tap),
    /// The data is not published, because it was already published on input.
    Nothing,
    /// The data is recorded in a list.
    Notes(Arc<Mutex<Vec<Item>>>),
}

impl<S: Signal> Fanout<S> {
    /// Creates a fan-out that uses the component's metrics and live debugging tap.
    ///
    /// # Errors
    /// Fails if the metric names are already in use.
    pub fn new(receivers: Vec<Receiver<S>>, setup: &Setup) -> Result<Self, Error> {
        let [latency, forwarded, refused] = S::FANOUT;
        let metrics = setup.metrics();
        let ways = if receivers.is_empty() { &[] } else { S::ITEMS_BY_WAY };
        let fanout = Self {
            receivers,
            by_way: ways.iter().map(|items| setup.tap().counter(items)).collect(),
            latency: metrics
                .histogram(latency, "Write latency for sending to direct and indirect components")?,
            forwarded: metrics.counter(
                forwarded,
                &format!("Total number of {} sent to downstream components.", S::ITEMS),
            )?,
            refused: metrics.counters(
                refused,
                &format!("{} dropped because the downstream component had stopped.", capital(S::ITEMS)),
                &["receiver"],
            )?,
            watch: Watch::Tap(setup.tap().clone()),
            backlog: Arc::new(Backlog::new(setup.id())),
        };
        setup.tap().takes();
        Ok(fanout)
    }

    /// Whether there are no receivers.
    pub(crate) fn is_nobody(&self) -> bool {
        self.receivers.is_empty()
    }

    /// Returns the number of items that all of the component's fan-outs have forwarded.
    pub(crate) fn forwarded(&self) -> u64 {
        self.forwarded.get()
    }

    /// Returns a copy that does not publish to live debugging.
    pub(crate) fn unwatched(&self) -> Self {
        self.with(Watch::Nothing)
    }

    /// Returns a copy that records forwarded items in `notes`.
    pub(crate) fn noting(&self, notes: &Arc<Mutex<Vec<Item>>>) -> Self {
        self.with(Watch::Notes(notes.clone()))
    }

    /// Passes data to a receiver, and counts it if the receiver has ended or fails.
    fn deliver(&self, receiver: &Receiver<S>, data: S::Data<'_>, count: u64) {
        if !receiver.deliver(data) {
            self.refused.with_label_values(&[receiver.owner()]).inc_by(count);
        }
    }

    fn with(&self, watch: Watch) -> Self {
        let Self { receivers, latency, forwarded, by_way, refused, .. } = self;
        let (receivers, latency) = (receivers.clone(), latency.clone());
        Self {
            receivers,
            latency,
            forwarded: forwarded.clone(),
            by_way: by_way.clone(),
            refused: refused.clone(),
            watch,
            backlog: self.backlog.clone(),
        }
    }

    /// Forwards the data only if there is capacity. For sources that can wait or make their client retry.
    ///
    /// # Errors
    /// Fails if there is no capacity, in which case no receiver got the data. Also fails if a receiver failed
    /// while it consumed the data, in which case other receivers may have the data.
    pub fn send(&self, data: S::Data<'_>) -> Result<(), Room> {
        match self.room(S::kind(&data)) {
            Room::Free => match detect_rejection(|| self.consume(data)) {
                ((), false) => Ok(()),
                ((), true) => Err(Room::Blocked),
            },
            room => Err(room),
        }
    }

    /// Whether every receiver has capacity for this kind of data. [`Downstream::room`] requires only one to
    /// have capacity.
    pub fn room_in_all(&self, kind: S::Kind) -> Room {
        let rooms = self.receivers.iter().map(|receiver| receiver.room(kind));
        rooms.fold(
            Room::Free,
            |worst, room| if worst == Room::Blocked || room == Room::Free { worst } else { room },
        )
    }
}

impl<S: Owned> Fanout<S> {
    /// Forwards one chunk of a flush as soon as the queues downstream have capacity, in order. `bytes` is its
    /// size, which should be a few MiB at most.
    ///
    /// Only for a [`Transform`](crate::Transform) with a tick: its run loop retries the chunks that wait.
    pub fn consume_paced(&self, chunk: S::Kept, bytes: usize) {
        self.backlog.push(chunk, bytes, self);
    }
}

impl<S: Signal> Consume<S> for Fanout<S> {
    fn consume(&self, data: S::Data<'_>) {
        match &self.watch {
            Watch::Tap(tap) => tap.sends::<S>(&data),
            Watch::Nothing => {}
            Watch::Notes(notes) => notes.lock().extend(S::items(&data).map(|item| item.to_item())),
        }
        let kind = S::kind(&data);
        let mut receivers = self.receivers.iter().filter(|receiver| receiver.takes(kind));
        let Some(last) = receivers.next_back() else { return S::settle(data) };
        let start = Instant::now();
        let count = S::count(&data) as u64;
        for receiver in receivers {
            self.deliver(receiver, data.clone(), count);
        }
        self.deliver(last, data, count);
        self.latency.observe(start.elapsed().as_secs_f64());
        self.forwarded.inc_by(count);
        self.by_way[S::way(kind)].fetch_add(count, Ordering::Relaxed);
    }

    fn queues(&self, kind: S::Kind, visit: &mut dyn FnMut(&dyn QueueControl)) {
        self.receivers.iter().for_each(|receiver| receiver.queues(kind, visit));
    }
}

/// Capitalizes the first letter.
fn capital(text: &str) -> String {
    let (first, rest) = text.split_at(text.len().min(1)); // item names start with an ASCII letter
    first.to_uppercase() + rest
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MetricsReceiver;
    use testkit::{Collected, batch};

    fn receiver(name: &str) -> (MetricsReceiver, Collected) {
        let receiver = MetricsReceiver::new(name);
        let collected = Collected::default();
        receiver.fill(collected.clone());
        (receiver, collected)
    }

    fn setup() -> Setup {
        Setup::detached("x", std::path::Path::new("/nowhere"), crate::Services::default())
    }

    #[test]
    fn full_receiver_does_not_block_others_and_closed_is_counted() {
        let ((good, taken), (bad, full)) = (receiver("good"), receiver("bad"));
        full.set_room(Room::Full);
        let setup = setup();
        let fanout = Fanout::new(vec![good, bad.clone()], &setup).unwrap();
        assert_eq!(fanout.send(batch()), Ok(()));
        bad.clear();
        fanout.consume(batch());
        assert_eq!((taken.len(), full.len()), (2, 0));
        assert_eq!(
            setup.metrics().text().matches("collector_refused_samples_total{receiver=\"bad\"} 1").count(),
            1
        );
    }

    #[test]
    fn send_delivers_to_all_receivers_or_none() {
        let ((good, taken), (bad, full)) = (receiver("good"), receiver("bad"));
        full.set_room(Room::Blocked);
        let fanout = Fanout::new(vec![good, bad], &setup()).unwrap();
        assert_eq!(fanout.send(batch()), Err(Room::Blocked));
        assert!(taken.is_empty());
        full.set_room(Room::Full);
        assert_eq!((fanout.room(()), fanout.room_in_all(())), (Room::Free, Room::Full));
        let nobody = Fanout::<Samples>::new(vec![], &setup()).unwrap();
        assert_eq!(nobody.send(batch()), Ok(()));
    }
}

//! Sends data to the receivers in `forward_to`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use model::Item;
use model::flow::{Capacity, Consume, CopyCost, Downstream as _, Owned, Samples, Signal, Visitor};
use parking_lot::Mutex;
use prometheus::{Histogram, IntCounter, IntCounterVec};
use self_metrics::Error;
use self_metrics::{AccountEntry, Fate, ItemTotals, LossCause};

use crate::backlog::Backlog;
use crate::context::Setup;
use crate::drop_trace::{self, Outcome, OutputTracker};
use crate::receiver::{Receiver, detect_rejection};
use crate::tap::Tap;

/// Sends data to several receivers. A receiver that is full drops the data and counts the loss.
pub struct Fanout<S: Signal = Samples> {
    /// The ID of the component that sends.
    pub(crate) owner: Arc<str>,
    receivers: Vec<Receiver<S>>,
    latency: Histogram,
    forwarded: IntCounter,
    /// The forwarded count for each kind of data, for the web UI. Empty if there are no receivers.
    forwarded_by_kind: Arc<[Arc<AtomicU64>]>,
    /// The outcomes for each kind of data, from which dead ends are found.
    trackers: Arc<[Arc<OutputTracker>]>,
    rejected: IntCounterVec,
    account: ItemTotals,
    debug_sink: DebugSink,
    observer: Option<Observer<S::Kind>>,
    /// See [`Fanout::consume_paced`]. A transform keeps it across reloads.
    pub(crate) backlog: Arc<Backlog<S>>,
}

/// Receives the kind and the number of the items that are passed to a fan-out.
pub type Observer<K> = Arc<dyn Fn(K, u64) + Send + Sync>;

/// How forwarded data is exposed to live debugging.
#[derive(Clone)]
enum DebugSink {
    /// The data is published to the tap while it has viewers.
    Tap(Tap),
    /// The data is not published, because it was already published on input.
    Disabled,
    /// The data is recorded in a list.
    Recorder(Arc<Mutex<Vec<Item>>>),
}

impl<S: Signal> Fanout<S> {
    /// Creates a fan-out that uses the component's metrics and live debugging tap.
    ///
    /// # Errors
    /// Fails if the metric names are already in use.
    pub fn new(receivers: Vec<Receiver<S>>, setup: &Setup) -> Result<Self, Error> {
        let trackers = S::ITEMS_BY_KIND.iter().map(|items| setup.tap().tracker(items.name())).collect();

        Self::with_trackers(receivers, trackers, setup)
    }

    /// Creates the fan-out of a destination. It only feeds live debugging, so its outcomes are not reported.
    pub(crate) fn of_destination(setup: &Setup) -> Result<Self, Error> {
        let trackers = S::ITEMS_BY_KIND.iter().map(|_| Arc::default()).collect();

        Self::with_trackers(Vec::new(), trackers, setup)
    }

    fn with_trackers(
        receivers: Vec<Receiver<S>>,
        trackers: Arc<[Arc<OutputTracker>]>,
        setup: &Setup,
    ) -> Result<Self, Error> {
        let [latency, forwarded, rejected] = S::FANOUT_METRICS;
        let metrics = setup.metrics();
        let kinds = if receivers.is_empty() { &[] } else { S::ITEMS_BY_KIND };
        for items in kinds {
            let counter = setup.tap().counter(items.name());
            let (start, read) = (counter.load(Ordering::Relaxed), move || counter.load(Ordering::Relaxed));
            metrics.account().follow(
                format!("forwarded {items}"),
                AccountEntry::new(items.name(), Fate::Forwarded),
                start,
                read,
            );
        }

        let fanout = Self {
            account: metrics.account().clone(),
            owner: setup.id().into(),
            trackers,
            receivers,
            forwarded_by_kind: kinds.iter().map(|items| setup.tap().counter(items.name())).collect(),
            latency: metrics
                .histogram(latency, "Write latency for sending to direct and indirect components")?,
            forwarded: metrics.counter(
                forwarded,
                &format!("Total number of {} sent to downstream components.", S::ITEMS),
            )?,
            rejected: metrics.counters(
                rejected,
                &format!(
                    "{} dropped because the downstream component had stopped.",
                    capitalize(S::ITEMS.name())
                ),
                &["receiver"],
            )?,
            debug_sink: DebugSink::Tap(setup.tap().clone()),
            observer: None,
            backlog: Arc::new(Backlog::new(setup.id(), metrics.account().clone())),
        };
        setup.tap().mark_supported();
        Ok(fanout)
    }

    /// Whether there are no receivers.
    pub(crate) fn is_empty(&self) -> bool {
        self.receivers.is_empty()
    }

    /// Returns the fingerprint of each receiver.
    pub fn fingerprints(&self) -> impl Iterator<Item = u64> {
        self.receivers.iter().map(Receiver::pipeline_fingerprint)
    }

    /// Returns a copy that does not publish to live debugging.
    #[must_use]
    pub fn without_tap(&self) -> Self {
        self.with_debug_sink(DebugSink::Disabled)
    }

    /// Returns a copy that records forwarded items in `recorded`.
    pub(crate) fn recording_to(&self, recorded: &Arc<Mutex<Vec<Item>>>) -> Self {
        self.with_debug_sink(DebugSink::Recorder(recorded.clone()))
    }

    /// Returns a copy that calls `observer` with the kind and the number of the items that it is given.
    #[must_use]
    pub fn observed(&self, observer: Observer<S::Kind>) -> Self {
        let mut copy = self.clone();
        copy.observer = Some(observer);
        copy
    }

    /// Passes `count` items to all receivers that accept their kind.
    fn deliver_to_all(&self, data: S::Data<'_>, count: u64) -> Outcome {
        let kind = S::kind(&data);
        let mut receivers = self.receivers.iter().filter(|receiver| receiver.accepts(kind));

        // The last receiver takes ownership of the data, which saves a clone.
        let Some(last) = receivers.next_back() else {
            S::acknowledge(data);
            drop_trace::record_site(&self.owner);
            return Outcome::Dropped;
        };

        let start = Instant::now();
        let mut outcome = Outcome::Dropped;
        for receiver in receivers {
            outcome = outcome.max(self.deliver(receiver, data.clone(), count));
        }
        outcome = outcome.max(self.deliver(last, data, count));

        self.latency.observe(start.elapsed().as_secs_f64());
        self.forwarded.inc_by(count);
        self.forwarded_by_kind[S::kind_index(kind)].fetch_add(count, Ordering::Relaxed);
        outcome
    }

    /// Passes data to a receiver, and counts it if the receiver has ended or fails.
    fn deliver(&self, receiver: &Receiver<S>, data: S::Data<'_>, count: u64) -> Outcome {
        let items = S::items_of(S::kind(&data)).name();
        // Other sources can have a receipt only so that stages can pause them.
        let is_sent_again = S::receipts(&data).all(|receipt| receipt.is_awaited() || receipt.is_replayable());
        drop_trace::deliver(|| {
            if !receiver.deliver(data) {
                self.rejected.with_label_values(&[receiver.owner()]).inc_by(count);
                if !is_sent_again {
                    self.account.add(AccountEntry::lost(items, LossCause::Stopped), count);
                }
            }
        })
    }

    fn with_debug_sink(&self, debug_sink: DebugSink) -> Self {
        let Self { receivers, latency, forwarded, forwarded_by_kind, rejected, .. } = self;
        let (receivers, latency) = (receivers.clone(), latency.clone());
        Self {
            owner: self.owner.clone(),
            trackers: self.trackers.clone(),
            receivers,
            latency,
            forwarded: forwarded.clone(),
            forwarded_by_kind: forwarded_by_kind.clone(),
            rejected: rejected.clone(),
            account: self.account.clone(),
            debug_sink,
            observer: self.observer.clone(),
            backlog: self.backlog.clone(),
        }
    }

    /// Forwards the data only if there is capacity. For sources that can wait or make their client retry.
    ///
    /// # Errors
    /// Fails if there is no capacity, in which case no receiver got the data. Also fails if a receiver failed
    /// while it consumed the data, in which case other receivers may have the data.
    pub fn send(&self, data: S::Data<'_>) -> Result<(), Capacity> {
        match self.capacity(S::kind(&data)) {
            Capacity::Available => match detect_rejection(|| self.consume(data)) {
                ((), false) => Ok(()),
                ((), true) => Err(Capacity::Blocked),
            },
            capacity => Err(capacity),
        }
    }

    /// Whether every receiver has capacity for this kind of data. [`Downstream::capacity`] requires only one
    /// to have capacity.
    pub fn capacity_in_all(&self, kind: S::Kind) -> Capacity {
        let capacities = self.receivers.iter().map(|receiver| receiver.capacity(kind));
        capacities.fold(Capacity::Available, |worst, capacity| {
            if worst == Capacity::Blocked || capacity == Capacity::Available { worst } else { capacity }
        })
    }
}

impl<S: Signal> Clone for Fanout<S> {
    fn clone(&self) -> Self {
        self.with_debug_sink(self.debug_sink.clone())
    }
}

impl<S: Owned> Fanout<S> {
    /// Forwards one chunk of a flush as soon as the queues downstream have capacity, in order. `bytes` is its
    /// size, which should be a few MiB at most.
    ///
    /// Only for a transform with [`Buffering`](crate::Buffering): its run loop retries the chunks that wait.
    pub fn consume_paced(&self, chunk: S::OwnedData, bytes: usize) {
        self.backlog.push(chunk, bytes, self);
    }
}

impl<S: Signal> Consume<S> for Fanout<S> {
    fn consume(&self, data: S::Data<'_>) {
        match &self.debug_sink {
            DebugSink::Tap(tap) => tap.publish_output::<S>(&data),
            DebugSink::Disabled => {}
            DebugSink::Recorder(recorded) => {
                recorded.lock().extend(S::items(&data).map(|item| item.to_item()))
            }
        }

        let kind = S::kind(&data);
        let count = S::count(&data) as u64;
        if let Some(observer) = &self.observer {
            observer(kind, count);
        }

        self.trackers[S::kind_index(kind)].track(count, || self.deliver_to_all(data, count));
    }

    fn walk(&self, kind: S::Kind, visitor: &mut dyn Visitor) {
        self.receivers.iter().for_each(|receiver| receiver.walk(kind, visitor));
    }

    fn copy_cost(&self) -> CopyCost {
        self.receivers.iter().fold(CopyCost::default(), |sum, receiver| sum + receiver.copy_cost())
    }
}

/// Capitalizes the first letter.
fn capitalize(text: &str) -> String {
    let (first, rest) = text.split_at(text.len().min(1)); // item names start with an ASCII letter
    first.to_uppercase() + rest
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MetricsReceiver;
    use testkit::{MockQueue, batch};

    fn receiver(name: &str) -> (MetricsReceiver, MockQueue) {
        let receiver = MetricsReceiver::new(name);
        let collected = MockQueue::default();
        receiver.fill(collected.clone());
        (receiver, collected)
    }

    fn setup() -> Setup {
        Setup::detached("x", std::path::Path::new("/nowhere"), crate::Services::default())
    }

    #[test]
    fn full_receiver_does_not_block_others_and_closed_is_counted() {
        let ((healthy, received), (saturated, full)) = (receiver("good"), receiver("bad"));
        full.set_capacity(Capacity::Full);
        let setup = setup();
        let fanout = Fanout::new(vec![healthy, saturated.clone()], &setup).unwrap();
        assert_eq!(fanout.send(batch()), Ok(()));
        saturated.clear();
        fanout.consume(batch());
        assert_eq!((received.len(), full.len()), (2, 0));
        assert_eq!(
            setup.metrics().text().matches("collector_refused_samples_total{receiver=\"bad\"} 1").count(),
            1
        );
    }

    #[test]
    fn send_delivers_to_all_receivers_or_none() {
        let ((healthy, received), (saturated, full)) = (receiver("good"), receiver("bad"));
        full.set_capacity(Capacity::Blocked);
        let fanout = Fanout::new(vec![healthy, saturated], &setup()).unwrap();
        assert_eq!(fanout.send(batch()), Err(Capacity::Blocked));
        assert!(received.is_empty());
        full.set_capacity(Capacity::Full);
        assert_eq!((fanout.capacity(()), fanout.capacity_in_all(())), (Capacity::Available, Capacity::Full));
        let empty = Fanout::<Samples>::new(vec![], &setup()).unwrap();
        assert_eq!(empty.send(batch()), Ok(()));
    }
}

//! Remembers the newest scrape of each target that the receiver has accepted, from this node or its peers.
//!
//! A node that was lost for too long has older scrapes, and may transfer them. Their order is lost already,
//! and finding out which of their samples the receiver rejects must not delay the fresh ones.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use delivery::Payload as _;
use hashbrown::{HashMap, HashSet};
use model::Labels;
use parking_lot::Mutex;
use transfer::SettingsHash;

use crate::batch::{Labeling, QueuedBatch};

/// A scrape is forgotten after this many milliseconds, the longest interval that queries cover by default.
const RETENTION_MS: i64 = 300_000;
/// The maximum number of entries, which take about 6 MiB. Each target has one for its series, and one for its
/// report.
const MAX_ENTRIES: usize = 200_000;

/// Identifies the batches that begin with the same series of the receiver.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct SeriesId {
    source: u64,
    /// Nodes whose hash functions differ merely fail to recognize each other's series.
    hash: u64,
}

/// An accepted scrape in a message to another node: its source, the hash of its first series, and its time.
pub type SharedScrape = (u64, u64, i64);

/// The first series of a batch, and the time of its scrape.
#[derive(Clone, Copy)]
pub(crate) struct Scrape {
    series: SeriesId,
    time: i64,
}

/// The newest accepted scrapes of one endpoint.
pub struct AcceptedScrapes {
    external_labels: Labels,
    /// Covers the external labels and the write relabeling. Nodes that differ in them write other series.
    labeling: (u64, SettingsHash),
    newest: Mutex<HashMap<SeriesId, i64>>,
    has_new_rejection: AtomicBool,
    /// The last scrape that the receiver has rejected on its own, because of its time.
    last_rejected: Mutex<Option<Scrape>>,
}

impl AcceptedScrapes {
    pub(crate) fn new(external_labels: Labels, labeling: SettingsHash) -> Self {
        Self {
            labeling: (external_labels.stable_hash(), labeling),
            external_labels,
            newest: Mutex::default(),
            has_new_rejection: false.into(),
            last_rejected: Mutex::default(),
        }
    }

    /// Identifies a batch, unless it is empty, pushed, or has the labeling of another node. The source alone
    /// would not do, because the replicas of a target share it.
    pub(crate) fn identify(&self, queued: &QueuedBatch) -> Option<Scrape> {
        let is_comparable = QueuedBatch::can_move(queued.source()) && queued.1.labeling == Labeling::Pending;
        let first = queued.0.layout.iter().next().filter(|_| is_comparable)?;

        let mut hasher = DefaultHasher::new();
        (self.labeling, queued.partition()).hash(&mut hasher);

        // A transferred batch has the external labels of its node, and a local one gets them in the request.
        for (name, value) in first.iter() {
            if self.external_labels.get(name) != Some(value) {
                (name, value).hash(&mut hasher);
            }
        }

        let series = SeriesId { source: queued.source(), hash: hasher.finish() };
        Some(Scrape { series, time: queued.time() })
    }

    /// Records the scrapes of an accepted request.
    pub(crate) fn record(&self, scrapes: &[Scrape]) {
        let mut newest = self.newest.lock();

        for &Scrape { series, time } in scrapes {
            if let Some(known) = newest.get_mut(&series) {
                *known = time.max(*known);
            } else if newest.len() < MAX_ENTRIES {
                newest.insert(series, time);
            }
        }
    }

    /// Notes that the receiver has rejected a request because of a sample's time. `scrape` is set if the
    /// receiver has rejected its first series alone, or most of its series.
    pub(crate) fn record_rejection(&self, scrape: Option<Scrape>) {
        if scrape.is_some() {
            *self.last_rejected.lock() = scrape;
        }

        self.has_new_rejection.store(true, Relaxed);
    }

    /// Returns whether the receiver has rejected a request since the last call.
    pub fn take_rejection(&self) -> bool {
        self.has_new_rejection.swap(false, Relaxed)
    }

    /// Returns the newest accepted scrapes of `sources`, for a node that has a backlog of them.
    #[must_use]
    pub fn share(&self, sources: &[u64]) -> Vec<SharedScrape> {
        let sources: HashSet<u64> = sources.iter().copied().collect();
        let newest = self.newest.lock();

        let requested = newest.iter().filter(|(series, _)| sources.contains(&series.source));
        requested.map(|(series, time)| (series.source, series.hash, *time)).collect()
    }

    /// Records what the receiver has accepted from another node.
    pub fn merge(&self, shared: Vec<SharedScrape>) {
        let scrapes =
            shared.into_iter().map(|(source, hash, time)| Scrape { series: SeriesId { source, hash }, time });
        self.record(&Vec::from_iter(scrapes));
    }

    /// Returns whether the receiver has accepted a newer scrape of the same series, and needs them in order.
    pub(crate) fn is_outdated(&self, queued: &QueuedBatch) -> bool {
        // With other relabeling or another receiver, a peer's scrapes overtake nothing. So the receiver must
        // have confirmed one of them.
        let last_rejected = *self.last_rejected.lock();
        let is_confirmed = last_rejected.is_some_and(|scrape| self.is_overtaken(scrape));

        is_confirmed && self.has_newer_than(queued)
    }

    fn has_newer_than(&self, queued: &QueuedBatch) -> bool {
        self.identify(queued).is_some_and(|scrape| self.is_overtaken(scrape))
    }

    fn is_overtaken(&self, scrape: Scrape) -> bool {
        self.newest.lock().get(&scrape.series).is_some_and(|newest| *newest > scrape.time)
    }

    /// Forgets the targets that this node has stopped delivering. Their age is relative to the newest scrape,
    /// so that they outlast an outage.
    pub(crate) fn sweep(&self) {
        let mut newest = self.newest.lock();
        let Some(latest) = newest.values().copied().max() else { return };

        newest.retain(|_, time| latest.saturating_sub(*time) < RETENTION_MS);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::{Batch, LayoutBuilder};

    use super::*;

    const RULES: SettingsHash = SettingsHash(1);

    fn scrape(source: u64, time: i64, labels: &[(&str, &str)]) -> QueuedBatch {
        let mut builder = LayoutBuilder::default();
        builder.push([("__name__", "up")].iter().chain(labels).copied()).unwrap();
        Batch::new(source, Arc::new(builder.finish()), time, vec![1.0]).into()
    }

    #[test]
    fn only_an_older_scrape_of_the_same_series_is_overtaken() {
        let accepted = AcceptedScrapes::new([("node", "a")].into_iter().collect(), RULES);
        accepted.record(&[accepted.identify(&scrape(1, 10, &[])).unwrap()]);

        assert!(accepted.has_newer_than(&scrape(1, 9, &[("node", "a")])));
        assert!(!accepted.has_newer_than(&scrape(1, 10, &[("node", "a")])), "the rest of that scrape");
        assert!(!accepted.has_newer_than(&scrape(1, 9, &[("node", "b")])), "other external labels");
        assert!(!accepted.has_newer_than(&scrape(1, 9, &[("replica", "r1")])), "another replica");
        assert!(!accepted.has_newer_than(&scrape(2, 9, &[])), "another target");
    }

    #[test]
    fn scrapes_of_a_peer_with_other_write_relabeling_overtake_nothing() {
        let own = AcceptedScrapes::new(Labels::empty(), RULES);
        let peer = AcceptedScrapes::new(Labels::empty(), SettingsHash(2));

        peer.record(&[peer.identify(&scrape(1, 10, &[])).unwrap()]);
        own.merge(peer.share(&[1]));

        assert!(peer.has_newer_than(&scrape(1, 9, &[])));
        assert!(!own.has_newer_than(&scrape(1, 9, &[])));
    }

    #[test]
    fn scrapes_of_a_peer_count_if_it_has_the_same_external_labels() {
        let node = |name| AcceptedScrapes::new([("node", name)].into_iter().collect(), RULES);
        let peer = node("a");
        peer.record(&[1, 2].map(|source| peer.identify(&scrape(source, 10, &[])).unwrap()));

        for (name, is_overtaken) in [("a", true), ("b", false)] {
            let leaving = node(name);
            leaving.merge(peer.share(&[1]));

            assert_eq!(leaving.has_newer_than(&scrape(1, 9, &[])), is_overtaken);
            assert!(!leaving.has_newer_than(&scrape(2, 9, &[])), "it was not requested");
        }
    }

    #[test]
    fn scrapes_are_outdated_only_after_the_receiver_has_rejected_an_overtaken_series() {
        let accepted = AcceptedScrapes::new(Labels::empty(), RULES);
        let identify = |source, time| accepted.identify(&scrape(source, time, &[]));
        accepted.record(&[1, 2].map(|source| identify(source, 10).unwrap()));

        // Neither another series of a request nor another target confirms anything.
        for only_series in [None, identify(3, 9)] {
            accepted.record_rejection(only_series);
            assert!(!accepted.is_outdated(&scrape(2, 9, &[])));
        }

        accepted.record_rejection(identify(1, 9));
        assert!(accepted.is_outdated(&scrape(2, 9, &[])));
        assert!(!accepted.is_outdated(&scrape(3, 9, &[])));
    }

    #[test]
    fn target_is_forgotten_once_others_are_far_ahead() {
        let accepted = AcceptedScrapes::new(Labels::empty(), RULES);
        let scrapes = [scrape(1, 10, &[]), scrape(2, 10 + RETENTION_MS, &[])];
        accepted.record(&scrapes.map(|scrape| accepted.identify(&scrape).unwrap()));
        accepted.sweep();

        assert!(!accepted.has_newer_than(&scrape(1, 0, &[])));
        assert!(accepted.has_newer_than(&scrape(2, 0, &[])));
    }
}

//! Scrape slots: the nominal times φ + k·interval on the wall clock, and the permission to scrape in them.
//! The caller provides the phase φ and the permission, through the cluster or [`StandaloneSlots`].

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use key_map::KeyMap;
use model::Labels;
use sharding::ClaimKey;
pub use sharding::slots::SlotNumber;
use tokio::time::Instant;

use crate::identity::{KeyAlias, KeyHint};
use crate::target::Target;
use crate::target::continuation::{EndedTarget, ScrapedSeries};

/// The wall clock that defines the slots.
pub trait Clock: Send + Sync {
    /// Milliseconds since the epoch. Small corrections should be slewed. If it goes back, the engine
    /// reschedules all targets.
    fn now_ms(&self) -> i64;
}

/// The system wall clock. If it goes back, this clock stands still until it has caught up.
#[derive(Debug, Default)]
pub struct SystemClock {
    latest: AtomicI64,
}

impl Clock for SystemClock {
    fn now_ms(&self) -> i64 {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .map_or(0, |since| i64::try_from(since.as_millis()).unwrap_or(i64::MAX));
        self.latest.fetch_max(now, Ordering::Relaxed).max(now)
    }
}

/// Where a target's slots begin, and whether this node may scrape in one.
pub trait Slots: Send + Sync {
    /// The offset of a key's slots within its interval, in milliseconds. Must be the same on every node.
    fn phase_ms(&self, key: ClaimKey, interval_ms: u64) -> u64;

    /// Like [`Self::phase_ms`], for a [local](Target::is_local) target. It can differ between nodes.
    fn local_phase_ms(&self, key: ClaimKey, interval_ms: u64) -> u64 {
        self.phase_ms(key, interval_ms)
    }

    /// Returns whether this node may scrape in a slot. Each target of the key calls it just before its
    /// scrape, at most once per slot. If it returns false, the slot is skipped.
    fn begin(&self, key: ClaimKey, slot: SlotNumber) -> bool;

    /// Returns the targets that use an inherited identity, by their own key. The engine calls it whenever
    /// it builds its targets; `hints` describes all of them.
    fn aliases(&self, hints: &KeyMap<KeyHint>) -> KeyMap<KeyAlias> {
        let _ = hints;
        KeyMap::default()
    }

    /// Returns whether this node's own network worked during a scrape that got no response. The engine calls
    /// it repeatedly until the result is [`NetworkState::Working`] or [`NetworkState::Restored`].
    fn network_state(&self, start: Instant, end: Instant) -> NetworkState {
        let _ = (start, end);
        NetworkState::Working
    }

    /// Returns the targets of any job that have the labels of `target` and write to the same receivers. Their
    /// series get no staleness markers.
    fn continuing_targets(&self, target: &EndedTarget<'_>) -> Vec<Arc<Target>> {
        let _ = target;
        Vec::new()
    }

    /// Queries the other nodes, if there are any, for the series of the targets with these labels and keys.
    fn query_series(&self, labels: &Labels, keys: BTreeSet<u64>) -> Option<SeriesQuery> {
        let _ = (labels, keys);
        None
    }

    /// Starts to fetch the series that were admitted for an assigned target under another key. The engine
    /// calls it before the first scrape of a target that it has acquired without state.
    fn fetch_predecessor(&self, successor: StatelessTarget) {
        let _ = successor;
    }

    /// Returns a future that the first scrape of a source waits for, while its admitted series are being fetched
    /// from other nodes.
    fn pending_admissions(&self, source: u64) -> Option<PendingAdmissions> {
        let _ = source;
        None
    }
}

/// The argument of [`Slots::fetch_predecessor`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatelessTarget {
    /// See [`Target::source`].
    pub source: u64,
    /// See [`model::Slot::target`].
    pub id: u64,
    /// Whether the engine can limit its series.
    pub has_series_limit: bool,
}

/// The result of [`Slots::pending_admissions`].
pub type PendingAdmissions = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A running [`Slots::query_series`].
pub type SeriesQuery = Pin<Box<dyn Future<Output = ScrapedSeries> + Send>>;

/// The state of this node's network during a scrape that got no response.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum NetworkState {
    /// It worked, so the target is down.
    #[default]
    Working,
    /// It probably worked, but that is not confirmed yet.
    Unconfirmed,
    /// The node may be cut off.
    Isolated,
    /// The node was cut off, and other nodes scraped its targets meanwhile.
    Restored,
}

/// The slots of a standalone node, which scrapes in every slot. Phases are derived from the key.
#[derive(Debug, Default, Clone, Copy)]
pub struct StandaloneSlots;

impl Slots for StandaloneSlots {
    fn phase_ms(&self, key: ClaimKey, interval_ms: u64) -> u64 {
        key.0 % interval_ms.max(1)
    }

    fn begin(&self, _key: ClaimKey, _slot: SlotNumber) -> bool {
        true
    }
}

/// The slots of one target: slot k begins at φ + k·interval milliseconds after the epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Timetable {
    phase: i64,
    interval: i64,
}

impl Timetable {
    pub(crate) fn new(phase_ms: u64, interval_ms: u64) -> Self {
        let interval = i64::try_from(interval_ms).unwrap_or(i64::MAX).max(1);
        Self { phase: i64::try_from(phase_ms).unwrap_or(0) % interval, interval }
    }

    pub(crate) fn interval_ms(&self) -> i64 {
        self.interval
    }

    /// The nominal instant of a slot.
    pub(crate) fn slot_start_ms(&self, slot: SlotNumber) -> i64 {
        i64::try_from(slot.0).unwrap_or(i64::MAX).saturating_mul(self.interval).saturating_add(self.phase)
    }

    /// The slot that `now` lies in; 0 before the first one.
    pub(crate) fn slot_at(&self, now: i64) -> SlotNumber {
        u64::try_from((now - self.phase).div_euclid(self.interval)).map_or(SlotNumber::FIRST, SlotNumber)
    }

    /// The first slot that has not begun.
    pub(crate) fn next_after(&self, now: i64) -> SlotNumber {
        if now < self.phase { SlotNumber::FIRST } else { self.slot_at(now).next() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_start_at_phase_plus_interval() {
        let table = Timetable::new(300, 1000);
        assert_eq!(
            [
                table.slot_start_ms(SlotNumber(0)),
                table.slot_start_ms(SlotNumber(1)),
                table.slot_start_ms(SlotNumber(7))
            ],
            [300, 1300, 7300]
        );
        for (now, slot, next) in
            [(0, 0, 0), (299, 0, 0), (300, 0, 1), (1299, 0, 1), (1300, 1, 2), (7999, 7, 8)]
        {
            assert_eq!(
                (table.slot_at(now), table.next_after(now)),
                (SlotNumber(slot), SlotNumber(next)),
                "{now}"
            );
        }
    }

    #[test]
    fn extreme_arguments_are_clamped() {
        assert_eq!(Timetable::new(5, 0).interval_ms(), 1);
        assert_eq!(Timetable::new(1500, 1000).slot_start_ms(SlotNumber(0)), 500);
        assert_eq!(Timetable::new(0, u64::MAX).slot_start_ms(SlotNumber(u64::MAX)), i64::MAX);
    }

    #[test]
    fn system_clock_never_goes_back() {
        let clock = SystemClock::default();
        let now = clock.now_ms();
        assert!(now > 1_700_000_000_000);
        clock.latest.store(now + 60_000, Ordering::Relaxed);
        assert_eq!(clock.now_ms(), now + 60_000);
    }
}

//! Tracks when the timestamps of counters advance. A scrape that repeats a timestamp observes nothing, so the
//! next increase covers that scrape too. The same applies to an older timestamp, which a database rejects.

use hashbrown::HashMap;
use model::Slot;

use super::Period;
use crate::codec::{Reader, Writer};
use crate::counters;

/// The latest distinct sample of a series.
#[derive(Clone, Copy)]
struct Update {
    timestamp: i64,
    /// The next increase counts from this time.
    counted_until: i64,
    /// The start of the last slot that had the series.
    seen: i64,
}

/// The updates of one target, by the hash of the series. Empty unless the target exposes timestamps.
#[derive(Clone, Default)]
pub(super) struct Updates(HashMap<u64, Update>);

impl Updates {
    /// Records a sample, and returns the period of its increase unless that is the usual one.
    pub(super) fn record(
        &mut self,
        hash: u64,
        timestamp: i64,
        slot: Slot,
        has_baseline: bool,
    ) -> Option<Period> {
        // The scraper can repeat the sample of a scrape from before the target exposed any timestamp.
        if has_baseline && slot.previous_scrape == Some(timestamp) {
            let counted_until = timestamp.min(slot.start - slot.interval);
            self.0.entry(hash).or_insert(Update { timestamp, counted_until, seen: slot.start });
        }

        if let Some(update) = self.0.get_mut(&hash).filter(|update| update.timestamp >= timestamp) {
            update.seen = slot.start;
            return Some(Period::Repeated);
        }

        // The timestamp of a first sample may have been frozen for a long time already.
        let counted_until = if has_baseline { slot.start } else { timestamp.min(slot.start) };
        let previous = self.0.insert(hash, Update { timestamp, counted_until, seen: slot.start })?;

        let since = previous.counted_until;
        counters::has_missed_scrapes(since, slot).then_some(Period::Since(since))
    }

    /// Returns whether the next increase of a series begins before `time`.
    pub(super) fn is_behind(&self, hash: u64, time: i64) -> bool {
        self.0.get(&hash).is_some_and(|update| update.counted_until < time)
    }

    /// Encodes the timestamps.
    pub(super) fn encode(&self, out: &mut Writer) {
        out.count(self.0.len());

        for (hash, update) in &self.0 {
            out.fixed(*hash);
            out.time(update.timestamp);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Decodes the result of [`Updates::encode`]. The baselines that come with it are from `time`.
    pub(super) fn decode(input: &mut Reader<'_>, time: i64) -> Option<Self> {
        let count = input.count()?;
        let mut next = || {
            let hash = input.fixed()?;
            Some((hash, Update { timestamp: input.time()?, counted_until: time, seen: time }))
        };

        (0..count).map(|_| next()).collect::<Option<_>>().map(Self)
    }

    /// Adds the updates that are missing or older here.
    pub(super) fn absorb(&mut self, sibling: Self) {
        for (hash, update) in sibling.0 {
            if self.0.get(&hash).is_none_or(|own| own.seen < update.seen) {
                self.0.insert(hash, update);
            }
        }
    }

    /// Removes the series that have been absent since before `oldest`.
    pub(super) fn expire(&mut self, oldest: i64) {
        self.0.retain(|_, update| update.seen >= oldest);
        self.0.shrink_to(2 * self.0.len());
    }
}

//! Tracks when the timestamps of counters advance. A scrape that repeats a timestamp observes nothing. The
//! same applies to an older timestamp, which a database rejects, and whose value would look like a reset.

use hashbrown::HashMap;

use crate::codec::{Reader, Writer};

/// Whether a sample is newer than the previous one of its series.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Freshness {
    New,
    Repeated,
}

/// The latest distinct sample of a series.
#[derive(Clone, Copy)]
struct Update {
    timestamp: i64,
    /// The start of the last slot that had the series.
    seen: i64,
}

/// The updates of one target, by the hash of the series. Empty unless the target exposes timestamps.
#[derive(Clone, Default)]
pub(super) struct Updates(HashMap<u64, Update>);

impl Updates {
    /// Records a sample of the slot that starts at `now`.
    pub(super) fn record(&mut self, hash: u64, timestamp: i64, now: i64, has_baseline: bool) -> Freshness {
        let update = self.0.entry(hash).or_insert(Update { timestamp: i64::MIN, seen: now });

        // A repeated sample can replace a missing baseline, which a stored state of 1.1.0 can lack.
        let is_new = timestamp > update.timestamp || (timestamp == update.timestamp && !has_baseline);
        *update = Update { timestamp: timestamp.max(update.timestamp), seen: now };

        if is_new { Freshness::New } else { Freshness::Repeated }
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
            Some((hash, Update { timestamp: input.time()?, seen: time }))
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

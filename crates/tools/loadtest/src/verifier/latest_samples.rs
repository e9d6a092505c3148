//! Keeps the latest sample of every series. That is enough to detect out-of-order samples, conflicts, gaps,
//! duplicates and wrong staleness markers on arrival, in bounded memory. Per-slot results are available only
//! for series with a `history`.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use model::stale::STALE_NAN_BITS;
use serde::Serialize;

use super::pipeline::Cadence;
use crate::receiver::SampleOrder;
use crate::receiver::wire::Sample;

/// Totals over all series since the verifier started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Totals {
    /// Series that were seen.
    pub series: u64,
    /// Samples of series beyond the verifier's limit, which are counted but not verified.
    pub unjudged_series_samples: u64,
    /// Samples that were stored, staleness markers included.
    pub samples: u64,
    /// Staleness markers among them.
    pub markers: u64,
    /// Slots without a sample between two samples of a series that had not ended.
    pub gaps: u64,
    /// Stored samples of aggregates and downsampled series.
    pub windows: u64,
    /// Windows that such series have skipped.
    pub window_gaps: u64,
    /// Samples less than half an interval after the one before.
    pub duplicates: u64,
    /// Resends of an identical sample.
    pub resends: u64,
    /// Samples with a different value for an existing timestamp.
    pub conflicts: u64,
    /// Samples older than the series' newest.
    pub disorders: u64,
    /// Markers followed by a sample within two intervals, although the scrape had not failed.
    pub false_stale: u64,
    /// Markers that came more than two and a half intervals after the last sample.
    pub late_stale: u64,
    /// Samples without the label that names their target, or of another job.
    pub foreign: u64,
    /// Series with unsorted or repeated labels, counted per request.
    pub bad_labels: u64,
    /// Requests rejected because of their samples.
    pub refused_requests: u64,
    /// All samples of those requests.
    pub refused_samples: u64,
}

impl Totals {
    /// Counts a stored sample and its anomalies.
    pub(crate) fn add(&mut self, anomalies: Anomalies, marker: bool) {
        self.samples += 1;
        self.markers += u64::from(marker);
        self.windows += u64::from(anomalies.window_gaps.is_some());
        self.window_gaps += anomalies.window_gaps.unwrap_or(0);
        self.gaps += anomalies.gaps;
        self.duplicates += u64::from(anomalies.duplicate);
        self.false_stale += u64::from(anomalies.false_stale);
        self.late_stale += u64::from(anomalies.late_stale);
    }
}

/// The newest sample of a series.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LatestSample {
    pub(crate) target: u32,
    cadence: Cadence,
    pub(crate) last_ms: i64,
    pub(crate) last_bits: u64,
    /// The timestamp of the latest sample that is not a marker.
    last_non_stale_ms: OptionalTimestamp,
}

/// An `Option<i64>` in half the space, because the verifier holds one for each of millions of series.
#[derive(Clone, Copy, Debug)]
struct OptionalTimestamp(i64);

impl OptionalTimestamp {
    const NONE: Self = Self(i64::MIN);

    fn some(ts_ms: i64) -> Self {
        Self(ts_ms)
    }

    fn get(self) -> Option<i64> {
        (self.0 != Self::NONE.0).then_some(self.0)
    }
}

/// The anomalies that a stored sample reveals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Anomalies {
    pub(crate) gaps: u64,
    /// The skipped windows, unless the series is known to have a sample in each scrape.
    pub(crate) window_gaps: Option<u64>,
    pub(crate) duplicate: bool,
    pub(crate) false_stale: bool,
    /// The timestamp of the marker that precedes this sample.
    pub(crate) marker_ms: Option<i64>,
    pub(crate) late_stale: bool,
}

/// Series by identity.
#[derive(Debug)]
pub(crate) struct LatestSamples {
    entries: HashMap<u64, LatestSample, BuildHasherDefault<IdentityHasher>>,
    pub(super) max_series: usize,
    interval_ms: i64,
}

impl LatestSamples {
    pub(crate) fn new(max_series: usize, interval_ms: i64) -> Self {
        Self { entries: HashMap::default(), max_series, interval_ms }
    }

    /// Returns the number of series.
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Describes how a sample relates to the latest sample of its series.
    pub(crate) fn order(&self, identity: u64, ts_ms: i64, bits: u64) -> SampleOrder {
        let newest =
            self.entries.get(&identity).map(|entry| Sample { ts_ms: entry.last_ms, bits: entry.last_bits });
        SampleOrder::of(Sample { ts_ms, bits }, newest)
    }

    /// Records a sample that is [`SampleOrder::Newer`]. Returns `None` if the series is new and the ledger is
    /// full. `cadence` applies to a new series.
    pub(super) fn write(
        &mut self,
        identity: u64,
        target: u32,
        cadence: Cadence,
        ts_ms: i64,
        bits: u64,
    ) -> Option<Anomalies> {
        let stale = bits == STALE_NAN_BITS;
        let Some(entry) = self.entries.get_mut(&identity) else {
            if self.entries.len() >= self.max_series {
                return None;
            }
            let last_non_stale_ms =
                if stale { OptionalTimestamp::NONE } else { OptionalTimestamp::some(ts_ms) };
            self.entries.insert(
                identity,
                LatestSample { target, cadence, last_ms: ts_ms, last_bits: bits, last_non_stale_ms },
            );
            return Some(Anomalies {
                window_gaps: (cadence != Cadence::Scrape).then_some(0),
                ..Anomalies::default()
            });
        };

        let continues = !stale && entry.last_bits != STALE_NAN_BITS;
        let skipped =
            if continues { entry.cadence.observe(ts_ms - entry.last_ms, self.interval_ms) } else { 0 };
        let anomalies = match entry.cadence {
            Cadence::Scrape => compare(entry, ts_ms, stale, self.interval_ms),
            Cadence::Unknown | Cadence::Window(_) => {
                Anomalies { window_gaps: Some(skipped), ..Anomalies::default() }
            }
        };

        entry.last_ms = ts_ms;
        entry.last_bits = bits;
        if !stale {
            entry.last_non_stale_ms = OptionalTimestamp::some(ts_ms);
        }
        Some(anomalies)
    }

    /// Counts the series that ended without a marker: their target continued for two more intervals, or was
    /// retired that long ago.
    pub(crate) fn missing_stale(&self, ended: impl Fn(&LatestSample) -> bool) -> u64 {
        let scraped = self.entries.values().filter(|entry| entry.cadence == Cadence::Scrape);
        scraped.filter(|e| e.last_bits != STALE_NAN_BITS && ended(e)).count() as u64
    }
}

fn compare(entry: &LatestSample, ts_ms: i64, stale: bool, interval_ms: i64) -> Anomalies {
    let Some(last_non_stale_ms) = entry.last_non_stale_ms.get() else { return Anomalies::default() };

    let elapsed_ms = ts_ms - last_non_stale_ms;
    if stale {
        return Anomalies {
            late_stale: entry.last_bits != STALE_NAN_BITS && 2 * elapsed_ms > 5 * interval_ms,
            ..Anomalies::default()
        };
    }
    if entry.last_bits == STALE_NAN_BITS {
        return Anomalies {
            false_stale: ts_ms - entry.last_ms <= 2 * interval_ms,
            marker_ms: Some(entry.last_ms),
            ..Anomalies::default()
        };
    }
    if 2 * elapsed_ms < interval_ms {
        return Anomalies { duplicate: true, ..Anomalies::default() };
    }
    let steps = (elapsed_ms + interval_ms / 2) / interval_ms;
    Anomalies { gaps: u64::try_from(steps - 1).unwrap_or(0), ..Anomalies::default() }
}

/// A pass-through hasher, because identities are already hashes.
#[derive(Debug, Default)]
pub(crate) struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(*byte);
        }
    }

    fn write_u64(&mut self, identity: u64) {
        self.0 = identity;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: u64 = 0x3ff0_0000_0000_0000;

    fn write_all(samples: &[(i64, u64)]) -> Vec<Anomalies> {
        let mut latest = LatestSamples::new(10, 1000);
        samples
            .iter()
            .map(|(ts, bits)| {
                latest.write(1, 0, Cadence::Scrape, *ts, *bits).expect("the series limit is not reached")
            })
            .collect()
    }

    #[test]
    fn jittered_samples_have_no_anomalies() {
        assert!(
            write_all(&[(1000, ONE), (2000, ONE), (3400, ONE), (4000, ONE)])
                .iter()
                .all(|f| *f == Anomalies::default())
        );
    }

    #[test]
    fn detects_gaps_and_duplicates() {
        let anomalies = write_all(&[(1000, ONE), (4000, ONE), (4400, ONE)]);
        assert_eq!((anomalies[1].gaps, anomalies[2].duplicate), (2, true));
    }

    #[test]
    fn detects_false_markers_and_ignores_ended_series() {
        assert!(write_all(&[(1000, ONE), (2000, STALE_NAN_BITS), (3000, ONE)])[2].false_stale);
        let ended = write_all(&[(1000, ONE), (2000, STALE_NAN_BITS), (9000, ONE)])[2];
        assert_eq!((ended.false_stale, ended.gaps), (false, 0));
    }

    #[test]
    fn detects_late_markers() {
        assert!(!write_all(&[(1000, ONE), (3400, STALE_NAN_BITS)])[1].late_stale);
        assert!(write_all(&[(1000, ONE), (3600, STALE_NAN_BITS)])[1].late_stale);
    }

    #[test]
    fn order_distinguishes_resends_conflicts_and_disorder() {
        let mut latest = LatestSamples::new(10, 1000);
        latest.write(1, 0, Cadence::Scrape, 1000, ONE);
        assert_eq!(latest.order(1, 1000, ONE), SampleOrder::Same);
        assert_eq!(latest.order(1, 1000, 0), SampleOrder::Conflict);
        assert_eq!(latest.order(1, 999, ONE), SampleOrder::Older);
        assert_eq!([latest.order(1, 1001, ONE), latest.order(2, 5, ONE)], [SampleOrder::Newer; 2]);
    }

    #[test]
    fn full_ledger_rejects_only_new_series() {
        let mut latest = LatestSamples::new(1, 1000);
        assert!(latest.write(1, 0, Cadence::Scrape, 1000, ONE).is_some());
        assert!(latest.write(2, 0, Cadence::Scrape, 1000, ONE).is_none());
        assert!(latest.write(1, 0, Cadence::Scrape, 2000, ONE).is_some());
        assert_eq!(latest.len(), 1);
    }

    #[test]
    fn detects_series_that_ended_without_a_marker() {
        let mut latest = LatestSamples::new(10, 1000);
        latest.write(1, 0, Cadence::Scrape, 1000, ONE);
        latest.write(2, 0, Cadence::Scrape, 1000, STALE_NAN_BITS);
        latest.write(3, 0, Cadence::Scrape, 5000, ONE);
        assert_eq!(latest.missing_stale(|e| 5000 - e.last_ms > 2000), 1);
    }
}

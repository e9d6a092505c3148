//! The verifier's results: the scores of a window, in total and for the worst targets. Serializable as JSON.

use serde::Serialize;

use super::latest_samples::Totals;

/// A time range in Unix milliseconds. It contains the slots whose middle lies in `from_ms..to_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Window {
    /// The start, inclusive.
    pub from_ms: i64,
    /// The end, exclusive.
    pub to_ms: i64,
}

/// The score of one target in a window, computed per slot over the tracked series.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct TargetScore {
    /// The target's `instance`.
    pub target: String,
    /// The writer, if the configuration has named ones.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub writer: String,
    /// Slots that should be filled.
    pub expected: u64,
    /// Slots in which every tracked series has a sample.
    pub filled: u64,
    /// Slots with missing samples that a failed scrape does not explain.
    pub gaps: u64,
    /// Gaps in which the target was not scraped.
    pub never_scraped: u64,
    /// Gaps in which the target was scraped, according to `probe_seq`, but the samples were not received.
    pub lost: u64,
    /// Slots in which the scrape failed (`up` is 0).
    pub unanswered: u64,
    /// Samples beyond the first in their slots.
    pub duplicates: u64,
    /// Duplicates that are the scrape of the preceding gap, which started more than half an interval late.
    pub late_scrapes: u64,
    /// The longest run of gaps, in slots.
    pub longest_gap: u64,
    /// Scrapes from which fewer samples than usual arrived.
    pub partial: u64,
    /// The expected number of samples: slots without a failed scrape times the usual samples per scrape.
    pub expected_samples: u64,
    /// The number of samples received.
    pub samples: u64,
    /// Largest distance of a sample from the middle of its slot, in milliseconds.
    pub deviation_ms: i64,
    /// The longest delay from a sample's timestamp to its arrival, in milliseconds.
    pub lag_ms: i64,
    /// The highest age of the newest stored sample, in milliseconds.
    pub max_age_ms: i64,
    /// Middles of the first gaps (up to 20), Unix milliseconds.
    pub missing_at_ms: Vec<i64>,
}

/// What one writer of a user's configuration has delivered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct WriterTotals {
    /// The targets whose scrapes or own aggregates it has delivered.
    pub targets: usize,
    /// The accepted samples, including aggregates.
    pub samples: u64,
}

/// The score of all targets in a window.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Report {
    /// The requested window.
    pub window: Option<Window>,
    /// Scrape interval in milliseconds.
    pub interval_ms: i64,
    /// Targets that were expected or seen.
    pub targets: u64,
    /// Expected slots. This and the following counts are sums of [`TargetScore`] fields.
    pub expected: u64,
    /// Filled slots.
    pub filled: u64,
    /// Gaps.
    pub gaps: u64,
    /// Gaps in which the target was not scraped.
    pub never_scraped: u64,
    /// Gaps that were scraped and lost.
    pub lost: u64,
    /// Slots in which the scrape failed (`up` is 0).
    pub unanswered: u64,
    /// Surplus samples.
    pub duplicates: u64,
    /// Surplus samples that are late scrapes.
    pub late_scrapes: u64,
    /// The longest run of gaps of any target, in slots.
    pub longest_gap: u64,
    /// The most gaps of any target.
    pub most_gaps: u64,
    /// Scrapes from which fewer samples than usual arrived.
    pub partial: u64,
    /// Filled per expected slot, 0 to 1; 1 without expected slots.
    pub completeness: f64,
    /// Surplus samples per expected slot.
    pub duplication: f64,
    /// Largest distance of a sample from the middle of its slot, in milliseconds.
    pub deviation_ms: i64,
    /// The longest delay from a sample's timestamp to its arrival, in milliseconds.
    pub lag_ms: i64,
    /// Series that ended without a marker, over all series and all time.
    pub missing_stale: u64,
    /// Totals over all series since the verifier started.
    pub totals: Totals,
    /// Up to 10 targets with the most gaps, duplicates and partial scrapes. Targets with none are omitted.
    pub worst: Vec<TargetScore>,
}

/// The maximum number of targets listed in a report.
const MAX_WORST: usize = 10;

impl Report {
    /// Aggregates the scores of all targets.
    pub(crate) fn from_scores(
        window: Window,
        interval_ms: i64,
        mut scores: Vec<TargetScore>,
        totals: Totals,
        missing_stale: u64,
    ) -> Self {
        let sum = |field: fn(&TargetScore) -> u64| scores.iter().map(field).sum::<u64>();
        let (expected, duplicates) = (sum(|s| s.expected), sum(|s| s.duplicates));
        let filled = sum(|s| s.filled);
        let mut report = Self {
            window: Some(window),
            interval_ms,
            targets: scores.len() as u64,
            expected,
            filled,
            gaps: sum(|s| s.gaps),
            never_scraped: sum(|s| s.never_scraped),
            lost: sum(|s| s.lost),
            unanswered: sum(|s| s.unanswered),
            duplicates,
            late_scrapes: sum(|s| s.late_scrapes),
            longest_gap: scores.iter().map(|s| s.longest_gap).max().unwrap_or(0),
            most_gaps: scores.iter().map(|s| s.gaps).max().unwrap_or(0),
            partial: sum(|s| s.partial),
            completeness: if expected == 0 { 1.0 } else { filled as f64 / expected as f64 },
            duplication: if expected == 0 { 0.0 } else { duplicates as f64 / expected as f64 },
            deviation_ms: scores.iter().map(|s| s.deviation_ms).max().unwrap_or(0),
            lag_ms: scores.iter().map(|s| s.lag_ms).max().unwrap_or(0),
            missing_stale,
            totals,
            worst: Vec::new(),
        };
        scores.retain(|s| s.gaps + s.duplicates + s.partial > 0);
        scores.sort_by(|a, b| {
            (b.gaps + b.duplicates + b.partial)
                .cmp(&(a.gaps + a.duplicates + a.partial))
                .then(a.target.cmp(&b.target))
        });
        scores.truncate(MAX_WORST);
        report.worst = scores;
        report
    }

    /// The report as JSON, for files and other programs.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        serde_json::to_value(self).unwrap_or_default()
    }
}

//! The counts for a period of a run.

use serde::Serialize;

use crate::verifier::{TargetScore, Totals};

/// The counts for a period of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PeriodCounts {
    /// Slots in which a target was to be scraped.
    pub slots: u64,
    /// The expected number of samples: slots without a failed scrape times the usual samples per scrape.
    pub expected_samples: u64,
    /// The number of samples received.
    pub received_samples: u64,
    /// Slots with missing samples that a failed scrape does not explain.
    pub gaps: u64,
    /// Gaps in which the target was not scraped.
    pub never_scraped: u64,
    /// Of the gaps: scraped, but not received.
    pub lost: u64,
    /// The most gaps of one target.
    pub most_gaps: u64,
    /// The most lost scrapes of one target.
    pub most_lost: u64,
    /// The longest time without a sample of one target, in milliseconds: its longest run of gaps.
    pub longest_gap_ms: i64,
    /// Scrapes from which fewer samples than usual arrived.
    pub partial: u64,
    /// Slots in which the scrape failed (`up` is 0).
    pub unanswered: u64,
    /// Samples beyond the first in their slot, in tracked series.
    pub duplicates: u64,
    /// Duplicates that are the scrape of the preceding gap, which started more than half an interval late.
    pub late_scrapes: u64,
    /// Samples less than half an interval after the previous one, in all series.
    pub duplicate_samples: u64,
    /// Samples that a receiver rejects: out of order, or with a conflicting value for a timestamp.
    pub refused_samples: u64,
    /// Samples that were received before; harmless.
    pub resent_samples: u64,
    /// Series that ended without a staleness marker.
    pub missing_markers: u64,
    /// Staleness markers of series that continued.
    pub false_markers: u64,
    /// Ownership changes of targets, observed by polling the nodes once per second.
    pub moved: u64,
    /// The longest delay from a sample's timestamp to its arrival, in milliseconds.
    pub lag_ms: i64,
    /// The highest age of any target's newest stored sample, in milliseconds.
    pub max_age_ms: i64,
}

impl PeriodCounts {
    /// Adds the target scores for the period.
    pub(super) fn add_scores(&mut self, scores: &[TargetScore], interval_ms: i64) {
        for score in scores {
            self.slots += score.expected;
            self.expected_samples += score.expected_samples;
            self.received_samples += score.samples;
            self.gaps += score.gaps;
            self.never_scraped += score.never_scraped;
            self.lost += score.lost;
            self.most_gaps = self.most_gaps.max(score.gaps);
            self.most_lost = self.most_lost.max(score.lost);
            self.longest_gap_ms =
                self.longest_gap_ms.max(i64::try_from(score.longest_gap).unwrap_or(0) * interval_ms);
            self.partial += score.partial;
            self.unanswered += score.unanswered;
            self.duplicates += score.duplicates;
            self.late_scrapes += score.late_scrapes;
            self.lag_ms = self.lag_ms.max(score.lag_ms);
            self.max_age_ms = self.max_age_ms.max(score.max_age_ms);
        }
    }

    /// Adds the difference between two snapshots of the verifier's totals.
    pub(super) fn add_totals(&mut self, before: &Totals, after: &Totals) {
        let violations = |totals: &Totals| totals.disorders + totals.conflicts;
        self.duplicate_samples += after.duplicates.saturating_sub(before.duplicates);
        self.refused_samples += violations(after).saturating_sub(violations(before));
        self.resent_samples += after.resends.saturating_sub(before.resends);
        self.false_markers += after.false_stale.saturating_sub(before.false_stale);
    }

    /// Adds another period. The longest gap is the maximum of both, so a gap across the boundary counts as
    /// two.
    pub(super) fn add(&mut self, other: &Self) {
        let Self {
            slots,
            expected_samples,
            received_samples,
            gaps,
            never_scraped,
            lost,
            partial,
            unanswered,
            ..
        } = other;
        self.slots += slots;
        self.expected_samples += expected_samples;
        self.received_samples += received_samples;
        self.gaps += gaps;
        self.never_scraped += never_scraped;
        self.lost += lost;
        self.most_gaps = self.most_gaps.max(other.most_gaps);
        self.most_lost = self.most_lost.max(other.most_lost);
        self.longest_gap_ms = self.longest_gap_ms.max(other.longest_gap_ms);
        self.partial += partial;
        self.unanswered += unanswered;
        self.duplicates += other.duplicates;
        self.late_scrapes += other.late_scrapes;
        self.duplicate_samples += other.duplicate_samples;
        self.refused_samples += other.refused_samples;
        self.resent_samples += other.resent_samples;
        self.missing_markers += other.missing_markers;
        self.false_markers += other.false_markers;
        self.moved += other.moved;
        self.lag_ms = self.lag_ms.max(other.lag_ms);
        self.max_age_ms = self.max_age_ms.max(other.max_age_ms);
    }
}

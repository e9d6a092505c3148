//! The verifier's per-target state, and the scoring of a window from the tracked series.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::ops::Range;

use super::history::{History, Sample};
use super::pipeline::{Pipeline, Reference};
use super::report::{TargetScore, Window};
use super::slots::{SlotFault, SlotGrid};
use crate::receiver::Metric;

/// The maximum number of gaps listed per target.
const MAX_LISTED_GAPS: usize = 20;

/// One target, as one writer delivers it.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) name: String,
    pub(crate) writer: String,
    /// The time from which samples are expected. If unset, the time of the first sample.
    pub(crate) expected_from: Option<i64>,
    /// The time from which samples are no longer expected.
    pub(crate) retired_at: Option<i64>,
    /// Newest timestamp of any of its series.
    pub(crate) newest_ms: i64,
    pub(crate) live: LiveCounters,
    /// Whether it has series that are verified by window, which [`Self::live`] omits.
    pub(crate) has_windows: bool,
    up: History,
    probe: History,
    /// What fills `up` behind a user's pipeline.
    reference: Option<Reference>,
    /// The latest times at which a series of such a pipeline has skipped a sample.
    skipped_ms: BTreeSet<i64>,
    /// Samples per timestamp, oldest first.
    counts: VecDeque<(i64, u32)>,
    max_samples: usize,
}

/// The running counters of a target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LiveCounters {
    /// Samples of all its series.
    pub samples: u64,
    /// Gaps in `probe_seq`.
    pub gaps: u64,
    /// Duplicates in `probe_seq`.
    pub duplicates: u64,
    /// When its newest sample arrived, in Unix milliseconds; 0 before the first.
    pub last_arrival_ms: i64,
    /// The newest timestamp of its samples, in Unix milliseconds; 0 before the first.
    pub newest_ms: i64,
}

impl Target {
    pub(crate) fn new(name: &str, writer: &str, max_samples: usize) -> Self {
        Self {
            name: name.to_owned(),
            writer: writer.to_owned(),
            reference: None,
            skipped_ms: BTreeSet::new(),
            expected_from: None,
            retired_at: None,
            newest_ms: i64::MIN,
            live: LiveCounters::default(),
            has_windows: false,
            up: History::new(max_samples),
            probe: History::new(max_samples),
            counts: VecDeque::new(),
            max_samples,
        }
    }

    /// The history of a role, if it has one.
    pub(crate) fn history(&self, role: Metric) -> Option<&History> {
        match role {
            Metric::Up => Some(&self.up),
            Metric::Sequence => Some(&self.probe),
            Metric::Changing | Metric::Other => None,
        }
    }

    /// Stores a sample.
    pub(crate) fn insert(&mut self, role: Metric, sample: Sample) {
        self.newest_ms = self.newest_ms.max(sample.ts_ms);
        self.live.samples += 1;
        self.live.last_arrival_ms = sample.arrival_ms;
        self.live.newest_ms = self.newest_ms;
        if !sample.is_stale() {
            self.count(sample.ts_ms);
        }
        match role {
            Metric::Up => self.up.insert(sample),
            Metric::Sequence => self.probe.insert(sample),
            Metric::Changing | Metric::Other => {}
        }
    }

    /// Stores a sample that has passed a user's pipeline.
    pub(crate) fn follow(&mut self, pipeline: Pipeline, role: Metric, identity: u64, sample: Sample) {
        let reference = self.reference.get_or_insert(Reference::Substitute(None));
        if role == Metric::Up && matches!(reference, Reference::Substitute(_)) {
            self.up = History::new(self.max_samples);
        }

        if let Some(up) = reference.observe(pipeline, role, identity, sample) {
            self.up.insert(up);
        }
        self.insert(if role == Metric::Up { Metric::Other } else { role }, sample);
    }

    /// Records that a series lacks the `count` samples before the one at `ts_ms`.
    pub(crate) fn skip(&mut self, count: u64, ts_ms: i64, interval_ms: i64) {
        for age in (1..=count.cast_signed()).take(self.max_samples) {
            self.live.gaps += u64::from(self.skipped_ms.insert(ts_ms - age * interval_ms));
            if self.skipped_ms.len() > self.max_samples {
                self.skipped_ms.pop_first();
            }
        }
    }

    /// Returns whether a successful scrape has been received.
    pub(crate) fn has_successful_scrape(&self) -> bool {
        self.probe.non_stale().next().is_some() || self.up.non_stale().any(|s| s.value() == 1.0)
    }

    /// Returns whether `up` is 0 at this timestamp.
    pub(crate) fn scrape_failed(&self, ts_ms: i64) -> bool {
        self.up.get(ts_ms).is_some_and(|s| !s.is_stale() && s.value() == 0.0)
    }

    /// Returns the timestamp of the first scrape after `after_ms`.
    pub(crate) fn first_after(&self, after_ms: i64) -> Option<i64> {
        let history = if self.up.non_stale().next().is_some() { &self.up } else { &self.probe };
        history.non_stale().map(|s| s.ts_ms).find(|ts| *ts > after_ms)
    }

    fn count(&mut self, ts_ms: i64) {
        match self.counts.binary_search_by_key(&ts_ms, |(ts, _)| *ts) {
            Ok(index) => self.counts[index].1 += 1,
            Err(index) => {
                self.counts.insert(index, (ts_ms, 1));
                if self.counts.len() > self.max_samples {
                    self.counts.pop_front();
                }
            }
        }
    }

    /// Scores a window. `served` is the latest `probe_seq` that the target has served, if known.
    pub(crate) fn score(&self, interval_ms: i64, window: Window, served: Option<u64>) -> TargetScore {
        let reference = if self.up.non_stale().next().is_some() { &self.up } else { &self.probe };
        let grid = SlotGrid::fit(interval_ms, reference.non_stale().map(|s| s.ts_ms));
        let mut score =
            TargetScore { target: self.name.clone(), writer: self.writer.clone(), ..TargetScore::default() };
        let Some((first, end)) = self.slots(grid, window) else { return score };
        // A year at 1 s would be 31 million slots, far more than the histories retain.
        self.count_slots(&mut score, grid, first..end.min(first + 16 * self.max_samples as i64), served);
        score.late_scrapes = grid.late_scrapes(self.up.non_stale().map(|s| s.ts_ms), first..end);
        let in_window = |s: &&Sample| (first..end).contains(&grid.slot(s.ts_ms));
        score.deviation_ms =
            self.up.non_stale().filter(in_window).map(|s| grid.deviation(s.ts_ms)).max().unwrap_or(0);
        score.lag_ms =
            self.successes().non_stale().filter(in_window).map(|s| s.arrival_ms - s.ts_ms).max().unwrap_or(0);
        score.max_age_ms = max_age_ms(reference, |sample| in_window(&sample));
        self.count_samples(&mut score, grid, first, end);
        score
    }

    /// Counts the gaps, duplicates and failed scrapes.
    fn count_slots(&self, score: &mut TargetScore, grid: SlotGrid, slots: Range<i64>, served: Option<u64>) {
        let (without_up, repeated_up) = check_series(&self.up, grid, &slots);
        let (without_probe, repeated_probe) = check_series(self.successes(), grid, &slots);
        let failed = self.failed_slots(grid, &slots);

        let skipped =
            self.skipped_ms.iter().map(|ts_ms| grid.slot(*ts_ms)).filter(|slot| slots.contains(slot));
        let incomplete = without_up.union(&without_probe).copied().chain(skipped);
        let gaps: BTreeSet<i64> = incomplete.filter(|slot| !failed.contains(slot)).collect();

        score.expected = slots.end.abs_diff(slots.start);
        score.gaps = gaps.len() as u64;
        score.filled = score.expected - score.gaps;
        score.unanswered = failed.len() as u64;
        score.duplicates = repeated_up.max(repeated_probe);
        score.never_scraped = self.never_scraped(grid, &(&gaps & &without_probe), &failed, served);
        score.lost = score.gaps - score.never_scraped;

        let gaps = Vec::from_iter(gaps);
        score.longest_gap =
            gaps.chunk_by(|slot, next| slot + 1 == *next).map(<[i64]>::len).max().unwrap_or(0) as u64;
        score.missing_at_ms = gaps.iter().take(MAX_LISTED_GAPS).map(|slot| grid.middle(*slot)).collect();
    }

    /// Returns the series that every successful scrape has. A user's pipeline may drop `probe_seq`.
    fn successes(&self) -> &History {
        if self.reference.is_some() { &self.up } else { &self.probe }
    }

    fn failed_slots(&self, grid: SlotGrid, slots: &Range<i64>) -> BTreeSet<i64> {
        let next_slots = self.up.non_stale().skip(1).map(|next| grid.slot(next.ts_ms)).chain([i64::MAX]);
        let failures = self.up.non_stale().zip(next_slots).filter(|(sample, _)| sample.value() == 0.0);

        let periods = failures.map(|(sample, next_slot)| {
            let slot = grid.slot(sample.ts_ms);
            // Of several failures in a row, only the first one writes markers.
            let end =
                if matches!(self.reference, Some(Reference::Substitute(_))) { next_slot } else { slot + 1 };
            slot.max(slots.start)..end.min(slots.end)
        });
        periods.flatten().collect()
    }

    /// Counts the `empty` slots that no skipped value of `probe_seq` accounts for.
    fn never_scraped(
        &self,
        grid: SlotGrid,
        empty: &BTreeSet<i64>,
        failed: &BTreeSet<i64>,
        served: Option<u64>,
    ) -> u64 {
        let received = self.probe.non_stale().map(|sample| (grid.slot(sample.ts_ms), sample.value() as u64));
        let mut sequence: Vec<(i64, u64)> = received.collect();
        if sequence.is_empty() {
            let delivered = self.successes().non_stale().filter(|sample| sample.value() != 0.0);
            sequence.push((i64::MIN, delivered.count() as u64));
        }
        sequence.extend(served.map(|served| (i64::MAX, served + 1)));

        let lost = sequence.iter().zip(&sequence[1..]).map(|(&(from, before), &(to, after))| {
            // The target also serves a scrape that times out, which is stored as a failure.
            let skipped =
                after.saturating_sub(before).saturating_sub(1 + failed.range(from..to).count() as u64);
            skipped.min(empty.range(from..to).count() as u64)
        });
        empty.len() as u64 - lost.sum::<u64>()
    }

    /// Returns the range of slots in a window in which samples are expected.
    fn slots(&self, grid: SlotGrid, window: Window) -> Option<(i64, i64)> {
        let first_expected = match self.expected_from {
            Some(from) => grid.first_slot_from(from),
            None => grid.slot(self.up.non_stale().chain(self.probe.non_stale()).map(|s| s.ts_ms).min()?),
        };
        let first = first_expected.max(grid.first_slot_from(window.from_ms));
        let end = grid
            .first_slot_from(self.retired_at.map_or(window.to_ms, |retired_ms| retired_ms.min(window.to_ms)));
        (first < end).then_some((first, end))
    }

    /// Counts the samples in the window, and the successful scrapes that delivered fewer samples than usual.
    fn count_samples(&self, score: &mut TargetScore, grid: SlotGrid, first: i64, end: i64) {
        let succeeded = |ts: i64| self.successes().has_non_stale(ts) && !self.scrape_failed(ts);
        let mut frequency: HashMap<u32, u32> = HashMap::new();
        for (ts, count) in &self.counts {
            if succeeded(*ts) {
                *frequency.entry(*count).or_default() += 1;
            }
        }
        let Some((usual_count, _)) =
            frequency.into_iter().max_by_key(|(count, occurrences)| (*occurrences, *count))
        else {
            return;
        };
        let in_window = |(ts, _): &&(i64, u32)| succeeded(*ts) && (first..end).contains(&grid.slot(*ts));
        for (_, count) in self.counts.iter().filter(in_window) {
            score.samples += u64::from(*count);
            // A limit in a user's pipeline varies the count. Each series reveals its own gaps there.
            score.partial += u64::from(*count < usual_count && self.reference.is_none());
        }
        score.expected_samples = (score.expected - score.unanswered) * u64::from(usual_count);
    }
}

/// Returns the highest age that the newest stored sample had when one of the `counted` samples replaced it.
fn max_age_ms(history: &History, counted: impl Fn(&Sample) -> bool) -> i64 {
    let mut samples: Vec<&Sample> = history.iter_all().collect();
    samples.sort_unstable_by_key(|sample| (sample.arrival_ms, sample.ts_ms));

    let mut newest: Option<&Sample> = None;
    let mut max_age_ms = 0;
    for sample in samples {
        // A backlog that follows newer samples changes no query of the present.
        if newest.is_some_and(|newest| sample.ts_ms <= newest.ts_ms) {
            continue;
        }

        if let Some(replaced) = newest.filter(|newest| !newest.is_stale() && counted(sample)) {
            max_age_ms = max_age_ms.max(sample.arrival_ms - replaced.ts_ms);
        }
        newest = Some(sample);
    }

    max_age_ms
}

/// Returns the slots in which a series has no sample, and its number of surplus samples.
fn check_series(history: &History, grid: SlotGrid, slots: &Range<i64>) -> (BTreeSet<i64>, u64) {
    let mut missed = BTreeSet::new();
    let mut duplicates = 0;

    for fault in grid.faults(history.non_stale().map(|sample| sample.ts_ms), slots.clone()) {
        match fault {
            SlotFault::Missed { slot, .. } => {
                missed.insert(slot);
            }
            SlotFault::Repeated { slot, .. } => duplicates += u64::from(slots.contains(&slot)),
        }
    }
    (missed, duplicates)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the highest age for samples that are given as timestamp and arrival time.
    fn age(samples: &[(i64, i64)]) -> i64 {
        let mut history = History::new(10);
        for &(ts_ms, arrival_ms) in samples {
            history.insert(Sample { ts_ms, bits: 0, arrival_ms });
        }
        max_age_ms(&history, |_| true)
    }

    #[test]
    fn age_includes_gaps_and_delays_but_not_a_late_backlog() {
        assert_eq!(age(&[(0, 1), (10, 11), (20, 21)]), 11);
        assert_eq!(age(&[(0, 1), (30, 31)]), 31);
        assert_eq!(age(&[(0, 1), (10, 50), (20, 50)]), 50);
        assert_eq!(age(&[(0, 1), (10, 90), (20, 21)]), 21);
    }
}

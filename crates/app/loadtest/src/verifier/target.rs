//! The verifier's per-target state, and the scoring of a window from the tracked series.

use std::collections::{HashMap, VecDeque};

use super::history::{History, Sample};
use super::report::{TargetScore, Window};
use super::slots::SlotGrid;
use crate::targets::PROBE_SEQ;

/// The series that indicates whether a scrape succeeded.
pub(crate) const UP: &str = "up";
/// The maximum number of gaps listed per target.
const MAX_LISTED_GAPS: usize = 20;

/// One target.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) name: String,
    /// The time from which samples are expected. If unset, the time of the first sample.
    pub(crate) expected_from: Option<i64>,
    /// The time from which samples are no longer expected.
    pub(crate) retired_at: Option<i64>,
    /// Newest timestamp of any of its series.
    pub(crate) newest_ms: i64,
    pub(crate) live: LiveCounters,
    up: History,
    probe: History,
    /// Other tracked series, by identity.
    others: HashMap<u64, History>,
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

/// The maximum number of other tracked series per target.
const MAX_EXTRA_SERIES: usize = 16;

/// Selects the history in which a series is tracked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SeriesRole {
    Up,
    Probe,
    /// Tracked under its identity.
    Other(u64),
    /// Only counted.
    Untracked,
}

impl SeriesRole {
    /// Returns the name used in messages.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Up => UP,
            Self::Probe => PROBE_SEQ,
            Self::Other(_) | Self::Untracked => "a series",
        }
    }
}

impl Target {
    pub(crate) fn new(name: &str, max_samples: usize) -> Self {
        Self {
            name: name.to_owned(),
            expected_from: None,
            retired_at: None,
            newest_ms: i64::MIN,
            live: LiveCounters::default(),
            up: History::new(max_samples),
            probe: History::new(max_samples),
            others: HashMap::new(),
            counts: VecDeque::new(),
            max_samples,
        }
    }

    /// The history of a role, if it has one.
    pub(crate) fn history(&self, role: SeriesRole) -> Option<&History> {
        match role {
            SeriesRole::Up => Some(&self.up),
            SeriesRole::Probe => Some(&self.probe),
            SeriesRole::Other(identity) => self.others.get(&identity),
            SeriesRole::Untracked => None,
        }
    }

    /// Stores a sample.
    pub(crate) fn insert(&mut self, role: SeriesRole, sample: Sample) {
        self.newest_ms = self.newest_ms.max(sample.ts_ms);
        self.live.samples += 1;
        self.live.last_arrival_ms = sample.arrival_ms;
        self.live.newest_ms = self.newest_ms;
        if !sample.is_stale() {
            self.count(sample.ts_ms);
        }
        match role {
            SeriesRole::Up => self.up.insert(sample),
            SeriesRole::Probe => self.probe.insert(sample),
            SeriesRole::Other(identity)
                if self.others.contains_key(&identity) || self.others.len() < MAX_EXTRA_SERIES =>
            {
                self.others.entry(identity).or_insert_with(|| History::new(self.max_samples)).insert(sample);
            }
            SeriesRole::Other(_) | SeriesRole::Untracked => {}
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
        let mut score = TargetScore { target: self.name.clone(), ..TargetScore::default() };
        let Some((first, end)) = self.slots(grid, window) else { return score };
        let slots = Slots::fill(self, grid, first, end);
        slots.count(&mut score, grid);
        score.lost = slots.lost(&self.probe, grid, served).min(score.gaps);
        score.never_scraped = score.gaps - score.lost;
        score.late_scrapes = grid.late_scrapes(self.up.non_stale().map(|s| s.ts_ms), first..end);
        let in_window = |s: &&Sample| (first..end).contains(&grid.slot(s.ts_ms));
        score.deviation_ms =
            self.up.non_stale().filter(in_window).map(|s| grid.deviation(s.ts_ms)).max().unwrap_or(0);
        score.lag_ms =
            self.probe.non_stale().filter(in_window).map(|s| s.arrival_ms - s.ts_ms).max().unwrap_or(0);
        score.max_age_ms = max_age_ms(reference, |sample| in_window(&sample));
        self.count_samples(&mut score, grid, first, end);
        score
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
        let succeeded = |ts: i64| self.probe.has_non_stale(ts);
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
            score.partial += u64::from(*count < usual_count);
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

/// The contents of each slot in a window.
struct Slots {
    first: i64,
    up: Vec<u32>,
    probe: Vec<u32>,
    /// Whether `up` is 0 in the slot.
    failed: Vec<bool>,
    /// Whether another tracked series has no sample in the slot.
    other_gap: Vec<bool>,
    other_duplicates: u64,
}

impl Slots {
    fn fill(target: &Target, grid: SlotGrid, first: i64, end: i64) -> Self {
        // A year at 1 s would be 31 million slots, far more than the histories retain.
        let len = usize::try_from(end - first).unwrap_or(0).min(16 * target.max_samples);
        let index_of =
            |s: &Sample| usize::try_from(grid.slot(s.ts_ms) - first).ok().filter(|index| *index < len);
        let mut slots = Self {
            first,
            up: vec![0; len],
            probe: vec![0; len],
            failed: vec![false; len],
            other_gap: vec![false; len],
            other_duplicates: 0,
        };
        for sample in target.up.non_stale() {
            if let Some(index) = index_of(sample) {
                slots.failed[index] = sample.value() == 0.0;
                slots.up[index] += 1;
            }
        }
        for index in target.probe.non_stale().filter_map(index_of) {
            slots.probe[index] += 1;
        }
        for history in target.others.values() {
            slots.add_other(history, grid);
        }
        slots
    }

    /// Adds another tracked series. It must have a sample in every slot between two of its samples, unless a
    /// staleness marker ended it.
    fn add_other(&mut self, history: &History, grid: SlotGrid) {
        let mut last: Option<(i64, bool)> = None;
        for sample in history.iter_all() {
            let slot = grid.slot(sample.ts_ms);
            if let Some((before, false)) = last {
                let from = before + 1 - self.first;
                for index in from.max(0)..(slot - self.first).min(self.other_gap.len() as i64) {
                    self.other_gap[index as usize] = true;
                }
                let in_window = (0..self.other_gap.len() as i64).contains(&(slot - self.first));
                self.other_duplicates += u64::from(slot == before && !sample.is_stale() && in_window);
            }
            last = Some((slot, sample.is_stale()));
        }
    }

    fn is_gap(&self, index: usize) -> bool {
        self.up[index] == 0 || (!self.failed[index] && (self.probe[index] == 0 || self.other_gap[index]))
    }

    fn count(&self, score: &mut TargetScore, grid: SlotGrid) {
        let mut gap_run = 0;
        for index in 0..self.up.len() {
            score.expected += 1;
            score.duplicates += u64::from(self.up[index].max(self.probe[index]).saturating_sub(1));
            if self.is_gap(index) {
                gap_run += 1;
                score.gaps += 1;
                score.longest_gap = score.longest_gap.max(gap_run);
                if score.missing_at_ms.len() < MAX_LISTED_GAPS {
                    score.missing_at_ms.push(grid.middle(self.first + index as i64));
                }
                continue;
            }
            gap_run = 0;
            score.filled += 1;
            score.unanswered += u64::from(self.failed[index]);
        }
        score.duplicates = score.duplicates.max(self.other_duplicates);
    }

    /// Counts the gaps that were scraped but lost, from skipped `probe_seq` values and from slots in which
    /// only some series lack a sample.
    fn lost(&self, probe: &History, grid: SlotGrid, served: Option<u64>) -> u64 {
        let partial_losses =
            (0..self.up.len()).filter(|index| self.is_gap(*index) && self.probe[*index] > 0).count() as u64;
        let mut lost = partial_losses;
        let mut last: Option<&Sample> = None;
        for sample in probe.non_stale() {
            if let Some(before) = last {
                let served_count = (sample.value() - before.value() - 1.0).max(0.0) as u64;
                lost += self.count_lost(served_count, grid.slot(before.ts_ms) + 1, grid.slot(sample.ts_ms));
            }
            last = Some(sample);
        }
        let end = self.first + self.up.len() as i64;
        let (seq, from) = last.map_or((0.0, self.first), |s| (s.value(), grid.slot(s.ts_ms) + 1));
        let served_count = served.map_or(0, |served| served.saturating_sub(seq as u64));
        lost + self.count_lost(served_count, from, end)
    }

    /// Counts the lost scrapes in a range of slots, in which the target served `served_count` scrapes whose
    /// `probe_seq` did not arrive.
    fn count_lost(&self, served_count: u64, from: i64, end: i64) -> u64 {
        let index = |slot: i64| (slot - self.first).clamp(0, self.up.len() as i64) as usize;
        let range = index(from)..index(end);

        // The target also serves a scrape that times out, which is stored as a failure.
        let failed = range.clone().filter(|index| self.failed[*index]).count() as u64;
        let empty = range.filter(|index| self.probe[*index] == 0 && self.is_gap(*index)).count() as u64;
        served_count.saturating_sub(failed).min(empty)
    }
}

/// Returns the role of a metric. `others` lists the additional tracked metrics.
pub(crate) fn role(metric: &str, identity: u64, others: &[String]) -> SeriesRole {
    match metric {
        UP => SeriesRole::Up,
        PROBE_SEQ => SeriesRole::Probe,
        _ if others.iter().any(|o| o == metric) => SeriesRole::Other(identity),
        _ => SeriesRole::Untracked,
    }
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

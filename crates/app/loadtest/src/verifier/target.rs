//! The verifier's per-target state, and the scoring of a window from the tracked series.

use std::collections::{HashMap, VecDeque};

use super::history::{History, Sample};
use super::report::{TargetScore, Window};
use super::slots::Grid;
use crate::targets::PROBE_SEQ;

/// The series that indicates whether a scrape succeeded.
pub(crate) const UP: &str = "up";
/// The maximum number of gaps listed per target.
const MAX_LISTED: usize = 20;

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
    max: usize,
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
const MAX_OTHERS: usize = 16;

/// Selects the history in which a series is tracked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Up,
    Probe,
    /// Tracked under its identity.
    Other(u64),
    /// Only counted.
    Untracked,
}

impl Role {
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
    pub(crate) fn new(name: &str, max: usize) -> Self {
        Self {
            name: name.to_owned(),
            expected_from: None,
            retired_at: None,
            newest_ms: i64::MIN,
            live: LiveCounters::default(),
            up: History::new(max),
            probe: History::new(max),
            others: HashMap::new(),
            counts: VecDeque::new(),
            max,
        }
    }

    /// The history of a role, if it has one.
    pub(crate) fn history(&self, role: Role) -> Option<&History> {
        match role {
            Role::Up => Some(&self.up),
            Role::Probe => Some(&self.probe),
            Role::Other(identity) => self.others.get(&identity),
            Role::Untracked => None,
        }
    }

    /// Stores a sample.
    pub(crate) fn insert(&mut self, role: Role, sample: Sample) {
        self.newest_ms = self.newest_ms.max(sample.ts_ms);
        self.live.samples += 1;
        self.live.last_arrival_ms = sample.arrival_ms;
        self.live.newest_ms = self.newest_ms;
        if !sample.is_stale() {
            self.count(sample.ts_ms);
        }
        match role {
            Role::Up => self.up.insert(sample),
            Role::Probe => self.probe.insert(sample),
            Role::Other(identity)
                if self.others.contains_key(&identity) || self.others.len() < MAX_OTHERS =>
            {
                self.others.entry(identity).or_insert_with(|| History::new(self.max)).insert(sample);
            }
            Role::Other(_) | Role::Untracked => {}
        }
    }

    /// Returns whether a successful scrape has been received.
    pub(crate) fn seen(&self) -> bool {
        self.probe.real().next().is_some() || self.up.real().any(|s| s.value() == 1.0)
    }

    /// Returns whether `up` is 0 at this timestamp.
    pub(crate) fn scrape_failed(&self, ts_ms: i64) -> bool {
        self.up.at(ts_ms).is_some_and(|s| !s.is_stale() && s.value() == 0.0)
    }

    /// Returns the timestamp of the first scrape after `after_ms`.
    pub(crate) fn first_after(&self, after_ms: i64) -> Option<i64> {
        let history = if self.up.real().next().is_some() { &self.up } else { &self.probe };
        history.real().map(|s| s.ts_ms).find(|ts| *ts > after_ms)
    }

    fn count(&mut self, ts_ms: i64) {
        match self.counts.binary_search_by_key(&ts_ms, |(ts, _)| *ts) {
            Ok(at) => self.counts[at].1 += 1,
            Err(at) => {
                self.counts.insert(at, (ts_ms, 1));
                if self.counts.len() > self.max {
                    self.counts.pop_front();
                }
            }
        }
    }

    /// Scores a window. `served` is the latest `probe_seq` that the target has served, if known.
    pub(crate) fn score(&self, interval_ms: i64, window: Window, served: Option<u64>) -> TargetScore {
        let reference = if self.up.real().next().is_some() { &self.up } else { &self.probe };
        let grid = Grid::fit(interval_ms, reference.real().map(|s| s.ts_ms));
        let mut score = TargetScore { target: self.name.clone(), ..TargetScore::default() };
        let Some((first, end)) = self.slots(grid, window) else { return score };
        let slots = Slots::fill(self, grid, first, end);
        slots.count(&mut score, grid);
        score.lost = slots.lost(&self.probe, grid, served).min(score.gaps);
        score.never_scraped = score.gaps - score.lost;
        let inside = |s: &&Sample| (first..end).contains(&grid.slot(s.ts_ms));
        score.deviation_ms =
            self.up.real().filter(inside).map(|s| grid.deviation(s.ts_ms)).max().unwrap_or(0);
        score.lag_ms = self.probe.real().filter(inside).map(|s| s.arrival_ms - s.ts_ms).max().unwrap_or(0);
        self.count_samples(&mut score, grid, first, end);
        score
    }

    /// Returns the range of slots in a window in which samples are expected.
    fn slots(&self, grid: Grid, window: Window) -> Option<(i64, i64)> {
        let first_expected = match self.expected_from {
            Some(from) => grid.first_from(from),
            None => grid.slot(self.up.real().chain(self.probe.real()).map(|s| s.ts_ms).min()?),
        };
        let first = first_expected.max(grid.first_from(window.from_ms));
        let end = grid.first_from(self.retired_at.map_or(window.to_ms, |at| at.min(window.to_ms)));
        (first < end).then_some((first, end))
    }

    /// Counts the samples in the window, and the successful scrapes that delivered fewer samples than usual.
    fn count_samples(&self, score: &mut TargetScore, grid: Grid, first: i64, end: i64) {
        let succeeded = |ts: i64| self.probe.has_real(ts);
        let mut frequency: HashMap<u32, u32> = HashMap::new();
        for (ts, count) in &self.counts {
            if succeeded(*ts) {
                *frequency.entry(*count).or_default() += 1;
            }
        }
        let Some((usual_count, _)) = frequency.into_iter().max_by_key(|(count, times)| (*times, *count))
        else {
            return;
        };
        let inside = |(ts, _): &&(i64, u32)| succeeded(*ts) && (first..end).contains(&grid.slot(*ts));
        for (_, count) in self.counts.iter().filter(inside) {
            score.samples += u64::from(*count);
            score.partial += u64::from(*count < usual_count);
        }
        score.expected_samples = (score.expected - score.unanswered) * u64::from(usual_count);
    }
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
    other_extra: u64,
}

impl Slots {
    fn fill(target: &Target, grid: Grid, first: i64, end: i64) -> Self {
        // A year at 1 s would be 31 million slots, far more than the histories retain.
        let len = usize::try_from(end - first).unwrap_or(0).min(16 * target.max);
        let index_of = |s: &Sample| usize::try_from(grid.slot(s.ts_ms) - first).ok().filter(|at| *at < len);
        let mut slots = Self {
            first,
            up: vec![0; len],
            probe: vec![0; len],
            failed: vec![false; len],
            other_gap: vec![false; len],
            other_extra: 0,
        };
        for sample in target.up.real() {
            if let Some(at) = index_of(sample) {
                slots.failed[at] = sample.value() == 0.0;
                slots.up[at] += 1;
            }
        }
        for at in target.probe.real().filter_map(index_of) {
            slots.probe[at] += 1;
        }
        for history in target.others.values() {
            slots.add_other(history, grid);
        }
        slots
    }

    /// Adds another tracked series. It must have a sample in every slot between two of its samples, unless a
    /// staleness marker ended it.
    fn add_other(&mut self, history: &History, grid: Grid) {
        let mut last: Option<(i64, bool)> = None;
        for sample in history.all() {
            let slot = grid.slot(sample.ts_ms);
            if let Some((before, false)) = last {
                let from = before + 1 - self.first;
                for at in from.max(0)..(slot - self.first).min(self.other_gap.len() as i64) {
                    self.other_gap[at as usize] = true;
                }
                let inside = (0..self.other_gap.len() as i64).contains(&(slot - self.first));
                self.other_extra += u64::from(slot == before && !sample.is_stale() && inside);
            }
            last = Some((slot, sample.is_stale()));
        }
    }

    fn is_gap(&self, at: usize) -> bool {
        self.up[at] == 0 || (!self.failed[at] && (self.probe[at] == 0 || self.other_gap[at]))
    }

    fn count(&self, score: &mut TargetScore, grid: Grid) {
        let mut run = 0;
        for at in 0..self.up.len() {
            score.expected += 1;
            score.duplicates += u64::from(self.up[at].max(self.probe[at]).saturating_sub(1));
            if self.is_gap(at) {
                run += 1;
                score.gaps += 1;
                score.longest_gap = score.longest_gap.max(run);
                if score.missing_at_ms.len() < MAX_LISTED {
                    score.missing_at_ms.push(grid.middle(self.first + at as i64));
                }
                continue;
            }
            run = 0;
            score.filled += 1;
            score.unanswered += u64::from(self.failed[at]);
        }
        score.duplicates = score.duplicates.max(self.other_extra);
    }

    /// Counts the gaps that were scraped but lost, from skipped `probe_seq` values and from slots in which
    /// only some series lack a sample.
    fn lost(&self, probe: &History, grid: Grid, served: Option<u64>) -> u64 {
        let in_part = (0..self.up.len()).filter(|at| self.is_gap(*at) && self.probe[*at] > 0).count() as u64;
        let mut lost = in_part;
        let mut last: Option<&Sample> = None;
        for sample in probe.real() {
            if let Some(before) = last {
                let served_count = (sample.value() - before.value() - 1.0).max(0.0) as u64;
                lost += served_count.min(self.empty(grid.slot(before.ts_ms) + 1, grid.slot(sample.ts_ms)));
            }
            last = Some(sample);
        }
        let end = self.first + self.up.len() as i64;
        let (seq, from) = last.map_or((0.0, self.first), |s| (s.value(), grid.slot(s.ts_ms) + 1));
        let served_count = served.map_or(0, |served| served.saturating_sub(seq as u64));
        lost + served_count.min(self.empty(from, end))
    }

    /// Gaps without `probe_seq` in a range of slots.
    fn empty(&self, from: i64, end: i64) -> u64 {
        let len = self.up.len() as i64;
        let range = (from - self.first).clamp(0, len)..(end - self.first).clamp(0, len);
        range.filter(|at| self.probe[*at as usize] == 0 && self.is_gap(*at as usize)).count() as u64
    }
}

/// Returns the role of a metric. `others` lists the additional tracked metrics.
pub(crate) fn role(metric: &str, identity: u64, others: &[String]) -> Role {
    match metric {
        UP => Role::Up,
        PROBE_SEQ => Role::Probe,
        _ if others.iter().any(|o| o == metric) => Role::Other(identity),
        _ => Role::Untracked,
    }
}

//! Limits the number of series of a target, and the number of series that it adds per hour.
//!
//! The remaining capacity is known only at the end of the body, because known series may have vanished. The
//! parser therefore stores a bounded number of candidates, and the commit admits those that fit.

mod overflow;
mod priority;

use hashbrown::{HashMap, HashSet};
use model::Layout;
use model::labels::{METRIC_NAME, hash_pairs};

use super::appender::Appender;
use super::state::TargetSeries;
use crate::settings::Rules;
use overflow::CandidateLimits;
pub(super) use overflow::Overflow;
pub use priority::{MetricSizes, Priority};

const HOUR_MS: i64 = 3_600_000;
/// How long an absent series keeps its place while other series wait for one.
const RESERVATION_MS: i64 = 600_000;

/// Returns a hash that all series of one classic histogram or summary share. Limits admit such a group as a
/// whole, because a part of it gives wrong query results.
pub fn group_hash<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> u64 {
    let labels = labels.filter(|(name, _)| !matches!(*name, "le" | "quantile"));
    hash_pairs(
        labels.map(|(name, value)| (name, if name == METRIC_NAME { family_name(value) } else { value })),
    )
}

fn family_name(name: &str) -> &str {
    ["_bucket", "_sum", "_count"].into_iter().find_map(|suffix| name.strip_suffix(suffix)).unwrap_or(name)
}

/// The state of a target's series limits that its next owner needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LimitState {
    /// The hour to which `added` applies, in hours since the epoch.
    pub(crate) hour: i64,
    /// The number of series that were admitted in that hour.
    pub(crate) added: usize,
    /// The hashes of admitted series that are not live, such as those with explicit timestamps.
    pub(crate) admitted: Vec<u64>,
    /// When the target's first series were admitted, in milliseconds since the epoch. It is `None` if the
    /// admitted series are unknown. If two nodes have admitted series independently, the earlier ones apply.
    pub(crate) since: Option<i64>,
    /// Whether the last scrape rejected series.
    pub(crate) is_exceeded: bool,
}

/// The state of a target's series limits. The admitted series are those of its layout.
#[derive(Debug, Default)]
pub(super) struct Limiter {
    hour: i64,
    added: usize,
    /// See [`LimitState::since`].
    since: Option<i64>,
    /// The hashes of the series that a predecessor admitted, until the first scrape with series.
    inherited: HashSet<u64>,
    /// Whether the target has its initial series, which are exempt from the hourly limit.
    is_initialized: bool,
    /// The admitted series that vanished in the last hour, and when. They are not new if they return.
    absent: HashMap<u64, i64>,
    /// Whether the previous scrape rejected series.
    was_exceeded: bool,
    offender: Offender,
}

/// Finds the metric that has most of a scrape's rejected series, by the Boyer-Moore majority vote.
#[derive(Debug, Default)]
struct Offender {
    metric: String,
    lead: usize,
}

impl Offender {
    fn count(&mut self, metric: &str) {
        if self.lead == 0 {
            metric.clone_into(&mut self.metric);
        }
        self.lead = if self.metric == metric { self.lead + 1 } else { self.lead - 1 };
    }
}

impl Limiter {
    /// Treats the series of a predecessor as admitted.
    pub(super) fn inherit(&mut self, layout: &Layout) {
        self.inherited.extend(layout.iter().map(|series| series.stable_hash()));
    }

    fn was_admitted(&self, hash: u64) -> bool {
        self.inherited.contains(&hash) || self.absent.contains_key(&hash)
    }

    /// Returns the capacity that absent series keep, of which `vanishing` are missing for the first time.
    /// Otherwise, one incomplete scrape would give their places to the series that exceed the limit.
    fn reserved(&self, vanishing: usize, timestamp: i64) -> usize {
        let recent = self.absent.values().filter(|since| timestamp - **since < RESERVATION_MS);
        if self.was_exceeded { vanishing + recent.count() } else { 0 }
    }

    /// Returns the limits on the candidates of a scrape that has seen `known` known series.
    pub(super) fn candidate_limits(&self, rules: &Rules, known: usize, timestamp: i64) -> CandidateLimits {
        CandidateLimits {
            capacity: self.capacity(rules, known, timestamp),
            initial_capacity: self.capacity(rules, 0, timestamp),
        }
    }

    /// Returns the number of new series that fit in addition to `known` series.
    fn capacity(&self, rules: &Rules, known: usize, timestamp: i64) -> usize {
        let total = remaining(rules.series_limit, known);

        // The first scrape finds only new series, which are not churn.
        if !self.is_initialized {
            return total;
        }
        total.min(remaining(rules.new_series_per_hour_limit, self.added_in_hour(timestamp)))
    }

    fn added_in_hour(&self, timestamp: i64) -> usize {
        if timestamp.div_euclid(HOUR_MS) == self.hour { self.added } else { 0 }
    }

    fn record_added(&mut self, series: usize, timestamp: i64) {
        if std::mem::replace(&mut self.is_initialized, true) {
            self.added = self.added_in_hour(timestamp).saturating_add(series);
            self.hour = timestamp.div_euclid(HOUR_MS);
        }
    }
}

/// New series that are admitted together.
struct CandidateGroup {
    hash: u64,
    /// Their numbers among the new series.
    members: Vec<u32>,
}

impl Appender<'_> {
    /// Admits the new series that fit, and sets the flags of the others in `is_excluded`.
    pub(super) fn apply_series_limits(&mut self, is_excluded: &mut [bool]) {
        let Some(limiter) = self.target.limiter.as_deref_mut() else { return };
        let rules = &*self.target.rules;
        let new_series = &self.columns.new_series;

        let (continued, candidates): (Vec<u32>, Vec<u32>) = (0..is_excluded.len() as u32)
            .filter(|number| !is_excluded[*number as usize])
            .partition(|number| limiter.was_admitted(new_series.series(*number).stable_hash()));

        // If no inherited series continues, the rules have probably changed, and none will return.
        if self.rows == 0 && !limiter.inherited.is_empty() && continued.is_empty() {
            limiter.was_exceeded = false;
        }

        limiter
            .absent
            .extend(std::mem::take(&mut limiter.inherited).into_iter().map(|hash| (hash, self.timestamp)));
        for number in &continued {
            limiter.absent.remove(&new_series.series(*number).stable_hash());
        }

        limiter.is_initialized |= !continued.is_empty();

        let places = remaining(rules.series_limit, self.seen);
        let reserved = limiter.reserved(self.rows - self.seen, self.timestamp);
        let capacity = limiter.capacity(rules, self.seen + continued.len() + reserved, self.timestamp);

        let mut rejected = self.select_rejected(&candidates, capacity);
        let added = candidates.len() - rejected.len();

        // The limit was lowered or their places are taken. No new series fits then.
        if continued.len() > places {
            rejected.extend(self.select_rejected(&continued, places));
        }

        let Some(limiter) = self.target.limiter.as_deref_mut() else { return };
        for number in &rejected {
            is_excluded[*number as usize] = true;
            limiter.offender.count(self.columns.new_series.series(*number).metric_name());
        }
        limiter.record_added(added, self.timestamp);
        self.counts.limited += rejected.len();
    }

    /// Returns the candidates that do not fit into `capacity`.
    fn select_rejected(&mut self, candidates: &[u32], mut capacity: usize) -> Vec<u32> {
        if capacity == 0 {
            return candidates.to_vec();
        }
        if self.overflow.is_none() && candidates.len() <= capacity {
            return Vec::new();
        }

        let rules = &self.target.rules;
        let limit = if rules.series_limit > 0 { rules.series_limit } else { rules.new_series_per_hour_limit };
        let sizes = self.metric_sizes();

        let mut groups = self.group_candidates(candidates);
        groups.sort_by_cached_key(|group| {
            let name = self.columns.new_series.series(group.members[0]).metric_name();
            sizes.priority(name, group.members.len(), limit)
        });

        let mut rejected = Vec::new();
        for group in groups {
            // A part of a histogram or summary gives wrong query results, so it is rejected even if it fits.
            let is_complete = self.overflow.as_ref().is_none_or(|overflow| overflow.is_complete(group.hash));
            match capacity.checked_sub(group.members.len()).filter(|_| is_complete) {
                Some(remaining) => capacity = remaining,
                None => rejected.extend(group.members),
            }
        }
        rejected
    }

    /// Returns the groups of the candidates in the order of the body.
    fn group_candidates(&self, candidates: &[u32]) -> Vec<CandidateGroup> {
        let mut groups: Vec<CandidateGroup> = Vec::new();
        let mut positions: HashMap<u64, usize> = HashMap::new();

        for &number in candidates {
            let hash = group_hash(self.columns.new_series.series(number).iter());
            let position = *positions.entry(hash).or_insert(groups.len());
            if position == groups.len() {
                groups.push(CandidateGroup { hash, members: Vec::new() });
            }
            groups[position].members.push(number);
        }
        groups
    }

    /// Counts the known and the new series of the body.
    fn metric_sizes(&mut self) -> MetricSizes {
        let mut sizes = MetricSizes::default();
        if let Some(overflow) = &mut self.overflow {
            sizes = std::mem::take(&mut overflow.sizes);
        } else {
            let new_series = self.columns.new_series.chunks().iter().flat_map(|chunk| chunk.iter());
            new_series.for_each(|series| sizes.add(series.metric_name()));
        }

        let known = self.target.layout.iter().enumerate().filter(|(row, _)| self.columns.is_seen(*row));
        known.for_each(|(_, series)| sizes.add(series.metric_name()));
        sizes
    }

    /// Remembers the admitted series that this scrape lacks.
    pub(super) fn record_absent_series(&mut self) {
        let Some(limiter) = self.target.limiter.as_deref_mut() else { return };
        limiter.offender.lead = 0;
        limiter.since.get_or_insert(self.timestamp);
        limiter.was_exceeded = self.counts.limited > 0;
        limiter.absent.retain(|_, since| self.timestamp - *since < HOUR_MS);
        if self.seen == self.rows {
            return;
        }

        // Without an hourly limit, nothing else bounds the series that come and go.
        let rules = &self.target.rules;
        if rules.new_series_per_hour_limit == 0 && limiter.absent.len() > rules.series_limit {
            limiter.absent.clear();
        }

        let missing = self.target.layout.iter().enumerate().filter(|(row, _)| !self.columns.is_seen(*row));
        limiter.absent.extend(missing.map(|(_, series)| (series.stable_hash(), self.timestamp)));
    }

    /// Describes why the scrape dropped new series.
    pub(super) fn series_limit_reason(&self) -> Box<str> {
        let limits = match (self.target.rules.series_limit, self.target.rules.new_series_per_hour_limit) {
            (total, 0) => format!("series_limit ({total})"),
            (0, hourly) => format!("new_series_per_hour_limit ({hourly})"),
            (total, hourly) => format!("series_limit ({total}) or new_series_per_hour_limit ({hourly})"),
        };
        let metric = self.target.limiter.as_ref().map_or("", |limiter| &limiter.offender.metric);
        format!("new series exceed {limits}, such as those of {metric:.200}; reduce the target's series or raise the limit").into()
    }
}

impl TargetSeries {
    /// Returns the state that a successor needs, in addition to [`TargetSeries::live`], to admit the same
    /// series.
    #[must_use]
    pub fn limit_state(&self) -> LimitState {
        let not_live =
            self.layout.iter().enumerate().filter(|(row, _)| !self.alive || !self.is_tracked(*row));

        let mut state = self.limit_state_beyond_layout().unwrap_or_default();
        state.admitted.extend(not_live.map(|(_, series)| series.stable_hash()));
        state
    }

    /// Returns the state that a successor needs in addition to [`TargetSeries::layout`], if there is a limit.
    pub(crate) fn limit_state_beyond_layout(&self) -> Option<LimitState> {
        let limiter = self.limiter.as_deref()?;

        Some(LimitState {
            hour: limiter.hour,
            added: limiter.added,
            admitted: limiter.inherited.iter().chain(limiter.absent.keys()).copied().collect(),
            since: limiter.since,
            is_exceeded: limiter.was_exceeded,
        })
    }

    /// Continues from the [`TargetSeries::limit_state`] of a predecessor.
    pub fn inherit_limit_state(&mut self, state: LimitState) {
        let Some(limiter) = &mut self.limiter else { return };

        (limiter.hour, limiter.added) = (limiter.hour, limiter.added).max((state.hour, state.added));
        limiter.since = state.since;
        limiter.was_exceeded = state.is_exceeded;
        limiter.inherited.extend(state.admitted);
    }

    /// Returns whether the target has recently admitted its series, if any, without knowing those of `state`.
    pub(crate) fn is_preceded_by(&self, state: &LimitState) -> bool {
        let Some(limiter) = &self.limiter else { return false };
        let Some(own) = limiter.since else { return true };

        // After an hour, the series that only `state` has count as new, and must not displace any.
        let is_recent = self.last_time.to_millis().saturating_sub(own) < HOUR_MS;
        is_recent && state.since.is_some_and(|other| other < own)
    }

    /// Gives the series of a preceding state their places. The layout must be empty.
    pub(crate) fn restore_limit_state(&mut self, state: LimitState) {
        let Some(limiter) = &mut self.limiter else { return };

        // The inherited series stay admitted only if they cannot displace any.
        let restored: HashSet<u64> = state.admitted.iter().copied().collect();
        if restored.union(&limiter.inherited).count() > remaining(self.rules.series_limit, 0) {
            limiter.inherited.clear();
        }

        self.inherit_limit_state(state);
    }
}

/// Returns how many more series fit. A limit of 0 means none, as in the configuration.
fn remaining(limit: usize, used: usize) -> usize {
    if limit == 0 { usize::MAX } else { limit.saturating_sub(used) }
}

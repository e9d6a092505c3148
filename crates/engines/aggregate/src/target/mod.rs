//! The state of one rule for one target: the plans of its chunks, and the counters' baselines.
//!
//! A baseline is stored in the plan of its row, and is carried over by the hash of the series when the chunk
//! is replaced.

mod outdated;
mod suspended;
mod takeover;
mod transfer;
mod updates;

use std::sync::{Arc, Weak};

use hashbrown::{HashMap, HashSet};
use model::{Batch, Layout, Slot};

use crate::counters::{self, StartTimes, UNKNOWN};
use crate::group_table::GroupTable;
use crate::histogram::HistogramSum;
use crate::input::{FirstValues, Input};
use crate::listing::Listing;
use crate::member::{Member, Observer};
use crate::open_window::Contributor;
use crate::output::OutputGroups;
use crate::partial::Sample;
use crate::plan::{Plan, Planner};
use crate::rejections::Rejections;
use crate::rule::{Kind, Rule};
use crate::stats::{Problem, RuleReport};
use crate::{retention, window_end};
use outdated::Tally;
pub use suspended::KeySharing;
pub(crate) use suspended::SuspendedTargets;
use takeover::Takeover;
pub(crate) use updates::Freshness;
use updates::Updates;

/// How often rejected groups are tried again.
const RETRY_INTERVAL: i64 = 60_000;
/// A series without metadata is taken for a gauge after this many [`Plan::dips`].
const GAUGE_DIPS: u8 = 3;

/// The state for one of the two batches of a scrape: the body's samples, or the report.
#[derive(Default)]
pub(crate) struct Lane {
    /// One plan for each chunk of the last layout.
    plans: Vec<Plan>,
    retry_at: i64,
    /// The start of the last batch's slot, or 0.
    slot: i64,
    /// The series of the earlier batches in that slot. A body that repeats a series produces several batches.
    earlier_series: HashSet<u64>,
    /// The last window that has had its last scrape, and the start of that slot.
    closed: (i64, i64),
    /// The last layout in which a rule that downsamples has looked for returning series.
    searched: Weak<Layout>,
    /// The outputs of a rule that aggregates within each scrape.
    pub(crate) output: OutputGroups,
}

#[derive(Default)]
pub(crate) struct Target {
    pub(crate) id: u64,
    /// The start of the latest slot.
    pub(crate) seen: i64,
    interval: i64,
    /// The timestamp of the last scrape.
    last_scrape: i64,
    /// Whether the state has come with a handover that may have been for another target of its source.
    may_be_outdated: bool,
    /// Set by the first scrape.
    observer: Option<Observer>,
    /// Whether it has had its final staleness markers, and no sample since.
    pub(crate) has_ended: bool,
    /// Whether the target exposes timestamps. Its series then have new samples only when those advance.
    has_timestamps: bool,
    /// Indexed by [`Input::is_report`].
    pub(crate) lanes: [Lane; 2],
    /// The baselines of series that are in no plan, with the time of their last sample. For a rule that
    /// downsamples, these are the series that are marked as stale.
    detached: HashMap<u64, (f64, i64)>,
    /// The baselines of native histograms, with the time of their last sample.
    histograms: HashMap<u64, (HistogramSum, i64)>,
    updates: Updates,
    takeover: Takeover,
}

impl Target {
    /// Returns the target with this ID, which is added if necessary.
    pub(crate) fn find(targets: &mut Vec<Self>, id: u64) -> &mut Self {
        let position = targets.iter().position(|target| target.id == id).unwrap_or_else(|| {
            targets.reserve_exact(1);
            targets.push(Self { id, ..Self::default() });
            targets.len() - 1
        });
        &mut targets[position]
    }

    /// Returns the time of the oldest baseline that may be used at `now`.
    fn oldest_baseline(&self, rule: &Rule, now: i64) -> i64 {
        // A target that has ended may continue under other labels.
        let bridges_gaps = rule.has_counters() && !self.has_ended;

        now - if bridges_gaps { retention(self.interval) } else { counters::max_gap(self.interval) }
    }

    /// Returns whether a scrape is the last of its window. A shorter scrape interval can give a second one.
    pub(crate) fn closes(&mut self, input: &Input<'_>, window: i64) -> bool {
        let closed = &mut self.lanes[usize::from(input.is_report())].closed;
        if closed.0 != window && input.slot.start + input.slot.interval >= window {
            *closed = (window, input.slot.start);
        }
        *closed == (window, input.slot.start)
    }

    /// Calls `add` with each matching series and its sample, which has the whole increase since the previous.
    pub(crate) fn read(
        &mut self,
        input: &Input<'_>,
        table: &mut GroupTable,
        report: &mut RuleReport,
        mut add: impl FnMut(Contributor, Sample<'_>, Freshness),
    ) {
        let batch = input.batch;
        self.seen = input.slot.start;
        self.interval = input.slot.interval;
        self.has_timestamps |= batch.timestamps.is_some();

        let is_first = !input.is_report() && self.lanes[0].slot == 0 && self.detached.is_empty();
        let observer = *self.observer.get_or_insert(input.new_observer);
        self.update_plans(input, table, report);

        let oldest = self.oldest_baseline(input.rule, self.seen);
        self.has_ended &= input.is_report();

        let has_counters = input.rule.has_counters();
        let needs_floats = input.rule.outputs.iter().any(|output| output.needs_floats());
        let has_exemplars =
            has_counters && batch.details.as_deref().is_some_and(|details| !details.exemplars.is_empty());
        let details = batch.details.as_deref().filter(|details| !details.histograms.is_empty());
        let tracks_updates = has_counters && self.has_timestamps;

        let mut offset = 0;
        let plans = &mut self.lanes[usize::from(input.is_report())].plans;
        for (plan, chunk) in plans.iter_mut().zip(batch.layout.chunks()) {
            for (position, row) in plan.rows.iter().enumerate() {
                let index = offset + usize::from(row.row);
                if has_exemplars {
                    table.keep_exemplar(row.group, batch, index);
                }

                let member = Member { series: row.hash, observer };
                let contributor = Contributor { group: row.group, member: Some(member), is_listed: true };

                let mut no_baseline = UNKNOWN;
                let baseline = plan.baselines.get_mut(position).unwrap_or(&mut no_baseline);
                let freshness = if tracks_updates {
                    let has_baseline = !baseline.is_nan() || self.histograms.contains_key(&row.hash);
                    self.updates.record(row.hash, batch.timestamp_of(index), self.seen, has_baseline)
                } else {
                    Freshness::New
                };

                if let Some(histogram) = details.and_then(|details| details.histogram(index as u32)) {
                    let value = HistogramSum::new(histogram);
                    let increase = if freshness == Freshness::Repeated {
                        self.histograms.entry(row.hash).and_modify(|(_, time)| *time = self.seen);
                        value.cleared()
                    } else if has_counters {
                        let previous = self.histograms.insert(row.hash, (value.clone(), self.seen));
                        let previous =
                            previous.filter(|(_, time)| *time >= oldest).map(|(previous, _)| previous);
                        counters::advance_histogram(baseline, previous, &value, &mut report.counters)
                    } else {
                        value.cleared()
                    };

                    report.count(Problem::Histogram, u64::from(needs_floats));
                    let sample = Sample::Histogram { value: &value, increase: &increase };
                    add(contributor, sample, freshness);
                    continue;
                }

                let value = batch.values[index];
                if value < *baseline && value > *baseline / 2.0 && freshness == Freshness::New {
                    if plan.dips.is_empty() {
                        plan.dips = vec![0; plan.rows.len()].into();
                    }
                    let dips = &mut plan.dips[position];
                    *dips = dips.saturating_add(1);

                    let series = chunk.series(usize::from(row.row));
                    let is_untyped =
                        series.metadata().is_none() && input.rule.contradiction(series).is_none();
                    report.count(Problem::WrongType, u64::from(is_untyped && *dips >= GAUGE_DIPS));
                }

                // A database keeps the first of two values with the same timestamp.
                let increase = if has_counters && freshness == Freshness::New {
                    counters::advance(baseline, value, &mut report.counters)
                } else {
                    0.0
                };
                if input.accepts(value) {
                    add(contributor, Sample::Float { value, increase }, freshness);
                }
            }

            count_samples(plan, report);
            offset += chunk.len();
        }

        if is_first && input.slot.is_assigned && input.rule.kind != Kind::Scrape {
            self.record_takeover();
        }
    }

    /// Lists the series that [`Target::read`] has just added to combined partials.
    pub(crate) fn list_members(&self, input: &Input<'_>, listing: &mut Listing) {
        let Some(observer) = self.observer else { return };
        let batch = input.batch;
        let details = batch.details.as_deref();

        let mut offset = 0;
        let plans = &self.lanes[usize::from(input.is_report())].plans;
        for (plan, chunk) in plans.iter().zip(batch.layout.chunks()) {
            if !plan.rows.is_empty() {
                listing.add_plan(&plan.rows, observer, |row| {
                    let index = offset + usize::from(row.row);
                    let has_sample = input.accepts(batch.values[index])
                        || details.is_some_and(|details| details.histogram(index as u32).is_some());

                    has_sample && !input.isolated.contains(row.hash)
                });
            }
            offset += chunk.len();
        }
    }

    /// Lists the groups of the series that [`Target::read`] has just rejected.
    pub(crate) fn list_rejections(&self, input: &Input<'_>, rejections: &mut Rejections) {
        for plan in &self.lanes[usize::from(input.is_report())].plans {
            rejections.add_plan(&plan.rejected_groups);
        }
    }

    /// Replaces the plans of chunks that have changed.
    fn update_plans(&mut self, input: &Input<'_>, table: &mut GroupTable, report: &mut RuleReport) {
        let chunks = input.batch.layout.chunks();
        let now = input.slot.start;
        let oldest = self.oldest_baseline(input.rule, now);

        let lane = &mut self.lanes[usize::from(input.is_report())];
        let previous = std::mem::replace(&mut lane.slot, now);
        let had_plans = !lane.plans.is_empty();

        if previous != now {
            lane.earlier_series = HashSet::new();
        } else if input.batch.slot.is_some() {
            lane.earlier_series
                .extend(lane.plans.iter().flat_map(|plan| plan.rows.iter()).map(|row| row.hash));
        }

        let should_retry = now >= lane.retry_at;
        let valid_chunk = |plan: &Plan| {
            plan.chunk.filter(|_| previous >= oldest && (plan.rejection.is_none() || !should_retry))
        };
        if lane.plans.iter().map(valid_chunk).eq(chunks.iter().map(|chunk| Some(chunk.id()))) {
            return;
        }
        if should_retry {
            lane.retry_at = now + RETRY_INTERVAL;
        }

        let mut reused: HashMap<u64, Option<Plan>> = chunks.iter().map(|chunk| (chunk.id(), None)).collect();
        for plan in std::mem::take(&mut lane.plans) {
            if let Some(entry) = valid_chunk(&plan).and_then(|id| reused.get_mut(&id)) {
                *entry = Some(plan);
            } else {
                self.detached.extend(plan.baselines_by_hash().map(|(hash, value)| (hash, (value, previous))));
            }
        }

        let starts = StartTimes::new(input.batch);
        let mut planner = Planner::new(input);
        let mut appeared = Tally::default();

        lane.plans.reserve_exact(chunks.len());
        let mut offset = 0;
        for chunk in chunks {
            let plan = reused.remove(&chunk.id()).flatten().unwrap_or_else(|| {
                let mut plan = planner.plan(chunk, &lane.earlier_series, table);
                for (row, baseline) in plan.rows.iter().zip(&mut plan.baselines) {
                    let index = offset + usize::from(row.row);

                    match self.detached.remove(&row.hash) {
                        Some((value, time)) if time >= oldest => *baseline = value,
                        _ if starts_from_zero(input, index, &starts, previous) => {
                            report.counters.counted_first_values += 1;
                            *baseline = 0.0;
                        }
                        Some(_) => report.counters.omitted_gaps += 1,
                        None => appeared.add(input.batch.values[index]),
                    }
                }
                plan
            });

            lane.plans.push(plan);
            offset += chunk.len();
        }

        if !had_plans {
            self.forget_unselected(&input.batch.layout);
        }
        if previous != now && !input.is_report() {
            report.counters.omitted_gaps += self.forget_renamed(appeared, previous);
        }
    }

    /// Discards the plans and keeps the baselines, because the rule selects other series.
    pub(crate) fn discard_plans(&mut self) {
        for lane in &mut self.lanes {
            let plans = std::mem::take(&mut lane.plans);

            // Unknown baselines are kept too, because they supersede the earlier copies that siblings hold.
            let planned = plans.iter().flat_map(Plan::baselines_by_hash);
            self.detached.extend(planned.map(|(hash, value)| (hash, (value, lane.slot))));
        }
    }

    /// Returns what a rule that downsamples forwards of the `selected` samples: the last scrape of a window,
    /// staleness markers, and the first sample after a marker.
    pub(crate) fn downsample(&mut self, input: &Input<'_>, selected: Batch, interval: i64) -> Option<Batch> {
        let slot = input.slot;
        self.seen = slot.start;
        self.interval = interval.max(slot.interval);

        if selected.has_only_markers() {
            self.detached
                .extend(selected.layout.iter().map(|series| (series.stable_hash(), (UNKNOWN, slot.start))));
            self.lanes.iter_mut().for_each(|lane| lane.searched = Weak::new());
            return Some(selected);
        }

        let layout = Arc::downgrade(&selected.layout);
        let searched =
            std::mem::replace(&mut self.lanes[usize::from(input.is_report())].searched, layout.clone());
        let continuing: Option<Vec<u32>> =
            (!self.detached.is_empty() && !searched.ptr_eq(&layout)).then(|| {
                let rows = (0..).zip(selected.layout.iter());
                rows.filter(|(_, series)| self.detached.remove(&series.stable_hash()).is_none())
                    .map(|(row, _)| row)
                    .collect()
            });

        if slot.start + slot.interval >= window_end(slot.start, interval) {
            return Some(Batch { slot: Some(Slot { interval: self.interval, ..slot }), ..selected });
        }
        let continuing = continuing.filter(|rows| rows.len() < selected.len())?;
        let returning = selected.layout.without_rows(&continuing);
        Some(selected.without_rows(&continuing, returning))
    }

    /// Removes old baselines and outputs. Returns whether the target itself is still in use.
    pub(crate) fn expire(&mut self, rule: &Rule, now: i64) -> bool {
        // A running scrape has a slot that started earlier.
        let oldest = self.oldest_baseline(rule, now - self.interval);
        self.detached.retain(|_, (_, time)| *time >= oldest);
        self.detached.shrink_to_fit();
        self.histograms.retain(|_, (_, time)| *time >= oldest);
        self.updates.expire(oldest);
        self.takeover.expire(now - self.interval);

        let cutoff = now - retention(self.interval);
        self.lanes.iter_mut().for_each(|lane| lane.output.expire(cutoff));
        self.seen >= if rule.kind == Kind::Scrape { cutoff } else { oldest }
    }

    /// Iterates over the numbers of the groups that the target's series belong to.
    pub(crate) fn groups(&self) -> impl Iterator<Item = usize> {
        self.plans().flat_map(|plan| plan.rows.iter()).map(|row| row.group as usize)
    }

    fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.lanes.iter().flat_map(|lane| &lane.plans)
    }
}

/// Returns whether the first value of a counter is an increase. `previous` is the target's previous slot.
fn starts_from_zero(input: &Input<'_>, row: usize, starts: &StartTimes<'_>, previous: i64) -> bool {
    if input.first_values == FirstValues::All {
        return true;
    }

    let is_uninterrupted = previous > 0 && !counters::has_missed_scrapes(previous, input.slot);
    if input.rule.ignores_first_sample || !is_uninterrupted {
        return false;
    }

    // A later time shows only that the clock of the target is wrong.
    let latest = input.batch.timestamp_of(row).saturating_add(input.slot.timeout);
    starts.of(row).is_some_and(|created| previous < created && created <= latest)
}

/// Counts the samples of one use of a plan.
fn count_samples(plan: &Plan, report: &mut RuleReport) {
    report.matched += plan.rows.len() as u64;

    if let Some((count, problem)) = plan.rejection {
        report.matched += count;
        report.count(problem, count);
    }
    for equal in plan.warnings.chunk_by(PartialEq::eq) {
        report.count(equal[0], equal.len() as u64);
    }
}

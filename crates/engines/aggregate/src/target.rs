//! The state of one rule for one target: which rows belong to which group, and the counters' baselines.
//!
//! Labels are only examined when a chunk is new. A baseline is stored beside its row, and is carried over by
//! the series' hash when the chunk is replaced.

use hashbrown::{HashMap, HashSet};
use model::stale::is_stale;
use model::{Batch, Chunk, Slot};

use crate::codec::{Reader, Writer};
use crate::group_table::{Admission, GroupTable};
use crate::histogram::HistogramSum;
use crate::output::OutputGroups;
use crate::partial::Sample;
use crate::retention;
use crate::rule::Rule;
use crate::stats::{Problem, RuleReport};

/// The group of a series whose group was rejected.
const NO_GROUP: u32 = u32::MAX;
/// How often rejected groups are tried again.
const RETRY_INTERVAL: i64 = 60_000;
/// More series than any scrape report has.
const MAX_REPORT_SERIES: usize = 16;

/// A batch and the context in which a rule reads it.
pub(crate) struct Input<'a> {
    pub(crate) batch: &'a Batch,
    pub(crate) slot: Slot,
    /// Whether the batch holds the series that the scraper adds, such as `up`.
    pub(crate) is_report: bool,
    pub(crate) rule: &'a Rule,
    pub(crate) admission: Admission,
    /// Returns whether another rule writes the group with this hash.
    pub(crate) is_taken: &'a dyn Fn(u64) -> bool,
    /// A counter that started after this time cannot have been counted by another node or process. `None`
    /// means that no counter was counted before.
    pub(crate) uncounted_after: Option<i64>,
}

/// Returns whether a batch is the report of a scrape, which exists even if the scrape failed.
pub(crate) fn is_report(batch: &Batch) -> bool {
    let is_report_name = |name: &str| name == "up" || name.starts_with("scrape_");
    batch.len() <= MAX_REPORT_SERIES && batch.layout.iter().all(|series| is_report_name(series.metric_name()))
}

/// Returns whether a batch consists of staleness markers. A scrape never mixes them with samples.
pub(crate) fn is_markers(batch: &Batch) -> bool {
    batch.values.iter().copied().all(is_stale)
}

/// Returns the value of the first series with this name.
pub(crate) fn value_of(batch: &Batch, name: &str) -> Option<f64> {
    batch.iter().find(|(series, ..)| series.metric_name() == name).map(|(_, _, value)| value)
}

/// A matching series.
struct Row {
    hash: u64,
    /// The previous float value, or NaN if there is none.
    baseline: f64,
    group: u32,
    /// The row in the chunk.
    row: u16,
}

/// The matching series of a chunk.
struct Plan {
    /// The chunk's ID, or `None` if series were skipped and the plan must not be reused.
    chunk: Option<u64>,
    rows: Box<[Row]>,
    /// Why some rows have no group.
    rejection: Option<Problem>,
}

/// The state for one of the two batches of a scrape: the body's samples, or the report.
#[derive(Default)]
pub(crate) struct Lane {
    /// One plan for each chunk of the last layout.
    plans: Vec<Plan>,
    retry_at: i64,
    /// The start of the last batch's slot.
    slot: i64,
    /// The series of the earlier batches in that slot. A body that repeats a series produces several batches.
    earlier_series: HashSet<u64>,
    /// Whether the last batch had matching series.
    has_series: bool,
    /// The outputs of a rule that aggregates within each scrape.
    pub(crate) output: OutputGroups,
}

#[derive(Default)]
pub(crate) struct Target {
    pub(crate) id: u64,
    /// The start of the latest slot.
    seen: i64,
    interval: i64,
    /// The starts of the last two slots with a successful scrape, latest first, or 0.
    successes: [i64; 2],
    /// Indexed by [`Input::is_report`].
    pub(crate) lanes: [Lane; 2],
    /// The baselines of series that are in no plan, with the time when they left it.
    detached: HashMap<u64, (f64, i64)>,
    /// The baselines of native histograms, with the time of their last sample.
    histograms: HashMap<u64, (HistogramSum, i64)>,
}

impl Target {
    pub(crate) fn new(id: u64) -> Self {
        Self { id, ..Self::default() }
    }

    /// Calls `add` with the group and the sample of each matching series.
    pub(crate) fn read(
        &mut self,
        input: &Input<'_>,
        table: &mut GroupTable,
        report: &mut RuleReport,
        mut add: impl FnMut(u32, Sample<'_>),
    ) {
        let (batch, slot) = (input.batch, input.slot);
        (self.seen, self.interval) = (slot.start, slot.interval);
        let is_success = !input.is_report || value_of(batch, "up") == Some(1.0);
        if is_success && self.successes[0] != slot.start {
            self.successes = [slot.start, self.successes[0]];
        }
        self.update_plans(input, table);
        let has_counters = input.rule.has_counters();
        let needs_floats = input.rule.outputs.iter().any(|output| output.needs_floats());
        let details = batch.details.as_deref().filter(|details| !details.histograms.is_empty());
        let mut offset = 0;
        let plans = &mut self.lanes[usize::from(input.is_report)].plans;
        for (plan, chunk) in plans.iter_mut().zip(batch.layout.chunks()) {
            let mut rejected = 0;
            for row in &mut *plan.rows {
                let index = offset + usize::from(row.row);
                rejected += u64::from(row.group == NO_GROUP);
                // Baselines advance without a group too, so that a later admission causes no spike.
                if let Some(histogram) = details.and_then(|details| details.histogram(index as u32)) {
                    let value = HistogramSum::new(histogram);
                    let previous = if has_counters {
                        self.histograms.insert(row.hash, (value.clone(), slot.start))
                    } else {
                        None
                    };
                    let increase = match previous {
                        Some((previous, _)) => value.increase_since(previous),
                        None if row.baseline == 0.0 => value.clone(),
                        None => value.cleared(),
                    };
                    let increase = increase.with_finite_sum();
                    row.baseline = f64::NAN;
                    report.count(Problem::Histogram, u64::from(needs_floats));
                    if row.group != NO_GROUP {
                        add(row.group, Sample::Histogram { value: &value, increase: &increase });
                    }
                } else if !batch.values[index].is_nan() {
                    let value = batch.values[index];
                    let increase = if has_counters { advance(&mut row.baseline, value) } else { 0.0 };
                    if row.group != NO_GROUP {
                        add(row.group, Sample::Float { value, increase });
                    }
                }
            }
            report.matched += plan.rows.len() as u64;
            if let Some(problem) = plan.rejection {
                report.count(problem, rejected);
            }
            offset += chunk.len();
        }
    }

    /// Replaces the plans of chunks that have changed.
    fn update_plans(&mut self, input: &Input<'_>, table: &mut GroupTable) {
        let (chunks, now) = (input.batch.layout.chunks(), input.slot.start);
        let lane = &mut self.lanes[usize::from(input.is_report)];
        if std::mem::replace(&mut lane.slot, now) != now {
            lane.earlier_series = HashSet::new();
        } else if input.batch.slot.is_some() {
            lane.earlier_series
                .extend(lane.plans.iter().flat_map(|plan| plan.rows.iter()).map(|row| row.hash));
        }
        let should_retry = now >= lane.retry_at;
        let is_valid = |plan: &Plan| plan.rejection.is_none() || !should_retry;
        if lane.plans.len() == chunks.len()
            && lane
                .plans
                .iter()
                .zip(chunks)
                .all(|(plan, chunk)| plan.chunk == Some(chunk.id()) && is_valid(plan))
        {
            return;
        }
        let has_counters = input.rule.has_counters();
        let positions: HashMap<u64, usize> =
            chunks.iter().enumerate().map(|(position, chunk)| (chunk.id(), position)).collect();
        let mut reused: HashMap<usize, Plan> = HashMap::new();
        for plan in std::mem::take(&mut lane.plans) {
            if let Some(position) = plan.chunk.and_then(|id| positions.get(&id)).filter(|_| is_valid(&plan)) {
                reused.insert(*position, plan);
            } else if has_counters {
                self.detached.extend(plan.rows.iter().map(|row| (row.hash, (row.baseline, now))));
            }
        }
        let mut admission = input.admission;
        // The position of each new series' plan, its index in the plan, and its row in the batch.
        let mut new_series: Vec<(usize, usize, usize)> = Vec::new();
        let mut offset = 0;
        for (position, chunk) in chunks.iter().enumerate() {
            let plan = reused.remove(&position).unwrap_or_else(|| {
                let mut plan = plan_chunk(chunk, input, &lane.earlier_series, table, &mut admission);
                for (index, row) in plan.rows.iter_mut().enumerate().filter(|_| has_counters) {
                    match self.detached.remove(&row.hash) {
                        Some((baseline, _)) => row.baseline = baseline,
                        None => new_series.push((position, index, offset + usize::from(row.row))),
                    }
                }
                plan
            });
            lane.plans.push(plan);
            offset += chunk.len();
        }
        if should_retry {
            lane.retry_at = now + RETRY_INTERVAL;
        }
        let series: usize = lane.plans.iter().map(|plan| plan.rows.len()).sum();
        // If no series continues, or more are new than the target has added, a component before this one has
        // probably renamed them or stopped dropping them.
        let is_replaced = std::mem::replace(&mut lane.has_series, series > 0) && new_series.len() == series;
        let is_renamed =
            is_replaced || input.slot.series_added.is_some_and(|added| new_series.len() > added as usize);
        if input.is_report || new_series.is_empty() {
            return;
        }
        let previous =
            Some(self.successes[1]).filter(|time| *time > 0 && now - time <= retention(self.interval));
        let process_start = if previous.is_none() || is_renamed {
            value_of(input.batch, "process_start_time_seconds").map(|seconds| (seconds * 1000.0) as i64)
        } else {
            None
        };
        for (position, index, row) in new_series {
            let created = input.batch.details.as_deref().and_then(|details| details.created(row as u32));
            let start = created.or(process_start);
            let counts_from_zero = match (input.uncounted_after, previous) {
                (None, _) => true,
                _ if input.rule.ignores_first_sample => false,
                (_, Some(previous)) if is_renamed => start.is_some_and(|start| start > previous),
                // One interval of tolerance covers the target's clock skew.
                (_, Some(previous)) => created.is_none_or(|created| created > previous - self.interval),
                (Some(after), None) => start.is_some_and(|start| start > after.max(now - 2 * self.interval)),
            };
            if counts_from_zero {
                lane.plans[position].rows[index].baseline = 0.0;
            }
        }
    }

    /// Removes old baselines and outputs. Returns whether the target itself is still in use.
    pub(crate) fn expire(&mut self, now: i64) -> bool {
        let cutoff = now - retention(self.interval);
        self.detached.retain(|_, (_, seen)| *seen >= cutoff);
        self.detached.shrink_to_fit();
        // Like the rows of a plan, histograms are kept through failed scrapes.
        let histogram_cutoff = self.successes[0] - retention(self.interval);
        self.histograms.retain(|_, (_, seen)| *seen >= histogram_cutoff);
        self.lanes.iter_mut().for_each(|lane| lane.output.expire(cutoff));
        self.seen >= cutoff
    }

    /// Iterates over the numbers of the groups that the target's series belong to.
    pub(crate) fn groups(&self) -> impl Iterator<Item = usize> {
        self.rows().filter(|row| row.group != NO_GROUP).map(|row| row.group as usize)
    }

    fn rows(&self) -> impl Iterator<Item = &Row> {
        self.lanes.iter().flat_map(|lane| &lane.plans).flat_map(|plan| plan.rows.iter())
    }

    pub(crate) fn encode(&self, rule: &Rule, out: &mut Writer) {
        out.fixed(self.id);
        for time in [self.seen, self.interval, self.successes[0], self.successes[1]] {
            out.time(time);
        }
        for lane in &self.lanes {
            out.flag(lane.has_series);
            lane.output.encode(out);
        }
        let planned = self.rows().filter(|_| rule.has_counters()).map(|row| (row.hash, row.baseline));
        let detached = self.detached.iter().map(|(hash, (baseline, _))| (*hash, *baseline));
        let baselines: Vec<(u64, f64)> = detached.chain(planned).collect();
        out.count(baselines.len());
        for (hash, baseline) in baselines {
            out.fixed(hash);
            out.float(baseline);
        }
        out.count(self.histograms.len());
        for (hash, (histogram, _)) in &self.histograms {
            out.fixed(*hash);
            histogram.encode(out);
        }
    }

    pub(crate) fn decode(input: &mut Reader<'_>) -> Option<Self> {
        let mut target = Self {
            id: input.fixed()?,
            seen: input.time()?,
            interval: input.time()?,
            successes: [input.time()?, input.time()?],
            ..Self::default()
        };
        for lane in &mut target.lanes {
            lane.has_series = input.flag()?;
            lane.output = OutputGroups::decode(input)?;
        }
        for _ in 0..input.count()? {
            target.detached.insert(input.fixed()?, (input.float()?, target.seen));
        }
        for _ in 0..input.count()? {
            target.histograms.insert(input.fixed()?, (HistogramSum::decode(input)?, target.seen));
        }
        Some(target)
    }
}

/// Plans the matching series of a chunk, except those in `skipped`.
fn plan_chunk(
    chunk: &Chunk,
    input: &Input<'_>,
    skipped: &HashSet<u64>,
    table: &mut GroupTable,
    admission: &mut Admission,
) -> Plan {
    let (mut rows, mut rejection, mut id) = (Vec::new(), None, Some(chunk.id()));
    for (row, series) in chunk.iter().enumerate() {
        if !input.rule.selector.matches(|name| series.get(name)) {
            continue;
        }
        let hash = series.stable_hash();
        if skipped.contains(&hash) {
            id = None;
            continue;
        }
        let group = table.resolve(input.rule, series, admission, input.is_taken).unwrap_or_else(|problem| {
            rejection = Some(problem);
            NO_GROUP
        });
        rows.push(Row { hash, baseline: f64::NAN, group, row: row as u16 });
    }
    Plan { chunk: id, rows: rows.into(), rejection }
}

/// Stores a counter's value as its baseline, and returns the increase. A lower value is a reset.
#[inline]
fn advance(baseline: &mut f64, value: f64) -> f64 {
    if value.is_infinite() {
        return 0.0;
    }
    let previous = std::mem::replace(baseline, value);
    if value >= previous {
        value - previous
    } else if previous.is_nan() {
        0.0
    } else {
        value.max(0.0)
    }
}

//! The admitted series of one source. Decisions are cached per chunk, so that an unchanged layout needs no
//! work per series. Times are milliseconds on the limiter's clock.

mod decision;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use component::StateCharge;
use model::Batch;
use model::source_state::SourceId;
use model::stale::is_stale;

use super::accounts::{BudgetUsage, ExcessCounts};
use super::holders::SeriesId;
use super::limiter::Limiter;
use super::own_series::{Funding, OwnSeries};
use super::permissions::Permissions;
use super::plan::{Plan, RowRemoval, rejection};
use super::state::SeriesList;
use super::target_tag::TargetTag;
use crate::reach::Reach;

/// The estimated memory of an admitted series: its entries in the tables of the source and the account, with
/// spare capacity, and its hash in a plan.
const SERIES_BYTES: usize = 104;
/// The minimum number of plans at which those of dropped chunks are removed before the next sweep.
const MIN_PURGE_PLANS: usize = 64;
/// The assumed interval of series that are not scraped.
const DEFAULT_INTERVAL_MS: u64 = 60_000;
/// The number of intervals for which a [`Departure`] is kept. The batches of a target can be two apart.
const DEPARTURE_INTERVALS: u64 = 3;

struct AdmittedSeries {
    account: Arc<BudgetUsage>,
    /// The time of its last sample, unless a plan that contains the series has a later one.
    last_seen: u64,
    last_sample: LastSample,
    target: TargetTag,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LastSample {
    /// It has had none in this source, so its account may not know its owner.
    None,
    Value,
    StalenessMarker,
}

impl LastSample {
    fn of(value: f64) -> Self {
        if is_stale(value) { Self::StalenessMarker } else { Self::Value }
    }
}

impl AdmittedSeries {
    fn new(account: &Arc<BudgetUsage>, target: TargetTag, last_sample: LastSample, now: u64) -> Self {
        Self { account: account.clone(), last_seen: now, last_sample, target }
    }
}

impl Plan {
    /// Applies the time of the plan's last use to its series.
    fn touch(&self, series: &mut HashMap<u64, AdmittedSeries>) {
        for hash in &self.admitted {
            if let Some(admitted) = series.get_mut(hash)
                && admitted.last_seen < self.last_seen
            {
                (admitted.last_seen, admitted.last_sample) = (self.last_seen, LastSample::Value);
            }
        }
    }
}

/// How a source relates to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Placement {
    /// Its series wait for its next owner, after a restart, a crash or a move without them.
    Waiting,
    /// Its series have left for another node.
    Departed,
    /// The cluster has assigned it to this node.
    Assigned,
    /// It sends to this node regardless of the cluster.
    Local,
}

/// The series that have left for another node. Components that scrape the same URL share a source but move
/// separately, so one of them may still need the series here.
struct Departure {
    /// In the format of a handover.
    state: Vec<u8>,
    expires_at: u64,
}

/// Whether a source still sends batches.
#[derive(Clone, Copy)]
enum Activity {
    /// It last received a batch or adopted series at this time.
    Active { last_seen: u64 },
    /// It has had neither for two intervals, so another source may have replaced it.
    Silent { last_check: u64 },
}

/// The admitted series of a target, or of all senders that push. Dropping it releases them.
pub(super) struct Source {
    /// Each entry is one hold in its account.
    series: HashMap<u64, AdmittedSeries>,
    /// At least the targets of `series` and `departure`, so that a search can skip the source.
    pub(super) targets: HashSet<TargetTag>,
    /// The rank of the replica, or 0 for pushed series.
    replica: u32,
    is_pushed: bool,
    /// The number of series by label value, with the `generation` and the total that it was counted at.
    counts: ((u64, usize), HashMap<Arc<str>, u64>),
    activity: Activity,
    /// Keyed by chunk ID.
    plans: HashMap<u64, Plan>,
    /// Changes whenever series are admitted.
    generation: u64,
    /// The scrape interval, if the source is a target.
    interval: Option<u64>,
    pub(super) placement: Placement,
    departure: Option<Departure>,
    pub(super) permissions: Option<Permissions>,
    /// Whether any series was admitted or rejected. Until then, a staleness marker can only end a series that
    /// was sent before this limit knew the source, such as by a process that has crashed.
    has_decided: bool,
    purge_at: usize,
    last_sweep: u64,
    charge: StateCharge,
}

impl Source {
    pub(super) fn new(id: Option<SourceId>, charge: StateCharge, now: u64) -> Self {
        Self {
            series: HashMap::new(),
            targets: HashSet::new(),
            replica: id.map_or(0, |id| id.replica),
            is_pushed: id.is_none(),
            counts: Default::default(),
            activity: Activity::Active { last_seen: now },
            plans: HashMap::new(),
            generation: 0,
            interval: None,
            placement: Placement::Waiting,
            departure: None,
            permissions: None,
            has_decided: false,
            purge_at: MIN_PURGE_PLANS,
            last_sweep: now,
            charge,
        }
    }

    /// Returns whether the source has series on this node, including those that are not limited.
    pub(super) fn has_series(&self) -> bool {
        !self.series.is_empty() || !self.plans.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.has_series() && self.departure.is_none() && self.permissions.is_none()
    }

    /// Returns the hashes of the current series that exceed their budget.
    pub(super) fn rejected_series(&self) -> HashSet<u64> {
        let mut hashes = HashSet::new();
        for plan in self.plans.values() {
            let Some(chunk) = plan.chunk.upgrade() else { continue };
            hashes.extend(plan.rejected.iter().map(|row| chunk.series(usize::from(*row)).stable_hash()));
        }

        hashes.retain(|hash| !self.series.contains_key(hash));
        hashes
    }

    /// Releases all series, which have left for another node in `state`.
    pub(super) fn depart(&mut self, state: Vec<u8>, now: u64) {
        self.release_all();
        self.plans = HashMap::new();
        self.charge.resize(state.len());

        let retention = self.interval.unwrap_or(DEFAULT_INTERVAL_MS).saturating_mul(DEPARTURE_INTERVALS);
        self.departure = Some(Departure { state, expires_at: now.saturating_add(retention) });
        self.placement = Placement::Departed;
    }

    /// Returns the state of a recent [`Source::depart`].
    pub(super) fn departed(&self) -> Option<&[u8]> {
        self.departure.as_ref().map(|departure| departure.state.as_slice())
    }

    /// Removes the state of a recent [`Source::depart`].
    pub(super) fn take_departed(&mut self) -> Option<Vec<u8>> {
        self.departure.take().map(|departure| departure.state)
    }

    fn release_all(&mut self) {
        for (hash, admitted) in std::mem::take(&mut self.series) {
            admitted.account.release(SeriesId::new(hash, self.replica));
        }
    }

    /// Admits the new series of a batch that fit. With `is_enforced`, returns the rows to remove, if any.
    pub(super) fn admit(
        &mut self,
        batch: &Batch,
        limiter: &Limiter,
        is_enforced: bool,
        now: u64,
    ) -> Option<RowRemoval> {
        let is_assigned = batch.slot.is_some_and(|slot| slot.is_assigned);
        self.placement = if is_assigned { Placement::Assigned } else { Placement::Local };
        self.activity = Activity::Active { last_seen: now };

        // The rules of an aggregation share a source, and can have different intervals.
        self.interval = self.interval.max(batch.slot.map(|slot| slot.interval.unsigned_abs()));
        let chunks = batch.layout.chunks();
        // The decision for a staleness marker differs from that for a sample, so it is not cached.
        let is_cacheable = !batch.values.iter().any(|value| is_stale(*value));
        let mut plans: Vec<Plan> = Vec::with_capacity(chunks.len());
        for chunk in chunks {
            let cached = if is_cacheable { self.plans.remove(&chunk.id()) } else { None };
            plans.push(cached.unwrap_or_else(|| Plan { chunk: Arc::downgrade(chunk), ..Plan::default() }));
        }
        let funding = self.funding(limiter.reach);
        if plans.iter().any(|plan| plan.is_outdated(self.generation, funding)) {
            self.decide(batch, &mut plans, limiter, now);
        }
        for excess in plans.iter().flat_map(|plan| &plan.excess) {
            limiter.accounts.record_excess(&excess.account, excess.series, is_enforced, now);
        }
        let rejection = if is_enforced { rejection(&batch.layout, &mut plans) } else { None };
        if is_cacheable {
            for (chunk, plan) in chunks.iter().zip(plans) {
                self.plans.insert(chunk.id(), Plan { last_seen: now, ..plan });
            }
            if self.plans.len() >= self.purge_at {
                self.purge_plans();
            }
        } else if ends_target(batch) {
            self.release_stale();
        }
        rejection
    }

    /// Releases the series whose last sample was a staleness marker.
    fn release_stale(&mut self) {
        self.discard_plans();

        self.series.retain(|hash, admitted| {
            let is_stale = admitted.last_sample == LastSample::StalenessMarker;
            if is_stale {
                admitted.account.release(SeriesId::new(*hash, self.replica));
            }
            !is_stale
        });
        self.charge.resize(SERIES_BYTES * self.series.len());
    }

    /// Releases the series that another source holds too, once per interval while this one is silent. They
    /// would otherwise count here after the other source has been removed or has moved to another node.
    ///
    /// Returns whether the source has just become silent and still has series.
    pub(super) fn release_continued(&mut self, now: u64) -> bool {
        let interval = self.interval.unwrap_or(DEFAULT_INTERVAL_MS);
        let due = match self.activity {
            Activity::Active { last_seen } => last_seen.saturating_add(interval.saturating_mul(2)),
            Activity::Silent { last_check } => last_check.saturating_add(interval),
        };
        if now <= due {
            return false;
        }

        let was_active = matches!(self.activity, Activity::Active { .. });
        self.activity = Activity::Silent { last_check: now };

        self.release_where(BudgetUsage::release_if_shared);
        was_active && !self.series.is_empty()
    }

    /// Releases the series of the pods whose loans are revoked. Their next batch decides on them again.
    pub(super) fn release_revoked(&mut self) {
        self.release_where(BudgetUsage::release_if_revoked);
    }

    /// Removes the series whose hold `release` ends.
    fn release_where(&mut self, release: fn(&BudgetUsage, SeriesId) -> bool) {
        let held = self.series.len();
        self.series.retain(|hash, admitted| !release(&admitted.account, SeriesId::new(*hash, self.replica)));

        if self.series.len() < held {
            self.discard_plans();
            self.charge.resize(SERIES_BYTES * self.series.len());
        }
    }

    /// Removes all plans, because a cached one would let a released series pass without counting it.
    fn discard_plans(&mut self) {
        for plan in std::mem::take(&mut self.plans).into_values() {
            plan.touch(&mut self.series);
        }
    }

    /// Removes the plans of dropped chunks.
    fn purge_plans(&mut self) {
        let series = &mut self.series;
        self.plans.retain(|_, plan| {
            let is_dropped = plan.chunk.strong_count() == 0;
            if is_dropped {
                plan.touch(series);
            }
            !is_dropped
        });
        self.purge_at = (2 * self.plans.len()).max(MIN_PURGE_PLANS);
    }

    /// Releases idle series, at most four times per `idle_timeout`.
    pub(super) fn sweep(&mut self, idle_timeout: u64, now: u64) {
        self.departure.take_if(|departure| departure.expires_at <= now);

        let timeout = idle_timeout.max(self.interval.unwrap_or(0).saturating_mul(2));
        if now.saturating_sub(self.last_sweep) < timeout / 4 {
            return;
        }
        self.last_sweep = now;
        let is_idle = |last_seen: u64| now.saturating_sub(last_seen) >= timeout;
        self.permissions.take_if(|permissions| is_idle(permissions.granted_at));

        let series = &mut self.series;
        self.plans.retain(|_, plan| {
            plan.touch(series);
            plan.chunk.strong_count() > 0 && !is_idle(plan.last_seen)
        });
        series.retain(|hash, admitted| {
            if is_idle(admitted.last_seen) {
                admitted.account.release(SeriesId::new(*hash, self.replica));
            }
            !is_idle(admitted.last_seen)
        });
        series.shrink_to(2 * series.len());

        if self.targets.len() > 1 && self.departure.is_none() {
            self.targets = series.values().map(|admitted| admitted.target).collect();
        }
        self.charge.resize(SERIES_BYTES * self.series.len());
    }

    /// Adds the number of series that are currently rejected to `totals`.
    pub(super) fn count_excess(&self, totals: &mut ExcessCounts, now: u64) {
        let max_age = self.interval.unwrap_or(DEFAULT_INTERVAL_MS).saturating_mul(2);
        let is_current =
            |plan: &&Plan| now.saturating_sub(plan.last_seen) <= max_age && plan.chunk.strong_count() > 0;
        for excess in self.plans.values().filter(is_current).flat_map(|plan| &plan.excess) {
            let by_workload = totals.entry(excess.account.value.clone()).or_default();
            *by_workload.entry(excess.owner.workload).or_default() += excess.series;
        }
    }

    fn funding(&self, reach: Reach) -> Funding {
        let is_own_target = self.placement == Placement::Local && !self.is_pushed;
        if is_own_target && reach.is_group() { Funding::OwnBudget } else { Funding::Allowance }
    }

    /// Adds the series that the node's own budget funds to `totals`, by label value.
    pub(super) fn count_own(&mut self, reach: Reach, totals: &mut HashMap<Arc<str>, OwnSeries>) {
        if self.funding(reach) != Funding::OwnBudget {
            return;
        }

        let (counted_at, counts) = &mut self.counts;
        let version = (self.generation, self.series.len());
        if std::mem::replace(counted_at, version) != version {
            counts.clear();
            for admitted in self.series.values() {
                *counts.entry(admitted.account.value.clone()).or_default() += 1;
            }
        }

        for (value, count) in &*counts {
            let total = totals.entry(value.clone()).or_default();
            match self.activity {
                Activity::Active { .. } => total.active += count,
                Activity::Silent { .. } => total.silent += count,
            }
        }
    }

    /// Returns the hashes of the admitted series by target and account.
    pub(super) fn admitted(&self) -> Vec<SeriesList<'_>> {
        let mut lists: HashMap<(TargetTag, &str), SeriesList<'_>> = HashMap::new();

        for (hash, admitted) in &self.series {
            let target = admitted.target;
            let value: &str = &admitted.account.value;

            let list = lists.entry((target, value));
            list.or_insert_with(|| SeriesList { target, value, hashes: Vec::new() }).hashes.push(*hash);
        }
        lists.into_values().collect()
    }

    /// Adds series that another node admitted.
    pub(super) fn adopt(
        &mut self,
        account: &Arc<BudgetUsage>,
        target: TargetTag,
        hashes: impl Iterator<Item = u64>,
        now: u64,
    ) {
        self.targets.insert(target);

        for hash in hashes {
            self.series.entry(hash).or_insert_with(|| {
                account.adopt(SeriesId::new(hash, self.replica));
                AdmittedSeries::new(account, target, LastSample::None, now)
            });
        }

        self.activity = Activity::Active { last_seen: now };
        self.has_decided = true;
        self.reconsider_rejections();
        self.charge.resize(SERIES_BYTES * self.series.len());
    }

    /// Invalidates the cached rejections, because those series may have been admitted elsewhere.
    pub(super) fn reconsider_rejections(&mut self) {
        self.generation += 1;
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        self.release_all();
    }
}

/// Returns whether the batch has the staleness marker for `up` that follows the removal of a target. The
/// markers of a scrape have live layouts, and can include an `up` series that the target exposed.
fn ends_target(batch: &Batch) -> bool {
    batch.slot.is_some()
        && batch.live_layouts.is_none()
        && batch.iter().any(|(series, _, value)| is_stale(value) && series.metric_name() == "up")
}

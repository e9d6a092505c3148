//! Divides the memory that everything else leaves among the series of scraped targets.
//!
//! The capacity is the difference between a share of the limit and the measured usage that no claim covers.
//! An error in the size of the claims therefore changes the capacity by the same amount, and cancels out.

mod job;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::budget::MAX_STATE_PERCENT;
use crate::{Budget, Pressure, Restriction};

use job::Job;
pub use job::JobId;

/// How often [`Budget::rebalance`] must be called.
pub const REBALANCE_INTERVAL: Duration = Duration::from_millis(200);
/// Other usage must last for this many rounds before claims yield to it.
const SUSTAINED_ROUNDS: usize = 50;
/// Other usage keeps new claims out after this many rounds.
const RECENT_ROUNDS: usize = 5;
/// A target that has yielded is measured again after this many rounds, because it may have shrunk.
const RETRY_ROUNDS: u64 = 300;
/// The growth of a job is recent for one to two times this many rounds, which covers a rollout.
const BASELINE_ROUNDS: u64 = 1500;
/// A job that has grown by less than the limit divided by this is not the cause of a shortage.
const MIN_GROWTH_DIVISOR: usize = 64;

/// Claims are admitted up to this many percentage points less than they may keep, so that none alternates.
pub(crate) const HYSTERESIS_PERCENT: u8 = 7;
/// Claims may keep this percentage of the limit even if that slows sources down.
const FLOOR_PERCENT: u8 = 40;
/// That floor applies up to this usage, at which no claim grows.
const CEILING_PERCENT: u8 = 88;
/// Claims may have the limit divided by this at any usage.
const GUARANTEED_DIVISOR: usize = 64;
/// A claim up to this size is always granted. It is mostly the target itself, which stays in memory to report
/// `up`, so all such targets would yield without ending the shortage. Scrape jobs bound their number instead.
const MAX_EXEMPT_BYTES: usize = 5 << 10;

/// Among jobs of equal rank, the claim with the highest rank yields first: the largest, and among those of
/// similar size the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    class: SizeClass,
    arrival: u64,
}

/// The binary logarithm of a size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SizeClass(u32);

impl SizeClass {
    fn of(bytes: usize) -> Self {
        Self(bytes.max(1).ilog2())
    }

    /// Returns the class after a change. A size that fluctuates around a boundary keeps its class.
    fn after(self, bytes: usize) -> Self {
        self.clamp(Self::of(bytes - bytes / 4), Self::of(bytes.saturating_add(bytes / 4)))
    }
}

#[derive(Debug)]
struct Entry {
    demand: usize,
    /// Zero while the target yields.
    held: usize,
    is_granted: bool,
    /// The round in which the target was last measured or yielded.
    updated_in: u64,
}

/// The claims of a budget.
#[derive(Debug)]
pub(crate) struct BudgetClaims {
    /// The jobs that have claims, or had any in this round.
    jobs: BTreeMap<JobId, Job>,
    demand: usize,
    held: usize,
    /// The number of entries that are not granted.
    denied: usize,
    arrivals: u64,
    round: u64,
    /// The unclaimed usage in the last rounds, newest first.
    unclaimed: [usize; SUSTAINED_ROUNDS],
}

/// The total up to which claims are granted.
#[derive(Clone, Copy)]
struct Capacity {
    for_new: usize,
    for_held: usize,
}

impl Capacity {
    fn for_claim_of(self, held: usize) -> usize {
        if held > 0 { self.for_held } else { self.for_new }
    }
}

impl BudgetClaims {
    pub(crate) const fn new() -> Self {
        Self {
            jobs: BTreeMap::new(),
            demand: 0,
            held: 0,
            denied: 0,
            arrivals: 0,
            round: 0,
            unclaimed: [0; SUSTAINED_ROUNDS],
        }
    }

    pub(crate) fn held(&self) -> usize {
        self.held
    }

    fn capacity(&self, budget: &Budget) -> Capacity {
        let capacity = |rounds: usize, margin: u8, ceiling: u8| {
            let unclaimed = self.unclaimed[..rounds].iter().copied().min().unwrap_or(0);
            let left_of = |percent: u8| budget.percent(percent).saturating_sub(unclaimed);

            let floor = budget.percent(FLOOR_PERCENT - margin).min(left_of(ceiling));
            left_of(MAX_STATE_PERCENT - margin).max(floor).max(budget.share(GUARANTEED_DIVISOR))
        };

        let is_urgent = budget.pressure() == Pressure::ShedScrapes;
        Capacity {
            for_new: capacity(RECENT_ROUNDS, HYSTERESIS_PERCENT, Pressure::RejectState.threshold()),
            for_held: capacity(if is_urgent { RECENT_ROUNDS } else { SUSTAINED_ROUNDS }, 0, CEILING_PERCENT),
        }
    }

    fn entry(&self, job: JobId, rank: Rank) -> Option<&Entry> {
        self.jobs.get(&job)?.entries.get(&rank)
    }

    fn insert(&mut self, job: JobId, rank: Rank, entry: Entry) {
        self.demand += entry.demand;
        self.held += entry.held;
        self.denied += usize::from(!entry.is_granted);

        let job = self.jobs.entry(job).or_insert_with(Job::new);
        job.demand += entry.demand;
        if entry.held > 0 {
            job.largest_held = job.largest_held.max(Some(rank.class));
        }
        job.entries.insert(rank, entry);
    }

    fn remove(&mut self, job: JobId, rank: Option<Rank>) {
        let Some(job) = self.jobs.get_mut(&job) else { return };
        let Some(entry) = rank.and_then(|rank| job.entries.remove(&rank)) else { return };

        job.demand -= entry.demand;
        self.demand -= entry.demand;
        self.held -= entry.held;
        self.denied -= usize::from(!entry.is_granted);
    }

    fn rank_jobs(&mut self, min_growth: usize) {
        self.jobs.retain(|_, job| !job.entries.is_empty());

        // Growth stays recent for as long as the shortage lasts.
        let is_baseline_due = self.denied == 0 && self.round.is_multiple_of(BASELINE_ROUNDS);
        for job in self.jobs.values_mut() {
            if is_baseline_due {
                job.advance_baseline();
            }
            job.rank = job.rank_at(job.demand, min_growth);
        }
    }

    /// Grants the claims in the order of their ranks, as far as they fit.
    fn grant(&mut self, capacity: Capacity) {
        if self.denied > 0 || self.demand > capacity.for_new {
            let mut claims = Vec::new();
            for Job { rank: job_rank, entries, .. } in self.jobs.values_mut() {
                claims.extend(entries.iter_mut().map(|(rank, entry)| ((*job_rank, *rank), entry)));
            }
            claims.sort_by_key(|(order, _)| *order);

            let mut granted = 0;
            self.denied = 0;
            for (_, entry) in claims {
                entry.is_granted = entry.demand <= MAX_EXEMPT_BYTES
                    || granted + entry.demand <= capacity.for_claim_of(entry.held);
                if entry.is_granted {
                    granted += entry.demand;
                } else {
                    self.denied += 1;
                }
            }
        }

        for job in self.jobs.values_mut() {
            let largest = job.entries.iter().rfind(|(_, entry)| entry.is_granted && entry.held > 0);
            job.largest_held = largest.map(|(rank, _)| rank.class);
        }
    }
}

/// The sums over all claims.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClaimTotals {
    /// The bytes that all targets need, including those that yield.
    pub demand: usize,
    /// The bytes up to which further targets are admitted.
    pub capacity: usize,
    /// The number of targets that yield, or will at their next scrape.
    pub yielding: usize,
}

impl Budget {
    /// Returns a claim that has no memory yet.
    pub fn claim(&'static self) -> Claim {
        Claim { budget: self, job: JobId::default(), rank: None, demand: 0, held: 0 }
    }

    /// Adapts the claims and the floors of sources to the last measurement.
    pub fn rebalance(&self) {
        self.restrictions.lock().start_round();
        let unclaimed = self.unclaimed();

        let mut ledger = self.claims.lock();
        ledger.round += 1;
        ledger.unclaimed.rotate_right(1);
        ledger.unclaimed[0] = unclaimed;

        let capacity = ledger.capacity(self);
        ledger.rank_jobs(self.share(MIN_GROWTH_DIVISOR));
        ledger.grant(capacity);
    }

    /// Returns the sums over all claims.
    pub fn claim_totals(&self) -> ClaimTotals {
        let ledger = self.claims.lock();
        ClaimTotals {
            demand: ledger.demand,
            capacity: ledger.capacity(self).for_new,
            yielding: ledger.denied,
        }
    }
}

/// The right of a target to keep its series in memory. While the target yields, the claim keeps its place in
/// the order.
#[derive(Debug)]
pub struct Claim {
    budget: &'static Budget,
    job: JobId,
    rank: Option<Rank>,
    demand: usize,
    held: usize,
}

impl Default for Claim {
    fn default() -> Self {
        crate::budget().claim()
    }
}

/// Whether a claim holds the memory that it demands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Grant {
    Granted,
    Denied,
}

impl Claim {
    /// Sets the job of the target. This has no effect after the first request.
    pub fn set_job(&mut self, job: JobId) {
        if self.rank.is_none() {
            self.job = job;
        }
    }

    /// Returns the budget.
    pub fn budget(&self) -> &'static Budget {
        self.budget
    }

    /// Returns the bytes that the target needs.
    pub fn demand(&self) -> usize {
        self.demand
    }

    /// Returns the bytes that the target has.
    pub fn held(&self) -> usize {
        self.held
    }

    /// Returns whether the target may be scraped. If not, the caller must free its series.
    pub fn renew(&mut self) -> bool {
        let ledger = self.budget.claims.lock();
        let entry = self.rank.filter(|_| ledger.denied > 0).and_then(|rank| ledger.entry(self.job, rank));
        let is_retry_due = |entry: &Entry| entry.held == 0 && ledger.round - entry.updated_in >= RETRY_ROUNDS;
        if entry.is_none_or(|entry| entry.is_granted || is_retry_due(entry)) {
            return true;
        }
        drop(ledger);

        if self.held > 0 {
            self.give_up(self.demand);
        }
        self.budget.restrict(Restriction::Yielding);
        false
    }

    /// Requests memory for all series of the target. If that is denied, the caller must free them.
    pub fn request(&mut self, bytes: usize) -> bool {
        // Ordinary churn never fails a scrape. If it adds up, the next round revokes claims in order.
        if bytes <= self.held + self.held / 8 {
            return true;
        }

        let budget = self.budget;
        let mut ledger = budget.claims.lock();
        let total = ledger.held - self.held + bytes;
        let fits = total <= ledger.capacity(budget).for_claim_of(self.held);
        let is_safe = budget.used_without_caches() < budget.percent(CEILING_PERCENT)
            || total <= budget.share(GUARANTEED_DIVISOR);

        let is_granted =
            bytes <= MAX_EXEMPT_BYTES || is_safe && (fits || self.displaces_another(&ledger, bytes));
        let grant = if is_granted { Grant::Granted } else { Grant::Denied };
        self.update(&mut ledger, bytes, grant);
        is_granted
    }

    /// Corrects the size of a granted claim.
    pub fn resize(&mut self, bytes: usize) {
        if bytes.abs_diff(self.held) > self.held / 64 {
            self.update(&mut self.budget.claims.lock(), bytes, Grant::Granted);
        }
    }

    /// Records that the target frees its series, and would need `demand` bytes.
    pub fn give_up(&mut self, demand: usize) {
        self.update(&mut self.budget.claims.lock(), demand, Grant::Denied);
    }

    /// Returns whether a claim that holds memory would yield before this one, if it had `bytes`.
    fn displaces_another(&self, ledger: &BudgetClaims, bytes: usize) -> bool {
        let new_job = Job::new();
        let own_job = ledger.jobs.get(&self.job).unwrap_or(&new_job);
        let job_demand = own_job.demand - self.demand + bytes;
        let own_rank = own_job.rank_at(job_demand, self.budget.share(MIN_GROWTH_DIVISOR));
        let own_order = (own_rank, self.class_for(bytes));

        ledger.jobs.iter().any(|(id, job)| {
            let rank = if *id == self.job { own_rank } else { job.rank };
            job.largest_held.is_some_and(|class| own_order < (rank, class))
        })
    }

    fn class_for(&self, bytes: usize) -> SizeClass {
        self.rank.map_or(SizeClass::of(bytes), |rank| rank.class.after(bytes))
    }

    fn update(&mut self, ledger: &mut BudgetClaims, demand: usize, grant: Grant) {
        let is_granted = grant == Grant::Granted;

        ledger.remove(self.job, self.rank);
        ledger.arrivals += 1;

        let arrival = self.rank.map_or(ledger.arrivals, |rank| rank.arrival);
        let rank = Rank { class: self.class_for(demand), arrival };
        self.rank = Some(rank);
        self.demand = demand;
        self.held = if is_granted { demand } else { 0 };

        ledger.insert(
            self.job,
            rank,
            Entry { demand, held: self.held, is_granted, updated_in: ledger.round },
        );
        if !is_granted {
            self.budget.restrict(Restriction::Yielding);
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if self.rank.is_some() {
            self.budget.claims.lock().remove(self.job, self.rank);
        }
    }
}

//! The claims of one job, and the order in which jobs yield.

use std::collections::BTreeMap;

use super::{Entry, Rank, SizeClass};

/// A job has grown if it exceeds its baseline by the baseline divided by this. Pod churn stays below that.
const GROWTH_DIVISOR: usize = 8;

/// Identifies targets that tend to grow together, such as the pods of one application.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JobId(pub u64);

/// The targets of the job with the highest rank yield first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum JobRank {
    /// The job has about its usual size, which is of this class.
    Steady(SizeClass),
    /// The job has recently grown by an amount of this class.
    Grown(SizeClass),
}

#[derive(Debug)]
pub(super) struct Job {
    pub entries: BTreeMap<Rank, Entry>,
    pub demand: usize,
    pub rank: JobRank,
    /// The class of the largest granted claim that holds memory.
    pub largest_held: Option<SizeClass>,
    /// The demand before any recent growth.
    baseline: usize,
    next_baseline: usize,
}

impl Job {
    pub const fn new() -> Self {
        Self {
            entries: BTreeMap::new(),
            demand: 0,
            rank: JobRank::Steady(SizeClass(0)),
            largest_held: None,
            baseline: 0,
            next_baseline: 0,
        }
    }

    /// Accepts the demand at the previous call as the usual one.
    pub fn advance_baseline(&mut self) {
        self.baseline = std::mem::replace(&mut self.next_baseline, self.demand);
    }

    /// Returns the rank that the job has with `demand`. Growth below `min_growth` is ignored.
    pub fn rank_at(&self, demand: usize, min_growth: usize) -> JobRank {
        let growth = demand.saturating_sub(self.baseline);
        let threshold = min_growth.max(self.baseline / GROWTH_DIVISOR);

        match self.rank {
            // A size that fluctuates around the threshold must not change the order.
            JobRank::Grown(class) if growth > threshold / 2 => JobRank::Grown(class.after(growth)),
            JobRank::Grown(_) => JobRank::Steady(SizeClass::of(demand)),
            JobRank::Steady(_) if growth > threshold => JobRank::Grown(SizeClass::of(growth)),
            JobRank::Steady(class) => JobRank::Steady(class.after(demand)),
        }
    }
}

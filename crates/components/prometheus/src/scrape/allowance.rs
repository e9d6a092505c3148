//! Limits the targets of all jobs to what the memory budget can hold even without any series.

use std::time::{Duration, Instant};

use cluster::Cluster;
use component::{HealthCause, Setup, Targets};
use memory::{Budget, Charge, ChargeKind, Pressure, Restriction, TARGETS_DIVISOR};
use parking_lot::Mutex;
use scrape::JobOverview;

use super::admitted::{AdmittedTargets, Quota};
use super::{Arguments, replica};

/// The memory of a label set on every node, even if it duplicates another.
const LABEL_SET_BYTES: usize = 192;
/// The additional memory of a target on every node: its key, its claim and its ownership.
const KNOWN_BYTES: usize = 384;
/// The additional memory of a target on its owner, while it yields or is down.
const OWNED_BYTES: usize = 2688;
/// The buffers of scrapes and requests grow with the first targets, up to about this size.
const MAX_BUFFER_BYTES: usize = 8 << 20;
/// The time between the warnings of all jobs together. A shortage affects hundreds of monitors at once.
const WARNING_INTERVAL: Duration = Duration::from_secs(300);

/// The part of a job's targets that the node keeps.
pub(super) struct Allowance {
    budget: &'static Budget,
    charge: Charge,
    unscraped: Charge,
    omitted: Charge,
    admitted: AdmittedTargets,
    /// The number of label sets.
    kept: usize,
    /// How many of them wait for the memory of leaving targets.
    deferred: usize,
    /// How many targets they are. Annotation rules give all ports of a pod the same address.
    distinct: usize,
    /// How many targets of all replicas this node has scraped.
    scraped: usize,
    /// How many targets of all replicas are still in memory after their removal.
    leaving: usize,
}

/// The memory on this node, for all replicas.
#[derive(Clone, Copy)]
struct Cost {
    per_label_set: usize,
    /// The mean over the targets of all nodes.
    per_target: usize,
    /// The part of `per_target` that only the owner needs.
    owned_per_target: usize,
}

impl Allowance {
    pub(super) fn new() -> Self {
        Self::within(memory::budget())
    }

    fn within(budget: &'static Budget) -> Self {
        Self {
            budget,
            charge: budget.charge(ChargeKind::Targets, 0),
            unscraped: budget.charge(ChargeKind::UnscrapedTargets, 0),
            omitted: budget.charge(ChargeKind::OmittedTargets, 0),
            admitted: AdmittedTargets::default(),
            kept: 0,
            deferred: 0,
            distinct: 0,
            scraped: 0,
            leaving: 0,
        }
    }

    /// Returns the label sets that fit. Call [`Self::charge`] once they have been deduplicated.
    pub(super) fn admit(&mut self, arguments: &Arguments, setup: &Setup) -> Targets {
        let cost = Cost::of(arguments, setup);
        let list = &arguments.targets.0;
        let capacity = self.capacity(cost);
        let kept = list.len().min(capacity);
        let leaving = (self.leaving * (KNOWN_BYTES + OWNED_BYTES)).div_ceil(self.mean_bytes(cost));

        // Other jobs must not be granted the same memory while the targets are built.
        self.distinct = kept.min(self.distinct + kept.saturating_sub(self.kept));
        self.kept = kept;
        self.update_charges(cost);

        let selected = self.admitted.select(list, Quota { capacity, leaving });
        self.deferred = kept - selected.len();
        Targets(selected)
    }

    /// Records what the admitted label sets have become in the engines of the replicas.
    pub(super) fn charge(&mut self, overviews: &[JobOverview], arguments: &Arguments, setup: &Setup) {
        // Deferred label sets keep their memory, and presumably have as many duplicates as the others.
        let targets = overviews.first().map_or(0, |overview| overview.targets);
        self.distinct = (targets * self.kept).checked_div(self.selected()).unwrap_or(self.distinct);
        self.scraped = overviews.iter().map(|overview| overview.up + overview.down).sum();
        self.leaving = overviews.iter().map(|overview| overview.leaving).sum();

        let cost = Cost::of(arguments, setup);
        self.update_charges(cost);
        self.omitted.resize(arguments.targets.0.len().saturating_sub(self.kept) * self.mean_bytes(cost));
    }

    /// Returns the number of label sets that the engines have.
    fn selected(&self) -> usize {
        self.kept - self.deferred
    }

    /// Returns the memory of a label set. Omitted ones presumably have as many duplicates as the others.
    fn mean_bytes(&self, cost: Cost) -> usize {
        self.bytes(cost).checked_div(self.kept).unwrap_or(cost.per_label_set + cost.per_target)
    }

    fn update_charges(&mut self, cost: Cost) {
        self.charge.resize(self.bytes(cost));
        self.unscraped
            .resize((self.distinct * cost.owned_per_target).saturating_sub(self.scraped * OWNED_BYTES));
    }

    /// Returns whether the targets should be admitted again, because all or notably more or fewer of them
    /// fit, or because some wait for leaving ones.
    pub(super) fn is_outdated(&self, arguments: &Arguments, setup: &Setup) -> bool {
        let wanted = arguments.targets.0.len();
        let fitting = wanted.min(self.capacity(Cost::of(arguments, setup)));

        self.deferred > 0
            || fitting != self.kept && (fitting == wanted || fitting.abs_diff(self.kept) > self.kept / 16)
    }

    /// Estimates the number of omitted targets. Their label sets presumably have as many duplicates as the
    /// others.
    pub(super) fn omitted_targets(&self, arguments: &Arguments) -> usize {
        let label_sets = arguments.targets.0.len().saturating_sub(self.selected());
        if self.distinct == 0 {
            return label_sets;
        }

        label_sets.saturating_mul(self.distinct).div_ceil(self.kept.max(1))
    }

    /// Describes the omitted targets, if there are any, and reports the restriction.
    pub(super) fn report(&self, arguments: &Arguments, setup: &Setup) -> Option<(HealthCause, String)> {
        let wanted = arguments.targets.0.len();
        let selected = self.selected();

        (selected < wanted).then(|| {
            self.budget.restrict(Restriction::Yielding);

            let bytes = (wanted - selected) * self.mean_bytes(Cost::of(arguments, setup));
            let message = format!(
                "only {selected} of {wanted} targets fit into memory, counting duplicates; raise \
                 --memory.limit, add nodes, or discover fewer targets with selectors"
            );

            // Health gets the sufficient limit with the description of the restriction.
            if is_warning_due() {
                let memory = self.budget.describe_usage();
                tracing::warn!(component_id = setup.id(), detail = message, memory, "omitting targets");
            }
            (HealthCause::OmittedTargets { bytes }, message)
        })
    }

    fn bytes(&self, cost: Cost) -> usize {
        self.kept * cost.per_label_set + self.distinct * cost.per_target
    }

    /// Returns how many label sets fit. Further ones count as distinct until they have been admitted, so a
    /// long list with duplicates can take several steps.
    fn capacity(&self, cost: Cost) -> usize {
        let budget = self.budget;
        let used = self.bytes(cost);
        let of_other_jobs = budget.charged(ChargeKind::Targets).saturating_sub(self.charge.bytes());
        let by_share = budget.share(TARGETS_DIVISOR).saturating_sub(of_other_jobs);
        let by_usage = used + budget.capacity_for_growth();

        // Small targets free little when they yield, so new ones must fit beside the series of the known ones.
        let unscraped = budget.charged(ChargeKind::UnscrapedTargets);
        let projected = budget.used_without_caches() + unscraped + unscraped.min(MAX_BUFFER_BYTES);
        let headroom = budget.percent(Pressure::RejectState.threshold()).saturating_sub(projected);

        // A large job cannot displace a small one, but hundreds of small ones must not exceed the limit.
        let available = by_share.min(by_usage).max(budget.small_reservation()).min(used + headroom);

        match available.checked_sub(used) {
            Some(spare) => self.kept + spare / (cost.per_label_set + cost.per_target),
            None => available / used.div_ceil(self.kept.max(1)),
        }
    }
}

fn is_warning_due() -> bool {
    static WARNED_AT: Mutex<Option<Instant>> = Mutex::new(None);

    let mut warned_at = WARNED_AT.lock();
    let is_due = warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL);
    if is_due {
        *warned_at = Some(Instant::now());
    }
    is_due
}

impl Cost {
    fn of(arguments: &Arguments, setup: &Setup) -> Self {
        let is_clustered = arguments.clustering.as_ref().is_none_or(|clustering| clustering.enabled);
        let cluster = setup.services().get::<Cluster>().filter(|_| is_clustered);
        let nodes = cluster.map_or(1, |cluster| cluster.peers().len().max(1));
        let replicas = replica::desired_count(arguments, setup).max(1) as usize;

        Self {
            per_label_set: LABEL_SET_BYTES * replicas,
            per_target: (KNOWN_BYTES + OWNED_BYTES / nodes) * replicas,
            owned_per_target: OWNED_BYTES / nodes * replicas,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use component::Services;
    use model::Labels;

    use super::*;

    const LIMIT: usize = 8 << 20;

    /// Returns the allowance of a job that has admitted all it can, if each target has `ports` label sets.
    fn job(budget: &'static Budget, label_sets: usize, ports: usize) -> Allowance {
        let setup = Setup::detached("scrape", Path::new("/nowhere"), Services::default());
        let mut arguments: Arguments =
            syntax::decode_str("targets = []\nforward_to = []", &syntax::Scope::new()).unwrap();
        arguments.targets =
            Targets((0..label_sets).map(|n| Labels::from_iter([("n", n.to_string())])).collect());

        let mut allowance = Allowance::within(budget);
        while allowance.is_outdated(&arguments, &setup) {
            let admitted = allowance.admit(&arguments, &setup);
            let overview =
                JobOverview { targets: admitted.0.len().div_ceil(ports), ..JobOverview::default() };
            allowance.charge(&[overview], &arguments, &setup);
            assert!(allowance.charge.bytes() <= LIMIT / TARGETS_DIVISOR);
        }

        let discovered = allowance.distinct + allowance.omitted_targets(&arguments);
        assert_eq!(discovered, label_sets / ports, "each target is either kept or omitted");
        allowance
    }

    fn kept(budget: &'static Budget, label_sets: usize, ports: usize) -> usize {
        job(budget, label_sets, ports).kept
    }

    #[test]
    fn memory_for_first_scrapes_is_not_granted_twice() {
        static BUDGET: Budget = Budget::new(LIMIT);
        BUDGET.observe(BUDGET.percent(60));

        for (count, label_sets) in [(1, 2000), (200, 10)] {
            let jobs = Vec::from_iter((0..count).map(|_| job(&BUDGET, label_sets, 1)));
            let bytes = jobs.iter().map(|job| job.kept * OWNED_BYTES).sum();

            assert!((BUDGET.percent(12)..BUDGET.percent(15)).contains(&bytes), "{count} jobs: {bytes}");
        }
    }

    #[test]
    fn duplicates_are_not_charged_as_scraped_targets() {
        static BUDGET: Budget = Budget::new(LIMIT);

        assert_eq!(kept(&BUDGET, 1800, 3), 1800);
        assert_eq!(kept(&BUDGET, 1800, 1), 1285);
    }

    #[test]
    fn small_job_starts_unless_new_state_is_rejected() {
        static BUDGET: Budget = Budget::new(LIMIT);

        BUDGET.observe(BUDGET.percent(76));
        assert_eq!(kept(&BUDGET, 5, 1), 5);

        BUDGET.observe(LIMIT);
        assert_eq!(kept(&BUDGET, 5, 1), 0);
    }
}

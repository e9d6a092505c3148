//! Limits the targets of all jobs to what the memory budget can hold even without any series.

use cluster::Cluster;
use component::{Setup, Targets};
use memory::{Charge, ChargeKind, Restriction};

use super::{Arguments, replica};

/// The memory of a target on every node.
const KNOWN_BYTES: usize = 1024;
/// The additional memory of a target on its owner, while it yields or is down.
const OWNED_BYTES: usize = 3072;
/// All targets together may use the memory limit divided by this.
const LIMIT_DIVISOR: usize = 2;

/// The part of a job's targets that the node keeps: the start of the list, which is the same on all nodes.
pub(super) struct Allowance {
    charge: Charge,
    kept: usize,
}

impl Allowance {
    pub(super) fn new() -> Self {
        Self { charge: memory::budget().charge(ChargeKind::Targets, 0), kept: 0 }
    }

    /// Returns the targets that fit.
    pub(super) fn admit(&mut self, arguments: &Arguments, setup: &Setup) -> Targets {
        let target_bytes = target_bytes(arguments, setup);
        let list = &arguments.targets.0;
        self.kept = list.len().min(self.capacity(target_bytes));
        self.charge.resize(self.kept * target_bytes);

        Targets(if self.kept == list.len() {
            list.clone()
        } else {
            list.iter().take(self.kept).cloned().collect()
        })
    }

    /// Returns whether the targets should be admitted again, because all or notably more or fewer of them
    /// fit.
    pub(super) fn is_outdated(&self, arguments: &Arguments, setup: &Setup) -> bool {
        let wanted = arguments.targets.0.len();
        let fitting = wanted.min(self.capacity(target_bytes(arguments, setup)));

        fitting != self.kept && (fitting == wanted || fitting.abs_diff(self.kept) > self.kept / 16)
    }

    /// Describes the omitted targets, if there are any, and reports the restriction.
    pub(super) fn report(&self, arguments: &Arguments) -> Option<String> {
        let wanted = arguments.targets.0.len();
        (self.kept < wanted).then(|| {
            memory::budget().restrict(Restriction::Yielding);
            format!("only the first {} of {wanted} targets fit into memory", self.kept)
        })
    }

    fn capacity(&self, target_bytes: usize) -> usize {
        let budget = memory::budget();
        let of_other_jobs = budget.charged(ChargeKind::Targets).saturating_sub(self.charge.bytes());
        let by_share = budget.share(LIMIT_DIVISOR).saturating_sub(of_other_jobs);
        let by_usage = self.kept * target_bytes + budget.capacity_for_growth();

        // A large job cannot displace a small one.
        by_share.min(by_usage).max(budget.small_reservation()) / target_bytes
    }
}

/// Returns the mean memory of a target on this node.
fn target_bytes(arguments: &Arguments, setup: &Setup) -> usize {
    let is_clustered = arguments.clustering.as_ref().is_some_and(|clustering| clustering.enabled);
    let cluster = setup.services().get::<Cluster>().filter(|_| is_clustered);
    let nodes = cluster.map_or(1, |cluster| cluster.peers().len().max(1));

    (KNOWN_BYTES + OWNED_BYTES / nodes) * replica::desired_count(arguments, setup).max(1) as usize
}

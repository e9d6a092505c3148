//! Keeps the part of a budget that each workload has been using, so that a neighbor cannot take it during a
//! rollout (docs/development/design/metrics.md). This module does no I/O. Times are milliseconds on the
//! limiter's clock.
//!
//! A workload's *baseline* is the number of series that it has needed lately. What it releases below the
//! baseline is *reserved* for it. While old and new pods overlap, the new ones can *borrow* up to the
//! baseline beyond the budget.

use std::collections::{BTreeMap, HashMap};
use std::num::NonZeroU32;

use model::SeriesRef;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The maximum number of workloads of a budget. It bounds the reports. Further ones count as one workload.
const MAX_WORKLOADS: usize = 256;
/// The maximum number of pods of a workload on this node that can borrow. Further ones count as one pod.
const MAX_PODS: usize = 256;
/// The age from which a workload can borrow. Pods that appear sooner are its first ones, not replacements.
const MIN_BORROWER_AGE_MS: u64 = 60_000;
/// A workload floods its budget if it has more rejected series than its size divided by this.
const FLOOD_DIVISOR: u64 = 10;
/// The characters of the suffixes that Kubernetes generates (`rand.SafeEncodeString` in apimachinery).
const GENERATED_ALPHABET: &str = "bcdfghjklmnpqrstvwxz2456789";
/// The length of the shortest generated suffix.
const MIN_GENERATED_LENGTH: usize = 5;

/// Identifies a workload within a budget, on all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct WorkloadId(u32);

impl WorkloadId {
    /// The workloads beyond [`MAX_WORKLOADS`].
    const OTHERS: Self = Self(0);

    /// The pods of this workload beyond [`MAX_PODS`].
    fn other_pods(self) -> PodId {
        PodId::new(u64::from(self.0))
    }
}

/// Identifies a pod, or another instance of a workload, within a budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct PodId(NonZeroU32);

impl PodId {
    fn new(hash: u64) -> Self {
        Self(NonZeroU32::new(hash as u32).unwrap_or(NonZeroU32::MIN))
    }
}

/// What a series is about.
#[derive(Clone, Copy, Debug)]
pub(super) struct Owner {
    pub(super) workload: WorkloadId,
    pub(super) pod: PodId,
}

impl Owner {
    /// Reads the labels `namespace`, `job`, `pod` and `instance`.
    pub(super) fn of(series: &SeriesRef<'_>) -> Self {
        let [namespace, job, pod, instance] =
            ["namespace", "job", "pod", "instance"].map(|name| series.get(name).unwrap_or_default());
        let add = |seed: u64, text: &str| xxh3_64_with_seed(text.as_bytes(), seed);

        let workload = [namespace, job, workload_name(pod)].into_iter().fold(0, add);
        Self {
            workload: WorkloadId(workload as u32),
            pod: PodId::new([pod, instance].into_iter().fold(workload, add)),
        }
    }
}

/// Returns the name of a pod without the hashes and numbers that its controllers have appended.
fn workload_name(mut pod: &str) -> &str {
    let is_generated = |suffix: &str| {
        suffix.bytes().all(|byte| byte.is_ascii_digit())
            || suffix.len() >= MIN_GENERATED_LENGTH && suffix.chars().all(|c| GENERATED_ALPHABET.contains(c))
    };

    while let Some((name, suffix)) = pod.rsplit_once(['-', '_'])
        && is_generated(suffix)
    {
        pod = name;
    }
    pod
}

/// The series of a workload, on one node or on several. It is encoded as an array, so that a message about
/// 2,000 budgets with all their workloads stays within the size limit of peer requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "[u64; 3]", into = "[u64; 3]")]
pub(super) struct WorkloadUsage {
    /// The admitted series.
    pub(super) series: u64,
    /// The rejected series.
    pub(super) excess: u64,
    /// The baseline for the whole cluster.
    pub(super) baseline: u64,
}

impl From<[u64; 3]> for WorkloadUsage {
    fn from([series, excess, baseline]: [u64; 3]) -> Self {
        Self { series, excess, baseline }
    }
}

impl From<WorkloadUsage> for [u64; 3] {
    fn from(usage: WorkloadUsage) -> Self {
        [usage.series, usage.excess, usage.baseline]
    }
}

/// The usage of each workload of a budget.
pub(super) type WorkloadUsages = BTreeMap<WorkloadId, WorkloadUsage>;

#[derive(Default)]
struct Workload {
    /// The admitted and the rejected series on this node.
    held: u64,
    excess: u64,
    /// Those of the last report.
    reported: WorkloadUsage,
    /// Those of the other nodes in the last round.
    elsewhere: WorkloadUsage,
    pods: usize,
    baseline: u64,
    /// When this node first knew its size in the cluster.
    known_since: Option<u64>,
    /// Whether the other nodes had a baseline for it when this one joined them.
    is_inherited: bool,
    deviation: Option<Deviation>,
    /// When it lost what it had borrowed, unless all its series have fit since.
    revoked_at: Option<u64>,
}

/// How the size of a workload differs from its baseline.
#[derive(Clone, Copy)]
enum Deviation {
    Below { since: u64 },
    Above { since: u64, lowest: u64 },
}

impl Workload {
    fn series(&self) -> u64 {
        self.held + self.elsewhere.series
    }

    fn rejected(&self) -> u64 {
        self.excess + self.elsewhere.excess
    }

    fn reserved(&self) -> u64 {
        self.baseline.saturating_sub(self.series())
    }

    fn is_flooding(&self) -> bool {
        self.rejected() > self.series().max(self.baseline) / FLOOD_DIVISOR
    }

    /// Moves the baseline towards the size. Returns whether the borrowed series are overdue.
    ///
    /// The series of a replaced pod can count for more than `idle_timeout`, so growth must last twice as long.
    fn settle(&mut self, is_overdrawn: bool, idle_timeout: u64, now: u64) -> bool {
        let term = idle_timeout.saturating_mul(2);
        let series = self.series();
        let may_grow = !is_overdrawn && !self.is_flooding();
        let age = now.saturating_sub(*self.known_since.get_or_insert(now));
        if may_grow && age < term {
            self.baseline = self.baseline.max(series);
        }
        if self.rejected() == 0 {
            self.revoked_at.take_if(|time| now.saturating_sub(*time) >= idle_timeout);
        }

        self.deviation = match self.deviation {
            _ if series == self.baseline => None,
            Some(Deviation::Below { since }) if series < self.baseline => Some(Deviation::Below { since }),
            _ if series < self.baseline => Some(Deviation::Below { since: now }),
            Some(Deviation::Above { since, lowest }) => {
                Some(Deviation::Above { since, lowest: lowest.min(series) })
            }
            _ => Some(Deviation::Above { since: now, lowest: series }),
        };

        match self.deviation {
            Some(Deviation::Below { since }) if now.saturating_sub(since) >= idle_timeout => {
                self.baseline = series
            }
            Some(Deviation::Above { since, lowest }) if now.saturating_sub(since) >= term => {
                self.deviation = None;
                if may_grow {
                    self.baseline = lowest;
                }
                return is_overdrawn;
            }
            _ => {}
        }
        false
    }
}

/// A pod that has admitted series on this node.
struct Pod {
    workload: WorkloadId,
    held: u64,
    /// The end of the time in which its new series can borrow.
    borrows_until: u64,
    loan: Loan,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Loan {
    None,
    /// Some of its series were admitted beyond the budget.
    Open,
    /// Its series must be released, and compete for capacity again.
    Revoked,
}

/// The workloads of one budget.
#[derive(Default)]
pub(super) struct Workloads {
    workloads: HashMap<WorkloadId, Workload>,
    pods: HashMap<PodId, Pod>,
    /// The sum of all reservations.
    reserved: u64,
    /// The arguments of the last [`Workloads::settle`].
    now: u64,
    idle_timeout: u64,
}

impl Workloads {
    /// Returns the capacity that is reserved for all workloads together.
    pub(super) fn reserved(&self) -> u64 {
        self.reserved
    }

    /// Returns the capacity that is reserved for the workload of `owner`.
    pub(super) fn reserved_for(&self, owner: Owner) -> u64 {
        self.workloads.get(&owner.workload).map_or(0, Workload::reserved)
    }

    /// Returns the number of series that `owner` may add beyond the budget.
    pub(super) fn credit(&self, owner: Owner) -> u64 {
        let Some(workload) = self.workloads.get(&owner.workload) else { return 0 };
        let borrows_until = match self.pods.get(&owner.pod) {
            Some(pod) => pod.borrows_until,
            None => self.loan_period(owner),
        };

        if self.now < borrows_until {
            workload.baseline.saturating_mul(2).saturating_sub(workload.series())
        } else {
            0
        }
    }

    /// Returns until when a pod that starts now can borrow, or 0 if it cannot.
    fn loan_period(&self, owner: Owner) -> u64 {
        let may_borrow = self.workloads.get(&owner.workload).is_some_and(|workload| {
            let age = workload.known_since.map_or(0, |time| self.now.saturating_sub(time));
            (workload.is_inherited || age >= MIN_BORROWER_AGE_MS)
                && workload.revoked_at.is_none()
                && !workload.is_flooding()
                && owner.pod != owner.workload.other_pods()
        });

        if may_borrow { self.now.saturating_add(self.idle_timeout) } else { 0 }
    }

    /// Returns the owner under which the series of `owner` count, given the bounds.
    pub(super) fn resolve(&mut self, owner: Owner) -> Owner {
        if let Some(pod) = self.pods.get(&owner.pod) {
            return Owner { workload: pod.workload, ..owner };
        }

        let has_place = self.workloads.len() < MAX_WORKLOADS || self.workloads.contains_key(&owner.workload);
        let workload = if has_place { owner.workload } else { WorkloadId::OTHERS };
        let pods = self.workloads.entry(workload).or_default().pods;
        if has_place && pods < MAX_PODS { owner } else { Owner { workload, pod: workload.other_pods() } }
    }

    /// Counts newly admitted series of a [resolved](Self::resolve) owner.
    pub(super) fn add(&mut self, owner: Owner, series: u64, is_borrowed: bool) {
        let pod = self.count(owner, series, self.loan_period(owner));
        if is_borrowed {
            pod.loan = Loan::Open;
        }
    }

    /// Counts a series of a [resolved](Self::resolve) owner that was admitted elsewhere, so its pod is not new.
    pub(super) fn add_adopted(&mut self, owner: Owner) {
        self.count(owner, 1, 0);
    }

    fn count(&mut self, owner: Owner, series: u64, borrows_until: u64) -> &mut Pod {
        let new = Pod { workload: owner.workload, held: 0, borrows_until, loan: Loan::None };
        let pod = self.pods.entry(owner.pod).or_insert(new);
        let workload = self.workloads.entry(pod.workload).or_default();

        self.reserved -= workload.reserved().min(series);
        workload.pods += usize::from(pod.held == 0);
        workload.held += series;
        pod.held += series;
        pod
    }

    /// Stops counting a series.
    pub(super) fn remove(&mut self, id: PodId) {
        let Some(pod) = self.pods.get_mut(&id) else { return };
        let workload = self.workloads.entry(pod.workload).or_default();

        workload.held -= 1;
        self.reserved += u64::from(workload.reserved() > 0);
        pod.held -= 1;
        if pod.held == 0 {
            workload.pods -= 1;
            self.pods.remove(&id);
        }
    }

    /// Returns whether the series of a pod must be released.
    pub(super) fn is_revoked(&self, id: PodId) -> bool {
        self.pods.get(&id).is_some_and(|pod| pod.loan == Loan::Revoked)
    }

    /// Stores the number of series that this node rejects, and forgets the workloads that have ended.
    pub(super) fn set_excess(&mut self, excess: Option<&HashMap<WorkloadId, u64>>) {
        self.workloads.retain(|id, workload| {
            workload.excess = excess.and_then(|excess| excess.get(id)).copied().unwrap_or(0);
            workload.series() + workload.rejected() + workload.baseline > 0
        });
        self.pods.shrink_to(2 * self.pods.len());
    }

    /// Updates the baselines, which needs the sizes in the whole cluster. Returns whether it revoked a loan.
    pub(super) fn settle(&mut self, is_overdrawn: bool, idle_timeout: u64, now: u64) -> bool {
        (self.now, self.idle_timeout) = (now, idle_timeout);
        for workload in self.workloads.values_mut() {
            if workload.settle(is_overdrawn, idle_timeout, now) {
                workload.revoked_at = Some(now);
            }
        }

        for pod in self.pods.values_mut().filter(|pod| pod.loan == Loan::Open) {
            let Some(workload) = self.workloads.get(&pod.workload) else { continue };
            if workload.series() <= workload.baseline {
                pod.loan = Loan::None;
            } else if workload.revoked_at == Some(now) {
                (pod.loan, pod.borrows_until) = (Loan::Revoked, 0);
            }
        }
        self.sum_reservations();
        self.pods.values().any(|pod| pod.loan == Loan::Revoked)
    }

    fn sum_reservations(&mut self) {
        self.reserved = self.workloads.values().map(Workload::reserved).sum();
    }

    /// Returns this node's part of the workloads for a round.
    pub(super) fn report(&mut self) -> WorkloadUsages {
        let usages = self.workloads.iter_mut().filter_map(|(id, workload)| {
            let Workload { held, excess, baseline, .. } = *workload;
            workload.reported = WorkloadUsage { series: held, excess, baseline };
            (held + excess + workload.reserved() > 0).then_some((*id, workload.reported))
        });
        usages.collect()
    }

    /// Takes the sums of the round of the last report. With the first ones, it inherits the baselines. Doing
    /// so later would let the nodes renew each other's reservations forever.
    pub(super) fn apply(&mut self, totals: &WorkloadUsages, is_first: bool) {
        for (id, total) in totals.iter().filter(|(_, total)| is_first || total.series > 0) {
            if self.workloads.len() < MAX_WORKLOADS || self.workloads.contains_key(id) {
                let workload = self.workloads.entry(*id).or_default();
                if is_first {
                    (workload.baseline, workload.is_inherited) = (total.baseline, true);
                }
            }
        }

        for (id, workload) in &mut self.workloads {
            let total = totals.get(id).copied().unwrap_or_default();
            workload.elsewhere.series = total.series.saturating_sub(workload.reported.series);
            workload.elsewhere.excess = total.excess.saturating_sub(workload.reported.excess);
        }
        self.sum_reservations();
    }

    /// Forgets everything about the other nodes, and the baselines, which depend on them.
    pub(super) fn forget_cluster(&mut self) {
        for workload in self.workloads.values_mut() {
            let Workload { held, excess, pods, .. } = *workload;
            *workload = Workload { held, excess, pods, ..Workload::default() };
        }
        self.reserved = 0;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn pods_of_one_controller_have_the_same_workload_name() {
        for (pod, expected) in [
            ("web-5d8f7c9b6-x2x9q", "web"),
            ("shop-api-7b9c4d-wq2lp", "shop-api"),
            ("node-exporter-x2x9q", "node-exporter"),
            ("db-12", "db"),
            ("backup-29012345-bq8zt", "backup"),
            ("web-v2", "web-v2"),
            ("x2x9q", "x2x9q"),
            ("", ""),
        ] {
            assert_eq!(workload_name(pod), expected);
        }
    }

    proptest! {
        #[test]
        fn counts_stay_consistent_and_bounded(steps in prop::collection::vec((0_u8..5, 0_u32..400, 0_u64..3), 0..600)) {
            let mut workloads = Workloads::default();
            let mut held: Vec<PodId> = Vec::new();

            for (now, (step, workload, pod)) in (0..).step_by(10_000).zip(steps) {
                let owner = Owner { workload: WorkloadId(workload), pod: PodId::new(u64::from(workload) * 3 + pod) };
                match step {
                    0..=2 => {
                        let owner = workloads.resolve(owner);
                        workloads.add(owner, 1, step == 2);
                        held.push(owner.pod);
                    }
                    3 => held.pop().into_iter().for_each(|pod| workloads.remove(pod)),
                    _ => {
                        workloads.set_excess(None);
                        workloads.settle(pod == 0, 600_000, now);
                    }
                }

                let all = || workloads.workloads.values();
                prop_assert_eq!(all().map(|workload| workload.held).sum::<u64>(), held.len() as u64);
                prop_assert_eq!(all().map(Workload::reserved).sum::<u64>(), workloads.reserved());
                prop_assert!(all().len() <= MAX_WORKLOADS + 1);
            }
        }
    }
}

//! Claims in a simulated process, whose usage follows them.

use super::*;

const MIB: usize = 1 << 20;
/// The rounds in a scrape interval.
const INTERVAL: usize = 50;
/// The intervals after which growth is no longer recent.
const UNTIL_STEADY: usize = 2 * BASELINE_ROUNDS as usize / INTERVAL + 1;

struct Process {
    budget: &'static Budget,
    /// The size and the claim of each target.
    targets: Vec<(usize, Claim)>,
    other_mib: usize,
    /// The real cost of a claimed byte.
    overhead: usize,
}

impl Process {
    fn new(overhead: usize) -> Self {
        let budget = Box::leak(Box::new(Budget::new(1000 * MIB)));
        Self { budget, targets: Vec::new(), other_mib: 100, overhead }
    }

    fn add(&mut self, count: usize, mib: usize) {
        self.add_to(JobId::default(), count, mib);
    }

    fn add_to(&mut self, job: JobId, count: usize, mib: usize) {
        for _ in 0..count {
            let mut claim = self.budget.claim();
            claim.set_job(job);
            self.targets.push((mib * MIB, claim));
        }
    }

    /// Runs some scrape intervals, and returns which targets are up.
    fn run(&mut self, intervals: usize) -> Vec<bool> {
        for round in 0..intervals * INTERVAL {
            for (bytes, claim) in self.targets.iter_mut().skip(round % INTERVAL).step_by(INTERVAL) {
                if claim.renew() && claim.request(*bytes) {
                    claim.resize(*bytes);
                }
            }

            let held: usize = self.targets.iter().map(|(_, claim)| claim.held()).sum();
            self.budget.observe(self.other_mib * MIB + self.overhead * held);
            self.budget.rebalance();
        }
        self.targets.iter().map(|(_, claim)| claim.held() > 0).collect()
    }
}

#[test]
fn same_targets_stay_up_although_their_size_is_underestimated() {
    // At twice the estimate, the floor of the claims takes more than the usual share.
    for (overhead, max_mib) in [(1, 750), (2, 880), (3, 880)] {
        let mut process = Process::new(overhead);
        process.add(1200 / overhead, 1);

        let up = process.run(10);
        assert!(
            (650 * MIB..=max_mib * MIB).contains(&process.budget.used()),
            "{overhead}: {}",
            process.budget.used() / MIB
        );
        assert!((0..20).all(|_| process.run(1) == up), "{overhead}");
    }
}

#[test]
fn largest_target_yields_to_small_ones_and_returns() {
    let mut process = Process::new(1);
    process.add(1, 400);
    process.add(1, 100);
    assert_eq!(process.run(1), [true, true]);

    process.add(200, 1);
    assert!(process.run(1)[1..].iter().all(|is_up| *is_up));
    assert_eq!(process.run(2)[..2], [false, true]);

    process.targets.truncate(2);
    assert_eq!(process.run(2), [true, true]);
}

#[test]
fn target_returns_after_it_has_shrunk() {
    let mut process = Process::new(1);
    process.add(1, 900);
    assert_eq!(process.run(1), [false]);

    process.targets[0].0 = MIB;
    assert_eq!(process.run(7), [true]);
}

#[test]
fn series_yield_only_to_lasting_usage_and_keep_their_floor() {
    let mut process = Process::new(1);
    process.add(500, 1);
    let count_up = |up: Vec<bool>| up.into_iter().filter(|is_up| *is_up).count();
    assert_eq!(count_up(process.run(2)), 500);

    process.other_mib = 380;
    assert_eq!(count_up(process.run(1)), 500);
    assert_eq!(count_up(process.run(3)), 400);

    process.other_mib = 100;
    assert_eq!(count_up(process.run(2)), 500);
}

#[test]
fn job_that_grew_yields_to_a_larger_steady_job_until_it_shrinks() {
    let mut process = Process::new(1);
    process.add_to(JobId(1), 1, 450);
    process.add_to(JobId(2), 40, 1);
    process.run(UNTIL_STEADY);

    process.targets[1..].iter_mut().for_each(|(bytes, _)| *bytes = 8 * MIB);
    for _ in 0..2 * UNTIL_STEADY {
        let up = process.run(1);
        assert!(up[0] && up[1..].contains(&true) && up[1..].contains(&false), "{up:?}");
    }

    process.targets[1..].iter_mut().for_each(|(bytes, _)| *bytes = MIB);
    assert!(!process.run(8).contains(&false));
}

#[test]
fn largest_job_yields_to_a_larger_target_after_a_restart() {
    let mut process = Process::new(1);
    process.add_to(JobId(1), 40, 25);
    process.add_to(JobId(2), 1, 100);

    assert!((0..20).all(|_| process.run(1)[40]));
}

#[test]
fn largest_job_yields_if_none_has_grown_much() {
    let mut process = Process::new(1);
    process.add_to(JobId(1), 1, 100);
    process.add_to(JobId(2), 45, 10);
    process.run(UNTIL_STEADY);

    process.add_to(JobId(3), 1, 12);
    process.other_mib = 300;
    let up = process.run(4);

    assert!(up[0] && up[46] && up.contains(&false), "{up:?}");
}

/// In a large Kubernetes cluster, discovery takes most of the memory, and a rollout adds targets to each node.
#[test]
fn series_below_their_floor_grow_until_all_state_stops_growing() {
    let mut process = Process::new(1);
    process.other_mib = 640;
    process.run(1);

    process.add(300, 1);
    process.run(3);

    assert_eq!(process.budget.used(), process.budget.percent(Pressure::RejectState.threshold()));
}

#[test]
fn target_with_a_few_series_does_not_yield() {
    let mut process = Process::new(1);
    process.other_mib = 900;
    process.targets.extend((0..5000).map(|_| (4500, process.budget.claim())));
    process.add(1, 20);

    let up = process.run(3);

    assert_eq!(up.iter().position(|is_up| !is_up), Some(5000));
    assert_eq!(process.budget.claim_totals().yielding, 1);
}

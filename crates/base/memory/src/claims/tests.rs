//! Claims in a simulated process, whose usage follows them.

use super::*;

const MIB: usize = 1 << 20;
/// The rounds in a scrape interval.
const INTERVAL: usize = 50;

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
        self.targets.extend((0..count).map(|_| (mib * MIB, self.budget.claim())));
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

//! Estimates how long the oldest item of a queue has waited. Most writers report only counts.

use std::collections::VecDeque;

/// The number of cohorts of a queue, which is an hour of steps. Later items join the newest cohort, so the
/// age is overestimated while a longer backlog drains.
const MAX_COHORTS: usize = 120;

/// The items that were first seen at the end of one step, and are still pending.
struct Cohort {
    step_number: u64,
    items: u64,
}

/// The pending items of a first-in, first-out queue, the oldest first.
#[derive(Default)]
pub(super) struct Backlog(VecDeque<Cohort>);

impl Backlog {
    /// Records a step in which `finished` items left the queue, and returns the oldest item's age in steps.
    pub fn advance(&mut self, step_number: u64, finished: u64, pending: u64) -> u64 {
        let before: u64 = self.0.iter().map(|cohort| cohort.items).sum();
        let remaining = before.saturating_sub(finished).min(pending);

        let mut removed = before - remaining;
        self.0.retain_mut(|cohort| {
            let taken = cohort.items.min(removed);
            cohort.items -= taken;
            removed -= taken;
            cohort.items > 0
        });

        let added = pending - remaining;
        if let Some(newest) = self.0.get_mut(MAX_COHORTS - 1) {
            newest.items += added;
        } else if added > 0 {
            self.0.push_back(Cohort { step_number, items: added });
        }

        self.0.front().map_or(0, |oldest| step_number.saturating_sub(oldest.step_number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_grows_in_an_outage_and_falls_while_the_queue_drains() {
        let mut backlog = Backlog::default();
        let steps = [(100, 5), (100, 5), (0, 105), (0, 205), (150, 155), (250, 5)];

        let ages: Vec<u64> = (1..)
            .zip(steps)
            .map(|(step, (finished, pending))| backlog.advance(step, finished, pending))
            .collect();

        assert_eq!(ages, [0, 0, 1, 2, 1, 0]);
    }
}

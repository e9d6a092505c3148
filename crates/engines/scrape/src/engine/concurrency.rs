//! Limits the concurrent scrapes and the first scrapes of a job while memory is short.

use memory::{Budget, Charge, ChargeKind, Pressure, Restriction};

/// The memory of a running scrape: the task, the connection and their buffers.
const RUNNING_SCRAPE_BYTES: usize = 64 << 10;
/// The part of that memory that a scrape allocates only when its target responds. No measurement includes it
/// before.
const RESPONSE_BYTES: usize = 32 << 10;
/// The most unread data that is attributed to one scrape. The kernel reports only the total of all sockets,
/// which must not stop a job with few scrapes.
const MAX_UNREAD_BYTES: usize = 512 << 10;
/// A job is busy if its scrapes use the memory limit divided by this. Other jobs start scrapes at any usage,
/// until the awaited responses of all jobs need that much.
const GUARANTEED_DIVISOR: usize = 32;
/// First scrapes start at any usage if all that are pending need less than the memory limit divided by this.
const FEW_TARGETS_DIVISOR: usize = 64;

/// The running scrapes of one job. Thousands pile up if targets are slow or the node lacks CPU time.
pub(super) struct Concurrency {
    budget: &'static Budget,
    running: usize,
    awaited_responses: Charge,
}

impl Concurrency {
    pub(super) fn new(budget: &'static Budget) -> Self {
        Self { budget, running: 0, awaited_responses: budget.charge(ChargeKind::AwaitedResponses, 0) }
    }

    /// Records the number of running scrapes.
    pub(super) fn set_running(&mut self, running: usize) {
        self.running = running;
        self.awaited_responses.resize(running * RESPONSE_BYTES);
    }

    /// Returns whether the job may start another scrape. If not, at least one of its scrapes is running. The
    /// target keeps its series, because delaying a scrape saves this memory.
    pub(super) fn admits_scrape(&self) -> bool {
        let Self { budget, running, .. } = *self;
        let guaranteed = budget.share(GUARANTEED_DIVISOR);

        // A network outage stalls all jobs, and the responses then arrive at once.
        let awaited = budget.charged(ChargeKind::AwaitedResponses);
        let unread = budget.charged(ChargeKind::SocketBuffers).min(running * MAX_UNREAD_BYTES);
        let is_busy = running * RUNNING_SCRAPE_BYTES + unread >= guaranteed;
        if running == 0 || !is_busy && awaited < guaranteed {
            return true;
        }

        // Busy jobs stop earlier, which leaves memory for the others.
        let level = if is_busy { Pressure::Backpressure } else { Pressure::ShedScrapes };
        let fits =
            budget.used() + budget.excess_socket_buffers() + awaited < budget.percent(level.threshold());
        if fits {
            budget.anticipate(RUNNING_SCRAPE_BYTES - RESPONSE_BYTES)
        } else {
            budget.restrict(Restriction::Yielding)
        }
        fits
    }
}

/// Returns whether a target without series may be scraped. Small targets never yield, so if those that jobs
/// have admitted need more than estimated, nothing else keeps their first scrapes from exceeding the limit.
pub(super) fn admits_first_scrape(budget: &Budget) -> bool {
    let are_few = budget.charged(ChargeKind::UnscrapedTargets) < budget.share(FEW_TARGETS_DIVISOR);

    let fits = are_few || budget.used() < budget.percent(Pressure::ShedScrapes.threshold());
    if !fits {
        budget.restrict(Restriction::Yielding);
    }
    fits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_responses_stop_further_scrapes_of_a_busy_job() {
        static BUDGET: Budget = Budget::new(80 << 20);

        for (heap_mib, unread_mib, running, is_admitted) in
            [(70, 0, 20, true), (30, 24, 20, true), (45, 24, 20, false), (45, 24, 2, true)]
        {
            let _unread = BUDGET.charge(ChargeKind::SocketBuffers, unread_mib << 20);
            BUDGET.observe(heap_mib << 20);

            let mut job = Concurrency::new(&BUDGET);
            job.set_running(running);

            assert_eq!(job.admits_scrape(), is_admitted, "{heap_mib} + {unread_mib} MiB");
        }
    }

    /// Starts scrapes of targets that do not respond, until no job is admitted. Returns the jobs, and the
    /// usage once all targets respond.
    fn stall(budget: &'static Budget, job_count: usize) -> (Vec<Concurrency>, usize) {
        const CONNECTING_BYTES: usize = 14 << 10;

        let mut jobs = Vec::from_iter((0..job_count).map(|_| Concurrency::new(budget)));
        let mut used = budget.share(2);

        loop {
            budget.observe(used);
            let Some(job) = jobs.iter_mut().find(|job| job.admits_scrape()) else { break };
            job.set_running(job.running + 1);
            used += CONNECTING_BYTES;
        }

        let responses: usize = jobs.iter().map(|job| job.running * RESPONSE_BYTES).sum();
        (jobs, used + responses)
    }

    #[test]
    fn responses_of_stalled_targets_fit_when_they_arrive_at_once() {
        static BUDGET: Budget = Budget::new(512 << 20);

        for job_count in [1, 200] {
            let (jobs, peak) = stall(&BUDGET, job_count);

            assert!(peak < BUDGET.percent(95), "{job_count} jobs need {} MiB", peak >> 20);
            assert!(jobs.iter().all(|job| job.running > 0), "only a finished scrape wakes a waiting job");
        }
    }

    #[test]
    fn stalled_job_leaves_memory_for_the_scrapes_of_others() {
        static BUDGET: Budget = Budget::new(512 << 20);

        let (_stalled, _) = stall(&BUDGET, 1);
        let mut other = Concurrency::new(&BUDGET);
        other.set_running(100);

        assert!(other.admits_scrape());
    }
}

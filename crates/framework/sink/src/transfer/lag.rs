//! Detects an endpoint whose requests succeed, but too slowly for its load or for the nodes that wait for it.

use std::collections::VecDeque;
use std::time::Duration;

use delivery::{Activity, Status};
use tokio::time::Instant;

/// The number of checks over which the backlog must grow, or delay other nodes.
const CHECKS: usize = 10;
/// An endpoint counts as slow for this long after an overdue response.
const SLOW_WINDOW: Duration = Duration::from_secs(20);
/// A condition is ongoing if it was observed within this time, which covers a failed request and its backoff.
const ONGOING_WINDOW: Duration = Duration::from_secs(6);

/// The cause that a lagging endpoint reports.
pub(super) const CAUSE: &str = "the backend responds too slowly, and the backlog grows";
/// The cause that a trickling endpoint reports.
pub(super) const TRICKLE_CAUSE: &str =
    "requests are slow or keep failing, and other nodes wait for the backlog";

/// The backlog of an endpoint at its latest checks, for as long as its responses are slow. A backlog that
/// grows despite prompt responses is caused by the load, and would grow on any node.
#[derive(Default)]
pub(super) struct Lag {
    backlogs: VecDeque<u64>,
}

impl Lag {
    /// Records a check, and returns whether the backlog has grown steadily.
    pub(super) fn check(&mut self, status: &Status) -> bool {
        if !is_slow(status) {
            self.backlogs.clear();
            return false;
        }

        if self.backlogs.len() == CHECKS {
            self.backlogs.pop_front();
        }

        // The backlog of a failing tenant grows on any node.
        let backlog = status.pending_samples as u64 + status.disk_samples;
        self.backlogs.push_back(backlog.saturating_sub(status.partitioned_samples));

        // Scrapes and requests make the backlog fluctuate, so all later checks must exceed all earlier ones.
        let highest_earlier = self.backlogs.iter().take(CHECKS / 2).max();
        let lowest_later = self.backlogs.iter().skip(CHECKS / 2).min();
        self.backlogs.len() == CHECKS && lowest_later > highest_earlier
    }
}

/// Detects that other nodes hold fresh samples for a backlog that drains at the pace of a bad connection.
/// Such a backlog need not grow, because the node has handed some of its targets over.
#[derive(Default)]
pub(super) struct Trickle {
    checks: usize,
}

impl Trickle {
    /// Records a check, and returns whether the endpoint has trickled for [`CHECKS`] in a row.
    pub(super) fn check(&mut self, status: &Status, activity: Activity, awaited_at: Option<Instant>) -> bool {
        let is_ongoing = |at: Option<Instant>| at.is_some_and(|at| at.elapsed() < ONGOING_WINDOW);
        let is_hindered = is_ongoing(status.slow_at) || is_ongoing(status.failed_at);

        // An outage does not count, because no node delivers in it.
        let is_trickling = activity == Activity::Delivering && is_hindered && is_ongoing(awaited_at);
        self.checks = if is_trickling { self.checks + 1 } else { 0 };
        self.checks >= CHECKS
    }
}

/// Returns whether a response was overdue lately.
pub(super) fn is_slow(status: &Status) -> bool {
    status.slow_at.is_some_and(|at| at.elapsed() < SLOW_WINDOW)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_lagging(backlogs: impl IntoIterator<Item = u64>, slow_at: Option<Instant>) -> bool {
        let mut lag = Lag::default();
        backlogs
            .into_iter()
            .any(|disk_samples| lag.check(&Status { disk_samples, slow_at, ..Status::default() }))
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_backlog_that_grows_behind_slow_responses_counts() {
        let slow = Some(Instant::now());

        assert!(is_lagging(0..10, slow));
        assert!(!is_lagging(0..9, slow), "too few checks");
        assert!(!is_lagging(0..50, None), "the responses are prompt");
        assert!(!is_lagging((0..50).rev(), slow), "the endpoint catches up");
        assert!(!is_lagging((0..50).map(|check| check % 4), slow), "the endpoint keeps up");

        let mut lag = Lag::default();
        let of_one_tenant = |rows| Status {
            disk_samples: rows,
            partitioned_samples: rows,
            slow_at: slow,
            ..Status::default()
        };
        assert!(!(0..50).any(|rows| lag.check(&of_one_tenant(rows))), "only a failing tenant is behind");

        tokio::time::advance(SLOW_WINDOW).await;
        assert!(!is_lagging(0..50, slow), "the responses are prompt again");
    }
}

//! What the responses to all queues of an endpoint show about the rows in its isolation queue. They may be
//! invalid, or only need a correct setting. This module does no I/O.

use std::time::Duration;

use tokio::time::Instant;

/// A burst of invalid rows may be the last data for a long time. More rejected rows than this without a
/// success suggest a wrong setting. The rows are kept either way.
const MAX_INVALID_BURST: u64 = 10;
/// Two successes of the isolation queue belong to one search if they are at most this far apart.
const SEARCH_WINDOW: Duration = Duration::from_secs(300);
/// Rejections prove nothing for this long after the receiver has accepted a request that it had just
/// rejected. A rollout repeats that more often, for as long as its servers have different settings.
const INCONSISTENT_PERIOD: Duration = Duration::from_secs(300);

/// The likely cause of the rejections in an isolation queue.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Diagnosis {
    /// The receiver has accepted other data since the first row was rejected, so that row may be dropped.
    InvalidRows,
    /// Too few rows were rejected since the last success, or since the start.
    Unknown,
    /// The receiver rejects all data.
    WrongSetting,
}

/// The successes and rejections of an endpoint.
#[derive(Clone, Copy, Default)]
pub(crate) struct Evidence {
    /// When the receiver last rejected a request of this queue, not of a partition.
    pub rejected_at: Option<Instant>,
    /// When rows last entered the isolation queue from another one.
    pub isolated_at: Option<Instant>,
    /// When the receiver last accepted a request that it had just rejected.
    pub inconsistent_at: Option<Instant>,
    /// The isolated rows that were accepted without a search since the last rejection.
    pub recovered_rows: u64,
    /// All rows that have moved to the back of the isolation queue.
    pub kept_rows: u64,
    /// Whether a wrong setting was diagnosed since the last drop.
    pub suspects_setting: bool,
    /// The kept rows that had moved before an accepted request began. A partial write does not count.
    /// It is `None` until the first success, because the queue may hold rows from before a restart.
    kept_before_success: Option<u64>,
    /// When the receiver last accepted a request of the isolation queue.
    found_at: Option<Instant>,
}

impl Evidence {
    /// Returns the kept rows that the success of a request would testify against, if it began now.
    pub fn rows_on_trial(&self) -> Option<u64> {
        (!self.is_recovering()).then_some(self.kept_rows)
    }

    /// Records the success of a request that began with these `rows_on_trial`. Returns whether it shows that
    /// more rows are invalid.
    pub fn record_success(&mut self, rows_on_trial: Option<u64>) -> bool {
        let previous = self.kept_before_success;
        self.kept_before_success = previous.max(rows_on_trial).filter(|_| !self.is_recovering());

        self.kept_before_success > previous
    }

    /// Records a success of the isolation queue, whose last rejection was at `rejected_at`. Returns whether
    /// it counts. A corrected setting explains any run of such successes, so only a second run does.
    pub fn record_found(&mut self, rejected_at: Option<Instant>, now: Instant) -> bool {
        let previous = self.found_at.replace(now);

        previous.is_some_and(|at| Some(at) <= rejected_at && now < at + SEARCH_WINDOW)
    }

    /// Returns whether the receiver has lately responded differently to the same request.
    pub fn is_inconsistent(&self, now: Instant) -> bool {
        self.inconsistent_at.is_some_and(|at| now < at + INCONSISTENT_PERIOD)
    }

    /// Returns the likely cause for the rejections of an isolation queue with a `backlog` of rows.
    pub fn diagnose(&self, backlog: u64) -> Diagnosis {
        // The queue is in order of arrival, so the rows that no success has followed are its last.
        match self.kept_before_success.map_or(backlog, |proven| backlog.min(self.kept_rows - proven)) {
            unproven if unproven < backlog => Diagnosis::InvalidRows,
            0..=MAX_INVALID_BURST => Diagnosis::Unknown,
            _ => Diagnosis::WrongSetting,
        }
    }

    /// Returns whether a setting caused the rejections. If it is wrong again, a success now proves nothing.
    const fn is_recovering(&self) -> bool {
        self.recovered_rows > MAX_INVALID_BURST
    }
}

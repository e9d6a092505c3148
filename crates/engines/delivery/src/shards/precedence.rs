//! Keeps new rows from overtaking isolated ones that may only need a correct setting.
//!
//! New rows must still be sent, because only their success shows that the isolated ones are invalid. Each
//! such request therefore directly follows a failure of the oldest isolated row. Once the setting is
//! corrected, that row is accepted instead, and the request waits until the isolation queue has drained.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::ShardContext;
use crate::config::SendOrder;
use crate::evidence::{Diagnosis, Precedence};
use crate::partition_key::QueueRole;
use crate::payload::{OrderRequirement, Payload};
use crate::protocol::Protocol;
use crate::response::{Outcome, Response};

/// How often a waiting shard checks whether the isolation queue has drained.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// A shard waits this long for progress of the isolation queue, whose rows may always fail or time out.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(10);

impl<R: Protocol> ShardContext<R> {
    /// Returns whether the receiver may reject this `payload` if a later one overtakes it.
    pub(super) fn needs_order(&self, payload: &R::Payload) -> bool {
        self.main.config.queue.order == SendOrder::Strict && payload.order() != OrderRequirement::Preferred
    }

    /// Returns whether the isolated rows have precedence, and the order of this `payload` matters.
    pub(super) fn must_keep_order(&self, payload: &R::Payload) -> bool {
        self.main.evidence.lock().precedence != Precedence::None && self.needs_order(payload)
    }

    /// Returns whether the isolation queue is delivering rows that have precedence.
    pub(super) fn is_draining(&self) -> bool {
        let evidence = *self.main.evidence.lock();
        let rejected_at = self.main.isolation().and_then(|isolation| isolation.evidence.lock().rejected_at);
        let is_current = |at: &Instant| Some(*at) > rejected_at.max(evidence.isolated_at);

        // The success of any other queue would have changed the precedence.
        evidence.precedence == Precedence::KeptRows
            && self.main.accepted_at().filter(is_current).is_some_and(|at| at.elapsed() < PROGRESS_TIMEOUT)
    }

    /// Waits until a `payload` of another queue would overtake no isolated row that the receiver accepts.
    /// Returns the duration of the wait.
    pub(super) async fn yield_to_kept_rows(&self, payload: &R::Payload) -> Duration {
        let Self { main, role, .. } = self;
        let started = Instant::now();
        let mut progress_at = started;

        while *role != QueueRole::Isolation && self.must_keep_order(payload) {
            let Some(isolation) = main.isolation() else {
                self.release_new_rows(true);
                break;
            };

            if isolation.with_queue(|queue| queue.is_empty()) {
                break;
            }

            if progress_at.elapsed() >= PROGRESS_TIMEOUT {
                let is_overtaken = main.evidence.lock().precedence == Precedence::Overtaken;
                self.release_new_rows(is_overtaken);
                break;
            }

            let failure = main.isolation_failed.notified();
            if !self.is_draining() {
                main.retry_isolated.notify_one();
            }
            let has_failed = timeout(CHECK_INTERVAL, failure).await.is_ok();

            // Between accepted requests, a failure is more likely a brief outage than a wrong setting.
            if self.is_draining() {
                progress_at = Instant::now();
            } else if has_failed {
                break;
            }
        }

        started.elapsed()
    }

    /// Handles the `response` to a request of the isolation queue that began with this knowledge.
    pub(super) fn record_isolated_response(
        &self,
        response: &Response,
        precedence: Precedence,
        diagnosis: Diagnosis,
    ) {
        let may_be_setting = match response.outcome {
            Outcome::Rejected if response.is_about_time() => false,
            Outcome::Rejected => {
                self.main.evidence.lock().suspects_setting |= diagnosis == Diagnosis::WrongSetting;
                true
            }
            // The receiver may be restarting with a correct setting.
            Outcome::Failed => response.suggests_outage(),
            _ => return,
        };

        let follows_success = precedence == Precedence::Overtaken || diagnosis == Diagnosis::InvalidRows;
        self.release_new_rows(follows_success || !may_be_setting);
    }

    /// Lets the waiting requests proceed. If the precedence `has_ended`, later ones do not wait.
    pub(super) fn release_new_rows(&self, has_ended: bool) {
        if has_ended {
            self.main.evidence.lock().precedence = Precedence::None;
        }

        self.main.isolation_failed.notify_waiters();
    }
}

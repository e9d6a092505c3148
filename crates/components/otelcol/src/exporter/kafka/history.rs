//! What a Kafka queue remembers of its failed requests. It outlasts a reload, as the queue does.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant, SystemTime};

use delivery::{ClassifiedError, Failure, Status};
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use sink::Monitor;

use super::delivered::{DeliveredItems, Fingerprint};

/// The rest of a canceled attempt. Each stored item is returned once, by one of the two fields.
pub(super) struct CanceledAttempt {
    /// Returns the items that are stored so far.
    pub(super) progress: Box<dyn Fn() -> Vec<Fingerprint> + Send>,
    /// Waits for the end of the attempt.
    pub(super) result: BoxFuture<'static, Vec<Fingerprint>>,
}

impl Future for CanceledAttempt {
    type Output = Vec<Fingerprint>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.result.as_mut().poll(context)
    }
}

/// The history of one queue.
#[derive(Default)]
pub(in crate::exporter) struct KafkaHistory {
    pub(super) delivered: Mutex<DeliveredItems>,
    /// At most one for each shard, because a shard finishes them before its next attempt.
    canceled: Mutex<FuturesUnordered<CanceledAttempt>>,
    /// Held while `canceled` is polled, because that wakes only one task.
    finishing: tokio::sync::Mutex<()>,
    outage: Mutex<Option<Outage>>,
}

/// The last failure to reach a partition.
struct Outage {
    failure: Failure,
    expires_at: Instant,
}

impl KafkaHistory {
    /// Records items that must not be sent again.
    pub(super) fn remember(&self, items: Vec<Fingerprint>) {
        let mut delivered = self.delivered.lock();
        items.into_iter().for_each(|item| delivered.insert(item));
    }

    pub(super) fn add_canceled(&self, attempt: CanceledAttempt) {
        self.canceled.lock().push(attempt);
    }

    /// Remembers what the canceled attempts have stored so far. A stop cannot wait for their timeouts.
    pub(super) fn collect_progress(&self) {
        for attempt in self.canceled.lock().iter() {
            self.remember((attempt.progress)());
        }
    }

    /// Waits for the results of the canceled attempts, each of which ends at its timeout.
    pub(super) async fn finish_canceled(&self) {
        let _turn = self.finishing.lock().await;

        while let Some(items) = poll_fn(|context| self.canceled.lock().poll_next_unpin(context)).await {
            self.remember(items);
        }
    }

    /// Records that a partition is unavailable. If that lasts, another attempt fails within a few timeouts.
    pub(super) fn record_outage(&self, error: ClassifiedError, timeout: Duration) {
        let mut outage = self.outage.lock();
        let at = outage.as_ref().map_or_else(SystemTime::now, |outage| outage.failure.at);

        *outage = Some(Outage {
            failure: Failure { at, message: error.message.into(), kind: error.kind },
            expires_at: Instant::now() + 3 * timeout,
        });
    }
}

impl Monitor for KafkaHistory {
    /// Adds a recent outage to the queue's status. The queue forgets it whenever another partition accepts
    /// a request.
    fn amend(&self, status: &mut Status) {
        let is_drained = status.pending_samples == 0 && status.disk_samples == 0;
        let mut outage = self.outage.lock();
        outage.take_if(|outage| is_drained || outage.expires_at <= Instant::now());

        if status.retrying.is_none() {
            status.retrying = outage.as_ref().map(|outage| outage.failure.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_is_reported_until_the_queue_drains() {
        let history = KafkaHistory::default();
        history.record_outage("timed out".into(), Duration::from_secs(3600));

        for (pending_samples, is_reported) in [(1, true), (0, false), (1, false)] {
            let mut status = Status { pending_samples, ..Status::default() };
            history.amend(&mut status);
            assert_eq!(status.retrying.is_some(), is_reported);
        }
    }
}

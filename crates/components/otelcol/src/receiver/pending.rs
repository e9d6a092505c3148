//! Deduplicates retries of requests that wait for a durable acknowledgement.
//!
//! A client retries a request that timed out. The retry is recognised by a hash of its bytes and waits for
//! the original's result, so the data is not forwarded twice.

use std::time::{Duration, Instant};

use hashbrown::HashMap;
use model::{Receipt, Rejection};
use parking_lot::Mutex;
use tokio::sync::watch;

/// The age after which a request may be evicted. Clients have stopped retrying by then.
const EVICT_AFTER: Duration = Duration::from_secs(300);
/// The maximum number of tracked requests. Further requests are not deduplicated.
const MAX_PENDING: usize = 10_000;

/// The pending requests, keyed by hash.
#[derive(Default)]
pub(super) struct PendingRequests(Mutex<HashMap<u64, PendingRequest>>);

/// When a request arrived, and its result.
type PendingRequest = (Instant, watch::Receiver<Option<DeliveryResult>>);

/// The result of a request. An error without a rejection means that the data was lost inside the pipeline.
pub(super) type DeliveryResult = Result<(), Option<Rejection>>;

/// A handle for awaiting the result of a request.
pub(super) struct ResultHandle<'a> {
    pending: &'a PendingRequests,
    request: u64,
    result_rx: watch::Receiver<Option<DeliveryResult>>,
}

impl PendingRequests {
    /// Registers a request. Returns a handle for its result, and a receipt for its data unless it is a retry
    /// of a pending or successful request.
    pub fn request(&self, request: u64) -> (ResultHandle<'_>, Option<Receipt>) {
        let mut requests = self.0.lock();
        if let Some((_, result_rx)) = requests.get(&request)
            && !matches!(*result_rx.borrow(), Some(Err(_)))
        {
            return (ResultHandle { pending: self, request, result_rx: result_rx.clone() }, None);
        }
        if requests.len() >= MAX_PENDING {
            requests.retain(|_, (arrived_at, _)| arrived_at.elapsed() < EVICT_AFTER);
        }
        let (result_tx, result_rx) = watch::channel(None);
        if requests.len() < MAX_PENDING {
            requests.insert(request, (Instant::now(), result_rx.clone()));
        }
        let receipt = Receipt::reporting(move |is_acknowledged, rejection| {
            result_tx.send_replace(Some(if is_acknowledged && rejection.is_none() {
                Ok(())
            } else {
                Err(rejection)
            }));
        });
        (ResultHandle { pending: self, request, result_rx }, Some(receipt))
    }
}

impl ResultHandle<'_> {
    /// Waits for the result. Returns `None` on timeout.
    pub async fn wait(mut self, timeout: Duration) -> Option<DeliveryResult> {
        let waited = tokio::time::timeout(timeout, self.result_rx.wait_for(Option::is_some)).await;
        let result = match waited {
            Err(_) => return None,
            Ok(received) => received.ok().and_then(|result| result.clone()).unwrap_or(Err(None)),
        };
        self.pending.0.lock().remove(&self.request);
        Some(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn retry_waits_for_result_of_original_request() {
        let pending = PendingRequests::default();
        let (first, receipt) = pending.request(1);
        assert_eq!(first.wait(Duration::from_secs(1)).await, None, "the first attempt must time out");
        let (second, retry_receipt) = pending.request(1);
        assert!(retry_receipt.is_none());
        receipt.unwrap().acknowledge();
        assert_eq!(second.wait(Duration::from_secs(1)).await, Some(Ok(())));
        let (third, receipt) = pending.request(1);
        drop(receipt.unwrap());
        assert_eq!(
            third.wait(Duration::from_secs(1)).await,
            Some(Err(None)),
            "a dropped receipt must be reported as lost"
        );
        assert!(pending.request(1).1.is_some(), "the retry of a lost request must be forwarded again");
    }
}

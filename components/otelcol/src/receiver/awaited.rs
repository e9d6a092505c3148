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
const FORGOTTEN_AFTER: Duration = Duration::from_secs(300);
/// The maximum number of tracked requests. Further requests are not deduplicated.
const MAX_KNOWN: usize = 10_000;

/// The pending requests, keyed by hash.
#[derive(Default)]
pub(super) struct Awaited(Mutex<HashMap<u64, Known>>);

/// When a request arrived, and its result.
type Known = (Instant, watch::Receiver<Option<Delivered>>);

/// The result of a request. An error without a rejection means that the data was lost inside the pipeline.
pub(super) type Delivered = Result<(), Option<Rejection>>;

/// A handle for awaiting the result of a request.
pub(super) struct Outcome<'a> {
    all: &'a Awaited,
    request: u64,
    told: watch::Receiver<Option<Delivered>>,
}

impl Awaited {
    /// Registers a request. Returns a handle for its result, and a receipt for its data unless it is a retry
    /// of a pending or successful request.
    pub fn request(&self, request: u64) -> (Outcome<'_>, Option<Receipt>) {
        let mut known = self.0.lock();
        if let Some((_, told)) = known.get(&request)
            && !matches!(*told.borrow(), Some(Err(_)))
        {
            return (Outcome { all: self, request, told: told.clone() }, None);
        }
        if known.len() >= MAX_KNOWN {
            known.retain(|_, (since, _)| since.elapsed() < FORGOTTEN_AFTER);
        }
        let (tell, told) = watch::channel(None);
        if known.len() < MAX_KNOWN {
            known.insert(request, (Instant::now(), told.clone()));
        }
        let receipt = Receipt::reporting(move |safe, rejection| {
            tell.send_replace(Some(if safe && rejection.is_none() { Ok(()) } else { Err(rejection) }));
        });
        (Outcome { all: self, request, told }, Some(receipt))
    }
}

impl Outcome<'_> {
    /// Waits for the result. Returns `None` on timeout.
    pub async fn wait(mut self, within: Duration) -> Option<Delivered> {
        let told = tokio::time::timeout(within, self.told.wait_for(Option::is_some)).await;
        let safe = match told {
            Err(_) => return None,
            Ok(told) => told.ok().and_then(|told| told.clone()).unwrap_or(Err(None)),
        };
        self.all.0.lock().remove(&self.request);
        Some(safe)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn retry_waits_for_result_of_original_request() {
        let awaited = Awaited::default();
        let (first, receipt) = awaited.request(1);
        assert_eq!(first.wait(Duration::from_secs(1)).await, None, "late");
        let (second, none) = awaited.request(1);
        assert!(none.is_none());
        receipt.unwrap().settle();
        assert_eq!(second.wait(Duration::from_secs(1)).await, Some(Ok(())));
        let (third, receipt) = awaited.request(1);
        drop(receipt.unwrap());
        assert_eq!(third.wait(Duration::from_secs(1)).await, Some(Err(None)), "lost");
        assert!(awaited.request(1).1.is_some(), "the retry of a lost request must be forwarded again");
    }
}

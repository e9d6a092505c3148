//! Keeps the retry of a request that got no result from forwarding its data twice.
//!
//! Only a request whose wait has timed out or whose sender has disconnected is remembered. Equal requests of
//! different senders are otherwise independent.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use model::Receipt;
use parking_lot::Mutex;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::acknowledgment::{AckPolicy, Acknowledgment, Unstored};

/// How long a request is remembered. Clients have stopped retrying by then.
const RETENTION: Duration = Duration::from_secs(300);
/// The most requests that are remembered. The retries of further ones are forwarded again.
const MAX_REQUESTS: usize = 10_000;

/// Identifies a request across the attempts of its sender, within this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RequestKey(u64);

impl RequestKey {
    /// `context` is whatever else determines the data, such as the signal.
    #[must_use]
    pub fn new(context: impl Hash, body: &[u8]) -> Self {
        let mut hasher = DefaultHasher::new();
        context.hash(&mut hasher);
        Self(xxh3_64_with_seed(body, hasher.finish()))
    }

    /// Returns the key of an HTTP request. Most headers differ between attempts, and do not count.
    #[must_use]
    pub fn of_request(head: &http::request::Parts, body: &[u8]) -> Self {
        let identity = ["x-scope-orgid", "authorization"].map(|name| head.headers.get(name));
        Self::new((&head.uri, identity), body)
    }
}

/// The requests of a source that ended without a result. Clones share them.
#[derive(Clone, Default)]
pub struct Retries(Arc<Mutex<HashMap<RequestKey, (Instant, Acknowledgment)>>>);

/// A request that has been forwarded. If it is dropped before it has a result, its retry continues the wait.
#[must_use]
pub struct PendingRequest {
    retries: Retries,
    key: RequestKey,
    /// `None` once the sender has its result.
    acknowledgment: Option<Acknowledgment>,
}

impl Retries {
    /// Calls `forward` with a receipt, unless an earlier attempt has forwarded the request.
    pub fn forward(
        &self,
        key: RequestKey,
        policy: AckPolicy,
        forward: impl FnOnce(&Receipt),
    ) -> PendingRequest {
        let earlier = self.0.lock().remove(&key);
        let earlier = earlier.filter(|(at, earlier)| at.elapsed() < RETENTION && !earlier.has_failed());

        let acknowledgment = earlier.map(|(_, earlier)| earlier).unwrap_or_else(|| {
            let (receipt, acknowledgment) = Acknowledgment::new(policy);
            // A receiver that has just closed fails the request, even beside a full queue.
            let ((), is_rejected) = component::detect_rejection(|| forward(&receipt));
            if is_rejected {
                return Acknowledgment::new(AckPolicy { has_full_queue: false, ..policy }).1;
            }

            receipt.acknowledge();
            acknowledgment
        });
        PendingRequest { retries: self.clone(), key, acknowledgment: Some(acknowledgment) }
    }
}

impl PendingRequest {
    /// Waits until the data is on disk or delivered.
    ///
    /// # Errors
    /// Fails if it is lost or rejected, or after the `timeout`.
    pub async fn wait(mut self, timeout: Duration) -> Result<(), Unstored> {
        let Some(acknowledgment) = &mut self.acknowledgment else { return Err(Unstored::Lost) };

        let result = acknowledgment.wait(timeout).await;
        self.acknowledgment.take_if(|_| result != Err(Unstored::TimedOut));
        result
    }
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        let Some(acknowledgment) = self.acknowledgment.take() else { return };

        let mut requests = self.retries.0.lock();
        if requests.len() >= MAX_REQUESTS {
            requests.retain(|_, (at, _)| at.elapsed() < RETENTION);
        }
        if requests.len() < MAX_REQUESTS {
            requests.insert(self.key, (Instant::now(), acknowledgment));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ACK_TIMEOUT;

    const POLICY: AckPolicy = AckPolicy { has_full_queue: false, reports_rejections: false };

    fn push(retries: &Retries, body: &[u8], queue: &mut Vec<Receipt>) -> PendingRequest {
        retries.forward(RequestKey::new((), body), POLICY, |receipt| queue.push(receipt.clone()))
    }

    #[tokio::test(start_paused = true)]
    async fn retry_after_a_timeout_or_a_disconnect_waits_for_the_first_attempt() {
        let (retries, mut queue) = (Retries::default(), Vec::new());

        assert_eq!(push(&retries, b"a", &mut queue).wait(ACK_TIMEOUT).await, Err(Unstored::TimedOut));
        drop(push(&retries, b"a", &mut queue));
        let retry = push(&retries, b"a", &mut queue);
        assert_eq!(queue.len(), 1);

        queue.drain(..).for_each(Receipt::acknowledge);
        assert_eq!(retry.wait(ACK_TIMEOUT).await, Ok(()));
        assert!(retries.0.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn equal_requests_of_two_senders_and_the_retry_of_a_lost_one_are_forwarded() {
        let (retries, mut queue) = (Retries::default(), Vec::new());

        let requests = [push(&retries, b"a", &mut queue), push(&retries, b"a", &mut queue)];
        assert_eq!(queue.len(), 2);

        drop(requests);
        queue.clear();
        drop(push(&retries, b"a", &mut queue));
        assert_eq!(queue.len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn disconnected_senders_take_bounded_memory() {
        let (retries, mut queue) = (Retries::default(), Vec::new());
        (0..MAX_REQUESTS + 9).for_each(|n| drop(push(&retries, &n.to_le_bytes(), &mut queue)));
        assert_eq!(retries.0.lock().len(), MAX_REQUESTS);

        tokio::time::advance(RETENTION).await;
        drop(push(&retries, b"a", &mut queue));
        assert_eq!(retries.0.lock().len(), 1);
    }
}

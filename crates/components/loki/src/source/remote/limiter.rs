//! Bounds the requests that the followers of one server send together.

use std::sync::{Arc, Weak};
use std::time::Duration;

use kubernetes::Api;
use pacing::{Refill, TokenBucket};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// The rate and burst of all requests. At startup, 1,000 containers are opened within 30 s.
const REQUESTS_PER_SECOND: f64 = 50.0;
const REQUEST_BURST: f64 = 500.0;
/// The rate and burst of requests about logs that are not known to have changed. Each of 100 containers is
/// still polled within the longest restart backoff of a kubelet, which is 5 minutes.
const POLLS_PER_SECOND: f64 = 0.5;
const POLL_BURST: f64 = 100.0;
/// The longest `Retry-After` that is honored, as for watches.
const MAX_PAUSE: Duration = Duration::from_secs(300);

/// A token bucket whose callers are served in order.
struct Queue {
    bucket: tokio::sync::Mutex<TokenBucket>,
    token_interval: Duration,
}

impl Queue {
    fn new(rate: f64, burst: f64) -> Self {
        let bucket = TokenBucket::new(rate, burst, Refill::Continuous, Instant::now().into_std());
        Self { bucket: bucket.into(), token_interval: Duration::from_secs_f64(1.0 / rate) }
    }

    async fn take(&self, count: usize) {
        let mut bucket = self.bucket.lock().await;
        while !bucket.try_take(count, Instant::now().into_std()) {
            sleep(self.token_interval).await;
        }
    }

    fn try_take(&self) -> bool {
        self.bucket.try_lock().is_ok_and(|mut bucket| bucket.try_take(1, Instant::now().into_std()))
    }
}

/// The shared limits for one server.
pub(crate) struct RequestLimiter {
    requests: Queue,
    polls: Queue,
    paused_until: Mutex<Instant>,
}

impl Default for RequestLimiter {
    fn default() -> Self {
        Self {
            requests: Queue::new(REQUESTS_PER_SECOND, REQUEST_BURST),
            polls: Queue::new(POLLS_PER_SECOND, POLL_BURST),
            paused_until: Mutex::new(Instant::now()),
        }
    }
}

impl RequestLimiter {
    /// Returns the limiter that all log sources of a Kubernetes client share.
    pub fn of(api: &Arc<Api>) -> Arc<Self> {
        static LIMITERS: Mutex<Vec<(Weak<Api>, Arc<RequestLimiter>)>> = Mutex::new(Vec::new());

        let mut limiters = LIMITERS.lock();
        limiters.retain(|(api, _)| api.strong_count() > 0);
        if let Some((_, limiter)) = limiters.iter().find(|(known, _)| known.as_ptr() == Arc::as_ptr(api)) {
            return limiter.clone();
        }
        let limiter = Arc::<Self>::default();
        limiters.push((Arc::downgrade(api), limiter.clone()));
        limiter
    }

    /// Waits until `count` requests may be sent.
    pub async fn acquire(&self, count: usize) {
        loop {
            let pause = self.paused_until.lock().saturating_duration_since(Instant::now());
            if !pause.is_zero() {
                sleep(pause.mul_f64(rand::random_range(1.0..1.25))).await;
            }
            self.requests.take(count).await;
            if !self.is_paused() {
                return;
            }
        }
    }

    /// Waits for a turn to poll. The request itself still needs [`Self::acquire`].
    pub async fn wait_to_poll(&self) {
        self.polls.take(1).await;
    }

    /// Whether an optional request may be sent now. Unless it `is_urgent`, it counts as a poll.
    pub fn try_acquire(&self, is_urgent: bool) -> bool {
        !self.is_paused() && (is_urgent || self.polls.try_take()) && self.requests.try_take()
    }

    /// Delays all requests by the `Retry-After` of a response, if it has one.
    pub fn pause(&self, retry_after: Option<Duration>) {
        let Some(delay) = retry_after else { return };
        let mut paused_until = self.paused_until.lock();
        *paused_until = (*paused_until).max(Instant::now() + delay.min(MAX_PAUSE));
    }

    /// Whether a `Retry-After` is in effect.
    pub fn is_paused(&self) -> bool {
        *self.paused_until.lock() > Instant::now()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use futures_util::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requests_and_polls_are_bounded_after_their_bursts() {
        let limiter = RequestLimiter::default();

        let started = Instant::now();
        join_all((0..1000).map(|_| limiter.acquire(2))).await;
        assert_eq!(started.elapsed().as_secs(), 30);

        let started = Instant::now();
        join_all((0..200).map(|_| limiter.wait_to_poll())).await;
        assert_eq!(started.elapsed().as_secs(), 200);
        assert_eq!((limiter.try_acquire(false), limiter.try_acquire(true)), (false, true));
    }

    #[tokio::test(start_paused = true)]
    async fn retry_after_delays_all_requests_and_spreads_them() {
        let limiter = RequestLimiter::default();
        let started = Instant::now();
        limiter.pause(Some(Duration::from_secs(16)));
        limiter.pause(Some(Duration::from_secs(1)));
        assert!(!limiter.try_acquire(true));

        let delay = async |_| {
            limiter.acquire(1).await;
            started.elapsed()
        };
        let delays: BTreeSet<Duration> = join_all((0..100).map(delay)).await.into_iter().collect();
        assert!(delays.iter().all(|delay| (16..=20).contains(&delay.as_secs())), "{delays:?}");
        assert!(delays.len() > 50);
    }
}

//! Caches an expiring value, such as a token or temporary keys, and renews it before it expires.

use std::future::Future;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::error::StepError;

/// The backoff after a failed fetch. Meanwhile, callers get the old value if it is still valid, or else the
/// same error, so that they do not queue up behind an unavailable server.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// A value and its period of validity.
pub(crate) struct Lease<T> {
    pub(crate) value: T,
    /// When to fetch a new value, or `None` if the value never expires.
    pub(crate) renew_at: Option<Instant>,
    /// When the value expires. Until then it can be used if renewal fails.
    pub(crate) expires_at: Option<Instant>,
}

impl<T> Lease<T> {
    /// Creates a lease that is renewed `renewal_margin` before `lifetime` ends. With `None`, it never
    /// expires.
    pub(crate) fn new(value: T, lifetime: Option<Duration>, renewal_margin: Duration) -> Self {
        let deadline = |lifetime| Instant::now() + lifetime;
        Self {
            value,
            renew_at: lifetime.map(|total| deadline(total.saturating_sub(renewal_margin))),
            expires_at: lifetime.map(deadline),
        }
    }
}

/// A cached lease. Concurrent callers that need a new value share one fetch.
pub(crate) struct LeaseCache<T>(Mutex<State<T>>);

struct State<T> {
    lease: Option<Lease<T>>,
    last_failure: Option<(Instant, StepError)>,
}

impl<T: Clone> LeaseCache<T> {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(State { lease: None, last_failure: None }))
    }

    /// Returns the cached value if it is fresh and `is_usable` accepts it. Otherwise calls `fetch`.
    ///
    /// # Errors
    /// Returns the error of `fetch` if no valid value is cached.
    pub(crate) async fn get<F>(
        &self,
        is_usable: impl Fn(&T) -> bool,
        fetch: impl FnOnce() -> F,
    ) -> Result<T, StepError>
    where
        F: Future<Output = Result<Lease<T>, StepError>>,
    {
        let mut state = self.0.lock().await;
        let is_in_future = |until: &Option<Instant>| until.is_none_or(|until| Instant::now() < until);
        state.lease =
            state.lease.take().filter(|lease| is_in_future(&lease.expires_at) && is_usable(&lease.value));
        if let Some(lease) = state.lease.as_ref().filter(|lease| is_in_future(&lease.renew_at)) {
            return Ok(lease.value.clone());
        }
        let recent_failure =
            state.last_failure.take().filter(|(failed_at, _)| failed_at.elapsed() < RETRY_BACKOFF);
        let fetched = match recent_failure.clone() {
            Some((_, error)) => Err(error),
            None => fetch().await,
        };
        match fetched {
            Ok(lease) => {
                let value = lease.value.clone();
                state.lease = Some(lease);
                Ok(value)
            }
            Err(error) => {
                state.last_failure = recent_failure.or_else(|| Some((Instant::now(), error.clone())));
                state.lease.as_ref().map(|lease| lease.value.clone()).ok_or(error)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::advance;

    use super::*;
    use crate::error::Step;

    const HOUR: Duration = Duration::from_secs(3600);
    const MINUTE: Duration = Duration::from_secs(60);

    /// A source of numbers that are valid for an hour. Fetches fail while `fails` is set.
    struct Source {
        cache: LeaseCache<u32>,
        fetched: Cell<u32>,
        fails: Cell<bool>,
    }

    impl Source {
        fn new() -> Self {
            Self { cache: LeaseCache::new(), fetched: Cell::new(0), fails: Cell::new(false) }
        }

        async fn get(&self) -> Result<u32, String> {
            let fetch = || async {
                self.fetched.set(self.fetched.get() + 1);
                match self.fails.get() {
                    true => Err(StepError::new(Step::Credentials, "down")),
                    false => Ok(Lease::new(self.fetched.get(), Some(HOUR), MINUTE)),
                }
            };
            self.cache.get(|_| true, fetch).await.map_err(|error| error.cause)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn value_is_cached_until_renewal_margin() {
        let source = Source::new();
        assert_eq!(source.get().await, Ok(1));
        advance(HOUR - MINUTE - Duration::from_secs(1)).await;
        assert_eq!(source.get().await, Ok(1));
        advance(Duration::from_secs(1)).await;
        assert_eq!(source.get().await, Ok(2));
    }

    #[tokio::test(start_paused = true)]
    async fn failed_renewal_returns_old_value_until_expiry() {
        let source = Source::new();
        assert_eq!(source.get().await, Ok(1));
        source.fails.set(true);
        advance(HOUR - MINUTE).await;
        assert_eq!((source.get().await, source.get().await), (Ok(1), Ok(1)));
        assert_eq!(source.fetched.get(), 2, "the fetch is not retried immediately");
        advance(RETRY_BACKOFF).await;
        assert_eq!((source.get().await, source.fetched.get()), (Ok(1), 3));
        advance(MINUTE).await;
        assert_eq!(source.get().await, Err("down".to_owned()));
        source.fails.set(false);
        assert_eq!(source.get().await, Err("down".to_owned()), "the error is cached during the backoff");
        advance(RETRY_BACKOFF).await;
        assert_eq!(source.get().await, Ok(5));
    }

    #[tokio::test(start_paused = true)]
    async fn unusable_value_is_fetched_again() {
        let cache = LeaseCache::new();
        for (expected, fetches) in [("a", true), ("a", false), ("b", true)] {
            let did_fetch = Cell::new(false);
            let fetch = || async {
                did_fetch.set(true);
                Ok(Lease::new(expected, None, MINUTE))
            };
            let actual = cache.get(|value| *value == expected, fetch).await;
            assert_eq!((actual.unwrap(), did_fetch.get()), (expected, fetches));
        }
    }
}

//! Fault injection for a receiver: error responses and delays.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A receiver fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReceiverFault {
    /// The receiver closes its connections and refuses new ones.
    Down,
    /// The receiver rejects all requests with this status.
    Fails(u16),
    /// The receiver accepts requests but delays its responses.
    Slow(Duration),
}

/// How long a failure lasts.
#[derive(Clone, Copy, Debug)]
pub enum FaultDuration {
    /// Until [`Faults::heal`].
    UntilHealed,
    /// This long from now on.
    For(Duration),
    /// For so many requests.
    Requests(u32),
}

/// An injected error response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InjectedFailure {
    /// The HTTP status, such as 503, 429 or 400.
    pub status: u16,
    /// The value of the `Retry-After` header, in whole seconds. `None` omits the header.
    pub retry_after: Option<Duration>,
}

/// The injected faults of a receiver, which can change at run time.
#[derive(Debug, Default)]
pub struct Faults {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    failure: Option<(InjectedFailure, Remaining)>,
    delay: Duration,
    denied_sender: Option<String>,
    throttled_tenant: Option<String>,
}

#[derive(Debug)]
enum Remaining {
    Forever,
    Until(Instant),
    Requests(u32),
}

impl Faults {
    /// Responds with `failure` for the period `lifetime`. Replaces any earlier failure.
    pub fn fail(&self, failure: InjectedFailure, lifetime: FaultDuration) {
        let remaining = match lifetime {
            FaultDuration::UntilHealed => Remaining::Forever,
            FaultDuration::For(duration) => Remaining::Until(Instant::now() + duration),
            FaultDuration::Requests(requests) => Remaining::Requests(requests),
        };
        self.inner.lock().failure = Some((failure, remaining));
    }

    /// Delays every response. The request is processed before the delay, which simulates a lost response.
    pub fn delay(&self, delay: Duration) {
        self.inner.lock().delay = delay;
    }

    /// Responds to one node with 401, or to none.
    pub fn deny(&self, sender: Option<&str>) {
        self.inner.lock().denied_sender = sender.map(str::to_owned);
    }

    pub(crate) fn is_denied(&self, sender: &str) -> bool {
        self.inner.lock().denied_sender.as_deref() == Some(sender)
    }

    /// Responds to one tenant with 429, or to none.
    pub fn throttle(&self, tenant: Option<&str>) {
        self.inner.lock().throttled_tenant = tenant.map(str::to_owned);
    }

    pub(crate) fn is_throttled(&self, tenant: &str) -> bool {
        self.inner.lock().throttled_tenant.as_deref() == Some(tenant)
    }

    /// Ends what [`Faults::fail`] began, and keeps the other faults.
    pub fn end_failure(&self) {
        self.inner.lock().failure = None;
    }

    /// Clears all faults.
    pub fn heal(&self) {
        *self.inner.lock() = Inner::default();
    }

    /// Returns the current delay.
    pub(crate) fn current_delay(&self) -> Duration {
        self.inner.lock().delay
    }

    /// Returns the failure for the next request, if one is active.
    pub fn next_failure(&self) -> Option<InjectedFailure> {
        let mut inner = self.inner.lock();
        let (failure, remaining) = inner.failure.as_mut()?;
        let failure = *failure;
        let expired = match remaining {
            Remaining::Forever => false,
            Remaining::Until(end) => Instant::now() >= *end,
            Remaining::Requests(0) => true,
            Remaining::Requests(requests) => {
                *requests -= 1;
                false
            }
        };
        if expired {
            inner.failure = None;
            return None;
        }
        Some(failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNAVAILABLE: InjectedFailure = InjectedFailure { status: 503, retry_after: None };

    #[test]
    fn failure_lasts_for_a_number_of_requests() {
        let faults = Faults::default();
        faults.fail(UNAVAILABLE, FaultDuration::Requests(2));
        assert_eq!(
            [faults.next_failure(), faults.next_failure(), faults.next_failure()],
            [Some(UNAVAILABLE), Some(UNAVAILABLE), None]
        );
    }

    #[test]
    fn failure_ends_at_its_deadline_or_when_healed() {
        let faults = Faults::default();
        faults.fail(UNAVAILABLE, FaultDuration::For(Duration::ZERO));
        assert_eq!(faults.next_failure(), None);
        faults.fail(UNAVAILABLE, FaultDuration::UntilHealed);
        faults.delay(Duration::from_secs(1));
        assert_eq!((faults.next_failure(), faults.next_failure()), (Some(UNAVAILABLE), Some(UNAVAILABLE)));
        faults.heal();
        assert_eq!((faults.next_failure(), faults.current_delay()), (None, Duration::ZERO));
    }
}

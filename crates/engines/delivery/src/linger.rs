//! Keeps a spool on its blocking thread while senders push steadily.
//!
//! Each push needs a write before its response. Through the spool's task, that takes two more wake-ups, and
//! the runtime picks another thread each time, with cold caches and allocator pages of its own.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

/// Pushes are steady if they are at most this far apart.
const MAX_GAP: Duration = Duration::from_millis(500);
/// The threads that may linger at once. A load-balancing exporter can have hundreds of queues, which must not
/// occupy the runtime's blocking threads.
static THREADS: Semaphore = Semaphore::const_new(8);

/// Decides whether the thread of a spool waits for more work.
#[derive(Default)]
pub(crate) struct Linger {
    last_push: Option<Instant>,
    permit: Option<SemaphorePermit<'static>>,
}

impl Linger {
    /// Notes a write that a sender has waited for.
    pub fn record_push(&mut self, now: Instant) {
        let is_steady = self.last_push.replace(now).is_some_and(|last| now <= last + MAX_GAP);

        // The clock of a current-thread runtime can be virtual, and then stands still while a thread waits.
        if is_steady
            && self.permit.is_none()
            && Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread
        {
            self.permit = THREADS.try_acquire().ok();
        }
    }

    /// Returns until when the thread waits for the next push, if it does.
    pub fn deadline(&self) -> Option<Instant> {
        Some(self.last_push? + MAX_GAP).filter(|at| self.permit.is_some() && Instant::now() < *at)
    }

    /// Notes that the spool leaves its thread.
    pub fn end(&mut self) {
        self.permit = None;
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

thread_local! {
    static WAKER: Waker = Arc::new(Unpark(thread::current())).into();
}

/// Blocks until `event` completes, at most until `deadline`. It may return earlier.
pub(crate) fn block_until(event: impl Future, deadline: Instant) {
    let mut event = pin!(event);
    let mut is_ready = || WAKER.with(|waker| event.as_mut().poll(&mut Context::from_waker(waker)).is_ready());

    if !is_ready() {
        thread::park_timeout(deadline.saturating_duration_since(Instant::now()));
        is_ready(); // consumes the notification
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::Notify;

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn only_steady_pushes_keep_the_thread() {
        let (mut linger, start) = (Linger::default(), Instant::now() + Duration::from_secs(60));

        for (gaps, is_steady) in [(0, false), (1, true), (2, true), (4, false), (5, true)] {
            let now = start + MAX_GAP * gaps;
            linger.record_push(now);
            assert_eq!(linger.deadline(), is_steady.then_some(now + MAX_GAP), "after {gaps} gaps");
            linger.end();
        }
    }

    #[test]
    fn notification_ends_the_wait() {
        let (notify, started) = (Notify::new(), Instant::now());

        thread::scope(|scope| {
            scope.spawn(|| {
                thread::sleep(Duration::from_millis(10));
                notify.notify_one();
            });
            block_until(notify.notified(), started + Duration::from_secs(60));
        });
        assert!(started.elapsed() < Duration::from_secs(30));
    }
}

//! Polls a future again at once if it wakes itself.
//!
//! An HTTP/1 connection wakes its own task for each part of a request body. tokio takes that for a yield, and
//! wakes another worker thread, which costs more than handling a small request.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::task::AtomicWaker;

/// The task yields after this many polls, so that a busy connection does not delay other tasks.
const MAX_POLLS: usize = 8;

/// Passes wake-ups on to a task, except for those that arrive while it polls.
#[derive(Default)]
struct WakeFilter {
    /// Empty during a poll.
    task: AtomicWaker,
    is_woken: AtomicBool,
}

impl Wake for WakeFilter {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_woken.store(true, SeqCst);
        self.task.wake();
    }
}

/// A future that does not yield when it wakes itself, up to [`MAX_POLLS`] times in a row.
pub(super) struct Repolling<F> {
    future: F,
    filter: Arc<WakeFilter>,
    waker: Waker,
}

impl<F> Repolling<F> {
    pub fn new(future: F) -> Self {
        let filter = Arc::new(WakeFilter::default());
        Self { future, waker: filter.clone().into(), filter }
    }
}

impl<F: Future + Unpin> Future for Repolling<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let Self { future, filter, waker } = self.get_mut();

        for _ in 0..MAX_POLLS {
            drop(filter.task.take());
            filter.is_woken.swap(false, SeqCst);
            let polled = Pin::new(&mut *future).poll(&mut Context::from_waker(waker));

            // A wake-up from now on reaches the task, and an earlier one has set the flag.
            filter.task.register(context.waker());
            if polled.is_ready() || !filter.is_woken.load(SeqCst) {
                return polled;
            }
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;

    use super::*;

    /// Wakes itself this many times before it ends.
    fn waking_itself(mut times: usize) -> impl Future<Output = ()> {
        poll_fn(move |context| {
            let Some(remaining) = times.checked_sub(1) else { return Poll::Ready(()) };
            times = remaining;
            context.waker().wake_by_ref();
            Poll::Pending
        })
    }

    /// Polls once. Returns whether the future has ended, and whether it has woken its task.
    fn poll_once(future: Pin<&mut impl Future>) -> (bool, bool) {
        let task = Arc::new(WakeFilter::default());
        let waker = Waker::from(task.clone());
        let polled = future.poll(&mut Context::from_waker(&waker));
        (polled.is_ready(), task.is_woken.load(SeqCst))
    }

    #[test]
    fn task_is_woken_only_if_the_future_keeps_waking_itself() {
        assert_eq!(poll_once(pin!(Repolling::new(pin!(waking_itself(MAX_POLLS - 1))))), (true, false));
        assert_eq!(poll_once(pin!(Repolling::new(pin!(waking_itself(MAX_POLLS))))), (false, true));
        assert_eq!(poll_once(pin!(Repolling::new(pin!(std::future::pending::<()>())))), (false, false));
    }

    #[tokio::test]
    async fn wake_ups_from_another_thread_are_not_lost() {
        let (sender, mut receiver) = tokio::sync::mpsc::channel(1);
        let thread = std::thread::spawn(move || (0..5_000).for_each(|n| sender.blocking_send(n).unwrap()));

        Repolling::new(pin!(async { while receiver.recv().await.is_some() {} })).await;
        thread.join().unwrap();
    }
}

//! When failed components are restarted: exponential backoff per component, and the timers of all of them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use pacing::{Backoff, Jitter};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

/// The delay after the first failure. It doubles with each further one.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// The backoff is reset for a component that has run this long since its last restart.
const RESET_AFTER: Duration = Duration::from_secs(120);

/// The restart state of one component.
pub(crate) struct RestartState {
    backoff: Backoff,
    /// When the next attempt is due; `None` unless the component has failed.
    due: Option<Instant>,
    last_restart: Option<Instant>,
    restarts: u64,
}

impl RestartState {
    pub fn new() -> Self {
        let backoff = Backoff::new(MIN_BACKOFF, MAX_BACKOFF, Jitter::None);
        Self { backoff, due: None, last_restart: None, restarts: 0 }
    }

    /// Records a failure of the component or of an attempt to restart it. Returns the delay until the next
    /// attempt.
    pub fn failed(&mut self) -> Duration {
        if self.last_restart.take().is_some_and(|restart| restart.elapsed() >= RESET_AFTER) {
            self.backoff.reset();
        }

        let delay = self.backoff.next_delay();
        self.due = Some(Instant::now() + delay);
        delay
    }

    /// Records that an instance was built. That is a restart if the component had failed.
    pub fn built(&mut self) {
        if self.due.take().is_some() {
            self.restarts += 1;
            self.last_restart = Some(Instant::now());
        }
    }

    /// When the next attempt is due, if the component has failed.
    pub fn due(&self) -> Option<Instant> {
        self.due
    }

    /// The number of restarts so far.
    pub fn restarts(&self) -> u64 {
        self.restarts
    }
}

/// The pending restarts of all components. Each failure adds one entry, for at most [`MAX_BACKOFF`].
#[derive(Default)]
pub(crate) struct Restarts {
    pending: Mutex<BTreeSet<(Instant, Arc<str>)>>,
    added: Notify,
}

impl Restarts {
    /// Records a failure of the component `id` and schedules its restart.
    pub fn schedule(&self, id: &Arc<str>, state: &mut RestartState) -> Duration {
        let delay = state.failed();
        if let Some(due) = state.due() {
            self.pending.lock().insert((due, id.clone()));
        }
        self.added.notify_one();
        delay
    }

    /// Waits until a restart is due and returns the component's ID. Cancel-safe.
    pub async fn next(&self) -> Arc<str> {
        loop {
            let first = self.pending.lock().first().cloned();
            let Some(first) = first else {
                self.added.notified().await;
                continue;
            };
            tokio::select! {
                () = self.added.notified() => {}
                () = sleep_until(first.0) => {
                    self.pending.lock().remove(&first);
                    return first.1;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn backoff_doubles_to_a_limit_and_resets_when_stable() {
        let mut state = RestartState::new();
        let mut delays = Vec::new();
        for _ in 0..8 {
            delays.push(state.failed().as_secs());
            state.built();
        }
        assert_eq!(delays, [1, 2, 4, 8, 16, 32, 60, 60]);
        tokio::time::advance(RESET_AFTER).await;
        assert_eq!(state.failed(), MIN_BACKOFF);
        // A failed restart does not reset the backoff, regardless of the elapsed time.
        tokio::time::advance(RESET_AFTER).await;
        assert_eq!((state.failed(), state.restarts()), (2 * MIN_BACKOFF, 8));
    }
}

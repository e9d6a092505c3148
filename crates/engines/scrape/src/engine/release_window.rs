//! Bounds the memory of the encoded states that their next owners have not acknowledged yet.
//!
//! A rollout or a scale-out releases most targets of a node at once. Their states are about as large as their
//! series, so encoding all of them would exceed the memory limit of a busy node.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use memory::{Budget, Pressure};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

/// States may use the memory limit divided by this at any usage, because sending them frees the series.
const GUARANTEED_DIVISOR: usize = 64;
/// The memory per byte of state: the state and its frames, each in a buffer that has grown by doubling.
const COPIES: usize = 4;
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// A released target is not scraped, so it waits no longer than this for a slow peer.
const MAX_WAIT: Duration = Duration::from_secs(5);
/// The size limit of a state after that time. It fits the labels of a target, but few series.
const FALLBACK_BYTES: usize = 4 << 10;

/// The window that all jobs share, as they share the memory.
pub(super) static WINDOW: ReleaseWindow = ReleaseWindow::new();

pub(super) struct ReleaseWindow {
    bytes: AtomicUsize,
    /// Held by the first of the waiting releases.
    turn: Mutex<()>,
}

impl ReleaseWindow {
    const fn new() -> Self {
        Self { bytes: AtomicUsize::new(0), turn: Mutex::const_new(()) }
    }

    /// Returns whether another state may be encoded now.
    pub fn is_open(&self, budget: &Budget) -> bool {
        let bytes = self.bytes.load(Relaxed);

        bytes < budget.share(GUARANTEED_DIVISOR)
            || budget.used() + COPIES * bytes < budget.percent(Pressure::Spill.threshold())
    }

    /// Calls `encode` with a size limit of at most `max_bytes`, once the window is open or the time is up.
    pub async fn when_open(&self, budget: &Budget, max_bytes: usize, encode: impl FnOnce(usize)) {
        let opening = async {
            let turn = self.turn.lock().await;
            while !self.is_open(budget) {
                sleep(POLL_INTERVAL).await;
            }
            turn
        };

        let turn = timeout(MAX_WAIT, opening).await;
        encode(if turn.is_ok() { max_bytes } else { max_bytes.min(FALLBACK_BYTES) });
    }

    /// Counts a state until its last clone is dropped.
    pub fn track(&'static self, state: Bytes) -> Bytes {
        self.bytes.fetch_add(state.len(), Relaxed);
        Bytes::from_owner(TrackedState { state, window: self })
    }
}

struct TrackedState {
    state: Bytes,
    window: &'static ReleaseWindow,
}

impl AsRef<[u8]> for TrackedState {
    fn as_ref(&self) -> &[u8] {
        &self.state
    }
}

impl Drop for TrackedState {
    fn drop(&mut self) {
        self.window.bytes.fetch_sub(self.state.len(), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn busy_node_waits_for_acknowledgements_and_then_omits_the_series() {
        static OWN_WINDOW: ReleaseWindow = ReleaseWindow::new();
        let budget = Budget::new(6400);
        let mut limits = Vec::new();

        let state = OWN_WINDOW.track(Bytes::from(vec![0; 200]));
        assert!(OWN_WINDOW.is_open(&budget));

        budget.observe(5000);
        OWN_WINDOW.when_open(&budget, usize::MAX, |limit| limits.push(limit)).await;

        let acknowledgement = async {
            sleep(MAX_WAIT / 2).await;
            drop(state);
        };
        tokio::join!(OWN_WINDOW.when_open(&budget, usize::MAX, |limit| limits.push(limit)), acknowledgement);
        assert_eq!(limits, [FALLBACK_BYTES, usize::MAX]);
    }
}

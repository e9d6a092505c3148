//! Waits for the events of other processes.

use std::time::Duration;

/// A timeout that is generous enough for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Sleeps for `seconds`.
pub async fn sleep_secs(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

/// Waits until `condition` holds; fails with `description` after `timeout`.
pub async fn wait_until<F: Future<Output = bool>>(
    description: &str,
    timeout: Duration,
    mut condition: impl FnMut() -> F,
) {
    let deadline = tokio::time::Instant::now() + timeout;
    while !condition().await {
        assert!(
            tokio::time::Instant::now() < deadline,
            "timed out after {timeout:?} waiting until {description}"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

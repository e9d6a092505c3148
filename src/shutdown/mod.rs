//! Handles requests to exit or reload: signals on Unix, and console and service events on Windows.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
pub mod windows;

use std::time::Duration;

use tokio::time::Instant;

#[cfg(unix)]
pub use unix::Signals;
#[cfg(windows)]
pub use windows::Signals;

/// Exit signals within this time of the first are duplicates: `timeout` and shells signal both a process and
/// its group.
const DUPLICATE_SIGNAL_WINDOW: Duration = Duration::from_millis(500);

/// The action that a signal requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignalAction {
    /// SIGHUP: read the configuration again.
    Reload,
    /// SIGINT or SIGTERM: hand over, flush, exit.
    Exit,
}

impl Signals {
    /// Waits for a second exit signal that is not a duplicate of the first.
    pub async fn second_exit(&mut self) {
        let first = Instant::now();
        while !(self.next().await == SignalAction::Exit && first.elapsed() >= DUPLICATE_SIGNAL_WINDOW) {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::{Signal as Number, getpid, kill_process};

    /// No other test of this program listens to signals.
    #[tokio::test]
    async fn immediate_second_signal_is_a_duplicate() {
        let mut signals = Signals::listen().unwrap();
        let send = |signal| kill_process(getpid(), signal).unwrap();
        send(Number::INT);
        assert_eq!(signals.next().await, SignalAction::Exit);
        tokio::time::pause();
        let second = signals.second_exit();
        tokio::pin!(second);
        // The duplicate sent to the group, and a different exit signal.
        for duplicate in [Number::INT, Number::TERM] {
            send(duplicate);
            tokio::select! {
                biased;
                () = &mut second => panic!("a duplicate was treated as a second exit signal"),
                () = tokio::time::sleep(Duration::from_millis(200)) => {}
            }
        }
        tokio::time::advance(DUPLICATE_SIGNAL_WINDOW).await;
        send(Number::INT);
        second.await;
    }
}

//! Handles SIGINT, SIGTERM and SIGHUP.

use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::Instant;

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

/// The signals of this process.
pub struct Signals {
    hangup: Signal,
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// Installs the signal handlers. Later signals are not lost. Requires a tokio runtime.
    ///
    /// # Errors
    /// A handler cannot be installed.
    pub fn listen() -> std::io::Result<Self> {
        Ok(Self {
            hangup: signal(SignalKind::hangup())?,
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) -> SignalAction {
        tokio::select! {
            _ = self.hangup.recv() => SignalAction::Reload,
            _ = self.interrupt.recv() => SignalAction::Exit,
            _ = self.terminate.recv() => SignalAction::Exit,
        }
    }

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

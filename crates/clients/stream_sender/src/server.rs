//! What the batches of all connections have shown about a server. This module does no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

/// How long a batch waits for a server that has never closed a connection. Such a server is far more often
/// frozen than one that leaks its connections, and only a large batch can distinguish the two.
pub(crate) const FIRST_CLOSE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a batch delays the next ones if the server has never closed a connection. A server that is merely
/// busy closes it sooner, and then gets the batches in order.
pub(crate) const OVERDUE_AFTER: Duration = Duration::from_secs(5);
/// How long a batch waits for a server that is known to leave its connections open. It reveals early errors,
/// such as a rejected client certificate.
pub(crate) const SHORT_CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// A server that accepts this much on one connection is reading, because its socket's buffer is smaller.
pub(crate) const PROOF_OF_READING_BYTES: usize = 1 << 20;

/// Evidence that a server does not read, ordered by severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stall {
    /// A batch is written, but the server has not closed its connection.
    Unconfirmed,
    /// Data cannot be written, because the server has not read the data before it.
    Blocked,
}

/// How a server ends a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum CloseBehavior {
    #[default]
    Unknown,
    /// It has never closed a connection, and one is open for longer than [`OVERDUE_AFTER`].
    Overdue,
    /// It has left a small batch open, and has never closed a connection.
    PossiblyFrozen,
    /// It closes a connection when it has read it.
    Closes,
    /// It resets a connection when it has read it, as Fluentd does by default.
    Resets,
    /// It reads, but leaves its connections open.
    LeavesOpen,
}

/// The state that the connections to one server share.
#[derive(Default)]
pub(crate) struct ServerState {
    close_behavior: Mutex<CloseBehavior>,
    /// The number of connections with each kind of stall.
    stalls: Mutex<BTreeMap<Stall, usize>>,
}

impl ServerState {
    /// Returns how long an acknowledged batch may stay open before it counts as delivered. `None` means that
    /// it never does.
    pub fn close_timeout(&self) -> Option<Duration> {
        match *self.close_behavior.lock() {
            CloseBehavior::Unknown | CloseBehavior::Overdue | CloseBehavior::PossiblyFrozen => {
                Some(FIRST_CLOSE_TIMEOUT)
            }
            CloseBehavior::LeavesOpen => Some(SHORT_CLOSE_TIMEOUT),
            CloseBehavior::Closes | CloseBehavior::Resets => None,
        }
    }

    /// Returns whether the server is known to read although it leaves its connections open.
    pub fn leaves_connections_open(&self) -> bool {
        *self.close_behavior.lock() == CloseBehavior::LeavesOpen
    }

    /// Returns whether the server leaves its connections open, and is not known to read.
    pub fn is_in_doubt(&self) -> bool {
        matches!(*self.close_behavior.lock(), CloseBehavior::Overdue | CloseBehavior::PossiblyFrozen)
    }

    /// Returns whether a reset is the server's normal way to end a connection.
    pub fn resets_connections(&self) -> bool {
        *self.close_behavior.lock() == CloseBehavior::Resets
    }

    pub fn record_closed(&self) {
        *self.close_behavior.lock() = CloseBehavior::Closes;
    }

    /// Records that the server has responded to the end of a connection without data with a reset.
    pub fn record_reset_of_probe(&self) {
        *self.close_behavior.lock() = CloseBehavior::Resets;
    }

    /// Records that a complete batch has been on the server's host for [`OVERDUE_AFTER`].
    pub fn record_overdue(&self) {
        let mut behavior = self.close_behavior.lock();

        if *behavior == CloseBehavior::Unknown {
            *behavior = CloseBehavior::Overdue;
        }
    }

    /// Records that a connection has failed. A server in doubt may have been replaced by one that closes.
    pub fn record_broken(&self) {
        let mut behavior = self.close_behavior.lock();

        if let CloseBehavior::Overdue | CloseBehavior::PossiblyFrozen = *behavior {
            *behavior = CloseBehavior::Unknown;
        }
    }

    /// Records that a connection has stayed open after the server's host acknowledged `bytes`.
    pub fn record_left_open(&self, bytes: usize) {
        let mut behavior = self.close_behavior.lock();

        if let CloseBehavior::Unknown | CloseBehavior::Overdue | CloseBehavior::PossiblyFrozen = *behavior {
            let is_reading = bytes >= PROOF_OF_READING_BYTES;
            *behavior = if is_reading { CloseBehavior::LeavesOpen } else { CloseBehavior::PossiblyFrozen };
        }
    }

    /// Records a stall until the guard is dropped.
    pub fn record_stall(&self, stall: Stall) -> StallGuard<'_> {
        *self.stalls.lock().entry(stall).or_default() += 1;
        StallGuard { server: self, stall }
    }

    /// Returns the most severe stall.
    pub fn stall(&self) -> Option<Stall> {
        let is_possibly_frozen = *self.close_behavior.lock() == CloseBehavior::PossiblyFrozen;

        let stalls = self.stalls.lock();
        let current = stalls.iter().rfind(|(_, connections)| **connections > 0).map(|(stall, _)| *stall);
        current.or(is_possibly_frozen.then_some(Stall::Unconfirmed))
    }
}

/// The stall of one connection.
pub(crate) struct StallGuard<'a> {
    server: &'a ServerState,
    stall: Stall,
}

impl Drop for StallGuard<'_> {
    fn drop(&mut self) {
        self.server.stalls.lock().entry(self.stall).and_modify(|connections| *connections -= 1);
    }
}

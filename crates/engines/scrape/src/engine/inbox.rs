//! The driver's pending commands. Repeated commands for a key are coalesced, so the number of keys bounds
//! their size.

use std::sync::Arc;

use bytes::Bytes;
use hashbrown::HashMap;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::engine::ids::ClaimKey;
use crate::engine::job::Job;
use crate::engine::target_list::TargetList;
use crate::engine::{ReleasedState as State, StopReason};
use crate::target::slots::SlotNumber;

/// An ownership change for a key.
#[derive(Debug)]
pub(super) enum Command {
    Own { first_slot: SlotNumber, state: Option<Bytes> },
    Disown,
    Retire,
}

/// A pending request to release a key.
#[derive(Debug)]
pub(super) struct ReleaseRequest {
    pub(super) max_state: usize,
    pub(super) reply: oneshot::Sender<State>,
}

/// A job's arguments and targets.
pub(super) struct TargetUpdate {
    pub(super) job: Arc<Job>,
    pub(super) targets: TargetList,
}

#[derive(Default)]
pub(super) struct PendingCommands {
    pub(super) target_update: Option<TargetUpdate>,
    /// Applied before [`PendingCommands::commands`], to the keys that those do not retire.
    pub(super) disown_all: bool,
    /// Replaced commands that carry a previous owner's state, which is the only record of the key's series.
    /// They are applied before [`PendingCommands::releases_before`].
    pub(super) superseded: HashMap<ClaimKey, Command>,
    pub(super) commands: HashMap<ClaimKey, Command>,
    /// Releases that preceded a command for the same key. They are applied before
    /// [`PendingCommands::commands`].
    pub(super) releases_before: Vec<(ClaimKey, ReleaseRequest)>,
    /// Applied after [`PendingCommands::commands`].
    pub(super) releases: Vec<(ClaimKey, ReleaseRequest)>,
    pub(super) stop: Option<StopReason>,
    /// Whether the driver has stopped.
    closed: bool,
}

impl PendingCommands {
    /// Replaces the pending command for a key.
    fn push_command(&mut self, key: ClaimKey, command: Command) {
        // The releases that are already pending for the key must be applied before the new command.
        self.releases_before.extend(self.releases.extract_if(.., |(released, _)| *released == key));

        if let Some(previous @ Command::Own { state: Some(_), .. }) = self.commands.insert(key, command) {
            self.superseded.insert(key, previous);
        }
    }
}

#[derive(Default)]
pub(super) struct Inbox {
    pending: Mutex<PendingCommands>,
    notified: Notify,
}

impl Inbox {
    pub(super) fn set_targets(&self, job: Arc<Job>, targets: TargetList) {
        self.update(|pending| pending.target_update = Some(TargetUpdate { job, targets }));
    }

    pub(super) fn push_command(&self, key: ClaimKey, command: Command) {
        self.update(|pending| pending.push_command(key, command));
    }

    pub(super) fn disown_all(&self) {
        self.update(|pending| {
            // No other node would send the staleness markers of a retired key.
            pending.commands.retain(|_, command| matches!(command, Command::Retire));
            pending.superseded.retain(|key, _| pending.commands.contains_key(key));
            pending.disown_all = true;
        });
    }

    pub(super) fn release(&self, key: ClaimKey, request: ReleaseRequest) {
        self.update(|pending| {
            // Dropping the request resolves it with an empty result.
            if !pending.closed {
                pending.releases.push((key, request));
            }
        });
    }

    /// Resolves all pending and future releases with an empty result.
    pub(super) fn close(&self) {
        let mut pending = self.pending.lock();
        *pending = PendingCommands { closed: true, ..PendingCommands::default() };
    }

    /// Requests a stop. The first reason takes precedence.
    pub(super) fn stop(&self, reason: StopReason) {
        self.update(|pending| pending.stop = pending.stop.or(Some(reason)));
    }

    fn update(&self, change: impl FnOnce(&mut PendingCommands)) {
        change(&mut self.pending.lock());
        self.notified.notify_one();
    }

    /// Waits for new commands.
    pub(super) async fn notified(&self) {
        self.notified.notified().await;
    }

    pub(super) fn take(&self) -> PendingCommands {
        let mut pending = self.pending.lock();
        let closed = pending.closed;
        std::mem::replace(&mut *pending, PendingCommands { closed, ..PendingCommands::default() })
    }
}

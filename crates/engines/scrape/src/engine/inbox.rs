//! The driver's pending commands. Repeated commands for a key are coalesced, so the number of keys bounds
//! their size.

use std::sync::Arc;

use bytes::Bytes;
use hashbrown::HashMap;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::engine::job::Job;
use crate::engine::{Ending, Released as State};
use crate::target::Target;

/// An ownership change for a key.
#[derive(Debug)]
pub(super) enum Command {
    Own { first_slot: u64, state: Option<Bytes> },
    Disown,
    Retire,
}

/// A pending request to release a key.
#[derive(Debug)]
pub(super) struct Released {
    pub(super) max_state: usize,
    pub(super) reply: oneshot::Sender<State>,
}

/// A job's arguments and targets.
pub(super) struct Set {
    pub(super) job: Arc<Job>,
    pub(super) targets: Arc<[Arc<Target>]>,
}

#[derive(Default)]
pub(super) struct PendingCommands {
    pub(super) set: Option<Set>,
    /// Applied before [`PendingCommands::commands`].
    pub(super) disown_all: bool,
    pub(super) commands: HashMap<u64, Command>,
    /// Releases that preceded a command for the same key. They are applied before
    /// [`PendingCommands::commands`].
    pub(super) releases_before: Vec<(u64, Released)>,
    /// Applied after [`PendingCommands::commands`].
    pub(super) releases: Vec<(u64, Released)>,
    pub(super) stop: Option<Ending>,
    /// Whether the driver has stopped.
    closed: bool,
}

#[derive(Default)]
pub(super) struct Inbox {
    told: Mutex<PendingCommands>,
    news: Notify,
}

impl Inbox {
    pub(super) fn set(&self, job: Arc<Job>, targets: Arc<[Arc<Target>]>) {
        self.tell(|told| told.set = Some(Set { job, targets }));
    }

    pub(super) fn command(&self, key: u64, command: Command) {
        self.tell(|told| {
            let (before, after) =
                std::mem::take(&mut told.releases).into_iter().partition(|(released, _)| *released == key);
            told.releases = after;
            told.releases_before.extend::<Vec<_>>(before);
            told.commands.insert(key, command);
        });
    }

    pub(super) fn disown_all(&self) {
        self.tell(|told| {
            told.commands.clear();
            told.disown_all = true;
        });
    }

    pub(super) fn release(&self, key: u64, released: Released) {
        self.tell(|told| {
            // Dropping the request resolves it with an empty result.
            if !told.closed {
                told.releases.push((key, released));
            }
        });
    }

    /// Resolves all pending and future releases with an empty result.
    pub(super) fn close(&self) {
        let mut told = self.told.lock();
        *told = PendingCommands { closed: true, ..PendingCommands::default() };
    }

    /// Requests a stop. The first reason takes precedence.
    pub(super) fn stop(&self, ending: Ending) {
        self.tell(|told| told.stop = told.stop.or(Some(ending)));
    }

    fn tell(&self, change: impl FnOnce(&mut PendingCommands)) {
        change(&mut self.told.lock());
        self.news.notify_one();
    }

    /// Waits for new commands.
    pub(super) async fn news(&self) {
        self.news.notified().await;
    }

    pub(super) fn take(&self) -> PendingCommands {
        let mut told = self.told.lock();
        let closed = told.closed;
        std::mem::replace(&mut *told, PendingCommands { closed, ..PendingCommands::default() })
    }
}

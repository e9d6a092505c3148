//! The events that a component receives about its keys, and its response to a handover.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;

use super::lease::Lease;
use crate::ownership::{Name, StartReason, StopReason};
use crate::slots::SlotNumber;

/// How long a component may take to complete a handover, unless it calls [`Handover::extend`]. After that,
/// the key moves without its state.
pub const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);

/// An instruction to a component about a key.
#[derive(Debug)]
pub enum ClaimEvent {
    /// Start scraping the key. If it is already running, its interval changed: replace the schedule and the
    /// lease.
    Start(StartEvent),
    /// Stop scraping the key. Its lease permits no further slot.
    Stop(StopEvent),
}

/// An instruction to start scraping a key.
pub struct StartEvent {
    /// The key.
    pub key: u64,
    /// The first slot to scrape. If its start time has passed, it is the current slot and is due immediately.
    pub first_slot: SlotNumber,
    /// The lease to check before each scrape.
    pub lease: Lease,
    /// How this node acquired the key.
    pub reason: StartReason,
    /// The state that the previous owner's component handed over.
    pub state: Option<Bytes>,
    /// The number of slots skipped before `first_slot`, or `None` if unknown.
    pub gap: Option<u64>,
}

impl std::fmt::Debug for StartEvent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StartEvent")
            .field("key", &self.key)
            .field("first_slot", &self.first_slot)
            .field("reason", &self.reason)
            .finish_non_exhaustive()
    }
}

/// An instruction to stop scraping a key.
#[derive(Debug)]
pub struct StopEvent {
    /// The key.
    pub key: u64,
    /// The reason for stopping the key.
    pub reason: StopCause,
    /// For [`StopCause::Handover`], the handle that passes state to the next owner. The next owner waits for
    /// it for at most [`HANDOVER_TIMEOUT`].
    pub handover: Option<Handover>,
}

/// The reason for stopping the key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StopCause {
    /// A peer takes over the key and continues its series.
    Handover {
        /// The peer.
        to: Name,
    },
    /// The key was removed from the domain and no peer requested it within a few seconds, so its series end.
    Undiscovered,
    /// Another node also holds the key after a partition, and continues its series.
    Duplicate {
        /// The other node.
        owner: Name,
    },
    /// This node stalled, lost quorum or lost its name. Another node may hold the key and continue its
    /// series.
    Fenced,
}

impl From<StopReason> for StopCause {
    fn from(reason: StopReason) -> Self {
        match reason {
            StopReason::Handover { to } => Self::Handover { to },
            StopReason::Undiscovered => Self::Undiscovered,
            StopReason::Duplicate { owner } => Self::Duplicate { owner },
        }
    }
}

/// Passes a component's state to a key's next owner. Dropping it hands over the key without state.
pub struct Handover {
    on_complete: Box<dyn Fn(Option<Bytes>) + Send + Sync>,
    pub(super) state: Option<Bytes>,
    progress: Arc<Mutex<HandoverProgress>>,
}

/// The progress of a handover, shared with the node.
#[derive(Debug, Default)]
pub(crate) struct HandoverProgress {
    /// Added to [`HANDOVER_TIMEOUT`].
    pub(crate) extension: Duration,
    /// Whether the pull of the last slot was cancelled.
    pub(crate) is_interrupted: bool,
}

impl std::fmt::Debug for Handover {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Handover").finish_non_exhaustive()
    }
}

impl Handover {
    /// `on_complete` is called once.
    pub(crate) fn new(on_complete: impl Fn(Option<Bytes>) + Send + Sync + 'static) -> Self {
        Self { on_complete: Box::new(on_complete), state: None, progress: Arc::default() }
    }

    pub(crate) fn progress(&self) -> Arc<Mutex<HandoverProgress>> {
        self.progress.clone()
    }

    /// Extends [`HANDOVER_TIMEOUT`] by `duration`, usually the timeout of a pull that may still be running.
    pub fn extend(&self, duration: Duration) {
        self.progress.lock().extension = duration;
    }

    /// Reports that the pull of the last slot was cancelled. The next owner repeats that slot if it has not
    /// ended yet.
    pub fn repeat_last_slot(&self) {
        self.progress.lock().is_interrupted = true;
    }

    /// Hands over the key with the state that the next owner needs (layouts, acknowledged position), at most
    /// [`crate::ownership::MAX_STATE_BYTES`]. Call this when the last started scrape has finished, or
    /// immediately if the next owner should not wait for it.
    pub fn with_state(mut self, state: Bytes) {
        self.state = Some(state);
    }
}

impl Drop for Handover {
    fn drop(&mut self) {
        (self.on_complete)(self.state.take());
    }
}

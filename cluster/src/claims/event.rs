//! What a component is told about its keys, and how it answers a handover.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;

use super::lease::Lease;
use crate::ownership::{Name, StartReason, StopReason};

/// How long a component may take to complete a handover, unless it calls [`Handover::extend`]. After that,
/// the key moves without its state.
pub const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);

/// What a component is to do about a key.
#[derive(Debug)]
pub enum ClaimEvent {
    /// Scrape it. If it is being scraped (its interval changed), replace the schedule and the lease.
    Start(StartEvent),
    /// Stop scraping it. Its lease begins no further slot.
    Stop(StopEvent),
}

/// The order to scrape a key.
pub struct StartEvent {
    /// The key.
    pub key: u64,
    /// The first slot to scrape; if its instant has passed, it is the current one: scrape at once.
    pub first_slot: u64,
    /// To be asked before each scrape.
    pub lease: Lease,
    /// How the key came here.
    pub reason: StartReason,
    /// What the previous owner's component handed over.
    pub state: Option<Bytes>,
    /// Slots that nobody is known to have begun before the first one here; none if nobody knows.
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

/// The order to stop scraping a key.
#[derive(Debug)]
pub struct StopEvent {
    /// The key.
    pub key: u64,
    /// Why.
    pub reason: Stopping,
    /// With [`Stopping::Handover`]: where to say what the next owner needs. The next owner waits for it, at
    /// most [`HANDOVER_TIMEOUT`].
    pub handover: Option<Handover>,
}

/// Why a key is to be stopped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stopping {
    /// A peer takes it over; its series go on there, so nothing ends.
    Handover {
        /// The peer.
        to: Name,
    },
    /// It is no longer among the keys of the domain, and for a few seconds no other node has wanted it: its
    /// series end.
    Undiscovered,
    /// Another node holds it too, after a partition, and keeps it; its series go on there.
    Duplicate {
        /// The other node.
        owner: Name,
    },
    /// This node was late or has lost its name: others may hold the key by now. Its series may go on there.
    Fenced,
}

impl From<StopReason> for Stopping {
    fn from(reason: StopReason) -> Self {
        match reason {
            StopReason::Handover { to } => Self::Handover { to },
            StopReason::Undiscovered => Self::Undiscovered,
            StopReason::Duplicate { owner } => Self::Duplicate { owner },
        }
    }
}

/// What a component hands over with a key. Dropping it hands over nothing but the key.
pub struct Handover {
    answer: Box<dyn Fn(Option<Bytes>) + Send + Sync>,
    pub(super) state: Option<Bytes>,
    progress: Arc<Mutex<Progress>>,
}

/// What the node needs to know about a handover besides its state.
#[derive(Debug, Default)]
pub(crate) struct Progress {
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
    /// `answer` is called once.
    pub(crate) fn new(answer: impl Fn(Option<Bytes>) + Send + Sync + 'static) -> Self {
        Self { answer: Box::new(answer), state: None, progress: Arc::default() }
    }

    pub(crate) fn progress(&self) -> Arc<Mutex<Progress>> {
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

    /// Hands over the key with what the next owner needs to continue (layouts, what is acknowledged), at most
    /// [`crate::ownership::MAX_STATE_BYTES`]. Call it once the last scrape that was begun is done, or at once
    /// if the next owner should not wait for it.
    pub fn with_state(mut self, state: Bytes) {
        self.state = Some(state);
    }
}

impl Drop for Handover {
    fn drop(&mut self) {
        (self.answer)(self.state.take());
    }
}

//! The scrape status of a target on this node.

use std::sync::Arc;
use std::time::Duration;

use model::flow::Capacity;
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};

use crate::fetch::FailureKind;
use crate::series::{Inventory, LimitState};

/// The health of a target, based on its last scrape.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Health {
    /// It has not been scraped here.
    #[default]
    Unknown,
    /// The last scrape succeeded.
    Up,
    /// The last scrape failed.
    Down,
}

impl Health {
    /// The name that Prometheus' API uses.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Up => "up",
            Self::Down => "down",
        }
    }
}

/// The scrape status of a target on this node.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct TargetStatus {
    /// The result of the last scrape.
    pub health: Health,
    /// When the health last changed on this node, in milliseconds since the epoch, or 0 before the first
    /// scrape.
    pub health_changed_at: i64,
    /// Why the last scrape failed, empty if it didn't.
    pub last_error: Box<str>,
    /// The kind of that failure, if it has a known remedy.
    pub failure_kind: Option<FailureKind>,
    /// Describes the samples that the last successful scrape dropped. Empty if there were none.
    pub warning: Box<str>,
    /// The samples that `warning` is about.
    pub dropped: Option<Arc<crate::series::DroppedSamples>>,
    /// When the last scrape began, in milliseconds since the epoch; 0 if there was none.
    pub last_scrape: i64,
    /// The number of scrapes on this node.
    pub scrapes: u32,
    /// How many of them have failed.
    pub failures: u32,
    /// The duration of the last scrape.
    pub last_duration: Duration,
    /// Samples in its body. After a handover, the previous owner's count until the first scrape here.
    pub samples: usize,
    /// The memory that its series need, also while it yields.
    pub memory_bytes: usize,
    /// Decoded bytes of its body, −1 if it was too large.
    pub body_size: i64,
    /// Whether this node scrapes the target.
    pub owned: bool,
    /// Whether the target is moving to another node, which takes it when the running scrape has finished.
    pub is_releasing: bool,
    /// The downstream state, if the queues had no capacity for the last scrape.
    pub backpressure: Option<Capacity>,
    /// The series and their churn, from the first scrape here until this node stops scraping the target.
    pub inventory: Option<Arc<Inventory>>,
    /// The admitted series of a target that this one has replaced, until the next scrape uses them.
    pub inherited_admissions: Option<Arc<LimitState>>,
}

/// The fixed cost of a scrape (request, response and bookkeeping), expressed in samples.
const SCRAPE_COST_IN_SAMPLES: u64 = 100;

impl TargetStatus {
    /// Records that this node no longer scrapes the target, and releases its layouts.
    pub(crate) fn disown(&mut self) {
        self.owned = false;
        self.inventory = None;
        self.inherited_admissions = None;
    }

    /// The samples per scrape that count towards this node's load. A moving target counts on one node at a
    /// time.
    #[must_use]
    pub fn load_samples(&self) -> usize {
        if self.owned || self.is_releasing { self.samples } else { 0 }
    }

    /// Returns the target's load at this interval in samples per minute, or `None` if its size is unknown
    /// or its last scrape failed without yielding. A cluster uses it to balance targets.
    #[must_use]
    pub fn load_per_minute(&self, interval: Duration) -> Option<u64> {
        let interval_ms = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX).max(1);

        // Inherited series already take memory. Without their load, the node would seem to have little
        // capacity, and its new targets would move back.
        let is_inherited = self.health == Health::Unknown && self.samples > 0;

        (self.health == Health::Up || is_inherited || self.failure_kind == Some(FailureKind::Yielded))
            .then(|| (self.samples as u64 + SCRAPE_COST_IN_SAMPLES) * 60_000 / interval_ms)
    }
}

/// The status of a target. It is allocated on its first change, because other nodes scrape most targets.
#[derive(Debug, Default)]
pub(crate) struct StatusCell(Mutex<Option<Box<TargetStatus>>>);

impl StatusCell {
    pub(super) fn new(status: TargetStatus) -> Self {
        Self(Mutex::new(Some(Box::new(status))))
    }

    /// Locks the status for a change.
    pub(crate) fn lock(&self) -> MappedMutexGuard<'_, TargetStatus> {
        MutexGuard::map(self.0.lock(), |status| &mut **status.get_or_insert_default())
    }

    /// Moves the status to new memory.
    pub(crate) fn relocate(&self) {
        let mut cell = self.0.lock();
        let Some(status) = cell.as_deref() else { return };

        let inventory = status.inventory.as_deref().cloned().map(Arc::new);
        *cell = Some(Box::new(TargetStatus { inventory, ..status.clone() }));
    }

    pub(crate) fn read<R>(&self, read: impl FnOnce(&TargetStatus) -> R) -> R {
        read(self.0.lock().as_deref().unwrap_or(&TargetStatus::default()))
    }
}

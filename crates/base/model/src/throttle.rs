//! Backpressure on a single source, such as one file or one connection.
//!
//! [`Capacity`](crate::flow::Capacity) applies to all sources of a component. A stage that delays the data of
//! one source pauses only that source, through the [`Receipt`](crate::Receipt) of the data.

use std::sync::{Arc, Weak};

/// The source's side. The source attaches it to its receipts and does not read while it is paused.
#[derive(Debug, Default)]
pub struct Throttle(Arc<()>);

impl Throttle {
    /// Whether a [`PauseGuard`] for this source exists.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.pause_count() > 0
    }

    /// Returns the number of [`PauseGuard`]s for this source.
    #[must_use]
    pub fn pause_count(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }

    /// Marks the source as paused while it postpones available data, so that stages suspend their timeouts.
    #[must_use]
    pub fn pause(&self) -> PauseGuard {
        PauseGuard { _throttle: Arc::clone(&self.0) }
    }

    pub(crate) fn handle(&self) -> ThrottleHandle {
        ThrottleHandle(Arc::downgrade(&self.0))
    }
}

/// Pauses a source until it is dropped.
#[derive(Debug)]
pub struct PauseGuard {
    _throttle: Arc<()>,
}

/// A receipt's reference to the throttle of its source.
#[derive(Clone)]
pub(crate) struct ThrottleHandle(Weak<()>);

impl ThrottleHandle {
    /// Returns `None` if the source no longer exists.
    pub fn pause(&self) -> Option<PauseGuard> {
        self.0.upgrade().map(|throttle| PauseGuard { _throttle: throttle })
    }

    pub fn is_paused(&self) -> bool {
        self.0.strong_count() > 1
    }

    pub fn is_same(&self, other: &Self) -> bool {
        self.0.ptr_eq(&other.0)
    }
}

//! A mock receiver that stores profiles.

use std::sync::Arc;

use model::flow::{Capacity, Consume, QueueControl, Signal as _, Visitor};
use model::profiles::{Profile, Profiles};
use parking_lot::Mutex;

use crate::MockQueue;

/// Stores profiles in order. Clones share their state.
#[derive(Clone, Default)]
pub struct CollectedProfiles {
    profiles: Arc<Mutex<Vec<Profile>>>,
    queue: MockQueue,
}

impl CollectedProfiles {
    /// Creates a receiver that delegates capacity checks and control calls to `queue`.
    #[must_use]
    pub fn with(queue: MockQueue) -> Self {
        Self { profiles: Arc::default(), queue }
    }

    /// Removes and returns the stored profiles.
    #[must_use]
    pub fn take(&self) -> Vec<Profile> {
        std::mem::take(&mut self.profiles.lock())
    }

    /// Returns the number of stored profiles.
    #[must_use]
    pub fn len(&self) -> usize {
        self.profiles.lock().len()
    }

    /// Whether no profile is stored.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Consume<Profiles> for CollectedProfiles {
    fn consume(&self, mut profile: Profile) {
        Profiles::take_receipt(&mut profile).acknowledge();
        if QueueControl::capacity(&self.queue) == Capacity::Available {
            self.profiles.lock().push(profile);
        }
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.queue(&self.queue);
    }
}

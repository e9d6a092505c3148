//! A mock receiver that stores profiles.

use std::sync::Arc;

use model::flow::{Consume, QueueControl, Room};
use model::profiles::{Profile, Profiles};
use parking_lot::Mutex;

use crate::Collected;

/// Stores profiles in order. Clones share their state.
#[derive(Clone, Default)]
pub struct CollectedProfiles {
    profiles: Arc<Mutex<Vec<Profile>>>,
    queue: Collected,
}

impl CollectedProfiles {
    /// Creates a receiver that delegates capacity checks and control calls to `queue`.
    #[must_use]
    pub fn with(queue: Collected) -> Self {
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
    fn consume(&self, profile: Profile) {
        if QueueControl::room(&self.queue) == Room::Free {
            self.profiles.lock().push(profile);
        }
    }

    fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
        visit(&self.queue);
    }
}

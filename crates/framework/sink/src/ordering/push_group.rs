//! Identifies the nodes that write pushed samples to the same destination.

use std::sync::Arc;

use cluster::Cluster;
use component::{FootprintCell, Setup};
use parking_lot::Mutex;

/// The group of all nodes that enable `clustering`.
const EXPLICIT_GROUP: u64 = 0;

/// The group of a writer on this node. Clones share it.
#[derive(Clone, Default)]
pub struct PushGroup {
    current: Arc<Mutex<Option<u64>>>,
    footprint: FootprintCell,
    is_on_one_host: bool,
}

impl PushGroup {
    /// Creates the group of a component, which works alone until [`Self::update`].
    #[must_use]
    pub fn new(setup: &Setup) -> Self {
        Self {
            current: Arc::default(),
            footprint: setup.services().get::<FootprintCell>().as_deref().cloned().unwrap_or_default(),
            is_on_one_host: setup.services().get::<Cluster>().is_some_and(|cluster| cluster.is_on_one_host()),
        }
    }

    /// Applies `enabled` of the `clustering` block, or the current footprint if there is no block.
    pub fn update(&self, is_enabled: Option<bool>) {
        *self.current.lock() = match is_enabled {
            Some(is_enabled) => is_enabled.then_some(EXPLICIT_GROUP),
            None => self.footprint.get().group(self.is_on_one_host).map(|group| group.0),
        };
    }

    /// Returns the group, unless this node works alone.
    #[must_use]
    pub fn get(&self) -> Option<u64> {
        *self.current.lock()
    }
}

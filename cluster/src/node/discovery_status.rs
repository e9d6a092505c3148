//! Lets a component that discovers its own keys report that its discovery is incomplete, and a writer
//! that it cannot deliver.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// A discovery that has not returned a complete result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IncompleteDiscovery {
    /// The ID of the component.
    pub component: String,
    /// Why the result is incomplete.
    pub cause: IncompleteCause,
    /// The number of targets that the component has nevertheless.
    pub targets: usize,
    /// What the component lacks.
    pub obstacle: Obstacle,
}

/// Why a discovery, or the test of a receiver, is incomplete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IncompleteCause {
    /// The first attempt is still running.
    Pending,
    /// An attempt failed with this message.
    Failed(String),
}

impl IncompleteCause {
    /// Returns whether an attempt has failed.
    #[must_use]
    pub const fn is_failure(&self) -> bool {
        matches!(self, Self::Failed(_))
    }

    /// Returns the text for logs and `/-/ready`.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::Pending => "no result yet",
            Self::Failed(message) => message,
        }
    }
}

/// What keeps a starting node from taking targets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// It does not know all targets.
    Discovery,
    /// It could not deliver their data.
    Delivery,
}

type Slot = Mutex<Option<IncompleteDiscovery>>;

/// The statuses of a node's components, one for each running component that reports one.
#[derive(Default)]
pub(super) struct DiscoveryStatuses(Mutex<Vec<Weak<Slot>>>);

impl DiscoveryStatuses {
    pub(super) fn register(&self, component: &str) -> DiscoveryStatus {
        let status = DiscoveryStatus { component: component.to_owned(), slot: Arc::default() };
        status.incomplete(&[], 0);
        let mut slots = self.0.lock();
        slots.retain(|slot| slot.strong_count() > 0);
        slots.push(Arc::downgrade(&status.slot));
        status
    }

    pub(super) fn incomplete(&self) -> Vec<IncompleteDiscovery> {
        self.0.lock().iter().filter_map(|slot| slot.upgrade()?.lock().clone()).collect()
    }
}

/// The discovery status of one component, from [`crate::Cluster::discovery_status`].
pub struct DiscoveryStatus {
    component: String,
    slot: Arc<Slot>,
}

impl DiscoveryStatus {
    /// Reports that the component has discovered all its targets, or does not share them with the cluster.
    pub fn complete(&self) {
        *self.slot.lock() = None;
    }

    /// Reports that the component has only `targets` targets so far. `errors` is empty while it is loading.
    pub fn incomplete(&self, errors: &[String], targets: usize) {
        let cause = if errors.is_empty() {
            IncompleteCause::Pending
        } else {
            IncompleteCause::Failed(errors.join("; "))
        };
        self.report(Obstacle::Discovery, cause, targets);
    }

    /// Reports that the component has yet to test whether it reaches its receiver.
    pub fn probing(&self) {
        self.report(Obstacle::Delivery, IncompleteCause::Pending, 0);
    }

    /// Reports that the component cannot reach a receiver that other nodes reach.
    pub fn cannot_deliver(&self, cause: String) {
        self.report(Obstacle::Delivery, IncompleteCause::Failed(cause), 0);
    }

    fn report(&self, obstacle: Obstacle, cause: IncompleteCause, targets: usize) {
        let component = self.component.clone();
        *self.slot.lock() = Some(IncompleteDiscovery { component, cause, targets, obstacle });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_is_listed_until_complete_or_dropped() {
        let statuses = DiscoveryStatuses::default();
        let status = statuses.register("a");
        assert_eq!(statuses.incomplete()[0].cause, IncompleteCause::Pending);
        status.complete();
        assert_eq!(statuses.incomplete(), []);
        status.incomplete(&["forbidden".to_owned()], 2);
        let listed = IncompleteDiscovery {
            component: "a".into(),
            cause: IncompleteCause::Failed("forbidden".into()),
            targets: 2,
            obstacle: Obstacle::Discovery,
        };
        assert_eq!(statuses.incomplete(), [listed]);
        drop(status);
        assert_eq!(statuses.incomplete(), []);
    }
}

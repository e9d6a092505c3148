//! The record that this node publishes about itself. Each field has one writer:
//!
//! | Field | Writer |
//! |---|---|
//! | `phase` | `join` |
//! | `identity.generation`, the name conflict | `join::name_conflict` |
//! | `state`, `ready`, `has_stalled` | `join::readiness` |
//! | `placement`, `load`, `targets`, `internal_keys`, `uncompared_keys` | `keys` |
//! | `side`, `is_seed` | `majority` |
//! | `left` | `leave` |
//! | `config_hash`, `full_config_hash`, `backlogs`, `key_ids` | The application |

use crate::{
    membership::Record,
    transport::wire::{Node, Nodes},
};

/// The record and its versions.
pub(super) struct OwnRecord {
    record: Record,
    /// The highest counter that was seen in the cluster.
    lamport: u64,
    /// The counter of the last version sent to peers.
    published: Option<u64>,
    /// Whether another process has this node's name. This is not published, because peers already know.
    name_conflict: bool,
}

impl OwnRecord {
    pub(super) fn new(record: Record) -> Self {
        Self { record, lamport: 0, published: None, name_conflict: false }
    }

    pub(super) fn get(&self) -> &Record {
        &self.record
    }

    /// Applies a change and creates a new version if the record differs. Returns whether it did.
    pub(super) fn change(&mut self, change: impl FnOnce(&mut Record)) -> bool {
        let before = self.record.clone();
        change(&mut self.record);
        let changed = self.record != before;
        if changed {
            self.lamport += 1;
            self.record.counter = self.lamport;
        }
        changed
    }

    /// Advances the Lamport time to a peer's counter, clamped so that a forged value cannot cause an
    /// overflow.
    pub(super) fn observe_counter(&mut self, counter: u64) {
        self.lamport = self.lamport.max(counter.min(u64::MAX / 4));
    }

    pub(super) fn lamport_time(&self) -> u64 {
        self.lamport
    }

    /// Returns a message that contains only this node's record.
    pub(super) fn to_message(&self) -> Nodes {
        Nodes { sender: Some(Node::from(&self.record)), lamport: self.lamport, ..Nodes::default() }
    }

    /// Like `to_message`, but returns each version only once.
    pub(super) fn unpublished(&mut self) -> Option<Nodes> {
        if self.published == Some(self.record.counter) {
            return None;
        }
        self.published = Some(self.record.counter);
        Some(self.to_message())
    }

    pub(super) fn has_name_conflict(&self) -> bool {
        self.name_conflict
    }

    /// Records that another process has this node's name. Returns whether the conflict is new.
    pub(super) fn begin_name_conflict(&mut self) -> bool {
        !std::mem::replace(&mut self.name_conflict, true)
    }

    /// Clears the name conflict. Returns whether there was one.
    pub(super) fn end_name_conflict(&mut self) -> bool {
        std::mem::take(&mut self.name_conflict)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_is_published_once_with_higher_counter() {
        let mut own = OwnRecord::new(Record::named("a"));
        assert!(own.unpublished().is_some() && own.unpublished().is_none());
        assert!(!own.change(|record| record.load = 0) && own.unpublished().is_none());
        own.observe_counter(41);
        assert!(own.change(|record| record.load = 1));
        assert_eq!(own.unpublished().and_then(|message| message.sender).map(|node| node.counter), Some(42));
    }

    #[test]
    fn peer_cannot_overflow_the_counter() {
        let mut own = OwnRecord::new(Record::named("a"));
        for load in 1..3 {
            let before = own.get().clone();
            own.observe_counter(u64::MAX);
            own.change(|record| record.load = load);
            assert!(own.get().supersedes(&before));
        }
    }
}

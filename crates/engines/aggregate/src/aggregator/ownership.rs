//! Gives the totals of rules without interval one writer.
//!
//! They belong to their target instead of a partition. In a network split, both sides can scrape that target,
//! and a total that starts from zero would alternate with the one that continues.

use model::Batch;

use super::Aggregator;
use crate::MIN_RETENTION;
use crate::first_stage::FirstStage;

/// What a node knows about other owners of the targets that the cluster has assigned to it.
#[derive(Clone, Copy, Default)]
pub(super) struct Rivals {
    /// Whether the node lacks a majority, so that any of its targets may have another owner.
    is_cut_off: bool,
    /// A lost node may write the totals of its targets until this time.
    lost_node_stops_at: i64,
}

impl Rivals {
    /// Whether another node may write the totals of a scrape. `has_state` is whether this node has them.
    pub(super) fn may_write(self, batch: &Batch, has_state: bool) -> bool {
        // The lower bound keeps a corrected clock from omitting totals for long.
        let overlap = self.lost_node_stops_at - MIN_RETENTION..self.lost_node_stops_at;

        batch.slot.is_some_and(|slot| slot.is_assigned)
            && (self.is_cut_off || !has_state && overlap.contains(&batch.timestamp))
    }
}

impl Aggregator {
    /// Sets whether this node lacks a majority. A change discards the totals of rules without interval,
    /// because other nodes may have restarted them from zero.
    pub fn set_cut_off(&mut self, is_cut_off: bool) {
        if std::mem::replace(&mut self.rivals.is_cut_off, is_cut_off) == is_cut_off {
            return;
        }

        for state in self.states.iter_mut().filter(|state| state.rule.has_scrape_total()) {
            state.first = FirstStage::default();
        }
    }

    /// Records that a lost node may only be cut off, and may then write its totals until `time`.
    pub fn set_lost_node_stop(&mut self, time: i64) {
        self.rivals.lost_node_stops_at = time;
    }
}

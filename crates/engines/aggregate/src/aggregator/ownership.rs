//! Gives the totals of rules without interval one writer.
//!
//! They belong to their target instead of a partition. In a network split, both sides can scrape that target,
//! and a total that starts from zero would alternate with the one that continues.

use model::source_state::SourceId;
use model::{Batch, Slot};

use super::{Aggregator, RuleState};
use crate::MIN_RETENTION;
use crate::first_stage::FirstStage;
use crate::stats::Problem;

/// The time in which its peers find a seed node that has restarted, and each target has one owner again.
/// Until then, a seed without join addresses and storage takes all targets.
const REUNION_TIME: i64 = 5000;

/// What a node knows about other owners of the targets that the cluster has assigned to it.
#[derive(Clone, Copy, Default)]
pub(super) struct Rivals {
    /// Whether the node lacks a majority, so that any of its targets may have another owner.
    is_cut_off: bool,
    /// A lost node may write the totals of its targets until this time.
    lost_node_stops_at: i64,
    /// Whether the cluster has ever assigned a target to this node. Other targets have no rivals.
    has_assigned_targets: bool,
}

impl Rivals {
    /// Records where the target of a scrape comes from.
    pub(super) fn record_scrape(&mut self, slot: Slot) {
        self.has_assigned_targets |= slot.is_assigned;
    }
}

impl Aggregator {
    /// Returns why a rule must omit the totals of a scrape, if another node may write them.
    pub(super) fn rival_for(&self, state: &RuleState, source: SourceId, batch: &Batch) -> Option<Problem> {
        if !state.rule.has_scrape_total() || batch.slot.is_none_or(|slot| !slot.is_assigned) {
            return None;
        }

        let has_state = state.first.has_source(source);
        // The lower bound keeps a corrected clock from omitting totals for long.
        let starts_before = |end: i64| !has_state && (end - MIN_RETENTION..end).contains(&batch.timestamp);

        if self.rivals.is_cut_off || starts_before(self.rivals.lost_node_stops_at) {
            Some(Problem::Incomplete)
        } else if self.settings.has_cluster && starts_before(self.started_at + REUNION_TIME) {
            Some(Problem::Transition)
        } else {
            None
        }
    }

    /// Whether the cluster has ever assigned a target to this node.
    #[must_use]
    pub fn has_assigned_targets(&self) -> bool {
        self.rivals.has_assigned_targets
    }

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

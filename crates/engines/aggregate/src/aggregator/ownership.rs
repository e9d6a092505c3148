//! Gives totals one writer where the lease of a partition does not. A total that starts from zero would
//! otherwise alternate with the one that continues.
//!
//! The totals of rules without interval belong to their target, which both sides of a network split can
//! scrape. And a seed node that restarts without storage takes all targets and partitions at once.

use std::ops::Range;

use model::source_state::SourceId;
use model::{Batch, Slot};

use super::{Aggregator, RuleState};
use crate::MIN_RETENTION;
use crate::first_stage::FirstStage;
use crate::stats::Problem;

/// The time in which the peers of a seed node that has restarted find it, and each key has one owner again.
const REUNION_TIME: i64 = 7000;

/// What a node knows about other owners of the targets that the cluster has assigned to it.
#[derive(Clone, Copy, Default)]
pub(super) struct Rivals {
    /// Whether the node lacks a majority, so that any of its targets may have another owner.
    is_cut_off: bool,
    /// A lost node may write the totals of its targets until this time.
    lost_node_stops_at: i64,
    /// Whether the cluster has ever assigned a target to this node. Other targets have no rivals.
    has_assigned_targets: bool,
    /// Whether the cluster has other members.
    pub(super) has_peers: bool,
}

impl Rivals {
    /// Records where the target of a scrape comes from.
    pub(super) fn record_scrape(&mut self, slot: Slot) {
        self.has_assigned_targets |= slot.is_assigned;
    }
}

impl Aggregator {
    /// Returns the period in which the peers of a previous process may still write its totals.
    pub(super) fn reunion(&self) -> Range<i64> {
        self.started_at..self.started_at + REUNION_TIME
    }

    /// Returns the time from which the totals of a partition without state have no other writer.
    pub(super) fn totals_start_at(&self, now: i64) -> i64 {
        let is_alone = self.settings.has_cluster && self.settings.is_clustered && !self.rivals.has_peers;
        let reunion = self.reunion();

        if is_alone && reunion.contains(&now) { reunion.end } else { now }
    }

    /// Returns why a rule must omit the totals of a scrape, if another node may write them.
    pub(super) fn rival_for(&self, state: &RuleState, source: SourceId, batch: &Batch) -> Option<Problem> {
        if !state.rule.has_scrape_total() || batch.slot.is_none_or(|slot| !slot.is_assigned) {
            return None;
        }

        let has_state = state.first.has_state_for(source, batch);
        // The lower bound keeps a corrected clock from omitting totals for long.
        let starts_before = |end: i64| !has_state && (end - MIN_RETENTION..end).contains(&batch.timestamp);

        if self.rivals.is_cut_off || starts_before(self.rivals.lost_node_stops_at) {
            Some(Problem::Incomplete)
        } else if self.settings.has_cluster && starts_before(self.reunion().end) {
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

//! The log of key moves. Thousands of keys can move at once, so moves are aggregated by source or destination
//! and logged periodically, with the number of missed slots.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;

use crate::ownership::{Name, Start, StartReason, StopReason};

/// The maximum number of log lines at a time. Further moves are logged as a total.
const MAX_LINES: usize = 32;
/// The number of entries that the move log retains.
const REMEMBERED: usize = 100;

/// The direction of a move.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Way {
    /// Handed over by a node.
    From(Name),
    /// Claimed while unowned, with the departed proposed owner if known.
    Free(Option<Name>),
    /// Returned after a node declined the handover.
    Back(Name),
    /// Handed over to a node.
    To(Name),
}

/// The totals of the moves in one direction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    /// The number of keys.
    pub keys: u64,
    /// Missed slots, summed over the keys whose previous slot is known.
    pub gap_slots: u64,
    /// The largest number of missed slots of one key.
    pub longest_gap: u64,
    /// The number of keys whose previous slot is unknown because their owner died.
    pub gap_unknown: u64,
}

/// Keys that came to this node at about the same time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Moved {
    /// When the move was logged.
    pub at: SystemTime,
    /// The component that the keys belong to.
    pub domain: Name,
    /// The direction of the move.
    pub way: Way,
    /// The totals.
    pub tally: Tally,
}

/// Recent moves, newest first. Clones share the log.
#[derive(Debug, Default, Clone)]
pub struct MoveLog(Arc<Mutex<VecDeque<Moved>>>);

impl MoveLog {
    /// Returns all entries.
    #[must_use]
    pub fn list(&self) -> Vec<Moved> {
        self.0.lock().iter().cloned().collect()
    }

    fn add(&self, moves: &BTreeMap<(Name, Way), Tally>) {
        let at = SystemTime::now();
        let mut log = self.0.lock();
        // The receiving node records outgoing keys, and keys without a previous owner are new rather than
        // moved.
        let is_told = |way: &Way| matches!(way, Way::From(_) | Way::Free(Some(_)));
        for ((domain, way), tally) in moves.iter().filter(|((_, way), _)| is_told(way)) {
            log.push_front(Moved { at, domain: domain.clone(), way: way.clone(), tally: *tally });
        }
        log.truncate(REMEMBERED);
    }
}

/// Moves that have not been logged yet, by domain and direction.
#[derive(Debug, Default)]
pub(super) struct Moves {
    untold: BTreeMap<(Name, Way), Tally>,
    pub(super) log: MoveLog,
}

impl Moves {
    /// Records that a key started on this node.
    pub(super) fn arrived(&mut self, start: &Start) {
        let way = match &start.reason {
            StartReason::Handover { from } => Way::From(from.clone()),
            StartReason::Free { left } => Way::Free(left.clone()),
            StartReason::Returned { by } => Way::Back(by.clone()),
            StartReason::Rescheduled => return,
        };
        let tally = self.untold.entry((start.domain.clone(), way)).or_default();
        tally.keys += 1;
        tally.gap_slots = tally.gap_slots.saturating_add(start.gap.unwrap_or(0));
        tally.longest_gap = tally.longest_gap.max(start.gap.unwrap_or(0));
        tally.gap_unknown += u64::from(start.gap.is_none());
    }

    /// Records that a key stopped on this node.
    pub(super) fn left(&mut self, domain: &Name, reason: &StopReason) {
        if let StopReason::Handover { to } = reason {
            self.untold.entry((domain.clone(), Way::To(to.clone()))).or_default().keys += 1;
        }
    }

    /// Logs the moves since the last call.
    pub(super) fn tell(&mut self) {
        let moves = std::mem::take(&mut self.untold);
        self.log.add(&moves);
        for ((component, way), tally) in moves.iter().take(MAX_LINES) {
            let targets = tally.keys;
            // Omit fields that are zero.
            let some = |number: u64| (number > 0).then_some(number);
            let (missed_scrapes, most_missed) = (some(tally.gap_slots), some(tally.longest_gap));
            match way {
                Way::From(from) => {
                    tracing::info!(%component, %from, targets, missed_scrapes, most_missed, "took over targets from another node");
                }
                Way::Back(node) => {
                    tracing::info!(%component, %node, targets, missed_scrapes, most_missed, "resumed targets after another node declined the handover");
                }
                Way::To(to) => {
                    tracing::info!(%component, %to, targets, "handed over targets to another node")
                }
                Way::Free(None) => {
                    tracing::info!(%component, targets, "claimed unowned targets")
                }
                Way::Free(Some(node)) => {
                    let unknown = some(tally.gap_unknown);
                    tracing::info!(%component, %node, targets, missed_scrapes, most_missed, unknown, "claimed the targets of a departed node");
                }
            }
        }
        if moves.len() > MAX_LINES {
            let targets: u64 = moves.values().skip(MAX_LINES).map(|tally| tally.keys).sum();
            tracing::info!(targets, "additional targets moved");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(reason: StartReason, gap: Option<u64>) -> Start {
        Start { domain: "d".into(), key: 1, first_slot: 1, reason, state: None, gap }
    }

    #[test]
    fn moves_are_aggregated_by_direction_with_missed_slots() {
        let mut moves = Moves::default();
        let from = |name: &str| StartReason::Handover { from: name.into() };
        for (reason, gap) in
            [(from("a"), Some(0)), (from("a"), Some(3)), (from("a"), Some(1)), (from("b"), Some(0))]
        {
            moves.arrived(&start(reason, gap));
        }
        let free = || StartReason::Free { left: Some("c".into()) };
        moves.arrived(&start(free(), None));
        moves.arrived(&start(free(), Some(2)));
        moves.arrived(&start(StartReason::Rescheduled, None));
        moves.left(&"d".into(), &StopReason::Handover { to: "a".into() });
        moves.left(&"d".into(), &StopReason::Undiscovered);
        let told: Vec<(Way, Tally)> =
            moves.untold.iter().map(|((_, way), tally)| (way.clone(), *tally)).collect();
        let tally =
            |keys, gap_slots, longest_gap, gap_unknown| Tally { keys, gap_slots, longest_gap, gap_unknown };
        assert_eq!(
            told,
            [
                (Way::From("a".into()), tally(3, 4, 3, 0)),
                (Way::From("b".into()), tally(1, 0, 0, 0)),
                (Way::Free(Some("c".into())), tally(2, 2, 2, 1)),
                (Way::To("a".into()), tally(1, 0, 0, 0)),
            ]
        );
        moves.tell();
        assert!(moves.untold.is_empty());
        let log = moves.log.list();
        assert_eq!(log.len(), 3, "outgoing keys must not be listed: {log:?}");
        for _ in 0..REMEMBERED {
            moves.arrived(&start(from("a"), None));
            moves.tell();
        }
        assert_eq!(moves.log.list().len(), REMEMBERED);
    }
}

//! The report exchange with one incarnation of a peer: what each side has received from the other.

use std::collections::BTreeSet;

use super::state::{Name, QuorumReport};
use super::timing::MIN_REPORT_INTERVAL_MS;

/// The state for one incarnation of a peer.
#[derive(Debug)]
pub(super) struct Contact {
    pub(super) generation: u64,
    /// The peer's last report number that this node acknowledges.
    pub(super) acknowledged: u64,
    /// The peer's last report number.
    pub(super) number: u64,
    /// When this node sent the last number that the peer echoed. The peer was in contact at or after that
    /// time.
    pub(super) echoed_ms: Option<u64>,
    /// The version of the peer's state that this node has, or 0 if none.
    pub(super) version: u64,
    lost: BTreeSet<(Name, u64)>,
    /// Whether the peer is waiting for a first response.
    awaiting_response: bool,
    /// When the last report was sent to it.
    sent_ms: Option<u64>,
    /// The version of this node's state last sent to the peer.
    sent_version: u64,
    peer_known_version: u64,
}

impl Contact {
    pub(super) fn new(generation: u64) -> Self {
        Self {
            generation,
            acknowledged: 0,
            number: 0,
            echoed_ms: None,
            version: 0,
            lost: BTreeSet::new(),
            awaiting_response: false,
            sent_ms: None,
            sent_version: 0,
            peer_known_version: 0,
        }
    }

    /// Returns whether a report is due: all peers are due, or this peer has never been sent one, is waiting
    /// for a response or lacks the current version.
    pub(super) fn is_due(&self, all_due: bool, version: u64, now_ms: u64) -> bool {
        let Some(sent_ms) = self.sent_ms else { return true };
        let changed = self.sent_version != version;
        all_due
            || self.needs_response(now_ms)
            || (changed && now_ms.saturating_sub(sent_ms) >= MIN_REPORT_INTERVAL_MS)
    }

    /// Returns whether the peer is waiting for a first response and was not sent a report just now.
    pub(super) fn needs_response(&self, now_ms: u64) -> bool {
        self.awaiting_response
            && self.sent_ms.is_none_or(|sent_ms| now_ms.saturating_sub(sent_ms) >= MIN_REPORT_INTERVAL_MS)
    }

    /// Records an outgoing report. Returns whether it must include the state of this version.
    pub(super) fn record_sent(&mut self, version: u64, now_ms: u64) -> bool {
        self.awaiting_response = false;
        self.sent_ms = Some(now_ms);
        self.sent_version = version;
        self.peer_known_version != version
    }

    /// Records a report with a new number. `echoed_ms` is when this node sent the number that the report
    /// echoes.
    pub(super) fn record_received(
        &mut self,
        report: &QuorumReport,
        echoed_ms: Option<u64>,
        considered_lost: bool,
    ) {
        self.awaiting_response = self.number == 0 || report.heard == 0;
        self.number = report.number;
        self.peer_known_version = report.known;
        if !considered_lost {
            self.acknowledged = report.number;
        }
        if echoed_ms.is_some() && echoed_ms >= self.echoed_ms {
            self.echoed_ms = echoed_ms;
            self.lost = report.lost.iter().cloned().collect();
        }
    }

    /// Returns the processes that the peer's last report listed as lost.
    pub(super) fn lost(&self) -> impl Iterator<Item = &(Name, u64)> {
        self.lost.iter()
    }

    /// Returns whether the peer considered a process lost at some time in the last `bound_ms`.
    pub(super) fn considers_lost(&self, process: &(Name, u64), now_ms: u64, bound_ms: u64) -> bool {
        self.echoed_ms.is_some_and(|at| now_ms.saturating_sub(at) <= bound_ms) && self.lost.contains(process)
    }
}

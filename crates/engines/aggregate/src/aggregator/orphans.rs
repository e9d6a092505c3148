//! Keeps the baselines of the targets whose leases a pause has ended.
//!
//! Such an *orphan* continues if the node gets its target back without state, because no peer has scraped it
//! then. Otherwise it [bridges](crate::target) the time until the first scrape of that peer: here if the
//! target returns, or else on the node that has it when the recovery ends.

use model::source_state::SourceId;

use super::Aggregator;
use super::exchange::REQUEST_BYTES;
use super::merge::Delivery;
use crate::codec::{Reader, Writer};
use crate::first_stage::decode_targets;

/// The rule hash of a delivery whose frames each have a source and its state.
pub(super) const ORPHANS: u64 = 2;
/// The time after a pause in which the node gets its targets back. Peers wait 15 s before they return them.
const RETURN_TIME: i64 = 20_000;
/// Peers never take over the targets of a node that is paused for at most this long.
const TOLERATED_PAUSE: i64 = 5000;

impl Aggregator {
    /// Whether a target of the last pause may not have been scraped again yet, here or on a peer.
    fn is_recovering(&self) -> bool {
        let pause = &self.pauses.last;
        let end = pause.end + RETURN_TIME + self.scrape_interval();

        !pause.is_empty() && self.pauses.active_at.is_some_and(|now| now < end)
    }

    /// Handles a source that stops or starts without state. Returns whether the last pause is the cause.
    pub(super) fn keep_orphan(&mut self, source: SourceId) -> bool {
        if !self.is_recovering() {
            return false;
        }

        let pause = self.pauses.last.clone();
        // A peer that was lost since then may have counted the same increases. If it is only paused, it can bridge
        // the time before its own first scrape.
        if self.attendance.lost_until() > pause.end {
            self.release_orphan(source);
            return false;
        }

        // If a peer has written a total after all, the older one would add its whole value to `rate()`.
        if pause.end - pause.start > TOLERATED_PAUSE {
            for state in self.states.iter_mut().filter(|state| state.rule.has_scrape_total()) {
                state.first.take_unscraped(source, pause.end);
            }
        }
        self.orphans.insert(source);
        true
    }

    fn release_orphan(&mut self, source: SourceId) {
        let resumed_at = self.pauses.last.end;
        let state = self.encode_by_rule(usize::MAX, |state| state.first.take_unscraped(source, resumed_at));
        self.released_orphans.extend(state.map(|state| (source, state)));
    }

    /// Removes the orphans when the recovery has ended. Returns a request for all peers with the removed ones.
    pub fn release_orphans(&mut self) -> Option<Vec<u8>> {
        if !self.is_recovering() {
            std::mem::take(&mut self.orphans).into_iter().for_each(|source| self.release_orphan(source));
        }
        if self.released_orphans.is_empty() {
            return None;
        }

        let mut request = self.start_request();
        let empty_bytes = request.0.len();
        for (source, state) in std::mem::take(&mut self.released_orphans) {
            if request.0.len() + state.len() <= REQUEST_BYTES {
                let mut entries = Writer::default();
                entries.source(source);
                entries.bytes(&state);
                Delivery::encode_attachment(ORPHANS, &entries.0, &mut request);
            }
        }
        (self.settings.is_clustered && request.0.len() > empty_bytes).then_some(request.0)
    }

    /// Applies the orphans of a peer to the targets that this node has. Returns `None` if they are malformed.
    pub(super) fn adopt_orphans(&mut self, delivery: &Delivery<'_>) -> Option<()> {
        for frame in &delivery.frames {
            let mut input = Reader(frame.entries);
            let source = input.source()?;
            let parts = self.split_by_rule(Some(input.bytes()?), |bytes, _| decode_targets(bytes));

            for (orphans, state) in parts.into_iter().zip(&mut self.states) {
                state.first.bridge(source, &mut orphans.unwrap_or_default());
            }
        }
        Some(())
    }
}

//! Tracks the payloads that a transfer has read at one time, until other nodes have accepted them.

use std::collections::BTreeSet;

use crate::Peers;
use crate::confirmation::{self, Unconfirmed};
use crate::deadline::Deadline;

/// What became of the payloads of a window, by their indices.
#[derive(Default)]
pub(crate) struct WindowProgress {
    /// Those that no node is known to have accepted.
    pub pending: Vec<usize>,
    pub accepted: Vec<usize>,
    /// The frames that got no response, and have pending payloads.
    pub unconfirmed: Vec<Unconfirmed>,
}

impl WindowProgress {
    /// Marks the payloads of unconfirmed frames as accepted if their nodes report that.
    pub async fn confirm(&mut self, peers: &impl Peers, deadline: Deadline) {
        let confirming = async { Ok(confirmation::confirm(peers, &mut self.unconfirmed).await) };
        let confirmed = BTreeSet::from_iter(deadline.wait_for(confirming).await.unwrap_or_default());

        self.accepted.extend(self.pending.extract_if(.., |index| confirmed.contains(index)));
    }

    /// Forgets the unconfirmed frames whose payloads other nodes have accepted since.
    pub fn forget_resent_frames(&mut self) {
        let pending = BTreeSet::from_iter(&self.pending);
        let is_resent = |frame: &mut Unconfirmed| !frame.payloads.iter().any(|index| pending.contains(index));

        confirmation::log_possible_duplicates(&Vec::from_iter(self.unconfirmed.extract_if(.., is_resent)));
    }
}

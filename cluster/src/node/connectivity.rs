//! Tracks whether this node's own network works. Components use this to distinguish an unreachable target
//! from an isolated node.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::membership::{
    Identity,
    table::{Liveness, Members},
};

/// How long a peer that was lost in silence counts towards the size of the cluster. After that it is presumed
/// dead, so this also bounds how long a node considers itself isolated.
const PARTITION_WINDOW: Duration = Duration::from_secs(120);

/// The state of this node's network during a past period, such as a failed scrape.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Connectivity {
    /// A majority of the cluster has been heard since the period ended, or the node has no peers.
    Confirmed,
    /// The next heartbeats have not arrived yet.
    Unconfirmed,
    /// The node has lost its majority. It is cut off, or its peers are dead.
    Isolated,
    /// The node was isolated and has rejoined peers that kept running, and that took over its keys.
    Rejoined,
}

#[derive(Default)]
struct State {
    /// The latest time since which a majority has been heard, or `None` without peers.
    majority_heard: Option<Instant>,
    /// The lost peers while there is no majority; otherwise empty.
    isolated_from: Vec<Identity>,
    rejoined_at: Option<Instant>,
}

/// Derives [`Connectivity`] from the member table. Clones share their state.
#[derive(Clone, Default)]
pub(super) struct ConnectivityTracker(Arc<Mutex<State>>);

impl ConnectivityTracker {
    pub(super) fn update(&self, members: &Members, now: Instant) {
        let mut heard = Vec::new();
        let mut lost = Vec::new();
        for (identity, liveness, at) in members.possibly_running(PARTITION_WINDOW, now) {
            heard.push(at);
            if liveness == Liveness::Lost {
                lost.push(identity.clone());
            }
        }

        // Together with this node, half of the peers (rounded up) are a majority.
        let peers = heard.len();
        let needed = peers.div_ceil(2);
        if peers - lost.len() >= needed {
            lost.clear();
        }

        let mut state = self.0.lock();
        if state.isolated_from.iter().any(|peer| members.liveness(peer) == Some(Liveness::Alive)) {
            state.rejoined_at = Some(now);
        }

        // Gossip about a lost peer may arrive before the peer rejoins, and must not confirm anything.
        if lost.is_empty() {
            state.majority_heard = (peers > 0).then(|| *heard.select_nth_unstable(peers - needed).1);
        }
        state.isolated_from = lost;
    }

    pub(super) fn during(&self, start: Instant, end: Instant) -> Connectivity {
        let state = self.0.lock();
        if state.rejoined_at.is_some_and(|at| at > start) {
            Connectivity::Rejoined
        } else if state.majority_heard.is_none_or(|at| at > end) {
            Connectivity::Confirmed
        } else if state.isolated_from.is_empty() {
            Connectivity::Unconfirmed
        } else {
            Connectivity::Isolated
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::{Record, table::Disconnect};

    const STEP: Duration = Duration::from_millis(500);

    struct Fixture {
        members: Members,
        tracker: ConnectivityTracker,
        failed_at: Instant,
        now: Instant,
    }

    impl Fixture {
        /// A node with `peers`, on which a scrape has just failed.
        fn new(peers: &[&str]) -> Self {
            let now = Instant::now();
            let mut members = Members::new(Record::named("me").identity, now);
            peers.iter().for_each(|peer| members.merge_direct(Record::named(peer), now));
            Self { members, tracker: ConnectivityTracker::default(), failed_at: now, now }
        }

        /// Advances the time while only `heard` send heartbeats.
        fn after(&mut self, seconds: u64, heard: &[&str]) -> Connectivity {
            for _ in 0..2 * seconds {
                self.now += STEP;
                let heartbeats = heard.iter().map(|peer| (Record::named(peer).identity, self.now));
                self.members.advance(heartbeats, self.now);
                self.tracker.update(&self.members, self.now);
            }
            self.tracker.during(self.failed_at, self.failed_at)
        }
    }

    #[test]
    fn heartbeats_from_majority_confirm_connectivity() {
        assert_eq!(Fixture::new(&[]).after(1, &[]), Connectivity::Confirmed);
        let mut node = Fixture::new(&["a", "b", "c", "d"]);
        assert_eq!(node.after(1, &["a"]), Connectivity::Unconfirmed);
        assert_eq!(node.after(1, &["a", "b"]), Connectivity::Confirmed);
    }

    #[test]
    fn healed_partition_invalidates_only_earlier_failures() {
        let mut node = Fixture::new(&["a", "b"]);
        assert_eq!(node.after(25, &[]), Connectivity::Isolated);
        assert_eq!(node.after(1, &["a", "b"]), Connectivity::Rejoined);
        node.failed_at = node.now;
        assert_eq!(node.after(1, &["a", "b"]), Connectivity::Confirmed);
    }

    #[test]
    fn silent_peers_are_eventually_presumed_dead() {
        let mut node = Fixture::new(&["a"]);
        assert_eq!(node.after(PARTITION_WINDOW.as_secs(), &[]), Connectivity::Isolated);
        assert_eq!(node.after(10, &[]), Connectivity::Confirmed);
    }

    #[test]
    fn peer_that_refuses_connections_is_not_counted() {
        let mut node = Fixture::new(&["a"]);
        node.members.record_disconnected(&Record::named("a").identity, Disconnect::ProcessGone, node.now);
        assert_eq!(node.after(1, &[]), Connectivity::Confirmed);
    }
}

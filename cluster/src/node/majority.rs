//! Determines which side of a network partition may do work that must never be done twice, under any policy.
//!
//! The voters are this node and the peers that may still be running. Only a majority removes a silent voter,
//! so a cluster can lose machines one after another, but a minority never becomes a majority by waiting.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use crate::{
    membership::table::{Liveness, Members},
    ownership::Name,
};

/// A lost voter is removed when the majority has been heard this long after it. This is two heartbeats, so
/// that peers which fall silent together stay voters together. A longer delay lets successive losses add up
/// to a majority.
const REMOVAL_DELAY: Duration = Duration::from_secs(6);

/// The last contact with a voter.
#[derive(Clone, Copy)]
struct Contact {
    heard_at: Instant,
    is_alive: bool,
}

/// The voters other than this node.
#[derive(Default)]
pub(super) struct Voters {
    peers: BTreeMap<Name, Contact>,
    /// The latest time since which a majority has been heard, or `None` if this node is one by itself.
    pub(super) majority_heard: Option<Instant>,
}

impl Voters {
    pub(super) fn update(&mut self, me: &Name, members: &Members, now: Instant) {
        // The member table forgets lost nodes after some minutes.
        let forgotten =
            self.peers.iter().filter(|(name, contact)| !contact.is_alive && members.get(name).is_none());
        let mut peers: BTreeMap<_, _> = forgotten.map(|(name, contact)| (name.clone(), *contact)).collect();

        for (identity, liveness, heard_at) in members.possibly_running(Duration::MAX, now) {
            // Gossip about a lost peer is no contact.
            let contact = match self.peers.get(&identity.name) {
                _ if liveness == Liveness::Alive => Contact { heard_at, is_alive: true },
                Some(known) => Contact { is_alive: false, ..*known },
                None => continue,
            };
            peers.insert(identity.name.clone(), contact);
        }

        self.peers = peers;
        self.count(me, now);
    }

    fn count(&mut self, me: &Name, now: Instant) {
        // The first name has an extra half vote, so that one of two equal sides continues.
        let first = self.peers.keys().next().filter(|first| *first < me).unwrap_or(me);
        let half_votes = |name: &Name| 2 + usize::from(name == first);

        let mut by_recency: Vec<_> =
            self.peers.iter().map(|(name, peer)| (peer.heard_at, half_votes(name))).collect();
        by_recency.sort_unstable();

        let mut collected = half_votes(me);
        self.majority_heard = None;
        while collected <= self.peers.len() + 1
            && let Some((heard_at, votes)) = by_recency.pop()
        {
            collected += votes;
            self.majority_heard = Some(heard_at);
        }

        let confirmed_at = self.majority_heard.unwrap_or(now);
        self.peers.retain(|_, peer| peer.is_alive || confirmed_at < peer.heard_at + REMOVAL_DELAY);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether the first node of `side` has a majority an hour after a split, and its other voters.
    fn after_split(side: &str, others: &str) -> (bool, usize) {
        let split = Instant::now();
        let now = split + Duration::from_secs(3600);
        let mut voters = Voters::default();
        for (names, heard_at) in [(&side[1..], now), (others, split)] {
            let contact = Contact { heard_at, is_alive: heard_at == now };
            voters.peers.extend(names.chars().map(|name| (name.to_string().into(), contact)));
        }

        voters.count(&side[..1].into(), now);
        (voters.majority_heard != Some(split), voters.peers.len())
    }

    #[test]
    fn exactly_one_side_continues_and_removes_the_other() {
        for (winner, loser) in [("a", "b"), ("bc", "a"), ("da", "bc"), ("cde", "ab")] {
            assert_eq!(after_split(winner, loser), (true, winner.len() - 1));
            assert_eq!(after_split(loser, winner), (false, winner.len() + loser.len() - 1));
        }
    }

    #[test]
    fn successive_losses_do_not_add_up() {
        let start = Instant::now();
        let mut voters = Voters::default();

        // Three of five nodes fall silent, nine seconds apart.
        for second in 0..=60 {
            for (name, lost_at) in [("a", 0), ("b", 9), ("c", 18), ("d", 60)] {
                let heard_at = start + Duration::from_secs(second.min(lost_at));
                let is_alive = second < lost_at + 7;
                if is_alive || voters.peers.contains_key(name) {
                    voters.peers.insert(name.into(), Contact { heard_at, is_alive });
                }
            }

            voters.count(&"e".into(), start + Duration::from_secs(second));
        }

        assert_eq!(voters.majority_heard, Some(start + Duration::from_secs(60)));
    }
}

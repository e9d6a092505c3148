//! Accepts a majority only if the nodes that form it are really there.
//!
//! The cluster eventually stops counting missing nodes: after `--cluster.forget-after`, or when discovery no
//! longer lists them. Neither proves that they have stopped, so the remaining nodes could become a second
//! writer of their totals. This module keeps counting them.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::{Cluster, Majority, State};
use tokio::time::Instant;

/// A stranded node trusts the reports of its peers after this time. Peers that were cut off together with it
/// have then noticed that too.
const SPONSOR_DELAY: Duration = Duration::from_secs(5);
/// A node that has waited this long for the nodes at its join addresses does not stop to expect them. In a
/// shorter time, discovery normally drops the addresses of a previous deployment.
const MAX_JOIN_WAIT: Duration = Duration::from_secs(300);

/// What this node currently knows about the cluster.
pub(super) struct Census {
    own_name: String,
    /// Whether this node has finished its search for peers.
    pub(super) has_joined: bool,
    majority: Majority,
    voters: BTreeSet<String>,
    seeds: BTreeSet<String>,
    present: BTreeSet<String>,
    /// The nodes that have disappeared without leaving.
    lost: BTreeSet<String>,
}

impl Census {
    pub(super) fn of(cluster: &Cluster) -> Self {
        // The fields are read in this order, so that a node that disappears meanwhile counts as lost.
        let majority = cluster.majority();
        let voters = cluster.voters().into_iter().collect();
        let seeds = cluster.seeds().into_iter().collect();
        let peers = cluster.peers();

        Self {
            own_name: cluster.node_name().to_owned(),
            has_joined: peers.iter().any(|peer| peer.is_self && peer.state != State::Viewer),
            majority,
            voters,
            seeds,
            present: peers.iter().filter(|peer| !peer.is_self).map(|peer| peer.name.clone()).collect(),
            lost: cluster.lost_nodes().into_iter().map(|node| node.name).collect(),
        }
    }
}

/// The peers that a process passes on to the next one.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Roll {
    pub(super) voters: BTreeSet<String>,
    /// The voters without a join address for their peers. One that is missing may have restarted without its
    /// storage, and is then a majority by itself.
    pub(super) seeds: BTreeSet<String>,
}

/// How far a node has come since its start.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The cluster has not reported a missing majority, so it has had no reason to presume anything.
    Starting,
    /// It waits for a majority, and no peer has appeared since this time.
    Joining(Instant),
    /// It has waited in vain for the nodes at its join addresses, whose names it does not know.
    Abandoned,
    Joined,
}

/// The voters of the last majority that this node was part of.
pub(super) struct Electorate {
    voters: BTreeSet<String>,
    /// Those that may be running beyond a partition.
    missing: BTreeSet<String>,
    /// See [`Roll::seeds`].
    seeds: BTreeSet<String>,
    missing_seeds: BTreeSet<String>,
    /// The number of peers at the last update.
    peer_count: usize,
    phase: Phase,
    /// Since when the voters that are present have been no majority.
    stranded_since: Option<Instant>,
}

impl Electorate {
    /// Starts with the voters of the previous process.
    pub(super) fn new(recalled: Roll) -> Self {
        Self {
            missing: recalled.voters.clone(),
            voters: recalled.voters,
            missing_seeds: recalled.seeds.clone(),
            seeds: recalled.seeds,
            peer_count: 0,
            phase: Phase::Starting,
            stranded_since: None,
        }
    }

    pub(super) fn roll(&self) -> Roll {
        let seeds = self.seeds.intersection(&self.voters).cloned().collect();
        Roll { voters: self.voters.clone(), seeds }
    }

    pub(super) fn missing_seeds(&self) -> impl Iterator<Item = &str> {
        self.missing_seeds.iter().map(String::as_str)
    }

    pub(super) fn missing(&self) -> impl Iterator<Item = &str> {
        self.missing.iter().map(String::as_str)
    }

    pub(super) fn is_stranded(&self) -> bool {
        self.stranded_since.is_some()
    }

    /// Follows the cluster. A sponsor is a peer that is established in the majority, whose voters may have
    /// changed while this node was cut off.
    pub(super) fn update(&mut self, census: &Census, has_sponsor: bool, now: Instant) {
        self.track_absences(census);
        self.track_seeds(census);
        self.track_join(census, now);

        let is_sponsored =
            has_sponsor && self.stranded_since.is_some_and(|since| now - since >= SPONSOR_DELAY);
        if self.phase != Phase::Starting && !is_sponsored && !self.has_majority(&census.own_name) {
            self.stranded_since.get_or_insert(now);
        } else if census.majority == Majority::Missing {
            self.stranded_since = None;
        } else {
            self.adopt(census);
        }
    }

    /// Accepts the cluster's voters.
    pub(super) fn adopt(&mut self, census: &Census) {
        self.voters.clone_from(&census.voters);
        self.missing = census.voters.difference(&census.present).cloned().collect();
        self.stranded_since = None;

        self.seeds.clear();
        self.missing_seeds.retain(|name| census.seeds.contains(name));
        self.track_seeds(census);

        // Until it has found its peers, a starting node is a majority by itself.
        if census.majority != Majority::Missing
            && (self.phase != Phase::Starting || !census.present.is_empty())
        {
            self.phase = Phase::Joined;
        }
    }

    fn track_absences(&mut self, census: &Census) {
        self.missing.retain(|name| !census.present.contains(name));

        let absent: Vec<String> = self.voters.difference(&census.present).cloned().collect();
        for name in absent {
            if census.voters.contains(&name) || census.lost.contains(&name) {
                self.missing.insert(name);
            } else if !self.missing.contains(&name) {
                // It has left gracefully.
                self.voters.remove(&name);
            }
        }
    }

    fn track_seeds(&mut self, census: &Census) {
        // The cluster can forget a seed as soon as it has lost it, so the previous ones count too.
        let lost = self.seeds.union(&census.seeds).filter(|name| census.lost.contains(*name));
        self.missing_seeds.extend(lost.cloned());
        self.missing_seeds.retain(|name| !census.present.contains(name));

        self.seeds = census.seeds.union(&self.missing_seeds).cloned().collect();
    }

    fn track_join(&mut self, census: &Census, now: Instant) {
        let has_new_peer =
            census.present.len() > std::mem::replace(&mut self.peer_count, census.present.len());

        self.phase = match self.phase {
            Phase::Starting if census.majority == Majority::Missing => Phase::Joining(now),
            // The search for peers can outlast `--cluster.forget-after`.
            Phase::Starting if census.has_joined && census.present.is_empty() => Phase::Joining(now),
            Phase::Joining(_) | Phase::Abandoned if has_new_peer => Phase::Joining(now),
            Phase::Joining(since) if now - since >= MAX_JOIN_WAIT => Phase::Abandoned,
            unchanged => unchanged,
        };
    }

    fn has_majority(&self, own_name: &str) -> bool {
        let present = 1 + self.voters.len() - self.missing.len();

        // As in the cluster, the first name breaks a tie. Peers of a previous process may have removed it.
        let first = self.voters.first().filter(|first| first.as_str() < own_name);
        let wins_tie = self.phase == Phase::Joined && first.is_none_or(|first| !self.missing.contains(first));

        let has_most_votes = present + usize::from(wins_tie) > self.missing.len();
        has_most_votes && self.missing_seeds.is_empty() && self.phase != Phase::Abandoned
    }
}

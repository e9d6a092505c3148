//! Decides whether this node may aggregate. In a network partition, both sides can scrape all targets and
//! claim all partitions, but a total must have one writer.

use std::time::Duration;

use aggregate::{Aggregator, Participation};
use cluster::{Cluster, Majority};
use tokio::time::Instant;

use super::electorate::{Census, Electorate, Roll};

/// Writes pause when no majority was heard for this long. Heartbeats are at most 3 s apart.
const DOUBT_AFTER: Duration = Duration::from_secs(4);
/// A node that is cut off has stopped writing this long after its last heartbeat: one more heartbeat
/// interval, and [`DOUBT_AFTER`].
const LAST_WRITE_AFTER: Duration = Duration::from_secs(7);
/// The time in which each target has one owner again after a partition has healed.
const REJOIN_TIME: Duration = Duration::from_secs(10);
/// The maximum number of missing nodes in the health message.
const MAX_LISTED_NODES: usize = 5;

/// The node's relation to the majority of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Relation {
    /// It has had the majority since this time.
    Connected(Instant),
    /// The node keeps its state, but does not write.
    InDoubt,
    /// The node holds no partitions and contributes no samples, at least until this time.
    Excluded(Instant),
}

/// What the peers have recently reported.
#[derive(Clone, Copy, Default)]
pub(super) struct PeerReports {
    pub(super) has_established: bool,
    pub(super) has_stranded: bool,
}

impl PeerReports {
    pub(super) fn of(aggregator: &Aggregator) -> Self {
        Self {
            has_established: aggregator.has_peer_with(Participation::Established),
            has_stranded: aggregator.has_peer_with(Participation::Stranded),
        }
    }
}

/// Whether this node may aggregate.
pub(super) struct Standing {
    relation: Relation,
    /// Whether the node has taken part in the cluster's work. Until then, it shares no target with any node.
    has_worked: bool,
    pub(super) electorate: Electorate,
    /// Whether the user accepts the cluster's presumption that missing nodes have stopped.
    pub(super) forgets_lost_nodes: bool,
}

impl Standing {
    /// Starts with the voters of the previous process.
    pub(super) fn new(recalled: Roll) -> Self {
        Self {
            relation: Relation::Connected(Instant::now()),
            has_worked: false,
            electorate: Electorate::new(recalled),
            forgets_lost_nodes: false,
        }
    }

    /// Follows the cluster, which is `None` without clustering.
    pub(super) fn update(&mut self, cluster: Option<&Cluster>, peers: PeerReports) {
        let now = Instant::now();
        let Some(cluster) = cluster else {
            self.relation = Relation::Connected(now);
            return;
        };

        let census = Census::of(cluster);
        if self.forgets_lost_nodes {
            self.electorate.adopt(&census);
        } else {
            self.electorate.update(&census, peers.has_established, now);
        }

        // A new node does not know the voters that a stranded peer misses.
        let follows_stranded_peer = peers.has_stranded
            && !peers.has_established
            && self.participation() != Participation::Established;
        let majority = if self.electorate.is_stranded() || follows_stranded_peer {
            Majority::Missing
        } else {
            cluster.majority()
        };

        self.follow(majority, now);
        self.has_worked |= census.has_joined;
    }

    fn follow(&mut self, majority: Majority, now: Instant) {
        self.relation = match (self.relation, majority) {
            (_, Majority::Missing) => Relation::Excluded(now + REJOIN_TIME),
            // A starting node lacks the majority for a moment if its first peer is starting too.
            (Relation::Excluded(until), _) if now < until && self.has_worked => self.relation,
            (_, Majority::Held { silence }) if silence >= DOUBT_AFTER => Relation::InDoubt,
            (Relation::Connected(_), _) => self.relation,
            _ => Relation::Connected(now),
        };
    }

    pub(super) fn may_write(&self) -> bool {
        matches!(self.relation, Relation::Connected(_))
    }

    pub(super) fn participation(&self) -> Participation {
        match self.relation {
            Relation::Connected(since) if since.elapsed() >= REJOIN_TIME => Participation::Established,
            Relation::Connected(_) | Relation::InDoubt => Participation::Active,
            Relation::Excluded(_) if self.electorate.is_stranded() => Participation::Stranded,
            Relation::Excluded(_) => Participation::Excluded,
        }
    }

    /// Returns the health message if the node is excluded.
    pub(super) fn describe_exclusion(&self) -> Option<String> {
        let Relation::Excluded(until) = self.relation else { return None };

        // Each update postpones the end for as long as the majority is missing.
        if until.saturating_duration_since(Instant::now()) < REJOIN_TIME - Duration::from_secs(1) {
            return Some(
                "not aggregating yet, because this node had lost contact with the majority of its cluster; it \
                 resumes within 10 s"
                    .to_owned(),
            );
        }

        let remedy = if self.forgets_lost_nodes {
            "Nodes that are gone stop counting when peer discovery drops them, or after --cluster.forget-after"
        } else {
            "If they are gone for good, set forget_lost_nodes = true in the clustering block"
        };

        Some(format!("not aggregating, because {}. {remedy}", self.describe_missing_nodes()))
    }

    fn describe_missing_nodes(&self) -> String {
        let seeds: Vec<&str> = self.electorate.missing_seeds().take(MAX_LISTED_NODES).collect();
        if !seeds.is_empty() {
            return format!(
                "nodes without a join address for their peers are missing, and may have restarted alone; start or \
                 reconnect {}, and list all nodes in their --cluster.join-addresses",
                seeds.join(", ")
            );
        }

        let missing: Vec<&str> = self.electorate.missing().take(MAX_LISTED_NODES).collect();
        let nodes = if missing.is_empty() {
            "the nodes at its join addresses, or those that its peers miss".to_owned()
        } else {
            missing.join(", ")
        };
        format!("this node has lost contact with the majority of its cluster; start or reconnect {nodes}")
    }
}

/// Returns how much longer a lost node may write, if it was only cut off. A refused connection moves its
/// partitions at once, possibly before it has noticed anything.
pub(super) fn time_until_lost_nodes_stop(cluster: &Cluster) -> Duration {
    let lost = cluster.lost_nodes();
    lost.iter().map(|node| LAST_WRITE_AFTER.saturating_sub(node.silent_for)).max().unwrap_or(Duration::ZERO)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_has_worked_waits_after_it_has_found_the_majority() {
        for has_worked in [false, true] {
            let mut standing = Standing { has_worked, ..Standing::new(Roll::default()) };
            let now = Instant::now();

            standing.follow(Majority::Missing, now);
            assert!(standing.participation().is_excluded());

            standing.follow(Majority::Held { silence: Duration::ZERO }, now + Duration::from_secs(1));
            assert_eq!(standing.participation().is_excluded(), has_worked);
        }
    }
}

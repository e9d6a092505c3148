//! Records lost nodes for status queries. Each is kept for an hour, or until it returns or leaves gracefully.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::peer::Peer;
use crate::{
    membership::{Backlogs, table::Change},
    ownership::Name,
};

/// How long a lost node is remembered.
const RETENTION: Duration = Duration::from_secs(3600);

/// The maximum number of remembered nodes, since a peer may invent nodes. The latest are kept.
const MAX_LOST: usize = 256;

/// A node that disappeared without leaving gracefully.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostNode {
    /// Its name.
    pub name: String,
    /// Its address.
    pub addr: SocketAddr,
    /// The time since this node declared it lost.
    pub ago: Duration,
    /// The time since its last sign of life.
    pub silent_for: Duration,
    /// Its queues that were behind.
    pub backlogs: Backlogs,
}

impl LostNode {
    /// Returns whether its process may still exist. A node that is lost sooner has refused connections.
    #[must_use]
    pub fn may_be_paused(&self) -> bool {
        self.silent_for.saturating_sub(self.ago) > Duration::from_secs(5)
    }
}

/// The last known state of a lost node.
struct Loss {
    addr: SocketAddr,
    at: Instant,
    last_heard: Instant,
    backlogs: Backlogs,
}

/// The recently lost nodes.
#[derive(Default)]
pub(super) struct LostNodes(Mutex<BTreeMap<Name, Loss>>);

impl LostNodes {
    /// Applies a membership change.
    pub(super) fn record(&self, change: &Change, now: Instant) {
        let mut lost = self.0.lock();
        match change {
            Change::Lost { identity, last_heard, backlogs, .. } => {
                let loss = Loss {
                    addr: identity.addr,
                    at: now,
                    last_heard: *last_heard,
                    backlogs: backlogs.clone(),
                };
                lost.insert(identity.name.clone(), loss);
            }
            Change::Left(identity) => {
                lost.remove(&identity.name);
            }
            Change::Joined(_) | Change::Replaced { .. } | Change::Updated(_) | Change::Superseded(_) => {}
        }

        if lost.len() > MAX_LOST
            && let Some(oldest) = lost.iter().min_by_key(|(_, loss)| loss.at).map(|(name, _)| name.clone())
        {
            lost.remove(&oldest);
        }
    }

    /// Removes the nodes that are among the published `peers`.
    ///
    /// The peers are published some time after a join. If the join itself removed a node, it would be in
    /// neither list meanwhile, and newer samples would not wait for its backlog.
    pub(super) fn remove_returned(&self, peers: &[Peer]) {
        let mut lost = self.0.lock();
        for peer in peers.iter().filter(|peer| !peer.is_self) {
            lost.remove(peer.name.as_str());
        }
    }

    /// Returns the nodes lost within the last hour, ordered by name.
    pub(super) fn list(&self, now: Instant) -> Vec<LostNode> {
        let mut lost = self.0.lock();
        lost.retain(|_, loss| now.duration_since(loss.at) < RETENTION);
        lost.iter()
            .map(|(name, loss)| LostNode {
                name: name.to_string(),
                addr: loss.addr,
                ago: now.duration_since(loss.at),
                silent_for: now.duration_since(loss.last_heard),
                backlogs: loss.backlogs.clone(),
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::Identity;

    fn identity(name: &str) -> Identity {
        Identity { name: name.into(), generation: 1, addr: "10.0.0.1:1".parse().unwrap() }
    }

    fn names(lost: &LostNodes, now: Instant) -> Vec<(String, u64)> {
        lost.list(now).into_iter().map(|node| (node.name, node.ago.as_secs())).collect()
    }

    #[test]
    fn lost_node_is_listed_for_an_hour_or_until_it_leaves() {
        let lost = LostNodes::default();
        let start = Instant::now();
        for name in ["a", "b"] {
            lost.record(
                &Change::Lost {
                    identity: identity(name),
                    reason: "",
                    last_heard: start,
                    backlogs: Backlogs::Unknown,
                },
                start,
            );
        }
        lost.record(&Change::Left(identity("b")), start);
        lost.record(&Change::Updated(identity("a")), start);
        assert_eq!(names(&lost, start + Duration::from_secs(40)), [("a".to_owned(), 40)]);
        assert_eq!(names(&lost, start + RETENTION), []);
    }

    #[test]
    fn only_latest_lost_nodes_are_kept() {
        let lost = LostNodes::default();
        let start = Instant::now();
        for index in 0..2 * MAX_LOST {
            lost.record(
                &Change::Lost {
                    identity: identity(&format!("{index:04}")),
                    reason: "",
                    last_heard: start,
                    backlogs: Backlogs::Unknown,
                },
                start + Duration::from_millis(index as u64),
            );
        }
        let listed = lost.list(start + Duration::from_secs(1));
        assert_eq!((listed.len(), &*listed[0].name), (MAX_LOST, "0256"));
    }
}

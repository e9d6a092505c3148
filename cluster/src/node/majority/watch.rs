//! The majority as a component sees it: whether it may write now, and what it must do with its state.

use std::{path::PathBuf, time::Duration};

use tokio::time::Instant;

use super::{MajorityTracker, voter_file::VoterFile};
use crate::ownership::Name;

/// Writes pause when no majority was heard for this long. Heartbeats are at most 3 s apart.
const DOUBT_AFTER: Duration = Duration::from_secs(4);
/// A node that is cut off has stopped writing this long after its last heartbeat: one more heartbeat
/// interval, and [`DOUBT_AFTER`].
pub(in crate::node) const LAST_WRITE_AFTER: Duration = Duration::from_secs(7);
/// The time in which each key has one owner again after a network split has healed.
const REJOIN_TIME: Duration = Duration::from_secs(10);

/// Whether a node belongs to the majority of its cluster. At most one side of a network split does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Majority {
    /// The node may write.
    Held,
    /// A split may have just begun. The node must not write, but its state is still valid.
    InDoubt,
    /// Nodes that this one cannot reach may have the majority.
    Missing,
    /// The node has the majority again, but may share keys with the other side for up to 10 s.
    Rejoining,
}

impl Majority {
    /// Whether other nodes may be doing the work of this one, which makes its state invalid.
    #[must_use]
    pub fn is_lost(self) -> bool {
        matches!(self, Self::Missing | Self::Rejoining)
    }
}

/// How a node without a majority treats the missing nodes. It cannot distinguish a crash from a firewall.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LostNodePolicy {
    /// They count until they return.
    Wait,
    /// They stop counting when the join addresses no longer list them, or after `--cluster.forget-after`.
    Forget,
}

/// The result of [`Cluster::watch_majority`](crate::Cluster::watch_majority). Its policy applies until it is
/// dropped.
pub struct MajorityWatch {
    tracker: MajorityTracker,
    policy: LostNodePolicy,
    file: VoterFile,
    rejoined_at: Instant,
}

impl MajorityWatch {
    pub(in crate::node) fn new(
        tracker: MajorityTracker,
        policy: LostNodePolicy,
        path: PathBuf,
        node_name: &str,
    ) -> Self {
        let file = VoterFile::open(path, node_name);

        let mut tracking = tracker.0.lock();
        tracking.policies.push(policy);
        if let Some(expected) = &mut tracking.expected {
            expected.recall(file.stored().cloned());
        }
        drop(tracking);

        Self { tracker, policy, file, rejoined_at: Instant::now() }
    }

    /// Returns the current policy.
    #[must_use]
    pub fn policy(&self) -> LostNodePolicy {
        self.policy
    }

    /// Replaces the policy.
    pub fn set_policy(&mut self, policy: LostNodePolicy) {
        let previous = std::mem::replace(&mut self.policy, policy);

        if let Some(entry) = self.tracker.0.lock().policies.iter_mut().find(|entry| **entry == previous) {
            *entry = policy;
        }
    }

    /// Returns the current state, and stores changed voters in the background. Call it several times per
    /// second, or a short loss of the majority goes unnoticed.
    pub fn poll(&mut self) -> Majority {
        let now = Instant::now();
        let tracking = self.tracker.0.lock();
        self.file.update(tracking.names());

        match tracking.silence(self.policy) {
            None => {
                // A starting node lacks the majority for a moment if its first peer is starting too.
                if tracking.has_worked {
                    self.rejoined_at = now + REJOIN_TIME;
                }
                Majority::Missing
            }
            Some(_) if now < self.rejoined_at => Majority::Rejoining,
            Some(silence) if silence >= DOUBT_AFTER => Majority::InDoubt,
            Some(_) => Majority::Held,
        }
    }

    /// Returns the sorted names of the peers that count, including missing ones.
    #[must_use]
    pub fn voters(&self) -> Vec<String> {
        self.tracker.0.lock().names().iter().map(Name::to_string).collect()
    }

    /// Stores the final voters, so that the next process does not wait for peers that have left too.
    pub async fn close(mut self) {
        self.file.wait().await;

        let voters = self.tracker.0.lock().names();
        self.file.update(voters);
        self.file.wait().await;
    }
}

impl Drop for MajorityWatch {
    fn drop(&mut self) {
        let policies = &mut self.tracker.0.lock().policies;

        if let Some(position) = policies.iter().position(|policy| *policy == self.policy) {
            policies.swap_remove(position);
        }
    }
}

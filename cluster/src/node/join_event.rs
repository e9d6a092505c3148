//! Events that report the progress of joining, for the application to display.

use std::net::SocketAddr;

use crate::transport::Step;

/// A step of joining. A failure is reported once until it changes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum JoinEvent {
    /// A join address was resolved.
    Resolved {
        /// The join address as it was given.
        address: String,
        /// The resolved addresses.
        addrs: Vec<SocketAddr>,
    },
    /// A peer admitted this node.
    Reached {
        /// The peer's address.
        addr: SocketAddr,
        /// The peer's name.
        name: String,
    },
    /// A peer or a join address failed.
    Failed {
        /// The join address, or the peer's socket address.
        peer: String,
        /// The step at which it failed.
        step: Step,
        /// The observed failure.
        cause: String,
        /// The suggested remedy.
        remedy: String,
    },
    /// This node remains a viewer and retries at most 2 s apart. Emitted when the list changes.
    Waiting {
        /// Join addresses at which an unreached peer may exist.
        unaccounted: Vec<String>,
    },
    /// This node is part of a cluster. Emitted once its own configuration is known too.
    Ring {
        /// Live nodes, this node included.
        nodes: usize,
        /// The number of live nodes that have loaded the same configuration as this node.
        same_config: usize,
        /// Whether this node starts a new cluster, alone or with others that were starting too.
        new_cluster: bool,
    },
    /// A new cluster is below the minimum size for starting work.
    BelowSize {
        /// Participants, this node included.
        participants: usize,
        /// The minimum number of participants.
        wanted: usize,
    },
    /// This node now takes its share of the keys.
    Admitting,
    /// Another process took over this node's name, so this node searches for its cluster again.
    Superseded {
        /// How the conflict was detected.
        cause: String,
    },
}

impl JoinEvent {
    /// Returns the problem that this event reports, if any.
    pub(crate) fn problem(&self) -> Option<String> {
        match self {
            Self::Failed { peer, step, cause, remedy } => {
                Some(format!("{peer} failed at step {}: {cause}; {remedy}", step.as_str()))
            }
            Self::BelowSize { participants, wanted } => {
                Some(format!("the cluster has {participants} of the required {wanted} nodes"))
            }
            Self::Superseded { cause } => Some(format!("this node lost its name in the cluster: {cause}")),
            _ => None,
        }
    }

    /// Returns whether this event clears an earlier problem.
    pub(crate) fn is_progress(&self) -> bool {
        matches!(self, Self::Reached { .. } | Self::Ring { .. } | Self::Admitting)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_is_a_problem_until_progress() {
        let failed = JoinEvent::Failed {
            peer: "a:1".into(),
            step: Step::Name,
            cause: "another name".into(),
            remedy: "rename".into(),
        };
        assert_eq!(failed.problem().as_deref(), Some("a:1 failed at step name: another name; rename"));
        assert!(!failed.is_progress());
        let resolved = JoinEvent::Resolved { address: "a:1".into(), addrs: Vec::new() };
        assert!(
            resolved.problem().is_none() && !resolved.is_progress(),
            "a resolved address must not clear the problem"
        );
        assert!(JoinEvent::Admitting.is_progress());
    }
}

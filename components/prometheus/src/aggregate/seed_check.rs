//! Reports a seed node: one that has peers, but no join address that leads to them.
//!
//! If it restarts without its storage while it is cut off, it observes the same as the first node of a new
//! cluster, and writes all totals. Its peers therefore stop aggregating while it is missing.

use std::time::Duration;

use cluster::{Cluster, JoinScope};
use tokio::time::Instant;

/// How long DNS may take to list a new peer, as for the first pod of a StatefulSet.
const DNS_DELAY: Duration = Duration::from_secs(60);

const WARNING: &str = "this node has peers, but no join address for them, so they will stop aggregating \
    while it is crashed or cut off; list all nodes in --cluster.join-addresses";

/// Follows whether this node is a seed.
#[derive(Default)]
pub(super) struct SeedCheck {
    /// Since when it has had peers that it does not list.
    unlisted_since: Option<Instant>,
    is_reported: bool,
}

impl SeedCheck {
    /// Returns the warning, and logs it when it appears. `cluster` is `None` if no rule needs a majority.
    pub(super) fn update(&mut self, cluster: Option<&Cluster>, component_id: &str) -> Option<&'static str> {
        let scope = cluster.filter(|cluster| cluster.peers().len() > 1).map(Cluster::join_scope);
        let grace_period = match scope {
            Some(JoinScope::Unconfigured) => Duration::ZERO,
            // Only a later lookup shows that the peers are not listed.
            Some(JoinScope::OnlyThisNode(interval)) => DNS_DELAY.saturating_add(interval.saturating_mul(2)),
            _ => {
                *self = Self::default();
                return None;
            }
        };

        if self.unlisted_since.get_or_insert_with(Instant::now).elapsed() < grace_period {
            return None;
        }

        if !std::mem::replace(&mut self.is_reported, true) {
            tracing::warn!(component_id, "{WARNING}");
        }
        Some(WARNING)
    }
}

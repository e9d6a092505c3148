//! Leader election for work that one node performs for the whole cluster, such as updating an external
//! system.

use super::cluster::Cluster;
use crate::{
    claims::{ClaimEvent, Claims, KeyKind, Lease},
    ownership::KeySpec,
};

/// The only key of such a component.
const LEADER_KEY: KeySpec = KeySpec { key: 1, interval_ms: 1000 };

/// Tracks whether this node is the leader for a component. Without a cluster it always becomes the leader.
pub struct Leadership {
    claims: Claims,
    lease: Option<Lease>,
}

impl Leadership {
    /// Claims the leadership for the component with this ID, which is the same on all nodes.
    #[must_use]
    pub fn new(cluster: Option<&Cluster>, component: &str) -> Self {
        let claims =
            cluster.map_or_else(|| Claims::standalone(component), |cluster| cluster.claims(component));
        Self::claim(claims, LEADER_KEY)
    }

    /// Like [`Self::new`], but only the nodes with the same `group` compete, so each group has a leader.
    #[must_use]
    pub fn in_group(cluster: &Cluster, component: &str, group: u64) -> Self {
        let claims = cluster.claims(component);
        claims.allow_different_keys(true);
        Self::claim(claims, KeySpec { key: group, ..LEADER_KEY })
    }

    fn claim(claims: Claims, key: KeySpec) -> Self {
        claims.set_kind(KeyKind::Leader);
        claims.set_keys(vec![key]);
        Self { claims, lease: None }
    }

    /// Returns whether this node is the leader. Check this immediately before doing the work.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.lease.as_ref().is_some_and(Lease::is_held)
    }

    /// Waits until this node gains or loses the leadership. Cancel-safe.
    pub async fn changed(&mut self) {
        match self.claims.next_event().await {
            Some(ClaimEvent::Start(start)) => {
                start.lease.set_continuous();
                self.lease = Some(start.lease);
            }
            // Dropping the event's handover lets the next node begin.
            Some(ClaimEvent::Stop(_)) => self.lease = None,
            None => {
                self.lease = None;
                std::future::pending::<()>().await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn standalone_node_becomes_leader() {
        let mut leadership = Leadership::new(None, "mimir.rules.kubernetes.x");
        assert!(!leadership.is_leader());
        leadership.changed().await;
        assert!(leadership.is_leader());
    }
}

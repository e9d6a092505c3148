//! Reports rejected streams and dropped messages. Each is counted, and logged with a remedy once per address
//! and reason. The state for this is bounded regardless of the number of clients.

use std::{borrow::Cow, collections::HashMap, net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{Local, Reason, frame::Kind, handshake::Refused};
use crate::membership::Identity;

/// How long a repeated violation by the same peer is not logged again as a warning.
const QUIET: Duration = Duration::from_secs(3600);

/// The maximum number of remembered violations.
const MAX_REMEMBERED: usize = 1024;

/// The peer's address and the reason.
type Offence = (String, Cow<'static, str>);

/// Counts violations and logs each once. Clones share the state.
#[derive(Clone, Default)]
pub(crate) struct Refusals {
    logged: Arc<Mutex<HashMap<Offence, Instant>>>,
}

impl Refusals {
    /// Reports a stream that was rejected, or closed because of a protocol violation.
    pub(crate) fn refused(&self, local: &Local, remote: Option<SocketAddr>, refused: &Refused) {
        local.metrics.rejected(refused.reason).inc();
        let (name, claimed_addr) = match &refused.claimed {
            Some((name, addr)) => (name.as_str(), Some(*addr)),
            None => ("unknown", None),
        };
        let address = shown(remote.or(claimed_addr));
        let reason = refused.reason.as_str();
        if refused.reason == Reason::Unavailable || !self.first(address.clone(), reason.into()) {
            tracing::debug!(%address, node = name, reason, "rejected a peer again");
            return;
        }
        tracing::warn!(%address, node = name, reason, cause = %refused.detail, remedy = refused.reason.remedy(), "rejected a peer");
    }

    /// Reports a peer's message that was dropped.
    pub(crate) fn unread(&self, local: &Local, peer: &Identity, kind: Kind, cause: &dyn std::fmt::Display) {
        local.metrics.unread(kind).inc();
        let address = shown(Some(peer.addr));
        if !self.first(address.clone(), format!("{kind:?}").into()) {
            tracing::debug!(%address, node = %peer.name, ?kind, %cause, "dropped a peer's message again");
            return;
        }
        let remedy = Reason::Protocol.remedy();
        tracing::warn!(%address, node = %peer.name, ?kind, %cause, remedy, "dropped a peer's message");
    }

    fn first(&self, address: String, reason: Cow<'static, str>) -> bool {
        let now = Instant::now();
        let mut logged = self.logged.lock();
        logged.retain(|_, instant| now.duration_since(*instant) < QUIET);
        if logged.len() >= MAX_REMEMBERED {
            // With this many distinct clients, stop logging. The counter still records them.
            return false;
        }
        logged.insert((address, reason), now).is_none()
    }
}

/// Formats only the IP address, because each connection has its own port.
fn shown(address: Option<SocketAddr>) -> String {
    address.map_or_else(|| "unknown".to_owned(), |address| address.ip().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn violation_is_logged_once_per_peer_and_reason_per_hour() {
        let refusals = Refusals::default();
        assert!(refusals.first("10.0.0.1".into(), "key".into()));
        assert!(!refusals.first("10.0.0.1".into(), "key".into()));
        assert!(refusals.first("10.0.0.1".into(), "name".into()));
        assert!(refusals.first("10.0.0.2".into(), "key".into()));
        tokio::time::advance(QUIET).await;
        assert!(refusals.first("10.0.0.1".into(), "key".into()));
    }

    #[tokio::test(start_paused = true)]
    async fn many_distinct_addresses_do_not_grow_state_or_log() {
        let refusals = Refusals::default();
        let logged =
            (0..10 * MAX_REMEMBERED).filter(|index| refusals.first(index.to_string(), "key".into())).count();
        assert_eq!(logged, MAX_REMEMBERED);
        assert_eq!(refusals.logged.lock().len(), MAX_REMEMBERED);
    }
}

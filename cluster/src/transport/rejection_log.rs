//! Reports rejected streams, dropped messages and unsupported requests. Each is logged with a remedy once per
//! address and reason. The state for this is bounded regardless of the number of clients.

use std::{collections::HashMap, net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{LocalNode, RejectReason, frame::FrameKind, handshake::RejectedStream, wire::sanitize};
use crate::membership::Identity;

/// How long a repeated violation by the same peer is not logged again as a warning.
const LOG_INTERVAL: Duration = Duration::from_secs(3600);

/// The maximum number of remembered violations.
const MAX_ENTRIES: usize = 1024;

/// What a peer did. Each kind is logged once per address.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Violation {
    RejectedStream(RejectReason),
    DroppedMessage(FrameKind),
    UnsupportedRequest,
}

/// Counts violations and logs each once. Clones share the state.
#[derive(Clone, Default)]
pub(crate) struct RejectionLog {
    logged: Arc<Mutex<HashMap<(String, Violation), Instant>>>,
}

impl RejectionLog {
    /// Reports a stream that was rejected, or closed because of a protocol violation.
    pub(crate) fn record_rejection(
        &self,
        local: &LocalNode,
        remote: Option<SocketAddr>,
        rejection: &RejectedStream,
    ) {
        local.metrics.rejected(rejection.reason).inc();

        let (name, claimed_addr) = match &rejection.claimed {
            Some((name, addr)) => (name.as_str(), Some(*addr)),
            None => ("unknown", None),
        };
        let address = format_ip(remote.or(claimed_addr));
        let reason = rejection.reason.as_str();
        let violation = Violation::RejectedStream(rejection.reason);

        if rejection.reason == RejectReason::Unavailable || !self.is_first(address.clone(), violation) {
            tracing::debug!(%address, node = name, reason, "rejected a peer again");
            return;
        }
        tracing::warn!(
            %address,
            node = name,
            reason,
            cause = %rejection.detail,
            remedy = rejection.reason.remedy(),
            "rejected a peer"
        );
    }

    /// Reports a peer's message that was dropped.
    pub(crate) fn record_dropped(
        &self,
        local: &LocalNode,
        peer: &Identity,
        kind: FrameKind,
        cause: &dyn std::fmt::Display,
    ) {
        local.metrics.receive_failures(kind).inc();
        let address = format_ip(Some(peer.addr));
        if !self.is_first(address.clone(), Violation::DroppedMessage(kind)) {
            tracing::debug!(%address, node = %peer.name, ?kind, %cause, "dropped a peer's message again");
            return;
        }
        let remedy = RejectReason::Protocol.remedy();
        tracing::warn!(%address, node = %peer.name, ?kind, %cause, remedy, "dropped a peer's message");
    }

    /// Reports a peer's request of a kind or version that this release does not implement.
    pub(crate) fn record_unsupported_request(&self, peer: &Identity, kind: &str) {
        let address = format_ip(Some(peer.addr));
        let kind = sanitize(kind);

        if !self.is_first(address.clone(), Violation::UnsupportedRequest) {
            tracing::debug!(%address, node = %peer.name, kind, "rejected an unsupported request again");
            return;
        }
        let remedy = RejectReason::Version.remedy();
        tracing::warn!(%address, node = %peer.name, kind, remedy, "rejected an unsupported request of a peer");
    }

    fn is_first(&self, address: String, violation: Violation) -> bool {
        let now = Instant::now();
        let mut logged = self.logged.lock();
        logged.retain(|_, instant| now.duration_since(*instant) < LOG_INTERVAL);
        if logged.len() >= MAX_ENTRIES {
            // With this many distinct clients, stop logging. The counter still records them.
            return false;
        }
        logged.insert((address, violation), now).is_none()
    }
}

/// Formats only the IP address, because each connection has its own port.
fn format_ip(address: Option<SocketAddr>) -> String {
    address.map_or_else(|| "unknown".to_owned(), |address| address.ip().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRONG_KEY: Violation = Violation::RejectedStream(RejectReason::Key);

    #[tokio::test(start_paused = true)]
    async fn violation_is_logged_once_per_peer_and_reason_per_hour() {
        let rejections = RejectionLog::default();
        assert!(rejections.is_first("10.0.0.1".into(), WRONG_KEY));
        assert!(!rejections.is_first("10.0.0.1".into(), WRONG_KEY));
        assert!(rejections.is_first("10.0.0.1".into(), Violation::RejectedStream(RejectReason::Name)));
        assert!(rejections.is_first("10.0.0.2".into(), WRONG_KEY));
        tokio::time::advance(LOG_INTERVAL).await;
        assert!(rejections.is_first("10.0.0.1".into(), WRONG_KEY));
    }

    #[tokio::test(start_paused = true)]
    async fn many_distinct_addresses_do_not_grow_state_or_log() {
        let rejections = RejectionLog::default();
        let logged =
            (0..10 * MAX_ENTRIES).filter(|index| rejections.is_first(index.to_string(), WRONG_KEY)).count();
        assert_eq!(logged, MAX_ENTRIES);
        assert_eq!(rejections.logged.lock().len(), MAX_ENTRIES);
    }
}

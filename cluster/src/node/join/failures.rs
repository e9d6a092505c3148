//! Deduplicates the failures of peers and join addresses. Each reason is logged once while it persists, even
//! if details of its message such as a time or port change.

use std::collections::HashMap;

use crate::transport::Step;

/// The maximum number of remembered peers and join addresses.
const MAX_PEERS: usize = 1024;

/// The maximum number of reasons per peer. More than a flapping peer produces.
const MAX_REASONS: usize = 8;

/// Failures by peer or join address.
#[derive(Debug, Default)]
pub(super) struct Failures(HashMap<String, Vec<Failure>>);

#[derive(Debug)]
struct Failure {
    step: Step,
    cause: String,
    /// Together with the step, the remedy identifies the reason.
    remedy: String,
}

impl Failures {
    /// Records a failure. Returns whether its reason is new for this peer.
    pub(super) fn record(&mut self, peer: &str, step: Step, cause: &str, remedy: &str) -> bool {
        if !self.0.contains_key(peer) && self.0.len() >= MAX_PEERS {
            self.0.clear();
        }

        let reasons = self.0.entry(peer.to_owned()).or_default();
        let known = reasons.iter().position(|known| known.step == step && known.remedy == remedy);

        // Keep the latest failure last.
        let is_new = known.is_none();
        if let Some(index) = known {
            reasons.remove(index);
        }

        if reasons.len() >= MAX_REASONS {
            reasons.remove(0);
        }
        reasons.push(Failure { step, cause: cause.to_owned(), remedy: remedy.to_owned() });
        is_new
    }

    /// Returns the cause of the last failure of a peer or join address.
    pub(super) fn cause(&self, peer: &str) -> Option<&str> {
        self.0.get(peer)?.last().map(|failure| &*failure.cause)
    }

    /// Clears the failures of a peer after a success.
    pub(super) fn forget(&mut self, peer: &str) {
        self.0.remove(peer);
    }

    /// Clears the lookup failures of a join address that resolves again. The address may also be the peer's
    /// key, so other failures are kept.
    pub(super) fn forget_lookups(&mut self, address: &str) {
        if let Some(reasons) = self.0.get_mut(address) {
            reasons.retain(|failure| !matches!(failure.step, Step::Dns | Step::Discovery));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_is_new_once_until_cleared() {
        let mut failures = Failures::default();
        assert!(failures.record("a:1", Step::Tls, "expired 22 seconds ago", "renew"));
        assert!(!failures.record("a:1", Step::Tls, "expired 23 seconds ago", "renew"));
        assert!(failures.record("a:1", Step::Tcp, "refused", "start it"));
        assert!(
            !failures.record("a:1", Step::Tls, "expired 25 seconds ago", "renew"),
            "alternating reasons are not new"
        );
        assert_eq!(failures.cause("a:1"), Some("expired 25 seconds ago"));
        assert!(failures.record("b:1", Step::Tls, "expired 22 seconds ago", "renew"), "another peer");
        failures.forget("a:1");
        assert_eq!(failures.cause("a:1"), None);
        assert!(failures.record("a:1", Step::Tls, "expired 2 seconds ago", "renew"));
    }

    #[test]
    fn successful_lookup_clears_only_lookup_failures() {
        let mut failures = Failures::default();
        failures.record("a:1", Step::Dns, "no records", "check the name");
        failures.record("a:1", Step::Tcp, "refused", "start it");
        failures.forget_lookups("a:1");
        assert!(!failures.record("a:1", Step::Tcp, "refused", "start it"));
        assert!(failures.record("a:1", Step::Dns, "no records", "check the name"));
    }

    #[test]
    fn stored_failures_are_bounded() {
        let mut failures = Failures::default();
        for index in 0..3 * MAX_PEERS {
            failures.record(&index.to_string(), Step::Tcp, "refused", "start it");
            failures.record("a:1", Step::Discovery, "refused", &index.to_string());
            assert!(failures.0.len() <= MAX_PEERS && failures.0["a:1"].len() <= MAX_REASONS);
        }
    }
}

//! Rate-limited logging of membership changes. A large cluster may start all at once, but a peer that invents
//! changes must not fill the disk. The metrics count every change.

use pacing::{Refill, TokenBucket};
use tokio::time::Instant;

use crate::{membership::table::Change, node::context::Context};

/// The burst size in lines: a few for each node of the largest cluster.
const BURST: u32 = 2_000;

/// The lines per second that are allowed after the burst is used up.
const RATE: f64 = 1.0;

/// The log of membership changes.
#[derive(Debug)]
pub(super) struct MemberLog {
    lines: TokenBucket,
    suppressed: u64,
}

impl MemberLog {
    pub(super) fn new(now: Instant) -> Self {
        let lines = TokenBucket::new(RATE, f64::from(BURST), Refill::WholeTokens, now.into_std());
        Self { lines, suppressed: 0 }
    }

    pub(super) fn record(&mut self, cx: &Context, change: &Change) {
        cx.metrics.gossip_event(match change {
            Change::Joined(_) => "node_join",
            Change::Updated(_) | Change::Replaced { .. } => "node_update",
            Change::Left(_) | Change::Lost { .. } => "node_leave",
            Change::Superseded(_) => return,
        });
        if matches!(change, Change::Lost { .. }) {
            cx.metrics.nodes_lost.inc();
        }
        if !matches!(change, Change::Updated(_)) {
            self.log(change, cx.now);
        }
    }

    fn log(&mut self, change: &Change, now: Instant) {
        match self.take_token(now) {
            None => return,
            Some(0) => {}
            Some(suppressed) => tracing::warn!(
                suppressed,
                "suppressed log lines for frequent membership changes; a peer may be sending fake nodes"
            ),
        }

        match change {
            Change::Joined(identity) => {
                tracing::info!(node = %identity.name, addr = %identity.addr, "node joined the cluster")
            }
            Change::Replaced { old, new } => {
                tracing::info!(node = %new.name, old = %old.addr, new = %new.addr, "node restarted");
            }
            Change::Left(identity) => {
                tracing::info!(node = %identity.name, addr = %identity.addr, "node left the cluster")
            }
            Change::Lost { identity, reason, .. } => {
                tracing::warn!(node = %identity.name, addr = %identity.addr, reason, "node lost without leaving gracefully")
            }
            Change::Updated(_) | Change::Superseded(_) => {}
        }
    }

    /// Takes a token. Returns the number of lines suppressed since the last one, or `None` if this line must
    /// be suppressed.
    fn take_token(&mut self, now: Instant) -> Option<u64> {
        if !self.lines.try_take(1, now.into_std()) {
            self.suppressed += 1;
            return None;
        }
        Some(std::mem::take(&mut self.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn burst_is_logged_and_flood_is_rate_limited() {
        let start = Instant::now();
        let mut budget = MemberLog::new(start);
        assert_eq!((0..BURST).filter_map(|_| budget.take_token(start)).count(), BURST as usize);
        assert_eq!((budget.take_token(start), budget.take_token(start)), (None, None));

        let later = start + Duration::from_secs(1);
        assert_eq!(budget.take_token(later), Some(2), "suppressed lines must be counted");
        assert_eq!(budget.take_token(later), None);
    }
}

//! Rate-limited logging of membership changes. A large cluster may start all at once, but a peer that invents
//! changes must not fill the disk. The metrics count every change.

use std::time::Duration;

use tokio::time::Instant;

use crate::{membership::table::Change, node::context::Context};

/// The burst size in lines: a few for each node of the largest cluster.
const BURST: u32 = 2_000;

/// The interval at which one more line is allowed after the burst is used up.
const PAUSE: Duration = Duration::from_secs(1);

/// The token bucket for log lines.
#[derive(Debug)]
pub(super) struct MemberLog {
    left: u32,
    filled: Instant,
    kept: u64,
}

impl MemberLog {
    pub(super) fn new(now: Instant) -> Self {
        Self { left: BURST, filled: now, kept: 0 }
    }

    pub(super) fn tell(&mut self, cx: &Context, change: &Change) {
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
        match self.spend(now) {
            None => return,
            Some(0) => {}
            Some(kept) => tracing::warn!(
                kept,
                "suppressed log lines for frequent membership changes; a peer may be sending fake nodes"
            ),
        }
        match change {
            Change::Joined(who) => {
                tracing::info!(node = %who.name, addr = %who.addr, "node joined the cluster")
            }
            Change::Replaced { old, new } => {
                tracing::info!(node = %new.name, old = %old.addr, new = %new.addr, "node restarted");
            }
            Change::Left(who) => {
                tracing::info!(node = %who.name, addr = %who.addr, "node left the cluster")
            }
            Change::Lost { who, why } => {
                tracing::warn!(node = %who.name, addr = %who.addr, why, "node lost without leaving gracefully")
            }
            Change::Updated(_) | Change::Superseded(_) => {}
        }
    }

    /// Takes a token. Returns the number of lines suppressed since the last one, or `None` if this line must
    /// be suppressed.
    fn spend(&mut self, now: Instant) -> Option<u64> {
        let earned =
            u32::try_from(now.duration_since(self.filled).as_secs() / PAUSE.as_secs()).unwrap_or(BURST);
        if earned > 0 {
            self.left = self.left.saturating_add(earned).min(BURST);
            self.filled = now;
        }
        if self.left == 0 {
            self.kept += 1;
            return None;
        }
        self.left -= 1;
        Some(std::mem::take(&mut self.kept))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn burst_is_logged_and_flood_is_rate_limited() {
        let start = Instant::now();
        let mut budget = MemberLog::new(start);
        assert_eq!((0..BURST).filter_map(|_| budget.spend(start)).count(), BURST as usize);
        assert_eq!((budget.spend(start), budget.spend(start)), (None, None));
        assert_eq!(budget.spend(start + PAUSE), Some(2), "suppressed lines must be counted");
        assert_eq!(budget.spend(start + PAUSE), None);
        let later = start + PAUSE * (2 * BURST);
        assert_eq!((0..2 * BURST).filter_map(|_| budget.spend(later)).count(), BURST as usize);
    }
}

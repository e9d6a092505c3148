//! Keeps new and deleted keys from moving between nodes, whose discoveries report them seconds apart.
//!
//! Without a delay, the first node that discovers a key would claim it, and the last one that drops it would
//! take it over. A node therefore waits before it queries the proposed owner of a new key, and before it
//! announces that it has dropped a held key. Neither delay applies to the first or last keys of a domain,
//! which follow a configuration instead of a discovery.

use super::context::Context;
use super::domain::{Domain, announce_forgotten};
use super::entry::{Entry, RETENTION_MS, TokenState};
use super::view::Name;
use crate::slots::SlotClock;

/// The part of an interval that a delay leaves for a handover and a scrape, in milliseconds. A peer that does
/// take a key over then scrapes late, but misses no slot.
const TAKEOVER_MS: u64 = 4_000;

/// Why the keys of a domain change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ChangeCause {
    /// Targets come and go in a running job. The peers are about to see the same.
    Churn,
    /// The job begins or ends on this node, or its keys are not targets.
    Other,
}

impl ChangeCause {
    /// Returns how long to wait for the peers to see the change of a key, in milliseconds.
    pub(super) fn delay_ms(self, cx: &Context<'_>, clock: SlotClock) -> u64 {
        if self == Self::Other || !cx.may_own() {
            return 0;
        }
        cx.settings.discovery_lag_ms.min(clock.interval_ms().saturating_sub(TAKEOVER_MS))
    }
}

impl Domain {
    /// Processes the new keys whose delay has ended. Any other event has processed them earlier.
    pub(super) fn process_delayed(&mut self, cx: &mut Context<'_>) {
        while let Some(&(due_ms, key)) = self.delayed.first()
            && due_ms <= cx.now.mono_ms
        {
            self.delayed.pop_first();
            self.process_key(cx, key);
        }
    }
}

impl Entry {
    /// Returns whether this node has dropped the key, and has yet to announce that.
    pub(super) fn is_removal_delayed(&self) -> bool {
        self.announced && !self.discovered()
    }

    /// Announces a delayed removal when only the usual retention is left, or this node cannot wait.
    pub(super) fn announce_removal_if_due(&mut self, cx: &mut Context<'_>, domain: &Name, key: u64) {
        if !self.is_removal_delayed() {
            return;
        }

        if let TokenState::Retained(retained) = &mut self.token {
            let until_ms = cx.now.mono_ms.saturating_add(RETENTION_MS);
            if retained.until_ms > until_ms && cx.may_own() && cx.peers.ids().next().is_some() {
                return;
            }
            retained.until_ms = until_ms;
        }

        self.announced = false;
        announce_forgotten(cx, domain, key);
    }
}

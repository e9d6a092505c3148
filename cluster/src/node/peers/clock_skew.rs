//! Reports peers with skewed clocks: as a metric, in the peer list and once each in the log.
//!
//! `transport::clock_skew` measures the skew. The ownership machine and the scrape engine keep series in
//! order despite it.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    node::context::Context,
    ownership::Name,
    slots::{REPORTED_OFFSET_MS, Reading},
    transport::clock_skew::{Skew, Skews},
};

/// The skew in milliseconds below which a clock counts as recovered. Half the warning threshold, for
/// hysteresis.
const RECOVERED_MS: u64 = REPORTED_OFFSET_MS / 2;

/// The clock skew of each live peer, and the peers for which a warning was logged.
#[derive(Default)]
pub(super) struct ClockSkew {
    skews: BTreeMap<Name, Skew>,
    warned: BTreeSet<Name>,
}

impl ClockSkew {
    pub(super) fn update_peers(&mut self, cx: &Context, measured: &Skews) {
        let alive = cx.members.alive().map(|record| &record.identity.name);
        let skews: BTreeMap<Name, Skew> =
            alive.filter_map(|name| Some((name.clone(), measured.get(name)?))).collect();
        if skews == self.skews {
            return;
        }
        measured.retain(|peer| skews.contains_key(peer));
        cx.metrics.set_clock_skews(skews.iter().map(|(name, skew)| (name.clone(), skew.ahead_ms)));
        self.warned.retain(|peer| skews.contains_key(peer));
        skews.iter().for_each(|(peer, skew)| self.check_skew(peer, *skew));
        self.skews = skews;
    }

    /// Only sets the gauge, because [`crate::ClockMonitor`] logs steps.
    pub(super) fn update_own_offset(cx: &Context, reading: Reading) {
        cx.metrics.clock_offset.set(reading.offset_ms as f64 / 1000.0);
    }

    pub(super) fn ahead_ms(&self, name: &str) -> Option<i64> {
        self.skews.get(name).map(|skew| skew.ahead_ms)
    }

    fn check_skew(&mut self, peer: &Name, skew: Skew) {
        if skew.lower_bound_ms() > REPORTED_OFFSET_MS {
            if self.warned.insert(peer.clone()) {
                tracing::warn!(
                    %peer,
                    ahead_ms = skew.ahead_ms,
                    remedy = "synchronize the clocks of all nodes with NTP",
                    "a peer's clock is skewed; after a crash its targets may miss or repeat a slot"
                );
            }
        } else if skew.ahead_ms.unsigned_abs() < RECOVERED_MS && self.warned.remove(peer) {
            tracing::info!(%peer, ahead_ms = skew.ahead_ms, "a peer's clock skew is back within the limit");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skew_warning_has_hysteresis() {
        let mut clocks = ClockSkew::default();
        let limit = REPORTED_OFFSET_MS as i64;
        for (ahead_ms, error_ms, warned) in
            [(limit + 5, 10, 0), (-limit - 5, 1, 1), (limit - 5, 1, 1), (5, 1, 0)]
        {
            clocks.check_skew(&"a".into(), Skew { ahead_ms, error_ms });
            assert_eq!(clocks.warned.len(), warned, "{ahead_ms} ms");
        }
    }
}

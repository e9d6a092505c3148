//! The series that a source may continue from a predecessor of its target.

use std::collections::HashSet;

use component::StateCharge;

/// The estimated memory of a hash in the set, with spare capacity.
const HASH_BYTES: usize = 20;

/// Series that are admitted at their first sample, and take no budget until then. The predecessor can be
/// another endpoint with the same target labels, whose series never arrive here.
pub(super) struct Permissions {
    hashes: HashSet<u64>,
    /// The time of the last addition, in milliseconds on the limiter's clock.
    pub(super) granted_at: u64,
    charge: StateCharge,
}

impl Permissions {
    pub(super) fn new(charge: StateCharge) -> Self {
        Self { hashes: HashSet::new(), granted_at: 0, charge }
    }

    /// Adds the series with these hashes.
    pub(super) fn grant(&mut self, hashes: &[u64], now: u64) {
        self.hashes.extend(hashes);
        self.granted_at = now;
        self.charge.resize(HASH_BYTES * self.hashes.len());
    }

    /// Uses up the permission of a series. Returns whether it had one.
    pub(super) fn redeem(&mut self, hash: u64) -> bool {
        self.hashes.remove(&hash)
    }
}

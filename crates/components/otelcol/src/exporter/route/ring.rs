//! The consistent hash ring.
//!
//! Positions match those of the OpenTelemetry Collector 0.158
//! (`exporter/loadbalancingexporter/consistent_hashing.go`). While a tier of collectors is being replaced,
//! old and new collectors must route a trace to the same backend.

use std::collections::BTreeMap;
use std::sync::Arc;

const POSITIONS: u32 = 131_071;
/// The number of points on the ring per backend.
const POINTS: u32 = 200;
/// The number of consecutive positions probed on a collision. If all are occupied, the point is skipped.
const MAX_PROBES: u32 = 10;

/// Backends, sorted by position.
#[derive(Debug, Default)]
pub(super) struct Ring(Vec<(u32, Arc<str>)>);

impl Ring {
    pub fn new<'a>(addresses: impl Iterator<Item = &'a Arc<str>>) -> Self {
        let mut points = Vec::new();
        for address in addresses {
            for point in 0..POINTS {
                let hash = crc32fast::hash(&[address.as_bytes(), &point.to_le_bytes()].concat());
                points.push((hash % POSITIONS, hash, address));
            }
        }
        points.sort_unstable();
        let mut positions = BTreeMap::new();
        for (preferred, _, address) in points {
            let mut candidates = (preferred..preferred + MAX_PROBES).map(|position| position % POSITIONS);
            if let Some(free) = candidates.find(|position| !positions.contains_key(position)) {
                positions.insert(free, address.clone());
            }
        }
        Self(positions.into_iter().collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the first backend at or after the key's position, wrapping around.
    pub fn backend_for(&self, key: &[u8]) -> Option<&Arc<str>> {
        let position = crc32fast::hash(key) % POSITIONS;
        let at = self.0.partition_point(|(other, _)| *other < position);
        self.0.get(at).or_else(|| self.0.first()).map(|(_, address)| address)
    }
}

//! Per-series state for processors that track data points.

use std::time::Instant;

use component::{BuildError, Setup, StateCharge, StateLimit};
use hashbrown::{HashMap, hash_map};
use otlp::{Entry, MetricKind};

use crate::identity::attributes_hash;

/// A map from series to their state and last use, bounded by a share of the memory budget.
pub(super) struct Streams<T> {
    series: HashMap<u128, (T, Instant, StateCharge)>,
    limit: StateLimit,
}

impl<T> Streams<T> {
    pub fn new(setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self { series: HashMap::new(), limit: StateLimit::new(setup, "series", 4)? })
    }

    pub fn len(&self) -> usize {
        self.series.len()
    }

    /// Returns the state of a series, creating it if needed. `new` returns the state and its heap memory.
    /// Returns `None` if a new series would exceed `max` series or the memory limit.
    pub fn get_or_insert(
        &mut self,
        entry: &Entry<'_>,
        max: usize,
        new: impl FnOnce() -> (T, usize),
    ) -> Option<&mut T> {
        let is_full = self.series.len() >= max;
        let (value, last_used, _) = match self.series.entry(id(entry)) {
            hash_map::Entry::Occupied(occupied) => occupied.into_mut(),
            hash_map::Entry::Vacant(_) if is_full => return None,
            hash_map::Entry::Vacant(vacant) => {
                let (value, heap_bytes) = new();
                // A hash table that has just grown is half empty.
                let slot_bytes = 2 * size_of::<(u128, T, Instant, StateCharge)>();
                let charge = self.limit.admit(slot_bytes + heap_bytes)?;
                vacant.insert((value, Instant::now(), charge))
            }
        };
        *last_used = Instant::now();
        Some(value)
    }

    /// Returns the state of a known series without marking it as used.
    pub fn get(&self, entry: &Entry<'_>) -> Option<&T> {
        self.series.get(&id(entry)).map(|(value, _, _)| value)
    }

    /// Removes the series that have not been seen for the duration `max_idle`.
    pub fn remove_stale(&mut self, max_idle: std::time::Duration) {
        self.series.retain(|_, (_, last_used, _)| last_used.elapsed() < max_idle);
    }

    pub fn take(&mut self) -> impl Iterator<Item = T> {
        std::mem::take(&mut self.series).into_values().map(|(value, _, _)| value)
    }
}

/// Hashes the identity of a series: resource, scope, metric name, unit, type and point attributes.
fn id(entry: &Entry<'_>) -> u128 {
    let mut bytes = Vec::with_capacity(256);
    for (message, field) in [(&entry.resource, 1), (&entry.scope, 3), (&entry.item, entry.attributes())] {
        bytes.extend_from_slice(&attributes_hash(message, field).to_le_bytes());
    }
    for (message, field) in [(&entry.scope, 1), (&entry.scope, 2), (&entry.metric, 1), (&entry.metric, 3)] {
        bytes.extend_from_slice(&message.bytes(field));
        bytes.push(0);
    }
    bytes.extend([entry.shape as u8, u8::from(is_monotonic(entry))]);
    xxhash_rust::xxh3::xxh3_128(&bytes)
}

/// Fields that all data point types share.
pub(super) const START: u32 = 2;
pub(super) const TIME: u32 = 3;

/// Values of `AggregationTemporality`.
pub(super) const DELTA: u64 = 1;
pub(super) const CUMULATIVE: u64 = 2;

/// Returns whether a point arrived with this temporality. A processor rewrites the metric's temporality at
/// its first point, so a modified metric also counts as a match.
pub(super) fn has_temporality(entry: &Entry<'_>, temporality: u64) -> bool {
    entry.data.number(2) == temporality || entry.data.is_changed()
}

/// Returns whether a point is flagged as having no recorded value (`DataPointFlags`).
pub(super) fn has_no_value(entry: &Entry<'_>) -> bool {
    let field = if matches!(entry.shape, MetricKind::Histogram | MetricKind::Exponential) { 10 } else { 8 };
    entry.item.number(field) & 1 != 0
}

/// Returns whether a metric is monotonic. Histograms always are.
pub(super) fn is_monotonic(entry: &Entry<'_>) -> bool {
    entry.shape != MetricKind::Sum || entry.data.number(3) != 0
}

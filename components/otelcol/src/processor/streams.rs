//! Per-series state for processors that track data points.

use std::time::Instant;

use hashbrown::HashMap;
use otlp::{Entry, MetricKind};

use crate::identity::attributes_hash;

/// The upper limit on tracked series, more than one collector normally handles.
pub(super) const MAX_STREAMS: usize = 5_000_000;

/// A map from series to their state and last use.
pub(super) struct Streams<T>(HashMap<u128, (T, Instant)>);

impl<T> Default for Streams<T> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<T> Streams<T> {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the state of a series, creating it if needed. Returns `None` if a new series would exceed the
    /// limit.
    pub fn get_or_insert(
        &mut self,
        entry: &Entry<'_>,
        max: usize,
        new: impl FnOnce() -> T,
    ) -> Option<&mut T> {
        let id = id(entry);
        if self.0.len() >= max.min(MAX_STREAMS) && !self.0.contains_key(&id) {
            return None;
        }
        let (value, last_used) = self.0.entry(id).or_insert_with(|| (new(), Instant::now()));
        *last_used = Instant::now();
        Some(value)
    }

    /// Returns the state of a known series without marking it as used.
    pub fn get(&self, entry: &Entry<'_>) -> Option<&T> {
        self.0.get(&id(entry)).map(|(value, _)| value)
    }

    /// Removes the series that have not been seen for the duration `max_idle`.
    pub fn remove_stale(&mut self, max_idle: std::time::Duration) {
        self.0.retain(|_, (_, last_used)| last_used.elapsed() < max_idle);
    }

    pub fn take(&mut self) -> impl Iterator<Item = T> {
        std::mem::take(&mut self.0).into_values().map(|(value, _)| value)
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

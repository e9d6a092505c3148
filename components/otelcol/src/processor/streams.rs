//! Series of data points, for processors that remember the last point of each.

use std::time::Instant;

use hashbrown::HashMap;
use otlp::{Entry, Shape};

use crate::identity::attributes_hash;

/// More series than one collector has.
pub(super) const MAX_STREAMS: usize = 5_000_000;

/// Something that is remembered of each series.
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

    /// What is remembered of a series; nothing if there are too many.
    pub fn of(&mut self, entry: &Entry<'_>, max: usize, new: impl FnOnce() -> T) -> Option<&mut T> {
        let id = id(entry);
        if self.0.len() >= max.min(MAX_STREAMS) && !self.0.contains_key(&id) {
            return None;
        }
        let (value, used) = self.0.entry(id).or_insert_with(|| (new(), Instant::now()));
        *used = Instant::now();
        Some(value)
    }

    /// Forgets those that were not seen for so long.
    pub fn forget(&mut self, after: std::time::Duration) {
        self.0.retain(|_, (_, used)| used.elapsed() < after);
    }

    pub fn take(&mut self) -> impl Iterator<Item = T> {
        std::mem::take(&mut self.0).into_values().map(|(value, _)| value)
    }
}

/// What makes a series: resource, scope, name, unit, kind of points, and their attributes.
fn id(entry: &Entry<'_>) -> u128 {
    let mut bytes = Vec::with_capacity(256);
    for (message, field) in [(&entry.resource, 1), (&entry.scope, 3), (&entry.item, entry.attributes())] {
        bytes.extend_from_slice(&attributes_hash(message, field).to_le_bytes());
    }
    for (message, field) in [(&entry.scope, 1), (&entry.scope, 2), (&entry.metric, 1), (&entry.metric, 3)] {
        bytes.extend_from_slice(&message.bytes(field));
        bytes.push(0);
    }
    bytes.push(entry.shape as u8);
    xxhash_rust::xxh3::xxh3_128(&bytes)
}

/// Fields that points of all kinds have.
pub(super) const START: u32 = 2;
pub(super) const TIME: u32 = 3;

/// How points are aggregated (`AggregationTemporality`).
pub(super) const DELTA: u64 = 1;
pub(super) const CUMULATIVE: u64 = 2;

/// Whether a point came aggregated like this. Who changes that does so for all points of the metric, with the
/// first one.
pub(super) fn is_aggregated(entry: &Entry<'_>, how: u64) -> bool {
    entry.data.number(2) == how || entry.data.is_changed()
}

/// Whether a point says that its series has no value (`DataPointFlags`).
pub(super) fn has_no_value(entry: &Entry<'_>) -> bool {
    let field = if matches!(entry.shape, Shape::Histogram | Shape::Exponential) { 10 } else { 8 };
    entry.item.number(field) & 1 != 0
}

/// Whether a sum only rises; histograms always do.
pub(super) fn only_rises(entry: &Entry<'_>) -> bool {
    entry.shape != Shape::Sum || entry.data.number(3) != 0
}

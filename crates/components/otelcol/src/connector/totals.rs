//! The totals of a connector's series, which follow their key to another node
//! (docs/development/design/opentelemetry.md).
//!
//! A total consists of the value that was last written and the increments since then. Increments from any
//! node are added up. Of two written values, only the later one continues the series at the backend.

use std::time::Duration;

use byte_reader::ByteReader as _;
use bytes::Bytes;
use component::Flush;
use otlp::encode::{EncodedAttributes, Histogram};
use otlp::{DataPoint, Kind, Part};
use tokio::time::Instant;

use crate::clustering::message::{self, MessageError, MovedState};
use crate::clustering::{MAX_START_DELAY, Owners, RoutingKey, SEND_DELAY};

/// A value to which observations are added.
pub(super) trait Accumulator {
    /// Returns a value of the same shape without observations.
    fn cleared(&self) -> Self;

    /// Adds the observations of another value.
    fn merge(&mut self, other: &Self);
}

impl Accumulator for u64 {
    fn cleared(&self) -> Self {
        0
    }

    fn merge(&mut self, other: &Self) {
        *self = self.saturating_add(*other);
    }
}

impl Accumulator for Histogram {
    fn cleared(&self) -> Self {
        Self::cleared(self)
    }

    fn merge(&mut self, other: &Self) {
        Self::merge(self, other);
    }
}

/// The value of a series.
pub(super) struct Total<T> {
    /// The value at the last flush.
    pub flushed: T,
    /// The start time. It is `None` until the first flush of the series.
    pub start: Option<u64>,
    /// The increments since the last flush.
    pub pending: Option<T>,
}

impl<T: Accumulator> Total<T> {
    pub fn new(zero: T) -> Self {
        Self { flushed: zero, start: None, pending: None }
    }

    /// Returns the increments, to which the caller adds.
    pub fn increments(&mut self) -> &mut T {
        self.pending.get_or_insert_with(|| self.flushed.cleared())
    }

    /// Adds the increments to the value, before that is written.
    pub fn commit(&mut self) {
        if let Some(pending) = self.pending.take() {
            self.flushed.merge(&pending);
        }
    }

    /// Continues the value that another node has written, unless this one has written the series later.
    pub fn resume(&mut self, flushed: T, start: u64, is_latest: bool) {
        if is_latest || self.start.is_none() {
            (self.flushed, self.start) = (flushed, Some(start));
        }
    }
}

/// This node's hold on the series of one key.
pub(super) struct Tenure {
    pub key: RoutingKey,
    /// The timestamp of the last flush, on any node.
    flushed_at: Option<u64>,
    /// Since when the series wait for their first flush on this node.
    waits_since: Option<Instant>,
}

impl Tenure {
    pub fn new(key: RoutingKey) -> Self {
        Self { key, flushed_at: None, waits_since: Some(Instant::now()) }
    }

    /// Returns whether the series belong to the flush with the timestamp `end`.
    pub fn may_write(&self, owners: &Owners, flush: Flush, end: u64) -> bool {
        match (flush, self.flushed_at, self.waits_since) {
            (Flush::All, _, None) => true,
            (Flush::All, None, Some(_)) => owners.was_own(self.key),
            (Flush::All, Some(flushed_at), Some(_)) => flushed_at < end,
            (Flush::Due, _, None) => !owners.is_foreign(self.key),
            (Flush::Due, None, Some(since)) => owners.may_start(self.key, since),
            (Flush::Due, Some(flushed_at), Some(since)) => {
                // The timeout covers a former owner whose clock is ahead.
                let is_sent = Duration::from_nanos(end.saturating_sub(flushed_at)) >= SEND_DELAY
                    || flushed_at > end && since.elapsed() >= MAX_START_DELAY;
                is_sent && !owners.is_foreign(self.key)
            }
        }
    }

    pub fn record_flush(&mut self, end: u64) {
        (self.flushed_at, self.waits_since) = (Some(end), None);
    }

    /// Wraps the series for their new owner. `part` has the written values as cumulative points, and the
    /// increments as deltas.
    pub fn moved(&self, part: Part) -> impl Iterator<Item = MovedTotals> + use<> {
        let (key, flushed_at) = (self.key, self.flushed_at);
        message::pieces(Kind::Metrics, part).into_iter().map(move |part| MovedTotals {
            key,
            flushed_at,
            part,
        })
    }

    /// Records the arrival of totals. Returns whether they were written last.
    pub fn adopt(&mut self, moved: &MovedTotals) -> bool {
        let is_latest = moved.flushed_at.is_some() && moved.flushed_at >= self.flushed_at;
        if is_latest {
            (self.flushed_at, self.waits_since) = (moved.flushed_at, Some(Instant::now()));
        }
        is_latest
    }
}

/// Series on their way to their owner, as an OTLP request.
#[derive(Debug)]
pub(crate) struct MovedTotals {
    pub(super) key: RoutingKey,
    pub(super) flushed_at: Option<u64>,
    pub(super) part: Part,
}

impl MovedState for MovedTotals {
    fn key(&self) -> RoutingKey {
        self.key
    }

    fn size(&self) -> usize {
        message::part_size(&self.part)
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.extend(self.key.to_le_bytes());
        out.extend(self.flushed_at.unwrap_or(0).to_le_bytes());
        message::write_part(&self.part, out);
    }

    fn read(input: &mut &[u8], message: &Bytes) -> Result<Self, MessageError> {
        Ok(Self {
            key: RoutingKey::from_le_bytes(input.take_array()?),
            flushed_at: Some(input.take_u64_le()?).filter(|time| *time != 0),
            part: message::read_part(Kind::Metrics, input, message)?,
        })
    }
}

/// Returns the attributes of a moved point.
pub(super) fn attributes_of(point: &DataPoint<'_>) -> EncodedAttributes {
    let mut pairs = EncodedAttributes::default();
    for (name, value) in point.attributes().to_vec() {
        pairs.push(&name, &value);
    }
    pairs
}

/// Returns the value of a moved counter.
pub(super) fn count_of(point: &DataPoint<'_>) -> Option<u64> {
    let DataPoint::Number(point) = point else { return None };
    point.as_int().map(i64::cast_unsigned)
}

/// Returns the time of a moved point, which is that of its series' last input.
pub(super) fn time_of_use(last_used: std::time::Instant) -> u64 {
    otlp::now().saturating_sub((monotonic_now() - last_used).as_nanos() as u64)
}

/// Returns the time by the runtime's clock, in the type that eviction uses.
pub(super) fn monotonic_now() -> std::time::Instant {
    Instant::now().into_std()
}

/// Reverses [`time_of_use`].
pub(super) fn last_use_of(point: &DataPoint<'_>) -> std::time::Instant {
    let now = monotonic_now();
    now.checked_sub(Duration::from_nanos(otlp::now().saturating_sub(point.time()))).unwrap_or(now)
}

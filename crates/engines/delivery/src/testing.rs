//! The simplest payload, for tests of the queue.

use prometheus::IntCounter;

use crate::counters::{Counters, GaugeShare};
use crate::payload::{Codec, MalformedRecord, Payload, RecordHeader};
use crate::records::Records;

/// The bytes charged per payload in addition to its rows.
pub const OVERHEAD: usize = 256;
/// A source that retains its data until it is acknowledged.
pub const RETAINING_SOURCE: u64 = 1 << 40;
/// A source whose payloads keep [`SHARED_BYTES`] alive beyond their own.
pub const SHARING_SOURCE: u64 = 1 << 41;
pub const SHARED_BYTES: usize = 10_000;

/// A number of rows of a source. The time identifies the payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rows {
    pub source: u64,
    pub time: i64,
    pub rows: usize,
}

impl Payload for Rows {
    const ROW_NAME: &'static str = "rows";
    type Counts = usize;
    type Codec = PlainCodec;

    fn source(&self) -> u64 {
        self.source
    }

    /// Payloads of different sizes are in different groups.
    fn group(&self) -> u64 {
        self.rows as u64
    }

    fn rows(&self) -> usize {
        self.rows
    }

    fn time(&self) -> i64 {
        self.time
    }

    fn bytes(&self) -> usize {
        OVERHEAD + 8 * self.rows
    }

    fn footprint(&self) -> usize {
        self.bytes() + if self.source == SHARING_SOURCE { SHARED_BYTES } else { 0 }
    }

    fn counts(&self) -> usize {
        self.rows
    }

    fn is_retained_by_sources(&self) -> bool {
        self.source == RETAINING_SOURCE
    }
}

/// Encodes the fields of a payload without compression.
#[derive(Default)]
pub struct PlainCodec;

impl Codec for PlainCodec {
    type Payload = Rows;

    fn write(&mut self, record: u64, payload: &Rows, out: &mut Records) {
        let numbers = [record, payload.source, payload.time as u64, payload.rows as u64];
        out.put(|out| numbers.iter().for_each(|number| out.extend_from_slice(&number.to_le_bytes())));
    }

    fn read(&mut self, content: &[u8]) -> Result<Option<RecordHeader>, MalformedRecord> {
        let (numbers, _) = content.as_chunks::<8>();
        let [record, source, time, rows] = numbers else { return Err(MalformedRecord) };
        let number = |bytes: &[u8; 8]| u64::from_le_bytes(*bytes);
        let (time, rows) = (number(time) as i64, number(rows) as u32);
        Ok(Some(RecordHeader { record: number(record), source: number(source), time, rows }))
    }

    fn decode(&self, content: &[u8]) -> Result<Rows, MalformedRecord> {
        let header = PlainCodec.read(content)?.ok_or(MalformedRecord)?;
        Ok(Rows { source: header.source, time: header.time, rows: header.rows as usize })
    }
}

impl Counters<usize> {
    /// Returns handles that belong to no registry.
    pub(crate) fn unregistered() -> Self {
        let counter = || IntCounter::new("test", "test").unwrap();
        Self {
            totals: std::sync::Arc::default(),
            pending: Vec::new(),
            rejected_payloads: counter(),
            rejected: counter(),
            spilled: counter(),
            replayed: counter(),
            disk_full: counter(),
            corrupt: counter(),
            corrupt_records: counter(),
            disk_errors: counter(),
            pauses_expired: counter(),
            adopted: counter(),
            unconfirmed: counter(),
            isolated: counter(),
            partitions: GaugeShare::default(),
            queue_bytes: GaugeShare::default(),
            paused: GaugeShare::default(),
            disk_bytes: GaugeShare::default(),
            disk_max_bytes: GaugeShare::default(),
            disk_rows: GaugeShare::default(),
            shards: GaugeShare::default(),
            shards_desired: GaugeShare::default(),
            oldest_age: GaugeShare::default(),
            rate_limited: counter(),
        }
    }
}

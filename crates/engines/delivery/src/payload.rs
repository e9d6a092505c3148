//! The two traits that a signal implements: its queue payload and its disk encoding.

use std::ops::{AddAssign, SubAssign};

use model::SharedReceipts;
use model::flow::BatchTarget;

use crate::records::Records;

/// A unit of queued data, such as a batch of samples or a block of log lines. Clones share the content.
pub trait Payload: Clone + Send + Sync + 'static {
    /// The name of the rows in messages, such as `samples`.
    const ROW_NAME: &'static str;
    /// The average weight of a row, in the unit of [`Payload::weight`].
    const ROW_WEIGHT: usize = 1;
    /// A source whose payloads must also precede the later payloads of all other sources. While a queue has
    /// any, the other sources join its lane.
    const MIXED_SOURCE: Option<u64> = None;
    /// The counts that metrics report.
    type Counts: Copy + Default + AddAssign + SubAssign + Send + Sync;

    /// The disk encoding.
    type Codec: Codec<Payload = Self>;

    /// Returns the source ID. Payloads of one source keep their order, but other sources may overtake them.
    fn source(&self) -> u64;

    /// Selects the lane, unless the source still has payloads in one. Sources that write the same series
    /// should agree on it, so that they keep their order too.
    fn affinity(&self) -> u64 {
        self.source()
    }

    /// Identifies the target or the sender of all rows, so that one whose data keeps being rejected can be kept
    /// apart from the others.
    fn target(&self) -> u64 {
        self.affinity()
    }

    /// Whether the payload has no order relative to other sources, so that any idle shard may send it.
    fn is_independent(&self) -> bool {
        false
    }

    /// Returns how long the payload waits for others, if that is longer than the queue's own settings require.
    fn batch_target(&self) -> BatchTarget {
        BatchTarget::default()
    }

    /// Whether the rows may be sent concurrently, because none depends on another. It must be cheap for
    /// [`OrderRequirement::ByPayload`].
    fn has_distinct_series(&self) -> bool {
        false
    }

    /// Whether the rows only mark the end of their series.
    fn has_only_markers(&self) -> bool {
        false
    }

    /// Returns the last row up to `row` before which the payload is cheap to divide.
    fn boundary_before(&self, row: usize) -> usize {
        row
    }

    /// Whether the source can move between the nodes of a cluster. Only the payloads of such sources are
    /// sorted by [`Payload::time`] when they come from several nodes.
    fn can_move(_source: u64) -> bool {
        true
    }

    /// Whether any node may queue the source's next payload at any time. Each payload then waits for a round
    /// that began after its arrival, and [`Payload::time`] must be the time of that arrival.
    fn is_pushed(_source: u64) -> bool {
        false
    }

    /// Payloads with different keys never share a request, and the failures of one key do not delay the
    /// others. The key may contain secrets. It is empty for data without a tenant of its own.
    fn partition(&self) -> &str {
        ""
    }

    /// Payloads of different groups never share a request. Unlike partitions, groups share their lane and its
    /// backoff. The group must follow from the content, because it is not stored on disk.
    fn group(&self) -> u64 {
        0
    }

    /// The tenant that the payload names, for messages. It never contains secrets.
    fn tenant(&self) -> Option<&str> {
        None
    }

    /// How much the receiver depends on the order of the source's rows.
    fn order(&self) -> OrderRequirement {
        OrderRequirement::Preferred
    }

    /// Returns the number of samples or lines.
    fn rows(&self) -> usize;

    /// Returns the payload's weight towards a full request. It may differ from the row count only if payloads
    /// are sent whole.
    fn weight(&self) -> usize {
        self.rows()
    }

    /// Returns the payload's time in milliseconds since the epoch.
    fn time(&self) -> i64;

    /// Returns the bytes that only this payload needs. They decide when the queue is full.
    fn bytes(&self) -> usize;

    /// Returns [`Payload::bytes`] plus an allowance for shared memory that the payload keeps alive. It
    /// decides when payloads move to disk, so an estimate that is too high loses no data.
    fn footprint(&self) -> usize {
        self.bytes()
    }

    /// Counts the contents.
    fn counts(&self) -> Self::Counts;

    /// Returns whether the sources retain the data until it is acknowledged, without blocking. If so, the
    /// disk write can be delayed.
    fn is_retained_by_sources(&self) -> bool {
        false
    }

    /// Returns the receipts. The queue acknowledges them when the payload is delivered, on disk, or
    /// permanently dropped and counted. Otherwise it counts as lost.
    fn receipts(&self) -> &SharedReceipts {
        static NONE: SharedReceipts = SharedReceipts::NONE;
        &NONE
    }

    /// Whether its senders wait for the receiver's response, so that a disk write does not acknowledge it.
    fn awaits_response(&self) -> bool {
        false
    }

    /// Whether a sender waits for its disk write.
    fn awaits_write(&self) -> bool {
        self.receipts().is_awaited() && !self.awaits_response()
    }

    /// Whether a queue with [`WhenFull::DropOldest`](crate::WhenFull::DropOldest) must drop other data in its
    /// place, because a sender relies on the acknowledgment. [`Codec::is_protected`] must agree.
    fn is_protected(&self) -> bool {
        false
    }
}

/// What a receiver requires of the order of a source's rows. A queue sends them in order in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrderRequirement {
    /// The receiver accepts rows in any order.
    Preferred,
    /// The receiver may reject a row that arrives after a later one.
    ByRow,
    /// Like `ByRow` between payloads, but the rows of one payload are different series with one timestamp, as
    /// in a scrape.
    ByPayload,
}

/// Encodes and decodes the records of one self-contained file.
pub trait Codec: Default + Send + 'static {
    /// The payload type.
    type Payload: Payload;

    /// Whether [`Codec::is_protected`] is true for any record.
    const HAS_PROTECTED_RECORDS: bool = false;

    /// Returns a codec that reads the file that this one writes. It may share data that is still in memory.
    fn reader(&self) -> Self {
        Self::default()
    }

    /// Returns a codec for records between nodes, which validates them more strictly than those of a
    /// file.
    fn for_peer() -> Self {
        Self::default()
    }

    /// Returns the memory that the supporting records take that were read so far.
    fn state_bytes(&self) -> usize {
        0
    }

    /// Appends a record for the payload, preceded by any supporting records that the file lacks.
    fn write(&mut self, record: u64, payload: &Self::Payload, out: &mut Records);

    /// Reads a record's content. Returns the payload's header, or `None` for a supporting record.
    ///
    /// # Errors
    /// Fails if the record is malformed despite a valid checksum.
    fn read(&mut self, content: &[u8]) -> Result<Option<RecordHeader>, MalformedRecord>;

    /// Returns [`Payload::is_protected`] for the content of a record, without decoding it.
    fn is_protected(_content: &[u8]) -> bool {
        false
    }

    /// Decodes the payload of a record that was passed to [`Codec::read`].
    ///
    /// # Errors
    /// Fails if the record is malformed or depends on a corrupt record.
    fn decode(&self, content: &[u8]) -> Result<Self::Payload, MalformedRecord>;

    /// Like [`Codec::read`], for the record at an offset of a file. The supporting records of a file can
    /// exceed the memory, so a codec should keep only their offsets.
    fn read_stored(&mut self, content: &[u8], _offset: u64) -> Result<Option<RecordHeader>, MalformedRecord> {
        self.read(content)
    }

    /// Like [`Codec::decode`], after [`Codec::read_stored`].
    fn decode_stored(
        &mut self,
        content: &[u8],
        _record_at: &mut dyn FnMut(u64) -> Option<Vec<u8>>,
    ) -> Result<Self::Payload, MalformedRecord> {
        self.decode(content)
    }
}

/// The payload properties that are available without decoding the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    /// The record's number, unique in a queue.
    pub record: u64,
    /// See [`Payload::source`].
    pub source: u64,
    /// See [`Payload::time`].
    pub time: i64,
    /// See [`Payload::rows`].
    pub rows: u32,
}

/// A record has a valid checksum but cannot be decoded, because another program or a faulty writer produced
/// it.
#[derive(Debug, thiserror::Error)]
#[error("malformed record content")]
pub struct MalformedRecord;

impl From<byte_reader::ReadError> for MalformedRecord {
    fn from(_: byte_reader::ReadError) -> Self {
        Self
    }
}

/// Fuzzing entry point for a codec. Each record has a length prefix of one byte.
pub fn fuzz_codec<C: Codec>(mut data: &[u8]) {
    let mut codec = C::default();
    while let Some((length, rest)) = data.split_first() {
        let (content, rest) = rest.split_at(usize::from(*length).min(rest.len()));
        if matches!(codec.read(content), Ok(Some(_)))
            && let Ok(payload) = codec.decode(content)
        {
            C::default().write(0, &payload, &mut Records::default());
        }
        data = rest;
    }
}

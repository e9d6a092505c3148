//! The binary encoding of messages and state. Fixed-size numbers are little-endian. Input comes from peers
//! or from disk, so every read is checked.

use byte_reader::ByteReader as _;
use model::source_state::SourceId;

/// The first byte of every state.
const VERSION: u8 = 1;

/// The first byte of a message.
pub(crate) const MESSAGE_VERSION: u8 = 2;

/// Returns whether a peer's message starts with a version that this release cannot read.
#[must_use]
pub fn has_other_version(message: &[u8]) -> bool {
    message.first().is_some_and(|version| *version != MESSAGE_VERSION)
}

/// The encoded output.
#[derive(Default)]
pub(crate) struct Writer(pub(crate) Vec<u8>);

impl Writer {
    /// Starts a state with the format version.
    pub(crate) fn versioned() -> Self {
        Self(vec![VERSION])
    }

    pub(crate) fn varint(&mut self, number: u64) {
        proto::write::varint(number, &mut self.0);
    }

    pub(crate) fn count(&mut self, count: usize) {
        self.varint(count as u64);
    }

    pub(crate) fn flag(&mut self, flag: bool) {
        self.0.push(u8::from(flag));
    }

    pub(crate) fn fixed(&mut self, number: u64) {
        self.0.extend_from_slice(&number.to_le_bytes());
    }

    /// Writes a time or a duration. Negative values are written as 0.
    pub(crate) fn time(&mut self, time: i64) {
        self.varint(time.max(0).unsigned_abs());
    }

    pub(crate) fn float(&mut self, number: f64) {
        self.fixed(number.to_bits());
    }

    pub(crate) fn source(&mut self, source: SourceId) {
        self.fixed(source.key);
        self.varint(source.replica.into());
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.0.extend_from_slice(bytes);
    }
}

/// The unread input. All methods return `None` for malformed input.
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    /// Opens a state after checking its version.
    pub(crate) fn versioned(bytes: &'a [u8]) -> Option<Self> {
        bytes.strip_prefix(&[VERSION]).map(Self)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn byte(&mut self) -> Option<u8> {
        self.0.take_u8().ok()
    }

    pub(crate) fn varint(&mut self) -> Option<u64> {
        self.0.take_varint().ok()
    }

    /// Reads an item count. Each item takes at least one byte, so the input size bounds the count.
    pub(crate) fn count(&mut self) -> Option<usize> {
        self.0.take_count().ok()
    }

    pub(crate) fn flag(&mut self) -> Option<bool> {
        Some(self.byte()? != 0)
    }

    pub(crate) fn fixed(&mut self) -> Option<u64> {
        self.0.take_u64_le().ok()
    }

    /// Reads a time or a duration. The limit keeps sums of such values from overflowing.
    pub(crate) fn time(&mut self) -> Option<i64> {
        i64::try_from(self.varint()?).ok().filter(|time| *time < 1 << 56)
    }

    pub(crate) fn float(&mut self) -> Option<f64> {
        self.fixed().map(f64::from_bits)
    }

    pub(crate) fn bytes(&mut self) -> Option<&'a [u8]> {
        self.0.take_prefixed().ok()
    }

    pub(crate) fn text(&mut self) -> Option<&'a str> {
        self.0.take_str().ok()
    }

    pub(crate) fn source(&mut self) -> Option<SourceId> {
        Some(SourceId { key: self.fixed()?, replica: u32::try_from(self.varint()?).ok()? })
    }

    /// Reads the number of a partition.
    pub(crate) fn partition(&mut self) -> Option<usize> {
        usize::try_from(self.varint()?).ok().filter(|index| *index < crate::PARTITIONS)
    }
}

/// Encodes labels that are sorted by name.
pub(crate) fn encode_labels<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
    let mut out = Writer::default();
    for (name, value) in labels {
        out.bytes(name.as_bytes());
        out.bytes(value.as_bytes());
    }
    out.0
}

/// Decodes labels, and checks that they are sorted and have values.
pub(crate) fn decode_labels(bytes: &[u8]) -> Option<Vec<(&str, &str)>> {
    let mut input = Reader(bytes);
    let mut labels: Vec<(&str, &str)> = Vec::new();
    while !input.is_empty() {
        let name = input.text()?;
        let value = input.text()?;
        if value.is_empty() || labels.last().is_some_and(|last| last.0 >= name) {
            return None;
        }
        labels.push((name, value));
    }
    Some(labels)
}

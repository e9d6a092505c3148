//! The encoding of admitted series in files and requests: any number of `origin │ state`.
//!
//! Each field starts with its length in bytes (u32). The origin is the key (u64) and the replica (u32) of a
//! source, followed by the byte 0 if the cluster does not assign it, or 1 if the series are a predecessor's.
//! It is empty for pushed series, and the byte 1 for the holder of a backup. Numbers are big-endian.

use bytes::{BufMut as _, Bytes};
use model::source_state::SourceId;

/// The size at which a piece ends, so that a copy does not delay the other messages to a peer.
pub(crate) const PIECE_BYTES: usize = 1 << 20;
/// The size of an encoded [`SourceId`].
pub(super) const ID_BYTES: usize = 12;

/// Where admitted series come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A target or an aggregate that can move to another node.
    Assigned(SourceId),
    /// One that stays on its node. Other nodes can have another source with the same ID.
    Local(SourceId),
    /// A target with the same labels as the target of this source. It is sent only in response to a
    /// [`super::Successor`], and is never stored.
    Predecessor(SourceId),
    /// All senders that push.
    Pushed,
    /// No series. The state identifies the process that has the backup of a file's other records.
    BackupHolder,
}

/// Admitted series of one origin, which can have several records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) origin: Origin,
    /// The series, in the format of their limit.
    pub(crate) state: Bytes,
}

impl Origin {
    /// Returns the source, which pushed series do not have.
    pub(crate) fn source(self) -> Option<SourceId> {
        match self {
            Self::Assigned(id) | Self::Local(id) | Self::Predecessor(id) => Some(id),
            Self::Pushed | Self::BackupHolder => None,
        }
    }

    fn encode(self) -> Vec<u8> {
        match self {
            Self::Assigned(id) => encode_id(id).collect(),
            Self::Local(id) => encode_id(id).chain([0]).collect(),
            Self::Predecessor(id) => encode_id(id).chain([1]).collect(),
            Self::Pushed => Vec::new(),
            Self::BackupHolder => vec![1],
        }
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        match (decode_ids(bytes).next(), bytes.get(ID_BYTES..)) {
            (Some(id), Some([])) => Some(Self::Assigned(id)),
            (Some(id), Some([0])) => Some(Self::Local(id)),
            (Some(id), Some([1])) => Some(Self::Predecessor(id)),
            _ if bytes == [1] => Some(Self::BackupHolder),
            _ => bytes.is_empty().then_some(Self::Pushed),
        }
    }
}

impl Record {
    pub(super) fn encoded_len(&self) -> usize {
        2 * size_of::<u32>() + self.origin.encode().len() + self.state.len()
    }
}

/// Encodes records.
pub(super) fn encode(records: &[Record]) -> Vec<u8> {
    let mut out = Vec::new();

    for record in records {
        put_field(&mut out, &record.origin.encode());
        put_field(&mut out, &record.state);
    }
    out
}

/// Divides records into groups of about [`PIECE_BYTES`]. A record is never split.
pub(super) fn divide(records: &[Record]) -> Vec<&[Record]> {
    let mut groups = Vec::new();
    let (mut start, mut bytes) = (0, 0);

    for (index, record) in records.iter().enumerate() {
        if index > start && bytes + record.state.len() > PIECE_BYTES {
            groups.push(&records[start..index]);
            (start, bytes) = (index, 0);
        }
        bytes += record.encoded_len();
    }

    if start < records.len() {
        groups.push(&records[start..]);
    }
    groups
}

/// Encodes records in pieces that can be decoded separately.
pub(crate) fn pieces(records: &[Record]) -> Vec<Bytes> {
    divide(records).into_iter().map(|group| encode(group).into()).collect()
}

/// Decodes records without copying their states. Returns `None` if they are malformed.
pub(super) fn decode(encoded: &Bytes) -> Option<Vec<Record>> {
    let mut records = Vec::new();
    let mut rest: &[u8] = encoded;

    while !rest.is_empty() {
        let (origin, after_origin) = split_field(rest)?;
        let (state, after_state) = split_field(after_origin)?;

        records.push(Record { origin: Origin::decode(origin)?, state: encoded.slice_ref(state) });
        rest = after_state;
    }
    Some(records)
}

/// Encodes the key and the replica of a source.
pub(super) fn encode_id(id: SourceId) -> impl Iterator<Item = u8> {
    id.key.to_be_bytes().into_iter().chain(id.replica.to_be_bytes())
}

/// Decodes a concatenation of [`encode_id`].
pub(super) fn decode_ids(bytes: &[u8]) -> impl Iterator<Item = SourceId> {
    bytes.as_chunks::<ID_BYTES>().0.iter().map(|&[key @ .., a, b, c, d]| SourceId {
        key: u64::from_be_bytes(key),
        replica: u32::from_be_bytes([a, b, c, d]),
    })
}

/// Appends a field with its length.
pub(crate) fn put_field(out: &mut Vec<u8>, field: &[u8]) {
    out.put_u32(field.len() as u32);
    out.put_slice(field);
}

/// Returns the first field of [`put_field`], and the rest.
pub(crate) fn split_field(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_be_bytes(*len) as usize)
}

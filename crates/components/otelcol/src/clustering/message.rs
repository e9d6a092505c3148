//! The request and the response with which nodes forward data. See docs/development/formats.md.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;

use byte_reader::{ByteReader as _, ReadError};
use bytes::Bytes;
use cluster::{Body, Malformed, PeerCall};
use net::{BodyEncoding, DecompressError};
use otlp::{Kind, NameValuePairs, Origin, Part, Telemetry};
use proto::write::varint;

use super::RoutingKey;

/// The size up to which records share a message. A larger one would delay the handover of scrape targets.
pub(super) const MESSAGE_BYTES: usize = 1 << 20;
/// The limit for a record that cannot be divided, such as a single span. Even if compression enlarges it, it
/// fits into a peer request.
pub(super) const MAX_RECORD_BYTES: usize = 24 << 20;
/// Added to the size of each record, for its place in a queue and its fixed fields in a message.
const RECORD_OVERHEAD: usize = 128;
const MAX_RECORDS: usize = MESSAGE_BYTES / RECORD_OVERHEAD;

const INPUT_TAG: u8 = 0;
const STATE_TAG: u8 = 1;

/// Why a message cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageError {
    /// The text describes the fault.
    Malformed(&'static str),
    /// The decompressed message does not fit into the memory budget at present.
    OutOfMemory,
}

impl From<ReadError> for MessageError {
    fn from(error: ReadError) -> Self {
        Self::Malformed(error.message())
    }
}

/// State of a component that can be sent to another node.
pub(crate) trait MovedState: Sized + Send + 'static {
    /// Returns the key that selects the owner.
    fn key(&self) -> RoutingKey;

    /// Returns an upper bound for the encoded size of the fields that have a variable length.
    fn size(&self) -> usize;

    /// Appends the encoded state.
    fn write(&self, out: &mut Vec<u8>);

    /// Removes a state from the front of `input`, which is a slice of `message`.
    fn read(input: &mut &[u8], message: &Bytes) -> Result<Self, MessageError>;
}

/// For components whose state does not move.
impl MovedState for Infallible {
    fn key(&self) -> RoutingKey {
        match *self {}
    }

    fn size(&self) -> usize {
        match *self {}
    }

    fn write(&self, _: &mut Vec<u8>) {
        match *self {}
    }

    fn read(_: &mut &[u8], _: &Bytes) -> Result<Self, MessageError> {
        Err(MessageError::Malformed("the component has no state that moves"))
    }
}

/// The unit of forwarding.
pub(super) enum Record<S> {
    /// Input that the component has not processed yet.
    Input(Part),
    /// State whose owner has changed.
    State(S),
}

impl<S: MovedState> Record<S> {
    /// Returns the estimated memory, which is at least the encoded size.
    pub fn size(&self) -> usize {
        let content = match self {
            Self::Input(part) => part_size(part),
            Self::State(state) => state.size(),
        };
        RECORD_OVERHEAD + content
    }

    /// Returns the number of spans or data points, if this is input.
    pub fn input_items(&self) -> usize {
        if let Self::Input(part) = self { part.items } else { 0 }
    }
}

/// Sends a [header](super::header::Header) and compressed records. The driver decodes them only if the
/// component has capacity, and a failure to do so is a [`Response`].
pub(super) struct Forward {
    pub component: String,
}

impl PeerCall for Forward {
    const KIND: &str = "otelcol.forward";
    type Request = Bytes;
    type Response = Response;

    fn scope(&self) -> Option<String> {
        Some(self.component.clone())
    }
}

/// Appends the output of [`write_records`] to the header of a request.
pub(super) fn compress(records: &[u8], mut header: Vec<u8>) -> std::io::Result<Bytes> {
    BodyEncoding::SnappyBlock.compress(records, None, &mut header)?;

    Ok(header.into())
}

/// Reads and validates the records that follow the header of a request. Their input is of this kind.
pub(super) fn decompress<S: MovedState>(kind: Kind, block: &[u8]) -> Result<Vec<Record<S>>, MessageError> {
    match BodyEncoding::SnappyBlock.decompress(block, MAX_RECORD_BYTES) {
        Ok(records) => read_records(kind, &records.into_owned().into()),
        Err(DecompressError::Memory(_)) => Err(MessageError::OutOfMemory),
        Err(_) => Err(MessageError::Malformed("invalid or excessive compressed data")),
    }
}

pub(super) fn write_records<'a, S: MovedState>(records: impl IntoIterator<Item = &'a Record<S>>) -> Vec<u8> {
    let records = Vec::from_iter(records);
    let mut out = Vec::with_capacity(records.iter().map(|record| record.size()).sum());
    varint(records.len() as u64, &mut out);

    for record in records {
        match record {
            Record::Input(part) => {
                out.push(INPUT_TAG);
                write_part(part, &mut out);
            }
            Record::State(state) => {
                out.push(STATE_TAG);
                state.write(&mut out);
            }
        }
    }
    out
}

pub(super) fn read_records<S: MovedState>(
    kind: Kind,
    message: &Bytes,
) -> Result<Vec<Record<S>>, MessageError> {
    let mut input = &message[..];
    let count = input.take_count()?;
    if count > MAX_RECORDS {
        return Err(MessageError::Malformed("too many records"));
    }

    let mut records = Vec::with_capacity(count);
    for _ in 0..count {
        records.push(match input.take_u8()? {
            INPUT_TAG => Record::Input(read_part(kind, &mut input, message)?),
            STATE_TAG => Record::State(S::read(&mut input, message)?),
            _ => return Err(MessageError::Malformed("unknown kind of record")),
        });
    }

    if input.is_empty() { Ok(records) } else { Err(MessageError::Malformed("data after the last record")) }
}

/// The response to a message. The receiver has processed either all of its records or none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Response {
    Accepted = 0,
    /// The receiver has no capacity at present.
    Full = 1,
    /// Sending the message again is futile.
    Malformed = 2,
    /// The records are accepted. The receiver has another ring, or state or late input that is still under way.
    Unsettled = 3,
    /// The receiver owns nothing, and is still sending what it holds.
    Leaving = 4,
    /// Like `Unsettled`, but the records are neither on disk nor delivered, so their senders must retry.
    Unstored = 5,
}

impl Body for Response {
    type Value = Self;

    fn encode(response: &Self) -> Result<Bytes, Malformed> {
        Ok(Bytes::from(vec![*response as u8]))
    }

    fn decode(body: Bytes) -> Result<Self, Malformed> {
        let mut responses =
            [Self::Accepted, Self::Full, Self::Malformed, Self::Unsettled, Self::Leaving, Self::Unstored]
                .into_iter();
        responses
            .find(|response| body[..] == [*response as u8])
            .ok_or_else(|| Malformed::new("the response is malformed"))
    }
}

/// Divides a request so that each piece fits into a message, unless it is a single larger item.
pub(crate) fn pieces(kind: Kind, part: Part) -> Vec<Part> {
    if part.bytes.len() <= MESSAGE_BYTES {
        return vec![part];
    }

    let pieces = Telemetry::from_part(kind, part).split(usize::MAX, MESSAGE_BYTES);
    pieces.into_iter().flat_map(Telemetry::into_parts).collect()
}

/// Appends bytes after their length.
pub(crate) fn write_prefixed(bytes: &[u8], out: &mut Vec<u8>) {
    varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}

/// See [`MovedState::size`].
pub(crate) fn part_size(part: &Part) -> usize {
    part.bytes.len() + origin_size(part.origin.as_deref())
}

/// Appends an export request and its metadata.
pub(crate) fn write_part(part: &Part, out: &mut Vec<u8>) {
    write_origin(part.origin.as_deref(), out);
    write_prefixed(&part.bytes, out);
}

/// Reads and validates the output of [`write_part`]. `input` is a slice of `message`.
pub(crate) fn read_part(kind: Kind, input: &mut &[u8], message: &Bytes) -> Result<Part, MessageError> {
    let origin = read_origin(input)?;
    let request = Telemetry::validate(kind, message.slice_ref(input.take_prefixed()?))
        .map_err(|error| MessageError::Malformed(error.0))?;

    Ok(Part { origin, ..request.into_parts().pop().unwrap_or_default() })
}

/// See [`MovedState::size`].
pub(crate) fn origin_size(origin: Option<&Origin>) -> usize {
    let pairs = origin.into_iter().flat_map(|origin| origin.headers.iter().chain(&origin.attributes));
    pairs.map(|pair| size_of_val(pair) + pair.0.len() + pair.1.len()).sum()
}

/// Appends the metadata of a request.
pub(crate) fn write_origin(origin: Option<&Origin>, out: &mut Vec<u8>) {
    out.push(u8::from(origin.is_some()));
    let Some(origin) = origin else { return };

    match origin.peer {
        None => write_prefixed(&[], out),
        Some(IpAddr::V4(address)) => write_prefixed(&address.octets(), out),
        Some(IpAddr::V6(address)) => write_prefixed(&address.octets(), out),
    }
    out.extend_from_slice(&origin.grpc_port.unwrap_or(0).to_le_bytes());

    for pairs in [&origin.headers, &origin.attributes] {
        varint(pairs.len() as u64, out);
        for (name, value) in pairs {
            write_prefixed(name.as_bytes(), out);
            write_prefixed(value.as_bytes(), out);
        }
    }
}

/// Reads the output of [`write_origin`].
pub(crate) fn read_origin(input: &mut &[u8]) -> Result<Option<Arc<Origin>>, MessageError> {
    if input.take_u8()? == 0 {
        return Ok(None);
    }

    let mut address = input.take_prefixed()?;
    let peer = match address.len() {
        0 => None,
        4 => Some(IpAddr::from(address.take_array::<4>()?)),
        16 => Some(IpAddr::from(address.take_array::<16>()?)),
        _ => return Err(MessageError::Malformed("invalid client address")),
    };
    let grpc_port = Some(input.take_u16_le()?).filter(|port| *port != 0);

    let headers = read_pairs(input)?;
    let attributes = read_pairs(input)?;
    Ok(Some(Arc::new(Origin { peer, grpc_port, headers, attributes, ..Origin::default() })))
}

fn read_pairs(input: &mut &[u8]) -> Result<NameValuePairs, ReadError> {
    (0..input.take_count()?).map(|_| Ok((input.take_str()?.into(), input.take_str()?.into()))).collect()
}

//! Frames, which carry records of a queue to another node, and the replies to them. Numbers are
//! little-endian:
//!
//! ```text
//! header │ ( record length u32 │ record )…
//! ```
//!
//! Records have the queue's format on disk, so each signal's [`Codec`] encodes them. The header depends on
//! the [`Format`].
//!
//! A *query* is a header of [`Format::Stream`] followed by [`QUERY`]. Its reply is [`Reply::Accepted`] if
//! the frame with that header was accepted. Otherwise it ends the stream, so that the frame never will be.

use bytes::{Buf as _, BufMut as _, Bytes};
use delivery::{Codec, MalformedRecord, Payload, Records};

/// The first byte of a [`Format::Samples`] frame.
const SAMPLES_VERSION: u8 = 1;
/// Takes the place of the records in a query. It is shorter than the length of a record.
pub(crate) const QUERY: &[u8] = &[0];
/// The maximum memory that the content of one frame may take. It fits a scrape of two million series.
const MAX_DECODED_BYTES: usize = 256 << 20;

/// The header of a frame, and whether its records may refer to earlier frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// `stream u64 │ number u32`. The frames of a stream form one file, so labels are not repeated in each.
    Stream,
    /// `frame ID u64`, with self-contained frames. Release 1.0.0 uses it for logs and profiles.
    Logs,
    /// `1 u8 │ stream u64 │ number u32`, with self-contained frames. Releases up to 1.0.0 use it for samples.
    Samples,
}

/// Identifies a frame, so that the receiver can recognize a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FrameId {
    pub stream: u64,
    /// Counts from zero in each stream.
    pub number: u32,
}

impl FrameId {
    /// Returns the first frame of a new stream.
    pub fn first() -> Self {
        Self { stream: rand::random(), number: 0 }
    }

    /// Returns the query for this frame.
    pub fn query(self) -> Bytes {
        [&Format::Stream.begin_frame(self), QUERY].concat().into()
    }
}

impl Format {
    /// Returns a frame without records.
    pub(crate) fn begin_frame(self, id: FrameId) -> Vec<u8> {
        let mut frame = Vec::new();
        if self == Self::Logs {
            frame.put_u64_le(id.stream.wrapping_add(id.number.into()));
            return frame;
        }

        if self == Self::Samples {
            frame.put_u8(SAMPLES_VERSION);
        }
        frame.put_u64_le(id.stream);
        frame.put_u32_le(id.number);
        frame
    }

    /// Splits a frame into its ID and its records.
    pub(crate) fn split(self, mut frame: &[u8]) -> Result<(FrameId, &[u8]), MalformedRecord> {
        if self == Self::Samples && !matches!(frame.try_get_u8(), Ok(SAMPLES_VERSION)) {
            return Err(MalformedRecord);
        }

        let stream = frame.try_get_u64_le().map_err(|_| MalformedRecord)?;
        let number =
            if self == Self::Logs { 0 } else { frame.try_get_u32_le().map_err(|_| MalformedRecord)? };
        Ok((FrameId { stream, number }, frame))
    }
}

/// The response to a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The frame is in the receiver's queue, since this or an earlier attempt.
    Accepted,
    /// The queue has no capacity at present.
    NoCapacity,
    /// The stream has ended, or the receiver no longer has its earlier records. The sender must begin a new
    /// one.
    Restart,
}

impl Reply {
    /// Returns the body of the response.
    #[must_use]
    pub fn encode(self) -> Bytes {
        Bytes::from_static(match self {
            Self::Accepted => &[0],
            Self::NoCapacity => &[1],
            Self::Restart => &[2],
        })
    }

    /// Parses the body of a response.
    #[must_use]
    pub fn decode(body: &[u8]) -> Option<Self> {
        [Self::Accepted, Self::NoCapacity, Self::Restart].into_iter().find(|reply| reply.encode() == body)
    }
}

/// Appends the records of a payload to a frame.
pub(crate) fn put_payload<C: Codec>(frame: &mut Vec<u8>, codec: &mut C, payload: &C::Payload) {
    let mut records = Records::default();
    let record_number = 0; // the receiver assigns its own
    codec.write(record_number, payload, &mut records);

    for record in records.contents() {
        frame.put_u32_le(record.len() as u32);
        frame.put_slice(record);
    }
}

/// Decodes the records of a frame.
pub(crate) fn decode<C: Codec>(
    mut records: &[u8],
    codec: &mut C,
) -> Result<Vec<C::Payload>, MalformedRecord> {
    let max_bytes = codec.state_bytes() + MAX_DECODED_BYTES;
    let mut payloads = Vec::new();
    let mut payload_bytes = 0;

    while !records.is_empty() {
        let length = records.try_get_u32_le().map_err(|_| MalformedRecord)?;
        let (record, rest) = records.split_at_checked(length as usize).ok_or(MalformedRecord)?;
        records = rest;

        if codec.read(record)?.is_some() {
            let payload = codec.decode(record)?;
            payload_bytes += payload.bytes();
            payloads.push(payload);
        }
        if payload_bytes + codec.state_bytes() > max_bytes {
            return Err(MalformedRecord);
        }
    }

    Ok(payloads)
}

/// Fuzzing entry point for frames. The payloads of a valid frame must encode to a valid frame.
pub fn fuzz_frame<P: Payload>(data: &[u8]) {
    for format in [Format::Stream, Format::Logs, Format::Samples] {
        let Ok((_, records)) = format.split(data) else { continue };
        let Ok(payloads) = decode(records, &mut P::Codec::for_peer()) else { continue };

        let mut encoded = Vec::new();
        let mut codec = P::Codec::default();
        payloads.iter().for_each(|payload| put_payload(&mut encoded, &mut codec, payload));
        assert!(decode(&encoded, &mut P::Codec::for_peer()).is_ok());
    }
}

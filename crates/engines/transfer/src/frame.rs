//! Frames, which carry records of a queue to another node, and the replies to them. Numbers are
//! little-endian:
//!
//! ```text
//! stream u64 │ number u32 │ ( record length u32 │ record )…
//! ```
//!
//! Records have the queue's format on disk, so each signal's [`Codec`] encodes them. The frames of a stream
//! form one file, so labels are not repeated in each.
//!
//! A *query* is a [`FrameId`] followed by [`QUERY`]. Its reply is [`Reply::Accepted`] if the frame with that
//! ID was accepted. Otherwise it ends the stream, so that the frame never will be.

use bytes::{Buf as _, BufMut as _, Bytes};
use delivery::LetterBatch;
use delivery::{Codec, MalformedRecord, Payload, Records};

/// Takes the place of the records in a query. It is shorter than the length of a record.
pub(crate) const QUERY: &[u8] = &[0];
/// The maximum memory that the content of one frame may take. It fits a scrape of two million series.
const MAX_DECODED_BYTES: usize = 256 << 20;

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
        [&self.begin_frame(), QUERY].concat().into()
    }

    /// Returns a frame without records.
    pub fn begin_frame(self) -> Vec<u8> {
        let mut frame = Vec::new();
        frame.put_u64_le(self.stream);
        frame.put_u32_le(self.number);
        frame
    }
}

/// Encodes one stream of frames for a [`Receiver`](crate::Receiver). It must be dropped after a frame that was
/// not accepted.
pub struct FrameWriter<P: Payload> {
    next: FrameId,
    codec: P::Codec,
    bytes: usize,
}

impl<P: Payload> Default for FrameWriter<P> {
    fn default() -> Self {
        Self { next: FrameId::first(), codec: P::Codec::for_peer(), bytes: 0 }
    }
}

impl<P: Payload> FrameWriter<P> {
    /// Returns the next frame.
    pub fn write(&mut self, payloads: impl IntoIterator<Item = P>) -> Bytes {
        let mut frame = self.next.begin_frame();
        payloads.into_iter().for_each(|payload| put_payload(&mut frame, &mut self.codec, &payload));

        self.next.number += 1;
        self.bytes += frame.len();
        frame.into()
    }

    /// Returns the size of all frames so far.
    pub const fn written_bytes(&self) -> usize {
        self.bytes
    }
}

/// Splits a frame into its ID and its records.
pub(crate) fn split(mut frame: &[u8]) -> Result<(FrameId, &[u8]), MalformedRecord> {
    let stream = frame.try_get_u64_le().map_err(|_| MalformedRecord)?;
    let number = frame.try_get_u32_le().map_err(|_| MalformedRecord)?;
    Ok((FrameId { stream, number }, frame))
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

/// Encodes dead letters as `length of the notes u32 │ notes │ ( record length u32 │ record )…`.
pub fn encode_letters<P: Payload>(notes: &[u8], payloads: &[P]) -> Bytes {
    let mut body = [&(notes.len() as u32).to_le_bytes(), notes].concat();
    let mut codec = P::Codec::for_peer();

    payloads.iter().for_each(|payload| put_payload(&mut body, &mut codec, payload));
    body.into()
}

/// Reverses [`encode_letters`].
///
/// # Errors
/// Fails if the body is malformed.
pub fn decode_letters<P: Payload>(mut body: &[u8]) -> Result<LetterBatch<P>, MalformedRecord> {
    let length = body.try_get_u32_le().map_err(|_| MalformedRecord)?;
    let (notes, records) = body.split_at_checked(length as usize).ok_or(MalformedRecord)?;

    Ok(LetterBatch { notes: notes.to_vec(), payloads: decode(records, &mut P::Codec::for_peer())? })
}

/// Fuzzing entry point for frames. The payloads of a valid frame must encode to a valid frame.
pub fn fuzz_frame<P: Payload>(data: &[u8]) {
    drop(decode_letters::<P>(data));
    let Ok((_, records)) = split(data) else { return };
    let Ok(payloads) = decode(records, &mut P::Codec::for_peer()) else { return };

    let mut encoded = Vec::new();
    let mut codec = P::Codec::default();
    payloads.iter().for_each(|payload| put_payload(&mut encoded, &mut codec, payload));
    assert!(decode(&encoded, &mut P::Codec::for_peer()).is_ok());
}

//! The framing of a stream: `u32 length | u8 kind | u8 flags | payload | MAC`.
//!
//! The big-endian length counts everything after it. Once a key has been agreed, the frames are either
//! encrypted as a whole, or have a MAC that covers the bytes on the wire, compressed or not. Long messages
//! are fragmented so that gossip never waits behind one. Every length is checked before memory is allocated
//! for it. `wire` and the callers define the payloads.

use std::{io, pin::Pin, time::Duration};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::{Stream, StreamExt};
use tokio::{sync::mpsc, time::timeout};

use prometheus::IntCounter;

use super::{
    compression::{self, CompressionContext, DecompressError},
    encryption::Encryption,
};
use crate::{
    auth::{FrameMac, MAC_BYTES},
    ownership::MAX_FRAME_BYTES,
};

/// The maximum payload of one frame in bytes. This bounds how long another frame has to wait.
pub(crate) const MAX_PAYLOAD: usize = 256 * 1024;

/// The maximum body of a request or response in bytes. A list of 100,000 scrape targets with 20 labels each
/// fits.
pub const MAX_BODY_BYTES: usize = 32 * 1024 * 1024;

/// The maximum size of a reassembled message in bytes: the largest request body plus its framing. Ownership
/// messages are smaller.
pub(crate) const MAX_MESSAGE: usize = MAX_BODY_BYTES + 1024 * 1024;

/// How long a write of one chunk may block before the stream is closed. Longer than the tolerated 5 s stall
/// of a peer.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

const HEADER_BYTES: usize = 2;
/// Flag: another fragment follows.
const FLAG_MORE: u8 = 1;

/// Flag: the payload is compressed, see [`compression`].
const COMPRESSED: u8 = 2;

/// The peer's bytes in order, with arbitrary chunk boundaries.
pub(crate) type Chunks = Pin<Box<dyn Stream<Item = Result<Bytes, String>> + Send>>;

/// A two-way byte stream to a peer. Dropping both halves closes it.
pub(crate) struct Pipe {
    /// Outgoing bytes. The channel is bounded, so a slow peer causes backpressure.
    pub(crate) outgoing: mpsc::Sender<Bytes>,
    /// Incoming bytes.
    pub(crate) incoming: Chunks,
}

/// The type of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(u8)]
pub(crate) enum FrameKind {
    /// Opens a stream and identifies the sender ([`super::wire::Hello`]).
    Hello = 0,
    /// Responds to a hello and requests a proof of the key ([`super::wire::Challenge`]).
    Challenge = 1,
    /// Responds to a challenge ([`super::wire::Proof`]).
    Proof = 2,
    /// Completes a handshake successfully ([`super::wire::Accept`]).
    Accept = 3,
    /// Rejects a handshake ([`super::wire::Reject`]).
    Reject = 4,
    /// A round of anti-entropy, in chitchat's own format.
    Gossip = 5,
    /// A message of the ownership machine.
    Ownership = 6,
    /// Node records ([`super::wire::Nodes`]).
    Nodes = 7,
    /// A request ([`super::wire::Request`]).
    Request = 8,
    /// A response ([`super::wire::Response`]).
    Response = 9,
    /// A heartbeat.
    Ping = 10,
    /// The response to a ping.
    Pong = 11,
    /// An indirect probe ([`super::wire::Probe`]).
    Probe = 12,
    /// Records of the TLS handshake between the proof and the acceptance ([`super::encryption`]).
    Tls = 13,
    /// A report for the `majority` policy (`quorum_report`). Sent only to nodes with that policy.
    QuorumReport = 20,
    /// An ownership message prefixed with the number that proves its age. Sent only to nodes with the
    /// `majority` policy.
    StampedOwnership = 21,
}

impl FrameKind {
    fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            0 => Self::Hello,
            1 => Self::Challenge,
            2 => Self::Proof,
            3 => Self::Accept,
            4 => Self::Reject,
            5 => Self::Gossip,
            6 => Self::Ownership,
            7 => Self::Nodes,
            8 => Self::Request,
            9 => Self::Response,
            10 => Self::Ping,
            11 => Self::Pong,
            12 => Self::Probe,
            13 => Self::Tls,
            20 => Self::QuorumReport,
            21 => Self::StampedOwnership,
            _ => return None,
        })
    }

    /// Returns whether messages of this kind may be fragmented. The other kinds are small, so only a few
    /// messages are ever partially received.
    fn may_be_fragmented(self) -> bool {
        self.limit() > MAX_PAYLOAD
    }

    /// Returns whether messages of this kind are compressed. Node records are short and rare, and components
    /// compress their own handover state.
    fn is_compressible(self) -> bool {
        self == Self::Gossip
    }

    /// Returns the maximum size of a message of this kind in bytes.
    fn limit(self) -> usize {
        match self {
            Self::Ownership => MAX_FRAME_BYTES,
            // Includes the receiver's number as a prefix.
            Self::StampedOwnership => MAX_FRAME_BYTES + size_of::<u64>(),
            Self::Accept | Self::Nodes | Self::Probe => super::wire::MAX_NODES_BYTES,
            Self::Request | Self::Response => MAX_MESSAGE,
            _ => MAX_PAYLOAD,
        }
    }
}

/// One whole message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Frame {
    pub(crate) kind: FrameKind,
    pub(crate) payload: Bytes,
}

/// An error that ends a stream.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("a frame of {length} bytes exceeds the limit of {limit}")]
    Oversize { length: usize, limit: usize },
    #[error("a frame of {0} bytes is too short for its header")]
    Undersize(usize),
    #[error("frame kind {0} does not exist in this protocol version")]
    UnknownKind(u8),
    #[error("failed to decode a {0:?} message")]
    Malformed(FrameKind),
    #[error("received a fragment of a frame kind that is never fragmented")]
    UnexpectedFragment,
    #[error("frame MAC verification failed: the frame was modified, replayed or reordered in transit")]
    BadMac,
    #[error("the encrypted data was modified, replayed or reordered in transit: {0}")]
    Encryption(String),
    #[error("failed to decompress a frame to its declared length")]
    BadCompression,
    #[error("the stream ended within a frame")]
    Truncated,
    #[error("the stream was closed")]
    Closed,
    #[error("the write timed out after {} s", WRITE_TIMEOUT.as_secs())]
    WriteTimeout,
    #[error("the connection failed: {0}")]
    Broken(String),
}

impl FrameError {
    pub(super) fn encryption(error: io::Error) -> Self {
        Self::Encryption(error.to_string())
    }

    /// Whether the peer broke the protocol, as opposed to the network or the peer going away.
    pub(crate) fn is_violation(&self) -> bool {
        !matches!(self, Self::Truncated | Self::Closed | Self::WriteTimeout | Self::Broken(_))
    }
}

impl From<DecompressError> for FrameError {
    fn from(error: DecompressError) -> Self {
        match error {
            DecompressError::Oversize(length) => {
                Self::Oversize { length, limit: compression::MAX_COMPRESSED }
            }
            DecompressError::Malformed => Self::BadCompression,
        }
    }
}

/// The reading half.
pub(crate) struct FrameReader {
    chunks: Chunks,
    buffer: BytesMut,
    frame_mac: Option<Box<FrameMac>>,
    encryption: Option<Encryption>,
    max_payload: usize,
    partial: Vec<(FrameKind, BytesMut)>,
    /// Set once compression has been negotiated.
    context: Option<CompressionContext>,
    byte_counter: Option<IntCounter>,
}

impl FrameReader {
    /// Creates a reader for frames of at most `max_payload` bytes, which is small until the peer has
    /// authenticated.
    pub(crate) fn new(chunks: Chunks, max_payload: usize) -> Self {
        Self {
            chunks,
            buffer: BytesMut::new(),
            frame_mac: None,
            encryption: None,
            max_payload,
            partial: Vec::new(),
            context: None,
            byte_counter: None,
        }
    }

    /// Counts the received wire bytes.
    pub(crate) fn with_byte_counter(mut self, byte_counter: IntCounter) -> Self {
        self.byte_counter = Some(byte_counter);
        self
    }

    /// Accepts compressed payloads from the next frame on.
    pub(crate) fn enable_compression(&mut self) {
        self.context = Some(CompressionContext::default());
    }

    /// Decrypts everything after the last frame that was returned.
    pub(super) fn enable_encryption(&mut self, encryption: Encryption) -> Result<(), FrameError> {
        self.encryption = Some(encryption);
        let records = std::mem::take(&mut self.buffer);
        self.append(&records)
    }

    /// Accepts full-length frames from the next frame on, and requires MACs if `frame_mac` is set.
    pub(crate) fn set_established(&mut self, frame_mac: Option<FrameMac>) {
        self.frame_mac = frame_mac.map(Box::new);
        self.max_payload = MAX_PAYLOAD;
    }

    /// The next message; `None` when the peer ended the stream between two frames. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<Option<Frame>, FrameError> {
        loop {
            while let Some((kind, has_more, payload)) = self.take_frame()? {
                if let Some(frame) = self.assemble(kind, has_more, payload)? {
                    return Ok(Some(frame));
                }
            }

            if self.buffer.is_empty() {
                // Free the buffer, or each idle stream would retain the capacity of its longest frame.
                self.buffer = BytesMut::new();
            }

            match self.chunks.next().await {
                Some(Ok(chunk)) => {
                    if let Some(byte_counter) = &self.byte_counter {
                        byte_counter.inc_by(chunk.len() as u64);
                    }
                    self.append(&chunk)?;
                }
                Some(Err(error)) => return Err(FrameError::Broken(error)),
                None if self.buffer.is_empty() => return Ok(None),
                None => return Err(FrameError::Truncated),
            }
        }
    }

    fn append(&mut self, chunk: &[u8]) -> Result<(), FrameError> {
        match &self.encryption {
            Some(encryption) => {
                encryption.decrypt(chunk, &mut self.buffer).map_err(FrameError::encryption)?
            }
            None => self.buffer.extend_from_slice(chunk),
        }
        Ok(())
    }

    fn take_frame(&mut self) -> Result<Option<(FrameKind, bool, Bytes)>, FrameError> {
        let Some(prefix) = self.buffer.first_chunk::<4>() else {
            return Ok(None);
        };

        let length = u32::from_be_bytes(*prefix) as usize;
        let mac_bytes = if self.frame_mac.is_some() { MAC_BYTES } else { 0 };
        let limit = HEADER_BYTES + self.max_payload + mac_bytes;
        // Check the length first, so that an oversized frame is rejected before it is buffered.
        if length > limit {
            return Err(FrameError::Oversize { length, limit });
        }
        if length < HEADER_BYTES + mac_bytes {
            return Err(FrameError::Undersize(length));
        }
        if self.buffer.len() < 4 + length {
            return Ok(None);
        }

        self.buffer.advance(4);
        let mut frame = self.buffer.split_to(length).freeze();
        let mac = frame.split_off(length - mac_bytes);
        let header = frame.split_to(HEADER_BYTES);

        if let Some(frame_mac) = &mut self.frame_mac
            && !frame_mac.check(&header, &frame, &mac)
        {
            return Err(FrameError::BadMac);
        }

        let kind = FrameKind::from_byte(header[0]).ok_or(FrameError::UnknownKind(header[0]))?;
        let is_compressed = header[1] & COMPRESSED != 0;
        let has_more = header[1] & FLAG_MORE != 0;
        let payload = self.decompress(kind, is_compressed, frame)?;
        Ok(Some((kind, has_more, payload)))
    }

    fn decompress(
        &mut self,
        kind: FrameKind,
        is_compressed: bool,
        payload: Bytes,
    ) -> Result<Bytes, FrameError> {
        match &mut self.context {
            Some(context) if is_compressed && kind.is_compressible() => Ok(context.decompress(&payload)?),
            _ if is_compressed => Err(FrameError::BadCompression),
            Some(context) if kind.is_compressible() => {
                context.record_uncompressed(&payload);
                Ok(payload)
            }
            _ => Ok(payload),
        }
    }

    fn assemble(
        &mut self,
        kind: FrameKind,
        has_more: bool,
        payload: Bytes,
    ) -> Result<Option<Frame>, FrameError> {
        let position = self.partial.iter().position(|(partial, _)| *partial == kind);
        if position.is_none() && !has_more {
            return Ok(Some(Frame { kind, payload }));
        }

        // Fragments would let an unauthenticated peer bypass its small frame limit.
        if !kind.may_be_fragmented() || self.max_payload < MAX_PAYLOAD {
            return Err(FrameError::UnexpectedFragment);
        }

        let position = position.unwrap_or_else(|| {
            self.partial.push((kind, BytesMut::new()));
            self.partial.len() - 1
        });

        let length = self.partial[position].1.len() + payload.len();
        let limit = kind.limit();
        if length > limit {
            return Err(FrameError::Oversize { length, limit });
        }

        self.partial[position].1.extend_from_slice(&payload);
        if has_more {
            return Ok(None);
        }

        let (kind, message) = self.partial.swap_remove(position);
        Ok(Some(Frame { kind, payload: message.freeze() }))
    }
}

/// The writing half.
pub(crate) struct FrameWriter {
    chunks: mpsc::Sender<Bytes>,
    frame_mac: Option<Box<FrameMac>>,
    encryption: Option<Encryption>,
    /// Set once compression has been negotiated.
    context: Option<CompressionContext>,
    byte_counter: Option<IntCounter>,
}

impl FrameWriter {
    pub(crate) fn new(chunks: mpsc::Sender<Bytes>) -> Self {
        Self { chunks, frame_mac: None, encryption: None, context: None, byte_counter: None }
    }

    /// Counts the sent wire bytes.
    pub(crate) fn with_byte_counter(mut self, byte_counter: IntCounter) -> Self {
        self.byte_counter = Some(byte_counter);
        self
    }

    /// Compresses payloads from the next frame on, where that reduces their size.
    pub(crate) fn enable_compression(&mut self) {
        self.context = Some(CompressionContext::default());
    }

    /// Encrypts from the next frame on.
    pub(super) fn enable_encryption(&mut self, encryption: Encryption) {
        self.encryption = Some(encryption);
    }

    /// Adds MACs from the next frame on if `frame_mac` is set.
    pub(crate) fn set_established(&mut self, frame_mac: Option<FrameMac>) {
        self.frame_mac = frame_mac.map(Box::new);
    }

    /// Completes when the peer has dropped its reading half.
    pub(crate) async fn closed(&self) {
        self.chunks.closed().await;
    }

    /// Sends and removes the first fragment of `payload`. Returns whether more remains. Not cancel-safe: a
    /// frame that is numbered but not sent breaks the stream.
    pub(crate) async fn send_fragment(
        &mut self,
        kind: FrameKind,
        payload: &mut Bytes,
    ) -> Result<bool, FrameError> {
        let fragment = payload.split_to(payload.len().min(MAX_PAYLOAD));
        let has_more = !payload.is_empty();

        let compressed = match &mut self.context {
            Some(context) if kind.is_compressible() => context.compress(&fragment),
            _ => None,
        };
        let more_flag = if has_more { FLAG_MORE } else { 0 };
        let compressed_flag = if compressed.is_some() { COMPRESSED } else { 0 };
        let header = [kind as u8, more_flag | compressed_flag];
        let fragment = compressed.unwrap_or(fragment);

        let mac_bytes = if self.frame_mac.is_some() { MAC_BYTES } else { 0 };
        let length = HEADER_BYTES + fragment.len() + mac_bytes;
        let mut frame = BytesMut::with_capacity(4 + length);
        frame.put_u32(length as u32);
        frame.put_slice(&header);
        frame.put_slice(&fragment);
        if let Some(frame_mac) = &mut self.frame_mac {
            frame.put_slice(&frame_mac.next(&header, &fragment));
        }

        let frame = match &self.encryption {
            Some(encryption) => encryption.encrypt(&frame).map_err(FrameError::encryption)?,
            None => frame.freeze(),
        };

        if let Some(byte_counter) = &self.byte_counter {
            byte_counter.inc_by(frame.len() as u64);
        }
        match timeout(WRITE_TIMEOUT, self.chunks.send(frame)).await {
            Ok(Ok(())) => Ok(has_more),
            Ok(Err(_)) => Err(FrameError::Closed),
            Err(_) => Err(FrameError::WriteTimeout),
        }
    }

    /// Sends a whole message.
    pub(crate) async fn send(
        &mut self,
        kind: FrameKind,
        payload: impl Into<Bytes>,
    ) -> Result<(), FrameError> {
        let mut payload = payload.into();
        while self.send_fragment(kind, &mut payload).await? {}
        Ok(())
    }
}

#[cfg(test)]
mod tests;

//! Streaming decoders for `gzip`, `deflate` and `zstd`.
//!
//! A decoder passes output chunks to a callback and does not retain them, so the caller must limit the body
//! size. This module limits the decoder's own memory.

mod compress;
mod decompress;
mod deflate;
mod gzip;
mod one_shot;
mod zstd;

use std::fmt;

use http::{HeaderMap, header};

pub use decompress::{BodyEncoding, DecompressError};
use deflate::Inflate;
use gzip::Gunzip;
pub use one_shot::OneShotInflater;
use zstd::Unzstd;

/// The recommended output buffer size. Each decoding step copies 32 KiB of history, so the buffer is large
/// enough for most bodies to need few steps.
pub const OUTPUT_BUFFER: usize = 64 << 10;

/// The codings in IANA's HTTP Content Coding Registry (<https://www.iana.org/assignments/http-parameters>),
/// except `identity`.
const CODINGS: [&str; 12] = [
    "aes128gcm",
    "br",
    "compress",
    "dcb",
    "dcz",
    "deflate",
    "exi",
    "gzip",
    "pack200-gzip",
    "x-compress",
    "x-gzip",
    "zstd",
];

/// A content encoding that can be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Encoding {
    /// No encoding.
    Identity,
    /// `gzip`, RFC 1952.
    Gzip,
    /// `deflate`: zlib (RFC 1950), or the raw deflate data (RFC 1951) that some servers send.
    Deflate,
    /// `zstd`, RFC 8878.
    Zstd,
}

impl Encoding {
    /// Parses `Content-Encoding`. A missing header means `identity`, as does an unregistered value such as
    /// the `utf-8` that some servers send.
    ///
    /// # Errors
    /// Returns the header value if the encoding is unsupported or there are several.
    pub fn from_headers(headers: &HeaderMap) -> Result<Self, Box<str>> {
        let header_value = headers
            .get_all(header::CONTENT_ENCODING)
            .iter()
            .map(|value| value.to_str().unwrap_or("?").trim());
        let header_value = header_value.collect::<Vec<_>>().join(", ").to_ascii_lowercase();
        let mut codings = header_value.split(',').map(str::trim).filter(|name| CODINGS.contains(name));
        let encoding = match (codings.next(), codings.next()) {
            (None, _) => Some(Self::Identity),
            (Some("gzip" | "x-gzip"), None) => Some(Self::Gzip),
            (Some("deflate"), None) => Some(Self::Deflate),
            (Some("zstd"), None) => Some(Self::Zstd),
            _ => None,
        };
        encoding.ok_or_else(|| header_value.chars().take(50).collect())
    }

    /// The name in `Content-Encoding` and `Accept-Encoding`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Identity => "identity",
            Self::Gzip => "gzip",
            Self::Deflate => "deflate",
            Self::Zstd => "zstd",
        }
    }
}

impl fmt::Display for Encoding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// An error from decoding a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The header is invalid for this encoding.
    #[error("{0}: invalid header")]
    Header(Encoding),
    /// The compressed data is corrupt.
    #[error("{0}: corrupt data")]
    Data(Encoding),
    /// The checksum does not match the decoded data.
    #[error("{0}: invalid checksum")]
    Checksum(Encoding),
    /// The body is truncated.
    #[error("{0}: unexpected end of the body")]
    Truncated(Encoding),
    /// Decoding would exceed the memory limit, as with a zstd window above 8 MiB (RFC 9659).
    #[error("{0}: decoding would exceed the memory limit")]
    Memory(Encoding),
}

/// A reusable decoder. `gzip` and `deflate` use about 50 KiB, and `zstd` uses up to 8 MiB, depending on the
/// body's window size.
pub struct Decoder(State);

enum State {
    Identity,
    Gzip(Box<Gunzip>),
    Deflate(Box<Inflate>),
    Zstd(Box<Unzstd>),
}

impl Decoder {
    /// Creates a decoder.
    #[must_use]
    pub fn new(encoding: Encoding) -> Self {
        Self(match encoding {
            Encoding::Identity => State::Identity,
            Encoding::Gzip => State::Gzip(Box::new(Gunzip::new())),
            Encoding::Deflate => State::Deflate(Box::new(Inflate::new())),
            Encoding::Zstd => State::Zstd(Box::new(Unzstd::new())),
        })
    }

    /// Returns the encoding that this decoder handles.
    #[must_use]
    pub const fn encoding(&self) -> Encoding {
        match self.0 {
            State::Identity => Encoding::Identity,
            State::Gzip(_) => Encoding::Gzip,
            State::Deflate(_) => Encoding::Deflate,
            State::Zstd(_) => Encoding::Zstd,
        }
    }

    /// Resets the decoder for another body, even if the last one is incomplete.
    pub fn reset(&mut self) {
        match &mut self.0 {
            State::Identity => {}
            State::Gzip(state) => state.reset(),
            State::Deflate(state) => state.reset(),
            State::Zstd(state) => state.reset(),
        }
    }

    /// Decodes the next bytes of the body and passes the result to `sink` in chunks. `output` is scratch
    /// space that limits the chunk size. It must not be empty and holds no state between calls.
    ///
    /// # Errors
    /// Fails if the body is corrupt or `sink` returns an error. Either ends the body.
    pub fn feed<E: From<DecodeError>>(
        &mut self,
        input: &[u8],
        output: &mut [u8],
        mut sink: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        match &mut self.0 {
            State::Identity => input.chunks(output.len().max(1)).try_for_each(sink),
            State::Gzip(state) => state.feed(input, output, sink),
            State::Deflate(state) => state.feed(input, output, &mut sink),
            State::Zstd(state) => state.feed(input, output, sink),
        }
    }

    /// Checks that the body is complete.
    ///
    /// # Errors
    /// Fails if the body is truncated.
    pub fn finish(&self) -> Result<(), DecodeError> {
        let is_complete = match &self.0 {
            State::Identity => true,
            State::Gzip(state) => state.is_complete(),
            State::Deflate(state) => state.is_complete(),
            State::Zstd(state) => state.is_complete(),
        };
        if is_complete { Ok(()) } else { Err(DecodeError::Truncated(self.encoding())) }
    }
}

impl fmt::Debug for Decoder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Decoder({})", self.encoding())
    }
}

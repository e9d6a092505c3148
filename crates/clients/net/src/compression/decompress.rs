//! Decompresses fully buffered request bodies, in the standard HTTP encodings and the additional ones that
//! telemetry clients use.

use std::borrow::Cow;
use std::io::{self, Read};

use http::{HeaderMap, header};
use memory::{Exhausted, Reservation};

use super::{DecodeError, Decoder, Encoding, OUTPUT_BUFFER, OneShotInflater};

/// The stream identifier of Snappy's framing format
/// (<https://github.com/google/snappy/blob/main/framing_format.txt>). The block format starts with a length
/// instead.
const SNAPPY_FRAME_MAGIC: &[u8] = b"\xff\x06\x00\x00sNaPpY";
/// The maximum number of LZ4 frames. Clients send one, and the decoder may zero 4 MiB for each frame, however
/// short it is.
const MAX_FRAMES: usize = 100;
/// A gzip body that declares a larger expansion is streamed, so that a false trailer commits little memory.
/// Telemetry expands 5 to 30 times.
const MAX_ONE_SHOT_RATIO: usize = 64;

/// A content encoding of pushed bodies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyEncoding {
    /// A standard HTTP encoding, which responses can use too.
    Http(Encoding),
    /// Snappy's framing format. Incoming bodies may also use the block format.
    Snappy,
    /// Snappy's block format.
    SnappyBlock,
    /// LZ4 frames.
    Lz4,
}

/// An error from decompressing a body.
#[derive(Debug, thiserror::Error)]
pub enum DecompressError {
    /// The decompressed body exceeds the limit.
    #[error("the decompressed request is larger than {0} bytes")]
    TooLarge(usize),
    /// The decompressed body does not fit the memory budget.
    #[error(transparent)]
    Memory(#[from] Exhausted),
    /// A body in a standard HTTP encoding is corrupt.
    #[error(transparent)]
    Http(#[from] DecodeError),
    /// A Snappy or LZ4 body is corrupt.
    #[error("{0}: {1}")]
    Other(&'static str, io::Error),
}

impl BodyEncoding {
    /// Parses `Content-Encoding`.
    ///
    /// # Errors
    /// Returns the header value if the encoding is unsupported or there are several.
    pub fn from_headers(headers: &HeaderMap) -> Result<Self, Box<str>> {
        match headers.get(header::CONTENT_ENCODING).map(|value| value.as_bytes()) {
            Some(b"snappy" | b"x-snappy-framed") => Ok(Self::Snappy),
            Some(b"lz4") => Ok(Self::Lz4),
            // The name that OpenTelemetry clients use.
            Some(b"zlib") => Ok(Self::Http(Encoding::Deflate)),
            _ => Encoding::from_headers(headers).map(Self::Http),
        }
    }

    /// Decompresses a body to at most `max_size` bytes.
    ///
    /// # Errors
    /// Fails if the result is larger, the body is corrupt, or the memory budget is exhausted.
    pub fn decompress(self, body: &[u8], max_size: usize) -> Result<Cow<'_, [u8]>, DecompressError> {
        self.decompress_reserving(body, max_size, &mut memory::budget().empty_reservation())
    }

    /// Like [`BodyEncoding::decompress`], and adds the memory of the result to `reservation`.
    ///
    /// # Errors
    /// See [`BodyEncoding::decompress`].
    pub fn decompress_reserving<'a>(
        self,
        body: &'a [u8],
        max_size: usize,
        reservation: &mut Reservation,
    ) -> Result<Cow<'a, [u8]>, DecompressError> {
        let mut output = Output { bytes: Vec::new(), max_size, reservation };
        match self {
            Self::Http(Encoding::Identity) if body.len() > max_size => {
                return Err(DecompressError::TooLarge(max_size));
            }
            Self::Http(Encoding::Identity) => return Ok(body.into()),
            Self::Http(Encoding::Gzip) if inflate_one_shot(body, &mut output) => {}
            Self::Http(encoding) => inflate(body, encoding, &mut output)?,
            Self::Snappy if body.starts_with(SNAPPY_FRAME_MAGIC) => {
                output.read_from("snappy", snap::read::FrameDecoder::new(body))?;
            }
            Self::Snappy | Self::SnappyBlock => decompress_snappy_block(body, &mut output)?,
            Self::Lz4 => decompress_lz4(body, &mut output)?,
        }
        Ok(output.bytes.into())
    }
}

/// Decompressed data, bounded by a size limit and by the memory budget.
struct Output<'a> {
    bytes: Vec<u8>,
    max_size: usize,
    reservation: &'a mut Reservation,
}

impl Output<'_> {
    fn reserve(&mut self, additional: usize) -> Result<(), DecompressError> {
        if additional > self.max_size - self.bytes.len() {
            return Err(DecompressError::TooLarge(self.max_size));
        }
        Ok(self.reservation.grow_buffer(&mut self.bytes, additional, self.max_size)?)
    }

    fn append(&mut self, chunk: &[u8]) -> Result<(), DecompressError> {
        self.reserve(chunk.len())?;
        self.bytes.extend_from_slice(chunk);
        Ok(())
    }

    /// Appends the output of a decoder until it reports the end.
    fn read_from(&mut self, name: &'static str, mut decoder: impl Read) -> Result<(), DecompressError> {
        let mut chunk = vec![0; OUTPUT_BUFFER];
        loop {
            match decoder.read(&mut chunk).map_err(|error| DecompressError::Other(name, error))? {
                0 => return Ok(()),
                length => self.append(&chunk[..length])?,
            }
        }
    }
}

/// Inflates a gzip body into a buffer of its declared size. Returns false, and leaves `output` empty, if the
/// body must be streamed.
fn inflate_one_shot(body: &[u8], output: &mut Output<'_>) -> bool {
    let Some(len) = OneShotInflater::declared_len(body) else { return false };
    if len / MAX_ONE_SHOT_RATIO > body.len() || output.reserve(len).is_err() {
        return false;
    }

    output.bytes.resize(len, 0);
    let is_inflated = OneShotInflater::default().inflate(body, &mut output.bytes).is_some();
    if !is_inflated {
        output.bytes.clear();
    }
    is_inflated
}

fn inflate(body: &[u8], encoding: Encoding, output: &mut Output<'_>) -> Result<(), DecompressError> {
    let mut buffer = vec![0; OUTPUT_BUFFER];
    let mut decoder = Decoder::new(encoding);
    decoder.feed(body, &mut buffer, |chunk| output.append(chunk))?;
    decoder.finish()?;
    Ok(())
}

/// Decompresses concatenated LZ4 frames (`doc/lz4_Frame_format.md` in the LZ4 source). The library's reader
/// stops after each frame and at an empty block.
fn decompress_lz4(body: &[u8], output: &mut Output<'_>) -> Result<(), DecompressError> {
    let mut frames = lz4_flex::frame::FrameDecoder::new(body);
    for _ in 0..MAX_FRAMES {
        match after_skippable_frame(frames.get_ref()) {
            Some(rest) => *frames.get_mut() = rest,
            None => output.read_from("lz4", &mut frames)?,
        }
        if frames.get_ref().is_empty() {
            return Ok(());
        }
    }
    Err(DecompressError::Other("lz4", io::Error::other(format!("more than {MAX_FRAMES} frames; send fewer"))))
}

/// If the body starts with a skippable frame, returns the data after it.
fn after_skippable_frame(body: &[u8]) -> Option<&[u8]> {
    let [0x50..=0x5f, 0x2a, 0x4d, 0x18, rest @ ..] = body else { return None };
    let (length, rest) = rest.split_first_chunk()?;
    rest.get(u32::from_le_bytes(*length) as usize..)
}

fn decompress_snappy_block(body: &[u8], output: &mut Output<'_>) -> Result<(), DecompressError> {
    let corrupt = |error: snap::Error| DecompressError::Other("snappy", error.into());
    let length = snap::raw::decompress_len(body).map_err(corrupt)?;
    // A 3-byte copy yields at most 64 bytes. The check keeps a false header from committing memory.
    if length <= output.max_size && length / 22 > body.len() {
        return Err(DecompressError::Other("snappy", io::Error::other("corrupt input (invalid length)")));
    }
    output.reserve(length)?;
    output.bytes.resize(length, 0);
    snap::raw::Decoder::new().decompress(body, &mut output.bytes).map_err(corrupt)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    /// The output of Debian's `lz4 1.9.4` for `hello hello hello hello hello\n`.
    const LZ4_SAMPLE: &[u8] = include_bytes!("hello.lz4");

    #[test]
    fn decompresses_reference_bodies_within_limit() {
        let text = b"hello hello hello hello hello\n";
        let mut framed = snap::write::FrameEncoder::new(Vec::new());
        framed.write_all(text).unwrap();
        let framed = framed.into_inner().unwrap();
        let plain = snap::raw::Encoder::new().compress_vec(text).unwrap();
        for (encoding, body) in [
            (BodyEncoding::Snappy, &*framed),
            (BodyEncoding::Snappy, &plain),
            (BodyEncoding::Lz4, LZ4_SAMPLE),
            (BodyEncoding::Http(Encoding::Identity), text),
        ] {
            assert_eq!(*encoding.decompress(body, text.len()).unwrap(), *text, "{encoding:?}");
            let error = encoding.decompress(body, text.len() - 1).unwrap_err();
            assert!(matches!(error, DecompressError::TooLarge(29)), "{encoding:?}: {error}");
        }
        for encoding in [BodyEncoding::Snappy, BodyEncoding::Lz4, BodyEncoding::Http(Encoding::Gzip)] {
            assert!(
                encoding.decompress(b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff", 100).is_err(),
                "{encoding:?}"
            );
        }
    }

    #[test]
    fn decompression_stops_at_the_memory_budget() {
        static BUDGET: memory::Budget = memory::Budget::new(100_000);
        let text = vec![b'x'; 100_000];
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(&text).unwrap();
        let mut lz4 = lz4_flex::frame::FrameEncoder::new(Vec::new());
        lz4.write_all(&text).unwrap();
        for (encoding, body) in [
            (BodyEncoding::Http(Encoding::Gzip), gzip.finish().unwrap()),
            (BodyEncoding::Lz4, lz4.finish().unwrap()),
            (BodyEncoding::Snappy, snap::raw::Encoder::new().compress_vec(&text).unwrap()),
        ] {
            let result = encoding.decompress_reserving(&body, 1 << 20, &mut BUDGET.empty_reservation());
            assert!(matches!(result, Err(DecompressError::Memory(_))), "{encoding:?}");
            assert_eq!(encoding.decompress(&body, 1 << 20).unwrap().len(), text.len());
        }
    }

    #[test]
    fn gzip_trailer_cannot_reserve_much_or_lift_the_limit() {
        let gzip = BodyEncoding::Http(Encoding::Gzip);
        let mut member = Vec::new();
        gzip.compress(b"hello", None, &mut member).unwrap();

        for declared in [1_u32, 1 << 10, 16 << 20, u32::MAX] {
            let body = [&member[..member.len() - 4], &declared.to_le_bytes()[..]].concat();
            let mut reservation = memory::budget().empty_reservation();
            assert!(gzip.decompress_reserving(&body, 32 << 20, &mut reservation).is_err(), "{declared}");
            assert!(reservation.bytes() <= 2 << 10, "{declared}: {}", reservation.bytes());
        }

        assert!(matches!(gzip.decompress(&member, 4), Err(DecompressError::TooLarge(4))));
        // The trailer declares only the size of the last member.
        let members = member.repeat(2);
        assert_eq!(*gzip.decompress(&members, 10).unwrap(), *b"hellohello");
        assert!(matches!(gzip.decompress(&members, 9), Err(DecompressError::TooLarge(9))));
    }

    #[test]
    fn limit_applies_to_all_lz4_frames() {
        let empty = lz4_flex::frame::FrameEncoder::new(Vec::new()).finish().unwrap();
        let body = [LZ4_SAMPLE, &empty, LZ4_SAMPLE].concat();
        assert_eq!(
            *BodyEncoding::Lz4.decompress(&body, 60).unwrap(),
            b"hello hello hello hello hello\n".repeat(2)
        );
        assert!(matches!(BodyEncoding::Lz4.decompress(&body, 59), Err(DecompressError::TooLarge(59))));
        assert!(BodyEncoding::Lz4.decompress(&[LZ4_SAMPLE, b"something else"].concat(), 60).is_err());
        let skippable = [LZ4_SAMPLE, b"\x50\x2a\x4d\x18\x02\0\0\0ab", LZ4_SAMPLE].concat();
        assert_eq!(BodyEncoding::Lz4.decompress(&skippable, 60).unwrap().len(), 60);
        // Insert an empty block before the end mark and the checksum.
        let (blocks, end) = LZ4_SAMPLE.split_at(LZ4_SAMPLE.len() - 8);
        assert_eq!(
            BodyEncoding::Lz4.decompress(&[blocks, b"\0\0\0\x80", end].concat(), 60).unwrap().len(),
            30
        );
        let error = BodyEncoding::Lz4.decompress(&empty.repeat(101), 60).unwrap_err();
        assert_eq!(error.to_string(), "lz4: more than 100 frames; send fewer");
    }

    #[test]
    fn parses_content_encoding_header() {
        let from_headers = |name: &'static str| {
            BodyEncoding::from_headers(
                &[(header::CONTENT_ENCODING, name.parse().unwrap())].into_iter().collect(),
            )
        };
        assert_eq!(from_headers("lz4"), Ok(BodyEncoding::Lz4));
        assert_eq!(from_headers("snappy"), Ok(BodyEncoding::Snappy));
        assert_eq!(from_headers("gzip"), Ok(BodyEncoding::Http(Encoding::Gzip)));
        assert!(from_headers("br").is_err());
    }
}

//! Decodes `gzip` bodies, including concatenated members, and verifies their checksums. The framing is parsed
//! here because flate2 can reset only raw streams.

use flate2::{Crc, Decompress};

use super::deflate::inflate;
use super::{DecodeError, Encoding};

const FLAG_HEADER_CRC: u8 = 2;
const FLAG_EXTRA: u8 = 4;
const FLAG_NAME: u8 = 8;
const FLAG_COMMENT: u8 = 16;

/// The position of the next byte in a member (RFC 1952).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Position {
    /// Before a member.
    Start,
    /// In the ten-byte fixed header, with the number of bytes read.
    Fixed(u8),
    /// In the two bytes of the extra field's length.
    ExtraLen(u8, u16),
    /// In the extra field, with the number of bytes remaining.
    Extra(u16),
    Name,
    Comment,
    /// In the two-byte header checksum, with the number of bytes read.
    HeaderCrc(u8),
    Data,
    /// In the eight-byte trailer, with the number of bytes read.
    Trailer(u8),
}

/// The decoder state for a `gzip` body.
pub(super) struct Gunzip {
    inflate: Decompress,
    crc: Crc,
    position: Position,
    flags: u8,
    trailer: [u8; 8],
    /// The number of complete members.
    members: u64,
}

impl Gunzip {
    pub(super) fn new() -> Self {
        Self {
            inflate: Decompress::new(false),
            crc: Crc::new(),
            position: Position::Start,
            flags: 0,
            trailer: [0; 8],
            members: 0,
        }
    }

    /// Resets the state for another body.
    pub(super) fn reset(&mut self) {
        self.begin_member();
        self.position = Position::Start;
        self.members = 0;
    }

    fn begin_member(&mut self) {
        self.inflate.reset(false);
        self.crc.reset();
    }

    /// Decompresses the next bytes of the body. `output` is scratch space and must not be empty.
    pub(super) fn feed<E: From<DecodeError>>(
        &mut self,
        mut input: &[u8],
        output: &mut [u8],
        mut sink: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        loop {
            if self.position == Position::Data {
                // Run even without input, because the last step may have left output pending.
                input = self.inflate_data(input, output, &mut sink)?;
                if self.position == Position::Data {
                    return Ok(());
                }
            }
            let Some((byte, rest)) = input.split_first() else { return Ok(()) };
            self.consume_framing_byte(*byte)?;
            input = rest;
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.position == Position::Start && self.members > 0
    }

    /// Inflates until the input or the member ends, and returns the remaining input.
    fn inflate_data<'a, E: From<DecodeError>>(
        &mut self,
        input: &'a [u8],
        output: &mut [u8],
        sink: &mut impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<&'a [u8], E> {
        let crc = &mut self.crc;
        let mut checksumming_sink = |output_chunk: &[u8]| {
            crc.update(output_chunk);
            sink(output_chunk)
        };
        let (rest, has_ended) =
            inflate(&mut self.inflate, Encoding::Gzip, input, output, &mut checksumming_sink)?;
        if has_ended {
            self.position = Position::Trailer(0);
        }
        Ok(rest)
    }

    /// Consumes one byte of the header or trailer.
    fn consume_framing_byte(&mut self, byte: u8) -> Result<(), DecodeError> {
        self.position = match self.position {
            Position::Start => self.consume_fixed_header_byte(0, byte)?,
            Position::Fixed(offset) => self.consume_fixed_header_byte(offset, byte)?,
            Position::ExtraLen(0, _) => Position::ExtraLen(1, u16::from(byte)),
            Position::ExtraLen(_, low) => match low | (u16::from(byte) << 8) {
                0 => self.next_field(FLAG_EXTRA),
                len => Position::Extra(len),
            },
            Position::Extra(1) => self.next_field(FLAG_EXTRA),
            Position::Extra(remaining) => Position::Extra(remaining - 1),
            Position::Name if byte == 0 => self.next_field(FLAG_NAME),
            Position::Comment if byte == 0 => self.next_field(FLAG_COMMENT),
            Position::HeaderCrc(0) => Position::HeaderCrc(1),
            Position::HeaderCrc(_) => Position::Data,
            Position::Trailer(offset) => {
                self.trailer[usize::from(offset)] = byte;
                if offset < 7 { Position::Trailer(offset + 1) } else { self.end_member()? }
            }
            unchanged @ (Position::Name | Position::Comment | Position::Data) => unchanged,
        };
        Ok(())
    }

    fn consume_fixed_header_byte(&mut self, offset: u8, byte: u8) -> Result<Position, DecodeError> {
        // The magic number and the only defined compression method.
        if [0x1f, 0x8b, 8].get(usize::from(offset)).is_some_and(|expected| *expected != byte) {
            return Err(DecodeError::Header(Encoding::Gzip));
        }
        if offset == 3 {
            self.flags = byte;
        }
        Ok(if offset < 9 { Position::Fixed(offset + 1) } else { self.next_field(0) })
    }

    /// Returns the field that follows the one with this flag. The flag 0 stands for the fixed header.
    fn next_field(&self, flag: u8) -> Position {
        let fields = [
            (FLAG_EXTRA, Position::ExtraLen(0, 0)),
            (FLAG_NAME, Position::Name),
            (FLAG_COMMENT, Position::Comment),
        ];
        let next = fields.into_iter().find(|(field, _)| *field > flag && self.flags & field != 0);
        match next {
            Some((_, position)) => position,
            // The header checksum has the lowest flag but is the last field.
            None if self.flags & FLAG_HEADER_CRC != 0 => Position::HeaderCrc(0),
            None => Position::Data,
        }
    }

    fn end_member(&mut self) -> Result<Position, DecodeError> {
        let [c0, c1, c2, c3, s0, s1, s2, s3] = self.trailer;
        if u32::from_le_bytes([c0, c1, c2, c3]) != self.crc.sum()
            || u32::from_le_bytes([s0, s1, s2, s3]) != self.crc.amount()
        {
            return Err(DecodeError::Checksum(Encoding::Gzip));
        }
        self.begin_member();
        self.members += 1;
        Ok(Position::Start)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::{Compression, GzBuilder, write::GzEncoder};

    use super::*;

    fn gzip(text: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(text).unwrap();
        encoder.finish().unwrap()
    }

    fn gunzip(state: &mut Gunzip, body: &[u8], chunk_size: usize) -> Result<Vec<u8>, DecodeError> {
        let mut out = Vec::new();
        // Use a small buffer in some runs, so that the output takes many steps.
        let mut output = vec![0; if chunk_size == 1000 { 100 } else { 256 << 10 }];
        state.reset();
        for chunk in body.chunks(chunk_size) {
            state.feed::<DecodeError>(chunk, &mut output, |bytes| {
                out.extend_from_slice(bytes);
                Ok(())
            })?;
        }
        if state.is_complete() { Ok(out) } else { Err(DecodeError::Truncated(Encoding::Gzip)) }
    }

    fn text(len: usize) -> Vec<u8> {
        (0..len).flat_map(|n| format!("metric_{} {n}\n", n % 97).into_bytes()).collect()
    }

    #[test]
    fn decodes_any_chunk_size_with_reused_state() {
        let mut state = Gunzip::new();
        for len in [0, 1, 500, 6_000] {
            let plain = text(len);
            let body = gzip(&text(len));
            for chunk_size in [1, 1000, body.len()] {
                assert_eq!(
                    gunzip(&mut state, &body, chunk_size).as_ref(),
                    Ok(&plain),
                    "{len} in steps of {chunk_size}"
                );
            }
        }
    }

    #[test]
    fn decodes_concatenated_members() {
        let body = [gzip(b"one "), gzip(b""), gzip(b"two")].concat();
        for chunk_size in [1, 7, 1000] {
            assert_eq!(gunzip(&mut Gunzip::new(), &body, chunk_size).as_deref(), Ok(&b"one two"[..]));
        }
    }

    #[test]
    fn skips_optional_header_fields() {
        let builder = GzBuilder::new().extra(vec![1, 2, 3]).filename("name").comment("comment");
        let mut encoder = builder.write(Vec::new(), Compression::fast());
        encoder.write_all(b"text").unwrap();
        let mut body = encoder.finish().unwrap();
        for chunk_size in [1, 1000] {
            assert_eq!(gunzip(&mut Gunzip::new(), &body, chunk_size).as_deref(), Ok(&b"text"[..]));
        }
        // Add a header checksum after the other fields. It is not verified.
        body[3] |= FLAG_HEADER_CRC;
        let end = body.windows(8).position(|bytes| bytes == b"comment\0").unwrap() + 8;
        body.splice(end..end, [0xaa, 0xbb]);
        assert_eq!(gunzip(&mut Gunzip::new(), &body, 1).as_deref(), Ok(&b"text"[..]));
    }

    #[test]
    fn detects_corruption() {
        let complete = gzip(&text(100));
        let mut state = Gunzip::new();
        assert_eq!(gunzip(&mut state, b"plain text", 3), Err(DecodeError::Header(Encoding::Gzip)));
        assert_eq!(gunzip(&mut state, b"", 3), Err(DecodeError::Truncated(Encoding::Gzip)));
        for cut in [1, 9, 10, 20, complete.len() - 8, complete.len() - 1] {
            assert_eq!(
                gunzip(&mut state, &complete[..cut], 1000),
                Err(DecodeError::Truncated(Encoding::Gzip)),
                "{cut}"
            );
        }
        let corrupted = |offset: usize| {
            let mut body = complete.clone();
            body[offset] ^= 0x55;
            body
        };
        assert_eq!(
            gunzip(&mut state, &corrupted(complete.len() - 1), 1000),
            Err(DecodeError::Checksum(Encoding::Gzip))
        );
        assert_eq!(
            gunzip(&mut state, &corrupted(complete.len() - 5), 1000),
            Err(DecodeError::Checksum(Encoding::Gzip))
        );
        assert!(gunzip(&mut state, &corrupted(complete.len() / 2), 1000).is_err());
        assert_eq!(
            gunzip(&mut state, &[&complete[..], b"garbage"].concat(), 1000),
            Err(DecodeError::Header(Encoding::Gzip))
        );
        assert!(gunzip(&mut state, &complete, 1000).is_ok(), "the decoder is reusable after an error");
    }

    #[test]
    fn sink_error_stops_decoding() {
        let result = Gunzip::new()
            .feed(&gzip(&text(100)), &mut [0; 100], |_| Err(DecodeError::Checksum(Encoding::Gzip)));
        assert_eq!(result, Err(DecodeError::Checksum(Encoding::Gzip)));
    }
}

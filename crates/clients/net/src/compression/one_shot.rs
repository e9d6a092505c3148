//! Inflates a gzip body in one step, at half the cost of streaming. For unusual bodies (several members,
//! corruption, a wrong length), callers fall back to [`Decoder`](super::Decoder), which reports the error.

use libdeflater::Decompressor;

/// The gzip magic number and its only compression method.
const MAGIC: [u8; 3] = [0x1f, 0x8b, 8];
const FLAG_HEADER_CRC: u8 = 2;
const FLAG_EXTRA: u8 = 4;
const FLAG_NAME: u8 = 8;
const FLAG_COMMENT: u8 = 16;
const FIXED_HEADER_LEN: usize = 10;
const TRAILER_LEN: usize = 8;

/// The state of the inflater: about 12 KiB, for any number of bodies.
#[derive(Default)]
pub struct OneShotInflater(Decompressor);

impl OneShotInflater {
    /// Returns the content size that the last member of a body declares.
    #[must_use]
    pub fn declared_len(body: &[u8]) -> Option<usize> {
        usize::try_from(u32::from_le_bytes(*body.last_chunk()?)).ok()
    }

    /// Inflates a body that is a single gzip member and fits into `output`. The decompressor does not report
    /// where the member ends, so a body that contains another gzip header returns `None`. That occurs by
    /// chance once in 16 MB.
    pub fn inflate<'a>(&mut self, body: &[u8], output: &'a mut [u8]) -> Option<&'a [u8]> {
        let (rest, trailer) = body.split_last_chunk::<TRAILER_LEN>()?;
        let [c0, c1, c2, c3, ..] = *trailer;
        let len = Self::declared_len(body)?;
        let output = output.get_mut(..len).filter(|output| !output.is_empty())?;
        let data = &rest[header_len(rest)?..];
        if memchr::memmem::find(data, &MAGIC).is_some() {
            return None;
        }
        let written = self.0.deflate_decompress(data, output).ok()?;
        let is_valid = written == len && libdeflater::crc32(output) == u32::from_le_bytes([c0, c1, c2, c3]);
        is_valid.then_some(&*output)
    }
}

/// Returns the offset of a member's data (RFC 1952, 2.3).
fn header_len(body: &[u8]) -> Option<usize> {
    let flags = *body.strip_prefix(&MAGIC)?.first()?;
    let mut offset = FIXED_HEADER_LEN;

    if flags & FLAG_EXTRA != 0 {
        let len = body.get(offset..)?.first_chunk::<2>()?;
        offset += 2 + usize::from(u16::from_le_bytes(*len));
    }

    for flag in [FLAG_NAME, FLAG_COMMENT] {
        if flags & flag != 0 {
            offset += 1 + memchr::memchr(0, body.get(offset..)?)?;
        }
    }

    offset += if flags & FLAG_HEADER_CRC != 0 { 2 } else { 0 };
    (offset <= body.len()).then_some(offset)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::{Compression, GzBuilder};
    use proptest::prelude::*;

    use super::*;
    use crate::{BodyEncoding, DecodeError, Decoder, Encoding, OUTPUT_BUFFER};

    fn gzip(builder: GzBuilder, text: &[u8]) -> Vec<u8> {
        let mut encoder = builder.write(Vec::new(), Compression::default());
        encoder.write_all(text).unwrap();
        encoder.finish().unwrap()
    }

    fn plain(text: &[u8]) -> Vec<u8> {
        gzip(GzBuilder::new(), text)
    }

    fn inflate(body: &[u8]) -> Option<Vec<u8>> {
        OneShotInflater::default().inflate(body, &mut vec![0; OUTPUT_BUFFER]).map(<[u8]>::to_vec)
    }

    #[test]
    fn inflates_member_with_any_header() {
        let text = b"node_cpu_seconds_total 1\n".repeat(100);
        let full = GzBuilder::new().extra("some").filename("metrics").comment("of a node").mtime(7);
        for body in [plain(&text), gzip(full, &text), gzip(GzBuilder::new().comment("c"), &text)] {
            assert_eq!(inflate(&body).as_deref(), Some(&*text));
        }
    }

    #[test]
    fn unusual_bodies_fall_back_to_streaming() {
        let (a, b) = (plain(b"a 1\n"), plain(b"b 2\n"));
        let corrupted = |offset: usize| {
            let mut body = a.clone();
            body[offset] ^= 1;
            body
        };
        let checksum = a.len() - TRAILER_LEN;
        let cases = [
            [a.clone(), b.clone()].concat(),
            [a.clone(), a.clone()].concat(),
            [a.clone(), b.clone(), a.clone()].concat(),
            [plain(b""), a.clone(), plain(b"")].concat(),
            [a.clone(), plain(b"longer 1\n")].concat(),
            [a.clone(), b"x".to_vec()].concat(),
            corrupted(0),
            corrupted(checksum),
            corrupted(checksum + 4),
            a[..a.len() - 1].to_vec(),
            a[..5].to_vec(),
            plain(b""),
            Vec::new(),
        ];
        for (nth, body) in cases.iter().enumerate() {
            assert_eq!(inflate(body), None, "case {nth}");
            assert_eq!(pushed(body), streamed(body).ok(), "case {nth}");
        }
    }

    #[test]
    fn oversized_body_falls_back_to_streaming() {
        let mut output = [0; 3];
        assert_eq!(OneShotInflater::default().inflate(&plain(b"a 1\n"), &mut output), None);
    }

    /// Decodes a body with the streaming decoder.
    fn streamed(body: &[u8]) -> Result<Vec<u8>, DecodeError> {
        let mut gunzip = Decoder::new(Encoding::Gzip);
        let mut output = vec![0; 4096];
        let mut all = Vec::new();
        gunzip.feed(body, &mut output, |bytes| {
            all.extend_from_slice(bytes);
            Ok::<_, DecodeError>(())
        })?;
        gunzip.finish()?;
        Ok(all)
    }

    /// Decodes a body as a receiver does.
    fn pushed(body: &[u8]) -> Option<Vec<u8>> {
        BodyEncoding::Http(Encoding::Gzip).decompress(body, 1 << 20).ok().map(Into::into)
    }

    proptest! {
        #[test]
        fn one_shot_matches_streaming_decoder(text in proptest::collection::vec(0_u8..4, 1..3000), change in any::<(prop::sample::Index, u8)>()) {
            let mut body = plain(&text);
            prop_assert_eq!(inflate(&body), Some(text));
            let offset = change.0.index(body.len());
            body[offset] ^= change.1;
            prop_assert_eq!(pushed(&body), streamed(&body).ok());
            if let Some(inflated) = inflate(&body) {
                prop_assert_eq!(streamed(&body), Ok(inflated));
            }
        }
    }
}

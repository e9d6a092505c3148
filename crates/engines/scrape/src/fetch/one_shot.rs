//! Inflates a body in one step, at half the cost of streaming. Unusual bodies (several members,
//! corruption, a wrong length) fall back to [`net::Decoder`], which reports the error.

use libdeflater::Decompressor;
use memory::Reservation;

/// The gzip magic number and its only compression method.
const MAGIC: [u8; 3] = [0x1f, 0x8b, 8];
const FLAG_HEADER_CRC: u8 = 2;
const FLAG_EXTRA: u8 = 4;
const FLAG_NAME: u8 = 8;
const FLAG_COMMENT: u8 = 16;
/// The largest content to inflate in one step. cAdvisor's page for a full node has about 6 MiB.
const MAX_CONTENT: usize = 8 << 20;
/// The content may also take at most the memory limit divided by this.
const CONTENT_DIVISOR: usize = 64;
/// Bodies rarely compress less than this, so a larger compressed body would exceed the maximum content.
const MIN_RATIO: usize = 6;
/// A compressed body up to this size is buffered without a reservation.
const UNRESERVED_BYTES: usize = 64 << 10;
const FIXED_HEADER_LEN: usize = 10;
const TRAILER_LEN: usize = 8;

fn max_content() -> usize {
    memory::budget().share(CONTENT_DIVISOR).min(MAX_CONTENT)
}

/// The start of a compressed body, which is buffered in case it can be inflated in one step.
pub(super) struct CompressedBody {
    pub(super) bytes: Vec<u8>,
    reservation: Reservation,
}

impl CompressedBody {
    pub(super) fn new() -> Self {
        Self { bytes: Vec::new(), reservation: memory::budget().empty_reservation() }
    }

    /// Appends `data`. Returns false instead if the body must be streamed.
    pub(super) fn try_append(&mut self, data: &[u8]) -> bool {
        let len = self.bytes.len() + data.len();
        let capacity = len.next_power_of_two();

        // Streaming needs no memory, so these buffers leave most of the budget to work that does.
        let budget = memory::budget();
        let is_affordable = budget.admits_state() && budget.reserved() < budget.max_reservation() / 8;
        let fits = len <= UNRESERVED_BYTES
            || len <= max_content() / MIN_RATIO && is_affordable && self.reservation.resize(capacity).is_ok();

        if fits {
            self.bytes.reserve_exact(capacity - self.bytes.len());
            self.bytes.extend_from_slice(data);
        }
        fits
    }

    /// Returns the content size that a complete body declares, unless it is too large for one step.
    pub(super) fn content_len(&self) -> Option<usize> {
        let len = u32::from_le_bytes(*self.bytes.last_chunk()?) as usize;
        (len <= max_content()).then_some(len)
    }
}

/// The state of the inflater: about 12 KiB, for any number of bodies.
pub(crate) struct OneShotInflater(Decompressor);

impl OneShotInflater {
    pub(crate) fn new() -> Self {
        Self(Decompressor::new())
    }

    /// Inflates a body that is a single gzip member and fits into `output`. The decompressor does not report
    /// where the member ends, so a body that contains another gzip header returns `None`. That occurs by
    /// chance once in 16 MB.
    pub(super) fn inflate<'a>(&mut self, body: &[u8], output: &'a mut [u8]) -> Option<&'a [u8]> {
        let (rest, trailer) = body.split_last_chunk::<TRAILER_LEN>()?;
        let [c0, c1, c2, c3, l0, l1, l2, l3] = *trailer;
        let len = usize::try_from(u32::from_le_bytes([l0, l1, l2, l3])).ok()?;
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

    use net::{DecodeError, Decoder, Encoding};

    use super::*;
    use crate::fetch::pool::OUTPUT_BUFFER_SIZE;

    fn gzip(builder: GzBuilder, text: &[u8]) -> Vec<u8> {
        let mut encoder = builder.write(Vec::new(), Compression::default());
        encoder.write_all(text).unwrap();
        encoder.finish().unwrap()
    }

    fn plain(text: &[u8]) -> Vec<u8> {
        gzip(GzBuilder::new(), text)
    }

    fn inflate(body: &[u8]) -> Option<Vec<u8>> {
        OneShotInflater::new().inflate(body, &mut vec![0; OUTPUT_BUFFER_SIZE]).map(<[u8]>::to_vec)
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
        }
    }

    #[test]
    fn oversized_body_falls_back_to_streaming() {
        let mut output = [0; 3];
        assert_eq!(OneShotInflater::new().inflate(&plain(b"a 1\n"), &mut output), None);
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

    proptest! {
        #[test]
        fn one_shot_matches_streaming_decoder(text in proptest::collection::vec(0_u8..4, 1..3000), change in any::<(prop::sample::Index, u8)>()) {
            let mut body = plain(&text);
            prop_assert_eq!(inflate(&body), Some(text));
            let offset = change.0.index(body.len());
            body[offset] ^= change.1;
            if let Some(inflated) = inflate(&body) {
                prop_assert_eq!(streamed(&body), Ok(inflated));
            }
        }
    }
}

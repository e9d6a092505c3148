//! Decodes a stream or a datagram and splits it into records.

use std::time::Duration;

use encoding_rs::Decoder;
use operators::{Encoding, InputEnd, Splitter, Trim};

/// The maximum number of digits in a length prefix.
const MAX_DIGITS: usize = 9;
/// How long a multiline record waits for its next line. This is the default of `stage.multiline`.
const RECORD_IDLE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long an unterminated line waits for its rest. A pause within a line is usually caused by the network,
/// so this covers several retransmissions.
const LINE_IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Where a record ends.
pub enum Boundary {
    /// At a newline or at the pattern of a `multiline` block.
    Pattern(Splitter),
    /// At a NUL byte.
    Nul,
    /// After the number of bytes that its prefix states (RFC 6587). The record includes the prefix.
    OctetCount,
    /// At the end of the connection or datagram. The record is not trimmed.
    End,
}

/// How input is converted to records.
pub struct Framing {
    /// Where a record ends.
    pub boundary: Boundary,
    /// The character encoding.
    pub encoding: Encoding,
    /// The whitespace to keep.
    pub trim: Trim,
    /// The size at which a record is split, or truncated if it is octet-counted.
    pub max_bytes: usize,
}

/// The state of one stream.
pub(super) struct Framer<'a> {
    framing: &'a Framing,
    /// Keeps characters that are divided between two reads.
    decoder: Option<Decoder>,
    /// The decoded start of an incomplete record.
    text: String,
    /// The number of bytes of a truncated octet-counted record that have not arrived yet.
    skip: usize,
    /// How often a record was split or truncated at `max_bytes`.
    oversized: u64,
}

impl<'a> Framer<'a> {
    pub fn new(framing: &'a Framing) -> Self {
        let decoder = match framing.encoding {
            Encoding::Standard(encoding) => Some(encoding.new_decoder_without_bom_handling()),
            Encoding::Binary => Some(encoding_rs::UTF_8.new_decoder_without_bom_handling()),
            Encoding::CodePage(_) => None,
        };
        Self { framing, decoder, text: String::new(), skip: 0, oversized: 0 }
    }

    /// Returns the memory that the incomplete record takes.
    pub fn buffered_bytes(&self) -> usize {
        self.text.capacity()
    }

    /// Returns how long the held record may wait for more input, or `None` if there is no limit.
    pub fn idle_timeout(&self) -> Option<Duration> {
        match self.framing.boundary {
            _ if self.text.is_empty() => None,
            Boundary::Pattern(_) if self.text.ends_with('\n') => Some(RECORD_IDLE_TIMEOUT),
            Boundary::Pattern(_) | Boundary::Nul => Some(LINE_IDLE_TIMEOUT),
            // These records are known to be incomplete.
            Boundary::OctetCount | Boundary::End => None,
        }
    }

    /// Returns how often a record was split or truncated since the last call.
    pub fn take_oversized(&mut self) -> u64 {
        std::mem::take(&mut self.oversized)
    }

    /// Emits the complete records, or everything at the end of the input. Returns the number of consumed
    /// bytes; the others must start the next input.
    pub fn push(&mut self, bytes: &[u8], input_end: InputEnd, emit: &mut dyn FnMut(&str)) -> usize {
        let framing = self.framing;
        if matches!(framing.boundary, Boundary::OctetCount) {
            return self.push_counted(bytes, input_end, emit);
        }
        match &mut self.decoder {
            Some(decoder) => {
                self.text.reserve(decoder.max_utf8_buffer_length(bytes.len()).unwrap_or(0));
                let _ = decoder.decode_to_string(bytes, &mut self.text, false); // All of the output fits.
            }
            None => self.text.push_str(&framing.encoding.decode(bytes)),
        }
        let mut rest = self.text.as_str();
        while !rest.is_empty() {
            let whole = (input_end == InputEnd::Reached).then_some((rest, rest.len()));
            let found = match &framing.boundary {
                Boundary::Pattern(splitter) => splitter.split(rest, input_end),
                Boundary::Nul => {
                    rest.split_once('\0').map(|(record, _)| (record, record.len() + 1)).or(whole)
                }
                Boundary::OctetCount | Boundary::End => whole,
            };
            let (record, length) = match found {
                Some((record, length)) if record.len() <= framing.max_bytes => (record, length),
                None if rest.len() <= framing.max_bytes => break,
                _ => {
                    self.oversized += 1;
                    let length = rest.floor_char_boundary(framing.max_bytes);
                    (&rest[..length], length)
                }
            };
            emit(if matches!(framing.boundary, Boundary::End) { record } else { framing.trim.apply(record) });
            rest = &rest[length..];
        }
        if rest.len() < self.text.len() {
            self.text = rest.to_owned(); // This also frees the unused capacity.
        }
        bytes.len()
    }

    /// Emits all records of decoded text, such as a datagram.
    pub fn push_text(&mut self, text: &str, emit: &mut dyn FnMut(&str)) {
        self.text.push_str(text);
        self.push(&[], InputEnd::Reached, emit);
    }

    fn push_counted(&mut self, bytes: &[u8], input_end: InputEnd, emit: &mut dyn FnMut(&str)) -> usize {
        let framing = self.framing;
        let mut rest = bytes;
        loop {
            let skipped = self.skip.min(rest.len());
            self.skip -= skipped;
            rest = rest[skipped..].trim_ascii_start();
            // A record without a prefix ends at a newline, so that it does not block the following ones.
            let length = counted_length(rest).or_else(|| rest.iter().position(|byte| *byte == b'\n'));
            let wanted = length.unwrap_or(usize::MAX).min(framing.max_bytes);
            if rest.is_empty() || (rest.len() < wanted && input_end == InputEnd::Pending) {
                return bytes.len() - rest.len();
            }
            let (record, after) = rest.split_at(wanted.min(rest.len()));
            emit(framing.trim.apply(&framing.encoding.decode(record)));
            self.oversized += u64::from(record.len() == framing.max_bytes && length != Some(record.len()));
            self.skip = length.map_or(0, |length| length - record.len());
            rest = after;
        }
    }
}

/// Returns the length of an octet-counted record, including its prefix.
fn counted_length(bytes: &[u8]) -> Option<usize> {
    let digits = bytes.iter().take(MAX_DIGITS).take_while(|byte| byte.is_ascii_digit()).count();
    let length: usize = std::str::from_utf8(&bytes[..digits]).ok()?.parse().ok()?;
    (bytes.get(digits) == Some(&b' ')).then_some(digits + 1 + length)
}

/// Splits `input` as if it arrived in reads of `size` bytes.
pub(super) fn split_in_reads(framing: &Framing, input: &[u8], size: usize) -> Vec<String> {
    let (mut framer, mut buffer, mut records) = (Framer::new(framing), Vec::new(), Vec::new());
    for chunk in input.chunks(size) {
        buffer.extend_from_slice(chunk);
        let consumed = framer.push(&buffer, InputEnd::Pending, &mut |record| records.push(record.to_owned()));
        buffer.drain(..consumed);
    }
    framer.push(&buffer, InputEnd::Reached, &mut |record| records.push(record.to_owned()));
    records
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_do_not_depend_on_the_size_of_reads() {
        let lines = || Boundary::Pattern(Splitter::new(None).unwrap());
        let cases: [(Boundary, &str, &[u8], &str); 5] = [
            (lines(), "", b" a\r\n\n\xc3\xa9\n0123456789ab\nz", "a||\u{e9}|01234567|89ab|z"),
            (lines(), "utf-16le", b"a\0\n\0\n\x4e", "a|\u{4e0a}"),
            (Boundary::Nul, "", b"a\nb\0c", "a\nb|c"),
            (Boundary::End, "nop", b" a\nb\n", " a\nb\n"),
            (Boundary::OctetCount, "", b"3 a\nb\n9 123456789plain\n1 c5 d", "3 a\nb|9 123456|plain|1 c|5 d"),
        ];
        for (boundary, encoding, input, expected) in cases {
            let encoding = Encoding::for_name(encoding).unwrap();
            let framing = Framing { boundary, encoding, trim: Trim::default(), max_bytes: 8 };
            for size in 1..=input.len() {
                assert_eq!(split_in_reads(&framing, input, size).join("|"), expected, "{size}");
            }
        }
    }
}

//! Decodes the bytes of a file into lines of text.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use memchr::{memchr, memchr_iter, memrchr};
use model::logs::Entry;

use crate::code_page::CodePage;
use crate::split_characters::SplitCharacters;

/// A problem with a file's encoding or line endings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextProblem {
    /// The file contains CR but no LF, so all of it is one unfinished line.
    CarriageReturns,
    /// The file contains bytes that are invalid in its encoding.
    InvalidBytes,
    /// The file appears to be UTF-16 without a byte-order mark, but is read in another encoding.
    Utf16,
}

impl TextProblem {
    /// The cause and its remedy.
    #[must_use]
    pub fn description(self) -> &'static str {
        match self {
            Self::CarriageReturns => {
                "the file has CR line endings, and only LF or CRLF ends a line; convert the line endings"
            }
            Self::InvalidBytes => {
                "bytes that are invalid in the file's encoding are replaced with U+FFFD; set `encoding`, \
                 for example to \"ISO-8859-1\""
            }
            Self::Utf16 => {
                "the file appears to be UTF-16 without a byte-order mark; set `encoding` to \"UTF-16LE\" or \
                 \"UTF-16BE\""
            }
        }
    }
}

/// The text encoding of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TextEncoding {
    /// For UTF-32, which the library does not support, this is UTF-16 with the same byte order.
    encoding: &'static Encoding,
    /// The size of a code unit, and therefore of a newline, in bytes.
    width: u8,
    /// If set, it decodes the bytes, and `encoding` is an arbitrary single-byte encoding.
    code_page: Option<CodePage>,
}

impl TextEncoding {
    /// Detects the encoding from a byte-order mark, or uses the configured one.
    pub fn detect(head: &[u8], configured: &'static Encoding) -> Self {
        let bom_encoding = Encoding::for_bom(head).map_or(configured, |(encoding, _)| encoding);
        match head {
            [0xff, 0xfe, 0, 0, ..] => Self { encoding: UTF_16LE, width: 4, code_page: None },
            [0, 0, 0xfe, 0xff, ..] => Self { encoding: UTF_16BE, width: 4, code_page: None },
            _ if bom_encoding == UTF_16LE || bom_encoding == UTF_16BE => {
                Self { encoding: bom_encoding, width: 2, code_page: None }
            }
            _ => Self { encoding: bom_encoding, width: 1, code_page: None },
        }
    }

    /// Selects a code page, unless the file starts with a byte-order mark.
    pub fn with_code_page(self, head: &[u8], code_page: Option<CodePage>) -> Self {
        if code_page.is_none() || Self::bom_len(head) > 0 {
            return self;
        }
        Self { encoding: WINDOWS_1252, width: 1, code_page }
    }

    /// Returns the encoded newline.
    fn newline(self) -> &'static [u8] {
        let width = usize::from(self.width);
        if self.encoding == UTF_16BE { &b"\0\0\0\n"[4 - width..] } else { &b"\n\0\0\0"[..width] }
    }

    /// Returns the length of the byte-order mark.
    pub fn bom_len(head: &[u8]) -> usize {
        match head {
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => 4,
            _ => Encoding::for_bom(head).map_or(0, |(_, length)| length),
        }
    }

    /// Returns the end of the last complete line, or 0 if there is none.
    pub fn complete_len(self, bytes: &[u8]) -> usize {
        let last = match self.newline().len() {
            1 => memrchr(b'\n', bytes),
            width => bytes.chunks(width).rposition(|unit| unit == self.newline()),
        };
        last.map_or(0, |at| (at + 1) * self.newline().len())
    }

    /// Whether `bytes`, which contain no LF, contain a CR that is not the first half of a CRLF.
    pub fn has_carriage_return(self, bytes: &[u8]) -> bool {
        memchr(b'\r', bytes).is_some_and(|at| at + 2 * usize::from(self.width) <= bytes.len())
    }

    /// Whether a file that is read byte by byte starts with two ASCII characters in UTF-16.
    pub fn is_unmarked_utf16(self, head: &[u8]) -> bool {
        self.width == 1 && matches!(head, [1..0x80, 0, 1..0x80, 0, ..] | [0, 1..0x80, 0, 1..0x80, ..])
    }

    /// Returns a position near the end of an overlong line at which it can be split.
    pub fn split_point(self, bytes: &[u8]) -> usize {
        if self.encoding != UTF_8 {
            return bytes.len() & !3;
        }
        // Split before an incomplete character.
        let start = bytes.iter().rposition(|byte| !(0x80..0xc0).contains(byte)).unwrap_or_default();
        match std::str::from_utf8(&bytes[start..]) {
            Err(error) if error.error_len().is_none() && start > 0 => start,
            _ => bytes.len(),
        }
    }

    fn decode(self, bytes: &[u8]) -> Cow<'_, str> {
        if let Some(code_page) = self.code_page {
            return Cow::Owned(code_page.decode(bytes));
        }
        if self.newline().len() < 4 {
            return self.encoding.decode_without_bom_handling(bytes).0;
        }
        let character = |unit: &[u8; 4]| {
            let number =
                if self.encoding == UTF_16LE { u32::from_le_bytes(*unit) } else { u32::from_be_bytes(*unit) };
            char::from_u32(number).unwrap_or(char::REPLACEMENT_CHARACTER)
        };
        Cow::Owned(bytes.as_chunks::<4>().0.iter().map(character).collect::<String>())
    }

    /// Decodes complete lines, and keeps the offset of each. `characters` is the state of the file.
    pub fn split<'a>(self, bytes: &'a [u8], characters: &mut SplitCharacters) -> DecodedText<'a> {
        if self.encoding == UTF_8
            && let Ok(text) = simdutf8::basic::from_utf8(bytes)
        {
            return DecodedText::Plain(text);
        }
        let mut lines = Vec::new();
        let mut start = 0;
        let ends: Vec<usize> = match self.newline().len() {
            1 => memchr_iter(b'\n', bytes).map(|at| at + 1).collect(),
            width => {
                let units = bytes.chunks(width).enumerate();
                units.filter(|(_, unit)| *unit == self.newline()).map(|(at, _)| (at + 1) * width).collect()
            }
        };
        for newline in ends.into_iter().chain([bytes.len()]) {
            if start < newline {
                let line = &bytes[start..newline];
                let text = if self.encoding == UTF_8 { characters.decode(line) } else { self.decode(line) };
                lines.push((start, text));
            }
            start = newline;
        }
        DecodedText::Decoded(lines)
    }
}

/// The text of some lines.
pub(crate) enum DecodedText<'a> {
    /// Valid UTF-8, borrowed from the buffer.
    Plain(&'a str),
    /// Lines that were decoded individually, with their offsets.
    Decoded(Vec<(usize, Cow<'a, str>)>),
}

impl DecodedText<'_> {
    /// Whether decoding has replaced invalid bytes.
    pub fn has_invalid_bytes(&self) -> bool {
        let DecodedText::Decoded(lines) = self else { return false };
        lines
            .iter()
            .any(|(_, line)| matches!(line, Cow::Owned(line) if line.contains(char::REPLACEMENT_CHARACTER)))
    }

    /// Returns the lines as entries. Each byte of offset adds a nanosecond, because Loki deduplicates entries
    /// with the same time and text.
    pub fn entries(&self, time: i64, keeps_carriage_returns: bool) -> Vec<Entry<'_>> {
        let entry = |start: usize, line| {
            let time = time.saturating_add(start as i64);
            Some(Entry { time, line: trim_line(line, keeps_carriage_returns)?, stream: 0, metadata: 0 })
        };
        match self {
            DecodedText::Decoded(lines) => {
                lines.iter().filter_map(|(start, line)| entry(*start, line)).collect()
            }
            DecodedText::Plain(text) => {
                let mut entries = Vec::with_capacity(text.len() / 128 + 1);
                let mut start = 0;
                for end in memchr_iter(b'\n', text.as_bytes()) {
                    entries.extend(entry(start, &text[start..end]));
                    start = end + 1;
                }
                if start < text.len() {
                    entries.extend(entry(start, &text[start..]));
                }
                entries
            }
        }
    }
}

/// Strips the line ending and leading NUL bytes, which are the hole that a writer leaves after its file is
/// truncated. Returns `None` for a line of only NUL bytes.
fn trim_line(line: &str, keeps_carriage_return: bool) -> Option<&str> {
    let line = line.strip_suffix('\n').unwrap_or(line);
    let line = line.strip_suffix('\r').filter(|_| !keeps_carriage_return).unwrap_or(line);
    if !line.starts_with('\0') {
        return Some(line);
    }
    Some(line.trim_start_matches('\0')).filter(|line| !line.is_empty())
}

/// Fuzzing entry point for encoding detection and line splitting.
pub fn fuzz(data: &[u8]) {
    let encoding = TextEncoding::detect(data, UTF_8);
    for length in [encoding.complete_len(data), encoding.split_point(data)] {
        drop(encoding.split(&data[..length], &mut SplitCharacters::default()).entries(0, false));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn read(bytes: &[u8], configured: &'static Encoding) -> Vec<(i64, String)> {
        let encoding = TextEncoding::detect(bytes, configured);
        let bom_len = TextEncoding::bom_len(bytes);
        let text = encoding.split(&bytes[bom_len..], &mut SplitCharacters::default());
        text.entries(0, false).iter().map(|entry| (entry.time, entry.line.to_owned())).collect()
    }

    #[test]
    fn lines_are_decoded_in_all_supported_encodings() {
        let expected = |lines: &[(i64, &str)]| -> Vec<(i64, String)> {
            lines.iter().map(|(time, line)| (*time, (*line).to_owned())).collect()
        };
        assert_eq!(read(b"a\r\n\nb", UTF_8), expected(&[(0, "a"), (3, ""), (4, "b")]));
        assert_eq!(read(b"\xef\xbb\xbfa\n", UTF_8), expected(&[(0, "a")]));
        assert_eq!(read(b"\xff\xfea\0\r\0\n\0\n\x01\n\0", UTF_8), expected(&[(0, "a"), (6, "\u{10a}")]));
        assert_eq!(read(b"\xfe\xff\0a\0\n", UTF_8), expected(&[(0, "a")]));
        for unit in [u32::to_le_bytes, u32::to_be_bytes] {
            let bytes: Vec<u8> = "\u{feff}a\r\n😀\nb".chars().map(u32::from).flat_map(unit).collect();
            assert_eq!(read(&bytes, UTF_8), expected(&[(0, "a"), (12, "😀"), (20, "b")]));
            assert_eq!(TextEncoding::detect(&bytes, UTF_8).complete_len(&bytes), 24);
        }
        assert_eq!(read(b"\xfc\nb\n", WINDOWS_1252), expected(&[(0, "ü"), (2, "b")]));
        assert_eq!(read(b"a\xff\nb\n", UTF_8), expected(&[(0, "a\u{fffd}"), (3, "b")]));
        assert_eq!(read(b"\0\0\n\0a\0b\n", UTF_8), expected(&[(3, "a\0b")]));
    }

    #[test]
    fn dos_code_page_applies_to_files_without_a_byte_order_mark() {
        let first_line = |bytes: &[u8], name: &str| -> String {
            let encoding = TextEncoding::detect(bytes, UTF_8).with_code_page(bytes, CodePage::for_name(name));
            let text =
                encoding.split(&bytes[TextEncoding::bom_len(bytes)..], &mut SplitCharacters::default());
            let entries = text.entries(0, false);
            entries[0].line.to_owned()
        };
        assert_eq!(first_line(b"Gr\x94\xe1e \x9b\r\n", "IBM850"), "Größe ø");
        assert_eq!(first_line(b"\x9b\n", "CP437"), "¢");
        assert_eq!(first_line("\u{feff}ü\n".as_bytes(), "IBM850"), "ü");
    }

    #[test]
    fn long_line_is_split_at_a_character_boundary() {
        let encoding = TextEncoding::detect(&[], UTF_8);
        assert_eq!(encoding.split_point("abü".as_bytes()), 4);
        assert_eq!(encoding.split_point(&"abü".as_bytes()[..3]), 2);
        assert_eq!(encoding.split_point(b"abc"), 3);
        assert_eq!(encoding.split_point(&[0x80; 9]), 9);
    }

    proptest! {
        #[test]
        fn splitting_at_complete_lines_preserves_all_lines(text in "[a-zü\n\r]{0,60}", split in 0_usize..60) {
            let bytes = text.as_bytes();
            let encoding = TextEncoding::detect(&[], UTF_8);
            let complete_len = encoding.complete_len(&bytes[..split.min(bytes.len())]);
            let lines = |bytes: &[u8]| -> Vec<String> {
                encoding.split(bytes, &mut SplitCharacters::default()).entries(0, false).iter().map(|entry| entry.line.to_owned()).collect()
            };
            let mut pieces = lines(&bytes[..complete_len]);
            pieces.extend(lines(&bytes[complete_len..]));
            prop_assert_eq!(pieces, lines(bytes));
        }
    }
}

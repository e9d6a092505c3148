//! Parses lines that start with `#`: comments and family metadata. Only HELP and TYPE lines can be invalid.

use model::MetricType;

use crate::error::Reason;
use crate::series::{
    LexError, continues_metric, is_space, quoted_end, skip_nul, skip_spaces, skip_while, starts_metric,
};
use crate::visitor::{CommentDetail, Entry};

/// A parsed `#` line, with its length excluding the terminating newline.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Comment<'a> {
    /// An ordinary comment.
    Plain(usize),
    /// Family metadata. `entry` is set if it was requested and its strings are valid UTF-8.
    Metadata { kind: Option<MetricType>, entry: Option<Entry<'a>>, end: usize },
    /// Prometheus treats a NUL in a comment that has no space after `#` as the end of the body.
    EndOfBody,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Keyword {
    Help,
    Type,
    Unit,
}

/// Parses the comment whose `#` is at `hash`. `newline` is the offset of the line's newline, but a quoted
/// family name may extend past it.
pub(crate) fn read(
    text: &[u8],
    hash: usize,
    newline: usize,
    detail: CommentDetail,
) -> Result<Comment<'_>, LexError> {
    let word = skip_spaces(text, hash + 1);
    if word == hash + 1 {
        let nul = memchr::memchr(0, &text[word..newline]).is_some();
        return Ok(if nul { Comment::EndOfBody } else { Comment::Plain(newline) });
    }
    let (keyword, len) = match text.get(word..word + 5) {
        Some([b'H', b'E', b'L', b'P', b' ' | b'\t']) => (Keyword::Help, 5),
        Some([b'T', b'Y', b'P', b'E', b' ' | b'\t']) => (Keyword::Type, 5),
        Some([b'U', b'N', b'I', b'T', b' ' | b'\t']) => (Keyword::Unit, 5),
        _ if text.get(word) == Some(&0) => return Ok(Comment::EndOfBody),
        _ => match match_keyword_with_nuls(&text[word..newline]) {
            Some(found) => found,
            None => return Ok(Comment::Plain(newline)),
        },
    };
    let name = skip_while(text, word + len, |byte| is_space(byte) || byte == 0);
    if keyword == Keyword::Unit {
        let entry = if detail == CommentDetail::WithEntry { unit(&text[name..newline]) } else { None };
        return Ok(Comment::Metadata { kind: None, entry, end: newline });
    }
    parse_metadata(text, keyword, name, newline, detail)
}

/// Matches a keyword with NULs between its letters, which Prometheus skips. Returns the keyword and its
/// length.
fn match_keyword_with_nuls(line: &[u8]) -> Option<(Keyword, usize)> {
    let words: [(&[u8], _); 2] = [(b"HELP", Keyword::Help), (b"TYPE", Keyword::Type)];
    words.into_iter().find_map(|(word, keyword)| {
        let len = word
            .iter()
            .try_fold(0, |at, letter| (line.get(at) == Some(letter)).then(|| skip_nul(line, at + 1)))?;
        is_space(*line.get(len)?).then_some((keyword, len + 1))
    })
}

fn parse_metadata(
    text: &[u8],
    keyword: Keyword,
    name: usize,
    newline: usize,
    detail: CommentDetail,
) -> Result<Comment<'_>, LexError> {
    let first = text.get(name).copied().unwrap_or(b'\n');
    let (family, name_end) = if first == b'"' {
        let end = quoted_end(text, name)?;
        (&text[name + 1..end - 1], end)
    } else if starts_metric(first) {
        if keyword == Keyword::Help && detail == CommentDetail::Minimal {
            // The end of the name does not affect validity, because anything may follow it.
            return validate_help(text, name, newline);
        }
        if let Some(kind) = plain_type(&text[name..newline]).filter(|_| detail == CommentDetail::Minimal) {
            return Ok(Comment::Metadata { kind: Some(kind), entry: None, end: newline });
        }
        let end = skip_while(text, name, continues_metric);
        (&text[name..end], end)
    } else {
        return Err(Reason::FamilyName.into());
    };
    let end = line_end(text, name_end, newline)?;
    if text.get(name_end) == Some(&0) {
        return Err(Reason::Nul.into());
    }
    let content = text_after_name(&text[name_end..end]);
    let family =
        if detail == CommentDetail::WithEntry { simdutf8::basic::from_utf8(family).ok() } else { None };
    if keyword == Keyword::Help {
        let text = simdutf8::basic::from_utf8(content).map_err(|_| Reason::HelpUtf8)?;
        return Ok(Comment::Metadata {
            kind: None,
            entry: family.map(|family| Entry::Help { family, text }),
            end,
        });
    }
    let kind = metric_type(content).ok_or(Reason::Type)?;
    Ok(Comment::Metadata { kind: Some(kind), entry: family.map(|family| Entry::Type { family, kind }), end })
}

/// Validates a HELP line with an unquoted name when the entry is not needed.
fn validate_help(text: &[u8], name: usize, newline: usize) -> Result<Comment<'_>, LexError> {
    if is_plain(&text[name..newline]) {
        return Ok(Comment::Metadata { kind: None, entry: None, end: newline });
    }
    let name_end = skip_while(text, name, continues_metric);
    if text[name_end] == 0 {
        return Err(Reason::Nul.into());
    }
    simdutf8::basic::from_utf8(text_after_name(&text[name_end..newline])).map_err(|_| Reason::HelpUtf8)?;
    Ok(Comment::Metadata { kind: None, entry: None, end: newline })
}

/// The fast path for a line that consists of an unquoted name, a space and a type.
fn plain_type(line: &[u8]) -> Option<MetricType> {
    let space = memchr::memrchr(b' ', line)?;
    let kind = metric_type(&line[space + 1..])?;
    let has_invalid_byte = |bytes: &[u8]| {
        bytes.iter().fold(false, |has_invalid_byte, &byte| has_invalid_byte | !is_metric_byte(byte))
    };
    let (blocks, rest) = line[..space].as_chunks::<16>();
    (!blocks.iter().any(|block| has_invalid_byte(block)) && !has_invalid_byte(rest)).then_some(kind)
}

/// Like [`continues_metric`], but uses comparisons, which vectorize, instead of a lookup table.
fn is_metric_byte(byte: u8) -> bool {
    ((byte | 0x20).wrapping_sub(b'a') < 26) | (byte.wrapping_sub(b'0') < 11) | (byte == b'_')
}

/// Returns whether all bytes are ASCII and none is NUL. There is no early exit within a block, so that the
/// loop vectorizes.
fn is_plain(text: &[u8]) -> bool {
    let has_special = |bytes: &[u8]| {
        bytes.iter().fold(false, |has_special, byte| has_special | (byte.wrapping_sub(1) >= 0x7f))
    };
    let (blocks, rest) = text.as_chunks::<32>();
    !blocks.iter().any(|block| has_special(block)) && !has_special(rest)
}

/// Returns the end of the line that contains `from`. This is past `newline` if a quoted name spans lines.
fn line_end(text: &[u8], from: usize, newline: usize) -> Result<usize, LexError> {
    if from <= newline {
        return Ok(newline);
    }
    memchr::memchr(b'\n', &text[from..]).map(|at| from + at).ok_or(LexError::Incomplete)
}

/// Returns the text after a family name without its separator, or nothing if the text has only whitespace and
/// NULs.
fn text_after_name(text: &[u8]) -> &[u8] {
    if text.iter().all(|&byte| is_space(byte) || byte == 0) {
        return &[];
    }
    &text[1..]
}

fn metric_type(text: &[u8]) -> Option<MetricType> {
    match text {
        b"counter" => Some(MetricType::Counter),
        b"gauge" => Some(MetricType::Gauge),
        b"histogram" => Some(MetricType::Histogram),
        b"summary" => Some(MetricType::Summary),
        b"untyped" => Some(MetricType::Unknown),
        _ => None,
    }
}

fn unit(line: &[u8]) -> Option<Entry<'_>> {
    let (family, unit) = simdutf8::basic::from_utf8(line).ok()?.split_once([' ', '\t'])?;
    Some(Entry::Unit { family, unit })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_line(line: &[u8]) -> Result<Comment<'_>, LexError> {
        let newline = memchr::memchr(b'\n', line).unwrap();
        let with_entry = read(line, 0, newline, CommentDetail::WithEntry);
        // Requesting the entry must not change the result.
        match (&with_entry, read(line, 0, newline, CommentDetail::Minimal)) {
            (Ok(Comment::Metadata { kind, end, .. }), Ok(other)) => {
                assert_eq!(
                    other,
                    Comment::Metadata { kind: *kind, entry: None, end: *end },
                    "{:?}",
                    String::from_utf8_lossy(line)
                );
            }
            (one, other) => assert_eq!(*one, other, "{:?}", String::from_utf8_lossy(line)),
        }
        with_entry
    }

    #[test]
    fn parses_help_and_type() {
        let help = |family, text| Some(Entry::Help { family, text });
        let cases: [(&str, Option<Entry<'_>>); 16] = [
            ("# HELP a Some text.\n", help("a", "Some text.")),
            ("# HELP a\n", help("a", "")),
            ("# HELP a \n", help("a", "")),
            ("# HELP a \0 \n", help("a", "")),
            ("# HELP a \t x\n", help("a", "\t x")),
            ("#\tHELP\ta\tx\n", help("a", "x")),
            ("# HELP a-b c\n", help("a", "b c")),
            ("# HELP \"a.b\" x\n", help("a.b", "x")),
            ("# HELP \"a\nb\" x\n", help("a\nb", "x")),
            ("# HELP a x\0y\n", help("a", "x\0y")),
            ("# H\0\0ELP\0\t\0 a x\n", help("a", "x")),
            ("# TYPE a counter\n", Some(Entry::Type { family: "a", kind: MetricType::Counter })),
            ("# TYPE a untyped\n", Some(Entry::Type { family: "a", kind: MetricType::Unknown })),
            ("#   TYPE   a\tsummary\n", Some(Entry::Type { family: "a", kind: MetricType::Summary })),
            ("# TYPE \"a.b\" histogram\n", Some(Entry::Type { family: "a.b", kind: MetricType::Histogram })),
            ("# UNIT a_seconds seconds\n", Some(Entry::Unit { family: "a_seconds", unit: "seconds" })),
        ];
        for (line, expected) in cases {
            let Ok(Comment::Metadata { entry, end, .. }) = read_line(line.as_bytes()) else {
                panic!("{line:?}")
            };
            assert_eq!(entry, expected, "{line:?}");
            assert_eq!(end, line.len() - 1, "{line:?}");
        }
    }

    #[test]
    fn metric_byte_check_matches_lookup_table() {
        for byte in 0..=255 {
            assert_eq!(is_metric_byte(byte), continues_metric(byte), "{byte}");
        }
    }

    #[test]
    fn other_lines_are_plain_comments() {
        for line in [
            "#\n",
            "# \n",
            "#HELP a b\n",
            "# HELP\n",
            "# HELPa b\n",
            "# TYPE\n",
            "# EOF\n",
            "# help a b\n",
            "# a\0b\n",
            "# H\0ELPx a\n",
            "# \u{fc}\n",
        ] {
            assert_eq!(read_line(line.as_bytes()), Ok(Comment::Plain(line.len() - 1)), "{line:?}");
        }
        assert_eq!(read_line(b"#\xff\n"), Ok(Comment::Plain(2)));
        assert_eq!(read_line(b"# UNIT\n"), Ok(Comment::Plain(6)));
    }

    #[test]
    fn invalid_help_and_type_are_rejected() {
        let cases: [(&[u8], Reason); 12] = [
            (b"# HELP \n", Reason::FamilyName),
            (b"# HELP #\n", Reason::FamilyName),
            (b"# TYPE #\n", Reason::FamilyName),
            (b"# TYPE 9a counter\n", Reason::FamilyName),
            (b"# HELP a \xff\n", Reason::HelpUtf8),
            (b"# HELP a\0b\n", Reason::Nul),
            (b"# TYPE a\n", Reason::Type),
            (b"# TYPE a Counter\n", Reason::Type),
            (b"# TYPE a counter \n", Reason::Type),
            (b"# TYPE a  counter\n", Reason::Type),
            (b"# TYPE a counter\r\n", Reason::Type),
            (b"# TYPE a unknown\n", Reason::Type),
        ];
        for (line, reason) in cases {
            assert_eq!(
                read_line(line),
                Err(LexError::Invalid(reason)),
                "{:?}",
                String::from_utf8_lossy(line)
            );
        }
        assert_eq!(read_line(b"# HELP \"a\n"), Err(LexError::Incomplete));
    }

    #[test]
    fn nul_after_hash_ends_body() {
        assert_eq!(read_line(b"#x\0y\n"), Ok(Comment::EndOfBody));
        assert_eq!(read_line(b"# \0\n"), Ok(Comment::EndOfBody));
    }
}

//! Parse errors, with their line number and an excerpt.

use std::fmt::Write as _;

use crate::number::NumberError;
use crate::protobuf::ProtobufError;

/// The maximum size of the excerpt of an invalid line.
const MAX_EXCERPT: usize = 64;

/// The reason why parsing stopped. The remaining input has not been parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error<E> {
    /// The text is invalid.
    #[error(transparent)]
    Syntax(#[from] SyntaxError),
    /// A protobuf message is invalid.
    #[error(transparent)]
    Protobuf(#[from] ProtobufError),
    /// The visitor returned an error.
    #[error("{0}")]
    Rejected(E),
}

/// An invalid line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason} in {excerpt}")]
pub struct SyntaxError {
    /// The 1-based line number.
    pub line: u64,
    /// The line's first 64 bytes, quoted, with unprintable bytes escaped.
    pub excerpt: Box<str>,
    /// The cause of the error.
    pub reason: Reason,
}

impl SyntaxError {
    pub(crate) fn new(line: u64, text: &[u8], reason: Reason) -> Self {
        Self { line, excerpt: excerpt(text), reason }
    }
}

/// The cause of a syntax error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    /// The line starts with neither a comment nor a sample.
    #[error("expected a metric name, `{{` or `#`")]
    Start,
    /// `# HELP` or `# TYPE` has no metric name.
    #[error("expected a metric name after HELP or TYPE")]
    FamilyName,
    /// `# TYPE` has a type that the Prometheus text format does not define.
    #[error("expected one of the types counter, gauge, histogram, summary, untyped")]
    Type,
    /// `# TYPE` has a type that OpenMetrics does not define.
    #[error(
        "expected one of the types counter, gauge, histogram, gaugehistogram, summary, info, stateset, unknown"
    )]
    OpenMetricsType,
    /// The unit in `# UNIT` is not a suffix of the family name.
    #[error("expected a metric name that ends with `_` and the unit")]
    Unit,
    /// The comment is not allowed in OpenMetrics.
    #[error("expected HELP, TYPE, UNIT or EOF after `# `")]
    Comment,
    /// The family name in an OpenMetrics HELP, TYPE or UNIT line is not followed by a space.
    #[error("expected a space and text after the metric name")]
    FamilyText,
    /// An OpenMetrics body ends without `# EOF`.
    #[error("expected `# EOF` at the end of the body")]
    NoEof,
    /// Data follows `# EOF`.
    #[error("unexpected data after `# EOF`")]
    AfterEof,
    /// The help text is not valid UTF-8.
    #[error("help text is not valid UTF-8")]
    HelpUtf8,
    /// A NUL occurs where the format does not allow one.
    #[error("unexpected NUL")]
    Nul,
    /// A label name is missing or invalid.
    #[error("expected a label name")]
    LabelName,
    /// A label name is not followed by `=`.
    #[error("expected `=` after a label name")]
    Equal,
    /// An OpenMetrics label is followed by neither a comma nor the closing brace.
    #[error("expected `,` or `}}` after a label value")]
    Comma,
    /// `=` is not followed by a quoted string.
    #[error("expected a quoted label value")]
    LabelValue,
    /// A label value is not valid UTF-8.
    #[error("label value is not valid UTF-8")]
    ValueUtf8,
    /// A quoted metric or label name is not valid UTF-8.
    #[error("quoted name is not valid UTF-8")]
    NameUtf8,
    /// A quoted string is unterminated.
    #[error("unterminated quoted string")]
    Unterminated,
    /// The series has two metric names.
    #[error("duplicate metric name")]
    SecondName,
    /// There is no metric name before or inside the braces.
    #[error("missing metric name")]
    NoName,
    /// An unquoted name contains a character such as `.` or `-`.
    #[error("an unquoted metric name may only contain letters, digits, `_` and `:`")]
    NameCharacter,
    /// The series has no value.
    #[error("expected a value after the metric")]
    Value,
    /// The value is not a number that Prometheus accepts.
    #[error("{0}")]
    Number(NumberError),
    /// The value is followed by something other than an integer timestamp in milliseconds.
    #[error("expected a timestamp or the end of the line after the value")]
    Timestamp,
    /// The timestamp does not fit in 64 bits.
    #[error("timestamp out of range")]
    TimestampRange,
    /// An OpenMetrics timestamp is not a finite number.
    #[error("expected a timestamp in seconds, an exemplar or the end of the line after the value")]
    Seconds,
    /// An exemplar has no value.
    #[error("expected a value after the exemplar's labels")]
    ExemplarValue,
    /// Data follows the timestamp.
    #[error("expected the end of the line after the timestamp")]
    End,
    /// The line exceeds the parser's size limit.
    #[error("line is longer than {max} bytes")]
    TooLong {
        /// The limit in bytes.
        max: usize,
    },
}

fn excerpt(text: &[u8]) -> Box<str> {
    let line = text.split(|&byte| byte == b'\n').next().unwrap_or_default();
    let prefix = &line[..line.len().min(MAX_EXCERPT)];
    let mut out = String::with_capacity(prefix.len() + 5);
    out.push('"');
    for chunk in prefix.utf8_chunks() {
        let _ = write!(out, "{}", chunk.valid().escape_debug());
        for byte in chunk.invalid() {
            let _ = write!(out, "\\x{byte:02x}");
        }
    }
    out.push('"');
    if prefix.len() < line.len() {
        out.push('…');
    }
    out.into_boxed_str()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_includes_line_reason_and_excerpt() {
        let error = SyntaxError::new(7, b"a{b='c'} 1\nnext 2\n", Reason::LabelValue);
        assert_eq!(error.to_string(), r#"line 7: expected a quoted label value in "a{b=\'c\'} 1""#);
    }

    #[test]
    fn excerpt_is_truncated_and_escapes_invalid_utf8() {
        let mut long = vec![b'x'; 100];
        long[1] = 0xff;
        long[63] = 0xe2; // the excerpt ends inside a multi-byte character
        let prefix = excerpt(&long);
        assert!(prefix.starts_with("\"x\\xffx"), "{prefix}");
        assert!(prefix.ends_with("\\xe2\"…"), "{prefix}");
    }
}

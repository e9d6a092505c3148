//! The visitor interface, through which parsers look up series and emit events.

use std::borrow::Cow;

use model::{Exemplar, Histogram, MetricType};

use crate::series::Series;

/// Metadata of a metric family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Entry<'a> {
    /// `# HELP`. The text is still escaped; see [`crate::Format::unescape_help`].
    Help {
        /// The family's name, without quotes.
        family: &'a str,
        /// The escaped help text.
        text: &'a str,
    },
    /// `# TYPE`.
    Type {
        /// The family's name, without quotes.
        family: &'a str,
        /// The type; `untyped` is [`MetricType::Unknown`].
        kind: MetricType,
    },
    /// `# UNIT`, from OpenMetrics. The Prometheus text format treats it as a comment, so it is never an error
    /// there.
    Unit {
        /// The family's name, without quotes.
        family: &'a str,
        /// The unit.
        unit: &'a str,
    },
}

/// Resolves `\\` and `\n` in help text of the Prometheus text format.
#[must_use]
pub fn unescape_help(text: &str) -> Cow<'_, str> {
    let mut rest = text;
    let mut out = String::new();
    while let Some(at) = memchr::memchr(b'\\', rest.as_bytes()) {
        let (resolved, used) = match rest.as_bytes().get(at + 1) {
            Some(b'n') => ("\n", 2),
            Some(b'\\') => ("\\", 2),
            _ => ("\\", 1),
        };
        out.push_str(&rest[..at]);
        out.push_str(resolved);
        rest = &rest[at + used..];
    }
    if out.is_empty() {
        return Cow::Borrowed(text);
    }
    out.push_str(rest);
    Cow::Owned(out)
}

/// A run of comments, HELP, TYPE and blank lines between two samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Comments {
    /// The length in bytes, including the last newline.
    pub len: usize,
    /// The number of lines.
    pub lines: u64,
    /// The type from the last `# TYPE` line in the run, if any.
    pub kind: Option<MetricType>,
}

/// Receives the events of a body. A row is the visitor's own index for a series; the parser only passes it
/// through.
///
/// To resolve a sample's row, the parser tries these methods in order, and passes the first result to
/// [`Visitor::sample`]:
///
/// 1. [`Visitor::expected`], with the number of bytes that [`Visitor::expected_len`] returns.
/// 2. [`Visitor::find`], with the text of the series.
/// 3. [`Visitor::learn`].
pub trait Visitor {
    /// The error with which the visitor aborts parsing.
    type Error;

    /// Returns whether to call [`Visitor::metadata`]. If false, the parser does not extract family names. The
    /// result must not change within a body.
    #[inline]
    fn wants_metadata(&self) -> bool {
        true
    }

    /// Returns the text length of the expected next series. Returns 0 if no series is expected or its text
    /// contains a newline, because an expected series is counted as one line.
    #[inline]
    fn expected_len(&self) -> usize {
        0
    }

    /// Returns the row of the expected series if `text` matches it. Must return `None` for a text that was
    /// never learned.
    #[inline]
    fn expected(&mut self, _text: &[u8]) -> Option<u32> {
        None
    }

    /// Returns the row of a previously learned series.
    fn find(&mut self, _text: &[u8]) -> Option<u32> {
        None
    }

    /// Registers a new series and returns its row.
    ///
    /// # Errors
    /// An error aborts parsing.
    fn learn(&mut self, series: Series<'_>) -> Result<u32, Self::Error>;

    /// Receives a sample. `timestamp` is in milliseconds since the epoch, if the line has one. NaN always has
    /// the bits [`model::stale::NORMAL_NAN_BITS`].
    ///
    /// # Errors
    /// An error aborts parsing.
    fn sample(&mut self, row: u32, value: f64, timestamp: Option<i64>) -> Result<(), Self::Error>;

    /// Receives a native histogram instead of a sample. `timestamp` is the same as for samples.
    ///
    /// # Errors
    /// An error aborts parsing.
    fn histogram(
        &mut self,
        _row: u32,
        _histogram: Histogram,
        _timestamp: Option<i64>,
    ) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Receives an exemplar for the most recent sample or histogram. It is one that Prometheus would store;
    /// see [`crate::build_exemplar`]. If it has no timestamp, that of the sample applies.
    fn exemplar(&mut self, _row: u32, _exemplar: Exemplar) {}

    /// Receives a row's start timestamp in milliseconds since the epoch, which is never 0.
    ///
    /// The call follows the row's sample or histogram, but not always directly: in OpenMetrics, the timestamp
    /// is on its own line after all samples of a metric. There is one call per sample, so a row with several
    /// samples gets several calls.
    fn created(&mut self, _row: u32, _created: i64) {}

    /// Receives family metadata.
    fn metadata(&mut self, _entry: Entry<'_>) {}

    /// Returns the run of previously learned comments that `rest` starts with, if any. The parser skips that
    /// run without emitting its metadata again. Called for each `#` at the start of a line.
    #[inline]
    fn expected_comments(&mut self, _rest: &[u8]) -> Option<Comments> {
        None
    }

    /// Offers a run of comments, up to the next sample, for the visitor to cache. Not every run is offered.
    #[inline]
    fn learn_comments(&mut self, _text: &[u8], _comments: Comments) {}
}

/// How much of a metadata comment a parser decodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommentDetail {
    /// Only what validation and the parser's own state need.
    Minimal,
    /// Also the [`Entry`].
    WithEntry,
}

impl CommentDetail {
    /// Returns the detail that a visitor needs.
    #[inline]
    pub(crate) fn wanted_by(visitor: &impl Visitor) -> Self {
        if visitor.wants_metadata() { Self::WithEntry } else { Self::Minimal }
    }
}

/// Looks up the row of a known series, calling the visitor's methods in the documented order.
#[inline]
pub(crate) fn lookup_row<V: Visitor>(visitor: &mut V, text: &[u8]) -> Option<u32> {
    if visitor.expected_len() == text.len()
        && let Some(row) = visitor.expected(text)
    {
        return Some(row);
    }
    visitor.find(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unescape_help_resolves_two_escapes() {
        assert_eq!(unescape_help("plain \"quoted\""), "plain \"quoted\"");
        assert_eq!(unescape_help(r#"a\nb\\n\"c\"#), "a\nb\\n\\\"c\\");
        assert_eq!(unescape_help(r"\n"), "\n");
    }
}

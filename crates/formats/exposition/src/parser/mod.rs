//! The push parser. It splits its input into lines, buffers an incomplete last line, and drives a visitor.
//! Each format has its own module for parsing a line.

mod lines;
mod open_metrics;
#[cfg(test)]
mod tests;
mod text;

use memchr::memchr;
use model::MetricType;

use crate::error::{Error, Reason, SyntaxError};
use crate::format::Format;
use crate::open_metrics::series::LabelSpans;
use crate::open_metrics::start_timestamps::StartTimestamps;
use crate::series::{LexError, Spans};
use crate::visitor::Visitor;

/// The default line size limit. One long label must not fail a scrape, so only the limits on the body apply.
pub const DEFAULT_MAX_LINE: usize = 1 << 30;

/// The maximum capacity of the carry buffer that is retained between bodies. Typical lines are far shorter.
const MAX_RETAINED_CARRY: usize = 16 << 10;

/// A push parser for one body at a time.
///
/// ```
/// # use exposition::{Parser, Series, Visitor};
/// struct Sum(f64);
/// impl Visitor for Sum {
///     type Error = std::convert::Infallible;
///     fn learn(&mut self, _: Series<'_>) -> Result<u32, Self::Error> {
///         Ok(0)
///     }
///     fn sample(&mut self, _: u32, value: f64, _: Option<i64>) -> Result<(), Self::Error> {
///         self.0 += value;
///         Ok(())
///     }
/// }
/// let (mut parser, mut sum) = (Parser::default(), Sum(0.0));
/// parser.feed(b"a 1\nb{c=\"d", &mut sum).unwrap();
/// parser.feed(b"\"} 2", &mut sum).unwrap();
/// parser.finish(&mut sum).unwrap();
/// assert_eq!(sum.0, 3.0);
/// ```
#[derive(Debug)]
pub struct Parser {
    /// The incomplete last line of the input so far.
    carry: Vec<u8>,
    /// The length of `carry` at which it is parsed again. This is nonzero only while a quoted string spans
    /// lines, because lexing it again for every line would take quadratic time.
    retry_at: usize,
    /// The number of lines parsed so far.
    line: u64,
    /// The type from the last TYPE line.
    kind: MetricType,
    /// Whether a TYPE line has occurred since this flag was reset.
    saw_type: bool,
    /// Whether the last line was a comment, in which case the next line does not start a run of comments.
    in_comments: bool,
    spans: Spans,
    max_line: usize,
    /// Whether the body's end marker has been seen. Further input is ignored, or is an error in OpenMetrics.
    ended: bool,
    format: Format,
    /// The number of the last line if it was a HELP line, after which NULs are skipped. This and the
    /// following fields apply only to OpenMetrics.
    help_line: Option<u64>,
    skip_created: bool,
    start_timestamps: StartTimestamps,
    exemplar_labels: LabelSpans,
    rejected_exemplars: u64,
}

impl Default for Parser {
    fn default() -> Self {
        Self::new(DEFAULT_MAX_LINE)
    }
}

impl Parser {
    /// Creates a parser that rejects lines longer than `max_line` bytes.
    #[must_use]
    pub fn new(max_line: usize) -> Self {
        Self {
            carry: Vec::new(),
            retry_at: 0,
            line: 0,
            kind: MetricType::Unknown,
            saw_type: false,
            in_comments: false,
            spans: Spans::default(),
            max_line: max_line.min(u32::MAX as usize / 2),
            ended: false,
            format: Format::PrometheusText,
            help_line: None,
            skip_created: false,
            start_timestamps: StartTimestamps::default(),
            exemplar_labels: LabelSpans::new(),
            rejected_exemplars: 0,
        }
    }

    /// Resets the parser for a new body in [`Format::PrometheusText`].
    pub fn reset(&mut self) {
        self.reset_for(Format::PrometheusText);
    }

    /// Resets the parser for a new body in `format`. The buffer is kept unless an unusually long line
    /// enlarged it.
    pub fn reset_for(&mut self, format: Format) {
        self.carry.clear();
        if self.carry.capacity() > MAX_RETAINED_CARRY {
            self.carry = Vec::new();
        }
        self.retry_at = 0;
        self.line = 0;
        self.kind = MetricType::Unknown;
        self.in_comments = false;
        self.ended = false;
        self.format = format;
        self.help_line = None;
        self.skip_created = format == Format::OpenMetrics { skip_created: true };
        self.start_timestamps.reset();
        self.rejected_exemplars = 0;
    }

    /// Returns the number of exemplars in the body that were dropped because Prometheus would not store them.
    /// See [`crate::RejectedExemplar`].
    #[must_use]
    pub fn rejected_exemplars(&self) -> u64 {
        self.rejected_exemplars
    }

    /// Parses the lines that `bytes` complete.
    ///
    /// # Errors
    /// Returns [`Error`] for the first line that is invalid or that the visitor rejects. The parser is then
    /// unusable until [`Parser::reset`].
    pub fn feed<V: Visitor>(&mut self, mut bytes: &[u8], visitor: &mut V) -> Result<(), Error<V::Error>> {
        while !self.carry.is_empty() && !self.ended {
            let Some(newline) = memchr(b'\n', bytes) else { return self.append_carry(bytes, visitor) };
            self.append_carry(&bytes[..=newline], visitor)?;
            bytes = &bytes[newline + 1..];
            if self.carry.len() >= self.retry_at {
                self.parse_carry(visitor)?;
            }
        }
        if self.ended {
            return self.check_after_end(bytes);
        }
        let used = self.lines(bytes, visitor)?;
        if !self.ended {
            self.append_carry(&bytes[used..], visitor)?;
            self.update_retry_at();
        }
        Ok(())
    }

    /// Parses the remaining input as if it ended with a newline. An OpenMetrics body must end with `# EOF`,
    /// except that an empty body is valid, as in Prometheus.
    ///
    /// # Errors
    /// See [`Parser::feed`].
    pub fn finish<V: Visitor>(&mut self, visitor: &mut V) -> Result<(), Error<V::Error>> {
        if self.ended || (self.carry.is_empty() && self.line == 0) {
            return Ok(());
        }
        // The buffer already ends with a newline if that was treated as part of a quoted string.
        if self.carry.last().is_some_and(|last| *last != b'\n') {
            self.carry.push(b'\n');
        }
        self.parse_carry(visitor)?;
        if !self.carry.is_empty() {
            return Err(self.error(&self.carry, Reason::Unterminated));
        }
        if self.ended || self.format == Format::PrometheusText {
            Ok(())
        } else {
            Err(self.error(&[], Reason::NoEof))
        }
    }

    /// Checks input that follows the end marker.
    fn check_after_end<E>(&self, bytes: &[u8]) -> Result<(), Error<E>> {
        if self.format == Format::PrometheusText {
            return Ok(());
        }
        // Prometheus skips NULs after `# EOF`. The amount of trailing input depends on how the body is
        // chunked, so the error quotes only one byte.
        let Some(at) = bytes.iter().position(|byte| *byte != 0) else { return Ok(()) };
        Err(self.error(&bytes[at..=at], Reason::AfterEof))
    }

    /// Appends to the incomplete line.
    fn append_carry<V: Visitor>(&mut self, bytes: &[u8], visitor: &mut V) -> Result<(), Error<V::Error>> {
        // A trailing newline does not count toward the line's length.
        let len = |carry: &Vec<u8>| carry.len() - usize::from(carry.last() == Some(&b'\n'));
        // Limit the copy: one byte over the limit is enough to detect a line that is too long.
        let remaining = (self.max_line + 2).saturating_sub(self.carry.len());
        self.carry.extend_from_slice(&bytes[..bytes.len().min(remaining)]);
        if len(&self.carry) > self.max_line && self.retry_at > 0 && memchr(b'\n', &self.carry).is_some() {
            self.parse_carry(visitor)?;
            if remaining < bytes.len() && !self.ended {
                return self.append_carry(&bytes[remaining..], visitor);
            }
        }
        if len(&self.carry) > self.max_line {
            return Err(self.error(&self.carry, Reason::TooLong { max: self.max_line }));
        }
        Ok(())
    }

    /// Parses the lines in the carry buffer.
    fn parse_carry<V: Visitor>(&mut self, visitor: &mut V) -> Result<(), Error<V::Error>> {
        let carry = std::mem::take(&mut self.carry);
        let used = self.lines(&carry, visitor);
        self.carry = carry;
        self.carry.drain(..used?);
        self.update_retry_at();
        Ok(())
    }

    /// Sets the length at which the incomplete line is parsed again.
    fn update_retry_at(&mut self) {
        let spans_lines = memchr(b'\n', &self.carry).is_some();
        self.retry_at = if spans_lines { self.carry.len() + self.carry.len() / 2 } else { 0 };
    }

    /// Like [`Parser::complete`], with a fast path for a line that ends at the first newline.
    fn complete_at<E>(&mut self, rest: &[u8], newline: usize, end: usize) -> Result<Option<usize>, Error<E>> {
        if end != newline {
            return self.complete(rest, Ok(end));
        }
        self.line += 1;
        Ok(Some(newline + 1))
    }

    /// Converts a line's end offset to the number of bytes consumed, and updates the line count.
    fn complete<E>(&mut self, rest: &[u8], end: Result<usize, LexError>) -> Result<Option<usize>, Error<E>> {
        match end {
            Ok(end) if end > self.max_line => Err(self.error(rest, Reason::TooLong { max: self.max_line })),
            Ok(end) => {
                self.line += memchr::memchr_iter(b'\n', &rest[..=end]).count() as u64;
                Ok(Some(end + 1))
            }
            Err(LexError::Incomplete) if rest.len() > self.max_line + 1 => {
                Err(self.error(rest, Reason::TooLong { max: self.max_line }))
            }
            Err(LexError::Incomplete) => Ok(None),
            Err(LexError::Invalid(reason)) => Err(self.error(rest, reason)),
        }
    }

    /// Truncates the input to the line limit, which bounds the cost of lexing.
    fn view<'a>(&self, rest: &'a [u8]) -> &'a [u8] {
        &rest[..rest.len().min(self.max_line + 1)]
    }

    fn error<E>(&self, text: &[u8], reason: Reason) -> Error<E> {
        Error::Syntax(SyntaxError::new(self.line + 1, text, reason))
    }
}

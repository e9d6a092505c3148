//! The line loop for both text formats. Expected lines take a fast path, and other lines go to the format's
//! own parser. The loop is monomorphized per format, because checking the format on each line adds 5% to the
//! cost of an unchanged body.

use memchr::memchr;

use super::Parser;
use super::open_metrics::last_family_len;
use crate::error::{Error, Reason};
use crate::format::Format;
use crate::number::{read_value, scan_seconds, scan_timestamp};
use crate::visitor::{Comments, Visitor};

/// The current input and the offset of a line in it.
#[derive(Clone, Copy)]
pub(super) struct Line<'a> {
    pub(super) text: &'a [u8],
    pub(super) at: usize,
}

impl<'a> Line<'a> {
    pub(super) fn rest(self) -> &'a [u8] {
        &self.text[self.at..]
    }
}

/// The series at the start of a line: its row and the length of its text.
#[derive(Clone, Copy)]
pub(super) struct KnownSeries {
    pub(super) row: u32,
    pub(super) len: usize,
}

impl Parser {
    /// Parses all complete lines of `text` and returns the number of bytes consumed.
    pub(super) fn lines<V: Visitor>(
        &mut self,
        text: &[u8],
        visitor: &mut V,
    ) -> Result<usize, Error<V::Error>> {
        if self.is_open_metrics() {
            self.parse_lines::<V, true>(text, visitor)
        } else {
            self.parse_lines::<V, false>(text, visitor)
        }
    }

    fn parse_lines<V: Visitor, const OPEN_METRICS: bool>(
        &mut self,
        text: &[u8],
        visitor: &mut V,
    ) -> Result<usize, Error<V::Error>> {
        let mut at = 0;
        while at < text.len() && !self.ended {
            let line = Line { text, at };
            let comment = text[at] == b'#';
            let used = if comment {
                self.comments(line.rest(), visitor)?
            } else if let Some(used) = self.expected_line::<V, OPEN_METRICS>(line, visitor)? {
                self.line += 1;
                used
            } else {
                self.parse_line(line, visitor)?.unwrap_or(0)
            };
            if used == 0 {
                break;
            }
            self.in_comments = comment;
            at += used;
        }
        self.start_timestamps.copy_pending(text);
        if self.ended {
            self.check_after_end(&text[at..])?;
            at = text.len();
        }
        Ok(at)
    }

    /// Parses a run of complete `#` lines and returns the number of bytes consumed.
    fn comments<V: Visitor>(&mut self, text: &[u8], visitor: &mut V) -> Result<usize, Error<V::Error>> {
        let cached = visitor.expected_comments(text).filter(|cached| self.may_skip(text, cached.len));
        if let Some(cached) = cached {
            self.kind = cached.kind.unwrap_or(self.kind);
            self.line += cached.lines;
            if self.skip_created {
                self.start_timestamps.family(last_family_len(&text[..cached.len]));
            }
            return Ok(cached.len);
        }
        let first_line = self.line;
        self.saw_type = false;
        let mut len = 0;
        while text.get(len) == Some(&b'#') && !self.ended {
            let rest = &text[len..];
            let used = if self.is_open_metrics() {
                self.parse_metadata_line(rest, visitor)?
            } else {
                self.parse_text_line(rest, visitor)?
            };
            let Some(used) = used else { return Ok(len) };
            len += used;
        }
        if len < text.len() && !self.ended && !self.in_comments {
            let kind = self.saw_type.then_some(self.kind);
            visitor.learn_comments(&text[..len], Comments { len, lines: self.line - first_line, kind });
        }
        Ok(len)
    }

    /// Returns whether known comments of this length can be skipped. In OpenMetrics, a following NUL belongs
    /// to the last comment, so the next byte must be available.
    fn may_skip(&self, text: &[u8], len: usize) -> bool {
        !self.is_open_metrics() || text.get(len).is_some_and(|next| *next != 0)
    }

    /// The fast path: the expected series, a plain number, an optional plain timestamp and a newline.
    #[inline(always)] // into both monomorphized loops
    fn expected_line<V: Visitor, const OPEN_METRICS: bool>(
        &mut self,
        line: Line<'_>,
        visitor: &mut V,
    ) -> Result<Option<usize>, Error<V::Error>> {
        let len = visitor.expected_len();
        let rest = line.rest();
        if len == 0 || rest.get(len) != Some(&b' ') {
            return Ok(None);
        }
        let Some(row) = visitor.expected(&rest[..len]) else { return Ok(None) };
        let Some((value, used)) = read_value(&rest[len + 1..]) else { return Ok(None) };
        let mut end = len + 1 + used;
        let mut timestamp = None;
        if OPEN_METRICS {
            if let Some((millis, used)) =
                rest.get(end + 1..).filter(|_| rest[end] == b' ').and_then(scan_seconds)
            {
                timestamp = Some(millis);
                end += 1 + used;
            }
            if rest[end] != b'\n' || self.skip_created {
                return self.parse_expected_tail(
                    line,
                    KnownSeries { row, len },
                    value,
                    timestamp,
                    end,
                    visitor,
                );
            }
        } else if rest.get(end) == Some(&b' ') {
            let Some((millis, used)) = scan_timestamp(&rest[end + 1..]) else { return Ok(None) };
            timestamp = Some(millis);
            end += 1 + used;
        }
        if rest.get(end) != Some(&b'\n') || end > self.max_line {
            return Ok(None);
        }
        visitor.sample(row, value, timestamp).map_err(Error::Rejected)?;
        Ok(Some(end + 1))
    }

    fn parse_line<V: Visitor>(
        &mut self,
        line: Line<'_>,
        visitor: &mut V,
    ) -> Result<Option<usize>, Error<V::Error>> {
        if self.is_open_metrics() {
            self.parse_sample_line(line, visitor)
        } else {
            self.parse_text_line(line.rest(), visitor)
        }
    }

    /// Finds the first newline, and fails if it is beyond the line limit.
    pub(super) fn newline<E>(&self, rest: &[u8]) -> Result<Option<usize>, Error<E>> {
        match memchr(b'\n', rest) {
            Some(newline) if newline > self.max_line => {
                Err(self.error(rest, Reason::TooLong { max: self.max_line }))
            }
            newline => Ok(newline),
        }
    }

    fn is_open_metrics(&self) -> bool {
        self.format != Format::PrometheusText
    }
}

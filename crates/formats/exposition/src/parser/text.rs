//! The general path for lines of the Prometheus text format.

use memchr::{memchr2, memrchr};

use super::Parser;
use crate::comment::{self, Comment};
use crate::error::{Error, Reason};
use crate::number::{parse_timestamp, parse_value};
use crate::series::{LexError, Series, is_space, skip_spaces, skip_while};
use crate::visitor::{CommentDetail, Visitor};

impl Parser {
    /// Parses any line. Returns the number of bytes consumed, or `None` if the line is incomplete.
    pub(super) fn parse_text_line<V: Visitor>(
        &mut self,
        rest: &[u8],
        visitor: &mut V,
    ) -> Result<Option<usize>, Error<V::Error>> {
        let Some(newline) = self.newline(rest)? else { return Ok(None) };
        let start = skip_spaces(rest, 0);
        let end = match rest[start] {
            b'\n' => Ok(newline),
            b'#' => self.comment(rest, start, newline, visitor),
            0 => {
                // As in Prometheus, a NUL at the start of a line ends the body.
                self.ended = true;
                Ok(newline)
            }
            _ => match self.parse_known_series(rest, newline, visitor)? {
                Some(end) => Ok(end),
                None => return self.parse_new_series(rest, visitor),
            },
        };
        if end == Ok(newline) {
            self.line += 1;
            return Ok(Some(newline + 1));
        }
        self.complete(rest, end)
    }

    fn comment<V: Visitor>(
        &mut self,
        rest: &[u8],
        hash: usize,
        newline: usize,
        visitor: &mut V,
    ) -> Result<usize, LexError> {
        let view = self.view(rest);
        match comment::read(view, hash, newline, CommentDetail::wanted_by(visitor))? {
            Comment::Plain(end) => Ok(end),
            Comment::Metadata { kind, entry, end } => {
                self.kind = kind.unwrap_or(self.kind);
                self.saw_type |= kind.is_some();
                if let Some(entry) = entry {
                    visitor.metadata(entry);
                }
                Ok(end)
            }
            Comment::EndOfBody => {
                self.ended = true;
                Ok(newline)
            }
        }
    }

    /// Handles a known series at an unexpected position. The end of the series is guessed; a successful
    /// lookup confirms the guess.
    fn parse_known_series<V: Visitor>(
        &mut self,
        rest: &[u8],
        newline: usize,
        visitor: &mut V,
    ) -> Result<Option<usize>, Error<V::Error>> {
        let Some(end) = guess_end(&rest[..newline]) else { return Ok(None) };
        let Some(row) = visitor.find(&rest[..end]) else { return Ok(None) };
        match suffix(rest, end) {
            Ok(suffix) => {
                visitor.sample(row, suffix.value, suffix.timestamp).map_err(Error::Rejected)?;
                Ok(Some(suffix.end))
            }
            Err(LexError::Invalid(reason)) => Err(self.error(rest, reason)),
            Err(LexError::Incomplete) => Ok(None),
        }
    }

    /// Handles a series that must be lexed because it is new, spans lines, or its end was guessed
    /// incorrectly.
    fn parse_new_series<V: Visitor>(
        &mut self,
        rest: &[u8],
        visitor: &mut V,
    ) -> Result<Option<usize>, Error<V::Error>> {
        let view = self.view(rest);
        let parts = self.spans.lex(view).and_then(|end| {
            Ok((end, suffix(view, end).map_err(|error| refine_name_error(view, end, error))?))
        });
        let (end, suffix) = match parts {
            Ok((end, suffix)) if suffix.end <= self.max_line => (end, suffix),
            Ok((_, suffix)) => return self.complete(rest, Ok(suffix.end)),
            Err(error) => return self.complete(rest, Err(error)),
        };
        let row = match visitor.find(&view[..end]) {
            Some(row) => row,
            None => {
                visitor.learn(Series::new(&view[..end], &self.spans, self.kind)).map_err(Error::Rejected)?
            }
        };
        visitor.sample(row, suffix.value, suffix.timestamp).map_err(Error::Rejected)?;
        self.complete(rest, Ok(suffix.end))
    }
}

/// The fields after a series: the value, an optional timestamp, and the offset of the newline.
struct Suffix {
    value: f64,
    timestamp: Option<i64>,
    end: usize,
}

fn suffix(text: &[u8], at: usize) -> Result<Suffix, LexError> {
    let start = skip_spaces(text, at);
    let end = skip_while(text, start, |byte| !matches!(byte, b' ' | b'\t' | b'\n' | b'{' | 0));
    if end == text.len() {
        return Err(LexError::Incomplete);
    }
    if start == end {
        return Err(Reason::Value.into());
    }
    let value = parse_value(&text[start..end]).map_err(Reason::Number)?;
    let start = skip_spaces(text, end);
    match text.get(start) {
        Some(b'\n') => return Ok(Suffix { value, timestamp: None, end: start }),
        Some(b'0'..=b'9') => {}
        Some(_) => return Err(Reason::Timestamp.into()),
        None => return Err(LexError::Incomplete),
    }
    let end = skip_while(text, start, |byte| byte.is_ascii_digit());
    let timestamp = parse_timestamp(&text[start..end]);
    match text.get(skip_spaces(text, end)) {
        None => Err(LexError::Incomplete),
        Some(_) if timestamp.is_none() => Err(Reason::TimestampRange.into()),
        Some(b'\n') => Ok(Suffix { value, timestamp, end: skip_spaces(text, end) }),
        Some(_) => Err(Reason::End.into()),
    }
}

/// Improves the error for input such as `http.server 1`. The name ends at the dot and the rest is not a
/// number, but the real cause is the name.
fn refine_name_error(text: &[u8], end: usize, error: LexError) -> LexError {
    let has_braces = text[..end].ends_with(b"}");
    let name_continues = text.get(end).is_some_and(|byte| byte.is_ascii_punctuation() || !byte.is_ascii());
    match error {
        LexError::Invalid(Reason::Number(_)) if name_continues && !has_braces => Reason::NameCharacter.into(),
        _ => error,
    }
}

/// Guesses the end of the series: after the last closing brace, or else at the first space.
fn guess_end(line: &[u8]) -> Option<usize> {
    let mut value = line.len();
    while value > 0 && !is_space(line[value - 1]) {
        value -= 1;
    }
    let before = value.checked_sub(2).map(|at| line[at]);
    if before == Some(b'}') {
        return Some(value - 1);
    }
    match memrchr(b'}', line) {
        Some(brace) => Some(brace + 1),
        None => memchr2(b' ', b'\t', line),
    }
}

//! The slow path, which lexes a series exactly as Prometheus does. It produces spans, and labels on demand.
//!
//! These quirks of the Prometheus lexer affect validity and are reproduced:
//!
//! - A quoted string may contain raw newlines, so a sample may span lines.
//! - NUL is allowed inside and directly after label values, and nowhere else.
//! - Spaces and tabs may separate all tokens. Those before the name become part of it.
//! - One trailing comma is allowed, and the comma between labels is optional.

use std::ops::Range;

use model::{MetricType, labels::METRIC_NAME};

use crate::buffer::{DuplicateLabel, LabelBuffer};
use crate::error::{Reason, SyntaxError};
use crate::float::open_metrics_float;
use crate::number::parse_label_float;

/// Why lexing stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LexError {
    /// The input ends within a token.
    Incomplete,
    /// The input is invalid regardless of what follows.
    Invalid(Reason),
}

impl From<Reason> for LexError {
    fn from(reason: Reason) -> Self {
        Self::Invalid(reason)
    }
}

/// A byte range in a text.
pub(crate) type Span = Range<u32>;

/// The spans of a series' name and labels, excluding quotes.
#[derive(Debug, Default)]
pub(crate) struct Spans {
    pub(crate) metric: Option<Span>,
    pub(crate) labels: Vec<(Span, Span)>,
}

/// A series as written, with the spans of its labels.
#[derive(Debug, Clone, Copy)]
pub struct Series<'a> {
    /// The bytes that identify the series.
    text: &'a [u8],
    /// The text that the spans refer to.
    source: &'a [u8],
    spans: &'a Spans,
    kind: MetricType,
    /// Whether `le` and `quantile` values are already normalized.
    normalized: bool,
}

impl<'a> Series<'a> {
    pub(crate) fn new(text: &'a [u8], spans: &'a Spans, kind: MetricType) -> Self {
        Self { text, source: text, spans, kind, normalized: false }
    }

    /// Creates a series for a binary format. `source` is its rendered text, and `text` is its ID.
    pub(crate) fn rendered(text: &'a [u8], source: &'a [u8], spans: &'a Spans, kind: MetricType) -> Self {
        Self { text, source, spans, kind, normalized: true }
    }

    /// Returns the bytes that identify the series, as passed to [`crate::Visitor::find`] and
    /// [`crate::Visitor::expected`]. In the text formats, this is the line up to the end of the name or the
    /// closing brace. In other formats, it is opaque.
    #[must_use]
    pub fn text(&self) -> &'a [u8] {
        self.text
    }

    /// Returns the series in readable form, for error messages.
    #[must_use]
    pub fn display_text(&self) -> &'a [u8] {
        self.source
    }

    /// Returns the type from the last `# TYPE` line before the series. As in Prometheus, that line may belong
    /// to any family.
    #[must_use]
    pub fn kind(&self) -> MetricType {
        self.kind
    }

    /// Fills `into` with the labels in name order, including `__name__` and empty values. Escapes are
    /// resolved, and the `le` of histograms and the `quantile` of summaries are normalized to the OpenMetrics
    /// form.
    ///
    /// # Errors
    /// Returns [`DuplicateLabel`] if a name occurs twice.
    pub fn labels(&self, into: &mut LabelBuffer) -> Result<(), DuplicateLabel> {
        into.clear();

        // One pass over the whole text is faster than one for each of its short strings.
        let source = simdutf8::basic::from_utf8(self.source).unwrap_or_default();
        let text = |span: &Span| {
            source.get(span.start as usize..span.end as usize).unwrap_or_else(|| self.slice(span))
        };
        let has_escapes = memchr::memchr(b'\\', self.source).is_some();

        if let Some(metric) = &self.spans.metric {
            into.push_escaped(METRIC_NAME, text(metric));
        }
        for (name, value) in &self.spans.labels {
            let (name, value) = (text(name), text(value));
            match self.float_label(name, value) {
                Some(float) => into.push(name, &float),
                None if has_escapes => into.push_escaped(name, value),
                None => into.push(name, value),
            }
        }
        into.sort()
    }

    fn float_label(&self, name: &str, value: &str) -> Option<String> {
        let is_float_label = !self.normalized
            && matches!((self.kind, name), (MetricType::Summary, "quantile") | (MetricType::Histogram, "le"));
        if !is_float_label {
            return None;
        }
        parse_label_float(value).map(open_metrics_float)
    }

    fn slice(&self, span: &Span) -> &'a str {
        // The lexer checked the spans.
        std::str::from_utf8(&self.source[span.start as usize..span.end as usize]).unwrap_or_default()
    }
}

/// Parses a standalone series, as [`Series::labels`] does within a body.
///
/// # Errors
/// Returns [`SyntaxError`] if the text is not exactly one series. A duplicate label is returned as
/// `Ok(Err(_))`.
pub fn parse_series(
    text: &[u8],
    kind: MetricType,
    into: &mut LabelBuffer,
) -> Result<Result<(), DuplicateLabel>, SyntaxError> {
    let mut spans = Spans::default();
    let reason = match spans.lex(text) {
        Ok(end) if end == text.len() => return Ok(Series::new(text, &spans, kind).labels(into)),
        Ok(_) => Reason::Value,
        Err(LexError::Incomplete) => Reason::Unterminated,
        Err(LexError::Invalid(reason)) => reason,
    };
    Err(SyntaxError::new(1, text, reason))
}

#[derive(Debug, PartialEq, Eq)]
enum Token {
    Name(Span),
    Quoted(Span),
    Equal,
    Comma,
    Close,
}

impl Spans {
    /// Lexes the series at the start of `text` and returns its end. `text` may continue after the series.
    /// More input is needed only if it ends inside the series or directly after an unquoted name.
    pub(crate) fn lex(&mut self, text: &[u8]) -> Result<usize, LexError> {
        self.metric = None;
        self.labels.clear();
        let start = skip_spaces(text, 0);
        let mut pos = start;
        if text.get(start).copied().is_some_and(starts_metric) {
            pos = skip_while(text, start, continues_metric);
            // The span starts at 0 instead of `start`, because Prometheus includes leading spaces in the
            // name.
            self.metric = Some(span(0, pos));
            let brace = skip_spaces(text, pos);
            if text.get(brace) != Some(&b'{') {
                return Ok(pos);
            }
            pos = brace;
        }
        match text.get(pos) {
            Some(b'{') => self.lex_braces(text, pos + 1),
            Some(_) => Err(Reason::Start.into()),
            None => Err(LexError::Incomplete),
        }
    }

    fn lex_braces(&mut self, text: &[u8], mut pos: usize) -> Result<usize, LexError> {
        let mut token = next_token(text, &mut pos)?;
        loop {
            let (name, quoted) = match token {
                Token::Close => break,
                Token::Name(name) => (name, false),
                Token::Quoted(name) => (name, true),
                Token::Equal | Token::Comma => return Err(Reason::LabelName.into()),
            };
            token = next_token(text, &mut pos)?;
            if quoted && matches!(token, Token::Comma | Token::Close) {
                if self.metric.replace(name).is_some() {
                    return Err(Reason::SecondName.into());
                }
                if token == Token::Close {
                    break;
                }
                token = next_token(text, &mut pos)?;
                continue;
            }
            if token != Token::Equal {
                return Err(Reason::Equal.into());
            }
            let value = label_value(text, &mut pos)?;
            self.labels.push((name, value));
            token = next_token(text, &mut pos)?;
            if token == Token::Comma {
                token = next_token(text, &mut pos)?;
            }
        }
        if self.metric.is_none() {
            return Err(Reason::NoName.into());
        }
        Ok(pos)
    }
}

fn next_token(text: &[u8], pos: &mut usize) -> Result<Token, LexError> {
    *pos = skip_spaces(text, *pos);
    let start = *pos;
    let Some(&first) = text.get(start) else { return Err(LexError::Incomplete) };
    *pos += 1;
    match first {
        b'}' => Ok(Token::Close),
        b'=' => Ok(Token::Equal),
        b',' => Ok(Token::Comma),
        b'"' => {
            let end = quoted_end(text, start)?;
            *pos = end;
            check_utf8(&text[start..end], Reason::NameUtf8)?;
            Ok(Token::Quoted(span(start + 1, end - 1)))
        }
        byte if starts_label(byte) => {
            *pos = skip_while(text, start, continues_label);
            Ok(Token::Name(span(start, *pos)))
        }
        0 => Err(Reason::Nul.into()),
        _ => Err(Reason::LabelName.into()),
    }
}

fn label_value(text: &[u8], pos: &mut usize) -> Result<Span, LexError> {
    // Prometheus also skips NULs that follow whitespace before a value.
    let spaces = text.get(*pos).is_some_and(|byte| is_space(*byte));
    let start = skip_while(text, *pos, |byte| spaces && (is_space(byte) || byte == 0));
    match text.get(start) {
        Some(b'"') => {}
        Some(_) => return Err(Reason::LabelValue.into()),
        None => return Err(LexError::Incomplete),
    }
    let end = value_end::<true>(text, start)?;
    check_utf8(&text[start..end], Reason::ValueUtf8)?;
    *pos = end;
    Ok(span(start + 1, end - 1))
}

/// Returns the end of the label value whose opening quote is at `start`, after the closing quote and any
/// following NULs. The Prometheus lexers skip those NULs and treat the last byte as the quote, so the value
/// extends to the second-to-last byte.
pub(crate) fn value_end<const MAY_SPAN_LINES: bool>(text: &[u8], start: usize) -> Result<usize, LexError> {
    let mut pos = start + 1;
    loop {
        let found = if MAY_SPAN_LINES {
            memchr::memchr2(b'"', b'\\', &text[pos..])
        } else {
            memchr::memchr3(b'"', b'\\', b'\n', &text[pos..])
        };
        pos += found.ok_or(LexError::Incomplete)?;
        match text[pos] {
            b'"' => return Ok(skip_nul(text, pos + 1)),
            b'\\' => {
                pos = skip_nul(text, pos + 1);
                // A backslash must be followed by a character on the same line.
                if *text.get(pos).ok_or(LexError::Incomplete)? == b'\n' {
                    return Err(Reason::Unterminated.into());
                }
                pos += 1;
            }
            _ => return Err(Reason::Unterminated.into()),
        }
    }
}

/// Returns the offset after the closing quote of the name that starts at `start`. The name must not contain
/// NUL.
pub(crate) fn quoted_end(text: &[u8], start: usize) -> Result<usize, LexError> {
    let mut pos = start + 1;
    loop {
        let Some(found) = memchr::memchr3(b'"', b'\\', 0, &text[pos..]) else {
            return Err(LexError::Incomplete);
        };
        pos += found;
        match (text[pos], text.get(pos + 1)) {
            (b'"', _) => return Ok(pos + 1),
            (0, _) | (_, Some(0)) => return Err(Reason::Nul.into()),
            (_, None) => return Err(LexError::Incomplete),
            // A backslash must be followed by a character on the same line.
            (_, Some(b'\n')) => return Err(Reason::Unterminated.into()),
            (_, Some(_)) => pos += 2,
        }
    }
}

pub(crate) fn check_utf8(text: &[u8], reason: Reason) -> Result<(), LexError> {
    if text.is_ascii() {
        return Ok(());
    }
    simdutf8::basic::from_utf8(text).map(drop).map_err(|_| reason.into())
}

pub(crate) fn skip_spaces(text: &[u8], pos: usize) -> usize {
    skip_while(text, pos, is_space)
}

pub(crate) fn skip_nul(text: &[u8], pos: usize) -> usize {
    skip_while(text, pos, |byte| byte == 0)
}

pub(crate) fn skip_while(text: &[u8], mut pos: usize, keep: impl Fn(u8) -> bool) -> usize {
    while text.get(pos).is_some_and(|&byte| keep(byte)) {
        pos += 1;
    }
    pos
}

pub(crate) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

pub(crate) fn starts_metric(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || matches!(byte, b'_' | b':')
}

pub(crate) fn continues_metric(byte: u8) -> bool {
    METRIC_BYTES[usize::from(byte)]
}

/// A lookup table, because names make up much of a body's HELP and TYPE lines.
const METRIC_BYTES: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < 128 {
        table[byte] = (byte as u8).is_ascii_alphanumeric() || byte == b'_' as usize || byte == b':' as usize;
        byte += 1;
    }
    table
};

pub(crate) fn starts_label(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || byte == b'_'
}

pub(crate) fn continues_label(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

pub(crate) fn span(start: usize, end: usize) -> Span {
    start as u32..end as u32 // lines are bounded far below 4 GiB
}

#[cfg(test)]
mod tests;

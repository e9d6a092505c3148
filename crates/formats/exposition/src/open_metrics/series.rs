//! The OpenMetrics slow path, which lexes a series or an exemplar's labels into spans.

use crate::error::Reason;
use crate::series::{
    LexError, Span, Spans, check_utf8, continues_label, continues_metric, quoted_end, skip_while, span,
    value_end,
};
use crate::series::{starts_label, starts_metric};

/// The spans of label names and values, without quotes.
pub(crate) type LabelSpans = Vec<(Span, Span)>;

impl Spans {
    /// Like [`Spans::lex`], for OpenMetrics.
    pub(crate) fn lex_open_metrics(&mut self, text: &[u8]) -> Result<usize, LexError> {
        self.metric = None;
        self.labels.clear();
        let mut pos = 0;
        let first = *text.first().ok_or(LexError::Incomplete)?;
        if starts_metric(first) {
            pos = skip_while(text, 1, continues_metric);
            self.metric = Some(span(0, pos));
            if text.get(pos) != Some(&b'{') {
                return Ok(pos);
            }
        } else if first != b'{' {
            return Err(Reason::Start.into());
        }
        let mut list = LabelListLexer { text, labels: &mut self.labels, metric: Some(&mut self.metric) };
        let end = list.lex(pos + 1)?;
        if self.metric.is_none() {
            return Err(Reason::NoName.into());
        }
        Ok(end)
    }
}

/// Lexes an exemplar's labels, whose opening brace is at `pos - 1`, and returns their end.
pub(crate) fn exemplar_labels(text: &[u8], pos: usize, labels: &mut LabelSpans) -> Result<usize, LexError> {
    labels.clear();
    LabelListLexer { text, labels, metric: None }.lex(pos)
}

/// A lexer for a label list in braces.
struct LabelListLexer<'a> {
    text: &'a [u8],
    labels: &'a mut LabelSpans,
    /// The destination for a quoted metric name. `None` for exemplars, which have no name.
    metric: Option<&'a mut Option<Span>>,
}

impl LabelListLexer<'_> {
    fn lex(&mut self, mut pos: usize) -> Result<usize, LexError> {
        loop {
            if self.byte(pos)? == b'}' {
                return Ok(pos + 1);
            }
            let (name, end) = self.name(pos)?;
            let quoted = self.text[pos] == b'"';
            let mut next = self.byte(end)?;
            pos = end + 1;
            if quoted && matches!(next, b',' | b'}') {
                let metric = self.metric.as_deref_mut().ok_or(Reason::Equal)?;
                if metric.replace(name).is_some() {
                    return Err(Reason::SecondName.into());
                }
            } else if next == b'=' {
                let end = self.value(pos)?;
                self.labels.push((name, span(pos + 1, end - 1)));
                next = self.byte(end)?;
                pos = end + 1;
            } else {
                return Err(Reason::Equal.into());
            }
            match next {
                b',' => {}
                b'}' => return Ok(pos),
                _ => return Err(Reason::Comma.into()),
            }
        }
    }

    fn name(&self, pos: usize) -> Result<(Span, usize), LexError> {
        match self.byte(pos)? {
            b'"' => {
                let end = quoted_end(self.text, pos)?;
                if self.metric.is_none() {
                    check_single_line(&self.text[pos..end])?;
                } else {
                    // Prometheus also rejects these names, although not in its parser.
                    check_utf8(&self.text[pos..end], Reason::NameUtf8)?;
                }
                Ok((span(pos + 1, end - 1), end))
            }
            byte if starts_label(byte) => {
                let end = skip_while(self.text, pos, continues_label);
                Ok((span(pos, end), end))
            }
            0 => Err(Reason::Nul.into()),
            _ => Err(Reason::LabelName.into()),
        }
    }

    /// Returns the end of the label value that starts at `pos`.
    fn value(&self, pos: usize) -> Result<usize, LexError> {
        if self.byte(pos)? != b'"' {
            return Err(Reason::LabelValue.into());
        }
        let end = if self.metric.is_some() {
            value_end::<false>(self.text, pos)?
        } else {
            let end = quoted_end(self.text, pos)?;
            check_single_line(&self.text[pos..end])?;
            end
        };
        check_utf8(&self.text[pos..end], Reason::ValueUtf8)?;
        Ok(end)
    }

    fn byte(&self, pos: usize) -> Result<u8, LexError> {
        self.text.get(pos).copied().ok_or(LexError::Incomplete)
    }
}

fn check_single_line(text: &[u8]) -> Result<(), LexError> {
    if text.contains(&b'\n') { Err(Reason::Unterminated.into()) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use model::MetricType;

    use super::*;
    use crate::buffer::LabelBuffer;
    use crate::series::Series;

    fn labels_of(text: &[u8], kind: MetricType) -> Result<Vec<(String, String)>, LexError> {
        let mut spans = Spans::default();
        let mut buffer = LabelBuffer::default();
        assert_eq!(spans.lex_open_metrics(text)?, text.len(), "{:?}", String::from_utf8_lossy(text));
        Series::new(text, &spans, kind).labels(&mut buffer).unwrap();
        Ok(buffer.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    type Case<'a> = (&'a [u8], &'a [(&'a str, &'a str)]);

    #[test]
    fn lexes_all_series_notations() {
        let cases: [Case<'_>; 15] = [
            (b"m", &[("__name__", "m")]),
            (b"a:b_C9", &[("__name__", "a:b_C9")]),
            (b"m{}", &[("__name__", "m")]),
            (b"m{a=\"b\",c=\"d\"}", &[("__name__", "m"), ("a", "b"), ("c", "d")]),
            (b"m{a=\"b\",}", &[("__name__", "m"), ("a", "b")]),
            (b"m{a=\"}{ =,# \"}", &[("__name__", "m"), ("a", "}{ =,# ")]),
            (b"m{a=\"\\\"\\\\\\n\\t\"}", &[("__name__", "m"), ("a", "\"\\\n\\t")]),
            (b"{\"m.n\"}", &[("__name__", "m.n")]),
            (b"{\"m.n\",}", &[("__name__", "m.n")]),
            (b"{\"m.n\",a=\"b\"}", &[("__name__", "m.n"), ("a", "b")]),
            (b"{a=\"b\",\"m\\\"n\"}", &[("__name__", "m\"n"), ("a", "b")]),
            (b"{\"two\nlines\",\"a\nb\"=\"c\"}", &[("__name__", "two\nlines"), ("a\nb", "c")]),
            (b"m{a=\"n\0l\"}", &[("__name__", "m"), ("a", "n\0l")]),
            (b"m{a=\"b\"\0,c=\"d\"}", &[("__name__", "m"), ("a", "b\""), ("c", "d")]),
            (b"m{a=\"b\\\0\"c\"}", &[("__name__", "m"), ("a", "b\\\0\"c")]),
        ];
        for (text, expected) in cases {
            let actual = labels_of(text, MetricType::Unknown).unwrap();
            let actual: Vec<(&str, &str)> =
                actual.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
            assert_eq!(actual, expected, "{:?}", String::from_utf8_lossy(text));
        }
    }

    #[test]
    fn le_and_quantile_are_normalized() {
        let value = |text: &str, kind| labels_of(text.as_bytes(), kind).unwrap().remove(1).1;
        assert_eq!(value(r#"m{le="1"}"#, MetricType::Histogram), "1.0");
        assert_eq!(value(r#"m{le="1"}"#, MetricType::GaugeHistogram), "1");
        assert_eq!(value(r#"m{quantile="1e2"}"#, MetricType::Summary), "100.0");
        assert_eq!(value(r#"m{quantile="1e2"}"#, MetricType::Info), "1e2");
    }

    #[test]
    fn invalid_series_are_rejected_with_reason() {
        let cases: [(&[u8], LexError); 33] = [
            (b"9m", Reason::Start.into()),
            (b" m", Reason::Start.into()),
            (b"", LexError::Incomplete),
            (b"m{", LexError::Incomplete),
            (b"m{a", LexError::Incomplete),
            (b"m{a=", LexError::Incomplete),
            (b"m{a=\"b", LexError::Incomplete),
            (b"m{a=\"b\\", LexError::Incomplete),
            (b"m{a=\"b\\\0", LexError::Incomplete),
            (b"m{a=\"b\"", LexError::Incomplete),
            (b"m{a=\"b\"\0", LexError::Incomplete),
            (b"m{ a=\"b\"}", Reason::LabelName.into()),
            (b"m{a =\"b\"}", Reason::Equal.into()),
            (b"m{a= \"b\"}", Reason::LabelValue.into()),
            (b"m{a=\"b\" }", Reason::Comma.into()),
            (b"m{a=\"b\" c=\"d\"}", Reason::Comma.into()),
            (b"m{a=\"b\"c=\"d\"}", Reason::Comma.into()),
            (b"m{a=\"b\", c=\"d\"}", Reason::LabelName.into()),
            (b"m{a=\"b\",,c=\"d\"}", Reason::LabelName.into()),
            (b"m{,}", Reason::LabelName.into()),
            (b"m{a}", Reason::Equal.into()),
            (b"m{9=\"b\"}", Reason::LabelName.into()),
            (b"m{a:b=\"c\"}", Reason::Equal.into()),
            (b"m{a='c'}", Reason::LabelValue.into()),
            (b"m{a=\"b\nc\"}", Reason::Unterminated.into()),
            (b"m{a=\"b\\\nc\"}", Reason::Unterminated.into()),
            (b"m{a=\"\xff\"}", Reason::ValueUtf8.into()),
            (b"{\"\xff\"}", Reason::NameUtf8.into()),
            (b"{\"m\0\"}", Reason::Nul.into()),
            (b"m{\0a=\"b\"}", Reason::Nul.into()),
            (b"m{a=\0\"b\"}", Reason::LabelValue.into()),
            (b"{a=\"b\"}", Reason::NoName.into()),
            (b"m{\"n\"}", Reason::SecondName.into()),
        ];
        for (text, error) in cases {
            assert_eq!(
                Spans::default().lex_open_metrics(text),
                Err(error),
                "{:?}",
                String::from_utf8_lossy(text)
            );
        }
    }

    #[test]
    fn exemplar_labels_follow_stricter_rules() {
        let mut labels = Vec::new();
        assert_eq!(exemplar_labels(b"}", 0, &mut labels), Ok(1));
        assert_eq!(exemplar_labels(b"a=\"b\",\"c d\"=\"e\",} 1", 0, &mut labels), Ok(17));
        assert_eq!(labels, [(0..1, 3..4), (7..10, 13..14)]);
        let cases: [(&[u8], LexError); 7] = [
            (b"\"m\"}", Reason::Equal.into()),
            (b"\"m\",a=\"b\"}", Reason::Equal.into()),
            (b"\"a\nb\"=\"c\"}", Reason::Unterminated.into()),
            (b"a=\"b\nc\"}", Reason::Unterminated.into()),
            (b"a=\"b\0\"}", Reason::Nul.into()),
            (b"a=\"b\"\0}", Reason::Comma.into()),
            (b"a=\"\xff\"}", Reason::ValueUtf8.into()),
        ];
        for (text, error) in cases {
            assert_eq!(
                exemplar_labels(text, 0, &mut labels),
                Err(error),
                "{:?}",
                String::from_utf8_lossy(text)
            );
        }
    }
}

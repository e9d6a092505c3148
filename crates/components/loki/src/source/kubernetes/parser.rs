//! Parses a kubelet's response for one run of a container.
//!
//! The kubelet joins the records of a line and adds a timestamp to the first one, but applies `sinceTime` to
//! each record (`ReadLogs` in cri-client's `pkg/logs/logs.go`). A response can therefore begin with the rest
//! of an older line. After an error, the kubelet appends its text without a timestamp or a newline.

use stages::rfc3339;

use super::Counters;
use crate::source::remote::{Line, Mark, MarkedLine};

/// How the errors of `ReadLogs` and `GetContainerLogs` begin. This only distinguishes an error from the rest
/// of an older line, when a response consists of nothing else.
const ERROR_PREFIXES: [&str; 3] = ["failed to ", "unable to ", "rpc error: "];
/// The maximum number of characters of a text to report.
const MAX_REPORTED_CHARS: usize = 300;

/// The text after the last newline of a response.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Rest {
    None,
    /// The beginning of a line. An error may be appended to it.
    Unfinished(MarkedLine),
    KubeletError(String),
}

/// How the next part of a split line is handled.
#[derive(Clone, Copy)]
enum Continuation {
    Skip,
    /// It has this time.
    Forward(i64),
}

/// The state of one response.
pub(super) struct LineParser {
    /// The requested start in nanoseconds, or 0.
    since: i64,
    is_at_start: bool,
    continuation: Option<Continuation>,
    /// The time of the first timestamped line, which identifies the run.
    pub first_time: Option<i64>,
    /// The time of the last timestamped line.
    pub newest_time: Option<i64>,
    counters: Counters,
}

/// Splits a text into its timestamp and the remainder.
fn split_timestamp(text: &str) -> Option<(i64, &str)> {
    let (time, rest) = text.split_once(' ').unwrap_or((text, ""));
    Some((rfc3339(time)?, rest))
}

fn marked_line(time: i64, text: &str) -> MarkedLine {
    let line = Line { time, text: text.strip_suffix('\r').unwrap_or(text).to_owned(), stream: 0 };
    let mark = Mark::from(&line);
    (line, mark)
}

fn excerpt(text: &str) -> String {
    text.chars().take(MAX_REPORTED_CHARS).collect()
}

impl LineParser {
    /// Creates a parser for a response from the second `since`.
    pub fn new(since: i64, counters: Counters) -> Self {
        let since = since.saturating_mul(1_000_000_000);
        Self { since, is_at_start: true, continuation: None, first_time: None, newest_time: None, counters }
    }

    /// Parses a line, or a part of one that `is_split`. Returns `None` for the rest of an older line, which
    /// was forwarded before the requested start was reached.
    pub fn parse(&mut self, bytes: &[u8], is_split: bool) -> Option<MarkedLine> {
        let text = String::from_utf8_lossy(bytes);
        let is_at_start = std::mem::take(&mut self.is_at_start);
        let continuation = self.continuation.take();

        let line = match (continuation, split_timestamp(&text)) {
            (Some(Continuation::Skip), _) => None,
            (Some(Continuation::Forward(time)), _) => Some(marked_line(time, &text)),
            (None, parsed) if is_at_start && self.is_older_text(parsed) => None,
            (None, Some((time, rest))) => {
                self.first_time.get_or_insert(time);
                self.newest_time = Some(time);
                Some(marked_line(time, rest))
            }
            (None, None) => Some(self.without_timestamp(&text)),
        };

        if is_split {
            self.counters.split_lines.inc_by(u64::from(continuation.is_none() && line.is_some()));
            let next = line.as_ref().map(|(line, _)| Continuation::Forward(line.time + 1));
            self.continuation = Some(next.unwrap_or(Continuation::Skip));
        }
        line
    }

    fn is_older_text(&self, parsed: Option<(i64, &str)>) -> bool {
        self.since > 0 && parsed.is_none_or(|(time, _)| time < self.since)
    }

    /// Gives a text the time of the line before it. The local time must not become the position.
    fn without_timestamp(&self, text: &str) -> MarkedLine {
        self.counters.untimed_lines.add(1);

        let (line, mark) = marked_line(self.newest_time.unwrap_or(self.since), text);
        (Line { time: self.newest_time.unwrap_or_else(crate::now), ..line }, mark)
    }

    /// Parses the text after the last newline.
    pub fn finish(&mut self, bytes: &[u8]) -> Rest {
        if bytes.is_empty() {
            return Rest::None;
        }
        let text = String::from_utf8_lossy(bytes);
        if self.continuation.is_none() && split_timestamp(&text).is_none() {
            let is_known_error = ERROR_PREFIXES.iter().any(|prefix| text.starts_with(prefix));
            if is_known_error || !self.is_at_start || self.since == 0 {
                return Rest::KubeletError(excerpt(&text));
            }
        }
        self.parse(bytes, false).map_or(Rest::None, Rest::Unfinished)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SECOND: i64 = 1_000_000_000;

    fn parser(since: i64) -> LineParser {
        LineParser::new(since, Counters::detached())
    }

    #[test]
    fn text_without_a_timestamp_is_forwarded_and_counted() {
        let mut parser = parser(0);
        let (first, mark) = parser.parse(b"first", false).unwrap();
        assert_eq!((&*first.text, mark), ("first", Mark::new(0, "first", 0)));
        assert!(first.time > 1_700_000_000 * SECOND);

        parser.parse(b"1970-01-01T00:00:05Z a", false).unwrap();
        assert_eq!(parser.parse(b"b", false), Some(marked_line(5 * SECOND, "b")));
    }

    #[test]
    fn rest_of_an_older_line_is_skipped_with_all_its_parts() {
        for start in ["done", "1970-01-01T00:00:01Z looks like a line"] {
            let mut parser = parser(4);
            assert_eq!(parser.parse(start.as_bytes(), true), None);
            assert_eq!(parser.parse(b"1970-01-01T00:00:09Z more of it", false), None);
            assert_eq!(parser.parse(b"1970-01-01T00:00:05Z a", false), Some(marked_line(5 * SECOND, "a")));
        }
    }

    #[test]
    fn text_after_the_last_newline_is_a_line_an_error_or_old() {
        let error = |text: &str| Rest::KubeletError(text.to_owned());
        assert_eq!(
            parser(4).finish(b"1970-01-01T00:00:05Z a"),
            Rest::Unfinished(marked_line(5 * SECOND, "a"))
        );
        assert_eq!(parser(4).finish(b"done"), Rest::None);
        assert_eq!(parser(4).finish(b"failed to open log file"), error("failed to open log file"));
        assert_eq!(parser(0).finish(b"context cancelled"), error("context cancelled"));
    }

    proptest! {
        #[test]
        fn a_response_from_the_start_loses_no_text(lines in prop::collection::vec(
            (any::<bool>(), "[^\r\n]{0,20}"), 0..20,
        )) {
            let mut parser = parser(0);
            for (has_timestamp, text) in lines {
                let prefix = if has_timestamp { "2026-01-01T00:00:00.000000001Z " } else { "" };
                let (line, _) = parser.parse(format!("{prefix}{text}").as_bytes(), false).unwrap();
                prop_assert_eq!(line.text, text);
            }
        }
    }
}

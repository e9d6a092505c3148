//! Parses the body of a Heroku drain request: octet-counted RFC 5424 messages without structured data
//! (<https://devcenter.heroku.com/articles/log-drains#https-drains>).

use std::borrow::Cow;
use std::ops::Range;

use crate::rfc3339;

/// The most digits that a length prefix may have. Limits on lookahead keep parsing linear.
const MAX_LENGTH_DIGITS: usize = 10;
/// The most digits in the priority or in the version of a header.
const MAX_HEADER_DIGITS: usize = 3;

/// A message of a drain.
#[derive(Debug, PartialEq, Eq)]
pub struct DrainMessage<'a> {
    /// Nanoseconds since the epoch.
    pub time: i64,
    /// The host, the application, the process and the message ID, as they were sent.
    pub header: [&'a str; 4],
    /// The text, including any final newline.
    pub text: Cow<'a, str>,
}

/// The messages of a request.
#[derive(Debug, Default)]
pub struct Drain<'a> {
    /// The valid messages.
    pub messages: Vec<DrainMessage<'a>>,
    /// The number of messages that were skipped because their header is malformed.
    pub invalid_headers: u64,
    /// The number of messages that were skipped because their length prefix is wrong. Adjacent ones cannot be
    /// delimited, and count as one.
    pub wrong_lengths: u64,
}

/// Parses the valid messages of a body. After a wrong length prefix, it continues with the next message whose
/// length is right.
#[must_use]
pub fn parse(body: &[u8]) -> Drain<'_> {
    let mut drain = Drain::default();
    let mut start = 0;
    // The result of the last search. Searching again for each of many invalid frames would be quadratic.
    let mut next_intact = 0;

    while start < body.len() {
        let mut frame = frame_at(body, start);

        // Either this length is wrong, or the next frame is invalid.
        if !frame.as_ref().is_some_and(|frame| is_intact(body, skip_whitespace(body, frame.end))) {
            if next_intact <= start {
                next_intact = find_intact(body, start + count_digits(&body[start..]) + 1);
            }
            frame = frame.filter(|frame| frame.end <= next_intact && may_end_at(body, frame.end));
        }

        let Some(frame) = frame else {
            drain.wrong_lengths += 1;
            start = next_intact;
            continue;
        };

        start = skip_whitespace(body, frame.end);
        match parse_message(&body[frame]) {
            Some(message) => drain.messages.push(message),
            None => drain.invalid_headers += 1,
        }
    }
    drain
}

fn skip_whitespace(body: &[u8], offset: usize) -> usize {
    body.len() - body[offset..].trim_ascii_start().len()
}

fn count_digits(bytes: &[u8]) -> usize {
    bytes.iter().take(MAX_LENGTH_DIGITS).take_while(|byte| byte.is_ascii_digit()).count()
}

/// Returns the bytes after a number of at most `max_digits` digits and its `terminator`.
fn strip_number(bytes: &[u8], max_digits: usize, terminator: u8) -> Option<&[u8]> {
    let digits = count_digits(bytes);
    let rest = bytes[digits..].strip_prefix(&[terminator])?;
    (1..=max_digits).contains(&digits).then_some(rest)
}

/// Returns the location of the message whose length prefix is at `start`, if the body is long enough for it.
fn frame_at(body: &[u8], start: usize) -> Option<Range<usize>> {
    let rest = strip_number(&body[start..], MAX_LENGTH_DIGITS, b' ')?;
    let message_start = body.len() - rest.len();

    let length: usize = std::str::from_utf8(&body[start..message_start - 1]).ok()?.parse().ok()?;
    (length <= rest.len()).then(|| message_start..message_start + length)
}

/// Returns whether the bytes start with `LENGTH <PRI>VERSION `.
fn starts_frame(bytes: &[u8]) -> bool {
    strip_number(bytes, MAX_LENGTH_DIGITS, b' ')
        .and_then(|rest| rest.strip_prefix(b"<"))
        .and_then(|rest| strip_number(rest, MAX_HEADER_DIGITS, b'>'))
        .and_then(|rest| strip_number(rest, MAX_HEADER_DIGITS, b' '))
        .is_some()
}

/// Returns whether the body ends at `offset`, or a line does. Heroku ends each message with a newline.
fn is_line_end(body: &[u8], offset: usize) -> bool {
    body[..offset].ends_with(b"\n") || matches!(body.get(offset), None | Some(b'\n' | b'\r'))
}

/// Returns whether a frame may end at `offset`, if the header of the next one is invalid.
fn may_end_at(body: &[u8], offset: usize) -> bool {
    is_line_end(body, offset) || strip_number(&body[offset..], MAX_LENGTH_DIGITS, b' ').is_some()
}

/// Returns whether the body ends at `start`, or continues with a frame whose start and end both look right.
fn is_intact(body: &[u8], start: usize) -> bool {
    if !starts_frame(&body[start..]) {
        return start == body.len();
    }

    frame_at(body, start).is_some_and(|Range { end, .. }| {
        let rest = &body[end..];
        is_line_end(body, end) || starts_frame(rest.strip_prefix(b" ").unwrap_or(rest))
    })
}

/// Returns the start of the first intact frame at or after `from`, or the length of the body.
fn find_intact(body: &[u8], from: usize) -> usize {
    // A message may end with digits, so every digit can start the next length prefix.
    (from..body.len()).find(|start| is_intact(body, *start)).unwrap_or(body.len())
}

fn split_word(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let end = memchr::memchr(b' ', bytes)?;
    Some((std::str::from_utf8(&bytes[..end]).ok()?, &bytes[end + 1..]))
}

fn parse_message(mut rest: &[u8]) -> Option<DrainMessage<'_>> {
    let mut words = [""; 6];
    for word in &mut words {
        (*word, rest) = split_word(rest)?;
    }
    let [start, time, header @ ..] = words;
    let (priority, version) = start.strip_prefix('<')?.split_once('>')?;
    if priority.parse::<u8>().is_err() || version.parse::<u16>().is_err() {
        return None;
    }
    Some(DrainMessage { time: rfc3339(time)?, header, text: String::from_utf8_lossy(rest) })
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = "<40>1 1970-01-01T00:00:01+00:00 host app web.3 - ";

    fn frame(message: &str) -> String {
        format!("{} {message}", message.len())
    }

    fn texts<'a>(drain: &'a Drain<'_>) -> Vec<&'a str> {
        drain.messages.iter().map(|message| message.text.trim_end()).collect()
    }

    #[test]
    fn messages_need_a_full_header() {
        let valid = frame(&format!("{HEADER}[a] b\n"));
        let body = [frame("<40>1 - a b c d e"), frame("text"), valid].concat();

        let drain = parse(body.as_bytes());
        let expected = DrainMessage {
            time: 1_000_000_000,
            header: ["host", "app", "web.3", "-"],
            text: "[a] b\n".into(),
        };
        assert_eq!((drain.messages, drain.invalid_headers, drain.wrong_lengths), (vec![expected], 2, 0));
    }

    #[test]
    fn message_may_quote_a_frame() {
        let quoted = frame(&format!("{HEADER}inner\n"));
        let body = frame(&format!("{HEADER}{quoted}")).repeat(2);

        assert_eq!(texts(&parse(body.as_bytes())), [quoted.trim_end(); 2]);
    }

    #[test]
    fn wrong_length_costs_only_its_message() {
        for line_end in ["\n", ""] {
            let [first, wrong, second, third] =
                ["first", "status=234", "second", "third"].map(|text| format!("{HEADER}{text}{line_end}"));
            let valid_rest = frame(&second) + &frame(&third);

            // A length that ends exactly where a later message does is valid, and one that omits only the
            // newline is harmless.
            let ends = [0, frame(&second).len(), valid_rest.len()].map(|extra| wrong.len() + extra);
            let is_valid =
                |length: usize| ends.iter().any(|end| (end - line_end.len()..=*end).contains(&length));

            for length in (0..300).filter(|length| !is_valid(*length)) {
                let body = format!("{}{length} {wrong}{valid_rest}", frame(&first));
                let drain = parse(body.as_bytes());

                let mut texts = texts(&drain);
                texts.retain(|text| !"status=234".starts_with(text));
                assert_eq!(texts, ["first", "second", "third"], "{body:?}");
                assert!(drain.wrong_lengths > 0, "{body:?}");
            }
        }
    }

    #[test]
    fn prefix_that_is_not_a_length_costs_only_its_message() {
        let valid = frame(&format!("{HEADER}valid\n"));

        for prefix in ["", "x ", "-1 ", "99999999999999999999 "] {
            let body = format!("{valid}{prefix}{HEADER}invalid\n{valid}");
            let drain = parse(body.as_bytes());
            assert_eq!((texts(&drain), drain.wrong_lengths), (vec!["valid"; 2], 1), "{prefix}");
        }
    }
}

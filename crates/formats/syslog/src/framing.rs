//! Splits a stream into messages, by octet counting or by a delimiter (RFC 6587).

use bytes::{Buf as _, Bytes, BytesMut};

/// Longer messages are split.
pub const MAX_MESSAGE: usize = 1 << 20;

/// What the messages of a stream or datagram contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// Syslog messages, which start with a priority.
    Syslog,
    /// Any text.
    Raw,
}

/// Removes the next message from the buffer, or returns `None` if it is incomplete. `delimiter` is the
/// delimiter of messages without a length prefix.
pub fn next(buffer: &mut BytesMut, delimiter: u8, content: Content) -> Option<Bytes> {
    skip_delimiters(buffer);
    if let Some((header, length)) = length_prefix(buffer, content) {
        let length = length.min(MAX_MESSAGE);
        if buffer.len() < header + length {
            return None;
        }
        buffer.advance(header);
        return Some(buffer.split_to(length).freeze());
    }
    let line_end =
        memchr::memchr(delimiter, buffer).or_else(|| (buffer.len() >= MAX_MESSAGE).then_some(MAX_MESSAGE))?;
    Some(buffer.split_to(line_end).freeze())
}

/// Removes what is left of the previous message's delimiter.
fn skip_delimiters(buffer: &mut BytesMut) {
    while buffer.first().is_some_and(|byte| byte.is_ascii_whitespace() || *byte == 0) {
        buffer.advance(1);
    }
}

/// Drops the octet-counted messages of a stream that exceed a limit, without buffering them.
pub struct LengthLimit {
    max: usize,
    /// The bytes of the current oversized message that have not arrived yet.
    remaining: usize,
}

impl LengthLimit {
    /// Creates a limit of `max` bytes per message.
    pub fn new(max: usize) -> Self {
        Self { max, remaining: 0 }
    }

    /// Removes the incomplete message that fills the buffer and returns its received part. The rest of an
    /// octet-counted message is dropped on arrival, so that the following messages stay intact.
    pub fn take_incomplete(&mut self, buffer: &mut BytesMut, content: Content) -> Bytes {
        if let Some((header, length)) = length_prefix(buffer, content) {
            buffer.advance(header);
            self.remaining = length.saturating_sub(buffer.len());
        }
        std::mem::take(buffer).freeze()
    }

    /// Removes oversized messages from the start of the buffer. Returns the number of newly found ones.
    pub fn drop_oversized(&mut self, buffer: &mut BytesMut) -> u64 {
        let mut dropped = 0;
        loop {
            let available = self.remaining.min(buffer.len());
            buffer.advance(available);
            self.remaining -= available;
            skip_delimiters(buffer);
            match length_prefix(buffer, Content::Syslog) {
                Some((header, length)) if length > self.max => self.remaining = header + length,
                _ => return dropped,
            }
            dropped += 1;
        }
    }
}

/// Splits a datagram into messages, which may be octet-counted. `delimiter` applies to the raw format.
pub fn split_datagram(datagram: &[u8], delimiter: u8, content: Content) -> Vec<&[u8]> {
    if let Some(messages) = split_octet_counted(datagram, content) {
        return messages;
    }
    if content == Content::Syslog {
        return split_at_priorities(datagram).collect();
    }
    let lines = datagram.split(|byte| *byte == delimiter).map(<[u8]>::trim_ascii);
    lines.filter(|line| !line.is_empty()).collect()
}

/// Returns `None` unless octet-counted messages fill the datagram, because text may also start with a number.
fn split_octet_counted(mut datagram: &[u8], content: Content) -> Option<Vec<&[u8]>> {
    let mut messages = Vec::new();
    loop {
        let (header, length) = length_prefix(datagram, content)?;
        let (message, rest) = datagram[header..].split_at_checked(length)?;
        messages.push(message);
        datagram = rest.trim_ascii_start();
        if datagram.is_empty() {
            return Some(messages);
        }
    }
}

/// A datagram should hold one message, but some senders include several lines, each with its own priority.
fn split_at_priorities(datagram: &[u8]) -> impl Iterator<Item = &[u8]> {
    let starts_message = |at: &usize| {
        let digits = datagram[at + 1..].iter().skip(1).take_while(|byte| byte.is_ascii_digit()).count();
        datagram[at + 1..].first() == Some(&b'<')
            && (1..4).contains(&digits)
            && datagram.get(at + 2 + digits) == Some(&b'>')
    };
    let ends = memchr::memchr_iter(b'\n', datagram).filter(starts_message).chain([datagram.len()]);
    let mut start = 0;
    ends.map(move |end| {
        let message = &datagram[start..end];
        start = end + 1;
        message
    })
}

/// Parses a length prefix, and returns its size and value. Unless the format is raw, a priority must follow,
/// because some devices start messages with other numbers.
fn length_prefix(buffer: &[u8], content: Content) -> Option<(usize, usize)> {
    let digits = buffer.iter().take(9).take_while(|byte| byte.is_ascii_digit()).count();
    let next: &[u8] = if content == Content::Raw { b" " } else { b" <" };
    if digits == 0 || !buffer[digits..].starts_with(next) {
        return None;
    }
    let length = std::str::from_utf8(&buffer[..digits]).ok()?.parse().ok()?;
    Some((digits + 1, length))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn octet_counted_and_delimited_framing_can_be_mixed() {
        let mut buffer = BytesMut::from("7 <13>a\nb<13>c d\r\n\0<1>e\n5 <2>f9 <3>");
        let messages: Vec<Bytes> = std::iter::from_fn(|| next(&mut buffer, b'\n', Content::Syslog)).collect();
        assert_eq!(messages, ["<13>a\nb", "<13>c d\r", "<1>e", "<2>f9"].map(Bytes::from));
        assert_eq!(buffer, " <3>".trim());
        assert_eq!(
            next(&mut BytesMut::from(&vec![b'x'; MAX_MESSAGE + 1][..]), b'\n', Content::Syslog)
                .unwrap()
                .len(),
            MAX_MESSAGE
        );
    }

    #[test]
    fn oversized_messages_are_dropped_with_any_chunking() {
        let stream = b"5 <1>ab9 <2>c\n<3>d6 <4>efg<5>delimited\n4 <6>h";
        for size in 1..=stream.len() {
            let (mut limit, mut buffer) = (LengthLimit::new(5), BytesMut::new());
            let (mut messages, mut dropped) = (Vec::new(), 0);
            for chunk in stream.chunks(size) {
                buffer.extend_from_slice(chunk);
                messages.extend(std::iter::from_fn(|| {
                    dropped += limit.drop_oversized(&mut buffer);
                    next(&mut buffer, b'\n', Content::Syslog)
                }));
            }
            assert_eq!(messages, ["<1>ab", "<5>delimited", "<6>h"].map(Bytes::from));
            assert_eq!(dropped, 2);
        }
    }

    #[test]
    fn taking_an_incomplete_message_keeps_the_following_ones_intact() {
        let (mut limit, mut buffer) = (LengthLimit::new(100), BytesMut::from("9 <1>ab"));
        assert_eq!(limit.take_incomplete(&mut buffer, Content::Syslog), Bytes::from("<1>ab"));
        buffer.extend_from_slice(b"cdef4 <2>g");
        assert_eq!(limit.drop_oversized(&mut buffer), 0);
        assert_eq!(next(&mut buffer, b'\n', Content::Syslog), Some(Bytes::from("<2>g")));
    }

    #[test]
    fn datagrams_may_have_several_messages_or_several_lines() {
        let split = |datagram: &str| {
            split_datagram(datagram.as_bytes(), b'\n', Content::Syslog)
                .into_iter()
                .map(|part| String::from_utf8_lossy(part).into_owned())
                .collect::<Vec<_>>()
        };
        assert_eq!(split("<13>a\n<14>b\nc\n<html>"), ["<13>a", "<14>b\nc\n<html>"]);
        assert_eq!(split("a\n"), ["a\n"]);
    }

    #[test]
    fn raw_datagram_is_octet_counted_only_if_the_lengths_match() {
        assert_eq!(split_datagram(b"3 errors found", b'\n', Content::Raw), [&b"3 errors found"[..]]);
        assert_eq!(split_datagram(b"a\nb\0c\0", 0, Content::Raw), [&b"a\nb"[..], &b"c"[..]]);
    }

    proptest! {
        #[test]
        fn messages_are_reassembled_from_any_chunking(texts in proptest::collection::vec("<[0-9]{1,2}>[a-z 0-9]{0,20}", 1..9), size in 1_usize..9, is_octet_counted in any::<bool>()) {
            let stream: String = texts.iter().map(|text| {
                if is_octet_counted { format!("{} {text}", text.len()) } else { format!("{text}\n") }
            }).collect();
            let (mut buffer, mut messages) = (BytesMut::new(), Vec::new());
            for piece in stream.as_bytes().chunks(size) {
                buffer.extend_from_slice(piece);
                messages.extend(std::iter::from_fn(|| next(&mut buffer, b'\n', Content::Syslog)));
            }
            prop_assert_eq!(messages, texts.into_iter().map(Bytes::from).collect::<Vec<_>>());
        }
    }
}

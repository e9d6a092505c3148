//! Normalizes HTTP/1 response heads before hyper parses them.
//!
//! hyper rejects a response whose status line or headers are slightly malformed. Servers are usually tested
//! against Go's client, which tolerates them. This module parses heads like Go's `net/http.ReadResponse` and
//! `net/textproto.Reader` and drops invalid headers. A head that Go also rejects is passed through unchanged,
//! so that hyper reports the error.

use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use hyper::rt::{Read, ReadBuf, ReadBufCursor, Write};

use crate::client::stream::Stream;

/// The prefix of every response.
const MAGIC: &[u8] = b"HTTP/";
/// The read size until the head is complete. Most responses arrive in one read.
const CHUNK_SIZE: usize = 8 << 10;

/// Wraps a connection and normalizes the head of the next response.
pub(crate) struct HeadNormalizer {
    stream: Stream,
    /// The maximum size of a head that is normalized.
    max_head_size: usize,
    /// Whether a header line without a colon fails the response instead of being dropped.
    requires_colons: bool,
    /// Whether a head is expected, as opposed to a body.
    expects_head: bool,
    /// The incomplete head read so far.
    partial_head: Vec<u8>,
    /// The data to pass to hyper. `delivered` is the number of bytes already passed.
    ready: Vec<u8>,
    delivered: usize,
}

impl HeadNormalizer {
    pub(crate) fn new(stream: Stream, max_head_size: usize) -> Self {
        Self {
            stream,
            max_head_size,
            requires_colons: false,
            expects_head: true,
            partial_head: Vec::new(),
            ready: Vec::new(),
            delivered: 0,
        }
    }

    /// Fails a response that has a header line without a colon, as Go does.
    pub(crate) fn requiring_colons(mut self) -> Self {
        self.requires_colons = true;
        self
    }

    /// Returns the connection, unless buffered data remains.
    pub(crate) fn into_stream(self) -> Option<Stream> {
        (self.partial_head.is_empty() && self.delivered == self.ready.len()).then_some(self.stream)
    }

    /// Processes data that arrived while a head was expected.
    fn process(&mut self, chunk: &[u8]) {
        // The blank line may have started in the previous read.
        let mut scanned = self.partial_head.len().saturating_sub(2);
        self.partial_head.extend_from_slice(chunk);
        while self.expects_head {
            let is_http = self.partial_head.starts_with(MAGIC) || MAGIC.starts_with(&self.partial_head);
            let head = match end(&self.partial_head, scanned) {
                None if is_http && self.partial_head.len() <= self.max_head_size => return,
                Some(end) if self.requires_colons && lacks_colon(&self.partial_head[..end]) => None,
                Some(end) if is_http => rewrite_head(&self.partial_head[..end]).map(|head| (head, end)),
                _ => None,
            };
            let Some((head, end)) = head else { break };
            self.ready.extend_from_slice(&head.text);
            self.partial_head.drain(..end);
            // An interim response is followed by another head.
            self.expects_head = head.is_interim;
            scanned = 0;
        }
        self.pass_through();
    }

    /// Passes all further data through unchanged.
    fn pass_through(&mut self) {
        self.expects_head = false;
        self.ready.append(&mut std::mem::take(&mut self.partial_head)); // also frees the buffer
    }
}

/// Returns the offset after the first blank line that starts at or after `from`.
fn end(text: &[u8], from: usize) -> Option<usize> {
    let mut offset = from;
    loop {
        offset += text[offset..].iter().position(|byte| *byte == b'\n')? + 1;
        match &text[offset..] {
            [b'\n', ..] => return Some(offset + 1),
            [b'\r', b'\n', ..] => return Some(offset + 2),
            _ => {}
        }
    }
}

/// Returns whether a head has a header line without a colon, other than the continuation of a folded one.
fn lacks_colon(head: &[u8]) -> bool {
    let mut lines = head.split(|byte| *byte == b'\n').skip(1);
    lines.any(|line| line.first().is_some_and(|first| !first.is_ascii_whitespace()) && !line.contains(&b':'))
}

struct Head {
    text: Vec<u8>,
    /// Whether this is a 1xx response that another response follows.
    is_interim: bool,
}

/// Rewrites a head without the parts that hyper rejects. Returns `None` if the status line is invalid.
fn rewrite_head(head: &[u8]) -> Option<Head> {
    let mut lines =
        head.split(|byte| *byte == b'\n').map(|line| line.strip_suffix(b"\r").unwrap_or(line)).peekable();
    let status = Status::parse(lines.next()?)?;
    let mut text = Vec::with_capacity(head.len() + 64);
    text.extend_from_slice(if status.is_http10 { b"HTTP/1.0 " } else { b"HTTP/1.1 " });
    text.extend_from_slice(status.code);
    text.push(b' ');
    text.extend_from_slice(status.reason);
    text.extend_from_slice(b"\r\n");
    while let Some(line) = lines.next().filter(|line| !line.is_empty()) {
        let header_start = text.len();
        let mut is_valid = write_header_line(line, status.is_http10, &mut text);
        // A folded header continues on lines that start with whitespace.
        while let Some(continuation) = lines.next_if(|line| line.starts_with(b" ") || line.starts_with(b"\t"))
        {
            text.push(b' ');
            text.extend_from_slice(continuation.trim_ascii());
            is_valid &= is_valid_value(continuation);
        }
        if is_valid {
            text.extend_from_slice(b"\r\n");
        } else {
            text.truncate(header_start);
        }
    }
    text.extend_from_slice(b"\r\n");
    Some(Head { text, is_interim: status.code[0] == b'1' && status.code != b"101" })
}

/// Writes the first line of a header and returns whether it is valid.
fn write_header_line(line: &[u8], is_http10: bool, text: &mut Vec<u8>) -> bool {
    let Some(colon) = line.iter().position(|byte| *byte == b':') else { return false };
    let (name, value) = (line[..colon].trim_ascii_end(), &line[colon + 1..]);
    text.extend_from_slice(name);
    text.extend_from_slice(b": ");
    text.extend_from_slice(value.trim_ascii());
    // HTTP/1.0 has no transfer encodings, so Go ignores that header.
    !name.is_empty()
        && name.iter().all(is_token_char)
        && is_valid_value(value)
        && !(is_http10 && name.eq_ignore_ascii_case(b"transfer-encoding"))
}

/// RFC 9110, 5.6.2.
fn is_token_char(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(byte)
}

/// RFC 9110, 5.5.
fn is_valid_value(text: &[u8]) -> bool {
    text.iter().all(|byte| *byte == b'\t' || *byte >= b' ' && *byte != 0x7f)
}

struct Status<'a> {
    /// HTTP/1.0 or older.
    is_http10: bool,
    code: &'a [u8],
    reason: &'a [u8],
}

impl<'a> Status<'a> {
    /// Parses a status line such as `HTTP/1.1 200 OK`, with any version and reason phrase.
    fn parse(line: &'a [u8]) -> Option<Self> {
        let [major @ b'0'..=b'9', b'.', minor @ b'0'..=b'9', b' ', rest @ ..] = line.strip_prefix(MAGIC)?
        else {
            return None;
        };
        let (code, rest) = rest.trim_ascii_start().split_at_checked(3)?;
        let is_code =
            code.iter().all(u8::is_ascii_digit) && code[0] != b'0' && matches!(rest, [] | [b' ', ..]);
        let reason = if is_valid_value(rest) { rest.trim_ascii() } else { b"" };
        is_code.then_some(Self {
            is_http10: *major == b'0' || (*major, *minor) == (b'1', b'0'),
            code,
            reason,
        })
    }
}

impl Read for HeadNormalizer {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        mut buf: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        while this.delivered == this.ready.len() {
            if !this.expects_head {
                return Pin::new(&mut this.stream).poll_read(cx, buf);
            }
            let mut chunk = [MaybeUninit::uninit(); CHUNK_SIZE];
            let mut chunk = ReadBuf::uninit(&mut chunk);
            ready!(Pin::new(&mut this.stream).poll_read(cx, chunk.unfilled()))?;
            if chunk.filled().is_empty() {
                this.pass_through(); // end of stream
                if this.delivered == this.ready.len() {
                    return Poll::Ready(Ok(()));
                }
            } else {
                this.process(chunk.filled());
            }
        }
        let len = buf.remaining().min(this.ready.len() - this.delivered);
        buf.put_slice(&this.ready[this.delivered..this.delivered + len]);
        this.delivered += len;
        if this.delivered == this.ready.len() {
            (this.ready, this.delivered) = (Vec::new(), 0);
        }
        Poll::Ready(Ok(()))
    }
}

impl Write for HeadNormalizer {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Fuzzing entry point for HTTP/1 response heads.
pub fn fuzz(data: &[u8]) {
    if let Some(head) = end(data, 0).and_then(|length| rewrite_head(&data[..length])) {
        assert_eq!(end(&head.text, 0), Some(head.text.len()));
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderName, HeaderValue};
    use proptest::prelude::*;

    use super::*;
    use crate::client::stream::OpenConnections;

    /// Returns the data that is passed to hyper when these chunks arrive.
    fn delivered(chunks: &[&[u8]]) -> Vec<u8> {
        let empty_io = tokio::io::join(tokio::io::empty(), tokio::io::sink());
        let mut normalizer =
            HeadNormalizer::new(Stream::new(Box::new(empty_io), OpenConnections::new(0)), 200);
        for chunk in chunks {
            // As in `poll_read`, data after the last head is not processed.
            if normalizer.expects_head {
                normalizer.process(chunk)
            } else {
                normalizer.ready.extend_from_slice(chunk)
            }
        }
        normalizer.pass_through();
        normalizer.ready
    }

    #[test]
    fn normalizes_only_malformed_parts() {
        for (input, expected) in [
            ("HTTP/1.1 200 OK\r\nA: b\r\n\r\nbody", "HTTP/1.1 200 OK\r\nA: b\r\n\r\nbody"),
            ("HTTP/2.0  404\nA:b\n\nbody", "HTTP/1.1 404 \r\nA: b\r\n\r\nbody"),
            (
                "HTTP/1.1 200 \u{1}\r\nA B: c\r\n d\r\nE : f\r\n\t g \r\n\r\n",
                "HTTP/1.1 200 \r\nE: f g\r\n\r\n",
            ),
            (
                "HTTP/1.0 200 OK\r\nTransfer-encoding: x\r\nno colon\r\n: x\r\nA: \r\n\r\n",
                "HTTP/1.0 200 OK\r\nA: \r\n\r\n",
            ),
            ("HTTP/1.1 103 E\r\n\r\nHTTP/1.1 200\r\n\r\nb", "HTTP/1.1 103 E\r\n\r\nHTTP/1.1 200 \r\n\r\nb"),
            ("HTTP/1.1 101 S\r\n\r\nHTTP/1.1  200\r\n\r\n", "HTTP/1.1 101 S\r\n\r\nHTTP/1.1  200\r\n\r\n"),
        ] {
            assert_eq!(String::from_utf8(delivered(&[input.as_bytes()])).unwrap(), expected);
        }
    }

    #[test]
    fn invalid_heads_pass_through_unchanged() {
        let long = format!("HTTP/1.1 200 OK\r\nA: {}\r\n\r\n", "b".repeat(200));
        for input in [
            "SSH-2.0-x\r\n",
            "http/1.0 200\r\n\r\n",
            "HTTP/1.1 20 OK\r\n\r\n",
            "HTTP/1.1 200OK\r\n\r\n",
            "HTTP/1.1 200 OK\r\nA",
            &long,
        ] {
            assert_eq!(delivered(&[input.as_bytes()]), input.as_bytes(), "{input}");
        }
    }

    proptest! {
        #[test]
        fn output_is_independent_of_chunk_boundaries(response in "HTTP/[12]\\.[01] (103|200)( a)?(\r?\n[AB]?( b)?:?){0,3}\r?\n\r?\n.{0,5}", offset in 0_usize..40) {
            let response = response.as_bytes();
            let (head, tail) = response.split_at(offset.min(response.len()));
            prop_assert_eq!(delivered(&[response]), delivered(&[head, tail]));
            prop_assert_eq!(delivered(&[response]), delivered(&response.chunks(1).collect::<Vec<_>>()));
        }

        #[test]
        fn remaining_headers_are_valid(lines in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..8), 0..6)) {
            let head = [&b"HTTP/1.1 200 OK\n"[..], &lines.join(&b"\n"[..]), b"\n\n"].concat();
            let text = rewrite_head(&head).unwrap().text;
            let text = text.strip_prefix(b"HTTP/1.1 200 OK\r\n").unwrap().strip_suffix(b"\r\n").unwrap();
            for line in text.split_inclusive(|byte| *byte == b'\n') {
                let line = line.strip_suffix(b"\r\n").unwrap();
                let colon = line.iter().position(|byte| *byte == b':').unwrap();
                prop_assert!(HeaderName::from_bytes(&line[..colon]).is_ok() && HeaderValue::from_bytes(&line[colon + 1..]).is_ok());
            }
        }
    }
}

//! Decodes a container's log stream. Each write has a header with its stream and length
//! (<https://docs.docker.com/reference/api/engine/version/v1.47/#tag/Container/operation/ContainerAttach>),
//! except that the log of a container with a terminal is unframed.

use bytes::{Buf as _, Bytes, BytesMut};
use http::{HeaderMap, HeaderValue, header};
use http_body_util::BodyExt as _;
use net::{BodyError, ClassifiedError, ResponseBody};

/// The size of a frame header.
const HEADER_SIZE: usize = 8;
/// Docker splits longer lines into pieces without a newline (`daemon/logger/copier.go`, `defaultBufSize`).
pub const DOCKER_PIECE_BYTES: usize = 16 << 10;
/// The maximum size of a valid frame.
const MAX_FRAME: usize = 4 << 20;
/// The size at which the log of a terminal is cut if it has no boundary of a piece.
const MAX_TERMINAL_PIECE: usize = 1 << 20;
/// More than the length of a timestamp and its space.
const MAX_TIMESTAMP: usize = 40;
/// The stream that carries errors of the engine, such as "Error grabbing logs".
const ERROR_STREAM: u8 = 3;

/// A piece of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogChunk {
    /// Whether the piece was written to standard error.
    pub is_stderr: bool,
    /// A timestamp, a space, and a line or a part of one.
    pub text: Bytes,
}

/// The program that serves the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Product {
    Docker,
    Podman,
    Unknown,
}

impl Product {
    pub fn of(headers: &HeaderMap) -> Self {
        match headers.get(header::SERVER).map(HeaderValue::as_bytes) {
            Some(server) if server.starts_with(b"Docker/") => Self::Docker,
            Some(server) if server.starts_with(b"Libpod/") => Self::Podman,
            _ => Self::Unknown,
        }
    }
}

/// How the pieces of a response are delimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    Frames,
    Terminal,
}

/// A reader for the pieces of a log stream.
pub struct LogStream {
    body: ResponseBody,
    buffer: BytesMut,
    framing: Framing,
    product: Product,
}

impl LogStream {
    pub(crate) fn new(body: ResponseBody, framing: Framing, product: Product) -> Self {
        Self { body, buffer: BytesMut::new(), framing, product }
    }

    /// Whether each piece of a line but the last is known to have [`DOCKER_PIECE_BYTES`].
    #[must_use]
    pub fn has_fixed_pieces(&self) -> bool {
        self.product == Product::Docker
    }

    /// Whether the stream has stopped at an error that the engine has sent.
    #[must_use]
    pub fn has_engine_error(&self) -> bool {
        self.framing == Framing::Frames && self.buffer.first() == Some(&ERROR_STREAM)
    }

    /// Waits for more data and returns all available pieces, or `None` at the end of the log. Cancel-safe.
    ///
    /// # Errors
    /// Returns an error if the connection fails or the data is not a log stream.
    pub async fn next(&mut self) -> Result<Option<Vec<LogChunk>>, ClassifiedError> {
        loop {
            let chunks = match self.framing {
                Framing::Terminal => std::iter::from_fn(|| take_terminal_piece(&mut self.buffer)).collect(),
                Framing::Frames => take_frames(&mut self.buffer)?,
            };
            if !chunks.is_empty() {
                return Ok(Some(chunks));
            }
            match self.body.frame().await {
                None if self.buffer.is_empty() => return Ok(None),
                None if self.framing == Framing::Terminal => {
                    return Ok(Some(vec![LogChunk { is_stderr: false, text: self.buffer.split().freeze() }]));
                }
                None => return Err("the log stream ended in the middle of a frame".into()),
                Some(frame) => {
                    let frame = frame.map_err(|error| {
                        let kind = BodyError::interrupted(&error).kind();
                        kind.error(format!("failed to read the log stream: {error}"))
                    })?;
                    if let Ok(data) = frame.into_data() {
                        self.buffer.extend_from_slice(&data);
                    }
                }
            }
        }
    }
}

/// Removes the first complete piece from the log of a terminal. It ends with a newline, or before the next
/// piece of its line, which repeats the timestamp.
fn take_terminal_piece(buffer: &mut BytesMut) -> Option<LogChunk> {
    let window = &buffer[..buffer.len().min(MAX_TERMINAL_PIECE)];
    let line_end = memchr::memchr(b'\n', window).map(|newline| newline + 1);
    let line = &window[..line_end.unwrap_or(window.len())];
    let timestamp =
        &line[..line.iter().take(MAX_TIMESTAMP).position(|byte| *byte == b' ').map_or(0, |at| at + 1)];

    let shortest = timestamp.len() + DOCKER_PIECE_BYTES;
    let rest = line.get(shortest..).filter(|_| !timestamp.is_empty());
    let next_piece = rest.and_then(|rest| memchr::memmem::find(rest, timestamp)).map(|at| shortest + at);

    let text = match next_piece.or(line_end) {
        Some(end) => buffer.split_to(end),
        None if window.len() < MAX_TERMINAL_PIECE => return None,
        None => {
            let mut rest = BytesMut::from(timestamp);
            rest.extend_from_slice(&buffer.split_off(MAX_TERMINAL_PIECE));
            std::mem::replace(buffer, rest)
        }
    };
    Some(LogChunk { is_stderr: false, text: text.freeze() })
}

/// Removes the complete frames from the buffer and returns them. An error stays in the buffer, and is
/// returned once no frame precedes it.
fn take_frames(buffer: &mut BytesMut) -> Result<Vec<LogChunk>, String> {
    let mut chunks = Vec::new();
    loop {
        match take_frame(buffer) {
            Ok(Some(chunk)) => chunks.push(chunk),
            Err(error) if chunks.is_empty() => return Err(error),
            Ok(None) | Err(_) => return Ok(chunks),
        }
    }
}

fn take_frame(buffer: &mut BytesMut) -> Result<Option<LogChunk>, String> {
    let invalid = || "the response is not a container log stream".to_owned();
    let Some(header) = buffer.first_chunk::<HEADER_SIZE>() else { return Ok(None) };
    let [stream @ 0..=ERROR_STREAM, 0, 0, 0, length @ ..] = *header else { return Err(invalid()) };
    let length = u32::from_be_bytes(length) as usize;
    if length > MAX_FRAME {
        return Err(invalid());
    }

    let Some(text) = buffer.get(HEADER_SIZE..HEADER_SIZE + length) else { return Ok(None) };
    if stream == ERROR_STREAM {
        return Err(String::from_utf8_lossy(text).trim().to_owned());
    }
    buffer.advance(HEADER_SIZE);
    Ok(Some(LogChunk { is_stderr: stream == 2, text: buffer.split_to(length).freeze() }))
}

/// Fuzzing entry point for multiplexed log streams.
pub fn fuzz(data: &[u8]) {
    drop(take_frames(&mut BytesMut::from(data)));
    drop(take_terminal_piece(&mut BytesMut::from(data)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terminal_has_the_same_pieces_however_its_log_arrives() {
        let full = format!("2026-01-01T00:00:00Z {}", "x".repeat(DOCKER_PIECE_BYTES));
        let pieces =
            [&full, &full, "2026-01-01T00:00:00Z end\r\n", "2026-01-01T00:00:01Z 2026-01-01T00:00:01Z \n"];

        for size in [7, 1000, DOCKER_PIECE_BYTES, usize::MAX] {
            let mut buffer = BytesMut::new();
            let mut decoded = Vec::new();
            for data in pieces.concat().as_bytes().chunks(size) {
                buffer.extend_from_slice(data);
                decoded
                    .extend(std::iter::from_fn(|| take_terminal_piece(&mut buffer)).map(|chunk| chunk.text));
            }
            assert_eq!(decoded, pieces, "in parts of {size}");
        }
    }

    #[test]
    fn decodes_frames_split_at_any_offset() {
        let log = b"\x01\0\0\0\0\0\0\x02a\n\x02\0\0\0\0\0\0\x03bc\n";
        for split_offset in 0..log.len() {
            let mut buffer = BytesMut::from(&log[..split_offset]);
            let mut chunks = take_frames(&mut buffer).unwrap();
            buffer.extend_from_slice(&log[split_offset..]);
            chunks.extend(take_frames(&mut buffer).unwrap());
            let decoded: Vec<_> = chunks.iter().map(|chunk| (chunk.is_stderr, &chunk.text[..])).collect();
            assert_eq!(decoded, [(false, &b"a\n"[..]), (true, b"bc\n")], "split at offset {split_offset}");
        }
        assert!(take_frames(&mut BytesMut::from(&b"HTTP/1.1"[..])).is_err());
        let error = take_frames(&mut BytesMut::from(&b"\x03\0\0\0\0\0\0\x04bad\n"[..])).unwrap_err();
        assert_eq!(error, "bad");
    }
}

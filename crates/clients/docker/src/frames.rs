//! Decodes a container's log stream. Each write has a header with its stream and length
//! (<https://docs.docker.com/reference/api/engine/version/v1.47/#tag/Container/operation/ContainerAttach>),
//! except that the log of a container with a terminal is unframed.

use bytes::{Buf as _, Bytes, BytesMut};
use http_body_util::BodyExt as _;
use net::{BodyError, ClassifiedError, ResponseBody};

/// The size of a frame header.
const HEADER_SIZE: usize = 8;
/// The maximum size of a valid frame. The engine splits lines into pieces of 16 KiB.
const MAX_FRAME: usize = 4 << 20;

/// A piece of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogChunk {
    /// Whether the piece was written to standard error.
    pub is_stderr: bool,
    /// The text. For a container without a terminal, this is one line or part of a long line.
    pub text: Bytes,
}

/// A reader for the pieces of a log stream.
pub struct LogStream {
    body: ResponseBody,
    buffer: BytesMut,
    has_terminal: bool,
}

impl LogStream {
    pub(crate) fn new(body: ResponseBody, has_terminal: bool) -> Self {
        Self { body, buffer: BytesMut::new(), has_terminal }
    }

    /// Waits for more data and returns all available pieces, or `None` at the end of the log. Cancel-safe.
    ///
    /// # Errors
    /// Returns an error if the connection fails or the data is not a log stream.
    pub async fn next(&mut self) -> Result<Option<Vec<LogChunk>>, ClassifiedError> {
        loop {
            let chunks = if self.has_terminal {
                take_terminal_output(&mut self.buffer)
            } else {
                take_frames(&mut self.buffer)?
            };
            if !chunks.is_empty() {
                return Ok(Some(chunks));
            }
            match self.body.frame().await {
                None if self.buffer.is_empty() => return Ok(None),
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

/// Empties the buffer of a container with a terminal, whose log has no frames.
fn take_terminal_output(buffer: &mut BytesMut) -> Vec<LogChunk> {
    if buffer.is_empty() {
        return Vec::new();
    }
    vec![LogChunk { is_stderr: false, text: buffer.split().freeze() }]
}

/// Removes the complete frames from the buffer and returns them.
fn take_frames(buffer: &mut BytesMut) -> Result<Vec<LogChunk>, String> {
    let mut chunks = Vec::new();
    while let Some(header) = buffer.first_chunk::<HEADER_SIZE>() {
        let [stream, 0, 0, 0, length @ ..] = *header else {
            return Err("the response is not a container log stream".to_owned());
        };
        let length = u32::from_be_bytes(length) as usize;
        if stream > 3 || length > MAX_FRAME {
            return Err("the response is not a container log stream".to_owned());
        }
        if buffer.len() < HEADER_SIZE + length {
            break;
        }
        buffer.advance(HEADER_SIZE);
        if stream == 3 {
            // Stream 3 carries errors of the engine, such as "error from daemon in stream: Error grabbing
            // logs".
            return Err(String::from_utf8_lossy(&buffer.split_to(length)).trim().to_owned());
        }
        chunks.push(LogChunk { is_stderr: stream == 2, text: buffer.split_to(length).freeze() });
    }
    Ok(chunks)
}

/// Fuzzing entry point for multiplexed log streams.
pub fn fuzz(data: &[u8]) {
    drop(take_frames(&mut BytesMut::from(data)));
}

#[cfg(test)]
mod tests {
    use super::*;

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

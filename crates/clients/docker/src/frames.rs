//! Decodes a container's log stream. Each write has a header with its stream and length
//! (<https://docs.docker.com/reference/api/engine/version/v1.47/#tag/Container/operation/ContainerAttach>),
//! except that the log of a container with a terminal is unframed.

use bytes::{Buf as _, Bytes, BytesMut};
use http_body_util::BodyExt as _;
use net::AnswerBody;

/// The size of a frame header.
const HEAD: usize = 8;
/// The maximum size of a valid frame. The engine splits lines into pieces of 16 KiB.
const MAX_FRAME: usize = 4 << 20;

/// A piece of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// Whether the piece was written to standard error.
    pub is_error: bool,
    /// The text. For a container without a terminal, this is one line or part of a long line.
    pub text: Bytes,
}

/// A reader for the pieces of a log stream.
pub struct Frames {
    body: AnswerBody,
    unread: BytesMut,
    has_terminal: bool,
}

impl Frames {
    pub(crate) fn new(body: AnswerBody, has_terminal: bool) -> Self {
        Self { body, unread: BytesMut::new(), has_terminal }
    }

    /// Waits for more data and returns all available pieces, or `None` at the end of the log. Cancel-safe.
    ///
    /// # Errors
    /// Returns an error if the connection fails or the data is not a log stream.
    pub async fn next(&mut self) -> Result<Option<Vec<Piece>>, String> {
        loop {
            let pieces = take(&mut self.unread, self.has_terminal)?;
            if !pieces.is_empty() {
                return Ok(Some(pieces));
            }
            match self.body.frame().await {
                None if self.unread.is_empty() => return Ok(None),
                None => return Err("the log stream ended in the middle of a frame".to_owned()),
                Some(frame) => {
                    let frame = frame.map_err(|error| format!("failed to read the log stream: {error}"))?;
                    if let Ok(data) = frame.into_data() {
                        self.unread.extend_from_slice(&data);
                    }
                }
            }
        }
    }
}

/// Removes the complete pieces from the buffer and returns them.
fn take(unread: &mut BytesMut, has_terminal: bool) -> Result<Vec<Piece>, String> {
    let mut pieces = Vec::new();
    if has_terminal {
        if !unread.is_empty() {
            pieces.push(Piece { is_error: false, text: unread.split().freeze() });
        }
        return Ok(pieces);
    }
    while let Some(head) = unread.first_chunk::<HEAD>() {
        let [stream, 0, 0, 0, length @ ..] = *head else {
            return Err("the response is not a container log stream".to_owned());
        };
        let length = u32::from_be_bytes(length) as usize;
        if stream > 3 || length > MAX_FRAME {
            return Err("the response is not a container log stream".to_owned());
        }
        if unread.len() < HEAD + length {
            break;
        }
        unread.advance(HEAD);
        if stream == 3 {
            // Stream 3 carries errors of the engine, such as "error from daemon in stream: Error grabbing
            // logs".
            return Err(String::from_utf8_lossy(&unread.split_to(length)).trim().to_owned());
        }
        pieces.push(Piece { is_error: stream == 2, text: unread.split_to(length).freeze() });
    }
    Ok(pieces)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_frames_split_at_any_offset() {
        let log = b"\x01\0\0\0\0\0\0\x02a\n\x02\0\0\0\0\0\0\x03bc\n";
        for cut in 0..log.len() {
            let mut unread = BytesMut::from(&log[..cut]);
            let mut pieces = take(&mut unread, false).unwrap();
            unread.extend_from_slice(&log[cut..]);
            pieces.extend(take(&mut unread, false).unwrap());
            let shown: Vec<_> = pieces.iter().map(|piece| (piece.is_error, &piece.text[..])).collect();
            assert_eq!(shown, [(false, &b"a\n"[..]), (true, b"bc\n")], "cut at {cut}");
        }
        assert!(take(&mut BytesMut::from(&b"HTTP/1.1"[..]), false).is_err());
        let error = take(&mut BytesMut::from(&b"\x03\0\0\0\0\0\0\x04bad\n"[..]), false).unwrap_err();
        assert_eq!(error, "bad");
    }
}

//! Reads the frames of the protocol. `lsp_server` can do that too, but it allocates whatever length a frame
//! declares, and its errors quote the payload, which can contain secrets.

use std::io::{self, BufRead, Read as _};
use std::sync::mpsc::SyncSender;

use lsp_server::Message;

/// The maximum size of a message. The largest document fits even with every character escaped.
const MAX_MESSAGE_BYTES: u64 = 16 << 20;

/// The maximum size of the headers of a message, which has at most two short ones.
const MAX_HEADER_BYTES: u64 = 4096;

/// What the client sent.
pub(crate) enum Frame {
    Message(Message),
    /// A message that is too large or is not JSON-RPC. It was skipped.
    Unreadable,
}

/// Sends the frames of `input` until it ends or fails, or until the receiver is dropped.
pub(crate) fn forward(input: &mut dyn BufRead, sender: &SyncSender<io::Result<Frame>>) {
    while let Some(frame) = read_frame(input).transpose() {
        let is_broken = frame.is_err();
        if sender.send(frame).is_err() || is_broken {
            return;
        }
    }
}

/// Returns the next frame, or `None` at the end of the input.
fn read_frame(input: &mut dyn BufRead) -> io::Result<Option<Frame>> {
    let Some(length) = read_content_length(input)? else { return Ok(None) };
    let mut content = input.take(length);

    if length > MAX_MESSAGE_BYTES {
        io::copy(&mut content, &mut io::sink())?;
        return Ok(Some(Frame::Unreadable));
    }

    let mut bytes = Vec::new();
    content.read_to_end(&mut bytes)?;
    Ok(Some(serde_json::from_slice(&bytes).map_or(Frame::Unreadable, Frame::Message)))
}

fn read_content_length(input: &mut dyn BufRead) -> io::Result<Option<u64>> {
    if input.fill_buf()?.is_empty() {
        return Ok(None);
    }

    let mut length = None;
    for line in input.take(MAX_HEADER_BYTES).lines() {
        let line = line?;
        match line.split_once(':') {
            Some((name, value)) if name.eq_ignore_ascii_case("Content-Length") => {
                length = value.trim().parse().ok();
            }
            Some(_) => {}
            None if line.is_empty() && length.is_some() => return Ok(length),
            None => break,
        }
    }

    let message = "expected a Content-Length header; this command is meant to be started by an editor";
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
}

//! Reads a streaming body line by line.

use std::time::Duration;

use bytes::BytesMut;
use http_body_util::BodyExt as _;
use net::ResponseBody;
use tokio::time::{Instant, timeout_at};

use crate::api::MAX_OBJECT;

/// How a body ended.
pub enum StreamEnd {
    /// The server ended it.
    Closed,
    /// The connection broke.
    Disconnected,
    /// A line is longer than any object.
    TooLong,
    /// The deadline has passed.
    TimedOut,
}

/// The lines of a watch, or of a log.
pub struct Lines {
    body: ResponseBody,
    buffer: BytesMut,
    /// The length of the prefix of `buffer` that is known to have no newline.
    searched: usize,
    deadline: Instant,
    /// The length at which a line is split. With `None`, an overlong line is an error.
    split_length: Option<usize>,
    is_split: bool,
}

impl Lines {
    /// Creates a reader that ends after `duration`, because a dead connection is not always detected.
    pub fn new(body: ResponseBody, duration: Duration) -> Self {
        let deadline = Instant::now() + duration;
        Self { body, buffer: BytesMut::new(), searched: 0, deadline, split_length: None, is_split: false }
    }

    /// Configures the reader for arbitrary text: longer lines are split at `length`.
    #[must_use]
    pub fn split_at(self, length: usize) -> Self {
        Self { split_length: Some(length), ..self }
    }

    /// Returns whether the last line was split and continues in the next one.
    #[must_use]
    pub fn is_split(&self) -> bool {
        self.is_split
    }

    /// Removes the text after the last newline of a body that has ended.
    pub fn take_rest(&mut self) -> BytesMut {
        self.searched = 0;
        self.buffer.split()
    }

    /// Returns a line that is already buffered.
    pub fn next_buffered(&mut self) -> Option<BytesMut> {
        let newline = memchr::memchr(b'\n', &self.buffer[self.searched..]);
        let end = newline.map_or(self.buffer.len(), |newline| self.searched + newline);
        // Split at a fixed position regardless of framing, because callers count the parts.
        self.is_split = self.split_length.is_some_and(|split_length| end >= split_length);
        if let Some(split_length) = self.split_length.filter(|_| self.is_split) {
            self.searched = 0;
            return Some(self.buffer.split_to(split_length));
        }
        if newline.is_none() {
            self.searched = end;
            return None;
        }
        let mut line = self.buffer.split_to(end + 1);
        line.truncate(line.len() - 1);
        self.searched = 0;
        Some(line)
    }

    /// Waits for the next line, and returns it without its newline. Cancel-safe.
    ///
    /// # Errors
    /// Returns the reason if there are no more lines.
    pub async fn next(&mut self) -> Result<BytesMut, StreamEnd> {
        loop {
            if let Some(line) = self.next_buffered() {
                return Ok(line);
            }
            if self.buffer.len() > MAX_OBJECT {
                return Err(StreamEnd::TooLong);
            }
            let frame = match timeout_at(self.deadline, self.body.frame()).await {
                Ok(Some(Ok(frame))) => frame,
                Ok(None) => return Err(StreamEnd::Closed),
                Err(_) => return Err(StreamEnd::TimedOut),
                Ok(Some(Err(_))) => return Err(StreamEnd::Disconnected),
            };
            if let Ok(data) = frame.into_data() {
                self.buffer.extend_from_slice(&data);
            }
        }
    }
}

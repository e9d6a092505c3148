//! Reads a streaming body line by line.

use std::time::Duration;

use bytes::BytesMut;
use http_body_util::BodyExt as _;
use net::AnswerBody;
use tokio::time::{Instant, timeout_at};

use crate::api::MAX_OBJECT;

/// How a body ended.
pub enum End {
    /// The server ended it.
    Over,
    /// The connection broke.
    Broken,
    /// A line is longer than any object.
    TooLong,
    /// The deadline has passed.
    Late,
}

/// The lines of a watch, or of a log.
pub struct Lines {
    body: AnswerBody,
    unread: BytesMut,
    /// The length of the prefix of `unread` that is known to have no newline.
    searched: usize,
    ends_at: Instant,
    /// The length at which a line is split. With `None`, an overlong line is an error.
    cut: Option<usize>,
    is_cut: bool,
}

impl Lines {
    /// Creates a reader that ends after `lasts`, because a dead connection is not always detected.
    pub fn new(body: AnswerBody, lasts: Duration) -> Self {
        let ends_at = Instant::now() + lasts;
        Self { body, unread: BytesMut::new(), searched: 0, ends_at, cut: None, is_cut: false }
    }

    /// Configures the reader for arbitrary text: longer lines are split at `length`, and the last line may be
    /// unterminated.
    #[must_use]
    pub fn cut_at(self, length: usize) -> Self {
        Self { cut: Some(length), ..self }
    }

    /// Returns whether the last line was split and continues in the next one.
    #[must_use]
    pub fn is_cut(&self) -> bool {
        self.is_cut
    }

    /// Returns a line that is already buffered.
    pub fn ready(&mut self) -> Option<BytesMut> {
        let at = self.unread[self.searched..].iter().position(|byte| *byte == b'\n');
        let end = at.map_or(self.unread.len(), |at| self.searched + at);
        // Split at a fixed position regardless of framing, because callers count the parts.
        self.is_cut = self.cut.is_some_and(|cut| end >= cut);
        if let Some(cut) = self.cut.filter(|_| self.is_cut) {
            self.searched = 0;
            return Some(self.unread.split_to(cut));
        }
        if at.is_none() {
            self.searched = end;
            return None;
        }
        let mut line = self.unread.split_to(end + 1);
        line.truncate(line.len() - 1);
        self.searched = 0;
        Some(line)
    }

    /// Waits for the next line, and returns it without its newline. Cancel-safe.
    ///
    /// # Errors
    /// Returns the reason if there are no more lines.
    pub async fn next(&mut self) -> Result<BytesMut, End> {
        loop {
            if let Some(line) = self.ready() {
                return Ok(line);
            }
            if self.unread.len() > MAX_OBJECT {
                return Err(End::TooLong);
            }
            let frame = match timeout_at(self.ends_at, self.body.frame()).await {
                Ok(Some(Ok(frame))) => frame,
                Ok(None) if self.cut.is_some() && !self.unread.is_empty() => {
                    self.searched = 0;
                    return Ok(self.unread.split());
                }
                Ok(None) => return Err(End::Over),
                Err(_) => return Err(End::Late),
                Ok(Some(Err(_))) => return Err(End::Broken),
            };
            if let Ok(data) = frame.into_data() {
                self.unread.extend_from_slice(&data);
            }
        }
    }
}

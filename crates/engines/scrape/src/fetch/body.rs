//! Reads the body of a response within the scrape timeout.
//!
//! As in Prometheus, the timeout limits the wait for the target and not the parsing. The body is parsed while
//! it arrives, so a plain deadline would report a healthy target as down on a node that lacks CPU time.

use std::time::Duration;

use bytes::Bytes;
use http_body::Body;
use http_body_util::BodyExt as _;
use tokio::time::{Instant, timeout, timeout_at};

use super::error::ScrapeError;

/// The maximum bytes of an unwanted body to drain for connection reuse. A longer body closes the connection.
const MAX_DRAIN_BYTES: usize = 64 << 10;
/// The time limit for draining, so that a failed scrape does not last until its timeout.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(20);

/// A body whose timeout runs only while the scrape waits for data.
pub(super) struct TimedBody<B> {
    body: B,
    scrape_timeout: Duration,
    /// Moves by the time that the scrape spends between reads.
    deadline: Instant,
    last_read_at: Instant,
}

impl<B> TimedBody<B>
where
    B: Body<Data = Bytes> + Unpin,
    B::Error: std::fmt::Display,
{
    /// Wraps the body of a response whose timeout ends at `deadline`.
    pub(super) fn new(body: B, scrape_timeout: Duration, deadline: Instant) -> Self {
        Self { body, scrape_timeout, deadline, last_read_at: Instant::now() }
    }

    /// Returns the next data, or `None` at the end of the body.
    pub(super) async fn next_chunk(&mut self) -> Result<Option<Bytes>, ScrapeError> {
        self.deadline += self.last_read_at.elapsed();
        let chunk = timeout_at(self.deadline, self.next_data()).await;
        self.last_read_at = Instant::now();

        let after = self.scrape_timeout;
        chunk.map_err(|_| ScrapeError::Timeout { after, deadline: self.deadline, response_started: true })?
    }

    /// Reads the rest of a short body.
    pub(super) async fn drain(&mut self) {
        let rest = async {
            let mut drained = 0;
            while drained <= MAX_DRAIN_BYTES
                && let Ok(Some(data)) = self.next_data().await
            {
                drained += data.len();
            }
        };
        let _ = timeout(DRAIN_TIMEOUT, rest).await;
    }

    async fn next_data(&mut self) -> Result<Option<Bytes>, ScrapeError> {
        while let Some(frame) = self.body.frame().await {
            let frame = frame.map_err(|error| ScrapeError::BodyRead(error.to_string().into()))?;

            // Other frames are trailers, which are ignored.
            if let Ok(data) = frame.into_data() {
                return Ok(Some(data));
            }
        }
        Ok(None)
    }
}

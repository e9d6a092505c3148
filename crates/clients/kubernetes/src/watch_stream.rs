//! One watch request, and the detection of a watch that has stalled.
//!
//! Silence alone is no failure, because a server sends no bookmarks for events or for a resource that does
//! not change. Pings prove nothing either, because a proxy can respond to them. However, a working server
//! ends each watch at the requested time.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use net::ErrorKind;
use tokio::time::Instant;

use crate::api::Api;
use crate::error::RequestError;
use crate::lines::{Lines, StreamEnd};
use crate::object::Resource;
use crate::watches::Query;

/// The range of watch durations in seconds, which bounds how long a stall goes unnoticed. It is randomized,
/// so that the nodes of a cluster do not reconnect simultaneously.
const WATCH_SECONDS: std::ops::Range<u64> = 120..180;
/// The grace period after a watch's timeout. A watch that is still open and silent by then has stalled.
const WATCH_GRACE: Duration = Duration::from_secs(30);

/// How a watch ended.
pub(crate) enum WatchEnd {
    /// The server ended it, or it was open for most of its duration.
    Completed,
    /// The connection broke early.
    Interrupted,
    /// It has stalled, or an event cannot be read.
    Failed(RequestError),
}

/// The events of one watch, as lines of JSON.
pub(crate) struct WatchStream {
    api: Arc<Api>,
    resource: Resource,
    lines: Lines,
    /// When half of the requested duration has passed.
    midpoint: Instant,
    last_line_at: Instant,
}

impl WatchStream {
    /// Watches the changes after `version`. Without one, the watch begins with the existing objects.
    pub(crate) async fn open(
        api: &Arc<Api>,
        query: &Query,
        resource: Resource,
        version: Option<&str>,
    ) -> Result<Self, RequestError> {
        let duration = Duration::from_secs(rand::random_range(WATCH_SECONDS));
        let seconds = duration.as_secs().to_string();
        let mut parameters =
            vec![("watch", "1"), ("allowWatchBookmarks", "true"), ("timeoutSeconds", &seconds)];
        match version {
            Some(version) => parameters.push(("resourceVersion", version)),
            None => {
                parameters.extend([("sendInitialEvents", "true"), ("resourceVersionMatch", "NotOlderThan")]);
            }
        }

        let response = query.send(api, resource, parameters, "PartialObjectMetadata").await?;
        let now = Instant::now();
        Ok(Self {
            api: api.clone(),
            resource,
            lines: Lines::new(response.into_body(), duration + WATCH_GRACE),
            midpoint: now + duration / 2,
            last_line_at: now,
        })
    }

    /// Returns an event that is already buffered.
    pub(crate) fn next_buffered(&mut self) -> Option<BytesMut> {
        self.lines.next_buffered()
    }

    /// Waits for the next event. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<BytesMut, WatchEnd> {
        match self.lines.next().await {
            Ok(line) => {
                self.last_line_at = Instant::now();
                Ok(line)
            }
            Err(StreamEnd::TooLong) => {
                Err(WatchEnd::Failed(RequestError::new("a watch event exceeds the maximum object size")))
            }
            Err(StreamEnd::TimedOut) if self.last_line_at.elapsed() >= WATCH_GRACE => {
                Err(WatchEnd::Failed(self.report_stall()))
            }
            Err(StreamEnd::Disconnected) if Instant::now() < self.midpoint => Err(WatchEnd::Interrupted),
            // A slow consumer can still be receiving events after the grace period.
            Err(StreamEnd::Closed | StreamEnd::Disconnected | StreamEnd::TimedOut) => {
                Err(WatchEnd::Completed)
            }
        }
    }

    fn report_stall(&self) -> RequestError {
        // Another watch on the same connection would reach the same proxy or server.
        self.api.retire_connections();

        let silent_seconds = self.last_line_at.elapsed().as_secs();
        tracing::warn!(
            resource = self.resource.plural,
            silent_seconds,
            "Kubernetes watch stalled; reconnecting"
        );

        RequestError::classified(ErrorKind::Timeout.error(format!(
            "the watch received nothing for {silent_seconds} s; check the API server and any proxy in front of it"
        )))
    }
}

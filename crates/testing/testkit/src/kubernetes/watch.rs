//! Streams the changes of a watch as JSON lines.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use http::{Response, header};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use super::Shared;
use super::request::Query;
use super::response::{ApiError, ApiResponse, partial};
use super::selector::matches_selectors;
use super::store::Change;

/// The filter and progress of a watch.
pub(super) struct Watch {
    pub shared: Arc<Shared>,
    pub query: Query,
    pub kind: String,
    pub api_version: String,
    /// The first part of the store key.
    pub resource: String,
    pub namespace: String,
    pub revision: u64,
    pub ends_at: Instant,
    /// The data to send before any change.
    pub initial_lines: Vec<u8>,
    /// When to send the bookmark that ends the initial events, if it is still pending.
    pub complete_at: Option<Instant>,
}

impl Watch {
    pub fn into_response(self) -> ApiResponse {
        let lines = stream::unfold(Some(self), |watch| async {
            let mut watch = watch?;
            let lines = watch.next().await?;
            let is_finished = watch.query.contains_error_event(&lines);
            Some((Ok::<_, Infallible>(Frame::data(Bytes::from(lines))), (!is_finished).then_some(watch)))
        });
        let builder = Response::builder().header(header::CONTENT_TYPE, "application/json");
        builder.body(StreamBody::new(lines).boxed_unsync()).unwrap()
    }

    /// The next lines; `None` when the watch ends.
    async fn next(&mut self) -> Option<Vec<u8>> {
        if !self.initial_lines.is_empty() {
            return Some(std::mem::take(&mut self.initial_lines));
        }
        let mut changed = self.shared.changed.subscribe();
        loop {
            let bookmark_interval = self.shared.faults.lock().bookmark_interval;
            let lines = self.lines();
            if !lines.is_empty() {
                return Some(lines);
            }
            let complete_at = self.complete_at.unwrap_or(self.ends_at);
            tokio::select! {
                () = sleep_until(complete_at), if self.complete_at.is_some() => {
                    self.complete_at = None;
                    let ends_initial_events = self.shared.faults.lock().marks_initial_events_end;
                    return Some(self.bookmark(ends_initial_events));
                }
                () = sleep_until(self.ends_at) => return None,
                () = tokio::time::sleep(bookmark_interval), if self.query.bookmarks => return Some(self.bookmark(false)),
                changed = changed.changed() => changed.ok()?,
            }
        }
    }

    fn lines(&mut self) -> Vec<u8> {
        let store = self.shared.store.lock();
        let Some(changes) = store.changes_since(self.revision) else {
            let expired =
                ApiError::new(410, "Expired", format!("too old resource version: {}", self.revision));
            return error_line(&expired);
        };
        let events: Vec<u8> = changes.flat_map(|change| self.event_for_change(change)).flatten().collect();
        self.revision = store.revision;
        events
    }

    /// Converts a change to an event for this watch. An object that no longer matches is reported as deleted.
    fn event_for_change(&self, change: &Change) -> Option<Vec<u8>> {
        if change.resource != self.resource {
            return None;
        }
        let matching = |object: &Option<Arc<Value>>| {
            let object = object.clone()?;
            let is_in_namespace =
                self.namespace.is_empty() || object["metadata"]["namespace"] == *self.namespace;
            (is_in_namespace
                && matches_selectors(&object, &self.query.labels, &self.query.fields).unwrap_or(false))
            .then_some(object)
        };
        match (matching(&change.before), matching(&change.after)) {
            (None, None) => None,
            (None, Some(after)) => Some(self.event("ADDED", &after)),
            (Some(_), Some(after)) => Some(self.event("MODIFIED", &after)),
            (Some(before), None) => {
                let mut last = (*before).clone();
                last["metadata"]["resourceVersion"] = json!(change.revision.to_string());
                Some(self.event("DELETED", &last))
            }
        }
    }

    pub fn event(&self, event: &str, object: &Value) -> Vec<u8> {
        if self.query.only_metadata { line(event, &partial(object)) } else { line(event, object) }
    }

    pub fn bookmark(&self, ends_initial_events: bool) -> Vec<u8> {
        let mut metadata = json!({"resourceVersion": self.revision.to_string(), "creationTimestamp": null});
        if ends_initial_events {
            metadata["annotations"] = json!({"k8s.io/initial-events-end": "true"});
        }
        line("BOOKMARK", &json!({"kind": self.kind, "apiVersion": self.api_version, "metadata": metadata}))
    }
}

/// The event that ends a watch.
pub(super) fn error_line(error: &ApiError) -> Vec<u8> {
    line("ERROR", &error.status())
}

fn line(event: &str, object: &Value) -> Vec<u8> {
    let mut line = json!({"type": event, "object": object}).to_string().into_bytes();
    line.push(b'\n');
    line
}

/// The duration of a watch that specifies no timeout.
pub(super) const DEFAULT_WATCH_TIMEOUT: Duration = Duration::from_secs(1800);

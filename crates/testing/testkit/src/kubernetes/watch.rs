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
use super::answer::{Answer, Refusal, partial};
use super::request::Query;
use super::selector::fits;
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
    pub first: Vec<u8>,
    /// When to send the bookmark that ends the initial events, if it is still pending.
    pub complete_at: Option<Instant>,
}

impl Watch {
    pub fn answer(self) -> Answer {
        let lines = stream::unfold(Some(self), |watch| async {
            let mut watch = watch?;
            let lines = watch.next().await?;
            let is_over = watch.query.is_over(&lines);
            Some((Ok::<_, Infallible>(Frame::data(Bytes::from(lines))), (!is_over).then_some(watch)))
        });
        let answer = Response::builder().header(header::CONTENT_TYPE, "application/json");
        answer.body(StreamBody::new(lines).boxed_unsync()).unwrap()
    }

    /// The next lines; `None` when the watch ends.
    async fn next(&mut self) -> Option<Vec<u8>> {
        if !self.first.is_empty() {
            return Some(std::mem::take(&mut self.first));
        }
        let mut changed = self.shared.changed.subscribe();
        loop {
            let bookmarks = self.shared.faults.lock().bookmark_every;
            let lines = self.lines();
            if !lines.is_empty() {
                return Some(lines);
            }
            let complete_at = self.complete_at.unwrap_or(self.ends_at);
            tokio::select! {
                () = sleep_until(complete_at), if self.complete_at.is_some() => {
                    self.complete_at = None;
                    let completes = self.shared.faults.lock().completes;
                    return Some(self.bookmark(completes));
                }
                () = sleep_until(self.ends_at) => return None,
                () = tokio::time::sleep(bookmarks), if self.query.bookmarks => return Some(self.bookmark(false)),
                changed = changed.changed() => changed.ok()?,
            }
        }
    }

    fn lines(&mut self) -> Vec<u8> {
        let store = self.shared.store.lock();
        let Some(changes) = store.since(self.revision) else {
            let gone = Refusal::new(410, "Expired", format!("too old resource version: {}", self.revision));
            return error_line(&gone);
        };
        let told: Vec<u8> = changes.flat_map(|change| self.line_of(change)).flatten().collect();
        self.revision = store.revision;
        told
    }

    /// Converts a change to an event for this watch. An object that no longer matches is reported as deleted.
    fn line_of(&self, change: &Change) -> Option<Vec<u8>> {
        if change.resource != self.resource {
            return None;
        }
        let fitting = |object: &Option<Arc<Value>>| {
            let object = object.clone()?;
            let is_here = self.namespace.is_empty() || object["metadata"]["namespace"] == *self.namespace;
            (is_here && fits(&object, &self.query.labels, &self.query.fields).unwrap_or(false))
                .then_some(object)
        };
        match (fitting(&change.before), fitting(&change.after)) {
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
pub(super) fn error_line(refusal: &Refusal) -> Vec<u8> {
    line("ERROR", &refusal.status())
}

fn line(event: &str, object: &Value) -> Vec<u8> {
    let mut line = json!({"type": event, "object": object}).to_string().into_bytes();
    line.push(b'\n');
    line
}

/// The duration of a watch that specifies no timeout.
pub(super) const USUAL: Duration = Duration::from_secs(1800);

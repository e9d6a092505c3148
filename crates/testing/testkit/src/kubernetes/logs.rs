//! Serves container logs, as `kubectl logs -f` requests them.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream;
use http::{Response, Uri};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;

use super::Shared;
use super::request::Path;
use super::response::{ApiError, ApiResponse};

/// Namespace, pod and container.
pub(super) type Container = (String, String, String);

/// Lines with their times, and whether the container has ended.
#[derive(Default)]
pub(super) struct Log {
    lines: Vec<(jiff::Timestamp, String)>,
    has_ended: bool,
}

pub(super) type Logs = HashMap<Container, Log>;

impl Log {
    pub fn write(&mut self, line: &str) {
        self.lines.push((jiff::Timestamp::now(), line.to_owned()));
    }

    pub fn end(&mut self) {
        self.has_ended = true;
    }
}

pub(super) fn handle(shared: &Arc<Shared>, path: &Path, uri: &Uri) -> Result<ApiResponse, ApiError> {
    let query: HashMap<String, String> =
        url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()).into_owned().collect();
    let parameter = |name: &str| query.get(name).cloned().unwrap_or_default();
    let since = parameter("sinceTime").parse::<jiff::Timestamp>().ok();
    let container = (path.namespace.clone(), path.name.clone(), parameter("container"));
    if !shared.logs.lock().contains_key(&container) {
        let message = format!(
            "container {:?} in pod {:?} is waiting to start: ContainerCreating",
            container.2, container.1
        );
        return Err(ApiError::new(400, "BadRequest", message));
    }
    let follows = parameter("follow") == "true";
    let state = Some((shared.clone(), container, 0));
    let lines = stream::unfold(state, move |state| async move {
        let (shared, container, mut sent) = state?;
        let mut changed = shared.changed.subscribe();
        loop {
            let mut text = String::new();
            let has_ended;
            {
                let logs = shared.logs.lock();
                let log = logs.get(&container)?;
                has_ended = log.has_ended;
                for (time, line) in &log.lines[sent..] {
                    if since.is_none_or(|since| time.as_second() >= since.as_second()) {
                        text.push_str(&format!("{time} {line}\n"));
                    }
                }
                sent = log.lines.len();
            }
            let is_finished = has_ended || !follows;
            if !text.is_empty() || is_finished {
                let state = (!is_finished).then_some((shared, container, sent));
                return Some((Ok::<_, Infallible>(Frame::data(Bytes::from(text))), state));
            }
            changed.changed().await.ok()?;
        }
    });
    Ok(Response::builder().body(StreamBody::new(lines).boxed_unsync()).unwrap())
}

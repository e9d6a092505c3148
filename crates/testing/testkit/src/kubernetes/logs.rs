//! A mock kubelet that stores the records of each run of a container, and serves them by the rules of
//! `ReadLogs` in cri-client's `pkg/logs/logs.go` and `validateContainerLogStatus` in `kubelet_pods.go`.

use std::collections::HashMap;
use std::convert::Infallible;
use std::fmt::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream;
use http::{Response, Uri};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::sync::watch;

use super::Shared;
use super::request::Path;
use super::response::{ApiError, ApiResponse};

/// The containers by namespace, pod and name.
pub(super) type Logs = HashMap<(String, String, String), MockContainer>;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Running,
    Terminated,
    BackingOff,
}

#[derive(Default)]
struct Runs {
    /// The records of each run. A record that ends a line has a newline.
    records: Vec<Vec<(Timestamp, String)>>,
    state: State,
    /// Incremented to end all responses.
    cuts: u64,
    /// The error with which a followed log ends when it has no more records.
    follow_error: Option<String>,
}

/// A container of the mock kubelet. It waits to start until it writes a record or is started.
#[derive(Clone, Default)]
pub struct MockContainer(Arc<watch::Sender<Runs>>);

impl MockContainer {
    /// Stores a record in the current run. A line continues until a record ends with a newline.
    pub fn write(&self, time: Timestamp, text: &str) {
        self.0.send_modify(|runs| match runs.records.last_mut() {
            Some(records) => records.push((time, text.to_owned())),
            None => runs.records.push(vec![(time, text.to_owned())]),
        });
    }

    /// Starts the next run.
    pub fn start(&self) {
        self.0.send_modify(|runs| {
            runs.records.push(Vec::new());
            runs.state = State::Running;
        });
    }

    /// Ends the current run.
    pub fn exit(&self) {
        self.0.send_modify(|runs| runs.state = State::Terminated);
    }

    /// Enters `CrashLoopBackOff`, in which the last run is both the previous and the current one.
    pub fn back_off(&self) {
        self.0.send_modify(|runs| runs.state = State::BackingOff);
    }

    /// Ends all responses without an error, as an API server does when it loses the kubelet.
    pub fn cut_responses(&self) {
        self.0.send_modify(|runs| runs.cuts += 1);
    }

    /// Makes each followed log end with an error instead of waiting for more records.
    pub fn set_follow_error(&self, error: Option<&str>) {
        self.0.send_modify(|runs| runs.follow_error = error.map(str::to_owned));
    }

    /// Returns the container's entry for `containerStatuses`.
    #[must_use]
    pub fn status(&self, name: &str) -> Value {
        let runs = self.0.borrow();
        let Some(restarts) = runs.records.len().checked_sub(1) else {
            return json!({"name": name, "state": {"waiting": {"reason": "ContainerCreating"}}});
        };

        let terminated = json!({"terminated": {"exitCode": 1}});
        let state = match runs.state {
            State::Running => json!({"running": {}}),
            State::Terminated => terminated.clone(),
            State::BackingOff => json!({"waiting": {"reason": "CrashLoopBackOff"}}),
        };
        let last_state = if runs.previous().is_some() { terminated } else { json!({}) };
        json!({
            "name": name, "containerID": format!("containerd://{restarts}"), "restartCount": restarts,
            "state": state, "lastState": last_state,
        })
    }
}

impl Runs {
    fn previous(&self) -> Option<usize> {
        self.records.len().checked_sub(if self.state == State::BackingOff { 1 } else { 2 })
    }
}

/// The state of one response.
struct Reader {
    runs: watch::Receiver<Runs>,
    run: usize,
    next_record: usize,
    cuts: u64,
    since: Option<Timestamp>,
    follows: bool,
    is_new_line: bool,
}

impl Reader {
    /// Returns the text of the new records, and whether the response ends after it.
    fn read(&mut self) -> (String, bool) {
        let runs = self.runs.borrow_and_update();
        let mut text = String::new();
        if runs.cuts != self.cuts {
            return (text, true);
        }

        for (time, record) in &runs.records[self.run][self.next_record..] {
            if self.since.is_none_or(|since| *time >= since) {
                if self.is_new_line {
                    write!(text, "{time:.9} ").unwrap();
                }
                text.push_str(record);
            }
            self.is_new_line = record.is_empty() || record.ends_with('\n');
            self.next_record += 1;
        }

        let error = runs.follow_error.as_deref().filter(|_| self.follows);
        text.push_str(error.unwrap_or_default());
        let is_running = runs.state == State::Running && self.run + 1 == runs.records.len();
        (text, error.is_some() || !self.follows || !is_running)
    }
}

pub(super) fn handle(shared: &Shared, path: &Path, uri: &Uri) -> Result<ApiResponse, ApiError> {
    let query: HashMap<String, String> =
        url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()).into_owned().collect();
    let parameter = |name: &str| query.get(name).cloned().unwrap_or_default();
    let key = (path.namespace.clone(), path.name.clone(), parameter("container"));
    let container = shared.logs.lock().get(&key).cloned().unwrap_or_default();
    let runs = container.0.borrow();

    let subject = format!("container {:?} in pod {:?}", key.2, key.1);
    let run = if parameter("previous") == "true" {
        runs.previous().ok_or_else(|| format!("previous terminated {subject} not found"))
    } else {
        runs.records
            .len()
            .checked_sub(1)
            .ok_or_else(|| format!("{subject} is waiting to start: ContainerCreating"))
    };
    let run = run.map_err(|message| ApiError::new(400, "BadRequest", message))?;

    let reader = Reader {
        runs: container.0.subscribe(),
        run,
        next_record: runs.records[run]
            .len()
            .saturating_sub(parameter("tailLines").parse().unwrap_or(usize::MAX)),
        cuts: runs.cuts,
        since: parameter("sinceTime").parse().ok(),
        follows: parameter("follow") == "true",
        is_new_line: true,
    };
    let frames = stream::unfold(Some(reader), |reader| async move {
        let mut reader = reader?;
        loop {
            let (text, has_ended) = reader.read();
            if !text.is_empty() || has_ended {
                return Some((
                    Ok::<_, Infallible>(Frame::data(Bytes::from(text))),
                    (!has_ended).then_some(reader),
                ));
            }
            reader.runs.changed().await.ok()?;
        }
    });
    Ok(Response::builder().body(StreamBody::new(frames).boxed_unsync()).unwrap())
}

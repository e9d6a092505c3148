//! The requests for a container's log and status.

use std::sync::Arc;
use std::time::Duration;

use component::ClassifiedError;
use kubernetes::{Api, Lines, RequestError};
use model::Labels;

use super::Counters;
use super::parser::LineParser;
use super::runs::RunStream;
use super::status::{PodRuns, Run, RunState};
use crate::source::remote::RequestLimiter;

/// A stream is reopened after a random number of seconds in this range, even if no stall was detected: at
/// most an hour, as in Alloy.
const STREAM_LIFETIME_SECS: std::ops::Range<u64> = 2700..3600;
/// Longer lines are split.
pub(super) const MAX_LINE: usize = 1 << 20;
/// How the API server and the kubelet report that the pod has no node or the container has not started.
const NOT_STARTED_MESSAGES: [&str; 2] = ["is waiting to start", "does not have a host assigned"];

/// The part of a log to request.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LogRange {
    pub is_previous: bool,
    pub follows: bool,
    /// The first second, or 0.
    pub since: i64,
    /// The number of last records.
    pub tail: Option<u32>,
}

/// A container, and the API server that serves its log.
pub(super) struct Container {
    api: Arc<Api>,
    pub limiter: Arc<RequestLimiter>,
    namespace: String,
    pod: String,
    name: String,
    pub uid: String,
    pub counters: Counters,
}

impl Container {
    pub fn new(api: &Arc<Api>, labels: &Labels, counters: &Counters) -> Result<Self, String> {
        let label = |primary: &str, fallback: &str| {
            let value = labels.get(primary).or_else(|| labels.get(fallback)).map(str::to_owned);
            value.ok_or_else(|| {
                format!(
                    "target {labels} has neither {primary} nor {fallback}; only pod targets are supported"
                )
            })
        };
        Ok(Self {
            api: api.clone(),
            limiter: RequestLimiter::of(api),
            namespace: label("__pod_namespace__", "__meta_kubernetes_namespace")?,
            pod: label("__pod_name__", "__meta_kubernetes_pod_name")?,
            name: label("__pod_container_name__", "__meta_kubernetes_pod_container_name")?,
            uid: label("__pod_uid__", "__meta_kubernetes_pod_uid")?,
            counters: counters.clone(),
        })
    }

    pub fn instance(&self) -> String {
        format!("{}/{}:{}", self.namespace, self.pod, self.name)
    }

    /// Reports that the kubelet does not serve a run, or a part of one.
    pub fn report_skipped(&self, reason: &str) {
        self.counters.skipped_runs.add_with_detail(&format!("{}: {reason}", self.instance()));
    }

    /// Requests a part of the log. The caller has acquired the request from the limiter.
    pub async fn log(&self, range: LogRange) -> Result<RunStream, RequestError> {
        let time = jiff::Timestamp::from_second(range.since).unwrap_or_default().to_string();
        let tail = range.tail.map(|tail| tail.to_string());
        let mut parameters = vec![("container", &*self.name), ("timestamps", "true")];
        parameters.extend(range.is_previous.then_some(("previous", "true")));
        parameters.extend(range.follows.then_some(("follow", "true")));
        parameters.extend((range.since > 0).then_some(("sinceTime", &*time)));
        parameters.extend(tail.as_deref().map(|tail| ("tailLines", tail)));

        let path = ["api", "v1", "namespaces", &self.namespace, "pods", &self.pod, "log"];
        let response = self.api.get_log(&path, &parameters).await;
        let response = response.inspect_err(|error| self.limiter.pause(error.retry_after))?;

        let lifetime = Duration::from_secs(rand::random_range(STREAM_LIFETIME_SECS));
        let lines = Lines::new(response.into_body(), lifetime).split_at(MAX_LINE);
        Ok(RunStream { lines, parser: LineParser::new(range.since, self.counters.clone()) })
    }

    /// Requests the current run. Returns `None` if it has no log.
    pub async fn current_log(&self, range: LogRange) -> Result<Option<RunStream>, ClassifiedError> {
        // Waiting here would exceed the time for which the follower buffers the previous run's repeats.
        if self.limiter.is_paused() {
            return Err(ClassifiedError::default());
        }
        let error = match self.log(range).await {
            Ok(stream) => return Ok(Some(stream)),
            Err(error) if matches!(error.status, Some(400 | 404)) => error,
            Err(error) => return Err(error.into()),
        };
        if NOT_STARTED_MESSAGES.iter().any(|text| error.message.contains(text)) {
            return Ok(None);
        }

        // A kubelet that has just started or does not know the pod yet also responds with 404. For an evicted
        // container, 400 is permanent (`getContainerLogs` in `pkg/kubelet/server/server.go`).
        match self.run().await?.state {
            RunState::Gone | RunState::NotStarted => Ok(None),
            state if state == RunState::Final || (state.has_ended() && error.status == Some(400)) => {
                self.report_skipped(&error.message);
                Ok(None)
            }
            _ => Err(error.into()),
        }
    }

    /// Fetches the state of the newest run.
    pub async fn run(&self) -> Result<Run, RequestError> {
        let gone = || Run { state: RunState::Gone, ..Run::default() };

        self.limiter.acquire(1).await;
        match self.api.object::<PodRuns>(&self.namespace, &self.pod).await {
            Ok(pod) if pod.has_uid(&self.uid) => Ok(pod.run(&self.name)),
            Ok(_) => Ok(gone()),
            Err(error) if error.status == Some(404) => Ok(gone()),
            Err(error) => {
                self.limiter.pause(error.retry_after);
                Err(error)
            }
        }
    }
}

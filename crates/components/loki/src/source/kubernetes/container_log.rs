//! Decides which runs of a container to request, and when.

use std::sync::Arc;
use std::time::Duration;

use component::ClassifiedError;
use futures_util::FutureExt as _;
use kubernetes::{Api, RequestError};
use model::Labels;
use pacing::{Backoff, Jitter};
use tokio::time::sleep;

use super::requests::{Container, LogRange};
use super::runs::{ContainerRuns, Outcome, RunPart, RunStream};
use super::status::{Run, RunState};
use super::{Counters, MetaLabels};
use crate::source::remote::{Batch, Cursor, LogTarget, RemoteLog, tail_after_damage};

/// The delays before the status is polled. The first one lets the kubelet report an exit. The kubelet's
/// restart backoff doubles too, so no run is replaced before it is noticed.
const POLL_BACKOFF: Backoff = Backoff::new(Duration::from_secs(4), Duration::from_secs(60), Jitter::Equal);
/// The delays if discovery reports the next run, or if none is expected.
const RARE_POLL_BACKOFF: Backoff =
    Backoff::new(Duration::from_secs(1200), Duration::from_secs(1200), Jitter::Equal);
/// A stream that has lasted this long resets the backoff.
const STABLE_DURATION: Duration = Duration::from_secs(30);
/// How often a server error for the previous run delays the current one.
const PREVIOUS_RUN_RETRIES: u32 = 2;
/// After this many consecutive errors of the kubelet, a run that has ended is skipped. That takes about two
/// minutes.
const MAX_KUBELET_ERRORS: usize = 8;
/// The kubelet's error for a file whose first record is damaged (`getParseFunc`).
const DAMAGED_FILE_MESSAGE: &str = "unsupported log format";

/// The log of a container.
#[derive(Clone)]
pub struct ContainerLog {
    container: Arc<Container>,
    /// The container ID from discovery, or empty if the target has none.
    discovered_id: String,
    run: Run,
    /// Whether `run` must be fetched before the log is opened, because the last attempt has failed.
    is_run_outdated: bool,
    progress: Progress,
    /// The time of the newest line that was received.
    newest_time: Option<i64>,
}

/// What is known about the reads since a run was noticed.
#[derive(Clone)]
struct Progress {
    /// Whether a response for this run has ended. The previous run was requested before it.
    has_read: bool,
    /// Whether that applies to the previous run, so that its removal loses nothing.
    has_read_earlier: bool,
    /// Whether the run was read after it had ended.
    is_complete: bool,
    previous_failures: u32,
    /// The number of consecutive responses that ended with an error of the kubelet, and the last error.
    kubelet_errors: (usize, String),
    polls: Backoff,
}

impl Default for Progress {
    fn default() -> Self {
        Self {
            has_read: false,
            has_read_earlier: false,
            is_complete: false,
            previous_failures: 0,
            kubelet_errors: (0, String::new()),
            polls: POLL_BACKOFF,
        }
    }
}

impl ContainerLog {
    pub(in crate::source) fn new(
        api: &Arc<Api>,
        labels: &Labels,
        counters: &Counters,
    ) -> Result<Self, String> {
        let id = labels.get("__meta_kubernetes_pod_container_id").unwrap_or_default();
        Ok(Self {
            container: Arc::new(Container::new(api, labels, counters)?),
            discovered_id: id.to_owned(),
            run: Run { id: id.to_owned(), ..Run::default() },
            is_run_outdated: false,
            progress: Progress::default(),
            newest_time: None,
        })
    }

    /// The position key, in Alloy's format.
    pub(in crate::source) fn key(&self) -> String {
        format!("{}:{}", self.instance(), self.container.uid)
    }

    pub(in crate::source) fn instance(&self) -> String {
        self.container.instance()
    }

    /// Pairs the log with its target's labels. Labels that start with `__` are removed, except those that
    /// `meta` keeps.
    pub(in crate::source) fn into_target(
        self,
        target: &Labels,
        job: &str,
        meta: MetaLabels,
    ) -> LogTarget<Self> {
        let mut labels = target.to_builder();
        labels.retain(|name, _| {
            !name.starts_with("__") || meta == MetaLabels::Keep && name.starts_with("__meta_")
        });
        for (name, value) in [("job", job), ("instance", &self.instance())] {
            if target.get(name).is_none() {
                labels.set(name, value);
            }
        }
        LogTarget { key: self.key(), streams: vec![labels.build()], log: self }
    }

    async fn refresh_run(&mut self) -> Result<(), RequestError> {
        let run = self.container.run().await?;
        let counts = run.restart_count.zip(self.run.restart_count);
        let restarts = counts.map_or(0, |(current, known)| current.saturating_sub(known));
        if restarts > 2 {
            self.container
                .report_skipped(&format!("{} runs were replaced before they were read", restarts - 2));
        }

        if run.id != self.run.id || restarts > 0 {
            self.start_run(run.id != self.run.id && restarts <= 1);
        }
        self.progress.is_complete &= run.state.has_ended();
        self.run = run;
        self.is_run_outdated = false;
        Ok(())
    }

    /// Resets the progress for another run, which `is_next` unless runs were missed.
    fn start_run(&mut self, is_next: bool) {
        let has_read_earlier = is_next && self.progress.has_read && !self.run.id.is_empty();
        self.progress = Progress { has_read_earlier, ..Progress::default() };
    }

    /// Requests the previous run. Returns `None` if there is none.
    async fn previous_log(&mut self, since: i64) -> Result<Option<RunStream>, RequestError> {
        let error =
            match self.container.log(LogRange { is_previous: true, since, ..LogRange::default() }).await {
                Ok(stream) => return Ok(Some(stream)),
                // The container has not restarted. Otherwise the request for the current run fails too.
                Err(error) if matches!(error.status, Some(400 | 404)) => return Ok(None),
                Err(error) => error,
            };
        if error.status.is_none_or(|status| status < 500) || error.retry_after.is_some() {
            return Err(error);
        }

        self.progress.previous_failures += 1;
        if self.progress.previous_failures <= PREVIOUS_RUN_RETRIES {
            return Err(error);
        }
        Ok(None)
    }

    /// Whether the kubelet has failed too often to read a run that has ended.
    fn is_unreadable(&self) -> bool {
        self.run.state.has_ended() && self.progress.kubelet_errors.0 >= MAX_KUBELET_ERRORS
    }

    /// The part of the current run to request.
    fn current_range(&self, since: i64) -> LogRange {
        let (count, error) = &self.progress.kubelet_errors;
        let tail = tail_after_damage(*count).filter(|_| error.contains(DAMAGED_FILE_MESSAGE));
        if tail.is_some() {
            self.container.report_skipped(error);
        }
        LogRange { is_previous: false, follows: !self.run.state.has_ended(), since, tail }
    }

    /// Waits before the status is polled.
    async fn wait_to_poll(&mut self) {
        let is_idle = self.progress.is_complete || self.run.state == RunState::NotStarted;
        let is_announced = self.progress.is_complete && !self.discovered_id.is_empty();

        if is_announced || (is_idle && self.run.state == RunState::Initialized) {
            sleep(RARE_POLL_BACKOFF.delay_after(0)).await;
        } else {
            sleep(self.progress.polls.next_delay()).await;
        }
        if is_idle {
            self.container.limiter.wait_to_poll().await;
        }
    }
}

impl RemoteLog for ContainerLog {
    const IS_IN_CLOCK_ORDER: bool = true;

    type Open = ContainerRuns;

    /// The kubelet serves each run of a container separately, and keeps the last two. The previous run comes
    /// first, because it may have ended before it was read.
    async fn open(&mut self, from: &Cursor) -> Result<Option<ContainerRuns>, ClassifiedError> {
        if self.is_run_outdated {
            match self.refresh_run().await {
                Ok(()) => {}
                Err(error) if error.is_transient() => return Err(error.into()),
                // The log may be readable without the permission for pods.
                Err(_) => {}
            }
        }
        if self.run.state == RunState::Gone {
            return Ok(None);
        }
        self.is_run_outdated = true;

        let has_ended = self.run.state.has_ended();
        if self.progress.is_complete || self.is_unreadable() {
            if !self.progress.is_complete {
                self.container.report_skipped(&self.progress.kubelet_errors.1);
            }
            return Ok(Some(ContainerRuns::new(None, async { Ok(None) }.boxed(), from, has_ended)));
        }

        // The cursor may count lines of the previous run. Without them, new lines wait for the response's end.
        let needs_previous = !(has_ended && self.progress.has_read);
        self.container.limiter.acquire(1 + usize::from(needs_previous)).await;
        let previous = if needs_previous { self.previous_log(from.since()).await? } else { None };

        let (container, range) = (self.container.clone(), self.current_range(from.since()));
        let mut current = async move { container.current_log(range).await }.boxed();
        if previous.is_none() {
            current = std::future::ready(Ok(current.await?)).boxed();
            if std::mem::take(&mut self.progress.previous_failures) > PREVIOUS_RUN_RETRIES {
                self.container.report_skipped("the requests for the previous run have failed");
            }
        }

        // Once the log is followed, the restart count reveals missed runs.
        let is_resumed =
            self.newest_time.is_none() && !self.progress.has_read && !self.progress.has_read_earlier;
        let mut runs = ContainerRuns::new(previous, current, from, has_ended);
        runs.gap_reporter = is_resumed.then(|| self.container.clone());
        Ok(Some(runs))
    }

    async fn read(open: &mut ContainerRuns) -> Result<Option<Batch>, ClassifiedError> {
        open.next_batch().await
    }

    fn close(&mut self, open: ContainerRuns) {
        // The kubelet removes a run as soon as the next one has ended.
        let skipped_previous = open.skipped_previous.filter(|_| !self.progress.has_read_earlier);
        if let Some(reason) = open.skipped_current.or(skipped_previous).filter(|_| !self.progress.has_read) {
            self.container.report_skipped(&reason);
        }
        if open.newest_time > self.newest_time || open.opened_at.elapsed() > STABLE_DURATION {
            self.newest_time = self.newest_time.max(open.newest_time);
            self.progress.polls.reset();
        }

        let failures = self.progress.kubelet_errors.0;
        match open.outcome {
            Outcome::Interrupted if open.newest_time.is_none() => {}
            Outcome::Interrupted => self.progress.kubelet_errors.0 = 0,
            Outcome::KubeletError(error) => self.progress.kubelet_errors = (failures + 1, error),
            Outcome::Closed => {
                self.progress.kubelet_errors.0 = 0;
                self.progress.has_read = true;
                self.progress.is_complete = self.run.state.has_ended();
            }
        }
    }

    fn rewind(&mut self) {
        self.progress = Progress::default();
    }

    fn revision(&self) -> &str {
        &self.discovered_id
    }

    fn set_revision(&mut self, id: &str) {
        if self.discovered_id == id {
            return;
        }
        id.clone_into(&mut self.discovered_id);
        if self.run.id != id {
            // The next status shows whether there was more than one restart.
            self.start_run(true);
            let restart_count =
                self.run.restart_count.map(|count| count + u32::from(!self.run.id.is_empty()));
            self.run = Run { id: id.to_owned(), restart_count, state: RunState::Running };
            self.is_run_outdated = false;
        }
    }

    fn newest_received_time(open: &ContainerRuns) -> Option<i64> {
        open.newest_time
    }

    fn may_check(&self, is_urgent: bool) -> bool {
        self.container.limiter.try_acquire(is_urgent)
    }

    async fn fetch_newest_time(&mut self) -> Result<Option<i64>, ClassifiedError> {
        let mut last = match self.container.log(LogRange { tail: Some(1), ..LogRange::default() }).await {
            Ok(last) => last,
            // A rejection, such as a rate limit, is no reason to close a stream that may work.
            Err(error) if error.status.is_some() => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        // An unfinished line does not count, because the stream does not yield it either.
        let Ok(RunPart::Lines(_)) = last.next().await else { return Ok(None) };
        Ok(last.parser.newest_time)
    }

    async fn wait_for_more(&mut self) -> bool {
        loop {
            if self.progress.is_complete && self.run.state == RunState::Final {
                return false;
            }
            self.wait_to_poll().await;

            // Opening the log reports the error.
            self.is_run_outdated = true;
            if self.refresh_run().await.is_err() {
                return true;
            }
            match self.run.state {
                RunState::Gone => return false,
                RunState::NotStarted => {}
                // A response that ended before the run did may lack its last lines.
                _ if !self.progress.is_complete => return true,
                _ => {}
            }
        }
    }

    async fn is_finished(&mut self) -> bool {
        if matches!(self.run.state, RunState::Final | RunState::Gone) {
            return true;
        }
        // `run` keeps describing the stream, which may be open.
        self.is_run_outdated = true;
        self.container.run().await.is_ok_and(|run| run.state.has_ended())
    }
}

//! Performs a schedule on a [`Testbed`], records the history and verifies it. The driver does no I/O and
//! reads only the testbed's clock, so it also runs in tokio's paused time.

mod faults;
mod nodes;

use std::ops::Range;
use std::time::Duration;

use loadtest::clock::duration;
use loadtest::scheduler;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::report::{self, ObservedAction, SeedReport};
use super::{Change, Event, Fault, Impairment, NodeNumber, Schedule, Step, StepError, Testbed};
use crate::aggregation::Setup;
use crate::history::{self, History, Settings, Stall, ViolationKind};
use nodes::{Restart, Status};

/// The timeout for a start, a stop and a reload. It only bounds a run that hangs.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
/// The length of one suspension and the time until the next.
pub(super) const STALL_PERIOD_MS: u64 = 4_000;
/// The run continues for this long after the last step, to cover the moves that the step triggers.
const COOLDOWN: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs one schedule.
pub struct Driver<T> {
    testbed: T,
    schedule: Schedule,
    settings: Settings,
    /// Indexed by [`NodeNumber::index`].
    status: Mutex<Vec<Status>>,
    history: Mutex<History>,
    /// Times are absolute until the report is built.
    observed: Mutex<Vec<ObservedAction>>,
    /// Keeps two outages from overlapping when the first one runs late.
    outage: tokio::sync::Mutex<()>,
}

impl<T: Testbed> Driver<T> {
    /// Creates a driver for a testbed whose nodes have not started yet.
    pub fn new(testbed: T, schedule: Schedule, settings: Settings) -> Self {
        let history = History {
            settings,
            interval_ms: schedule.interval_ms.cast_signed(),
            latency_ms: schedule.latency_ms.cast_signed(),
            replicas: schedule.replicas,
            has_late_return: schedule.impairment == Impairment::LateReturn,
            start_ms: testbed.now_ms(),
            ..History::default()
        };

        Self {
            status: Mutex::new(vec![Status::NotJoined; schedule.total_nodes()]),
            testbed,
            schedule,
            settings,
            history: Mutex::new(history),
            observed: Mutex::default(),
            outage: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the testbed.
    pub fn testbed(&self) -> &T {
        &self.testbed
    }

    /// Starts the cluster, performs all steps, waits for the last samples and verifies them. The remaining
    /// nodes keep running.
    pub async fn run(&self) -> SeedReport {
        let started_ms = self.testbed.now_ms();
        let result = self.execute().await;
        let history = self.history();

        let mut report = SeedReport::new(self.schedule.clone(), history.start_ms);
        report.seconds = duration(self.testbed.now_ms() - started_ms).as_secs();
        report.observed = self.observed_since(history.start_ms);
        report.verdict = history::verify(&history);
        report.verdict.violations.extend(history::late_samples(&history));

        if let Err(error) = result {
            // An aborted run lacks the events that were in progress, so only the requests can be verified.
            report.verdict.violations.retain(|violation| violation.kind == ViolationKind::BadRequest);
            report.fail(self.testbed.now_ms(), &error);
        } else if let Some(check) = self.testbed.aggregates() {
            report.verdict.add_aggregates(&history, check);
        }

        report.passed = report.verdict.violations.is_empty();
        report
    }

    /// Returns everything that has been observed so far.
    pub fn history(&self) -> History {
        // The writes are read first, so that the scrape of each one is in the targets' logs.
        let (writes, bad_requests) = self.testbed.backend().recorded();
        let scrapes = (0..self.listed().end).map(|target| self.testbed.scrapes(target)).collect();
        let discovery_updates = self.testbed.discovery_updates();

        History { writes, bad_requests, scrapes, discovery_updates, ..self.history.lock().clone() }
    }

    /// Returns all events, scrapes, deliveries and CPU waits in chronological order, one per line.
    pub fn trace(&self) -> String {
        let history = self.history();
        report::trace(&history, &self.observed_since(history.start_ms))
    }

    pub(super) fn record_stall(&self, stall: Stall) {
        self.history.lock().stalls.push(stall);
    }

    async fn execute(&self) -> Result<(), StepError> {
        self.start_initial_nodes().await?;
        self.perform_steps().await?;
        self.wait_for_last_samples().await;
        Ok(())
    }

    /// Starts the nodes that exist before the first step, and waits until they deliver.
    pub(super) async fn start_initial_nodes(&self) -> Result<(), StepError> {
        let count = self.schedule.nodes;
        self.testbed.list_targets(self.listed());
        self.observe(format!("the first {count} nodes start"));
        self.testbed.start_cluster(count).await?;

        let since_ms = self.observe(format!("the first {count} nodes are ready"));
        self.status.lock()[..count].fill(Status::Ready { since_ms });

        let limit = self.delivery_timeout();
        if !self.delivered_since(0).await {
            return Err(format!("not all targets were delivered within {limit:?} of the start").into());
        }

        let permanent_targets = self.settings.targets.saturating_sub(self.schedule.added_targets());
        if let Some(check) = self.testbed.aggregates()
            && !check.wait_for_targets(permanent_targets, limit).await
        {
            return Err(format!("prometheus.aggregate did not forward all targets within {limit:?}").into());
        }
        Ok(())
    }

    /// Performs the steps concurrently, each at its time. The first error cancels the others.
    pub(super) async fn perform_steps(&self) -> Result<(), StepError> {
        self.history.lock().start_ms = self.testbed.now_ms();

        let mut steps = Vec::new();
        for step in &self.schedule.steps {
            steps.push((Duration::from_millis(step.at_ms), self.perform(*step)));
        }
        steps.sort_by_key(|(at, _)| *at);
        scheduler::start_at(steps).await
    }

    async fn perform(&self, step: Step) -> Result<(), StepError> {
        match step.event {
            Event::Join { node } => self.start(NodeNumber(node)).await.map(drop),
            Event::Leave { node } => self.stop(NodeNumber(node), None).await,
            Event::Kill { node } => self.kill(NodeNumber(node), None).await,
            Event::KillAndRestart { node, down_ms, keep_storage } => {
                self.kill(NodeNumber(node), Some(Restart { down_ms, keep_storage })).await
            }
            Event::Restart { node, keep_storage } => {
                self.stop(NodeNumber(node), Some(Restart { down_ms: 0, keep_storage })).await
            }
            Event::RollingRestart { keep_storage } => self.restart_all(keep_storage).await,
            Event::ChangeUrl { keep_storage } => {
                self.testbed.change_config(Change::Url);
                self.restart_all(keep_storage).await
            }
            Event::RollingReload { change, apart_ms } => {
                self.reload_all(change, Duration::from_millis(apart_ms)).await
            }
            Event::ReplaceTargets { count } => {
                self.replace_targets(count);
                Ok(())
            }

            Event::Outage { refuse_connections: true, for_ms } => {
                self.inject(Fault::ReceiverDown, for_ms).await
            }
            Event::Outage { for_ms, .. } => self.inject(Fault::ReceiverUnavailable, for_ms).await,
            Event::Partition { node, for_ms } => {
                self.inject(Fault::Partition(NodeNumber(node)), for_ms).await
            }
            Event::Stalls { node, count } => {
                self.inject(Fault::Stalls(NodeNumber(node)), u64::from(count) * STALL_PERIOD_MS).await
            }
            Event::StaleDiscovery { node, for_ms } => {
                self.inject(Fault::StaleDiscovery(NodeNumber(node)), for_ms).await
            }
            Event::ExpiredToken { node, for_ms } => {
                self.inject(Fault::ExpiredToken(NodeNumber(node)), for_ms).await
            }
            Event::SlowLink { for_ms } => self.inject(Fault::SlowLinks, for_ms).await,
            Event::SlowTargets { for_ms } => {
                self.inject(Fault::SlowTargets(Duration::from_millis(self.schedule.latency_ms)), for_ms).await
            }
            Event::SlowDiscovery { delay_ms, for_ms } => {
                self.inject(Fault::SlowDiscovery(Duration::from_millis(delay_ms)), for_ms).await
            }
        }
    }

    /// Returns the targets that discovery lists now.
    fn listed(&self) -> Range<usize> {
        let removed = self.history.lock().removed_ms.len();
        removed..removed + self.settings.targets
    }

    fn replace_targets(&self, count: usize) {
        let Range { start, end } = self.listed();
        let at_ms = self.observe(format!("{count} targets are replaced"));
        self.testbed.list_targets(start + count..end + count);

        let mut history = self.history.lock();
        history.removed_ms.extend((start..start + count).map(|target| (target, at_ms)));
        history.added_ms.extend((end..end + count).map(|target| (target, at_ms)));
    }

    /// Ends the verified period, and waits for its data. The verifier reports what a timeout leaves missing.
    async fn wait_for_last_samples(&self) {
        let markers_due_ms = self.history.lock().last_markers_due_ms().unwrap_or(0);
        sleep(COOLDOWN.max(duration(markers_due_ms - self.testbed.now_ms()))).await;

        if let Some(check) = self.testbed.aggregates() {
            // Repeated freezes could extend this wait indefinitely.
            let _ = timeout(self.delivery_timeout(), self.wait_for_recovered_window(check.setup())).await;
        }

        let end_ms = self.observe("all steps are complete".to_owned());
        self.history.lock().end_ms = end_ms;

        // Once every series has passed the end, an older sample can no longer be stored.
        self.delivered_since(end_ms).await;
        if let Some(check) = self.testbed.aggregates() {
            check.wait_for_windows(end_ms, self.delivery_timeout()).await;
        }
    }

    /// Waits until one aggregation window has passed that no kill or freeze affects. A single kill can affect
    /// all windows of a schedule.
    async fn wait_for_recovered_window(&self, setup: Setup) {
        loop {
            let periods = history::aggregation_periods(&self.history.lock(), setup);
            let remaining = duration(periods.recovered_window_end(setup) - self.testbed.now_ms());
            if remaining.is_zero() {
                return;
            }
            sleep(remaining).await;
        }
    }

    /// Waits until every series of every listed target and replica has a sample at or after the timestamp.
    async fn delivered_since(&self, timestamp_ms: i64) -> bool {
        let expected = self.settings.targets * self.settings.samples_per_scrape * self.schedule.replicas;
        let poll_interval = Duration::from_millis(self.schedule.interval_ms / 10);

        let delivered = async {
            while self.testbed.backend().series_since(timestamp_ms) < expected {
                sleep(poll_interval).await;
            }
        };
        timeout(self.delivery_timeout(), delivered).await.is_ok()
    }

    /// An aggregate takes longest: a baseline, the wait for a window's start, the window, and its delay.
    fn delivery_timeout(&self) -> Duration {
        TIMEOUT + 4 * Duration::from_millis(self.schedule.interval_ms) + duration(self.settings.replay_ms)
    }

    /// Records an action and returns its time.
    fn observe(&self, text: String) -> i64 {
        let at_ms = self.testbed.now_ms();
        self.observed.lock().push(ObservedAction { at_ms, text });
        at_ms
    }

    fn observed_since(&self, start_ms: i64) -> Vec<ObservedAction> {
        let mut observed = self.observed.lock().clone();
        observed.iter_mut().for_each(|action| action.at_ms -= start_ms);
        observed
    }
}

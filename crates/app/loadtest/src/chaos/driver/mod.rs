//! Executes one schedule against real processes and records the history.

mod impairments;
mod workload;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::backend::Backend;
use super::history::{GracefulStop, History, Kill, TimeRange};
use super::report::{self, ObservedAction, SeedReport};
use super::schedule::{Change, Event, Impairment, SERIES, Schedule, Step};
use super::verify::{Verification, Violation, ViolationKind, verify};
use super::{Options, allowance, config, freshness, seed_dir, stalls};
use crate::aggregation::{AggregateCheck, Setup};
use crate::clock::{millis, now_ms};
use crate::http::Client;
use crate::local_cluster::{ClusterOptions, LocalCluster, Node, State, start_together};
use crate::receiver::{FaultDuration, InjectedFailure, Receiver};
use crate::targets::{TargetOptions, Targets};
pub use workload::{Workload, WorkloadRun};

/// Released versions do not have this flag.
pub(super) const BACKLOG_WAIT_FLAG: &str = "--cluster.backlog-wait";
/// Longer than any downtime but a late return, and short enough to wait out after a permanent kill.
const BACKLOG_WAIT: Duration = Duration::from_secs(15);
const TARGETS: usize = 12;
/// `up` and the four `scrape_*` series.
const REPORT_SERIES: usize = 5;
/// How much longer it takes to detect a killed node behind a relay.
const SILENT_FAILURE_DETECTION: Duration = Duration::from_secs(7);
/// How long the delivery of a large backlog may take.
const LARGE_REPLAY: Duration = Duration::from_secs(120);
/// A node goes down only while this many others are ready: one per replica, and two to confirm a crash.
const MIN_READY: usize = 2;
/// The timeout for a start, a stop, a reload and the final delivery. It only bounds a run that hangs.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The run continues for this long after the last step, to cover the moves that the step triggers.
const COOLDOWN: Duration = Duration::from_secs(3);
/// Limits the wait for an exact aggregation window, which repeated freezes could extend indefinitely.
const MAX_RECOVERY_WAIT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

type Error = Box<dyn std::error::Error + Send + Sync>;

/// Whether a step can use a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Status {
    NotJoined,
    Ready {
        since_ms: i64,
    },
    /// Ready, but reserved by a reload.
    Reloading,
    Restarting,
    /// Suspended, or cut off from its peers.
    Impaired,
    Removed,
}

struct Driver {
    schedule: Schedule,
    targets: Targets,
    backend: Arc<Backend>,
    receiver: Receiver,
    aggregates: Option<AggregateCheck>,
    /// The configuration of a [`Workload`].
    workload_config: String,
    cluster: LocalCluster,
    /// What reloads and rollouts have changed so far.
    changes: Mutex<Vec<Change>>,
    /// Indexed by node number minus one.
    status: Mutex<Vec<Status>>,
    history: Mutex<History>,
    /// Times are absolute until the report is built.
    observed: Mutex<Vec<ObservedAction>>,
    /// Keeps two outages from overlapping when the first one runs late.
    outage: tokio::sync::Mutex<()>,
}

/// Runs one seed. A problem with the setup is reported as a violation of that seed.
pub(super) async fn run(options: Arc<Options>, schedule: Schedule, has_backlog_wait: bool) -> SeedReport {
    let started = Instant::now();
    let mut report = SeedReport {
        schedule,
        passed: false,
        seconds: 0,
        start_ms: now_ms(),
        observed: Vec::new(),
        verdict: Verification::default(),
        dir: None,
    };
    if let Err(error) = run_seed(&options, has_backlog_wait, &mut report).await {
        let (at_ms, message) = (now_ms() - report.start_ms, error.to_string());
        report.verdict.violations.insert(0, Violation { kind: ViolationKind::Process, at_ms, message });
    }
    report.passed = report.verdict.violations.is_empty();
    report.seconds = started.elapsed().as_secs();
    report
}

async fn run_seed(options: &Options, has_backlog_wait: bool, report: &mut SeedReport) -> Result<(), Error> {
    let seed = report.schedule.seed;
    let (dir, temporary) = match &options.dir {
        Some(dir) => (seed_dir(dir, seed), None),
        None => {
            let temporary = tempfile::Builder::new().prefix(&format!("chaos-seed-{seed}-")).tempdir()?;
            (temporary.path().to_owned(), Some(temporary))
        }
    };
    let driver = Driver::new(options, report.schedule.clone(), Workload::default(), &dir, has_backlog_wait);
    let driver = Arc::new(driver.await?);
    let record = |stall| driver.history.lock().stalls.push(stall);
    let result = tokio::select! {
        result = driver.execute() => result,
        () = stalls::monitor(&driver.cluster, record) => Ok(()),
    };
    let history = driver.snapshot();
    for node in driver.cluster.nodes() {
        node.kill();
        if let Some(process) = node.process() {
            process.exited().await;
        }
    }
    report.start_ms = history.start_ms;
    report.observed = std::mem::take(&mut *driver.observed.lock());
    report.observed.iter_mut().for_each(|observed| observed.at_ms -= history.start_ms);
    report.verdict = verify(&history);
    report.verdict.violations.extend(freshness::violations(&history));
    if let Some(check) = driver.aggregates.as_ref().filter(|_| result.is_ok()) {
        report.verdict.add_aggregates(&history, check);
    }
    if result.is_err() {
        // An aborted run lacks the events that were in progress, so only the requests can be verified.
        report.verdict.violations.retain(|violation| violation.kind == ViolationKind::BadRequest);
    }
    if temporary.is_none() || result.is_err() || !report.verdict.violations.is_empty() {
        let dir = report.dir.insert(temporary.map_or(dir, tempfile::TempDir::keep));
        std::fs::write(dir.join("trace.txt"), report::trace(&history, &report.observed))?;
    }
    result
}

impl Driver {
    async fn new(
        options: &Options,
        schedule: Schedule,
        workload: Workload,
        dir: &Path,
        has_backlog_wait: bool,
    ) -> Result<Self, Error> {
        let is_large = schedule.impairment == Impairment::LargeBacklog;
        let relays = schedule.impairment.needs_relays();

        let mut targets =
            TargetOptions { targets: TARGETS, series: schedule.series, ..TargetOptions::default() };
        if is_large {
            // Rendering new values would take more CPU time than scraping them.
            targets.groups = 1;
            targets.tick = Duration::from_secs(3600);
        }

        let targets = Targets::start(targets).await?;
        let backend = Arc::new(if is_large { Backend::without_padding() } else { Backend::default() });
        let receiver = Receiver::start(backend.clone()).await?;
        let interval = Duration::from_millis(schedule.interval_ms);
        let aggregates = if options.aggregation && !is_large {
            Some(AggregateCheck::start(interval).await?)
        } else {
            None
        };
        let config = config::render(&schedule, &targets.sd_url(), &receiver.url(), aggregates.as_ref(), &[]);
        let config = config + &workload.config;

        let forget_after = format!("--cluster.forget-after={}ms", allowance::FORGET_AFTER_MS);
        let wait = has_backlog_wait.then(|| format!("{BACKLOG_WAIT_FLAG}={}s", BACKLOG_WAIT.as_secs()));
        let cluster = LocalCluster::start(ClusterOptions {
            nodes: 0,
            relays,
            runner: options.runner.clone(),
            cluster_name: format!("chaos-{}", schedule.seed),
            arguments: wait
                .into_iter()
                .chain([forget_after])
                .chain(options.arguments.iter().cloned())
                .collect(),
            environment: workload.environment,
            ready_timeout: TIMEOUT,
            stop_timeout: TIMEOUT,
            dir: Some(dir.to_owned()),
            ..ClusterOptions::new(options.binary.clone(), config)
        })
        .await?;
        // Creating all nodes now gives them the numbers of the schedule, in whichever order they start.
        for _ in 0..schedule.total_nodes() {
            cluster.add()?;
        }
        let history = History {
            interval_ms: schedule.interval_ms as i64,
            latency_ms: schedule.latency_ms as i64,
            replicas: schedule.replicas,
            samples_per_scrape: REPORT_SERIES + if is_large { 1 } else { SERIES },
            detection_ms: if relays { millis(SILENT_FAILURE_DETECTION) } else { 0 },
            replay_ms: if is_large { millis(LARGE_REPLAY) } else { 0 },
            has_late_return: schedule.impairment == Impairment::LateReturn,
            backlog_wait_ms: has_backlog_wait.then(|| millis(BACKLOG_WAIT)),
            start_ms: now_ms(),
            ..History::default()
        };
        Ok(Self {
            status: Mutex::new(vec![Status::NotJoined; schedule.total_nodes()]),
            schedule,
            targets,
            backend,
            receiver,
            aggregates,
            workload_config: workload.config,
            cluster,
            history: Mutex::new(history),
            changes: Mutex::default(),
            observed: Mutex::default(),
            outage: tokio::sync::Mutex::default(),
        })
    }

    /// Starts the nodes that exist before the first step, and waits until they deliver.
    async fn start_initial_nodes(&self) -> Result<(), Error> {
        // A node without join addresses would stop the aggregation while it is lost.
        let count = self.schedule.nodes;
        self.observe(format!("the first {count} nodes start"));
        start_together(&self.cluster.nodes()[..count]).await?;

        let since_ms = self.observe(format!("the first {count} nodes are ready"));
        self.status.lock()[..count].fill(Status::Ready { since_ms });

        if !self.delivered_since(0).await {
            return Err(format!("not all targets were delivered within {TIMEOUT:?} of the start").into());
        }
        if let Some(check) = &self.aggregates
            && !check.wait_for_targets(TARGETS, TIMEOUT).await
        {
            return Err(format!("prometheus.aggregate did not forward all targets within {TIMEOUT:?}").into());
        }
        Ok(())
    }

    async fn perform_steps(self: &Arc<Self>) -> Result<(), Error> {
        self.history.lock().start_ms = now_ms();
        let mut steps = JoinSet::new();
        for &Step { at_ms, event } in &self.schedule.steps {
            let driver = Arc::clone(self);
            steps.spawn(async move {
                sleep(Duration::from_millis(at_ms)).await;
                driver.perform(event).await
            });
        }
        while let Some(result) = steps.join_next().await {
            if let Err(error) = result? {
                steps.shutdown().await;
                return Err(error);
            }
        }
        Ok(())
    }

    async fn execute(self: &Arc<Self>) -> Result<(), Error> {
        self.start_initial_nodes().await?;
        self.perform_steps().await?;

        sleep(COOLDOWN).await;
        if let Some(check) = &self.aggregates {
            // After a timeout, the verifier reports a run without exact windows.
            let _ = timeout(MAX_RECOVERY_WAIT, self.wait_for_recovered_window(check.setup())).await;
        }
        let end_ms = self.observe("all steps are complete".to_owned());
        self.history.lock().end_ms = end_ms;
        // Once every series has passed the end, an older sample can no longer be stored. After a timeout, the
        // verifier reports the series that are behind.
        self.delivered_since(end_ms).await;
        if let Some(check) = &self.aggregates {
            check.wait_for_windows(end_ms, TIMEOUT).await;
        }
        match self.cluster.nodes().iter().find(|node| node.state() == State::Failed) {
            Some(node) => Err(format!("{} exited unexpectedly:\n{}", node.name(), node.log_tail()).into()),
            None => Ok(()),
        }
    }

    /// Waits until one aggregation window has passed that no kill or freeze affects. A single kill can affect
    /// all windows of a schedule.
    async fn wait_for_recovered_window(&self, setup: Setup) {
        loop {
            let periods = allowance::aggregation_periods(&self.history.lock(), setup);
            let remaining_ms = periods.recovered_window_end(setup) - now_ms();
            if remaining_ms <= 0 {
                return;
            }
            sleep(Duration::from_millis(remaining_ms.unsigned_abs())).await;
        }
    }

    /// Waits until every series of every replica has a sample at or after the timestamp.
    async fn delivered_since(&self, timestamp_ms: i64) -> bool {
        let expected = TARGETS * self.history.lock().samples_per_scrape * self.schedule.replicas;
        let replay = Duration::from_millis(self.history.lock().replay_ms.unsigned_abs());

        let delivered = async {
            while self.backend.series_since(timestamp_ms) < expected {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(TIMEOUT + replay, delivered).await.is_ok()
    }

    fn snapshot(&self) -> History {
        // The writes are read first, so that the scrape of each one is in the targets' logs.
        let (writes, bad_requests) = self.backend.recorded();
        let scrapes = (0..TARGETS).map(|target| self.targets.log(target)).collect();
        History { writes, bad_requests, scrapes, ..self.history.lock().clone() }
    }

    /// Records an action and returns its time.
    fn observe(&self, text: String) -> i64 {
        let mut observed = self.observed.lock();
        let at_ms = now_ms();
        observed.push(ObservedAction { at_ms, text });
        at_ms
    }

    async fn perform(&self, event: Event) -> Result<(), Error> {
        match event {
            Event::Join { node } => self.start(node).await.map(drop),
            Event::Leave { node } => self.stop(node, None).await,
            Event::Kill { node } => self.kill(node, None).await,
            Event::KillAndRestart { node, down_ms, keep_storage } => {
                self.kill(node, Some((Duration::from_millis(down_ms), keep_storage))).await
            }
            Event::Restart { node, keep_storage } => self.stop(node, Some(keep_storage)).await,
            Event::RollingRestart { keep_storage } => self.restart_all(keep_storage).await,
            Event::ChangeUrl { keep_storage } => {
                self.change_config(Change::Url);
                self.restart_all(keep_storage).await
            }
            Event::Partition { node, for_ms } => self.partition(node, Duration::from_millis(for_ms)).await,
            Event::Stalls { node, count } => self.stall(node, count).await,
            Event::StaleDiscovery { node, for_ms } => {
                self.fail_discovery(node, Duration::from_millis(for_ms)).await
            }
            Event::ExpiredToken { node, for_ms } => self.deny(node, Duration::from_millis(for_ms)).await,
            Event::SlowLink { for_ms } => {
                self.slow_links(Duration::from_millis(for_ms)).await;
                Ok(())
            }
            Event::RollingReload { change, apart_ms } => {
                self.reload(change, Duration::from_millis(apart_ms)).await
            }
            Event::Outage { refuse_connections: reject_connections, for_ms } => {
                self.outage(reject_connections, Duration::from_millis(for_ms)).await
            }
            Event::SlowTargets { for_ms } => {
                // Every third target stays fast, so that fast and slow targets move together.
                let set = |latency| {
                    (0..TARGETS)
                        .filter(|t| !t.is_multiple_of(3))
                        .for_each(|t| self.targets.set_delay(t, latency));
                };
                let from_ms = self.observe("targets are slow".to_owned());
                set(Duration::from_millis(self.schedule.latency_ms));
                sleep(Duration::from_millis(for_ms)).await;
                set(Duration::ZERO);
                let to_ms = self.observe("targets are fast".to_owned());
                self.history.lock().slow_targets.push(TimeRange::new(from_ms, to_ms));
                Ok(())
            }
            Event::SlowDiscovery { delay_ms, for_ms } => {
                self.observe("discovery is slow".to_owned());
                self.targets.set_discovery_delay(Duration::from_millis(delay_ms));
                sleep(Duration::from_millis(for_ms)).await;
                self.targets.set_discovery_delay(Duration::ZERO);
                self.observe("discovery is fast".to_owned());
                Ok(())
            }
        }
    }

    /// The nodes that have been started and not removed.
    fn members(&self) -> Vec<usize> {
        let status = self.status.lock();
        let is_member = |number: &usize| !matches!(status[number - 1], Status::NotJoined | Status::Removed);
        (1..=status.len()).filter(is_member).collect()
    }

    /// Waits until the node is ready and may enter `next`, and returns the time at which it became ready.
    /// Returns `None` if another step has removed the node.
    async fn acquire(&self, number: usize, next: Status) -> Option<i64> {
        loop {
            {
                let mut status = self.status.lock();
                let ready = status.iter().filter(|s| matches!(s, Status::Ready { .. } | Status::Reloading));
                let allowed = next == Status::Reloading || ready.count() > MIN_READY;
                match status[number - 1] {
                    Status::Removed => return None,
                    Status::Ready { since_ms } if allowed => {
                        status[number - 1] = next;
                        return Some(since_ms);
                    }
                    _ => {}
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Starts a node and returns the time at which it became ready.
    async fn start(&self, number: usize) -> Result<i64, Error> {
        self.status.lock()[number - 1] = Status::Restarting;
        self.observe(format!("node-{number} starts"));
        self.cluster.restart(number - 1).await?;
        let since_ms = self.observe(format!("node-{number} is ready"));
        self.status.lock()[number - 1] = Status::Ready { since_ms };
        Ok(since_ms)
    }

    /// Stops a node gracefully, and restarts it if `keep_storage` is set.
    async fn stop(&self, number: usize, keep_storage: Option<bool>) -> Result<(), Error> {
        let next = if keep_storage.is_some() { Status::Restarting } else { Status::Removed };
        if self.acquire(number, next).await.is_none() {
            return Ok(());
        }
        let node = self.cluster.node(number - 1)?;
        let from_ms = self.observe(format!("SIGTERM to {}", node.name()));
        if self.running_voters().len() < 2 {
            self.history.lock().voter_shortages_ms.push(from_ms);
        }

        let status = node.stop().await?.status;
        let to_ms = self.record_exit(&node);
        if !status.success() {
            return Err(
                format!("{} ended with {status} after SIGTERM:\n{}", node.name(), node.log_tail()).into()
            );
        }
        self.history
            .lock()
            .stops
            .push(GracefulStop { node: node.name().to_owned(), span: TimeRange::new(from_ms, to_ms) });
        if let Some(keep_storage) = keep_storage {
            self.restart(number, keep_storage).await?;
        }
        Ok(())
    }

    /// Kills a node. `restart` is its downtime and whether it keeps its storage.
    async fn kill(&self, number: usize, restart: Option<(Duration, bool)>) -> Result<(), Error> {
        let next = if restart.is_some() { Status::Restarting } else { Status::Removed };
        let Some(ready_ms) = self.acquire(number, next).await else { return Ok(()) };
        let node = self.cluster.node(number - 1)?;
        let targets = self.owned_targets(&node).await.unwrap_or_else(|| (0..TARGETS).collect());
        let Some(process) = node.process().filter(|_| node.is_alive()) else {
            return Err(format!("{} exited unexpectedly:\n{}", node.name(), node.log_tail()).into());
        };
        let aggregated_ms = self.aggregates.as_ref().and_then(AggregateCheck::complete_until);
        let was_vote_needed = self.is_vote_needed(number);
        let from_ms = self.observe(format!("SIGKILL to {}", node.name()));
        node.kill();
        process.exited().await;
        let span = TimeRange::new(from_ms, self.record_exit(&node));
        let mut returned_ms = None;
        if let Some((downtime, keep_storage)) = restart {
            sleep(downtime).await;
            returned_ms = Some(self.restart(number, keep_storage).await?);
        }
        let storage_lost = restart.is_none_or(|(_, keep_storage)| !keep_storage);
        let kill = Kill {
            node: node.name().to_owned(),
            span,
            ready_ms,
            targets,
            aggregated_ms,
            was_vote_needed,
            storage_lost,
            returned_ms,
        };
        self.history.lock().kills.push(kill);
        Ok(())
    }

    /// Returns the targets that a node lists, if it responds.
    async fn owned_targets(&self, node: &Node) -> Option<Vec<usize>> {
        let listed = node.targets().await.ok()?;
        let instances = listed.iter().filter_map(|target| target.labels.get("instance"));
        Some(instances.filter_map(|instance| self.targets.by_instance(instance)).collect())
    }

    /// Returns the running nodes that are old enough to be voters.
    fn running_voters(&self) -> Vec<usize> {
        let admitted_before_ms = now_ms() - allowance::VOTER_ADMISSION_MS;
        let status = self.status.lock();
        let is_voter = |number: &usize| match status[number - 1] {
            Status::Ready { since_ms } => since_ms < admitted_before_ms,
            Status::Reloading => true,
            _ => false,
        };

        (1..=status.len()).filter(is_voter).collect()
    }

    /// Returns whether the running voters have no majority without a node that is about to be killed.
    fn is_vote_needed(&self, number: usize) -> bool {
        // Of two voters, the one with the first name continues.
        let others = self.running_voters();
        others.len() < 2 && others.iter().all(|other| number < *other)
    }

    /// Records a node's exit, and returns its time.
    fn record_exit(&self, node: &Node) -> i64 {
        self.observe(format!("{} exited", node.name()))
    }

    async fn restart(&self, number: usize, keep_storage: bool) -> Result<i64, Error> {
        let storage = self.cluster.node(number - 1)?.storage();
        if !keep_storage && storage.exists() {
            std::fs::remove_dir_all(&storage)
                .map_err(|error| format!("cannot delete {}: {error}", storage.display()))?;
            self.observe(format!("storage of node-{number} deleted"));
        }
        self.start(number).await
    }

    async fn restart_all(&self, keep_storage: bool) -> Result<(), Error> {
        for node in self.members() {
            self.stop(node, Some(keep_storage)).await?;
        }
        Ok(())
    }

    fn config(&self) -> String {
        let sd_url = self.targets.sd_url();
        let changes = self.changes.lock();
        config::render(&self.schedule, &sd_url, &self.receiver.url(), self.aggregates.as_ref(), &changes)
            + &self.workload_config
    }

    /// Changes the configuration of the nodes that start or reload from now on.
    fn change_config(&self, change: Change) {
        self.changes.lock().push(change);
        self.cluster.set_config(&self.config());
    }

    async fn reload(&self, change: Change, apart: Duration) -> Result<(), Error> {
        self.change_config(change);

        let client = Client::new(TIMEOUT);
        for number in self.members() {
            let Some(since_ms) = self.acquire(number, Status::Reloading).await else { continue };
            let node = self.cluster.node(number - 1)?;
            let from_ms = self.observe(format!("{} reloads", node.name()));
            node.write_config(&self.config())?;
            client.get_ok(&node.url("/-/reload")).await?;
            self.history.lock().aborts.push(TimeRange::new(from_ms, now_ms()));
            self.status.lock()[number - 1] = Status::Ready { since_ms };
            sleep(apart).await;
        }
        Ok(())
    }

    async fn outage(&self, reject_connections: bool, length: Duration) -> Result<(), Error> {
        let _exclusive = self.outage.lock().await;
        let from_ms = self.observe("receiver is down".to_owned());
        if reject_connections {
            self.receiver.suspend().await?;
            self.history.lock().aborts.push(TimeRange::new(from_ms, now_ms()));
        } else {
            self.receiver
                .faults()
                .fail(InjectedFailure { status: 503, retry_after: None }, FaultDuration::UntilHealed);
        }
        sleep(length).await;
        self.receiver.faults().end_failure();
        self.receiver.open().await?;

        let megabytes = crate::stats::dir_size(self.cluster.dir()) / 1_000_000;
        let to_ms = self.observe(format!("receiver is up; the nodes store {megabytes} MB"));
        self.history.lock().outages.push(TimeRange::new(from_ms, to_ms));
        Ok(())
    }
}

//! The test environment (targets, verifier, receiver and cluster) and the schedule of a scenario's steps.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::OptionFuture;
use http::{Request, Response};
use parking_lot::Mutex;
use process_kit::http::{Buffered, LOOPBACK, Server};
use process_kit::process::Stopped;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::config::{BATCH_DEADLINE, Endpoints, Isolated, generate, isolate, refresh};
use super::monitor::{ClusterMonitor, poll_all};
use super::screen::Screen;
use super::timeline::{Checkpoint, CheckpointKind, Timeline};
use super::warm_up::WarmUp;
use super::{Check, EngineError, EngineOptions};
use crate::clock::{millis, now_ms};
use crate::local_cluster::{ClusterError, ClusterOptions, LocalCluster, Startup, State};
use crate::logs::flow::LogFlow;
use crate::receiver::Receiver;
use crate::report::{Footprints, Report, RunData};
use crate::scenario::{Action, Allowance, ConfigChange, DEFAULT_LOAD, Scenario};
use crate::scheduler;
use crate::targets::{TargetOptions, Targets};
use crate::verifier::{Verifier, VerifierOptions};

/// The minimum refresh interval of the table. It grows by a second per 1,000 targets, because each refresh
/// lists the targets of every node.
const MIN_REDRAW_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout for the last samples, in addition to two intervals. They may be queued behind a backlog.
const LAST_SAMPLES_TIMEOUT: Duration = Duration::from_secs(60);
/// The time allowed for a scrape and a request in flight.
const IN_FLIGHT_MARGIN: Duration = Duration::from_millis(500);
/// The minimum and maximum number of samples that the verifier keeps per series.
const MIN_HISTORY: usize = 128;
const MAX_HISTORY: usize = 4096;

/// The running test environment.
pub(crate) struct TestEnvironment {
    pub(crate) scenario: Scenario,
    pub(crate) targets: Targets,
    pub(crate) verifier: Arc<Verifier>,
    pub(crate) receiver: Receiver,
    pub(crate) cluster: Arc<LocalCluster>,
    pub(crate) logs: Option<LogFlow>,
    pub(crate) checks: Vec<Arc<dyn Check>>,
    /// The resource usage of the nodes at the scenario's `steady_after`.
    baseline: Mutex<Footprints>,
    pub(crate) timeline: Timeline,
    /// The current configuration.
    pub(crate) config: Mutex<String>,
    /// The text of each step that changes the configuration.
    pub(crate) changes: Vec<String>,
    /// How the tested configuration differs from the user's.
    notes: Vec<String>,
    _discard: Server,
    _scratch: TempDir,
    pub(crate) monitor: Mutex<ClusterMonitor>,
    /// The maximum age of a sample that a node has not sent yet.
    pub(crate) max_unsent_age: Duration,
}

impl TestEnvironment {
    /// Starts the targets, receiver and cluster, and waits for a sample from every target. The scenario's
    /// clock starts then.
    pub(crate) async fn start(
        mut options: EngineOptions,
        mut scenario: Scenario,
        screen: &Screen,
    ) -> Result<Self, EngineError> {
        let listed = scenario.load.targets(DEFAULT_LOAD);
        let targets =
            Targets::start(TargetOptions { targets: scenario.max_targets(), ..listed.clone() }).await?;
        targets.list_first(listed.targets);
        let verifier = Verifier::new(verifier_options(&scenario, &targets));
        let receiver = Receiver::start(verifier.clone()).await.map_err(EngineError::Receiver)?;
        let accept = Buffered(|_: Request<Bytes>| std::future::ready(Response::new(Bytes::new())));
        let discard = Server::bind(LOOPBACK, Arc::new(accept)).await.map_err(EngineError::Receiver)?;
        let scratch = tempfile::tempdir().map_err(EngineError::Receiver)?;

        let endpoints = Endpoints {
            sd_url: targets.sd_url(),
            refresh: refresh(&scenario),
            targets: targets.listen_address(),
            write_url: receiver.url(),
            discard: discard.address(),
            scratch: scratch.path(),
        };
        let Isolated { config, mut changes, jobs, pipeline, mut notes, absent_files } =
            isolate(options.sandbox.as_deref(), &scenario, &endpoints)?;
        notes.iter().for_each(|note| screen.line(note));
        screen.line(&start_message(&scenario));

        if config.is_some() {
            verifier.follow(pipeline);
            scenario.batch_deadline = pipeline.batch_deadline;
            options.arguments.extend(stability_flag(&scenario.cluster.arguments));
        }
        let max_unsent_age =
            IN_FLIGHT_MARGIN + BATCH_DEADLINE.min(scenario.interval()).max(scenario.batch_deadline);

        let logs = match scenario.logs {
            Some(load) => Some(LogFlow::new(load, scenario.length()).await?),
            None => None,
        };
        let checks = std::mem::take(&mut options.checks);
        let log_blocks = logs.iter().map(LogFlow::configuration);
        let blocks: String = log_blocks.chain(checks.iter().map(|check| check.configuration())).collect();
        let extra_receivers: Vec<_> =
            checks.iter().flat_map(|check| check.scrape_receivers()).copied().collect();
        let config =
            config.unwrap_or_else(|| generate(&targets, &receiver, &scenario, &extra_receivers)) + &blocks;
        for (step, change) in scenario.steps.iter().zip(&mut changes) {
            if matches!(step.action, Action::Configure(ConfigChange::Template(_), _)) {
                change.push_str(&blocks);
            }
        }

        let mut cluster = cluster(options, &scenario, config.clone());
        if !pipeline.window.is_zero() {
            cluster.startup = Startup::Together;
        }
        let cluster = LocalCluster::start(cluster).await;
        let cluster = Arc::new(cluster.map_err(|error| error.with_absent_files(&absent_files))?);
        screen.line(&format!(
            "all nodes are ready; waiting for the first samples of {} targets",
            targets.listed_count()
        ));

        let warm_up = WarmUp {
            targets: &targets,
            verifier: &verifier,
            cluster: &cluster,
            interval: scenario.interval(),
        };
        if scenario.cluster.config.is_none() {
            warm_up.wait_for_all_targets().await?;
        } else if let Some(note) = warm_up.learn(pipeline, jobs).await? {
            screen.line(&note);
            notes.push(note);
        }

        let timeline = Timeline::new(now_ms(), scenario.steps.len());
        verifier.expect((0..targets.listed_count()).map(Targets::instance), timeline.start_time().started_ms);
        let (config, monitor, baseline) = (Mutex::new(config), Mutex::default(), Mutex::default());
        Ok(Self {
            scenario,
            targets,
            verifier,
            receiver,
            cluster,
            logs,
            checks,
            baseline,
            timeline,
            config,
            changes,
            notes,
            _discard: discard,
            _scratch: scratch,
            monitor,
            max_unsent_age,
        })
    }

    /// Runs the scenario until its time has elapsed and its last step has finished.
    pub(crate) async fn run(&self) -> Result<(), EngineError> {
        self.poll_nodes().await;
        self.monitor.lock().begin();
        self.mark(CheckpointKind::Start);
        self.logs.iter().for_each(|logs| logs.begin(&self.cluster.nodes()));
        self.checks.iter().for_each(|check| check.begin(&self.cluster.nodes()));

        let steps = schedule(&self.scenario).into_iter().map(|(at, kind)| (at, self.begin(kind))).collect();
        scheduler::perform(steps).await
    }

    /// Records the state at a scheduled time, and returns the work of the step that begins then.
    async fn begin(
        &self,
        kind: CheckpointKind,
    ) -> Result<impl Future<Output = Result<(), EngineError>>, EngineError> {
        let mut work = None;
        match kind {
            CheckpointKind::Step(number) => {
                work = Some(self.execute_step(number, self.begin_step(number).await?))
            }
            CheckpointKind::Baseline => *self.baseline.lock() = Footprints::measure(&self.cluster),
            CheckpointKind::AllowanceEnd(_) | CheckpointKind::Start => self.mark(kind),
            CheckpointKind::Last | CheckpointKind::End => {}
        }
        Ok(async { OptionFuture::from(work).await.unwrap_or(Ok(())) })
    }

    /// Records a checkpoint.
    pub(crate) fn mark(&self, mark: CheckpointKind) {
        let at_ms = now_ms();
        // Samples that a node scraped but did not send are lost with it, so their slots count towards the
        // fault.
        let fault =
            matches!(mark, CheckpointKind::Step(number) if self.scenario.steps[number].action.is_fault());
        self.timeline.record_checkpoint(Checkpoint {
            kind: mark,
            at_ms,
            slots_ms: if fault { at_ms - millis(self.max_unsent_age) } else { at_ms },
            totals: self.verifier.totals(),
            missing_stale: self.verifier.missing_stale(at_ms),
            moves: self.monitor.lock().moves(),
        });
    }

    /// Polls the status of all nodes.
    async fn poll_nodes(&self) {
        let responses = poll_all(&self.cluster).await;
        self.monitor.lock().record_poll(responses);
    }

    /// Refreshes the display periodically. Never returns.
    pub(crate) async fn display_progress(&self, screen: &Screen) -> std::convert::Infallible {
        let redraw_interval = MIN_REDRAW_INTERVAL.max(Duration::from_millis(self.targets.len() as u64));
        let mut ticks = tokio::time::interval(redraw_interval);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.poll_nodes().await;
            let mut view = self.monitor.lock().view(&self.cluster, &self.verifier, self.scenario.interval());
            view.total_duration = self.scenario.length();
            view.elapsed = self.timeline.elapsed();
            view.load = load(&self.scenario, self.targets.listed_count());
            screen.update(&view, &self.timeline.events());
        }
    }

    /// Clears all faults, waits for the last samples and builds the report.
    pub(crate) async fn build_report(&self, screen: &Screen) -> Report {
        let end_ms = now_ms();
        self.poll_nodes().await;
        let growth = self.baseline.lock().growth(&self.cluster);
        self.clear_faults().await;
        screen.line("");
        screen.line("waiting for the last samples");
        self.wait_for_last_samples(end_ms).await;
        self.mark(CheckpointKind::End);
        let mut checkpoints = self.timeline.checkpoints();
        if let Some(last) = checkpoints.last_mut() {
            (last.at_ms, last.slots_ms) = (end_ms, end_ms);
        }
        let (nodes, longest_stall) = {
            let monitor = self.monitor.lock();
            (monitor.costs(&self.cluster), monitor.longest_stall())
        };
        let mut report = Report::evaluate(&RunData {
            scenario: &self.scenario,
            verifier: &self.verifier,
            targets: &self.targets,
            received: self.receiver.received(),
            started_ms: self.timeline.start_time().started_ms,
            checkpoints,
            results: self.timeline.results(),
            events: self.timeline.events(),
            nodes,
            growth,
            longest_stall_ms: u64::try_from(longest_stall.as_millis()).unwrap_or(u64::MAX),
        });
        report.config_notes.clone_from(&self.notes);
        for check in &self.checks {
            check.drain(self.timeline.start_time().started_ms..end_ms).await;
        }
        report
    }

    /// Returns the receivers that share the injected faults: those of samples, log lines and checks.
    pub(super) fn receivers(&self) -> Vec<&Receiver> {
        let logs = self.logs.as_ref().map(LogFlow::receiver);
        let checks = self.checks.iter().filter_map(|check| check.receiver());
        [&self.receiver].into_iter().chain(logs).chain(checks).collect()
    }

    /// Clears the faults that interrupted steps left active.
    async fn clear_faults(&self) {
        for receiver in self.receivers() {
            receiver.faults().heal();
            // If the port was lost, the missing samples are reported as gaps.
            let _ = receiver.open().await;
        }
        self.cluster.heal_all();
        self.cluster
            .nodes()
            .iter()
            .filter(|node| node.state() == State::Paused)
            .for_each(|node| node.resume());
    }

    /// Waits until every listed target has a sample from after the end. The wait has a timeout, because some
    /// targets may never get one.
    async fn wait_for_last_samples(&self, end_ms: i64) {
        let listed: Vec<String> = self.targets.listed().map(Targets::instance).collect();
        let deadline = Instant::now() + LAST_SAMPLES_TIMEOUT + 2 * self.scenario.interval();
        while Instant::now() < deadline {
            let live = self.verifier.live();
            if listed.iter().all(|target| live.get(target).is_none_or(|l| l.newest_ms >= end_ms)) {
                return;
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Stops all nodes gracefully.
    pub(crate) async fn stop_all(&self) -> Vec<(String, Result<Stopped, ClusterError>)> {
        self.cluster.stop_all().await
    }
}

/// Returns the steps and checkpoints of a scenario in time order.
fn schedule(scenario: &Scenario) -> Vec<(Duration, CheckpointKind)> {
    let steps = scenario.steps.iter().enumerate();
    let mut schedule: Vec<(Duration, CheckpointKind)> =
        steps.clone().map(|(number, step)| (step.at, CheckpointKind::Step(number))).collect();
    // A step without an allowance needs no end checkpoint.
    let with_allowance = steps.filter(|(_, step)| scenario.allowance(step) != Allowance::NO_LOSS);
    schedule.extend(
        with_allowance
            .map(|(number, step)| (scenario.allowance_end(step), CheckpointKind::AllowanceEnd(number))),
    );
    schedule.extend(scenario.steady_after.map(|at| (at, CheckpointKind::Baseline)));
    schedule.sort_by_key(|(at, mark)| (*at, matches!(mark, CheckpointKind::Step(_))));
    schedule.push((scenario.length(), CheckpointKind::Last));
    schedule
}

/// Returns the flag that permits all features, because the test does not know the flags used in production.
pub(crate) fn stability_flag(arguments: &[String]) -> Option<String> {
    const FLAG: &str = "--stability.level";

    let is_set = arguments.iter().any(|argument| argument.starts_with(FLAG));
    (!is_set).then(|| format!("{FLAG}=experimental"))
}

/// Returns verifier options that retain the whole scenario, within bounds.
fn verifier_options(scenario: &Scenario, targets: &Targets) -> VerifierOptions {
    let defaults = VerifierOptions::new(scenario.interval());
    let slots = scenario.length().as_nanos() / scenario.interval().as_nanos().max(1);
    let series: usize = (0..targets.len()).map(|t| targets.series(t)).sum();
    VerifierOptions {
        // Add slots for the time before the start and after the end.
        max_samples: usize::try_from(slots + slots / 4).unwrap_or(usize::MAX).clamp(MIN_HISTORY, MAX_HISTORY),
        // A churning series has several identities over time.
        max_series: defaults.max_series.max(series * 3),
        max_targets: defaults.max_targets.max(targets.len()),
        ..defaults
    }
}

fn cluster(options: EngineOptions, scenario: &Scenario, config: String) -> ClusterOptions {
    ClusterOptions {
        nodes: scenario.nodes(),
        cluster_name: options.cluster_name,
        upgrade_from: options.upgrade_from,
        runner: options.runner,
        launch: options.launch,
        startup: options.startup,
        relays: scenario.has_partitions(),
        arguments: [options.arguments, scenario.cluster.arguments.clone()].concat(),
        environment: scenario.cluster.environment.clone(),
        dir: options.dir,
        ..ClusterOptions::new(options.binary, config)
    }
}

fn start_message(scenario: &Scenario) -> String {
    let targets = scenario.load.targets(DEFAULT_LOAD).targets;
    format!(
        "{}: starting {} nodes, {}, for {:?}",
        scenario.name,
        scenario.nodes(),
        load(scenario, targets),
        scenario.length()
    )
}

/// Describes the load, such as `60 targets × 500 series every 2s`.
fn load(scenario: &Scenario, targets: usize) -> String {
    let options = scenario.load.targets(DEFAULT_LOAD);
    let series = match &options.mix[..] {
        [] => options.series.to_string(),
        mix => mix.iter().map(|s| s.series.to_string()).collect::<Vec<_>>().join("/"),
    };
    format!("{targets} targets × {series} series every {:?}", scenario.interval())
}

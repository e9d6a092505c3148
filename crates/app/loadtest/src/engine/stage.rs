//! The test environment (targets, judge, receiver and cluster) and the schedule of a scenario's steps.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::config::{BATCH_DEADLINE, fill, template, templates, written};
use super::screen::Screen;
use super::story::{Mark, Moment, Story};
use super::watch::{Watch, ask_all};
use super::{EngineError, EngineOptions};
use crate::clock::{millis, now_ms};
use crate::judge::{Judge, JudgeOptions};
use crate::local_cluster::{ClusterError, ClusterOptions, LocalCluster, State};
use crate::logs::flow::Flow;
use crate::process::Stopped;
use crate::receiver::Receiver;
use crate::report::{Evidence, Footprints, Report};
use crate::scenario::{Allow, BASIS, Scenario};
use crate::targets::{TargetOptions, Targets};

/// The minimum refresh interval of the table. It grows by a second per 1,000 targets, because each refresh
/// lists the targets of every node.
const REDRAW: Duration = Duration::from_secs(1);
/// The timeout for the first samples after all nodes are ready, in addition to two intervals.
const FIRST_SAMPLES: Duration = Duration::from_secs(30);
/// The timeout for the last samples, in addition to two intervals. They may be queued behind a backlog.
const LAST_SAMPLES: Duration = Duration::from_secs(60);
/// The batch deadline assumed for a user's configuration: Alloy's default.
const USUAL_DEADLINE: Duration = Duration::from_secs(5);
/// The time allowed for a scrape and a request in flight.
const ON_THE_WAY: Duration = Duration::from_millis(500);
/// The minimum and maximum number of samples that the judge keeps per series.
const HISTORY: (usize, usize) = (128, 4096);

/// The running test environment.
pub(crate) struct Stage {
    pub(crate) scenario: Scenario,
    pub(crate) targets: Targets,
    pub(crate) judge: Arc<Judge>,
    pub(crate) receiver: Receiver,
    pub(crate) cluster: Arc<LocalCluster>,
    pub(crate) logs: Option<Flow>,
    /// The resource usage of the nodes at the scenario's `steady_after`.
    baseline: Mutex<Footprints>,
    pub(crate) story: Story,
    /// The current configuration.
    pub(crate) config: Mutex<String>,
    /// The configuration of each step that has a template.
    pub(crate) templates: Vec<Option<String>>,
    pub(crate) watch: Mutex<Watch>,
    /// The maximum age of a sample that a node has not sent yet.
    pub(crate) unsent: Duration,
}

impl Stage {
    /// Starts the targets, receiver and cluster, and waits for a sample from every target. The scenario's
    /// clock starts then.
    pub(crate) async fn set(
        options: EngineOptions,
        scenario: Scenario,
        screen: &Screen,
    ) -> Result<Self, EngineError> {
        let template = scenario.cluster.config.as_deref().map(template).transpose()?;
        let templates = templates(&scenario)?;
        let listed = scenario.load.targets(BASIS);
        let targets =
            Targets::start(TargetOptions { targets: scenario.most_targets(), ..listed.clone() }).await?;
        targets.announce(listed.targets);
        screen.line(&opening(&scenario));
        let judge = Judge::new(judged(&scenario, &targets));
        let receiver = Receiver::start(judge.clone()).await.map_err(EngineError::Receiver)?;
        let unsent = ON_THE_WAY
            + if template.is_some() { USUAL_DEADLINE } else { BATCH_DEADLINE.min(scenario.interval()) };
        let logs = match scenario.logs {
            Some(load) => Some(Flow::new(load, scenario.length()).await?),
            None => None,
        };
        let log_blocks = logs.as_ref().map(Flow::configuration).unwrap_or_default();
        let fill = |text: &String| fill(text, &targets, &receiver, &scenario) + &log_blocks;
        let config =
            template.as_ref().map_or_else(|| written(&targets, &receiver, &scenario) + &log_blocks, fill);
        let templates = templates.iter().map(|template| template.as_ref().map(fill)).collect();
        let cluster = Arc::new(LocalCluster::start(cluster(options, &scenario, config.clone())).await?);
        screen.line(&format!(
            "all nodes are ready; waiting for the first samples of {} targets",
            targets.announced()
        ));
        first_samples(&targets, &judge, &cluster, FIRST_SAMPLES + 2 * scenario.interval()).await?;
        let story = Story::new(now_ms(), scenario.steps.len());
        judge.expect((0..targets.announced()).map(Targets::instance), story.times().begun_ms);
        let (config, watch, baseline) = (Mutex::new(config), Mutex::default(), Mutex::default());
        Ok(Self {
            scenario,
            targets,
            judge,
            receiver,
            cluster,
            logs,
            baseline,
            story,
            config,
            templates,
            watch,
            unsent,
        })
    }

    /// Runs the scenario until its time has elapsed and its last step has finished.
    pub(crate) async fn play(self: &Arc<Self>) -> Result<(), EngineError> {
        self.look().await;
        self.watch.lock().begin();
        self.mark(Mark::Start);
        let mut doing: JoinSet<Result<(), EngineError>> = JoinSet::new();
        self.logs.iter().for_each(|logs| logs.begin(&self.cluster.nodes()));
        if let Some(at) = self.scenario.steady_after {
            let stage = Arc::clone(self);
            doing.spawn(async move {
                sleep(at).await;
                *stage.baseline.lock() = Footprints::of(&stage.cluster);
                Ok(())
            });
        }
        for (at, mark) in agenda(&self.scenario) {
            let due = sleep_until(self.story.times().begun + at);
            tokio::pin!(due);
            loop {
                tokio::select! {
                    () = &mut due => break,
                    Some(done) = doing.join_next() => done??,
                }
            }
            match mark {
                Mark::Step(number) => {
                    let cast = self.begin(number).await?;
                    let stage = Arc::clone(self);
                    doing.spawn(async move { stage.perform(number, cast).await });
                }
                Mark::Over(_) | Mark::Start => self.mark(mark),
                Mark::Last | Mark::End => {}
            }
        }
        while let Some(done) = doing.join_next().await {
            done??;
        }
        Ok(())
    }

    /// Records a checkpoint.
    pub(crate) fn mark(&self, mark: Mark) {
        let at_ms = now_ms();
        // Samples that a node scraped but did not send are lost with it, so their slots count towards the
        // fault.
        let fault = matches!(mark, Mark::Step(number) if self.scenario.steps[number].action.is_fault());
        self.story.mark(Moment {
            mark,
            at_ms,
            slots_ms: if fault { at_ms - millis(self.unsent) } else { at_ms },
            totals: self.judge.totals(),
            missing_stale: self.judge.missing_stale(at_ms),
            moves: self.watch.lock().moves(),
        });
    }

    /// Polls the status of all nodes.
    async fn look(&self) {
        let answers = ask_all(&self.cluster).await;
        self.watch.lock().hear(answers);
    }

    /// Refreshes the display periodically. Never returns.
    pub(crate) async fn show(&self, screen: &Screen) -> std::convert::Infallible {
        let every = REDRAW.max(Duration::from_millis(self.targets.len() as u64));
        let mut ticks = tokio::time::interval(every);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            self.look().await;
            let mut view = self.watch.lock().view(&self.cluster, &self.judge, self.scenario.interval());
            view.whole = self.scenario.length();
            view.elapsed = self.story.elapsed();
            view.load = load(&self.scenario, self.targets.announced());
            screen.show(&view, &self.story.events());
        }
    }

    /// Clears all faults, waits for the last samples and builds the report.
    pub(crate) async fn weigh(&self, screen: &Screen) -> Report {
        let end_ms = now_ms();
        self.look().await;
        let growth = self.baseline.lock().growth(&self.cluster);
        self.heal().await;
        screen.line("");
        screen.line("waiting for the last samples");
        self.last_samples(end_ms).await;
        self.mark(Mark::End);
        let mut moments = self.story.moments();
        if let Some(last) = moments.last_mut() {
            (last.at_ms, last.slots_ms) = (end_ms, end_ms);
        }
        let (nodes, stood_still) = {
            let watch = self.watch.lock();
            (watch.costs(&self.cluster), watch.stood_still())
        };
        Report::of(&Evidence {
            scenario: &self.scenario,
            judge: &self.judge,
            targets: &self.targets,
            received: self.receiver.received(),
            begun_ms: self.story.times().begun_ms,
            moments,
            done: self.story.done(),
            events: self.story.events(),
            nodes,
            growth,
            stood_still_ms: u64::try_from(stood_still.as_millis()).unwrap_or(u64::MAX),
        })
    }

    /// Returns the sample receiver and, if there is one, the log receiver.
    pub(super) fn receivers(&self) -> Vec<&Receiver> {
        [&self.receiver].into_iter().chain(self.logs.as_ref().map(Flow::receiver)).collect()
    }

    /// Clears the faults that interrupted steps left active.
    async fn heal(&self) {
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
    async fn last_samples(&self, end_ms: i64) {
        let listed: Vec<String> = self.targets.listed().map(Targets::instance).collect();
        let deadline = Instant::now() + LAST_SAMPLES + 2 * self.scenario.interval();
        while Instant::now() < deadline {
            let live = self.judge.live();
            if listed.iter().all(|target| live.get(target).is_some_and(|l| l.newest_ms >= end_ms)) {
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
fn agenda(scenario: &Scenario) -> Vec<(Duration, Mark)> {
    let steps = scenario.steps.iter().enumerate();
    let mut agenda: Vec<(Duration, Mark)> =
        steps.clone().map(|(number, step)| (step.at, Mark::Step(number))).collect();
    // A step without an allowance needs no end checkpoint.
    let costly = steps.filter(|(_, step)| scenario.allow(step) != Allow::NOTHING);
    agenda.extend(costly.map(|(number, step)| (scenario.over(step), Mark::Over(number))));
    agenda.sort_by_key(|(at, mark)| (*at, matches!(mark, Mark::Step(_))));
    agenda.push((scenario.length(), Mark::Last));
    agenda
}

async fn first_samples(
    targets: &Targets,
    judge: &Judge,
    cluster: &LocalCluster,
    within: Duration,
) -> Result<(), EngineError> {
    let deadline = Instant::now() + within;
    loop {
        let seen = judge.targets_seen();
        if seen >= targets.announced() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let log = cluster.node(0).map(|n| n.log_tail()).unwrap_or_default();
            return Err(EngineError::NoSamples { seen, targets: targets.announced(), within, log });
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// Returns judge options that retain the whole scenario, within bounds.
fn judged(scenario: &Scenario, targets: &Targets) -> JudgeOptions {
    let usual = JudgeOptions::new(scenario.interval());
    let slots = scenario.length().as_nanos() / scenario.interval().as_nanos().max(1);
    let series: usize = (0..targets.len()).map(|t| targets.series(t)).sum();
    JudgeOptions {
        // Add slots for the time before the start and after the end.
        max_samples: usize::try_from(slots + slots / 4).unwrap_or(usize::MAX).clamp(HISTORY.0, HISTORY.1),
        // A churning series has several identities over time.
        max_series: usual.max_series.max(series * 3),
        max_targets: usual.max_targets.max(targets.len()),
        ..usual
    }
}

fn cluster(options: EngineOptions, scenario: &Scenario, config: String) -> ClusterOptions {
    ClusterOptions {
        nodes: scenario.nodes(),
        cluster_name: options.cluster_name,
        upgrade_from: options.upgrade_from,
        runner: options.runner,
        launch: options.launch,
        relays: scenario.cuts(),
        arguments: [options.arguments, scenario.cluster.arguments.clone()].concat(),
        environment: scenario.cluster.environment.clone(),
        dir: options.dir,
        ..ClusterOptions::new(options.binary, config)
    }
}

fn opening(scenario: &Scenario) -> String {
    let targets = scenario.load.targets(BASIS).targets;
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
    let options = scenario.load.targets(BASIS);
    let series = match &options.mix[..] {
        [] => options.series.to_string(),
        mix => mix.iter().map(|s| s.series.to_string()).collect::<Vec<_>>().join("/"),
    };
    format!("{targets} targets × {series} series every {:?}", scenario.interval())
}

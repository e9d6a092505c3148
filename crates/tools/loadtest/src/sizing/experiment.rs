//! Runs the trials side by side: a warm-up, the measurement, and a receiver outage.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use serde::Serialize;
use tokio::time::{Instant, sleep_until};

use super::model::{CostModel, Observation, Usage, Workload};
use super::trial::{Role, Trial};
use super::{CLUSTER_NODES, MIB, SizingError, SizingOptions, node_api};
use crate::report::mm_ss;
use crate::stats::thread_waits;

/// The size of the larger reference trials, relative to the smaller ones.
const REFERENCE_RATIO: f64 = 3.0;
/// Waiting for several rounds of a rarer job would make the test too long.
const MAX_PERIOD: Duration = Duration::from_secs(300);
/// The time for the cluster to form, and for queues to move to disk in an outage.
const MARGIN_SECONDS: usize = 15;
const PROGRESS_SECONDS: usize = 15;
/// The share of the time that a thread may wait for a CPU.
const MAX_CPU_WAIT: f64 = 0.25;
/// A longer delay of the test's own timer means that the targets and the receiver were stalled too.
const MAX_TIMER_DELAY: Duration = Duration::from_secs(3);

/// A part of the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    WarmUp,
    Measurement,
    Outage,
}

impl Phase {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::WarmUp => "warm-up",
            Self::Measurement => "measurement",
            Self::Outage => "backend outage",
        }
    }
}

/// One second of the measured cluster.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Moment {
    pub(super) phase: Phase,
    pub(super) nodes: Vec<Usage>,
    pub(super) received_bytes: u64,
}

pub(super) struct Results {
    /// The mean usage of the cluster's nodes.
    pub(super) measured: Usage,
    /// The resident memory of a node that its usage excludes.
    pub(super) file_backed_bytes: u64,
    pub(super) model: CostModel,
    /// The work of the whole fleet.
    pub(super) workload: Workload,
    pub(super) disk_bytes_per_sample: f64,
    pub(super) timeline: Vec<Moment>,
    pub(super) warnings: Vec<String>,
}

struct Experiment {
    cluster: Trial,
    /// The small and the large trial of one node, followed by those of discovery.
    references: Vec<Trial>,
    timeline: Vec<Moment>,
    total_seconds: usize,
}

pub(super) async fn run(options: &SizingOptions, interval: Duration) -> Result<Results, SizingError> {
    let longest = interval.max(options.config.window);
    let period = longest.min(MAX_PERIOD).as_secs().max(1) as usize;
    let warm_up = 2 * period + MARGIN_SECONDS;
    let length = (options.length.as_secs() as usize).max(1).next_multiple_of(period);
    let outage = period + MARGIN_SECONDS;

    let mut warnings = Vec::new();
    if longest > MAX_PERIOD {
        warnings
            .push(format!("intervals above {MAX_PERIOD:?} are measured only in part; set --for {longest:?}"));
    }

    let mut experiment = Experiment::start(options, warm_up + length + outage).await?;
    experiment.observe(Phase::WarmUp, warm_up - period).await?;

    // A rate needs two samples of each series, even if the measurement has only one interval.
    experiment.cluster.server.start_counting();
    experiment.references[0].server.start_counting();
    experiment.observe(Phase::WarmUp, period).await?;
    let workload = experiment.measure(length, &mut warnings).await?;

    let observe = |trial: &Trial| Observation { share: trial.share, usage: trial.usage(length) };
    let measured = observe(&experiment.cluster);
    let references = Vec::from_iter(experiment.references.drain(..).map(|trial| observe(&trial)));
    let mut model = if workload.is_static {
        CostModel::fit_static(measured.usage, references[1].usage, references[3].usage)
    } else {
        CostModel::fit(measured, [references[0], references[1]], [references[2], references[3]])
    };

    let readings = experiment.cluster.readings.last().into_iter().flatten();
    let file_backed_bytes = readings.map(|node| node.file_backed_bytes).max().unwrap_or_default();

    experiment.cluster.server.start_outage();
    experiment.observe(Phase::Outage, outage).await?;
    let disk = ["collector_remote_write_disk_bytes", "collector_remote_write_disk_samples"];
    let [disk_bytes, disk_samples] = experiment.cluster.metrics(disk).await?;

    // Without a disk queue, its size can only be estimated from the requests.
    let sent = workload.total();
    let wire_bytes_per_sample = sent.bytes_per_second / sent.samples_per_second;
    let disk_bytes_per_sample =
        if disk_samples > 0.0 { disk_bytes / disk_samples } else { wire_bytes_per_sample };

    let timeline = experiment.timeline;
    let peak =
        timeline.iter().flat_map(|moment| &moment.nodes).map(|node| node.memory_bytes).fold(0.0, f64::max);
    model.burst_bytes = peak - measured.usage.memory_bytes;
    Ok(Results {
        measured: measured.usage,
        file_backed_bytes,
        model,
        workload,
        disk_bytes_per_sample,
        timeline,
        warnings,
    })
}

impl Experiment {
    async fn start(options: &SizingOptions, total_seconds: usize) -> Result<Self, SizingError> {
        // No deployed node has more than this to scrape.
        let large = options.share.min(1.0 / CLUSTER_NODES as f64);
        let small = large / REFERENCE_RATIO;

        let references = vec![
            Trial::start(options, "single-small", small, Role::Single).await?,
            Trial::start(options, "single-large", large, Role::Single).await?,
            Trial::start(options, "discovery-small", small, Role::Discovery).await?,
            Trial::start(options, "discovery-large", options.share, Role::Discovery).await?,
        ];
        let cluster = Trial::start(options, "cluster", options.share, Role::Cluster).await?;
        Ok(Self { cluster, references, timeline: Vec::new(), total_seconds })
    }

    fn trials(&self) -> impl Iterator<Item = &Trial> {
        self.references.iter().chain([&self.cluster])
    }

    /// Reads all nodes at the start and after each second.
    async fn observe(&mut self, phase: Phase, seconds: usize) -> Result<(), SizingError> {
        let started = Instant::now();
        let mut received = self.cluster.server.received_bytes();

        for second in 0..=seconds {
            let due = started + Duration::from_secs(second as u64);
            sleep_until(due).await;
            if phase == Phase::Measurement && due.elapsed() > MAX_TIMER_DELAY {
                return Err(SizingError::Overloaded(format!("the test stalled for {:.0?}", due.elapsed())));
            }

            self.references.iter_mut().chain([&mut self.cluster]).try_for_each(Trial::read)?;
            if second > 0 {
                let before = std::mem::replace(&mut received, self.cluster.server.received_bytes());
                self.record(phase, received - before);
            }
        }
        Ok(())
    }

    fn record(&mut self, phase: Phase, received_bytes: u64) {
        let [.., before, now] = &self.cluster.readings[..] else { return };
        let nodes = before.iter().zip(now).map(|(before, now)| Usage {
            memory_bytes: now.memory_bytes,
            cores: now.cpu_seconds - before.cpu_seconds,
        });
        self.timeline.push(Moment { phase, nodes: nodes.collect(), received_bytes });

        if self.timeline.len().is_multiple_of(PROGRESS_SECONDS) {
            let [elapsed, total] = [self.timeline.len(), self.total_seconds]
                .map(|seconds| mm_ss(Duration::from_secs(seconds as u64)));
            let Usage { memory_bytes, cores } = self.cluster.usage(PROGRESS_SECONDS);
            eprintln!(
                "{elapsed} of {total}  {}: {:.0} MiB and {cores:.3} cores per node",
                phase.name(),
                memory_bytes / MIB
            );
        }
    }

    /// Runs the measurement, and returns the work of the whole fleet.
    async fn measure(&mut self, seconds: usize, warnings: &mut Vec<String>) -> Result<Workload, SizingError> {
        let skipped = self.skipped_scrapes().await?;
        let waits = self.cpu_waits();

        self.observe(Phase::Measurement, seconds).await?;

        let counted = [&self.references[0], &self.cluster];
        let [mut small, mut large] = counted.map(|trial| Workload {
            jobs: trial.server.finish_counting(),
            largest_target: trial.server.largest_target() as f64,
            ..Workload::default()
        });
        self.check_cpu_waits(&waits, seconds)?;
        let skipped = self.skipped_scrapes().await? - skipped;
        if skipped > 0.0 {
            return Err(SizingError::Overloaded(format!("the nodes skipped {skipped} scrapes")));
        }

        count_targets(counted[0], &mut small).await?;
        warnings.extend(count_targets(counted[1], &mut large).await?);
        if large.total().samples_per_second == 0.0 {
            return Err(SizingError::NothingForwarded);
        }

        let mut workload = Workload::extrapolate((counted[0].share, &small), (counted[1].share, &large));
        // Discovery grows with the fleet even if the rules keep the same targets of every sample.
        workload.is_static &= !self.cluster.server.provides_discovery();
        Ok(workload)
    }

    /// Returns the scrapes that the nodes have skipped so far. Fails if one is short of memory.
    async fn skipped_scrapes(&self) -> Result<f64, SizingError> {
        let mut total = 0.0;

        for trial in self.trials() {
            let [skipped, pressure] = trial
                .metrics(["collector_scrape_slots_skipped_total", "collector_memory_pressure_level"])
                .await?;
            if pressure > 0.0 {
                return Err(SizingError::Overloaded("a node was short of memory".to_owned()));
            }
            total += skipped;
        }
        Ok(total)
    }

    fn cpu_waits(&self) -> HashMap<u32, Duration> {
        self.trials().flat_map(Trial::pids).chain([std::process::id()]).flat_map(thread_waits).collect()
    }

    fn check_cpu_waits(&self, before: &HashMap<u32, Duration>, seconds: usize) -> Result<(), SizingError> {
        let waits = self.cpu_waits().into_iter();
        let waits = waits
            .map(|(thread, total)| total.saturating_sub(before.get(&thread).copied().unwrap_or_default()));

        let share = waits.max().unwrap_or_default().as_secs_f64() / seconds as f64;
        if share > MAX_CPU_WAIT {
            return Err(SizingError::Overloaded(format!(
                "a thread waited for a CPU {:.0}% of the time",
                share * 100.0
            )));
        }
        Ok(())
    }
}

/// Adds the targets of a trial and their series. Returns a warning for each job with failed scrapes.
async fn count_targets(trial: &Trial, workload: &mut Workload) -> Result<Vec<String>, SizingError> {
    let mut errors = BTreeMap::new();

    for node in trial.cluster.nodes() {
        for target in node_api::targets(&node).await?.active_targets {
            workload.targets += 1.0;
            workload.scraped_series += target.samples as f64;
            if !target.last_error.is_empty() {
                errors.insert(target.scrape_pool, target.last_error);
            }
        }
    }
    Ok(errors
        .iter()
        .map(|(pool, error)| {
            format!("{pool} has failed scrapes, which cost less than successful ones: {error}")
        })
        .collect())
}

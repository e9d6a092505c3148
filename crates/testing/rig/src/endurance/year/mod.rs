//! Compresses a year of events into one run of the reference installation, and finds what they leave behind.
//!
//! The first node of each collector is never restarted. It is measured while it is fresh, and again with the
//! same load after the events and a quiet period. See `docs/development/system-tests.md#endurance`.

mod events;
mod report;
mod usage;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use loadtest::local_cluster::{ClusterError, Node};
use process_kit::http::FetchError;
use tokio::time::{Instant, sleep, sleep_until};

use crate::reference::{
    ArrivalLog, Backend, FleetOptions, Installation, InstallationError, InstallationOptions, Role,
};
pub use events::Events;
use events::Revisions;
pub use report::{HeapSample, YearReport};
use usage::{HEAP_SAMPLE_BYTES, Usage};

/// The time after which the state of an ended pod, job or node is gone. Most state is kept for up to ten
/// minutes, and `prometheus.aggregate` looks for it once per minute.
const RETENTION: Duration = Duration::from_secs(11 * 60 + 30);
/// Makes the collectors keep the read position of a deleted file for this many seconds instead of a day.
const POSITION_RETENTION: (&str, &str) = ("COLLECTOR_TEST_POSITION_RETENTION", "30");
/// The length of a measurement, and of the warm-up before the first one.
const MEASUREMENT: Duration = Duration::from_secs(60);
/// Long enough for discovery, a claim and two scrapes. It determines how many pods run at a time.
const POD_LIFETIME: Duration = Duration::from_secs(30);
/// The time between scrapes, and between exports.
const INTERVAL: Duration = Duration::from_secs(10);
/// How often the heap is recorded for the timeline.
const TIMELINE_SAMPLES: u32 = 30;

/// The description of a run.
#[derive(Clone, Debug)]
pub struct YearOptions {
    /// The collector's binary.
    pub binary: PathBuf,
    /// A wrapper command and its arguments, placed before the binary.
    pub runner: Vec<String>,
    /// The events to perform. Those for which the machine has no time are omitted.
    pub events: Events,
    /// The length of the run. Below 30 minutes, it ends before all state of the events has expired.
    pub length: Duration,
    /// The `--memory.limit` of each collector.
    pub memory_limit: u64,
    /// Whether to add a pipeline that keeps state for every pod, so that the run must fail.
    pub plants_leak: bool,
    /// An empty directory for configurations, logs and storage. Defaults to a temporary one.
    pub dir: Option<PathBuf>,
}

/// Why a run could not be completed.
#[derive(Debug, thiserror::Error)]
pub enum YearError {
    /// The installation failed to start, or has stopped working.
    #[error(transparent)]
    Installation(#[from] InstallationError),
    /// A node failed to join, reload or stop.
    #[error(transparent)]
    Node(#[from] ClusterError),
    /// A node did not serve its metrics.
    #[error("failed to measure a collector: {0}; if the machine is overloaded, request fewer events")]
    Metrics(#[from] FetchError),
    /// A file, a port or `/proc` was unavailable.
    #[error("failed to access a file or a port: {0}")]
    System(#[from] std::io::Error),
}

/// The lengths of the parts of a run. The order is a warm-up, a measurement, the events, the quiet period and
/// another measurement.
#[derive(Clone, Copy, Debug)]
struct Phases {
    measurement: Duration,
    events: Duration,
    quiet: Duration,
}

impl Phases {
    fn new(length: Duration) -> Self {
        let measurement = MEASUREMENT.min(length / 10);
        let quiet = RETENTION.min(length * 2 / 5);

        Self { measurement, quiet, events: length - 3 * measurement - quiet }
    }
}

impl YearOptions {
    fn installation(&self, revisions: &Revisions, phases: Phases) -> InstallationOptions {
        let pods_per_second = f64::from(self.events.replaced_pods) / phases.events.as_secs_f64();
        let defaults = FleetOptions::default();

        // A leak grows with the events and not with the items, so the pods emit little.
        let fleet = FleetOptions {
            nodes: 1,
            pods: defaults.pods.max((pods_per_second * POD_LIFETIME.as_secs_f64()) as usize),
            exported_items: 2,
            lines_per_second: 0.1,
            interval: INTERVAL,
            ..defaults
        };

        InstallationOptions {
            fleet,
            metrics_nodes: 3,
            runner: self.runner.clone(),
            arguments: vec![
                format!("--memory.limit={}", self.memory_limit),
                format!("--memory.sample-interval={HEAP_SAMPLE_BYTES}"),
            ],
            environment: vec![(POSITION_RETENTION.0.to_owned(), POSITION_RETENTION.1.to_owned())],
            dir: self.dir.clone(),
            ..InstallationOptions::new(self.binary.clone(), revisions.destinations(0))
        }
    }
}

/// Performs a run, and passes each sample of its timeline to `progress`. Dropping the future kills the nodes.
///
/// # Errors
/// Fails if a collector exits, or does not start, reload, stop or respond.
pub async fn run(options: &YearOptions, progress: impl Fn(&HeapSample)) -> Result<YearReport, YearError> {
    let ledger = Arc::new(ArrivalLog::default());
    let backend = Backend::start(Arc::clone(&ledger)).await?;
    let revisions = Revisions { url: backend.url(), plants_leak: options.plants_leak };

    let phases = Phases::new(options.length);
    let description = options.installation(&revisions, phases);
    let running_pods = description.fleet.pods;
    let installation = Installation::start(description).await?;

    let first_nodes = installation.clusters().map(|(role, cluster)| Ok((role, cluster.node(0)?)));
    let nodes: Vec<(Role, Arc<Node>)> = first_nodes.collect::<Result<_, ClusterError>>()?;
    let measure = || try_join_all(nodes.iter().map(|(_, node)| Usage::measure(node, phases.measurement)));

    let age = async {
        sleep(phases.measurement).await;
        let fresh = measure().await?;

        let performed = events::perform(&installation, &revisions, options.events, phases.events).await?;
        sleep(phases.quiet).await;
        let aged = measure().await?;

        // A collector that has stopped working would leak nothing.
        installation.emit(1).await?;
        Ok::<_, YearError>((fresh, performed, aged))
    };
    let ((fresh, performed, aged), timeline) =
        tokio::try_join!(age, record_timeline(&nodes, options.length, progress))?;

    let usages = nodes.iter().zip(fresh.iter().zip(&aged));
    let collectors = usages.map(|((role, _), (fresh, aged))| report::compare(*role, fresh, aged, performed));

    Ok(YearReport {
        passed: false,
        requested: options.events,
        performed,
        running_pods,
        retention_passed: phases.quiet >= RETENTION,
        collectors: collectors.collect(),
        deliveries: report::deliveries(&installation.fleet().started_pods(), |pod, source| {
            ledger.has_stored(pod, source)
        }),
        timeline,
    }
    .evaluated())
}

async fn record_timeline(
    nodes: &[(Role, Arc<Node>)],
    length: Duration,
    progress: impl Fn(&HeapSample),
) -> Result<Vec<HeapSample>, YearError> {
    let start = Instant::now();
    let mut timeline = Vec::new();

    for number in 1..=TIMELINE_SAMPLES {
        sleep_until(start + length * number / TIMELINE_SAMPLES).await;

        let mut sample = HeapSample { seconds: start.elapsed().as_secs(), ..HeapSample::default() };
        for (role, node) in nodes {
            sample.heap_bytes.insert(role.name(), usage::heap_bytes(node).await?);
        }

        progress(&sample);
        timeline.push(sample);
    }
    Ok(timeline)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_an_hour_has_events_for_longer_than_the_retention_and_then_waits_for_it() {
        let phases = Phases::new(Duration::from_secs(30 * 60));

        assert!(phases.events > RETENTION && phases.quiet == RETENTION, "{phases:?}");
    }
}

//! The testbed of real collector processes, with targets and a receiver on loopback.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use loadtest::clock::now_ms;
use loadtest::local_cluster::{ClusterOptions, LocalCluster, Node, PartitionMode, State, start_together};
use loadtest::loss_model::SILENT_DETECTION_MS;
use loadtest::receiver::{Receiver, ReceiverFault};
use loadtest::targets::{Scrape, TargetOptions, Targets};
use parking_lot::Mutex;
use process_kit::http::Client;
use tokio::time::sleep;

use super::driver::{STALL_PERIOD_MS, TIMEOUT};
use super::{
    Backend, Change, Driver, Fault, Impairment, NodeNumber, Options, Schedule, StepError, Testbed, Workload,
    config,
};
use crate::aggregation::AggregateCheck;
use crate::history::Settings;

/// Longer than any downtime but a late return, and short enough to wait out after a permanent kill.
const BACKLOG_WAIT_MS: i64 = 15_000;
/// The nodes' `--cluster.forget-after`. It exceeds the longest scheduled partition.
const FORGET_AFTER_MS: i64 = 25_000;
const TARGETS: usize = 12;
/// `up` and the four `scrape_*` series.
const REPORT_SERIES: usize = 5;
/// How long the delivery of a large backlog may take.
const LARGE_REPLAY_MS: i64 = 120_000;
/// The delay of a slow link between nodes, in each direction. It also limits the link to about 1 MB/s.
const LINK_DELAY: Duration = Duration::from_millis(60);
/// The response time of the receiver behind a slow link.
const RECEIVER_DELAY: Duration = Duration::from_millis(300);

/// Dropping it kills the nodes.
pub(super) struct Processes {
    pub(super) cluster: LocalCluster,
    schedule: Schedule,
    targets: Targets,
    backend: Arc<Backend>,
    receiver: Receiver,
    aggregates: Option<AggregateCheck>,
    /// The configuration of a [`Workload`].
    workload_config: String,
    /// What reloads and rollouts have changed so far.
    changes: Mutex<Vec<Change>>,
}

fn settings(schedule: &Schedule) -> Settings {
    let is_large = schedule.impairment == Impairment::LargeBacklog;

    Settings {
        targets: TARGETS,
        samples_per_scrape: REPORT_SERIES + if is_large { 1 } else { schedule.series },
        has_changing_series: false,
        discovery_ms: config::REFRESH_INTERVAL_MS,
        batch_deadline_ms: config::BATCH_DEADLINE_MS,
        max_backoff_ms: config::MAX_BACKOFF_MS,
        backlog_wait_ms: BACKLOG_WAIT_MS,
        forget_after_ms: FORGET_AFTER_MS,
        detection_ms: if schedule.impairment.needs_relays() { SILENT_DETECTION_MS } else { 0 },
        replay_ms: if is_large { LARGE_REPLAY_MS } else { 0 },
    }
}

fn target_options(schedule: &Schedule) -> TargetOptions {
    let targets = TARGETS + schedule.added_targets();
    let options = TargetOptions { targets, series: schedule.series, ..TargetOptions::default() };

    match schedule.impairment {
        // Rendering new values would take more CPU time than scraping them.
        Impairment::LargeBacklog => TargetOptions { groups: 1, tick: Duration::from_secs(3600), ..options },
        _ => options,
    }
}

impl Processes {
    /// Starts the targets and the receivers, and returns the driver that starts the nodes.
    pub(super) async fn driver(
        options: &Options,
        schedule: Schedule,
        workload: Workload,
        dir: &Path,
    ) -> Result<Driver<Self>, StepError> {
        let is_large = schedule.impairment == Impairment::LargeBacklog;
        let targets = Targets::start(target_options(&schedule)).await?;
        let backend = Arc::new(if is_large { Backend::without_padding() } else { Backend::default() });
        let receiver = Receiver::start(backend.clone()).await?;
        let aggregates = if options.aggregation && !is_large {
            Some(AggregateCheck::start(Duration::from_millis(schedule.interval_ms)).await?)
        } else {
            None
        };

        let mut arguments = vec![
            format!("--cluster.forget-after={FORGET_AFTER_MS}ms"),
            format!("--cluster.backlog-wait={BACKLOG_WAIT_MS}ms"),
        ];
        arguments.extend_from_slice(&options.arguments);

        let cluster = LocalCluster::start(ClusterOptions {
            nodes: 0,
            relays: schedule.impairment.needs_relays(),
            runner: options.runner.clone(),
            cluster_name: format!("chaos-{}", schedule.seed),
            arguments,
            environment: workload.environment,
            ready_timeout: TIMEOUT,
            stop_timeout: TIMEOUT,
            dir: Some(dir.to_owned()),
            ..ClusterOptions::new(options.binary.clone(), String::new())
        })
        .await?;

        // Creating all nodes now gives them the numbers of the schedule, in whichever order they start.
        for _ in 0..schedule.total_nodes() {
            cluster.add()?;
        }

        let testbed = Self {
            cluster,
            schedule: schedule.clone(),
            targets,
            backend,
            receiver,
            aggregates,
            workload_config: workload.config,
            changes: Mutex::default(),
        };
        testbed.cluster.set_config(&testbed.config());

        let settings = settings(&schedule);
        Ok(Driver::new(testbed, schedule, settings))
    }

    /// Kills all nodes. Fails if one of them had exited on its own.
    pub(super) async fn shut_down(&self) -> Result<(), StepError> {
        let failed = self.cluster.nodes().into_iter().find(|node| node.state() == State::Failed);

        for node in self.cluster.nodes() {
            kill(&node).await;
        }
        failed.map_or(Ok(()), |node| Err(unexpected_exit(&node)))
    }

    fn config(&self) -> String {
        let sd_url = self.targets.sd_url();
        let changes = self.changes.lock();

        config::render(&self.schedule, &sd_url, &self.receiver.url(), self.aggregates.as_ref(), &changes)
            + &self.workload_config
    }

    /// Every third target stays fast, so that fast and slow targets move together.
    fn delay_targets(&self, delay: Duration) {
        for target in (0..self.targets.len()).filter(|target| !target.is_multiple_of(3)) {
            self.targets.set_delay(target, delay);
        }
    }
}

async fn kill(node: &Node) {
    node.kill();
    if let Some(process) = node.process() {
        process.exited().await;
    }
}

fn unexpected_exit(node: &Node) -> StepError {
    format!("{} exited unexpectedly:\n{}", node.name(), node.log_tail()).into()
}

impl Testbed for Processes {
    fn now_ms(&self) -> i64 {
        now_ms()
    }

    fn backend(&self) -> &Backend {
        &self.backend
    }

    fn aggregates(&self) -> Option<&AggregateCheck> {
        self.aggregates.as_ref()
    }

    fn scrapes(&self, target: usize) -> Vec<Scrape> {
        self.targets.log(target)
    }

    fn list_targets(&self, targets: Range<usize>) {
        self.targets.list(targets);
    }

    async fn start_cluster(&self, count: usize) -> Result<(), StepError> {
        // A node without join addresses would stop the aggregation while it is lost.
        Ok(start_together(&self.cluster.nodes()[..count]).await?)
    }

    async fn start(&self, node: NodeNumber) -> Result<(), StepError> {
        Ok(self.cluster.restart(node.index()).await?)
    }

    async fn stop(&self, node: NodeNumber) -> Result<(), StepError> {
        let status = self.cluster.stop(node.index()).await?.status;
        if !status.success() {
            let log = self.cluster.node(node.index())?.log_tail();
            return Err(format!("{node} ended with {status} after SIGTERM:\n{log}").into());
        }
        Ok(())
    }

    async fn kill(&self, node: NodeNumber) -> Result<(), StepError> {
        let node = self.cluster.node(node.index())?;
        if !node.is_alive() {
            return Err(unexpected_exit(&node));
        }

        kill(&node).await;
        Ok(())
    }

    fn delete_storage(&self, node: NodeNumber) -> Result<(), StepError> {
        let storage = self.cluster.node(node.index())?.storage();
        if storage.exists() {
            std::fs::remove_dir_all(&storage)
                .map_err(|error| format!("cannot delete {}: {error}", storage.display()))?;
        }
        Ok(())
    }

    fn change_config(&self, change: Change) {
        self.changes.lock().push(change);
        self.cluster.set_config(&self.config());
    }

    async fn reload(&self, node: NodeNumber) -> Result<(), StepError> {
        let node = self.cluster.node(node.index())?;
        node.write_config(&self.config())?;

        Client::new(TIMEOUT).get_ok(&node.url("/-/reload")).await?;
        Ok(())
    }

    async fn is_ready(&self, node: NodeNumber) -> bool {
        let Ok(node) = self.cluster.node(node.index()) else { return false };
        node.is_ready().await
    }

    async fn owned_targets(&self, node: NodeNumber) -> Option<Vec<usize>> {
        let listed = self.cluster.node(node.index()).ok()?.targets().await.ok()?;
        let instances = listed.iter().filter_map(|target| target.labels.get("instance"));
        Some(instances.filter_map(|instance| self.targets.by_instance(instance)).collect())
    }

    async fn inject(&self, fault: Fault, length: Duration) -> Result<(), StepError> {
        match fault {
            Fault::ReceiverDown => self.receiver.inject(ReceiverFault::Down, length).await?,
            Fault::ReceiverUnavailable => self.receiver.inject(ReceiverFault::Fails(503), length).await?,
            Fault::ExpiredToken(node) => {
                self.receiver.faults().deny(Some(&node.to_string()));
                sleep(length).await;
                self.receiver.faults().deny(None);
            }
            Fault::SlowTargets(delay) => {
                self.delay_targets(delay);
                sleep(length).await;
                self.delay_targets(Duration::ZERO);
            }
            Fault::SlowDiscovery(delay) => {
                self.targets.set_discovery_delay(delay);
                sleep(length).await;
                self.targets.set_discovery_delay(Duration::ZERO);
            }
            Fault::StaleDiscovery(node) => {
                self.targets.fail_discovery_for(Some(&node.to_string()));
                sleep(length).await;
                self.targets.fail_discovery_for(None);
            }
            Fault::SlowLinks => {
                self.cluster.set_link_delay(LINK_DELAY);
                self.receiver.inject(ReceiverFault::Slow(RECEIVER_DELAY), length).await?;
                self.cluster.set_link_delay(Duration::ZERO);
            }
            Fault::Partition(node) => {
                let partition =
                    self.cluster.partition(&[self.cluster.node(node.index())?], PartitionMode::Stall);
                sleep(length).await;
                self.cluster.heal(partition);
            }
            Fault::Stalls(node) => {
                let count = u32::try_from(length.as_millis() / u128::from(STALL_PERIOD_MS))?;
                self.cluster.node(node.index())?.stall_repeatedly(count).await;
            }
        }
        Ok(())
    }
}

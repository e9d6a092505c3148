//! `loki.source.kubernetes`: reads container logs through the Kubernetes API.

mod container_log;
mod parser;
mod requests;
mod runs;
mod status;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use component::{BuildError, ClassifiedError, Clustering, Permission, PermissionScope, Setup, Target};
use kubernetes::{ClientArguments, Watches};
use prometheus::IntCounter;
use self_metrics::{AccountEntry, LossCause, items};
use stages::Warning;
use syntax::Block;

pub use self::container_log::ContainerLog;
use super::remote::{LogTarget, Remote};
use crate::LogsReceiver;

/// Reads container logs through the Kubernetes API, without access to the nodes' file systems.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Containers to read, usually exported by `discovery.kubernetes` with `role = "pod"`.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Connection settings for the Kubernetes API server.
    #[syntax(block)]
    pub client: ClientArguments,
    /// Overrides which nodes of a cluster share the logs.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
}

/// The component's state.
pub struct Kubernetes {
    /// The default `job` label.
    job: String,
    counters: Counters,
}

/// Counts the input that is not forwarded as it was written.
#[derive(Clone)]
pub(super) struct Counters {
    split_lines: IntCounter,
    untimed_lines: Warning,
    skipped_runs: Warning,
}

impl Counters {
    pub(super) fn register(setup: &Setup) -> Result<Self, BuildError> {
        let counter = |name, help| setup.metrics().counter(name, help).map_err(BuildError::new);
        let split_lines = counter(
            "collector_source_kubernetes_split_lines_total",
            "Lines that were split because they exceed 1 MiB.",
        )?;
        let untimed_lines = counter(
            "collector_source_kubernetes_untimed_lines_total",
            "Lines without a timestamp, which were forwarded with the time of the line before them.",
        )?;
        let skipped_runs = counter(
            "collector_source_kubernetes_unavailable_logs_total",
            "Times that the kubelet did not serve a run of a container, or a part of one.",
        )?;

        setup
            .metrics()
            .account()
            .track(AccountEntry::lost(items::CONTAINER_LOGS, LossCause::Unread), &skipped_runs);
        let skipped =
            "the log of a container's run is unavailable; any lines that were not read yet are lost";
        Ok(Self {
            split_lines,
            untimed_lines: Warning::new(untimed_lines, setup.id(), "forwarded a line that has no timestamp"),
            skipped_runs: Warning::new(skipped_runs, setup.id(), skipped),
        })
    }

    #[cfg(test)]
    fn detached() -> Self {
        Self::register(&Setup::detached("x", "/nowhere".as_ref(), component::Services::default())).unwrap()
    }
}

impl Remote for Kubernetes {
    const NAME: &'static str = "loki.source.kubernetes";
    const LINES_METRIC: &'static str = "collector_source_kubernetes_entries_total";
    type Arguments = Arguments;
    type RemoteLog = ContainerLog;

    fn permissions(_: Option<&Arguments>) -> Vec<Permission> {
        let get = |resource| Permission {
            verbs: &["get"],
            ..Permission::watch("", resource, PermissionScope::Cluster)
        };
        vec![get("pods"), get("pods/log")]
    }

    fn new(_: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self { job: setup.id().to_owned(), counters: Counters::register(setup)? })
    }

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn can_reuse_followers(previous: &Arguments, current: &Arguments) -> bool {
        previous.client == current.client
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn logs(
        &mut self,
        arguments: &Arguments,
        target_errors: &mut Vec<ClassifiedError>,
    ) -> Result<Vec<LogTarget<ContainerLog>>, ClassifiedError> {
        let api = Watches::shared().api(&arguments.client.access());
        let mut targets: BTreeMap<String, LogTarget<ContainerLog>> = BTreeMap::new();
        for Target(labels) in &arguments.targets {
            let log = match ContainerLog::new(&api, labels, &self.counters) {
                Ok(log) => log,
                Err(error) => {
                    target_errors.push(error.into());
                    continue;
                }
            };
            // A container has a target for each port.
            targets
                .entry(log.key())
                .or_insert_with(|| log.into_target(labels, &self.job, MetaLabels::Remove));
        }
        Ok(targets.into_values().collect())
    }
}

/// What happens to the `__meta_*` labels of a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MetaLabels {
    Keep,
    Remove,
}

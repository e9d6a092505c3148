//! A sample of the fleet with its own nodes, and the readings of their processes.

use std::collections::HashMap;
use std::time::Duration;

use process_kit::http::LOOPBACK;

use super::model::Usage;
use super::{CLUSTER_NODES, SizingError, SizingOptions};
use crate::engine::stability_flag;
use crate::fleet::FleetServer;
use crate::local_cluster::{ClusterOptions, LocalCluster, Startup, metric_sum};
use crate::stats::{ProcessStats, thread_run_times};

/// A node is ready only after discovery, and all trials start together.
const READY_TIMEOUT: Duration = Duration::from_secs(120);

/// What the nodes of a trial do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// They share the targets.
    Cluster,
    /// One node scrapes all targets.
    Single,
    /// One node discovers all targets and scrapes none, because it waits for a peer.
    Discovery,
}

/// The state of a node at one time.
#[derive(Clone, Copy)]
pub(super) struct Reading {
    /// The memory that counts toward the node's limit.
    pub(super) memory_bytes: f64,
    /// The rest of its resident memory, which is mostly the executable.
    pub(super) file_backed_bytes: u64,
    pub(super) cpu_seconds: f64,
}

pub(super) struct Trial {
    pub(super) share: f64,
    pub(super) cluster: LocalCluster,
    pub(super) server: FleetServer,
    /// For each second, the reading of each node.
    pub(super) readings: Vec<Vec<Reading>>,
    /// The CPU time of each thread by process, including threads that have exited. The total of a process has
    /// a resolution of 10 ms, which is too coarse for a small sample.
    run_times: HashMap<u32, HashMap<u32, Duration>>,
}

impl Trial {
    pub(super) async fn start(
        options: &SizingOptions,
        name: &str,
        share: f64,
        role: Role,
    ) -> Result<Self, SizingError> {
        let server = FleetServer::start(&options.fleet, share, LOOPBACK).await?;
        let engine = &options.engine;

        let mut arguments = engine.arguments.clone();
        arguments.extend(stability_flag(&engine.arguments));
        arguments.extend((role == Role::Discovery).then(|| "--cluster.wait-for-size=2".to_owned()));

        let cluster = LocalCluster::start(ClusterOptions {
            nodes: match role {
                Role::Cluster => CLUSTER_NODES,
                Role::Single => 1,
                Role::Discovery => 0,
            },
            startup: Startup::Together,
            runner: engine.runner.clone(),
            arguments,
            environment: options.environment.clone(),
            ready_timeout: READY_TIMEOUT,
            dir: engine.dir.as_ref().map(|dir| dir.join(name)),
            ..ClusterOptions::new(engine.binary.clone(), server.configure(&options.config))
        })
        .await
        .map_err(|error| error.with_absent_files(&options.config.absent_files))?;

        // Such a node never becomes ready.
        if role == Role::Discovery {
            cluster.add()?.spawn(&[])?;
        }
        Ok(Self { share, cluster, server, readings: Vec::new(), run_times: HashMap::new() })
    }

    pub(super) fn pids(&self) -> Vec<u32> {
        self.cluster.nodes().iter().filter_map(|node| Some(node.process()?.pid())).collect()
    }

    /// Adds a reading of each node.
    pub(super) fn read(&mut self) -> Result<(), SizingError> {
        let mut readings = Vec::new();

        for (node, pid) in self.cluster.nodes().iter().zip(self.pids()) {
            let stats = ProcessStats::read(pid).map_err(|_| SizingError::NodeLost(node.log_tail()))?;
            let threads = self.run_times.entry(pid).or_default();
            threads.extend(thread_run_times(pid));

            readings.push(Reading {
                memory_bytes: stats.anonymous_bytes as f64,
                file_backed_bytes: stats.rss_bytes.saturating_sub(stats.anonymous_bytes),
                cpu_seconds: stats.cpu_seconds.max(threads.values().sum::<Duration>().as_secs_f64()),
            });
        }
        self.readings.push(readings);
        Ok(())
    }

    /// Returns the mean usage of a node during the last seconds.
    pub(super) fn usage(&self, seconds: usize) -> Usage {
        let window = &self.readings[self.readings.len() - 1 - seconds..];
        let node_seconds = (window[0].len() * seconds) as f64;
        let cpu_at = |second: usize| window[second].iter().map(|node| node.cpu_seconds).sum::<f64>();

        Usage {
            memory_bytes: window[1..].iter().flatten().map(|node| node.memory_bytes).sum::<f64>()
                / node_seconds,
            cores: (cpu_at(seconds) - cpu_at(0)) / node_seconds,
        }
    }

    /// Returns the sum of each metric over all nodes.
    pub(super) async fn metrics<const N: usize>(&self, names: [&str; N]) -> Result<[f64; N], SizingError> {
        let mut text = String::new();
        for node in self.cluster.nodes() {
            text += &node.metrics().await?;
        }
        Ok(names.map(|name| metric_sum(&text, name).unwrap_or_default()))
    }
}

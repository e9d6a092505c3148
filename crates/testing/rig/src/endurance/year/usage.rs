//! Measures what a node uses. Linux only.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use loadtest::local_cluster::{Node, metric_sum};
use loadtest::stats::ProcessStats;
use process_kit::http::{Client, FetchError};
use serde::Serialize;
use tokio::time::{Instant, sleep_until};

use super::YearError;

/// The nodes' `--memory.sample-interval`. With the default, a small heap has a standard error of about 20%.
pub(super) const HEAP_SAMPLE_BYTES: u64 = 4 << 10;
/// Only a node that hangs takes this long.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The readings of one measurement. Their median omits the requests and files that exist only briefly.
const READINGS: u32 = 7;

const HEAP_METRIC: &str = "collector_heap_bytes";
const COMPONENT_HEAP_METRIC: &str = "collector_component_memory_bytes";

/// Something that a node can leak.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Resource {
    /// Heap memory in use.
    HeapBytes,
    /// Open files and sockets.
    Descriptors,
    /// The files and directories below `--storage.path`.
    Files,
    /// The series of `/metrics`.
    OwnSeries,
    /// The CPU time while the pods run and no event happens.
    IdleMillicores,
}

/// The usage of a node over some time.
#[derive(Clone, Debug, Default)]
pub(super) struct Usage {
    pub resources: BTreeMap<Resource, f64>,
    /// The heap of each component, by its ID within its module.
    pub components: BTreeMap<String, f64>,
}

impl Usage {
    pub async fn measure(node: &Node, length: Duration) -> Result<Self, YearError> {
        let pid = node.process().map_or(0, |process| process.pid());
        let start = Instant::now();
        let cpu_before = ProcessStats::read(pid)?.cpu_seconds;

        let mut readings = Vec::new();
        for number in 1..=READINGS {
            sleep_until(start + length * number / READINGS).await;
            readings.push(Self::read(node, pid).await?);
        }

        let cores = (ProcessStats::read(pid)?.cpu_seconds - cpu_before) / start.elapsed().as_secs_f64();
        let mut resources = medians(readings.iter().flat_map(|reading| reading.resources.clone()));
        resources.insert(Resource::IdleMillicores, 1000.0 * cores);

        Ok(Self {
            resources,
            components: medians(readings.into_iter().flat_map(|reading| reading.components)),
        })
    }

    async fn read(node: &Node, pid: u32) -> Result<Self, YearError> {
        let metrics = metrics(node).await?;
        let series = || metrics.lines().filter(|line| !line.starts_with('#'));

        let resources = [
            (Resource::HeapBytes, heap_in(node, &metrics)?),
            (Resource::Descriptors, std::fs::read_dir(format!("/proc/{pid}/fd"))?.count() as f64),
            (Resource::Files, count_entries(&node.storage()) as f64),
            (Resource::OwnSeries, series().count() as f64),
        ];
        Ok(Self { resources: resources.into(), components: series().filter_map(component_heap).collect() })
    }
}

/// Returns the heap that a node uses now.
pub(super) async fn heap_bytes(node: &Node) -> Result<u64, FetchError> {
    Ok(heap_in(node, &metrics(node).await?)? as u64)
}

async fn metrics(node: &Node) -> Result<String, FetchError> {
    let body = Client::new(REQUEST_TIMEOUT).get_ok(&node.url("/metrics")).await?;
    Ok(String::from_utf8_lossy(&body).into_owned())
}

fn heap_in(node: &Node, metrics: &str) -> Result<f64, FetchError> {
    let missing =
        || FetchError::Content { url: node.url("/metrics"), reason: format!("{HEAP_METRIC} is missing") };
    metric_sum(metrics, HEAP_METRIC).ok_or_else(missing)
}

fn component_heap(line: &str) -> Option<(String, f64)> {
    let bytes = metric_sum(line, COMPONENT_HEAP_METRIC)?;
    let (id, _) = line.split_once("component_id=\"")?.1.split_once('"')?;

    Some((id.to_owned(), bytes))
}

/// Counts files and directories recursively. The node may delete some meanwhile.
fn count_entries(dir: &Path) -> usize {
    let entries = std::fs::read_dir(dir).into_iter().flatten().filter_map(io::Result::ok);
    entries.map(|entry| 1 + count_entries(&entry.path())).sum()
}

fn medians<K: Ord>(readings: impl Iterator<Item = (K, f64)>) -> BTreeMap<K, f64> {
    let mut by_key: BTreeMap<K, Vec<f64>> = BTreeMap::new();
    readings.for_each(|(key, value)| by_key.entry(key).or_default().push(value));

    let median = |(key, mut values): (K, Vec<f64>)| {
        values.sort_by(f64::total_cmp);
        (key, values[values.len() / 2])
    };
    by_key.into_iter().map(median).collect()
}

//! Tests of the aggregator through its public interface, and their helpers.

mod attendance;
mod counters;
mod duplicates;
mod gaps;
mod older_baselines;
mod outdated_baselines;
mod partial_windows;
mod pauses;
mod periods;
mod restarts;
mod rollouts;
mod rules;
mod shared_keys;
mod simulation;
mod single_node;
mod types;
mod writers;

use std::sync::Arc;

use model::{Batch, LabelsBuilder, LayoutBuilder, Slot};

use crate::{Aggregator, KeySharing, PARTITIONS, PeerProcess, RuleConfig, Rules, Settings, Timestamps};

/// The start of a window for all intervals that the tests use.
const START: i64 = 1_200_000_000;
const SCRAPE_INTERVAL: i64 = 1000;
const SETTINGS: Settings = Settings {
    delay: 4000,
    max_groups: 1000,
    max_pending_bytes: 1 << 20,
    is_clustered: true,
    has_cluster: false,
    timestamps: Timestamps::WindowEnd,
    has_exclusive_pushes: true,
};

/// An output sample: the series in the notation of [`scrape`], the timestamp and the value.
type Sample = (String, i64, f64);

/// Returns a rule for the metric `m` that removes the label `instance` in windows of 2 s.
fn rule(outputs: &[&str]) -> RuleConfig {
    RuleConfig {
        selector: "m".to_owned(),
        interval: "2s".to_owned(),
        without: vec!["instance".to_owned()],
        outputs: outputs.iter().map(|output| (*output).to_owned()).collect(),
        ..RuleConfig::default()
    }
}

fn new_aggregator(configs: &[RuleConfig], sender: u64, now: i64) -> Aggregator {
    Aggregator::new("test", sender, Rules::new(configs, false).unwrap(), SETTINGS, now)
}

/// Returns the batch of a scrape. Series are written as `name label=value label=value`.
fn scrape(target: u64, time: i64, series: &[(&str, f64)]) -> Batch {
    let mut layout = LayoutBuilder::default();
    for (text, _) in series {
        let mut labels = LabelsBuilder::default();
        labels.set("instance", &target.to_string());
        for word in text.split(' ') {
            let (name, value) = word.split_once('=').unwrap_or(("__name__", word));
            labels.set(name, value);
        }
        layout.push(labels.iter()).unwrap();
    }
    let values: Vec<f64> = series.iter().map(|(_, value)| *value).collect();
    let slot = Slot { start: time, interval: SCRAPE_INTERVAL, target, ..Slot::default() };
    Batch { slot: Some(slot), ..Batch::new(target, Arc::new(layout.finish()), time, values) }
}

/// Returns the samples of batches in order, with timestamps relative to [`START`].
fn samples(batches: &[Batch]) -> Vec<Sample> {
    let mut samples = Vec::new();
    for (series, timestamp, value) in batches.iter().flat_map(Batch::iter) {
        let mut words = vec![series.metric_name().to_owned()];
        for (name, value) in series.iter().filter(|(name, _)| *name != "__name__") {
            words.push(format!("{name}={value}"));
        }
        samples.push((words.join(" "), timestamp - START, value));
    }
    samples
}

/// Returns the output of all held partitions that is due at `now`.
fn write_due(aggregator: &mut Aggregator, now: i64) -> Vec<Batch> {
    let markers = aggregator.tick(now);
    markers.into_iter().chain((0..PARTITIONS).flat_map(|index| aggregator.write(index, now))).collect()
}

/// Returns a process of the node that the other one knows as "peer".
fn peer_process(incarnation: u64) -> PeerProcess {
    PeerProcess { name: "peer".to_owned(), incarnation, is_working: true }
}

/// Lets each of two nodes send its request to the other, which it knows as "peer".
fn exchange_both_ways(nodes: &mut [Aggregator; 2], now: i64) {
    for index in [1, 0] {
        let [node, peer] = nodes.get_disjoint_mut([index, 1 - index]).unwrap();
        if let Some(request) = node.request("peer") {
            node.handle_response("peer", peer.respond(&request, now).as_deref());
        }
    }
}

const TOTAL: &str = "m:2s_without_instance_total";

fn standalone(configs: &[RuleConfig]) -> Aggregator {
    let mut aggregator = new_aggregator(configs, 1, START);
    aggregator.acquire_all(START);
    aggregator
}

fn feed(aggregator: &mut Aggregator, target: u64, offset: i64, series: &[(&str, f64)]) -> Vec<Batch> {
    aggregator.consume(&scrape(target, START + offset, series), START + offset)
}

/// Returns the timestamps and values of one series.
fn series(batches: &[Batch], name: &str) -> Vec<(i64, f64)> {
    samples(batches)
        .into_iter()
        .filter(|sample| sample.0 == name)
        .map(|sample| (sample.1, sample.2))
        .collect()
}

/// Writes the windows up to the one that ends at `offset`.
fn write_until(aggregator: &mut Aggregator, offset: i64) -> Vec<Batch> {
    write_due(aggregator, START + offset + SETTINGS.delay)
}

//! Computes each node's load relative to its capacity, and the number of nodes that the cluster needs. The
//! sum over all nodes does not depend on their number, so an autoscaler that follows it converges.

mod limits;
mod series_memory;
#[cfg(test)]
mod simulation;

use std::str::FromStr;

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{Gauge, Opts};
use scrape::TargetRegistry;
use serde::{Deserialize, Serialize};

use limits::Limits;
pub use limits::resident_memory_bytes;
use series_memory::SeriesMemory;

/// The memory of a node without targets, with a margin for queues and discovery.
const BASE_BYTES: f64 = 100.0 * 1_048_576.0;
/// About twice the anonymous memory of a series in the `kubernetes` benchmark (docs/performance.md).
const SERIES_BYTES: f64 = 320.0;
/// The CPU seconds budgeted per sample: 3.3 times its cost in that benchmark, at an interval of 10 s. An
/// older processor needs about twice the time.
const SAMPLE_SECONDS: f64 = 1.0 / 350_000.0;
/// Below this load, a node's targets are not the cause of its memory pressure. Every node keeps the list of
/// all targets, for example, so more nodes would not relieve it.
const MIN_DIVISIBLE_LOAD: f64 = 0.25;
/// A node with a longer delivery lag prevents scaling down.
const MAX_LAG_SECONDS: u64 = 60;
/// The expected load of the busiest node, relative to the mean.
const IMBALANCE: f64 = 1.1;

/// The capacity of a node.
#[derive(Clone, Copy, Debug, PartialEq)]
struct NodeCapacity {
    /// Series that it scrapes.
    series: f64,
    /// Samples per second.
    samples: f64,
}

impl NodeCapacity {
    /// Uses the flags, or else derives the capacity from the resource limits.
    fn new(series: Option<u64>, samples: Option<u64>, limits: Limits) -> Self {
        let by_memory = ((limits.memory as f64 - BASE_BYTES) / SERIES_BYTES).max(1000.0);
        let explicit =
            |flag: Option<u64>| flag.filter(|explicit| *explicit > 0).map(|explicit| explicit as f64);
        Self {
            series: explicit(series).unwrap_or(by_memory),
            samples: explicit(samples).unwrap_or(limits.cores / SAMPLE_SECONDS),
        }
    }
}

/// The load that a node reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Load {
    /// The utilization, where 1 is full capacity.
    pub load: f64,
    /// Whether it prevents scaling down, because its memory is nearly full or its delivery lags.
    pub strained: bool,
    /// Whether it applies backpressure for lack of memory, without lag.
    pub memory_pressure: bool,
    /// The targets behind the load.
    pub targets: TargetCounts,
}

/// How many targets a node's load is made of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TargetCounts {
    /// The number of targets that count toward the node's load.
    pub counted: usize,
    /// The number of targets that the node has discovered, regardless of their owner.
    pub known: usize,
}

/// Whether the responses count each target exactly once. Nodes respond at different moments, so a moving
/// target can be counted by no node or by two.
pub fn counts_each_target_once(nodes: &[Option<Load>]) -> bool {
    let targets = || nodes.iter().flatten().map(|node| node.targets);
    targets().map(|targets| targets.known).max() == Some(targets().map(|targets| targets.counted).sum())
}

/// This node.
#[derive(Clone)]
pub struct Node {
    target_registry: TargetRegistry,
    is_clustered: bool,
    /// `--scale.series`.
    series_flag: Option<u64>,
    /// `--scale.samples`.
    samples_flag: Option<u64>,
}

impl Node {
    /// Creates a node. `series` and `samples` are the capacity flags.
    pub fn new(
        target_registry: TargetRegistry,
        is_clustered: bool,
        series: Option<u64>,
        samples: Option<u64>,
    ) -> Self {
        Self { target_registry, is_clustered, series_flag: series, samples_flag: samples }
    }

    /// Returns the current load, given the delivery lag.
    pub fn load(&self, lag_seconds: u64) -> Load {
        let series_memory = SeriesMemory::new(memory::budget(), lag_seconds);
        let memory_pressure = series_memory.is_under_pressure;
        let (load, targets) = self.measure(series_memory.capacity);

        Load {
            load: if memory_pressure { load_under_pressure(load) } else { load },
            strained: memory::budget().is_short() || lag_seconds > MAX_LAG_SECONDS,
            memory_pressure,
            targets,
        }
    }

    fn measure(&self, memory_capacity: usize) -> (f64, TargetCounts) {
        // In a cluster, ignore unclustered targets: every node scrapes them, so more nodes do not help.
        let pools = self.target_registry.local_targets();
        let counted = pools.iter().filter(|pool| pool.is_shared || !self.is_clustered);
        let (mut series, mut samples, mut targets) = (0.0, 0.0, TargetCounts::default());
        targets.known = counted.clone().map(|pool| pool.known).sum();
        let mut memory = 0;

        for target in counted.flat_map(|pool| pool.targets.iter()).filter(|target| !target.is_local()) {
            let status = target.status();
            targets.counted += usize::from(status.owned || status.is_releasing);
            let per_scrape = status.load_samples() as f64;
            series += per_scrape;
            samples += per_scrape / target.interval.as_secs_f64();

            // One node is all that a target can get.
            memory += if per_scrape > 0.0 { status.memory_bytes.min(memory_capacity) } else { 0 };
        }

        // A container can be resized while it runs.
        let capacity = NodeCapacity::new(self.series_flag, self.samples_flag, Limits::for_current_process());
        let by_estimate = (series / capacity.series).max(samples / capacity.samples);
        (by_estimate.max(memory as f64 / memory_capacity as f64), targets)
    }
}

/// Returns the load to report under memory pressure. A node whose targets cause the pressure is at its
/// capacity.
fn load_under_pressure(measured: f64) -> f64 {
    if measured >= MIN_DIVISIBLE_LOAD { measured.max(1.0) } else { measured }
}

/// The load per node that an autoscaler aims for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TargetUtilization(f64);

impl TargetUtilization {
    /// The chart's default, which leaves headroom for growth and rollouts.
    pub const DEFAULT: Self = Self(0.7);
}

impl FromStr for TargetUtilization {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.parse::<f64>() {
            Ok(target) if target.is_finite() && target > 0.0 => Ok(Self(target)),
            _ => Err("expected the autoscaler's load per node as a number above 0, such as 0.7"),
        }
    }
}

/// A scaling recommendation.
#[derive(Clone, Debug, PartialEq)]
pub struct Recommendation {
    /// The total load, which an autoscaler divides by its per-node target.
    pub load: f64,
    /// The number of nodes needed.
    pub desired_replicas: u64,
    /// A human-readable explanation.
    pub reason: String,
}

impl Recommendation {
    /// Computes a recommendation from the nodes' loads. `None` is a node that did not respond.
    ///
    /// The target must be the autoscaler's own. With another one, the load that is meant to keep the current
    /// nodes would add or remove some.
    pub fn from_loads(nodes: &[Option<Load>], TargetUtilization(target): TargetUtilization) -> Self {
        let node_count = nodes.len() as f64;
        let responses: Vec<&Load> = nodes.iter().flatten().collect();
        let reported: f64 = responses.iter().map(|node| node.load).sum();
        // A silent node is assumed to have the mean load, unless the others have all targets, as when it is
        // starting or has handed over.
        let sum = if counts_each_target_once(nodes) {
            reported
        } else {
            reported / responses.len().max(1) as f64 * node_count
        };
        let strained = responses.iter().filter(|node| node.strained).count();
        let unresponsive = nodes.len() - responses.len();
        let pressured = responses.iter().filter(|node| node.memory_pressure && node.load >= 1.0).count();
        // The lowest load that keeps the current nodes, and adds one for each node under memory pressure.
        let min_nodes = if strained + unresponsive > 0 { node_count + pressured as f64 } else { 0.0 };
        let min_load = target * min_nodes;
        let load_with_spare = target * nodes_to_survive_a_loss(sum);

        let reason = match (strained, unresponsive) {
            _ if load_with_spare > sum.max(min_load) => {
                format!(
                    "total load is {sum:.2} times the capacity of one node, and must fit after a node is lost"
                )
            }
            _ if sum >= min_load => {
                format!(
                    "total load is {sum:.2} times the capacity of one node; target utilization is {target}"
                )
            }
            _ if pressured > 0 => {
                format!("{pressured} nodes are under memory pressure, so the cluster is scaled up")
            }
            (0, _) => format!("{unresponsive} nodes did not respond, so the cluster is not scaled down"),
            _ => format!(
                "{strained} nodes are low on memory or have delivery lag, so the cluster is not scaled down"
            ),
        };
        let load = sum.max(min_load).max(load_with_spare);
        // Allow for floating-point error.
        let desired_replicas = ((load / target - 1e-9).ceil() as u64).max(1);
        Self { load, desired_replicas, reason }
    }
}

/// Returns the size at which the remaining nodes can take the load of a lost one, or 0 if any single node can.
/// The headroom of the target utilization covers that only in a large cluster.
fn nodes_to_survive_a_loss(load: f64) -> f64 {
    if load > 1.0 { (load * IMBALANCE).ceil() + 1.0 } else { 0.0 }
}

/// `collector_scale_load_ratio`, computed at collection time.
pub struct LoadMetric {
    gauge: Gauge,
    node: Node,
}

impl LoadMetric {
    /// Creates the metric for this node.
    pub fn new(node: Node) -> Result<Self, prometheus::Error> {
        let help = "Load of this node relative to its capacity: the highest of the ratios for series, their \
             memory and samples per second, and at least 1 under memory pressure that its targets cause.";
        Ok(Self { gauge: Gauge::with_opts(Opts::new("collector_scale_load_ratio", help))?, node })
    }
}

impl Collector for LoadMetric {
    fn desc(&self) -> Vec<&Desc> {
        self.gauge.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.gauge.set(self.node.load(0).load);
        self.gauge.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(load: f64) -> Option<Load> {
        // The targets that it has discovered are on other nodes.
        Some(Load { load, targets: TargetCounts { counted: 0, known: 1 }, ..Load::default() })
    }

    fn recommend(nodes: &[Option<Load>]) -> Recommendation {
        Recommendation::from_loads(nodes, TargetUtilization::DEFAULT)
    }

    #[test]
    fn receiver_outage_keeps_the_size_at_any_target() {
        let lagging = Some(Load { load: 0.1, strained: true, ..Load::default() });

        for target in [0.3, 0.6, 0.7, 0.9] {
            for nodes in 1..=20 {
                let recommendation =
                    Recommendation::from_loads(&vec![lagging; nodes], TargetUtilization(target));

                assert_eq!(recommendation.desired_replicas, nodes as u64);
                assert!((recommendation.load / target - nodes as f64).abs() < 1e-9, "{recommendation:?}");
            }
        }
    }

    #[test]
    fn target_must_be_a_positive_number() {
        assert_eq!("0.6".parse(), Ok(TargetUtilization(0.6)));

        for text in ["", "0", "-1", "60%", "NaN", "inf"] {
            assert!(text.parse::<TargetUtilization>().is_err(), "{text}");
        }
    }

    #[test]
    fn replicas_follow_the_total_load() {
        let recommendation = recommend(&[node(0.5); 14]);
        assert_eq!((recommendation.desired_replicas, recommendation.load), (10, 7.0));
        assert_eq!(recommend(&[node(1.8)]).desired_replicas, 3);
        assert_eq!(recommend(&[node(0.0), node(0.0)]).desired_replicas, 1);
    }

    #[test]
    fn recommended_size_survives_the_loss_of_a_node() {
        for percent in 71..2000 {
            let load = f64::from(percent) / 100.0;
            let survivors = recommend(&[node(load)]).desired_replicas - 1;

            assert!(load <= survivors as f64, "{load} on {survivors} nodes");
        }
    }

    #[test]
    fn no_scale_down_while_a_node_is_strained_or_unresponsive() {
        let strained = Some(Load { load: 0.1, strained: true, ..Load::default() });
        let recommendation = recommend(&[node(0.1), node(0.1), strained]);
        assert_eq!(recommendation.desired_replicas, 3);
        assert!(recommendation.reason.contains("1 nodes are low on memory"), "{}", recommendation.reason);
        let recommendation = recommend(&[node(0.1), None]);
        assert!(
            recommendation.desired_replicas == 2 && recommendation.reason.contains("did not respond"),
            "{recommendation:?}"
        );
        assert_eq!(
            recommend(&[node(3.5), None]).desired_replicas,
            10,
            "an unresponsive node is assumed to have the mean load"
        );
        assert_eq!(recommend(&[]).desired_replicas, 1);
    }

    #[test]
    fn memory_pressure_adds_a_node() {
        let pressured = Some(Load { load: 1.0, strained: true, memory_pressure: true, ..Load::default() });
        let recommendation = recommend(&[node(0.1), node(0.1), pressured]);
        assert_eq!(recommendation.desired_replicas, 4);
        assert!(recommendation.reason.contains("memory pressure"), "{}", recommendation.reason);
    }

    #[test]
    fn memory_pressure_that_more_nodes_do_not_relieve_stops_the_growth() {
        let mut nodes = 1;
        for _ in 0..20 {
            let load = load_under_pressure(0.6 / nodes as f64);
            let pressured = Some(Load { load, strained: true, memory_pressure: true, ..Load::default() });
            nodes = recommend(&vec![pressured; nodes]).desired_replicas as usize;
        }
        assert_eq!(nodes, 4);
    }

    #[test]
    fn detects_responses_sampled_during_a_move() {
        let with = |load, counted| {
            Some(Load { load, targets: TargetCounts { counted, known: 10 }, ..Load::default() })
        };
        assert!(counts_each_target_once(&[with(1.0, 5), with(1.0, 5)]));
        assert!(!counts_each_target_once(&[with(1.0, 5), with(0.0, 0)]));
        assert!(!counts_each_target_once(&[with(1.0, 5), with(2.0, 10)]));
        assert_eq!(recommend(&[with(7.0, 10), None]).load, 7.0, "the unresponsive node has no targets");
        assert_eq!(recommend(&[with(3.5, 5), None]).load, 7.0);
    }

    #[test]
    fn flags_override_resource_limits() {
        let limits = Limits { memory: 512 << 20, cores: 2.0 };
        let capacity = NodeCapacity::new(None, None, limits);
        assert!((1_300_000.0..1_400_000.0).contains(&capacity.series), "{capacity:?}");
        assert_eq!(capacity.samples.round(), 700_000.0);
        assert_eq!(
            NodeCapacity::new(Some(100_000), Some(5), limits),
            NodeCapacity { series: 100_000.0, samples: 5.0 }
        );
        let tiny = NodeCapacity::new(None, None, Limits { memory: 1 << 20, cores: 0.1 });
        assert!(tiny.series >= 1000.0);
    }
}

//! The runtime's own metrics, named as in Alloy, and their merge with the metrics of all components. The
//! application serves them.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, SystemTime};

use component::HealthState;
use prometheus::proto::MetricFamily;
use prometheus::{CounterVec, Gauge, GaugeVec, Histogram, HistogramOpts, IntCounter, Opts, Registry};
use self_metrics::Fate;

use crate::graph::Graph;
use crate::info::health_of;

/// The buckets of Alloy's evaluation histograms, in seconds.
const EVALUATION_BUCKETS: &[f64] = &[0.005, 0.025, 0.1, 0.5, 1.0, 5.0, 10.0, 30.0, 60.0, 120.0, 300.0, 600.0];
/// The threshold for a slow evaluation, as in Alloy.
const SLOW_EVALUATION: Duration = Duration::from_secs(60);

/// The runtime's metrics.
pub(crate) struct Metrics {
    /// The registry for metrics with the controller labels.
    controller: Registry,
    /// The registry for metrics without the controller labels.
    config: Registry,
    pub evaluating: Gauge,
    pub queue: Gauge,
    waiting: Histogram,
    evaluation: Histogram,
    slow: CounterVec,
    successful: Gauge,
    success_time: Gauge,
    failures: IntCounter,
    cluster_name: String,
}

impl Metrics {
    /// Creates and registers the metrics.
    ///
    /// # Errors
    /// Does not fail in practice, because the names are fixed and unique.
    pub fn new(cluster_name: String) -> Result<Self, prometheus::Error> {
        let histogram = |name: &str, help: &str| {
            Histogram::with_opts(HistogramOpts::new(name, help).buckets(EVALUATION_BUCKETS.to_vec()))
        };
        let metrics = Self {
            controller: Registry::new_custom(None, Some(controller_labels()))?,
            config: Registry::new(),
            evaluating: Gauge::new(
                "alloy_component_controller_evaluating",
                "Whether the controller is currently evaluating components.",
            )?,
            queue: Gauge::new(
                "alloy_component_evaluation_queue_size",
                "Number of components waiting to be evaluated.",
            )?,
            waiting: histogram(
                "alloy_component_dependencies_wait_seconds",
                "Time between a change of exports and the evaluation of a dependent component.",
            )?,
            evaluation: histogram(
                "alloy_component_evaluation_seconds",
                "Time spent evaluating a component.",
            )?,
            slow: CounterVec::new(
                Opts::new(
                    "alloy_component_evaluation_slow_seconds",
                    "Time spent in evaluations that took longer than a minute.",
                ),
                &["component_id"],
            )?,
            successful: Gauge::new(
                "alloy_config_last_load_successful",
                "Whether the last configuration load succeeded.",
            )?,
            success_time: Gauge::new(
                "alloy_config_last_load_success_timestamp_seconds",
                "Timestamp of the last successful configuration load.",
            )?,
            failures: IntCounter::new(
                "alloy_config_load_failures_total",
                "Total number of failed configuration loads.",
            )?,
            cluster_name,
        };
        metrics.register()?;
        Ok(metrics)
    }

    fn register(&self) -> Result<(), prometheus::Error> {
        self.controller.register(Box::new(self.evaluating.clone()))?;
        self.controller.register(Box::new(self.queue.clone()))?;
        self.controller.register(Box::new(self.waiting.clone()))?;
        self.controller.register(Box::new(self.evaluation.clone()))?;
        self.controller.register(Box::new(self.slow.clone()))?;
        self.config.register(Box::new(self.successful.clone()))?;
        self.config.register(Box::new(self.success_time.clone()))?;
        self.config.register(Box::new(self.failures.clone()))
    }

    /// Records the duration of a node's evaluation.
    pub fn evaluated(&self, id: &str, duration: Duration) {
        self.evaluation.observe(duration.as_secs_f64());
        if duration >= SLOW_EVALUATION {
            self.slow.with_label_values(&[id]).inc_by(duration.as_secs_f64());
        }
    }

    /// Records how long a node waited for its evaluation.
    pub fn waited(&self, time: Duration) {
        self.waiting.observe(time.as_secs_f64());
    }

    /// Records that a load succeeded.
    pub fn record_successful_load(&self) {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        self.successful.set(1.0);
        self.success_time.set(now.as_secs_f64());
    }

    /// Records that a load failed.
    pub fn record_failed_load(&self) {
        self.successful.set(0.0);
        self.failures.inc();
    }

    /// Gathers the runtime's metrics, those derived from the graph and the configuration hash, and those of
    /// all components.
    pub fn gather(&self, graph: &Graph, hash: Option<&str>) -> Vec<MetricFamily> {
        let registries = [self.controller.gather(), self.config.gather()].into_iter();
        let components = gather_components(graph);
        merge(
            registries
                .chain([self.gather_graph(graph, hash).unwrap_or_default()])
                .chain([crate::usage::gather(graph).unwrap_or_default()])
                .chain([gather_faults(graph).unwrap_or_default()])
                .chain(components)
                .flatten(),
        )
    }

    /// Computes the metrics that are cheaper to derive on demand than to keep up to date.
    fn gather_graph(
        &self,
        graph: &Graph,
        hash: Option<&str>,
    ) -> Result<Vec<MetricFamily>, prometheus::Error> {
        let health = Opts::new(
            "alloy_component_controller_running_components",
            "Number of components by health state.",
        );
        let health = GaugeVec::new(health, &["controller_path", "controller_id", "health_type"])?;
        let edges = GaugeVec::new(
            Opts::new("alloy_component_graph_connection", "References between components."),
            &["controller_path", "controller_id", "from", "to"],
        )?;
        let restarts = CounterVec::new(
            Opts::new(
                "collector_component_restarts_total",
                "Total number of component restarts after a panic or an error.",
            ),
            &["component_path", "component_id"],
        )?;
        for node in graph.components().filter(|node| node.module.exposes_metrics) {
            let path = node.module.label();
            restarts.with_label_values(&[&*path, node.local_id()]).inc_by(node.live.restarts() as f64);
        }
        let count =
            |path: &str, id: &str, state: HealthState| health.with_label_values(&[path, id, state.as_str()]);
        STATES.iter().for_each(|state| count("/", "", *state).set(0.0));
        for node in graph.listed().filter(|node| node.module.exposes_metrics) {
            let (path, id) = node.module.labels();
            STATES.iter().for_each(|state| count(&path, &id, *state).add(0.0));
            count(&path, &id, health_of(graph, node).alloy_state()).inc();
            for dependency in &node.dependencies {
                let names = [node.local_id(), node.module.local_id(&dependency.id)];
                edges.with_label_values(&[&*path, &id, names[0], names[1]]).set(1.0);
            }
        }
        let labeled = Registry::new();
        labeled.register(Box::new(health))?;
        labeled.register(Box::new(edges))?;
        labeled.register(Box::new(restarts))?;
        let config = GaugeVec::new(
            Opts::new("alloy_config_hash", "SHA-256 of the running configuration."),
            &["sha256", "cluster_name"],
        )?;
        if let Some(hash) = hash {
            config.with_label_values(&[hash, &self.cluster_name]).set(1.0);
        }
        let unlabeled = Registry::new();
        unlabeled.register(Box::new(config))?;
        Ok([labeled.gather(), unlabeled.gather()].concat())
    }
}

/// All health states.
const STATES: [HealthState; 4] =
    [HealthState::Healthy, HealthState::Unknown, HealthState::Unhealthy, HealthState::Exited];

/// Returns the controller labels of the root module.
fn controller_labels() -> HashMap<String, String> {
    HashMap::from([
        ("controller_path".to_owned(), "/".to_owned()),
        ("controller_id".to_owned(), String::new()),
    ])
}

/// Gathers the losses of each component, and whether it fails for a cause that Alloy's gauge omits.
fn gather_faults(graph: &Graph) -> Result<Vec<MetricFamily>, prometheus::Error> {
    let lost = CounterVec::new(
        Opts::new("collector_lost_items_total", "Total number of items that were lost, by cause."),
        &["component_path", "component_id", "items", "cause"],
    )?;
    let failing = GaugeVec::new(
        Opts::new(
            "collector_component_failing",
            "1 for a component that cannot do its work because a target, a source or a backend fails.",
        ),
        &["component_path", "component_id"],
    )?;

    for node in graph.components() {
        let Some(control) = node.live.control() else { continue };
        // The items of a `foreach` without metrics of their own share a series.
        let path = if node.module.exposes_metrics { node.module.label().to_string() } else { String::new() };
        let health = node.live.health();
        if health.alloy_state() != health.state {
            failing.with_label_values(&[&*path, node.local_id()]).set(1.0);
        }
        for (entry, count) in control.account().totals() {
            if let Fate::Lost(cause) = entry.fate {
                lost.with_label_values(&[&*path, node.local_id(), entry.items, cause.name()])
                    .inc_by(count as f64);
            }
        }
    }

    let registry = Registry::new();
    registry.register(Box::new(lost))?;
    registry.register(Box::new(failing))?;
    Ok(registry.gather())
}

fn gather_components(graph: &Graph) -> impl Iterator<Item = Vec<MetricFamily>> {
    let exposed = graph.components().filter(|node| node.module.exposes_metrics);
    exposed.filter_map(|node| node.live.control()).map(|control| control.registry().gather())
}

/// Merges families by name and sorts them. A family whose type differs from the first with that name cannot
/// be exposed and is dropped.
fn merge(families: impl Iterator<Item = MetricFamily>) -> Vec<MetricFamily> {
    let mut merged: BTreeMap<String, MetricFamily> = BTreeMap::new();
    for mut family in families {
        match merged.entry(family.name().to_owned()) {
            Entry::Vacant(entry) => {
                entry.insert(family);
            }
            Entry::Occupied(mut entry) if entry.get().get_field_type() == family.get_field_type() => {
                entry.get_mut().mut_metric().extend(family.take_metric());
            }
            Entry::Occupied(entry) => {
                tracing::debug!(
                    family = entry.key(),
                    "dropping a metric family whose type conflicts with another of the same name"
                )
            }
        }
    }
    merged.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn registry(component: &str, name: &str, value: f64) -> Registry {
        let labels = HashMap::from([("component_id".to_owned(), component.to_owned())]);
        let registry = Registry::new_custom(None, Some(labels)).unwrap();
        let gauge = Gauge::new(name, "help").unwrap();
        gauge.set(value);
        registry.register(Box::new(gauge)).unwrap();
        registry
    }

    #[test]
    fn families_with_the_same_name_are_merged() {
        let families = [registry("a", "x", 1.0), registry("b", "x", 2.0), registry("b", "w", 3.0)]
            .into_iter()
            .flat_map(|r| r.gather());
        let merged = merge(families);
        assert_eq!(merged.iter().map(|family| family.name().to_owned()).collect::<Vec<_>>(), ["w", "x"]);
        let values: Vec<f64> =
            merged[1].get_metric().iter().map(|metric| metric.get_gauge().get_value()).collect();
        assert_eq!(values, [1.0, 2.0]);
    }

    #[test]
    fn first_family_wins_on_a_type_conflict() {
        let other = Registry::new();
        other.register(Box::new(IntCounter::new("x", "help").unwrap())).unwrap();
        let merged = merge([registry("a", "x", 1.0), other].into_iter().flat_map(|r| r.gather()));
        assert_eq!(merged.len(), 1);
        assert_eq!(merged[0].get_metric().len(), 1);
    }
}

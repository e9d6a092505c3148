//! Metrics for the CPU time and heap memory of each component.

use attribution::CostOwner;
use prometheus::proto::MetricFamily;
use prometheus::{Counter, CounterVec, Gauge, GaugeVec, Opts, Registry};

use crate::graph::Graph;

const LABELS: &[&str] = &["component_path", "component_id"];

/// Gathers the usage of the running components, and the usage that belongs to no component.
pub(crate) fn gather(graph: &Graph) -> Result<Vec<MetricFamily>, prometheus::Error> {
    let cpu = Opts::new(
        "collector_component_cpu_seconds_total",
        "Estimated user and system CPU time spent by the component.",
    );
    let live = Opts::new(
        "collector_component_memory_bytes",
        "Estimated heap memory that the component has allocated and that is still in use.",
    );
    let allocated = Opts::new(
        "collector_component_allocated_bytes_total",
        "Estimated total heap memory that the component has allocated.",
    );
    let cpu = CounterVec::new(cpu, LABELS)?;
    let live = GaugeVec::new(live, LABELS)?;
    let allocated = CounterVec::new(allocated, LABELS)?;
    for node in graph.components().filter(|node| node.module.exposes_metrics) {
        let Some(usage) = CostOwner::find(&node.id).map(CostOwner::usage) else { continue };
        let path = node.module.label();
        let labels = [&*path, node.local_id()];
        cpu.with_label_values(&labels).inc_by(usage.cpu.as_secs_f64());
        live.with_label_values(&labels).add(usage.live_bytes as f64);
        allocated.with_label_values(&labels).inc_by(usage.allocated_bytes as f64);
    }
    let unattributed_cpu = Counter::new(
        "collector_unattributed_cpu_seconds_total",
        "Estimated user and system CPU time spent outside of components.",
    )?;
    let unattributed_live = Gauge::new(
        "collector_unattributed_memory_bytes",
        "Estimated heap memory in use that was allocated outside of components.",
    )?;
    let usage = CostOwner::UNATTRIBUTED.usage();
    unattributed_cpu.inc_by(usage.cpu.as_secs_f64());
    unattributed_live.set(usage.live_bytes as f64);
    let registry = Registry::new();
    registry.register(Box::new(cpu))?;
    registry.register(Box::new(live))?;
    registry.register(Box::new(allocated))?;
    registry.register(Box::new(unattributed_cpu))?;
    registry.register(Box::new(unattributed_live))?;
    Ok(registry.gather())
}

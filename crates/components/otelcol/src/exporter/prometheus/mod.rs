//! `otelcol.exporter.prometheus`: converts OTLP data points to Prometheus samples, following the
//! specification (<https://opentelemetry.io/docs/specs/otel/compatibility/prometheus_and_openmetrics/>).

mod collisions;
mod converter;
mod dropped;
mod histogram;
mod labels;
mod moved;
mod order;
mod point;
mod rows;
mod series;
mod target_info;

use std::collections::BTreeMap;
use std::time::Duration;

use component::{
    Admission as _, Bridge, Buffering as _, BuildError, Fanout, Flush, MetricsReceiver, PeerInput as _,
    Services, Setup, Transform as _,
};
use model::flow::{Capacity, Consume, Downstream as _, Samples, Visitor};
use otlp::{Kind, Otlp, ResourceGroup, Telemetry};
use parking_lot::Mutex;
use syntax::Block;
use tokio::time::Instant;

use crate::clustering::{Clustered, Clustering};
use crate::output::DebugMetrics;
use crate::{Consumer, Exports};
pub(crate) use converter::Converter;

/// The interval at which caches and the health are updated.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// Converts OTLP metrics to Prometheus samples and forwards them to `prometheus.*` components. Deltas are
/// added up, as by `otelcol.processor.deltatocumulative`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Receivers to forward the samples to.
    #[syntax(required)]
    pub forward_to: Vec<MetricsReceiver>,
    /// Emit a `target_info` metric that has the resource attributes as labels.
    #[syntax(default = true)]
    pub include_target_info: bool,
    /// Emit an `otel_scope_info` metric for each instrumentation scope.
    pub include_scope_info: bool,
    /// Add the labels `otel_scope_name` and `otel_scope_version` to every series. Alloy 1.18.1 never adds
    /// them, even if this is `true`.
    pub include_scope_labels: bool,
    /// Append the unit to metric names, and `_total` to the names of counters.
    #[syntax(default = true)]
    pub add_metric_suffixes: bool,
    /// How long the labels and latest timestamps of inactive series stay cached.
    #[syntax(default = Duration::from_secs(300))]
    pub gc_frequency: Duration,
    /// Add all resource attributes as labels to every series.
    pub resource_to_telemetry_conversion: bool,
    /// Labels that only the resource determines, each with the key of its attribute. They are set on every
    /// series, including `target_info`, override the attributes of data points, and are removed if the
    /// resource lacks the attribute. Alloy does not have this argument.
    pub resource_labels: BTreeMap<String, String>,
    /// Forward each metric's type, unit and description as metadata.
    pub honor_metadata: bool,
    /// Keep `service_name`, `service_namespace` and `service_instance_id` on `target_info`, in addition to
    /// `job` and `instance`.
    pub keep_identifying_resource_attributes: bool,
    /// Forward the start time of counters, histograms and summaries as their created timestamp.
    pub start_timestamp_zero_ingestion: bool,
    /// Convert explicit-bucket histograms to native histograms with custom buckets.
    pub convert_classic_histograms_to_nhcb: bool,
    /// Whether the nodes of a cluster leave `target_info`, deltas, and the metrics of resources without
    /// `service.instance.id`, to one of them. They do by default.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
    /// The component always exposes the same metrics about itself.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        super::resource_labels::check(&self.resource_labels)
    }
}

/// The `otelcol.exporter.prometheus` component.
pub struct Prometheus {
    routed: Clustered<Converter>,
    /// Represents the outputs in the routing, which checks their capacity.
    outputs: Fanout<Otlp>,
    outputs_receiver: Consumer,
    /// Whether no two resources can have the same labels, so that all points can stay on their node.
    has_resource_labels: bool,
    swept_at: Mutex<Instant>,
}

impl Bridge for Prometheus {
    const NAME: &'static str = "otelcol.exporter.prometheus";
    const TICK: Duration = Duration::from_secs(1);
    type From = Otlp;
    type To = Samples;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        // No data passes through this fan-out, so it must not appear in the component's metrics.
        let unobserved = Setup::detached(setup.id(), setup.data_path(), Services::default());
        let outputs_receiver = Consumer::new(setup.id());

        Ok(Self {
            routed: Clustered::new(arguments, setup)?,
            outputs: Fanout::new(vec![outputs_receiver.clone()], &unobserved).map_err(BuildError::new)?,
            outputs_receiver,
            has_resource_labels: arguments.resource_to_telemetry_conversion,
            swept_at: Mutex::new(Instant::now()),
        })
    }

    fn inherit(&mut self, previous: &Self) {
        self.routed.inherit(&previous.routed);
    }

    fn activate(&self, next: &Fanout<Samples>) {
        self.routed.transform().connect(next);
        self.outputs_receiver.fill(Outputs(next.clone()));
        self.routed.activate(&self.outputs);
    }

    fn outputs(arguments: &Arguments) -> Vec<MetricsReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(input: Consumer) -> Exports {
        Exports { input }
    }

    fn output_kind(kind: Kind) -> Option<()> {
        (kind == Kind::Metrics).then_some(())
    }

    fn convert(&self, telemetry: Telemetry, next: &Fanout<Samples>) {
        // Input can precede the activation.
        self.routed.transform().connect(next);

        let needs_owner = |group: ResourceGroup<'_>| {
            converter::has_deltas(&group)
                || !self.has_resource_labels && collisions::job_of(&group.resource()).is_some()
        };
        if telemetry.resources().any(needs_owner) {
            self.routed.apply(telemetry, &self.outputs);
        } else {
            self.routed.transform().apply(telemetry, &self.outputs);
        }
    }

    fn tick(&self) {
        self.routed.release(Flush::Due, &self.outputs);

        let mut swept_at = self.swept_at.lock();
        if swept_at.elapsed() >= SWEEP_INTERVAL {
            *swept_at = Instant::now();
            self.routed.transform().sweep(self.routed.problem());
        }
    }

    fn walk(&self, visitor: &mut dyn Visitor) {
        // A full queue has its own policy, which may keep the sender's other exporters going.
        if self.routed.capacity() == Capacity::Blocked
            && self.outputs.capacity(Kind::Metrics) == Capacity::Available
        {
            visitor.gate(&Capacity::Blocked);
        }
    }

    async fn stop(&self) {
        self.routed.hand_over().await;
        self.routed.release(Flush::All, &self.outputs);
    }
}

/// Reports the queues behind the exporter as those of OTLP data. The converter sends its samples directly.
struct Outputs(Fanout<Samples>);

impl Consume<Otlp> for Outputs {
    fn consume(&self, _: Telemetry) {}

    fn walk(&self, _: Kind, visitor: &mut dyn Visitor) {
        self.0.walk((), visitor);
    }
}

#[cfg(test)]
mod tests;

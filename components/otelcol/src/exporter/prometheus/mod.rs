//! `otelcol.exporter.prometheus`: converts OTLP data points to Prometheus samples, following the
//! specification (<https://opentelemetry.io/docs/specs/otel/compatibility/prometheus_and_openmetrics/>).

mod histogram;
mod order;
mod rows;
mod series;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use component::{Bridge, BuildError, Fanout, HealthCell, MetricsReceiver, Setup};
use hashbrown::HashMap;
use model::flow::{Consume as _, Samples, Signal as _};
use model::stale::STALE_NAN;
use model::{Batch, Details, Layout};
use otlp::{Kind, Otlp, ResourceGroup, Telemetry};
use parking_lot::Mutex;
use prometheus::IntCounter;
use syntax::Block;

use crate::output::DebugMetrics;
use crate::{Consumer, Exports};
use order::LatestTimestamps;
use rows::{Resource, Rows};
use series::ChunkCache;

/// The interval between `target_info` samples. A shorter one would produce duplicate timestamps with many
/// senders. A longer one could make the series stale (Prometheus looks back 5 minutes).
const TARGET_INFO_INTERVAL: Duration = Duration::from_secs(30);

const UNSUPPORTED: &str = "dropping data points that Prometheus cannot represent: deltas (convert them first with \
     otelcol.processor.deltatocumulative) or histograms with very wide buckets";

/// Converts OTLP metrics to Prometheus samples and forwards them to `prometheus.*` components. Delta metrics
/// are dropped; convert them first with `otelcol.processor.deltatocumulative`.
#[derive(Block, Clone, Debug, PartialEq)]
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
    /// Forward each metric's type, unit and description as metadata.
    pub honor_metadata: bool,
    /// Keep `service_name`, `service_namespace` and `service_instance_id` on `target_info`, in addition to
    /// `job` and `instance`.
    pub keep_identifying_resource_attributes: bool,
    /// Forward the start time of counters, histograms and summaries as their created timestamp.
    pub start_timestamp_zero_ingestion: bool,
    /// Convert explicit-bucket histograms to native histograms with custom buckets.
    pub convert_classic_histograms_to_nhcb: bool,
    /// The component always exposes the same metrics about itself.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// The `otelcol.exporter.prometheus` component.
pub struct Prometheus {
    arguments: Arguments,
    chunks: ChunkCache,
    latest: LatestTimestamps,
    out_of_order: IntCounter,
    /// When `target_info` was last emitted, by resource hash.
    target_info_sent: Mutex<HashMap<u64, Instant>>,
    dropped: IntCounter,
    health: HealthCell,
    /// The value of `dropped` at the previous tick.
    last_dropped: AtomicU64,
}

impl Bridge for Prometheus {
    const NAME: &'static str = "otelcol.exporter.prometheus";
    type From = Otlp;
    type To = Samples;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let help = "Total number of data points that Prometheus cannot represent: deltas, and histograms with \
             very wide buckets.";
        let dropped = setup.metrics().counter("collector_otelcol_unsupported_points_total", help);
        let dropped = dropped.map_err(BuildError::new)?;
        let help = "Total number of samples dropped because they were older than the latest of their series.";
        let out_of_order = setup.metrics().counter("collector_otelcol_out_of_order_samples_total", help);
        Ok(Self {
            arguments: arguments.clone(),
            chunks: ChunkCache::default(),
            latest: LatestTimestamps::default(),
            out_of_order: out_of_order.map_err(BuildError::new)?,
            target_info_sent: Mutex::default(),
            dropped,
            health: setup.health().clone(),
            last_dropped: AtomicU64::new(0),
        })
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
        for group in telemetry.resources() {
            if let Some(batch) = self.batch(&group) {
                next.consume(batch);
            }
        }
        Otlp::acknowledge(telemetry);
    }

    fn tick(&self) {
        let dropped = self.dropped.get();
        if self.last_dropped.swap(dropped, Ordering::Relaxed) == dropped {
            self.health.healthy("converting");
        }
        self.latest.sweep(self.arguments.gc_frequency);
        self.chunks.sweep(self.arguments.gc_frequency);
        self.target_info_sent
            .lock()
            .retain(|_, at| at.elapsed() < self.arguments.gc_frequency.max(TARGET_INFO_INTERVAL));
    }
}

impl Prometheus {
    /// Converts the metrics of one resource to a batch of samples.
    fn batch(&self, group: &ResourceGroup<'_>) -> Option<Batch> {
        let resource = Resource::new(&group.resource(), &self.arguments);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_millis() as i64);
        let mut rows = Rows::new(&self.arguments, &resource, now);
        if self.arguments.include_target_info && self.is_target_info_due(resource.hash) {
            rows.target_info();
        }
        group.scopes().for_each(|scope| rows.scope(&scope));
        if rows.dropped > 0 {
            self.dropped.inc_by(rows.dropped);
            self.health.degraded(UNSUPPORTED);
        }
        let mut rows = rows.rows;
        self.out_of_order.inc_by(self.latest.drop_out_of_order(&mut rows) as u64);
        if rows.is_empty() {
            return None;
        }
        let layout = Arc::new(Layout::new(self.chunks.for_rows(&rows)));
        let values: Vec<f64> =
            rows.iter().map(|row| if row.is_stale { STALE_NAN } else { row.value }).collect();
        let timestamp = rows.last().map_or(now, |row| row.time);
        let mut batch = Batch::new(resource.hash, layout, timestamp, values);
        if rows.iter().any(|row| row.time != timestamp) {
            batch.timestamps = Some(rows.iter().map(|row| row.time).collect());
        }
        let (mut histograms, mut exemplars, mut created) = (Vec::new(), Vec::new(), Vec::new());
        for (row_index, row) in rows.into_iter().enumerate() {
            let row_index = row_index as u32;
            histograms.extend(row.histogram.map(|histogram| (row_index, *histogram)));
            exemplars.extend(row.exemplars.into_iter().map(|exemplar| (row_index, exemplar)));
            created.extend(row.created.map(|created| (row_index, created)));
        }
        Some(batch.with_details(Details {
            histograms: histograms.into(),
            exemplars: exemplars.into(),
            created: created.into(),
        }))
    }

    fn is_target_info_due(&self, resource: u64) -> bool {
        let mut target_info_sent = self.target_info_sent.lock();
        let is_target_info_due =
            target_info_sent.get(&resource).is_none_or(|at| at.elapsed() >= TARGET_INFO_INTERVAL);
        if is_target_info_due {
            target_info_sent.insert(resource, Instant::now());
        }
        is_target_info_due
    }
}

#[cfg(test)]
mod tests;

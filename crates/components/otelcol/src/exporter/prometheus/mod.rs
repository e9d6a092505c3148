//! `otelcol.exporter.prometheus`: converts OTLP data points to Prometheus samples, following the
//! specification (<https://opentelemetry.io/docs/specs/otel/compatibility/prometheus_and_openmetrics/>).

mod dropped;
mod histogram;
mod labels;
mod order;
mod rows;
mod series;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use chunk_cache::PushCache;
use component::{Bridge, BuildError, DropRecorder, Fanout, HealthCell, MetricsReceiver, Setup};
use hashbrown::HashMap;
use model::flow::{Consume as _, Samples, Signal as _};
use model::stale::STALE_NAN;
use model::{Batch, Details};
use otlp::{Kind, Otlp, ResourceGroup, Telemetry};
use parking_lot::Mutex;
use prometheus::IntCounter;
use syntax::Block;

use crate::output::DebugMetrics;
use crate::{Consumer, Exports};
use order::LatestTimestamps;
use rows::{Resource, Row, Rows};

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
    chunks: PushCache,
    latest: LatestTimestamps,
    out_of_order: IntCounter,
    /// When `target_info` was last emitted, by resource hash.
    target_info_sent: Mutex<HashMap<u64, Instant>>,
    dropped: IntCounter,
    recorder: DropRecorder<Otlp>,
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
            chunks: PushCache::default(),
            latest: LatestTimestamps::default(),
            out_of_order: out_of_order.map_err(BuildError::new)?,
            target_info_sent: Mutex::default(),
            dropped,
            recorder: DropRecorder::new(setup),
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
        if self.recorder.is_observed() {
            dropped::publish_unsupported(&self.recorder, &telemetry, &self.arguments);
        }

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
        self.chunks.sweep(Instant::now(), self.arguments.gc_frequency);
        self.target_info_sent.lock().retain(|_, at| at.elapsed() < TARGET_INFO_INTERVAL);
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
            self.recorder.count(Kind::Metrics, rows.dropped as usize);
            self.health.degraded(UNSUPPORTED);
        }

        let Rows { mut rows, keys, .. } = rows;
        self.drop_out_of_order(group, &mut rows);
        let timestamp = rows.last()?.time;

        let order = series::sorted_order(&rows, &keys);
        let sorted = || order.iter().map(|index| &rows[*index as usize]);
        let layout = Arc::new(series::layout(&self.chunks, &rows, &order));
        let values: Arc<[f64]> =
            sorted().map(|row| if row.is_stale { STALE_NAN } else { row.value }).collect();

        let mut batch = Batch::new(resource.hash, layout, timestamp, values);
        if rows.iter().any(|row| row.time != timestamp) {
            batch.timestamps = Some(sorted().map(|row| row.time).collect());
        }
        Some(batch.with_details(take_details(&mut rows, &order)))
    }

    fn drop_out_of_order(&self, group: &ResourceGroup<'_>, rows: &mut Vec<Row<'_>>) {
        let mut last_point = None;
        let samples = self.latest.drop_out_of_order(rows, |row| {
            // A histogram or summary has several consecutive rows, but is one dropped item.
            if last_point.replace(row.point_key) != Some(row.point_key) {
                self.recorder.count(Kind::Metrics, 1);
                dropped::publish_out_of_order(&self.recorder, group, row);
            }
        });

        self.out_of_order.inc_by(samples as u64);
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

/// Moves the histograms, exemplars and start times out of the rows, and numbers them by this `order`.
fn take_details(rows: &mut [Row<'_>], order: &[u32]) -> Details {
    let (mut histograms, mut exemplars, mut created) = (Vec::new(), Vec::new(), Vec::new());

    for (position, index) in (0_u32..).zip(order) {
        let row = &mut rows[*index as usize];
        histograms.extend(row.histogram.take().map(|histogram| (position, *histogram)));
        exemplars.extend(row.exemplars.drain(..).map(|exemplar| (position, exemplar)));
        created.extend(row.created.map(|created| (position, created)));
    }
    Details { histograms: histograms.into(), exemplars: exemplars.into(), created: created.into() }
}

#[cfg(test)]
mod cache_tests;
#[cfg(test)]
mod tests;

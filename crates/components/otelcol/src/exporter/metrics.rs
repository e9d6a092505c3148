//! Exporter metrics, named as in the OpenTelemetry Collector (`exporter/exporterhelper/metadata.yaml`).

use std::time::Duration;

use component::Setup;
use delivery::{Counters, Payload as _, Status};
use otlp::{Kind, Telemetry};
use prometheus::{HistogramVec, IntCounter, IntCounterVec, IntGauge};

use super::{QueuedTelemetry, Target};
use crate::own_metrics::{DEFAULT_BUCKETS, DURATION_BUCKETS, ITEM_BUCKETS, qualified_id};
use crate::rpc::RpcMetrics;

/// Buckets of `otelcol_exporter_queue_batch_send_size_bytes`.
const BYTE_BUCKETS: &[f64] =
    &[10.0, 25.0, 50.0, 75.0, 100.0, 250.0, 500.0, 750.0, 1000.0, 2000.0, 3000.0, 4000.0, 5000.0, 6000.0];

/// Registers the metrics of an endpoint of `component`, and the counters of its queue. `url` and `path` are
/// the values of the labels `url` and `url_path`. Only HTTP exporters have the latter.
pub(super) fn register(
    component: &str,
    target: &Target,
    url: &str,
    path: Option<&str>,
    setup: &Setup,
) -> Result<(MetricSets, Counters<usize>, Metrics), self_metrics::Error> {
    let labels = [("data_type", target.kind.name()), ("endpoint", &*target.address), ("url", url)];
    let endpoint = setup.metrics().with_labels(labels.into_iter().filter(|(_, value)| !value.is_empty()));
    let sets = MetricSets::new(endpoint, &qualified_id(component, setup), target.url.parsed(), path);

    let counters = sink::queue_counters(&sets.endpoint, QueuedTelemetry::ROW_NAME)?;
    let metrics = Metrics::new(&sets, target.kind, &counters)?;
    Ok((sets, counters, metrics))
}

/// The label sets of an endpoint's metrics. Dropping them unregisters the metrics.
pub(super) struct MetricSets {
    pub endpoint: self_metrics::Metrics,
    /// Adds `exporter`.
    exporter: self_metrics::Metrics,
    /// Adds `server_address` and `server_port`.
    server: self_metrics::Metrics,
    /// Adds all of these labels, and `url_path`.
    destination: self_metrics::Metrics,
}

impl MetricSets {
    fn new(endpoint: self_metrics::Metrics, exporter: &str, url: &url::Url, path: Option<&str>) -> Self {
        let port = url.port_or_known_default().unwrap_or_default().to_string();
        let labels = [("server_address", url.host_str().unwrap_or_default()), ("server_port", port.as_str())];
        let server = endpoint.with_labels(labels);
        let path = path.map(|path| ("url_path", path));
        Self {
            exporter: endpoint.with_labels([("exporter", exporter)]),
            destination: server.with_labels(path.into_iter().chain([("exporter", exporter)])),
            server,
            endpoint,
        }
    }
}

/// The metrics of one signal.
#[derive(Clone)]
pub(super) struct Metrics {
    pub sent: IntCounter,
    pub failed: IntCounter,
    pub calls: RpcMetrics,
    pub http_durations: HistogramVec,
    pub http_request_sizes: HistogramVec,
    in_flight: IntGauge,
    batch_items: HistogramVec,
    batch_bytes: HistogramVec,
    size: IntGauge,
    capacity: IntGauge,
}

impl Metrics {
    pub fn new(sets: &MetricSets, kind: Kind, queue: &Counters<usize>) -> Result<Self, self_metrics::Error> {
        let metrics = &sets.exporter;
        let items = kind.items();
        let item_name = items.replace('_', " ");
        let counter = |outcome: &str, help: &str| {
            sets.destination.counter(
                &format!("otelcol_exporter_{outcome}_{items}_total"),
                &format!("Number of {item_name} {help}"),
            )
        };
        // Items evicted from a full disk queue are lost too, so they count as enqueue failures.
        let (rejected, evicted) = (queue.rejected.clone(), queue.disk_full.clone());
        metrics.read_counter(
            &format!("otelcol_exporter_enqueue_failed_{items}_total"),
            &format!("Number of {item_name} that could not be added to the sending queue."),
            move || rejected.get() + evicted.get(),
        )?;
        Ok(Self {
            sent: counter("sent", "successfully sent to destination.")?,
            failed: counter("send_failed", "that could not be delivered to the destination.")?,
            calls: RpcMetrics::new(&sets.server, "client")?,
            http_durations: sets.server.histograms(
                "http_client_request_duration_seconds",
                "Duration of HTTP client requests.",
                &["http_request_method", "http_response_status_code"],
                DURATION_BUCKETS,
            )?,
            http_request_sizes: sets.server.histograms(
                "http_client_request_body_size_bytes",
                "Size of HTTP client request bodies.",
                &["http_request_method", "http_response_status_code"],
                DEFAULT_BUCKETS,
            )?,
            in_flight: metrics.gauge(
                "otelcol_exporter_in_flight_requests",
                "Number of export requests that await a response.",
            )?,
            batch_items: metrics.histograms(
                "otelcol_exporter_queue_batch_send_size",
                "Number of items in each batch that is added to the sending queue.",
                &[],
                ITEM_BUCKETS,
            )?,
            batch_bytes: metrics.histograms(
                "otelcol_exporter_queue_batch_send_size_bytes",
                "Size of each batch that is added to the sending queue, in bytes.",
                &[],
                BYTE_BUCKETS,
            )?,
            size: metrics
                .gauge("otelcol_exporter_queue_size", "Current size of the sending queue in bytes.")?,
            capacity: metrics
                .gauge("otelcol_exporter_queue_capacity", "Capacity of the sending queue in bytes.")?,
        })
    }

    /// Counts a request as in flight until the guard is dropped.
    pub fn start_request(&self) -> InFlight<'_> {
        self.in_flight.inc();
        InFlight(&self.in_flight)
    }

    /// Records a batch that is added to the queue.
    pub fn observe_batch(&self, batch: &Telemetry) {
        self.batch_items.with_label_values::<&str>(&[]).observe(batch.items() as f64);
        self.batch_bytes.with_label_values::<&str>(&[]).observe(batch.len() as f64);
    }

    /// Updates the queue gauges. `capacity` is the sum of the memory and disk limits.
    pub fn update_queue_gauges(&self, status: &Status, capacity: u64) {
        // Data on disk may also be in memory, so the sizes are not added.
        self.size.set((status.queue_bytes as u64).max(status.disk_bytes) as i64);
        self.capacity.set(capacity as i64);
    }
}

/// A request in flight. Dropping it also covers cancellation.
pub(super) struct InFlight<'a>(&'a IntGauge);

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// Per-backend request metrics of `loadbalancing` (`exporter/loadbalancingexporter/metadata.yaml`).
pub(super) struct BackendMetrics {
    latency: HistogramVec,
    outcomes: IntCounterVec,
}

impl BackendMetrics {
    pub fn new(metrics: &self_metrics::Metrics) -> Result<Self, self_metrics::Error> {
        const BOUNDS: [f64; 10] = [5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1000.0, 2000.0, 5000.0];
        let name = "otelcol_loadbalancer_backend_latency_milliseconds";
        let latency =
            metrics.histograms(name, "Latency of requests to a backend in milliseconds.", &[], &BOUNDS)?;
        let name = "otelcol_loadbalancer_backend_outcome_total";
        Ok(Self {
            latency,
            outcomes: metrics.counters(name, "Total number of requests to a backend.", &["success"])?,
        })
    }

    pub fn observe(&self, elapsed: Duration, is_delivered: bool) {
        self.latency.with_label_values::<&str>(&[]).observe(elapsed.as_secs_f64() * 1000.0);
        self.outcomes.with_label_values(&[if is_delivered { "true" } else { "false" }]).inc();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_evictions_count_as_enqueue_failures() {
        let metrics = self_metrics::Metrics::detached();
        let queue = sink::queue_counters(&metrics, "spans").unwrap();
        let sets = MetricSets::new(metrics.clone(), "e", &"http://a".parse().unwrap(), None);
        Metrics::new(&sets, Kind::Traces, &queue).unwrap();
        queue.rejected.inc_by(2);
        queue.disk_full.inc_by(3);
        assert!(metrics.text().contains("otelcol_exporter_enqueue_failed_spans_total{exporter=\"e\"} 5\n"));
    }
}

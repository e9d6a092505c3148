//! The metrics of an endpoint. They use Prometheus' names where those exist
//! (`storage/remote/queue_manager.go`), and `collector_remote_write_*` otherwise.
//!
//! Families are registered once per registry. An endpoint's series exist while it runs, and a replacement
//! with the same name and URL continues from their values.

mod kind;
mod tenant;

use std::sync::Arc;
use std::time::Duration;

use delivery::{Counters, PendingGauge};
use parking_lot::Mutex;
use prometheus::core::Collector;
use prometheus::{
    Gauge, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge,
    IntGaugeVec, Opts, Registry,
};
use tokio::time::Instant;

use crate::encode::{Content, RowCounts, Tally};
use kind::{KindFamilies, KindMetrics};
pub(crate) use tenant::{TenantCounts, TenantMetrics};

const LABELS: [&str; 2] = ["remote_name", "url"];

/// Prometheus' default buckets and four more for slow receivers, in seconds.
const BUCKETS: [f64; 15] =
    [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 25.0, 60.0, 120.0, 300.0];

/// How long the values of a stopped endpoint are kept. A replacement starts within seconds, and restoring
/// values later would look like an increase.
const STOPPED_RETENTION: Duration = Duration::from_secs(10);

/// The metric families, registered.
#[derive(Clone)]
pub struct Metrics {
    samples: KindFamilies,
    histograms: KindFamilies,
    exemplars: KindFamilies,
    duration: HistogramVec,
    timestamp_gauges: [GaugeVec; TIMESTAMP_GAUGES.len()],
    highest: Gauge,
    gauges: [IntGaugeVec; GAUGES.len()],
    counters: [IntCounterVec; COUNTERS.len()],
    tenants: IntCounterVec,
    /// The values of stopped endpoints, with the time at which each stopped.
    stopped: Arc<Mutex<Vec<(Instant, CarriedValues)>>>,
}

/// The values that an endpoint passes to its replacement. A changed secret restarts the endpoint, but the
/// counters must continue, as in Prometheus.
struct CarriedValues {
    labels: [Box<str>; 2],
    counters: Vec<IntCounter>,
    timestamp_gauges: [Gauge; TIMESTAMP_GAUGES.len()],
}

/// Times in seconds; the order is that of the fields of [`EndpointMetrics`].
const TIMESTAMP_GAUGES: [(&str, &str); 3] = [
    (
        "prometheus_remote_storage_queue_highest_sent_timestamp_seconds",
        "Highest timestamp that the backend has acknowledged, in seconds since the epoch.",
    ),
    (
        "prometheus_remote_storage_queue_highest_timestamp_seconds",
        "Highest timestamp enqueued for this endpoint, in seconds since the epoch.",
    ),
    (
        "collector_remote_write_first_timestamp_seconds",
        "Timestamp of the first batch enqueued for this endpoint since startup, in seconds since the epoch.",
    ),
];

/// Gauges with whole numbers; the order is that of the fields of [`EndpointMetrics`].
const GAUGES: [(&str, &str); 15] = [
    ("prometheus_remote_storage_shard_capacity", "Minimum queue capacity per shard, in samples."),
    ("prometheus_remote_storage_shards", "Number of shards that send in parallel."),
    ("prometheus_remote_storage_shards_max", "Maximum number of shards."),
    ("prometheus_remote_storage_shards_min", "Minimum number of shards."),
    (
        "prometheus_remote_storage_shards_desired",
        "Number of shards required by the incoming and outgoing sample rates.",
    ),
    ("prometheus_remote_storage_max_samples_per_send", "Maximum number of samples per request."),
    (
        "collector_remote_write_oldest_undelivered_age_seconds",
        "Age of the oldest sample that the backend has not acknowledged, or 0 if there is none.",
    ),
    ("collector_remote_write_queue_bytes", "Memory used by queued batches, in bytes."),
    ("collector_remote_write_disk_bytes", "Disk space used by the queue, in bytes."),
    (
        "collector_remote_write_disk_max_bytes",
        "Disk limit of the queue in bytes. Above it, the oldest samples are dropped.",
    ),
    ("collector_remote_write_disk_samples", "Samples that are on disk and not in memory."),
    ("collector_remote_write_template_bytes", "Memory used by templates (precompressed series), in bytes."),
    ("collector_remote_write_message_version", "Remote write protocol version in use: 1 or 2."),
    (
        "collector_remote_write_held_samples",
        "Samples held until another node has delivered earlier samples of the same series.",
    ),
    (
        "collector_remote_write_partitions",
        "Number of separate queues for failing tenants and isolated samples.",
    ),
];

/// Counters; the order is that of the fields of [`EndpointMetrics`].
const COUNTERS: [(&str, &str); 24] = [
    ("prometheus_remote_storage_bytes_total", "Total compressed bytes sent, excluding metadata."),
    ("prometheus_remote_storage_enqueue_retries_total", "Total batches rejected because the queue was full."),
    ("prometheus_remote_storage_metadata_total", "Total metadata entries sent."),
    (
        "prometheus_remote_storage_metadata_failed_total",
        "Total metadata entries that failed with a non-recoverable error.",
    ),
    (
        "prometheus_remote_storage_metadata_retried_total",
        "Total metadata entries that were retried after a recoverable error.",
    ),
    ("prometheus_remote_storage_metadata_bytes_total", "Total compressed bytes of metadata sent."),
    (
        "collector_remote_write_metadata_dropped_total",
        "Total metadata entries dropped because the limit on metric families was exceeded.",
    ),
    (
        "collector_remote_write_rate_limited_seconds_total",
        "Total time for which max_samples_per_second has delayed requests.",
    ),
    ("collector_remote_write_refused_samples_total", "Total samples rejected because the queue was full."),
    (
        "collector_remote_write_fallbacks_total",
        "Total requests whose protocol version or compression the backend did not support.",
    ),
    ("collector_remote_write_templates_built_total", "Total templates built."),
    (
        "collector_remote_write_templates_widened_total",
        "Total templates widened because a constant value changed.",
    ),
    ("collector_remote_write_spilled_samples_total", "Samples written to disk."),
    ("collector_remote_write_replayed_samples_total", "Samples read back from disk."),
    (
        "collector_remote_write_corrupt_records_total",
        "Records on disk that could not be read and were skipped.",
    ),
    (
        "collector_remote_write_disk_errors_total",
        "Total failed disk writes. Batches stay in memory until a write succeeds.",
    ),
    (
        "collector_remote_write_holds_expired_total",
        "Total sources released after timing out waiting for another node to deliver older data.",
    ),
    (
        "collector_remote_write_backlog_shipped_samples_total",
        "Total samples transferred to other nodes when this node left the cluster.",
    ),
    ("collector_remote_write_backlog_taken_samples_total", "Total samples received from departing nodes."),
    (
        "collector_remote_write_backlog_malformed_total",
        "Total malformed backlog frames received from departing nodes.",
    ),
    (
        "collector_remote_write_unconfirmed_samples_total",
        "Samples that count as failed after a partial write, although the backend may have stored them.",
    ),
    ("collector_remote_write_isolated_samples_total", "Samples set aside as dead letters."),
    (
        "collector_remote_write_unsent_histograms_total",
        "Native histograms dropped because send_native_histograms is false, or the backend has them disabled.",
    ),
    (
        "collector_remote_write_tenant_fallback_samples_total",
        "Samples routed to the default tenant because their tenant is invalid or exceeds max_tenants.",
    ),
];

/// The values of one endpoint. Dropping the last clone does not unregister them; [`EndpointMetrics::remove`]
/// does.
#[derive(Clone)]
#[allow(missing_docs)] // see the help texts of the families
pub(crate) struct EndpointMetrics {
    families: Metrics,
    labels: [Box<str>; 2],
    pub samples: KindMetrics,
    pub histograms: KindMetrics,
    pub exemplars: KindMetrics,
    pub unsupported_histograms: IntCounter,
    pub disabled_histograms: IntCounter,
    pub disk_full: IntCounter,
    pub corrupt: IntCounter,
    pub duration: Histogram,
    pub highest_sent: Gauge,
    pub highest_in: Gauge,
    pub first_in: Gauge,
    pub highest: Gauge,
    pub shard_capacity: IntGauge,
    pub shards: IntGauge,
    pub shards_max: IntGauge,
    pub shards_min: IntGauge,
    pub shards_desired: IntGauge,
    pub max_samples_per_send: IntGauge,
    pub oldest_age: IntGauge,
    pub queue_bytes: IntGauge,
    pub disk_bytes: IntGauge,
    pub disk_max_bytes: IntGauge,
    pub disk_samples: IntGauge,
    pub template_bytes: IntGauge,
    pub message_version: IntGauge,
    pub paused: IntGauge,
    pub partitions: IntGauge,
    pub bytes: IntCounter,
    pub enqueue_retries: IntCounter,
    pub metadata: IntCounter,
    pub metadata_failed: IntCounter,
    pub metadata_retried: IntCounter,
    pub metadata_bytes: IntCounter,
    pub metadata_dropped: IntCounter,
    pub rate_limited: IntCounter,
    pub rejected: IntCounter,
    pub fallbacks: IntCounter,
    pub templates_built: IntCounter,
    pub templates_widened: IntCounter,
    pub spilled: IntCounter,
    pub replayed: IntCounter,
    pub corrupt_records: IntCounter,
    pub disk_errors: IntCounter,
    pub holds_expired: IntCounter,
    pub backlog_shipped: IntCounter,
    pub backlog_received: IntCounter,
    pub backlog_malformed: IntCounter,
    pub unconfirmed: IntCounter,
    pub isolated: IntCounter,
    pub tenant_fallbacks: IntCounter,
    pub tenants: Arc<TenantMetrics>,
}

impl Metrics {
    /// Registers the families; once per registry.
    ///
    /// # Errors
    /// If `registry` has metrics of these names already.
    pub fn register(registry: &Registry) -> prometheus::Result<Self> {
        let duration = HistogramOpts::new(
            "prometheus_remote_storage_sent_batch_duration_seconds",
            "Duration of remote write requests, in seconds.",
        )
        .buckets(BUCKETS.to_vec());

        let metrics = Self {
            samples: KindFamilies::new("samples")?,
            histograms: KindFamilies::new("histograms")?,
            exemplars: KindFamilies::new("exemplars")?,
            duration: HistogramVec::new(duration, &LABELS)?,
            timestamp_gauges: families(TIMESTAMP_GAUGES, |name, help| {
                GaugeVec::new(Opts::new(name, help), &LABELS)
            })?,
            highest: Gauge::new(
                "prometheus_remote_storage_highest_timestamp_in_seconds",
                "Highest timestamp received, in seconds since the epoch.",
            )?,
            gauges: families(GAUGES, |name, help| IntGaugeVec::new(Opts::new(name, help), &LABELS))?,
            counters: families(COUNTERS, |name, help| IntCounterVec::new(Opts::new(name, help), &LABELS))?,
            tenants: tenant::family()?,
            stopped: Arc::default(),
        };

        metrics.collectors().into_iter().try_for_each(|collector| registry.register(collector))?;
        Ok(metrics)
    }

    fn collectors(&self) -> Vec<Box<dyn Collector>> {
        let mut all: Vec<Box<dyn Collector>> = vec![
            Box::new(self.duration.clone()),
            Box::new(self.highest.clone()),
            Box::new(self.tenants.clone()),
        ];
        all.extend(self.kinds().into_iter().flat_map(KindFamilies::collectors));
        all.extend(self.timestamp_gauges.iter().map(|family| Box::new(family.clone()) as Box<dyn Collector>));
        all.extend(self.gauges.iter().map(|family| Box::new(family.clone()) as Box<dyn Collector>));
        all.extend(self.counters.iter().map(|family| Box::new(family.clone()) as Box<dyn Collector>));
        all
    }

    fn kinds(&self) -> [&KindFamilies; 3] {
        [&self.samples, &self.histograms, &self.exemplars]
    }

    /// Creates the series of an endpoint, so that they are exposed as zero from the start.
    pub(crate) fn endpoint(&self, name: &str, url: &str) -> EndpointMetrics {
        let label_values = [name, url];

        let [
            shard_capacity,
            shards,
            shards_max,
            shards_min,
            shards_desired,
            max_samples_per_send,
            oldest_age,
            gauges @ ..,
        ] = self.gauges.each_ref().map(|family| family.with_label_values(&label_values));
        let [queue_bytes, disk_bytes, disk_max_bytes, disk_samples, template_bytes, gauges @ ..] = gauges;
        let [message_version, paused, partitions] = gauges;

        let [
            bytes,
            enqueue_retries,
            metadata,
            metadata_failed,
            metadata_retried,
            metadata_bytes,
            metadata_dropped,
            rate_limited,
            counters @ ..,
        ] = self.counters.each_ref().map(|family| family.with_label_values(&label_values));
        let [rejected, fallbacks, templates_built, templates_widened, counters @ ..] = counters;
        let [spilled, replayed, corrupt_records, disk_errors, holds_expired, counters @ ..] = counters;
        let [backlog_shipped, backlog_received, backlog_malformed, counters @ ..] = counters;
        let [unconfirmed, isolated, disabled, tenant_fallbacks] = counters;

        let [highest_sent, highest_in, first_in] =
            self.timestamp_gauges.each_ref().map(|family| family.with_label_values(&label_values));

        EndpointMetrics {
            families: self.clone(),
            labels: label_values.map(Into::into),
            samples: self.samples.endpoint(label_values),
            histograms: self.histograms.endpoint(label_values),
            exemplars: self.exemplars.endpoint(label_values),
            unsupported_histograms: self.histograms.dropped(label_values, kind::UNSUPPORTED),
            disk_full: self.samples.dropped(label_values, kind::DISK_FULL),
            corrupt: self.samples.dropped(label_values, kind::CORRUPT),
            duration: self.duration.with_label_values(&label_values),
            highest_sent,
            highest_in,
            first_in,
            highest: self.highest.clone(),
            shard_capacity,
            shards,
            shards_max,
            shards_min,
            shards_desired,
            max_samples_per_send,
            oldest_age,
            queue_bytes,
            disk_bytes,
            disk_max_bytes,
            disk_samples,
            template_bytes,
            message_version,
            paused,
            partitions,
            bytes,
            enqueue_retries,
            metadata,
            metadata_failed,
            metadata_retried,
            metadata_bytes,
            metadata_dropped,
            rate_limited,
            rejected,
            fallbacks,
            templates_built,
            templates_widened,
            spilled,
            replayed,
            corrupt_records,
            disk_errors,
            holds_expired,
            backlog_shipped,
            backlog_received,
            backlog_malformed,
            unconfirmed,
            isolated,
            tenant_fallbacks,
            tenants: Arc::new(TenantMetrics::new(self.tenants.clone(), name, url)),
            disabled_histograms: disabled,
        }
    }
}

impl EndpointMetrics {
    /// Returns the handles for the queue. Pending counts include only the kinds enabled in `content`.
    pub fn counters(&self, content: Content) -> Counters<Tally> {
        let mut pending: Vec<PendingGauge<Tally>> =
            vec![(self.samples.pending.clone().into(), |tally| tally.samples)];
        if content.native_histograms {
            pending.push((self.histograms.pending.clone().into(), |tally| tally.histograms));
        }
        if content.exemplars {
            pending.push((self.exemplars.pending.clone().into(), |tally| tally.exemplars));
        }

        Counters {
            totals: Arc::default(),
            pending,
            rejected_payloads: self.enqueue_retries.clone(),
            rejected: self.rejected.clone(),
            spilled: self.spilled.clone(),
            replayed: self.replayed.clone(),
            disk_full: self.disk_full.clone(),
            corrupt: self.corrupt.clone(),
            corrupt_records: self.corrupt_records.clone(),
            disk_errors: self.disk_errors.clone(),
            pauses_expired: self.holds_expired.clone(),
            adopted: self.backlog_received.clone(),
            unconfirmed: self.unconfirmed.clone(),
            isolated: self.isolated.clone(),
            partitions: self.partitions.clone().into(),
            queue_bytes: self.queue_bytes.clone().into(),
            paused: self.paused.clone().into(),
            disk_bytes: self.disk_bytes.clone().into(),
            disk_max_bytes: self.disk_max_bytes.clone().into(),
            disk_rows: self.disk_samples.clone().into(),
            shards: self.shards.clone().into(),
            shards_desired: self.shards_desired.clone().into(),
            oldest_age: self.oldest_age.clone().into(),
            rate_limited: self.rate_limited.clone(),
        }
    }

    fn carried_values(&self) -> CarriedValues {
        let label_values = [&*self.labels[0], &*self.labels[1]];
        let mut counters: Vec<IntCounter> =
            self.families.counters.iter().map(|family| family.with_label_values(&label_values)).collect();
        for kind in [&self.samples, &self.histograms, &self.exemplars] {
            let current = [&kind.total, &kind.failed, &kind.retried, &kind.dropped_series, &kind.too_old];
            counters.extend(current.into_iter().cloned());
        }
        counters.extend([self.unsupported_histograms.clone(), self.disk_full.clone(), self.corrupt.clone()]);
        let timestamp_gauges = [self.highest_sent.clone(), self.highest_in.clone(), self.first_in.clone()];
        CarriedValues { labels: self.labels.clone(), counters, timestamp_gauges }
    }

    /// Continues from the values of a recently stopped endpoint with the same name and URL, if any.
    pub fn restore_previous_values(&self) {
        let mut stopped = self.families.stopped.lock();
        stopped.retain(|(stopped_at, _)| stopped_at.elapsed() < STOPPED_RETENTION);
        let Some(at) = stopped.iter().position(|(_, previous)| previous.labels == self.labels) else {
            return;
        };
        let (_, previous) = stopped.remove(at);
        let current = self.carried_values();
        current
            .counters
            .iter()
            .zip(&previous.counters)
            .for_each(|(current, previous)| current.inc_by(previous.get()));
        current
            .timestamp_gauges
            .iter()
            .zip(&previous.timestamp_gauges)
            .for_each(|(current, previous)| current.set(previous.get()));
    }

    /// Removes the endpoint's series, so that a stopped endpoint is no longer exposed.
    pub fn remove(&self) {
        let label_values = [&*self.labels[0], &*self.labels[1]];
        let families = &self.families;
        let carried_values = self.carried_values();
        families.stopped.lock().push((Instant::now(), carried_values));
        // An error means that the series does not exist, which is the goal.
        families.counters.iter().for_each(|family| drop(family.remove_label_values(&label_values)));
        families.gauges.iter().for_each(|family| drop(family.remove_label_values(&label_values)));
        families.timestamp_gauges.iter().for_each(|family| drop(family.remove_label_values(&label_values)));
        families.kinds().into_iter().for_each(|kind| kind.remove(label_values));
        drop(families.duration.remove_label_values(&label_values));
        self.tenants.remove_idle(Duration::ZERO);
    }

    /// Raises `gauge` to a time in milliseconds.
    pub fn set_max_timestamp(gauge: &Gauge, milliseconds: i64) {
        let seconds = (milliseconds / 1000) as f64;
        if milliseconds > 0 && seconds > gauge.get() {
            gauge.set(seconds); // writers may race; the next sample corrects it
        }
    }

    /// Adds a tally to one counter of each kind.
    pub fn count(&self, tally: Tally, counter: impl Fn(&KindMetrics) -> &IntCounter) {
        counter(&self.samples).inc_by(tally.samples as u64);
        counter(&self.histograms).inc_by(tally.histograms as u64);
        counter(&self.exemplars).inc_by(tally.exemplars as u64);
    }

    /// Counts the data that was omitted from a completed request.
    pub fn count_omitted(&self, counts: &RowCounts) {
        self.count(counts.dropped, |kind| &kind.dropped_series);
        self.count(counts.too_old, |kind| &kind.too_old);
        self.unsupported_histograms.inc_by(counts.unsupported as u64);
    }
}

fn families<F, const N: usize>(
    all: [(&'static str, &'static str); N],
    create: impl Fn(&'static str, &'static str) -> prometheus::Result<F>,
) -> prometheus::Result<[F; N]> {
    let created: Vec<F> = all.into_iter().map(|(name, help)| create(name, help)).collect::<Result<_, _>>()?;
    created.try_into().map_err(|_| {
        prometheus::Error::Msg("the number of metric families does not match the number of names".to_owned())
    })
}

//! The metrics of a scrape job, with the names used by Prometheus (`scrape/metrics.go`) and Alloy. The
//! registry identifies the component. They are updated per scrape, never per sample.

mod jobs;
mod summary;

use std::sync::Arc;

use prometheus::core::Collector;
use prometheus::{
    CounterVec, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntGauge, Opts, Registry,
};

use crate::series::{DroppedCounts, SampleCounts};
use jobs::JobFamilies;
pub use jobs::{JobMetrics, omitted_targets};
use self_metrics::{AccountEntry, ItemTotals, LossCause, items};
pub use summary::Summaries;

/// The buckets of Prometheus' classic `*_length_histogram_seconds` metrics.
const LENGTH_BUCKETS: [f64; 4] = [0.01, 0.1, 1.0, 10.0];
/// Buckets for whole scrapes; Prometheus has a native histogram only.
const DURATION_BUCKETS: [f64; 9] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1.0, 5.0, 10.0];

/// The metrics of one job.
#[derive(Clone)]
pub struct Metrics {
    pub(crate) interval_length: Summaries,
    pub(crate) interval_length_histogram: HistogramVec,
    pub(crate) pools: IntCounter,
    pub(crate) reloads: IntCounter,
    pub(crate) reloads_failed: IntCounter,
    pub(crate) reload_length: Summaries,
    pub(crate) jobs: Arc<JobFamilies>,
    pub(crate) exceeded_target_limit: IntCounter,
    pub(crate) exceeded_label_limits: IntCounter,
    pub(crate) exceeded_sample_limit: IntCounter,
    pub(crate) exceeded_body_size_limit: IntCounter,
    pub(crate) exceeded_bucket_limit: IntCounter,
    pub(crate) duplicates: IntCounter,
    pub(crate) out_of_order: IntCounter,
    pub(crate) out_of_bounds: IntCounter,
    pub(crate) invalid: IntCounter,
    pub(crate) limited: IntCounter,
    pub(crate) duration: Histogram,
    pub(crate) owned: IntGauge,
    pub(crate) targets_moved: IntCounter,
    pub(crate) slots_skipped: IntCounter,
    pub(crate) slots_denied: IntCounter,
    pub(crate) rejected_batches: IntCounter,
    pub(crate) rejected_samples: IntCounter,
    pub(crate) exemplars_out_of_order: IntCounter,
    pub(crate) failure_log_lines_lost: IntCounter,
    pub(crate) failures_discarded: IntCounter,
    pub(crate) not_converted: IntCounter,
    pub(crate) exemplars_rejected: IntCounter,
}

impl Metrics {
    /// Adds what successful scrapes drop to `account`. Full queues count their own losses.
    pub fn track_losses(&self, account: &ItemTotals) {
        for (counter, items, cause) in [
            (&self.duplicates, items::SAMPLES, LossCause::Timestamp),
            (&self.out_of_order, items::SAMPLES, LossCause::Timestamp),
            (&self.out_of_bounds, items::SAMPLES, LossCause::Timestamp),
            (&self.invalid, items::SAMPLES, LossCause::Invalid),
            (&self.not_converted, items::SAMPLES, LossCause::Invalid),
            (&self.limited, items::SAMPLES, LossCause::Limit),
            (&self.exemplars_rejected, items::EXEMPLARS, LossCause::Invalid),
        ] {
            account.track(AccountEntry::lost(items, cause), counter);
        }
    }
    /// Registers the metrics.
    ///
    /// # Errors
    /// Fails if the registry already has one of the names.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let registrar = Registrar(registry);
        Ok(Self {
            interval_length: registrar.summaries(
                "prometheus_target_interval_length_seconds",
                "Actual intervals between scrapes.",
                "interval",
            )?,
            interval_length_histogram: registrar.histograms(
                "prometheus_target_interval_length_histogram_seconds",
                "Actual intervals between scrapes.",
                "interval",
            )?,
            pools: registrar
                .counter("prometheus_target_scrape_pools_total", "Total number of scrape jobs started.")?,
            reloads: registrar.counter(
                "prometheus_target_scrape_pool_reloads_total",
                "Total number of scrape job reloads.",
            )?,
            reloads_failed: registrar.counter(
                "prometheus_target_scrape_pool_reloads_failed_total",
                "Total number of failed scrape job reloads.",
            )?,
            reload_length: registrar.summaries(
                "prometheus_target_reload_length_seconds",
                "Duration of scrape job reloads.",
                "interval",
            )?,
            jobs: Arc::new(JobFamilies::register(&registrar)?),
            exceeded_target_limit: registrar.counter(
                "prometheus_target_scrape_pool_exceeded_target_limit_total",
                "Total number of times the target limit was exceeded.",
            )?,
            exceeded_label_limits: registrar.counter(
                "prometheus_target_scrape_pool_exceeded_label_limits_total",
                "Total number of scrapes that exceeded a label limit.",
            )?,
            exceeded_sample_limit: registrar.counter(
                "prometheus_target_scrapes_exceeded_sample_limit_total",
                "Total number of scrapes that exceeded the sample limit.",
            )?,
            exceeded_body_size_limit: registrar.counter(
                "prometheus_target_scrapes_exceeded_body_size_limit_total",
                "Total number of scrapes that exceeded a body size limit.",
            )?,
            exceeded_bucket_limit: registrar.counter(
                "prometheus_target_scrapes_exceeded_native_histogram_bucket_limit_total",
                "Total number of scrapes that exceeded the native histogram bucket limit.",
            )?,
            duplicates: registrar.counter(
                "prometheus_target_scrapes_sample_duplicate_timestamp_total",
                "Total number of samples rejected due to a duplicate timestamp with a different value.",
            )?,
            out_of_order: registrar.counter(
                "prometheus_target_scrapes_sample_out_of_order_total",
                "Total number of samples rejected for being out of order.",
            )?,
            out_of_bounds: registrar.counter(
                "prometheus_target_scrapes_sample_out_of_bounds_total",
                "Total number of samples rejected because their timestamp is too far in the future or past.",
            )?,
            invalid: registrar.counter(
                "collector_scrape_samples_invalid_total",
                "Total number of samples dropped due to an invalid name, label or native histogram.",
            )?,
            limited: registrar.counter(
                "collector_scrape_series_limit_dropped_samples_total",
                "Total number of samples dropped because their series exceeded a series limit.",
            )?,
            duration: registrar
                .durations("prometheus_target_scrape_duration_seconds", "Total duration of a scrape.")?,
            owned: registrar
                .gauge("prometheus_scrape_targets_gauge", "Number of targets that this node scrapes.")?,
            targets_moved: registrar.counter(
                "prometheus_scrape_targets_moved_total",
                "Total number of targets moved from this node to another node.",
            )?,
            slots_skipped: registrar.counter(
                "collector_scrape_slots_skipped_total",
                "Total number of slots skipped because the previous scrape took too long.",
            )?,
            slots_denied: registrar.counter(
                "collector_scrape_slots_held_back_total",
                "Total number of slots skipped because another node may own the target.",
            )?,
            rejected_batches: registrar.counter(
                "collector_scrape_batches_refused_total",
                "Total number of batches rejected by the receivers.",
            )?,
            rejected_samples: registrar.counter(
                "collector_scrape_samples_refused_total",
                "Total number of samples in batches rejected by the receivers.",
            )?,
            exemplars_out_of_order: registrar.counter(
                "prometheus_target_scrapes_exemplar_out_of_order_total",
                "Total number of exemplars rejected for being out of order.",
            )?,
            exemplars_rejected: registrar.counter(
                "collector_scrape_exemplars_refused_total",
                "Total number of exemplars dropped because their labels are duplicated or exceed 128 \
                 characters.",
            )?,
            not_converted: registrar.counter(
                "collector_scrape_histograms_not_converted_total",
                "Total number of classic histograms that failed conversion to native histograms with \
                 custom buckets. They are dropped unless classic series are kept.",
            )?,
            failures_discarded: registrar.counter(
                "collector_scrape_failures_discarded_total",
                "Total number of failed scrapes discarded because this node was partitioned from its \
                 cluster.",
            )?,
            failure_log_lines_lost: registrar.counter(
                "collector_scrape_failure_log_lines_lost_total",
                "Total number of failed scrapes that could not be written to scrape_failure_log_file.",
            )?,
        })
    }

    /// Adds the sample counts of a scrape.
    pub(crate) fn record_counts(&self, counts: &SampleCounts) {
        add([
            (&self.duplicates, counts.duplicates),
            (&self.out_of_order, counts.out_of_order),
            (&self.out_of_bounds, counts.out_of_bounds),
            (&self.invalid, counts.invalid),
            (&self.limited, counts.limited),
        ]);
    }

    /// Adds the histograms and exemplars that a successful scrape dropped.
    pub(crate) fn record_dropped(&self, dropped: &DroppedCounts) {
        add([
            (&self.not_converted, dropped.not_converted),
            (&self.exemplars_rejected, dropped.exemplars_rejected),
            (&self.exemplars_out_of_order, dropped.exemplars_out_of_order),
        ]);
    }
}

fn add<const N: usize>(counts: [(&IntCounter, usize); N]) {
    for (counter, count) in counts {
        if count > 0 {
            counter.inc_by(count as u64);
        }
    }
}

/// Creates and registers metrics.
struct Registrar<'a>(&'a Registry);

impl Registrar<'_> {
    fn add<M: Collector + Clone + 'static>(&self, metric: M) -> Result<M, prometheus::Error> {
        self.0.register(Box::new(metric.clone()))?;
        Ok(metric)
    }

    fn counter(&self, name: &str, help: &str) -> Result<IntCounter, prometheus::Error> {
        self.add(IntCounter::new(name, help)?)
    }

    fn gauge(&self, name: &str, help: &str) -> Result<IntGauge, prometheus::Error> {
        self.add(IntGauge::new(name, help)?)
    }

    fn counters(&self, name: &str, help: &str) -> Result<CounterVec, prometheus::Error> {
        self.add(CounterVec::new(Opts::new(name, help), &["scrape_job"])?)
    }

    fn gauges(&self, name: &str, help: &str) -> Result<GaugeVec, prometheus::Error> {
        self.add(GaugeVec::new(Opts::new(name, help), &["scrape_job"])?)
    }

    fn histograms(&self, name: &str, help: &str, label: &str) -> Result<HistogramVec, prometheus::Error> {
        self.add(HistogramVec::new(
            HistogramOpts::new(name, help).buckets(LENGTH_BUCKETS.to_vec()),
            &[label],
        )?)
    }

    fn durations(&self, name: &str, help: &str) -> Result<Histogram, prometheus::Error> {
        self.add(Histogram::with_opts(HistogramOpts::new(name, help).buckets(DURATION_BUCKETS.to_vec()))?)
    }

    fn summaries(&self, name: &str, help: &str, label: &str) -> Result<Summaries, prometheus::Error> {
        self.add(Summaries::new(name, help, label)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_names_have_known_prefixes_and_register_once() {
        let registry = Registry::new();
        let metrics = Metrics::register(&registry).unwrap();
        metrics.interval_length.observe("15s", 15.0);
        let job = metrics.job("j");
        job.report_idle(0);
        let names: Vec<String> = registry.gather().iter().map(|family| family.name().to_owned()).collect();
        assert!(names.contains(&"prometheus_target_interval_length_seconds".to_owned()), "{names:?}");
        let has_known_prefix = |name: &String| {
            ["prometheus_target_", "prometheus_scrape_", "collector_scrape_"]
                .iter()
                .any(|p| name.starts_with(p))
        };
        assert!(names.iter().all(has_known_prefix), "{names:?}");
        assert!(Metrics::register(&registry).is_err());
    }

    #[test]
    fn counts_are_added() {
        let metrics = Metrics::register(&Registry::new()).unwrap();
        let counts = SampleCounts {
            duplicates: 1,
            out_of_order: 2,
            out_of_bounds: 3,
            invalid: 7,
            ..SampleCounts::default()
        };
        let dropped = DroppedCounts { not_converted: 4, exemplars_rejected: 5, exemplars_out_of_order: 6 };
        for _ in 0..2 {
            metrics.record_counts(&counts);
            metrics.record_dropped(&dropped);
        }
        let samples = [&metrics.duplicates, &metrics.out_of_order, &metrics.out_of_bounds];
        let others = [&metrics.not_converted, &metrics.exemplars_rejected, &metrics.exemplars_out_of_order];
        assert_eq!(samples.map(|counter| counter.get()), [2, 4, 6]);
        assert_eq!(others.map(|counter| counter.get()), [8, 10, 12]);
        assert_eq!(metrics.invalid.get(), 14);
    }
}

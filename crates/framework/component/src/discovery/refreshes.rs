//! Discovery metrics, named as in Prometheus.

use std::time::Duration;

use parking_lot::Mutex;
use prometheus::core::{Collector, Desc};
use prometheus::proto::{LabelPair, Metric, MetricFamily, MetricType, Summary};
use prometheus::{Histogram, HistogramOpts, IntCounter, Opts, Registry};

/// The refresh metrics that Prometheus exposes for every polling discovery mechanism.
pub(crate) struct RefreshMetrics {
    failures: IntCounter,
    duration: DurationSummary,
    histogram: Histogram,
}

impl RefreshMetrics {
    /// Registers the metrics for a mechanism, such as `http` or `dns`.
    pub(crate) fn new(registry: &Registry, mechanism: &str) -> Result<Self, prometheus::Error> {
        let opts = |name: &str, help: &str| Opts::new(name, help).const_label("mechanism", mechanism);
        let failures = IntCounter::with_opts(
            opts(
                "prometheus_sd_refresh_failures_total",
                "Number of refresh failures for the given SD mechanism.",
            )
            .const_label("config", ""),
        )?;
        let duration = DurationSummary::new(
            opts(
                "prometheus_sd_refresh_duration_seconds",
                "The duration of a refresh in seconds for the given SD mechanism.",
            )
            .const_label("config", ""),
        )?;
        let histogram = Histogram::with_opts(HistogramOpts {
            common_opts: opts(
                "prometheus_sd_refresh_duration_histogram_seconds",
                "The duration of a refresh for the given SD mechanism.",
            ),
            buckets: vec![0.01, 0.1, 1.0, 10.0],
        })?;
        registry.register(Box::new(failures.clone()))?;
        registry.register(Box::new(duration.clone()))?;
        registry.register(Box::new(histogram.clone()))?;
        Ok(Self { failures, duration, histogram })
    }

    pub(crate) fn observe(&self, duration: Duration, failed: bool) {
        self.duration.observe(duration);
        self.histogram.observe(duration.as_secs_f64());
        self.failures.inc_by(u64::from(failed));
    }
}

/// Registers a counter in `registry`.
///
/// # Errors
/// Fails if the name is invalid or already registered.
pub fn counter(registry: &Registry, name: &str, help: &str) -> Result<IntCounter, prometheus::Error> {
    let counter = IntCounter::new(name, help)?;
    registry.register(Box::new(counter.clone()))?;
    Ok(counter)
}

/// A summary of durations with only a count and a sum. Quantiles are omitted because they cannot be
/// aggregated across instances.
#[derive(Clone)]
pub struct DurationSummary {
    desc: Desc,
    total: std::sync::Arc<Mutex<(u64, f64)>>,
}

impl DurationSummary {
    /// Creates a summary.
    ///
    /// # Errors
    /// Fails if the name is invalid.
    pub fn new(opts: Opts) -> Result<Self, prometheus::Error> {
        let desc = Desc::new(opts.fq_name(), opts.help, Vec::new(), opts.const_labels)?;
        Ok(Self { desc, total: std::sync::Arc::default() })
    }

    /// Records a duration.
    pub fn observe(&self, duration: Duration) {
        let mut total = self.total.lock();
        let (count, sum) = *total;
        *total = (count + 1, sum + duration.as_secs_f64());
    }
}

impl Collector for DurationSummary {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.desc]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let (count, sum) = *self.total.lock();
        let mut summary = Summary::default();
        summary.set_sample_count(count);
        summary.set_sample_sum(sum);
        let labels: Vec<LabelPair> = self.desc.const_label_pairs.clone();
        let mut metric = Metric::from_label(labels);
        metric.set_summary(summary);
        let mut family = MetricFamily::default();
        family.set_name(self.desc.fq_name.clone());
        family.set_help(self.desc.help.clone());
        family.set_field_type(MetricType::SUMMARY);
        family.set_metric(vec![metric]);
        vec![family]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refresh_metrics_use_prometheus_names() {
        let registry = Registry::new();
        let metrics = RefreshMetrics::new(&registry, "http").unwrap();
        metrics.observe(Duration::from_millis(500), true);
        metrics.observe(Duration::from_millis(250), false);
        let text = prometheus::TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
        for line in [
            "prometheus_sd_refresh_failures_total{config=\"\",mechanism=\"http\"} 1",
            "prometheus_sd_refresh_duration_seconds_sum{config=\"\",mechanism=\"http\"} 0.75",
            "prometheus_sd_refresh_duration_seconds_count{config=\"\",mechanism=\"http\"} 2",
            "prometheus_sd_refresh_duration_histogram_seconds_bucket{mechanism=\"http\",le=\"1\"} 2",
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
    }
}

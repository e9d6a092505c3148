//! The component's metrics, in addition to those of its server and fan-out.

use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};

use super::decoder::RequestDecoder;

/// Counters of requests and their contents.
pub(super) struct Metrics {
    /// Samples with invalid labels, under Prometheus' metric name.
    pub invalid_samples: IntCounter,
    /// Samples and histograms that were rejected for any reason while the rest of their request was accepted.
    pub rejected_samples: IntCounter,
    /// Rejected requests, by reason.
    pub rejected_requests: IntCounterVec,
    /// Retries of requests that were already accepted.
    pub duplicate_requests: IntCounter,
    pub dropped_exemplars: IntCounter,
}

impl Metrics {
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let metrics = Self {
            invalid_samples: IntCounter::new(
                "prometheus_api_remote_write_invalid_labels_samples_total",
                "The total number of received remote write samples and histogram samples which were rejected due to invalid labels.",
            )?,
            rejected_samples: IntCounter::new(
                "collector_receive_http_rejected_samples_total",
                "Total number of invalid samples and histograms rejected with status 400.",
            )?,
            rejected_requests: IntCounterVec::new(
                Opts::new(
                    "collector_receive_http_rejected_requests_total",
                    "Total number of rejected requests, by reason.",
                ),
                &["reason"],
            )?,
            duplicate_requests: IntCounter::new(
                "collector_receive_http_repeated_requests_total",
                "Total number of retried requests that were already accepted and were not forwarded again.",
            )?,
            dropped_exemplars: IntCounter::new(
                "collector_receive_http_dropped_exemplars_total",
                "Total number of exemplars dropped because they were too long, too far in the future, or \
                 part of an invalid series.",
            )?,
        };
        registry.register(Box::new(metrics.invalid_samples.clone()))?;
        registry.register(Box::new(metrics.rejected_samples.clone()))?;
        registry.register(Box::new(metrics.rejected_requests.clone()))?;
        registry.register(Box::new(metrics.duplicate_requests.clone()))?;
        registry.register(Box::new(metrics.dropped_exemplars.clone()))?;
        Ok(metrics)
    }
}

/// Reads the decoder's statistics at collection time.
pub(super) struct DecoderMetrics {
    decoder: Arc<ArcSwap<RequestDecoder>>,
    series: IntCounterVec,
    bytes: IntGauge,
    /// The previous readings. They keep the counters monotonic when new options replace the decoder.
    last: Mutex<[u64; 2]>,
}

impl DecoderMetrics {
    pub fn new(decoder: Arc<ArcSwap<RequestDecoder>>) -> Result<Self, prometheus::Error> {
        let series = Opts::new(
            "collector_receive_http_series_total",
            "Total number of received series, by whether they were cached from earlier requests.",
        );
        let bytes = IntGauge::new(
            "collector_receive_http_known_series_bytes",
            "Memory used by cached series, in bytes.",
        )?;
        Ok(Self { decoder, series: IntCounterVec::new(series, &["known"])?, bytes, last: Mutex::default() })
    }
}

impl Collector for DecoderMetrics {
    fn desc(&self) -> Vec<&Desc> {
        self.series.desc().into_iter().chain(self.bytes.desc()).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let stats = self.decoder.load().stats();
        let current = [stats.cached, stats.new];
        let mut last = self.last.lock();
        for ((cached, current), last) in ["true", "false"].iter().zip(current).zip(*last) {
            self.series.with_label_values(&[cached]).inc_by(if current < last {
                current
            } else {
                current - last
            });
        }
        *last = current;
        drop(last);
        self.bytes.set(stats.bytes as i64);
        self.series.collect().into_iter().chain(self.bytes.collect()).collect()
    }
}

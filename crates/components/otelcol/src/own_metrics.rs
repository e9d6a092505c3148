//! The label with which the OpenTelemetry Collector identifies a component in its own metrics, such as
//! `receiver="otlp/otelcol.receiver.otlp.default"`, and the histogram buckets that components share.

use component::Setup;
use prometheus::{Error, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, Opts};

/// Buckets for item counts (`processor/batchprocessor/metadata.yaml`).
pub(crate) const ITEM_BUCKETS: &[f64] = &[
    10.0, 25.0, 50.0, 75.0, 100.0, 250.0, 500.0, 750.0, 1000.0, 2000.0, 3000.0, 4000.0, 5000.0, 6000.0,
    7000.0, 8000.0, 9000.0, 10_000.0, 20_000.0, 30_000.0, 50_000.0, 100_000.0,
];

/// Buckets for request durations in seconds, from the semantic conventions for HTTP and RPC.
pub(crate) const DURATION_BUCKETS: &[f64] =
    &[0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1.0, 2.5, 5.0, 7.5, 10.0];

/// The default buckets of the OpenTelemetry SDKs
/// (<https://opentelemetry.io/docs/specs/otel/metrics/sdk/#explicit-bucket-histogram-aggregation>).
pub(crate) const DEFAULT_BUCKETS: &[f64] =
    &[0.0, 5.0, 10.0, 25.0, 50.0, 75.0, 100.0, 250.0, 500.0, 750.0, 1000.0, 2500.0, 5000.0, 7500.0, 10000.0];

/// Returns the label value for a component: the collector's name for its type, `/` and its ID.
pub(crate) fn qualified_id(name: &str, setup: &Setup) -> String {
    let type_name = match name {
        "otelcol.exporter.otlp" => "otlp_grpc",
        "otelcol.exporter.otlphttp" => "otlp_http",
        "otelcol.receiver.filelog" => "file_log",
        _ => name.rsplit('.').next().unwrap_or_default(),
    };
    format!("{type_name}/{}", setup.id())
}

/// Registers metrics that have the identifying label. Unlike a set from `Metrics::with_labels`, they keep
/// their values when the arguments change.
pub(crate) struct Identified<'a> {
    metrics: &'a component::Metrics,
    label: &'static str,
    id: String,
}

impl<'a> Identified<'a> {
    /// `name` is the component's name in configurations.
    pub fn new(label: &'static str, name: &str, setup: &'a Setup) -> Self {
        Self { metrics: setup.metrics(), label, id: qualified_id(name, setup) }
    }

    fn labeled(&self, opts: Opts) -> Opts {
        opts.const_label(self.label, self.id.as_str())
    }

    pub fn counter(&self, name: &str, help: &str) -> Result<IntCounter, Error> {
        self.metrics.custom(name, help, |opts| IntCounter::with_opts(self.labeled(opts)))
    }

    pub fn counters(&self, name: &str, help: &str, labels: &[&str]) -> Result<IntCounterVec, Error> {
        self.metrics.custom(name, help, |opts| IntCounterVec::new(self.labeled(opts), labels))
    }

    pub fn gauge(&self, name: &str, help: &str) -> Result<IntGauge, Error> {
        self.metrics.custom(name, help, |opts| IntGauge::with_opts(self.labeled(opts)))
    }

    pub fn histograms(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
        buckets: &[f64],
    ) -> Result<HistogramVec, Error> {
        self.metrics.custom(name, help, |opts| {
            HistogramVec::new(HistogramOpts::from(self.labeled(opts)).buckets(buckets.to_vec()), labels)
        })
    }
}

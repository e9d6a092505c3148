//! `otelcol.receiver.prometheus`: converts Prometheus samples to OTLP data points, following the
//! specification (<https://opentelemetry.io/docs/specs/otel/compatibility/prometheus_and_openmetrics/>).
//!
//! `job` and `instance` become the resource. The series of a histogram are merged into one point.

mod attributes;
#[cfg(test)]
mod cache_tests;
mod conversion;
mod discovery;
mod groups;
mod points;
mod target_info;

use std::net::IpAddr;
use std::sync::Arc;

use component::{Bridge, BuildError, Fanout, MetricsReceiver, Setup};
use hashbrown::HashMap;
use model::flow::{Consume as _, CopyCost, Samples, Signal as _};
use model::source_state::SourceId;
use model::{Batch, MetricType, SeriesRef};
use otlp::{
    Kind, MetricKind, MetricWriter, Origin, Otlp, Part, RequestWriter, ResourceWriter, ScopeGroupWriter,
    ScopeWriter, Telemetry, Temporality,
};
use syntax::Block;

use crate::output::DebugMetrics;
use crate::{Consumer, Output, names};
use conversion::{Assignment, ChunkCache};
use points::Points;
use target_info::{TargetInfo, TargetInfoCache};

/// The scope of series without scope labels, as in Alloy.
pub(crate) const SCOPE: [&str; 2] = ["otelcol/prometheusreceiver", env!("CARGO_PKG_VERSION")];
/// The labels that identify a scope.
const SCOPE_LABELS: [&str; 3] = ["otel_scope_name", "otel_scope_version", "otel_scope_schema_url"];

/// Receives samples from `prometheus.*` components and converts them to OTLP metrics. The labels `job` and
/// `instance` become the resource attributes `service.name` and `service.instance.id`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// The components that receive the metrics.
    #[syntax(block, required)]
    pub output: Output,
    /// The component always exposes the same metrics about itself.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Exports of `otelcol.receiver.prometheus`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver to list in the `forward_to` argument of `prometheus.*` components.
    #[syntax(required)]
    pub receiver: MetricsReceiver,
}

/// The `otelcol.receiver.prometheus` component.
#[derive(Default)]
pub struct Prometheus {
    chunks: ChunkCache,
    target_info: TargetInfoCache,
}

impl Bridge for Prometheus {
    const NAME: &'static str = "otelcol.receiver.prometheus";
    /// The points, their encoding, and a processor or an exporter that decodes them.
    const COPY_COST: CopyCost = CopyCost { label_copies: 4, series_bytes: 1200 };
    type From = Samples;
    type To = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(_: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self::default())
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(receiver: MetricsReceiver) -> Exports {
        Exports { receiver }
    }

    fn output_kind((): ()) -> Option<Kind> {
        Some(Kind::Metrics)
    }

    fn convert(&self, batch: Batch, next: &Fanout<Otlp>) {
        if batch.is_exemplars_only() {
            return Samples::acknowledge(batch); // OTLP cannot represent an exemplar without a data point
        }

        let (bytes, items) = self.encode(&batch);
        if items == 0 {
            return Samples::acknowledge(batch);
        }
        let part = Part { bytes: bytes.into(), items, origin: origin_of(&batch), receipt: batch.receipt };
        next.consume(Telemetry::from_part(Kind::Metrics, part));
    }

    fn tick(&self) {
        self.chunks.sweep();
    }
}

impl Prometheus {
    /// Returns the export request for a batch, and its number of points.
    fn encode(&self, batch: &Batch) -> (Vec<u8>, usize) {
        let is_report =
            batch.iter().next().is_some_and(|(series, _, _)| report_metadata(series.metric_name()).is_some());
        let has_markers = batch.has_only_markers();
        let scraped_info = match (is_report, has_markers) {
            (true, _) => self.target_info.take(batch.source),
            (false, true) => self.target_info.get(batch.source),
            (false, false) => Vec::new(),
        };
        let (assignment, mut targets) = Assignment::new(batch, &self.chunks);

        if is_report || has_markers {
            for target in targets.iter_mut().filter(|target| target.info.is_empty()) {
                target.info = TargetInfo::find(&scraped_info, target.key);
            }
        }
        if !is_report && batch.live_layouts.is_none() {
            let with_info = targets.iter().filter(|target| !target.info.is_empty());
            let info = with_info.map(|target| TargetInfo::new(target.key, &target.info));
            self.target_info.insert(batch.source, info.collect());
        }

        let points = assignment.points(batch);
        let labels = batch.target.as_ref().map(|target| target.discovered.to_builder()).unwrap_or_default();
        let discovered = discovery::attributes(batch.target.as_deref(), &labels);

        let mut out = Vec::with_capacity(batch.len() * 128);
        let items = targets.into_iter().map(|target| target.write(&points, &discovered, &mut out)).sum();
        (out, items)
    }
}

/// Names the target of a clustered scrape, so that the state of later processors can move with it.
/// Pushed samples have no origin.
fn origin_of(batch: &Batch) -> Option<Arc<Origin>> {
    let slot = batch.slot?;
    let target = SourceId { key: batch.source, replica: slot.replica };
    let origin =
        if slot.is_assigned { Origin { target: Some(target), ..Origin::default() } } else { Origin::local() };

    Some(Arc::new(origin))
}

/// The metrics of a target.
struct Target<'a> {
    /// Job and instance.
    key: [&'a str; 2],
    /// The labels of `target_info`.
    info: Vec<(&'a str, &'a str)>,
    /// The `otel_scope_info` series, whose labels are the attributes of their scopes.
    scope_info: HashMap<[&'a str; 3], SeriesRef<'a>>,
    families: Vec<Family<'a>>,
}

/// A metric.
struct Family<'a> {
    /// The position among the metrics of all targets in the batch.
    number: usize,
    /// The values of [`SCOPE_LABELS`].
    scope: [&'a str; 3],
    kind: MetricType,
    name: &'a str,
    help: &'a str,
    unit: &'a str,
    shape: MetricKind,
    is_monotonic: bool,
}

/// Returns whether a label is internal or maps to the resource or scope, rather than to a point attribute.
fn is_reserved_label(name: &str) -> bool {
    matches!(name, "__name__" | "__scheme__" | "__metrics_path__" | "job" | "instance")
        || SCOPE_LABELS.contains(&name)
}

/// Splits an instance into host and port. A value that is not `host:port` or `[host]:port` is all host.
fn split_host_port(instance: &str) -> (&str, &str) {
    let Some((host, port)) = instance.rsplit_once(':') else { return (instance, "") };
    match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(host) => (host, port),
        None if host.contains([':', '[', ']']) => (instance, ""),
        None => (host, port),
    }
}

/// Returns whether a host is a local address, which does not identify a machine.
fn is_local(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified())
}

/// Returns the description and unit of a series that scrapes generate. As in Alloy, only the duration has a
/// unit: one such as `targets` would rename `up` to `up_targets` on conversion back to Prometheus.
fn report_metadata(name: &str) -> Option<(&'static str, &'static str)> {
    Some(match name {
        "up" => ("The scraping was successful", ""),
        "scrape_duration_seconds" => ("Duration of the scrape", "seconds"),
        "scrape_samples_scraped" => ("The number of samples the target exposed", ""),
        "scrape_samples_post_metric_relabeling" => {
            ("The number of samples remaining after metric relabeling was applied", "")
        }
        "scrape_series_added" => ("The approximate number of new series in this scrape", ""),
        _ => return None,
    })
}

impl<'a> Target<'a> {
    fn new(key: [&'a str; 2]) -> Self {
        Self { key, info: Vec::new(), scope_info: HashMap::new(), families: Vec::new() }
    }

    /// Writes a `ResourceMetrics` and returns its number of points. `points` has those of each family.
    fn write(mut self, points: &[Points<'_>], discovered: &[(&str, &str)], out: &mut Vec<u8>) -> usize {
        self.families.sort_by_key(|family| family.scope); // The sort is stable.
        if self.families.is_empty() {
            return 0;
        }

        RequestWriter::new(out).resource_group(|group| {
            group.resource(|resource| self.write_resource(discovered, resource));

            let scopes = self.families.chunk_by(|a, b| a.scope == b.scope);
            scopes
                .map(|families| group.scope_group(|group| self.write_scope_group(families, points, group)))
                .sum()
        })
    }

    /// Writes families that have the same scope, and returns their number of points.
    fn write_scope_group(
        &self,
        families: &[Family<'_>],
        points: &[Points<'_>],
        group: &mut ScopeGroupWriter<'_>,
    ) -> usize {
        let key = families[0].scope;
        let [.., schema_url] = key;

        group.scope(|scope| self.write_scope(key, scope));
        let write = |family: &Family<'_>| group.metric(|metric| family.write(&points[family.number], metric));
        let written = families.iter().map(write).sum();
        group.schema_url(schema_url);
        written
    }

    fn write_scope(&self, key: [&str; 3], scope: &mut ScopeWriter<'_>) {
        let [name, version] = if key == [""; 3] { SCOPE } else { [key[0], key[1]] };
        scope.name(name);
        if !version.is_empty() {
            scope.version(version);
        }

        let Some(info) = self.scope_info.get(&key) else { return };
        for (name, value) in info.iter().filter(|(name, _)| !is_reserved_label(name)) {
            scope.attribute(name, &value.into());
        }
    }

    fn write_resource(&self, discovered: &[(&str, &str)], resource: &mut ResourceWriter<'_>) {
        let mut attribute = |name: &str, value: &str| resource.attribute(name, &value.into());
        let [job, instance] = self.key;
        let (host, port) = split_host_port(instance);

        attribute("service.name", job);
        attribute("service.instance.id", instance);
        if !instance.is_empty() && !is_local(host) {
            attribute("net.host.name", host);
            attribute("server.address", host);
        }
        attribute("net.host.port", port);
        attribute("server.port", port);

        for (name, value) in discovered {
            // Attribute keys must be unique, and `target_info` takes precedence.
            if !self.info.iter().any(|(label, _)| label == name) {
                attribute(name, value);
            }
        }
        self.info.iter().for_each(|(name, value)| attribute(name, value));
    }
}

impl Family<'_> {
    /// Writes a `Metric` and returns its number of points.
    fn write(&self, points: &Points<'_>, metric: &mut MetricWriter<'_>) -> usize {
        let unit = names::unit(self.unit);
        if !self.name.is_empty() {
            metric.name(self.name);
        }
        if !self.help.is_empty() {
            metric.description(self.help);
        }
        if !unit.is_empty() {
            metric.unit(&unit);
        }

        let written = metric.data(self.shape, |data| {
            let written = points.write(data);
            if self.shape.has_temporality() {
                data.temporality(Temporality::CUMULATIVE);
            }
            if self.is_monotonic {
                data.monotonic();
            }
            written
        });

        metric.attribute("prometheus.type", &self.kind.name().into());
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    use component::Services;
    use model::{LayoutBuilder, Metadata};
    use otlp::to_json;
    use testkit::CollectedTelemetry;

    /// Name, type, labels and value.
    type TestSample<'a> = (&'a str, MetricType, &'a [(&'a str, &'a str)], f64);

    /// Converts the samples of one scrape and returns the metrics as JSON.
    fn metrics(samples: &[TestSample<'_>]) -> String {
        let mut layout = LayoutBuilder::default();
        for (name, kind, labels, _) in samples {
            let family = name.trim_end_matches("_bucket").trim_end_matches("_sum").trim_end_matches("_count");
            let family = family.trim_start_matches("renamed_");
            let metadata = Metadata { family: family.into(), kind: *kind, ..Metadata::default() }.shared();
            let base_labels = [("__name__", *name), ("instance", "a:80"), ("job", "shop")];
            let labels: model::Labels = base_labels.into_iter().chain(labels.iter().copied()).collect();
            layout.push_with_metadata(labels.iter(), Some(&metadata)).unwrap();
        }
        let values: Vec<f64> = samples.iter().map(|(_, _, _, value)| *value).collect();
        let (consumer, collected) = (Consumer::new("to"), CollectedTelemetry::default());
        consumer.fill(collected.clone());
        let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
        let next = Fanout::new(vec![consumer.only(Kind::Metrics)], &setup).unwrap();
        Prometheus::default().convert(Batch::new(1, layout.finish().into(), 5, values), &next);
        let telemetry = collected.take().remove(0);
        let bytes = telemetry.parts()[0].bytes.clone();
        assert_eq!(Telemetry::validate(Kind::Metrics, bytes.clone()).unwrap().items(), telemetry.items());
        let json = to_json(Kind::Metrics, &bytes);
        json.split_once("\"metrics\":").unwrap().1.to_owned()
    }

    #[test]
    fn counters_and_gauges_become_number_points() {
        let actual = metrics(&[
            ("sent_total", MetricType::Counter, &[("path", "/")], 7.0),
            ("up", MetricType::Unknown, &[], 1.0),
        ]);
        let point = r#"{"timeUnixNano":"5000000","asDouble":7.0,"attributes":[{"key":"path","value":{"stringValue":"/"}}]}"#;
        let sum = format!(
            r#"[{{"name":"sent_total","sum":{{"dataPoints":[{point}],"aggregationTemporality":2,"isMonotonic":true}},"metadata":"#
        );
        assert!(actual.starts_with(&sum), "{actual}");
        assert!(
            actual.contains(
                r#"successful","gauge":{"dataPoints":[{"timeUnixNano":"5000000","asDouble":1.0}]}"#
            ),
            "{actual}"
        );
    }

    #[test]
    fn histogram_series_are_merged_into_one_point() {
        let actual = metrics(&[
            ("d_bucket", MetricType::Histogram, &[("le", "0.5")], 1.0),
            ("d_bucket", MetricType::Histogram, &[("le", "1")], 3.0),
            ("d_bucket", MetricType::Histogram, &[("le", "+Inf")], 6.0),
            ("d_sum", MetricType::Histogram, &[], 9.5),
            ("d_count", MetricType::Histogram, &[], 6.0),
            ("q", MetricType::Summary, &[("quantile", "0.9")], 2.0),
            ("q_sum", MetricType::Summary, &[], 4.0),
            ("q_count", MetricType::Summary, &[], 3.0),
        ]);
        let histogram = r#"{"timeUnixNano":"5000000","count":"6","sum":9.5,"bucketCounts":["1","2","3"],"explicitBounds":[0.5,1.0]}"#;
        let summary = r#"{"timeUnixNano":"5000000","count":"3","sum":4.0,"quantileValues":[{"quantile":0.9,"value":2.0}]}"#;
        assert!(actual.contains(histogram) && actual.contains(summary), "{actual}");
    }

    #[test]
    fn renamed_histogram_and_summary_series_become_gauges() {
        let samples: [TestSample<'_>; 3] = [
            ("renamed_d_bucket", MetricType::Histogram, &[("le", "+Inf")], 6.0),
            ("renamed_d_count", MetricType::Histogram, &[], 6.0),
            ("renamed_q", MetricType::Summary, &[("quantile", "0.9")], 2.0),
        ];
        let actual = metrics(&samples);
        for (name, ..) in samples {
            assert!(actual.contains(&format!(r#""name":"{name}","gauge":"#)), "{actual}");
        }
    }

    /// Converts an `up` sample that has the unit `targets`, and returns the request as JSON.
    fn convert_up(target: Option<model::ScrapedTarget>) -> String {
        let (family, unit) = ("up".into(), "targets".into());
        let metadata = Metadata { family, unit, kind: MetricType::Gauge, ..Metadata::default() }.shared();
        let mut layout = LayoutBuilder::default();
        layout.push_with_metadata([("__name__", "up")].into_iter(), Some(&metadata)).unwrap();
        let (consumer, collected) = (Consumer::new("to"), CollectedTelemetry::default());
        consumer.fill(collected.clone());
        let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
        let next = Fanout::new(vec![consumer.only(Kind::Metrics)], &setup).unwrap();
        let batch = Batch::new(1, layout.finish().into(), 5, vec![1.0]);
        Prometheus::default().convert(Batch { target: target.map(Arc::new), ..batch }, &next);
        let telemetry = collected.take().remove(0);
        to_json(Kind::Metrics, &telemetry.parts()[0].bytes)
    }

    #[test]
    fn staleness_marker_has_the_resource_of_its_series() {
        let layout = |series: &[&[(&str, &str)]]| {
            let mut layout = LayoutBuilder::default();
            for labels in series {
                layout.push(labels.iter().copied()).unwrap();
            }
            Arc::new(layout.finish())
        };
        let scraped = layout(&[&[("__name__", "live")], &[("__name__", "target_info"), ("release", "blue")]]);
        let batches = [
            Batch::new(1, scraped, 5, vec![1.0, 1.0]),
            Batch::markers(1, layout(&[&[("__name__", "vanished")]]), 5),
            Batch::new(1, layout(&[&[("__name__", "up")]]), 5, vec![1.0]),
        ];

        let receiver = Prometheus::default();
        for batch in batches {
            let json = to_json(Kind::Metrics, &receiver.encode(&batch).0);
            assert!(json.contains(r#"{"key":"release","value":{"stringValue":"blue"}}"#), "{json}");
        }
    }

    #[test]
    fn up_has_no_unit() {
        let actual = convert_up(None);
        assert!(actual.contains(r#"{"name":"up","#) && !actual.contains(r#""unit""#), "{actual}");
    }

    #[test]
    fn resource_has_attributes_of_scraped_target() {
        let labels = [
            ("__meta_kubernetes_pod_name", "web-0"),
            ("__meta_kubernetes_pod_controller_kind", "StatefulSet"),
            ("__meta_kubernetes_pod_controller_name", "web"),
        ];
        let target =
            model::ScrapedTarget { discovered: model::Labels::from_iter(labels).into(), is_https: true };
        let actual = convert_up(Some(target));
        for (key, value) in
            [("k8s.pod.name", "web-0"), ("k8s.statefulset.name", "web"), ("url.scheme", "https")]
        {
            let expected = format!(r#"{{"key":"{key}","value":{{"stringValue":"{value}"}}}}"#);
            assert!(actual.contains(&expected), "{actual}");
        }
    }
}

//! Converts data points to the rows of a batch, one row per resulting Prometheus series.

use std::borrow::Cow;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use model::stale::STALE_NAN;
use model::{Counts, Exemplar, Histogram, Metadata, MetricType};
use otlp::encode::Number;
use otlp::{DataPoint, HistogramPoint, Metric, MetricKind, ScopeGroup, SummaryPoint, Temporality, Value};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::labels::{Label, SharedLabels};
use super::point::{Family, Point, PointKeys, Role, Row};
use super::{Arguments, histogram};
use crate::exporter::resource_labels;
use crate::identity::{IDENTIFYING, attributes_hash};
use crate::names;

/// The points of a resource and their rows, in the order of the sender.
#[derive(Default)]
pub(super) struct Converted<'a> {
    pub points: Vec<Point<'a>>,
    pub rows: Vec<Row>,
    pub keys: PointKeys,
    /// The native histograms, each with the index of its row.
    pub histograms: Vec<(u32, Histogram)>,
    /// The exemplars, each with the index of its row.
    pub exemplars: Vec<(u32, Exemplar)>,
}

/// The data that all series of a resource share.
pub(super) struct Resource<'a> {
    pub hash: u64,
    job: String,
    instance: String,
    attributes: Vec<(Cow<'a, str>, Value<'a>)>,
    /// The attributes that become labels of every series.
    converted: Vec<Label<'a>>,
    /// The labels of `resource_labels`. An empty value removes one.
    fixed: Vec<(String, String)>,
}

impl<'a> Resource<'a> {
    pub fn new(resource: &otlp::Resource<'a>, arguments: &Arguments) -> Self {
        let attributes = resource.attributes().to_vec();
        let text = |key: &str| {
            let value = attributes.iter().find(|(other, _)| other == key).map(|(_, value)| value.to_text());
            value.unwrap_or_default().into_owned()
        };
        let has = |key: &str| attributes.iter().any(|(other, _)| other == key);
        let (name, namespace) = (text("service.name"), text("service.namespace"));
        let job = if has("service.namespace") && has("service.name") {
            format!("{namespace}/{name}")
        } else {
            name
        };
        let instance = text("service.instance.id");
        let mut converted = Vec::new();
        if arguments.resource_to_telemetry_conversion {
            let label = |(key, value): &(Cow<'_, str>, Value<'_>)| {
                (names::label(key).into(), value.to_text().into_owned())
            };
            converted.extend(attributes.iter().map(label));
        }
        let fixed = resource_labels::of(&arguments.resource_labels, resource);
        Self {
            hash: attributes_hash(resource.attributes()) as u64,
            job,
            instance,
            attributes,
            converted,
            fixed,
        }
    }

    fn identifying_labels(&self) -> Vec<Label<'a>> {
        vec![("job".into(), self.job.clone()), ("instance".into(), self.instance.clone())]
    }
}

/// Collects the rows of a resource.
pub(super) struct Rows<'a, 'r> {
    arguments: &'r Arguments,
    resource: &'r Resource<'a>,
    now: i64,
    pub converted: Converted<'a>,
    /// The number of data points that could not be converted.
    pub dropped: u64,
}

impl<'a, 'r> Rows<'a, 'r> {
    pub fn new(arguments: &'r Arguments, resource: &'r Resource<'a>, now: i64) -> Self {
        Self { arguments, resource, now, converted: Converted::default(), dropped: 0 }
    }

    /// Adds the `target_info` row.
    pub fn target_info(&mut self) {
        let Resource { attributes, hash, .. } = self.resource;
        let mut labels = self.resource.identifying_labels();
        let keep_identifying = self.arguments.keep_identifying_resource_attributes;
        for (key, value) in
            attributes.iter().filter(|(key, _)| keep_identifying || !IDENTIFYING.contains(&&**key))
        {
            labels.push((names::label(key).into(), value.to_text().into_owned()));
        }
        let family =
            Family { is_target_info: true, ..self.info_family("target_info", "Target metadata", &labels) };
        self.info(family, *hash, 0..0);
    }

    fn info_family(&self, name: &str, help: &str, labels: &[Label<'_>]) -> Family {
        let labels = Rc::new(SharedLabels::new(&[], labels, &self.resource.fixed));
        Family::new(name.to_owned(), labels, self.metadata(name, MetricType::Gauge, help, ""))
    }

    fn info(&mut self, family: Family, identity: u64, key: Range<usize>) {
        let row = self.push(Role::Value, 1.0) as usize;

        self.converted.points.push(Point {
            identity: xxh3_64_with_seed(family.name.as_bytes(), identity),
            family: Rc::new(family),
            content: &[],
            key,
            rows: row..row + 1,
            time: self.now,
            created: None,
        });
    }

    fn metadata(&self, family: &str, kind: MetricType, help: &str, unit: &str) -> Option<Arc<Metadata>> {
        let metadata = || Metadata { family: family.into(), kind, help: help.into(), unit: unit.into() };
        self.arguments.honor_metadata.then(|| metadata().shared())
    }

    /// Adds the rows of a scope.
    pub fn scope(&mut self, group: &ScopeGroup<'a>) {
        let scope = group.scope();
        let name = scope.name().into_owned();
        let version = scope.version().into_owned();
        let id = format!("{name}\0{version}");
        let hash = xxh3_64_with_seed(id.as_bytes(), self.resource.hash);
        let scope_labels: [Label<'a>; 2] =
            [("otel_scope_name".into(), name), ("otel_scope_version".into(), version)];

        if self.arguments.include_scope_info {
            let mut labels = self.resource.identifying_labels();
            labels.extend(scope_labels.clone());
            let attributes = scope.attributes().to_vec();
            labels.extend(
                attributes
                    .iter()
                    .map(|(key, value)| (names::label(key).into(), value.to_text().into_owned())),
            );

            let identity = hash ^ attributes_hash(scope.attributes()) as u64;
            let key = self.converted.keys.add(&id, scope.attributes());
            self.info(self.info_family("otel_scope_info", "", &labels), identity, key);
        }

        let mut defaults = self.resource.identifying_labels();
        if self.arguments.include_scope_labels {
            defaults.extend(scope_labels);
        }
        let labels = Rc::new(SharedLabels::new(&defaults, &self.resource.converted, &self.resource.fixed));
        group.metrics().for_each(|metric| self.metric(&metric, &labels, hash));
    }

    fn metric(&mut self, metric: &Metric<'a>, labels: &Rc<SharedLabels>, scope: u64) {
        let Some(points) = metric.points() else { return };
        let is_counter = points.shape == MetricKind::Sum && points.is_monotonic;
        let is_supported = points.temporality == Temporality::CUMULATIVE || !points.shape.has_temporality();
        if !is_supported {
            self.dropped += points.iter().count() as u64;
            return;
        }
        let (original, unit) = (metric.name(), metric.unit());
        let suffixes = self.arguments.add_metric_suffixes;
        let name = names::metric(&original, &unit, points.shape, points.is_monotonic, suffixes);
        let kind = match points.shape {
            MetricKind::Sum if is_counter => MetricType::Counter,
            MetricKind::Gauge | MetricKind::Sum => MetricType::Gauge,
            MetricKind::Histogram | MetricKind::Exponential => MetricType::Histogram,
            MetricKind::Summary => MetricType::Summary,
        };
        let metadata = self.metadata(&name, kind, &metric.description(), &unit);

        // The series of a classic histogram or a summary differ from those of a gauge with the same name.
        let has_suffixes = points.shape == MetricKind::Summary
            || points.shape == MetricKind::Histogram && !self.arguments.convert_classic_histograms_to_nhcb;
        let hash = xxh3_64_with_seed(name.as_bytes(), scope ^ u64::from(has_suffixes));
        let family = Rc::new(Family { shape: points.shape, ..Family::new(name, labels.clone(), metadata) });

        points.iter().for_each(|data| self.point(&data, &family, hash, is_counter));
    }

    /// Adds a point and its rows. `family_hash` covers the resource, the scope and the metric.
    fn point(&mut self, data: &DataPoint<'a>, family: &Rc<Family>, family_hash: u64, is_counter: bool) {
        let first_row = self.converted.rows.len();
        let is_stale = data.has_no_recorded_value();

        match data {
            DataPoint::Number(number) => {
                let row = self.push(Role::Value, number.value().map_or(0.0, Number::to_f64));
                if is_counter {
                    self.push_exemplars(row, number.exemplars().map(exemplar));
                }
            }
            DataPoint::Summary(summary) => self.quantiles(summary),
            DataPoint::Histogram(explicit) if self.arguments.convert_classic_histograms_to_nhcb => {
                self.native_histogram(histogram::from_explicit(explicit), is_stale, explicit.exemplars());
            }
            DataPoint::Histogram(explicit) => self.buckets(explicit),
            DataPoint::Exponential(point) => {
                self.native_histogram(histogram::from_exponential(point), is_stale, point.exemplars());
            }
        }

        let Converted { points, rows, keys, .. } = &mut self.converted;
        if rows.len() == first_row {
            self.dropped += 1;
            return;
        }
        if is_stale {
            rows[first_row..].iter_mut().for_each(|row| row.value = STALE_NAN);
        }

        let is_gauge = matches!(data, DataPoint::Number(_)) && !is_counter;
        let has_start = self.arguments.start_timestamp_zero_ingestion && !is_gauge;
        let key = keys.add("", data.attributes());
        points.push(Point {
            identity: xxh3_64_with_seed(keys.bytes(&key), family_hash),
            family: family.clone(),
            content: data.content(),
            key,
            rows: first_row..rows.len(),
            time: millis(data.time()),
            created: has_start.then(|| millis(data.start_time())).filter(|start| *start > 0),
        });
    }

    /// Adds a row, and returns its index.
    fn push(&mut self, role: Role, value: f64) -> u32 {
        self.converted.rows.push(Row { role, value });
        self.converted.rows.len() as u32 - 1 // the request size is limited
    }

    fn push_exemplars(&mut self, row: u32, exemplars: impl Iterator<Item = Exemplar>) {
        exemplars.for_each(|exemplar| self.converted.exemplars.push((row, exemplar)));
    }

    /// Adds the `_sum`, `_count` and quantile rows of a summary.
    fn quantiles(&mut self, summary: &SummaryPoint<'a>) {
        self.push(Role::Sum, summary.sum().unwrap_or(0.0));
        self.push(Role::Count, summary.count() as f64);

        for quantile in summary.quantiles() {
            self.push(Role::Quantile(quantile.quantile()), quantile.value().unwrap_or(0.0));
        }
    }

    /// Adds the row of a native histogram, unless it could not be converted.
    fn native_histogram<'e>(
        &mut self,
        converted: Option<Histogram>,
        is_stale: bool,
        exemplars: impl Iterator<Item = otlp::Exemplar<'e>>,
    ) {
        let Some(mut histogram) = converted else { return };

        if is_stale {
            // As in Prometheus' OTLP translation, the sum and the count both carry the marker.
            histogram.sum = STALE_NAN;
            if let Counts::Integer { count, .. } = &mut histogram.counts {
                *count = STALE_NAN.to_bits();
            }
        }

        let row = self.push(Role::Value, histogram.sum);
        self.converted.histograms.push((row, histogram));
        self.push_exemplars(row, exemplars.map(exemplar));
    }

    /// Adds the `_sum`, `_count` and `_bucket` rows of an explicit-bucket histogram.
    fn buckets(&mut self, histogram: &HistogramPoint<'a>) {
        let count = histogram.count() as f64;
        if let Some(sum) = histogram.sum() {
            self.push(Role::Sum, sum);
        }
        self.push(Role::Count, count);

        let bounds = histogram.explicit_bounds();
        let mut buckets: Vec<(f64, u64)> = bounds.into_iter().zip(histogram.bucket_counts()).collect();
        // The `+Inf` bucket is derived from the count. An explicit one would repeat the series.
        buckets.retain(|(bound, _)| *bound != f64::INFINITY);
        buckets.sort_by(|(bound, _), (other, _)| bound.total_cmp(other));

        let mut remaining = Vec::from_iter(histogram.exemplars().map(exemplar));
        let mut total = 0.0;
        for (bound, bucket_count) in buckets {
            total += bucket_count as f64;
            let row = self.push(Role::Bucket(bound), total);
            self.push_exemplars(row, remaining.extract_if(.., |exemplar| exemplar.value <= bound));
        }

        let row = self.push(Role::Bucket(f64::INFINITY), count);
        self.push_exemplars(row, remaining.into_iter());
    }
}

fn millis(nanos: u64) -> i64 {
    (nanos / 1_000_000) as i64
}

fn exemplar(exemplar: otlp::Exemplar<'_>) -> Exemplar {
    let ids = [("span_id", otlp::id(&exemplar.span_id())), ("trace_id", otlp::id(&exemplar.trace_id()))];
    let present_ids = ids.iter().filter(|(_, id)| !id.is_empty());

    Exemplar {
        labels: present_ids.map(|(name, id)| (*name, id.as_str())).collect(),
        value: exemplar.value().map_or(0.0, Number::to_f64),
        timestamp: Some(millis(exemplar.time())).filter(|at| *at > 0),
    }
}

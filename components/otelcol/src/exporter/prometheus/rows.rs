//! Converts data points to the rows of a batch, one row per resulting Prometheus series.

use std::borrow::Cow;
use std::rc::Rc;
use std::sync::Arc;

use model::stale::STALE_NAN;
use model::{Counts, Exemplar, Histogram, Labels, LabelsBuilder, Metadata, MetricType};
use otlp::{FieldValue, Group, Message, MetricKind, Points, Value};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Arguments, histogram};
use crate::identity::attributes_hash;
use crate::names;

/// The flag of a data point that has no value and marks its series as stale (`DataPointFlags`).
const NO_VALUE: u64 = 1;
/// Cumulative temporality (`AggregationTemporality`).
const CUMULATIVE: u64 = 2;

/// A sample and the data from which its labels are built.
pub(super) struct Row<'a> {
    /// A hash that identifies the series across requests.
    pub identity: u64,
    family: Rc<Family<'a>>,
    attributes: Message<'a>,
    attributes_field: u32,
    extra_label: Option<(&'static str, f64)>,
    suffix: &'static str,
    pub metadata: Option<Arc<Metadata>>,
    /// Milliseconds since the epoch.
    pub time: i64,
    pub value: f64,
    /// Whether the sample is a staleness marker.
    pub is_stale: bool,
    pub histogram: Option<Box<Histogram>>,
    pub exemplars: Vec<Exemplar>,
    pub created: Option<i64>,
}

/// The name and labels that all series of a metric share.
struct Family<'a> {
    name: String,
    labels: Rc<Vec<(Cow<'a, str>, String)>>,
    /// The number of leading `labels` that the attributes of a point override.
    overridable: usize,
}

impl Row<'_> {
    /// The labels of the series.
    pub fn labels(&self) -> Labels {
        let mut labels = LabelsBuilder::default();
        labels.set("__name__", &format!("{}{}", self.family.name, self.suffix));
        // As in Alloy, point attributes override `job`, `instance` and the scope labels, and converted
        // resource attributes override point attributes.
        let (defaults, overrides) = self.family.labels.split_at(self.family.overridable);
        for (name, value) in defaults {
            labels.set(name, value);
        }
        for (key, value) in self.attributes.attributes(self.attributes_field) {
            labels.set(&names::label(&key), &value.to_text());
        }
        for (name, value) in overrides.iter().filter(|(_, value)| !value.is_empty()) {
            labels.set(name, value);
        }
        if let Some((name, value)) = self.extra_label {
            labels.set(name, &bound(value));
        }
        labels.build()
    }
}

/// Formats a bucket bound or quantile as Prometheus does.
fn bound(value: f64) -> String {
    if value.is_infinite() { "+Inf".to_owned() } else { value.to_string() }
}

/// The data that all series of a resource share.
pub(super) struct Resource<'a> {
    pub hash: u64,
    job: String,
    instance: String,
    attributes: Vec<(Cow<'a, str>, Value<'a>)>,
    /// Labels added to every series.
    labels: Vec<(Cow<'a, str>, String)>,
}

impl<'a> Resource<'a> {
    pub fn new(header: Message<'a>, arguments: &Arguments) -> Self {
        let attributes = header.attributes(1);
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
        let mut labels = vec![("job".into(), job.clone()), ("instance".into(), instance.clone())];
        if arguments.resource_to_telemetry_conversion {
            let label = |(key, value): &(Cow<'_, str>, Value<'_>)| {
                (names::label(key).into(), value.to_text().into_owned())
            };
            labels.extend(attributes.iter().map(label));
        }
        Self { hash: attributes_hash(&header, 1) as u64, job, instance, attributes, labels }
    }
}

/// Collects the rows of a resource.
pub(super) struct Rows<'a, 'r> {
    arguments: &'r Arguments,
    resource: &'r Resource<'a>,
    now: i64,
    pub rows: Vec<Row<'a>>,
    /// The number of data points that could not be converted.
    pub dropped: u64,
}

/// The attributes from which `job` and `instance` are derived.
const IDENTIFYING: [&str; 3] = ["service.name", "service.namespace", "service.instance.id"];

impl<'a, 'r> Rows<'a, 'r> {
    pub fn new(arguments: &'r Arguments, resource: &'r Resource<'a>, now: i64) -> Self {
        Self { arguments, resource, now, rows: Vec::new(), dropped: 0 }
    }

    /// Adds the `target_info` row.
    pub fn target_info(&mut self) {
        let Resource { job, instance, attributes, hash, .. } = self.resource;
        let mut labels = vec![("job".into(), job.clone()), ("instance".into(), instance.clone())];
        let keep_identifying = self.arguments.keep_identifying_resource_attributes;
        for (key, value) in
            attributes.iter().filter(|(key, _)| keep_identifying || !IDENTIFYING.contains(&&**key))
        {
            labels.push((names::label(key).into(), value.to_text().into_owned()));
        }
        self.info("target_info", "Target metadata", labels, *hash);
    }

    fn info(&mut self, name: &'static str, help: &str, labels: Vec<(Cow<'a, str>, String)>, identity: u64) {
        let metadata = self.metadata(name, MetricType::Gauge, help, "");
        let family = Rc::new(Family { name: name.to_owned(), labels: Rc::new(labels), overridable: 0 });
        let identity = xxh3_64_with_seed(name.as_bytes(), identity);
        self.rows.push(Row { time: self.now, value: 1.0, metadata, ..Row::new(identity, family) });
    }

    fn metadata(&self, family: &str, kind: MetricType, help: &str, unit: &str) -> Option<Arc<Metadata>> {
        let metadata = || Metadata { family: family.into(), kind, help: help.into(), unit: unit.into() };
        self.arguments.honor_metadata.then(|| metadata().shared())
    }

    /// Adds the rows of a scope.
    pub fn scope(&mut self, scope: &Group<'a>) {
        let header = scope.header();
        let (name, version) = (header.text(1).into_owned(), header.text(2).into_owned());
        let hash = xxh3_64_with_seed(format!("{name}\0{version}").as_bytes(), self.resource.hash);
        let scope_labels = [("otel_scope_name".into(), name), ("otel_scope_version".into(), version)];
        if self.arguments.include_scope_info {
            let mut labels = self.resource.labels[..2].to_vec();
            labels.extend(scope_labels.clone());
            let attributes = header.attributes(3);
            labels.extend(
                attributes
                    .iter()
                    .map(|(key, value)| (names::label(key).into(), value.to_text().into_owned())),
            );
            self.info("otel_scope_info", "", labels, hash ^ attributes_hash(&header, 3) as u64);
        }
        let mut labels = self.resource.labels.clone();
        if self.arguments.include_scope_labels {
            labels.splice(2..2, scope_labels);
        }
        let labels = Rc::new(labels);
        scope.items().for_each(|metric| self.metric(&metric, &labels, hash));
    }

    fn metric(&mut self, metric: &Message<'a>, labels: &Rc<Vec<(Cow<'a, str>, String)>>, scope: u64) {
        let Some(points) = Points::from_metric(metric.content()) else { return };
        let is_counter = points.shape == MetricKind::Sum && points.is_monotonic;
        let is_supported = points.temporality == CUMULATIVE
            || matches!(points.shape, MetricKind::Gauge | MetricKind::Summary);
        if !is_supported {
            self.dropped += points.iter().count() as u64;
            return;
        }
        let (original, unit) = (metric.text(1), metric.text(3));
        let suffixes = self.arguments.add_metric_suffixes;
        let name = names::metric(&original, &unit, points.shape, points.is_monotonic, suffixes);
        let kind = match points.shape {
            MetricKind::Sum if is_counter => MetricType::Counter,
            MetricKind::Gauge | MetricKind::Sum => MetricType::Gauge,
            MetricKind::Histogram | MetricKind::Exponential => MetricType::Histogram,
            MetricKind::Summary => MetricType::Summary,
        };
        let metadata = self.metadata(&name, kind, &metric.text(2), &unit);
        let identity = xxh3_64_with_seed(name.as_bytes(), scope);
        // `job` and `instance` come first, followed by the two scope labels.
        let overridable = if self.arguments.include_scope_labels { 4 } else { 2 };
        let family = Rc::new(Family { name, labels: labels.clone(), overridable });
        for point in points.iter() {
            let point = Point::new(Message::new(point), points.shape, &family, identity, metadata.clone());
            self.point(&point, is_counter);
        }
    }

    fn point(&mut self, point: &Point<'a>, is_counter: bool) {
        let with_start_times = self.arguments.start_timestamp_zero_ingestion;
        let first_row = self.rows.len();
        match point.shape {
            MetricKind::Gauge | MetricKind::Sum => {
                let exemplars = if is_counter { exemplars(&point.message, 5) } else { Vec::new() };
                self.rows.push(Row { exemplars, ..point.row("", None, point.number()) });
            }
            MetricKind::Summary => {
                self.rows.push(point.row("_sum", None, point.message.double(5).unwrap_or(0.0)));
                self.rows.push(point.row("_count", None, point.message.number(4) as f64));
                point.message.for_each_field(&mut |number, value| {
                    if let (6, FieldValue::Bytes(Cow::Borrowed(content))) = (number, value) {
                        let value_at_quantile = Message::new(content);
                        let quantile = Some(("quantile", value_at_quantile.double(1).unwrap_or(0.0)));
                        self.rows.push(point.row("", quantile, value_at_quantile.double(2).unwrap_or(0.0)));
                    }
                    true
                });
            }
            MetricKind::Histogram if !self.arguments.convert_classic_histograms_to_nhcb => {
                self.buckets(point)
            }
            MetricKind::Histogram | MetricKind::Exponential => {
                let (converted, field) = match point.shape {
                    MetricKind::Histogram => (histogram::from_explicit(&point.message), 8),
                    _ => (histogram::from_exponential(&point.message), 11),
                };
                let Some(mut histogram) = converted else {
                    self.dropped += 1;
                    return;
                };
                if point.is_stale {
                    // As in Prometheus' OTLP translation, the sum and the count both carry the marker.
                    histogram.sum = STALE_NAN;
                    if let Counts::Integer { count, .. } = &mut histogram.counts {
                        *count = STALE_NAN.to_bits();
                    }
                }
                let exemplars = exemplars(&point.message, field);
                let row = point.row("", None, histogram.sum);
                self.rows.push(Row { histogram: Some(Box::new(histogram)), exemplars, ..row });
            }
        }
        if with_start_times && (is_counter || !matches!(point.shape, MetricKind::Gauge | MetricKind::Sum)) {
            let start_millis = point.message.number(2) / 1_000_000;
            let created = if start_millis > 0 { Some(start_millis as i64) } else { None };
            self.rows[first_row..].iter_mut().for_each(|row| row.created = created);
        }
    }

    /// Adds the `_sum`, `_count` and `_bucket` rows of an explicit-bucket histogram.
    fn buckets(&mut self, point: &Point<'a>) {
        let count = point.message.number(4) as f64;
        if let Some(sum) = point.message.double(5) {
            self.rows.push(point.row("_sum", None, sum));
        }
        self.rows.push(point.row("_count", None, count));
        let (bounds, counts) = (point.message.doubles(7), point.message.fixed64s(6));
        let mut remaining = exemplars(&point.message, 8);
        let mut total = 0.0;
        let mut buckets: Vec<(f64, u64)> = bounds.into_iter().zip(counts).collect();
        buckets.sort_by(|(bound, _), (other, _)| bound.total_cmp(other));
        buckets.push((f64::INFINITY, 0));
        for (bound, bucket_count) in buckets {
            total += bucket_count as f64;
            let value = if bound.is_infinite() { count } else { total };
            let exemplars =
                remaining.extract_if(.., |exemplar| exemplar.value <= bound || bound.is_infinite()).collect();
            self.rows.push(Row { exemplars, ..point.row("_bucket", Some(("le", bound)), value) });
        }
    }
}

impl<'a> Row<'a> {
    fn new(identity: u64, family: Rc<Family<'a>>) -> Self {
        Self {
            identity,
            family,
            attributes: Message::default(),
            attributes_field: 0,
            extra_label: None,
            suffix: "",
            metadata: None,
            time: 0,
            value: 0.0,
            is_stale: false,
            histogram: None,
            exemplars: Vec::new(),
            created: None,
        }
    }
}

/// A data point.
struct Point<'a> {
    message: Message<'a>,
    shape: MetricKind,
    family: Rc<Family<'a>>,
    metadata: Option<Arc<Metadata>>,
    identity: u64,
    time: i64,
    is_stale: bool,
}

impl<'a> Point<'a> {
    fn new(
        message: Message<'a>,
        shape: MetricKind,
        family: &Rc<Family<'a>>,
        seed: u64,
        metadata: Option<Arc<Metadata>>,
    ) -> Self {
        let (attributes, mut identity) = (shape.attributes(), seed);
        message.for_each_field(&mut |number, value| {
            if let (true, FieldValue::Bytes(content)) = (number == attributes, value) {
                identity = xxh3_64_with_seed(content, identity);
            }
            true
        });
        let flags = message.number(if matches!(shape, MetricKind::Histogram | MetricKind::Exponential) {
            10
        } else {
            8
        });
        let time = (message.number(3) / 1_000_000) as i64;
        Self {
            message,
            shape,
            family: family.clone(),
            metadata,
            identity,
            time,
            is_stale: flags & NO_VALUE != 0,
        }
    }

    /// The value of a `NumberDataPoint`.
    fn number(&self) -> f64 {
        match (self.message.double(4), self.message.get(6)) {
            (None, Some(FieldValue::Fixed64(bits))) => bits as i64 as f64,
            (value, _) => value.unwrap_or(0.0),
        }
    }

    fn row(&self, suffix: &'static str, extra_label: Option<(&'static str, f64)>, value: f64) -> Row<'a> {
        let mut identity = xxh3_64_with_seed(suffix.as_bytes(), self.identity);
        if let Some((name, value)) = extra_label {
            identity = xxh3_64_with_seed(&value.to_bits().to_le_bytes(), identity ^ name.len() as u64);
        }
        Row {
            attributes: self.message.clone(),
            attributes_field: self.shape.attributes(),
            extra_label,
            suffix,
            metadata: self.metadata.clone(),
            time: self.time,
            value,
            is_stale: self.is_stale,
            ..Row::new(identity, self.family.clone())
        }
    }
}

/// Converts the exemplars in the given field of a point.
fn exemplars(point: &Message<'_>, field: u32) -> Vec<Exemplar> {
    let mut converted = Vec::new();
    point.for_each_field(&mut |number, value| {
        if let (true, FieldValue::Bytes(content)) = (number == field, value) {
            let exemplar = Message::new(content);
            let ids = [("span_id", exemplar.bytes(4)), ("trace_id", exemplar.bytes(5))];
            let ids = ids.iter().map(|(name, id)| (*name, otlp::id(id)));
            let ids: Vec<(&str, String)> = ids.filter(|(_, id)| !id.is_empty()).collect();
            let int_value = || {
                if let Some(FieldValue::Fixed64(bits)) = exemplar.get(6) { bits as i64 as f64 } else { 0.0 }
            };
            converted.push(Exemplar {
                labels: ids.iter().map(|(name, id)| (*name, id.as_str())).collect(),
                value: exemplar.double(3).unwrap_or_else(int_value),
                timestamp: Some((exemplar.number(2) / 1_000_000) as i64).filter(|at| *at > 0),
            });
        }
        true
    });
    converted
}

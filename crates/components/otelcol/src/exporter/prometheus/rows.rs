//! Converts data points to the rows of a batch, one row per resulting Prometheus series.

use std::borrow::Cow;
use std::rc::Rc;
use std::sync::Arc;

use model::stale::STALE_NAN;
use model::{Counts, Exemplar, Histogram, Metadata, MetricType};
use otlp::encode::Number;
use otlp::{
    Attributes, DataPoint, HistogramPoint, Metric, MetricKind, ScopeGroup, SummaryPoint, Temporality, Value,
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::labels::{BUCKET_LABEL, Label, QUANTILE_LABEL, SharedLabels};
use super::{Arguments, histogram};
use crate::exporter::resource_labels;
use crate::identity::{IDENTIFYING, attributes_hash};
use crate::names;

/// A sample and the data from which its labels are built.
pub(super) struct Row<'a> {
    /// A hash that identifies the series across requests.
    pub identity: u64,
    pub family: Rc<Family>,
    /// The source of the point's attributes. It is empty for info metrics.
    pub point: DataPoint<'a>,
    /// Is the same only for the rows of one point.
    pub point_key: PointKey,
    pub extra_label: Option<(&'static str, f64)>,
    pub suffix: &'static str,
    /// Milliseconds since the epoch.
    pub time: i64,
    pub value: f64,
    /// Whether the sample is a staleness marker.
    pub is_stale: bool,
    pub histogram: Option<Box<Histogram>>,
    pub exemplars: Vec<Exemplar>,
    pub created: Option<i64>,
}

impl Row<'_> {
    /// Returns a hash of the labels and the metadata, for the cache of chunks.
    pub fn series_key(&self) -> u128 {
        (u128::from(self.identity) << 64) | u128::from(self.identity ^ self.family.metadata_hash)
    }

    /// Returns whether the series is `target_info`, which sorts before all others.
    pub fn is_target_info(&self) -> bool {
        self.point_key == PointKey::EMPTY
    }
}

/// What all series of a metric share.
pub(super) struct Family {
    pub name: String,
    pub labels: Rc<SharedLabels>,
    pub metadata: Option<Arc<Metadata>>,
    metadata_hash: u64,
}

impl Family {
    fn new(name: String, labels: Rc<SharedLabels>, metadata: Option<Arc<Metadata>>) -> Rc<Self> {
        let metadata_hash = metadata.as_deref().map_or(0, |Metadata { kind, help, unit, .. }| {
            xxh3_64_with_seed(help.as_bytes(), xxh3_64_with_seed(unit.as_bytes(), *kind as u64))
        });

        Rc::new(Self { name, labels, metadata, metadata_hash })
    }
}

/// The sort keys of the points of a resource. A key consists of the metric name and the attributes.
#[derive(Default)]
pub(super) struct PointKeys(Vec<u8>);

/// The location of a key in [`PointKeys`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct PointKey {
    start: usize,
    end: usize,
}

impl PointKey {
    const EMPTY: Self = Self { start: 0, end: 0 };
}

impl PointKeys {
    /// Returns the content of a key.
    pub fn bytes(&self, key: PointKey) -> &[u8] {
        &self.0[key.start..key.end]
    }

    /// Adds a key, which does not depend on the order of the `attributes`.
    fn add(&mut self, name: &str, attributes: Attributes<'_, '_>) -> PointKey {
        let start = self.0.len();
        self.0.extend_from_slice(name.as_bytes());
        self.0.push(0);

        let mut pairs = Vec::from_iter(attributes.encoded());
        pairs.sort_unstable();
        for pair in pairs {
            // The length makes the key unambiguous. At the end, it does not disturb the order.
            self.0.extend_from_slice(pair);
            self.0.extend_from_slice(&(pair.len() as u32).to_le_bytes());
        }
        PointKey { start, end: self.0.len() }
    }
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
    pub rows: Vec<Row<'a>>,
    pub keys: PointKeys,
    /// The number of data points that could not be converted.
    pub dropped: u64,
}

impl<'a, 'r> Rows<'a, 'r> {
    pub fn new(arguments: &'r Arguments, resource: &'r Resource<'a>, now: i64) -> Self {
        Self { arguments, resource, now, rows: Vec::new(), keys: PointKeys::default(), dropped: 0 }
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
        self.info("target_info", "Target metadata", &labels, *hash, PointKey::EMPTY);
    }

    fn info(&mut self, name: &str, help: &str, labels: &[Label<'_>], identity: u64, point_key: PointKey) {
        let metadata = self.metadata(name, MetricType::Gauge, help, "");
        let family = Family::new(
            name.to_owned(),
            Rc::new(SharedLabels::new(&[], labels, &self.resource.fixed)),
            metadata,
        );
        let identity = xxh3_64_with_seed(name.as_bytes(), identity);

        self.rows.push(Row { time: self.now, value: 1.0, ..Row::new(identity, family, point_key) });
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
            let point_key = self.keys.add(&format!("otel_scope_info\0{id}"), scope.attributes());
            self.info("otel_scope_info", "", &labels, identity, point_key);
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
        let family = Family::new(name, labels.clone(), metadata);

        for point in points.iter() {
            let point = Point::new(point, &family, scope, &mut self.keys);
            self.point(&point, is_counter);
        }
    }

    fn point(&mut self, point: &Point<'a>, is_counter: bool) {
        let first_row = self.rows.len();

        match &point.data {
            DataPoint::Number(number) => {
                let exemplars = if is_counter { exemplars(number.exemplars()) } else { Vec::new() };
                let value = number.value().map_or(0.0, Number::to_f64);
                self.rows.push(Row { exemplars, ..point.row("", None, value) });
            }
            DataPoint::Summary(summary) => self.quantiles(point, summary),
            DataPoint::Histogram(explicit) if self.arguments.convert_classic_histograms_to_nhcb => {
                self.native_histogram(point, histogram::from_explicit(explicit), explicit.exemplars());
            }
            DataPoint::Histogram(explicit) => self.buckets(point, explicit),
            DataPoint::Exponential(exponential) => {
                self.native_histogram(
                    point,
                    histogram::from_exponential(exponential),
                    exponential.exemplars(),
                );
            }
        }

        let is_gauge = matches!(point.data, DataPoint::Number(_)) && !is_counter;
        if self.arguments.start_timestamp_zero_ingestion && !is_gauge {
            let start_millis = point.data.start_time() / 1_000_000;
            let created = if start_millis > 0 { Some(start_millis as i64) } else { None };
            self.rows[first_row..].iter_mut().for_each(|row| row.created = created);
        }
    }

    /// Adds the `_sum`, `_count` and quantile rows of a summary.
    fn quantiles(&mut self, point: &Point<'a>, summary: &SummaryPoint<'a>) {
        self.rows.push(point.row("_sum", None, summary.sum().unwrap_or(0.0)));
        self.rows.push(point.row("_count", None, summary.count() as f64));

        for quantile in summary.quantiles() {
            let label = (QUANTILE_LABEL, quantile.quantile());
            self.rows.push(point.row("", Some(label), quantile.value().unwrap_or(0.0)));
        }
    }

    /// Adds the row of a native histogram, or counts the point as dropped if it could not be converted.
    fn native_histogram<'e>(
        &mut self,
        point: &Point<'a>,
        converted: Option<Histogram>,
        point_exemplars: impl Iterator<Item = otlp::Exemplar<'e>>,
    ) {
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

        let exemplars = exemplars(point_exemplars);
        let row = point.row("", None, histogram.sum);
        self.rows.push(Row { histogram: Some(Box::new(histogram)), exemplars, ..row });
    }

    /// Adds the `_sum`, `_count` and `_bucket` rows of an explicit-bucket histogram.
    fn buckets(&mut self, point: &Point<'a>, histogram: &HistogramPoint<'a>) {
        let count = histogram.count() as f64;
        if let Some(sum) = histogram.sum() {
            self.rows.push(point.row("_sum", None, sum));
        }
        self.rows.push(point.row("_count", None, count));

        let bounds = histogram.explicit_bounds();
        let counts = histogram.bucket_counts();
        let mut remaining = exemplars(histogram.exemplars());
        let mut total = 0.0;
        let mut buckets: Vec<(f64, u64)> = bounds.into_iter().zip(counts).collect();
        // The `+Inf` bucket is derived from the count. An explicit one would repeat the series.
        buckets.retain(|(bound, _)| *bound != f64::INFINITY);
        buckets.sort_by(|(bound, _), (other, _)| bound.total_cmp(other));
        buckets.push((f64::INFINITY, 0));
        for (bound, bucket_count) in buckets {
            total += bucket_count as f64;
            let is_last = bound == f64::INFINITY;
            let value = if is_last { count } else { total };
            let exemplars = remaining.extract_if(.., |exemplar| exemplar.value <= bound || is_last).collect();
            self.rows.push(Row { exemplars, ..point.row("_bucket", Some((BUCKET_LABEL, bound)), value) });
        }
    }
}

impl Row<'_> {
    fn new(identity: u64, family: Rc<Family>, point_key: PointKey) -> Self {
        Self {
            identity,
            family,
            point: DataPoint::default(),
            point_key,
            extra_label: None,
            suffix: "",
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
    data: DataPoint<'a>,
    family: Rc<Family>,
    key: PointKey,
    identity: u64,
    time: i64,
    is_stale: bool,
}

impl<'a> Point<'a> {
    /// `scope` is the hash of the point's resource and scope.
    fn new(data: DataPoint<'a>, family: &Rc<Family>, scope: u64, keys: &mut PointKeys) -> Self {
        let key = keys.add(&family.name, data.attributes());
        let identity = xxh3_64_with_seed(keys.bytes(key), scope);
        let time = (data.time() / 1_000_000) as i64;
        let is_stale = data.has_no_recorded_value();

        Self { data, family: family.clone(), key, identity, time, is_stale }
    }

    fn row(&self, suffix: &'static str, extra_label: Option<(&'static str, f64)>, value: f64) -> Row<'a> {
        let mut identity = xxh3_64_with_seed(suffix.as_bytes(), self.identity);
        if let Some((name, value)) = extra_label {
            identity = xxh3_64_with_seed(&value.to_bits().to_le_bytes(), identity ^ name.len() as u64);
        }
        Row {
            point: self.data.clone(),
            extra_label,
            suffix,
            time: self.time,
            value,
            is_stale: self.is_stale,
            ..Row::new(identity, self.family.clone(), self.key)
        }
    }
}

/// Converts the exemplars of a point.
fn exemplars<'e>(exemplars: impl Iterator<Item = otlp::Exemplar<'e>>) -> Vec<Exemplar> {
    let converted = exemplars.map(|exemplar| {
        let ids = [("span_id", otlp::id(&exemplar.span_id())), ("trace_id", otlp::id(&exemplar.trace_id()))];
        let present_ids = ids.iter().filter(|(_, id)| !id.is_empty());

        Exemplar {
            labels: present_ids.map(|(name, id)| (*name, id.as_str())).collect(),
            value: exemplar.value().map_or(0.0, Number::to_f64),
            timestamp: Some((exemplar.time() / 1_000_000) as i64).filter(|at| *at > 0),
        }
    });
    converted.collect()
}

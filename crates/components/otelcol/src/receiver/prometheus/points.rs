//! Assembles the data points of a metric from its series, and encodes them as OTLP.

use data_encoding::HEXLOWER_PERMISSIVE;
use hashbrown::HashMap;
use model::stale::is_stale;
use model::{Counts, Details, Exemplar, Histogram, Span};
use otlp::{
    BucketsWriter, ExemplarWriter, ExponentialPointWriter, HistogramPointWriter, MetricDataWriter,
    MetricKind, NO_RECORDED_VALUE, NumberPointWriter, SummaryPointWriter,
};

use super::attributes::RowAttributes;

/// A sample, with access to its histogram, exemplars and created timestamp.
pub(super) struct Sample<'a> {
    pub row: u32,
    /// Milliseconds since the epoch.
    pub time: i64,
    pub value: f64,
    pub details: Option<&'a Details>,
}

/// What a sample contributes to its point.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// The whole point.
    Value,
    Sum,
    Count,
    Created,
    /// A bucket or a quantile.
    Part,
}

impl Role {
    /// `suffix` is the part of the series' name after the family name.
    pub fn new(shape: MetricKind, suffix: &str) -> Self {
        match suffix {
            _ if !matches!(shape, MetricKind::Histogram | MetricKind::Summary) => Self::Value,
            "_sum" => Self::Sum,
            "_count" => Self::Count,
            "_created" => Self::Created,
            _ => Self::Part,
        }
    }
}

/// The data points of one metric.
pub(super) struct Points<'a> {
    shape: MetricKind,
    points: Vec<Point<'a>>,
    /// The index of each histogram or summary point, by its encoded attributes.
    indexes: HashMap<Vec<u8>, usize>,
    /// The attributes of the latest sample of such a point, and the point's index.
    latest: Option<(RowAttributes<'a>, usize)>,
}

/// A data point.
struct Point<'a> {
    attributes: RowAttributes<'a>,
    time: i64,
    created: Option<i64>,
    is_stale_marker: bool,
    value: f64,
    /// Histograms and summaries without a count are dropped.
    count: Option<f64>,
    sum: Option<f64>,
    /// Pairs of bucket bound and cumulative count, or of quantile and value.
    parts: Vec<(f64, f64)>,
    histogram: Option<&'a Histogram>,
    exemplars: Vec<&'a Exemplar>,
}

impl<'a> Points<'a> {
    pub fn new(shape: MetricKind) -> Self {
        Self { shape, points: Vec::new(), indexes: HashMap::new(), latest: None }
    }

    /// Adds a sample.
    pub fn add(&mut self, attributes: RowAttributes<'a>, role: Role, sample: &Sample<'a>) {
        let index = if role == Role::Value { self.points.len() } else { self.merged_index(attributes) };
        if index == self.points.len() {
            self.points.push(Point::new(attributes, sample.time));
        }

        let point = &mut self.points[index];
        point.is_stale_marker |= is_stale(sample.value);
        match role {
            Role::Value => point.value = sample.value,
            Role::Sum => point.sum = Some(sample.value),
            Role::Count => point.count = Some(sample.value),
            Role::Created => point.created = Some((sample.value * 1000.0) as i64),
            Role::Part => point.parts.extend(attributes.bound.map(|bound| (bound, sample.value))),
        }

        if let Some(details) = sample.details {
            match details.histogram(sample.row) {
                Some(histogram) if self.shape == MetricKind::Histogram => point.set_custom_buckets(histogram),
                histogram => point.histogram = histogram,
            }
            point.created = details.created(sample.row).or(point.created);
            point.exemplars.extend(details.exemplars(sample.row).iter().map(|(_, exemplar)| exemplar));
        }
    }

    /// Returns the index of the histogram or summary point with these attributes. For a new point, it is the
    /// next unused one.
    fn merged_index(&mut self, attributes: RowAttributes<'a>) -> usize {
        if let Some((_, index)) = self.latest.filter(|(latest, _)| latest.is_shared_with(attributes)) {
            return index;
        }

        let mut key = Vec::with_capacity(attributes.fields().map(<[u8]>::len).sum());
        attributes.fields().for_each(|field| key.extend_from_slice(field));

        let index = *self.indexes.entry(key).or_insert(self.points.len());
        self.latest = Some((attributes, index));
        index
    }

    /// Writes the points and returns their number.
    pub fn write(&self, data: &mut MetricDataWriter<'_>) -> usize {
        let is_merged = matches!(self.shape, MetricKind::Histogram | MetricKind::Summary);
        let is_valid = |point: &&Point<'_>| match self.shape {
            MetricKind::Histogram => point.is_consistent_histogram(),
            _ => !is_merged || point.count.is_some(),
        };
        let complete = || self.points.iter().filter(is_valid);
        for point in complete() {
            match self.shape {
                MetricKind::Gauge | MetricKind::Sum => data.number_point(|out| point.write_number(out)),
                MetricKind::Histogram => data.histogram_point(|out| point.write_histogram(out)),
                MetricKind::Exponential => data.exponential_point(|out| point.write_exponential(out)),
                MetricKind::Summary => data.summary_point(|out| point.write_summary(out)),
            }
        }
        complete().count()
    }
}

impl<'a> Point<'a> {
    fn new(attributes: RowAttributes<'a>, time: i64) -> Self {
        Self {
            attributes,
            time,
            created: None,
            is_stale_marker: false,
            value: 0.0,
            count: None,
            sum: None,
            parts: Vec::new(),
            histogram: None,
            exemplars: Vec::new(),
        }
    }

    /// Fills the point from a native histogram with custom buckets, as if its classic series had been added.
    fn set_custom_buckets(&mut self, histogram: &Histogram) {
        let Histogram { counts, positive_spans, custom_values, sum, .. } = histogram;
        let (_, absolute, _) = absolute_counts(counts);
        let mut absolute = absolute.iter();
        let (mut bucket, mut total, mut bucket_counts) = (0, 0.0, vec![0; custom_values.len()]);
        for span in positive_spans.iter() {
            bucket += usize::try_from(span.offset).unwrap_or(0);
            for count in absolute.by_ref().take(span.length as usize) {
                // The last bucket (`+Inf`) has no entry in `bucket_counts`.
                if let Some(existing) = bucket_counts.get_mut(bucket) {
                    *existing = *count;
                }
                bucket += 1;
            }
        }
        for (bound, count) in custom_values.iter().zip(bucket_counts) {
            total += count as f64;
            self.parts.push((*bound, total));
        }
        (self.count, self.sum) = (Some(counts.total()), Some(*sum));
    }

    fn write_number(&self, out: &mut NumberPointWriter<'_>) {
        if let Some(created) = self.created {
            out.start_time(nanos(created));
        }
        out.time(nanos(self.time));
        if !self.is_stale_marker {
            out.as_double(self.value);
        }

        self.attributes.fields().for_each(|field| out.append(field));
        for exemplar in &self.exemplars {
            out.exemplar(|out| write_exemplar(exemplar, out));
        }
        if self.is_stale_marker {
            out.flags(NO_RECORDED_VALUE);
        }
    }

    /// Returns whether the histogram has a count, and its buckets rise to it. A backend would reject any other,
    /// along with the rest of its request.
    fn is_consistent_histogram(&self) -> bool {
        let Some(count) = self.count else { return false };

        let mut parts = Vec::from_iter(self.parts.iter().filter(|(bound, _)| bound.is_finite()));
        parts.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        let totals = [0.0].into_iter().chain(parts.iter().map(|(_, total)| *total)).chain([count]);
        self.is_stale_marker || count.is_finite() && totals.is_sorted()
    }

    fn write_histogram(&self, out: &mut HistogramPointWriter<'_>) {
        if let Some(created) = self.created {
            out.start_time(nanos(created));
        }
        out.time(nanos(self.time));

        let count = self.count.unwrap_or(0.0);
        if !self.is_stale_marker {
            out.count(count as u64);
            if let Some(sum) = self.sum {
                out.sum(sum);
            }
        }

        let mut parts = self.parts.clone();
        parts.retain(|(bound, _)| bound.is_finite());
        parts.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        let totals = parts.iter().map(|(_, total)| *total).chain([count]);
        let mut previous_total = 0.0;
        out.bucket_counts(totals.map(|total| {
            let count = if self.is_stale_marker { 0.0 } else { (total - previous_total).max(0.0) };
            previous_total = total;
            count as u64
        }));
        out.explicit_bounds(parts.iter().map(|(bound, _)| *bound));

        self.attributes.fields().for_each(|field| out.append(field));
        for exemplar in &self.exemplars {
            out.exemplar(|out| write_exemplar(exemplar, out));
        }
        if self.is_stale_marker {
            out.flags(NO_RECORDED_VALUE);
        }
    }

    fn write_summary(&self, out: &mut SummaryPointWriter<'_>) {
        if let Some(created) = self.created {
            out.start_time(nanos(created));
        }
        out.time(nanos(self.time));
        if !self.is_stale_marker {
            out.count(self.count.unwrap_or(0.0) as u64);
            out.sum(self.sum.unwrap_or(0.0));
        }

        let mut parts = self.parts.clone();
        parts.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        for (quantile, value) in parts {
            out.quantile(|out| {
                out.quantile(quantile);
                out.value(if self.is_stale_marker { 0.0 } else { value });
            });
        }

        self.attributes.fields().for_each(|field| out.append(field));
        if self.is_stale_marker {
            out.flags(NO_RECORDED_VALUE);
        }
    }

    fn write_exponential(&self, out: &mut ExponentialPointWriter<'_>) {
        self.attributes.fields().for_each(|field| out.append(field));
        if self.is_stale_marker {
            out.flags(NO_RECORDED_VALUE);
        }
        if let Some(created) = self.created {
            out.start_time(nanos(created));
        }
        out.time(nanos(self.time));

        let Some(histogram) = self.histogram.filter(|_| !self.is_stale_marker) else { return };
        let (zero, positive, negative) = absolute_counts(&histogram.counts);
        out.count(histogram.counts.total() as u64);
        out.sum(histogram.sum);
        out.scale(histogram.schema.into());
        out.zero_count(zero);
        if !histogram.positive_spans.is_empty() {
            out.positive(|out| write_buckets(&histogram.positive_spans, &positive, out));
        }
        if !histogram.negative_spans.is_empty() {
            out.negative(|out| write_buckets(&histogram.negative_spans, &negative, out));
        }

        for exemplar in &self.exemplars {
            out.exemplar(|out| write_exemplar(exemplar, out));
        }
        out.zero_threshold(histogram.zero_threshold);
    }
}

fn nanos(millis: i64) -> u64 {
    (millis as u64).wrapping_mul(1_000_000)
}

/// Returns the absolute counts of the zero bucket, the positive buckets and the negative buckets.
fn absolute_counts(counts: &Counts) -> (u64, Vec<u64>, Vec<u64>) {
    match counts {
        Counts::Integer { zero_count, positive, negative, .. } => {
            (*zero_count, decode_deltas(positive), decode_deltas(negative))
        }
        Counts::Float { zero_count, positive, negative, .. } => {
            let to_ints = |counts: &[f64]| counts.iter().map(|count| *count as u64).collect();
            (*zero_count as u64, to_ints(positive), to_ints(negative))
        }
    }
}

/// Decodes delta-encoded counts.
fn decode_deltas(deltas: &[i64]) -> Vec<u64> {
    let mut count = 0;
    let add = |delta: &i64| {
        count += delta;
        count as u64
    };
    deltas.iter().map(add).collect()
}

/// Writes the counts of all buckets from the first span on, with zeros for the gaps.
fn write_buckets(spans: &[Span], mut counts: &[u64], out: &mut BucketsWriter<'_>) {
    let Some(first) = spans.first() else { return };
    // OTLP indexes buckets by their lower bound, Prometheus by their upper bound.
    out.offset(i64::from(first.offset) - 1);

    out.bucket_counts(spans.iter().enumerate().flat_map(|(at, span)| {
        let gap = if at > 0 { span.offset.max(0) } else { 0 };
        let (span_counts, rest) = counts.split_at(counts.len().min(span.length as usize));
        counts = rest;
        std::iter::repeat_n(0, gap as usize).chain(span_counts.iter().copied())
    }));
}

fn write_exemplar(exemplar: &Exemplar, out: &mut ExemplarWriter<'_>) {
    if let Some(time) = exemplar.timestamp {
        out.time(nanos(time));
    }
    out.as_double(exemplar.value);
    for (name, value) in exemplar.labels.iter() {
        let id = |len: usize| {
            // As in Alloy, a short ID is padded with leading zeros, and a long one is truncated.
            let digits = &value.as_bytes()[..value.len().min(2 * len)];
            let bytes = HEXLOWER_PERMISSIVE.decode(digits).ok()?;
            Some([vec![0; len - bytes.len()], bytes].concat())
        };
        match (name.to_ascii_lowercase().as_str(), id(8), id(16)) {
            ("span_id", Some(id), _) => out.span_id(&id),
            ("trace_id", _, Some(id)) => out.trace_id(&id),
            _ => out.attribute(name, &value.into()),
        }
    }
}

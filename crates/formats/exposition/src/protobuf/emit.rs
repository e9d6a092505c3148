//! Expands a metric into its series, derives their IDs and emits them to the visitor.

use model::{MetricType, ResetHint};
use xxhash_rust::xxh3::xxh3_64;

use super::HistogramForms;
use super::error::{Malformed, ProtobufReason};
use super::histogram::{Bucket, FieldReader, HistogramField};
use super::metric::{
    self, Exemplar, ExemplarParts, LabelPair, LabelRange, Metric, Quantile, Timestamp, field,
};
use super::wire::{Cursor, Nested, find};
use crate::float::open_metrics_float;
use crate::nhcb::ClassicHistogram;
use crate::number::normalize_nan;
use crate::render::SeriesText;
use crate::visitor::{Visitor, lookup_row};

/// The reason why processing of a message stopped.
pub(super) enum Abort<E> {
    Invalid(ProtobufReason),
    Rejected(E),
}

impl<E, R: Into<ProtobufReason>> From<R> for Abort<E> {
    fn from(reason: R) -> Self {
        Self::Invalid(reason.into())
    }
}

/// Buffers that are reused for each metric.
#[derive(Debug, Default)]
pub(super) struct Scratch {
    metric: Metric,
    buffers: Buffers,
}

#[derive(Debug, Default)]
struct Buffers {
    text: SeriesText,
    labels: Vec<u8>,
    classic: ClassicHistogram,
}

impl Scratch {
    /// Shrinks each buffer to at most `max` bytes.
    pub(super) fn shrink(&mut self, max: usize) {
        self.buffers.text.shrink(max);
        self.buffers.labels.clear();
        self.buffers.labels.shrink_to(max);
    }
}

/// The properties that all series of a family share.
pub(super) struct FamilySeries<'a> {
    /// The family name, which is valid UTF-8.
    pub(super) name: &'a [u8],
    /// The hash of the name.
    pub(super) hash: u64,
    pub(super) kind: MetricType,
    pub(super) forms: HistogramForms,
}

/// The role of a series within its metric.
#[derive(Debug, Clone, Copy)]
enum Role {
    /// The metric's only series, or its native histogram.
    Plain,
    Count,
    Sum,
    /// A bucket with its upper bound.
    Bucket(f64),
    /// A quantile of a summary.
    Quantile(f64),
}

impl Role {
    fn suffix(self) -> &'static str {
        match self {
            Self::Plain | Self::Quantile(_) => "",
            Self::Count => "_count",
            Self::Sum => "_sum",
            Self::Bucket(_) => "_bucket",
        }
    }

    /// Returns the series' `le` or `quantile` label.
    fn label(self) -> Option<(&'static str, f64)> {
        match self {
            Self::Bucket(bound) => Some(("le", bound)),
            Self::Quantile(quantile) => Some(("quantile", quantile)),
            _ => None,
        }
    }

    /// Encodes the role and its label value for the series ID.
    #[inline]
    fn code(self) -> (u64, u64) {
        match self {
            Self::Plain => (0, 0),
            Self::Count => (1, 0),
            Self::Sum => (2, 0),
            Self::Bucket(bound) => (3, bound.to_bits()),
            Self::Quantile(quantile) => (4, quantile.to_bits()),
        }
    }
}

impl FamilySeries<'_> {
    /// Emits the series of the metric in `message`.
    pub(super) fn emit<V: Visitor>(
        &self,
        message: &[u8],
        scratch: &mut Scratch,
        visitor: &mut V,
    ) -> Result<(), Abort<V::Error>> {
        let field = match self.kind {
            MetricType::Gauge => field::GAUGE,
            MetricType::Counter => field::COUNTER,
            MetricType::Unknown => field::UNTYPED,
            _ => return self.emit_general(message, scratch, visitor),
        };
        let Some((labels, value)) = metric::read_simple(message, field) else {
            return self.emit_general(message, scratch, visitor);
        };
        let series = self.series(xxh3_64(labels));
        let buffers = &mut scratch.buffers;
        let mut emitter = MetricEmitter {
            family: self,
            message,
            series,
            timestamp: None,
            created: None,
            scratch: buffers,
            visitor,
        };
        emitter.sample(Role::Plain, value).map(drop)
    }

    fn emit_general<V: Visitor>(
        &self,
        message: &[u8],
        scratch: &mut Scratch,
        visitor: &mut V,
    ) -> Result<(), Abort<V::Error>> {
        let Scratch { metric, buffers: scratch } = scratch;
        metric.read(message)?;
        let series = self.series(labels_hash(message, metric.labels, &mut scratch.labels)?);
        let created = match self.kind {
            MetricType::Counter => metric.counter.created,
            MetricType::Summary => metric.summary.created,
            MetricType::Histogram | MetricType::GaugeHistogram => metric.histogram.created,
            _ => None,
        };
        let timestamp = Some(metric.timestamp).filter(|timestamp| *timestamp != 0);
        let created = created.map(Timestamp::millis).filter(|created| *created != 0);
        let mut emitter =
            MetricEmitter { family: self, message, series, timestamp, created, scratch, visitor };
        match self.kind {
            MetricType::Gauge => emitter.sample(Role::Plain, metric.gauge).map(drop),
            MetricType::Counter => emitter.emit_counter(metric),
            MetricType::Summary => emitter.emit_summary(metric),
            MetricType::Histogram | MetricType::GaugeHistogram => emitter.histogram(metric),
            _ => emitter.sample(Role::Plain, metric.untyped).map(drop),
        }
    }

    /// Combines the hashes of the family name and the labels. The combination is asymmetric, because a name
    /// may equal the label bytes of another metric. The role is later mixed into the lowest bits.
    fn series(&self, labels: u64) -> u64 {
        self.hash.rotate_left(32) ^ labels
    }
}

/// Hashes the labels as they are encoded in the message.
fn labels_hash(message: &[u8], labels: LabelRange, buffer: &mut Vec<u8>) -> Result<u64, Malformed> {
    if !labels.scattered {
        return Ok(xxh3_64(&message[labels.start..labels.end]));
    }
    buffer.clear();
    let mut cursor = Cursor::new(message);
    while let Some(label) = find(&mut cursor, field::LABEL)? {
        buffer.extend_from_slice(&(label.len() as u64).to_le_bytes());
        buffer.extend_from_slice(label);
    }
    Ok(xxh3_64(buffer))
}

/// The state for emitting one metric.
struct MetricEmitter<'a, V> {
    family: &'a FamilySeries<'a>,
    message: &'a [u8],
    /// The hash of the family name and the labels.
    series: u64,
    timestamp: Option<i64>,
    created: Option<i64>,
    scratch: &'a mut Buffers,
    visitor: &'a mut V,
}

/// Whether an exemplar needs a timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExemplarTimestamp {
    /// An exemplar without one is skipped.
    Required,
    Optional,
}

impl<V: Visitor> MetricEmitter<'_, V> {
    fn emit_counter(&mut self, metric: &Metric) -> Result<(), Abort<V::Error>> {
        let row = self.sample(Role::Plain, metric.counter.value)?;
        if metric.counter.has_exemplar {
            self.exemplar(
                row,
                ExemplarParts::Nested(Nested::new(self.message, field::COUNTER, field::COUNTER_EXEMPLAR)),
                ExemplarTimestamp::Optional,
            )?;
        }
        Ok(())
    }

    fn emit_summary(&mut self, metric: &Metric) -> Result<(), Abort<V::Error>> {
        self.sample(Role::Count, metric.summary.count as f64)?;
        self.sample(Role::Sum, metric.summary.sum)?;
        let mut quantiles = Nested::new(self.message, field::SUMMARY, field::QUANTILE);
        while let Some(quantile) = quantiles.next()? {
            let quantile = Quantile::read(quantile)?;
            self.sample(Role::Quantile(quantile.quantile), quantile.value)?;
        }
        Ok(())
    }

    fn histogram(&mut self, metric: &Metric) -> Result<(), Abort<V::Error>> {
        let HistogramForms { native, keep_classic, convert_classic } = self.family.forms;
        if native && metric.histogram.is_native() {
            let histogram = metric.histogram.native(self.message, self.reset_hint())?;
            self.native(metric, histogram)?;
            return if keep_classic && !metric.histogram.buckets.is_empty() {
                self.classic(metric)
            } else {
                Ok(())
            };
        }
        if keep_classic || !convert_classic {
            self.classic(metric)?;
        }
        if convert_classic {
            let mut histogram = self.convert_classic_histogram(metric)?;
            histogram.reset_hint = self.reset_hint();
            self.native(metric, histogram)?;
        }
        Ok(())
    }

    fn reset_hint(&self) -> ResetHint {
        if self.family.kind == MetricType::GaugeHistogram { ResetHint::Gauge } else { ResetHint::Unknown }
    }

    /// Emits a native histogram and those of its exemplars that have timestamps; the others cannot be
    /// distinguished from those of the previous scrape. If the histogram has no exemplars of its own, those
    /// of its classic buckets are used.
    fn native(&mut self, metric: &Metric, histogram: model::Histogram) -> Result<(), Abort<V::Error>> {
        let row = self.row(Role::Plain)?;
        self.visitor.histogram(row, histogram, self.timestamp).map_err(Abort::Rejected)?;
        self.emit_created(row);
        if !metric.histogram.has_exemplars && !metric.histogram.needs_second_pass {
            return Ok(());
        }
        let mut fields = FieldReader::from_metric(self.message);
        while let Some(histogram_field) = fields.next()? {
            match histogram_field {
                HistogramField::Exemplar(exemplar) => {
                    self.exemplar(row, ExemplarParts::One(Some(exemplar)), ExemplarTimestamp::Required)?
                }
                HistogramField::Bucket(bucket) if !metric.histogram.has_exemplars => {
                    self.bucket_exemplar(row, bucket, ExemplarTimestamp::Required)?
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Emits the series of a classic histogram. Buckets after `+Inf` are skipped, and a missing `+Inf` bucket
    /// gets the total count.
    fn classic(&mut self, metric: &Metric) -> Result<(), Abort<V::Error>> {
        self.sample(Role::Count, metric.histogram.count())?;
        self.sample(Role::Sum, metric.histogram.sum)?;
        if metric.histogram.needs_second_pass {
            return self.decode_and_emit_buckets(metric);
        }
        for (bound, count) in &metric.histogram.buckets {
            self.sample(Role::Bucket(*bound), *count)?;
            if *bound == f64::INFINITY {
                return Ok(());
            }
        }
        self.sample(Role::Bucket(f64::INFINITY), metric.histogram.count()).map(drop)
    }

    /// Emits the buckets of a histogram that has exemplars, or more buckets than were cached.
    fn decode_and_emit_buckets(&mut self, metric: &Metric) -> Result<(), Abort<V::Error>> {
        let mut fields = FieldReader::from_metric(self.message);
        while let Some(histogram_field) = fields.next()? {
            let HistogramField::Bucket(message) = histogram_field else { continue };
            let bucket = Bucket::read(message)?;
            let row = self.sample(Role::Bucket(bucket.upper_bound), bucket.count())?;
            if bucket.has_exemplar {
                self.bucket_exemplar(row, message, ExemplarTimestamp::Optional)?;
            }
            if bucket.upper_bound == f64::INFINITY {
                return Ok(());
            }
        }
        self.sample(Role::Bucket(f64::INFINITY), metric.histogram.count()).map(drop)
    }

    fn convert_classic_histogram(&mut self, metric: &Metric) -> Result<model::Histogram, ProtobufReason> {
        let classic = &mut self.scratch.classic;
        classic.clear();
        classic.count(metric.histogram.count());
        classic.sum(normalize_nan(metric.histogram.sum));
        if !metric.histogram.needs_second_pass {
            metric.histogram.buckets.iter().for_each(|(bound, count)| classic.bucket(*bound, *count));
            return Ok(classic.convert()?);
        }
        let mut fields = FieldReader::from_metric(self.message);
        while let Some(histogram_field) = fields.next()? {
            if let HistogramField::Bucket(bucket) = histogram_field {
                let bucket = Bucket::read(bucket)?;
                classic.bucket(bucket.upper_bound, bucket.count());
            }
        }
        Ok(classic.convert()?)
    }

    fn sample(&mut self, role: Role, value: f64) -> Result<u32, Abort<V::Error>> {
        let row = self.row(role)?;
        self.visitor.sample(row, normalize_nan(value), self.timestamp).map_err(Abort::Rejected)?;
        self.emit_created(row);
        Ok(row)
    }

    fn emit_created(&mut self, row: u32) {
        if let Some(created) = self.created {
            self.visitor.created(row, created);
        }
    }

    fn bucket_exemplar(
        &mut self,
        row: u32,
        bucket: &[u8],
        timestamp: ExemplarTimestamp,
    ) -> Result<(), Malformed> {
        self.exemplar(row, ExemplarParts::Field(Cursor::new(bucket), field::BUCKET_EXEMPLAR), timestamp)
    }

    /// Emits the exemplar in `parts`.
    fn exemplar(
        &mut self,
        row: u32,
        mut parts: ExemplarParts<'_>,
        timestamp: ExemplarTimestamp,
    ) -> Result<(), Malformed> {
        if let Some(exemplar) = Exemplar::read(&mut parts)?
            && (timestamp == ExemplarTimestamp::Optional || exemplar.timestamp.is_some())
        {
            self.visitor.exemplar(row, exemplar);
        }
        Ok(())
    }

    fn row(&mut self, role: Role) -> Result<u32, Abort<V::Error>> {
        let (code, bits) = role.code();
        let mut id = [0; 16];
        id[..8].copy_from_slice(&(self.series ^ code).to_le_bytes());
        id[8..].copy_from_slice(&bits.to_le_bytes());
        match lookup_row(self.visitor, &id) {
            Some(row) => Ok(row),
            None => self.learn(role, &id),
        }
    }

    #[cold]
    fn learn(&mut self, role: Role, id: &[u8]) -> Result<u32, Abort<V::Error>> {
        let text = &mut self.scratch.text;
        text.begin(metric::text(self.family.name).unwrap_or_default(), role.suffix());
        let mut cursor = Cursor::new(self.message);
        while let Some(label) = find(&mut cursor, field::LABEL)? {
            let (name, value) = LabelPair::read_validated(label)?;
            text.label(name, value);
        }
        if let Some((name, value)) = role.label() {
            text.label(name, &open_metrics_float(value));
        }
        text.end();
        self.visitor.learn(text.series(id, self.family.kind)).map_err(Abort::Rejected)
    }
}

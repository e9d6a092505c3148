//! Decodes the messages of the format field by field, without allocating. All fields are validated, but
//! repeated fields are only counted; callers that need them decode them again ([`Nested`]).

use super::error::{Malformed, ProtobufReason};
use super::histogram::HistogramFields;
use super::wire::{BYTES, Cursor, FIXED64, Nested, find};

/// The field numbers of a [`Metric`] and its nested messages that are decoded again.
pub(super) mod field {
    pub(in super::super) const LABEL: u32 = 1;
    pub(in super::super) const GAUGE: u32 = 2;
    pub(in super::super) const COUNTER: u32 = 3;
    pub(in super::super) const COUNTER_EXEMPLAR: u32 = 2;
    pub(in super::super) const SUMMARY: u32 = 4;
    pub(in super::super) const QUANTILE: u32 = 3;
    pub(in super::super) const UNTYPED: u32 = 5;
    pub(in super::super) const HISTOGRAM: u32 = 7;
    pub(in super::super) const BUCKET: u32 = 3;
    pub(in super::super) const BUCKET_EXEMPLAR: u32 = 3;
}

/// The tag of field 1 with type double.
const DOUBLE_TAG: u8 = 1 << 3 | FIXED64;

/// A metric family without its metrics.
#[derive(Debug, Default)]
pub(super) struct Family<'a> {
    pub(super) name: &'a [u8],
    pub(super) help: &'a [u8],
    pub(super) kind: i32,
    pub(super) unit: &'a [u8],
    /// The message from its first metric on, if it has any.
    pub(super) metrics: Option<&'a [u8]>,
}

impl<'a> Family<'a> {
    pub(super) const METRIC: u32 = 4;

    /// Decodes `message` into `self`, so that the fields before an error are available for the error message.
    pub(super) fn read(&mut self, message: &'a [u8]) -> Result<(), Malformed> {
        let mut cursor = Cursor::new(message);
        loop {
            let start = cursor.position();
            let Some(tag) = cursor.tag()? else { return Ok(()) };
            match tag.field {
                1 => self.name = cursor.bytes(tag)?,
                2 => self.help = cursor.bytes(tag)?,
                3 => self.kind = cursor.number(tag)? as i32,
                Self::METRIC => {
                    cursor.bytes(tag)?;
                    self.metrics.get_or_insert(&message[start..]);
                    while cursor.try_bytes((Self::METRIC << 3) as u8 | BYTES).is_some() {}
                }
                5 => self.unit = cursor.bytes(tag)?,
                _ => cursor.skip(tag)?,
            }
        }
    }
}

/// A protobuf `Timestamp`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Timestamp {
    seconds: i64,
    nanos: i32,
}

impl Timestamp {
    fn merge(into: &mut Option<Self>, message: &[u8]) -> Result<(), Malformed> {
        let time = into.get_or_insert_default();
        let mut cursor = Cursor::new(message);
        while let Some(tag) = cursor.tag()? {
            match tag.field {
                1 => time.seconds = cursor.number(tag)? as i64,
                2 => time.nanos = cursor.number(tag)? as i32,
                _ => cursor.skip(tag)?,
            }
        }
        Ok(())
    }

    /// Returns milliseconds since the epoch, wrapping on overflow as Go does.
    pub(super) fn millis(self) -> i64 {
        self.seconds.wrapping_mul(1000).wrapping_add(i64::from(self.nanos / 1_000_000))
    }
}

/// One metric. Only the field for the family's type is used, but all fields are validated.
#[derive(Debug, Default)]
pub(super) struct Metric {
    pub(super) labels: LabelRange,
    pub(super) timestamp: i64,
    pub(super) gauge: f64,
    pub(super) untyped: f64,
    pub(super) counter: Counter,
    pub(super) summary: Summary,
    pub(super) histogram: HistogramFields,
    /// Whether a summary or a histogram was decoded. Resetting those is relatively expensive.
    needs_full_reset: bool,
}

/// The byte range of a metric's labels in its message, including their tags.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct LabelRange {
    pub(super) start: usize,
    pub(super) end: usize,
    /// Whether other fields occur between the labels.
    pub(super) scattered: bool,
}

#[derive(Debug, Default)]
pub(super) struct Counter {
    pub(super) value: f64,
    pub(super) has_exemplar: bool,
    pub(super) created: Option<Timestamp>,
}

#[derive(Debug, Default)]
pub(super) struct Summary {
    pub(super) count: u64,
    pub(super) sum: f64,
    pub(super) created: Option<Timestamp>,
}

/// The fast path for the typical encoding: labels, then a message in `field` that contains only a double.
/// Returns the encoded labels and the value.
#[inline]
pub(super) fn read_simple(message: &[u8], field: u32) -> Option<(&[u8], f64)> {
    let mut cursor = Cursor::new(message);
    while cursor.try_bytes((field::LABEL << 3) as u8 | BYTES).is_some() {}
    let (labels, value) = message.split_at_checked(cursor.position())?;
    match value {
        [tag, 9, DOUBLE_TAG, bits @ ..] if *tag == (field << 3) as u8 | BYTES => {
            Some((labels, f64::from_le_bytes(bits.try_into().ok()?)))
        }
        _ => None,
    }
}

impl Metric {
    /// Resets all fields and decodes `message`.
    pub(super) fn read(&mut self, message: &[u8]) -> Result<(), Malformed> {
        self.clear();
        let mut cursor = Cursor::new(message);
        loop {
            let start = cursor.position();
            if cursor.try_bytes((field::LABEL << 3) as u8 | BYTES).is_some() {
                self.labels.add(start, cursor.position());
                continue;
            }
            let Some(tag) = cursor.tag()? else { return Ok(()) };
            match tag.field {
                field::LABEL => {
                    cursor.bytes(tag)?;
                    self.labels.add(start, cursor.position());
                }
                field::GAUGE => read_value(&mut self.gauge, cursor.bytes(tag)?)?,
                field::COUNTER => self.counter.merge(cursor.bytes(tag)?)?,
                field::SUMMARY => {
                    self.needs_full_reset = true;
                    self.summary.merge(cursor.bytes(tag)?)?;
                }
                field::UNTYPED => read_value(&mut self.untyped, cursor.bytes(tag)?)?,
                6 => self.timestamp = cursor.number(tag)? as i64,
                field::HISTOGRAM => {
                    self.needs_full_reset = true;
                    self.histogram.merge(cursor.bytes(tag)?)?;
                }
                _ => cursor.skip(tag)?,
            }
        }
    }

    fn clear(&mut self) {
        (self.labels, self.timestamp, self.gauge, self.untyped) = (LabelRange::default(), 0, 0.0, 0.0);
        self.counter = Counter::default();
        if self.needs_full_reset {
            self.summary = Summary::default();
            self.histogram.clear();
            self.needs_full_reset = false;
        }
    }
}

impl LabelRange {
    fn add(&mut self, start: usize, end: usize) {
        if self.end == 0 {
            self.start = start;
        } else {
            self.scattered |= start != self.end;
        }
        self.end = end;
    }
}

/// Decodes a gauge or an untyped value.
fn read_value(into: &mut f64, message: &[u8]) -> Result<(), Malformed> {
    if let [DOUBLE_TAG, bits @ ..] = message
        && let Ok(bits) = bits.try_into()
    {
        *into = f64::from_le_bytes(bits);
        return Ok(());
    }
    let mut cursor = Cursor::new(message);
    while let Some(tag) = cursor.tag()? {
        match tag.field {
            1 => *into = cursor.double(tag)?,
            _ => cursor.skip(tag)?,
        }
    }
    Ok(())
}

impl Counter {
    fn merge(&mut self, message: &[u8]) -> Result<(), Malformed> {
        let mut cursor = Cursor::new(message);
        while let Some(tag) = cursor.tag()? {
            match tag.field {
                1 => self.value = cursor.double(tag)?,
                field::COUNTER_EXEMPLAR => {
                    Exemplar::default().merge(cursor.bytes(tag)?, |_| ())?;
                    self.has_exemplar = true;
                }
                3 => merge_time(&mut self.created, cursor.bytes(tag)?)?,
                _ => cursor.skip(tag)?,
            }
        }
        Ok(())
    }
}

impl Summary {
    fn merge(&mut self, message: &[u8]) -> Result<(), Malformed> {
        let mut cursor = Cursor::new(message);
        while let Some(tag) = cursor.tag()? {
            match tag.field {
                1 => self.count = cursor.number(tag)?,
                2 => self.sum = cursor.double(tag)?,
                field::QUANTILE => {
                    Quantile::read(cursor.bytes(tag)?)?;
                }
                4 => merge_time(&mut self.created, cursor.bytes(tag)?)?,
                _ => cursor.skip(tag)?,
            }
        }
        Ok(())
    }
}

pub(super) fn merge_time(into: &mut Option<Timestamp>, message: &[u8]) -> Result<(), Malformed> {
    Timestamp::merge(into, message)
}

#[derive(Debug, Default)]
pub(super) struct Quantile {
    pub(super) quantile: f64,
    pub(super) value: f64,
}

impl Quantile {
    pub(super) fn read(message: &[u8]) -> Result<Self, Malformed> {
        let mut quantile = Self::default();
        let mut cursor = Cursor::new(message);
        while let Some(tag) = cursor.tag()? {
            match tag.field {
                1 => quantile.quantile = cursor.double(tag)?,
                2 => quantile.value = cursor.double(tag)?,
                _ => cursor.skip(tag)?,
            }
        }
        Ok(quantile)
    }
}

/// An unvalidated label. Prometheus validates the labels of metrics but not those of exemplars.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct LabelPair<'a> {
    /// `None` if the field is absent, which is not validated.
    pub(super) name: Option<&'a [u8]>,
    pub(super) value: &'a [u8],
}

impl<'a> LabelPair<'a> {
    pub(super) fn read(message: &'a [u8]) -> Result<Self, Malformed> {
        let mut pair = Self::default();
        let mut cursor = Cursor::new(message);
        while let Some(tag) = cursor.tag()? {
            match tag.field {
                1 => pair.name = Some(cursor.bytes(tag)?),
                2 => pair.value = cursor.bytes(tag)?,
                _ => cursor.skip(tag)?,
            }
        }
        Ok(pair)
    }

    /// Decodes and validates a metric's label.
    pub(super) fn read_validated(message: &'a [u8]) -> Result<(&'a str, &'a str), ProtobufReason> {
        let mut pair = ("", "");
        let mut cursor = Cursor::new(message);
        while let Some(tag) = cursor.tag()? {
            match tag.field {
                1 => {
                    pair.0 = text(cursor.bytes(tag)?)
                        .filter(|name| !name.is_empty())
                        .ok_or(ProtobufReason::LabelName)?
                }
                2 => pair.1 = text(cursor.bytes(tag)?).ok_or(ProtobufReason::ValueUtf8)?,
                _ => cursor.skip(tag)?,
            }
        }
        Ok(pair)
    }
}

pub(super) fn text(bytes: &[u8]) -> Option<&str> {
    simdutf8::basic::from_utf8(bytes).ok()
}

/// An exemplar without its labels, which are passed to a callback.
#[derive(Debug, Default)]
pub(super) struct Exemplar {
    value: f64,
    pub(super) time: Option<Timestamp>,
}

impl Exemplar {
    pub(super) fn merge<'a>(
        &mut self,
        message: &'a [u8],
        mut label: impl FnMut(LabelPair<'a>),
    ) -> Result<(), Malformed> {
        let mut cursor = Cursor::new(message);
        while let Some(tag) = cursor.tag()? {
            match tag.field {
                1 => label(LabelPair::read(cursor.bytes(tag)?)?),
                2 => self.value = cursor.double(tag)?,
                3 => merge_time(&mut self.time, cursor.bytes(tag)?)?,
                _ => cursor.skip(tag)?,
            }
        }
        Ok(())
    }

    /// Decodes the exemplar in `parts`. Returns `None` if there is none or a label is not valid UTF-8,
    /// because a bad exemplar should not fail the scrape.
    pub(super) fn read(parts: &mut ExemplarParts<'_>) -> Result<Option<model::Exemplar>, Malformed> {
        let mut exemplar = Self::default();
        let mut labels = Vec::new();
        let mut seen = false;
        while let Some(part) = parts.next()? {
            exemplar.merge(part, |pair| labels.push(pair))?;
            seen = true;
        }
        let texts = |pair: &LabelPair<'_>| {
            Some((text(pair.name.unwrap_or_default())?.into(), text(pair.value)?.into()))
        };
        let labels: Option<Vec<(Box<str>, Box<str>)>> = labels.iter().map(texts).collect();
        if !seen {
            return Ok(None);
        }
        Ok(labels.map(|labels| model::Exemplar {
            labels: labels.into_iter().collect(),
            value: exemplar.value,
            timestamp: exemplar.time.map(Timestamp::millis),
        }))
    }
}

/// The location of an exemplar's encoded parts. Protobuf merges repeated occurrences of a singular message
/// field.
pub(super) enum ExemplarParts<'a> {
    /// A single occurrence.
    One(Option<&'a [u8]>),
    /// All occurrences of a field in one message.
    Field(Cursor<'a>, u32),
    /// All occurrences of a field in a nested message.
    Nested(Nested<'a>),
}

impl<'a> ExemplarParts<'a> {
    fn next(&mut self) -> Result<Option<&'a [u8]>, Malformed> {
        match self {
            Self::One(part) => Ok(part.take()),
            Self::Field(cursor, field) => find(cursor, *field),
            Self::Nested(nested) => nested.next(),
        }
    }
}

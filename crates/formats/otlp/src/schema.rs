//! The schema of OTLP 1 as tables, for validation and JSON transcoding
//! (<https://github.com/open-telemetry/opentelemetry-proto/tree/v1.9.0/opentelemetry/proto>).

use crate::Kind;

/// The schema of a message.
pub struct Message {
    /// The message's fields.
    pub fields: &'static [Field],
    /// Whether the message is a span, a data point or a log record.
    pub is_item: bool,
    /// For each field number, the index in `fields` plus one, or 0 if there is no such field.
    slots: [u8; SLOTS],
}

/// One more than the highest field number.
const SLOTS: usize = 17;

/// A field of a message.
pub struct Field {
    /// The field number.
    pub number: u32,
    /// The JSON name.
    pub name: &'static str,
    /// The field's type.
    pub holds: Holds,
    /// Whether the field is repeated.
    pub repeated: bool,
}

/// The type of a field.
#[derive(Clone, Copy)]
pub enum Holds {
    /// A string.
    Text,
    /// Bytes; in JSON, base64.
    Bytes,
    /// An ID that is empty or has the given length; in JSON, hexadecimal.
    Id(usize),
    /// A boolean.
    Flag,
    /// `uint32` or `int32`.
    Short,
    /// `uint64` or `int64`; in JSON, a string.
    Long,
    /// `sint32`.
    Signed,
    /// An enum: the prefix of its JSON names, and the names in numeric order from 0.
    Choice(&'static str, &'static [&'static str]),
    /// `fixed32`.
    Fixed32,
    /// `fixed64`; in JSON, a string.
    Fixed64,
    /// `sfixed64`; in JSON, a string.
    SignedFixed64,
    /// A double.
    Double,
    /// A message.
    Message(&'static Message),
}

impl Message {
    const fn new(fields: &'static [Field]) -> Self {
        let mut slots = [0; SLOTS];
        let mut at = 0;
        while at < fields.len() {
            slots[fields[at].number as usize] = at as u8 + 1;
            at += 1;
        }
        Self { fields, is_item: false, slots }
    }

    const fn item(fields: &'static [Field]) -> Self {
        Self { is_item: true, ..Self::new(fields) }
    }

    /// Returns the field with this number, or `None` if it is unknown, as from a newer OTLP version.
    #[inline]
    pub fn field(&self, number: u32) -> Option<&'static Field> {
        let slot = *self.slots.get(number as usize)? as usize;
        self.fields.get(slot.wrapping_sub(1))
    }
}

const fn one(number: u32, name: &'static str, holds: Holds) -> Field {
    Field { number, name, holds, repeated: false }
}

const fn many(number: u32, name: &'static str, holds: Holds) -> Field {
    Field { number, name, holds, repeated: true }
}

const fn message(number: u32, name: &'static str, of: &'static Message) -> Field {
    one(number, name, Holds::Message(of))
}

const fn messages(number: u32, name: &'static str, of: &'static Message) -> Field {
    many(number, name, Holds::Message(of))
}

/// Returns the schema of a signal's export request.
#[must_use]
pub const fn request(kind: Kind) -> &'static Message {
    match kind {
        Kind::Traces => &TRACES,
        Kind::Metrics => &METRICS,
        Kind::Logs => &LOGS,
    }
}

/// Returns the schema of a nested message.
pub(crate) fn inner(of: &Message, number: u32) -> Option<&'static Message> {
    if let Holds::Message(inner) = of.field(number)?.holds { Some(inner) } else { None }
}

static TRACES: Message = Message::new(&[messages(1, "resourceSpans", &RESOURCE_SPANS)]);
static METRICS: Message = Message::new(&[messages(1, "resourceMetrics", &RESOURCE_METRICS)]);
static LOGS: Message = Message::new(&[messages(1, "resourceLogs", &RESOURCE_LOGS)]);

static RESOURCE_SPANS: Message = Message::new(&[
    message(1, "resource", &RESOURCE),
    messages(2, "scopeSpans", &SCOPE_SPANS),
    one(3, "schemaUrl", Holds::Text),
]);
static RESOURCE_METRICS: Message = Message::new(&[
    message(1, "resource", &RESOURCE),
    messages(2, "scopeMetrics", &SCOPE_METRICS),
    one(3, "schemaUrl", Holds::Text),
]);
static RESOURCE_LOGS: Message = Message::new(&[
    message(1, "resource", &RESOURCE),
    messages(2, "scopeLogs", &SCOPE_LOGS),
    one(3, "schemaUrl", Holds::Text),
]);

static SCOPE_SPANS: Message = Message::new(&[
    message(1, "scope", &SCOPE),
    messages(2, "spans", &SPAN),
    one(3, "schemaUrl", Holds::Text),
]);
static SCOPE_METRICS: Message = Message::new(&[
    message(1, "scope", &SCOPE),
    messages(2, "metrics", &METRIC),
    one(3, "schemaUrl", Holds::Text),
]);
static SCOPE_LOGS: Message = Message::new(&[
    message(1, "scope", &SCOPE),
    messages(2, "logRecords", &LOG_RECORD),
    one(3, "schemaUrl", Holds::Text),
]);

/// The schema of `AnyValue`.
pub static VALUE: Message = Message::new(&[
    one(1, "stringValue", Holds::Text),
    one(2, "boolValue", Holds::Flag),
    one(3, "intValue", Holds::Long),
    one(4, "doubleValue", Holds::Double),
    message(5, "arrayValue", &LIST),
    message(6, "kvlistValue", &MAP),
    one(7, "bytesValue", Holds::Bytes),
]);
static LIST: Message = Message::new(&[messages(1, "values", &VALUE)]);
static MAP: Message = Message::new(&[messages(1, "values", &PAIR)]);
pub(crate) static PAIR: Message = Message::new(&[one(1, "key", Holds::Text), message(2, "value", &VALUE)]);

static RESOURCE: Message = Message::new(&[
    messages(1, "attributes", &PAIR),
    one(2, "droppedAttributesCount", Holds::Short),
    messages(3, "entityRefs", &ENTITY),
]);
static ENTITY: Message = Message::new(&[
    one(1, "schemaUrl", Holds::Text),
    one(2, "type", Holds::Text),
    many(3, "idKeys", Holds::Text),
    many(4, "descriptionKeys", Holds::Text),
]);
static SCOPE: Message = Message::new(&[
    one(1, "name", Holds::Text),
    one(2, "version", Holds::Text),
    messages(3, "attributes", &PAIR),
    one(4, "droppedAttributesCount", Holds::Short),
]);

static SPAN: Message = Message::item(&[
    one(1, "traceId", Holds::Id(16)),
    one(2, "spanId", Holds::Id(8)),
    one(3, "traceState", Holds::Text),
    one(4, "parentSpanId", Holds::Id(8)),
    one(5, "name", Holds::Text),
    one(
        6,
        "kind",
        Holds::Choice("SPAN_KIND_", &["UNSPECIFIED", "INTERNAL", "SERVER", "CLIENT", "PRODUCER", "CONSUMER"]),
    ),
    one(7, "startTimeUnixNano", Holds::Fixed64),
    one(8, "endTimeUnixNano", Holds::Fixed64),
    messages(9, "attributes", &PAIR),
    one(10, "droppedAttributesCount", Holds::Short),
    messages(11, "events", &EVENT),
    one(12, "droppedEventsCount", Holds::Short),
    messages(13, "links", &LINK),
    one(14, "droppedLinksCount", Holds::Short),
    message(15, "status", &STATUS),
    one(16, "flags", Holds::Fixed32),
]);
static EVENT: Message = Message::new(&[
    one(1, "timeUnixNano", Holds::Fixed64),
    one(2, "name", Holds::Text),
    messages(3, "attributes", &PAIR),
    one(4, "droppedAttributesCount", Holds::Short),
]);
static LINK: Message = Message::new(&[
    one(1, "traceId", Holds::Id(16)),
    one(2, "spanId", Holds::Id(8)),
    one(3, "traceState", Holds::Text),
    messages(4, "attributes", &PAIR),
    one(5, "droppedAttributesCount", Holds::Short),
    one(6, "flags", Holds::Fixed32),
]);
static STATUS: Message = Message::new(&[
    one(2, "message", Holds::Text),
    one(3, "code", Holds::Choice("STATUS_CODE_", &["UNSET", "OK", "ERROR"])),
]);

/// The severity names in numeric order from 0.
#[rustfmt::skip]
pub const SEVERITIES: &[&str] = &[
    "UNSPECIFIED", "TRACE", "TRACE2", "TRACE3", "TRACE4", "DEBUG", "DEBUG2", "DEBUG3", "DEBUG4", "INFO", "INFO2", "INFO3",
    "INFO4", "WARN", "WARN2", "WARN3", "WARN4", "ERROR", "ERROR2", "ERROR3", "ERROR4", "FATAL", "FATAL2", "FATAL3", "FATAL4",
];
static LOG_RECORD: Message = Message::item(&[
    one(1, "timeUnixNano", Holds::Fixed64),
    one(2, "severityNumber", Holds::Choice("SEVERITY_NUMBER_", SEVERITIES)),
    one(3, "severityText", Holds::Text),
    message(5, "body", &VALUE),
    messages(6, "attributes", &PAIR),
    one(7, "droppedAttributesCount", Holds::Short),
    one(8, "flags", Holds::Fixed32),
    one(9, "traceId", Holds::Id(16)),
    one(10, "spanId", Holds::Id(8)),
    one(11, "observedTimeUnixNano", Holds::Fixed64),
    one(12, "eventName", Holds::Text),
]);

const TEMPORALITY: Holds = Holds::Choice("AGGREGATION_TEMPORALITY_", &["UNSPECIFIED", "DELTA", "CUMULATIVE"]);
static METRIC: Message = Message::new(&[
    one(1, "name", Holds::Text),
    one(2, "description", Holds::Text),
    one(3, "unit", Holds::Text),
    message(5, "gauge", &GAUGE),
    message(7, "sum", &SUM),
    message(9, "histogram", &HISTOGRAM),
    message(10, "exponentialHistogram", &EXPONENTIAL),
    message(11, "summary", &SUMMARY),
    messages(12, "metadata", &PAIR),
]);
static GAUGE: Message = Message::new(&[messages(1, "dataPoints", &NUMBER)]);
static SUM: Message = Message::new(&[
    messages(1, "dataPoints", &NUMBER),
    one(2, "aggregationTemporality", TEMPORALITY),
    one(3, "isMonotonic", Holds::Flag),
]);
static HISTOGRAM: Message = Message::new(&[
    messages(1, "dataPoints", &HISTOGRAM_POINT),
    one(2, "aggregationTemporality", TEMPORALITY),
]);
static EXPONENTIAL: Message = Message::new(&[
    messages(1, "dataPoints", &EXPONENTIAL_POINT),
    one(2, "aggregationTemporality", TEMPORALITY),
]);
static SUMMARY: Message = Message::new(&[messages(1, "dataPoints", &SUMMARY_POINT)]);
static NUMBER: Message = Message::item(&[
    one(2, "startTimeUnixNano", Holds::Fixed64),
    one(3, "timeUnixNano", Holds::Fixed64),
    one(4, "asDouble", Holds::Double),
    messages(5, "exemplars", &EXEMPLAR),
    one(6, "asInt", Holds::SignedFixed64),
    messages(7, "attributes", &PAIR),
    one(8, "flags", Holds::Short),
]);
static HISTOGRAM_POINT: Message = Message::item(&[
    one(2, "startTimeUnixNano", Holds::Fixed64),
    one(3, "timeUnixNano", Holds::Fixed64),
    one(4, "count", Holds::Fixed64),
    one(5, "sum", Holds::Double),
    many(6, "bucketCounts", Holds::Fixed64),
    many(7, "explicitBounds", Holds::Double),
    messages(8, "exemplars", &EXEMPLAR),
    messages(9, "attributes", &PAIR),
    one(10, "flags", Holds::Short),
    one(11, "min", Holds::Double),
    one(12, "max", Holds::Double),
]);
static EXPONENTIAL_POINT: Message = Message::item(&[
    messages(1, "attributes", &PAIR),
    one(2, "startTimeUnixNano", Holds::Fixed64),
    one(3, "timeUnixNano", Holds::Fixed64),
    one(4, "count", Holds::Fixed64),
    one(5, "sum", Holds::Double),
    one(6, "scale", Holds::Signed),
    one(7, "zeroCount", Holds::Fixed64),
    message(8, "positive", &BUCKETS),
    message(9, "negative", &BUCKETS),
    one(10, "flags", Holds::Short),
    messages(11, "exemplars", &EXEMPLAR),
    one(12, "min", Holds::Double),
    one(13, "max", Holds::Double),
    one(14, "zeroThreshold", Holds::Double),
]);
static BUCKETS: Message =
    Message::new(&[one(1, "offset", Holds::Signed), many(2, "bucketCounts", Holds::Long)]);
static SUMMARY_POINT: Message = Message::item(&[
    one(2, "startTimeUnixNano", Holds::Fixed64),
    one(3, "timeUnixNano", Holds::Fixed64),
    one(4, "count", Holds::Fixed64),
    one(5, "sum", Holds::Double),
    messages(6, "quantileValues", &QUANTILE),
    messages(7, "attributes", &PAIR),
    one(8, "flags", Holds::Short),
]);
static QUANTILE: Message = Message::new(&[one(1, "quantile", Holds::Double), one(2, "value", Holds::Double)]);
static EXEMPLAR: Message = Message::new(&[
    one(2, "timeUnixNano", Holds::Fixed64),
    one(3, "asDouble", Holds::Double),
    one(4, "spanId", Holds::Id(8)),
    one(5, "traceId", Holds::Id(16)),
    one(6, "asInt", Holds::SignedFixed64),
    messages(7, "filteredAttributes", &PAIR),
]);

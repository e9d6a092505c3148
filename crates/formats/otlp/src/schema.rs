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
    pub field_type: FieldType,
    /// Whether the field is repeated.
    pub repeated: bool,
}

/// The type of a field.
#[derive(Clone, Copy)]
pub enum FieldType {
    /// A string.
    Text,
    /// Bytes; in JSON, base64.
    Bytes,
    /// An ID that is empty or has the given length; in JSON, hexadecimal.
    Id(usize),
    /// A boolean.
    Bool,
    /// `uint32` or `int32`.
    Int32,
    /// `uint64` or `int64`; in JSON, a string.
    Int64,
    /// `sint32`.
    SInt32,
    /// An enum: the prefix of its JSON names, and the names in numeric order from 0.
    Enum(&'static str, &'static [&'static str]),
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

const fn singular(number: u32, name: &'static str, field_type: FieldType) -> Field {
    Field { number, name, field_type, repeated: false }
}

const fn repeated(number: u32, name: &'static str, field_type: FieldType) -> Field {
    Field { number, name, field_type, repeated: true }
}

const fn message(number: u32, name: &'static str, schema: &'static Message) -> Field {
    singular(number, name, FieldType::Message(schema))
}

const fn messages(number: u32, name: &'static str, schema: &'static Message) -> Field {
    repeated(number, name, FieldType::Message(schema))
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
pub(crate) fn nested(schema: &Message, number: u32) -> Option<&'static Message> {
    if let FieldType::Message(nested) = schema.field(number)?.field_type { Some(nested) } else { None }
}

static TRACES: Message = Message::new(&[messages(1, "resourceSpans", &RESOURCE_SPANS)]);
static METRICS: Message = Message::new(&[messages(1, "resourceMetrics", &RESOURCE_METRICS)]);
static LOGS: Message = Message::new(&[messages(1, "resourceLogs", &RESOURCE_LOGS)]);

static RESOURCE_SPANS: Message = Message::new(&[
    message(1, "resource", &RESOURCE),
    messages(2, "scopeSpans", &SCOPE_SPANS),
    singular(3, "schemaUrl", FieldType::Text),
]);
static RESOURCE_METRICS: Message = Message::new(&[
    message(1, "resource", &RESOURCE),
    messages(2, "scopeMetrics", &SCOPE_METRICS),
    singular(3, "schemaUrl", FieldType::Text),
]);
static RESOURCE_LOGS: Message = Message::new(&[
    message(1, "resource", &RESOURCE),
    messages(2, "scopeLogs", &SCOPE_LOGS),
    singular(3, "schemaUrl", FieldType::Text),
]);

static SCOPE_SPANS: Message = Message::new(&[
    message(1, "scope", &SCOPE),
    messages(2, "spans", &SPAN),
    singular(3, "schemaUrl", FieldType::Text),
]);
static SCOPE_METRICS: Message = Message::new(&[
    message(1, "scope", &SCOPE),
    messages(2, "metrics", &METRIC),
    singular(3, "schemaUrl", FieldType::Text),
]);
static SCOPE_LOGS: Message = Message::new(&[
    message(1, "scope", &SCOPE),
    messages(2, "logRecords", &LOG_RECORD),
    singular(3, "schemaUrl", FieldType::Text),
]);

/// The schema of `AnyValue`.
pub static VALUE: Message = Message::new(&[
    singular(1, "stringValue", FieldType::Text),
    singular(2, "boolValue", FieldType::Bool),
    singular(3, "intValue", FieldType::Int64),
    singular(4, "doubleValue", FieldType::Double),
    message(5, "arrayValue", &LIST),
    message(6, "kvlistValue", &MAP),
    singular(7, "bytesValue", FieldType::Bytes),
]);
static LIST: Message = Message::new(&[messages(1, "values", &VALUE)]);
static MAP: Message = Message::new(&[messages(1, "values", &KEY_VALUE)]);
pub(crate) static KEY_VALUE: Message =
    Message::new(&[singular(1, "key", FieldType::Text), message(2, "value", &VALUE)]);

static RESOURCE: Message = Message::new(&[
    messages(1, "attributes", &KEY_VALUE),
    singular(2, "droppedAttributesCount", FieldType::Int32),
    messages(3, "entityRefs", &ENTITY),
]);
static ENTITY: Message = Message::new(&[
    singular(1, "schemaUrl", FieldType::Text),
    singular(2, "type", FieldType::Text),
    repeated(3, "idKeys", FieldType::Text),
    repeated(4, "descriptionKeys", FieldType::Text),
]);
static SCOPE: Message = Message::new(&[
    singular(1, "name", FieldType::Text),
    singular(2, "version", FieldType::Text),
    messages(3, "attributes", &KEY_VALUE),
    singular(4, "droppedAttributesCount", FieldType::Int32),
]);

/// The span kinds in numeric order from 0.
pub const SPAN_KINDS: &[&str] = &["UNSPECIFIED", "INTERNAL", "SERVER", "CLIENT", "PRODUCER", "CONSUMER"];
/// The status codes in numeric order from 0.
pub const STATUS_CODES: &[&str] = &["UNSET", "OK", "ERROR"];
static SPAN: Message = Message::item(&[
    singular(1, "traceId", FieldType::Id(16)),
    singular(2, "spanId", FieldType::Id(8)),
    singular(3, "traceState", FieldType::Text),
    singular(4, "parentSpanId", FieldType::Id(8)),
    singular(5, "name", FieldType::Text),
    singular(6, "kind", FieldType::Enum("SPAN_KIND_", SPAN_KINDS)),
    singular(7, "startTimeUnixNano", FieldType::Fixed64),
    singular(8, "endTimeUnixNano", FieldType::Fixed64),
    messages(9, "attributes", &KEY_VALUE),
    singular(10, "droppedAttributesCount", FieldType::Int32),
    messages(11, "events", &EVENT),
    singular(12, "droppedEventsCount", FieldType::Int32),
    messages(13, "links", &LINK),
    singular(14, "droppedLinksCount", FieldType::Int32),
    message(15, "status", &STATUS),
    singular(16, "flags", FieldType::Fixed32),
]);
static EVENT: Message = Message::new(&[
    singular(1, "timeUnixNano", FieldType::Fixed64),
    singular(2, "name", FieldType::Text),
    messages(3, "attributes", &KEY_VALUE),
    singular(4, "droppedAttributesCount", FieldType::Int32),
]);
static LINK: Message = Message::new(&[
    singular(1, "traceId", FieldType::Id(16)),
    singular(2, "spanId", FieldType::Id(8)),
    singular(3, "traceState", FieldType::Text),
    messages(4, "attributes", &KEY_VALUE),
    singular(5, "droppedAttributesCount", FieldType::Int32),
    singular(6, "flags", FieldType::Fixed32),
]);
static STATUS: Message = Message::new(&[
    singular(2, "message", FieldType::Text),
    singular(3, "code", FieldType::Enum("STATUS_CODE_", STATUS_CODES)),
]);

/// The severity names in numeric order from 0.
#[rustfmt::skip]
pub const SEVERITIES: &[&str] = &[
    "UNSPECIFIED", "TRACE", "TRACE2", "TRACE3", "TRACE4", "DEBUG", "DEBUG2", "DEBUG3", "DEBUG4", "INFO", "INFO2", "INFO3",
    "INFO4", "WARN", "WARN2", "WARN3", "WARN4", "ERROR", "ERROR2", "ERROR3", "ERROR4", "FATAL", "FATAL2", "FATAL3", "FATAL4",
];
static LOG_RECORD: Message = Message::item(&[
    singular(1, "timeUnixNano", FieldType::Fixed64),
    singular(2, "severityNumber", FieldType::Enum("SEVERITY_NUMBER_", SEVERITIES)),
    singular(3, "severityText", FieldType::Text),
    message(5, "body", &VALUE),
    messages(6, "attributes", &KEY_VALUE),
    singular(7, "droppedAttributesCount", FieldType::Int32),
    singular(8, "flags", FieldType::Fixed32),
    singular(9, "traceId", FieldType::Id(16)),
    singular(10, "spanId", FieldType::Id(8)),
    singular(11, "observedTimeUnixNano", FieldType::Fixed64),
    singular(12, "eventName", FieldType::Text),
]);

/// The aggregation temporalities in numeric order from 0.
pub const TEMPORALITIES: &[&str] = &["UNSPECIFIED", "DELTA", "CUMULATIVE"];
const TEMPORALITY: FieldType = FieldType::Enum("AGGREGATION_TEMPORALITY_", TEMPORALITIES);
static METRIC: Message = Message::new(&[
    singular(1, "name", FieldType::Text),
    singular(2, "description", FieldType::Text),
    singular(3, "unit", FieldType::Text),
    message(5, "gauge", &GAUGE),
    message(7, "sum", &SUM),
    message(9, "histogram", &HISTOGRAM),
    message(10, "exponentialHistogram", &EXPONENTIAL),
    message(11, "summary", &SUMMARY),
    messages(12, "metadata", &KEY_VALUE),
]);
static GAUGE: Message = Message::new(&[messages(1, "dataPoints", &NUMBER)]);
static SUM: Message = Message::new(&[
    messages(1, "dataPoints", &NUMBER),
    singular(2, "aggregationTemporality", TEMPORALITY),
    singular(3, "isMonotonic", FieldType::Bool),
]);
static HISTOGRAM: Message = Message::new(&[
    messages(1, "dataPoints", &HISTOGRAM_POINT),
    singular(2, "aggregationTemporality", TEMPORALITY),
]);
static EXPONENTIAL: Message = Message::new(&[
    messages(1, "dataPoints", &EXPONENTIAL_POINT),
    singular(2, "aggregationTemporality", TEMPORALITY),
]);
static SUMMARY: Message = Message::new(&[messages(1, "dataPoints", &SUMMARY_POINT)]);
static NUMBER: Message = Message::item(&[
    singular(2, "startTimeUnixNano", FieldType::Fixed64),
    singular(3, "timeUnixNano", FieldType::Fixed64),
    singular(4, "asDouble", FieldType::Double),
    messages(5, "exemplars", &EXEMPLAR),
    singular(6, "asInt", FieldType::SignedFixed64),
    messages(7, "attributes", &KEY_VALUE),
    singular(8, "flags", FieldType::Int32),
]);
static HISTOGRAM_POINT: Message = Message::item(&[
    singular(2, "startTimeUnixNano", FieldType::Fixed64),
    singular(3, "timeUnixNano", FieldType::Fixed64),
    singular(4, "count", FieldType::Fixed64),
    singular(5, "sum", FieldType::Double),
    repeated(6, "bucketCounts", FieldType::Fixed64),
    repeated(7, "explicitBounds", FieldType::Double),
    messages(8, "exemplars", &EXEMPLAR),
    messages(9, "attributes", &KEY_VALUE),
    singular(10, "flags", FieldType::Int32),
    singular(11, "min", FieldType::Double),
    singular(12, "max", FieldType::Double),
]);
static EXPONENTIAL_POINT: Message = Message::item(&[
    messages(1, "attributes", &KEY_VALUE),
    singular(2, "startTimeUnixNano", FieldType::Fixed64),
    singular(3, "timeUnixNano", FieldType::Fixed64),
    singular(4, "count", FieldType::Fixed64),
    singular(5, "sum", FieldType::Double),
    singular(6, "scale", FieldType::SInt32),
    singular(7, "zeroCount", FieldType::Fixed64),
    message(8, "positive", &BUCKETS),
    message(9, "negative", &BUCKETS),
    singular(10, "flags", FieldType::Int32),
    messages(11, "exemplars", &EXEMPLAR),
    singular(12, "min", FieldType::Double),
    singular(13, "max", FieldType::Double),
    singular(14, "zeroThreshold", FieldType::Double),
]);
static BUCKETS: Message =
    Message::new(&[singular(1, "offset", FieldType::SInt32), repeated(2, "bucketCounts", FieldType::Int64)]);
static SUMMARY_POINT: Message = Message::item(&[
    singular(2, "startTimeUnixNano", FieldType::Fixed64),
    singular(3, "timeUnixNano", FieldType::Fixed64),
    singular(4, "count", FieldType::Fixed64),
    singular(5, "sum", FieldType::Double),
    messages(6, "quantileValues", &QUANTILE),
    messages(7, "attributes", &KEY_VALUE),
    singular(8, "flags", FieldType::Int32),
]);
static QUANTILE: Message =
    Message::new(&[singular(1, "quantile", FieldType::Double), singular(2, "value", FieldType::Double)]);
static EXEMPLAR: Message = Message::new(&[
    singular(2, "timeUnixNano", FieldType::Fixed64),
    singular(3, "asDouble", FieldType::Double),
    singular(4, "spanId", FieldType::Id(8)),
    singular(5, "traceId", FieldType::Id(16)),
    singular(6, "asInt", FieldType::SignedFixed64),
    messages(7, "filteredAttributes", &KEY_VALUE),
]);

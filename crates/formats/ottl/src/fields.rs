//! The paths of each context, and the fields of an entry that they refer to.

use std::borrow::Cow;

use otlp::{Attributes, AttributesMut, Entry};

use crate::points::Sign;

/// Path names without the context prefix, and how each is accessed.
pub(crate) type Fields = &'static [(&'static str, Access)];

type Get<T> = fn(&Entry<'_>) -> T;
type GetText = for<'a> fn(&Entry<'a>) -> Cow<'a, str>;
type GetId = for<'a> fn(&Entry<'a>) -> Cow<'a, [u8]>;
type Set<T> = fn(&mut Entry<'_>, T);
pub(crate) type GetAttributes = for<'e, 'a> fn(&'e Entry<'a>) -> Attributes<'e, 'a>;
pub(crate) type EditAttributes = for<'e, 'a> fn(&'e mut Entry<'a>) -> AttributesMut<'e, 'a>;

/// How a field is read and written.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Access {
    /// A string.
    Text(GetText, Set<String>),
    /// An unsigned integer. Larger values wrap.
    Unsigned(Get<u32>, Set<u32>),
    /// An enum value.
    Enum(Get<i32>, Set<i32>),
    /// A time in nanoseconds since the epoch.
    Nanos(Get<u64>, Set<u64>),
    /// A time.
    Time(Get<u64>, Set<u64>),
    /// An ID.
    Id(IdKind, GetId, Set<Vec<u8>>),
    /// An ID as a hexadecimal string.
    IdText(IdKind, GetId, Set<Vec<u8>>),
    /// Attributes.
    Attributes(GetAttributes, EditAttributes),
    /// The body of a log record.
    Body,
    /// The body of a log record as a string.
    BodyText,
    /// The span kind as a string.
    KindText(KindFormat),
    /// The flags of a span, which reject values that are out of range.
    SpanFlags,
    /// A field of the span's status.
    StatusCode,
    StatusMessage,
    /// Nested messages of a span, which can be counted or assigned from another record.
    Status,
    Events,
    Links,
    /// The trace state, or one of its members if the path has a key.
    TraceState,
    /// The event's index in its span.
    EventIndex,
    /// A field that depends on the metric's type.
    Metric(MetricField),
    Point(PointField),
    /// Metadata of the request.
    Request(crate::request::RequestField),
}

/// The type of an ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdKind {
    Trace,
    Span,
}

impl IdKind {
    /// Returns the length of an ID in bytes.
    pub(crate) const fn size(self) -> usize {
        match self {
            Self::Trace => 16,
            Self::Span => 8,
        }
    }
}

/// The spelling of a span kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KindFormat {
    /// As in `Server`.
    Short,
    /// As in `SPAN_KIND_SERVER`.
    Prefixed,
}

/// Fields of a metric's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MetricField {
    Type,
    Temporality,
    IsMonotonic,
    DataPoints,
}

/// Fields that only some types of data points have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PointField {
    Double,
    Int,
    Exemplars,
    Count,
    Sum,
    BucketCounts,
    ExplicitBounds,
    Scale,
    ZeroCount,
    /// The buckets of an exponential histogram, and their two fields.
    Buckets(Sign),
    Offset(Sign),
    ScaledCounts(Sign),
    Quantiles,
}

/// Builds an [`Access`] from one message of the entry and the getter and setter of one of its fields.
macro_rules! access {
    (Attributes, $message:ident.$get:ident, $edit:ident) => {
        Access::Attributes(|entry| entry.$message.$get(), |entry| entry.$message.$edit())
    };
    (Enum, $message:ident.$get:ident, $set:ident) => {
        Access::Enum(|entry| entry.$message.$get().into(), |entry, value| entry.$message.$set(value.into()))
    };
    ($variant:ident $(($id:ident))?, $message:ident.$get:ident, $set:ident) => {
        Access::$variant(
            $(IdKind::$id,)?
            |entry| entry.$message.$get(),
            |entry, value| entry.$message.$set(value),
        )
    };
}

pub(crate) const METRIC_TYPES: [&str; 6] =
    ["NONE", "GAUGE", "SUM", "HISTOGRAM", "EXPONENTIAL_HISTOGRAM", "SUMMARY"];

pub(crate) const RESOURCE: Fields = &[
    ("attributes", access!(Attributes, resource.attributes, attributes_mut)),
    (
        "dropped_attributes_count",
        access!(Unsigned, resource.dropped_attributes_count, set_dropped_attributes_count),
    ),
    ("schema_url", access!(Text, resource.schema_url, set_schema_url)),
];

pub(crate) const SCOPE: Fields = &[
    ("name", access!(Text, scope.name, set_name)),
    ("version", access!(Text, scope.version, set_version)),
    ("attributes", access!(Attributes, scope.attributes, attributes_mut)),
    (
        "dropped_attributes_count",
        access!(Unsigned, scope.dropped_attributes_count, set_dropped_attributes_count),
    ),
    ("schema_url", access!(Text, scope.schema_url, set_schema_url)),
];

pub(crate) const SPAN: Fields = &[
    ("attributes", access!(Attributes, span.attributes, attributes_mut)),
    ("name", access!(Text, span.name, set_name)),
    ("kind", access!(Enum, span.kind, set_kind)),
    ("kind.string", Access::KindText(KindFormat::Short)),
    ("kind.deprecated_string", Access::KindText(KindFormat::Prefixed)),
    ("status", Access::Status),
    ("status.code", Access::StatusCode),
    ("status.message", Access::StatusMessage),
    ("trace_id", access!(Id(Trace), span.trace_id, set_trace_id)),
    ("trace_id.string", access!(IdText(Trace), span.trace_id, set_trace_id)),
    ("span_id", access!(Id(Span), span.span_id, set_span_id)),
    ("span_id.string", access!(IdText(Span), span.span_id, set_span_id)),
    ("parent_span_id", access!(Id(Span), span.parent_span_id, set_parent_span_id)),
    ("parent_span_id.string", access!(IdText(Span), span.parent_span_id, set_parent_span_id)),
    ("trace_state", Access::TraceState),
    ("start_time_unix_nano", access!(Nanos, span.start_time, set_start_time)),
    ("end_time_unix_nano", access!(Nanos, span.end_time, set_end_time)),
    ("start_time", access!(Time, span.start_time, set_start_time)),
    ("end_time", access!(Time, span.end_time, set_end_time)),
    (
        "dropped_attributes_count",
        access!(Unsigned, span.dropped_attributes_count, set_dropped_attributes_count),
    ),
    ("events", Access::Events),
    ("dropped_events_count", access!(Unsigned, span.dropped_events_count, set_dropped_events_count)),
    ("links", Access::Links),
    ("dropped_links_count", access!(Unsigned, span.dropped_links_count, set_dropped_links_count)),
    ("flags", Access::SpanFlags),
];

pub(crate) const SPAN_EVENT: Fields = &[
    ("attributes", access!(Attributes, event.attributes, attributes_mut)),
    ("name", access!(Text, event.name, set_name)),
    ("time_unix_nano", access!(Nanos, event.time, set_time)),
    ("time", access!(Time, event.time, set_time)),
    (
        "dropped_attributes_count",
        access!(Unsigned, event.dropped_attributes_count, set_dropped_attributes_count),
    ),
    ("event_index", Access::EventIndex),
];

pub(crate) const LOG: Fields = &[
    ("attributes", access!(Attributes, record.attributes, attributes_mut)),
    ("body", Access::Body),
    ("body.string", Access::BodyText),
    ("severity_number", access!(Enum, record.severity, set_severity)),
    ("severity_text", access!(Text, record.severity_text, set_severity_text)),
    ("time_unix_nano", access!(Nanos, record.time, set_time)),
    ("observed_time_unix_nano", access!(Nanos, record.observed_time, set_observed_time)),
    ("time", access!(Time, record.time, set_time)),
    ("observed_time", access!(Time, record.observed_time, set_observed_time)),
    (
        "dropped_attributes_count",
        access!(Unsigned, record.dropped_attributes_count, set_dropped_attributes_count),
    ),
    ("flags", access!(Unsigned, record.flags, set_flags)),
    ("trace_id", access!(Id(Trace), record.trace_id, set_trace_id)),
    ("trace_id.string", access!(IdText(Trace), record.trace_id, set_trace_id)),
    ("span_id", access!(Id(Span), record.span_id, set_span_id)),
    ("span_id.string", access!(IdText(Span), record.span_id, set_span_id)),
    ("event_name", access!(Text, record.event_name, set_event_name)),
];

pub(crate) const METRIC: Fields = &[
    ("name", access!(Text, metric.name, set_name)),
    ("description", access!(Text, metric.description, set_description)),
    ("unit", access!(Text, metric.unit, set_unit)),
    ("type", Access::Metric(MetricField::Type)),
    ("aggregation_temporality", Access::Metric(MetricField::Temporality)),
    ("is_monotonic", Access::Metric(MetricField::IsMonotonic)),
    ("data_points", Access::Metric(MetricField::DataPoints)),
    ("metadata", access!(Attributes, metric.metadata, metadata_mut)),
];

pub(crate) const DATA_POINT: Fields = &[
    ("attributes", access!(Attributes, point.attributes, attributes_mut)),
    ("value_double", Access::Point(PointField::Double)),
    ("value_int", Access::Point(PointField::Int)),
    ("start_time_unix_nano", access!(Nanos, point.start_time, set_start_time)),
    ("time_unix_nano", access!(Nanos, point.time, set_time)),
    ("start_time", access!(Time, point.start_time, set_start_time)),
    ("time", access!(Time, point.time, set_time)),
    ("exemplars", Access::Point(PointField::Exemplars)),
    ("flags", access!(Unsigned, point.flags, set_flags)),
    ("count", Access::Point(PointField::Count)),
    ("sum", Access::Point(PointField::Sum)),
    ("bucket_counts", Access::Point(PointField::BucketCounts)),
    ("explicit_bounds", Access::Point(PointField::ExplicitBounds)),
    ("scale", Access::Point(PointField::Scale)),
    ("zero_count", Access::Point(PointField::ZeroCount)),
    ("positive", Access::Point(PointField::Buckets(Sign::Positive))),
    ("positive.offset", Access::Point(PointField::Offset(Sign::Positive))),
    ("positive.bucket_counts", Access::Point(PointField::ScaledCounts(Sign::Positive))),
    ("negative", Access::Point(PointField::Buckets(Sign::Negative))),
    ("negative.offset", Access::Point(PointField::Offset(Sign::Negative))),
    ("negative.bucket_counts", Access::Point(PointField::ScaledCounts(Sign::Negative))),
    ("quantile_values", Access::Point(PointField::Quantiles)),
];

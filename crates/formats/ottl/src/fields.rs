//! The paths of each context, with their OTLP field numbers.

/// Path names without the context prefix, and how each is accessed.
pub(crate) type Fields = &'static [(&'static str, Access)];

/// How a field is read and written. The numbers are field numbers in the containing message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// A string.
    Text(u32),
    /// An unsigned integer.
    Count(u32),
    /// An enum value.
    Enum(u32),
    /// 32-bit flags. The `bool` is whether out-of-range values are rejected.
    Flags(u32, bool),
    /// A time in nanoseconds since the epoch.
    Nanos(u32),
    /// A time.
    Time(u32),
    /// An ID with the given length in bytes.
    Id(u32, usize),
    /// An ID as a hexadecimal string.
    IdText(u32, usize),
    /// Attributes.
    Attributes(u32),
    /// An `AnyValue`.
    Value(u32),
    /// An `AnyValue` as a string.
    ValueText(u32),
    /// The span kind as a string. If the `bool` is true, the form is `SPAN_KIND_SERVER` instead of `Server`.
    KindText(bool),
    /// A field of the span's status.
    StatusCode,
    StatusMessage,
    /// Nested messages, which can be counted or assigned from another record.
    Messages(u32),
    /// The trace state, or one of its members if the path has a key.
    TraceState,
    /// The event's index in its span.
    EventIndex,
    /// A field that depends on the metric's type.
    Metric(MetricField),
    Point(PointField),
    /// The schema URL of a resource or scope.
    SchemaUrl,
    /// Metadata of the request.
    Request(crate::request::RequestField),
}

/// Fields of a metric's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MetricField {
    Type,
    Temporality,
    IsMonotonic,
    DataPoints,
}

/// Fields of a data point whose field numbers depend on the type of the point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PointField {
    Attributes,
    Double,
    Int,
    Exemplars,
    Flags,
    Count,
    Sum,
    BucketCounts,
    ExplicitBounds,
    Scale,
    ZeroCount,
    /// The buckets of an exponential histogram. The `bool` is true for the positive range.
    Buckets(bool),
    Offset(bool),
    ScaledCounts(bool),
    Quantiles,
}

/// The span kinds in numeric order.
pub(crate) const SPAN_KINDS: [&str; 6] =
    ["UNSPECIFIED", "INTERNAL", "SERVER", "CLIENT", "PRODUCER", "CONSUMER"];
pub(crate) const METRIC_TYPES: [&str; 6] =
    ["NONE", "GAUGE", "SUM", "HISTOGRAM", "EXPONENTIAL_HISTOGRAM", "SUMMARY"];

pub(crate) const RESOURCE: Fields = &[
    ("attributes", Access::Attributes(1)),
    ("dropped_attributes_count", Access::Count(2)),
    ("schema_url", Access::SchemaUrl),
];

pub(crate) const SCOPE: Fields = &[
    ("name", Access::Text(1)),
    ("version", Access::Text(2)),
    ("attributes", Access::Attributes(3)),
    ("dropped_attributes_count", Access::Count(4)),
    ("schema_url", Access::SchemaUrl),
];

pub(crate) const SPAN: Fields = &[
    ("attributes", Access::Attributes(9)),
    ("name", Access::Text(5)),
    ("kind", Access::Enum(6)),
    ("kind.string", Access::KindText(false)),
    ("kind.deprecated_string", Access::KindText(true)),
    ("status", Access::Messages(15)),
    ("status.code", Access::StatusCode),
    ("status.message", Access::StatusMessage),
    ("trace_id", Access::Id(1, 16)),
    ("trace_id.string", Access::IdText(1, 16)),
    ("span_id", Access::Id(2, 8)),
    ("span_id.string", Access::IdText(2, 8)),
    ("parent_span_id", Access::Id(4, 8)),
    ("parent_span_id.string", Access::IdText(4, 8)),
    ("trace_state", Access::TraceState),
    ("start_time_unix_nano", Access::Nanos(7)),
    ("end_time_unix_nano", Access::Nanos(8)),
    ("start_time", Access::Time(7)),
    ("end_time", Access::Time(8)),
    ("dropped_attributes_count", Access::Count(10)),
    ("events", Access::Messages(11)),
    ("dropped_events_count", Access::Count(12)),
    ("links", Access::Messages(13)),
    ("dropped_links_count", Access::Count(14)),
    ("flags", Access::Flags(16, true)),
];

pub(crate) const SPAN_EVENT: Fields = &[
    ("attributes", Access::Attributes(3)),
    ("name", Access::Text(2)),
    ("time_unix_nano", Access::Nanos(1)),
    ("time", Access::Time(1)),
    ("dropped_attributes_count", Access::Count(4)),
    ("event_index", Access::EventIndex),
];

pub(crate) const LOG: Fields = &[
    ("attributes", Access::Attributes(6)),
    ("body", Access::Value(5)),
    ("body.string", Access::ValueText(5)),
    ("severity_number", Access::Enum(2)),
    ("severity_text", Access::Text(3)),
    ("time_unix_nano", Access::Nanos(1)),
    ("observed_time_unix_nano", Access::Nanos(11)),
    ("time", Access::Time(1)),
    ("observed_time", Access::Time(11)),
    ("dropped_attributes_count", Access::Count(7)),
    ("flags", Access::Flags(8, false)),
    ("trace_id", Access::Id(9, 16)),
    ("trace_id.string", Access::IdText(9, 16)),
    ("span_id", Access::Id(10, 8)),
    ("span_id.string", Access::IdText(10, 8)),
    ("event_name", Access::Text(12)),
];

pub(crate) const METRIC: Fields = &[
    ("name", Access::Text(1)),
    ("description", Access::Text(2)),
    ("unit", Access::Text(3)),
    ("type", Access::Metric(MetricField::Type)),
    ("aggregation_temporality", Access::Metric(MetricField::Temporality)),
    ("is_monotonic", Access::Metric(MetricField::IsMonotonic)),
    ("data_points", Access::Metric(MetricField::DataPoints)),
    ("metadata", Access::Attributes(12)),
];

pub(crate) const DATA_POINT: Fields = &[
    ("attributes", Access::Point(PointField::Attributes)),
    ("value_double", Access::Point(PointField::Double)),
    ("value_int", Access::Point(PointField::Int)),
    ("start_time_unix_nano", Access::Nanos(2)),
    ("time_unix_nano", Access::Nanos(3)),
    ("start_time", Access::Time(2)),
    ("time", Access::Time(3)),
    ("exemplars", Access::Point(PointField::Exemplars)),
    ("flags", Access::Point(PointField::Flags)),
    ("count", Access::Point(PointField::Count)),
    ("sum", Access::Point(PointField::Sum)),
    ("bucket_counts", Access::Point(PointField::BucketCounts)),
    ("explicit_bounds", Access::Point(PointField::ExplicitBounds)),
    ("scale", Access::Point(PointField::Scale)),
    ("zero_count", Access::Point(PointField::ZeroCount)),
    ("positive", Access::Point(PointField::Buckets(true))),
    ("positive.offset", Access::Point(PointField::Offset(true))),
    ("positive.bucket_counts", Access::Point(PointField::ScaledCounts(true))),
    ("negative", Access::Point(PointField::Buckets(false))),
    ("negative.offset", Access::Point(PointField::Offset(false))),
    ("negative.bucket_counts", Access::Point(PointField::ScaledCounts(false))),
    ("quantile_values", Access::Point(PointField::Quantiles)),
];

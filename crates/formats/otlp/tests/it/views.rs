//! Compares every field of the views and writers with the types that `prost` generates from `otlp.proto`.
//!
//! Each case encodes a message with only one field, so a wrong number or wire type changes the bytes.

use otlp::encode::{EncodedAttributes, Number};
use otlp::*;
use prost::Message as _;
use proto::opentelemetry as pb;
use proto::opentelemetry::any_value::Value as Any;
use proto::opentelemetry::metric::Data;

const ID: &[u8] = &[1, 2, 3, 4, 5, 6, 7, 8];

/// Builds a `prost` message with only the given fields.
macro_rules! only {
    ($message:ident { $($field:ident: $value:expr),+ }) => {{
        let mut message = pb::$message::default();
        $(message.$field = $value;)+
        message
    }};
}

/// Checks the getter, the setter and the writer of fields. A field has the form
/// `prost field = prost value => getter, setter = value`, followed by `as Some` if it is optional.
macro_rules! check_fields {
    ($message:ident, $view:ident, $writer:ident;
        $($field:ident = $oracle:expr => $get:ident, $set:ident = $value:expr $(, as $wrap:ident)?;)+) => {$(
        let expected = only!($message { $field: $oracle }).encode_to_vec();
        let name = concat!(stringify!($view), "::", stringify!($get));
        let value = $value;
        $(let value = $wrap(value);)?

        assert_eq!($view::new(&expected).$get(), value, "{name}");

        let mut edited = $view::default();
        edited.$set(value);
        assert_eq!(edited.encode().into_vec(), expected, "{name}");

        assert_eq!(written(|out| $writer::new(out).$get($value)), expected, "{name}");
    )+};
}

/// Checks all access to a field of attributes.
macro_rules! check_attributes {
    ($message:ident.$field:ident, $view:ident, $writer:ident, $get_mut:ident) => {
        let expected = only!($message { $field: vec![pair()] }).encode_to_vec();
        let value = Value::Int(1);

        let view = $view::new(&expected);
        assert_eq!(view.$field().to_vec(), [("k".into(), value.clone())]);
        assert_eq!(view.$field().encoded().collect::<Vec<_>>(), [pair().encode_to_vec()]);

        let mut edited = $view::default();
        edited.$get_mut().set("k", &value);
        assert_eq!(edited.encode().into_vec(), expected);

        let mut encoded = EncodedAttributes::default();
        encoded.push("k", &value);
        assert_eq!(written(|out| $writer::new(out).attribute("k", &value)), expected);
        assert_eq!(written(|out| $writer::new(out).attribute_with("k", |any| any.value(&value))), expected);
        assert_eq!(written(|out| $writer::new(out).encoded_attributes(&encoded)), expected);
    };
}

/// Checks all access to a field of nested messages. `$read` returns the bytes of the first one.
macro_rules! check_nested {
    ($message:ident.$field:ident = $nested:expr, $view:ident, $writer:ident;
        $read:expr, $get_encoded:ident, $set:ident, $add:ident) => {
        let nested = $nested.encode_to_vec();
        let expected = only!($message { $field: Some($nested).into_field() }).encode_to_vec();

        let view = $view::new(&expected);
        let read: fn(&$view<'_>) -> Vec<u8> = $read;
        assert_eq!(read(&view), nested);

        let mut edited = $view::default();
        edited.$set(view.$get_encoded());
        assert_eq!(edited.encode().into_vec(), expected);

        assert_eq!(written(|out| $writer::new(out).$add(|fields| fields.append(&nested))), expected);
    };
}

/// Converts a message to the type of a singular or a repeated `prost` field.
trait IntoField<F> {
    fn into_field(self) -> F;
}

impl<M> IntoField<Option<M>> for Option<M> {
    fn into_field(self) -> Self {
        self
    }
}

impl<M> IntoField<Vec<M>> for Option<M> {
    fn into_field(self) -> Vec<M> {
        self.into_iter().collect()
    }
}

fn written(write: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    write(&mut out);
    out
}

fn any(value: Any) -> pb::AnyValue {
    pb::AnyValue { value: Some(value) }
}

fn pair() -> pb::KeyValue {
    pb::KeyValue { key: "k".to_owned(), value: Some(any(Any::IntValue(1))) }
}

#[test]
fn resources_and_scopes_match_prost() {
    check_fields! { Resource, Resource, ResourceWriter;
        dropped_attributes_count = 7 => dropped_attributes_count, set_dropped_attributes_count = 7;
    }
    check_attributes!(Resource.attributes, Resource, ResourceWriter, attributes_mut);

    check_fields! { Scope, Scope, ScopeWriter;
        name = "a".into() => name, set_name = "a";
        version = "a".into() => version, set_version = "a";
        dropped_attributes_count = 7 => dropped_attributes_count, set_dropped_attributes_count = 7;
    }
    check_attributes!(Scope.attributes, Scope, ScopeWriter, attributes_mut);
}

#[test]
fn spans_match_prost() {
    check_fields! { Span, Span, SpanWriter;
        trace_id = ID.into() => trace_id, set_trace_id = ID;
        span_id = ID.into() => span_id, set_span_id = ID;
        trace_state = "a".into() => trace_state, set_trace_state = "a";
        parent_span_id = ID.into() => parent_span_id, set_parent_span_id = ID;
        name = "a".into() => name, set_name = "a";
        kind = 3 => kind, set_kind = SpanKind::CLIENT;
        kind = -1 => kind, set_kind = SpanKind::from(-1);
        start_time_unix_nano = 7 => start_time, set_start_time = 7;
        end_time_unix_nano = 7 => end_time, set_end_time = 7;
        dropped_attributes_count = 7 => dropped_attributes_count, set_dropped_attributes_count = 7;
        dropped_events_count = 7 => dropped_events_count, set_dropped_events_count = 7;
        dropped_links_count = 7 => dropped_links_count, set_dropped_links_count = 7;
        flags = 7 => flags, set_flags = 7;
    }
    check_attributes!(Span.attributes, Span, SpanWriter, attributes_mut);
    check_nested! { Span.events = only!(Event { time_unix_nano: 7 }), Span, SpanWriter;
        |span| span.events().next().unwrap().content().into(), encoded_events, set_events, event
    }
    check_nested! { Span.links = only!(Link { flags: 7 }), Span, SpanWriter;
        |span| span.links().next().unwrap().content().into(), encoded_links, set_links, link
    }
    check_nested! { Span.status = only!(Status { code: 1 }), Span, SpanWriter;
        |span| span.status().content().into(), encoded_status, set_status, status
    }
}

#[test]
fn events_links_and_statuses_match_prost() {
    check_fields! { Event, SpanEvent, SpanEventWriter;
        time_unix_nano = 7 => time, set_time = 7;
        name = "a".into() => name, set_name = "a";
        dropped_attributes_count = 7 => dropped_attributes_count, set_dropped_attributes_count = 7;
    }
    check_attributes!(Event.attributes, SpanEvent, SpanEventWriter, attributes_mut);

    check_fields! { Link, SpanLink, SpanLinkWriter;
        trace_id = ID.into() => trace_id, set_trace_id = ID;
        span_id = ID.into() => span_id, set_span_id = ID;
        trace_state = "a".into() => trace_state, set_trace_state = "a";
        dropped_attributes_count = 7 => dropped_attributes_count, set_dropped_attributes_count = 7;
        flags = 7 => flags, set_flags = 7;
    }
    check_attributes!(Link.attributes, SpanLink, SpanLinkWriter, attributes_mut);

    check_fields! { Status, Status, StatusWriter;
        message = "a".into() => message, set_message = "a";
        code = 2 => code, set_code = StatusCode::ERROR;
    }
}

#[test]
fn log_records_match_prost() {
    check_fields! { LogRecord, LogRecord, LogRecordWriter;
        time_unix_nano = 7 => time, set_time = 7;
        severity_number = 9 => severity, set_severity = Severity::INFO;
        severity_text = "a".into() => severity_text, set_severity_text = "a";
        dropped_attributes_count = 7 => dropped_attributes_count, set_dropped_attributes_count = 7;
        flags = 7 => flags, set_flags = 7;
        trace_id = ID.into() => trace_id, set_trace_id = ID;
        span_id = ID.into() => span_id, set_span_id = ID;
        observed_time_unix_nano = 7 => observed_time, set_observed_time = 7;
        event_name = "a".into() => event_name, set_event_name = "a";
    }
    check_attributes!(LogRecord.attributes, LogRecord, LogRecordWriter, attributes_mut);
}

#[test]
fn nested_bodies_match_prost() {
    let map = any(Any::KvlistValue(pb::KeyValueList { values: vec![pair()] }));
    let list = any(Any::ArrayValue(pb::ArrayValue { values: vec![map] }));
    let expected = only!(LogRecord { body: Some(list) }).encode_to_vec();
    let body = Value::List(vec![Value::Map(vec![("k".into(), Value::Int(1))])]);

    assert_eq!(LogRecord::new(&expected).body().as_ref(), Some(&body));

    let mut edited = LogRecord::default();
    edited.set_body(&body);
    assert_eq!(edited.encode().into_vec(), expected);

    let write_map = |item: &mut ValueWriter<'_>| item.map(|map| map.pair("k", |any| any.value(&1.into())));
    let write_list = |body: &mut ValueWriter<'_>| body.list(|list| list.item(write_map));
    assert_eq!(written(|out| LogRecordWriter::new(out).body(&body)), expected);
    assert_eq!(written(|out| LogRecordWriter::new(out).body_with(write_list)), expected);
}

#[test]
fn metrics_match_prost() {
    check_fields! { Metric, Metric, MetricWriter;
        name = "a".into() => name, set_name = "a";
        description = "a".into() => description, set_description = "a";
        unit = "a".into() => unit, set_unit = "a";
    }
    check_attributes!(Metric.metadata, Metric, MetricWriter, metadata_mut);
}

#[test]
fn metric_data_matches_prost() {
    let numbers = vec![only!(NumberDataPoint { flags: 1 })];
    let histograms = vec![only!(HistogramDataPoint { flags: 1 })];
    let exponentials = vec![only!(ExponentialHistogramDataPoint { flags: 1 })];
    let sum = pb::Sum { data_points: numbers.clone(), aggregation_temporality: 1, is_monotonic: true };
    let histogram = pb::Histogram { data_points: histograms, aggregation_temporality: 1 };
    let exponential = pb::ExponentialHistogram { data_points: exponentials, aggregation_temporality: 1 };
    let summary = pb::Summary { data_points: vec![only!(SummaryDataPoint { flags: 1 })] };

    for (kind, oracle) in [
        (MetricKind::Gauge, Data::Gauge(pb::Gauge { data_points: numbers })),
        (MetricKind::Sum, Data::Sum(sum)),
        (MetricKind::Histogram, Data::Histogram(histogram)),
        (MetricKind::Exponential, Data::ExponentialHistogram(exponential)),
        (MetricKind::Summary, Data::Summary(summary)),
    ] {
        let expected = only!(Metric { data: Some(oracle) }).encode_to_vec();
        let is_sum = kind == MetricKind::Sum;
        let temporality = if kind.has_temporality() { Temporality::DELTA } else { Temporality::UNSPECIFIED };

        let points = Metric::new(&expected).points().unwrap();
        assert_eq!((points.shape, points.temporality, points.is_monotonic), (kind, temporality, is_sum));
        assert!(points.iter().next().unwrap().has_no_recorded_value());

        let data = Metric::new(&expected).data().unwrap();
        assert_eq!((data.kind(), data.temporality(), data.is_monotonic()), (kind, temporality, is_sum));
        assert!(data.points().next().unwrap().has_no_recorded_value());

        let mut copy = MetricData::empty(kind);
        copy.set_monotonic(is_sum);
        copy.set_temporality(temporality);
        copy.set_points(data.encoded_points());
        let mut edited = Metric::default();
        edited.set_data(&MetricData::empty(MetricKind::Gauge));
        edited.set_data(&copy);
        assert_eq!(edited.encode().into_vec(), expected);

        assert_eq!(written(|out| MetricWriter::new(out).data(kind, |data| write_data(kind, data))), expected);
    }
}

fn write_data(kind: MetricKind, data: &mut MetricDataWriter<'_>) {
    match kind {
        MetricKind::Gauge | MetricKind::Sum => data.number_point(|point| point.flags(1)),
        MetricKind::Histogram => data.histogram_point(|point| point.flags(1)),
        MetricKind::Exponential => data.exponential_point(|point| point.flags(1)),
        MetricKind::Summary => data.summary_point(|point| point.flags(1)),
    }
    if kind.has_temporality() {
        data.temporality(Temporality::DELTA);
    }
    if kind == MetricKind::Sum {
        data.monotonic();
    }
}

#[test]
fn number_points_match_prost() {
    use pb::number_data_point::Value::{AsDouble, AsInt};

    check_fields! { NumberDataPoint, NumberPoint, NumberPointWriter;
        start_time_unix_nano = 7 => start_time, set_start_time = 7;
        time_unix_nano = 7 => time, set_time = 7;
        value = Some(AsDouble(0.0)) => as_double, set_as_double = 0.0, as Some;
        value = Some(AsInt(-7)) => as_int, set_as_int = -7, as Some;
        flags = 7 => flags, set_flags = 7;
    }
    check_attributes!(NumberDataPoint.attributes, NumberPoint, NumberPointWriter, attributes_mut);
    check_nested! { NumberDataPoint.exemplars = exemplar(), NumberPoint, NumberPointWriter;
        |point| point.exemplars().next().unwrap().content().into(), encoded_exemplars, set_exemplars, exemplar
    }

    let mut point = NumberPoint::default();
    point.set_value(Number::Double(0.5));
    point.set_value(Number::Int(0));
    assert_eq!(point.value(), Some(Number::Int(0)));
    assert_eq!(point.encode().into_vec(), only!(NumberDataPoint { value: Some(AsInt(0)) }).encode_to_vec());
}

fn exemplar() -> pb::Exemplar {
    only!(Exemplar { time_unix_nano: 7 })
}

#[test]
fn exemplars_match_prost() {
    check_fields! { Exemplar, Exemplar, ExemplarWriter;
        time_unix_nano = 7 => time, set_time = 7;
        as_double = 0.5 => as_double, set_as_double = 0.5, as Some;
        as_int = -7 => as_int, set_as_int = -7, as Some;
        span_id = ID.into() => span_id, set_span_id = ID;
        trace_id = ID.into() => trace_id, set_trace_id = ID;
    }
    check_attributes!(Exemplar.filtered_attributes, Exemplar, ExemplarWriter, filtered_attributes_mut);
}

#[test]
fn histogram_points_match_prost() {
    check_fields! { HistogramDataPoint, HistogramPoint, HistogramPointWriter;
        start_time_unix_nano = 7 => start_time, set_start_time = 7;
        time_unix_nano = 7 => time, set_time = 7;
        count = 7 => count, set_count = 7;
        sum = Some(0.0) => sum, set_sum = 0.0, as Some;
        bucket_counts = vec![0, 300] => bucket_counts, set_bucket_counts = [0, 300];
        explicit_bounds = vec![0.0, 0.5] => explicit_bounds, set_explicit_bounds = [0.0, 0.5];
        flags = 7 => flags, set_flags = 7;
        min = Some(0.5) => min, set_min = 0.5, as Some;
        max = Some(0.5) => max, set_max = 0.5, as Some;
    }
    check_attributes!(HistogramDataPoint.attributes, HistogramPoint, HistogramPointWriter, attributes_mut);
    check_nested! { HistogramDataPoint.exemplars = exemplar(), HistogramPoint, HistogramPointWriter;
        |point| point.exemplars().next().unwrap().content().into(), encoded_exemplars, set_exemplars, exemplar
    }
}

#[test]
fn exponential_points_match_prost() {
    use {ExponentialPoint as Point, ExponentialPointWriter as Writer};

    check_fields! { ExponentialHistogramDataPoint, Point, Writer;
        start_time_unix_nano = 7 => start_time, set_start_time = 7;
        time_unix_nano = 7 => time, set_time = 7;
        count = 7 => count, set_count = 7;
        sum = Some(0.0) => sum, set_sum = 0.0, as Some;
        scale = -7 => scale, set_scale = -7;
        zero_count = 7 => zero_count, set_zero_count = 7;
        flags = 7 => flags, set_flags = 7;
        min = Some(0.5) => min, set_min = 0.5, as Some;
        max = Some(0.5) => max, set_max = 0.5, as Some;
        zero_threshold = 0.5 => zero_threshold, set_zero_threshold = 0.5;
    }
    check_attributes!(ExponentialHistogramDataPoint.attributes, Point, Writer, attributes_mut);
    check_nested! { ExponentialHistogramDataPoint.exemplars = exemplar(), Point, Writer;
        |point| point.exemplars().next().unwrap().content().into(), encoded_exemplars, set_exemplars, exemplar
    }
    check_nested! { ExponentialHistogramDataPoint.positive = only!(Buckets { offset: 7 }), Point, Writer;
        |point| point.positive().content().into(), encoded_positive, set_positive, positive
    }
    check_nested! { ExponentialHistogramDataPoint.negative = only!(Buckets { offset: 7 }), Point, Writer;
        |point| point.negative().content().into(), encoded_negative, set_negative, negative
    }

    check_fields! { Buckets, Buckets, BucketsWriter;
        offset = -7 => offset, set_offset = -7;
        bucket_counts = vec![0, 300] => bucket_counts, set_bucket_counts = [0, 300];
    }
}

#[test]
fn summary_points_match_prost() {
    check_fields! { SummaryDataPoint, SummaryPoint, SummaryPointWriter;
        start_time_unix_nano = 7 => start_time, set_start_time = 7;
        time_unix_nano = 7 => time, set_time = 7;
        count = 7 => count, set_count = 7;
        sum = 0.5 => sum, set_sum = 0.5, as Some;
        flags = 7 => flags, set_flags = 7;
    }
    check_attributes!(SummaryDataPoint.attributes, SummaryPoint, SummaryPointWriter, attributes_mut);
    check_nested! {
        SummaryDataPoint.quantile_values = only!(ValueAtQuantile { value: 0.5 }),
        SummaryPoint, SummaryPointWriter;
        |point| point.quantiles().next().unwrap().content().into(), encoded_quantiles, set_quantiles, quantile
    }

    check_fields! { ValueAtQuantile, Quantile, QuantileWriter;
        quantile = 0.5 => quantile, set_quantile = 0.5;
        value = 0.5 => value, set_value = 0.5, as Some;
    }
}

#[test]
fn requests_match_prost() {
    let resource = only!(Resource { dropped_attributes_count: 7 });
    let scope = only!(Scope { name: "a".into() });
    let span = only!(Span { name: "b".into() });
    let spans = pb::ScopeSpans { scope: Some(scope), spans: vec![span], schema_url: "s".into() };
    let group =
        pb::ResourceSpans { resource: Some(resource), scope_spans: vec![spans], schema_url: "r".into() };
    let expected = pb::Traces { resource_spans: vec![group] }.encode_to_vec();

    let telemetry = Telemetry::validate(Kind::Traces, expected.clone().into()).unwrap();
    let resource_group = telemetry.resources().next().unwrap();
    let resource = resource_group.resource();
    let scope = telemetry.scopes().next().unwrap().scope();
    let span = telemetry.spans().next().unwrap();
    assert_eq!([resource.schema_url(), scope.schema_url(), scope.name(), span.name()], ["r", "s", "a", "b"]);

    let mut nested = Vec::new();
    RequestWriter::new(&mut nested).resource_group(|group| {
        group.resource(|writer| writer.copy(&resource));
        group.scope_group(|group| {
            group.scope(|writer| writer.copy(&scope));
            group.span(|writer| writer.copy(&span));
            group.schema_url("s");
        });
        group.schema_url("r");
    });
    assert_eq!(nested, expected);

    let scope_group = written(|out| {
        let mut group = ScopeGroupWriter::new(out);
        group.encoded_scope(scope.content());
        group.encoded_item(span.content());
        group.schema_url("s");
    });
    let group = written(|out| {
        let mut group = ResourceGroupWriter::new(out);
        group.encoded_resource(resource.content());
        group.encoded_scope_group(&scope_group);
        group.schema_url("r");
    });
    assert_eq!(group, resource_group.content());
    assert_eq!(written(|out| RequestWriter::new(out).encoded_resource_group(&group)), expected);

    let logs = only!(ScopeLogs { log_records: vec![pb::LogRecord::default()] });
    assert_eq!(written(|out| ScopeGroupWriter::new(out).log_record(|_| {})), logs.encode_to_vec());
    let metrics = only!(ScopeMetrics { metrics: vec![pb::Metric::default()] });
    assert_eq!(written(|out| ScopeGroupWriter::new(out).metric(|_| {})), metrics.encode_to_vec());
}

#[test]
fn responses_match_prost() {
    let oracle = pb::PartialSuccess { rejected: 2, error_message: "why".to_owned() };
    let rejection = PartialSuccess { rejected_items: 2, error_message: "why".to_owned() };

    for (oracle, result) in [(oracle, rejection), Default::default()] {
        let expected = pb::Response { partial_success: Some(oracle) }.encode_to_vec();
        assert_eq!(result.to_response(), expected);
        assert_eq!(PartialSuccess::from_response(&expected), result);
    }
}

#[test]
fn enum_constants_have_their_names() {
    use SpanKind as Role;

    let kinds =
        [Role::UNSPECIFIED, Role::INTERNAL, Role::SERVER, Role::CLIENT, Role::PRODUCER, Role::CONSUMER];
    assert_eq!(kinds.map(|kind| kind.name().unwrap()), schema::SPAN_KINDS);
    assert_eq!(StatusCode::from_name("OK"), Some(StatusCode::OK));
    assert_eq!(Temporality::CUMULATIVE.name(), Some("CUMULATIVE"));
    assert_eq!(Severity::INFO.name(), Some("INFO"));
    assert_eq!(Severity::from(-1).name(), None);
}

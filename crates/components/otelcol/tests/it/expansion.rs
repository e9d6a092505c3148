//! Small requests that would expand to a multiple of their size.

use std::path::Path;

use component::{Fanout, Flush, Services, Setup, Transform};
use otelcol_components::Consumer;
use otelcol_components::connector::{spanlogs::SpanLogs, spanmetrics::SpanMetrics};
use otelcol_components::receiver::{jaeger::Jaeger, zipkin::Zipkin};
use otlp::{Kind, MetricKind, MetricWriter, Otlp, Telemetry};
use testkit::CollectedTelemetry;

use crate::pipeline::{GRPC_JAEGER, MockQueue, PROTOBUF, call, export_request, field, listen, metric, post};
use crate::support::{TestReceiver, scope};

const RESOURCE_EXHAUSTED: u16 = 8;
const INVALID_ARGUMENT: u16 = 3;

fn large_text() -> String {
    "x".repeat(100_000)
}

#[tokio::test(flavor = "multi_thread")]
async fn otlp_requests_that_repeat_too_much_are_rejected() {
    let receiver = TestReceiver::new("http { endpoint = \"127.0.0.1:0\" }");
    let large = large_text();
    // The number of repetitions that makes 10 MB, and 500 MB.
    for (count, expected) in [(100, 200), (5000, 413)] {
        let spans = export_request(&[("a", &large)], |items| (0..count).for_each(|_| items.span(|_| {})));
        let gauge = |metric: &mut MetricWriter<'_>| {
            metric.description(&large);
            metric.data(MetricKind::Gauge, |data| (0..count).for_each(|_| data.number_point(|_| {})));
        };
        let histogram = |metric: &mut MetricWriter<'_>| {
            metric.data(MetricKind::Histogram, |data| {
                data.histogram_point(|point| {
                    point.attribute("a", &large.as_str().into());
                    point.bucket_counts(vec![0; count + 1]);
                    point.explicit_bounds(vec![0.0; count]);
                });
            });
        };

        for (case, path, body) in [
            ("resource", "/v1/traces", spans),
            ("description", "/v1/metrics", export_request(&[], |items| items.metric(gauge))),
            ("buckets", "/v1/metrics", export_request(&[], |items| items.metric(histogram))),
        ] {
            assert_eq!(
                post(receiver.addresses()[0], path, &[PROTOBUF], body).await,
                expected,
                "{case} {count}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn jaeger_requests_that_expand_too_much_are_rejected() {
    let source = "protocols { grpc { endpoint = \"127.0.0.1:0\" } }\noutput { traces = [to] }";
    let (receiver, _) = listen::<Jaeger>(source, &scope(&MockQueue::default().input()));
    let (process, id) = (field(2, &field(1, large_text().as_bytes())), field(2, &[1]));
    let batch = |span: &[u8], count: usize| field(1, &[&process[..], &field(1, span).repeat(count)].concat());
    let many_tags = [id.clone(), field(8, &[]).repeat(20_000)].concat();
    for (request, expected) in [
        (batch(&id, 100), 0),
        (batch(&id, 5000), RESOURCE_EXHAUSTED),
        (batch(&many_tags, 1), INVALID_ARGUMENT),
    ] {
        assert_eq!(call(receiver.address(), GRPC_JAEGER, &[], &request).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn zipkin_spans_with_too_many_tags_are_rejected() {
    let source = "endpoint = \"127.0.0.1:0\"\noutput { traces = [to] }";
    let (receiver, _) = listen::<Zipkin>(source, &scope(&MockQueue::default().input()));
    for (tags, expected) in [(10_000, 202), (10_001, 400)] {
        let span = [field(1, &[1]), field(3, &[1]), field(11, &[]).repeat(tags)].concat();
        assert_eq!(post(receiver.address(), "/api/v2/spans", &[PROTOBUF], field(1, &span)).await, expected);
    }
}

/// The size of a connector's output for one span with a large name and 2,000 different events.
fn output_for_many_events<T: Transform<Signal = Otlp>>(settings: &str) -> (usize, Setup) {
    let (consumer, collected) = (Consumer::new("to"), CollectedTelemetry::default());
    consumer.fill(collected.clone());
    let source = format!("{settings}\noutput {{\nmetrics = [to]\nlogs = [to]\n}}");
    let arguments: T::Arguments = syntax::decode_str(&source, &scope(&consumer)).unwrap();
    let setup = Setup::detached(T::NAME, Path::new("/nowhere"), Services::default());
    let (connector, next) =
        (T::new(&arguments, &setup).unwrap(), Fanout::new(vec![consumer], &setup).unwrap());
    let request = export_request(&[("service.name", "shop")], |items| {
        items.span(|span| {
            span.name(&large_text());
            for number in 0..2000 {
                span.event(|event| event.attribute("n", &number.to_string().into()));
            }
        });
    });
    connector.apply(Telemetry::validate(Kind::Traces, request).unwrap(), &next);
    connector.parts().release(Flush::All, &next);
    (collected.take().iter().map(Telemetry::len).sum(), setup)
}

#[test]
fn spanlogs_limits_the_lines_of_one_request() {
    let (bytes, setup) = output_for_many_events::<SpanLogs>("events = true");
    assert!((1..20 << 20).contains(&bytes), "{bytes}");
    assert!(metric(&setup, "collector_otelcol_spanlogs_dropped_lines_total") > Some(1000));
}

#[test]
fn spanmetrics_limits_the_event_series_of_one_request() {
    let settings = "histogram { explicit {} }\nevents {\nenabled = true\ndimension { name = \"n\" }\n}";
    let (bytes, _) = output_for_many_events::<SpanMetrics>(settings);
    assert!((1..20 << 20).contains(&bytes), "{bytes}");
}

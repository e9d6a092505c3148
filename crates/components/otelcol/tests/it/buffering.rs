//! Tests of processors and connectors that buffer data: large flushes, waiting clients and rejected requests.

use component::{Transform, TransformComponent};
use model::Receipt;
use model::flow::{Capacity, Consume as _, Downstream as _};
use otelcol_components::connector::{
    count::Count, host_info::HostInfo, servicegraph::ServiceGraph, spanlogs::SpanLogs,
    spanmetrics::SpanMetrics,
};
use otelcol_components::processor::{
    batch::Batch, interval::Interval, memory_limiter::MemoryLimiter, tail_sampling::TailSampling,
};
use otelcol_components::receiver::otlp::Receiver;
use otlp::{Kind, MetricKind, Otlp, SpanKind, Telemetry};
use syntax::ToValue as _;
use tokio::sync::oneshot;

use crate::pipeline::{
    GRPC_TRACES, MockQueue, PROTOBUF, RunningComponent, call, export_request, listen, metric, post,
};
use crate::support::{GRPC_AND_HTTP, request, scope, telemetry};

pub const OUTPUT: &str = "output {\ntraces = [to]\nmetrics = [to]\n}";
pub const SAMPLE_ALL: &str = "decision_wait = \"1h\"\npolicy {\nname = \"all\"\ntype = \"always_sample\"\n}";
const HUGE_BATCH: &str = "timeout = \"1h\"\nsend_batch_size = 1000000\nsend_batch_max_size = 0";
/// Items of 100 kB each: more than twice the capacity of the mock queue.
const ITEMS: usize = 120;

fn large_text(number: usize) -> String {
    number.to_string() + &"x".repeat(100_000)
}

/// Client spans of different traces, services and hosts.
fn large_spans() -> Vec<Telemetry> {
    let build = |number: usize| {
        let name = large_text(number);
        let id = (number as u128 + 1).to_be_bytes();
        let request = export_request(&[("service.name", &name), ("host.id", &name)], |items| {
            items.span(|span| {
                span.trace_id(&id);
                span.span_id(&id[8..]);
                span.kind(SpanKind::CLIENT);
                span.attribute("db.name", &"orders".into());
            });
        });
        Telemetry::validate(Kind::Traces, request).unwrap()
    };
    (0..ITEMS).map(build).collect()
}

/// Gauge points of different series.
fn large_points() -> Vec<Telemetry> {
    let build = |number| {
        let series = large_text(number).into();
        let request = export_request(&[], |items| {
            items.metric(|metric| {
                metric.data(MetricKind::Gauge, |data| {
                    data.number_point(|point| point.attribute("series", &series))
                });
            });
        });
        Telemetry::validate(Kind::Metrics, request).unwrap()
    };
    (0..ITEMS).map(build).collect()
}

/// Checks that a flush at shutdown and at a reload delivers `expected` items to a small queue.
async fn assert_flushes_everything<T: Transform<Signal = Otlp>>(
    settings: &str,
    input: &[Telemetry],
    expected: usize,
) {
    let source = format!("{settings}\n{OUTPUT}");
    for reloads in [false, true] {
        let queue = MockQueue::default();
        let scope = scope(&queue.input());
        let processor = RunningComponent::stateless::<TransformComponent<T>>(&source, &scope);
        input.iter().for_each(|telemetry| processor.input().consume(telemetry.clone()));
        if reloads {
            processor.reload::<TransformComponent<T>>(&source, &scope);
            testkit::until("the flush starts", || queue.0.lock().bytes > 0 || queue.0.lock().dropped > 0)
                .await;
            // A second reload must take over what the first one has not forwarded yet.
            processor.reload::<TransformComponent<T>>(&source, &scope);
            queue.drain(expected).await;
        } else {
            tokio::join!(processor.stop(), queue.drain(expected));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn tail_sampling_waits_for_capacity_at_shutdown_after_a_reload() {
    let queue = MockQueue::default();
    let (source, scope) = (format!("{SAMPLE_ALL}\n{OUTPUT}"), scope(&queue.input()));
    let processor = RunningComponent::stateless::<TransformComponent<TailSampling>>(&source, &scope);
    large_spans().into_iter().for_each(|spans| processor.input().consume(spans));

    processor.reload::<TransformComponent<TailSampling>>(&format!("num_traces = 500\n{source}"), &scope);
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    assert_eq!(queue.0.lock().accepted, 0);

    tokio::join!(processor.stop(), queue.drain(ITEMS));
}

#[tokio::test(start_paused = true)]
async fn batch_waits_for_capacity_at_shutdown_and_reload() {
    assert_flushes_everything::<Batch>(HUGE_BATCH, &large_spans(), ITEMS).await;
}

#[tokio::test(start_paused = true)]
async fn interval_waits_for_capacity_at_shutdown_and_reload() {
    assert_flushes_everything::<Interval>("interval = \"1h\"", &large_points(), ITEMS).await;
}

#[tokio::test(start_paused = true)]
async fn host_info_waits_for_capacity_at_shutdown_and_reload() {
    let (spans, hourly) = (large_spans(), "metrics_flush_interval = \"1h\"");
    assert_flushes_everything::<HostInfo>(hourly, &spans, ITEMS).await;
}

#[tokio::test(start_paused = true)]
async fn servicegraph_waits_for_capacity_at_shutdown() {
    let queue = MockQueue::default();
    let connector =
        RunningComponent::stateless::<TransformComponent<ServiceGraph>>(OUTPUT, &scope(&queue.input()));
    large_spans().into_iter().for_each(|spans| connector.input().consume(spans));

    // Each of the four metrics has a zero and a value.
    tokio::join!(connector.stop(), queue.drain(8 * ITEMS));
}

#[tokio::test(start_paused = true)]
async fn spanmetrics_waits_for_capacity_at_shutdown_and_when_a_reload_ends_its_series() {
    let source = format!("metrics_flush_interval = \"1h\"\nhistogram {{ explicit {{}} }}\n{OUTPUT}");
    // Each span has two series, and each series a zero and a value.
    let points = 4 * ITEMS;

    for reloads in [false, true] {
        let queue = MockQueue::default();
        let scope = scope(&queue.input());
        let connector = RunningComponent::stateless::<TransformComponent<SpanMetrics>>(&source, &scope);
        large_spans().into_iter().for_each(|spans| connector.input().consume(spans));

        if reloads {
            connector
                .reload::<TransformComponent<SpanMetrics>>(&format!("namespace = \"a\"\n{source}"), &scope);
            queue.drain(points).await;
        } else {
            tokio::join!(connector.stop(), queue.drain(points));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn components_that_combine_within_a_batch_hold_nothing_that_a_reload_could_lose() {
    fn assert_forwards_at_once<T: Transform<Signal = Otlp>>(settings: &str, expected: usize) {
        let queue = MockQueue::default();
        let source = format!("{settings}\n{OUTPUT}");
        let component = RunningComponent::stateless::<TransformComponent<T>>(&source, &scope(&queue.input()));

        component.input().consume(telemetry(Kind::Traces, 3));
        assert_eq!(queue.0.lock().accepted, expected, "{}", T::NAME);
    }

    assert_forwards_at_once::<Count>("", 1);
    assert_forwards_at_once::<otelcol_components::processor::groupbyattrs::GroupByAttrs>("keys = [\"a\"]", 3);
}

#[tokio::test(start_paused = true)]
async fn large_batch_waits_for_capacity_while_running() {
    let queue = MockQueue::default();
    let source = format!("timeout = \"1h\"\nsend_batch_size = {ITEMS}\n{OUTPUT}");
    let batch = RunningComponent::stateless::<TransformComponent<Batch>>(&source, &scope(&queue.input()));
    large_spans().into_iter().for_each(|spans| batch.input().consume(spans));
    queue.drain(ITEMS).await;
}

#[tokio::test(start_paused = true)]
async fn batch_is_sent_early_when_it_exceeds_its_share_of_memory() {
    let collected = testkit::CollectedTelemetry::default();
    let output = otelcol_components::Consumer::new("output");
    output.fill(collected.clone());
    let source = format!("{HUGE_BATCH}\n{OUTPUT}");
    let batch = RunningComponent::stateless::<TransformComponent<Batch>>(&source, &scope(&output));
    // The clones share one buffer, so the test itself needs little memory.
    let span = large_spans().remove(0);
    let count = memory::budget().share(16) / span.len() + 1;
    for _ in 0..count {
        batch.input().consume(span.clone());
    }
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    assert_eq!(collected.items(), count);
}

#[tokio::test(start_paused = true)]
async fn flush_waits_for_slowest_queue_behind_another_processor() {
    let (slow, fast) = (MockQueue::default(), testkit::CollectedTelemetry::default());
    let other = otelcol_components::Consumer::new("other");
    other.fill(fast.clone());
    let two_outputs = scope(&slow.input()).with("other", other.to_value());
    let source = "timeout = \"0s\"\noutput { traces = [to, other] }";
    let batch = RunningComponent::stateless::<TransformComponent<Batch>>(source, &two_outputs);
    let source = format!("{SAMPLE_ALL}\n{OUTPUT}");
    let sampler =
        RunningComponent::stateless::<TransformComponent<TailSampling>>(&source, &scope(&batch.input()));
    large_spans().into_iter().for_each(|spans| sampler.input().consume(spans));
    tokio::join!(sampler.stop(), slow.drain(ITEMS));
    assert_eq!(fast.items(), ITEMS);
}

#[tokio::test(start_paused = true)]
async fn stalled_queue_does_not_block_other_queue() {
    let (full, healthy) = (MockQueue::default(), MockQueue::default());
    full.0.lock().is_stalled = true;
    let two_outputs = scope(&full.input()).with("other", healthy.input().to_value());
    let source = format!("send_batch_size = {ITEMS}\noutput {{ traces = [to, other] }}");
    let batch = RunningComponent::stateless::<TransformComponent<Batch>>(&source, &two_outputs);
    large_spans().into_iter().for_each(|spans| batch.input().consume(spans));
    healthy.drain(ITEMS).await;
}

#[tokio::test(start_paused = true)]
async fn shutdown_forwards_remaining_data_to_stalled_queue() {
    let queue = MockQueue::default();
    queue.0.lock().is_stalled = true;
    let source = format!("{SAMPLE_ALL}\n{OUTPUT}");
    let sampler =
        RunningComponent::stateless::<TransformComponent<TailSampling>>(&source, &scope(&queue.input()));
    large_spans().into_iter().for_each(|spans| sampler.input().consume(spans));
    tokio::join!(sampler.stop(), queue.drain(ITEMS));
}

/// Sends one item with a receipt. Returns whether it was acknowledged immediately, and how many items had
/// reached the queue by then.
fn send_with_receipt<T: Transform<Signal = Otlp>>(settings: &str, kind: Kind) -> (bool, usize) {
    let queue = MockQueue::default();
    let source = format!("{settings}\n{OUTPUT}");
    let processor = RunningComponent::stateless::<TransformComponent<T>>(&source, &scope(&queue.input()));
    let (sender, mut outcome) = oneshot::channel();
    let receipt = Receipt::awaited(move |is_acknowledged, _| {
        let _is_awaited = sender.send(is_acknowledged).is_ok();
    });
    processor.input().consume(telemetry(kind, 1).with_origin_and_receipt(None, &receipt));
    receipt.acknowledge();
    let accepted = queue.0.lock().accepted;
    (outcome.try_recv() == Ok(true), accepted)
}

#[tokio::test]
async fn batch_does_not_delay_waiting_client() {
    assert_eq!(send_with_receipt::<Batch>(HUGE_BATCH, Kind::Traces), (true, 1));
}

#[tokio::test]
async fn batch_holds_the_acknowledgment_of_a_file_source() {
    let queue = MockQueue::default();
    let source = format!("{HUGE_BATCH}\n{OUTPUT}");
    let batch = RunningComponent::stateless::<TransformComponent<Batch>>(&source, &scope(&queue.input()));
    let (sender, mut outcome) = oneshot::channel();
    let receipt = Receipt::replayable(move |is_acknowledged| {
        let _is_awaited = sender.send(is_acknowledged).is_ok();
    });
    batch.input().consume(telemetry(Kind::Traces, 1).with_origin_and_receipt(None, &receipt));
    receipt.acknowledge();
    assert_eq!(outcome.try_recv(), Err(oneshot::error::TryRecvError::Empty));
    batch.stop().await;
    assert_eq!(outcome.try_recv(), Ok(true));
}

#[tokio::test]
async fn sampling_and_aggregation_acknowledge_from_memory() {
    assert_eq!(send_with_receipt::<TailSampling>(SAMPLE_ALL, Kind::Traces), (true, 0));
    assert_eq!(send_with_receipt::<Interval>("", Kind::Metrics), (true, 0));
    let histogram = "histogram { explicit {} }";
    assert_eq!(send_with_receipt::<SpanMetrics>(histogram, Kind::Traces), (true, 0));
    assert_eq!(send_with_receipt::<ServiceGraph>("", Kind::Traces), (true, 0));
    assert_eq!(send_with_receipt::<HostInfo>("", Kind::Traces), (true, 0));
}

#[tokio::test]
async fn count_and_spanlogs_report_the_loss_of_their_output() {
    let queue = MockQueue::default();
    queue.0.lock().never_acknowledges = true;
    let (scope, output) = (scope(&queue.input()), "output {\nmetrics = [to]\nlogs = [to]\n}");
    let count = RunningComponent::stateless::<TransformComponent<Count>>(output, &scope);
    let spanlogs = RunningComponent::stateless::<TransformComponent<SpanLogs>>(
        &format!("spans = true\n{output}"),
        &scope,
    );
    for connector in [count, spanlogs] {
        let (sender, mut outcome) = oneshot::channel();
        let receipt = Receipt::awaited(move |is_acknowledged, _| sender.send(is_acknowledged).unwrap());
        connector.input().consume(telemetry(Kind::Traces, 1).with_origin_and_receipt(None, &receipt));
        receipt.acknowledge();
        assert_eq!(outcome.try_recv(), Ok(false));
    }
    assert_eq!(queue.0.lock().accepted, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_rejected_by_the_memory_limiter_are_counted() {
    // Tests have no memory monitor.
    memory::budget().observe(2 << 10);

    let source = format!("check_interval = \"1s\"\nlimit = \"1KiB\"\n{OUTPUT}");
    let limiter = RunningComponent::stateless::<TransformComponent<MemoryLimiter>>(
        &source,
        &scope(&MockQueue::default().input()),
    );
    let (receiver, setup) =
        listen::<Receiver>(&format!("{GRPC_AND_HTTP}\n{OUTPUT}"), &scope(&limiter.input()));
    testkit::until("the limit applies", || limiter.input().capacity(Kind::Traces) == Capacity::Blocked).await;
    let [grpc, http] = receiver.addresses()[..] else { panic!("expected a gRPC and an HTTP server") };
    assert_eq!(post(http, "/v1/traces", &[PROTOBUF], request(Kind::Traces, 3)).await, 503);
    assert_eq!(call(grpc, GRPC_TRACES, &[], &request(Kind::Traces, 4)).await, 14);
    for (transport, expected) in [("http", 3), ("grpc", 4)] {
        let labels = format!("receiver=\"otlp/otelcol.receiver.otlp\",transport=\"{transport}\"");
        assert_eq!(
            metric(&setup, &format!("otelcol_receiver_refused_spans_total{{{labels}}}")),
            Some(expected)
        );
    }
    assert_eq!(metric(&limiter.setup, "otelcol_processor_refused_spans_total"), Some(7));
}

//! Applications that send spans through a Service, and a backend that records the traces and the edges.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use component::{BuildError, Component, Context, Fanout, NoExports, RunError, Setup};
use model::flow::{Capacity, Consume, Visitor};
use otelcol_components::{Exports, Output};
use otlp::span::Span;
use otlp::{Kind, Otlp, RequestWriter, Telemetry};
use parking_lot::Mutex;
use rig::chaos::NodeNumber;
use serde_json::Value as Json;
use syntax::Block;
use tokio::time::sleep;

use super::discovery::Empty;
use super::surroundings::Uplink;

/// One trace starts in each interval.
pub const TRACE_INTERVAL: Duration = Duration::from_millis(50);
/// An SDK sends a batch every 5 s.
const BATCH_TICKS: usize = 100;
/// A late span ends 40 s after its trace, which has been decided by then.
const LATE_TICKS: usize = 800;
/// The services of the pods, whose batches are evenly spaced.
const PODS: [&str; 10] =
    ["shop", "shop", "shop", "shop", "shop", "payment", "payment", "payment", "payment", "payment"];

const SERVER: u64 = 2;
const CLIENT: u64 = 3;
const ERROR: u64 = 2;

/// Returns a configuration with default settings, except that spans wait for the batch of their counterpart.
pub fn config(is_clustered: bool, slow_ms: u64) -> String {
    let clustering = format!("clustering {{ enabled = {is_clustered} }}");

    format!(
        r#"otelcol.receiver.simulated "apps" {{
	output {{
		traces = [otelcol.processor.tail_sampling.default.input, otelcol.connector.servicegraph.default.input]
	}}
}}

otelcol.processor.tail_sampling "default" {{
	policy {{
		name = "errors"
		type = "status_code"
		status_code {{ status_codes = ["ERROR"] }}
	}}
	policy {{
		name = "slow"
		type = "latency"
		latency {{ threshold_ms = {slow_ms} }}
	}}
	{clustering}
	output {{ traces = [otelcol.exporter.simulated.backend.input] }}
}}

otelcol.connector.servicegraph "default" {{
	store {{ ttl = "10s" }}
	{clustering}
	output {{ metrics = [otelcol.exporter.simulated.backend.input] }}
}}

otelcol.exporter.simulated "backend" {{ }}
"#
    )
}

/// Returns the IDs of the spans of a trace that the backend must get. Every second trace has an error.
pub fn expected_spans(trace: usize) -> &'static [u64] {
    match trace {
        _ if !trace.is_multiple_of(2) => &[],
        _ if has_late_span(trace) => &[1, 2, 3, 4],
        _ => &[1, 2, 3],
    }
}

fn has_late_span(trace: usize) -> bool {
    trace.is_multiple_of(20)
}

/// The state of the applications and the backend.
#[derive(Default)]
pub struct Traces {
    /// The configuration of the nodes that start or reload next.
    pub config: Mutex<String>,
    /// A node that the Service does not select.
    pub unselected: Mutex<Option<NodeNumber>>,
    /// The number of traces that have started.
    pub started: AtomicUsize,
    /// The IDs of the spans that the backend has received, by trace.
    pub received: Mutex<BTreeMap<usize, Vec<u64>>>,
    /// The latest number of requests from `shop` to `payment` of each process.
    edges: Mutex<Vec<u64>>,
    /// The running receivers. They get spans from the start of a process until they stop.
    receivers: Mutex<Vec<(Arc<Uplink>, Fanout<Otlp>)>>,
}

impl Traces {
    pub fn edges(&self) -> u64 {
        self.edges.lock().iter().sum()
    }

    /// Runs the applications until `stop` returns true and they have sent all spans.
    pub async fn run_applications(&self, stop: impl Fn() -> bool) {
        let mut batches: [Vec<Span<'static>>; PODS.len()] = Default::default();
        let mut requests = 0;

        for tick in 0.. {
            let span = |trace: usize, id, parent, kind, status| Span {
                trace: trace as u128,
                id,
                parent,
                kind,
                status,
                ..Span::default()
            };

            if !stop() {
                let status = if expected_spans(tick).is_empty() { 0 } else { ERROR };
                batches[tick % 5].extend([span(tick, 1, 0, SERVER, 0), span(tick, 2, 1, CLIENT, 0)]);
                batches[5 + tick / 5 % 5].push(span(tick, 3, 2, SERVER, status));
                self.started.store(tick + 1, Ordering::Relaxed);
            }

            let started = self.started.load(Ordering::Relaxed);
            let late = tick.checked_sub(LATE_TICKS).filter(|trace| *trace < started && has_late_span(*trace));
            batches[0].extend(late.map(|trace| span(trace, 4, 1, 1, 0)));
            if tick > started + LATE_TICKS + BATCH_TICKS {
                return;
            }

            let pod = tick % BATCH_TICKS / 10;
            if tick % 10 == 0 && !batches[pod].is_empty() {
                requests += 1;
                self.send(requests, export_request(PODS[pod], &std::mem::take(&mut batches[pod])));
            }
            sleep(TRACE_INTERVAL).await;
        }
    }

    /// Sends a request to the receivers in turn.
    fn send(&self, number: usize, request: Telemetry) {
        let unselected = *self.unselected.lock();
        let mut receivers = self.receivers.lock().clone();
        receivers.retain(|(uplink, _)| !uplink.is_severed() && Some(uplink.node) != unselected);

        receivers[number % receivers.len()].1.send(request).expect("no request may be rejected");
    }
}

fn export_request(service: &str, spans: &[Span<'_>]) -> Telemetry {
    let mut request = Vec::new();
    RequestWriter::new(&mut request).resource_group(|group| {
        group.resource(|resource| resource.attribute("service.name", &service.into()));
        group.scope_group(|scope| spans.iter().for_each(|span| span.write(scope.buffer())));
    });

    Telemetry::validate(Kind::Traces, request.into()).unwrap()
}

fn uplink(setup: &Setup) -> Arc<Uplink> {
    (*setup.services().get::<Arc<Uplink>>().unwrap()).clone()
}

/// `otelcol.receiver.simulated`
pub struct Receiver(Fanout<Otlp>);

#[derive(Block, Clone, Debug, PartialEq)]
pub struct ReceiverArguments {
    /// The components that get the spans.
    #[syntax(block, required)]
    output: Output,
}

impl Component for Receiver {
    const NAME: &'static str = "otelcol.receiver.simulated";
    type Arguments = ReceiverArguments;
    type Exports = NoExports;

    fn build(arguments: ReceiverArguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        Ok((Self(Fanout::new(arguments.output.traces, setup).unwrap()), NoExports {}))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        let uplink = uplink(context.setup());
        let receivers = &uplink.surroundings.traces.receivers;
        receivers.lock().push((uplink.clone(), self.0));
        context.health().healthy("receiving");

        context.stopped().await;
        receivers.lock().retain(|(other, _)| !Arc::ptr_eq(other, &uplink));
        Ok(())
    }
}

/// `otelcol.exporter.simulated`
#[derive(Clone)]
pub struct Exporter {
    uplink: Arc<Uplink>,
    /// The index of this process in [`Traces::edges`].
    process: usize,
}

impl Component for Exporter {
    const NAME: &'static str = "otelcol.exporter.simulated";
    type Arguments = Empty;
    type Exports = Exports;

    fn build(_: Empty, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let uplink = uplink(setup);
        let mut edges = uplink.surroundings.traces.edges.lock();
        let exporter = Self { uplink: uplink.clone(), process: edges.len() };
        edges.push(0);

        let input = setup.receiver();
        input.fill(exporter.clone());
        Ok((exporter, Exports { input }))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy("exporting");
        context.stopped().await;

        context.setup().receiver::<Otlp>().close();
        Ok(())
    }
}

impl Consume<Otlp> for Exporter {
    fn consume(&self, telemetry: Telemetry) {
        let traces = &self.uplink.surroundings.traces;
        if self.uplink.is_severed() {
            return;
        }

        if telemetry.kind() == Kind::Metrics {
            traces.edges.lock()[self.process] = requests_to_payment(&telemetry);
            return;
        }
        for span in telemetry.spans() {
            let trace = u128::from_be_bytes((*span.trace_id()).try_into().unwrap()) as usize;
            let id = u64::from_be_bytes((*span.span_id()).try_into().unwrap());
            traces.received.lock().entry(trace).or_default().push(id);
        }
    }

    fn walk(&self, _: Kind, visitor: &mut dyn Visitor) {
        visitor.gate(&Capacity::Available);
    }
}

/// Returns the total of the edges in a flush whose server is `payment`. The zeros add nothing to it.
fn requests_to_payment(flush: &Telemetry) -> u64 {
    let request: Json = serde_json::from_str(&otlp::to_json(Kind::Metrics, &flush.parts()[0].bytes)).unwrap();
    let resources = request["resourceMetrics"].as_array().unwrap().iter();
    let points = resources
        .flat_map(|group| group["scopeMetrics"][0]["metrics"][0]["sum"]["dataPoints"].as_array().unwrap());

    let to_payment = points.filter(|point| point["attributes"][1]["value"]["stringValue"] == "payment");
    to_payment.map(|point| point["asInt"].as_str().map_or(0, |count| count.parse().unwrap())).sum()
}

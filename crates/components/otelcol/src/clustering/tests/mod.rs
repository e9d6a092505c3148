//! Tests of forwarding between components on an in-memory network. tests/simulation runs whole nodes.

mod defaults;
mod exporter;
mod series;
mod totals;

use std::convert::Infallible;
use std::path::Path;

use bytes::Bytes;
use cluster::memory::Network;
use cluster::{Clock, Config, Key, RejectionKind};
use component::{FootprintCell, Services, StateLimit};
use model::flow::{Consume, MetadataPolicy, QueueControl, TenantKey, Visitor};
use otlp::{Origin, Part};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value as Json, json};
use tokio::runtime::Handle;
use tokio::time::sleep;

use super::header::{Header, MessageId};
use super::message::{
    Forward, MessageError, Record, Response, compress, decompress, read_records, write_records,
};
use super::routes::Routes;
use super::*;
use crate::connector::servicegraph::ServiceGraph;
use crate::processor::deltatocumulative::DeltaToCumulative;
use crate::processor::tail_sampling::TailSampling;

const ENABLED: &str = "clustering { enabled = true }";
const DISABLED: &str = "clustering { enabled = false }";
const SAMPLE_ALL: &str = "policy {\nname = \"all\"\ntype = \"always_sample\"\n}";
const SECOND: Duration = Duration::from_secs(1);
/// Long enough for nodes to find each other, and for state to move.
const SETTLE: Duration = Duration::from_secs(3);
const TENANT_HEADER: &str = "x-scope-orgid";

fn forward() -> Forward {
    Forward { component: "x".to_owned() }
}

/// Returns the header of a message with records, from a node that has another ring.
fn header(sender: &str, terms: Terms, id: MessageId) -> Header<'_> {
    Header { sender, terms, id, ring: 0, queued_ms: 0, is_probe: false, is_late: false, is_leaving: false }
}

/// An exporter that forwards the tenant header.
#[derive(Clone)]
struct Exporter {
    received: Arc<Mutex<Vec<Telemetry>>>,
    capacity: Arc<Mutex<Capacity>>,
    tenant_keys: [TenantKey; 1],
    forwards_credentials: Arc<AtomicBool>,
}

impl Consume<Otlp> for Exporter {
    fn consume(&self, telemetry: Telemetry) {
        self.received.lock().push(crate::dropped::copy_without_receipts(&telemetry));
        <Otlp as model::flow::Signal>::acknowledge(telemetry);
    }

    fn walk(&self, _: Kind, visitor: &mut dyn Visitor) {
        visitor.queue(self);
        visitor.metadata_policy(self);
    }
}

impl QueueControl for Exporter {
    fn capacity(&self) -> Capacity {
        *self.capacity.lock()
    }
}

impl MetadataPolicy for Exporter {
    fn tenant_keys(&self) -> &[TenantKey] {
        &self.tenant_keys
    }

    fn may_forward_credentials(&self) -> bool {
        self.forwards_credentials.load(Relaxed)
    }
}

struct Node<T: Routed> {
    cluster: Cluster,
    setup: Setup,
    component: Clustered<T>,
    next: Fanout<Otlp>,
    exporter: Exporter,
}

fn join(network: &Network, number: u8) -> Cluster {
    join_with_key(network, number, None)
}

fn join_with_key(network: &Network, number: u8, key: Option<Key>) -> Cluster {
    let config = Config::new(format!("node-{number}"), format!("10.0.0.{number}:1").parse().unwrap());
    let mut config = config.joining(["10.0.0.1:1", "10.0.0.2:1"]).unwrap();
    config.key = key;
    let (clock, metrics) =
        (Clock::virtual_from(Duration::from_secs(1_800_000_000)), prometheus::Registry::new());

    let cluster = Cluster::start_in_memory(config, network, clock, &metrics, &Handle::current()).unwrap();
    cluster.participate();
    cluster
}

fn build<T: Routed>(settings: &str, setup: &Setup) -> Clustered<T> {
    let arguments = syntax::decode_str(&format!("{settings}\noutput {{}}"), &syntax::Scope::new()).unwrap();
    Clustered::new(&arguments, setup).unwrap()
}

impl<T: Routed> Node<T> {
    fn start(network: &Network, number: u8, settings: &str) -> Self {
        Self::start_with(network, number, settings, Footprint::default())
    }

    fn start_with(network: &Network, number: u8, settings: &str, footprint: Footprint) -> Self {
        Self::start_in(join(network, number), settings, footprint)
    }

    fn start_in(cluster: Cluster, settings: &str, footprint: Footprint) -> Self {
        let cell = FootprintCell::default();
        let _ = cell.replace(footprint);
        let services = Services::default().with(cluster.clone()).with(cell);
        let setup = Setup::detached("x", Path::new("/nowhere"), services);

        let exporter = Exporter {
            received: Arc::default(),
            capacity: Arc::new(Mutex::new(Capacity::Available)),
            tenant_keys: [TenantKey::Header(TENANT_HEADER.into())],
            forwards_credentials: Arc::default(),
        };
        let output = Consumer::new("exporter");
        output.fill(exporter.clone());
        let next = Fanout::new(vec![output], &setup).unwrap();

        let component = build(settings, &setup);
        component.activate(&next);
        Self { cluster, setup, component, next, exporter }
    }

    fn reload(&mut self, settings: &str) {
        let mut component = build(settings, &self.setup);
        component.inherit(&self.component);
        component.activate(&self.next);

        std::mem::replace(&mut self.component, component).release(Flush::All, &self.next);
    }

    fn send(&self, telemetry: Telemetry) {
        self.component.apply(telemetry, &self.next);
    }

    async fn stop(&self) {
        self.component.hand_over().await;
        self.component.release(Flush::All, &self.next);
        self.cluster.leave(SECOND).await;
    }

    /// Runs a tick, and returns what the exporter has received.
    fn output(&self) -> Vec<Telemetry> {
        self.component.release(Flush::Due, &self.next);
        std::mem::take(&mut *self.exporter.received.lock())
    }

    fn output_items(&self) -> usize {
        self.output().iter().map(Telemetry::items).sum()
    }

    fn metric(&self, name: &str) -> usize {
        let text = self.setup.metrics().text();
        text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).unwrap_or(0)
    }

    fn ring_nodes(&self) -> usize {
        self.metric("collector_otelcol_cluster_ring_nodes")
    }

    /// Limits the outbox to 100 kB.
    fn shrink_outbox(&self) {
        static BUDGET: memory::Budget = memory::Budget::new(100_000);
        let limit = StateLimit::with_budget(&BUDGET, self.setup.metrics(), "x", "forwarding", 1).unwrap();
        self.component.forwarder.as_ref().unwrap().set_limit(&limit);
    }
}

fn sampler(network: &Network, number: u8) -> Node<TailSampling> {
    Node::start(network, number, &format!("{SAMPLE_ALL}\n{ENABLED}"))
}

fn origin() -> Arc<Origin> {
    Arc::new(Origin {
        peer: Some("fd00::7".parse().unwrap()),
        grpc_port: Some(4711),
        headers: vec![(TENANT_HEADER.into(), "north".into()), ("user-agent".into(), "java".into())],
        attributes: vec![("username".into(), "ada".into())],
        ..Origin::default()
    })
}

fn request(kind: Kind, json: &Json) -> Telemetry {
    let bytes = otlp::from_json(kind, json.to_string().as_bytes()).unwrap();
    Telemetry::validate(kind, bytes.into()).unwrap().map(|part| Part { origin: Some(origin()), ..part })
}

/// Returns one client span for each trace.
fn spans(traces: impl IntoIterator<Item = u32>, name_bytes: usize) -> Telemetry {
    let name = "x".repeat(name_bytes);
    let span = |trace| json!({"traceId": format!("{trace:032x}"), "spanId": "0000000000000001", "kind": 3, "name": name});
    let scope = json!({"scope": {"name": "lib"}, "schemaUrl": "s", "spans": Vec::from_iter(traces.into_iter().map(span))});
    let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]});

    request(
        Kind::Traces,
        &json!({"resourceSpans": [{"resource": resource, "schemaUrl": "r", "scopeSpans": [scope]}]}),
    )
}

/// Returns a delta of 5 for each of 20 resources.
fn deltas(time: u64) -> Telemetry {
    let point = json!({"timeUnixNano": time.to_string(), "asInt": "5"});
    let metric = json!({"name": "requests", "sum": {"aggregationTemporality": 1, "dataPoints": [point]}});
    let resource = |pod: u32| {
        let attributes = json!([{"key": "pod", "value": {"intValue": pod}}]);
        json!({"resource": {"attributes": attributes}, "scopeMetrics": [{"metrics": [metric]}]})
    };

    request(Kind::Metrics, &json!({"resourceMetrics": Vec::from_iter((0..20).map(resource))}))
}

/// Returns the number of spans of each decided trace. Those of one decision are adjacent in one part, so a
/// trace that was decided in pieces has several entries.
fn trace_sizes(output: &[Telemetry]) -> Vec<usize> {
    let sizes_in = |part: &Part| {
        let telemetry = Telemetry::from_part(Kind::Traces, part.content());
        let ids = Vec::from_iter(telemetry.spans().map(|span| span.trace_id().into_owned()));
        Vec::from_iter(ids.chunk_by(|left, right| left == right).map(<[_]>::len))
    };
    output.iter().flat_map(Telemetry::parts).flat_map(sizes_in).collect()
}

/// Returns how many of the totals have this value.
fn totals_of(value: u32, output: &[Telemetry]) -> usize {
    let parts = output.iter().flat_map(Telemetry::parts);
    let expected = format!(r#""asInt":"{value}""#);

    parts.map(|part| otlp::to_json(Kind::Metrics, &part.bytes).matches(&expected).count()).sum()
}

#[test]
fn shares_keep_their_scope_schema_and_metadata() {
    let routes = Routes::new(vec!["a".into(), "b".into(), "c".into()], "a");
    let shares = routes.split(TailSampling::ROUTE_BY, spans(0..60, 1).into_parts().remove(0));

    let owners: Vec<_> = shares.iter().map(|(owner, _)| owner.map(|name| &**name)).collect();
    assert_eq!(owners, [Some("b"), Some("c"), None]);

    for (owner, share) in &shares {
        let is_owned = |trace: &u32| {
            routes.foreign_owner(RoutingKey::of_trace(&u128::from(*trace).to_be_bytes())) == *owner
        };
        let expected = spans((0..60).filter(is_owned), 1).into_parts().remove(0);

        assert_eq!(otlp::to_json(Kind::Traces, &share.bytes), otlp::to_json(Kind::Traces, &expected.bytes));
        assert_eq!((share.items, &share.origin), (expected.items, &expected.origin));
    }
}

/// Checks that the records survive encoding, and that damaged ones are rejected or read as valid data.
fn assert_reader_is_safe<S: MovedState>(kind: Kind, records: Vec<Record<S>>) {
    let encoded = Bytes::from(write_records(&records));
    assert!(encoded.len() <= records.iter().map(Record::size).sum());

    let body = compress(&encoded, Vec::new()).unwrap();
    assert_eq!(write_records(&decompress::<S>(kind, &body).unwrap()), encoded);

    for length in 0..encoded.len() {
        assert!(read_records::<S>(kind, &encoded.slice(..length)).is_err(), "{length}");
    }
    for length in 0..body.len() {
        assert!(matches!(decompress::<S>(kind, &body[..length]), Err(MessageError::Malformed(_))));
    }

    let mut random = StdRng::seed_from_u64(91);
    for _ in 0..2000 {
        let mut damaged = encoded.to_vec();
        for _ in 0..random.random_range(1..4) {
            damaged[random.random_range(0..encoded.len())] = random.random();
        }

        if let Ok(records) = read_records::<S>(kind, &damaged.into()) {
            assert!(read_records::<S>(kind, &write_records(&records).into()).is_ok());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn damaged_messages_are_rejected_or_valid() {
    fn records<T: Routed>(node: &Node<T>) -> Vec<Record<T::Moved>> {
        node.send(spans(2..4, 3));
        let moved = node.component.transform.take_foreign(&|_| true);
        assert!(moved.len() >= 2);

        moved
            .into_iter()
            .map(Record::State)
            .chain(spans([9], 3).into_parts().into_iter().map(Record::Input))
            .collect()
    }

    let network = Network::new();
    let sampling = Node::<TailSampling>::start(&network, 1, SAMPLE_ALL);
    sampling.send(spans([1], 3));
    sampling.component.release(Flush::All, &sampling.next);
    assert_reader_is_safe(Kind::Traces, records(&sampling));

    let graph = Node::<ServiceGraph>::start(&network, 2, "dimensions = [\"service.name\"]");
    assert_reader_is_safe(Kind::Traces, records(&graph));

    let totals = Node::<DeltaToCumulative>::start(&network, 3, "");
    totals.send(deltas(1).split(2, usize::MAX).remove(0));
    let moved = totals.component.transform.take_foreign(&|_| true);
    assert_reader_is_safe(Kind::Metrics, moved.into_iter().map(Record::State).collect());

    let points = deltas(1).split(1, usize::MAX).remove(0).into_parts();
    assert_reader_is_safe::<Infallible>(Kind::Metrics, points.into_iter().map(Record::Input).collect());
}

#[tokio::test(start_paused = true)]
async fn malformed_request_is_rejected_and_disabled_node_has_no_handler() {
    let network = Network::new();
    let clustered = sampler(&network, 1);
    let plain = Node::<TailSampling>::start(&network, 2, &format!("{SAMPLE_ALL}\n{DISABLED}"));
    sleep(SETTLE).await;

    let response =
        plain.cluster.calls().ask(&forward(), "node-1", &Bytes::from_static(b"\x02\0\x05junk")).await;
    assert_eq!(response, Ok(Response::Malformed));

    plain.send(spans(0..20, 1));
    clustered.send(spans(0..30, 1));
    sleep(31 * SECOND).await;

    assert_eq!((plain.output_items(), clustered.output_items()), (20, 30));
    assert!(clustered.component.problem().is_some_and(|problem| problem.contains("do not run")));
    assert!(!plain.setup.metrics().text().contains("otelcol_cluster"));
}

#[tokio::test(start_paused = true)]
async fn huge_trace_and_kept_ids_move_with_their_tenant_at_shutdown() {
    let network = Network::new();
    let leaving = sampler(&network, 1);
    leaving.send(spans(0..20, 1));
    sleep(31 * SECOND).await;
    assert_eq!(leaving.output_items(), 20);

    leaving.send(spans([100; 30], 100_000));
    let staying = sampler(&network, 2);
    sleep(SETTLE).await;
    leaving.stop().await;
    assert_eq!(leaving.output_items(), 0);

    staying.send(spans(0..20, 1));
    assert_eq!(staying.output_items(), 20, "late spans follow the decision at once");

    sleep(30 * SECOND).await;
    let output = staying.output();
    assert_eq!(output.iter().map(Telemetry::items).sum::<usize>(), 30);
    for part in output.iter().flat_map(Telemetry::parts) {
        assert_eq!(Vec::from_iter(part.origin.as_ref().unwrap().header(TENANT_HEADER)), ["north"]);
    }
    assert_eq!(staying.metric("otelcol_processor_tail_sampling_global_count_traces_sampled_total{decision=\"sampled\",sampled=\"true\"}"), 1);
}

#[tokio::test(start_paused = true)]
async fn trace_that_reaches_the_wrong_node_moves_to_its_owner() {
    let network = Network::new();
    let nodes = [sampler(&network, 1), sampler(&network, 2)];
    sleep(SETTLE).await;

    let header = header("node-1", Terms { is_explicit: true, group: None }, MessageId { run: 1, number: 1 });
    let records = write_records(&[Record::<Infallible>::Input(spans(0..40, 1).into_parts().remove(0))]);
    let body = compress(&records, header.encode()).unwrap();
    nodes[0].cluster.calls().ask(&forward(), "node-2", &body).await.unwrap();
    sleep(SETTLE).await;
    nodes[0].send(spans(0..40, 1));
    sleep(31 * SECOND).await;

    let traces = nodes.each_ref().map(|node| trace_sizes(&node.output()));
    assert_eq!(traces.concat(), [2; 40]);
}

#[tokio::test(start_paused = true)]
async fn nodes_that_are_both_full_apply_backpressure_and_recover() {
    let network = Network::new();
    let nodes = [sampler(&network, 1), sampler(&network, 2)];
    sleep(SETTLE).await;

    for node in &nodes {
        node.shrink_outbox();
        *node.exporter.capacity.lock() = Capacity::Blocked;
        (0..20).for_each(|batch| node.send(spans(batch * 50..(batch + 1) * 50, 1000)));

        assert_eq!(node.component.capacity(), Capacity::Blocked);
        assert!((100_000..260_000).contains(&node.metric("collector_state_bytes{state=\"forwarding\"}")));
        assert!(node.metric("collector_otelcol_cluster_unrouted_items_total") > 0);
    }

    sleep(13 * SECOND).await;
    for node in &nodes {
        assert_eq!((node.component.capacity(), node.ring_nodes()), (Capacity::Available, 1));
        assert!(node.component.problem().is_some());
        *node.exporter.capacity.lock() = Capacity::Available;
    }

    sleep(31 * SECOND).await;
    let output = [nodes[0].output(), nodes[1].output()].concat();
    assert_eq!(trace_sizes(&output), [2; 1000]);
    assert!(nodes.iter().all(|node| node.ring_nodes() == 2 && node.component.problem().is_none()));
}

#[tokio::test(start_paused = true)]
async fn traces_for_a_silent_peer_are_decided_early_at_the_deadline() {
    let network = Network::new();
    let leaving = sampler(&network, 1);
    let silent = sampler(&network, 2);
    sleep(SETTLE).await;

    silent.cluster.calls().serve(&forward(), |_| std::future::pending());
    leaving.send(spans(0..40, 1));
    leaving.cluster.set_exit_deadline(tokio::time::Instant::now() + 4 * SECOND);
    leaving.stop().await;

    assert_eq!(leaving.output_items(), 40);
    assert_eq!(leaving.metric("otelcol_processor_tail_sampling_sampling_trace_dropped_too_early_total"), 40);
}

#[tokio::test(start_paused = true)]
async fn enabling_and_disabling_keeps_open_and_queued_traces() {
    let network = Network::new();
    let disabled = format!("{SAMPLE_ALL}\n{DISABLED}");
    let mut nodes = [1, 2].map(|number| Node::<TailSampling>::start(&network, number, &disabled));
    nodes.iter().for_each(|node| node.send(spans(0..40, 1)));
    sleep(SETTLE).await;

    for node in &mut nodes {
        node.reload(&format!("{SAMPLE_ALL}\n{ENABLED}"));
        sleep(SETTLE).await;
    }
    nodes[0].send(spans(100..140, 1));
    nodes.iter_mut().for_each(|node| node.reload(&disabled));
    assert_eq!(nodes[0].output_items() + nodes[1].output_items(), 0);

    sleep(31 * SECOND).await;
    let output = [nodes[0].output(), nodes[1].output()].concat();
    let sizes = trace_sizes(&output);
    assert_eq!([1, 2].map(|size| sizes.iter().filter(|other| **other == size).count()), [40, 40]);
}

#[tokio::test(start_paused = true)]
async fn flush_by_a_stopping_source_decides_no_shared_trace() {
    let node = sampler(&Network::new(), 1);
    node.send(spans(0..5, 1));
    node.component.release(Flush::All, &node.next);

    assert_eq!(node.output_items(), 0);
}

#[tokio::test(start_paused = true)]
async fn deltas_are_added_on_one_node_and_their_totals_move() {
    let network = Network::new();
    let mut first = Node::<DeltaToCumulative>::start(&network, 1, ENABLED);
    first.send(deltas(1));
    first.reload(&format!("max_stale = \"1h\"\n{ENABLED}"));
    first.send(deltas(2));
    assert_eq!(totals_of(10, &first.output()), 20);

    let second = Node::<DeltaToCumulative>::start(&network, 2, ENABLED);
    sleep(SETTLE).await;
    first.send(deltas(3));
    sleep(SECOND).await;
    second.send(deltas(4));
    sleep(SECOND).await;

    let moved = totals_of(20, &second.output());
    assert!((1..20).contains(&moved), "{moved}");
    assert_eq!(totals_of(20, &first.output()), 20 - moved);

    second.stop().await;
    sleep(SETTLE).await;
    first.send(deltas(5));
    assert_eq!(totals_of(25, &first.output()), 20);
}

#[tokio::test(start_paused = true)]
async fn bypassed_node_continues_the_newer_totals() {
    let network = Network::new();
    let [sender, bypassed] = [1, 2].map(|number| Node::<DeltaToCumulative>::start(&network, number, ENABLED));
    sleep(SETTLE).await;
    sender.send(deltas(1));
    sleep(SECOND).await;
    let owned = bypassed.output_items();

    *bypassed.exporter.capacity.lock() = Capacity::Blocked;
    sender.send(deltas(2));
    sleep(47 * SECOND).await;
    *bypassed.exporter.capacity.lock() = Capacity::Available;
    sleep(SETTLE).await;

    sender.send(deltas(3));
    sleep(SECOND).await;
    assert!(owned > 0);
    assert_eq!(totals_of(10, &bypassed.output()), owned);
}

#[tokio::test(start_paused = true)]
async fn only_the_tenant_and_the_address_cross_an_unencrypted_connection() {
    let network = Network::new();
    let [sender, owner] = [1, 2].map(|number| Node::<DeltaToCumulative>::start(&network, number, ENABLED));
    sleep(SETTLE).await;

    sender.send(deltas(1));
    sleep(SECOND).await;

    let forwarded = owner.output().remove(0).into_parts().remove(0).origin.unwrap();
    let tenant = vec![(TENANT_HEADER.into(), "north".into())];
    assert_eq!(*forwarded, Origin { peer: origin().peer, headers: tenant, ..Origin::default() });
    assert_eq!(forwarded.grpc_port, origin().grpc_port);
}

#[tokio::test(start_paused = true)]
async fn all_metadata_crosses_a_connection_that_the_key_encrypts() {
    let network = Network::new();
    let [sender, owner] = [1, 2].map(|number| {
        let cluster = join_with_key(&network, number, Some(Key::new(b"0123456789abcdef").unwrap()));
        Node::<DeltaToCumulative>::start_in(cluster, ENABLED, Footprint::default())
    });
    sender.exporter.forwards_credentials.store(true, Relaxed);
    sleep(SETTLE).await;

    sender.send(deltas(1));
    sleep(SECOND).await;

    assert_eq!(owner.output().remove(0).into_parts().remove(0).origin, Some(origin()));
    assert_eq!(sender.component.problem(), None);
}

#[tokio::test(start_paused = true)]
async fn data_with_forwarded_credentials_stays_on_its_node_without_encryption() {
    let network = Network::new();
    let holder = sampler(&network, 1);
    holder.exporter.forwards_credentials.store(true, Relaxed);
    holder.send(spans(0..20, 1));

    let peer = sampler(&network, 2);
    sleep(SETTLE).await;
    holder.send(spans(20..40, 1));
    assert!(holder.component.problem().is_some_and(|problem| problem.contains("TLS")));
    assert_eq!(holder.metric("collector_otelcol_cluster_unrouted_items_total"), 20);

    // The open traces still have the credentials.
    holder.exporter.forwards_credentials.store(false, Relaxed);
    holder.stop().await;
    sleep(31 * SECOND).await;
    assert_eq!((holder.output_items(), peer.output_items()), (40, 0));
}

#[tokio::test(start_paused = true)]
async fn full_queues_of_a_backend_outage_split_no_trace() {
    let network = Network::new();
    let nodes = [sampler(&network, 1), sampler(&network, 2)];
    sleep(SETTLE).await;

    for node in &nodes {
        *node.exporter.capacity.lock() = Capacity::Full;
        node.send(spans(0..40, 1));
    }
    sleep(45 * SECOND).await;

    let mut sizes = Vec::new();
    for node in &nodes {
        assert_eq!(node.ring_nodes(), 2);
        *node.exporter.capacity.lock() = Capacity::Available;
        sizes.extend(trace_sizes(&node.output()));
    }
    assert_eq!(sizes, [2; 40]);
}

#[tokio::test(start_paused = true)]
async fn only_the_newest_kept_ids_move_in_any_number_of_passes() {
    let node = Node::<TailSampling>::start(&Network::new(), 1, &format!("num_traces = 100\n{SAMPLE_ALL}"));
    node.send(spans(0..100, 1));
    node.component.release(Flush::All, &node.next);

    let passes = [(); 2].map(|()| node.component.transform.take_foreign(&|_| true).len());
    assert_eq!(passes, [50, 0]);
}

#[tokio::test(start_paused = true)]
async fn unpaired_spans_are_charged_until_they_expire() {
    const CHARGED: &str = "collector_state_bytes{state=\"edges\"}";
    let node = Node::<ServiceGraph>::start(&Network::new(), 1, "");

    node.send(spans(0..100, 1));
    assert!(node.metric(CHARGED) > 100 * 200);

    sleep(15 * SECOND).await;
    node.output();
    assert_eq!(node.metric(CHARGED), 0);
}

#[tokio::test(start_paused = true)]
async fn clustered_total_starts_with_a_zero_after_the_previous_delta() {
    /// Returns a delta of 5 that ends at this second and covers ten, after a point that needs no conversion.
    fn delta(end: u64) -> Telemetry {
        let nanos = |seconds: u64| (seconds * 1_000_000_000).to_string();
        let point = json!({"startTimeUnixNano": nanos(end - 10), "timeUnixNano": nanos(end), "asInt": "5"});
        let metrics = json!([
            {"name": "level", "gauge": {"dataPoints": [point]}},
            {"name": "requests", "sum": {"aggregationTemporality": 1, "dataPoints": [point]}},
        ]);

        request(Kind::Metrics, &json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": metrics}]}]}))
    }

    /// Returns the time in milliseconds and the value of each point.
    fn points(output: &[Telemetry]) -> Vec<(u64, u64)> {
        let groups = output.iter().flat_map(Telemetry::resources);
        let metrics =
            groups.flat_map(|group| group.scopes().flat_map(|scope| scope.metrics()).collect::<Vec<_>>());

        let mut found = Vec::new();
        for points in metrics.filter_map(|metric| metric.points()) {
            for point in points.iter() {
                let otlp::DataPoint::Number(number) = &point else { panic!("unexpected type") };
                found.push((point.time() / 1_000_000, number.as_int().unwrap() as u64));
            }
        }
        found
    }

    let values = [(100_000, 5), (100_000, 5), (110_000, 5), (110_000, 10)];
    for (settings, zeros) in [(ENABLED, &[(90_001, 0)][..]), ("", &[])] {
        let node = Node::<DeltaToCumulative>::start(&Network::new(), 1, settings);
        node.send(delta(100));
        node.send(delta(110));

        let output = node.output();
        assert_eq!(points(&output), [zeros, &values].concat());
        assert_eq!(output.iter().map(Telemetry::items).sum::<usize>(), zeros.len() + values.len());
    }
}

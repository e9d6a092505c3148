//! Tests of load balancing while backends are added and removed.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use cluster::memory::Network;
use cluster::{Clock, Cluster, Config};
use component::{InstanceControl, RunError, Services, Setup, Stop};
use model::flow::{Capacity, Consume as _, Downstream as _};
use otelcol_components::Consumer;
use otelcol_components::exporter::loadbalancing::{Arguments, LoadBalancing};
use otlp::{Kind, Telemetry, from_json};
use syntax::{FromValue as _, Scope};
use tokio::task::JoinHandle;

use crate::support::{GRPC_AND_HTTP, TestReceiver, until};

const TRACES: usize = 64;

struct Balancer {
    input: Consumer,
    control: InstanceControl,
    running: JoinHandle<Result<(), RunError>>,
    setup: Setup,
}

fn arguments(backends: &[TestReceiver]) -> Arguments {
    let addresses: Vec<String> = backends.iter().map(|backend| backend.addresses()[0].to_string()).collect();
    let protocol = "protocol { otlp { client { tls { insecure = true } } } }";
    let source = format!("{protocol}\nresolver {{ static {{ hostnames = {addresses:?} }} }}");
    syntax::decode_str(&source, &Scope::new()).unwrap()
}

impl Balancer {
    async fn start(dir: &Path, backends: &[TestReceiver]) -> Self {
        Self::with_arguments(dir, arguments(backends)).await
    }

    async fn with_arguments(dir: &Path, arguments: Arguments) -> Self {
        Self::with_services(dir, arguments, Services::default()).await
    }

    async fn with_services(dir: &Path, arguments: Arguments, services: Services) -> Self {
        let setup = Setup::detached("otelcol.exporter.loadbalancing.x", dir, Services::default());
        let instance = setup.subcomponent::<LoadBalancing>("x", arguments, services).unwrap();
        let Some(syntax::Value::Object(exports)) = instance.exports else { panic!("no exports") };
        let input = Consumer::from_value(exports.get("input").unwrap()).unwrap();
        let running = tokio::spawn(instance.run);
        until(|| input.capacity(Kind::Traces) == Capacity::Available).await;
        Self { input, control: instance.control, running, setup }
    }

    /// Sends one span for each trace.
    fn send(&self) {
        let spans: Vec<String> = (1..=TRACES).map(|id| format!(r#"{{"traceId":"{id:032x}"}}"#)).collect();
        let json = format!(r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{}]}}]}}]}}"#, spans.join(","));
        let bytes = from_json(Kind::Traces, json.as_bytes()).unwrap();
        self.input.consume(Telemetry::validate(Kind::Traces, bytes.into()).unwrap());
    }

    async fn stop(self) {
        self.control.stop(Stop::Exit);
        self.running.await.unwrap().unwrap();
    }
}

/// Waits until a span of every trace has arrived, and returns the trace IDs of each backend.
async fn trace_ids_by_backend(backends: &[TestReceiver]) -> Vec<BTreeSet<Vec<u8>>> {
    until(|| backends.iter().map(|backend| backend.collected.items()).sum::<usize>() == TRACES).await;
    backends.iter().map(trace_ids).collect()
}

/// Returns the trace IDs that a backend has received since the previous call.
fn trace_ids(backend: &TestReceiver) -> BTreeSet<Vec<u8>> {
    let received = backend.collected.take();
    received.iter().flat_map(Telemetry::spans).map(|span| span.trace_id().into_owned()).collect()
}

/// Returns two backends that reject all data and two that accept it.
fn old_and_new() -> ([TestReceiver; 2], [TestReceiver; 2]) {
    let [old, new] = [(); 2].map(|()| [TestReceiver::new(GRPC_AND_HTTP), TestReceiver::new(GRPC_AND_HTTP)]);
    old.iter().for_each(|backend| backend.collected.queue().set_capacity(Capacity::Full));
    (old, new)
}

#[tokio::test(flavor = "multi_thread")]
async fn queued_spans_of_replaced_backends_follow_their_traces() {
    let (old, new) = old_and_new();
    let dir = tempfile::tempdir().unwrap();
    let balancer = Balancer::start(dir.path(), &old).await;
    balancer.send();
    balancer.control.update(Arc::new(arguments(&new)));
    let redistributed = trace_ids_by_backend(&new).await;
    assert!(redistributed.iter().all(|trace_ids| !trace_ids.is_empty()), "{redistributed:?}");
    let is_counted = |line: &str| {
        line.starts_with("otelcol_loadbalancer_backend_outcome_total") && line.contains("success=\"true\"")
    };
    until(|| balancer.setup.metrics().text().lines().filter(|line| is_counted(line)).count() == 2).await;
    balancer.send();
    assert_eq!(trace_ids_by_backend(&new).await, redistributed);
    balancer.stop().await;
}

/// Starts two nodes, and waits until each has the other as a peer.
async fn two_nodes() -> [Cluster; 2] {
    let network = Network::new();
    let nodes = [1, 2].map(|number| {
        let config = Config::new(format!("node-{number}"), format!("10.0.0.{number}:1").parse().unwrap());
        let config = config.joining(["10.0.0.1:1", "10.0.0.2:1"]).unwrap();
        let (metrics, runtime) = (prometheus::Registry::new(), tokio::runtime::Handle::current());
        Cluster::start_in_memory(config, &network, Clock::system(), &metrics, &runtime).unwrap()
    });

    nodes.iter().for_each(Cluster::participate);
    testkit::until("the nodes form a cluster", || nodes.iter().all(|node| node.peers().len() == 2)).await;
    nodes
}

#[tokio::test(flavor = "multi_thread")]
async fn peer_routes_the_queues_of_backends_that_it_has_removed() {
    let (old, new) = old_and_new();
    let dir = tempfile::tempdir().unwrap();
    let [leaving_node, staying_node] = two_nodes().await;
    let start = async |name: &str, backends: &[TestReceiver], node: &Cluster| {
        let services = Services::default().with(node.clone());
        Balancer::with_services(&dir.path().join(name), arguments(backends), services).await
    };
    let leaving = start("leaving", &old, &leaving_node).await;
    let staying = start("staying", &new, &staying_node).await;

    leaving.send();
    leaving.stop().await;
    let rerouted = trace_ids_by_backend(&new).await;

    staying.send();
    assert_eq!(trace_ids_by_backend(&new).await, rerouted);
    staying.stop().await;
}

/// Returns the number of queue directories of a balancer that was started in `dir`.
fn queue_count(dir: &Path) -> usize {
    std::fs::read_dir(dir.join("x/backends/queue")).unwrap().count()
}

#[tokio::test(flavor = "multi_thread")]
async fn queues_of_replaced_backends_are_deleted_after_redistribution() {
    let (old, new) = old_and_new();
    let dir = tempfile::tempdir().unwrap();
    let balancer = Balancer::start(dir.path(), &old).await;
    let before = queue_count(dir.path());

    balancer.send();
    balancer.control.update(Arc::new(arguments(&new)));
    trace_ids_by_backend(&new).await;

    let stored_backends = || std::fs::read_to_string(dir.path().join("x/receivers")).unwrap().lines().count();
    testkit::until("only the new backends have queues", || {
        queue_count(dir.path()) == before && stored_backends() == new.len()
    })
    .await;
    balancer.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_exporter_leaves_only_the_queues_that_have_data() {
    let ([rejecting, _], [accepting, _]) = old_and_new();
    let backends = [rejecting, accepting];
    let dir = tempfile::tempdir().unwrap();
    let balancer = Balancer::start(dir.path(), &backends).await;
    balancer.send();

    balancer.control.stop(Stop::Removed);
    balancer.running.await.unwrap().unwrap();

    assert_eq!(queue_count(dir.path()), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn queued_spans_follow_traces_after_replacement_while_stopped() {
    let (old, new) = old_and_new();
    let dir = tempfile::tempdir().unwrap();
    let balancer = Balancer::start(dir.path(), &old).await;
    balancer.send();
    balancer.stop().await;
    let balancer = Balancer::start(dir.path(), &new).await;
    let redistributed = trace_ids_by_backend(&new).await;
    balancer.send();
    assert_eq!(trace_ids_by_backend(&new).await, redistributed);
    balancer.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn crash_during_redistribution_loses_no_traces() {
    let (old, new) = old_and_new();
    let dir = tempfile::tempdir().unwrap();
    let balancer = Balancer::start(dir.path(), &old).await;
    balancer.send();
    balancer.stop().await;
    let (path, mut replaced) = (dir.path().to_owned(), arguments(&new));
    replaced.sending_queue = Some(syntax::decode_str("wait_for_result = true", &Scope::new()).unwrap());
    // Dropping the runtime cancels its tasks without cleanup, which simulates a crash.
    let run_and_crash = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        drop(runtime.block_on(Balancer::with_arguments(&path, replaced)));
    };
    tokio::task::spawn_blocking(run_and_crash).await.unwrap();
    let balancer = Balancer::start(dir.path(), &new).await;
    let mut traces = BTreeSet::new();
    testkit::until("all traces to arrive", || {
        traces.extend(new.iter().flat_map(trace_ids));
        traces.len() == TRACES
    })
    .await;
    balancer.stop().await;
}

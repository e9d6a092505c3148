//! The size of an exporter's requests.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use component::{Registration, Services};
use model::flow::{Capacity, Consume as _, Downstream as _};
use otelcol_components::Consumer;
use otlp::{Kind, Telemetry};
use parking_lot::Mutex;
use runtime::{Controller, Options, Source};
use syntax::{FromValue as _, Value};
use testkit::server::{Server, build_response};
use testkit::until;
use tokio::runtime::Handle;

use crate::support::{GRPC_AND_HTTP, TestReceiver, telemetry};

const BATCH: &str = "otelcol.processor.batch.a";
const EXPORTER: &str = "otelcol.exporter.otlphttp.a";
const DEADLINE: Duration = Duration::from_secs(60);
const ITEMS: usize = 1000;

/// A backend that records the items of each request, and responds with `status`.
#[derive(Default)]
struct Backend {
    status: u16,
    attempted: Vec<usize>,
    stored: Vec<usize>,
}

async fn serve(kind: Kind) -> (Server, Arc<Mutex<Backend>>) {
    let backend = Arc::new(Mutex::new(Backend { status: 503, ..Backend::default() }));
    let receiving = Arc::clone(&backend);

    let server = Server::start(move |request| {
        let items = Telemetry::validate(kind, request.body().clone()).unwrap().items();
        let mut backend = receiving.lock();
        backend.attempted.push(items);
        if backend.status == 200 {
            backend.stored.push(items);
        }
        build_response(backend.status, "")
    });
    (server.await, backend)
}

/// A runtime with the components of a configuration.
struct Collector(Controller);

impl Collector {
    async fn start(directory: &Path, config: &str) -> Self {
        static FAMILIES: &[&[Registration]] = &[otelcol_components::COMPONENTS];
        let options = Options {
            families: FAMILIES,
            stability: syntax::Stability::GenerallyAvailable,
            version: String::new(),
            storage: directory.to_owned(),
            services: Services::default(),
            data: Handle::current(),
            cluster_name: String::new(),
            removal_deadline: DEADLINE,
            on_logging: Arc::new(|_| {}),
        };

        let collector = Self(Controller::start(options).unwrap());
        collector.load(config).await;
        collector
    }

    async fn load(&self, config: &str) {
        let loaded = self.0.load(Source::text("test.alloy", config)).await;
        loaded.unwrap_or_else(|error| panic!("{}", error.render_plain()));
    }

    /// Passes `ITEMS` items to a component.
    async fn send(&self, id: &str, kind: Kind) {
        let Some(Value::Object(exports)) = self.0.exports(id) else { panic!("no exports") };
        let input = Consumer::from_value(exports.get("input").unwrap()).unwrap();

        until("the input opens", || input.capacity(kind) == Capacity::Available).await;
        input.consume(telemetry(kind, ITEMS));
    }

    async fn stop(self) {
        assert_eq!(self.0.shutdown(DEADLINE).await, Vec::<String>::new());
    }
}

fn exporter(label: &str, server: &Server) -> String {
    let client = format!("client {{\nendpoint = \"http://{}\"\ncompression = \"none\"\n}}", server.address());
    let retry = "retry_on_failure { initial_interval = \"10ms\" }";
    format!("otelcol.exporter.otlphttp \"{label}\" {{\n{client}\n{retry}\n}}\n")
}

fn output(id: &str) -> String {
    format!("output {{\nmetrics = [{id}.input]\nlogs = [{id}.input]\ntraces = [{id}.input]\n}}")
}

fn batch(max_size: usize, next: &str) -> String {
    let sizes = format!("send_batch_size = {max_size}\nsend_batch_max_size = {max_size}");
    format!("otelcol.processor.batch \"a\" {{\n{sizes}\n{}\n}}\n", output(next))
}

/// Starts an exporter with a batch processor in front of it.
async fn start(server: &Server, directory: &Path, max_size: usize) -> Collector {
    Collector::start(directory, &(exporter("a", server) + &batch(max_size, EXPORTER))).await
}

async fn wait_for_all_items(backend: &Mutex<Backend>) {
    until("all items arrive", || backend.lock().stored.iter().sum::<usize>() == ITEMS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_limit_holds_after_an_outage() {
    for kind in Kind::ALL {
        let (server, backend) = serve(kind).await;
        let directory = tempfile::tempdir().unwrap();
        let collector = start(&server, directory.path(), 100).await;

        collector.send(BATCH, kind).await;
        until("a request fails", || !backend.lock().attempted.is_empty()).await;
        backend.lock().status = 200;

        wait_for_all_items(&backend).await;
        assert_eq!(backend.lock().attempted.iter().max(), Some(&100), "{kind:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn current_batch_limit_holds_for_the_backlog_of_an_earlier_process() {
    let (server, backend) = serve(Kind::Metrics).await;
    let directory = tempfile::tempdir().unwrap();

    let collector = start(&server, directory.path(), 500).await;
    collector.send(BATCH, Kind::Metrics).await;
    collector.stop().await;

    backend.lock().status = 200;
    let _restarted = start(&server, directory.path(), 200).await;

    wait_for_all_items(&backend).await;
    assert_eq!(backend.lock().stored.iter().max(), Some(&200));
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_limit_follows_a_reload_of_a_processor_on_the_way() {
    let (first, _) = serve(Kind::Logs).await;
    let (second, backend) = serve(Kind::Logs).await;
    let directory = tempfile::tempdir().unwrap();
    let config = |next: &str| {
        let filter = format!("otelcol.processor.filter \"a\" {{\n{}\n}}\n", output(next));
        exporter("a", &first) + &exporter("b", &second) + &filter + &batch(100, "otelcol.processor.filter.a")
    };

    let collector = Collector::start(directory.path(), &config(EXPORTER)).await;
    collector.load(&config("otelcol.exporter.otlphttp.b")).await;
    backend.lock().status = 200;
    collector.send("otelcol.exporter.otlphttp.b", Kind::Logs).await;

    wait_for_all_items(&backend).await;
    assert_eq!(backend.lock().attempted.iter().max(), Some(&100));
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_limit_ends_with_its_processor() {
    let (server, backend) = serve(Kind::Logs).await;
    let directory = tempfile::tempdir().unwrap();
    let collector = start(&server, directory.path(), 100).await;
    backend.lock().status = 200;

    collector.load(&exporter("a", &server)).await;

    // The processor stops in the background.
    let request_exceeds_limit = async {
        while backend.lock().stored.iter().all(|items| *items <= 100) {
            backend.lock().stored.clear();
            collector.send(EXPORTER, Kind::Logs).await;
            wait_for_all_items(&backend).await;
        }
    };
    tokio::time::timeout(DEADLINE, request_exceeds_limit).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_exporter_keeps_the_batch_limit_for_its_backlog() {
    let (server, backend) = serve(Kind::Metrics).await;
    let directory = tempfile::tempdir().unwrap();
    let collector = start(&server, directory.path(), 100).await;
    collector.send(BATCH, Kind::Metrics).await;

    collector.load("otelcol.processor.batch \"a\" {\noutput {}\n}").await;
    backend.lock().status = 200;

    wait_for_all_items(&backend).await;
    assert_eq!(backend.lock().attempted.iter().max(), Some(&100));
}

/// The load balancer starts its exporter only after the load, when it has resolved the backends.
#[tokio::test(flavor = "multi_thread")]
async fn load_balancer_sends_an_earlier_backlog_within_the_batch_limit() {
    const BALANCER: &str = "otelcol.exporter.loadbalancing.a";
    let backend = TestReceiver::new(GRPC_AND_HTTP);
    let directory = tempfile::tempdir().unwrap();
    let config = |max_size| {
        let protocol = "protocol { otlp { client { tls { insecure = true } } } }";
        let resolver = format!("resolver {{ static {{ hostnames = [\"{}\"] }} }}", backend.addresses()[0]);
        format!("otelcol.exporter.loadbalancing \"a\" {{\n{protocol}\n{resolver}\n}}\n")
            + &batch(max_size, BALANCER)
    };

    backend.collected.queue().set_capacity(Capacity::Full);
    let collector = Collector::start(directory.path(), &config(500)).await;
    collector.send(BATCH, Kind::Traces).await;
    collector.stop().await;

    backend.collected.queue().set_capacity(Capacity::Available);
    let _restarted = Collector::start(directory.path(), &config(200)).await;

    until("all items arrive", || backend.collected.items() == ITEMS).await;
    assert_eq!(backend.collected.take().iter().map(Telemetry::items).max(), Some(200));
}

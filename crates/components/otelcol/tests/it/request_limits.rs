//! The size of an exporter's requests.

use std::path::Path;
use std::sync::Arc;

use component::TransformComponent;
use model::flow::Consume as _;
use otelcol_components::exporter::{ExportWriter, otlphttp::Http};
use otelcol_components::processor::batch::Batch;
use otlp::{Kind, Telemetry};
use parking_lot::Mutex;
use sink::WriterComponent;
use syntax::Scope;
use testkit::server::{Server, build_response};
use testkit::until;

use crate::pipeline::RunningComponent;
use crate::support::telemetry;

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

/// Starts an exporter, and then a batch processor in front of it, as the runtime does.
fn start(server: &Server, directory: &Path, max_size: usize) -> [RunningComponent; 2] {
    let client = format!("client {{\nendpoint = \"http://{}\"\ncompression = \"none\"\n}}", server.address());
    let source = format!("{client}\nretry_on_failure {{ initial_interval = \"10ms\" }}");
    let exporter =
        RunningComponent::start::<WriterComponent<ExportWriter<Http>>>(&source, &Scope::new(), directory);

    let mut scope = Scope::new();
    scope.insert("next", exporter.export("input"));
    let output = "output {\nmetrics = [next]\nlogs = [next]\ntraces = [next]\n}";
    let source = format!("send_batch_size = {max_size}\nsend_batch_max_size = {max_size}\n{output}");

    [RunningComponent::stateless::<TransformComponent<Batch>>(&source, &scope), exporter]
}

async fn wait_for_all_items(backend: &Mutex<Backend>) {
    until("all items arrive", || backend.lock().stored.iter().sum::<usize>() == ITEMS).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_limit_holds_after_an_outage() {
    for kind in Kind::ALL {
        let (server, backend) = serve(kind).await;
        let directory = tempfile::tempdir().unwrap();
        let [batch, _exporter] = start(&server, directory.path(), 100);

        batch.input().consume(telemetry(kind, ITEMS));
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

    let [batch, exporter] = start(&server, directory.path(), 500);
    batch.input().consume(telemetry(Kind::Metrics, ITEMS));
    batch.stop().await;
    exporter.stop().await;

    backend.lock().status = 200;
    let _restarted = start(&server, directory.path(), 200);

    wait_for_all_items(&backend).await;
    assert_eq!(backend.lock().stored.iter().max(), Some(&200));
}

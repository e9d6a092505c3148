//! Stops an exporter whose backend has accepted only a part of a payload.

use std::sync::Arc;

use model::flow::Consume as _;
use otelcol_components::exporter::{ExportWriter, otlphttp::Http};
use otlp::{Kind, Telemetry};
use parking_lot::Mutex;
use sink::WriterComponent;
use syntax::Scope;
use testkit::server::{Server, build_response};
use testkit::until;

use crate::pipeline::RunningComponent;
use crate::support::telemetry;

type Exporter = WriterComponent<ExportWriter<Http>>;

const ITEMS: usize = 16;

/// A backend that makes the exporter split its payload, accepts one part, and then fails until it recovers.
#[derive(Default)]
struct Backend {
    stored_items: usize,
    has_failed: bool,
    has_recovered: bool,
}

impl Backend {
    /// Returns the status for a request with this many items.
    fn receive(&mut self, items: usize) -> u16 {
        if !self.has_recovered && self.stored_items > 0 {
            self.has_failed = true;
            return 503;
        }
        if !self.has_recovered && items == ITEMS {
            return 413;
        }

        self.stored_items += items;
        200
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn accepted_part_of_a_split_payload_is_not_repeated_after_a_restart() {
    let backend = Arc::new(Mutex::new(Backend::default()));
    let receiving = Arc::clone(&backend);
    let server = Server::start(move |request| {
        let items = Telemetry::validate(Kind::Logs, request.body().clone()).unwrap().items();
        build_response(receiving.lock().receive(items), "")
    })
    .await;

    let directory = tempfile::tempdir().unwrap();
    let source = format!("client {{\nendpoint = \"http://{}\"\ncompression = \"none\"\n}}", server.address());
    let start = || RunningComponent::start::<Exporter>(&source, &Scope::new(), directory.path());

    let exporter = start();
    exporter.input().consume(telemetry(Kind::Logs, ITEMS));
    until("the second part fails", || backend.lock().has_failed).await;
    exporter.stop().await;

    backend.lock().has_recovered = true;
    let _restarted = start();
    until("the rest arrives", || backend.lock().stored_items >= ITEMS).await;
    assert_eq!(backend.lock().stored_items, ITEMS);
}

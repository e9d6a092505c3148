//! Tests the transport settings of OTLP receivers and exporters.

use model::flow::Consume as _;
use otelcol_components::exporter::otlp::Grpc;
use otlp::Kind;

use crate::support::{TestExporter, TestReceiver, telemetry, until};

#[tokio::test]
async fn grpc_is_delivered_over_a_unix_socket() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("otlp.sock").display().to_string();
    let receiver = TestReceiver::new(&format!("grpc {{\ntransport = \"unix\"\nendpoint = {path:?}\n}}"));
    let source = format!("client {{\nendpoint = \"unix://{path}\"\ntls {{ insecure = true }}\n}}");
    let exporter = TestExporter::<Grpc>::new(&source);
    exporter.input.consume(telemetry(Kind::Traces, 3));
    until(|| receiver.collected.items() == 3).await;
}

//! Tests of what `otelcol.exporter.syslog` puts on the wire.

use component::{Component as _, Services, Setup};
use model::flow::Consume as _;
use otelcol_components::exporter::syslog::Syslog;
use otlp::{Kind, Telemetry};
use serde_json::{Value, json};
use sink::WriterComponent;
use tempfile::TempDir;
use testkit::TEST_TIMEOUT;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::{TcpListener, UdpSocket};
use tokio::time::timeout;

/// The start of a message whose record has no time and no header attributes.
const HEADER: &str = "<165>1 1970-01-01T00:00:00Z - - - - -";
const STACK_TRACE: &str = "failed:\n404 Not Found";

/// Starts an exporter and sends it one record with `attributes`.
fn export(port: u16, settings: &str, attributes: &[(&str, &str)]) -> (WriterComponent<Syslog>, TempDir) {
    export_records(port, settings, vec![record(attributes)])
}

fn record(attributes: &[(&str, &str)]) -> Value {
    let attributes: Vec<_> =
        attributes.iter().map(|(key, value)| json!({"key": key, "value": {"stringValue": value}})).collect();
    json!({"attributes": attributes})
}

fn export_records(port: u16, settings: &str, records: Vec<Value>) -> (WriterComponent<Syslog>, TempDir) {
    let source = format!("endpoint = \"127.0.0.1\"\nport = {port}\n{settings}\ntls {{ insecure = true }}");
    let arguments = syntax::decode_str(&source, &syntax::Scope::new()).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let setup = Setup::detached("otelcol.exporter.syslog.x", directory.path(), Services::default());
    let (component, exports) = WriterComponent::<Syslog>::build(arguments, &setup).unwrap();

    let request = json!({"resourceLogs": [{"scopeLogs": [{"logRecords": records}]}]});
    let request = otlp::from_json(Kind::Logs, request.to_string().as_bytes()).unwrap();
    exports.input.consume(Telemetry::validate(Kind::Logs, request.into()).unwrap());

    (component, directory)
}

async fn receive_over_tcp(settings: &str, attributes: &[(&str, &str)]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let _exporter = export(listener.local_addr().unwrap().port(), settings, attributes);

    let (mut stream, _) = timeout(TEST_TIMEOUT, listener.accept()).await.unwrap().unwrap();

    // The message is written at once, and the connection stays open.
    let mut message = [0; 256];
    let length = timeout(TEST_TIMEOUT, stream.read(&mut message)).await.unwrap().unwrap();
    String::from_utf8_lossy(&message[..length]).into_owned()
}

#[tokio::test]
async fn newline_framing_escapes_newlines() {
    let text = receive_over_tcp("", &[("message", STACK_TRACE)]).await;
    assert_eq!(text, format!("{HEADER} failed:\\n404 Not Found\n"));

    let text = receive_over_tcp("protocol = \"rfc3164\"", &[("message", STACK_TRACE)]).await;
    assert_eq!(text, "<165>Jan  1 00:00:00 - failed:\\n404 Not Found\n");
}

#[tokio::test]
async fn octet_counting_sends_the_message_unchanged() {
    let text = receive_over_tcp("enable_octet_counting = true", &[("message", STACK_TRACE)]).await;
    assert_eq!(text, format!("59 {HEADER} {STACK_TRACE}"));
}

#[tokio::test]
async fn header_fields_cannot_contain_their_delimiter() {
    let attributes = [
        ("priority", "1>\n2"),
        ("version", "1 "),
        ("hostname", "a\nb"),
        ("appname", "my app"),
        ("msg_id", ""),
    ];
    let text = receive_over_tcp("", &attributes).await;
    assert_eq!(text, "<165>1 1970-01-01T00:00:00Z a_b my_app - - -\n");
}

#[tokio::test]
async fn datagram_contains_only_the_message() {
    for settings in ["network = \"udp\"", "network = \"udp\"\nenable_octet_counting = true"] {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let _exporter = export(socket.local_addr().unwrap().port(), settings, &[("message", STACK_TRACE)]);

        let mut datagram = [0; 256];
        let length = timeout(TEST_TIMEOUT, socket.recv(&mut datagram)).await.unwrap().unwrap();
        assert_eq!(String::from_utf8_lossy(&datagram[..length]), format!("{HEADER} {STACK_TRACE}"));
    }
}

#[tokio::test]
async fn backlog_arrives_in_order_on_one_connection() {
    const RECORDS: usize = 2000;

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let records = (0..RECORDS).map(|number| record(&[("message", &format!("{number:01000}"))]));
    let _exporter = export_records(listener.local_addr().unwrap().port(), "", records.collect());

    let (stream, _) = timeout(TEST_TIMEOUT, listener.accept()).await.unwrap().unwrap();
    let mut lines = BufReader::new(stream).lines();

    for number in 0..RECORDS {
        let line = timeout(TEST_TIMEOUT, lines.next_line()).await.unwrap().unwrap();
        assert_eq!(line, Some(format!("{HEADER} {number:01000}")));
    }
}

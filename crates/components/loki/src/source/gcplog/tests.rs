//! Tests both strategies over loopback sockets.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use component::{Component as _, Services};
use http_body_util::Full;
use model::flow::{Capacity, Consume, Visitor};
use model::logs::Lines;
use model::{LabelsBuilder, Receipt};
use push_source::PushComponent;
use serde_json::json;
use syntax::{Scope, ToValue as _};
use testkit::CollectedLines;
use testkit::server::{Server, build_response};

use super::*;

const ENTRY: &str = r#"{"timestamp":"1970-01-01T00:00:05Z","textPayload":"hello"}"#;

fn build(receiver: &LogsReceiver, block: &str) -> (PushComponent<GcpLog>, Setup) {
    let scope = Scope::new().with("to", vec![receiver.to_value()].to_value());
    let arguments = syntax::decode_str(&format!("forward_to = to\n{block}"), &scope).unwrap();
    let setup = Setup::detached("loki.source.gcplog.x", Path::new("/nowhere"), Services::default());
    (PushComponent::<GcpLog>::build(arguments, &setup).unwrap().0, setup)
}

#[tokio::test]
async fn push_accepts_only_valid_messages_with_capacity() {
    let (lines, receiver) = (CollectedLines::default(), LogsReceiver::new("to"));
    receiver.fill(lines.clone());
    let http = "http {\nlisten_address = \"127.0.0.1\"\nlisten_port = 0\n}";
    let (component, _setup) =
        build(&receiver, &format!("push {{\n{http}\nuse_incoming_timestamp = true\n}}"));
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    for (data, capacity, is_accepted) in [
        (ENTRY, Capacity::Available, true),
        ("text", Capacity::Available, false),
        ("{}", Capacity::Available, false),
        (ENTRY, Capacity::Blocked, false),
    ] {
        lines.queue().set_capacity(capacity);
        let body =
            json!({ "subscription": "s", "message": { "messageId": "1", "data": STANDARD.encode(data) } });
        let request = Request::post(format!("http://{}{}", component.address(), push::PATH));
        let request = request.header("x-scope-orgid", "one").body(Full::new(Bytes::from(body.to_string())));
        let response = client.send(request.unwrap()).await.unwrap();
        assert_eq!(response.status() == 204, is_accepted, "{data}");
    }
    let lines = lines.take();
    assert_eq!((lines.len(), lines[0].text.as_str(), lines[0].time), (1, "hello", 5_000_000_000));
    assert_eq!(lines[0].labels, r#"{__tenant_id__="one"}"#);
}

#[test]
fn keys_become_snake_case_labels() {
    let mut labels = LabelsBuilder::default();
    let pairs = serde_json::from_str(r#"{"k8s-pod/appName":"a","Zone":"b","unset":null}"#).unwrap();
    entry::set_all(&mut labels, "x_", pairs);
    assert_eq!(labels.iter().collect::<Vec<_>>(), [("x_k8s_pod_app_name", "a"), ("x_zone", "b")]);
}

#[test]
fn workers_stay_within_limits() {
    for (messages, bytes, expected) in
        [(1000, 1 << 30, (4, 250)), (1, 0, (1, 1)), (-1, 0, (8, 1000)), (0, 1, (1, 1000))]
    {
        let limit = Limit { max_outstanding_bytes: ByteSize(bytes), max_outstanding_messages: messages };
        assert_eq!(pull::concurrency(&limit), expected);
    }
}

/// A stage that holds its receipts until it is flushed, or until the test completes them.
#[derive(Clone, Default)]
struct HeldReceipts(Arc<Mutex<Vec<Receipt>>>);

impl Consume<Logs> for HeldReceipts {
    fn consume(&self, lines: Lines<'_>) {
        self.0.lock().push(lines.receipt.clone());
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        let flush = || self.0.lock().drain(..).for_each(Receipt::acknowledge);
        visitor.buffer(&flush);
        visitor.gate(&Capacity::Available);
    }
}

/// Encodes a short length-delimited Protocol Buffers field.
fn field(tag: u8, value: &[u8]) -> Vec<u8> {
    [&[(tag << 3) | 2, value.len() as u8][..], value].concat()
}

#[tokio::test]
async fn pull_acknowledges_only_delivered_messages() {
    let settled = Arc::new(Mutex::new(Vec::new()));
    let (log, pulls) = (settled.clone(), AtomicUsize::new(0));
    let server = Server::start(move |request| {
        let method = request.uri().path().rsplit('/').next().unwrap();
        let mut message = Vec::new();
        // The message of a release ends with the ID directly after the subscription: its deadline is 0.
        if method == "Acknowledge" || request.body().ends_with(b"/s\x22\x02id") {
            log.lock().push(method.to_owned());
        } else if method == "Pull" && pulls.fetch_add(1, Ordering::Relaxed) < 2 {
            message = field(1, &[field(1, b"id"), field(2, &field(1, ENTRY.as_bytes()))].concat());
        }
        let mut response = build_response(200, net::grpc::frame(&message));
        response.headers_mut().insert("grpc-status", "0".parse().unwrap());
        response
    })
    .await;
    let (held, receiver) = (HeldReceipts::default(), LogsReceiver::new("to"));
    receiver.fill(held.clone());
    let block =
        "pull {\nproject_id = \"p\"\nsubscription = \"s\"\nlimit {\nmax_outstanding_messages = 1\n}\n}";
    let (component, _setup) = build(&receiver, block);
    let host = server.address().to_string();
    let environment = Environment::from_pairs([("PUBSUB_EMULATOR_HOST", host.as_str())]);
    let task = attribution::spawn(pull::run(component.state(), environment));

    testkit::until("the first delivery", || !held.0.lock().is_empty()).await;
    assert!(settled.lock().is_empty());
    held.0.lock().clear();
    testkit::until("the redelivery", || !held.0.lock().is_empty()).await;
    assert_eq!(*settled.lock(), ["ModifyAckDeadline"]);
    held.0.lock().drain(..).for_each(Receipt::acknowledge);
    testkit::until("the acknowledgment", || settled.lock().len() == 2).await;
    assert_eq!(*settled.lock(), ["ModifyAckDeadline", "Acknowledge"]);
    task.abort();
}

#[tokio::test]
async fn shutdown_acknowledges_held_messages_despite_failed_calls() {
    const FAILED_CALLS: usize = 3;

    let acknowledge_calls = Arc::new(AtomicUsize::new(0));
    let calls = acknowledge_calls.clone();
    let server = Server::start(move |request| {
        let is_acknowledge = request.uri().path().ends_with("/Acknowledge");
        let is_unavailable = is_acknowledge && calls.fetch_add(1, Ordering::Relaxed) < FAILED_CALLS;

        let message = field(1, &[field(1, b"id"), field(2, &field(1, ENTRY.as_bytes()))].concat());
        let mut response = build_response(200, net::grpc::frame(&message));
        let status = if is_unavailable { "14" } else { "0" };
        response.headers_mut().insert("grpc-status", status.parse().unwrap());
        response
    })
    .await;

    let held = HeldReceipts::default();
    let receiver = LogsReceiver::new("to");
    receiver.fill(held.clone());
    let block =
        "pull {\nproject_id = \"p\"\nsubscription = \"s\"\nlimit {\nmax_outstanding_messages = 1\n}\n}";
    let (component, _setup) = build(&receiver, block);

    let host = server.address().to_string();
    let environment = Environment::from_pairs([("PUBSUB_EMULATOR_HOST", host.as_str())]);
    let shutdown = async {
        testkit::until("the delivery", || !held.0.lock().is_empty()).await;
        GcpLog::drain_background(component.state()).await;
    };
    tokio::select! {
        () = shutdown => {}
        never = pull::run(component.state(), environment) => match never {},
    }

    assert_eq!(acknowledge_calls.load(Ordering::Relaxed), FAILED_CALLS + 1);
    assert!(held.0.lock().is_empty(), "a batch was forwarded during the shutdown");
}

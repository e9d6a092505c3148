//! Tests the component over loopback sockets, with an in-memory receiver.

use std::path::Path;

use bytes::Bytes;
use component::{Component as _, Services};
use http::request::Builder;
use http_body_util::Full;
use model::flow::{Capacity, Consume, Signal as _, Visitor};
use model::logs::Lines;
use push_source::PushComponent;
use syntax::{Scope, ToValue as _};
use testkit::CollectedLines;

use super::*;

struct Fixture {
    component: PushComponent<Api>,
    lines: CollectedLines,
    receiver: LogsReceiver,
    setup: Setup,
}

impl Fixture {
    fn new(extra_arguments: &str) -> Self {
        let lines = CollectedLines::default();
        let receiver = LogsReceiver::new("to");
        receiver.fill(lines.clone());
        let scope = Scope::new().with("to", vec![receiver.to_value()].to_value());
        let http = "http {\nlisten_address = \"127.0.0.1\"\nlisten_port = 0\n}";
        let arguments =
            syntax::decode_str(&format!("forward_to = to\n{http}\n{extra_arguments}"), &scope).unwrap();
        let setup = Setup::detached("loki.source.api.x", Path::new("/nowhere"), Services::default());
        let (component, _) = PushComponent::<Api>::build(arguments, &setup).unwrap();
        Self { component, lines, receiver, setup }
    }

    async fn send(&self, request: Builder, path: &str, body: impl Into<Bytes>) -> (u16, String) {
        let client =
            net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
        let url = format!("http://{}{path}", self.component.address());
        let response = client.send(request.uri(url).body(Full::new(body.into())).unwrap()).await.unwrap();
        let status = response.status().as_u16();
        let body = net::read_body(response, 1 << 20).await.unwrap();
        (status, String::from_utf8(body.to_vec()).unwrap())
    }

    async fn push(&self, body: &str) -> (u16, String) {
        let request = Request::post("/").header("content-type", "application/json; charset=utf-8");
        self.send(request, "/loki/api/v1/push", body.to_owned()).await
    }
}

const TWO_LINES: &str = r#"{"streams":[{"stream":{"app":"web","__x":"y"},"values":[["5","a"],["5","a"]]}]}"#;

#[tokio::test]
async fn lines_get_labels_and_arrival_timestamps() {
    let fixture = Fixture::new("labels = { gateway = \"one\", app = \"fixed\" }");
    assert_eq!(fixture.push(TWO_LINES).await, (204, String::new()));
    let lines = fixture.lines.take();
    assert_eq!(lines[0].labels, r#"{app="fixed", gateway="one"}"#);
    assert!(lines[0].time > 1_700_000_000_000_000_000 && lines[1].time > lines[0].time, "{lines:?}");
    let raw = fixture.send(Request::post("/"), "/api/v1/raw", "a\r\n\nb").await;
    assert_eq!((raw.0, fixture.lines.len()), (204, 2));
}

#[tokio::test]
async fn invalid_requests_are_rejected_with_a_reason() {
    let fixture = Fixture::new("max_send_message_size = \"1KB\"");
    let json = || Request::post("/").header("content-type", "application/json");
    let push = "/api/v1/push";
    for (request, path, body, status, expected) in [
        (json(), push, "{", 400, "EOF"),
        (json().header("content-encoding", "br"), push, "{}", 400, "not supported"),
        (json().header("x-scope-orgid", "a|b"), push, "{}", 400, "invalid tenant ID"),
        (json().header("x-scope-orgid", ".."), push, "{}", 400, "invalid tenant ID"),
        (json(), push, &*"x".repeat(2000), 413, "larger than 1024"),
        (json(), "/push", "{}", 404, "/loki/api/v1/push"),
        (Request::get("/"), push, "", 405, "POST"),
        (Request::post("/"), push, "no snappy", 400, "snappy"),
    ] {
        let (actual_status, text) = fixture.send(request, path, body.to_owned()).await;
        assert!(
            actual_status == status && text.contains(expected),
            "{path} {body:.20}: {actual_status} {text}"
        );
    }
    assert_eq!(fixture.send(Request::get("/"), "/ready", "").await, (200, "ready".to_owned()));
    assert!(fixture.lines.is_empty());
    let metrics = fixture.setup.metrics().text();
    assert!(
        metrics.contains("collector_source_api_rejected_requests_total{reason=\"too_large\"} 1\n"),
        "{metrics}"
    );
}

#[tokio::test]
async fn backpressure_returns_503() {
    let fixture = Fixture::new("");
    fixture.lines.queue().set_capacity(Capacity::Full);
    assert_eq!(fixture.push(TWO_LINES).await.0, 503);
    fixture.lines.queue().set_capacity(Capacity::Available);
    assert_eq!(fixture.push(TWO_LINES).await.0, 204);
    assert_eq!(fixture.lines.len(), 2);
}

#[tokio::test]
async fn lone_surrogate_does_not_drop_lines() {
    let fixture = Fixture::new("");
    assert_eq!(fixture.push(&TWO_LINES.replacen("\"a\"", r#""cut \ud83d""#, 1)).await, (204, String::new()));
    assert_eq!(fixture.lines.take().len(), 2);
}

#[tokio::test]
async fn entry_of_the_wrong_type_is_counted_and_others_are_forwarded() {
    let fixture = Fixture::new("");

    let (status, text) = fixture.push(&TWO_LINES.replacen("[[", r#"[[5,"b"],["#, 1)).await;
    assert!(status == 400 && text.contains("line 1 column"), "{status} {text}");
    assert_eq!(fixture.lines.len(), 2);

    let metrics = fixture.setup.metrics().text();
    assert!(metrics.contains("invalid_entries_total{reason=\"malformed_entry\"} 1\n"), "{metrics}");
}

#[tokio::test]
async fn unlabeled_stream_is_rejected_and_others_are_forwarded() {
    let fixture = Fixture::new("");
    let (status, text) =
        fixture.push(&TWO_LINES.replacen('[', r#"[{"stream":{},"values":[["5","b"]]},"#, 1)).await;
    assert!(status == 400 && text.contains("no labels"), "{status} {text}");
    assert_eq!(fixture.lines.len(), 2);
}

#[tokio::test]
async fn lines_that_a_closing_receiver_loses_are_not_acknowledged() {
    /// Has capacity, but closes before the lines arrive.
    struct Closing(LogsReceiver);

    impl Consume<Logs> for Closing {
        fn consume(&self, lines: Lines<'_>) {
            self.0.clear();
            Logs::discard_as_lost(lines);
        }

        fn walk(&self, (): (), visitor: &mut dyn Visitor) {
            visitor.gate(&Capacity::Available);
        }
    }

    let fixture = Fixture::new("");
    fixture.receiver.fill(Closing(fixture.receiver.clone()));
    assert_eq!(fixture.push(TWO_LINES).await.0, 503);
}

/// A length-delimited protobuf field.
fn field(number: u8, content: &[u8]) -> Vec<u8> {
    let mut field = vec![(number << 3) | 2];
    prost::encoding::encode_varint(content.len() as u64, &mut field);
    field.extend_from_slice(content);
    field
}

#[tokio::test]
async fn small_requests_that_expand_are_rejected() {
    let fixture = Fixture::new("");
    let json = |label: &str, values: &str| {
        format!(r#"{{"streams":[{{"stream":{{"a":"{label}"}},"values":[{values}null]}}]}}"#)
    };
    let repeated = json(&"x".repeat(200_000), &r#"["1","x"],"#.repeat(1000));
    for body in [repeated, json("b", &"null,".repeat(4_000_000))] {
        let (status, text) = fixture.push(&body).await;
        assert!(status == 413 && text.contains("send smaller requests"), "{status} {text}");
    }
    let empty_metadata = field(3, &[]).repeat(4_000_000);
    let message = field(1, &[field(1, br#"{a="b"}"#), field(2, &empty_metadata)].concat());
    let body = snap::raw::Encoder::new().compress_vec(&message).unwrap();
    assert_eq!(fixture.send(Request::post("/"), "/loki/api/v1/push", body).await.0, 413);
    assert!(fixture.lines.is_empty());
}

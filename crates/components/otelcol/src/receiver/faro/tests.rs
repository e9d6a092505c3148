//! Tests of the component over loopback sockets, with in-memory receivers.

use std::path::Path;

use component::{Component as _, Services};
use http::request::Builder;
use http_body_util::Full;
use push_source::PushComponent;
use syntax::{Scope, ToValue as _};
use testkit::server::{Server, build_response};
use testkit::{CollectedLines, CollectedTelemetry};

use super::*;

struct Harness {
    component: PushComponent<Faro>,
    lines: CollectedLines,
    spans: CollectedTelemetry,
}

impl Harness {
    fn new(server: &str, extra: &str) -> Self {
        let (lines, spans) = (CollectedLines::default(), CollectedTelemetry::default());
        let (logs, traces) = (Receiver::new("logs"), Receiver::new("traces"));
        logs.fill(lines.clone());
        traces.fill(spans.clone());
        let scope = Scope::new().with("logs", logs.to_value()).with("traces", traces.to_value());
        let text = format!(
            "output {{\nlogs = [logs]\ntraces = [traces]\n}}\nserver {{\nlisten_port = 0\n{server}\n}}\n{extra}"
        );
        let arguments = syntax::decode_str(&text, &scope).unwrap_or_else(|error| panic!("{error}"));
        let setup = Setup::detached("faro.receiver.x", Path::new("/nowhere"), Services::default());
        let (component, _) = PushComponent::<Faro>::build(arguments, &setup).unwrap();
        Self { component, lines, spans }
    }

    async fn send(&self, request: Builder, body: impl Into<Bytes>) -> Response<()> {
        let client =
            net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
        let url = format!("http://{}/collect", self.component.address());
        let request = request.uri(url).body(Full::new(body.into())).unwrap();
        client.send(request).await.unwrap().map(|_| ())
    }
}

const PAYLOAD: &str = r#"{
    "logs": [{"message": "two words", "level": "info", "context": {"b": "2", "a": "1"}, "timestamp": "2026-12-23T10:46:17.680Z", "trace": {"trace_id": "t"}}],
    "measurements": [{"type": "web-vitals", "values": {"lcp": 1.5}, "timestamp": "2026-12-23T10:46:17Z"}],
    "events": [{"name": "click", "attributes": null}],
    "meta": {"app": {"name": "shop", "environment": "prod"}, "browser": {"mobile": true}},
    "traces": {"resourceSpans": [{"scopeSpans": [{"spans": [{"name": "load", "traceId": "5b8efff798038103d269b633813fc60c", "spanId": "eee19b7ec3c1b174"}]}]}]}
}"#;

#[tokio::test]
async fn payload_becomes_log_lines_and_spans() {
    let harness =
        Harness::new("", "extra_log_labels = {app = \"\", kind = \"\", app_name = \"\", team = \"a\"}");
    assert_eq!(harness.send(Request::post("/"), PAYLOAD).await.status(), 202);
    let lines = harness.lines.take();
    assert_eq!(lines[0].labels, r#"{app_name="shop", kind="log", team="a"}"#);
    let lines: Vec<&str> = lines.iter().map(|line| &*line.text).collect();
    assert_eq!(
        lines,
        [
            r#"timestamp="2026-12-23 10:46:17.68 +0000 UTC" kind=log message="two words" level=info context_a=1 context_b=2 traceID=t app_name=shop app_environment=prod browser_mobile=true"#,
            r#"timestamp="2026-12-23 10:46:17 +0000 UTC" kind=measurement type=web-vitals lcp=1.500000 value_lcp=1.5 app_name=shop app_environment=prod browser_mobile=true"#,
            r#"timestamp="0001-01-01 00:00:00 +0000 UTC" kind=event event_name=click app_name=shop app_environment=prod browser_mobile=true"#,
        ]
    );
    assert_eq!(harness.spans.take().iter().map(otlp::Telemetry::items).sum::<usize>(), 1);
}

#[tokio::test]
async fn request_is_rejected_if_no_output_has_capacity() {
    use model::flow::Capacity::{Available, Blocked, Full};
    let logs = r#"{"logs": [{"message": "m"}]}"#;
    let traces = &format!("{{{}", &PAYLOAD[PAYLOAD.find("\"traces\"").unwrap()..]);
    let harness = Harness::new("", "");
    for (log_capacity, trace_capacity, expected) in [
        (Available, Full, [202, 503, 202]),
        (Full, Available, [503, 202, 202]),
        (Full, Full, [503, 503, 503]),
        (Available, Blocked, [503, 503, 503]),
    ] {
        harness.lines.queue().set_capacity(log_capacity);
        harness.spans.queue().set_capacity(trace_capacity);
        for (body, status) in [logs, traces, PAYLOAD].into_iter().zip(expected) {
            let response = harness.send(Request::post("/"), body.to_owned()).await;
            assert_eq!(response.status(), status, "{log_capacity:?} {trace_capacity:?} {body}");
        }
    }
}

#[tokio::test]
async fn api_key_cors_and_rate_limit_are_enforced() {
    let harness = Harness::new(
        "api_key = \"k\"\ncors_allowed_origins = [\"https://shop.example\"]\nrate_limiting {\nrate = 0.001\nburst_size = 1\n}",
        "log_format = \"json\"",
    );
    let browser_request = || Request::post("/").header("origin", "https://shop.example");
    let rejected = harness.send(browser_request().header("x-api-key", "wrong"), PAYLOAD).await;
    assert_eq!(
        (rejected.status().as_u16(), &rejected.headers()["access-control-allow-origin"]),
        (401, &"https://shop.example".parse().unwrap())
    );
    assert_eq!(
        harness
            .send(browser_request().header("x-api-key", "k"), r#"{"logs": [{"message": "m"}]}"#)
            .await
            .status(),
        202
    );
    assert_eq!(harness.send(browser_request().header("x-api-key", "k"), PAYLOAD).await.status(), 429);
    assert_eq!(
        harness.lines.take()[0].text,
        r#"{"browser_mobile":"false","kind":"log","message":"m","timestamp":"0001-01-01 00:00:00 +0000 UTC"}"#
    );
    let preflight = Request::options("/")
        .header("origin", "https://shop.example")
        .header("access-control-request-method", "POST")
        .header("access-control-request-headers", "x-faro-session-id");
    let preflight = harness.send(preflight, "").await;
    assert!(
        preflight.headers()["access-control-allow-headers"].to_str().unwrap().contains("x-faro-session-id")
    );
}

#[tokio::test]
async fn stack_frames_are_resolved_with_source_maps() {
    // Line 1, column 4 maps to line 3, column 2 of `app.ts`.
    let map = r#"{"version": 3, "sources": ["src/app.ts"], "names": ["total"], "mappings": "IAEEA"}"#;
    let server = Server::start(move |request| match request.uri().path() {
        "/js/app.js" => build_response(200, "var a;\n//# sourceMappingURL=app.js.map\n"),
        "/js/app.js.map" => build_response(200, map),
        _ => build_response(404, ""),
    })
    .await;
    let harness = Harness::new("", "");
    let script = server.url("/js/app.js");
    let error = |line: u32| {
        format!(
            r#"{{"exceptions": [{{"type": "Error", "value": "no", "stacktrace": {{"frames": [{{"function": "a", "filename": "{script}", "lineno": {line}, "colno": 4}}]}}}}]}}"#
        )
    };
    for _ in 0..2 {
        assert_eq!(harness.send(Request::post("/"), error(1)).await.status(), 202);
        let line = harness.lines.take().remove(0).text;
        let location = server.url("/js/src/app.ts:3:2");
        assert!(line.contains(&format!(r#"stacktrace="Error: no\n  at total ({location})""#)), "{line}");
    }
    assert_eq!(server.take().len(), 2, "the source map must be cached");
}

#[test]
fn nulls_and_truncated_characters_are_tolerated() {
    let json = br#"{"logs": [{"message": "cut \ud83d", "context": {"a": null}}],
        "measurements": [{"values": {"lcp": null, "cls": 1}}]}"#;
    let payload = Payload::read(json).unwrap();
    assert_eq!((&*payload.logs[0].message, payload.measurements[0].values.len()), ("cut \u{fffd}", 1));
}

#[tokio::test]
async fn requests_that_expand_too_much_are_rejected() {
    let harness = Harness::new("", "");
    let (large, list) = ("x".repeat(200_000), |item: &str, count: usize| vec![item; count].join(","));
    let logs =
        |count| format!(r#"{{"meta": {{"user": {{"id": "{large}"}}}}, "logs": [{}]}}"#, list("{}", count));
    let resource = format!(r#"{{"attributes": [{{"key": "{large}"}}]}}"#);
    let spans = format!(r#"{{"resource": {resource}, "scopeSpans": [{{"spans": [{}]}}]}}"#, list("{}", 2000));
    let stack = format!(r#"{{"stacktrace": {{"frames": [{}]}}}}"#, list("{}", 1000));
    for (case, body) in [
        ("meta", logs(1000)),
        ("entries", format!(r#"{{"events": [{}]}}"#, list("{}", MAX_ENTRIES + 2))),
        ("resource", format!(r#"{{"traces": {{"resourceSpans": [{spans}]}}}}"#)),
        ("release", format!(r#"{{"meta": {{"app": {{"release": "{large}"}}}}, "exceptions": [{stack}]}}"#)),
    ] {
        assert_eq!(harness.send(Request::post("/"), body).await.status(), 413, "{case}");
    }
    assert_eq!((harness.lines.len(), harness.spans.items()), (0, 0));
    assert_eq!(harness.send(Request::post("/"), logs(10)).await.status(), 202);
    assert_eq!(harness.lines.len(), 10);
}

#[test]
fn duplicate_field_keeps_position_and_takes_last_value() {
    let json = br#"{"logs": null, "measurements": [{"values": {"kind": 1, "app_name": 2}}],
        "meta": {"app": {"name": "shop"}}}"#;
    let line = Payload::read(json).unwrap().lines().next().unwrap().logfmt();
    assert!(line.contains(" kind=1.000000 app_name=shop value_app_name=2 value_kind=1 "), "{line}");
}

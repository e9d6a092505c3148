//! Authentication on the ports of receivers, and the headers that exporters send.

use std::sync::Arc;

use component::TransformComponent;
use model::Receipt;
use model::flow::Consume as _;
use otelcol_components::auth::{Authentication, bearer::Bearer, headers::Headers};
use otelcol_components::connector::count::Count;
use otelcol_components::exporter::{ExportWriter, otlphttp::Http};
use otelcol_components::receiver::{jaeger::Jaeger, otlp::Receiver, zipkin::Zipkin};
use otlp::{Kind, Origin};
use sink::WriterComponent;
use syntax::Scope;
use testkit::server::{Server, build_response};

use crate::pipeline::{
    GRPC_JAEGER, GRPC_TRACES, JSON, MockQueue, PROTOBUF, RunningComponent, call, listen, post,
};
use crate::support::{request, scope, telemetry};

const TOKEN: (&str, &str) = ("authorization", "Bearer secret");
const UNAUTHENTICATED: u16 = 16;
const OUTPUT: &str = "output { traces = [to] }";

/// A scope with a queue as `to` and a bearer token check as `token`.
fn scope_with_token() -> Scope {
    let bearer = RunningComponent::stateless::<Authentication<Bearer>>("token = \"secret\"", &Scope::new());
    scope(&MockQueue::default().input()).with("token", bearer.export("handler"))
}

/// The blocks of two servers, of which the one at index `protected` requires the token.
fn servers(names: [&str; 2], protected: usize) -> String {
    let auth = |index| if index == protected { "auth = token" } else { "" };
    [0, 1].map(|at| format!("{} {{\nendpoint = \"127.0.0.1:0\"\n{}\n}}\n", names[at], auth(at))).concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn otlp_ports_apply_their_own_authentication_to_both_protocols() {
    let body = request(Kind::Traces, 1);
    for protected in [0, 1] {
        let source = servers(["grpc", "http"], protected) + OUTPUT;
        let (receiver, _) = listen::<Receiver>(&source, &scope_with_token());
        for (index, port) in receiver.addresses().into_iter().enumerate() {
            let http = post(port, "/v1/traces", &[PROTOBUF], body.clone()).await;
            let grpc = call(port, GRPC_TRACES, &[], &body).await;
            let expected = if index == protected { (401, UNAUTHENTICATED) } else { (200, 0) };
            assert_eq!((http, grpc), expected, "port {index} of {source}");
            assert_eq!(post(port, "/v1/traces", &[PROTOBUF, TOKEN], body.clone()).await, 200);
            assert_eq!(call(port, GRPC_TRACES, &[TOKEN], &body).await, 0);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn jaeger_ports_apply_their_own_authentication_to_both_protocols() {
    let thrift = &include_bytes!("../../src/receiver/recorded/jaeger.thrift")[..];
    let protobuf = include_bytes!("../../src/receiver/recorded/jaeger.pb");
    let content_type = ("content-type", "application/x-thrift");
    for protected in [0, 1] {
        let source = format!("protocols {{\n{}}}\n{OUTPUT}", servers(["grpc", "thrift_http"], protected));
        let (receiver, _) = listen::<Jaeger>(&source, &scope_with_token());
        for (index, port) in receiver.addresses().into_iter().enumerate() {
            let http = post(port, "/api/traces", &[content_type], thrift).await;
            let grpc = call(port, GRPC_JAEGER, &[], protobuf).await;
            let expected = if index == protected { (401, UNAUTHENTICATED) } else { (202, 0) };
            assert_eq!((http, grpc), expected, "port {index} of {source}");
            assert_eq!(post(port, "/api/traces", &[content_type, TOKEN], thrift).await, 202);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn zipkin_authenticates_every_content_type() {
    let source = format!("endpoint = \"127.0.0.1:0\"\nauth = token\n{OUTPUT}");
    let (receiver, _) = listen::<Zipkin>(&source, &scope_with_token());
    for content_type in [JSON, PROTOBUF, ("content-type", "application/grpc")] {
        assert_eq!(
            post(receiver.address(), "/api/v2/spans", &[content_type], "[]").await,
            401,
            "{content_type:?}"
        );
    }
    assert_eq!(post(receiver.address(), "/api/v2/spans", &[JSON, TOKEN], "[]").await, 202);
}

/// The `X-Tenant` header that an exporter sends. Each action is its name and its source; `configured` is the
/// value in `client.headers`, and `team` is the `X-Team` header of the received request.
async fn sent_tenant(
    actions: &[(&str, &str)],
    configured: Option<&str>,
    team: Option<&str>,
) -> Option<String> {
    let block = |(action, source): &(&str, &str)| {
        format!("header {{\nkey = \"X-Tenant\"\naction = \"{action}\"\n{source}\n}}\n")
    };
    let blocks: String = actions.iter().map(block).collect();
    let auth = RunningComponent::stateless::<Authentication<Headers>>(&blocks, &Scope::new());
    let backend = Server::start(|_| build_response(200, "")).await;
    let headers = configured.map(|value| format!("headers = {{\"x-TENANT\" = \"{value}\"}}"));
    let (url, headers) = (backend.url(""), headers.unwrap_or_default());
    let source = format!("client {{\nendpoint = \"{url}\"\nauth = auth\n{headers}\n}}");
    let (scope, directory) =
        (Scope::new().with("auth", auth.export("handler")), tempfile::tempdir().unwrap());
    let exporter =
        RunningComponent::start::<WriterComponent<ExportWriter<Http>>>(&source, &scope, directory.path());
    let headers = team.map(|team| ("x-team".into(), team.into())).into_iter().collect();
    let origin = Arc::new(Origin { headers, ..Origin::default() });
    exporter
        .input()
        .consume(telemetry(Kind::Logs, 1).with_origin_and_receipt(Some(origin), &Receipt::default()));
    exporter.stop().await;
    let requests = backend.take();
    let mut values = requests[0].headers().get_all("x-tenant").iter();
    let value = values.next().map(|value| value.to_str().unwrap().to_owned());
    assert!(values.next().is_none(), "the header must be sent once");
    value
}

#[tokio::test(flavor = "multi_thread")]
async fn header_actions_apply_in_order_on_top_of_the_client_headers() {
    let (team, fixed) = ("from_context = \"X-Team\"", "value = \"fixed\"");
    let (client, finance) = (Some("client"), Some("finance"));
    let mut mismatches = Vec::new();
    for (actions, configured, received, expected) in [
        (&[("upsert", team), ("insert", fixed)][..], None, finance, finance),
        (&[("upsert", team), ("insert", fixed)], None, None, Some("fixed")),
        (&[("upsert", team), ("insert", fixed)], None, Some(""), Some("fixed")),
        (&[("upsert", team), ("upsert", fixed)], None, finance, Some("fixed")),
        (&[("upsert", fixed), ("upsert", team)], None, finance, finance),
        (&[("upsert", team), ("update", fixed)], None, finance, Some("fixed")),
        (&[("upsert", team), ("update", fixed)], None, None, None),
        (&[("upsert", team), ("delete", "")], None, finance, None),
        (&[("upsert", team)], client, finance, finance),
        (&[("upsert", team)], client, None, client),
        (&[("insert", team)], client, finance, client),
        (&[("update", team)], None, finance, None),
        (&[("upsert", fixed)], client, None, Some("fixed")),
        (&[("insert", fixed)], client, None, client),
        (&[("update", fixed)], client, None, Some("fixed")),
        (&[("update", fixed)], None, None, None),
        (&[("delete", "")], client, None, None),
    ] {
        let sent = sent_tenant(actions, configured, received).await;
        if sent.as_deref() != expected {
            mismatches.push(format!("{actions:?} on {configured:?} with {received:?}: {sent:?}"));
        }
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}

/// Returns the sorted `X-Tenant` headers of the counts of a batch from two teams, and the number of counts.
async fn tenants_behind_connector(header_source: &str) -> (Vec<String>, usize) {
    let header = format!("header {{\nkey = \"X-Tenant\"\n{header_source}\n}}");
    let auth = RunningComponent::stateless::<Authentication<Headers>>(&header, &Scope::new());
    let backend = Server::start(|_| build_response(200, "")).await;
    let client =
        format!("client {{\nendpoint = \"{}\"\nauth = auth\ncompression = \"none\"\n}}", backend.url(""));
    let (scope, directory) =
        (Scope::new().with("auth", auth.export("handler")), tempfile::tempdir().unwrap());
    let exporter =
        RunningComponent::start::<WriterComponent<ExportWriter<Http>>>(&client, &scope, directory.path());
    let scope = Scope::new().with("next", exporter.export("input"));
    let connector =
        RunningComponent::stateless::<TransformComponent<Count>>("output { metrics = [next] }", &scope);

    let mut batch = otlp::Telemetry::empty(Kind::Logs);
    for team in ["finance", "sales"] {
        let origin = Arc::new(Origin { headers: vec![("x-team".into(), team.into())], ..Origin::default() });
        batch.append(telemetry(Kind::Logs, 1).with_origin_and_receipt(Some(origin), &Receipt::default()));
    }
    connector.input().consume(batch);
    connector.stop().await;
    exporter.stop().await;

    let requests = backend.take();
    let points =
        |body: &bytes::Bytes| otlp::Telemetry::validate(Kind::Metrics, body.clone()).unwrap().items();
    let mut tenants: Vec<String> =
        requests.iter().map(|request| request.headers()["x-tenant"].to_str().unwrap().to_owned()).collect();
    tenants.sort();
    (tenants, requests.iter().map(|request| points(request.body())).sum())
}

#[tokio::test(flavor = "multi_thread")]
async fn connector_separates_tenants_only_if_its_exporter_forwards_them() {
    let forwarded = tenants_behind_connector("from_context = \"X-Team\"").await;
    assert_eq!(forwarded, (vec!["finance".to_owned(), "sales".to_owned()], 2));

    // Two points would be duplicates of one series.
    assert_eq!(tenants_behind_connector("value = \"all\"").await, (vec!["all".to_owned()], 1));
}

//! Tests the push server: responses, client authentication and timeouts for slow clients.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::support::{TestCa, client, fetch, quoted};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use net::server::{
    Handler, MemoryBudget, ReadError, Reply, RequestBody, ServeError, Server, ServerConfig, ServerMetrics,
};
use prometheus::{Encoder as _, Registry, TextEncoder};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Notify;

const LIMIT: usize = 64 << 10;

/// Echoes the request body. `/wait` first waits for a signal, and `/missing` responds without reading.
struct EchoHandler {
    memory: MemoryBudget,
    waiting: Arc<Notify>,
    proceed: Arc<Notify>,
}

impl Handler for EchoHandler {
    fn route(&self, path: &str) -> &'static str {
        if path == "/echo" { "echo" } else { "other" }
    }

    fn handle(self: Arc<Self>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        let (memory, waiting, proceed) = (self.memory.clone(), self.waiting.clone(), self.proceed.clone());
        Box::pin(async move {
            if request.uri().path() == "/missing" {
                return Response::builder().status(404).body("".into()).unwrap();
            }
            if request.uri().path() == "/wait" {
                waiting.notify_one();
                proceed.notified().await;
            }
            let (status, body) = match RequestBody::read(request, LIMIT, &memory).await {
                Ok((_, body)) => (StatusCode::OK, Bytes::copy_from_slice(&body)),
                Err(error) => (status(&error), error.to_string().into()),
            };
            Response::builder().status(status).body(body.into()).unwrap()
        })
    }
}

fn status(error: &ReadError) -> StatusCode {
    match error {
        ReadError::TooLarge { .. } => StatusCode::PAYLOAD_TOO_LARGE,
        ReadError::Busy => StatusCode::SERVICE_UNAVAILABLE,
        ReadError::Timeout => StatusCode::REQUEST_TIMEOUT,
        _ => StatusCode::BAD_REQUEST,
    }
}

struct TestServer {
    server: Server,
    registry: Registry,
    waiting: Arc<Notify>,
    proceed: Arc<Notify>,
}

fn config(http: &str) -> ServerConfig {
    let source = format!("http {{\nlisten_address = \"127.0.0.1\"\nlisten_port = 0\n{http}\n}}");
    syntax::decode_str(&source, &syntax::Scope::new()).unwrap()
}

fn start(http: &str) -> TestServer {
    start_with_memory(http, 1 << 20)
}

fn start_with_memory(http: &str, memory: usize) -> TestServer {
    let registry = Registry::new();
    let waiting = Arc::new(Notify::new());
    let proceed = Arc::new(Notify::new());
    let metrics = ServerMetrics::register("test_server", &registry).unwrap();
    let handler = Arc::new(EchoHandler {
        memory: MemoryBudget::new(memory),
        waiting: waiting.clone(),
        proceed: proceed.clone(),
    });
    let server = Server::start(&config(http).http, metrics, handler).unwrap();
    TestServer { server, registry, waiting, proceed }
}

impl TestServer {
    fn address(&self) -> SocketAddr {
        self.server.address()
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.address()).await.unwrap()
    }

    fn metrics(&self) -> String {
        let mut text = Vec::new();
        TextEncoder::new().encode(&self.registry.gather(), &mut text).unwrap();
        String::from_utf8(text).unwrap()
    }

    /// Waits for a line in the metrics, which are updated shortly after the response.
    async fn wait_for_metric(&self, line: &str) {
        while !self.metrics().lines().any(|metric| metric == line) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

/// Reads until the server closes the connection.
async fn read_remaining(stream: &mut TcpStream) -> String {
    let mut text = Vec::new();
    let _ = stream.read_to_end(&mut text).await; // a reset also ends the stream
    String::from_utf8(text).unwrap()
}

async fn post(stream: &mut TcpStream, path: &str, body: &str) {
    let head = format!(
        "POST {path} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(head.as_bytes()).await.unwrap();
}

#[tokio::test]
async fn requests_are_recorded_in_alloy_compatible_metrics() {
    let fixture = start("");
    let mut stream = fixture.connect().await;
    post(&mut stream, "/echo", "hello").await;
    assert!(read_remaining(&mut stream).await.ends_with("\r\n\r\nhello"));
    fixture.wait_for_metric("test_server_request_duration_seconds_count{method=\"POST\",route=\"echo\",status_code=\"200\",ws=\"false\"} 1").await;
    fixture.wait_for_metric("test_server_request_message_bytes_sum{method=\"POST\",route=\"echo\"} 5").await;
    fixture.wait_for_metric("test_server_response_message_bytes_sum{method=\"POST\",route=\"echo\"} 5").await;
    fixture.wait_for_metric("test_server_tcp_connections{protocol=\"http\"} 0").await;
    fixture.wait_for_metric("test_server_tcp_connections_limit{protocol=\"http\"} 0").await;
    fixture.wait_for_metric("test_server_inflight_requests{method=\"POST\",route=\"echo\"} 0").await;
}

#[tokio::test]
async fn unknown_methods_and_paths_share_one_series() {
    let fixture = start("");
    for nonstandard in ["AAAA /x1", "BBBB /x2"] {
        let mut stream = fixture.connect().await;
        stream
            .write_all(format!("{nonstandard} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").as_bytes())
            .await
            .unwrap();
        read_remaining(&mut stream).await;
    }
    fixture.wait_for_metric("test_server_request_duration_seconds_count{method=\"other\",route=\"other\",status_code=\"200\",ws=\"false\"} 2").await;
}

#[tokio::test]
async fn serves_http2_without_tls() {
    let fixture = start("");
    let builder = hyper_util::client::legacy::Client::builder(hyper_util::rt::TokioExecutor::new())
        .http2_only(true)
        .clone();
    let client = builder.build_http::<Full<Bytes>>();
    let request =
        Request::post(format!("http://{}/echo", fixture.address())).body(Full::from("two")).unwrap();
    let response = client.request(request).await.unwrap();
    assert_eq!((response.status(), response.version()), (StatusCode::OK, http::Version::HTTP_2));
}

#[tokio::test]
async fn connections_above_limit_get_503_and_are_counted() {
    let fixture = start("conn_limit = 1");
    let first = fixture.connect().await;
    fixture.wait_for_metric("test_server_tcp_connections{protocol=\"http\"} 1").await;
    let mut second = fixture.connect().await;
    post(&mut second, "/echo", "x").await;
    let response = read_remaining(&mut second).await;
    assert!(response.starts_with("HTTP/1.1 503") && response.contains("retry-after: 1"), "{response}");
    assert_eq!(
        response.split("\r\n\r\n").nth(1).unwrap().len(),
        34,
        "the body length matches Content-Length"
    );
    fixture.wait_for_metric("collector_server_broken_connections_total{reason=\"limit\"} 1").await;
    drop(first);
}

#[tokio::test]
async fn connection_is_not_rejected_for_one_that_its_client_has_closed() {
    let fixture = start("conn_limit = 1");

    // The test shares its thread with the server, which therefore finds both connections at once.
    drop(std::net::TcpStream::connect(fixture.address()).unwrap());
    let mut second = fixture.connect().await;
    post(&mut second, "/echo", "y").await;

    let response = read_remaining(&mut second).await;
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
}

#[tokio::test]
async fn request_head_timeout_closes_connection_and_is_counted() {
    let fixture = start("server_read_timeout = \"50ms\"");
    let mut silent = fixture.connect().await;
    let mut slow = fixture.connect().await;
    slow.write_all(b"POST /echo HTTP/1.1\r\nhost:").await.unwrap();
    assert_eq!(read_remaining(&mut silent).await, "");
    assert!(!read_remaining(&mut slow).await.starts_with("HTTP/1.1 200"));
    fixture.wait_for_metric("collector_server_broken_connections_total{reason=\"timeout\"} 2").await;
}

#[tokio::test]
async fn body_timeout_returns_408() {
    let fixture = start("server_read_timeout = \"50ms\"");
    let mut slow = fixture.connect().await;
    slow.write_all(b"POST /echo HTTP/1.1\r\nhost: x\r\ncontent-length: 100\r\n\r\nbegun").await.unwrap();
    assert!(read_remaining(&mut slow).await.starts_with("HTTP/1.1 408"));
}

#[tokio::test]
async fn idle_connection_closes_after_timeout() {
    let fixture = start("server_idle_timeout = \"50ms\"");
    let mut stream = fixture.connect().await;
    stream.write_all(b"POST /echo HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n").await.unwrap();
    assert!(read_remaining(&mut stream).await.starts_with("HTTP/1.1 200"));
}

#[tokio::test]
async fn rejects_oversized_body_with_or_without_content_length() {
    let fixture = start("");
    let body = "x".repeat(LIMIT + (LIMIT / 2));
    let mut declared = fixture.connect().await;
    post(&mut declared, "/echo", &body).await;
    assert!(read_remaining(&mut declared).await.starts_with("HTTP/1.1 413"));

    let mut chunked = fixture.connect().await;
    let head = "POST /echo HTTP/1.1\r\nhost: x\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n";
    chunked.write_all(format!("{head}{:x}\r\n{body}\r\n0\r\n\r\n", body.len()).as_bytes()).await.unwrap();
    assert!(read_remaining(&mut chunked).await.starts_with("HTTP/1.1 413"));
}

#[tokio::test]
async fn rejected_sender_finishes_its_request_and_keeps_the_connection() {
    // The body exceeds the socket buffers, so it can be written only if the server reads it.
    let body = vec![b'x'; 16 << 20];
    let fixture = start("");

    for (path, status) in [("/missing", "HTTP/1.1 404"), ("/echo", "HTTP/1.1 413")] {
        let mut stream = fixture.connect().await;
        let head = format!("POST {path} HTTP/1.1\r\nhost: x\r\ncontent-length: {}\r\n\r\n", body.len());
        stream.write_all(head.as_bytes()).await.unwrap();
        stream.write_all(&body).await.unwrap();
        post(&mut stream, "/echo", "next").await;

        let responses = read_remaining(&mut stream).await;
        assert!(responses.starts_with(status) && responses.ends_with("next"), "{responses}");
    }
}

#[tokio::test]
async fn rejection_arrives_although_the_body_does_not() {
    let fixture = start("server_read_timeout = \"500ms\"");

    for header in ["expect: 100-continue\r\n", ""] {
        let mut stream = fixture.connect().await;
        let head = format!("POST /missing HTTP/1.1\r\nhost: x\r\n{header}content-length: 9\r\n\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();

        let response = read_remaining(&mut stream).await;
        assert!(response.starts_with("HTTP/1.1 404"), "{response}");
    }
}

#[tokio::test]
async fn endless_body_is_aborted() {
    let fixture = start("");
    let mut endless = fixture.connect().await;
    endless.write_all(b"POST /echo HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n").await.unwrap();
    let chunk = format!("10000\r\n{}\r\n", "x".repeat(0x10000));
    while endless.write_all(chunk.as_bytes()).await.is_ok() {}
    fixture.wait_for_metric("test_server_request_duration_seconds_count{method=\"POST\",route=\"echo\",status_code=\"413\",ws=\"false\"} 1").await;
}

#[tokio::test]
async fn bodies_share_and_release_memory_budget() {
    let fixture = start_with_memory("", 8 << 10);
    let mut large = fixture.connect().await;
    large.write_all(b"POST /echo HTTP/1.1\r\nhost: x\r\ncontent-length: 8000\r\n\r\n").await.unwrap();
    large.write_all(&[b'x'; 7000]).await.unwrap();
    let other = || async {
        let mut other = fixture.connect().await;
        post(&mut other, "/echo", &"y".repeat(4000)).await;
        read_remaining(&mut other).await
    };
    // The other request succeeds until the large body has been received.
    while !other().await.starts_with("HTTP/1.1 503") {}
    large.write_all(&[b'x'; 1000]).await.unwrap();
    let mut response = [0; 12];
    large.read_exact(&mut response).await.unwrap();
    assert_eq!(&response, b"HTTP/1.1 200");
    while !other().await.starts_with("HTTP/1.1 200") {}
}

#[tokio::test]
async fn shutdown_drains_requests_and_stops_accepting() {
    let fixture = start("");
    let (address, proceed) = (fixture.address(), fixture.proceed.clone());
    let mut idle = fixture.connect().await;
    let mut in_flight = fixture.connect().await;
    post(&mut in_flight, "/wait", "kept").await;
    fixture.waiting.notified().await;
    let shutdown_task = tokio::spawn(fixture.server.shutdown(Duration::from_secs(60)));
    assert_eq!(read_remaining(&mut idle).await, "", "idle connections are closed immediately");
    while TcpStream::connect(address).await.is_ok() {}
    assert!(!shutdown_task.is_finished());
    proceed.notify_one();
    assert!(read_remaining(&mut in_flight).await.ends_with("kept"));
    shutdown_task.await.unwrap();
}

#[tokio::test]
async fn shutdown_aborts_requests_at_deadline() {
    let fixture = start("");
    let mut in_flight = fixture.connect().await;
    post(&mut in_flight, "/wait", "").await;
    fixture.waiting.notified().await;
    fixture.server.shutdown(Duration::from_millis(20)).await;
    assert_eq!(read_remaining(&mut in_flight).await, "");
}

#[tokio::test]
async fn dropping_the_server_frees_its_address() {
    let fixture = start("");
    let address = fixture.address();
    drop(fixture);
    while std::net::TcpListener::bind(address).is_err() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn address_in_use_error_includes_remedy() {
    let fixture = start("");
    let mut config = config("").http;
    config.listen_port = fixture.address().port();
    let metrics = ServerMetrics::register("other", &Registry::new()).unwrap();
    let handler = Arc::new(EchoHandler {
        memory: MemoryBudget::new(0),
        waiting: Arc::default(),
        proceed: Arc::default(),
    });
    let error = Server::start(&config, metrics, handler).err().unwrap();
    assert!(matches!(error, ServeError::Listen { .. }));
    let error = error.to_string();
    assert!(
        error.contains(&fixture.address().to_string()) && error.contains("configure a free local address"),
        "{error}"
    );
}

fn tls(signed: &crate::support::CertAndKey, extra_arguments: &str) -> String {
    format!(
        "tls {{\ncert_pem = {}\nkey_pem = {}\n{extra_arguments}\n}}",
        quoted(&signed.cert),
        quoted(&signed.key)
    )
}

/// Sends a request from a client that trusts `ca` and presents `identity`, and returns the result.
async fn request_over_tls(
    fixture: &TestServer,
    ca: &TestCa,
    identity: Option<&crate::support::CertAndKey>,
) -> Result<String, net::Error> {
    let identity = identity
        .map(|identity| {
            format!("cert_pem = {}\nkey_pem = {}\n", quoted(&identity.cert), quoted(&identity.key))
        })
        .unwrap_or_default();
    let client = client(&format!("tls_config {{\nca_pem = {}\n{identity}}}", quoted(&ca.pem)));
    fetch(&client, &format!("https://{}/echo", fixture.address())).await.map(|(status, _)| status.to_string())
}

#[tokio::test]
async fn client_auth_type_controls_certificate_checks() {
    let (ca, clients, untrusted_ca) = (TestCa::new(), TestCa::new(), TestCa::new());
    let server = ca.sign("127.0.0.1");
    let trusted = clients.sign("me");
    let untrusted = untrusted_ca.sign("me");
    let with_client_ca = |kind: &str| {
        tls(&server, &format!("client_auth_type = {kind:?}\nclient_ca_pem = {}", quoted(&clients.pem)))
    };
    let without_client_ca = |kind: &str| tls(&server, &format!("client_auth_type = {kind:?}"));
    for (config, without_certificate, with_trusted, with_untrusted) in [
        (tls(&server, ""), true, true, true),
        (without_client_ca("RequestClientCert"), true, true, true),
        (without_client_ca("RequireAnyClientCert"), false, true, true),
        (with_client_ca("VerifyClientCertIfGiven"), true, true, false),
        (with_client_ca("RequireAndVerifyClientCert"), false, true, false),
    ] {
        let fixture = start(&config);
        assert_eq!(request_over_tls(&fixture, &ca, None).await.is_ok(), without_certificate, "{config}");
        assert_eq!(request_over_tls(&fixture, &ca, Some(&trusted)).await.is_ok(), with_trusted, "{config}");
        assert_eq!(
            request_over_tls(&fixture, &ca, Some(&untrusted)).await.is_ok(),
            with_untrusted,
            "{config}"
        );
    }
}

#[tokio::test]
async fn x509_v1_certificates_work_without_verification() {
    // Generated for these tests with `openssl x509 -req` and no extensions. It grants no access.
    let text = include_str!("support/version1.pem").to_owned();
    let v1_certificate = crate::support::CertAndKey { cert: text.clone(), key: text };
    let fixture = start(&tls(&v1_certificate, "client_auth_type = \"RequireAnyClientCert\""));
    let url = format!("https://{}/echo", fixture.address());
    for version in ["TLS12", "TLS13"] {
        let identity = format!(
            "cert_pem = {}\nkey_pem = {}\nmin_version = \"{version}\"",
            quoted(&v1_certificate.cert),
            quoted(&v1_certificate.key)
        );
        assert_eq!(
            fetch(&client(&format!("tls_config {{\ninsecure_skip_verify = true\n{identity}\n}}")), &url)
                .await
                .unwrap()
                .0,
            200
        );
        let error = fetch(
            &client(&format!("tls_config {{\nca_pem = {}\n{identity}\n}}", quoted(&v1_certificate.cert))),
            &url,
        )
        .await
        .unwrap_err();
        assert!(error.cause.contains("X.509 version 1 cannot contain host names"), "{error}");
    }
}

#[tokio::test]
async fn failed_handshake_is_counted_and_does_not_block_others() {
    let ca = TestCa::new();
    let fixture = start(&tls(&ca.sign("127.0.0.1"), ""));
    let _silent = fixture.connect().await;
    let mut plain = fixture.connect().await;
    post(&mut plain, "/echo", "secret").await;
    assert!(!read_remaining_bytes(&mut plain).await.starts_with(b"HTTP/1.1 200"));
    assert_eq!(request_over_tls(&fixture, &ca, None).await.unwrap(), "200");
    fixture.wait_for_metric("collector_server_broken_connections_total{reason=\"tls\"} 1").await;
}

async fn read_remaining_bytes(stream: &mut TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    let _ = stream.read_to_end(&mut bytes).await; // a reset also ends the stream
    bytes
}

#[tokio::test]
async fn reloads_certificates_and_keeps_last_valid_one() {
    let (old, new) = (TestCa::new(), TestCa::new());
    let dir = tempfile::tempdir().unwrap();
    let replace_file = |name: &str, text: &str| {
        std::fs::write(dir.path().join("next"), text).unwrap();
        std::fs::rename(dir.path().join("next"), dir.path().join(name)).unwrap();
    };
    let signed = old.sign("127.0.0.1");
    replace_file("cert.pem", &signed.cert);
    replace_file("key.pem", &signed.key);
    let path = |name: &str| dir.path().join(name).display().to_string();
    let fixture =
        start(&format!("tls {{\ncert_file = {:?}\nkey_file = {:?}\n}}", path("cert.pem"), path("key.pem")));
    assert!(request_over_tls(&fixture, &old, None).await.is_ok());
    replace_file("cert.pem", "half written");
    assert!(request_over_tls(&fixture, &old, None).await.is_ok());
    let signed = new.sign("127.0.0.1");
    replace_file("key.pem", &signed.key);
    replace_file("cert.pem", &signed.cert);
    assert!(request_over_tls(&fixture, &new, None).await.is_ok());
    assert!(request_over_tls(&fixture, &old, None).await.is_err());
}

#[tokio::test]
async fn reconfiguration_closes_existing_connections() {
    let mut fixture = start("");
    let mut idle = fixture.connect().await;
    idle.write_all(b"POST /echo HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n").await.unwrap();
    let mut response = [0; 12];
    idle.read_exact(&mut response).await.unwrap();
    let mut in_flight = fixture.connect().await;
    post(&mut in_flight, "/wait", "kept").await;
    fixture.waiting.notified().await;

    let ca = TestCa::new();
    let changed = config(&tls(&ca.sign("127.0.0.1"), "")).http;
    assert!(fixture.server.listens_on(&changed));
    fixture.server.reconfigure(&changed).unwrap();
    read_remaining(&mut idle).await;
    fixture.proceed.notify_one();
    assert!(read_remaining(&mut in_flight).await.ends_with("kept"), "the request in progress completes");
    assert!(request_over_tls(&fixture, &ca, None).await.is_ok(), "the address is the same");

    let mut other_port = changed.clone();
    other_port.listen_port = 1;
    assert!(!fixture.server.listens_on(&other_port));
    let invalid = config("tls {\ncert_pem = \"nonsense\"\nkey_pem = \"hunter2\"\n}").http;
    let error = fixture.server.reconfigure(&invalid).unwrap_err().to_string();
    assert!(error.contains("tls.cert_pem") && !error.contains("hunter2"), "{error}");
    assert!(request_over_tls(&fixture, &ca, None).await.is_ok(), "the previous arguments stay in effect");
}

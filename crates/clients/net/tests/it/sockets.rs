//! Tests Unix sockets, HTTP/2 without TLS and trailers, which Docker and gRPC need. The peers are hyper and
//! this crate's server.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Request, Response, Version};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use net::server::{Handler, HttpServerConfig, Reply, ReplyBody, RequestBody, Server, ServerMetrics};
use net::{Client, ClientOptions, Http2Use, HttpClientConfig};
use syntax::Scope;
use tokio::net::UnixListener;

fn client(http2: Http2Use, socket: Option<PathBuf>) -> Client {
    let options = ClientOptions { http2, socket, ..ClientOptions::default() };
    Client::new(&HttpClientConfig::default(), options).unwrap()
}

#[tokio::test]
async fn unix_socket_is_used_for_any_host() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("engine.sock");
    let listener = UnixListener::bind(&path).unwrap();
    tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        let service = service_fn(|request: Request<Incoming>| async move {
            let host = request.headers()["host"].to_str().unwrap().to_owned();
            Ok::<_, hyper::Error>(Response::new(Full::new(Bytes::from(host + request.uri().path()))))
        });
        hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await
    });
    let client = client(Http2Use::Offered, Some(path));
    for _ in 0..2 {
        let request = Request::get("http://docker/containers/json").body(Full::default()).unwrap();
        let body = net::read_body(client.send(request).await.unwrap(), 100).await.unwrap();
        assert_eq!(body, "docker/containers/json", "the second request on the same connection");
    }
    let missing_socket = self::client(Http2Use::Offered, Some(dir.path().join("none")));
    let request = Request::get("http://docker/").body(Full::default()).unwrap();
    let error = missing_socket.send(request).await.unwrap_err().to_string();
    assert!(error.contains("/none: "), "{error}");
}

/// Responds like a gRPC server, with the status in trailers.
struct GrpcHandler;

impl Handler for GrpcHandler {
    fn route(&self, _: &str) -> &'static str {
        "call"
    }

    fn handle(self: Arc<Self>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(async move {
            assert_eq!(request.version(), Version::HTTP_2);
            let mut trailers = HeaderMap::new();
            trailers.insert("grpc-status", HeaderValue::from_static("0"));
            Response::new(ReplyBody::from("data").with_trailers(trailers))
        })
    }
}

#[tokio::test]
async fn http2_without_tls_delivers_trailers() {
    let config: HttpServerConfig =
        syntax::decode_str("listen_address = \"127.0.0.1\"\nlisten_port = 0", &Scope::new()).unwrap();
    let metrics = ServerMetrics::register("test", &prometheus::Registry::new()).unwrap();
    let server = Server::start(&config, metrics, Arc::new(GrpcHandler)).unwrap();
    let client = client(Http2Use::Always, None);
    let request = Request::post(format!("http://{}/call", server.address())).body(Full::default()).unwrap();
    let collected = client.send(request).await.unwrap().into_body().collect().await.unwrap();
    assert_eq!(collected.trailers().unwrap()["grpc-status"], "0");
    assert_eq!(collected.to_bytes(), "data");
}

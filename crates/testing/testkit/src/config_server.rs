//! A mock server for the `remotecfg` protocol.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response};
use parking_lot::Mutex;
use prost::Message as _;
use proto::collector::{
    GetConfigRequest, GetConfigResponse, RegisterCollectorRequest, UnregisterCollectorRequest,
};

use crate::server::{Server, build_response};

/// A mock `remotecfg` server, which stops when it is dropped.
pub struct ConfigServer {
    server: Server,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    content: String,
    requests: Vec<ConfigRequest>,
}

/// A request from a collector.
#[derive(Clone, Debug, PartialEq)]
#[expect(missing_docs, reason = "the variants are named after the RPC messages")]
pub enum ConfigRequest {
    Register(RegisterCollectorRequest),
    Config(GetConfigRequest),
    Unregister(UnregisterCollectorRequest),
}

impl ConfigServer {
    /// Starts a server that sends `content` to all clients.
    pub async fn start(content: &str) -> Self {
        Self::start_at(([127, 0, 0, 1], 0).into(), content).await
    }

    /// Starts a server at a given address, to simulate a restart.
    pub async fn start_at(address: SocketAddr, content: &str) -> Self {
        let state = Arc::new(Mutex::new(State { content: content.to_owned(), requests: Vec::new() }));
        let shared = state.clone();
        let server = Server::start_at(address, move |request| shared.lock().handle(request)).await;
        Self { server, state }
    }

    /// Returns the underlying HTTP server.
    #[must_use]
    pub const fn server(&self) -> &Server {
        &self.server
    }

    /// Replaces the content that is served.
    pub fn set_content(&self, content: &str) {
        content.clone_into(&mut self.state.lock().content);
    }

    /// Returns all requests so far.
    #[must_use]
    pub fn requests(&self) -> Vec<ConfigRequest> {
        self.state.lock().requests.clone()
    }
}

impl State {
    fn handle(&mut self, request: &Request<Bytes>) -> Response<Bytes> {
        let message = request.body().clone();
        let is_connect =
            request.headers().get("connect-protocol-version").is_some_and(|version| version == "1");
        let is_proto = request.headers().get("content-type").is_some_and(|kind| kind == "application/proto");
        let method = request.uri().path().strip_prefix("/collector.v1.CollectorService/").unwrap_or_default();
        let decoded = match method {
            "RegisterCollector" => RegisterCollectorRequest::decode(message).map(ConfigRequest::Register),
            "GetConfig" => GetConfigRequest::decode(message).map(ConfigRequest::Config),
            "UnregisterCollector" => {
                UnregisterCollectorRequest::decode(message).map(ConfigRequest::Unregister)
            }
            _ => return build_response(404, r#"{"code":"unimplemented","message":"no such method"}"#),
        };
        let Some(decoded) = decoded.ok().filter(|_| is_connect && is_proto) else {
            return build_response(400, r#"{"code":"invalid_argument","message":"invalid request message"}"#);
        };
        let body = match &decoded {
            ConfigRequest::Config(request) => self.config(&request.hash).encode_to_vec(),
            ConfigRequest::Register(_) | ConfigRequest::Unregister(_) => Vec::new(),
        };
        self.requests.push(decoded);
        build_response(200, body)
    }

    /// Builds the response, using the content as its own hash.
    fn config(&self, known_hash: &str) -> GetConfigResponse {
        match known_hash == self.content && !known_hash.is_empty() {
            true => GetConfigResponse { not_modified: true, ..GetConfigResponse::default() },
            false => GetConfigResponse {
                content: self.content.clone(),
                hash: self.content.clone(),
                not_modified: false,
            },
        }
    }
}

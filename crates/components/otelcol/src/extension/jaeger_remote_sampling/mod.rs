//! `otelcol.extension.jaeger_remote_sampling`: serves sampling strategies to tracing SDKs
//! (<https://www.jaegertracing.io/docs/latest/architecture/sampling/#remote-sampling>).

mod source;
mod strategy;

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use component::{BuildError, ClassifiedError, Setup};
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use net::server::{HttpServerConfig, Reply, ReplyBody, RequestBody};
use otlp::Otlp;
use prost::Message as _;
use push_source::{Listener, Push, PushHealth, PushState, WorkingMemory, text_response};
use syntax::Block;

use crate::Consumer;
use crate::auth::Handler;
use crate::exporter::otlp::Client;
use crate::output::DebugMetrics;
use crate::receiver::grpc::{self, Code};
use crate::server::{GrpcServer, HttpServer};
use source::Provider;
use strategy::{Parameters, Strategies};

/// <https://github.com/jaegertracing/jaeger-idl/blob/main/proto/api_v2/sampling.proto>
const GRPC_METHOD: &str = "/jaeger.api_v2.SamplingManager/GetSamplingStrategy";
const HTTP_PATH: &str = "/sampling";
/// The maximum size of a gRPC request, which contains only a service name.
const MAX_REQUEST_BYTES: usize = 64 << 10;

/// Serves Jaeger sampling strategies to tracing SDKs over HTTP and gRPC.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// The origin of the strategies. Exactly one of `content`, `file` and `remote` is required.
    #[syntax(block, required)]
    pub source: Source,
    /// Serves strategies over gRPC.
    #[syntax(block)]
    pub grpc: Option<Grpc>,
    /// Serves strategies over HTTP at `/sampling?service=NAME`.
    #[syntax(block)]
    pub http: Option<Http>,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// The origin of the strategies. Exactly one of `content`, `file` and `remote` is required.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Source {
    /// A Jaeger sampling strategies document in JSON.
    pub content: String,
    /// Path or HTTP URL of a strategies document.
    pub file: String,
    /// How long the document in `file` or a response from `remote` is cached. With 0, the file is read once
    /// and responses are not cached.
    pub reload_interval: Duration,
    /// A gRPC server to request the strategies from, such as a Jaeger collector.
    #[syntax(block)]
    pub remote: Option<Client>,
}

/// Serves strategies over gRPC.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Grpc {
    /// Address to listen on, as `HOST:PORT`.
    #[syntax(default = "0.0.0.0:14250")]
    pub endpoint: String,
    /// The gRPC server settings.
    #[syntax(squash)]
    pub server: GrpcServer,
}

/// Serves strategies over HTTP at `/sampling?service=NAME`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Http {
    /// Address to listen on, as `HOST:PORT`.
    #[syntax(default = "0.0.0.0:5778")]
    pub endpoint: String,
    /// The HTTP server settings.
    #[syntax(squash)]
    pub server: HttpServer,
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        if self.servers()?.is_empty() {
            return Err("an http or grpc block is required to serve the strategies".into());
        }
        let Source { content, file, remote, .. } = &self.source;
        match (content.is_empty(), file.is_empty(), remote) {
            (false, true, None) => Strategies::parse(content.as_bytes())
                .map(drop)
                .map_err(|error| format!("source: content: {error}").into()),
            (true, false, None) => Ok(()),
            (true, true, Some(remote)) => remote.validate().map_err(|error| error.context("source: remote")),
            _ => Err("source: set exactly one of content, file and remote".into()),
        }
    }

    /// Returns each server with its authentication.
    fn servers(&self) -> Result<Vec<(HttpServerConfig, Option<Handler>)>, ClassifiedError> {
        let mut servers = Vec::new();
        if let Some(Grpc { endpoint, server }) = &self.grpc {
            let config = server.config(endpoint).map_err(|error| error.context("grpc"))?;
            servers.push((config, server.auth.clone()));
        }
        if let Some(Http { endpoint, server }) = &self.http {
            let config = server.config(endpoint).map_err(|error| error.context("http"))?;
            servers.push((config, server.auth.clone()));
        }
        Ok(servers)
    }
}

/// The state for one set of arguments.
struct State {
    arguments: Arguments,
    /// The address and authentication of each server.
    ports: Vec<(String, Option<Handler>)>,
    provider: Provider,
}

impl State {
    fn new(arguments: &Arguments) -> Self {
        let servers = arguments.servers().unwrap_or_default(); // Already validated.
        Self {
            arguments: arguments.clone(),
            ports: servers.into_iter().map(|(server, auth)| (server.address(), auth)).collect(),
            provider: Provider::new(&arguments.source),
        }
    }

    /// Applies the authentication of the port that received the request, whatever its protocol.
    fn authenticate(&self, request: &Request<RequestBody>) -> Result<(), String> {
        let port = request.extensions().get::<Listener>().and_then(|listener| {
            let matches = |port: &&(String, Option<Handler>)| *port.0 == *listener.address;
            self.ports.get(listener.index).filter(matches).or_else(|| self.ports.iter().find(matches))
        });
        match port {
            Some((_, Some(auth))) => {
                let authenticator = auth.server().map_err(|error| error.message)?;
                authenticator.check(request.headers()).map(drop).map_err(str::to_owned)
            }
            Some((_, None)) => Ok(()),
            None => Err("the server is being reloaded; retry the request".to_owned()),
        }
    }
}

/// The `otelcol.extension.jaeger_remote_sampling` component.
pub struct RemoteSampling(ArcSwap<State>);

/// The component's debug information.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    listening_on: String,
}

impl Push for RemoteSampling {
    const NAME: &'static str = "otelcol.extension.jaeger_remote_sampling";
    const METRICS_PREFIX: &'static str = "collector_otelcol_extension_jaeger_remote_sampling";
    type Arguments = Arguments;
    type Debug = DebugInfo;
    type Signal = Otlp;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self(ArcSwap::from_pointee(State::new(arguments))))
    }

    fn servers(arguments: &Arguments) -> Vec<HttpServerConfig> {
        arguments.servers().unwrap_or_default().into_iter().map(|(server, _)| server).collect()
    }

    fn outputs(_: &Arguments) -> Vec<Consumer> {
        Vec::new()
    }

    fn update(&self, arguments: &Arguments) {
        self.0.store(Arc::new(State::new(arguments)));
    }

    fn route(path: &str) -> &'static str {
        match path {
            GRPC_METHOD => "grpc",
            HTTP_PATH => "sampling",
            _ => "other",
        }
    }

    fn handle(push_state: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(async move {
            let state = push_state.push.0.load_full();
            if net::grpc::is_call(request.headers()) {
                let reply = handle_grpc(&push_state, &state, request).await;
                return reply.unwrap_or_else(|(code, message)| grpc::reply(code, &message));
            }
            let cors = state.arguments.http.as_ref().map(|http| &http.server.cors);
            let cors = cors.filter(|cors| !cors.allowed_origins.is_empty());
            if let Some(cors) = cors.filter(|_| request.method() == Method::OPTIONS) {
                return cors.preflight(request.headers());
            }
            let origin = request.headers().get(header::ORIGIN).cloned();
            let mut reply = handle_http(&state, request).await;
            if let (Some(cors), Some(origin)) = (cors, origin) {
                reply.headers_mut().insert(header::VARY, HeaderValue::from_static("Origin"));
                cors.allow(&origin, reply.headers_mut());
            }
            reply
        })
    }

    fn health(&self) -> Option<PushHealth> {
        self.0.load().provider.problem().map(PushHealth::Degraded)
    }

    fn debug(&self, listening_on: String) -> DebugInfo {
        DebugInfo { listening_on }
    }
}

async fn handle_http(state: &State, request: Request<RequestBody>) -> Reply {
    if let Err(error) = state.authenticate(&request) {
        return text_response(StatusCode::UNAUTHORIZED, &error);
    }
    if state.arguments.http.is_none() || request.uri().path() != HTTP_PATH {
        return text_response(StatusCode::NOT_FOUND, "the http block serves strategies at /sampling");
    }
    let query = request.uri().query().unwrap_or_default();
    let service = url::form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "service");
    let Some(service) = service.map(|(_, value)| value.into_owned()).filter(|value| !value.is_empty()) else {
        return text_response(StatusCode::BAD_REQUEST, "'service' parameter must be provided");
    };
    match state.provider.strategy(&service).await {
        Ok(strategy) => {
            let mut reply: Reply = Response::new(strategy.to_json().into());
            reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
            reply
        }
        Err(error) => text_response(StatusCode::INTERNAL_SERVER_ERROR, &error),
    }
}

async fn handle_grpc(
    push_state: &PushState<RemoteSampling>,
    state: &State,
    request: Request<RequestBody>,
) -> Result<Reply, (Code, String)> {
    state.authenticate(&request).map_err(|error| (Code::Unauthenticated, error))?;
    if state.arguments.grpc.is_none() || request.uri().path() != GRPC_METHOD {
        return Err((Code::Unimplemented, format!("the grpc block serves only {GRPC_METHOD}")));
    }
    let invalid = |error: String| (Code::InvalidArgument, error);
    let read = push_state.read(request, MAX_REQUEST_BYTES).await;
    let (parts, body) = read.map_err(|error| invalid(error.to_string()))?;
    let message = unframe(&parts.headers, &body.bytes(), MAX_REQUEST_BYTES).map_err(invalid)?;
    let parameters = Parameters::decode(message.as_slice()).map_err(|error| invalid(error.to_string()))?;
    let strategy =
        state.provider.strategy(&parameters.service).await.map_err(|error| (Code::Unavailable, error))?;
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    let mut reply = grpc::reply(Code::Ok, "");
    *reply.body_mut() = ReplyBody::from(net::grpc::frame(&strategy.encode_to_vec())).with_trailers(trailers);
    Ok(reply)
}

/// Returns the decompressed message of a gRPC body.
fn unframe(headers: &HeaderMap, body: &bytes::Bytes, limit: usize) -> Result<Vec<u8>, String> {
    let (message, encoding) = net::grpc::message(headers, body)?;
    let mut working = WorkingMemory::new(body.len());
    let message = working.decompress(encoding, &message, limit).map_err(|error| error.to_string())?;
    Ok(message.into_owned())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use component::{Component as _, Services};
    use http_body_util::Full;
    use push_source::PushComponent;

    use super::*;

    fn start(protocol: &str, source: &str) -> PushComponent<RemoteSampling> {
        let text = format!("{protocol} {{\nendpoint = \"127.0.0.1:0\"\n}}\nsource {{\n{source}\n}}");
        let arguments: Arguments = syntax::decode_str(&text, &syntax::Scope::new()).unwrap();
        let setup = Setup::detached("sampling.x", Path::new("/nowhere"), Services::default());
        PushComponent::<RemoteSampling>::build(arguments, &setup).unwrap().0
    }

    #[tokio::test]
    async fn file_is_served_through_a_remote_source_and_survives_an_invalid_reload() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("strategies.json");
        std::fs::write(&file, "{}").unwrap();
        let origin = start("grpc", &format!("file = \"{}\"\nreload_interval = \"1ns\"", file.display()));
        let proxy = start("http", &format!("remote {{\nendpoint = \"http://{}\"\n}}", origin.address()));
        let client =
            net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
        let valid = r#"{"service_strategies":[{"service":"a b","type":"probabilistic","param":0.5}]}"#;
        for (document, is_valid) in [(valid, true), ("{", false)] {
            std::fs::write(&file, document).unwrap();
            let url = format!("http://{}/sampling?service=a+b", proxy.address());
            let request = Request::get(url).body(Full::default()).unwrap();
            let response = client.fetch(request, Duration::from_secs(10)).await.unwrap();
            assert_eq!(response.body, r#"{"probabilisticSampling":{"samplingRate":0.5}}"#);
            assert_eq!(origin.push().health().is_none(), is_valid);
        }
    }
}

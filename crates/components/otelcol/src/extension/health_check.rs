//! `otelcol.extension.health_check`: responds to the probes that were set up for the OpenTelemetry Collector.

use std::sync::Arc;

use arc_swap::ArcSwap;
use component::{BuildError, Setup};
use futures_util::future::BoxFuture;
use http::{HeaderValue, Request, Response, StatusCode, header};
use net::server::{HttpServerConfig, Reply, RequestBody};
use otlp::Otlp;
use push_source::{Push, PushState, text_response};
use syntax::Block;

use crate::Consumer;
use crate::server::{ServerTls, listener_config};

/// The `status` is the one that the OpenTelemetry Collector reports, because probes match it.
const DEFAULT_BODY: &str = r#"{"status":"Server available"}"#;

/// Responds to HTTP probes, like the `health_check` extension of the OpenTelemetry Collector.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Address to listen on, as `HOST:PORT`.
    #[syntax(default = "localhost:13133")]
    pub endpoint: String,
    /// Path to respond at. A path that ends with `/` also matches the paths below it.
    #[syntax(default = "/")]
    pub path: String,
    /// Body of the response. By default, it is a JSON object with the status `Server available`.
    pub response_body: String,
    /// Configures TLS for the server.
    #[syntax(block)]
    pub tls: Option<ServerTls>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if !self.path.starts_with('/') {
            return Err(format!("path must start with /, got {:?}", self.path));
        }
        listener_config(&self.endpoint, self.tls.as_ref()).map(drop)
    }

    fn respond<B>(&self, request: &Request<B>) -> Reply {
        let path = request.uri().path();
        let is_match = path == self.path || (self.path.ends_with('/') && path.starts_with(&self.path));
        if !is_match {
            return text_response(StatusCode::NOT_FOUND, "404 page not found");
        }

        if !self.response_body.is_empty() {
            return Response::new(self.response_body.clone().into());
        }

        let mut reply = Response::new(DEFAULT_BODY.into());
        reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        reply
    }
}

/// The `otelcol.extension.health_check` component.
pub struct HealthCheck(ArcSwap<Arguments>);

/// The component's debug information.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    listening_on: String,
}

impl Push for HealthCheck {
    const NAME: &'static str = "otelcol.extension.health_check";
    const METRICS_PREFIX: &'static str = "collector_otelcol_extension_health_check";
    type Arguments = Arguments;
    type Debug = DebugInfo;
    type Signal = Otlp;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self(ArcSwap::from_pointee(arguments.clone())))
    }

    fn servers(arguments: &Arguments) -> Vec<HttpServerConfig> {
        // The endpoint has been validated.
        listener_config(&arguments.endpoint, arguments.tls.as_ref()).into_iter().collect()
    }

    fn outputs(_: &Arguments) -> Vec<Consumer> {
        Vec::new()
    }

    fn update(&self, arguments: &Arguments) {
        self.0.store(Arc::new(arguments.clone()));
    }

    fn route(_: &str) -> &'static str {
        "health"
    }

    fn handle(state: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        let reply = state.push.0.load().respond(&request);

        Box::pin(std::future::ready(reply))
    }

    fn debug(&self, listening_on: String) -> DebugInfo {
        DebugInfo { listening_on }
    }
}

//! `otelcol.receiver.zipkin`: receives spans from Zipkin clients, as JSON or protobuf.

pub(super) mod json;
pub(super) mod protobuf;
mod span;

use std::sync::Arc;

use arc_swap::ArcSwap;
use component::{BuildError, Setup};
use futures_util::future::BoxFuture;
use http::{HeaderMap, Request, Response, StatusCode, header};
use net::server::{HttpServerConfig, Reply, ReplyBody, RequestBody};
use otlp::{Kind, Otlp};
use push_source::{Intake, Push, text};
use syntax::Block;

use super::otlp::DebugInfo;
use super::taking::{Door, Takes, Way, nobody_gets};
use crate::auth::Handler;
use crate::output::DebugMetrics;
use crate::server::HttpServer;
use crate::{Consumer, Output};

/// Receives spans in the Zipkin v2 format, as JSON or protobuf, and converts them to OTLP. The v1 API is not
/// supported.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Address to listen on, as `HOST:PORT`.
    #[syntax(default = "0.0.0.0:9411")]
    pub endpoint: String,
    /// Convert tag values that parse as integers, floating-point numbers or booleans to those types.
    pub parse_string_tags: bool,
    /// The HTTP server settings.
    #[syntax(squash)]
    pub server: HttpServer,
    /// The components that receive the traces.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect.
    #[syntax(block)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        self.server.config(&self.endpoint).map(drop)
    }
}

/// The `otelcol.receiver.zipkin` component.
pub struct Zipkin {
    arguments: ArcSwap<Arguments>,
    door: Door,
}

impl Takes for Zipkin {
    fn door(&self) -> &Door {
        &self.door
    }

    fn auth(arguments: &Arguments) -> Vec<Option<Handler>> {
        vec![arguments.server.auth.clone()]
    }
}

impl Push for Zipkin {
    const NAME: &'static str = "otelcol.receiver.zipkin";
    const METRICS: &'static str = "collector_otelcol_receiver_zipkin";
    type Arguments = Arguments;
    type Debug = DebugInfo;
    type Signal = Otlp;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            arguments: ArcSwap::from_pointee(arguments.clone()),
            door: Door::new::<Self>(arguments, setup)?,
        })
    }

    fn servers(arguments: &Arguments) -> Vec<HttpServerConfig> {
        arguments.server.config(&arguments.endpoint).into_iter().collect() // Already validated.
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn update(&self, arguments: &Arguments) {
        self.door.update::<Self>(arguments);
        self.arguments.store(Arc::new(arguments.clone()));
    }

    fn route(path: &str) -> &'static str {
        if path.ends_with("/spans") { "spans" } else { "other" }
    }

    fn answer(intake: Arc<Intake<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(async move {
            let arguments = intake.push.arguments.load_full();
            let cors = &arguments.server.cors;
            if request.method() == http::Method::OPTIONS {
                return cors.preflight(request.headers());
            }
            let origin = request.headers().get(header::ORIGIN).cloned();
            let mut reply = post(&intake, &arguments, request).await;
            if let Some(origin) = origin {
                cors.allow(&origin, reply.headers_mut());
            }
            reply
        })
    }

    fn debug(&self, listening_on: String) -> DebugInfo {
        DebugInfo { listening_on }
    }
}

fn is(headers: &HeaderMap, media: &str) -> bool {
    let given = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    given.is_some_and(|given| given.split(';').next().unwrap_or_default().trim() == media)
}

async fn post(intake: &Arc<Intake<Zipkin>>, arguments: &Arguments, request: Request<RequestBody>) -> Reply {
    let (transport, is_protobuf) = match request.uri().path() {
        "/api/v1/spans" => {
            return text(
                StatusCode::NOT_FOUND,
                "version 1 of the API is not supported; send to /api/v2/spans",
            );
        }
        _ if is(request.headers(), "application/x-protobuf") => ("http_v2_proto", true),
        _ => ("http_v2_json", false),
    };
    if !arguments.output.takes(Kind::Traces) {
        return text(StatusCode::NOT_FOUND, &nobody_gets(Kind::Traces));
    }
    let parses = arguments.parse_string_tags;
    let way = Way::http(transport, &arguments.server);
    let taken = way.take(intake, Kind::Traces, request, move |_, body| {
        if is_protobuf { protobuf::request(&body, parses) } else { json::request(&body, parses) }
    });
    match taken.await {
        // The API specifies status 202: <https://zipkin.io/zipkin-api/#/default/post_spans>.
        Ok(()) => {
            let mut reply = Response::new(ReplyBody::default());
            *reply.status_mut() = StatusCode::ACCEPTED;
            reply
        }
        Err(fault) => text(fault.codes().1, &fault.text()),
    }
}

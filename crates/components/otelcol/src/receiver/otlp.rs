//! `otelcol.receiver.otlp`: receives OTLP over gRPC and HTTP, on the servers that every [`Push`] component
//! uses.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use arc_swap::ArcSwap;
use component::{BuildError, ClassifiedError, Setup};
use futures_util::future::BoxFuture;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use net::server::{HttpServerConfig, Reply, RequestBody};
use otlp::{Kind, Otlp, PartialSuccess};
use percent_encoding::percent_decode_str;
use proto::write;
use push_source::{Push, PushState, Rejection};
use syntax::Block;

use super::exchange::{Exchange, media_type};
use super::grpc::{self, Code};
use super::handling::{ReceiverState, TelemetryReceiver, TransportOptions, no_output_message};
use super::otlp_salvage::{self, Encoding};
use super::partial::SkippedItems;
use crate::auth::Handler;
use crate::output::DebugMetrics;
use crate::rpc::{Call, RpcMetrics};
use crate::server::{GrpcServer, HttpServer};
use crate::{Consumer, Output};

/// Receives traces, metrics and logs using OTLP over gRPC and HTTP. A protocol is enabled if its block is
/// present. At least one is required.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Enables the gRPC server.
    #[syntax(block)]
    pub grpc: Option<Grpc>,
    /// Enables the HTTP server, which accepts protobuf and JSON.
    #[syntax(block)]
    pub http: Option<Http>,
    /// The components that receive the telemetry. Requests for a signal without any are rejected.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Enables the gRPC server.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Grpc {
    /// Address to listen on, as `HOST:PORT`.
    #[syntax(default = "0.0.0.0:4317")]
    pub endpoint: String,
    /// The gRPC server settings.
    #[syntax(squash)]
    pub server: GrpcServer,
}

/// Enables the HTTP server, which accepts protobuf and JSON.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Http {
    /// Address to listen on, as `HOST:PORT`.
    #[syntax(default = "0.0.0.0:4318")]
    pub endpoint: String,
    /// The HTTP server settings.
    #[syntax(squash)]
    pub server: HttpServer,
    /// URL path that accepts traces.
    #[syntax(default = "/v1/traces")]
    pub traces_url_path: String,
    /// URL path that accepts metrics.
    #[syntax(default = "/v1/metrics")]
    pub metrics_url_path: String,
    /// URL path that accepts logs.
    #[syntax(default = "/v1/logs")]
    pub logs_url_path: String,
}

impl Http {
    /// Returns the signal that a request path selects, and the configured path.
    fn route(&self, path: &str) -> Option<(Kind, &str)> {
        let path = percent_decode_str(path).decode_utf8_lossy();
        let paths = [&self.traces_url_path, &self.metrics_url_path, &self.logs_url_path];
        let mut routes = Kind::ALL.into_iter().zip(paths.map(String::as_str));
        routes.find(|(_, configured)| configured.trim_matches('/') == path.trim_matches('/'))
    }
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        if self.grpc.is_none() && self.http.is_none() {
            return Err("must specify at least one protocol: add a grpc or http block".into());
        }
        if let Some(grpc) = &self.grpc {
            grpc.server.config(&grpc.endpoint).map_err(|error| error.context("grpc"))?;
        }
        if let Some(http) = &self.http {
            http.server.config(&http.endpoint).map_err(|error| error.context("http"))?;
            let paths = [&http.traces_url_path, &http.metrics_url_path, &http.logs_url_path];
            if paths.iter().any(|path| path.is_empty()) {
                return Err("traces_url_path, metrics_url_path and logs_url_path cannot be empty".into());
            }
        }
        Ok(())
    }
}

/// The `otelcol.receiver.otlp` component.
pub struct Receiver {
    arguments: ArcSwap<Arguments>,
    state: ReceiverState,
    calls: RpcMetrics,
}

impl TelemetryReceiver for Receiver {
    fn state(&self) -> &ReceiverState {
        &self.state
    }

    fn auth(arguments: &Arguments) -> Vec<Option<Handler>> {
        let grpc = arguments.grpc.iter().map(|grpc| grpc.server.auth.clone());
        grpc.chain(arguments.http.iter().map(|http| http.server.auth.clone())).collect()
    }
}

impl Push for Receiver {
    const NAME: &'static str = "otelcol.receiver.otlp";
    const METRICS_PREFIX: &'static str = "collector_otelcol_receiver_otlp";
    type Arguments = Arguments;
    type Debug = DebugInfo;
    type Signal = Otlp;

    const REPORTS_REJECTIONS: bool = true;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let calls = RpcMetrics::new(setup.metrics(), "server").map_err(BuildError::new)?;
        Ok(Self {
            arguments: ArcSwap::from_pointee(arguments.clone()),
            state: ReceiverState::new::<Self>(arguments, setup)?,
            calls,
        })
    }

    fn servers(arguments: &Arguments) -> Vec<HttpServerConfig> {
        let grpc = arguments.grpc.as_ref().map(|grpc| grpc.server.config(&grpc.endpoint));
        let http = arguments.http.as_ref().map(|http| http.server.config(&http.endpoint));
        grpc.into_iter().chain(http).flatten().collect() // Already validated.
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn update(&self, arguments: &Arguments) {
        self.state.update::<Self>(arguments);
        self.arguments.store(Arc::new(arguments.clone()));
    }

    fn route(path: &str) -> &'static str {
        match path.rsplit('/').next() {
            Some("Export") => "grpc",
            _ => "http",
        }
    }

    fn handle(push_state: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(async move {
            let arguments = push_state.push.arguments.load_full();
            if net::grpc::is_call(request.headers()) {
                return handle_grpc(&push_state, &arguments, request).await;
            }
            let http = arguments.http.as_ref();
            let route = http.and_then(|http| http.route(request.uri().path())).map_or("", |(_, path)| path);
            let (exchange, preflight) = Exchange::start(&request, http.map(|http| &http.server.cors));
            let response = match preflight {
                Some(response) => response,
                None => handle_http(&push_state, &arguments, request).await,
            };
            exchange.finish(response, &push_state.push.state, route)
        })
    }

    fn debug(&self, listening_on: String) -> DebugInfo {
        DebugInfo { listening_on }
    }
}

/// Debug information for the UI.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    pub(super) listening_on: String,
}

/// Handles a gRPC call.
async fn handle_grpc(
    push_state: &Arc<PushState<Receiver>>,
    arguments: &Arguments,
    request: Request<RequestBody>,
) -> Reply {
    let kind = match request.uri().path() {
        "/opentelemetry.proto.collector.trace.v1.TraceService/Export" => Kind::Traces,
        "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export" => Kind::Metrics,
        "/opentelemetry.proto.collector.logs.v1.LogsService/Export" => Kind::Logs,
        path => return grpc::reply(Code::Unimplemented, &format!("unknown gRPC method {path}")),
    };
    let Some(grpc) = &arguments.grpc else {
        return grpc::reply(Code::Unimplemented, "gRPC is not enabled on this receiver");
    };
    if !arguments.output.accepts(kind) {
        return grpc::reply(Code::Unimplemented, &no_output_message(kind));
    }
    let options = TransportOptions::grpc(&grpc.server);
    let started = Instant::now();
    let size = Arc::new(OnceLock::new());
    let size_slot = size.clone();
    let read = move |_: &_, bytes: bytes::Bytes| {
        size_slot.get_or_init(|| bytes.len());
        otlp_salvage::decode(kind, Encoding::Protobuf, bytes)
    };
    let result = options.handle(push_state, kind, request, read).await;

    let (code, response_size, reply) = match result {
        Ok(skipped) => {
            let response = if skipped.count == 0 { Vec::new() } else { protobuf_response(&skipped) };
            (Code::Ok, Some(response.len()), grpc::success(&response))
        }
        Err(error) => {
            let (code, _) = error.codes();
            (code, None, grpc::reply(code, &error.message()))
        }
    };

    let sizes = [size.get().copied(), response_size];
    push_state.push.calls.observe(&Call { kind, code: code as u16, duration: started.elapsed(), sizes });
    reply
}

/// Handles an HTTP request.
async fn handle_http(
    push_state: &Arc<PushState<Receiver>>,
    arguments: &Arguments,
    request: Request<RequestBody>,
) -> Reply {
    let Some(http) = &arguments.http else {
        return push_source::text_response(
            StatusCode::NOT_FOUND,
            "only gRPC is enabled on this receiver; add an http block",
        );
    };
    let Some((kind, _)) = http.route(request.uri().path()) else {
        let [traces, metrics, logs] = [&http.traces_url_path, &http.metrics_url_path, &http.logs_url_path];
        let text = format!("telemetry is accepted at {traces}, {metrics} and {logs}");
        return push_source::text_response(StatusCode::NOT_FOUND, &text);
    };
    if !arguments.output.accepts(kind) {
        return push_source::text_response(StatusCode::NOT_FOUND, &no_output_message(kind));
    }
    let media_type = media_type(request.headers());
    let is_json = media_type == "application/json";
    let options = TransportOptions::http("http", &http.server);
    let result = if request.method() != Method::POST {
        Err(Rejection::MethodNotAllowed.into())
    } else if is_json || media_type == "application/x-protobuf" {
        let encoding = if is_json { Encoding::Json } else { Encoding::Protobuf };
        options
            .handle(push_state, kind, request, move |_, bytes| otlp_salvage::decode(kind, encoding, bytes))
            .await
    } else {
        let text = format!("Content-Type {media_type:?} is not application/x-protobuf or application/json");
        Err(Rejection::Unsupported(text).into())
    };
    match result {
        Ok(skipped) if is_json => body(is_json, StatusCode::OK, json_response(kind, &skipped)),
        Ok(skipped) => body(is_json, StatusCode::OK, protobuf_response(&skipped)),
        Err(error) => {
            let (code, status) = error.codes();
            let mut response = body(is_json, status, rpc_status(is_json, code, &error.message()));
            if status == StatusCode::SERVICE_UNAVAILABLE {
                response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
            }
            response
        }
    }
}

/// Encodes an export response, whose `partial_success` is empty unless items were skipped
/// (<https://opentelemetry.io/docs/specs/otlp/#partial-success>).
fn protobuf_response(skipped: &SkippedItems) -> Vec<u8> {
    let partial_success = match &skipped.first_error {
        Some(error) => PartialSuccess { rejected_items: skipped.count, error_message: error.clone() },
        None => PartialSuccess::default(),
    };
    partial_success.to_response()
}

/// Like [`protobuf_response`], in JSON.
fn json_response(kind: Kind, skipped: &SkippedItems) -> Vec<u8> {
    let Some(error) = &skipped.first_error else { return br#"{"partialSuccess":{}}"#.to_vec() };

    let rejected_field = match kind {
        Kind::Traces => "rejectedSpans",
        Kind::Metrics => "rejectedDataPoints",
        Kind::Logs => "rejectedLogRecords",
    };
    let details = serde_json::json!({ rejected_field: skipped.count.to_string(), "errorMessage": error });
    serde_json::json!({ "partialSuccess": details }).to_string().into_bytes()
}

/// Encodes a `google.rpc.Status` as JSON or protobuf.
fn rpc_status(is_json: bool, code: Code, message: &str) -> Vec<u8> {
    if is_json {
        return serde_json::json!({ "code": code as u16, "message": message }).to_string().into_bytes();
    }
    let mut status = Vec::new();
    write::number(1, code as u64, &mut status);
    write::bytes(2, message.as_bytes(), &mut status);
    status
}

fn body(is_json: bool, status: StatusCode, body: Vec<u8>) -> Reply {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    let media_type = if is_json { "application/json" } else { "application/x-protobuf" };
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_report_skipped_items_as_a_partial_success() {
        let mut skipped = SkippedItems::default();
        assert_eq!(protobuf_response(&skipped), b"\x0a\0");

        skipped.add(|| "why".to_owned()).unwrap();
        assert_eq!(protobuf_response(&skipped), b"\x0a\x07\x08\x01\x12\x03why");

        let json: serde_json::Value = serde_json::from_slice(&json_response(Kind::Logs, &skipped)).unwrap();
        let details = serde_json::json!({"rejectedLogRecords": "1", "errorMessage": "why"});
        assert_eq!(json["partialSuccess"], details);
    }
}

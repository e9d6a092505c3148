//! `otelcol.receiver.jaeger`: receives spans from Jaeger clients and agents.

pub(super) mod protobuf;
mod span;
pub(super) mod thrift;

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use component::{BuildError, ClassifiedError, Setup};
use futures_util::future::BoxFuture;
use http::{Request, Response, StatusCode};
use net::server::{HttpServerConfig, Reply, RequestBody};
use otlp::{Kind, Otlp};
use push_source::{Push, PushState, Rejection, text_response};
use syntax::{Block, ByteSize};

use super::exchange::{Exchange, media_type};
use super::grpc::{self, Code};
use super::handling::{ReceiverState, TelemetryReceiver, TransportOptions, no_output_message};
use super::invalid_input::InvalidReason;
use super::otlp::DebugInfo;
use super::partial::Decoded;
use super::thrift::Protocol;
use crate::auth::Handler;
use crate::output::DebugMetrics;
use crate::server::{GrpcServer, HttpServer};
use crate::{Consumer, Output};

#[doc(hidden)]
pub use self::thrift::fuzz;

/// Receives spans from Jaeger clients and agents over gRPC or Thrift, and converts them to OTLP.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// The protocols to accept. A protocol is enabled if its block is present. At least one is required.
    #[syntax(block, required)]
    pub protocols: Protocols,
    /// The components that receive the traces.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// The protocols to accept. A protocol is enabled if its block is present. At least one is required.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Protocols {
    /// Accepts the Jaeger gRPC protocol, which agents use.
    #[syntax(block)]
    pub grpc: Option<Grpc>,
    /// Accepts Thrift over HTTP at `/api/traces`.
    #[syntax(block)]
    pub thrift_http: Option<ThriftHttp>,
    /// Accepts the Thrift binary protocol over UDP.
    #[syntax(block)]
    pub thrift_binary: Option<ThriftBinary>,
    /// Accepts the Thrift compact protocol over UDP, which most clients use.
    #[syntax(block)]
    pub thrift_compact: Option<ThriftCompact>,
}

/// Accepts the Jaeger gRPC protocol, which agents use.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Grpc {
    /// Address to listen on, as `HOST:PORT`.
    #[syntax(default = "0.0.0.0:14250")]
    pub endpoint: String,
    /// The gRPC server settings.
    #[syntax(squash)]
    pub server: GrpcServer,
}

/// Accepts Thrift over HTTP at `/api/traces`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ThriftHttp {
    /// Address to listen on, as `HOST:PORT`.
    #[syntax(default = "0.0.0.0:14268")]
    pub endpoint: String,
    /// The HTTP server settings.
    #[syntax(squash)]
    pub server: HttpServer,
}

macro_rules! datagrams {
    ($(#[$doc:meta])* $name:ident $address:literal) => {
        $(#[$doc])*
        #[derive(Block, Clone, Debug, PartialEq)]
        pub struct $name {
            /// Address to listen on, as `HOST:PORT`.
            #[syntax(default = $address.to_owned())]
            pub endpoint: String,
            /// Has no effect: datagrams are processed as they arrive.
            #[syntax(default = 1000_u64, ignored)]
            pub queue_size: u64,
            /// Has no effect: datagrams of any valid size are accepted.
            #[syntax(default = ByteSize(65 << 10), ignored)]
            pub max_packet_size: ByteSize,
            /// Has no effect: datagrams are processed as they arrive, without a worker pool.
            #[syntax(default = 10_u64, ignored)]
            pub workers: u64,
            /// Has no effect: the socket's receive buffer is 1 MiB.
            #[syntax(ignored)]
            pub socket_buffer_size: ByteSize,
        }
    };
}

datagrams! {
    /// Accepts the Thrift binary protocol over UDP.
    ThriftBinary "0.0.0.0:6832"
}
datagrams! {
    /// Accepts the Thrift compact protocol over UDP, which most clients use.
    ThriftCompact "0.0.0.0:6831"
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        let Protocols { grpc, thrift_http, thrift_binary, thrift_compact } = &self.protocols;
        if grpc.is_none() && thrift_http.is_none() && thrift_binary.is_none() && thrift_compact.is_none() {
            return Err("at least one protocol must be enabled".into());
        }
        if let Some(grpc) = grpc {
            grpc.server.config(&grpc.endpoint).map_err(|error| error.context("grpc"))?;
        }
        if let Some(http) = thrift_http {
            http.server.config(&http.endpoint).map_err(|error| error.context("thrift_http"))?;
        }
        Ok(())
    }
}

/// The `otelcol.receiver.jaeger` component.
pub struct Jaeger {
    arguments: ArcSwap<Arguments>,
    state: ReceiverState,
    /// Whether the warning about undecodable datagrams has been logged.
    has_warned: AtomicBool,
}

impl TelemetryReceiver for Jaeger {
    fn state(&self) -> &ReceiverState {
        &self.state
    }

    fn auth(arguments: &Arguments) -> Vec<Option<Handler>> {
        let Protocols { grpc, thrift_http, .. } = &arguments.protocols;
        let grpc = grpc.iter().map(|grpc| grpc.server.auth.clone());
        grpc.chain(thrift_http.iter().map(|http| http.server.auth.clone())).collect()
    }
}

impl Push for Jaeger {
    const NAME: &'static str = "otelcol.receiver.jaeger";
    const METRICS_PREFIX: &'static str = "collector_otelcol_receiver_jaeger";
    type Arguments = Arguments;
    type Debug = DebugInfo;
    type Signal = Otlp;

    const REPORTS_REJECTIONS: bool = true;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            arguments: ArcSwap::from_pointee(arguments.clone()),
            state: ReceiverState::new::<Self>(arguments, setup)?,
            has_warned: AtomicBool::new(false),
        })
    }

    fn servers(arguments: &Arguments) -> Vec<HttpServerConfig> {
        let Protocols { grpc, thrift_http, .. } = &arguments.protocols;
        let grpc = grpc.as_ref().map(|grpc| grpc.server.config(&grpc.endpoint));
        let http = thrift_http.as_ref().map(|http| http.server.config(&http.endpoint));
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
        match path {
            POST_SPANS => "grpc",
            "/api/traces" => "thrift",
            _ => "other",
        }
    }

    fn udp_addresses(arguments: &Arguments) -> Vec<String> {
        let Protocols { thrift_binary, thrift_compact, .. } = &arguments.protocols;
        let binary = thrift_binary.iter().map(|binary| binary.endpoint.clone());
        binary.chain(thrift_compact.iter().map(|compact| compact.endpoint.clone())).collect()
    }

    fn handle_datagram(push_state: &Arc<PushState<Self>>, address: &str, _: IpAddr, datagram: &[u8]) {
        let arguments = push_state.push.arguments.load();
        let binary = arguments.protocols.thrift_binary.as_ref();
        let is_binary = binary.is_some_and(|binary| binary.endpoint == address);
        let (protocol, transport) = match is_binary {
            true => (Protocol::Binary, "udp_thrift_binary"),
            false => (Protocol::Compact, "udp_thrift_compact"),
        };

        let decoded = thrift::call(protocol, datagram);
        push_state.push.state.invalid.add(InvalidReason::Malformed, decoded.is_err().into());
        match decoded {
            Ok(Decoded { telemetry, skipped }) => {
                skipped.report(&push_state.push.state.invalid);
                push_state.push.state.forward_datagram(push_state, transport, telemetry);
            }
            Err(error) if !push_state.push.has_warned.swap(true, Ordering::Relaxed) => {
                let likely_protocol =
                    if is_binary { "compact (use thrift_compact)" } else { "binary (use thrift_binary)" };
                tracing::warn!(component_id = %push_state.id, address, %error, likely_protocol = %likely_protocol, "dropping datagrams that cannot be decoded as spans; the client may use the other \
                     Thrift protocol");
            }
            Err(_) => {}
        }
    }

    fn handle(push_state: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(async move {
            let arguments = push_state.push.arguments.load_full();
            if net::grpc::is_call(request.headers()) {
                return handle_grpc(&push_state, &arguments, request).await;
            }
            let cors = arguments.protocols.thrift_http.as_ref().map(|http| &http.server.cors);
            let (exchange, preflight) = Exchange::start(&request, cors);
            let response = match preflight {
                Some(response) => response,
                None => handle_http(&push_state, &arguments, request).await,
            };
            exchange.finish(response, &push_state.push.state, "")
        })
    }

    fn debug(&self, listening_on: String) -> DebugInfo {
        DebugInfo { listening_on }
    }
}

/// <https://github.com/jaegertracing/jaeger-idl/blob/main/proto/api_v2/collector.proto>
const POST_SPANS: &str = "/jaeger.api_v2.CollectorService/PostSpans";

async fn handle_grpc(
    push_state: &Arc<PushState<Jaeger>>,
    arguments: &Arguments,
    request: Request<RequestBody>,
) -> Reply {
    let Some(Grpc { server, .. }) = &arguments.protocols.grpc else {
        return grpc::reply(Code::Unimplemented, "gRPC is not enabled on this receiver");
    };
    if !arguments.output.accepts(Kind::Traces) {
        return grpc::reply(Code::Unimplemented, &no_output_message(Kind::Traces));
    }
    if request.uri().path() != POST_SPANS {
        return grpc::reply(Code::Unimplemented, &format!("unknown gRPC method {}", request.uri().path()));
    }
    match TransportOptions::grpc(server)
        .handle(push_state, Kind::Traces, request, |_, body| protobuf::valid_spans(&body))
        .await
    {
        Ok(_) => grpc::reply(Code::Ok, ""),
        Err(error) => grpc::reply(error.codes().0, &error.message()),
    }
}

async fn handle_http(
    push_state: &Arc<PushState<Jaeger>>,
    arguments: &Arguments,
    request: Request<RequestBody>,
) -> Reply {
    let Some(ThriftHttp { server, .. }) = &arguments.protocols.thrift_http else {
        return text_response(
            StatusCode::NOT_FOUND,
            "HTTP is not enabled on this receiver; add a thrift_http block",
        );
    };
    if !arguments.output.accepts(Kind::Traces) {
        return text_response(StatusCode::NOT_FOUND, &no_output_message(Kind::Traces));
    }
    if request.uri().path() != "/api/traces" {
        return text_response(StatusCode::NOT_FOUND, "spans are accepted at /api/traces");
    }
    let options = TransportOptions::http("collector_http", server);
    let result = options.handle(push_state, Kind::Traces, request, |headers, body| {
        let media_type = media_type(headers);
        if media_type != "application/x-thrift" && media_type != "application/vnd.apache.thrift.binary" {
            return Err(Rejection::Malformed(format!(
                "Content-Type {media_type:?} is not application/x-thrift"
            )));
        }
        thrift::batch(&body)
    });
    match result.await {
        // The response cannot report skipped spans, and a client may resend all spans after an error.
        Ok(_) => {
            let mut response = Response::new(net::server::ReplyBody::default());
            *response.status_mut() = StatusCode::ACCEPTED;
            response
        }
        Err(error) => text_response(error.codes().1, &error.message()),
    }
}

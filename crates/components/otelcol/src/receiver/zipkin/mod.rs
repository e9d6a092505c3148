//! `otelcol.receiver.zipkin`: receives spans from Zipkin clients, as JSON, protobuf or Thrift.

mod bounded;
pub(super) mod json;
pub(super) mod protobuf;
mod span;
mod v1;

use std::sync::Arc;

use component::ClassifiedError;
use http::{Method, Request, Response, StatusCode};
use net::server::{Reply, ReplyBody, RequestBody};
use otlp::{Kind, Telemetry};
use push_source::{PushState, Rejection, text_response};
use syntax::Block;

use super::exchange::media_type;
use super::handling::{TransportOptions, no_output_message};
use super::http_receiver::{HttpProtocol, HttpReceiver};
use super::partial::Decoded;
use crate::Output;
use crate::output::DebugMetrics;
use crate::server::HttpServer;

/// Receives Zipkin spans and converts them to OTLP. The v2 API accepts JSON and protobuf, and the v1 API
/// accepts JSON and Thrift.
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
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        self.server.config(&self.endpoint).map(drop)
    }
}

/// The `otelcol.receiver.zipkin` component.
pub type Zipkin = HttpReceiver<ZipkinApi>;

/// The Zipkin v1 and v2 APIs.
pub struct ZipkinApi;

impl HttpProtocol for ZipkinApi {
    const NAME: &'static str = "otelcol.receiver.zipkin";
    const METRICS_PREFIX: &'static str = "collector_otelcol_receiver_zipkin";
    type Arguments = Arguments;

    fn endpoint(arguments: &Arguments) -> &str {
        &arguments.endpoint
    }

    fn server(arguments: &Arguments) -> &HttpServer {
        &arguments.server
    }

    fn output(arguments: &Arguments) -> &Output {
        &arguments.output
    }

    fn route(path: &str) -> &'static str {
        if path.ends_with("/spans") { "spans" } else { "other" }
    }

    async fn respond(
        push_state: &Arc<PushState<Zipkin>>,
        arguments: &Arguments,
        request: Request<RequestBody>,
    ) -> Reply {
        handle_http(push_state, arguments, request).await
    }
}

/// What happens to tag values that are strings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StringTags {
    Keep,
    /// Those that contain a number or a boolean are converted to that type.
    Parse,
}

/// Decodes a request body.
type Decoder = fn(&[u8], StringTags) -> Result<Decoded, Rejection>;

async fn handle_http(
    push_state: &Arc<PushState<Zipkin>>,
    arguments: &Arguments,
    mut request: Request<RequestBody>,
) -> Reply {
    // Alloy accepts spans with any method.
    *request.method_mut() = Method::POST;
    let is_v1 = request.uri().path().contains("api/v1/spans");
    let media_type = media_type(request.headers());
    let (transport, decode) = match (is_v1, media_type.as_str()) {
        (true, "application/x-thrift") => ("http_v1_thrift", v1::thrift::valid_spans as Decoder),
        (true, _) => ("http_v1_json", v1::json::valid_spans as Decoder),
        (false, "application/x-protobuf") => ("http_v2_proto", protobuf::valid_spans as Decoder),
        (false, _) => ("http_v2_json", json::valid_spans as Decoder),
    };
    if !arguments.output.accepts(Kind::Traces) {
        return text_response(StatusCode::NOT_FOUND, &no_output_message(Kind::Traces));
    }
    let string_tags = if arguments.parse_string_tags { StringTags::Parse } else { StringTags::Keep };
    let options = TransportOptions::http(transport, &arguments.server);
    let result = options.handle(push_state, Kind::Traces, request, move |_, body| decode(&body, string_tags));
    match result.await {
        // The API specifies status 202: <https://zipkin.io/zipkin-api/#/default/post_spans>.
        // It also applies if some spans were skipped, because a client may resend all spans after an error.
        Ok(_) => {
            let mut response = Response::new(ReplyBody::default());
            *response.status_mut() = StatusCode::ACCEPTED;
            response
        }
        Err(error) => text_response(error.codes().1, &error.message()),
    }
}

/// Decodes the valid spans of a Thrift list of v1 spans.
pub(super) fn decode_thrift(body: &[u8]) -> Result<Decoded, Rejection> {
    v1::thrift::valid_spans(body, StringTags::Keep)
}

/// Fuzzing entry point for all Zipkin formats. Returns the results of the decoders that succeed.
#[doc(hidden)]
#[must_use]
pub fn fuzz(data: &[u8]) -> Vec<Telemetry> {
    let decoders: [Decoder; 4] =
        [v1::thrift::valid_spans, v1::json::valid_spans, protobuf::valid_spans, json::valid_spans];
    decoders
        .into_iter()
        .filter_map(|decode| decode(data, StringTags::Parse).ok())
        .map(|decoded| decoded.telemetry)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_spans_are_skipped_in_json_and_protobuf() {
        let span = r#"{"traceId":"00000000000000a1","id":"00000000000000a2"}"#;
        let json = format!(r#"[{span},{{"traceId":"x","id":"1"}},{{"name":7}},{span}]"#);

        // The second span has no IDs, and the third one is truncated.
        let span: &[u8] = b"\x0a\x06\x0a\x01\xa1\x1a\x01\xa2";
        let protobuf = [span, b"\x0a\x00", b"\x0a\x02\x0a\x05", span].concat();

        let results = [
            json::valid_spans(json.as_bytes(), StringTags::Keep),
            v1::json::valid_spans(json.as_bytes(), StringTags::Keep),
            protobuf::valid_spans(&protobuf, StringTags::Keep),
        ];
        for decoded in results.map(Result::unwrap) {
            assert_eq!((decoded.telemetry.items(), decoded.skipped.count), (2, 2));
        }
    }

    #[test]
    fn oversized_span_is_skipped_and_counted_as_such() {
        const TOO_MANY: usize = 10_001;

        let ids = r#""traceId":"00000000000000a1","id":"00000000000000a2""#;
        let annotations = vec![r#"{"timestamp":1}"#; TOO_MANY].join(",");
        let json = format!(r#"[{{{ids}}},{{{ids},"annotations":[{annotations}]}},{{{ids}}}]"#);

        // A list of three structs. Field 6 of the second one is a list of empty structs.
        let annotations = [&b"\x0f\0\x06\x0c"[..], &(TOO_MANY as u32).to_be_bytes(), &[0; TOO_MANY]].concat();
        let thrift = [&b"\x0c\0\0\0\x03\0"[..], &annotations, b"\0\0"].concat();

        let results = [
            json::valid_spans(json.as_bytes(), StringTags::Keep),
            v1::json::valid_spans(json.as_bytes(), StringTags::Keep),
            v1::thrift::valid_spans(&thrift, StringTags::Keep),
        ];
        for Decoded { telemetry, skipped } in results.map(Result::unwrap) {
            assert_eq!((telemetry.items(), skipped.count, skipped.oversized), (2, 1, 1));
        }
    }
}

//! `otelcol.receiver.influxdb`: receives metrics in the InfluxDB line protocol.

mod convert;
mod line;
mod tags;

use std::sync::Arc;

use component::ClassifiedError;
use http::{HeaderValue, Request, Response, StatusCode};
use net::server::{Reply, ReplyBody, RequestBody};
use otlp::Kind;
use push_source::{PushState, text_response};
use syntax::Block;

use super::handling::{TransportOptions, no_output_message};
use super::http_receiver::{HttpProtocol, HttpReceiver};
use super::partial::SkippedItems;
use crate::Output;
use crate::output::DebugMetrics;
use crate::server::HttpServer;

#[doc(hidden)]
pub use self::convert::fuzz;

/// Receives metrics in the InfluxDB line protocol, through the write APIs of InfluxDB 1 and 2, and converts
/// them to OTLP.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Address to listen on, as `HOST:PORT`.
    #[syntax(default = "localhost:8086")]
    pub endpoint: String,
    /// The HTTP server settings.
    #[syntax(squash)]
    pub server: HttpServer,
    /// The components that receive the metrics.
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

/// The `otelcol.receiver.influxdb` component.
pub type InfluxDb = HttpReceiver<InfluxDbApi>;

/// The write APIs of InfluxDB 1 and 2.
pub struct InfluxDbApi;

impl HttpProtocol for InfluxDbApi {
    const NAME: &'static str = "otelcol.receiver.influxdb";
    const METRICS_PREFIX: &'static str = "collector_otelcol_receiver_influxdb";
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
        match path {
            "/write" | "/api/v2/write" => "write",
            "/ping" => "ping",
            "/health" => "health",
            _ => "other",
        }
    }

    async fn respond(
        push_state: &Arc<PushState<InfluxDb>>,
        arguments: &Arguments,
        request: Request<RequestBody>,
    ) -> Reply {
        let route = Self::route(request.uri().path());
        match route {
            "write" => write(push_state, arguments, request).await,
            "ping" => ping(),
            "health" => health(),
            _ => text_response(StatusCode::NOT_FOUND, "send metrics to /write or /api/v2/write"),
        }
    }
}

async fn write(
    push_state: &Arc<PushState<InfluxDb>>,
    arguments: &Arguments,
    request: Request<RequestBody>,
) -> Reply {
    if !arguments.output.accepts(Kind::Metrics) {
        return text_response(StatusCode::NOT_FOUND, &no_output_message(Kind::Metrics));
    }
    let Some(unit_nanos) = precision(request.uri().query().unwrap_or_default()) else {
        return text_response(StatusCode::BAD_REQUEST, "precision must be one of ns, us, ms, s, m, h");
    };
    let options = TransportOptions::http("http", &arguments.server);
    let result = options
        .handle(push_state, Kind::Metrics, request, move |_, body| convert::request(&body, unit_nanos));
    match result.await {
        Ok(SkippedItems { first_error: None, .. }) => no_content(),
        // InfluxDB responds in the same way, and its clients do not resend such a request.
        Ok(SkippedItems { count, first_error: Some(error), .. }) => {
            text_response(StatusCode::BAD_REQUEST, &format!("partial write: {error}; dropped={count}"))
        }
        Err(error) => text_response(error.codes().1, &error.message()),
    }
}

/// Returns the unit of timestamps in nanoseconds, or `None` if the query has an unknown precision.
fn precision(query: &str) -> Option<i64> {
    let parameter = url::form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "precision");
    match &*parameter.map(|(_, value)| value).unwrap_or_default() {
        "" | "ns" | "n" => Some(1),
        "us" | "u" | "µs" | "µ" => Some(1000),
        "ms" => Some(1_000_000),
        "s" => Some(1_000_000_000),
        "m" => Some(60_000_000_000),
        "h" => Some(3_600_000_000_000),
        _ => None,
    }
}

fn no_content() -> Reply {
    let mut response = Response::new(ReplyBody::default());
    *response.status_mut() = StatusCode::NO_CONTENT;
    response
}

/// InfluxDB 1 clients fail if the response has no version. Telegraf's listener reports the same one.
fn ping() -> Reply {
    let mut response = no_content();
    response.headers_mut().insert("x-influxdb-version", HeaderValue::from_static("1.0"));
    response
}

/// Some senders, such as Proxmox VE, check this endpoint before they write.
fn health() -> Reply {
    let mut response: Reply = Response::new(r#"{"name":"influxdb","status":"pass"}"#.to_owned().into());
    response.headers_mut().insert("content-type", HeaderValue::from_static("application/json"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn supports_the_probes_and_precisions_of_clients() {
        assert!(ping().headers().contains_key("x-influxdb-version"));
        assert_eq!((InfluxDbApi::route("/health"), health().status()), ("health", StatusCode::OK));
        assert_eq!(precision("db=d&precision=m"), Some(60_000_000_000));
        assert_eq!(precision("precision=h"), Some(3_600_000_000_000));
        assert_eq!(precision("precision=d"), None);
    }
}

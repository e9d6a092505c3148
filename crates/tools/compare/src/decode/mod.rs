//! Decodes requests of the three protocols into observations.

mod loki;
mod otlp;
mod remote_write;

use anyhow::{Context as _, Result, anyhow, bail};
use bytes::Bytes;
use http::request::Parts;
use net::BodyEncoding;

use crate::record::{Fields, Record};
use crate::time::{Period, UnixNanos};
use crate::transport::MAX_BODY_BYTES;

/// The field of a log line that lists the bytes of its text and metadata that are not valid UTF-8.
pub const INVALID_BYTES_FIELD: &str = "invalid_bytes";

/// What a request contained.
#[derive(Debug, PartialEq)]
pub enum Observation {
    /// An item that each agent must send equally often, such as a log line.
    Event(Record),
    /// Something that agents report repeatedly and at different times, such as a series.
    State {
        /// What is reported.
        identity: Record,
        /// The values in this report, including its `timestamp`, if any.
        values: Fields,
        /// The exact timestamp of a sample. Streams and metadata have none.
        time: Option<UnixNanos>,
    },
}

/// The protocol of a request, which determines the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    RemoteWrite,
    Loki,
    OtlpHttp(::otlp::Kind),
    OtlpGrpc(::otlp::Kind),
    /// Profiles are accepted, so that the agent does not retry, but are not compared.
    Profiles,
}

impl Protocol {
    pub fn of(request: &Parts) -> Option<Self> {
        let path = request.uri.path();
        for kind in ::otlp::Kind::ALL {
            if path.ends_with(&format!("/v1/{}", kind.name())) {
                return Some(Self::OtlpHttp(kind));
            }
            if path.starts_with(grpc_package(kind)) {
                return Some(Self::OtlpGrpc(kind));
            }
        }
        if path.contains("/push.v1.") || path.ends_with("/ingest") {
            Some(Self::Profiles)
        } else if request.headers.contains_key("x-prometheus-remote-write-version") {
            Some(Self::RemoteWrite)
        } else if path.ends_with("/loki/api/v1/push") {
            Some(Self::Loki)
        } else {
            (path.ends_with("/write") || path.ends_with("/push")).then_some(Self::RemoteWrite)
        }
    }

    pub fn decode(self, request: &Parts, body: &Bytes, period: Period) -> Result<Vec<Observation>> {
        let media_type = request.headers.get("content-type").and_then(|value| value.to_str().ok());
        let media_type = media_type.unwrap_or_default();
        let is_json = media_type.contains("json");
        let declared = BodyEncoding::from_headers(&request.headers)
            .map_err(|encoding| anyhow!("unsupported Content-Encoding {encoding:?}"))?;
        let (body, encoding) = match self {
            Self::OtlpGrpc(_) => net::grpc::message(&request.headers, body).map_err(anyhow::Error::msg)?,
            // Loki's protobuf bodies use Snappy without declaring it.
            Self::Loki if !is_json => (body.clone(), BodyEncoding::SnappyBlock),
            _ => (body.clone(), declared),
        };
        let body = encoding.decompress(&body, MAX_BODY_BYTES).context("failed to decompress the body")?;
        match self {
            Self::RemoteWrite if media_type.contains("io.prometheus.write.v2") => {
                remote_write::version_2(&body, period)
            }
            Self::RemoteWrite => remote_write::version_1(&body, period),
            Self::Loki if is_json => bail!("JSON pushes to Loki are not supported; agents send protobuf"),
            Self::Loki => loki::decode(&body, period),
            Self::OtlpHttp(kind) | Self::OtlpGrpc(kind) => otlp::decode(kind, &body, is_json, period),
            Self::Profiles => Ok(Vec::new()),
        }
    }
}

/// Returns the start of the paths of a signal's gRPC service. Unlike in the HTTP path, `trace` is singular.
const fn grpc_package(kind: ::otlp::Kind) -> &'static str {
    match kind {
        ::otlp::Kind::Traces => "/opentelemetry.proto.collector.trace.",
        ::otlp::Kind::Metrics => "/opentelemetry.proto.collector.metrics.",
        ::otlp::Kind::Logs => "/opentelemetry.proto.collector.logs.",
    }
}

#[cfg(test)]
mod tests {
    use ::otlp::Kind;

    use super::*;

    #[test]
    fn grpc_service_of_each_signal_is_recognized() {
        for (service, kind) in [
            ("trace.v1.TraceService", Kind::Traces),
            ("metrics.v1.MetricsService", Kind::Metrics),
            ("logs.v1.LogsService", Kind::Logs),
        ] {
            let path = format!("/opentelemetry.proto.collector.{service}/Export");
            let (request, ()) = http::Request::post(path).body(()).unwrap().into_parts();

            assert_eq!(Protocol::of(&request), Some(Protocol::OtlpGrpc(kind)));
        }
    }
}

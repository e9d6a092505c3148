//! Sends OTLP requests over HTTP or gRPC.

use std::sync::Arc;

use bytes::Bytes;
use component::{ClassifiedError, ErrorKind};
use delivery::Response;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use net::{CookieJar, grpc};
use parking_lot::Mutex;
use sink::{ConnectionCheck, Poster};
use tokio::time::{Instant, timeout};
use url::Url;

use super::{Prepared, Transport};
use crate::exporter::metrics::Metrics;
use crate::exporter::protocol::{Options, WireFormat};
use crate::exporter::response;
use crate::rpc::Call;

/// The status codes that gRPC clients assign to calls without a response
/// (<https://grpc.io/docs/guides/status-codes/>).
const DEADLINE_EXCEEDED: u16 = 4;
const UNAVAILABLE: u16 = 14;

/// The number of cookies per domain that RFC 6265, 6.1 requires at least.
const MAX_COOKIES: usize = 50;

/// The cookies of one URL, which load balancers use for session affinity.
pub(super) struct SessionCookies {
    url: Url,
    jar: Mutex<CookieJar>,
}

impl SessionCookies {
    pub fn new(url: Url) -> Self {
        Self { url, jar: Mutex::new(CookieJar::new(MAX_COOKIES)) }
    }
}

/// Posts requests to the URL of a target.
pub(super) struct HttpTransport {
    pub poster: Poster,
    pub cookies: Option<SessionCookies>,
    pub metrics: Metrics,
    pub options: Options,
}

struct HttpRequest {
    transport: Arc<HttpTransport>,
    metadata: Box<str>,
    body: Result<Bytes, String>,
    /// The body size before compression.
    uncompressed_len: usize,
}

impl Transport for HttpTransport {
    fn prepare(self: Arc<Self>, export: Bytes, metadata: Box<str>) -> Box<dyn Prepared> {
        let uncompressed_len = export.len();
        let body = self.options.encode_body(export);
        Box::new(HttpRequest { transport: self, metadata, body, uncompressed_len })
    }

    fn connection_check(self: Arc<Self>) -> ConnectionCheck {
        self.poster.connection_check()
    }
}

impl Prepared for HttpRequest {
    fn send(&self) -> BoxFuture<'_, Response> {
        self.transport.post(self).boxed()
    }
}

impl HttpTransport {
    async fn post(&self, request: &HttpRequest) -> Response {
        let (headers, body) = match (self.headers(&request.metadata), request.body.clone()) {
            (Ok(headers), Ok(body)) => (headers, body),
            (Err(error), _) | (_, Err(error)) => return Response::unsendable(error),
        };
        let request_timeout = self.options.timeout;
        let started = Instant::now();
        let body_size = body.len();
        let post = self.poster.post(headers, body);
        let result =
            if request_timeout.is_zero() { Ok(post.await) } else { timeout(request_timeout, post).await };
        if let (Some(cookies), Ok(Ok(raw_response))) = (&self.cookies, &result) {
            cookies.jar.lock().store(&raw_response.headers, &cookies.url);
        }
        if self.options.wire_format == WireFormat::Grpc {
            let (code, response) = match &result {
                // Exclude the gRPC frame header from the size.
                Ok(Ok(raw_response)) => (
                    response::code(raw_response).unwrap_or(UNAVAILABLE),
                    raw_response.body.len().checked_sub(grpc::HEADER_SIZE),
                ),
                Ok(Err(_)) => (UNAVAILABLE, None),
                Err(_) => (DEADLINE_EXCEEDED, None),
            };
            let sizes = [Some(request.uncompressed_len), response];
            self.metrics.calls.observe(&Call {
                kind: self.options.kind,
                code,
                duration: started.elapsed(),
                sizes,
            });
        } else {
            let status = match &result {
                Ok(Ok(raw_response)) => raw_response.status.to_string(),
                _ => String::new(),
            };
            let labels = ["POST", status.as_str()];
            self.metrics.http_durations.with_label_values(&labels).observe(started.elapsed().as_secs_f64());
            self.metrics.http_request_sizes.with_label_values(&labels).observe(body_size as f64);
        }
        match result {
            Ok(Ok(raw_response)) if self.options.wire_format == WireFormat::Grpc => {
                response::grpc(&raw_response)
            }
            Ok(Ok(raw_response)) => response::http(&raw_response),
            Ok(Err(error)) => Response::transport_error(explain_mismatch(error, self.options.wire_format)),
            Err(_) => {
                let message = format!("no response within {} s", request_timeout.as_secs_f64());
                Response::transport_error(ErrorKind::Timeout.error(message))
            }
        }
    }

    fn headers(&self, forwarded: &str) -> Result<HeaderMap, String> {
        let mut headers = HeaderMap::new();
        let (content_type, encoding) = match self.options.wire_format {
            WireFormat::Grpc => ("application/grpc", HeaderName::from_static("grpc-encoding")),
            WireFormat::Protobuf => ("application/x-protobuf", header::CONTENT_ENCODING),
            WireFormat::Json => ("application/json", header::CONTENT_ENCODING),
        };
        let configured = self.options.content_type.clone();
        headers.insert(header::CONTENT_TYPE, configured.unwrap_or(HeaderValue::from_static(content_type)));
        if let Some(host) = &self.options.host {
            headers.insert(header::HOST, host.clone());
        }
        if let Some(cookies) = &self.cookies {
            cookies.jar.lock().apply(&mut headers, &cookies.url);
        }
        if let Some(name) = self.options.encoding_name {
            headers.insert(encoding, HeaderValue::from_static(name));
        }
        if self.options.wire_format == WireFormat::Grpc {
            headers.insert(header::TE, HeaderValue::from_static("trailers"));
            let request_timeout = format!("{}m", self.options.timeout.as_millis().min(99_999_999));
            if !self.options.timeout.is_zero()
                && let Ok(value) = HeaderValue::from_str(&request_timeout)
            {
                headers.insert(HeaderName::from_static("grpc-timeout"), value);
            }
        }
        for (name, value) in forwarded.lines().filter_map(|line| line.split_once(": ")) {
            // Without the header, the data could be stored under another tenant.
            let (Ok(parsed), Ok(value)) =
                (name.parse::<HeaderName>(), HeaderValue::from_bytes(value.as_bytes()))
            else {
                return Err(format!("the forwarded header {name:?} is not a valid HTTP header"));
            };
            headers.insert(parsed, value);
        }
        Ok(headers)
    }
}

/// Adds a remedy to an error that suggests a protocol mismatch. Ports 4317 and 4318 are often confused.
fn explain_mismatch(error: ClassifiedError, wire_format: WireFormat) -> ClassifiedError {
    if error.kind != ErrorKind::WrongProtocol {
        return error;
    }

    match wire_format {
        // The advice for this kind, to change the URL's scheme, would contradict the remedy.
        WireFormat::Grpc => ErrorKind::Other.error(format!(
            "{error} (this port does not serve gRPC: use otelcol.exporter.otlphttp, or port 4317)"
        )),
        WireFormat::Protobuf | WireFormat::Json => error.kind.error(format!(
            "{error} (this port does not serve HTTP/1.1: use otelcol.exporter.otlp, or port 4318)"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grpc_mismatch_has_its_own_remedy_and_no_kind_with_other_advice() {
        let mismatch = ErrorKind::WrongProtocol.error("frame with invalid size");
        let explained = explain_mismatch(mismatch, WireFormat::Grpc);

        assert_eq!(explained.kind, ErrorKind::Other);
        assert!(explained.message.contains("use otelcol.exporter.otlphttp"), "{explained}");
    }
}

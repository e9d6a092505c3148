//! The steps around each HTTP request of a receiver: CORS and the request metrics.

use std::time::Instant;

use http::{HeaderMap, HeaderValue, Method, Request, header};
use net::server::{Reply, RequestBody};

use super::handling::ReceiverState;
use crate::server::Cors;

/// The methods that have their own label value. Clients can send any method.
const METHODS: [&str; 9] = ["CONNECT", "DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT", "TRACE"];

/// A request that has no response yet.
pub(super) struct Exchange<'a> {
    /// The settings to apply to the response, unless the request is a preflight request.
    cors: Option<&'a Cors>,
    origin: Option<HeaderValue>,
    method: &'static str,
    started: Instant,
    /// The `Content-Length` of the request.
    request_size: Option<u64>,
}

impl<'a> Exchange<'a> {
    /// Starts the exchange, and returns the response if the request is a CORS preflight request.
    pub fn start(request: &Request<RequestBody>, cors: Option<&'a Cors>) -> (Self, Option<Reply>) {
        let cors = cors.filter(|cors| !cors.allowed_origins.is_empty());
        let is_preflight = request.method() == Method::OPTIONS
            && request.headers().contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
        let exchange = Self {
            cors: cors.filter(|_| !is_preflight),
            origin: request.headers().get(header::ORIGIN).cloned(),
            method: METHODS.into_iter().find(|name| *name == request.method().as_str()).unwrap_or("_OTHER"),
            started: Instant::now(),
            request_size: request
                .headers()
                .get(header::CONTENT_LENGTH)
                .and_then(|length| length.to_str().ok()?.parse().ok()),
        };
        (exchange, cors.filter(|_| is_preflight).map(|cors| cors.preflight(request.headers())))
    }

    /// Adds the CORS headers and records the request. `route` is a configured path, or empty.
    pub fn finish(self, mut response: Reply, state: &ReceiverState, route: &str) -> Reply {
        if let Some(cors) = self.cors {
            response.headers_mut().insert(header::VARY, HeaderValue::from_static("Origin"));
            if let Some(origin) = &self.origin {
                cors.allow(origin, response.headers_mut());
            }
        }
        let status = response.status();
        let labels = [self.method, status.as_str(), route];
        state.http_durations.with_label_values(&labels).observe(self.started.elapsed().as_secs_f64());
        state.http_response_sizes.with_label_values(&labels).observe(response.body().data_size() as f64);
        if let Some(size) = self.request_size {
            state.http_request_sizes.with_label_values(&labels).observe(size as f64);
        }
        response
    }
}

/// Returns the `Content-Type` in lowercase and without parameters.
pub(super) fn media_type(headers: &HeaderMap) -> String {
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    content_type.unwrap_or_default().split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

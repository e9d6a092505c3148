//! Cross-origin resource sharing (<https://fetch.spec.whatwg.org/#http-cors-protocol>).

use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};
use net::server::{Reply, ReplyBody};

use crate::server::Cors;

/// The request headers that are always allowed: the default of `cors.allowed_headers` in the OpenTelemetry
/// Collector, and those that telemetry requests need.
const HEADERS: &str = "Accept, Content-Type, Content-Encoding, X-Requested-With";

impl Cors {
    /// Responds to a preflight request.
    pub(crate) fn preflight(&self, request: &HeaderMap) -> Reply {
        let mut response = Response::new(ReplyBody::default());
        *response.status_mut() = StatusCode::NO_CONTENT;
        let origin = request.get(header::ORIGIN);
        if let Some(origin) = origin.filter(|origin| self.allows(origin)) {
            self.allow(origin, response.headers_mut());
            let headers = [HEADERS].into_iter().chain(self.allowed_headers.iter().map(String::as_str));
            let requested = request.get(header::ACCESS_CONTROL_REQUEST_HEADERS).cloned();
            let requested = requested.filter(|_| self.allowed_headers.iter().any(|header| header == "*"));
            let headers =
                requested.or_else(|| HeaderValue::from_str(&headers.collect::<Vec<_>>().join(", ")).ok());
            let response_headers = response.headers_mut();
            response_headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("POST"));
            if let Some(headers) = headers {
                response_headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, headers);
            }
            if self.max_age > 0 {
                response_headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from(self.max_age));
            }
        }
        response
    }

    /// Adds the CORS headers to a response if the origin is allowed.
    pub(crate) fn allow(&self, origin: &HeaderValue, response: &mut HeaderMap) {
        if !self.allows(origin) {
            return;
        }
        response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
        // Credentials are allowed as in the OpenTelemetry Collector, but not if `*` allows every origin.
        if !self.allowed_origins.iter().any(|allowed| allowed == "*") {
            response.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
        }
        response.insert(header::VARY, HeaderValue::from_name(HeaderName::from_static("origin")));
        if !self.exposed_headers.is_empty() {
            let exposed = HeaderValue::from_str(&self.exposed_headers.join(", "));
            response.extend(exposed.map(|exposed| (header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed)));
        }
    }

    fn allows(&self, origin: &HeaderValue) -> bool {
        let origin = origin.to_str().unwrap_or_default().to_ascii_lowercase();
        self.allowed_origins.iter().any(|allowed| matches(&allowed.to_ascii_lowercase(), &origin))
    }
}

/// Matches an origin against a pattern with at most one `*`.
pub(super) fn matches(pattern: &str, origin: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern == origin,
        Some((before, after)) => {
            origin.len() >= before.len() + after.len()
                && origin.starts_with(before)
                && origin.ends_with(after)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_allowed_origins_get_cors_headers() {
        let cors = Cors { allowed_origins: vec!["https://*.example.com".to_owned()], ..Cors::default() };
        for (origin, allowed) in
            [("https://a.example.com", true), ("https://example.com", false), ("null", false)]
        {
            let mut response = HeaderMap::new();
            cors.allow(&HeaderValue::from_static(origin), &mut response);
            assert_eq!(response.contains_key(header::ACCESS_CONTROL_ALLOW_ORIGIN), allowed, "{origin}");
            let request = HeaderMap::from_iter([(header::ORIGIN, HeaderValue::from_static(origin))]);
            let response = cors.preflight(&request);
            assert_eq!(response.headers().contains_key(header::ACCESS_CONTROL_ALLOW_ORIGIN), allowed);
        }
    }
}

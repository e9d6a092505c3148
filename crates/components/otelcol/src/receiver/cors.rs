//! Cross-origin resource sharing (<https://fetch.spec.whatwg.org/#http-cors-protocol>).

use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use net::server::{Reply, ReplyBody};

use crate::server::Cors;

/// The request headers that are always allowed: the default of `cors.allowed_headers` in the OpenTelemetry
/// Collector, and those that telemetry requests need.
const HEADERS: [&str; 4] = ["accept", "content-type", "content-encoding", "x-requested-with"];

impl Cors {
    /// Responds to a preflight request. The response allows nothing unless the origin, the method and all
    /// requested headers are allowed.
    pub(crate) fn preflight(&self, request: &HeaderMap) -> Reply {
        let mut response = Response::new(ReplyBody::default());
        *response.status_mut() = StatusCode::NO_CONTENT;
        let headers = response.headers_mut();
        let vary = "Origin, Access-Control-Request-Method, Access-Control-Request-Headers";
        headers.insert(header::VARY, HeaderValue::from_static(vary));
        let requested = request.get_all(header::ACCESS_CONTROL_REQUEST_HEADERS);
        if let Some(origin) = request.get(header::ORIGIN)
            && let Some(method) = request.get(header::ACCESS_CONTROL_REQUEST_METHOD)
            && self.allows(origin)
            && matches!(method.as_bytes(), b"GET" | b"HEAD" | b"OPTIONS" | b"POST")
            && requested.iter().all(|names| self.allows_headers(names))
        {
            self.add_origin(origin, headers);
            headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, method.clone());
            for names in &requested {
                headers.append(header::ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
            }
            if self.max_age > 0 {
                headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from(self.max_age));
            }
        }
        response
    }

    fn allows_headers(&self, names: &HeaderValue) -> bool {
        let is_allowed = |name: &str| {
            let mut allowed = HEADERS.into_iter().chain(self.allowed_headers.iter().map(String::as_str));
            name.is_empty() || allowed.any(|allowed| allowed == "*" || allowed.eq_ignore_ascii_case(name))
        };
        names.to_str().is_ok_and(|names| names.split(',').map(str::trim).all(is_allowed))
    }

    fn add_origin(&self, origin: &HeaderValue, response: &mut HeaderMap) {
        // Browsers do not combine credentials with `*`, so a wildcard never exposes an authenticated
        // response.
        let allows_all = self.allowed_origins.iter().any(|allowed| allowed == "*");
        let origin = if allows_all { HeaderValue::from_static("*") } else { origin.clone() };
        response.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        response.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    }

    /// Adds the CORS headers to a response if the origin is allowed.
    pub(crate) fn allow(&self, origin: &HeaderValue, response: &mut HeaderMap) {
        if !self.allows(origin) {
            return;
        }
        self.add_origin(origin, response);
        response.insert(header::VARY, HeaderValue::from_static("Origin"));
        if !self.exposed_headers.is_empty() {
            let exposed = HeaderValue::from_bytes(self.exposed_headers.join(", ").as_bytes());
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
            let request = HeaderMap::from_iter([
                (header::ORIGIN, HeaderValue::from_static(origin)),
                (header::ACCESS_CONTROL_REQUEST_METHOD, HeaderValue::from_static("POST")),
            ]);
            let response = cors.preflight(&request);
            assert_eq!(response.headers().contains_key(header::ACCESS_CONTROL_ALLOW_ORIGIN), allowed);
        }
    }
}

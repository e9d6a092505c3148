//! Redirect handling: the next URL, its method, and whether credentials are forwarded.

use std::borrow::Cow;

use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, Uri, header};
use percent_encoding::{AsciiSet, percent_encode};
use url::Url;

use crate::client::connect::is_loopback_host;
use crate::error::{Step, StepError};

/// The maximum number of requests, including the first. Go's client also stops after ten.
pub(crate) const MAX_REQUESTS: usize = 10;

/// The next request.
#[derive(Debug)]
pub struct Redirect {
    /// The absolute URL.
    pub uri: Uri,
    /// The method, which some redirects change to GET.
    pub method: Method,
    /// Whether the body is sent again.
    pub keeps_body: bool,
}

/// Returns the next request if `response` is a redirect. As in Go, a response without `Location` is not one.
pub(crate) fn next_request<B>(
    response: &Response<B>,
    uri: &Uri,
    method: &Method,
) -> Result<Option<Redirect>, StepError> {
    let changes_method = match response.status() {
        StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND | StatusCode::SEE_OTHER => {
            !matches!(*method, Method::GET | Method::HEAD)
        }
        StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT => false,
        _ => return Ok(None),
    };
    let keeps_body =
        matches!(response.status(), StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT);
    let Some(location) = response.headers().get(header::LOCATION).filter(|location| !location.is_empty())
    else {
        return Ok(None);
    };
    let invalid_location =
        |cause: &str| StepError::new(Step::Redirect, format!("the redirect location {cause}"));
    let location = location_text(location.as_bytes());
    let base = Url::parse(&uri.to_string()).map_err(|_| invalid_location("cannot be resolved"))?;
    let mut target = base.join(&location).map_err(|_| invalid_location("is not a URL"))?;
    if !matches!(target.scheme(), "http" | "https") || !target.has_host() {
        return Err(invalid_location("is neither http nor https"));
    }
    target.set_fragment(None);
    let uri = target.as_str().parse().map_err(|_| invalid_location("is not a URL"))?;
    let method = if changes_method { Method::GET } else { method.clone() };
    Ok(Some(Redirect { uri, method, keeps_body }))
}

/// Converts a `Location` value to text. As in Go, a value that is not UTF-8 is percent-encoded byte by byte.
fn location_text(location: &[u8]) -> Cow<'_, str> {
    std::str::from_utf8(location)
        .map_or_else(|_| percent_encode(location, &AsciiSet::EMPTY).into(), Cow::Borrowed)
}

/// Whether credentials for `original` may be sent to `next`. As in Go and Prometheus (3.13), they go to the
/// same host and its subdomains on any port. Unlike there, they are never sent after a downgrade from TLS to
/// plain text.
#[must_use]
pub fn may_forward_credentials(original: &Uri, next: &Uri) -> bool {
    let is_downgrade = original.scheme_str() == Some("https") && next.scheme_str() != Some("https");
    let name = |uri: &Uri| uri.host().unwrap_or_default().to_ascii_lowercase();
    !is_downgrade && is_host_or_subdomain(&name(next), &name(original))
}

fn is_host_or_subdomain(name: &str, host: &str) -> bool {
    if host.is_empty() || name == host {
        return !host.is_empty();
    }
    // An IP address has no subdomains, although a zone (`[fe80::1%25.example.org]`) can look like one.
    !name.contains([':', '%']) && name.strip_suffix(host).is_some_and(|prefix| prefix.ends_with('.'))
}

/// Removes the headers that another host must not receive: credentials and all values marked as sensitive.
pub fn remove_secrets(headers: &mut HeaderMap) {
    for name in [
        header::AUTHORIZATION,
        header::WWW_AUTHENTICATE,
        header::COOKIE,
        header::PROXY_AUTHORIZATION,
        header::PROXY_AUTHENTICATE,
    ] {
        headers.remove(name);
    }
    headers.remove("cookie2");
    let sensitive_names: Vec<_> =
        headers.iter().filter(|(_, value)| value.is_sensitive()).map(|(name, _)| name.clone()).collect();
    for name in sensitive_names {
        headers.remove(name);
    }
}

/// Marks a request that another server has redirected to this host, as a browser does. The collector's own
/// listener would otherwise grant that server the rights of the collector's user.
pub fn mark_cross_site(headers: &mut HeaderMap, previous: &Uri, next: &Uri) {
    let host = next.host().unwrap_or_default().trim_matches(['[', ']']);
    if is_loopback_host(host) && previous.authority() != next.authority() {
        headers.insert("sec-fetch-site", HeaderValue::from_static("cross-site"));
    }
}

/// Removes the headers that describe a body which is not resent.
pub fn remove_body_headers(headers: &mut HeaderMap) {
    for name in [
        header::CONTENT_ENCODING,
        header::CONTENT_LANGUAGE,
        header::CONTENT_LENGTH,
        header::CONTENT_LOCATION,
        header::CONTENT_TYPE,
    ] {
        headers.remove(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn redirect(status: u16, location: &str, method: Method) -> Option<Redirect> {
        let response =
            Response::builder().status(status).header("location", location.as_bytes()).body(()).unwrap();
        next_request(&response, &"http://a:1/x/y?q".parse().unwrap(), &method).unwrap()
    }

    #[test]
    fn location_is_resolved_against_request_url() {
        for (location, uri) in [
            ("/z", "http://a:1/z"),
            ("z?p#f", "http://a:1/x/z?p"),
            ("https://a:1/", "https://a:1/"),
            ("//b/", "http://b/"),
            ("/ü", "http://a:1/%C3%BC"),
            ("http://me:p@c/", "http://me:p@c/"),
            ("/a b|c?d e#f g", "http://a:1/a%20b|c?d%20e"),
        ] {
            assert_eq!(redirect(302, location, Method::GET).unwrap().uri, uri, "{location}");
        }
    }

    #[test]
    fn post_becomes_get_except_for_307_and_308() {
        for (status, method, expected_keeps_body) in [
            (301, Method::GET, false),
            (303, Method::GET, false),
            (307, Method::POST, true),
            (308, Method::POST, true),
        ] {
            let next = redirect(status, "/", Method::POST).unwrap();
            assert_eq!((next.method, next.keeps_body), (method, expected_keeps_body), "{status}");
        }
        assert_eq!(redirect(302, "/", Method::HEAD).unwrap().method, Method::HEAD);
        assert!(redirect(304, "/", Method::GET).is_none());
    }

    #[test]
    fn rejects_other_schemes_and_ignores_missing_location() {
        let uri: Uri = "http://a/".parse().unwrap();
        for location in ["file:///etc/passwd", "http://[", "mailto:x"] {
            let response = Response::builder().status(302).header("location", location).body(()).unwrap();
            assert_eq!(
                next_request(&response, &uri, &Method::GET).unwrap_err().step,
                Step::Redirect,
                "{location}"
            );
        }
        assert!(
            next_request(&Response::builder().status(302).body(()).unwrap(), &uri, &Method::GET)
                .unwrap()
                .is_none()
        );
        assert!(redirect(302, "", Method::GET).is_none());
    }

    #[test]
    fn credentials_are_forwarded_only_to_host_and_subdomains() {
        for (original, next, expected) in [
            ("http://a.example:1/", "http://A.EXAMPLE:2/", true),
            ("http://a.example/", "https://a.example/", true),
            ("http://a.example/", "http://x.a.example/", true),
            ("https://a.example/", "http://a.example/", false),
            ("http://a.example/", "http://ba.example/", false),
            ("http://x.a.example/", "http://a.example/", false),
            ("http://10.0.0.1/", "http://10.0.0.1:81/", true),
            ("http://10.0.0.1/", "http://10.0.0.2/", false),
            ("http://[fd00::1]/", "http://[fd00::1]:81/", true),
            ("http://[fd00::1]/", "http://[fd00::2]/", false),
        ] {
            assert_eq!(
                may_forward_credentials(&original.parse().unwrap(), &next.parse().unwrap()),
                expected,
                "{original} {next}"
            );
        }
    }

    #[test]
    fn removes_credential_and_sensitive_headers() {
        let mut sensitive_value: HeaderValue = "k".parse().unwrap();
        sensitive_value.set_sensitive(true);
        let mut headers = HeaderMap::new();
        for name in ["authorization", "cookie", "cookie2", "accept"] {
            headers.insert(name, "x".parse().unwrap());
        }
        headers.append("x-key", "plain".parse().unwrap());
        headers.append("x-key", sensitive_value);
        remove_secrets(&mut headers);
        assert_eq!(headers.keys().map(http::HeaderName::as_str).collect::<Vec<_>>(), ["accept"]);
    }
}

//! Parses headers from the configuration, given as `name -> values`.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderName, HeaderValue};
use syntax::Secret;

use crate::auth::credentials::trim_if_newline_terminated;

/// Headers that users cannot set, because they belong to the connection, the credentials or the protocol
/// (Prometheus' `reservedHeaders`).
const RESERVED: [&str; 18] = [
    "authorization",
    "host",
    "content-encoding",
    "content-length",
    "content-type",
    "user-agent",
    "connection",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "www-authenticate",
    "accept-encoding",
    "x-prometheus-remote-write-version",
    "x-prometheus-remote-read-version",
    "x-prometheus-scrape-timeout-seconds",
    "x-amz-date",
    "x-amz-security-token",
    "x-amz-content-sha256",
];

/// Parses `http_headers`.
///
/// # Errors
/// Fails if a name is reserved or invalid, or a value contains control characters. Messages never contain
/// values.
pub(crate) fn parse(headers: &BTreeMap<String, Vec<Secret>>) -> Result<HeaderMap, String> {
    if let Some(name) = headers.keys().find(|name| RESERVED.contains(&name.to_ascii_lowercase().as_str())) {
        return Err(format!("setting header {name:?} is not allowed"));
    }
    parse_any(headers)
}

/// Parses headers, allowing reserved names.
///
/// # Errors
/// Fails if a name is invalid or a value contains control characters. Messages never contain values.
pub(crate) fn parse_any(headers: &BTreeMap<String, Vec<Secret>>) -> Result<HeaderMap, String> {
    let mut map = HeaderMap::new();
    for (name, values) in headers {
        let key: HeaderName = name.parse().map_err(|_| format!("{name:?} is not a valid header name"))?;
        for value in values {
            let value = sensitive(trim_if_newline_terminated(value).expose())
                .ok_or_else(|| format!("the value of header {name:?} contains invalid characters"))?;
            map.append(key.clone(), value);
        }
    }
    Ok(map)
}

/// Creates a sensitive header value, which is not indexed by HTTP/2, printed, or sent to another host after a
/// redirect. Returns `None` if the text is not a valid header value.
#[must_use]
pub fn sensitive(text: &str) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

//! AWS Signature Version 4 in the `Authorization` header, as described in "Create a signed AWS API request".
//! The canonical request is hashed, and the hash is signed with a key derived from the date, region and
//! service.

use std::fmt::Write as _;

use hmac::{Hmac, KeyInit, Mac};
use http::header::{AUTHORIZATION, HOST};
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{HeaderValue, Uri};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use sha2::{Digest, Sha256};
use url::form_urlencoded;

use super::Keys;
use crate::client::headers::sensitive;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// S3 is special: its paths are signed exactly as sent, and it requires the body hash in a header.
const S3: &str = "s3";

/// Headers that are not signed, because intermediaries change them or they are hop-by-hop.
const UNSIGNED_HEADERS: [&str; 9] = [
    "authorization",
    "connection",
    "expect",
    "proxy-authorization",
    "te",
    "transfer-encoding",
    "uber-trace-id",
    "user-agent",
    "x-amzn-trace-id",
];

/// The region, service and time that a signature is valid for.
pub(crate) struct Scope<'a> {
    pub(crate) region: &'a str,
    pub(crate) service: &'a str,
    pub(crate) time: Timestamp,
}

/// Adds `X-Amz-Date`, the signature and, for temporary keys, `X-Amz-Security-Token`.
///
/// # Errors
/// Fails if the path is invalid or the keys contain characters that are not allowed in a header.
pub(crate) fn sign(request: &mut Parts, body: &[u8], keys: &Keys, scope: &Scope<'_>) -> Result<(), String> {
    let is_s3 = scope.service == S3;
    if !is_s3 {
        request.uri = normalize_path(&request.uri)?;
    }
    let time = scope.time.to_zoned(TimeZone::UTC).strftime("%Y%m%dT%H%M%SZ").to_string();
    let invalid_keys = || "the keys contain characters that are invalid in an HTTP header".to_owned();
    request.headers.insert("x-amz-date", HeaderValue::try_from(&time).map_err(|_| invalid_keys())?);
    request.headers.remove("x-amz-security-token");
    if let Some(token) = &keys.session_token {
        request.headers.insert("x-amz-security-token", sensitive(token.expose()).ok_or_else(invalid_keys)?);
    }
    if is_s3 {
        let hash = HeaderValue::try_from(hex(&Sha256::digest(body)));
        request.headers.insert("x-amz-content-sha256", hash.map_err(|_| invalid_keys())?);
    }
    let (canonical, signed_headers) = canonical(request, body, is_s3);
    let day = &time[..8];
    let credential_scope = format!("{day}/{}/{}/aws4_request", scope.region, scope.service);
    let string_to_sign =
        format!("{ALGORITHM}\n{time}\n{credential_scope}\n{}", hex(&Sha256::digest(canonical.as_bytes())));
    let initial_key = format!("AWS4{}", keys.secret.expose()).into_bytes();
    let key = [day, scope.region, scope.service, "aws4_request"]
        .into_iter()
        .fold(initial_key, |key, part| mac(&key, part));
    let signature = hex(&mac(&key, &string_to_sign));
    let header = format!(
        "{ALGORITHM} Credential={}/{credential_scope}, SignedHeaders={signed_headers}, Signature={signature}",
        keys.id
    );
    request.headers.insert(AUTHORIZATION, sensitive(&header).ok_or_else(invalid_keys)?);
    Ok(())
}

/// Returns the canonical request and the names of the signed headers.
fn canonical(request: &Parts, body: &[u8], is_s3: bool) -> (String, String) {
    let mut headers: Vec<(&str, String)> = Vec::with_capacity(request.headers.len() + 1);
    let host_header = request.headers.get(HOST).and_then(|host| host.to_str().ok());
    headers.push((HOST.as_str(), host_header.map_or_else(|| host(&request.uri), str::to_owned)));
    for name in request
        .headers
        .keys()
        .map(http::HeaderName::as_str)
        .filter(|name| *name != "host" && !UNSIGNED_HEADERS.contains(name))
    {
        let values = request
            .headers
            .get_all(name)
            .iter()
            .map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
        let values: Vec<String> =
            values.map(|value| value.split_ascii_whitespace().collect::<Vec<_>>().join(" ")).collect();
        headers.push((name, values.join(",")));
    }
    headers.sort_unstable();
    let names = headers.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(";");
    let path = request.uri.path();
    let path = if is_s3 { path.to_owned() } else { encoded(path, true) };
    let mut text = format!("{}\n{path}\n{}\n", request.method, canonical_query(&request.uri));
    for (name, value) in &headers {
        // Writing to a string can't fail.
        let _ = writeln!(text, "{name}:{value}");
    }
    let _ = write!(text, "\n{names}\n{}", hex(&Sha256::digest(body)));
    (text, names)
}

/// Returns the `Host` value as the client sends it, without the scheme's default port.
pub(crate) fn host(uri: &Uri) -> String {
    let name = uri.host().unwrap_or_default();
    match (uri.scheme_str(), uri.port_u16()) {
        (_, None) | (Some("http"), Some(80)) | (Some("https"), Some(443)) => name.to_owned(),
        (_, Some(port)) => format!("{name}:{port}"),
    }
}

/// Returns the canonical query string, sorted by name and value.
fn canonical_query(uri: &Uri) -> String {
    let mut parameters: Vec<(String, String)> =
        form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
            .map(|(name, value)| (encoded(&name, false), encoded(&value, false)))
            .collect();
    parameters.sort_unstable();
    parameters.into_iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
}

/// Percent-encodes everything except the unreserved characters of RFC 3986. An encoded path is encoded again,
/// as AWS requires for all services except S3.
fn encoded(text: &str, is_path: bool) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => encoded.push(byte.into()),
            b'/' if is_path => encoded.push('/'),
            _ => {
                let _ = write!(encoded, "%{byte:02X}");
            }
        }
    }
    encoded
}

/// Removes empty segments, `.`, `..` and a trailing slash from the path, as Prometheus does before it signs
/// and sends a request (Go's `path.Clean`).
fn normalize_path(uri: &Uri) -> Result<Uri, String> {
    let path = uri.path();
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            _ => parts.push(part),
        }
    }
    let mut normalized = format!("/{}", parts.join("/"));
    if normalized == path {
        return Ok(uri.clone());
    }
    if let Some(query_string) = uri.query() {
        let _ = write!(normalized, "?{query_string}");
    }
    let mut uri = uri.clone().into_parts();
    uri.path_and_query = Some(normalized.parse::<PathAndQuery>().map_err(|error| error.to_string())?);
    Uri::from_parts(uri).map_err(|error| error.to_string())
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    // HMAC accepts keys of any length (RFC 2104).
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(key) else { return Vec::new() };
    mac.update(text.as_bytes());
    mac.finalize().into_bytes().to_vec()
}

fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}

#[cfg(test)]
mod tests;

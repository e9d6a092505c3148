//! Signs requests with AWS Signature Version 4. `aws-sigv4` computes the signature; this module selects the
//! headers and normalizes the path as Prometheus does.

use std::borrow::Cow;
use std::fmt::Write as _;

use aws_sdk_sts::config::Credentials;
use aws_sigv4::http_request::{
    self, PayloadChecksumKind, PercentEncodingMode, SignableBody, SignableRequest, SigningSettings,
    UriPathNormalizationMode,
};
use aws_sigv4::sign::v4::SigningParams;
use http::header::{AUTHORIZATION, HOST};
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{HeaderValue, Uri};
use jiff::Timestamp;

use super::Keys;

const INVALID_KEYS: &str = "the keys contain characters that are invalid in an HTTP header";
/// `aws-sigv4` panics if a URL exceeds 64 KiB after percent-encoding, which can triple its length.
const MAX_URL_BYTES: usize = 21_000;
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
/// Fails if the URL is invalid or too long, or if the keys are not valid in a header.
pub(crate) fn sign(request: &mut Parts, body: &[u8], keys: &Keys, scope: &Scope<'_>) -> Result<(), String> {
    if scope.service != S3 {
        request.uri = normalize_path(&request.uri)?;
    }

    let url = request.uri.to_string();
    if url.len() > MAX_URL_BYTES {
        return Err(format!("the URL is longer than {MAX_URL_BYTES} bytes"));
    }

    // An earlier attempt may have used temporary keys.
    request.headers.remove("x-amz-security-token");

    let token = keys.session_token.as_ref().map(|token| token.expose().to_owned());
    let identity = Credentials::new(keys.id.as_str(), keys.secret.expose(), token, None, "collector").into();
    let parameters = SigningParams::builder()
        .identity(&identity)
        .region(scope.region)
        .name(scope.service)
        .time(scope.time.try_into().map_err(|error: jiff::Error| error.to_string())?)
        .settings(settings(scope.service))
        .build()
        .map_err(|error| error.to_string())?;

    let headers = sent_headers(request);
    let headers = headers.iter().map(|(name, value)| (*name, value.as_ref()));
    let signable = SignableRequest::new(request.method.as_str(), url, headers, SignableBody::Bytes(body))
        .map_err(|error| error.to_string())?;

    // The session token is the only input that has not been validated.
    let output = http_request::sign(signable, &parameters.into()).map_err(|_| INVALID_KEYS)?;
    let (instructions, _signature) = output.into_parts();
    let (new_headers, _query) = instructions.into_parts();

    for header in new_headers {
        let mut value = HeaderValue::try_from(header.value()).map_err(|_| INVALID_KEYS)?;
        value.set_sensitive(header.sensitive() || AUTHORIZATION == header.name());
        request.headers.insert(header.name(), value);
    }
    Ok(())
}

fn settings(service: &str) -> SigningSettings {
    let mut settings = SigningSettings::default();
    settings.excluded_headers = Some(UNSIGNED_HEADERS.map(Cow::Borrowed).to_vec());
    // The library would normalize only the signed path, not the one that is sent.
    settings.uri_path_normalization_mode = UriPathNormalizationMode::Disabled;

    if service == S3 {
        settings.percent_encoding_mode = PercentEncodingMode::Single;
        settings.payload_checksum_kind = PayloadChecksumKind::XAmzSha256;
    }
    settings
}

/// Returns the headers as the client sends them.
fn sent_headers(request: &Parts) -> Vec<(&str, Cow<'_, str>)> {
    let host_header = request.headers.get(HOST).and_then(|host| host.to_str().ok());
    let mut headers = vec![("host", host_header.map_or_else(|| host(&request.uri).into(), Cow::Borrowed))];

    for (name, value) in request.headers.iter().filter(|(name, _)| **name != HOST) {
        headers.push((name.as_str(), String::from_utf8_lossy(value.as_bytes())));
    }
    headers
}

/// Returns the `Host` value as the client sends it, without the scheme's default port.
pub(crate) fn host(uri: &Uri) -> String {
    let name = uri.host().unwrap_or_default();
    match (uri.scheme_str(), uri.port_u16()) {
        (_, None) | (Some("http"), Some(80)) | (Some("https"), Some(443)) => name.to_owned(),
        (_, Some(port)) => format!("{name}:{port}"),
    }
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

#[cfg(test)]
mod tests;

//! Gives all errors below `/api/v1` the same JSON format, including the plain-text errors of extractors.

use axum::http::{StatusCode, header};
use axum::response::Response;

use crate::error_response;

/// The size limit of an error text, which is at worst a sentence with the request's URL.
const MAX_TEXT_BYTES: usize = 1 << 20;
/// The prefix of axum's error for an invalid query.
const QUERY_ERROR_PREFIX: &str = "Failed to deserialize query string: ";

/// Converts a plain-text error response to the Prometheus API format, with the same status.
pub(crate) async fn as_json(response: Response) -> Response {
    let status = response.status();
    let kind = response.headers().get(header::CONTENT_TYPE);
    let is_text = kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/plain"));
    if !is_text || !(status.is_client_error() || status.is_server_error()) {
        return response;
    }
    let challenge = response.headers().get(header::WWW_AUTHENTICATE).cloned();
    let text = axum::body::to_bytes(response.into_body(), MAX_TEXT_BYTES).await.unwrap_or_default();
    let error =
        String::from_utf8_lossy(&text).trim().replacen(QUERY_ERROR_PREFIX, "invalid query string: ", 1);
    let kind = match status {
        StatusCode::UNAUTHORIZED => "unauthorized",
        StatusCode::FORBIDDEN => "forbidden",
        StatusCode::NOT_FOUND => "not_found",
        StatusCode::SERVICE_UNAVAILABLE => "unavailable",
        status if status.is_server_error() => "internal",
        _ => "bad_data",
    };
    let mut response = error_response(status, kind, &error);
    response.headers_mut().extend(challenge.map(|value| (header::WWW_AUTHENTICATE, value)));
    response
}

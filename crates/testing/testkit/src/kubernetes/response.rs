//! The responses of the mock API server.

use std::convert::Infallible;

use bytes::Bytes;
use http::{Response, StatusCode, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full};
use serde_json::{Value, json};

pub(super) type ApiResponse = Response<UnsyncBoxBody<Bytes, Infallible>>;

/// Builds a JSON response.
pub(super) fn json_response(status: StatusCode, value: &Value) -> ApiResponse {
    let body = Full::new(Bytes::from(value.to_string())).boxed_unsync();
    let response = Response::builder().status(status).header(header::CONTENT_TYPE, "application/json");
    response.body(body).unwrap()
}

/// An error response in the API server's format.
#[derive(Clone, Debug)]
pub struct ApiError {
    /// The status code.
    pub code: u16,
    /// The reason code, such as `Forbidden`, `Expired` or `TooManyRequests`.
    pub reason: String,
    /// The human-readable message.
    pub message: String,
    /// The value of the `Retry-After` header in seconds.
    pub retry_after: Option<u64>,
}

impl ApiError {
    /// Creates an error without `Retry-After`.
    pub fn new(code: u16, reason: &str, message: impl Into<String>) -> Self {
        Self { code, reason: reason.to_owned(), message: message.into(), retry_after: None }
    }

    /// Returns the error as a `Status` object.
    pub(super) fn status(&self) -> Value {
        json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
            "message": self.message, "reason": self.reason, "code": self.code,
        })
    }
}

impl From<ApiError> for ApiResponse {
    fn from(error: ApiError) -> Self {
        let mut response = json_response(StatusCode::from_u16(error.code).unwrap(), &error.status());
        if let Some(seconds) = error.retry_after {
            response.headers_mut().insert(header::RETRY_AFTER, seconds.into());
        }
        response
    }
}

/// Builds a list, with only the metadata of its objects if the client requested that.
pub(super) fn list(
    kind: &str,
    api_version: &str,
    items: Vec<Value>,
    metadata: Value,
    only_metadata: bool,
) -> Value {
    if only_metadata {
        let items: Vec<Value> = items.iter().map(partial).collect();
        return json!({
            "kind": "PartialObjectMetadataList", "apiVersion": "meta.k8s.io/v1", "metadata": metadata, "items": items,
        });
    }
    json!({"kind": format!("{kind}List"), "apiVersion": api_version, "metadata": metadata, "items": items})
}

/// Reduces an object to its metadata.
pub(super) fn partial(object: &Value) -> Value {
    json!({"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": object["metadata"]})
}

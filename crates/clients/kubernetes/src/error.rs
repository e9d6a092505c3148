//! API server errors and their remedies.

use std::fmt;
use std::time::Duration;

use http::{Response, StatusCode};
use net::{ClassifiedError, ErrorKind, ResponseBody, Step};
use serde::Deserialize;

use crate::api::read_json;
use crate::object::Resource;

/// The size limit of an error response.
const MAX_ERROR_BODY: usize = 64 << 10;
/// The maximum number of characters of its message to report.
const MAX_ERROR_CHARS: usize = 500;

/// The reason why a request failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct RequestError {
    /// The response status, or `None` if there was no response.
    pub status: Option<u16>,
    /// The step that failed, if there was no response.
    pub step: Option<Step>,
    /// The API server's message, or the client error.
    pub message: String,
    /// The kind of the cause.
    pub kind: ErrorKind,
    /// The delay from `Retry-After`.
    pub retry_after: Option<Duration>,
}

impl RequestError {
    pub(crate) fn new(message: impl fmt::Display) -> Self {
        Self { message: message.to_string(), ..Self::default() }
    }

    /// Creates an error without a response, and keeps the kind of `cause`.
    pub(crate) fn classified(cause: impl Into<ClassifiedError>) -> Self {
        let ClassifiedError { kind, message } = cause.into();

        Self { message, kind, ..Self::default() }
    }

    /// Returns whether a retry may succeed without changes to the object or the permissions.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self.status, None | Some(401 | 408 | 429 | 500..))
    }

    /// Returns whether the changes since a version are unavailable. The version is either too old, or unknown
    /// to a server that was restored from a backup. A 504 from a proxy means neither.
    pub(crate) fn is_gone(&self) -> bool {
        // client-go's `isTooLargeResourceVersionError` also checks the message, for servers that give no
        // cause.
        match self.status {
            Some(410) => true,
            Some(504) => self.message.contains("Too large resource version"),
            _ => false,
        }
    }
}

impl From<RequestError> for ClassifiedError {
    fn from(error: RequestError) -> Self {
        error.kind.error(error.message)
    }
}

/// Returns instructions for granting a missing permission.
#[must_use]
pub fn permission_hint(resource: Resource, namespace: &str, verbs: &[&str]) -> String {
    let Resource { group, plural, .. } = resource;
    let role = match namespace {
        "" => "ClusterRole".to_owned(),
        namespace => format!("Role in namespace {namespace}"),
    };
    format!(
        "bind the account to a {role} with the rule apiGroups: [{group:?}], resources: [{plural:?}], verbs: {verbs:?}"
    )
}

/// Converts an error response into an error.
pub(crate) async fn error_from_response(response: Response<ResponseBody>) -> RequestError {
    let status = response.status();
    let retry_after = net::retry_after(response.headers());
    // A proxy's error page is not a Status, in which case the status code is enough.
    let body = read_json::<Status>(response, MAX_ERROR_BODY).await.unwrap_or_default();
    RequestError { retry_after, ..body.into_error(status.as_u16()) }
}

/// The API server's error object.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Status {
    message: String,
    code: u16,
}

impl Status {
    pub fn into_error(self, status: u16) -> RequestError {
        let code = if self.code == 0 { status } else { self.code };
        let body: String = self.message.chars().filter(|c| !c.is_control()).take(MAX_ERROR_CHARS).collect();
        let reason =
            StatusCode::from_u16(code).ok().and_then(|code| code.canonical_reason()).unwrap_or_default();
        let message = format!("the API server returned {code} {reason}");
        let message = if body.is_empty() { message } else { format!("{message}: {body}") };
        RequestError { status: Some(code), kind: ErrorKind::of_status(code), ..RequestError::new(message) }
    }
}

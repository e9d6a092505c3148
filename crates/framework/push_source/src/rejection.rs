//! The reasons for rejecting a pushed request, and their HTTP responses.

use http::header::{ALLOW, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, Response, StatusCode};
use model::flow::Capacity;
use net::server::{ReadError, Reply};

use crate::acknowledgment::Unstored;

/// The `Retry-After` value under backpressure. Prometheus accepts only whole seconds.
const RETRY_AFTER_SECONDS: HeaderValue = HeaderValue::from_static("1");

/// The reason why a request is rejected.
#[derive(Debug, thiserror::Error)]
pub enum Rejection {
    /// The method is not POST.
    #[error("only POST is supported")]
    MethodNotAllowed,
    /// The request uses an unsupported format or feature.
    #[error("{0}")]
    Unsupported(String),
    /// The request is malformed.
    #[error("{0}")]
    Malformed(String),
    /// The body could not be read.
    #[error(transparent)]
    BodyRead(#[from] ReadError),
    /// The body is within its configured limit, but it expands too much or can never fit in memory.
    #[error("{0}")]
    ExpansionLimit(String),
    /// There is no downstream capacity for the data.
    #[error("a downstream receiver rejected the data: {0}; retry the request")]
    Downstream(Capacity),
    /// The data was forwarded, but is not on disk or delivered.
    #[error(transparent)]
    Unstored(#[from] Unstored),
}

impl Rejection {
    /// Returns the reason as a metric label value.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            Self::MethodNotAllowed => "method",
            Self::Unsupported(_) => "unsupported",
            Self::Malformed(_) => "malformed",
            Self::BodyRead(ReadError::TooLarge { .. }) | Self::ExpansionLimit(_) => "too_large",
            Self::BodyRead(ReadError::Busy) => "busy",
            Self::BodyRead(ReadError::Memory(_) | ReadError::MemoryPressure) => "memory",
            Self::BodyRead(ReadError::Timeout) => "late",
            Self::BodyRead(_) => "broken",
            Self::Downstream(_) | Self::Unstored(_) => "downstream",
        }
    }

    fn status(&self) -> StatusCode {
        match self {
            Self::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Self::Unsupported(_) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::BodyRead(ReadError::TooLarge { .. }) | Self::ExpansionLimit(_) => {
                StatusCode::PAYLOAD_TOO_LARGE
            }
            Self::BodyRead(ReadError::Timeout) => StatusCode::REQUEST_TIMEOUT,
            Self::Malformed(_) | Self::BodyRead(_) if !self.is_retryable() => StatusCode::BAD_REQUEST,
            // Use 503 instead of 429, because by default Prometheus drops the data on a 429.
            _ => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::BodyRead(ReadError::Busy | ReadError::Memory(_) | ReadError::MemoryPressure)
                | Self::Downstream(_)
                | Self::Unstored(_)
        )
    }

    /// Builds the HTTP response.
    #[must_use]
    pub fn to_response(&self) -> Reply {
        let mut response = text_response(self.status(), &self.to_string());
        if self.is_retryable() {
            response.headers_mut().insert(RETRY_AFTER, RETRY_AFTER_SECONDS);
        }
        if matches!(self, Self::MethodNotAllowed) {
            response.headers_mut().insert(ALLOW, HeaderValue::from_static("POST"));
        }
        response
    }
}

/// Builds a plain-text response.
#[must_use]
pub fn text_response(status: StatusCode, message: &str) -> Reply {
    let mut response = Response::new(format!("{message}\n").into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_retryable_rejections_set_retry_after() {
        for (rejection, status, retryable) in [
            (Rejection::MethodNotAllowed, 405, false),
            (Rejection::Malformed("x".into()), 400, false),
            (Rejection::BodyRead(ReadError::TooLarge { limit: 1 }), 413, false),
            (Rejection::ExpansionLimit("x".into()), 413, false),
            (Rejection::BodyRead(ReadError::Timeout), 408, false),
            (Rejection::BodyRead(ReadError::Interrupted("x".into())), 400, false),
            (Rejection::BodyRead(ReadError::Busy), 503, true),
            (Rejection::BodyRead(ReadError::MemoryPressure), 503, true),
            (Rejection::Downstream(Capacity::Full), 503, true),
            (Rejection::Downstream(Capacity::Blocked), 503, true),
        ] {
            let response = rejection.to_response();
            assert_eq!(
                (response.status().as_u16(), response.headers().contains_key(RETRY_AFTER)),
                (status, retryable),
                "{rejection:?}"
            );
        }
    }
}

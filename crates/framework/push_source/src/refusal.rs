//! The reasons for rejecting a pushed request, and their HTTP responses.

use http::header::{ALLOW, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, Response, StatusCode};
use model::flow::Room;
use net::server::{ReadError, Reply};

/// The `Retry-After` value under backpressure. Prometheus accepts only whole seconds.
const COME_AGAIN: HeaderValue = HeaderValue::from_static("1");

/// The reason why a request is rejected.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// The method is not POST.
    #[error("only POST is supported")]
    Method,
    /// The request uses an unsupported format or feature.
    #[error("{0}")]
    Unsupported(String),
    /// The request is malformed.
    #[error("{0}")]
    Malformed(String),
    /// The body could not be read.
    #[error(transparent)]
    Unread(#[from] ReadError),
    /// The body is within its limit, but the data that it expands to is not.
    #[error("{0}")]
    ExpandsTooMuch(String),
    /// There is no downstream capacity for the data.
    #[error("a downstream receiver rejected the data: {0}; retry the request")]
    Downstream(Room),
}

impl Refusal {
    /// Returns the reason as a metric label value.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Method => "method",
            Self::Unsupported(_) => "unsupported",
            Self::Malformed(_) => "malformed",
            Self::Unread(ReadError::TooLarge { .. }) | Self::ExpandsTooMuch(_) => "too_large",
            Self::Unread(ReadError::Busy) => "busy",
            Self::Unread(ReadError::Late) => "late",
            Self::Unread(_) => "broken",
            Self::Downstream(_) => "downstream",
        }
    }

    fn status(&self) -> StatusCode {
        match self {
            Self::Method => StatusCode::METHOD_NOT_ALLOWED,
            Self::Unsupported(_) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::Unread(ReadError::TooLarge { .. }) | Self::ExpandsTooMuch(_) => {
                StatusCode::PAYLOAD_TOO_LARGE
            }
            Self::Unread(ReadError::Late) => StatusCode::REQUEST_TIMEOUT,
            Self::Malformed(_) | Self::Unread(_) if !self.may_come_again() => StatusCode::BAD_REQUEST,
            // Use 503 instead of 429, because by default Prometheus drops the data on a 429.
            _ => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    fn may_come_again(&self) -> bool {
        matches!(self, Self::Unread(ReadError::Busy) | Self::Downstream(_))
    }

    /// Builds the HTTP response.
    #[must_use]
    pub fn reply(&self) -> Reply {
        let mut reply = text(self.status(), &self.to_string());
        if self.may_come_again() {
            reply.headers_mut().insert(RETRY_AFTER, COME_AGAIN);
        }
        if matches!(self, Self::Method) {
            reply.headers_mut().insert(ALLOW, HeaderValue::from_static("POST"));
        }
        reply
    }
}

/// Builds a plain-text response.
#[must_use]
pub fn text(status: StatusCode, message: &str) -> Reply {
    let mut reply = Response::new(format!("{message}\n").into());
    *reply.status_mut() = status;
    reply.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    reply
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_retryable_rejections_set_retry_after() {
        for (refusal, status, again) in [
            (Refusal::Method, 405, false),
            (Refusal::Malformed("x".into()), 400, false),
            (Refusal::Unread(ReadError::TooLarge { limit: 1 }), 413, false),
            (Refusal::ExpandsTooMuch("x".into()), 413, false),
            (Refusal::Unread(ReadError::Late), 408, false),
            (Refusal::Unread(ReadError::Broken("x".into())), 400, false),
            (Refusal::Unread(ReadError::Busy), 503, true),
            (Refusal::Downstream(Room::Full), 503, true),
            (Refusal::Downstream(Room::Blocked), 503, true),
        ] {
            let reply = refusal.reply();
            assert_eq!(
                (reply.status().as_u16(), reply.headers().contains_key(RETRY_AFTER)),
                (status, again),
                "{refusal:?}"
            );
        }
    }
}

//! Parses the `Retry-After` header.

use std::time::{Duration, SystemTime};

/// Returns the delay that a `Retry-After` value requests, in seconds or as an HTTP date (RFC 9110, 10.2.3),
/// or `None` if the value is invalid. The caller must limit the delay.
#[must_use]
pub fn parse_retry_after(text: &str, now: SystemTime) -> Option<Duration> {
    let text = text.trim();
    match text.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => Some(httpdate::parse_http_date(text).ok()?.duration_since(now).unwrap_or_default()),
    }
}

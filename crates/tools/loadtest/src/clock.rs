//! Wall-clock timestamps in milliseconds, and duration parsing. Timers use tokio's clock instead.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns milliseconds since the Unix epoch, or 0 if the clock is set before it.
#[must_use]
pub fn now_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}

/// Converts a duration to whole milliseconds, saturating on overflow.
#[must_use]
pub fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// Converts milliseconds to a duration, which is zero if they are negative.
#[must_use]
pub const fn duration(ms: i64) -> Duration {
    if ms < 0 { Duration::ZERO } else { Duration::from_millis(ms.unsigned_abs()) }
}

/// An invalid duration.
#[derive(Clone, Debug, thiserror::Error, PartialEq, Eq)]
#[error("{text:?} is not a duration: use numbers with units, such as 500ms, 10s, 2m or 1h30m")]
pub struct ParseDurationError {
    text: String,
}

/// Parses a duration in configuration syntax: `500ms`, `10s`, `1.5m` or `1h30m`.
///
/// # Errors
///
/// Fails if the unit is unknown, or the duration is negative or longer than 365 days.
pub fn parse_duration(text: &str) -> Result<Duration, ParseDurationError> {
    const YEAR: Duration = Duration::from_secs(365 * 86_400);
    let parsed = syntax::parse_duration(text.trim()).ok().filter(|d| *d <= YEAR);
    parsed.ok_or_else(|| ParseDurationError { text: text.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_durations_with_units() {
        assert_eq!(parse_duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(parse_duration("10s"), Ok(Duration::from_secs(10)));
        assert_eq!(parse_duration("1.5m"), Ok(Duration::from_secs(90)));
        assert_eq!(parse_duration("1h30m"), Ok(Duration::from_secs(5400)));
    }

    #[test]
    fn invalid_duration_error_lists_examples() {
        for text in ["", "10", "s", "-1s", "10 days", "NaNs", "inf s", "1e300h"] {
            let error = parse_duration(text).expect_err(text).to_string();
            assert!(error.contains("500ms"), "{error}");
        }
    }
}

//! Limits the delay that a receiver requests with `Retry-After`.

use std::time::{Duration, SystemTime};

/// The upper bound for `Retry-After`. A queue would overflow during longer delays.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(300);

/// Returns the delay in a `Retry-After` value, up to five minutes, or `None` if the value is invalid.
#[must_use]
pub fn retry_after(text: &str, now: SystemTime) -> Option<Duration> {
    pacing::parse_retry_after(text, now).map(|delay| delay.min(MAX_RETRY_AFTER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_parses_seconds_and_dates_and_is_capped() {
        // 1994-11-06 08:49:37 UTC
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(784_111_777);
        let wait = |text: &str| retry_after(text, now);
        let seconds = |seconds| Some(Duration::from_secs(seconds));
        assert_eq!(wait("7"), seconds(7));
        assert_eq!(wait(" 0 "), seconds(0));
        assert_eq!(wait("Sun, 06 Nov 1994 08:50:07 GMT"), seconds(30));
        assert_eq!(wait("Sun, 06 Nov 1994 08:49:07 GMT"), seconds(0), "in the past");
        assert_eq!(wait("86400"), seconds(300));
        for invalid in ["99999999999999999999", "soon", "-5", "1.5", "", "NaN"] {
            assert_eq!(wait(invalid), None, "{invalid:?}");
        }
    }
}

//! The default and the limits of the time between the end of a window and its output.
//!
//! A scrape that ends after its window was written is dropped, so the delay must exceed each scrape timeout.

use std::time::Duration;

/// The shortest delay. It covers several delivery attempts.
pub const MIN: Duration = Duration::from_secs(1);
/// The longest delay.
pub const MAX: Duration = Duration::from_secs(600);
/// The longest scrape timeout that the default delay allows for: the default of `prometheus.scrape`.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest default delay.
pub const MAX_DEFAULT: Duration = for_timeout(DEFAULT_TIMEOUT);

/// The time that is needed after a scrape, for delivery and a concurrent handover.
const DELIVERY_MARGIN: Duration = Duration::from_secs(5);

/// Returns the default delay of rules whose longest interval is `interval`.
#[must_use]
pub fn default_for(interval: Duration) -> Duration {
    // A scrape timeout is at most the scrape interval, which is at most the rule's interval.
    for_timeout(interval.min(DEFAULT_TIMEOUT))
}

/// Returns the delay that includes every scrape that ends within `timeout`. It can exceed [`MAX`].
#[must_use]
pub const fn for_timeout(timeout: Duration) -> Duration {
    timeout.saturating_add(DELIVERY_MARGIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_is_the_interval_plus_five_seconds_up_to_fifteen() {
        for (interval, expected) in [(0, 5), (1, 6), (10, 15), (60, 15)] {
            assert_eq!(default_for(Duration::from_secs(interval)), Duration::from_secs(expected));
        }
    }
}

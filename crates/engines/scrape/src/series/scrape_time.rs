//! The time of a target's last scrape, which may not have happened yet.

/// The timestamp of a scrape in milliseconds since the epoch, or [`Self::NEVER`], which precedes every
/// timestamp. It has the size of a timestamp, as in the stored formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScrapeTime(i64);

impl ScrapeTime {
    /// The target has not been scraped.
    pub const NEVER: Self = Self(i64::MIN);

    /// Converts a timestamp, or a result of [`Self::to_millis`].
    #[must_use]
    pub const fn from_millis(timestamp: i64) -> Self {
        Self(timestamp)
    }

    /// Returns the timestamp for storage or as a lower bound. [`Self::NEVER`] becomes the smallest one.
    #[must_use]
    pub const fn to_millis(self) -> i64 {
        self.0
    }

    /// Returns the timestamp, if there has been a scrape.
    pub(crate) fn get(self) -> Option<i64> {
        (self != Self::NEVER).then_some(self.0)
    }

    /// Returns `timestamp`, or the millisecond after this scrape if that is later. Receivers reject a sample
    /// that does not follow the previous one of its series.
    pub(crate) fn next_from(self, timestamp: i64) -> i64 {
        timestamp.max(self.0.saturating_add(1))
    }
}

//! Normalizes timestamps. Two agents never read the clock at the same instant, so times that fall within
//! the comparison are all equal. Other times come from the data and must match exactly.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

/// The text of a timestamp that falls within the comparison.
pub const NOW: &str = "now";
/// Allows for start times that precede the receiver's, and for clock offsets between machines.
const TOLERANCE: SignedDuration = SignedDuration::from_secs(60);
const NANOSECONDS_PER_MILLISECOND: i64 = 1_000_000;

/// The exact timestamp of a sample, in nanoseconds since the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UnixNanos(pub i64);

impl UnixNanos {
    /// Converts a timestamp of remote write.
    pub const fn from_milliseconds(milliseconds: i64) -> Self {
        Self(milliseconds.saturating_mul(NANOSECONDS_PER_MILLISECOND))
    }

    /// Truncates the timestamp, as a conversion to remote write does.
    pub const fn whole_milliseconds(self) -> Self {
        Self::from_milliseconds(self.0 / NANOSECONDS_PER_MILLISECOND)
    }

    /// Returns the time since `earlier`, or zero if that is later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0).max(0).unsigned_abs())
    }
}

/// The period from the start of a comparison to the present.
#[derive(Clone, Copy, Debug)]
pub struct Period {
    start: Timestamp,
}

impl Period {
    pub fn starting_now() -> Self {
        Self { start: Timestamp::now() }
    }

    /// Formats nanoseconds since the epoch as [`NOW`] or in RFC 3339.
    pub fn format(self, nanoseconds: i128) -> String {
        let representable = Timestamp::MIN.as_nanosecond()..=Timestamp::MAX.as_nanosecond();
        match representable.contains(&nanoseconds).then(|| Timestamp::from_nanosecond(nanoseconds)) {
            Some(Ok(time)) if self.contains(time) => NOW.to_owned(),
            Some(Ok(time)) => time.to_string(),
            _ => nanoseconds.to_string(),
        }
    }

    fn contains(self, time: Timestamp) -> bool {
        self.start.duration_since(time) <= TOLERANCE && time.duration_since(Timestamp::now()) <= TOLERANCE
    }
}

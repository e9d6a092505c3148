//! Normalizes timestamps. Two agents never read the clock at the same instant, so times that fall within
//! the comparison are all equal. Other times come from the data and must match exactly.

use jiff::{SignedDuration, Timestamp};

/// The text of a timestamp that falls within the comparison.
pub const NOW: &str = "now";
/// Allows for start times that precede the receiver's, and for clock offsets between machines.
const TOLERANCE: SignedDuration = SignedDuration::from_secs(60);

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

//! The position in the log of a zone, and its stored form.

use std::fmt;

/// The first line that has not been forwarded. Times are in nanoseconds since the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    /// The start of the first time range that has lines left.
    pub start: i64,
    /// Set if some lines of that range have been forwarded.
    pub progress: Option<Progress>,
}

/// The forwarded part of a time range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Progress {
    /// The end of the range.
    pub end: i64,
    /// The number of forwarded lines, in the order of [`SortedLines`](super::lines::SortedLines).
    pub lines: usize,
    /// Identifies the content of the range, which depends on the requested fields.
    pub fingerprint: u64,
}

impl Position {
    /// Returns the position before the range that begins at `start`.
    pub const fn at(start: i64) -> Self {
        Self { start, progress: None }
    }

    /// Parses `START` or `START:END:LINES:FINGERPRINT`.
    pub fn parse(token: &str) -> Option<Self> {
        let mut parts = token.split(':');
        let start = parts.next()?.parse().ok()?;
        let Some(end) = parts.next() else { return Some(Self::at(start)) };

        let progress = Progress {
            end: end.parse().ok()?,
            lines: parts.next()?.parse().ok()?,
            fingerprint: u64::from_str_radix(parts.next()?, 16).ok()?,
        };
        Some(Self { start, progress: Some(progress) })
    }

    /// Returns the stored form.
    pub fn token(self) -> Box<str> {
        self.to_string().into()
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.progress {
            Some(Progress { end, lines, fingerprint }) => {
                write!(f, "{}:{end}:{lines}:{fingerprint:x}", self.start)
            }
            None => write!(f, "{}", self.start),
        }
    }
}

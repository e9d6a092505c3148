//! The invalid parts of a request, which are skipped while the rest is forwarded.

/// What is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The timestamp, the line or the structured metadata of an entry.
    Entry,
    /// The labels of a stream.
    Labels,
    /// The structure of a stream.
    Stream,
}

impl Cause {
    pub const ALL: [Self; 3] = [Self::Entry, Self::Labels, Self::Stream];

    /// Returns the value of the `reason` label.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Entry => "malformed_entry",
            Self::Labels => "invalid_labels",
            Self::Stream => "malformed_stream",
        }
    }
}

/// The skipped entries of a request. Data in which no entries can be delimited counts as one.
#[derive(Debug, Default)]
pub(super) struct SkippedEntries {
    counts: [usize; Cause::ALL.len()],
    /// The text for the response.
    pub first_error: Option<String>,
}

impl SkippedEntries {
    /// Records an error that costs `entries` entries.
    pub fn add(&mut self, cause: Cause, entries: usize, error: &str) {
        self.counts[cause as usize] += entries;
        self.first_error.get_or_insert_with(|| error.to_owned());
    }

    /// Returns the number of entries that were skipped for a cause.
    pub fn count(&self, cause: Cause) -> usize {
        self.counts[cause as usize]
    }
}

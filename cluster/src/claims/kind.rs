//! The kinds of work that keys represent.

/// What the keys of a domain represent. The kind affects only reporting, not ownership.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum KeyKind {
    /// Targets that are scraped once per slot.
    #[default]
    ScrapeTarget,
    /// Targets that are read continuously. The next owner resumes from a position, so an unused slot is not
    /// a missed scrape.
    LogTarget,
    /// Partitions of a component's state.
    Partition,
    /// The key whose owner is a component's leader.
    Leader,
}

impl KeyKind {
    /// Whether the keys count as targets in the API, metrics and logs.
    pub(crate) fn is_target(self) -> bool {
        matches!(self, Self::ScrapeTarget | Self::LogTarget)
    }

    /// Whether an unused slot is a missed scrape.
    pub(crate) fn is_scheduled(self) -> bool {
        self == Self::ScrapeTarget
    }
}

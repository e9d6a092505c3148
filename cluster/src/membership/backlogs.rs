//! The queues of a node that are behind. Peers use the last published value to decide whether a lost node may
//! return with old data.

use std::collections::BTreeSet;
use std::fmt;

use xxhash_rust::xxh3::xxh3_64;

/// The maximum number of queues that a record lists. It keeps the record within its size limit.
const MAX_LISTED: usize = 32;
/// The text form of [`Backlogs::Unknown`].
const UNKNOWN: &str = "*";

/// Identifies a queue on all nodes: a hash of its component in the upper half, and of its endpoint in the
/// lower.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueueId(pub(crate) u64);

impl QueueId {
    /// Returns the ID of the queue of `endpoint` in `component`.
    #[must_use]
    pub fn new(component: &str, endpoint: &str) -> Self {
        let component_hash = xxh3_64(component.as_bytes()) >> u32::BITS;
        let endpoint_hash = xxh3_64(endpoint.as_bytes()) >> u32::BITS;
        Self(component_hash << u32::BITS | endpoint_hash)
    }

    const fn is_sibling_of(self, other: Self) -> bool {
        self.0 >> u32::BITS == other.0 >> u32::BITS
    }
}

/// The queues of a node that have more than the data of the last seconds.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Backlogs {
    /// Exactly these queues are behind.
    Listed(BTreeSet<QueueId>),
    /// Any queue may be behind: there are too many to list.
    Unknown,
}

impl Default for Backlogs {
    fn default() -> Self {
        Self::Listed(BTreeSet::new())
    }
}

impl Backlogs {
    /// Returns whether the counterpart of the local `queue` may be behind. A queue of its component that is
    /// not among the `local` ones counts, because it may be the same endpoint with another URL.
    #[must_use]
    pub fn may_include(&self, queue: QueueId, local: &[QueueId]) -> bool {
        let Self::Listed(queues) = self else { return true };

        queues.contains(&queue)
            || queues.iter().any(|listed| listed.is_sibling_of(queue) && !local.contains(listed))
    }

    /// Parses the form that [`fmt::Display`] writes.
    pub(crate) fn parse(text: &str) -> Self {
        let hashes = text.split_terminator(',').map(|hash| u64::from_str_radix(hash, 16).ok().map(QueueId));
        hashes.collect::<Option<Self>>().unwrap_or(Self::Unknown)
    }
}

impl FromIterator<QueueId> for Backlogs {
    fn from_iter<I: IntoIterator<Item = QueueId>>(queues: I) -> Self {
        let queues: BTreeSet<QueueId> = queues.into_iter().collect();
        if queues.len() > MAX_LISTED { Self::Unknown } else { Self::Listed(queues) }
    }
}

impl fmt::Display for Backlogs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Listed(queues) => queues.iter().try_for_each(|QueueId(hash)| write!(f, "{hash:x},")),
            Self::Unknown => f.write_str(UNKNOWN),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_form_round_trips() {
        for count in [0, 1, MAX_LISTED as u64, MAX_LISTED as u64 + 1] {
            let backlogs: Backlogs = (0..count).map(QueueId).collect();
            assert_eq!(Backlogs::parse(&backlogs.to_string()), backlogs);
        }
    }

    #[test]
    fn overlong_list_includes_every_queue() {
        let other = QueueId::new("prometheus.remote_write.a", "b");
        let listed: Backlogs = (0..MAX_LISTED as u64).map(QueueId).collect();
        let overlong: Backlogs = (0..=MAX_LISTED as u64).map(QueueId).collect();

        assert!(!listed.may_include(other, &[other]));
        assert!(overlong.may_include(other, &[other]));
    }

    #[test]
    fn unknown_endpoint_of_the_component_may_be_the_counterpart() {
        let [old, new] = ["old", "new"].map(|endpoint| QueueId::new("writer", endpoint));
        let foreign = QueueId::new("other writer", "new");
        let backlogs = Backlogs::from_iter([old]);

        assert!(backlogs.may_include(new, &[new]));
        assert!(!backlogs.may_include(new, &[old, new]));
        assert!(!backlogs.may_include(foreign, &[foreign]));
    }
}

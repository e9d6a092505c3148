//! The keys of the objects that a watch changed last, so that its consumers need not compare whole sets.

use std::collections::VecDeque;
use std::sync::Arc;

/// The number of changes that are kept. Consumers read them every 5 s, so this allows 1,600 per second.
const MAX_CHANGES: usize = 8192;

/// A position in a [`ChangeLog`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Revision(u64);

#[derive(Debug, Default)]
pub(crate) struct ChangeLog {
    keys: VecDeque<Arc<str>>,
    revision: Revision,
}

impl ChangeLog {
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Records that an object was added, changed or deleted.
    pub fn push(&mut self, key: Arc<str>) {
        if self.keys.len() == MAX_CHANGES {
            self.keys.pop_front();
        }
        self.keys.push_back(key);
        self.revision.0 += 1;
    }

    /// Records that any object may have changed.
    pub fn reset(&mut self) {
        self.keys.clear();
        self.revision.0 += 1;
    }

    /// Returns the keys that have changed after `seen`, or `None` if they are no longer known.
    pub fn since(&self, seen: Revision) -> Option<Vec<Arc<str>>> {
        let count = usize::try_from(self.revision.0 - seen.0).ok()?;
        Some(self.keys.range(self.keys.len().checked_sub(count)?..).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_unknown_after_a_relist_or_an_overflow() {
        let mut log = ChangeLog::default();
        let before_list = log.revision();
        log.reset();
        let listed = log.revision();
        log.push("a".into());

        assert_eq!(log.since(before_list), None);
        assert_eq!(log.since(listed), Some(vec!["a".into()]));
        assert_eq!(log.since(log.revision()), Some(vec![]));

        (0..MAX_CHANGES).for_each(|_| log.push("b".into()));
        assert_eq!(log.since(listed), None);
    }
}

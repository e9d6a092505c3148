//! The entries that were taken lately. Some come both by a query and as they are written; this tells which
//! are known, and where a query has to begin so that it misses none.

use std::collections::BTreeMap;

use sdjournal::{Cursor, EntryRef, JournalQuery};

/// Microseconds by which an entry may come after younger ones of other files: journald tells of each file's
/// changes every 250 ms (`POST_CHANGE_TIMER_INTERVAL_USEC` in its source).
const LATE: u64 = 2_000_000;

/// See the module.
pub(super) struct Recent {
    /// Up to this time, and this entry, all is done with.
    since: u64,
    last: Option<Cursor>,
    /// Those behind it, by their times and numbers.
    taken: BTreeMap<(u64, u64), Option<Cursor>>,
}

impl Recent {
    pub fn new(since: u64, last: Option<Cursor>) -> Self {
        Self { since, last, taken: BTreeMap::new() }
    }

    /// Leaves out of a query what is done with.
    pub fn bound(&self, query: &mut JournalQuery) {
        query.since_realtime(self.since);
        if let Some(last) = &self.last {
            query.after_cursor(last.clone());
        }
    }

    /// Notes an entry; false if it is known.
    pub fn take(&mut self, entry: &EntryRef) -> bool {
        self.taken.insert((entry.realtime_usec(), entry.seqnum()), entry.cursor().ok()).is_none()
    }

    /// Nothing is to come any more that is much older than this time.
    pub fn reach(&mut self, time: u64) {
        while let Some(first) = self.taken.first_entry()
            && first.key().0 < time.saturating_sub(LATE)
        {
            let ((since, _), last) = first.remove_entry();
            (self.since, self.last) = (since, last);
        }
    }
}

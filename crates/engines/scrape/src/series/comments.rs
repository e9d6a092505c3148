//! Caches the hashes of the comment runs (HELP, TYPE and others) between a target's series, so that an
//! unchanged run is skipped without parsing. Exporters write about as many comment lines as samples.

use std::sync::Arc;

use exposition::Comments;
use model::MetricType;
use xxhash_rust::xxh3::xxh3_64;

/// One run; 16 bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct CommentRun {
    hash: u64,
    /// The row that follows.
    row: u32,
    len: u16,
    lines: u8,
    kind: Option<MetricType>,
}

/// The runs of a target in row order, at most one before each row. Targets with equal runs share them.
#[derive(Debug, Default)]
pub(super) struct CommentCache {
    runs: Arc<Vec<CommentRun>>,
}

impl CommentCache {
    /// Returns the run before `row` if `rest` starts with it. `next` is a search hint, which this method
    /// advances.
    #[inline]
    pub(super) fn lookup(&self, row: u32, rest: &[u8], next: &mut usize) -> Option<Comments> {
        let mut run = self.runs.get(*next)?;
        if run.row != row {
            *next = self.runs.binary_search_by_key(&row, |run| run.row).ok()?;
            run = &self.runs[*next];
        }
        let len = usize::from(run.len);
        if xxh3_64(rest.get(..len)?) != run.hash {
            return None;
        }
        *next = if *next + 1 == self.runs.len() { 0 } else { *next + 1 };
        Some(Comments { len, lines: u64::from(run.lines), kind: run.kind })
    }

    /// Adds the runs that were parsed in a body.
    pub(super) fn learn(&mut self, learned: &mut Vec<CommentRun>) {
        if learned.is_empty() {
            return;
        }
        self.replace(learned.drain(..).chain(self.runs.iter().copied()).collect());
    }

    fn replace(&mut self, mut runs: Vec<CommentRun>) {
        // The sort is stable, so a new run replaces a known run of the same row.
        runs.sort_by_key(|run| run.row);
        runs.dedup_by_key(|run| run.row);

        runs.shrink_to_fit();
        self.runs = model::intern(runs);
    }

    /// Renumbers the runs for a new layout, and forgets those whose row has vanished.
    pub(super) fn renumber(&mut self, new_row: impl Fn(u32) -> Option<u32>) {
        let renumbered = |run: &CommentRun| Some(CommentRun { row: new_row(run.row)?, ..*run });
        self.replace(self.runs.iter().filter_map(renumbered).collect());
    }

    pub(super) fn clear(&mut self) {
        self.runs = Arc::default();
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.runs.capacity() * size_of::<CommentRun>()
    }
}

impl CommentRun {
    /// Returns `None` if the run is too long to cache.
    pub(super) fn new(row: u32, text: &[u8], comments: Comments) -> Option<Self> {
        let len = u16::try_from(comments.len).ok()?;
        let lines = u8::try_from(comments.lines).ok()?;
        Some(Self { hash: xxh3_64(text), row, len, lines, kind: comments.kind })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(row: u32, text: &str) -> CommentRun {
        let comments = Comments { len: text.len(), lines: 1, kind: Some(MetricType::Gauge) };
        CommentRun::new(row, text.as_bytes(), comments).unwrap()
    }

    #[test]
    fn run_is_recognized_in_any_access_order() {
        let mut runs = CommentCache::default();
        runs.learn(&mut vec![run(0, "# a\n"), run(5, "# b\n"), run(7, "# c\n")]);
        let mut next = 0;
        for (row, text, is_cached) in [
            (0, "# a\nx", true),
            (5, "# b\n", true),
            (7, "# x\n", false),
            (0, "# a\n", true),
            (6, "# a\n", false),
        ] {
            assert_eq!(runs.lookup(row, text.as_bytes(), &mut next).is_some(), is_cached, "{row}");
        }
        assert!(runs.lookup(7, b"# c", &mut next).is_none(), "an incomplete run must not match");
    }

    #[test]
    fn runs_are_renumbered_for_new_layout() {
        let mut runs = CommentCache::default();
        runs.learn(&mut vec![
            run(0, "# a\n"),
            run(1, "# b\n"),
            run(3, "# c\n"),
            run(4, "# d\n"),
            run(5, "# e\n"),
        ]);
        let new_rows = [Some(0), Some(1), Some(3), None, Some(4), None];
        runs.renumber(|row| new_rows[row as usize]);
        let mut next = 0;
        for (row, text, is_cached) in [
            (0, "# a\n", true),
            (1, "# b\n", true),
            (4, "# d\n", true),
            (4, "# c\n", false),
            (5, "# e\n", false),
        ] {
            assert_eq!(runs.lookup(row, text.as_bytes(), &mut next).is_some(), is_cached, "{text}");
        }
        assert_eq!(runs.runs.len(), 3);
    }

    #[test]
    fn new_run_replaces_cached_run() {
        let mut runs = CommentCache::default();
        runs.learn(&mut vec![run(5, "# b\n"), run(0, "# a\n")]);
        runs.learn(&mut vec![run(5, "# new\n"), run(9, "# d\n")]);
        let mut next = 0;
        assert!(runs.lookup(5, b"# b\n", &mut next).is_none());
        assert_eq!(runs.lookup(5, b"# new\n", &mut next).unwrap().len, 6);
        assert_eq!(runs.runs.len(), 3);
        assert_eq!(size_of::<CommentRun>(), 16);
    }
}

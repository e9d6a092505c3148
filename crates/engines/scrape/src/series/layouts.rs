//! Derives layouts from existing ones, and shares the unchanged chunks.

use std::sync::Arc;

use model::{Layout, LayoutBuilder, Metadata, SeriesRef};

/// Finds series by row, optimized for ascending access. Its state is valid for only one layout.
#[derive(Debug, Default)]
pub(super) struct RowCursor {
    /// The first row of each chunk; empty before the first use.
    starts: Vec<usize>,
    /// The most recently accessed chunk.
    chunk: usize,
}

impl RowCursor {
    /// Resets the cursor for another layout.
    pub(super) fn reset(&mut self) {
        self.starts.clear();
        self.chunk = 0;
    }

    /// The series of a row, if the layout has it.
    pub(super) fn series<'a>(&mut self, layout: &'a Layout, row: usize) -> Option<SeriesRef<'a>> {
        if row >= layout.len() {
            return None;
        }

        if self.starts.is_empty() {
            let mut start = 0;
            for chunk in layout.chunks() {
                self.starts.push(start);
                start += chunk.len();
            }
        }

        let is_in_last_used_chunk =
            self.starts[self.chunk] <= row && self.starts.get(self.chunk + 1).is_none_or(|next| row < *next);
        if !is_in_last_used_chunk {
            self.chunk = self.starts.partition_point(|start| *start <= row) - 1;
        }
        Some(layout.chunks()[self.chunk].series(row - self.starts[self.chunk]))
    }
}

/// Returns the layout with new metadata for the `changed` rows, which must be ascending and unique. Other
/// chunks are shared.
pub(super) fn with_metadata(layout: &Layout, changed: &[(u32, Arc<Metadata>)]) -> Layout {
    let mut builder = LayoutBuilder::default();
    let mut start = 0;
    let mut rest = changed;
    for chunk in layout.chunks() {
        let end = start + chunk.len();
        let (in_chunk, after) = rest.split_at(rest.partition_point(|(row, _)| (*row as usize) < end));
        rest = after;

        if in_chunk.is_empty() {
            builder.push_chunk(chunk.clone());
        } else {
            for (row, series) in (start..).zip(chunk.iter()) {
                let metadata = in_chunk
                    .binary_search_by_key(&row, |(changed, _)| *changed as usize)
                    .ok()
                    .map(|index| &in_chunk[index].1);
                let pushed = builder.push_with_metadata(series.iter(), metadata.or(series.metadata()));
                debug_assert!(pushed.is_ok());
            }
            builder.finish_chunk();
        }
        start = end;
    }

    builder.finish().with_ranks(layout.ranks().cloned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(chunks: &[&[&str]]) -> Arc<Layout> {
        let mut builder = LayoutBuilder::default();
        for names in chunks {
            names.iter().for_each(|name| builder.push([("__name__", *name)].into_iter()).unwrap());
            builder.finish_chunk();
        }
        Arc::new(builder.finish())
    }

    fn names(layout: &Layout) -> Vec<&str> {
        layout.iter().map(|series| series.metric_name()).collect()
    }

    #[test]
    fn rows_are_found_across_chunks() {
        let layout = layout(&[&["a", "b"], &["c"]]);
        let finder = model::RowFinder::new(&layout);
        assert_eq!([0, 1, 2].map(|row| finder.series(row).metric_name()), ["a", "b", "c"]);
        let mut cursor = RowCursor::default();
        let mut named = |row| cursor.series(&layout, row).map(|series| series.metric_name());
        assert_eq!([0, 2, 1, 2, 3].map(&mut named), [Some("a"), Some("c"), Some("b"), Some("c"), None]);
        assert!(cursor.series(&Layout::default(), 0).is_none());
    }

    #[test]
    fn metadata_change_replaces_only_affected_chunks() {
        let before = layout(&[&["a", "b"], &["c"], &["d", "e"]]);
        let family = |name: &str| Metadata { family: name.into(), ..Metadata::default() }.shared();
        let after = with_metadata(&before, &[(1, family("b")), (4, family("e"))]);
        let families = |layout: &Layout| {
            layout.iter().map(|series| Some(series.metadata()?.family.to_string())).collect::<Vec<_>>()
        };
        assert_eq!(families(&after), [None, Some("b".to_owned()), None, None, Some("e".to_owned())]);
        assert_eq!(names(&after), names(&before));
        let shared: Vec<bool> =
            after.chunks().iter().zip(before.chunks()).map(|(one, other)| Arc::ptr_eq(one, other)).collect();
        assert_eq!(shared, [false, true, false]);
        assert_eq!(
            families(&with_metadata(&after, &[(0, family("a"))]))[1],
            Some("b".to_owned()),
            "the metadata of other rows is kept"
        );
    }
}

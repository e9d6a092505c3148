//! Applies a label edit to one chunk.

use std::sync::Arc;

use crate::chunk::{Chunk, RowSet};
use crate::layout::select_shared;
use crate::{LabelsBuilder, LayoutBuilder};

/// An edit of one label set; `false` drops the series.
pub type Edit<'e> = dyn FnMut(&mut LabelsBuilder) -> bool + 'e;

/// The result of editing a chunk.
#[derive(Clone, Debug)]
pub struct MappedChunk {
    /// The edited series. Empty if all were dropped. There are several chunks only if the edit created more
    /// strings than one chunk can hold.
    pub chunks: Box<[Arc<Chunk>]>,
    /// The remaining rows of the original in order, or `None` if all remain.
    pub rows: Option<Box<[u16]>>,
    /// Whether the edit changed nothing, in which case `chunks` holds the original.
    pub unchanged: bool,
    /// The number of series that were dropped because they have more than 32,767 labels after the edit.
    pub too_wide: u32,
}

/// Applies `edit` to every series of `chunk`.
#[must_use]
pub fn map_chunk(chunk: &Arc<Chunk>, edit: &mut Edit<'_>) -> MappedChunk {
    let mut labels = LabelsBuilder::default();
    let mut kept = RowSet::default();
    let mut too_wide = 0;
    // Most edits only drop series, so the output is built from the first changed label on.
    let mut output: Option<LayoutBuilder> = None;

    for (row, series) in chunk.iter().enumerate() {
        labels.assign(series.iter());
        if !edit(&mut labels) {
            continue;
        }

        if output.is_none() && !labels.equals(series.iter()) {
            let output = output.insert(LayoutBuilder::default());
            kept.iter().for_each(|row| output.push_existing(chunk.series(row)));
        }
        match output.as_mut().map(|output| output.push_with_metadata(labels.iter(), series.metadata())) {
            Some(Err(_)) => too_wide += 1,
            _ => kept.insert(row),
        }
    }

    let unchanged = output.is_none() && kept.len() == chunk.len();
    let chunks = match output {
        Some(mut output) => output.finish().chunks().into(),
        None => select_shared(chunk, kept).into_iter().collect(),
    };
    MappedChunk { chunks, rows: row_list(kept, chunk.len()), unchanged, too_wide }
}

impl MappedChunk {
    /// Returns the result for the `selected` rows of the original, without running the edit again.
    pub(super) fn select(&self, selected: RowSet) -> Self {
        let kept: RowSet = match &self.rows {
            Some(rows) => rows.iter().map(|row| usize::from(*row)).collect(),
            None => (0..self.chunks.iter().map(|chunk| chunk.len()).sum()).collect(),
        };

        let mut original_rows = kept.iter();
        let chunks = self.chunks.iter().filter_map(|chunk| {
            let is_selected = |_: &usize| original_rows.next().is_some_and(|row| selected.contains(row));
            select_shared(chunk, (0..chunk.len()).filter(is_selected).collect())
        });

        let remaining = selected.iter().enumerate().filter(|(_, row)| kept.contains(*row));
        let rows = row_list(remaining.map(|(position, _)| position).collect(), selected.len());
        Self { chunks: chunks.collect(), rows, unchanged: false, too_wide: 0 }
    }
}

/// Lists `rows`, unless they are all of `total` rows.
fn row_list(rows: RowSet, total: usize) -> Option<Box<[u16]>> {
    (rows.len() < total).then(|| {
        let mut list = Vec::with_capacity(rows.len());
        list.extend(rows.iter().map(|row| row as u16));
        list.into()
    })
}

//! Write relabeling. Queues store the original series, so that changed rules also apply to a backlog.
//! Deduplication, tenant routing and encoding therefore share a cache of the relabeled chunks.

mod deduplication;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use chunk_cache::DerivedCache;
use model::labels::MergedLabels;
use model::{Chunk, Labels, LabelsBuilder, Layout, LayoutBuilder};

pub(crate) use deduplication::Deduplicator;
use deduplication::Duplicates;

/// The write relabeling of an endpoint. It edits the labels of a series, including external labels, and
/// returns whether to keep the series. It must be deterministic, because results are cached.
pub type Relabel = Arc<dyn Fn(&mut LabelsBuilder) -> bool + Send + Sync>;

/// Applies the external labels and then the rules, once per live series.
pub(crate) struct WriteRules {
    external: Labels,
    relabel: Relabel,
    /// `None` stands for a chunk that the rules do not change.
    chunks: DerivedCache<Chunk, Option<Layout>>,
    /// `None` stands for a layout whose series stay distinct.
    duplicates: DerivedCache<Layout, Option<Duplicates>>,
}

/// The series of a chunk after write relabeling. They keep their rows: a dropped series has no labels.
pub(crate) struct RelabeledChunk<'a> {
    original: &'a Arc<Chunk>,
    result: Option<Arc<Option<Layout>>>,
}

impl<'a> RelabeledChunk<'a> {
    /// Returns the result for an endpoint without rules.
    pub fn unchanged(original: &'a Arc<Chunk>) -> Self {
        Self { original, result: None }
    }

    /// Returns the series. There are several chunks only if the rules add more strings than one can hold.
    pub fn parts(&self) -> &[Arc<Chunk>] {
        match self.result.as_deref() {
            Some(Some(changed)) => changed.chunks(),
            _ => std::slice::from_ref(self.original),
        }
    }
}

impl WriteRules {
    pub fn new(external: Labels, relabel: Relabel) -> Self {
        Self { external, relabel, chunks: DerivedCache::default(), duplicates: DerivedCache::default() }
    }

    /// Relabels the series of a chunk, unless the result is cached.
    pub fn apply<'a>(&self, chunk: &'a Arc<Chunk>) -> RelabeledChunk<'a> {
        let result = self.chunks.get(chunk).unwrap_or_else(|| {
            let changed = self.evaluate(chunk);
            let bytes = changed.as_ref().map_or(0, chunk_cache::layout_bytes);
            self.chunks.insert(chunk, changed, bytes)
        });

        RelabeledChunk { original: chunk, result: Some(result) }
    }

    /// Evicts the results for dropped series, or all if memory is short.
    pub fn sweep(&self) {
        // A layout without its duplicates keeps chunks alive, so it goes first.
        self.duplicates.sweep();
        self.chunks.sweep();
    }

    /// Returns the relabeled series, or `None` if they equal the original ones.
    fn evaluate(&self, chunk: &Chunk) -> Option<Layout> {
        let mut labels = LabelsBuilder::default();
        let mut relabeled = LayoutBuilder::default();
        let mut is_changed = false;

        for series in chunk.iter() {
            labels.assign(MergedLabels::new(series.iter(), self.external.iter()));
            if !(self.relabel)(&mut labels) {
                labels.clear();
            }
            is_changed = is_changed || !labels.iter().eq(series.iter());

            let metadata = series.metadata().filter(|_| !labels.is_empty());
            if relabeled.push_with_metadata(labels.iter(), metadata).is_err() {
                // No receiver accepts so many labels. A series without labels always fits.
                let _ = relabeled.push(std::iter::empty());
            }
        }
        is_changed.then(|| relabeled.finish())
    }
}

//! Applies the external labels of a departing endpoint to its backlog. The successor may have different
//! external labels, and the series must keep their identity.

use std::sync::Arc;

use hashbrown::HashMap;
use model::{Batch, Chunk, Labels, Layout, LayoutBuilder};

/// Adds external labels to batches and caches the result per chunk.
pub(super) struct ExternalLabeler {
    external: Labels,
    /// Labelled chunks by the ID of the original chunk. A nearly full chunk may become two.
    cache: HashMap<u64, Vec<Arc<Chunk>>>,
}

impl ExternalLabeler {
    pub fn new(external: Labels) -> Self {
        Self { external, cache: HashMap::new() }
    }

    /// Adds the external labels to each series. Existing labels take precedence.
    pub fn label(&mut self, batch: Batch) -> Batch {
        if self.external.is_empty() {
            return batch;
        }
        let mut chunks = Vec::new();
        for chunk in batch.layout.chunks() {
            let labeled = self.cache.entry(chunk.id()).or_insert_with(|| labeled(chunk, &self.external));
            chunks.extend(labeled.iter().cloned());
        }
        Batch { layout: Arc::new(Layout::new(chunks)), ..batch }
    }

    /// Clears the cache.
    pub fn clear_cache(&mut self) {
        self.cache.clear();
    }
}

fn labeled(chunk: &Arc<Chunk>, external: &Labels) -> Vec<Arc<Chunk>> {
    let mut builder = LayoutBuilder::default();
    for series in chunk.iter() {
        let missing = external.iter().filter(|(name, _)| series.get(name).is_none());
        let mut labels: Vec<(&str, &str)> = series.iter().chain(missing).collect();
        labels.sort_unstable_by_key(|(name, _)| *name);
        if builder.push_with_metadata(labels.into_iter(), series.metadata()).is_err() {
            return vec![chunk.clone()]; // more labels than any receiver accepts
        }
    }
    builder.finish().chunks().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_external_labels_are_added_in_sorted_order() {
        let mut builder = LayoutBuilder::default();
        builder.push([("__name__", "a"), ("job", "own")].into_iter()).unwrap();
        builder.push([("__name__", "b")].into_iter()).unwrap();
        let batch = Batch::new(1, Arc::new(builder.finish()), 5, vec![1.0, 2.0]);
        let mut labeler = ExternalLabeler::new([("job", "external"), ("dc", "x")].into_iter().collect());
        let labeled = labeler.label(batch.clone());
        let text = |batch: &Batch| -> Vec<String> {
            let format_series = |series: model::SeriesRef<'_>| {
                series.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(",")
            };
            batch.layout.iter().map(format_series).collect()
        };
        assert_eq!(text(&labeled), ["__name__=a,dc=x,job=own", "__name__=b,dc=x,job=external"]);
        assert!(Arc::ptr_eq(&labeler.label(batch.clone()).layout.chunks()[0], &labeled.layout.chunks()[0]));
        assert_eq!(text(&ExternalLabeler::new(Labels::empty()).label(batch.clone())), text(&batch));
    }
}

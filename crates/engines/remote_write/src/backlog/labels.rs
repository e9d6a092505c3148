//! Applies the external labels of a departing endpoint to its backlog. The successor may have different
//! external labels, and the series must keep their identity.

use std::sync::Arc;

use hashbrown::HashMap;
use model::{Batch, Chunk, Labels, Layout, LayoutBuilder};

/// Adds external labels to batches and caches the result per chunk.
pub(super) struct Labeller {
    external: Labels,
    /// Labelled chunks by the ID of the original chunk. A nearly full chunk may become two.
    known: HashMap<u64, Vec<Arc<Chunk>>>,
}

impl Labeller {
    pub fn new(external: Labels) -> Self {
        Self { external, known: HashMap::new() }
    }

    /// Adds the external labels to each series. Existing labels take precedence.
    pub fn label(&mut self, batch: Batch) -> Batch {
        if self.external.is_empty() {
            return batch;
        }
        let mut chunks = Vec::new();
        for chunk in batch.layout.chunks() {
            let labelled = self.known.entry(chunk.id()).or_insert_with(|| labelled(chunk, &self.external));
            chunks.extend(labelled.iter().cloned());
        }
        Batch { layout: Arc::new(Layout::new(chunks)), ..batch }
    }

    /// Clears the cache.
    pub fn forget(&mut self) {
        self.known.clear();
    }
}

fn labelled(chunk: &Arc<Chunk>, external: &Labels) -> Vec<Arc<Chunk>> {
    let mut builder = LayoutBuilder::default();
    for series in chunk.iter() {
        let missing = external.iter().filter(|(name, _)| series.get(name).is_none());
        let mut labels: Vec<(&str, &str)> = series.iter().chain(missing).collect();
        labels.sort_unstable_by_key(|(name, _)| *name);
        if builder.push_with(labels.into_iter(), series.metadata()).is_err() {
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
        let mut labeller = Labeller::new([("job", "external"), ("dc", "x")].into_iter().collect());
        let labelled = labeller.label(batch.clone());
        let text = |batch: &Batch| -> Vec<String> {
            let of = |series: model::SeriesRef<'_>| {
                series.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(",")
            };
            batch.layout.iter().map(of).collect()
        };
        assert_eq!(text(&labelled), ["__name__=a,dc=x,job=own", "__name__=b,dc=x,job=external"]);
        assert!(Arc::ptr_eq(&labeller.label(batch.clone()).layout.chunks()[0], &labelled.layout.chunks()[0]));
        assert_eq!(text(&Labeller::new(Labels::empty()).label(batch.clone())), text(&batch));
    }
}

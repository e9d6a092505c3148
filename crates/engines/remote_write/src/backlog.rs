//! What changes in a batch that moves to another node with a backlog.

use std::sync::{Arc, Weak};

use delivery::MalformedRecord;
use hashbrown::HashMap;
use model::{Batch, Chunk, Labels, Layout, LayoutBuilder};
use parking_lot::Mutex;
use transfer::Adapter;

use crate::batch::{QueuedBatch, validate_batch};
use crate::endpoint::EndpointInput;

/// The [`Adapter`] of one endpoint.
pub(crate) struct BacklogAdapter {
    input: Arc<EndpointInput>,
    labeler: Mutex<ExternalLabeler>,
}

impl BacklogAdapter {
    pub fn new(input: Arc<EndpointInput>, external_labels: Labels) -> Self {
        Self { input, labeler: Mutex::new(ExternalLabeler::new(external_labels)) }
    }
}

impl Adapter<QueuedBatch> for BacklogAdapter {
    /// The other node may have different external labels, and the series must keep their identity. It assigns
    /// its own arrival time.
    fn prepare(&self, batches: &mut [QueuedBatch]) {
        let mut labeler = self.labeler.lock();
        labeler.forget_unused_chunks();

        for QueuedBatch(batch, envelope) in batches {
            *batch = labeler.label(batch.clone());
            envelope.arrival_time = None;
        }
    }

    fn admit(&self, batches: &mut [QueuedBatch]) -> Result<(), MalformedRecord> {
        for queued in batches {
            validate_batch(&queued.0).map_err(|_| MalformedRecord)?;
            self.input.record_arrival(queued);
        }
        Ok(())
    }

    fn count_shipped(&self, samples: u64) {
        self.input.metrics.backlog_shipped.inc_by(samples);
    }

    fn count_malformed(&self) {
        self.input.metrics.backlog_malformed.inc();
    }
}

/// Adds external labels to batches. Batches that shared a chunk still do, so that it is sent only once.
struct ExternalLabeler {
    external: Labels,
    /// By the ID of the original chunk.
    cache: HashMap<u64, LabeledChunk>,
}

struct LabeledChunk {
    original: Weak<Chunk>,
    /// A nearly full chunk may become two.
    parts: Vec<Arc<Chunk>>,
}

impl ExternalLabeler {
    fn new(external: Labels) -> Self {
        Self { external, cache: HashMap::new() }
    }

    /// Adds the external labels to each series. Existing labels take precedence.
    fn label(&mut self, batch: Batch) -> Batch {
        if self.external.is_empty() {
            return batch;
        }

        let mut chunks = Vec::new();
        for chunk in batch.layout.chunks() {
            let cached = self.cache.entry(chunk.id()).or_insert_with(|| LabeledChunk {
                original: Arc::downgrade(chunk),
                parts: labeled(chunk, &self.external),
            });
            chunks.extend(cached.parts.iter().cloned());
        }

        Batch { layout: Arc::new(Layout::new(chunks)), ..batch }
    }

    fn forget_unused_chunks(&mut self) {
        self.cache.retain(|_, cached| cached.original.strong_count() > 0);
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

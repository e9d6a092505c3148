//! What changes in a batch that moves to another node with a backlog.
//!
//! Its series must reach the receiver with the labels that this node would have sent. The recipient applies
//! its own external labels and write relabeling, unless the batch is marked as [`Labeling::Done`].

use std::sync::{Arc, Weak};

use delivery::{MalformedRecord, Payload as _};
use hashbrown::HashMap;
use model::{Batch, Chunk, Labels, LabelsBuilder, Layout, LayoutBuilder};
use parking_lot::Mutex;
use transfer::{Adapter, SettingsHash};

use crate::batch::{Labeling, QueuedBatch, validate_batch};
use crate::encode::OutgoingLabels;
use crate::endpoint::EndpointInput;
use crate::sender::Sender;

/// The [`Adapter`] of one endpoint.
pub(crate) struct BacklogAdapter {
    input: Arc<EndpointInput>,
    sender: Arc<Sender>,
    chunks: Mutex<LabeledChunks>,
}

impl BacklogAdapter {
    pub fn new(input: Arc<EndpointInput>, sender: Arc<Sender>) -> Self {
        Self { input, sender, chunks: Mutex::default() }
    }

    /// Adds the external labels, whose values may differ on the recipient.
    fn add_external_labels(&self, batch: &mut Batch) {
        let external = &self.sender.config.external_labels;

        if !external.is_empty() {
            self.chunks
                .lock()
                .replace(batch, &Change::ExternalLabels, |chunk| with_external(chunk, external));
        }
    }

    /// Gives the series the labels that this endpoint would send.
    fn finish_labeling(&self, QueuedBatch(batch, envelope): &mut QueuedBatch) {
        let outgoing = self.sender.encoders_for(envelope.tenant.as_deref()).v1.outgoing();
        let change = Change::AllLabels { tenant: envelope.tenant.clone() };

        self.chunks.lock().replace(batch, &change, |chunk| relabeled(chunk, outgoing));
        envelope.labeling = Labeling::Done;
    }
}

impl Adapter<QueuedBatch> for BacklogAdapter {
    fn settings(&self) -> Option<SettingsHash> {
        Some(self.sender.config.labeling)
    }

    fn prepare(&self, batches: &mut [QueuedBatch], recipient: Option<SettingsHash>) {
        self.chunks.lock().forget_unused();

        for queued in batches {
            // The recipient assigns its own, unless it determines the order.
            if !QueuedBatch::is_pushed(queued.0.source) {
                queued.1.arrival_time = None;
            }

            match (queued.1.labeling, recipient) {
                (Labeling::Pending, Some(_)) if recipient != self.settings() => self.finish_labeling(queued),
                (Labeling::Pending, _) => self.add_external_labels(&mut queued.0),
                (Labeling::Done, _) => {}
            }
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

/// How the labels of a chunk were changed.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Change {
    ExternalLabels,
    /// The tenant decides whether its label is removed.
    AllLabels {
        tenant: Option<Arc<str>>,
    },
}

/// The changed chunks, by the ID of the original. Batches that shared a chunk still do, so that it is sent
/// only once. An entry lasts as long as its original.
#[derive(Default)]
struct LabeledChunks(HashMap<(u64, Change), LabeledChunk>);

struct LabeledChunk {
    original: Weak<Chunk>,
    /// A nearly full chunk may become two.
    parts: Vec<Arc<Chunk>>,
}

impl LabeledChunks {
    /// Replaces each chunk of `batch` with the result of `apply`, which must keep its rows.
    fn replace(
        &mut self,
        batch: &mut Batch,
        change: &Change,
        apply: impl Fn(&Arc<Chunk>) -> Vec<Arc<Chunk>>,
    ) {
        let mut chunks = Vec::new();

        for chunk in batch.layout.chunks() {
            let entry = self.0.entry((chunk.id(), change.clone()));
            let labeled = entry
                .or_insert_with(|| LabeledChunk { original: Arc::downgrade(chunk), parts: apply(chunk) });

            chunks.extend(labeled.parts.iter().cloned());
        }

        batch.layout = Arc::new(Layout::new(chunks));
    }

    fn forget_unused(&mut self) {
        self.0.retain(|_, labeled| labeled.original.strong_count() > 0);
    }
}

/// Returns the series with their outgoing labels. A dropped series has none, so the recipient counts it.
fn relabeled(chunk: &Arc<Chunk>, outgoing: &OutgoingLabels) -> Vec<Arc<Chunk>> {
    let mut builder = LayoutBuilder::default();
    let mut labels = LabelsBuilder::default();

    for series in outgoing.relabel(chunk).parts().iter().flat_map(|part| part.iter()) {
        labels.clear();
        let is_sent = outgoing.labels(series, |name, value| _ = labels.set(name, value));

        let metadata = series.metadata().filter(|_| is_sent);
        if builder.push_with_metadata(labels.iter(), metadata).is_err() {
            return vec![chunk.clone()]; // more labels than any receiver accepts
        }
    }

    builder.finish().chunks().to_vec()
}

/// Adds the external labels to each series. Existing labels take precedence.
fn with_external(chunk: &Arc<Chunk>, external: &Labels) -> Vec<Arc<Chunk>> {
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
        let original = Batch::new(1, Arc::new(builder.finish()), 5, vec![1.0, 2.0]);

        let external: Labels = [("job", "external"), ("dc", "x")].into_iter().collect();
        let mut chunks = LabeledChunks::default();
        let mut batches = [original.clone(), original];
        for batch in &mut batches {
            chunks.replace(batch, &Change::ExternalLabels, |chunk| with_external(chunk, &external));
        }

        let series: Vec<Vec<_>> = batches[0].layout.iter().map(|series| series.iter().collect()).collect();
        assert_eq!(series[0], [("__name__", "a"), ("dc", "x"), ("job", "own")]);
        assert_eq!(series[1], [("__name__", "b"), ("dc", "x"), ("job", "external")]);
        assert!(Arc::ptr_eq(&batches[0].layout.chunks()[0], &batches[1].layout.chunks()[0]));
    }
}

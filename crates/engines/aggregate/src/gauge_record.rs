//! What the next process must know, even after a crash, so that a sum never includes both a gauge and its
//! aggregate: which targets have had their gauges replaced, and by which series.

use std::sync::Arc;

use model::source_state::SourceId;
use model::{Batch, LayoutBuilder, Slot, SlotPart};

use crate::codec::{Reader, Writer, decode_labels};

/// The inputs and results of the rules that write gauges under the names of their inputs.
///
/// Unlike a snapshot, it has no values, so an outdated copy can cause no more than needless markers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GaugeRecord {
    /// The encoded [`Coverage`](crate::coverage::Coverage) that has applied to `sources`.
    pub(crate) coverage: Vec<u8>,
    pub(crate) sources: Vec<SourceId>,
    pub(crate) results: Vec<RecordedResults>,
}

/// The series that one rule writes for one target or partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordedResults {
    /// The hash of the rule.
    pub(crate) rule: u64,
    pub(crate) source: SourceId,
    /// The encoded labels of each series.
    pub(crate) series: Vec<Arc<[u8]>>,
}

impl GaugeRecord {
    /// Returns the record of a process that has ended its results itself.
    #[must_use]
    pub fn without_results(self) -> Self {
        Self { results: Vec::new(), ..self }
    }

    /// Returns the number of result series.
    #[must_use]
    pub fn result_count(&self) -> usize {
        self.results.iter().map(|results| results.series.len()).sum()
    }

    /// Returns staleness markers at `time` for all results.
    #[must_use]
    pub fn markers(&self, time: i64) -> Vec<Batch> {
        self.results.iter().filter_map(|results| results.markers(time)).collect()
    }

    /// Returns the stored form.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Writer::versioned();
        out.bytes(&self.coverage);

        out.count(self.sources.len());
        self.sources.iter().for_each(|source| out.source(*source));

        for results in &self.results {
            out.fixed(results.rule);
            out.source(results.source);
            out.count(results.series.len());
            results.series.iter().for_each(|labels| out.bytes(labels));
        }
        out.0
    }

    /// Returns `None` if the bytes are malformed.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut input = Reader::versioned(bytes)?;
        let coverage = input.bytes()?.to_vec();
        let sources = (0..input.count()?).map(|_| input.source()).collect::<Option<_>>()?;

        let mut results = Vec::new();
        while !input.is_empty() {
            results.push(RecordedResults {
                rule: input.fixed()?,
                source: input.source()?,
                series: (0..input.count()?).map(|_| input.bytes().map(Arc::from)).collect::<Option<_>>()?,
            });
        }
        Some(Self { coverage, sources, results })
    }
}

impl RecordedResults {
    /// The markers have the source of the results, so that they follow those that are still queued.
    fn markers(&self, time: i64) -> Option<Batch> {
        let mut layout = LayoutBuilder::default();
        for labels in &self.series {
            layout.push(decode_labels(labels)?.into_iter()).ok()?;
        }

        let slot =
            Slot { start: time, replica: self.source.replica, part: SlotPart::Window, ..Slot::default() };
        let markers = Batch::markers(self.source.key, Arc::new(layout.finish()), time);
        Some(Batch { slot: Some(slot), live_layouts: Some(Arc::default()), ..markers })
    }
}

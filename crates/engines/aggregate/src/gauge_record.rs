//! What the next process must know, even after a crash, so that a sum never includes both a gauge and its
//! aggregate: which targets have had their gauges replaced, and by which series.

use std::sync::Arc;

use hashbrown::HashSet;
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
        // An appended entry can repeat series of the record.
        let mut marked = HashSet::new();
        self.results.iter().filter_map(|results| results.markers(time, &mut marked)).collect()
    }

    /// Returns the stored form.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Writer::versioned();
        out.bytes(&self.coverage);

        out.count(self.sources.len());
        self.sources.iter().for_each(|source| out.source(*source));

        self.results.iter().for_each(|results| results.encode(&mut out));
        out.0
    }

    /// Returns the results as separate records of about `piece_bytes` each.
    #[must_use]
    pub fn encode_results(&self, piece_bytes: usize) -> Vec<Vec<u8>> {
        let mut pieces: Vec<Writer> = Vec::new();

        for results in &self.results {
            if pieces.last().is_none_or(|piece| piece.0.len() >= piece_bytes) {
                pieces.push(Writer(Self::default().encode()));
            }
            if let Some(piece) = pieces.last_mut() {
                results.encode(piece);
            }
        }
        pieces.into_iter().map(|piece| piece.0).collect()
    }

    /// Returns `None` if the bytes are malformed. Ignores the last results if a crash has truncated them.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut input = Reader::versioned(bytes)?;
        let coverage = input.bytes()?.to_vec();
        let sources = (0..input.count()?).map(|_| input.source()).collect::<Option<_>>()?;

        let results = std::iter::from_fn(|| RecordedResults::decode(&mut input)).collect();
        Some(Self { coverage, sources, results })
    }
}

impl RecordedResults {
    pub(crate) fn encode(&self, out: &mut Writer) {
        out.fixed(self.rule);
        out.source(self.source);

        out.count(self.series.len());
        self.series.iter().for_each(|labels| out.bytes(labels));
    }

    fn decode(input: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            rule: input.fixed()?,
            source: input.source()?,
            series: (0..input.count()?).map(|_| input.bytes().map(Arc::from)).collect::<Option<_>>()?,
        })
    }

    /// Returns markers for the series that are not in `marked`, and adds them to it. The markers have the
    /// source of the results, so that they follow those that are still queued.
    fn markers<'a>(&'a self, time: i64, marked: &mut HashSet<&'a [u8]>) -> Option<Batch> {
        let mut layout = LayoutBuilder::default();
        for labels in &self.series {
            if marked.insert(labels) {
                layout.push(decode_labels(labels)?.into_iter()).ok()?;
            }
        }

        let slot =
            Slot { start: time, replica: self.source.replica, part: SlotPart::Window, ..Slot::default() };
        let markers = Batch::markers(self.source.key, Arc::new(layout.finish()), time);
        (!markers.is_empty()).then(|| Batch {
            slot: Some(slot),
            live_layouts: Some(Arc::default()),
            ..markers
        })
    }
}

//! Reads the list of aggregated gauges that 1.1.0 has stored, so that they end after its crash.

use std::sync::Arc;

use hashbrown::HashSet;
use model::source_state::SourceId;
use model::{Batch, LayoutBuilder, Slot, SlotPart};

use crate::codec::{Reader, decode_labels};

/// The inputs and results of the rules that write gauges under the names of their inputs.
///
/// Unlike a snapshot, it has no values, so an outdated copy can cause no more than needless markers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GaugeRecord {
    /// The encoded [`Coverage`](crate::coverage::Coverage) of the rules.
    pub(crate) coverage: Vec<u8>,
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
    /// Returns staleness markers at `time` for all results.
    #[must_use]
    pub fn markers(&self, time: i64) -> Vec<Batch> {
        // An appended entry can repeat series of the record.
        let mut marked = HashSet::new();
        self.results.iter().filter_map(|results| results.markers(time, &mut marked)).collect()
    }

    /// Returns `None` if the bytes are malformed. Ignores the last results if a crash has truncated them.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut input = Reader::versioned(bytes)?;
        let coverage = input.bytes()?.to_vec();
        for _ in 0..input.count()? {
            // The coverage is taken to apply to all targets.
            input.source()?;
        }

        let results = std::iter::from_fn(|| RecordedResults::decode(&mut input)).collect();
        Some(Self { coverage, results })
    }
}

impl RecordedResults {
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

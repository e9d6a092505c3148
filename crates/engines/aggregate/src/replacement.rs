//! Ends the series that an aggregate starts to replace. Without staleness markers, a sum would include both
//! for five minutes. But a marker for a series that was never sent creates it, which the rules must avoid.

use std::sync::Arc;

use hashbrown::HashMap;
use model::source_state::SourceId;
use model::{Batch, LayoutBuilder, SeriesRef, Slot};

use crate::coverage::Coverage;
use crate::retention;
use crate::rule::Rule;
use crate::rules::Rules;
use crate::series_type::BatchTypes;

/// A source whose scrapes pass through the aggregator.
struct KnownSource {
    /// The start of its latest slot.
    slot: i64,
    /// What was removed in that slot, and in the one before. `None` if that bypassed the aggregator.
    latest: Option<Arc<Coverage>>,
    previous: Option<Arc<Coverage>>,
    expires_at: i64,
}

impl KnownSource {
    fn new(latest: Option<Arc<Coverage>>, now: i64) -> Self {
        Self { slot: i64::MIN, latest, previous: None, expires_at: now + retention(0) }
    }
}

/// Tracks whether the previous scrape of a target was forwarded under other rules, or under none.
#[derive(Default)]
pub(crate) struct Replacement {
    sources: HashMap<SourceId, KnownSource>,
    /// The last coverage from another process. Most sources of a handover share it.
    inherited: Option<Arc<Coverage>>,
    /// Until this time, a source without state may come from 1.0.0, which hands over none for gauges.
    pub(crate) old_peers_until: i64,
}

impl Replacement {
    /// Records the encoded coverage of a source's last scrape in another process.
    pub(crate) fn inherit(&mut self, source: SourceId, encoded: &[u8], now: i64) {
        if self.inherited.as_ref().is_none_or(|known| known.encoded != encoded) {
            self.inherited = Some(Arc::new(Coverage::from_encoded(encoded.to_vec())));
        }
        self.sources.insert(source, KnownSource::new(self.inherited.clone(), now));
    }

    /// Forgets a source, and returns the coverage of its last scrape.
    pub(crate) fn remove(&mut self, source: SourceId) -> Option<Arc<Coverage>> {
        self.sources.remove(&source)?.latest
    }

    pub(crate) fn expire(&mut self, now: i64) {
        self.sources.retain(|_, source| source.expires_at > now);
    }

    /// Returns the markers for the series of a scrape that were forwarded before and no longer are.
    pub(crate) fn markers(&mut self, rules: &Rules, batch: &Batch, slot: Slot) -> Option<Batch> {
        let id = SourceId { key: batch.source, replica: slot.replica };
        let source = self.sources.entry(id).or_insert(KnownSource::new(None, slot.start));
        if std::mem::replace(&mut source.slot, slot.start) != slot.start {
            source.previous = source.latest.replace(rules.coverage.clone());
            source.expires_at = slot.start + retention(slot.interval);
        }

        let types = BatchTypes::new(batch);
        match &source.previous {
            Some(previous)
                if Arc::ptr_eq(previous, &rules.coverage) || previous.encoded == rules.coverage.encoded =>
            {
                None
            }
            Some(previous) => markers_for(batch, |series| {
                rules.replacing(series, &types).next().is_some() && !previous.covers(series)
            }),
            None if slot.previous_scrape.is_none() || slot.start <= self.old_peers_until => None,
            // This evidence is weaker, so only the series that would make a sum too high are marked.
            None => markers_for(batch, |series| rules.replacing(series, &types).any(Rule::replaces_gauges)),
        }
    }
}

fn markers_for(batch: &Batch, has_ended: impl Fn(SeriesRef<'_>) -> bool) -> Option<Batch> {
    let mut ended = LayoutBuilder::default();
    batch.layout.iter().filter(|series| has_ended(*series)).for_each(|series| ended.push_existing(series));

    let markers = Batch::markers(batch.source, Arc::new(ended.finish()), batch.timestamp);
    (!markers.is_empty()).then(|| Batch { slot: batch.slot, live_layouts: Some(Arc::default()), ..markers })
}

//! Ends the series that an aggregate starts to replace. Without staleness markers, a sum would include both
//! for five minutes. But a marker for a series that was never sent creates it, which the rules must avoid.

use std::sync::Arc;

use hashbrown::HashMap;
use model::source_state::SourceId;
use model::{Batch, LayoutBuilder, SeriesRef, Slot};

use crate::retention;
use crate::rule::Rule;
use crate::rules::Rules;
use crate::series_type::BatchTypes;

/// The last change of the series that the rules consume.
struct RuleChange {
    previous: Arc<Rules>,
    at: i64,
}

/// A source whose scrapes pass through the aggregator.
struct KnownSource {
    /// The first such slot, unless the previous owner had the aggregator too.
    first_slot: Option<i64>,
    expires_at: i64,
}

/// Tracks whether the previous scrape of a target was forwarded under other rules, or under none.
#[derive(Default)]
pub(crate) struct Replacement {
    last_change: Option<RuleChange>,
    sources: HashMap<SourceId, KnownSource>,
    /// Until this time, a source without state may come from 1.0.0, which hands over none for gauges.
    pub(crate) old_peers_until: i64,
}

impl Replacement {
    pub(crate) fn record_change(&mut self, previous: Arc<Rules>, at: i64) {
        self.last_change = Some(RuleChange { previous, at });
    }

    /// Records that the previous owner of a source had the aggregator.
    pub(crate) fn inherit(&mut self, source: SourceId, now: i64) {
        self.sources.insert(source, KnownSource { first_slot: None, expires_at: now + retention(0) });
    }

    /// Forgets a source, and returns whether it was known.
    pub(crate) fn remove(&mut self, source: SourceId) -> bool {
        self.sources.remove(&source).is_some()
    }

    pub(crate) fn expire(&mut self, now: i64) {
        self.sources.retain(|_, source| source.expires_at > now);
    }

    /// Returns the markers for the series of a scrape that were forwarded before and no longer are.
    pub(crate) fn markers(&mut self, rules: &Rules, batch: &Batch, slot: Slot) -> Option<Batch> {
        let id = SourceId { key: batch.source, replica: slot.replica };
        let source =
            self.sources.entry(id).or_insert(KnownSource { first_slot: Some(slot.start), expires_at: 0 });
        source.expires_at = slot.start + retention(slot.interval);

        let types = BatchTypes::new(batch);
        if source.first_slot == Some(slot.start)
            && slot.previous_scrape.is_some()
            && slot.start > self.old_peers_until
        {
            // This evidence is weaker, so only the series that would make a sum too high are marked.
            return markers_for(batch, |series| rules.replacing(series, &types).any(Rule::replaces_gauges));
        }

        let change = self.last_change.as_ref().filter(|change| slot.start - slot.interval <= change.at)?;
        markers_for(batch, |series| {
            rules.replacing(series, &types).next().is_some()
                && change.previous.replacing(series, &types).next().is_none()
        })
    }
}

fn markers_for(batch: &Batch, has_ended: impl Fn(SeriesRef<'_>) -> bool) -> Option<Batch> {
    let mut ended = LayoutBuilder::default();
    batch.layout.iter().filter(|series| has_ended(*series)).for_each(|series| ended.push_existing(series));

    let markers = Batch::markers(batch.source, Arc::new(ended.finish()), batch.timestamp);
    (!markers.is_empty()).then(|| Batch { slot: batch.slot, live_layouts: Some(Arc::default()), ..markers })
}

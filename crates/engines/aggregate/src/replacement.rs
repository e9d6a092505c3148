//! Ends the series that an aggregate starts to replace. Without staleness markers, a sum would include both
//! for five minutes. But a marker for a series that was never sent creates it, so there are none where the
//! previous scrape is known to have been replaced too.

use std::sync::Arc;

use hashbrown::HashMap;
use model::source_state::SourceId;
use model::{Batch, LayoutBuilder, SeriesRef, Slot, SlotPart};

use crate::coverage::Coverage;
use crate::rule::Rule;
use crate::rules::Rules;
use crate::series_type::BatchTypes;
use crate::{LOOKBACK, retention};

/// A source whose scrapes pass through the aggregator.
struct KnownSource {
    /// The start of its latest slot, or `None` before its first batch.
    slot: Option<i64>,
    /// Whether that slot has had more than the report of a failed scrape.
    has_body: bool,
    /// What was removed in that slot, and in the one before. `None` if that may have bypassed the aggregator.
    latest: Option<Arc<Coverage>>,
    previous: Option<Arc<Coverage>>,
    expires_at: i64,
}

impl KnownSource {
    fn new(latest: Option<Arc<Coverage>>, now: i64) -> Self {
        Self { slot: None, has_body: false, latest, previous: None, expires_at: now + retention(0) }
    }
}

/// Tracks whether the previous scrape of a target was forwarded under other rules, or under none.
#[derive(Default)]
pub(crate) struct Replacement {
    sources: HashMap<SourceId, KnownSource>,
    /// The last coverage from another process. Most sources of a handover share it.
    inherited: Option<Arc<Coverage>>,
    /// Until this time, queries can return series that were forwarded before the current rules applied.
    doubtful_until: i64,
}

impl Replacement {
    pub(crate) fn new(now: i64) -> Self {
        Self { doubtful_until: now + LOOKBACK, ..Self::default() }
    }

    /// Records that the rules replace other series from now on.
    pub(crate) fn change_coverage(&mut self, now: i64) {
        self.doubtful_until = now + LOOKBACK;
    }

    /// Records that the previous process has replaced the same series.
    pub(crate) fn continue_previous_process(&mut self) {
        self.doubtful_until = 0;
    }

    /// Records the encoded coverage of a source's last scrape in another process.
    pub(crate) fn inherit(&mut self, source: SourceId, encoded: &[u8], now: i64) {
        if self.inherited.as_ref().is_none_or(|known| known.encoded != encoded) {
            self.inherited = Some(Arc::new(Coverage::from_encoded(encoded.to_vec())));
        }
        self.sources.insert(source, KnownSource::new(self.inherited.clone(), now));
    }

    /// Whether this aggregator or one that has handed the source over has had its previous scrape.
    pub(crate) fn has_had(&self, source: SourceId) -> bool {
        self.sources.contains_key(&source)
    }

    /// Forgets a source, and returns the coverage of its last scrape.
    pub(crate) fn remove(&mut self, source: SourceId) -> Option<Arc<Coverage>> {
        self.sources.remove(&source)?.latest
    }

    pub(crate) fn expire(&mut self, now: i64) {
        self.sources.retain(|_, source| source.expires_at > now);

        // The clock may have been set back.
        self.doubtful_until = self.doubtful_until.min(now + LOOKBACK);
    }

    /// Returns the markers for the series of a scrape that may have been forwarded before and no longer are.
    pub(crate) fn markers(&mut self, rules: &Rules, batch: &Batch, slot: Slot) -> Option<Batch> {
        let previous = self.advance(SourceId { key: batch.source, replica: slot.replica }, slot, rules);
        let types = BatchTypes::new(batch);

        match &previous {
            Some(previous)
                if Arc::ptr_eq(previous, &rules.coverage) || previous.encoded == rules.coverage.encoded =>
            {
                None
            }
            Some(previous) => markers_for(batch, |series| {
                rules.replacing(series, &types).next().is_some() && !previous.covers(series)
            }),
            // This is only a possibility, so only the series that would make a sum too high are marked.
            None => markers_for(batch, |series| rules.replacing(series, &types).any(Rule::replaces_gauges)),
        }
    }

    /// Like [`Replacement::markers`], for a pushed batch. `is_new` is whether a rule has not had a series.
    pub(crate) fn pushed_markers(
        &self,
        rules: &Rules,
        batch: &Batch,
        now: i64,
        is_new: impl Fn(&Rule, SeriesRef<'_>) -> bool,
    ) -> Option<Batch> {
        if now >= self.doubtful_until || !rules.rules.iter().any(|rule| rule.replaces_gauges()) {
            return None;
        }

        let types = BatchTypes::new(batch);
        let markers = markers_for(batch, |series| {
            let mut replacing = rules.replacing(series, &types);
            replacing.any(|rule| rule.replaces_gauges() && rule.accepts_pushed() && is_new(rule, series))
        });
        markers.map(|markers| Batch { timestamp: now, ..markers })
    }

    /// Records a batch of a source, and returns the coverage of its previous scrape, if that is known.
    fn advance(&mut self, id: SourceId, slot: Slot, rules: &Rules) -> Option<Arc<Coverage>> {
        let is_doubtful = slot.start < self.doubtful_until;

        let source = self.sources.entry(id).or_insert_with(|| {
            let may_have_bypassed = slot.previous_scrape.is_some() || is_doubtful;

            KnownSource::new((!may_have_bypassed).then(|| rules.coverage.clone()), slot.start)
        });

        if source.slot.replace(slot.start) != Some(slot.start) {
            source.previous = source.latest.replace(rules.coverage.clone());
            source.has_body = false;
            source.expires_at = slot.start + retention(slot.interval);
        }

        if slot.part != SlotPart::Report {
            source.has_body = true;
        } else if !source.has_body && source.previous.is_none() && is_doubtful {
            // A failed scrape does not end the series of a previous process, so the next one must.
            source.latest = None;
        }
        source.previous.clone()
    }
}

fn markers_for(batch: &Batch, has_ended: impl Fn(SeriesRef<'_>) -> bool) -> Option<Batch> {
    let mut ended = LayoutBuilder::default();
    batch.layout.iter().filter(|series| has_ended(*series)).for_each(|series| ended.push_existing(series));

    let markers = Batch::markers(batch.source, Arc::new(ended.finish()), batch.timestamp);
    (!markers.is_empty()).then(|| Batch { slot: batch.slot, live_layouts: Some(Arc::default()), ..markers })
}

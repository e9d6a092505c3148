//! Ends the gauges of a crashed peer, which may return without its record and without their rule.
//!
//! Their new owner knows only the series that it has written. The others are known from a copy of the peer's
//! [`GaugeRecord`], and from the groups that this node's targets add to.

use std::collections::BTreeMap;
use std::sync::Arc;

use hashbrown::HashSet;
use model::source_state::SourceId;

use super::{Aggregator, RuleState};
use crate::LOOKBACK;
use crate::gauge_record::{GaugeRecord, RecordedResults};
use crate::rule::{Kind, Rule};
use crate::rules::Rules;

/// Results of a crashed peer.
pub(super) struct LostResults {
    results: RecordedResults,
    lost_at: i64,
}

impl Aggregator {
    /// Takes the record of a peer that has just crashed, or that of this node before it discards its
    /// partitions. Only the latest results of each target and partition are kept.
    pub fn inherit_gauges(&mut self, record: GaugeRecord, now: i64) {
        let sources: HashSet<SourceId> = record.results.iter().map(|results| results.source).collect();
        self.lost_results.retain(|lost| lost.lost_at == now || !sources.contains(&lost.results.source));

        let lost = record.results.into_iter().map(|results| LostResults { results, lost_at: now });
        self.lost_results.extend(lost);
    }

    /// Removes the inherited results that queries no longer return.
    pub(super) fn expire_lost_results(&mut self, now: i64) {
        self.lost_results.retain(|lost| (now - lost.lost_at).abs() < LOOKBACK);
    }

    /// Ends the inherited results of rules without interval, unless this node has taken over their target.
    /// For a cluster in which another node may lack such a rule. The next tick returns the markers.
    pub fn end_gauges_of_lost_targets(&mut self, now: i64) {
        let mut ended = GaugeRecord::default();

        for RuleState { rule, first, .. } in
            self.states.iter().filter(|state| state.rule.kind == Kind::Scrape)
        {
            let of_rule = self.lost_results.extract_if(.., |lost| lost.results.rule == rule.id.hash);
            let results = of_rule.map(|lost| lost.results);

            ended.results.extend(results.filter(|results| !first.has_source(results.source)));
        }

        self.markers.extend(ended.markers(now));
    }

    /// Ends the gauges of crashed peers that the new rules no longer produce. The states must still be those
    /// of the previous rules. The next tick returns the markers.
    pub(super) fn end_gauges_of_lost_owners(&mut self, now: i64) {
        let mut ended = GaugeRecord::default();

        for state in self.states.iter().filter(|state| state.rule.replaces_gauges()) {
            let rule = &state.rule;
            if matches!(rule.kind, Kind::Window(_)) {
                ended.results.extend(self.ended_orphans(state, now));
            }

            for lost in self.lost_results.iter_mut().filter(|lost| lost.results.rule == rule.id.hash) {
                let series =
                    lost.results.series.extract_if(.., |labels| has_ended(labels, rule, &self.rules));
                let series = series.collect();

                ended.results.push(RecordedResults { series, ..lost.results });
            }
        }

        self.markers.extend(ended.markers(now));
    }

    /// Returns the groups of this node's targets that have ended, in partitions whose owner has crashed.
    fn ended_orphans(&self, state: &RuleState, now: i64) -> Vec<RecordedResults> {
        let orphaned = self.attendance.orphaned_since(now - LOOKBACK);
        let mut ended: BTreeMap<usize, Vec<Arc<[u8]>>> = orphaned.map(|index| (index, Vec::new())).collect();

        for group in state.first.table.iter() {
            if let Some(series) = ended.get_mut(&group.partition())
                && has_ended(&group.labels, &state.rule, &self.rules)
            {
                series.push(group.labels.clone());
            }
        }

        let results = ended.into_iter().map(|(index, series)| RecordedResults {
            rule: state.rule.id.hash,
            source: SourceId { key: self.keys[index], replica: 0 },
            series,
        });
        results.collect()
    }
}

/// Whether none of the `current` rules continues the group of `previous` with these encoded labels.
fn has_ended(labels: &[u8], previous: &Rule, current: &Rules) -> bool {
    let mut successors = current.rules.iter().filter(|rule| rule.id.output == previous.id.output);
    !successors.any(|successor| successor.may_produce(labels))
}

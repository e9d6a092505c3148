//! Ends the gauges that have the names of their inputs, where the next process or owner may forward those.

use model::Batch;
use model::source_state::SourceId;

use super::{Aggregator, RuleState};
use crate::gauge_record::{GaugeRecord, RecordedResults};
use crate::partition::Emit;
use crate::rule::Kind;

impl Aggregator {
    /// Returns staleness markers for the gauges that have the names of their inputs. For a node that stops
    /// without a successor: the next process may forward the inputs, and a sum would then include both.
    pub fn interrupt_gauges(&mut self, now: i64) -> Vec<Batch> {
        let mut markers = Vec::new();

        for RuleState { rule, first, partitions, .. } in &mut self.states {
            if !rule.replaces_gauges() {
                continue;
            }

            for source in Vec::from_iter(first.sources()) {
                markers.extend(first.interrupt(rule, source, now));
            }
            for (index, partition) in partitions {
                let emit = Emit { rule, source: self.keys[*index], settings: self.settings };
                markers.extend(partition.interrupt(&emit));
            }
        }
        markers
    }

    /// Like [`Aggregator::interrupt_gauges`], for a source whose next owner may lack its rules without
    /// interval. The next tick returns the markers.
    pub fn interrupt_gauges_of(&mut self, source: SourceId, now: i64) {
        for state in self.states.iter_mut().filter(|state| state.rule.replaces_gauges()) {
            self.markers.extend(state.first.interrupt(&state.rule, source, now));
        }
    }

    /// Returns a description of the series that the rules replace, for the next process.
    #[must_use]
    pub fn coverage(&self) -> &[u8] {
        &self.rules.coverage.encoded
    }

    /// Takes the [`Aggregator::coverage`] of the previous process. If it is the same, the replaced gauges
    /// need no staleness markers, which would create their series in the database.
    pub fn recall_coverage(&mut self, previous: &[u8]) {
        if previous == self.coverage() {
            self.replacement.continue_previous_process();
        }
    }

    /// Continues from the record of the previous process, and returns staleness markers for its results.
    pub fn recall_gauges(&mut self, mut record: GaugeRecord, now: i64) -> Vec<Batch> {
        self.recall_coverage(&record.coverage);

        record.results.retain(|results| !self.peers_may_continue(results));
        record.markers(now)
    }

    /// Whether the rule of the results is unchanged, and their partition or target can move to another node.
    fn peers_may_continue(&self, results: &RecordedResults) -> bool {
        let Some(rule) = self.rules.rules.iter().find(|rule| rule.id.hash == results.rule) else {
            return false;
        };

        self.settings.is_clustered || self.settings.has_cluster && rule.kind == Kind::Scrape
    }
}

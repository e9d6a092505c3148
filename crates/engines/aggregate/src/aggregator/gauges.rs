//! Ends the gauges that have the names of their inputs, where the next process or owner may forward those.

use model::Batch;
use model::source_state::SourceId;

use super::{Aggregator, RuleState};
use crate::codec::Writer;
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

    /// Returns what the next process needs to end these gauges after a crash, or `None` if no rule has any.
    #[must_use]
    pub fn gauge_record(&self) -> Option<GaugeRecord> {
        let mut states = self.states.iter().filter(|state| state.rule.replaces_gauges()).peekable();
        states.peek()?;

        let mut results = Vec::new();
        for RuleState { rule, first, partitions, .. } in states {
            let of_partitions = partitions.iter().map(|(index, partition)| {
                (SourceId { key: self.keys[*index], replica: 0 }, &partition.output)
            });

            for (source, output) in
                first.outputs().chain(of_partitions).filter(|(_, output)| output.count() > 0)
            {
                results.push(RecordedResults {
                    rule: rule.id.hash,
                    source,
                    series: output.labels().cloned().collect(),
                });
            }
        }

        Some(GaugeRecord {
            coverage: self.rules.coverage.encoded.clone(),
            sources: self.replacement.replaced().collect(),
            results,
        })
    }

    /// Returns the gauges that a target or partition has gained since the last call, in a form that can be
    /// appended to an encoded [`GaugeRecord`]. The caller must store them before it forwards their samples.
    pub fn take_unrecorded_gauges(&mut self, source: SourceId) -> Vec<u8> {
        let mut out = Writer::default();

        for state in self.states.iter_mut().filter(|state| state.rule.replaces_gauges()) {
            let index = self.keys.iter().position(|key| *key == source.key);
            let partition = index.and_then(|index| state.partitions.get_mut(&index));

            for output in state.first.outputs_of(source).chain(partition.map(|held| &mut held.output)) {
                let series = output.take_unrecorded();
                if !series.is_empty() {
                    RecordedResults { rule: state.rule.id.hash, source, series }.encode(&mut out);
                }
            }
        }
        out.0
    }

    /// Continues from the record of the previous process, and returns staleness markers for its results.
    pub fn recall_gauges(&mut self, mut record: GaugeRecord, now: i64) -> Vec<Batch> {
        if record.coverage == self.rules.coverage.encoded {
            self.replacement.recall(&record.sources);
        }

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

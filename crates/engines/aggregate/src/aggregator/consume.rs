//! Passes each batch to the first stage of each rule.

use std::cell::Cell;
use std::sync::Arc;

use model::source_state::SourceId;
use model::{Batch, Slot, SlotPart};
use xxhash_rust::xxh3::xxh3_64;

use super::{Aggregator, RuleState, count_samples};
use crate::admission::GroupLimiter;
use crate::input::Input;
use crate::member::Observer;
use crate::rule::{Kind, Rule};
use crate::stats::{Problem, RuleReport};

/// The number of plan caches for pushed samples. Their sources are connections, which are unbounded.
const PUSHED_SOURCES: u64 = 256;
/// The age above which a scrape forwards samples in a separate batch.
const OLD_SAMPLE_AGE: i64 = 3_600_000;

impl Aggregator {
    /// Applies the rules to a batch, and returns the outputs that need no second stage. The caller must also
    /// forward [`Rules::remainder`](crate::Rules::remainder).
    pub fn consume(&mut self, batch: &Batch, now: i64) -> Vec<Batch> {
        // As in vmagent, pushed samples belong to the window in which they arrive.
        let slot = batch.slot.unwrap_or(Slot { start: now, ..Slot::default() });
        // The zeros at start times would be mistaken for resets.
        if batch.is_empty() || batch.is_exemplars_only() || slot.part == SlotPart::StartZeros {
            return Vec::new();
        }

        self.has_input = true;
        self.record_scrape(batch, slot);
        self.rivals.record_scrape(slot);
        let mut outputs = Vec::from_iter(self.end_replaced_series(batch, now));

        let used: usize = self.states.iter().map(|state| state.first.bytes()).sum();
        let free_bytes = Cell::new(self.group_memory.saturating_sub(used));
        for index in 0..self.states.len() {
            let written = self.apply_rule(index, batch, slot, &free_bytes);
            self.states[index].report.written += count_samples(&written);
            outputs.extend(written);
        }
        outputs
    }

    /// Returns staleness markers for the series of a batch that were forwarded until now.
    fn end_replaced_series(&mut self, batch: &Batch, now: i64) -> Option<Batch> {
        if let Some(slot) = batch.slot {
            return self.replacement.markers(&self.rules, batch, slot);
        }

        self.replacement.pushed_markers(&self.rules, batch, now, |rule, series| {
            let mut states = self.states.iter().filter(|state| state.rule.id == rule.id);
            !states.any(|state| state.first.has_pushed(series.stable_hash()))
        })
    }

    /// Returns the observer for a target that has none yet, or for pushed series.
    fn new_observer(&self, batch: &Batch) -> Observer {
        let parts = match batch.slot {
            // The previous observer of the target may have moved to a node that still scrapes it.
            Some(slot) if slot.is_assigned && self.settings.is_clustered => {
                [self.sender, self.exported_sources, batch.source, slot.target]
            }
            // These stay on their node, and continue in its next process.
            Some(slot) => [self.node, 0, batch.source, slot.target],
            None => [self.node, 0, 0, 0],
        };
        Observer::from_hash(xxh3_64(parts.map(u64::to_le_bytes).as_flattened()))
    }

    fn apply_rule(
        &mut self,
        index: usize,
        batch: &Batch,
        slot: Slot,
        free_bytes: &Cell<usize>,
    ) -> Vec<Batch> {
        let source = match batch.slot {
            Some(slot) => SourceId { key: batch.source, replica: slot.replica },
            None => SourceId { key: batch.source % PUSHED_SOURCES, replica: u32::MAX },
        };
        let rival = self.rival_for(&self.states[index], source, batch);
        let new_observer = self.new_observer(batch);

        let (before, rest) = self.states.split_at_mut(index);
        let Some((RuleState { rule, first, report, .. }, after)) = rest.split_first_mut() else {
            return Vec::new();
        };
        let rule: &Rule = rule;
        let earlier = &self.rules.rules[..index];

        let is_taken = |hash: u64| {
            let mut others =
                before.iter().chain(after.iter()).filter(|other| !other.rule.shares_windows(rule));
            others.any(|other| other.rule.shares_output(rule) && other.first.table.contains(hash))
        };
        let admission = GroupLimiter::new(self.settings.max_groups, free_bytes);

        let keeps_nan = !rule.has_only_counters();
        let input = Input {
            batch,
            slot,
            rule,
            admission,
            is_taken: &is_taken,
            first_values: self.first_values,
            new_observer,
            isolated: &self.isolated,
            keeps_nan,
            pause: &self.pauses.last,
        };

        let matched_before = report.matched;
        let mut outputs = Vec::new();
        match rule.kind {
            _ if batch.slot.is_none() && !rule.accepts_pushed() => {
                skip(&input, earlier, Problem::Pushed, report)
            }
            // A scrape has one output, which is computed from its current samples.
            Kind::Scrape if is_old(batch) => skip(&input, earlier, Problem::OldTimestamp, report),
            Kind::Scrape => {
                match rival {
                    Some(problem) => skip(&input, earlier, problem, report),
                    None => outputs = first.aggregate_scrape(source, &input, report),
                }
                self.needs_peers |= rule.has_scrape_total() && slot.is_assigned;
            }
            // Only the markers of a scrape list its live series, so these end the target.
            Kind::Window(_) if batch.has_only_markers() && batch.live_layouts.is_none() => {
                first.end_target(source, slot)
            }
            // Further replicas would count each sample again.
            Kind::Window(_) if batch.has_only_markers() || slot.replica > 0 => {}
            Kind::Window(_) if self.participation.is_excluded() => {
                skip(&input, earlier, Problem::Undelivered, report)
            }
            Kind::Window(interval) => {
                first.add(source, &input, interval, report);

                let is_divided = batch.slot.is_none_or(|slot| slot.is_assigned);
                self.needs_peers |=
                    report.matched > matched_before && (is_divided || !rule.keeps_label("instance"));
            }
            Kind::Downsample(interval) => {
                if let Some(selected) = rule.select(batch, earlier) {
                    outputs.extend(first.target(source, &input).downsample(&input, selected, interval));
                    report.matched += count_samples(&outputs);
                }
            }
        }

        if let Kind::Window(interval) | Kind::Downsample(interval) = rule.kind
            && interval < slot.interval
        {
            report.count(Problem::ShortInterval, report.matched - matched_before);
        }
        outputs
    }
}

/// Counts the matching samples of a batch that a rule cannot use.
fn skip(input: &Input<'_>, earlier: &[Arc<Rule>], problem: Problem, report: &mut RuleReport) {
    let matched = input.rule.select(input.batch, earlier).map_or(0, |selected| selected.len() as u64);
    report.matched += matched;
    report.count(problem, matched);
}

/// Returns whether a batch holds the samples of a scrape that are too old to be forwarded with the others.
fn is_old(batch: &Batch) -> bool {
    let cutoff = batch.timestamp.saturating_sub(OLD_SAMPLE_AGE);
    batch.timestamps.as_deref().is_some_and(|all| all.iter().all(|time| *time < cutoff))
}

//! Determines which windows lack samples or increases because the process or the component has just started.

use model::source_state::SourceId;
use model::{Batch, Slot};

use super::{Aggregator, RuleState};
use crate::LOOKBACK;
use crate::output::Start;

/// The time after a restart in which senders push two samples of each series, at an interval of up to 1 min.
const PUSH_RESUMPTION_TIME: i64 = 120_000;
/// The longest time between two ticks.
const MAX_TICK_INTERVAL: i64 = 1000;

/// What the scrapes since the start show about the windows that lack targets.
#[derive(Clone, Copy)]
pub(super) struct FirstScrapes {
    time: i64,
    longest_interval: i64,
}

impl Aggregator {
    /// Returns the longest scrape interval that is known.
    pub(super) fn scrape_interval(&self) -> i64 {
        self.first_scrapes.map_or(LOOKBACK, |first| first.longest_interval)
    }

    /// Marks the windows that were open at a clean stop. The state must just have been restored.
    pub(super) fn resume_windows(&mut self, now: i64) {
        self.is_restored = true;

        for RuleState { rule, first, partitions, .. } in &mut self.states {
            let last_windows = partitions.values().filter_map(|partition| partition.output.last_open());
            let interrupted = last_windows.max().unwrap_or(0);
            self.last_stored_window = self.last_stored_window.max(interrupted);
            let start = if first.sources().next().is_some() { Start::Restored } else { Start::Empty };

            for partition in partitions.values_mut() {
                partition.record_restart(interrupted, start, now);

                // Pushed increases count later than they occur, so some series have filled further windows.
                if rule.has_counters() && rule.accepts_pushed() {
                    partition
                        .record_interruption(partition.output.written + self.settings.delay..interrupted);
                }
            }
        }
    }

    /// Extends the interruption of a restart while a pushed counter has had no second sample.
    pub(super) fn await_pushed_baselines(&mut self, now: i64) {
        let has_predecessor = self.is_restored || self.predecessor_lost_until > 0;
        if !has_predecessor || now - self.started_at > PUSH_RESUMPTION_TIME {
            return;
        }

        for RuleState { rule, first, partitions, .. } in &mut self.states {
            if rule.has_increase() && first.awaits_second_push() {
                for partition in partitions.values_mut() {
                    partition.record_interruption(self.started_at..now + MAX_TICK_INTERVAL);
                }
            }
        }
    }

    /// Omits the windows that end before each target can have had its first scrape. Discovery can take long.
    pub(super) fn record_scrape(&mut self, batch: &Batch, slot: Slot) {
        let longest_interval = self.first_scrapes.map_or(0, |first| first.longest_interval);
        if slot.interval <= longest_interval {
            return;
        }

        if self.first_scrapes.is_none() && self.has_bypassed(batch, slot) {
            for state in &mut self.states {
                state.agreed_since = state.agreed_since.max(self.started_at);
            }
        }

        let time = self.first_scrapes.map_or(slot.start, |first| first.time);
        self.first_scrapes = Some(FirstScrapes { time, longest_interval: slot.interval });

        // Without peers that take over, the gap after a crash lasts until the targets are discovered again.
        if self.predecessor_lost_until > 0 && self.peers.is_empty() {
            self.predecessor_lost_until = self.predecessor_lost_until.max(time);
        }

        for partition in self.states.iter_mut().flat_map(|state| state.partitions.values_mut()) {
            partition.record_first_scrape(time, slot.interval);
            partition.record_own_loss(self.predecessor_lost_until);
        }
    }

    /// Whether no aggregator has had the previous scrape of a target, as when a reload adds the component.
    fn has_bypassed(&self, batch: &Batch, slot: Slot) -> bool {
        let source = SourceId { key: batch.source, replica: slot.replica };
        slot.previous_scrape.is_some() && !self.replacement.has_had(source)
    }
}

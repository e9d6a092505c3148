//! The aggregator of one node: both stages of all rules.

mod exchange;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::source_state::SourceId;
use model::{Batch, Slot};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::first_stage::FirstStage;
use crate::group_table::Admission;
use crate::outbox::Outbox;
use crate::partition::Partition;
use crate::rule::{Kind, Rule, Rules};
use crate::stats::{Problem, RuleReport};
use crate::target::{self, Input};
use crate::{MIN_RETENTION, PARTITIONS, window_end};

/// How often unused state is removed.
const EXPIRY_INTERVAL: i64 = 60_000;
/// The number of plan caches for pushed samples. Their sources are connections, which are unbounded.
const PUSHED_SOURCES: u64 = 256;
/// The age above which a scrape forwards samples in a separate batch.
const OLD_SAMPLE_AGE: i64 = 3_600_000;

/// The settings that apply to all rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The time between the end of a window and its output, in milliseconds. At most 10 minutes.
    pub delay: i64,
    /// The maximum number of groups of a rule in each stage on this node.
    pub max_groups: usize,
    /// The maximum size of the partials that wait for their window to be written.
    pub max_pending_bytes: usize,
    /// Whether the partitions are distributed across the nodes of a cluster.
    pub is_clustered: bool,
}

/// The state of one rule.
struct RuleState {
    rule: Arc<Rule>,
    first: FirstStage,
    /// One for each partition.
    outboxes: Vec<Outbox>,
    /// The partitions that this node holds, if the rule has a second stage.
    partitions: BTreeMap<usize, Partition>,
    report: RuleReport,
}

impl RuleState {
    fn partition_groups(&self) -> usize {
        self.partitions.values().map(|partition| partition.output.count()).sum()
    }

    /// Returns staleness markers for all outputs.
    fn end(&mut self, keys: &[u64]) -> Vec<Batch> {
        let mut batches = self.first.end(&self.rule);
        for (index, partition) in &mut self.partitions {
            batches.extend(partition.output.end(&self.rule, keys[*index]));
        }
        batches
    }
}

/// Aggregates the samples of one node, and writes the groups of the partitions that the node holds.
pub struct Aggregator {
    rules: Arc<Rules>,
    settings: Settings,
    /// In the order of the rules.
    states: Vec<RuleState>,
    keys: Vec<u64>,
    held: BTreeSet<usize>,
    /// The peer that holds each partition of another node, if known.
    routes: BTreeMap<usize, String>,
    sender: u64,
    sequence: u64,
    /// See [`Input::uncounted_after`].
    uncounted_after: Option<i64>,
    has_memory: bool,
    next_expiry: i64,
    /// The slot of the last [`Aggregator::evaluate`].
    evaluated: i64,
}

impl Aggregator {
    /// Creates an aggregator that holds no partitions. `name` must be equal on all nodes, and `sender` must
    /// be unique among all aggregators that ever run under that name.
    #[must_use]
    pub fn new(name: &str, sender: u64, rules: Rules, settings: Settings, now: i64) -> Self {
        let mut aggregator = Self {
            rules: Arc::new(rules),
            settings,
            states: Vec::new(),
            keys: (0..PARTITIONS as u64).map(|index| xxh3_64_with_seed(name.as_bytes(), index)).collect(),
            held: BTreeSet::new(),
            routes: BTreeMap::new(),
            sender,
            sequence: 0,
            uncounted_after: Some(now),
            has_memory: true,
            next_expiry: now + EXPIRY_INTERVAL,
            evaluated: now,
        };
        aggregator.states =
            aggregator.rules.rules.iter().map(|rule| aggregator.new_state(rule, now)).collect();
        aggregator
    }

    fn new_state(&self, rule: &Arc<Rule>, now: i64) -> RuleState {
        let mut partitions = BTreeMap::new();
        if let Kind::Window(interval) = rule.kind {
            let new_partition = |index: &usize| (*index, Partition::new(interval, now, self.settings.delay));
            partitions.extend(self.held.iter().map(new_partition));
        }
        RuleState {
            rule: rule.clone(),
            first: FirstStage::default(),
            outboxes: std::iter::repeat_with(Outbox::default).take(PARTITIONS).collect(),
            partitions,
            report: RuleReport::default(),
        }
    }

    /// Replaces the rules and settings. Unchanged rules keep their state. Returns staleness markers for the
    /// outputs of the other rules.
    pub fn configure(&mut self, rules: Rules, settings: Settings, now: i64) -> Vec<Batch> {
        let mut previous = std::mem::take(&mut self.states);
        (self.rules, self.settings) = (Arc::new(rules), settings);
        let mut states = Vec::new();
        for rule in &self.rules.rules {
            states.push(match previous.iter().position(|state| state.rule.hash == rule.hash) {
                Some(position) => RuleState { rule: rule.clone(), ..previous.swap_remove(position) },
                None => self.new_state(rule, now),
            });
        }
        self.states = states;
        if !previous.is_empty() {
            // A replaced rule may have counted the same samples into the same output.
            self.record_change(now);
        }
        previous.iter_mut().flat_map(|state| state.end(&self.keys)).collect()
    }

    /// Returns the current rules.
    #[must_use]
    pub fn rules(&self) -> Arc<Rules> {
        self.rules.clone()
    }

    /// Returns the key of each partition. It is the same on all nodes, and is the source of its batches.
    #[must_use]
    pub fn keys(&self) -> &[u64] {
        &self.keys
    }

    /// Records that the members of the cluster have changed. Another node may have counted the counters that
    /// started before.
    pub fn record_change(&mut self, now: i64) {
        self.uncounted_after = Some(now);
    }

    /// Sets whether there is memory for new groups.
    pub fn set_has_memory(&mut self, has_memory: bool) {
        self.has_memory = has_memory;
    }

    fn admission(&self) -> Admission {
        Admission::new(self.settings.max_groups, self.has_memory)
    }

    /// Applies the rules to a batch, and returns the outputs that need no second stage. The caller must also
    /// forward [`Rules::remainder`].
    pub fn consume(&mut self, batch: &Batch, now: i64) -> Vec<Batch> {
        let mut outputs = Vec::new();
        // The zeros at start times would be mistaken for resets.
        let is_start_zeros = batch.slot.is_some_and(|slot| slot.is_start_zeros);
        if batch.is_empty() || batch.is_exemplars_only() || is_start_zeros {
            return outputs;
        }
        let (is_report, is_markers) = (target::is_report(batch), target::is_markers(batch));
        // As in vmagent, pushed samples belong to the window in which they arrive.
        let slot = batch.slot.unwrap_or(Slot { start: now, ..Slot::default() });
        let source = match batch.slot {
            Some(slot) => SourceId { key: batch.source, replica: slot.replica },
            None => SourceId { key: batch.source % PUSHED_SOURCES, replica: u32::MAX },
        };
        let admission = self.admission();
        for index in 0..self.states.len() {
            let (before, rest) = self.states.split_at_mut(index);
            let Some((state, after)) = rest.split_first_mut() else { break };
            let RuleState { rule, first, report, .. } = state;
            let rule: &Rule = rule;
            let earlier = &self.rules.rules[..index];
            let is_taken = |hash: u64| {
                let mut others = before.iter().chain(after.iter());
                others.any(|other| other.rule.shares_output(rule) && other.first.table.contains(hash))
            };
            let uncounted_after = self.uncounted_after;
            let input =
                Input { batch, slot, is_report, rule, admission, is_taken: &is_taken, uncounted_after };
            let (matched_before, first_output) = (report.matched, outputs.len());
            match rule.kind {
                _ if batch.slot.is_none() && !rule.accepts_pushed() => {
                    let matched = rule.select(batch, earlier).map_or(0, |selected| selected.len() as u64);
                    report.matched += matched;
                    report.count(Problem::Pushed, matched);
                }
                // A scrape has one output, which is computed from its current samples.
                Kind::Scrape if is_old(batch) => {
                    let matched = rule.select(batch, earlier).map_or(0, |selected| selected.len() as u64);
                    report.matched += matched;
                    report.count(Problem::OldTimestamp, matched);
                }
                Kind::Scrape => outputs.extend(first.aggregate_scrape(source, &input, report)),
                // Further replicas would count each sample again.
                Kind::Window(_) if is_markers || slot.replica > 0 => {}
                Kind::Window(interval) => {
                    first.add(source, &input, interval, report);
                    if slot.is_assigned && !self.settings.is_clustered {
                        report.count(Problem::NotClustered, report.matched - matched_before);
                    }
                }
                Kind::Downsample(interval) => {
                    let is_last = slot.start + slot.interval >= window_end(slot.start, interval);
                    if (is_last || is_markers)
                        && let Some(selected) = rule.select(batch, earlier)
                    {
                        report.matched += selected.len() as u64;
                        // Series may have been added in a scrape that was not forwarded.
                        let slot =
                            Some(Slot { interval: interval.max(slot.interval), series_added: None, ..slot });
                        outputs.push(Batch { slot, ..selected });
                    }
                }
            }
            if let Kind::Window(interval) | Kind::Downsample(interval) = rule.kind
                && interval < slot.interval
            {
                report.count(Problem::ShortInterval, report.matched - matched_before);
            }
            report.written += count_samples(&outputs[first_output..]);
        }
        outputs
    }

    /// Prepares the partials of ended windows for delivery, merges those of this node's own partitions, and
    /// removes unused state. Call it several times per [`Settings::delay`].
    pub fn tick(&mut self, now: i64) {
        self.seal(now);
        self.exchange_locally(now);
        if !(now..=now + EXPIRY_INTERVAL).contains(&self.next_expiry) {
            self.expire(now);
        }
    }

    fn expire(&mut self, now: i64) {
        self.next_expiry = now + EXPIRY_INTERVAL;
        let cutoff = now - self.settings.delay - MIN_RETENTION;
        for state in &mut self.states {
            state.first.expire(now);
            state.partitions.values_mut().for_each(|partition| partition.expire(now));
            let lost = state.outboxes.iter_mut().map(|outbox| outbox.expire(cutoff)).sum();
            state.report.count(Problem::Undelivered, lost);
        }
    }

    /// Like [`Aggregator::tick`], but includes the windows that have not ended. For a node that stops.
    pub fn flush(&mut self, now: i64) {
        self.seal(i64::MAX);
        self.exchange_locally(now);
    }

    fn seal(&mut self, until: i64) {
        let mut pending_bytes = self.pending_bytes();
        for state in &mut self.states {
            for payload in state.first.seal(until) {
                if pending_bytes + payload.bytes.len() > self.settings.max_pending_bytes {
                    state.report.count(Problem::Memory, payload.samples);
                    continue;
                }
                pending_bytes += payload.bytes.len();
                self.sequence += 1;
                let partition = payload.partition;
                state.outboxes[partition].push(self.sequence, payload);
            }
        }
    }

    /// Returns the size of the partials that wait for their window to be written.
    #[must_use]
    pub fn pending_bytes(&self) -> usize {
        self.states.iter().flat_map(|state| &state.outboxes).map(Outbox::bytes).sum()
    }

    /// Returns the output of a partition's windows that are due. The caller must hold the partition's lease.
    pub fn write(&mut self, index: usize, now: i64) -> Vec<Batch> {
        let mut outputs = Vec::new();
        for state in &mut self.states {
            if let Some(partition) = state.partitions.get_mut(&index) {
                let batches = partition.write(&state.rule, self.keys[index], now - self.settings.delay);
                state.report.written += count_samples(&batches);
                outputs.extend(batches);
            }
        }
        outputs
    }

    /// Returns staleness markers for all outputs of this node.
    pub fn end(&mut self) -> Vec<Batch> {
        self.states.iter_mut().flat_map(|state| state.end(&self.keys)).collect()
    }

    /// Treats a batch as the only scrape of a new window, with counters that start from zero, and returns all
    /// outputs at once. For tests of configurations; the aggregator must hold all partitions.
    pub fn evaluate(&mut self, batch: &Batch) -> Vec<Batch> {
        let interval_of = |state: &RuleState| match state.rule.kind {
            Kind::Window(interval) | Kind::Downsample(interval) => interval,
            Kind::Scrape => 1,
        };
        let interval = self.states.iter().map(interval_of).max().unwrap_or(1);
        self.evaluated += interval;
        self.uncounted_after = None;
        let now = self.evaluated;
        let slot = Some(Slot { start: now, interval, ..Slot::default() });
        let mut outputs = self.consume(&Batch { slot, timestamp: now, ..batch.clone() }, now);
        self.flush(now);
        for state in &mut self.states {
            let window = window_end(now, interval_of(state));
            for (index, partition) in &mut state.partitions {
                outputs.extend(partition.output.write(&state.rule, self.keys[*index], window, None));
            }
        }
        outputs.retain(|output| !target::is_markers(output));
        outputs
    }

    /// Returns the output samples per minute of each partition that this node holds, by key.
    #[must_use]
    pub fn weights(&self) -> Vec<(u64, u64)> {
        let per_minute =
            |state: &RuleState, index: &usize| match (state.rule.kind, state.partitions.get(index)) {
                (Kind::Window(interval), Some(partition)) => {
                    (partition.output.count() * state.rule.outputs.len()) as u64 * 60_000
                        / interval.unsigned_abs()
                }
                _ => 0,
            };
        let weight = |index: &usize| self.states.iter().map(|state| per_minute(state, index)).sum::<u64>();
        self.held.iter().map(|index| (self.keys[*index], weight(index).max(1))).collect()
    }

    /// Returns the activity of each rule since the last call.
    pub fn take_reports(&mut self) -> Vec<RuleReport> {
        let take = |state: &mut RuleState| RuleReport {
            name: state.rule.name.clone(),
            groups: state.first.table.count().max(state.partition_groups()),
            ..std::mem::take(&mut state.report)
        };
        self.states.iter_mut().map(take).collect()
    }
}

fn count_samples(batches: &[Batch]) -> u64 {
    batches.iter().map(|batch| batch.len() as u64).sum()
}

/// Returns whether a batch holds the samples of a scrape that are too old to be forwarded with the others.
fn is_old(batch: &Batch) -> bool {
    let cutoff = batch.timestamp.saturating_sub(OLD_SAMPLE_AGE);
    batch.timestamps.as_deref().is_some_and(|all| all.iter().all(|time| *time < cutoff))
}

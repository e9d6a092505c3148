//! The aggregator of one node: both stages of all rules.

mod configure;
mod consume;
mod exchange;
mod gauges;
mod joining;
mod merge;
mod orphans;
mod ownership;
mod pause;
mod response;
mod restart;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::source_state::SourceId;
use model::{Batch, Slot};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::attendance::{Attendance, DeliveryTimes, ProcessId};
use crate::first_stage::FirstStage;
use crate::input::FirstValues;
use crate::member::{IsolatedSeries, SharedLists};
use crate::outbox::Outbox;
use crate::output::Window;
use crate::partition::{Emit, Partition};
use crate::replacement::Replacement;
use crate::rule::{Kind, Rule};
use crate::rules::{Rules, Scope};
use crate::stats::{Problem, RuleReport};
use crate::{MIN_RETENTION, PARTITIONS, Settings, Timestamps, window_end};
use configure::PROPAGATION_TIME;
use exchange::Peer;
use ownership::Rivals;
use pause::Pauses;
use restart::FirstScrapes;

/// How often unused state is removed.
const EXPIRY_INTERVAL: i64 = 60_000;

/// Whether the samples of a node count towards windows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Participation {
    /// They count.
    #[default]
    Active,
    /// Other nodes may scrape the same targets, because this one is or was cut off.
    Excluded,
}

impl Participation {
    /// Whether the samples do not count.
    #[must_use]
    pub fn is_excluded(self) -> bool {
        self == Self::Excluded
    }
}

/// The state of one rule.
struct RuleState {
    rule: Arc<Rule>,
    first: FirstStage,
    /// One for each partition.
    outboxes: Vec<Outbox>,
    /// The partitions that this node holds, if the rule has a second stage.
    partitions: BTreeMap<usize, Partition>,
    /// The nodes have selected the same series since this time.
    agreed_since: i64,
    report: RuleReport,
}

impl RuleState {
    /// Returns the floor of a partition that this node holds, if senders withhold the frames up to it.
    fn floor_of(&self, index: usize) -> Option<i64> {
        self.partitions.get(&index).filter(|_| self.rule.has_only_counters()).map(Partition::floor)
    }

    fn partition_groups(&self) -> usize {
        self.partitions.values().map(|partition| partition.output.count()).sum()
    }

    /// Returns staleness markers for all outputs.
    fn end(&mut self, keys: &[u64], settings: Settings) -> Vec<Batch> {
        let mut batches = self.first.end(&self.rule);
        for (index, partition) in &mut self.partitions {
            batches.extend(partition.end(&Emit { rule: &self.rule, source: keys[*index], settings }));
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
    peers: BTreeMap<String, Peer>,
    /// When requests have first had each hash of rules that no peer has reported yet.
    announced_rules: BTreeMap<u64, i64>,
    first_scrapes: Option<FirstScrapes>,
    /// Whether any batch has arrived. Until then, an exclusion discards nothing.
    has_input: bool,
    /// See [`Aggregator::needs_peers`].
    needs_peers: bool,
    pauses: Pauses,
    /// The sources whose leases a pause has ended.
    orphans: BTreeSet<SourceId>,
    /// The states of former orphans that the peers must get.
    released_orphans: Vec<(SourceId, Vec<u8>)>,
    participation: Participation,
    rivals: Rivals,
    replacement: Replacement,
    /// Staleness markers that the next tick returns.
    markers: Vec<Batch>,
    /// The time of the last tick.
    now: i64,
    sender: u64,
    sequence: u64,
    /// The hash of the node's name.
    node: u64,
    exported_sources: u64,
    first_values: FirstValues,
    isolated: IsolatedSeries,
    member_lists: SharedLists,
    attendance: Attendance,
    delivered: DeliveryTimes,
    /// This node has discarded samples from before this time.
    discarded_until: i64,
    /// Set once requests announce that this node has delivered its last partials.
    departed_as: Option<ProcessId>,
    started_at: i64,
    /// The previous process of this node has lost samples from before this time, unless it handed them over.
    predecessor_lost_until: i64,
    /// Whether the state is that of a clean stop.
    is_restored: bool,
    /// The latest window that a previous process has stored.
    last_stored_window: i64,
    /// The memory for the groups of all rules, in each stage.
    group_memory: usize,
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
            rules: Arc::new(rules)
                .in_scope(Scope { has_exclusive_pushes: settings.has_exclusive_pushes, ..Scope::default() }),
            settings,
            states: Vec::new(),
            keys: (0..PARTITIONS as u64).map(|index| xxh3_64_with_seed(name.as_bytes(), index)).collect(),
            held: BTreeSet::new(),
            routes: BTreeMap::new(),
            sender,
            sequence: 0,
            node: 0,
            exported_sources: 0,
            first_values: FirstValues::Witnessed,
            isolated: IsolatedSeries::default(),
            member_lists: SharedLists::default(),
            attendance: Attendance::default(),
            delivered: [now; PARTITIONS],
            discarded_until: 0,
            departed_as: None,
            started_at: now,
            predecessor_lost_until: 0,
            is_restored: false,
            last_stored_window: i64::MIN,
            group_memory: usize::MAX,
            peers: BTreeMap::new(),
            announced_rules: BTreeMap::new(),
            first_scrapes: None,
            has_input: false,
            needs_peers: false,
            pauses: Pauses::default(),
            orphans: BTreeSet::new(),
            released_orphans: Vec::new(),
            participation: Participation::Active,
            rivals: Rivals::default(),
            replacement: Replacement::new(now),
            markers: Vec::new(),
            now,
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
            let new_partition = |index: &usize| (*index, Partition::new(interval, now, self.settings));
            partitions.extend(self.held.iter().map(new_partition));
        }
        RuleState {
            rule: rule.clone(),
            first: FirstStage::default(),
            outboxes: std::iter::repeat_with(Outbox::default).take(PARTITIONS).collect(),
            partitions,
            agreed_since: 0,
            report: RuleReport::default(),
        }
    }

    /// Returns the current rules.
    #[must_use]
    pub fn rules(&self) -> Arc<Rules> {
        self.rules.clone()
    }

    /// Returns whether the partitions are distributed across a cluster.
    #[must_use]
    pub fn is_clustered(&self) -> bool {
        self.settings.is_clustered
    }

    /// Returns the key of each partition. It is the same on all nodes, and is the source of its batches.
    #[must_use]
    pub fn keys(&self) -> &[u64] {
        &self.keys
    }

    /// Sets the name of this node, which distinguishes its samples from those of other nodes.
    pub fn set_node_name(&mut self, name: &str) {
        self.node = node_hash(name);
    }

    /// Sets the memory up to which groups are added.
    pub fn set_group_memory(&mut self, bytes: usize) {
        self.group_memory = bytes;
    }

    /// Records that a peer has failed at `time`, so that the windows that lack its samples are omitted.
    pub fn record_crash(&mut self, time: i64) {
        self.attendance.record_crash(time);
    }

    /// Records that the previous process has not stored its open windows. Partitions that are acquired
    /// without state then omit them.
    pub fn record_unstored_windows(&mut self) {
        self.predecessor_lost_until = self.started_at;
    }

    /// Records that this node has discarded samples from before `until`.
    fn record_discard(&mut self, until: i64) {
        self.discarded_until = self.discarded_until.max(until);
        self.attendance.record_loss(until);
    }

    /// Sets whether this node's samples count. A change discards its partials and baselines, because other
    /// nodes may count the same increases.
    pub fn set_participation(&mut self, participation: Participation, now: i64) {
        let previous = std::mem::replace(&mut self.participation, participation);
        if self.has_input && (previous.is_excluded() || participation.is_excluded()) {
            self.record_discard(now + PROPAGATION_TIME);
        }
        if previous.is_excluded() == participation.is_excluded() {
            return;
        }

        for state in self.states.iter_mut().filter(|state| matches!(state.rule.kind, Kind::Window(_))) {
            state.first = FirstStage::default();

            let lost = state.outboxes.iter_mut().map(|outbox| outbox.expire(i64::MAX)).sum();
            state.report.count(Problem::Undelivered, lost);
        }
    }

    /// Prepares the partials of ended windows for delivery, merges those of this node's own partitions, and
    /// removes unused state. Call it several times per [`Settings::delay`].
    ///
    /// Returns staleness markers for the groups that the rules of all nodes no longer have in common.
    pub fn tick(&mut self, now: i64) -> Vec<Batch> {
        self.record_deliveries();
        self.now = now;
        self.follow_peers(now);
        self.await_pushed_baselines(now);
        self.recover_from_pause(now);

        self.seal(now);
        self.postpone_late_frames(now);
        self.exchange_locally(now);
        self.member_lists.release_unused();

        if !(now..=now + EXPIRY_INTERVAL).contains(&self.next_expiry) {
            self.expire(now);
        }
        std::mem::take(&mut self.markers)
    }

    fn expire(&mut self, now: i64) {
        self.next_expiry = now + EXPIRY_INTERVAL;
        self.replacement.expire(now);
        self.isolated.expire(now);
        if self.attendance.lost_until() > now + MIN_RETENTION {
            // The clock was corrected.
            self.attendance.reset_loss(now);
            self.discarded_until = self.discarded_until.min(now);
        }
        self.rules.endings().retain(|ending| ending.is_relevant(now));
        self.announced_rules.retain(|_, since| (now - *since).abs() < EXPIRY_INTERVAL);

        let cutoff = now - self.settings.delay - MIN_RETENTION;
        for state in &mut self.states {
            state.first.expire(&state.rule, now);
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
        let mut discarded_until = 0;

        for state in &mut self.states {
            for payload in state.first.seal(until, &mut self.member_lists) {
                if pending_bytes + payload.size() > self.settings.max_pending_bytes {
                    state.report.count(Problem::Memory, payload.samples);
                    discarded_until = payload.window.max(discarded_until);
                    continue;
                }
                pending_bytes += payload.size();
                self.sequence += 1;
                let partition = payload.partition;
                state.outboxes[partition].push(self.sequence, payload);
            }
        }
        self.record_discard(discarded_until);
    }

    /// Returns the size of the partials that wait for their window to be written.
    #[must_use]
    pub fn pending_bytes(&self) -> usize {
        self.states.iter().flat_map(|state| &state.outboxes).map(Outbox::bytes).sum()
    }

    /// Returns the memory of the member lists in all frames and windows.
    #[cfg(test)]
    pub(crate) fn member_list_bytes(&self) -> usize {
        self.member_lists.bytes()
    }

    /// Returns the output of a partition's windows that are due. The caller must hold the partition's lease.
    pub fn write(&mut self, index: usize, now: i64) -> Vec<Batch> {
        if self.awaits_peer_rules(now) || self.pauses.is_suspended(index) {
            return Vec::new();
        }

        let complete = if self.settings.is_clustered {
            self.attendance.complete_period(index, self.settings.delay)
        } else {
            self.discarded_until..i64::MAX
        };
        let has_window_end_peer = self.peers.values().any(|peer| peer.timestamps == Timestamps::WindowEnd);
        let scrape_interval = self.scrape_interval();
        let mut outputs = Vec::new();

        for state in &mut self.states {
            if let Some(partition) = state.partitions.get_mut(&index) {
                // That peer may be the next owner, and could not continue from later timestamps. Stored windows
                // get the timestamps that the previous process would have given them.
                let is_stored = partition.next_open().is_some_and(|end| end <= self.last_stored_window);
                let mut settings = self.settings;
                if (has_window_end_peer || is_stored) && partition.has_window_end_timestamps(settings.delay) {
                    settings.timestamps = Timestamps::WindowEnd;
                }

                let emit = Emit { rule: &state.rule, source: self.keys[index], settings };
                let batches = partition.write(&emit, &complete, scrape_interval, now, &mut state.report);
                state.report.written += count_samples(&batches);
                outputs.extend(batches);
            }
        }
        outputs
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
        self.first_values = FirstValues::All;
        let now = self.evaluated;
        let slot = Some(Slot { start: now, interval, ..Slot::default() });
        let mut outputs = self.consume(&Batch { slot, timestamp: now, ..batch.clone() }, now);
        self.flush(now);
        for state in &mut self.states {
            let window = window_end(now, interval_of(state));
            for (index, partition) in &mut state.partitions {
                partition.duplicates.resolve(window, &mut partition.output);
                outputs.extend(partition.output.write(&state.rule, self.keys[*index], Window::at(window)));
            }
        }
        outputs.retain(|output| !output.has_only_markers());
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
        let mut reports: Vec<RuleReport> = self.states.iter_mut().map(take).collect();

        reports.dedup_by(|gauges, counters| {
            let is_same_rule = gauges.name == counters.name;
            if is_same_rule {
                counters.add_gauges(gauges);
            }
            is_same_rule
        });
        reports
    }
}

fn node_hash(name: &str) -> u64 {
    xxh3_64(name.as_bytes())
}

fn count_samples(batches: &[Batch]) -> u64 {
    batches.iter().map(|batch| batch.len() as u64).sum()
}

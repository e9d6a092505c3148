//! The state that moves with a target or a partition, and the snapshot of a node that stops.
//!
//! The state of a target or partition is a list of rule hashes, each followed by that rule's state. Exported
//! state is no longer used, except by a target that has stayed. A copy could otherwise be restored after the
//! total has grown, and `rate()` would read that step back as a reset and an increase of the whole total.

use std::collections::{BTreeMap, BTreeSet};

use model::Batch;
use model::source_state::SourceId;

use super::configure::PROPAGATION_TIME;
use super::{Aggregator, RuleState};
use crate::PARTITIONS;
use crate::codec::{Reader, Writer};
use crate::directory::{Directory, RuleId};
use crate::ending::Ending;
use crate::first_stage::{FirstStage, decode_targets};
use crate::partition::{Emit, Partition};
use crate::rule::{Kind, Rule};
use crate::siblings::{self, Divisible};
use crate::stats::Problem;
use crate::target::KeySharing;

/// The maximum size of a rule's hash and the length of its state.
const ENTRY_BYTES: usize = 18;
/// The rule hash of the entry that lists the [`RuleId`] of each rule.
const RULE_IDS: u64 = 0;
/// The same for the entry of [`Aggregator::attach`].
const ATTACHMENT: u64 = 1;
/// The same for the current and the retired [`Directory`] in a snapshot.
const DIRECTORY: u64 = 2;
/// The first source of a snapshot. It has the directory, and its attachment is the coverage of all others.
const ALL_SOURCES: SourceId = SourceId { key: u64::MAX, replica: u32::MAX };

impl Aggregator {
    /// Adds bytes to a state, such as the state of later components, if the result fits into `max_bytes`.
    pub fn attach(state: &mut Vec<u8>, attachment: &[u8], max_bytes: usize) {
        if state.len() + ENTRY_BYTES + attachment.len() <= max_bytes {
            let mut entry = Writer::default();
            entry.fixed(ATTACHMENT);
            entry.bytes(attachment);
            state.extend(entry.0);
        }
    }

    /// Returns what [`Aggregator::attach`] has added.
    #[must_use]
    pub fn attachment(state: &[u8]) -> Option<&[u8]> {
        decode_by_rule(state)?.remove(&ATTACHMENT)
    }

    /// Returns the part of a state that each rule continues. `decode` also gets a rule with the same output.
    pub(super) fn split_by_rule<T: Divisible>(
        &self,
        state: Option<&[u8]>,
        decode: impl Fn(&[u8], &Rule) -> Option<T>,
    ) -> Vec<Option<T>> {
        let by_rule = state.and_then(decode_by_rule).unwrap_or_default();
        let theirs: Vec<RuleId> = match by_rule.get(&RULE_IDS) {
            Some(listed) => {
                let mut input = Reader(listed);
                std::iter::from_fn(|| RuleId::decode(&mut input)).collect()
            }
            // A stored state of 1.0.0 does not list its rules, so only equal ones continue.
            None => self.rules.ids(),
        };

        let parts = theirs.iter().map(|id| {
            let sibling = self.rules.rules.iter().find(|rule| rule.id.output == id.output)?;
            decode(by_rule.get(&id.hash)?, sibling)
        });
        siblings::inherit(&self.rules.rules, &theirs, &mut parts.collect::<Vec<_>>())
    }

    /// Returns the state of a source in at most `max_bytes`. A target of another component with the same key
    /// continues on this node.
    pub fn export_source(
        &mut self,
        source: SourceId,
        sharing: KeySharing,
        max_bytes: usize,
    ) -> Option<Vec<u8>> {
        self.exported_sources += 1;
        self.encode_source(source, max_bytes, |first, source| first.export(source, sharing))
    }

    /// Combines the states that `take` returns for each rule with the coverage of the source.
    fn encode_source(
        &mut self,
        source: SourceId,
        max_bytes: usize,
        take: impl Fn(&mut FirstStage, SourceId) -> Option<Vec<u8>>,
    ) -> Option<Vec<u8>> {
        let state = self.encode_by_rule(max_bytes, |state| take(&mut state.first, source));

        let Some(coverage) = self.replacement.remove(source) else { return state };

        // Even an empty state shows that the series are already replaced. The selectors can be long, so they
        // are sent only while rules change.
        let mut state = state.unwrap_or_else(|| Writer::versioned().0);
        if !self.rules.scope.peers.is_empty() || coverage.encoded != self.rules.coverage.encoded {
            Self::attach(&mut state, &coverage.encoded, max_bytes);
        }
        Some(state)
    }

    /// Replaces the state of a source. With missing or malformed state, its targets start from zero. A target
    /// of another component with the same key is not affected, nor is one whose lease a pause has ended.
    pub fn import_source(&mut self, source: SourceId, state: Option<&[u8]>) {
        let parts = self.split_by_rule(state, |bytes, _| decode_targets(bytes));

        // A peer that has not scraped an orphan returns no state, or one that it has kept from an earlier time.
        let is_outdated = parts.iter().flatten().flatten().all(|target| target.seen < self.pauses.last.start);
        if (state.is_none() || is_outdated && self.orphans.contains(&source)) && self.keep_orphan(source) {
            return;
        }

        self.replacement.remove(source);
        if let Some(state) = state {
            let coverage = Self::attachment(state).unwrap_or(&self.rules.coverage.encoded);
            self.replacement.inherit(source, coverage, self.now);
        }

        for (targets, state) in parts.into_iter().zip(&mut self.states) {
            state.first.import(source, targets);
        }
    }

    /// Starts to hold a partition, with the result of [`Aggregator::release`] on the previous owner. Without
    /// valid state, its totals start from zero.
    pub fn acquire(&mut self, index: usize, state: Option<&[u8]>, now: i64) {
        self.forfeit_if_suspended(index);
        self.held.insert(index);
        self.routes.remove(&index);

        let lost_until = if state.is_none() { self.predecessor_lost_until } else { 0 };
        let parts = self.split_by_rule(state, |bytes, rule| match rule.kind {
            Kind::Window(interval) => Partition::decode(bytes, interval),
            _ => None,
        });

        let totals_start_at = self.totals_start_at(now);
        for (inherited, state) in parts.into_iter().zip(&mut self.states) {
            let Kind::Window(interval) = state.rule.kind else { continue };
            let start = if state.rule.has_total() { totals_start_at } else { now };

            let mut partition = inherited.unwrap_or_else(|| Partition::new(interval, start, self.settings));
            partition.record_loss(lost_until);

            self.markers.extend(partition.reselect(&Emit {
                rule: &state.rule,
                source: self.keys[index],
                settings: self.settings,
            }));
            state.partitions.insert(index, partition);

            let floor = state.floor_of(index);
            state.outboxes[index].follow_owner(self.node, floor);
        }
    }

    /// Acquires all partitions that are not held yet, without state.
    pub fn acquire_all(&mut self, now: i64) {
        for index in 0..PARTITIONS {
            if !self.held.contains(&index) {
                self.acquire(index, None, now);
            }
        }
    }

    /// Stops holding a partition, and returns its state in at most `max_bytes`.
    pub fn release(&mut self, index: usize, max_bytes: usize) -> Option<Vec<u8>> {
        self.forfeit_if_suspended(index);
        self.held.remove(&index);

        let lost_until = self.attendance.lost_until();
        self.encode_by_rule(max_bytes, |state| {
            let mut partition = state.partitions.remove(&index)?;
            partition.record_loss(lost_until);
            Some(partition.encode())
        })
    }

    /// Stops holding a partition and discards its state. Returns staleness markers for its series, which must
    /// be forwarded only if no other node continues them.
    pub fn discard(&mut self, index: usize) -> Vec<Batch> {
        if self.held.remove(&index) {
            self.pauses.forget(index);
        }

        let mut markers = Vec::new();
        for state in &mut self.states {
            if let Some(mut partition) = state.partitions.remove(&index) {
                markers.extend(partition.end(&Emit {
                    rule: &state.rule,
                    source: self.keys[index],
                    settings: self.settings,
                }));
            }
        }
        markers
    }

    /// Removes and returns all state. For an aggregator that holds all partitions and stops. Returns `None`
    /// if there are no groups.
    pub fn snapshot(&mut self, now: i64) -> Option<Vec<u8>> {
        self.flush(now);
        if self.states.iter().all(|state| state.first.table.count() + state.partition_groups() == 0) {
            return None;
        }
        let mut out = Writer::versioned();
        let sources: BTreeSet<SourceId> =
            self.states.iter().flat_map(|state| state.first.sources()).collect();

        let mut directory = Writer::default();
        self.rules.directory.encode(&mut directory);
        Ending::retired_rules(&self.rules.endings(), now).encode(&mut directory);

        let mut common = Writer::versioned();
        common.fixed(DIRECTORY);
        common.bytes(&directory.0);

        let mut common = common.0;
        Self::attach(&mut common, &self.rules.coverage.encoded, usize::MAX);

        out.count(sources.len() + 1);
        let states = sources.into_iter().map(|source| {
            (source, self.encode_source(source, usize::MAX, FirstStage::store).unwrap_or_default())
        });
        for (source, state) in [(ALL_SOURCES, common)].into_iter().chain(states) {
            out.source(source);
            out.bytes(&state);
        }
        for index in self.held.clone() {
            out.count(index);
            out.bytes(&self.release(index, usize::MAX).unwrap_or_default());
        }
        Some(out.0)
    }

    /// Restores a snapshot, which must never be restored again. Returns `None` if it is malformed.
    pub fn restore(&mut self, snapshot: &[u8], now: i64) -> Option<()> {
        let result = self.decode_snapshot(snapshot, now);
        // Old baselines would put the increase of a long downtime into one window.
        self.expire(now);

        self.resume_windows(now);
        result
    }

    fn decode_snapshot(&mut self, snapshot: &[u8], now: i64) -> Option<()> {
        let mut input = Reader::versioned(snapshot)?;
        let mut coverage = None;

        for _ in 0..input.count()? {
            let source = input.source()?;
            let state = input.bytes()?;
            self.import_source(source, Some(state));

            if source == ALL_SOURCES {
                coverage = Self::attachment(state);
                self.recall_coverage(coverage.unwrap_or_default());

                let mut directories = Reader(decode_by_rule(state)?.remove(&DIRECTORY).unwrap_or_default());
                while let Some(directory) = Directory::decode(&mut directories) {
                    self.meet_rules(&directory);
                }
            } else if let Some(coverage) = Self::attachment(state).or(coverage) {
                self.replacement.inherit(source, coverage, now);
            }
        }
        while !input.is_empty() {
            self.acquire(input.partition()?, Some(input.bytes()?), now);
        }
        Some(())
    }

    /// Combines the states that `take` returns for each rule, and omits those that do not fit.
    pub(super) fn encode_by_rule(
        &mut self,
        max_bytes: usize,
        mut take: impl FnMut(&mut RuleState) -> Option<Vec<u8>>,
    ) -> Option<Vec<u8>> {
        let mut ids = Writer::default();
        self.states.iter().for_each(|state| state.rule.id.encode(&mut ids));

        let mut out = Writer::versioned();
        out.fixed(RULE_IDS);
        out.bytes(&ids.0);

        let header_bytes = out.0.len();
        let mut lacks_increases = false;
        for state in &mut self.states {
            let Some(bytes) = take(state) else { continue };
            if out.0.len() + ENTRY_BYTES + bytes.len() > max_bytes {
                state.report.count(Problem::StateTooLarge, 1);
                lacks_increases |= state.rule.has_increase();
                continue;
            }
            out.fixed(state.rule.id.hash);
            out.bytes(&bytes);
        }

        if lacks_increases {
            self.record_discard(self.now + PROPAGATION_TIME);
        }
        (out.0.len() > header_bytes).then_some(out.0)
    }
}

fn decode_by_rule(bytes: &[u8]) -> Option<BTreeMap<u64, &[u8]>> {
    let mut input = Reader::versioned(bytes)?;
    let mut by_rule = BTreeMap::new();
    while !input.is_empty() {
        by_rule.insert(input.fixed()?, input.bytes()?);
    }
    Some(by_rule)
}

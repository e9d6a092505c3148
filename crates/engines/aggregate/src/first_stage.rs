//! The first stage of a rule, which runs where the samples arrive and produces partials.

use std::collections::BTreeMap;

use hashbrown::HashMap;
use model::source_state::SourceId;
use model::{Batch, Slot};

use crate::codec::{Reader, Writer};
use crate::group_table::{GroupKey, GroupTable};
use crate::partial::Partial;
use crate::rule::{Kind, Rule};
use crate::stats::RuleReport;
use crate::target::{Input, Target, is_markers, value_of};
use crate::{PARTITIONS, window_end};

/// A frame is completed when it reaches this size.
const FRAME_BYTES: usize = 1 << 20;

/// The encoded partials of one partition and window. Each entry is the group's hash, family and labels,
/// followed by the partial.
pub(crate) struct Payload {
    pub(crate) partition: usize,
    pub(crate) window: i64,
    pub(crate) samples: u64,
    pub(crate) bytes: Vec<u8>,
}

#[derive(Default)]
pub(crate) struct FirstStage {
    pub(crate) table: GroupTable,
    /// The partials by window end and group number.
    windows: BTreeMap<i64, Vec<Partial>>,
    targets: HashMap<SourceId, Vec<Target>>,
}

/// Returns the state of a target, which is created if necessary.
fn find_target(targets: &mut Vec<Target>, id: u64) -> &mut Target {
    let position = targets.iter().position(|target| target.id == id).unwrap_or_else(|| {
        targets.reserve_exact(1);
        targets.push(Target::new(id));
        targets.len() - 1
    });
    &mut targets[position]
}

impl FirstStage {
    /// Adds a batch to the window that contains its slot.
    pub(crate) fn add(
        &mut self,
        source: SourceId,
        input: &Input<'_>,
        interval: i64,
        report: &mut RuleReport,
    ) {
        let window = window_end(input.slot.start, interval);
        let is_last = input.slot.start + input.slot.interval >= window;
        let target = find_target(self.targets.entry(source).or_default(), input.slot.target);
        let partials = self.windows.entry(window).or_default();
        target.read(input, &mut self.table, report, |group, sample| {
            let group = group as usize;
            if group >= partials.len() {
                partials.resize_with(group + 1, Partial::default);
            }
            partials[group].add(sample, is_last);
        });
    }

    /// Aggregates a batch within its scrape, and returns the output.
    pub(crate) fn aggregate_scrape(
        &mut self,
        source: SourceId,
        input: &Input<'_>,
        report: &mut RuleReport,
    ) -> Vec<Batch> {
        let batch = input.batch;
        let target = find_target(self.targets.entry(source).or_default(), input.slot.target);
        // The markers of a failed scrape end the body's series. Those of a removed target also end `up`.
        let is_affected = if is_markers(batch) {
            [true, value_of(batch, "up").is_some()]
        } else {
            let mut partials: HashMap<u32, Partial> = HashMap::new();
            target.read(input, &mut self.table, report, |group, sample| {
                partials.entry(group).or_default().add(sample, true);
            });
            let output = &mut target.lanes[usize::from(input.is_report)].output;
            for (group, partial) in partials {
                if let Some(key) = self.table.get(group as usize) {
                    output.insert(key.hash, || key.labels.clone());
                    output.merge(key.hash, batch.timestamp, partial);
                }
            }
            [!input.is_report, input.is_report]
        };
        let mut batches = Vec::new();
        for (lane, is_affected) in target.lanes.iter_mut().zip(is_affected) {
            if is_affected && lane.output.written != batch.timestamp {
                batches.extend(lane.output.write(input.rule, batch.source, batch.timestamp, None));
            }
        }
        for output in &mut batches {
            output.slot = batch.slot.map(|slot| Slot { series_added: None, ..slot });
            output.target.clone_from(&batch.target);
        }
        batches
    }

    /// Removes the windows that have ended by `now`, and returns their partials.
    pub(crate) fn seal(&mut self, now: i64) -> Vec<Payload> {
        let mut payloads: Vec<Payload> = Vec::new();
        while let Some(entry) = self.windows.first_entry().filter(|entry| *entry.key() <= now) {
            let (window, partials) = entry.remove_entry();
            let mut entries: Vec<(&GroupKey, &Partial)> = partials
                .iter()
                .enumerate()
                .filter(|(_, partial)| partial.samples() > 0)
                .filter_map(|(number, partial)| Some((self.table.get(number)?, partial)))
                .collect();
            entries.sort_unstable_by_key(|(key, _)| (partition_of(key), key.family));
            // A classic histogram stays in one frame, so that it is merged whole or not at all.
            for family in entries.chunk_by(|first, second| first.0.family == second.0.family) {
                let partition = partition_of(family[0].0);
                let is_open = |payload: &mut Payload| {
                    payload.partition == partition
                        && payload.window == window
                        && payload.bytes.len() < FRAME_BYTES
                };
                let mut payload = payloads.pop_if(is_open).unwrap_or(Payload {
                    partition,
                    window,
                    samples: 0,
                    bytes: Vec::new(),
                });
                let mut out = Writer(payload.bytes);
                for (key, partial) in family {
                    out.fixed(key.hash);
                    out.fixed(key.family);
                    out.bytes(&key.labels);
                    partial.encode(&mut out);
                    payload.samples += partial.samples();
                }
                payload.bytes = out.0;
                payloads.push(payload);
            }
        }
        payloads
    }

    /// Removes the targets, baselines and groups that are no longer in use.
    pub(crate) fn expire(&mut self, now: i64) {
        self.targets.retain(|_, targets| {
            targets.retain_mut(|target| target.expire(now));
            !targets.is_empty()
        });
        let mut is_used = vec![false; self.table.capacity()];
        for number in self.targets.values().flatten().flat_map(Target::groups) {
            is_used[number] = true;
        }
        for partials in self.windows.values() {
            for (is_used, partial) in is_used.iter_mut().zip(partials) {
                *is_used |= partial.samples() > 0;
            }
        }
        self.table.retain(&is_used);
    }

    /// Returns staleness markers for the outputs of all targets.
    pub(crate) fn end(&mut self, rule: &Rule) -> Vec<Batch> {
        let mut batches = Vec::new();
        for (source, targets) in &mut self.targets {
            for lane in targets.iter_mut().flat_map(|target| &mut target.lanes) {
                batches.extend(lane.output.end(rule, source.key));
            }
        }
        batches
    }

    pub(crate) fn sources(&self) -> impl Iterator<Item = SourceId> {
        self.targets.keys().copied()
    }

    /// Removes the state of a source, and returns it if the next owner needs it.
    pub(crate) fn export(&mut self, rule: &Rule, source: SourceId) -> Option<Vec<u8>> {
        let targets = self.targets.remove(&source)?;
        if !rule.has_counters() && rule.kind != Kind::Scrape {
            return None;
        }
        let mut out = Writer::default();
        out.count(targets.len());
        targets.iter().for_each(|target| target.encode(rule, &mut out));
        Some(out.0)
    }

    /// Replaces the state of a source. Missing or malformed state removes it.
    pub(crate) fn import(&mut self, source: SourceId, state: Option<&[u8]>) {
        self.targets.remove(&source);
        if let Some(targets) = state.and_then(decode_targets) {
            self.targets.insert(source, targets);
        }
    }
}

fn decode_targets(bytes: &[u8]) -> Option<Vec<Target>> {
    let mut input = Reader(bytes);
    let count = input.count()?;
    (0..count).map(|_| Target::decode(&mut input)).collect()
}

fn partition_of(key: &GroupKey) -> usize {
    (key.family % PARTITIONS as u64) as usize
}

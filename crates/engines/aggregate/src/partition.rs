//! The second stage of a rule: one partition, which merges each frame once and writes the windows.

use std::collections::BTreeMap;

use model::Batch;

use crate::codec::{Reader, Writer, decode_labels};
use crate::group_table::Admission;
use crate::output::OutputGroups;
use crate::partial::Partial;
use crate::rule::Rule;
use crate::stats::{Problem, RuleReport};
use crate::{MIN_RETENTION, retention, window_end};

/// How long the mark of an idle sender is kept. It exceeds the time for which a sender keeps a frame.
const MARK_RETENTION: i64 = 3_600_000;
/// The greatest clock skew between nodes that the start of a partition without state allows for.
const MAX_SKEW: i64 = 1000;
/// The distance of a new total's zero from the start of its window. It follows the previous window's sample
/// and the staleness marker of a replaced rule.
const ZERO_OFFSET: i64 = 2;

/// The context in which a frame is merged.
pub(crate) struct Merge<'a> {
    pub(crate) rule: &'a Rule,
    pub(crate) now: i64,
    pub(crate) admission: Admission,
    /// The rule's number of groups in all partitions of this node.
    pub(crate) groups: usize,
    /// Returns whether another rule writes the group with this hash. The first stage only detects conflicts
    /// between the series of one node.
    pub(crate) is_taken: &'a dyn Fn(u64) -> bool,
    pub(crate) report: &'a mut RuleReport,
}

/// A partial in a frame.
struct Entry<'a> {
    hash: u64,
    family: u64,
    labels: &'a [u8],
    partial: Partial,
}

pub(crate) struct Partition {
    interval: i64,
    /// An earlier owner whose state is lost may have written the windows up to this one. Their frames are
    /// discarded, because they could be counted twice.
    floor: i64,
    /// For each sender, the highest merged sequence number and the time of that merge.
    marks: BTreeMap<u64, (u64, i64)>,
    pub(crate) output: OutputGroups,
}

impl Partition {
    /// Creates a partition without state, whose windows are written `delay` after their end.
    pub(crate) fn new(interval: i64, now: i64, delay: i64) -> Self {
        let floor = last_window(now - delay + MAX_SKEW.min(delay / 2), interval);
        Self { interval, floor, marks: BTreeMap::new(), output: OutputGroups::starting_after(floor) }
    }

    /// Returns the highest sequence number of `sender` that is merged.
    pub(crate) fn mark(&self, sender: u64) -> u64 {
        self.marks.get(&sender).map_or(0, |(sequence, _)| *sequence)
    }

    /// Merges a frame unless it was merged before. Returns `None` if it is malformed.
    pub(crate) fn merge(
        &mut self,
        (sender, sequence): (u64, u64),
        window: i64,
        payload: &[u8],
        context: &mut Merge<'_>,
    ) -> Option<()> {
        if sequence <= self.mark(sender) {
            return Some(());
        }
        let entries = decode_entries(payload)?;
        self.marks.insert(sender, (sequence, context.now));
        // The upper limit bounds the open windows if the sender's clock is wrong.
        let is_in_range = window > self.floor && window <= context.now + self.interval + MIN_RETENTION;
        let is_late = window <= self.output.written;
        let has_only_counters = context.rule.outputs.iter().all(|output| output.is_counter());
        for Entry { hash, family, labels, partial } in entries {
            if !is_in_range {
                context.report.count(Problem::Undelivered, partial.samples());
                continue;
            }
            if is_late && !has_only_counters {
                context.report.count(Problem::Late, partial.samples());
            }
            if !self.output.contains(hash) {
                if (context.is_taken)(hash) {
                    context.report.count(Problem::Conflict, partial.samples());
                    continue;
                }
                if let Err(problem) = context.admission.admit(family, context.groups) {
                    context.report.count(problem, partial.samples());
                    continue;
                }
                decode_labels(labels)?;
                self.output.insert(hash, || labels.into());
                context.groups += 1;
            }
            self.output.merge(hash, window, partial);
        }
        Some(())
    }

    /// Writes the windows that have ended by `until`.
    pub(crate) fn write(&mut self, rule: &Rule, source: u64, until: i64) -> Vec<Batch> {
        let last = last_window(until, self.interval);
        if self.output.written > last + self.interval + MIN_RETENTION {
            // The clock was corrected. Waiting for it to catch up would stop the output.
            (self.output.written, self.floor) = (last, last);
        }
        let mut batches = Vec::new();
        while self.output.written < last {
            let next = self.next_open().filter(|window| *window > self.output.written);
            let window = next.map_or(last, |window| window.min(last));
            batches.extend(self.output.write(
                rule,
                source,
                window,
                Some(window - self.interval + ZERO_OFFSET),
            ));
        }
        batches
    }

    /// Returns the end of the earliest window with unwritten data.
    pub(crate) fn next_open(&self) -> Option<i64> {
        self.output.first_open().map(|time| window_end(time - 1, self.interval))
    }

    pub(crate) fn expire(&mut self, now: i64) {
        self.marks.retain(|_, (_, merged_at)| *merged_at >= now - MARK_RETENTION);
        self.output.expire(self.output.written - retention(self.interval));
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Writer::default();
        out.time(self.floor);
        out.count(self.marks.len());
        for (sender, (sequence, merged_at)) in &self.marks {
            out.fixed(*sender);
            out.varint(*sequence);
            out.time(*merged_at);
        }
        self.output.encode(&mut out);
        out.0
    }

    pub(crate) fn decode(bytes: &[u8], interval: i64) -> Option<Self> {
        let mut input = Reader(bytes);
        let floor = input.time()?;
        let mut marks = BTreeMap::new();
        for _ in 0..input.count()? {
            marks.insert(input.fixed()?, (input.varint()?, input.time()?));
        }
        Some(Self { interval, floor, marks, output: OutputGroups::decode(&mut input)? })
    }
}

/// Returns the end of the last window that has ended by `time`.
fn last_window(time: i64, interval: i64) -> i64 {
    window_end(time, interval) - interval
}

fn decode_entries(payload: &[u8]) -> Option<Vec<Entry<'_>>> {
    let mut input = Reader(payload);
    let mut entries = Vec::new();
    while !input.is_empty() {
        entries.push(Entry {
            hash: input.fixed()?,
            family: input.fixed()?,
            labels: input.bytes()?,
            partial: Partial::decode(&mut input)?,
        });
    }
    Some(entries)
}

//! The second stage of a rule: one partition, which merges each frame once and writes the windows.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use model::{Batch, Slot, SlotPart};

use crate::admission::GroupLimiter;
use crate::codec::{Reader, Writer};
use crate::duplicates::{Duplicates, Screening};
use crate::member::Members;
use crate::output::{OutputGroups, Start, Window};
use crate::partial::Partial;
use crate::rule::{Output, Rule};
use crate::siblings::Divisible;
use crate::stats::{Problem, RuleReport};
use crate::{LOOKBACK, MIN_RETENTION, Settings, annotations, rejections, retention, window_end};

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
    pub(crate) admission: GroupLimiter<'a>,
    /// The nodes have selected the same series since this time.
    pub(crate) agreed_since: i64,
    /// The longest one that is known.
    pub(crate) scrape_interval: i64,
    /// The windows that end in this period may be omitted because this node has just started.
    pub(crate) reunion: Range<i64>,
    /// The rule's number of groups in all partitions of this node.
    pub(crate) groups: usize,
    /// Returns whether another rule writes the group with this hash. The first stage only detects conflicts
    /// between the series of one node.
    pub(crate) is_taken: &'a dyn Fn(u64) -> bool,
    pub(crate) report: &'a mut RuleReport,
}

/// The partials of one sender for one window.
pub(crate) struct ReceivedFrame<'a> {
    pub(crate) sequence: u64,
    pub(crate) window: i64,
    pub(crate) entries: &'a [u8],
    pub(crate) annotations: &'a [u8],
    pub(crate) members: Bytes,
}

impl ReceivedFrame<'_> {
    /// Returns `None` if the frame is malformed.
    pub(crate) fn decode_entries(&self) -> Option<Vec<Entry<'_>>> {
        let mut input = Reader(self.entries);
        let mut members = Reader(&self.members);
        let mut entries = Vec::new();

        while !input.is_empty() {
            entries.push(Entry {
                hash: input.fixed()?,
                family: input.fixed()?,
                labels: input.bytes()?,
                partial: Partial::decode(&mut input)?,
                members: if members.is_empty() {
                    Members::Combined(&[])
                } else {
                    Members::decode(&mut members)?
                },
            });
        }
        Some(entries)
    }
}

/// The context in which a partition writes.
pub(crate) struct Emit<'a> {
    pub(crate) rule: &'a Rule,
    pub(crate) source: u64,
    pub(crate) settings: Settings,
}

/// A partial in a frame.
pub(crate) struct Entry<'a> {
    pub(crate) hash: u64,
    family: u64,
    pub(crate) labels: &'a [u8],
    partial: Partial,
    members: Members<'a>,
}

pub(crate) struct Partition {
    interval: i64,
    /// An earlier owner whose state is lost may have written the windows up to this one. Their frames are
    /// discarded, because they could be counted twice.
    floor: i64,
    /// For each sender, the highest merged sequence number and the time of that merge.
    marks: BTreeMap<u64, (u64, i64)>,
    /// The last timestamp that was used, or that an earlier owner or rule may have used. A total that is
    /// written before it would look like a reset.
    last_timestamp: i64,
    /// Some node has lost samples from before this time.
    lost_until: i64,
    /// The windows that end in this period may lack targets that were not scraped since the start.
    starting: Range<i64>,
    /// The windows that overlap this period may lack increases because of a restart.
    interruption: Option<Range<i64>>,
    start: Start,
    pub(crate) output: OutputGroups,
    pub(crate) duplicates: Duplicates,
}

impl Partition {
    /// Creates a partition without state.
    pub(crate) fn new(interval: i64, now: i64, settings: Settings) -> Self {
        let delay = settings.delay;
        let floor = last_window(now - delay + MAX_SKEW.min(delay / 2), interval);
        Self {
            interval,
            floor,
            marks: BTreeMap::new(),
            last_timestamp: now - delay + settings.shift(),
            lost_until: 0,
            duplicates: Duplicates::default(),
            starting: 0..now + interval.min(LOOKBACK),
            interruption: None,
            start: Start::Empty,
            output: OutputGroups::starting_after(floor),
        }
    }

    /// Returns the last window whose frames are discarded.
    pub(crate) fn floor(&self) -> i64 {
        self.floor
    }

    /// Whether the next window can have its end as its timestamp, because the previous ones had theirs.
    pub(crate) fn has_window_end_timestamps(&self, delay: i64) -> bool {
        self.last_timestamp < self.output.written + delay / 2
    }

    /// Returns the highest sequence number of `sender` that is merged.
    pub(crate) fn mark(&self, sender: u64) -> u64 {
        self.marks.get(&sender).map_or(0, |(sequence, _)| *sequence)
    }

    /// Records that the frames of `sender` up to `sequence` are merged.
    pub(crate) fn set_mark(&mut self, sender: u64, sequence: u64, now: i64) {
        self.marks.insert(sender, (sequence, now));
    }

    /// Merges those entries of a frame that belong to this partition.
    pub(crate) fn merge(
        &mut self,
        frame: &ReceivedFrame<'_>,
        entries: Vec<Entry<'_>>,
        context: &mut Merge<'_>,
    ) {
        let window = frame.window;
        // The upper limit bounds the open windows if the sender's clock is wrong.
        let is_in_range = window > self.floor && window <= context.now + self.interval + MIN_RETENTION;

        // A late increase counts in the next open window.
        let open_window = window.max(window_end(self.output.written, self.interval));
        let is_late = is_in_range && window < open_window;

        for mut entry in entries {
            let samples = entry.partial.samples();
            if is_late {
                context.report.count(Problem::Late, samples);
                if !context.rule.has_counters() {
                    continue;
                }
                entry.partial = entry.partial.into_increase();
            }

            if !is_in_range && context.reunion.contains(&window) {
                context.report.count(Problem::Transition, samples);
            } else if !is_in_range {
                context.report.count(Problem::Undelivered, samples);
            } else if let Err(problem) = self.admit(&entry, window, context) {
                context.report.count(problem, samples);

                // The partial of another sender may still be admitted.
                if problem.is_limit() && context.rule.omits_partial_windows() {
                    self.duplicates.record_incomplete(open_window, [entry.hash]);
                }
            } else {
                let screening =
                    self.duplicates.screen(frame, open_window, entry.hash, entry.members, entry.partial);
                let partial = match screening {
                    Screening::Accepted(partial) => partial,
                    // The window must be open, so that it is not skipped.
                    Screening::Held => Partial::default(),
                    Screening::Omitted(partial) => {
                        context.report.count(Problem::Duplicate, samples);
                        partial
                    }
                };
                self.output.merge(entry.hash, open_window, partial);
            }
        }

        if frame.entries.is_empty() && is_in_range && window > self.output.written {
            self.duplicates.record_incomplete(window, rejections::decode(&frame.members));
        }
        self.annotate(frame.annotations);
    }

    /// Creates the group of an entry unless it exists.
    fn admit(&mut self, entry: &Entry<'_>, window: i64, context: &mut Merge<'_>) -> Result<(), Problem> {
        if self.output.update_labels(entry.hash, entry.labels) {
            return Ok(());
        }

        // The first scrape of a series only sets its baseline.
        let warm_up =
            if context.rule.has_increase() { context.scrape_interval.min(self.interval) } else { 0 };
        if !context.rule.may_produce(entry.labels) || window - self.interval < context.agreed_since + warm_up
        {
            return Err(Problem::Transition);
        }
        if (context.is_taken)(entry.hash) {
            return Err(Problem::Conflict);
        }

        context.admission.admit(entry.family, entry.labels, context.groups)?;
        self.output.insert(entry.hash, || entry.labels.into());
        context.groups += 1;
        Ok(())
    }

    /// Records that the partition continues after a clean stop. That has not affected the windows before the
    /// one that ends at `interrupted`.
    pub(crate) fn record_restart(&mut self, interrupted: i64, start: Start, now: i64) {
        // The previous start may have affected them.
        let has_partial_window = self.next_open().is_some_and(|window| window < self.starting.end);

        self.start = start;
        self.starting.start = if has_partial_window { 0 } else { interrupted };
        self.record_first_scrape(now, LOOKBACK);
        self.record_interruption(self.starting.start - self.interval..now);
    }

    /// Records that increases from a period may be missing, or arrive after their window is written.
    pub(crate) fn record_interruption(&mut self, period: Range<i64>) {
        let known = self.interruption.take().unwrap_or_else(|| period.clone());
        self.interruption = Some(known.start.min(period.start)..known.end.max(period.end));
    }

    /// Records that this node has scraped no target before `time`, and that some have this interval.
    pub(crate) fn record_first_scrape(&mut self, time: i64, scrape_interval: i64) {
        let all_scraped_at = time + scrape_interval.min(self.interval);

        if self.start != Start::HandedOver {
            self.starting.end = self.starting.end.max(all_scraped_at);
        }
        if let Some(interruption) = &mut self.interruption {
            interruption.end = interruption.end.max(all_scraped_at);
        }
    }

    /// Like [`Partition::record_loss`], unless another node has handed the partition over.
    pub(crate) fn record_own_loss(&mut self, until: i64) {
        if self.start != Start::HandedOver {
            self.record_loss(until);
        }
    }

    fn annotate(&mut self, encoded: &[u8]) {
        annotations::decode(encoded).for_each(|(hash, annotation)| self.output.annotate(hash, annotation));
    }

    /// Records that some node has lost samples from before `until`.
    pub(crate) fn record_loss(&mut self, until: i64) {
        self.lost_until = self.lost_until.max(until);
    }

    /// Writes the windows that are due. Those within `complete` have the samples of all nodes.
    /// `scrape_interval` is the longest one that is known.
    pub(crate) fn write(
        &mut self,
        emit: &Emit<'_>,
        complete: &Range<i64>,
        scrape_interval: i64,
        now: i64,
        report: &mut RuleReport,
    ) -> Vec<Batch> {
        let last = last_window(now - emit.settings.delay, self.interval);
        if self.output.written > last + self.interval + MIN_RETENTION {
            // The clock was corrected. Waiting for it to catch up would stop the output.
            self.output.written = last;
            self.floor = last;
            self.last_timestamp = last;
            self.starting.end = last;
            self.interruption = None;
            self.lost_until = 0;
        }

        let mut batches = Vec::new();
        while self.output.written < last {
            let next = self.next_open().filter(|window| *window > self.output.written);
            let end = next.map_or(last, |window| window.min(last));
            let start = end - self.interval;
            self.duplicates.resolve(end, &mut self.output);

            // After a change to earlier timestamps, the windows in between would be squeezed together.
            if end + emit.settings.shift() <= self.last_timestamp {
                report.count(Problem::Incomplete, self.output.samples_in(end));
                self.output.take_due(end);
                self.floor = end;
                continue;
            }

            let lost_until = complete.start.max(self.lost_until);
            let is_incomplete = start < lost_until || end > complete.end;
            if is_incomplete && emit.rule.outputs != [Output::Total] {
                report.count(Problem::Incomplete, self.output.samples_in(end));
            }

            let is_interrupted =
                self.interruption.as_ref().is_some_and(|period| start < period.end && end > period.start);
            let zero_at = Some(start + ZERO_OFFSET);
            let window = Window {
                end,
                zero_at,
                is_incomplete,
                lacks_baselines: is_interrupted || start < lost_until + scrape_interval.min(self.interval),
                start: self.starting.contains(&end).then_some(self.start),
            };
            if !is_incomplete && emit.rule.outputs.iter().any(|output| window.omits(*output)) {
                report.count(Problem::Transition, self.output.samples_in(end));
            }

            let written = self.output.write(emit.rule, emit.source, window);
            batches.extend(self.finish(written, emit));
        }
        batches
    }

    /// Returns last samples of the totals, with the increases of all open windows. They precede the zeros
    /// with which another owner starts.
    pub(crate) fn conclude(&mut self, emit: &Emit<'_>) -> Vec<Batch> {
        let Some(last) = self.output.last_open() else { return Vec::new() };
        let written = self.output.written;
        self.duplicates.resolve(last, &mut self.output);

        let has_time_for_zeros = self.last_timestamp < written + emit.settings.shift();
        let zero_at = has_time_for_zeros.then_some(written);
        let window = Window { zero_at, is_incomplete: true, ..Window::at(last) };

        let mut batches = self.output.write(emit.rule, emit.source, window);
        batches.retain(|batch| !batch.has_only_markers());
        self.output.written = written + 1;
        for batch in &mut batches {
            batch.timestamp = batch.timestamp.min(written + 1);
        }
        self.finish(batches, emit)
    }

    /// Returns staleness markers for all series.
    pub(crate) fn end(&mut self, emit: &Emit<'_>) -> Vec<Batch> {
        let markers = self.output.end(emit.rule, emit.source);
        self.finish(markers, emit)
    }

    /// Returns staleness markers for all series. Later windows continue them.
    pub(crate) fn interrupt(&mut self, emit: &Emit<'_>) -> Vec<Batch> {
        let markers = self.output.interrupt(emit.rule, emit.source, self.output.written + 1);
        self.finish(markers, emit)
    }

    /// See [`OutputGroups::reselect`].
    pub(crate) fn reselect(&mut self, emit: &Emit<'_>) -> Vec<Batch> {
        let markers = self.output.reselect(emit.rule, emit.source);
        self.finish(markers, emit)
    }

    /// Gives the batches of one window their timestamps, and a slot, so that the state of later components
    /// moves with the partition.
    fn finish(&mut self, mut batches: Vec<Batch>, emit: &Emit<'_>) -> Vec<Batch> {
        for simultaneous in batches.chunk_by_mut(|first, second| first.timestamp == second.timestamp) {
            let time = simultaneous[0].timestamp;
            let is_zeros = time < self.output.written && !simultaneous[0].has_only_markers();
            self.last_timestamp = (time + emit.settings.shift()).max(self.last_timestamp + 1);

            for batch in simultaneous {
                batch.timestamp = self.last_timestamp;
                batch.slot = Some(Slot {
                    start: self.output.written + emit.settings.delay,
                    interval: self.interval,
                    target: emit.rule.id.hash,
                    is_assigned: emit.settings.is_clustered,
                    part: if is_zeros { SlotPart::StartZeros } else { SlotPart::Window },
                    ..Slot::default()
                });
            }
        }
        batches
    }

    /// Returns the end of the earliest window with unwritten data.
    pub(crate) fn next_open(&self) -> Option<i64> {
        self.output.first_open().map(|time| window_end(time - 1, self.interval))
    }

    pub(crate) fn expire(&mut self, now: i64) {
        self.marks.retain(|_, (_, merged_at)| *merged_at >= now - MARK_RETENTION);

        let cutoff = self.output.written - retention(self.interval);
        self.output.expire(cutoff);
        self.duplicates.expire(self.output.written, cutoff);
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

        out.time(self.last_timestamp);
        out.time(self.lost_until);
        out.bytes(&self.output.encode_annotations());
        out.time(self.starting.end);
        self.duplicates.encode(&mut out);
        self.output.encode_superseded(&mut out);
        out.0
    }

    pub(crate) fn decode(bytes: &[u8], interval: i64) -> Option<Self> {
        let mut input = Reader(bytes);
        let floor = input.time()?;
        let mut marks = BTreeMap::new();
        for _ in 0..input.count()? {
            marks.insert(input.fixed()?, (input.varint()?, input.time()?));
        }
        let output = OutputGroups::decode(&mut input)?;
        let mut partition = Self {
            interval,
            floor,
            marks,
            last_timestamp: output.written,
            lost_until: 0,
            duplicates: Duplicates::default(),
            starting: 0..0,
            interruption: None,
            start: Start::HandedOver,
            output,
        };

        // The state of 1.0.0 ends here.
        if !input.is_empty() {
            partition.last_timestamp = input.time()?;
            partition.lost_until = input.time()?;
            partition.annotate(input.bytes()?);
            partition.starting.end = input.time()?;
            partition.duplicates = Duplicates::decode(&mut input)?;
            partition.output.decode_superseded(&mut input)?;
        }
        Some(partition)
    }
}

impl Divisible for Partition {
    fn absorb(&mut self, sibling: Self) {
        self.floor = self.floor.max(sibling.floor);
        self.last_timestamp = self.last_timestamp.max(sibling.last_timestamp);
        self.starting.end = self.starting.end.max(sibling.starting.end);
        self.record_loss(sibling.lost_until);
        if let Some(interruption) = sibling.interruption {
            self.record_interruption(interruption);
        }
        self.duplicates.absorb(sibling.duplicates);

        for (sender, mark) in sibling.marks {
            let own = self.marks.entry(sender).or_insert(mark);
            *own = mark.max(*own);
        }
        self.output.absorb(sibling.output);
    }

    fn split_off(&mut self, rule: &Arc<Rule>) -> Self {
        let output = self.output.split_off(rule);
        Self {
            marks: self.marks.clone(),
            duplicates: self.duplicates.clone(),
            starting: self.starting.clone(),
            interruption: self.interruption.clone(),
            output,
            ..*self
        }
    }
}

/// Returns the end of the last window that has ended by `time`.
fn last_window(time: i64, interval: i64) -> i64 {
    window_end(time, interval) - interval
}

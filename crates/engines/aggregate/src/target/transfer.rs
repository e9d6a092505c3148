//! Moves the state of a target to another node, or to other rules.

use std::sync::Arc;

use hashbrown::HashMap;

use super::updates::Updates;
use super::{Lane, Target};
use crate::codec::{Reader, Writer};
use crate::histogram::HistogramSum;
use crate::member::Observer;
use crate::output::OutputGroups;
use crate::plan::Plan;
use crate::rule::Rule;
use crate::siblings::Divisible;

/// The maximum number of absent series whose baselines move. They take a quarter of a handover's 4 MiB.
const MAX_ABSENT_BASELINES: usize = 45_000;

impl Target {
    pub(crate) fn encode(&self, out: &mut Writer) {
        // The last time and the flags are unused, but part of the stored format.
        out.fixed(self.id);
        for time in [self.seen, self.interval, self.lanes[0].slot, 0] {
            out.time(time);
        }
        for lane in &self.lanes {
            out.flag(true);
            lane.output.encode(out);
        }

        let planned = self.plans().flat_map(Plan::baselines_by_hash);
        let detached = self.detached.iter().filter(|(_, (_, time))| *time >= self.lanes[0].slot);

        let baselines = detached.map(|(hash, (baseline, _))| (*hash, *baseline)).chain(planned);
        let baselines: Vec<_> = baselines.collect();
        out.count(baselines.len());
        for (hash, baseline) in baselines {
            out.fixed(hash);
            out.float(baseline);
        }

        out.count(self.histograms.len());
        for (hash, (histogram, _)) in &self.histograms {
            out.fixed(*hash);
            histogram.encode(out);
        }
    }

    pub(crate) fn decode(input: &mut Reader<'_>) -> Option<Self> {
        let mut target =
            Self { id: input.fixed()?, seen: input.time()?, interval: input.time()?, ..Self::default() };
        let [last_success, _] = [input.time()?, input.time()?];
        for lane in &mut target.lanes {
            input.flag()?;
            lane.slot = last_success;
            lane.output = OutputGroups::decode(input)?;
        }

        let time = if last_success > 0 { last_success } else { target.seen };
        for _ in 0..input.count()? {
            target.detached.insert(input.fixed()?, (input.float()?, time));
        }
        for _ in 0..input.count()? {
            target.histograms.insert(input.fixed()?, (HistogramSum::decode(input)?, time));
        }
        Some(target)
    }

    /// Encodes what a stored state of 1.0.0 lacks.
    pub(crate) fn encode_extension(&self, out: &mut Writer) {
        out.flag(self.observer.is_some());
        self.observer.into_iter().for_each(|observer| observer.encode(out));
        // This time is unused, but part of the stored format.
        out.time(0);

        for (window, slot) in self.lanes.iter().map(|lane| lane.closed) {
            out.time(window);
            out.time(slot);
        }
    }

    pub(crate) fn decode_extension(&mut self, input: &mut Reader<'_>) -> Option<()> {
        if input.flag()? {
            self.observer = Some(Observer::decode(input)?);
        }
        input.time()?;

        for lane in &mut self.lanes {
            lane.closed = (input.time()?, input.time()?);
        }
        Some(())
    }

    /// Encodes the exposed timestamps. Without them, an older sample would be a reset or a lower baseline.
    pub(crate) fn encode_timestamps(&self, out: &mut Writer) {
        self.updates.encode(out);
    }

    pub(crate) fn decode_timestamps(&mut self, input: &mut Reader<'_>) -> Option<()> {
        self.updates = Updates::decode(input, self.lanes[0].slot)?;
        self.has_timestamps = !self.updates.is_empty();
        Some(())
    }

    /// Encodes what the next owner needs to recognize an outdated state.
    pub(crate) fn encode_continuity(&self, out: &mut Writer) {
        out.time(self.last_scrape);
        out.flag(self.may_be_outdated);
    }

    pub(crate) fn decode_continuity(&mut self, input: &mut Reader<'_>) -> Option<()> {
        self.last_scrape = input.time()?;
        self.may_be_outdated = input.flag()?;
        Some(())
    }

    /// Encodes the baselines of the series that the last scrape lacked, with their times.
    pub(crate) fn encode_absent(&self, out: &mut Writer) {
        let absent = self.detached.iter().filter(|(_, (_, time))| *time < self.lanes[0].slot);
        let absent = absent.take(MAX_ABSENT_BASELINES);

        out.count(absent.clone().count());
        for (hash, (baseline, time)) in absent {
            out.fixed(*hash);
            out.float(*baseline);
            out.time(*time);
        }
    }

    pub(crate) fn decode_absent(&mut self, input: &mut Reader<'_>) -> Option<()> {
        for _ in 0..input.count()? {
            let hash = input.fixed()?;
            let baseline = input.float()?;
            let time = input.time()?;

            self.detached.insert(hash, (baseline, time));
            self.histograms.entry(hash).and_modify(|(_, seen)| *seen = time);
        }
        Some(())
    }
}

impl Divisible for Target {
    fn absorb(&mut self, mut sibling: Self) {
        self.discard_plans();
        sibling.discard_plans();

        self.seen = self.seen.max(sibling.seen);
        self.interval = self.interval.max(sibling.interval);
        self.last_scrape = self.last_scrape.max(sibling.last_scrape);
        self.may_be_outdated |= sibling.may_be_outdated;
        self.observer = self.observer.or(sibling.observer);
        self.has_ended |= sibling.has_ended;
        self.has_timestamps |= sibling.has_timestamps;
        keep_latest(&mut self.detached, sibling.detached);
        keep_latest(&mut self.histograms, sibling.histograms);
        self.updates.absorb(sibling.updates);

        for (lane, other) in self.lanes.iter_mut().zip(sibling.lanes) {
            lane.slot = lane.slot.max(other.slot);
            lane.closed = lane.closed.max(other.closed);
            lane.output.absorb(other.output);
        }
    }

    /// Baselines have no labels, so each rule gets all of them.
    fn split_off(&mut self, rule: &Arc<Rule>) -> Self {
        self.discard_plans();

        let lanes = self.lanes.each_mut().map(|lane| Lane {
            slot: lane.slot,
            closed: lane.closed,
            output: lane.output.split_off(rule),
            ..Lane::default()
        });
        Self {
            lanes,
            detached: self.detached.clone(),
            histograms: self.histograms.clone(),
            updates: self.updates.clone(),
            takeover: self.takeover.clone(),
            ..*self
        }
    }
}

/// The targets of one source.
impl Divisible for Vec<Target> {
    fn absorb(&mut self, sibling: Self) {
        for other in sibling {
            // The plans refer to the groups of the sibling, so the target cannot just be moved.
            Target::find(self, other.id).absorb(other);
        }
    }

    fn split_off(&mut self, rule: &Arc<Rule>) -> Self {
        self.iter_mut().map(|target| target.split_off(rule)).collect()
    }
}

/// Adds the baselines that are missing or older in `own`.
fn keep_latest<T>(own: &mut HashMap<u64, (T, i64)>, others: HashMap<u64, (T, i64)>) {
    for (hash, (baseline, time)) in others {
        if own.get(&hash).is_none_or(|(_, own_time)| *own_time < time) {
            own.insert(hash, (baseline, time));
        }
    }
}

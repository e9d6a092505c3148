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

impl Target {
    /// Whether a baseline with this time is encoded. The next owner assumes that it is from the last scrape.
    fn is_transferable(&self, time: i64) -> bool {
        // The increase since an older baseline would fall into one window. Sending its time would not make it
        // safe: the series may be absent because relabeling has changed, and have counted under other labels.
        time >= self.oldest_baseline(self.seen) && time >= self.lanes[0].slot
    }

    pub(crate) fn encode(&self, out: &mut Writer) {
        // The last time and the flags are read only by 1.0.0.
        out.fixed(self.id);
        for time in [self.seen, self.interval, self.lanes[0].slot, 0] {
            out.time(time);
        }
        for lane in &self.lanes {
            out.flag(true);
            lane.output.encode(out);
        }

        let planned = self.plans().flat_map(Plan::baselines_by_hash);
        let detached = self.detached.iter().filter(|(_, (_, time))| self.is_transferable(*time));
        let is_current = |hash: u64| !self.updates.is_behind(hash, self.lanes[0].slot);

        let baselines = detached.map(|(hash, (baseline, _))| (*hash, *baseline)).chain(planned);
        let baselines: Vec<_> = baselines.filter(|(hash, _)| is_current(*hash)).collect();
        out.count(baselines.len());
        for (hash, baseline) in baselines {
            out.fixed(hash);
            out.float(baseline);
        }

        let histograms = self
            .histograms
            .iter()
            .filter(|(hash, (_, time))| self.is_transferable(*time) && is_current(**hash));
        out.count(histograms.clone().count());
        for (hash, (histogram, _)) in histograms {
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

    /// Encodes what 1.0.0 does not have.
    pub(crate) fn encode_extension(&self, out: &mut Writer) {
        out.flag(self.observer.is_some());
        self.observer.into_iter().for_each(|observer| observer.encode(out));
        out.time(self.counted_until);

        for (window, slot) in self.lanes.iter().map(|lane| lane.closed) {
            out.time(window);
            out.time(slot);
        }
    }

    pub(crate) fn decode_extension(&mut self, input: &mut Reader<'_>) -> Option<()> {
        if input.flag()? {
            self.observer = Some(Observer::decode(input)?);
        }
        self.counted_until = input.time()?;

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
        self.counted_until = self.counted_until.max(sibling.counted_until);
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

//! The first stage of a rule, which runs where the samples arrive and produces partials.

use std::collections::BTreeMap;
use std::sync::Arc;

use hashbrown::HashMap;
use model::source_state::SourceId;
use model::{Batch, Slot};

use crate::codec::{Reader, Writer};
use crate::group_table::GroupTable;
use crate::input::Input;
use crate::member::SharedLists;
use crate::open_window::{Contributor, OpenWindow, Payload};
use crate::output::{OutputGroups, Window};
use crate::partial::{Omission, Partial, SamplePosition};
use crate::pushed::{PushedSample, PushedState};
use crate::rule::{Output, Rule};
use crate::share;
use crate::siblings::Divisible;
use crate::stats::RuleReport;
use crate::target::{Freshness, KeySharing, SuspendedTargets, Target};
use crate::window_end;

#[derive(Default)]
pub(crate) struct FirstStage {
    pub(crate) table: GroupTable,
    /// By window end.
    windows: BTreeMap<i64, OpenWindow>,
    targets: HashMap<SourceId, Vec<Target>>,
    suspended: SuspendedTargets,
    pushed: PushedState,
}

impl FirstStage {
    /// Returns the memory that the groups and the pushed series are charged.
    pub(crate) fn bytes(&self) -> usize {
        // The charge of a group covers two windows. Slow senders open more.
        let further_partials = self.windows.len().saturating_sub(2) * self.table.capacity();
        self.table.bytes + self.pushed.bytes() + further_partials * size_of::<Partial>()
    }

    /// Returns the state of the target of a batch.
    pub(crate) fn target(&mut self, source: SourceId, input: &Input<'_>) -> &mut Target {
        self.suspended.resume(source, self.targets.entry(source).or_default(), input)
    }

    /// Adapts to a rule that selects other series. The remaining ones keep their baselines and partials.
    pub(crate) fn reselect(&mut self, rule: &Rule) {
        self.targets.values_mut().flatten().for_each(Target::discard_plans);

        let groups = (0..self.table.capacity()).map(|number| self.table.get(number));
        let is_kept: Vec<bool> =
            groups.map(|group| group.is_some_and(|group| rule.may_produce(&group.labels))).collect();
        self.table.retain(&is_kept);
        self.windows.values_mut().for_each(|window| window.retain(&is_kept));
    }

    /// Adds a batch to the window that contains its slot.
    pub(crate) fn add(
        &mut self,
        source: SourceId,
        input: &Input<'_>,
        interval: i64,
        report: &mut RuleReport,
    ) {
        if input.batch.slot.is_none() {
            return self.add_pushed(input, interval, report);
        }

        let window = window_end(input.slot.start, interval);
        let target = self.suspended.resume(source, self.targets.entry(source).or_default(), input);
        let position =
            if target.closes(input, window) { SamplePosition::Last } else { SamplePosition::Earlier };
        let has_only_total = input.rule.outputs == [Output::Total];

        let open = self.windows.entry(window).or_default();
        target.read(input, &mut self.table, report, |contributor, sample, freshness| {
            let partial = open.partial_of(contributor, input.isolated);

            // Like its input, a total gets no sample until a timestamp advances. Steps would bias `rate()`.
            if freshness == Freshness::Repeated && has_only_total {
                partial.add_repeat(sample);
            } else {
                partial.add(sample, position);
            }
        });

        target.list_members(input, &mut open.listing);
        target.list_rejections(input, &mut open.rejections);
    }

    /// Records that the target of a slot is no longer scraped.
    pub(crate) fn end_target(&mut self, source: SourceId, slot: Slot) {
        for target in self.targets.get_mut(&source).into_iter().flatten() {
            target.has_ended |= target.id == slot.target;
        }
    }

    fn add_pushed(&mut self, input: &Input<'_>, interval: i64, report: &mut RuleReport) {
        let rejected = self.pushed.read(input, interval, &mut self.table, report, |pushed| {
            let PushedSample { contributor, sample, time, period } = pushed;
            let open = self.windows.entry(window_end(time, interval)).or_default();
            let partial = open.partial_of(contributor, input.isolated);
            let Some(period) = period else { return partial.add(sample, SamplePosition::Earlier) };

            partial.add_without_increase(sample, SamplePosition::Earlier);
            for (end, share) in share::by_window(period, interval) {
                let open = self.windows.entry(end).or_default();
                open.partial_of(contributor, input.isolated).add_share(sample, share);
            }
        });

        for (time, group) in rejected {
            self.windows.entry(window_end(time, interval)).or_default().rejections.add_pushed(group);
        }
    }

    /// Aggregates a batch within its scrape, and returns the output.
    pub(crate) fn aggregate_scrape(
        &mut self,
        source: SourceId,
        input: &Input<'_>,
        report: &mut RuleReport,
    ) -> Vec<Batch> {
        let batch = input.batch;
        let target = self.suspended.resume(source, self.targets.entry(source).or_default(), input);
        // The markers of a failed scrape end the body's series. Those of a removed target also end `up`.
        let is_affected = if batch.has_only_markers() {
            target.has_ended |= batch.live_layouts.is_none();
            [true, batch.live_layouts.is_none()]
        } else {
            add_scrape(target, input, &mut self.table, report);
            [!input.is_report(), input.is_report()]
        };
        let mut batches = Vec::new();
        for (lane, is_affected) in target.lanes.iter_mut().zip(is_affected) {
            if is_affected && lane.output.written != batch.timestamp {
                batches.extend(lane.output.write(input.rule, batch.source, Window::at(batch.timestamp)));
            }
        }
        for output in &mut batches {
            output.slot = batch.slot;
            output.target.clone_from(&batch.target);
        }
        batches
    }

    /// Removes the windows that have ended by `now`, and returns their partials.
    pub(crate) fn seal(&mut self, now: i64, lists: &mut SharedLists) -> Vec<Payload> {
        let mut payloads: Vec<Payload> = Vec::new();
        while let Some(entry) = self.windows.first_entry().filter(|entry| *entry.key() <= now) {
            let (end, window) = entry.remove_entry();
            payloads.extend(window.encode(end, &self.table, lists));

            for number in window.groups() {
                if let Some(key) = self.table.get_mut(number) {
                    key.annotation.exemplar = None;
                }
            }
        }
        payloads
    }

    /// Removes the targets, baselines and groups that are no longer in use.
    pub(crate) fn expire(&mut self, rule: &Rule, now: i64) {
        self.pushed.expire(now);
        self.suspended.expire(now);
        self.targets.retain(|_, targets| {
            targets.retain_mut(|target| target.expire(rule, now));
            !targets.is_empty()
        });
        let mut is_used = vec![false; self.table.capacity()];
        for number in self.targets.values().flatten().flat_map(Target::groups) {
            is_used[number] = true;
        }
        for number in self.windows.values().flat_map(OpenWindow::groups) {
            is_used[number as usize] = true;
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

    /// Returns staleness markers at `time` for the outputs of a source's targets, which can still continue.
    pub(crate) fn interrupt(&mut self, rule: &Rule, source: SourceId, time: i64) -> Vec<Batch> {
        let outputs = self.outputs_of(source);
        outputs.flat_map(|output| output.interrupt(rule, source.key, time.max(output.written + 1))).collect()
    }

    /// Iterates over the outputs of a source's targets.
    fn outputs_of(&mut self, source: SourceId) -> impl Iterator<Item = &mut OutputGroups> {
        let targets = self.targets.get_mut(&source).into_iter().flatten();
        targets.flat_map(|target| &mut target.lanes).map(|lane| &mut lane.output)
    }

    /// Whether the series with this hash has recently been pushed.
    pub(crate) fn has_pushed(&self, series: u64) -> bool {
        self.pushed.contains(series)
    }

    /// See [`PushedState::awaits_second_sample`].
    pub(crate) fn awaits_second_push(&self) -> bool {
        self.pushed.awaits_second_sample()
    }

    /// Whether the target of a batch has a state to continue. Other targets of its source do not count.
    pub(crate) fn has_state_for(&self, source: SourceId, batch: &Batch) -> bool {
        let active = self.targets.get(&source).map(Vec::as_slice).unwrap_or_default();
        self.suspended.has_state_for(source, active, batch)
    }

    pub(crate) fn sources(&self) -> impl Iterator<Item = SourceId> {
        self.targets.keys().copied()
    }

    /// Suspends the targets of a source, and returns their state for its next owner.
    pub(crate) fn export(&mut self, source: SourceId, sharing: KeySharing) -> Option<Vec<u8>> {
        let active = self.targets.remove(&source).unwrap_or_default();
        encode_targets(&self.suspended.hand_over(source, active, sharing))
    }

    /// Removes the targets of a source, and returns their state for the next process.
    pub(crate) fn store(&mut self, source: SourceId) -> Option<Vec<u8>> {
        let active = self.targets.remove(&source)?;
        encode_targets(&Vec::from_iter(&active))
    }

    /// Suspends the targets of a source, and adds those of its previous owner.
    pub(crate) fn import(&mut self, source: SourceId, targets: Option<Vec<Target>>) {
        let mut earlier = self.targets.remove(&source).unwrap_or_default();
        self.targets.extend(targets.map(|targets| (source, targets)));

        self.bridge(source, &mut earlier);
        self.suspended.add(source, earlier);
    }

    /// Applies [`Target::bridge_takeover`] to the targets of a source that have an `earlier` state.
    pub(crate) fn bridge(&mut self, source: SourceId, earlier: &mut [Target]) {
        for target in self.targets.get_mut(&source).into_iter().flatten() {
            if let Some(earlier) = earlier.iter_mut().find(|earlier| earlier.id == target.id) {
                target.bridge_takeover(earlier);
            }
        }
    }

    /// Removes the targets of a source whose last scrape was due before `time`, and returns their state.
    pub(crate) fn take_unscraped(&mut self, source: SourceId, time: i64) -> Option<Vec<u8>> {
        let targets = self.targets.get_mut(&source)?;
        let unscraped = Vec::from_iter(targets.extract_if(.., |target| target.seen < time));

        encode_targets(&Vec::from_iter(&unscraped))
    }
}

/// The windows must be sealed first, because each rule numbers its own groups. Suspended targets are
/// discarded, because the rules can have their states from different scrapes.
impl Divisible for FirstStage {
    fn absorb(&mut self, sibling: Self) {
        self.suspended = SuspendedTargets::default();

        self.pushed.absorb(sibling.pushed);
        for (source, targets) in sibling.targets {
            self.targets.entry(source).or_default().absorb(targets);
        }
    }

    fn split_off(&mut self, rule: &Arc<Rule>) -> Self {
        self.suspended = SuspendedTargets::default();

        let targets =
            self.targets.iter_mut().map(|(source, targets)| (*source, Divisible::split_off(targets, rule)));
        Self { targets: targets.collect(), pushed: self.pushed.split_off(rule), ..Self::default() }
    }
}

/// Adds a scrape to the outputs of its target.
fn add_scrape(target: &mut Target, input: &Input<'_>, table: &mut GroupTable, report: &mut RuleReport) {
    let mut partials: HashMap<u32, Partial> = HashMap::new();

    target.read(input, table, report, |Contributor { group, .. }, sample, freshness| {
        let partial = partials.entry(group).or_default();

        // Like its input, a total gets no sample until a timestamp advances.
        let has_only_repeats = partial.is_empty() || partial.omission == Omission::Total;
        partial.omission = if has_only_repeats && freshness == Freshness::Repeated {
            Omission::Total
        } else {
            Omission::None
        };

        partial.add(sample, SamplePosition::Last);
    });

    let output = &mut target.lanes[usize::from(input.is_report())].output;
    for (group, partial) in partials {
        if let Some(key) = table.get_mut(group) {
            if !output.update_labels(key.hash, &key.labels) {
                output.insert(key.hash, || key.labels.clone());
            }
            output.merge(key.hash, input.batch.timestamp, partial);
            output.annotate(key.hash, key.annotation.take());
        }
    }
}

/// Returns `None` if there are no targets.
fn encode_targets(targets: &[&Target]) -> Option<Vec<u8>> {
    if targets.is_empty() {
        return None;
    }

    let mut out = Writer::default();
    out.count(targets.len());
    targets.iter().for_each(|target| target.encode(&mut out));
    targets.iter().for_each(|target| target.encode_extension(&mut out));
    targets.iter().for_each(|target| target.encode_timestamps(&mut out));
    targets.iter().for_each(|target| target.encode_continuity(&mut out));
    targets.iter().for_each(|target| target.encode_absent(&mut out));
    targets.iter().for_each(|target| target.encode_takeover(&mut out));
    Some(out.0)
}

/// Decodes the result of [`encode_targets`].
pub(crate) fn decode_targets(bytes: &[u8]) -> Option<Vec<Target>> {
    let mut input = Reader(bytes);
    let count = input.count()?;
    let mut targets: Vec<Target> = (0..count).map(|_| Target::decode(&mut input)).collect::<Option<_>>()?;

    // The state of 1.0.0 ends here.
    if !input.is_empty() {
        targets.iter_mut().try_for_each(|target| target.decode_extension(&mut input))?;
    }

    // The state of 1.1.0 ends here.
    if !input.is_empty() {
        targets.iter_mut().try_for_each(|target| target.decode_timestamps(&mut input))?;
    }
    if !input.is_empty() {
        targets.iter_mut().try_for_each(|target| target.decode_continuity(&mut input))?;
    }

    // The state of the second release 1.1.0 ends here.
    if !input.is_empty() {
        targets.iter_mut().try_for_each(|target| target.decode_absent(&mut input))?;
    }

    // The state of 1.3.0 ends here.
    if !input.is_empty() {
        targets.iter_mut().try_for_each(|target| target.decode_takeover(&mut input))?;
    }
    Some(targets)
}

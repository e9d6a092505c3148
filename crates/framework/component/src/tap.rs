//! Live debugging of the data that passes through a component. Without viewers, the cost is one atomic load.

use std::ops::BitOr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use model::flow::Signal;
use model::{Item, ItemRef};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::drop_trace::{OutputReport, OutputTracker};

/// The maximum number of items sent to a viewer per second, which is as many as a person can read.
const MAX_PUBLISHED_PER_SECOND: u32 = 20;
/// The maximum number of items traced through the component per viewer and second. A viewer's filter applies
/// to the outcome too, so this covers a large page. It takes about a tenth of a second.
const MAX_TRACED_PER_SECOND: u32 = 20_000;
/// An item that passes through stages alone counts as this many, because it splits its batch.
const STAGED_TRACE_COST: u32 = 20;
/// The maximum number of items searched per viewer and second.
const MAX_SCANNED_PER_SECOND: u32 = 100_000;
/// The number of items between checks of the viewers' remaining budget.
const BUDGET_CHECK_INTERVAL: usize = 64;
const SECOND: Duration = Duration::from_secs(1);
/// The number of items buffered for a slow viewer. Further items are dropped.
const VIEWER_BUFFER: usize = 100;

/// An item that passed through a component.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TapEvent {
    /// The input item, or `None` if the component produced the item itself.
    pub input: Option<Item>,
    /// The resulting output, which is empty if the component dropped or buffered the item. `None` if the
    /// output is unknown.
    pub output: Option<Vec<Item>>,
    /// The part of the component that dropped the item, if known.
    pub dropped_by: Option<String>,
    /// The block of that part, as in [`DroppingStage::path`](crate::DroppingStage::path).
    pub dropped_at: Vec<(&'static str, usize)>,
    /// The cause, if no rule of the user has dropped the item.
    pub loss: Option<self_metrics::LossCause>,
}

impl TapEvent {
    /// Whether the input produced no output.
    #[must_use]
    pub fn is_dropped(&self) -> bool {
        self.input.is_some() && self.output.as_ref().is_some_and(Vec::is_empty)
    }

    /// Whether the output differs from the input.
    #[must_use]
    pub fn is_changed(&self) -> bool {
        match (&self.input, self.output.as_deref()) {
            (Some(input), Some(output)) => !output.is_empty() && output != std::slice::from_ref(input),
            _ => false,
        }
    }
}

/// A viewer's filter.
#[derive(Clone, Debug, Default)]
pub struct TapFilter {
    /// Text that an item's line or labels must contain (see [`Item::contains_text`]). An empty string matches
    /// all items.
    pub text: String,
    /// The outcome to filter for.
    pub outcome: OutcomeFilter,
}

/// A filter on the outcome of an item.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OutcomeFilter {
    /// All items.
    #[default]
    All,
    /// Items that were changed.
    Changed,
    /// Items that were dropped.
    Dropped,
    /// Items that were forwarded, whether or not they were changed.
    Forwarded,
}

/// A condition on the labels of an item. It runs in the pipeline, so it must be fast.
pub trait LabelMatcher: Send + Sync {
    /// Whether an item with these labels, followed by its structured metadata, is selected.
    fn matches(&self, labels: &[(&str, &str)]) -> bool;
}

/// Selects items exactly, so that items which merely contain a text do not use up a viewer's rate limit.
#[derive(Clone)]
pub struct ItemSelector {
    /// The kinds of items, as in [`Signal::ITEMS_BY_KIND`].
    pub kinds: &'static [&'static str],
    /// The condition on their labels.
    pub labels: Arc<dyn LabelMatcher>,
}

impl ItemSelector {
    fn matches_item(&self, item: &ItemRef<'_>) -> bool {
        let mut labels: Vec<(&str, &str)> =
            item.labels.iter().map(|(name, value)| (&**name, &**value)).collect();
        labels.extend_from_slice(item.metadata);
        self.labels.matches(&labels)
    }

    fn matches_event(&self, event: &TapEvent) -> bool {
        event.input.iter().chain(event.output.iter().flatten()).any(|item| {
            let metadata = item.metadata.iter().map(|(name, value)| (name.as_str(), value.as_str()));
            let labels: Vec<(&str, &str)> = item.labels.iter().chain(metadata).collect();
            self.labels.matches(&labels)
        })
    }
}

/// The outcomes that the events of a publisher can have. Events use up only the budget of the viewers that
/// could match them, so that a busy component's other items do not crowd out the dropped ones.
#[derive(Clone, Copy)]
pub(crate) enum Outcomes {
    /// The events have only an input.
    Unknown,
    /// The events have only an output.
    Forwarded,
    /// All items were dropped.
    Dropped,
    /// The items are traced.
    Any,
    /// Like `Any`, for items that pass through the component one at a time.
    Staged,
}

/// What is known about events before they are built.
#[derive(Clone, Copy)]
pub(crate) struct EventClass {
    outcomes: Outcomes,
    /// The kind of their items, if the publisher specifies it.
    kind: Option<&'static str>,
}

impl From<Outcomes> for EventClass {
    fn from(outcomes: Outcomes) -> Self {
        Self { outcomes, kind: None }
    }
}

impl TapFilter {
    fn matches(&self, event: &TapEvent) -> bool {
        let mut items = event.input.iter().chain(event.output.iter().flatten());
        let outcome_matches = match self.outcome {
            OutcomeFilter::All => true,
            OutcomeFilter::Changed => event.is_changed(),
            OutcomeFilter::Dropped => event.is_dropped(),
            OutcomeFilter::Forwarded => event.output.as_ref().is_some_and(|output| !output.is_empty()),
        };
        outcome_matches && (self.text.is_empty() || items.any(|item| item.contains_text(&self.text)))
    }
}

/// A component's live debugging tap. Clones share their state.
#[derive(Clone, Default)]
pub struct Tap(Arc<Inner>);

#[derive(Default)]
struct Inner {
    /// Whether the component receives or forwards data.
    is_supported: AtomicBool,
    /// The number of viewers.
    viewer_count: AtomicUsize,
    viewers: Mutex<Vec<Viewer>>,
    /// The offset at which sampling of the next batch starts.
    sample_offset: AtomicUsize,
    /// The number of forwarded items, by kind.
    sent: Mutex<Vec<(&'static str, Arc<AtomicU64>)>>,
    /// The number of items that were recorded as dropped, by kind.
    dropped: Mutex<Vec<(&'static str, Arc<AtomicU64>)>>,
    /// The outcomes of the component's output, by kind.
    trackers: Mutex<Vec<(&'static str, Arc<OutputTracker>)>>,
}

struct Viewer {
    filter: TapFilter,
    selector: Option<ItemSelector>,
    sender: mpsc::Sender<TapEvent>,
    /// The start of the one-second window for the counters below.
    window_start: Instant,
    scanned: u32,
    traced: u32,
    published: u32,
}

impl Viewer {
    fn accepts_kind(&self, class: EventClass) -> bool {
        self.selector.as_ref().zip(class.kind).is_none_or(|(selector, kind)| selector.kinds.contains(&kind))
    }

    fn can_match(&self, class: EventClass) -> bool {
        let can_match = match (self.filter.outcome, class.outcomes) {
            (OutcomeFilter::All, _) | (_, Outcomes::Any | Outcomes::Staged) => true,
            (filter, Outcomes::Dropped) => filter == OutcomeFilter::Dropped,
            (filter, Outcomes::Forwarded) => filter == OutcomeFilter::Forwarded,
            (_, Outcomes::Unknown) => false,
        };

        // A disconnected viewer is only removed when an item is published.
        (can_match && self.accepts_kind(class)) || self.sender.is_closed()
    }

    fn has_budget(&mut self) -> bool {
        if self.window_start.elapsed() >= SECOND {
            (self.window_start, self.scanned, self.traced, self.published) = (Instant::now(), 0, 0, 0);
        }
        // Report budget for a disconnected viewer, because it is only removed when an item is published.
        let is_within_budget = self.published < MAX_PUBLISHED_PER_SECOND
            && self.traced < MAX_TRACED_PER_SECOND
            && self.scanned < MAX_SCANNED_PER_SECOND;
        self.sender.is_closed() || is_within_budget
    }

    fn matches_item(&mut self, class: EventClass, item: &ItemRef<'_>) -> bool {
        self.scanned += 1;
        if !self.has_budget() {
            return false;
        }

        // Only the output may have the text. Searching it leaves half of the budget to matching inputs.
        let may_search_output = matches!(class.outcomes, Outcomes::Any | Outcomes::Staged)
            && self.traced < MAX_TRACED_PER_SECOND / 2;
        let has_text =
            || self.filter.text.is_empty() || may_search_output || item.contains_text(&self.filter.text);
        let is_selected = || self.selector.as_ref().is_none_or(|selector| selector.matches_item(item));
        self.sender.is_closed() || (has_text() && is_selected())
    }

    fn matches_event(&self, class: EventClass, event: &TapEvent) -> bool {
        self.accepts_kind(class)
            && self.filter.matches(event)
            && self.selector.as_ref().is_none_or(|selector| selector.matches_event(event))
    }
}

impl Tap {
    /// Subscribes to matching items until the returned receiver is dropped.
    #[must_use]
    pub fn subscribe(&self, filter: TapFilter) -> mpsc::Receiver<TapEvent> {
        self.add_viewer(filter, None)
    }

    /// Like [`Tap::subscribe`], for the selected items with this outcome.
    #[must_use]
    pub fn subscribe_to(&self, selector: ItemSelector, outcome: OutcomeFilter) -> mpsc::Receiver<TapEvent> {
        self.add_viewer(TapFilter { outcome, ..TapFilter::default() }, Some(selector))
    }

    fn add_viewer(&self, filter: TapFilter, selector: Option<ItemSelector>) -> mpsc::Receiver<TapEvent> {
        let (sender, receiver) = mpsc::channel(VIEWER_BUFFER);
        let mut viewers = self.0.viewers.lock();
        viewers.retain(|viewer| !viewer.sender.is_closed());
        viewers.push(Viewer {
            filter,
            selector,
            sender,
            window_start: Instant::now(),
            scanned: 0,
            traced: 0,
            published: 0,
        });
        self.0.viewer_count.store(viewers.len(), Ordering::Relaxed);
        receiver
    }

    /// Whether the component supports live debugging. Some components neither receive nor forward data.
    #[must_use]
    pub fn is_supported(&self) -> bool {
        self.0.is_supported.load(Ordering::Relaxed)
    }

    /// Marks the component as supporting live debugging.
    pub(crate) fn mark_supported(&self) {
        self.0.is_supported.store(true, Ordering::Relaxed);
    }

    /// Whether both belong to the same instance of a component.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Whether there are any viewers.
    #[must_use]
    pub fn has_viewers(&self) -> bool {
        self.0.viewer_count.load(Ordering::Relaxed) > 0
    }

    /// Returns the number of items forwarded since the component was built, by kind. If there are several
    /// kinds, those with a count of zero are omitted.
    #[must_use]
    pub fn sent(&self) -> Vec<(&'static str, u64)> {
        let sent = self.0.sent.lock();
        let counts = sent.iter().map(|(kind, counter)| (*kind, counter.load(Ordering::Relaxed)));
        counts.filter(|(_, count)| *count > 0 || sent.len() == 1).collect()
    }

    /// Returns the counter of forwarded items of a kind. The counter survives argument updates.
    pub(crate) fn counter(&self, kind: &'static str) -> Arc<AtomicU64> {
        entry_for_kind(&mut self.0.sent.lock(), kind)
    }

    /// Returns the number of items that a [`DropRecorder`](crate::DropRecorder) has counted since the
    /// component was built, by kind. Kinds with a count of zero are omitted.
    #[must_use]
    pub fn dropped(&self) -> Vec<(&'static str, u64)> {
        let dropped = self.0.dropped.lock();
        let counts = dropped.iter().map(|(kind, counter)| (*kind, counter.load(Ordering::Relaxed)));
        counts.filter(|(_, count)| *count > 0).collect()
    }

    /// Returns the counter of dropped items of a kind. The counter survives argument updates.
    pub(crate) fn drop_counter(&self, kind: &'static str) -> Arc<AtomicU64> {
        entry_for_kind(&mut self.0.dropped.lock(), kind)
    }

    /// Returns the outcomes of each kind of output since the previous call. The list is empty for a component
    /// that cannot forward data.
    #[must_use]
    pub fn take_output_reports(&self) -> Vec<(&'static str, OutputReport)> {
        self.0.trackers.lock().iter().map(|(kind, tracker)| (*kind, tracker.take_report())).collect()
    }

    /// Returns the tracker for a kind of output. The tracker survives argument updates.
    pub(crate) fn tracker(&self, kind: &'static str) -> Arc<OutputTracker> {
        entry_for_kind(&mut self.0.trackers.lock(), kind)
    }

    /// Publishes data that the component produced itself.
    pub fn publish_output<S: Signal>(&self, data: &S::Data<'_>) {
        let event = |item| TapEvent { output: Some(vec![item]), ..TapEvent::default() };
        self.sample_for::<S>(Outcomes::Forwarded, data, event);
    }

    /// Publishes the input of a component that forwards nothing or whose output cannot be traced.
    pub fn publish_input<S: Signal>(&self, data: &S::Data<'_>) {
        let event = |item| TapEvent { input: Some(item), ..TapEvent::default() };
        self.sample_for::<S>(Outcomes::Unknown, data, event);
    }

    /// Publishes a sample of the items, using `trace` to determine the outcome of each.
    pub fn sample<S: Signal>(&self, data: &S::Data<'_>, trace: impl Fn(Item) -> TapEvent) {
        self.sample_for::<S>(Outcomes::Any, data, trace);
    }

    /// Like [`Tap::sample`], for a `trace` that yields only these outcomes.
    pub(crate) fn sample_for<S: Signal>(
        &self,
        outcomes: Outcomes,
        data: &S::Data<'_>,
        trace: impl Fn(Item) -> TapEvent,
    ) {
        if !self.has_viewers() {
            return;
        }

        let kind = Some(S::items_of(S::kind(data)).name());
        let class = EventClass { outcomes, kind };
        if !self.has_budget(class) {
            return;
        }

        // A target's series always arrive in the same order, so rotate the offset to sample different ones.
        // Log lines keep their order.
        let has_order = S::split_around(data, 0).is_some();
        let sample_offset = if has_order { 0 } else { self.0.sample_offset.load(Ordering::Relaxed) };
        let first = sample_offset % S::count(data).max(1);
        let items = S::items(data).skip(first).chain(S::items(data).take(first));
        for (index, item) in items.enumerate() {
            if index % BUDGET_CHECK_INTERVAL == BUDGET_CHECK_INTERVAL - 1 && !self.has_budget(class) {
                return self.0.sample_offset.store(first + index, Ordering::Relaxed);
            }
            if self.matches_item(class, &item) {
                self.publish(class, &trace(item.to_item()));
            }
        }
        self.0.sample_offset.fetch_add(MAX_PUBLISHED_PER_SECOND as usize, Ordering::Relaxed);
    }

    /// Whether any viewer's filter matches the item.
    pub(crate) fn matches_item(&self, class: impl Into<EventClass>, item: &ItemRef<'_>) -> bool {
        let class = class.into();

        // Do not short-circuit: each call also counts against that viewer's budget.
        let mut viewers = self.0.viewers.lock();
        let matches =
            viewers.iter_mut().map(|viewer| viewer.can_match(class) && viewer.matches_item(class, item));
        matches.fold(false, BitOr::bitor)
    }

    /// Whether any viewer has budget left in this second. If none has, the data need not be inspected.
    pub(crate) fn has_budget(&self, class: impl Into<EventClass>) -> bool {
        let class = class.into();
        self.has_viewers()
            && self.0.viewers.lock().iter_mut().any(|viewer| viewer.can_match(class) && viewer.has_budget())
    }

    /// Sends an item to the viewers whose filters match it.
    pub(crate) fn publish(&self, class: impl Into<EventClass>, event: &TapEvent) {
        let class = class.into();
        let mut viewers = self.0.viewers.lock();
        viewers.retain_mut(|viewer| {
            let cost = if matches!(class.outcomes, Outcomes::Staged) { STAGED_TRACE_COST } else { 1 };
            viewer.traced += cost * u32::from(viewer.can_match(class));
            if viewer.published < MAX_PUBLISHED_PER_SECOND && viewer.matches_event(class, event) {
                viewer.published += 1;
                // A slow viewer misses items.
                let _ = viewer.sender.try_send(event.clone());
            }
            !viewer.sender.is_closed()
        });
        self.0.viewer_count.store(viewers.len(), Ordering::Relaxed);
    }
}

/// Returns the entry for a kind of item, which is added if it is missing.
fn entry_for_kind<T: Default>(entries: &mut Vec<(&'static str, Arc<T>)>, kind: &'static str) -> Arc<T> {
    if let Some((_, entry)) = entries.iter().find(|(existing, _)| *existing == kind) {
        return entry.clone();
    }

    let entry = Arc::<T>::default();
    entries.push((kind, entry.clone()));
    entry
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::flow::Samples;
    use testkit::batch;

    fn count_events(receiver: &mut mpsc::Receiver<TapEvent>) -> usize {
        std::iter::from_fn(|| receiver.try_recv().ok()).count()
    }

    #[test]
    fn viewers_get_matching_items_and_are_removed_on_drop() {
        let tap = Tap::default();
        tap.publish_output::<Samples>(&batch());
        assert!(!tap.has_viewers());
        let filter = |text: &str, outcome| TapFilter { text: text.to_owned(), outcome };
        let mut all = tap.subscribe(filter("", OutcomeFilter::All));
        let mut none = tap.subscribe(filter("no such text", OutcomeFilter::All));
        let mut dropped = tap.subscribe(filter("", OutcomeFilter::Dropped));
        tap.publish_output::<Samples>(&batch());
        assert_eq!(
            (count_events(&mut all), count_events(&mut none), count_events(&mut dropped)),
            (batch().len(), 0, 0)
        );
        tap.sample::<Samples>(&batch(), |item| TapEvent {
            input: Some(item),
            output: Some(vec![]),
            ..TapEvent::default()
        });
        assert_eq!(count_events(&mut dropped), batch().len());
        drop((all, none, dropped));
        tap.publish_output::<Samples>(&batch());
        assert!(!tap.has_viewers());
    }

    #[test]
    fn viewer_receives_at_most_twenty_items_per_second() {
        let tap = Tap::default();
        let mut all = tap.subscribe(TapFilter::default());
        (0..1000).for_each(|_| tap.publish_output::<Samples>(&batch()));
        // The count can exceed 20 if a second elapsed during the loop.
        assert!((20..=40).contains(&count_events(&mut all)));
    }

    #[test]
    fn selector_gets_only_its_kind_labels_and_outcome() {
        struct Constant(bool);
        impl LabelMatcher for Constant {
            fn matches(&self, _: &[(&str, &str)]) -> bool {
                self.0
            }
        }

        let tap = Tap::default();
        let subscribe = |kinds: &'static [&'static str], is_match: bool| {
            let selector = ItemSelector { kinds, labels: Arc::new(Constant(is_match)) };
            tap.subscribe_to(selector, OutcomeFilter::Forwarded)
        };
        let mut viewers =
            [subscribe(&["samples"], true), subscribe(&["samples"], false), subscribe(&["spans"], true)];

        (0..1000).for_each(|_| tap.publish_input::<Samples>(&batch()));
        tap.publish_output::<Samples>(&batch());

        assert_eq!(viewers.each_mut().map(count_events), [batch().len(), 0, 0]);
    }

    #[test]
    fn distinguishes_changed_from_dropped() {
        let item = |text: &str| Item {
            time: 1,
            labels: model::Labels::empty(),
            metadata: vec![],
            text: text.to_owned(),
        };
        let event = |output: &[&str]| TapEvent {
            input: Some(item("a")),
            output: Some(output.iter().copied().map(item).collect()),
            ..TapEvent::default()
        };
        let classify = |output: &[&str]| (event(output).is_changed(), event(output).is_dropped());
        assert_eq!(
            [classify(&["a"]), classify(&["b"]), classify(&["a", "a"]), classify(&[])],
            [(false, false), (true, false), (true, false), (false, true)]
        );
    }
}

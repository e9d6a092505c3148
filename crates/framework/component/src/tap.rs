//! Live debugging of the data that passes through a component. Without viewers, the cost is one atomic load.

use std::ops::BitOr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use model::flow::Signal;
use model::{Item, ItemRef};
use parking_lot::Mutex;
use tokio::sync::mpsc;

/// The maximum number of items sent to a viewer per second, which is as many as a person can read.
const SHOWN: u32 = 20;
/// The maximum number of items traced through the component per viewer and second. A viewer that filters for
/// dropped items may need many.
const FOLLOWED: u32 = 200;
/// The maximum number of items searched per viewer and second.
const LOOKED: u32 = 100_000;
/// The number of items between checks of the viewers' remaining budget.
const LOOK: usize = 64;
const SECOND: Duration = Duration::from_secs(1);
/// The number of items buffered for a slow viewer. Further items are dropped.
const WAITING: usize = 100;

/// An item that passed through a component.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Passed {
    /// The input item, or `None` if the component produced the item itself.
    pub came: Option<Item>,
    /// The resulting output, which is empty if the component dropped or buffered the item. `None` if the
    /// output is unknown.
    pub went: Option<Vec<Item>>,
    /// The part of the component that dropped the item, if known.
    pub by: Option<String>,
}

impl Passed {
    /// Whether the input produced no output.
    #[must_use]
    pub fn is_dropped(&self) -> bool {
        self.came.is_some() && self.went.as_ref().is_some_and(Vec::is_empty)
    }

    /// Whether the output differs from the input.
    #[must_use]
    pub fn is_changed(&self) -> bool {
        match (&self.came, self.went.as_deref()) {
            (Some(came), Some(went)) => !went.is_empty() && went != std::slice::from_ref(came),
            _ => false,
        }
    }
}

/// A viewer's filter.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// Text that an item's line or labels must contain (see [`Item::has`]). An empty string matches all
    /// items.
    pub text: String,
    /// The outcome to filter for.
    pub only: Only,
}

/// A filter on the outcome of an item.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Only {
    /// All items.
    #[default]
    All,
    /// Items that were changed.
    Changed,
    /// Items that were dropped.
    Dropped,
}

impl Wanted {
    fn has(&self, passed: &Passed) -> bool {
        let mut items = passed.came.iter().chain(passed.went.iter().flatten());
        let is_like_it = match self.only {
            Only::All => true,
            Only::Changed => passed.is_changed(),
            Only::Dropped => passed.is_dropped(),
        };
        is_like_it && (self.text.is_empty() || items.any(|item| item.has(&self.text)))
    }
}

/// A component's live debugging tap. Clones share their state.
#[derive(Clone, Default)]
pub struct Tap(Arc<Inner>);

#[derive(Default)]
struct Inner {
    /// Whether the component receives or forwards data.
    is_there: AtomicBool,
    /// The number of viewers.
    open: AtomicUsize,
    viewers: Mutex<Vec<Viewer>>,
    /// The offset at which sampling of the next batch starts.
    turn: AtomicUsize,
    /// The number of forwarded items, by kind.
    sent: Mutex<Vec<(&'static str, Arc<AtomicU64>)>>,
}

struct Viewer {
    wanted: Wanted,
    to: mpsc::Sender<Passed>,
    /// The start of the one-second window for the counters below.
    since: Instant,
    looked: u32,
    followed: u32,
    shown: u32,
}

impl Viewer {
    fn has_time(&mut self) -> bool {
        if self.since.elapsed() >= SECOND {
            (self.since, self.looked, self.followed, self.shown) = (Instant::now(), 0, 0, 0);
        }
        // Report budget for a disconnected viewer, because it is only removed when an item is published.
        let is_within = self.shown < SHOWN && self.followed < FOLLOWED && self.looked < LOOKED;
        self.to.is_closed() || is_within
    }

    fn wants(&mut self, item: &ItemRef<'_>) -> bool {
        self.looked += 1;
        self.has_time() && (self.wanted.text.is_empty() || self.to.is_closed() || item.has(&self.wanted.text))
    }
}

impl Tap {
    /// Subscribes to matching items until the returned receiver is dropped.
    #[must_use]
    pub fn open(&self, wanted: Wanted) -> mpsc::Receiver<Passed> {
        let (to, passed) = mpsc::channel(WAITING);
        let mut viewers = self.0.viewers.lock();
        viewers.retain(|viewer| !viewer.to.is_closed());
        viewers.push(Viewer { wanted, to, since: Instant::now(), looked: 0, followed: 0, shown: 0 });
        self.0.open.store(viewers.len(), Ordering::Relaxed);
        passed
    }

    /// Whether the component supports live debugging. Some components neither receive nor forward data.
    #[must_use]
    pub fn is_there(&self) -> bool {
        self.0.is_there.load(Ordering::Relaxed)
    }

    /// Marks the component as supporting live debugging.
    pub(crate) fn takes(&self) {
        self.0.is_there.store(true, Ordering::Relaxed);
    }

    /// Whether there are any viewers.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.0.open.load(Ordering::Relaxed) > 0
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
        let mut sent = self.0.sent.lock();
        if let Some((_, counter)) = sent.iter().find(|(known, _)| *known == kind) {
            return counter.clone();
        }
        let counter = Arc::<AtomicU64>::default();
        sent.push((kind, counter.clone()));
        counter
    }

    /// Publishes data that the component produced itself.
    pub fn sends<S: Signal>(&self, data: &S::Data<'_>) {
        self.look::<S>(data, |item| Passed { went: Some(vec![item]), ..Passed::default() });
    }

    /// Publishes the input of a component that forwards nothing or whose output cannot be traced.
    pub fn receives<S: Signal>(&self, data: &S::Data<'_>) {
        self.look::<S>(data, |item| Passed { came: Some(item), ..Passed::default() });
    }

    /// Publishes a sample of the items, using `follow` to determine the outcome of each.
    pub(crate) fn look<S: Signal>(&self, data: &S::Data<'_>, follow: impl Fn(Item) -> Passed) {
        if !self.is_open() || !self.has_time() {
            return;
        }
        // A target's series always arrive in the same order, so rotate the offset to sample different ones.
        // Log lines keep their order.
        let has_order = S::around(data, 0).is_some();
        let turn = if has_order { 0 } else { self.0.turn.fetch_add(SHOWN as usize, Ordering::Relaxed) };
        let first = turn % S::count(data).max(1);
        let items = S::items(data).skip(first).chain(S::items(data).take(first));
        for (at, item) in items.enumerate() {
            if at % LOOK == LOOK - 1 && !self.has_time() {
                break;
            }
            if self.wants(&item) {
                self.show(&follow(item.to_item()));
            }
        }
    }

    /// Whether any viewer's filter matches the item.
    pub(crate) fn wants(&self, item: &ItemRef<'_>) -> bool {
        // Do not short-circuit: each call also counts against that viewer's budget.
        self.0.viewers.lock().iter_mut().map(|viewer| viewer.wants(item)).fold(false, BitOr::bitor)
    }

    /// Whether any viewer has budget left in this second. If none has, the data need not be inspected.
    pub(crate) fn has_time(&self) -> bool {
        self.0.viewers.lock().iter_mut().any(Viewer::has_time)
    }

    /// Sends an item to the viewers whose filters match it.
    pub(crate) fn show(&self, passed: &Passed) {
        let mut viewers = self.0.viewers.lock();
        viewers.retain_mut(|viewer| {
            viewer.followed += 1;
            if viewer.shown < SHOWN && viewer.wanted.has(passed) {
                viewer.shown += 1;
                // A slow viewer misses items.
                let _ = viewer.to.try_send(passed.clone());
            }
            !viewer.to.is_closed()
        });
        self.0.open.store(viewers.len(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::flow::Samples;
    use testkit::batch;

    fn seen(passed: &mut mpsc::Receiver<Passed>) -> usize {
        std::iter::from_fn(|| passed.try_recv().ok()).count()
    }

    #[test]
    fn viewers_get_matching_items_and_are_removed_on_drop() {
        let tap = Tap::default();
        tap.sends::<Samples>(&batch());
        assert!(!tap.is_open());
        let wanted = |text: &str, only| Wanted { text: text.to_owned(), only };
        let mut all = tap.open(wanted("", Only::All));
        let mut none = tap.open(wanted("no such text", Only::All));
        let mut dropped = tap.open(wanted("", Only::Dropped));
        tap.sends::<Samples>(&batch());
        assert_eq!((seen(&mut all), seen(&mut none), seen(&mut dropped)), (batch().len(), 0, 0));
        tap.look::<Samples>(&batch(), |item| Passed { came: Some(item), went: Some(vec![]), by: None });
        assert_eq!(seen(&mut dropped), batch().len());
        drop((all, none, dropped));
        tap.sends::<Samples>(&batch());
        assert!(!tap.is_open());
    }

    #[test]
    fn viewer_receives_at_most_twenty_items_per_second() {
        let tap = Tap::default();
        let mut all = tap.open(Wanted::default());
        (0..1000).for_each(|_| tap.sends::<Samples>(&batch()));
        // The count can exceed 20 if a second elapsed during the loop.
        assert!((20..=40).contains(&seen(&mut all)));
    }

    #[test]
    fn distinguishes_changed_from_dropped() {
        let item = |text: &str| Item {
            time: 1,
            labels: model::Labels::empty(),
            metadata: vec![],
            text: text.to_owned(),
        };
        let passed = |went: &[&str]| Passed {
            came: Some(item("a")),
            went: Some(went.iter().copied().map(item).collect()),
            by: None,
        };
        let is = |went: &[&str]| (passed(went).is_changed(), passed(went).is_dropped());
        assert_eq!(
            [is(&["a"]), is(&["b"]), is(&["a", "a"]), is(&[])],
            [(false, false), (true, false), (true, false), (false, true)]
        );
    }
}

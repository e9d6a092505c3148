//! Live debugging: what passes through a component, for whoever looks. While nobody does, data pays for one
//! atomic load.

use std::ops::BitOr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use model::flow::Signal;
use model::{Item, ItemRef};
use parking_lot::Mutex;
use tokio::sync::mpsc;

/// Items that one viewer sees in a second; nobody reads more.
const SHOWN: u32 = 20;
/// Items whose way is followed for one viewer in a second. Who looks only for dropped ones may need many.
const FOLLOWED: u32 = 200;
/// Items that are searched for one viewer in a second.
const LOOKED: u32 = 100_000;
/// After so many it is asked whether that is enough.
const LOOK: usize = 64;
const SECOND: Duration = Duration::from_secs(1);
/// What a viewer who does not read can have before others are dropped.
const WAITING: usize = 100;

/// Something that passed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Passed {
    /// As it came; none if the component has made it.
    pub came: Option<Item>,
    /// What the component has handed on of it: nothing if it drops or still keeps it. None if that can't be
    /// told.
    pub went: Option<Vec<Item>>,
    /// What part of the component has dropped it, if that is known.
    pub by: Option<String>,
}

impl Passed {
    /// Whether nothing was handed on.
    #[must_use]
    pub fn is_dropped(&self) -> bool {
        self.came.is_some() && self.went.as_ref().is_some_and(Vec::is_empty)
    }

    /// Whether something else was handed on than came.
    #[must_use]
    pub fn is_changed(&self) -> bool {
        match (&self.came, self.went.as_deref()) {
            (Some(came), Some(went)) => !went.is_empty() && went != std::slice::from_ref(came),
            _ => false,
        }
    }
}

/// What a viewer wants to see.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// Part of its line or a label, see [`Item::has`]; empty for everything.
    pub text: String,
    /// Only what is like this.
    pub only: Only,
}

/// What became of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Only {
    /// Whatever it is.
    #[default]
    All,
    /// It was changed.
    Changed,
    /// It was dropped.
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

/// Where a component's data can be watched. Clones are the same.
#[derive(Clone, Default)]
pub struct Tap(Arc<Inner>);

#[derive(Default)]
struct Inner {
    /// The component takes data or hands some on.
    is_there: AtomicBool,
    /// How many viewers there are.
    open: AtomicUsize,
    viewers: Mutex<Vec<Viewer>>,
    /// Where the next look at a batch begins.
    turn: AtomicUsize,
    /// What was handed on so far, by kind of item.
    sent: Mutex<Vec<(&'static str, Arc<AtomicU64>)>>,
}

struct Viewer {
    wanted: Wanted,
    to: mpsc::Sender<Passed>,
    /// Since when the figures below count.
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
        // Who has gone is noticed when it is shown something.
        let is_within = self.shown < SHOWN && self.followed < FOLLOWED && self.looked < LOOKED;
        self.to.is_closed() || is_within
    }

    fn wants(&mut self, item: &ItemRef<'_>) -> bool {
        self.looked += 1;
        self.has_time() && (self.wanted.text.is_empty() || self.to.is_closed() || item.has(&self.wanted.text))
    }
}

impl Tap {
    /// Shows what passes from now on, until the receiver is dropped.
    #[must_use]
    pub fn open(&self, wanted: Wanted) -> mpsc::Receiver<Passed> {
        let (to, passed) = mpsc::channel(WAITING);
        let mut viewers = self.0.viewers.lock();
        viewers.retain(|viewer| !viewer.to.is_closed());
        viewers.push(Viewer { wanted, to, since: Instant::now(), looked: 0, followed: 0, shown: 0 });
        self.0.open.store(viewers.len(), Ordering::Relaxed);
        passed
    }

    /// Whether there is anything to be seen: some components neither take data nor hand any on.
    #[must_use]
    pub fn is_there(&self) -> bool {
        self.0.is_there.load(Ordering::Relaxed)
    }

    /// Says that there is.
    pub(crate) fn takes(&self) {
        self.0.is_there.store(true, Ordering::Relaxed);
    }

    /// Whether anybody looks.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.0.open.load(Ordering::Relaxed) > 0
    }

    /// What was handed on since the component was built: the kind of item, and how many. Of several kinds
    /// only those that there were.
    #[must_use]
    pub fn sent(&self) -> Vec<(&'static str, u64)> {
        let sent = self.0.sent.lock();
        let counts = sent.iter().map(|(kind, counter)| (*kind, counter.load(Ordering::Relaxed)));
        counts.filter(|(_, count)| *count > 0 || sent.len() == 1).collect()
    }

    /// The counter of what is handed on. After new arguments it is the same one again.
    pub(crate) fn counter(&self, kind: &'static str) -> Arc<AtomicU64> {
        let mut sent = self.0.sent.lock();
        if let Some((_, counter)) = sent.iter().find(|(known, _)| *known == kind) {
            return counter.clone();
        }
        let counter = Arc::<AtomicU64>::default();
        sent.push((kind, counter.clone()));
        counter
    }

    /// Shows what a component hands on that it has made itself.
    pub fn sends<S: Signal>(&self, data: &S::Data<'_>) {
        self.look::<S>(data, |item| Passed { went: Some(vec![item]), ..Passed::default() });
    }

    /// Shows what comes to a component that hands nothing on, or of which nobody can say what it makes of it.
    pub fn receives<S: Signal>(&self, data: &S::Data<'_>) {
        self.look::<S>(data, |item| Passed { came: Some(item), ..Passed::default() });
    }

    /// Shows some of the items with what `follow` says of them.
    pub(crate) fn look<S: Signal>(&self, data: &S::Data<'_>, follow: impl Fn(Item) -> Passed) {
        if !self.is_open() || !self.has_time() {
            return;
        }
        // The series of a target come in one order: not always the same ones. Lines are read in theirs.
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

    /// Whether a viewer wants to see an item.
    pub(crate) fn wants(&self, item: &ItemRef<'_>) -> bool {
        // Each is asked: it counts its time by that.
        self.0.viewers.lock().iter_mut().map(|viewer| viewer.wants(item)).fold(false, BitOr::bitor)
    }

    /// Whether a viewer has time left in this second; if none has, nothing need be looked at.
    pub(crate) fn has_time(&self) -> bool {
        self.0.viewers.lock().iter_mut().any(Viewer::has_time)
    }

    /// Hands on what has passed to those who want it.
    pub(crate) fn show(&self, passed: &Passed) {
        let mut viewers = self.0.viewers.lock();
        viewers.retain_mut(|viewer| {
            viewer.followed += 1;
            if viewer.shown < SHOWN && viewer.wanted.has(passed) {
                viewer.shown += 1;
                // Who does not read misses something.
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
    fn a_viewer_sees_what_it_wants_and_costs_nothing_when_it_has_gone() {
        let tap = Tap::default();
        tap.sends::<Samples>(&batch());
        assert!(!tap.is_open());
        let wanted = |text: &str, only| Wanted { text: text.to_owned(), only };
        let mut all = tap.open(wanted("", Only::All));
        let mut none = tap.open(wanted("nowhere to be found", Only::All));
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
    fn a_viewer_sees_twenty_a_second() {
        let tap = Tap::default();
        let mut all = tap.open(Wanted::default());
        (0..1000).for_each(|_| tap.sends::<Samples>(&batch()));
        // Unless a second has passed meanwhile.
        assert!((20..=40).contains(&seen(&mut all)));
    }

    #[test]
    fn what_was_changed_is_not_what_was_dropped() {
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

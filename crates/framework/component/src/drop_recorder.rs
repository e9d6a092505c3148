//! Counts the items that a component drops, and publishes them to live debugging with the reason.

use std::fmt::Display;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use model::flow::Signal;
use model::{Item, ItemRef};
use self_metrics::{AccountEntry, Fate, ItemTotals, LossCause};

use crate::context::Setup;
use crate::tap::{Outcomes, Tap, TapEvent};

/// Records the drops of a component whose items cannot be traced one at a time.
///
/// A reason completes the phrase "dropped by", and is formatted only for an item that a viewer receives.
pub struct DropRecorder<S> {
    tap: Tap,
    /// Indexed by [`Signal::kind_index`].
    counters: Vec<Arc<AtomicU64>>,
    account: ItemTotals,
    signal: PhantomData<fn(S)>,
}

impl<S: Signal> DropRecorder<S> {
    /// Creates a recorder. Its counts are available from [`Tap::dropped`].
    #[must_use]
    pub fn new(setup: &Setup) -> Self {
        let tap = setup.tap().clone();
        let counters: Vec<_> = S::ITEMS_BY_KIND.iter().map(|items| tap.drop_counter(items.name())).collect();
        let account = setup.metrics().account().clone();
        for (items, counter) in S::ITEMS_BY_KIND.iter().zip(counters.clone()) {
            let (start, read) = (counter.load(Ordering::Relaxed), move || counter.load(Ordering::Relaxed));
            account.follow(
                format!("filtered {items}"),
                AccountEntry::new(items.name(), Fate::Filtered),
                start,
                read,
            );
        }
        Self { tap, counters, account, signal: PhantomData }
    }

    /// Counts and publishes data that is lost, although no rule of the user drops it.
    pub fn record_loss(&self, data: &S::Data<'_>, cause: LossCause, reason: impl Display) {
        self.count_loss(S::kind(data), S::count(data), cause);
        let lost = |item| TapEvent { loss: Some(cause), ..event(item, &reason) };
        self.tap.sample_for::<S>(Outcomes::Dropped, data, lost);
    }

    /// Counts lost items without publishing them.
    pub fn count_loss(&self, kind: S::Kind, items: usize, cause: LossCause) {
        self.account.add(AccountEntry::lost(S::items_of(kind).name(), cause), items as u64);
    }

    /// Counts and publishes data that a rule of the user drops.
    pub fn record(&self, data: &S::Data<'_>, reason: impl Display) {
        self.count(S::kind(data), S::count(data));
        self.publish(data, reason);
    }

    /// Counts dropped items without publishing them.
    pub fn count(&self, kind: S::Kind, items: usize) {
        if items > 0 {
            self.counters[S::kind_index(kind)].fetch_add(items as u64, Ordering::Relaxed);
        }
    }

    /// Whether a viewer accepts dropped items now. If none does, the caller need not reconstruct them.
    #[must_use]
    pub fn is_observed(&self) -> bool {
        self.tap.has_budget(Outcomes::Dropped)
    }

    /// Publishes a sample of dropped data without counting it.
    pub fn publish(&self, data: &S::Data<'_>, reason: impl Display) {
        self.tap.sample_for::<S>(Outcomes::Dropped, data, |item| event(item, &reason));
    }

    /// Publishes one dropped item without counting it.
    pub fn publish_item(&self, item: &ItemRef<'_>, reason: impl Display) {
        if self.tap.matches_item(Outcomes::Dropped, item) {
            self.tap.publish(Outcomes::Dropped, &event(item.to_item(), &reason));
        }
    }
}

fn event(item: Item, reason: &dyn Display) -> TapEvent {
    TapEvent {
        input: Some(item),
        output: Some(Vec::new()),
        dropped_by: Some(reason.to_string()),
        ..TapEvent::default()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use model::flow::Samples;
    use testkit::batch;

    use super::*;
    use crate::{OutcomeFilter, Services, TapFilter};

    fn setup() -> Setup {
        Setup::detached("x", Path::new("/nowhere"), Services::default())
    }

    #[test]
    fn drops_are_counted_without_a_viewer_and_across_updates() {
        let setup = setup();
        for _ in 0..2 {
            DropRecorder::<Samples>::new(&setup).record(&batch(), "a rule");
        }

        assert_eq!(setup.tap().dropped(), [("samples", 2 * batch().len() as u64)]);
    }

    #[test]
    fn other_items_do_not_use_up_the_budget_for_dropped_ones() {
        let setup = setup();
        let filter = TapFilter { outcome: OutcomeFilter::Dropped, ..TapFilter::default() };
        let mut events = setup.tap().subscribe(filter);

        (0..1000).for_each(|_| setup.tap().publish_input::<Samples>(&batch()));
        DropRecorder::<Samples>::new(&setup).record(&batch(), "a rule");
        assert_eq!(events.try_recv().unwrap().dropped_by.as_deref(), Some("a rule"));

        drop(events);
        setup.tap().publish_input::<Samples>(&batch());
        assert!(!setup.tap().has_viewers());
    }
}

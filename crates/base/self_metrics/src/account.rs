//! The account of a node's items: how many each component has forwarded, delivered, filtered or lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::core::{Collector, Metric};
use prometheus::{IntCounter, IntCounterVec};

use crate::LossCause;

/// The names of the counted items.
pub mod items {
    /// Prometheus samples and histograms.
    pub const SAMPLES: &str = "samples";
    /// OpenTelemetry metrics.
    pub const DATA_POINTS: &str = "data points";
    /// Loki lines.
    pub const LOG_ENTRIES: &str = "log entries";
    /// OpenTelemetry logs.
    pub const LOG_RECORDS: &str = "log records";
    /// OpenTelemetry spans.
    pub const SPANS: &str = "spans";
    /// Pyroscope profiles.
    pub const PROFILES: &str = "profiles";
    /// Input that was not decoded, so that the number of its items is unknown.
    pub const MESSAGES: &str = "messages";
    /// Exemplars of samples that are not affected themselves.
    pub const EXEMPLARS: &str = "exemplars";
    /// Stack samples of profiles that are otherwise complete.
    pub const STACK_SAMPLES: &str = "stack samples";
    /// The output of a container from its start to its end, or a part of it.
    pub const CONTAINER_LOGS: &str = "container logs";
}

/// What a component has done with an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// It was passed to the next components.
    Forwarded,
    /// A backend has accepted it.
    Delivered,
    /// A rule or a setting of the user has removed it.
    Filtered,
    /// It was removed for any other cause.
    Lost(LossCause),
}

/// Identifies a total of a component.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccountEntry {
    /// One of [`items`].
    pub items: &'static str,
    /// What has happened to them.
    pub fate: Fate,
    /// The URL of a writer's endpoint, without credentials. Empty in other components.
    pub destination: String,
}

impl AccountEntry {
    /// Creates an entry without a destination.
    #[must_use]
    pub const fn new(items: &'static str, fate: Fate) -> Self {
        Self { items, fate, destination: String::new() }
    }

    /// Creates the entry of a loss.
    #[must_use]
    pub const fn lost(items: &'static str, cause: LossCause) -> Self {
        Self::new(items, Fate::Lost(cause))
    }
}

/// A counter of which an account can read the total.
pub trait Counted: Clone + Send + 'static {
    /// Distinguishes it from the component's other counters.
    fn key(&self) -> String;
    /// Returns the current total.
    fn total(&self) -> u64;
}

impl Counted for IntCounter {
    fn key(&self) -> String {
        format!("{:?} {:?}", self.desc().first().map(|desc| desc.id), self.metric().get_label())
    }

    fn total(&self) -> u64 {
        self.get()
    }
}

/// The total of all series, none of which may be removed.
impl Counted for IntCounterVec {
    fn key(&self) -> String {
        format!("{:?}", self.desc().first().map(|desc| desc.id))
    }

    fn total(&self) -> u64 {
        let families = self.collect();
        let series = families.iter().flat_map(|family| family.get_metric());
        series.map(|metric| metric.get_counter().get_value() as u64).sum()
    }
}

/// The totals of one component. They only grow, also across reloads and restarts. Clones share them.
#[derive(Clone, Default)]
pub struct ItemTotals(Arc<Mutex<AccountState>>);

#[derive(Default)]
struct AccountState {
    totals: BTreeMap<AccountEntry, Total>,
    /// By the key that the caller has chosen.
    sources: BTreeMap<String, Source>,
}

#[derive(Clone, Copy, Default)]
struct Total {
    count: u64,
    /// The part that [`NodeTotals::take_increments`] has returned.
    taken: u64,
}

/// A counter that adds to an entry. It is read on demand, so that counting takes no lock.
struct Source {
    entry: AccountEntry,
    read: Box<dyn Fn() -> u64 + Send>,
    last: u64,
}

impl Source {
    fn add_to(&mut self, totals: &mut BTreeMap<AccountEntry, Total>) {
        let current = (self.read)();
        let increment = current.saturating_sub(std::mem::replace(&mut self.last, current));
        if increment > 0 {
            totals.entry(self.entry.clone()).or_default().count += increment;
        }
    }
}

impl AccountState {
    fn refresh(&mut self) -> &mut BTreeMap<AccountEntry, Total> {
        self.sources.values_mut().for_each(|source| source.add_to(&mut self.totals));
        &mut self.totals
    }
}

impl ItemTotals {
    /// Adds to an entry. It takes a lock, so it suits rare events.
    pub fn add(&self, entry: AccountEntry, count: u64) {
        if count > 0 {
            self.0.lock().totals.entry(entry).or_default().count += count;
        }
    }

    /// Adds every later increment of `counter` to an entry. Tracking it again changes nothing.
    pub fn track(&self, entry: AccountEntry, counter: &impl Counted) {
        let counter = counter.clone();
        self.follow(counter.key(), entry, counter.total(), move || counter.total());
    }

    /// Adds what `read` returns beyond `start` to an entry, in place of an earlier source with this `key`.
    pub fn follow(
        &self,
        key: String,
        entry: AccountEntry,
        start: u64,
        read: impl Fn() -> u64 + Send + 'static,
    ) {
        let state = &mut *self.0.lock();
        let source = Source { entry, read: Box::new(read), last: start };
        if let Some(mut replaced) = state.sources.insert(key, source) {
            replaced.add_to(&mut state.totals);
        }
    }

    /// Returns the totals that are not zero.
    #[must_use]
    pub fn totals(&self) -> Vec<(AccountEntry, u64)> {
        self.0.lock().refresh().iter().map(|(entry, total)| (entry.clone(), total.count)).collect()
    }

    /// Returns the sum of the entries that `selects` accepts.
    #[must_use]
    pub fn sum(&self, selects: impl Fn(&AccountEntry) -> bool) -> u64 {
        self.totals().into_iter().filter(|(entry, _)| selects(entry)).map(|(_, count)| count).sum()
    }
}

/// The accounts of all components of a node. Clones share them.
#[derive(Clone, Default)]
pub struct NodeTotals(Arc<Mutex<BTreeMap<Arc<str>, ItemTotals>>>);

impl NodeTotals {
    /// Returns the account of the component with this ID.
    #[must_use]
    pub fn account(&self, component: &str) -> ItemTotals {
        self.0.lock().entry(component.into()).or_default().clone()
    }

    /// Returns what each component has added since the previous call, and then forgets the components that
    /// have ended. A node has one caller.
    #[must_use]
    pub fn take_increments(&self) -> Vec<(Arc<str>, AccountEntry, u64)> {
        let mut increments = Vec::new();
        self.0.lock().retain(|component, account| {
            let is_in_use = Arc::strong_count(&account.0) > 1;
            for (entry, total) in account.0.lock().refresh() {
                let increment = total.count - std::mem::replace(&mut total.taken, total.count);
                increments.extend((increment > 0).then(|| (component.clone(), entry.clone(), increment)));
            }
            is_in_use
        });
        increments
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INVALID: AccountEntry = AccountEntry::lost(items::SAMPLES, LossCause::Invalid);

    #[test]
    fn counter_counts_once_however_often_it_is_tracked_or_replaced() {
        let account = ItemTotals::default();
        let counter = IntCounter::new("a_total", "a").unwrap();
        for _ in 0..2 {
            account.track(INVALID, &counter);
            counter.inc_by(2);
        }

        let successor = IntCounter::new("a_total", "a").unwrap();
        account.track(INVALID, &successor);
        successor.inc();
        assert_eq!(account.totals(), [(INVALID, 5)]);
    }

    #[test]
    fn series_of_one_family_are_tracked_separately() {
        let account = ItemTotals::default();
        let family = IntCounterVec::new(prometheus::Opts::new("a_total", "a"), &["reason"]).unwrap();
        for reason in ["x", "y"] {
            account.track(INVALID, &family.with_label_values(&[reason]));
        }

        ["x", "y", "untracked"].iter().for_each(|reason| family.with_label_values(&[reason]).inc());
        assert_eq!(account.totals(), [(INVALID, 2)]);
    }

    #[test]
    fn last_losses_of_a_removed_component_are_returned_once() {
        let ledger = NodeTotals::default();
        ledger.account("removed").add(INVALID, 3);

        assert_eq!(ledger.take_increments(), [("removed".into(), INVALID, 3)]);
        assert_eq!(ledger.take_increments(), []);
        assert!(ledger.0.lock().is_empty());
    }
}

//! Distributes a component's data to its endpoints.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use model::flow::{Consume, Owned, Signal, Visitor};
use prometheus::IntCounter;
use self_metrics::{AccountEntry, ItemTotals, LossCause};

/// The endpoints of a component. Each receives all data, and a full endpoint does not affect the others.
///
/// A buffer represents an endpoint that does not run, so there is no consumer only if none is configured.
pub struct Outputs<S: Signal> {
    consumers: ArcSwap<Vec<Arc<dyn Consume<S>>>>,
    pub(crate) dropped: Unqueued,
    /// The items that were discarded because no endpoint was configured.
    discarded_items: AtomicU64,
}

/// Counts the data that reaches no queue.
#[derive(Clone)]
pub(crate) struct Unqueued {
    batches: IntCounter,
    account: ItemTotals,
}

impl Unqueued {
    pub fn new(metrics: &self_metrics::Metrics) -> Result<Self, self_metrics::Error> {
        Ok(Self { batches: component::dropped(metrics)?, account: metrics.account().clone() })
    }

    pub fn record<S: Owned>(&self, data: &S::OwnedData) {
        let items = S::items_of(S::kind(data)).name();
        self.batches.inc();
        self.account.add(AccountEntry::lost(items, LossCause::Stopped), S::count(data) as u64);
    }

    /// Returns the number of batches.
    #[cfg(test)]
    pub fn get(&self) -> u64 {
        self.batches.get()
    }
}

impl<S: Owned> Outputs<S> {
    pub(crate) fn new(dropped: Unqueued) -> Arc<Self> {
        Arc::new(Self { consumers: ArcSwap::default(), dropped, discarded_items: AtomicU64::new(0) })
    }

    /// Replaces the consumers.
    pub(crate) fn set(&self, consumers: Vec<Arc<dyn Consume<S>>>) {
        self.consumers.store(Arc::new(consumers));
    }

    /// Returns the number of items that were discarded because no endpoint was configured.
    pub(crate) fn discarded_items(&self) -> u64 {
        self.discarded_items.load(Ordering::Relaxed)
    }
}

impl<S: Owned> Consume<S> for Outputs<S> {
    fn consume(&self, data: S::OwnedData) {
        let consumers = self.consumers.load();
        let Some((last, others)) = consumers.split_last() else {
            self.dropped.record::<S>(&data);
            self.discarded_items.fetch_add(S::count(&data) as u64, Ordering::Relaxed);

            // A source would otherwise send the data again, also to its other receivers.
            return S::acknowledge(data);
        };

        others.iter().for_each(|consumer| consumer.consume(data.clone()));
        last.consume(data);
    }

    fn walk(&self, kind: S::Kind, visitor: &mut dyn Visitor) {
        self.consumers.load().iter().for_each(|consumer| consumer.walk(kind, visitor));
    }
}

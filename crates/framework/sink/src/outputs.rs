//! Distributes a component's data to its endpoints.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use model::flow::{Capacity, Consume, NoQueue, Owned, QueueControl, Signal};
use prometheus::IntCounter;

/// The endpoints of a component. Each receives all data, and a full endpoint does not affect the others.
pub struct Outputs<S: Signal> {
    /// Whether the configuration has any endpoint.
    has_endpoints: AtomicBool,
    consumers: ArcSwap<Vec<Arc<dyn Consume<S>>>>,
    /// Counts the data that is dropped while no endpoint is available.
    pub(crate) dropped: IntCounter,
}

impl<S: Owned> Outputs<S> {
    pub(crate) fn new(dropped: IntCounter) -> Arc<Self> {
        Arc::new(Self { has_endpoints: AtomicBool::new(false), consumers: ArcSwap::default(), dropped })
    }

    /// Replaces the consumers. `has_endpoints` is true if any endpoint is configured, whether or not it
    /// works.
    pub(crate) fn set(&self, consumers: Vec<Arc<dyn Consume<S>>>, has_endpoints: bool) {
        self.has_endpoints.store(has_endpoints, Ordering::Relaxed);
        self.consumers.store(Arc::new(consumers));
    }
}

impl<S: Owned> Consume<S> for Outputs<S> {
    fn consume(&self, data: S::OwnedData) {
        let consumers = self.consumers.load();
        match consumers.split_last() {
            Some((last, others)) => {
                others.iter().for_each(|consumer| consumer.consume(data.clone()));
                last.consume(data);
            }
            None if self.has_endpoints.load(Ordering::Relaxed) => {
                self.dropped.inc();
                S::discard_as_lost(data);
            }
            None => S::acknowledge(data),
        }
    }

    fn queues(&self, kind: S::Kind, visit: &mut dyn FnMut(&dyn QueueControl)) {
        let consumers = self.consumers.load();
        consumers.iter().for_each(|consumer| consumer.queues(kind, visit));
        // If no endpoint is configured, the data is discarded on purpose and causes no backpressure.
        if consumers.is_empty() && self.has_endpoints.load(Ordering::Relaxed) {
            visit(&NoQueue(Capacity::Full)); // incoming data would be lost
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::flow::{Downstream as _, Samples};
    use testkit::{MockQueue, batch};

    #[test]
    fn drops_are_counted_while_no_endpoint_is_running() {
        let dropped = IntCounter::new("dropped", "Dropped.").unwrap();
        let outputs = Outputs::<Samples>::new(dropped.clone());
        outputs.consume(batch());
        assert_eq!(
            (outputs.capacity(()), dropped.get()),
            (Capacity::Available, 0),
            "without configured endpoints, data is discarded on purpose"
        );
        outputs.set(vec![], true);
        outputs.consume(batch());
        assert_eq!((outputs.capacity(()), dropped.get()), (Capacity::Full, 1));
        let endpoint = MockQueue::default();
        outputs.set(vec![Arc::new(endpoint.clone()), Arc::new(endpoint.clone())], true);
        outputs.consume(batch());
        assert_eq!((outputs.capacity(()), dropped.get(), endpoint.len()), (Capacity::Available, 1, 2));
    }
}

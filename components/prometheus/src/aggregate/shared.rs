//! The state that the run loop shares with senders and peers, and the component's input.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use aggregate::Aggregator;
use arc_swap::ArcSwap;
use cluster::{Clock, Cluster};
use component::Fanout;
use model::flow::{Consume, CopyCost, Downstream as _, QueueControl, Samples};
use model::source_state::{SourceId, SourceState, visit_with_state};
use model::{Batch, Slot};
use parking_lot::Mutex;

pub(super) struct Shared {
    pub(super) id: String,
    /// Never locked while batches are forwarded.
    pub(super) aggregator: Mutex<Aggregator>,
    pub(super) next: ArcSwap<Fanout>,
    pub(super) cluster: Option<Cluster>,
    pub(super) clock: Clock,
    /// The hash of the cluster's members at the last check.
    pub(super) members: AtomicU64,
    /// Whether the component runs in `collector test`, where each batch is a complete window.
    pub(super) is_test: bool,
}

/// Returns the time in milliseconds since the epoch.
pub(super) fn now_ms(clock: &Clock) -> i64 {
    i64::try_from(clock.now().wall_ms).unwrap_or(i64::MAX)
}

impl Shared {
    pub(super) fn now(&self) -> i64 {
        now_ms(&self.clock)
    }

    pub(super) fn forward(&self, batches: Vec<Batch>) {
        for batch in batches {
            self.next.load().consume(batch);
        }
    }

    pub(super) fn for_each_queue(&self, action: impl FnMut(&dyn QueueControl)) {
        let next: Arc<Fanout> = self.next.load_full();
        next.for_each_queue((), action);
    }

    /// Records a change of the cluster's members in the aggregator.
    pub(super) fn check_members(&self) {
        let Some(cluster) = &self.cluster else { return };
        let mut hasher = DefaultHasher::new();
        for peer in cluster.peers().iter() {
            (&peer.name, peer.started).hash(&mut hasher);
        }
        let members = hasher.finish();
        if self.members.swap(members, Ordering::Relaxed) != members {
            self.aggregator.lock().record_change(self.now());
        }
    }
}

impl SourceState for Shared {
    fn name(&self) -> &str {
        &self.id
    }

    fn export(&self, source: SourceId, max_bytes: usize) -> Option<Vec<u8>> {
        self.aggregator.lock().export_source(source, max_bytes)
    }

    fn import(&self, source: SourceId, state: Option<&[u8]>) {
        // The target of a crashed node can be scraped here before the next tick.
        self.check_members();
        self.aggregator.lock().import_source(source, state);
    }
}

/// The consumer behind the component's receiver.
pub(super) struct Input(pub(super) Arc<Shared>);

impl Consume<Samples> for Input {
    fn consume(&self, mut batch: Batch) {
        let shared = &*self.0;
        let now = shared.now();
        let mut aggregator = shared.aggregator.lock();
        let outputs = if shared.is_test {
            batch.slot = Some(Slot::default());
            aggregator.evaluate(&batch)
        } else {
            aggregator.consume(&batch, now)
        };
        let rules = aggregator.rules();
        drop(aggregator);
        if let Some(remainder) = rules.remainder(batch) {
            shared.next.load().consume(remainder);
        }
        shared.forward(outputs);
    }

    fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
        let next: Arc<Fanout> = self.0.next.load_full();
        visit_with_state(&*self.0, &*next, visit);
    }

    fn copy_cost(&self) -> CopyCost {
        self.0.next.load().copy_cost()
    }
}

//! Orders the samples of a target that this node has taken over from a lost node, but could not reach.
//!
//! The lost node may only have been cut off together with the target, as when a site loses its uplink. It
//! then has the only samples of that time. The first scrape that succeeds here must not overtake them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use model::flow::{Consume, CopyCost, Downstream as _, QueueControl, Samples};
use model::{Batch, SlotPart};
use parking_lot::Mutex;

/// The nodes have found each other within this time after a partition has healed.
const REJOIN_TIME: Duration = Duration::from_secs(10);

/// Returns whether the node with this name is still lost.
type IsLost = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// A target without a successful scrape on this node.
struct Takeover {
    previous_owner: String,
    has_failed: bool,
}

/// Forwards the batches of a replica, and pauses a target whose first success follows a failure.
pub(super) struct UnreachedTargets {
    sink: Arc<dyn Consume<Samples>>,
    is_lost: IsLost,
    /// By key. It has only keys that this node holds.
    takeovers: Mutex<HashMap<u64, Takeover>>,
}

impl UnreachedTargets {
    pub(super) fn new(sink: Arc<dyn Consume<Samples>>, is_lost: IsLost) -> Self {
        Self { sink, is_lost, takeovers: Mutex::default() }
    }

    /// Records that this node has acquired `key` without a handover from its previous owner.
    pub(super) fn on_taken_over(&self, key: u64, previous_owner: &str) {
        let takeover = Takeover { previous_owner: previous_owner.to_owned(), has_failed: false };
        self.takeovers.lock().insert(key, takeover);
    }

    /// Records that this node no longer holds `key`.
    pub(super) fn on_released(&self, key: u64) {
        self.takeovers.lock().remove(&key);
    }

    /// Returns the previous owner if `batch` is the first success of its target, after a failure.
    fn observe(&self, batch: &Batch) -> Option<String> {
        let mut takeovers = self.takeovers.lock();
        let takeover = takeovers.get_mut(&batch.source)?;

        // The body of a successful scrape precedes its report.
        if batch.slot?.part == SlotPart::Report {
            takeover.has_failed = true;
            return None;
        }

        let takeover = takeovers.remove(&batch.source)?;
        takeover.has_failed.then_some(takeover.previous_owner)
    }

    /// Makes the endpoints query their peers for older samples, once `previous_owner` can be among them.
    fn hold(&self, key: u64, previous_owner: &str) {
        self.sink.for_each_queue((), |queue| queue.pause(key));

        let delay = if (self.is_lost)(previous_owner) { REJOIN_TIME } else { Duration::ZERO };
        let sink = self.sink.clone();
        component::spawn(async move {
            tokio::time::sleep(delay).await;
            sink.for_each_queue((), |queue| queue.resume(key));
        });
    }
}

impl Consume<Samples> for UnreachedTargets {
    fn consume(&self, batch: Batch) {
        if let Some(previous_owner) = self.observe(&batch) {
            self.hold(batch.source, &previous_owner);
        }

        self.sink.consume(batch);
    }

    fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
        self.sink.queues((), visit);
    }

    fn copy_cost(&self) -> CopyCost {
        self.sink.copy_cost()
    }
}

#[cfg(test)]
mod tests {
    use model::flow::Capacity;
    use model::{LayoutBuilder, Slot};

    use super::*;

    /// Records what happens to a queue.
    #[derive(Default)]
    struct Events(Mutex<Vec<&'static str>>);

    impl Consume<Samples> for Events {
        fn consume(&self, _: Batch) {
            self.0.lock().push("batch");
        }

        fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
            visit(self);
        }
    }

    impl QueueControl for Events {
        fn capacity(&self) -> Capacity {
            Capacity::Available
        }

        fn is_durable(&self) -> bool {
            true
        }

        fn flush(&self) {}

        fn pause(&self, _: u64) {
            self.0.lock().push("pause");
        }

        fn resume(&self, _: u64) {
            self.0.lock().push("resume");
        }

        fn is_acknowledged(&self, _: u64) -> bool {
            true
        }
    }

    /// Takes over a target, and returns the events of batches that are six seconds apart.
    async fn events(is_lost: bool, parts: &[SlotPart]) -> Vec<&'static str> {
        let events = Arc::new(Events::default());
        let targets = UnreachedTargets::new(events.clone(), Box::new(move |_| is_lost));
        targets.on_taken_over(1, "previous");

        for &part in parts {
            let batch = Batch::new(1, Arc::new(LayoutBuilder::default().finish()), 0, Vec::new());
            targets.consume(Batch { slot: Some(Slot { part, ..Slot::default() }), ..batch });
            tokio::time::sleep(Duration::from_secs(6)).await;
        }

        events.0.lock().clone()
    }

    #[tokio::test(start_paused = true)]
    async fn target_that_is_reached_at_once_never_waits() {
        let parts = [SlotPart::Body, SlotPart::Report, SlotPart::Report, SlotPart::Body];
        assert_eq!(events(true, &parts).await, ["batch"; 4]);
    }

    #[tokio::test(start_paused = true)]
    async fn first_success_after_a_failure_waits_until_the_previous_owner_can_have_rejoined() {
        let parts = [SlotPart::Report, SlotPart::Body, SlotPart::Report, SlotPart::Body];

        assert_eq!(events(true, &parts).await, ["batch", "pause", "batch", "batch", "resume", "batch"]);
        assert_eq!(events(false, &parts).await, ["batch", "pause", "batch", "resume", "batch", "batch"]);
    }
}

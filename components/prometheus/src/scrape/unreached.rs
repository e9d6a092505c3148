//! Orders the samples of a target that became unreachable when a node was lost.
//!
//! The lost node may only have been cut off together with the target, as when a site loses its uplink. It
//! then has the only samples of that time. The first scrape that succeeds here must not overtake them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use model::flow::{Consume, CopyCost, Downstream as _, QueueControl, Samples};
use model::stale::is_stale;
use model::{Batch, Slot, SlotPart};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The nodes have found each other within this time after a partition has healed.
const REJOIN_TIME: Duration = Duration::from_secs(10);
/// A failure may share its cause with a loss if they begin within this time and one scrape interval. It
/// covers the takeover of the lost node's targets, and a scrape timeout.
const COINCIDENCE: Duration = Duration::from_secs(30);

/// Returns the name of each lost node, and for how long it has been silent.
type LostNodes = Box<dyn Fn() -> Vec<(String, Duration)> + Send + Sync>;

/// The consecutive failed scrapes of a target.
struct Failure {
    since: Instant,
    /// A node that was lost at about that time.
    lost_node: Option<String>,
}

/// Forwards the batches of a replica, and pauses a target that recovers from such a failure.
pub(super) struct UnreachedTargets {
    sink: Arc<dyn Consume<Samples>>,
    lost_nodes: LostNodes,
    /// By key. It has only keys that this node holds.
    failures: Mutex<HashMap<u64, Failure>>,
}

impl UnreachedTargets {
    pub(super) fn new(sink: Arc<dyn Consume<Samples>>, lost_nodes: LostNodes) -> Self {
        Self { sink, lost_nodes, failures: Mutex::default() }
    }

    /// Records that this node no longer holds `key`.
    pub(super) fn on_released(&self, key: u64) {
        self.failures.lock().remove(&key);
    }

    /// Follows the health of a target. Returns the lost node of the failure that `batch` ends, if any.
    fn observe(&self, batch: &Batch) -> Option<String> {
        let slot = batch.slot.filter(|slot| slot.is_assigned)?;

        // A report starts with `up`. A failure also has a batch of staleness markers.
        if slot.part == SlotPart::Report && batch.values.first() == Some(&0.0) {
            self.record_failure(batch.source, slot);
            return None;
        }
        if batch.values.iter().all(|value| is_stale(*value)) {
            return None;
        }

        self.failures.lock().remove(&batch.source)?.lost_node
    }

    fn record_failure(&self, key: u64, slot: Slot) {
        let lost_nodes = (self.lost_nodes)();
        let tolerance = COINCIDENCE + Duration::from_millis(slot.interval.unsigned_abs());

        let mut failures = self.failures.lock();
        let failure =
            failures.entry(key).or_insert_with(|| Failure { since: Instant::now(), lost_node: None });

        let failing_for = failure.since.elapsed();
        let lost =
            lost_nodes.into_iter().find(|(_, silent_for)| silent_for.abs_diff(failing_for) < tolerance);
        if let Some((name, _)) = lost {
            failure.lost_node = Some(name);
        }
    }

    /// Makes the endpoints query their peers for older samples, once `lost_node` can be among them.
    fn hold(&self, key: u64, lost_node: &str) {
        self.sink.for_each_queue((), |queue| queue.pause(key));

        let is_still_lost = (self.lost_nodes)().iter().any(|(name, _)| name == lost_node);
        let delay = if is_still_lost { REJOIN_TIME } else { Duration::ZERO };
        let sink = self.sink.clone();
        component::spawn(async move {
            tokio::time::sleep(delay).await;
            sink.for_each_queue((), |queue| queue.resume(key));
        });
    }
}

impl Consume<Samples> for UnreachedTargets {
    fn consume(&self, batch: Batch) {
        if let Some(lost_node) = self.observe(&batch) {
            self.hold(batch.source, &lost_node);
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
    use model::LayoutBuilder;
    use model::flow::Capacity;
    use model::stale::STALE_NAN;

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

    const FAILED: (SlotPart, f64) = (SlotPart::Report, 0.0);
    const MARKERS: (SlotPart, f64) = (SlotPart::Body, STALE_NAN);
    const SCRAPED: (SlotPart, f64) = (SlotPart::Body, 0.0);

    /// Returns the events of batches that are six seconds apart. A node is lost `lost_before` the first one,
    /// and rejoins `rejoin_after` it. Both are in seconds.
    async fn events(lost_before: u64, rejoin_after: u64, batches: &[(SlotPart, f64)]) -> Vec<&'static str> {
        let started = Instant::now();
        let lost_nodes = move || {
            let silent_for = started.elapsed() + Duration::from_secs(lost_before);
            Vec::from_iter(
                (started.elapsed().as_secs() < rejoin_after).then(|| ("site".to_owned(), silent_for)),
            )
        };

        let events = Arc::new(Events::default());
        let targets = UnreachedTargets::new(events.clone(), Box::new(lost_nodes));

        for &(part, value) in batches {
            let mut layout = LayoutBuilder::default();
            layout.push([("__name__", "m")].into_iter()).unwrap();

            let batch = Batch::new(1, Arc::new(layout.finish()), 0, vec![value]);
            targets
                .consume(Batch { slot: Some(Slot { part, is_assigned: true, ..Slot::default() }), ..batch });
            tokio::time::sleep(Duration::from_secs(6)).await;
        }

        events.0.lock().clone()
    }

    #[tokio::test(start_paused = true)]
    async fn target_that_does_not_fail_with_the_node_never_waits() {
        assert_eq!(events(0, 60, &[SCRAPED, SCRAPED]).await, ["batch"; 2]);
        assert_eq!(events(600, 60, &[FAILED, SCRAPED]).await, ["batch"; 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn first_success_after_a_failure_waits_until_the_lost_node_can_have_rejoined() {
        let batches = [FAILED, MARKERS, SCRAPED, SCRAPED];

        assert_eq!(events(9, 60, &batches).await, ["batch", "batch", "pause", "batch", "batch", "resume"]);
        assert_eq!(events(9, 10, &batches).await, ["batch", "batch", "pause", "batch", "resume", "batch"]);
    }
}

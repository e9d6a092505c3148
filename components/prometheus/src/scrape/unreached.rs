//! Orders the samples of a target that became unreachable when a node was lost.
//!
//! The lost node may only have been cut off together with the target, as when a site loses its uplink. It
//! then has the only samples of that time. The first scrape that succeeds here must not overtake them.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use model::flow::{Consume, CopyCost, Downstream as _, QueueControl, Samples};
use model::source_state::{SourceId, SourceState, visit_with_state};
use model::stale::is_stale;
use model::{Batch, Slot, SlotPart};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// The nodes have found each other within this time after a partition has healed.
const REJOIN_TIME: Duration = Duration::from_secs(10);
/// How often a paused target checks whether they have.
const REJOIN_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A failure may share its cause with a loss if they begin within this time and one scrape interval. It
/// covers the takeover of the lost node's targets, and a scrape timeout.
const COINCIDENCE: Duration = Duration::from_secs(30);
/// The maximum number of lost nodes per target. Each zone of a large cluster may have more, but they return
/// together.
const MAX_LOST_NODES: usize = 16;

/// What this node knows about the others.
pub(super) trait Membership: Send + Sync {
    /// Returns the name of each lost node, and for how long it has been silent.
    fn silent_nodes(&self) -> Vec<(String, Duration)>;

    fn is_member(&self, name: &str) -> bool;
}

impl Membership for Cluster {
    fn silent_nodes(&self) -> Vec<(String, Duration)> {
        self.lost_nodes().into_iter().map(|node| (node.name, node.silent_for)).collect()
    }

    fn is_member(&self, name: &str) -> bool {
        self.peers().iter().any(|peer| peer.name == name)
    }
}

/// The consecutive failed scrapes of a target.
struct Failure {
    since: Instant,
    /// The nodes that were lost at about that time, or when the target began to fail on an earlier owner.
    lost_nodes: BTreeSet<String>,
}

impl Failure {
    fn begin() -> Self {
        Self { since: Instant::now(), lost_nodes: BTreeSet::new() }
    }

    fn add(&mut self, names: impl Iterator<Item = String>) {
        let capacity = MAX_LOST_NODES - self.lost_nodes.len();
        let new: Vec<String> = names.filter(|name| !self.lost_nodes.contains(name)).take(capacity).collect();

        self.lost_nodes.extend(new);
    }
}

/// Forwards the batches of a replica, and pauses a target that recovers from such a failure.
pub(super) struct UnreachedTargets {
    sink: Arc<dyn Consume<Samples>>,
    membership: Arc<dyn Membership>,
    /// By key. It has only keys that this node holds.
    failures: Mutex<HashMap<u64, Failure>>,
}

impl UnreachedTargets {
    pub(super) fn new(sink: Arc<dyn Consume<Samples>>, membership: Arc<dyn Membership>) -> Self {
        Self { sink, membership, failures: Mutex::default() }
    }

    /// Records that this node has dropped `key` without a handover.
    pub(super) fn forget(&self, key: u64) {
        self.failures.lock().remove(&key);
    }

    /// Follows the health of a target. Returns the failure that `batch` ends, if any.
    fn observe(&self, batch: &Batch) -> Option<Failure> {
        let slot = batch.slot.filter(|slot| slot.is_assigned)?;

        // A report starts with `up`. A failure also has a batch of staleness markers.
        if slot.part == SlotPart::Report && batch.values.first() == Some(&0.0) {
            self.record_failure(batch.source, slot);
            return None;
        }
        if batch.values.iter().all(|value| is_stale(*value)) {
            return None;
        }

        self.failures.lock().remove(&batch.source)
    }

    fn record_failure(&self, key: u64, slot: Slot) {
        let silent_nodes = self.membership.silent_nodes().into_iter();
        let tolerance = COINCIDENCE + Duration::from_millis(slot.interval.unsigned_abs());

        let mut failures = self.failures.lock();
        let failure = failures.entry(key).or_insert_with(Failure::begin);

        let failing_for = failure.since.elapsed();
        let coincident = silent_nodes.filter(|(_, silent_for)| silent_for.abs_diff(failing_for) < tolerance);
        failure.add(coincident.map(|(name, _)| name));
    }

    /// Makes the endpoints query their peers for older samples, once `lost_nodes` can be among them.
    fn hold(&self, key: u64, lost_nodes: BTreeSet<String>) {
        self.sink.for_each_queue((), |queue| queue.pause(key));

        let sink = self.sink.clone();
        let membership = self.membership.clone();
        let deadline = Instant::now() + REJOIN_TIME;

        component::spawn(async move {
            while Instant::now() < deadline && !lost_nodes.iter().all(|name| membership.is_member(name)) {
                sleep(REJOIN_POLL_INTERVAL).await;
            }

            // The queries during the pause have missed those nodes. A new pause discards their results.
            sink.for_each_queue((), |queue| {
                queue.pause(key);
                queue.resume(key);
            });
        });
    }
}

/// The next owner may have started after the loss. The state is a JSON array of the lost nodes.
impl SourceState for UnreachedTargets {
    fn name(&self) -> &'static str {
        "unreached"
    }

    fn export(&self, source: SourceId, _: usize) -> Option<Vec<u8>> {
        let Failure { lost_nodes, .. } = self.failures.lock().remove(&source.key)?;

        serde_json::to_vec(&lost_nodes).ok().filter(|_| !lost_nodes.is_empty())
    }

    fn import(&self, source: SourceId, state: Option<&[u8]>) {
        let Some(names) = state.and_then(|state| serde_json::from_slice::<Vec<String>>(state).ok()) else {
            return self.forget(source.key);
        };

        let mut failure = Failure::begin();
        failure.add(names.into_iter());
        self.failures.lock().insert(source.key, failure);
    }
}

impl Consume<Samples> for UnreachedTargets {
    fn consume(&self, batch: Batch) {
        if let Some(failure) = self.observe(&batch).filter(|failure| !failure.lost_nodes.is_empty()) {
            self.hold(batch.source, failure.lost_nodes);
        }

        self.sink.consume(batch);
    }

    fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
        visit_with_state(self, &*self.sink, visit);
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

    /// A cluster with one other node, which is lost `lost_before` the start and rejoins `rejoin_after` it.
    struct Site {
        started: Instant,
        lost_before: Duration,
        rejoin_after: Duration,
    }

    impl Membership for Site {
        fn silent_nodes(&self) -> Vec<(String, Duration)> {
            let silent_for = self.started.elapsed() + self.lost_before;
            Vec::from_iter((!self.is_member("site")).then(|| ("site".to_owned(), silent_for)))
        }

        fn is_member(&self, _: &str) -> bool {
            self.started.elapsed() >= self.rejoin_after
        }
    }

    /// One node's view of a target.
    struct Owner {
        targets: UnreachedTargets,
        events: Arc<Events>,
    }

    impl Owner {
        /// The times are those of [`Site`], in seconds.
        fn new(lost_before: u64, rejoin_after: u64) -> Self {
            let site = Site {
                started: Instant::now(),
                lost_before: Duration::from_secs(lost_before),
                rejoin_after: Duration::from_secs(rejoin_after),
            };

            let events = Arc::new(Events::default());
            Self { targets: UnreachedTargets::new(events.clone(), Arc::new(site)), events }
        }

        /// Returns the events of batches that are six seconds apart.
        async fn events(&self, batches: &[(SlotPart, f64)]) -> String {
            for &(part, value) in batches {
                let mut layout = LayoutBuilder::default();
                layout.push([("__name__", "m")].into_iter()).unwrap();

                let mut batch = Batch::new(1, Arc::new(layout.finish()), 0, vec![value]);
                batch.slot = Some(Slot { part, is_assigned: true, ..Slot::default() });
                self.targets.consume(batch);
                sleep(Duration::from_secs(6)).await;
            }

            self.events.0.lock().join(" ")
        }
    }

    #[tokio::test(start_paused = true)]
    async fn target_that_does_not_fail_with_the_node_never_waits() {
        assert_eq!(Owner::new(0, 60).events(&[SCRAPED, SCRAPED]).await, "batch batch");
        assert_eq!(Owner::new(600, 60).events(&[FAILED, SCRAPED]).await, "batch batch");
    }

    #[tokio::test(start_paused = true)]
    async fn recovered_target_queries_the_peers_once_the_lost_node_can_have_rejoined() {
        let batches = [FAILED, MARKERS, SCRAPED, SCRAPED];

        assert_eq!(Owner::new(9, 60).events(&batches).await, "batch batch pause batch batch pause resume");
        assert_eq!(Owner::new(9, 15).events(&batches).await, "batch batch pause batch pause resume batch");
    }

    #[tokio::test(start_paused = true)]
    async fn next_owner_waits_for_the_node_that_was_lost_when_the_target_began_to_fail() {
        let source = SourceId { key: 1, replica: 0 };
        let previous = Owner::new(9, 600);
        previous.events(&[FAILED]).await;

        let next = Owner::new(300, 600);
        let state = crate::downstream_state::export(&previous.targets, source, None);
        crate::downstream_state::import(&next.targets, source, state);

        assert_eq!(next.events(&[FAILED, SCRAPED, SCRAPED]).await, "batch pause batch batch pause resume");
    }
}

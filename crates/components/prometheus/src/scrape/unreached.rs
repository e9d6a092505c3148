//! Orders the samples of a target that became unreachable when a node was lost.
//!
//! The lost node may only have been cut off together with the target, as when a site loses its uplink. It
//! then has the only samples of that time. The first scrape that succeeds here must not overtake them.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use cluster::ownership::StartReason;
use key_map::PackedMap;
use model::flow::{Consume, CopyCost, Downstream as _, Samples, Visitor};
use model::source_state::{SourceId, SourceState};
use model::{Batch, SlotPart};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

/// The nodes have found each other within this time after a partition has healed.
const REJOIN_TIME: Duration = Duration::from_secs(10);
/// How often a paused target checks whether they have.
const REJOIN_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A failure may share its cause with a loss if they begin within this time and one scrape interval. It
/// covers the takeover of the lost node's targets, and a scrape timeout.
const COINCIDENCE: Duration = Duration::from_secs(30);
/// Scrapes are missing if a key has no batch for two intervals and this time. A node without a majority
/// discards its failed scrapes, so nothing else shows them.
const MAX_BATCH_DELAY: Duration = Duration::from_secs(2);
/// The maximum number of lost nodes per target. Each zone of a large cluster may have more, but they return
/// together.
const MAX_LOST_NODES: usize = 16;

/// What this node knows about the others.
pub(super) trait Membership: Send + Sync {
    /// Returns the name of each lost node, and for how long it has been silent.
    fn silent_nodes(&self) -> Vec<(String, Duration)>;

    fn is_member(&self, name: &str) -> bool;

    /// Returns whether a node that had been running elsewhere has joined within this time.
    fn has_merged_within(&self, time: Duration) -> bool;
}

impl Membership for Cluster {
    fn silent_nodes(&self) -> Vec<(String, Duration)> {
        self.lost_nodes().into_iter().map(|node| (node.name, node.silent_for)).collect()
    }

    fn is_member(&self, name: &str) -> bool {
        self.peers().iter().any(|peer| peer.name == name)
    }

    fn has_merged_within(&self, time: Duration) -> bool {
        self.merged_at().is_some_and(|at| wall_clock::since(at) < time)
    }
}

/// The consecutive failed scrapes of a target, and the wait that follows them.
struct Failure {
    phase: Phase,
    /// The nodes that were lost at about the time when the target began to fail, here or on an earlier owner.
    lost_nodes: BTreeSet<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The target may have been failing for any time, as after a crash of its previous owner.
    Unknown,
    FailingSince(Instant),
    /// The target works again, and its samples wait for the lost nodes.
    WaitingUntil(Instant),
}

impl Failure {
    const fn new(phase: Phase) -> Self {
        Self { phase, lost_nodes: BTreeSet::new() }
    }

    fn add(&mut self, names: impl Iterator<Item = String>) {
        let capacity = MAX_LOST_NODES - self.lost_nodes.len();
        let new: Vec<String> = names.filter(|name| !self.lost_nodes.contains(name)).take(capacity).collect();

        self.lost_nodes.extend(new);
    }
}

/// The part of a [`Failure`] that moves with its target, as JSON. The next owner may have started after the
/// loss.
#[derive(Deserialize, Serialize)]
struct HandoverState {
    lost_nodes: BTreeSet<String>,
    is_waiting: bool,
}

/// Forwards the batches of a replica, and pauses a target that recovers from such a failure.
#[derive(Clone)]
pub(super) struct UnreachedTargets {
    sink: Arc<dyn Consume<Samples>>,
    membership: Arc<dyn Membership>,
    /// These two are by key, and have only keys that this node holds or whose last scrape waits.
    failures: Arc<Mutex<HashMap<u64, Failure>>>,
    /// The time of the last batch, or of the acquisition.
    last_batches: Arc<Mutex<PackedMap<u64, Instant>>>,
}

impl UnreachedTargets {
    pub(super) fn new(sink: Arc<dyn Consume<Samples>>, membership: Arc<dyn Membership>) -> Self {
        Self { sink, membership, failures: Arc::default(), last_batches: Arc::default() }
    }

    /// Returns whether `key` has arrived with lost nodes. Only this type may then pause it for long, because
    /// any resumption ends all pauses.
    fn tracks(&self, key: u64) -> bool {
        self.failures.lock().contains_key(&key)
    }

    /// Records that this node has acquired `key`, after the import of its state.
    pub(super) fn on_acquired(&self, key: u64, reason: &StartReason) {
        self.last_batches.lock().insert(key, Instant::now());

        let mut failures = self.failures.lock();
        if matches!(reason, StartReason::Free { left: Some(_) }) {
            failures.insert(key, Failure::new(Phase::Unknown));
        }

        // The previous owner may transfer its held samples before the first scrape here.
        let is_waiting =
            failures.get(&key).is_some_and(|failure| matches!(failure.phase, Phase::WaitingUntil(_)));
        drop(failures);
        if is_waiting {
            self.hold(key);
        }
    }

    /// Records that this node has dropped `key` without a handover.
    pub(super) fn forget(&self, key: u64) {
        self.failures.lock().remove(&key);
        self.last_batches.lock().remove(&key);
    }

    /// Records that this node holds no keys.
    pub(super) fn forget_all(&self) {
        self.failures.lock().clear();
        self.last_batches.lock().clear();
    }

    /// Follows the health of a target. Returns whether `batch` ends a failure that a partition may explain.
    fn observe(&self, batch: &Batch) -> bool {
        let Some(slot) = batch.slot.filter(|slot| slot.is_assigned) else { return false };
        let interval = Duration::from_millis(slot.interval.unsigned_abs());
        let now = Instant::now();

        let previous = self.last_batches.lock().get_mut(&batch.source).map(|at| std::mem::replace(at, now));
        let Some(previous) = previous else { return self.observe_dropped(batch, interval) };
        if now - previous > 2 * interval + MAX_BATCH_DELAY {
            self.record_failure(batch.source, interval, previous);
        }

        // A report starts with `up`. A failure also has a batch of staleness markers.
        if slot.part == SlotPart::Report && batch.values.first() == Some(&0.0) {
            self.record_failure(batch.source, interval, now);
            return false;
        }
        if batch.has_only_markers() {
            return false;
        }

        let mut failures = self.failures.lock();
        let Some(failure) = failures.get(&batch.source) else { return false };

        let needs_hold = match failure.phase {
            Phase::WaitingUntil(_) => return false,
            Phase::Unknown => false,
            Phase::FailingSince(since) => {
                !failure.lost_nodes.is_empty() || self.membership.has_merged_within(now - since)
            }
        };

        if !needs_hold {
            failures.remove(&batch.source);
        }
        needs_hold
    }

    /// Returns whether the batch of a key that this node has dropped must wait.
    ///
    /// When a partition heals, one side drops each key at once. A scrape that was waiting for the network
    /// then succeeds, and would overtake the whole backlog of the other side.
    fn observe_dropped(&self, batch: &Batch, interval: Duration) -> bool {
        let follows_merge = self.membership.has_merged_within(REJOIN_TIME + interval);
        if !follows_merge || batch.has_only_markers() || self.tracks(batch.source) {
            return false;
        }

        let mut failure = Failure::new(Phase::Unknown);
        failure.add(self.membership.silent_nodes().into_iter().map(|(name, _)| name));
        self.failures.lock().insert(batch.source, failure);
        true
    }

    /// Records that the scrapes of `key` have failed since `start`.
    fn record_failure(&self, key: u64, interval: Duration, start: Instant) {
        let silent_nodes = self.membership.silent_nodes();
        let tolerance = COINCIDENCE + interval;
        let now = Instant::now();

        let mut failures = self.failures.lock();
        let failure = failures.entry(key).or_insert_with(|| Failure::new(Phase::FailingSince(start)));
        let since = match failure.phase {
            Phase::FailingSince(since) => since,
            Phase::Unknown | Phase::WaitingUntil(_) => start,
        };

        // A node that was lost at that time may have been the owner, and have known of earlier losses.
        let has_coincided = silent_nodes.iter().any(|(_, silence)| silence.abs_diff(now - since) < tolerance);
        if has_coincided || failure.phase == Phase::Unknown {
            let earlier = silent_nodes.into_iter().filter(|(_, silence)| *silence + tolerance > now - since);
            failure.add(earlier.map(|(name, _)| name));
        }
        failure.phase = Phase::FailingSince(since);
    }

    /// Pauses a target until its lost nodes can report their older samples.
    fn hold(&self, key: u64) {
        let deadline = Instant::now() + REJOIN_TIME;
        let lost_nodes = {
            let mut failures = self.failures.lock();
            let Some(failure) = failures.get_mut(&key) else { return };

            failure.phase = Phase::WaitingUntil(deadline);
            failure.lost_nodes.clone()
        };

        self.sink.for_each_queue((), |queue| queue.pause(key));
        component::spawn(self.clone().wait(key, lost_nodes, deadline));
    }

    async fn wait(self, key: u64, lost_nodes: BTreeSet<String>, deadline: Instant) {
        while Instant::now() < deadline && !lost_nodes.iter().all(|name| self.membership.is_member(name)) {
            sleep(REJOIN_POLL_INTERVAL).await;
        }

        let mut failures = self.failures.lock();
        match failures.get(&key).map(|failure| failure.phase) {
            Some(Phase::WaitingUntil(until)) if until == deadline => drop(failures.remove(&key)),
            // The target has failed and recovered again, and that wait ends the pause.
            Some(Phase::WaitingUntil(_)) => return,
            _ => {}
        }
        drop(failures);

        // The queries during the pause have missed those nodes. A new pause discards their results.
        self.sink.order_after_other_nodes((), key);
    }
}

impl SourceState for UnreachedTargets {
    fn name(&self) -> &'static str {
        "unreached"
    }

    fn export(&self, source: SourceId, _: usize) -> Option<Vec<u8>> {
        self.last_batches.lock().remove(&source.key);

        let Failure { phase, lost_nodes } = self.failures.lock().remove(&source.key)?;
        if lost_nodes.is_empty() {
            return None;
        }

        let is_waiting = matches!(phase, Phase::WaitingUntil(_));
        serde_json::to_vec(&HandoverState { lost_nodes, is_waiting }).ok()
    }

    fn import(&self, source: SourceId, state: Option<&[u8]>) {
        let Some(state) = state.and_then(|state| serde_json::from_slice::<HandoverState>(state).ok()) else {
            return self.forget(source.key);
        };

        let now = Instant::now();
        let phase = if state.is_waiting { Phase::WaitingUntil(now) } else { Phase::FailingSince(now) };

        let mut failure = Failure::new(phase);
        failure.add(state.lost_nodes.into_iter());
        self.failures.lock().insert(source.key, failure);
    }
}

impl Consume<Samples> for UnreachedTargets {
    fn consume(&self, batch: Batch) {
        if self.observe(&batch) {
            self.hold(batch.source);
        }

        self.sink.consume(batch);
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        self.sink.walk((), visitor);
        visitor.state(self);
    }

    fn copy_cost(&self) -> CopyCost {
        self.sink.copy_cost()
    }
}

#[cfg(test)]
mod tests {
    use model::flow::{Capacity, QueueControl};
    use model::stale::STALE_NAN;
    use model::{LayoutBuilder, Slot};

    use super::*;

    /// Records what happens to a queue.
    #[derive(Default)]
    struct Events(Mutex<Vec<&'static str>>);

    impl Consume<Samples> for Events {
        fn consume(&self, _: Batch) {
            self.0.lock().push("batch");
        }

        fn walk(&self, (): (), visitor: &mut dyn Visitor) {
            visitor.queue(self);
        }
    }

    impl QueueControl for Events {
        fn capacity(&self) -> Capacity {
            Capacity::Available
        }

        fn pause(&self, _: u64) {
            self.0.lock().push("pause");
        }

        fn resume(&self, _: u64) {
            self.0.lock().push("resume");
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

        fn has_merged_within(&self, time: Duration) -> bool {
            self.started.elapsed().checked_sub(self.rejoin_after).is_some_and(|ago| ago < time)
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
            let targets = UnreachedTargets::new(events.clone(), Arc::new(site));
            targets.on_acquired(1, &StartReason::Free { left: None });

            Self { targets, events }
        }

        /// Returns the events of batches that are six seconds apart.
        async fn events(&self, batches: &[(SlotPart, f64)]) -> String {
            for &(part, value) in batches {
                let mut layout = LayoutBuilder::default();
                layout.push([("__name__", "m")].into_iter()).unwrap();

                let mut batch = Batch::new(1, Arc::new(layout.finish()), 0, vec![value]);
                batch.slot = Some(Slot { part, is_assigned: true, interval: 6_000, ..Slot::default() });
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

    #[tokio::test(start_paused = true)]
    async fn wait_continues_on_the_next_owner() {
        let source = SourceId { key: 1, replica: 0 };
        let previous = Owner::new(9, 600);
        previous.events(&[FAILED, SCRAPED]).await;

        let next = Owner::new(300, 600);
        let state = crate::downstream_state::export(&previous.targets, source, None);
        crate::downstream_state::import(&next.targets, source, state);
        next.targets.on_acquired(source.key, &StartReason::Handover { from: "previous".into() });

        assert_eq!(next.events(&[SCRAPED, SCRAPED]).await, "pause batch batch pause resume");
    }

    #[tokio::test(start_paused = true)]
    async fn target_of_a_crashed_owner_waits_for_earlier_losses_only_if_it_fails() {
        let takeover = StartReason::Free { left: Some("crashed".into()) };

        let failing = Owner::new(300, 600);
        failing.targets.on_acquired(1, &takeover);
        assert_eq!(failing.events(&[FAILED, SCRAPED]).await, "batch pause batch");

        let working = Owner::new(300, 600);
        working.targets.on_acquired(1, &takeover);
        assert_eq!(working.events(&[SCRAPED, FAILED, SCRAPED]).await, "batch batch batch");
    }

    #[tokio::test(start_paused = true)]
    async fn scrape_that_ends_after_its_key_has_returned_to_the_site_waits() {
        let owner = Owner::new(9, 5);
        owner.events(&[FAILED]).await;
        owner.targets.forget(1);

        assert_eq!(owner.events(&[SCRAPED]).await, "batch pause batch pause resume");
        assert!(!owner.targets.tracks(1));
    }

    #[tokio::test(start_paused = true)]
    async fn last_scrape_of_a_deleted_target_neither_waits_nor_leaves_state() {
        let owner = Owner::new(9, 600);
        owner.targets.forget(1);

        assert_eq!(owner.events(&[FAILED]).await, "batch");
        assert!(!owner.targets.tracks(1));
    }

    #[tokio::test(start_paused = true)]
    async fn discarded_scrapes_count_as_a_failure() {
        let cases = [(600, "batch pause batch"), (40, "batch pause batch pause resume")];

        for (rejoin_after, expected) in cases {
            let owner = Owner::new(0, rejoin_after);
            owner.events(&[SCRAPED]).await;

            sleep(Duration::from_secs(40)).await;
            assert_eq!(owner.events(&[SCRAPED]).await, expected);
        }
    }
}

//! The state that the run loop shares with senders and peers, and the component's input.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::UNIX_EPOCH;

use aggregate::{Aggregator, KeySharing, PeerProcess};
use arc_swap::ArcSwap;
use cluster::{Clock, Cluster, Peer, State};
use component::Fanout;
use model::flow::{Consume, CopyCost, Downstream as _, Samples, Signal as _, Visitor};
use model::source_state::{SourceId, SourceState, StateRole};
use model::{Batch, Slot};
use parking_lot::{Mutex, MutexGuard};
use scrape::TargetRegistry;

use crate::reach::Reach;

pub(super) struct Shared {
    pub(super) id: String,
    /// Never locked while batches are forwarded.
    pub(super) aggregator: Mutex<Aggregator>,
    pub(super) next: ArcSwap<Fanout>,
    pub(super) cluster: Option<Cluster>,
    pub(super) reach: Mutex<Reach>,
    /// Whether a peer of the same sharing group has sent a request or a response.
    pub(super) has_partner: AtomicBool,
    pub(super) targets: TargetRegistry,
    pub(super) clock: Clock,
    /// Whether the component runs in `collector test`, where each batch is a complete window.
    pub(super) is_test: bool,
}

/// Returns the time in milliseconds since the epoch.
pub(super) fn now_ms(clock: &Clock) -> i64 {
    i64::try_from(clock.now().wall_ms).unwrap_or(i64::MAX)
}

/// Describes a member of the cluster for the aggregator.
pub(super) fn process_of(peer: &Peer) -> PeerProcess {
    PeerProcess {
        name: peer.name.clone(),
        incarnation: peer.started.duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64),
        is_working: peer.state != State::Viewer,
    }
}

impl Shared {
    pub(super) fn now(&self) -> i64 {
        now_ms(&self.clock)
    }

    pub(super) fn reach(&self) -> Reach {
        *self.reach.lock()
    }

    /// See [`Reach::scope`].
    pub(super) fn scope(&self) -> String {
        self.reach().scope(&self.id)
    }

    /// Locks the aggregator for an input that may be the first after a pause of the process.
    pub(super) fn active_aggregator(&self) -> MutexGuard<'_, Aggregator> {
        let mut aggregator = self.aggregator.lock();
        aggregator.record_activity(self.now());
        aggregator
    }

    pub(super) fn forward(&self, batches: Vec<Batch>) {
        for batch in batches {
            self.next.load().consume(batch);
        }
    }

    pub(super) fn flush_outputs(&self) {
        self.next.load().flush_all(());
    }

    /// Passes the members of the cluster, and those that it has lost, to the aggregator.
    pub(super) fn follow_members(&self) {
        let Some(cluster) = &self.cluster else { return };
        let members = cluster.peers();
        let peers: Vec<PeerProcess> = members.iter().filter(|peer| !peer.is_self).map(process_of).collect();
        let latest_loss = cluster.lost_nodes().iter().map(|node| node.ago).min();

        let now = self.now();
        let mut aggregator = self.active_aggregator();
        aggregator.set_peers(&peers, now);
        if let Some(ago) = latest_loss {
            aggregator.record_crash(now - ago.as_millis() as i64);
        }
    }

    /// Records how long the previous owner of a target may still write its totals.
    fn follow_lost_nodes(&self) {
        let Some(cluster) = &self.cluster else { return };

        let overlap = cluster.time_until_lost_nodes_stop();
        if !overlap.is_zero() {
            self.aggregator.lock().set_lost_node_stop(self.now() + overlap.as_millis() as i64);
        }
    }

    /// Whether another node has a different configuration, as during a rollout.
    fn has_differing_peer(&self) -> bool {
        let Some(cluster) = &self.cluster else { return false };
        let members = cluster.peers();
        let mut hashes = members.iter().map(|peer| &peer.config_hash).filter(|hash| !hash.is_empty());

        hashes.next().is_some_and(|first| hashes.any(|hash| hash != first))
    }

    /// Returns whether the targets of a source can move separately.
    fn sharing_of(&self, key: u64) -> KeySharing {
        if self.targets.keys_with_source(key) > 1 { KeySharing::Shared } else { KeySharing::Exclusive }
    }
}

impl SourceState for Shared {
    fn name(&self) -> &str {
        &self.id
    }

    fn role(&self) -> Option<StateRole> {
        Some(StateRole::Aggregation)
    }

    fn export(&self, source: SourceId, max_bytes: usize) -> Option<Vec<u8>> {
        let may_lose_rules = self.has_differing_peer();
        let sharing = self.sharing_of(source.key);
        let mut aggregator = self.aggregator.lock();

        if may_lose_rules {
            aggregator.interrupt_gauges_of(source, self.now());
        }
        aggregator.export_source(source, sharing, max_bytes)
    }

    fn import(&self, source: SourceId, state: Option<&[u8]>) {
        self.active_aggregator().import_source(source, state);
    }
}

/// The consumer behind the component's receiver.
pub(super) struct Input(pub(super) Arc<Shared>);

impl Consume<Samples> for Input {
    fn consume(&self, mut batch: Batch) {
        let shared = &*self.0;
        // The aggregates are written later, so only the output of this call carries the receipt.
        let receipt = Samples::take_receipt(&mut batch);

        // The first scrape after a takeover can precede the next tick.
        if batch.slot.is_some_and(|slot| slot.is_assigned && slot.previous_scrape.is_none()) {
            shared.follow_lost_nodes();
        }

        let now = shared.now();
        let mut aggregator = shared.active_aggregator();
        let outputs = if shared.is_test {
            batch.slot = Some(Slot::default());
            aggregator.evaluate(&batch)
        } else {
            aggregator.consume(&batch, now)
        };
        let rules = aggregator.rules();
        drop(aggregator);

        // Once a limit has had samples of a target, it drops the markers of those that it does not know.
        let forward = |output| shared.next.load().consume(Batch { receipt: receipt.clone(), ..output });
        outputs.into_iter().for_each(forward);
        rules.remainder(batch).into_iter().for_each(forward);
        receipt.acknowledge();
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        self.0.next.load().walk((), visitor);
        visitor.state(&*self.0);
    }

    fn copy_cost(&self) -> CopyCost {
        self.0.next.load().copy_cost()
    }
}

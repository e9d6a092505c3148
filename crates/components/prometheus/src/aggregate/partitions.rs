//! The ownership of partitions: which ones this node writes, and their handover.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use aggregate::{Aggregator, PARTITIONS};
use bytes::Bytes;
use cluster::ownership::{KeySpec, MAX_STATE_BYTES, StartReason};
use cluster::{ClaimEvent, ClaimKey, Claims, Cluster, KeyKind, Lease, StartEvent, StopCause, StopEvent};
use model::flow::Downstream as _;
use model::source_state::SourceId;

use super::shared::Shared;
use crate::admissions::{Fetcher, limits_behind};
use crate::downstream_state;

/// The slot length of a partition's key. Slots do not schedule writes, so it is independent of the rules.
const KEY_INTERVAL_MS: u64 = 1000;

pub(super) struct Partitions {
    shared: Arc<Shared>,
    keys: Vec<u64>,
    is_clustered: bool,
    /// `None` without clustering, and after the node has left the cluster.
    claims: Option<Claims>,
    /// The held partitions. They have no leases without clustering.
    held: BTreeMap<usize, Option<Lease>>,
    /// `None` without a cluster.
    fetcher: Option<Fetcher>,
}

impl Partitions {
    /// Claims the partitions in the cluster, or acquires all of them.
    pub(super) fn new(shared: Arc<Shared>, is_clustered: bool) -> Self {
        let keys = shared.aggregator.lock().keys().to_vec();
        let mut held = BTreeMap::new();
        let claims =
            shared.cluster.as_ref().filter(|_| is_clustered).map(|cluster| cluster.claims(&shared.scope()));
        if let Some(claims) = &claims {
            claims.set_kind(KeyKind::Partition);
            claims.allow_different_keys(shared.reach().is_group());
            let weak = Arc::downgrade(&shared);
            claims.set_weigher(move || {
                let Some(shared) = weak.upgrade() else { return Vec::new() };
                let weights = shared.aggregator.lock().weights();
                weights.into_iter().map(|(key, weight)| (ClaimKey(key), weight)).collect()
            });
            claims.set_keys(
                keys.iter().map(|key| KeySpec { key: *key, interval_ms: KEY_INTERVAL_MS }).collect(),
            );
        } else {
            shared.aggregator.lock().acquire_all(shared.now());
            held.extend((0..PARTITIONS).map(|index| (index, None)));

            // The previous process may have transferred a backlog of these results.
            if shared.cluster.is_some() {
                keys.iter().for_each(|key| shared.next.load().order_after_other_nodes((), *key));
            }
        }

        let fetcher = shared.cluster.clone().map(Fetcher::new);
        Self { shared, keys, is_clustered, claims, held, fetcher }
    }

    pub(super) fn is_clustered(&self) -> bool {
        self.is_clustered
    }

    /// Returns the number of held partitions.
    pub(super) fn count(&self) -> usize {
        self.held.len()
    }

    /// Waits for the next claim event. Never completes without claims.
    pub(super) async fn next_event(&mut self) -> Option<ClaimEvent> {
        match &mut self.claims {
            Some(claims) => claims.next_event().await,
            None => std::future::pending().await,
        }
    }

    pub(super) fn handle_event(&mut self, event: Option<ClaimEvent>) {
        // A partition that moves must know of the crash that has caused the move.
        self.shared.follow_members();

        match event {
            Some(ClaimEvent::Start(start)) => self.start(start),
            Some(ClaimEvent::Stop(stop)) => self.stop(stop),
            None => self.discard_all(),
        }
    }

    fn index_of(&self, key: u64) -> Option<usize> {
        self.keys.iter().position(|candidate| *candidate == key)
    }

    fn start(&mut self, start: StartEvent) {
        let StartEvent { key, lease, reason, state, .. } = start;
        let Some(index) = self.index_of(key) else { return };
        lease.set_continuous();
        let was_held = self.held.insert(index, Some(lease)).is_some();
        if was_held && matches!(reason, StartReason::Rescheduled) {
            return;
        }
        self.shared.next.load().order_after_other_nodes((), key);

        self.import_downstream(key, state.as_deref().and_then(Aggregator::attachment));
        if let Some(fetcher) = &self.fetcher {
            fetcher.fetch(source_of(key), limits_behind(&**self.shared.next.load()));
        }

        let is_free = matches!(reason, StartReason::Free { .. });
        let is_regained = is_free && self.shared.aggregator.lock().regain(index, self.shared.now());
        if !is_regained {
            self.acquire(index, state.as_deref());
        }
    }

    fn acquire(&self, index: usize, state: Option<&[u8]>) {
        // Totals without state start from zero. A later sample of their previous owner would look like an
        // increase of the whole total, so they omit the windows that it may still write.
        let overlap =
            self.shared.cluster.as_ref().map_or(Duration::ZERO, Cluster::time_until_lost_nodes_stop);
        let starts_at = self.shared.now() + overlap.as_millis() as i64;
        self.shared.aggregator.lock().acquire(index, state, starts_at);
    }

    fn stop(&mut self, stop: StopEvent) {
        let Some(index) = self.index_of(stop.key) else { return };
        self.held.remove(&index);
        if let Some(handover) = stop.handover {
            let state = self.shared.aggregator.lock().release(index, MAX_STATE_BYTES);
            let downstream = downstream_state::export(&**self.shared.next.load(), source_of(stop.key), None);

            if let Some(mut state) = state {
                Aggregator::attach(&mut state, &downstream.unwrap_or_default(), MAX_STATE_BYTES);
                handover.with_state(state.into());
            }
            self.shared.flush_outputs();
        } else if stop.reason == StopCause::Fenced {
            self.shared.aggregator.lock().suspend(index);
            self.import_downstream(stop.key, None);
        } else {
            let markers = self.shared.aggregator.lock().discard(index);
            // In the other case, another node may continue the series.
            if stop.reason == StopCause::Undiscovered {
                self.shared.forward(markers);
            }
            self.import_downstream(stop.key, None);
        }
    }

    /// Replaces what later components know about a partition, such as the series that a limit has admitted.
    fn import_downstream(&self, key: u64, state: Option<&[u8]>) {
        downstream_state::import(
            &**self.shared.next.load(),
            source_of(key),
            state.map(Bytes::copy_from_slice),
        );
    }

    /// Forwards the windows that are due. Handovers run in the same task, so the next owner starts after the
    /// last window that is written here.
    pub(super) fn write(&self, now: i64) {
        let mut batches = Vec::new();

        for (index, lease) in &self.held {
            let key = self.keys[*index];

            // A peer has turned out to have had the partition during a pause of this node.
            if !self.shared.aggregator.lock().holds(*index) {
                self.acquire(*index, None);
            }

            // A limit would reject the results that it does not know yet.
            let is_fetching = self.fetcher.as_ref().is_some_and(|fetcher| fetcher.pending(key).is_some());
            if !is_fetching && lease.as_ref().is_none_or(Lease::is_held) {
                batches.append(&mut self.shared.aggregator.lock().write(*index, now));
            }
        }

        if !batches.is_empty() {
            self.shared.forward(batches);

            // `rate()` at the current time drops if a result is late by a tenth of its interval.
            self.shared.flush_outputs();
        }
    }

    /// Offers all partitions to the nodes that still have the component.
    pub(super) fn withdraw(&self) {
        if let Some(claims) = &self.claims {
            claims.set_keys(Vec::new());
        }
    }

    /// Gives up all partitions and their state, without staleness markers.
    pub(super) fn discard_all(&mut self) {
        self.claims = None;
        self.held.clear();

        // Suspended partitions have no lease.
        for index in 0..PARTITIONS {
            self.shared.aggregator.lock().discard(index);
        }
    }
}

fn source_of(key: u64) -> SourceId {
    SourceId { key, replica: 0 }
}

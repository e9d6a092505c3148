//! Decides which logs this node follows in a cluster. Each log is a cluster key, and only the holder of its
//! lease forwards lines. Five-second slots record until when a crashed node owned the log, for the case that
//! its position is unknown.

use std::collections::HashMap;
use std::future::pending;

use cluster::ownership::{KeySpec, StartReason};
use cluster::slots::{SlotClock, SlotNumber};
use cluster::{ClaimEvent, Claims, Clock, Cluster, KeyKind, Lease, StartEvent, StopEvent};
use component::Setup;
use xxhash_rust::xxh3::xxh3_64;

use super::Cursor;
use super::handover::HANDOVER_ACK_TIMEOUT;

const SLOT_MS: u64 = 5_000;
/// The period for which a crashed node's progress is unknown.
const UNCERTAINTY_MS: u64 = SLOT_MS;
/// The maximum time to detect that a node is dead.
const FAILURE_DETECTION_MS: u64 = 30_000;

/// This node's share of the logs.
pub(super) struct LogOwnership {
    cluster: Option<Cluster>,
    id: String,
    /// Only while the logs are shared.
    claims: Option<Claims>,
    keys: HashMap<u64, String>,
    /// The log, its lease and its first slot on this node.
    leases: HashMap<u64, (String, Lease, SlotNumber)>,
    /// When this node lost each log without a handover.
    lost_at: HashMap<u64, u64>,
}

/// The permission to forward the lines of a log.
pub(super) struct ForwardPermit {
    lease: Lease,
    first_slot: SlotNumber,
    clock: Clock,
    slots: SlotClock,
}

impl ForwardPermit {
    pub fn is_granted(&self) -> bool {
        let now = self.clock.now().wall_ms;
        // The current slot, not the next one.
        let slot = self.slots.next_after(now).previous();
        // The previous owner has stopped, so the lease suffices. Slots only record how long this node had
        // the log, and a short-lived pod may be deleted before the first one begins.
        if slot < self.first_slot { self.lease.is_held() } else { self.lease.begin_shared(slot) }
    }
}

fn key_spec(key: &str) -> KeySpec {
    KeySpec { key: xxh3_64(key.as_bytes()), interval_ms: SLOT_MS }
}

impl LogOwnership {
    pub fn new(setup: &Setup) -> Self {
        let cluster = setup.services().get::<Cluster>().map(|cluster| (*cluster).clone());
        Self {
            cluster,
            id: setup.id().to_owned(),
            claims: None,
            keys: HashMap::new(),
            leases: HashMap::new(),
            lost_at: HashMap::new(),
        }
    }

    /// Sets the discovered logs. If `is_clustered` is set, they are distributed across the cluster.
    pub fn set_logs<'a>(&mut self, is_clustered: bool, keys: impl Iterator<Item = &'a str>) {
        let cluster = if is_clustered { self.cluster.as_ref() } else { None };
        let Some(cluster) = cluster else {
            self.claims = None;
            self.leases.clear();
            return;
        };
        let claims = self.claims.get_or_insert_with(|| cluster.claims(&self.id));
        claims.set_kind(KeyKind::LogTarget);
        claims.extend_handovers(HANDOVER_ACK_TIMEOUT);
        self.keys = keys.map(|key| (key_spec(key).key, key.to_owned())).collect();
        self.lost_at.retain(|key, _| self.keys.contains_key(key));
        claims.set_keys(self.keys.values().map(|key| key_spec(key)).collect());
    }

    /// Returns the cluster, while the logs are shared with it.
    pub fn cluster(&self) -> Option<&Cluster> {
        self.cluster.as_ref().filter(|_| self.claims.is_some())
    }

    /// Whether this node follows a log.
    pub fn is_owned(&self, key: &str) -> bool {
        self.claims.is_none() || self.leases.contains_key(&key_spec(key).key)
    }

    /// Waits for the next ownership change. Cancel-safe.
    pub async fn next_event(&mut self) -> ClaimEvent {
        match &mut self.claims {
            Some(claims) => match claims.next_event().await {
                Some(event) => event,
                None => pending().await, // the node has left
            },
            None => pending().await,
        }
    }

    /// Records a new lease, and returns the key of its log.
    pub fn acquire(&mut self, start: &StartEvent) -> Option<String> {
        let key = self.keys.get(&start.key)?.clone();
        self.leases.insert(start.key, (key.clone(), start.lease.clone(), start.first_slot));
        Some(key)
    }

    /// Removes a lease, and returns the key of its log.
    pub fn release(&mut self, stop: &StopEvent) -> Option<String> {
        let (key, ..) = self.leases.remove(&stop.key)?;
        match (&stop.handover, &self.claims) {
            (None, Some(claims)) => self.lost_at.insert(stop.key, claims.clock().now().wall_ms),
            _ => self.lost_at.remove(&stop.key),
        };
        Some(key)
    }

    /// Returns where to start reading, or `None` to use the `local` position. A handover includes the
    /// exact position, and after a crash `local` is a recent copy of it. Without such a copy, only the time
    /// until which the previous owner had the log is known.
    pub fn cursor(&self, start: &StartEvent, local: Option<Cursor>) -> Option<Cursor> {
        if let Some(state) = &start.state {
            // The previous owner may have started alone, with older positions than this node has stored.
            let received = Cursor::parse(std::str::from_utf8(state).ok()?)?;
            return local.is_none_or(|local| !local.is_after(&received)).then_some(received);
        }
        if local.is_some() {
            return None;
        }

        let slots = self.claims.as_ref()?.slots(KeySpec { key: start.key, interval_ms: SLOT_MS });
        let owned_until = match (start.gap, &start.reason) {
            (Some(gap), _) => slots.instant(start.first_slot.checked_sub(gap + 1)?),
            (None, StartReason::Free { left: Some(_) }) => {
                slots.instant(start.first_slot).saturating_sub(FAILURE_DETECTION_MS)
            }
            _ => return None, // no previous owner
        };
        // This node was the last owner and may have been lagging, so its own position is the most accurate.
        if self.lost_at.get(&start.key).is_some_and(|lost_at| owned_until <= lost_at + SLOT_MS) {
            return None;
        }
        let estimate = (owned_until.saturating_sub(UNCERTAINTY_MS) / 1000) as i64;
        Some(Cursor::at(estimate))
    }

    pub fn permit(&self, key: &str) -> Option<ForwardPermit> {
        let claims = self.claims.as_ref()?;
        let (_, lease, first_slot) = self.leases.get(&key_spec(key).key)?.clone();
        Some(ForwardPermit {
            lease,
            first_slot,
            clock: claims.clock().clone(),
            slots: claims.slots(key_spec(key)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_new_owner_forwards_lines_before_its_first_slot() {
        // The clock stands still, so the first slot never begins.
        tokio::time::pause();
        let clock = Clock::virtual_from(std::time::Duration::from_secs(1000));
        let mut claims = Claims::standalone_with("logs", clock.clone());
        claims.set_keys(vec![key_spec("log")]);
        let Some(ClaimEvent::Start(start)) = claims.next_event().await else { panic!("no start event") };
        let slots = claims.slots(key_spec("log"));
        let permit = ForwardPermit { lease: start.lease, first_slot: start.first_slot, clock, slots };
        assert!(permit.is_granted());
        claims.set_keys(Vec::new());
        assert!(matches!(claims.next_event().await, Some(ClaimEvent::Stop(_))));
        assert!(!permit.is_granted());
    }
}

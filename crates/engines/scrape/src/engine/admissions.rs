//! Makes the series that the limits of targets have admitted available to other processes and nodes.
//!
//! A record consists of little-endian u64: the target's ID, the time of the last change, the time of the
//! first admission, the hour, the series added in that hour, 1 if series are rejected, and the hashes.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use model::Layout;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::identity::TargetId;
use crate::series::LimitState;

/// How long admissions wait for the next scrape of their target. It is the time after which an absent series
/// counts as new.
const MAX_WAIT: Duration = Duration::from_secs(3600);
/// How long the admissions of a removed target are kept for a successor. That requests them as soon as a node
/// has claimed it, which takes seconds.
const SUCCESSION_TIME: Duration = Duration::from_secs(300);
/// The time of the first admission in the record of a predecessor. It is later than all others, because the
/// predecessor can be another endpoint, whose series must not displace the target's own.
const SINCE_OF_PREDECESSOR: i64 = i64::MAX;

/// The encoded admissions of one target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdmissionRecord {
    /// The [source](crate::Target::source) of the target.
    pub key: u64,
    /// The input of [`AdmissionStore::restore`].
    pub state: Vec<u8>,
}

/// The admissions of one target at one time.
#[derive(Clone)]
pub(super) struct Snapshot {
    pub(super) source: u64,
    /// In milliseconds since the epoch.
    pub(super) changed_at: i64,
    /// Admitted series in addition to those of `state`. Hashing them after each scrape would be expensive.
    pub(super) layout: Arc<Layout>,
    pub(super) state: LimitState,
}

impl Snapshot {
    /// Replaces the layout with its hashes, which frees the labels.
    pub(super) fn into_hashed(mut self) -> Self {
        let layout = std::mem::take(&mut self.layout);
        self.state.admitted.extend(layout.iter().map(|series| series.stable_hash()));
        self
    }

    /// Of two snapshots, the one with the lower value applies: the older admissions, in their latest state.
    fn precedence(&self) -> (Option<i64>, Reverse<i64>) {
        (self.state.since, Reverse(self.changed_at))
    }

    fn has_same_admissions(&self, other: &Self) -> bool {
        self.source == other.source && Arc::ptr_eq(&self.layout, &other.layout) && self.state == other.state
    }

    fn encode(&self, id: TargetId) -> AdmissionRecord {
        let header = [
            id.0,
            self.changed_at.cast_unsigned(),
            self.state.since.unwrap_or(self.changed_at).cast_unsigned(),
            self.state.hour.cast_unsigned(),
            self.state.added as u64,
            u64::from(self.state.is_exceeded),
        ];

        let of_layout = self.layout.iter().map(|series| series.stable_hash());
        let words = header.into_iter().chain(of_layout).chain(self.state.admitted.iter().copied());

        AdmissionRecord { key: self.source, state: words.flat_map(u64::to_le_bytes).collect() }
    }

    fn decode(source: u64, bytes: &[u8]) -> Option<(TargetId, Self)> {
        let (words, []) = bytes.as_chunks::<8>() else { return None };
        let mut words = words.iter().copied().map(u64::from_le_bytes);

        let id = TargetId(words.next()?);
        let changed_at = words.next()?.cast_signed();
        let state = LimitState {
            since: Some(words.next()?.cast_signed()),
            hour: words.next()?.cast_signed(),
            added: usize::try_from(words.next()?).ok()?,
            is_exceeded: words.next()? != 0,
            admitted: words.collect(),
        };

        Some((id, Self { source, changed_at, layout: Arc::default(), state }))
    }
}

/// Admissions that no target of this node uses yet.
struct Waiting {
    snapshot: Arc<Snapshot>,
    expires_at: Instant,
}

#[derive(Default)]
struct Tables {
    /// The targets that this node scrapes.
    current: HashMap<TargetId, Arc<Snapshot>>,
    waiting: HashMap<TargetId, Waiting>,
    /// The recently removed targets.
    removed: HashMap<TargetId, Waiting>,
}

/// The admitted series of an engine's targets that have a series limit.
///
/// Admissions from a file, from a peer, or of a target that has moved away *wait* here. The next scrape of
/// their target uses them, unless the component has passed them to another node first.
#[derive(Default)]
pub struct AdmissionStore(Mutex<Tables>);

impl AdmissionStore {
    /// Returns whether there are no records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let mut tables = self.0.lock();
        tables.expire();

        tables.current.is_empty() && tables.waiting.is_empty()
    }

    /// Returns the records of all targets. It hashes their series, so it can take long.
    #[must_use]
    pub fn records(&self) -> Vec<AdmissionRecord> {
        let current: Vec<_> = self.0.lock().current.clone().into_iter().collect();

        let mut records = self.waiting_records(|_| true);
        records.extend(current.iter().map(|(id, snapshot)| snapshot.encode(*id)));
        records
    }

    /// Returns the waiting records of the keys that `is_wanted` selects.
    pub fn waiting_records(&self, is_wanted: impl Fn(u64) -> bool) -> Vec<AdmissionRecord> {
        let tables = self.0.lock();
        let wanted = tables.waiting.iter().filter(|(_, waiting)| is_wanted(waiting.snapshot.source));
        let snapshots: Vec<_> = wanted.map(|(id, waiting)| (*id, waiting.snapshot.clone())).collect();
        drop(tables);

        snapshots.iter().map(|(id, snapshot)| snapshot.encode(*id)).collect()
    }

    /// Returns the keys that have waiting records and that this node does not scrape.
    #[must_use]
    pub fn waiting_keys(&self) -> Vec<u64> {
        let tables = self.0.lock();
        let mut keys: HashSet<u64> = tables.waiting.values().map(|waiting| waiting.snapshot.source).collect();

        if !keys.is_empty() {
            for snapshot in tables.current.values() {
                keys.remove(&snapshot.source);
            }
        }
        keys.into_iter().collect()
    }

    /// Returns the keys whose targets use their admissions on this node.
    #[must_use]
    pub fn active_keys(&self) -> Vec<u64> {
        self.0.lock().current.values().map(|snapshot| snapshot.source).collect()
    }

    /// Adds a waiting record. Returns `None` if it is malformed.
    #[must_use]
    pub fn restore(&self, key: u64, state: &[u8]) -> Option<()> {
        let (id, snapshot) = Snapshot::decode(key, state)?;
        self.add_waiting(id, snapshot);
        Some(())
    }

    /// Removes the waiting records of the keys that `is_released` selects.
    pub fn release(&self, is_released: impl Fn(u64) -> bool) {
        self.0.lock().waiting.retain(|_, waiting| !is_released(waiting.snapshot.source));
    }

    /// Returns a record for a new target with this ID, if the job has or recently had a target with that ID.
    /// The ID is a hash of the series labels, so it outlasts a change of the key or the component.
    pub(crate) fn predecessor_record(&self, target: u64) -> Option<Vec<u8>> {
        let id = TargetId(target);

        let tables = self.0.lock();
        let inactive = tables.waiting.get(&id).or_else(|| tables.removed.get(&id));
        let snapshot = tables.current.get(&id).or(inactive.map(|waiting| &waiting.snapshot))?.clone();
        drop(tables);

        // As in a reload, series that other rules have renamed must not wait for their old capacity.
        let mut snapshot = Arc::unwrap_or_clone(snapshot);
        snapshot.state.is_exceeded = false;
        snapshot.state.since = Some(SINCE_OF_PREDECESSOR);

        Some(snapshot.encode(id).state)
    }

    /// Keeps the admissions of a removed target only for a successor.
    pub(super) fn retire(&self, id: TargetId) {
        let Some(snapshot) = self.0.lock().current.remove(&id) else { return };
        let snapshot = Arc::new(Arc::unwrap_or_clone(snapshot).into_hashed());

        let expires_at = Instant::now() + SUCCESSION_TIME;
        self.0.lock().removed.insert(id, Waiting { snapshot, expires_at });
    }

    /// Keeps the store of a removed job alive while successors may request its admissions.
    pub(super) fn outlive_job(self: &Arc<Self>) {
        if self.0.lock().removed.is_empty() {
            return;
        }

        let store = self.clone();
        attribution::spawn(async move {
            tokio::time::sleep(SUCCESSION_TIME).await;
            drop(store);
        });
    }

    /// Replaces the admissions of a target that this node scrapes. `None` removes them.
    pub(super) fn publish(&self, id: TargetId, snapshot: Option<Snapshot>) {
        let current = &mut self.0.lock().current;
        let Some(snapshot) = snapshot else {
            current.remove(&id);
            return;
        };

        // An unchanged record needs no new checkpoint.
        if current.get(&id).is_none_or(|previous| !previous.has_same_admissions(&snapshot)) {
            current.insert(id, Arc::new(snapshot));
        }
    }

    /// Keeps the admissions of a target that moves away, because its handover can be lost or too large.
    pub(super) fn park(&self, id: TargetId) {
        let Some(snapshot) = self.0.lock().current.remove(&id) else { return };
        self.add_waiting(id, Arc::unwrap_or_clone(snapshot));
    }

    pub(super) fn add_waiting(&self, id: TargetId, snapshot: Snapshot) {
        let snapshot = Arc::new(snapshot.into_hashed());

        let waiting = &mut self.0.lock().waiting;
        if waiting.get(&id).is_none_or(|other| snapshot.precedence() <= other.snapshot.precedence()) {
            waiting.insert(id, Waiting { snapshot, expires_at: Instant::now() + MAX_WAIT });
        }
    }

    /// Returns the admissions that wait for a target, whose scrape is about to use them.
    pub(super) fn take(&self, id: TargetId) -> Option<LimitState> {
        let mut tables = self.0.lock();
        let snapshot = tables.waiting.remove(&id)?.snapshot;

        // A checkpoint during that scrape must not lack the target.
        tables.current.entry(id).or_insert_with(|| snapshot.clone());
        drop(tables);

        // The series of a predecessor count as admitted by this scrape.
        let mut state = snapshot.state.clone();
        state.since.take_if(|since| *since == SINCE_OF_PREDECESSOR);
        Some(state)
    }
}

impl Tables {
    fn expire(&mut self) {
        let now = Instant::now();
        self.waiting.retain(|_, waiting| waiting.expires_at > now);
        self.removed.retain(|_, removed| removed.expires_at > now);
    }
}

//! The admitted series of all sources, and their handover to other nodes.
//!
//! The handover state is `1 │ label │ (value │ hashes)*`. Each field after the version starts with its length
//! in bytes (u32), and `hashes` is a list of u64. Numbers are big-endian. A [`Record`] has the same state.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use arc_swap::ArcSwap;
use component::{BuildError, Setup, StateLimit};
use model::Batch;
use model::source_state::{SourceId, SourceState};
use parking_lot::Mutex;

use super::accounts::{Account, AccountMetrics, Accounts, Summary};
use super::peer_series::PeerSeries;
use super::source::{Placement, Rejection, Source};
use crate::admissions::{Origin, PIECE_BYTES, Record, put_field, split_field};

const STATE_VERSION: u8 = 1;
/// The admitted series may use the memory limit divided by this.
const MEMORY_DIVISOR: usize = 8;

type SharedSource = Arc<Mutex<Source>>;

/// The state of the component. It persists through reloads that keep the label and the clustering setting.
pub(super) struct Limiter {
    component_id: Box<str>,
    pub(super) label: Box<str>,
    pub(super) accounts: Accounts,
    pub(super) state_limit: StateLimit,
    /// Series that are not scraped share the key `None`, because they can arrive on any connection.
    sources: Mutex<HashMap<Option<SourceId>, SharedSource>>,
    pub(super) peer_series: ArcSwap<PeerSeries>,
    started: Instant,
}

impl Limiter {
    pub(super) fn new(label: &str, is_shared: bool, setup: &Setup) -> Result<Self, BuildError> {
        let metrics = AccountMetrics::new(setup.metrics()).map_err(BuildError::new)?;
        Ok(Self {
            component_id: setup.id().into(),
            label: label.into(),
            accounts: Accounts::new(is_shared, metrics),
            state_limit: StateLimit::new(setup, "series", MEMORY_DIVISOR)?,
            sources: Mutex::default(),
            peer_series: ArcSwap::default(),
            started: Instant::now(),
        })
    }

    /// Returns the milliseconds since the limiter was created.
    pub(super) fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// See [`Source::admit`].
    pub(super) fn admit(&self, batch: &Batch, is_enforced: bool, now: u64) -> Option<Rejection> {
        let id = batch.slot.map(|slot| SourceId { key: batch.source, replica: slot.replica });
        let shared = self.get_or_create(id, now);
        let mut source = shared.lock();

        // A batch after a handover comes from another component with the same key, or the target is back.
        self.recall_departed(&mut source);
        source.admit(batch, self, is_enforced, now)
    }

    /// Releases idle series and updates the accounts.
    pub(super) fn refresh(&self, idle_timeout: u64, now: u64) -> Summary {
        let sources: Vec<SharedSource> = self.sources.lock().values().cloned().collect();
        release_continued(&sources, now);

        let mut excess = HashMap::new();
        for source in sources {
            let mut source = source.lock();
            source.sweep(idle_timeout, now);
            source.count_excess(&mut excess, now);
        }
        // A source with another reference is about to receive a batch.
        self.sources.lock().retain(|_, source| Arc::strong_count(source) > 1 || !source.lock().is_empty());
        self.accounts.refresh(&excess, now)
    }

    /// Returns whether batches arrived within the idle timeout.
    pub(super) fn has_input(&self) -> bool {
        self.sources.lock().values().any(|source| source.lock().has_series())
    }

    /// Returns the admitted series of the sources that `is_wanted` selects, in records that fit into a piece.
    pub(super) fn records(&self, is_wanted: impl Fn(Option<SourceId>, Placement) -> bool) -> Vec<Record> {
        let sources = self.sources.lock().clone();
        let mut records = Vec::new();

        for (id, shared) in sources {
            let source = shared.lock();
            if !is_wanted(id, source.placement) {
                continue;
            }

            let origin = match (id, source.placement) {
                (None, _) => Origin::Pushed,
                (Some(id), Placement::Local) => Origin::Local(id),
                (Some(id), _) => Origin::Assigned(id),
            };

            for (account, hashes) in source.admitted() {
                for part in hashes.chunks(PIECE_BYTES / size_of::<u64>()) {
                    records.push(Record { origin, state: self.encode(&[(account, part.to_vec())]).into() });
                }
            }
        }
        records
    }

    /// Adds the series of a record to those that are admitted.
    pub(super) fn restore(&self, record: &Record) {
        let shared = self.get_or_create(record.origin.source(), self.now());
        let mut source = shared.lock();

        if matches!(source.placement, Placement::Waiting | Placement::Departed) {
            let is_local = matches!(record.origin, Origin::Local(_));
            source.placement = if is_local { Placement::Local } else { Placement::Waiting };
        }

        // The series of another label do not apply.
        let _ = self.decode_into(&mut source, &record.state);
    }

    /// Removes a source whose series are outdated. As in a handover, they count until the next rounds.
    pub(super) fn discard(&self, id: SourceId) {
        self.export(id, usize::MAX);
        self.sources.lock().remove(&Some(id));
    }

    /// Returns the sources whose placement `is_wanted` selects.
    pub(super) fn source_ids(&self, is_wanted: impl Fn(Placement) -> bool) -> Vec<SourceId> {
        let sources = self.sources.lock();
        sources
            .iter()
            .filter(|(_, source)| is_wanted(source.lock().placement))
            .filter_map(|(id, _)| *id)
            .collect()
    }

    /// Returns the sources whose series wait here for their next owner.
    pub(super) fn waiting_sources(&self) -> Vec<SourceId> {
        self.source_ids(|placement| placement == Placement::Waiting)
    }

    /// Returns whether this node has pushed series.
    pub(super) fn has_pushes(&self) -> bool {
        self.sources.lock().contains_key(&None)
    }

    /// Returns the hashes of the admitted pushed series that have a budget.
    pub(super) fn pushed_hashes(&self) -> Vec<u64> {
        let Some(shared) = self.sources.lock().get(&None).cloned() else { return Vec::new() };
        let source = shared.lock();

        let limited = source.admitted().into_iter().filter(|(account, _)| account.budget() > 0);
        limited.flat_map(|(_, hashes)| hashes).collect()
    }

    /// Replaces the pushed series that other nodes have admitted.
    pub(super) fn set_peer_series(&self, series: PeerSeries) {
        if **self.peer_series.load() == series {
            return;
        }
        self.peer_series.store(Arc::new(series));

        let pushed = self.sources.lock().get(&None).cloned();
        if let Some(source) = pushed {
            source.lock().reconsider_rejections();
        }
    }

    fn get_or_create(&self, id: Option<SourceId>, now: u64) -> SharedSource {
        let mut sources = self.sources.lock();
        let source = sources
            .entry(id)
            .or_insert_with(|| Arc::new(Mutex::new(Source::new(id, self.state_limit.charge(0), now))));

        source.clone()
    }

    /// Lets the series of an assigned source wait for its next batch, here or on another node.
    fn await_next_owner(&self, id: SourceId) {
        let Some(shared) = self.sources.lock().get(&Some(id)).cloned() else { return };
        let mut source = shared.lock();

        if source.placement == Placement::Assigned {
            source.placement = Placement::Waiting;
        }
    }

    /// Admits the series of a source again that have recently left for another node.
    fn recall_departed(&self, source: &mut Source) {
        if let Some(state) = source.take_departed() {
            // This limiter has encoded the state, so it is valid.
            let _ = self.decode_into(source, &state);
        }
    }

    fn encode(&self, admitted: &[(&Account, Vec<u64>)]) -> Vec<u8> {
        let mut state = vec![STATE_VERSION];
        put_field(&mut state, self.label.as_bytes());

        for (account, hashes) in admitted {
            let hashes: Vec<u8> = hashes.iter().flat_map(|hash| hash.to_be_bytes()).collect();
            put_field(&mut state, account.value.as_bytes());
            put_field(&mut state, &hashes);
        }
        state
    }

    /// Adds the series of a handover state. Returns `None` if it is malformed or belongs to another label.
    fn decode_into(&self, source: &mut Source, state: &[u8]) -> Option<()> {
        let (label, mut rest) = split_field(state.strip_prefix(&[STATE_VERSION])?)?;
        if label != self.label.as_bytes() {
            return None;
        }

        let now = self.now();
        while !rest.is_empty() {
            let (value, after_value) = split_field(rest)?;
            let (hashes, after_hashes) = split_field(after_value)?;
            let account = self.accounts.get(std::str::from_utf8(value).ok()?);
            source.adopt(
                &account,
                hashes.as_chunks::<8>().0.iter().map(|hash| u64::from_be_bytes(*hash)),
                now,
            );
            rest = after_hashes;
        }
        Some(())
    }
}

/// Leaves the series of silent sources to the sources that continue them.
fn release_continued(sources: &[SharedSource], now: u64) {
    let mut has_new_silence = false;
    for source in sources {
        has_new_silence |= source.lock().release_continued(now);
    }

    // A successor can have rejected a series before the silent source got its admission.
    if has_new_silence {
        sources.iter().for_each(|source| source.lock().reconsider_rejections());
    }
}

/// A key does not identify its component: two that scrape the same URL with the same job share a source. An
/// event of one of them therefore never discards admissions, which may belong to the other.
impl SourceState for Limiter {
    fn name(&self) -> &str {
        &self.component_id
    }

    fn export(&self, id: SourceId, max_bytes: usize) -> Option<Vec<u8>> {
        let shared = self.sources.lock().get(&Some(id))?.clone();
        let mut source = shared.lock();
        self.recall_departed(&mut source);

        let admitted = source.admitted();
        if admitted.is_empty() {
            // Removing the source needs the outer lock, which must be taken first.
            drop(source);
            self.sources.lock().remove(&Some(id));
            return None;
        }

        let state = self.encode(&admitted);
        if state.len() > max_bytes {
            // The series keep their budget here until the new owner has received them separately.
            source.placement = Placement::Waiting;
            return None;
        }

        for (account, hashes) in &admitted {
            account.record_move(hashes.len() as u64, self.now());
        }
        source.depart(state.clone(), self.now());
        Some(state)
    }

    fn import(&self, id: SourceId, state: Option<&[u8]>) {
        let Some(state) = state else { return self.await_next_owner(id) };

        let shared = self.get_or_create(Some(id), self.now());
        let mut source = shared.lock();

        source.placement = Placement::Assigned;
        if self.decode_into(&mut source, state).is_none() {
            tracing::warn!(
                component_id = &*self.component_id,
                "ignoring the admitted series of a moved target, because its previous owner uses another \
                 label or format"
            );
        }
    }
}

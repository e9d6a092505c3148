//! The admitted series of all sources, and their handover to other nodes.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwap;
use component::{BuildError, Setup, StateLimit};
use model::Batch;
use model::source_state::{SourceId, SourceState, StateRole};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::accounts::{AccountMetrics, Accounts, Summary};
use super::ledger::{Grant, Report};
use super::peer_series::PeerSeries;
use super::permissions::Permissions;
use super::plan::RowRemoval;
use super::source::{Placement, Source};
use super::state::{self, SeriesList};
use super::target_tag::TargetTag;
use crate::admissions::{Origin, PIECE_BYTES, Record, Successor};
use crate::reach::Reach;

/// The admitted series may use the memory limit divided by this.
const MEMORY_DIVISOR: usize = 8;

type SharedSource = Arc<Mutex<Source>>;

/// The state of the component. It persists through reloads that keep the label and the reach.
pub(super) struct Limiter {
    component_id: Box<str>,
    pub(super) label: Box<str>,
    pub(super) reach: Reach,
    pub(super) accounts: Accounts,
    pub(super) state_limit: StateLimit,
    /// Series that are not scraped share the key `None`, because they can arrive on any connection.
    sources: Mutex<HashMap<Option<SourceId>, SharedSource>>,
    pub(super) peer_series: ArcSwap<PeerSeries>,
    /// The size of the last copy of this node's pushed series.
    pub(super) own_pieces: AtomicUsize,
    /// The size of the peers' copies according to the first grant.
    first_peer_pieces: OnceLock<usize>,
    started: Instant,
}

impl Limiter {
    pub(super) fn new(label: &str, reach: Reach, setup: &Setup) -> Result<Self, BuildError> {
        let metrics = AccountMetrics::new(setup.metrics()).map_err(BuildError::new)?;
        Ok(Self {
            component_id: setup.id().into(),
            label: label.into(),
            reach,
            accounts: Accounts::new(reach != Reach::Node, metrics),
            state_limit: StateLimit::new(setup, "series", MEMORY_DIVISOR)?,
            sources: Mutex::default(),
            peer_series: ArcSwap::default(),
            own_pieces: AtomicUsize::new(0),
            first_peer_pieces: OnceLock::new(),
            started: Instant::now(),
        })
    }

    /// Returns the milliseconds since the limiter was created.
    pub(super) fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// See [`Accounts::report`].
    pub(super) fn report(&self, round: u64) -> Report {
        Report { pieces: self.own_pieces.load(Ordering::Relaxed), ..self.accounts.report(round) }
    }

    /// See [`Accounts::apply`].
    pub(super) fn apply(&self, round: u64, grant: &Grant) {
        self.first_peer_pieces.get_or_init(|| grant.peer_pieces);
        self.accounts.apply(round, grant, self.now());
    }

    /// Returns whether this node has a share of the budgets, and the pushed series of its peers.
    pub(super) fn knows_cluster(&self) -> bool {
        let has_copies = |pieces: &usize| self.peer_series.load().piece_count() >= *pieces;
        self.accounts.nodes() > 0 && self.first_peer_pieces.get().is_some_and(has_copies)
    }

    /// See [`Source::admit`].
    pub(super) fn admit(&self, batch: &Batch, is_enforced: bool, now: u64) -> Option<RowRemoval> {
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
        let mut own = HashMap::new();
        for source in sources {
            let mut source = source.lock();
            source.sweep(idle_timeout, now);
            source.count_excess(&mut excess, now);
            source.count_own(self.reach, &mut own);
        }
        self.accounts.set_own_series(own);

        // A source with another reference is about to receive a batch.
        self.sources.lock().retain(|_, source| Arc::strong_count(source) > 1 || !source.lock().is_empty());
        let summary = self.accounts.refresh(&excess, idle_timeout, now);
        if summary.has_revoked_loans {
            let sources: Vec<SharedSource> = self.sources.lock().values().cloned().collect();
            sources.iter().for_each(|source| source.lock().release_revoked());
        }
        summary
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

            for list in source.admitted() {
                self.add_records(origin, &list, &mut records);
            }
        }
        records
    }

    /// Returns the series that the targets of `successors` have in any source, as records of the successors.
    pub(super) fn predecessor_records(&self, successors: &[Successor]) -> Vec<Record> {
        let wanted: HashMap<(TargetTag, u32), SourceId> = successors
            .iter()
            .map(|successor| ((TargetTag::new(successor.target), successor.source.replica), successor.source))
            .collect();

        let sources = self.sources.lock().clone();
        let mut records = Vec::new();

        for (id, shared) in sources {
            let Some(id) = id else { continue };
            let source = shared.lock();
            if !source.targets.iter().any(|target| wanted.contains_key(&(*target, id.replica))) {
                continue;
            }

            // The series of a handover may not have reached their new owner yet.
            let departed = source.departed().and_then(|departed| state::decode(&self.label, departed));

            for list in source.admitted().iter().chain(departed.iter().flatten()) {
                if let Some(successor) = wanted.get(&(list.target, id.replica)) {
                    self.add_records(Origin::Predecessor(*successor), list, &mut records);
                }
            }
        }
        records
    }

    /// Adds the series as records that fit into a piece.
    fn add_records(&self, origin: Origin, list: &SeriesList<'_>, records: &mut Vec<Record>) {
        for hashes in list.hashes.chunks(PIECE_BYTES / size_of::<u64>()) {
            let part = SeriesList { target: list.target, value: list.value, hashes: hashes.to_vec() };
            records.push(Record { origin, state: state::encode(&self.label, &[part]).into() });
        }
    }

    /// Adds the series of a record to those that are admitted, or for a predecessor to the [`Permissions`].
    pub(super) fn restore(&self, record: &Record) {
        let shared = self.get_or_create(record.origin.source(), self.now());
        let mut source = shared.lock();

        if matches!(record.origin, Origin::Predecessor(_)) {
            self.permit(&mut source, &record.state);
            return;
        }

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

    /// See [`Source::rejected_series`].
    pub(super) fn rejected_series(&self, id: SourceId) -> HashSet<u64> {
        let source = self.sources.lock().get(&Some(id)).cloned();
        source.map(|source| source.lock().rejected_series()).unwrap_or_default()
    }

    /// Returns a label value whose budget currently rejects series of a source, with the size of that budget.
    pub(super) fn exceeded_budget(&self, id: SourceId) -> Option<(Arc<str>, u64)> {
        let source = self.sources.lock().get(&Some(id)).cloned()?;
        let mut excess = HashMap::new();
        source.lock().count_excess(&mut excess, self.now());

        let value = excess.into_keys().min()?;
        let budget = self.accounts.get(&value).budget();
        Some((value, budget))
    }

    /// Returns whether this node has pushed series.
    pub(super) fn has_pushes(&self) -> bool {
        self.sources.lock().contains_key(&None)
    }

    /// Returns the hashes of the admitted pushed series that have a budget, with their label values.
    pub(super) fn pushed_hashes(&self) -> Vec<(String, Vec<u64>)> {
        let Some(shared) = self.sources.lock().get(&None).cloned() else { return Vec::new() };
        let source = shared.lock();

        let limited = source.admitted().into_iter().filter(|list| self.accounts.get(list.value).budget() > 0);
        limited.map(|list| (list.value.to_owned(), list.hashes)).collect()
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

    /// Lets a source continue the series of a predecessor's state, unless that belongs to another label.
    fn permit(&self, source: &mut Source, encoded: &[u8]) {
        let Some(lists) = state::decode(&self.label, encoded) else { return };

        let permissions =
            source.permissions.get_or_insert_with(|| Permissions::new(self.state_limit.charge(0)));
        for list in lists {
            permissions.grant(&list.hashes, self.now());
        }

        // The record can arrive after the first scrape.
        source.reconsider_rejections();
    }

    /// Adds the series of a handover state. Returns `None` if it is malformed or belongs to another label.
    fn decode_into(&self, source: &mut Source, encoded: &[u8]) -> Option<()> {
        let now = self.now();

        for list in state::decode(&self.label, encoded)? {
            source.adopt(&self.accounts.get(list.value), list.target, list.hashes.into_iter(), now);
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

    fn role(&self) -> Option<StateRole> {
        Some(StateRole::SeriesLimit)
    }

    fn export(&self, id: SourceId, max_bytes: usize) -> Option<Vec<u8>> {
        let shared = self.sources.lock().get(&Some(id))?.clone();
        let mut source = shared.lock();
        self.recall_departed(&mut source);

        let admitted = source.admitted();
        if admitted.is_empty() {
            if source.permissions.is_some() {
                return None;
            }

            // Removing the source needs the outer lock, which must be taken first.
            drop(source);
            self.sources.lock().remove(&Some(id));
            return None;
        }

        let state = state::encode(&self.label, &admitted);
        if state.len() > max_bytes {
            // The series keep their budget here until the new owner has received them separately.
            source.placement = Placement::Waiting;
            return None;
        }

        for list in &admitted {
            self.accounts.get(list.value).record_move(list.hashes.len() as u64, self.now());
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

//! The admitted series of all sources, and their handover to other nodes.
//!
//! The handover state is `1 │ label │ (value │ hashes)*`. Each field after the version starts with its length
//! in bytes (u32), and `hashes` is a list of u64. Numbers are big-endian. The stored state is a list of
//! `source │ handover state`, where the source is its key (u64) and replica (u32), or empty for pushes.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use bytes::BufMut as _;
use component::{BuildError, Setup, StateLimit};
use model::Batch;
use model::source_state::{SourceId, SourceState};
use parking_lot::Mutex;

use super::accounts::{Account, AccountMetrics, Accounts, Summary};
use super::source::{Rejection, Source};

const STATE_VERSION: u8 = 1;
/// The admitted series may use the memory limit divided by this.
const MEMORY_DIVISOR: usize = 8;
/// The size at which a piece of a snapshot ends. A piece has at most twice this size, which fits a request.
pub(super) const PIECE_BYTES: usize = 1 << 20;

type SharedSource = Arc<Mutex<Source>>;

/// The state of the component. It persists through reloads that keep the label and the clustering setting.
pub(super) struct Limiter {
    component_id: Box<str>,
    pub(super) label: Box<str>,
    pub(super) accounts: Accounts,
    pub(super) state_limit: StateLimit,
    /// Series that are not scraped share the key `None`, because they can arrive on any connection.
    sources: Mutex<HashMap<Option<SourceId>, SharedSource>>,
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
        let new_source = || Arc::new(Mutex::new(Source::new(self.state_limit.charge(0), now)));
        let source = self.sources.lock().entry(id).or_insert_with(new_source).clone();
        source.lock().admit(batch, self, is_enforced, now)
    }

    /// Releases idle series and updates the accounts.
    pub(super) fn refresh(&self, idle_timeout: u64, now: u64) -> Summary {
        let sources: Vec<SharedSource> = self.sources.lock().values().cloned().collect();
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
        !self.sources.lock().is_empty()
    }

    /// Returns the admitted series of all sources, for the next start.
    pub(super) fn snapshot(&self) -> Vec<u8> {
        let mut snapshot = Vec::new();
        for (id, source) in self.sources.lock().iter() {
            self.put_source(&mut snapshot, *id, &source.lock());
        }
        snapshot
    }

    /// Like [`Limiter::snapshot`] for some sources, in one or more pieces that can be restored separately.
    pub(super) fn pieces(&self, ids: &[SourceId]) -> Vec<Vec<u8>> {
        let mut pieces = Vec::new();
        let mut piece = Vec::new();

        for id in ids {
            let Some(shared) = self.sources.lock().get(&Some(*id)).cloned() else { continue };
            let source = shared.lock();

            for (account, hashes) in source.admitted() {
                for part in hashes.chunks(PIECE_BYTES / size_of::<u64>()) {
                    if piece.len() >= PIECE_BYTES {
                        pieces.push(std::mem::take(&mut piece));
                    }
                    put_field(&mut piece, &Vec::from_iter(encode_id(*id)));
                    put_field(&mut piece, &self.encode(&[(account, part.to_vec())]));
                }
            }
        }

        pieces.push(piece);
        pieces
    }

    /// Returns the sources that another node can take over, in ascending order. Pushed series have none.
    pub(super) fn movable_sources(&self) -> Vec<SourceId> {
        let mut ids: Vec<SourceId> = self.sources.lock().keys().flatten().copied().collect();
        ids.sort_unstable();
        ids
    }

    fn put_source(&self, out: &mut Vec<u8>, id: Option<SourceId>, source: &Source) {
        put_field(out, &Vec::from_iter(id.into_iter().flat_map(encode_id)));
        put_field(out, &self.encode(&source.admitted()));
    }

    /// Adds the series of a snapshot to those that are admitted. Returns `None` if it is malformed.
    pub(super) fn restore(&self, mut snapshot: &[u8]) -> Option<()> {
        while !snapshot.is_empty() {
            let (id, after_id) = split_field(snapshot)?;
            let (state, after_state) = split_field(after_id)?;
            snapshot = after_state;

            let source = self
                .sources
                .lock()
                .entry(decode_ids(id).next())
                .or_insert_with(|| {
                    let mut source = self.new_source();
                    source.is_stored = true;
                    Arc::new(Mutex::new(source))
                })
                .clone();

            // The series of another label do not apply.
            let _ = self.decode_into(&mut source.lock(), state);
        }
        Some(())
    }

    /// Returns the sources whose series wait here for their next owner.
    pub(super) fn stored_sources(&self) -> Vec<SourceId> {
        let sources = self.sources.lock();
        sources.iter().filter(|(_, source)| source.lock().is_stored).filter_map(|(id, _)| *id).collect()
    }

    /// Returns whether a source sends its batches to this node.
    pub(super) fn is_active(&self, id: SourceId) -> bool {
        self.sources.lock().get(&Some(id)).is_some_and(|source| !source.lock().is_stored)
    }

    fn new_source(&self) -> Source {
        Source::new(self.state_limit.charge(0), self.now())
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

impl SourceState for Limiter {
    fn name(&self) -> &str {
        &self.component_id
    }

    fn export(&self, id: SourceId, max_bytes: usize) -> Option<Vec<u8>> {
        let shared = self.sources.lock().remove(&Some(id))?;
        let mut source = shared.lock();
        let admitted = source.admitted();
        if admitted.is_empty() {
            return None;
        }

        let state = self.encode(&admitted);
        if state.len() > max_bytes {
            // The series keep their budget here until the redistribution has sent them in pieces.
            source.is_stored = true;
            drop(source);
            self.sources.lock().insert(Some(id), shared);
            return None;
        }

        for (account, hashes) in &admitted {
            account.record_move(hashes.len() as u64, self.now());
        }
        Some(state)
    }

    fn import(&self, id: SourceId, state: Option<&[u8]>) {
        let previous = self.sources.lock().remove(&Some(id));

        // After a restart of the whole cluster, the previous owner may not know what was admitted.
        let stored = previous.filter(|source| source.lock().is_stored);
        let Some(state) = state else {
            self.sources.lock().extend(stored.map(|source| (Some(id), source)));
            return;
        };

        let source = stored.unwrap_or_else(|| Arc::new(Mutex::new(self.new_source())));
        source.lock().is_stored = false;
        if self.decode_into(&mut source.lock(), state).is_none() {
            tracing::warn!(
                component_id = &*self.component_id,
                "ignoring the admitted series of a moved target, because its previous owner uses another \
                 label or format"
            );
            return;
        }
        self.sources.lock().insert(Some(id), source);
    }
}

/// Encodes the key and the replica of a source.
pub(super) fn encode_id(id: SourceId) -> impl Iterator<Item = u8> {
    id.key.to_be_bytes().into_iter().chain(id.replica.to_be_bytes())
}

/// Decodes a concatenation of [`encode_id`].
pub(super) fn decode_ids(bytes: &[u8]) -> impl Iterator<Item = SourceId> {
    bytes.as_chunks::<12>().0.iter().map(|&[key @ .., a, b, c, d]| SourceId {
        key: u64::from_be_bytes(key),
        replica: u32::from_be_bytes([a, b, c, d]),
    })
}

/// Appends a field with its length.
pub(super) fn put_field(out: &mut Vec<u8>, field: &[u8]) {
    out.put_u32(field.len() as u32);
    out.put_slice(field);
}

/// Returns the first field of [`put_field`], and the rest.
pub(super) fn split_field(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_be_bytes(*len) as usize)
}

//! Keeps the series that the limits of targets have admitted across a restart.
//!
//! For each target, the state has its ID, the hour, the series added in that hour, the number of admitted
//! series and their hashes. All are little-endian u64.

use hashbrown::HashMap;
use parking_lot::Mutex;

use super::Engine;
use crate::engine::ids::TargetId;
use crate::series::LimitState;

/// The limits of the targets that have no scrape state, by target ID.
#[derive(Default)]
pub(super) struct StoredLimits(Mutex<HashMap<TargetId, LimitState>>);

impl StoredLimits {
    pub(super) fn take(&self, target: TargetId) -> Option<LimitState> {
        self.0.lock().remove(&target)
    }

    pub(super) fn replace(&self, states: HashMap<TargetId, LimitState>) {
        *self.0.lock() = states;
    }
}

impl Engine {
    /// Returns the admitted series after [`Engine::stop`]. The result is empty if no target has a limit.
    pub fn export_limits(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (id, state) in self.shared.stored_limits.0.lock().drain() {
            put_target(&mut bytes, id, state);
        }
        bytes
    }

    /// Like [`Engine::export_limits`] while the engine runs. It has only the targets that exceed a limit, and
    /// lacks their absent series and hourly counts.
    #[must_use]
    pub fn checkpoint_limits(&self) -> Vec<u8> {
        let mut bytes = Vec::new();

        for target in self.local_targets().1 {
            let inventory = target.status.lock().inventory.clone();
            let Some(layout) = inventory.and_then(|inventory| inventory.contested.clone()) else { continue };

            let admitted = layout.iter().map(|series| series.stable_hash()).collect();
            put_target(&mut bytes, target.id, LimitState { admitted, ..LimitState::default() });
        }
        bytes
    }

    /// Continues from [`Engine::export_limits`]. Call this before setting the targets.
    pub fn import_limits(&self, bytes: &[u8]) {
        let mut words = bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes);

        self.shared.stored_limits.replace(std::iter::from_fn(|| read_target(&mut words)).collect());
    }
}

/// Reads the ID and the limit state of one target. Returns `None` at the end of the input.
fn read_target(words: &mut impl Iterator<Item = u64>) -> Option<(TargetId, LimitState)> {
    let id = TargetId(words.next()?);
    let hour = words.next()?.cast_signed();
    let added = words.next()? as usize;
    let count = words.next()? as usize;
    let admitted = words.take(count).collect();

    Some((id, LimitState { hour, added, admitted }))
}

fn put_target(bytes: &mut Vec<u8>, id: TargetId, state: LimitState) {
    let header = [id.0, state.hour.cast_unsigned(), state.added as u64, state.admitted.len() as u64];
    bytes.extend(header.into_iter().chain(state.admitted).flat_map(u64::to_le_bytes));
}

//! The keys of a job's targets, and the sources of their batches.

use key_map::KeyMap;

use crate::engine::ids::ClaimKey;
use crate::engine::stub::TargetStub;

/// The properties that the targets of each key have in common. Cloning takes constant time, and a clone keeps
/// no target alive.
#[derive(Clone, Debug, Default)]
pub struct KeyIndex {
    claimed: KeyMap<u64>,
    local: KeyMap<u64>,
    sources: KeyMap<u64>,
    /// The number of keys that have each value of `sources`.
    keys_per_source: KeyMap<u32>,
}

impl KeyIndex {
    /// Describes a key by one of its targets, or removes it.
    pub(super) fn set(&mut self, ClaimKey(key): ClaimKey, target: Option<&TargetStub>) {
        let interval_ms =
            |is_local| target.filter(|stub| stub.is_local() == is_local).map(TargetStub::interval_ms);
        self.claimed.set(key, interval_ms(false));
        self.local.set(key, interval_ms(true));

        let source = target.map(TargetStub::source).filter(|source| *source != key);
        for (source, change) in [(self.sources.get(key).copied(), -1), (source, 1)] {
            let Some(source) = source else { continue };
            let count = self.keys_per_source.get(source).copied().unwrap_or(0).saturating_add_signed(change);
            self.keys_per_source.set(source, (count > 0).then_some(count));
        }
        self.sources.set(key, source);
    }

    /// Returns the keys of the targets that are not local, each with its interval in milliseconds.
    pub(super) const fn claimed(&self) -> &KeyMap<u64> {
        &self.claimed
    }

    /// Returns the keys of the [local](crate::Target::is_local) targets, each with its interval in milliseconds.
    #[must_use]
    pub const fn local(&self) -> &KeyMap<u64> {
        &self.local
    }

    /// Returns the [sources](crate::Target::source) that differ from their keys, by key.
    #[must_use]
    pub const fn sources(&self) -> &KeyMap<u64> {
        &self.sources
    }

    /// Returns the number of keys whose targets have this source.
    pub(super) fn keys_with_source(&self, source: u64) -> usize {
        let is_key = self.claimed.get(source).or_else(|| self.local.get(source)).is_some();
        self.keys_per_source.get(source).map_or(0, |count| *count as usize) + usize::from(is_key)
    }
}

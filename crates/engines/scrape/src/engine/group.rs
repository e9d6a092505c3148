//! Resolves the candidates whose series have the same labels: which are duplicates, and which key and ID
//! each of the others has.

use std::sync::Arc;

use hashbrown::HashSet;
use key_map::KeyMap;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::engine::candidates::Candidate;
use crate::engine::ids::{ClaimKey, SortKey};
use crate::engine::stub::{TargetReuse, TargetStub};
use crate::identity::{KeyAlias, TargetId};

/// A candidate with its identity in the set.
pub(super) struct Member {
    pub place: SortKey,
    domain: Option<Arc<str>>,
    pub candidate: Candidate,
}

impl Member {
    /// Returns the stub. `existing` is the previous one at its place, whose status it inherits.
    pub(super) fn into_stub(self, existing: Option<&Arc<TargetStub>>, reuse: TargetReuse) -> Arc<TargetStub> {
        let Self { place, domain, candidate } = self;
        if let Some(existing) = existing.filter(|stub| stub.represents(&candidate, place, domain.as_deref()))
        {
            return existing.clone();
        }

        // A candidate that was outside the previous set may still have the status of an earlier one.
        let is_usable = candidate.place == place && domain.is_none() && candidate.pinned().is_none();
        let stub = if is_usable { candidate } else { Arc::new(candidate.relocated(place, domain)) };

        if let Some(previous) = existing.and_then(|existing| existing.pinned()) {
            stub.pin_with(Some(&previous), reuse);
        }
        stub
    }
}

/// A resolved group.
#[derive(Default)]
pub(super) struct Group {
    /// One per URL, in key order.
    pub members: Vec<Member>,
    pub duplicates: Vec<Candidate>,
}

impl Group {
    /// Resolves a group. Among candidates with the same key and URL, the first is the member.
    pub(super) fn new(mut candidates: Vec<Candidate>, aliases: &KeyMap<KeyAlias>) -> Self {
        // The smallest key wins, so that all nodes choose the same one regardless of discovery order.
        candidates.sort_by_key(|candidate| effective_key(candidate, aliases));
        for same_key in candidates.chunk_by_mut(|a, b| effective_key(a, aliases) == effective_key(b, aliases))
        {
            // The order determines the IDs, on which all releases must agree.
            if same_key.iter().any(|candidate| candidate.url != same_key[0].url) {
                same_key.sort_by_cached_key(|candidate| candidate.target().request_url().to_owned());
            }
        }

        let mut group = Self::default();
        let mut urls = HashSet::new();
        for candidate in candidates {
            if !urls.insert(candidate.url) {
                group.duplicates.push(candidate);
                continue;
            }

            let id = match urls.len() as u64 {
                1 => candidate.id(),
                number => TargetId(xxh3_64_with_seed(&number.to_le_bytes(), candidate.id().0)),
            };
            group.members.push(Member {
                place: SortKey { key: effective_key(&candidate, aliases), id },
                domain: aliases.get(candidate.claim_key().0).and_then(|alias| alias.domain.clone()),
                candidate,
            });
        }
        group
    }
}

/// Returns the key under which a candidate is claimed: its alias, or else its natural key.
pub(super) fn effective_key(candidate: &TargetStub, aliases: &KeyMap<KeyAlias>) -> ClaimKey {
    let natural = candidate.claim_key();
    aliases.get(natural.0).map_or(natural, |alias| ClaimKey(alias.key))
}

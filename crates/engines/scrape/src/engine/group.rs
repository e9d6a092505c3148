//! Resolves the candidates whose series have the same labels: which are duplicates, and which key and ID
//! each of the others has.

use std::sync::Arc;

use hashbrown::HashSet;
use key_map::KeyMap;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::engine::candidates::{Arrival, Candidate};
use crate::engine::ids::{ClaimKey, SortKey, TargetId};
use crate::key::KeyAlias;
use crate::target::Target;

/// A candidate with its identity in the set.
pub(super) struct Member {
    pub place: SortKey,
    domain: Option<Arc<str>>,
    pub candidate: Candidate,
}

impl Member {
    /// Returns the target. `existing` is the previous target at its place, and `first_new` is the first
    /// arrival of this build.
    pub(super) fn to_target(&self, existing: Option<&Arc<Target>>, first_new: Arrival) -> Arc<Target> {
        let cached = &self.candidate.target;

        // A candidate that was outside the previous set may still have the status of an earlier one.
        let has_current_status = match existing {
            Some(existing) => Arc::ptr_eq(&existing.status, &cached.status),
            None => self.candidate.arrival >= first_new,
        };
        if has_current_status && self.place == SortKey::of(cached) && self.domain.is_none() {
            return cached.clone();
        }

        let mut target = Target::clone(cached);
        target.key = self.place.key.0;
        target.id = self.place.id;
        target.domain.clone_from(&self.domain);
        target.status = Arc::default();
        reuse_existing(target, existing)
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
        candidates.sort_by(|Candidate { target: a, .. }, Candidate { target: b, .. }| {
            (effective_key(a, aliases), a.request_url()).cmp(&(effective_key(b, aliases), b.request_url()))
        });

        let mut group = Self::default();
        let mut urls = HashSet::new();
        for candidate in &candidates {
            let target = &candidate.target;
            if !urls.insert(target.request_url()) {
                group.duplicates.push(candidate.clone());
                continue;
            }

            let id = match urls.len() as u64 {
                1 => target.id,
                number => TargetId(xxh3_64_with_seed(&number.to_le_bytes(), target.id.0)),
            };
            group.members.push(Member {
                place: SortKey { key: effective_key(target, aliases), id },
                domain: aliases.get(target.key).and_then(|alias| alias.domain.clone()),
                candidate: candidate.clone(),
            });
        }
        group
    }
}

/// Returns the key under which a candidate is claimed: its alias, or else its natural key.
pub(super) fn effective_key(target: &Target, aliases: &KeyMap<KeyAlias>) -> ClaimKey {
    ClaimKey(aliases.get(target.key).map_or(target.key, |alias| alias.key))
}

/// Returns the existing target if it is unchanged. A changed target inherits the scrape status.
pub(super) fn reuse_existing(mut target: Target, existing: Option<&Arc<Target>>) -> Arc<Target> {
    if let Some(existing) = existing {
        if existing.is_same(&target) {
            return existing.clone();
        }
        target.status = existing.status.clone();
    }
    Arc::new(target)
}

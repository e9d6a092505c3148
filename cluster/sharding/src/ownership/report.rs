//! Introspection of a machine: the status of each key, and counters.

use std::collections::BTreeSet;

use super::action::{CandidateInfo, Counters, MAX_CANDIDATES, Owner};
use super::entry::{Entry, TokenState};
use super::machine::Ownership;
use super::view::Name;
use crate::placement::{Basis, WeightedKey};

impl Ownership {
    /// Returns the status of each key that this node has discovered or holds, ordered by domain and key.
    pub fn owners(&self) -> impl Iterator<Item = Owner> {
        self.owners_where(is_visible)
    }

    /// Like [`Self::owners`], but only for the keys that this node holds or is handing over.
    pub fn local_owners(&self) -> impl Iterator<Item = Owner> {
        self.owners_where(is_local)
    }

    /// Returns the keys of a domain that this node holds or is handing over.
    #[must_use]
    pub fn local_keys(&self, domain: &str) -> Vec<u64> {
        let entries = self.domains.get(domain).into_iter().flat_map(|domain| &domain.keys);
        entries.filter(|(_, entry)| is_local(entry)).map(|(key, _)| *key).collect()
    }

    fn owners_where(&self, is_included: fn(&Entry) -> bool) -> impl Iterator<Item = Owner> {
        let entries = self
            .domains
            .values()
            .flat_map(|domain| domain.keys.iter().map(move |(key, entry)| (domain, *key, entry)));
        let included = entries.filter(move |(_, _, entry)| is_included(entry));
        included.map(|(domain, key, entry)| self.owner(&domain.name, key, entry))
    }

    /// Returns the status of a key, if [`Self::owners`] includes it.
    #[must_use]
    pub fn find_owner(&self, domain: &str, key: u64) -> Option<Owner> {
        let domain = self.domains.get(domain)?;
        let entry = domain.keys.get(&key).filter(|entry| is_visible(entry))?;
        Some(self.owner(&domain.name, key, entry))
    }

    /// Returns the status of one key.
    #[cfg(test)]
    #[must_use]
    pub fn owner_of(&self, domain: &str, key: u64) -> Option<Owner> {
        let domain = self.domains.get(domain)?;
        domain.keys.get(&key).map(|entry| self.owner(&domain.name, key, entry))
    }

    /// Returns those of `keys` that this node holds in a domain, without weights or zones.
    pub fn held(&self, domain: &Name, keys: Vec<u64>) -> impl Iterator<Item = WeightedKey> {
        let entries = self.domains.get(domain).map(|domain| &domain.keys);

        keys.into_iter().filter_map(move |key| {
            let entry = entries?.get(&key).filter(|entry| matches!(entry.token, TokenState::Held(_)))?;
            let first = self.placement.first_candidate(key, entry);
            let is_first = first.is_some_and(|index| self.placement.ids[index].is_none());

            // The planner would otherwise conclude that a lagging node lacks the key for good.
            let nodes = self.placement.proposal.ring().nodes();
            let proposed = entry.key_placement.owner.map(|index| &nodes[index as usize]);
            let is_substitute =
                proposed.is_some_and(|name| *name != self.settings.me && self.view.lagging.contains(name));
            let is_proposed_owner = is_first && !is_substitute;

            Some(WeightedKey { domain: domain.clone(), key, weight: None, is_proposed_owner, zone: None })
        })
    }

    /// Returns up to [`MAX_CANDIDATES`] candidate owners of a key, in this node's order of preference.
    pub fn candidates(&self, domain: &str, key: u64) -> Vec<CandidateInfo> {
        let proposal = &self.placement.proposal;
        let entry = self.domains.get(domain).and_then(|domain| domain.keys.get(&key));
        let key_placement = proposal.key_placement(domain, key);

        let primary = key_placement.owner.map(|owner| owner as usize);
        let order = proposal.preference_order(key, &key_placement);
        order
            .into_iter()
            .take(MAX_CANDIDATES)
            .map(|index| CandidateInfo {
                name: proposal.ring().nodes()[index].clone(),
                basis: if Some(index) == primary { proposal.basis(domain, key) } else { Basis::Fallback },
                discovered: match self.placement.ids[index] {
                    None => entry.is_some_and(|entry| entry.discovered()),
                    Some(peer) => entry.is_none_or(|entry| !entry.undiscovered_by.contains(&peer)),
                },
            })
            .collect()
    }

    /// Returns the keys that this node holds and that a peer has reported as undiscovered, each with the
    /// peer's name. This visits every key of the compared domains.
    pub fn keys_missing_on_peers(&self) -> impl Iterator<Item = (&Name, u64)> {
        let entries =
            self.domains.values().filter(|domain| domain.is_compared).flat_map(|domain| &domain.keys);
        let held = entries.filter(|(_, entry)| matches!(entry.token, TokenState::Held(_)));
        let missing = held.flat_map(move |(key, entry)| {
            entry.undiscovered_by.iter().filter_map(move |peer| Some((&self.peers.get(*peer)?.name, *key)))
        });

        // A lagging node also reports the keys as unknown that it leaves to others.
        missing.filter(|(name, _)| !self.view.lagging.contains(*name))
    }

    /// Returns the nodes that lag in the current view.
    #[must_use]
    pub fn lagging(&self) -> &BTreeSet<Name> {
        &self.view.lagging
    }

    /// Totals since the start.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    fn owner(&self, domain: &Name, key: u64, entry: &Entry) -> Owner {
        let held = match &entry.token {
            TokenState::Held(held) => Some(held),
            _ => None,
        };

        let proposal = &self.placement.proposal;
        let first = self.placement.first_candidate(key, entry);
        let is_primary_choice =
            first.is_some() && first == entry.key_placement.owner.map(|owner| owner as usize);

        Owner {
            domain: domain.clone(),
            key,
            phase: entry.phase(),
            proposed: first.map(|index| proposal.ring().nodes()[index].clone()),
            basis: if is_primary_choice { proposal.basis(domain, key) } else { Basis::Fallback },
            since_ms: held.map(|held| held.since_ms),
            reason: held.map(|held| held.reason.clone()),
            last_move: entry.history().last_move.clone(),
        }
    }
}

fn is_local(entry: &Entry) -> bool {
    !matches!(entry.token, TokenState::Idle | TokenState::Wanting(_))
}

fn is_visible(entry: &Entry) -> bool {
    entry.discovered() || !matches!(entry.token, TokenState::Idle)
}

//! Binds natural claims to the claims that the cluster uses. Every node has a registry, and the results of
//! the coordinator's registry are authoritative.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use key_map::{KeyMap, PackedSet};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// How long a binding is kept after its last use. Peers refresh their bindings much more often.
pub(super) const RETENTION: Duration = Duration::from_secs(120);

/// The registry stores no further bindings for peers once it has this many.
const MAX_BINDINGS: usize = 1_000_000;

/// At most this many bindings with the same series labels are compared.
const MAX_CANDIDATES: usize = 64;

/// The name under which a node owns targets.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Claim {
    pub(super) key: u64,
    /// A component ID, without a replica rank.
    pub(super) domain: Arc<str>,
}

/// A natural claim together with the claim that is used for it.
pub(super) type BoundClaim<'a> = (&'a Claim, &'a Claim);

/// Whether one node cannot use both. A claim has one user, and an engine distinguishes its targets by key.
pub(super) fn conflict((natural, claim): BoundClaim<'_>, (other_natural, other): BoundClaim<'_>) -> bool {
    natural != other_natural
        && claim.key == other.key
        && (claim.domain == other.domain || natural.domain == other_natural.domain)
}

/// A request for the claim of the targets with one natural claim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ClaimQuery {
    /// The claim that follows from the requester's configuration.
    pub(super) natural: Claim,
    /// Hash of the series labels; 0 disables inheritance.
    pub(super) series: u64,
    /// Hash of the URL path.
    pub(super) path: u64,
    /// The claim that the requester uses now, or else the natural claim.
    pub(super) current: Claim,
    /// Natural claims of the requester's other targets, whose claims this one must not get.
    pub(super) competing_claims: Vec<Claim>,
}

#[derive(Clone, PartialEq)]
struct Binding {
    /// The claim, unless it is the natural one.
    inherited: Option<Box<Claim>>,
    series: u64,
    path: u64,
    /// The older binding wins a conflict.
    sequence: u64,
}

impl Binding {
    fn claim<'a>(&'a self, natural: &'a Claim) -> &'a Claim {
        self.inherited.as_deref().unwrap_or(natural)
    }
}

/// The bindings by natural claim. There is one for each target of the cluster, so they share their domains.
#[derive(Default)]
struct Bindings {
    /// Keys arrive in order, which would leave a B-tree half empty.
    by_domain: HashMap<Arc<str>, KeyMap<Binding>>,
    len: usize,
}

impl Bindings {
    fn get(&self, natural: &Claim) -> Option<&Binding> {
        self.by_domain.get(&natural.domain)?.get(natural.key)
    }

    /// Returns an equal claim that shares the stored name of its domain. One from a peer has its own copy.
    fn with_shared_domain(&self, natural: &Claim) -> Claim {
        let domain = self.by_domain.get_key_value(&natural.domain).map_or(&natural.domain, |(name, _)| name);
        Claim { key: natural.key, domain: domain.clone() }
    }

    fn insert(&mut self, natural: &Claim, binding: Binding) {
        let domain = self.by_domain.entry(natural.domain.clone()).or_default();

        self.len += usize::from(domain.get(natural.key).is_none());
        domain.set(natural.key, Some(binding));
    }

    fn remove(&mut self, natural: &Claim) -> Option<Binding> {
        let domain = self.by_domain.get_mut(&natural.domain)?;
        let binding = domain.get(natural.key)?.clone();
        domain.set(natural.key, None);

        if domain.is_empty() {
            self.by_domain.remove(&natural.domain);
        }
        self.len -= 1;
        Some(binding)
    }
}

/// Determines which competing bindings a claim must yield to.
#[derive(Clone, Copy)]
enum Priority {
    /// The claim is not bound yet, so it yields to all of them.
    Unbound,
    /// The claim is bound with this sequence number, and yields only to older bindings.
    Bound(u64),
}

impl Priority {
    fn yields_to(self, binding: &Binding) -> bool {
        match self {
            Self::Unbound => true,
            Self::Bound(sequence) => binding.sequence < sequence,
        }
    }
}

/// Maps natural claims to the claims that the cluster uses.
#[derive(Default)]
pub(super) struct ClaimRegistry {
    bindings: Bindings,
    /// When the bindings expire that no component of this node uses.
    expiries: BTreeMap<Claim, Instant>,
    /// Natural claims by series hash.
    by_series: PackedSet<(u64, Claim)>,
    sequence: u64,
}

impl ClaimRegistry {
    /// The claim that is bound to a natural claim.
    pub(super) fn get(&self, natural: &Claim) -> Option<Claim> {
        self.bindings.get(natural).map(|binding| binding.claim(natural).clone())
    }

    /// The existing binding, or else the claim of the target that the queried one replaces.
    pub(super) fn lookup(&self, query: &ClaimQuery) -> Option<Claim> {
        let valid = self.bindings.get(&query.natural).filter(|binding| {
            // With other series it is a new target at an old URL, which has no priority.
            let is_same_target = binding.series == query.series;
            let priority = if is_same_target { Priority::Bound(binding.sequence) } else { Priority::Unbound };

            !self.has_conflict(query, binding.claim(&query.natural), priority)
        });
        valid.map(|binding| binding.claim(&query.natural).clone()).or_else(|| self.inherit(query))
    }

    /// Resolves a query, and binds the result so that later queries get the same one.
    pub(super) fn resolve(&mut self, query: &ClaimQuery, now: Instant) -> Claim {
        let claim = self.lookup(query).unwrap_or_else(|| self.unused_claim(query));
        let existing = self.bindings.get(&query.natural);
        if existing.is_some() || self.bindings.len < MAX_BINDINGS {
            let is_local = existing.is_some() && !self.expiries.contains_key(&query.natural);
            let expires = (!is_local).then_some(now + RETENTION);
            self.bind(&query.natural, claim.clone(), (query.series, query.path), expires);
        }
        claim
    }

    /// Records a claim that a component of this node uses.
    pub(super) fn pin(&mut self, natural: &Claim, claim: Claim, series: u64, path: u64) {
        self.bind(natural, claim, (series, path), None);
    }

    /// Starts the retention of a binding that this node no longer uses.
    pub(super) fn unpin(&mut self, natural: &Claim, now: Instant) {
        if self.bindings.get(natural).is_some() {
            self.expiries.insert(natural.clone(), now + RETENTION);
        }
    }

    /// Removes expired bindings.
    pub(super) fn prune(&mut self, now: Instant) {
        for (natural, _) in self.expiries.extract_if(.., |_, expiry| *expiry <= now) {
            if let Some(binding) = self.bindings.remove(&natural) {
                self.by_series.remove(&(binding.series, natural));
            }
        }
    }

    fn bind(&mut self, natural: &Claim, claim: Claim, (series, path): (u64, u64), expires: Option<Instant>) {
        let natural = &self.bindings.with_shared_domain(natural);

        self.sequence += 1;
        let before = self.bindings.get(natural);
        let unchanged = before.filter(|old| *old.claim(natural) == claim && old.series == series);
        let sequence = unchanged.map_or(self.sequence, |old| old.sequence);
        if before.is_none_or(|old| old.series != series) {
            if let Some(old) = before {
                self.by_series.remove(&(old.series, natural.clone()));
            }
            self.by_series.insert((series, natural.clone()));
        }

        let inherited = (claim != *natural).then(|| Box::new(claim));
        self.bindings.insert(natural, Binding { inherited, series, path, sequence });

        match expires {
            Some(expiry) => self.expiries.insert(natural.clone(), expiry),
            None => self.expiries.remove(natural),
        };
    }

    /// Whether a competing binding that outranks `priority` conflicts with `claim`.
    fn has_conflict(&self, query: &ClaimQuery, claim: &Claim, priority: Priority) -> bool {
        query.competing_claims.iter().any(|competitor| {
            self.bindings.get(competitor).is_some_and(|binding| {
                priority.yields_to(binding)
                    && conflict((&query.natural, claim), (competitor, binding.claim(competitor)))
            })
        })
    }

    /// The claim of the most similar target with the same series labels, if there is exactly one. Targets
    /// that differ in both component and path are unrelated, such as a kubelet's `/metrics` and
    /// `/metrics/cadvisor`.
    fn inherit(&self, query: &ClaimQuery) -> Option<Claim> {
        if query.series == 0 {
            return None;
        }
        let first = (query.series, Claim { key: 0, domain: Arc::default() });
        let same_series = self.by_series.range(first..).take_while(|(series, _)| *series == query.series);
        let candidates: Vec<([bool; 3], &Claim)> = same_series
            .take(MAX_CANDIDATES)
            .filter_map(|(_, natural)| {
                let binding = self.bindings.get(natural)?;
                let similarity = [
                    natural.key == query.natural.key,
                    binding.path == query.path,
                    natural.domain == query.natural.domain,
                ];
                let is_eligible = similarity.contains(&true)
                    && !self.has_conflict(query, binding.claim(natural), Priority::Unbound);
                is_eligible.then_some((similarity, binding.claim(natural)))
            })
            .collect();
        let (best, claim) = candidates.iter().max()?;
        let is_unique = candidates.iter().all(|(similarity, other)| similarity != best || other == claim);
        is_unique.then(|| (*claim).clone())
    }

    /// Returns a claim without conflicts: preferably the one in use, then the natural one.
    fn unused_claim(&self, query: &ClaimQuery) -> Claim {
        let mut claim = query.current.clone();
        if self.has_conflict(query, &claim, Priority::Unbound) {
            claim = query.natural.clone();
        }
        let mut seed = 0;
        while self.has_conflict(query, &claim, Priority::Unbound) {
            seed += 1;
            claim.key = xxh3_64_with_seed(&query.natural.key.to_le_bytes(), seed);
        }
        claim
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in super::super) fn claim(domain: &str, key: u64) -> Claim {
        Claim { key, domain: domain.into() }
    }

    fn query(domain: &str, key: u64, path: u64) -> ClaimQuery {
        let natural = claim(domain, key);
        ClaimQuery { current: natural.clone(), natural, series: 7, path, competing_claims: Vec::new() }
    }

    /// A registry with targets of one node.
    fn registry_with(queries: &[ClaimQuery]) -> ClaimRegistry {
        let mut registry = ClaimRegistry::default();
        for query in queries {
            registry.pin(&query.natural, query.current.clone(), query.series, query.path);
        }
        registry
    }

    #[test]
    fn changed_target_inherits_claim_of_its_series() {
        let changes = [("label", query("b", 1, 1)), ("params", query("a", 2, 1)), ("path", query("a", 2, 2))];
        for (change, changed) in changes.into_iter().chain([("label and params", query("b", 2, 1))]) {
            let claim = registry_with(&[query("a", 1, 1)]).resolve(&changed, Instant::now());
            assert_eq!(claim, self::claim("a", 1), "{change}");
        }
    }

    #[test]
    fn other_targets_keep_their_natural_claim() {
        let additional = ClaimQuery { competing_claims: vec![claim("a", 1)], ..query("b", 1, 1) };
        for other in [ClaimQuery { series: 8, ..query("a", 2, 1) }, query("b", 2, 2), additional] {
            assert_eq!(registry_with(&[query("a", 1, 1)]).resolve(&other, Instant::now()), other.natural);
        }
    }

    #[test]
    fn path_disambiguates_targets_with_same_labels() {
        let registry = registry_with(&[query("a", 1, 1), query("a", 2, 2)]);
        assert_eq!(registry.lookup(&query("a", 3, 2)), Some(claim("a", 2)));
        assert_eq!(registry.lookup(&query("a", 3, 3)), None, "the match is ambiguous");
    }

    #[test]
    fn newer_binding_loses_conflict() {
        let now = Instant::now();
        let mut registry = registry_with(&[ClaimQuery { current: claim("a", 1), ..query("a", 2, 1) }]);
        // Another target now has the URL that the first one had before.
        let newer = ClaimQuery { series: 8, ..query("a", 1, 1) };
        assert_eq!(registry.resolve(&newer, now), claim("a", 1));
        let older = ClaimQuery { competing_claims: vec![claim("a", 1)], ..query("a", 2, 1) };
        assert_eq!(registry.resolve(&older, now), claim("a", 1));
        let replaced =
            registry.resolve(&ClaimQuery { competing_claims: vec![claim("a", 2)], ..newer.clone() }, now);
        assert_ne!(replaced, claim("a", 1));
        assert_eq!(registry.resolve(&newer, now), replaced, "every node gets the same claim");
    }

    #[test]
    fn only_unused_bindings_expire() {
        let now = Instant::now();
        let mut registry = registry_with(&[query("a", 1, 1), ClaimQuery { series: 8, ..query("a", 2, 1) }]);
        registry.resolve(&query("a", 1, 1), now);
        registry.resolve(&query("b", 3, 3), now);
        registry.unpin(&claim("a", 2), now);
        registry.prune(now + RETENTION);
        assert_eq!(registry.get(&claim("a", 1)), Some(claim("a", 1)));
        assert_eq!((registry.bindings.len, registry.bindings.by_domain.len()), (1, 1));
        assert_eq!(registry.by_series.iter().count(), 1);
    }
}

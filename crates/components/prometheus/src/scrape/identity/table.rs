//! The targets of this node's clustered scrapes and the claim that each one uses. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use key_map::{KeyMap, PackedSet};
use scrape::{KeyAlias, KeyHint};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::registry::{Claim, ClaimQuery, ClaimRegistry, conflict};

/// Nodes compare their claims in this many buckets.
pub(super) const BUCKETS: usize = 256;

/// A target inherits no claim if more targets than this have the same series labels.
pub(super) const MAX_COMPETING_CLAIMS: usize = 8;

/// How long a new target waits for another component to drop a target with the same series labels. A reload
/// updates components in any order, so a moved target can briefly be in both.
const MOVE_WINDOW: Duration = Duration::from_secs(1);

/// The number of claims that one comparison queries. Under pod churn most buckets always differ, and every
/// node would send most of its claims to the coordinator each time.
const MAX_COMPARED_CLAIMS: usize = 16_384;

/// A checksum of the claims in each bucket.
pub(super) type Digest = Vec<u64>;

/// A pool number and a natural key.
pub(super) type EntryId = (u64, u64);

/// The claims of one component's targets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Assignment {
    /// By natural key: targets that use another claim.
    pub(super) aliases: KeyMap<KeyAlias>,
    /// By engine key: targets that are not claimed in the component's own domain.
    pub(super) exceptions: KeyMap<ClaimException>,
}

/// Why a key is not claimed in its component's own domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ClaimException {
    /// Its claim is not known yet.
    Pending,
    /// It has inherited a claim in this domain.
    Inherited(Arc<str>),
}

impl Assignment {
    fn engine_key(&self, natural_key: u64) -> u64 {
        self.aliases.get(natural_key).map_or(natural_key, |alias| alias.key)
    }

    fn insert(&mut self, natural_key: u64, alias: Option<KeyAlias>, exception: Option<ClaimException>) {
        self.aliases.set(natural_key, alias);
        self.exceptions.set(self.engine_key(natural_key), exception);
    }

    fn remove(&mut self, natural_key: u64) {
        let key = self.engine_key(natural_key);

        // Without an alias, an inherited claim with this key belongs to another target.
        if self.aliases.get(natural_key).is_some()
            || self.exceptions.get(key) == Some(&ClaimException::Pending)
        {
            self.exceptions.set(key, None);
        }
        self.aliases.set(natural_key, None);
    }
}

/// The targets of one component, by natural key. Most use their natural claim, and are only in `hints`.
#[derive(Default)]
struct Pool {
    name: Arc<str>,
    hints: KeyMap<KeyHint>,
    /// The targets whose claim is not known. A new one has the time when it was added.
    pending: BTreeMap<u64, Option<Instant>>,
    /// The claims that are not natural.
    inherited: HashMap<u64, Claim>,
    /// The natural claim of a local target that got the same claim.
    competing: HashMap<u64, Claim>,
    assignment: Assignment,
    /// The natural keys for which `assignment` must be computed again.
    outdated: HashSet<u64>,
    changed: watch::Sender<()>,
}

/// The clustered targets of this node and their claims.
pub(super) struct ClaimTable {
    pub(super) registry: ClaimRegistry,
    pools: HashMap<u64, Pool>,
    next_pool: u64,
    by_series: PackedSet<(u64, EntryId)>,
    by_claim_key: PackedSet<(u64, EntryId)>,
    /// Entries that the coordinator has not confirmed.
    unconfirmed: BTreeSet<EntryId>,
    /// Signals that a component or a peer has added such entries.
    pub(super) unconfirmed_added: Arc<Notify>,
    digest: Digest,
    /// Where in `by_claim_key` the next comparison continues.
    last_compared: (u64, EntryId),
}

impl Default for ClaimTable {
    fn default() -> Self {
        Self {
            registry: ClaimRegistry::default(),
            pools: HashMap::new(),
            next_pool: 0,
            by_series: PackedSet::default(),
            by_claim_key: PackedSet::default(),
            unconfirmed: BTreeSet::new(),
            unconfirmed_added: Arc::default(),
            digest: vec![0; BUCKETS],
            last_compared: (0, (0, 0)),
        }
    }
}

/// The targets whose claims are queried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum QueryScope {
    /// All whose claim the coordinator has not confirmed.
    Unconfirmed,
    /// Only those that have no claim at all.
    Pending,
}

/// Whether resolved claims are final.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClaimStatus {
    /// The coordinator has granted them.
    Confirmed,
    /// They are used until the coordinator responds.
    Provisional,
}

impl ClaimTable {
    /// Adds a component. The receiver signals changes of its [`Assignment`] that [`Self::assign`] did not
    /// return.
    pub(super) fn add_pool(&mut self, name: Arc<str>) -> (u64, watch::Receiver<()>) {
        let (changed, changes) = watch::channel(());
        self.next_pool += 1;
        self.pools.insert(self.next_pool, Pool { name, changed, ..Pool::default() });
        (self.next_pool, changes)
    }

    pub(super) fn remove_pool(&mut self, pool: u64, now: Instant) {
        self.assign(pool, &KeyMap::default(), now);
        self.pools.remove(&pool);
    }

    /// Replaces a component's targets. A new target gets its claim at once if this node knows its series.
    pub(super) fn assign(&mut self, pool: u64, hints: &KeyMap<KeyHint>, now: Instant) {
        let Some(previous) = self.pools.get(&pool).map(|pool| pool.hints.clone()) else { return };
        let changes = hints.changes_since(&previous);

        for change in changes.iter().filter(|change| change.old.is_some()) {
            self.remove((pool, change.key), now);
        }

        let added = changes.iter().filter_map(|change| Some((change.key, *change.new?)));
        if let Some(pool) = self.pools.get_mut(&pool) {
            pool.hints = hints.clone();
            pool.pending.extend(added.clone().map(|(key, _)| (key, Some(now))));
        }

        for (key, KeyHint { series, .. }) in added.clone() {
            self.by_series.insert((series, (pool, key)));
            self.unconfirmed.insert((pool, key));
            self.unconfirmed_added.notify_one();
            self.invalidate(pool, [key]);
        }

        for (key, _) in added {
            let Some(query) = self.query((pool, key)) else { continue };
            if let Some(claim) = self.registry.lookup(&query) {
                self.set_claim((pool, key), claim);
            }
        }
    }

    pub(super) fn assignment(&mut self, pool: u64) -> Assignment {
        let Some(Pool { name, pending, inherited, assignment, outdated, .. }) = self.pools.get_mut(&pool)
        else {
            return Assignment::default();
        };

        // All are removed first, because an engine key can pass from one target to another.
        for key in outdated.iter() {
            assignment.remove(*key);
        }

        for key in std::mem::take(outdated) {
            match inherited.get(&key) {
                None if !pending.contains_key(&key) => {}
                Some(claim) => {
                    let domain = (claim.domain != *name).then(|| claim.domain.clone());
                    let exception = domain.clone().map(ClaimException::Inherited);
                    assignment.insert(key, Some(KeyAlias { key: claim.key, domain }), exception);
                }
                None => {
                    // A placeholder keeps the target from being scraped under another target's lease.
                    let is_key_used =
                        entries_with_hash(&self.by_claim_key, key).any(|(user, _)| user == pool);
                    let placeholder = is_key_used.then_some(KeyAlias { key: !key, domain: None });
                    assignment.insert(key, placeholder, Some(ClaimException::Pending));
                }
            }
        }
        assignment.clone()
    }

    /// Notes that the assignment of these natural keys may have changed.
    fn invalidate(&mut self, pool: u64, keys: impl IntoIterator<Item = u64>) {
        if let Some(pool) = self.pools.get_mut(&pool) {
            pool.outdated.extend(keys);
        }
    }

    /// At most `limit` queries for the coordinator.
    pub(super) fn due_queries(
        &self,
        now: Instant,
        scope: QueryScope,
        limit: usize,
    ) -> Vec<(EntryId, ClaimQuery)> {
        let is_due = |id: &&EntryId| match self.pools.get(&id.0).and_then(|pool| pool.pending.get(&id.1)) {
            None => scope == QueryScope::Unconfirmed,
            Some(added_at) => added_at.is_none_or(|at| now >= at + MOVE_WINDOW) || !self.may_be_moving(**id),
        };
        let due_queries = self.unconfirmed.iter().filter(is_due);
        due_queries.filter_map(|id| Some((*id, self.query(*id)?))).take(limit).collect()
    }

    /// Applies the results of queries. Returns how many targets changed a claim that they were using.
    pub(super) fn apply(&mut self, resolved: Vec<(EntryId, Claim)>, status: ClaimStatus) -> usize {
        let (mut changed, mut replaced) = (Vec::new(), 0);
        // All outdated claims are released first, because two targets may swap theirs.
        for (id, claim) in resolved {
            if status == ClaimStatus::Confirmed {
                self.unconfirmed.remove(&id);
            }
            if self.hint(id).is_some() && self.claim(id).as_ref() != Some(&claim) {
                replaced += usize::from(self.clear_claim(id));
                changed.push((id, claim));
            }
        }
        let pools: BTreeSet<u64> = changed.iter().map(|((pool, _), _)| *pool).collect();
        changed.into_iter().for_each(|(id, claim)| self.set_claim(id, claim));
        pools.iter().filter_map(|pool| self.pools.get(pool)).for_each(|pool| pool.changed.send_replace(()));
        replaced
    }

    /// Resolves queries as the coordinator.
    pub(super) fn resolve(&mut self, queries: &[ClaimQuery], now: Instant) -> Vec<Claim> {
        let resolve = |query: &ClaimQuery| {
            let before = self.registry.get(&query.natural);
            let claim = self.registry.resolve(query, now);
            if let Some(before) = before.filter(|before| *before != claim) {
                self.unconfirmed.extend(entries_with_hash(&self.by_claim_key, before.key));
                self.unconfirmed_added.notify_one();
            }
            claim
        };
        queries.iter().map(resolve).collect()
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.unconfirmed.is_empty()
    }

    pub(super) fn digest(&self) -> Digest {
        self.digest.clone()
    }

    /// Schedules queries for the claims in each bucket that differs from the coordinator's.
    pub(super) fn compare(&mut self, coordinator: &[u64]) {
        if coordinator == self.digest {
            return;
        }

        let differs = |key: u64| coordinator.get(bucket(key)) != Some(&self.digest[bucket(key)]);
        let cursor = self.last_compared;
        let claims = self.by_claim_key.range(cursor..).chain(self.by_claim_key.range(..cursor));

        for &(key, id) in claims.filter(|(key, _)| differs(*key)).take(MAX_COMPARED_CLAIMS) {
            self.unconfirmed.insert(id);
            self.last_compared = (key, id);
        }
    }

    fn hint(&self, (pool, key): EntryId) -> Option<KeyHint> {
        self.pools.get(&pool)?.hints.get(key).copied()
    }

    /// Returns the claim of a target, unless it is pending.
    fn claim(&self, id @ (pool, key): EntryId) -> Option<Claim> {
        let pool = self.pools.get(&pool)?;
        if pool.hints.get(key).is_none() || pool.pending.contains_key(&key) {
            return None;
        }
        pool.inherited.get(&key).cloned().or_else(|| self.natural(id))
    }

    fn natural(&self, (pool, key): EntryId) -> Option<Claim> {
        Some(Claim { key, domain: self.pools.get(&pool)?.name.clone() })
    }

    fn may_be_moving(&self, id: EntryId) -> bool {
        let Some(hint) = self.hint(id) else { return false };

        let mut others = entries_with_hash(&self.by_series, hint.series).take(MAX_COMPETING_CLAIMS + 1);
        others.any(|other| other.0 != id.0 && self.claim(other).is_some())
    }

    fn query(&self, id: EntryId) -> Option<ClaimQuery> {
        let hint = self.hint(id)?;
        let natural = self.natural(id)?;

        let others = entries_with_hash(&self.by_series, hint.series).filter(|other| *other != id);
        let mut competing_claims: Vec<Claim> =
            others.take(MAX_COMPETING_CLAIMS + 1).filter_map(|other| self.natural(other)).collect();
        let series = if competing_claims.len() > MAX_COMPETING_CLAIMS { 0 } else { hint.series };
        if series == 0 {
            competing_claims.clear();
        }
        competing_claims.extend(self.pools.get(&id.0)?.competing.get(&id.1).cloned());
        let current = self.claim(id).unwrap_or_else(|| natural.clone());
        Some(ClaimQuery { natural, series, path: hint.path, current, competing_claims })
    }

    fn remove(&mut self, id: EntryId, now: Instant) {
        let Some(natural) = self.natural(id) else { return };
        self.clear_claim(id);
        self.unconfirmed.remove(&id);
        self.invalidate(id.0, [id.1]);

        let Some(hint) = self.hint(id) else { return };
        if let Some(pool) = self.pools.get_mut(&id.0) {
            pool.pending.remove(&id.1);
            pool.competing.remove(&id.1);
        }
        self.by_series.remove(&(hint.series, id));
        self.registry.unpin(&natural, now);
    }

    /// Returns whether the entry had a claim.
    fn clear_claim(&mut self, id: EntryId) -> bool {
        let Some(claim) = self.claim(id) else { return false };
        if let Some(pool) = self.pools.get_mut(&id.0) {
            pool.inherited.remove(&id.1);
            pool.pending.insert(id.1, None);
        }

        self.by_claim_key.remove(&(claim.key, id));
        self.invalidate(id.0, [id.1, claim.key]);
        self.toggle_in_digest(&claim);
        true
    }

    /// Gives a claim to an entry that has none. After a conflict the entry stays pending, and both entries
    /// go to the coordinator again.
    fn set_claim(&mut self, id: EntryId, claim: Claim) {
        let Some(natural) = self.natural(id) else { return };
        let user = entries_with_hash(&self.by_claim_key, claim.key).find_map(|other| {
            let other_natural = self.natural(other)?;
            let used = self.claim(other)?;
            conflict((&natural, &claim), (&other_natural, &used)).then_some((other, other_natural))
        });
        if let Some((other, other_natural)) = user {
            for (id, competing_claim) in [(id, other_natural), (other, natural)] {
                if let Some(pool) = self.pools.get_mut(&id.0) {
                    pool.competing.insert(id.1, competing_claim);
                }
                self.unconfirmed.insert(id);
            }
            return;
        }

        let Some(KeyHint { series, path }) = self.hint(id) else { return };
        if let Some(pool) = self.pools.get_mut(&id.0) {
            pool.pending.remove(&id.1);
            pool.inherited.extend((claim != natural).then(|| (id.1, claim.clone())));
        }

        self.by_claim_key.insert((claim.key, id));
        self.invalidate(id.0, [id.1, claim.key]);
        self.toggle_in_digest(&claim);
        self.registry.pin(&natural, claim, series, path);
    }

    fn toggle_in_digest(&mut self, claim: &Claim) {
        self.digest[bucket(claim.key)] ^= xxh3_64_with_seed(claim.domain.as_bytes(), claim.key);
    }
}

fn bucket(key: u64) -> usize {
    (key % BUCKETS as u64) as usize
}

fn entries_with_hash(index: &PackedSet<(u64, EntryId)>, hash: u64) -> impl Iterator<Item = EntryId> {
    index.range((hash, (0, 0))..=(hash, (u64::MAX, u64::MAX))).map(|(_, id)| *id)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::registry::tests::claim;
    use super::*;

    fn hint(key: u64, series: u64) -> (u64, KeyHint) {
        (key, KeyHint { series, path: 1 })
    }

    /// A node with one component.
    fn node(name: &str, hints: &[(u64, KeyHint)]) -> ClaimTable {
        let mut table = ClaimTable::default();
        let (pool, _) = table.add_pool(name.into());
        table.assign(pool, &hints.iter().copied().collect(), Instant::now());
        table
    }

    /// Exchanges queries until none is left; without a coordinator the node resolves them itself.
    fn converge(table: &mut ClaimTable, mut coordinator: Option<&mut ClaimTable>) {
        let now = Instant::now() + MOVE_WINDOW;
        for _ in 0..4 {
            let (ids, queries): (Vec<_>, Vec<_>) =
                table.due_queries(now, QueryScope::Unconfirmed, usize::MAX).into_iter().unzip();
            let claims = coordinator.as_deref_mut().unwrap_or(table).resolve(&queries, now);
            table.apply(ids.into_iter().zip(claims).collect(), ClaimStatus::Confirmed);
        }
        assert!(table.unconfirmed.is_empty());
    }

    fn used(table: &ClaimTable, id: EntryId) -> Option<Claim> {
        table.claim(id)
    }

    /// Checks the assignments against ones that are built from all entries.
    fn assert_assignments_are_current(table: &mut ClaimTable) {
        for id in [1, 2] {
            let incremental = table.assignment(id);

            let pool = table.pools.get_mut(&id).unwrap();
            pool.assignment = Assignment::default();
            pool.outdated = pool.hints.iter().map(|(key, _)| *key).collect();
            assert_eq!(incremental, table.assignment(id));
        }
    }

    proptest! {
        #[test]
        fn incremental_assignment_matches_full_scan(
            steps in prop::collection::vec(
                (1..3_u64, prop::collection::vec((0..6_u64, 1..5_u64), 0..6), any::<bool>()),
                1..20,
            )
        ) {
            let mut table = node("a", &[]);
            table.add_pool("b".into());
            let now = Instant::now();
            for (pool, targets, is_resolved) in steps {
                let hints = targets.iter().map(|(key, series)| hint(*key, *series)).collect();
                table.assign(pool, &hints, now);
                assert_assignments_are_current(&mut table);
                if is_resolved {
                    let (ids, queries): (Vec<_>, Vec<_>) =
                        table.due_queries(now + MOVE_WINDOW, QueryScope::Unconfirmed, usize::MAX).into_iter().unzip();
                    let claims = table.resolve(&queries, now);
                    table.apply(ids.into_iter().zip(claims).collect(), ClaimStatus::Confirmed);
                }
                assert_assignments_are_current(&mut table);
            }
        }
    }

    #[test]
    fn new_target_is_pending_and_changed_one_keeps_claim() {
        let mut table = node("a", &[hint(1, 7)]);
        assert_eq!(table.assignment(1).exceptions.to_vec(), [(1, ClaimException::Pending)]);
        converge(&mut table, None);
        assert_eq!(table.assignment(1), Assignment::default());
        table.assign(1, &KeyMap::from_iter([hint(2, 7)]), Instant::now());
        let aliases = KeyMap::from_iter([(2, KeyAlias { key: 1, domain: None })]);
        assert_eq!(table.assignment(1), Assignment { aliases, exceptions: KeyMap::default() });
    }

    #[test]
    fn moved_target_keeps_claim_if_destination_updates_first() {
        let mut table = node("a", &[hint(1, 7)]);
        converge(&mut table, None);
        let now = Instant::now();
        let (b, _) = table.add_pool("b".into());
        table.assign(b, &KeyMap::from_iter([hint(1, 7)]), now);
        assert_eq!(table.due_queries(now, QueryScope::Unconfirmed, usize::MAX), []);
        table.assign(1, &KeyMap::from_iter([]), now);
        converge(&mut table, None);
        assert_eq!(used(&table, (b, 1)), Some(claim("a", 1)));
    }

    #[test]
    fn components_with_same_target_keep_separate_claims() {
        let mut coordinator = node("a", &[hint(1, 7)]);
        converge(&mut coordinator, None);
        // This node discovers the target in the second component first, so it looks like a move.
        let mut table = node("b", &[hint(1, 7)]);
        converge(&mut table, Some(&mut coordinator));
        let (a, _) = table.add_pool("a".into());
        table.assign(a, &KeyMap::from_iter([hint(1, 7)]), Instant::now());
        converge(&mut table, Some(&mut coordinator));
        assert_eq!([used(&table, (a, 1)), used(&table, (1, 1))], [Some(claim("a", 1)), Some(claim("b", 1))]);
    }

    #[test]
    fn reused_url_does_not_displace_inheriting_target() {
        let mut table = node("a", &[hint(1, 7)]);
        converge(&mut table, None);
        table.assign(1, &KeyMap::from_iter([hint(2, 7)]), Instant::now());
        table.assign(1, &KeyMap::from_iter([hint(2, 7), hint(1, 8)]), Instant::now());
        assert!(table.assignment(1).exceptions.get(1).is_none(), "key 1 is in use");
        converge(&mut table, None);
        assert_eq!(used(&table, (1, 2)), Some(claim("a", 1)));
        assert!(used(&table, (1, 1)).is_some_and(|claim| claim.key != 1));
    }

    #[test]
    fn diverged_nodes_converge_after_digest_comparison() {
        let (mut coordinator, mut table) = (node("a", &[hint(1, 7)]), node("b", &[hint(2, 7)]));
        converge(&mut coordinator, None);
        converge(&mut table, None);
        table.compare(&coordinator.digest());
        converge(&mut table, Some(&mut coordinator));
        assert_eq!(used(&table, (1, 2)), Some(claim("a", 1)));
        table.compare(&coordinator.digest());
        assert!(table.unconfirmed.is_empty(), "equal claims cause no queries");
    }

    #[test]
    fn comparisons_of_many_claims_take_turns() {
        let mut table = ClaimTable::default();
        table.by_claim_key.extend((0..MAX_COMPARED_CLAIMS as u64 + 100).map(|key| (key, (1, key))));

        table.compare(&[1; BUCKETS]);
        assert_eq!(table.unconfirmed.len(), MAX_COMPARED_CLAIMS);

        table.compare(&[1; BUCKETS]);
        assert_eq!(table.unconfirmed.len(), table.by_claim_key.iter().count());
    }
}

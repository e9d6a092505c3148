//! The consistent hash ring that proposes an owner for each key. It is a pure function of the node names and
//! is identical on every node, version and architecture. Membership and actual ownership are decided
//! elsewhere.

use std::{
    hash::{BuildHasher, Hash, Hasher},
    sync::{Arc, OnceLock},
};

use hashring::HashRing;
use xxhash_rust::xxh3::xxh3_64;

use crate::{ClaimKey, Name};

/// Tokens per node, the same as in Alloy. With ten nodes, the ratio of maximum to mean load is about 1.1.
pub const TOKENS: u32 = 512;

/// An immutable ring. Build a new one when the nodes change. That takes 3 ms for 150 nodes, and less when it
/// is derived from the previous ring.
#[derive(Debug, Clone)]
pub struct Ring {
    nodes: Vec<Name>,
    /// Hashes of the nodes' names, for the order of fallbacks.
    hashes: Vec<u64>,
    /// Tokens per node.
    tokens_per_node: u32,
    /// Built lazily on the first lookup. Tokens take 20 KB per node, and most rings of a starting cluster are
    /// replaced before they are used.
    tokens: Arc<OnceLock<Tokens>>,
}

#[derive(Debug)]
struct Tokens {
    ring: HashRing<Token, IdentityBuildHasher>,
    /// The same tokens in order, for deriving the next ring.
    sorted: Vec<Token>,
}

impl From<Vec<Token>> for Tokens {
    fn from(sorted: Vec<Token>) -> Self {
        let mut ring = HashRing::with_hasher(IdentityBuildHasher);
        ring.batch_add(sorted.clone());
        Self { ring, sorted }
    }
}

impl Ring {
    /// A ring of the given nodes; order and duplicates do not matter.
    #[must_use]
    pub fn new<I>(nodes: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<Name>,
    {
        Self::with_tokens(nodes.into_iter().map(Into::into).collect(), TOKENS)
    }

    /// Creates a ring with `tokens_per_node` tokens per node. All nodes of a cluster must use the same count.
    pub(crate) fn with_tokens(mut nodes: Vec<Name>, tokens_per_node: u32) -> Self {
        nodes.sort_unstable();
        nodes.dedup();
        let hashes = nodes.iter().map(|name| xxh3_64(name.as_bytes())).collect();
        Self { nodes, hashes, tokens_per_node, tokens: Arc::default() }
    }

    fn tokens(&self) -> &Tokens {
        self.tokens.get_or_init(|| build_tokens(&self.nodes, self.tokens_per_node, token_hash).into())
    }

    /// Derives the ring for another set of nodes, reusing the order of the remaining tokens. The result
    /// equals a ring built from scratch.
    pub(crate) fn with_nodes(&self, mut nodes: Vec<Name>, tokens_per_node: u32) -> Self {
        let Some(Tokens { sorted, .. }) = self.tokens.get() else {
            return Self::with_tokens(nodes, tokens_per_node);
        };

        nodes.sort_unstable();
        nodes.dedup();
        let new_indices: Vec<Option<u32>> = self.nodes.iter().map(|name| index_of(&nodes, name)).collect();

        // Rebuild if a hash collision removed a token, or if no node remains.
        let has_lost_tokens = sorted.len() != self.nodes.len() * tokens_per_node as usize;
        if has_lost_tokens || new_indices.iter().all(Option::is_none) {
            return Self::with_tokens(nodes, tokens_per_node);
        }

        let retained = sorted
            .iter()
            .filter_map(|token| Some(Token { node: new_indices[token.node as usize]?, ..*token }));
        let mut tokens: Vec<Token> = retained.collect();

        let newcomers = nodes.iter().zip(0..).filter(|(name, _)| self.nodes.binary_search(name).is_err());
        for (name, node) in newcomers {
            let mut own: Vec<Token> =
                (0..tokens_per_node).map(|index| Token { hash: token_hash(name, index), node }).collect();
            own.sort_unstable_by_key(|token| token.hash);
            tokens.extend(own);
        }

        // Stable sorting merges runs that are in order.
        tokens.sort_by_key(|token| (token.hash, token.node));
        tokens.dedup_by_key(|token| token.hash);
        Self { tokens: Arc::new(Tokens::from(tokens).into()), ..Self::with_tokens(nodes, tokens_per_node) }
    }

    /// The nodes, sorted by name.
    #[must_use]
    pub fn nodes(&self) -> &[Name] {
        &self.nodes
    }

    /// The node that should own `key`, unless the ring is empty.
    #[must_use]
    pub fn owner(&self, key: u64) -> Option<&str> {
        self.owner_index(key).map(|index| &*self.nodes[index])
    }

    /// Returns the proposed owner as an index into [`Self::nodes`].
    #[must_use]
    pub fn owner_index(&self, key: u64) -> Option<usize> {
        // Keys are hashes already, but of the same family as tokens: hashing again keeps them apart.
        let point = Point(xxh3_64(&key.to_le_bytes()));
        self.tokens().ring.get(&point).map(|token| token.node as usize)
    }

    /// Returns the first node in `key`'s order of preference that satisfies `accepts`, as an index into
    /// [`Self::nodes`]. The owner comes first. The order of the others differs per key, so that the keys that
    /// one node cannot hold are spread over all other nodes.
    #[must_use]
    pub fn first_accepted(&self, key: u64, accepts: impl Fn(usize) -> bool) -> Option<usize> {
        self.first_accepted_after(self.owner_index(key)?, key, accepts)
    }

    /// All nodes in `key`'s order of preference, `owner` first.
    pub(crate) fn preference(&self, owner: usize, key: u64) -> Vec<usize> {
        let mut others: Vec<usize> = (0..self.nodes.len()).filter(|index| *index != owner).collect();
        others.sort_unstable_by_key(|index| (fallback_rank(self.hashes[*index], ClaimKey(key)), *index));
        std::iter::once(owner).chain(others).collect()
    }

    /// Like `first_accepted`, for a caller that already has the owner's index.
    pub(crate) fn first_accepted_after(
        &self,
        owner: usize,
        key: u64,
        accepts: impl Fn(usize) -> bool,
    ) -> Option<usize> {
        if accepts(owner) {
            return Some(owner);
        }
        (0..self.nodes.len())
            .filter(|index| *index != owner && accepts(*index))
            .min_by_key(|index| (fallback_rank(self.hashes[*index], ClaimKey(key)), *index))
    }
}

/// Returns the position of `name` in the sorted `nodes`.
fn index_of(nodes: &[Name], name: &Name) -> Option<u32> {
    let index = nodes.binary_search(name).ok()?;
    u32::try_from(index).ok()
}

/// Builds the tokens of sorted nodes. On a hash collision only the first name's token is kept, because the
/// ring's binary search could return any of them.
fn build_tokens(nodes: &[Name], count: u32, hash: impl Fn(&str, u32) -> u64) -> Vec<Token> {
    let mut tokens: Vec<Token> = Vec::with_capacity(nodes.len() * count as usize);
    for (node, name) in (0_u32..).zip(nodes) {
        tokens.extend((0..count).map(|index| Token { hash: hash(name, index), node }));
    }
    tokens.sort_unstable_by_key(|token| (token.hash, token.node));
    tokens.dedup_by_key(|token| token.hash);
    tokens
}

/// Hashes a node's token: xxh3 over the name, a byte that never occurs in UTF-8, and the little-endian index.
fn token_hash(name: &str, index: u32) -> u64 {
    let mut bytes = Vec::with_capacity(name.len() + 5);
    bytes.extend_from_slice(name.as_bytes());
    bytes.push(0xff);
    bytes.extend_from_slice(&index.to_le_bytes());
    xxh3_64(&bytes)
}

/// A node's rank for a key among the fallbacks; lower is preferred (rendezvous hashing).
fn fallback_rank(node_hash: u64, ClaimKey(key): ClaimKey) -> u64 {
    let mut bytes = [0; 16];
    bytes[..8].copy_from_slice(&node_hash.to_le_bytes());
    bytes[8..].copy_from_slice(&key.to_le_bytes());
    xxh3_64(&bytes)
}

/// A node's point on the ring, hashed beforehand.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Token {
    hash: u64,
    node: u32,
}

impl Hash for Token {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}

/// A key's point on the ring, hashed beforehand.
struct Point(u64);

impl Hash for Point {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0);
    }
}

/// Passes precomputed hashes through, because the standard library's integer hashing depends on byte order.
#[derive(Debug, Clone, Copy, Default)]
struct IdentityBuildHasher;

impl BuildHasher for IdentityBuildHasher {
    type Hasher = IdentityHasher;

    fn build_hasher(&self) -> IdentityHasher {
        IdentityHasher(0)
    }
}

/// A hasher that stores a precomputed hash.
struct IdentityHasher(u64);

impl Hasher for IdentityHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 = xxh3_64(bytes);
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn names(count: usize) -> Vec<Name> {
        (0..count).map(|index| Name::from(format!("collector-{index}"))).collect()
    }

    fn loads(ring: &Ring, keys: u64) -> BTreeMap<String, u64> {
        let mut loads = BTreeMap::new();
        for key in 0..keys {
            *loads.entry(ring.owner(key).unwrap().to_owned()).or_default() += 1;
        }
        loads
    }

    #[test]
    fn owners_are_stable_across_versions() {
        // Computed with an independent xxh3 implementation. All versions and architectures must agree.
        let ring = Ring::new(["a", "b", "c"]);
        let owners: String = (0..32).map(|key| ring.owner(key).unwrap()).collect();
        assert_eq!(owners, "aabbaaaaacbbcccababcaacaaaccbacb");
        assert_eq!(token_hash("collector-0", 511), 9_382_489_410_827_566_991);
        let fallbacks: String =
            (0..16).map(|key| &*ring.nodes()[ring.first_accepted(key, |index| index > 0).unwrap()]).collect();
        assert_eq!(fallbacks, "ccbbbbccccbbcccb");
    }

    #[test]
    fn node_order_and_duplicates_are_ignored() {
        let (one, other) = (Ring::new(["c", "a", "b", "a"]), Ring::new(["a", "b", "c"]));
        assert_eq!(one.nodes(), other.nodes());
        assert!((0..1_000).all(|key| one.owner(key) == other.owner(key)));
    }

    #[test]
    fn derived_ring_equals_rebuilt_ring() {
        let mut ring = Ring::new(names(5));
        let steps: [&[usize]; 6] =
            [&[0, 1, 2, 3, 4, 5], &[0, 2, 3, 5], &[10, 2, 3, 7], &[2], &[], &[1, 3, 12]];
        for step in steps {
            let nodes: Vec<Name> = step.iter().map(|index| names(13)[*index].clone()).collect();
            ring = ring.with_nodes(nodes.clone(), TOKENS);
            let rebuilt = Ring::new(nodes);
            assert_eq!(
                (&ring.nodes, &ring.hashes, &ring.tokens().sorted),
                (&rebuilt.nodes, &rebuilt.hashes, &rebuilt.tokens().sorted),
                "{step:?}"
            );
        }
    }

    #[test]
    fn empty_ring_has_no_owner() {
        let ring = Ring::new(Vec::<Name>::new());
        assert_eq!((ring.owner(1), ring.first_accepted(1, |_| true)), (None, None));
    }

    #[test]
    fn load_is_within_20_percent_of_mean() {
        for (key, load) in loads(&Ring::new(names(10)), 50_000) {
            assert!((4_000..=6_000).contains(&load), "{key} has {load} of 50000 keys, the mean is 5000");
        }
    }

    #[test]
    fn adding_a_node_moves_only_its_share() {
        let (before, after) = (Ring::new(names(10)), Ring::new(names(11)));
        let moved: Vec<u64> = (0..20_000).filter(|key| before.owner(*key) != after.owner(*key)).collect();
        assert!(moved.iter().all(|key| after.owner(*key) == Some("collector-10")));
        assert!(
            (1_400..=2_300).contains(&moved.len()),
            "{} of 20000 keys moved, a share is 1818",
            moved.len()
        );
    }

    #[test]
    fn token_collision_keeps_first_node() {
        let colliding_hash = |_: &str, index: u32| u64::from(index);
        let tokens = build_tokens(&[Name::from("a"), Name::from("b")], 8, colliding_hash);
        assert_eq!(tokens.len(), 8);
        assert!(tokens.iter().all(|token| token.node == 0));
    }

    #[test]
    fn fallbacks_follow_owner_and_spread_evenly() {
        let ring = Ring::new(names(5));
        let mut loads = BTreeMap::new();
        for key in 0..5_000 {
            let owner = ring.owner_index(key).unwrap();
            assert_eq!(ring.first_accepted(key, |_| true), Some(owner));
            if owner == 0 {
                *loads.entry(ring.first_accepted(key, |index| index != owner).unwrap()).or_insert(0) += 1;
            }
            assert_eq!(
                ring.first_accepted(key, |index| index == 3),
                Some(3),
                "the order must include every node"
            );
            assert_eq!(ring.first_accepted(key, |_| false), None);
        }
        assert!(loads.len() == 4 && loads.values().all(|load| *load > 150), "{loads:?}");
    }

    #[test]
    fn fallback_order_is_independent_of_other_nodes() {
        let (large, small) = (Ring::new(names(6)), Ring::new(names(5)));
        for key in 0..1_000 {
            let without = |ring: &Ring, excluded: &[usize]| {
                ring.first_accepted(key, |index| !excluded.contains(&index))
            };
            let (Some(a), Some(b)) = (large.owner_index(key), small.owner_index(key)) else { panic!() };
            if a == b {
                let (first, second) = (without(&large, &[a]), without(&small, &[a]));
                assert!(first == second || first == Some(5));
            }
        }
    }
}

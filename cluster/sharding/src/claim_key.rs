//! The identity of a unit of work that one node owns at a time.

/// What a node claims in a cluster: a hash that identifies a unit of work within its domain. The targets with
/// one key move together.
///
/// Use it wherever a key occurs next to an interval, a weight, a time or another number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClaimKey(pub u64);

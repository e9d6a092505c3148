//! The identities that the scheduler keeps apart.

pub(super) use sharding::ClaimKey;

use crate::identity::TargetId;
use crate::target::Target;

/// The place of a target in the order of its job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct SortKey {
    pub key: ClaimKey,
    pub id: TargetId,
}

impl SortKey {
    pub(super) fn of(target: &Target) -> Self {
        Self { key: target.claim_key(), id: target.id }
    }
}

/// Distinguishes the current schedule item of a target from obsolete ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Generation(u64);

impl Generation {
    /// Moves to a generation that has not been used, and returns it.
    pub(super) fn advance(&mut self) -> Self {
        self.0 += 1;
        *self
    }
}

//! Identifies the target of an admitted series, so that a successor with another key can find the series.

use model::Batch;

/// The low seven bytes of a target's ID. They fit into the padding of a series' entry. The default is an
/// unknown target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct TargetTag([u8; 7]);

impl TargetTag {
    /// Takes a [`model::Slot::target`].
    pub(super) fn new(target: u64) -> Self {
        let [_, low @ ..] = target.to_be_bytes();
        Self(low)
    }

    /// Returns the tag of a batch's target.
    pub(super) fn of(batch: &Batch) -> Self {
        batch.slot.map_or_else(Self::default, |slot| Self::new(slot.target))
    }

    /// Returns `None` unless the bytes have the length of a tag.
    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

//! Identifies the input series of a partial, so that a series which several targets expose counts once.
//!
//! A partial normally lists its *members*. The owner of the group detects the [duplicates](crate::duplicates)
//! among them, and the senders then *isolate* those series: each gets a partial of its own, which the owner
//! can accept or ignore.

use bytes::Bytes;
use hashbrown::{HashMap, HashSet};

use crate::codec::{Reader, Writer};

/// The encoded size of a [`Member`].
pub(crate) const MEMBER_BYTES: usize = 12;

/// Identifies one sequence of observations of a target, and moves with its baselines. Two nodes that scrape
/// the same target without a handover between them have different observers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Observer(u32);

impl Observer {
    pub(crate) fn from_hash(hash: u64) -> Self {
        Self(hash as u32)
    }

    pub(crate) fn encode(self, out: &mut Writer) {
        out.varint(self.0.into());
    }

    pub(crate) fn decode(input: &mut Reader<'_>) -> Option<Self> {
        u32::try_from(input.varint()?).ok().map(Self)
    }
}

/// An input series, as one observer has it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Member {
    /// The stable hash of the labels.
    pub(crate) series: u64,
    pub(crate) observer: Observer,
}

impl Member {
    pub(crate) fn to_bytes(self) -> [u8; MEMBER_BYTES] {
        let mut bytes = [0; MEMBER_BYTES];
        bytes[..8].copy_from_slice(&self.series.to_le_bytes());
        bytes[8..].copy_from_slice(&self.observer.0.to_le_bytes());
        bytes
    }

    #[inline]
    pub(crate) fn from_bytes(&[series @ .., a, b, c, d]: &[u8; MEMBER_BYTES]) -> Self {
        Self { series: u64::from_le_bytes(series), observer: Observer(u32::from_le_bytes([a, b, c, d])) }
    }

    /// Decodes a concatenation of [`Member::to_bytes`].
    pub(crate) fn decode_all(bytes: &[u8]) -> impl ExactSizeIterator<Item = Self> {
        bytes.as_chunks::<MEMBER_BYTES>().0.iter().map(Self::from_bytes)
    }

    /// Orders members by series and then by observer. Unlike a pair, one number compares without a branch.
    #[inline]
    pub(crate) fn sort_key(self) -> u128 {
        u128::from(self.series) << 64 | u128::from(self.observer.0)
    }
}

/// The series that a partial consists of, on its sender.
#[derive(Clone, Copy)]
pub(crate) enum SentMembers<'a> {
    /// Sorted members, which may repeat.
    Combined(&'a [Member]),
    Isolated(Member),
}

impl SentMembers<'_> {
    /// Encodes each member once, for [`Members::decode`].
    pub(crate) fn encode(self, out: &mut Writer) {
        let members = match &self {
            Self::Combined(members) => members,
            Self::Isolated(member) => std::slice::from_ref(member),
        };

        out.flag(matches!(self, Self::Isolated(_)));
        out.count(members.chunk_by(PartialEq::eq).count() * MEMBER_BYTES);
        for equal in members.chunk_by(PartialEq::eq) {
            out.0.extend_from_slice(&equal[0].to_bytes());
        }
    }
}

/// The series that a partial consists of, in a received frame.
#[derive(Clone, Copy)]
pub(crate) enum Members<'a> {
    /// Any number of encoded members.
    Combined(&'a [u8]),
    Isolated(Member),
}

impl<'a> Members<'a> {
    pub(crate) fn decode(input: &mut Reader<'a>) -> Option<Self> {
        let is_isolated = input.flag()?;
        let bytes = input.bytes()?;

        if is_isolated {
            Member::decode_all(bytes).next().map(Self::Isolated)
        } else {
            Some(Self::Combined(bytes))
        }
    }
}

/// Keeps one copy of equal member lists of frames. The outbox and the partition of one node have the same
/// lists, and consecutive windows mostly do too.
#[derive(Default)]
pub(crate) struct SharedLists(HashSet<Bytes>);

impl SharedLists {
    /// Returns the shared copy of the lists of a frame.
    pub(crate) fn share(&mut self, encoded: &[u8]) -> Bytes {
        if encoded.is_empty() {
            return Bytes::new();
        }
        self.0.get_or_insert_with(encoded, Bytes::copy_from_slice).clone()
    }

    /// Frees the lists that no frame and no window refers to.
    pub(crate) fn release_unused(&mut self) {
        self.0.retain(|encoded| !encoded.is_unique());
    }

    /// Returns the size of all lists.
    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(Bytes::len).sum()
    }
}

/// The series that owners have reported as duplicates, with the time at which each entry expires.
#[derive(Default)]
pub(crate) struct IsolatedSeries(HashMap<u64, i64>);

impl IsolatedSeries {
    #[inline]
    pub(crate) fn contains(&self, series: u64) -> bool {
        !self.0.is_empty() && self.0.contains_key(&series)
    }

    pub(crate) fn extend(&mut self, series: &[u64], until: i64) {
        self.0.extend(series.iter().map(|series| (*series, until)));
    }

    pub(crate) fn expire(&mut self, now: i64) {
        self.0.retain(|_, until| *until > now);
        self.0.shrink_to_fit();
    }
}

//! The partials that a node collects for one window, and their encoding as frames.

use bytes::Bytes;
use hashbrown::HashMap;

use crate::annotations;
use crate::codec::{Reader, Writer};
use crate::group_table::{GroupKey, GroupTable};
use crate::listing::Listing;
use crate::member::{IsolatedSeries, Member, Members, SentMembers, SharedLists};
use crate::partial::Partial;
use crate::rejections::Rejections;

/// A frame is completed when it reaches this size.
pub(crate) const FRAME_BYTES: usize = 1 << 20;

/// A series that adds to a window.
#[derive(Clone, Copy)]
pub(crate) struct Contributor {
    pub(crate) group: u32,
    /// `None` if several observers may add different samples of the series.
    pub(crate) member: Option<Member>,
    /// Whether the window lists the member through its plan.
    pub(crate) is_listed: bool,
}

#[derive(Default)]
pub(crate) struct OpenWindow {
    /// The partials of the series that are not isolated, by group number.
    combined: Vec<Partial>,
    /// The members of `combined`.
    pub(crate) listing: Listing,
    isolated: HashMap<(u32, Member), Partial>,
    pub(crate) rejections: Rejections,
}

impl OpenWindow {
    /// Returns the partial that a series adds to.
    #[inline]
    pub(crate) fn partial_of(&mut self, contributor: Contributor, isolated: &IsolatedSeries) -> &mut Partial {
        if let Some(member) = contributor.member.filter(|member| isolated.contains(member.series)) {
            return self.isolated_partial(contributor.group, member);
        }

        if let Some(member) = contributor.member.filter(|_| !contributor.is_listed) {
            self.listing.add(contributor.group, member);
        }

        let group = contributor.group as usize;
        if group >= self.combined.len() {
            self.combined.resize_with(group + 1, Partial::default);
        }
        &mut self.combined[group]
    }

    #[cold]
    fn isolated_partial(&mut self, group: u32, member: Member) -> &mut Partial {
        self.isolated.entry((group, member)).or_default()
    }

    /// Iterates over the partials that have data, with the numbers of their groups. An isolated partial also
    /// has its member.
    fn partials(&self) -> impl Iterator<Item = (u32, &Partial, Option<Member>)> {
        let combined = (0..).zip(&self.combined).map(|(group, partial)| (group, partial, None));
        let isolated =
            self.isolated.iter().map(|((group, member), partial)| (*group, partial, Some(*member)));

        combined.chain(isolated).filter(|(_, partial, _)| !partial.is_empty())
    }

    /// Iterates over the numbers of the groups that have data. A number can occur several times.
    pub(crate) fn groups(&self) -> impl Iterator<Item = u32> {
        self.partials().map(|(group, ..)| group)
    }

    /// Removes the partials of the groups whose entry in `is_kept` is false.
    pub(crate) fn retain(&mut self, is_kept: &[bool]) {
        for (partial, _) in self.combined.iter_mut().zip(is_kept).filter(|(_, is_kept)| !**is_kept) {
            *partial = Partial::default();
        }
        self.listing.retain(is_kept);
        self.isolated.retain(|(group, _), _| is_kept[*group as usize]);
    }

    /// Encodes the partials. `window` is the end of this window.
    pub(crate) fn encode(&self, window: i64, table: &GroupTable, lists: &mut SharedLists) -> Vec<Payload> {
        let listed = self.listing.by_group(table.capacity());

        let mut entries: Vec<PendingEntry<'_>> = self
            .partials()
            .filter_map(|(group, partial, isolated)| {
                let members = isolated.map_or(SentMembers::Combined(listed.of(group)), SentMembers::Isolated);
                Some(PendingEntry { key: table.get(group as usize)?, partial, members })
            })
            .collect();
        entries.sort_unstable_by_key(|entry| (entry.key.partition(), entry.key.family));

        let mut payloads = self.rejections.encode(window, lists);
        let mut remaining = entries.as_slice();

        payloads.extend(std::iter::from_fn(|| Payload::take_from(&mut remaining, window, lists)));
        payloads
    }
}

/// A partial that is about to be encoded.
struct PendingEntry<'a> {
    key: &'a GroupKey,
    partial: &'a Partial,
    members: SentMembers<'a>,
}

/// The encoded partials of one partition and window.
pub(crate) struct Payload {
    pub(crate) partition: usize,
    pub(crate) window: i64,
    pub(crate) samples: u64,
    /// For each entry, the group's hash, family and labels, followed by the partial.
    pub(crate) bytes: Vec<u8>,
    /// The [`SentMembers`] of each entry. Without entries, it lists [`Rejections`].
    pub(crate) members: Bytes,
    /// See [`annotations`].
    pub(crate) annotations: Vec<u8>,
}

impl Payload {
    /// Encodes the first groups of `entries` that fit into one frame, and removes them.
    fn take_from(entries: &mut &[PendingEntry<'_>], window: i64, lists: &mut SharedLists) -> Option<Self> {
        let partition = entries.first()?.key.partition();
        let mut out = Writer::default();
        let mut members = Writer::default();
        let mut count = 0;

        // A classic histogram stays in one frame, so that it is merged whole or not at all.
        for family in entries.chunk_by(|first, second| first.key.family == second.key.family) {
            if family[0].key.partition() != partition || out.0.len() + members.0.len() >= FRAME_BYTES {
                break;
            }
            for entry in family {
                out.fixed(entry.key.hash);
                out.fixed(entry.key.family);
                out.bytes(&entry.key.labels);
                entry.partial.encode(&mut out);
                entry.members.encode(&mut members);
            }
            count += family.len();
        }

        let taken = entries.split_off(..count)?;
        out.0.shrink_to_fit();

        Some(Self {
            partition,
            window,
            samples: taken.iter().map(|entry| entry.partial.samples()).sum(),
            bytes: out.0,
            members: lists.share(&members.0),
            annotations: annotations::encode(
                taken.iter().map(|entry| (entry.key.hash, &entry.key.annotation)),
            ),
        })
    }

    /// Removes the members of the combined partials, which then count even if they have other observers.
    pub(crate) fn unlist_members(&mut self) {
        if self.bytes.is_empty() {
            return;
        }

        let mut listed = Reader(&self.members);
        let mut unlisted = Writer::default();
        while let Some(members) = Members::decode(&mut listed) {
            match members {
                Members::Combined(_) => SentMembers::Combined(&[]).encode(&mut unlisted),
                Members::Isolated(member) => SentMembers::Isolated(member).encode(&mut unlisted),
            }
        }
        self.members = unlisted.0.into();
    }

    pub(crate) fn size(&self) -> usize {
        self.bytes.len() + self.members.len() + self.annotations.len()
    }
}

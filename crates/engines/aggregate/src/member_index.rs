//! Finds the observer of a series among the combined partials that an owner has accepted for one window.
//!
//! A hash table takes up to 39 bytes per series, and a cache miss for each insertion. Senders sort their
//! lists, so a long list is instead searched in the bytes of its frame, which equal frames
//! [share](crate::member::SharedLists).

use bytes::Bytes;
use hashbrown::HashMap;

use crate::member::{MEMBER_BYTES, Member, Observer};

/// Below this number of members, the bookkeeping of a list takes more memory than the hash table.
const MIN_SORTED_MEMBERS: usize = 16;

/// Encoded members, in strictly ascending order of their series.
#[derive(Clone)]
pub(crate) struct SortedMembers(Bytes);

impl SortedMembers {
    /// Refers to `list`, which is a part of `frame`. Returns `None` if the list is short, is not sorted, or
    /// has a series twice.
    pub(crate) fn new(list: &[u8], frame: &Bytes) -> Option<Self> {
        let members = Member::decode_all(list);
        let is_suitable = members.len() >= MIN_SORTED_MEMBERS
            && members.is_sorted_by(|first, second| first.series < second.series);

        is_suitable.then(|| Self(frame.slice_ref(list)))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Member> {
        Member::decode_all(&self.0)
    }

    fn observer_of(&self, series: u64) -> Option<Observer> {
        let (encoded, _) = self.0.as_chunks::<MEMBER_BYTES>();
        let position =
            encoded.binary_search_by_key(&series, |bytes| Member::from_bytes(bytes).series).ok()?;

        Some(Member::from_bytes(&encoded[position]).observer)
    }

    fn merge(&self, other: &Self) -> Self {
        let mut members: Vec<Member> = self.iter().chain(other.iter()).collect();

        // The stable sort merges two sorted runs in linear time.
        members.sort_by_key(|member| member.series);
        members.dedup_by_key(|member| member.series);

        let encoded: Vec<[u8; MEMBER_BYTES]> = members.iter().map(|member| member.to_bytes()).collect();
        Self(Bytes::copy_from_slice(encoded.as_flattened()))
    }
}

/// The members of the combined partials of one partition and window.
#[derive(Clone, Default)]
pub(crate) struct MemberIndex {
    /// By the hash of the group. Each list is more than twice as long as the next, so a lookup searches
    /// few lists however many nodes there are.
    sorted: HashMap<u64, Vec<SortedMembers>>,
    /// The other members, by the hash of the series.
    others: HashMap<u64, Observer>,
}

impl MemberIndex {
    /// Returns a function that finds the observer of a series in this group.
    pub(crate) fn observers_in(&self, group: u64) -> impl Fn(u64) -> Option<Observer> {
        let lists = self.sorted.get(&group).map_or(&[][..], Vec::as_slice);

        move |series| {
            let observer = self.others.get(&series).copied();
            observer.or_else(|| lists.iter().find_map(|list| list.observer_of(series)))
        }
    }

    /// Adds a member whose series has no other observer here.
    pub(crate) fn insert(&mut self, member: Member) {
        self.others.insert(member.series, member.observer);
    }

    /// Adds members of a group whose series have no other observers here.
    pub(crate) fn insert_sorted(&mut self, group: u64, mut members: SortedMembers) {
        let lists = self.sorted.entry(group).or_insert_with(|| Vec::with_capacity(1));

        while let Some(last) = lists.pop_if(|last| last.0.len() <= 2 * members.0.len()) {
            members = last.merge(&members);
        }
        lists.push(members);
    }

    /// Adds the members of a sibling rule.
    pub(crate) fn absorb(&mut self, sibling: Self) {
        self.others.extend(sibling.others);

        for (group, lists) in sibling.sorted {
            lists.into_iter().for_each(|list| self.insert_sorted(group, list));
        }
    }

    /// Iterates over all members. One can occur several times.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Member> {
        let others = self.others.iter().map(|(&series, &observer)| Member { series, observer });
        self.sorted.values().flatten().flat_map(SortedMembers::iter).chain(others)
    }
}

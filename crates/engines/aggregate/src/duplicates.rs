//! Makes each series count once in a partition, even if several targets or nodes have it.
//!
//! A combined partial cannot be taken apart, so it is omitted if one of its [members](crate::member) has
//! another observer. Of the isolated partials of a series, those of one observer count. That *holder* stays
//! the same for as long as it has samples, because the scrapes of two observers cover overlapping periods.

use std::collections::BTreeMap;

use hashbrown::HashMap;

use crate::codec::{Reader, Writer};
use crate::member::{Member, Members, Observer};
use crate::member_index::{MemberIndex, SortedMembers};
use crate::output::OutputGroups;
use crate::partial::Partial;
use crate::partition::ReceivedFrame;

/// A series with several observers.
#[derive(Clone, Copy)]
struct Duplicate {
    holder: Observer,
    /// The last window in which it had several.
    seen: i64,
}

/// A partial that awaits the end of its window.
#[derive(Clone)]
struct HeldPartial {
    group: u64,
    partial: Partial,
}

/// The members of one unwritten window.
#[derive(Clone, Default)]
struct Roster {
    /// The observer of each series in combined partials.
    combined: MemberIndex,
    /// The isolated partials by series and observer.
    isolated: HashMap<u64, BTreeMap<Observer, HeldPartial>>,
    /// The groups of which a partial was omitted or rejected.
    incomplete: Vec<u64>,
}

/// What becomes of a partial.
pub(crate) enum Screening {
    /// It counts.
    Accepted(Partial),
    /// It counts at the end of its window, or another one does.
    Held,
    /// It includes a duplicate. The value adds nothing, but keeps the total alive.
    Omitted(Partial),
}

/// The duplicates of one partition.
#[derive(Clone, Default)]
pub(crate) struct Duplicates {
    /// By window end.
    rosters: BTreeMap<i64, Roster>,
    /// By the hash of the series.
    known: HashMap<u64, Duplicate>,
}

impl Duplicates {
    /// Iterates over the series that senders must isolate.
    pub(crate) fn series(&self) -> impl Iterator<Item = u64> {
        self.known.keys().copied()
    }

    /// Records the members of a partial in a frame, which counts in the unwritten `window`.
    pub(crate) fn screen(
        &mut self,
        frame: &ReceivedFrame<'_>,
        window: i64,
        group: u64,
        members: Members<'_>,
        partial: Partial,
    ) -> Screening {
        let roster = self.rosters.entry(window).or_default();
        let encoded = match members {
            Members::Combined(encoded) => encoded,
            Members::Isolated(member) => {
                roster.hold(member, HeldPartial { group, partial });
                return Screening::Held;
            }
        };

        if let Some(sorted) = SortedMembers::new(encoded, &frame.members)
            && !roster.has_other_observer(group, &sorted, &self.known)
        {
            roster.combined.insert_sorted(group, sorted);
            return Screening::Accepted(partial);
        }

        let mut has_duplicate = false;
        for member in Member::decode_all(encoded) {
            let listed = roster.combined.observers_in(group)(member.series);

            if let Some(holder) = other_holder(member, listed, &self.known) {
                self.known.insert(member.series, Duplicate { holder, seen: window });
                has_duplicate = true;
            } else if listed.is_none() {
                roster.combined.insert(member);
            }
        }

        if has_duplicate {
            roster.incomplete.push(group);
            return Screening::Omitted(partial.without_increase());
        }
        Screening::Accepted(partial)
    }

    /// Records that groups lack samples in an unwritten window, even if they do not exist yet.
    pub(crate) fn record_incomplete(&mut self, window: i64, groups: impl IntoIterator<Item = u64>) {
        self.rosters.entry(window).or_default().incomplete.extend(groups);
    }

    /// Adds the isolated partials that count to the windows up to `end`, which are about to be written.
    pub(crate) fn resolve(&mut self, end: i64, output: &mut OutputGroups) {
        while let Some(entry) = self.rosters.first_entry().filter(|entry| *entry.key() <= end) {
            let (window, roster) = entry.remove_entry();

            for (series, candidates) in roster.isolated {
                let group = candidates.values().next().map(|held| held.group);
                let combined = group.and_then(|group| roster.combined.observers_in(group)(series));

                if let Some(held) = self.select(series, window, combined, candidates) {
                    output.merge(held.group, window, held.partial);
                }
            }
            for group in roster.incomplete {
                output.mark_incomplete(group, window);
            }
        }
    }

    /// Returns the isolated partial of a series that counts. `combined` has already counted, if it is set.
    fn select(
        &mut self,
        series: u64,
        window: i64,
        combined: Option<Observer>,
        mut candidates: BTreeMap<Observer, HeldPartial>,
    ) -> Option<HeldPartial> {
        let previous = self.known.get(&series).map(|known| known.holder);
        let preferred = candidates
            .iter()
            .min_by_key(|(observer, held)| (held.partial.samples() == 0, Some(**observer) != previous));
        let holder = combined.or(preferred.map(|(observer, _)| *observer))?;

        let selected = candidates.remove(&holder);
        if !candidates.is_empty() {
            self.known.insert(series, Duplicate { holder, seen: window });
        } else if let Some(known) = self.known.get_mut(&series) {
            known.holder = holder;
        }

        // The previous holder may have counted a part of this increase.
        let has_changed = previous.is_some_and(|previous| previous != holder);
        selected.map(|held| {
            if has_changed { HeldPartial { partial: held.partial.without_increase(), ..held } } else { held }
        })
    }

    /// Forgets the windows up to `written`, and the series that have had one observer since `cutoff`.
    pub(crate) fn expire(&mut self, written: i64, cutoff: i64) {
        self.rosters.retain(|window, _| *window > written);
        self.known.retain(|_, known| known.seen >= cutoff);
        self.known.shrink_to_fit();
    }

    /// Adds the state of a sibling rule. Both may have copies of the same entries, which count once.
    pub(crate) fn absorb(&mut self, sibling: Self) {
        self.known.extend(sibling.known);

        for (window, other) in sibling.rosters {
            let roster = self.rosters.entry(window).or_default();
            roster.combined.absorb(other.combined);
            roster.incomplete.extend(other.incomplete);

            for (series, candidates) in other.isolated {
                roster.isolated.entry(series).or_default().extend(candidates);
            }
        }
    }

    pub(crate) fn encode(&self, out: &mut Writer) {
        out.count(self.known.len());
        for (series, known) in &self.known {
            out.fixed(*series);
            known.holder.encode(out);
            out.time(known.seen);
        }

        out.count(self.rosters.len());
        for (window, roster) in &self.rosters {
            out.time(*window);
            roster.encode(out);
        }
    }

    pub(crate) fn decode(input: &mut Reader<'_>) -> Option<Self> {
        let mut decoded = Self::default();

        for _ in 0..input.count()? {
            let series = input.fixed()?;
            decoded.known.insert(series, Duplicate { holder: Observer::decode(input)?, seen: input.time()? });
        }
        for _ in 0..input.count()? {
            decoded.rosters.insert(input.time()?, Roster::decode(input)?);
        }
        Some(decoded)
    }
}

/// Returns the observer that counts instead of a member's own, if any. `listed` has its series in the window.
#[inline]
fn other_holder(
    member: Member,
    listed: Option<Observer>,
    known: &HashMap<u64, Duplicate>,
) -> Option<Observer> {
    let holder = known.get(&member.series).map(|known| known.holder);
    [holder, listed].into_iter().flatten().find(|other| *other != member.observer)
}

impl Roster {
    /// Whether another observer counts for any of these members of a group.
    fn has_other_observer(
        &self,
        group: u64,
        members: &SortedMembers,
        known: &HashMap<u64, Duplicate>,
    ) -> bool {
        let observer_of = self.combined.observers_in(group);
        members.iter().any(|member| other_holder(member, observer_of(member.series), known).is_some())
    }

    fn hold(&mut self, member: Member, new: HeldPartial) {
        let candidates = self.isolated.entry(member.series).or_default();
        candidates.entry(member.observer).and_modify(|held| held.partial.merge(&new.partial)).or_insert(new);
    }

    fn encode(&self, out: &mut Writer) {
        out.bytes(&Vec::from_iter(self.combined.iter().flat_map(Member::to_bytes)));

        out.count(self.isolated.values().map(BTreeMap::len).sum());
        for (series, candidates) in &self.isolated {
            for (observer, held) in candidates {
                out.fixed(*series);
                observer.encode(out);
                out.fixed(held.group);
                held.partial.encode(out);
            }
        }

        out.count(self.incomplete.len());
        self.incomplete.iter().for_each(|group| out.fixed(*group));
    }

    fn decode(input: &mut Reader<'_>) -> Option<Self> {
        let mut roster = Self::default();
        Member::decode_all(input.bytes()?).for_each(|member| roster.combined.insert(member));

        for _ in 0..input.count()? {
            let member = Member { series: input.fixed()?, observer: Observer::decode(input)? };
            roster.hold(member, HeldPartial { group: input.fixed()?, partial: Partial::decode(input)? });
        }
        for _ in 0..input.count()? {
            roster.incomplete.push(input.fixed()?);
        }
        Some(roster)
    }
}

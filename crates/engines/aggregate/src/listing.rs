//! Collects the members of a window's combined partials.
//!
//! A plan already has the hashes of its series, so the window refers to its rows instead of copying them.
//! The lists of the groups are built only when the window is encoded.

use std::sync::Arc;

use hashbrown::HashMap;

use crate::member::{Member, Observer};
use crate::plan::Row;

/// Identifies a plan by the address of its rows. [`ListedPlan`] keeps them, so the address is not reused.
#[derive(PartialEq, Eq, Hash)]
struct PlanId(usize);

struct ListedPlan {
    rows: Arc<[Row]>,
    observer: Observer,
    /// The sorted positions in `rows` of the series that have added nothing to a combined partial.
    absent: Vec<u16>,
}

/// A member of a group's combined partial.
#[derive(Clone, Copy)]
struct ListedSeries {
    series: u64,
    observer: Observer,
    group: u32,
}

/// The members of one open window. A member can be listed several times.
#[derive(Default)]
pub(crate) struct Listing {
    plans: HashMap<PlanId, ListedPlan>,
    /// Pushed series, and series that have only the share of a missed scrape in this window.
    others: Vec<ListedSeries>,
}

impl Listing {
    /// Lists the rows of a plan that have added to their combined partials in a scrape.
    pub(crate) fn add_plan(
        &mut self,
        rows: &Arc<[Row]>,
        observer: Observer,
        has_added: impl Fn(&Row) -> bool,
    ) {
        let is_absent = |position: &u16| !has_added(&rows[usize::from(*position)]);

        self.plans
            .entry(PlanId(rows.as_ptr().addr()))
            .and_modify(|listed| listed.absent.retain(is_absent))
            .or_insert_with(|| {
                let absent = (0..rows.len() as u16).filter(is_absent).collect();
                ListedPlan { rows: rows.clone(), observer, absent }
            });
    }

    /// Lists one member of a group.
    pub(crate) fn add(&mut self, group: u32, Member { series, observer }: Member) {
        self.others.push(ListedSeries { series, observer, group });
    }

    /// Removes the members of the groups whose entry in `is_kept` is false.
    pub(crate) fn retain(&mut self, is_kept: &[bool]) {
        let others = self.iter().filter(|listed| is_kept[listed.group as usize]).collect();
        *self = Self { others, ..Self::default() };
    }

    /// Returns the members of each group. All group numbers must be less than `groups`.
    pub(crate) fn by_group(&self, groups: usize) -> MembersByGroup {
        let mut counts = vec![0; groups];
        self.iter().for_each(|listed| counts[listed.group as usize] += 1);

        // Each cursor starts at the first position of its group, and so stops at the end of the group.
        let mut cursors = counts;
        let mut total = 0;
        for cursor in &mut cursors {
            total += std::mem::replace(cursor, total);
        }

        let mut members = vec![Member::default(); total];
        self.iter().for_each(|ListedSeries { series, observer, group }| {
            let cursor = &mut cursors[group as usize];
            members[*cursor] = Member { series, observer };
            *cursor += 1;
        });

        let mut start = 0;
        for end in &cursors {
            members[start..*end].sort_unstable_by_key(|member| member.sort_key());
            start = *end;
        }
        MembersByGroup { members, ends: cursors }
    }

    fn iter(&self) -> impl Iterator<Item = ListedSeries> {
        self.plans.values().flat_map(ListedPlan::iter).chain(self.others.iter().copied())
    }
}

impl ListedPlan {
    fn iter(&self) -> impl Iterator<Item = ListedSeries> {
        let rows = (0..).zip(&*self.rows);
        let present = rows.filter(|(position, _)| self.absent.binary_search(position).is_err());

        present.map(|(_, row)| ListedSeries { series: row.hash, observer: self.observer, group: row.group })
    }
}

/// The result of [`Listing::by_group`].
pub(crate) struct MembersByGroup {
    members: Vec<Member>,
    /// Where each group ends in `members`.
    ends: Vec<usize>,
}

impl MembersByGroup {
    /// Returns the sorted members of a group.
    pub(crate) fn of(&self, group: u32) -> &[Member] {
        let group = group as usize;
        let start = group.checked_sub(1).map_or(0, |previous| self.ends[previous]);

        &self.members[start..self.ends[group]]
    }
}

//! Adds up dead letters by tenant, source and reason, in bounded memory.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use super::letter::{Note, OTHER, Recovery, is_same_reason, is_within_retry_period};

/// Beyond this many groups, further sources are added up by reason. More would not fit on a screen.
const MAX_SOURCE_GROUPS: usize = 50;
/// Beyond this many, further reasons are added up too.
const MAX_GROUPS: usize = 64;

/// The dead letters of one source that were rejected for the same reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DeadLetterGroup {
    /// The tenant that is stored with the data.
    pub tenant: Option<String>,
    /// The target, stream or service. Empty if it is unknown.
    pub source: String,
    /// The status of the responses, or zero if there was none.
    pub status: u16,
    /// The error of one of the responses.
    pub reason: String,
    /// The number of samples, log entries, OTLP items or profiles.
    pub items: u64,
    /// The time of the last rejection, in milliseconds since the epoch.
    pub last_rejected_ms: i64,
    /// Whether the endpoint retries them by itself for an hour after their rejection.
    #[serde(default)]
    pub has_automatic_retries: bool,
}

/// Amounts of dead letters by source and reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetterSummary(Vec<DeadLetterGroup>);

impl DeadLetterSummary {
    /// Returns the groups.
    #[must_use]
    pub fn groups(&self) -> &[DeadLetterGroup] {
        &self.0
    }

    /// Returns the number of all items.
    #[must_use]
    pub fn items(&self) -> u64 {
        self.0.iter().map(|group| group.items).sum()
    }

    /// Returns the number of items in the groups that the endpoint still retries by itself.
    #[must_use]
    pub fn items_in_retry(&self) -> u64 {
        let is_retried = |group: &&DeadLetterGroup| {
            group.has_automatic_retries && is_within_retry_period(group.last_rejected_ms)
        };

        self.0.iter().filter(is_retried).map(|group| group.items).sum()
    }

    /// Adds up summaries. The largest groups come first.
    pub fn merged<'a>(summaries: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut groups: Vec<_> = summaries.into_iter().flat_map(|summary| &summary.0).collect();
        groups.retain(|group| group.items > 0);
        groups.sort_by_key(|group| Reverse(group.items));

        let mut merged = Self::default();
        groups.into_iter().for_each(|group| merged.add_group(group));
        merged.0.sort_by_key(|group| Reverse(group.items));
        merged
    }

    /// Returns the time of the last rejection.
    pub(super) fn last_rejected_ms(&self) -> Option<i64> {
        self.0.iter().map(|group| group.last_rejected_ms).max()
    }

    /// Adds a letter.
    pub(crate) fn add(&mut self, note: &Note) {
        groups_of(note).for_each(|group| self.add_group(&group));
    }

    /// Removes a letter that was added. Empty groups remain, so that every letter maps to the same group as
    /// it did then.
    pub(super) fn remove(&mut self, note: &Note) {
        for group in groups_of(note) {
            let total = self.total_for(&group);
            total.items = total.items.saturating_sub(group.items);
        }
    }

    fn add_group(&mut self, group: &DeadLetterGroup) {
        let total = self.total_for(group);
        total.items += group.items;
        total.last_rejected_ms = total.last_rejected_ms.max(group.last_rejected_ms);
    }

    /// Returns the most specific group for `group` that exists or can still be created.
    fn total_for(&mut self, group: &DeadLetterGroup) -> &mut DeadLetterGroup {
        let any_source = || DeadLetterGroup { tenant: None, source: OTHER.to_owned(), ..group.clone() };
        let any_reason = || DeadLetterGroup { status: 0, reason: OTHER.to_owned(), ..any_source() };

        let index = self
            .find_or_create(group, MAX_SOURCE_GROUPS)
            .or_else(|| self.find_or_create(&any_source(), MAX_GROUPS - 1))
            .or_else(|| self.find_or_create(&any_reason(), usize::MAX));
        &mut self.0[index.unwrap_or_default()] // the last step has no limit
    }

    fn find_or_create(&mut self, group: &DeadLetterGroup, max_groups: usize) -> Option<usize> {
        let existing = self.0.iter().position(|other| other.has_same_cause(group));
        if existing.is_some() || self.0.len() >= max_groups {
            return existing;
        }

        self.0.push(DeadLetterGroup { items: 0, ..group.clone() });
        Some(self.0.len() - 1)
    }
}

impl DeadLetterGroup {
    fn has_same_cause(&self, other: &Self) -> bool {
        (&self.source, &self.tenant, self.status) == (&other.source, &other.tenant, other.status)
            && is_same_reason(&self.reason, &other.reason)
    }
}

fn groups_of(note: &Note) -> impl Iterator<Item = DeadLetterGroup> {
    note.sources.iter().map(|(source, rows)| DeadLetterGroup {
        tenant: note.tenant.clone(),
        source: source.clone(),
        status: note.status,
        reason: note.reason.clone(),
        items: *rows,
        last_rejected_ms: note.time,
        has_automatic_retries: note.recovery == Recovery::Automatic,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn note(source: &str, reason: &str, rows: u64) -> Note {
        Note { reason: reason.to_owned(), sources: [(source.to_owned(), rows)].into(), ..Note::default() }
    }

    #[test]
    fn reasons_that_differ_only_in_their_item_form_one_group() {
        let mut summary = DeadLetterSummary::default();
        summary.add(&note("a", "label too long: 2049 bytes in http_requests{path=\"/x\"}", 1));
        summary.add(&note("a", "label too long: 3000 bytes in rpc_calls{path=\"/y\"}", 2));
        summary.add(&note("a", "series limit reached", 3));
        summary.add(&note("a", "series limit reached\nseries limit reached", 1));
        summary.add(&note("b", "series limit reached", 8));

        assert_eq!(Vec::from_iter(summary.groups().iter().map(|group| group.items)), [3, 4, 8]);
    }

    #[test]
    fn only_recent_letters_of_a_comparison_are_in_retry() {
        let mut summary = DeadLetterSummary::default();
        summary.add(&Note {
            time: i64::MAX,
            recovery: Recovery::Automatic,
            ..note("recent", "status 500", 1)
        });
        summary.add(&Note { time: 0, recovery: Recovery::Automatic, ..note("old", "status 500", 2) });
        summary.add(&Note { time: i64::MAX, ..note("invalid", "label too long", 4) });

        assert_eq!(summary.items_in_retry(), 1);
    }

    proptest! {
        #[test]
        fn groups_are_bounded_and_account_for_every_item(
            letters in prop::collection::vec(("[a-j]", "[a-z]", 1..100_u64), 0..200),
        ) {
            let notes = Vec::from_iter(letters.iter().map(|(source, reason, rows)| note(source, reason, *rows)));
            let mut summary = DeadLetterSummary::default();
            notes.iter().for_each(|note| summary.add(note));

            prop_assert!(summary.groups().len() <= MAX_GROUPS);
            prop_assert_eq!(summary.items(), notes.iter().map(Note::rows).sum::<u64>());

            notes.iter().for_each(|note| summary.remove(note));
            prop_assert_eq!(summary.items(), 0);
        }
    }
}

//! Chooses the targets that a job keeps if not all fit into memory.

use std::collections::HashSet;

use model::labels::hash_pairs;
use model::{LabelsList, LazyLabels, ListCache};

/// The part of a list that a job scrapes. Known targets take precedence, so that new ones do not interrupt
/// their series. The others are taken from the start of the list, which is the same on all nodes.
#[derive(Default)]
pub(super) struct AdmittedTargets {
    list: LabelsList,
    /// `None` while all targets fit.
    shortage: Option<Shortage>,
}

/// A hash of the labels of a target without its metadata, which changes with the state of a pod.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Identity(u64);

struct Shortage {
    /// Those of the whole list.
    identities: ListCache<Identity>,
    admitted: HashSet<Identity>,
    /// The number of label sets that may be in memory, including leaving ones.
    ceiling: usize,
}

/// The numbers of label sets that limit a selection.
#[derive(Clone, Copy)]
pub(super) struct Quota {
    /// How many fit into memory.
    pub capacity: usize,
    /// How many earlier selections have removed, and are still in memory until their series end.
    pub leaving: usize,
}

impl AdmittedTargets {
    /// Returns the members of `wanted` that fit, in their order. During a shortage, a new target replaces a
    /// deleted one only once that has left the memory. Otherwise churn could double the usage.
    pub(super) fn select(&mut self, wanted: &LabelsList, quota: Quota) -> LabelsList {
        if self.shortage.is_some() || quota.capacity < wanted.len() {
            let shortage = self.shortage.get_or_insert_with(|| Shortage::new(&self.list));
            let selected = shortage.select(wanted, self.list.len(), quota);

            if selected.len() < wanted.len() {
                self.list = self.list.with_members(&selected);
                return self.list.clone();
            }
        }

        *self = Self { list: wanted.clone(), shortage: None };
        self.list.clone()
    }
}

impl Identity {
    fn of(member: &LazyLabels) -> Self {
        let labels = member.to_builder();
        Self(hash_pairs(labels.iter().filter(|(name, _)| !name.starts_with("__meta_"))))
    }
}

impl Shortage {
    fn new(admitted: &LabelsList) -> Self {
        let mut identities = ListCache::default();
        identities.update(admitted, |member| Some(Identity::of(member)));

        Self { admitted: identities.iter().copied().collect(), identities, ceiling: 0 }
    }

    fn select(&mut self, wanted: &LabelsList, previous_len: usize, quota: Quota) -> Vec<LazyLabels> {
        self.identities.update(wanted, |member| Some(Identity::of(member)));

        let known = std::mem::take(&mut self.admitted);
        let known_count = self.identities.iter().filter(|identity| known.contains(*identity)).count();
        let count = quota.capacity.min(wanted.len());
        let mut known_quota = known_count.min(count);

        // The capacity follows the usage, which leaving targets raise. They must not count twice.
        let ceiling = self.ceiling.max(quota.capacity).max(previous_len);
        let occupied = previous_len.max(known_quota) + quota.leaving;
        let mut new_quota = (count - known_quota).min(ceiling.saturating_sub(occupied));
        self.ceiling = if known_quota + new_quota < count { ceiling } else { 0 };

        let mut selected = Vec::with_capacity(count);
        for (member, identity) in wanted.members().zip(self.identities.iter()) {
            let quota = if known.contains(identity) { &mut known_quota } else { &mut new_quota };
            if *quota > 0 {
                *quota -= 1;
                self.admitted.insert(*identity);
                selected.push(member.clone());
            }
        }
        selected
    }
}

#[cfg(test)]
mod tests {
    use model::Labels;

    use super::*;

    fn select(admitted: &mut AdmittedTargets, names: &str, capacity: usize, leaving: usize) -> String {
        let target =
            |name: char| Labels::from_iter([("name", name.to_string()), ("__meta_all", names.to_owned())]);
        let selected = admitted.select(&names.chars().map(target).collect(), Quota { capacity, leaving });

        selected.iter_retained().filter_map(|labels| labels.get("name")).collect()
    }

    #[test]
    fn new_targets_only_replace_deleted_ones_that_have_left() {
        let admitted = &mut AdmittedTargets::default();

        assert_eq!(select(admitted, "xyz", 3, 0), "xyz");
        assert_eq!(select(admitted, "bcxyz", 3, 0), "xyz");
        assert_eq!(select(admitted, "bcxz", 3, 0), "xz");
        assert_eq!(select(admitted, "bcxz", 3, 1), "xz");
        assert_eq!(select(admitted, "bcxz", 3, 0), "bxz");
        assert_eq!(select(admitted, "abcxz", 2, 0), "bx");
        assert_eq!(select(admitted, "abcxz", 5, 0), "abcxz");
    }

    #[test]
    fn targets_after_a_spike_start_as_the_deleted_ones_leave() {
        let admitted = &mut AdmittedTargets::default();
        assert_eq!(select(admitted, "abcdxy", 4, 0), "abcd");

        assert_eq!(select(admitted, "xy", 4, 0), "");
        assert_eq!(select(admitted, "xy", 2, 3), "x");
        assert_eq!(select(admitted, "xy", 2, 2), "xy");
    }

    #[test]
    fn rollout_without_a_shortage_does_not_wait() {
        let admitted = &mut AdmittedTargets::default();
        select(admitted, "ab", 2, 0);

        assert_eq!(select(admitted, "cd", 2, 2), "cd");
    }
}

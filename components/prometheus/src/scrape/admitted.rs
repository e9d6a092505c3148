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
}

impl AdmittedTargets {
    /// Returns at most `count` members of `wanted`, in their order.
    pub(super) fn select(&mut self, wanted: &LabelsList, count: usize) -> LabelsList {
        if count >= wanted.len() {
            *self = Self { list: wanted.clone(), shortage: None };
        } else {
            let shortage = self.shortage.get_or_insert_with(|| Shortage::new(&self.list));
            self.list = self.list.with_members(&shortage.select(wanted, count));
        }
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

        Self { admitted: identities.iter().copied().collect(), identities }
    }

    fn select(&mut self, wanted: &LabelsList, count: usize) -> Vec<LazyLabels> {
        self.identities.update(wanted, |member| Some(Identity::of(member)));

        let known = std::mem::take(&mut self.admitted);
        let known_count = self.identities.iter().filter(|identity| known.contains(*identity)).count();
        let mut known_quota = known_count.min(count);
        let mut new_quota = count - known_quota;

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

    #[test]
    fn new_targets_only_replace_deleted_ones() {
        let mut admitted = AdmittedTargets::default();
        let mut select = |names: &str, count| {
            let target = |name: char| {
                Labels::from_iter([("name", name.to_string()), ("__meta_all", names.to_owned())])
            };
            let selected = admitted.select(&names.chars().map(target).collect(), count);

            selected.iter_retained().filter_map(|labels| labels.get("name")).collect::<String>()
        };

        assert_eq!(select("xyz", 3), "xyz");
        assert_eq!(select("bcxyz", 3), "xyz");
        assert_eq!(select("bcxz", 3), "bxz");
        assert_eq!(select("abcxz", 2), "bx");
        assert_eq!(select("abcxz", 5), "abcxz");
    }
}

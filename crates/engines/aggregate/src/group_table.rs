//! The groups that the series on this node belong to, numbered so that a sample needs no hash lookup.

use std::sync::Arc;

use hashbrown::HashMap;
use model::SeriesRef;
use model::labels::{METRIC_NAME, hash_pairs};

use crate::codec::encode_labels;
use crate::rule::Rule;
use crate::stats::Problem;

/// The identity of a group.
pub(crate) struct GroupKey {
    /// The stable hash of the labels.
    pub(crate) hash: u64,
    /// A hash that the groups of a classic histogram share. It selects the partition.
    pub(crate) family: u64,
    /// The encoded labels, with the metric name of the input.
    pub(crate) labels: Arc<[u8]>,
}

/// Decides whether new groups are created.
#[derive(Clone, Copy)]
pub(crate) struct Admission {
    max_groups: usize,
    has_memory: bool,
    last_family: Option<u64>,
}

impl Admission {
    pub(crate) fn new(max_groups: usize, has_memory: bool) -> Self {
        Self { max_groups, has_memory, last_family: None }
    }

    /// Checks whether a group can be added to `groups` existing ones. The consecutive groups of a classic
    /// histogram are admitted together, even if that exceeds the limit.
    pub(crate) fn admit(&mut self, family: u64, groups: usize) -> Result<(), Problem> {
        if self.last_family != Some(family) {
            if groups >= self.max_groups {
                return Err(Problem::GroupLimit);
            }
            if !self.has_memory {
                return Err(Problem::Memory);
            }
        }
        self.last_family = Some(family);
        Ok(())
    }
}

#[derive(Default)]
pub(crate) struct GroupTable {
    groups: Vec<Option<GroupKey>>,
    by_hash: HashMap<u64, u32>,
    free: Vec<u32>,
}

impl GroupTable {
    /// The number of groups.
    pub(crate) fn count(&self) -> usize {
        self.by_hash.len()
    }

    /// The exclusive upper bound of the group numbers.
    pub(crate) fn capacity(&self) -> usize {
        self.groups.len()
    }

    pub(crate) fn contains(&self, hash: u64) -> bool {
        self.by_hash.contains_key(&hash)
    }

    pub(crate) fn get(&self, number: usize) -> Option<&GroupKey> {
        self.groups.get(number)?.as_ref()
    }

    /// Returns the number of a series' group, which is created if necessary. `is_taken` returns whether
    /// another rule writes the group with a given hash.
    pub(crate) fn resolve(
        &mut self,
        rule: &Rule,
        series: SeriesRef<'_>,
        admission: &mut Admission,
        is_taken: &dyn Fn(u64) -> bool,
    ) -> Result<u32, Problem> {
        let labels = || series.iter().filter(|(name, _)| rule.keeps_label(name));
        let hash = hash_pairs(labels());
        if let Some(number) = self.by_hash.get(&hash) {
            return Ok(*number);
        }
        if is_taken(hash) {
            return Err(Problem::Conflict);
        }
        let family = hash_pairs(
            labels()
                .filter(|(name, _)| *name != "le")
                .map(|(name, value)| (name, if name == METRIC_NAME { family_name(value) } else { value })),
        );
        admission.admit(family, self.count())?;
        let number = self.free.pop().unwrap_or_else(|| {
            self.groups.push(None);
            self.groups.len() as u32 - 1
        });
        self.groups[number as usize] =
            Some(GroupKey { hash, family, labels: encode_labels(labels()).into() });
        self.by_hash.insert(hash, number);
        Ok(number)
    }

    /// Removes the groups whose entry in `is_used` is false.
    pub(crate) fn retain(&mut self, is_used: &[bool]) {
        for (number, (group, is_used)) in self.groups.iter_mut().zip(is_used).enumerate() {
            if let Some(key) = group.take_if(|_| !is_used) {
                self.by_hash.remove(&key.hash);
                self.free.push(number as u32);
            }
        }
    }
}

fn family_name(name: &str) -> &str {
    ["_bucket", "_sum", "_count"].into_iter().find_map(|suffix| name.strip_suffix(suffix)).unwrap_or(name)
}

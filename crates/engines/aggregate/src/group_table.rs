//! The groups that the series on this node belong to, numbered so that a sample needs no hash lookup.

use std::sync::Arc;

use hashbrown::HashMap;
use model::labels::{METRIC_NAME, hash_pairs};
use model::{Batch, Exemplar, LabelsBuilder, SeriesRef};

use crate::PARTITIONS;
use crate::admission::{GroupLimiter, group_bytes};
use crate::annotations::Annotation;
use crate::codec::encode_labels;
use crate::input::Input;
use crate::stats::Problem;

/// Distinguishes a total from an input with the same name and labels. Otherwise the raw counter would
/// continue the total when its rule is removed, and `rate()` would read their difference as an increase.
const DISTINGUISHING_LABEL: &str = "aggregated";

/// The identity of a group.
pub(crate) struct GroupKey {
    /// The stable hash of the labels.
    pub(crate) hash: u64,
    /// A hash that the groups of a classic histogram share. It selects the partition.
    pub(crate) family: u64,
    /// The encoded labels, with the metric name of the input. The hashes ignore [`DISTINGUISHING_LABEL`].
    pub(crate) labels: Arc<[u8]>,
    pub(crate) annotation: Annotation,
}

impl GroupKey {
    /// Returns the index of the group's partition.
    pub(crate) fn partition(&self) -> usize {
        partition_of(self.family)
    }
}

#[derive(Default)]
pub(crate) struct GroupTable {
    groups: Vec<Option<GroupKey>>,
    by_hash: HashMap<u64, u32>,
    free: Vec<u32>,
    /// The sum of [`group_bytes`].
    pub(crate) bytes: usize,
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

    pub(crate) fn get_mut(&mut self, number: u32) -> Option<&mut GroupKey> {
        self.groups.get_mut(number as usize)?.as_mut()
    }

    /// Gives a group the last exemplar of a row, if that has any.
    pub(crate) fn keep_exemplar(&mut self, number: u32, batch: &Batch, row: usize) {
        let last = batch.details.as_deref().and_then(|details| details.exemplars(row as u32).last());

        if let Some(((_, exemplar), group)) = last.zip(self.get_mut(number)) {
            let timestamp = exemplar.timestamp.or(Some(batch.timestamp_of(row)));
            group.annotation.exemplar = Some(Box::new(Exemplar { timestamp, ..exemplar.clone() }));
        }
    }

    /// Returns the number of a series' group, which is created if necessary.
    pub(crate) fn resolve(
        &mut self,
        input: &Input<'_>,
        series: SeriesRef<'_>,
        admission: &mut GroupLimiter<'_>,
    ) -> Result<u32, Problem> {
        if input.rule.is_shadowed(series) {
            return Err(Problem::Conflict);
        }

        let labels = || series.iter().filter(|(name, _)| input.keeps_label(name));
        let hash = group_hash(input, series);
        let distinguished = input.has_identity_of_total(series).then(|| distinguish(labels()));

        if let Some(&number) = self.by_hash.get(&hash) {
            if let Some((labels, group)) = distinguished.zip(self.groups[number as usize].as_mut()) {
                self.bytes = self.bytes + group_bytes(&labels) - group_bytes(&group.labels);
                group.labels = labels.into();
            }
            if let Some((metadata, group)) = series.metadata().zip(self.get_mut(number)) {
                group.annotation.metadata = Some(metadata.clone());
            }
            return Ok(number);
        }

        if (input.is_taken)(hash) {
            return Err(Problem::Conflict);
        }
        let family = family_hash(input, series);
        let labels = distinguished.unwrap_or_else(|| encode_labels(labels()));
        admission.admit(family, &labels, self.count())?;
        self.bytes += group_bytes(&labels);

        let annotation = Annotation { metadata: series.metadata().cloned(), exemplar: None };
        let number = self.free.pop().unwrap_or_else(|| {
            self.groups.push(None);
            self.groups.len() as u32 - 1
        });
        self.groups[number as usize] = Some(GroupKey { hash, family, labels: labels.into(), annotation });
        self.by_hash.insert(hash, number);
        Ok(number)
    }

    /// Removes the groups whose entry in `is_used` is false.
    pub(crate) fn retain(&mut self, is_used: &[bool]) {
        for (number, (group, is_used)) in self.groups.iter_mut().zip(is_used).enumerate() {
            if let Some(key) = group.take_if(|_| !is_used) {
                self.by_hash.remove(&key.hash);
                self.bytes -= group_bytes(&key.labels);
                self.free.push(number as u32);
            }
        }
    }
}

/// Returns the [`GroupKey::hash`] of a series' group.
pub(crate) fn group_hash(input: &Input<'_>, series: SeriesRef<'_>) -> u64 {
    hash_pairs(series.iter().filter(|(name, _)| input.keeps_label(name)))
}

/// Returns the [`GroupKey::family`] of a series' group.
pub(crate) fn family_hash(input: &Input<'_>, series: SeriesRef<'_>) -> u64 {
    let labels = series.iter().filter(|(name, _)| input.keeps_label(name) && *name != "le");
    hash_pairs(
        labels.map(|(name, value)| (name, if name == METRIC_NAME { family_name(value) } else { value })),
    )
}

/// Returns the index of the partition of a family.
pub(crate) fn partition_of(family: u64) -> usize {
    (family % PARTITIONS as u64) as usize
}

/// Encodes the labels together with [`DISTINGUISHING_LABEL`].
fn distinguish<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
    let mut labels: LabelsBuilder = labels.collect();

    // The input may itself be such a total.
    let value = labels.get(DISTINGUISHING_LABEL).map_or("total".to_owned(), |own| format!("{own}_total"));
    labels.set(DISTINGUISHING_LABEL, &value);
    encode_labels(labels.iter())
}

fn family_name(name: &str) -> &str {
    ["_bucket", "_sum", "_count"].into_iter().find_map(|suffix| name.strip_suffix(suffix)).unwrap_or(name)
}

//! The labels of a row: those of its stream, plus the changes that stages have made. The common operations do
//! not visit the stream's other labels, because a pod can have dozens that no stage reads.

use std::borrow::Cow;
use std::hash::BuildHasher as _;
use std::sync::{Arc, LazyLock, OnceLock};

use hashbrown::DefaultHashBuilder;
use model::key_index::has_key;
use model::{Labels, LabelsBuilder};

use super::row::{Text, is_same_name};

/// The sorted names that a `stage.label_keep` lists.
#[derive(Clone)]
pub(super) struct KeptNames(Arc<[String]>);

/// Identifies a [`KeptNames`] and its clones for as long as their stage exists.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct KeptNamesId(usize);

impl KeptNames {
    pub fn new(names: &[String]) -> Self {
        let mut names = names.to_vec();
        names.sort_unstable();
        names.dedup();
        Self(names.into())
    }

    fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|kept_name| kept_name == name)
    }
}

/// A row's original labels and the changes to them.
#[derive(Clone)]
pub(super) struct RowLabels<'a> {
    pub base: Cow<'a, Labels>,
    /// The [`RowLabels::stream_key`] of `base`, which the rows of one stream in a batch share.
    pub base_key: Option<&'a OnceLock<u64>>,
    /// If set, the other labels of `base` are removed.
    kept: Option<Cow<'a, KeptNames>>,
    /// An empty value removes a label.
    pub changes: Vec<(Text<'a>, Text<'a>)>,
}

impl<'a> RowLabels<'a> {
    pub fn new(base: &'a Labels) -> Self {
        Self { base: Cow::Borrowed(base), base_key: None, kept: None, changes: Vec::new() }
    }

    /// Like [`RowLabels::new`], but keeps the buffer.
    #[inline]
    pub fn reset(&mut self, base: &'a Labels) {
        self.base = Cow::Borrowed(base);
        self.base_key = None;
        self.kept = None;
        self.changes.clear();
    }

    /// Moves the changes to a new value.
    pub fn take(&mut self) -> Self {
        Self {
            base: self.base.clone(),
            base_key: self.base_key,
            kept: self.kept.take(),
            changes: std::mem::take(&mut self.changes),
        }
    }

    /// Detaches the labels from their batch.
    pub fn into_owned(self) -> RowLabels<'static> {
        let owned = |text: Text<'_>| -> Text<'static> { text.into_owned().into() };
        RowLabels {
            base: Cow::Owned(self.base.into_owned()),
            base_key: None,
            kept: self.kept.map(|kept| Cow::Owned(kept.into_owned())),
            changes: self.changes.into_iter().map(|(name, value)| (owned(name), owned(value))).collect(),
        }
    }

    /// A cheap equality check, which may return false for equal label sets.
    pub fn is_identical(&self, other: &Self) -> bool {
        std::ptr::eq(&*self.base, &*other.base)
            && self.kept_id() == other.kept_id()
            && self.changes.len() == other.changes.len()
            && self
                .changes
                .iter()
                .zip(&other.changes)
                .all(|(a, b)| is_same_name(&a.0, &b.0) && is_same_name(&a.1, &b.1))
    }

    /// Identifies the names that the original labels are limited to, if any.
    pub fn kept_id(&self) -> Option<KeptNamesId> {
        self.kept.as_ref().map(|kept| KeptNamesId(kept.0.as_ptr().addr()))
    }

    /// Returns the value that a label had before the first stage.
    pub fn original(&self, name: &str) -> Option<Text<'a>> {
        match &self.base {
            Cow::Borrowed(labels) => labels.get(name).map(Cow::Borrowed),
            Cow::Owned(labels) => labels.get(name).map(|value| value.to_owned().into()),
        }
    }

    /// Returns the labels as they were before the first stage.
    pub fn originals(&self) -> Vec<(Text<'a>, Text<'a>)> {
        match &self.base {
            Cow::Borrowed(labels) => labels.iter().map(|(name, value)| (name.into(), value.into())).collect(),
            Cow::Owned(labels) => {
                labels.iter().map(|(name, value)| (name.to_owned().into(), value.to_owned().into())).collect()
            }
        }
    }

    fn is_kept(&self, name: &str) -> bool {
        self.kept.as_ref().is_none_or(|kept| kept.contains(name))
    }

    /// Returns the current value of a label.
    pub fn get(&self, name: &str) -> Option<Text<'a>> {
        match self.changes.iter().find(|(existing, _)| is_same_name(existing, name)) {
            Some((_, value)) => Some(value.clone()).filter(|value| !value.is_empty()),
            None if self.is_kept(name) => self.original(name),
            None => None,
        }
    }

    #[inline]
    pub fn set(&mut self, name: impl Into<Text<'a>>, value: impl Into<Text<'a>>) {
        let (name, value) = (name.into(), value.into());
        match self.changes.iter_mut().find(|(existing, _)| is_same_name(existing, &name)) {
            Some((_, existing)) => *existing = value,
            None => self.changes.push((name, value)),
        }
    }

    pub fn remove(&mut self, name: impl Into<Text<'a>>) {
        let name = name.into();
        if self.get(&name).is_some() {
            self.set(name, "");
        }
    }

    /// Removes all labels except `names`.
    pub fn keep_only(&mut self, names: &'a KeptNames) {
        if self.kept.is_some() {
            return self.retain(|name| names.contains(name));
        }

        self.clear_changes_except(|name| names.contains(name));
        self.kept = Some(Cow::Borrowed(names));
    }

    /// Removes the labels for which `keep` returns false.
    pub fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        let unchanged = self.unchanged();
        self.clear_changes_except(&keep);

        let removed = unchanged.into_iter().filter(|(name, _)| !keep(name));
        self.changes.extend(removed.map(|(name, _)| (name, Text::Borrowed(""))));
    }

    fn clear_changes_except(&mut self, keep: impl Fn(&str) -> bool) {
        for (_, value) in self.changes.iter_mut().filter(|(name, _)| !keep(name)) {
            *value = Text::Borrowed("");
        }
    }

    /// Returns the original labels that are kept and that no change overrides, in name order.
    fn unchanged(&self) -> Vec<(Text<'a>, Text<'a>)> {
        let mut unchanged = match &self.kept {
            None => self.originals(),
            Some(Cow::Borrowed(kept)) => {
                let kept: &'a KeptNames = kept;
                self.originals_named(kept.0.iter().map(|name| Text::Borrowed(name.as_str())))
            }
            Some(Cow::Owned(kept)) => self.originals_named(kept.0.iter().cloned().map(Text::Owned)),
        };

        let is_changed = has_key(self.changes.as_slice());
        unchanged.retain(|(name, _)| !is_changed(name));
        unchanged
    }

    fn originals_named(&self, names: impl Iterator<Item = Text<'a>>) -> Vec<(Text<'a>, Text<'a>)> {
        names.filter_map(|name| self.original(&name).map(|value| (name, value))).collect()
    }

    /// Returns all current labels.
    pub fn all(&self) -> Vec<(Text<'a>, Text<'a>)> {
        let mut all = self.unchanged();
        all.extend(self.changes.iter().filter(|(_, value)| !value.is_empty()).cloned());
        all
    }

    /// Builds the label set with the changes applied.
    pub fn build(&self) -> Labels {
        let (mut labels, pairs) = match self.kept {
            None => (self.base.to_builder(), Cow::Borrowed(self.changes.as_slice())),
            Some(_) => (LabelsBuilder::default(), Cow::Owned(self.all())),
        };
        for (name, value) in pairs.iter() {
            labels.set(name, value);
        }
        labels.build()
    }

    /// Hashes the current labels. Equal label sets have the same key, whichever changes produced them.
    pub fn stream_key(&self) -> u64 {
        // The key is a sum over the labels, so a change only exchanges one term.
        let original_term = |name: &str| key_term(name, self.base.get(name).unwrap_or_default());
        let sum_base =
            || self.base.iter().map(|(name, value)| key_term(name, value)).fold(0, u64::wrapping_add);

        let mut key = match (&self.kept, self.base_key) {
            (Some(kept), _) => kept.0.iter().map(|name| original_term(name)).fold(0, u64::wrapping_add),
            (None, Some(base_key)) => *base_key.get_or_init(sum_base),
            (None, None) => sum_base(),
        };

        for (name, value) in &self.changes {
            if self.is_kept(name) {
                key = key.wrapping_sub(original_term(name));
            }
            key = key.wrapping_add(key_term(name, value));
        }
        key
    }
}

/// Returns what a label adds to a stream key. An empty value means that the label is absent.
fn key_term(name: &str, value: &str) -> u64 {
    static HASHER: LazyLock<DefaultHashBuilder> = LazyLock::new(DefaultHashBuilder::default);

    if value.is_empty() { 0 } else { HASHER.hash_one((name, value)) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use model::Receipt;
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;
    use crate::row::Row;

    #[test]
    fn removed_labels_are_not_recorded_for_each_row() {
        let base: Labels = (0..50).map(|number| (format!("label{number}"), "value")).collect();
        let kept = KeptNames::new(&["label7".to_owned()]);

        let mut labels = RowLabels::new(&base);
        labels.keep_only(&kept);

        assert!(labels.changes.is_empty());
        assert_eq!(labels.build().to_string(), r#"{label7="value"}"#);
    }

    proptest! {
        #[test]
        fn edits_equal_those_of_plain_maps(
            original in btree_map("[a-e]", "[xy]", 0..5),
            steps in vec((0..7_u8, "[a-e]", "[xy]?", vec("[a-e]", 1..5)), 0..12),
        ) {
            let base: Labels = original.clone().into_iter().collect();
            let kept: Vec<KeptNames> = steps.iter().map(|step| KeptNames::new(&step.3)).collect();
            let (receipt, base_key) = (Receipt::default(), OnceLock::new());
            let mut row = Row::new(0, "", &base, &[], &receipt);
            row.labels.base_key = Some(&base_key);

            let mut labels: BTreeMap<String, String> = original.clone();
            let mut values = original;

            for ((operation, name, value, names), kept) in steps.iter().zip(&kept) {
                match operation {
                    0 => {
                        row.labels.set(name, value);
                        labels.insert(name.clone(), value.clone());
                        labels.retain(|_, value| !value.is_empty());
                    }
                    1 => {
                        row.labels.remove(name);
                        labels.remove(name);
                    }
                    2 => {
                        row.labels.keep_only(kept);
                        labels.retain(|name, _| names.contains(name));
                    }
                    3 => {
                        row.extract(name, value);
                        values.insert(name.clone(), value.clone());
                    }
                    4 => {
                        row.remove_value(name);
                        values.remove(name);
                    }
                    5 => {
                        row.copy_labels_to_values();
                        values.extend(labels.clone());
                    }
                    _ => row = row.into_owned(),
                }

                let expected: Labels = labels.clone().into_iter().collect();
                prop_assert_eq!(row.labels.stream_key(), RowLabels::new(&expected).stream_key());
                prop_assert_eq!(row.labels.all().len(), expected.len());
                prop_assert_eq!(row.labels.build(), expected);
                for name in ["a", "b", "c", "d", "e"] {
                    prop_assert_eq!(row.labels.get(name).map(Cow::into_owned), labels.get(name).cloned());
                    prop_assert_eq!(row.text(name).map(Cow::into_owned), values.get(name).cloned());
                }
            }
        }
    }
}

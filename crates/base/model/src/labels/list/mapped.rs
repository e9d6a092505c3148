//! Relabels the successive versions of a list. Of a derived label set, only the fact that it is kept is stored.

use std::sync::Arc;

use super::{LabelsList, ListCache};
use crate::labels::lazy::Form;
use crate::labels::{LabelSource, LabelsBuilder, LazyLabels};

/// A function that edits or drops label sets. Its result must depend only on the labels.
pub trait LabelMapping: Send + Sync + 'static {
    /// Edits a label set. Returns false to drop it.
    fn map(&self, labels: &mut LabelsBuilder) -> bool;

    /// Returns the same as [`Self::map`], but may skip edits.
    fn keeps(&self, labels: LabelsBuilder) -> bool;
}

/// The result of a mapping for the latest version of a list.
pub struct MappedList {
    mapping: Arc<dyn LabelMapping>,
    cache: ListCache<LazyLabels>,
}

impl MappedList {
    /// Creates an empty list.
    #[must_use]
    pub fn new(mapping: Arc<dyn LabelMapping>) -> Self {
        Self { mapping, cache: ListCache::default() }
    }

    /// Returns the result for `input`. An unchanged part of the input yields the same part as before.
    pub fn update(&mut self, input: &LabelsList) -> LabelsList {
        let mapping = &self.mapping;
        // The label sets of one source are neighbors, and share its mapped form.
        let mut last_source: Option<Arc<MappedSource>> = None;

        self.cache.update(input, |member| {
            let mut labels = member.to_builder();
            let Form::Derived { source, index } = &member.0 else {
                return mapping.map(&mut labels).then(|| labels.build().into());
            };
            if !mapping.keeps(labels) {
                return None;
            }

            last_source.take_if(|last| !Arc::ptr_eq(&last.input, source));
            let mapped = last_source.get_or_insert_with(|| {
                Arc::new(MappedSource { input: source.clone(), mapping: mapping.clone() })
            });
            Some(LazyLabels(Form::Derived { source: mapped.clone(), index: *index }))
        });
        self.cache.to_list()
    }
}

/// Applies a mapping whenever a label set is derived.
struct MappedSource {
    input: Arc<dyn LabelSource>,
    mapping: Arc<dyn LabelMapping>,
}

impl LabelSource for MappedSource {
    fn count(&self) -> usize {
        self.input.count()
    }

    fn input(&self) -> Option<&Arc<dyn LabelSource>> {
        Some(&self.input)
    }

    fn derive(&self, index: usize) -> LabelsBuilder {
        let mut labels = self.input.derive(index);
        let is_kept = self.mapping.map(&mut labels);

        debug_assert!(is_kept, "a list refers only to the label sets that the mapping keeps");
        labels
    }
}

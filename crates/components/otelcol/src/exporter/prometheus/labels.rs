//! Builds the labels of series that are not cached. What a scope or a point contributes is built once for all
//! of its series.

use std::borrow::Cow;
use std::rc::Rc;

use go_compat::float::Decimal;
use hashbrown::HashMap;
use model::labels::METRIC_NAME;
use model::{Labels, LabelsBuilder};

use super::point::{Point, Role};
use crate::names;

/// The label with the upper bound of a histogram's bucket.
pub(super) const BUCKET_LABEL: &str = "le";
/// The label with the quantile of a summary.
pub(super) const QUANTILE_LABEL: &str = "quantile";

/// A label name and value. An empty value stands for no label.
pub(super) type Label<'a> = (Cow<'a, str>, String);

/// The labels that all series of a scope share.
pub(super) struct SharedLabels {
    all: Labels,
    /// Those that the attributes of a point cannot replace.
    overrides: Labels,
    /// Further such names, which may have no value.
    fixed: Vec<String>,
}

impl SharedLabels {
    /// As in Alloy, point attributes replace the `defaults`, which are `job`, `instance` and the scope
    /// labels, and are replaced by the `overrides`, which are converted resource attributes. The `fixed`
    /// labels replace all of them, even with an empty value.
    pub fn new(defaults: &[Label<'_>], overrides: &[Label<'_>], fixed: &[(String, String)]) -> Self {
        let mut all = last_values(defaults.iter().chain(overrides));
        for (name, value) in fixed {
            all.set(name, value);
        }

        let fixed = fixed.iter().map(|(name, _)| name.clone()).collect();
        Self { all: all.build(), overrides: last_values(overrides.iter()).build(), fixed }
    }
}

/// Returns the last non-empty value of each name.
fn last_values<'l, 'a: 'l>(pairs: impl Iterator<Item = &'l Label<'a>>) -> LabelsBuilder {
    let mut labels = LabelsBuilder::default();
    for (name, value) in pairs.filter(|(_, value)| !value.is_empty()) {
        labels.set(name, value);
    }
    labels
}

/// The labels of the latest row of one resource, from which those of the next row are derived. Consecutive
/// points mostly have the same attribute keys, so only values are replaced.
#[derive(Default)]
pub(super) struct RowLabels<'a> {
    /// The first row of the point.
    point: Option<usize>,
    shared: Option<Rc<SharedLabels>>,
    /// Each attribute key of the point, with the index of its label unless a resource attribute overrides it.
    keys: Vec<(Cow<'a, str>, Option<usize>)>,
    /// The names that the rows can have, in order, with their values. An empty value stands for no label.
    labels: Vec<(String, String)>,
    /// The index of `__name__`, unless an attribute replaces the name.
    name_index: Option<usize>,
    /// The index of the bucket's or quantile's label, if a row of the point has set it.
    extra_index: Option<usize>,
    /// The texts of bounds and quantiles, by their bits.
    numbers: HashMap<u64, String>,
}

impl<'a> RowLabels<'a> {
    /// Returns the labels of a row, sorted by name. The rows of a point must be passed in their order.
    pub fn of(&mut self, point: &Point<'a>, role: Role) -> impl Iterator<Item = (&str, &str)> + Clone {
        if self.point != Some(point.rows.start) {
            self.start_point(point);
        }

        if let Some(index) = self.name_index {
            let name = &mut self.labels[index].1;
            name.clone_from(&point.family.name);
            name.push_str(role.suffix());
        }

        // Buckets and quantiles are the last rows of their point, so the label stays until the next point.
        if let Some((name, number)) = role.label()
            && let Some(index) = self.extra_index.or_else(|| self.index(name))
        {
            let text = self.numbers.entry(number.to_bits()).or_insert_with(|| Decimal(number).to_string());
            self.labels[index].1.clone_from(text);
            self.extra_index = Some(index);
        }

        let labels = self.labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        labels.filter(|(_, value)| !value.is_empty())
    }

    fn start_point(&mut self, point: &Point<'a>) {
        let shared = &point.family.labels;
        let attributes = point.data().attributes().to_vec();
        let keys = || attributes.iter().map(|(key, _)| key);
        self.point = Some(point.rows.start);

        let has_same_names = self.shared.as_ref().is_some_and(|last| Rc::ptr_eq(last, shared))
            && keys().eq(self.keys.iter().map(|(key, _)| key));
        if !has_same_names {
            self.set_names(shared, &Vec::from_iter(keys().cloned()));
        }

        if let Some(index) = self.extra_index.take() {
            let (name, value) = &mut self.labels[index];
            shared.all.get(name).unwrap_or_default().clone_into(value);
        }

        for ((_, index), (_, value)) in self.keys.iter().zip(&attributes) {
            if let Some(index) = index {
                value.to_text().as_ref().clone_into(&mut self.labels[*index].1);
            }
        }
    }

    /// Lists the names of a point with these attribute `keys`, and sets the shared values.
    fn set_names(&mut self, shared: &Rc<SharedLabels>, keys: &[Cow<'a, str>]) {
        let SharedLabels { all, overrides, fixed } = &**shared;
        let attribute_names = Vec::from_iter(keys.iter().map(|key| names::label(key)));

        let mut names = Vec::from_iter(all.iter().map(|(name, _)| name));
        names.extend(attribute_names.iter().map(String::as_str));
        names.extend([METRIC_NAME, BUCKET_LABEL, QUANTILE_LABEL]);
        names.sort_unstable();
        names.dedup();

        // The strings are reused, because some SDKs order the attributes of each point differently.
        self.labels.resize_with(names.len(), Default::default);
        for ((name, value), new_name) in self.labels.iter_mut().zip(names) {
            new_name.clone_into(name);
            all.get(new_name).unwrap_or_default().clone_into(value);
        }

        let index = |name: &String| {
            self.index(name).filter(|_| overrides.get(name).is_none() && !fixed.contains(name))
        };
        self.keys = keys.iter().cloned().zip(attribute_names.iter().map(index)).collect();

        let is_name_replaced =
            overrides.get(METRIC_NAME).is_some() || attribute_names.iter().any(|name| name == METRIC_NAME);
        self.name_index = self.index(METRIC_NAME).filter(|_| !is_name_replaced);
        self.extra_index = None;
        self.shared = Some(shared.clone());
    }

    fn index(&self, name: &str) -> Option<usize> {
        self.labels.binary_search_by(|(other, _)| other.as_str().cmp(name)).ok()
    }
}

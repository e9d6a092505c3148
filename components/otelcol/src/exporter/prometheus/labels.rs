//! Builds the labels of series that are not cached. What a scope or a point contributes is built once for all
//! of its series.

use std::borrow::Cow;

use go_compat::float::Decimal;
use model::labels::METRIC_NAME;
use model::{Labels, LabelsBuilder};

use super::rows::{PointKey, Row};
use crate::names;

/// A label name and value. An empty value stands for no label.
pub(super) type Label<'a> = (Cow<'a, str>, String);

/// The labels that all series of a scope share.
pub(super) struct SharedLabels {
    all: Labels,
    /// Those that the attributes of a point cannot replace.
    overrides: Labels,
}

impl SharedLabels {
    /// As in Alloy, point attributes replace the `defaults`, which are `job`, `instance` and the scope
    /// labels, and are replaced by the `overrides`, which are converted resource attributes.
    pub fn new(defaults: &[Label<'_>], overrides: &[Label<'_>]) -> Self {
        Self { all: last_values(defaults.iter().chain(overrides)), overrides: last_values(overrides.iter()) }
    }
}

/// Returns the last non-empty value of each name.
fn last_values<'l, 'a: 'l>(pairs: impl Iterator<Item = &'l Label<'a>>) -> Labels {
    let mut labels = LabelsBuilder::default();
    for (name, value) in pairs.filter(|(_, value)| !value.is_empty()) {
        labels.set(name, value);
    }
    labels.build()
}

/// The labels of the latest row of one resource, from which those of the same point's next row are derived.
#[derive(Default)]
pub(super) struct RowLabels {
    point: Option<PointKey>,
    labels: LabelsBuilder,
    name: Name,
}

/// The state of the label `__name__`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Name {
    #[default]
    Unset,
    /// The name of the metric with this suffix.
    Suffixed(&'static str),
    /// An attribute has replaced the name.
    Replaced,
}

impl RowLabels {
    /// Returns the labels of a row. The rows of a point must be passed in their order.
    pub fn of(&mut self, row: &Row<'_>) -> &LabelsBuilder {
        if self.point != Some(row.point_key) {
            self.start_point(row);
        }

        if self.name != Name::Replaced && self.name != Name::Suffixed(row.suffix) {
            self.labels.set(METRIC_NAME, &[row.family.name.as_str(), row.suffix].concat());
            self.name = Name::Suffixed(row.suffix);
        }

        // Buckets and quantiles are the last rows of their point, so the label never has to be removed.
        if let Some((name, value)) = row.extra_label {
            self.labels.set(name, &Decimal(value).to_string());
        }
        &self.labels
    }

    fn start_point(&mut self, row: &Row<'_>) {
        let SharedLabels { all, overrides } = &*row.family.labels;
        self.point = Some(row.point_key);
        self.labels = all.to_builder();
        self.name = if overrides.get(METRIC_NAME).is_some() { Name::Replaced } else { Name::Unset };

        for (key, value) in row.point.attributes().to_vec() {
            let name = names::label(&key);
            if name == METRIC_NAME {
                self.name = Name::Replaced;
            }
            if overrides.get(&name).is_none() {
                self.labels.set(&name, &value.to_text());
            }
        }
    }
}

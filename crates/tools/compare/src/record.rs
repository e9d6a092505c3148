//! The form in which all signals are compared, and rules that exclude parts of it.

use std::collections::BTreeMap;

use regex::Regex;
use serde::{Deserialize, Serialize};

/// Flat fields, such as `labels[job]` or `resource.attributes[service.name]`.
pub type Fields = BTreeMap<String, String>;

/// Records and how often each arrived.
pub type Counts = BTreeMap<Record, u64>;

/// One series, metadata entry, stream, log line, span, log record or data point.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Record {
    /// The type of the record, such as `series` or `span`.
    pub kind: String,
    /// The metric name, span name or log line. Only records with equal names are compared field by field.
    pub name: String,
    /// Everything else.
    #[serde(default, skip_serializing_if = "Fields::is_empty")]
    pub fields: Fields,
}

impl Record {
    /// Creates a record without fields.
    #[must_use]
    pub fn new(kind: &str, name: impl Into<String>) -> Self {
        Self { kind: kind.to_owned(), name: name.into(), fields: Fields::new() }
    }

    /// Adds a field, unless the value is empty.
    #[must_use]
    pub fn with(mut self, field: &str, value: impl Into<String>) -> Self {
        let value = value.into();
        if !value.is_empty() {
            self.fields.insert(field.to_owned(), value);
        }
        self
    }

    /// Estimates the memory that the record occupies.
    pub(crate) fn size(&self) -> usize {
        const NODE: usize = 700;
        const FIELD: usize = 100;
        let fields = self.fields.iter().map(|(name, value)| FIELD + name.len() + value.len());
        NODE + self.name.len() + fields.sum::<usize>()
    }
}

/// Excludes records, or some of their fields, from a comparison.
#[derive(Clone, Debug)]
pub struct Ignore {
    kind: Option<Regex>,
    name: Option<Regex>,
    field: Option<Regex>,
}

impl Ignore {
    /// Creates a rule from patterns that must match the whole text; `None` matches every kind or name. With
    /// `field`, the rule removes the matching fields instead of the record.
    ///
    /// # Errors
    /// Fails if a pattern is invalid.
    pub fn new(kind: Option<&str>, name: Option<&str>, field: Option<&str>) -> Result<Self, regex::Error> {
        let compile = |pattern: Option<&str>| {
            pattern.map(|pattern| Regex::new(&format!("^(?s:{pattern})$"))).transpose()
        };
        Ok(Self { kind: compile(kind)?, name: compile(name)?, field: compile(field)? })
    }

    /// Creates a rule that removes the field with exactly this name from all records.
    ///
    /// # Errors
    /// Fails if the name exceeds the size limit of patterns.
    pub fn field(name: &str) -> Result<Self, regex::Error> {
        Self::new(None, None, Some(&regex::escape(name)))
    }

    /// Applies the rules to a record, and returns `None` if they exclude it.
    #[must_use]
    pub fn apply(rules: &[Self], mut record: Record) -> Option<Record> {
        for rule in rules {
            if rule.selects(&record) {
                let pattern = rule.field.as_ref()?;
                record.fields.retain(|field, _| !pattern.is_match(field));
            }
        }
        Some(record)
    }

    /// Returns whether the rules remove `field` from the record.
    pub(crate) fn excludes_field(rules: &[Self], record: &Record, field: &str) -> bool {
        let mut patterns = rules.iter().filter(|rule| rule.selects(record)).flat_map(|rule| &rule.field);
        patterns.any(|pattern| pattern.is_match(field))
    }

    fn selects(&self, record: &Record) -> bool {
        self.kind.as_ref().is_none_or(|kind| kind.is_match(&record.kind))
            && self.name.as_ref().is_none_or(|name| name.is_match(&record.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_remove_records_or_fields() {
        let rules = [
            Ignore::new(None, Some("go_.*"), None).unwrap(),
            Ignore::new(Some("series"), None, Some(r"labels\[pod\]")).unwrap(),
        ];
        assert_eq!(Ignore::apply(&rules, Record::new("series", "go_threads")), None);
        let kept = Record::new("series", "cargo_total").with("labels[job]", "a");
        assert_eq!(Ignore::apply(&rules, kept.clone().with("labels[pod]", "b")), Some(kept));
    }
}

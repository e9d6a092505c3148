//! `stage.structured_metadata` and `stage.structured_metadata_drop`.

use std::collections::BTreeMap;

use ::regex::Regex;
use model::key_index::KeyIndex;
use syntax::Block;

use super::labels::source;
use super::regex::compile;
use super::row::Row;
use super::stage::Edit;

/// Sets structured metadata from extracted values or labels. Labels that are used as a source are removed.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "StructuredMetadata::check")]
pub struct StructuredMetadata {
    /// Structured metadata to set. Maps each name to the name of an extracted value or label; an empty source
    /// uses the name itself.
    pub values: BTreeMap<String, Option<String>>,
    /// Also sets structured metadata from all extracted values and labels whose names match this RE2
    /// expression.
    pub regex: String,
}

impl StructuredMetadata {
    fn check(&self) -> Result<(), String> {
        self.build().map(drop)
    }

    pub(super) fn build(&self) -> Result<MetadataStage, String> {
        // Loki normalizes other names itself (`pkg/distributor/distributor.go`, structured metadata).
        if self.values.contains_key("") {
            return Err("a name must not be empty".to_owned());
        }
        let values = self
            .values
            .iter()
            .map(|(name, source_name)| (name.clone(), source(name, source_name).to_owned()));
        let regex = (!self.regex.is_empty()).then(|| compile(&self.regex)).transpose()?;
        Ok(MetadataStage { values: values.collect(), regex })
    }
}

pub(super) struct MetadataStage {
    values: Vec<(String, String)>,
    regex: Option<Regex>,
}

impl Edit for MetadataStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let mut index = KeyIndex::default();
        for (name, source_name) in &self.values {
            if let Some(value) = row.text(source_name) {
                index.upsert(&mut row.metadata, name.into(), value);
            }
        }
        let matches = |name: &str| self.regex.as_ref().is_some_and(|regex| regex.is_match(name));
        if self.regex.is_some() {
            for (name, value) in row.values() {
                if let Some(value) = value.text()
                    && matches(&name)
                {
                    index.upsert(&mut row.metadata, name, value);
                }
            }
        }
        let mut moved_labels: Vec<&str> = Vec::new();
        for (name, source_name) in &self.values {
            if let Some(value) = row.labels.get(source_name) {
                index.upsert(&mut row.metadata, name.into(), value);
                moved_labels.push(source_name);
            }
        }
        moved_labels.into_iter().for_each(|name| row.labels.remove(name));
        if self.regex.is_some() {
            for (name, value) in row.labels.all().into_iter().filter(|(name, _)| matches(name)) {
                index.upsert(&mut row.metadata, name, value);
            }
            row.labels.retain(|name| !matches(name));
        }
        true
    }
}

/// Removes the listed structured metadata.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "StructuredMetadataDrop::check")]
pub struct StructuredMetadataDrop {
    /// Names of the structured metadata to remove. Must not be empty.
    #[syntax(required)]
    pub values: Vec<String>,
}

impl StructuredMetadataDrop {
    fn check(&self) -> Result<(), String> {
        if self.values.is_empty() { Err("values must not be empty".to_owned()) } else { Ok(()) }
    }
}

impl Edit for StructuredMetadataDrop {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        row.metadata.retain(|(name, _)| !self.values.iter().any(|dropped| dropped == name));
        true
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::run;

    #[test]
    fn values_and_labels_become_metadata() {
        let stages = r#"
            stage.json { expressions = {trace = "", pod = ""} }
            stage.static_labels { values = {node = "n1", nodeset = "s"} }
            stage.structured_metadata {
                values = {trace_id = "trace", pod = null, none = ""}
                regex  = "^node"
            }
            stage.structured_metadata_drop { values = ["pod"] }
        "#;
        let out = run(stages, &[r#"{"trace":"7","pod":"p"}"#]);
        assert_eq!(out.metadata(0), [("trace_id", "7"), ("node", "n1"), ("nodeset", "s")]);
        assert_eq!(out.labels(0), r#"{app="a"}"#);
    }

    #[test]
    fn repeated_key_of_a_wide_line_keeps_its_position() {
        let stages = "stage.logfmt { regex = \"k\" }\nstage.structured_metadata { regex = \"k\" }";
        let fields: Vec<String> = (0..400).map(|number| format!("k{}={number}", number % 200)).collect();
        let out = run(stages, &[fields.join(" ").as_str()]);
        let metadata = out.metadata(0);
        assert_eq!((metadata.len(), metadata[0], metadata[199]), (200, ("k0", "200"), ("k199", "399")));
    }
}

//! Stages that edit labels: `labels`, `static_labels`, `label_drop`, `label_keep` and `tenant`.

use std::collections::BTreeMap;

use model::logs::TENANT;
use syntax::Block;

use super::row::Row;
use super::row_labels::KeptNames;
use super::stage::Edit;

syntax::text_enum! {
    /// The source of label values.
    pub enum ValueSource {
        /// Values extracted by earlier stages.
        Extracted = "extracted",
        /// The line's structured metadata.
        StructuredMetadata = "structured_metadata",
    }
}

/// Sets labels from extracted values or structured metadata.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Labels::check")]
pub struct Labels {
    /// Labels to set. Maps each label name to the name of its source value; an empty source uses the label
    /// name.
    #[syntax(required)]
    pub values: BTreeMap<String, Option<String>>,
    /// Where to look up the source values: `extracted` or `structured_metadata`.
    #[syntax(default = ValueSource::Extracted)]
    pub source_type: ValueSource,
}

/// Returns `source`, or `name` if `source` is unset or empty.
pub(super) fn source<'a>(name: &'a str, source: &'a Option<String>) -> &'a str {
    source.as_deref().filter(|source| !source.is_empty()).unwrap_or(name)
}

impl Edit for Labels {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        for (name, source_name) in &self.values {
            let source_name = source(name, source_name);
            let value = match self.source_type {
                ValueSource::Extracted => row.text(source_name),
                ValueSource::StructuredMetadata => {
                    row.metadata.iter().find(|(key, _)| key == source_name).map(|(_, value)| value.clone())
                }
            };
            if let Some(value) = value {
                row.labels.set(name, value);
            }
        }
        true
    }
}

/// Sets labels to fixed values.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "StaticLabels::check")]
pub struct StaticLabels {
    /// Labels to set on every line. Entries with an empty value are ignored.
    #[syntax(required)]
    pub values: BTreeMap<String, Option<String>>,
}

/// Accepts any non-empty name, because lines may be converted to OTLP, whose attribute names contain dots.
fn check(values: &BTreeMap<String, Option<String>>) -> Result<(), String> {
    if values.contains_key("") { Err("a label name must not be empty".to_owned()) } else { Ok(()) }
}

impl Labels {
    fn check(&self) -> Result<(), String> {
        check(&self.values)
    }
}

impl StaticLabels {
    fn check(&self) -> Result<(), String> {
        check(&self.values)
    }
}

impl Edit for StaticLabels {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        for (name, value) in &self.values {
            if let Some(value) = value.as_deref().filter(|value| !value.is_empty()) {
                row.labels.set(name, value);
            }
        }
        true
    }
}

/// Removes the listed labels.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "LabelDrop::check")]
pub struct LabelDrop {
    /// Names of the labels to remove. Must not be empty.
    #[syntax(required)]
    pub values: Vec<String>,
}

fn check_values(values: &[String]) -> Result<(), String> {
    if values.is_empty() { Err("values must not be empty".to_owned()) } else { Ok(()) }
}

impl LabelDrop {
    fn check(&self) -> Result<(), String> {
        check_values(&self.values)
    }
}

impl Edit for LabelDrop {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        self.values.iter().for_each(|name| row.labels.remove(name));
        true
    }
}

/// Removes all labels except the listed ones.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "LabelKeep::check")]
pub struct LabelKeep {
    /// Names of the labels to keep. Must not be empty.
    #[syntax(required)]
    pub values: Vec<String>,
}

impl LabelKeep {
    fn check(&self) -> Result<(), String> {
        check_values(&self.values)
    }

    pub(super) fn build(&self) -> LabelKeepStage {
        LabelKeepStage(KeptNames::new(&self.values))
    }
}

pub(super) struct LabelKeepStage(KeptNames);

impl Edit for LabelKeepStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        row.labels.keep_only(&self.0);
        true
    }
}

/// Sets the tenant ID of the line. Exactly one of `label`, `source` and `value` must be set.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "Tenant::check")]
pub struct Tenant {
    /// Name of the label that contains the tenant ID.
    pub label: String,
    /// Name of the extracted value that contains the tenant ID.
    pub source: String,
    /// Fixed tenant ID.
    pub value: String,
}

impl Tenant {
    fn check(&self) -> Result<(), String> {
        match [&self.label, &self.source, &self.value].iter().filter(|text| !text.is_empty()).count() {
            1 => Ok(()),
            _ => Err("exactly one of label, source and value is required".to_owned()),
        }
    }
}

impl Edit for Tenant {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let tenant = match (&*self.label, &*self.source) {
            ("", "") => Some(self.value.as_str().into()),
            ("", source) => row.text(source),
            (label, _) => row.labels.get(label),
        };
        if let Some(tenant) = tenant.filter(|tenant| !tenant.is_empty()) {
            row.labels.set(TENANT, tenant);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{config_error, run};

    #[test]
    fn labels_are_added_and_removed() {
        let stages = r#"
            stage.static_labels { values = {b = "1", c = "2", d = "", e = null} }
            stage.label_drop { values = ["app", "x"] }
            stage.labels { values = {app2 = "app"} }
        "#;
        let out = run(stages, &["x", "y"]);
        assert_eq!((out.labels(0), out.streams()), (r#"{app2="a", b="1", c="2"}"#.into(), 1));
        assert_eq!(
            run(
                "stage.static_labels { values = {b = \"1\"} }\nstage.label_keep { values = [\"b\"] }",
                &["x"]
            )
            .labels(0),
            r#"{b="1"}"#
        );
        assert!(
            config_error("stage.static_labels { values = {\"\" = \"1\"} }")
                .contains("label name must not be empty")
        );
        assert!(config_error("stage.label_drop { values = [] }").contains("must not be empty"));
    }

    #[test]
    fn lines_of_a_stream_can_keep_different_labels() {
        let stages = r#"
            stage.match {
                selector = `{app="a"} |= "x"`
                stage.label_keep { values = ["other"] }
            }
            stage.static_labels { values = {b = "1"} }
        "#;
        let out = run(stages, &["x", "y", "x"]);
        assert_eq!([0, 1, 2].map(|row| out.labels(row)), [r#"{b="1"}"#, r#"{app="a", b="1"}"#, r#"{b="1"}"#]);
    }

    #[test]
    fn tenant_is_set_from_label_source_or_value() {
        for block in ["label = \"app\"", "source = \"app\"", "value = \"a\""] {
            let out = run(&format!("stage.tenant {{ {block} }}"), &["x"]);
            assert_eq!(out.labels(0), r#"{__tenant_id__="a", app="a"}"#, "{block}");
        }
        assert!(config_error("stage.tenant {}").contains("is required"));
    }
}

//! Stages that rewrite text: `output`, `pack`, `truncate` and `decolorize`.

use std::collections::{BTreeMap, BTreeSet};

use ::regex::Regex;
use component::BuildError;
use go_compat::json::Encoder;
use prometheus::IntCounterVec;
use syntax::{Block, ByteSize};

use super::row::{Row, Text, Value};
use super::stage::{BuildContext, Edit};

/// Replaces the line with an extracted value.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Output::check")]
pub struct Output {
    /// Name of the extracted value that replaces the line. If the value is missing, the line is unchanged.
    #[syntax(required)]
    pub source: String,
}

impl Output {
    fn check(&self) -> Result<(), String> {
        if self.source.is_empty() { Err("source must not be empty".to_owned()) } else { Ok(()) }
    }
}

impl Edit for Output {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        if let Some(text) = row.text(&self.source) {
            row.line = text;
        }
        true
    }
}

/// Embeds labels and extracted values in the line, as JSON that Loki's `unpack` parser reads. The embedded
/// labels are removed.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Pack {
    /// Names of the labels and extracted values to embed.
    #[syntax(required)]
    pub labels: Vec<String>,
    /// Whether to set the timestamp to the current time. This prevents out-of-order lines when removing
    /// labels merges streams.
    #[syntax(default = true)]
    pub ingest_timestamp: bool,
}

impl Edit for Pack {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let mut text = String::from("{");
        let names: BTreeSet<&String> = self.labels.iter().collect();
        for name in names {
            if let Some(value) = row.text(name) {
                Encoder::Iterator.write_string(name, &mut text);
                text.push(':');
                Encoder::Iterator.write_string(&value, &mut text);
                text.push(',');
                row.labels.remove(name);
            }
        }
        text.push_str("\"_entry\":");
        Encoder::Iterator.write_string(&row.line, &mut text);
        text.push('}');
        row.line = text.into();
        if self.ingest_timestamp {
            row.time = crate::now();
        }
        true
    }
}

/// Removes ANSI color codes and other terminal escape sequences from the line.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Decolorize {}

pub(super) struct Decolorizer(Option<Regex>);

impl Decolorizer {
    pub fn new() -> Self {
        let escape_sequences = concat!(
            // Colors with subparameters, window titles and links. Alloy removes only their start.
            r"\x1b\[[0-9;]*:[0-9;:]*m|\x1b\][0-9]+;[^\x07\x1b]*(?:\x07|\x1b\\)",
            // As in Alloy: an introducer, then a command or parameters with a final byte.
            r"|[\x1b\u{9b}][#()\[\];?]*",
            r"(?:[;0-9A-Za-z]*\x07|(?:[0-9]{1,4}(?:;[0-9]{0,4})*)?[0-9<=>A-PRZcf-nqrty~])",
        );
        Self(Regex::new(escape_sequences).ok())
    }
}

impl Edit for Decolorizer {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        if row.line.contains(['\u{1b}', '\u{9b}'])
            && let Some(escape_sequences) = &self.0
        {
            row.line = escape_sequences.replace_all(&row.line, "").into_owned().into();
        }
        true
    }
}

syntax::text_enum! {
    /// The kind of field to truncate.
    pub enum Field {
        /// The line.
        Line = "line",
        /// Labels.
        Label = "label",
        /// Structured metadata.
        StructuredMetadata = "structured_metadata",
        /// Extracted values.
        Extracted = "extracted",
    }
}

/// Truncates lines, labels, structured metadata or extracted values that exceed a size limit.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Truncate {
    /// Truncation rules, applied in order.
    #[syntax(block)]
    pub rule: Vec<TruncateRule>,
}

/// A size limit for one kind of field.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "TruncateRule::check")]
pub struct TruncateRule {
    /// Maximum size in bytes, including `suffix`. Must be greater than 0.
    #[syntax(required)]
    pub limit: ByteSize,
    /// Text to append to a truncated field. Must be shorter than `limit`.
    pub suffix: String,
    /// Names of the labels, structured metadata or extracted values to truncate. If empty, the rule applies
    /// to all of them. Not allowed with `source_type = "line"`.
    pub sources: Vec<String>,
    /// Kind of field to truncate: `line`, `label`, `structured_metadata` or `extracted`.
    #[syntax(default = Field::Line)]
    pub source_type: Field,
}

impl TruncateRule {
    fn check(&self) -> Result<(), String> {
        if self.limit.0 == 0 {
            return Err("limit must be greater than zero".to_owned());
        }
        if self.source_type == Field::Line && !self.sources.is_empty() {
            return Err("sources cannot be set when source_type is 'line'".to_owned());
        }
        if self.suffix.len() as u64 >= self.limit.0 {
            return Err("suffix must be shorter than limit".to_owned());
        }
        Ok(())
    }

    fn applies_to(&self, name: &str) -> bool {
        self.sources.is_empty() || self.sources.iter().any(|source| source == name)
    }

    /// Returns the truncated text, or `None` if it is short enough.
    fn truncate<'a>(&self, text: &str) -> Option<Text<'a>> {
        let limit = usize::try_from(self.limit.0).unwrap_or(usize::MAX) - self.suffix.len();
        (text.len() > limit)
            .then(|| format!("{}{}", &text[..text.floor_char_boundary(limit)], self.suffix).into())
    }
}

impl Truncate {
    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<TruncateStage, BuildError> {
        let help = "A count of all log lines, labels, extracted values, or structured_metadata truncated as a result of a pipeline stage";
        let truncated_fields =
            context.metrics.counters("loki_process_truncated_fields_total", help, &["field"]);
        Ok(TruncateStage {
            rules: self.rule.clone(),
            truncated_fields: truncated_fields.map_err(BuildError::new)?,
        })
    }
}

pub(super) struct TruncateStage {
    rules: Vec<TruncateRule>,
    truncated_fields: IntCounterVec,
}

impl Edit for TruncateStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let mut fields: BTreeMap<&str, u64> = BTreeMap::new();
        for rule in &self.rules {
            let count = apply_rule(rule, row);
            if count > 0 {
                *fields.entry(rule.source_type.as_str()).or_default() += count;
            }
        }
        if !fields.is_empty() {
            for (field, count) in &fields {
                self.truncated_fields.with_label_values(&[field]).inc_by(*count);
            }
            let previous = row.text("truncated").unwrap_or_default().into_owned();
            let mut names: BTreeSet<&str> = previous.split(',').filter(|name| !name.is_empty()).collect();
            names.extend(fields.keys());
            row.extract("truncated", names.into_iter().collect::<Vec<_>>().join(","));
        }
        true
    }
}

/// Applies a rule and returns the number of truncated fields.
fn apply_rule<'a>(rule: &'a TruncateRule, row: &mut Row<'a>) -> u64 {
    let mut count = 0;
    match rule.source_type {
        Field::Line => {
            if let Some(line) = rule.truncate(&row.line) {
                row.line = line;
                count += 1;
            }
        }
        Field::Label => {
            for (name, value) in row.labels.all().into_iter().filter(|(name, _)| rule.applies_to(name)) {
                if let Some(value) = rule.truncate(&value) {
                    row.labels.set(name, value);
                    count += 1;
                }
            }
        }
        Field::StructuredMetadata => {
            for (_, value) in row.metadata.iter_mut().filter(|(name, _)| rule.applies_to(name)) {
                if let Some(truncated) = rule.truncate(value) {
                    *value = truncated;
                    count += 1;
                }
            }
        }
        Field::Extracted => {
            for (name, value) in row.values().into_iter().filter(|(name, _)| rule.applies_to(name)) {
                if let Value::Text(text) = value
                    && let Some(text) = rule.truncate(&text)
                {
                    row.extract(name, text);
                    count += 1;
                }
            }
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use crate::testing::{config_error, run};

    #[test]
    fn lines_are_replaced_and_packed() {
        let out = run(
            "stage.json { expressions = {m = \"msg\", n = \"\"} }\nstage.output { source = \"m\" }",
            &[r#"{"msg":"hi","n":1}"#, "x"],
        );
        assert_eq!(out.lines(), ["hi", "x"]);
        let out =
            run("stage.pack {\nlabels = [\"app\", \"zone\"]\ningest_timestamp = false\n}", &["a \"b\""]);
        assert_eq!(
            (out.lines()[0].as_str(), out.labels(0)),
            (r#"{"app":"a","_entry":"a \"b\""}"#, "{}".into())
        );
        assert_eq!(run("stage.pack { labels = [] }", &["a"]).lines(), [r#"{"_entry":"a"}"#]);
    }

    #[test]
    fn colors_are_removed() {
        let out = run("stage.decolorize {}", &["\u{1b}[0;32mgreen\u{1b}[0m \u{1b}]0;title\u{7}x", "[32m"]);
        assert_eq!(out.lines(), ["green x", "[32m"]);
    }

    #[test]
    fn long_text_is_truncated_at_a_character_boundary() {
        let stages = r#"
            stage.truncate {
                rule {
                    limit  = 4
                    suffix = "…"
                }
                rule {
                    limit       = 1
                    sources     = ["long"]
                    source_type = "label"
                }
            }
            stage.labels { values = {truncated = ""} }
        "#;
        let out =
            run(&format!("stage.static_labels {{ values = {{long = \"xy\"}} }}\n{stages}"), &["aüb", "a"]);
        assert_eq!(out.lines(), ["a…", "a"]);
        assert_eq!(out.labels(0), r#"{app="a", long="x", truncated="label,line"}"#);
        assert!(out.metrics().contains("loki_process_truncated_fields_total{field=\"line\"} 1"));
        assert!(config_error("stage.truncate {\nrule {\nlimit = 0\n}\n}").contains("greater than zero"));
    }
}

//! `stage.logfmt`: parses `key=value key="another value"` (<https://brandur.org/logfmt>), with the token
//! boundaries of `go-logfmt`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use ::regex::Regex;
use syntax::Block;

use super::regex::compile;
use super::row::{Row, Text};
use super::stage::Edit;

/// Parses the line as logfmt and extracts values from it.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "Logfmt::check")]
pub struct Logfmt {
    /// Values to extract. Maps each name to a logfmt key; an empty key uses the name itself. Required unless
    /// `regex` is set.
    pub mapping: BTreeMap<String, Option<String>>,
    /// Name of the extracted value to parse. By default, the stage parses the line.
    pub source: String,
    /// Also extracts all keys that match this RE2 expression.
    pub regex: String,
}

impl Logfmt {
    fn check(&self) -> Result<(), String> {
        self.build().map(drop)
    }

    pub(super) fn build(&self) -> Result<LogfmtStage, String> {
        if self.mapping.is_empty() && self.regex.is_empty() {
            return Err("mapping or regex is required".to_owned());
        }
        let names = self
            .mapping
            .iter()
            .map(|(name, key)| (name.clone(), super::labels::source(name, key).to_owned()));
        Ok(LogfmtStage {
            names: names.collect(),
            regex: (!self.regex.is_empty()).then(|| compile(&self.regex)).transpose()?,
            source: Some(self.source.clone()).filter(|source| !source.is_empty()),
        })
    }
}

pub(super) struct LogfmtStage {
    names: Vec<(String, String)>,
    regex: Option<Regex>,
    source: Option<String>,
}

impl Edit for LogfmtStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        match row.input(self.source.as_deref()) {
            Some(Text::Borrowed(text)) => {
                for (key, value) in pairs(text) {
                    self.extract_pair(key.into(), value, row);
                }
            }
            Some(Text::Owned(text)) => {
                for (key, value) in pairs(&text) {
                    self.extract_pair(Text::Owned(key.to_owned()), value.into_owned().into(), row);
                }
            }
            None => {}
        }
        true
    }
}

impl LogfmtStage {
    fn extract_pair<'a>(&'a self, key: Text<'a>, value: Text<'a>, row: &mut Row<'a>) {
        for (name, _) in self.names.iter().filter(|(_, mapped_key)| *mapped_key == key) {
            row.extract(name, value.clone());
        }
        if self.regex.as_ref().is_some_and(|regex| regex.is_match(&key)) {
            row.extract(key, value);
        }
    }
}

/// Iterates over the key-value pairs, stopping at the first syntax error.
fn pairs(text: &str) -> impl Iterator<Item = (&str, Cow<'_, str>)> {
    let mut rest = text;
    std::iter::from_fn(move || {
        rest = rest.trim_start_matches(|char: char| char <= ' ');
        let end = rest.find(|char: char| char <= ' ' || char == '=' || char == '"').unwrap_or(rest.len());
        let (key, after) = rest.split_at(end);
        if key.is_empty() || after.starts_with('"') || (!key.is_ascii() && key.contains('\u{fffd}')) {
            rest = "";
            return None;
        }
        let Some(value) = after.strip_prefix('=') else {
            rest = after;
            return Some((key, Cow::Borrowed("")));
        };
        let parsed = if value.starts_with('"') { parse_quoted(value) } else { parse_unquoted(value) };
        rest = parsed.as_ref().map_or("", |(_, after)| after);
        parsed.map(|(value, _)| (key, value))
    })
}

fn parse_unquoted(text: &str) -> Option<(Cow<'_, str>, &str)> {
    let end = text.find(|char: char| char <= ' ' || char == '=' || char == '"').unwrap_or(text.len());
    let (value, after) = text.split_at(end);
    (!after.starts_with(['=', '"'])).then_some((value.into(), after))
}

/// Parses a quoted string with JSON escapes, and returns it with the remaining input.
fn parse_quoted(text: &str) -> Option<(Cow<'_, str>, &str)> {
    let (literal, after) = go_compat::string::split_literal(text)?;
    let inner = &literal[1..literal.len() - 1];
    // `go-logfmt` accepts control characters in a value without escapes, but a newline ends the record.
    if !inner.contains(['\\', '\n']) {
        return Some((inner.into(), after));
    }
    let value = serde_json::from_str::<String>(literal).ok().or_else(|| parse_lenient(literal))?;
    Some((value.into(), after))
}

/// Parses a quoted string with the escapes that only `go-logfmt` accepts: `\'` and unpaired surrogates.
fn parse_lenient(literal: &str) -> Option<String> {
    let parts: Vec<String> = literal.split(r"\\").map(|part| part.replace(r"\'", "'")).collect();
    serde_json::from_slice(&model::repair_json(parts.join(r"\\").as_bytes())).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{config_error, run};
    use proptest::prelude::*;

    #[test]
    fn keys_and_values_are_read() {
        let read = |text| pairs(text).map(|(key, value)| format!("{key}:{value}")).collect::<Vec<_>>();
        assert_eq!(read(r#" a=1 flag b="x \"y\"\n" c= ü=ü"#), ["a:1", "flag:", "b:x \"y\"\n", "c:", "ü:ü"]);
        assert_eq!(read("a=1 b=x=y c=2"), ["a:1"]);
        assert_eq!(read(r#"a=1 "b" c=2"#), ["a:1"]);
        assert_eq!(read(r#"a="open"#), [""; 0]);
    }

    #[test]
    fn values_become_labels() {
        let stages = "stage.logfmt {\nmapping = {lvl = \"level\", id = \"\"}\nregex = \"^z\"\n}\nstage.labels { values = {lvl = \"\", id = \"\", zone = \"\"} }";
        let out = run(stages, &["level=info id=7 zone=b other=1"]);
        assert_eq!(out.labels(0), r#"{app="a", id="7", lvl="info", zone="b"}"#);
        assert!(config_error("stage.logfmt {}").contains("mapping or regex"));
    }

    #[test]
    fn quoted_values_may_contain_control_characters() {
        let text = "a=\"one\ttwo\" b=\"\u{1b}[0m\" c=3";
        let values: Vec<String> = pairs(text).map(|(_, value)| value.into_owned()).collect();
        assert_eq!(values, ["one\ttwo", "\u{1b}[0m", "3"]);
    }

    proptest! {
        #[test]
        fn arbitrary_text_does_not_panic(text in "[a=\" \\\\ü\n]{0,20}") {
            assert!(pairs(&text).count() <= text.len());
        }
    }
}

//! `stage.regex`, and regular expression compilation for all stages.

use ::regex::{CaptureLocations, Regex};
use model::re2;
use syntax::Block;

use super::row::{Row, Text};
use super::stage::Edit;

/// Compiles a regular expression in Go's RE2 syntax.
///
/// # Errors
/// Returns an error if the expression is invalid in Go.
pub fn compile(expression: &str) -> Result<Regex, String> {
    compile_with_groups(expression).map(|(regex, _)| regex)
}

/// Capture group names, indexed by group number.
pub(super) type GroupNames = Vec<Option<Box<str>>>;

/// Compiles a regular expression and also returns its group names.
pub(super) fn compile_with_groups(expression: &str) -> Result<(Regex, GroupNames), String> {
    let translation = re2::translate(expression).map_err(|error| error.to_string())?;
    Ok((translation.compile().map_err(|error| error.to_string())?, translation.group_names))
}

/// Extracts the named capture groups of a regular expression.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "RegexStage::check")]
pub struct RegexStage {
    /// RE2 expression. Each named group, `(?P<name>…)`, is extracted under its name.
    #[syntax(required)]
    pub expression: String,
    /// Name of the extracted value to parse. By default, the stage parses the line.
    pub source: Option<String>,
    /// Whether to also set the named groups as labels.
    pub labels_from_groups: bool,
}

impl RegexStage {
    fn check(&self) -> Result<(), String> {
        self.build().map(drop)
    }

    pub(super) fn lint(&self) -> Option<String> {
        let (_, names) = compile_with_groups(&self.expression).ok()?;
        names.iter().all(Option::is_none).then(|| {
            let expression = &self.expression;
            format!(
                "stage.regex: {expression:?} extracts nothing because it has no named group; use \
                 (?P<name>…)"
            )
        })
    }

    pub(super) fn build(&self) -> Result<RegexExtractor, String> {
        if self.expression.is_empty() {
            return Err("expression must not be empty".to_owned());
        }
        if self.source.as_deref() == Some("") {
            return Err("source must not be empty".to_owned());
        }
        let (regex, names) = compile_with_groups(&self.expression)?;
        let named =
            names.into_iter().enumerate().filter_map(|(number, name)| Some((number, name?.into_string())));
        Ok(RegexExtractor {
            regex,
            names: named.collect(),
            source: self.source.clone(),
            sets_labels: self.labels_from_groups,
        })
    }
}

pub(super) struct RegexExtractor {
    regex: Regex,
    names: Vec<(usize, String)>,
    source: Option<String>,
    sets_labels: bool,
}

impl Edit for RegexExtractor {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let Some(input) = row.input(self.source.as_deref()) else { return true };
        let mut locations: CaptureLocations = self.regex.capture_locations();
        if self.regex.captures_read(&mut locations, &input).is_none() {
            return true;
        }
        for (number, name) in &self.names {
            let span = locations.get(*number).unwrap_or_default();
            let value: Text<'a> = super::formats::substring(&input, span.0..span.1);
            if self.sets_labels && crate::names::is_name(name) {
                row.labels.set(name, value.clone());
            }
            row.extract(name, value);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{config_error, run};

    #[test]
    fn named_groups_are_extracted() {
        let stages = r#"
            stage.regex {
                expression = "^(?P<ip>\\S+) (?P<user>x)?(\\d+)"
                labels_from_groups = true
            }
            stage.regex {
                expression = "(?P<net>\\d+)$"
                source = "ip"
            }
            stage.labels { values = {net = ""} }
        "#;
        let out = run(stages, &["10.0.0.7 200", "nothing"]);
        assert_eq!(
            (out.labels(0), out.labels(1)),
            (r#"{app="a", ip="10.0.0.7", net="7"}"#.into(), r#"{app="a"}"#.into())
        );
        assert!(config_error("stage.regex { expression = \"(?<\" }").contains("error parsing regexp"));
        assert!(config_error("stage.regex { expression = \"\" }").contains("must not be empty"));
    }
}

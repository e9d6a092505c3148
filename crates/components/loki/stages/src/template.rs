//! `stage.template` and `stage.replace`, which use Go templates.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::regex::Regex;
use component::BuildError;
use gotmpl::{MissingKey, Value as Data};
use regex_syntax::hir::{Hir, HirKind};
use syntax::Block;

use super::functions::{MissingArgument, functions, rewrite};
use super::regex::compile_with_groups;
use super::row::Row;
use super::stage::{BuildContext, Edit};
use super::template_data::UsedNames;
use super::warning::Warning;

/// The maximum number of `range` iterations, so that a template cannot stall the pipeline.
const MAX_RANGE_ITERATIONS: u64 = 10_000;

/// The name of the top-level template.
const MAIN: &str = "template";

fn parse(text: &str, key: MissingKey, argument: MissingArgument) -> Result<gotmpl::Template, String> {
    let template = gotmpl::Template::new(MAIN).funcs(functions(argument)).missing_key(key);
    let template = template.max_range_iters(MAX_RANGE_ITERATIONS).parse(text);
    let mut template = template.map_err(|error| format!("template {text:?}: {error}"))?;
    let names: Vec<String> = template.templates().into_iter().map(str::to_owned).collect();
    for name in names {
        let Some(mut tree) = template.lookup(&name).cloned() else { continue };
        rewrite(&mut tree).map_err(|error| format!("template {text:?}: {error}"))?;
        template = template.add_parse_tree(&name, tree);
    }
    Ok(template)
}

fn used_names(template: &gotmpl::Template) -> UsedNames {
    template.lookup(MAIN).map_or(UsedNames::All, UsedNames::of)
}

/// Executes the rewritten tree, which is only accessible by name. A blank template may have no named tree.
fn execute(template: &gotmpl::Template, data: BTreeMap<Arc<str>, Data>) -> gotmpl::Result<String> {
    let data = Data::Map(Arc::new(data));
    if template.lookup(MAIN).is_some() {
        template.execute_template_to_string(MAIN, &data)
    } else {
        template.execute_to_string(&data)
    }
}

/// Sets an extracted value from a Go template, which can use Sprig functions
/// (<https://masterminds.github.io/sprig/>).
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Template::check")]
pub struct Template {
    /// Name of the extracted value to set. An empty result removes the value.
    #[syntax(required)]
    pub source: String,
    /// Go template. `{{ .Value }}` is the current value of `source`, `{{ .Entry }}` is the line, and `{{
    /// .name }}` is the extracted value `name`.
    #[syntax(required)]
    pub template: String,
}

impl Template {
    fn check(&self) -> Result<(), String> {
        if self.source.is_empty() {
            return Err("source must not be empty".to_owned());
        }
        parse(&self.template, MissingKey::default(), MissingArgument::Fail).map(drop)
    }

    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<TemplateStage, BuildError> {
        let message = "stage.template failed and left its value unchanged; the debug log has the error";
        let template =
            parse(&self.template, MissingKey::default(), MissingArgument::Fail).map_err(BuildError::new)?;

        Ok(TemplateStage {
            source: self.source.clone(),
            used_names: used_names(&template),
            template,
            errors: context.template_errors("template", message)?,
        })
    }
}

pub(super) struct TemplateStage {
    source: String,
    template: gotmpl::Template,
    used_names: UsedNames,
    errors: Warning,
}

/// The error can quote the line, which may contain a secret, so only the debug log has it.
fn report_template_error(errors: &Warning, error: &dyn std::fmt::Display) {
    errors.add(1);
    tracing::debug!(%error, "a template failed");
}

impl Edit for TemplateStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let mut data = self.used_names.data(row);
        if let Some(value) = row.text(&self.source) {
            data.insert("Value".into(), Data::String(Arc::from(&*value)));
        }
        if self.used_names.contains("Entry") {
            data.insert("Entry".into(), Data::String(Arc::from(&*row.line)));
        }

        match execute(&self.template, data) {
            Ok(text) if text.is_empty() => row.remove_value(&self.source),
            Ok(text) => row.extract(&self.source, text),
            Err(error) => report_template_error(&self.errors, &error),
        }
        true
    }
}

/// Replaces the text that the capture groups of a regular expression match.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Replace::check")]
pub struct Replace {
    /// RE2 expression. The text that each capture group matches is replaced.
    #[syntax(required)]
    pub expression: String,
    /// Name of the extracted value to modify. By default, the stage modifies the line.
    pub source: String,
    /// Replacement for each captured text. It is a Go template in which `{{ .Value }}` is the captured text.
    pub replace: String,
}

impl Replace {
    /// A missing value counts as empty, because a failed template would leave the text unredacted.
    fn parse_replacement(&self) -> Result<gotmpl::Template, String> {
        parse(&self.replace, MissingKey::ZeroValue, MissingArgument::Empty)
    }

    fn check(&self) -> Result<(), String> {
        if self.expression.is_empty() {
            return Err("expression must not be empty".to_owned());
        }
        compile_with_groups(&self.expression)?;
        self.parse_replacement().map(drop)
    }

    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<ReplaceStage, BuildError> {
        let message = "stage.replace failed and left the text unchanged; the debug log has the error";
        let (regex, names) = compile_with_groups(&self.expression).map_err(BuildError::new)?;
        let mut nested_counts = vec![0; regex.captures_len()];
        if let Ok(hir) = regex_syntax::parse(regex.as_str()) {
            count_nested_groups(&hir, &mut nested_counts);
        }
        let template = self.parse_replacement().map_err(BuildError::new)?;

        Ok(ReplaceStage {
            regex,
            nested_counts,
            names: names.into_iter().map(|name| name.map(Into::into)).collect(),
            source: Some(self.source.clone()).filter(|source| !source.is_empty()),
            is_literal: !self.replace.contains("{{"),
            text: self.replace.clone(),
            used_names: used_names(&template),
            template,
            errors: context.template_errors("replace", message)?,
        })
    }
}

/// Stores the number of groups inside each capture group, by group number.
fn count_nested_groups(hir: &Hir, counts: &mut [usize]) {
    if let HirKind::Capture(capture) = hir.kind()
        && let Some(count) = counts.get_mut(capture.index as usize)
    {
        *count = capture.sub.properties().explicit_captures_len();
    }
    for sub in hir.kind().subs() {
        count_nested_groups(sub, counts);
    }
}

pub(super) struct ReplaceStage {
    regex: Regex,
    /// The number of groups inside each capture group.
    nested_counts: Vec<usize>,
    names: Vec<Option<String>>,
    source: Option<String>,
    /// Whether the replacement is literal text, which is the common case.
    is_literal: bool,
    text: String,
    template: gotmpl::Template,
    used_names: UsedNames,
    errors: Warning,
}

impl Edit for ReplaceStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let Some(input) = row.input(self.source.as_deref()) else { return true };
        if !self.regex.is_match(&input) {
            return true;
        }
        let Some((text, named_groups)) = self.replace_groups(&input, row) else { return true };
        match &self.source {
            Some(name) => row.extract(name, text),
            None => row.line = text.into(),
        }
        for (name, value) in named_groups {
            row.extract(name, value);
        }
        true
    }
}

/// The new text, and the replacements of the named groups in the first match.
type ReplaceOutput<'s> = (String, Vec<(&'s String, String)>);

impl ReplaceStage {
    fn replace_groups(&self, input: &str, row: &Row<'_>) -> Option<ReplaceOutput<'_>> {
        let mut data = if self.is_literal { BTreeMap::new() } else { self.used_names.data(row) };
        let (mut text, mut copied_until) = (String::with_capacity(input.len()), 0);
        let mut named_groups = Vec::new();
        for (match_index, captures) in self.regex.captures_iter(input).enumerate() {
            let mut last_replaced_group = 0;
            for (group, matched) in captures.iter().enumerate().skip(1) {
                let Some(matched) = matched else { continue };
                let replacement = if self.is_literal {
                    self.text.clone()
                } else {
                    data.insert("Value".into(), Data::String(matched.as_str().into()));
                    let replacement = execute(&self.template, data.clone());
                    replacement.inspect_err(|error| report_template_error(&self.errors, error)).ok()?
                };
                if match_index == 0
                    && let Some(Some(name)) = self.names.get(group)
                {
                    named_groups.push((name, replacement.clone()));
                }
                // Skip groups that were replaced as part of an enclosing group, including an empty one at its
                // end.
                if copied_until <= matched.start() && group > last_replaced_group {
                    last_replaced_group = group + self.nested_counts.get(group).copied().unwrap_or_default();
                    text.push_str(&input[copied_until..matched.start()]);
                    text.push_str(&replacement);
                    copied_until = matched.end();
                }
            }
        }
        text.push_str(&input[copied_until..]);
        Some((text, named_groups))
    }
}

#[cfg(test)]
mod tests {
    use model::{Labels, Receipt};

    use super::*;
    use crate::testing::{config_error, run};

    fn render(template: &str, line: &str) -> String {
        let stages = format!(
            "stage.regex {{ expression = \"^(?P<v>\\\\S+)\" }}\nstage.template {{\nsource = \"v\"\ntemplate = {}\n}}\nstage.output {{ source = \"v\" }}",
            syntax::quoted(template)
        );
        run(&stages, &[line]).lines().remove(0)
    }

    #[test]
    fn template_gets_only_the_values_that_it_can_read() {
        let labels: Labels = [("a", "1"), ("b", "2"), ("c", "3"), ("d", "4")].into_iter().collect();
        let receipt = Receipt::default();
        let row = Row::new(0, "", &labels, &[], &receipt);

        for (text, count) in [
            ("{{ .a | ToUpper }}{{ .missing }}", 1),
            ("{{ if eq .a .b }}x{{ else }}{{ (.c) }}{{ end }}", 3),
            ("{{ with .a }}{{ $.b }}{{ end }}", 2),
            ("{{ $x := .a }}{{ $x }}{{ (dict `k` .b).k }}", 2),
            ("{{ toJson . }}", 4),
            ("{{ index $ `d` }}", 4),
            ("{{ $all := . }}{{ $all.c }}", 4),
            ("{{ define `t` }}{{ .d }}{{ end }}{{ template `t` . }}", 4),
        ] {
            let template = parse(text, MissingKey::default(), MissingArgument::Fail).unwrap();
            let data = used_names(&template).data(&row);
            assert_eq!(data.len(), count, "{text}");

            let expected = execute(&template, UsedNames::All.data(&row)).unwrap();
            assert_eq!(execute(&template, data).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn nested_group_is_replaced_with_its_enclosing_group() {
        let stages = r#"
            stage.replace {
                expression = "(?P<Company>([A-Z][\\w]* )+(Inc|LLC)(\\b|$))"
                replace    = "COMPANY"
            }
        "#;
        assert_eq!(run(stages, &["by Foo Bar Inc. today"]).lines(), ["by COMPANY. today"]);
    }

    #[test]
    fn templates_produce_values() {
        for (template, expected) in [
            ("{{ .Value }} {{ .app }} {{ .Entry }}", "Warn a Warn x"),
            ("{{ ToUpper .Value }}{{ ToLower .Value }}", "WARNwarn"),
            ("{{ if eq .Value \"Warn\" }}yes{{ else }}no{{ end }}", "yes"),
            ("{{ Replace .Value \"a\" \"o\" -1 }}", "Worn"),
            ("{{ TrimPrefix .Value \"W\" }}{{ TrimSpace \" b \" }}", "arnb"),
            ("{{ regexReplaceAll \"(a)r\" .Value \"${1}x\" }}", "Waxn"),
            ("{{ .missing }}", "<no value>"),
            ("{{ $levels := dict \"Warn\" \"4\" }}{{ get $levels .Value }}", "4"),
            ("{{ .Value | lower | trunc 2 | quote }}", "\"wa\""),
            ("{{ default \"d\" .none }}{{ contains \"ar\" .Value }}{{ substr 1 3 .Value }}", "dtruear"),
            ("{{ int \"7\" | add 1 }}", "8"),
            ("{{ fromJson \"[200,1.5]\" | toJson }}", "[200,1.5]"),
            ("{{ title \"a-b c_d\" }}", "A-B C_d"),
        ] {
            assert_eq!(render(template, "Warn x"), expected, "{template}");
        }
        assert_eq!(
            render("{{ if false }}x{{ end }}", "Warn x"),
            "Warn x",
            "an empty result removes the value"
        );
        assert!(
            config_error("stage.template {\nsource = \"a\"\ntemplate = \"{{ nothing }}\"\n}")
                .contains("nothing")
        );
    }

    #[test]
    fn missing_value_fails_functions_that_require_a_string() {
        for template in [
            "id-{{ .none | ToLower }}",
            "id-{{ trunc 2 .none }}",
            "id-{{ contains \"a\" .none }}",
            "id-{{ regexReplaceAll \"a\" .none \"b\" }}",
        ] {
            assert_eq!(render(template, "Warn x"), "Warn", "{template}");
        }
        assert_eq!(render("{{ .none | default \"D\" | lower }}", "Warn x"), "d");
        assert_eq!(render("{{ cat .none .Value \"y\" }}{{ quote .none }}", "Warn x"), "Warn y");
    }

    #[test]
    fn index_of_a_missing_key_is_empty_in_a_map_of_strings() {
        for (template, expected) in [
            ("<{{ index (split `/` .Value) `_1` }}>", "<>"),
            (
                "{{ $parts := splitn `a` 2 .Value }}<{{ index $parts `_2` | upper }}{{ index $parts `_1` }}>",
                "<rn>",
            ),
            ("{{ eq (index (split `/` .Value) `_1`) `` }}", "true"),
            ("{{ index (dict `a` `b`) `c` }}", "<no value>"),
            ("{{ index . `none` }}", "<no value>"),
            ("{{ index (fromJson `{\"a\": [1, 2]}`) `a` 1 }}", "2"),
        ] {
            assert_eq!(render(template, "Warn x"), expected, "{template}");
        }

        let stage = "stage.replace {\nexpression = \"(x)\"\nreplace = \"<{{ index . `none` }}>\"\n}";
        assert_eq!(run(stage, &["x"]).lines(), ["<>"]);
    }

    #[test]
    fn missing_value_does_not_prevent_redaction() {
        for template in ["***{{ .none | ToLower }}", "***{{ regexReplaceAll \"a\" .none \"b\" }}"] {
            let stages = format!(
                "stage.replace {{\nexpression = \"pw=(.+)\"\nreplace = {}\n}}",
                syntax::quoted(template)
            );
            assert_eq!(run(&stages, &["pw=secret"]).lines(), ["pw=***"], "{template}");
        }
    }

    #[test]
    fn groups_are_replaced() {
        let lines = ["ip 10.0.0.1 pw=secret ip 10.0.0.2"];
        let replaced = |block: &str| run(&format!("stage.replace {{\n{block}\n}}"), &lines).lines().remove(0);
        assert_eq!(
            replaced("expression = \"pw=(\\\\S+)\"\nreplace = \"***\""),
            "ip 10.0.0.1 pw=*** ip 10.0.0.2"
        );
        assert_eq!(
            replaced("expression = \"ip (\\\\S+)\"\nreplace = \"<{{ .Value | ToUpper }}>\""),
            "ip <10.0.0.1> pw=secret ip <10.0.0.2>"
        );
        assert_eq!(replaced("expression = \"pw=(\\\\S+)\""), "ip 10.0.0.1 pw= ip 10.0.0.2");
        assert_eq!(replaced("expression = \"none(x)\""), lines[0]);
    }
}

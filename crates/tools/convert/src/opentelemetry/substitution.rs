//! Converts `${…}` as the OpenTelemetry Collector expands it:
//! <https://github.com/open-telemetry/opentelemetry-collector/blob/main/confmap/expand.go>

use syntax::quoted;

use crate::Report;
use crate::block::{self, Body};
use crate::expression::{Concatenation, expression, numbered};
use crate::variables::is_name_character;
use crate::yaml::{self, Node, Section, Value};

/// The maximum nesting of substitutions, which bounds the recursion.
const MAX_DEPTH: usize = 16;
const FILE_LABEL: &str = "substitution";

/// Replaces the substitutions in all values. Returns the files that they read.
pub(super) fn convert(config: &mut Section, report: &mut Report) -> SubstitutedFiles {
    let mut converter = Converter::default();
    config.0.iter_mut().for_each(|(_, node)| converter.visit(node, report));

    SubstitutedFiles(converter.files)
}

/// The expression for the path of each substituted file, with the line of its first use.
pub(super) struct SubstitutedFiles(Vec<(String, usize)>);

impl SubstitutedFiles {
    /// Adds a `local.file` for each file that `blocks` refer to. Files of omitted settings need not exist.
    pub(super) fn prepend_readers(self, mut blocks: Vec<String>, report: &mut Report) -> Vec<String> {
        // The path of a file can refer to an earlier file.
        for (index, (path, line)) in self.0.into_iter().enumerate().rev() {
            let label = numbered(FILE_LABEL, index);
            let reference = format!("local.file.{label}.content");
            if !blocks.iter().any(|block| block.contains(&reference)) {
                continue;
            }

            let mut body = Body::at_line(line);
            body.set("filename", path).set("is_secret", "true");
            if let Some(reader) = block::component("local.file", &label, &body, report) {
                blocks.insert(0, reader);
            }
        }
        blocks
    }
}

#[derive(Default)]
struct Converter {
    /// The expression for the path of each file, with the line of its first use.
    files: Vec<(String, usize)>,
    /// The line of the current value.
    line: usize,
}

impl Converter {
    fn visit(&mut self, node: &mut Node, report: &mut Report) {
        match &mut node.value {
            Value::Scalar(text, _) if text.contains('$') => {
                self.line = node.line;
                match self.convert_scalar(text) {
                    Ok(value) => node.value = value,
                    Err(advice) => report.reject("this substitution", node.line, &advice),
                }
            }
            Value::List(items) => items.iter_mut().for_each(|item| self.visit(item, report)),
            Value::Map(section) => section.0.iter_mut().for_each(|(_, node)| self.visit(node, report)),
            _ => {}
        }
    }

    /// Converts a scalar. Only one that consists of a single substitution can have a type other than string.
    fn convert_scalar(&mut self, text: &str) -> Result<Value, String> {
        let Some((uri, "")) = text.strip_prefix('$').and_then(split_uri) else {
            return self.convert_text(text, 0);
        };

        if let Some(document) = uri.strip_prefix("yaml:").filter(|document| !document.contains('$')) {
            let mut node = yaml::read(document).map_err(|_| "its content is not valid YAML")?;
            node.shift_lines(self.line.saturating_sub(1));
            return Ok(node.value);
        }
        Ok(Value::Substitution(self.convert_uri(uri, 0)?))
    }

    /// Converts a string that may contain substitutions.
    fn convert_text(&mut self, text: &str, depth: usize) -> Result<Value, String> {
        let mut result = Concatenation::default();
        let mut rest = text;

        while let Some((before, after)) = rest.split_once('$') {
            result.push_text(before);

            if let Some((uri, tail)) = split_uri(after) {
                result.push_expression(self.convert_uri(uri, depth)?);
                rest = tail;
            } else {
                // `$$` and a lone `$` both produce a dollar sign.
                result.push_text("$");
                rest = after.strip_prefix('$').unwrap_or(after);
            }
        }

        result.push_text(rest);
        Ok(result.into_value())
    }

    fn string_expression(&mut self, text: &str, depth: usize) -> Result<String, String> {
        Ok(expression(&self.convert_text(text, depth + 1)?.node(), "string"))
    }

    /// Returns the string expression for the content of `${…}`. Errors omit the content, which may be secret.
    fn convert_uri(&mut self, uri: &str, depth: usize) -> Result<String, String> {
        if depth > MAX_DEPTH {
            return Err(format!("it is nested more than {MAX_DEPTH} levels deep"));
        }

        let (scheme, selector) = match uri.split_once(':') {
            Some((scheme, selector)) if !selector.starts_with('-') && !scheme.contains('$') => {
                (scheme, selector)
            }
            _ => ("env", uri),
        };

        match scheme {
            "env" => self.convert_variable(selector, depth),
            "file" => {
                let path = self.string_expression(selector, depth)?;
                let index = self.files.iter().position(|(other, _)| *other == path).unwrap_or_else(|| {
                    self.files.push((path, self.line));
                    self.files.len() - 1
                });

                // The file is a secret, and the argument decides whether its value is displayed.
                Ok(format!("convert.nonsensitive(local.file.{}.content)", numbered(FILE_LABEL, index)))
            }
            "yaml" => self.string_expression(selector, depth),
            "http" | "https" => {
                Err("write a placeholder, and fetch the value with remote.http in the result".into())
            }
            _ => Err(format!("the provider {} is not supported, so use env or file", quoted(scheme))),
        }
    }

    /// Converts `NAME` or `NAME:-default`.
    fn convert_variable(&mut self, selector: &str, depth: usize) -> Result<String, String> {
        let (name, default) = split_default(selector);
        let is_valid = !name.is_empty() && name.chars().all(is_name_character);
        if !is_valid && !name.contains("${") {
            return Err(
                "a variable's name has only letters, digits and _, and a default follows :-".to_owned()
            );
        }

        let variable = format!("sys.env({})", self.string_expression(name, depth)?);
        match default {
            Some(default) => Ok(format!("coalesce({variable}, {})", self.string_expression(default, depth)?)),
            None => Ok(variable),
        }
    }
}

/// Splits the text after a dollar sign into the content of its braces and the rest. `{1}` does not match: the
/// source rejects it, and it can only be meant as a group of a regular expression.
fn split_uri(text: &str) -> Option<(&str, &str)> {
    let inside =
        text.strip_prefix('{').filter(|inside| !inside.starts_with(|first: char| first.is_ascii_digit()))?;
    let end = find_outside_nested(inside, "}")?;

    Some((&inside[..end], &inside[end + 1..]))
}

fn split_default(selector: &str) -> (&str, Option<&str>) {
    match find_outside_nested(selector, ":-") {
        Some(index) => (&selector[..index], Some(&selector[index + 2..])),
        None => (selector, None),
    }
}

/// Finds the first occurrence of `pattern` that is not inside a nested substitution.
fn find_outside_nested(text: &str, pattern: &str) -> Option<usize> {
    let mut depth = 0_usize;

    for (index, character) in text.char_indices() {
        if depth == 0 && text[index..].starts_with(pattern) {
            return Some(index);
        }

        if text[index..].starts_with("${") {
            depth += 1;
        } else if character == '}' {
            depth = depth.saturating_sub(1);
        }
    }
    None
}

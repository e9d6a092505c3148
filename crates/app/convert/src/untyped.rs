//! Substitutions in settings that accept any type, such as the value of an attribute.
//!
//! The source parses the text as YAML, and uses the text itself if that fails. An expression cannot recover
//! from a failure, so it parses only the forms that it can recognize, and the others get a warning.

use syntax::{Stability, StdlibOptions, stdlib};

use crate::yaml::{self, Node, Value};
use crate::{Report, deferred};

/// Converts a substitution that is the whole value of an untyped setting. Warns about the substitutions whose
/// list or map would stay text.
pub fn resolve(node: Node, type_name: &str, setting: &str, report: &mut Report) -> Node {
    match &node.value {
        Value::Substitution(text) if type_name == "any" => {
            Node { line: node.line, value: Value::Expression(value(text, node.line, setting, report)) }
        }
        Value::List(_) | Value::Map(_) if type_name.contains("any") => {
            warn_about_nested(&node, setting, report);
            node
        }
        _ => node,
    }
}

/// Returns the expression for the value of a substitution whose text is the expression `text`.
pub fn value(text: &str, line: usize, setting: &str, report: &mut Report) -> String {
    // The content of a file is unknown, and is often in block style.
    let may_stay_text =
        current_text(text).is_none_or(|current| is_collection(&current) && !is_flow_collection(&current));

    if may_stay_text {
        let message = format!(
            "{setting}: a substituted list or map in block style stays text: write it as [a, b] or {{a: b}}"
        );
        report.warn_data_change(line, &message);
    }
    deferred::scalar_or_flow_collection(text)
}

/// Nested values are not parsed as collections, because many are strings in the source, such as the regular
/// expression `[a-z]` of a log operator.
fn warn_about_nested(node: &Node, setting: &str, report: &mut Report) {
    match &node.value {
        Value::List(items) => items.iter().for_each(|item| warn_about_nested(item, setting, report)),
        Value::Map(section) => {
            section.0.iter().for_each(|(_, item)| warn_about_nested(item, setting, report))
        }
        Value::Substitution(text) if current_text(text).is_none_or(|current| is_collection(&current)) => {
            let message =
                format!("{setting}: a substituted list or map stays text here: write it in this file");
            report.warn_data_change(node.line, &message);
        }
        _ => {}
    }
}

/// Evaluates a string expression in the environment of this process. Returns `None` if it reads a file.
fn current_text(expression: &str) -> Option<String> {
    let options = StdlibOptions { version: String::new(), stability: Stability::GenerallyAvailable };
    let (file, _) = syntax::parse("", &format!("text = {expression}"));

    let value = syntax::eval(&file.body.attribute("text")?.value, &stdlib::root(&options)).ok()?;
    Some(value.as_str().unwrap_or_default().to_owned())
}

fn is_collection(text: &str) -> bool {
    match yaml::read(text).map(|node| node.value) {
        Ok(Value::List(_)) => true,
        // A text without a document is also read as an empty mapping.
        Ok(Value::Map(section)) => !section.0.is_empty(),
        _ => false,
    }
}

fn is_flow_collection(text: &str) -> bool {
    text.trim().starts_with(['[', '{']) && text.trim().ends_with([']', '}'])
}

//! Substitutions in settings that accept any type, such as the value of an attribute.
//!
//! The source parses the text as YAML, and uses the text itself if that fails. An expression cannot recover
//! from a failure, so invalid YAML is an error at run time unless the conversion already knows the text.

use syntax::{Stability, StdlibOptions, stdlib};

use crate::yaml::{self, Node, Value};
use crate::{Report, deferred};

/// The keys of a log operator that accept any type. Others can be strings that resemble a collection, such as
/// the regular expression `[a-z]`.
const UNTYPED_OPERATOR_KEYS: [&str; 2] = ["value", "mapping"];

/// Converts the substitutions in the untyped parts of an argument of type `type_name`.
pub fn resolve(mut node: Node, type_name: &str, setting: &str, report: &mut Report) -> Node {
    match (type_name, &node.value) {
        ("any", _) | ("map(any)", Value::Map(_)) => resolve_all(&mut node, setting, report),
        ("list(map(any))", _) => resolve_operators(&mut node, setting, report),
        _ => {}
    }
    node
}

/// Returns the expression for the value of a substitution whose text is the expression `text`.
pub fn value(text: &str, line: usize, setting: &str, report: &mut Report) -> String {
    let parsed = deferred::any_value(text);

    // The content of a file is unknown during the conversion.
    let Some(current) = evaluate(text) else { return parsed };
    if evaluate(&parsed).is_some() {
        return parsed;
    }

    // The source ignores text after a collection, so it would not use the text itself.
    if current.as_str().is_some_and(starts_with_collection) {
        report.reject(setting, line, "the substituted list or map is not valid YAML, so correct it");
    }
    deferred::scalar(text)
}

fn resolve_all(node: &mut Node, setting: &str, report: &mut Report) {
    match &mut node.value {
        Value::List(items) => items.iter_mut().for_each(|item| resolve_all(item, setting, report)),
        Value::Map(section) => section.0.iter_mut().for_each(|(_, item)| resolve_all(item, setting, report)),
        Value::Substitution(text) => node.value = Value::Expression(value(text, node.line, setting, report)),
        Value::Scalar(..) | Value::Expression(_) => {}
    }
}

fn resolve_operators(node: &mut Node, setting: &str, report: &mut Report) {
    let Value::List(operators) = &mut node.value else { return };

    for operator in operators {
        resolve_operator_keys(operator, setting, report);
    }
}

/// Also searches the parsers that an operator embeds, such as `severity`.
fn resolve_operator_keys(node: &mut Node, setting: &str, report: &mut Report) {
    let Value::Map(section) = &mut node.value else { return };

    for (key, item) in &mut section.0 {
        if UNTYPED_OPERATOR_KEYS.contains(&key.as_str()) {
            resolve_all(item, setting, report);
        } else {
            resolve_operator_keys(item, setting, report);
        }
    }
}

/// Evaluates an expression in the environment of this process. Returns `None` if it fails or reads a file.
pub fn evaluate(expression: &str) -> Option<syntax::Value> {
    let options = StdlibOptions { version: String::new(), stability: Stability::GenerallyAvailable };
    let (file, _) = syntax::parse("", &format!("value = {expression}"));

    syntax::eval(&file.body.attribute("value")?.value, &stdlib::root(&options)).ok()
}

fn starts_with_collection(text: &str) -> bool {
    // A mapping in block style has no end, so only brackets and braces can precede other text.
    let is_flow_style = text.trim_start().starts_with(['[', '{']);

    is_flow_style && yaml::read(text).is_ok()
}

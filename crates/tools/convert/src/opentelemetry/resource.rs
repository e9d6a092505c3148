//! Converts the actions of the `resource` processor to OTTL statements for `otelcol.processor.transform`.

use syntax::quoted;

use super::super::Report;
use super::super::yaml::{Node, Quoting, Section, Value};
use super::pipelines::Signal;
use crate::untyped;

/// Returns the settings of an equivalent `transform` processor for these signals.
pub(super) fn to_transform(
    id: &str,
    mut config: Section,
    signals: &[Signal],
    report: &mut Report,
) -> Section {
    let mut statements = Vec::new();
    for node in config.take_list("attributes") {
        let line = node.line;
        match action_statements(id, node.section(), report) {
            Some(values) => statements.extend(values.into_iter().map(|value| Node { line, value })),
            None => {
                let advice = "express it as a statement of the transform processor";
                report.reject(&format!("this action of processor {id}"), line, advice);
            }
        }
    }
    report.unsupported_keys(&format!("processors {id}"), config);
    let mut transform = Section::default();
    if statements.is_empty() {
        return transform;
    }
    let group = Value::map([("context", Value::text("resource")), ("statements", Value::List(statements))]);
    for signal in signals {
        let key = format!("{}_statements", signal.singular());
        transform.put(&key, Value::List(vec![group.clone().node()]));
    }
    transform
}

/// Converts one action, or returns `None` if it is invalid or has no exact equivalent.
fn action_statements(id: &str, mut action: Section, report: &mut Report) -> Option<Vec<Value>> {
    let name = action.take_text("action")?.to_lowercase();
    let mut statements = Vec::new();
    if name == "delete" {
        for (setting, function) in [("key", "delete_key"), ("pattern", "delete_matching_keys")] {
            if let Some(node) = action.take(setting) {
                let argument = quoted(&node.text()?);
                statements.push(Value::text(format!("{function}(resource.attributes, {argument})")));
            }
        }
    } else {
        statements.push(set_statement(id, &name, &mut action, report)?);
    }
    (action.0.is_empty() && !statements.is_empty()).then_some(statements)
}

/// Converts an `insert`, `update` or `upsert` action.
fn set_statement(id: &str, name: &str, action: &mut Section, report: &mut Report) -> Option<Value> {
    let target = attribute(&action.take_text("key")?);
    let suffix = match name {
        "insert" => format!(") where {target} == nil"),
        "update" => format!(") where {target} != nil"),
        "upsert" => ")".to_owned(),
        _ => return None,
    };
    let prefix = format!("set({target}, ");
    let line = action.get("value").map_or(0, |node| node.line);
    let value = match action.take("value").map(|node| node.value) {
        // `set` ignores nil, as the action ignores a missing source attribute.
        None => attribute(&action.take_text("from_attribute")?),
        Some(Value::Scalar(text, Quoting::Quoted)) => quoted(&text),
        Some(Value::Scalar(text, Quoting::Plain)) => plain_literal(&text),
        // The value of an environment variable is known only at run time, so it is quoted then.
        Some(Value::Expression(value)) => {
            let (prefix, suffix) = (quoted(&prefix), quoted(&suffix));
            return Some(Value::Expression(format!("{prefix} + string.format(\"%q\", {value}) + {suffix}")));
        }
        Some(Value::Substitution(text)) => {
            let literal =
                ottl_literal(&untyped::value(&text, line, &format!("processors {id} value"), report));
            return Some(Value::Expression(format!("{} + {literal} + {}", quoted(&prefix), quoted(&suffix))));
        }
        Some(Value::List(_) | Value::Map(_)) => return None,
    };
    Some(Value::text(format!("{prefix}{value}{suffix}")))
}

/// Returns an expression that formats a value as JSON, which is also an OTTL literal.
fn ottl_literal(value: &str) -> String {
    // `encoding.to_json` accepts only objects.
    let object = format!("encoding.to_json({{v = {value}}})");

    format!(r#"string.trim_suffix(string.trim_prefix({object}, "{{\"v\":"), "}}")"#)
}

fn attribute(key: &str) -> String {
    format!("resource.attributes[{}]", quoted(key))
}

/// Converts an unquoted YAML scalar to an OTTL literal of the same type.
fn plain_literal(text: &str) -> String {
    if ["true", "false"].contains(&text) {
        return text.to_owned();
    }
    match (text.parse::<i64>(), text.parse::<f64>()) {
        (Ok(integer), _) => integer.to_string(),
        (_, Ok(float)) if text.contains('.') && float.is_finite() => format!("{float:?}"),
        _ => quoted(text),
    }
}

//! Corrections for specific arguments whose value has the form that another agent uses.

use syntax::ast::Attribute;
use syntax::{Diagnostic, Mistake, expression_text, quoted};

use super::{Correction, string_items};

/// Returns the correction of an error at an attribute of the block `parent`.
pub(super) fn correct(parent: &str, attribute: &Attribute, error: &Diagnostic) -> Option<Correction> {
    let name = &*attribute.name.name;
    let value = &attribute.value;
    let mistake = error.mistake();

    if mistake == Some(Mistake::BlockAsAttribute) {
        return as_block(attribute);
    }
    if error.span != value.span {
        return None;
    }

    let is_label_map = matches!(name, "labels" | "external_labels") || parent.starts_with("stage.");
    let text = match name {
        "regex" => quoted(&string_items(value)?.join("|")),
        "relabel_rules" => format!("{}.rules", value.dotted_name()?.strip_suffix(".receiver")?),
        _ if is_label_map && mistake == Some(Mistake::ArrayForObject) => as_object(&string_items(value)?),
        _ => return None,
    };
    Some(Correction::replace(value.span, &text))
}

/// Rewrites an attribute as the block whose main argument it is.
fn as_block(attribute: &Attribute) -> Option<Correction> {
    let name = &*attribute.name.name;
    let value = expression_text(&attribute.value);

    let argument = match name {
        "clustering" if value == "true" || value == "false" => "enabled",
        "namespaces" if string_items(&attribute.value).is_some() => "names",
        _ => return None,
    };

    Some(Correction::replace(attribute.span(), &format!("{name} {{ {argument} = {value} }}")))
}

/// Writes items of the form `name=value` or `name` as an object. In a stage, an empty value means the name.
fn as_object(items: &[String]) -> String {
    let pairs = items.iter().map(|item| item.split_once('=').unwrap_or((item, "")));
    let fields: Vec<String> =
        pairs.map(|(name, value)| format!("{} = {}", quoted(name), quoted(value))).collect();

    format!("{{ {} }}", fields.join(", "))
}

//! The variables and exports of a node that the command may know.

use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;

use component::Targets;
use model::LabelsList;
use regex::Regex;
use runtime::EvaluatedBlock;
use serde::{Deserialize, Serialize};
use syntax::{FromValue as _, OptionalSecret, Statement, ToValue as _, Value};

/// Stands for a secret, as in all other output.
pub(crate) const MASK: &str = "xxxxx";
/// The number of items of a list that are searched for a variable's value. Longer lists are discovered.
const MAX_SEARCHED_ITEMS: usize = 100;

/// Matches a masked password or parameter, whose length is that of the secret.
static SIZED_MASK: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r#"([:=])x+([@&"]|$)"#).ok());

/// Gives the masks in an address the same length, so that a secret and its placeholder are equal.
pub(super) fn with_equal_masks(text: &str) -> String {
    SIZED_MASK
        .as_ref()
        .map(|pattern| pattern.replace_all(text, "${1}xxxxx${2}").into_owned())
        .unwrap_or_default()
}

/// Returns the values of the variables that the blocks read. A secret is masked. A value that the HTTP API
/// does not already return among the arguments is omitted.
pub(super) fn variables(blocks: &[EvaluatedBlock]) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();

    for block in blocks {
        for name in &block.variables {
            if !variables.contains_key(name) {
                let value = std::env::var_os(name).unwrap_or_default();
                let value = disclose(name, &value.to_string_lossy(), &block.redacted_arguments);
                variables.extend(value.map(|value| (name.clone(), value)));
            }
        }
    }
    variables
}

fn disclose(name: &str, value: &str, arguments: &[Statement]) -> Option<String> {
    if value.is_empty() {
        return Some(String::new());
    } else if syntax::is_known_secret(value) || syntax::is_secret_name(name) {
        return Some(MASK.to_owned());
    }

    // The arguments have a duration in its normal form.
    let masked = mask(value);
    let is_visible = syntax::parse_duration(value).is_ok()
        || attributes(arguments).into_iter().any(|argument| contains_text(argument, &masked));
    is_visible.then_some(masked)
}

/// Masks the passwords and the registered secrets in a text.
pub(super) fn mask(text: &str) -> String {
    let masked = syntax::mask_passwords(text);
    if masked == text { text.to_owned() } else { with_equal_masks(&masked) }
}

/// Returns the values of all attributes, including those of nested blocks.
pub(super) fn attributes(body: &[Statement]) -> Vec<&Value> {
    let mut values = Vec::new();
    for statement in body {
        match statement {
            Statement::Attribute { value, .. } => values.push(value),
            Statement::Block { body, .. } => values.extend(attributes(body)),
        }
    }
    values
}

fn contains_text(value: &Value, text: &str) -> bool {
    match value {
        Value::String(string) => string.contains(text) || with_equal_masks(string).contains(text),
        Value::OptionalSecret(string) => string.as_plain().is_some_and(|string| string.contains(text)),
        Value::Number(_) | Value::Bool(_) => value.to_string() == text,
        Value::Array(items) => {
            items.stream(0).take(MAX_SEARCHED_ITEMS).any(|item| contains_text(&item, text))
        }
        _ => {
            value.to_object().is_some_and(|fields| fields.iter().any(|(_, field)| contains_text(field, text)))
        }
    }
}

/// An export with its secrets masked.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) enum Export {
    /// The index of a list of targets, which is sent separately.
    Targets(usize),
    Secret,
    /// Text that could be a secret, but is not.
    Content(String),
    Object(BTreeMap<String, Self>),
    /// A string, a number, or a list of those.
    Json(serde_json::Value),
}

impl Export {
    /// Converts an export, given its `redacted` form and the redacted arguments of the components that read it.
    /// Receivers and other capsules have no result.
    pub(super) fn new(
        value: &Value,
        redacted: &Value,
        readers: &[&Value],
        lists: &mut Vec<LabelsList>,
    ) -> Option<Self> {
        Some(match (value, redacted) {
            (Value::Object(fields), _) => {
                let redacted_fields = redacted.to_object();
                let fields = fields.iter().filter_map(|(name, field)| {
                    let redacted =
                        redacted_fields.as_ref().map_or(Some(redacted), |fields| fields.get(name))?;
                    Some((name.to_string(), Self::new(field, redacted, readers, lists)?))
                });
                Self::Object(fields.collect())
            }
            (_, Value::OptionalSecret(text)) if !text.is_secret() => Self::Content(text.expose().to_owned()),
            (_, Value::Secret(_) | Value::OptionalSecret(_)) => {
                visible_url(value, readers).map_or(Self::Secret, Self::Content)
            }
            (_, Value::Array(_)) => match Targets::from_value(value) {
                Ok(Targets(list)) => {
                    lists.push(list);
                    Self::Targets(lists.len() - 1)
                }
                Err(_) => Self::Json(to_json(redacted)?),
            },
            _ => Self::Json(to_json(redacted)?),
        })
    }

    pub(super) fn to_value(&self, lists: &HashMap<usize, LabelsList>) -> Value {
        match self {
            Self::Targets(index) => Targets(lists.get(index).cloned().unwrap_or_default()).to_value(),
            Self::Secret => Value::OptionalSecret(OptionalSecret::hidden(MASK)),
            Self::Content(text) => Value::OptionalSecret(OptionalSecret::plain(text.as_str())),
            Self::Object(fields) => Value::object(
                fields.iter().map(|(name, field)| (name.as_str(), field.to_value(lists))).collect(),
            ),
            Self::Json(json) => syntax::json::from_json(json),
        }
    }
}

/// Returns the masked form of a hidden URL, if the arguments of a reader have exactly that. A mere mask would be
/// no valid argument.
fn visible_url(value: &Value, readers: &[&Value]) -> Option<String> {
    let secret = syntax::Secret::from_value(value).ok()?;
    let masked = mask(secret.expose().trim());
    (masked.contains("://") && readers.iter().any(|argument| contains_text(argument, &masked)))
        .then_some(masked)
}

fn to_json(value: &Value) -> Option<serde_json::Value> {
    match value {
        Value::String(text) => Some((**text).into()),
        Value::Number(_) | Value::Bool(_) => value.to_string().parse().ok(),
        Value::Array(items) => items.stream(0).map(|item| to_json(&item)).collect(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_that_the_arguments_show_are_disclosed() {
        let url = Statement::attribute("url", Value::String("http://me:xxxxx@host/push".into()));
        let arguments = [Statement::block("endpoint", None, vec![url])];

        for (name, value, expected) in [
            ("URL", "http://me:secret@host", Some("http://me:xxxxx@host")),
            ("DB_PASSWORD", "host", Some(MASK)),
            ("INTERVAL", "90s", Some("90s")),
            ("UNSET", "", Some("")),
            ("COMPARED", "something else", None),
        ] {
            assert_eq!(disclose(name, value, &arguments).as_deref(), expected, "{name}");
        }
    }
}

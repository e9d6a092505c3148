//! Types shared by operator resources: label selectors and relabeling rules. A missing, null or empty field
//! is unset.

use std::collections::BTreeMap;

use model::relabel::{
    Action, Config, DEFAULT_REGEX, DEFAULT_REPLACEMENT, DEFAULT_SEPARATOR, NameScheme, Rules,
};
use serde::Deserialize;

use crate::object::nullable;
use crate::selector::Requirement;

/// The label selector of an operator resource.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LabelSelector {
    #[serde(deserialize_with = "nullable")]
    match_labels: BTreeMap<String, String>,
    #[serde(deserialize_with = "nullable")]
    match_expressions: Vec<Expression>,
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct Expression {
    #[serde(deserialize_with = "nullable")]
    key: String,
    #[serde(deserialize_with = "nullable")]
    operator: String,
    #[serde(deserialize_with = "nullable")]
    values: Vec<String>,
}

impl LabelSelector {
    /// Returns the requirements of the selector.
    ///
    /// # Errors
    /// Fails if an expression is invalid.
    pub fn requirements(&self) -> Result<Vec<Requirement>, String> {
        let labels = self.match_labels.iter().map(|(key, value)| Ok(Requirement::equal(key, value)));
        let expressions = self.match_expressions.iter();
        labels
            .chain(expressions.map(|expression| {
                Requirement::new(&expression.key, &expression.operator, &expression.values)
            }))
            .collect()
    }
}

/// A relabeling rule. An explicitly empty separator or replacement is kept, because an empty replacement
/// deletes a label.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Relabeling {
    #[serde(deserialize_with = "nullable")]
    source_labels: Vec<String>,
    separator: Option<String>,
    #[serde(deserialize_with = "nullable")]
    target_label: String,
    #[serde(deserialize_with = "nullable")]
    regex: String,
    #[serde(deserialize_with = "nullable")]
    modulus: u64,
    replacement: Option<String>,
    #[serde(deserialize_with = "nullable")]
    action: String,
}

/// Converts the rules of a field. Actions are case-insensitive. The rules are validated here, so that errors
/// number them as the object does.
///
/// # Errors
/// Fails if a rule is invalid.
pub fn relabel_configs(field: &str, rules: &[Relabeling], names: NameScheme) -> Result<Vec<Config>, String> {
    let rule = |rule: &Relabeling| {
        let or_default =
            |text: &str, default: &str| if text.is_empty() { default.to_owned() } else { text.to_owned() };
        let action: Result<Action, _> = or_default(&rule.action.to_lowercase(), "replace").parse();
        Ok(Config {
            source_labels: rule.source_labels.clone(),
            separator: rule.separator.clone().unwrap_or_else(|| DEFAULT_SEPARATOR.to_owned()),
            regex: or_default(&rule.regex, DEFAULT_REGEX),
            modulus: rule.modulus,
            target_label: rule.target_label.clone(),
            replacement: rule.replacement.clone().unwrap_or_else(|| DEFAULT_REPLACEMENT.to_owned()),
            action: action.map_err(|error: model::relabel::Error| format!("{field}: {error}"))?,
        })
    };
    let rules: Vec<Config> = rules.iter().map(rule).collect::<Result<_, String>>()?;
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || "_${}".contains(character);
    let invalid_index = rules.iter().position(|rule| !rule.target_label.chars().all(is_allowed));
    if let Some(index) = invalid_index.filter(|_| names == NameScheme::Legacy) {
        return Err(format!(
            "{field}: rule {}: {:?} is not a valid label name",
            index + 1,
            rules[index].target_label
        ));
    }
    match Rules::with_names(rules.clone(), names) {
        Ok(_) => Ok(rules),
        Err(error) => Err(format!("{field}: {error}")),
    }
}

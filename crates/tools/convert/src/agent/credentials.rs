//! Expands the variables of a file, except those in credentials, which become expressions. The Agent expands
//! the text before it parses it, so any other variable can decide which components the result has.

use std::collections::HashSet;

use crate::Report;
use crate::expression::Concatenation;
use crate::variables;
use crate::yaml::{self, Node, Value};

/// Encloses the index of a variable in the text that replaces it. It is valid in any YAML scalar.
const DELIMITER: &str = "__COLLECTOR_VARIABLE__";

/// The endings of the keys whose value is a credential.
const CREDENTIAL_SUFFIXES: [&str; 17] = [
    "access_key",
    "api_key",
    "application_key",
    "authorization",
    "certificate_key",
    "community",
    "connection_string",
    "consumer_key",
    "credentials",
    "data_source_name",
    "key_pem",
    "mongodb_uri",
    "password",
    "private_key",
    "secret",
    "secret_key",
    "token",
];

/// The endings of the keys whose lists and mappings can contain credentials under any name.
const COLLECTION_SUFFIXES: [&str; 4] = ["data_source_names", "headers", "proxy_connect_header", "secrets"];

/// The endings of the keys whose value can be a URL with user information or a token in its query.
const URL_SUFFIXES: [&str; 5] = ["addr", "address", "endpoint", "uri", "url"];

/// One use of a variable.
struct Variable {
    /// The current value.
    value: String,
    /// The expression that reads it at run time.
    expression: String,
}

/// Parses a file whose variables have the values that `value_of` returns.
///
/// # Errors
/// The expanded text is not valid YAML.
pub fn read(
    file: &str,
    value_of: impl Fn(&str) -> Option<String>,
    report: &mut Report,
) -> Result<Node, String> {
    let mut uses = Vec::new();
    let marked = variables::replace(file, |name, default| {
        let value = variables::value_or(value_of(name), default);
        uses.push(Variable { value, expression: variables::lookup(name, default) });
        marker(uses.len() - 1)
    });

    let mut deferred = HashSet::new();
    match yaml::read(&marked) {
        Ok(node) => find_credentials(&node, "", false, &uses, &mut deferred),
        Err(_) => report.warn(
            "a variable contains YAML settings, so the values of all variables are written into the result; \
             replace its credentials with sys.env",
        ),
    }

    let mut node = yaml::read(&expand(&marked, &uses, &deferred))?;
    insert_expressions(&mut node, &uses);
    Ok(node)
}

fn marker(index: usize) -> String {
    format!("{DELIMITER}{index}{DELIMITER}")
}

/// Returns the text before the first marker, the index of its variable, and the rest.
fn split_marker<'a>(text: &'a str, uses: &[Variable]) -> Option<(&'a str, usize, &'a str)> {
    let (before, rest) = text.split_once(DELIMITER)?;
    let (index, after) = rest.split_once(DELIMITER)?;
    let index = index.parse::<usize>().ok().filter(|index| *index < uses.len())?;

    Some((before, index, after))
}

/// Replaces the markers with the values of their variables, except for the `deferred` ones.
fn expand(mut text: &str, uses: &[Variable], deferred: &HashSet<usize>) -> String {
    let mut expanded = String::new();
    while let Some((before, index, after)) = split_marker(text, uses) {
        expanded.push_str(before);
        if deferred.contains(&index) {
            expanded.push_str(&marker(index));
        } else {
            expanded.push_str(&uses[index].value);
        }
        text = after;
    }

    expanded.push_str(text);
    expanded
}

/// Adds the variables in the credentials of a node to `found`. `key` is the key of the node or of its list.
fn find_credentials(node: &Node, key: &str, is_secret: bool, uses: &[Variable], found: &mut HashSet<usize>) {
    let key_ends_with = |suffixes: &[&str]| suffixes.iter().any(|suffix| key.ends_with(*suffix));
    let has_secret_items = is_secret || key_ends_with(&COLLECTION_SUFFIXES);

    match &node.value {
        Value::List(items) => {
            for item in items {
                find_credentials(item, key, has_secret_items, uses, found);
            }
        }
        Value::Map(section) => {
            for (name, item) in &section.0 {
                let is_private_key = name == "key" && key.ends_with("tls_config");
                find_credentials(item, name, has_secret_items || is_private_key, uses, found);
            }
        }
        Value::Scalar(text, _) => {
            let is_secret_url =
                key_ends_with(&URL_SUFFIXES) && expand(text, uses, &HashSet::new()).contains(['@', '?']);
            if !(is_secret || is_secret_url || key_ends_with(&CREDENTIAL_SUFFIXES)) {
                return;
            }

            let mut rest = text.as_str();
            while let Some((_, index, after)) = split_marker(rest, uses) {
                found.insert(index);
                rest = after;
            }
        }
        Value::Expression(_) | Value::Substitution(_) => {}
    }
}

/// Converts the scalars that still contain markers to expressions.
fn insert_expressions(node: &mut Node, uses: &[Variable]) {
    match &mut node.value {
        Value::List(items) => items.iter_mut().for_each(|item| insert_expressions(item, uses)),
        Value::Map(section) => section.0.iter_mut().for_each(|(_, item)| insert_expressions(item, uses)),
        Value::Scalar(text, _) if text.contains(DELIMITER) => {
            let mut result = Concatenation::default();
            let mut rest = text.as_str();
            while let Some((before, index, after)) = split_marker(rest, uses) {
                result.push_text(before);
                result.push_expression(uses[index].expression.clone());
                rest = after;
            }

            result.push_text(rest);
            node.value = result.into_value();
        }
        Value::Scalar(..) | Value::Expression(_) | Value::Substitution(_) => {}
    }
}

//! Finds the queries in the templates of alerting rules.

use std::sync::LazyLock;

use regex::Regex;

use crate::selector::VARIABLE;
use crate::variables::{OPAQUE, pattern};

static ACTION: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?s)\{\{.*?\}\}"));
static CALL: LazyLock<Regex> = LazyLock::new(|| pattern(r"[\s({|]query[\s|)}]"));
/// A verb of `printf`.
static VERB: LazyLock<Regex> = LazyLock::new(|| pattern(r"%[\[\]\d.+-]*[a-z]"));

/// Returns the strings in the actions of a template that calls `query`, with variables for their verbs.
pub(crate) fn queries(template: &str) -> Vec<String> {
    let actions: Vec<&str> = ACTION.find_iter(template).map(|action| action.as_str()).collect();
    if !actions.iter().any(|action| CALL.is_match(action)) {
        return Vec::new();
    }

    let unquote = |string: &str| {
        serde_json::from_str(string).unwrap_or_else(|_| string.trim_matches(['`', '"']).to_owned())
    };
    let strings =
        actions.iter().flat_map(|action| OPAQUE.find_iter(action)).map(|string| unquote(string.as_str()));

    // A string without any name only formats a result.
    let named = strings.filter(|text| VERB.replace_all(text, "").contains(char::is_alphabetic));
    named.map(|text| VERB.replace_all(&text, VARIABLE).into_owned()).collect()
}

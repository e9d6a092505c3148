//! Finds every metric that a query might use, if it cannot be parsed.

use std::sync::LazyLock;

use regex::{Captures, Regex};

use crate::selector::{Patterns, Selector, VARIABLE};
use crate::variables::{OPAQUE, pattern};

/// A possible metric name. MetricsQL allows dots, and escapes.
static WORD: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?:[\w:.]|\\\W)+"));
/// The matchers of a selector, and the word before them.
static MATCHERS: LazyLock<Regex> = LazyLock::new(|| pattern(r"([\w:.]*)\s*(\{[^{}]*\}?)"));
/// Places for a variable that is not a metric: among labels, in a range, or as a function.
static NO_METRIC: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\{[^{}]*\}|\[[^\]]*\]|(\w+\s+)?\b(by|without)\s*\([^)]*\)|\b(on|ignoring|group_left|group_right)\s*\([^)]*\)|\w+\s*\(",
    )
});
/// Words that can precede a selector without being its name.
const OPERATORS: [&str; 11] =
    ["", "and", "or", "unless", "bool", "atan2", "group_left", "group_right", "if", "ifnot", "default"];

/// Blanks out strings and comments, and keeps all positions.
pub(crate) fn without_strings(query: &str) -> String {
    OPAQUE.replace_all(query, |found: &Captures<'_>| " ".repeat(found[0].len())).into_owned()
}

/// Whether a word is only variables and separators.
fn is_unknown(word: &str) -> bool {
    !word.replace(VARIABLE, "").contains(char::is_alphabetic)
}

/// Whether a variable could be a whole metric name.
pub(crate) fn has_unknown_metric(query: &str) -> bool {
    let code = without_strings(query);
    let operands = NO_METRIC.replace_all(&code, " ");

    WORD.find_iter(&operands).any(|word| word.as_str().contains(VARIABLE) && is_unknown(word.as_str()))
}

/// Returns selectors that match at least what the query does.
pub(crate) fn selectors(query: &str, patterns: &mut Patterns) -> Vec<Selector> {
    let words = WORD.find_iter(query).map(|word| word.as_str().replace('\\', ""));
    let mut selectors: Vec<_> =
        words.filter(|word| !is_unknown(word)).map(|word| Selector::of_name(&word, patterns)).collect();

    for found in MATCHERS.captures_iter(&without_strings(query)) {
        let matchers = found.get(2).map_or("", |matchers| &query[matchers.range()]);
        if !OPERATORS.contains(&found[1].to_lowercase().as_str()) && !matchers.contains("__name__") {
            continue;
        }

        let mut selector = Selector::parse(matchers, patterns).unwrap_or_default();
        selector.forget_values();
        selector.text = matchers.replace(VARIABLE, "$var");
        selectors.push(selector);
    }
    selectors
}

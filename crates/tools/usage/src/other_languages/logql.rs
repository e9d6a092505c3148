//! The syntax that only LogQL has.

use std::sync::LazyLock;

use regex::Regex;

use crate::selector::VARIABLE;
use crate::variables::pattern;

/// A stream selector that is followed by a pipeline stage, or is the argument of a function for log sizes.
static LOG_EXPRESSION: LazyLock<Regex> = LazyLock::new(|| {
    let matcher = format!(r#"(?:\w+\s*(?:=~?|![=~])\s*""|{VARIABLE})"#);
    let selector = format!(r"\{{\s*(?:{matcher}\s*,?\s*)+\}}\s*(?:{VARIABLE}\s*)*");
    let range = r"\[[^\]]*\]\s*";
    // In PromQL, `!=` compares with a number or a vector.
    let stage = r#"(?:\|[^|]|!~|!=\s*(?:""|ip\s*\())"#;

    let pipeline = format!(r"(?:^|[(,])\s*{selector}(?:{range})?{stage}");
    let size = format!(r"\bbytes_(?:rate|over_time)\s*\(\s*{selector}{range}");
    pattern(&format!("{pipeline}|{size}"))
});

/// Whether a query, whose strings must be empty, has syntax that only LogQL has.
pub(super) fn matches(code: &str) -> bool {
    LOG_EXPRESSION.is_match(code)
}

//! Recognizes LogQL by its syntax, for queries whose data source has no known type.
//!
//! A mistake would drop metrics that are in use, so only syntax that neither PromQL nor MetricsQL has counts.
//! A query such as `rate({job="a"}[5m])` is valid in all three, and counts as PromQL.

use std::sync::LazyLock;

use model::labels::METRIC_NAME;
use regex::{Captures, Regex};

use crate::selector::VARIABLE;
use crate::variables::{OPAQUE, pattern};

/// The starts of template actions, whose branches can be queries in different languages.
const TEMPLATE_DELIMITERS: [&str; 2] = ["{{", "{%"];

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

/// Whether a query can only be LogQL. Its variables must have been replaced.
pub(crate) fn is_certain(query: &str) -> bool {
    let code = OPAQUE.replace_all(query, placeholder);
    let is_template = TEMPLATE_DELIMITERS.iter().any(|delimiter| code.contains(delimiter));

    !is_template && !code.contains(METRIC_NAME) && LOG_EXPRESSION.is_match(&code)
}

/// Returns a space for a comment, and an empty string literal for a string.
fn placeholder(found: &Captures<'_>) -> &'static str {
    if found[0].starts_with('#') { " " } else { r#""""# }
}

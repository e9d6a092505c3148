//! The syntax that only TraceQL has.
//!
//! A field alone is not sufficient, because `{span.kind="server"}` is also MetricsQL. Neither is every
//! operator between selectors, because `{name="a"} > {name="b"}` is also PromQL.

use std::sync::LazyLock;

use regex::Regex;

use crate::variables::pattern;

/// An attribute with or without a scope, or an intrinsic with a scope.
const QUALIFIED_FIELD: &str = r#"(?:span|resource|event|link|instrumentation|parent|trace)?[.:][\w.:/"-]+"#;
/// The intrinsics that need no scope.
const INTRINSICS: &str = "name|duration|kind|status|statusMessage|rootName|rootServiceName|traceDuration|\
                          childCount|nestedSetLeft|nestedSetRight|nestedSetParent";
/// The values without quotes, other than numbers and durations.
const KEYWORDS: &str = "true|false|nil|ok|error|unset|unspecified|internal|server|client|producer|consumer";
/// The operators between spansets, except those that PromQL has too.
const SPANSET_OPERATORS: &str = r"&&|\|\||[!&]?(?:>>|<<|~)|[!&][<>]";
/// The functions that can start a pipeline.
const PIPELINE_FUNCTIONS: &str = r"by|select|coalesce|count|avg|min|max|sum|rate|compare|\w+_over_time";

/// The start of a spanset. A query that starts otherwise may name a metric.
static START: LazyLock<Regex> = LazyLock::new(|| pattern(r"^[\s(]*\{"));

/// A condition that is not a label matcher, or an operator that PromQL lacks.
static TRACE_EXPRESSION: LazyLock<Regex> = LazyLock::new(|| {
    let field = format!(r"(?:{QUALIFIED_FIELD}|(?:{INTRINSICS})\b)");
    // Braces after a word are the matchers of a metric.
    let spanset = r"(?:^|[^\w\s])\s*\{[\s(!]*";
    let constant = format!(r"(?:-?\d[\w.]*|{KEYWORDS})\s*[)}}]");
    let connective = r"(?:&&|\|\|)";

    let alternatives = [
        // `{ .region = "a" }`
        format!(r#"{spanset}\.[\w"]+[^{{}}]*="#),
        // `{ duration > 1s }` or `{ status = error }`
        format!(r"{spanset}{field}\s*(?:[<>]|!?=\s*{constant})"),
        // `{ name = "a" && $filter }` or `{ $filter && name = "a" }`
        format!(r"{spanset}(?:{field}[^{{}}]*{connective}|[^{{}}]*{connective}[\s(!]*{field})"),
        // `{ name = "a" } >> { name = "b" }`
        format!(r"\}}[\s)]*(?:{SPANSET_OPERATORS})[\s(]*\{{[\s(!]*(?:{field}|\}})"),
        // `{} | rate()`
        format!(r"\}}[\s)]*\|\s*(?:{PIPELINE_FUNCTIONS})\s*\("),
    ];
    pattern(&alternatives.join("|"))
});

/// Whether a query, whose strings must be empty, has syntax that only TraceQL has.
pub(super) fn matches(code: &str) -> bool {
    START.is_match(code) && TRACE_EXPRESSION.is_match(code)
}

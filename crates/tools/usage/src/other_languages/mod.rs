//! Recognizes LogQL and TraceQL by their syntax, for queries whose data source has no known type.
//!
//! A mistake would drop metrics that are in use, so only syntax that neither PromQL nor MetricsQL has counts.
//! A query such as `rate({job="a"}[5m])` is valid in LogQL and in PromQL, and counts as PromQL.

mod logql;
mod traceql;

use model::labels::METRIC_NAME;
use regex::Captures;

use crate::query::Query;
use crate::variables::{self, OPAQUE};

/// The starts of template actions, whose branches can be queries in different languages.
const TEMPLATE_DELIMITERS: [&str; 2] = ["{{", "{%"];

/// Whether `expansion`, which is `query` with its variables replaced, can only be LogQL or TraceQL.
pub(crate) fn is_certain(query: &Query, expansion: &str) -> bool {
    if code_of(expansion).is_some_and(|code| logql::matches(&code)) {
        return true;
    }

    // An expansion lacks the quotes that a format can add, and `{status=500}` is TraceQL only without them.
    is_traceql(expansion) && (!may_have_format(query) || is_traceql(&query.text))
}

fn is_traceql(text: &str) -> bool {
    code_of(&variables::as_wildcards(text)).is_some_and(|code| traceql::matches(&code))
}

/// Whether a query, or an option that it may insert, has a variable with a format.
fn may_have_format(query: &Query) -> bool {
    let mut options = query.variables.iter().flat_map(|known| known.0.values().flatten());

    variables::has_format(&query.text) || options.any(|option| variables::has_format(option))
}

/// Returns a query with empty strings and without comments, or `None` if it may use metrics in any case.
fn code_of(query: &str) -> Option<String> {
    let code = OPAQUE.replace_all(query, placeholder);
    let is_template = TEMPLATE_DELIMITERS.iter().any(|delimiter| code.contains(delimiter));

    (!is_template && !code.contains(METRIC_NAME)).then(|| code.into_owned())
}

/// Returns a space for a comment, and an empty string literal for a string.
fn placeholder(found: &Captures<'_>) -> &'static str {
    if found[0].starts_with('#') { " " } else { r#""""# }
}

//! Translates the query of a Grafana variable into PromQL that needs the same series.
//!
//! Grafana stores such a query as text, such as `label_values(up, job)`, or as the fields of its editor.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use crate::variables::pattern;

/// A selector of all series.
const EVERYTHING: &str = r#"{__name__!=""}"#;

// The values of `qryType`, which is Grafana's `PromVariableQueryType`.
const LABEL_NAMES: u64 = 0;
const LABEL_VALUES: u64 = 1;
const METRIC_NAMES: u64 = 2;
const QUERY_RESULT: u64 = 3;
const SERIES_QUERY: u64 = 4;
const CLASSIC_QUERY: u64 = 5;

/// The arguments of `label_values([selector,] label)`.
static LABEL_VALUES_ARGUMENTS: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?s)^(?:(.*),)?\s*([^,]+?)\s*$"));

/// Returns PromQL for the `query` field of a variable, if it has a query.
pub(crate) fn to_promql(query: &Value) -> Option<String> {
    // Grafana runs the text if there is one, and its editor then omits the other fields.
    let texts = [query, &query["query"], &query["__legacyStringValue"]];
    let text = texts.into_iter().filter_map(Value::as_str).find(|text| !text.trim().is_empty());

    match text {
        Some(text) => Some(from_text(text)),
        None => editor_text(query).map(|text| from_text(&text)),
    }
}

/// Returns the text that Grafana's editor produces from its fields.
fn editor_text(query: &Value) -> Option<String> {
    let field = |name: &str| query[name].as_str().unwrap_or_default();

    Some(match query["qryType"].as_u64()? {
        LABEL_NAMES => format!("label_names({})", field("match")),
        LABEL_VALUES => format!("label_values({}, {})", editor_selector(query), field("label")),
        METRIC_NAMES => format!("metrics({})", field("metric")),
        QUERY_RESULT => format!("query_result({})", field("varQuery")),
        SERIES_QUERY => field("seriesQuery").to_owned(),
        CLASSIC_QUERY => field("classicQuery").to_owned(),
        // The type of a later Grafana may use any series.
        _ => EVERYTHING.to_owned(),
    })
}

/// Returns the selector that consists of the fields `metric` and `labelFilters`.
fn editor_selector(query: &Value) -> String {
    let filters = query["labelFilters"].as_array().into_iter().flatten();
    let mut matchers: Vec<String> = filters.filter_map(editor_matcher).collect();

    // Inside a matcher, the name may have any characters.
    match query["metric"].as_str() {
        Some(metric) if metric.contains(['{', '$', '[']) => return metric.to_owned(),
        Some("") | None => {}
        Some(metric) => matchers.push(format!("__name__={}", Value::from(metric))),
    }
    format!("{{{}}}", matchers.join(","))
}

/// Grafana inserts the value of a filter without escaping it.
fn editor_matcher(filter: &Value) -> Option<String> {
    Some(format!("{}{}\"{}\"", filter["label"].as_str()?, filter["op"].as_str()?, filter["value"].as_str()?))
}

fn from_text(query: &str) -> String {
    let call = query.trim().strip_suffix(')').and_then(|call| call.split_once('('));

    match call.map(|(function, arguments)| (function.trim(), arguments.trim())) {
        Some(("label_names", "")) => EVERYTHING.to_owned(),
        Some(("label_names", part)) if !part.contains('{') => metrics_containing(part),
        Some(("query_result" | "label_names", inner)) => inner.to_owned(),
        Some(("metrics", part)) => format!("group({})", metrics_containing(part)),
        Some(("label_values", arguments)) => label_values(arguments),
        _ => query.to_owned(),
    }
}

/// Returns a selector of the metrics whose names contain a match of a regular expression.
fn metrics_containing(part: &str) -> String {
    format!("{{__name__=~`.*(?:{part}).*`, __name__!=\"\"}}")
}

fn label_values(arguments: &str) -> String {
    let Some(parts) = LABEL_VALUES_ARGUMENTS.captures(arguments) else { return String::new() };

    let selector = parts.get(1).map(|selector| selector.as_str());
    let selector = selector.filter(|selector| !selector.trim_matches(['{', '}', ' ']).is_empty());
    format!("group by ({}) ({})", &parts[2], selector.unwrap_or(EVERYTHING))
}

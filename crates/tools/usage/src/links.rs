//! Finds the queries in links to Grafana's Explore and to the graph page of Prometheus.

use std::sync::LazyLock;

use percent_encoding::percent_decode_str;
use regex::Regex;
use serde_json::{Value, json};

use crate::variables::pattern;

/// The variable that replaces the actions of an alert template.
const TEMPLATE_VARIABLE: &str = "${template}";

/// A parameter with the JSON state of Explore: `panes` in schema version 1, and `left` or `right` before.
static EXPLORE_STATE: LazyLock<Regex> = LazyLock::new(|| pattern(r"[?&;](?:panes|left|right)="));
/// A parameter with the query of a graph.
static GRAPH_QUERY: LazyLock<Regex> = LazyLock::new(|| pattern(r"[?&;]g\d+\.expr="));
/// A query in malformed JSON.
static EXPR_FIELD: LazyLock<Regex> = LazyLock::new(|| pattern(r#""expr"\s*:\s*("(?:[^"\\]|\\.)*")"#));
static TEMPLATE_ACTION: LazyLock<Regex> = LazyLock::new(|| pattern(r"\{\{.*?\}\}"));

/// Returns what the links in a text open, as objects with `expr` and `datasource` fields at any depth.
pub(crate) fn destinations(text: &str) -> Vec<Value> {
    let opens_explore = text.contains("explore?");
    if !opens_explore && !text.contains(".expr=") {
        return Vec::new();
    }
    let text = TEMPLATE_ACTION.replace_all(text, regex::NoExpand(TEMPLATE_VARIABLE));

    // A query that is only an action repeats that of its alert.
    let graphs = parameter_values(&GRAPH_QUERY, &text).filter(|query| query != TEMPLATE_VARIABLE);
    let states = parameter_values(&EXPLORE_STATE, &text).filter(|_| opens_explore);

    graphs.map(|query| json!({"expr": query})).chain(states.map(|state| explore_state(&state))).collect()
}

/// Returns the decoded values of the parameters that `start` matches. In Markdown or HTML, the last value of
/// a link includes the text after it, up to the next such parameter.
fn parameter_values<'a>(start: &'a Regex, text: &'a str) -> impl Iterator<Item = String> + 'a {
    start.split(text).skip(1).map(|rest| decode(rest.split_once('&').map_or(rest, |(value, _)| value)))
}

fn explore_state(text: &str) -> Value {
    // Other text may follow the link.
    let first_value = serde_json::Deserializer::from_str(text).into_iter::<Value>().next();

    match first_value {
        // The compact form is the time range, the data source and the queries.
        Some(Ok(Value::Array(items))) => json!({"datasource": items.get(2), "queries": items}),
        Some(Ok(state)) => state,
        // A variable outside a string makes the JSON valid only once Grafana has replaced it.
        _ => {
            let strings = EXPR_FIELD.captures_iter(text);
            let queries = strings.map(|field| {
                serde_json::from_str(&field[1]).unwrap_or_else(|_| field[1].trim_matches('"').to_owned())
            });
            queries.map(|query| json!({"expr": query})).collect()
        }
    }
}

/// Decodes the value of a URL parameter. A `%` that begins no escape stays, as in a link that was typed.
fn decode(value: &str) -> String {
    percent_decode_str(&value.replace('+', " ")).decode_utf8_lossy().into_owned()
}

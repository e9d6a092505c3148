//! Generates the components that drop or aggregate a selection.

use std::time::Duration;

use model::labels::METRIC_NAME;
use model::relabel::{NameScheme, is_valid_label_name};
use prometheus_components::aggregate::delay;
use runtime::ComponentInfo;
use scrape::declared_types::{COUNTER_SUFFIXES, has_counter_suffix};
use syntax::quoted;

use super::selection::{QUANTILE, Selection};
use super::summary::Summary;
use super::wiring;

/// Without this hint, a user who pastes the component finds that existing queries return nothing.
const RENAME_HINT: &str =
    "// The results get new metric names. To keep the names, set keep_metric_names = true in each rule.\n";

/// Returns the labels whose values the selection fixes.
fn fixed_labels(selection: &Selection) -> Vec<(String, String)> {
    let labels =
        [(METRIC_NAME, &*selection.metric), ("job", &*selection.job), ("instance", &*selection.instance)];
    let selector = selection.matchers();
    let selected =
        selector.iter().flat_map(|selector| selector.matchers()).map(|(name, _, value)| (name, value));

    let all = labels.into_iter().filter(|(_, value)| !value.is_empty()).chain(selected);
    all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Formats a label name for a selector.
fn promql_name(name: &str) -> String {
    if is_valid_label_name(name, NameScheme::Legacy) { name.to_owned() } else { promql_string(name) }
}

/// Returns a `prometheus.relabel` component that drops the selected series.
pub(super) fn drop_rule(selection: &Selection, components: &[ComponentInfo]) -> String {
    let fixed = fixed_labels(selection);
    let (mut names, mut patterns): (Vec<&str>, Vec<String>) =
        fixed.iter().map(|(name, value)| (name.as_str(), escape_regex(value))).unzip();
    if !selection.label.is_empty() {
        names.push(&selection.label);
        patterns.push(".+".to_owned());
    }
    format!(
        "{}\n\trule {{\n\t\tsource_labels = {}\n\t\tregex         = {}\n\t\taction        = \"drop\"\n\t}}\n}}\n",
        wiring::opening("prometheus.relabel", "drop", components),
        list(&names),
        quoted(&patterns.join(";")),
    )
}

/// Returns a `prometheus.aggregate` component that aggregates the selected series.
pub(super) fn aggregate_rule(
    selection: &Selection,
    summary: &Summary,
    components: &[ComponentInfo],
) -> String {
    let mut matchers: Vec<String> = fixed_labels(selection)
        .iter()
        .map(|(name, value)| format!("{}={}", promql_name(name), promql_string(value)))
        .collect();
    if !selection.label.is_empty() {
        matchers.push(format!("{}!=\"\"", promql_name(&selection.label)));
    }
    if summary.has_quantiles {
        matchers.push(format!("{QUANTILE}=\"\""));
    }
    let matchers = matchers.join(", ");
    // Counters and gauges need different outputs, so several metrics without metadata need several rules.
    let rules = if selection.metric.is_empty() && summary.typed_series > summary.series / 2 {
        vec![(format!("{{{matchers}}}"), "auto")]
    } else if selection.metric.is_empty() {
        let by_name = name_matchers(summary).into_iter();
        by_name.map(|(names, output)| (format!("{{{names}, {matchers}}}"), output)).collect()
    } else {
        let has_suffix = has_counter_suffix(&selection.metric);
        let output = if summary.is_counter.unwrap_or(has_suffix) { "total" } else { "sum" };
        vec![(format!("{{{matchers}}}"), output)]
    };
    // A window must not be shorter than the scrape interval.
    let minutes = summary.interval_ms.div_ceil(60_000).max(1);
    let without = list(&selection.removed_labels());
    let mut text = RENAME_HINT.to_owned() + &wiring::opening("prometheus.aggregate", "default", components);

    // A scrape that ends after its window was written adds nothing but its increases.
    let timeout = Duration::from_secs(summary.timeout_ms.div_ceil(1000));
    if timeout > delay::DEFAULT_TIMEOUT {
        let delay_seconds = delay::for_timeout(timeout).min(delay::MAX).as_secs();
        text.push_str(&format!("\tdelay      = \"{delay_seconds}s\"\n"));
    }

    for (selector, output) in rules {
        let needs_escapes = selector.contains(|c: char| c == '`' || syntax::is_display_control(c));
        let selector = if needs_escapes { quoted(&selector) } else { format!("`{selector}`") };
        text.push_str(&format!(
            "\n\trule {{\n\t\tmatch    = {selector}\n\t\twithout  = {without}\n\
             \t\tinterval = \"{minutes}m\"\n\t\toutputs  = [\"{output}\"]\n\t}}\n"
        ));
    }
    text + "}\n"
}

/// Returns matchers that divide all metric names by type, each with its output.
fn name_matchers(summary: &Summary) -> Vec<(String, &'static str)> {
    let mut counters = vec![format!(".+({})", COUNTER_SUFFIXES.join("|"))];
    let mut gauges = Vec::new();
    for name in &summary.misnamed {
        let declared = if has_counter_suffix(name) { &mut gauges } else { &mut counters };
        declared.push(escape_regex(name));
    }

    let matcher = |operator: &str, patterns: &[String]| {
        format!("{METRIC_NAME}{operator}{}", promql_string(&patterns.join("|")))
    };
    if gauges.is_empty() {
        return vec![(matcher("=~", &counters), "total"), (matcher("!~", &counters), "sum")];
    }

    vec![
        (format!("{}, {}", matcher("=~", &counters), matcher("!~", &gauges)), "total"),
        (matcher("!~", &counters), "sum"),
        (matcher("=~", &gauges), "sum"),
    ]
}

/// Quotes a string for a selector.
fn promql_string(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}

fn list(names: &[&str]) -> String {
    format!("[{}]", names.iter().map(|name| quoted(name)).collect::<Vec<_>>().join(", "))
}

/// Escapes the metacharacters of RE2.
fn escape_regex(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if r"\.+*?()|[]{}^$".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_covers_a_long_scrape_timeout() {
        let rule = |timeout_ms| {
            aggregate_rule(&Selection::default(), &Summary { timeout_ms, ..<_>::default() }, &[])
        };

        assert!(!rule(10_000).contains("delay"));
        assert!(rule(30_000).contains("\tdelay      = \"35s\"\n"));
    }
}

//! Tests that the printed `delay` suits both the scrape timeouts and the queries.

use super::*;

const APP_QUERY: &str = "sum(rate(app_total[1h]))";
const DB_QUERY: &str = "sum(rate(db_total[1h]))";

/// Returns an inventory in which `app_total` has this interval and timeout, in seconds.
fn slow_inventory(interval: i64, timeout: Option<i64>) -> Inventory {
    let mut inventory = inventory();

    let metric = inventory.metrics.get_mut("app_total").unwrap();
    metric.intervals = [interval * 1000].into();
    metric.max_timeout = timeout.map(|seconds| seconds * 1000);
    inventory
}

fn alert(query: &str, query_offset: &str) -> Value {
    json!({"query_offset": query_offset, "rules": [{"alert": "A", "expr": query}]})
}

fn usage_of(document: Value) -> Usage {
    read(document, &[]).unwrap()
}

/// Returns the rules for a timeout of 30 s.
fn slow_rules() -> String {
    plan_for(&usage_of(dashboard(APP_QUERY)), &slow_inventory(30, Some(30))).render()
}

/// Returns the rules without their `delay`.
fn without_delay(rules: &str) -> String {
    let lines: Vec<&str> = rules.lines().filter(|line| !line.trim_start().starts_with("delay")).collect();
    lines.join("\n")
}

#[test]
fn delay_covers_the_scrape_timeout() {
    for (interval, timeout, expected) in
        [(30, Some(30), "35s"), (60, Some(10), "15s"), (60, Some(2), "15s"), (1, Some(1), "6s")]
    {
        let plan = plan_for(&usage_of(dashboard(APP_QUERY)), &slow_inventory(interval, timeout));

        let rules = plan.render();
        assert!(rules.contains(&format!("delay = \"{expected}\"")), "{rules}");
    }
}

#[test]
fn longest_timeout_of_all_nodes_counts() {
    for (first, second) in [(Some(20), Some(10)), (Some(10), Some(20)), (None, Some(20))] {
        let mut merged = slow_inventory(60, first);
        merged.merge(slow_inventory(60, second));

        assert_eq!(merged.metrics["app_total"].max_timeout, Some(20_000));
    }
}

#[test]
fn metric_without_a_suitable_delay_is_reported_and_not_aggregated() {
    for (document, timeout, reason) in [
        (alert(APP_QUERY, "64s"), 30, "need a delay of 35s, but a rule allows only 34s"),
        (dashboard(APP_QUERY), 600, "the maximum is 10m"),
    ] {
        let plan = plan_for(&usage_of(document), &slow_inventory(timeout, Some(timeout)));

        assert_eq!(aggregation(&plan), None);
        assert_eq!(plan.delay, None);
        assert_eq!(plan.savings.by_aggregation, 0);
        assert!(plan.delay_conflicts["app_total"].contains(reason), "{:?}", plan.delay_conflicts);
    }
}

#[test]
fn shared_delay_favors_the_larger_saving() {
    let usage = usage_of(json!([dashboard(APP_QUERY), alert(DB_QUERY, "30s")]));

    for (remaining_series, delay, omitted) in [(1, "35s", "db_total"), (500, "15s", "app_total")] {
        let mut inventory = slow_inventory(30, Some(30));
        inventory.metrics.get_mut("app_total").unwrap().remaining_series = remaining_series;

        let plan = plan_for(&usage, &inventory);
        assert_eq!(plan.delay.as_deref(), Some(delay));
        assert_eq!(Vec::from_iter(plan.delay_conflicts.keys()), [omitted]);
    }
}

#[test]
fn check_compares_query_offset_with_the_printed_delay() {
    for (query_offset, expected) in [("64s", 1), ("65s", 0)] {
        let usage = usage_of(alert(APP_QUERY, query_offset));

        assert_eq!(check(&usage, "usage.alloy", &slow_rules()).unwrap().len(), expected, "{query_offset}");
    }
}

#[test]
fn check_detects_a_missing_delay() {
    assert_eq!(may_lose_slow_scrapes("usage.alloy", &slow_rules()), Ok(false));
    assert_eq!(may_lose_slow_scrapes("usage.alloy", &without_delay(&slow_rules())), Ok(true));
}

#[test]
fn previous_rules_keep_a_sufficient_delay() {
    // The new metric saves more, but its alert does not allow the delay of the previous rule.
    let usage = usage_of(json!([dashboard(APP_QUERY), alert(DB_QUERY, "30s")]));
    let mut inventory = inventory();
    inventory.metrics.remove("app_total");

    for previous in [slow_rules(), without_delay(&slow_rules())] {
        let mut plan = Plan::new(&usage, &inventory);
        plan.aggregate(&usage, &inventory);
        plan.measure(&inventory);
        plan.keep_previous(&usage, "usage.alloy", &previous).unwrap();
        plan.choose_delay();

        assert!(aggregation(&plan).is_some());
        assert_eq!(plan.delay.as_deref(), Some("35s"));
        assert_eq!(Vec::from_iter(plan.delay_conflicts.keys()), ["db_total"]);
    }
}

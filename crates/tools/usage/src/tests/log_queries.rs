//! Tests of LogQL queries whose data source has no known type.

use super::*;

/// Returns a dashboard that uses `app_total`, and sends `query` to a data source that has only a name.
fn dashboard_with(query: &str) -> Value {
    let filter = json!({"type": "custom", "name": "filter", "query": "|= `a`, |= `b`"});
    let either = json!({"type": "custom", "name": "either", "query": "|= `a`, > 1"});

    json!({
        "templating": {"list": [filter, either]},
        "panels": [
            {"targets": [{"expr": "app_total"}]},
            {"datasource": "Production", "targets": [{"expr": query}]},
        ],
    })
}

#[test]
fn logql_keeps_no_metric() {
    for query in [
        r#"{job="a"} |= "db_total""#,
        r#"{job="a"}|~`\d+`"#,
        r#"{job="a"} != "debug""#,
        r#"{job="a"} != ip("10.0.0.1")"#,
        r#"{job="a"} !~ "debug""#,
        "# errors\n{job=\"a}\"} # of a\n  | json | line_format \"{{.message}}\"",
        r#"{job="${job}", $labels} |~ $search | $parser"#,
        r#"{job="a"} $filter"#,
        r#"{job="a"} $unknown | json"#,
        r#"sum by (level) (count_over_time({job="a"} | logfmt [$__auto]))"#,
        r#"rate({job="a"}[5m] |= "error") / rate({job="a"}[5m])"#,
        r#"quantile_over_time(0.99, {job="a"} | json | unwrap db_total [5m]) by (path)"#,
        r#"sum(bytes_over_time({job="a"}[5m]))"#,
        r#"bytes_rate({job="a"}[5m])"#,
    ] {
        let usage = read(dashboard_with(query), &[]).unwrap();

        assert_eq!(kept(&plan_for(&usage, &inventory())), "app_total", "{query}");
        assert_eq!((usage.queries, usage.unparsed.len(), usage.broad.len()), (1, 0, 0), "{query}");
    }
}

#[test]
fn queries_that_may_be_promql_keep_their_metrics() {
    let all = METRICS.join(" ");

    for (query, expected) in [
        (r#"{job="a"}"#, all.as_str()),
        (r#"count_over_time({job="a"}[5m])"#, &all),
        (r#"{job="a"} != 0"#, &all),
        (r#"{job="a"} $either"#, &all),
        (r#"{job="a"} || {job="b"}"#, &all),
        (r#"db_total{a="({b} | c"} # ({job="a"} |= "x""#, "app_total db_total"),
        (r#"db_total{job="a"} | json"#, "app_total db_total"),
        (r#"{__name__="db_total"} | json"#, "app_total db_total"),
        (r#"{"db_total"} | json"#, "app_total db_total"),
        (r#"{{ if .logs }} rate({job="a"} |= "x" [5m]) {{ else }} db_total {{ end }}"#, &all),
    ] {
        assert_eq!(kept(&plan(dashboard_with(query))), expected, "{query}");
    }
}

#[test]
fn sources_with_only_logql_are_an_error() {
    let rules =
        json!({"groups": [{"rules": [{"alert": "A", "expr": r#"rate({job="a"} |= "x" [5m]) > 1"#}]}]});

    assert!(read(&rules, &[]).is_err_and(|error| error.contains("only LogQL")));
    assert_eq!(kept(&plan(json!([rules, dashboard("app_total")]))), "app_total");
}

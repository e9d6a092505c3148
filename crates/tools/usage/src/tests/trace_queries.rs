//! Tests of TraceQL queries whose data source has no known type.

use super::*;

/// Returns a dashboard that uses `app_total`, and sends `query` to a data source that has only a name.
fn dashboard_with(query: &str) -> Value {
    let filter = json!({"type": "custom", "name": "filter", "query": "status = error, duration > 1s"});
    let either = json!({"type": "custom", "name": "either", "query": ">>, >"});
    let code = json!({"type": "custom", "name": "code", "query": "404, 500"});

    json!({
        "templating": {"list": [filter, either, code]},
        "panels": [
            {"targets": [{"expr": "app_total"}]},
            {"datasource": "Production", "targets": [{"expr": query}]},
        ],
    })
}

#[test]
fn traceql_keeps_no_metric() {
    for query in [
        r#"{ .service.name = "db_total" }"#,
        r#"{ ."service name" =~ "a" }"#,
        "{ status = error }",
        "{span:kind!=server}",
        "{ duration > 100ms }",
        "{ traceDuration >= ${minimum:raw} }",
        "{ span.http.status_code = 500 }",
        "{ span.cached = true }",
        "{ $filter }",
        r#"{ resource.service.name = "$service" && name = "GET /" }"#,
        r#"{ (name = "a" || name = "b") }"#,
        r#"{ $unknown && span.db.system = "a" }"#,
        r#"{ name = "a" && $unknown }"#,
        r#"{ name = "a" } >> { name = "b" }"#,
        r#"({ name = "a" } !~ { }) | count() > $limit"#,
        r#"{ name = "a" } || { name = "b" }"#,
        r#"{ name = "a" } > { status = error }"#,
        "{} | rate() by (resource.service.name)",
        "{ resource.service.name = \"a\" }\n| quantile_over_time(duration, .99)",
    ] {
        let usage = read(dashboard_with(query), &[]).unwrap_or_else(|error| panic!("{error}"));

        assert_eq!(kept(&plan_for(&usage, &inventory())), "app_total", "{query}");
        assert_eq!((usage.queries, usage.unparsed.len(), usage.broad.len()), (1, 0, 0), "{query}");
    }
}

#[test]
fn queries_that_may_be_promql_keep_their_metrics() {
    let all = METRICS.join(" ");

    for (query, expected) in [
        (r#"{name="a"}"#, all.as_str()),
        (r#"{name="a"} > {name="b"}"#, &all),
        (r#"{name="a"} $either {name="b"}"#, &all),
        (r#"{name="a"} * (duration > 5)"#, &all),
        (r#"{name="a && .b = 1"} # && status = error"#, &all),
        ("{$unknown}", &all),
        ("{status=$unknown}", &all),
        (r#"{${unknown}.name="a"}"#, &all),
        // These formats add quotes.
        ("{status=${code:doublequote}}", &all),
        ("{status=[[code:json]]}", &all),
        ("{name=${__user.login:doublequote}}", &all),
        // MetricsQL allows dots in the names of labels.
        (r#"{span.kind="server"}"#, &all),
        ("{{ if .traces }} { status = error } {{ else }} db_total {{ end }}", &all),
        ("db_total{status=500}", "app_total db_total"),
        (r#"{__name__="db_total"} && {name="a"}"#, &all),
    ] {
        assert_eq!(kept(&plan(dashboard_with(query))), expected, "{query}");
    }
}

#[test]
fn format_inside_an_option_may_add_quotes() {
    let code = json!({"type": "custom", "name": "code", "query": "404, 500"});
    let quoted = json!({"type": "custom", "name": "quoted", "query": "${code:doublequote}"});
    let document = json!({"templating": {"list": [code, quoted]}, "panels": [{"expr": "{status=$quoted}"}]});

    assert_eq!(kept(&plan(document)), METRICS.join(" "));
}

#[test]
fn sources_with_only_traceql_are_an_error() {
    let error = read(dashboard("{ status = error }"), &[]).err().unwrap();

    assert!(error.contains("TraceQL"), "{error}");
}

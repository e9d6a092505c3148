//! Tests from documents to rules, on a fixed inventory. The `cardinality` scenarios verify the results.

mod cloud_init;
mod complete_reading;
mod file_detection;
mod indirect_usage;
mod library_panels;
mod log_queries;
mod malformed_files;
mod slow_targets;
mod trace_queries;

use metric_inventory::{Metric, Names, Trait};
use serde_json::{Value, json};

use super::*;

const METRICS: [&str; 3] = ["app_total", "db_total", "http.size"];

fn inventory() -> Inventory {
    let mut metric = Metric {
        series: 1000,
        kept_series: 900,
        remaining_series: 10,
        intervals: [15_000].into(),
        max_timeout: Some(10_000),
        traits: [Trait::Counter].into(),
        ..Metric::default()
    };
    metric.labels.extend(["__name__", "job", "instance"].map(|label| (label.to_owned(), Names::new())));
    metric.labels.insert("mode".to_owned(), ["idle", "a|b"].map(str::to_owned).into());

    let metrics = METRICS.into_iter().chain(["up"]).map(|name| (name.to_owned(), metric.clone())).collect();
    Inventory { component: "prometheus.remote_write.default".to_owned(), metrics, ..Inventory::default() }
}

fn dashboard(query: &str) -> Value {
    json!({
        "title": "Shop",
        "templating": {"list": [{"type": "custom", "name": "prefix", "query": "Application : app, other"}]},
        "panels": [{"panels": [{"title": "Orders", "targets": [{"expr": query}]}]}],
    })
}

fn read(document: impl ToString, ignore: &[String]) -> Result<Usage, String> {
    let mut sources = Sources::default();
    sources.add_document("file", &document.to_string())?;
    Usage::new(sources, &[], ignore)
}

/// Also checks that the printed rules pass their own check.
fn plan_for(usage: &Usage, inventory: &Inventory) -> Plan {
    let mut plan = Plan::new(usage, inventory);
    plan.aggregate(usage, inventory);
    plan.measure(inventory);
    plan.choose_delay();

    assert_eq!(check(usage, "usage.alloy", &plan.render()), Ok([].into()));
    plan
}

fn plan(document: impl ToString) -> Plan {
    plan_for(&read(document, &[]).unwrap(), &inventory())
}

/// Like [`plan`], with all metrics declared as gauges.
fn plan_gauges(document: impl ToString) -> Plan {
    let mut inventory = inventory();
    inventory.metrics.values_mut().for_each(|metric| metric.traits = [Trait::Gauge].into());

    plan_for(&read(document, &[]).unwrap(), &inventory)
}

fn kept(plan: &Plan) -> String {
    assert!(!plan.dropped_metrics.contains_key("up"));
    METRICS.into_iter().filter(|name| !plan.dropped_metrics.contains_key(*name)).collect::<Vec<_>>().join(" ")
}

fn aggregation(plan: &Plan) -> Option<String> {
    let aggregation = plan.reduced_metrics.get("app_total")?.aggregation.clone()?;
    Some(format!("{} without {}", aggregation.output.name(), Vec::from_iter(aggregation.without).join(" ")))
}

#[test]
fn queries_keep_every_metric_that_they_might_use() {
    let all = METRICS.join(" ");
    for (query, expected, is_parsed) in [
        (
            "topk($n, rate(app_total{pod=~\"$pod\"}[[[window]]] offset $shift)) / $__range_s",
            "app_total",
            true,
        ),
        ("max_over_time(app_total[${__range_s}s:$__interval]) # db_total's", "app_total", true),
        ("topk(scalar(db_total), app_total)", "app_total db_total", true),
        ("${prefix}_total", "app_total", true),
        ("{__name__=~\"${unknown}_total\"}", "app_total db_total", true),
        ("{\"http.size\"}", "http.size", true),
        ("{job=\"a\"}", &all, true),
        ("${unknown}_total", "app_total db_total", false),
        ("$function by ($label) (app_total{$filters})", "app_total", false),
        ("rollup(http.size) default {__name__=~\"d.+\"}", "db_total http.size", false),
        ("app_total or {$filters}", &all, false),
        (&format!("{}app_total", "-".repeat(100_000)), "app_total", false),
    ] {
        let usage = read(dashboard(query), &[]).unwrap();
        assert_eq!(
            (kept(&plan_for(&usage, &inventory())).as_str(), usage.unparsed.is_empty()),
            (expected, is_parsed),
            "{query:.99}"
        );
    }
}

#[test]
fn queries_are_found_in_every_wrapper() {
    let bare = dashboard("app_total");
    let library = json!({"uid": "u", "name": "n", "model": {"targets": [{"expr": "app_total"}]}});
    let template = "{{ with printf \"app_total{pod='%s'}\" .Labels.pod | query }}{{ end }}";

    for document in [
        format!("{:#}", json!({"dashboard": bare})).replace('\n', "\r\n"),
        json!({"kind": "ConfigMap", "data": {"a.json": format!("\u{feff}{bare}")}}).to_string(),
        json!({"extraObjects": [format!("\u{feff}{bare}")]}).to_string(),
        format!("kind: Service\n---\nkind: ConfigMap\nmetadata: {{}}\ndata:\n  a.json: |\n    {bare}\n"),
        "kind: PrometheusRule\r\nspec:\r\n  groups:\r\n  - rules:\r\n    - {record: r, expr: app_total}\r\n".to_owned(),
        json!({"groups": [{"rules": [{"type": "alerting", "query": "up", "annotations": {"a": template}}]}]}).to_string(),
        json!({"templating": {"list": [{"type": "query", "query": {"query": "label_values(app_total{a=\"1\",b=\"2\"}, pod)"}}]}}).to_string(),
        json!({"dashboards": {"default": {"shop": {"json": bare.to_string()}}}}).to_string(),
        json!({"__elements": {"u": library}, "panels": [{"libraryPanel": {"uid": "u"}}]}).to_string(),
        json!([bare, {"datasource": {"type": "loki"}, "targets": [{"expr": "{job=\"a\"} |= `x`"}]}]).to_string(),
    ] {
        assert_eq!(kept(&plan(&document)), "app_total", "{document}");
    }
}

#[test]
fn structured_variable_queries_need_what_their_text_would() {
    let all = METRICS.join(" ");
    let filter = json!({"label": "__name__", "op": "=~", "value": "db.*"});

    for (query, expected) in [
        (json!({"qryType": 0}), all.as_str()),
        (json!({"qryType": 0, "match": "pp_t"}), "app_total"),
        (json!({"qryType": 1, "label": "pod"}), &all),
        (json!({"qryType": 1, "label": "pod", "metric": "app_total"}), "app_total"),
        (json!({"qryType": 1, "label": "pod", "metric": "http.size"}), "http.size"),
        (json!({"qryType": 1, "label": "pod", "labelFilters": [filter]}), "db_total"),
        (json!({"qryType": 2, "metric": "total"}), "app_total db_total"),
        (json!({"qryType": 3, "varQuery": "topk(3,\n db_total)"}), "db_total"),
        (json!({"qryType": 4, "seriesQuery": "db_total{mode=\"idle\"}"}), "db_total"),
        (json!({"qryType": 5, "classicQuery": "label_values(db_total, pod)"}), "db_total"),
        // Grafana's editor stores the type and the text, without the other fields.
        (json!({"qryType": 1, "query": "label_values(db_total,pod)"}), "db_total"),
        (json!("label_names(pp_t)"), "app_total"),
        (json!("label_values({}, pod)"), &all),
    ] {
        let classic = json!({"templating": {"list": [{"type": "query", "query": query}]}});
        let query = if query.is_string() { json!({"__legacyStringValue": query}) } else { query };
        let version_2 = json!({"variables": [{"kind": "QueryVariable", "spec": {"query": {"spec": query}}}]});

        for document in [classic, version_2] {
            assert_eq!(kept(&plan(&document)), expected, "{document}");
        }
    }
}

fn panel_with_link(data_source: &str, url: &str) -> Value {
    let defaults = json!({"links": [{"title": "Details", "url": url}]});
    let panel = json!({"datasource": {"type": data_source}, "fieldConfig": {"defaults": defaults}});

    json!({"templating": {"list": [{"type": "datasource", "name": "logs", "query": "loki"}]}, "panels": [panel]})
}

#[test]
fn queries_in_links_are_read_whatever_the_panel_queries() {
    for (url, expected) in [
        (r#"/explore?left={"queries":[{"expr":"app_total{pod=\"${__field.labels.pod}\"}"}]}"#, "app_total"),
        (
            "/explore?orgId=1&left=%5B%22now-1h%22,%22now%22,%22Mimir%22,%7B%22expr%22:%22sum+(db_total)%22%7D%5D",
            "db_total",
        ),
        (
            r#"https://grafana/explore?schemaVersion=1&panes={"a":{"queries":[{"expr":"app_total"}]},"b":{"queries":[{"expr":"db_total"}]}}&orgId=1"#,
            "app_total db_total",
        ),
        (r#"/explore?right={"range":{"from":${__from}},"queries":[{"expr":"db_total"}]}"#, "db_total"),
        (
            "http://prometheus/graph?g0.expr=app_total&g0.tab=1&g1.expr=rate(db_total%5B5m%5D)",
            "app_total db_total",
        ),
        (r#"/explore?left={"datasource":"Loki","queries":[{"expr":"{job=\"a\"}"}]}"#, ""),
        (r#"/explore?left={"datasource":"$logs","queries":[{"expr":"{job=\"a\"}"}]}"#, ""),
        (r#"/explore?left={"queries":[{"datasource":{"type":"loki"},"expr":"{job=\"a\"}"}]}"#, ""),
        (
            r#"[A](/explore?left={"expr":"app_total"}) <a href='/explore?orgId=1&amp;left={"expr":"db_total"}'>"#,
            "app_total db_total",
        ),
        ("/d/shop?left=app_total", ""),
    ] {
        for data_source in ["prometheus", "loki"] {
            assert_eq!(kept(&plan(panel_with_link(data_source, url))), expected, "{data_source}: {url}");
        }
    }
}

#[test]
fn values_that_a_link_inserts_are_variables() {
    let unknown_name = r#"/explore?left={"queries":[{"expr":"sum(${__data.fields.metric})"}]}"#;
    let error = read(panel_with_link("prometheus", unknown_name), &[]).err().unwrap();
    assert!(error.contains("may be a metric name"), "{error}");

    let annotations = json!({
        "details": r#"[Details](/explore?left={"queries":[{"expr":"app_total{mode=\"{{ .Labels.mode }}\"}"}]})"#,
        "source": "http://prometheus/graph?g0.expr={{ $expr | queryEscape }}",
    });
    let plan = plan(json!({"rules": [{"alert": "A", "expr": "up", "annotations": annotations}]}));
    assert_eq!((kept(&plan).as_str(), plan.reduced_metrics.len()), ("app_total", 0));
}

#[test]
fn keda_triggers_keep_their_raw_series() {
    let scaled_object = "
        apiVersion: keda.sh/v1alpha1
        kind: ScaledObject
        spec:
          triggers:
          - {type: prometheus, metadata: {threshold: '10', query: 'sum(rate(app_total[5m]))'}}
          - {type: postgresql, metadata: {query: SELECT db_total FROM jobs}}";

    let plan = plan(scaled_object);
    assert_eq!((kept(&plan).as_str(), aggregation(&plan)), ("app_total", None));
}

#[test]
fn incomplete_knowledge_is_an_error_unless_it_is_ignored() {
    for (document, ignored) in
        [(dashboard("sum($metric)"), "sum($metric)"), (json!({"libraryPanel": {"uid": "u"}}), "u")]
    {
        assert!(read(&document, &[]).err().unwrap().contains("--ignore"));
        assert!(read(&document, &[ignored.to_owned()]).is_ok());
    }

    for unreadable in
        [json!({"message": "Unauthorized"}), json!({"kind": "Secret", "data": {"a.json": "e30="}})]
    {
        assert!(read(unreadable, &[]).is_err());
    }

    let broken = json!({"kind": "ConfigMap", "metadata": {}, "data": {"a.json": "{\"panels\": ["}});
    assert!(read(broken, &[]).err().unwrap().starts_with("file > a.json: "));
    assert!(
        read(dashboard("count({job=\"$job\"})"), &["{ job = '$x' }".to_owned()]).unwrap().broad.is_empty()
    );
}

#[test]
fn logged_label_values_count_as_variables() {
    let mut sources = Sources::default();
    for line in [
        r#"{"params":{"query":"app_total{mode=\"idle\"}"},"ts":"2026-01-01T00:00:00Z"}"#,
        r#"ts=2026-01-02T00:00:00Z msg="query stats" param_query="db_total{mode=\"idle\"}""#,
    ] {
        assert_eq!(sources.add_log_line("log", line), Ok(true));
        assert!(sources.add_log_line("log", &line[..line.len() - 3]).is_err());
    }
    assert_eq!(sources.logged_period().as_secs(), 86_400);

    let plan = plan_for(&Usage::new(sources, &[], &[]).unwrap(), &inventory());
    assert_eq!((kept(&plan).as_str(), plan.reduced_metrics.len()), ("app_total db_total", 0));
}

#[test]
fn only_forms_that_commute_are_aggregated() {
    for (query, expected) in [
        ("sum by (mode) (8 * rate(app_total[$__rate_interval]) / 2)", "total without instance"),
        ("sum without (mode) (app_total) or absent(app_total)", "sum without mode"),
        ("max(app_total{instance=~\".*\"})", "max without mode"),
    ] {
        let plan =
            if query.contains("rate(") { plan(dashboard(query)) } else { plan_gauges(dashboard(query)) };
        assert_eq!(aggregation(&plan).as_deref(), Some(expected), "{query}");
    }

    for form in [
        "M",
        "avg(M)",
        "count(M)",
        "topk(1, M)",
        "max(rate(M[5m]))",
        "max(M * -1)",
        "sum(1 / M)",
        "sum(M > 1)",
        "sum(M + 1)",
        "sum(irate(M[5m]))",
        "sum(rate(M[59s]))",
        "sum(rate(M[$__interval]))",
        "sum(rate(M[5m:]))",
        "sum(max_over_time(M[5m]))",
        "sum(M * on (instance) up)",
        "sum(M) / max(M)",
        "sum(rate({__name__=~'M|db_total'}[5m]))",
    ] {
        let document = dashboard(&form.replace('M', "app_total"));
        assert_eq!(
            [plan(&document), plan_gauges(&document)].each_ref().map(aggregation),
            [None, None],
            "{form}"
        );
    }
}

#[test]
fn only_declared_types_allow_an_aggregation() {
    for query in ["sum(rate(app_total[5m]))", "sum(app_total)", "max(app_total)", "group(app_total)"] {
        let mut inventory = inventory();
        inventory.metrics.values_mut().for_each(|metric| metric.traits = [Trait::Untyped].into());

        let plan = plan_for(&read(dashboard(query), &[]).unwrap(), &inventory);
        assert_eq!(aggregation(&plan), None, "{query}");
        assert_eq!(Vec::from_iter(plan.untyped_metrics), ["app_total"], "{query}");
    }

    assert_eq!(aggregation(&plan(dashboard("sum(app_total)"))), None);
    assert_eq!(aggregation(&plan_gauges(dashboard("sum(rate(app_total[5m]))"))), None);
}

#[test]
fn consumers_and_origins_can_forbid_aggregation() {
    let query = "sum(rate(app_total[5m]))";
    let rule = |offset| json!({"query_offset": offset, "rules": [{"alert": "A", "expr": query}]});

    assert!(aggregation(&plan(rule("30s"))).is_some());
    for document in [
        rule("29s"),
        json!({"expr": query, "exemplar": true}),
        json!({"templating": {"list": [{"type": "adhoc"}]}, "panels": [{"expr": query}]}),
    ] {
        assert_eq!(aggregation(&plan(&document)), None, "{document}");
    }

    for forbidding in [
        Trait::Gauge,
        Trait::Untyped,
        Trait::Unreduced,
        Trait::Unscheduled,
        Trait::Replicated,
        Trait::Unassigned,
        Trait::Relabeled,
        Trait::Renamed,
    ] {
        let mut inventory = Inventory { is_clustered: true, ..inventory() };
        inventory.metrics.values_mut().for_each(|metric| metric.traits = [Trait::Counter, forbidding].into());

        let plan = plan_for(&read(dashboard(query), &[]).unwrap(), &inventory);
        assert_eq!(
            (aggregation(&plan), plan.dropped_metrics.is_empty()),
            (None, forbidding == Trait::Renamed)
        );
    }
}

#[test]
fn check_names_the_panel_that_needs_more() {
    let rules = plan_gauges(dashboard("sum(app_total{mode=\"idle\"})")).render();

    for (query, problem) in [
        ("{__name__=~\"http.*\"}", "needs the dropped metric http.size"),
        ("sum(app_total)", "needs the dropped series app_total{mode=\"a|b\"}"),
        (
            "sum by (instance) (app_total{mode=\"idle\"})",
            "needs the label instance, but app_total is aggregated",
        ),
        ("avg(app_total{mode=\"idle\"})", "needs the raw series, but app_total is aggregated"),
    ] {
        let findings = check(&read(dashboard(query), &[]).unwrap(), "usage.alloy", &rules).unwrap();
        assert_eq!(
            Vec::from_iter(findings.iter().map(Finding::to_string)),
            [format!("file > Shop > Orders: {problem}\n    {query}")]
        );
    }

    let error =
        check(&Usage::default(), "usage.alloy", &rules.replace("\"drop\"", "\"replace\"")).unwrap_err();
    assert!(error.starts_with("usage.alloy:6: this rule cannot be checked"), "{error}");
}

#[test]
fn previous_rules_stay_unless_a_query_needs_their_series() {
    let previous = plan_gauges(dashboard("sum(app_total{mode=\"idle\"})"));
    let usage = read(dashboard("sum(app_total{mode=\"idle\"}) + db_total"), &[]).unwrap();

    let mut next = Plan::new(&usage, &Inventory::default());
    next.keep_previous(&usage, "usage.alloy", &previous.render()).unwrap();
    next.choose_delay();

    assert_eq!((kept(&next).as_str(), aggregation(&next)), ("app_total db_total", aggregation(&previous)));
    assert_eq!(next.reduced_metrics["app_total"].dropped_values["mode"].len(), 1);
}

#[test]
fn check_matches_queried_names_against_an_expression() {
    for (action, query, dropped) in [
        ("drop", "go_threads + up", Some("go_threads")),
        ("drop", "cargo_total", None),
        ("drop", "{__name__=~\"(go|jvm)_gc_.+\"}", Some("go_gc_*")),
        ("drop", "{__name__=~\"g.*\"}", Some("go_*")),
        ("drop", "{__name__=~\"node_.*\"}", None),
        ("keep", "go_threads + up", Some("up")),
    ] {
        let rule = format!("source_labels = [\"__name__\"]\nregex = \"go_.*\"\naction = \"{action}\"");
        let rules = format!("prometheus.relabel \"own\" {{\nrule {{\n{rule}\n}}\n}}");

        let findings = check(&read(dashboard(query), &[]).unwrap(), "own.alloy", &rules).unwrap();

        let problems = Vec::from_iter(findings.into_iter().map(|finding| finding.problem));
        assert_eq!(
            problems,
            Vec::from_iter(dropped.map(|name| format!("needs the dropped metric {name}"))),
            "{query}"
        );
    }
}

#[test]
fn keeping_another_metric_changes_few_rules() {
    let mut plan = Plan::new(&Usage::default(), &Inventory::default());
    plan.dropped_metrics
        .extend((0..1500).map(|index| (format!("app{}_part{}_m{index}", index % 7, index % 9), 1)));
    plan.dropped_metrics.extend((0..500).map(|index| (format!("flat{index}"), 1)));

    for (kept, max_changed) in [("app0_part0_m0", 1), ("flat0", 3)] {
        let before = plan.render();
        plan.dropped_metrics.remove(kept);
        let after = plan.render();

        let rules: Vec<&str> = after.lines().filter(|line| line.contains("regex")).collect();
        assert!((1..=max_changed).contains(&rules.iter().filter(|rule| !before.contains(**rule)).count()));
        assert_eq!(
            rules.iter().map(|rule| rule.split('|').count()).sum::<usize>(),
            plan.dropped_metrics.len()
        );
    }
}

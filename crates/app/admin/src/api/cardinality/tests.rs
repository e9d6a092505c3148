//! Tests of counting, merging and the generated rules, on layouts without a scrape engine.

use memory::Budget;
use model::{Labels, LayoutBuilder, MetricType};
use scrape::{Inventory, PoolTargets, Target, TargetStatus};

use super::*;

static BUDGET: Budget = Budget::new(1 << 30);

/// Builds a target of the job `web`. Each series is a metric name followed by `name=value` pairs.
fn target(instance: &str, series: &[String], churn: &[(&str, u64)]) -> Arc<Target> {
    let mut builder = LayoutBuilder::default();
    for line in series {
        let mut words = line.split(' ');
        let mut labels = vec![("__name__", words.next().unwrap()), ("instance", instance), ("job", "web")];
        labels.extend(words.map(|pair| pair.split_once('=').unwrap()));
        labels.sort_unstable();
        builder.push(labels.iter().copied()).unwrap();
    }
    let mut inventory = Inventory::default();
    inventory.set_series(Some(Arc::new(builder.finish())), None);
    inventory.types.record("thread_count", MetricType::Gauge);
    inventory.types.record("evictions", MetricType::Counter);
    inventory.record_churn(0, churn.iter().map(|(metric, series)| (Box::from(*metric), *series)).collect());
    let status =
        TargetStatus { owned: true, inventory: Some(Arc::new(inventory)), ..TargetStatus::default() };
    let labels: Labels = [("__address__", instance), ("job", "web")].into_iter().collect();
    Arc::new(Target::new(&labels, &scrape::Config::default()).unwrap().with_status(status))
}

fn pool(name: &str, targets: Vec<Arc<Target>>) -> PoolTargets {
    PoolTargets { pool: name.to_owned(), targets: targets.into(), ..PoolTargets::default() }
}

/// A target with 6 series of `requests_total`, 2 quantiles and a gauge.
fn web(instance: &str) -> Arc<Target> {
    let mut series: Vec<String> =
        (0..6).map(|n| format!("requests_total code={} path=/{}", 200 + n % 2, n / 2)).collect();
    series.extend(["latency quantile=0.5", "latency quantile=0.9", "memory path=/0"].map(str::to_owned));
    target(instance, &series, &[("memory", 5)])
}

/// Scans each node, and merges the results through their peer encoding.
fn report_of(nodes: &[Vec<PoolTargets>], selection: &Selection) -> Report {
    let mut merged = Summary::default();
    for pools in nodes {
        let json = serde_json::to_vec(&scan::scan(pools, selection, &BUDGET).unwrap()).unwrap();
        merged.merge(serde_json::from_slice(&json).unwrap());
    }
    Report::new(merged, selection, &Context { limit: 10, nodes: nodes.len(), components: &[] })
}

/// Two nodes, each with one target and the second replica of the other's.
fn two_nodes() -> [Vec<PoolTargets>; 2] {
    [("a:80", "b:80"), ("b:80", "a:80")]
        .map(|(own, other)| vec![pool("scrape", vec![web(own)]), pool("scrape#1", vec![web(other)])])
}

fn counts(rows: &[Row]) -> Vec<(&str, u64, u64)> {
    rows.iter().map(|row| (row.name.as_str(), row.series, row.new_series)).collect()
}

fn by_metric(metric: &str) -> Selection {
    Selection { metric: metric.to_owned(), ..Selection::default() }
}

fn by_label(label: &str) -> Selection {
    Selection { label: label.to_owned(), ..Selection::default() }
}

#[test]
fn nodes_add_up_and_one_replica_counts() {
    let report = report_of(&two_nodes(), &Selection::default());
    assert_eq!((report.total_series, report.series, report.new_series), (18, 18, Some(10)));
    assert_eq!(counts(&report.jobs), [("web", 18, 10)]);
    assert_eq!(counts(&report.targets), [("a:80", 9, 5), ("b:80", 9, 5)]);
    assert_eq!(counts(&report.metrics), [("requests_total", 12, 0), ("latency", 4, 0), ("memory", 2, 10)]);
    let labels: Vec<_> = report
        .labels
        .iter()
        .map(|row| (row.name.as_str(), row.values, row.series, row.saved_series))
        .collect();
    let expected = [
        ("path", 3, 14, Some(8)),
        ("code", 2, 12, Some(6)),
        ("instance", 2, 18, Some(7)),
        ("quantile", 2, 4, None),
        ("job", 1, 18, Some(0)),
    ];
    assert_eq!(labels, expected);
    assert!(report.drop.is_none() && report.aggregate.is_none());
}

#[test]
fn filters_and_sort_order_apply() {
    let selection =
        Selection { instance: "b:80".to_owned(), sort: "churn".to_owned(), ..Selection::default() };
    let report = report_of(&two_nodes(), &selection);
    assert_eq!((report.total_series, report.series), (18, 9));
    assert_eq!(counts(&report.metrics)[0], ("memory", 1, 5));
    // The chunk contains this string, but not as a metric name.
    let report = report_of(&two_nodes(), &by_metric("path"));
    assert!(report.series == 0 && report.jobs.is_empty() && report.drop.is_none());
}

#[test]
fn metric_gets_savings_and_rules() {
    let report = report_of(&two_nodes(), &by_metric("requests_total"));
    let (dropped, aggregated) = (report.drop.unwrap(), report.aggregate.unwrap());
    assert_eq!((dropped.saved_series, aggregated.saved_series, aggregated.remaining_series), (12, 6, 6));
    let expected = r#"// Add a writer to forward_to, and forward the series to prometheus.aggregate.default.receiver.
prometheus.aggregate "default" {
	forward_to = []

	rule {
		match    = `{__name__="requests_total"}`
		without  = ["instance", "pod"]
		interval = "1m"
		outputs  = ["total"]
	}
}
"#;
    let (hint, component) = aggregated.rule.split_once('\n').unwrap();
    assert!(hint.starts_with("// ") && hint.contains("keep_metric_names = true"), "{hint}");
    assert_eq!(component, expected);
    assert_eq!(syntax::format("rule", &dropped.rule).ok(), Some(dropped.rule));

    assert!(report_of(&two_nodes(), &by_metric("latency")).aggregate.is_none());
    let mixed = report_of(&two_nodes(), &by_label("instance")).aggregate.unwrap();
    assert!(mixed.rule.contains(r#"quantile="""#), "{mixed:?}");
}

#[test]
fn label_gets_values_and_a_rule_for_each_metric_type() {
    let report = report_of(&two_nodes(), &by_label("path"));
    assert_eq!(counts(&report.values), [("/0", 6, 0), ("/1", 4, 0), ("/2", 4, 0)]);
    assert_eq!((report.series, report.new_series), (14, None));
    let aggregated = report.aggregate.unwrap();
    assert_eq!(aggregated.saved_series, 8);
    assert!(aggregated.rule.contains(r#"["total"]"#) && aggregated.rule.contains(r#"["sum"]"#));
    let both = Selection { without: "path, instance".to_owned(), ..by_label("path") };
    assert_eq!(report_of(&two_nodes(), &both).aggregate.unwrap().remaining_series, 3);
    assert!(report_of(&two_nodes(), &by_label("quantile")).aggregate.is_none());
}

#[test]
fn rules_contain_no_bidirectional_controls() {
    let selection = by_metric("a\u{202e}b");

    for rule in
        [rules::drop_rule(&selection, &[]), rules::aggregate_rule(&selection, &Summary::default(), &[])]
    {
        assert!(rule.contains(r"a\u202eb") && !rule.contains('\u{202e}'), "{rule}");
    }
}

#[test]
fn rules_escape_names_and_values() {
    let selection = Selection { job: "a\"`\n".to_owned(), label: "k8s.pod".to_owned(), ..by_metric("m.n") };
    let dropped = rules::drop_rule(&selection, &[]);
    assert!(dropped.contains(r#""m\\.n;a\"`\n;.+""#), "{dropped}");
    let aggregated = rules::aggregate_rule(&selection, &Summary::default(), &[]);
    assert!(aggregated.contains(r#"\"k8s.pod\"!=\"\"}""#), "{aggregated}");
    assert!(syntax::format("rule", &dropped).is_ok() && syntax::format("rule", &aggregated).is_ok());
}

#[test]
fn many_values_are_estimated_and_charged_to_the_budget() {
    static SMALL_BUDGET: Budget = Budget::new(1 << 20);
    let series: Vec<String> = (0..25_000).map(|id| format!("m id={id}")).collect();
    let nodes = [vec![pool("scrape", vec![target("a:80", &series, &[]), target("b:80", &series, &[])])]];
    let selection = Selection { without: "instance".to_owned(), ..by_label("id") };
    let report = report_of(&nodes, &selection);
    let aggregated = report.aggregate.unwrap();
    assert!(report.truncated && aggregated.estimated);
    assert!(aggregated.remaining_series.abs_diff(25_000) < 2_000, "{aggregated:?}");
    assert!(scan::scan(&nodes[0], &selection, &SMALL_BUDGET).is_err());
}

#[test]
fn passwords_in_label_values_are_redacted() {
    let series = ["m url=http://user:hunter2@host/".to_owned()];
    let report = report_of(&[vec![pool("scrape", vec![target("a:80", &series, &[])])]], &by_label("url"));
    assert!(report.values.len() == 1 && !format!("{report:?}").contains("hunter2"), "{report:?}");
}

#[test]
fn invalid_selections_are_rejected() {
    assert!(Selection { sort: "size".to_owned(), ..Selection::default() }.validate().is_err());
    assert!(Selection { without: "pod".to_owned(), ..Selection::default() }.validate().is_err());
}

#[test]
fn rules_follow_the_declared_types() {
    let series = ["thread_count pool=a", "evictions pool=a"].map(str::to_owned);
    let nodes = [vec![pool("scrape", vec![target("a:80", &series, &[])])]];
    let rule = |selection| report_of(&nodes, &selection).aggregate.unwrap().rule;

    assert!(rule(by_metric("thread_count")).contains(r#"["sum"]"#));
    assert!(rule(by_metric("evictions")).contains(r#"["total"]"#));

    let component = rule(by_label("pool"));
    for (matchers, output) in
        [(r#"|evictions", __name__!~"thread_count""#, r#"["total"]"#), (r#"=~"thread_count""#, r#"["sum"]"#)]
    {
        let mut rules = component.split("rule {");
        assert!(rules.any(|rule| rule.contains(matchers) && rule.contains(output)), "{component}");
    }
}

#[test]
fn growth_is_ranked_by_a_target_label() {
    let growing = target("small:80", &["queue".to_owned()], &[("queue", 50)]);
    let nodes = [vec![pool("scrape", vec![web("large:80")])], vec![pool("scrape", vec![growing])]];

    let report = report_of(&nodes, &Selection { sort: "churn".to_owned(), ..by_label("instance") });

    assert_eq!(counts(&report.values), [("small:80", 1, 50), ("large:80", 9, 5)]);
    assert!(report.whole_targets);
}

#[test]
fn selector_narrows_counts_and_rules() {
    let select = |selector: &str| {
        report_of(&two_nodes(), &Selection { selector: selector.to_owned(), ..by_metric("memory") })
    };

    let by_target = select("instance=\"a:80\"");
    assert_eq!((by_target.series, by_target.new_series), (1, Some(5)));
    assert!(by_target.drop.unwrap().rule.contains("\"memory;a:80\""));

    let by_series = select("path=~/.*");
    assert_eq!((by_series.series, by_series.new_series), (2, None));
    assert!(by_series.drop.is_none());
}

//! Tests dead ends with real components, and with readings at simulated times.

mod sources;

use std::time::{Duration, Instant};

use super::{Monitors, READING_INTERVAL};
use crate::testing::TestNode;

const SOURCE: &str = "prometheus.relabel.source";
const FILTER: &str = "prometheus.relabel.filter";
const DESTINATION: &str = "prometheus.echo \"out\" { }\n";
const ALLOW_NO_OUTPUT: &str = "// collector:allow-no-output\n";

/// A node, and the simulated time of its readings.
struct Observer {
    node: TestNode,
    monitors: Monitors,
    now: Instant,
}

impl Observer {
    async fn start(config: &str) -> Self {
        Self::of(TestNode::start(config).await)
    }

    fn of(node: TestNode) -> Self {
        Self { node, monitors: Monitors::default(), now: Instant::now() }
    }

    /// Takes readings for some seconds, and sends these metrics before each.
    fn run(&mut self, seconds: u64, metrics: &[&str]) {
        self.run_with(seconds, |node| {
            if !metrics.is_empty() {
                node.send(SOURCE, metrics);
            }
        });
    }

    /// Takes readings for some seconds, and calls `send` before each.
    fn run_with(&mut self, seconds: u64, send: impl Fn(&TestNode)) {
        let api = &self.node.api;
        let end = self.now + Duration::from_secs(seconds);

        while self.now < end {
            send(&self.node);
            self.now += READING_INTERVAL;
            api.dead_ends.update(&mut self.monitors, &api.controller, &api.targets, self.now);
        }
    }

    fn degraded(&self) -> Vec<String> {
        let components = self.node.api.controller.components().into_iter();
        let mut ids: Vec<String> =
            components.filter(|info| info.health.is_degraded).map(|info| info.id).collect();
        ids.sort();
        ids
    }
}

fn keep(label: &str, regex: &str) -> String {
    format!("rule {{\nsource_labels = [\"{label}\"]\nregex = \"{regex}\"\naction = \"keep\"\n}}\n")
}

/// Refers to [`DESTINATION`] for the label `out`, and otherwise to a `prometheus.relabel`.
fn receiver(label: &str) -> String {
    let name = if label == "out" { "prometheus.echo" } else { "prometheus.relabel" };
    format!("{name}.{label}.receiver")
}

fn relabel(label: &str, receivers: &[&str], rules: &str) -> String {
    let receivers: Vec<String> = receivers.iter().map(|label| receiver(label)).collect();
    format!("prometheus.relabel \"{label}\" {{\nforward_to = [{}]\n{rules}}}\n", receivers.join(", "))
}

/// A source that forwards to `branches`, a filter that keeps `regex`, and a destination.
fn pipeline(branches: &[&str], regex: &str) -> String {
    let filter = relabel("filter", &["out"], &(keep("__name__", ".+") + &keep("__name__", regex)));
    relabel("source", branches, "") + &filter + DESTINATION
}

fn target_filter(label: &str, targets: &str, regex: &str) -> String {
    format!("discovery.relabel \"{label}\" {{\ntargets = {targets}\n{}}}\n", keep("__address__", regex))
}

/// A component that exports two targets.
fn discovery() -> String {
    target_filter("all", r#"[{ __address__ = "a:1" }, { __address__ = "b:1" }]"#, ".+")
}

#[tokio::test]
async fn filter_that_keeps_nothing_is_degraded_and_names_its_rule() {
    let mut observer = Observer::start(&pipeline(&["filter"], "orders")).await;

    observer.run(15, &["orders_total"]);
    assert_eq!(observer.degraded(), [""; 0]);

    observer.run(10, &["orders_total"]);
    assert_eq!(observer.degraded(), [FILTER]);
    assert_eq!(
        observer.node.health(FILTER).message,
        "relabeling; rule 2 (keep where __name__ matches \"orders\") dropped a whole batch; forwarded no \
         samples in 20s (5 received)"
    );

    let problems = observer.node.get("/api/v1/problems").await;
    assert!(problems.contains("A pipeline sends nothing") && problems.contains("rule 2"), "{problems}");
    observer.node.get("/-/healthy").await;
}

#[tokio::test]
async fn output_or_new_arguments_end_the_problem() {
    let mut observer = Observer::start(&pipeline(&["filter"], "orders")).await;
    observer.run(30, &["orders_total"]);

    observer.node.load(&pipeline(&["filter"], "still_wrong")).await;
    observer.run(5, &["orders_total"]);
    assert_eq!(observer.degraded(), [""; 0]);

    observer.run(30, &["orders_total"]);
    assert_eq!(observer.degraded(), [FILTER]);

    observer.run(5, &["still_wrong"]);
    assert_eq!(observer.degraded(), [""; 0]);
}

#[tokio::test]
async fn branch_is_healthy_while_its_data_flows_elsewhere() {
    let mut observer = Observer::start(&pipeline(&["filter", "out"], "orders")).await;

    observer.run(900, &["orders_total"]);

    assert_eq!(observer.degraded(), [""; 0]);
}

#[tokio::test]
async fn all_branches_are_degraded_if_none_forwards() {
    let other = relabel("other", &["out"], &keep("__name__", "typo"));
    let mut observer = Observer::start(&(pipeline(&["filter", "other"], "orders") + &other)).await;

    observer.run(30, &["orders_total"]);

    assert_eq!(observer.degraded(), [FILTER, "prometheus.relabel.other"]);
}

#[tokio::test]
async fn filter_for_rare_items_gets_a_long_timeout() {
    let mut observer = Observer::start(&pipeline(&["filter"], "rare")).await;
    observer.run(5, &["rare"]);

    observer.run(290, &["common"]);
    assert_eq!(observer.degraded(), [""; 0]);

    observer.run(20, &["common"]);
    assert_eq!(observer.degraded(), [FILTER]);
}

#[tokio::test]
async fn component_without_input_is_not_a_dead_end() {
    let mut observer = Observer::start(&pipeline(&["filter"], "orders")).await;

    observer.run(60, &[]);
    assert_eq!(observer.degraded(), [""; 0]);

    observer.run(5, &["orders_total"]);
    observer.run(30, &[]);
    assert_eq!(observer.degraded(), [FILTER]);

    observer.run(600, &[]);
    assert_eq!(observer.degraded(), [""; 0]);
}

#[tokio::test]
async fn silence_must_span_three_intervals_of_the_slowest_target() {
    let scrape = "prometheus.scrape \"slow\" {\ntargets = [{ __address__ = \"127.0.0.1:1\" }]\n\
                  forward_to = [prometheus.relabel.filter.receiver]\nscrape_interval = \"2m\"\n}\n";
    let mut observer = Observer::start(&(pipeline(&["filter"], "orders") + scrape)).await;
    while observer.node.api.targets.counts().1 == 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }

    observer.run(350, &["orders_total"]);
    assert!(!observer.node.api.dead_ends.contains(FILTER));

    observer.run(20, &["orders_total"]);
    assert!(observer.node.api.dead_ends.contains(FILTER));
}

#[tokio::test]
async fn target_filter_that_keeps_nothing_is_degraded_and_names_its_rule() {
    let config = discovery() + &target_filter("job", "discovery.relabel.all.output", "a");
    let mut observer = Observer::start(&config).await;

    observer.run(30, &[]);
    assert_eq!(observer.degraded(), ["discovery.relabel.job"]);
    assert_eq!(
        observer.node.health("discovery.relabel.job").message,
        "0 of 2 targets kept; none is left after rule 1 (keep where __address__ matches \"a\"); no other \
         component uses these targets"
    );

    observer.node.load(&config.replace("\"a\"", "\"a:1\"")).await;
    observer.run(5, &[]);
    assert_eq!(observer.degraded(), [""; 0]);
}

#[tokio::test]
async fn job_without_targets_is_healthy_only_if_they_have_not_opted_in() {
    let annotation = |name: &str, value| keep(&format!("__meta_kubernetes_service_annotation_{name}"), value);
    let jobs = [
        ("monitoring_chart", annotation("k8s_grafana_com_scrape", "true")),
        ("slow", annotation("prometheus_io_scrape_slow", "true")),
        ("pushgateway", annotation("prometheus_io_probe", "pushgateway")),
        ("switch", keep("__meta_kubernetes_service_label_metrics", "true")),
        ("workload", keep("__meta_kubernetes_service_label_app", "typo")),
        ("wrong_port", annotation("prometheus_io_scrape", "true") + &keep("__address__", "a:2")),
    ];
    let targets =
        r#"[{ __address__ = "a:1", __meta_kubernetes_service_annotation_prometheus_io_scrape = "true" }]"#;
    let config = jobs
        .map(|(label, rules)| format!("discovery.relabel \"{label}\" {{\ntargets = {targets}\n{rules}}}\n"));
    let mut observer = Observer::start(&config.concat()).await;

    observer.run(30, &[]);

    assert_eq!(observer.degraded(), ["discovery.relabel.workload", "discovery.relabel.wrong_port"]);
}

#[tokio::test]
async fn empty_job_in_a_module_is_healthy_while_another_job_uses_the_discovery() {
    let module = format!(
        "declare \"job\" {{\nargument \"targets\" {{ }}\n{}}}\n\
         job \"empty\" {{ targets = discovery.relabel.all.output }}\n",
        target_filter("inner", "argument.targets.value", "c:1")
    );
    let mut observer = Observer::start(&(discovery() + &module)).await;

    observer.run(30, &[]);
    assert_eq!(observer.degraded(), ["job.empty/discovery.relabel.inner"]);

    let other_job = target_filter("other", "discovery.relabel.all.output", "b:1");
    observer.node.load(&(discovery() + &module + &other_job)).await;
    observer.run(30, &[]);
    assert_eq!(observer.degraded(), [""; 0]);
}

#[tokio::test]
async fn empty_forward_to_within_a_pipeline_is_a_dead_end() {
    let mut observer =
        Observer::start(&(relabel("source", &["filter"], "") + &relabel("filter", &[], ""))).await;

    observer.run(25, &["orders_total"]);

    assert_eq!(observer.degraded(), [FILTER]);
    assert_eq!(
        observer.node.health(FILTER).message,
        "relabeling; forwarded no samples in 20s (5 received), because forward_to is empty"
    );
}

#[tokio::test]
async fn comment_in_the_filter_or_its_source_silences_the_report() {
    let config = pipeline(&["filter"], "orders");
    let mut observer = Observer::start(&config).await;

    for header in ["\"filter\" {\n", "\"source\" {\n"] {
        observer.node.load(&config).await;
        observer.run(30, &["orders_total"]);
        assert_eq!(observer.degraded(), [FILTER]);

        observer.node.load(&config.replace(header, &format!("{header}{ALLOW_NO_OUTPUT}"))).await;
        observer.run(30, &["orders_total"]);
        assert_eq!(observer.degraded(), [""; 0], "{header}");
    }
}

#[tokio::test]
async fn comment_in_a_custom_component_covers_only_that_instance() {
    let config = format!(
        "declare \"job\" {{\n{}}}\njob \"marked\" {{\n{ALLOW_NO_OUTPUT}}}\njob \"other\" {{ }}\n",
        target_filter("inner", r#"[{ __address__ = "a:1" }]"#, "typo")
    );
    let mut observer = Observer::start(&config).await;

    observer.run(30, &[]);

    assert_eq!(observer.degraded(), ["job.other/discovery.relabel.inner"]);
}

#[test]
fn metrics_stage_is_found_at_any_depth() {
    use super::reading::has_metrics_stage;

    let block = |name: &str, body| syntax::Statement::Block { name: name.to_owned(), label: None, body };

    assert!(has_metrics_stage(&[block("stage.metrics", vec![]), block("stage.drop", vec![])]));
    assert!(has_metrics_stage(&[block("stage.match", vec![block("stage.metrics", vec![])])]));
    assert!(!has_metrics_stage(&[block("stage.match", vec![block("stage.drop", vec![])])]));
}

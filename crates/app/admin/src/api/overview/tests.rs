//! Tests the grouping of problems and the overview's route.

use serde_json::Value;

use super::report::{Finding, FindingKind};
use super::*;
use crate::testing::TestNode;

/// Builds a problem from the fields of a peer's response.
fn problem(component: &str, fields: &Value) -> Problem {
    let mut problem =
        json!({ "state": "degraded", "component": component, "what": "", "error": "", "nodes": ["a"] });
    problem.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    serde_json::from_value(problem).unwrap()
}

fn titles(findings: &[Finding]) -> Vec<&str> {
    findings.iter().map(|finding| finding.title.as_str()).collect()
}

#[test]
fn target_that_fails_in_three_jobs_is_one_finding() {
    let forbidden = json!({ "targets": 1, "error": "403", "names": ["node-7"], "nodes": ["a"] });
    let refused = json!({ "targets": 5, "error": "refused", "names": ["a", "b", "c"], "nodes": ["a"] });

    let findings = findings::by_cause(&[
        problem("kubelet", &json!({ "down": [1, 10], "causes": [forbidden] })),
        problem("cadvisor", &json!({ "down": [6, 10], "causes": [refused, forbidden] })),
        problem("probes", &json!({ "down": [1, 10], "causes": [forbidden] })),
    ]);

    assert_eq!(titles(&findings), ["node-7 is down", "a, b and 3 more targets are down"]);
    assert_eq!(findings[0].components, ["cadvisor", "kubelet", "probes"]);
    assert_eq!(findings[0].impact, "3 of 30 targets are down in 3 jobs.");
    assert_eq!((findings[0].kind, findings[0].nodes.len()), (FindingKind::Targets, 1));
}

#[test]
fn each_reason_has_its_own_nodes_and_time() {
    let cause = |status: u16, node: &str, since: u64| json!({ "targets": 1, "error": "", "advice": "log", "names": ["t"], "status": status, "nodes": [node], "sinceMs": since });
    let causes = [cause(500, "a", 1), cause(503, "b", 60)];
    let findings = findings::by_cause(&[problem(
        "job",
        &json!({ "down": [2, 9], "causes": causes, "nodes": ["a", "b"], "sinceMs": 1 }),
    )]);

    let facts: Vec<_> = findings.iter().map(|finding| (finding.nodes.concat(), finding.since_ms)).collect();
    assert_eq!(facts, [("a".to_owned(), Some(1)), ("b".to_owned(), Some(60))]);
}

#[test]
fn signal_that_stops_after_a_steady_input_changes_the_headline() {
    let headline = |input: &[u64]| {
        let steps = (0..).zip(input.iter().map(|came| Flow { came: *came, sent: *came, ..Flow::default() }));
        let summary = FlowSummary::from_steps(&steps.collect()).unwrap();
        let logs = SignalFlow {
            signal: "logs".to_owned(),
            silent_seconds: summary.silent_seconds,
            ..SignalFlow::default()
        };
        describe_flow(
            &[SignalFlow { output_per_second: 1.0, ..SignalFlow::default() }, logs],
            Gaps::default(),
        )
    };

    assert_eq!(headline(&[5, 5, 5, 0, 0]), "Logs have stopped arriving");
    assert_eq!(headline(&[5, 0, 0, 5, 0, 0]), "Data is flowing");
}

#[test]
fn writers_are_grouped_by_the_host_of_their_receiver() {
    let failing =
        |host: &str| json!({ "kind": "deliveryFailing", "receivers": [host], "waiting": 2, "lost": 0 });

    let findings = findings::by_cause(&[
        problem("one", &failing("mimir:8080")),
        problem("two", &failing("loki:3100")),
        problem("three", &failing("mimir:8080")),
    ]);

    assert_eq!(titles(&findings), ["Delivery to mimir:8080 is failing", "Delivery to loki:3100 is failing"]);
    assert_eq!(findings[0].impact, "4 pending, none lost.");
}

#[test]
fn different_errors_of_one_host_are_separate_findings() {
    let failing = |error: &str| json!({ "kind": "deliveryFailing", "receivers": ["loki"], "error": error });

    let findings =
        findings::by_cause(&[problem("a", &failing("a web page")), problem("b", &failing("status 500"))]);

    assert_eq!(findings[1].error, "status 500");
}

#[test]
fn target_above_a_limit_is_not_titled_as_down() {
    let cause = json!({ "targets": 1, "error": "", "names": ["app"], "exceedsLimit": true });

    let findings = findings::by_cause(&[problem("job", &json!({ "down": [1, 1], "causes": [cause] }))]);

    assert_eq!(titles(&findings), ["app exceeds a scrape limit"]);
}

#[test]
fn degraded_components_are_named_warnings() {
    let degraded = |id: &str, error: &str| problem(id, &json!({ "kind": "degraded", "error": error }));
    let problems = [degraded("m.x/a.one", "slow"), degraded("a.two", "full"), degraded("b.three", "full")];

    assert!(problems.iter().all(Problem::is_warning));
    assert_eq!(
        titles(&findings::by_cause(&problems)),
        ["a.one is degraded", "a.two and 1 more component are degraded"]
    );
}

#[test]
fn headline_names_every_impairment() {
    let flow = |signal: &str, output_per_second, age_seconds| SignalFlow {
        signal: signal.to_owned(),
        output_per_second,
        age_seconds,
        ..SignalFlow::default()
    };

    let flowing = [flow("metrics", 5.0, 30), flow("logs", 0.0, 0)];
    let delayed = [flow("metrics", 5.0, 0), flow("logs", 0.0, 90)];
    let none = Gaps::default();

    assert_eq!(describe_flow(&flowing, none), "Data is flowing");
    assert_eq!(describe_flow(&delayed, none), "Delivery of logs is delayed");
    assert_eq!(describe_flow(&[flow("metrics", 0.0, 0)], none), "No data was sent in the last minute");
    assert_eq!(
        describe_flow(&flowing, Gaps { are_all_targets_down: true, ..none }),
        "All scrapes are failing"
    );
    assert_eq!(
        describe_flow(&flowing, Gaps { is_delivery_failing: true, ..none }),
        "Delivery to a backend is failing"
    );
    assert_eq!(
        describe_flow(&delayed, Gaps { has_rejections: true, ..none }),
        "Some data is rejected, and delivery of logs is delayed"
    );
}

#[test]
fn node_that_misses_both_requests_is_listed_once() {
    let warnings =
        ["its throughput", "its problems"].map(|subject| MissingNode::new("n-2", subject, "timeout"));

    let overview = Overview { unreachable_nodes: unreachable_nodes(warnings.iter()), ..Overview::default() };

    assert_eq!(overview.unreachable_nodes[0].name, "n-2");
    assert_eq!(describe_findings(&overview), "1 unreachable node");
    assert_eq!(overall_state(&overview), OverallState::Incomplete);
}

#[tokio::test]
async fn route_and_page_report_the_same_warning() {
    let node = TestNode::start("prometheus.remote_write \"none\" { }").await;
    node.api.phase.set_ready();

    let mut response: Value = serde_json::from_str(&node.get("/api/v1/cluster/overview").await).unwrap();
    let overview: Overview = serde_json::from_value(response["data"].take()).unwrap();

    assert_eq!(overview.state, OverallState::Warning);
    assert_eq!(titles(&overview.warnings), ["prometheus.remote_write.none is degraded"]);
    assert!(node.get("/").await.starts_with("No data measured yet; 1 warning\n"));
}

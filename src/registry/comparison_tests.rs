//! Each component that can share work has a pipeline in `rig::comparison`, or another test in a cluster.

use std::collections::BTreeSet;
use std::path::Path;

use rig::comparison::{Endpoints, PIPELINES};

/// The file and the name of a test.
type Test = (&'static str, &'static str);

/// The kinds of monitor have one implementation, as have the sources of logs.
const MONITORS: Test = ("tests/system/discovery/kubernetes.rs", "nodes_share_service_monitor_targets");
const LOGS: Test =
    ("tests/scenarios/logs/pod_logs.rs", "nodes_share_logs_without_loss_or_duplicates_on_join_and_leave");
/// The OTLP exporters differ only in their transport.
const OTLP_HTTP: Test = ("tests/simulation/tests/it/comparison.rs", "steady_cluster_equals_one_node");
const NGINX: Test = (
    "tests/scenarios/opentelemetry/shared_receivers.rs",
    "nodes_with_different_tokens_share_nginx_but_those_with_different_tenants_do_not",
);
const PROFILES: Test = (
    "crates/components/pyroscope/src/scrape/tests.rs",
    "nodes_share_only_remote_targets_with_equal_labels_by_default",
);

/// The components that the simulation cannot run, because they need servers.
const OTHER_TESTS: &[(&str, Test)] = &[
    ("loki.source.docker", LOGS),
    ("loki.source.kubernetes", LOGS),
    ("loki.source.kubernetes_events", LOGS),
    ("loki.source.podlogs", LOGS),
    ("otelcol.exporter.otlp", OTLP_HTTP),
    ("otelcol.receiver.nginx", NGINX),
    ("prometheus.operator.podmonitors", MONITORS),
    ("prometheus.operator.probes", MONITORS),
    ("prometheus.operator.scrapeconfigs", MONITORS),
    ("prometheus.operator.servicemonitors", MONITORS),
    ("pyroscope.scrape", PROFILES),
];

#[test]
fn every_component_that_can_share_work_is_tested_in_a_cluster() {
    let pipelines = String::from_iter(PIPELINES.iter().map(|each| each.configuration(&Endpoints::default())));
    assert!(!pipelines.contains("clustering"));

    let sharing = super::all().into_iter().filter(|component| component.replicas.can_share());
    let untested = sharing.map(|component| component.name).filter(|name| {
        !pipelines.contains(&format!("{name} \"")) && OTHER_TESTS.iter().all(|(other, _)| other != name)
    });
    assert_eq!(BTreeSet::from_iter(untested), BTreeSet::new(), "add a pipeline to rig::comparison");

    for (_, (file, test)) in OTHER_TESTS {
        let source = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).unwrap();
        assert!(source.contains(&format!("fn {test}()")), "{file} has no test {test}");
    }
}

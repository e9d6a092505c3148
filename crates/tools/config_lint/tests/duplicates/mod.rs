//! Tests of the warning about sources that send the same data from every node of a cluster.

use std::fs;
use std::path::Path;

use config_lint::{Deployment, Environment};
use runtime::Source;
use syntax::{Diagnostic, Diagnostics, Stability};

use super::{FAMILIES, SURROUNDINGS, collect_configurations};

const TO_LOKI: &str = "forward_to = [loki.write.main.receiver]";
const TO_MIMIR: &str = "forward_to = [prometheus.remote_write.main.receiver]";
const REMOTE: &str = r#""tcp://docker:2375""#;

fn is_about_duplicates(diagnostic: &Diagnostic) -> bool {
    diagnostic.message.contains("every node of a cluster")
}

fn warnings_in(deployment: Deployment, configuration: &str) -> Vec<Diagnostic> {
    let text = format!("{configuration}\n{SURROUNDINGS}");
    let findings = runtime::validate(&Source::text("f", &text), &FAMILIES, Stability::Experimental, "");
    assert!(!findings.diagnostics.has_errors(), "{:#?} in\n{text}", findings.diagnostics);

    let environment = Environment { families: &FAMILIES, deployment };
    let reviewed = config_lint::review(findings.diagnostics, &findings.sources, environment);
    reviewed.into_iter().filter(is_about_duplicates).collect()
}

fn warnings(configuration: &str) -> Vec<Diagnostic> {
    warnings_in(Deployment::Cluster, configuration)
}

fn log_source(name: &str, body: &str) -> String {
    format!("loki.source.{name} \"s\" {{\n{TO_LOKI}\n{body}\n}}\n")
}

fn docker(host: &str) -> String {
    log_source("docker", &format!("host = {host}\ntargets = []"))
}

#[test]
fn source_that_nodes_share_or_that_reads_its_own_node_causes_no_warning() {
    for configuration in [
        format!("prometheus.scrape \"s\" {{\n{TO_MIMIR}\ntargets = discovery.relabel.pods.output\n}}"),
        log_source("kubernetes_events", ""),
        docker(r#""unix:///var/run/docker.sock""#),
        docker(r#""tcp://" + constants.hostname + ":2375""#),
        docker(REMOTE).replace(TO_LOKI, "forward_to = []"),
    ] {
        assert_eq!(warnings(&configuration), [], "{configuration}");
    }
}

#[test]
fn remote_source_that_cannot_be_shared_is_reported_unless_a_comment_allows_it() {
    let found = warnings(&docker(REMOTE));
    let [warning] = &found[..] else { panic!("{found:#?}") };
    assert!(warning.help.as_ref().unwrap().contains("outside the cluster"), "{warning}");

    assert_eq!(warnings(&docker(&format!("{REMOTE}\n// collector:allow-duplicates"))), []);
}

#[test]
fn cluster_is_inferred_from_any_clustered_component() {
    let with_clustered_logs = log_source("podlogs", "clustering { enabled = true }") + &docker(REMOTE);

    assert_eq!(warnings_in(Deployment::Unknown, &docker(REMOTE)), []);
    assert_eq!(warnings_in(Deployment::Unknown, &with_clustered_logs).len(), 1);
}

#[test]
fn module_causes_a_warning_only_if_it_is_used() {
    let source = docker(REMOTE).replace(TO_LOKI, "forward_to = argument.to.value");
    let module = format!("declare \"logs\" {{\nargument \"to\" {{ }}\n{source}}}\n");

    assert_eq!(warnings(&module), []);
    assert_eq!(warnings(&format!("{module}logs \"all\" {{ to = [loki.write.main.receiver] }}")).len(), 1);
}

#[test]
fn shipped_configurations_send_nothing_twice_in_a_cluster() {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let mut paths = Vec::new();
    for directory in ["deploy", "examples"] {
        collect_configurations(&repository.join(directory), &mut paths);
    }
    assert!(paths.len() >= 10, "only {} configurations", paths.len());

    let environment = Environment { families: &FAMILIES, deployment: Deployment::Cluster };
    for path in paths {
        let (file, _) = syntax::parse(&path.display().to_string(), &fs::read_to_string(&path).unwrap());
        let found = config_lint::review_file(Diagnostics::new(), &file, &[], environment);

        assert_eq!(Vec::from_iter(found.into_iter().filter(is_about_duplicates)), []);
    }
}

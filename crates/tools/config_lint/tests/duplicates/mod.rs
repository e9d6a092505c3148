//! Tests of the warning about sources that send the same data from every node of a cluster.

use std::fs;
use std::path::Path;

use config_lint::{Deployment, Environment};
use runtime::Source;
use syntax::{Diagnostic, Diagnostics, Stability};

use super::{FAMILIES, SURROUNDINGS, collect_configurations};

const TO_LOKI: &str = "forward_to = [loki.write.main.receiver]";
const TO_MIMIR: &str = "forward_to = [prometheus.remote_write.main.receiver]";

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

fn scrape(targets: &str) -> String {
    format!("prometheus.scrape \"s\" {{\n{TO_MIMIR}\ntargets = {targets}\n}}\n")
}

/// Returns a component that exports targets, and a scrape of them.
fn scraped(name: &str, body: &str) -> String {
    format!("{name} \"e\" {{\n{body}\n}}\n{}", scrape(&format!("{name}.e.targets")))
}

fn blackbox(address: &str) -> String {
    let config = "config = \"modules: {page: {prober: http}}\"";
    let target = format!("target {{\nname = \"a\"\nmodule = \"page\"\naddress = \"{address}\"\n}}");

    scraped("prometheus.exporter.blackbox", &format!("{config}\n{target}"))
}

fn nginx(endpoint: &str) -> String {
    let output = "output { metrics = [otelcol.exporter.otlp.main.input] }";
    format!("otelcol.receiver.nginx \"s\" {{\nendpoint = \"{endpoint}\"\n{output}\n}}\n")
}

/// Returns `discovery.kubernetes.own`, which selects pods by this field selector.
fn selected_pods(field: &str) -> String {
    format!(
        "discovery.kubernetes \"own\" {{\nrole = \"pod\"\nselectors {{\nrole = \"pod\"\nfield = {field}\n}}\n}}\n"
    )
}

#[test]
fn source_with_the_same_input_on_all_nodes_needs_the_block() {
    for configuration in [
        log_source("kubernetes_events", ""),
        log_source(
            "kubernetes_events",
            "job_name = constants.os\nclient { api_server = \"http://127.0.0.1\" }",
        ),
        log_source("kubernetes", "targets = discovery.relabel.pods.output"),
        log_source("podlogs", ""),
        log_source("podlogs", "node_filter { enabled = false }"),
        nginx("http://web/status"),
        blackbox("https://example.org"),
        scrape(r#"[{ __address__ = "db:9187" }]"#),
        scrape(r#"array.concat(discovery.relabel.pods.output, [{ __address__ = "db:9187" }])"#),
        scraped("discovery.http", r#"url = "http://inventory/targets""#),
        scraped("discovery.hetzner", "role = \"hcloud\"\nbearer_token = local.file.token.content"),
        scraped("prometheus.exporter.redis", "redis_addr = \"redis:6379\"\nredis_user = constants.os"),
        scraped("prometheus.exporter.github", r#"repositories = ["a/b"]"#),
        scraped("prometheus.exporter.postgres", r#"data_source_names = ["postgresql://db/shop"]"#),
        format!("prometheus.operator.probes \"s\" {{\n{TO_MIMIR}\n}}\n"),
    ] {
        let found = warnings(&configuration);
        let [warning] = &found[..] else { panic!("{found:#?} in\n{configuration}") };
        assert!(warning.message.contains(".s has no `clustering` block"), "{warning}");
        assert!(warning.help.as_ref().unwrap().contains("clustering { enabled = true }"), "{warning}");

        for enabled in [true, false] {
            let with_block = format!("\"s\" {{\nclustering {{ enabled = {enabled} }}");
            assert_eq!(warnings(&configuration.replace("\"s\" {", &with_block)), [], "{configuration}");
        }
    }
}

#[test]
fn source_that_reads_only_its_own_node_causes_no_warning() {
    let own_pods = "targets = discovery.kubernetes.own.targets";
    let kept_by_node = "discovery.relabel \"own\" {\ntargets = discovery.kubernetes.pods.targets\nrule {\n\
                        source_labels = [\"__meta_kubernetes_pod_node_name\"]\nregex = constants.hostname\n\
                        action = \"keep\"\n}\n}\n";

    for configuration in [
        selected_pods(r#""spec.nodeName=" + sys.env("ANY_NAME")"#) + &log_source("kubernetes", own_pods),
        selected_pods(r#""spec.nodeName=node-1""#) + &log_source("kubernetes", own_pods),
        kept_by_node.to_owned() + &log_source("kubernetes", "targets = discovery.relabel.own.output"),
        log_source("podlogs", "node_filter { enabled = true }"),
        log_source("docker", "host = \"unix:///var/run/docker.sock\"\ntargets = []"),
        log_source("file", "targets = discovery.relabel.pods.output"),
        nginx("http://localhost/status"),
        blackbox("http://localhost:8080"),
        scrape(r#"[{ __address__ = "localhost:9100" }]"#),
        scrape(r#"[{ __address__ = constants.hostname + ":9100" }]"#),
        scraped("discovery.kubelet", ""),
        scraped("discovery.docker", r#"host = "unix:///var/run/docker.sock""#),
        scraped("prometheus.exporter.self", ""),
        scraped("prometheus.exporter.memcached", ""),
        scraped("prometheus.exporter.redis", r#"redis_addr = constants.hostname + ":6379""#),
    ] {
        assert_eq!(warnings(&configuration), [], "{configuration}");
    }
}

#[test]
fn source_that_needs_no_block_causes_no_warning() {
    for configuration in [
        log_source("kafka", "brokers = [\"kafka:9092\"]\ntopics = [\"logs\"]"),
        log_source("cloudflare", "api_token = \"t\"\nzone_id = \"z\""),
        "loki.source.kubernetes_events \"s\" { forward_to = [] }".to_owned(),
        scrape("[]"),
    ] {
        assert_eq!(warnings(&configuration), [], "{configuration}");
    }
}

#[test]
fn probe_from_every_node_under_its_own_label_causes_no_warning() {
    let writer = "prometheus.remote_write \"own\" {\nexternal_labels = { node = constants.hostname }\n\
                  endpoint { url = \"http://mimir/api/v1/push\" }\n}";
    let probe = blackbox("https://example.org").replace("remote_write.main", "remote_write.own");

    assert_eq!(warnings(&(probe + writer)), []);
}

#[test]
fn source_without_a_clustering_block_gets_another_remedy() {
    let body = "host = \"tcp://docker:2375\"\ntargets = []";

    let found = warnings(&log_source("docker", body));
    let [warning] = &found[..] else { panic!("{found:#?}") };
    assert!(warning.help.as_ref().unwrap().contains("outside the cluster"), "{warning}");

    assert_eq!(warnings(&log_source("docker", &format!("// collector:allow-duplicates\n{body}"))), []);
}

#[test]
fn cluster_is_inferred_from_any_clustered_component() {
    let events = log_source("kubernetes_events", "");
    let with_clustered_logs = log_source("podlogs", "clustering { enabled = true }") + &events;

    assert_eq!(warnings_in(Deployment::Unknown, &events), []);
    assert_eq!(warnings_in(Deployment::Unknown, &with_clustered_logs).len(), 1);
}

#[test]
fn module_causes_a_warning_only_if_it_is_used() {
    let module = "declare \"events\" {\nargument \"to\" { }\n\
                  loki.source.kubernetes_events \"s\" { forward_to = argument.to.value }\n}\n";

    assert_eq!(warnings(module), []);
    assert_eq!(warnings(&format!("{module}events \"all\" {{ to = [loki.write.main.receiver] }}")).len(), 1);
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

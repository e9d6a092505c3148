//! `collector loadtest size`, and the errors about a configuration that was written for production.

use harness::scenario::loadtest;
use serde_json::Value;
use testkit::server::{Server, build_response};

/// Sizes a job that keeps the pods whose annotation matches, and asserts that it contacts nothing real.
async fn size(annotation: &str) -> std::process::Output {
    let production = Server::start(|_| build_response(204, "")).await;
    let address = production.address();
    let config = format!(
        "remote_write: [{{url: 'http://{address}', queue_config: {{batch_send_deadline: 1s, sample_age_limit: 10m}}}}]
scrape_configs:
- job_name: pods
  scrape_interval: 2s
  kubernetes_sd_configs: [{{role: pod, api_server: 'http://{address}'}}]
  relabel_configs:
  - {{source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape], regex: '{annotation}', action: keep}}
  - {{source_labels: [__meta_kubernetes_pod_name], target_label: instance}}
  - {{target_label: __address__, replacement: '{address}'}}
- job_name: allowlist
  scrape_interval: 2s
  kubernetes_sd_configs:
  - role: pod
    api_server: 'http://{address}'
    namespaces: {{names: [mine]}}
    selectors: [{{role: pod, label: 'release=mine,app=node-exporter'}}]
  relabel_configs: [{{source_labels: [__meta_kubernetes_pod_ready], regex: '{annotation}', action: keep}}]
  metric_relabel_configs: [{{source_labels: [__name__], regex: 'mine_.*', action: keep}}]
"
    );

    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("prometheus.yml");
    std::fs::write(&path, config).unwrap();

    let flags = "size --pods 150 --series 15 --sample 10% --for 6s --output json --config";
    let output = loadtest(&Vec::from_iter(flags.split(' ').chain(path.to_str()))).await;
    assert_eq!(production.take().len(), 0);
    output
}

#[tokio::test(flavor = "multi_thread")]
async fn sizing_predicts_the_series_of_the_annotated_pods() {
    let output = size("true").await;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    // Two fifths of the pods are annotated, and each scrape adds five series.
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["jobs"][0]["series"].as_f64().map(f64::round), Some(60.0 * 20.0));
    assert!(report["predicted"] == true && report["deploy"]["replicas"] == 3, "{report:#}");

    let warnings = report["warnings"].to_string();
    assert!(
        warnings.contains("sends only `up`") && warnings.contains("after 10m of the outage"),
        "{warnings}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn sizing_names_the_rule_that_keeps_no_target() {
    let output = size("yes").await;

    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(2) && error.contains("matches \"yes\""), "{error}");
}

/// A job with two static targets.
const STATIC_JOB: &str = r#"
prometheus.scrape "hosts" {
    targets         = [{__address__ = "127.0.0.1:1"}, {__address__ = "127.0.0.1:2"}]
    job_name        = "hosts"
    scrape_interval = "2s"
    scrape_timeout  = "2s"
    forward_to      = [prometheus.remote_write.out.receiver]
}

prometheus.remote_write "out" {
    endpoint {
        url = "http://127.0.0.1:3/write"
        queue_config { batch_send_deadline = "1s" }
    }
}
"#;

/// Runs `collector loadtest` with these flags and a configuration.
async fn run_with_config(flags: &str, config: &str) -> std::process::Output {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config.alloy");
    std::fs::write(&path, config).unwrap();

    loadtest(&Vec::from_iter(flags.split(' ').chain(["--config", path.to_str().unwrap()]))).await
}

#[tokio::test(flavor = "multi_thread")]
async fn sizing_of_static_targets_ignores_the_simulated_fleet() {
    let output = run_with_config("size --series 15 --sample 10% --for 6s --output json", STATIC_JOB).await;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(report["fleet"] == "2 static targets" && report["predicted"] == false, "{report:#}");
    assert_eq!(report["deploy"]["max_replicas"], 1, "{report:#}");
}

#[tokio::test(flavor = "multi_thread")]
async fn sizing_names_an_operator_component_without_resources() {
    let config = "prometheus.operator.probes \"all\" { forward_to = [] }";
    let output = run_with_config("size --kubernetes-nodes 1", config).await;

    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("prometheus.operator.probes.all selects no resource"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn error_names_the_absent_file_that_supplies_a_setting() {
    let file = "local.file \"settings\" { filename = \"/does/not/exist.json\" }";
    let job = STATIC_JOB.replace("= \"hosts\"", "= json_path(local.file.settings.content, \".job\")[0]");

    for flags in ["--targets 3 --series 5", "size --pods 5"] {
        let output = run_with_config(flags, &format!("{file}{job}")).await;

        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{error}");
        assert!(error.contains("without /does/not/exist.json (local.file.settings)"), "{error}");
    }
}

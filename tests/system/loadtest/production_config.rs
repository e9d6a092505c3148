//! `collector loadtest` with a configuration that was written for production.

use harness::deadlines::with_deadlines;
use harness::scenario::{assert_passed, run_scenario_in};
use serde_json::Value;
use testkit::server::{Server, build_response};

const MODULE: &str = r#"
declare "backend" {
    argument "token" {}
    export "receiver" { value = prometheus.remote_write.out.receiver }

    prometheus.remote_write "out" {
        endpoint {
            url          = "http://PRODUCTION/write"
            bearer_token = argument.token.value
            queue_config {
                batch_send_deadline = "1s"
                sample_age_limit    = "8s"
            }
        }
    }
}
"#;

const CONFIG: &str = r#"
import.http "lib" { url = "http://LIBRARY/lib.alloy" }
remote.http "token" { url = "http://PRODUCTION/token" }
local.file "token" { filename = "/does/not/exist" }
lib.backend "all" { token = remote.http.token.content }
lib.backend "filtered" { token = local.file.token.content }
lib.backend "aggregated" { token = "" }

discovery.kubernetes "pods" {
    role       = "pod"
    api_server = "http://PRODUCTION"
}

discovery.relabel "pods" {
    targets = discovery.kubernetes.pods.targets
    rule {
        source_labels = ["__meta_kubernetes_pod_annotation_prometheus_io_scrape"]
        regex         = "true"
        action        = "keep"
    }
    rule {
        replacement  = "PRODUCTION"
        target_label = "__address__"
    }
}

prometheus.scrape "pods" {
    targets    = discovery.relabel.pods.output
    proxy_url  = "http://PRODUCTION"
    forward_to = [lib.backend.all.receiver, prometheus.relabel.few.receiver, prometheus.aggregate.jobs.receiver]
}

prometheus.scrape "static" {
    targets    = [{__address__ = "PRODUCTION"}]
    forward_to = [prometheus.limit.jobs.receiver]
}

prometheus.limit "jobs" {
    label      = "job"
    max_series = 30
    forward_to = [lib.backend.all.receiver]
    clustering { enabled = true }
}

prometheus.relabel "few" {
    forward_to = [lib.backend.filtered.receiver]
    rule {
        source_labels = ["__name__"]
        regex         = "node_.*|probe_seq"
        action        = "keep"
    }
    rule {
        source_labels = ["instance"]
        regex         = "(.*):[0-9]+"
        target_label  = "host"
    }
    rule {
        regex  = "instance"
        action = "labeldrop"
    }
}

prometheus.aggregate "jobs" {
    forward_to = [lib.backend.aggregated.receiver]
    delay      = "3s"
    rule {
        match    = `{__name__=~".+"}`
        by       = ["job"]
        interval = "2s"
        outputs  = ["sum"]
    }
}
"#;

/// Runs the steps, and asserts that only the module was requested from the configured servers.
async fn run(steps: &str) -> (Option<i32>, Value) {
    let production = Server::start(|_| build_response(204, "")).await;
    let fill = |text: &str| text.replace("PRODUCTION", &production.address().to_string());
    let module = fill(MODULE);
    let library = Server::start(move |_| build_response(200, module.clone())).await;

    let dir = tempfile::tempdir().unwrap();
    std::fs::write(
        dir.path().join("config.alloy"),
        fill(CONFIG).replace("LIBRARY", &library.address().to_string()),
    )
    .unwrap();

    let header = "cluster: {nodes: 2, config: .}\ntargets: {count: 8, series: 20, interval: 2s}\nfor: 30s";
    let result = run_scenario_in(dir.path(), &format!("{header}\nsteps: [{steps}]")).await;
    assert_eq!((production.take().len(), library.take().len()), (0, 1));
    result
}

#[tokio::test(flavor = "multi_thread")]
async fn filters_limits_aggregates_and_several_writers_are_no_loss() {
    with_deadlines(async || {
        let (code, report) = run("{at: 10s, join: 1}").await;
        assert_passed(code, &report);

        for (backend, targets) in [("all", 8), ("filtered", 4), ("aggregated", 0)] {
            let writer = &report["writers"][format!("lib.backend.{backend}/prometheus.remote_write.out")];
            assert!(writer["targets"] == targets && writer["samples"].as_u64() > Some(0), "{report:#}");
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn samples_that_expire_in_an_outage_are_a_loss() {
    let (code, report) = run("{at: 4s, receiver: {fault: error, status: 503, for: 14s}}").await;
    assert!(code == Some(1) && report["total"]["lost"].as_u64() > Some(0), "{report:#}");
}

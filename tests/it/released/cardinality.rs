//! The metrics, JSON fields and pages of a node that limits, aggregates and routes series by tenant.

use std::collections::BTreeSet;
use std::path::Path;

use harness::{Collector, TIMEOUT, get, wait_until};
use loadtest::local_cluster::metric_sum;
use testkit::server::{Server, build_response};

use super::{collect_json_fields, reports, series};

/// `MOCK` is the address of the target and of the receiver.
const CONFIG: &str = r#"
discovery.relabel "app" {
    targets = [{__address__ = "MOCK", job = "app"}, {__address__ = "MOCK", job = "dropped"}]
    rule {
        source_labels = ["job"]
        regex         = "dropped"
        action        = "drop"
    }
}
prometheus.scrape "app" {
    targets         = discovery.relabel.app.output
    forward_to      = [prometheus.aggregate.sums.receiver]
    scrape_interval = "1s"
    scrape_timeout  = "1s"
    series_limit    = 6
    clustering { enabled = true }
}
prometheus.aggregate "sums" {
    forward_to = [prometheus.limit.teams.receiver]
    keep_input = true
    delay      = "2s"
    max_groups = 1
    rule {
        match    = "jobs_total"
        by       = ["team"]
        interval = "1s"
        outputs  = ["total"]
    }
    clustering { enabled = true }
}
prometheus.limit "teams" {
    label      = "team"
    max_series = 1
    forward_to = [prometheus.remote_write.out.receiver]
    clustering { enabled = true }
}
prometheus.remote_write "out" {
    endpoint {
        url = "http://MOCK/write"
        tenant {
            label   = "team"
            default = "shared"
        }
        queue_config { batch_send_deadline = "100ms" }
    }
}

// `timeout` has no effect, so the component has a notice.
otelcol.storage.file "notice" { timeout = "5s" }
"#;
/// More series than `series_limit`, and more per team than `max_series`.
const EXPOSITION: &str = r#"jobs_total{team="red",worker="1"} 1
jobs_total{team="red",worker="2"} 1
jobs_total{team="red",worker="3"} 1
jobs_total{team="blue",worker="1"} 1
jobs_total{team="blue",worker="2"} 1
jobs_total{team="blue",worker="3"} 1
jobs_total{team="blue",worker="4"} 1
"#;
/// Counters that are positive when every feature has taken effect.
const ACTIVE_COUNTERS: [&str; 5] = [
    "collector_scrape_series_limit_dropped_samples_total",
    "collector_aggregate_problems_total",
    "collector_aggregate_written_samples_total",
    "collector_prometheus_limit_dropped_samples_total",
    "collector_remote_write_tenant_samples_total",
];
const JSON_PATHS: [&str; 15] = [
    "/api/v0/web/components/otelcol.storage.file.notice",
    "/api/v0/web/components/prometheus.aggregate.sums",
    "/api/v0/web/components/prometheus.limit.teams",
    "/api/v1/cluster/cardinality",
    "/api/v1/cluster/cardinality?metric=jobs_total",
    "/api/v1/cluster/cardinality?label=team",
    "/api/v1/cluster/cardinality?limit=0",
    "/api/v1/cluster/dead-letters",
    "/api/v1/cluster/explain?target=dropped",
    "/api/v1/cluster/history",
    "/api/v1/dropped?q=dropped",
    "/api/v1/log/prometheus.limit.teams",
    "/api/v1/problems?scope=cluster",
    "/api/v1/targets?job=app&sort=health&limit=1",
    "/api/v1/value/discovery.relabel.app/arguments/targets",
];
/// Routes that exist if the response is not 404.
const ROUTES: [&str; 13] = [
    "/api/v0/web/remotecfg/components",
    "/api/v1/explain",
    "/cardinality",
    "/clustering/",
    "/component/discovery.relabel.app/arguments/targets",
    "/component/discovery.relabel.app/exports/output",
    "/component/discovery.relabel.app/log",
    "/debug/pprof",
    "/debug/pprof/allocs",
    "/debug/pprof/heap",
    "/debug/pprof/profile?seconds=1",
    "/explain",
    "/reference/prometheus.scrape",
];

/// Runs the node and adds its names, and those of the commands that query it.
pub async fn collect_names(binary: &Path, names: &mut BTreeSet<String>) {
    let mock = Server::start(|request| {
        let mut response = build_response(200, if request.method() == "GET" { EXPOSITION } else { "" });
        response.headers_mut().insert("content-type", http::HeaderValue::from_static("text/plain"));
        response
    })
    .await;
    let config = CONFIG.replace("MOCK", &mock.address().to_string());
    let launcher = Collector::with(&config).binary(binary).experimental().flag("--memory.limit=4GiB");
    let collector = launcher.node("one", None).start().await;

    let metrics_url = collector.url("/metrics");
    for counter in ACTIVE_COUNTERS {
        wait_until(counter, TIMEOUT, || async {
            metric_sum(&get(&metrics_url).await.1, counter) > Some(0.0)
        })
        .await;
    }
    let (_, metrics) = get(&metrics_url).await;
    names.extend(metrics.lines().filter(|line| !line.starts_with('#')).flat_map(series));

    for path in JSON_PATHS {
        let (status, body) = collector.get(path).await;
        let body =
            serde_json::from_str(&body).unwrap_or_else(|error| panic!("{path}: {status} {error}: {body}"));
        collect_json_fields(&body, &format!("field {path} "), names);
    }

    for path in ROUTES {
        if collector.get(path).await.0 != 404 {
            names.insert(format!("route API GET {path}"));
        }
    }

    reports::collect_node_names(binary, collector.dir(), &collector.address(), names).await;
}

//! The first line of `collector explain` names each common cause of a missing metric. All causes exist at once,
//! so that each must be chosen among the others.

use std::net::TcpListener;

use harness::{TIMEOUT, collector_binary, free_port};
use loadtest::local_cluster::{ClusterOptions, LocalCluster};
use serde_json::{Value, json};
use testkit::kubernetes::ApiServer;
use testkit::server::{Server, build_response};
use tokio::time::Instant;

use super::{explain, explain_until};

/// The arguments of the command, and its first line. A comment names a GitHub thread with that mistake.
const CASES: &[(&str, &str)] = &[
    ("healthy-0 orders_total", "Sent: 2 series of orders_total…/write/out accepts"),
    ("shop/healthy", "Sent: 6 series from"),
    ("app=healthy latency", "Sent: 3 series of latency"),
    // prometheus-operator/prometheus-operator#1957
    (
        "portname-0",
        r#"ServiceMonitor shop/portname selects the port name "web", but the Service has only "metrics""#,
    ),
    ("noendpoints-0", "selects Service shop/noendpoints, which has no endpoints"),
    // prometheus-operator/prometheus-operator#1470
    ("unnamed", "the Service has no port with a name"),
    // prometheus-operator/prometheus-operator#4007
    ("selector-0", "shop/selector requires app in (other), but Service shop/selector has app=selector"),
    // astriaorg/dev-cluster#177
    ("podlabel", "has no such label; the labels of pod shop/podlabel-0 do not count"),
    // syndesisio/syndesis#4967
    ("containerport", r#"selects the port name "metrics", but the Service has only "http""#),
    // prometheus-operator/kube-prometheus#1392
    ("release-0", "ignores ServiceMonitor shop/release, which does not match its selector release in (main)"),
    // prometheus/prometheus#12521
    ("samples-0", "sample_limit exceeded…(ServiceMonitor shop/samples)"),
    // Azure/prometheus-collector#775
    ("labels-0", "label_limit exceeded"),
    // hubblo-org/scaphandre#416
    ("length-0", "label_value_length_limit exceeded"),
    // CentaurusInfra/alnair#6
    ("slow-0", "timed out…scrape_timeout"),
    // conjure-up/spells#204
    ("tls-0", "400 Bad Request…set scheme to https"),
    // prometheus/prometheus#3996
    ("two_keeps orders_total", "Not sent: rule 2 of prometheus.relabel.two_keeps drops the series….alloy:"),
    // VictoriaMetrics/VictoriaMetrics#3214
    (
        "labeldrop orders_total",
        "Partly sent: 1 of 2…prometheus.relabel.labeldrop with the same labels….alloy:",
    ),
    // prometheus/prometheus#10997
    ("labelkeep", "rule 1 of write_relabel_config…removes __name__"),
    // prometheus/prometheus#10255
    ("healthy-0 queue_length", "sent as exported_namespace"),
    // grafana/alloy#3359
    ("token", "Not sent…status 401: invalid token"),
    // codecentric/helm-charts#245
    ("namespace-0", "ServiceMonitor monitoring/namespace…searches only the namespace monitoring"),
    // prometheus-operator/prometheus-operator#1606
    ("secret-0", "ServiceMonitor shop/secret cannot be applied…absent"),
    // eko/pihole-exporter#47
    ("refused-0", "Connection refused"),
    // prometheus/prometheus#7404
    ("path-0", "404 Not Found…metrics_path"),
    // Further causes, and invalid input.
    ("noservice-0", "needs a Service, but none selects pod shop/noservice-0"),
    (
        "podmonitor-0",
        r#"PodMonitor shop/podmonitor selects the port name "web", but the pod has only "metrics""#,
    ),
    ("annotation-0", "rule 1 of discovery.relabel.pods drops pod shop/annotation-0…is missing….alloy:9)"),
    ("pending-0", "pod shop/pending-0 has no IP address"),
    ("dropped-0 orders_total", "Not sent: rule 1 of metricRelabelings in ServiceMonitor shop/dropped"),
    ("dropped-0", "Sent: 4 of 6 series"),
    ("healthy-0 orders", "does not expose orders…Similar names: orders_total"),
    ("order", "rejected samples…out of order"),
    ("series_limit latency", "Not sent…series_limit…Raise the limit"),
    ("budget latency", "Not sent: prometheus.limit.budget drops the series"),
    ("native latency", "Not sent…protobuf_message"),
    ("summed orders_total", "turns orders_total into orders_total:without_path_total"),
    ("summed orders_total:without_path_total", "Sent:…Query the aggregate"),
    ("unconnected", "forward_to of prometheus.scrape.unconnected is empty"),
    ("url", "expected host:port without a scheme"),
    ("app=~healthy|refused", "Partly sent: for 1 of 2 targets, such as refused-0"),
    ("app=~healthy|annotation", "Partly sent: no job scrapes…shop/annotation-0"),
    ("app=annotation", "Not sent: rule 1 of discovery.relabel.pods…on the pods"),
    ("prometheus.scrape.url", "expected host:port without a scheme"),
    ("prometheus.scrape.pods", "Not sent…has no targets: rule 1 of discovery.relabel.pods"),
    ("two_keeps latency", "Not sent…Its series are named latency_bucket"),
    ("ancient orders_total", "Not sent…more than a year in the past"),
    ("merged orders_total", "Partly sent…their samples are mixed"),
    ("routed orders_total", "Partly sent…write_relabel_config in prometheus.remote_write.labelkeep"),
    ("late orders_total", "rejected samples…ago…out of bounds…ZQXJ"),
    ("sts/healthy orders_total", "Sent: 2 series of orders_total"),
    ("sts/shop/annotation", "Not sent: rule 1 of discovery.relabel.pods"),
    ("sts/twin", "Ambiguous…sts/ads/twin"),
    ("shop orders_total", "Partly sent"),
    ("servicemonitor/shop/healthy", "Sent: 6 series from"),
    ("servicemonitor/portname", r#"ServiceMonitor shop/portname selects the port name "web""#),
    ("servicemonitor/secret", "ServiceMonitor shop/secret cannot be applied"),
    ("healthy-0 kube_pod_info", "Not sent: no scraped target has kube_pod_info…kube-state-metrics"),
    ("twin-0", "Ambiguous…ads/twin-0"),
    ("app=~(", "invalid selector"),
];

const PAGE: &str = "orders_total{path=\"/a\"} 1\norders_total{path=\"/b\"} 2\nqueue_length{namespace=\"own\"} 3\n\
                    # TYPE latency histogram\nlatency_bucket{le=\"+Inf\"} 1\nlatency_sum 1\nlatency_count 1\n";

/// Returns the objects of a workload that is scraped.
fn workload(name: &str, port: u16) -> Value {
    let metadata = json!({"name": name, "namespace": "shop", "labels": {"app": name, "release": "main"}});
    let pod = format!("{name}-0");
    let address = json!({"ip": "127.0.0.1", "targetRef": {"kind": "Pod", "namespace": "shop", "name": pod}});
    let ports = json!([{"name": "metrics", "port": port}]);

    json!({
        "pod": {
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": pod, "namespace": "shop", "labels": {"app": name}},
            "spec": {"containers": [{"name": "main", "ports": [{"name": "metrics", "containerPort": port}]}]},
            "status": {"phase": "Running", "podIP": "127.0.0.1"},
        },
        "service": {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"ports": ports}},
        "endpoints": {
            "apiVersion": "v1", "kind": "Endpoints", "metadata": metadata,
            "subsets": [{"addresses": [address], "ports": ports}],
        },
        "monitor": {
            "apiVersion": "monitoring.coreos.com/v1", "kind": "ServiceMonitor", "metadata": metadata,
            "spec": {
                "selector": {"matchLabels": {"app": name}},
                "endpoints": [{"port": "metrics", "path": format!("/{name}"), "params": {"token": ["hunter2"]}}],
            },
        },
    })
}

/// Returns the name of each workload, with its changed fields by JSON pointer.
fn mistakes(silent_port: u16) -> Vec<(&'static str, Value)> {
    let drop_orders = json!([{"sourceLabels": ["__name__"], "regex": "orders.*", "action": "drop"}]);
    let pod_monitor =
        json!({"selector": {"matchLabels": {"app": "podmonitor"}}, "podMetricsEndpoints": [{"port": "web"}]});

    vec![
        ("healthy", json!({})),
        ("tls", json!({})),
        ("path", json!({})),
        ("portname", json!({"/monitor/spec/endpoints/0/port": "web"})),
        ("noendpoints", json!({"/endpoints/subsets": []})),
        ("unnamed", json!({"/endpoints/subsets/0/ports/0/name": ""})),
        ("containerport", json!({"/endpoints/subsets/0/ports": [{"name": "http", "port": silent_port}]})),
        ("selector", json!({"/monitor/spec/selector/matchLabels/app": "other"})),
        ("podlabel", json!({"/service/metadata/labels": {}})),
        ("release", json!({"/monitor/metadata/labels": {}})),
        ("namespace", json!({"/monitor/metadata/namespace": "monitoring"})),
        ("samples", json!({"/monitor/spec/sampleLimit": 1})),
        ("labels", json!({"/monitor/spec/labelLimit": 1})),
        ("length", json!({"/monitor/spec/labelValueLengthLimit": 1})),
        ("slow", json!({"/endpoints/subsets/0/ports/0/port": silent_port})),
        ("refused", json!({"/endpoints/subsets/0/ports/0/port": free_port()})),
        ("secret", json!({"/monitor/spec/endpoints/0/bearerTokenSecret": {"name": "absent", "key": "key"}})),
        ("dropped", json!({"/monitor/spec/endpoints/0/metricRelabelings": drop_orders})),
        ("noservice", json!({"/service": null, "/endpoints": null})),
        ("podmonitor", json!({"/monitor/kind": "PodMonitor", "/monitor/spec": pod_monitor})),
        ("annotation", json!({"/monitor": null})),
        ("pending", json!({"/pod/status": {"phase": "Pending"}, "/endpoints/subsets": []})),
        ("twin", json!({"/monitor": null})),
        ("twin", json!({"/monitor": null, "/pod/metadata/namespace": "ads"})),
    ]
}

async fn start_kubernetes(port: u16, silent_port: u16) -> ApiServer {
    let server = ApiServer::start().await;
    for (plural, kind) in [("servicemonitors", "ServiceMonitor"), ("podmonitors", "PodMonitor")] {
        server.apply(json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": plural},
            "spec": {
                "group": "monitoring.coreos.com", "scope": "Namespaced", "names": {"plural": plural, "kind": kind},
                "versions": [{"name": "v1"}],
            },
        }));
    }

    for (name, changes) in mistakes(silent_port) {
        let mut objects = workload(name, port);
        for (pointer, value) in changes.as_object().unwrap() {
            let (parent, field) = pointer.rsplit_once('/').unwrap();
            objects.pointer_mut(parent).unwrap()[field] = value.clone();
        }

        for object in objects.as_object().unwrap().values().filter(|object| !object.is_null()) {
            server.apply(object.clone());
        }
    }
    server
}

#[tokio::test(flavor = "multi_thread")]
async fn first_line_names_the_cause_on_any_node() {
    // Snappy leaves the label value readable, because it has no repetition.
    let late = format!("orders_total{{id=\"ZQXJ\"}} 1 {}\n", jiff::Timestamp::now().as_millisecond());
    let server = Server::start(move |request| match request.uri().path() {
        "/late" => build_response(200, late.clone()),
        "/write/late" if request.body().windows(4).any(|part| part == b"ZQXJ") => {
            build_response(400, "out of bounds")
        }
        "/ancient" => build_response(200, "orders_total 1 1000\n"),
        "/write/token" => build_response(401, "invalid token"),
        "/write/order" => build_response(400, "out of order sample"),
        "/write/out" | "/write/late" | "/write/labelkeep" => build_response(204, ""),
        "/tls" => build_response(400, "The plain HTTP request was sent to HTTPS port"),
        "/path" => build_response(404, ""),
        _ => build_response(200, PAGE),
    })
    .await;
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let kubernetes = start_kubernetes(server.address().port(), silent.local_addr().unwrap().port()).await;

    let config = include_str!("causes.alloy")
        .replace("SERVER", &server.address().to_string())
        .replace("KUBERNETES", &kubernetes.url());
    let cluster =
        LocalCluster::start(ClusterOptions { nodes: 2, ..ClusterOptions::new(collector_binary(), config) })
            .await
            .unwrap();

    for node in cluster.nodes() {
        let deadline = Instant::now() + TIMEOUT;
        let mut failures = Vec::new();
        for (query, expected) in CASES {
            match explain_until(&node, query, expected, deadline).await {
                Ok(text) => println!("$ collector explain {query}\n{text}"),
                Err(failure) => failures.push(failure),
            }
        }
        assert!(failures.is_empty(), "{}", failures.join("\n"));

        let unknown = explain(&node, "heatlhy-0", "Not found").await;
        assert!(unknown.contains("Closest matches:\n  healthy-0\n"), "{unknown}");
    }
}

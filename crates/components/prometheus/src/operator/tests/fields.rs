//! Scrape classes, settings that select the discovery, and the report of unread fields.

use super::*;

const CLASSES: &str = r#"
scrape_class {
    name    = "standard"
    default = true
    fallback_scrape_protocol = "PrometheusText0.0.4"
    rule {
        target_label = "class"
        replacement  = "standard"
    }
}
scrape_class {
    name = "secure"
    authorization { credentials = "class-token" }
    attach_metadata { node = true }
    rule {
        source_labels = ["pod", "__meta_kubernetes_node_label_zone"]
        target_label  = "class"
    }
    metric_rule {
        target_label = "order"
        replacement  = "class"
    }
}"#;

fn pod_monitor(name: &str, class: &str, mut endpoint: Value) -> Value {
    endpoint["path"] = json!(format!("/{name}"));
    monitor("PodMonitor", name, json!({"scrapeClass": class, "podMetricsEndpoints": [endpoint]}))
}

/// Returns the value of a label for each target's path.
fn label_by_path(harness: &Harness, label: &str) -> Vec<String> {
    let targets = harness.targets().into_iter();
    let pairs = targets.map(|(url, labels)| {
        let path = url.rsplit('/').next().unwrap();
        format!("{path}={}", labels.get(label).map_or("", String::as_str))
    });
    pairs.collect()
}

#[tokio::test]
async fn a_scrape_class_applies_before_the_monitors_own_settings() {
    let port = server("text/plain", "Bearer class-token", "secured 1\n".to_owned()).await;
    let server = shop_cluster(port).await;
    server.apply(
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n", "labels": {"zone": "z"}}}),
    );

    let endpoint = json!({
        "interval": "1s",
        "relabelings": [{"sourceLabels": ["class"], "targetLabel": "class", "replacement": "$1+own"}],
        "metricRelabelings": [{"action": "keep", "sourceLabels": ["order"], "regex": "class"}],
    });
    server.apply(pod_monitor("secure", "secure", endpoint));
    server.apply(pod_monitor("unnamed", "", json!({})));
    server.apply(pod_monitor("unknown", "missing", json!({})));

    let harness = Harness::start::<PodMonitor>(&server, CLASSES);
    let expected = ["secure=web-1;z+own", "unnamed=standard"];
    until("the classes' labels", || label_by_path(&harness, "class") == expected).await;
    until("an authorized scrape", || harness.samples.value("secured") == Some(1.0)).await;
    harness.wait_for_health("scrapeClass \"missing\" is not defined").await;
    harness.stop().await;
}

#[tokio::test]
async fn the_default_class_applies_to_every_kind() {
    async fn assert_has_class<K: MonitorKind>(kind: &str, spec: Value) {
        let server = shop_cluster(1).await;
        server.apply(monitor(kind, "m", spec));

        let harness = Harness::start::<K>(&server, CLASSES);
        until(kind, || label_by_path(&harness, "class") == ["metrics=standard"]).await;
        harness.stop().await;
    }

    let prober = json!({"url": "127.0.0.1:1", "path": "/metrics"});
    let without_query = json!([{"action": "labeldrop", "regex": "__param_target"}]);
    let targets = json!({"staticConfig": {"static": ["a"], "relabelingConfigs": without_query}});

    assert_has_class::<ServiceMonitor>("ServiceMonitor", json!({"endpoints": [{"port": "http"}]})).await;
    assert_has_class::<Probe>("Probe", json!({"prober": prober, "targets": targets})).await;
    assert_has_class::<ScrapeConfig>(
        "ScrapeConfig",
        json!({"staticConfigs": [{"targets": ["127.0.0.1:1"]}]}),
    )
    .await;
}

#[tokio::test]
async fn unread_fields_are_reported_and_the_monitor_is_scraped() {
    let server = shop_cluster(1).await;
    let endpoint = json!({"tlsConfig": {"ciphers": "all", "serverName": "s"}, "future": 1, "unset": null});
    server.apply(pod_monitor("web", "mesh", endpoint));

    let harness = Harness::start::<PodMonitor>(&server, "");
    until("the target", || harness.targets().len() == 1).await;
    harness.wait_for_health("scrapeClass \"mesh\" is ignored; add a scrape_class block").await;

    let message = harness.control.health().message;
    let mut fields: Vec<&str> = message.split([' ', ',']).filter(|word| word.starts_with("spec.")).collect();
    fields.sort_unstable();
    assert_eq!(
        fields,
        ["spec.podMetricsEndpoints[0].future", "spec.podMetricsEndpoints[0].tlsConfig.ciphers"]
    );
    harness.stop().await;
}

#[tokio::test]
async fn each_service_monitor_selects_its_discovery_role() {
    let server = shop_cluster(1).await;
    server.apply(json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {"name": "web-a", "namespace": "shop", "labels": {"kubernetes.io/service-name": "web"}},
        "addressType": "IPv4", "endpoints": [{"addresses": ["127.0.0.1"]}], "ports": [{"name": "http", "port": 2}],
    }));
    for (name, role) in [("default", Value::Null), ("slices", json!("EndpointSlice"))] {
        let endpoints = json!([{"port": "http", "path": format!("/{name}")}]);
        server.apply(monitor(
            "ServiceMonitor",
            name,
            json!({"serviceDiscoveryRole": role, "endpoints": endpoints}),
        ));
    }

    let harness = Harness::start::<ServiceMonitor>(&server, "");
    let expected = ["default=127.0.0.1:1", "slices=127.0.0.1:2"];
    until("one target from each role", || label_by_path(&harness, "instance") == expected).await;
    harness.stop().await;
}

#[tokio::test]
async fn name_schemes_and_histogram_and_tls_settings_become_arguments() {
    let server = ApiServer::start().await;
    let options = arguments(&server, "", "", &MetricsReceiver::new("to"));
    let builder = JobBuilder {
        options: &options,
        template: &syntax::decode_str("targets = []\nforward_to = []", &Scope::new()).unwrap(),
        secrets: &Secrets::new(&options.client.access()),
        discovery: DiscoveryComponents::default(),
        file_access: FileAccess::Denied,
    };
    let spec = json!({
        "staticConfigs": [{}], "nameValidationScheme": "UTF8", "nameEscapingScheme": "AllowUTF8",
        "nativeHistogramMinBucketFactor": "1250m", "tlsConfig": {"minVersion": "TLS13"},
    });
    let resource: ScrapeConfig = serde_json::from_value(monitor("ScrapeConfig", "s", spec)).unwrap();

    let arguments = resource.jobs(&builder).unwrap().remove(0).1.unwrap().arguments;
    assert_eq!(arguments.metric_name_validation_scheme, "utf8");
    assert_eq!(arguments.metric_name_escaping_scheme, "allow-utf-8");
    assert_eq!(arguments.native_histogram_min_bucket_factor, 1.25);
    assert_eq!(arguments.http_client.tls_config.min_version, Some(net::TlsVersion::Tls13));
}

#[tokio::test]
async fn only_monitors_in_trusted_namespaces_may_read_files() {
    let server = shop_cluster(1).await;
    let options = arguments(&server, "", "", &MetricsReceiver::new("to"));
    let spec = json!({
        "selector": {},
        "namespaceSelector": {"matchNames": ["trusted"]},
        "endpoints": [{"port": "web", "bearerTokenFile": "/token"}],
    });
    let mut resource = monitor("ServiceMonitor", "web", spec);

    let jobs = build_jobs::<ServiceMonitor>(&options, resource.clone()).await;
    assert!(jobs[0].1.as_ref().is_err_and(|error| error.contains("--operator.file-access-namespaces")));

    resource["metadata"]["namespace"] = json!("trusted");
    let jobs = build_jobs::<ServiceMonitor>(&options, resource).await;
    assert_eq!(jobs[0].1.as_ref().err(), None);
}

//! End-to-end tests of each kind of monitor against a mock API server.

mod discovery;
mod enforcement;
mod events;
mod fields;
mod mechanisms;

use std::collections::BTreeMap;
use std::path::Path;

use ::scrape::TargetRegistry;
use component::{InstanceControl, MetricsReceiver};
use serde_json::{Value, json};
use syntax::ToValue as _;
use testkit::kubernetes::ApiServer;
use testkit::{MockQueue, until};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;

/// A component running in isolation.
struct Harness {
    control: InstanceControl,
    task: JoinHandle<Result<(), RunError>>,
    registry: TargetRegistry,
    samples: MockQueue,
    receiver: MetricsReceiver,
}

fn arguments(server: &ApiServer, client: &str, extra: &str, receiver: &MetricsReceiver) -> Arguments {
    let scope = Scope::new().with("to", receiver.to_value());
    let url = server.url();
    let body = format!("forward_to = [to]\nclient {{\napi_server = \"{url}\"\n{client}\n}}\n{extra}");
    syntax::decode_str(&body, &scope).unwrap()
}

impl Harness {
    fn start<K: MonitorKind>(server: &ApiServer, extra: &str) -> Self {
        Self::start_with_client::<K>(server, "", extra)
    }

    fn start_with_client<K: MonitorKind>(server: &ApiServer, client: &str, extra: &str) -> Self {
        let (registry, samples) = (TargetRegistry::default(), MockQueue::default());
        let receiver = MetricsReceiver::new("to");
        receiver.fill(samples.clone());
        let arguments = arguments(server, client, extra, &receiver);
        let services = Services::default()
            .with(registry.clone())
            .with(DiscoveryComponents(discovery_components::COMPONENTS));
        let setup = Setup::detached("operator", Path::new("/nowhere"), services.clone());
        let instance = setup.subcomponent::<Operator<K>>("x", arguments, services).unwrap();
        Self { control: instance.control, task: tokio::spawn(instance.run), registry, samples, receiver }
    }

    fn update(&self, server: &ApiServer, extra: &str) {
        assert!(self.control.update(Arc::new(arguments(server, "", extra, &self.receiver))));
    }

    /// The targets of all jobs: their URLs with their labels.
    fn targets(&self) -> BTreeMap<String, BTreeMap<String, String>> {
        let pools = self.registry.pools();
        let targets = pools.iter().flat_map(|pool| pool.known.iter()).map(|stub| stub.target());
        let text = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        targets.map(|target| (target.url.to_string(), target.labels.iter().map(text).collect())).collect()
    }

    async fn expect_targets(&self, expected: &[(&str, &[(&str, &str)])]) {
        let text = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let expected: BTreeMap<String, BTreeMap<String, String>> = expected
            .iter()
            .map(|(url, labels)| ((*url).to_owned(), labels.iter().map(text).collect()))
            .collect();
        let is_expected = || self.targets() == expected;
        for _ in 0..2000 {
            if is_expected() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert_eq!(self.targets(), expected, "{:?}", self.control.health());
    }

    async fn wait_for_health(&self, part: &str) {
        until(part, || self.control.health().message.contains(part)).await;
    }

    async fn stop(self) {
        self.control.stop(Stop::Removed);
        self.task.await.unwrap().unwrap();
        assert!(self.registry.pools().is_empty());
    }
}

/// Starts a server with a service of two pods, one of which has terminated.
async fn shop_cluster(port: u16) -> ApiServer {
    let server = ApiServer::start().await;
    for (plural, kind) in [
        ("servicemonitors", "ServiceMonitor"),
        ("podmonitors", "PodMonitor"),
        ("probes", "Probe"),
        ("scrapeconfigs", "ScrapeConfig"),
    ] {
        let version = if kind == "ScrapeConfig" { "v1alpha1" } else { "v1" };
        server.apply(json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": plural},
            "spec": {
                "group": "monitoring.coreos.com", "scope": "Namespaced", "names": {"plural": plural, "kind": kind},
                "versions": [{"name": version}],
            },
        }));
    }
    let pod = |name: &str, phase: &str, ip: &str| {
        json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": name, "namespace": "shop", "labels": {"app": "web", "tier": "front"}},
            "spec": {"nodeName": "n", "containers": [{"name": "c", "ports": [{"name": "http", "containerPort": port}]}]},
            "status": {"phase": phase, "podIP": ip},
        })
    };
    server.apply(pod("web-1", "Running", "127.0.0.1"));
    server.apply(pod("web-2", "Succeeded", "127.0.0.2"));
    server.apply(json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "web", "namespace": "shop", "labels": {"app": "web", "team.x": "blue", "empty": ""}},
        "spec": {"ports": [{"name": "http", "port": 80}]},
    }));
    let address = |ip: &str, pod: &str| json!({"ip": ip, "targetRef": {"kind": "Pod", "namespace": "shop", "name": pod}});
    server.apply(json!({
        "apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": "web", "namespace": "shop"},
        "subsets": [{
            "addresses": [address("127.0.0.1", "web-1"), address("127.0.0.2", "web-2")],
            "ports": [{"name": "http", "port": port, "protocol": "TCP"}],
        }],
    }));
    server
}

fn monitor(kind: &str, name: &str, spec: Value) -> Value {
    let version = if kind == "ScrapeConfig" { "v1alpha1" } else { "v1" };
    json!({
        "apiVersion": format!("monitoring.coreos.com/{version}"), "kind": kind,
        "metadata": {"name": name, "namespace": "shop"}, "spec": spec,
    })
}

/// Builds the jobs of a resource without running them.
async fn build_jobs<K: MonitorKind>(options: &Arguments, resource: Value) -> Vec<NamedJob> {
    let secrets = Secrets::new(&options.client.access());
    let trusted = FileAccessNamespaces(vec!["trusted".to_owned()]);
    let builder = JobBuilder {
        options,
        template: &syntax::decode_str("targets = []\nforward_to = []", &Scope::new()).unwrap(),
        secrets: &secrets,
        discovery: DiscoveryComponents(discovery_components::COMPONENTS),
        file_access: K::file_access(options, &trusted),
    };
    let resource: K = serde_json::from_value(resource).unwrap();

    loop {
        let jobs = resource.jobs(&builder).unwrap();
        if !jobs.iter().any(|(_, job)| job.as_ref().is_err_and(|error| error.contains("is still loading"))) {
            return jobs;
        }
        secrets.changed().await;
    }
}

/// Returns a Secret with the user `me` and the password `hunter2`.
fn login_secret() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login", "namespace": "shop"},
        "data": {"user": "bWU=", "password": "aHVudGVyMg=="},
    })
}

/// Starts a target that requires a password.
async fn target() -> u16 {
    // me:hunter2
    server("text/plain", "Basic bWU6aHVudGVyMg==", "keep 1\ndrop 2\n".to_owned()).await
}

/// Responds with `body` to requests that contain `password`.
async fn server(kind: &'static str, password: &'static str, body: String) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let body = body.clone();
            tokio::spawn(async move {
                let mut request = vec![0; 8192];
                while let Ok(read @ 1..) = stream.read(&mut request).await {
                    let is_allowed = String::from_utf8_lossy(&request[..read]).contains(password);
                    let (status, body) =
                        if is_allowed { ("200 OK", &*body) } else { ("401 Unauthorized", "") };
                    let head = format!(
                        "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {}\r\n\r\n",
                        body.len()
                    );
                    let _ = stream.write_all((head + body).as_bytes()).await;
                }
            });
        }
    });
    port
}

#[tokio::test]
async fn service_monitor_applies_secret_and_rules() {
    let port = target().await;
    let server = shop_cluster(port).await;
    server.apply(monitor("ServiceMonitor", "web", json!({
        "selector": {"matchLabels": {"app": "web"}},
        "jobLabel": "team.x", "targetLabels": ["team.x", "absent"], "podTargetLabels": ["tier"],
        "endpoints": [{
            "port": "http|metrics", "interval": "1s", "path": "/m",
            "basicAuth": {"username": {"name": "login", "key": "user"}, "password": {"name": "login", "key": "password"}},
            "relabelings": [{"action": "Replace", "targetLabel": "container", "replacement": ""}],
            "metricRelabelings": [{"action": "drop", "sourceLabels": ["__name__"], "regex": "drop"}],
        }],
    })));
    server.apply(login_secret());
    let harness = Harness::start::<ServiceMonitor>(&server, "");
    let url = format!("http://127.0.0.1:{port}/m");
    let instance = format!("127.0.0.1:{port}");
    harness
        .expect_targets(&[(
            &url,
            &[
                ("endpoint", "http|metrics"),
                ("instance", &instance),
                ("job", "blue"),
                ("namespace", "shop"),
                ("pod", "web-1"),
                ("service", "web"),
                ("team_x", "blue"),
                ("tier", "front"),
            ],
        )])
        .await;
    until("samples", || harness.samples.value("keep") == Some(1.0)).await;
    assert_eq!(harness.samples.value("drop"), None);
    harness.stop().await;
}

#[tokio::test]
async fn invalid_pod_monitor_endpoint_does_not_affect_others() {
    let server = shop_cluster(1).await;
    server.apply(monitor("PodMonitor", "web", json!({
        "selector": {"matchExpressions": [{"key": "app", "operator": "In", "values": ["web"]}, {"key": "old", "operator": "DoesNotExist"}]},
        "podMetricsEndpoints": [
            {"port": 80},
            {"port": "http", "interval": "5s", "scheme": "HTTPS"},
            {"port": "http", "interval": "5s", "scrapeTimeout": "6s"},
        ],
    })));
    server.apply(monitor(
        "PodMonitor",
        "other",
        json!({"selector": {"matchLabels": {"app": "w.b"}}, "podMetricsEndpoints": [{}]}),
    ));
    let harness = Harness::start::<PodMonitor>(&server, "");
    harness
        .expect_targets(&[(
            "https://127.0.0.1:1/metrics",
            &[
                ("container", "c"),
                ("endpoint", "http"),
                ("instance", "127.0.0.1:1"),
                ("job", "shop/web"),
                ("namespace", "shop"),
                ("pod", "web-1"),
            ],
        )])
        .await;
    let message = harness.control.health().message;
    assert!(message.contains("podMonitor/shop/web/0: invalid type: integer `80`"), "{message}");
    assert!(
        message.contains("podMonitor/shop/web/2: scrape_timeout (6s) greater than scrape_interval (5s)"),
        "{message}"
    );
    // The last valid jobs keep running while the whole monitor is invalid.
    server.apply(monitor("PodMonitor", "web", json!({"podMetricsEndpoints": "none"})));
    harness.wait_for_health("expected a sequence").await;
    assert_eq!(harness.targets().len(), 1);
    server.delete("podmonitors", "shop", "web");
    harness.expect_targets(&[]).await;
    harness.stop().await;
}

#[tokio::test]
async fn probes_target_static_names_and_ingresses() {
    let server = shop_cluster(1).await;
    server.apply(json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "i", "namespace": "shop"},
        "spec": {"tls": [{"hosts": ["a.example"]}], "rules": [{"host": "a.example", "http": {"paths": [{"path": "/x"}]}}]},
    }));
    let prober = json!({"url": "127.0.0.1:1"});
    server.apply(monitor("Probe", "names", json!({
        "prober": prober, "module": "http_2xx", "jobName": "up", "params": [{"name": "debug", "values": ["true"]}],
        "targets": {"staticConfig": {"static": ["https://b.example/"], "labels": {"site": "b"}}},
    })));
    server.apply(monitor(
        "Probe",
        "ingresses",
        json!({"prober": prober, "targets": {"ingress": {"selector": {}}}}),
    ));
    let harness = Harness::start::<Probe>(&server, "");
    harness
        .expect_targets(&[
            (
                "http://127.0.0.1:1/probe?debug=true&module=http_2xx&target=https%3A%2F%2Fb.example%2F",
                &[("instance", "https://b.example/"), ("job", "up"), ("namespace", "shop"), ("site", "b")],
            ),
            (
                "http://127.0.0.1:1/probe?target=https%3A%2F%2Fa.example%2Fx",
                &[
                    ("ingress", "i"),
                    ("instance", "https://a.example/x"),
                    ("job", "probe/shop/ingresses"),
                    ("namespace", "shop"),
                ],
            ),
        ])
        .await;
    harness.stop().await;
}

#[tokio::test]
async fn scrape_configs_list_targets_and_tolerate_missing_crd() {
    let server = ApiServer::start().await;
    let harness = Harness::start::<ScrapeConfig>(&server, "selector {\nmatch_labels = {\"x\" = \"y\"}\n}");
    harness.wait_for_health("scrapeconfigs.monitoring.coreos.com are not installed").await;
    assert!(server.requests()[0].uri.contains("labelSelector=x+in+%28y%29"));
    harness.stop().await;
    let list = r#"[{"targets": ["127.0.0.2:1"], "labels": {"from": "list"}}]"#;
    let list = self::server("application/json", "GET", list.to_owned()).await;
    let server = shop_cluster(1).await;
    server.apply(monitor(
        "ScrapeConfig",
        "s",
        json!({
            "scheme": "HTTPS", "metricsPath": "/m", "scrapeInterval": "30s",
            "staticConfigs": [{"targets": ["127.0.0.1:1"], "labels": {"instance": "mine"}}],
            "relabelings": [{"sourceLabels": ["__meta_kubernetes_scrapeconfig_name"], "targetLabel": "from"}],
            "httpSDConfigs": [{"url": format!("http://127.0.0.1:{list}/")}],
            "futureSDConfigs": [{"role": "Pod"}],
        }),
    ));
    let harness = Harness::start::<ScrapeConfig>(&server, "");
    harness
        .expect_targets(&[
            (
                "https://127.0.0.1:1/m",
                &[("from", "s"), ("instance", "mine"), ("job", "scrapeConfig/shop/s/static/0")],
            ),
            (
                "https://127.0.0.2:1/m",
                &[("from", "s"), ("instance", "127.0.0.2:1"), ("job", "scrapeConfig/shop/s/http/0")],
            ),
        ])
        .await;
    harness.wait_for_health("unsupported fields are ignored: spec.futureSDConfigs").await;
    harness.stop().await;
}

#[tokio::test]
async fn rules_see_default_labels_and_skip_report_series() {
    let port = server("text/plain", "GET", "a 1\nb 1\nkeep{x=\"1\"} 1\n".to_owned()).await;
    let server = shop_cluster(port).await;
    let copy = |from: &str, receiver: &str| json!({"sourceLabels": [from], "targetLabel": receiver});
    server.apply(monitor("PodMonitor", "web", json!({
        "selector": {}, "sampleLimit": 1,
        "podMetricsEndpoints": [{
            "port": "http", "interval": "1s", "path": "/m/x", "params": {"q": ["1", "2"]},
            "relabelings": [
                copy("__metrics_path__", "metrics_path"), copy("__param_q", "q"), copy("__scrape_interval__", "every"),
                {"action": "keep", "sourceLabels": ["__scheme__", "job"], "regex": "http;shop/web"},
                {"action": "labeldrop", "regex": "job|container|namespace|pod|endpoint"},
            ],
            "metricRelabelings": [{"action": "keep", "sourceLabels": ["__name__"], "regex": "keep"}],
        }],
    })));
    let harness = Harness::start::<PodMonitor>(&server, "");
    let (url, instance) = (format!("http://127.0.0.1:{port}/m/x?q=1&q=2"), format!("127.0.0.1:{port}"));
    harness
        .expect_targets(&[(
            &url,
            &[("every", "1s"), ("instance", &instance), ("metrics_path", "/m/x"), ("q", "1")],
        )])
        .await;
    until("samples", || harness.samples.value("keep") == Some(1.0)).await;
    until("the report series", || harness.samples.value("up") == Some(1.0)).await;
    assert_eq!(harness.samples.value("a"), None);
    assert_eq!(harness.samples.value("scrape_samples_post_metric_relabeling"), Some(1.0));
    harness.stop().await;
}

#[tokio::test]
async fn forbidden_monitor_does_not_affect_others() {
    let server = shop_cluster(1).await;
    for resource in ["pods", "podmonitors"] {
        let group = if resource == "pods" { "" } else { "monitoring.coreos.com" };
        server.apply(json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": resource, "namespace": "shop"},
            "rules": [{"apiGroups": [group], "resources": [resource], "verbs": ["list", "watch"]}],
        }));
        server.apply(json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": resource, "namespace": "shop"},
            "subjects": [{"kind": "ServiceAccount", "name": "s", "namespace": "shop"}],
            "roleRef": {"kind": "Role", "name": resource},
        }));
    }
    server.allow("t", "shop", "s");
    let endpoint = |path: &str| json!([{"port": "http", "path": path}]);
    server.apply(monitor(
        "PodMonitor",
        "mine",
        json!({"selector": {}, "podMetricsEndpoints": endpoint("/mine")}),
    ));
    server.apply(monitor(
        "PodMonitor",
        "all",
        json!({
            "selector": {}, "namespaceSelector": {"any": true}, "podMetricsEndpoints": endpoint("/all"),
        }),
    ));
    let harness =
        Harness::start_with_client::<PodMonitor>(&server, "bearer_token = \"t\"", "namespaces = [\"shop\"]");
    until("both targets", || harness.targets().len() == 2).await;
    harness
        .wait_for_health("the service account cannot access all namespaces, so only shop are watched")
        .await;
    harness.stop().await;
}

#[tokio::test]
async fn monitor_that_cannot_be_applied_degrades_the_component_until_it_is_fixed() {
    let server = shop_cluster(1).await;
    let apply = |action: &str| {
        let endpoint = json!({"port": "unused", "relabelings": [{"action": action, "regex": "a"}]});
        server.apply(monitor(
            "PodMonitor",
            "web",
            json!({"selector": {}, "podMetricsEndpoints": [endpoint]}),
        ));
    };

    apply("unknown");
    let harness = Harness::start::<PodMonitor>(&server, "");
    until("the component is degraded", || harness.control.health().is_degraded).await;

    apply("labeldrop");
    until("the component has recovered", || !harness.control.health().is_degraded).await;
}

#[tokio::test]
async fn targets_update_while_monitor_or_server_fails() {
    let server = shop_cluster(1).await;
    let endpoint = |extra: Value| {
        let mut endpoint = json!({"port": "http"});
        endpoint.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        monitor("PodMonitor", "web", json!({"selector": {}, "podMetricsEndpoints": [endpoint]}))
    };
    server.apply(endpoint(json!({})));
    let harness = Harness::start::<PodMonitor>(&server, "");
    until("the first pod", || harness.targets().len() == 1).await;
    server.apply(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "ca", "namespace": "shop"}, "data": {"ca": "garbage"}}));
    server.apply(endpoint(json!({"tlsConfig": {"ca": {"configMap": {"name": "ca", "key": "ca"}}}})));
    harness.wait_for_health("could not be fully applied in the namespace shop, for example shop/web").await;
    server.apply(json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "new", "namespace": "shop"},
        "spec": {"containers": [{"name": "c", "ports": [{"name": "http", "containerPort": 2}]}]},
        "status": {"phase": "Running", "podIP": "127.0.0.1"},
    }));
    until("the new pod", || harness.targets().len() == 2).await;

    let rejection = testkit::kubernetes::ApiError::new(500, "InternalError", "etcd is unavailable");
    server.faults(|faults| faults.error_for_path = Some(("/podmonitors".to_owned(), rejection)));
    harness.update(&server, "selector {\nmatch_labels = {\"team\" = \"x\"}\n}");
    harness.wait_for_health("cannot watch podmonitors").await;
    assert_eq!(harness.targets().len(), 2, "targets are kept while the watch fails");
    server.faults(|faults| faults.error_for_path = None);
    harness.expect_targets(&[]).await;
    harness.stop().await;
}

#[test]
fn invalid_arguments_are_rejected() {
    let check = |extra: &str| {
        syntax::decode_str::<Arguments>(&format!("forward_to = []\n{extra}"), &Scope::new()).map(drop)
    };
    assert!(check("").is_ok());
    assert!(
        check("kubernetes_role = \"pod\"")
            .unwrap_err()
            .to_string()
            .contains("must be \"endpoints\" or \"endpointslice\"")
    );
    let class = |body: &str| format!("scrape_class {{\n{body}\n}}\n");
    for (extra, expected) in [
        (class("name = \"a\"").repeat(2), "two scrape_class blocks have the name \"a\""),
        (
            class("name = \"a\"\ndefault = true") + &class("name = \"b\"\ndefault = true"),
            "several scrape_class",
        ),
        (class("name = \"a\"\nfallback_scrape_protocol = \"text\""), "\"text\" is not a scrape protocol"),
    ] {
        let error = check(&extra).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    let error = check("selector {\nmatch_expression {\nkey = \"a\"\noperator = \"In\"\n}\n}")
        .unwrap_err()
        .to_string();
    assert!(error.contains("In for label a requires values"), "{error}");
}

#[tokio::test]
async fn monitor_has_a_scrape_instance_only_while_it_has_targets() {
    let server = shop_cluster(target().await).await;
    let harness = Harness::start::<PodMonitor>(&server, "");
    let skip = async |duration| {
        tokio::time::pause();
        tokio::time::advance(duration).await;
        tokio::time::resume();
    };
    let select = async |port: &str, expected: &str| {
        server.apply(monitor("PodMonitor", "web", json!({"podMetricsEndpoints": [{"port": port}]})));
        skip(MIN_RECONCILE_INTERVAL).await;
        harness.wait_for_health(expected).await;
    };

    select("other", "1 match no targets").await;
    assert!(harness.registry.pools().is_empty());

    select("http", "with 1 targets").await;
    select("other", "1 match no targets").await;
    assert_eq!(harness.registry.pools().len(), 1);

    skip(running::IDLE_TIMEOUT).await;
    until("the instance stops", || harness.registry.pools().is_empty()).await;

    select("http", "with 1 targets").await;
    assert_eq!(harness.targets().len(), 1);
    harness.stop().await;
}

#[tokio::test]
async fn monitor_without_targets_has_metrics() {
    let server = shop_cluster(target().await).await;
    server.apply(monitor("PodMonitor", "web", json!({"podMetricsEndpoints": [{"port": "other"}]})));

    let setup = Setup::detached("operator", Path::new("/nowhere"), Services::default());
    let arguments = arguments(&server, "", "", &MetricsReceiver::new("to"));
    let operator = parking_lot::Mutex::new(Operator::<PodMonitor>::build(arguments, &setup).unwrap().0);

    until("the job's series", || {
        operator.lock().reconcile(&setup);
        setup
            .registry()
            .gather()
            .iter()
            .any(|family| family.name() == "prometheus_target_scrape_pool_targets")
    })
    .await;
}

#[tokio::test]
async fn deleted_monitors_leave_no_metrics() {
    let server = shop_cluster(target().await).await;
    let monitors = [("preview-scraped", "http"), ("preview-idle", "other")];
    for (name, port) in monitors {
        server.apply(monitor("PodMonitor", name, json!({"podMetricsEndpoints": [{"port": port}]})));
    }

    let setup = Setup::detached("operator", Path::new("/nowhere"), Services::default());
    let arguments = arguments(&server, "", "", &MetricsReceiver::new("to"));
    let operator = parking_lot::Mutex::new(Operator::<PodMonitor>::build(arguments, &setup).unwrap().0);
    let have_series = || {
        operator.lock().reconcile(&setup);
        let text = setup.metrics().text();
        monitors.map(|(name, _)| text.contains(name))
    };
    until("the series of both jobs", || have_series() == [true, true]).await;

    for (name, _) in monitors {
        server.delete("podmonitors", "shop", name);
    }
    until("the series are deleted", || have_series() == [false, false]).await;
}

#[tokio::test]
async fn rules_write_utf8_names_only_with_that_scheme() {
    let server = ApiServer::start().await;
    let rules = json!([{"targetLabel": "service.name", "replacement": "web"}]);
    let spec = json!({"podMetricsEndpoints": [{"relabelings": rules, "metricRelabelings": rules}]});
    let build = async |scheme: &str| {
        let block = format!("scrape {{ metric_name_validation_scheme = {scheme:?} }}");
        let options = arguments(&server, "", &block, &MetricsReceiver::new("to"));
        build_jobs::<PodMonitor>(&options, monitor("PodMonitor", "web", spec.clone())).await.remove(0).1
    };

    let target = build("utf8").await.unwrap().target_rules.target(&model::Labels::empty()).unwrap();

    assert_eq!(target.get("service.name"), Some("web"));
    assert!(build("legacy").await.is_err_and(|error| error.contains("not a valid label name")));
}

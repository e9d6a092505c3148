//! Tests `discovery.kubernetes` and `discovery.kubelet` against a mock API server. Target labels are tested
//! in the `kubernetes` crate.

use serde_json::{Value, json};
use testkit::kubernetes::ApiServer;

use crate::support::{RunningComponent, running};

fn pod(namespace: &str, name: &str, ip: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": namespace},
        "spec": {"nodeName": "n", "containers": [{"name": "c", "ports": [{"containerPort": 80}]}]},
        "status": {"podIP": ip},
    })
}

fn start(server: &ApiServer, body: &str) -> RunningComponent {
    running("discovery.kubernetes", &format!("api_server = \"{}\"\n{body}", server.url())).unwrap()
}

fn addresses(targets: &[String]) -> Vec<&str> {
    targets.iter().map(|target| target.split('"').nth(1).unwrap()).collect()
}

#[tokio::test]
async fn pod_targets_survive_api_server_outage() {
    let server = ApiServer::start().await;
    server.apply(pod("a", "p", "10.0.0.1"));
    let mut running = start(&server, "role = \"pod\"");
    assert_eq!(addresses(&running.next_targets().await), ["10.0.0.1:80"]);
    running.wait_for_health("healthy", "1 targets").await;
    server.faults(|faults| faults.is_down = true);
    server.apply(pod("a", "q", "10.0.0.2"));
    // The new arguments require a list that cannot be fetched while the server is down.
    let url = server.url();
    running.update(&format!("api_server = \"{url}\"\nrole = \"pod\"\nselectors {{\nrole = \"pod\"\nfield = \"spec.nodeName=n\"\n}}"));
    running.wait_for_health("unhealthy", "keeping 1 previous targets").await;
    assert!(running.has_no_new_exports(), "nothing is exported before the list completes");
    server.faults(|faults| faults.is_down = false);
    assert_eq!(addresses(&running.next_targets().await), ["10.0.0.1:80", "10.0.0.2:80"]);
    let metrics = running.metrics();
    for (start, end) in [
        ("prometheus_sd_kubernetes_events_total{event=\"add\",role=\"pod\",", "} 3"),
        ("collector_kubernetes_objects{kind=\"pods\",", "} 2"),
    ] {
        let is_present = metrics.lines().any(|line| line.starts_with(start) && line.ends_with(end));
        assert!(is_present, "{start}\n{metrics}");
    }
    running.stop().await;
}

#[tokio::test]
async fn forbidden_namespace_does_not_affect_others() {
    let server = ApiServer::start().await;
    server.apply(pod("a", "p", "10.0.0.1"));
    server.apply(pod("b", "q", "10.0.0.2"));
    server.apply(json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": "r", "namespace": "a"},
        "rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]}],
    }));
    server.apply(json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": "r", "namespace": "a"},
        "subjects": [{"kind": "ServiceAccount", "name": "s", "namespace": "a"}],
        "roleRef": {"kind": "Role", "name": "r"},
    }));
    server.allow("t", "a", "s");
    let body = "role = \"pod\"\nbearer_token = \"t\"\nnamespaces {\nnames = [\"b\", \"a\", \"a\"]\n}";
    let mut running = start(&server, body);
    assert_eq!(addresses(&running.next_targets().await), ["10.0.0.1:80"]);
    let message = running.wait_for_health("unhealthy", "cannot watch pods in namespace b").await;
    assert!(
        message.contains(
            "to a Role in namespace b with the rule apiGroups: [\"\"], resources: [\"pods\"], verbs: \
             [\"list\", \"watch\"]"
        ),
        "{message}"
    );
    assert!(
        server.requests().iter().all(|request| request.uri.starts_with("/api/v1/namespaces/")),
        "only namespaced requests are sent"
    );
    running.stop().await;
}

#[tokio::test]
async fn selector_without_matches_clears_targets() {
    let server = ApiServer::start().await;
    server.apply(pod("a", "p", "10.0.0.1"));
    let mut running = start(&server, "role = \"pod\"");
    assert_eq!(running.next_targets().await.len(), 1);
    let url = server.url();
    running.update(&format!("api_server = \"{url}\"\nrole = \"pod\"\nselectors {{\nrole = \"pod\"\nfield = \"spec.nodeName=other\"\n}}"));
    assert!(running.next_targets().await.is_empty());
    running.stop().await;
}

#[tokio::test]
async fn reports_address_that_is_not_an_api_server() {
    let server = ApiServer::start().await;
    let rejection = testkit::kubernetes::ApiError::new(404, "", "");
    server.faults(|faults| faults.error_for_path = Some(("/pods".to_owned(), rejection)));
    let running = start(&server, "role = \"pod\"");
    running.wait_for_health("unhealthy", "check that the address points to a Kubernetes API server").await;
    running.stop().await;
}

#[tokio::test]
async fn node_role_ignores_namespaces() {
    let server = ApiServer::start().await;
    server.apply(json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}, "status": {"addresses": [{"type": "InternalIP", "address": "10.0.0.1"}], "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}}}}));
    let mut running = start(&server, "role = \"node\"\nnamespaces {\nnames = [\"a\"]\n}");
    assert_eq!(addresses(&running.next_targets().await), ["10.0.0.1:10250"]);
    running.stop().await;
}

#[tokio::test]
async fn each_role_discovers_its_own_kind() {
    let server = ApiServer::start().await;
    let metadata = json!({"name": "web", "namespace": "a"});
    server.apply(json!({
        "apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"ports": [{"port": 80}]},
    }));
    server.apply(json!({
        "apiVersion": "v1", "kind": "Endpoints", "metadata": metadata,
        "subsets": [{"addresses": [{"ip": "10.0.0.1"}], "ports": [{"port": 81}]}],
    }));
    server.apply(json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata,
        "addressType": "IPv4", "endpoints": [{"addresses": ["10.0.0.2"]}], "ports": [{"port": 82}],
    }));
    server.apply(json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata,
        "spec": {"rules": [{"host": "web.example.com"}]},
    }));

    for (role, address) in [
        ("service", "web.a.svc:80"),
        ("endpoints", "10.0.0.1:81"),
        ("endpointslice", "10.0.0.2:82"),
        ("ingress", "web.example.com"),
    ] {
        let mut running = start(&server, &format!("role = {role:?}"));
        assert_eq!(addresses(&running.next_targets().await), [address], "{role}");
        running.stop().await;
    }
}

#[tokio::test]
async fn health_reports_truncated_endpoints() {
    let server = ApiServer::start().await;
    let annotations = json!({"endpoints.kubernetes.io/over-capacity": "truncated"});
    server.apply(json!({
        "apiVersion": "v1", "kind": "Endpoints",
        "metadata": {"name": "web", "namespace": "a", "annotations": annotations},
        "subsets": [{"addresses": [{"ip": "10.0.0.1"}], "ports": [{"port": 80}]}],
    }));

    let mut running = start(&server, "role = \"endpoints\"");

    assert_eq!(addresses(&running.next_targets().await), ["10.0.0.1:80"]);
    let message = running.wait_for_health("healthy", "truncated to 1000 addresses").await;
    assert!(message.contains("a/web") && message.contains("endpointslice"), "{message}");
    running.stop().await;
}

#[test]
fn rejects_invalid_arguments_with_reason() {
    for (body, expected) in [
        ("role = \"pods\"", "\"pods\" is not one of node, pod, service, endpoints, endpointslice, ingress"),
        ("role = \"pod\"\nbearer_token = \"hunter2\"", "require api_server"),
        ("role = \"pod\"\napi_server = \"http://x\"\nkubeconfig_file = \"y\"", "cannot be used together"),
        ("role = \"pod\"\nkubeconfig_file = \"y\"\nnamespaces {\nown_namespace = true\n}", "own_namespace"),
        (
            "role = \"node\"\nselectors {\nrole = \"pod\"\n}",
            "role node supports only selectors for node, not for pod",
        ),
        ("role = \"pod\"\nselectors {\nrole = \"pod\"\nlabel = \"a b\"\n}", "invalid label selector \"a b\""),
        (
            "role = \"pod\"\nselectors {\nrole = \"pod\"\nfield = \"nodeName\"\n}",
            "invalid field selector \"nodeName\"",
        ),
    ] {
        let error = running("discovery.kubernetes", body).err().unwrap();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{body}: {error}");
    }
}

#[tokio::test]
async fn kubelet_lists_pods_of_its_node() {
    let server = ApiServer::start().await;
    server.apply(pod("a", "p", "10.0.0.1"));
    server.apply(pod("b", "q", "10.0.0.2"));
    let body = format!("url = \"{}\"\nnamespaces = [\"b\"]\nrefresh_interval = \"10ms\"", server.url());
    let mut running = running("discovery.kubelet", &body).unwrap();
    let targets = running.next_targets().await;
    assert_eq!(addresses(&targets), ["10.0.0.2:80"]);
    assert!(targets[0].contains("__meta_kubernetes_namespace=\"b\""), "{targets:?}");
    server.faults(|faults| {
        faults.error_for_path =
            Some(("/pods".to_owned(), testkit::kubernetes::ApiError::new(403, "Forbidden", "no")));
    });
    running.wait_for_health("unhealthy", "can get nodes/pods").await;
    running.stop().await;
}

//! Tests `remote.kubernetes.*` against a mock API server.

use conformance::RunningComponent;
use serde_json::json;
use syntax::{FromValue as _, OptionalSecret};
use testkit::kubernetes::ApiServer;

fn start(server: &ApiServer, kind: &str, client: &str) -> RunningComponent {
    let body = format!(
        "namespace = \"a\"\nname = \"x\"\npoll_frequency = \"10ms\"\nclient {{\napi_server = \"{}\"\n{client}\n}}",
        server.url()
    );
    RunningComponent::start(remote_components::COMPONENTS, &format!("remote.kubernetes.{kind}"), &body)
        .unwrap()
}

fn value(running: &RunningComponent, name: &str) -> Option<OptionalSecret> {
    let data = running.exports.to_object()?.get("data")?.to_object()?;
    OptionalSecret::from_value(data.get(name)?).ok()
}

#[tokio::test]
async fn secret_is_exported_once_it_exists_and_follows_changes() {
    let server = ApiServer::start().await;
    let mut running = start(&server, "secret", "");
    running.wait_for_health("unhealthy", "secret a/x: the API server returned 404 Not Found").await;
    assert!(running.has_no_new_exports(), "nothing is exported before the secret exists");
    let secret = |data: serde_json::Value| json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "x", "namespace": "a"}, "data": data});
    // "hunter2", and bytes that are not valid UTF-8.
    server.apply(secret(json!({"password": "aHVudGVyMg==", "binary": "/w==", "empty": null})));
    running.next().await;
    assert_eq!(value(&running, "password"), Some(OptionalSecret::hidden("hunter2")));
    assert!(value(&running, "binary").is_none() && value(&running, "empty").is_some());
    running.wait_for_health("healthy", "retrieved secret").await;
    assert!(!running.debug_info().await.contains("hunter2"));
    server.faults(|faults| faults.is_down = true);
    running.wait_for_health("unhealthy", "polling failed").await;
    server.apply(secret(json!({"password": "bmV3"})));
    server.faults(|faults| faults.is_down = false);
    running.next().await;
    assert_eq!(value(&running, "password"), Some(OptionalSecret::hidden("new")));
    running.stop().await;
}

#[tokio::test]
async fn config_map_is_plain_text_and_403_names_required_role() {
    let server = ApiServer::start().await;
    server.apply(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x", "namespace": "a"}, "data": {"url": "http://y"}}));
    let mut running = start(&server, "configmap", "");
    running.next().await;
    assert_eq!(value(&running, "url"), Some(OptionalSecret::plain("http://y")));
    running.stop().await;
    server.allow("t", "a", "collector");
    let rejected = start(&server, "configmap", "bearer_token = \"t\"");
    let message = rejected.wait_for_health("unhealthy", "403").await;
    assert!(message.contains("a Role in namespace a with the rule apiGroups: [\"\"], resources: [\"configmaps\"], verbs: [\"get\"]"), "{message}");
}

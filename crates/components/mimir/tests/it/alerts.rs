//! Tests of `mimir.alerts.kubernetes` against a mock API server and a mock Mimir.

use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;
use conformance::RunningComponent;
use parking_lot::Mutex;
use serde_json::{Value, json};
use testkit::kubernetes::{ApiError, ApiServer};
use testkit::server::{Server, build_response};
use testkit::until;

use crate::install;

type ReceivedConfig = Arc<Mutex<Option<Value>>>;

/// Starts a mock Mimir. Returns its URL and the last configuration that it received.
async fn mimir() -> (String, ReceivedConfig) {
    let received = ReceivedConfig::default();
    let store = received.clone();
    let handler = move |body: String| async move {
        let body: Value = serde_json::from_str(&body).unwrap();
        let config: Value = serde_json::from_str(body["alertmanager_config"].as_str().unwrap()).unwrap();
        *store.lock() = Some(json!({"config": config, "templates": body["template_files"]}));
        StatusCode::CREATED
    };
    let routes = Router::new().route("/api/v1/alerts", post(handler));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, routes).await });
    (url, received)
}

fn start(api: &ApiServer, mimir: &str) -> RunningComponent {
    start_with(api, mimir, "1s")
}

fn start_with(api: &ApiServer, mimir: &str, sync_interval: &str) -> RunningComponent {
    let global = "global: {resolve_timeout: 5m}\\nroute: {receiver: default, routes: [{receiver: default, matchers: ['x=\\\"y\\\"']}]}\\nreceivers: [{name: default}]";
    let body = format!(
        "address = \"{mimir}\"\nglobal_config = \"{global}\"\ntemplate_files = {{\"t\" = \"x\"}}\n\
         sync_interval = \"{sync_interval}\"\n\
         client {{\napi_server = \"{}\"\n}}\n\
         alertmanagerconfig_matcher {{\nstrategy = \"OnNamespaceExceptForAlertmanagerNamespace\"\nalertmanager_namespace = \"monitoring\"\n}}",
        api.url()
    );
    RunningComponent::start(mimir_components::COMPONENTS, "mimir.alerts.kubernetes", &body).unwrap()
}

/// The expected output was generated from the same objects by the operator's own code (`NewConfigBuilder` in
/// prometheus-operator 0.91, which Alloy uses too).
#[tokio::test]
async fn uploaded_config_matches_operator_output() {
    let api = ApiServer::start().await;
    install(&api, "v1alpha1", "alertmanagerconfigs", "AlertmanagerConfig");
    let objects: Vec<Value> = serde_saphyr::from_str(include_str!("../data/objects.yaml")).unwrap();
    objects.into_iter().for_each(|object| api.apply(object));
    let (url, received) = mimir().await;
    let running = start(&api, &url);
    until("the configuration to be uploaded", || received.lock().is_some()).await;
    let actual = received.lock().clone().unwrap();
    let expected: Value = serde_json::from_str(include_str!("../data/alertmanager.json")).unwrap();
    for (part, expected) in expected.as_object().unwrap() {
        assert_eq!(&actual["config"][part], expected, "{part}: {:#}", actual["config"][part]);
    }
    assert_eq!(actual["templates"], json!({"t": "x"}));
    running.wait_for_health("healthy", "2 AlertmanagerConfigs").await;

    // A failing API server must not cause routes to be removed.
    api.faults(|faults| {
        faults.error_for_path = Some(("/secrets/s".to_owned(), ApiError::new(503, "", "later")))
    });
    running.wait_for_health("unhealthy", "returned 503").await;
    assert_eq!(received.lock().clone().unwrap(), actual);
    api.faults(|faults| faults.error_for_path = None);

    // An invalid object is named in the error and does not affect the others.
    api.delete("secrets", "shop", "s");
    let error = running.wait_for_health("unhealthy", "AlertmanagerConfig shop/all: receiver web").await;
    assert!(error.contains("the secret shop/s") && !error.contains("hunter2"), "{error}");
    until("the remaining receivers", || {
        received.lock().as_ref().unwrap()["config"]["receivers"].as_array().unwrap().len() == 2
    })
    .await;
    running.stop().await;
}

#[tokio::test]
async fn redirect_that_drops_the_body_is_a_failure() {
    let api = ApiServer::start().await;
    install(&api, "v1alpha1", "alertmanagerconfigs", "AlertmanagerConfig");
    let mimir = Server::start(|request| {
        let mut response = build_response(if request.uri().path() == "/there" { 200 } else { 301 }, "");
        response.headers_mut().insert("location", "/there".parse().unwrap());
        response
    })
    .await;
    let running = start(&api, &mimir.url(""));
    running.wait_for_health("unhealthy", "set address to the redirect target").await;
    running.stop().await;
}

#[tokio::test]
async fn changed_secret_applies_before_next_sync() {
    let api = ApiServer::start().await;
    install(&api, "v1alpha1", "alertmanagerconfigs", "AlertmanagerConfig");
    let webhook = json!({"urlSecret": {"name": "s", "key": "url"}});
    api.apply(json!({
        "apiVersion": "monitoring.coreos.com/v1alpha1", "kind": "AlertmanagerConfig",
        "metadata": {"name": "a", "namespace": "shop"},
        "spec": {"route": {"receiver": "web"}, "receivers": [{"name": "web", "webhookConfigs": [webhook]}]},
    }));
    let (url, received) = mimir().await;
    let running = start_with(&api, &url, "1h");
    let urls = [("aHR0cDovL2Ev", "http://a/"), ("aHR0cDovL2Iv", "http://b/"), ("aHR0cDovL2Mv", "http://c/")];
    for (stored, url) in urls {
        let (metadata, data) = (json!({"name": "s", "namespace": "shop"}), json!({"url": stored}));
        api.apply(json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}));
        until(url, || received.lock().as_ref().is_some_and(|received| received.to_string().contains(url)))
            .await;
    }
    running.stop().await;
}

#[tokio::test]
async fn global_config_may_have_integers_beyond_64_bits() {
    let api = ApiServer::start().await;
    install(&api, "v1alpha1", "alertmanagerconfigs", "AlertmanagerConfig");
    let (url, received) = mimir().await;
    let body = format!(
        "address = \"{url}\"\nclient {{\napi_server = \"{}\"\n}}\n\
         global_config = `{{route: {{receiver: a}}, receivers: [{{name: a, id: 123456789012345678901234}}]}}`",
        api.url()
    );

    let running =
        RunningComponent::start(mimir_components::COMPONENTS, "mimir.alerts.kubernetes", &body).unwrap();
    until("the configuration to be uploaded", || received.lock().is_some()).await;
    assert!(received.lock().as_ref().unwrap()["config"]["receivers"][0]["id"].is_number());
    running.stop().await;
}

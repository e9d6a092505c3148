//! Tests of `mimir.rules.kubernetes` against a mock API server and a mock ruler.

#![allow(clippy::unwrap_used, clippy::expect_used)] // A panic fails the test.

mod alerts;
mod ruler;
mod wanted_alerts;

use conformance::RunningComponent;
use ruler::Ruler;
use serde_json::{Value, json};
use testkit::kubernetes::ApiServer;
use testkit::until;

fn rule(name: &str, labels: &Value, groups: &Value) -> Value {
    json!({
        "apiVersion": "monitoring.coreos.com/v1", "kind": "PrometheusRule",
        "metadata": {"name": name, "namespace": "shop", "labels": labels},
        "spec": {"groups": groups},
    })
}

/// Installs a custom resource definition of the operator.
fn install(api: &ApiServer, version: &str, plural: &str, kind: &str) {
    api.apply(json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.monitoring.coreos.com")},
        "spec": {
            "group": "monitoring.coreos.com", "scope": "Namespaced", "versions": [{"name": version}],
            "names": {"plural": plural, "kind": kind},
        },
    }));
}

fn down_alert_group(for_duration: &str) -> Value {
    json!([{"name": "g", "interval": "60s", "rules": [{"alert": "Down", "expr": "\n up == 0 # gone", "for": for_duration}]}])
}

fn start(api: &ApiServer, ruler: &Ruler, body: &str) -> RunningComponent {
    let body = format!(
        "address = \"{}\"\ntenant_id = \"ops\"\nsync_interval = \"1s\"\nclient {{\napi_server = \"{}\"\n}}\n{body}",
        ruler.url,
        api.url()
    );
    RunningComponent::start(mimir_components::COMPONENTS, "mimir.rules.kubernetes", &body).unwrap()
}

#[tokio::test]
async fn syncs_rules_and_keeps_unmanaged_groups() {
    let (api, ruler) = (ApiServer::start().await, Ruler::start().await);
    let foreign = format!("alloy-b/shop/r/{}", ruler::UID);
    ruler.put(&foreign, json!({"name": "theirs", "rules": []}));
    ruler.put("by hand", json!({"name": "mine", "rules": []}));
    ruler.put(&format!("alloy/shop/old/{}", ruler::UID), json!({"name": "old", "rules": []}));
    install(&api, "v1", "prometheusrules", "PrometheusRule");
    api.apply(rule("r", &json!({"team": "x"}), &down_alert_group("2m")));
    let running = start(
        &api,
        &ruler,
        "external_labels = {cluster = \"eu\"}\nextra_query_matchers {\nmatcher {\nname = \"team\"\nmatch_type = \"=\"\nvalue_from_label = \"team\"\n}\n}",
    );
    until("the new group is created and the old one is deleted", || {
        ruler.names() == ["by hand/mine", "g", "theirs"]
    })
    .await;
    let group = ruler.group("g").unwrap();
    assert_eq!(group["rules"][0]["expr"], "up{team=\"x\"} == 0 # gone");
    assert_eq!((&group["interval"], &group["rules"][0]["for"]), (&json!("1m"), &json!("2m")));
    assert_eq!(group["rules"][0]["labels"], json!({"cluster": "eu"}));
    running.wait_for_health("healthy", "1 groups").await;

    let writes = ruler.writes();
    api.apply(rule("r", &json!({"team": "x"}), &down_alert_group("120s")));
    tokio::time::sleep(std::time::Duration::from_millis(2500)).await;
    assert_eq!(ruler.writes(), writes, "an equivalent group must not be sent again");
    api.apply(rule("r", &json!({"team": "x"}), &down_alert_group("5m")));
    until("the changed group to be synced", || {
        ruler.group("g").is_some_and(|group| group["rules"][0]["for"] == "5m")
    })
    .await;
    api.delete("prometheusrules", "shop", "r");
    until("the group is deleted", || ruler.names() == ["by hand/mine", "theirs"]).await;
    running.stop().await;
}

#[tokio::test]
async fn rejected_group_is_reported_and_does_not_block_others() {
    let (api, ruler) = (ApiServer::start().await, Ruler::start().await);
    install(&api, "v1", "prometheusrules", "PrometheusRule");
    api.apply(rule(
        "r",
        &json!({}),
        &json!([
            {"name": "bad", "rules": [{"record": "x", "expr": "invalid expression"}]},
            {"name": "odd", "rules": "none"},
            {"name": "good", "rules": [{"record": "x", "expr": 1}]},
        ]),
    ));
    let running = start(&api, &ruler, "");
    until("the valid group to be synced", || ruler.names() == ["good"]).await;
    let message = running.wait_for_health("unhealthy", "group bad of alloy/shop/r/").await;
    assert!(
        message.contains("returned 400 Bad Request: cannot parse") && message.contains("shop/r, group odd"),
        "{message}"
    );
    ruler.reject_all(true);
    running.wait_for_health("unhealthy", "returned 500").await;
    assert_eq!(ruler.names(), ["good"]);
    ruler.reject_all(false);
    running.wait_for_health("unhealthy", "group bad").await;
    running.stop().await;
}

#[tokio::test]
async fn nothing_is_deleted_without_the_crd() {
    let (api, ruler) = (ApiServer::start().await, Ruler::start().await);
    ruler.put(&format!("alloy/shop/old/{}", ruler::UID), json!({"name": "old", "rules": []}));
    let running = start(&api, &ruler, "");
    running.wait_for_health("healthy", "prometheusrules.monitoring.coreos.com are not installed").await;
    assert_eq!(ruler.names(), ["old"]);
    running.stop().await;
}

#[test]
fn invalid_arguments_are_rejected_with_a_reason() {
    let error = |body: &str| {
        let body = format!("address = \"mimir:9009\"\n{body}");
        RunningComponent::start(mimir_components::COMPONENTS, "mimir.rules.kubernetes", &body).err().unwrap()
    };
    for (body, part) in [
        ("sync_interval = \"0s\"", "sync_interval must be greater than 0"),
        ("mimir_namespace_prefix = \"\"", "must not be empty"),
        (
            "extra_query_matchers {\nmatcher {\nname = \"a\"\nmatch_type = \"~\"\nvalue = \"b\"\n}\n}",
            "match_type \"~\"",
        ),
        (
            "extra_query_matchers {\nmatcher {\nname = \"a\"\nmatch_type = \"=\"\n}\n}",
            "must set exactly one of value and value_from_label",
        ),
        ("rule_selector {\nmatch_expression {\nkey = \"a\"\noperator = \"In\"\n}\n}", "requires values"),
    ] {
        let error = error(body);
        assert!(error.contains(part), "{body}: {error}");
    }
}

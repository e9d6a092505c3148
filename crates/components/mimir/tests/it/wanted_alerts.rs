//! Rule sync keeps wanted alerts despite invalid groups, limits, errors and other writers.

use conformance::RunningComponent;
use serde_json::{Value, json};
use testkit::kubernetes::ApiServer;
use testkit::until;

use crate::ruler::{Ruler, UID};
use crate::{install, rule, start};

fn group(name: &str, alert: &str, expr: &str) -> Value {
    json!({"name": name, "rules": [{"alert": alert, "expr": expr}]})
}

/// Returns the servers, with the object `r` that has `groups`.
async fn servers(groups: &[Value]) -> (ApiServer, Ruler) {
    let (api, ruler) = (ApiServer::start().await, Ruler::start().await);
    install(&api, "v1", "prometheusrules", "PrometheusRule");
    api.apply(rule("r", &json!({}), &json!(groups)));
    (api, ruler)
}

/// Starts a component that has no periodic sync during the test.
fn start_once(api: &ApiServer, ruler: &Ruler, body: &str) -> RunningComponent {
    let body = format!(
        "address = {:?}\ntenant_id = \"ops\"\nsync_interval = \"1h\"\nclient {{\napi_server = {:?}\n}}\n{body}",
        ruler.url,
        api.url()
    );
    RunningComponent::start(mimir_components::COMPONENTS, "mimir.rules.kubernetes", &body).unwrap()
}

#[tokio::test]
async fn group_stays_until_its_replacement_is_valid() {
    let malformed = json!({"name": "malformed", "limit": "many", "rules": []});
    let valid = group("valid", "B", "up");
    let (api, ruler) =
        servers(&[group("renamed", "A", "invalid expression"), malformed, valid.clone()]).await;
    for (object, name, alert) in [
        ("r", "original", "A"),
        ("r", "malformed", "M"),
        ("r", "superseded", "B"),
        ("other", "moved", "A"),
        ("other", "unrelated", "C"),
    ] {
        ruler.put(&format!("alloy/shop/{object}/{UID}"), group(name, alert, "up"));
    }

    let running = start_once(&api, &ruler, "");
    running.wait_for_health("unhealthy", "group renamed").await;
    assert_eq!(ruler.names(), ["malformed", "moved", "original", "valid"]);

    api.apply(rule("r", &json!({}), &json!([group("renamed", "A", "up"), valid])));
    running.wait_for_health("healthy", "2 groups").await;
    assert_eq!(ruler.names(), ["renamed", "valid"]);
    running.stop().await;
}

/// Changes the separator of eight groups, and waits for the health after one sync.
async fn change_separator(limit: usize, state: &str, message: &str) -> Ruler {
    let groups: Vec<Value> = (0..8).map(|n| group(&format!("g{n}"), &format!("A{n}"), "up")).collect();
    let (api, ruler) = servers(&groups).await;
    groups.into_iter().for_each(|group| ruler.put(&format!("alloy/shop/r/{UID}"), group));
    ruler.limit_groups(limit);

    let running = start_once(&api, &ruler, "mimir_namespace_separator = \"_\"");
    running.wait_for_health(state, message).await;
    running.stop().await;
    ruler
}

fn count_with_prefix(ruler: &Ruler, prefix: &str) -> usize {
    ruler.namespaces().iter().filter(|namespace| namespace.starts_with(prefix)).count()
}

#[tokio::test]
async fn groups_below_the_limit_move_in_one_sync_without_a_gap() {
    let ruler = change_separator(10, "healthy", "8 groups").await;

    assert_eq!((count_with_prefix(&ruler, "alloy_"), ruler.names().len()), (8, 8));
    assert_eq!(ruler.fewest_groups(), Some(8));
}

#[tokio::test]
async fn groups_at_the_limit_move_one_at_a_time() {
    let ruler = change_separator(8, "healthy", "8 groups").await;

    assert_eq!((count_with_prefix(&ruler, "alloy_"), ruler.names().len()), (8, 8));
    assert_eq!(ruler.fewest_groups(), Some(7));
}

#[tokio::test]
async fn groups_above_the_limit_stay() {
    let ruler = change_separator(6, "unhealthy", "rule groups limit").await;

    assert_eq!(count_with_prefix(&ruler, "alloy/"), 8);
}

#[tokio::test]
async fn listing_that_returns_400_is_retried() {
    let (api, ruler) = servers(&[group("g", "A", "up")]).await;
    ruler.fail_next_listing();

    let running = start_once(&api, &ruler, "");
    running.wait_for_health("healthy", "1 groups").await;
    running.stop().await;
}

#[tokio::test]
async fn repeated_deletion_of_own_groups_degrades_health() {
    let (api, ruler) = servers(&[group("g", "A", "up")]).await;
    let running = start(&api, &ruler, "");

    for _ in 0..2 {
        until("the group is written", || ruler.names() == ["g"]).await;
        ruler.clear();
    }
    running.wait_for_health("healthy", "keeps deleting this component's groups, such as group g").await;
    running.stop().await;
}

#[tokio::test]
async fn restored_group_stays_until_its_writer_changes_the_prefix() {
    let (api, ruler) = servers(&[]).await;
    let put = |prefix: &str| ruler.put(&format!("{prefix}/shop/other/{UID}"), group("theirs", "A", "up"));
    put("alloy");
    let running = start(&api, &ruler, "");
    until("the unknown group is deleted", || ruler.names().is_empty()).await;

    put("alloy");
    running.wait_for_health("healthy", "another writer manages rules under the namespace prefix").await;
    assert_eq!(ruler.names(), ["theirs"]);

    put("eu");
    running.wait_for_health("healthy", "0 groups are synced").await;
    assert_eq!(ruler.namespaces(), [format!("eu/shop/other/{UID}")]);
    running.stop().await;
}

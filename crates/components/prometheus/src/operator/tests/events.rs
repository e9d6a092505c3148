//! Events and health messages about single monitors.

use kubernetes::object::Event;
use kubernetes::{Query, Watches};
use testkit::kubernetes::ApiError;

use super::*;

async fn skip(duration: Duration) {
    tokio::time::pause();
    tokio::time::advance(duration).await;
    tokio::time::resume();
    tokio::time::sleep(Duration::from_millis(100)).await;
}

/// Returns the monitor, reason and message of each Event.
async fn events(server: &ApiServer) -> Vec<String> {
    let api = Watches::shared().api(&arguments(server, "", "", &MetricsReceiver::new("to")).client.access());
    let events = Query::default().page::<Event>(&api, "").await.unwrap().objects;

    let text = |event: &Event| format!("{} {}: {}", event.involved_object.name, event.reason, event.message);
    let mut events = Vec::from_iter(events.iter().map(text));
    events.sort();
    events
}

fn broken_monitor(namespace: &str, name: &str) -> Value {
    let mut broken = monitor("PodMonitor", name, json!({"podMetricsEndpoints": [{"interval": "soon"}]}));
    broken["metadata"]["namespace"] = json!(namespace);
    broken
}

#[tokio::test]
async fn two_nodes_create_one_event_for_each_problem() {
    let server = shop_cluster(server("text/plain", "", "a 1\nb 2\n".to_owned()).await).await;
    server.apply(broken_monitor("ads", "broken"));
    server.apply(monitor("PodMonitor", "empty", json!({"podMetricsEndpoints": [{"port": "other"}]})));
    server.apply(monitor(
        "PodMonitor",
        "large",
        json!({"sampleLimit": 1, "podMetricsEndpoints": [{"interval": "100ms"}]}),
    ));
    server.apply(monitor("PodMonitor", "fine", json!({"podMetricsEndpoints": [{"path": "/fine"}]})));
    let nodes = [(); 2].map(|()| Harness::start::<PodMonitor>(&server, "emit_events = true"));

    nodes[0].wait_for_health("1 exceed a limit in the namespace shop").await;
    for _ in 0..8 {
        skip(HEALTH_CHECK_INTERVAL).await;
    }

    // A new period can begin during the test.
    let mut events = events(&server).await;
    let created = events.len();
    events.dedup();
    let expected = [
        "broken InvalidConfiguration: podMonitor/ads/broken/0: interval",
        "empty NoTargets",
        "large LimitExceeded: podMonitor/shop/large/0: target web-1: sample_limit exceeded",
    ];
    assert!(
        events.len() == 3 && events.iter().zip(expected).all(|(event, start)| event.starts_with(start)),
        "{events:#?}"
    );
    assert!(created == 3 || wall_clock::since(std::time::UNIX_EPOCH).as_secs() % 1800 < 120, "{created}");
}

#[tokio::test]
async fn many_broken_monitors_do_not_delay_the_event_of_another_namespace() {
    let server = shop_cluster(1).await;
    (0..50).for_each(|number| server.apply(broken_monitor("ads", &format!("m{number}"))));
    server.apply(broken_monitor("shop", "web"));
    let harness = Harness::start::<PodMonitor>(&server, "emit_events = true");

    harness.wait_for_health("51 could not be fully applied in the namespaces ads, shop,").await;
    skip(Duration::from_secs(1)).await;
    let events = events(&server).await;
    assert!(events.len() == 5 && events[4].starts_with("web "), "{events:#?}");
}

#[tokio::test]
async fn forbidden_requests_name_the_role_to_grant() {
    let server = shop_cluster(1).await;
    let forbid = |path: &str| {
        server.faults(|faults| {
            faults.error_for_path = Some((path.to_owned(), ApiError::new(403, "Forbidden", "no")))
        });
    };
    forbid("/secrets/login");
    let endpoint = json!({"bearerTokenSecret": {"name": "login", "key": "password"}});
    server.apply(monitor("PodMonitor", "web", json!({"podMetricsEndpoints": [endpoint]})));

    let harness = Harness::start::<PodMonitor>(&server, "");
    let rule = r#"Role in namespace shop with the rule apiGroups: [""], resources: ["secrets"], verbs: ["get"], resourceNames: ["login"]"#;
    harness.wait_for_health(rule).await;
    assert!(server.requests().iter().all(|request| !request.uri.contains("/events")));

    forbid("/events");
    harness.update(&server, "emit_events = true");
    for _ in 0..2 {
        skip(HEALTH_CHECK_INTERVAL).await;
    }
    harness.wait_for_health(r#"resources: ["events"], verbs: ["create"]"#).await;
}

#[test]
fn only_components_that_emit_events_need_the_permission() {
    for emits in [false, true] {
        let options =
            syntax::decode_str(&format!("forward_to = []\nemit_events = {emits}"), &Scope::new()).unwrap();
        let permissions = Operator::<Probe>::permissions(Some(&options));
        assert_eq!(permissions.iter().any(|permission| permission.resource == "events"), emits);
    }
}

//! Tests of `remotecfg` against a mock configuration server.

use component::SourceStatus;
use conformance::RunningComponent;
use proto::collector::RemoteConfigStatuses as Status;
use testkit::{ConfigRequest, ConfigServer, until};

use crate::exported_definitions;

/// Returns the statuses, with their errors, and the effective configurations that the server received.
fn reported(remote: &ConfigServer) -> (Vec<(i32, String)>, Vec<String>) {
    let (mut states, mut texts) = (Vec::new(), Vec::new());
    for call in remote.requests() {
        let ConfigRequest::Config(request) = call else { continue };
        states.extend(request.remote_config_status.map(|status| (status.status, status.error_message)));
        let files = request.effective_config.and_then(|config| config.config_map).into_iter();
        let files = files.flat_map(|map| map.config_map.into_values());
        texts.extend(files.map(|file| String::from_utf8(file.body).unwrap()));
    }
    (states, texts)
}

#[tokio::test]
async fn registers_and_reports_status_and_effective_config() {
    let remote = ConfigServer::start("one").await;
    let body = format!(
        "url = {:?}\nid = \"me\"\nname = \"My collector\"\nattributes = {{\"env\" = \"test\"}}\npoll_frequency = \"10s\"",
        remote.server().url("/")
    );
    let mut running = RunningComponent::start(import_components::COMPONENTS, "remotecfg", &body).unwrap();
    running.next().await;
    let ConfigRequest::Register(registered) = &remote.requests()[0] else {
        panic!("{:?}", remote.requests())
    };
    assert_eq!((&*registered.id, &*registered.name), ("me", "My collector"));
    assert_eq!(registered.local_attributes["env"], "test");
    assert!(registered.local_attributes.contains_key("collector.version"));
    assert_eq!(exported_definitions(&running).files[0].1, "one");

    // The result of loading is reported immediately, long before the next poll is due.
    exported_definitions(&running).status.send_replace(SourceStatus::Rejected("line 1 is wrong".to_owned()));
    until("the rejection is reported", || {
        reported(&remote).0.last().is_some_and(|(status, _)| *status == Status::Failed as i32)
    })
    .await;
    assert_eq!(reported(&remote).0.last().unwrap().1, "line 1 is wrong");
    running.wait_for_health("unhealthy", "line 1 is wrong").await;
    exported_definitions(&running).status.send_replace(SourceStatus::Accepted);
    until("the effective configuration is reported", || reported(&remote).1 == ["one"]).await;
    running.wait_for_health("healthy", "fetched the configuration").await;
    let is_successful =
        |line: &str| line.starts_with("remotecfg_last_load_successful{") && line.ends_with(" 1");
    assert!(running.metrics().lines().any(is_successful), "{}", running.metrics());

    running.stop().await;
    assert!(
        matches!(remote.requests().last(), Some(ConfigRequest::Unregister(request)) if request.id == "me")
    );
}

#[tokio::test]
async fn idle_without_url_and_unhealthy_on_server_errors() {
    let idle = RunningComponent::start(import_components::COMPONENTS, "remotecfg", "").unwrap();
    idle.wait_for_health("healthy", "no url is set").await;
    let server = testkit::server::Server::start(|_| {
        testkit::server::build_response(401, r#"{"code":"unauthenticated","message":"who are you?"}"#)
    })
    .await;
    let body = format!("id = \"me\"\nurl = {:?}", server.url(""));
    let rejected = RunningComponent::start(import_components::COMPONENTS, "remotecfg", &body).unwrap();
    rejected.wait_for_health("unhealthy", "RegisterCollector: unauthenticated: who are you?").await;
}

#[test]
fn poll_frequency_and_attribute_names_are_validated() {
    let start =
        |body: &str| RunningComponent::start(import_components::COMPONENTS, "remotecfg", body).err().unwrap();
    assert!(start("poll_frequency = \"9s\"").contains("at least \"10s\""));
    assert!(start("attributes = {\"collector.os\" = \"plan9\"}").contains("reserved"));
}

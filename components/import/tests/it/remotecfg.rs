//! Tests of `remotecfg` against a mock configuration server.

use component::Verdict;
use conformance::Running;
use proto::collector::RemoteConfigStatuses as Status;
use testkit::{Asked, ConfigServer, until};

use crate::offered;

/// Returns the statuses, with their errors, and the effective configurations that the server received.
fn told(remote: &ConfigServer) -> (Vec<(i32, String)>, Vec<String>) {
    let (mut states, mut texts) = (Vec::new(), Vec::new());
    for asked in remote.asked() {
        let Asked::Config(request) = asked else { continue };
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
    let mut running = Running::start(import_components::COMPONENTS, "remotecfg", &body).unwrap();
    running.next().await;
    let Asked::Register(registered) = &remote.asked()[0] else { panic!("{:?}", remote.asked()) };
    assert_eq!((&*registered.id, &*registered.name), ("me", "My collector"));
    assert_eq!(registered.local_attributes["env"], "test");
    assert!(registered.local_attributes.contains_key("collector.version"));
    assert_eq!(offered(&running).files[0].1, "one");

    // The result of loading is reported immediately, long before the next poll is due.
    offered(&running).verdict.send_replace(Verdict::Refused("line 1 is wrong".to_owned()));
    until("the rejection is reported", || {
        told(&remote).0.last().is_some_and(|(status, _)| *status == Status::Failed as i32)
    })
    .await;
    assert_eq!(told(&remote).0.last().unwrap().1, "line 1 is wrong");
    running.until("unhealthy", "line 1 is wrong").await;
    offered(&running).verdict.send_replace(Verdict::Adopted);
    until("the effective configuration is reported", || told(&remote).1 == ["one"]).await;
    running.until("healthy", "fetched the configuration").await;
    let is_successful =
        |line: &str| line.starts_with("remotecfg_last_load_successful{") && line.ends_with(" 1");
    assert!(running.metrics().lines().any(is_successful), "{}", running.metrics());

    running.stop().await;
    assert!(matches!(remote.asked().last(), Some(Asked::Unregister(request)) if request.id == "me"));
}

#[tokio::test]
async fn idle_without_url_and_unhealthy_on_server_errors() {
    let idle = Running::start(import_components::COMPONENTS, "remotecfg", "").unwrap();
    idle.until("healthy", "no url is set").await;
    let server = testkit::server::Server::start(|_| {
        testkit::server::answer(401, r#"{"code":"unauthenticated","message":"who are you?"}"#)
    })
    .await;
    let body = format!("id = \"me\"\nurl = {:?}", server.url(""));
    let refused = Running::start(import_components::COMPONENTS, "remotecfg", &body).unwrap();
    refused.until("unhealthy", "RegisterCollector: unauthenticated: who are you?").await;
}

#[test]
fn poll_frequency_and_attribute_names_are_validated() {
    let start = |body: &str| Running::start(import_components::COMPONENTS, "remotecfg", body).err().unwrap();
    assert!(start("poll_frequency = \"9s\"").contains("at least \"10s\""));
    assert!(start("attributes = {\"collector.os\" = \"plan9\"}").contains("reserved"));
}

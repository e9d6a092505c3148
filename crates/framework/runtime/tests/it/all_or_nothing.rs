//! A reload with a change that cannot run leaves the previous configuration as it was.

use std::fs;
use std::net::{TcpListener, TcpStream};

use runtime::LoadError;
use syntax::ToValue as _;

use crate::support::{FakeCommand, Harness};

const PIPELINE: &str = r#"
    fake.node "sink" { }
    fake.node "source" { forward_to = [fake.node.sink.receiver] }
    fake.node "other" { value = 1 }"#;
const UNSET: &str = r#"sys.env("RUNTIME_TEST_NEVER_SET")"#;

async fn start(config: &str) -> Harness {
    let harness = Harness::running(config).await;
    harness.director.wait_for("run fake.node.other").await;
    harness
}

/// Checks that `config` is rejected with `message`, and that the previous components are healthy afterwards.
async fn assert_rejected(harness: &Harness, config: &str, message: &str) {
    let state = || (harness.controller.config_hash(), harness.controller.component_ids());
    let before = state();

    let error = harness.reload(config).await.unwrap_err();

    assert!(matches!(error, LoadError::Rejected(_)) && error.to_string().contains(message), "{error}");
    assert_eq!((state(), harness.controller.unhealthy()), (before, Vec::new()));
}

#[tokio::test]
async fn unset_variable_rejects_the_reload_before_any_build() {
    let harness = start(PIPELINE).await;
    let edited = PIPELINE.replace("fake.node.sink.", "fake.slot.new.").replace('1', "2");

    let config = format!("fake.slot \"new\" {{ count = {UNSET} }}\nfake.node \"more\" {{ }}{edited}");
    assert_rejected(&harness, &config, "test.alloy:1:27: the environment variable").await;
    assert_eq!(harness.director.events(), [""; 0]);
}

#[tokio::test]
async fn invalid_export_leaves_running_components_and_logging_alone() {
    let harness = start(PIPELINE).await;
    let edited = PIPELINE.replace('1', "2");
    let added = "logging { level = \"debug\" }\nfake.node \"text\" { value = \"many\" }\n\
                 fake.node \"bad\" { count = fake.node.text.out }";

    assert_rejected(&harness, &format!("{added}{edited}"), "test.alloy:3:").await;
    assert_eq!(harness.director.events_of(&["update", "stop"]), ["stop fake.node.text Removed"]);
    assert_eq!(harness.logging.lock().last(), Some(&runtime::LoggingConfig::default()));

    // The withdrawn arguments still count as a change.
    harness.reload(&edited).await.unwrap();
    assert_eq!(harness.director.events_of(&["update"]), ["update fake.node.other 2 0"]);
}

#[tokio::test]
async fn rejected_update_restores_sources_and_never_stops_their_sink() {
    let harness = start(PIPELINE).await;

    assert_rejected(&harness, "fake.node \"other\" { build_error = \"no\" }", "unusable: no").await;

    harness.director.wait_for("run fake.node.source").await;
    assert_eq!(harness.director.events_of(&["update"]), ["update fake.node.other 1 0"]);
    harness.reload("").await.unwrap();
    harness.director.wait_for("end fake.node.sink").await;
}

#[tokio::test]
async fn taken_port_gives_a_moved_port_back() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let reservation = tokio::net::TcpSocket::new_v4().unwrap();
    reservation.set_reuseaddr(true).unwrap();
    reservation.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let [own, taken_port] = [reservation.local_addr(), taken.local_addr()].map(|bound| bound.unwrap().port());
    let harness = start(&format!("fake.node \"other\" {{ port = {own} }}")).await;

    let config = format!("fake.node \"a\" {{ port = {own} }}\nfake.node \"b\" {{ port = {taken_port} }}");
    assert_rejected(&harness, &config, "test.alloy:2:1: Failed to build").await;

    harness.director.wait_for("run fake.node.other").await;
    TcpStream::connect(("127.0.0.1", own)).unwrap();
}

#[tokio::test]
async fn value_and_its_use_can_change_together() {
    let config = |value: &str, argument: &str| {
        format!(
            "fake.node \"other\" {{ value = {value} }}\nfake.node \"b\" {{ {argument} = fake.node.other.out }}"
        )
    };
    let harness = start(&config("[]", "inputs")).await;

    harness.reload(&config("5", "count")).await.unwrap();
    harness.director.wait_for("update fake.node.b null 5").await;
}

#[tokio::test]
async fn component_that_was_broken_or_is_down_fails_no_reload() {
    let config = format!("{PIPELINE}\nfake.node \"bad\" {{ count = {UNSET} }}");
    let harness = start(&config).await;
    harness.director.send_command("fake.node.other", FakeCommand::Unhealthy("connection refused"));
    harness.wait_for_health("fake.node.other", "unhealthy").await;

    let report = harness.reload(&config.replace('1', "2")).await.unwrap();
    assert!(report.warnings.to_string().contains("is not set"));
    harness.director.wait_for("update fake.node.other 2 0").await;

    let using_it = config.replace('1', "fake.node.bad.out");
    let error = harness.reload(&using_it).await.unwrap_err();
    assert!(!error.is_applied() && error.to_string().contains("references fake.node.bad"), "{error}");
}

#[tokio::test]
async fn repair_in_a_rejected_reload_is_discarded() {
    let config = |count: &str| format!("{PIPELINE}\nfake.node \"bad\" {{ count = {count} }}");
    let harness = start(&config(UNSET)).await;

    harness.reload(&(config("1") + "\nfake.node \"worse\" { build_error = \"no\" }")).await.unwrap_err();

    assert_eq!(harness.controller.is_running("fake.node.bad"), Some(false));
}

#[tokio::test]
async fn changed_module_that_cannot_run_keeps_its_previous_version() {
    let harness = Harness::new();
    let path = harness.storage.path().join("lib.alloy");
    let write = |body: &str| fs::write(&path, format!("declare \"m\" {{\n{body}\n}}")).unwrap();
    write(PIPELINE);
    harness.load(&format!("import.file \"lib\" {{ filename = {path:?} }}\nlib.m \"x\" {{ }}")).await.unwrap();
    let mut loads = harness.controller.loads();
    let before = loads.borrow().clone();
    assert_ne!(before.full_hash, before.running_hash);

    write(&format!("fake.node \"bad\" {{ count = {UNSET} }}"));
    let failed = loads.wait_for(|status| status.error.is_some()).await.unwrap().clone();
    assert_eq!(failed.full_hash, before.full_hash);
    assert_eq!(harness.controller.unhealthy(), ["import.file.lib"]);
    assert_eq!(harness.director.events_of(&["stop"]), [""; 0]);

    write(&PIPELINE.replace('1', "2"));
    let fixed = loads.wait_for(|status| status.error.is_none()).await.unwrap().clone();
    assert!(fixed.full_hash != before.full_hash && fixed.running_hash == before.running_hash);
    assert_eq!(Vec::from_iter(fixed.change.unwrap().changed.clone()), ["lib.m.x/fake.node.other".into()]);
}

#[tokio::test]
async fn edit_may_depend_on_content_that_is_still_being_fetched() {
    let config = |argument: &str| {
        format!(
            "fake.node \"other\" {{ late = true }}\nfake.node \"b\" {{ {argument} = fake.node.other.out }}"
        )
    };
    let harness = start(&config("inputs")).await;
    let nothing = Vec::<String>::new().to_value();
    harness.director.send_command("fake.node.other", FakeCommand::Export(nothing));
    harness.director.wait_for("run fake.node.b").await;

    // Without a new request, the content is final.
    assert_rejected(&harness, &config("count"), "test.alloy:2:").await;

    harness.director.inject_fault("fetch fake.node.other");
    harness.reload(&config("count").replace("true", "true\ncount = 1")).await.unwrap();
    harness.director.send_command("fake.node.other", FakeCommand::Export(5_i64.to_value()));
    harness.director.wait_for("update fake.node.b null 5").await;
}

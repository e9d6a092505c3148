//! Tests the first load: evaluation order, scopes and the setup of components.

use std::path::Path;

use runtime::{LoadError, LogFormat, LogLevel, Source};
use syntax::{Stability, ToValue as _};

use crate::support::{FakeCommand, Harness, TEST_TIMEOUT};

#[tokio::test]
async fn dependencies_start_first_then_source_order() {
    let harness = Harness::running(
        r#"
        fake.node "scrape" {
            inputs     = [fake.node.discovery.out]
            forward_to = [fake.node.write.receiver]
        }
        fake.node "write" { }
        fake.node "discovery" { }
        fake.node "lonely" { }"#,
    )
    .await;
    let order = ["discovery", "write", "scrape", "lonely"];
    assert_eq!(harness.director.events_of(&["build"]), order.map(|label| format!("build fake.node.{label}")));
    let listed: Vec<String> = harness.controller.components().into_iter().map(|info| info.local_id).collect();
    assert_eq!(listed, order.map(|label| format!("fake.node.{label}")));
    for label in order {
        harness.director.wait_for(&format!("run fake.node.{label}")).await;
    }
    assert_eq!(harness.director.events_of(&["run"]), order.map(|label| format!("run fake.node.{label}")));
}

#[tokio::test]
async fn exports_library_and_module_path_are_in_scope() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config.alloy");
    let config = r#"
        fake.node "a" { value = {list = [1, 2], version = constants.version} }
        fake.node "b" { value = [fake.node.a.out.list[1] + 1, fake.node.a.out.version, module_path] }"#;
    std::fs::write(&path, config).unwrap();
    let harness = Harness::new();
    harness.controller.load(Source::read(&path).unwrap()).await.unwrap();
    let detail = harness.controller.component("fake.node.b").await.unwrap();
    let rendered = detail.exports.iter().map(ToString::to_string).collect::<String>();
    assert!(
        rendered.contains(&format!("[3, \"v1.2.3\", {:?}]", dir.path().display().to_string())),
        "{rendered}"
    );
}

#[tokio::test]
async fn component_gets_its_id_and_data_directory() {
    let harness = Harness::running(r#"fake.node "a" { serve = true }"#).await;
    let (handler, _) = harness.controller.http_handler("fake.node.a").unwrap();
    let response = handler.call(http::Request::get("/").body(bytes::Bytes::new()).unwrap()).await;
    assert_eq!(response.body(), "fake.node.a /");
    // The runtime does not create data directories. Each component creates its own if it needs one.
    assert!(!Path::new(harness.storage.path()).join("fake.node.a").exists());
}

#[tokio::test]
async fn failed_first_load_can_be_followed_by_a_valid_one() {
    let harness = Harness::new();
    let config =
        |error: &str| format!("fake.node \"a\" {{ }}\nfake.node \"b\" {{ build_error = \"{error}\" }}");
    let error = harness.load(&config("no")).await.unwrap_err();
    assert!(matches!(error, LoadError::Rejected(_)), "{error}");
    assert_eq!(error.to_string(), "test.alloy:2:1: Failed to build component: building component: no");
    assert!(harness.director.events_of(&["run"]).is_empty());
    harness.load(&config("")).await.unwrap();
    harness.director.wait_for("run fake.node.b").await;
    // The component is built again, because the failed load discarded its instance.
    assert_eq!(
        harness.director.events_of(&["build"]),
        ["build fake.node.a", "build fake.node.a", "build fake.node.b"]
    );
}

#[tokio::test]
async fn a_panic_while_building_is_an_error_at_the_block() {
    let harness = Harness::new();
    let error = harness.load("fake.node \"a\" { build_panic = \"ouch\" }").await.unwrap_err();
    assert_eq!(error.to_string(), "test.alloy:1:1: Failed to build component: panicked: ouch");
}

#[tokio::test]
async fn reload_without_a_configuration_is_rejected() {
    let error = Harness::new().controller.reload().await.unwrap_err();
    assert!(matches!(error, LoadError::NothingLoaded));
}

#[tokio::test]
async fn logging_is_applied_on_change_and_reset_without_block() {
    let harness = Harness::running("").await;
    harness.load("").await.unwrap();
    let levels = || harness.logging.lock().iter().map(|config| config.level).collect::<Vec<_>>();
    assert_eq!(levels(), [LogLevel::Info]);
    harness.load("logging { level = \"debug\"\n format = \"json\" }").await.unwrap();
    assert_eq!(harness.logging.lock().last().unwrap().format, LogFormat::Json);
    harness.load("logging { format = \"json\"\n level = \"debug\" }").await.unwrap();
    assert_eq!(levels(), [LogLevel::Info, LogLevel::Debug]);
    harness.load("").await.unwrap();
    assert_eq!(levels(), [LogLevel::Info, LogLevel::Debug, LogLevel::Info]);
}

#[tokio::test]
async fn logging_is_applied_before_unreferenced_components() {
    let harness = Harness::running(
        r#"
        fake.node "a" { }
        fake.node "level" { value = "warn" }
        logging { level = fake.node.level.out }"#,
    )
    .await;
    assert_eq!(
        harness.director.events_of(&["log", "build"]),
        ["build fake.node.level", "log Warn", "build fake.node.a"]
    );
}

#[tokio::test]
async fn logging_can_reference_component_exports() {
    let harness = Harness::running(
        r#"
        fake.node "level" { value = "warn" }
        logging { level = fake.node.level.out }"#,
    )
    .await;
    assert_eq!(harness.logging.lock().last().unwrap().level, LogLevel::Warn);
    harness.director.wait_for("run fake.node.level").await;
    harness.director.send_command("fake.node.level", FakeCommand::Export("error".to_value()));
    tokio::time::timeout(TEST_TIMEOUT, async {
        while harness.logging.lock().last().unwrap().level != LogLevel::Error {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn forwarded_and_concatenated_secrets_are_redacted() {
    let harness = Harness::with(|options| options.stability = Stability::Experimental);
    let config = r#"
        declare "reader" {
            argument "pw" { }
            fake.node "a" { value = "http://me:" + argument.pw.value + "@host" }
        }
        reader "r" { pw = "hunter2" }
        fake.node "b" { value = string.format("http://%s:%s@host", "me", "hunter2") }
        fake.node "c" { value = {"api_key" = "hunter2", "at" = "me:hunter2@host:1"} }
        fake.node "e" { value = {"__param_apiKey" = "hunter2", "url" = "http://host/?Sig=hunter2"} }
        foreach "f" {
            collection = [{name = "x", word = "hunter2"}]
            var        = "it"
            template {
                fake.node "d" { password = it["word"] }
            }
        }"#;
    harness.load(config).await.unwrap();
    let components = harness.controller.components();
    assert_eq!(components.len(), 7, "{components:?}");
    for component in components {
        let rendered = harness.controller.component_json(&component.id).await.unwrap().to_string();
        assert!(!rendered.contains("hunter2"), "{rendered}");
    }
}

#[tokio::test]
async fn secrets_are_never_exposed() {
    let harness = Harness::running(r#"fake.node "a" { password = "hunter2" }"#).await;
    let rendered = harness.controller.component_json("fake.node.a").await.unwrap().to_string();
    assert!(rendered.contains("(secret)") && !rendered.contains("hunter2"), "{rendered}");
    let error =
        harness.load("fake.node \"a\" {\n password = \"hunter2\"\n count = \"x\"\n}").await.unwrap_err();
    assert!(!error.to_string().contains("hunter2") && !harness.health("fake.node.a").1.contains("hunter2"));
}

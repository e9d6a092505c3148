//! A reload fails if a running component does not apply its new arguments.

use runtime::LoadError;

use crate::support::{FakeCommand, Harness};

const VALID_CONFIG: &str = "fake.node \"a\" { value = 1 }";
const REJECTED_CONFIG: &str = "fake.node \"a\" { build_error = \"port in use\" }";
const LAST_LOAD_SUCCESSFUL: &str = "alloy_config_last_load_successful";

#[tokio::test]
async fn a_rejected_update_fails_every_reload_until_it_is_corrected() {
    let harness = Harness::running(VALID_CONFIG).await;
    for _ in 0..2 {
        let error = harness.load(REJECTED_CONFIG).await.unwrap_err();
        assert!(matches!(error, LoadError::Rejected(_)), "{error}");
        assert_eq!(
            error.to_string(),
            "test.alloy:1:1: Failed to update component fake.node.a: keeping the last valid arguments: \
             unusable: port in use"
        );
        assert_eq!(harness.metric(LAST_LOAD_SUCCESSFUL), 0.0);
        assert_eq!(
            harness.controller.component("fake.node.a").await.unwrap().exports[0].to_string(),
            "out = 1\n"
        );
    }
    harness.load(VALID_CONFIG).await.unwrap();
    assert_eq!((harness.metric(LAST_LOAD_SUCCESSFUL), harness.health("fake.node.a").0), (1.0, "healthy"));
}

#[tokio::test]
async fn a_reload_retries_rejected_arguments() {
    let harness = Harness::running(VALID_CONFIG).await;
    let changed = VALID_CONFIG.replace('1', "2");
    harness.director.inject_fault("reject fake.node.a");
    harness.load(&changed).await.unwrap_err();
    harness.director.clear_faults();
    harness.load(&changed).await.unwrap();
    assert_eq!(harness.director.events_of(&["update"]), ["update fake.node.a 2 0"]);
}

#[tokio::test]
async fn routine_health_reports_do_not_hide_a_rejection() {
    let config = "fake.node \"text\" { value = \"\" }\nfake.node \"a\" {\nvalue = 1\nbuild_error = fake.node.text.out\n}";
    let harness = Harness::running(config).await;
    harness
        .director
        .send_command("fake.node.text", FakeCommand::Export(syntax::Value::String("port in use".into())));
    harness.director.wait_for("reject fake.node.a").await;
    harness.director.send_command("fake.node.a", FakeCommand::Healthy("all is well"));
    harness.director.send_command("fake.node.a", FakeCommand::Export(syntax::Value::Null));
    while harness.controller.component("fake.node.a").await.unwrap().exports[0].to_string() == "out = 1\n" {
        tokio::task::yield_now().await;
    }
    assert_eq!(harness.controller.unhealthy(), ["fake.node.a"]);
}

#[tokio::test]
async fn errors_caused_by_changed_exports_fail_the_reload() {
    let config = |value: &str| {
        format!(
            r#"
            fake.node "a" {{ value = {value} }}
            fake.node "b" {{ value = fake.node.a.out }}
            fake.node "c" {{ build_error = fake.node.b.out }}"#
        )
    };
    let harness = Harness::running(&config("\"\"")).await;
    let error = harness.load(&config("\"bad certificate\"")).await.unwrap_err().to_string();
    assert!(error.contains("fake.node.c") && error.ends_with("bad certificate"), "{error}");
    harness.load(&config("\"\"")).await.unwrap();
    let error = harness.load(&config("[]")).await.unwrap_err().to_string();
    assert!(error.starts_with("test.alloy:4:"), "{error}");
    harness.load(&config("\"\"")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn unconfirmed_update_fails_the_reload() {
    let harness = Harness::running(VALID_CONFIG).await;
    harness.director.inject_fault("block fake.node.a");
    harness.director.hold("fake.node.a");
    let changed = VALID_CONFIG.replace('1', "2");
    for _ in 0..2 {
        let error = harness.load(&changed).await.unwrap_err().to_string();
        assert!(error.contains("has not applied its arguments"), "{error}");
    }
    harness.director.release("fake.node.a");
    harness.load(&changed).await.unwrap();
}

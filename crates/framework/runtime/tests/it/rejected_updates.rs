//! A reload fails if a running component does not apply its new arguments.

use runtime::LoadError;

use crate::support::{Cue, World};

const GOOD: &str = "fake.node \"a\" { value = 1 }";
const BAD: &str = "fake.node \"a\" { build_error = \"port in use\" }";
const SUCCESSFUL: &str = "alloy_config_last_load_successful";

#[tokio::test]
async fn a_rejected_update_fails_every_reload_until_it_is_corrected() {
    let world = World::running(GOOD).await;
    for _ in 0..2 {
        let error = world.load(BAD).await.unwrap_err();
        assert!(matches!(error, LoadError::Degraded(_)), "{error}");
        assert_eq!(
            error.to_string(),
            "test.alloy:1:1: Failed to update component fake.node.a: keeping the last valid arguments: \
             unusable: port in use"
        );
        assert_eq!(world.metric(SUCCESSFUL), 0.0);
        assert_eq!(
            world.controller.component("fake.node.a").await.unwrap().exports[0].to_string(),
            "out = 1\n"
        );
    }
    world.load(GOOD).await.unwrap();
    assert_eq!((world.metric(SUCCESSFUL), world.health("fake.node.a").0), (1.0, "healthy"));
}

#[tokio::test]
async fn a_reload_retries_rejected_arguments() {
    let world = World::running(GOOD).await;
    let changed = GOOD.replace('1', "2");
    world.stage.inject("reject fake.node.a");
    world.load(&changed).await.unwrap_err();
    world.stage.clear_faults();
    world.load(&changed).await.unwrap();
    assert_eq!(world.stage.only(&["update"]), ["update fake.node.a 2 0"]);
}

#[tokio::test]
async fn routine_health_reports_do_not_hide_a_rejection() {
    let world = World::running(GOOD).await;
    world.load(BAD).await.unwrap_err();
    world.stage.cue("fake.node.a", Cue::Healthy("all is well"));
    world.stage.cue("fake.node.a", Cue::Export(syntax::Value::Null));
    while world.controller.component("fake.node.a").await.unwrap().exports[0].to_string() == "out = 1\n" {
        tokio::task::yield_now().await;
    }
    assert_eq!(world.controller.unhealthy(), ["fake.node.a"]);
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
    let world = World::running(&config("\"\"")).await;
    let error = world.load(&config("\"bad certificate\"")).await.unwrap_err().to_string();
    assert!(error.contains("fake.node.c") && error.ends_with("bad certificate"), "{error}");
    world.load(&config("\"\"")).await.unwrap();
    let error = world.load(&config("[]")).await.unwrap_err().to_string();
    assert!(error.starts_with("test.alloy:4:"), "{error}");
    world.load(&config("\"\"")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_reload_that_a_component_does_not_confirm_is_not_a_success() {
    let world = World::running(GOOD).await;
    world.stage.inject("block fake.node.a");
    world.stage.hold("fake.node.a");
    let changed = GOOD.replace('1', "2");
    for _ in 0..2 {
        let error = world.load(&changed).await.unwrap_err().to_string();
        assert!(error.contains("has not applied its arguments"), "{error}");
    }
    world.stage.release("fake.node.a");
    world.load(&changed).await.unwrap();
}

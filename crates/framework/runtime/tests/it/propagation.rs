//! Tests the propagation of changed exports.

use syntax::{ToValue as _, Value};

use crate::support::{FakeCommand, Harness};

fn export_number(value: i64) -> FakeCommand {
    FakeCommand::Export(value.to_value())
}

#[tokio::test]
async fn change_propagates_along_a_chain() {
    let harness = Harness::running(
        r#"
        fake.node "a" { value = 0 }
        fake.node "b" { value = fake.node.a.out + 1 }
        fake.node "c" { value = fake.node.b.out + 1 }
        fake.node "bystander" { }"#,
    )
    .await;
    harness.director.wait_for("run fake.node.bystander").await;
    harness.director.clear_events();
    harness.director.send_command("fake.node.a", export_number(10));
    harness.director.wait_for("update fake.node.c 12 0").await;
    assert_eq!(harness.director.events(), ["update fake.node.b 11 0", "update fake.node.c 12 0"]);
}

#[tokio::test]
async fn equal_arguments_cause_no_update() {
    let harness = Harness::running(
        r#"
        fake.node "a" { value = 0 }
        fake.node "sign" { value = fake.node.a.out > 0 }
        fake.node "copy" { value = fake.node.a.out }"#,
    )
    .await;
    harness.director.wait_for("run fake.node.copy").await;
    harness.director.clear_events();
    for value in [1, 2, 3] {
        harness.director.send_command("fake.node.a", export_number(value));
        harness.director.wait_for(&format!("update fake.node.copy {value} 0")).await;
    }
    harness.director.wait_for("update fake.node.sign true 0").await;
    assert_eq!(harness.director.events().iter().filter(|line| line.contains("sign")).count(), 1);
}

#[tokio::test]
async fn last_of_many_exports_is_propagated() {
    let harness =
        Harness::running("fake.node \"a\" { value = 0 }\n fake.node \"b\" { value = fake.node.a.out }").await;
    harness.director.wait_for("run fake.node.a").await;
    for value in 1..=1000 {
        harness.director.send_command("fake.node.a", export_number(value));
    }
    harness.director.wait_for("update fake.node.b 1000 0").await;
}

#[tokio::test]
async fn diamond_dependencies_converge() {
    let harness = Harness::running(
        r#"
        fake.node "top" { value = 1 }
        fake.node "left" { value = fake.node.top.out * 10 }
        fake.node "right" { value = fake.node.top.out * 100 }
        fake.node "bottom" { value = fake.node.left.out + fake.node.right.out }"#,
    )
    .await;
    harness.director.wait_for("run fake.node.bottom").await;
    harness.director.send_command("fake.node.top", export_number(2));
    harness.director.wait_for("update fake.node.bottom 220 0").await;
}

#[tokio::test]
async fn error_keeps_last_valid_arguments_until_fixed() {
    let harness =
        Harness::running("fake.node \"a\" { value = 1 }\n fake.node \"b\" { count = fake.node.a.out }").await;
    harness.director.wait_for("run fake.node.b").await;
    harness.director.clear_events();
    harness.director.send_command("fake.node.a", FakeCommand::Export("many".to_value()));
    let message = harness.wait_for_health("fake.node.b", "unhealthy").await;
    assert!(
        message.starts_with("component evaluation failed: test.alloy:2:26: fake.node.a.out "),
        "{message}"
    );
    let arguments = harness.controller.component("fake.node.b").await.unwrap().arguments;
    assert_eq!(arguments[0].to_string(), "count = 1\n");
    assert_eq!(harness.director.events(), [""; 0]);
    harness.director.send_command("fake.node.a", export_number(2));
    harness.director.wait_for("update fake.node.b null 2").await;
    harness.wait_for_health("fake.node.b", "healthy").await;
}

#[tokio::test]
async fn fixed_error_with_old_arguments_needs_no_update() {
    let harness =
        Harness::running("fake.node \"a\" { value = 1 }\n fake.node \"b\" { count = fake.node.a.out }").await;
    harness.director.wait_for("run fake.node.b").await;
    harness.director.clear_events();
    harness.director.send_command("fake.node.a", FakeCommand::Export("many".to_value()));
    harness.wait_for_health("fake.node.b", "unhealthy").await;
    harness.director.send_command("fake.node.a", export_number(1));
    harness.wait_for_health("fake.node.b", "healthy").await;
    assert_eq!(harness.director.events(), [""; 0]);
}

#[tokio::test]
async fn failed_build_is_retried_when_inputs_change() {
    let config = r#"
        fake.node "a" { late = true }
        fake.node "b" { build_error = fake.node.a.out }
        fake.node "c" { value = fake.node.b.out }"#;
    let harness = Harness::running(config).await;
    harness.director.send_command("fake.node.a", FakeCommand::Export("no".to_value()));
    harness.wait_for_health("fake.node.c", "unhealthy").await;
    assert_eq!(
        harness.health("fake.node.c").1,
        "component evaluation failed: references fake.node.b, which could not be built"
    );
    harness.director.clear_events();
    harness.director.send_command("fake.node.a", FakeCommand::Export("still no".to_value()));
    harness.director.send_command("fake.node.a", FakeCommand::Export("".to_value()));
    harness.director.wait_for("run fake.node.c").await;
    assert_eq!(harness.director.events_of(&["build"]), ["build fake.node.b", "build fake.node.c"]);
    assert_eq!(harness.director.events_of(&["run"]), ["run fake.node.b", "run fake.node.c"]);
    assert_eq!(harness.health("fake.node.b").0, "healthy");
    assert_eq!(harness.health("fake.node.c").0, "healthy");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_evaluation_does_not_delay_others() {
    let config = r#"
        fake.node "switch" { late = true }
        fake.node "slow" {
            build_error  = fake.node.switch.out
            build_blocks = fake.node.switch.out == ""
        }
        fake.node "a" { value = 0 }
        fake.node "b" { value = fake.node.a.out }"#;
    let harness = Harness::running(config).await;
    harness.director.wait_for("run fake.node.b").await;
    harness.director.send_command("fake.node.switch", FakeCommand::Export("".to_value()));
    harness.director.wait_for("building fake.node.slow").await;
    harness.director.send_command("fake.node.a", export_number(1));
    harness.director.wait_for("update fake.node.b 1 0").await;
    harness.director.unblock_builds();
    harness.director.wait_for("run fake.node.slow").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn evaluations_of_one_component_stay_in_order() {
    let config = r#"
        fake.node "switch" { late = true }
        fake.node "a" { value = 0 }
        fake.node "slow" {
            value        = fake.node.a.out
            build_error  = fake.node.switch.out
            build_blocks = fake.node.switch.out == ""
        }
        fake.node "b" { value = fake.node.a.out }"#;
    let harness = Harness::running(config).await;
    harness.director.wait_for("run fake.node.b").await;
    harness.director.send_command("fake.node.switch", FakeCommand::Export("".to_value()));
    harness.director.wait_for("building fake.node.slow").await;
    harness.director.send_command("fake.node.a", export_number(1));
    harness.director.wait_for("update fake.node.b 1 0").await;
    harness.director.unblock_builds();
    harness.director.wait_for("update fake.node.slow 1 0").await;
    assert_eq!(harness.director.events_of(&["building"]).len(), 1);
}

#[tokio::test]
async fn exports_of_an_exited_component_remain_readable() {
    let harness = Harness::running("fake.node \"a\" { value = 1 }").await;
    harness.director.wait_for("run fake.node.a").await;
    harness.director.send_command("fake.node.a", export_number(5));
    harness.director.send_command("fake.node.a", FakeCommand::Return(Ok(())));
    harness.wait_for_health("fake.node.a", "exited").await;
    let exports = harness.controller.component("fake.node.a").await.unwrap().exports;
    assert_eq!(exports[0].to_string(), "out = 5\n");
}

#[tokio::test]
async fn exited_component_restarts_only_on_changed_arguments() {
    let harness = Harness::running(
        r#"
        fake.node "a" { value = 0 }
        fake.node "b" { value = fake.node.a.out > 0 }
        fake.node "c" { value = fake.node.a.out }"#,
    )
    .await;
    harness.director.wait_for("run fake.node.c").await;
    harness.director.send_command("fake.node.b", FakeCommand::Return(Ok(())));
    harness.wait_for_health("fake.node.b", "exited").await;
    harness.director.clear_events();
    harness.director.send_command("fake.node.a", export_number(-1));
    harness.director.wait_for("update fake.node.c -1 0").await;
    assert_eq!(harness.health("fake.node.b").0, "exited");
    harness.director.send_command("fake.node.a", export_number(1));
    harness.director.wait_for("run fake.node.b").await;
    assert_eq!(harness.director.events_of(&["build"]), ["build fake.node.b"]);
    assert_eq!(harness.health("fake.node.b").0, "healthy");
}

#[tokio::test]
async fn any_value_passes_through() {
    let harness = Harness::running("fake.node \"a\" { }\n fake.node \"b\" { value = fake.node.a.out }").await;
    harness.director.wait_for("run fake.node.a").await;
    harness
        .director
        .send_command("fake.node.a", FakeCommand::Export(Value::array(vec!["x".to_value(), Value::Null])));
    harness.director.wait_for("update fake.node.b [\"x\", null] 0").await;
}

#[tokio::test]
async fn export_enabling_a_gated_feature_causes_no_update() {
    let harness = Harness::running(
        "fake.node \"a\" { value = false }\n fake.node \"b\" { experiment = fake.node.a.out }",
    )
    .await;
    harness.director.wait_for("run fake.node.b").await;
    harness.director.send_command("fake.node.a", FakeCommand::Export(true.to_value()));
    let message = harness.wait_for_health("fake.node.b", "unhealthy").await;
    assert!(message.contains("argument \"experiment\" is at stability level"), "{message}");
    assert!(harness.director.events_of(&["update"]).is_empty());
}

#[tokio::test]
async fn dependents_wait_for_deferred_exports() {
    const CONFIG: &str = r#"
        fake.node "secret" { late = true }
        fake.node "b" { value = fake.node.secret.out + 1 }
        fake.node "c" { value = fake.node.b.out + 1 }
        fake.node "bystander" { }"#;
    let harness = Harness::running(CONFIG).await;
    harness.director.wait_for("run fake.node.bystander").await;
    for waiting in ["fake.node.b", "fake.node.c"] {
        assert_eq!(harness.health(waiting), ("unknown", "waiting for fake.node.secret".to_owned()));
    }
    assert_eq!(harness.controller.readiness_blocker().unwrap().0, "fake.node.secret");
    assert!(harness.controller.unhealthy().is_empty());
    harness.load(CONFIG).await.unwrap();

    harness.director.send_command("fake.node.secret", FakeCommand::Export("no number".to_value()));
    let message = harness.wait_for_health("fake.node.c", "unhealthy").await;
    assert!(message.ends_with("references fake.node.b, which could not be built"), "{message}");
    assert_eq!(
        harness.controller.readiness_blocker().unwrap().0,
        "fake.node.b",
        "a component that was never built still blocks readiness"
    );

    harness.director.send_command("fake.node.secret", export_number(7));
    harness.director.wait_for("run fake.node.c").await;
    assert!(harness.controller.readiness_blocker().is_none());
    assert_eq!(harness.health("fake.node.c").0, "healthy");
    harness.director.clear_events();
    harness.director.send_command("fake.node.secret", export_number(8));
    harness.director.wait_for("update fake.node.c 10 0").await;
}

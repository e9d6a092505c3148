//! Tests component health.

use crate::support::{FakeCommand, Harness};

const SINGLE_NODE_CONFIG: &str = "fake.node \"a\" { }";

async fn start_harness() -> Harness {
    let harness = Harness::running(SINGLE_NODE_CONFIG).await;
    harness.director.wait_for("run fake.node.a").await;
    harness
}

#[tokio::test]
async fn running_component_reports_its_own_health() {
    let harness = start_harness().await;
    assert_eq!(harness.health("fake.node.a").0, "healthy");
    harness.director.send_command("fake.node.a", FakeCommand::Unhealthy("the receiver rejects writes"));
    assert_eq!(harness.wait_for_health("fake.node.a", "unhealthy").await, "the receiver rejects writes");
    assert!(harness.controller.unhealthy().is_empty(), "a restart would not repair the receiver");
    harness.director.send_command("fake.node.a", FakeCommand::Healthy("writes again"));
    assert_eq!(harness.wait_for_health("fake.node.a", "healthy").await, "writes again");
    assert!(harness.controller.unhealthy().is_empty());
}

#[tokio::test]
async fn component_without_a_report_is_unknown() {
    let harness = Harness::running("other.kind.deep \"a\" { }").await;
    assert_eq!(harness.health("other.kind.deep.a"), ("unknown", "component created".to_owned()));
}

#[tokio::test]
async fn clean_return_is_exited_and_not_unhealthy() {
    let harness = start_harness().await;
    harness.director.send_command("fake.node.a", FakeCommand::Unhealthy("bad"));
    harness.director.send_command("fake.node.a", FakeCommand::Return(Ok(())));
    assert_eq!(harness.wait_for_health("fake.node.a", "exited").await, "component shut down cleanly");
    assert!(harness.controller.unhealthy().is_empty());
}

#[tokio::test]
async fn returned_error_appears_in_health() {
    let harness = start_harness().await;
    harness.director.send_command("fake.node.a", FakeCommand::Return(Err("address in use")));
    assert_eq!(harness.wait_for_health("fake.node.a", "unhealthy").await, "component failed: address in use");
}

#[tokio::test]
async fn panic_affects_only_that_component() {
    let harness = Harness::running("fake.node \"a\" { }\n fake.node \"b\" { }").await;
    harness.director.wait_for("run fake.node.b").await;
    harness.director.send_command("fake.node.a", FakeCommand::Panic("index out of bounds"));
    let message = harness.wait_for_health("fake.node.a", "unhealthy").await;
    assert_eq!(message, "component failed: panicked: index out of bounds");
    assert_eq!(harness.health("fake.node.b").0, "healthy");
    harness.load("fake.node \"b\" { value = 1 }").await.unwrap();
    harness.director.wait_for("update fake.node.b 1 0").await;
}

#[tokio::test]
async fn evaluation_error_overrides_reported_health() {
    let harness = Harness::running(
        "fake.node \"a\" { count = fake.node.words.out }\nfake.node \"words\" { value = 1 }",
    )
    .await;
    harness
        .director
        .send_command("fake.node.words", FakeCommand::Export(syntax::Value::String("many".into())));
    harness.wait_for_health("fake.node.a", "unhealthy").await;
    harness.director.send_command("fake.node.a", FakeCommand::Healthy("never better"));
    harness.director.send_command("fake.node.a", FakeCommand::Return(Ok(())));
    harness.wait_for_health("fake.node.a", "exited").await;
}

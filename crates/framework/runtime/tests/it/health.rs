//! Tests component health.

use crate::support::{Cue, World};

const ONE: &str = "fake.node \"a\" { }";

async fn running() -> World {
    let world = World::running(ONE).await;
    world.stage.see("run fake.node.a").await;
    world
}

#[tokio::test]
async fn running_component_reports_its_own_health() {
    let world = running().await;
    assert_eq!(world.health("fake.node.a").0, "healthy");
    world.stage.cue("fake.node.a", Cue::Unhealthy("the receiver rejects writes"));
    assert_eq!(world.health_becomes("fake.node.a", "unhealthy").await, "the receiver rejects writes");
    assert_eq!(world.controller.unhealthy(), ["fake.node.a"]);
    world.stage.cue("fake.node.a", Cue::Healthy("writes again"));
    assert_eq!(world.health_becomes("fake.node.a", "healthy").await, "writes again");
    assert!(world.controller.unhealthy().is_empty());
}

#[tokio::test]
async fn component_without_a_report_is_unknown() {
    let world = World::running("other.kind.deep \"a\" { }").await;
    assert_eq!(world.health("other.kind.deep.a"), ("unknown", "component created".to_owned()));
}

#[tokio::test]
async fn clean_return_is_exited_and_not_unhealthy() {
    let world = running().await;
    world.stage.cue("fake.node.a", Cue::Unhealthy("bad"));
    world.stage.cue("fake.node.a", Cue::Return(Ok(())));
    assert_eq!(world.health_becomes("fake.node.a", "exited").await, "component shut down cleanly");
    assert!(world.controller.unhealthy().is_empty());
}

#[tokio::test]
async fn returned_error_appears_in_health() {
    let world = running().await;
    world.stage.cue("fake.node.a", Cue::Return(Err("address in use")));
    assert_eq!(world.health_becomes("fake.node.a", "unhealthy").await, "component failed: address in use");
}

#[tokio::test]
async fn panic_affects_only_that_component() {
    let world = World::running("fake.node \"a\" { }\n fake.node \"b\" { }").await;
    world.stage.see("run fake.node.b").await;
    world.stage.cue("fake.node.a", Cue::Panic("index out of bounds"));
    let message = world.health_becomes("fake.node.a", "unhealthy").await;
    assert_eq!(message, "component failed: panicked: index out of bounds");
    assert_eq!(world.health("fake.node.b").0, "healthy");
    world.load("fake.node \"b\" { value = 1 }").await.unwrap();
    world.stage.see("update fake.node.b 1 0").await;
}

#[tokio::test]
async fn evaluation_error_overrides_reported_health() {
    let world = running().await;
    world
        .load("fake.node \"a\" { count = fake.node.words.out }\nfake.node \"words\" { value = \"many\" }")
        .await
        .unwrap_err();
    assert_eq!(world.health("fake.node.a").0, "unhealthy");
    world.stage.cue("fake.node.a", Cue::Healthy("never better"));
    world.stage.cue("fake.node.a", Cue::Return(Ok(())));
    world.health_becomes("fake.node.a", "exited").await;
}

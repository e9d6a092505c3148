//! The order in which components stop.

use std::time::Duration;

use runtime::LoadError;
use syntax::ToValue as _;

use crate::support::{FakeCommand, Harness, TEST_TIMEOUT};

/// discovery → scrape → relabel → write, and another pair.
const PIPELINE: &str = r#"
    fake.node "discovery" { }
    fake.node "scrape" {
        inputs     = [fake.node.discovery.out]
        forward_to = [fake.node.relabel.receiver]
    }
    fake.node "relabel" { forward_to = [fake.node.write.receiver] }
    fake.node "write" { }
    fake.node "other_scrape" { forward_to = [fake.node.other_write.receiver] }
    fake.node "other_write" { }"#;

async fn start_harness() -> Harness {
    let harness = Harness::running(PIPELINE).await;
    for label in ["discovery", "scrape", "relabel", "write", "other_scrape", "other_write"] {
        harness.director.wait_for(&format!("run fake.node.{label}")).await;
    }
    harness.director.clear_events();
    harness
}

/// Asserts that the lines occur in this order, among others.
fn assert_in_order(events: &[String], expected: &[&str]) {
    let mut rest = events.iter();
    for line in expected {
        assert!(
            rest.any(|other| other == line),
            "event {line:?} is missing or out of order in:\n{}",
            events.join("\n")
        );
    }
}

#[tokio::test]
async fn shutdown_stops_senders_before_receivers() {
    let harness = start_harness().await;
    assert_eq!(harness.controller.shutdown(TEST_TIMEOUT).await, [""; 0]);
    let events = harness.director.events();
    assert_in_order(
        &events,
        &[
            "stop fake.node.scrape Exit",
            "end fake.node.scrape",
            "stop fake.node.relabel Exit",
            "end fake.node.relabel",
            "stop fake.node.write Exit",
        ],
    );
    assert_in_order(
        &events,
        &["end fake.node.other_scrape", "stop fake.node.other_write Exit", "end fake.node.other_write"],
    );
    assert_in_order(&events, &["end fake.node.scrape", "stop fake.node.discovery Exit"]);
    assert_eq!(events.len(), 12);
    assert_eq!(harness.health("fake.node.write"), ("exited", "component shut down cleanly".to_owned()));
}

#[tokio::test]
async fn slow_component_delays_only_downstream_components() {
    let harness = start_harness().await;
    harness.director.hold("fake.node.relabel");
    let controller = harness.controller.clone();
    let shutdown = tokio::spawn(async move { controller.shutdown(TEST_TIMEOUT).await });
    harness.director.wait_for("end fake.node.other_write").await;
    harness.director.wait_for("stop fake.node.relabel Exit").await;
    assert!(!harness.director.events().iter().any(|line| line.starts_with("stop fake.node.write")));
    harness.director.release("fake.node.relabel");
    assert_eq!(shutdown.await.unwrap(), [""; 0]);
    harness.director.wait_for("end fake.node.write").await;
}

#[tokio::test(start_paused = true)]
async fn downstream_of_a_stuck_component_stops_before_deadline() {
    let harness = start_harness().await;
    harness.director.hold("fake.node.relabel");
    let started_at = tokio::time::Instant::now();
    assert_eq!(harness.controller.shutdown(Duration::from_secs(10)).await, ["fake.node.relabel"]);
    assert!(started_at.elapsed() < Duration::from_secs(12), "{:?}", started_at.elapsed());
    harness.director.wait_for("end fake.node.write").await;
    let (state, message) = harness.health("fake.node.relabel");
    assert_eq!(
        (state, message.as_str()),
        ("exited", "component shut down with error: did not finish before its deadline and was aborted")
    );
}

#[tokio::test]
async fn shutdown_does_not_wait_for_exited_components() {
    let harness = start_harness().await;
    harness.director.send_command("fake.node.relabel", FakeCommand::Return(Err("broke")));
    harness.wait_for_health("fake.node.relabel", "unhealthy").await;
    assert_eq!(harness.controller.shutdown(TEST_TIMEOUT).await, [""; 0]);
    assert_in_order(&harness.director.events(), &["end fake.node.scrape", "stop fake.node.write Exit"]);
    assert_eq!(harness.health("fake.node.relabel").1, "component failed: broke");
}

#[tokio::test]
async fn load_fails_after_shutdown_and_shutdown_is_idempotent() {
    let harness = start_harness().await;
    harness.controller.shutdown(TEST_TIMEOUT).await;
    assert!(matches!(harness.load("").await, Err(LoadError::Stopped)));
    assert_eq!(harness.controller.shutdown(TEST_TIMEOUT).await, [""; 0]);
    harness.controller.stopped().await;
}

#[tokio::test]
async fn dropping_the_last_handle_stops_everything() {
    let Harness { controller, director, .. } = start_harness().await;
    drop(controller);
    director.wait_for("end fake.node.write").await;
    director.wait_for("end fake.node.discovery").await;
}

#[tokio::test]
async fn removed_components_stop_from_sources_to_sinks() {
    let harness = start_harness().await;
    harness.reload("fake.node \"discovery\" { }").await.unwrap();
    harness.director.wait_for("end fake.node.write").await;
    assert_in_order(
        &harness.director.events(),
        &[
            "stop fake.node.scrape Removed",
            "end fake.node.scrape",
            "end fake.node.relabel",
            "stop fake.node.write Removed",
            "end fake.node.write",
        ],
    );
    assert!(!harness.director.events().iter().any(|line| line.contains("fake.node.discovery")));
}

#[tokio::test]
async fn a_removed_source_ends_before_a_new_component_starts() {
    let harness = Harness::running("fake.node \"old\" { }").await;
    harness.director.wait_for("run fake.node.old").await;
    harness.reload("fake.node \"new\" { }").await.unwrap();
    harness.director.wait_for("run fake.node.new").await;
    assert_in_order(
        &harness.director.events(),
        &["build fake.node.new", "end fake.node.old", "run fake.node.new"],
    );
}

#[tokio::test(start_paused = true)]
async fn released_resources_unblock_new_components() {
    let harness = Harness::running("fake.node \"old\" { lets_go = true }").await;
    harness.director.wait_for("run fake.node.old").await;
    harness.director.hold("fake.node.old");
    let started_at = tokio::time::Instant::now();
    harness.load("fake.node \"new\" { }").await.unwrap();
    assert!(started_at.elapsed() < Duration::from_secs(1), "{:?}", started_at.elapsed());
    harness.director.wait_for("run fake.node.new").await;
    assert!(harness.director.events_of(&["end"]).is_empty());
    harness.director.release("fake.node.old");
    harness.director.wait_for("end fake.node.old").await;
}

#[tokio::test]
async fn removed_sink_stops_after_its_senders_are_updated() {
    let config = |sink: &str| {
        format!(
            "fake.node \"{sink}\" {{ }}\n fake.node \"scrape\" {{ forward_to = [fake.node.{sink}.receiver] }}"
        )
    };
    let harness = Harness::running(&config("old")).await;
    harness.director.wait_for("run fake.node.scrape").await;
    harness.director.hold("fake.node.old");
    harness.reload(&config("new")).await.unwrap();
    harness.director.wait_for("stop fake.node.old Removed").await;
    harness.director.wait_for("update fake.node.scrape null 0").await;
    assert_in_order(
        &harness.director.events(),
        &["build fake.node.new", "run fake.node.new", "update fake.node.scrape null 0"],
    );
    // The load did not wait for the removed component.
    harness.director.release("fake.node.old");
    harness.director.wait_for("end fake.node.old").await;
}

#[tokio::test(start_paused = true)]
async fn removed_sink_accepts_data_until_senders_switch() {
    let config = |sink: &str| {
        format!(
            "fake.node \"{sink}\" {{ }}\n fake.node \"scrape\" {{ forward_to = [fake.node.{sink}.receiver] }}"
        )
    };
    let harness = Harness::running(&format!("{}\n fake.node \"stubborn\" {{ }}", config("old"))).await;
    harness.director.wait_for("run fake.node.scrape").await;
    // Another removed component delays the new ones, so `scrape` still sends to the old sink.
    harness.director.hold("fake.node.stubborn");
    harness.reload(&config("new")).await.unwrap();
    harness.director.wait_for("stop fake.node.old Removed").await;
    assert_in_order(
        &harness.director.events(),
        &[
            "stop fake.node.stubborn Removed",
            "run fake.node.new",
            "update fake.node.scrape null 0",
            "stop fake.node.old Removed",
        ],
    );
}

#[tokio::test(start_paused = true)]
async fn stuck_removed_component_is_aborted_at_its_deadline() {
    let harness = Harness::with(|options| options.removal_deadline = Duration::from_secs(60));
    harness.load("fake.node \"a\" { }").await.unwrap();
    harness.director.wait_for("run fake.node.a").await;
    harness.director.hold("fake.node.a");
    let started_at = tokio::time::Instant::now();
    harness.load("").await.unwrap();
    assert!(
        started_at.elapsed() < Duration::from_secs(10),
        "loading waited for the deadline: {:?}",
        started_at.elapsed()
    );
    tokio::time::sleep(Duration::from_secs(61)).await;
    harness.director.release("fake.node.a");
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(harness.director.events_of(&["end"]).is_empty(), "the component kept running after its deadline");
}

#[tokio::test(start_paused = true)]
async fn shutdown_aborts_stuck_removed_components() {
    let harness = Harness::running("fake.node \"a\" { }").await;
    harness.director.wait_for("run fake.node.a").await;
    harness.director.hold("fake.node.a");
    harness.load("").await.unwrap();
    assert_eq!(harness.controller.shutdown(Duration::from_secs(3)).await, [""; 0]);
    harness.director.release("fake.node.a");
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(harness.director.events_of(&["end"]).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn hanging_evaluation_does_not_block_shutdown() {
    let config = "fake.node \"a\" { late = true }\n fake.node \"b\" {\n build_error = fake.node.a.out\n build_blocks = fake.node.a.out == \"\"\n}";
    let harness = Harness::running(config).await;
    harness.director.wait_for("run fake.node.a").await;
    harness.director.send_command("fake.node.a", FakeCommand::Export("".to_value()));
    harness.director.wait_for("building fake.node.b").await;
    let controller = harness.controller.clone();
    let shutdown = tokio::spawn(async move { controller.shutdown(Duration::from_secs(10)).await });
    shutdown.await.unwrap();
    harness.director.wait_for("stop fake.node.a Exit").await;
    harness.director.unblock_builds();
}

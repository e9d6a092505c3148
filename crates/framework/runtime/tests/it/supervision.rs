//! A component that fails is unhealthy, rejects input, and is restarted with backoff.

use std::sync::Arc;
use std::time::Duration;

use component::{Fanout, MetricsReceiver, Services, Setup};
use model::flow::{Consume as _, Downstream as _, Room};
use model::{Batch, LayoutBuilder};
use syntax::{FromValue as _, ToValue as _};
use tokio::time::{Instant, sleep};

use crate::support::{Cue, World};

const A: &str = "fake.node.a";
const CONFIG: &str = r#"
    fake.node "a" { serve = true }
    fake.node "sender" { forward_to = [fake.node.a.receiver] }"#;
const RESTARTS: &str = "collector_component_restarts_total";

fn batch() -> Batch {
    let mut layout = LayoutBuilder::default();
    layout.push([("__name__", "up")].into_iter()).unwrap();
    Batch::new(1, Arc::new(layout.finish()), 1, vec![1.0])
}

/// A running world, and the receiver of `a` as a sender holds it.
async fn running(config: &str) -> (World, MetricsReceiver) {
    let world = World::running(config).await;
    world.stage.see("run fake.node.a").await;
    world.stage.see("run fake.node.sender").await;
    let exports = world.controller.exports(A).unwrap().to_object().unwrap();
    let receiver = MetricsReceiver::from_value(exports.get("receiver").unwrap()).unwrap();
    world.stage.forget();
    (world, receiver)
}

/// Checks that `a` has failed for `reason`, and that the same receiver works again after its restart.
async fn assert_fails_and_recovers(world: &World, receiver: &MetricsReceiver, reason: &str) {
    assert_eq!(world.health_becomes(A, "unhealthy").await, format!("component failed: {reason}"));
    assert_eq!(world.controller.unhealthy(), [A]);
    world.stage.clear_faults();
    assert_eq!(receiver.room(()), Room::Blocked);
    receiver.consume(batch());
    assert_eq!((world.stage.only(&["consume"]).len(), world.metric(RESTARTS)), (0, 0.0));

    world.stage.see("run fake.node.a").await;
    assert_eq!(receiver.room(()), Room::Free);
    receiver.consume(batch());
    assert_eq!((world.stage.only(&["consume"]).len(), world.metric(RESTARTS)), (1, 1.0));
    assert!(world.controller.unhealthy().is_empty());
    assert!(world.stage.script().iter().all(|line| !line.contains("sender")), "the sender is not disturbed");
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_the_run_loop_restarts_the_component() {
    let (world, receiver) = running(CONFIG).await;
    world.stage.cue(A, Cue::Panic("ouch"));
    assert_fails_and_recovers(&world, &receiver, "panicked: ouch").await;
}

#[tokio::test(start_paused = true)]
async fn an_error_of_the_run_loop_restarts_the_component() {
    let (world, receiver) = running(CONFIG).await;
    world.stage.cue(A, Cue::Return(Err("broken pipe")));
    assert_fails_and_recovers(&world, &receiver, "broken pipe").await;
}

#[tokio::test(start_paused = true)]
async fn panic_in_spawned_task_restarts_the_component() {
    let (world, receiver) = running(CONFIG).await;
    world.stage.cue(A, Cue::PanicInTask("ouch"));
    assert_fails_and_recovers(&world, &receiver, "panicked: ouch").await;
    assert_eq!(world.stage.only(&["stop", "end"]), ["stop fake.node.a Restart", "end fake.node.a"]);
}

#[tokio::test(start_paused = true)]
async fn panic_in_update_fails_the_reload_and_restarts() {
    let (world, receiver) = running(CONFIG).await;
    world.stage.inject("update fake.node.a");
    let error = world.load(&CONFIG.replace("serve = true", "count = 1")).await.unwrap_err();
    assert!(error.to_string().ends_with("component failed: panicked: fault in update"), "{error}");
    assert_fails_and_recovers(&world, &receiver, "panicked: fault in update").await;
}

#[tokio::test(start_paused = true)]
async fn panic_in_consume_fails_the_receiver_and_the_send() {
    let (world, receiver) = running(CONFIG).await;
    world.stage.inject("consume fake.node.a");
    let setup = Setup::detached("caller", world.storage.path(), Services::default());
    let fanout = Fanout::new(vec![receiver.clone()], &setup).unwrap();
    assert_eq!(fanout.send(batch()), Err(Room::Blocked));
    let metrics = setup.metrics().text();
    assert!(metrics.contains("collector_refused_samples_total{receiver=\"fake.node.a\"} 1\n"), "{metrics}");
    assert_fails_and_recovers(&world, &receiver, "panicked: fault in consume").await;
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_a_capacity_check_fails_the_receiver() {
    let (world, receiver) = running(CONFIG).await;
    world.stage.inject("queues fake.node.a");
    assert_eq!(receiver.room(()), Room::Blocked);
    assert_fails_and_recovers(&world, &receiver, "panicked: fault in queues").await;
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_an_http_handler_responds_with_503() {
    let (world, receiver) = running(CONFIG).await;
    world.stage.inject("serve fake.node.a");
    let (handler, _) = world.controller.http_handler(A).unwrap();
    assert_eq!(handler.call(http::Request::default()).await.status(), 503);
    assert_fails_and_recovers(&world, &receiver, "panicked: fault in serve").await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_component_that_does_not_stop_is_restarted_anyway() {
    let (world, receiver) = running(CONFIG).await;
    world.stage.hold(A);
    world.stage.cue(A, Cue::PanicInTask("ouch"));
    assert_fails_and_recovers(&world, &receiver, "panicked: ouch").await;
}

#[tokio::test(start_paused = true)]
async fn restarts_back_off_exponentially() {
    let (world, _) = running(CONFIG).await;
    let mut delays = Vec::new();
    for _ in 0..4 {
        let failed = Instant::now();
        world.stage.forget();
        world.stage.cue(A, Cue::Panic("ouch"));
        world.stage.see("run fake.node.a").await;
        delays.push(failed.elapsed().as_secs());
    }
    assert_eq!((delays, world.metric(RESTARTS)), (vec![1, 2, 4, 8], 4.0));
}

#[tokio::test(start_paused = true)]
async fn the_receiver_stays_closed_while_restarts_fail() {
    let (world, receiver) = running(CONFIG).await;
    world.stage.inject("build fake.node.a");
    world.stage.cue(A, Cue::Panic("ouch"));
    sleep(Duration::from_secs(5)).await;
    let message = "component could not be restarted: panicked: fault in build";
    assert_eq!(world.health(A), ("unhealthy", message.to_owned()));
    assert_ne!(
        receiver.room(()),
        Room::Free,
        "the receiver stays closed even though the failed build filled it"
    );
    world.stage.clear_faults();
    world.stage.see("run fake.node.a").await;
    assert_eq!((receiver.room(()), world.health(A).0), (Room::Free, "healthy"));
}

#[tokio::test(start_paused = true)]
async fn a_new_component_whose_build_panics_is_retried() {
    let world = World::running("").await;
    world.stage.inject("build fake.node.a");
    world.load(CONFIG).await.unwrap_err();
    sleep(Duration::from_secs(5)).await;
    assert_eq!(world.health(A).0, "unhealthy");
    world.stage.clear_faults();
    world.stage.see("run fake.node.sender").await;
    assert!(world.controller.unhealthy().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_restart_falls_back_to_the_last_accepted_arguments() {
    let (world, receiver) = running(CONFIG).await;
    world.load(&CONFIG.replace("serve = true", "value = 2")).await.unwrap();
    let rejected = CONFIG.replace("serve = true", "build_error = \"port in use\"");
    world.load(&rejected).await.unwrap_err();
    world.stage.cue(A, Cue::Panic("ouch"));
    world.stage.see("run fake.node.a").await;
    assert_eq!(receiver.room(()), Room::Free);
    assert_eq!(world.controller.component(A).await.unwrap().exports[0].to_string(), "out = 2\n");
    let message = "keeping the last valid arguments: building component: port in use";
    assert_eq!(world.health(A), ("unhealthy", message.to_owned()));
    world.load(&rejected).await.unwrap_err();
    world.load(CONFIG).await.unwrap();
    assert_eq!(world.health(A).0, "healthy");
}

#[tokio::test(start_paused = true)]
async fn new_exports_neither_bypass_the_backoff_nor_prevent_the_restart() {
    let config = "fake.node \"sender\" { value = 0 }\nfake.node \"a\" { count = fake.node.sender.out }";
    let (world, receiver) = running(config).await;
    let failed = Instant::now();
    world.stage.cue(A, Cue::Panic("ouch"));
    for value in [1_i64.to_value(), "not a number".to_value()] {
        sleep(Duration::from_millis(100)).await;
        world.stage.cue("fake.node.sender", Cue::Export(value));
    }
    world.stage.see("run fake.node.a").await;
    assert_eq!((failed.elapsed().as_secs(), receiver.room(())), (1, Room::Free));
    assert!(world.health(A).1.starts_with("component evaluation failed"), "{:?}", world.health(A));
}

#[tokio::test(start_paused = true)]
async fn a_reload_restarts_a_failed_component_at_once_and_only_once() {
    let (world, receiver) = running(CONFIG).await;
    world.stage.cue(A, Cue::Panic("ouch"));
    sleep(Duration::from_millis(100)).await;
    world.load(CONFIG).await.unwrap();
    assert_eq!(receiver.room(()), Room::Free);
    sleep(Duration::from_secs(100)).await;
    assert_eq!(world.stage.script(), ["build fake.node.a", "run fake.node.a"]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_component_that_is_removed_is_not_restarted() {
    let (world, _) = running(CONFIG).await;
    world.stage.cue(A, Cue::Panic("ouch"));
    sleep(Duration::from_millis(100)).await;
    world.load("").await.unwrap();
    sleep(Duration::from_secs(100)).await;
    assert_eq!(world.stage.only(&["build"]), [""; 0]);
}

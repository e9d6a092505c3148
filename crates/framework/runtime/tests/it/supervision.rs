//! A component that fails is unhealthy, rejects input, and is restarted with backoff.

use std::sync::Arc;
use std::time::Duration;

use component::{Fanout, MetricsReceiver, Services, Setup};
use model::flow::{Capacity, Consume as _, Downstream as _};
use model::{Batch, LayoutBuilder};
use syntax::{FromValue as _, ToValue as _};
use tokio::time::{Instant, sleep};

use crate::support::{FakeCommand, Harness};

const COMPONENT_ID: &str = "fake.node.a";
const CONFIG: &str = r#"
    fake.node "a" { serve = true }
    fake.node "sender" { forward_to = [fake.node.a.receiver] }"#;
const RESTARTS: &str = "collector_component_restarts_total";

fn batch() -> Batch {
    let mut layout = LayoutBuilder::default();
    layout.push([("__name__", "up")].into_iter()).unwrap();
    Batch::new(1, Arc::new(layout.finish()), 1, vec![1.0])
}

/// Starts a harness with `config`, and returns it with the exported receiver of `a`.
async fn start_harness(config: &str) -> (Harness, MetricsReceiver) {
    let harness = Harness::running(config).await;
    harness.director.wait_for("run fake.node.a").await;
    harness.director.wait_for("run fake.node.sender").await;
    let exports = harness.controller.exports(COMPONENT_ID).unwrap().to_object().unwrap();
    let receiver = MetricsReceiver::from_value(exports.get("receiver").unwrap()).unwrap();
    harness.director.clear_events();
    (harness, receiver)
}

/// Checks that `a` has failed for `reason`, and that the same receiver works again after its restart.
async fn assert_fails_and_recovers(harness: &Harness, receiver: &MetricsReceiver, reason: &str) {
    assert_eq!(
        harness.wait_for_health(COMPONENT_ID, "unhealthy").await,
        format!("component failed: {reason}")
    );
    assert_eq!(harness.controller.unhealthy(), [COMPONENT_ID]);
    harness.director.clear_faults();
    assert_eq!(receiver.capacity(()), Capacity::Blocked);
    receiver.consume(batch());
    assert_eq!((harness.director.events_of(&["consume"]).len(), harness.metric(RESTARTS)), (0, 0.0));

    harness.director.wait_for("run fake.node.a").await;
    assert_eq!(receiver.capacity(()), Capacity::Available);
    receiver.consume(batch());
    assert_eq!((harness.director.events_of(&["consume"]).len(), harness.metric(RESTARTS)), (1, 1.0));
    assert!(harness.controller.unhealthy().is_empty());
    assert!(
        harness.director.events().iter().all(|line| !line.contains("sender")),
        "the sender must not be updated or restarted"
    );
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_the_run_loop_restarts_the_component() {
    let (harness, receiver) = start_harness(CONFIG).await;
    harness.director.send_command(COMPONENT_ID, FakeCommand::Panic("ouch"));
    assert_fails_and_recovers(&harness, &receiver, "panicked: ouch").await;
}

#[tokio::test(start_paused = true)]
async fn an_error_of_the_run_loop_restarts_the_component() {
    let (harness, receiver) = start_harness(CONFIG).await;
    harness.director.send_command(COMPONENT_ID, FakeCommand::Return(Err("broken pipe")));
    assert_fails_and_recovers(&harness, &receiver, "broken pipe").await;
}

#[tokio::test(start_paused = true)]
async fn panic_in_spawned_task_restarts_the_component() {
    let (harness, receiver) = start_harness(CONFIG).await;
    harness.director.send_command(COMPONENT_ID, FakeCommand::PanicInTask("ouch"));
    assert_fails_and_recovers(&harness, &receiver, "panicked: ouch").await;
    assert_eq!(harness.director.events_of(&["stop", "end"]), ["stop fake.node.a Restart", "end fake.node.a"]);
}

#[tokio::test(start_paused = true)]
async fn panic_in_update_fails_the_reload_and_restarts() {
    let (harness, receiver) = start_harness(CONFIG).await;
    harness.director.inject_fault("update fake.node.a");
    let error = harness.load(&CONFIG.replace("serve = true", "count = 1")).await.unwrap_err();
    assert!(error.to_string().ends_with("component failed: panicked: fault in update"), "{error}");
    // The return to the previous configuration replaces the instance.
    harness.director.wait_for("run fake.node.a").await;
    assert_eq!((receiver.capacity(()), harness.health(COMPONENT_ID).0), (Capacity::Available, "healthy"));
}

#[tokio::test(start_paused = true)]
async fn panic_in_consume_fails_the_receiver_and_the_send() {
    let (harness, receiver) = start_harness(CONFIG).await;
    harness.director.inject_fault("consume fake.node.a");
    let setup = Setup::detached("caller", harness.storage.path(), Services::default());
    let fanout = Fanout::new(vec![receiver.clone()], &setup).unwrap();
    assert_eq!(fanout.send(batch()), Err(Capacity::Blocked));
    let metrics = setup.metrics().text();
    assert!(metrics.contains("collector_refused_samples_total{receiver=\"fake.node.a\"} 1\n"), "{metrics}");
    assert_fails_and_recovers(&harness, &receiver, "panicked: fault in consume").await;
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_a_capacity_check_fails_the_receiver() {
    let (harness, receiver) = start_harness(CONFIG).await;
    harness.director.inject_fault("queues fake.node.a");
    assert_eq!(receiver.capacity(()), Capacity::Blocked);
    assert_fails_and_recovers(&harness, &receiver, "panicked: fault in queues").await;
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_an_http_handler_responds_with_503() {
    let (harness, receiver) = start_harness(CONFIG).await;
    harness.director.inject_fault("serve fake.node.a");
    let (handler, _) = harness.controller.http_handler(COMPONENT_ID).unwrap();
    assert_eq!(handler.call(http::Request::default()).await.status(), 503);
    assert_fails_and_recovers(&harness, &receiver, "panicked: fault in serve").await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_component_that_does_not_stop_is_restarted_anyway() {
    let (harness, receiver) = start_harness(CONFIG).await;
    harness.director.hold(COMPONENT_ID);
    harness.director.send_command(COMPONENT_ID, FakeCommand::PanicInTask("ouch"));
    assert_fails_and_recovers(&harness, &receiver, "panicked: ouch").await;
}

#[tokio::test(start_paused = true)]
async fn restarts_back_off_exponentially() {
    let (harness, _) = start_harness(CONFIG).await;
    let mut delays = Vec::new();
    for _ in 0..4 {
        let failed_at = Instant::now();
        harness.director.clear_events();
        harness.director.send_command(COMPONENT_ID, FakeCommand::Panic("ouch"));
        harness.director.wait_for("run fake.node.a").await;
        delays.push(failed_at.elapsed().as_secs());
    }
    assert_eq!((delays, harness.metric(RESTARTS)), (vec![1, 2, 4, 8], 4.0));
}

#[tokio::test(start_paused = true)]
async fn the_receiver_stays_closed_while_restarts_fail() {
    let (harness, receiver) = start_harness(CONFIG).await;
    harness.director.inject_fault("build fake.node.a");
    harness.director.send_command(COMPONENT_ID, FakeCommand::Panic("ouch"));
    sleep(Duration::from_secs(5)).await;
    let message = "component could not be restarted: panicked: fault in build";
    assert_eq!(harness.health(COMPONENT_ID), ("unhealthy", message.to_owned()));
    assert_ne!(
        receiver.capacity(()),
        Capacity::Available,
        "the receiver stays closed even though the failed build filled it"
    );
    harness.director.clear_faults();
    harness.director.wait_for("run fake.node.a").await;
    assert_eq!((receiver.capacity(()), harness.health(COMPONENT_ID).0), (Capacity::Available, "healthy"));
}

#[tokio::test(start_paused = true)]
async fn a_new_component_whose_build_panics_is_retried() {
    let config =
        CONFIG.replace("serve = true", "value = fake.node.late.out") + "\nfake.node \"late\" { late = true }";
    let harness = Harness::running(&config).await;
    harness.director.inject_fault("build fake.node.a");
    harness.director.send_command("fake.node.late", FakeCommand::Export(1_i64.to_value()));
    sleep(Duration::from_secs(5)).await;
    assert_eq!(harness.health(COMPONENT_ID).0, "unhealthy");
    harness.director.clear_faults();
    harness.director.wait_for("run fake.node.sender").await;
    assert!(harness.controller.unhealthy().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_restart_falls_back_to_the_last_accepted_arguments() {
    let config = |value: i64| {
        CONFIG.replace("serve = true", &format!("value = {value}\nbuild_error = fake.node.error.out"))
            + "\nfake.node \"error\" { value = \"\" }"
    };
    let (harness, receiver) = start_harness(&config(1)).await;
    harness.load(&config(2)).await.unwrap();
    harness.director.send_command("fake.node.error", FakeCommand::Export("port in use".to_value()));
    harness.director.wait_for("reject fake.node.a").await;
    harness.director.send_command(COMPONENT_ID, FakeCommand::Panic("ouch"));
    harness.director.wait_for("run fake.node.a").await;
    assert_eq!(receiver.capacity(()), Capacity::Available);
    assert_eq!(harness.controller.component(COMPONENT_ID).await.unwrap().exports[0].to_string(), "out = 2\n");
    let message = "keeping the last valid arguments: building component: port in use";
    assert_eq!(harness.health(COMPONENT_ID), ("unhealthy", message.to_owned()));
    assert!(harness.load(&config(2)).await.unwrap().warnings.to_string().contains("port in use"));
    harness.load(CONFIG).await.unwrap();
    assert_eq!(harness.health(COMPONENT_ID).0, "healthy");
}

#[tokio::test(start_paused = true)]
async fn new_exports_neither_bypass_the_backoff_nor_prevent_the_restart() {
    let config = "fake.node \"sender\" { value = 0 }\nfake.node \"a\" { count = fake.node.sender.out }";
    let (harness, receiver) = start_harness(config).await;
    let failed_at = Instant::now();
    harness.director.send_command(COMPONENT_ID, FakeCommand::Panic("ouch"));
    for value in [1_i64.to_value(), "not a number".to_value()] {
        sleep(Duration::from_millis(100)).await;
        harness.director.send_command("fake.node.sender", FakeCommand::Export(value));
    }
    harness.director.wait_for("run fake.node.a").await;
    assert_eq!((failed_at.elapsed().as_secs(), receiver.capacity(())), (1, Capacity::Available));
    assert!(
        harness.health(COMPONENT_ID).1.starts_with("component evaluation failed"),
        "{:?}",
        harness.health(COMPONENT_ID)
    );
}

#[tokio::test(start_paused = true)]
async fn reload_restarts_failed_component_immediately_and_once() {
    let (harness, receiver) = start_harness(CONFIG).await;
    harness.director.send_command(COMPONENT_ID, FakeCommand::Panic("ouch"));
    sleep(Duration::from_millis(100)).await;
    harness.load(CONFIG).await.unwrap();
    assert_eq!(receiver.capacity(()), Capacity::Available);
    sleep(Duration::from_secs(100)).await;
    assert_eq!(harness.director.events(), ["build fake.node.a", "run fake.node.a"]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_component_that_is_removed_is_not_restarted() {
    let (harness, _) = start_harness(CONFIG).await;
    harness.director.send_command(COMPONENT_ID, FakeCommand::Panic("ouch"));
    sleep(Duration::from_millis(100)).await;
    harness.load("").await.unwrap();
    sleep(Duration::from_secs(100)).await;
    assert_eq!(harness.director.events_of(&["build"]), [""; 0]);
}

/// An exporter keeps its backlog until it is notified.
#[tokio::test(start_paused = true)]
async fn restarted_component_is_wired_while_another_is_busy() {
    let config =
        format!("{CONFIG}\nfake.node \"source\" {{}}\nfake.node \"busy\" {{ value = fake.node.source.out }}");
    let (harness, _) = start_harness(&config).await;
    harness.director.inject_fault("block fake.node.busy");
    harness.director.hold("fake.node.busy");
    harness.director.send_command("fake.node.source", FakeCommand::Export(1_i64.to_value()));

    harness.director.send_command(COMPONENT_ID, FakeCommand::Panic("ouch"));
    harness.director.wait_for("run fake.node.a").await;
    harness.director.inject_fault("record-wiring fake.node.a");
    harness.director.wait_for("wired fake.node.a").await;
    assert!(harness.director.events_of(&["update"]).is_empty());
}

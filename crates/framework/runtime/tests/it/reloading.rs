//! Tests reloads from one configuration to another.

use std::time::Duration;

use runtime::{LoadError, Source};
use syntax::{Diagnostic, Diagnostics, Sources, Span, ToValue as _};

use crate::support::{FakeCommand, Harness};

const CHAIN: &str = r#"
    fake.node "a" { value = 1 }
    fake.node "b" { value = fake.node.a.out }"#;

#[tokio::test]
async fn equal_arguments_with_changed_text_cause_no_update() {
    let harness = Harness::running(CHAIN).await;
    harness.director.wait_for("run fake.node.b").await;
    harness
        .reload(
            "fake.node \"b\" { value = 0 + fake.node.a.out } // moved\n fake.node \"a\" { value = 2 - 1 }",
        )
        .await
        .unwrap();
    assert_eq!(harness.director.events(), [""; 0]);
}

#[tokio::test]
async fn changed_component_and_dependents_update_in_place() {
    let harness = Harness::running(CHAIN).await;
    harness.director.wait_for("run fake.node.b").await;
    harness.reload(&CHAIN.replace('1', "2")).await.unwrap();
    harness.director.wait_for("update fake.node.b 2 0").await;
    assert_eq!(harness.director.events(), ["update fake.node.a 2 0", "update fake.node.b 2 0"]);
}

#[tokio::test]
async fn new_component_starts_without_affecting_others() {
    let harness = Harness::running(CHAIN).await;
    harness.director.wait_for("run fake.node.b").await;
    harness.reload(&format!("{CHAIN}\n fake.node \"c\" {{ value = fake.node.b.out }}")).await.unwrap();
    harness.director.wait_for("run fake.node.c").await;
    assert_eq!(harness.director.events(), ["build fake.node.c", "run fake.node.c"]);
    assert_eq!(
        harness.controller.component("fake.node.c").await.unwrap().exports[0].to_string(),
        "out = 1\n"
    );
}

#[tokio::test]
async fn removed_component_is_stopped_and_unlisted() {
    let harness = Harness::running(CHAIN).await;
    harness.director.wait_for("run fake.node.b").await;
    harness.reload("fake.node \"a\" { value = 1 }").await.unwrap();
    harness.director.wait_for("end fake.node.b").await;
    assert_eq!(harness.director.events(), ["stop fake.node.b Removed", "end fake.node.b"]);
    assert_eq!(harness.controller.components().len(), 1);
    assert!(harness.controller.component("fake.node.b").await.is_none());
    assert_eq!(harness.controller.components()[0].referenced_by, [""; 0]);
}

#[tokio::test]
async fn structural_error_keeps_the_old_graph() {
    let harness = Harness::running(CHAIN).await;
    harness.director.wait_for("run fake.node.b").await;
    let hash = harness.controller.config_hash();
    let error = harness
        .reload("fake.node \"a\" { value = 5 }\n fake.node \"b\" { value = 6 }\n nonsense { }")
        .await
        .unwrap_err();
    assert!(matches!(error, LoadError::Rejected(_)));
    assert_eq!(harness.controller.config_hash(), hash);
    // The next evaluation uses the old block of `b`, not `value = 6`.
    harness.director.send_command("fake.node.a", FakeCommand::Export(7_i64.to_value()));
    harness.director.wait_for("update fake.node.b 7 0").await;
    assert_eq!(harness.director.events(), ["update fake.node.b 7 0"]);
}

#[tokio::test]
async fn invalid_value_keeps_the_old_graph() {
    let harness = Harness::running(CHAIN).await;
    harness.director.wait_for("run fake.node.b").await;
    let hash = harness.controller.config_hash();
    let error = harness
        .reload("fake.node \"a\" { value = 2 }\n fake.node \"b\" { count = \"many\" }")
        .await
        .unwrap_err();
    assert!(matches!(error, LoadError::Rejected(_)), "{error}");
    assert_eq!(harness.controller.config_hash(), hash);
    assert_eq!(harness.director.events(), [""; 0]);
    assert!(harness.controller.unhealthy().is_empty());
}

#[tokio::test]
async fn evaluation_error_affects_only_that_component() {
    let harness = Harness::running(CHAIN).await;
    harness.director.wait_for("run fake.node.b").await;
    let config = "fake.node \"a\" { value = 1 }\n fake.node \"b\" { count = fake.node.a.out }";
    harness.load(config).await.unwrap();
    harness.director.send_command("fake.node.a", FakeCommand::Export("many".to_value()));
    harness.wait_for_health("fake.node.b", "unhealthy").await;

    let report = harness.reload(&format!("{config}\n fake.node \"c\" {{ }}")).await.unwrap();
    assert!(report.warnings.to_string().starts_with("test.alloy:2:"), "{}", report.warnings);
    harness.director.wait_for("run fake.node.c").await;
    assert_eq!(harness.director.events_of(&["update", "stop"]), [""; 0]);
    let (state, message) = harness.health("fake.node.b");
    assert_eq!(state, "unhealthy");
    assert!(message.starts_with("component evaluation failed: test.alloy:2:26: "), "{message}");
    assert_eq!(harness.controller.unhealthy(), ["fake.node.b"]);
    let detail = harness.controller.component("fake.node.b").await.unwrap();
    assert_eq!(detail.arguments[0].to_string(), "count = 1\n");

    harness.reload("fake.node \"a\" { value = 1 }\n fake.node \"b\" { count = 1 }").await.unwrap();
    assert_eq!(harness.health("fake.node.b").0, "healthy");
    assert!(harness.director.events_of(&["update"]).is_empty());
}

#[tokio::test]
async fn component_that_cannot_be_built_rejects_the_reload() {
    let harness = Harness::running(CHAIN).await;
    harness.director.wait_for("run fake.node.b").await;
    let config = |error: &str| {
        format!(
            r#"
            fake.node "new" {{ build_error = "{error}" }}
            fake.node "a" {{ value = 1 }}
            fake.node "b" {{ value = fake.node.new.out }}
            fake.node "c" {{ inputs = [fake.node.new.out] }}"#
        )
    };
    let error = harness.reload(&config("not today")).await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "test.alloy:2:13: Failed to build component: building component: not today"
    );
    assert_eq!(harness.director.events(), [""; 0]);
    assert_eq!((harness.controller.components().len(), harness.controller.unhealthy()), (2, Vec::new()));

    harness.reload(&config("")).await.unwrap();
    harness.director.wait_for("update fake.node.b null 0").await;
    harness.director.wait_for("run fake.node.c").await;
    assert_eq!(harness.director.events_of(&["build"]), ["build fake.node.new", "build fake.node.c"]);
}

#[tokio::test]
async fn reload_rebuilds_an_exited_component() {
    let harness = Harness::running(CHAIN).await;
    harness.director.wait_for("run fake.node.a").await;
    harness.director.send_command("fake.node.a", FakeCommand::Return(Ok(())));
    harness.wait_for_health("fake.node.a", "exited").await;
    harness.reload(CHAIN).await.unwrap();
    harness.director.wait_for("run fake.node.a").await;
    assert_eq!(harness.director.events(), ["build fake.node.a", "run fake.node.a"]);
    assert_eq!(harness.health("fake.node.a").0, "healthy");
}

#[tokio::test]
async fn exports_from_a_replaced_instance_are_ignored() {
    let harness = Harness::running(CHAIN).await;
    harness.director.wait_for("run fake.node.a").await;
    harness.director.hold("fake.node.a");
    harness.director.send_command("fake.node.a", FakeCommand::ExportAfterExit(99_i64.to_value()));
    harness.wait_for_health("fake.node.a", "exited").await;
    harness.reload(CHAIN).await.unwrap();
    harness.director.wait_for("run fake.node.a").await;
    harness.director.release("fake.node.a");
    harness.director.wait_for("late-export fake.node.a").await;
    let exports = harness.controller.component("fake.node.a").await.unwrap().exports;
    assert_eq!(exports[0].to_string(), "out = 1\n");
}

#[tokio::test]
async fn readded_component_starts_with_fresh_state() {
    let harness = Harness::running(CHAIN).await;
    harness.director.wait_for("run fake.node.b").await;
    harness.director.send_command("fake.node.a", FakeCommand::Export(5_i64.to_value()));
    harness.director.wait_for("update fake.node.b 5 0").await;
    harness.reload("").await.unwrap();
    harness.reload(CHAIN).await.unwrap();
    harness.director.wait_for("run fake.node.b").await;
    let exports = harness.controller.component("fake.node.b").await.unwrap().exports;
    assert_eq!(exports[0].to_string(), "out = 1\n");
}

#[tokio::test(start_paused = true)]
async fn instances_with_the_same_id_never_run_concurrently() {
    let harness = Harness::running("fake.node \"a\" { }").await;
    harness.director.wait_for("run fake.node.a").await;
    harness.director.hold("fake.node.a");
    harness.reload("").await.unwrap();
    // The old instance does not finish, so it is aborted for its successor.
    harness.reload("fake.node \"a\" { }").await.unwrap();
    harness.director.wait_for("run fake.node.a").await;
    harness.director.release("fake.node.a");
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(harness.director.events(), ["build fake.node.a", "run fake.node.a"]);
}

#[tokio::test]
async fn reload_uses_the_last_source_even_if_it_failed() {
    let harness = Harness::running(CHAIN).await;
    harness.load("fake.node \"other\" { }").await.unwrap();
    harness.controller.reload().await.unwrap();
    assert_eq!(harness.controller.components().len(), 1);
    harness.load("nonsense { }").await.unwrap_err();
    assert!(harness.controller.reload().await.unwrap_err().to_string().contains("nonsense"));
}

#[tokio::test]
async fn every_load_updates_the_status() {
    let harness = Harness::new();
    let mut loads = harness.controller.loads();
    assert_eq!(loads.borrow_and_update().attempts, 0);
    harness.load("").await.unwrap();
    let first = loads.borrow_and_update().clone();
    assert_eq!((first.attempts, first.error.as_deref()), (1, None));
    assert_eq!(first.running_hash, first.attempted_hash);
    harness.load("nonsense { }").await.unwrap_err();
    let second = loads.borrow_and_update().clone();
    assert_eq!(second.attempts, 2);
    assert_eq!(second.running_hash, first.running_hash);
    assert_ne!(second.attempted_hash, first.attempted_hash);
    assert!(second.error.unwrap().contains("nonsense"));
}

#[tokio::test]
async fn deleted_file_is_reported_and_the_old_graph_stays() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("c.alloy");
    std::fs::write(&path, CHAIN).unwrap();
    let harness = Harness::new();
    harness.controller.load(Source::read(&path).unwrap()).await.unwrap();
    std::fs::remove_file(&path).unwrap();
    let error = harness.controller.reload().await.unwrap_err();
    assert!(matches!(error, LoadError::Source(_)));
    assert!(harness.controller.loads().borrow().error.as_ref().unwrap().contains("c.alloy"));
    assert_eq!(harness.controller.components().len(), 2);
    std::fs::write(&path, "").unwrap();
    harness.controller.reload().await.unwrap();
    assert!(harness.controller.components().is_empty());
}

#[tokio::test]
async fn renamed_component_takes_over_its_port() {
    // A socket that does not listen keeps other tests from getting the port, but lets a component bind it.
    let reservation = tokio::net::TcpSocket::new_v4().unwrap();
    reservation.set_reuseaddr(true).unwrap();
    reservation.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let port = reservation.local_addr().unwrap().port();

    let harness = Harness::running(&format!("fake.node \"a\" {{ port = {port} }}")).await;
    harness.director.wait_for("run fake.node.a").await;
    harness.reload(&format!("fake.node \"b\" {{ port = {port} }}")).await.unwrap();
    harness.director.wait_for("run fake.node.b").await;
}

#[tokio::test]
async fn review_extends_the_findings_of_every_load() {
    fn quote_sources(mut diagnostics: Diagnostics, sources: &Sources) -> Diagnostics {
        for (name, text) in sources.iter() {
            diagnostics.push(Diagnostic::warning(&name.into(), Span::default(), text));
        }
        diagnostics
    }

    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("config.alloy");
    std::fs::write(&path, CHAIN).unwrap();

    let harness = Harness::new();
    let controller = harness.controller.clone().with_review(quote_sources);
    let loaded = controller.load(Source::read(&path).unwrap()).await.unwrap();
    assert!(loaded.warnings.to_string().contains("value = 1"));

    std::fs::write(&path, CHAIN.replace('1', "2")).unwrap();
    let reloaded = controller.reload().await.unwrap();
    assert!(reloaded.warnings.to_string().contains("value = 2"));

    std::fs::write(&path, "fake.typo \"a\" { }").unwrap();
    let Err(LoadError::Rejected(findings)) = controller.reload().await else { panic!("not rejected") };
    assert_eq!(findings.diagnostics.len(), 2);
}

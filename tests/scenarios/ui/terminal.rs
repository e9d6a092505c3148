//! `collector status` and `collector tap` against a running collector.

use std::process::{Output, Stdio};

use harness::{Collector, TIMEOUT, output_of, wait_until};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

const FILTER: &str = "prometheus.relabel.filter";

/// Scrapes far more samples than a tap shows, and drops `up`.
const PIPELINE: &str = r#"
prometheus.exporter.self "own" { }

prometheus.scrape "own" {
	targets         = prometheus.exporter.self.own.targets
	forward_to      = [prometheus.relabel.filter.receiver]
	scrape_interval = "500ms"
	scrape_timeout  = "500ms"
}

prometheus.relabel "filter" {
	forward_to = [prometheus.relabel.out.receiver]

	rule {
		source_labels = ["__name__"]
		regex         = "up"
		action        = "drop"
	}
}

prometheus.relabel "out" {
	forward_to = []
}
"#;

const DOWN_TARGET: &str = r#"
prometheus.scrape "dead" {
	targets         = [{"__address__" = "127.0.0.1:1"}]
	job_name        = "shop"
	forward_to      = []
	scrape_interval = "200ms"
	scrape_timeout  = "200ms"
}
"#;

fn command(server: &str, arguments: &[&str]) -> Command {
    let mut command = Collector::command();
    command.args(arguments).args(["--server", server]);
    command
}

/// Returns the exit code, standard output and standard error.
async fn run(server: &str, arguments: &[&str]) -> (i32, String, String) {
    let Output { status, stdout, stderr } = output_of(&mut command(server, arguments)).await;

    (status.code().unwrap(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn status_succeeds_without_problems() {
    let running = Collector::with("prometheus.exporter.self \"own\" { }\n").start().await;

    let (code, text, errors) = run(&running.address(), &["status"]).await;

    assert_eq!(code, 0, "{text}{errors}");
    assert!(!text.contains("Problems:"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn status_fails_and_names_the_target_that_is_down() {
    let running = Collector::with(DOWN_TARGET).start().await;
    let server = &running.address();

    wait_until("the status names the target", TIMEOUT, || async {
        let (code, text, _) = run(server, &["status"]).await;
        code == 1 && text.contains("127.0.0.1:1 is down")
    })
    .await;

    let (code, json, _) = run(server, &["status", "-o", "json"]).await;
    assert_eq!(code, 1);
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap()["state"], "failing");

    let (_, table, _) = run(server, &["cluster", "targets"]).await;
    assert!(table.contains("}  shop  "), "{table}");
}

#[tokio::test(flavor = "multi_thread")]
async fn tap_prints_selected_items_and_reports_skipped_ones() {
    let running = Collector::with(PIPELINE).start().await;
    let server = &running.address();

    let (code, text, errors) =
        run(server, &["tap", FILTER, "--show=dropped", "--filter=up", "-n", "2"]).await;
    assert_eq!((code, text.lines().count()), (0, 2), "{text}{errors}");
    assert!(text.lines().all(|line| line.starts_with("dropped") && line.contains(" up{")), "{text}");

    let (code, json, errors) = run(server, &["tap", FILTER, "--limit=70", "-o", "json"]).await;
    assert!(code == 0 && errors.contains("Skipped so far"), "{errors}");
    assert!(json.lines().all(|line| serde_json::from_str::<Value>(line).unwrap()["what"].is_string()));

    let (code, text, errors) = run(server, &["tap", FILTER, "--filter=absent-text", "--duration=1s"]).await;
    assert!(code == 0 && text.is_empty() && errors.contains("No item was seen"), "{text}{errors}");

    let (code, _, errors) = run(server, &["tap", "prometheus.relabel.filtr"]).await;
    assert!(code == 1 && errors.contains(&format!("did you mean {FILTER}?")), "{errors}");
}

#[tokio::test(flavor = "multi_thread")]
async fn tap_ends_quietly_when_its_output_is_closed() {
    let running = Collector::with(PIPELINE).start().await;
    let mut tap = command(&running.address(), &["tap", FILTER]);
    let mut tap = tap.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();

    let mut lines = BufReader::new(tap.stdout.take().unwrap()).lines();
    tokio::time::timeout(TIMEOUT, lines.next_line()).await.unwrap().unwrap().unwrap();
    drop(lines);

    let output = tokio::time::timeout(TIMEOUT, tap.wait_with_output()).await.unwrap().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(141), "{errors}");
    assert!(!errors.contains("Error") && !errors.contains("panicked"), "{errors}");
}

#[tokio::test(flavor = "multi_thread")]
async fn tap_explains_how_to_enable_live_debugging() {
    let config = format!("{PIPELINE}livedebugging {{\n\tenabled = false\n}}\n");
    let running = Collector::with(&config).start().await;

    let (code, _, errors) = run(&running.address(), &["tap", FILTER]).await;

    assert!(code == 1 && errors.contains("livedebugging {\n  enabled = true\n}"), "{errors}");
}

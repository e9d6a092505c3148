//! What the program reports about a configuration: in its log, and to an editor.

use std::process::Stdio;

use harness::{Collector, TIMEOUT, wait_until};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;

/// Starts a collector with JSON logging and these components.
fn start(components: &str) -> Collector {
    Collector::with(&format!("logging {{ format = \"json\" }}\n{components}")).spawn()
}

/// Returns the complete lines of the log, which must all be JSON.
fn records(collector: &Collector) -> Vec<Value> {
    let log = collector.log();
    let lines = log.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    lines.map(|line| serde_json::from_str(line).unwrap_or_else(|_| panic!("not a record: {line}"))).collect()
}

fn has_record(collector: &Collector, message: &str, text: &str) -> bool {
    records(collector).iter().any(|record| record["msg"] == message && record.to_string().contains(text))
}

#[tokio::test]
async fn writer_that_never_starts_and_lints_are_logged_as_records() {
    let components = r#"
prometheus.remote_write "w" {
	external_labels = { region = "${REGION}" }
	endpoint { url = sys.env("SCENARIO_NEVER_SET") }
}
"#;
    let collector = start(components);

    wait_until("the causes are logged", TIMEOUT, async || {
        has_record(&collector, "component is not running", "prometheus.remote_write.w")
            && has_record(&collector, "configuration warning", "SCENARIO_NEVER_SET is not set")
            && has_record(&collector, "configuration warning", "variables in strings are not expanded")
    })
    .await;
}

#[tokio::test]
async fn lints_are_logged_when_the_file_changes() {
    let components = r#"
discovery.relabel "r" {
	targets = [{ __address__ = "db:9187", region = "${FIRST}" }]
}
"#;
    let collector = start(components);
    let has_warning_about = |variable| has_record(&collector, "configuration warning", variable);
    wait_until("the lint is logged at startup", TIMEOUT, async || has_warning_about("FIRST")).await;

    let path = collector.config_file();
    let changed = std::fs::read_to_string(&path).unwrap().replace("FIRST", "SECOND");
    std::fs::write(&path, changed).unwrap();

    wait_until("the lint is logged on reload", TIMEOUT, async || has_warning_about("SECOND")).await;
}

#[tokio::test]
async fn failure_to_build_a_component_is_logged_as_a_record() {
    let collector = start(r#"local.file "f" { filename = "missing" }"#);

    wait_until("the collector exits", TIMEOUT, async || collector.exit_status().is_some()).await;
    assert_eq!(collector.exit_status().unwrap().code(), Some(1));
    assert!(has_record(&collector, "configuration error", "config.alloy:2:1"));
}

#[tokio::test]
async fn lsp_serves_standard_input_and_warns_about_a_misspelled_variable() {
    let mut command = Collector::command();
    command.args(["lsp", "--stdio"]).env("COLLECTOR_STABILITY_LEVL", "experimental");
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();

    let document = json!({ "uri": "untitled:a", "languageId": "alloy", "version": 1, "text": "prom" });
    let completion = json!({ "textDocument": document, "position": { "line": 0, "character": 4 } });
    let mut input = child.stdin.take().unwrap();
    for message in [
        json!({ "id": 1, "method": "initialize", "params": {} }),
        json!({ "method": "textDocument/didOpen", "params": { "textDocument": document } }),
        json!({ "id": 2, "method": "textDocument/completion", "params": completion }),
        json!({ "id": 3, "method": "shutdown" }),
        json!({ "method": "exit" }),
    ] {
        let content = message.to_string();
        input
            .write_all(format!("Content-Length: {}\r\n\r\n{content}", content.len()).as_bytes())
            .await
            .unwrap();
    }

    let output = tokio::time::timeout(TIMEOUT, child.wait_with_output()).await.unwrap().unwrap();
    assert!(output.status.success());
    assert!(String::from_utf8_lossy(&output.stdout).contains(r#""label":"prometheus.scrape""#));
    assert!(String::from_utf8_lossy(&output.stderr).contains("did you mean COLLECTOR_STABILITY_LEVEL?"));
}

//! What the program reports about a configuration: in its log, and to an editor.

use std::process::Stdio;

use process_kit::process::Process;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::support::{TIMEOUT, collector, wait_until};

/// Starts a collector with JSON logging and these components.
fn start(directory: &std::path::Path, components: &str) -> Process {
    let config = format!("logging {{ format = \"json\" }}\n{components}");
    std::fs::write(directory.join("config.alloy"), config).unwrap();

    let mut command = Command::new(collector());
    command.args(["run", "--server.http.listen-addr=127.0.0.1:0", "config.alloy"]).current_dir(directory);
    Process::spawn("collector", command, &directory.join("log")).unwrap()
}

/// Returns the complete lines of the log, which must all be JSON.
fn records(process: &Process) -> Vec<Value> {
    let log = std::fs::read_to_string(process.log()).unwrap();
    let lines = log.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    lines.map(|line| serde_json::from_str(line).unwrap_or_else(|_| panic!("not a record: {line}"))).collect()
}

fn has_record(process: &Process, message: &str, text: &str) -> bool {
    records(process).iter().any(|record| record["msg"] == message && record.to_string().contains(text))
}

#[tokio::test]
async fn writer_that_never_starts_and_lints_are_logged_as_records() {
    let directory = tempfile::tempdir().unwrap();
    let components = r#"
prometheus.remote_write "w" {
	external_labels = { region = "${REGION}" }
	endpoint { url = sys.env("SCENARIO_NEVER_SET") }
}
"#;
    let process = start(directory.path(), components);

    wait_until("the causes are logged", TIMEOUT, async || {
        has_record(&process, "component is not running", "prometheus.remote_write.w")
            && has_record(&process, "configuration warning", "SCENARIO_NEVER_SET is not set")
            && has_record(&process, "configuration warning", "variables in strings are not expanded")
    })
    .await;
}

#[tokio::test]
async fn lints_are_logged_when_the_file_changes() {
    let directory = tempfile::tempdir().unwrap();
    let components = r#"
discovery.relabel "r" {
	targets = [{ __address__ = "db:9187", region = "${FIRST}" }]
}
"#;
    let process = start(directory.path(), components);
    let has_warning_about = |variable| has_record(&process, "configuration warning", variable);
    wait_until("the lint is logged at startup", TIMEOUT, async || has_warning_about("FIRST")).await;

    let path = directory.path().join("config.alloy");
    let changed = std::fs::read_to_string(&path).unwrap().replace("FIRST", "SECOND");
    std::fs::write(&path, changed).unwrap();

    wait_until("the lint is logged on reload", TIMEOUT, async || has_warning_about("SECOND")).await;
}

#[tokio::test]
async fn failure_to_build_a_component_is_logged_as_a_record() {
    let directory = tempfile::tempdir().unwrap();
    let process = start(directory.path(), r#"local.file "f" { filename = "missing" }"#);

    wait_until("the collector exits", TIMEOUT, async || process.exit_status().is_some()).await;
    assert_eq!(process.exit_status().unwrap().code(), Some(1));
    assert!(has_record(&process, "configuration error", "config.alloy:2:1"));
}

#[tokio::test]
async fn lsp_serves_standard_input_and_warns_about_a_misspelled_variable() {
    let mut command = Command::new(collector());
    command.args(["lsp", "--stdio"]).env("COLLECTOR_STABILITY_LEVL", "experimental").kill_on_drop(true);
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

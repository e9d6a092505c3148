//! `collector compare`, with a second collector in the place of Alloy. The differential suite covers Alloy's
//! own requests, because it records them with the same receiver.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::Command;

use crate::support::{TIMEOUT, collector};

const CONFIG: &str = r#"
loki.source.syslog "in" {
    listener { address = "127.0.0.1:1" }
    forward_to = [loki.write.out.receiver, otelcol.receiver.loki.in.receiver]
}
loki.write "out" {
    external_labels = {agent = coalesce(sys.env("AGENT"), "collector")}
    endpoint {
        url        = "http://BACKEND/loki/api/v1/push"
        batch_wait = "50ms"
    }
}
otelcol.receiver.loki "in" {
    output { logs = [otelcol.exporter.otlp.out.input] }
}
otelcol.exporter.otlp "out" {
    client { endpoint = "BACKEND" }
}
loki.source.file "directory" {
    targets    = [{__path__ = module_path}]
    forward_to = [loki.write.idle.receiver]
}
loki.write "idle" {
    endpoint { url = "http://BACKEND/loki/api/v1/push" }
}
"#;

/// Sends one message to both agents, and returns the exit code and the report.
async fn compare(flags: &[&str]) -> (Option<i32>, Value) {
    let dir = tempfile::tempdir().unwrap();
    let backend = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    backend.set_nonblocking(true).unwrap();
    let (alloy, config) = (dir.path().join("alloy"), dir.path().join("config.alloy"));
    std::fs::write(&alloy, format!("#!/bin/sh\nAGENT=alloy exec {:?} \"$@\"\n", collector())).unwrap();
    std::fs::set_permissions(&alloy, std::fs::Permissions::from_mode(0o755)).unwrap();
    std::fs::write(&config, CONFIG.replace("BACKEND", &backend.local_addr().unwrap().to_string())).unwrap();

    let mut command = Command::new(collector());
    command.args(["compare", "--duration=10s", "--settle=3s", "--output=json"]).args(flags);
    command.arg("--alloy").arg(alloy).arg(config).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.kill_on_drop(true).spawn().unwrap();
    let mut notes = BufReader::new(child.stderr.take().unwrap()).lines();
    let mut earlier = String::new();
    let mirror = loop {
        let note =
            notes.next_line().await.unwrap().unwrap_or_else(|| panic!("no mirror address in {earlier}"));
        match note.strip_prefix("Send test data for loki.source.syslog.in[0] to ") {
            Some(address) => break address.to_owned(),
            None => earlier += &note,
        }
    };
    let mut stream = TcpStream::connect(mirror).await.unwrap();
    stream.write_all(b"<14>1 2023-01-01T00:00:00Z host app - - - hello\n").await.unwrap();

    let output = tokio::time::timeout(TIMEOUT, child.wait_with_output()).await.unwrap().unwrap();
    assert!(backend.accept().is_err(), "an agent connected to the configured backend");
    (output.status.code(), serde_json::from_slice(&output.stdout).unwrap())
}

#[tokio::test]
async fn a_different_label_is_reported() {
    let (code, report) = compare(&[]).await;
    assert_eq!(code, Some(1), "{report:#}");
    assert_eq!(report["summary"]["log record"]["equal"], 1, "{report:#}");
    let difference = &report["differences"][0];
    assert_eq!((&difference["kind"], &difference["fields"]), (&json!("log line"), &json!(["labels[agent]"])));
    assert_eq!(difference["examples"][0]["alloy"]["fields"]["labels[agent]"], "alloy");
}

#[tokio::test]
async fn an_ignored_field_is_no_difference() {
    let (code, report) = compare(&["--ignore-field=labels[agent]"]).await;
    assert_eq!((code, &report["summary"]["log line"]["equal"]), (Some(0), &json!(1)), "{report:#}");
    // The file source fails in both agents, so only the warnings reveal it.
    let warnings = report["warnings"].as_array().unwrap();
    let expected = [
        "loki.write.idle sent no data",
        "Alloy: loki.source.file.directory is unhealthy",
        "collector: loki.source.file.directory is unhealthy",
    ];
    for prefix in expected {
        assert!(warnings.iter().any(|warning| warning.as_str().unwrap().starts_with(prefix)), "{report:#}");
    }
    assert!(!report["warnings"].to_string().contains("loki.write.out sent no data"), "{report:#}");
}

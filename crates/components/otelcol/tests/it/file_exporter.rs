//! Tests of `otelcol.exporter.file` with failing files and restarts.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use model::Receipt;
use model::flow::{Capacity, Consume as _, Downstream as _};
use otelcol_components::exporter::file::File;
use otlp::{Kind, Telemetry};
use serde_json::json;
use syntax::Scope;

use crate::pipeline::RunningComponent;

/// Whether the data of a receipt is safe, once all of its holders have released it.
type ReceiptResult = Arc<OnceLock<bool>>;

fn start(directory: &Path, arguments: &str) -> RunningComponent {
    RunningComponent::start::<File>(arguments, &Scope::new(), &directory.join("storage"))
}

/// Puts a regular file in place of the storage directory, so that unwritten data must stay in memory.
fn break_storage(directory: &Path) {
    fs::write(directory.join("storage"), "").unwrap();
}

/// Returns the files of the backlog.
fn backlog_files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory.join("storage/x/unwritten")).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn grouped(directory: &Path) -> String {
    let path = directory.join("out/*.json");
    format!("path = {path:?}\ngroup_by {{\nenabled = true\nresource_attribute = \"group\"\n}}")
}

/// Builds one record for each group.
fn logs(groups: &[&str], body: &str) -> Telemetry {
    let resources = groups.iter().map(|group| {
        json!({
            "resource": {"attributes": [{"key": "group", "value": {"stringValue": group}}]},
            "scopeLogs": [{"logRecords": [{"body": {"stringValue": body}}]}],
        })
    });
    let request = json!({"resourceLogs": resources.collect::<Vec<_>>()});
    let request = otlp::from_json(Kind::Logs, request.to_string().as_bytes()).unwrap();
    Telemetry::validate(Kind::Logs, request.into()).unwrap()
}

/// Sends telemetry as a source with stored read positions does.
fn send_replayable(exporter: &RunningComponent, telemetry: Telemetry) -> ReceiptResult {
    let result = ReceiptResult::default();
    let reported = result.clone();
    let receipt = Receipt::replayable(move |is_safe| reported.set(is_safe).unwrap());

    exporter.input().consume(telemetry.with_origin_and_receipt(None, &receipt));
    receipt.acknowledge();
    result
}

/// Returns the bodies in a file, which has one record per line.
fn bodies(path: &Path) -> Vec<String> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let bodies = text.lines().filter_map(|line| {
        let request: serde_json::Value = serde_json::from_str(line).ok()?;
        let record = &request["resourceLogs"][0]["scopeLogs"][0]["logRecords"][0];
        Some(record["body"]["stringValue"].as_str()?.to_owned())
    });
    bodies.collect()
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn only_the_failed_group_is_written_again() {
    let directory = tempfile::tempdir().unwrap();
    let healthy = directory.path().join("out/healthy.json");
    let full = directory.path().join("out/full.json");
    fs::create_dir(directory.path().join("out")).unwrap();
    std::os::unix::fs::symlink("/dev/full", &full).unwrap();
    break_storage(directory.path());

    let exporter = start(directory.path(), &grouped(directory.path()));
    let results = ["one", "two"].map(|body| send_replayable(&exporter, logs(&["full", "healthy"], body)));
    testkit::until("the healthy group is written", || bodies(&healthy).len() == 2).await;
    assert_eq!(results[0].get(), None, "the source must neither advance nor rewind");

    fs::remove_file(&full).unwrap();
    testkit::until("the records are acknowledged", || results[1].get().is_some()).await;
    exporter.stop().await;

    assert!(results.iter().all(|result| result.get() == Some(&true)));
    assert_eq!(bodies(&healthy), ["one", "two"]);
    assert_eq!(bodies(&full), ["one", "two"]);
}

#[tokio::test]
async fn failing_file_and_storage_apply_backpressure_and_never_make_a_running_source_rewind() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("out"), "not a directory").unwrap();
    break_storage(directory.path());
    let exporter = start(directory.path(), &grouped(directory.path()));

    let telemetry = logs(&["a"], &"x".repeat(1 << 20));
    let results: Vec<_> = (0..70).map(|_| send_replayable(&exporter, telemetry.clone())).collect();
    assert_eq!(exporter.input().capacity(Kind::Logs), Capacity::Full);
    assert_eq!(results[69].get(), Some(&true), "the excess is dropped and counted");
    assert!(results.iter().all(|result| result.get() != Some(&false)));

    exporter.stop().await;
    assert_eq!(results[0].get(), Some(&false), "the next process must read it again");
}

#[tokio::test]
async fn restart_keeps_the_file_only_if_its_source_does_not_resend() {
    for (is_replayable, expected) in [(true, &["one", "two"][..]), (false, &["two"][..])] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("out.json");

        for body in ["one", "two"] {
            let exporter = start(directory.path(), &format!("path = {path:?}"));
            if is_replayable {
                send_replayable(&exporter, logs(&["a"], body));
            } else {
                exporter.input().consume(logs(&["a"], body));
            }
            exporter.stop().await;
        }

        assert_eq!(bodies(&path), expected);
    }
}

#[tokio::test]
async fn unwritten_data_survives_a_restart_and_its_source_does_not_resend() {
    let directory = tempfile::tempdir().unwrap();
    let output = directory.path().join("out");
    fs::write(&output, "not a directory").unwrap();

    // The first record is acknowledged to its client from memory.
    let exporter = start(directory.path(), &grouped(directory.path()));
    exporter.input().consume(logs(&["a"], "pushed"));
    let result = send_replayable(&exporter, logs(&["a"], "read"));
    exporter.stop().await;
    assert_eq!(result.get(), Some(&true), "the other outputs of the source must not get it again");

    fs::remove_file(&output).unwrap();
    let exporter = start(directory.path(), &grouped(directory.path()));
    exporter.input().consume(logs(&["a"], "new"));
    exporter.stop().await;

    assert_eq!(bodies(&output.join("a.json")), ["pushed", "read", "new"]);
    assert_eq!(backlog_files(directory.path()).len(), 0);
}

#[tokio::test]
async fn long_outage_drops_nothing_and_keeps_the_order() {
    let directory = tempfile::tempdir().unwrap();
    let output = directory.path().join("out");
    fs::write(&output, "not a directory").unwrap();
    let arguments = format!("format = \"proto\"\n{}", grouped(directory.path()));
    let exporter = start(directory.path(), &arguments);

    // Each step fits in memory, and all together do not.
    let padding = logs(&["a"], &"x".repeat(1 << 20));
    for step in 0..4 {
        (0..20).for_each(|_| exporter.input().consume(padding.clone()));
        let result = send_replayable(&exporter, logs(&["a"], &format!("<{step}>")));
        testkit::until("the record is on disk", || result.get() == Some(&true)).await;
    }

    fs::remove_file(&output).unwrap();
    let result = send_replayable(&exporter, logs(&["a"], "<4>"));
    let is_drained = || result.get().is_some() && backlog_files(directory.path()).is_empty();
    testkit::until("the backlog is written", is_drained).await;
    exporter.stop().await;

    let content = fs::read(output.join("a.json")).unwrap();
    let text = String::from_utf8_lossy(&content);
    let markers = text.match_indices('>').map(|(end, _)| &text.as_bytes()[end - 2..end]);
    let steps: Vec<u8> = markers.filter(|marker| marker[0] == b'<').map(|marker| marker[1]).collect();
    assert_eq!(steps, b"01234");
    assert!(content.len() > 80 << 20);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn backlog_of_a_recovered_group_is_written_once_while_another_group_fails() {
    let directory = tempfile::tempdir().unwrap();
    let arguments = grouped(directory.path());
    let paths = ["a", "b"].map(|group| directory.path().join(format!("out/{group}.json")));
    fs::create_dir(directory.path().join("out")).unwrap();
    paths.iter().for_each(|path| std::os::unix::fs::symlink("/dev/full", path).unwrap());

    let exporter = start(directory.path(), &arguments);
    send_replayable(&exporter, logs(&["a", "b"], "one"));
    exporter.stop().await;

    // A crash during an append leaves a partial record.
    let segment = backlog_files(directory.path()).remove(0);
    fs::write(&segment, [&fs::read(&segment).unwrap()[..], b"\x03\x01\0\0\0\xff\0\0\0ab"].concat()).unwrap();

    for recovered in paths.iter().rev() {
        fs::remove_file(recovered).unwrap();
        start(directory.path(), &arguments).stop().await;
        assert_eq!(bodies(recovered), ["one"]);
    }
    assert_eq!(bodies(&paths[1]), ["one"]);
    assert_eq!(backlog_files(directory.path()).len(), 0);
}

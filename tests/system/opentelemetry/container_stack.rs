//! Runs the Docker Compose stack of `stack/` in containers.

use std::path::Path;

use harness::python::{python, run_script};
use harness::{collector_binary, debian_file, install_tool, repository_path};
use testkit::outcome::missing_prerequisite;
use tokio::process::Command;

#[tokio::test]
async fn container_stack_delivers_trace_log_and_exemplar_of_request() {
    let probe = Command::new("unshare").args(["--net", "--mount", "true"]).output().await;
    if !probe.is_ok_and(|output| output.status.success()) {
        return missing_prerequisite("Docker Engine requires root and its own namespaces");
    }

    let python = python().await;
    let logs = Path::new(&install_tool("victoria-logs").await).join("bin/victoria-logs");

    let dir = tempfile::tempdir().unwrap();
    let dockerd = debian_file("usr/sbin/dockerd");
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"]).arg(python);
    command
        .arg(repository_path("tests/system/opentelemetry/stack/stack.py"))
        .args([collector_binary(), logs]);
    command.arg(dockerd.ancestors().nth(3).unwrap()).arg(dir.path());
    run_script(command, &dir.path().join("dockerd.log")).await;
}

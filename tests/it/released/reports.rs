//! The exit codes and JSON fields of the commands that print a report.

use std::collections::BTreeSet;
use std::path::Path;

use harness::TIMEOUT;
use testkit::server::{Server, build_response};
use tokio::process::Command;

use super::storage::archive;
use super::{collect_json_fields, run};

/// Commands that query the node at `ADDRESS`.
const NODE_COMMANDS: [&str; 14] = [
    "cluster nodes --server=ADDRESS --output=json",
    "cluster targets --server=ADDRESS --output=json",
    "cluster explain app --server=ADDRESS --output=json",
    "cluster delivery --server=ADDRESS --output=json",
    "cluster simulate --add=1 --server=ADDRESS --output=json",
    // Whether an added node gets the target depends on the target's port. A replacement always gets it.
    "cluster simulate --add=two --remove=one --server=ADDRESS --output=json",
    "cardinality --metric=jobs_total --server=ADDRESS --output=json",
    "log-level --server=ADDRESS",
    "cluster history --server=ADDRESS --output=json",
    "explain app --server=ADDRESS --output=json",
    "explain app missing_total --server=ADDRESS --output=json",
    "explain nothing --server=ADDRESS --output=json",
    "queue dead-letters --server=ADDRESS --output=json",
    "queue replay --server=ADDRESS --output=json",
];
/// Commands that read [`FILES`] or a storage directory. `ADDRESS` is a receiver.
const FILE_COMMANDS: [&str; 9] = [
    "validate --output=json broken.alloy",
    "test passing.alloy",
    "test failing.alloy",
    "man run",
    "queue list --storage.path=data --output=json",
    "queue verify --storage.path=data --output=json",
    "queue verify corrupt --output=json",
    "queue drain --storage.path=data --component=loki.write.w --url=http://ADDRESS/loki --output=json",
    "queue drain --storage.path=data --component=prometheus.remote_write.w --url=http://ADDRESS/rejected \
     --output=json",
];
const RELABEL: &str = "discovery.relabel \"r\" {\n\ttargets = []\n}\n";
const FILES: [(&str, &str); 5] = [
    ("broken.alloy", "discovery.relabel \"r\" {\n\ttarget = []\n}\n"),
    ("passing.alloy", RELABEL),
    ("passing.test", "test \"t\" {\nexpect {\nvalue = discovery.relabel.r.output\nequals = []\n}\n}\n"),
    ("failing.alloy", RELABEL),
    ("failing.test", "test \"t\" {\nexpect {\nvalue = discovery.relabel.r.output\nequals = [{}]\n}\n}\n"),
];

/// Adds the names of the commands that query a running node.
pub async fn collect_node_names(binary: &Path, dir: &Path, api: &str, names: &mut BTreeSet<String>) {
    for line in NODE_COMMANDS {
        collect_command_names(binary, dir, line, api, names).await;
    }
}

/// Adds the names of the commands that need no node.
pub async fn collect_names(binary: &Path, names: &mut BTreeSet<String>) {
    let directory = archive::extract("a0983012-tenants").await;
    let dir = directory.path();
    for (name, content) in FILES {
        std::fs::write(dir.join(name), content).unwrap();
    }
    write_corrupt_queue(dir);

    let receiver = Server::start(|request| match request.uri().path() {
        "/loki" => build_response(204, ""),
        _ => build_response(400, "too old (err-mimir-sample-timestamp-too-old)"),
    })
    .await;
    for line in FILE_COMMANDS {
        collect_command_names(binary, dir, line, &receiver.address().to_string(), names).await;
    }

    names.insert(format!("exit {} with standard output closed", exit_code_without_reader(binary).await));
}

/// Runs a command line with `address` in place of `ADDRESS`. Adds its exit code and any JSON fields.
async fn collect_command_names(
    binary: &Path,
    dir: &Path,
    line: &str,
    address: &str,
    names: &mut BTreeSet<String>,
) {
    let output = run(binary, dir, &line.replace("ADDRESS", address)).await;
    names.insert(format!("exit {} {line}", output.status.code().unwrap()));

    // If a command stops printing JSON, its recorded fields are reported as missing.
    if let Ok(report) = serde_json::from_slice(&output.stdout) {
        let command: Vec<&str> = line.split(' ').take_while(|word| !word.starts_with('-')).collect();
        collect_json_fields(&report, &format!("output {} ", command.join(" ")), names);
    }
}

/// Copies a queue to `corrupt/`, with its last record damaged.
fn write_corrupt_queue(dir: &Path) {
    let queue = "otelcol.exporter.otlphttp.w/queue/logs";
    let copy = dir.join("corrupt").join(queue);
    std::fs::create_dir_all(&copy).unwrap();

    for entry in std::fs::read_dir(dir.join("data").join(queue)).unwrap() {
        let path = entry.unwrap().path();
        let mut content = std::fs::read(&path).unwrap();
        if path.extension().is_some_and(|extension| extension == "v1") {
            *content.last_mut().unwrap() ^= 0xff;
        }
        std::fs::write(copy.join(path.file_name().unwrap()), content).unwrap();
    }
}

/// The exit code of a command whose standard output is a closed pipe.
async fn exit_code_without_reader(binary: &Path) -> i32 {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);

    let mut command = Command::new(binary);
    command.args(["completion", "bash"]).stdout(writer).kill_on_drop(true);
    let status = tokio::time::timeout(TIMEOUT, command.status()).await.expect("the command exits");
    status.unwrap().code().unwrap()
}

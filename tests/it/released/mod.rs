//! The public names of the previous release, recorded in `tests/released/`, must still exist: commands,
//! flags, variables, exit codes, routes, JSON fields, metrics with their labels, components with their
//! arguments and exports, and chart values. The data that any release stored must still be delivered.
//!
//! `RECORD_RELEASE=<binary> cargo test --test it released` records the names of another binary in
//! `tests/released/new.txt`.

mod cardinality;
mod components;
mod embedded;
mod pipelines;
mod reports;
mod repository;
mod storage;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use harness::{Collector, TIMEOUT, collector_binary, output_of, repository_path, wait_until};
use loadtest::receiver::{Receiver, Sink};
use serde_json::Value;
use tokio::process::Command;

const PATHS: [&str; 18] = [
    "/api/v0/web/components",
    "/api/v0/web/components/prometheus.scrape.own",
    "/api/v0/web/components/prometheus.remote_write.out",
    "/api/v0/web/peers",
    "/api/v1/targets",
    "/api/v1/targets?scope=cluster",
    "/api/v1/cluster/explain?target=metrics",
    "/api/v1/cluster/simulate?add=1",
    "/api/v1/cluster/delivery",
    "/api/v1/cluster/flows",
    "/api/v1/cluster/log-sources",
    "/api/v1/cluster/moves",
    "/api/v1/cluster/nodes",
    "/api/v1/cluster/overview",
    "/api/v1/cluster/scale",
    "/api/v1/dropped",
    "/api/v1/value/discovery.relabel.own/exports/output",
    "/-/log-level",
];
/// Objects with user-defined keys.
const MAP_FIELDS: [&str; 4] = ["labels", "discoveredLabels", "droppedTargetCounts", "external_labels"];
/// Command lines that exit on their own.
const EXITING_COMMANDS: [&str; 22] = [
    "validate good.alloy",
    "validate broken.alloy",
    "run --server.http.listen-addr=127.0.0.1:0 broken.alloy",
    "run --no-such-flag good.alloy",
    "fmt good.alloy",
    "fmt --test good.alloy",
    "cluster nodes --server=127.0.0.1:1",
    "log-level --server=127.0.0.1:1",
    "status --server=127.0.0.1:1",
    "tap loki.process.pods --server=127.0.0.1:1",
    "check good.alloy",
    "format good.alloy",
    "fmt broken.alloy",
    "validate missing.alloy",
    "rbac good.alloy",
    "rbac broken.alloy",
    "convert --source-format=prometheus prometheus.yml",
    "convert --source-format=prometheus missing.yml",
    "completion bash",
    "version",
    "--version",
    "no-such-command",
];
/// Flags of Alloy that `run` accepts but does not list.
const HIDDEN_FLAGS: [&str; 11] = [
    "--server.http.enable-graphql",
    "--server.http.enable-graphql-playground",
    "--disable-reporting",
    "--feature.community-components.enabled",
    "--feature.prometheus.direct-fanout.enabled",
    "--feature.prometheus.metric-validation-scheme=legacy",
    "--config.format=alloy",
    "--config.bypass-conversion-errors",
    "--config.extra-args=x",
    "--cluster.use-discovery-v1",
    "--windows.priority=normal",
];

/// Returns the path of a file in `tests/released`.
fn fixture(name: &str) -> PathBuf {
    repository_path("tests/released").join(name)
}

/// Collects all public names of a binary.
async fn collect_public_names(binary: &Path) -> BTreeSet<String> {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("good.alloy"), "prometheus.exporter.self \"own\" { }\n").unwrap();
    std::fs::write(dir.path().join("broken.alloy"), "prometheus.exporter.self \"own\" {\n").unwrap();
    std::fs::write(dir.path().join("prometheus.yml"), "scrape_configs: []\n").unwrap();
    let mut names = BTreeSet::new();
    let mut commands = vec![String::new()];
    while let Some(command) = commands.pop() {
        let help = run(binary, dir.path(), format!("{command} --help").trim_start()).await;
        let help = String::from_utf8_lossy(&help.stdout);
        commands.extend(subcommands(&help).map(|name| format!("{command} {name}").trim_start().to_owned()));
        if !command.is_empty() {
            names.insert(format!("command {command}"));
            names.extend(flags(&help).map(|flag| format!("flag {command} {flag}")));
            names.extend(variables(&help).map(|name| format!("variable {command} {name}")));
        }
    }
    for flag in HIDDEN_FLAGS {
        if run(binary, dir.path(), &format!("run {flag} --help")).await.status.success() {
            names.insert(format!("flag run {flag}"));
        }
    }
    // Bound but not listening, so that connections are refused.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    for line in EXITING_COMMANDS {
        let arguments = line.replace("127.0.0.1:1", &closed.local_addr().unwrap().to_string());
        let code = run(binary, dir.path(), &arguments).await.status.code().unwrap();
        names.insert(format!("exit {code} {line}"));
    }
    collect_runtime_names(binary, &mut names).await;
    pipelines::collect_names(binary, &mut names).await;
    cardinality::collect_names(binary, &mut names).await;
    reports::collect_names(binary, &mut names).await;
    embedded::collect_names(binary, &mut names).await;
    repository::collect_names(&mut names);
    names
}

async fn run(binary: &Path, dir: &Path, line: &str) -> std::process::Output {
    output_of(Command::new(binary).args(line.split(' ')).current_dir(dir)).await
}

/// The commands that a help text lists, in one section or in several groups.
fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    let is_heading = |line: &str| line == "Commands:" || line.ends_with(" commands:");
    let sections = help.split("\n\n").filter(move |section| section.lines().next().is_some_and(is_heading));
    let names = sections.flat_map(str::lines).filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    names.filter(|name| !["", "help"].contains(name))
}

/// The environment variables that a help text lists.
fn variables(help: &str) -> impl Iterator<Item = &str> {
    help.split("[env:").skip(1).filter_map(|rest| rest.trim_start().split(['=', ']']).next())
}

/// The long and short flags that a help text lists.
fn flags(help: &str) -> impl Iterator<Item = &str> {
    let listed = help.lines().map(str::trim_start).filter(|line| line.starts_with('-'));
    let names = listed.flat_map(|line| {
        let words = line.split([' ', '=', '[', ',']).filter(|word| !word.is_empty());
        words.take_while(|word| word.starts_with("--") || (word.starts_with('-') && word.len() == 2))
    });
    names.filter(|name| !["-h", "--help"].contains(name))
}

/// Collects the names exposed by a node that scrapes itself and forwards the samples.
async fn collect_runtime_names(binary: &Path, names: &mut BTreeSet<String>) {
    let receiver = Receiver::start(Arc::new(Sink)).await.unwrap();
    let config = format!(
        "prometheus.exporter.self \"own\" {{ }}\ndiscovery.relabel \"own\" {{\n\ttargets = prometheus.exporter.self.own.targets\n}}\n\
         prometheus.scrape \"own\" {{\n\ttargets = discovery.relabel.own.output\n\tforward_to = [prometheus.relabel.own.receiver]\n\t\
         scrape_interval = \"1s\"\n\tscrape_timeout = \"1s\"\n\tclustering {{\n\t\tenabled = true\n\t}}\n}}\n\
         prometheus.relabel \"own\" {{\n\tforward_to = [prometheus.remote_write.out.receiver]\n}}\n\
         prometheus.remote_write \"out\" {{\n\tendpoint {{\n\t\turl = {:?}\n\t\tqueue_config {{\n\t\t\tbatch_send_deadline = \"200ms\"\n\t\t}}\n\t}}\n}}\n",
        receiver.url()
    );
    // The default name is that of the host, which is a key in some responses.
    let collector = Collector::with(&config).binary(binary).node("one", None).start().await;
    let metrics = || async { collector.get("/metrics").await.1 };
    wait_until("samples are delivered", TIMEOUT, || async {
        loadtest::local_cluster::metric_sum(&metrics().await, "prometheus_remote_storage_samples_total")
            .unwrap_or_default()
            > 0.0
    })
    .await;
    names.extend(metrics().await.lines().filter(|line| !line.starts_with('#')).flat_map(series));
    for path in PATHS {
        let (status, body) = collector.get(path).await;
        let body: Value =
            serde_json::from_str(&body).unwrap_or_else(|error| panic!("{path}: {status} {error}: {body}"));
        collect_json_fields(&body, &format!("field {path} "), names);
    }
}

/// A metric, and each of its labels.
fn series(line: &str) -> Vec<String> {
    let (name, labels) = line.split_once('{').unwrap_or((line.split(' ').next().unwrap(), ""));
    let labels = labels
        .split("=\"")
        .filter_map(|before| before.rsplit([',', '"']).next())
        .filter(|label| is_name(label));
    std::iter::once(format!("metric {name}"))
        .chain(labels.map(|label| format!("metric {name} {label}")))
        .collect()
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|letter| letter == '_' || letter.is_ascii_alphanumeric())
}

fn collect_json_fields(value: &Value, path: &str, names: &mut BTreeSet<String>) {
    match value {
        Value::Array(items) => {
            items.iter().for_each(|item| collect_json_fields(item, &format!("{path}[]"), names))
        }
        Value::Object(members) => {
            for (name, member) in members {
                let path = format!("{path}.{name}");
                if !MAP_FIELDS.contains(&name.as_str()) {
                    collect_json_fields(member, &path, names);
                }
                names.insert(path);
            }
        }
        _ => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn public_names_of_released_versions_still_exist() {
    if let Some(other) = std::env::var_os("RECORD_RELEASE") {
        let text = components::format_grouped(&collect_public_names(&PathBuf::from(other)).await);
        std::fs::write(fixture("new.txt"), text).unwrap();
    }
    let current = collect_public_names(&collector_binary()).await;
    let files = std::fs::read_dir(fixture("")).unwrap().map(|file| file.unwrap().path());
    for path in files.filter(|path| path.extension().is_some_and(|extension| extension == "txt")) {
        let text = std::fs::read_to_string(&path).unwrap();
        let missing: Vec<String> =
            text.lines().flat_map(components::parse_grouped).filter(|name| !current.contains(name)).collect();
        assert!(missing.is_empty(), "public names in {} no longer exist: {missing:#?}", path.display());
    }
}

/// Queue files written by released versions, with their sample counts. This one has every kind of record.
const QUEUES: [(&str, u64); 1] = [("096c73c-queue.v1", 812)];

#[tokio::test(flavor = "multi_thread")]
async fn queues_of_released_versions_are_delivered() {
    for (name, samples) in QUEUES {
        let dir = tempfile::tempdir().unwrap();
        let receiver = Receiver::start(Arc::new(Sink)).await.unwrap();
        let queue = dir.path().join("data/prometheus.remote_write.store/queue/store");
        std::fs::create_dir_all(&queue).unwrap();
        std::fs::copy(fixture(name), queue.join(format!("{0:020}-{0:020}.v1", 0))).unwrap();
        let config = format!(
            "prometheus.remote_write \"store\" {{\n\tendpoint {{\n\t\tname = \"store\"\n\t\turl = {:?}\n\t}}\n}}\n",
            receiver.url()
        );
        let collector = Collector::with(&config).dir(dir.path()).spawn();
        wait_until(name, TIMEOUT, || async { receiver.received().samples >= samples }).await;
        collector.stop_cleanly().await;
        assert_eq!(receiver.received().samples, samples, "{name}");
    }
}

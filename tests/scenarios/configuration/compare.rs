//! `collector compare`, with real Prometheus, and with a second collector in the place of Alloy and the
//! OpenTelemetry Collector. The differential suite covers Alloy's own requests, because it records them with
//! the same receiver.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use harness::{Collector, TIMEOUT, collector_binary, debian_program};
use http::Request;
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::server::{Server, build_response};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStderr};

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

/// A running `collector compare`.
struct Comparison {
    child: Child,
    stderr: Lines<BufReader<ChildStderr>>,
    /// The backend that the configuration names as `BACKEND`.
    backend: TcpListener,
    directory: TempDir,
}

impl Comparison {
    /// Compares the collector with a shell `script`, which the flag `reference` passes to the command.
    fn start(reference: &str, script: &str, config: &str, flags: &[&str]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let backend = TcpListener::bind("127.0.0.1:0").unwrap();
        backend.set_nonblocking(true).unwrap();

        let program = directory.path().join("reference");
        std::fs::write(&program, format!("#!/bin/sh\n{script}\n")).unwrap();
        std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();
        let file = directory.path().join("config.alloy");
        std::fs::write(&file, config.replace("BACKEND", &backend.local_addr().unwrap().to_string())).unwrap();

        let mut command = Collector::command();
        command.args(["compare", "--output=json"]).args(flags).arg(reference).arg(program).arg(file);
        command.env("TMPDIR", directory.path()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();

        let stderr = BufReader::new(child.stderr.take().unwrap()).lines();
        Self { child, stderr, backend, directory }
    }

    fn with_alloy(flags: &[&str]) -> Self {
        Self::start("--alloy", &format!("AGENT=alloy exec {:?} \"$@\"", collector_binary()), CONFIG, flags)
    }

    /// Waits for a line of stderr that contains `text`, and returns what follows it.
    async fn wait_for(&mut self, text: &str) -> String {
        let mut earlier = String::new();
        let search = async {
            while let Some(line) = self.stderr.next_line().await.unwrap() {
                if let Some((_, rest)) = line.split_once(text) {
                    return Some(rest.to_owned());
                }
                earlier += &format!("{line}\n");
            }
            None
        };

        let found = tokio::time::timeout(TIMEOUT, search).await;
        found.ok().flatten().unwrap_or_else(|| panic!("no {text:?} in:\n{earlier}"))
    }

    fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.child.id().unwrap().try_into().unwrap()).unwrap();
        kill_process(pid, signal).unwrap();
    }

    /// Returns the exit code and the report.
    async fn report(self) -> (Option<i32>, Value) {
        let output = tokio::time::timeout(TIMEOUT, self.child.wait_with_output()).await.unwrap().unwrap();

        assert!(self.backend.accept().is_err(), "an agent connected to the configured backend");
        (output.status.code(), serde_json::from_slice(&output.stdout).unwrap())
    }
}

/// Returns each differing record's name with the fields that differ.
fn differences(report: &Value) -> Vec<String> {
    let mut differences = Vec::new();
    for difference in report["differences"].as_array().unwrap() {
        for example in difference["examples"].as_array().unwrap() {
            let record = if example["alloy"].is_null() { &example["collector"] } else { &example["alloy"] };
            differences.push(format!("{} {}", record["name"].as_str().unwrap(), difference["fields"]));
        }
    }

    differences.sort();
    differences
}

/// Sends one message to both agents, and returns the exit code and the report.
async fn compare(flags: &[&str]) -> (Option<i32>, Value) {
    let mut comparison = Comparison::with_alloy(&[&["--duration=10s", "--settle=3s"][..], flags].concat());

    let mirror = comparison.wait_for("Send test data for loki.source.syslog.in[0] to ").await;
    let mut stream = TcpStream::connect(mirror).await.unwrap();
    stream.write_all(b"<14>1 2023-01-01T00:00:00Z host app - - - hello\n").await.unwrap();

    comparison.report().await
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

/// The flags of a comparison that the test ends with Ctrl-C.
const UNTIL_INTERRUPTED: [&str; 2] = ["--duration=1h", "--settle=0s"];

const PROMETHEUS_CONFIG: &str = "
global: {scrape_interval: 2s}
alerting: {alertmanagers: [{static_configs: [{targets: ['BACKEND']}]}]}
remote_write:
- url: http://BACKEND/api/v1/write
  queue_config: {batch_send_deadline: 100ms}
  metadata_config: {send_interval: 2s}
scrape_configs:
- job_name: values
  metrics_path: /collector/values
  metric_relabel_configs: [{source_labels: [__name__], regex: dropped, action: drop}]
  static_configs: [{targets: ['TARGET']}]
- job_name: rate
  metrics_path: /collector/rate
  scrape_interval: 2000ms
  static_configs: [{targets: ['TARGET']}]
";

/// Starts a target whose pages under `/reference` differ, and returns how often each page was requested.
async fn target_with_differences() -> (Server, Arc<Mutex<BTreeMap<String, usize>>>) {
    let requests = Arc::new(Mutex::new(BTreeMap::new()));
    let counted = requests.clone();
    let counter = AtomicU64::new(1);

    let server = Server::start(move |request| {
        let path = request.uri().path();
        *counted.lock().entry(path.to_owned()).or_default() += 1;

        let count = counter.fetch_add(1, Ordering::Relaxed);
        let scale = if path.starts_with("/reference") { 1000 } else { 1 };
        let page = if path.ends_with("/rate") {
            "sampled 1\n".to_owned()
        } else {
            let equal = format!("# TYPE dropped gauge\ndropped 1\n# TYPE constant gauge\nconstant 7\nchanging {count}\ncounted_total {count}\n");
            format!("{equal}scaled {scale}\nscaled_total {}\n", count * scale)
        };

        let mut response = build_response(200, page);
        response.headers_mut().insert("content-type", "text/plain; version=0.0.4".parse().unwrap());
        response
    })
    .await;
    (server, requests)
}

#[tokio::test]
async fn only_planted_values_and_intervals_differ_from_prometheus() {
    let (target, requests) = target_with_differences().await;
    let script = format!(
        "for config; do :; done\n\
         sed -i 's|/collector/|/reference/|; s|2000ms|500ms|' \"$config\"\n\
         exec {:?} \"$@\"",
        debian_program("prometheus")
    );
    let config = PROMETHEUS_CONFIG.replace("TARGET", &target.address().to_string());

    // On a busy machine, a scrape can time out in one agent only.
    let flags = [&UNTIL_INTERRUPTED[..], &["--ignore=up|scrape_.*"]].concat();
    let mut comparison = Comparison::start("--prometheus", &script, &config, &flags);
    comparison.wait_for("Observing").await;
    testkit::until("both agents have scraped each page seven times", || {
        requests.lock().values().filter(|count| **count >= 7).count() == 4
    })
    .await;
    comparison.signal(Signal::INT);

    let (code, report) = comparison.report().await;
    assert_eq!((code, &report["reference"]), (Some(1), &json!("Prometheus")), "{report:#}");
    let expected = [r#"sampled ["samples"]"#, r#"scaled ["value"]"#, r#"scaled_total ["value"]"#];
    assert_eq!(differences(&report), expected, "{report:#}");

    let examples = |reason: &str| {
        let mut gaps = report["not_compared"].as_array().unwrap().iter();
        gaps.find(|gap| gap["reason"] == reason).map(|gap| gap["examples"].clone())
    };
    assert_eq!(examples("changing_values"), Some(json!(["changing", "counted_total"])), "{report:#}");
    assert_eq!(examples("harmless_metadata"), Some(json!(["dropped"])), "{report:#}");
    assert_eq!(examples("disabled"), Some(json!(["alerting"])), "{report:#}");
}

const OTELCOL_CONFIG: &str = r#"
receivers:
  otlp: {protocols: {http: {endpoint: "BACKEND"}}}
processors:
  transform:
    metric_statements:
    - context: datapoint
      statements: ['set(value_int, value_int * 1) where metric.name == "scaled"']
  filter:
    metrics: {datapoint: ['metric.name == "thinned" and value_int == 99']}
exporters:
  otlphttp: {endpoint: "http://BACKEND"}
service:
  pipelines:
    metrics: {receivers: [otlp], processors: [transform, filter], exporters: [otlphttp]}
"#;

#[tokio::test]
async fn only_planted_pushed_values_and_samples_differ() {
    let script = format!(
        "sed -i 's|value_int . 1)|value_int * 1000)|; s|== 99|== 3|' \"$2\"\n\
         exec {:?} run --stability.level=experimental --config.format=otelcol \
         --server.http.listen-addr=127.0.0.1:0 --storage.path=\"$2.data\" \"$2\"",
        collector_binary()
    );
    let mut comparison = Comparison::start("--otelcol", &script, OTELCOL_CONFIG, &UNTIL_INTERRUPTED);
    let mirror = comparison.wait_for("Send test data for otlp http to ").await;

    // Whole milliseconds, so that only the mirror can identify the samples as pushed.
    let points =
        [3, 4].map(|value| json!({"asInt": value, "timeUnixNano": format!("170000000{value}000000000")}));
    let metrics =
        ["equal", "scaled", "thinned"].map(|name| json!({"name": name, "gauge": {"dataPoints": points}}));
    let body = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": metrics}]}]});
    let request =
        Request::post("/v1/metrics").header("host", &mirror).header("content-type", "application/json");
    let request = request.body(Bytes::from(body.to_string())).unwrap();
    let response = compare::transport::send(mirror.parse().unwrap(), request).await.unwrap();
    assert_eq!(response.status(), 200);

    comparison.wait_for("otelcol 3 records in 1 requests, collector 3 records in 1 requests").await;
    comparison.signal(Signal::INT);

    let (code, report) = comparison.report().await;
    assert_eq!(code, Some(1), "{report:#}");
    assert_eq!(differences(&report), [r#"scaled ["value"]"#, r#"thinned ["samples"]"#], "{report:#}");
    assert_eq!(report["summary"]["data point"]["equal"], 1, "{report:#}");
}

/// Counts the agents that store their data in `directory`.
fn running_agents(directory: &Path) -> usize {
    let storage = directory.join("collector-compare-").display().to_string();
    let processes = std::fs::read_dir("/proc").unwrap().flatten();

    let command_lines = processes.filter_map(|process| std::fs::read(process.path().join("cmdline")).ok());
    command_lines.filter(|line| String::from_utf8_lossy(line).contains(&storage)).count()
}

#[tokio::test]
async fn no_agent_outlives_the_command() {
    for signal in [Signal::TERM, Signal::HUP, Signal::KILL] {
        let mut comparison = Comparison::with_alloy(&["--duration=1h", "--settle=1h"]);
        comparison.wait_for("Observing").await;
        assert!(running_agents(comparison.directory.path()) >= 2);

        comparison.signal(signal);
        let status = tokio::time::timeout(TIMEOUT, comparison.child.wait()).await.unwrap().unwrap();

        assert!(!status.success(), "{signal:?}");
        testkit::until("the agents have exited", || running_agents(comparison.directory.path()) == 0).await;
    }
}

/// A pipeline with counters that the agent scrapes from itself, and with parts that send nothing.
const OWN_METRICS: &str = r#"
loki.source.file "app" {
    targets    = [{__path__ = module_path + "/config.alloy"}]
    forward_to = [loki.process.count.receiver, loki.process.sample.receiver, loki.process.unused.receiver]
}
loki.source.file "idle" {
    targets    = [{__path__ = module_path + "/missing.log"}]
    forward_to = [loki.write.out.receiver]
}
loki.process "count" {
    stage.metrics {
        metric.counter {
            name      = "lines_total"
            match_all = true
            action    = "inc"
        }
    }
    forward_to = []
}
loki.process "sample" {
    stage.sampling { rate = 0.5 }
    forward_to = [loki.write.out.receiver]
}
loki.process "unused" { forward_to = [] }
loki.write "out" {
    endpoint { url = "http://BACKEND/loki/api/v1/push" }
}
prometheus.exporter.self "own" { }
prometheus.scrape "own" {
    targets         = array.concat(prometheus.exporter.self.own.targets, [{__address__ = "localhost:" + "12345"}])
    scrape_interval = "1s"
    scrape_timeout  = "1s"
    forward_to      = [prometheus.remote_write.out.receiver]
}
prometheus.remote_write "out" {
    endpoint {
        url = "http://BACKEND/api/v1/write"
        queue_config { batch_send_deadline = "200ms" }
    }
}
"#;

/// Compares [`OWN_METRICS`] with the same configuration after a `sed` script.
async fn compare_own_metrics(change: &str) -> (Option<i32>, Value) {
    let script =
        format!("for last; do :; done; sed -i '{change}' \"$last\"; exec {:?} \"$@\"", collector_binary());
    let flags = ["--duration=10s", "--settle=4s", "--ignore=scrape_.*", "--ignore-field=samples"];
    Comparison::start("--alloy", &script, OWN_METRICS, &flags).report().await
}

#[tokio::test]
async fn each_agent_scrapes_itself() {
    let (code, report) = compare_own_metrics("s/lines_total/other_total/").await;

    assert_eq!(code, Some(1), "{report:#}");
    let examples = report["differences"].as_array().unwrap().iter().filter(|it| it["kind"] == "series");
    let examples = Vec::from_iter(examples.flat_map(|difference| difference["examples"].as_array().unwrap()));
    assert_eq!(examples.len(), 2, "{report:#}");
    assert!(examples.iter().all(|example| example["alloy"]["name"] == "loki_process_custom_other_total"));
    assert!(
        examples.iter().any(|example| example["alloy"]["fields"]["labels[instance]"] == "localhost:12345")
    );
}

#[tokio::test]
async fn equal_programs_are_equal_and_components_without_results_are_listed() {
    let (code, report) = compare_own_metrics("").await;

    assert_eq!(code, Some(0), "{report:#}");
    let gaps = report["not_compared"].as_array().unwrap();
    let examples = |reason: &str| &gaps.iter().find(|gap| gap["reason"] == reason).unwrap()["examples"];
    assert_eq!(examples("components"), &json!(["loki.process.unused", "loki.source.file.idle"]));
    let disabled = ["own metrics other than those of loki.process", "stage.sampling of loki.process.sample"];
    assert_eq!(examples("disabled"), &json!(disabled));
}

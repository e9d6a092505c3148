//! `collector queue` on queues that a real collector wrote while its receivers were down or rejected data.

use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use harness::telemetry::{contains, counting_target, scrape_numbers, series, write_request};
use harness::{Collector, TIMEOUT, free_port, output_of, wait_until};
use serde_json::{Value, json};
use testkit::server::{Server, build_response};

/// A token that a sender forwards, and that the OTLP queue stores.
const TOKEN: &str = "s3cr3t-t0ken";
const MODULE_WRITER: &str = "logs.nested/loki.write.w";

/// Runs `collector queue` on the storage directory and the `otelcol.storage.file` directory.
async fn queue(root: &Path, arguments: &[&str]) -> Output {
    run_queue(root, &[arguments, &["--storage.path=data", "otelcol"]].concat()).await
}

/// Runs `collector queue` in `root`, and checks that it prints no credentials.
async fn run_queue(root: &Path, arguments: &[&str]) -> Output {
    let output = output_of(Collector::command().arg("queue").args(arguments).current_dir(root)).await;
    assert!(!contains(&output.stdout, TOKEN) && !contains(&output.stderr, TOKEN), "{output:?}");
    output
}

/// Returns the exit code and the JSON output.
async fn queue_json(root: &Path, arguments: &[&str]) -> (i32, Value) {
    let output = queue(root, &[arguments, &["--output=json"]].concat()).await;
    let json = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    (output.status.code().unwrap(), json)
}

/// The rows of `list` that have items, as `component endpoint tenant items`.
async fn backlog(root: &Path) -> Vec<String> {
    let (code, rows) = queue_json(root, &["list"]).await;
    assert_eq!(code, 0);
    let line = |row: &Value| {
        assert!(row["bytes"].as_u64() > Some(0) && row["oldest"].is_string(), "{row}");
        let text = |field: &str| row[field].as_str().unwrap_or("-");
        format!("{} {} {} {}", text("component"), text("endpoint"), text("tenant"), row["items"])
    };
    rows.as_array().unwrap().iter().filter(|row| row["items"] != 0).map(line).collect()
}

const BACKLOG: [&str; 5] = [
    "logs.nested/loki.write.w main team-a 2",
    "logs.nested/loki.write.w main team-b 1",
    "otelcol.exporter.otlphttp.w traces team-c 1",
    "prometheus.remote_write.w main - 3",
    "pyroscope.write.w main - 1",
];

/// Counts the segments below `path` that belong to a partition and are longer than a header.
fn partition_segments(path: &Path) -> usize {
    if let Ok(entries) = std::fs::read_dir(path) {
        return entries.flatten().map(|entry| partition_segments(&entry.path())).sum();
    }
    let is_segment = path.extension().is_some_and(|extension| extension == "v1");
    let has_records = path.metadata().is_ok_and(|file| file.len() > 32);
    usize::from(is_segment && has_records && path.iter().any(|part| part == "partitions"))
}

/// Starts a collector whose receiver is down, and waits until [`BACKLOG`] is on disk.
async fn collector_with_backlog() -> (Collector, Server) {
    let unavailable_receiver = Server::start(|_| build_response(503, "down")).await;
    let collector = collector_with_data(&unavailable_receiver.url("")).await;

    // Each failing tenant moves to a partition. Its items are on disk twice until the move is recorded, and
    // a kill would leave both copies.
    wait_until("the backlog is on disk", TIMEOUT, || async {
        partition_segments(collector.dir()) == 3 && backlog(collector.dir()).await == BACKLOG
    })
    .await;
    (collector, unavailable_receiver)
}

/// Starts a collector that writes to `url`, and pushes the data of [`BACKLOG`] to it.
async fn collector_with_data(url: &str) -> Collector {
    let [metrics, logs, traces, profiles] = [(); 4].map(|()| free_port());
    let http = |port: u16| format!("http {{\nlisten_address = \"127.0.0.1\"\nlisten_port = {port}\n}}");
    let endpoint = format!("endpoint {{\nname = \"main\"\nurl = \"{url}\"\n}}");
    let config = format!(
        r#"
prometheus.receive_http "in" {{
  {}
  forward_to = [prometheus.remote_write.w.receiver]
}}
prometheus.remote_write "w" {{
  {endpoint}
}}
declare "logs" {{
  loki.source.api "in" {{
    {}
    forward_to = [loki.write.w.receiver]
  }}
  loki.write "w" {{
    {endpoint}
  }}
}}
logs "nested" {{ }}
pyroscope.receive_http "in" {{
  {}
  forward_to = [pyroscope.write.w.receiver]
}}
pyroscope.write "w" {{
  {endpoint}
}}
otelcol.receiver.otlp "in" {{
  http {{
    endpoint         = "127.0.0.1:{traces}"
    include_metadata = true
  }}
  output {{ traces = [otelcol.exporter.otlphttp.w.input] }}
}}
otelcol.auth.headers "forward" {{
  header {{
    key          = "Authorization"
    from_context = "authorization"
  }}
  header {{
    key          = "X-Scope-OrgID"
    from_context = "x-scope-orgid"
  }}
}}
otelcol.storage.file "s" {{ directory = "otelcol" }}
otelcol.exporter.otlphttp "w" {{
  client {{
    endpoint = "{url}"
    auth     = otelcol.auth.headers.forward.handler
  }}
  sending_queue {{ storage = otelcol.storage.file.s.handler }}
}}
"#,
        http(metrics),
        http(logs),
        http(profiles)
    );
    let collector = Collector::with(&config).experimental().start().await;
    let json = ("content-type", "application/json");
    collector.push(metrics, "/api/v1/metrics/write", &[], write_request(series("queued", 3))).await;
    for (tenant, lines) in [("team-a", json!([["1", "a"], ["2", "b"]])), ("team-b", json!([["3", "c"]]))] {
        let body = json!({ "streams": [{ "stream": { "job": "j" }, "values": lines }] }).to_string();
        collector.push(logs, "/loki/api/v1/push", &[json, ("x-scope-orgid", tenant)], body.into()).await;
    }
    let span = json!({ "traceId": "01".repeat(16), "spanId": "02".repeat(8), "name": "span" });
    let resource = json!({ "attributes": [{ "key": "service.name", "value": { "stringValue": "shop" } }] });
    let body = json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": [{ "spans": [span] }] }] })
        .to_string();
    let headers = [json, ("authorization", TOKEN), ("x-scope-orgid", "team-c")];
    collector.push(traces, "/v1/traces", &headers, body.into()).await;
    collector.push(profiles, "/ingest?name=app", &[], b"main;work 1".to_vec()).await;
    collector
}

/// The first segment file of the remote write queue.
fn metrics_segment(root: &Path) -> PathBuf {
    root.join(format!("data/prometheus.remote_write.w/queue/main/{0:020}-{0:020}.v1", 0))
}

fn counts(report: &Value) -> [u64; 3] {
    ["delivered", "rejected", "remaining"].map(|field| report[field].as_u64().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn list_and_verify_work_on_queues_in_use_and_drain_rejects_them() {
    let (collector, unavailable_receiver) = collector_with_backlog().await;
    let root = collector.dir();
    assert_eq!(backlog(root).await, BACKLOG);
    let table = queue(root, &["list"]).await.stdout;
    assert!(contains(&table, "TENANT") && contains(&table, "team-c") && contains(&table, "yes"));
    assert!(queue(root, &["verify"]).await.status.success());
    let url = format!("--url={}", unavailable_receiver.url(""));
    let secret_without_name = format!("--header=Bearer {TOKEN}");
    for (flags, error) in [
        (&["--component", MODULE_WRITER][..], "is in use"),
        (&[], "select one"),
        (&["--component=loki.write.other"], "no queue matches"),
        (&["--component", MODULE_WRITER, "--protocol=otlp-grpc"], "--protocol"),
        (&["--component", MODULE_WRITER, &secret_without_name], "NAME: VALUE"),
        (&["--component", MODULE_WRITER, "--bearer-token-file=missing"], "--bearer-token-file"),
    ] {
        let output = queue(root, &[&["drain", &url][..], flags].concat()).await;
        assert!(output.status.code() == Some(1) && contains(&output.stderr, error), "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_delivers_each_signal_once_with_the_given_credentials() {
    let (collector, _unavailable_receiver) = collector_with_backlog().await;
    collector.kill().await;
    let root = collector.dir();
    std::fs::write(root.join("key"), format!("{TOKEN}\n")).unwrap();
    let receiver = Server::start(|_| build_response(200, "")).await;
    let url = format!("--url={}", receiver.url("/new"));
    let drain = ["drain", &url, "--header=X-Note: drained", "--header-file=X-Key=key"];
    for (flags, items, path, header) in [
        (
            &[
                "--component=prometheus.remote_write.w",
                "--bearer-token-file=key",
                "--external-label=dc=north",
            ][..],
            3,
            "/new",
            ("authorization", &*format!("Bearer {TOKEN}")),
        ),
        (&["--component", MODULE_WRITER], 3, "/new", ("x-scope-orgid", "team-b")),
        (&["--endpoint=traces"], 1, "/new/v1/traces", ("x-scope-orgid", "team-c")),
        (
            &["--component=pyroscope.write.w", "--username=u", "--password-file=key"],
            1,
            "/new/ingest",
            ("authorization", "Basic dTpzM2NyM3QtdDBrZW4="),
        ),
    ] {
        let (code, report) = queue_json(root, &[&drain[..], flags].concat()).await;
        assert_eq!((code, counts(&report)), (0, [items, 0, 0]), "{report}");
        let requests = receiver.take();
        for request in &requests {
            assert_eq!(request.uri().path(), path);
            assert!(request.headers()["x-note"] == "drained" && request.headers()["x-key"] == TOKEN);
        }
        assert!(requests.iter().any(|request| request.headers()[header.0] == header.1), "{requests:?}");
        assert_eq!(contains(requests[0].body(), "north"), flags.contains(&"--external-label=dc=north"));
        let (code, report) = queue_json(root, &[&drain[..], flags].concat()).await;
        assert_eq!((code, counts(&report), receiver.take().len()), (0, [0, 0, 0], 0), "{report}");
    }
    assert!(backlog(root).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_applies_the_labels_and_rules_of_the_endpoint() {
    let (port, unavailable) = (free_port(), Server::start(|_| build_response(503, "")).await);
    let config = format!(
        r#"
prometheus.receive_http "in" {{
  http {{
    listen_address = "127.0.0.1"
    listen_port    = {port}
  }}
  forward_to = [prometheus.remote_write.w.receiver]
}}
prometheus.remote_write "w" {{
  external_labels = {{dc = "north", zone = "first"}}
  endpoint {{
    url = "{}"
    write_relabel_config {{
      source_labels = ["__name__"]
      regex         = "private\\w*"
      action        = "drop"
    }}
    write_relabel_config {{
      source_labels = ["__name__"]
      regex         = "card_\\d+"
      target_label  = "__name__"
      replacement   = "card_masked"
    }}
  }}
}}
"#,
        unavailable.url("")
    );
    let collector = Collector::with(&config).experimental().start().await;
    let pushed = [series("private_key", 1), series("card_4111", 1)].concat();
    collector.push(port, "/api/v1/metrics/write", &[], write_request(pushed)).await;
    collector.kill().await;

    // A failed attempt must not change what the next one sends.
    let (root, url) = (collector.dir(), format!("--url={}", unavailable.url("")));
    run_queue(root, &["drain", "data", &url, "--timeout=1s", "--external-label=dc=other"]).await;

    let backend = Server::start(|_| build_response(200, "")).await;
    let url = format!("--url={}", backend.url(""));
    let output = run_queue(root, &["drain", "data", &url, "--external-label=zone=second"]).await;
    assert!(output.status.success() && contains(&output.stdout, "Delivered: 1\n"), "{output:?}");

    let bodies = backend.take().into_iter().map(|request| request.into_body());
    let sent: Vec<u8> =
        bodies.flat_map(|body| snap::raw::Decoder::new().decompress_vec(&body).unwrap()).collect();
    let found = ["card_masked", "north", "second", "private_key", "4111"].map(|text| contains(&sent, text));
    assert_eq!(found, [true, true, true, false, false]);
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_keeps_undelivered_items_and_counts_rejected_ones() {
    let (collector, unavailable_receiver) = collector_with_backlog().await;
    collector.kill().await;
    let root = collector.dir();
    let receiver_file = metrics_segment(root).with_file_name("receiver");
    let receiver_hash = std::fs::read(&receiver_file).unwrap();
    let url = format!("--url={}", unavailable_receiver.url("/other"));
    let (code, report) =
        queue_json(root, &["drain", &url, "--component=prometheus.remote_write.w", "--timeout=2s"]).await;
    assert_eq!((code, counts(&report), &report["stoppedBy"]), (1, [0, 0, 3], &json!("timeout")), "{report}");
    assert_eq!(backlog(root).await, BACKLOG);
    assert_eq!(std::fs::read(&receiver_file).unwrap(), receiver_hash);

    let rejecting_receiver = Server::start(|_| build_response(400, "too old")).await;
    let url = format!("--url={}", rejecting_receiver.url("/v1/traces"));
    for (flag, items) in [
        ("--component=prometheus.remote_write.w", 3),
        (&*format!("--component={MODULE_WRITER}"), 3),
        ("--endpoint=traces", 1),
        ("--component=pyroscope.write.w", 1),
    ] {
        let (code, report) = queue_json(root, &["drain", &url, flag]).await;
        assert_eq!((code, counts(&report)), (1, [0, items, 0]), "{report}");
        assert!(report["lastError"].as_str().is_some_and(|error| error.contains("400")), "{report}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn verify_reports_the_file_and_offset_of_a_corrupt_record() {
    let (collector, _unavailable_receiver) = collector_with_backlog().await;
    collector.kill().await;
    let root = collector.dir();
    let segment = metrics_segment(root).canonicalize().unwrap();
    let mut bytes = std::fs::read(&segment).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    std::fs::write(&segment, &bytes).unwrap();
    let (code, queues) = queue_json(root, &["verify"]).await;
    let problems: Vec<_> =
        queues.as_array().unwrap().iter().flat_map(|queue| queue["problems"].as_array().unwrap()).collect();
    let [problem] = problems[..] else { panic!("{queues}") };
    assert_eq!((code, problem["file"].as_str()), (1, segment.to_str()));
    let offset = problem["offset"].as_u64().unwrap();
    assert_eq!(offset + problem["bytes"].as_u64().unwrap(), bytes.len() as u64);
    let text = queue(root, &["verify"]).await.stdout;
    assert!(contains(&text, &format!("{}: offset {offset}", segment.display())));
    assert!(contains(&queue(root, &["list"]).await.stderr, "queue verify"));
    assert_eq!(std::fs::read(&segment).unwrap(), bytes, "neither command modifies the queue");

    let receiver = Server::start(|_| build_response(200, "")).await;
    let url = format!("--url={}", receiver.url(""));
    let (code, report) = queue_json(root, &["drain", &url, "--component=prometheus.remote_write.w"]).await;
    assert_eq!((code, report["problems"].as_array().unwrap().len()), (1, 1), "{report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn drain_does_not_report_a_partial_write_as_delivered() {
    let (collector, _unavailable_receiver) = collector_with_backlog().await;
    collector.kill().await;
    let receiver =
        Server::start(|_| build_response(400, "too old (err-mimir-sample-timestamp-too-old)")).await;
    let url = format!("--url={}", receiver.url(""));
    let (code, report) =
        queue_json(collector.dir(), &["drain", &url, "--component=prometheus.remote_write.w"]).await;
    assert_eq!((code, counts(&report), &report["unconfirmed"]), (1, [0, 1, 0], &json!(2)), "{report}");
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_tenant_stays_in_its_partition_until_later_drain() {
    let (collector, _unavailable_receiver) = collector_with_backlog().await;
    collector.kill().await;
    let root = collector.dir();
    let status = |tenant: &http::HeaderValue| if tenant == "team-a" { 401 } else { 204 };
    let denying_receiver =
        Server::start(move |request| build_response(status(&request.headers()["x-scope-orgid"]), "")).await;
    let url = format!("--url={}", denying_receiver.url(""));
    let (code, report) =
        queue_json(root, &["drain", &url, "--component", MODULE_WRITER, "--timeout=5s"]).await;
    assert_eq!((code, counts(&report)), (1, [1, 0, 2]), "{report}");
    assert_eq!(backlog(root).await[..2], [BACKLOG[0], BACKLOG[2]]);

    let receiver = Server::start(|_| build_response(204, "")).await;
    let url = format!("--url={}", receiver.url(""));
    let (code, report) = queue_json(root, &["drain", &url, "--component", MODULE_WRITER]).await;
    assert_eq!((code, counts(&report)), (0, [2, 0, 0]), "{report}");
    assert_eq!(backlog(root).await, BACKLOG[2..]);
}

/// The rows of `dead-letters`, as `tenant source items`.
async fn dead_letters(root: &Path, flags: &[&str]) -> Vec<String> {
    let output = run_queue(root, &[&["dead-letters", "--output=json"], flags].concat()).await;
    let listing: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));

    let queues = listing["queues"].as_array().unwrap();
    let rows = queues.iter().flat_map(|queue| queue["groups"].as_array().unwrap()).map(|group| {
        let text = |field: &str| group[field].as_str().unwrap_or("-");
        format!("{} {} {}", text("tenant"), text("source"), group["items"])
    });
    rows.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_of_each_signal_follow_a_corrected_endpoint_and_are_replayed() {
    let is_up = Arc::new(AtomicBool::new(false));
    let responds = is_up.clone();
    let strict_receiver = Server::start(move |request| {
        // The OTLP sender waits until its span is on disk, and would get an earlier rejection itself.
        if !responds.load(Relaxed) {
            return build_response(503, "starting");
        }

        // An empty request has only the framing of gzip or snappy.
        let framing_bytes = if request.uri().path() == "/v1/traces" { 32 } else { 1 };
        let has_data = request.body().len() > framing_bytes;
        if has_data { build_response(400, "over the <limit>") } else { build_response(200, "") }
    })
    .await;
    let collector = collector_with_data(&strict_receiver.url("")).await;
    let root = collector.dir();
    is_up.store(true, Relaxed);

    let expected = [r#"team-a {job="j"} 2"#, r#"team-b {job="j"} 1"#, "team-c shop 1", "-  3", "- app 1"];
    let server = format!("--server={}", collector.address());
    wait_until("all data is set aside", TIMEOUT, async || dead_letters(root, &[&server]).await == expected)
        .await;

    let (_, page) = collector.get("/").await;
    assert!(page.contains("8 rejected items") && page.contains("shop") && !page.contains(TOKEN), "{page}");

    let premature = run_queue(root, &["replay", &server]).await;
    assert_eq!(premature.status.code(), Some(1));
    assert!(contains(&premature.stdout, "Rejected again: 8"), "{premature:?}");
    assert!(contains(&premature.stdout, "over the <limit>"), "{premature:?}");

    collector.stop_cleanly().await;
    assert_eq!(dead_letters(root, &["--storage.path=data", "--storage.path=otelcol"]).await, expected);

    // The new name changes the directories of the queues.
    let receiver = Server::start(|_| build_response(200, "")).await;
    let config = std::fs::read_to_string(root.join("config.alloy")).unwrap();
    let config = config.replace(&strict_receiver.url(""), &receiver.url("")).replace("main", "new");
    std::fs::write(root.join("config.alloy"), config).unwrap();
    collector.restart().await;

    let traces = run_queue(root, &["replay", &server, "--endpoint=traces"]).await;
    assert!(traces.status.success() && contains(&traces.stdout, "Delivered:      1"), "{traces:?}");
    let [request] = &receiver.take()[..] else { panic!("only the span is sent") };
    assert_eq!(request.headers()["authorization"], TOKEN);

    let others = run_queue(root, &["replay", &server]).await;
    assert!(others.status.success() && contains(&others.stdout, "Delivered:      7"), "{others:?}");
    assert!(dead_letters(root, &[&server]).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn one_node_lists_and_replays_the_dead_letters_of_its_peer() {
    let is_corrected = Arc::new(AtomicBool::new(false));
    let accepts_all = is_corrected.clone();
    let receiver = Server::start(move |request| {
        let is_valid = accepts_all.load(Relaxed) || !scrape_numbers(request.body()).contains(&0);
        if is_valid { build_response(204, "") } else { build_response(400, "value not allowed") }
    })
    .await;
    let (target, _) = counting_target(0).await;

    let config = r#"
prometheus.scrape "app" {
  targets         = encoding.from_json(sys.env("TARGETS"))
  scrape_interval = "1s"
  scrape_timeout  = "1s"
  forward_to      = [prometheus.remote_write.w.receiver]
}
prometheus.remote_write "w" {
  endpoint { url = sys.env("URL") }
}
"#;
    let launcher =
        |targets: Value| Collector::with(config).env("URL", receiver.url("")).env("TARGETS", targets);

    let idle = launcher(json!([])).node("idle", None).start().await;
    let targets = json!([{ "__address__": target.address().to_string(), "job": "j", "instance": "i" }]);
    let _scraper = launcher(targets).node("scraper", Some(&idle)).spawn();

    let (root, server) = (idle.dir(), format!("--server={}", idle.address()));
    let is_listed = async || dead_letters(root, &[&server]).await == ["- job=j instance=i 1"];
    wait_until("the sample is set aside", TIMEOUT, is_listed).await;

    is_corrected.store(true, Relaxed);
    drop(receiver.take());
    let output = run_queue(root, &["replay", &server]).await;
    assert!(output.status.success() && contains(&output.stdout, "Delivered:      1"), "{output:?}");
    assert!(receiver.take().iter().any(|request| scrape_numbers(request.body()) == [0]));
}

//! The command line from a new user's perspective: invalid files, wrong flags, reloads, signals and secrets.

use std::process::Output;
use std::time::Duration;

use harness::{Collector, TIMEOUT, get_as, repository_path, wait_until};
use process_kit::process::Signal;
use rustix::process::{Pid, kill_process};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Requests a page as HTML.
async fn html(running: &Collector, path: &str) -> (u16, String) {
    get_as(&running.url(path), "text/html").await
}

/// Sends SIGTERM repeatedly until the process exits.
async fn force_shutdown(running: &Collector) {
    wait_until("the process exits", TIMEOUT, || async {
        running.signal(Signal::Terminate);
        running.exit_status().is_some()
    })
    .await;
}

#[tokio::test]
async fn convert_prints_no_control_characters() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("prometheus.yml");
    let job = r#"{job_name: "a\e[2J\u202E", "b\e[2J\u202E": 1, static_configs: [{targets: ["c\u202E:1"]}]}"#;
    std::fs::write(&file, format!("\"d\\e[2J\\u202E\": 1\nscrape_configs: [{job}]\n")).unwrap();

    let output =
        Collector::run(&["convert", "--source-format=prometheus", "--bypass-errors", file.to_str().unwrap()])
            .await;

    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(text.contains("[2J") && !text.contains(['\u{1b}', '\u{202e}']), "{text:?}");
}

#[tokio::test]
async fn invalid_file_reports_all_errors_with_positions_and_suggestions() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("broken.alloy");
    let source = "prometheus.relable \"a\" { forward_to = [] }\nprometheus.scrape \"b\" {\n\ttargets = []\n\tforward_to = []\n\t\
                  scrape_intervall = \"5s\"\n}\nprometheus.relabel \"c\" { forward_to = [prometheus.remote_write.nope.receiver] }\n";
    std::fs::write(&file, source).unwrap();
    let file = file.to_str().unwrap();
    for arguments in [vec!["run", "--server.http.listen-addr=127.0.0.1:0", file], vec!["validate", file]] {
        let output = Collector::run(&arguments).await;
        let text = stderr(&output);
        assert_eq!(output.status.code(), Some(1), "{text}");
        for part in [
            "broken.alloy:1:1",
            "prometheus.relabel",
            "broken.alloy:5:2",
            "scrape_interval",
            "broken.alloy:7:",
            "does not exist",
        ] {
            assert!(text.contains(part), "{part} is missing from:\n{text}");
        }
        assert!(!text.contains("listening"), "{text}");
    }
}

#[tokio::test]
async fn invalid_values_are_all_reported_before_startup() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("broken.alloy");
    let source = "prometheus.scrape \"slow\" {\n\ttargets = discovery.file.f.targets\n\tforward_to = [prometheus.remote_write.w.receiver]\n\t\
                  scrape_interval = \"5s\"\n\tscrape_timeout = \"9s\"\n}\n\
                  prometheus.relabel \"r\" {\n\tforward_to = [prometheus.remote_write.w.reciever]\n\trule {\n\t\tregex = \"(\"\n\t}\n}\n\
                  prometheus.remote_write \"w\" {\n\tendpoint {\n\t\turl = \"http://127.0.0.1:1/\"\n\t\tqueue_config {\n\t\t\tmin_shards = 0\n\t\t}\n\t}\n}\n\
                  discovery.file \"f\" {\n\tfiles = [\"/tmp/*.toml\"]\n}\nlogging {\n\tlevel = \"loud\"\n}\n";
    std::fs::write(&file, source).unwrap();
    let file = file.to_str().unwrap();
    // A peer that would detect a connection from this node.
    let peer = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = peer.local_addr().unwrap().to_string();
    for arguments in [
        vec!["join", "--peers", &address, "--server.http.listen-addr=127.0.0.1:0", file],
        vec!["validate", file],
    ] {
        let output = Collector::run(&arguments).await;
        let text = stderr(&output);
        assert_eq!(output.status.code(), Some(1), "{text}");
        for part in [
            "broken.alloy:1:1: scrape_timeout (9s) greater than scrape_interval (5s)",
            "broken.alloy:8:",
            "did you mean `receiver`?",
            "broken.alloy:9:2",
            "broken.alloy:13:1",
            "min_shards",
            "broken.alloy:21:1",
            "toml",
            "broken.alloy:25:",
        ] {
            assert!(text.contains(part), "{part} is missing from:\n{text}");
        }
        assert!(!text.contains("listening"), "{text}");
    }
    peer.set_nonblocking(true).unwrap();
    assert!(peer.accept().is_err(), "no peer was dialed");
}

#[tokio::test]
async fn configuration_with_only_warnings_is_valid() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("seed.alloy");
    std::fs::write(&file, "logging {\n\tlevel = 'info' # as loud as usual\n}\n").unwrap();
    let output = Collector::run(&["validate", file.to_str().unwrap()]).await;
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    assert!(stderr(&output).contains("seed.alloy:2:"), "{}", stderr(&output));
}

#[tokio::test]
async fn invalid_usage_exits_with_2_and_suggests_nearest_flag() {
    let output = Collector::run(&["run", "--cluster.enable", "x.alloy"]).await;
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("--cluster.enabled"), "{}", stderr(&output));
    let output = Collector::run(&["run", "--cluster.enable-tls", "x.alloy"]).await;
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("--cluster.tls-ca-path"), "{}", stderr(&output));
    let output = Collector::run(&["run", "--server.http.enable-graphql", "x.alloy"]).await;
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("not supported yet"), "{}", stderr(&output));
    let output = Collector::run(&["run", "--server.http.enable-pprof", "--log.level=debug", "x.alloy"]).await;
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("logging { level = \"debug\" }"), "{}", stderr(&output));
    let output = Collector::run(&["one.alloy"]).await;
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("did you mean `collector run one.alloy`?"), "{}", stderr(&output));
    let output = Collector::run(&["run", "missing.alloy"]).await;
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("missing.alloy"), "{}", stderr(&output));
}

#[tokio::test]
async fn unsupported_peer_provider_error_omits_its_arguments() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("empty.alloy");
    std::fs::write(&file, "").unwrap();
    let pairs = "--cluster.discover-peers=provider=aws tag_value=hunter2";
    let output = Collector::run(&[
        "run",
        "--cluster.enabled",
        pairs,
        "--server.http.listen-addr=127.0.0.1:0",
        file.to_str().unwrap(),
    ])
    .await;
    assert_eq!(output.status.code(), Some(1));
    let text = stderr(&output);
    assert!(
        text.contains("provider aws is not supported") && text.contains("k8s") && !text.contains("hunter2"),
        "{text}"
    );
}

#[tokio::test]
async fn closed_output_pipe_prints_no_error() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("broken.alloy");
    std::fs::write(&file, "nonsense \"x\" { }\n").unwrap();
    let file = file.to_str().unwrap();
    let run = ["run", "--server.http.listen-addr=127.0.0.1:0", file];
    for (arguments, code) in
        [(&["version"][..], 141), (&["completion", "bash"], 141), (&["validate", file], 141), (&run, 1)]
    {
        let mut command = Collector::command();
        let closed = || std::io::pipe().unwrap().1;
        command.args(arguments).stdout(closed());
        // Errors of these two go to standard error.
        let logged = arguments.last() == Some(&file);
        command.stderr(if logged { closed().into() } else { std::process::Stdio::piped() });
        let output = tokio::time::timeout(TIMEOUT, command.spawn().unwrap().wait_with_output())
            .await
            .unwrap()
            .unwrap();
        assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(code), ""), "{arguments:?}");
    }
    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    let full = Collector::command()
        .arg("version")
        .stdout(full)
        .stderr(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let output = full.wait_with_output().await.unwrap();
    assert!(output.status.code() == Some(1) && stderr(&output).contains("No space left"), "{output:?}");
}

#[tokio::test]
async fn fmt_prints_checks_and_writes_formatted_files() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a.alloy");
    std::fs::write(&file, "logging{\nlevel='info' # why\n}\n").unwrap();
    let name = file.to_str().unwrap();
    let formatted = "logging {\n\tlevel = \"info\" // why\n}\n";
    assert_eq!(Collector::run(&["fmt", "-t", name]).await.status.code(), Some(1));
    assert_eq!(String::from_utf8(Collector::run(&["fmt", name]).await.stdout).unwrap(), formatted);
    assert_eq!(Collector::run(&["fmt", "-w", name]).await.status.code(), Some(0));
    assert_eq!(std::fs::read_to_string(&file).unwrap(), formatted);
    assert_eq!(Collector::run(&["fmt", "-t", name]).await.status.code(), Some(0));
    assert_eq!(Collector::run(&["fmt", "-w", "-"]).await.status.code(), Some(1));

    // Several files, a directory and an invalid file.
    std::fs::write(dir.path().join("b.alloy"), "logging{}").unwrap();
    std::fs::write(dir.path().join("c.alloy"), "logging{").unwrap();
    std::fs::write(dir.path().join("notes.txt"), "logging{").unwrap();
    let all = dir.path().to_str().unwrap();
    let check_output = Collector::run(&["fmt", "-t", all]).await;
    let logged = stderr(&check_output);
    assert_eq!(check_output.status.code(), Some(1));
    assert!(
        logged.contains("b.alloy is not formatted")
            && logged.contains("c.alloy:1")
            && !logged.contains("a.alloy"),
        "{logged}"
    );
    let diff_output =
        Collector::run(&["fmt", "--diff", name, dir.path().join("b.alloy").to_str().unwrap()]).await;
    assert_eq!(diff_output.status.code(), Some(0));
    let difference = String::from_utf8(diff_output.stdout).unwrap();
    assert!(
        difference.contains("-logging{}\n")
            && difference.contains("+logging { }\n")
            && !difference.contains("a.alloy"),
        "{difference}"
    );
    assert_eq!(Collector::run(&["fmt", "-w", all]).await.status.code(), Some(1), "one file is invalid");
    assert_eq!(
        std::fs::read_to_string(dir.path().join("b.alloy")).unwrap(),
        "logging { }\n",
        "the others are formatted"
    );
}

#[tokio::test]
async fn version_completion_and_man_commands_produce_output() {
    for arguments in [["--version"], ["version"]] {
        let version = String::from_utf8(Collector::run(&arguments).await.stdout).unwrap();
        assert!(version.starts_with(concat!("collector ", env!("CARGO_PKG_VERSION"))), "{version}");
        if repository_path(".git").exists() && option_env!("COLLECTOR_BUILD_COMMIT").is_none() {
            let (commit, date) =
                version.trim().split_once(" (").unwrap().1.trim_end_matches(')').split_once(' ').unwrap();
            assert!(commit.len() >= 40 && date.starts_with("20"), "{version}");
        }
    }
    let script = String::from_utf8(Collector::run(&["completion", "bash"]).await.stdout).unwrap();
    assert!(script.contains("--server.http.listen-addr") && script.contains("log-level"), "{script}");
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(
        Collector::run(&["man", "--folder", dir.path().to_str().unwrap()]).await.status.code(),
        Some(0)
    );
    let page = std::fs::read_to_string(dir.path().join("collector-run.1")).unwrap();
    assert!(page.contains("storage.path"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn prometheus_file_is_converted_at_startup_and_on_reload() {
    let file = |job: &str| format!("scrape_configs: [{{job_name: {job}}}]\n");
    let running = Collector::with(&file("one")).flag("--config.format=prometheus").start().await;
    assert!(running.get("/api/v0/web/components").await.1.contains("prometheus.scrape.one"));

    std::fs::write(running.config_file(), format!("{}unknown_key: 1\n", file("two"))).unwrap();
    let (status, text) = running.get("/-/reload").await;
    assert!(status == 400 && text.contains("unknown_key cannot be converted"), "{status} {text}");
    assert!(running.get("/api/v0/web/components").await.1.contains("prometheus.scrape.one"));

    std::fs::write(running.config_file(), file("two")).unwrap();
    assert_eq!(running.get("/-/reload").await.0, 200);
    assert!(running.get("/api/v0/web/components").await.1.contains("prometheus.scrape.two"));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_reload_keeps_old_graph_and_valid_reload_applies() {
    let relabel_config = |label: &str| format!("prometheus.relabel \"{label}\" {{\n\tforward_to = []\n}}\n");
    let running = Collector::with(&relabel_config("one")).start().await;
    let contains = |label: &'static str| {
        let running = &running;
        async move {
            running.get("/api/v0/web/components").await.1.contains(&format!("prometheus.relabel.{label}\""))
        }
    };
    assert!(contains("one").await);

    std::fs::write(running.config_file(), "prometheus.relabel \"two\" {\n").unwrap();
    let (status, text) = running.get("/-/reload").await;
    assert_eq!(status, 400, "{text}");
    assert!(text.contains("config.alloy:"), "{text}");
    let (status, text) = html(&running, "/-/reload").await;
    assert!(
        status == 400 && text.contains("config.alloy:"),
        "a browser gets the same error: {status} {text}"
    );
    let (status, text) = html(&running, "/-/reload?back").await;
    assert!(status == 400 && text.contains("config.alloy:"), "the reload button gets the same error: {text}");
    assert!(contains("one").await, "the old graph keeps running");
    let logged = |trigger: &str| {
        let log = running.log();
        log.lines()
            .filter(|line| line.contains(&format!("trigger={trigger} ")))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let line = logged("/-/reload").pop().unwrap();
    assert!(line.contains("level=error") && line.contains("config.alloy:"), "{line}");
    kill_process(Pid::from_raw(running.pid().try_into().unwrap()).unwrap(), rustix::process::Signal::HUP)
        .unwrap();
    wait_until("the reload triggered by SIGHUP is logged", TIMEOUT, || async {
        !logged("SIGHUP").is_empty()
    })
    .await;
    assert!(logged("SIGHUP")[0].contains("config.alloy:"), "{:?}", logged("SIGHUP"));

    std::fs::write(
        running.config_file(),
        relabel_config("two").replace("forward_to", "max_cache_size = 0\n\tforward_to"),
    )
    .unwrap();
    let (status, text) = running.get("/-/reload").await;
    assert_eq!(status, 400, "{text}");
    assert!(text.contains("max_cache_size"), "{text}");
    assert!(contains("one").await && !contains("two").await, "an invalid value also keeps the old graph");

    std::fs::write(running.config_file(), relabel_config("two")).unwrap();
    assert_eq!(running.get("/-/reload").await.0, 200);
    assert!(contains("two").await && !contains("one").await);

    std::fs::write(running.config_file(), relabel_config("three")).unwrap();
    wait_until("the watched file is reloaded", Duration::from_secs(20), || contains("three")).await;

    running.stop_within(Duration::from_secs(25)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unreachable_endpoints_are_reported_in_health_and_metrics() {
    let config = "prometheus.scrape \"dead\" {\n\ttargets = [{\"__address__\" = \"127.0.0.1:1\"}]\n\tforward_to = [prometheus.remote_write.dead.receiver]\n\t\
                  scrape_interval = \"200ms\"\n\tscrape_timeout = \"200ms\"\n}\n\
                  prometheus.remote_write \"dead\" {\n\tendpoint {\n\t\turl = \"http://127.0.0.1:1/write\"\n\t\tqueue_config {\n\t\t\tbatch_send_deadline = \"100ms\"\n\t\t}\n\t}\n}\n\
                  prometheus.exporter.self \"alive\" { }\n";
    let running = Collector::with(config).start().await;
    wait_until("both components are unhealthy", Duration::from_secs(20), || async {
        let (_, text) = running.get("/api/v0/web/components").await;
        let components: Vec<serde_json::Value> = serde_json::from_str(&text).unwrap();
        let unhealthy = components.iter().filter(|component| component["health"]["state"] == "unhealthy");
        let mut ids = Vec::from_iter(unhealthy.filter_map(|component| component["localID"].as_str()));
        ids.sort_unstable();
        ids == ["prometheus.remote_write.dead", "prometheus.scrape.dead"]
    })
    .await;
    let (_, scrape) = running.get("/api/v0/web/components/prometheus.scrape.dead").await;
    assert!(scrape.contains("all 1 targets are down"), "{scrape}");
    let (_, targets) = running.get("/api/v1/targets").await;
    assert!(targets.contains("\"health\":\"down\""), "{targets}");
    let (_, metrics) = running.get("/metrics").await;
    assert!(
        metrics.contains("alloy_component_controller_running_components{")
            && metrics.contains("health_type=\"unhealthy\""),
        "{metrics}"
    );
    for probe in ["/-/ready", "/-/healthy"] {
        assert_eq!(running.get(probe).await.0, 200, "{probe}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ui_and_its_links_use_the_path_prefix() {
    let config = "prometheus.exporter.self \"own\" { }\n";
    let running = Collector::with(config).flag("--server.http.ui-path-prefix=/telemetry").start().await;
    for path in ["/telemetry", "/telemetry/"] {
        let (status, page) = html(&running, path).await;
        assert_eq!(status, 200, "{path}: {page}");
        let component = "href=\"/telemetry/component/prometheus.exporter.self.own\"";
        for part in [component, "href=\"/telemetry/targets\"", "href=\"/telemetry/metrics\""] {
            assert!(page.contains(part), "{path}: {part} is missing from:\n{page}");
        }
        let style = page.split("href=\"").find_map(|part| part.split_once(".css\"")).unwrap().0;
        assert!(running.get(&format!("{style}.css")).await.1.contains("color-scheme"), "{style}");
    }
    for path in ["/telemetry/api/v1/targets", "/telemetry/metrics", "/metrics", "/telemetry/-/reload"] {
        assert_eq!(running.get(path).await.0, 200, "{path}");
    }
    assert_eq!(running.get("/").await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_page_is_served_as_html_and_text() {
    let config = "prometheus.scrape \"dead\" {\n\ttargets = [{\"__address__\" = \"127.0.0.1:1\"}]\n\tforward_to = []\n\t\
                  scrape_interval = \"200ms\"\n\tscrape_timeout = \"200ms\"\n}\n";
    let many_targets: String = (0..20).map(|host| format!("{{\"__address__\" = \"h{host}\"}}, ")).collect();
    let config = format!("{config}discovery.relabel \"many\" {{\n\ttargets = [{many_targets}]\n}}\n");
    let running = Collector::with(&config).start().await;
    wait_until("the target is down", Duration::from_secs(20), || async {
        running.get("/").await.1.contains("127.0.0.1:1 is down")
    })
    .await;
    let (_, targets) = running.get("/api/v1/targets").await;
    let key = targets.split("\"key\":\"").nth(1).unwrap().split('"').next().unwrap();
    for (path, part) in [
        ("/component/prometheus.scrape.dead", "scrape_interval"),
        ("/targets?health=down", "http://127.0.0.1:1/metrics"),
        (&*format!("/target/prometheus.scrape.dead/{key}"), "Connection refused"),
        ("/clustering", "Clustering is disabled"),
        ("/graph", "2 components"),
        ("/component/discovery.relabel.many", "targets: 20 elements"),
        ("/component/discovery.relabel.many/arguments/targets?q=h17", "h17"),
        ("/reference", "loki.process"),
        ("/reference/prometheus.scrape", "scrape_interval"),
    ] {
        for (status, page) in [running.get(path).await, html(&running, path).await] {
            assert!(status == 200 && page.contains(part), "{path}: {status} {page}");
        }
        assert!(html(&running, path).await.1.ends_with("</html>"));
    }
    for path in ["/component/no.such", "/target/prometheus.scrape.dead/xyz", "/reference/no.such"] {
        assert_eq!(html(&running, path).await.0, 404, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn live_debugging_streams_data_only_while_enabled() {
    let scrape = "prometheus.exporter.self \"own\" { }\nprometheus.scrape \"own\" {\n\ttargets = prometheus.exporter.self.own.targets\n\t\
                  forward_to = []\n\tscrape_interval = \"200ms\"\n\tscrape_timeout = \"200ms\"\n}\n";
    let running = Collector::with(scrape).start().await;
    let mut stream = TcpStream::connect(running.address()).await.unwrap();
    let request = "GET /api/v1/debug/prometheus.scrape.own?q=up HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n";
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut lines = BufReader::new(stream).lines();
    let first = async {
        loop {
            let line = lines.next_line().await.unwrap().unwrap();
            if line.starts_with('{') {
                break line;
            }
        }
    };
    let line = tokio::time::timeout(TIMEOUT, first).await.unwrap();
    assert!(line.contains("up") && line.contains("\"what\":\"sent\""), "{line}");

    let path = "/debug/prometheus.scrape.own";
    let disabled_config = format!("{scrape}livedebugging {{\n\tenabled = false\n}}\n");
    std::fs::write(running.config_file(), disabled_config).unwrap();
    assert_eq!(running.get("/-/reload").await.0, 200);
    let (status, text) = running.get(path).await;
    assert!(status == 403 && text.contains("enabled = true"), "{status} {text}");
    assert!(html(&running, path).await.1.contains("enabled = true"));
    // Existing streams are closed.
    let last_chunk = Some("0".to_owned());
    let stream_end = async { while lines.next_line().await.unwrap() != last_chunk {} };
    tokio::time::timeout(TIMEOUT, stream_end).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn secrets_never_appear_in_logs_or_responses() {
    const CANARIES: [&str; 5] =
        ["canary-password", "canary-token", "canary-userinfo", "canary-header", "canary-key"];
    let config = "prometheus.scrape \"s\" {\n\ttargets = [{\"__address__\" = \"127.0.0.1:1\"}]\n\tforward_to = [prometheus.remote_write.w.receiver]\n\t\
                  scrape_interval = \"200ms\"\n\tscrape_timeout = \"200ms\"\n\tbasic_auth {\n\t\tusername = \"u\"\n\t\tpassword = \"canary-password\"\n\t}\n}\n\
                  prometheus.remote_write \"w\" {\n\tendpoint {\n\t\turl = \"http://u:canary-userinfo@127.0.0.1:1/write\"\n\t\tbearer_token = \"canary-token\"\n\t\t\
                  http_headers = { \"X-Key\" = [\"canary-header\"] }\n\t\theaders = { \"X-Api-Key\" = \"canary-key\" }\n\t\tqueue_config {\n\t\t\tbatch_send_deadline = \"100ms\"\n\t\t}\n\t}\n}\n";
    let running = Collector::with(config).start().await;
    wait_until("both components fail", Duration::from_secs(20), || async {
        running.get("/api/v1/problems").await.1.contains("prometheus.remote_write.w")
    })
    .await;
    let mut all_output = running.log();
    for path in [
        "/metrics",
        "/-/healthy",
        "/api/v0/web/components",
        "/api/v0/web/components/prometheus.scrape.s",
        "/api/v0/web/components/prometheus.remote_write.w",
        "/api/v1/targets?scope=cluster",
        "/api/v1/problems",
        "/",
        "/targets",
        "/component/prometheus.scrape.s",
        "/component/prometheus.remote_write.w",
    ] {
        all_output.push_str(&running.get(path).await.1);
        all_output.push_str(&html(&running, path).await.1);
    }
    std::fs::write(running.config_file(), config.replace("scrape_timeout", "scrape_timeoutt")).unwrap();
    all_output.push_str(&running.get("/-/reload").await.1);
    force_shutdown(&running).await;
    all_output.push_str(&running.log());
    for canary in CANARIES {
        assert!(
            !all_output.contains(canary),
            "{canary} leaked in: {}",
            all_output.lines().find(|line| line.contains(canary)).unwrap_or_default()
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn second_signal_exits_without_waiting_for_hung_receiver() {
    // This receiver accepts connections but never responds.
    let receiver = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let running = Collector::with(&self_scrape(receiver.local_addr().unwrap(), "")).start().await;
    let _request =
        tokio::time::timeout(TIMEOUT, receiver.accept()).await.expect("a request is sent").unwrap();
    force_shutdown(&running).await;
    assert!(running.log().contains("received a second exit signal"), "{}", running.log());
}

/// A configuration that scrapes the collector itself and writes to `receiver`.
fn self_scrape(receiver: std::net::SocketAddr, logging: &str) -> String {
    format!(
        "logging {{\n{logging}\n}}\nprometheus.exporter.self \"me\" {{ }}\nprometheus.scrape \"me\" {{\n\ttargets = prometheus.exporter.self.me.targets\n\t\
         forward_to = [prometheus.remote_write.w.receiver]\n\tscrape_interval = \"200ms\"\n\tscrape_timeout = \"200ms\"\n}}\n\
         prometheus.remote_write \"w\" {{\n\tendpoint {{\n\t\turl = \"http://{receiver}/write\"\n\t\tqueue_config {{\n\t\t\tbatch_send_deadline = \"100ms\"\n\t\t}}\n\t}}\n}}\n"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn logs_use_configured_format_and_report_first_delivery() {
    let receiver = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = receiver.local_addr().unwrap();
    let router = axum::Router::new().fallback(|| async { http::StatusCode::NO_CONTENT });
    tokio::spawn(async move { axum::serve(receiver, router).await });
    let running = Collector::with(&self_scrape(address, "format = \"json\"")).start().await;
    let flow_message = format!("scraping 1 target, sending to {address}");
    wait_until("the first delivery is logged", TIMEOUT, || async { running.log().contains(&flow_message) })
        .await;
    let lines: Vec<serde_json::Value> =
        running.log().lines().map(|line| serde_json::from_str(line).expect(line)).collect();
    assert_eq!(lines[0]["msg"], "listening", "{lines:?}");
    assert_eq!(lines.iter().filter(|line| line["msg"] == flow_message.as_str()).count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn tracing_block_exports_internal_traces_until_shutdown() {
    let config = "tracing {\n\tsampling_fraction = 1\n\twrite_to = [otelcol.exporter.debug.d.input]\n}\n\
                  otelcol.exporter.debug \"d\" {\n\tverbosity = \"detailed\"\n\tsampling_initial = 1000\n}\n";
    let running = Collector::with(config).start().await;
    let contains = |parts: &[&str]| {
        let log = running.log();
        parts.iter().all(|part| log.contains(part))
    };
    let evaluation = ["GraphEvaluate", "EvaluateNode", "parentSpanId", "GET /-/reload"];
    wait_until("an evaluation trace is exported", TIMEOUT, || async {
        running.get("/-/reload").await;
        contains(&evaluation)
    })
    .await;
    running.get("/-/healthy").await;
    running.stop().await;
    assert!(contains(&["GET /-/healthy"]), "{}", running.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn buffered_logs_are_flushed_when_initial_load_fails() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("c.alloy");
    // The configuration is valid. The missing file is detected when the component is built.
    std::fs::write(&file, "logging {\n\tformat = \"json\"\n}\nlocal.file \"gone\" {\n\tfilename = \"/nowhere/to/be/found\"\n}\n").unwrap();
    let storage = format!("--storage.path={}", dir.path().join("data").display());
    let output =
        Collector::run(&["run", "--server.http.listen-addr=127.0.0.1:0", &storage, file.to_str().unwrap()])
            .await;
    let text = stderr(&output);
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("\"listening\"") && text.contains("/nowhere/to/be/found"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn log_level_can_be_changed_temporarily_without_reload() {
    let running = Collector::with("logging {\n\tlevel = \"warn\"\n}\n").start().await;
    let hash = |metrics: String| {
        metrics.lines().find(|line| line.starts_with("alloy_config_hash{")).map(str::to_owned).unwrap()
    };
    let before = hash(running.get("/metrics").await.1);
    let log_level = async |arguments: &[&str]| {
        let output =
            Collector::run(&[&["log-level", "--server", &running.address()], arguments].concat()).await;
        assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
        String::from_utf8(output.stdout).unwrap()
    };
    assert_eq!(log_level(&[]).await, "warn\n");
    let set = log_level(&["debug", "--for", "1h"]).await;
    assert!(set.starts_with("debug for ") && set.ends_with(", then warn\n"), "{set}");
    // At level `warn`, a successful reload is not logged.
    assert_eq!(running.get("/-/reload").await.0, 200);
    assert!(running.log().contains("configuration reloaded"), "{}", running.log());
    assert_eq!(hash(running.get("/metrics").await.1), before);
    assert_eq!(log_level(&["info", "--for", "0"]).await, "info until the next restart, then warn\n");
    assert_eq!(log_level(&["configured"]).await, "warn\n");
    let rejected = Collector::run(&["log-level", "--server", &running.address(), "loud"]).await;
    assert!(
        rejected.status.code() == Some(2) && stderr(&rejected).contains("debug"),
        "{}",
        stderr(&rejected)
    );
    assert!(
        html(&running, "/").await.1.contains("\"/-/reload?back\""),
        "the reload button requests a redirect back"
    );
    let (status, profile) = running.get("/debug/pprof/").await;
    assert!(status == 200 && profile.contains("control") && profile.contains("VmRSS"), "{profile}");
}

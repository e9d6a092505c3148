//! A reload that would make the next start fail returns 400, and the last good state stays.

use std::net::{TcpListener, TcpStream};

use harness::{Collector, TIMEOUT, free_port, wait_until};
use loadtest::local_cluster::metric_sum;
use testkit::server::{Server, build_response};

async fn start(config: &str) -> Collector {
    Collector::with(config).experimental().start().await
}

/// Returns the response to the reload, after checking that the metric agrees with it.
async fn reload(collector: &Collector, config: &str) -> (u16, String) {
    collector.write_config(config);
    let (status, body) = collector.get("/-/reload").await;
    let successful = metric_sum(&collector.get("/metrics").await.1, "alloy_config_last_load_successful");
    assert_eq!(successful, Some(f64::from(status == 200)), "{status} {body}\n{config}");
    (status, body)
}

/// Checks that `bad` is rejected with `cause`, also when it is unchanged.
async fn assert_rejects(collector: &Collector, bad: &str, cause: &str) {
    for _ in 0..2 {
        let (status, body) = reload(collector, bad).await;
        assert!(status == 400 && body.contains(cause), "{status} {body}\n{bad}");
    }
}

async fn assert_accepts(collector: &Collector, good: &str) {
    let (status, body) = reload(collector, good).await;
    assert_eq!(status, 200, "{body}\n{good}");
}

/// Runs a command of the collector, and returns its exit code and standard error.
async fn run_command(arguments: &[&str]) -> (Option<i32>, String) {
    let output = Collector::run(arguments).await;
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

#[tokio::test]
async fn commands_report_readiness_and_the_outcome_of_a_reload() {
    let node = start("prometheus.exporter.self \"a\" { }").await;
    let server = format!("--server={}", node.address());
    for command in ["ready", "reload"] {
        assert_eq!(run_command(&[command, &server]).await, (Some(0), String::new()));
    }

    std::fs::write(node.config_file(), "local.file \"token\" { filename = \"/missing/token\" }").unwrap();
    let (code, error) = run_command(&["reload", &server]).await;
    assert!(code == Some(1) && error.contains("/missing/token"), "{error}");

    // No process has this ID, so a fallback to SIGHUP would fail with another error.
    let pid = format!("--pid={}", i32::MAX);
    let closed = format!("--server=127.0.0.1:{}", free_port());
    for arguments in [vec!["ready", &closed], vec!["reload", &closed, &pid]] {
        let (code, error) = run_command(&arguments).await;
        assert!(code == Some(1) && error.contains("check that a collector is running"), "{error}");
    }
}

fn is_listening(port: u16) -> bool {
    TcpStream::connect(("127.0.0.1", port)).is_ok()
}

/// One component of each implementation that listens on TCP, with `PORT` as a placeholder.
const LISTENERS: [&str; 5] = [
    "prometheus.receive_http \"x\" {\nforward_to = []\n\
     http {\nlisten_address = \"127.0.0.1\"\nlisten_port = PORT\n}\n}\n",
    "loki.source.api \"x\" {\nforward_to = []\n\
     http {\nlisten_address = \"127.0.0.1\"\nlisten_port = PORT\n}\n}\n",
    "pyroscope.receive_http \"x\" {\nforward_to = []\n\
     http {\nlisten_address = \"127.0.0.1\"\nlisten_port = PORT\n}\n}\n",
    "otelcol.receiver.otlp \"x\" {\noutput { }\nhttp {\nendpoint = \"127.0.0.1:PORT\"\n}\n}\n",
    "loki.source.syslog \"x\" {\nforward_to = []\nlistener {\naddress = \"127.0.0.1:PORT\"\n}\n}\n",
];

#[tokio::test(flavor = "multi_thread")]
async fn port_in_use_fails_reload_until_it_is_free() {
    let collector = start("").await;
    for listener in LISTENERS {
        let with_port = |port: u16| listener.replace("PORT", &port.to_string());
        let [old, new] = [free_port(), free_port()];
        assert_accepts(&collector, &with_port(old)).await;
        let in_use = TcpListener::bind(("127.0.0.1", new)).unwrap();
        assert_rejects(&collector, &with_port(new), &format!("listen on 127.0.0.1:{new}")).await;
        assert!(is_listening(old), "{listener}");
        assert_eq!(collector.get("/-/healthy").await.0, 200, "{listener}");
        drop(in_use);
        assert_accepts(&collector, &with_port(new)).await;
        assert!(is_listening(new) && !is_listening(old), "{listener}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_reload_releases_what_its_new_components_have_opened() {
    let collector = start("").await;
    let writer =
        format!("loki.write \"x\" {{\nendpoint {{\nurl = \"http://127.0.0.1:{}\"\n}}\n}}\n", free_port());

    for listener in LISTENERS {
        let port = free_port();
        let good = listener.replace("PORT", &port.to_string()) + &writer;
        let bad = good.clone() + "local.file \"token\" { filename = \"/missing/token\" }";
        assert_rejects(&collector, &bad, "/missing/token").await;
        assert!(!is_listening(port), "{listener}");

        let in_use = TcpListener::bind(("127.0.0.1", port)).unwrap();
        assert_rejects(&collector, &good, "listen on").await;
        drop(in_use);
        assert_accepts(&collector, &good).await;
        assert_accepts(&collector, "").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn statsd_exporter_needs_a_free_port_and_keeps_it_under_a_new_name() {
    let collector = start("").await;
    let config = |label: &str, port: u16| {
        format!(
            "prometheus.exporter.statsd {label:?} {{\nlisten_udp = \"\"\nlisten_tcp = \"127.0.0.1:{port}\"\n}}\n"
        )
    };
    let [own, taken] = [free_port(), free_port()];
    let _in_use = TcpListener::bind(("127.0.0.1", taken)).unwrap();

    assert_rejects(&collector, &config("a", taken), "failed to listen").await;
    assert_accepts(&collector, &config("a", own)).await;
    assert_rejects(&collector, &config("a", taken), "failed to listen").await;
    assert_accepts(&collector, &config("b", own)).await;
    wait_until("the exporter listens", TIMEOUT, || std::future::ready(is_listening(own))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn source_of_a_rejected_reload_sends_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let server = Server::start(|_| build_response(204, "")).await;
    let log = directory.path().join("app.log");
    std::fs::write(&log, "line\n").unwrap();
    let writer = format!(
        "loki.write \"x\" {{\nendpoint {{\nurl = {:?}\nbatch_wait = \"10ms\"\n}}\n}}\n",
        server.url("/")
    );
    let source = format!(
        "loki.source.file \"x\" {{\ntargets = [{{__path__ = {log:?}}}]\nforward_to = [loki.write.x.receiver]\n}}\n"
    );
    let source = source
        + &format!(
            "prometheus.scrape \"x\" {{\ntargets = [{{__address__ = \"{}\"}}]\nforward_to = []\n}}\n",
            server.address()
        );
    let collector = start(&format!("{writer}prometheus.exporter.self \"removed\" {{ }}")).await;

    let missing = "local.file \"token\" { filename = \"/missing/token\" }".to_owned();
    for bad in [missing, LISTENERS[1].replace("PORT", &server.address().port().to_string())] {
        assert_rejects(&collector, &format!("{writer}{source}{bad}"), "Failed to build").await;
    }

    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    assert!(
        server.take().iter().all(|request| request.body().len() <= 1 && request.uri().path() != "/metrics")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn http_block_without_its_password_leaves_the_listener_open() {
    let collector = start("").await;
    let http = |password: &str| {
        format!("http {{\nauth {{\nbasic {{\nusername = \"a\"\npassword = {password}\n}}\n}}\n}}\n")
    };

    assert_rejects(&collector, &http("sys.env(\"NEVER_SET\")"), "config.alloy:5:").await;
    let from_file = http("local.file.p.content") + "local.file \"p\" { filename = \"/missing/password\" }";
    assert_rejects(&collector, &from_file, "/missing/password").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ready_waits_for_a_configuration_and_reports_its_rejection() {
    let directory = tempfile::tempdir().unwrap();
    let token = directory.path().join("token");
    let node = start("prometheus.exporter.self \"a\" { }").await;
    let server = format!("--server={}", node.address());
    let ready = async |config: &std::path::Path, flag: &str| {
        run_command(&["ready", &server, "--config", config.to_str().unwrap(), flag]).await
    };

    let next = directory.path().join("next");
    std::fs::write(&next, format!("local.file \"token\" {{ filename = {token:?} }}")).unwrap();
    let (code, error) = ready(&next, "--timeout=1s").await;
    assert!(code == Some(1) && error.contains("has other files"), "{error}");

    std::fs::rename(next, node.config_file()).unwrap();
    let (code, error) = ready(&node.config_file(), "--timeout=1m").await;
    assert!(
        code == Some(1) && error.contains("rejects the configuration") && error.contains(".alloy:1:1"),
        "{error}"
    );
    assert_eq!(ready(&node.config_file(), "--revision=other").await, (Some(0), String::new()));

    std::fs::write(token, "secret").unwrap();
    wait_until("the watcher has retried", TIMEOUT, || async {
        node.get("/api/v1/config/status").await.1.contains("\"error\":null")
    })
    .await;
    assert_eq!(ready(&node.config_file(), "--timeout=1s").await, (Some(0), String::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn job_that_loses_its_targets_is_a_problem_until_the_edit_is_undone() {
    let server = Server::start(|_| build_response(200, "")).await;
    let config = |label: &str| {
        format!(
            "discovery.relabel \"pods\" {{\ntargets = [{{__address__ = \"{}\", __meta_annotation_scrape = \"true\"}}]\n\
             rule {{\nsource_labels = [\"__meta_annotation_{label}\"]\nregex = \"true\"\naction = \"keep\"\n}}\n}}\n\
             prometheus.scrape \"pods\" {{\ntargets = discovery.relabel.pods.output\nforward_to = []\n}}\n",
            server.address()
        )
    };
    let node = start(&config("scrape")).await;
    let contains = async |path: &str, text: &str| node.get(path).await.1.contains(text);
    wait_until("the target is known", TIMEOUT, || contains("/api/v1/targets", "scrapeUrl")).await;

    assert_accepts(&node, &config("scrap")).await;
    wait_until("the target is gone", TIMEOUT, async || !contains("/api/v1/targets", "scrapeUrl").await).await;
    assert!(contains("/api/v1/problems", "removed all targets").await);
    let effect = "targets of prometheus.scrape.pods from 1 to 0; changed discovery.relabel.pods";
    wait_until("the history has the effect", TIMEOUT, || contains("/api/v1/cluster/history", effect)).await;

    assert_accepts(&node, &config("scrape")).await;
    wait_until("the problem has ended", TIMEOUT, || async {
        !contains("/api/v1/problems", "removed all targets").await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_listener_rolls_back_other_listeners() {
    let config = |grpc: u16, http: u16| {
        format!(
            "otelcol.receiver.otlp \"x\" {{\noutput {{ }}\ngrpc {{\nendpoint = \"127.0.0.1:{grpc}\"\n}}\n\
             http {{\nendpoint = \"127.0.0.1:{http}\"\n}}\n}}\n"
        )
    };
    let [grpc, http, free, occupied] = [(); 4].map(|()| free_port());
    let collector = start(&config(grpc, http)).await;
    let _in_use = TcpListener::bind(("127.0.0.1", occupied)).unwrap();
    for bad in [config(free, occupied), config(occupied, free)] {
        assert_rejects(&collector, &bad, "cannot listen on").await;
        assert!(is_listening(grpc) && is_listening(http) && !is_listening(free));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn port_can_move_to_another_component_in_one_reload() {
    let config = |ports: [u16; 2]| -> String {
        LISTENERS
            .iter()
            .zip(ports)
            .map(|(listener, port)| listener.replace("PORT", &port.to_string()))
            .collect()
    };
    let [first, second, third] = [(); 3].map(|()| free_port());
    let collector = start(&config([first, second])).await;
    assert_accepts(&collector, &config([second, third])).await;
    assert!(!is_listening(first) && is_listening(second) && is_listening(third));
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_tls_settings_fail_the_reload() {
    let server = Server::start(|_| build_response(200, "[]")).await;
    let (url, address) = (server.url("/"), server.address());
    let ca = "tls_config {\nca_pem = \"not a certificate\"\n}";
    let certificate = "tls {\ncert_pem = \"not a certificate\"\nkey_pem = \"not a key\"\n}";
    let port = free_port();
    let collector = start("").await;
    for (config, bad) in [
        ("prometheus.scrape \"x\" {\ntargets = []\nforward_to = []\nTLS\n}".to_owned(), ca),
        ("pyroscope.scrape \"x\" {\ntargets = []\nforward_to = []\nTLS\n}".to_owned(), ca),
        (format!("discovery.http \"x\" {{\nurl = {url:?}\nTLS\n}}"), ca),
        (format!("remote.http \"x\" {{\nurl = {url:?}\nclient {{\nTLS\n}}\n}}"), ca),
        (format!("loki.write \"x\" {{\nendpoint {{\nurl = {url:?}\nTLS\n}}\n}}"), ca),
        (
            format!(
                "loki.source.docker \"x\" {{\nhost = \"http://{address}\"\ntargets = []\nforward_to = []\n\
                 http_client_config {{\nTLS\n}}\n}}"
            ),
            ca,
        ),
        (LISTENERS[1].replace("PORT", &format!("{port}\nTLS")), certificate),
    ] {
        let good = config.replace("TLS", "");
        assert_accepts(&collector, &good).await;
        assert_rejects(&collector, &config.replace("TLS", bad), "certificate").await;
        assert_accepts(&collector, &good).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_file_or_invalid_certificate_fails_reload() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("empty"), "").unwrap();
    std::fs::write(directory.path().join("bad"), "not a certificate").unwrap();
    let config = |name: &str| {
        format!(
            "local.file \"ca\" {{\nfilename = {:?}\n}}\nprometheus.scrape \"x\" {{\n\
             targets = []\nforward_to = []\ntls_config {{\nca_pem = local.file.ca.content\n}}\n}}\n",
            directory.path().join(name)
        )
    };
    let collector = start(&config("empty")).await;
    assert_rejects(&collector, &config("missing"), "failed to read file").await;
    assert_rejects(&collector, &config("bad"), "certificate").await;
    assert_accepts(&collector, &config("empty")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn endpoint_keeps_delivering_if_successor_cannot_open_queue() {
    let directory = tempfile::tempdir().unwrap();
    let server = Server::start(|_| build_response(204, "")).await;
    let log = directory.path().join("app.log");
    std::fs::write(&log, "").unwrap();
    let config = |name: &str| {
        format!(
            "loki.source.file \"x\" {{\ntargets = [{{__path__ = {log:?}}}]\n\
             forward_to = [loki.write.x.receiver]\n}}\n\
             loki.write \"x\" {{\nendpoint {{\nname = {name:?}\nurl = {:?}\nbatch_wait = \"10ms\"\n}}\n}}\n",
            server.url(&format!("/{name}"))
        )
    };
    let collector = start(&config("old")).await;
    std::fs::write(collector.storage().join("loki.write.x/queue/new"), "not a directory").unwrap();
    assert_rejects(&collector, &config("new"), "for the disk queue").await;
    std::fs::write(&log, "line\n").unwrap();
    let is_delivered = || server.take().iter().any(|request| request.uri().path() == "/old");
    wait_until("the previous endpoint delivers", TIMEOUT, || std::future::ready(is_delivered())).await;
}

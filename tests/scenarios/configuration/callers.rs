//! What each kind of caller may do on the HTTP port of a running collector.

use std::path::Path;
use std::process::Output;

use harness::{Collector, TIMEOUT, wait_until};
use testkit::server::{Server, build_response};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpSocket, TcpStream};
use tokio::process::Command;

const LOCALHOST: &str = "Host: localhost\r\n";
const PROXIED: &str = "Host: localhost\r\nX-Forwarded-For: 192.0.2.1\r\n";
const TAP: &str = "/api/v1/debug/prometheus.scrape.own";
const PIPELINE: &str = r#"
prometheus.exporter.self "own" { }
prometheus.scrape "own" {
	targets         = prometheus.exporter.self.own.targets
	forward_to      = []
	scrape_interval = "200ms"
	scrape_timeout  = "200ms"
}
"#;

/// Sends a request from an address of this host. Returns the status and the rest of the response.
async fn open(running: &Collector, from: &str, path: &str, headers: &str) -> (u16, BufReader<TcpStream>) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(format!("{from}:0").parse().unwrap()).unwrap();
    let mut stream = BufReader::new(socket.connect(running.address().parse().unwrap()).await.unwrap());
    stream.write_all(format!("GET {path} HTTP/1.0\r\n{headers}\r\n").as_bytes()).await.unwrap();

    let mut line = String::new();
    stream.read_line(&mut line).await.unwrap();
    (line.split(' ').nth(1).unwrap().parse().unwrap(), stream)
}

async fn status(running: &Collector, path: &str, headers: &str) -> u16 {
    open(running, "127.0.0.1", path, headers).await.0
}

/// Returns a prober whose module `shop` has a token.
fn prober(name: &str, arguments: &str) -> String {
    let modules = "{modules: {shop: {prober: http, http: {preferred_ip_protocol: ip4, bearer_token: t}}, \
                   plain: {prober: http, http: {preferred_ip_protocol: ip4}}}}";
    format!("prometheus.exporter.blackbox {name:?} {{\nconfig = {modules:?}\n{arguments}\n}}\n")
}

fn probe(name: &str, query: &str) -> String {
    format!("/api/v0/component/prometheus.exporter.blackbox.{name}/metrics?{query}")
}

async fn site() -> Server {
    Server::start(|_| build_response(200, "")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn callers_probe_only_what_the_configuration_allows() {
    let sites = [site().await, site().await, site().await];
    let [shop, blog, other] = sites.each_ref().map(|site| site.url("/"));
    let targets = format!(
        r#"targets = [{{ name = "a", address = "{shop}", module = "shop" }}, {{ name = "b", address = "{blog}", module = "plain" }}]"#
    );
    let config =
        [prober("listed", &targets), prober("unlisted", ""), prober("open", "allow_any_target = true")];
    let running = Collector::with(&config.concat()).start().await;

    let elsewhere = format!("module=shop&target={other}");
    for (name, query, headers) in [
        ("listed", elsewhere.clone(), LOCALHOST),
        ("listed", format!("module=shop&target={shop}&target={other}"), LOCALHOST),
        ("listed", format!("module=shop&target={blog}"), LOCALHOST),
        ("listed", format!("module=shop&target={shop}&hostname=other.example"), LOCALHOST),
        ("unlisted", elsewhere.clone(), PROXIED),
        ("unlisted", elsewhere.clone(), "Host: localhost\r\nSec-Fetch-Site: cross-site\r\n"),
    ] {
        assert_eq!(status(&running, &probe(name, &query), headers).await, 403, "{name} {query} {headers}");
    }
    assert!(sites.iter().all(|site| site.take().is_empty()));
    assert_eq!(status(&running, "/-/healthy", PROXIED).await, 200);

    for (name, query, headers, site) in [
        ("listed", format!("target={shop}&module=shop"), PROXIED, &sites[0]),
        ("unlisted", elsewhere.clone(), LOCALHOST, &sites[2]),
        ("open", elsewhere, PROXIED, &sites[2]),
    ] {
        assert_eq!(status(&running, &probe(name, &query), headers).await, 200, "{name}");
        assert_eq!(site.take()[0].headers()["authorization"], "Bearer t", "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn own_scrapes_choose_targets_but_their_redirects_do_not() {
    let running = Collector::with("").start().await;
    let (chosen, other) = (site().await, site().await);

    let query = format!("module=shop&target={}", other.url("/"));
    let location = running.url(&probe("unlisted", &query));
    let redirecting = Server::start(move |_| {
        http::Response::builder().status(302).header("location", &location).body("".into()).unwrap()
    })
    .await;

    let address = redirecting.address();
    let listed = format!(r#"targets = [{{ name = "a", address = "http://{address}", module = "plain" }}]"#);
    let scrape = format!(
        r#"prometheus.scrape "s" {{
            targets = [
                {{ __address__ = "{address}" }},
                {{ __address__ = "alloy.internal:12345", __metrics_path__ = "{}", __param_module = "shop", __param_target = "{}" }},
            ]
            forward_to      = []
            scrape_interval = "1s"
            scrape_timeout  = "1s"
        }}"#,
        probe("listed", "").trim_end_matches('?'),
        chosen.url("/"),
    );
    let config = prober("listed", &listed) + &prober("unlisted", "") + &scrape;
    running.write_config(&config);
    assert_eq!(status(&running, "/-/reload", LOCALHOST).await, 200);

    let page = async |path: &str| running.get(path).await.1;
    wait_until("the own scrape probes", TIMEOUT, async || !chosen.take().is_empty()).await;
    wait_until("the redirected scrape is denied", TIMEOUT, async || {
        page("/api/v1/targets").await.contains("403 Forbidden")
    })
    .await;

    let redirected_probe = page(&probe("listed", &format!("module=plain&target=http://{address}"))).await;
    assert!(redirected_probe.contains("probe_http_status_code 403"), "{redirected_probe}");
    assert!(other.take().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_local_owner_reads_telemetry() {
    let running = Collector::with(PIPELINE).start().await;
    let routes = [
        TAP,
        "/api/v0/web/debug/prometheus.scrape.own",
        "/debug/prometheus.scrape.own",
        "/debug/response?node=a&pool=b&key=1",
    ];

    assert_eq!(status(&running, TAP, LOCALHOST).await, 200);
    for path in routes {
        assert_eq!(status(&running, path, PROXIED).await, 403, "{path}");
        assert_eq!(open(&running, "127.0.0.6", path, LOCALHOST).await.0, 403, "{path}");
    }

    if !rustix::process::geteuid().is_root() {
        return testkit::outcome::missing_prerequisite("only root can send a request as another user");
    }
    let script = r#"exec 3<>"/dev/tcp/${0/://}"; printf 'GET %s HTTP/1.0\r\nHost: localhost\r\n\r\n' "$1" >&3; head -1 <&3"#;
    for (path, expected) in routes.map(|path| (path, "403")).into_iter().chain([("/api/v1/targets", "200")]) {
        let mut client = Command::new("bash");
        let output = client.args(["-c", script, &running.address(), path]).uid(65534).output().await.unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(expected), "{path}: {output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn open_streams_end_when_a_password_is_set() {
    let running = Collector::with(PIPELINE).start().await;

    let mut streams = Vec::new();
    for path in [TAP, "/", "/api/v0/web/graph"] {
        let headers = format!("{LOCALHOST}Accept: text/event-stream\r\n");
        let (status, stream) = open(&running, "127.0.0.1", path, &headers).await;
        assert_eq!(status, 200, "{path}");
        streams.push((path, stream));
    }

    let password = "http {\nauth {\nbasic {\nusername = \"a\"\npassword = \"b\"\n}\n}\n}\n";
    running.write_config(&format!("{PIPELINE}{password}"));
    wait_until("the password applies", TIMEOUT, async || {
        status(&running, "/-/reload", LOCALHOST).await == 401
    })
    .await;

    for (path, mut stream) in streams {
        let ended = tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut Vec::new())).await.is_ok();
        assert!(ended, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn loopback_listener_rejects_the_names_of_other_sites() {
    let flags = ["--server.http.allowed-hosts=a.example,proxy.example"];
    let running = Collector::with("").flags(flags).start().await;

    assert_eq!(status(&running, "/config", "Host: proxy.example:8080\r\n").await, 200);

    let (status, mut stream) = open(&running, "127.0.0.1", "/config", "Host: other.example\r\n").await;
    let mut text = String::new();
    stream.read_to_string(&mut text).await.unwrap();
    assert!(status == 403 && text.contains("--server.http.allowed-hosts"), "{status} {text}");
}

/// Runs a command that the node does not regard as local, because of its host name. Returns its error.
async fn error_of(running: &Collector, arguments: &[&str], key: &Path) -> Option<String> {
    let mut command = Collector::command();
    command.args(arguments).args(["--server", &running.address().replace("127.0.0.1", "0.0.0.0")]);

    let Output { status, stderr, .. } =
        command.env("COLLECTOR_CLUSTER_KEY_FILE", key).output().await.unwrap();
    (!status.success()).then(|| String::from_utf8(stderr).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_reach_a_closed_node_with_the_cluster_key() {
    let dir = tempfile::tempdir().unwrap();
    let [key, wrong_key, missing] = ["key", "wrong", "missing"].map(|name| dir.path().join(name));
    std::fs::write(&key, "0123456789abcdef").unwrap();
    std::fs::write(&wrong_key, "fedcba9876543210").unwrap();
    let key_flag = format!("--cluster.key-file={}", key.display());
    let flags = ["--server.http.access=local", "--cluster.enabled", &key_flag];
    let running = Collector::with(PIPELINE).flags(flags).start().await;

    assert_eq!(error_of(&running, &["ready"], Path::new("")).await, None);
    assert_eq!(status(&running, "/api/v1/cluster/scale", PROXIED).await, 200);
    assert_eq!(status(&running, "/config", LOCALHOST).await, 200);

    for command in [
        &["cluster", "nodes"][..],
        &["cluster", "targets"],
        &["reload"],
        &["log-level", "info"],
        &["queue", "dead-letters"],
    ] {
        assert_eq!(error_of(&running, command, &key).await, None, "{command:?}");
        for key in [Path::new(""), &wrong_key, &missing] {
            let error = error_of(&running, command, key).await.unwrap_or_default();
            assert!(error.contains("--cluster.key-file"), "{command:?} {key:?}: {error}");
        }
    }

    let error = error_of(&running, &["tap", "prometheus.scrape.own", "--limit=1"], &key).await;
    assert!(error.unwrap_or_default().contains("livedebugging"), "the key is no right to telemetry");
}

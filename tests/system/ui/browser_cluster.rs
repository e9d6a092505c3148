//! The UI of a three-node cluster with metrics, logs, traces and a module. `cargo xtask pictures` takes the
//! documentation screenshots from it.

use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use harness::browser::Browser;
use harness::{Collector, TIMEOUT, free_port, get, sleep_secs, wait_until};
use loadtest::targets::{TargetOptions, Targets};
use serde_json::json;
use testkit::server::{Server, build_response};

const CONFIG: &str = r#"
discovery.http "shop" { url = sys.env("TARGETS") }
prometheus.scrape "shop" {
	targets         = discovery.http.shop.targets
	forward_to      = [tidy.shop.receiver]
	scrape_interval = "2s"
	scrape_timeout  = "2s"
	clustering { enabled = true }
}
declare "tidy" {
	argument "to" { }
	prometheus.relabel "noise" {
		forward_to = argument.to.value
		rule {
			source_labels = ["__name__"]
			regex         = "probe_.*"
			action        = "drop"
		}
	}
	export "receiver" { value = prometheus.relabel.noise.receiver }
}
tidy "shop" { to = [prometheus.remote_write.metrics.receiver] }
prometheus.remote_write "metrics" {
	endpoint { url = sys.env("BACKEND") + "/api/v1/write" }
}
loki.source.file "shop" {
	targets    = [{ __path__ = sys.env("LOG") }]
	forward_to = [loki.write.logs.receiver]
}
loki.write "logs" {
	endpoint { url = sys.env("BACKEND") + "/loki/api/v1/push" }
}
otelcol.receiver.otlp "shop" {
	http { endpoint = sys.env("OTLP") }
	output { traces = [otelcol.exporter.otlphttp.traces.input] }
}
otelcol.exporter.otlphttp "traces" {
	client { endpoint = sys.env("BACKEND") }
}
"#;

/// Writes log lines and sends spans indefinitely.
async fn run_application(log: std::path::PathBuf, otlp: String) {
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let span = json!({ "name": "GET /cart", "traceId": "1".repeat(32), "spanId": "2".repeat(16) });
    let spans = json!({ "resourceSpans": [{ "scopeSpans": [{ "spans": vec![span; 20] }] }] }).to_string();
    let mut log = std::fs::File::create(log).unwrap();
    loop {
        log.write_all("level=info msg=paid\n".repeat(10).as_bytes()).unwrap();
        let request = http::Request::post(format!("http://{otlp}/v1/traces"));
        let request =
            request.header("content-type", "application/json").body(Bytes::from(spans.clone()).into());
        let _ = client.send(request.unwrap()).await; // the node may not listen yet
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

/// Starts three nodes. The application sends to the first.
fn start_cluster(dir: &Path, targets: &Targets, backend: &Server) -> Vec<Collector> {
    let mut nodes = Vec::new();
    for name in ["node-1", "node-2", "node-3"] {
        let (otlp, log) = (format!("127.0.0.1:{}", free_port()), dir.join(format!("shop-{name}.log")));
        std::fs::write(&log, "").unwrap();
        let environment = [
            ("TARGETS", targets.sd_url()),
            ("BACKEND", backend.url("")),
            ("LOG", log.display().to_string()),
            ("OTLP", otlp.clone()),
        ];
        let node = Collector::with(CONFIG).envs(environment).node(name, nodes.first()).spawn();
        if nodes.is_empty() {
            tokio::spawn(run_application(log, otlp));
        }
        nodes.push(node);
    }
    nodes
}

#[tokio::test(flavor = "multi_thread")]
async fn any_node_shows_whole_cluster_and_names_missing_nodes() {
    let dir = tempfile::tempdir().unwrap();
    let Some(mut browser) = Browser::start().await else { return };
    let options = TargetOptions { targets: 24, series: 100, ..TargetOptions::default() };
    let targets = Targets::start(options).await.unwrap();
    let backend = Server::start(|_| build_response(200, "")).await;
    let nodes = start_cluster(dir.path(), &targets, &backend);
    let url = nodes[0].url("");
    let page = async |path: &str| get(&format!("{url}{path}")).await.1;
    wait_until("all nodes are participants", TIMEOUT, async || {
        page("/clustering").await.starts_with("3 nodes share 24")
    })
    .await;

    browser.open(&url).await;
    let page_contains = |text: &str| format!("document.querySelector('main').innerText.includes('{text}')");
    for text in ["; no problems", "samples/s", "log entries/s", "spans/s"] {
        browser.wait_until(text, &page_contains(text)).await;
    }
    targets.set_down(7, true);
    browser
        .wait_until("the targets of all nodes are counted", &page_contains("1 of 24 targets is down"))
        .await;
    if let Some(dir) = std::env::var_os("DOCS_PICTURES") {
        sleep_secs(150).await; // throughput is sampled every 30 s
        browser.set_viewport(1200, "light").await;
        for (page, name) in [("/", "ui-overview.png"), ("/clustering?add=1", "ui-clustering.png")] {
            browser.open(&format!("{url}{page}")).await;
            browser.screenshot(&Path::new(&dir).join(name)).await;
        }
    }
    for page in [
        "/",
        "/clustering?add=1",
        "/targets",
        "/component/prometheus.scrape.shop",
        "/config",
        "/config?node=node-2",
    ] {
        browser.assert_fits(&url, page).await;
    }

    wait_until("another node's configuration and flags are compared", TIMEOUT, async || {
        let comparison = page("/config?node=node-2").await;
        comparison.starts_with("node-1 and node-2 run the same configuration")
            && comparison.contains("--storage.path")
    })
    .await;

    browser.open(&format!("{url}/debug/otelcol.receiver.otlp.shop")).await;
    browser.wait_until("spans are shown", &page_contains("GET /cart")).await;
    browser.open(&format!("{url}/graph")).await;
    browser
        .wait_until(
            "the module is drawn as a frame",
            "!!document.querySelector('.frame + [data-id=\"tidy.shop\"]')",
        )
        .await;
    (0..24).for_each(|target| targets.set_down(target, true));
    browser.wait_until("the graph shows a failure", "!!document.querySelector('.node.unhealthy')").await;

    browser.open(&format!("{url}/clustering")).await;
    nodes[2].pause();
    let names_missing_node =
        format!("{} || {}", page_contains("node-3 did not report"), page_contains("node-3 was lost"));
    browser.wait_until("the unresponsive node is named", &names_missing_node).await;
    assert!(!page("/clustering").await.starts_with("3 nodes share"));
}

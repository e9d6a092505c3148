//! Remote modules and configurations: the collector keeps running when their servers are unavailable.

use harness::{Collector, TIMEOUT, wait_until};
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use testkit::server::{Server, build_response};
use testkit::{ConfigRequest, ConfigServer};

const LIBRARY: &str = "declare \"own\" {\n\targument \"url\" { }\n\n\tprometheus.exporter.self \"me\" { }\n\n\texport \"targets\" {\n\t\tvalue = \
                       prometheus.exporter.self.me.targets\n\t}\n}\n";

/// IDs of the components of a module and their states.
async fn components(collector: &Collector, path: &str) -> Vec<(String, String)> {
    let (_, body) = collector.get(&format!("/api/v0/web/{path}")).await;
    let list: Value = serde_json::from_str(&body).unwrap_or_default();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let id_and_state = |component: &Value| (text(&component["localID"]), text(&component["health"]["state"]));
    list.as_array().into_iter().flatten().map(id_and_state).collect()
}

async fn is_running(collector: &Collector, path: &str, id: &str) -> bool {
    components(collector, path).await.contains(&(id.to_owned(), "healthy".to_owned()))
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_module_survives_server_outage_and_restart() {
    let server = Server::start(|_| build_response(200, LIBRARY)).await;
    let config = format!(
        "import.http \"lib\" {{\n\turl = {:?}\n}}\n\nlib.own \"a\" {{\n\turl = \"x\"\n}}\n",
        server.url("/lib.alloy")
    );
    let collector = Collector::with(&config).experimental().spawn();
    wait_until("the library is used", TIMEOUT, || is_running(&collector, "components", "lib.own.a")).await;
    collector.wait_until_ready().await;
    collector.stop().await;
    drop(server);
    collector.launch();
    wait_until("the module runs without the server", TIMEOUT, || {
        is_running(&collector, "components", "lib.own.a")
    })
    .await;
    assert!(is_running(&collector, "modules/lib.own.a/components", "prometheus.exporter.self.me").await);
    let page = async |path| collector.get(path).await.1;
    let hash: String = Sha256::digest(LIBRARY).iter().map(|byte| format!("{byte:02x}")).collect();
    let html = page("/component/lib.own.a").await;
    assert!(html.contains("from import.http.lib") && html.contains(&hash), "{html}");
    for (path, expected_prefix) in [
        ("/graph", "3 components"),
        ("/graph?open=none", "2 components"),
        ("/graph?open=none&focus=lib.own.a/prometheus.exporter.self.me", "3 components"),
    ] {
        assert!(page(path).await.starts_with(expected_prefix), "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn remote_config_is_applied_and_invalid_update_is_rejected() {
    let exporter_block = |name: &str| format!("prometheus.exporter.self {name:?} {{ }}\n");
    let remote = ConfigServer::start(&exporter_block("a")).await;
    let config =
        format!("remotecfg {{\n\turl = {:?}\n\tpoll_frequency = \"10s\"\n}}\n", remote.server().url(""));
    let collector = Collector::with(&config).experimental().spawn();
    let remote_path = "remotecfg/components";
    wait_until("the remote configuration is running", TIMEOUT, || {
        is_running(&collector, remote_path, "prometheus.exporter.self.a")
    })
    .await;
    remote.set_content(&(exporter_block("b") + "prometheus.scrap \"x\" { }"));
    let is_rejected = |call: &ConfigRequest| match call {
        ConfigRequest::Config(request) => {
            let error = request.remote_config_status.as_ref().map_or("", |status| &status.error_message);
            error.contains("remotecfg:2:1: cannot find the definition of component name \"prometheus.scrap\"")
        }
        _ => false,
    };
    wait_until("the error is reported to the server", TIMEOUT, async || {
        remote.requests().iter().any(is_rejected)
    })
    .await;
    assert!(is_running(&collector, remote_path, "prometheus.exporter.self.a").await);
    collector.stop().await;
    assert!(matches!(remote.requests().last(), Some(ConfigRequest::Unregister(_))));
    drop(remote);
    collector.launch();
    wait_until("the remote configuration runs without the server", TIMEOUT, || {
        is_running(&collector, remote_path, "prometheus.exporter.self.a")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn altered_module_cache_is_logged_and_not_run() {
    let library = "declare \"own\" {\n\texport \"word\" { value = \"original\" }\n}\n";
    let is_up = std::sync::atomic::AtomicBool::new(true);
    let server = Server::start(move |_| match is_up.swap(false, std::sync::atomic::Ordering::Relaxed) {
        true => build_response(200, library),
        false => build_response(503, ""),
    })
    .await;
    let config =
        format!("import.http \"lib\" {{\n\turl = {:?}\n}}\n\nlib.own \"a\" {{ }}\n", server.url("/"));
    let collector = Collector::with(&config).experimental().spawn();
    let cache = collector.storage().join("import.http.lib/definitions.json");
    wait_until("the module is cached", TIMEOUT, async || cache.exists()).await;
    collector.stop().await;
    std::fs::write(&cache, std::fs::read_to_string(&cache).unwrap().replace("original", "modified")).unwrap();
    collector.launch();
    let warnings = || collector.log().matches("cached configuration is corrupt").count();
    wait_until("the corruption is logged", TIMEOUT, async || warnings() > 0).await;
    wait_until("the import is loaded", TIMEOUT, async || {
        !components(&collector, "components").await.is_empty()
    })
    .await;
    let (_, component) = collector.get("/api/v0/web/components/lib.own.a").await;
    assert!(!component.contains("modified"), "{component}");
    assert_eq!(warnings(), 1);
}

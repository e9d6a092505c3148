//! Remote modules and configurations: the collector keeps running when their servers are unavailable.

use serde_json::Value;
use sha2::{Digest as _, Sha256};
use testkit::server::{Server, build_response};
use testkit::{ConfigRequest, ConfigServer};

use crate::logs::start;
use crate::support::{TIMEOUT, get, wait_until};

const LIBRARY: &str = "declare \"own\" {\n\targument \"url\" { }\n\n\tprometheus.exporter.self \"me\" { }\n\n\texport \"targets\" {\n\t\tvalue = \
                       prometheus.exporter.self.me.targets\n\t}\n}\n";

/// IDs of the components of a module and their states.
async fn components(api: &str, path: &str) -> Vec<(String, String)> {
    let (_, body) = get(&format!("http://{api}/api/v0/web/{path}")).await;
    let list: Value = serde_json::from_str(&body).unwrap_or_default();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let id_and_state = |component: &Value| (text(&component["localID"]), text(&component["health"]["state"]));
    list.as_array().into_iter().flatten().map(id_and_state).collect()
}

async fn is_running(api: &str, path: &str, id: &str) -> bool {
    components(api, path).await.contains(&(id.to_owned(), "healthy".to_owned()))
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_module_survives_server_outage_and_restart() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(|_| build_response(200, LIBRARY)).await;
    let config = format!(
        "import.http \"lib\" {{\n\turl = {:?}\n}}\n\nlib.own \"a\" {{\n\turl = \"x\"\n}}\n",
        server.url("/lib.alloy")
    );
    let (first, api) = start(dir.path(), "importing", &config);
    wait_until("the library is used", TIMEOUT, || is_running(&api, "components", "lib.own.a")).await;
    wait_until("the collector is ready", TIMEOUT, async || {
        get(&format!("http://{api}/-/ready")).await.0 == 200
    })
    .await;
    first.stop(TIMEOUT).await.unwrap();
    drop(server);
    let (_second, api) = start(dir.path(), "importing", &config);
    wait_until("the module runs without the server", TIMEOUT, || is_running(&api, "components", "lib.own.a"))
        .await;
    assert!(is_running(&api, "modules/lib.own.a/components", "prometheus.exporter.self.me").await);
    let page = async |path| get(&format!("http://{api}{path}")).await.1;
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
    let dir = tempfile::tempdir().unwrap();
    let exporter_block = |name: &str| format!("prometheus.exporter.self {name:?} {{ }}\n");
    let remote = ConfigServer::start(&exporter_block("a")).await;
    let config =
        format!("remotecfg {{\n\turl = {:?}\n\tpoll_frequency = \"10s\"\n}}\n", remote.server().url(""));
    let (first, api) = start(dir.path(), "managed", &config);
    let remote_path = "remotecfg/components";
    wait_until("the remote configuration is running", TIMEOUT, || {
        is_running(&api, remote_path, "prometheus.exporter.self.a")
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
    assert!(is_running(&api, remote_path, "prometheus.exporter.self.a").await);
    first.stop(TIMEOUT).await.unwrap();
    assert!(matches!(remote.requests().last(), Some(ConfigRequest::Unregister(_))));
    drop(remote);
    let (_second, api) = start(dir.path(), "managed", &config);
    wait_until("the remote configuration runs without the server", TIMEOUT, || {
        is_running(&api, remote_path, "prometheus.exporter.self.a")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn altered_module_cache_is_logged_and_not_run() {
    let directory = tempfile::tempdir().unwrap();
    let library = "declare \"own\" {\n\texport \"word\" { value = \"original\" }\n}\n";
    let is_up = std::sync::atomic::AtomicBool::new(true);
    let server = Server::start(move |_| match is_up.swap(false, std::sync::atomic::Ordering::Relaxed) {
        true => build_response(200, library),
        false => build_response(503, ""),
    })
    .await;
    let config =
        format!("import.http \"lib\" {{\n\turl = {:?}\n}}\n\nlib.own \"a\" {{ }}\n", server.url("/"));
    let (first, _) = start(directory.path(), "importing", &config);
    let cache = directory.path().join("importing/import.http.lib/definitions.json");
    wait_until("the module is cached", TIMEOUT, async || cache.exists()).await;
    first.stop(TIMEOUT).await.unwrap();
    std::fs::write(&cache, std::fs::read_to_string(&cache).unwrap().replace("original", "modified")).unwrap();
    let (second, api) = start(directory.path(), "importing", &config);
    let warnings =
        || std::fs::read_to_string(second.log()).unwrap().matches("cached configuration is corrupt").count();
    wait_until("the corruption is logged", TIMEOUT, async || warnings() > 0).await;
    wait_until("the import is loaded", TIMEOUT, async || !components(&api, "components").await.is_empty())
        .await;
    let (_, component) = get(&format!("http://{api}/api/v0/web/components/lib.own.a")).await;
    assert!(!component.contains("modified"), "{component}");
    assert_eq!(warnings(), 1);
}

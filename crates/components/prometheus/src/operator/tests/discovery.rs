//! The discovery mechanisms of ScrapeConfigs. Only the entries that name a local server or file are run.

use testkit::server::{Server, build_response};

use super::*;

/// Returns the errors and warnings of a ScrapeConfig.
async fn problems(server: &ApiServer, extra: &str, spec: Value) -> Vec<String> {
    let options = arguments(server, "", extra, &MetricsReceiver::new("to"));
    let warnings = unread::warnings(&spec, ScrapeConfig::FIELDS, &options);

    let jobs = build_jobs::<ScrapeConfig>(&options, monitor("ScrapeConfig", "s", spec)).await;
    assert!(!jobs.is_empty());
    jobs.into_iter().filter_map(|(_, job)| job.err()).chain(warnings).collect()
}

#[tokio::test]
async fn invalid_entries_are_reported_with_their_location() {
    let server = shop_cluster(1).await;

    for (spec, expected) in [
        (json!({"dnsSDConfigs": [{"names": ["a"]}, {}]}), "dnsSDConfigs[1]: invalid for discovery.dns: "),
        (json!({"dnsSDConfigs": [{"names": ["a"], "refreshInterval": "1"}]}), "refreshInterval \"1\" is not"),
        (json!({"fileSDConfigs": [{"files": ["/a.json"]}]}), "files refers to the collector's file system"),
        (
            json!({"dockerSDConfigs": [{"host": "unix:///missing"}]}),
            "host refers to the collector's file system",
        ),
        (
            json!({"consulSDConfigs": [{"server": "unix:///missing"}]}),
            "server refers to the collector's file",
        ),
        (json!({"httpSDConfigs": [{"url": "http://a.test", "bearerTokenFile": "/a"}]}), "is only allowed"),
        (json!({"kubernetesSDConfigs": [{"role": "Pod", "proxyUrl": "http://a.test"}]}), "require apiServer"),
        (
            json!({"kubernetesSDConfigs": [{"role": "Pod", "kubeconfigFile": "/a"}]}),
            "ignored: spec.kubernetesSDConfigs[0].kubeconfigFile",
        ),
    ] {
        let problems = problems(&server, "", spec).await;
        assert!(problems.len() == 1 && problems[0].contains(expected), "{expected}: {problems:?}");
    }
}

#[tokio::test]
async fn mechanisms_share_one_job_and_fail_independently() {
    let consul = Server::start(|request| match request.headers().get("x-consul-token") {
        Some(token) if token == "hunter2" => {
            build_response(200, r#"[{"Node": {"Address": "127.0.0.1"}, "Service": {"Port": 2}}]"#)
        }
        _ => build_response(403, ""),
    })
    .await;
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("targets.json");
    std::fs::write(&file, r#"[{"targets": ["127.0.0.1:3"]}]"#).unwrap();

    let server = shop_cluster(1).await;
    server.apply(login_secret());
    let address = consul.address().to_string();
    let mut spec = json!({
        "kubernetesSDConfigs": [{"role": "Pod", "selectors": [{"role": "Pod", "field": "metadata.name=web-1"}]}],
        "consulSDConfigs": [
            {"server": address, "services": ["db"], "tokenRef": {"name": "login", "key": "password"}},
            {"server": address, "services": ["db"], "tokenRef": {"name": "login", "key": "user"}},
        ],
        "fileSDConfigs": [{"files": [file]}],
    });
    server.apply(monitor("ScrapeConfig", "s", spec.clone()));

    let harness = Harness::start::<ScrapeConfig>(&server, "allow_arbitrary_file_access = true");
    let job = ("job", "scrapeConfig/shop/s");
    harness
        .expect_targets(&[
            ("http://127.0.0.1:1/metrics", &[("instance", "127.0.0.1:1"), job]),
            ("http://127.0.0.1:2/metrics", &[("instance", "127.0.0.1:2"), job]),
            ("http://127.0.0.1:3/metrics", &[("instance", "127.0.0.1:3"), job]),
        ])
        .await;
    harness.wait_for_health("scrapeConfig/shop/s: consulSDConfigs[1]: ").await;

    // One entry is removed, one selects nothing, and one gets new targets.
    spec["consulSDConfigs"] = Value::Null;
    spec["kubernetesSDConfigs"][0]["namespaces"] = json!({"names": ["empty"]});
    spec["jobName"] = json!("renamed");
    std::fs::write(&file, r#"[{"targets": ["127.0.0.1:4"]}]"#).unwrap();
    spec["fileSDConfigs"][0]["refreshInterval"] = json!("1s");
    server.apply(monitor("ScrapeConfig", "s", spec));

    harness
        .expect_targets(&[("http://127.0.0.1:4/metrics", &[("instance", "127.0.0.1:4"), ("job", "renamed")])])
        .await;
    harness.stop().await;
}

#[tokio::test]
async fn a_proxy_of_a_discovery_receives_its_password() {
    // me:hunter2
    let list = r#"[{"targets": ["127.0.0.1:2"]}]"#.to_owned();
    let proxy = server("application/json", "Basic bWU6aHVudGVyMg==", list).await;
    let entry =
        json!({"url": "http://list.test/", "proxyUrl": format!("http://me:hunter2@127.0.0.1:{proxy}")});

    let server = shop_cluster(1).await;
    server.apply(monitor("ScrapeConfig", "s", json!({"httpSDConfigs": [entry]})));

    let harness = Harness::start::<ScrapeConfig>(&server, "");
    until("the listed target", || harness.targets().len() == 1).await;
    harness.stop().await;
}

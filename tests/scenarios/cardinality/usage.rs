//! The rules that `collector usage recommend` prints keep the results of the queries that it has read.

use harness::reduction::rig::Rig;
use harness::reduction::usage::{UNCHANGED, apply, recommend, usage};
use harness::sleep_secs;
use loadtest::clock::now_ms;
use serde_json::json;
use testkit::server::{Server, build_response};

#[tokio::test(flavor = "multi_thread")]
async fn drops_change_no_result() {
    let selectors = [
        r#"node_cpu_seconds_total{mode="idle"}"#,
        r#"node_cpu_seconds_total{mode=~"user|sys.*"}"#,
        r#"{__name__=~"node_memory_MemAvail.+"}"#,
        r#"requests_total{code!="200", path!~"/user/1.*"}"#,
        "workers",
    ];
    let forms = [
        "M",
        "count_over_time(M[6s])",
        "max by (mode) (timestamp(M))",
        "count(M offset 1s)",
        "M * on (instance) group_left up",
    ];
    let queries: Vec<String> =
        forms.iter().flat_map(|form| selectors.map(|selector| form.replace('M', selector))).collect();
    let queries: Vec<&str> = queries.iter().map(String::as_str).collect();

    let rig = Rig::start(2, 1, UNCHANGED).await;
    let report = recommend(&rig, &queries, &[]).await;
    let start = now_ms();
    apply(&rig, &report).await;

    let period = start..now_ms();
    sleep_secs(3).await;
    rig.cluster.stop_all().await;
    for query in queries {
        assert_eq!(rig.difference(query, &period, 0.0).await, None);
    }
}

#[tokio::test]
async fn grafana_is_read_completely_or_not_at_all() {
    let dir = tempfile::tempdir().unwrap();
    let rules = dir.path().join("usage.alloy");
    let rule = "rule {\nsource_labels = [\"__name__\"]\nregex = \"orders\"\naction = \"drop\"\n}";
    std::fs::write(&rules, format!("prometheus.relabel \"usage\" {{\n{rule}\n}}")).unwrap();

    for (status, expected) in
        [(200, "Shop: needs the dropped metric orders"), (403, "uid/b: the status is 403")]
    {
        let grafana = Server::start(move |request| {
            let library_panel = json!({"uid": "p", "name": "P", "model": {"targets": [{"expr": "orders"}]}});
            let (status, body) =
                match (request.uri().path(), request.uri().query().and_then(|query| query.chars().last())) {
                    ("/api/library-elements", Some('1')) => {
                        (200, json!({"result": {"elements": [library_panel]}}))
                    }
                    ("/api/library-elements", _) => (200, json!({"result": {"elements": []}})),
                    ("/api/search", Some('1')) => (200, json!([{"uid": "a"}])),
                    ("/api/search", Some('2')) => (200, json!([{"uid": "b"}])),
                    ("/api/dashboards/uid/b", _) => {
                        (status, json!({"title": "Shop", "panels": [{"libraryPanel": {"uid": "p"}}]}))
                    }
                    _ => (200, json!([])),
                };
            build_response(status, body.to_string())
        })
        .await;

        let url = format!("http://me:hunter2@{}", grafana.address());
        let output = usage(&["check", rules.to_str().unwrap(), "--grafana", &url]).await;
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.code() == Some(1) && text.contains(expected) && !text.contains("hunter2"),
            "{text}"
        );
    }
}

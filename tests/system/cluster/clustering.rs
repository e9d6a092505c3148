//! Membership of a real cluster: mismatched cluster names, mismatched keys and suspended nodes.

use std::time::Duration;

use harness::membership::{DEAD_TARGETS, SHARED_URL, assert_join_rejected};
use harness::{Collector, TIMEOUT, collector_binary, faketime, get, sleep_secs, wait_until};
use loadtest::local_cluster::{ClusterOptions, LocalCluster};
use serde_json::Value;

#[tokio::test(flavor = "multi_thread")]
async fn cluster_name_mismatch_is_rejected_and_logged_on_both_sides() {
    assert_join_rejected(
        vec!["--cluster.name=blue".to_owned()],
        vec!["--cluster.name=green".to_owned()],
        "name",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_key_mismatch_is_rejected_and_logged_on_both_sides() {
    let dir = tempfile::tempdir().unwrap();
    let flag = |name: &str| {
        let file = dir.path().join(name);
        std::fs::write(&file, format!("{name}-0123456789abcdef\n")).unwrap();
        vec![format!("--cluster.key-file={}", file.display())]
    };
    assert_join_rejected(flag("ours"), flag("theirs"), "key").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clock_skew_is_exposed_and_logged_once() {
    let first = Collector::with(DEAD_TARGETS).node("first", None).start().await;
    let second = Collector::with(DEAD_TARGETS)
        .envs(faketime())
        .env("FAKETIME", "+3s")
        .node("second", Some(&first))
        .spawn();
    for (queried, peer, sign) in [(&first, "second", 1.0), (&second, "first", -1.0)] {
        wait_until("both nodes measure the skew", Duration::from_secs(20), || async {
            let skew = queried.metric(&format!("collector_cluster_clock_skew_seconds|peer=\"{peer}\"")).await;
            (skew * sign - 3.0).abs() < 0.5
        })
        .await;
    }
    let (_, peers) = first.get("/api/v0/web/peers").await;
    let peers: Value = serde_json::from_str(&peers).unwrap();
    let skews: Vec<_> =
        peers.as_array().unwrap().iter().map(|peer| peer["clockSkewSeconds"].as_f64()).collect();
    assert!(matches!(skews[..], [None, Some(2.5..3.5)]), "{peers}");
    sleep_secs(4).await;
    let log = first.log();
    let skew_warnings: Vec<_> = log.lines().filter(|line| line.contains("clock is skewed")).collect();
    assert!(
        skew_warnings.len() == 1
            && skew_warnings[0].contains("peer=second")
            && skew_warnings[0].contains("NTP"),
        "{skew_warnings:#?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn any_node_serves_cluster_view_and_warns_about_missing_nodes() {
    let cluster =
        LocalCluster::start(ClusterOptions::new(collector_binary(), DEAD_TARGETS.to_owned())).await.unwrap();
    let query_targets = || async {
        let (status, text) = get(&cluster.node(0).unwrap().url("/api/v1/targets?scope=cluster")).await;
        assert_eq!(status, 200, "{text}");
        serde_json::from_str::<Value>(&text).unwrap()
    };
    wait_until(
        "four targets have owners, and targets with the same URL share one",
        Duration::from_secs(20),
        || async {
            let response = query_targets().await;
            let targets = response["data"]["activeTargets"].as_array().unwrap();
            let owner = |target: &Value| target["owner"].as_str().unwrap_or_default().to_owned();
            let owners: Vec<String> = targets.iter().map(owner).collect();
            let shared: Vec<String> =
                targets.iter().filter(|target| target["scrapeUrl"] == SHARED_URL).map(owner).collect();
            owners.len() == 4
                && !owners.contains(&String::new())
                && shared.len() == 2
                && shared[0] == shared[1]
        },
    )
    .await;
    wait_until("all nodes respond", TIMEOUT, || async { query_targets().await["warnings"].is_null() }).await;
    let cli_output = |subcommand: &'static str, output: &'static str| {
        let mut command = Collector::command();
        command
            .args(["cluster", subcommand, "--output", output])
            .arg(format!("--server={}", cluster.node(0).unwrap().url("/")));
        async move { command.output().await.unwrap() }
    };
    wait_until("the queried node lists all nodes", Duration::from_secs(20), || async {
        let nodes: Vec<Value> = serde_json::from_slice(&cli_output("nodes", "json").await.stdout).unwrap();
        let targets: u64 = nodes.iter().map(|node| node["targets"].as_u64().unwrap()).sum();
        nodes.len() == 3
            && targets == 4
            && nodes
                .iter()
                .all(|node| node["state"] == "participant" && node["known"] == 3 && node["differs"] == false)
    })
    .await;
    let by_labels = "{instance=\"127.0.0.1:3\", job=\"prometheus.scrape.dead\", shard=\"2\"}  prometheus.scrape.dead  node-";
    wait_until("the table has all targets", TIMEOUT, || async {
        let table = String::from_utf8(cli_output("targets", "table").await.stdout).unwrap();
        table.starts_with("TARGET")
            && table.contains("http://127.0.0.1:1/metrics ")
            && table.contains(&format!("{SHARED_URL} {by_labels}"))
    })
    .await;
    cluster.node(2).unwrap().pause();
    let partial = query_targets().await;
    let warnings = partial["warnings"].to_string();
    assert!(
        warnings.contains("partial response") && warnings.contains(cluster.node(2).unwrap().name()),
        "{partial}"
    );
    cluster.node(2).unwrap().resume();
    wait_until("all nodes respond again", TIMEOUT, || async { query_targets().await["warnings"].is_null() })
        .await;
    // Suspend the node again. After a long pause it is removed from the cluster and no longer reported as
    // missing.
    cluster.node(2).unwrap().pause();
    let cli_output = String::from_utf8(cli_output("nodes", "table").await.stderr).unwrap();
    assert!(cli_output.starts_with("Warning: partial response"), "{cli_output}");
    cluster.node(2).unwrap().resume();
}

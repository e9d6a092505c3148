//! A real cluster explains where a target comes from, which node scrapes it and why, and how scaling would
//! move it.

use std::collections::BTreeMap;

use harness::{Collector, TIMEOUT, collector_binary, get, sleep_secs, wait_until};
use loadtest::local_cluster::{ClusterOptions, LocalCluster};
use loadtest::targets::{TargetOptions, Targets};
use serde_json::Value;

const TARGETS: usize = 40;

fn config(sd_url: &str) -> String {
    format!(
        "discovery.http \"probes\" {{\n\turl = \"{sd_url}\"\n\trefresh_interval = \"2s\"\n}}\n\n\
         discovery.relabel \"probes\" {{\n\ttargets = discovery.http.probes.targets\n\trule {{\n\t\tregex = \"never_there\"\n\t\taction = \
         \"labeldrop\"\n\t}}\n\trule {{\n\t\ttarget_label = \"zone\"\n\t\treplacement = \"north\"\n\t}}\n}}\n\n\
         prometheus.scrape \"probes\" {{\n\ttargets = discovery.relabel.probes.output\n\tforward_to = []\n\tscrape_interval = \"1s\"\n\t\
         scrape_timeout = \"1s\"\n\tclustering {{\n\t\tenabled = true\n\t}}\n}}\n"
    )
}

/// Runs a `cluster` subcommand. Returns its JSON output, or its standard error if it fails.
async fn query(cluster: &LocalCluster, arguments: &[&str]) -> Result<Value, String> {
    let mut command = Collector::command();
    command
        .arg("cluster")
        .args(arguments)
        .args(["--output", "json"])
        .arg(format!("--server={}", cluster.node(0).unwrap().url("/")));
    let output = command.output().await.unwrap();
    match output.status.success() {
        true => Ok(serde_json::from_slice(&output.stdout).unwrap()),
        false => Err(String::from_utf8(output.stderr).unwrap()),
    }
}

/// Returns the owner of each target by URL. The map is empty while any target is unowned or not yet scraped.
async fn owners(cluster: &LocalCluster) -> BTreeMap<String, String> {
    let targets = query(cluster, &["targets"]).await.unwrap();
    let owner = |target: &Value| {
        (target["scrapeUrl"].as_str().unwrap().to_owned(), target["owner"].as_str().unwrap().to_owned())
    };
    let measured = |target: &&Value| target["load"].as_u64().is_some() && target["owner"] != "";
    let owners: BTreeMap<_, _> = targets.as_array().unwrap().iter().filter(measured).map(owner).collect();
    if owners.len() == TARGETS { owners } else { BTreeMap::new() }
}

/// Returns the owners once they have been stable for several scrapes.
async fn stable_owners(cluster: &LocalCluster) -> BTreeMap<String, String> {
    let mut before = owners(cluster).await;
    for _ in 0..TIMEOUT.as_secs() / 3 {
        sleep_secs(3).await;
        let now = owners(cluster).await;
        if !now.is_empty() && now == before {
            return now;
        }
        before = now;
    }
    panic!("target ownership did not converge: {before:#?}");
}

async fn epoch(cluster: &LocalCluster, node: usize) -> f64 {
    let (_, text) = get(&cluster.node(node).unwrap().url("/metrics")).await;
    loadtest::local_cluster::metric_sum(&text, "collector_cluster_placement_epoch").unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_explains_targets_and_predicts_moves() {
    let targets = Targets::start(TargetOptions { targets: TARGETS, series: 20, ..TargetOptions::default() })
        .await
        .unwrap();
    let cluster = LocalCluster::start(ClusterOptions::new(collector_binary(), config(&targets.sd_url())))
        .await
        .unwrap();
    wait_until("all targets are scraped and a placement table is published", TIMEOUT, || async {
        !owners(&cluster).await.is_empty()
            && epoch(&cluster, 0).await >= 1.0
            && epoch(&cluster, 2).await >= 1.0
    })
    .await;
    assert_explains_target(&cluster).await;
    assert_searches_targets(&cluster).await;
    assert_predicts_join(&cluster).await;
    for (arguments, part) in [
        (&["explain", "http://nowhere"][..], "no target on this node matches"),
        (&["simulate", "--remove=stranger"], "stranger: it is not a participant"),
        (&["simulate"], "--add N"),
    ] {
        let error = query(&cluster, arguments).await.unwrap_err();
        assert!(error.contains(part), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn target_dropped_by_one_job_and_scraped_by_another_reports_both() {
    let targets =
        Targets::start(TargetOptions { targets: 1, series: 1, ..TargetOptions::default() }).await.unwrap();
    let url = targets.sd_url();
    let target = url.split('/').nth(2).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let jobs = format!(
        "scrape_configs:\n- job_name: job-a\n  static_configs: [{{targets: ['{target}']}}]\n  \
         relabel_configs: [{{source_labels: [__address__], action: drop}}]\n\
         - job_name: job-b\n  static_configs: [{{targets: ['{target}']}}]"
    );
    std::fs::write(dir.path().join("prometheus.yml"), jobs).unwrap();
    let mut convert = Collector::command();
    convert.args(["convert", "--clustering", "-o", "config.alloy", "prometheus.yml"]).current_dir(&dir);
    assert!(convert.output().await.unwrap().status.success());
    let converted = std::fs::read_to_string(dir.path().join("config.alloy")).unwrap();
    let node = Collector::with(&converted).node("n", None).spawn();
    let query = async |path: &str| {
        let (status, text) = node.get(&format!("/api/v1/{path}")).await;
        (status, serde_json::from_str::<Value>(&text).unwrap_or_default())
    };
    wait_until("a job is found by its name", TIMEOUT, async || {
        query("cluster/explain?target=job-b").await.0 == 200
    })
    .await;
    let drop_message = format!("discovery.relabel.job_a drops {target}: rule 1");
    let (_, both) = query(&format!("cluster/explain?target={target}")).await;
    assert!(
        both["data"]["found"] == 1 && both["data"]["dropped"][0].to_string().contains(&drop_message),
        "{both}"
    );
    let (status, none) = query("cluster/explain?target=job-a").await;
    assert!(status == 404 && none["error"].to_string().contains(&drop_message), "{none}");
    let (_, listed) = query("dropped").await;
    assert_eq!(listed["data"]["dropped"][0]["scrapedElsewhere"], true, "{listed}");
    for (path, expected_status, kind, part) in [
        ("targets?limit=-1", 400, "bad_data", "limit"),
        ("dropped?after=x", 400, "bad_data", "after"),
        ("cluster/explain", 400, "bad_data", "specify a target"),
        ("log/%ff", 400, "bad_data", "UTF-8"),
        ("debug/nothing", 404, "not_found", "component does not exist"),
    ] {
        let (status, response) = query(path).await;
        assert_eq!(
            (status, response["errorType"].as_str()),
            (expected_status, Some(kind)),
            "{path}: {response}"
        );
        assert!(response["error"].to_string().contains(part), "{path}: {response}");
    }
}

async fn assert_explains_target(cluster: &LocalCluster) {
    let (url, owner) = stable_owners(cluster).await.into_iter().next().unwrap();
    // A node that responds slowly is omitted.
    let all_views = async || {
        let response = query(cluster, &["explain", &url]).await.ok()?;
        (response["targets"][0]["views"].as_array()?.len() == 3).then_some(response)
    };
    wait_until("all three nodes report their view", TIMEOUT, async || all_views().await.is_some()).await;
    let response = query(cluster, &["explain", &url]).await.unwrap();
    let target = &response["targets"][0];
    assert_eq!(
        (response["found"].as_u64(), target["owner"].as_str()),
        (Some(1), Some(&*owner)),
        "{response:#}"
    );
    assert_eq!(target["candidates"][0]["node"], *owner);
    let pipeline = &target["way"];
    assert_eq!(
        (&pipeline[0]["component"], &pipeline[1]["component"]),
        (&"discovery.http.probes".into(), &"discovery.relabel.probes".into())
    );
    assert_eq!(pipeline[1]["rulesWithoutEffect"], serde_json::json!([1]));
    let by_key = query(cluster, &["explain", target["key"].as_str().unwrap()]).await.unwrap();
    assert_eq!(by_key["targets"][0]["scrapeUrl"], *url);
    let step = &pipeline[1]["steps"][0];
    assert_eq!(
        (&step["rule"], &step["changes"][0]["label"], &step["changes"][0]["after"]),
        (&2.into(), &"zone".into(), &"north".into())
    );
    let listed = query(cluster, &["targets"]).await.unwrap();
    let listed =
        listed.as_array().unwrap().iter().find(|listed| listed["scrapeUrl"] == *url).unwrap().clone();
    assert!(
        listed["ownerSince"].is_string()
            && listed["ownerReason"].is_string()
            && listed["placedBy"].is_string(),
        "{listed:#}"
    );
}

async fn assert_searches_targets(cluster: &LocalCluster) {
    let data = async |path: &str| {
        let (_, text) = get(&cluster.node(0).unwrap().url(&format!("/api/v1/{path}"))).await;
        serde_json::from_str::<Value>(&text).unwrap()["data"].take()
    };
    let urls: Vec<String> = stable_owners(cluster).await.into_keys().collect();
    wait_until("the third and fourth targets are listed", TIMEOUT, async || {
        let found = data("targets?scope=cluster&q=NORTH&health=up&limit=2&after=2").await;
        let listed = found["activeTargets"].as_array().unwrap().iter().map(|target| &target["scrapeUrl"]);
        found["count"] == TARGETS && listed.eq(&urls[2..4])
    })
    .await;
    assert_eq!(data("targets?scope=cluster&job=none&sort=samples").await["count"], 0);
    assert!(data("targets?sort=colour").await.is_null());
    let last = data("value/discovery.relabel.probes/exports/output?q=north&after=39").await;
    assert!(last["count"] == TARGETS && last["elements"].as_array().unwrap().len() == 1, "{last}");
}

/// Asserts that `simulate --add` predicts the effect of a real join.
async fn assert_predicts_join(cluster: &LocalCluster) {
    let before = stable_owners(cluster).await;
    let prediction = query(cluster, &["simulate", "--add", "1"]).await.unwrap();
    let moves = prediction["moves"].as_array().unwrap();
    let expected: BTreeMap<_, _> = moves
        .iter()
        .map(|step| (step["scrapeUrl"].as_str().unwrap().to_owned(), step["to"].as_str().unwrap().to_owned()))
        .collect();
    assert!(!expected.is_empty(), "{prediction:#}");
    cluster.join().await.unwrap();
    wait_until("the moves match the prediction", TIMEOUT, || async {
        let moved: BTreeMap<_, _> =
            owners(cluster).await.into_iter().filter(|(url, owner)| before[url] != *owner).collect();
        moved == expected
    })
    .await;
}

//! Zone-aware placement of targets with a zone label on nodes with a configured zone.

use std::time::Duration;

use harness::{Collector, wait_until};
use loadtest::targets::{TargetOptions, Targets};
use serde_json::Value;

const ZONES: [&str; 2] = ["north", "south"];
const TARGETS: usize = 16;

#[tokio::test(flavor = "multi_thread")]
async fn each_target_is_assigned_to_node_in_its_zone() {
    let options = TargetOptions { targets: TARGETS, series: 10, ..TargetOptions::default() };
    let targets = Targets::start(options).await.unwrap();
    let listed = (0..TARGETS).map(|target| {
        let (address, path, zone) = (targets.address(target), Targets::path(target), ZONES[target % 2]);
        format!("{{__address__ = \"{address}\", __metrics_path__ = {path:?}, instance = \"{zone}-{target}\", __zone__ = {zone:?}}},\n")
    });
    let config = format!(
        "prometheus.scrape \"all\" {{\ntargets = [\n{}]\nforward_to = []\nscrape_interval = \"2s\"\nscrape_timeout = \"2s\"\n\
         clustering {{\nenabled = true\n}}\n}}\n",
        listed.collect::<String>()
    );
    let launcher = |zone| Collector::with(&config).flag(format!("--cluster.zone={zone}"));
    let north = launcher(ZONES[0]).node(ZONES[0], None).start().await;
    let _south = launcher(ZONES[1]).node(ZONES[1], Some(&north)).spawn();
    // Targets that were not measured in time for one placement table move with the next, 30 seconds later.
    wait_until("all targets are in their zones", Duration::from_secs(150), || async {
        let (_, text) = north.get("/api/v1/targets?scope=cluster").await;
        let response: Value = serde_json::from_str(&text).unwrap_or_default();
        let is_in_own_zone = |target: &&Value| {
            target["labels"]["instance"].as_str().unwrap().split('-').next() == target["owner"].as_str()
        };
        response["data"]["activeTargets"].as_array().into_iter().flatten().filter(is_in_own_zone).count()
            == TARGETS
    })
    .await;
    wait_until("the explanation includes the zones", Duration::from_secs(60), || async {
        let (_, text) = north.get("/api/v1/cluster/explain?target=south-1").await;
        text.contains(r#""zone":"south""#) && text.contains(r#""ownerZone":"south""#)
    })
    .await;
}

//! A cluster in which one node lacks memory.

use harness::overload::traffic::{page, text_target};
use harness::{Collector, TIMEOUT, sleep_secs, wait_until};

use super::scrapes::discover;

/// Half of them do not fit into 64 MiB.
const TARGETS: usize = 300;

const CONFIG: &str = r#"
discovery.file "all" {
    files = [sys.env("TARGETS")]
}
prometheus.scrape "all" {
    targets         = discovery.file.all.targets
    scrape_interval = "5s"
    scrape_timeout  = "5s"
    forward_to      = []
    clustering { enabled = true }
}
"#;

#[tokio::test(flavor = "multi_thread")]
async fn targets_that_yield_raise_the_signal_and_move_to_a_node_with_memory() {
    let dir = tempfile::tempdir().unwrap();
    let target = text_target(page(100, 4000, 0)).await;
    discover(dir.path(), target.address(), TARGETS);

    // By the number of series, one node would be enough.
    let start = |name: &str, peer: Option<&Collector>, limit: &str| {
        let flags = [format!("--memory.limit={limit}"), "--scale.series=10000000".to_owned()];
        let environment = [("TARGETS", dir.path().join("targets.json").display().to_string())];
        Collector::with(CONFIG).flags(flags).envs(environment).node(name, peer).spawn()
    };

    let small = start("small", None, "64Mi");
    small.wait_until_ready().await;
    wait_until("the signal rises", TIMEOUT, async || small.metric("collector_scale_load_ratio").await > 2.0)
        .await;

    let _large = start("large", Some(&small), "1Gi");
    wait_until("all targets are up", 3 * TIMEOUT, async || {
        sleep_secs(1).await;
        let (_, targets) = small.get("/api/v1/targets?scope=cluster").await;
        targets.matches(r#""health":"up""#).count() == TARGETS
    })
    .await;
}

//! A cluster in which one node lacks memory.

use super::scrapes::discover;
use super::traffic::{page, text_target};
use crate::rollouts::wait_until_ready;
use crate::support::node::{counter, start_node_in_dir};
use crate::support::{TIMEOUT, get, sleep_secs, wait_until};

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
    std::fs::write(dir.path().join("config.alloy"), CONFIG).unwrap();
    let target = text_target(page(100, 4000, 0)).await;
    discover(dir.path(), target.address(), TARGETS);

    // By the number of series, one node would be enough.
    let start = |name: &str, peer: Option<&str>, limit: &str| {
        let flags = [format!("--memory.limit={limit}"), "--scale.series=10000000".to_owned()];
        let environment = [("TARGETS", dir.path().join("targets.json").display().to_string())];
        start_node_in_dir(dir.path(), name, peer, &flags, &environment)
    };

    let (_small, seed) = start("small", None, "64Mi");
    wait_until_ready(&seed).await;
    wait_until("the signal rises", TIMEOUT, async || {
        counter(&seed, "collector_scale_load_ratio|").await > 2.0
    })
    .await;

    let _large = start("large", Some(&seed), "1Gi");
    wait_until("all targets are up", 3 * TIMEOUT, async || {
        sleep_secs(1).await;
        let (_, targets) = get(&format!("http://{seed}/api/v1/targets?scope=cluster")).await;
        targets.matches(r#""health":"up""#).count() == TARGETS
    })
    .await;
}

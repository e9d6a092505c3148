//! A small clustered configuration, and the check that incompatible nodes reject each other.

use std::time::Duration;

use crate::{Collector, wait_until};

/// A clustered scrape of targets that refuse connections.
pub const DEAD_TARGETS: &str = "prometheus.scrape \"dead\" {\n\ttargets = [{\"__address__\" = \"127.0.0.1:1\"}, {\"__address__\" = \"127.0.0.1:2\"}, \
                      {\"__address__\" = \"127.0.0.1:3\"}, \
                      {\"__address__\" = \"127.0.0.1:3\", \"shard\" = \"2\"}]\n\tforward_to = []\n\tscrape_interval = \"1s\"\n\tscrape_timeout = \"1s\"\n\tclustering {\n\t\t\
                      enabled = true\n\t}\n}\n";

/// A URL that two targets of [`DEAD_TARGETS`] share.
pub const SHARED_URL: &str = "http://127.0.0.1:3/metrics";

/// Starts a node and another that must not join it. Both must report the reason, and the first must keep
/// running.
pub async fn assert_join_rejected(first_flags: Vec<String>, second_flags: Vec<String>, step: &str) {
    let first = Collector::with(DEAD_TARGETS).flags(first_flags).node("first", None).start().await;
    let second = Collector::with(DEAD_TARGETS).flags(second_flags).node("second", Some(&first)).spawn();
    wait_until("the second node reports why it is not ready", Duration::from_secs(20), || async {
        let (status, text) = second.ready().await;
        status == 503 && text.contains(&format!("step {step}"))
    })
    .await;
    assert!(second.metric(&format!("collector_cluster_join_failures_total|step=\"{step}\"")).await >= 1.0);
    assert!(first.metric(&format!("collector_cluster_rejected_peers_total|reason=\"{step}\"")).await >= 1.0);
    let log = second.log();
    assert!(log.contains(&format!("failed at step {step}")), "{log}");
    assert_eq!(first.ready().await.0, 200, "the first node keeps running");
}

//! The start of the ordering when a node acquires a target.

use super::*;

#[tokio::test]
async fn unowned_target_is_paused_before_first_scrape() {
    let network = Network::new();
    let a = cluster_node(&network, "a", 1, &[]);
    wait_until(|| a.peers().len() == 1).await;
    let (to, queue) = (MetricsReceiver::new("to"), MockQueue::default());
    to.fill(queue.clone());
    let scraping = spawn_component(&a, arguments(&target("m 1\n").await, &to), |_| {});
    wait_until(|| queue.value("m").is_some()).await;
    scraping.abort();
    let calls = queue.calls();
    let source = queue.batches()[0].source;
    assert_eq!(calls[..2], [format!("pause {source}"), format!("resume {source}")]);
}

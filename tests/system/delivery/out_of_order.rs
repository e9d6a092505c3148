//! Sends to real receivers with `accepts_out_of_order`, after an outage. Every scrape must be stored.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;

use harness::telemetry::counting_target;
use harness::{Collector, Prometheus, TIMEOUT, free_port, wait_until};

/// The requests are tiny, so that the backlog takes longer than a scrape interval.
const CONFIG: &str = r#"
prometheus.scrape "all" {
    targets         = [{"__address__" = sys.env("TARGET")}]
    scrape_interval = "250ms"
    scrape_timeout  = "250ms"
    forward_to      = [prometheus.remote_write.out.receiver]
}
prometheus.remote_write "out" {
    endpoint {
        url                  = sys.env("URL")
        accepts_out_of_order = true
        queue_config {
            batch_send_deadline  = "10ms"
            max_backoff          = "100ms"
            max_samples_per_send = 1
            max_shards           = 1
        }
    }
}
"#;
/// The number of scrapes before the receiver starts.
const BACKLOG: u64 = 80;

/// Starts the receiver after an outage, and returns it once it has every scrape that got a timely response.
async fn deliver_after_outage(start: impl AsyncFnOnce(String) -> Prometheus) -> Prometheus {
    let address = format!("127.0.0.1:{}", free_port());
    let (target, scrapes) = counting_target(5).await;
    let url = format!("http://{address}/api/v1/write");

    let environment = [("TARGET", target.address().to_string()), ("URL", url)];
    let _node = Collector::with(CONFIG).envs(environment).node("node", None).spawn();
    wait_until("there is a backlog", TIMEOUT, async || scrapes.load(Relaxed) > BACKLOG).await;

    let receiver = start(address).await;
    wait_until("the backlog is stored", TIMEOUT, async || {
        let samples = receiver.raw_samples("scrape_number").await.into_values().flatten();
        let numbers: BTreeSet<u64> = samples.filter_map(|(_, number)| number.parse().ok()).collect();
        let missing = (0..BACKLOG).filter(|number| !numbers.contains(number)).count();

        let up = receiver.raw_samples("up").await.into_values().flatten();
        missing <= up.filter(|(_, value)| value == "0").count()
    })
    .await;
    receiver
}

#[tokio::test(flavor = "multi_thread")]
async fn prometheus_stores_new_samples_before_the_backlog() {
    let dir = tempfile::tempdir().unwrap();
    let config = "storage: {tsdb: {out_of_order_time_window: 10m}}\n";
    let start = async |address| Prometheus::start_at(dir.path(), address, config).await;

    let prometheus = deliver_after_outage(start).await;
    assert!(prometheus.counter("prometheus_tsdb_head_out_of_order_samples_appended_total").await > 0.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn victoria_metrics_stores_the_whole_backlog() {
    let dir = tempfile::tempdir().unwrap();
    let start = async |address| Prometheus::start_victoria_metrics(dir.path(), address).await;

    let victoria_metrics = deliver_after_outage(start).await;
    assert_eq!(victoria_metrics.counter("vm_rows_ignored_total").await, 0.0);
}

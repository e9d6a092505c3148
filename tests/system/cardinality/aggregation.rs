//! `prometheus.aggregate` in a real cluster whose members change. The chaos tests add crashes.

use std::time::Duration;

use harness::deadlines::{expect_on_time, with_deadlines};
use harness::{Prometheus, TIMEOUT, collector_binary, sleep_secs, wait_until};
use loadtest::clock::now_ms;
use loadtest::local_cluster::{ClusterOptions, LocalCluster, Startup};
use loadtest::targets::{TargetOptions, Targets};
use rig::aggregation::{AggregateCheck, Periods, RECEIVER};

const TARGETS: usize = 12;
const INTERVAL: Duration = Duration::from_secs(1);

async fn start_targets() -> Targets {
    Targets::start(TargetOptions { targets: TARGETS, series: 3, ..TargetOptions::default() }).await.unwrap()
}

/// Returns a clustered scrape, followed by `components`, which must define [`RECEIVER`].
fn config(targets: &Targets, components: &str) -> String {
    let sd_url = targets.sd_url();
    format!(
        r#"discovery.http "probe" {{
	url = "{sd_url}"
}}

prometheus.scrape "probe" {{
	targets         = discovery.http.probe.targets
	forward_to      = [{RECEIVER}]
	scrape_interval = "1s"
	scrape_timeout  = "1s"

	clustering {{
		enabled = true
	}}
}}

{components}"#
    )
}

async fn start_two_nodes(config: String) -> LocalCluster {
    let options = ClusterOptions::new(collector_binary(), config);
    LocalCluster::start(ClusterOptions { nodes: 2, startup: Startup::Together, ..options }).await.unwrap()
}

async fn stop(cluster: &LocalCluster, node: usize) {
    let status = cluster.stop(node).await.unwrap().status;
    assert!(status.success(), "{}", cluster.node(node).unwrap().log_tail());
}

#[tokio::test(flavor = "multi_thread")]
async fn aggregates_are_exact_through_a_join_a_reload_a_rolling_restart_and_a_leave() {
    let targets = start_targets().await;
    let check = AggregateCheck::start(INTERVAL).await.unwrap();
    let original = config(&targets, &check.components());
    let cluster = start_two_nodes(original.clone()).await;
    assert!(check.wait_for_targets(TARGETS, TIMEOUT).await, "{}", cluster.node(0).unwrap().log_tail());
    let start_ms = now_ms();
    let window_ms = check.setup().window_ms();
    sleep_secs(2).await;

    cluster.join().await.unwrap();
    // The new rule precedes the verified rules, so it changes their positions.
    let rule = "rule {\nmatch = \"up\"\nby = [\"job\"]\ninterval = \"2s\"\noutputs = [\"sum\"]\n}\n\n";
    let changed = original.replacen("rule {", &format!("{rule}rule {{"), 1);
    cluster.set_config(&changed);
    for node in cluster.nodes() {
        node.reconfigure(&changed).await.unwrap();
    }
    for node in 0..3 {
        stop(&cluster, node).await;
        cluster.restart(node).await.unwrap();
    }
    stop(&cluster, 0).await;

    let end_ms = now_ms() + window_ms;
    check.wait_for_windows(end_ms, TIMEOUT).await;
    let verdict = check.verify(&Periods { verified: start_ms..end_ms, ..Periods::default() });
    assert!(verdict.mismatches.is_empty(), "from {start_ms}: {:#?}", verdict.mismatches);
    assert!(verdict.windows.exact > TARGETS && verdict.windows.bounded == 0, "{:?}", verdict.windows);
}

#[tokio::test(flavor = "multi_thread")]
async fn rate_of_a_total_equals_the_sum_of_the_raw_rates_in_prometheus() {
    const RANGE_MS: i64 = 6000;
    with_deadlines(async || {
        let dir = tempfile::tempdir().unwrap();
        let (targets, prometheus) = (start_targets().await, Prometheus::start(dir.path()).await);
        let url = prometheus.write_url();
        let components = format!(
            r#"prometheus.aggregate "verified" {{
	forward_to = [prometheus.remote_write.out.receiver]
	keep_input = true
	delay      = "3s"

	rule {{
		match    = "probe_seq"
		without  = ["instance"]
		interval = "1s"
		outputs  = ["total"]
	}}

	clustering {{
		enabled = true
	}}
}}

prometheus.remote_write "out" {{
	endpoint {{
		url = "{url}"

		queue_config {{
			batch_send_deadline = "200ms"
		}}
	}}
}}
"#
        );
        let total = "probe_seq:1s_without_instance_total";
        let cluster = start_two_nodes(config(&targets, &components)).await;
        wait_until("all targets are scraped", TIMEOUT, || async {
            prometheus.raw_samples("probe_seq").await.len() == TARGETS
        })
        .await;
        // The total lags by `delay`.
        sleep_secs(2 + 3).await;

        // Replacing both nodes moves every target and the total.
        let start_ms = now_ms() - 1000;
        cluster.join().await.unwrap();
        stop(&cluster, 0).await;
        stop(&cluster, 1).await;
        let end_ms = (now_ms() + 2000 + 3000).max(start_ms + RANGE_MS);
        wait_until("the total and the raw series reach the end of the range", TIMEOUT, || async {
            let mut series = prometheus.raw_samples("probe_seq").await;
            series.extend(prometheus.raw_samples(total).await);
            let has_ended = |samples: &Vec<(i64, String)>| samples.iter().any(|(at, _)| *at >= end_ms);
            series.len() == TARGETS + 1 && series.values().all(has_ended)
        })
        .await;

        let range = format!("[{}ms]", end_ms - start_ms);
        let aggregated = prometheus.evaluate(&format!("rate({total}{range})"), end_ms).await.unwrap();
        let raw = prometheus.evaluate(&format!("sum(rate(probe_seq{range}))"), end_ms).await.unwrap();
        // The raw rates vary slightly because a late scrape has a late timestamp.
        let rates = format!("{aggregated} from the total, {raw} from the raw series");
        let deviation = (aggregated / raw - 1.0).abs();
        assert!(deviation < 0.9 / TARGETS as f64, "a target is missing or counted twice: {rates}");
        expect_on_time(deviation < 0.02, rates);
        assert_eq!(prometheus.evaluate(&format!("resets({total}[10m])"), end_ms).await, Some(0.0));
        let rejected = prometheus.counter("prometheus_tsdb_out_of_order_samples_total").await;
        assert_eq!(rejected, 0.0, "{}", prometheus.log_tail());
    })
    .await;
}

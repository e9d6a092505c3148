//! `prometheus.aggregate` and `prometheus.limit` give the results of one collector, without a `clustering`
//! block and through pauses.

use std::time::Duration;

use loadtest::clock::millis;
use rig::chaos::{NodeNumber, Schedule, Testbed as _};
use tokio::time::sleep;

use crate::testbed::counters::{COUNTERS, counter_name};
use crate::testbed::pausable::PausableCluster;
use crate::testbed::traffic::{SERIES, STEADY};
use crate::testbed::{Options, SimulatedCluster};
use crate::virtual_time::{self, now_ms};

pub const MINUTE: Duration = Duration::from_secs(60);
/// The recovery from a pause takes 20 s and one scrape interval.
pub const SHORT_GAP: Duration = Duration::from_millis(31_700);
const SHARED: &str = "clustering { enabled = true }";
const REPEATED: &str = "clustering { enabled = false }";
const WRITER: &str = r#"prometheus.remote_write "out" {
	endpoint { url = "http://receiver.invalid/write" }
}
"#;

fn scrape(next: &str, interval_secs: u64, clustering: &str) -> String {
    format!(
        r#"discovery.simulated "pods" {{ }}

prometheus.scrape "pods" {{
	targets         = discovery.simulated.pods.targets
	forward_to      = [{next}.default.receiver]
	scrape_interval = "{interval_secs}s"
	scrape_timeout  = "1s"
	{clustering}
}}
"#
    )
}

fn push(next: &str) -> String {
    format!("prometheus.source.simulated \"own\" {{ forward_to = [{next}.default.receiver] }}\n")
}

fn aggregate(interval_secs: u64, clustering: &str) -> String {
    format!(
        r#"prometheus.aggregate "default" {{
	forward_to       = [prometheus.remote_write.out.receiver]
	exclusive_pushes = true

	rule {{
		match             = `{{__name__=~"steady_total|pushed_.+"}}`
		without           = ["instance", "node"]
		interval          = "{interval_secs}s"
		outputs           = ["total"]
		keep_metric_names = true
	}}
	{clustering}
}}
"#
    )
}

fn limit(max_series: usize) -> String {
    format!(
        r#"prometheus.limit "default" {{
	forward_to = [prometheus.remote_write.out.receiver]
	label      = "job"
	max_series = {max_series}
}}
"#
    )
}

fn cluster_with(components: &[String]) -> SimulatedCluster {
    // With `traces`, the test provides the configuration.
    let options = Options { targets: SERIES, traffic: true, traces: true, ..Options::default() };
    let cluster = SimulatedCluster::new(&Schedule::of_steps(3, MINUTE, Vec::new()), options);

    *cluster.traces().config.lock() = components.concat() + WRITER;
    cluster
}

/// Returns how far the rate of a total in a range is from the real one, if that is more than 0.1%.
fn deviation(cluster: &SimulatedCluster, metric: &str, real: usize, start: i64, end: i64) -> Option<String> {
    let ratio = cluster.totals.rate(metric, end - start, end) / real as f64;
    ((ratio - 1.0).abs() > 0.001).then(|| format!("{metric}: {ratio}"))
}

/// Pauses the nodes in turn, with a `gap` between the pauses. Returns the totals that are wrong.
pub fn wrong_totals_after_pauses(interval_secs: u64, clustering: &str, gap: Duration) -> Vec<String> {
    let next = "prometheus.aggregate";
    let config = [scrape(next, interval_secs, clustering), push(next), aggregate(interval_secs, clustering)];
    let mut nodes = PausableCluster::start(cluster_with(&config), 3);
    nodes.run(2 * MINUTE, None);

    let start = millis(nodes.now);
    for (number, seconds) in [1, 3, 4, 4, 5, 6, 7, 8, 10, 15, 30, 30].into_iter().enumerate() {
        nodes.run(Duration::from_secs(seconds), Some(1 + number % 3));
        nodes.run(gap, None);
    }
    nodes.run(2 * MINUTE, None);

    let pushed = (0..COUNTERS).map(|number| (counter_name(number), 3));
    let totals = pushed.chain([(STEADY.to_owned(), SERIES)]);
    let end = millis(nodes.now);
    let wrong =
        Vec::from_iter(totals.filter_map(|(name, real)| deviation(&nodes.cluster, &name, real, start, end)));
    println!("{}", nodes.log.text());
    assert!(!nodes.log.text().contains("lost contact with the majority"));
    wrong
}

#[test]
fn totals_of_5_seconds_survive_pauses() {
    assert_eq!(wrong_totals_after_pauses(5, SHARED, SHORT_GAP), [""; 0]);
}

async fn roll_out_and_scale(cluster: &SimulatedCluster) {
    for node in [3, 2, 1].map(NodeNumber) {
        cluster.stop(node).await.unwrap();
        cluster.start(node).await.unwrap();
        sleep(Duration::from_secs(17)).await;
    }

    let [fourth, fifth, sixth] = [4, 5, 6].map(NodeNumber);
    tokio::try_join!(cluster.start(fourth), cluster.start(fifth), cluster.start(sixth)).unwrap();
    sleep(Duration::from_secs(37)).await;
    tokio::try_join!(cluster.stop(fourth), cluster.stop(fifth), cluster.stop(sixth)).unwrap();
    sleep(MINUTE).await;
}

#[test]
fn total_of_shared_targets_is_exact_through_a_rollout_and_scaling() {
    virtual_time::run(Duration::ZERO, async |log| {
        let cluster = cluster_with(&[scrape("prometheus.aggregate", 15, ""), aggregate(15, "")]);
        cluster.start_cluster(3).await.unwrap();
        sleep(2 * MINUTE).await;

        let start = now_ms();
        roll_out_and_scale(&cluster).await;

        assert_eq!(deviation(&cluster, STEADY, SERIES, start, now_ms()), None, "{}", log.text());
        assert_eq!(cluster.totals.rejected(STEADY), 0);
    });
}

#[test]
fn targets_that_every_node_scrapes_count_once_in_a_total() {
    virtual_time::run(Duration::ZERO, async |log| {
        let cluster = cluster_with(&[scrape("prometheus.aggregate", 15, REPEATED), aggregate(15, "")]);
        cluster.start_cluster(3).await.unwrap();
        sleep(2 * MINUTE).await;

        let start = now_ms();
        sleep(2 * MINUTE).await;

        assert_eq!(deviation(&cluster, STEADY, SERIES, start, now_ms()), None, "{}", log.text());
        assert_eq!(cluster.totals.rejected(STEADY), 0);
    });
}

#[test]
fn replica_with_another_destination_aggregates_without_a_majority() {
    virtual_time::run(Duration::ZERO, async |log| {
        let cluster = cluster_with(&[scrape("prometheus.aggregate", 15, REPEATED), aggregate(15, "")]);
        let config = cluster.traces().config.lock().clone();

        *cluster.traces().config.lock() = config.replace("receiver.invalid", "other.invalid");
        cluster.start(NodeNumber(1)).await.unwrap();
        *cluster.traces().config.lock() = config;
        cluster.start(NodeNumber(2)).await.unwrap();
        sleep(MINUTE).await;

        cluster.kill(NodeNumber(1)).await.unwrap();
        sleep(MINUTE).await;
        let start = now_ms();
        sleep(2 * MINUTE).await;

        assert_eq!(deviation(&cluster, STEADY, SERIES, start, now_ms()), None, "{}", log.text());
    });
}

#[test]
fn budget_covers_shared_targets_through_a_rollout_and_scaling() {
    virtual_time::run(Duration::ZERO, async |log| {
        let cluster = cluster_with(&[scrape("prometheus.limit", 15, ""), limit(20)]);
        cluster.start_cluster(3).await.unwrap();
        sleep(2 * MINUTE).await;
        roll_out_and_scale(&cluster).await;

        assert_eq!(cluster.totals.series_count(), 20, "{}", log.text());
    });
}

#[test]
fn budget_holds_through_pauses() {
    let mut nodes = PausableCluster::start(cluster_with(&[scrape("prometheus.limit", 15, ""), limit(20)]), 3);
    nodes.run(2 * MINUTE, None);

    for (number, seconds) in [4, 8, 15, 30].into_iter().enumerate() {
        nodes.run(Duration::from_secs(seconds), Some(1 + number % 3));
        nodes.run(Duration::from_millis(31_700), None);
    }
    assert_eq!(nodes.cluster.totals.series_count(), 20, "{}", nodes.log.text());
}

#[test]
fn series_that_every_node_has_count_once_in_a_budget() {
    const WITHOUT_NODE: &str = r#"prometheus.relabel "default" {
	forward_to = [prometheus.limit.default.receiver]

	rule {
		action = "labeldrop"
		regex  = "node"
	}
}
"#;

    virtual_time::run(Duration::ZERO, async |log| {
        let sources = [scrape("prometheus.limit", 15, REPEATED), push("prometheus.relabel")];
        let cluster = cluster_with(&[sources.concat(), WITHOUT_NODE.to_owned(), limit(3 * SERIES)]);
        cluster.start_cluster(3).await.unwrap();
        sleep(MINUTE).await;

        assert_eq!(cluster.totals.series_count(), 3 * SERIES + COUNTERS, "{}", log.text());
    });
}

#[test]
fn surviving_replica_keeps_writing_totals_without_interval() {
    virtual_time::run(Duration::ZERO, async |log| {
        let within_scrape =
            aggregate(15, "").replace("interval          = \"15s\"", "").replace("\"instance\", ", "");
        let cluster = cluster_with(&[scrape("prometheus.aggregate", 15, ""), within_scrape]);
        let config = cluster.traces().config.lock().clone();

        *cluster.traces().config.lock() = config.replace("receiver.invalid", "other.invalid");
        cluster.start(NodeNumber(1)).await.unwrap();
        *cluster.traces().config.lock() = config;
        cluster.start(NodeNumber(2)).await.unwrap();
        sleep(MINUTE).await;

        cluster.kill(NodeNumber(1)).await.unwrap();
        sleep(3 * MINUTE).await;

        assert!(cluster.totals.rate(STEADY, 60_000, now_ms()) > 0.0, "{}", log.text());
    });
}

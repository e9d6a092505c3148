//! A real cluster scrapes Debian's node_exporter into a real Prometheus while its membership changes. A
//! graceful leave or a join loses nothing, and a crash loses only the slots within the detection time.

use std::time::Duration;

use harness::deadlines::{expect_on_time, with_deadlines};
use harness::{Prometheus, TIMEOUT, collector_binary, metrics, node_exporter, sleep_secs, wait_until};
use loadtest::clock::now_ms;
use loadtest::local_cluster::{ClusterOptions, LocalCluster, metric_sum};
use loadtest::loss_model::TAKEOVER_MS;
use loadtest::verifier::SlotGrid;

const TARGETS: usize = 6;
const INTERVAL_MS: i64 = 1000;

fn config(targets: &[String], write_url: &str) -> String {
    let targets: Vec<String> =
        targets.iter().map(|address| format!("{{\"__address__\" = {address:?}}}")).collect();
    format!(
        "prometheus.scrape \"nodes\" {{\n\ttargets = [{}]\n\tjob_name = \"node\"\n\tscrape_interval = \"1s\"\n\tscrape_timeout = \"1s\"\n\t\
         forward_to = [prometheus.remote_write.out.receiver]\n\tclustering {{\n\t\tenabled = true\n\t}}\n}}\n\n\
         prometheus.remote_write \"out\" {{\n\tendpoint {{\n\t\turl = {write_url:?}\n\t\tqueue_config {{\n\t\t\t\
         batch_send_deadline = \"500ms\"\n\t\t}}\n\t}}\n}}\n",
        targets.join(", ")
    )
}

/// Differences between consecutive samples that are not one interval, as (time, slots missed; -1 for a
/// duplicate or a scrape that was more than half an interval late).
fn irregular_intervals(samples: &[(i64, String)], from: i64, to: i64) -> Vec<(i64, i64)> {
    let timestamps =
        samples.iter().map(|(at, _)| *at).filter(|at| (from..to).contains(at)).collect::<Vec<_>>();
    // A scrape that starts late is stamped with its real time: steps are rounded to whole slots.
    let steps = timestamps
        .windows(2)
        .map(|pair| (pair[0], ((pair[1] - pair[0]) as f64 / INTERVAL_MS as f64).round() as i64 - 1));
    steps.filter(|(_, missed)| *missed != 0).collect()
}

/// Returns how often a slot was scraped a second time.
fn duplicates(samples: &[(i64, String)]) -> u64 {
    let timestamps = samples.iter().map(|(at, _)| *at);
    let grid = SlotGrid::fit(INTERVAL_MS, timestamps.clone());

    let shared_slots = samples.windows(2).filter(|pair| grid.slot(pair[0].0) == grid.slot(pair[1].0)).count();
    shared_slots as u64 - grid.late_scrapes(timestamps, i64::MIN..i64::MAX)
}

/// Asserts that Prometheus has every scrape that an exporter served in `period`, except those that timed out.
async fn assert_no_scrape_lost(prometheus: &Prometheus, period: std::ops::Range<i64>) {
    let up = prometheus.raw_samples("up").await;
    let served = prometheus.raw_samples("promhttp_metric_handler_requests_total{code=\"200\"}").await;
    assert_eq!(served.len(), TARGETS);

    for (instance, samples) in served {
        let in_period = samples.iter().filter(|(at, _)| period.contains(at));
        let counts: Vec<usize> = in_period.map(|(_, count)| count.parse().unwrap()).collect();
        let skipped: usize = counts.windows(2).map(|pair| pair[1].saturating_sub(pair[0] + 1)).sum();

        let timed_out = up[&instance].iter().filter(|(_, value)| value == "0").count();
        assert!(skipped <= timed_out, "{instance} served scrapes that were not stored: {counts:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changing_cluster_scrapes_every_target_once_per_interval() {
    with_deadlines(async || {
        let dir = tempfile::tempdir().unwrap();
        let prometheus = Prometheus::start(dir.path()).await;
        let mut exporters = Vec::new();
        for _ in 0..TARGETS {
            exporters.push(node_exporter(dir.path()).await);
        }
        let addresses: Vec<String> = exporters.iter().map(|(_, address)| address.clone()).collect();
        let cluster = LocalCluster::start(ClusterOptions::new(
            collector_binary(),
            config(&addresses, &prometheus.write_url()),
        ))
        .await
        .unwrap();
        wait_until("all targets are scraped", Duration::from_secs(30), || async {
            prometheus.raw_samples("up").await.len() == TARGETS
        })
        .await;
        sleep_secs(3).await;

        let stable_since = now_ms();
        let stopped = cluster.stop(1).await.unwrap();
        assert!(
            stopped.status.success(),
            "a graceful shutdown exits with 0: {}",
            cluster.node(1).unwrap().log_tail()
        );
        assert!(stopped.duration < Duration::from_secs(25), "took {:?}", stopped.duration);
        sleep_secs(4).await;
        cluster.join().await.unwrap();
        sleep_secs(4).await;
        let crash = now_ms();
        cluster.node(2).unwrap().kill();
        sleep_secs(8).await;
        let end = now_ms();
        wait_until("the samples of every target arrive", Duration::from_secs(90), || async {
            let series = prometheus.raw_samples("up").await;
            series.values().all(|samples| samples.last().is_some_and(|(at, _)| *at > end + INTERVAL_MS))
        })
        .await;

        assert_no_scrape_lost(&prometheus, stable_since..crash).await;

        for selector in ["up", "node_load1"] {
            let series = prometheus.raw_samples(selector).await;
            assert_eq!(series.len(), TARGETS, "{selector}: {:?}", series.keys());
            for (instance, samples) in &series {
                let since_stable =
                    &samples[samples.partition_point(|(at, _)| *at < stable_since - INTERVAL_MS)..];
                assert_eq!(duplicates(since_stable), 0, "{selector} of {instance}: {samples:?}");

                let irregularities = irregular_intervals(samples, stable_since, crash);
                expect_on_time(
                    irregularities.is_empty(),
                    format_args!("{selector} of {instance}: gaps in a planned change: {irregularities:?}"),
                );
                for (at, missed) in irregular_intervals(samples, crash - 2 * INTERVAL_MS, end) {
                    expect_on_time(
                        (1..=TAKEOVER_MS / INTERVAL_MS).contains(&missed),
                        format_args!(
                            "{selector} of {instance}: {missed} slots missed after the crash, at {at}"
                        ),
                    );
                }

                let last = samples.last().unwrap().0;
                assert!(
                    last > end - 3 * INTERVAL_MS,
                    "{selector} of {instance} stopped: last sample at {last}, end {end}"
                );
            }
        }
        assert_eq!(
            prometheus.counter("prometheus_tsdb_out_of_order_samples_total").await,
            0.0,
            "{}",
            prometheus.log_tail()
        );
        for node in cluster.nodes().iter().filter(|node| node.is_alive()) {
            let metrics = metrics(node).await;
            assert_eq!(
                metric_sum(&metrics, "prometheus_remote_storage_samples_failed_total").unwrap_or(0.0),
                0.0,
                "{}",
                node.log_tail()
            );
            assert!(metric_sum(&metrics, "prometheus_remote_storage_samples_total").unwrap_or(0.0) > 0.0);
        }
        assert!(
            !cluster.node(1).unwrap().log_tail().contains("level=error"),
            "{}",
            cluster.node(1).unwrap().log_tail()
        );

        let live_node = cluster.nodes().into_iter().find(|node| node.is_alive()).unwrap();
        wait_until("any node lists the targets of the whole cluster", TIMEOUT, || async {
            live_node.cluster_targets().await.is_ok_and(|targets| targets.len() == TARGETS)
        })
        .await;
    })
    .await;
}

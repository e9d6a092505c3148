//! A cluster with nothing but default settings goes through a rollout and a crash. Queries to Prometheus 3
//! decide the result, so this test is independent of the mock receiver and its verifiers.

use std::collections::BTreeSet;
use std::ops::Range;

use harness::{Prometheus, collector_binary, get, sleep_secs, wait_until};
use loadtest::clock::{duration, now_ms};
use loadtest::local_cluster::{ClusterOptions, LocalCluster, Startup};
use loadtest::loss_model::{TAKEOVER_MS, UNSYNCED_MS};
use loadtest::targets::{PROBE_SEQ, TargetOptions, Targets};

const NODES: usize = 3;
/// Two scrapes are due per second, so some fall into every handover.
const TARGETS: usize = 120;
const SERIES: usize = 20;
/// `up` and the four `scrape_*` series.
const REPORT_SERIES: usize = 5;
/// The default `scrape_interval`.
const INTERVAL_MS: i64 = 60_000;
/// The default `batch_send_deadline`.
const BATCH_DEADLINE_MS: i64 = 5_000;
/// The kubelet's first backoff for a container that has crashed.
const DOWNTIME_SECS: u64 = 10;

fn config(sd_url: &str, write_url: &str) -> String {
    format!(
        r#"
discovery.http "pods" {{
    url = "{sd_url}"
}}

prometheus.scrape "pods" {{
    targets    = discovery.http.pods.targets
    forward_to = [prometheus.remote_write.default.receiver]
    clustering {{ enabled = true }}
}}

prometheus.remote_write "default" {{
    endpoint {{ url = "{write_url}" }}
}}
"#
    )
}

/// The scrapes that a crash may cost: those of the node's targets that were unsent, or due before the
/// takeover.
struct Crash {
    instances: BTreeSet<String>,
    period_ms: Range<i64>,
}

async fn crash_and_restart(cluster: &LocalCluster, index: usize) -> Crash {
    let node = cluster.node(index).unwrap();
    let (_, owned) = get(&node.url("/api/v1/targets?state=active")).await;
    let instances = (0..TARGETS).map(Targets::instance);
    let instances: BTreeSet<_> = instances.filter(|instance| owned.contains(instance.as_str())).collect();
    assert!((1..TARGETS).contains(&instances.len()), "the node has {} targets", instances.len());

    let killed_ms = now_ms();
    node.kill();
    sleep_secs(DOWNTIME_SECS).await;
    cluster.restart(index).await.unwrap();

    Crash { instances, period_ms: killed_ms - BATCH_DEADLINE_MS - UNSYNCED_MS..killed_ms + TAKEOVER_MS }
}

/// Waits until Prometheus has a scrape of every target that began after `since_ms`.
async fn wait_for_scrapes(prometheus: &Prometheus, since_ms: i64) {
    let query = format!("count(timestamp(up) * 1000 > {since_ms})");
    let timeout = duration(since_ms - now_ms() + 2 * INTERVAL_MS);

    wait_until("every target has a new sample", timeout, async || {
        sleep_secs(1).await;
        prometheus.evaluate(&query, now_ms()).await == Some(TARGETS as f64)
    })
    .await;
}

/// The values of `probe_seq` reveal lost and repeated scrapes, and its timestamps reveal missed ones.
async fn assert_one_scrape_per_interval(prometheus: &Prometheus, crash: &Crash) {
    let series = prometheus.raw_samples(PROBE_SEQ).await;
    assert_eq!(series.len(), TARGETS);

    for (instance, samples) in &series {
        assert!(samples.len() >= 3, "{instance}: {samples:?}");

        for ((before_ms, before), (after_ms, after)) in samples.iter().zip(&samples[1..]) {
            let slots = (after_ms - before_ms + INTERVAL_MS / 2) / INTERVAL_MS;
            let scrapes = after.parse::<i64>().unwrap() - before.parse::<i64>().unwrap();

            let is_hit =
                crash.instances.contains(instance) && crash.period_ms.contains(&(before_ms + INTERVAL_MS));
            assert!(
                (1..=1 + i64::from(is_hit)).contains(&slots) && (1..=slots).contains(&scrapes),
                "{instance} has {scrapes} scrapes in {slots} intervals; crash: {:?}, samples: {samples:?}",
                crash.period_ms
            );
        }
    }
}

/// Evaluates a query for each second of a period, so that even a brief false staleness marker shows.
async fn assert_constant(prometheus: &Prometheus, query: &str, period_ms: &Range<i64>, expected: usize) {
    let length_ms = period_ms.end - period_ms.start;

    for function in ["min_over_time", "max_over_time"] {
        let query = format!("{function}(({query} or vector(0))[{length_ms}ms:1s])");
        assert_eq!(prometheus.evaluate(&query, period_ms.end).await, Some(expected as f64), "{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rollout_loses_nothing_and_a_crash_only_the_scrapes_around_it() {
    let dir = tempfile::tempdir().unwrap();
    let prometheus = Prometheus::start(dir.path()).await;
    assert!(prometheus.is_version_3().await, "set PROMETHEUS to the path of Prometheus 3");

    let targets = TargetOptions { targets: TARGETS, series: SERIES, ..TargetOptions::default() };
    let targets = Targets::start(targets).await.unwrap();
    let options = ClusterOptions::new(collector_binary(), config(&targets.sd_url(), &prometheus.write_url()));
    let cluster = LocalCluster::start(ClusterOptions { nodes: NODES, startup: Startup::Together, ..options })
        .await
        .unwrap();
    wait_for_scrapes(&prometheus, now_ms()).await;
    let start_ms = now_ms();

    // Like a StatefulSet, the rollout continues as soon as a node is ready.
    for index in (0..NODES).rev() {
        let stopped = cluster.stop(index).await.unwrap();
        assert!(stopped.status.success(), "{}", cluster.node(index).unwrap().log_tail());
        cluster.restart(index).await.unwrap();
    }
    wait_for_scrapes(&prometheus, now_ms()).await;

    let rejected = prometheus.counter("prometheus_tsdb_out_of_order_samples_total").await;
    assert_eq!(rejected, 0.0, "{}", prometheus.log_tail());

    // A previous owner would write its staleness markers two intervals after its last scrape.
    let crash = crash_and_restart(&cluster, 1).await;
    wait_for_scrapes(&prometheus, now_ms() + INTERVAL_MS).await;
    let period_ms = start_ms..now_ms();

    assert_one_scrape_per_interval(&prometheus, &crash).await;
    assert_constant(&prometheus, "sum(up)", &period_ms, TARGETS).await;
    assert_constant(&prometheus, r#"count({job!=""})"#, &period_ms, TARGETS * (SERIES + REPORT_SERIES)).await;
}

//! Which nodes share a target, with and without a `clustering` block.

use std::collections::BTreeSet;
use std::time::Duration;

use rig::chaos::{Fault, NodeNumber, Schedule, Testbed as _};
use tokio::time::sleep;

use crate::testbed::{Options, SimulatedCluster};
use crate::virtual_time::{self, now_ms};

const INTERVAL_MS: i64 = 15_000;
const TARGETS: usize = 12;
const DISCOVERED: &str = "discovery.simulated.pods.targets";
const ENABLED: &str = "clustering { enabled = true }";
const DISABLED: &str = "clustering { enabled = false }";

/// The parts of a configuration that differ between tests or nodes.
#[derive(Clone, Copy)]
struct Config<'a> {
    targets: &'a str,
    /// Further arguments of the scrape.
    scrape: &'a str,
    /// The metrics that a rule drops.
    dropped: &'a str,
    /// The value of an external label.
    site: &'a str,
    receiver: &'a str,
    /// Further components.
    others: &'a str,
}

const PLAIN: Config<'static> =
    Config { targets: DISCOVERED, scrape: "", dropped: "none", site: "a", receiver: "receiver", others: "" };

impl Config<'_> {
    fn select(self, cluster: &SimulatedCluster) {
        let Self { targets, scrape, dropped, site, receiver, others } = self;

        *cluster.stored.config.lock() = format!(
            r#"discovery.simulated "pods" {{ }}
            {others}

            prometheus.scrape "pods" {{
                targets         = {targets}
                forward_to      = [prometheus.relabel.filter.receiver]
                scrape_interval = "{INTERVAL_MS}ms"
                {scrape}
            }}

            prometheus.relabel "filter" {{
                forward_to = [prometheus.remote_write.out.receiver]
                rule {{
                    action        = "drop"
                    source_labels = ["__name__"]
                    regex         = "{dropped}"
                }}
            }}

            prometheus.remote_write "out" {{
                external_labels = {{ site = "{site}" }}
                endpoint {{ url = "http://{receiver}.invalid/write" }}
            }}"#
        );
    }

    async fn start(self, cluster: &SimulatedCluster, node: usize) {
        self.select(cluster);
        cluster.start(NodeNumber(node)).await.unwrap();

        // As if the differences came from variables.
        cluster.process(NodeNumber(node)).cluster.set_config_hash("same");
    }

    async fn restart(self, cluster: &SimulatedCluster, node: usize) {
        cluster.stop(NodeNumber(node)).await.unwrap();
        self.start(cluster, node).await;
    }

    async fn reload(self, cluster: &SimulatedCluster, node: usize) {
        self.select(cluster);
        cluster.reload(NodeNumber(node)).await.unwrap();
    }
}

/// Starts one node for each configuration, and runs a script once they have divided the targets.
fn run(configs: &[Config<'_>], script: impl AsyncFnOnce(&SimulatedCluster)) {
    let schedule = Schedule::of_steps(configs.len(), Duration::from_millis(INTERVAL_MS as u64), Vec::new());
    let options = Options { stored: true, targets: TARGETS, ..Options::default() };

    virtual_time::run(Duration::ZERO, async |_| {
        let cluster = SimulatedCluster::new(&schedule, options);
        for (index, config) in configs.iter().enumerate() {
            config.start(&cluster, index + 1).await;
        }
        wait(30).await;
        script(&cluster).await;
    });
}

async fn wait(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

/// Returns the nodes that scrape a target within the next interval, once for each scrape, for each target.
async fn scrapers(cluster: &SimulatedCluster, targets: usize) -> Vec<Vec<String>> {
    let start = now_ms();
    wait(INTERVAL_MS as u64 / 1000 + 1).await;

    let of_target = |target| {
        let scrapes = cluster.scrapes(target).into_iter();
        let recent = scrapes.filter(|scrape| (start..start + INTERVAL_MS).contains(&scrape.at_ms));
        let mut nodes: Vec<String> = recent.map(|scrape| scrape.client).collect();
        nodes.sort();
        nodes
    };
    (0..targets).map(of_target).collect()
}

/// Asserts that there are `count` series of `up`, and that none has a marker, a gap or an extra sample.
async fn assert_continuous(cluster: &SimulatedCluster, count: usize) {
    wait(60).await;
    let up = cluster.stored.up();

    assert_eq!((up.len(), cluster.stored.rejected()), (count, 0));
    for (labels, samples) in up {
        let slots = (samples[samples.len() - 1].0 - samples[0].0 + INTERVAL_MS / 2) / INTERVAL_MS + 1;
        assert_eq!(samples.len() as i64, slots, "{labels}: {samples:?}");
        assert!(samples.iter().all(|(_, is_marker)| !is_marker), "{labels}: {samples:?}");
        assert!(now_ms() - samples[samples.len() - 1].0 < 2 * INTERVAL_MS, "{labels}: {samples:?}");
    }
}

/// Asserts that the receiver has a sample of every scrape but the latest ones.
async fn assert_all_stored(cluster: &SimulatedCluster) {
    let end = now_ms();
    wait(90).await;

    assert_eq!(cluster.stored.rejected(), 0);
    let scrapes = (0..TARGETS).flat_map(|target| cluster.scrapes(target));
    let samples = cluster.stored.up().into_values().flatten();
    assert_eq!(
        samples.filter(|(timestamp, _)| *timestamp < end).count(),
        scrapes.filter(|scrape| scrape.at_ms < end).count()
    );
}

async fn assert_no_mismatch(cluster: &SimulatedCluster, nodes: usize) {
    wait(180).await;

    for node in 1..=nodes {
        let peers = cluster.process(NodeNumber(node)).cluster.peers();
        assert!(peers.iter().all(|peer| !peer.keys_differ && peer.target_keys > Some(0)), "{peers:?}");
    }
}

#[test]
fn nodes_share_targets_by_default_through_scaling_and_an_outage() {
    run(&[PLAIN; 3], async |cluster| {
        let scrapers = scrapers(cluster, TARGETS).await;
        assert!(scrapers.iter().all(|nodes| nodes.len() == 1), "{scrapers:?}");
        assert!(BTreeSet::from_iter(&scrapers).len() > 1, "{scrapers:?}");

        let changes = async {
            wait(40).await;
            PLAIN.start(cluster, 4).await;
            wait(20).await;
            cluster.stop(NodeNumber(1)).await.unwrap();
        };
        tokio::join!(cluster.inject(Fault::ReceiverUnavailable, Duration::from_secs(120)), changes)
            .0
            .unwrap();

        assert_continuous(cluster, TARGETS).await;
    });
}

#[test]
fn each_replica_of_a_pair_gets_every_target_once() {
    let other = Config { site: "b", ..PLAIN };

    run(&[PLAIN, other, PLAIN, other], async |cluster| {
        assert_no_mismatch(cluster, 4).await;
        other.restart(cluster, 2).await;

        assert_continuous(cluster, 2 * TARGETS).await;
    });
}

#[test]
fn target_with_a_label_of_the_node_is_probed_from_every_node() {
    let targets = [1, 2, 3].map(|node| {
        format!(r#"[{{ __address__ = "target-0:80", from = "{node}" }}, {{ __address__ = "target-1:80" }}]"#)
    });

    run(&targets.each_ref().map(|targets| Config { targets, ..PLAIN }), async |cluster| {
        let scrapers = scrapers(cluster, 2).await;
        assert_eq!(scrapers[0], ["node-1", "node-2", "node-3"]);
        assert_eq!(scrapers[1].len(), 1);

        assert_no_mismatch(cluster, 3).await;
        assert_continuous(cluster, 4).await;
    });
}

#[test]
fn nodes_with_different_targets_or_destinations_collect_what_each_would_alone() {
    let own = Config { targets: r#"[{ __address__ = "target-12:80" }]"#, ..PLAIN };

    run(&[PLAIN, own, Config { receiver: "other", ..PLAIN }], async |cluster| {
        assert_no_mismatch(cluster, 3).await;

        let mut expected = vec![vec!["node-1", "node-3"]; TARGETS];
        expected.push(vec!["node-2"]);
        assert_eq!(scrapers(cluster, TARGETS + 1).await, expected);
    });
}

#[test]
fn loopback_target_is_scraped_on_each_node_beside_shared_ones() {
    let targets = r#"[{ __address__ = "127.0.0.0:80" }, { __address__ = "target-1:80" }]"#;

    run(&[Config { targets, ..PLAIN }; 3], async |cluster| {
        let scrapers = scrapers(cluster, 2).await;
        assert_eq!((scrapers[0].len(), scrapers[1].len()), (3, 1), "{scrapers:?}");
    });
}

#[test]
fn block_shares_a_loopback_target_only_among_nodes_with_the_same_labels() {
    let targets =
        ["a", "b", "b"].map(|host| format!(r#"[{{ __address__ = "127.0.0.0:80", host = "{host}" }}]"#));

    run(&targets.each_ref().map(|targets| Config { targets, scrape: ENABLED, ..PLAIN }), async |cluster| {
        assert_no_mismatch(cluster, 3).await;
        assert_continuous(cluster, 2).await;
    });
}

#[test]
fn disabled_block_keeps_all_targets_on_each_node() {
    run(&[Config { scrape: DISABLED, ..PLAIN }; 2], async |cluster| {
        assert_eq!(scrapers(cluster, TARGETS).await, vec![["node-1", "node-2"]; TARGETS]);
    });
}

#[test]
fn rollout_of_a_drop_rule_scrapes_nothing_twice() {
    let edited = Config { dropped: "scrape_series_added", ..PLAIN };

    run(&[PLAIN; 3], async |cluster| {
        edited.reload(cluster, 1).await;
        for node in [2, 3] {
            wait(30).await;
            edited.restart(cluster, node).await;
        }

        assert_continuous(cluster, TARGETS).await;
    });
}

#[test]
fn backlog_stays_in_order_when_the_keys_change() {
    for (before, after) in
        [(Config { scrape: DISABLED, ..PLAIN }, PLAIN), (PLAIN, Config { receiver: "moved", ..PLAIN })]
    {
        run(&[before], async |cluster| {
            let changes = async {
                wait(60).await;
                after.reload(cluster, 1).await;
                after.start(cluster, 2).await;
            };
            tokio::join!(cluster.inject(Fault::ReceiverUnavailable, Duration::from_secs(120)), changes)
                .0
                .unwrap();

            assert_all_stored(cluster).await;
        });
    }
}

#[test]
fn failing_discovery_does_not_keep_a_node_from_its_other_targets() {
    let others = r#"prometheus.scrape "own" {
        targets         = [{ __address__ = "target-12:80" }]
        forward_to      = [prometheus.remote_write.out.receiver]
        scrape_interval = "15s"
    }"#;

    run(&[PLAIN], async |cluster| {
        cluster.begin(Fault::StaleDiscovery(NodeNumber(2)));
        Config { others, ..PLAIN }.start(cluster, 2).await;

        wait(30).await;
        assert_eq!(scrapers(cluster, TARGETS + 1).await[TARGETS], ["node-2"]);
    });
}

#[test]
fn move_ends_the_series_that_an_external_label_of_the_node_gave_a_target() {
    let [first, second, third] = ["a", "b", "c"].map(|site| Config { site, scrape: ENABLED, ..PLAIN });

    run(&[first], async |cluster| {
        let start = now_ms();
        second.start(cluster, 2).await;
        wait(40).await;
        third.start(cluster, 3).await;
        wait(40).await;
        first.restart(cluster, 1).await;
        wait(40).await;

        let end = now_ms();
        wait(30).await;
        assert!(cluster.stored.up().len() > TARGETS);
        assert_eq!(cluster.stored.rejected(), 0);
        for time in (start..end).step_by(1000) {
            assert_eq!(cluster.stored.count_up(time), TARGETS, "after {} ms", time - start);
        }
    });
}

#[test]
fn aggregate_that_works_alone_gets_all_targets() {
    let others = r#"prometheus.aggregate "alone" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
            match    = "missing"
            interval = "15s"
            outputs  = ["sum"]
        }
        clustering { enabled = false }
    }
    prometheus.scrape "own" {
        targets         = [{ __address__ = "target-12:80" }]
        forward_to      = [prometheus.aggregate.alone.receiver]
        scrape_interval = "15s"
    }"#;

    run(&[Config { others, ..PLAIN }; 2], async |cluster| {
        assert_eq!(scrapers(cluster, TARGETS + 1).await[TARGETS], ["node-1", "node-2"]);
    });
}

#[test]
fn limit_of_a_replica_pair_is_no_mismatch() {
    let others = r#"prometheus.limit "teams" {
        forward_to = [prometheus.remote_write.out.receiver]
        label      = "job"
        max_series = 10
    }"#;

    run(&[Config { others, ..PLAIN }, Config { others, site: "b", ..PLAIN }], async |cluster| {
        assert_no_mismatch(cluster, 2).await;
    });
}

#[test]
fn failing_discovery_does_not_keep_a_node_from_the_targets_that_only_it_has() {
    let own = Vec::from_iter((12..20).map(|target| format!(r#"{{ __address__ = "target-{target}:80" }}"#)));
    let targets = &format!("array.concat({DISCOVERED}, [{}])", own.join(", "));

    run(&[PLAIN; 3], async |cluster| {
        cluster.begin(Fault::StaleDiscovery(NodeNumber(2)));
        wait(30).await;
        Config { targets, ..PLAIN }.reload(cluster, 2).await;

        wait(30).await;
        assert_eq!(scrapers(cluster, 20).await[TARGETS..], [["node-2"]; 8]);
    });
}

#[test]
fn targets_are_balanced_after_a_rolling_restart() {
    run(&[PLAIN; 3], async |cluster| {
        for node in [2, 3] {
            PLAIN.restart(cluster, node).await;
            wait(10).await;
        }
        wait(180).await;

        let owners = scrapers(cluster, TARGETS).await.concat();
        let count = |node| owners.iter().filter(|owner| *owner == node).count();
        assert_eq!(["node-1", "node-2", "node-3"].map(count), [TARGETS / 3; 3]);
    });
}

//! To a database that rejects samples out of order, the cluster is one sender.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use loadtest::targets::PROBE_SEQ;
use rig::chaos::{Fault, NodeNumber, Schedule, Seeds, Testbed as _};
use tokio::time::sleep;

use crate::testbed::pushes::{Protocol, Sender, Stored};
use crate::testbed::{Options, SimulatedCluster};
use crate::virtual_time::{self, now_ms};

/// An agent that catches up, one that pushes every second, and an SDK.
const SENDERS: [Sender; 3] = [
    Sender { name: "fast", interval: Duration::from_millis(100), protocol: Protocol::RemoteWrite },
    Sender { name: "slow", interval: Duration::from_secs(1), protocol: Protocol::RemoteWrite },
    Sender { name: "sdk", interval: Duration::from_secs(1), protocol: Protocol::Otlp },
];
/// `batch_send_deadline`, and a second for a round and a request.
const USUAL_DELAY: Duration = Duration::from_secs(6);
/// The default of `--cluster.backlog-wait`.
const BACKLOG_WAIT: Duration = Duration::from_secs(30);
const FORWARDED: &str = "collector_remote_write_forwarded_samples_total";

const BY_TEAM: &str = "tenant {\nlabel = \"team\"\ndefault = \"shared\"\n}";
/// Each target has series of two tenants.
const SCRAPE: &str = r#"
discovery.simulated "pods" { }

prometheus.scrape "pods" {
	targets         = discovery.simulated.pods.targets
	forward_to      = [prometheus.relabel.teams.receiver]
	scrape_interval = "15s"

	clustering { enabled = true }
}

prometheus.relabel "teams" {
	forward_to = [prometheus.remote_write.out.receiver]

	rule {
		source_labels = ["__name__"]
		regex         = "probe_seq"
		target_label  = "team"
		replacement   = "slow"
	}
}
"#;

/// Returns `SIMULATION_SEEDS`, or else the `default` list.
fn seeds(default: &str) -> Vec<u64> {
    let Seeds(seeds) = std::env::var("SIMULATION_SEEDS").as_deref().unwrap_or(default).parse().unwrap();
    seeds
}

fn config(host: &str, writer: &str, endpoint: &str) -> String {
    format!(
        r#"prometheus.simulated "in" {{
	forward_to = [prometheus.remote_write.out.receiver]
}}

prometheus.remote_write "out" {{
	{writer}
	endpoint {{
		url = "http://{host}.invalid/write"
		{endpoint}
	}}
}}
"#
    )
}

fn default_config() -> String {
    config("database", "", "")
}

/// What the database has at the end.
struct Outcome {
    acknowledged: usize,
    /// The samples of each series, by its host, tenant, name and instance.
    stored: Vec<([String; 4], Vec<Stored>)>,
    rejected: Vec<String>,
    /// The samples that the nodes which run at the end have forwarded.
    forwarded: f64,
    log: String,
}

impl Outcome {
    fn samples(&self, names: &[&str]) -> impl Iterator<Item = &Stored> {
        let selected = self.stored.iter().filter(move |([_, _, name, _], _)| names.contains(&name.as_str()));
        selected.flat_map(|(_, samples)| samples)
    }

    #[track_caller]
    fn assert_complete(&self) {
        let stored = self.samples(&SENDERS.map(|sender| sender.name)).count();
        let first = self.rejected.first();

        assert_eq!(
            (self.rejected.len(), stored),
            (0, self.acknowledged),
            "{}\nrejected first: {first:?}",
            self.log
        );
    }

    /// Asserts that the samples of these senders were stored within `limit` of their requests.
    #[track_caller]
    fn assert_delay(&self, names: &[&str], limit: Duration) {
        let delay = self.samples(names).map(|sample| sample.arrival - sample.value as i64).max().unwrap();

        assert!(delay <= limit.as_millis() as i64, "{}\na sample took {delay} ms", self.log);
    }
}

/// Pushes to three nodes during `events`, and until 20 s afterwards.
fn run(seed: u64, config: String, events: impl AsyncFnOnce(&SimulatedCluster)) -> Outcome {
    virtual_time::run(Duration::from_secs(seed), async |log| {
        let schedule = Schedule { seed, ..Schedule::of_steps(3, Duration::from_secs(15), Vec::new()) };
        let cluster = SimulatedCluster::new(&schedule, Options { pushes: true, ..Options::default() });
        let pushes = cluster.pushes();
        *pushes.config.lock() = config;
        cluster.start_cluster(3).await.unwrap();

        let is_over = Cell::new(false);
        let changes = async {
            sleep(Duration::from_millis(10_000 + 730 * (seed % 7))).await;
            events(&cluster).await;
            sleep(Duration::from_secs(20)).await;
            is_over.set(true);
        };
        let senders = join_all(SENDERS.map(|sender| pushes.run(sender, seed, || is_over.get())));
        let (acknowledged, ()) = tokio::join!(senders, changes);
        sleep(USUAL_DELAY).await;

        let stored = Vec::from_iter(pushes.stored.lock().clone());
        let rejected = pushes.rejected.lock().clone();
        let forwarded = cluster.counter(FORWARDED);
        Outcome { acknowledged: acknowledged.iter().sum(), stored, rejected, forwarded, log: log.text() }
    })
}

async fn roll_out(cluster: &SimulatedCluster) {
    for node in [3, 2, 1].map(NodeNumber) {
        cluster.stop(node).await.unwrap();
        cluster.delete_storage(node).unwrap();
        cluster.start(node).await.unwrap();
        sleep(Duration::from_secs(3)).await;
    }
}

async fn scale_out_and_in(cluster: &SimulatedCluster, stay: Duration) {
    let added = [4, 5, 6].map(NodeNumber);

    join_all(added.map(|node| cluster.start(node))).await.into_iter().for_each(Result::unwrap);
    sleep(stay).await;
    join_all(added.map(|node| cluster.stop(node))).await.into_iter().for_each(Result::unwrap);
}

async fn outage(cluster: &SimulatedCluster, seconds: u64) {
    cluster.inject(Fault::ReceiverUnavailable, Duration::from_secs(seconds)).await.unwrap();
}

#[test]
fn rollout_and_scaling_keep_pushes_in_order_and_on_time() {
    for seed in seeds("1") {
        let outcome = run(seed, default_config(), async |cluster| {
            roll_out(cluster).await;
            scale_out_and_in(cluster, Duration::from_secs(15)).await;
        });

        outcome.assert_complete();
        outcome.assert_delay(&["fast", "slow", "sdk"], 2 * USUAL_DELAY);
    }
}

#[test]
fn backlogs_of_an_outage_arrive_in_order() {
    for seed in seeds("2") {
        run(seed, default_config(), async |cluster| outage(cluster, 60).await).assert_complete();
    }
}

#[test]
fn rollout_and_scaling_during_an_outage_keep_pushes_in_order() {
    for seed in seeds("1-2") {
        let outcome = run(seed, default_config(), async |cluster| {
            let changes = async {
                sleep(Duration::from_secs(10)).await;
                roll_out(cluster).await;
                scale_out_and_in(cluster, Duration::from_secs(10)).await;
            };
            tokio::join!(outage(cluster, 40 + 20 * (seed % 4)), changes);
        });

        outcome.assert_complete();
    }
}

#[test]
fn frozen_node_keeps_pushes_in_order() {
    for seed in seeds("1-4") {
        let length = Duration::from_millis([25_000, 1_800, 4_000, 12_000][seed as usize % 4]);
        let outcome = run(seed, default_config(), async |cluster| {
            cluster.freeze(NodeNumber(seed as usize % 3 + 1), length).await;
        });

        outcome.assert_complete();
    }
}

#[test]
fn lost_node_delays_pushes_for_the_backlog_wait_at_most() {
    let outcome = run(1, default_config(), async |cluster| {
        cluster.kill(NodeNumber(2)).await.unwrap();
        sleep(2 * BACKLOG_WAIT).await;
    });

    assert_eq!(outcome.rejected, [""; 0], "{}", outcome.log);
    outcome.assert_delay(&["fast", "slow", "sdk"], BACKLOG_WAIT + USUAL_DELAY);
}

#[test]
fn node_with_another_destination_keeps_its_pushes_and_delays_nothing() {
    let other = NodeNumber(4);
    let outcome = run(1, default_config(), async |cluster| {
        *cluster.pushes().config.lock() = config("other", "", "");
        cluster.start(other).await.unwrap();
        sleep(Duration::from_secs(10)).await;
    });

    outcome.assert_complete();
    outcome.assert_delay(&["fast", "slow", "sdk"], 2 * USUAL_DELAY);
    for ([host, ..], samples) in &outcome.stored {
        assert!(samples.iter().all(|sample| (sample.node == other) == (host == "other.invalid")), "{host}");
    }
}

#[test]
fn pushes_stay_on_their_node_if_order_is_not_wanted() {
    for (writer, endpoint) in [("clustering { enabled = false }", ""), ("", "accepts_out_of_order = true")] {
        let outcome = run(1, config("database", writer, endpoint), async |_| {});

        assert!(outcome.forwarded == 0.0 && !outcome.rejected.is_empty(), "{}", outcome.log);
        outcome.assert_delay(&["fast", "slow", "sdk"], USUAL_DELAY);
    }
}

#[test]
fn throttled_tenant_keeps_its_order_through_scaling_and_delays_no_other() {
    for seed in seeds("3") {
        let throttled_at = Cell::new(0);
        let outcome = run(seed, config("database", "", BY_TEAM) + SCRAPE, async |cluster| {
            throttled_at.set(now_ms());
            *cluster.pushes().throttled.lock() = Some("slow");
            sleep(BACKLOG_WAIT).await;
            scale_out_and_in(cluster, 2 * BACKLOG_WAIT).await;
            cluster.start(NodeNumber(4)).await.unwrap();
            sleep(2 * BACKLOG_WAIT).await;
            *cluster.pushes().throttled.lock() = None;
        });

        outcome.assert_complete();
        outcome.assert_delay(&["fast", "sdk"], 2 * USUAL_DELAY);
        assert!(!outcome.log.contains("cannot deliver"), "{}", outcome.log);

        let is_late =
            |sample: &&Stored| sample.arrival - sample.timestamp > 2 * USUAL_DELAY.as_millis() as i64;
        let late =
            outcome.samples(&["up"]).filter(|sample| sample.timestamp > throttled_at.get()).find(is_late);
        assert!(late.is_none(), "{}\n{late:?}", outcome.log);

        // Each target counts its scrapes.
        for (series, samples) in outcome.stored.iter().filter(|([_, _, name, _], _)| name == PROBE_SEQ) {
            assert!(
                (1..).zip(samples).all(|(scrape, sample)| sample.value == f64::from(scrape)),
                "{series:?}"
            );
        }
        assert!(BTreeSet::from_iter(outcome.samples(&[PROBE_SEQ]).map(|sample| sample.node)).len() > 3);
    }
}

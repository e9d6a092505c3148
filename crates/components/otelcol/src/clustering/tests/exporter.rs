//! Tests that `otelcol.exporter.prometheus` writes the same series on one node and on several.

use std::collections::{BTreeMap, BTreeSet};
use std::time::UNIX_EPOCH;

use component::{Bridge as _, MetricsReceiver};
use model::flow::Samples;
use testkit::MockQueue;

use super::*;
use crate::exporter::prometheus::Prometheus;

struct ExporterNode {
    cluster: Cluster,
    exporter: Prometheus,
    next: Fanout<Samples>,
}

struct Fleet {
    network: Network,
    dir: tempfile::TempDir,
    nodes: BTreeMap<u8, ExporterNode>,
    queue: MockQueue,
    requests: usize,
    /// The time and the value of each sample, by series. A staleness marker has no value.
    backend: BTreeMap<String, Vec<(i64, Option<f64>)>>,
}

fn now() -> u64 {
    wall_clock::since(UNIX_EPOCH).as_nanos() as u64
}

/// Returns the export of a counter that started at the same time in all pods.
fn export(attributes: &[(&str, &str)], value: u64) -> Telemetry {
    let text = |&(key, value): &(&str, &str)| json!({"key": key, "value": {"stringValue": value}});
    let point = json!({"startTimeUnixNano": "1", "timeUnixNano": now().to_string(), "asInt": value});
    let sum = json!({"aggregationTemporality": 2, "isMonotonic": true, "dataPoints": [point]});

    let resource = json!({"attributes": Vec::from_iter(attributes.iter().map(text))});
    let group =
        json!({"resource": resource, "scopeMetrics": [{"metrics": [{"name": "orders", "sum": sum}]}]});
    request(Kind::Metrics, &json!({"resourceMetrics": [group]}))
}

fn of_pod(service: &str, pod: &str, value: u64) -> Telemetry {
    export(&[("service.name", service), ("k8s.pod.name", pod)], value)
}

impl Fleet {
    async fn start(nodes: u8) -> Self {
        let time = UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        wall_clock::VirtualOrigin { instant: tokio::time::Instant::now(), time }.install();

        let mut fleet = Self {
            network: Network::new(),
            dir: tempfile::tempdir().unwrap(),
            nodes: BTreeMap::new(),
            queue: MockQueue::default(),
            requests: 0,
            backend: BTreeMap::new(),
        };
        (1..=nodes).for_each(|number| fleet.add(number));
        fleet.wait(3).await;
        fleet
    }

    fn add(&mut self, number: u8) {
        let cluster = join(&self.network, number);
        let services = Services::default().with(cluster.clone());
        let setup = Setup::detached("x", &self.dir.path().join(number.to_string()), services);

        let receiver = MetricsReceiver::new("writer");
        receiver.fill(self.queue.clone());
        let next = Fanout::new(vec![receiver], &setup).unwrap();
        let arguments = syntax::decode_str("forward_to = []", &syntax::Scope::new()).unwrap();
        let exporter = Prometheus::new(&arguments, &setup).unwrap();

        exporter.activate(&next);
        self.nodes.insert(number, ExporterNode { cluster, exporter, next });
    }

    async fn remove(&mut self, number: u8) {
        let node = self.nodes.remove(&number).unwrap();
        node.exporter.stop().await;
        node.cluster.leave(SECOND).await;
    }

    /// Sends an export to the nodes in turn, and waits for a moment.
    async fn send(&mut self, telemetry: Telemetry) {
        self.requests += 1;
        let node = self.nodes.values().nth(self.requests % self.nodes.len()).unwrap();
        node.exporter.convert(telemetry, &node.next);
        sleep(SECOND / 20).await;
    }

    async fn wait(&mut self, seconds: u32) {
        for _ in 0..seconds {
            sleep(SECOND).await;
            self.nodes.values().for_each(|node| node.exporter.tick());
        }

        for batch in self.queue.take() {
            for (series, time, value) in batch.iter() {
                let samples = self.backend.entry(series.to_labels().to_string()).or_default();
                assert!(samples.last().is_none_or(|last| last.0 < time), "{}", series.to_labels());
                samples.push((time, (!value.is_nan()).then_some(value)));
            }
        }
    }

    /// Sends the counters of three pods of each of six services, which are 5,000 apart.
    async fn send_rounds(&mut self, rounds: std::ops::Range<u64>) {
        for round in rounds {
            for (service, pod) in (0..6).flat_map(|service| (0..3).map(move |pod| (service, pod))) {
                let value = 5000 * pod + 10 * round;
                self.send(of_pod(&format!("shop-{service}"), &format!("pod-{pod}"), value)).await;
            }
            self.wait(4).await;
        }
    }

    fn series(&self, metric: &str) -> impl Iterator<Item = (&String, &Vec<(i64, Option<f64>)>)> {
        self.backend.iter().filter(move |(series, _)| series.contains(metric))
    }

    fn values(&self, series: &str) -> Vec<f64> {
        self.backend[series].iter().filter_map(|(_, value)| *value).collect()
    }

    fn live_counters(&self) -> BTreeSet<String> {
        let live = self.series("orders").filter(|(_, samples)| samples.last().unwrap().1.is_some());
        live.map(|(series, _)| series.clone()).collect()
    }

    fn increase(&self) -> f64 {
        let step = |pair: &[f64]| if pair[1] < pair[0] { pair[1] } else { pair[1] - pair[0] };
        self.series("orders").map(|(series, _)| self.values(series).windows(2).map(step).sum::<f64>()).sum()
    }
}

const BARE: &str = r#"{__name__="orders_total", job="shop"}"#;

#[tokio::test(start_paused = true)]
async fn pods_without_an_instance_get_the_same_series_after_a_restart_and_in_a_changing_cluster() {
    let mut single = Fleet::start(1).await;
    single.send_rounds(0..4).await;
    single.remove(1).await;
    single.add(1);
    single.send_rounds(4..10).await;

    let mut cluster = Fleet::start(3).await;
    cluster.send_rounds(0..4).await;
    for (round, number) in (4..).zip(4..=6) {
        cluster.add(number);
        cluster.wait(1).await;
        cluster.send_rounds(round..round + 1).await;
    }
    for (round, number) in (7..).zip(1..=3) {
        cluster.remove(number).await;
        cluster.send_rounds(round..round + 1).await;
    }

    assert_eq!(single.live_counters().len(), 18);
    assert_eq!(single.live_counters(), cluster.live_counters());
    assert_eq!([single.increase(), cluster.increase()], [18.0 * 90.0; 2]);

    // The hash is part of the series' identity in all releases.
    let first = single.live_counters().pop_first().unwrap();
    assert_eq!(first, r#"{__name__="orders_total", instance="pod-0-12eb654fec84", job="shop-2"}"#);
}

#[tokio::test(start_paused = true)]
async fn second_replica_ends_the_series_without_an_instance_and_loses_no_increase() {
    let mut fleet = Fleet::start(1).await;
    for (pod, value) in [("a", 100), ("a", 110), ("b", 0), ("a", 120), ("b", 10)] {
        fleet.send(of_pod("shop", pod, value)).await;
    }
    fleet.wait(1).await;

    assert_eq!((fleet.values(BARE), fleet.increase()), (vec![100.0, 110.0], 30.0));
    assert!(fleet.live_counters().len() == 2 && !fleet.live_counters().contains(BARE));
}

#[tokio::test(start_paused = true)]
async fn pods_that_replace_each_other_keep_their_labels() {
    for nodes in [1, 3] {
        let mut fleet = Fleet::start(nodes).await;
        for (pod, value) in [("a", 100), ("a", 110), ("b", 1), ("b", 2), ("c", 1)] {
            fleet.send(of_pod("shop", pod, value)).await;
        }
        fleet.wait(91).await;

        assert_eq!(
            (fleet.values(BARE), fleet.series("orders").count()),
            (vec![100.0, 110.0, 1.0, 2.0, 1.0], 1)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn pod_whose_enrichment_fails_at_times_keeps_its_series() {
    let mut fleet = Fleet::start(1).await;
    for value in [10, 30] {
        fleet.send(of_pod("shop", "a", value)).await;
        fleet.send(export(&[("service.name", "shop")], value + 10)).await;
    }
    fleet.wait(1).await;

    assert_eq!((fleet.values(BARE), fleet.series("orders").count()), (vec![10.0, 20.0, 30.0, 40.0], 1));
}

#[tokio::test(start_paused = true)]
async fn target_info_has_one_writer_although_the_points_stay_on_their_node() {
    let mut fleet = Fleet::start(3).await;
    for round in 0..30 {
        for pod in 0..7 {
            let attributes = [("service.name", "shop"), ("service.instance.id", &*pod.to_string())];
            fleet.send(export(&attributes, round)).await;
        }
        fleet.wait(5).await;
    }

    assert_eq!(fleet.series("target_info").count(), 7);
    for (series, samples) in fleet.series("target_info") {
        let gaps = Vec::from_iter(samples.windows(2).map(|pair| pair[1].0 - pair[0].0));
        assert!(
            gaps.len() >= 3 && gaps.iter().all(|gap| (30_000..45_000).contains(gap)),
            "{series}: {gaps:?}"
        );
    }
    assert!(fleet.series("orders").all(|(_, samples)| samples.len() == 30));
}

//! Tests that the series of connectors have one writer and exact totals while nodes come and go.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use super::*;
use crate::connector::host_info::HostInfo;
use crate::connector::spanmetrics::SpanMetrics;

const PODS: u64 = 48;
const FLUSH: &str = "metrics_flush_interval = \"15s\"";
const EXPLICIT: &str = "histogram {\nexplicit {}\n}";

struct Fleet<T: Routed> {
    network: Network,
    settings: String,
    nodes: BTreeMap<u8, Node<T>>,
    random: StdRng,
    requests: u64,
    /// The time in milliseconds and the value or count of each point, by metric and series.
    backend: BTreeMap<(String, String), Vec<(u64, u64)>>,
}

/// Returns one side of a request of a pod.
fn side(trace: u64, pod: u64, is_client: bool) -> Telemetry {
    let text = |key, value: String| json!({"key": key, "value": {"stringValue": value}});
    let attributes = [
        text("service.name", format!("{}-{}", if is_client { "web" } else { "shop" }, pod % 12)),
        text("service.instance.id", format!("pod-{pod}")),
        text("host.id", format!("host-{}", pod % 12)),
    ];
    let (kind, id_field) = if is_client { (3, "spanId") } else { (2, "parentSpanId") };
    let span = json!({"traceId": format!("{trace:032x}"), id_field: "0000000000000001", "kind": kind, "endTimeUnixNano": trace * trace});

    let group = json!({"resource": {"attributes": attributes}, "scopeSpans": [{"spans": [span]}]});
    request(Kind::Traces, &json!({"resourceSpans": [group]}))
}

impl<T: Routed> Fleet<T> {
    async fn start(settings: &str, nodes: u8) -> Self {
        let time = UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        wall_clock::VirtualOrigin { instant: tokio::time::Instant::now(), time }.install();

        let mut fleet = Self {
            network: Network::new(),
            settings: format!("{FLUSH}\n{settings}"),
            nodes: BTreeMap::new(),
            random: StdRng::seed_from_u64(110),
            requests: 0,
            backend: BTreeMap::new(),
        };
        (1..=nodes).for_each(|number| fleet.add(number));
        fleet.run(3, false).await;
        fleet
    }

    fn add(&mut self, number: u8) {
        self.nodes.insert(number, Node::start(&self.network, number, &self.settings));
    }

    async fn remove(&mut self, number: u8) {
        let node = self.nodes.remove(&number).unwrap();
        node.stop().await;
        let output = std::mem::take(&mut *node.exporter.received.lock());
        self.store(&output);
    }

    /// Sends each span to a random node, and runs the ticks.
    async fn run(&mut self, seconds: u32, has_traffic: bool) {
        for _ in 0..seconds {
            for _ in 0..if has_traffic { 12 } else { 0 } {
                self.requests += 1;
                for is_client in [true, false] {
                    let node = self.nodes.values().nth(self.random.random_range(0..self.nodes.len()));
                    node.unwrap().send(side(self.requests, self.requests % PODS, is_client));
                }
            }

            sleep(SECOND).await;
            self.store(&Vec::from_iter(self.nodes.values().flat_map(Node::output)));
        }
    }

    fn store(&mut self, output: &[Telemetry]) {
        for group in output.iter().flat_map(Telemetry::resources) {
            for metric in group.scopes().flat_map(|scope| scope.metrics()) {
                for point in metric.points().unwrap().iter() {
                    let labels = (group.resource().attributes().to_vec(), point.attributes().to_vec());
                    let series = format!("{labels:?}");
                    let value = match &point {
                        otlp::DataPoint::Number(point) => point.as_int().unwrap() as u64,
                        _ => point.count().unwrap(),
                    };

                    let time = point.time() / 1_000_000;
                    let points = self.backend.entry((metric.name().into(), series.clone())).or_default();
                    assert!(
                        points.last().is_none_or(|last| last.0 < time),
                        "{series}: {time} after {points:?}"
                    );
                    points.push((time, value));
                }
            }
        }
    }

    fn series(&self, metric: &str) -> impl Iterator<Item = &Vec<(u64, u64)>> {
        self.backend.iter().filter(move |((name, _), _)| name.ends_with(metric)).map(|(_, points)| points)
    }

    /// Returns the increase as Prometheus computes it, and the number of resets.
    fn increase(&self, metric: &str) -> (u64, usize) {
        let steps =
            || self.series(metric).flat_map(|points| points.windows(2).map(|pair| (pair[0].1, pair[1].1)));
        let increase = steps().map(|(earlier, later)| later.checked_sub(earlier).unwrap_or(later)).sum();

        (increase, steps().filter(|(earlier, later)| later < earlier).count())
    }

    /// Scales from three nodes to six and back, and replaces each node.
    async fn scale_and_roll_out(&mut self) {
        self.run(34, true).await;
        (4..=6).for_each(|number| self.add(number));
        self.run(23, true).await;

        for number in [6, 5, 4] {
            self.remove(number).await;
            self.run(3, true).await;
        }
        for number in [3, 2, 1] {
            self.remove(number).await;
            self.run(4, true).await;
            self.add(number);
            self.run(9, true).await;
        }
        self.run(45, false).await;
    }
}

#[tokio::test(start_paused = true)]
async fn span_metrics_continue_through_scaling_and_a_rollout() {
    let by_service = "resource_metrics_key_attributes = [\"service.name\"]\nhistogram {\nexponential {}\n}";

    for (settings, series) in [(EXPLICIT, 2 * PODS as usize), (by_service, 24)] {
        let mut fleet = Fleet::<SpanMetrics>::start(settings, 3).await;
        fleet.scale_and_roll_out().await;

        for metric in ["calls", "duration"] {
            assert_eq!(fleet.increase(metric), (2 * fleet.requests, 0), "{metric} with {settings}");
            assert_eq!(fleet.series(metric).count(), series);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn edges_continue_through_scaling_and_a_rollout() {
    for settings in ["", "clustering { enabled = true }"] {
        let mut fleet = Fleet::<ServiceGraph>::start(settings, 3).await;
        fleet.scale_and_roll_out().await;

        for metric in ["request_total", "request_client", "request_server"] {
            assert_eq!(fleet.increase(metric), (fleet.requests, 0), "{metric} with {settings:?}");
            assert_eq!(fleet.series(metric).count(), 12);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn each_host_is_written_once_per_flush() {
    let mut fleet = Fleet::<HostInfo>::start("", 3).await;
    fleet.scale_and_roll_out().await;

    assert_eq!(fleet.series("traces_host_info").count(), 12);
    for points in fleet.series("traces_host_info") {
        assert!(points.len() >= 7, "{points:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn series_of_a_deleted_pod_end_on_one_node_as_in_a_cluster() {
    let mut fleet = Fleet::<SpanMetrics>::start(EXPLICIT, 1).await;
    fleet.run(1, true).await;
    fleet.run(16 * 60, false).await;

    assert_eq!(fleet.nodes[&1].metric("collector_otelcol_spanmetrics_series"), 0);
}

#[tokio::test(start_paused = true)]
async fn each_series_is_on_one_node() {
    for nodes in [3, 6] {
        let mut fleet = Fleet::<SpanMetrics>::start(EXPLICIT, nodes).await;
        fleet.run(30, true).await;

        let held = Vec::from_iter(
            fleet.nodes.values().map(|node| node.metric("collector_otelcol_spanmetrics_series")),
        );
        let total = 4 * PODS as usize;
        assert_eq!(held.iter().sum::<usize>(), total);
        assert!(held.iter().all(|series| *series < 2 * total / usize::from(nodes)), "{held:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn total_that_returns_after_a_restart_from_zero_adds_only_its_increments() {
    let mut fleet = Fleet::<SpanMetrics>::start(EXPLICIT, 1).await;
    fleet.run(20, true).await;
    let late = fleet.nodes[&1].component.transform.take_foreign(&|_| true);
    fleet.run(20, true).await;

    let node = &fleet.nodes[&1];
    node.component.transform.adopt(late, &node.next);
    fleet.run(15, false).await;

    assert_eq!(fleet.increase("calls"), (2 * fleet.requests, 2 * PODS as usize));
}

#[tokio::test(start_paused = true)]
async fn damaged_totals_are_rejected_or_valid() {
    let mut fleet = Fleet::<ServiceGraph>::start("exponential_histogram_max_size = 4", 1).await;
    fleet.run(16, true).await;

    let moved = fleet.nodes[&1].component.transform.take_foreign(&|_| true);
    assert_reader_is_safe(Kind::Traces, moved.into_iter().take(1).map(Record::State).collect());
}

#[tokio::test(start_paused = true)]
async fn span_waits_for_the_batch_of_its_counterpart_without_a_limit_on_their_number() {
    let mut fleet = Fleet::<ServiceGraph>::start("", 1).await;

    for is_client in [true, false] {
        (1..=1500).for_each(|trace| fleet.nodes[&1].send(side(trace, 0, is_client)));
        fleet.run(6, false).await;
    }
    fleet.run(30, false).await;

    assert_eq!((fleet.increase("request_total"), fleet.series("request_total").count()), ((1500, 0), 1));
}

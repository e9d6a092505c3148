//! Compares the processors that track series on several nodes with one that is alone.

use super::*;
use crate::processor::cumulativetodelta::CumulativeToDelta;
use crate::processor::interval::Interval;
use crate::processor::metric_start_time::MetricStartTime;

const PODS: u32 = 24;
const EXPORT_INTERVAL: Duration = Duration::from_millis(40);
const DELTA: u8 = 1;
const CUMULATIVE: u8 = 2;

/// Returns the export of all pods with this number, with a sum and a histogram each.
fn export(temporality: u8, round: u64, has_start: bool) -> Telemetry {
    let start = if temporality == DELTA { round - 1 } else { 0 };
    let start = if has_start { 4_000_000_000_000_000_000 + start } else { 0 };
    let point = |mut fields: Json| {
        fields["startTimeUnixNano"] = start.to_string().into();
        fields["timeUnixNano"] = (4_000_000_000_000_000_000 + round).to_string().into();
        json!({"aggregationTemporality": temporality, "dataPoints": [fields]})
    };

    let mut sum = point(json!({"asInt": round * round}));
    sum["isMonotonic"] = true.into();
    let histogram = point(json!({"count": round, "bucketCounts": [round], "min": round, "max": round}));
    let metrics = json!([{"name": "calls", "sum": sum}, {"name": "sizes", "histogram": histogram}]);

    let resource = |pod: u32| {
        let attributes = json!([{"key": "pod", "value": {"intValue": pod}}]);
        json!({"resource": {"attributes": attributes}, "scopeMetrics": [{"metrics": metrics}]})
    };
    request(Kind::Metrics, &json!({"resourceMetrics": Vec::from_iter((0..PODS).map(resource))}))
}

/// Returns each resource of the output, sorted.
fn resources(output: impl IntoIterator<Item = Telemetry>) -> Vec<Bytes> {
    let groups = output.into_iter().flat_map(crate::exporter::resource_groups::split_by_resource);
    let mut resources = Vec::from_iter(groups.flat_map(Telemetry::into_parts).map(|part| part.bytes));
    resources.sort_unstable();
    resources
}

/// Sends each export to the next node, through scaling from 3 to 6 to 3, a rollout and a slow owner.
async fn check_changes<T: Routed>(settings: &str, export: impl Fn(u64) -> Telemetry) {
    let reference = Node::<T>::start(&Network::new(), 1, &format!("{settings}\n{DISABLED}"));
    let network = Network::new();
    let start = |number| std::rc::Rc::new(Node::<T>::start(&network, number, settings));
    let serving = std::cell::RefCell::new(Vec::from([1, 2, 3].map(start)));
    let stopped = std::cell::RefCell::new(Vec::new());
    let is_over = std::cell::Cell::new(false);
    sleep(SETTLE).await;

    let add = async |number| {
        let node = start(number);
        sleep(SECOND / 2).await;
        serving.borrow_mut().push(node);
    };
    let stop = async |index: usize| {
        let node = serving.borrow_mut().remove(index);
        node.stop().await;
        stopped.borrow_mut().push(node);
    };
    let changes = async {
        sleep(SECOND).await;
        tokio::join!(add(4), add(5), add(6));
        sleep(SECOND).await;
        tokio::join!(stop(3), stop(3), stop(3));
        add(7).await;
        stop(2).await;

        let slow = serving.borrow()[0].clone();
        *slow.exporter.capacity.lock() = Capacity::Blocked;
        // A node without capacity rejects its clients.
        serving.borrow_mut().rotate_left(1);
        serving.borrow_mut().pop();
        sleep(2 * SECOND).await;
        *slow.exporter.capacity.lock() = Capacity::Available;
        stopped.borrow_mut().push(slow);
        sleep(SECOND).await;
        is_over.set(true);
    };
    let application = async {
        for round in (1..).take_while(|_| !is_over.get()) {
            let (done, response) = tokio::sync::oneshot::channel();
            let receipt = model::Receipt::new(move |is_safe| done.send(is_safe).unwrap());
            let node = serving.borrow()[round % serving.borrow().len()].clone();

            reference.send(export(round as u64));
            node.send(export(round as u64).with_origin_and_receipt(Some(origin()), &receipt));
            receipt.acknowledge();
            assert!(response.await.unwrap());
            sleep(EXPORT_INTERVAL).await;
        }
    };
    tokio::join!(changes, application);
    sleep(SETTLE).await;

    let nodes = [serving.take(), stopped.take()].concat();
    assert!(nodes.iter().all(|node| node.metric("collector_otelcol_cluster_received_items_total") > 0));
    let (actual, expected) =
        (resources(nodes.iter().flat_map(|node| node.output())), resources(reference.output()));

    let missing = expected.iter().filter(|resource| actual.binary_search(resource).is_err());
    let missing = Vec::from_iter(missing.map(|resource| otlp::to_json(Kind::Metrics, resource)));
    assert!(missing.is_empty(), "{} of {} differ, such as {}", missing.len(), expected.len(), missing[0]);
    assert_eq!(actual.len(), expected.len());
    assert!(expected.len() > 50 * PODS as usize);
}

#[tokio::test(start_paused = true)]
async fn totals_are_those_of_one_node() {
    check_changes::<DeltaToCumulative>("", |round| export(DELTA, round, true)).await;
}

#[tokio::test(start_paused = true)]
async fn deltas_are_those_of_one_node() {
    check_changes::<CumulativeToDelta>("", |round| export(CUMULATIVE, round, true)).await;
}

#[tokio::test(start_paused = true)]
async fn start_times_are_those_of_one_node() {
    let settings = r#"strategy = "subtract_initial_point""#;
    check_changes::<MetricStartTime>(settings, |round| export(CUMULATIVE, round, false)).await;
}

#[tokio::test(start_paused = true)]
async fn silent_owner_keeps_its_totals_and_gets_each_delta_once() {
    for seconds in [2, 8, 30] {
        let network = Network::new();
        let nodes = [1, 2, 3].map(|number| Node::<DeltaToCumulative>::start(&network, number, ""));
        let silent = "10.0.0.3:1".parse().unwrap();
        sleep(SETTLE).await;

        for round in 1..=seconds + 2 {
            if round == 2 {
                network.stall(silent);
            }
            nodes[round as usize % 2].send(deltas(round.into()));
            sleep(SECOND).await;
        }
        assert!(nodes.iter().all(|node| node.ring_nodes() == 3), "{seconds} s");

        network.resume(silent);
        sleep(15 * SECOND).await;
        let output = nodes.each_ref().map(Node::output).concat();
        assert_eq!(totals_of(5 * (seconds + 2), &output), 20, "{seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn paused_owner_skips_its_ticks_and_sorts_its_input() {
    let network = Network::new();
    let nodes = [1, 2].map(|number| Node::<DeltaToCumulative>::start(&network, number, ""));
    let defers_tick = || nodes[0].component.active_forwarder().unwrap().defers_tick();
    sleep(SETTLE).await;
    assert!(!defers_tick());

    // The clock advances before any task runs again.
    futures_util::FutureExt::now_or_never(tokio::time::advance(2 * SECOND));
    assert!(defers_tick());
    nodes[0].send(deltas(2));
    nodes[0].send(deltas(1));
    sleep(SECOND).await;

    assert!(!defers_tick());
    assert_eq!(totals_of(10, &nodes.each_ref().map(Node::output).concat()), 20);
}

#[tokio::test(start_paused = true)]
async fn latest_points_move_to_their_owner() {
    let network = Network::new();
    let first = Node::<Interval>::start(&network, 1, "");
    first.send(export(CUMULATIVE, 2, true));

    let second = Node::<Interval>::start(&network, 2, "");
    sleep(SETTLE).await;
    second.send(export(CUMULATIVE, 1, true));
    sleep(SECOND).await;

    let outputs = [first, second].map(|node| {
        node.component.release(Flush::All, &node.next);
        node.output()
    });
    assert!(outputs.iter().all(|output| !output.is_empty()));
    assert_eq!(outputs.iter().flatten().map(Telemetry::items).sum::<usize>(), 2 * PODS as usize);
    assert_eq!(totals_of(4, &outputs.concat()), PODS as usize);
}

#[tokio::test(start_paused = true)]
async fn pulled_series_stay_on_their_node() {
    let network = Network::new();
    let nodes = [1, 2].map(|number| Node::<CumulativeToDelta>::start(&network, number, ""));
    let pulled = |round| {
        export(CUMULATIVE, round, true).map(|part| Part { origin: Some(Origin::local().into()), ..part })
    };

    nodes.iter().for_each(|node| node.send(pulled(1)));
    sleep(SETTLE).await;
    nodes.iter().for_each(|node| node.send(pulled(2)));

    assert_eq!(nodes.map(|node| totals_of(3, &node.output())), [PODS as usize; 2]);
}

#[tokio::test(start_paused = true)]
async fn total_of_a_crashed_owner_is_not_forwarded_as_a_delta() {
    let network = Network::new();
    let [survivor, crashed] = [1, 2].map(|number| Node::<CumulativeToDelta>::start(&network, number, ""));
    sleep(SETTLE).await;

    let start = otlp::now();
    let export = |round| {
        export(CUMULATIVE, round, true).rewrite(otlp::Level::Item, &mut |entry| {
            entry.point.set_start_time(start);
            true
        })
    };
    survivor.send(export(2));
    sleep(SECOND).await;
    let owned = totals_of(4, &survivor.output());

    crashed.cluster.shutdown();
    drop(crashed);
    sleep(60 * SECOND).await;
    survivor.send(export(3));

    let output = survivor.output();
    assert!(owned < PODS as usize);
    assert_eq!((totals_of(5, &output), totals_of(9, &output)), (owned, 0));
}

#[tokio::test(start_paused = true)]
async fn retry_of_an_older_point_repeats_no_increase() {
    fn sums<T: Routed>(settings: &str, has_start: bool, expected: u32) -> usize {
        let node = Node::<T>::start(&Network::new(), 1, settings);
        [1, 3, 2].into_iter().for_each(|round| node.send(export(CUMULATIVE, round, has_start)));
        node.output();

        node.send(export(CUMULATIVE, 4, has_start));
        totals_of(expected, &node.output())
    }

    assert_eq!(sums::<CumulativeToDelta>("", true, 16 - 9), PODS as usize);
    assert_eq!(
        sums::<MetricStartTime>(r#"strategy = "subtract_initial_point""#, false, 16 - 1),
        PODS as usize
    );
}

#[tokio::test(start_paused = true)]
async fn counts_of_connectors_add_up_in_any_order() {
    let network = Network::new();
    let nodes = [1, 2].map(|number| Node::<DeltaToCumulative>::start(&network, number, ""));
    sleep(SETTLE).await;

    for (node, time) in nodes.iter().zip([2, 1]) {
        node.send(deltas(time).map(|part| Part { origin: None, ..part }));
        sleep(SECOND).await;
    }
    assert_eq!(nodes.iter().map(|node| totals_of(10, &node.output())).sum::<usize>(), 20);
}

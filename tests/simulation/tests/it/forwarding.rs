//! Clustered `tail_sampling` and `servicegraph` see whole traces, although each batch reaches another node.

use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rig::chaos::{NodeNumber, Schedule, Testbed as _};
use tokio::time::sleep;

use crate::testbed::traces::{self, TRACE_INTERVAL, expected_spans};
use crate::testbed::{Crash, Options, SimulatedCluster};
use crate::virtual_time;

/// Shorter than `decision_wait`, so that some traces move several times.
const TIME_BETWEEN_CHANGES: Duration = Duration::from_millis(11_300);
/// The default `metrics_flush_interval`, which is longer than `decision_wait`.
const FLUSH_INTERVAL: Duration = Duration::from_secs(60);
const SLOW_MS: u64 = 5000;

/// What the backend has at the end.
struct Outcome {
    traces: usize,
    /// The numbers of the traces with missing spans.
    broken: Vec<usize>,
    edges: usize,
    log: String,
}

impl Outcome {
    fn assert_complete(&self) {
        assert_eq!((&self.broken[..], self.edges), (&[][..], self.traces), "{}", self.log);
    }
}

/// Sends traces to three nodes during `events`. Fails if a span is doubled or wrongly kept.
fn run(crash: Crash, events: impl AsyncFnOnce(&SimulatedCluster)) -> Outcome {
    virtual_time::run(Duration::ZERO, async |log| {
        let options = Options { traces: true, crash, ..Options::default() };
        let cluster = SimulatedCluster::new(&Schedule::of_steps(3, FLUSH_INTERVAL, Vec::new()), options);
        let backend = cluster.traces();
        *backend.config.lock() = traces::config(true, SLOW_MS);
        cluster.start_cluster(3).await.unwrap();

        let is_over = Cell::new(false);
        let changes = async {
            // By then, traces are being decided and late spans arrive.
            sleep(Duration::from_secs(45)).await;
            events(&cluster).await;
            sleep(TIME_BETWEEN_CHANGES).await;
            is_over.set(true);
        };
        tokio::join!(backend.run_applications(|| is_over.get()), changes);
        sleep(FLUSH_INTERVAL).await;

        let traces = backend.started.load(Ordering::Relaxed);
        let mut received = backend.received.lock();
        let mut broken = Vec::new();
        for trace in 0..traces {
            let mut spans = received.remove(&trace).unwrap_or_default();
            spans.sort_unstable();

            let is_valid = spans.is_sorted_by(|a, b| a < b) && spans.len() <= expected_spans(trace).len();
            assert!(is_valid, "{}\ntrace {trace} has the spans {spans:?}", log.text());
            broken.extend((spans != expected_spans(trace)).then_some(trace));
        }

        Outcome { traces, broken, edges: backend.edges() as usize, log: log.text() }
    })
}

fn traces_in(duration: Duration) -> usize {
    (duration.as_millis() / TRACE_INTERVAL.as_millis()) as usize
}

#[test]
fn rollout_and_policy_edit_keep_traces_and_edges_whole() {
    let outcome = run(Crash::Process, async |cluster| {
        for node in [3, 2, 1].map(NodeNumber) {
            cluster.stop(node).await.unwrap();
            cluster.start(node).await.unwrap();
            sleep(TIME_BETWEEN_CHANGES).await;
        }

        *cluster.traces().config.lock() = traces::config(true, 2 * SLOW_MS);
        for node in [1, 2, 3].map(NodeNumber) {
            cluster.reload(node).await.unwrap();
            sleep(Duration::from_secs(2)).await;
        }
    });

    outcome.assert_complete();
}

#[test]
fn scaling_from_three_to_six_and_back_keeps_traces_and_edges_whole() {
    let outcome = run(Crash::Process, async |cluster| {
        let [fourth, fifth, sixth] = [4, 5, 6].map(NodeNumber);

        tokio::try_join!(cluster.start(fourth), cluster.start(fifth), cluster.start(sixth)).unwrap();
        sleep(2 * TIME_BETWEEN_CHANGES).await;
        assert!(cluster.process(sixth).counter("collector_otelcol_cluster_received_items_total") > 0.0);

        tokio::try_join!(cluster.stop(fourth), cluster.stop(fifth), cluster.stop(sixth)).unwrap();
    });

    outcome.assert_complete();
}

#[test]
fn node_without_the_handler_is_left_out_until_it_has_the_block() {
    let outcome = run(Crash::Process, async |cluster| {
        let older = NodeNumber(4);
        *cluster.traces().unselected.lock() = Some(older);
        *cluster.traces().config.lock() = traces::config(false, SLOW_MS);
        cluster.start(older).await.unwrap();
        sleep(2 * TIME_BETWEEN_CHANGES).await;

        *cluster.traces().config.lock() = traces::config(true, SLOW_MS);
        cluster.reload(older).await.unwrap();
        *cluster.traces().unselected.lock() = None;
        sleep(TIME_BETWEEN_CHANGES).await;
        assert!(cluster.process(older).counter("collector_otelcol_cluster_received_items_total") > 0.0);
    });

    outcome.assert_complete();
    assert!(outcome.log.contains("a node is left out of the ring"), "{}", outcome.log);
}

/// Crashes a node, checks the lost traces, and returns the number of requests that the edge lacks.
fn requests_lost_in(crash: Crash, node: NodeNumber) -> usize {
    let crashed_at = Cell::new(0);
    let Outcome { traces, broken, edges, log } = run(crash, async |cluster| {
        crashed_at.set(cluster.traces().started.load(Ordering::Relaxed));
        cluster.kill(node).await.unwrap();
        sleep(2 * TIME_BETWEEN_CHANGES).await;
        cluster.start(node).await.unwrap();
    });

    // No trace that starts after the crash is affected. Half of the traces have an error, and the node
    // owns about a third of them.
    let max_broken = traces_in(Duration::from_secs(35)) / 2 * 2 / 5;
    assert!(broken.iter().all(|trace| *trace < crashed_at.get()), "{log}\n{crash:?}: {broken:?}");
    assert!((1..max_broken).contains(&broken.len()), "{log}\n{crash:?}: {}", broken.len());

    let min_edges = traces - traces_in(FLUSH_INTERVAL);
    assert!((min_edges..=traces).contains(&edges), "{log}\n{crash:?}: {edges} of {traces}");
    traces - edges
}

#[test]
fn crash_loses_only_the_open_traces_and_unwritten_edges_of_one_node() {
    for crash in [Crash::Process, Crash::Machine] {
        // All requests are on one edge, whose total has one owner. On average, a node loses its share.
        let lost = [1, 2, 3].map(|node| requests_lost_in(crash, NodeNumber(node)));
        let mean = lost.iter().sum::<usize>() / lost.len();
        assert!((1..=traces_in(FLUSH_INTERVAL) * 2 / 5).contains(&mean), "{crash:?}: {lost:?}");
    }
}

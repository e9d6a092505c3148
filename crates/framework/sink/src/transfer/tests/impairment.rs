//! Running endpoints on an in-memory cluster, whose receiver responds at different speeds, in virtual time.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cluster::memory::Network;
use cluster::{Clock, Cluster, State};
use component::{Services, Setup};
use delivery::{
    BufferConfig, BuiltRequest, Config, Delivery, OpenedDelivery, Outcome, Payload as _, Protocol,
    QueueConfig, Response, WhenFull,
};
use tokio::runtime::Handle;
use tokio::time::{sleep, timeout};

use super::Row;
use crate::transfer::{NoEndpointWatch, lag};
use crate::transfer::{Transfer, Transfers};
use crate::{Backlog, ProbeCoverage, Tolerance, TransferScope};

const SECOND: Duration = Duration::from_secs(1);
const PROMPT: Duration = Duration::from_millis(10);
/// Longer than the interval between rows, so the backlog grows.
const SLOW: Duration = Duration::from_secs(3);
const HANGING: Duration = Duration::MAX;
/// Stands for a receiver that rejects all data of the node.
const REJECTING: Duration = Duration::ZERO;
/// Stands for a receiver that rejects every request of the node, with or without data.
const UNKNOWN_PROJECT: Duration = Duration::from_millis(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection on which each request with data takes this long. Others get their response at once.
#[derive(Clone, Copy)]
struct Link(Duration);

impl Link {
    fn probe(self) -> Response {
        if self.0 == UNKNOWN_PROJECT { rejected("unknown project") } else { accepted() }
    }
}

fn rejected(message: &str) -> Response {
    Response::new(Outcome::Rejected, 400, message.to_owned())
}

fn accepted() -> Response {
    Response::new(Outcome::Accepted, 204, String::new())
}

impl Protocol for Link {
    type Payload = Row;
    type Request = ();
    type Shard = ();

    fn build(&self, _: &mut dyn Iterator<Item = (Row, usize)>, _: usize, (): &mut ()) -> BuiltRequest<()> {
        BuiltRequest { request: (), rows: 1, kept_rows: 1, is_empty: false, bytes: 1 }
    }

    fn slice(&self, row: &Row, _: Range<usize>) -> Row {
        row.clone()
    }

    async fn send(&self, (): &(), _: u32) -> Response {
        match timeout(REQUEST_TIMEOUT, sleep(self.0)).await {
            Ok(()) if self.0 == REJECTING => rejected("invalid"),
            Ok(()) => self.probe(),
            Err(_) => Response::transport_error("timed out".to_owned()),
        }
    }

    async fn send_empty(&self, _: &Row) -> Response {
        self.probe()
    }

    fn count_retry(&self, (): &()) {}

    fn count_drop(&self, (): &(), _: &Response) {}
}

struct Node {
    cluster: Cluster,
    delivery: Delivery<Row>,
    transfer: Transfer<Row>,
}

impl Node {
    fn start(network: &Network, clock: &Clock, number: usize, link: Link) -> Self {
        let node = Self::start_as_viewer(network, clock, number, link);
        node.cluster.participate();
        node
    }

    fn start_as_viewer(network: &Network, clock: &Clock, number: usize, link: Link) -> Self {
        let address = format!("10.0.0.{number}:1").parse().unwrap();
        let seeds = (number > 1).then_some("10.0.0.1:1");
        let config = cluster::Config::new(format!("n{number}").as_str(), address).joining(seeds).unwrap();
        let registry = prometheus::Registry::new();
        let cluster =
            Cluster::start_in_memory(config, network, clock.clone(), &registry, &Handle::current()).unwrap();

        let setup = Setup::detached("test", Path::new("/nowhere"), Services::default().with(cluster.clone()));
        let config = Config {
            name: "test".into(),
            url: "http://127.0.0.1/".into(),
            queue: QueueConfig { max_shards: 1, max_samples_per_send: 1, ..QueueConfig::default() },
            buffer: BufferConfig::default(),
            when_full: WhenFull::Reject,
        };
        let counters = crate::queue_counters(setup.metrics(), Row::ROW_NAME).unwrap();
        let opened = OpenedDelivery::new(&config, |_| counters).unwrap();
        let delivery = opened.start(Arc::new(link), &Handle::current());

        let scope = TransferScope { name: "test", tenant: None, tolerance: Tolerance::None };
        let transfers = Transfers::new(&setup).unwrap();
        let transfer = transfers.register(
            scope,
            delivery.endpoint(),
            Arc::new(::transfer::Unchanged),
            Backlog::Transferable,
        );
        let transfer = transfer.with_probe(ProbeCoverage::Complete, move |_| async move { link.probe() });

        Self { cluster, delivery, transfer }
    }

    /// Looks for the cluster, and stays a viewer as during its admission.
    fn await_admission(&self) {
        self.cluster.set_discovering(true);
        self.cluster.participate();
    }

    /// Returns the causes for which the application would not admit the node.
    fn obstacles(&self) -> Vec<String> {
        self.cluster
            .incomplete_discoveries()
            .iter()
            .map(|obstacle| obstacle.cause.as_str().to_owned())
            .collect()
    }

    fn is_participant(&self) -> bool {
        self.cluster.peers().iter().any(|peer| peer.is_self && peer.state == State::Participant)
    }
}

/// Gives each of three nodes one row per second for a minute. Returns the cause of the first node's
/// impairment, after checking that exactly the impaired nodes have given up their targets.
async fn first_node_impairment(latencies: [Duration; 3]) -> Option<String> {
    first_node_impairment_after(60, latencies).await
}

/// Like [`first_node_impairment`], with this number of rows.
async fn first_node_impairment_after(rows: u64, latencies: [Duration; 3]) -> Option<String> {
    let network = Network::new();
    let clock = Clock::virtual_from(Duration::from_secs(1_700_000_000));
    let nodes: Vec<Node> = (1..)
        .zip(latencies)
        .map(|(number, time)| Node::start(&network, &clock, number, Link(time)))
        .collect();
    sleep(10 * SECOND).await;
    assert!(nodes.iter().all(Node::is_participant));

    for number in 0..rows {
        nodes.iter().for_each(|node| assert!(node.delivery.endpoint().enqueue(Row(number))));
        sleep(SECOND).await;
    }

    let cause = nodes[0].transfer.impairment().cause().map(|cause| cause.message);
    assert_eq!(nodes[0].is_participant(), cause.is_none());
    assert_eq!(nodes[0].transfer.impairment().is_transfer_due(), cause.is_some());
    assert!(
        nodes[1..].iter().all(|node| node.is_participant() && node.transfer.impairment().cause().is_none())
    );
    cause
}

#[tokio::test(start_paused = true)]
async fn node_that_lags_alone_gives_up_its_targets() {
    assert_eq!(first_node_impairment([SLOW, PROMPT, PROMPT]).await.as_deref(), Some(lag::CAUSE));
}

#[tokio::test(start_paused = true)]
async fn shrinking_backlog_is_transferred_only_if_it_delays_a_faster_node() {
    for (peer_link, is_awaited, is_impaired) in
        [(PROMPT, true, true), (PROMPT, false, false), (SLOW, true, false)]
    {
        let network = Network::new();
        let clock = Clock::virtual_from(Duration::from_secs(1_700_000_000));
        let slow = Node::start(&network, &clock, 1, Link(SLOW));
        let peer = Node::start(&network, &clock, 2, Link(peer_link));
        sleep(10 * SECOND).await;

        // The slow node has handed its source over, and needs 90 s for these rows.
        (0..30).for_each(|number| assert!(slow.delivery.endpoint().enqueue(Row(number))));
        for number in 0..30 {
            assert!(peer.delivery.endpoint().enqueue(Row(number)));
            if is_awaited {
                slow.transfer.impairment().record_awaited();
            }
            sleep(SECOND).await;
        }

        let impairment = slow.transfer.impairment();
        assert_eq!(
            impairment.cause().map(|cause| cause.message).as_deref(),
            is_impaired.then_some(lag::TRICKLE_CAUSE)
        );
        assert_eq!(impairment.is_transfer_due(), is_impaired);
    }
}

#[tokio::test(start_paused = true)]
async fn node_whose_requests_hang_gives_up_its_targets() {
    assert_eq!(first_node_impairment([HANGING, PROMPT, PROMPT]).await.as_deref(), Some("timed out"));
}

#[tokio::test(start_paused = true)]
async fn receiver_that_is_slow_or_hangs_for_all_nodes_impairs_none() {
    for latency in [SLOW, HANGING] {
        assert_eq!(first_node_impairment([latency; 3]).await, None, "{latency:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn node_whose_data_is_all_invalid_keeps_its_targets() {
    assert_eq!(first_node_impairment([REJECTING, PROMPT, PROMPT]).await, None);
}

#[tokio::test(start_paused = true)]
async fn node_whose_requests_are_all_rejected_gives_up_its_targets_unless_all_nodes_are() {
    let cause = first_node_impairment([UNKNOWN_PROJECT, PROMPT, PROMPT]).await;
    assert_eq!(cause.as_deref(), Some("unknown project"));

    assert_eq!(first_node_impairment([UNKNOWN_PROJECT; 3]).await, None);
}

#[tokio::test(start_paused = true)]
async fn starting_node_whose_probe_is_rejected_is_admitted_only_if_that_of_its_peer_is_too() {
    for (peer_link, expected) in [(PROMPT, &["endpoint test: unknown project"][..]), (UNKNOWN_PROJECT, &[])] {
        let network = Network::new();
        let clock = Clock::virtual_from(Duration::from_secs(1_700_000_000));
        let _peer = Node::start(&network, &clock, 1, Link(peer_link));
        sleep(10 * SECOND).await;

        let node = Node::start_as_viewer(&network, &clock, 2, Link(UNKNOWN_PROJECT));
        node.await_admission();
        sleep(10 * SECOND).await;
        assert_eq!(node.obstacles(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn node_without_endpoint_gives_up_its_targets_only_if_a_peer_has_one() {
    // Each case has the number of nodes, and the number of those without an endpoint.
    for (size, empty, is_participant) in [(3, 1, false), (3, 3, true), (1, 1, true)] {
        let network = Network::new();
        let clock = Clock::virtual_from(Duration::from_secs(1_700_000_000));
        let nodes: Vec<Node> =
            (1..=size).map(|number| Node::start(&network, &clock, number, Link(PROMPT))).collect();

        let mut watches = Vec::new();
        for node in &nodes[size - empty..] {
            node.transfer.transfers.registry.lock().endpoints.clear();
            let services = Services::default().with(node.cluster.clone());
            watches.push(NoEndpointWatch::start(&Setup::detached("test", Path::new("/nowhere"), services)));
        }
        sleep(30 * SECOND).await;
        assert_eq!(nodes[size - 1].is_participant(), is_participant, "{empty} of {size}");

        watches.clear();
        sleep(30 * SECOND).await;
        assert!(nodes.iter().all(Node::is_participant), "{empty} of {size}");
    }
}

#[tokio::test(start_paused = true)]
async fn starting_node_without_endpoint_never_participates_beside_a_peer_with_one() {
    let network = Network::new();
    let clock = Clock::virtual_from(Duration::from_secs(1_700_000_000));
    let _peer = Node::start(&network, &clock, 1, Link(PROMPT));
    sleep(10 * SECOND).await;

    let node = Node::start_as_viewer(&network, &clock, 2, Link(PROMPT));
    let services = Services::default().with(node.cluster.clone());
    let _watch = NoEndpointWatch::start(&Setup::detached("test", Path::new("/nowhere"), services));
    node.await_admission();

    for _ in 0..1000 {
        node.cluster.set_discovering(!node.obstacles().is_empty());
        sleep(PROMPT).await;
        assert!(!node.is_participant());
    }
    assert!(node.obstacles().is_empty(), "the impairment reports the cause instead");
}

//! Real queues on an in-memory cluster in virtual time, with a receiver that records the order of arrival.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use bytes::Bytes;
use cluster::ownership::{KeySpec, StartReason};
use cluster::{ClaimEvent, Clock, Config, PeerCall, memory::Network};
use delivery::Activity;
use model::flow::Downstream as _;
use prost::Message as _;
use proto::prometheus::WriteRequest;
use remote_write::{BufferConfig, Delivery, DiskConfig, Metrics, Post, PostError, QueueConfig, QueuedBatch};
use tempfile::TempDir;
use wall_clock::VirtualOrigin;

use super::*;
use crate::TransferScope;

const TARGET: u64 = 7;
const FOREVER: Duration = Duration::from_secs(3600);

struct MockTransfer;

impl PeerCall for MockTransfer {
    const KIND: &str = "transfer";
    type Request = ();
    type Response = ();
}

/// One node's connection to the receiver.
#[derive(Clone)]
struct MockLink {
    is_up: Arc<AtomicBool>,
    received: Arc<Mutex<Vec<i64>>>,
}

impl Post for MockLink {
    async fn post(&self, _: http::HeaderMap, body: Bytes) -> Result<remote_write::Response, PostError> {
        if !self.is_up.load(Relaxed) {
            return Ok(remote_write::Response { status: 503, ..<_>::default() });
        }
        let request =
            WriteRequest::decode(&*snap::raw::Decoder::new().decompress_vec(&body).unwrap()).unwrap();
        let samples = request.timeseries.iter().flat_map(|series| &series.samples);
        self.received.lock().extend(samples.map(|sample| sample.timestamp));
        Ok(remote_write::Response { status: 204, ..<_>::default() })
    }
}

struct Node {
    cluster: Cluster,
    ordering: QueueOrdering<QueuedBatch>,
    delivery: Delivery,
    registration: OrderingRegistration<QueuedBatch>,
    link: MockLink,
}

struct TestCluster {
    network: Network,
    storage: TempDir,
    received: Arc<Mutex<Vec<i64>>>,
    wait: Duration,
    /// The name of the endpoint on the nodes that start next.
    endpoint: &'static str,
    /// Whether those nodes stay viewers.
    is_discovering: bool,
    /// Their `batch_send_deadline`.
    deadline: Duration,
    /// The target that they scrape without clustering.
    unshared: Option<u64>,
}

impl TestCluster {
    fn new(wait: Duration) -> Self {
        VirtualOrigin { instant: Instant::now(), time: wall_clock::now() }.install();

        Self {
            network: Network::new(),
            storage: tempfile::tempdir().unwrap(),
            received: <_>::default(),
            wait,
            endpoint: "e",
            is_discovering: false,
            deadline: Duration::from_millis(10),
            unshared: None,
        }
    }

    fn directory(&self, number: u8) -> std::path::PathBuf {
        self.storage.path().join(number.to_string())
    }

    fn start_cluster(&self, number: u8, peers: &[u8]) -> Cluster {
        let address = |number: &u8| format!("10.0.0.{number}:1");
        let addresses: Vec<String> = peers.iter().map(address).collect();
        let cluster_config = Config::new(format!("n{number}").as_str(), address(&number).parse().unwrap());
        let cluster_config = cluster_config.joining(addresses.iter().map(String::as_str)).unwrap();
        let (registry, handle) = (prometheus::Registry::new(), Handle::current());
        Cluster::start_in_memory(cluster_config, &self.network, Clock::system(), &registry, &handle).unwrap()
    }

    /// Starts a node that joins those with the numbers `peers`, and can reach the receiver if `is_up`.
    async fn start(&self, number: u8, peers: &[u8], is_up: bool) -> Node {
        let cluster = self.start_cluster(number, peers);
        let link = MockLink { is_up: Arc::new(AtomicBool::new(is_up)), received: self.received.clone() };
        let unshared = self.unshared;
        let remove_unshared =
            move |sources: &mut Vec<u64>| sources.retain(|source| Some(*source) != unshared);
        let ordering =
            QueueOrdering::new(cluster.clone(), "x", BacklogWait(self.wait), <_>::default(), remove_unshared);
        let (delivery, registration) = self.endpoint(number, &ordering, &link);
        cluster.set_discovering(self.is_discovering);
        cluster.participate();
        wait_until(|| cluster.peers().len() > peers.len()).await;
        Node { cluster, ordering, delivery, registration, link }
    }

    fn endpoint(
        &self,
        number: u8,
        ordering: &QueueOrdering<QueuedBatch>,
        link: &MockLink,
    ) -> (Delivery, OrderingRegistration<QueuedBatch>) {
        let directory = self.directory(number);
        let disk = DiskConfig { directory: directory.clone(), max_bytes: None, fsync: <_>::default() };
        let config = remote_write::Config {
            name: self.endpoint.into(),
            url: "http://localhost/write".into(),
            user_agent: "test".into(),
            external_labels: <_>::default(),
            relabel: None,
            labeling: transfer::SettingsHash(0),
            tenant: None,
            content: remote_write::Content { exemplars: true, native_histograms: true },
            encoding: <_>::default(),
            metadata: None,
            remote_timeout: Duration::from_secs(30),
            queue: QueueConfig {
                max_backoff: Duration::from_millis(50),
                batch_send_deadline: self.deadline,
                ..<_>::default()
            },
            retention: None,
            buffer: BufferConfig { disk: Some(disk), ..<_>::default() },
            is_clustered: true,
        };
        let metrics = Metrics::register(&prometheus::Registry::new()).unwrap();
        let delivery = Delivery::start(config, link.clone(), &metrics, &Handle::current()).unwrap();
        let key = EndpointKey::new(TransferScope::new(self.endpoint, None));
        let (destination, route) = (Destination { key, hash: key.identity }, delivery.route());
        let registration = ordering.register(delivery.queue(), destination, &directory, move || {
            let route = route.clone();
            async move { route.probe_tenant("").await }
        });
        (delivery, registration)
    }

    /// Replaces the endpoint of a node, as a reload does.
    async fn reload(&self, number: u8, node: Node) -> Node {
        let Node { cluster, ordering, delivery, registration, link } = node;
        OrderingRegistration::shut_down(Some(registration), delivery.into_queue().0, Duration::ZERO).await;
        let (delivery, registration) = self.endpoint(number, &ordering, &link);
        Node { cluster, ordering, delivery, registration, link }
    }

    async fn assert_received(&self, expected: &[i64]) {
        wait_until(|| self.received.lock().len() >= expected.len()).await;
        assert_eq!(*self.received.lock(), expected);
    }
}

impl Node {
    /// Acquires the target and scrapes it.
    fn scrape(&self, times: &[i64]) {
        self.scrape_target(TARGET, times);
    }

    fn scrape_target(&self, target: u64, times: &[i64]) {
        let consumer = self.delivery.consumer();
        consumer.for_each_queue((), |queue| queue.pause(target));
        consumer.for_each_queue((), |queue| queue.resume(target));
        times.iter().for_each(|time| consumer.consume(testkit::samples(target, *time, &[1.0])));
    }

    /// Claims targets as a scrape component does. Returns those that peers have handed over so far.
    fn claim(&self, targets: &[u64]) -> Arc<Mutex<Vec<u64>>> {
        let mut claims = self.cluster.claims("scrape");
        claims.set_keys(targets.iter().map(|&key| KeySpec { key, interval_ms: 100 }).collect());

        let handed_over = Arc::new(Mutex::new(Vec::new()));
        let recorded = handed_over.clone();
        tokio::spawn(async move {
            while let Some(event) = claims.next_event().await {
                match event {
                    ClaimEvent::Start(start) if matches!(start.reason, StartReason::Handover { .. }) => {
                        recorded.lock().push(start.key);
                    }
                    ClaimEvent::Start(_) => {}
                    ClaimEvent::Stop(stop) => {
                        stop.handover.into_iter().for_each(|to| to.with_state(Bytes::new()))
                    }
                }
            }
        });
        handed_over
    }

    async fn wait_until_failing(&self) {
        wait_until(|| self.delivery.queue().report(&[]).activity == Activity::Failing).await;
    }

    /// Returns when this node knows whether `peer` is behind.
    async fn wait_until_peer_is_behind(&self, peer: &str, is_behind: bool) {
        let queue = QueueId::new("x", "e");
        let matches =
            |member: &Peer| member.name == peer && member.backlogs.may_include(queue, &[]) == is_behind;
        wait_until(|| self.cluster.peers().iter().any(matches)).await;
    }

    /// Stops without notifying the peers, with the backlog on disk.
    async fn crash(self) {
        self.cluster.shutdown();
        drop(self.registration);
        drop(self.delivery.into_queue().0.shutdown_for_handover(Duration::ZERO).await);
    }
}

async fn wait_until(mut condition: impl FnMut() -> bool) {
    let poll = async {
        while !condition() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_secs(120), poll).await.expect("timed out waiting for the condition");
}

/// Returns when node `number` has recorded that `peer` may have a backlog.
async fn wait_until_awaited(nodes: &TestCluster, number: u8, peer: &str) {
    let file = nodes.directory(number).join("peers");
    wait_until(|| std::fs::read_to_string(&file).is_ok_and(|names| names.contains(peer))).await;
}

#[tokio::test(start_paused = true)]
async fn target_moving_during_outage_arrives_in_order() {
    let nodes = TestCluster::new(FOREVER);
    let a = nodes.start(1, &[], false).await;
    a.scrape(&[1, 2]);
    a.wait_until_failing().await;
    let b = nodes.start(2, &[1], true).await;
    b.scrape(&[3, 4]);
    wait_until(|| a.cluster.peers().len() == 2).await;
    a.scrape(&[5]);
    wait_until_awaited(&nodes, 2, "n1").await;
    a.link.is_up.store(true, Relaxed);
    nodes.assert_received(&[1, 2, 3, 4, 5]).await;
    wait_until(|| !nodes.directory(2).join("peers").exists()).await;
}

#[tokio::test(start_paused = true)]
async fn backlog_of_restarted_node_arrives_first() {
    let nodes = TestCluster::new(FOREVER);
    let a = nodes.start(1, &[], false).await;
    let b = nodes.start(2, &[1], true).await;
    a.scrape(&[1, 2]);
    a.wait_until_failing().await;
    b.wait_until_peer_is_behind("n1", true).await;
    a.crash().await;
    wait_until(|| !b.cluster.lost_nodes().is_empty()).await;
    // A node that joins afterwards learns of the loss from its peers.
    wait_until_awaited(&nodes, 2, "n1").await;
    let c = nodes.start(3, &[2], true).await;
    c.scrape(&[3, 4]);
    wait_until_awaited(&nodes, 3, "n1").await;

    // It keeps waiting when the peer that saw the loss is gone too.
    b.cluster.leave(Duration::from_secs(10)).await;
    wait_until(|| c.cluster.peers().len() == 1).await;
    sleep(Duration::from_secs(3)).await;
    assert!(nodes.received.lock().is_empty());

    let _a = nodes.start(1, &[3], true).await;
    nodes.assert_received(&[1, 2, 3, 4]).await;
}

#[tokio::test(start_paused = true)]
async fn node_with_a_new_url_waits_for_a_lost_node_with_the_old_one() {
    let mut nodes = TestCluster::new(FOREVER);
    let a = nodes.start(1, &[], false).await;
    nodes.endpoint = "new";
    let b = nodes.start(2, &[1], true).await;
    a.scrape(&[1, 2]);
    b.wait_until_peer_is_behind("n1", true).await;

    a.crash().await;
    wait_until(|| !b.cluster.lost_nodes().is_empty()).await;
    b.scrape(&[3]);
    wait_until_awaited(&nodes, 2, "n1").await;

    let _a = nodes.start(1, &[2], true).await;
    nodes.assert_received(&[1, 2, 3]).await;
}

#[tokio::test(start_paused = true)]
async fn lost_node_without_a_backlog_is_not_awaited() {
    let nodes = TestCluster::new(FOREVER);
    let a = nodes.start(1, &[], true).await;
    let b = nodes.start(2, &[1], true).await;
    a.scrape(&[1]);
    nodes.assert_received(&[1]).await;

    b.wait_until_peer_is_behind("n1", false).await;
    a.crash().await;
    b.scrape(&[2]);
    nodes.assert_received(&[1, 2]).await;
}

#[tokio::test(start_paused = true)]
async fn unreachable_host_without_a_backlog_is_not_awaited() {
    let nodes = TestCluster::new(FOREVER);
    let _a = nodes.start(1, &[], true).await;
    let b = nodes.start(2, &[1], true).await;
    b.wait_until_peer_is_behind("n1", false).await;

    nodes.network.stall("10.0.0.1:1".parse().unwrap());
    wait_until(|| !b.cluster.lost_nodes().is_empty()).await;
    b.scrape(&[2]);
    nodes.assert_received(&[2]).await;
}

#[tokio::test(start_paused = true)]
async fn node_that_crashes_right_after_a_transfer_is_awaited() {
    let nodes = TestCluster::new(FOREVER);
    let sender = nodes.start(1, &[], true).await;
    let recipient = nodes.start(2, &[1], true).await;
    sender.wait_until_peer_is_behind("n2", false).await;

    // These are the steps of the receiving side of a transfer.
    let adapter = recipient.ordering.backlog_adapter("e", recipient.delivery.backlog_adapter());
    let queue = recipient.delivery.queue();
    recipient.cluster.calls().serve(&MockTransfer, move |()| {
        let mut batches = vec![QueuedBatch::from(testkit::samples(TARGET, 1, &[1.0]))];
        adapter.admit(&mut batches).unwrap();
        queue.adopt(batches).unwrap();

        let queue = queue.clone();
        async move {
            queue.persist_adopted().await;
            Ok(())
        }
    });
    while sender.cluster.calls().ask(&MockTransfer, "n2", &()).await.is_err() {
        sleep(Duration::from_millis(10)).await;
    }
    recipient.crash().await;

    wait_until(|| !sender.cluster.lost_nodes().is_empty()).await;
    assert!(sender.cluster.lost_nodes()[0].backlogs.may_include(QueueId::new("x", "e"), &[]));
}

#[tokio::test(start_paused = true)]
async fn node_with_a_working_url_stops_waiting_for_one_with_a_failing_url() {
    let mut nodes = TestCluster::new(Duration::from_millis(300));
    let a = nodes.start(1, &[], false).await;
    nodes.endpoint = "new";
    let b = nodes.start(2, &[1], true).await;
    a.scrape(&[1]);
    a.wait_until_failing().await;

    b.scrape(&[2]);
    nodes.assert_received(&[2]).await;
}

#[tokio::test(start_paused = true)]
async fn new_samples_are_sent_if_lost_node_does_not_return() {
    let nodes = TestCluster::new(Duration::from_millis(300));
    let a = nodes.start(1, &[], false).await;
    let b = nodes.start(2, &[1], true).await;
    a.scrape(&[1]);
    a.crash().await;
    b.scrape(&[2]);
    nodes.assert_received(&[2]).await;
}

#[tokio::test(start_paused = true)]
async fn node_leaving_with_disk_backlog_is_awaited() {
    let nodes = TestCluster::new(FOREVER);
    let a = nodes.start(1, &[], false).await;
    let b = nodes.start(2, &[1], true).await;
    a.scrape(&[1]);
    a.wait_until_failing().await;
    a.cluster.drain(Duration::from_secs(10)).await;
    wait_until(|| b.cluster.peers().iter().any(|peer| peer.state == State::Terminating)).await;
    a.registration.announce_backlog().await;
    a.cluster.announce_leave().await;
    a.crash().await;
    wait_until(|| b.cluster.peers().len() == 1).await;
    b.scrape(&[2]);
    wait_until_awaited(&nodes, 2, "n1").await;
    b.scrape_target(TARGET + 1, &[100]);
    nodes.assert_received(&[100]).await;

    let _a = nodes.start(1, &[2], true).await;
    nodes.assert_received(&[100, 1, 2]).await;
}

#[tokio::test(start_paused = true)]
async fn first_node_after_full_restart_waits_for_previous_peers() {
    let nodes = TestCluster::new(FOREVER);
    let a = nodes.start(1, &[], false).await;
    let b = nodes.start(2, &[1], false).await;
    a.scrape(&[1]);
    b.scrape(&[2]);
    a.wait_until_failing().await;
    wait_until_awaited(&nodes, 2, "n1").await;
    tokio::join!(a.crash(), b.crash());
    let b = nodes.start(2, &[], true).await;
    wait_until(|| b.cluster.peers()[0].state == State::Participant).await;
    // Another target shows that the node would have sent by now.
    b.delivery.consumer().consume(testkit::samples(TARGET + 1, 100, &[1.0]));
    nodes.assert_received(&[100]).await;
    let _a = nodes.start(1, &[2], true).await;
    nodes.assert_received(&[100, 1, 2]).await;
}

#[tokio::test(start_paused = true)]
async fn reload_keeps_holds_with_and_without_samples() {
    // A new URL gives an unnamed endpoint a new name.
    for (before_reload, new_name) in [(&[2][..], "e"), (&[], "e"), (&[], "renamed")] {
        let mut nodes = TestCluster::new(FOREVER);
        let a = nodes.start(1, &[], false).await;
        let b = nodes.start(2, &[1], true).await;
        a.scrape(&[1]);
        b.scrape(before_reload);

        nodes.endpoint = new_name;
        let b = nodes.reload(2, b).await;
        b.delivery.consumer().consume(testkit::samples(TARGET, 3, &[1.0]));
        b.delivery.consumer().consume(testkit::samples(TARGET + 1, 100, &[1.0]));
        nodes.assert_received(&[100]).await;
        a.link.is_up.store(true, Relaxed);
        nodes.assert_received(&[&[100, 1], before_reload, &[3]].concat()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn viewer_delivers_the_backlog_that_its_peers_wait_for() {
    let mut nodes = TestCluster::new(FOREVER);
    let participant = nodes.start(1, &[], true).await;
    wait_until(|| participant.registration.peers.own_state() == State::Participant).await;
    nodes.is_discovering = true;
    let viewer = nodes.start(2, &[1], true).await;
    wait_until(|| participant.cluster.peers().len() == 2).await;

    viewer.scrape(&[1]);
    participant.scrape(&[2]);

    nodes.assert_received(&[1, 2]).await;
    assert_eq!(viewer.registration.peers.own_state(), State::Viewer);
}

#[tokio::test(start_paused = true)]
async fn only_the_targets_of_its_backlog_wait_for_a_lost_node() {
    let nodes = TestCluster::new(FOREVER);
    let a = nodes.start(1, &[], false).await;
    let b = nodes.start(2, &[1], true).await;
    a.scrape(&[1]);
    a.wait_until_failing().await;
    wait_until(|| b.registration.reporter.witness.lock().lists("n1", TARGET)).await;
    a.crash().await;
    wait_until(|| !b.cluster.lost_nodes().is_empty()).await;

    // The replacement has never seen the lost node.
    let c = nodes.start(3, &[2], true).await;
    c.scrape(&[2]);
    c.scrape_target(TARGET + 1, &[100]);
    nodes.assert_received(&[100]).await;

    // It still knows the backlog when the witness is gone.
    b.cluster.leave(Duration::from_secs(10)).await;
    wait_until(|| c.cluster.peers().len() == 1).await;
    c.scrape_target(TARGET + 2, &[200]);
    nodes.assert_received(&[100, 200]).await;

    let _a = nodes.start(1, &[3], true).await;
    nodes.assert_received(&[100, 200, 1, 2]).await;
}

#[tokio::test(start_paused = true)]
async fn node_that_returns_without_opening_its_queue_is_still_awaited() {
    let nodes = TestCluster::new(FOREVER);
    let a = nodes.start(1, &[], false).await;
    let b = nodes.start(2, &[1], true).await;
    a.scrape(&[1]);
    wait_until(|| b.registration.reporter.witness.lock().lists("n1", TARGET)).await;
    a.crash().await;
    b.scrape(&[2]);
    b.scrape_target(TARGET + 1, &[100]);
    nodes.assert_received(&[100]).await;

    // This process waits for a secret, and leaves again.
    let viewer = nodes.start_cluster(1, &[2]);
    viewer.set_discovering(true);
    viewer.participate();
    wait_until(|| b.cluster.peers().len() == 2).await;
    sleep(Duration::from_secs(2)).await;
    viewer.leave(Duration::from_secs(10)).await;
    wait_until(|| b.cluster.peers().len() == 1).await;

    b.scrape_target(TARGET + 2, &[200]);
    nodes.assert_received(&[100, 200]).await;
    let _a = nodes.start(1, &[2], true).await;
    nodes.assert_received(&[100, 200, 1, 2]).await;
}

#[tokio::test(start_paused = true)]
async fn handed_over_target_waits_for_an_unknown_backlog_only_if_its_previous_owner_does() {
    let nodes = TestCluster::new(FOREVER);
    let targets = Vec::from_iter(100..140);
    let b = nodes.start(2, &[], true).await;
    b.claim(&targets);
    while !b.cluster.holds_any("scrape").await {
        sleep(Duration::from_millis(10)).await;
    }

    let c = nodes.start(3, &[2], true).await;
    let handed_over = c.claim(&targets);
    wait_until(|| handed_over.lock().len() >= 2).await;
    let [from_lost_node, unaffected] = [0, 1].map(|index| handed_over.lock()[index]);

    // No node has a list of this backlog. One target has moved on before its first scrape.
    for node in [&b, &c] {
        node.registration.reporter.absent.lock().expect_return("n1".to_owned(), Instant::now());
    }
    b.scrape_target(from_lost_node, &[]);
    c.scrape_target(from_lost_node, &[2]);
    c.scrape(&[3]);
    c.scrape_target(unaffected, &[100]);
    nodes.assert_received(&[100]).await;

    let mut waiting = c.delivery.queue().begin_round().sources;
    waiting.sort_unstable();
    assert_eq!(waiting, [TARGET, from_lost_node]);
}

#[tokio::test(start_paused = true)]
async fn handed_over_target_waits_for_a_silent_member_only_if_its_previous_owner_does() {
    let nodes = TestCluster::new(FOREVER);
    let targets = Vec::from_iter(100..140);
    let b = nodes.start(2, &[], true).await;
    b.claim(&targets);
    while !b.cluster.holds_any("scrape").await {
        sleep(Duration::from_millis(10)).await;
    }

    let c = nodes.start(3, &[2], true).await;
    let handed_over = c.claim(&targets);
    wait_until(|| handed_over.lock().len() >= 2).await;
    let [from_silent_node, unaffected] = [0, 1].map(|index| handed_over.lock()[index]);

    // This node is behind, and sends heartbeats but no reports.
    let silent = nodes.start_cluster(1, &[2]);
    silent.calls().serve(&OrderingCall { component: "x".to_owned() }, |_| std::future::pending());
    silent.publish_backlog(QueueId::new("x", "e"));
    silent.participate();
    for node in [&b, &c] {
        node.wait_until_peer_is_behind("n1", true).await;
    }

    b.scrape_target(from_silent_node, &[]);
    c.scrape_target(from_silent_node, &[2]);
    c.scrape(&[3]);
    c.scrape_target(unaffected, &[100]);
    nodes.assert_received(&[100]).await;

    let mut waiting = c.delivery.queue().begin_round().sources;
    waiting.sort_unstable();
    assert_eq!(waiting, [TARGET, from_silent_node]);
}

/// An endpoint restarts after it has transferred its backlog, possibly to a member that is silent now.
#[tokio::test(start_paused = true)]
async fn handover_before_a_restart_of_the_endpoint_ends_no_wait() {
    let nodes = TestCluster::new(FOREVER);
    let targets = Vec::from_iter(100..140);
    let b = nodes.start(2, &[], true).await;
    b.claim(&targets);
    while !b.cluster.holds_any("scrape").await {
        sleep(Duration::from_millis(10)).await;
    }

    let c = nodes.start(3, &[2], true).await;
    let handed_over = c.claim(&targets);
    wait_until(|| !handed_over.lock().is_empty()).await;
    let target = handed_over.lock()[0];

    let members = c.cluster.peers();
    let others: Vec<&Peer> = members.iter().filter(|peer| !peer.is_self).collect();
    let cleared = handover::cleared_sources(&c.registration.peers, &others, &[target]).await;
    assert_eq!(cleared, BTreeSet::from([target]));

    let c = nodes.reload(3, c).await;
    let cleared = handover::cleared_sources(&c.registration.peers, &others, &[target]).await;
    assert!(cleared.is_empty(), "{cleared:?}");
}

#[tokio::test(start_paused = true)]
async fn node_that_has_transferred_its_backlog_is_not_awaited_until_it_leaves() {
    let nodes = TestCluster::new(FOREVER);
    let Node { cluster, delivery, registration, .. } = nodes.start(1, &[], false).await;
    let staying = nodes.start(2, &[1], true).await;

    delivery.consumer().consume(testkit::samples(TARGET, 1, &[1.0]));
    cluster.drain(Duration::from_secs(10)).await;
    drop(delivery.into_queue().0.shutdown_for_handover(Duration::ZERO).await);

    // The recipient waits for as long as the leaving node may have more.
    staying.delivery.queue().adopt(vec![QueuedBatch::from(testkit::samples(TARGET, 1, &[1.0]))]).unwrap();
    staying.scrape(&[2]);
    nodes.assert_received(&[1]).await;

    registration.record_emptied();
    nodes.assert_received(&[1, 2]).await;
    assert_eq!(staying.cluster.peers().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn handover_before_a_partition_has_healed_ends_no_wait() {
    let nodes = TestCluster::new(FOREVER);
    let targets = Vec::from_iter(100..140);
    let site = nodes.start(1, &[], true).await;
    let b = nodes.start(2, &[1], true).await;
    b.claim(&targets);
    while !b.cluster.holds_any("scrape").await {
        sleep(Duration::from_millis(10)).await;
    }

    let c = nodes.start(3, &[1, 2], true).await;
    let handed_over = c.claim(&targets);
    wait_until(|| !handed_over.lock().is_empty()).await;
    let target = handed_over.lock()[0];

    let [site_address, others @ ..] = [1, 2, 3].map(|number| format!("10.0.0.{number}:1").parse().unwrap());
    others.iter().for_each(|other| nodes.network.cut(site_address, *other));
    wait_until(|| c.cluster.peers().len() == 2 && site.cluster.peers().len() == 1).await;
    others.iter().for_each(|other| nodes.network.heal(site_address, *other));
    wait_until(|| c.cluster.peers().len() == 3).await;

    let members = c.cluster.peers();
    let previous_owner: Vec<&Peer> = members.iter().filter(|peer| peer.name == "n2").collect();
    let cleared = handover::cleared_sources(&c.registration.peers, &previous_owner, &[target]).await;
    assert!(cleared.is_empty(), "{cleared:?}");
}

#[tokio::test(start_paused = true)]
async fn unclustered_target_waits_only_for_a_peer_that_has_adopted_samples() {
    let mut nodes = TestCluster::new(FOREVER);
    nodes.unshared = Some(TARGET);
    let peer = nodes.start(1, &[], true).await;
    nodes.unshared = None;
    let restarted = nodes.start(2, &[1], true).await;
    wait_until(|| peer.ordering.flags.origin(QueueId::new("x", "e")) == Origin::ThisNode).await;

    peer.link.is_up.store(false, Relaxed);
    peer.delivery.consumer().consume(testkit::samples(TARGET, 1, &[1.0]));
    peer.wait_until_failing().await;
    restarted.scrape(&[100]);
    nodes.assert_received(&[100]).await;

    let adapter = peer.ordering.backlog_adapter("e", peer.delivery.backlog_adapter());
    let mut batches = vec![QueuedBatch::from(testkit::samples(TARGET, 101, &[1.0]))];
    adapter.admit(&mut batches).unwrap();
    peer.delivery.queue().adopt(batches).unwrap();

    restarted.scrape(&[102]);
    wait_until_awaited(&nodes, 2, "n1").await;
    peer.link.is_up.store(true, Relaxed);
    nodes.assert_received(&[100, 1, 101, 102]).await;
}

#[tokio::test(start_paused = true)]
async fn node_that_waits_for_a_backlog_is_behind_before_its_samples_are_overdue() {
    let mut nodes = TestCluster::new(FOREVER);
    nodes.deadline = FOREVER;

    // This peer has samples and is behind, but no request has failed that would show an outage.
    let peer = nodes.start(1, &[], true).await;
    peer.delivery.consumer().consume(testkit::samples(TARGET, 1, &[1.0]));
    peer.cluster.publish_backlog(QueueId::new("x", "e"));

    // Only the first batch of an acquired target is due soon. A second hold covers the one after it.
    let node = nodes.start(2, &[1], true).await;
    node.scrape(&[0, 2]);
    node.scrape(&[]);
    nodes.assert_received(&[0]).await;

    wait_until(|| node.delivery.queue().backlog_sources() == Some(vec![TARGET])).await;
}

//! Tests that other endpoints deliver the backlog of an endpoint that stops during an outage, once and in
//! order.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::receiver::{MockReceiver, MockResponse, NOW, Target, config, metric, start, with_disk};
use bytes::Bytes;
use model::flow::{Downstream as _, QueueControl as _};
use parking_lot::Mutex;
use remote_write::{Config, Delivery, DrainResult, QueuedBatch};
use tokio::time::{Instant, sleep};
use transfer::{Adapter, NodeName, Peers, ReceiveError, Receiver, Reply, SendError, SettingsHash};

const SECOND: Duration = Duration::from_secs(1);
const SHIPPED: &str = "collector_remote_write_backlog_shipped_samples_total";
const RECEIVED: &str = "collector_remote_write_backlog_taken_samples_total";
const MALFORMED: &str = "collector_remote_write_backlog_malformed_total";

fn unavailable_receiver() -> MockReceiver {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::Status(503));
    receiver
}

/// What a stopped endpoint has not delivered.
struct Backlog {
    undelivered: delivery::Undelivered<QueuedBatch>,
    adapter: Arc<dyn Adapter<QueuedBatch>>,
}

#[derive(Debug, PartialEq, Eq)]
struct ShipResult {
    samples: u64,
    remaining: u64,
}

impl Backlog {
    async fn of(delivery: Delivery, deadline: Duration) -> Self {
        let adapter = delivery.backlog_adapter();
        let (queue, _metrics) = delivery.into_queue();
        Self { undelivered: queue.shutdown_for_handover(deadline).await, adapter }
    }

    async fn ship(self, cluster: &MockCluster, until: Instant) -> ShipResult {
        let shipped = transfer::ship(self.undelivered, cluster, &*self.adapter, until).await;
        let DrainResult { lost, on_disk } = shipped.remaining;
        ShipResult { samples: shipped.rows, remaining: lost + on_disk }
    }
}

fn receiver_of(delivery: &Delivery) -> Arc<Receiver<QueuedBatch>> {
    Receiver::new(&delivery.queue(), delivery.backlog_adapter())
}

/// Stops `leaving`, and returns how many samples of its backlog `staying` has accepted.
pub async fn transfer_backlog(leaving: Delivery, staying: &Delivery) -> u64 {
    let cluster = MockCluster::with_nodes(vec![("staying", Node::Accepts(receiver_of(staying)))]);
    Backlog::of(leaving, SECOND).await.ship(&cluster, deadline()).await.samples
}

/// Returns the backlog of an endpoint that accepted these scrapes of `targets` and sent none.
async fn undelivered_backlog(
    directory: &Path,
    targets: &[&Target],
    scrapes: std::ops::Range<i64>,
) -> Backlog {
    let (delivery, _) = start(with_disk(directory, |_| {}), &unavailable_receiver());
    enqueue_scrapes(&delivery, targets, scrapes).await;
    Backlog::of(delivery, SECOND).await
}

async fn enqueue_scrapes(delivery: &Delivery, targets: &[&Target], scrapes: std::ops::Range<i64>) {
    for scrape in scrapes {
        targets.iter().for_each(|target| delivery.consumer().consume(target.batch(scrape)));
        sleep(SECOND / 10).await;
    }
}

/// Asserts that `receiver` got these scrapes of every series, in order.
fn assert_scrapes(receiver: &MockReceiver, series: usize, scrapes: impl IntoIterator<Item = i64>) {
    let expected: Vec<i64> = scrapes.into_iter().map(|scrape| NOW + scrape).collect();
    let by_series = receiver.by_series();
    assert_eq!(by_series.len(), series);
    by_series.iter().for_each(|(series, timestamps)| assert_eq!(timestamps, &expected, "{series}"));
}

/// A mock cluster that assigns each source to one of the remaining nodes by its ID.
#[derive(Default)]
struct MockCluster {
    nodes: BTreeMap<Arc<str>, Node>,
    /// The received frames, by node.
    frames: Mutex<Vec<(Arc<str>, Bytes)>>,
    /// The number of responses to drop.
    responses_to_drop: Mutex<usize>,
    /// How long each frame takes.
    latency: Duration,
    /// The settings that the nodes report.
    labeling: Option<SettingsHash>,
}

enum Node {
    Accepts(Arc<Receiver<QueuedBatch>>),
    Rejects,
}

impl MockCluster {
    fn with_nodes(nodes: Vec<(&str, Node)>) -> Self {
        Self { nodes: nodes.into_iter().map(|(name, node)| (name.into(), node)).collect(), ..Self::default() }
    }
}

impl Peers for MockCluster {
    type Route = ();

    fn nodes(&self) -> Vec<NodeName> {
        self.nodes.keys().cloned().collect()
    }

    fn next_owners(&self, source: u64) -> Vec<NodeName> {
        self.nodes.keys().nth(source as usize % self.nodes.len()).cloned().into_iter().collect()
    }

    async fn connect(&self, _: &str) -> Result<(), SendError> {
        Ok(())
    }

    async fn settings(&self, _: &str, (): &()) -> Result<Option<SettingsHash>, SendError> {
        Ok(self.labeling)
    }

    async fn send(&self, node: &str, (): &(), frame: Bytes) -> Result<Reply, SendError> {
        self.frames.lock().push((node.into(), frame.clone()));
        let Node::Accepts(receiver) = &self.nodes[node] else {
            return Err(SendError::Permanent("unknown endpoint".into()));
        };

        let reply = receiver.clone().receive(frame).await;
        sleep(self.latency).await;
        if std::mem::replace(&mut *self.responses_to_drop.lock(), 0) > 0 {
            return Err(SendError::Temporary("no response".into()));
        }
        reply.map_err(|error| SendError::Permanent(error.to_string()))
    }
}

fn deadline() -> Instant {
    Instant::now() + 10 * SECOND
}

#[tokio::test(start_paused = true)]
async fn successors_deliver_backlog_and_restart_does_not_resend() {
    let (departing_dir, successor_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (one, two) = (Target::new(1, 700), Target::new(2, 300));
    let backlog = undelivered_backlog(departing_dir.path(), &[&one, &two], 0..10).await;
    assert_eq!(backlog.undelivered.drained.on_disk, 10_000);
    let (receiver, other) = (MockReceiver::default(), MockReceiver::default());
    let (a, a_metrics) = start(with_disk(successor_dir.path(), |_| {}), &receiver);
    let (b, b_metrics) = start(config(|_| {}), &other);
    let cluster = MockCluster::with_nodes(vec![
        ("a", Node::Accepts(receiver_of(&a))),
        ("b", Node::Accepts(receiver_of(&b))),
    ]);
    assert_eq!(backlog.ship(&cluster, deadline()).await, ShipResult { samples: 10_000, remaining: 0 });
    assert_eq!(
        (metric(&a_metrics, RECEIVED, ""), metric(&b_metrics, RECEIVED, "")),
        (3_000.0, 7_000.0),
        "each source is assigned to one node"
    );
    a.shutdown(SECOND).await;
    b.shutdown(SECOND).await;
    assert_scrapes(&receiver, 300, 0..10);
    assert_scrapes(&other, 700, 0..10);

    let receiver = MockReceiver::default();
    let (restarted, _) = start(with_disk(departing_dir.path(), |_| {}), &receiver);
    assert_eq!(restarted.shutdown(SECOND).await, DrainResult::default());
    assert!(receiver.by_series().is_empty());
}

#[tokio::test(start_paused = true)]
async fn backlog_without_successor_stays_on_disk() {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::new(1, 700);
    let backlog = undelivered_backlog(directory.path(), &[&target], 0..2).await;
    assert_eq!(
        backlog.ship(&MockCluster::default(), deadline()).await,
        ShipResult { samples: 0, remaining: 1_400 }
    );
    let rejected = undelivered_backlog(directory.path(), &[&target], 2..3).await;
    let cluster = MockCluster::with_nodes(vec![("a", Node::Rejects), ("b", Node::Rejects)]);
    assert_eq!(rejected.ship(&cluster, deadline()).await, ShipResult { samples: 0, remaining: 2_100 });
    assert_eq!(cluster.frames.lock().len(), 2, "each node received one frame");
    let late = undelivered_backlog(directory.path(), &[&target], 3..4).await;
    assert_eq!(late.ship(&cluster, Instant::now()).await, ShipResult { samples: 0, remaining: 2_800 });

    let receiver = MockReceiver::default();
    let (restarted, _) = start(with_disk(directory.path(), |_| {}), &receiver);
    receiver.wait_for_samples(2_800).await;
    assert_scrapes(&receiver, 700, 0..4);
    drop(restarted);
}

#[tokio::test(start_paused = true)]
async fn rejected_backlog_goes_to_another_node() {
    let departing_dir = tempfile::tempdir().unwrap();
    let target = Target::new(0, 700);
    let receiver = MockReceiver::default();
    let (b, _) = start(config(|_| {}), &receiver);
    let cluster = MockCluster::with_nodes(vec![("a", Node::Rejects), ("b", Node::Accepts(receiver_of(&b)))]);
    let backlog = undelivered_backlog(departing_dir.path(), &[&target], 0..3).await;
    assert_eq!(backlog.ship(&cluster, deadline()).await, ShipResult { samples: 2_100, remaining: 0 });
    b.shutdown(SECOND).await;
    assert_scrapes(&receiver, 700, 0..3);
}

#[tokio::test(start_paused = true)]
async fn frame_with_lost_response_is_not_accepted_twice() {
    let departing_dir = tempfile::tempdir().unwrap();
    let target = Target::new(1, 700);
    let receiver = MockReceiver::default();
    let (a, metrics) = start(config(|_| {}), &receiver);
    let cluster = MockCluster {
        responses_to_drop: Mutex::new(1),
        ..MockCluster::with_nodes(vec![("a", Node::Accepts(receiver_of(&a)))])
    };
    let backlog = undelivered_backlog(departing_dir.path(), &[&target], 0..3).await;
    assert_eq!(backlog.ship(&cluster, deadline()).await, ShipResult { samples: 2_100, remaining: 0 });
    assert_eq!((cluster.frames.lock().len(), metric(&metrics, RECEIVED, "")), (2, 2_100.0));
    a.shutdown(SECOND).await;
    assert_scrapes(&receiver, 700, 0..3);
}

#[tokio::test(start_paused = true)]
async fn shipping_waits_for_successor_capacity() {
    let departing_dir = tempfile::tempdir().unwrap();
    let target = Target::new(1, 1000);
    let receiver = unavailable_receiver();
    let backlog = undelivered_backlog(departing_dir.path(), &[&target], 0..3).await;
    let limit_memory = |config: &mut Config| {
        (config.queue.capacity, config.queue.max_shards, config.buffer.memory_bytes) = (1000, 1, 8 * 3000);
        config.queue.max_backoff = SECOND;
    };
    let (full, _) = start(config(limit_memory), &receiver);
    let other = Target::new(2, 1000);
    full.consumer().consume(other.batch(0));
    full.flush();
    let cluster = MockCluster::with_nodes(vec![("a", Node::Accepts(receiver_of(&full)))]);
    let recovery = async {
        sleep(2 * SECOND).await;
        receiver.set_default_response(MockResponse::Status(200));
    };
    let (shipped, ()) = tokio::join!(backlog.ship(&cluster, deadline()), recovery);
    assert_eq!(shipped, ShipResult { samples: 3_000, remaining: 0 });
    assert!(cluster.frames.lock().len() > 1);
}

#[tokio::test(start_paused = true)]
async fn held_data_is_transferred_ahead_of_successors_held_data() {
    let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let target = Target::new(1, 50);
    // The first node has scrapes 0 to 2, hands over and leaves. The second has scraped 3 to 5 by then, and
    // also leaves.
    let (a, _) = start(with_disk(first.path(), |_| {}), &unavailable_receiver());
    enqueue_scrapes(&a, &[&target], 0..3).await;
    let (b, _) = start(with_disk(second.path(), |_| {}), &unavailable_receiver());
    b.consumer().for_each_queue((), |queue| queue.pause(target.source));
    enqueue_scrapes(&b, &[&target], 3..6).await;
    sleep(SECOND).await;
    let to_b = MockCluster::with_nodes(vec![("b", Node::Accepts(receiver_of(&b)))]);
    assert_eq!(
        Backlog::of(a, SECOND).await.ship(&to_b, deadline()).await,
        ShipResult { samples: 150, remaining: 0 }
    );
    let receiver = MockReceiver::default();
    let (c, _) = start(config(|_| {}), &receiver);
    c.consumer().for_each_queue((), |queue| queue.pause(target.source));
    enqueue_scrapes(&c, &[&target], 6..8).await;
    let to_c = MockCluster::with_nodes(vec![("c", Node::Accepts(receiver_of(&c)))]);
    assert_eq!(
        Backlog::of(b, SECOND).await.ship(&to_c, deadline()).await,
        ShipResult { samples: 300, remaining: 0 }
    );
    c.consumer().for_each_queue((), |queue| queue.resume(target.source));
    c.shutdown(SECOND).await;
    assert_scrapes(&receiver, 50, 0..8);
}

#[tokio::test(start_paused = true)]
async fn request_in_flight_at_shutdown_is_not_transferred() {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::new(1, 1000);
    let slow = MockReceiver::default();
    slow.set_default_response(MockResponse::Slow(3 * SECOND / 2));
    let (delivery, _) =
        start(with_disk(directory.path(), |config| config.queue.max_samples_per_send = 1000), &slow);
    (0..4).for_each(|scrape| delivery.consumer().consume(target.batch(scrape)));
    let backlog = Backlog::of(delivery, 2 * SECOND).await;
    let receiver = MockReceiver::default();
    let (a, _) = start(config(|_| {}), &receiver);
    let cluster = MockCluster::with_nodes(vec![("a", Node::Accepts(receiver_of(&a)))]);
    assert_eq!(backlog.ship(&cluster, deadline()).await, ShipResult { samples: 2_000, remaining: 0 });
    a.shutdown(SECOND).await;
    assert_scrapes(&slow, 1000, 0..2);
    assert_scrapes(&receiver, 1000, 2..4);
}

/// Returns the settings of a node that names itself, and drops one metric, by write relabeling.
fn relabeling_node(node: &'static str, dropped: &'static str) -> impl FnOnce(&mut Config) {
    move |config| {
        config.external_labels = [(node, "external")].into_iter().collect();
        config.relabel = Some(Arc::new(move |labels| {
            labels.set("node", node);
            labels.get("__name__") != Some(dropped)
        }));
    }
}

#[tokio::test(start_paused = true)]
async fn series_keep_their_write_relabeling_through_a_restart_and_a_second_transfer() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let target = Target::new(1, 2);
    let config_a = with_disk(directories[0].path(), relabeling_node("a", "metric_0_total"));
    let config_b = with_disk(directories[1].path(), relabeling_node("b", "metric_1_total"));

    let (a, _) = start(config_a, &unavailable_receiver());
    enqueue_scrapes(&a, &[&target], 0..5).await;

    let (b, _) = start(config_b.clone(), &unavailable_receiver());
    transfer_to_other_labeling(a, &b).await;
    b.shutdown(SECOND).await;

    let receiver = MockReceiver::default();
    let (b, _) = start(config_b, &unavailable_receiver());
    let (c, _) = start(config(relabeling_node("c", "metric_1_total")), &receiver);
    transfer_to_other_labeling(b, &c).await;
    c.consumer().consume(target.batch(5));
    c.shutdown(SECOND).await;

    let from_a = "__name__=metric_1_total,a=external,instance=t1,job=test,node=a";
    let from_c = "__name__=metric_0_total,c=external,instance=t1,job=test,node=c";
    let expected = [(from_c.to_owned(), vec![NOW + 5]), (from_a.to_owned(), Vec::from_iter(NOW..NOW + 5))];
    assert_eq!(Vec::from_iter(receiver.by_series()), expected);
}

async fn transfer_to_other_labeling(leaving: Delivery, staying: &Delivery) {
    let mut cluster = MockCluster::with_nodes(vec![("staying", Node::Accepts(receiver_of(staying)))]);
    cluster.labeling = Some(SettingsHash(2));

    let result = Backlog::of(leaving, SECOND).await.ship(&cluster, deadline()).await;
    assert_eq!(result, ShipResult { samples: 10, remaining: 0 });
}

#[tokio::test(start_paused = true)]
async fn series_keep_external_labels_of_departed_endpoint() {
    let departing_dir = tempfile::tempdir().unwrap();
    let target = Target::new(1, 1);
    let receiver = MockReceiver::default();
    let replica = |name: &'static str| {
        move |config: &mut Config| config.external_labels = [("replica", name)].into_iter().collect()
    };
    let (delivery, metrics) = start(with_disk(departing_dir.path(), replica("a")), &unavailable_receiver());
    enqueue_scrapes(&delivery, &[&target], 0..1).await;
    let backlog = Backlog::of(delivery, SECOND).await;
    let (b, _) = start(config(replica("b")), &receiver);
    let cluster = MockCluster::with_nodes(vec![("b", Node::Accepts(receiver_of(&b)))]);
    b.consumer().consume(target.batch(5));
    assert_eq!(backlog.ship(&cluster, deadline()).await.samples, 1);
    b.shutdown(SECOND).await;
    let names: Vec<String> = receiver.by_series().into_keys().collect();
    assert_eq!(
        names.iter().map(|name| name.rsplit(',').next().unwrap()).collect::<Vec<_>>(),
        ["replica=a", "replica=b"]
    );
    assert_eq!(
        metrics.gather().iter().filter(|family| family.name() == SHIPPED).count(),
        0,
        "a stopped endpoint exposes no metrics"
    );
}

#[tokio::test]
async fn malformed_frame_is_rejected_and_counted() {
    let (a, metrics) = start(config(|_| {}), &MockReceiver::default());
    let receiver = receiver_of(&a);
    for garbage in ["", "\u{1}", "a stream\0\0\0\0garbage in place of records"] {
        let reply = receiver.clone().receive(Bytes::from(garbage)).await;
        assert_eq!(reply, Err(ReceiveError::Malformed));
    }
    assert_eq!(metric(&metrics, MALFORMED, ""), 3.0);

    a.shutdown(SECOND).await;
    let empty = Bytes::from_static(&[0; 12]);
    assert_eq!(receiver.receive(empty).await, Err(ReceiveError::Stopped));
}

#[tokio::test(start_paused = true)]
async fn backlog_without_a_disk_is_transferred_from_memory() {
    let (leaving, _) = start(config(|_| {}), &unavailable_receiver());
    enqueue_scrapes(&leaving, &[&Target::new(1, 700)], 0..3).await;
    let receiver = MockReceiver::default();
    let (staying, _) = start(config(|_| {}), &receiver);

    assert_eq!(transfer_backlog(leaving, &staying).await, 2_100);
    staying.shutdown(SECOND).await;
    assert_scrapes(&receiver, 700, 0..3);
}

#[tokio::test(start_paused = true)]
async fn recipient_has_a_backlog_on_disk_when_it_accepts_it() {
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (leaving, _) = start(with_disk(directories[0].path(), |_| {}), &unavailable_receiver());
    enqueue_scrapes(&leaving, &[&Target::new(1, 10)], 0..3).await;
    let (staying, registry) = start(with_disk(directories[1].path(), |_| {}), &unavailable_receiver());

    assert_eq!(transfer_backlog(leaving, &staying).await, 30);

    // The sender has deleted its copy, so only what is on this disk now would survive.
    assert_eq!(metric(&registry, "collector_remote_write_spilled_samples_total", ""), 30.0);
}

/// Transfers a backlog that needs several frames, and returns them.
async fn transfer_several_frames(mut cluster: MockCluster) -> Vec<Bytes> {
    const SERIES: usize = 20_000;
    const SCRAPES: i64 = 60;

    let directory = tempfile::tempdir().unwrap();
    let backlog = undelivered_backlog(directory.path(), &[&Target::new(1, SERIES)], 0..SCRAPES).await;
    let (staying, metrics) = start(config(|_| {}), &unavailable_receiver());
    cluster.nodes.insert("a".into(), Node::Accepts(receiver_of(&staying)));

    let samples = SERIES as u64 * SCRAPES as u64;
    let shipped = backlog.ship(&cluster, Instant::now() + 3600 * SECOND).await;
    assert_eq!(shipped, ShipResult { samples, remaining: 0 });
    assert_eq!(metric(&metrics, RECEIVED, ""), samples as f64);

    let frames = cluster.frames.lock();
    assert!(frames.len() > 2);
    frames.iter().map(|(_, frame)| frame.clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn stream_does_not_repeat_labels_in_each_frame() {
    // The kind of the first record follows the header of the frame and the length of the record.
    let begins_with_labels = |frame: &Bytes| frame[16] == 1;
    let frames = transfer_several_frames(MockCluster::default()).await;

    assert!(begins_with_labels(&frames[0]));
    assert!(!begins_with_labels(frames.last().unwrap()));
}

#[tokio::test(start_paused = true)]
async fn stream_restarts_after_the_receiver_has_freed_its_labels() {
    transfer_several_frames(MockCluster { latency: 11 * SECOND, ..<_>::default() }).await;
}

#[tokio::test(start_paused = true)]
async fn samples_that_are_held_in_an_outage_are_a_backlog_at_once() {
    let (delivery, _) = start(config(|config| config.is_clustered = true), &unavailable_receiver());
    let queue = delivery.queue();
    queue.pause(1);
    queue.resume(1);
    delivery.consumer().consume(Target::new(1, 10).batch(0));

    // The node has sent no request, so only its peers show that the receiver is down.
    for (is_outage, sources) in [(false, vec![]), (true, vec![1])] {
        let decision = remote_write::Decision { is_outage, ..Default::default() };
        queue.end_round(&queue.begin_round(), &decision);

        assert_eq!(queue.is_behind(), is_outage);
        assert_eq!(queue.backlog_sources(), Some(sources));
    }
}

#[tokio::test(start_paused = true)]
async fn target_is_released_and_counted_when_the_wait_for_another_node_times_out() {
    let receiver = MockReceiver::default();
    let (delivery, registry) = start(config(|_| {}), &receiver);
    let expired = || metric(&registry, "collector_remote_write_holds_expired_total", "");

    let target = Target::new(1, 50);
    delivery.consumer().for_each_queue((), |queue| queue.pause(target.source));
    enqueue_scrapes(&delivery, &[&target], 0..3).await;
    sleep(10 * SECOND).await;
    assert_eq!((receiver.samples().len(), expired()), (0, 0.0));

    receiver.wait_for_samples(150).await;
    assert_scrapes(&receiver, 50, 0..3);
    assert_eq!(expired(), 1.0);
}

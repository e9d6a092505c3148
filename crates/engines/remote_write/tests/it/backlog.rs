//! Tests that other endpoints deliver the backlog of an endpoint that stops during an outage, once and in
//! order.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::receiver::{Answer, NOW, Receiver, Target, config, metric, start, with_disk};
use bytes::Bytes;
use model::flow::Downstream as _;
use parking_lot::Mutex;
use remote_write::{
    Backlog, BacklogReceiver, Config, Delivery, NotTaken, Shipped, Successors, TakeError, Taken,
};
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);
const SHIPPED: &str = "collector_remote_write_backlog_shipped_samples_total";
const TAKEN: &str = "collector_remote_write_backlog_taken_samples_total";
const MALFORMED: &str = "collector_remote_write_backlog_malformed_total";

fn down() -> Receiver {
    let receiver = Receiver::default();
    receiver.otherwise(Answer::Status(503));
    receiver
}

/// Returns the backlog of an endpoint that accepted these scrapes of `targets` and sent none.
async fn left_behind(directory: &Path, targets: &[&Target], scrapes: std::ops::Range<i64>) -> Backlog {
    let (delivery, _) = start(with_disk(directory, |_| {}), &down());
    take(&delivery, targets, scrapes).await;
    delivery.shutdown_for_others(SECOND).await
}

async fn take(delivery: &Delivery, targets: &[&Target], scrapes: std::ops::Range<i64>) {
    for scrape in scrapes {
        targets.iter().for_each(|target| delivery.consumer().consume(target.batch(scrape)));
        sleep(SECOND / 10).await;
    }
}

/// Asserts that `receiver` got these scrapes of every series, in order.
fn assert_scrapes(receiver: &Receiver, series: usize, scrapes: impl IntoIterator<Item = i64>) {
    let expected: Vec<i64> = scrapes.into_iter().map(|scrape| NOW + scrape).collect();
    let by_series = receiver.by_series();
    assert_eq!(by_series.len(), series);
    by_series.iter().for_each(|(series, timestamps)| assert_eq!(timestamps, &expected, "{series}"));
}

/// A mock cluster that assigns each source to one of the remaining nodes by its ID.
#[derive(Default)]
struct FakeCluster {
    nodes: BTreeMap<Arc<str>, Node>,
    /// The received frames, by node.
    frames: Mutex<Vec<(Arc<str>, Bytes)>>,
    /// The number of responses to drop.
    lost_answers: Mutex<usize>,
}

enum Node {
    Takes(BacklogReceiver),
    Refuses,
}

impl FakeCluster {
    fn of(nodes: Vec<(&str, Node)>) -> Self {
        Self { nodes: nodes.into_iter().map(|(name, node)| (name.into(), node)).collect(), ..Self::default() }
    }
}

impl Successors for FakeCluster {
    fn of(&self, source: u64, failed: &BTreeSet<Arc<str>>) -> Option<Arc<str>> {
        let left: Vec<_> = self.nodes.keys().filter(|node| !failed.contains(*node)).collect();
        left.get(source as usize % left.len().max(1)).map(|node| Arc::clone(node))
    }

    async fn ship(&self, node: &str, frame: Bytes) -> Result<(), NotTaken> {
        self.frames.lock().push((node.into(), frame.clone()));
        let Node::Takes(backlog_receiver) = &self.nodes[node] else {
            return Err(NotTaken::Refused("unknown endpoint".into()));
        };
        let taken = backlog_receiver.take(frame).await;
        if std::mem::replace(&mut *self.lost_answers.lock(), 0) > 0 {
            return Err(NotTaken::Later("no response".into()));
        }
        match taken {
            Ok(Taken::All) => Ok(()),
            Ok(Taken::Later) => Err(NotTaken::Later("full".into())),
            Err(error) => Err(NotTaken::Refused(error.to_string())),
        }
    }
}

fn soon() -> Instant {
    Instant::now() + 10 * SECOND
}

#[tokio::test(start_paused = true)]
async fn successors_deliver_backlog_and_restart_does_not_resend() {
    let (leaving, staying) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (one, two) = (Target::new(1, 700), Target::new(2, 300));
    let backlog = left_behind(leaving.path(), &[&one, &two], 0..10).await;
    assert_eq!(backlog.drained().on_disk, 10_000);
    let (receiver, other) = (Receiver::default(), Receiver::default());
    let (a, a_metrics) = start(with_disk(staying.path(), |_| {}), &receiver);
    let (b, b_metrics) = start(config(|_| {}), &other);
    let cluster = FakeCluster::of(vec![
        ("a", Node::Takes(a.backlog_receiver())),
        ("b", Node::Takes(b.backlog_receiver())),
    ]);
    assert_eq!(backlog.ship(&cluster, soon()).await, Shipped { samples: 10_000, left: 0 });
    assert_eq!(
        (metric(&a_metrics, TAKEN, ""), metric(&b_metrics, TAKEN, "")),
        (3_000.0, 7_000.0),
        "each source has its node"
    );
    a.shutdown(SECOND).await;
    b.shutdown(SECOND).await;
    assert_scrapes(&receiver, 300, 0..10);
    assert_scrapes(&other, 700, 0..10);

    let receiver = Receiver::default();
    let (again, _) = start(with_disk(leaving.path(), |_| {}), &receiver);
    assert_eq!(again.shutdown(SECOND).await, remote_write::Drained::default());
    assert!(receiver.by_series().is_empty());
}

#[tokio::test(start_paused = true)]
async fn backlog_without_successor_stays_on_disk() {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::new(1, 700);
    let nobody = left_behind(directory.path(), &[&target], 0..2).await;
    assert_eq!(nobody.ship(&FakeCluster::default(), soon()).await, Shipped { samples: 0, left: 1_400 });
    let refused = left_behind(directory.path(), &[&target], 2..3).await;
    let cluster = FakeCluster::of(vec![("a", Node::Refuses), ("b", Node::Refuses)]);
    assert_eq!(refused.ship(&cluster, soon()).await, Shipped { samples: 0, left: 2_100 });
    assert_eq!(cluster.frames.lock().len(), 2, "each node received one frame");
    let late = left_behind(directory.path(), &[&target], 3..4).await;
    assert_eq!(late.ship(&cluster, Instant::now()).await, Shipped { samples: 0, left: 2_800 });

    let receiver = Receiver::default();
    let (again, _) = start(with_disk(directory.path(), |_| {}), &receiver);
    receiver.taken(2_800).await;
    assert_scrapes(&receiver, 700, 0..4);
    drop(again);
}

#[tokio::test(start_paused = true)]
async fn rejected_backlog_goes_to_another_node() {
    let leaving = tempfile::tempdir().unwrap();
    let target = Target::new(0, 700);
    let receiver = Receiver::default();
    let (b, _) = start(config(|_| {}), &receiver);
    let cluster = FakeCluster::of(vec![("a", Node::Refuses), ("b", Node::Takes(b.backlog_receiver()))]);
    let backlog = left_behind(leaving.path(), &[&target], 0..3).await;
    assert_eq!(backlog.ship(&cluster, soon()).await, Shipped { samples: 2_100, left: 0 });
    b.shutdown(SECOND).await;
    assert_scrapes(&receiver, 700, 0..3);
}

#[tokio::test(start_paused = true)]
async fn frame_with_lost_response_is_not_accepted_twice() {
    let leaving = tempfile::tempdir().unwrap();
    let target = Target::new(1, 700);
    let receiver = Receiver::default();
    let (a, metrics) = start(config(|_| {}), &receiver);
    let cluster = FakeCluster {
        lost_answers: Mutex::new(1),
        ..FakeCluster::of(vec![("a", Node::Takes(a.backlog_receiver()))])
    };
    let backlog = left_behind(leaving.path(), &[&target], 0..3).await;
    assert_eq!(backlog.ship(&cluster, soon()).await, Shipped { samples: 2_100, left: 0 });
    assert_eq!((cluster.frames.lock().len(), metric(&metrics, TAKEN, "")), (2, 2_100.0));
    a.shutdown(SECOND).await;
    assert_scrapes(&receiver, 700, 0..3);
}

#[tokio::test(start_paused = true)]
async fn shipping_waits_for_successor_capacity() {
    let leaving = tempfile::tempdir().unwrap();
    let target = Target::new(1, 1000);
    let receiver = down();
    let backlog = left_behind(leaving.path(), &[&target], 0..3).await;
    let memory = |config: &mut Config| {
        (config.queue.capacity, config.queue.max_shards, config.buffer.memory_bytes) = (1000, 1, 8 * 3000);
        config.queue.max_backoff = SECOND;
    };
    let (full, _) = start(config(memory), &receiver);
    let other = Target::new(2, 1000);
    full.consumer().consume(other.batch(0));
    full.flush();
    let cluster = FakeCluster::of(vec![("a", Node::Takes(full.backlog_receiver()))]);
    let healing = async {
        sleep(2 * SECOND).await;
        receiver.otherwise(Answer::Status(200));
    };
    let (shipped, ()) = tokio::join!(backlog.ship(&cluster, soon()), healing);
    assert_eq!(shipped, Shipped { samples: 3_000, left: 0 });
    assert!(cluster.frames.lock().len() > 1);
}

#[tokio::test(start_paused = true)]
async fn held_data_is_transferred_ahead_of_successors_held_data() {
    let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let target = Target::new(1, 50);
    // The first node has scrapes 0 to 2, hands over and leaves. The second has scraped 3 to 5 by then, and
    // also leaves.
    let (a, _) = start(with_disk(first.path(), |_| {}), &down());
    take(&a, &[&target], 0..3).await;
    let (b, _) = start(with_disk(second.path(), |_| {}), &down());
    b.consumer().each((), |queue| queue.pause(target.source));
    take(&b, &[&target], 3..6).await;
    sleep(SECOND).await;
    let to_b = FakeCluster::of(vec![("b", Node::Takes(b.backlog_receiver()))]);
    assert_eq!(
        a.shutdown_for_others(SECOND).await.ship(&to_b, soon()).await,
        Shipped { samples: 150, left: 0 }
    );
    let receiver = Receiver::default();
    let (c, _) = start(config(|_| {}), &receiver);
    c.consumer().each((), |queue| queue.pause(target.source));
    take(&c, &[&target], 6..8).await;
    let to_c = FakeCluster::of(vec![("c", Node::Takes(c.backlog_receiver()))]);
    assert_eq!(
        b.shutdown_for_others(SECOND).await.ship(&to_c, soon()).await,
        Shipped { samples: 300, left: 0 }
    );
    c.consumer().each((), |queue| queue.resume(target.source));
    c.shutdown(SECOND).await;
    assert_scrapes(&receiver, 50, 0..8);
}

#[tokio::test(start_paused = true)]
async fn request_in_flight_at_shutdown_is_not_transferred() {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::new(1, 1000);
    let slow = Receiver::default();
    slow.otherwise(Answer::Slow(3 * SECOND / 2));
    let (delivery, _) =
        start(with_disk(directory.path(), |config| config.queue.max_samples_per_send = 1000), &slow);
    (0..4).for_each(|scrape| delivery.consumer().consume(target.batch(scrape)));
    let backlog = delivery.shutdown_for_others(2 * SECOND).await;
    let receiver = Receiver::default();
    let (a, _) = start(config(|_| {}), &receiver);
    let cluster = FakeCluster::of(vec![("a", Node::Takes(a.backlog_receiver()))]);
    assert_eq!(backlog.ship(&cluster, soon()).await, Shipped { samples: 2_000, left: 0 });
    a.shutdown(SECOND).await;
    assert_scrapes(&slow, 1000, 0..2);
    assert_scrapes(&receiver, 1000, 2..4);
}

#[tokio::test(start_paused = true)]
async fn series_keep_external_labels_of_departed_endpoint() {
    let leaving = tempfile::tempdir().unwrap();
    let target = Target::new(1, 1);
    let receiver = Receiver::default();
    let replica = |name: &'static str| {
        move |config: &mut Config| config.external_labels = [("replica", name)].into_iter().collect()
    };
    let (delivery, metrics) = start(with_disk(leaving.path(), replica("a")), &down());
    take(&delivery, &[&target], 0..1).await;
    let backlog = delivery.shutdown_for_others(SECOND).await;
    let (b, _) = start(config(replica("b")), &receiver);
    let cluster = FakeCluster::of(vec![("b", Node::Takes(b.backlog_receiver()))]);
    b.consumer().consume(target.batch(5));
    assert_eq!(backlog.ship(&cluster, soon()).await.samples, 1);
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
    let (a, metrics) = start(config(|_| {}), &Receiver::default());
    for garbage in ["", "\u{1}", "garbage that is as long as the head of a frame and longer"] {
        assert_eq!(a.backlog_receiver().take(Bytes::from(garbage)).await, Err(TakeError::Malformed));
    }
    assert_eq!(metric(&metrics, MALFORMED, ""), 3.0);
    let backlog_receiver = a.backlog_receiver();
    a.shutdown(SECOND).await;
    let empty = Bytes::from_static(&[1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
    assert_eq!(backlog_receiver.take(empty).await, Err(TakeError::Closed));
}

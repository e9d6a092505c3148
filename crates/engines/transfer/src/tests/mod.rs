//! Which payloads other nodes get, and in which order, with mock peers in virtual time.

mod lost_responses;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use delivery::{
    Codec, DrainResult, Log, Losses, OrderRequirement, Payload, RecordHeader, Records, Undelivered,
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::*;

/// A data point that the receiver rejects after a later one. Eight of them fill a window.
#[derive(Clone)]
struct Point(i64);

impl Payload for Point {
    const ROW_NAME: &'static str = "points";
    type Counts = usize;
    type Codec = PointCodec;

    fn source(&self) -> u64 {
        0
    }

    fn order(&self) -> OrderRequirement {
        OrderRequirement::ByRow
    }

    fn rows(&self) -> usize {
        1
    }

    fn time(&self) -> i64 {
        self.0
    }

    fn bytes(&self) -> usize {
        1 << 20
    }

    fn counts(&self) -> usize {
        1
    }
}

#[derive(Default)]
struct PointCodec;

impl Codec for PointCodec {
    type Payload = Point;

    fn write(&mut self, record: u64, point: &Point, out: &mut Records) {
        out.put(|bytes| bytes.extend([record as u8, point.0 as u8]));
    }

    fn read(&mut self, content: &[u8]) -> Result<Option<RecordHeader>, MalformedRecord> {
        Ok(Some(RecordHeader { record: content[0].into(), source: 0, time: content[1].into(), rows: 1 }))
    }

    fn decode(&self, content: &[u8]) -> Result<Point, MalformedRecord> {
        Ok(Point(content[1].into()))
    }
}

/// Nodes that record what they accept.
struct MockPeers {
    /// Returns the members, given the number of points that were accepted so far.
    nodes: fn(usize) -> Vec<NodeName>,
    accepted: Mutex<Vec<(String, i64)>>,
    /// Returns how long the response to a frame takes, given the same number.
    response_time: Box<dyn Fn(usize) -> Duration + Sync>,
}

impl Peers for MockPeers {
    type Route = ();

    fn nodes(&self) -> Vec<NodeName> {
        (self.nodes)(self.accepted.lock().len())
    }

    fn next_owners(&self, _: u64) -> Vec<NodeName> {
        Vec::new()
    }

    async fn connect(&self, _: &str) -> Result<(), SendError> {
        Ok(())
    }

    async fn send(&self, node: &str, (): &(), frame: Bytes) -> Result<Reply, SendError> {
        let (_, records) = frame::split(&frame).unwrap();
        let points = frame::decode(records, &mut PointCodec).unwrap();

        self.accepted.lock().extend(points.iter().map(|point| (node.to_owned(), point.0)));

        let response_time = (self.response_time)(self.accepted.lock().len());
        sleep(response_time).await;
        Ok(Reply::Accepted)
    }
}

/// Returns a stopped queue with these points.
fn undelivered(directory: &Path, on_disk: &[i64], in_memory: &[i64]) -> Undelivered<Point> {
    let mut log = Log::<Point>::open(directory, 1 << 20).unwrap();
    for &time in on_disk {
        log.append(&[(&Point(time), false)], &mut Losses::default()).unwrap();
    }

    let drained = DrainResult { lost: in_memory.len() as u64, on_disk: on_disk.len() as u64 };
    let unwritten = in_memory.iter().copied().map(Point).collect();
    Undelivered { drained, logs: vec![log], unwritten }
}

/// Transfers a queue completely, and returns each point with its recipient, in the order of arrival.
async fn transfer(
    on_disk: &[i64],
    in_memory: &[i64],
    nodes: fn(usize) -> Vec<NodeName>,
) -> Vec<(String, i64)> {
    let directory = tempfile::tempdir().unwrap();
    let undelivered = undelivered(directory.path(), on_disk, in_memory);
    let drained = undelivered.drained;

    let peers = MockPeers { nodes, accepted: Mutex::default(), response_time: Box::new(|_| Duration::ZERO) };
    let shipped = ship(undelivered, &peers, &Unchanged, Instant::now() + Duration::from_secs(60)).await;
    assert_eq!(shipped, Shipped { rows: drained.lost + drained.on_disk, remaining: DrainResult::default() });
    peers.accepted.into_inner()
}

#[tokio::test(start_paused = true)]
async fn points_in_memory_and_on_disk_arrive_in_order() {
    // The disk has evicted the oldest points, and has failed to store the newest.
    let accepted = transfer(&Vec::from_iter(2..30), &[0, 1, 30, 31], |_| vec!["a".into()]).await;

    let times: Vec<i64> = accepted.into_iter().map(|(_, time)| time).collect();
    assert_eq!(times, Vec::from_iter(0..32));
}

#[tokio::test(start_paused = true)]
async fn points_stay_with_their_recipient_while_nodes_join() {
    let growing = |accepted: usize| (0..=accepted).map(|number| format!("node-{number}").into()).collect();
    let accepted = transfer(&Vec::from_iter(0..100), &[], growing).await;

    assert_eq!(accepted, Vec::from_iter((0..100).map(|time| ("node-0".to_owned(), time))));
}

#[tokio::test(start_paused = true)]
async fn points_continue_on_one_other_node_when_their_recipient_leaves() {
    // The first recipient restarts, and is back before the transfer ends.
    let restarting = |accepted: usize| match accepted {
        0..8 => vec!["a".into()],
        8..16 => vec!["b".into()],
        _ => vec!["a".into(), "b".into(), "c".into(), "d".into()],
    };
    let accepted = transfer(&Vec::from_iter(0..32), &[], restarting).await;

    let expected = (0..32).map(|time| (if time < 8 { "a" } else { "b" }.to_owned(), time));
    assert_eq!(accepted, Vec::from_iter(expected));
}

#[tokio::test(start_paused = true)]
async fn no_point_is_on_both_nodes_when_a_slow_link_runs_out_of_time() {
    let points = Vec::from_iter(0..250);
    let grace_period = Duration::from_secs(20);

    for round_trip in [300, 700, 1500, 3000].map(Duration::from_millis) {
        let directory = tempfile::tempdir().unwrap();
        let undelivered = undelivered(directory.path(), &points, &[]);

        // Every third response takes twice as long.
        let response_time = move |accepted| if accepted % 3 == 0 { 2 * round_trip } else { round_trip };
        let peers = MockPeers {
            nodes: |_| vec!["a".into()],
            accepted: Mutex::default(),
            response_time: Box::new(response_time),
        };

        let started = Instant::now();
        let shipped = ship(undelivered, &peers, &Unchanged, started + grace_period).await;
        assert!(started.elapsed() + 4 * round_trip + Duration::from_secs(2) >= grace_period, "stopped early");

        let mut log = Log::<Point>::open(directory.path(), 1 << 20).unwrap();
        log.recover(&mut Losses::default()).unwrap();
        let kept: Vec<i64> = log.read_remaining(usize::MAX).iter().map(|(_, point)| point.0).collect();
        let accepted: Vec<i64> = peers.accepted.lock().iter().map(|(_, time)| *time).collect();

        assert!(!kept.is_empty() && shipped.rows == accepted.len() as u64, "at {round_trip:?}");
        assert_eq!([accepted, kept].concat(), points, "at {round_trip:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn one_late_response_does_not_end_the_transfer() {
    let points = Vec::from_iter(0..250);
    let directory = tempfile::tempdir().unwrap();
    let undelivered = undelivered(directory.path(), &points, &[]);

    let is_stalled = AtomicBool::new(true);
    let response_time =
        move |_| if is_stalled.swap(false, Relaxed) { Duration::from_secs(6) } else { Duration::ZERO };
    let peers = MockPeers {
        nodes: |_| vec!["a".into()],
        accepted: Mutex::default(),
        response_time: Box::new(response_time),
    };

    // This is what the default grace period leaves for a transfer.
    let until = Instant::now() + Duration::from_secs(17);
    let shipped = ship(undelivered, &peers, &Unchanged, until).await;

    assert_eq!(shipped, Shipped { rows: 250, remaining: DrainResult::default() });
}

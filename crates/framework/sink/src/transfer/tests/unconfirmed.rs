//! Frames whose responses are lost, during a transfer and at its end, in virtual time.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use component::{Services, Setup};
use delivery::{
    BufferConfig, BuiltRequest, Config, DiskConfig, DrainResult, Log, Losses, OpenedDelivery, Outcome,
    Payload as _, Protocol, QueueConfig, Response, Undelivered, WhenFull,
};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};
use transfer::{NodeName, Peers, Reply, SendError, Unchanged};

use super::{Node, Row};

const ROWS: u64 = 12;
/// The rows that fill a frame.
const FRAME_ROWS: usize = 4;
const SECOND: Duration = Duration::from_secs(1);
/// The size of the header of a frame. A query has one more byte.
const HEADER_BYTES: usize = 12;

/// What the network does with the requests to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    None,
    /// Only queries are small enough to get their response in time.
    LosesResponsesToFrames,
    LosesResponses,
    /// The frames stay in the network, and queries overtake them.
    DelaysFrames,
    LosesRequests,
}

struct Peer {
    name: &'static str,
    node: Node,
    fault: Mutex<Fault>,
    delayed: Mutex<Vec<Bytes>>,
}

#[derive(Clone)]
struct FaultyPeers(Arc<[Peer]>);

impl FaultyPeers {
    /// The first node is the preferred recipient.
    fn new(faults: &[Fault]) -> Self {
        let peer = |(name, fault): (&'static str, &Fault)| Peer {
            name,
            node: Node::new(100),
            fault: Mutex::new(*fault),
            delayed: Mutex::default(),
        };
        Self(["a", "b"].into_iter().zip(faults).map(peer).collect())
    }

    fn rows(&self) -> Vec<usize> {
        self.0.iter().map(|peer| peer.node.rows()).collect()
    }

    /// Writes a log to `directory` and transfers it. Returns the rows that count as transferred.
    async fn transfer(&self, directory: &Path, duration: Duration) -> u64 {
        let mut log = Log::<Row>::open(directory, 1 << 20).unwrap();
        for row in (0..ROWS).map(Row) {
            log.append(&[(&row, false)], &mut Losses::default()).unwrap();
        }

        let drained = DrainResult { lost: 0, on_disk: ROWS };
        let undelivered = Undelivered { drained, logs: vec![log], unwritten: Vec::new() };
        transfer::ship(undelivered, self, &Unchanged, Instant::now() + duration).await.rows
    }
}

impl Peers for FaultyPeers {
    type Route = usize;

    fn nodes(&self) -> Vec<NodeName> {
        self.0.iter().map(|peer| peer.name.into()).collect()
    }

    fn next_owners(&self, _: u64) -> Vec<NodeName> {
        self.nodes()
    }

    async fn connect(&self, name: &str) -> Result<usize, SendError> {
        Ok(self.0.iter().position(|peer| peer.name == name).unwrap())
    }

    async fn send(&self, _: &str, index: &usize, frame: Bytes) -> Result<Reply, SendError> {
        let peer = &self.0[*index];
        let receive = || peer.node.receiver.clone().receive(frame.clone());
        let is_query = frame.len() == HEADER_BYTES + 1;

        let fault = *peer.fault.lock();
        match fault {
            Fault::None => return Ok(receive().await.unwrap()),
            Fault::LosesResponsesToFrames | Fault::DelaysFrames if is_query => {
                return Ok(receive().await.unwrap());
            }
            Fault::LosesResponsesToFrames | Fault::LosesResponses => assert!(receive().await.is_ok()),
            Fault::DelaysFrames => peer.delayed.lock().push(frame.clone()),
            Fault::LosesRequests => {}
        }

        sleep(5 * SECOND).await;
        Err(SendError::Temporary("no response".to_owned()))
    }
}

/// A receiver that records the rows that it gets.
#[derive(Default)]
struct Recorder(Mutex<Vec<u64>>);

impl Protocol for Recorder {
    type Payload = Row;
    type Request = u64;
    type Shard = ();

    fn build(
        &self,
        rows: &mut dyn Iterator<Item = (Row, usize)>,
        _: usize,
        (): &mut (),
    ) -> BuiltRequest<u64> {
        let (Row(request), _) = rows.next().unwrap();
        BuiltRequest { request, rows: 1, kept_rows: 1, is_empty: false, bytes: 1 }
    }

    fn slice(&self, row: &Row, _: Range<usize>) -> Row {
        row.clone()
    }

    async fn send(&self, row: &u64, _: u32) -> Response {
        self.0.lock().push(*row);
        Response::new(Outcome::Accepted, 204, String::new())
    }

    async fn send_empty(&self, _: &Row) -> Response {
        unreachable!("nothing is rejected")
    }

    fn count_retry(&self, _: &u64) {}

    fn count_drop(&self, _: &u64, _: &Response) {}
}

/// Starts the queue in `directory`. Returns the rows that it delivers.
async fn restart(directory: &Path) -> Vec<u64> {
    let disk =
        DiskConfig { directory: directory.to_owned(), max_bytes: None, fsync: delivery::SyncPolicy::Never };
    let config = Config {
        name: "test".into(),
        url: "http://127.0.0.1/".into(),
        queue: QueueConfig { max_shards: 1, max_samples_per_send: 1, ..QueueConfig::default() },
        buffer: BufferConfig { disk: Some(disk), ..BufferConfig::default() },
        when_full: WhenFull::Reject,
    };
    let setup = Setup::detached("test", Path::new("/nowhere"), Services::default());
    let counters = crate::queue_counters(setup.metrics(), Row::ROW_NAME).unwrap();
    let opened = OpenedDelivery::new(&config, |_| counters).unwrap();

    let recorder = Arc::new(Recorder::default());
    let delivery = opened.start(recorder.clone(), &Handle::current());

    sleep(30 * SECOND).await;
    assert_eq!(delivery.shutdown(SECOND).await, DrainResult::default());

    std::mem::take(&mut *recorder.0.lock())
}

#[tokio::test(start_paused = true)]
async fn frame_without_a_response_goes_to_no_second_node() {
    let directory = tempfile::tempdir().unwrap();
    let peers = FaultyPeers::new(&[Fault::LosesResponsesToFrames, Fault::None]);

    assert_eq!(peers.transfer(directory.path(), 60 * SECOND).await, ROWS);
    assert_eq!(peers.rows(), [FRAME_ROWS, ROWS as usize - FRAME_ROWS]);
}

#[tokio::test(start_paused = true)]
async fn frame_without_a_response_is_not_repeated_in_a_new_stream() {
    let directory = tempfile::tempdir().unwrap();
    let peers = FaultyPeers::new(&[Fault::LosesResponsesToFrames]);

    assert_eq!(peers.transfer(directory.path(), 60 * SECOND).await, ROWS);
    assert_eq!(peers.rows(), [ROWS as usize]);
}

#[tokio::test(start_paused = true)]
async fn frame_that_arrives_after_its_query_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let peers = FaultyPeers::new(&[Fault::DelaysFrames, Fault::None]);
    assert_eq!(peers.transfer(directory.path(), 60 * SECOND).await, ROWS);

    let frame = peers.0[0].delayed.lock()[0].clone();
    assert_eq!(peers.0[0].node.receiver.clone().receive(frame).await, Ok(Reply::Restart));
    assert_eq!(peers.rows(), [0, ROWS as usize]);
}

#[tokio::test(start_paused = true)]
async fn frame_of_a_node_that_never_replies_goes_to_another() {
    let directory = tempfile::tempdir().unwrap();
    let peers = FaultyPeers::new(&[Fault::LosesRequests, Fault::None]);

    assert_eq!(peers.transfer(directory.path(), 60 * SECOND).await, ROWS);
    assert_eq!(peers.rows(), [0, ROWS as usize]);
}

#[tokio::test(start_paused = true)]
async fn restart_delivers_all_rows_that_got_no_reply() {
    // The short transfer ends during the first attempts, and the long one during the queries.
    for duration in [8 * SECOND, 60 * SECOND] {
        for (fault, on_peer) in [(Fault::LosesResponses, FRAME_ROWS), (Fault::LosesRequests, 0)] {
            let directory = tempfile::tempdir().unwrap();
            let peers = FaultyPeers::new(&[fault]);
            assert_eq!(peers.transfer(directory.path(), duration).await, 0);

            let delivered = restart(directory.path()).await;

            assert_eq!(peers.rows(), [on_peer], "{fault:?} for {duration:?}");
            assert_eq!(delivered, Vec::from_iter(0..ROWS), "{fault:?} for {duration:?}");
        }
    }
}

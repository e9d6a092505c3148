//! Transfers between a log on disk and queues that do not send, with mock peers in virtual time.

mod impairment;
mod unconfirmed;

use std::collections::BTreeMap;
use std::path::Path;

use bytes::BufMut as _;
use delivery::{
    BufferConfig, Codec, Config, Log, Losses, MalformedRecord, OpenedDelivery, QueueConfig, RecordHeader,
    Records, Undelivered, WhenFull, rows_on_disk,
};
use transfer::{NodeName, Peers, SendError, Shipped, Unchanged};

use super::*;

/// One row of one MiB, so that a few of them need several frames.
#[derive(Clone, Debug, PartialEq)]
struct Row(u64);

#[derive(Default)]
struct RowCodec;

impl Payload for Row {
    const ROW_NAME: &'static str = "rows";
    type Counts = usize;
    type Codec = RowCodec;

    fn source(&self) -> u64 {
        0
    }

    fn rows(&self) -> usize {
        1
    }

    fn time(&self) -> i64 {
        0
    }

    fn bytes(&self) -> usize {
        1 << 20
    }

    fn counts(&self) -> usize {
        1
    }
}

fn number(content: &[u8], at: usize) -> Result<u64, MalformedRecord> {
    let bytes = content.get(at..).and_then(<[u8]>::first_chunk).ok_or(MalformedRecord)?;
    Ok(u64::from_le_bytes(*bytes))
}

impl Codec for RowCodec {
    type Payload = Row;

    fn write(&mut self, record: u64, row: &Row, out: &mut Records) {
        out.put(|bytes| [record, row.0].into_iter().for_each(|number| bytes.put_u64_le(number)));
    }

    fn read(&mut self, content: &[u8]) -> Result<Option<RecordHeader>, MalformedRecord> {
        Ok(Some(RecordHeader { record: number(content, 0)?, source: 0, time: 0, rows: 1 }))
    }

    fn decode(&self, content: &[u8]) -> Result<Row, MalformedRecord> {
        number(content, 8).map(Row)
    }
}

/// A node whose queue holds `capacity` rows.
struct Node {
    queue: OpenedDelivery<Row>,
    receiver: Arc<Receiver<Row>>,
}

impl Node {
    fn new(capacity: usize) -> Self {
        let config = Config {
            name: "test".into(),
            url: "http://127.0.0.1/".into(),
            queue: QueueConfig { capacity: 1, ..QueueConfig::default() },
            buffer: BufferConfig { memory_bytes: capacity << 20, disk: None },
            when_full: WhenFull::Reject,
        };
        let setup = Setup::detached("test", Path::new("/nowhere"), component::Services::default());
        let counters = crate::queue_counters(setup.metrics(), Row::ROW_NAME).unwrap();
        let queue = OpenedDelivery::new(&config, |_| counters).unwrap();
        Self { receiver: Receiver::new(queue.endpoint(), Arc::new(Unchanged)), queue }
    }

    fn rows(&self) -> usize {
        self.queue.endpoint().status().pending_samples
    }
}

/// `None` is a node without the endpoint. The first response to each frame is lost.
struct MockPeers {
    nodes: BTreeMap<&'static str, Option<Node>>,
    seen_frames: Mutex<Vec<Bytes>>,
    /// A node that restarts when it is first contacted, and when it is back.
    restart: Option<(&'static str, OnceLock<Instant>)>,
}

impl MockPeers {
    fn new<const N: usize>(nodes: [(&'static str, Option<Node>); N]) -> Self {
        Self { nodes: nodes.into(), seen_frames: Mutex::default(), restart: None }
    }

    fn rows(&self) -> usize {
        self.nodes.values().flatten().map(Node::rows).sum()
    }

    /// Transfers a log with 12 rows. Returns the transferred rows and those that a restart would send.
    async fn transfer(&self) -> (u64, u64) {
        let directory = tempfile::tempdir().unwrap();
        let mut log = Log::<Row>::open(directory.path(), 1 << 20).unwrap();
        for row in (0..12).map(Row) {
            log.append(&[(&row, false)], &mut Losses::default()).unwrap();
        }

        let drained = DrainResult { lost: 0, on_disk: 12 };
        let undelivered = Undelivered { drained, logs: vec![log], unwritten: Vec::new() };
        let Shipped { rows, remaining } =
            transfer::ship(undelivered, self, &Unchanged, Instant::now() + EXIT_DEADLINE).await;

        assert_eq!(remaining.on_disk, rows_on_disk::<Row>(directory.path()).unwrap());
        (rows, remaining.on_disk)
    }
}

impl Peers for MockPeers {
    type Route = Arc<Receiver<Row>>;

    fn nodes(&self) -> Vec<NodeName> {
        let restart = self.restart.as_ref().filter(|(_, back_at)| back_at.get() > Some(&Instant::now()));
        let running = self.nodes.keys().filter(|name| restart.is_none_or(|(node, _)| node != *name));
        running.map(|name| (*name).into()).collect()
    }

    fn expects_return(&self) -> bool {
        self.nodes().len() < self.nodes.len()
    }

    fn next_owners(&self, _: u64) -> Vec<NodeName> {
        Vec::new()
    }

    async fn connect(&self, name: &str) -> Result<Self::Route, SendError> {
        if let Some((_, back_at)) = self.restart.as_ref().filter(|(node, _)| *node == name)
            && back_at.set(Instant::now() + Duration::from_secs(1)).is_ok()
        {
            return Err(SendError::Permanent("the endpoint has stopped".to_owned()));
        }

        let node = self.nodes[name].as_ref().ok_or(SendError::Permanent("no such endpoint".to_owned()))?;
        Ok(node.receiver.clone())
    }

    async fn send(&self, _: &str, receiver: &Self::Route, frame: Bytes) -> Result<Reply, SendError> {
        let reply = receiver.clone().receive(frame.clone()).await.unwrap();

        let mut seen_frames = self.seen_frames.lock();
        if seen_frames.contains(&frame) {
            return Ok(reply);
        }
        seen_frames.push(frame);
        Err(SendError::Temporary("no response".to_owned()))
    }
}

#[tokio::test(start_paused = true)]
async fn one_node_gets_each_row_once_despite_lost_responses() {
    let nodes = [("a", Some(Node::new(100))), ("b", Some(Node::new(100))), ("other", None)];
    let mock = MockPeers::new(nodes);

    assert_eq!((mock.transfer().await, mock.rows()), ((12, 0), 12));
    assert!(mock.nodes.values().flatten().any(|node| node.rows() == 12));
}

#[tokio::test(start_paused = true)]
async fn full_nodes_are_skipped_and_the_rest_stays_on_disk() {
    let mock = MockPeers::new([("a", Some(Node::new(5))), ("b", Some(Node::new(5)))]);
    assert_eq!((mock.transfer().await, mock.rows()), ((8, 4), 8));
    assert_eq!(MockPeers::new([("other", None)]).transfer().await, (0, 12));
}

#[tokio::test(start_paused = true)]
async fn node_that_stops_during_a_transfer_is_used_again_after_its_restart() {
    let nodes = [("full", Some(Node::new(5))), ("restarting", Some(Node::new(100)))];
    let mock = MockPeers { restart: Some(("restarting", OnceLock::new())), ..MockPeers::new(nodes) };
    assert_eq!(mock.transfer().await, (12, 0));
}

#[tokio::test(start_paused = true)]
async fn transfer_waits_for_its_only_recipient_to_return() {
    let nodes = [("restarting", Some(Node::new(100)))];
    let mock = MockPeers { restart: Some(("restarting", OnceLock::new())), ..MockPeers::new(nodes) };
    assert_eq!(mock.transfer().await, (12, 0));
}

#[tokio::test]
async fn frame_is_accepted_unless_truncated() {
    let node = Node::new(100);
    let record = [0_u64, 5].map(u64::to_le_bytes).concat();
    let frame = Bytes::from([&7_u64.to_le_bytes()[..], &[0; 4], &16_u32.to_le_bytes(), &record].concat());

    for length in [0, 7, 11, 13, frame.len() - 1] {
        let reply = node.receiver.clone().receive(frame.slice(..length)).await;
        assert_eq!(reply, Err(ReceiveError::Malformed), "{length}");
    }
    assert_eq!(node.receiver.clone().receive(frame).await, Ok(Reply::Accepted));
    assert_eq!(node.rows(), 1);
}

#[tokio::test]
async fn frame_that_exceeds_the_memory_bound_is_rejected() {
    let record = [&16_u32.to_le_bytes()[..], &[0; 16]].concat();
    let frame = [vec![0; 12], record.repeat(257)].concat();

    let reply = Node::new(100).receiver.receive(frame.into()).await;
    assert_eq!(reply, Err(ReceiveError::Malformed));
}

//! Transfers between a log on disk and queues that do not send, with mock peers in virtual time.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::BufMut as _;
use delivery::{
    BufferConfig, Codec, Config, MalformedRecord, OpenedDelivery, QueueConfig, RecordHeader, Records,
    WhenFull, rows_on_disk,
};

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
    receiver: Receiver<Row>,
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
        Self { receiver: Receiver::new(queue.endpoint()), queue }
    }

    fn rows(&self) -> usize {
        self.queue.endpoint().status().pending_samples
    }
}

/// `None` is a node of a version without queue transfers. The first response to each frame is lost.
struct MockPeers {
    nodes: BTreeMap<&'static str, Option<Node>>,
    seen_frames: Mutex<Vec<Bytes>>,
}

impl MockPeers {
    fn new<const N: usize>(nodes: [(&'static str, Option<Node>); N]) -> Self {
        Self { nodes: nodes.into(), seen_frames: Mutex::default() }
    }

    fn rows(&self) -> usize {
        self.nodes.values().flatten().map(Node::rows).sum()
    }

    /// Transfers a log with 12 rows. Returns the transferred rows and those that a restart would send.
    async fn transfer(&self) -> (u64, u64) {
        let directory = tempfile::tempdir().unwrap();
        let mut log = Log::<Row>::open(directory.path(), 1 << 20, false).unwrap();
        for row in (0..12).map(Row) {
            log.append(&[(&row, false)], &mut Losses::default()).unwrap();
        }
        let transferred = Sender::new(self, Instant::now() + EXIT_DEADLINE).send_log(log).await;
        (transferred, rows_on_disk::<Row>(directory.path()).unwrap())
    }
}

impl Peers for MockPeers {
    fn nodes(&self) -> Vec<String> {
        self.nodes.keys().map(|name| (*name).to_owned()).collect()
    }

    async fn request(&self, name: &str, frame: Bytes) -> Result<Bytes, RequestError> {
        let node = self.nodes[name].as_ref().ok_or(RequestError::Failed("unknown kind".to_owned()))?;
        let response = node.receiver.accept(&frame).map_err(RequestError::Failed);
        let mut seen_frames = self.seen_frames.lock();
        if seen_frames.contains(&frame) {
            return response;
        }
        seen_frames.push(frame);
        Err(RequestError::NotConnected(name.to_owned()))
    }
}

#[tokio::test(start_paused = true)]
async fn one_node_gets_each_row_once_despite_lost_responses() {
    let mock = MockPeers::new([("a", Some(Node::new(100))), ("b", Some(Node::new(100))), ("old", None)]);
    assert_eq!((mock.transfer().await, mock.rows()), ((12, 0), 12));
    assert!(mock.nodes.values().flatten().any(|node| node.rows() == 12));
}

#[tokio::test(start_paused = true)]
async fn full_nodes_are_skipped_and_the_rest_stays_on_disk() {
    let mock = MockPeers::new([("a", Some(Node::new(5))), ("b", Some(Node::new(5)))]);
    assert_eq!((mock.transfer().await, mock.rows()), ((8, 4), 8));
    assert_eq!(MockPeers::new([("old", None)]).transfer().await, (0, 12));
}

#[test]
fn frame_round_trips_and_truncated_frame_is_rejected() {
    let rows = vec![Row(1), Row(2)];
    let encoded = frame::encode(7, rows.iter());
    assert_eq!(frame::decode::<Row>(&encoded).unwrap(), (7, rows));
    for length in [0, 7, 9, encoded.len() - 1] {
        assert!(frame::decode::<Row>(&encoded[..length]).is_err(), "{length}");
    }
}

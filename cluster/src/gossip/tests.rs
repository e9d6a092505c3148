//! Tests of the gossip task between two nodes, over in-memory queues and frames.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::{
    sync::mpsc,
    time::{sleep, timeout},
};

use super::*;
use crate::{
    membership::State,
    metrics::Metrics,
    ownership::KeysDigest,
    placement::Version,
    quorum::PartitionPolicy,
    transport::{
        frame::{FrameReader, FrameWriter, MAX_PAYLOAD},
        gossip_message::GossipMessage,
        outbox::Outbox,
        pool::Pool,
    },
};

const TIMEOUT: Duration = Duration::from_secs(20);

struct Node {
    record: watch::Sender<Record>,
    enabled: watch::Sender<bool>,
    seen: watch::Receiver<Vec<GossipedNode>>,
    pool: Arc<Pool>,
    inbox: mpsc::Sender<GossipMessage>,
}

impl Node {
    fn start(name: &str) -> Self {
        let record = watch::Sender::new(Record {
            version: "0.1.0".into(),
            config_hash: "abc".into(),
            full_config_hash: "def".into(),
            placement: Version { epoch: 3, digest: u64::MAX },
            load: 7,
            zone: "north".into(),
            targets: Some(KeysDigest { count: 7, sum: u64::MAX }),
            internal_keys: 2,
            uncompared_keys: 4,
            has_stalled: true,
            side: crate::membership::Side::Minority,
            is_seed: true,
            backlogs: [crate::QueueId::new("a", "b")].into_iter().collect(),
            policy: PartitionPolicy::Majority,
            ..Record::named(name)
        });
        let enabled = watch::Sender::new(true);
        let (inbox, rounds) = mpsc::channel(INBOX_CAPACITY);
        let (report, seen) = watch::channel(Vec::new());
        let pool = Arc::new(Pool::default());
        let setup = GossipSetup::new(
            "test".into(),
            Duration::from_millis(500),
            pool.clone(),
            rounds,
            Metrics::unregistered(),
        );
        tokio::spawn(run(setup, record.subscribe(), enabled.subscribe(), move |seen| {
            drop(report.send(seen))
        }));
        Self { record, enabled, seen, pool, inbox }
    }

    fn identity(&self) -> Identity {
        self.record.borrow().identity.clone()
    }

    /// A stream from this node to another.
    fn link(&self, to: &Self) {
        let (sender, mut receiver) = mpsc::channel(16);
        let outbox = Outbox::new(Metrics::unregistered());
        self.pool.insert(1, outbox.clone());
        self.pool.route(1, to.identity());
        tokio::spawn(async move { outbox.write_to(&mut FrameWriter::new(sender)).await });
        let chunks =
            futures_util::stream::poll_fn(move |cx| receiver.poll_recv(cx).map(|chunk| chunk.map(Ok)));
        let mut reader = FrameReader::new(Box::pin(chunks), MAX_PAYLOAD);
        let (inbox, from) = (to.inbox.clone(), self.identity().addr);
        tokio::spawn(async move {
            while let Ok(Some(frame)) = reader.next().await {
                drop(inbox.send(GossipMessage::parse(from, frame.payload).unwrap()).await);
            }
        });
    }

    async fn send_raw(&self, to: &Self, message: Bytes) {
        to.inbox.send(GossipMessage::parse(self.identity().addr, message).unwrap()).await.unwrap();
    }

    fn sees(&self, other: &Self) -> bool {
        self.seen
            .borrow()
            .iter()
            .any(|seen| seen.live && seen.record.as_ref() == Some(&other.record.borrow()))
    }

    async fn wait_until_sees(&self, other: &Self) {
        let waiting = async {
            while !self.sees(other) {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(TIMEOUT, waiting).await.expect("timed out waiting for the record");
    }
}

fn pair() -> (Node, Node) {
    let (a, b) = (Node::start("a"), Node::start("b"));
    a.link(&b);
    b.link(&a);
    (a, b)
}

#[tokio::test(start_paused = true)]
async fn records_and_updates_propagate() {
    let (a, b) = pair();
    a.wait_until_sees(&b).await;
    b.wait_until_sees(&a).await;
    a.record.send_modify(|record| record.state = State::Terminating);
    b.wait_until_sees(&a).await;
    a.record.send_modify(|record| record.identity.generation += 1);
    b.wait_until_sees(&a).await;
}

#[tokio::test(start_paused = true)]
async fn peers_accept_updates_after_gossip_is_reenabled() {
    let (a, b) = pair();
    sleep(3 * TIMEOUT).await;
    a.enabled.send_replace(false);
    sleep(TIMEOUT).await;
    assert!(!b.sees(&a));
    assert_eq!(a.inbox.capacity(), INBOX_CAPACITY, "messages must be discarded while gossip is disabled");
    a.record.send_modify(|record| record.config_hash = "new".into());
    a.enabled.send_replace(true);
    b.wait_until_sees(&a).await;
    sleep(TIMEOUT).await;
    assert!(b.sees(&a), "heartbeats must be accepted again");
}

#[tokio::test(start_paused = true)]
async fn invalid_messages_do_not_stop_the_loop() {
    let (a, b) = pair();
    sleep(Duration::from_millis(1)).await;
    for garbage in [&b"garbage"[..], &[0x53, 0xb0, 0, 0, 0, 0, 0xff, 0xff]] {
        a.send_raw(&b, Bytes::from_static(garbage)).await;
    }
    b.wait_until_sees(&a).await;
}

/// A message with a digest of these names, and nothing else.
fn digest(names: impl Iterator<Item = String>) -> Bytes {
    let names: Vec<_> = names.collect();
    let mut message = vec![0x53, 0xb0, 0, 0];
    message.extend((names.len() as u16).to_le_bytes());
    for name in names {
        message.extend((name.len() as u16).to_le_bytes());
        message.extend(name.as_bytes());
        message.extend(1_u64.to_le_bytes());
        message.extend([4, 10, 9, 9, 9, 1, 0]);
        message.extend([1; 24]);
    }
    message.extend([4, 0]);
    message.extend(b"test");
    message.into()
}

#[tokio::test(start_paused = true)]
async fn flood_of_fake_nodes_is_bounded() {
    let (a, b) = pair();
    b.wait_until_sees(&a).await;
    for round in 0..50 {
        a.send_raw(&b, digest((0..500).map(|index| format!("ghost-{round}-{index}")))).await;
    }
    a.record.send_modify(|record| record.load += 1);
    b.wait_until_sees(&a).await;
    let known = b.seen.borrow();
    assert!(known.len() >= 500, "gossip must be accepted up to the capacity");
    assert!(has_capacity(digest_bytes(known.iter().map(|seen| &*seen.identity.name))));
}

/// A message with a delta that sets ten values of 5 kB of a process, as versions from `first` on.
fn delta(identity: &Identity, first: u64) -> Bytes {
    let text = |text: &str| [&(text.len() as u16).to_le_bytes()[..], text.as_bytes()].concat();
    let SocketAddr::V4(addr) = identity.addr else { panic!("{identity:?}") };
    let mut blocks = vec![vec![0], text(&identity.name), identity.generation.to_le_bytes().into(), vec![4]];
    blocks.extend([
        addr.ip().octets().into(),
        addr.port().to_le_bytes().into(),
        vec![0; 8],
        (first - 1).to_le_bytes().into(),
    ]);
    let mut blocks = vec![blocks.concat()];
    for version in first..first + 10 {
        blocks.push(
            [
                &[1][..],
                &text(&format!("absurd-{version}")),
                &text(&"x".repeat(5_000)),
                &version.to_le_bytes(),
                &[0],
            ]
            .concat(),
        );
    }
    let mut message = vec![0x53, 0xb0, 0, 2];
    for block in blocks {
        message.push(2);
        message.extend((block.len() as u16).to_le_bytes());
        message.extend(block);
    }
    message.push(0);
    message.into()
}

#[tokio::test(start_paused = true)]
async fn oversized_values_restart_loop_and_mute_sender() {
    let (a, b) = pair();
    b.wait_until_sees(&a).await;
    for round in 0..100 {
        a.send_raw(&b, delta(&a.identity(), 8 + 10 * round)).await;
    }
    sleep(TIMEOUT).await;
    assert!(b.seen.borrow().is_empty(), "the values must be discarded and the sender muted");
    assert!(a.sees(&b), "a new loop must be running");
}

#[test]
fn digest_capacity_depends_on_name_length() {
    let names: Vec<_> = (0..500).map(|index| format!("collector-{index:03}.collector-cluster")).collect();
    assert!(has_capacity(digest_bytes(names.iter().map(String::as_str))));
    let long: Vec<_> = (0..300).map(|index| format!("{index:0>128}")).collect();
    assert!(!has_capacity(digest_bytes(long.iter().map(String::as_str))));
}

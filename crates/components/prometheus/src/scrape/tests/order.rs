//! The start of the ordering when a node acquires a target, and the handshake with earlier releases. Mock
//! request handlers simulate those releases.

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use super::*;
use crate::scrape::handover_order::HandoverOrder;

const DOMAIN: &str = "prometheus.scrape.x";
const KIND: &str = "scrape.acknowledged prometheus.scrape.x";

/// Starts the nodes `a`, `b` and so on.
async fn nodes<const N: usize>(network: &Network) -> [Cluster; N] {
    let nodes = std::array::from_fn(|index| {
        let peers: &[&str] = if index == 0 { &[] } else { &["10.0.0.1:1"] };
        cluster_node(network, &char::from(b'a' + index as u8).to_string(), index as u8 + 1, peers)
    });
    wait_until(|| nodes.iter().all(|node| node.peers().len() == N)).await;
    nodes
}

fn order_on(node: &Cluster) -> (Arc<HandoverOrder>, MockQueue) {
    let queue = MockQueue::default();
    (HandoverOrder::new(node.clone(), DOMAIN, Arc::new(queue.clone())), queue)
}

#[tokio::test]
async fn unowned_target_is_paused_before_first_scrape() {
    let network = Network::new();
    let [a] = nodes(&network).await;
    let (to, queue) = (MetricsReceiver::new("to"), MockQueue::default());
    to.fill(queue.clone());
    let scraping = spawn_component(&a, arguments(&target("m 1\n").await, &to), |_| {});
    wait_until(|| queue.value("m").is_some()).await;
    scraping.abort();
    let calls = queue.calls();
    let source = queue.batches()[0].source;
    assert_eq!(calls[..2], [format!("pause {source}"), format!("resume {source}")]);
}

#[tokio::test]
async fn current_version_owner_defers_ordering_to_endpoints() {
    let network = Network::new();
    let [a, b] = nodes(&network).await;
    let ((_order_a, queue_a), (order_b, queue_b)) = (order_on(&a), order_on(&b));
    queue_a.pause(7);
    order_b.on_acquired(7, Some("a"));
    wait_until(|| queue_b.calls() == ["pause 7", "resume 7"]).await;
}

#[tokio::test]
async fn older_release_owner_gets_state_of_each_key() {
    let network = Network::new();
    let [a] = nodes(&network).await;
    let (order, queue) = order_on(&a);
    queue.pause(7);
    let request = || a.request("a", KIND, [7_u64, 8].iter().flat_map(|key| key.to_le_bytes()).collect());
    assert_eq!(request().await.unwrap(), [0, 1][..]);
    order.mark_exiting();
    assert_eq!(request().await.unwrap(), [0, 0][..]);
    assert!(a.request("a", KIND, Bytes::from_static(&[0; 7])).await.is_err());
}

#[tokio::test]
async fn key_stays_paused_until_older_owners_have_delivered() {
    let network = Network::new();
    let [a, b, c] = nodes(&network).await;
    // Node a has delivered both keys, and waits for node b for the second.
    a.on_request(KIND, |_| async { Ok(Bytes::from_static(&[1, 1, 1, b'b', 1, 0, 1, 0])) });
    let (polls, is_delivered) = (Arc::new(Mutex::new(0)), Arc::new(AtomicBool::new(false)));
    let (poll_count, delivered) = (polls.clone(), is_delivered.clone());
    b.on_request(KIND, move |_| {
        *poll_count.lock() += 1;
        let response = Bytes::from(vec![1, u8::from(delivered.load(Ordering::Relaxed))]);
        async move { Ok(response) }
    });
    let (order, queue) = order_on(&c);
    order.on_acquired(7, Some("a"));
    wait_until(|| *polls.lock() >= 2).await;
    assert_eq!(queue.calls(), ["pause 7"]);
    is_delivered.store(true, Ordering::Relaxed);
    wait_until(|| queue.calls() == ["pause 7", "resume 7"]).await;
}

/// There are more keys than fit into one request, and the previous owner confirms none, as one that leaves.
#[tokio::test]
async fn previous_owner_is_polled_for_every_key() {
    const KEYS: u64 = 5_000;
    let network = Network::new();
    let [a, b] = nodes(&network).await;
    let polled: Arc<Mutex<HashSet<u64>>> = Arc::default();
    let recorded = polled.clone();
    a.on_request(KIND, move |keys: Bytes| {
        let keys = keys.as_chunks::<8>().0;
        recorded.lock().extend(keys.iter().map(|key| u64::from_le_bytes(*key)).filter(|key| *key < KEYS));
        let response = Bytes::from(vec![0; keys.len()]);
        async move { Ok(response) }
    });
    let (order, _) = order_on(&b);
    (0..KEYS).for_each(|key| order.on_acquired(key, Some("a")));
    wait_until(|| polled.lock().len() == KEYS as usize).await;
}

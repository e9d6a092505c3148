//! Tests with a relay between two nodes that have a key. It can neither read nor replay their traffic.

use std::time::Duration;

use bytes::Bytes;

use super::relay::{Relay, replay};
use crate::harness::{Node, TestCall, bind, key, participants, rejection_count, wait_until};

/// The timeout for every wait, generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(40);
const SECRET: &str = "the key of this cluster, long enough";

fn streams(node: &Node) -> f64 {
    node.metric("cluster_transport_streams").unwrap()
}

/// Two nodes whose streams are open, and the relay through which the second reaches the first.
async fn pair_with_relay() -> (Relay, Node, Node) {
    let (listener, addr) = bind().await;
    let relay = Relay::start(addr).await;
    let a = Node::start_on(listener, "a", &[], |config| {
        config.key = key(SECRET);
        config.advertise_addr = relay.addr;
    });
    let b = Node::start_with("b", &[relay.addr], |config| config.key = key(SECRET)).await;
    wait_until(TIMEOUT, "the streams are open", || streams(&a) == 2.0 && streams(&b) == 2.0).await;
    wait_until(TIMEOUT, "both nodes are participants", || participants(&a.cluster) == ["a", "b"]).await;
    (relay, a, b)
}

#[tokio::test]
async fn relay_cannot_read_requests_between_nodes_with_a_key() {
    let (relay, a, b) = pair_with_relay().await;
    let body = Bytes::from("a log line\n".repeat(100_000));

    a.cluster.calls().serve(&TestCall("echo"), |body| async move { Ok(body) });
    assert_eq!(b.cluster.calls().ask(&TestCall("echo"), "a", &body).await, Ok(body.clone()));

    let recorded = relay.recorded().concat();
    assert!(recorded.len() > body.len(), "the request must pass the relay");
    assert!(!recorded.windows(10).any(|window| window == b"a log line"));
    assert!(a.cluster.is_encrypted() && b.cluster.is_encrypted());
}

/// A timeout is counted under another reason than `key`, so a slow machine does not change the count.
#[tokio::test]
async fn replayed_handshake_is_rejected() {
    let (relay, a, _b) = pair_with_relay().await;
    let rejections = || rejection_count(&a.registry, "key");
    let recorded = relay.recorded();
    assert!(recorded.len() >= 2, "expected a join connection and a link connection from b");

    for (bytes, number) in recorded.iter().zip(1_u32..) {
        let _open = replay(a.addr, bytes).await;
        wait_until(TIMEOUT, "the replay is counted", || rejections() >= f64::from(number)).await;
        assert_eq!(rejections(), f64::from(number));
    }
    assert_eq!((streams(&a), participants(&a.cluster)), (2.0, vec!["a".to_owned(), "b".to_owned()]));
    assert_eq!(a.metric("collector_cluster_members_lost_total"), Some(0.0));
}

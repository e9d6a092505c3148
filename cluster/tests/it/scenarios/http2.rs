//! Tests of clusters over real HTTP/2 on loopback, and of the responses to other clients on the cluster's
//! path.

use std::{
    convert::Infallible,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use crate::harness::{
    MockComponent, Node, TestCall, bind, each_held_once, key, names, participants, rejection_count,
    wait_for_failure, wait_until,
};
use bytes::Bytes;
use cluster::{
    PeerError, STREAM_PATH, State, Step,
    resolve::{Dns, LookupError},
};
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::{
    body::Frame,
    client::conn::{http1, http2},
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// The timeout for every wait, generous enough for a busy machine. `memory.rs` tests durations under paused
/// time.
const TIMEOUT: Duration = Duration::from_secs(40);

/// Nodes that all know all addresses from the start, as the pods of a StatefulSet.
async fn start_together(names: &[&str]) -> Vec<Node> {
    let mut listeners = Vec::new();
    for _ in names {
        listeners.push(bind().await);
    }
    let peers: Vec<_> = listeners.iter().map(|(_, addr)| *addr).collect();
    let nodes: Vec<_> = listeners
        .into_iter()
        .zip(names)
        .map(|((listener, _), name)| Node::start_on(listener, name, &peers, |_| {}))
        .collect();
    wait_until(TIMEOUT, "all nodes see each other", || all_see(&nodes, names)).await;
    nodes
}

fn all_see(nodes: &[Node], expected: &[&str]) -> bool {
    nodes.iter().all(|node| participants(&node.cluster) == expected)
}

#[tokio::test]
async fn five_nodes_form_cluster_and_sixth_joins() {
    let mut nodes = start_together(&["a", "b", "c", "d", "e"]).await;
    let seed = nodes[3].addr;
    nodes.push(Node::start("f", &[seed]).await);
    wait_until(TIMEOUT, "all nodes see f", || all_see(&nodes, &["a", "b", "c", "d", "e", "f"])).await;
    let streams = || nodes[0].metric("cluster_transport_streams") == Some(10.0);
    wait_until(TIMEOUT, "streams are open in both directions to all five peers", streams).await;
    assert!(nodes[0].metric("cluster_transport_tx_packets_total").unwrap() > 0.0, "gossip runs");
    assert_eq!(nodes[0].metric("collector_cluster_members_lost_total"), Some(0.0));
}

/// A mock DNS that resolves `cluster`, fails for `broken` and reports all other names as absent.
struct MockDns(Vec<SocketAddr>);

#[async_trait::async_trait]
impl Dns for MockDns {
    async fn ips(&self, host: &str) -> Result<Vec<IpAddr>, LookupError> {
        match host {
            "cluster" => Ok(self.0.iter().map(SocketAddr::ip).collect()),
            "broken" => Err(LookupError::Failed("SERVFAIL".into())),
            _ => Err(LookupError::NoRecords),
        }
    }

    async fn srv_targets(&self, _: &str) -> Result<Vec<String>, LookupError> {
        Err(LookupError::NoRecords)
    }
}

#[tokio::test]
async fn cluster_is_found_by_dns_and_failed_lookup_is_reported() {
    let seed = Node::start("a", &[]).await;
    let (listener, addr) = bind().await;
    let names = ["broken".to_owned(), format!("dns+cluster:{}", seed.addr.port())];
    let config = crate::harness::config("b", addr, &[]).joining(names.iter().map(String::as_str)).unwrap();
    let node = Node::start_with_dns(listener, config, Arc::new(MockDns(vec![seed.addr])));
    let (peer, cause, remedy) = wait_for_failure(&node.cluster, Step::Dns).await;
    assert_eq!(peer, "broken");
    assert!(cause.contains("SERVFAIL") && remedy.contains("resolv.conf"), "{cause}: {remedy}");
    wait_until(TIMEOUT, "b has joined", || participants(&node.cluster) == ["a", "b"]).await;
}

#[tokio::test]
async fn killed_node_is_detected_as_lost() {
    let mut nodes = start_together(&["a", "b", "c"]).await;
    let dead = nodes.pop().unwrap();
    dead.kill();
    wait_until(TIMEOUT, "c is lost", || all_see(&nodes, &["a", "b"])).await;
    assert_eq!(nodes[0].metric("collector_cluster_members_lost_total"), Some(1.0));
}

#[tokio::test]
async fn leaving_node_hands_over_all_keys() {
    let nodes = start_together(&["a", "b", "c"]).await;
    let keys: Vec<u64> = (0..60).collect();
    let components: Vec<_> =
        nodes.iter().map(|node| MockComponent::claim(&node.cluster, "scrape", &keys, 10_000)).collect();
    let all: Vec<_> = components.iter().collect();
    // The nodes that claimed first may briefly hold all keys.
    wait_until(TIMEOUT, "each key has one owner and a holds its share", || {
        each_held_once(&all, &keys) && !components[0].keys().is_empty()
    })
    .await;

    let report = nodes[0].cluster.leave(Duration::from_secs(30)).await;
    assert!(report.drained && report.keys_left == 0, "{report:?}");
    wait_until(TIMEOUT, "the other nodes hold all keys", || each_held_once(&all[1..], &keys)).await;
    wait_until(TIMEOUT, "a is gone", || all_see(&nodes[1..], &["b", "c"])).await;
}

#[tokio::test]
async fn keys_have_one_owner_and_fail_over_after_crash() {
    let nodes = start_together(&["a", "b", "c"]).await;
    let keys: Vec<u64> = (0..100).collect();
    let components: Vec<_> =
        nodes.iter().map(|node| MockComponent::claim(&node.cluster, "scrape", &keys, 1_000)).collect();
    let all: Vec<_> = components.iter().collect();
    // The nodes that claimed first may briefly hold all keys.
    let spread = || components.iter().all(|component| component.keys().len() > 10);
    wait_until(TIMEOUT, "each key has one owner, and the keys are spread", || {
        each_held_once(&all, &keys) && spread()
    })
    .await;
    nodes[1].kill();
    wait_until(TIMEOUT, "b's keys are taken over", || each_held_once(&[all[0], all[2]], &keys)).await;
}

#[tokio::test]
async fn same_name_at_new_address_replaces_old_process() {
    let mut nodes = start_together(&["a", "b", "c"]).await;
    let dead = nodes.pop().unwrap();
    dead.kill();
    let restarted = Node::start("c", &[nodes[0].addr]).await;
    let is_new =
        |node: &Node| node.cluster.peers().iter().any(|peer| peer.name == "c" && peer.addr == restarted.addr);
    wait_until(TIMEOUT, "the new c has joined", || {
        nodes.iter().all(&is_new) && participants(&restarted.cluster).len() == 3
    })
    .await;
}

#[tokio::test]
async fn node_of_another_cluster_is_rejected_with_both_names() {
    let seed = Node::start("a", &[]).await;
    let outsider = Node::start_with("b", &[seed.addr], |config| config.cluster_name = "other".into()).await;
    let (peer, cause, remedy) = wait_for_failure(&outsider.cluster, Step::Name).await;
    assert_eq!(peer, seed.addr.to_string());
    assert!(cause.contains("\"test\"") && cause.contains("\"other\""), "{cause}");
    assert!(remedy.contains("--cluster.name"), "{remedy}");
    assert!(rejection_count(&seed.registry, "name") >= 1.0);
    assert_eq!(
        names(&outsider.cluster, |peer| peer.state == State::Viewer),
        ["b"],
        "the node must not start its own cluster"
    );
    assert_eq!(participants(&seed.cluster), ["a"]);
}

#[tokio::test]
async fn only_node_with_correct_key_is_admitted() {
    let correct_key = "a key of the cluster, long enough";
    let seed = Node::start_with("a", &[], |config| config.key = key(correct_key)).await;
    let wrong =
        Node::start_with("b", &[seed.addr], |config| config.key = key("another key, long enough too")).await;
    let (_, cause, remedy) = wait_for_failure(&wrong.cluster, Step::Key).await;
    assert!(cause.contains("differs") && remedy.contains("--cluster.key-file"), "{cause}: {remedy}");
    let keyless = Node::start("c", &[seed.addr]).await;
    let (_, cause, _) = wait_for_failure(&keyless.cluster, Step::Key).await;
    assert!(cause.contains("requires a cluster key"), "{cause}");
    assert!(rejection_count(&seed.registry, "key") >= 2.0);

    let node = Node::start_with("d", &[seed.addr], |config| config.key = key(correct_key)).await;
    wait_until(TIMEOUT, "d has joined", || {
        participants(&seed.cluster) == ["a", "d"] && participants(&node.cluster) == ["a", "d"]
    })
    .await;
    node.cluster
        .calls()
        .serve(&TestCall("sum"), |body| async move { Ok(Bytes::from(body.len().to_string())) });
    let big = Bytes::from(vec![7; 600_000]);
    wait_until(TIMEOUT, "the stream to d is open", || seed.metric("cluster_transport_streams") == Some(2.0))
        .await;
    assert_eq!(
        seed.cluster.calls().ask(&TestCall("sum"), "d", &big).await,
        Ok(Bytes::from_static(b"600000")),
        "encrypted frames must be delivered"
    );
}

#[tokio::test]
async fn unreachable_advertise_address_is_rejected_with_remedy() {
    let seed = Node::start("a", &[]).await;
    let unreachable_addr = bind().await.1;
    let node = Node::start_with("b", &[seed.addr], |config| config.advertise_addr = unreachable_addr).await;
    let (_, cause, remedy) = wait_for_failure(&node.cluster, Step::Advertise).await;
    assert!(cause.contains(&unreachable_addr.to_string()) && cause.contains("refused"), "{cause}");
    assert!(remedy.contains("--cluster.advertise-address"), "{remedy}");
    assert_eq!(participants(&seed.cluster), ["a"]);
}

#[tokio::test]
async fn non_cluster_port_fails_at_http_step() {
    let (listener, addr) = bind().await;
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let mut buffer = [0; 1024];
            let _read = socket.read(&mut buffer).await;
            let _written = socket.write_all(b"HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n").await;
        }
    });
    let node = Node::start("a", &[addr]).await;
    let (_, cause, remedy) = wait_for_failure(&node.cluster, Step::Http).await;
    assert!(cause.contains("HTTP/2"), "{cause}");
    assert!(remedy.contains("--server.http.listen-addr"), "{remedy}");
}

#[tokio::test]
async fn requests_between_nodes_return_responses_and_errors() {
    let nodes = start_together(&["a", "b"]).await;
    nodes[1].cluster.calls().serve(&TestCall("targets"), |body| async move { Ok(body) });
    nodes[1].cluster.calls().serve(&TestCall("fails"), |_| async { Err("not now".into()) });
    nodes[0].cluster.calls().serve(&TestCall("targets"), |_| async { Ok(Bytes::from_static(b"own")) });
    let requester = &nodes[0].cluster;
    wait_until(TIMEOUT, "streams are open", || nodes[0].metric("cluster_transport_streams") == Some(2.0))
        .await;
    let big = Bytes::from(vec![b'x'; 1_000_000]);
    assert_eq!(requester.calls().ask(&TestCall("targets"), "b", &big).await, Ok(big));
    assert_eq!(
        requester.calls().ask(&TestCall("targets"), "a", &Bytes::new()).await,
        Ok(Bytes::from_static(b"own"))
    );
    assert_eq!(
        requester.calls().ask(&TestCall("fails"), "b", &Bytes::new()).await,
        Err(PeerError::Rejected("not now".into()))
    );
    assert_eq!(
        requester.calls().ask(&TestCall("targets"), "z", &Bytes::new()).await,
        Err(PeerError::UnknownPeer("z".into()))
    );
    let huge = Bytes::from(vec![0; cluster::MAX_BODY_BYTES + 1]);
    assert_eq!(
        requester.calls().ask(&TestCall("targets"), "b", &huge).await,
        Err(PeerError::TooLarge(cluster::MAX_BODY_BYTES + 1))
    );
}

async fn http1_status(addr: SocketAddr, method: Method) -> (StatusCode, String) {
    let socket = TcpStream::connect(addr).await.unwrap();
    let (mut sender, connection) = http1::handshake(TokioIo::new(socket)).await.unwrap();
    tokio::spawn(connection);
    let request = Request::builder().method(method).uri(STREAM_PATH).header("host", "x");
    let response = sender.send_request(request.body(Full::new(Bytes::new())).unwrap()).await.unwrap();
    let status = response.status();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

/// Returns the status of a request over HTTP/2.
async fn http2_status(addr: SocketAddr, method: Method, content_type: &str) -> StatusCode {
    let socket = TcpStream::connect(addr).await.unwrap();
    let (mut sender, connection) =
        http2::handshake(TokioExecutor::new(), TokioIo::new(socket)).await.unwrap();
    tokio::spawn(connection);
    let request = Request::builder()
        .method(method)
        .uri(format!("http://{addr}{STREAM_PATH}"))
        .header("content-type", content_type)
        .body(Full::new(Bytes::new()))
        .unwrap();
    sender.send_request(request).await.unwrap().status()
}

const CLUSTER_CONTENT_TYPE: &str = "application/vnd.collector.cluster";

#[tokio::test]
async fn http1_request_gets_505_with_likely_cause() {
    let node = Node::start("a", &[]).await;
    let (status, body) = http1_status(node.addr, Method::POST).await;
    assert_eq!(status, StatusCode::HTTP_VERSION_NOT_SUPPORTED);
    assert!(body.contains("proxy"), "{body}");
}

#[tokio::test]
async fn wrong_method_or_content_type_gets_error_status() {
    let node = Node::start("a", &[]).await;
    assert_eq!(
        http2_status(node.addr, Method::GET, CLUSTER_CONTENT_TYPE).await,
        StatusCode::METHOD_NOT_ALLOWED
    );
    assert_eq!(http2_status(node.addr, Method::POST, "text/plain").await, StatusCode::UNSUPPORTED_MEDIA_TYPE);
}

#[tokio::test]
async fn idle_unauthenticated_streams_do_not_block_joins() {
    let seed = Node::start("a", &[]).await;
    let mut silent = Vec::new();
    for _ in 0..100 {
        let socket = TcpStream::connect(seed.addr).await.unwrap();
        let (mut sender, connection) =
            http2::handshake(TokioExecutor::new(), TokioIo::new(socket)).await.unwrap();
        tokio::spawn(connection);
        let request = Request::post(format!("http://{}{STREAM_PATH}", seed.addr))
            .header("content-type", CLUSTER_CONTENT_TYPE);
        let body = http_body_util::StreamBody::new(futures_util::stream::pending::<
            Result<Frame<Bytes>, Infallible>,
        >());
        silent.push((sender.send_request(request.body(body).unwrap()).await.unwrap(), sender));
    }
    let node = Node::start("b", &[seed.addr]).await;
    wait_until(TIMEOUT, "b has joined", || participants(&node.cluster) == ["a", "b"]).await;
}

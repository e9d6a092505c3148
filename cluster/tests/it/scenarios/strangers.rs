//! Tests of peer discovery, and of contact with Grafana Alloy nodes, which cannot join.

use std::{
    convert::Infallible,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use crate::harness::{Node, bind, names, participants, wait_for_failure, wait_until};
use async_trait::async_trait;
use bytes::Bytes;
use cluster::{DiscoveryError, PeerDiscovery, State, Step};
use http::{Method, Request, Response, StatusCode, Version, header::CONTENT_TYPE};
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, client::conn::http2, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto,
};
use net::ErrorKind;
use parking_lot::Mutex;
use tokio::net::TcpStream;

/// The timeout for every wait, generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(40);

type DiscoveryResult = Result<Vec<(IpAddr, Option<u16>)>, DiscoveryError>;

/// A mock peer source with a configurable response.
#[derive(Debug)]
struct MockDiscovery(Mutex<DiscoveryResult>);

#[async_trait]
impl PeerDiscovery for MockDiscovery {
    fn name(&self) -> &str {
        "list"
    }

    async fn peers(&self) -> DiscoveryResult {
        self.0.lock().clone()
    }
}

async fn start_with_discovery(name: &str, result: DiscoveryResult) -> (Node, Arc<MockDiscovery>) {
    let mock = Arc::new(MockDiscovery(Mutex::new(result)));
    let discovery = mock.clone();
    (Node::start_with(name, &[], |config| config.discovery = Some(discovery)).await, mock)
}

#[tokio::test]
async fn node_waits_until_failing_source_recovers() {
    let seed = Node::start("a", &[]).await;
    let error = DiscoveryError {
        cause: "forbidden".into(),
        remedy: "grant access".into(),
        kind: ErrorKind::Forbidden,
    };
    let (node, mock) = start_with_discovery("b", Err(error)).await;
    let reported = wait_for_failure(&node.cluster, Step::Discovery).await;
    assert_eq!(
        reported,
        ("--cluster.discover-peers (list)".into(), "forbidden".into(), "grant access".into())
    );
    let reports_problem = || {
        node.cluster.problem().is_some_and(|problem| {
            problem.kind == ErrorKind::Forbidden && problem.message.contains("at step discovery: forbidden")
        })
    };
    wait_until(TIMEOUT, "the node reports why it is not ready", reports_problem).await;
    // Longer than a node waits when all its addresses are accounted for.
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!(
        names(&node.cluster, |peer| peer.state == State::Viewer),
        ["b"],
        "the node must not start its own cluster"
    );
    assert!(
        node.metric("collector_cluster_join_failures_total{cluster_name=\"test\",step=\"discovery\"}")
            .unwrap()
            >= 1.0
    );
    *mock.0.lock() = Ok(vec![(seed.addr.ip(), Some(seed.addr.port())), (node.addr.ip(), None)]);
    wait_until(TIMEOUT, "b has joined", || participants(&node.cluster) == ["a", "b"]).await;
}

#[tokio::test]
async fn empty_discovery_result_is_an_error() {
    let (node, _) = start_with_discovery("a", Ok(Vec::new())).await;
    let (_, cause, remedy) = wait_for_failure(&node.cluster, Step::Discovery).await;
    assert!(cause.contains("not even this node") && remedy.contains("selectors"), "{cause}; {remedy}");
    assert_eq!(participants(&node.cluster), Vec::<String>::new());
}

#[tokio::test]
async fn source_listing_only_this_node_starts_a_cluster() {
    let (listener, addr) = bind().await;
    let mock = Arc::new(MockDiscovery(Mutex::new(Ok(vec![(addr.ip(), None)]))));
    let node = Node::start_on(listener, "a", &[], |config| config.discovery = Some(mock));
    wait_until(TIMEOUT, "a works", || participants(&node.cluster) == ["a"]).await;
}

/// A mock of Alloy's listener that serves only its cluster paths.
async fn alloy(request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    let is_ckit = request.headers().get(CONTENT_TYPE).is_some_and(|value| value == "application/x.ckit");
    let status = match request.uri().path() {
        "/api/v1/ckit/transport/message" | "/api/v1/ckit/transport/stream" => {
            match (request.version(), is_ckit) {
                (Version::HTTP_2, true) => StatusCode::OK,
                (Version::HTTP_2, false) => StatusCode::BAD_REQUEST,
                _ => StatusCode::HTTP_VERSION_NOT_SUPPORTED,
            }
        }
        _ => StatusCode::NOT_FOUND,
    };
    Ok(Response::builder().status(status).body(Full::default()).unwrap())
}

/// Starts the mock Alloy server, mapping each response status through `map_status`.
async fn server(map_status: impl Fn(StatusCode) -> StatusCode + Copy + Send + Sync + 'static) -> SocketAddr {
    let (listener, addr) = bind().await;
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            let service = service_fn(move |request| async move {
                let mut response = alloy(request).await?;
                *response.status_mut() = map_status(response.status());
                Ok::<_, Infallible>(response)
            });
            tokio::spawn(async move {
                drop(
                    auto::Builder::new(TokioExecutor::new())
                        .serve_connection(TokioIo::new(socket), service)
                        .await,
                )
            });
        }
    });
    addr
}

#[tokio::test]
async fn alloy_peer_is_identified_in_the_error() {
    let addr = server(|status| status).await;
    let node = Node::start("a", &[addr]).await;
    let (peer, cause, remedy) = wait_for_failure(&node.cluster, Step::Http).await;
    assert_eq!(peer, addr.to_string());
    assert_eq!(cause, "the peer is a Grafana Alloy node");
    assert!(remedy.contains("cannot form a cluster together"), "{remedy}");
    assert_eq!(participants(&node.cluster), Vec::<String>::new(), "the node must keep waiting");
}

#[tokio::test]
async fn server_with_constant_status_is_not_mistaken_for_alloy() {
    for status in [StatusCode::BAD_REQUEST, StatusCode::OK, StatusCode::NOT_FOUND] {
        let addr = server(move |_| status).await;
        let node = Node::start("a", &[addr]).await;
        let (_, cause, _) = wait_for_failure(&node.cluster, Step::Http).await;
        assert!(!cause.contains("Alloy") && cause.contains(status.as_str()), "{cause}");
    }
}

#[tokio::test]
async fn requests_from_alloy_are_rejected_and_counted() {
    let node = Node::start("a", &[]).await;
    let socket = TcpStream::connect(node.addr).await.unwrap();
    let (mut sender, connection) =
        http2::handshake(TokioExecutor::new(), TokioIo::new(socket)).await.unwrap();
    tokio::spawn(connection);
    for path in ["message", "stream"] {
        let request = Request::builder()
            .method(Method::POST)
            .uri(format!("http://{}/api/v1/ckit/transport/{path}", node.addr));
        let request = request
            .header(CONTENT_TYPE, "application/x.ckit")
            .body(Full::new(Bytes::from_static(b"\xcc\0\x01x")))
            .unwrap();
        let response = sender.send_request(request).await.unwrap();
        assert_eq!(response.status(), StatusCode::MISDIRECTED_REQUEST);
        let body = response.into_body().collect().await.unwrap().to_bytes();
        assert!(String::from_utf8_lossy(&body).contains("this is a collector node"), "{body:?}");
    }
    assert_eq!(
        node.metric("collector_cluster_rejected_peers_total{cluster_name=\"test\",reason=\"alloy\"}"),
        Some(2.0)
    );
}

//! Tests of TLS on loopback: which nodes are admitted, the errors on both sides, and the rotation of
//! certificates. The collector's own tests cover the files and its listener.

use std::{sync::Arc, time::Duration};

use crate::harness::{
    MockComponent, Node,
    certificates::{Authority, Certificates, anonymous_client},
    each_held_once, key, participants, rejection_count, wait_for_failure, wait_until,
};
use bytes::Bytes;
use cluster::{Config, STREAM_PATH, Step};
use http::{Request, StatusCode};
use http_body_util::Full;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls_pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// The timeout for every wait, generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(40);
const LOCALHOST: &str = "127.0.0.1";

fn default_config(_: &mut Config) {}

/// Starts a seed and a node that must fail to join it. Returns the seed, and the node's cause and remedy.
async fn fail_to_join(own: &Arc<Certificates>, other: &Arc<Certificates>) -> (Node, String, String) {
    let seed = Node::start_tls("a", &[], own, default_config).await;
    let node = Node::start_tls("b", &[seed.addr], other, default_config).await;
    let (_, cause, remedy) = wait_for_failure(&node.cluster, Step::Tls).await;
    assert_eq!(
        (participants(&seed.cluster), participants(&node.cluster)),
        (vec!["a".to_owned()], Vec::new())
    );
    (seed, cause, remedy)
}

#[tokio::test]
async fn nodes_with_certificates_from_one_ca_share_keys() {
    let ca = Authority::new();
    let seed =
        Node::start_tls("a", &[], &Certificates::new(&ca.sign(LOCALHOST), &[&ca]), default_config).await;
    let mut nodes = vec![seed];
    for name in ["b", "c"] {
        nodes.push(
            Node::start_tls(
                name,
                &[nodes[0].addr],
                &Certificates::new(&ca.sign(LOCALHOST), &[&ca]),
                default_config,
            )
            .await,
        );
    }
    wait_until(TIMEOUT, "all nodes see each other", || {
        nodes.iter().all(|node| participants(&node.cluster) == ["a", "b", "c"])
    })
    .await;
    let keys: Vec<u64> = (0..60).collect();
    let components: Vec<_> =
        nodes.iter().map(|node| MockComponent::claim(&node.cluster, "scrape", &keys, 10_000)).collect();
    let all: Vec<_> = components.iter().collect();
    wait_until(TIMEOUT, "each key has one owner", || each_held_once(&all, &keys)).await;
    assert!(nodes.iter().all(|node| rejection_count(&node.registry, "tls") == 0.0));
}

#[tokio::test]
async fn peer_from_another_ca_is_not_trusted() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    let (seed, cause, remedy) = fail_to_join(
        &Certificates::new(&ours.sign(LOCALHOST), &[&ours]),
        &Certificates::new(&theirs.sign(LOCALHOST), &[&theirs]),
    )
    .await;
    assert!(
        cause.contains("not issued by the CA") && remedy.contains("--cluster.tls-ca-path"),
        "{cause}; {remedy}"
    );
    wait_until(TIMEOUT, "the rejection is counted", || rejection_count(&seed.registry, "tls") >= 1.0).await;
}

#[tokio::test]
async fn node_with_certificate_from_another_ca_reports_rejection() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    let (seed, cause, remedy) = fail_to_join(
        &Certificates::new(&ours.sign(LOCALHOST), &[&ours]),
        &Certificates::new(&theirs.sign(LOCALHOST), &[&ours]),
    )
    .await;
    assert!(cause.contains("does not accept this node's certificate"), "{cause}");
    assert!(remedy.contains("--cluster.tls-cert-path"), "{remedy}");
    wait_until(TIMEOUT, "the rejection is counted", || rejection_count(&seed.registry, "tls") >= 1.0).await;
}

#[tokio::test]
async fn expired_certificate_is_rejected_on_both_sides() {
    let ca = Authority::new();
    let (valid, expired) = (
        Certificates::new(&ca.sign(LOCALHOST), &[&ca]),
        Certificates::new(&ca.sign_expired(LOCALHOST), &[&ca]),
    );
    let (_, cause, remedy) = fail_to_join(&expired, &valid).await;
    assert!(cause.contains("expired") && remedy.contains("renew"), "{cause}; {remedy}");
    let (seed, cause, _) = fail_to_join(&valid, &expired).await;
    assert!(cause.contains("CertificateExpired"), "{cause}");
    wait_until(TIMEOUT, "the rejection is counted", || rejection_count(&seed.registry, "tls") >= 1.0).await;
}

#[tokio::test]
async fn server_only_certificate_cannot_open_stream() {
    let ca = Authority::new();
    let (_, cause, remedy) = fail_to_join(
        &Certificates::new(&ca.sign(LOCALHOST), &[&ca]),
        &Certificates::new(&ca.sign_for_servers(LOCALHOST), &[&ca]),
    )
    .await;
    assert!(
        cause.contains("does not accept this node's certificate") && remedy.contains("clientAuth"),
        "{cause}; {remedy}"
    );
}

#[tokio::test]
async fn address_missing_from_certificate_suggests_server_name_flag() {
    let ca = Authority::new();
    let certificates = Certificates::new(&ca.sign("collector.example"), &[&ca]);
    let (_, cause, remedy) = fail_to_join(&certificates, &certificates).await;
    assert!(cause.contains(LOCALHOST) && cause.contains("collector.example"), "{cause}");
    assert!(remedy.contains("--cluster.tls-server-name"), "{remedy}");
    let other = Certificates::with_server_name(&ca.sign(LOCALHOST), &[&ca], "other.example");
    let (_, cause, remedy) = fail_to_join(&certificates, &other).await;
    assert!(
        cause.contains("other.example") && remedy.contains("--cluster.tls-server-name"),
        "{cause}; {remedy}"
    );
}

#[tokio::test]
async fn server_name_replaces_address_verification() {
    let ca = Authority::new();
    let certificates =
        || Certificates::with_server_name(&ca.sign("collector.example"), &[&ca], "collector.example");
    let seed = Node::start_tls("a", &[], &certificates(), default_config).await;
    let node = Node::start_tls("b", &[seed.addr], &certificates(), default_config).await;
    wait_until(TIMEOUT, "b has joined", || {
        participants(&seed.cluster) == ["a", "b"] && participants(&node.cluster) == ["a", "b"]
    })
    .await;
}

#[tokio::test]
async fn seed_reports_wrong_address_in_new_nodes_certificate() {
    let ca = Authority::new();
    // Only the seed's certificate contains its address. The mismatch appears when the seed dials back.
    let seed =
        Node::start_tls("a", &[], &Certificates::new(&ca.sign(LOCALHOST), &[&ca]), default_config).await;
    let node =
        Node::start_tls("b", &[seed.addr], &Certificates::new(&ca.sign("10.0.0.9"), &[&ca]), default_config)
            .await;
    let (_, cause, _) = wait_for_failure(&node.cluster, Step::Tls).await;
    assert!(
        cause.contains("cannot reach the advertised address") && cause.contains("--cluster.tls-server-name"),
        "{cause}"
    );
    wait_until(TIMEOUT, "the rejection is counted", || rejection_count(&seed.registry, "tls") >= 1.0).await;
}

#[tokio::test]
async fn plaintext_peer_is_rejected_by_tls_cluster() {
    let ca = Authority::new();
    let seed =
        Node::start_tls("a", &[], &Certificates::new(&ca.sign(LOCALHOST), &[&ca]), default_config).await;
    let plain = Node::start("b", &[seed.addr]).await;
    let (_, cause, remedy) = wait_for_failure(&plain.cluster, Step::Tls).await;
    assert!(cause.contains("only over TLS") && remedy.contains("--cluster.enable-tls"), "{cause}; {remedy}");
    wait_until(TIMEOUT, "the rejection is counted", || rejection_count(&seed.registry, "tls") >= 1.0).await;
    assert_eq!(participants(&seed.cluster), ["a"]);
}

#[tokio::test]
async fn tls_node_reports_plaintext_cluster() {
    let ca = Authority::new();
    let seed = Node::start("a", &[]).await;
    let node =
        Node::start_tls("b", &[seed.addr], &Certificates::new(&ca.sign(LOCALHOST), &[&ca]), default_config)
            .await;
    let (_, cause, remedy) = wait_for_failure(&node.cluster, Step::Tls).await;
    assert!(
        cause.contains("does not use TLS") && remedy.contains("--cluster.enable-tls"),
        "{cause}; {remedy}"
    );
    assert_eq!(participants(&seed.cluster), ["a"]);
}

#[tokio::test]
async fn stream_without_client_certificate_is_rejected() {
    let ca = Authority::new();
    let node =
        Node::start_tls("a", &[], &Certificates::new(&ca.sign(LOCALHOST), &[&ca]), default_config).await;
    let socket = TcpStream::connect(node.addr).await.unwrap();
    let name = ServerName::IpAddress(node.addr.ip().into());
    let stream = TlsConnector::from(anonymous_client(&ca)).connect(name, socket).await.unwrap();
    let (mut sender, connection) =
        http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    let request = Request::post(format!("https://{}{STREAM_PATH}", node.addr))
        .header("content-type", "application/vnd.collector.cluster");
    let response = sender.send_request(request.body(Full::new(Bytes::new())).unwrap()).await.unwrap();
    assert_eq!(response.status(), StatusCode::UPGRADE_REQUIRED);
    assert_eq!(rejection_count(&node.registry, "tls"), 1.0);
}

#[tokio::test]
async fn ca_is_rotated_without_restart() {
    let (old, new) = (Authority::new(), Authority::new());
    let certificates =
        [Certificates::new(&old.sign(LOCALHOST), &[&old]), Certificates::new(&old.sign(LOCALHOST), &[&old])];
    let seed = Node::start_tls("a", &[], &certificates[0], default_config).await;
    let second = Node::start_tls("b", &[seed.addr], &certificates[1], default_config).await;
    wait_until(TIMEOUT, "b has joined", || participants(&seed.cluster) == ["a", "b"]).await;
    // First all nodes trust both CAs, then all present new certificates, then the old CA is removed.
    certificates.iter().for_each(|certificates| certificates.renew(&old.sign(LOCALHOST), &[&old, &new]));
    certificates.iter().for_each(|certificates| certificates.renew(&new.sign(LOCALHOST), &[&old, &new]));
    let mid_rotation = Node::start_tls(
        "c",
        &[seed.addr],
        &Certificates::new(&new.sign(LOCALHOST), &[&new, &old]),
        default_config,
    )
    .await;
    wait_until(TIMEOUT, "c has joined", || participants(&mid_rotation.cluster) == ["a", "b", "c"]).await;
    certificates.iter().for_each(|certificates| certificates.renew(&new.sign(LOCALHOST), &[&new]));
    let late = Node::start_tls(
        "d",
        &[second.addr],
        &Certificates::new(&new.sign(LOCALHOST), &[&new]),
        default_config,
    )
    .await;
    wait_until(TIMEOUT, "d has joined", || {
        participants(&late.cluster).len() == 4 && participants(&seed.cluster).len() == 4
    })
    .await;
    assert_eq!(
        seed.metric("collector_cluster_members_lost_total"),
        Some(0.0),
        "open streams must survive the rotation"
    );
}

#[tokio::test]
async fn certificate_and_key_are_both_required_when_configured() {
    let ca = Authority::new();
    let certificates = || Certificates::new(&ca.sign(LOCALHOST), &[&ca]);
    let with_key = |text: &'static str| move |config: &mut Config| config.key = key(text);
    let seed =
        Node::start_tls("a", &[], &certificates(), with_key("a key of the cluster, long enough")).await;
    let wrong =
        Node::start_tls("b", &[seed.addr], &certificates(), with_key("another key, long enough too")).await;
    let (_, cause, _) = wait_for_failure(&wrong.cluster, Step::Key).await;
    assert!(cause.contains("differs"), "{cause}");
    let right =
        Node::start_tls("c", &[seed.addr], &certificates(), with_key("a key of the cluster, long enough"))
            .await;
    wait_until(TIMEOUT, "c has joined", || participants(&right.cluster) == ["a", "c"]).await;
}

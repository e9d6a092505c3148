//! Real clusters over TLS: authentication, error reporting on both sides, certificate rotation without a
//! restart, and idle connections from unknown clients.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use harness::certificates::{CertificateAuthority, flags};
use harness::membership::{DEAD_TARGETS, assert_join_rejected};
use harness::{Collector, TIMEOUT, wait_until};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

const LOCALHOST: &str = "127.0.0.1";

fn certificates(
    dir: &Path,
    name: &str,
    issuer: &CertificateAuthority,
    trusted: &[&CertificateAuthority],
) -> Vec<String> {
    let dir: PathBuf = dir.join(name);
    issuer.write(&dir, LOCALHOST, trusted);
    flags(&dir)
}

async fn start(name: &str, peer: Option<&Collector>, flags: Vec<String>) -> Collector {
    Collector::with(DEAD_TARGETS).flags(flags).node(name, peer).start().await
}

async fn participant_count(node: &Collector) -> usize {
    let (_, text) = node.get("/api/v0/web/peers").await;
    text.matches("\"participant\"").count()
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_cluster_shares_targets_and_serves_http_and_https() {
    let ca = CertificateAuthority::new();
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let first = start("first", None, certificates(dir, "1", &ca, &[&ca])).await;
    let _second = start("second", Some(&first), certificates(dir, "2", &ca, &[&ca])).await;
    let third = start("third", Some(&first), certificates(dir, "3", &ca, &[&ca])).await;
    wait_until("the cluster has three nodes", TIMEOUT, || async {
        participant_count(&first).await == 3 && participant_count(&third).await == 3
    })
    .await;
    assert_eq!(first.metric("collector_cluster_rejected_peers_total|reason").await, 0.0);
    let mut config = net::HttpClientConfig::default();
    config.tls_config.ca_pem.clone_from(&ca.pem);
    for http2 in [net::Http2Use::Offered, net::Http2Use::Never] {
        let client =
            net::Client::new(&config, net::ClientOptions { http2, ..net::ClientOptions::default() }).unwrap();
        let request = http::Request::get(format!("https://{}/-/ready", first.address()))
            .body(Bytes::new().into())
            .unwrap();
        assert_eq!(client.send(request).await.unwrap().status(), 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn plaintext_and_tls_nodes_reject_each_other() {
    let ca = CertificateAuthority::new();
    let dir = tempfile::tempdir().unwrap();
    let tls = certificates(dir.path(), "tls", &ca, &[&ca]);
    assert_join_rejected(tls.clone(), Vec::new(), "tls").await;
    assert_join_rejected(Vec::new(), tls, "tls").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn certificate_from_another_ca_is_rejected_on_both_sides() {
    let ours = CertificateAuthority::new();
    let theirs = CertificateAuthority::new();
    let dir = tempfile::tempdir().unwrap();
    // The other node trusts our CA and its own, which signed its certificate.
    let untrusted = certificates(dir.path(), "theirs", &theirs, &[&ours, &theirs]);
    assert_join_rejected(certificates(dir.path(), "ours", &ours, &[&ours]), untrusted, "tls").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_key_must_match_even_with_tls() {
    let ca = CertificateAuthority::new();
    let dir = tempfile::tempdir().unwrap();
    let with_key = |name: &str| {
        let file = dir.path().join(name);
        std::fs::write(&file, format!("{name}-0123456789abcdef\n")).unwrap();
        [
            certificates(dir.path(), &format!("certs-{name}"), &ca, &[&ca]),
            vec![format!("--cluster.key-file={}", file.display())],
        ]
        .concat()
    };
    assert_join_rejected(with_key("ours"), with_key("theirs"), "key").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_and_key_rotate_without_restart() {
    let old = CertificateAuthority::new();
    let new = CertificateAuthority::new();
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let key = |name: &str, text: &str| {
        let file = dir.join(name);
        std::fs::write(&file, text).unwrap();
        vec![format!("--cluster.key-file={}", file.display())]
    };
    let [first_key, second_key] = ["the-first-key-of-all", "the-second-key-of-all"];
    let flags = [certificates(dir, "certs", &old, &[&old]), key("key", first_key)].concat();
    let first = start("first", None, flags).await;
    new.write(&dir.join("certs"), LOCALHOST, &[&new]);
    key("key", &format!("{second_key}\n{first_key}\n"));
    let is_logged = |part: &'static str| {
        let log = first.log();
        async move { log.contains(part) }
    };
    wait_until("the new certificates are used", TIMEOUT, || is_logged("kind=certificates")).await;
    wait_until("the new key is used", TIMEOUT, || is_logged("kind=key")).await;
    let new_node_flags = [certificates(dir, "new", &new, &[&new]), key("new-key", second_key)].concat();
    let _second = start("second", Some(&first), new_node_flags).await;
    wait_until("the cluster has two nodes", TIMEOUT, || async { participant_count(&first).await == 2 }).await;
    std::fs::write(dir.join("certs/cert.pem"), "rubbish").unwrap();
    wait_until("the invalid certificate is reported", TIMEOUT, || async {
        first.metric("collector_cluster_credentials_stale|kind=\"certificates\"").await == 1.0
    })
    .await;
    let log = first.log();
    assert!(log.contains("contains no PEM certificate"), "{log}");
    assert_eq!(
        (first.ready().await.0, participant_count(&first).await),
        (200, 2),
        "the last valid certificates stay in effect"
    );
}

#[tokio::test]
async fn expired_or_missing_certificates_fail_at_startup() {
    let ca = CertificateAuthority::new();
    let dir = tempfile::tempdir().unwrap();

    let old = dir.path().join("old");
    ca.write_expiring(&old, LOCALHOST, &[&ca], 2020);
    for (certificates, part) in [
        (flags(&old), "expired at 2020-01-01"),
        (flags(Path::new("/nowhere")), "--cluster.tls-ca-path: cannot read"),
    ] {
        let node = Collector::with("").flags(certificates).node("first", None).spawn();
        assert!(node.exited().await.code() == Some(1) && node.log().contains(part), "{}", node.log());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn half_open_connections_block_no_client() {
    let ca = CertificateAuthority::new();
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let first = start("first", None, certificates(dir, "1", &ca, &[&ca])).await;
    // This process holds one end of every connection, so raise the descriptor limit.
    let mut limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    limit.current = limit.maximum;
    rustix::process::setrlimit(rustix::process::Resource::Nofile, limit).unwrap();
    let mut connections = Vec::new();
    let hello = [0x16, 0x03, 0x01, 0x02, 0x00];
    // On a slow machine, the first connections time out before they are evicted.
    while connections.len() < 5_000
        || first.metric("collector_server_connections_crowded_out_total").await < 900.0
    {
        assert!(connections.len() < 15_000, "no connection was evicted");
        for _ in 0..500 {
            let mut untrusted = TcpStream::connect(first.address()).await.unwrap();
            // Send the start of a handshake. The earliest connections may already be closed.
            let _ = untrusted.write_all(&hello).await;
            connections.push(untrusted);
        }
    }
    assert_eq!(first.ready().await.0, 200);
    let _second = start("second", Some(&first), certificates(dir, "2", &ca, &[&ca])).await;
    wait_until("the cluster has two nodes", TIMEOUT, || async { participant_count(&first).await == 2 }).await;
    drop(connections);
}

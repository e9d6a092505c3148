//! Real clusters over TLS: authentication, error reporting on both sides, certificate rotation without a
//! restart, and idle connections from unknown clients.

use std::path::{Path, PathBuf};

use crate::support::certificates::{CertificateAuthority, flags};
use crate::support::node::{assert_join_rejected, counter, ready, start_node};
use crate::support::{TIMEOUT, collector, get, wait_until};
use bytes::Bytes;
use process_kit::process::Process;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::process::Command;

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

async fn participant_count(address: &str) -> usize {
    let (_, text) = get(&format!("http://{address}/api/v0/web/peers")).await;
    text.matches("\"participant\"").count()
}

async fn start_ready(dir: &Path, name: &str, peer: Option<&str>, flags: &[String]) -> (Process, String) {
    let (process, address) = start_node(dir, name, peer, flags);
    process.wait_until_ready(&format!("http://{address}/-/ready"), TIMEOUT).await.unwrap();
    (process, address)
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_cluster_shares_targets_and_serves_http_and_https() {
    let ca = CertificateAuthority::new();
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_first, address) = start_ready(dir, "first", None, &certificates(dir, "1", &ca, &[&ca])).await;
    let (_second, _) = start_ready(dir, "second", Some(&address), &certificates(dir, "2", &ca, &[&ca])).await;
    let (_third, third) =
        start_ready(dir, "third", Some(&address), &certificates(dir, "3", &ca, &[&ca])).await;
    wait_until("the cluster has three nodes", TIMEOUT, || async {
        participant_count(&address).await == 3 && participant_count(&third).await == 3
    })
    .await;
    assert_eq!(counter(&address, "collector_cluster_rejected_peers_total|reason").await, 0.0);
    let mut config = net::HttpClientConfig::default();
    config.tls_config.ca_pem.clone_from(&ca.pem);
    for http2 in [net::Http2Use::Offered, net::Http2Use::Never] {
        let client =
            net::Client::new(&config, net::ClientOptions { http2, ..net::ClientOptions::default() }).unwrap();
        let request =
            http::Request::get(format!("https://{address}/-/ready")).body(Bytes::new().into()).unwrap();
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
    let (first, address) = start_ready(dir, "first", None, &flags).await;
    new.write(&dir.join("certs"), LOCALHOST, &[&new]);
    key("key", &format!("{second_key}\n{first_key}\n"));
    let is_logged = |part: &'static str| {
        let log = std::fs::read_to_string(first.log()).unwrap();
        async move { log.contains(part) }
    };
    wait_until("the new certificates are used", TIMEOUT, || is_logged("kind=certificates")).await;
    wait_until("the new key is used", TIMEOUT, || is_logged("kind=key")).await;
    let new_node_flags = [certificates(dir, "new", &new, &[&new]), key("new-key", second_key)].concat();
    let (_second, _) = start_ready(dir, "second", Some(&address), &new_node_flags).await;
    wait_until("the cluster has two nodes", TIMEOUT, || async { participant_count(&address).await == 2 })
        .await;
    std::fs::write(dir.join("certs/cert.pem"), "rubbish").unwrap();
    wait_until("the invalid certificate is reported", TIMEOUT, || async {
        counter(&address, "collector_cluster_credentials_stale|kind=\"certificates\"").await == 1.0
    })
    .await;
    let log = std::fs::read_to_string(first.log()).unwrap();
    assert!(log.contains("contains no PEM certificate"), "{log}");
    assert_eq!(
        (ready(&address).await.0, participant_count(&address).await),
        (200, 2),
        "the last valid certificates stay in effect"
    );
}

#[tokio::test]
async fn expired_or_missing_certificates_fail_at_startup() {
    let ca = CertificateAuthority::new();
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("config.alloy");
    std::fs::write(&config, "").unwrap();
    let old = dir.path().join("old");
    ca.write_expiring(&old, LOCALHOST, &[&ca], 2020);
    for (certificates, part) in [
        (flags(&old), "expired at 2020-01-01"),
        (flags(Path::new("/nowhere")), "--cluster.tls-ca-path: cannot read"),
    ] {
        let mut command = Command::new(collector());
        command
            .args(["run", "--cluster.enabled", "--server.http.listen-addr=127.0.0.1:0"])
            .args(certificates)
            .arg(&config)
            .kill_on_drop(true);
        let output = tokio::time::timeout(TIMEOUT, command.output()).await.unwrap().unwrap();
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.code() == Some(1) && text.contains(part), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn half_open_connections_block_no_client() {
    let ca = CertificateAuthority::new();
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_first, address) = start_ready(dir, "first", None, &certificates(dir, "1", &ca, &[&ca])).await;
    // This process holds one end of every connection, so raise the descriptor limit.
    let mut limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    limit.current = limit.maximum;
    rustix::process::setrlimit(rustix::process::Resource::Nofile, limit).unwrap();
    let mut connections = Vec::new();
    let hello = [0x16, 0x03, 0x01, 0x02, 0x00];
    // On a slow machine, the first connections time out before they are evicted.
    while connections.len() < 5_000
        || counter(&address, "collector_server_connections_crowded_out_total|").await < 900.0
    {
        assert!(connections.len() < 15_000, "no connection was evicted");
        for _ in 0..500 {
            let mut untrusted = TcpStream::connect(&address).await.unwrap();
            // Send the start of a handshake. The earliest connections may already be closed.
            let _ = untrusted.write_all(&hello).await;
            connections.push(untrusted);
        }
    }
    assert_eq!(ready(&address).await.0, 200);
    let (_second, _) = start_ready(dir, "second", Some(&address), &certificates(dir, "2", &ca, &[&ca])).await;
    wait_until("the cluster has two nodes", TIMEOUT, || async { participant_count(&address).await == 2 })
        .await;
    drop(connections);
}

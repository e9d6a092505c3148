//! Tests mutual TLS with valid, invalid and changing files.

use std::path::Path;

use crate::support::{CertAndKey, TestCa};
use net::{ConfigError, MutualTls, MutualTlsFiles, NamedFile};
use rustls_pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::{TlsAcceptor, TlsConnector};

fn files(dir: &Path) -> MutualTlsFiles {
    let file = |argument, name: &str| NamedFile { argument, path: dir.join(name).display().to_string() };
    MutualTlsFiles {
        ca: file("--ca", "ca.pem"),
        cert: file("--cert", "cert.pem"),
        key: file("--key", "key.pem"),
    }
}

/// Replaces a file atomically.
fn replace_file(dir: &Path, name: &str, text: &str) {
    std::fs::write(dir.join("next"), text).unwrap();
    std::fs::rename(dir.join("next"), dir.join(name)).unwrap();
}

fn replace_all(dir: &Path, ca: &str, identity: &CertAndKey) {
    replace_file(dir, "ca.pem", ca);
    replace_file(dir, "cert.pem", &identity.cert);
    replace_file(dir, "key.pem", &identity.key);
}

fn load_tls(ca: &str, identity: &CertAndKey) -> (tempfile::TempDir, Result<MutualTls, ConfigError>) {
    let dir = tempfile::tempdir().unwrap();
    replace_all(dir.path(), ca, identity);
    let tls = MutualTls::new(files(dir.path()));
    (dir, tls)
}

/// Connects `client_tls` to `server_tls` and returns whether it presented a certificate.
async fn handshake(client_tls: &MutualTls, server_tls: &MutualTls) -> Result<bool, String> {
    let (client, server) = tokio::io::duplex(64 << 10);
    let dial = async {
        let name = ServerName::try_from("node.example").unwrap();
        let mut stream = TlsConnector::from(client_tls.client()).connect(name, client).await?;
        stream.read_u8().await
    };
    let accept = async {
        let mut stream = TlsAcceptor::from(server_tls.server()).accept(server).await?;
        stream.write_all(b"x").await?;
        Ok::<_, std::io::Error>(stream.get_ref().1.peer_certificates().is_some())
    };
    let (client_result, accepted) = tokio::join!(dial, accept);
    client_result.map_err(|error| format!("client handshake: {error}"))?;
    accepted.map_err(|error| format!("server handshake: {error}"))
}

#[tokio::test]
async fn peers_verify_each_other() {
    let ca = TestCa::new();
    let ((_a, first), (_b, second)) =
        (load_tls(&ca.pem, &ca.sign("node.example")), load_tls(&ca.pem, &ca.sign("node.example")));
    let first = first.unwrap();
    let second = second.unwrap();
    assert_eq!(handshake(&first, &second).await, Ok(true));
    assert_eq!(handshake(&second, &first).await, Ok(true));
    assert_eq!(
        handshake(&first, &second).await,
        Ok(true),
        "a repeated handshake is verified without resumption"
    );
    let untrusted = TestCa::new();
    let (_c, untrusted) = load_tls(&untrusted.pem, &untrusted.sign("node.example"));
    assert!(handshake(&first, &untrusted.unwrap()).await.unwrap_err().starts_with("client handshake"));
}

#[test]
fn rejects_certificate_that_peers_would_reject() {
    let (ca, untrusted) = (TestCa::new(), TestCa::new());
    for (trusted, identity, expected) in [
        (&ca.pem, untrusted.sign("node.example"), "not signed by a CA in the CA file"),
        (&ca.pem, CertAndKey { cert: ca.pem.clone(), key: ca.sign("x").key }, "is a CA certificate"),
    ] {
        let (dir, tls) = load_tls(trusted, &identity);
        let error = tls.unwrap_err().to_string();
        let prefix = format!("--cert: {}: ", dir.path().join("cert.pem").display());
        assert!(error.starts_with(&prefix) && error.contains(expected), "{error}");
    }
    let (_dir, tls) = load_tls(&ca.pem, &ca.sign_until("node.example", 2020));
    assert!(
        tls.unwrap_err().to_string().contains("expired at 2020-01-01T00:00:00Z, so peers would reject it")
    );
    let other_key = CertAndKey { cert: ca.sign("node.example").cert, key: ca.sign("node.example").key };
    let (_dir, tls) = load_tls(&ca.pem, &other_key);
    assert!(tls.unwrap_err().to_string().contains("the first certificate does not match the private key"));
    let (dir, _) = load_tls(&ca.pem, &ca.sign("node.example"));
    std::fs::remove_file(dir.path().join("key.pem")).unwrap();
    let error = MutualTls::new(files(dir.path())).unwrap_err().to_string();
    assert!(error.starts_with("--key: cannot read ") && error.contains("key.pem"), "{error}");
}

#[test]
fn reports_validity_of_current_certificate() {
    let ca = TestCa::new();
    let (dir, tls) = load_tls(&ca.pem, &ca.sign_until("node.example", 2035));
    let tls = tls.unwrap();
    let end = || tls.validity().end.as_secs();
    assert_eq!(end(), 2_051_222_400, "2035-01-01");
    assert!(tls.validity().begin.as_secs() < end());
    replace_all(dir.path(), &ca.pem, &ca.sign_until("node.example", 2036));
    assert!(tls.refresh().unwrap());
    assert_eq!(end(), 2_082_758_400, "2036-01-01");
}

#[tokio::test]
async fn keeps_last_valid_files_until_new_set_is_consistent() {
    let (old, new) = (TestCa::new(), TestCa::new());
    let (dir, tls) = load_tls(&old.pem, &old.sign("node.example"));
    let tls = tls.unwrap();
    let dir = dir.path();
    let (_b, old_peer) = load_tls(&old.pem, &old.sign("node.example"));
    let old_peer = old_peer.unwrap();
    assert!(!tls.refresh().unwrap(), "nothing has changed");
    let identity = new.sign("node.example");
    replace_file(dir, "ca.pem", &new.pem);
    assert!(tls.refresh().is_err(), "the certificate does not match the new CA");
    replace_file(dir, "cert.pem", &identity.cert);
    assert!(tls.refresh().is_err(), "the key does not match the new certificate");
    assert_eq!(handshake(&old_peer, &tls).await, Ok(true), "the last valid files stay in effect");
    replace_file(dir, "key.pem", &identity.key);
    assert!(tls.refresh().unwrap());
    let (_c, new_peer) = load_tls(&new.pem, &new.sign("node.example"));
    assert_eq!(handshake(&new_peer.unwrap(), &tls).await, Ok(true));
    assert!(handshake(&old_peer, &tls).await.is_err());
    replace_file(dir, "cert.pem", "rubbish");
    assert!(tls.refresh().unwrap_err().to_string().contains("contains no PEM certificate"));
    std::fs::remove_file(dir.join("ca.pem")).unwrap();
    assert!(tls.refresh().unwrap_err().to_string().contains("--ca: cannot read"));
    replace_all(dir, &new.pem, &identity);
    assert!(tls.refresh().unwrap());
}

//! Tests mutual TLS with valid, invalid and changing files.

use std::path::Path;

use crate::support::{Authority, CertAndKey};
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

fn replace_all(dir: &Path, ca: &str, own: &CertAndKey) {
    replace_file(dir, "ca.pem", ca);
    replace_file(dir, "cert.pem", &own.cert);
    replace_file(dir, "key.pem", &own.key);
}

fn load_tls(ca: &str, own: &CertAndKey) -> (tempfile::TempDir, Result<MutualTls, ConfigError>) {
    let dir = tempfile::tempdir().unwrap();
    replace_all(dir.path(), ca, own);
    let tls = MutualTls::new(files(dir.path()));
    (dir, tls)
}

/// Connects `from` to `to` and returns whether it presented a certificate.
async fn handshake(from: &MutualTls, to: &MutualTls) -> Result<bool, String> {
    let (client, server) = tokio::io::duplex(64 << 10);
    let dial = async {
        let name = ServerName::try_from("node.example").unwrap();
        let mut stream = TlsConnector::from(from.client()).connect(name, client).await?;
        stream.read_u8().await
    };
    let accept = async {
        let mut stream = TlsAcceptor::from(to.server()).accept(server).await?;
        stream.write_all(b"x").await?;
        Ok::<_, std::io::Error>(stream.get_ref().1.peer_certificates().is_some())
    };
    let (client_result, accepted) = tokio::join!(dial, accept);
    client_result.map_err(|error| format!("client handshake: {error}"))?;
    accepted.map_err(|error| format!("server handshake: {error}"))
}

#[tokio::test]
async fn peers_verify_each_other() {
    let ca = Authority::new();
    let ((_a, one), (_b, other)) =
        (load_tls(&ca.pem, &ca.sign("node.example")), load_tls(&ca.pem, &ca.sign("node.example")));
    let one = one.unwrap();
    let other = other.unwrap();
    assert_eq!(handshake(&one, &other).await, Ok(true));
    assert_eq!(handshake(&other, &one).await, Ok(true));
    assert_eq!(
        handshake(&one, &other).await,
        Ok(true),
        "a repeated handshake is verified without resumption"
    );
    let untrusted = Authority::new();
    let (_c, untrusted) = load_tls(&untrusted.pem, &untrusted.sign("node.example"));
    assert!(handshake(&one, &untrusted.unwrap()).await.unwrap_err().starts_with("client handshake"));
}

#[test]
fn rejects_certificate_that_peers_would_reject() {
    let (ca, untrusted) = (Authority::new(), Authority::new());
    for (trusted, own, part) in [
        (&ca.pem, untrusted.sign("node.example"), "not signed by a CA in the CA file"),
        (&ca.pem, CertAndKey { cert: ca.pem.clone(), key: ca.sign("x").key }, "is a CA certificate"),
    ] {
        let (dir, tls) = load_tls(trusted, &own);
        let error = tls.unwrap_err().to_string();
        let prefix = format!("--cert: {}: ", dir.path().join("cert.pem").display());
        assert!(error.starts_with(&prefix) && error.contains(part), "{error}");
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
    let ca = Authority::new();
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
    let (old, new) = (Authority::new(), Authority::new());
    let (dir, tls) = load_tls(&old.pem, &old.sign("node.example"));
    let tls = tls.unwrap();
    let dir = dir.path();
    let (_b, before) = load_tls(&old.pem, &old.sign("node.example"));
    let before = before.unwrap();
    assert!(!tls.refresh().unwrap(), "nothing has changed");
    let own = new.sign("node.example");
    replace_file(dir, "ca.pem", &new.pem);
    assert!(tls.refresh().is_err(), "the certificate does not match the new CA");
    replace_file(dir, "cert.pem", &own.cert);
    assert!(tls.refresh().is_err(), "the key does not match the new certificate");
    assert_eq!(handshake(&before, &tls).await, Ok(true), "the last valid files stay in effect");
    replace_file(dir, "key.pem", &own.key);
    assert!(tls.refresh().unwrap());
    let (_c, after) = load_tls(&new.pem, &new.sign("node.example"));
    assert_eq!(handshake(&after.unwrap(), &tls).await, Ok(true));
    assert!(handshake(&before, &tls).await.is_err());
    replace_file(dir, "cert.pem", "rubbish");
    assert!(tls.refresh().unwrap_err().to_string().contains("contains no PEM certificate"));
    std::fs::remove_file(dir.join("ca.pem")).unwrap();
    assert!(tls.refresh().unwrap_err().to_string().contains("--ca: cannot read"));
    replace_all(dir, &new.pem, &own);
    assert!(tls.refresh().unwrap());
}

//! Tests mutual TLS with valid, invalid and changing files.

use std::path::Path;

use crate::support::{Authority, Signed};
use net::{ConfigError, MutualTls, MutualTlsFiles, NamedFile};
use rustls_pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::{TlsAcceptor, TlsConnector};

fn files(folder: &Path) -> MutualTlsFiles {
    let file = |argument, name: &str| NamedFile { argument, path: folder.join(name).display().to_string() };
    MutualTlsFiles {
        ca: file("--ca", "ca.pem"),
        cert: file("--cert", "cert.pem"),
        key: file("--key", "key.pem"),
    }
}

/// Replaces a file atomically.
fn place(folder: &Path, name: &str, text: &str) {
    std::fs::write(folder.join("next"), text).unwrap();
    std::fs::rename(folder.join("next"), folder.join(name)).unwrap();
}

fn place_all(folder: &Path, ca: &str, own: &Signed) {
    place(folder, "ca.pem", ca);
    place(folder, "cert.pem", &own.cert);
    place(folder, "key.pem", &own.key);
}

fn papers(ca: &str, own: &Signed) -> (tempfile::TempDir, Result<MutualTls, ConfigError>) {
    let folder = tempfile::tempdir().unwrap();
    place_all(folder.path(), ca, own);
    let tls = MutualTls::new(files(folder.path()));
    (folder, tls)
}

/// Connects `from` to `to` and returns whether it presented a certificate.
async fn reaches(from: &MutualTls, to: &MutualTls) -> Result<bool, String> {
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
    let (dialled, accepted) = tokio::join!(dial, accept);
    dialled.map_err(|error| format!("dialling: {error}"))?;
    accepted.map_err(|error| format!("accepting: {error}"))
}

#[tokio::test]
async fn peers_verify_each_other() {
    let ca = Authority::new();
    let ((_a, one), (_b, other)) =
        (papers(&ca.pem, &ca.sign("node.example")), papers(&ca.pem, &ca.sign("node.example")));
    let one = one.unwrap();
    let other = other.unwrap();
    assert_eq!(reaches(&one, &other).await, Ok(true));
    assert_eq!(reaches(&other, &one).await, Ok(true));
    assert_eq!(reaches(&one, &other).await, Ok(true), "a repeated handshake is verified without resumption");
    let stranger = Authority::new();
    let (_c, stranger) = papers(&stranger.pem, &stranger.sign("node.example"));
    assert!(reaches(&one, &stranger.unwrap()).await.unwrap_err().starts_with("dialling"));
}

#[test]
fn rejects_certificate_that_peers_would_reject() {
    let (ca, stranger) = (Authority::new(), Authority::new());
    for (trusted, own, part) in [
        (&ca.pem, stranger.sign("node.example"), "not signed by a CA in the CA file"),
        (&ca.pem, Signed { cert: ca.pem.clone(), key: ca.sign("x").key }, "is a CA certificate"),
    ] {
        let (folder, tls) = papers(trusted, &own);
        let error = tls.unwrap_err().to_string();
        let place = format!("--cert: {}: ", folder.path().join("cert.pem").display());
        assert!(error.starts_with(&place) && error.contains(part), "{error}");
    }
    let (_folder, tls) = papers(&ca.pem, &ca.sign_until("node.example", 2020));
    assert!(
        tls.unwrap_err().to_string().contains("expired at 2020-01-01T00:00:00Z, so peers would reject it")
    );
    let other_key = Signed { cert: ca.sign("node.example").cert, key: ca.sign("node.example").key };
    let (_folder, tls) = papers(&ca.pem, &other_key);
    assert!(tls.unwrap_err().to_string().contains("the first certificate does not match the private key"));
    let (folder, _) = papers(&ca.pem, &ca.sign("node.example"));
    std::fs::remove_file(folder.path().join("key.pem")).unwrap();
    let error = MutualTls::new(files(folder.path())).unwrap_err().to_string();
    assert!(error.starts_with("--key: cannot read ") && error.contains("key.pem"), "{error}");
}

#[test]
fn reports_validity_of_current_certificate() {
    let ca = Authority::new();
    let (folder, tls) = papers(&ca.pem, &ca.sign_until("node.example", 2035));
    let tls = tls.unwrap();
    let end = || tls.validity().end.as_secs();
    assert_eq!(end(), 2_051_222_400, "2035-01-01");
    assert!(tls.validity().begin.as_secs() < end());
    place_all(folder.path(), &ca.pem, &ca.sign_until("node.example", 2036));
    assert!(tls.refresh().unwrap());
    assert_eq!(end(), 2_082_758_400, "2036-01-01");
}

#[tokio::test]
async fn keeps_last_valid_files_until_new_set_is_consistent() {
    let (old, new) = (Authority::new(), Authority::new());
    let (folder, tls) = papers(&old.pem, &old.sign("node.example"));
    let tls = tls.unwrap();
    let folder = folder.path();
    let (_b, before) = papers(&old.pem, &old.sign("node.example"));
    let before = before.unwrap();
    assert!(!tls.refresh().unwrap(), "nothing has changed");
    let own = new.sign("node.example");
    place(folder, "ca.pem", &new.pem);
    assert!(tls.refresh().is_err(), "the certificate does not match the new CA");
    place(folder, "cert.pem", &own.cert);
    assert!(tls.refresh().is_err(), "the key does not match the new certificate");
    assert_eq!(reaches(&before, &tls).await, Ok(true), "the last valid files stay in effect");
    place(folder, "key.pem", &own.key);
    assert!(tls.refresh().unwrap());
    let (_c, after) = papers(&new.pem, &new.sign("node.example"));
    assert_eq!(reaches(&after.unwrap(), &tls).await, Ok(true));
    assert!(reaches(&before, &tls).await.is_err());
    place(folder, "cert.pem", "rubbish");
    assert!(tls.refresh().unwrap_err().to_string().contains("contains no PEM certificate"));
    std::fs::remove_file(folder.join("ca.pem")).unwrap();
    assert!(tls.refresh().unwrap_err().to_string().contains("--ca: cannot read"));
    place_all(folder, &new.pem, &own);
    assert!(tls.refresh().unwrap());
}

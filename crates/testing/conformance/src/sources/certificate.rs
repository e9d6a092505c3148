//! The certificate of the mocks for sources that trust only the system's roots.
//!
//! `SSL_CERT_FILE` replaces those roots. A running process cannot safely change its environment, so the test
//! runs again in a child process.

use std::io;
use std::process::Command;
use std::sync::Arc;

use tempfile::NamedTempFile;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The variable with the path of the certificate and its key. It is set only in the child process.
const IDENTITY_VARIABLE: &str = "CONFORMANCE_MOCK_IDENTITY";

/// Runs `body` in a process whose only root is the certificate of the mocks. `test` must select only the
/// calling test.
///
/// # Errors
/// Returns the output of the process if the test fails there.
pub fn with_mock_certificate(test: &str, body: impl FnOnce()) -> io::Result<()> {
    if std::env::var_os(IDENTITY_VARIABLE).is_some() {
        body();
        return Ok(());
    }

    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).map_err(io::Error::other)?;
    let file = NamedTempFile::new()?;
    std::fs::write(&file, identity.cert.pem() + &identity.signing_key.serialize_pem())?;

    let output = Command::new(std::env::current_exe()?)
        .arg(test)
        .env(IDENTITY_VARIABLE, file.path())
        .env("SSL_CERT_FILE", file.path())
        .env_remove("SSL_CERT_DIR")
        .output()?;

    // A filter that selects no test also succeeds.
    let report = String::from_utf8_lossy(&output.stdout);
    if output.status.success() && report.contains(" 1 passed") {
        return Ok(());
    }
    Err(io::Error::other(format!("{report}{}", String::from_utf8_lossy(&output.stderr))))
}

/// Returns the server side of TLS, with the certificate that this process trusts.
pub(super) fn acceptor() -> io::Result<TlsAcceptor> {
    let path = std::env::var_os(IDENTITY_VARIABLE)
        .ok_or_else(|| io::Error::other("the test must run in with_mock_certificate"))?;
    let certificate = CertificateDer::from_pem_file(&path).map_err(io::Error::other)?;
    let key = PrivateKeyDer::from_pem_file(&path).map_err(io::Error::other)?;

    let config = ServerConfig::builder_with_provider(net::ring_provider().into())
        .with_safe_default_protocol_versions()
        .and_then(|builder| builder.with_no_client_auth().with_single_cert(vec![certificate], key))
        .map_err(io::Error::other)?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

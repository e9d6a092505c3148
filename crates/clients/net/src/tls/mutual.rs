//! Mutual TLS between peers, such as cluster nodes.
//!
//! Both sides present a certificate and verify the other's against the same CA, regardless of which one
//! connects. The files are reloaded on request, and an unusable set leaves the last good one in effect.
//! Session resumption is disabled, so every connection is verified against the current files.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::CryptoProvider;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::{CertificateError, ClientConfig, RootCertStore, ServerConfig};
use rustls_pki_types::{CertificateDer, UnixTime};

use crate::error::ConfigError;
use crate::file::FileStamp;
use crate::tls::verify::is_ca_used_as_leaf;
use crate::tls::{Pem, provider};

/// A file, and the flag or argument that names it in errors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedFile {
    /// The flag or argument name, such as `--cluster.tls-ca-path`.
    pub argument: &'static str,
    /// The path of the file.
    pub path: String,
}

/// The files used for both incoming and outgoing connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MutualTlsFiles {
    /// The trusted CA certificates. There can be several during a CA rotation.
    pub ca: NamedFile,
    /// This peer's certificate, followed by any intermediates.
    pub cert: NamedFile,
    /// The certificate's private key.
    pub key: NamedFile,
}

/// TLS for connections in both directions.
pub struct MutualTls {
    files: MutualTlsFiles,
    /// The stamps of the files that `material` was loaded from.
    stamps: Mutex<[FileStamp; 3]>,
    material: ArcSwap<LoadedConfigs>,
}

struct LoadedConfigs {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    validity: Validity,
}

/// The period in which this peer's whole certificate chain is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// The start of the period.
    pub begin: UnixTime,
    /// The end of the period.
    pub end: UnixTime,
}

impl std::fmt::Debug for MutualTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MutualTls").field("files", &self.files).finish_non_exhaustive()
    }
}

impl MutualTls {
    /// Loads the files.
    ///
    /// # Errors
    /// Fails if a file is unreadable or unusable, or if peers would reject the certificate because it is
    /// expired, issued by another CA or not valid for both client and server use. The error names the
    /// argument and the file.
    pub fn new(files: MutualTlsFiles) -> Result<Self, ConfigError> {
        let stamps = files.stamps()?;
        let material = ArcSwap::from_pointee(LoadedConfigs::read(&files)?);
        Ok(Self { files, stamps: Mutex::new(stamps), material })
    }

    /// Reloads the files if any has changed, and returns whether one had. This performs blocking disk I/O.
    ///
    /// # Errors
    /// See [`Self::new`]. Errors also occur while the files are being replaced one at a time. The last good
    /// material stays in effect, and the next call retries.
    pub fn refresh(&self) -> Result<bool, ConfigError> {
        let mut loaded_stamps = self.stamps.lock();
        let stamps = self.files.stamps()?;
        if stamps == *loaded_stamps {
            return Ok(false);
        }
        self.material.store(Arc::new(LoadedConfigs::read(&self.files)?));
        *loaded_stamps = stamps;
        Ok(true)
    }

    /// Returns the configuration for new outgoing connections, which offers only HTTP/2.
    #[must_use]
    pub fn client(&self) -> Arc<ClientConfig> {
        self.material.load().client.clone()
    }

    /// Returns the validity period of the certificate in use.
    #[must_use]
    pub fn validity(&self) -> Validity {
        self.material.load().validity
    }

    /// Returns the configuration for new incoming connections. A client certificate is optional but is
    /// verified if present, so callers that require authentication must check that there is one.
    #[must_use]
    pub fn server(&self) -> Arc<ServerConfig> {
        self.material.load().server.clone()
    }
}

impl MutualTlsFiles {
    fn stamps(&self) -> Result<[FileStamp; 3], ConfigError> {
        let stamp = |file: &NamedFile| {
            FileStamp::read(Path::new(&file.path))
                .map_err(|error| ConfigError::unreadable(file.argument, error))
        };
        Ok([stamp(&self.ca)?, stamp(&self.cert)?, stamp(&self.key)?])
    }
}

impl LoadedConfigs {
    fn read(files: &MutualTlsFiles) -> Result<Self, ConfigError> {
        let [ca, cert, key] =
            [&files.ca, &files.cert, &files.key].map(|file| Pem::read(file.argument, &file.path));
        let ca = ca?;
        let cert = cert?;
        let provider = provider();
        let roots = Arc::new(ca.root_store()?);
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
            .allow_unauthenticated();
        let verifier = verifier.build().map_err(|error| ca.error(error))?;
        let chain = cert.certificates()?;
        check_own_certificate(&chain, &roots, &*verifier, &provider)
            .map_err(|error| cert.error(describe_rejection(&error)))?;
        let validity = validity(&chain, &roots, &provider);
        let identity = cert.identity(&key?)?;
        let client = client(provider.clone(), roots, identity.clone()).map_err(|error| cert.error(error))?;
        let server = server(provider, verifier, identity).map_err(|error| cert.error(error))?;
        Ok(Self { client: Arc::new(client), server: Arc::new(server), validity })
    }
}

fn client(
    provider: Arc<CryptoProvider>,
    roots: Arc<RootCertStore>,
    identity: Arc<SingleCertAndKey>,
) -> Result<ClientConfig, rustls::Error> {
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let mut config = builder.with_root_certificates(roots).with_client_cert_resolver(identity);
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.resumption = Resumption::disabled();
    Ok(config)
}

fn server(
    provider: Arc<CryptoProvider>,
    verifier: Arc<dyn ClientCertVerifier>,
    identity: Arc<SingleCertAndKey>,
) -> Result<ServerConfig, rustls::Error> {
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let mut config = builder.with_client_cert_verifier(verifier).with_cert_resolver(identity);
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

/// Checks that peers with the same CAs would accept this certificate from both a server and a client. Host
/// names are not checked, because only the peers know which name they use.
fn check_own_certificate(
    chain: &[CertificateDer<'static>],
    roots: &RootCertStore,
    verifier: &dyn ClientCertVerifier,
    provider: &CryptoProvider,
) -> Result<(), rustls::Error> {
    let Some((leaf, intermediates)) = chain.split_first() else {
        return Err(rustls::Error::NoCertificatesPresented);
    };
    let now = UnixTime::now();
    let algorithms = provider.signature_verification_algorithms.all;
    verify_server_cert_signed_by_trust_anchor(
        &ParsedCertificate::try_from(leaf)?,
        roots,
        intermediates,
        now,
        algorithms,
    )?;
    verifier.verify_client_cert(leaf, intermediates, now).map(drop)
}

/// The date that RFC 5280 (4.1.2.5) assigns to a certificate without a well-defined expiry.
const NO_EXPIRY: UnixTime = UnixTime::since_unix_epoch(Duration::from_secs(253_402_300_799));

/// Returns the validity period of a currently valid chain. The dates come from the errors that the verifier
/// returns for times outside that period.
fn validity(chain: &[CertificateDer<'static>], roots: &RootCertStore, provider: &CryptoProvider) -> Validity {
    let mut begin = UnixTime::since_unix_epoch(Duration::ZERO);
    let mut end = NO_EXPIRY;
    let Some((leaf, intermediates)) = chain.split_first() else { return Validity { begin, end } };
    let Ok(leaf) = ParsedCertificate::try_from(leaf) else { return Validity { begin, end } };
    let algorithms = provider.signature_verification_algorithms.all;
    let verify_at =
        |now| verify_server_cert_signed_by_trust_anchor(&leaf, roots, intermediates, now, algorithms);
    // Repeat for each certificate, because an issuer may expire before the certificate that it signed.
    for _ in chain {
        if let Err(rustls::Error::InvalidCertificate(CertificateError::ExpiredContext {
            not_after, ..
        })) = verify_at(end)
        {
            end = not_after;
        }
        if let Err(rustls::Error::InvalidCertificate(CertificateError::NotValidYetContext {
            not_before,
            ..
        })) = verify_at(begin)
        {
            begin = not_before;
        }
    }
    Validity { begin, end }
}

fn describe_rejection(error: &rustls::Error) -> String {
    if is_ca_used_as_leaf(error) {
        return "is a CA certificate; use it to sign a certificate for the node".to_owned();
    }
    match error {
        rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => "is not signed by a CA in the CA file, so peers would reject it".to_owned(),
        rustls::Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. }) => {
            let expired_at = jiff::Timestamp::from_second(not_after.as_secs().try_into().unwrap_or_default())
                .unwrap_or_default();
            format!("expired at {expired_at}, so peers would reject it")
        }
        rustls::Error::InvalidCertificate(reason) => format!("would be rejected by peers: {reason}"),
        error => error.to_string(),
    }
}

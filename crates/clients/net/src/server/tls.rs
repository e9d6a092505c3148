//! Server-side TLS with rustls and ring. The certificate, key and client CA are reloaded when their files
//! change. Open connections keep their original configuration.

use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, SignatureScheme};
use rustls_pki_types::{CertificateDer, UnixTime};

use super::config::{ClientAuth, ServerTlsConfig};
use super::suites;
use crate::error::ConfigError;
use crate::file::FileStamp;
use crate::tls::chains::{PeerCertificates, Purpose};
use crate::tls::verify::{verify_tls12_with_key, verify_tls13_with_key};
use crate::tls::{Pem, go_rules};

/// Provides a TLS configuration and rebuilds it when its files change.
pub struct TlsSource {
    config: ServerTlsConfig,
    cached: Mutex<(Vec<FileStamp>, Arc<rustls::ServerConfig>)>,
}

impl TlsSource {
    /// Loads the TLS material immediately, because a server without it would start but fail every handshake.
    ///
    /// # Errors
    /// Fails if the material is unusable.
    pub fn new(config: &ServerTlsConfig) -> Result<Self, ConfigError> {
        let stamps = stamps(config)?;
        let cached = Mutex::new((stamps, Arc::new(build(config)?)));
        Ok(Self { config: config.clone(), cached })
    }

    /// Returns the configuration for a new connection. If the files are unreadable or unusable, as during a
    /// replacement, returns the last good configuration and the error.
    pub fn current(&self) -> (Arc<rustls::ServerConfig>, Option<ConfigError>) {
        let mut cached = self.cached.lock();
        let (cached_stamps, tls) = &mut *cached;
        let reloaded = stamps(&self.config).and_then(|current_stamps| {
            if current_stamps != *cached_stamps {
                *tls = Arc::new(build(&self.config)?);
                *cached_stamps = current_stamps;
            }
            Ok(())
        });
        (tls.clone(), reloaded.err())
    }
}

fn stamps(config: &ServerTlsConfig) -> Result<Vec<FileStamp>, ConfigError> {
    let files = [
        ("tls.cert_file", &config.cert_file),
        ("tls.key_file", &config.key_file),
        ("tls.client_ca_file", &config.client_ca_file),
    ];
    let configured = files.into_iter().filter(|(_, path)| !path.is_empty());
    configured
        .map(|(argument, path)| {
            FileStamp::read(Path::new(path)).map_err(|error| ConfigError::unreadable(argument, error))
        })
        .collect()
}

fn build(config: &ServerTlsConfig) -> Result<rustls::ServerConfig, ConfigError> {
    let versions = suites::versions(&config.min_version).map_err(|error| ConfigError::new("tls", error))?;
    let (provider, versions) = config
        .policy
        .apply(suites::provider(config)?, versions)
        .map_err(|error| ConfigError::new("tls", error))?;
    let cert = pem("tls.cert_pem", &config.cert_pem, "tls.cert_file", &config.cert_file)?;
    let key = pem("tls.key_pem", config.key_pem.expose(), "tls.key_file", &config.key_file)?;
    let builder = rustls::ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&versions)
        .map_err(|error| ConfigError::new("tls", error))?;
    let builder = match client_verifier(config, provider)? {
        None => builder.with_no_client_auth(),
        Some(verifier) => builder.with_client_cert_verifier(verifier),
    };
    let mut tls = builder.with_cert_resolver(cert.identity(&key)?);
    tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(tls)
}

fn client_verifier(
    config: &ServerTlsConfig,
    provider: Arc<CryptoProvider>,
) -> Result<Option<Arc<dyn ClientCertVerifier>>, ConfigError> {
    let client_auth = config.client_auth_type.unwrap_or(ClientAuth::None);
    let trusted = match client_auth {
        ClientAuth::None | ClientAuth::Empty => return Ok(None),
        ClientAuth::Request | ClientAuth::RequireAny | ClientAuth::Require => None,
        ClientAuth::VerifyIfGiven | ClientAuth::RequireAndVerify => {
            Some(client_cas(config, provider.clone())?)
        }
    };

    let mandatory = !matches!(client_auth, ClientAuth::Request | ClientAuth::VerifyIfGiven);
    Ok(Some(Arc::new(ClientVerifier { mandatory, trusted, provider })))
}

fn client_cas(config: &ServerTlsConfig, provider: Arc<CryptoProvider>) -> Result<ClientCas, ConfigError> {
    let ca = pem("tls.client_ca_pem", config.client_ca_text(), "tls.client_ca_file", &config.client_ca_file)?;
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(ca.root_store()?), provider);

    Ok(ClientCas {
        webpki: builder.build().map_err(|error| ca.error(error))?,
        certificates: ca.certificates()?,
    })
}

fn pem<'a>(
    inline_argument: &'static str,
    text: &str,
    file_argument: &'static str,
    path: &'a str,
) -> Result<Pem<'a>, ConfigError> {
    Pem::load(inline_argument, text, file_argument, path)?
        .ok_or_else(|| ConfigError::new(file_argument, "is missing"))
}

/// The CAs of client certificates.
#[derive(Debug)]
struct ClientCas {
    webpki: Arc<dyn ClientCertVerifier>,
    certificates: Vec<CertificateDer<'static>>,
}

/// Accepts a client certificate that is valid under webpki's rules or under Go's.
#[derive(Debug)]
struct ClientVerifier {
    mandatory: bool,
    /// With `None`, any issuer is accepted, but the client must still own its key.
    trusted: Option<ClientCas>,
    provider: Arc<CryptoProvider>,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.trusted.as_ref().map(|trusted| trusted.webpki.root_hint_subjects()).unwrap_or_default()
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        if let Some(trusted) = &self.trusted
            && trusted.webpki.verify_client_cert(leaf, intermediates, now).is_err()
        {
            let peer = PeerCertificates { leaf, intermediates, purpose: Purpose::Client, now };
            go_rules::verify(peer, &trusted.certificates)?;
        }

        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_with_key(message, cert, dss, &self.provider)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_with_key(message, cert, dss, &self.provider)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

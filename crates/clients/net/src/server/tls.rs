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
use crate::tls::Pem;
use crate::tls::verify::{verify_tls12_with_key, verify_tls13_with_key};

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
    match client_auth {
        ClientAuth::None | ClientAuth::Empty => return Ok(None),
        ClientAuth::Request | ClientAuth::RequireAny | ClientAuth::Require => {
            return Ok(Some(Arc::new(AnyCertificate {
                mandatory: client_auth != ClientAuth::Request,
                provider,
            })));
        }
        ClientAuth::VerifyIfGiven | ClientAuth::RequireAndVerify => {}
    }
    let ca = pem("tls.client_ca_pem", config.client_ca_text(), "tls.client_ca_file", &config.client_ca_file)?;
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(ca.root_store()?), provider);
    let builder =
        if client_auth == ClientAuth::VerifyIfGiven { builder.allow_unauthenticated() } else { builder };
    builder.build().map(Some).map_err(|error| ca.error(error))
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

/// The verifier for `RequestClientCert` and `RequireAnyClientCert`. It accepts a certificate from any issuer,
/// but the client must still own its key.
#[derive(Debug)]
struct AnyCertificate {
    mandatory: bool,
    provider: Arc<CryptoProvider>,
}

impl ClientCertVerifier for AnyCertificate {
    fn client_auth_mandatory(&self) -> bool {
        self.mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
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

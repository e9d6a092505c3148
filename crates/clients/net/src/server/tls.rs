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
use crate::file::Stamp;
use crate::tls::Pem;
use crate::tls::verify::{signed_12, signed_13};

/// Provides a TLS configuration and rebuilds it when its files change.
pub struct TlsSource {
    config: ServerTlsConfig,
    known: Mutex<(Vec<Stamp>, Arc<rustls::ServerConfig>)>,
}

impl TlsSource {
    /// Loads the TLS material immediately, because a server without it would start but fail every handshake.
    ///
    /// # Errors
    /// Fails if the material is unusable.
    pub fn new(config: &ServerTlsConfig) -> Result<Self, ConfigError> {
        let stamps = stamps(config)?;
        let known = Mutex::new((stamps, Arc::new(build(config)?)));
        Ok(Self { config: config.clone(), known })
    }

    /// Returns the configuration for a new connection. If the files are unreadable or unusable, as during a
    /// replacement, returns the last good configuration and the error.
    pub fn current(&self) -> (Arc<rustls::ServerConfig>, Option<ConfigError>) {
        let mut known = self.known.lock();
        let renewed = stamps(&self.config).and_then(|stamps| {
            if stamps == known.0 {
                return Ok(());
            }
            *known = (stamps, Arc::new(build(&self.config)?));
            Ok(())
        });
        (known.1.clone(), renewed.err())
    }
}

fn stamps(config: &ServerTlsConfig) -> Result<Vec<Stamp>, ConfigError> {
    let files = [
        ("tls.cert_file", &config.cert_file),
        ("tls.key_file", &config.key_file),
        ("tls.client_ca_file", &config.client_ca_file),
    ];
    let given = files.into_iter().filter(|(_, path)| !path.is_empty());
    given
        .map(|(argument, path)| Stamp::of(Path::new(path)).map_err(|error| ConfigError::new(argument, error)))
        .collect()
}

fn build(config: &ServerTlsConfig) -> Result<rustls::ServerConfig, ConfigError> {
    let provider = suites::provider(config)?;
    let cert = pem("tls.cert_pem", &config.cert_pem, "tls.cert_file", &config.cert_file)?;
    let key = pem("tls.key_pem", config.key_pem.expose(), "tls.key_file", &config.key_file)?;
    let builder = rustls::ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(
            suites::versions(&config.min_version).map_err(|error| ConfigError::new("tls", error))?,
        )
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
    let wants = config.client_auth_type.unwrap_or(ClientAuth::None);
    match wants {
        ClientAuth::None => return Ok(None),
        ClientAuth::Request | ClientAuth::RequireAny | ClientAuth::Require => {
            return Ok(Some(Arc::new(AnyCertificate { mandatory: wants != ClientAuth::Request, provider })));
        }
        ClientAuth::VerifyIfGiven | ClientAuth::RequireAndVerify => {}
    }
    let ca = pem("tls.client_ca_pem", config.client_ca_text(), "tls.client_ca_file", &config.client_ca_file)?;
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(ca.authorities()?), provider);
    let builder = if wants == ClientAuth::VerifyIfGiven { builder.allow_unauthenticated() } else { builder };
    builder.build().map(Some).map_err(|error| ca.wrong(error))
}

fn pem<'a>(
    inline: &'static str,
    text: &str,
    from_file: &'static str,
    path: &'a str,
) -> Result<Pem<'a>, ConfigError> {
    Pem::given(inline, text, from_file, path)?.ok_or_else(|| ConfigError::new(from_file, "is missing"))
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
        signed_12(message, cert, dss, &self.provider)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        signed_13(message, cert, dss, &self.provider)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
